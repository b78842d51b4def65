//! Rotates the join secret, and refuses one that the cluster cannot use.
//!
//! A rotation has three stages, and each can be interrupted at any point:
//!
//! 1. Members list the new secret and the old one. They read with both, and write with the old one.
//! 2. A member that sees the new secret first in the record of every other member writes with it from then on (`choice`).
//! 3. Once all do, one member encrypts the stored data again, and the cluster's CA last (`reseal`).
//!
//! A member refuses secrets that cannot open the CA. Because the CA comes last, that also keeps the old secret listed for as long
//! as stored data needs it. `founding` keeps that order in a cluster that is created during a rotation.

mod choice;
mod founding;
mod reseal;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use aws_lc_rs::hmac;
use eider_admin::member_record::JoinSecrets;
use eider_base::{clock, tasks};
use eider_cluster::Joined;
use eider_config::{Cluster, Config, Problem};
use eider_net::stream::StreamParts;
use eider_storage::Members;
use eider_tls::KeyRing;
use parking_lot::Mutex;
use raft_store::transport::TcpTransport;
use raft_store::{Role, Store};
use tokio::time::{Instant, sleep};

use self::choice::{LastUse, choose};
pub(super) use self::founding::FoundingSecret;
use super::record_cache::RecordCache;
use super::{Member, record};
use crate::server::{Error, Setup};

/// The file in the data directory with the [`LastUse`].
const FILE: &str = "join-secret-in-use";
/// How often a member with two secrets looks at the others.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
const RETRY_DELAY: Duration = Duration::from_secs(10);
/// How long a member that refuses to start may take to hand over the leadership.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);

/// Identifies a secret in the database's heartbeat.
pub(super) fn digest(secret: &[u8]) -> Vec<u8> {
    let key = hmac::Key::new(hmac::HMAC_SHA256, secret);
    hmac::sign(&key, b"eider cluster heartbeat")
        .as_ref()
        .to_vec()
}

/// Identifies a secret in the members' records.
fn name(secret: &str) -> String {
    let digest = digest(secret.as_bytes());
    digest[..8]
        .iter()
        .map(|byte| format!("{byte:02x}"))
        .collect()
}

/// Notes that a member is new before it gets any state. Its second start would otherwise look like an upgrade from 0.6.0.
pub(super) fn note_if_new(config: &Config) -> Result<(), Error> {
    let directory = eider_cluster::directory(&config.data_directory);
    if !directory.join(eider_cluster::MEMBER).exists() {
        LastUse::NEW_MEMBER.write(&config.data_directory.join(FILE))?;
    }
    Ok(())
}

/// A member's join secrets, and the choice of the one that writes.
pub(super) struct Rotation {
    store: Store,
    port: Arc<TcpTransport>,
    ring: KeyRing,
    cluster_id: [u8; 16],
    file: PathBuf,
    records: RecordCache,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The section with the secrets that are in effect.
    cluster: Cluster,
    report: JoinSecrets,
    last_use: Option<LastUse>,
}

impl Rotation {
    /// Puts the member's secrets into effect, now and after each reload.
    pub async fn start(
        setup: &Setup,
        members: &Members,
        joined: &Joined,
    ) -> Result<Arc<Rotation>, Error> {
        let reloader = &setup.reloader;
        let file = reloader.current().data_directory.join(FILE);
        let mut last_use = LastUse::read(&file);
        let cluster_id = joined.run.cluster;
        let is_of_another = |last: &LastUse| last.cluster != Some(cluster_id);
        if joined.is_new || last_use.as_ref().is_some_and(is_of_another) {
            let switch_at = founding::switch_at(members, joined).await?;
            last_use.get_or_insert(LastUse::NEW_MEMBER).switch_at = switch_at;
        }
        let rotation = Arc::new(Rotation {
            store: joined.store.clone(),
            port: joined.port.clone(),
            ring: setup.secrets.clone(),
            cluster_id,
            file,
            records: RecordCache::default(),
            state: Mutex::new(State {
                last_use,
                ..State::default()
            }),
        });
        let started = reloader.with_config_locked(|config| {
            // Weak, because the reloader must not keep the store and its port open.
            let (judging, applying) = (Arc::downgrade(&rotation), Arc::downgrade(&rotation));
            reloader.refuse_if(move |config| judging.upgrade()?.objection(&config.cluster));
            reloader.before_publish(move |config| {
                let problem = applying
                    .upgrade()
                    .and_then(|rotation| rotation.reload(&config.cluster));
                Vec::from_iter(problem)
            });
            rotation.apply(&mut rotation.state.lock(), &config.cluster)
        });
        if let Err(reason) = started {
            let _ = joined.store.drain(Instant::now() + DRAIN_TIMEOUT).await;
            return Err(Error::JoinSecret(reason));
        }
        Ok(rotation)
    }

    /// The part of this member's record.
    pub fn report(&self) -> JoinSecrets {
        self.state.lock().report.clone()
    }

