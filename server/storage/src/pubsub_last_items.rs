//! Reads the last items of many PEP services in one statement, for a client that comes online.

use async_trait::async_trait;
use bytes::Bytes;

use crate::sql::{Dialect, Row, Sql, statement};
use crate::{Error, PubsubItem, PubsubNode};

/// The most rows of one call.
pub const LAST_ITEMS_PAGE: u32 = 256;
/// Larger payloads are left out, which limits the size of a page.
const PAYLOAD_BYTES_MAX: u32 = 4_096;

/// A node that has an item.
#[derive(Debug, Clone)]
pub struct LastItem {
    pub service: String,
    pub node: PubsubNode,
    /// `None` if the item is large, and must be read by itself.
    pub item: Option<PubsubItem>,
    /// Whether the viewer has an affiliation with the node, or a subscription to it from any resource.
    pub has_relation: bool,
}

/// A result of [`PubsubLastItems::pubsub_first_items_among`].
#[derive(Debug, Clone)]
pub struct FirstItem {
    pub service: String,
    pub id: String,
    /// `None` if it is large, and must be read by itself.
    pub payload: Option<Bytes>,
}

#[async_trait]
pub trait PubsubLastItems: Sql {
    /// The nodes of `services` with one of the `names` and an id above `after`, in the order of their ids. `viewer` is a bare JID.
    async fn pubsub_last_items_of_all(
        &self,
        services: &[String],
        names: &[String],
        viewer: &str,
        after: i64,
    ) -> Result<Vec<LastItem>, Error> {
        let dialect = self.dialect();
        let node = match dialect {
            Dialect::Sqlite => crate::sqlite::pubsub::NODE,
            Dialect::Postgres => crate::postgres::pubsub::NODE,
        };
        // `+ 0` keeps the planners from walking through all nodes by id.
        let sql = format!(
            "SELECT {node}, n.service, i.id, i.publisher, i.at,
                    CASE WHEN length(i.payload) <= {PAYLOAD_BYTES_MAX} THEN i.payload END,
                    EXISTS (SELECT 1 FROM pubsub_affiliation a WHERE a.node = n.id AND a.jid = $3) OR
                    EXISTS (SELECT 1 FROM pubsub_subscription s WHERE s.node = n.id
                            AND (s.jid = $3 OR (s.jid > $3 || '/' AND s.jid < $3 || '0')))
             FROM pubsub_node n
             JOIN pubsub_item i ON i.node = n.id AND i.seq = (SELECT max(seq) FROM pubsub_item WHERE node = n.id)
             WHERE n.service {} AND n.node {} AND n.id + 0 > $4 ORDER BY n.id + 0 LIMIT {LAST_ITEMS_PAGE}",
            dialect.is_among("$1"),
            dialect.is_among("$2")
        );
        let rows = self.select(statement!(sql, services, names, viewer, after));
        rows.await?.all(last_item)
    }

    /// For each of `services` whose node `name` has an item with one of the `ids`, the first such item in the order of ids.
    async fn pubsub_first_items_among(
        &self,
        services: &[String],
        name: &str,
        ids: &[String],
    ) -> Result<Vec<FirstItem>, Error> {
        let dialect = self.dialect();
        let sql = format!(
            "SELECT n.service, i.id, CASE WHEN length(i.payload) <= {PAYLOAD_BYTES_MAX} THEN i.payload END
             FROM pubsub_node n
             JOIN pubsub_item i ON i.node = n.id AND i.id = (SELECT min(id) FROM pubsub_item WHERE node = n.id AND id {})
             WHERE n.service {} AND n.node = $2",
            dialect.is_among("$3"),
            dialect.is_among("$1")
        );
        let rows = self.select(statement!(sql, services, name, ids)).await?;
        rows.all(|row| {
            Ok(FirstItem {
                service: row.get(0)?,
                id: row.get(1)?,
                payload: row.get::<Option<Vec<u8>>>(2)?.map(Bytes::from),
            })
        })
    }
}

impl<T: Sql> PubsubLastItems for T {}

fn last_item(row: &Row) -> Result<LastItem, Error> {
    let node = PubsubNode {
        id: row.get(0)?,
        node: row.get(1)?,
        config: row.get::<Vec<u8>>(2)?.into(),
        version: row.get(3)?,
        created_at: row.get(4)?,
        subscriptions: row.get::<i64>(5)?.unsigned_abs(),
        collection: row.get(6)?,
    };
    let item = match row.get::<Option<Vec<u8>>>(11)? {
        Some(payload) => Some(PubsubItem {
            id: row.get(8)?,
            publisher: row.get(9)?,
            at: row.get(10)?,
            payload: Bytes::from(payload),
        }),
        None => None,
    };
    Ok(LastItem {
        service: row.get(7)?,
        node,
        item,
        has_relation: row.get(12)?,
    })
}
