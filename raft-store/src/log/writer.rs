//! The job that writes the log. It writes the queued operations as one frame, syncs it, and runs their callbacks.
//!
//! The *spare* is the preallocated next segment. Each frame contains a hash of its predecessor (the *chain*). A *seal* is an
//! empty frame that proves to recovery that the frame before it was durable.

use super::batch::{self, Batch};
use super::frame::{self, Chain, Kind, Record, frame_bytes};
use super::segment::{FRAMES_AT, Segment};
use super::shared::{Operation, Shared, Spare, State, UsedSegment};
use super::tail::Mark;
use super::{Done, LogId, Vote};
use crate::codec;
use crate::spawner::{Job, Next};
use std::io;
use std::sync::Arc;
use std::time::Duration;

/// The position of the next frame, and the log's state up to it.
pub struct Position {
    pub segment: Segment,
    pub offset: u64,
    pub sequence: u64,
    pub chain: Chain,
    pub last: Option<LogId>,
    pub vote: Option<Vote>,
    pub committed: Option<LogId>,
    /// Whether the current segment already starts with a `Begin` record.
    pub has_begin_record: bool,
}

/// A batch that is written and synced.
struct Written {
    batch: Batch,
    mark: Mark,
    bytes: u64,
}

#[derive(PartialEq, Eq)]
enum Seal {
    /// The last frame is sealed (followed by a marker that proves it durable), or there is no frame.
    Done,
    /// A frame was written, and the delay before its seal has not started yet.
    Due,
    /// The seal will be written unless more work arrives first.
    Waiting,
}

pub struct Writer {
    shared: Arc<Shared>,
    position: Position,
    awaiting_spare: Option<Batch>,
    /// A batch whose sync is still taking time on a simulated disk. On a real disk, the sync has finished when `write` returns.
    in_flight: Option<Written>,
    buffer: Vec<u8>,
    seal: Seal,
}

/// Outcome of finding room for a frame.
enum Room {
    Here,
    /// The frame must wait for the next segment, which is still being created.
    Later,
}

impl Writer {
    pub fn new(shared: Arc<Shared>, position: Position) -> Self {
        let writer = Self {
            shared,
            position,
            awaiting_spare: None,
            in_flight: None,
            buffer: Vec::new(),
            seal: Seal::Due,
        };
        writer.shared.lock().left_bytes = writer.bytes_left_for_entries();
        writer
    }

    /// Writes all queued operations at startup, ignoring simulated sync times.
    pub fn write_all_now(&mut self) -> io::Result<()> {
        while let Some(batch) = Batch::take(&self.shared, self.position.committed) {
            match self.find_room(&batch)? {
                Room::Here => {
                    let (mark, bytes, _time) = self.write(&batch)?;
                    self.position.segment.file.wait_for_sync();
                    self.complete(Written { batch, mark, bytes });
                }
                Room::Later => return Err(io::ErrorKind::StorageFull.into()),
            }
        }
        Ok(())
    }

    fn bytes_left_for_entries(&self) -> u64 {
        let reserve = self.shared.settings.reserve_bytes();
        let length = self.position.segment.length();
        length
            .saturating_sub(self.position.offset)
            .saturating_sub(reserve)
    }

    /// Encodes the `Begin` record for the first frame of a segment.
    fn begin_record(&self) -> Vec<u8> {
        let mut writer = codec::Writer::new(256);
        let begin = Record::Begin {
            last: self.position.last,
            vote: self.position.vote,
            committed: self.position.committed,
        };
        begin.put(&mut writer);
        writer.finish("begin").expect("it is shorter than that")
    }

    /// Finds room for a batch, switching to the spare segment if it does not fit in the current one.
    fn find_room(&mut self, batch: &Batch) -> io::Result<Room> {
        // The end of each segment is reserved for frames without entries, so that votes can still be saved on a full disk.
        let reserve = if batch.has_entries {
            self.shared.settings.reserve_bytes()
        } else {
            0
        };
        let begin = if self.position.has_begin_record {
            0
        } else {
            self.begin_record().len()
        };
        let needed = frame_bytes(begin + batch.body.len()) as u64;
        if self.position.offset + needed + reserve <= self.position.segment.length() {
            return Ok(Room::Here);
        }
        let mut state = self.shared.lock();
        match std::mem::replace(&mut state.spare, Spare::Building) {
            Spare::Building => return Ok(Room::Later),
            Spare::Failed => {
                state.spare = Spare::Failed;
                return Err(io::ErrorKind::StorageFull.into());
            }
            Spare::Ready(segment) => self.position.segment = segment,
        }
        drop(state);
        self.position.offset = FRAMES_AT;
        self.position.has_begin_record = false;
        self.seal = Seal::Done;
        self.shared.wake_segment_job();
        Ok(Room::Here)
    }

    /// Writes and syncs a frame. Returns its position, its size, and the simulated duration of the sync.
    fn write(&mut self, batch: &Batch) -> io::Result<(Mark, u64, Duration)> {
        let begin = if self.position.has_begin_record {
            Vec::new()
        } else {
            self.begin_record()
        };
        let nonce = self.position.segment.readable.header.nonce;
        self.buffer.clear();
        let chain = frame::encode(
            &mut self.buffer,
            &nonce,
            Kind::Batch,
            self.position.sequence,
            &self.position.chain,
            &[&begin, &batch.body],
        );
        self.position
            .segment
            .file
            .write_at(&self.buffer, self.position.offset)?;
        let time = self.position.segment.file.sync_data()?;
        let bytes = self.buffer.len() as u64;
        let mark = Mark {
            index: batch::first_index(&batch.queued).unwrap_or_default(),
            segment: self.position.segment.id(),
            offset: self.position.offset,
        };
        self.position.offset += bytes;
        self.position.sequence += 1;
        self.position.chain = chain;
        self.position.has_begin_record = true;
        self.position.committed = batch.committed;
        self.seal = Seal::Due;
        Ok((mark, bytes, time))
    }

