//! The bookmarks of destroyed rooms. `room_destroy` records a room in `destroyed_room`, where it stays until none of its bookmarks
//! joins automatically.

use async_trait::async_trait;

use crate::groups::MARK_ACCOUNT;
use crate::sql::{Dialect, Row, Sql, Transaction, Workload, statement};
use crate::{AccountId, Error, Timestamp};

/// The PEP nodes that one statement searches.
const NODES_PER_QUERY: u32 = 10_000;

/// A bookmark (XEP-0402) of a recorded room. One that was written after a new room took the address is not included.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OldBookmark {
    pub account: AccountId,
    /// The account's bare JID.
    pub owner: String,
    pub room: String,
    /// The room's address as the client wrote it.
    pub item_id: String,
    pub payload: Vec<u8>,
}

#[async_trait]
pub trait DestroyedRooms: Sql {
    /// The recorded rooms, each with the end of its reservation.
    async fn destroyed_rooms(&self) -> Result<Vec<(String, Timestamp)>, Error> {
        let query = statement!("SELECT room, until FROM destroyed_room");
        let rows = self.select_as(Workload::Maintenance, query).await?;
        rows.all(|row| Ok((row.get(0)?, row.get(1)?)))
    }

    /// Deletes a result of [`DestroyedRooms::destroyed_rooms`], unless another room at that address was destroyed since.
    async fn destroyed_room_forget(&self, room: &str, until: Timestamp) -> Result<(), Error> {
        let sql = "DELETE FROM destroyed_room WHERE room = $1 AND until = $2";
        self.execute(statement!(sql, room, until)).await.map(drop)
    }

    /// The old bookmarks in a page of all pubsub nodes, and the `after` of the next page. Returns `None` after the last page.
    async fn old_bookmarks(&self, after: i64) -> Result<Option<(Vec<OldBookmark>, i64)>, Error> {
        let sql = "SELECT max(id) FROM (SELECT id FROM pubsub_node WHERE id > $1 ORDER BY id LIMIT $2) page";
        let query = statement!(sql, after, NODES_PER_QUERY);
        let rows = self.select_as(Workload::Maintenance, query).await?;
        let Some(last) = rows.first(|row| row.get::<Option<i64>>(0))?.flatten() else {
            return Ok(None);
        };

        let sql = select(self.dialect(), "n.id > $1 AND n.id <= $2");
        let query = statement!(sql, after, last);
        let rows = self.select_as(Workload::Maintenance, query).await?;
        Ok(Some((rows.all(read)?, last)))
    }

    /// The old bookmarks of the account with this bare JID.
    async fn old_bookmarks_of(&self, account: &str) -> Result<Vec<OldBookmark>, Error> {
        let sql = select(self.dialect(), "n.service = $1");
        self.select(statement!(sql, account)).await?.all(read)
    }

    /// Makes accounts due, so that their homes update their bookmarks.
    async fn group_mark_due(&self, accounts: &[AccountId]) -> Result<(), Error> {
        let statements = Vec::from_iter(accounts.iter().map(|id| statement!(MARK_ACCOUNT, *id)));
        let transaction = Transaction::of(statements).for_maintenance();
        self.transact(transaction).await.map(drop)
    }
}

impl<T: Sql> DestroyedRooms for T {}

/// The query for the old bookmarks in the nodes `n` that meet a condition.
fn select(dialect: Dialect, nodes: &str) -> String {
    let find = dialect.find();
    format!(
        "SELECT a.id, n.service, d.room, i.id, i.payload
         FROM pubsub_node n CROSS JOIN pubsub_item i CROSS JOIN destroyed_room d CROSS JOIN account a
         WHERE {nodes} AND n.node = 'urn:xmpp:bookmarks:1' AND i.node = n.id AND d.room = lower(i.id)
             AND a.host = substr(n.service, {find}(n.service, '@') + 1)
             AND a.localpart = substr(n.service, 1, {find}(n.service || '@', '@') - 1)
             AND NOT EXISTS (SELECT 1 FROM room r WHERE r.service = d.service
                 AND r.name = substr(d.room, 1, {find}(d.room, '@') - 1) AND r.created_at <= i.at)"
    )
}

fn read(row: &Row) -> Result<OldBookmark, Error> {
    Ok(OldBookmark {
        account: row.get(0)?,
        owner: row.get(1)?,
        room: row.get(2)?,
        item_id: row.get(3)?,
        payload: row.get(4)?,
    })
}
