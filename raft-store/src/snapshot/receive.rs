//! Receives a snapshot from a peer. A job writes it to a temporary file, verifies every checksum, and publishes it. It contains
//! only committed state, whichever member sent it.
//!
//! To *publish* a snapshot is to make it durable under its final name, so that the next start loads it.
//!
//! File I/O blocks, so the work is split in two. `Incoming` is the handle for async code: it queues a `Request` in the `Shared`
//! state, wakes the job, and awaits the answer. `Receive` is the *job*, which owns the file. A `Spawner` calls its `step` method
//! repeatedly, on a separate thread or in a simulation. Its result says when the next call is due: at once (`Next::Again`),
//! after a pause (`Next::After`), or when the job is woken (`Next::Wait`).

use std::collections::VecDeque;
use std::io::Write;
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::file::{Error, Loaded};
use super::paced::{FileWriter, PacedReader};
use super::publish::{Published, Snapshots};
use crate::spawner::{Job, Next, Spawned, Spawner};

/// Chunks that may wait for the disk. The sender sends one at a time.
const WAITING_CHUNKS: usize = 4;

/// An incoming snapshot. Dropping it aborts the transfer.
pub(crate) struct Incoming {
    id: [u8; 32],
    shared: Arc<Shared>,
    job: Spawned,
}

struct Shared {
    /// The file size that the sender has announced.
    bytes: u64,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    written_bytes: u64,
    requests: VecDeque<Request>,
    cancelled: bool,
}

enum Request {
    Chunk {
        offset: u64,
        chunk: Bytes,
        sender: oneshot::Sender<Result<u64, Error>>,
    },
    Finish(ResultSender),
}

/// A verified snapshot. It has been published, unless a newer one already was.
pub(crate) struct Received {
    pub(crate) loaded: Loaded,
    /// The currently published snapshot.
    pub(crate) published: Published,
}

const ENDED: Error = Error::Content("the task that receives the snapshot has stopped");

impl Incoming {
    /// `id` and `bytes` are what the sender has announced: the hash in the snapshot file's last block, and the file's size. The
    /// space is allocated in advance, so if the disk is full, the first chunk fails.
    pub(crate) fn begin(
        snapshots: &Snapshots,
        spawner: &dyn Spawner,
        id: [u8; 32],
        bytes: u64,
    ) -> Result<Self, Error> {
        let path = snapshots.incoming_path();
        let shared = Arc::new(Shared {
            bytes,
            state: Mutex::default(),
        });
        let job = Receive {
            snapshots: snapshots.clone(),
            shared: shared.clone(),
            file: None,
            create_error: None,
            path,
            id,
            step: Step::Create,
        };
        let job = spawner.spawn("snapshot-receive", Box::new(job))?;
        Ok(Self { id, shared, job })
    }

    pub(crate) fn id(&self) -> [u8; 32] {
        self.id
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.shared.bytes
    }

    /// The offset of the next chunk.
    pub(crate) fn written_bytes(&self) -> u64 {
        self.shared.state.lock().written_bytes
    }

    fn enqueue(&self, request: Request) {
        let mut state = self.shared.state.lock();
        // If the queue is full, the request is dropped and its caller gets an error.
        if state.requests.len() < WAITING_CHUNKS {
            state.requests.push_back(request);
        }
        drop(state);
        self.job.waker.wake_by_ref();
    }

    /// Writes a chunk if it is the next one. Returns the next expected offset.
    pub(crate) async fn chunk(&self, offset: u64, chunk: Bytes) -> Result<u64, Error> {
        let (sender, receiver) = oneshot::channel();
        self.enqueue(Request::Chunk {
            offset,
            chunk,
            sender,
        });
        receiver.await.unwrap_or(Err(ENDED))
    }

    /// Verifies what was written, and publishes it.
    pub(crate) async fn finish(&self) -> Result<Received, Error> {
        let (sender, receiver) = oneshot::channel();
        self.enqueue(Request::Finish(sender));
        receiver.await.unwrap_or(Err(ENDED))
    }
}

impl Drop for Incoming {
    fn drop(&mut self) {
        self.shared.state.lock().cancelled = true;
        self.job.waker.wake_by_ref();
    }
}

type ResultSender = oneshot::Sender<Result<Received, Error>>;

/// The job's next step.
enum Step {
    Create,
    NextRequest,
    /// A chunk was written. The next step answers with the new offset, after any latency of a simulated disk.
    Wrote(oneshot::Sender<Result<u64, Error>>),
    /// The whole file is synced. The next step opens it for verification.
    Synced(ResultSender),
    /// The file is being read back and verified, one block in each step.
    Verify(Box<PacedReader>, ResultSender),
}

struct Receive {
    snapshots: Snapshots,
    shared: Arc<Shared>,
    /// `None` after the transfer has failed or finished.
    file: Option<FileWriter>,
    /// The error from creating the file, kept for the first chunk.
    create_error: Option<Error>,
    path: PathBuf,
    id: [u8; 32],
    step: Step,
}

