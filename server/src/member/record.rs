//! The record that each member publishes about itself in the Raft store: its version, configuration, certificates, clock and
//! health.
//!
//! The record lasts as long as the member's run, and is rewritten whenever its content changes. It is orphaned once that run is
//! dead.
//!
//! In a record, `unheard` lists the members that this one cannot reach, and `part` has its settings and capabilities for serving
//! slots. A *feature level* numbers the peer messages and stored formats that a version understands, and includes the lower ones.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use eider_admin::accounts::date;
use eider_admin::declared::members::{self as declared, OwnDigest};
use eider_admin::member_record::{Certificate, Clock, MemberDetails, Part};
use eider_base::lifecycle::Readiness;
use eider_base::{clock, tasks};
use eider_cluster::KeeperElection;
use eider_config::{Config, ConfigWatch};
use eider_core::peers::{FeatureLevel, Peers};
use eider_net::calls::Calls;
use eider_net::stream::StreamParts;
use eider_storage::{Members, Storage, Timestamp};
use eider_tls::TlsContext;
use futures_util::FutureExt as _;
use raft_store::ids::MemberId;
use raft_store::{Expect, Store, Versioned};
use tokio::sync::{OnceCell, watch};
use tokio::time::{Instant, sleep};

use super::Member;
use super::join_secret::Rotation;
use super::record_cache::RecordCache;

/// How often the certificates and the clock are checked.
const REFRESH_INTERVAL: Duration = Duration::from_secs(10);
/// A member without a link for this long is reported as unreachable. The lease of a failed member expires earlier.
const UNREACHABLE_AFTER: Duration = Duration::from_secs(10);
const LINK_POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long a new member delays its start for members that have not published their feature level.
const LEVEL_TIMEOUT: Duration = Duration::from_secs(5);
/// How often the levels are read during that delay.
const LEVEL_POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The pause after a failed write to the Raft store.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// The timeout for a write to the Raft store.
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);
/// The number of hosts whose certificates are published. The size of a record is limited.
const HOSTS_MAX: usize = 200;
/// A smaller change of the clock offset is not published.
const CLOCK_TOLERANCE_MS: u64 = 100;
/// The key under which the highest feature level that all members support is saved. A member that starts while another is down has
/// no other way to learn that level.
const COMMON_LEVEL_KEY: &[u8] = b"level";

/// The sources of this member's record.
struct OwnRecord {
    store: Store,
    /// The database's clock is the reference for the clock offset.
    members: Arc<Members>,
    storage: Arc<dyn Storage>,
    config: ConfigWatch,
    tls: Arc<TlsContext>,
    calls: Arc<Calls>,
    rotation: Arc<Rotation>,
    election: Arc<OnceCell<Arc<KeeperElection>>>,
    readiness: watch::Receiver<Readiness>,
    /// The time from which this member accepts slots (`cluster.settle_seconds`).
    takes_slots_from: Instant,
}

/// Whether the cluster's feature level is known, rather than assumed to be the oldest.
pub(super) struct LevelKnown(watch::Receiver<bool>);

impl LevelKnown {
    /// Keeps the members of a new cluster, which start together, from refusing requests as if an upgrade were under way. A member
    /// that restarts has the saved level, and must not wait for one that is down.
    pub(super) async fn wait_if_new(mut self, is_new: bool) {
        if is_new {
            let known = self.0.wait_for(|is_known| *is_known).map(drop);
            let _ = tokio::time::timeout(LEVEL_TIMEOUT, known).await;
        }
    }
}

