//! XEP-0313: the message archive and delivery debts. XEP-0431: full-text search.
//!
//! Each owner of a message has one row, which refers to the shared stanza or contains a compressed copy ([`Commit::is_compact`]).
//! A row's key is its position: an owner's positions increase in commit order, and are never reused, even after deletions. The
//! server derives the public stanza-id from the owner and the position.
//!
//! A row is a debt if it has [`RowFlags::debt`] and the account's [`Watermark`] does not cover it. Rows that are not archived
//! exist only for delivery, and [`Archive::archive_forget_paid`] deletes them once they are paid.

use std::collections::HashMap;

use async_trait::async_trait;
use bytes::Bytes;

use crate::clock_steps::ClockSteps;
use crate::{
    AccountId, ArchiveDatabases, Cause, Error, HookEvent, OutboxCleared, OutboxRow, PushDue,
    Timestamp,
};

/// A place in an owner's archive. Starts at 1; 0 means "no row" ([`Archive::archive_commit`]).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Default)]
pub struct Position(pub i64);

/// The `type` of an archived message (RFC 6121 §5.2.2).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
#[repr(u8)]
pub enum MessageKind {
    Normal = 0,
    Chat = 1,
    Groupchat = 2,
    Headline = 3,
    Error = 4,
}

/// What a row is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub struct RowFlags {
    /// Visible to archive queries.
    pub archived: bool,
    /// The message must be delivered to the owner's clients until one acknowledges it.
    pub debt: bool,
    /// The owner sent it.
    pub outgoing: bool,
}

impl RowFlags {
    pub(crate) const ARCHIVED: i16 = 1;
    pub(crate) const DEBT: i16 = 2;
    pub(crate) const OUTGOING: i16 = 4;

    pub(crate) fn bits(self) -> i16 {
        i16::from(self.archived) * Self::ARCHIVED
            + i16::from(self.debt) * Self::DEBT
            + i16::from(self.outgoing) * Self::OUTGOING
    }

    pub(crate) fn from_bits(bits: i16) -> RowFlags {
        RowFlags {
            archived: bits & Self::ARCHIVED != 0,
            debt: bits & Self::DEBT != 0,
            outgoing: bits & Self::OUTGOING != 0,
        }
    }
}

/// A message whose bytes are stored once for all owners.
#[derive(Debug, Clone)]
pub struct NewMessage {
    /// The self-contained stanza.
    pub bytes: Bytes,
    /// The text for full-text search, or `None` if it is not searchable. It does not apply to rows with `own_bytes`.
    pub text: Option<String>,
}

/// One owner's row.
#[derive(Debug, Clone)]
pub struct OwnerRow {
    pub owner: AccountId,
    /// When the message was received. So that times seldom decrease, the time of the owner's previous row is stored instead if it
    /// is up to a minute later, or if the system clock has not been set yet.
    pub at: Timestamp,
    /// Index into [`Commit::messages`].
    pub message: usize,
    /// This owner's version of the stanza, if it differs from the shared message.
    pub own_bytes: Option<Bytes>,
    /// Bare JID of the other side.
    pub peer: String,
    /// Resource of the other side.
    pub peer_resource: Option<String>,
    pub flags: RowFlags,
    pub kind: MessageKind,
    /// The owner's watermark, or 0 if unknown. Storing it with the row needs no extra write.
    pub acked_up_to: Position,
}

/// An inclusive range of positions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PosRange {
    pub first: Position,
    pub last: Position,
}

/// The archive positions that an account's clients have acknowledged.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Watermark {
    /// All debts up to this position have been acknowledged.
    pub acked_up_to: Position,
    /// Acknowledged ranges above `acked_up_to`, sorted and disjoint. Only the first [`Watermark::RANGES_MAX`] are stored.
    /// Messages in the others may be delivered again, but none is lost.
    pub acked_above: Vec<PosRange>,
}

impl Watermark {
    /// The maximum number of ranges that are stored per account.
    pub const RANGES_MAX: usize = 256;

    /// Whether the row at `pos` has been acknowledged.
    pub fn covers(&self, pos: Position) -> bool {
        pos <= self.acked_up_to
            || self
                .acked_above
                .iter()
                .any(|r| r.first <= pos && pos <= r.last)
    }
}