    /// Why a reload to this section must fail.
    fn objection(&self, cluster: &Cluster) -> Option<Problem> {
        let state = self.state.lock();
        if !cluster.is_on() || cluster.secrets().eq(state.cluster.secrets()) {
            return None;
        }
        Some(Problem {
            place: "the running cluster".to_owned(),
            key: "cluster.join_secret".to_owned(),
            value: String::new(),
            what: self.assess(&state, cluster).err()?,
        })
    }

    /// Applies a reloaded section. Returns a problem that has arisen since [`Rotation::objection`].
    fn reload(&self, cluster: &Cluster) -> Option<String> {
        let mut state = self.state.lock();
        if cluster.secrets().eq(state.cluster.secrets()) {
            return None;
        }
        let reason = self.apply(&mut state, cluster).err()?;
        Some(Error::JoinSecret(reason).to_string())
    }

    /// Follows the other members and the CA.
    fn refresh(&self) {
        let mut state = self.state.lock();
        let cluster = state.cluster.clone();
        if let Err(reason) = self.apply(&mut state, &cluster) {
            // Another member has encrypted the CA with a secret that this one lacks, or the store has just failed.
            tracing::debug!("cluster.join_secret {reason}");
            if let Ok(None) = self.authority(&cluster) {
                state.report.authority = None;
            }
        }
    }

    /// What the other members report. An entry is `None` if the member is down, is starting, or runs 0.6.0.
    fn others(&self) -> Result<Vec<Option<JoinSecrets>>, raft_store::Error> {
        let status = self.store.status()?;
        let others = status.members.iter();
        let others = others.filter(|one| one.member != status.member && one.role != Role::Removed);
        let report = |member| {
            record::cached(&self.store, &self.records, member)?
                .join_secrets
                .clone()
        };
        Ok(others.map(|one| report(one.member)).collect())
    }

    /// The position of the secret that opens the CA.
    fn authority(&self, cluster: &Cluster) -> Result<Option<usize>, String> {
        let found = self.port.authority_secret(&cluster.parsed_secrets()?);
        found.map_err(unverifiable)
    }

    /// What this member would report with these secrets, or why it refuses them.
    fn assess(&self, state: &State, cluster: &Cluster) -> Result<JoinSecrets, String> {
        let listed: Vec<_> = cluster.secrets().map(name).collect();
        let authority = self.authority(cluster)?.map(|at| listed[at].clone());
        let others = self.others().map_err(unverifiable)?;
        let switch_at = state.last_use.as_ref().and_then(|last| last.switch_at);
        let awaits_members = authority.as_ref() != listed.first()
            && switch_at.is_some_and(|at| clock::timestamp().0 < at);
        let in_use = choose(
            &listed,
            authority.as_ref(),
            state.last_use.as_ref(),
            &others,
            awaits_members,
        );
        let in_use = in_use.map_err(|refusal| refusal.to_string())?;
        let is_same = listed == state.report.listed;
        let old_logins = if is_same {
            state.report.old_logins.clone()
        } else {
            None
        };
        Ok(JoinSecrets {
            listed,
            in_use,
            authority,
            awaits_members,
            old_logins,
        })
    }

    fn apply(&self, state: &mut State, cluster: &Cluster) -> Result<(), String> {
        let report = self.assess(state, cluster)?;
        if report.listed != state.report.listed {
            let secrets = founding::with_first(cluster, report.authority.as_deref());
            self.port.accept_secrets(secrets?);
            state.cluster.clone_from(cluster);
        }
        let (writing, reading): (Vec<_>, Vec<_>) = cluster
            .secrets()
            .partition(|secret| name(secret) == report.in_use);
        self.ring.set(
            writing[0].as_bytes(),
            reading.into_iter().map(str::as_bytes),
        );
        if report.in_use != state.report.in_use && !state.report.in_use.is_empty() {
            tracing::info!("this member now uses the new join secret");
        }

        let last_use = LastUse::of(&report, state.last_use.as_ref(), self.cluster_id);
        if state.last_use.as_ref() != Some(&last_use)
            && let Err(error) = last_use.write(&self.file)
        {
            tracing::warn!("cannot note which join secret is in use: {error}");
        }
        (state.report, state.last_use) = (report, Some(last_use));
        Ok(())
    }
}

fn unverifiable(error: impl std::fmt::Display) -> String {
    format!("cannot be compared with the cluster's now ({error}); try again")
}

/// Starts the task that advances a rotation. It waits for a reload while there is none.
pub(super) fn start_task(member: &Arc<Member>, streams: &StreamParts) {
    let (rotation, mut config) = (member.rotation.clone(), member.setup.reloader.watch());
    let mut resealer = reseal::Resealer::new(member, streams);
    let follow = async move {
        loop {
            config.mark_unchanged();
            rotation.refresh();
            let report = rotation.report();
            if report.listed.len() == 1 && report.authority.is_some() {
                resealer.forget();
                if config.changed().await.is_err() {
                    return;
                }
                continue;
            }
            if let Err(error) = resealer.advance(&report).await {
                tracing::warn!("the rotation of the join secret is delayed: {error}");
                sleep(RETRY_DELAY).await;
            }
            sleep(POLL_INTERVAL).await;
        }
    };
    tasks::spawn(streams.stop.clone().run_until_cancelled_owned(follow));
}
