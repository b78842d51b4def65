//! Records of an import from another server: the original ids of messages, and a mark for every other imported value. The marks
//! show a later pass what has changed.

use async_trait::async_trait;

use crate::{AccountId, Commit, Error, Position, Timestamp};

impl Position {
    /// The first position of imported history. Live rows on SQLite start at 1, and never get this far.
    pub const FIRST_IMPORTED: Position = Position(1 << 49);
    /// The last position of imported history. Live rows on PostgreSQL start at the time in microseconds, which is above it.
    pub const LAST_IMPORTED: Position = Position(1 << 50);

    /// Whether it is in the range of imported history.
    pub fn is_imported(self) -> bool {
        (Position::FIRST_IMPORTED..=Position::LAST_IMPORTED).contains(&self)
    }
}

/// The owner of marks that outlast the account or room which they describe.
pub const NO_OWNER: AccountId = AccountId(0);

/// The digest of a value that an import has stored, under a key of the server's choice.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ImportMark {
    pub key: String,
    pub digest: Vec<u8>,
}

impl ImportMark {
    /// A mark that records only that it exists.
    pub fn seen(key: String) -> Self {
        ImportMark {
            key,
            digest: vec![1],
        }
    }

    /// Storing this deletes the mark with this key.
    pub fn cleared(key: String) -> Self {
        ImportMark {
            key,
            digest: Vec::new(),
        }
    }
}

/// The position of an owner's next imported row, and the range of times that it may have: times must not decrease with positions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ImportPlace {
    pub next: Position,
    /// The time of the last imported row.
    pub not_before: Timestamp,
    /// The time of the first row above the positions of imported history, if there is one.
    pub not_after: Option<Timestamp>,
}

/// The records of imports. They are removed with their owner.
#[async_trait]
pub trait Imports {
    /// The owner's marks with these keys. Keys without a mark are skipped.
    async fn import_marks(
        &self,
        owner: AccountId,
        keys: &[String],
    ) -> Result<Vec<ImportMark>, Error>;

    /// The marks after the key `after` that the pass `pass` has not written, in the order of their keys, at most `limit`.
    async fn import_stale(
        &self,
        owner: AccountId,
        pass: i64,
        after: &str,
        limit: u32,
    ) -> Result<Vec<ImportMark>, Error>;

    /// Writes marks for the pass `pass`. An empty digest removes its mark. Each key may occur only once.
    async fn import_mark(
        &self,
        owner: AccountId,
        pass: i64,
        marks: &[ImportMark],
    ) -> Result<(), Error>;

    /// Returns where the next imported message goes. The first call moves the owner's next live position above the range of
    /// imported history.
    async fn import_place(&self, owner: AccountId) -> Result<ImportPlace, Error>;

    /// Stores a batch of one owner's messages, rows and [`Commit::imported_ids`] from the position `first` on, with their original
    /// times, and raises the watermark. Returns `Conflict` if `first` is no longer the next position, or the owner is gone.
    async fn import_history(
        &self,
        owner: AccountId,
        first: Position,
        history: Commit,
        acked_up_to: Position,
    ) -> Result<(), Error>;

    /// The positions of the imported messages with these original ids, even if their rows have been deleted since.
    async fn import_positions(
        &self,
        owner: AccountId,
        ids: &[String],
    ) -> Result<Vec<(String, Position)>, Error>;

    /// Cancels the delivery debt of an imported message, and deletes its id, so that a later pass can import it again.
    async fn import_withdraw(&self, owner: AccountId, id: &str) -> Result<(), Error>;
}

pub(crate) const HISTORY_CHANGED: Error = Error::Conflict("the imported history has changed");

/// The position and time of each row of `history`, numbered from `first`.
pub(crate) fn places(first: Position, history: &Commit) -> Vec<Option<(Position, Timestamp)>> {
    let rows = history.rows.iter().zip(first.0..);
    rows.map(|(row, pos)| Some((Position(pos), row.at)))
        .collect()
}
