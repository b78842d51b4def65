//! Reads one kind of data for many accounts with one statement, for example when a large group's members are loaded. The caller
//! limits the number of accounts, and each account's own quotas limit its rows.

use async_trait::async_trait;

use crate::sql::{Row, Sql, statement};
use crate::{AccountId, Error, PubsubItem, PushRegistration};

/// The versions of an account's roster and block list.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ListVersions {
    pub roster: i64,
    /// The oldest roster version whose later changes are all known.
    pub roster_floor: i64,
    pub block_list: i64,
}

#[async_trait]
pub trait Batches: Sql {
    /// The list versions of those of these accounts that exist.
    async fn batch_list_versions(
        &self,
        accounts: &[AccountId],
    ) -> Result<Vec<(AccountId, ListVersions)>, Error> {
        let sql = format!(
            "SELECT id, roster_version, roster_floor, blocked_version FROM account WHERE id {}",
            self.dialect().is_among("$1")
        );
        let rows = self.select(statement!(sql, accounts)).await?;
        rows.all(|row| {
            let versions = ListVersions {
                roster: row.get(1)?,
                roster_floor: row.get(2)?,
                block_list: row.get(3)?,
            };
            Ok((row.get(0)?, versions))
        })
    }

    /// The accounts' push registrations, oldest first.
    async fn batch_push_registrations(
        &self,
        accounts: &[AccountId],
    ) -> Result<Vec<(AccountId, PushRegistration)>, Error> {
        let sql = format!(
            "SELECT account, device, resource, request, enabled_at, refusals FROM push_registration
             WHERE account {} ORDER BY enabled_at, device",
            self.dialect().is_among("$1")
        );
        let rows = self.select(statement!(sql, accounts)).await?;
        rows.all(|row| {
            let registration = PushRegistration {
                device: row.get(1)?,
                resource: row.get(2)?,
                request: row.get(3)?,
                enabled_at: row.get(4)?,
                refusals: row.get(5)?,
            };
            Ok((row.get(0)?, registration))
        })
    }

    /// The accounts' private XML in these namespaces.
    async fn batch_private_xml(
        &self,
        accounts: &[AccountId],
        namespaces: &[String],
    ) -> Result<Vec<(AccountId, String)>, Error> {
        let sql = format!(
            "SELECT account, xml FROM private_xml WHERE account {} AND namespace {}",
            self.dialect().is_among("$1"),
            self.dialect().is_among("$2")
        );
        let rows = self.select(statement!(sql, accounts, namespaces)).await?;
        rows.all(|row| Ok((row.get(0)?, row.get(1)?)))
    }

    /// The newest `limit` items of each service's node with this name, each with its service.
    async fn batch_pubsub_items(
        &self,
        services: &[String],
        node: &str,
        limit: u32,
    ) -> Result<Vec<(String, PubsubItem)>, Error> {
        let sql = format!(
            "SELECT service, id, publisher, payload, at FROM
             (SELECT n.service, i.id, i.publisher, i.payload, i.at, row_number() OVER (PARTITION BY n.id ORDER BY i.seq DESC) AS age
              FROM pubsub_node n JOIN pubsub_item i ON i.node = n.id WHERE n.service {} AND n.node = $2) items
             WHERE age <= $3",
            self.dialect().is_among("$1")
        );
        let rows = self.select(statement!(sql, services, node, limit)).await?;
        rows.all(|row| Ok((row.get(0)?, item(row)?)))
    }
}

impl<T: Sql> Batches for T {}

fn item(row: &Row) -> Result<PubsubItem, Error> {
    Ok(PubsubItem {
        id: row.get(1)?,
        publisher: row.get(2)?,
        payload: row.get::<Vec<u8>>(3)?.into(),
        at: row.get(4)?,
    })
}
