//! Recovery of a cluster of which only the database is left.
//!
//! A new member waits for the cluster, and detects that no other member is running. It creates a new cluster only after an
//! operator has confirmed with `eider cluster recover` that all disks are lost.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use eider_admin::commands::{Recovery, Replies, running};
use eider_admin::protocol::{Failure, FailureKind, Reply};
use eider_cluster::Opened;
use eider_storage::{Error, Members, Timestamp};
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use raft_store::Store;
use raft_store::ids::{ClusterId, MemberId};
use raft_store::random::SystemRandom;
use tokio::time::{Instant, sleep};

/// If the database shows no activity for this long, no member is running. Each member announces its address every ten seconds.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_secs(2);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

/// Watches the database for signs of other members while this member waits to join, and answers `eider cluster recover`.
pub(super) struct LostCluster {
    members: Arc<Members>,
    store: Store,
    own_id: MemberId,
    program: String,
    /// The latest observation. `None` if the database did not answer, or belongs to no cluster.
    observation: Mutex<Option<Observation>>,
}

/// The signs of life in the database. They are compared with earlier readings and not with a clock, so stale rows or a restored
/// database can neither fake nor hide a running member.
#[derive(Debug, Clone, PartialEq)]
struct SignsOfLife {
    /// The cluster's UUID, and the id of the member that may create it.
    founding: ([u8; 16], u64),
    /// The addresses that members have announced.
    announced: Vec<(String, Timestamp)>,
    /// The addresses from which members are connected to the database.
    connected: Vec<String>,
}

/// The latest signs, and when they last showed activity.
#[derive(Debug, Clone, PartialEq)]
struct Observation {
    signs: SignsOfLife,
    /// When the watch began, or the signs last changed or showed a connected member.
    since: Instant,
    /// The addresses of the members that were active at that time.
    active: Vec<String>,
}

impl Observation {
    fn new(before: Option<&Observation>, signs: SignsOfLife, now: Instant) -> Observation {
        let mut active = signs.connected.clone();
        let before = before.filter(|before| before.signs.founding == signs.founding);
        if let Some(before) = before {
            let renewed = signs.announced.iter();
            let renewed = renewed.filter(|sign| !before.signs.announced.contains(sign));
            active.extend(renewed.map(|(address, _)| address.clone()));
            if active.is_empty() && before.signs == signs {
                return before.clone();
            }
        }
        Observation {
            signs,
            since: now,
            active,
        }
    }

    /// How much longer the silence must last until the cluster counts as lost.
    fn remaining(&self, now: Instant) -> Duration {
        SILENCE_TIMEOUT.saturating_sub(now - self.since)
    }

    fn cluster(&self) -> ClusterId {
        ClusterId(self.signs.founding.0)
    }
}

impl LostCluster {
    pub(super) fn new(members: Arc<Members>, opened: &Opened, program: &str) -> Arc<LostCluster> {
        Arc::new(LostCluster {
            members,
            store: opened.store.clone(),
            own_id: opened.member,
            program: program.to_owned(),
            observation: Mutex::default(),
        })
    }

