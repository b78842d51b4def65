//! Reads the published (newest durable) snapshot in a background job, chunk by chunk, for sending to a peer.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::oneshot;

use super::publish::{Published, Snapshots};
use crate::disk::{File, read_exact_at};
use crate::limits::SNAPSHOT_CHUNK_BYTES;
use crate::spawner::{Job, Next, Spawned, Spawner};

/// A snapshot that is being sent. It stays readable even if a newer snapshot replaces it.
pub(crate) struct Outgoing {
    pub(crate) published: Published,
    shared: Arc<Mutex<State>>,
    job: Spawned,
}

#[derive(Default)]
struct State {
    /// The pending read. A new request replaces a cancelled one.
    request: Option<Request>,
    cancelled: bool,
}

struct Request {
    offset: u64,
    sender: oneshot::Sender<io::Result<(Bytes, u32)>>,
}

impl Outgoing {
    /// Opens the published snapshot. Returns `None` if there is none.
    pub(crate) fn open(snapshots: &Snapshots, spawner: &dyn Spawner) -> io::Result<Option<Self>> {
        let Some((published, file)) = snapshots.open_published()? else {
            return Ok(None);
        };
        let shared = Arc::default();
        let job = Read {
            file,
            bytes: published.bytes,
            shared: Arc::clone(&shared),
        };
        let job = spawner.spawn("snapshot-send", Box::new(job))?;
        Ok(Some(Self {
            published,
            shared,
            job,
        }))
    }

    /// Reads up to [`SNAPSHOT_CHUNK_BYTES`] at `offset`, with their CRC-32C. Empty at the end. Only one call may be pending.
    pub(crate) async fn chunk(&self, offset: u64) -> io::Result<(Bytes, u32)> {
        let (sender, receiver) = oneshot::channel();
        self.shared.lock().request = Some(Request { offset, sender });
        self.job.waker.wake_by_ref();
        let ended = |_| {
            Err(io::Error::other(
                "the task that reads the snapshot has stopped",
            ))
        };
        receiver.await.unwrap_or_else(ended)
    }
}

impl Drop for Outgoing {
    fn drop(&mut self) {
        self.shared.lock().cancelled = true;
        self.job.waker.wake_by_ref();
    }
}

struct Read {
    file: Box<dyn File>,
    bytes: u64,
    shared: Arc<Mutex<State>>,
}

impl Read {
    fn chunk(&self, offset: u64) -> io::Result<(Bytes, u32)> {
        let left = self.bytes.saturating_sub(offset);
        let mut chunk = vec![0; left.min(SNAPSHOT_CHUNK_BYTES as u64) as usize];
        read_exact_at(&*self.file, &mut chunk, offset)?;
        let crc = crc32c::crc32c(&chunk);
        Ok((chunk.into(), crc))
    }
}

impl Job for Read {
    fn step(&mut self) -> Next {
        let mut state = self.shared.lock();
        if state.cancelled {
            return Next::Done;
        }
        let request = state.request.take();
        drop(state);
        let Some(Request { offset, sender }) = request else {
            return Next::Wait(None);
        };
        // The caller may have been cancelled.
        let _ = sender.send(self.chunk(offset));
        Next::Again
    }
}
