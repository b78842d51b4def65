//! Replays the Raft log at startup, and distinguishes a torn final write from corruption.
//!
//! A *spare* is a preallocated segment without frames. Each frame contains a sequence number and a hash of its predecessor (the
//! *chain*). A frame of the kind *batch* holds *records*, each of which changes the log's state: for example, it adds entries or
//! stores a vote. Replaying the records rebuilds that state, and with it the tail and the marks.
//!
//! After the first bad frame the rest of the log is searched for a valid frame. Each batch is synced before the next frame is
//! written. So if there is a later frame, the bad one was once durable: the log is damaged, and startup fails with the file and
//! offset. Otherwise the bad frame was never finished, and the next write replaces it.
//!
//! A torn last frame looks like one that was acknowledged and corrupted later. A marker frame, the *seal*, narrows that window:
//! written 50 ms after the last sync, it proves that the previous frame was durable. It is not part of the chain, and the next
//! batch overwrites it. If a member still restarts with less than it acknowledged, its peers detect that (`raft::promises`).

use super::frame::{self, ALIGN_BYTES, Chain, Frame, HEAD_BYTES, Kind, Record, frame_bytes};
use super::preallocation;
use super::segment::{self, FIRST_ID, FRAMES_AT, Header, Segment};
use super::shared::{Spare, State, UsedSegment};
use super::tail::{Mark, Marks, Tail};
use super::writer::Position;
use super::{Error, LogId, Settings, Vote};
use crate::disk::{Disk, read_exact_at};
use crate::random::Random;
use std::collections::VecDeque;
use std::io;

/// Block size for skipping unwritten space. A multiple of the frame alignment.
const PAGE_BYTES: usize = 4096;
const ZEROS: [u8; PAGE_BYTES] = [0; PAGE_BYTES];

/// The state built from the frames read so far.
struct Replay {
    /// The id of the entry before the first one in the log.
    purged: Option<LogId>,
    last: Option<LogId>,
    vote: Option<Vote>,
    committed: Option<LogId>,
    tail: Tail,
    marks: Marks,
    /// The sequence number and the predecessor's hash that the next frame must contain.
    sequence: u64,
    chain: Chain,
    /// No frame was read yet.
    is_empty: bool,
}

/// A segment while it is read.
struct Scanned {
    segment: Segment,
    bytes: Vec<u8>,
    /// The offsets of the last valid batch. Without one, both are `FRAMES_AT`, the offset of a segment's first frame.
    last_frame_start: u64,
    last_frame_end: u64,
    frames: u64,
    /// The highest index of an entry in the segment.
    highest: Option<u64>,
}

impl Scanned {
    fn open(disk: &dyn Disk, settings: &Settings, id: u64) -> Result<Self, Error> {
        let header = Header::read(disk, settings, id)?;
        let segment = Segment::open(disk, &settings.dir, header)?;
        let mut bytes = vec![0; segment.length() as usize];
        let read = read_exact_at(&*segment.readable.file, &mut bytes, 0);
        read.map_err(|error| Error::io(&segment.readable.path, error))?;
        Ok(Self {
            segment,
            bytes,
            last_frame_start: FRAMES_AT,
            last_frame_end: FRAMES_AT,
            frames: 0,
            highest: None,
        })
    }

