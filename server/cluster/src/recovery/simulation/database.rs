//! The simulated database: the founding record, the heartbeat and the fence. Each request and each answer is delayed, and can be
//! lost.
//!
//! The cluster that the founding record names keeps changing the heartbeat. If the heartbeat stays the same for long enough, a
//! recovery replaces both, on the condition that neither has changed since it read them.
//!
//! Before a run may write, it registers, and fences the registered runs of earlier clusters. This database reports two violations
//! to the simulation's `Trace`: a write by a cluster after its successor has written, and the fencing of a run of the current
//! owner.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use eider_storage::{DatabaseIdentity, Error, Ownership, OwningCluster, Run};
use parking_lot::Mutex;
use raft_store::founding::{Created, Founding, FoundingRecord, RecordError};
use raft_store::ids::{ClusterId, MemberId};
use raft_store::random::{Random, Seeded};
use raft_store::simulation::Trace;
use raft_store::transport::BoxFuture;
use tokio::time::sleep;

/// The longest one-way delay. It is large, so that the steps of different members interleave.
const DELAY_MS: u64 = 150;

pub struct Database {
    random: Seeded,
    trace: Trace,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    founding: Option<Founding>,
    heartbeat: Vec<u8>,
    /// All runs that have registered, including those that were fenced later.
    registered: BTreeSet<Run>,
    fenced: BTreeSet<Run>,
    /// The clusters that have written, in order.
    writers: Vec<[u8; 16]>,
    /// The machines that cannot reach the database.
    cut: Range<usize>,
}

impl State {
    fn owner(&self) -> Option<OwningCluster> {
        Some(OwningCluster {
            cluster: self.founding?.uuid.0,
            heartbeat: self.heartbeat.clone(),
        })
    }
}

impl Database {
    pub fn new(seed: u64, trace: Trace) -> Arc<Database> {
        Arc::new(Database {
            random: Seeded::new(seed, "database"),
            trace,
            state: Mutex::default(),
        })
    }

    /// Cuts these machines off, and reconnects all others.
    pub fn cut(&self, machines: Range<usize>) {
        self.state.lock().cut = machines;
    }

    /// The number of clusters that have written.
    pub fn clusters(&self) -> usize {
        self.state.lock().writers.len()
    }

    pub fn owner(&self) -> Option<ClusterId> {
        Some(self.state.lock().founding?.uuid)
    }
}

/// One machine's access to the database.
pub struct Connection {
    pub database: Arc<Database>,
    pub machine: usize,
}

impl Connection {
    async fn network_delay(&self) -> Result<(), Error> {
        sleep(Duration::from_millis(
            1 + self.database.random.below(DELAY_MS),
        ))
        .await;
        if self.database.state.lock().cut.contains(&self.machine) {
            return Err(Error::Unknown("no answer".into()));
        }
        Ok(())
    }

    /// Runs a statement between the delays of the request and of the answer. If the machine is cut off during the second delay,
    /// the statement has taken effect although the caller gets an error.
    async fn query<T>(&self, statement: impl FnOnce(&mut State) -> T) -> Result<T, Error> {
        self.network_delay().await?;
        let result = statement(&mut self.database.state.lock());
        self.network_delay().await.map(|()| result)
    }

    /// Stores a user's message. Reports a violation if the run's cluster writes after a later cluster has written.
    pub async fn write(&self, run: Run) -> Result<(), Error> {
        let write = |state: &mut State| {
            if state.fenced.contains(&run) {
                return Err(Error::Fenced);
            }
            if !state.writers.contains(&run.cluster) {
                state.writers.push(run.cluster);
            }
            if state.writers.last() != Some(&run.cluster) {
                let what = format!(
                    "two clusters write: machine {} is in a replaced one",
                    self.machine
                );
                self.database.trace.violated(what);
            }
            Ok(())
        };
        self.query(write).await?
    }

    async fn query_record<T>(
        &self,
        statement: impl FnOnce(&mut State) -> T,
    ) -> Result<T, RecordError> {
        let result = self.query(statement).await;
        result.map_err(|error| RecordError::Unknown(error.to_string()))
    }
}