    /// Polls the database for signs of other members. The advice is logged only if no automatic recovery is expected.
    pub(super) async fn follow(&self, needs_operator: impl Fn() -> bool) -> Infallible {
        let mut was_logged = false;
        loop {
            let signs = self.signs().await.ok().flatten();
            {
                let mut observation = self.observation.lock();
                *observation = signs
                    .map(|signs| Observation::new(observation.as_ref(), signs, Instant::now()));
            }
            let advice = self.advice().filter(|_| needs_operator());
            if let (Some(advice), false) = (&advice, was_logged) {
                tracing::warn!("this member is {advice}");
            }
            was_logged = advice.is_some();
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn signs(&self) -> Result<Option<SignsOfLife>, Error> {
        if !self.is_waiting() {
            return Ok(None);
        }
        let Some(founding) = self.members.founding().await? else {
            return Ok(None);
        };
        Ok(Some(SignsOfLife {
            founding,
            announced: self.members.announced().await?,
            connected: self.members.connected().await?,
        }))
    }

    /// Whether this member is new, and has found no cluster yet.
    fn is_waiting(&self) -> bool {
        self.store.founding_status().cluster.is_none()
    }

    /// The advice for the operator, once the cluster counts as lost.
    pub(super) fn advice(&self) -> Option<String> {
        let observation = self.observation.lock();
        let lost = observation.as_ref().filter(|_| self.is_waiting())?;
        lost.remaining(Instant::now()).is_zero().then(|| {
            format!(
                "waiting for cluster {}, but no member is running; if the disks of all members are lost, create a new \
                 cluster with: {} cluster recover",
                lost.cluster(),
                self.program
            )
        })
    }

    /// Replaces `old` with a new cluster that this member will create. All processes of the old one are locked out of the
    /// database, including any that register meanwhile.
    async fn replace(&self, old: ClusterId) -> Result<ClusterId, Failure> {
        let new = raft_store::mint(&SystemRandom);
        self.members.kill_all(old.0).await?;
        // Replace the founding record, which names the database's cluster, if it still names `old`. The outcome of the commit
        // can be unknown, so the record is read back.
        let replaced = self.members.refound(old.0, new.0, self.own_id.0).await;
        if !matches!(replaced, Ok(true) | Err(Error::Unknown(_)))
            || self.members.founding().await? != Some((new.0, self.own_id.0))
        {
            replaced?;
            let what =
                "a new cluster has already replaced the lost one, and this member will join it";
            return Err(Failure::new(FailureKind::Failed, what).hint("eider cluster status"));
        }
        self.members.kill_all(old.0).await?;
        tracing::warn!(cluster = %new, lost = %old, "created a new cluster at an operator's request");
        Ok(new)
    }
}

impl Recovery for LostCluster {
    fn recover<'a>(
        &'a self,
        replaces: Option<&'a str>,
        replies: &'a Replies,
    ) -> BoxFuture<'a, Result<String, Failure>> {
        Box::pin(async move {
            loop {
                if !self.is_waiting() {
                    return Err(running("a new cluster"));
                }
                let observation = self.observation.lock().clone();
                let remaining = observation
                    .as_ref()
                    .map(|seen| seen.remaining(Instant::now()));
                if let Some(seen) = observation {
                    let cluster = seen.cluster();
                    if replaces.is_some_and(|replaces| replaces != cluster.to_string()) {
                        let what = format!("the database belongs to another cluster, {cluster}");
                        return Err(Failure::new(FailureKind::Failed, what));
                    }
                    if remaining.is_some_and(|remaining| remaining.is_zero()) {
                        return self.replace(cluster).await.map(|new| new.to_string());
                    }
                    if !seen.active.is_empty() {
                        return Err(still_running(&seen.active));
                    }
                }
                let seconds = remaining.unwrap_or(SILENCE_TIMEOUT).as_secs();
                let what = match remaining {
                    Some(_) => "seconds until it is certain that no member is running",
                    None => "seconds to wait once the database answers",
                };
                let what = what.to_owned();
                let reported = replies.send(Reply::Progress {
                    silent: Vec::new(),
                    what,
                    done: seconds,
                });
                if reported.await.is_err() {
                    return Err(Failure::new(
                        FailureKind::Failed,
                        "the command was cancelled",
                    ));
                }
                sleep(PROGRESS_INTERVAL).await;
            }
        })
    }
}

fn still_running(active: &[String]) -> Failure {
    let what = format!("members of the cluster are running: {}", active.join(", "));
    Failure::new(FailureKind::Failed, what).hint(format!(
        "make them reachable from this machine; if their disks are lost too, stop them and retry after {} seconds",
        SILENCE_TIMEOUT.as_secs()
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn signs(cluster: u8, announced: &[(&str, i64)]) -> SignsOfLife {
        let announced = announced.iter();
        SignsOfLife {
            founding: ([cluster; 16], 1),
            announced: announced
                .map(|(address, at)| ((*address).to_owned(), Timestamp(*at)))
                .collect(),
            connected: Vec::new(),
        }
    }

    /// Observes these signs ten seconds apart. Returns the active members, and the seconds until the cluster counts as lost.
    fn after(all: &[SignsOfLife]) -> (Vec<String>, u64) {
        let start = Instant::now();
        let mut observation: Option<Observation> = None;
        let mut now = start;
        for signs in all {
            now += Duration::from_secs(10);
            observation = Some(Observation::new(observation.as_ref(), signs.clone(), now));
        }
        let observation = observation.expect("there are signs");
        (
            observation.active.clone(),
            observation.remaining(now).as_secs(),
        )
    }

    #[test]
    fn stale_announcements_do_not_count_as_activity() {
        let all = vec![signs(1, &[("a:1", i64::MAX), ("b:1", 5)]); 4];
        assert_eq!(after(&all[..1]), (vec![], 30));
        assert_eq!(after(&all), (vec![], 0));
    }

    #[test]
    fn a_renewed_announcement_counts_as_activity() {
        let (before, renewed) = (
            signs(1, &[("a:1", 9), ("b:1", 5)]),
            signs(1, &[("a:1", 9), ("b:1", 6)]),
        );
        let active = vec!["b:1".to_owned()];
        assert_eq!(
            after(&[before.clone(), renewed.clone()]),
            (active.clone(), 30)
        );
        assert_eq!(
            after(&[before.clone(), renewed.clone(), renewed]),
            (active, 20)
        );
        // The database was restored from a backup, and no member has reconnected yet.
        let back = signs(1, &[("a:1", 2)]);
        assert_eq!(after(&[before.clone(), before, back]).1, 30);
    }

    #[test]
    fn an_open_connection_counts_as_activity() {
        let connected = SignsOfLife {
            connected: vec!["10.0.0.5".to_owned()],
            ..signs(1, &[])
        };
        assert_eq!(
            after(&vec![connected; 9]),
            (vec!["10.0.0.5".to_owned()], 30)
        );
    }

    #[test]
    fn a_new_cluster_restarts_the_wait() {
        let all = [signs(1, &[]), signs(1, &[]), signs(2, &[])];
        assert_eq!(after(&all), (vec![], 30));
    }
}