    fn frame(&self, at: u64) -> Option<Frame<'_>> {
        let bytes = self.bytes.get(at as usize..)?;
        frame::decode(bytes, &self.segment.readable.header.nonce)
    }

    fn corrupt(&self, offset: u64, what: &'static str) -> Error {
        let file = self.segment.readable.path.clone();
        Error::Corrupt { file, offset, what }
    }

    /// Rewrites and syncs the last frame. After a kill it may exist only in the page cache. After a failed sync its pages may
    /// be marked clean, so a sync alone would succeed without writing them.
    fn make_durable(&mut self) -> io::Result<()> {
        let frame = self.last_frame_start as usize..self.last_frame_end as usize;
        self.segment
            .file
            .write_at(&self.bytes[frame], self.last_frame_start)?;
        self.segment.file.sync_data()?;
        self.segment.file.wait_for_sync();
        Ok(())
    }

    /// Whether a frame with this or a later sequence number starts at or after `from`.
    fn has_frame_from(&self, from: u64, sequence: u64) -> bool {
        let rest = self.bytes.get(from as usize..).unwrap_or_default();
        // Unwritten pages are all zeros and cannot contain the start of a frame.
        let pages = (from..).step_by(PAGE_BYTES).zip(rest.chunks(PAGE_BYTES));
        let written = pages.filter(|(_, page)| **page != ZEROS[..page.len()]);
        let offsets =
            written.flat_map(|(at, page)| (at..at + page.len() as u64).step_by(ALIGN_BYTES));
        let mut found = offsets.filter_map(|at| self.frame(at));
        found.any(|frame| frame.sequence >= sequence)
    }

    /// Whether the last valid frame is followed by zeros or a seal.
    fn ends_cleanly(&self) -> bool {
        let sealed = self
            .frame(self.last_frame_end)
            .is_some_and(|frame| frame.kind == Kind::Seal);
        let rest = &self.bytes[self.last_frame_end as usize..];
        sealed || rest.iter().take(HEAD_BYTES).all(|byte| *byte == 0)
    }
}

impl Replay {
    fn new(settings: &Settings) -> Self {
        Self {
            purged: None,
            last: None,
            vote: None,
            committed: None,
            tail: Tail::new(settings.tail_cache_bytes),
            marks: Marks::default(),
            sequence: 1,
            chain: Chain::default(),
            is_empty: true,
        }
    }

    /// Whether `frame` is the next batch of the chain. `first_of_log` says whether its segment is the first that the log ever
    /// had. If not, and nothing has been read yet, the frame's predecessor was deleted with the older segments, so any batch may
    /// start the chain.
    fn follows(&self, frame: &Frame<'_>, first_of_log: bool) -> bool {
        let is_next = frame.sequence == self.sequence && frame.previous == self.chain;
        let starts_chain = self.is_empty && !first_of_log;
        frame.kind == Kind::Batch && (is_next || starts_chain)
    }

    /// Replays the valid frames of a segment.
    fn read(&mut self, scanned: &mut Scanned) -> Result<(), Error> {
        let id = scanned.segment.id();
        while let Some(frame) = scanned.frame(scanned.last_frame_end) {
            if !self.follows(&frame, id == FIRST_ID) {
                break;
            }
            let offset = scanned.last_frame_end;
            let records = frame::records(frame.body)
                .map_err(|_| scanned.corrupt(offset, "a valid frame contains an invalid record"))?;
            (self.sequence, self.chain) = (frame.sequence + 1, frame.chain);
            let next = offset + frame.bytes as u64;
            for (number, record) in records.into_iter().enumerate() {
                // A segment's first record must be a `Begin`, and no other record may be one.
                let first = number == 0 && scanned.frames == 0;
                if first != matches!(record, Record::Begin { .. }) {
                    return Err(
                        scanned.corrupt(offset, "a segment starts with an unexpected record")
                    );
                }
                // `apply` fills in the index if the record has entries.
                let mark = Mark {
                    index: 0,
                    segment: id,
                    offset,
                };
                self.apply(record, mark, &mut scanned.highest)
                    .map_err(|what| scanned.corrupt(offset, what))?;
            }
            self.is_empty = false;
            scanned.frames += 1;
            (scanned.last_frame_start, scanned.last_frame_end) = (offset, next);
        }
        Ok(())
    }

