//! The snapshot file format: a stream of size-limited blocks, each with a CRC-32C, and a BLAKE3 hash of the whole stream.
//!
//! `[magic 8][format 2]` is followed by blocks `[length 4][number 4][kind 1][body][CRC-32C 4]`. The CRC covers the rest of its
//! block. The last block holds the hash of everything before it. The other blocks hold items `[tag 1][length][bytes]` in a fixed
//! order: head, meta, members, tombstones, windows each with its results, records, orphaned owners.
//!
//! The numbers are sizes in bytes, and an item's length is a varint. The *head* summarises the state, and *meta* is the caller's
//! opaque metadata. An *orphaned owner* is a dead process that still owns keys.

use crate::codec::{self, Reader, Writer};
use crate::entry;
use crate::ids::{Incarnation, MemberId, Revision};
use crate::limits::{Limits, SNAPSHOT_BLOCK_BYTES};
use crate::state::record::Record;
use crate::state::{Head, MEMBER_BYTES, Member, OUTCOME_BYTES, Outcome, Restore, State, map};
use std::io::{self, Read, Write};

mod blocks;
mod parts;
mod reading;
mod writing;

pub(crate) use reading::Reading;
pub(crate) use writing::Writing;

/// The one format of snapshots that this build writes and reads.
pub const SNAPSHOT_FORMAT: u16 = 1;
/// Maximum size of the caller's metadata in a snapshot.
pub const META_BYTES: usize = 64 * 1024;

/// Maximum size of an item's content, leaving room for its tag and length.
const ITEM_BYTES: usize = SNAPSHOT_BLOCK_BYTES - 1 - codec::VARINT_BYTES;

const HEAD: u8 = 1;
const META: u8 = 2;
const MEMBER: u8 = 3;
const TOMBSTONE: u8 = 4;
const WINDOW: u8 = 5;
const RESULT: u8 = 6;
/// The first record of a map chunk. The reader keeps the same boundaries, so that equal chunks compare equal.
const CHUNK: u8 = 7;
const RECORD: u8 = 8;
const ORPHAN: u8 = 9;

/// Why a snapshot was not written or read.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("reading or writing a snapshot: {0}")]
    Io(#[from] io::Error),
    #[error("a snapshot of format {found}; this build reads format {SNAPSHOT_FORMAT}")]
    Format { found: u16 },
    #[error("the cluster format is {found}; this build knows up to {known}")]
    ClusterFormat { found: u16, known: u16 },
    /// `at` is the offset of the damaged block.
    #[error("a damaged snapshot: {what} at {at}")]
    Damaged { what: &'static str, at: u64 },
    #[error("a snapshot that cannot be read: {0}")]
    Codec(#[from] codec::Error),
    #[error("an inconsistent snapshot: {0}")]
    Content(&'static str),
}

/// The size and hash of a written snapshot.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Written {
    pub bytes: u64,
    /// The BLAKE3 in the last block.
    pub hash: [u8; 32],
}

/// A snapshot that was read and completely verified.
#[derive(Debug)]
pub struct Loaded {
    pub state: State,
    pub meta: Vec<u8>,
    pub bytes: u64,
    pub hash: [u8; 32],
}

/// Writes a state and `meta` (≤ [`META_BYTES`]). Each write to `to` has at most [`SNAPSHOT_BLOCK_BYTES`] + 13 bytes.
pub fn write(state: &State, meta: &[u8], to: &mut impl Write) -> Result<Written, Error> {
    let mut writing = Writing::begin(state.clone(), meta, to)?;
    while writing.slice()? {}
    Ok(writing.finish()?.0)
}

/// Reads a whole snapshot, and verifies its checksums, item order and state hash. Buffers only one block at a time.
pub fn read(from: &mut impl Read, limits: Limits) -> Result<Loaded, Error> {
    let mut reading = Reading::begin(from, limits)?;
    while reading.block()? {}
    reading.finish()
}

fn encoded(fill: impl FnOnce(&mut Writer)) -> Vec<u8> {
    let mut to = Writer::new(usize::MAX);
    fill(&mut to);
    to.finish("item").expect("no limit")
}

fn encode_head(to: &mut Writer, head: Head) {
    to.u64(head.revision.0);
    to.u64(head.applied);
    to.u16(head.cluster_format);
    to.u64(head.records);
    to.u128(head.hash);
}

fn decode_head(mut from: Reader<'_>) -> Result<Head, codec::Error> {
    let head = Head {
        revision: Revision(from.u64("revision")?),
        applied: from.u64("applied index")?,
        cluster_format: from.u16("cluster format")?,
        records: from.u64("records")?,
        hash: from.u128("state hash")?,
    };
    from.finish("head").map(|()| head)
}

#[cfg(test)]
mod tests;