/// Starts a task that keeps this member's record up to date until the server stops.
pub(super) fn keep_updated(
    member: &Member,
    members: &Arc<Members>,
    streams: &StreamParts,
) -> LevelKnown {
    let (calls, store) = (member.setup.calls.clone(), member.store.clone());
    // Two other parts read the members' records: one to check that all have an archive database, and calls to offer the TURN
    // servers of all members.
    // A member starts its record only once.
    let _ = member.setup.member_records.set(store.clone());
    calls.join(move || all(&store).filter_map(|details| details.turn).collect());
    let mut record = OwnRecord {
        store: member.store.clone(),
        calls,
        rotation: member.rotation.clone(),
        members: members.clone(),
        storage: streams.storage.clone(),
        config: streams.config.clone(),
        tls: streams.tls.clone(),
        election: member.election.clone(),
        readiness: member.setup.lifecycle.readiness(),
        takes_slots_from: Instant::now()
            + Duration::from_secs(streams.config.borrow().cluster.settle_seconds.into()),
    };
    let stop = streams.stop.clone();
    let (known, is_known) = watch::channel(false);
    let polling = poll_common_level(member.store.clone(), member.peers.clone(), known);
    tasks::spawn(stop.clone().run_until_cancelled_owned(polling));
    tasks::spawn(async move {
        stop.run_until_cancelled(record.keep_updated()).await;
        record.withdraw().await;
    });
    LevelKnown(is_known)
}

pub(super) fn key(member: MemberId) -> Vec<u8> {
    format!("m/{member}").into_bytes()
}

/// A member's encoded record, if its run is alive and has published one.
pub(super) fn stored(store: &Store, member: MemberId) -> Option<Versioned> {
    let (entry, _) = store.get(&key(member)).ok()?;
    entry.filter(|entry| !entry.orphaned)
}

/// The content of a member's record.
pub fn of(store: &Store, member: MemberId) -> Option<MemberDetails> {
    MemberDetails::decode(&stored(store, member)?.value)
}

/// Like [`of`], for callers that ask again and again.
pub(super) fn cached(
    store: &Store,
    cache: &RecordCache,
    member: MemberId,
) -> Option<Arc<MemberDetails>> {
    cache.decode(member, &stored(store, member)?)
}

/// The records of all members that have published one.
fn all(store: &Store) -> impl Iterator<Item = MemberDetails> {
    let members = store.live_runs().unwrap_or_default().into_keys();
    members.filter_map(|member| of(store, member))
}

/// Whether every running member has this archive database in its configuration.
pub(crate) fn all_have_archive_database(store: &Store, name: &str) -> bool {
    let mut lists = all(store).filter_map(|details| details.archive_databases);
    lists.all(|names| names.iter().any(|listed| listed == name))
}

fn saved_level(store: &Store) -> FeatureLevel {
    let entry = store.get(COMMON_LEVEL_KEY).ok().and_then(|read| read.0);
    let bytes = entry.and_then(|entry| entry.value.first_chunk::<4>().copied());
    FeatureLevel(bytes.map_or(0, u32::from_be_bytes))
}

/// Tracks the highest feature level that all members support, for [`Peers::all_support`].
async fn poll_common_level(store: Store, peers: Peers, known: watch::Sender<bool>) {
    let mut saved = saved_level(&store);
    let mut common = saved.max(FeatureLevel::OLDEST);
    let cache = RecordCache::default();
    loop {
        if let Ok(status) = store.status() {
            let others = status
                .members
                .iter()
                .filter(|other| other.member != status.member);
            // A member without a record may be an older one that is restarting, so it keeps the level from rising.
            let published =
                |member| cached(&store, &cache, member).and_then(|details| level_of(&details));
            let levels = Vec::from_iter(others.map(|other| published(other.member)));
            let assumed = levels.iter().map(|level| level.unwrap_or(common));
            common = assumed.fold(FeatureLevel::CURRENT, Ord::min);
            peers.set_common_level(common);
            known.send_replace(common == FeatureLevel::CURRENT || levels.contains(&Some(common)));
        }
        if common != saved {
            let value = Bytes::copy_from_slice(&common.0.to_be_bytes());
            let deadline = Instant::now() + WRITE_TIMEOUT;
            let written = store.put_if(COMMON_LEVEL_KEY, value, Expect::Any, None, deadline);
            if written.await.is_ok() {
                saved = common;
            }
        }
        let pause = if known.is_closed() {
            LINK_POLL_INTERVAL
        } else {
            LEVEL_POLL_INTERVAL
        };
        sleep(pause).await;
    }
}

