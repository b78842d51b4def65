//! The two formats of archive databases, and the operations that hide their difference.

use std::ops::{Deref, DerefMut};

use async_trait::async_trait;

use super::blocks::Blocks;
use super::blocks::damage::DamageLog;
use super::rows::Row;
use crate::postgres::archive_reader::ArchiveReader;
use crate::postgres::pool::PooledConnection;
use crate::{AccountId, Direction, Error};

/// How an archive database stores messages. It is chosen when the tables are created, and never changes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ArchiveFormat {
    /// Like the main database.
    #[default]
    Rows,
    /// Compressed blocks.
    Blocks,
}

impl ArchiveFormat {
    pub(super) fn from_has_blocks(has_blocks: bool) -> ArchiveFormat {
        if has_blocks {
            ArchiveFormat::Blocks
        } else {
            ArchiveFormat::Rows
        }
    }

    pub(super) fn schema(self) -> String {
        let own = match self {
            ArchiveFormat::Rows => concat!(
                include_str!("rows.sql"),
                include_str!("../../../migrations/postgres/0034_archive_spans.sql")
            ),
            ArchiveFormat::Blocks => include_str!("blocks/schema.sql"),
        };
        include_str!("schema.sql").to_owned() + own
    }

    /// The id as the archive database stores it. The suffix tells the format.
    pub(super) fn stored_id(self, id: &str) -> String {
        match self {
            ArchiveFormat::Rows => id.to_owned(),
            ArchiveFormat::Blocks => format!("{id}/blocks"),
        }
    }
}

pub(super) struct Amendment {
    pub pos: i64,
    pub tombstone: Option<Vec<u8>>,
    pub peer: Option<String>,
}

/// The owners' copies in one archive database. A range has the positions above `after` and up to `up_to`. For a change, the
/// caller must be in a transaction that has locked the owner's row of `archive_copy`.
#[async_trait]
pub(super) trait Copies: ArchiveReader {
    /// Reads the first batch of a range, or the last if `direction` is backward. The rows are in ascending order.
    async fn read_batch(
        &mut self,
        owner: AccountId,
        after: i64,
        up_to: i64,
        direction: Direction,
    ) -> Result<Vec<Row>, Error>;

    async fn has_rows_above(&mut self, owner: AccountId, pos: i64) -> Result<bool, Error>;

    /// The position of the row before the `skipped` newest ones up to `up_to`. The caller has begun a snapshot.
    async fn nth_newest(
        &mut self,
        owner: AccountId,
        up_to: i64,
        skipped: i64,
    ) -> Result<Option<i64>, Error>;

    /// The checksum of the positions in a range.
    async fn checksum(&mut self, owner: AccountId, after: i64, up_to: i64) -> Result<i64, Error>;

    /// Fails if the format can tell that the first rows of a range are damaged. Returns the position after which to continue.
    async fn verify_next(
        &mut self,
        _owner: AccountId,
        _after: i64,
        _up_to: i64,
    ) -> Result<Option<i64>, Error> {
        Ok(None)
    }

    /// The number of rows of all owners.
    async fn row_total(&mut self) -> Result<i64, Error>;

    /// Inserts those of the ascending rows that the copy lacks. It is known to be complete up to `copied_up_to`.
    async fn insert(
        &mut self,
        owner: AccountId,
        rows: &[Row],
        copied_up_to: i64,
    ) -> Result<(), Error>;

    /// Changes rows, if the copy has them.
    async fn amend(&mut self, owner: AccountId, amendments: &[Amendment]) -> Result<(), Error>;

    /// Deletes at least a batch of a range. Returns whether there may be more.
    async fn delete(&mut self, owner: AccountId, after: i64, up_to: i64) -> Result<bool, Error>;
}

/// A connection to an identified archive database. Statements on it may name only the tables that both formats have.
pub(super) enum ArchiveConnection {
    Rows(PooledConnection),
    Blocks(Blocks),
}

impl ArchiveConnection {
    pub(super) fn new(
        pooled: PooledConnection,
        format: ArchiveFormat,
        damage: DamageLog,
    ) -> ArchiveConnection {
        match format {
            ArchiveFormat::Rows => ArchiveConnection::Rows(pooled),
            ArchiveFormat::Blocks => ArchiveConnection::Blocks(Blocks { pooled, damage }),
        }
    }

    pub(super) fn copies(&mut self) -> &mut dyn Copies {
        match self {
            ArchiveConnection::Rows(pooled) => pooled,
            ArchiveConnection::Blocks(blocks) => blocks,
        }
    }
}

impl Deref for ArchiveConnection {
    type Target = PooledConnection;

    fn deref(&self) -> &PooledConnection {
        match self {
            ArchiveConnection::Rows(pooled) => pooled,
            ArchiveConnection::Blocks(blocks) => &blocks.pooled,
        }
    }
}

impl DerefMut for ArchiveConnection {
    fn deref_mut(&mut self) -> &mut PooledConnection {
        self.copies().pooled()
    }
}
