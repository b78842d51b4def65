//! Reads log entries from memory or from disk.
//!
//! The newest entries are read from the tail. A sparse index of *marks* gives the segment and the file offset of some entries. A
//! read from disk starts at the last mark at or before the wanted entry, and scans the frames from there.
//!
//! A read proceeds in steps, from one mark to the next and finally into the tail. The log's state is unlocked during disk I/O, so
//! the log can change between two steps. `State::truncations` counts how often the log has been truncated or reset. If that count
//! changes, the same indexes may now belong to other entries, so the read returns only those that it has so far.

use super::frame::{self, HEAD_BYTES, Record};
use super::segment::ReadableSegment;
use super::shared::{Shared, State};
use super::{Entry, Error};
use std::ops::Range;
use std::sync::Arc;

/// Size of one read. Longer frames are read whole.
const CHUNK_BYTES: usize = 64 << 10;

/// The location of a range of entries.
enum Location {
    Nowhere,
    Cached(Vec<Entry>),
    OnDisk {
        segment: Arc<ReadableSegment>,
        offset: u64,
        /// The indexes to read from this segment.
        range: Range<u64>,
    },
}

/// Locates the first part of `range` that can be read in one step, skipping indexes that are no longer in the log.
/// `is_continuation` means that the caller already has the preceding entries. Nothing may be skipped then, because the result
/// would have a hole. `limit_bytes` limits only the entries that are copied from the tail.
fn locate(state: &State, range: Range<u64>, is_continuation: bool, limit_bytes: usize) -> Location {
    if is_continuation && range.start < state.first_index() {
        return Location::Nowhere;
    }
    let start = range.start.max(state.first_index());
    let end = range.end.min(state.next_index());
    if start >= end {
        return Location::Nowhere;
    }
    if start >= state.tail.first() {
        let mut out = Output::new(limit_bytes);
        let cached = (start..end).map_while(|index| state.tail.get(index));
        cached
            .cloned()
            .take_while(|entry| out.push(entry.clone()))
            .for_each(drop);
        return Location::Cached(out.entries);
    }
    // `next` is the index at the following mark, or `u64::MAX` if there is none. This step must stop before that entry.
    let Some((mark, next)) = state.marks.find(start) else {
        return Location::Nowhere;
    };
    let held = state
        .segments
        .iter()
        .find(|held| held.readable.header.id == mark.segment);
    let Some(held) = held else {
        return Location::Nowhere;
    };
    Location::OnDisk {
        segment: held.readable.clone(),
        offset: mark.offset,
        range: start..end.min(next).min(state.tail.first()),
    }
}

/// Collects entries up to a size limit. The first entry is always accepted.
struct Output {
    entries: Vec<Entry>,
    left_bytes: usize,
}

impl Output {
    fn new(limit_bytes: usize) -> Self {
        Self {
            entries: Vec::new(),
            left_bytes: limit_bytes,
        }
    }

    /// Adds an entry if it fits or is the first. Returns whether more may be added.
    fn push(&mut self, entry: Entry) -> bool {
        let fits = entry.body.len() <= self.left_bytes;
        if !fits && !self.entries.is_empty() {
            return false;
        }
        self.left_bytes = self.left_bytes.saturating_sub(entry.body.len());
        self.entries.push(entry);
        fits
    }
}

/// Like [`read`], but returns `None` if the entries are not cached.
pub fn in_memory(
    state: &State,
    range: &Range<u64>,
    limit_bytes: usize,
    truncations: Option<u64>,
) -> Option<Vec<Entry>> {
    if truncations.is_some_and(|truncations| truncations != state.truncations) {
        return Some(Vec::new());
    }
    match locate(state, range.clone(), false, limit_bytes) {
        Location::Nowhere => Some(Vec::new()),
        Location::Cached(entries) => Some(entries),
        Location::OnDisk { .. } => None,
    }
}

/// Reads consecutive entries of `range`, with bodies of up to `limit_bytes` in total. The first entry may exceed that limit.
///
/// The read stops early if the log's truncation count differs from `truncations`, or, if that is `None`, from the count at the
/// start of the read. All returned entries were therefore in the log at the same time.
pub fn read(
    shared: &Shared,
    range: Range<u64>,
    limit_bytes: usize,
    truncations: Option<u64>,
) -> Result<Vec<Entry>, Error> {
    let mut out = Output::new(limit_bytes);
    let mut start = range.start;
    let mut expected_count = truncations;
    loop {
        let state = shared.lock();
        if *expected_count.get_or_insert(state.truncations) != state.truncations {
            return Ok(out.entries);
        }
        let is_continuation = !out.entries.is_empty();
        let location = locate(&state, start..range.end, is_continuation, out.left_bytes);
        drop(state);
        let more = match location {
            Location::Nowhere => false,
            Location::Cached(entries) => {
                for entry in entries {
                    if !out.push(entry) {
                        break;
                    }
                }
                false
            }
            Location::OnDisk {
                segment,
                offset,
                range,
            } => scan(&segment, offset, range, &mut out)?,
        };
        if !more {
            return Ok(out.entries);
        }
        start = out.entries.last().map_or(start, |entry| entry.id.index + 1);
    }
}

/// Reads the entries of `range` from the frames starting at `offset`. Returns whether `out` accepts more.
fn scan(
    segment: &ReadableSegment,
    mut offset: u64,
    range: Range<u64>,
    out: &mut Output,
) -> Result<bool, Error> {
    let mut next = range.start;
    let mut buffer = Vec::new();
    // The file offset of the buffer's first byte.
    let mut buffer_at = offset;
    let nonce = &segment.header.nonce;
    while next < range.end {
        let have = &buffer[(offset - buffer_at) as usize..];
        // A frame's head declares its size. If the buffer has no valid head at `offset`, at least a head is needed.
        let wanted = frame::claimed_bytes(have, nonce).unwrap_or(HEAD_BYTES);
        if have.len() < wanted {
            (buffer, buffer_at) = (fill(segment, offset, wanted)?, offset);
            // The frame's size may be known only now that its head has been read. If the head is invalid, the rest of the segment
            // is read, and `decode` then rejects the frame.
            let claimed = frame::claimed_bytes(&buffer, nonce).unwrap_or(usize::MAX);
            if claimed > buffer.len() {
                buffer = fill(segment, offset, claimed)?;
            }
        }
        let bytes = &buffer[(offset - buffer_at) as usize..];
        let corrupt = |what| Error::Corrupt {
            file: segment.path.clone(),
            offset,
            what,
        };
        let frame = frame::decode(bytes, nonce)
            .ok_or_else(|| corrupt("a previously valid frame is damaged"))?;
        for record in frame::records(frame.body).map_err(|_| corrupt("bad record"))? {
            let Record::Entries(entries) = record else {
                continue;
            };
            for entry in entries {
                if entry.id.index == next && next < range.end {
                    next += 1;
                    if !out.push(entry) {
                        return Ok(false);
                    }
                }
            }
        }
        offset += frame.bytes as u64;
    }
    Ok(true)
}

/// Reads `wanted` bytes or one chunk, whichever is more, but not past the end of the segment.
fn fill(segment: &ReadableSegment, offset: u64, wanted: usize) -> Result<Vec<u8>, Error> {
    let left = segment.header.length.saturating_sub(offset) as usize;
    let mut buffer = vec![0; wanted.max(CHUNK_BYTES).min(left)];
    let read = segment.file.read_at(&mut buffer, offset);
    let count = read.map_err(|error| Error::io(&segment.path, error))?;
    buffer.truncate(count);
    Ok(buffer)
}
