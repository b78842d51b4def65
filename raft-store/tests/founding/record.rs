//! A founding record that can lose replies and return stale reads, and that a test can change.

use std::sync::Arc;

use parking_lot::Mutex;
use raft_store::founding::{Created, Founding, FoundingRecord, RecordError};
use raft_store::ids::ClusterId;
use raft_store::transport::BoxFuture;

#[derive(Default)]
struct Rows {
    /// Every version of the row, oldest first. Initially empty.
    versions: Vec<Option<Founding>>,
    /// The number of upcoming writes that take effect but lose their reply.
    replies_lost: u32,
    /// The number of upcoming reads that return the previous version.
    stale_reads: u32,
    /// Whether the record is unavailable.
    down: bool,
    created: u32,
}

/// Clones share the same record.
#[derive(Clone, Default)]
pub struct Record(Arc<Mutex<Rows>>);

impl Record {
    pub fn row(&self) -> Option<Founding> {
        self.0.lock().versions.last().copied().flatten()
    }

    pub fn set(&self, row: Option<Founding>) {
        self.0.lock().versions.push(row);
    }

    pub fn lose_replies(&self, count: u32) {
        self.0.lock().replies_lost = count;
    }

    pub fn serve_stale_reads(&self, count: u32) {
        self.0.lock().stale_reads = count;
    }

    pub fn set_down(&self, down: bool) {
        self.0.lock().down = down;
    }

    /// How often `create` has inserted a row.
    pub fn created(&self) -> u32 {
        self.0.lock().created
    }

    fn answer<T>(&self, result: T) -> BoxFuture<'_, Result<T, RecordError>>
    where
        T: Send + 'static,
    {
        let mut rows = self.0.lock();
        let lost = rows.replies_lost > 0;
        rows.replies_lost = rows.replies_lost.saturating_sub(1);
        drop(rows);
        let answer = match lost {
            true => Err(RecordError::Unknown("the reply was lost".into())),
            false => Ok(result),
        };
        Box::pin(std::future::ready(answer))
    }

    fn error_if_down<T: Send + 'static>(&self) -> Option<BoxFuture<'_, Result<T, RecordError>>> {
        let down = RecordError::Unavailable("down".into());
        let answer: BoxFuture<'_, _> = Box::pin(std::future::ready(Err(down)));
        self.0.lock().down.then_some(answer)
    }
}

impl FoundingRecord for Record {
    fn read(&self) -> BoxFuture<'_, Result<Option<Founding>, RecordError>> {
        if let Some(down) = self.error_if_down() {
            return down;
        }
        let mut rows = self.0.lock();
        let back = usize::from(rows.stale_reads > 0);
        rows.stale_reads = rows.stale_reads.saturating_sub(1);
        let index = rows.versions.len().checked_sub(1 + back);
        let row = index.and_then(|index| rows.versions[index]);
        Box::pin(std::future::ready(Ok(row)))
    }

    fn create(&self, founding: Founding) -> BoxFuture<'_, Result<Created, RecordError>> {
        if let Some(down) = self.error_if_down() {
            return down;
        }
        let created = match self.row() {
            Some(row) => Created::Exists(row),
            None => {
                self.set(Some(founding));
                self.0.lock().created += 1;
                Created::Yes
            }
        };
        self.answer(created)
    }

    fn replace(&self, old: ClusterId, new: Founding) -> BoxFuture<'_, Result<bool, RecordError>> {
        if let Some(down) = self.error_if_down() {
            return down;
        }
        let is_expected = self.row().is_some_and(|row| row.uuid == old);
        if is_expected {
            self.set(Some(new));
        }
        self.answer(is_expected)
    }
}
