//! Runs automatic recovery (`cluster.auto_recover`) on a member, and reports it. `eider_cluster::recovery` has the rules.
//!
//! Members that hold a lease renew the heartbeat in the database, and members that wait to join watch it. If it stops for
//! `auto_recover_seconds`, a new cluster replaces the lost one. Recovery is *armed* unless the heartbeat shows an *obstacle*,
//! such as an unidentified database. A *pin* is an operator's assignment of a slot to a member.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use eider_admin::audit;
use eider_base::{clock, retry, tasks};
use eider_cluster::recovery::{INTERVAL, Progress, Recovered, Renewal, Renewer, Watch};
use eider_cluster::{Joined, LeaseCheck, LocalStateProbe};
use eider_config::Cluster;
use eider_storage::Members;
use eider_tls::KeyRing;
use parking_lot::Mutex;
use raft_store::Store;
use raft_store::ids::ClusterId;
use raft_store::random::{Random as _, SystemRandom};
use tokio::time::sleep;

use super::join_secret::digest;
use super::{EXIT_FENCED, Member, replacement, saved_pins};
use crate::server::Setup;

/// A starting member writes the audit entry only of a recovery this recent. An older entry may have expired.
const AUDIT_WITHIN_SECONDS: u64 = 3_600;
const JITTER_MS: u64 = 200;
/// Each look for obstacles connects to all database hosts.
const OBSTACLE_INTERVAL: Duration = Duration::from_secs(10);

/// The recovery that created this cluster, once the heartbeat has shown one.
type KnownRecovery = Arc<OnceLock<Recovered>>;

/// Watches the heartbeat while this member waits to join. Returns when the member must restart with an empty directory.
pub(super) async fn watch(
    config: &Cluster,
    members: Arc<Members>,
    local: &LocalStateProbe,
    progress: &Mutex<Progress>,
) {
    if !config.auto_recover {
        return std::future::pending().await;
    }
    let timeout = Duration::from_secs(config.auto_recover_seconds.into());
    // A member without the secret that the heartbeat names does not replace the cluster.
    let digests = config.secrets().map(|secret| digest(secret.as_bytes()));
    let mut watch = Watch::new(members, local.member(), digests.collect(), timeout);
    loop {
        let polled = watch.poll(local.state(), &SystemRandom).await;
        let now = polled
            .inspect_err(|error| tracing::debug!(%error, "cannot check the cluster's heartbeat"))
            .unwrap_or_default();
        let before = std::mem::replace(&mut *progress.lock(), now.clone());
        match &now {
            Progress::StartOver => return,
            Progress::Blocked(obstacle) if now != before => tracing::warn!(
                "the cluster serves nobody, and is not recovered automatically because {obstacle}; if its majority is lost \
                 permanently, use `eider cluster recover`"
            ),
            _ => {}
        }
        sleep(INTERVAL).await;
    }
}

/// Adds the progress of the recovery to the status of a waiting member.
pub(super) fn describe(waiting: String, progress: &Progress) -> String {
    match progress {
        Progress::Silent(left) => format!(
            "{waiting}; automatic recovery is due in {} s",
            left.as_secs()
        ),
        Progress::Blocked(obstacle) => {
            format!("not recovering automatically, because {obstacle}; {waiting}")
        }
        Progress::Idle | Progress::StartOver => waiting,
    }
}

/// Starts renewing the heartbeat. This comes before the rest of the start, so that a slow start is not taken for a lost cluster.
pub(super) fn start_heartbeat(
    setup: &Setup,
    members: Arc<Members>,
    joined: &Joined,
) -> KnownRecovery {
    let recovery = KnownRecovery::default();
    if setup.reloader.current().cluster.auto_recover {
        let renewer = Renewer {
            database: members,
            cluster: ClusterId(joined.run.cluster),
        };
        joined.runtime.spawn(keep_renewing(
            renewer,
            setup.secrets.clone(),
            joined.store.clone(),
            recovery.clone(),
        ));
    }
    recovery
}

