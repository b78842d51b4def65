//! Whether the home has ended, and taking the accounts in its place.

use std::time::Duration;

use async_trait::async_trait;
use eider_storage::{Error, Members, Run};
use raft_store::ids::{Incarnation, Revision};
use raft_store::{Expect, WriteOutcome};
use tokio::time::{Instant, timeout};

use super::{KEY, KeeperElection, PATIENCE, Record, State};

/// A home that the database has not heard of for so long, though others have, serves nobody: another one takes its place.
const CUT_OFF: Duration = Duration::from_secs(10);

/// For asking the database about a run, which takes up to three round trips.
const SILENCE_TIMEOUT: Duration = Duration::from_millis(2_500);

/// One that is connected again within this time has not ended.
const SURE: Duration = Duration::from_millis(400);

/// What the database knows of runs.
#[async_trait]
pub trait Runs: Send + Sync {
    /// For how long a run has said nothing on the connections on which it may write; `None`: it has none.
    async fn silence(&self, run: Run) -> Result<Option<Duration>, Error>;

    /// Declares a run dead. Behind it nothing that the run began can be stored any more.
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

/// What the last looks at a run have shown.
#[derive(Clone, Copy)]
pub(super) struct Unheard {
    /// The database has heard nothing of it since then. A home asks it each second how it is.
    since: Instant,
    /// It has had no connection since then.
    gone: Option<Instant>,
}

impl KeeperElection {
    /// Whether the home has lost the database for good, though its link is up: others reach that, and it does not.
    pub(in crate::cluster) async fn is_cut_off(&self, run: Incarnation) -> bool {
        let unheard = self.unheard(run).await;
        unheard.is_some_and(|unheard| unheard.since.elapsed() >= CUT_OFF)
    }

    /// Whether a run that nobody has declared dead has surely ended: its link is closed, and the database has no
    /// connection of it any more, which a process cannot keep from ending. One that is only cut off from both cannot
    /// serve either. A machine that is gone without a word is found by its lease.
    pub(in crate::cluster) async fn has_ended(&self, run: Incarnation) -> bool {
        if !self.linked.lock().contains(&run) {
            return false;
        }
        let gone = self.unheard(run).await.and_then(|unheard| unheard.gone);
        gone.is_some_and(|gone| gone.elapsed() >= SURE)
    }

    /// What every look at that run together shows. `None`: the database does not answer.
    async fn unheard(&self, run: Incarnation) -> Option<Unheard> {
        let asked = timeout(SILENCE_TIMEOUT, self.runs.silence(self.run(run))).await;
        let now = Instant::now();
        let mut unheard = self.unheard.lock();
        let before = unheard.get(&run).copied();
        let (since, gone) = match asked {
            Ok(Ok(Some(silence))) => (now.checked_sub(silence).unwrap_or(now), None),
            // One that is cut off keeps its connections until the system gives them up.
            Ok(Ok(None)) => (
                before.map_or(now, |before| before.since),
                before.and_then(|before| before.gone).or(Some(now)),
            ),
            _ => {
                unheard.remove(&run);
                return None;
            }
        };
        unheard.insert(run, Unheard { since, gone });
        Some(Unheard { since, gone })
    }

    /// Has the database refuse a run for good.
    pub(in crate::cluster) async fn fence(&self, run: u64) -> Result<(), Error> {
        self.runs.kill(self.run(Incarnation(run))).await
    }

    fn run(&self, incarnation: Incarnation) -> Run {
        Run {
            cluster: self.cluster,
            incarnation: incarnation.0,
        }
    }

    /// Takes the accounts of a run that has ended, once it surely writes nothing more; true where they are ours now.
    pub(super) async fn take(&self, record: Option<Record>, revision: Revision) -> bool {
        let deadline = Instant::now() + PATIENCE;
        // What is known here may be old: nobody is taken for dead who is not.
        if self.store.read_barrier(deadline).await.is_err()
            || self.record() != Some((record, revision))
        {
            return false;
        }
        if let Some(record) = record {
            let lives = self
                .live()
                .is_none_or(|up| up.values().any(|run| *run == record.run));
            if lives && record.state != State::Over && !self.has_ended(record.run).await {
                return false;
            }
            if let Err(error) = self.runs.kill(self.run(record.run)).await {
                tracing::warn!("the accounts cannot be taken over yet: {error}");
                return false;
            }
        }
        // Fencing may have taken long.
        let deadline = Instant::now() + PATIENCE;
        let expect = match record {
            Some(_) => Expect::Revision(revision),
            None => Expect::Absent,
        };
        let own = Record {
            run: self.own,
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
                tracing::warn!("the accounts are not taken over yet: {error}");
                // It may have been written all the same: what follows reads that.
                let _ = self.store.read_barrier(deadline).await;
                false
            }
        }
    }
}