/// A short record of a sent message, by which a resend is recognised if the sender has no archive.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ResendKey {
    pub account: AccountId,
    /// The server's own digest, at most 64 bytes.
    pub key: Vec<u8>,
    pub at: Timestamp,
}

/// Replaces the stanza of an owner's row, if that exists (XEP-0424 §4). Full-text search no longer finds the row.
#[derive(Debug, Clone)]
pub struct Tombstone {
    pub owner: AccountId,
    pub pos: Position,
    pub bytes: Bytes,
}

/// A batch of changes that is stored in one transaction.
#[derive(Debug, Clone, Default)]
pub struct Commit {
    pub messages: Vec<NewMessage>,
    /// Positions are assigned in this order.
    pub rows: Vec<OwnerRow>,
    /// New watermarks. The last entry for an account wins, but an entry that would lower `acked_up_to` is ignored.
    pub watermarks: Vec<(AccountId, Watermark)>,
    pub resend_keys: Vec<ResendKey>,
    /// Messages to queue for remote servers.
    pub outbox: Vec<OutboxRow>,
    /// Messages that remote servers have confirmed. Rows that this commit adds are not affected.
    pub outbox_cleared: Vec<OutboxCleared>,
    /// Sequence numbers of single messages to remove from the outbox. Unknown numbers are ignored.
    pub outbox_removed: Vec<i64>,
    /// Tombstones for rows of earlier commits, at most one per row.
    pub tombstones: Vec<Tombstone>,
    /// Whether a [revocation](crate::Revocations) covers the tombstones already. Otherwise the commit records one for each.
    pub has_revocation: bool,
    /// Devices that may have to be woken for these messages.
    pub push_due: Vec<PushDue>,
    /// Events about these messages, for hooks.
    pub hook_events: Vec<HookEvent>,
    /// A callback that completes `hook_events` inside the transaction, once the positions of the rows are known.
    pub complete_events: Option<crate::CompleteEvents>,
    /// For imported messages, the old id of each row; otherwise empty. An id that its owner already has fails the commit.
    pub imported_ids: Vec<String>,
    /// Whether PostgreSQL stores compact rows, which contain their own compressed stanza and search words. It has no effect on
    /// SQLite, or on imported history.
    pub is_compact: bool,
}

impl Commit {
    /// True if there is nothing to write.
    pub fn is_empty(&self) -> bool {
        self.rows.is_empty()
            && self.watermarks.is_empty()
            && self.resend_keys.is_empty()
            && self.outbox.is_empty()
            && self.outbox_cleared.is_empty()
            && self.outbox_removed.is_empty()
            && self.tombstones.is_empty()
            && self.push_due.is_empty()
            && self.hook_events.is_empty()
    }
}

/// A commit whose outcome is not known yet. Pass it to [`Archive::archive_resolve`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Unknown {
    /// The number under which the writer records the commit's outcome.
    pub(crate) ticket: u64,
}

/// Why a commit has not been confirmed.
#[derive(Debug, Clone, thiserror::Error)]
pub enum CommitError {
    /// Nothing was stored.
    #[error(transparent)]
    Failed(#[from] Error),
    /// The batch may or may not have been stored. Do not answer its senders before [`Archive::archive_resolve`] returns.
    #[error("outcome of a commit is unknown")]
    Unknown(Unknown),
}

/// Selects rows of an archive (XEP-0313 §4.1). A row must meet every condition that is set.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ArchiveFilter {
    /// The bare JID of the other side and, if the query named a full JID, its resource.
    pub with: Option<(String, Option<String>)>,
    /// The earliest time, inclusive.
    pub start: Option<Timestamp>,
    /// The latest time, inclusive.
    pub end: Option<Timestamp>,
    /// `after-id`: above this position.
    pub after: Option<Position>,
    /// `before-id`: below this position.
    pub before: Option<Position>,
    /// `ids`: these positions only.
    pub ids: Option<Vec<Position>>,
    /// XEP-0431: all these whole words. A [`Search`](crate::Search) finds more.
    pub text: Option<String>,
}

/// The direction of paging.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    /// The first rows after the anchor.
    Forward,
    /// The last rows before the anchor.
    Backward,
}