    /// Replays one record. `mark` is the position of its frame, and `highest` tracks the segment's highest index.
    fn apply(
        &mut self,
        record: Record,
        mark: Mark,
        highest: &mut Option<u64>,
    ) -> Result<(), &'static str> {
        match record {
            // Each segment starts by repeating the log's state, so that the segments before it can be deleted. In the oldest
            // segment, this record therefore says where the remaining log begins.
            Record::Begin {
                last,
                vote,
                committed,
            } => {
                if self.is_empty {
                    (self.purged, self.last) = (last, last);
                    self.tail.restart(last.map_or(0, |id| id.index + 1));
                } else if last != self.last {
                    return Err("a segment does not continue the previous one");
                }
                (self.vote, self.committed) = (vote, committed);
            }
            Record::Vote(vote) => self.vote = Some(vote),
            Record::Committed(committed) => self.committed = committed,
            // Discards the entries that follow `after`.
            Record::Truncate { after } => {
                let next = after.map_or(0, |id| id.index + 1);
                self.last = after;
                self.tail.truncate(next);
                self.marks.truncate(next);
                // If the truncation reaches into segments that have been deleted, the log now begins at the truncation.
                if self.purged.map(|id| id.index) > after.map(|id| id.index) {
                    self.purged = after;
                }
            }
            // Discards all entries. The next entry follows `at`.
            Record::Reset { at } => {
                (self.purged, self.last) = (Some(at), Some(at));
                self.tail.restart(at.index + 1);
                self.marks.truncate(0);
                *highest = None;
            }
            Record::Entries(entries) => {
                let index = entries.first().map_or(0, |entry| entry.id.index);
                self.marks.written(Mark { index, ..mark });
                for entry in entries {
                    if entry.id.index != self.last.map_or(0, |id| id.index + 1) {
                        return Err("an entry that does not follow the one before");
                    }
                    self.last = Some(entry.id);
                    self.tail.push(entry);
                }
                *highest = (*highest).max(self.last.map(|id| id.index));
                self.tail.evict(None);
            }
        }
        Ok(())
    }
}

/// Reads or creates the log, and syncs what was read. Returns its state and the write position.
pub fn open(
    settings: &Settings,
    disk: &dyn Disk,
    random: &dyn Random,
) -> Result<(State, Position), Error> {
    // A segment must hold the largest frame, with up to 256 bytes for its `Begin` record, and the space reserved for votes.
    let largest = frame_bytes(settings.frame_bytes + 256) as u64;
    if settings.segment_bytes < FRAMES_AT + largest + settings.reserve_bytes()
        || !settings.segment_bytes.is_multiple_of(ALIGN_BYTES as u64)
    {
        return Err(Error::Settings {
            segment_bytes: settings.segment_bytes,
            frame_bytes: settings.frame_bytes,
        });
    }
    let dir = &settings.dir;
    disk.create_dir(dir)
        .map_err(|error| Error::io(dir, error))?;
    let ids = segment::list(disk, dir)?;
    if ids.is_empty() {
        // `published` is the last entry of the newest durable snapshot. A member that has a snapshot has had a log too, so that
        // log is lost and must not be replaced with an empty one.
        if settings.must_exist || settings.published.is_some() {
            return Err(Error::Missing(dir.clone()));
        }
        let first = preallocation::make(settings, disk, random, FIRST_ID)?;
        return Ok(initial_state(
            Replay::new(settings),
            VecDeque::new(),
            first,
            Vec::new(),
        ));
    }
    let mut replay = Replay::new(settings);
    let (used, current, spares) = scan(disk, settings, &ids, &mut replay)?;
    check_gap(settings, &replay)?;
    let mut current = current;
    let synced = current.make_durable();
    synced.map_err(|error| Error::io(&current.segment.readable.path, error))?;
    let end = current.last_frame_end;
    let has_begin_record = current.frames > 0;
    let (mut state, mut position) = initial_state(replay, used, current.segment, spares);
    position.offset = end;
    position.has_begin_record = has_begin_record;
    state.next_segment = ids.last().map_or(FIRST_ID, |id| *id) + 1;
    Ok((state, position))
}

type Segments = (VecDeque<UsedSegment>, Scanned, Vec<Segment>);

