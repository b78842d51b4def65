//! Schedules snapshots, reports them to the log and the core once published, and purges the log.
//!
//! Snapshots are built outside openraft, which would treat a full disk as fatal. The log is purged up to the newest published
//! (durable) snapshot. Up to a size limit, the leader retains the entries that responsive members still need.

use std::collections::VecDeque;
use std::sync::Arc;

use tokio::sync::oneshot;
use tokio::time::Instant;

use super::core::Core;
use super::machine::Progress;
use crate::config::Settings;
use crate::snapshot::file::Error;
use crate::spawner::Spawner;

/// Checks every [`Settings::snapshot_check`] whether a snapshot is due.
pub(crate) struct Compaction {
    core: Core,
    settings: Settings,
    spawner: Arc<dyn Spawner>,
    /// The state machine's progress at the last snapshot.
    before: Progress,
    last_snapshot_at: Instant,
    /// Earliest retry after a failed snapshot.
    retry_at: Instant,
    retention: Retention,
}

/// Estimates which entries make up the last `bytes` bytes of the log.
struct Retention {
    bytes: u64,
    samples: VecDeque<Progress>,
}

/// Checks skipped after a failed snapshot, because on a full disk each attempt uses up the remaining space.
const CHECKS_SKIPPED_AFTER_FAILURE: u32 = 30;
/// Number of samples across the retained bytes.
const SAMPLES: u64 = 64;

impl Retention {
    fn new(bytes: u64) -> Self {
        let samples = VecDeque::new();
        Self { bytes, samples }
    }

    /// Records the current progress, and returns the first index to retain.
    fn first(&mut self, now: Progress) -> u64 {
        let last = self.samples.back().map_or(0, |last| last.bytes);
        if self.samples.is_empty() || now.bytes - last >= self.bytes / SAMPLES {
            self.samples.push_back(now);
        }
        let is_old = |sample: &Progress| now.bytes - sample.bytes > self.bytes;
        // Use the newest sample that is more than `bytes` behind, and drop the older ones. Without one, retain everything.
        let mut first = 0;
        while let Some(old) = self.samples.front().filter(|sample| is_old(sample)) {
            first = old.next;
            if !self.samples.get(1).is_some_and(is_old) {
                break;
            }
            self.samples.pop_front();
        }
        first
    }
}

impl Compaction {
    pub(crate) fn new(core: Core, settings: Settings, spawner: Arc<dyn Spawner>) -> Self {
        let now = Instant::now();
        let before = Progress::default();
        let retention = Retention::new(settings.log_keep_bytes);
        Self {
            core,
            settings,
            spawner,
            before,
            last_snapshot_at: now,
            retry_at: now,
            retention,
        }
    }

    /// Builds snapshots and purges the log until `ended` returns `true`.
    pub(crate) async fn run(mut self, ended: impl Fn() -> bool) {
        while !ended() {
            tokio::time::sleep(self.settings.snapshot_check).await;
            let progress = self.core.machine().progress();
            if Instant::now() >= self.retry_at && self.is_due(progress) {
                match self.build().await {
                    Ok(()) => (self.before, self.last_snapshot_at) = (progress, Instant::now()),
                    Err(error) => {
                        tracing::error!(%error, "cannot build a snapshot");
                        self.retry_at = Instant::now()
                            + CHECKS_SKIPPED_AFTER_FAILURE * self.settings.snapshot_check;
                    }
                }
            }
            let first = self.retention.first(progress);
            // Keep the entries that responsive members still need, but none before `first`. `u64::MAX` keeps none for them.
            let needed = self
                .core
                .needed()
                .map_or(u64::MAX, |index| index.max(first));
            let keep = self.settings.log_keep_entries;
            self.core.purge_behind_snapshot(keep, needed).await;
        }
    }

    fn is_due(&self, now: Progress) -> bool {
        let settings = &self.settings;
        let bytes = now.bytes - self.before.bytes;
        let entries = now.entries - self.before.entries;
        let old = self.last_snapshot_at.elapsed() >= settings.snapshot_interval;
        // A snapshot writes every key, so a larger state waits for more entries.
        bytes >= settings.snapshot_log_bytes
            || entries >= settings.snapshot_log_entries + now.keys
            || (old && entries >= settings.snapshot_entries)
    }

    /// Builds and publishes a snapshot of the applied state.
    async fn build(&self) -> Result<(), Error> {
        let captured = self.core.machine().capture();
        let Some((state, meta)) = captured.map_err(|error| {
            tracing::error!(%error, "a snapshot's meta");
            Error::Content("meta that cannot be encoded")
        })?
        else {
            return Ok(());
        };
        let (sender, receiver) = oneshot::channel();
        let built = Box::new(move |result| {
            // The receiver is gone if the store has stopped.
            let _ = sender.send(result);
        });
        let job = self
            .core
            .snapshots()
            .build(&*self.spawner, state, meta, built)?;
        let built = receiver.await;
        drop(job);
        built.map_err(|_| Error::Content("the task that builds the snapshot has stopped"))??;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_bytes_are_kept() {
        let mut retention = Retention::new(6_400);
        let at = |index| Progress {
            next: index,
            entries: index,
            bytes: index * 10,
            keys: 0,
        };
        for index in 0..=640 {
            assert_eq!(retention.first(at(index)), 0, "{index}");
        }
        for index in 641..5_000 {
            let first = retention.first(at(index));
            assert!(
                first < index - 640 && first + 660 >= index,
                "{index}: {first}"
            );
        }
        assert!(retention.samples.len() <= SAMPLES as usize + 2);
    }
}