/// A page (XEP-0059).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PageRequest {
    pub direction: Direction,
    /// The position after or before which the page starts, depending on `direction`. It is exclusive.
    pub anchor: Option<Position>,
    pub limit: u32,
    /// The limit on the total size of the rows. The first row is always returned.
    pub bytes_max: u64,
    /// Count the matching rows up to this number. 0 means that no count is needed.
    pub count_max: u32,
}

impl PageRequest {
    /// Only the oldest matching row.
    pub const FIRST_ROW: PageRequest = PageRequest {
        direction: Direction::Forward,
        anchor: None,
        limit: 1,
        bytes_max: 0,
        count_max: 0,
    };
}

/// A row that was read from an archive.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ArchivedRow {
    pub pos: Position,
    pub at: Timestamp,
    pub flags: RowFlags,
    pub kind: MessageKind,
    /// Bare JID of the other side.
    pub peer: String,
    pub peer_resource: Option<String>,
    pub bytes: Bytes,
}

/// One page, in ascending order whatever the direction.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ArchivePage {
    pub rows: Vec<ArchivedRow>,
    /// No more rows in the page's direction.
    pub complete: bool,
    /// Whether rows are missing from this page because their archive database is unavailable.
    pub is_cut_short: bool,
    /// The number of rows that match the filter on all pages. `None` if it exceeds `count_max` or was not requested.
    pub count: Option<u64>,
}

/// Selects the rows for [`Archive::archive_words`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WordRange {
    /// It must have no text.
    pub filter: ArchiveFilter,
    pub direction: Direction,
    /// At least 1.
    pub rows_max: u32,
    /// The limit on the size of the words. The row that reaches it is the last.
    pub bytes_max: u64,
}

/// The words by which rows are found.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct WordPage {
    /// Each row with its words, separated by spaces, in the order of the range. A receipt, for example, has none.
    pub rows: Vec<(Position, String)>,
    /// The size of all words.
    pub bytes: u64,
    /// Whether further rows may follow.
    pub is_partial: bool,
}

impl WordPage {
    /// Adds a row. The page becomes partial when it reaches a limit of its range.
    pub(crate) fn push(&mut self, range: &WordRange, pos: i64, words: Option<String>) {
        let words = words.unwrap_or_default();
        self.bytes += words.len() as u64;
        self.rows.push((Position(pos), words));
        self.is_partial =
            self.rows.len() >= range.rows_max as usize || self.bytes >= range.bytes_max;
    }
}

/// The first and the last row of an archive (XEP-0313 §6.1).
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ArchiveMetadata {
    pub first: Option<(Position, Timestamp)>,
    pub last: Option<(Position, Timestamp)>,
}

/// The most rows that one page of debts scans. Most rows above a watermark may not be debts, for example the account's sent
/// messages.
pub const DEBT_SCAN_ROWS_MAX: u32 = 4096;

/// A page of delivery debts in order, and the position up to which it is complete.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct DebtPage {
    pub rows: Vec<ArchivedRow>,
    /// `rows` has every debt from the start of the page up to this position. The next page begins after it.
    pub up_to: Position,
    /// Whether the owner had no row above `up_to`. Later commits get higher positions.
    pub complete: bool,
}

/// The number and size of the debts of one kind.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct DebtTotal {
    pub rows: u64,
    pub bytes: u64,
}

/// The totals of an account's undelivered messages, separately for archived rows and for rows stored only for delivery.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct DebtTotals {
    pub archived: DebtTotal,
    pub unarchived: DebtTotal,
}

impl DebtTotals {
    /// The total for archived or unarchived rows.
    pub fn of(&self, archived: bool) -> DebtTotal {
        if archived {
            self.archived
        } else {
            self.unarchived
        }
    }

    /// Like `of`, but returns a mutable reference.
    pub fn of_mut(&mut self, archived: bool) -> &mut DebtTotal {
        if archived {
            &mut self.archived
        } else {
            &mut self.unarchived
        }
    }
}

/// A message that the account sent, read to detect a resend.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SentRow {
    pub pos: Position,
    pub at: Timestamp,
    pub peer: String,
    pub peer_resource: Option<String>,
    pub bytes: Bytes,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SentPage {
    /// Newest first.
    pub rows: Vec<SentRow>,
    /// Whether there are no older ones.
    pub complete: bool,
}