/// Reads all segments, oldest first. Returns those with frames, the current one, in which writing continues, and the spares.
///
/// The replay stops at the first segment that does not continue the chain. That segment and all later ones count as spares, and
/// `refuse_damage` verifies that they hold no newer frames.
fn scan(
    disk: &dyn Disk,
    settings: &Settings,
    ids: &[u64],
    replay: &mut Replay,
) -> Result<Segments, Error> {
    let mut used = VecDeque::new();
    let mut current = Scanned::open(disk, settings, ids[0])?;
    replay.read(&mut current)?;
    if current.frames == 0 && ids[0] != FIRST_ID {
        return Err(current.corrupt(FRAMES_AT, "the oldest segment has no valid frame"));
    }
    let mut rest = ids[1..].iter();
    let mut spares = Vec::new();
    for id in rest.by_ref() {
        let mut next = Scanned::open(disk, settings, *id)?;
        if current.frames > 0 {
            replay.read(&mut next)?;
        }
        if next.frames == 0 {
            spares.push(next);
            break;
        }
        used.push_back(to_used_segment(&current));
        current = next;
    }
    for id in rest {
        spares.push(Scanned::open(disk, settings, *id)?);
    }
    refuse_damage(&current, &spares, replay)?;
    if current.frames > 0 {
        used.push_back(to_used_segment(&current));
    }
    let spares = spares.into_iter().map(|spare| spare.segment).collect();
    Ok((used, current, spares))
}

fn to_used_segment(scanned: &Scanned) -> UsedSegment {
    UsedSegment {
        readable: scanned.segment.readable.clone(),
        highest: scanned.highest,
    }
}

/// Fails if the log is damaged rather than torn: a valid frame at or after the first bad one proves that the bad one was durable.
/// Only a matching seal is allowed there.
fn refuse_damage(current: &Scanned, spares: &[Scanned], replay: &Replay) -> Result<(), Error> {
    const WHAT: &str = "a damaged frame precedes a valid one";
    let sequence = replay.sequence;
    let is_matching_seal = |frame: &Frame<'_>| {
        frame.kind == Kind::Seal && frame.sequence == sequence && frame.previous == replay.chain
    };
    // The replay has stopped at `last_frame_end`. The length of a bad frame cannot be trusted, so the search for a later frame
    // tries every aligned offset after its start.
    let is_unexpected = current
        .frame(current.last_frame_end)
        .is_some_and(|frame| !is_matching_seal(&frame));
    if is_unexpected
        || current.has_frame_from(current.last_frame_end + ALIGN_BYTES as u64, sequence)
    {
        return Err(current.corrupt(current.last_frame_end, WHAT));
    }
    // A spare with a later frame also proves damage. If the current segment ends cleanly, the bad frame is the first spare's.
    let later = |spare: &Scanned| spare.has_frame_from(FRAMES_AT, sequence);
    match spares.first() {
        Some(first) if spares.iter().any(later) => Err(if current.ends_cleanly() {
            first.corrupt(FRAMES_AT, WHAT)
        } else {
            current.corrupt(current.last_frame_end, WHAT)
        }),
        _ => Ok(()),
    }
}

/// Fails if entries are missing between the newest durable snapshot and the start of the log.
fn check_gap(settings: &Settings, replay: &Replay) -> Result<(), Error> {
    let snapshot = settings.published;
    match replay.purged {
        Some(begin) if snapshot.is_none_or(|snapshot| snapshot.index < begin.index) => {
            Err(Error::Gap { begin, snapshot })
        }
        _ => Ok(()),
    }
}

fn initial_state(
    replay: Replay,
    segments: VecDeque<UsedSegment>,
    current: Segment,
    spares: Vec<Segment>,
) -> (State, Position) {
    let mut spares = VecDeque::from(spares);
    let spare = spares.pop_front();
    let state = State {
        purged: replay.purged,
        last: replay.last,
        vote: replay.vote,
        durable_vote: replay.vote,
        committed: replay.committed,
        published: None,
        pending_reset: None,
        tail: replay.tail,
        truncations: 0,
        pending_reads: Some(VecDeque::new()),
        marks: replay.marks,
        segments,
        queue: VecDeque::new(),
        pending_bytes: 0,
        left_bytes: 0,
        spare: spare.map_or(Spare::Building, Spare::Ready),
        more_spares: spares,
        next_segment: current.id() + 1,
        failed: None,
        closing: false,
        ended: false,
        counters: super::Counters::default(),
    };
    let position = Position {
        segment: current,
        offset: FRAMES_AT,
        sequence: replay.sequence,
        chain: replay.chain,
        last: replay.last,
        vote: replay.vote,
        committed: replay.committed,
        has_begin_record: false,
    };
    (state, position)
}