async fn keep_renewing(renewer: Renewer, secrets: KeyRing, store: Store, recovery: KnownRecovery) {
    let lease = LeaseCheck::new(store.lease());
    let mut logged = None;
    loop {
        let secret = digest(&secrets.writing());
        let renewal = match lease.is_held() {
            Some(true) => renewer.renew(secret, clock::timestamp()).await,
            _ => Ok(Renewal::Skipped),
        };
        match renewal {
            Ok(Renewal::Stored(heartbeat)) => {
                if let Some(recovered) = heartbeat.recovered() {
                    recovery.get_or_init(|| recovered);
                }
                let state = heartbeat.obstacle().map_or("armed".to_owned(), |why| {
                    format!("not armed, because {why}")
                });
                if logged.as_ref() != Some(&state) {
                    tracing::info!("automatic recovery is {state}");
                    logged = Some(state);
                }
            }
            Ok(Renewal::Replaced(other)) => {
                tracing::error!(
                    "this member is exiting: the database now belongs to another cluster ({other})"
                );
                std::process::exit(EXIT_FENCED);
            }
            Ok(Renewal::Skipped) => {}
            Err(error) => tracing::debug!(%error, "cannot renew the cluster's heartbeat"),
        }
        // Members that renew at the same moment conflict. The jitter keeps one of them from losing every time.
        sleep(INTERVAL - Duration::from_millis(SystemRandom.below(JITTER_MS))).await;
    }
}

/// Keeps the reason why a recovery would be refused up to date, for `eider check`.
pub(super) fn watch_obstacles(member: &Member, members: Arc<Members>) {
    if !member.setup.reloader.current().cluster.auto_recover {
        return;
    }
    let commands = member.cluster_commands.clone();
    let watching = async move {
        loop {
            // The first heartbeat must be written before its absence counts.
            sleep(OBSTACLE_INTERVAL).await;
            if let Ok(obstacle) = eider_cluster::recovery::foreseeable_obstacle(&*members).await {
                *commands.recovery_problem.lock() = obstacle.map(|why| why.to_string());
            }
        }
    };
    let stop = member.setup.lifecycle.soft_stop().clone();
    tasks::spawn(stop.run_until_cancelled_owned(watching));
}

/// Starts the tasks of a serving member. Pins are saved in the database even without `auto_recover`, for manual recovery.
/// With the option, the member also reports a past recovery, and removes failed members that new ones have replaced.
pub(super) fn start_tasks(member: &Arc<Member>, joined: &Joined, recovery: KnownRecovery) {
    let config = member.setup.reloader.current();
    let stop = || member.setup.lifecycle.soft_stop().clone();
    tasks::spawn(stop().run_until_cancelled_owned(saved_pins::keep(member.clone())));
    if config.cluster.auto_recover {
        let reporting = report(member.clone(), ClusterId(joined.run.cluster), recovery);
        tasks::spawn(stop().run_until_cancelled_owned(reporting));
        let delay = Duration::from_secs(config.cluster.remove_stopped_seconds.into());
        let removing = replacement::follow(joined.store.clone(), joined.is_new, delay);
        tasks::spawn(stop().run_until_cancelled_owned(removing));
    }
}

/// Reports the recovery that created this cluster, if any: in the metric behind the alert, and in the audit log.
async fn report(member: Arc<Member>, cluster: ClusterId, recovery: KnownRecovery) {
    let Recovered { lost, at } = loop {
        match recovery.get() {
            Some(recovered) => break *recovered,
            None => sleep(INTERVAL).await,
        }
    };
    member.setup.metrics.on_scrape(move |metrics| {
        let seconds = (clock::timestamp().0 - at.0).max(0) / 1_000_000;
        metrics
            .cluster_recovery_age_seconds
            .set(&[&cluster.to_string()], seconds as f64);
    });
    if at < clock::timestamp().minus_seconds(AUDIT_WITHIN_SECONDS) {
        return;
    }
    let arguments = serde_json::json!({ "cluster": cluster.to_string(), "replaces": ClusterId(lost).to_string() });
    let entry = audit::server_entry("cluster-recover", arguments, at);
    while let Err(error) = member.storage.audit_put(&entry).await
        && retry::should_retry("store an audit entry", &error)
    {
        sleep(INTERVAL).await;
    }
}
