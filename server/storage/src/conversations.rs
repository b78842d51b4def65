//! Reads for the conversation list (XEP-0430), which spans many archives, and each account's cached copy of that list.

use async_trait::async_trait;

use crate::sql::{Sql, statement};
use crate::{
    AccountId, ArchiveFilter, ArchivePage, Direction, Error, PageRequest, Position, PubsubItem,
    RoomMembership, Timestamp,
};

/// The limit on the total size of one window's rows. The first row is always returned.
const WINDOW_BYTES: u64 = 256 * 1024;

/// The values that change when an archive gains or loses rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct ArchiveHead {
    pub owner: AccountId,
    /// Later commits get higher positions.
    pub last: Position,
    /// No row above this position has been deleted.
    pub floor: Position,
    /// The position of the next imported row, or 0 if nothing was imported.
    pub next_imported: Position,
}

/// Selects the newest archived rows between two positions, which are excluded.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Window {
    pub owner: AccountId,
    /// Only rows with this bare JID.
    pub peer: Option<String>,
    pub after: Position,
    pub before: Position,
    pub limit: u32,
}

impl Window {
    /// The same selection as an archive query.
    pub(crate) fn query(&self) -> (ArchiveFilter, PageRequest) {
        let filter = ArchiveFilter {
            with: self.peer.clone().map(|peer| (peer, None)),
            after: Some(self.after),
            ..ArchiveFilter::default()
        };
        let page = PageRequest {
            direction: Direction::Backward,
            anchor: Some(self.before),
            limit: self.limit,
            bytes_max: WINDOW_BYTES,
            count_max: 0,
        };
        (filter, page)
    }
}

impl ArchivePage {
    /// Whether this page of a window is empty only because its archive database is unavailable.
    pub fn is_unavailable(&self) -> bool {
        self.is_cut_short && self.rows.is_empty()
    }
}

/// An account's memberships, in any order.
#[derive(Debug, Default)]
pub struct StampedMemberships {
    pub items: Vec<RoomMembership>,
    /// A hash of each item, by which the database recognises it later. It is empty for SQLite, which has no rows to transfer.
    pub stamps: Vec<i64>,
}

/// Differs after any change of a pubsub node's items.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ItemsStamp {
    count: i64,
    newest_seq: Option<i64>,
    newest_at: Option<i64>,
}

/// Names a pubsub item, and the version of it that the caller has already.
#[derive(Debug, Clone)]
pub struct KnownItem {
    pub service: String,
    pub id: String,
    /// When that version was published.
    pub at: Option<Timestamp>,
}

#[async_trait]
pub trait Conversations: Sql {
    /// The heads that differ from the `known` ones, in any order. An owner can be named several times.
    async fn conversation_heads(&self, known: &[ArchiveHead]) -> Result<Vec<ArchiveHead>, Error>;

    /// One page for each window. The caller limits the number of windows and rows, and checks [`ArchivePage::is_unavailable`].
    async fn conversation_rows(&self, windows: &[Window]) -> Result<Vec<ArchivePage>, Error>;

    /// At most `limit` of an account's memberships. The database checks all, but returns only those that differ from `known`.
    async fn conversation_memberships(
        &self,
        jid: &str,
        known: &StampedMemberships,
        limit: u32,
    ) -> Result<StampedMemberships, Error>;

    /// An account's memberships of the rooms with these addresses.
    async fn conversation_memberships_in(
        &self,
        jid: &str,
        rooms: &[String],
    ) -> Result<Vec<RoomMembership>, Error>;

    /// At most `limit` memberships of each of these accounts.
    async fn conversation_memberships_of(
        &self,
        jids: &[String],
        limit: u32,
    ) -> Result<Vec<RoomMembership>, Error>;

    /// Those of the named items that exist in another version than the known one, each with its service.
    async fn conversation_items(
        &self,
        node: &str,
        known: &[KnownItem],
    ) -> Result<Vec<(String, PubsubItem)>, Error>;

    /// `None` if the node has no items.
    async fn conversation_items_stamp(
        &self,
        service: &str,
        node: &str,
    ) -> Result<Option<ItemsStamp>, Error> {
        let sql = "SELECT count(*), max(i.seq), max(i.at) FROM pubsub_node n JOIN pubsub_item i ON i.node = n.id
                   WHERE n.service = $1 AND n.node = $2";
        let rows = self.select(statement!(sql, service, node)).await?;
        let stamp = rows.first(|row| {
            Ok(ItemsStamp {
                count: row.get(0)?,
                newest_seq: row.get(1)?,
                newest_at: row.get(2)?,
            })
        })?;
        Ok(stamp.filter(|stamp| stamp.count > 0))
    }

    /// The account's cached list. Backups omit it, because it can be computed from the archives.
    async fn conversation_cache(&self, account: AccountId) -> Result<Option<Vec<u8>>, Error> {
        let sql = "SELECT list FROM conversation_cache WHERE account = $1";
        let rows = self.select(statement!(sql, account)).await?;
        rows.first(|row| row.get(0))
    }

    /// The cached lists of those accounts that have one. A list above `bytes_max` is returned as `None`.
    async fn conversation_caches(
        &self,
        accounts: &[AccountId],
        bytes_max: u32,
    ) -> Result<Vec<(AccountId, Option<Vec<u8>>)>, Error> {
        let sql = format!(
            "SELECT account, CASE WHEN length(list) <= $2 THEN list END FROM conversation_cache WHERE account {}",
            self.dialect().is_among("$1")
        );
        let rows = self.select(statement!(sql, accounts, bytes_max)).await?;
        rows.all(|row| Ok((row.get(0)?, row.get(1)?)))
    }

    /// Replaces the cached list, if the account exists.
    async fn conversation_cache_put(&self, account: AccountId, list: &[u8]) -> Result<(), Error> {
        self.conversation_caches_put(vec![(account, list.to_vec())])
            .await
    }

    /// Like [`Conversations::conversation_cache_put`], for several different accounts.
    async fn conversation_caches_put(&self, lists: Vec<(AccountId, Vec<u8>)>) -> Result<(), Error>;
}