impl Receive {
    fn write(&mut self, offset: u64, chunk: &Bytes) -> Result<(), Error> {
        let Some(file) = self.file.as_mut() else {
            return Err(self.create_error.take().unwrap_or(ENDED));
        };
        // A repeated or early chunk is ignored. The answer tells the sender which offset is expected.
        if offset != file.at {
            return Ok(());
        }
        if file.at + chunk.len() as u64 > self.shared.bytes {
            return Err(Error::Content("more than was offered"));
        }
        file.write_all(chunk)?;
        Ok(())
    }

    /// Publishes a completely verified snapshot.
    fn publish(&self, reader: PacedReader) -> Result<Received, Error> {
        let loaded = reader.finish()?;
        if loaded.hash != self.id || loaded.bytes != self.shared.bytes {
            return Err(Error::Content("another snapshot than was offered"));
        }
        let published = self.snapshots.describe(&loaded);
        let published = self.snapshots.publish(&self.path, published)?;
        Ok(Received { loaded, published })
    }

    /// Verifies the next block of the file, and publishes the snapshot after the last block.
    fn verify(&mut self, mut reader: Box<PacedReader>, sender: ResultSender) -> Next {
        let result = match reader.step() {
            // More blocks remain. `time` is a pause that limits the rate of reading, to leave disk and CPU time for commits. If
            // the caller no longer waits for the result, the next arm gives up.
            Ok(Some(time)) if !sender.is_closed() => {
                self.step = Step::Verify(reader, sender);
                return Next::After(time);
            }
            Ok(Some(_)) => Err(ENDED),
            Ok(None) => self.publish(*reader),
            Err(error) => Err(error),
        };
        let result = self.clean_up_on_error(result);
        // The temporary file was renamed or deleted, so it needs no cleanup.
        self.file = None;
        let _ = sender.send(result);
        Next::Again
    }

    /// Deletes the file after an error, so the transfer must start again.
    fn clean_up_on_error<T>(&mut self, result: Result<T, Error>) -> Result<T, Error> {
        if result.is_err() && self.file.take().is_some() {
            self.snapshots.remove(&self.path);
        }
        result
    }

    fn start_request(&mut self, request: Request) -> Next {
        match request {
            Request::Chunk {
                offset,
                chunk,
                sender,
            } => {
                let written = self.write(offset, &chunk);
                match self.clean_up_on_error(written) {
                    Ok(()) => self.step = Step::Wrote(sender),
                    Err(error) => drop(sender.send(Err(error))),
                }
            }
            Request::Finish(sender) => {
                let synced = match &mut self.file {
                    Some(file) => file.flush().map_err(Error::Io),
                    None => Err(ENDED),
                };
                match self.clean_up_on_error(synced) {
                    Ok(()) => self.step = Step::Synced(sender),
                    Err(error) => drop(sender.send(Err(error))),
                }
            }
        }
        // A simulated disk does not block, but adds the latency of its syncs to `took`. The job waits for that time before its
        // next step. On a real disk it is zero.
        let took = self
            .file
            .as_mut()
            .map(|file| std::mem::take(&mut file.took));
        Next::After(took.unwrap_or_default())
    }
}

impl Job for Receive {
    fn step(&mut self) -> Next {
        match std::mem::replace(&mut self.step, Step::NextRequest) {
            Step::Create => {
                match self.snapshots.create(&self.path, self.shared.bytes) {
                    Ok(file) => self.file = Some(file),
                    Err(error) => {
                        self.snapshots.remove(&self.path);
                        self.create_error = Some(Error::Io(error));
                    }
                }
                Next::Again
            }
            Step::Wrote(sender) => {
                let written_bytes = self.file.as_ref().map_or(0, |file| file.at);
                self.shared.state.lock().written_bytes = written_bytes;
                // The caller may have been cancelled.
                let _ = sender.send(Ok(written_bytes));
                Next::Again
            }
            Step::Synced(sender) => {
                let reader = self.snapshots.verify(&self.path);
                match self.clean_up_on_error(reader) {
                    Ok(reader) => self.step = Step::Verify(Box::new(reader), sender),
                    Err(error) => drop(sender.send(Err(error))),
                }
                Next::Again
            }
            Step::Verify(reader, sender) => self.verify(reader, sender),
            Step::NextRequest => {
                let mut state = self.shared.state.lock();
                if state.cancelled {
                    drop(state);
                    if self.file.take().is_some() {
                        self.snapshots.remove(&self.path);
                    }
                    return Next::Done;
                }
                let request = state.requests.pop_front();
                drop(state);
                request.map_or(Next::Wait(None), |request| self.start_request(request))
            }
        }
    }
}

#[cfg(test)]
mod tests;
