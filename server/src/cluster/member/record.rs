//! What this member says of itself: a record in the Raft store for as long as its run lives, new whenever something of it is.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use eider_storage::{Members, Timestamp};
use futures_util::FutureExt as _;
use raft_store::ids::MemberId;
use raft_store::{Expect, Store};
use tokio::sync::{OnceCell, watch};
use tokio::time::{Instant, sleep};

use crate::admin::about::{About, Certificate, Clock, Part};
use crate::admin::accounts::date;
use crate::clock;
use crate::cluster::KeeperElection;
use crate::config::{Config, ConfigWatch};
use crate::lifecycle::Readiness;
use crate::stream::StreamParts;
use crate::tls::{self, TlsContext};

/// Between two looks at certificates and the clock.
const LOOK: Duration = Duration::from_secs(10);
/// A member without a link for this long is reported as unreachable. The lease of a failed member expires earlier.
const UNREACHABLE_AFTER: Duration = Duration::from_secs(10);
const LINK_POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Until the next try, where the store takes no writes.
const RETRY: Duration = Duration::from_secs(1);
/// How long a write may take.
const PATIENCE: Duration = Duration::from_secs(5);
/// Hosts of whose certificates the others are told: a record has a bound.
const HOSTS: usize = 200;
/// A clock that has gone astray by less is not told again.
const ASTRAY_MS: u64 = 100;

/// See the module's documentation.
struct OwnRecord {
    store: Store,
    /// Their database shows the time.
    members: Arc<Members>,
    config: ConfigWatch,
    tls: Arc<TlsContext>,
    election: Arc<OnceCell<Arc<KeeperElection>>>,
    readiness: watch::Receiver<Readiness>,
    /// From then on it takes its share.
    settled: Instant,
}

/// Keeps it as things are, until the server stops.
pub fn keep(
    store: &Store,
    members: &Arc<Members>,
    streams: &StreamParts,
    election: &Arc<OnceCell<Arc<KeeperElection>>>,
    readiness: watch::Receiver<Readiness>,
) {
    let mut record = OwnRecord {
        store: store.clone(),
        members: members.clone(),
        config: streams.config.clone(),
        tls: streams.tls.clone(),
        election: election.clone(),
        readiness,
        settled: Instant::now()
            + Duration::from_secs(streams.config.borrow().cluster.settle_seconds.into()),
    };
    let stop = streams.stop.clone();
    tokio::spawn(async move {
        stop.run_until_cancelled(record.keep()).await;
        record.withdraw().await;
    });
}

fn key(member: MemberId) -> Vec<u8> {
    format!("m/{member}").into_bytes()
}

/// What a member says of itself, where its run lives and is of a version that says anything.
pub fn of(store: &Store, member: MemberId) -> Option<About> {
    let (found, _) = store.get(&key(member)).ok()?;
    let found = found.filter(|found| !found.orphaned)?;
    About::decode(&found.value)
}

/// Whether every member that has published its record places slots by [`Part::avoids_gaps`].
pub fn all_avoid_gaps(store: &Store) -> bool {
    let members = store.status().into_iter().flat_map(|status| status.members);
    let mut records = members.filter_map(|one| of(store, one.member));
    records.all(|about| about.part.is_some_and(|part| part.avoids_gaps))
}

/// Ids of the members to which this one has had no link for a while. Members that are still starting have no record.
fn unreachable(store: &Store, election: &OnceCell<Arc<KeeperElection>>) -> BTreeSet<String> {
    let unlinked = election
        .get()
        .map(|election| election.unlinked(UNREACHABLE_AFTER));
    let members = unlinked.into_iter().flatten().map(|(member, _)| member);
    let serving = members.filter(|member| of(store, *member).is_some());
    serving.map(|member| member.to_string()).collect()
}

impl OwnRecord {
    async fn keep(&mut self) {
        let mut told = About::default();
        loop {
            let config = self.config.borrow_and_update().clone();
            let about = self.look(&config, told.clock).await;
            let is_degraded = about.degraded.is_some();
            let waits = about.part.as_ref().is_some_and(|part| !part.takes);
            let settles = self.settled.saturating_duration_since(Instant::now());
            let mut pause = if waits { LOOK.min(settles) } else { LOOK };
            if about != told {
                match self.tell(&about).await {
                    Ok(()) => told = about,
                    Err(error) => {
                        tracing::debug!("the others do not know yet how this member is: {error}");
                        pause = RETRY;
                    }
                }
            }
            let links_change = async {
                loop {
                    sleep(LINK_POLL_INTERVAL).await;
                    if unreachable(&self.store, &self.election) != told.unheard {
                        break;
                    }
                }
            };
            // The reason alone can change every second, and waits for the next round.
            let has_changed = |now: &Readiness| now.reason().is_some() != is_degraded;
            tokio::select! {
                () = sleep(pause) => {}
                () = links_change => {}
                Ok(()) = self.config.changed() => {}
                true = self.readiness.wait_for(has_changed).map(|seen| seen.is_ok()) => {}
            }
        }
    }

