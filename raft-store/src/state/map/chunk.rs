//! A *chunk* is a leaf of the map: a sorted vector of records, with the sums of their sizes and hashes. Sums can be updated for
//! one record without visiting the others, and the hash lets two members compare a chunk without comparing its records.
//!
//! Each chunk summarises the owners of its records, so that a search for one owner's records can skip most chunks.

use super::super::record::Record;
use super::FULL;
use crate::ids::Incarnation;

/// A vector without spare capacity grows by this many slots. Doubling its capacity would waste ten bytes per record.
pub(super) const GROWTH_STEP: usize = 16;

/// Consecutive records. A chunk in a map is never empty.
#[derive(Clone)]
pub(crate) struct Chunk {
    /// A one-byte hash of each key, in the order of the records. A lookup scans these first, because visiting each record costs a
    /// cache miss. There is room for one more than `FULL`, because the map first inserts a record and then splits the chunk.
    tags: [u8; FULL + 1],
    pub(super) records: Vec<Record>,
    /// The total size of the keys and values.
    pub(super) payload_bytes: u64,
    /// The wrapping sum of the records' hashes.
    pub(super) hash: u128,
    /// A Bloom filter of all owners that ever had a record here ([`owner_bit`]). A clear bit proves that an owner has none. A set
    /// bit proves nothing, because owners can share a bit, and bits are not cleared when records are removed.
    pub(super) owners: u64,
}

/// The owner's bit in [`Chunk::owners`], or 0 if there is no owner.
pub(super) fn owner_bit(owner: Option<Incarnation>) -> u64 {
    // Multiplying by this constant, 2^64 divided by the golden ratio, mixes the number. Its top six bits then select one of 64.
    let spread = |owner: Incarnation| owner.0.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 58;
    owner.map_or(0, |owner| 1 << spread(owner))
}

/// Inserts without doubling the allocation.
pub(super) fn insert_at<T>(row: &mut Vec<T>, at: usize, item: T) {
    if row.len() == row.capacity() {
        row.reserve_exact(GROWTH_STEP);
    }
    row.insert(at, item);
}

/// A one-byte hash of a key. It mixes in eight bytes at a time, and keeps the top byte, which is the best mixed.
fn tag(key: &[u8]) -> u8 {
    const SPREAD: u64 = 0x9e37_79b9_7f4a_7c15;
    let mut hash = key.len() as u64;
    for word in key.chunks(8) {
        let mut whole = [0; 8];
        whole[..word.len()].copy_from_slice(word);
        hash = (hash.rotate_left(23) ^ u64::from_le_bytes(whole)).wrapping_mul(SPREAD);
    }
    (hash >> 56) as u8
}

impl Chunk {
    /// Builds a chunk from at most [`FULL`] sorted records.
    pub(crate) fn of(records: Vec<Record>) -> Self {
        let mut chunk = Self {
            tags: [0; FULL + 1],
            records,
            payload_bytes: 0,
            hash: 0,
            owners: 0,
        };
        for (record, place) in chunk.records.iter().zip(&mut chunk.tags) {
            *place = tag(record.key());
            chunk.payload_bytes += record.payload_bytes() as u64;
            chunk.hash = chunk.hash.wrapping_add(record.hash());
            chunk.owners |= owner_bit(record.owner());
        }
        chunk
    }

    pub(crate) fn records(&self) -> &[Record] {
        &self.records
    }

    /// The index of the record with `key`.
    pub(super) fn find(&self, key: &[u8]) -> Option<usize> {
        let tags = &self.tags[..self.records.len()];
        let mut likely = memchr::memchr_iter(tag(key), tags);
        likely.find(|at| self.records[*at].key() == key)
    }

    /// The index of the first record whose key is not less than `key`.
    pub(super) fn index_for(&self, key: &[u8]) -> usize {
        self.records.partition_point(|record| record.key() < key)
    }

    /// Inserts a record at this index. The caller must update `payload_bytes`, `hash` and `owners`.
    pub(super) fn insert(&mut self, at: usize, record: Record) {
        self.tags.copy_within(at..self.records.len(), at + 1);
        self.tags[at] = tag(record.key());
        insert_at(&mut self.records, at, record);
    }

    /// Removes the record at this index. The caller must update `payload_bytes` and `hash`.
    pub(super) fn remove(&mut self, at: usize) -> Record {
        self.tags.copy_within(at + 1..self.records.len(), at);
        let record = self.records.remove(at);
        if self.records.capacity() > self.records.len() + 2 * GROWTH_STEP {
            self.records.shrink_to(self.records.len() + GROWTH_STEP);
        }
        record
    }

    pub(super) fn first_key(&self) -> &[u8] {
        self.records.first().expect("no chunk is empty").key()
    }

    pub(super) fn last_key(&self) -> &[u8] {
        self.records.last().expect("no chunk is empty").key()
    }

    /// Splits off the upper half, and returns it. `last` is the index of the record that was just inserted. If that record is at
    /// the end, it is split off alone, so that inserting keys in ascending order leaves full chunks and not half-empty ones.
    pub(super) fn split(&mut self, last: usize) -> Self {
        let at = if last + 1 == self.records.len() {
            last
        } else {
            self.records.len() / 2
        };
        let mut upper = self.records.split_off(at);
        self.records.shrink_to(at + GROWTH_STEP);
        upper.shrink_to(GROWTH_STEP);
        let upper = Self::of(upper);
        self.payload_bytes -= upper.payload_bytes;
        self.hash = self.hash.wrapping_sub(upper.hash);
        upper
    }

    /// Appends the records of the next chunk. The caller must ensure that both fit into one chunk.
    pub(super) fn join(&mut self, other: &Self) {
        let (mine, others) = (self.records.len(), other.records.len());
        self.tags[mine..mine + others].copy_from_slice(&other.tags[..others]);
        self.records.reserve_exact(others);
        self.records.extend_from_slice(&other.records);
        self.payload_bytes += other.payload_bytes;
        self.hash = self.hash.wrapping_add(other.hash);
        self.owners |= other.owners;
    }
}