/// A member's feature level. `None` if the member is too old to run beside this one.
pub(super) fn level_of(details: &MemberDetails) -> Option<FeatureLevel> {
    let level = FeatureLevel(details.part.as_ref()?.level?);
    (level >= FeatureLevel::OLDEST).then_some(level)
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
    async fn keep_updated(&mut self) {
        let (mut published, mut own) = (MemberDetails::default(), OwnDigest::default());
        loop {
            let config = self.config.borrow_and_update().clone();
            let mut details = self.collect_details(&config, published.clock).await;
            if let Some(digest) = own.of(&*self.storage, &config).await {
                details
                    .configuration
                    .insert(declared::SECTION.to_owned(), digest);
            }
            let is_degraded = details.degraded.is_some();
            let is_settling = details.part.as_ref().is_some_and(|part| !part.takes);
            let until_settled = self
                .takes_slots_from
                .saturating_duration_since(Instant::now());
            let mut pause = if is_settling {
                REFRESH_INTERVAL.min(until_settled)
            } else {
                REFRESH_INTERVAL
            };
            if details != published {
                match self.publish(&details).await {
                    Ok(()) => published = details,
                    Err(error) => {
                        tracing::debug!("the others do not know yet how this member is: {error}");
                        pause = RETRY_DELAY;
                    }
                }
            }
            let changes = async {
                loop {
                    sleep(LINK_POLL_INTERVAL).await;
                    if unreachable(&self.store, &self.election) != published.unheard
                        || published.join_secrets != Some(self.rotation.report())
                    {
                        break;
                    }
                }
            };
            // Wake up if the member becomes degraded or recovers. A change of the reason alone waits for the next round, because
            // the reason can change every second.
            let has_changed = |now: &Readiness| now.reason().is_some() != is_degraded;
            tokio::select! {
                () = sleep(pause) => {}
                () = changes => {}
                Ok(()) = self.config.changed() => {}
                true = self.readiness.wait_for(has_changed).map(|seen| seen.is_ok()) => {}
            }
        }
    }

    /// Updates the record at shutdown, so that other members neither redirect clients here nor pass their Raft vote here.
    async fn withdraw(&self) {
        let own = self.store.status().ok();
        let Some(mut details) = own.and_then(|own| of(&self.store, own.member)) else {
            return;
        };
        let Some(part) = details.part.as_mut() else {
            return;
        };
        // The write is needed to withdraw a TURN or client address. It is also needed if `cluster.spread` is off, because only
        // `takes_vote` then keeps a stopping voter from passing its vote to this member. With that option on, the slot table
        // already lists this member as leaving.
        let had_relay = details.turn.take().is_some();
        if part.client_address.take().is_some() || had_relay || !part.spreads {
            part.takes_vote = false;
            // Without a majority, this write must not delay the shutdown.
            let _ = tokio::time::timeout(RETRY_DELAY, self.publish(&details)).await;
        }
    }

    async fn publish(&self, details: &MemberDetails) -> Result<(), raft_store::Error> {
        let own = self.store.status()?;
        let (key, deadline) = (key(own.member), Instant::now() + WRITE_TIMEOUT);
        let run = own.incarnation;
        let published = self
            .store
            .put_if(&key, details.encode(), Expect::Any, run, deadline);
        published.await.map(drop)
    }

    async fn collect_details(&self, config: &Config, clock: Option<Clock>) -> MemberDetails {
        let clock = self.clock(clock).await;
        let degraded = self.readiness.borrow().reason().map(str::to_owned);
        let archives = config.storage.archives.iter();
        MemberDetails {
            archive_databases: Some(archives.map(|archive| archive.name.clone()).collect()),
            join_secrets: Some(self.rotation.report()),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            configuration: config.digests(),
            certificates: self.certificates(config),
            clock,
            unheard: unreachable(&self.store, &self.election),
            part: Some(Part {
                spreads: config.cluster.spread,
                takes: self.takes_slots_from <= Instant::now(),
                takes_vote: true,
                level: Some(FeatureLevel::CURRENT.0),
                client_address: config
                    .cluster
                    .client_address
                    .clone()
                    .filter(|_| degraded.is_none()),
            }),
            // The host is left empty, because a member's own TURN address does not depend on it.
            turn: self
                .calls
                .endpoint(config, "")
                .filter(|_| config.calls.enabled),
            degraded,
        }
    }

    /// The digest and expiry of each host's certificate, so that the certificates of different members can be compared.
    fn certificates(&self, config: &Config) -> BTreeMap<String, Certificate> {
        let presented = self.tls.current();
        let local = eider_tls::local::directory(&config.data_directory);
        let describe = |host: &String| {
            let presented = presented.for_domain(host)?;
            // Certificates from the shared local CA differ between members by design, so they are not compared.
            if presented.source.starts_with(&local) {
                return None;
            }
            // `end_point` is the certificate's hash for channel binding (RFC 5929). Its first 8 bytes are compared.
            let digest = presented.end_point.as_deref().unwrap_or_default();
            let digest = digest.first_chunk().copied().map(u64::from_be_bytes);
            let certificate = Certificate {
                digest: digest.map_or(String::new(), |digest| format!("{digest:016x}")),
                until: date(Timestamp::from_system(presented.not_after)),
            };
            Some((host.clone(), certificate))
        };
        let hosts = config.hosts.iter().map(|host| &host.name);
        hosts.take(HOSTS_MAX).filter_map(describe).collect()
    }

    /// Measures this machine's clock offset. Keeps the published value while it is still accurate.
    async fn clock(&self, published: Option<Clock>) -> Option<Clock> {
        let (began, local) = (Instant::now(), clock::timestamp());
        let Ok(database) = self.members.clock().await else {
            return published;
        };
        let measured = clock_offset(local, database, began.elapsed());
        published
            .filter(|published| is_still_accurate(*published, measured))
            .or(Some(measured))
    }
}