    /// The listeners are closed, so other members must neither redirect clients here nor pass their vote here.
    async fn withdraw(&self) {
        let own = self.store.status().ok();
        let Some(mut about) = own.and_then(|own| of(&self.store, own.member)) else {
            return;
        };
        let Some(part) = about.part.as_mut() else {
            return;
        };
        // Where slots are spread, the slot table tells the voter that this member is leaving.
        if part.client_address.take().is_some() || !part.spreads {
            part.takes_vote = false;
            // Without a majority this must not delay the stop.
            let _ = tokio::time::timeout(RETRY, self.tell(&about)).await;
        }
    }

    async fn tell(&self, about: &About) -> Result<(), raft_store::Error> {
        let own = self.store.status()?;
        let (key, deadline) = (key(own.member), Instant::now() + PATIENCE);
        let run = own.incarnation;
        let told = self
            .store
            .put_if(&key, about.encode(), Expect::Any, run, deadline);
        told.await.map(drop)
    }

    async fn look(&self, config: &Config, clock: Option<Clock>) -> About {
        let clock = self.clock(clock).await;
        let degraded = self.readiness.borrow().reason().map(str::to_owned);
        About {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            configuration: config.digests(),
            certificates: self.certificates(config),
            clock,
            unheard: unreachable(&self.store, &self.election),
            part: Some(Part {
                spreads: config.cluster.spread,
                takes: self.settled <= Instant::now(),
                domains: true,
                takes_vote: true,
                avoids_gaps: true,
                client_address: config
                    .cluster
                    .client_address
                    .clone()
                    .filter(|_| degraded.is_none()),
            }),
            degraded,
        }
    }

    fn certificates(&self, config: &Config) -> BTreeMap<String, Certificate> {
        let shown = self.tls.current();
        let local = tls::local::directory(&config.data_directory);
        let tell = |host: &String| {
            let shown = shown.for_domain(host)?;
            // Each member has one of its own from the authority that all share.
            if shown.source.starts_with(&local) {
                return None;
            }
            let digest = shown.end_point.as_deref().unwrap_or_default();
            let digest = digest.first_chunk().copied().map(u64::from_be_bytes);
            let certificate = Certificate {
                digest: digest.map_or(String::new(), |digest| format!("{digest:016x}")),
                until: date(Timestamp::from_system(shown.not_after)),
            };
            Some((host.clone(), certificate))
        };
        let hosts = config.hosts.iter().map(|host| &host.name);
        hosts.take(HOSTS).filter_map(tell).collect()
    }

    /// How this machine's clock goes. What was told is told on while it holds.
    async fn clock(&self, told: Option<Clock>) -> Option<Clock> {
        let (began, here) = (Instant::now(), clock::timestamp());
        let Ok(there) = self.members.clock().await else {
            return told;
        };
        let now = beside(here, there, began.elapsed());
        told.filter(|told| holds(*told, now)).or(Some(now))
    }
}

/// A clock that showed `here` when another was asked, whose answer `there` took so long.
fn beside(here: Timestamp, there: Timestamp, took: Duration) -> Clock {
    // It was read somewhere on the way: half of it is the best guess, and as far as that can be wrong.
    let half = took.as_micros() as i64 / 2;
    Clock {
        ahead_ms: (here.0 + half - there.0) / 1_000,
        within_ms: half.cast_unsigned() / 1_000 + ASTRAY_MS,
    }
}

/// Whether what was told of a clock is as good as what is known now.
fn holds(told: Clock, now: Clock) -> bool {
    told.ahead_ms.abs_diff(now.ahead_ms) <= ASTRAY_MS && told.within_ms <= now.within_ms + ASTRAY_MS
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clock_is_told_as_exactly_as_it_is_known() {
        let at = |seconds: i64| Timestamp(seconds * 1_000_000);
        let clock = |ahead_ms, within_ms| Clock {
            ahead_ms,
            within_ms,
        };
        let quick = beside(at(1_003), at(1_000), Duration::from_millis(2));
        assert_eq!(quick, clock(3_001, 101));
        let slow = beside(at(995), at(1_000), Duration::from_secs(2));
        assert_eq!(slow, clock(-4_000, 1_100));
        assert!(holds(clock(40, 101), clock(-40, 105)));
        assert!(!holds(clock(80, 101), clock(-80, 101)), "it goes astray");
        assert!(!holds(slow, clock(-4_000, 101)), "it is known better");
    }
}
