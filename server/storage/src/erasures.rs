//! The list of erased accounts, and the removal of their addresses from rows that they do not own.

use async_trait::async_trait;

use crate::owners::Rows;
use crate::sql::{Dialect, Sql, Transaction, Workload, statement};
use crate::{AccountId, Cause, Error, Position, owners};

/// Storage of the erasure list, whose entries the server encodes without any names. An entry is *due* while its account may still
/// exist and has to be erased, for example after a restore.
#[async_trait]
pub trait Erasures: Sql {
    /// Adds the entries that are not listed yet, and returns their number.
    async fn erasure_add(&self, entries: &[String], is_due: bool) -> Result<u64, Error> {
        let items = self.dialect().items("$1");
        // Without a `WHERE`, SQLite would take `ON` for the start of a join condition.
        let sql = format!(
            "INSERT INTO erasure (entry, is_due) SELECT value, $2 FROM {items} WHERE true ON CONFLICT DO NOTHING"
        );
        self.execute(statement!(sql, entries, i16::from(is_due)))
            .await
    }

    /// At most `limit` entries after `after`, in order: all of them, or only those that are due.
    async fn erasure_list(
        &self,
        only_due: bool,
        after: &str,
        limit: u32,
    ) -> Result<Vec<String>, Error> {
        let sql =
            "SELECT entry FROM erasure WHERE is_due >= $1 AND entry > $2 ORDER BY entry LIMIT $3";
        let query = statement!(sql, i16::from(only_due), after, limit);
        self.select(query).await?.all(|row| row.get(0))
    }

    /// Records that an entry is no longer due.
    async fn erasure_finish(&self, entry: &str) -> Result<(), Error> {
        let sql = "UPDATE erasure SET is_due = 0 WHERE entry = $1";
        self.execute(statement!(sql, entry)).await.map(drop)
    }

    /// The hosts that have accounts, whether or not they are served.
    async fn erasure_hosts(&self) -> Result<Vec<String>, Error> {
        let query = statement!("SELECT host FROM host_size WHERE accounts > 0");
        self.select(query).await?.all(|row| row.get(0))
    }

    /// The domains that have rooms, whether or not they are served. This reads all rooms.
    async fn erasure_room_services(&self) -> Result<Vec<String>, Error> {
        let query = statement!("SELECT DISTINCT service FROM room");
        let rows = self.select_as(Workload::FullScan, query).await?;
        rows.all(|row| row.get(0))
    }

    /// The names of a pubsub service's nodes that have no owner or publisher. This reads all nodes of the service.
    async fn erasure_ownerless_nodes(&self, service: &str) -> Result<Vec<String>, Error> {
        let sql = "SELECT n.node FROM pubsub_node n WHERE n.service = $1 AND NOT EXISTS (
                   SELECT 1 FROM pubsub_affiliation a WHERE a.node = n.id AND a.state IN ('owner', 'publisher', 'publish-only'))";
        let query = statement!(sql, service);
        let rows = self.select_as(Workload::Slow, query).await?;
        rows.all(|row| row.get(0))
    }

    /// Replaces the address `sender` with `instead` in the rows of a room's archive up to a position.
    async fn erasure_replace_sender(
        &self,
        room: AccountId,
        sender: &str,
        instead: &str,
        up_to: Position,
    ) -> Result<(), Error>;

    /// Deletes the server's own records of a bare JID that are not deleted together with its account. This reads several tables
    /// without an index.
    async fn erasure_forget(&self, account: &str, _cause: Cause) -> Result<(), Error> {
        for sql in forget_statements(self.dialect()) {
            let transaction = Transaction::of([statement!(sql, account)]);
            self.transact(transaction.for_maintenance()).await?;
        }
        Ok(())
    }
}

/// The statements of [`Erasures::erasure_forget`]. Their parameter is the bare JID.
fn forget_statements(dialect: Dialect) -> Vec<String> {
    let bytes = |text: &str| match dialect {
        Dialect::Sqlite => format!("CAST({text} AS BLOB)"),
        Dialect::Postgres => format!("convert_to({text}, 'UTF8')"),
    };
    // `meta` records who destroyed a room under the key `room_destroyed_by/ROOM`, as an expiry time, a space and the account's
    // JID. The range of keys matches that prefix, because `0` follows `/` in ASCII.
    let ending = bytes("' ' || $1");
    let destroyed = format!(
        "FROM meta WHERE key > 'room_destroyed_by/' AND key < 'room_destroyed_by0'
         AND substr(value, length(value) - length({ending}) + 1) = {ending}"
    );
    let address = bytes("$1");
    let empty = bytes("''");
    let is_reported = Rows::Address("reported").condition("NULL", "$1");
    let mut statements = vec![
        format!(
            "UPDATE room_gone SET reason = NULL WHERE 'room_destroyed_by/' || name || '@' || service IN (SELECT key {destroyed})"
        ),
        format!("DELETE {destroyed}"),
        // The row stays, or the next start would create the account again.
        format!(
            "UPDATE meta SET value = {empty} WHERE key = 'first_account' AND value = {address}"
        ),
        format!("UPDATE abuse_report SET evidence = '' WHERE evidence <> '' AND ({is_reported})"),
    ];
    statements.extend(owners::on_erasure("$1"));
    statements
}