#[async_trait]
impl Ownership for Connection {
    async fn owner(&self) -> Result<Option<OwningCluster>, Error> {
        self.query(|state| state.owner()).await
    }

    async fn touch_heartbeat(&self) -> Result<(), Error> {
        // The real query rewrites the heartbeat unchanged, to prove that the database accepts writes. Only its success matters.
        self.query(|_| ()).await
    }

    async fn renew_heartbeat(&self, seen: &OwningCluster, heartbeat: &[u8]) -> Result<bool, Error> {
        let renew = |state: &mut State| {
            let is_unchanged = state.owner().as_ref() == Some(seen);
            if is_unchanged {
                state.heartbeat = heartbeat.to_vec();
            }
            is_unchanged
        };
        self.query(renew).await
    }

    async fn replace_owner(
        &self,
        seen: &OwningCluster,
        new: &OwningCluster,
        founder: u64,
    ) -> Result<bool, Error> {
        let replace = |state: &mut State| {
            let is_unchanged = state.owner().as_ref() == Some(seen);
            if is_unchanged {
                self.database
                    .trace
                    .note(format_args!("{} replaces the cluster", self.machine));
                state.heartbeat.clone_from(&new.heartbeat);
                state.founding = Some(Founding {
                    uuid: ClusterId(new.cluster),
                    founder: MemberId(founder),
                });
            }
            is_unchanged
        };
        self.query(replace).await
    }

    async fn identity(&self) -> Result<DatabaseIdentity, Error> {
        // There is only one database. Its numbers must not be 0, which means unknown and prevents a recovery.
        let identity = DatabaseIdentity {
            system: 1,
            timeline: 1,
            ..DatabaseIdentity::default()
        };
        self.query(|_| identity).await
    }

    async fn unconfirmed_hosts(&self, _: &DatabaseIdentity) -> Vec<String> {
        // The real method lists the PostgreSQL servers that do not answer or are another primary. Here there are no others.
        Vec::new()
    }

    /// The real method checks whether a cluster has used its database connections recently. Those are not simulated, so only the
    /// heartbeat protects a running cluster from being replaced.
    async fn is_active(&self, _: [u8; 16], _: Duration) -> Result<bool, Error> {
        self.query(|_| false).await
    }

    async fn register_run(&self, run: Run) -> Result<(), Error> {
        self.query(|state| _ = state.registered.insert(run)).await
    }

    async fn foreign_runs(&self, cluster: [u8; 16]) -> Result<Vec<Run>, Error> {
        let unfenced = self
            .query(|state| &state.registered - &state.fenced)
            .await?;
        Ok(unfenced
            .into_iter()
            .filter(|run| run.cluster != cluster)
            .collect())
    }

    async fn fence(&self, run: Run) -> Result<(), Error> {
        let fence = |state: &mut State| {
            if state
                .owner()
                .is_some_and(|owner| owner.cluster == run.cluster)
            {
                self.database
                    .trace
                    .violated(format!("{} fences the current cluster", self.machine));
            }
            state.fenced.insert(run);
        };
        self.query(fence).await
    }
}

impl FoundingRecord for Connection {
    fn read(&self) -> BoxFuture<'_, Result<Option<Founding>, RecordError>> {
        Box::pin(self.query_record(|state| state.founding))
    }

    fn create(&self, new: Founding) -> BoxFuture<'_, Result<Created, RecordError>> {
        Box::pin(self.query_record(move |state| {
            let created = state.founding.map_or(Created::Yes, Created::Exists);
            state.founding.get_or_insert(new);
            created
        }))
    }

    fn replace(&self, old: ClusterId, new: Founding) -> BoxFuture<'_, Result<bool, RecordError>> {
        Box::pin(self.query_record(move |state| {
            let is_unchanged = state.founding.is_some_and(|row| row.uuid == old);
            if is_unchanged {
                state.founding = Some(new);
            }
            is_unchanged
        }))
    }
}