/// Selects the rows for [`Archive::archive_recent_stanzas`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RecentRange {
    /// The rows from this time on.
    pub since: Timestamp,
    /// Also the rows that are at most so much older than the owner's newest archived row.
    pub last_seconds: u32,
    /// The limits for each owner.
    pub rows_max: u32,
    pub bytes_max: u64,
}

/// The retention limits of an archive. `None` means no limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ArchiveRetention {
    /// Rows before this time are deleted.
    pub not_before: Option<Timestamp>,
    /// The number of newest rows to keep.
    pub rows_max: Option<u64>,
}

impl ArchiveRetention {
    /// Returns a time and `rows_max`, for a quick test in SQL: a row can have expired only if the archive's first row is older
    /// than that time. It is `not_before` or, if the clock was set back across that time, the end of the repeated period.
    pub(crate) fn limits(self, steps: &ClockSteps) -> (Option<i64>, Option<i64>) {
        let quota = self
            .rows_max
            .map(|rows| i64::try_from(rows).unwrap_or(i64::MAX));
        (self.not_before.map(|at| steps.around(at).1.0), quota)
    }
}

/// The result of one call of [`Archive::archive_retain`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Retained {
    pub rows_deleted: u64,
    /// Whether more rows may remain to be deleted.
    pub more: bool,
}

/// The result of one call of [`Archive::archive_forget_paid`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct DebtCleanup {
    pub rows_deleted: u64,
    /// The account at which the next call continues, or `None` if all have been examined.
    pub next: Option<AccountId>,
}

#[async_trait]
pub trait Archive: Sync {
    /// The databases for older rows, if the engine can have any.
    fn archive_databases(&self) -> Option<&ArchiveDatabases> {
        None
    }

    /// Stores a whole batch durably in one transaction; returns each row's position, in the order of [`Commit::rows`].
    /// A row whose owner does not exist (any more) is left out and gets position 0; the rest of the batch is stored.
    ///
    /// Commits run one at a time, and callers collect the next batch meanwhile. After [`CommitError::Unknown`], each later commit
    /// first resolves the unknown one, so that it neither overtakes it nor reuses its positions. Until that succeeds, it returns
    /// `Failed(Unavailable)`.
    async fn archive_commit(&self, commit: Commit) -> Result<Vec<Position>, CommitError>;

    /// Reads now what the first commit for each of these owners would have to read. If that fails, the commit does it.
    async fn archive_prepare_commits(&self, _owners: &[AccountId]) {}

    /// Resolves a commit of unknown outcome. Returns its rows' positions, or `None` if it was not and never will be stored (retry
    /// or reject it). After `Unavailable`, call again later. The outcome is kept until it has been returned once.
    async fn archive_resolve(&self, unknown: &Unknown) -> Result<Option<Vec<Position>>, Error>;

    /// Reads up to `limit` debts after `after` in order, scanning at most [`DEBT_SCAN_ROWS_MAX`] committed rows. Their total size
    /// is at most `bytes_max`, except that the first is always returned.
    async fn archive_debts(
        &self,
        owner: AccountId,
        after: Position,
        limit: u32,
        bytes_max: u64,
    ) -> Result<DebtPage, Error>;

    /// Adds up the owner's debts. It counts at most `rows_max` debts, and scans at most [`DEBT_SCAN_ROWS_MAX`] more rows than
    /// that.
    async fn archive_debt_total(
        &self,
        owner: AccountId,
        rows_max: u32,
    ) -> Result<DebtTotals, Error>;

    async fn archive_watermark(&self, owner: AccountId) -> Result<Watermark, Error>;

    /// The newest position ever assigned to the owner, or 0 if there is none.
    async fn archive_last_position(&self, owner: AccountId) -> Result<Position, Error>;

    /// The newest position that retention has deleted, or 0. Every row committed above it still exists.
    async fn archive_floor(&self, owner: AccountId) -> Result<Position, Error>;

    /// One page of archived rows. If an archive database is unavailable, a backward page ends early, with the last row before it.
    async fn archive_query(
        &self,
        owner: AccountId,
        filter: &ArchiveFilter,
        page: &PageRequest,
    ) -> Result<ArchivePage, Error>;