    /// Records that a batch is durable, and runs its callbacks.
    fn complete(&mut self, written: Written) {
        let mut done: Vec<Done> = Vec::new();
        let mut state = self.shared.lock();
        self.register_segment(&mut state);
        for queued in written.batch.queued {
            state.pending_bytes -= queued.bytes;
            match queued.operation {
                Operation::Vote(vote) => {
                    self.position.vote = Some(vote);
                    state.durable_vote = Some(vote);
                }
                Operation::Truncate { after } => {
                    self.position.last = after;
                    state.marks.truncate(after.map_or(0, |id| id.index + 1));
                }
                Operation::Reset { at } => {
                    // A reset discards all entries, so none of them keeps its segment from being deleted.
                    self.position.last = Some(at);
                    state.marks.truncate(0);
                    state
                        .segments
                        .iter_mut()
                        .for_each(|segment| segment.highest = None);
                }
                Operation::Entries(entries) => {
                    self.position.last =
                        entries.last().map(|entry| entry.id).or(self.position.last);
                    state.counters.entries += entries.len() as u64;
                }
            }
            done.extend(queued.done);
        }
        if written.batch.has_entries {
            state.marks.written(written.mark);
            update_highest(&mut state, self.position.last);
        }
        state.counters.frames += 1;
        state.counters.bytes += written.bytes;
        state.left_bytes = self.bytes_left_for_entries();
        let unwritten = batch::first_index(state.queue.make_contiguous());
        state.tail.evict(unwritten);
        drop(state);
        done.into_iter().for_each(|done| done(Ok(())));
    }

    /// Registers the current segment once it has a durable frame, which allows earlier segments to be deleted.
    fn register_segment(&self, state: &mut State) {
        let readable = &self.position.segment.readable;
        let newest = state
            .segments
            .back()
            .map(|segment| segment.readable.header.id);
        if newest != Some(readable.header.id) {
            state.segments.push_back(UsedSegment {
                readable: readable.clone(),
                highest: None,
            });
            self.shared.wake_segment_job();
        }
    }

    /// Fails the log, including the batch being written.
    fn fail(&mut self, batch: Option<Batch>, error: &io::Error) -> Next {
        self.shared.fail(error);
        for queued in batch.into_iter().flat_map(|batch| batch.queued) {
            if let Some(done) = queued.done {
                done(Err(io::Error::new(error.kind(), error.to_string())));
            }
        }
        Next::Done
    }

    /// Called when nothing is queued. Stops the job if the log is closing, or seals the last frame after `seal_after`.
    fn idle(&mut self) -> Next {
        if self.shared.lock().closing {
            if self.seal != Seal::Done {
                // The last frame is durable; without its seal it is only less protected against damage.
                let _ = self.write_seal();
            }
            self.shared.lock().ended = true;
            self.shared.wake_segment_job();
            return Next::Done;
        }
        match self.seal {
            Seal::Done => Next::Wait(None),
            Seal::Due => {
                self.seal = Seal::Waiting;
                Next::Wait(Some(self.shared.settings.seal_after))
            }
            Seal::Waiting => {
                self.seal = Seal::Done;
                match self.write_seal() {
                    Ok(()) => Next::Wait(None),
                    Err(error) => self.fail(None, &error),
                }
            }
        }
    }

    /// Writes a seal without syncing it or advancing the position, so the next frame overwrites it.
    fn write_seal(&mut self) -> io::Result<()> {
        let fits = self.position.offset + frame_bytes(0) as u64 <= self.position.segment.length();
        if !fits || !self.position.has_begin_record {
            return Ok(());
        }
        let nonce = self.position.segment.readable.header.nonce;
        let (sequence, chain) = (self.position.sequence, self.position.chain);
        self.buffer.clear();
        frame::encode(&mut self.buffer, &nonce, Kind::Seal, sequence, &chain, &[]);
        self.position
            .segment
            .file
            .write_at(&self.buffer, self.position.offset)
    }
}

/// Records that the current segment contains entries up to `last`.
fn update_highest(state: &mut State, last: Option<LogId>) {
    if let (Some(segment), Some(last)) = (state.segments.back_mut(), last) {
        segment.highest = segment.highest.max(Some(last.index));
    }
}

impl Job for Writer {
    fn step(&mut self) -> Next {
        if let Some(written) = self.in_flight.take() {
            self.complete(written);
            return Next::Again;
        }
        let Some(batch) = self
            .awaiting_spare
            .take()
            .or_else(|| Batch::take(&self.shared, self.position.committed))
        else {
            return self.idle();
        };
        match self.find_room(&batch) {
            Ok(Room::Here) => {}
            Ok(Room::Later) => {
                self.awaiting_spare = Some(batch);
                return Next::Wait(None);
            }
            Err(error) => return self.fail(Some(batch), &error),
        }
        let (mark, bytes, time) = match self.write(&batch) {
            Ok(written) => written,
            Err(error) => return self.fail(Some(batch), &error),
        };
        let written = Written { batch, mark, bytes };
        if time.is_zero() {
            self.complete(written);
            return Next::Again;
        }
        self.in_flight = Some(written);
        Next::After(time)
    }
}

impl Drop for Writer {
    /// Fails the pending operations, even if the job was dropped or has panicked.
    fn drop(&mut self) {
        if self.shared.lock().ended {
            return;
        }
        let gone = io::Error::other("the log writer has stopped");
        let batch = self
            .awaiting_spare
            .take()
            .or(self.in_flight.take().map(|written| written.batch));
        self.fail(batch, &gone);
    }
}
