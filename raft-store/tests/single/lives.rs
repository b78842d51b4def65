//! Runs a member repeatedly until a seeded power cut, while writers update their own keys and
//! record the acknowledgements.
//!
//! A *revision* numbers each change of the store. A process's tasks run behind its *gate*, through which the test pauses or
//! kills them.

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
    attempted: [u64; WRITERS],
    acknowledged: [u64; WRITERS],
    /// The highest revision that was acknowledged or read locally.
    highest_revision: Revision,
    /// A hash of all events, in order.
    pub trace: blake3::Hasher,
    pub writes: u64,
    pub snapshots: u64,
}

pub struct World {
    pub disk: SimDisk,
    random: Seeded,
    pub history: Arc<Mutex<WriteHistory>>,
}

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

/// Checks that a power cut explains the failed start.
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
            self.disk.fail_at(at, Fault::PowerCut);
            self.run_once(seed * 1000 + round).await?;
            self.disk.cancel_faults();
            self.disk.power_cut();
            self.disk.kill();
        }
        self.run_once(seed * 1000 + POWER_CUTS).await
    }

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
        // The store's own tasks are gone and have dropped what the writers wait for.
        tokio::time::sleep(Duration::from_secs(20)).await;
        let mut history = self.history.lock();
        if let Ok(status) = status {
            history.trace.update(format!("{status:?};").as_bytes());
            history.snapshots += u64::from(status.snapshot.is_some());
        }
        history.trace.update(&self.disk.operations().to_le_bytes());
        Ok(())
    }

    /// Checks that the first local read after a start, before the process is registered, does not go
    /// back in time.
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