    /// The archived row at a position, if there is one.
    async fn archive_row(
        &self,
        owner: AccountId,
        position: Position,
    ) -> Result<Option<ArchivedRow>, Error> {
        let filter = ArchiveFilter {
            ids: Some(vec![position]),
            ..ArchiveFilter::default()
        };
        let page = self.archive_query(owner, &filter, &PageRequest::FIRST_ROW);
        Ok(page.await?.rows.pop())
    }

    /// Like [`Archive::archive_query`], but leaves out the rows of an archive database that is unavailable; the page is then
    /// not `complete`. This is for the server's own lookups, which must not stop logins and messages. Never use it to answer a
    /// client's archive query.
    async fn archive_query_available(
        &self,
        owner: AccountId,
        filter: &ArchiveFilter,
        page: &PageRequest,
    ) -> Result<ArchivePage, Error> {
        self.archive_query(owner, filter, page).await
    }

    /// The words of the first archived rows in a range, without their stanzas. A page that spans the main database and an archive
    /// database can reach twice the limits. If the latter is unavailable, a backward page ends before it.
    async fn archive_words(&self, owner: AccountId, range: &WordRange) -> Result<WordPage, Error>;

    /// For each of these positions, whether the owner has an archived row there.
    async fn archive_exists(
        &self,
        owner: AccountId,
        positions: &[Position],
    ) -> Result<Vec<bool>, Error>;

    /// The bare JIDs after `after` that the owner has archived rows with, in order, each with the time of its newest row.
    async fn archive_peers(
        &self,
        owner: AccountId,
        after: &str,
        limit: u32,
    ) -> Result<Vec<(String, Timestamp)>, Error>;

    /// Like [`Archive::archive_peers`], but leaves out the rows of an archive database that is unavailable.
    async fn archive_peers_available(
        &self,
        owner: AccountId,
        after: &str,
        limit: u32,
    ) -> Result<Vec<(String, Timestamp)>, Error> {
        self.archive_peers(owner, after, limit).await
    }

    /// First and last archived row.
    async fn archive_metadata(&self, owner: AccountId) -> Result<ArchiveMetadata, Error>;

    /// Those of `owners` for which [`Archive::archive_retain`] may have something to delete. This only reads.
    async fn archive_due(
        &self,
        owners: &[(AccountId, ArchiveRetention)],
    ) -> Result<Vec<AccountId>, Error>;

    /// Deletes up to `limit` of the oldest rows that exceed the retention limits. Debts are never deleted.
    async fn archive_retain(
        &self,
        owner: AccountId,
        retention: ArchiveRetention,
        limit: u32,
        cause: Cause,
    ) -> Result<Retained, Error>;

    /// Deletes up to `limit` unarchived rows at or below their account's watermark, starting with the account `from`. A shared
    /// stanza is deleted with its last row, at once or by [`Maintenance::sweep`](crate::Maintenance::sweep).
    async fn archive_forget_paid(&self, from: AccountId, limit: u32) -> Result<DebtCleanup, Error>;

    /// Reads up to `limit` messages that the account sent below the position `before`, at most `last_seconds` before its newest
    /// archived message. Their total size is at most `bytes_max`, except that the first is always returned.
    async fn archive_recent_sent(
        &self,
        owner: AccountId,
        before: Position,
        limit: u32,
        bytes_max: u64,
        last_seconds: u32,
    ) -> Result<SentPage, Error>;

    /// Each owner's recent stanzas, sent or received, archived or not, in any order. An owner is left out if they would not show
    /// all of its recent messages: if they exceed a limit, if it has resend keys or recent rows in an archive database, or if the
    /// clock was set back across the start of its range.
    async fn archive_recent_stanzas(
        &self,
        owners: &[AccountId],
        range: RecentRange,
    ) -> Result<HashMap<AccountId, Vec<Bytes>>, Error>;

    /// Resend keys of an account without an archive, newest first, at most `limit`, none before `not_before`.
    async fn archive_resend_keys(
        &self,
        account: AccountId,
        limit: u32,
        not_before: Timestamp,
    ) -> Result<Vec<ResendKey>, Error>;
}
