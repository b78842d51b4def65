//! Runs a member on a simulated disk, cuts the power at a random disk operation, and starts the member again, several times.
//! Meanwhile, writers update their own keys and record what was acknowledged. After each start, the store must have every
//! acknowledged write, and no half of a batch. A seed determines all random choices.
//!
//! Every read also returns the store's current revision, so the checks read the unused empty key to get it. That revision must
//! never decrease, even across a restart.
//!
//! After a start, a process *registers* with the cluster, which `ready` waits for. It can answer local reads even before that.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use raft_store::disk::{Fault, SimDisk};
use raft_store::ids::Revision;
use raft_store::random::{Random, Seeded};
use raft_store::{Action, Error, Expect, OpenError, Settings, Store, Write, WriteOutcome};
use raft_store::{log, snapshot};

use super::member::{Member, deadline, disk, small_settings};

const WRITERS: usize = 6;
const POWER_CUTS: u64 = 4;

/// The writers' records. Each writer puts increasing numbers under both of its keys in one batch.
#[derive(Default)]
pub struct WriteHistory {
    /// The last number that each writer has sent. It may be stored even if it was not acknowledged.
    attempted: [u64; WRITERS],
    /// The last number that the store has acknowledged to each writer.
    acknowledged: [u64; WRITERS],
    /// The highest revision that was acknowledged or read locally.
    highest_revision: Revision,
    /// A hash of all events, in order. `determinism.rs` compares it between runs with the same seed.
    pub trace: blake3::Hasher,
    /// The number of acknowledged batches.
    pub writes: u64,
    /// The number of runs at whose end the member had a snapshot.
    pub snapshots: u64,
}

/// Everything that outlives a restart of the member.
pub struct World {
    pub disk: SimDisk,
    random: Seeded,
    pub history: Arc<Mutex<WriteHistory>>,
}

/// Settings that make snapshots and purges of the log frequent, so that power cuts interrupt them too.
fn settings() -> Settings {
    let mut settings = small_settings();
    settings.snapshot_log_bytes = 4 << 10;
    settings.snapshot_check = Duration::from_millis(100);
    settings.log_keep_entries = 3;
    settings
}

fn key(writer: usize, half: &str) -> Vec<u8> {
    format!("writer/{writer}/{half}").into_bytes()
}

/// Checks that a power cut during the start explains its failure. Any other error counts as lost data.
fn check_caused_by_power_cut(error: &OpenError) -> Result<(), String> {
    match error {
        OpenError::Io { .. }
        | OpenError::Log(log::Error::Io { .. } | log::Error::Failed(_))
        | OpenError::Snapshot(snapshot::file::Error::Io(_))
        | OpenError::Raft(_) => Ok(()),
        lost => Err(lost.to_string()),
    }
}

fn read_number(store: &Store, key: &[u8]) -> u64 {
    let (found, _) = store.get(key).expect("open");
    found.map_or(0, |found| {
        let text = std::str::from_utf8(&found.value).expect("a number was put");
        text.parse().expect("a number was put")
    })
}

/// Writes one batch after another, until the store fails or is gone.
async fn write(store: Store, history: Arc<Mutex<WriteHistory>>, writer: usize) {
    loop {
        let number = {
            let mut history = history.lock();
            history.attempted[writer] += 1;
            history.attempted[writer]
        };
        let put = |half| Write {
            key: key(writer, half).into(),
            expect: Expect::Any,
            action: Action::Put {
                value: Bytes::from(number.to_string()),
                owner: None,
            },
        };
        let outcome = store.batch(vec![put("a"), put("b")], deadline()).await;
        let mut history = history.lock();
        history
            .trace
            .update(format!("{writer} {number} {outcome:?};").as_bytes());
        match outcome.as_deref() {
            Ok(
                [
                    Ok(WriteOutcome::Written(_)),
                    Ok(WriteOutcome::Written(revision)),
                ],
            ) => {
                history.acknowledged[writer] = number;
                history.highest_revision = history.highest_revision.max(*revision);
                history.writes += 1;
            }
            Ok(other) => panic!("{other:?}"),
            Err(Error::Unknown(_) | Error::Closed) => return,
            Err(error) => panic!("{error}"),
        }
        if let Ok((_, revision)) = store.get(b"") {
            history.highest_revision = history.highest_revision.max(revision);
        }
    }
}

