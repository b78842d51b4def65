//! The block format, in which an archive database stores each owner's consecutive rows compressed together.
//!
//! Blocks are invisible outside this module. They are merged and split at any time, and their bounds are unrelated to the
//! positions of a placement.

mod changes;
mod codec;
mod copies;
pub(super) mod damage;
mod reads;
mod repair;

use sqlx::postgres::PgRow;

use self::codec::Entry;
use self::damage::DamageLog;
use super::rows::Row;
use crate::codec::{corrupt, decode_kind};
use crate::packing::stanza_of;
use crate::postgres::pool::PooledConnection;
use crate::postgres::{get, word_index};
use crate::tables::Cell;
use crate::{AccountId, ArchivedRow, Error, Position, RowFlags, Timestamp};

/// The columns from which a [`Block`] is read.
const COLUMNS: &str = "after_pos, last_pos, data";

/// A connection to an archive database in the block format.
pub(super) struct Blocks {
    pub pooled: PooledConnection,
    pub damage: DamageLog,
}

/// A decompressed block.
struct Block {
    owner: AccountId,
    after_pos: i64,
    last_pos: i64,
    /// `None` if it is damaged.
    content: Option<Vec<u8>>,
}

impl Block {
    fn read(owner: AccountId, row: &PgRow) -> Result<Block, Error> {
        let content = codec::decompress(get(row, 2)?);
        if content.as_deref().is_some_and(codec::is_newer) {
            return Err(Error::Unavailable(
                "an archive database has blocks of a newer version of Eider".into(),
            ));
        }

        Ok(Block {
            owner,
            after_pos: get(row, 0)?,
            last_pos: get(row, 1)?,
            content,
        })
    }

    /// `None` if the block is damaged.
    fn decode(&self) -> Option<Vec<Entry<'_>>> {
        let entries = codec::decode(self.owner, self.content.as_ref()?)?;
        let is_in_place =
            entries.first()?.pos - 1 == self.after_pos && entries.last()?.pos == self.last_pos;
        is_in_place.then_some(entries)
    }

    /// Like `decode`, but reports damage.
    async fn entries(&self, damage: &DamageLog) -> Result<Vec<Entry<'_>>, Error> {
        match self.decode() {
            Some(entries) => Ok(entries),
            None => Err(damage.report(self.owner, self.after_pos).await),
        }
    }
}

/// The SQL condition for the blocks of the owner `$1` that overlap the positions above `after` and up to `up_to`. It bounds the
/// index scan at both ends.
fn overlapping(after: &str, up_to: &str) -> String {
    format!(
        "owner = $1 AND after_pos >= coalesce((SELECT after_pos FROM archive_block WHERE owner = $1 AND after_pos <= {after}
         ORDER BY after_pos DESC LIMIT 1), 0) AND after_pos < {up_to} AND last_pos > {after}"
    )
}

fn peer_hash(peer: &str) -> i32 {
    word_index::long_hash(peer).cast_signed()
}

impl<'a> Entry<'a> {
    fn from_row(row: &'a Row) -> Result<Entry<'a>, Error> {
        use Cell::{Bytes, Integer, Null, Text};
        let [
            _,
            Integer(pos),
            Integer(at),
            Null,
            Integer(flags),
            Integer(kind),
            Text(peer),
            resource,
            Bytes(stanza),
            size,
            words,
        ] = &row[..]
        else {
            return Err(corrupt("an archive row is not compact"));
        };
        let text = |cell: &'a Cell| match cell {
            Text(text) => Some(text.as_str()),
            _ => None,
        };

        Ok(Entry {
            pos: *pos,
            at: *at,
            flags: *flags as i16,
            kind: *kind as i16,
            peer,
            peer_resource: text(resource),
            stanza,
            unpacked_size: match size {
                Integer(size) => Some(*size as i32),
                _ => None,
            },
            words: text(words),
        })
    }

    fn to_row(self, owner: AccountId) -> Row {
        let text = |text: Option<&str>| text.map_or(Cell::Null, |text| Cell::Text(text.to_owned()));
        vec![
            Cell::Integer(owner.0),
            Cell::Integer(self.pos),
            Cell::Integer(self.at),
            Cell::Null,
            Cell::Integer(self.flags.into()),
            Cell::Integer(self.kind.into()),
            text(Some(self.peer)),
            text(self.peer_resource),
            Cell::Bytes(self.stanza.to_vec()),
            self.unpacked_size
                .map_or(Cell::Null, |size| Cell::Integer(size.into())),
            text(self.words),
        ]
    }

    fn to_archived_row(self) -> Result<ArchivedRow, Error> {
        Ok(ArchivedRow {
            pos: Position(self.pos),
            at: Timestamp(self.at),
            flags: RowFlags::from_bits(self.flags),
            kind: decode_kind(self.kind)?,
            peer: self.peer.to_owned(),
            peer_resource: self.peer_resource.map(str::to_owned),
            bytes: stanza_of(self.stanza.to_vec(), self.unpacked_size)?,
        })
    }
}
