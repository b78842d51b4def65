//! Detects that a run has failed, fences it, and takes over as the keeper.

use std::time::Duration;

use async_trait::async_trait;
use eider_storage::{Error, Members, Run};
use raft_store::ids::{Incarnation, Revision};
use raft_store::{Expect, WriteOutcome};
use tokio::time::{Instant, timeout};

use super::contact::CONTACT_TIMEOUT;
use super::{KEY, KeeperElection, Record, STORE_TIMEOUT, State};

/// A member that has sent the database nothing for this long, while others can reach it, cannot serve and is replaced.
const CUT_OFF_TIMEOUT: Duration = Duration::from_secs(10);

/// The timeout for asking the database about a run, which takes up to three round trips.
const SILENCE_TIMEOUT: Duration = Duration::from_millis(2_500);

/// A run that reconnects to the database within this time has not exited.
const RECONNECT_GRACE: Duration = Duration::from_millis(400);

/// The database's knowledge of runs. It is a trait so that the simulation can replace it.
#[async_trait]
pub trait Runs: Send + Sync {
    /// How long a run has been silent on its write connections. `None` if it has no such connection.
    async fn silence(&self, run: Run) -> Result<Option<Duration>, Error>;

    /// Fences a run. After this returns, nothing that the run has started can be committed.
    async fn kill(&self, run: Run) -> Result<(), Error>;
}

#[async_trait]
impl Runs for Members {
    async fn silence(&self, run: Run) -> Result<Option<Duration>, Error> {
        Members::silence(self, run).await
    }

    async fn kill(&self, run: Run) -> Result<(), Error> {
        Members::kill(self, run).await
    }
}

/// The combined result of the recent queries about one run.
#[derive(Clone, Copy)]
pub(super) struct Silence {
    /// The start of the run's silence on the database. A healthy run that serves slots pings the database every second.
    since: Instant,
    /// The time since which the run has had no database connection.
    disconnected_at: Option<Instant>,
}

impl KeeperElection {
    /// Whether a home has lost the database for too long while this member can reach it. The home's link may still be up.
    pub(crate) async fn is_cut_off(&self, run: Incarnation) -> bool {
        if self.reports_contact(run) {
            // A run withdraws its report only after `CONTACT_TIMEOUT`, which must count towards its silence.
            let now = Instant::now();
            let silence = Silence {
                since: now.checked_sub(CONTACT_TIMEOUT).unwrap_or(now),
                disconnected_at: None,
            };
            self.database_silence.lock().insert(run, silence);
            return false;
        }

        let silence = self.database_silence(run).await;
        silence.is_some_and(|silence| silence.since.elapsed() >= CUT_OFF_TIMEOUT)
    }

    /// Whether a run has certainly exited, although its lease has not expired. The caller has found its link closed; this checks
    /// that its database connections are gone too. A run that is merely cut off from both cannot serve either. A machine that
    /// vanishes without closing its connections is detected by its lease.
    pub(crate) async fn has_ended(&self, run: Incarnation) -> bool {
        if !self.ever_linked.lock().contains(&run) {
            return false;
        }
        let disconnected_at = self
            .database_silence(run)
            .await
            .and_then(|silence| silence.disconnected_at);
        disconnected_at.is_some_and(|at| at.elapsed() >= RECONNECT_GRACE)
    }

    /// Queries the database about a run, and combines the result with earlier ones. `None` if the database does not answer.
    async fn database_silence(&self, run: Incarnation) -> Option<Silence> {
        let queried = timeout(SILENCE_TIMEOUT, self.runs.silence(self.run(run))).await;
        let now = Instant::now();
        let mut silences = self.database_silence.lock();
        let before = silences.get(&run).copied();
        let (since, disconnected_at) = match queried {
            Ok(Ok(Some(silence))) => (now.checked_sub(silence).unwrap_or(now), None),
            // A run that is cut off keeps its connections until they time out, so its silence began earlier.
            Ok(Ok(None)) => (
                before.map_or(now, |before| before.since),
                before
                    .and_then(|before| before.disconnected_at)
                    .or(Some(now)),
            ),
            _ => {
                silences.remove(&run);
                return None;
            }
        };
        let silence = Silence {
            since,
            disconnected_at,
        };
        silences.insert(run, silence);
        Some(silence)
    }

    /// Makes the database refuse a run permanently.
    pub(crate) async fn fence(&self, run: u64) -> Result<(), Error> {
        self.runs.kill(self.run(Incarnation(run))).await
    }

    fn run(&self, incarnation: Incarnation) -> Run {
        Run {
            cluster: self.cluster,
            incarnation: incarnation.0,
        }
    }

    /// Fences the previous keeper and takes its place. Returns whether this run is now the keeper.
    pub(super) async fn take_over(&self, record: Option<Record>, revision: Revision) -> bool {
        let deadline = Instant::now() + STORE_TIMEOUT;
        // The local copy of the record may be stale, and a live keeper must not be fenced.
        if self.store.read_barrier(deadline).await.is_err()
            || self.record() != Some((record, revision))
        {
            return false;
        }
        if let Some(record) = record {
            let is_alive = self
                .live()
                .is_none_or(|up| up.values().any(|run| *run == record.run));
            if is_alive && record.state != State::Over && !self.has_ended(record.run).await {
                return false;
            }
            if let Err(error) = self.runs.kill(self.run(record.run)).await {
                tracing::warn!("cannot fence the previous keeper yet; retrying: {error}");
                return false;
            }
        }
        // Fencing can take a long time, so the write gets a new deadline.
        let deadline = Instant::now() + STORE_TIMEOUT;
        let expect = match record {
            Some(_) => Expect::Revision(revision),
            None => Expect::Absent,
        };
        let own = Record {
            run: self.own_run,
            state: State::Serves,
        };
        match self
            .store
            .put_if(KEY, own.encode(), expect, None, deadline)
            .await
        {
            Ok(WriteOutcome::Written(_)) => true,
            Ok(WriteOutcome::Conflict(_)) => false,
            Err(error) => {
                tracing::warn!("cannot take over as the keeper yet; retrying: {error}");
                // The write may have succeeded anyway. The barrier lets the next read see it.
                let _ = self.store.read_barrier(deadline).await;
                false
            }
        }
    }
}