impl World {
    pub fn new(seed: u64) -> World {
        let disk = disk(seed);
        disk.set_sync_time(Duration::from_micros(100), Duration::from_millis(15));
        World {
            disk,
            random: Seeded::new(seed, "world"),
            history: Arc::default(),
        }
    }

    /// Restarts the member after each power cut, and checks the data at each start. An error describes lost data.
    pub async fn run_with_power_cuts(&self, seed: u64) -> Result<(), String> {
        for round in 0..POWER_CUTS {
            let at = self.disk.operations() + self.random.below(600);
            // This only makes that operation and all later ones fail. No data is lost yet.
            self.disk.fail_at(at, Fault::PowerCut);
            self.run_once(seed * 1000 + round).await?;
            // The run may have ended before it reached that operation. In either case, `power_cut` now discards a random part of
            // the unsynced changes, and `kill` invalidates the open files and turns the power on again.
            self.disk.cancel_faults();
            self.disk.power_cut();
            self.disk.kill();
        }
        self.run_once(seed * 1000 + POWER_CUTS).await
    }

    /// Starts the member, checks its data, and writes until the store fails, for at most 1.5 s of simulated time.
    async fn run_once(&self, seed: u64) -> Result<(), String> {
        let opened = Member::open(&self.disk, settings(), seed).await;
        let mut member = match opened {
            Ok(member) => member,
            Err(Error::Open(error)) => return check_caused_by_power_cut(&error),
            Err(error) => return Err(error.to_string()),
        };
        self.check_first_read(&member.store).await?;
        if member.store.ready(deadline()).await.is_err() {
            member.gate.kill();
            return Ok(());
        }
        self.check_data(&member.store)?;
        for writer in 0..WRITERS {
            tokio::spawn(write(member.store.clone(), self.history.clone(), writer));
        }
        let _ = tokio::time::timeout(Duration::from_millis(1500), member.fatal.wait()).await;
        let status = member.store.status();
        member.gate.kill();
        // Let the writers end. The store's tasks are gone, so their pending batches fail, at the latest at their deadline.
        tokio::time::sleep(Duration::from_secs(20)).await;
        let mut history = self.history.lock();
        if let Ok(status) = status {
            history.trace.update(format!("{status:?};").as_bytes());
            history.snapshots += u64::from(status.snapshot.is_some());
        }
        history.trace.update(&self.disk.operations().to_le_bytes());
        Ok(())
    }

    /// Checks that the first successful read after a start, which need not wait for the registration, has no older revision than
    /// was seen before the restart. The store must answer `NotReady` until it has caught up that far.
    async fn check_first_read(&self, store: &Store) -> Result<(), String> {
        let highest_revision = self.history.lock().highest_revision;
        loop {
            match store.get(b"") {
                Ok((_, revision)) if revision < highest_revision => {
                    return Err(format!(
                        "the first read gave {revision} after {highest_revision}"
                    ));
                }
                Err(Error::NotReady) => tokio::time::sleep(Duration::from_micros(200)).await,
                Ok(_) | Err(_) => return Ok(()),
            }
        }
    }

    fn check_data(&self, store: &Store) -> Result<(), String> {
        let mut history = self.history.lock();
        let (_, revision) = store.get(b"").expect("open");
        if revision < history.highest_revision {
            return Err(format!(
                "reads went back to {revision} from {}",
                history.highest_revision
            ));
        }
        for writer in 0..WRITERS {
            let (a, b) = (
                read_number(store, &key(writer, "a")),
                read_number(store, &key(writer, "b")),
            );
            if a != b {
                return Err(format!("half a batch of writer {writer}: {a} and {b}"));
            }
            if a < history.acknowledged[writer] || a > history.attempted[writer] {
                let acknowledged = history.acknowledged[writer];
                return Err(format!(
                    "writer {writer}: {a} where {acknowledged} was acknowledged"
                ));
            }
            history.attempted[writer] = history.attempted[writer].max(a);
        }
        Ok(())
    }
}
