//! Tests the log with its background jobs running on real threads.
//!
//! The helpers take `id(term, index)` and `entry(term, index, bytes)`. The settings `small()` have 8 KiB segments and hardly any
//! cache, so that the tests span many files and most reads go to the disk.

use crate::support::{disk, entry, id, outcome, small};
use raft_store::disk::{Disk, FileDisk};
use raft_store::log::Log;
use raft_store::random::{Random, Seeded, SystemRandom};
use raft_store::spawner::Threads;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};

#[test]
fn threads_write_the_same_log() {
    let root = std::env::temp_dir().join(format!("raft-store-log-{:016x}", SystemRandom.u64()));
    let disk = Arc::new(FileDisk::open(&root).expect("a new directory"));
    let open = || {
        let random = Arc::new(SystemRandom);
        Log::open(small(), disk.clone(), random, &Threads).expect("it opens")
    };
    let log = open();
    let (sender, receiver) = mpsc::channel();
    for index in 0..300 {
        let sender = sender.clone();
        let done = Box::new(move |result| sender.send(result).expect("the receiver is open"));
        log.append(vec![entry(1, index, 200)], done)
            .expect("queued");
    }
    for _ in 0..300 {
        receiver.recv().expect("each is answered").expect("durable");
    }
    // Entries that were queued during a write must have shared the next frame.
    assert!(log.counters().frames < 300, "batched");
    // Closing writes what is queued, over several segments.
    for index in 300..600 {
        let sender = sender.clone();
        let done = Box::new(move |result| sender.send(result).expect("the receiver is open"));
        log.append(vec![entry(1, index, 200)], done)
            .expect("queued");
    }
    log.close();
    assert!(receiver.try_iter().all(|result| result.is_ok()));
    let log = open();
    let read = log.read(0..600, usize::MAX).expect("readable");
    assert!((0..600).map(|index| entry(1, index, 200)).eq(read));
    log.close();
    std::fs::remove_dir_all(&root).expect("cleaned up");
}

/// Two threads read while the log writes frames, evicts entries from its cache, purges entries and deletes their files. Each read
/// must return consecutive entries with the right content.
#[test]
fn readers_beside_a_writer() {
    let disk = Arc::new(disk(1));
    let random = Arc::new(Seeded::new(1, "log"));
    let log = Log::open(small(), disk.clone(), random, &Threads).expect("it opens");
    let stop = Arc::new(AtomicBool::new(false));
    let reader = |name: &'static str| {
        let (log, stop) = (log.clone(), stop.clone());
        std::thread::spawn(move || {
            let random = Seeded::new(1, name);
            let mut read = 0;
            while !stop.load(Ordering::Relaxed) {
                let state = log.log_state();
                let first = state.purged.map_or(0, |id| id.index + 1);
                let last = state.last.map_or(0, |id| id.index);
                // Start at a random entry of the log. `min` covers an empty log, in which `first` can exceed `last`.
                let start = first + random.below(last - first.min(last) + 1);
                let limit = random.below(3000) as usize;
                let entries = log.read(start..start + 50, limit).expect("readable");
                // The first entries may have been purged meanwhile. The read then skips them, and begins later.
                let begin = entries.first().map_or(start, |first| first.id.index);
                assert!(begin >= start, "{begin} from {start}");
                let expected = (begin..).map(|index| entry(1, index, 150));
                assert!(
                    expected
                        .zip(&entries)
                        .all(|(expected, read)| expected == *read)
                );
                read += entries.len();
            }
            read
        })
    };
    let readers = [reader("one"), reader("two")];
    for index in 0..6000 {
        // The test does not wait for the append to become durable, so it ignores the outcome.
        let (_, done) = outcome();
        log.append(vec![entry(1, index, 150)], done)
            .expect("queued");
        // Every 100 entries, purge all but the last 60. `publish` tells the log that a durable snapshot covers the purged
        // entries, without which it would not delete their files. The pause gives the readers and the jobs time to run.
        if index % 100 == 99 {
            log.publish(id(1, index - 60));
            log.purge(id(1, index - 60)).expect("purged");
            std::thread::sleep(std::time::Duration::from_millis(2));
        }
    }
    stop.store(true, Ordering::Relaxed);
    for reader in readers {
        assert!(reader.join().expect("no assertion failed") > 1000);
    }
    log.close();
    // The entries have filled about 150 segments. Most of those must have been deleted.
    let left = disk.list(Path::new("log")).expect("listed").len();
    assert!(left < 40, "{left} segments of 150 are left");
}