/// The offset of a clock that showed `local` at the start of a query, which took `took` and returned the time `database`.
fn clock_offset(local: Timestamp, database: Timestamp, took: Duration) -> Clock {
    // The database read its clock at some point during the query. The midpoint is the best estimate, and is off by at most half.
    let half = took.as_micros() as i64 / 2;
    Clock {
        ahead_ms: (local.0 + half - database.0) / 1_000,
        within_ms: half.cast_unsigned() / 1_000 + CLOCK_TOLERANCE_MS,
    }
}

/// Whether the published clock offset is as accurate as the new measurement.
fn is_still_accurate(published: Clock, measured: Clock) -> bool {
    published.ahead_ms.abs_diff(measured.ahead_ms) <= CLOCK_TOLERANCE_MS
        && published.within_ms <= measured.within_ms + CLOCK_TOLERANCE_MS
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_members_since_the_previous_release_are_supported() {
        let level = |number: u32| {
            let part = Part {
                level: Some(number),
                ..Part::default()
            };
            level_of(&MemberDetails {
                part: Some(part),
                ..MemberDetails::default()
            })
        };
        assert_eq!(level(5), None);
        assert_eq!(level(6), Some(FeatureLevel(6)));
        assert_eq!(level(7), Some(FeatureLevel(7)));
    }

    #[test]
    fn clock_offset_includes_its_uncertainty() {
        let at = |seconds: i64| Timestamp(seconds * 1_000_000);
        let clock = |ahead_ms, within_ms| Clock {
            ahead_ms,
            within_ms,
        };
        let quick = clock_offset(at(1_003), at(1_000), Duration::from_millis(2));
        assert_eq!(quick, clock(3_001, 101));
        let slow = clock_offset(at(995), at(1_000), Duration::from_secs(2));
        assert_eq!(slow, clock(-4_000, 1_100));
        assert!(is_still_accurate(clock(40, 101), clock(-40, 105)));
        assert!(
            !is_still_accurate(clock(80, 101), clock(-80, 101)),
            "it goes astray"
        );
        assert!(
            !is_still_accurate(slow, clock(-4_000, 101)),
            "it is known better"
        );
    }
}
