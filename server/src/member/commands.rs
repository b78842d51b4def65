//! The `eider cluster` commands that a running member answers, and the cluster's metrics. A *name* is an account, a room or a
//! remote domain. A *pin* fixes a slot to one member.

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use eider_admin::commands::ClusterCommands;
use eider_admin::commands::StatusFrom;
use eider_admin::operations::cluster::ClusterShow;
use eider_admin::operations::{Operation, Request};
use eider_admin::protocol::{
    ClusterMember, ClusterStatus, Failure, FailureKind, NameHome, Reply, Talker,
};
use eider_base::clock;
use eider_base::metrics::Metrics;
use eider_base::slots::Slot;
use eider_c2s::mirrors::Mirrors;
use eider_cluster::{ClusterSnapshot, KeeperElection, Link, Rebalancer};
use eider_config::ConfigWatch;
use eider_core::peers::Peers;
use eider_xmpp::jid::BareJid;
use futures_util::future::BoxFuture;
use raft_store::ids::MemberId;
use raft_store::{MemberStatus, Role, Status, Store};
use tokio::sync::{OnceCell, mpsc};
use tokio::time::{Instant, timeout};

use super::record;
use super::requests::{self, COMMAND};

/// The timeout for an operation that `ask` runs on another member.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// The timeout for changing a pin, and for the read barrier before the store is saved.
const STORE_TIMEOUT: Duration = Duration::from_secs(20);

/// The length of the list of busiest names.
const BUSIEST: usize = 20;
const STILL_STARTING: &str = "this member has not loaded the slot table yet; try again in a moment";

const SHOW_LOCAL_VIEW: ClusterShow = ClusterShow { seen_here: true };

/// Answers `eider cluster` commands from this member's view of the Raft store and the slot table.
pub struct MemberCommands {
    pub store: Store,
    /// Knows the keeper and the links to other members.
    pub election: Arc<OnceCell<Arc<KeeperElection>>>,
    /// Knows which member serves each slot.
    pub rebalancer: OnceCell<Arc<Rebalancer>>,
    /// Maps names to slots.
    pub peers: Peers,
    /// This member's backup copies of other members' sessions.
    pub mirrors: Arc<Mirrors>,
    pub data_directory: PathBuf,
    pub config: ConfigWatch,
    pub recovery_problem: parking_lot::Mutex<Option<String>>,
}

pub(super) fn failure(error: impl ToString) -> Failure {
    Failure::new(FailureKind::Failed, error.to_string()).hint("eider cluster status")
}

fn member_id(member: &str) -> Result<MemberId, Failure> {
    u64::from_str_radix(member, 16).map(MemberId).map_err(|_| {
        let what = format!("\"{member}\" is not a member id: an id has 16 hexadecimal digits");
        Failure::new(FailureKind::Usage, what).hint("eider cluster status")
    })
}

fn role(role: Role) -> &'static str {
    match role {
        Role::Leader => "leader",
        Role::Voter => "voter",
        Role::Learner => "learner",
        Role::Joining => "joining",
        Role::Dead => "dead",
        Role::Removed => "removed",
    }
}

const ROLES: [Role; 6] = [
    Role::Leader,
    Role::Voter,
    Role::Learner,
    Role::Joining,
    Role::Dead,
    Role::Removed,
];

impl MemberCommands {
    /// Updates the cluster's metrics at every scrape, from this member's view.
    pub fn register_metrics(self: &Arc<Self>, metrics: &Metrics) {
        // Weak, because the metrics must not keep the store alive.
        let cluster_commands = Arc::downgrade(self);
        metrics.on_scrape(move |metrics| {
            let cluster_commands = cluster_commands.upgrade();
            let status = cluster_commands.and_then(|this| Some((this.store.status().ok()?, this)));
            if let Some((status, cluster_commands)) = status {
                cluster_commands.measure(&status, metrics);
            }
        });
    }

    fn measure(&self, status: &Status, metrics: &Metrics) {
        metrics.member.get_or_init(|| status.member.to_string());
        for kind in ROLES {
            let members = status.members.iter().filter(|member| member.role == kind);
            metrics.members(role(kind), members.count() as i64);
        }
        let view = self.local_status(status);
        for member in &view.members {
            if member.role != role(Role::Removed) {
                metrics
                    .cluster_member_up
                    .set(&[&member.member], member.up.into());
            }
        }
        let up = view.members.iter().filter(|member| member.up).count();
        let behind = view.members.iter().filter_map(|member| member.behind).max();
        let own_record = record::of(&self.store, status.member).unwrap_or_default();
        let slots = view
            .members
            .iter()
            .find(|member| member.member == view.member)
            .map(|member| member.slots);
        let is_this_member =
            |member: &Option<String>| i64::from(member.as_ref() == Some(&view.member));
        for (gauge, value) in [
            (&metrics.cluster_members_up, up as i64),
            (
                &metrics.cluster_members_unheard,
                own_record.unheard.len() as i64,
            ),
            (&metrics.cluster_deaths_borne, view.deaths_borne.into()),
            (&metrics.cluster_serves, is_this_member(&view.home)),
            (&metrics.cluster_slots, slots.unwrap_or(0).into()),
            (&metrics.cluster_mirrors, self.mirrors.count() as i64),
            (&metrics.cluster_leads, status.leading.into()),
            (
                &metrics.cluster_behind_entries,
                behind.unwrap_or(0).cast_signed(),
            ),
            (
                &metrics.cluster_store_bytes,
                status.store_bytes.cast_signed(),
            ),
        ] {
            gauge.get_or_create(&[]).set(value);
        }
    }

    /// The link to the leader, if that is another member.
    fn leader(&self, status: &Status) -> Option<Arc<Link>> {
        let mut members = status.members.iter();
        let leader = members.find(|member| status.leader == Some(member.member))?;
        self.link(leader)
    }

    /// The link to another member, if it is running.
    pub(super) fn link(&self, member: &MemberStatus) -> Option<Arc<Link>> {
        let (run, _) = member.run?;
        self.links().into_iter().find(|link| link.peer == run)
    }

    /// The link to the member with this id, or `None` if that is this member.
    pub(super) fn link_to(&self, id: &str) -> Result<Option<Arc<Link>>, Failure> {
        let (id, status) = (member_id(id)?, self.store.status().map_err(failure)?);
        if id == status.member {
            return Ok(None);
        }
        let Some(member) = status.members.iter().find(|member| member.member == id) else {
            let what = format!("this cluster has no member {id}");
            return Err(Failure::new(FailureKind::NotFound, what).hint("eider cluster status"));
        };
        let link = self.link(member);
        link.map(Some)
            .ok_or_else(|| failure(format!("member {id} is down or cannot be reached")))
    }

    /// The links to all other members.
    pub(super) fn links(&self) -> Vec<Arc<Link>> {
        let election = self.election.get();
        election
            .map(|election| election.links())
            .unwrap_or_default()
    }

    /// Parses a name that the operator typed, and returns its canonical form and its slot.
    fn resolve_name(&self, name: &str) -> Result<(String, Slot), Failure> {
        if let Some(slot) = self.peers.named_node(name) {
            return Ok((name.to_owned(), slot));
        }
        let jid = BareJid::parse(name).ok();
        let resolve = |jid: BareJid| self.peers.named(&jid.to_jid());
        jid.and_then(resolve).ok_or_else(|| {
            let what = format!(
                "\"{name}\" is not an account, a room or a remote domain, nor a host with keep_together; use a name such as juliet@example.org"
            );
            Failure::new(FailureKind::Usage, what)
        })
    }

    fn snapshot(&self) -> Option<ClusterSnapshot> {
        self.rebalancer.get()?.snapshot()
    }

    /// The cluster's status as this member sees it, without asking the leader. A member's `run` is the id of its latest process,
    /// and whether that is alive.
    ///
    /// In the result, `home` is the keeper, and `deaths_borne` is the number of voters that may still fail.
    fn local_status(&self, status: &Status) -> ClusterStatus {
        let snapshot = self.snapshot();
        let count_served = |member: &MemberStatus, slots: &mut dyn Iterator<Item = Slot>| {
            let known = snapshot.as_ref().zip(member.run);
            let is_served = |slot: &Slot| {
                known.is_some_and(|(snapshot, (run, _))| snapshot.home(*slot) == run.0)
            };
            slots.filter(is_served).count() as u32
        };
        let pinned_names = |member: MemberId| {
            let pins = snapshot
                .iter()
                .flat_map(|snapshot| snapshot.table.pins.values());
            let pins = pins.filter(|(id, _)| *id == member.0);
            pins.map(|(_, name)| name.clone()).collect()
        };
        let keeper_run = self.election.get().and_then(|election| election.serving());
        let is_keeper = |run: Option<_>| run.is_some_and(|(run, up)| up && keeper_run == Some(run));
        let keeper = status.members.iter().find(|member| is_keeper(member.run));
        let is_up = |run: Option<(_, bool)>| run.is_some_and(|(_, up)| up);
        let has_vote =
            |member: &&raft_store::MemberStatus| matches!(member.role, Role::Leader | Role::Voter);
        let voters = status.members.iter().filter(has_vote);
        let up = voters.clone().filter(|member| is_up(member.run)).count();
        let majority = voters.count() / 2 + 1;
        let members = status.members.iter().map(|member| ClusterMember {
            member: member.member.to_string(),
            address: member.addresses.join(", "),
            zone: member.zone.clone(),
            role: role(member.role).to_owned(),
            up: is_up(member.run),
            behind: member.seen.as_ref().and_then(|seen| seen.behind_entries),
            about: record::of(&self.store, member.member),
            slots: count_served(member, &mut Slot::of_names()),
            domain_slots: count_served(member, &mut Slot::of_domains()),
            pinned: pinned_names(member.member),
        });
        let cluster = status.founding_status.cluster;
        let mut view = ClusterStatus {
            cluster: cluster.map(|id| id.to_string()).unwrap_or_default(),
            member: status.member.to_string(),
            home: keeper.map(|member| member.member.to_string()),
            leader: status.leader.map(|leader| leader.to_string()),
            deaths_borne: up.saturating_sub(majority) as u32,
            next: status.next_step.clone(),
            members: members.collect(),
        };
        // Two voters that cannot reach each other do not count together toward a majority.
        let is_voter = |member: &ClusterMember| member.role == role(Role::Voter);
        let broken_links = view.broken_links().into_iter();
        let broken_links = broken_links.filter(|(a, b)| is_voter(a) && is_voter(b));
        view.deaths_borne = view
            .deaths_borne
            .saturating_sub(broken_links.count() as u32);
        view
    }
}

/// Runs an operation on another member. Returns `None` if it fails or gets no answer.
pub(super) async fn ask<O: Operation>(link: &Link, operation: O) -> Option<O::Output> {
    let request = Request::new(operation);
    let (replies, mut answers) = mpsc::channel(1);
    let wire = link.open(requests::purpose(COMMAND, &[]));
    let asking = requests::command(wire, &request, &replies);
    let answer = async { tokio::join!(asking, answers.recv()).1 };
    match timeout(ANSWER_TIMEOUT, answer).await {
        Ok(Some(Reply::Done { result })) => serde_json::from_value(result).ok(),
        _ => None,
    }
}

impl ClusterCommands for MemberCommands {
    fn recovery_problem(&self) -> Option<String> {
        self.recovery_problem.lock().clone()
    }

    fn status(&self, from: StatusFrom) -> BoxFuture<'_, Result<ClusterStatus, Failure>> {
        Box::pin(async move {
            let status = self.store.status().map_err(failure)?;
            let mut view = self.local_status(&status);
            // Only the leader knows its next membership change (`next`), and how many log entries each member lacks (`behind`).
            if from == StatusFrom::Leader
                && let Some(link) = self.leader(&status)
                && let Some(leader) = ask(&link, SHOW_LOCAL_VIEW).await
            {
                view.next = leader.next;
                for member in &mut view.members {
                    let leaders_view = leader
                        .members
                        .iter()
                        .find(|other| other.member == member.member);
                    member.behind = leaders_view.and_then(|other| other.behind);
                }
            }
            Ok(view)
        })
    }

    fn remove<'a>(&'a self, member: Option<&'a str>) -> BoxFuture<'a, Result<(), Failure>> {
        Box::pin(async move {
            let Some(member) = member else {
                let own = self.store.status().map_err(failure)?.member;
                return self.remove_member(own).await;
            };
            self.remove_member(member_id(member)?).await
        })
    }

    /// Pins the slot of the name `typed` to `member`, or unpins it if that is `None`. The table maps each pinned slot to the
    /// member's id and the pinned name.
    fn pin<'a>(
        &'a self,
        typed: &'a str,
        member: Option<&'a str>,
    ) -> BoxFuture<'a, Result<(), Failure>> {
        Box::pin(async move {
            // A pin can be removed even if its name no longer resolves: a pinned host may have been erased, and added again
            // without `keep_together`.
            let stale_pin = || {
                let mut pins = self.snapshot()?.table.pins.into_iter();
                let (slot, (_, name)) = pins.find(|(_, pin)| member.is_none() && pin.1 == typed)?;
                Some((name, slot))
            };
            let (name, slot) = self
                .resolve_name(typed)
                .or_else(|error| stale_pin().ok_or(error))?;
            let member = member.map(member_id).transpose()?;
            let (rebalancer, snapshot) = self
                .rebalancer
                .get()
                .zip(self.snapshot())
                .ok_or_else(|| failure(STILL_STARTING))?;
            if let Some(member) = member {
                if slot == Slot::KEEPER {
                    let what = format!(
                        "{name} belongs to a component or a service, which cannot be pinned"
                    );
                    return Err(Failure::new(FailureKind::Usage, what));
                }
                if !snapshot.is_spread() {
                    let what = "one member has all slots: cluster.spread is off";
                    return Err(failure(what));
                }
                if snapshot
                    .live_runs
                    .values()
                    .all(|live_run| live_run.member != member.0)
                {
                    let what = format!("member {member} is down or does not exist");
                    return Err(
                        Failure::new(FailureKind::NotFound, what).hint("eider cluster status")
                    );
                }
                snapshot.table.check_pin(&name).map_err(failure)?;
            }
            // Find an existing pin by name: if its host was removed, the name now maps to a different slot.
            let bare = BareJid::parse(typed).map(|bare| bare.to_string()).ok();
            let changed = rebalancer.change(STORE_TIMEOUT, |table| {
                let existing = table
                    .pins
                    .iter()
                    .find(|(_, pin)| Some(&pin.1) == bare.as_ref());
                let pinned = existing.map_or(slot, |(pinned, _)| *pinned);
                table.pins.remove(&pinned);
                table
                    .pins
                    .extend(member.map(|member| (slot, (member.0, name.clone()))));
            });
            let failed = || failure("timed out waiting for the members to confirm the change");
            changed.await.then_some(()).ok_or_else(failed)
        })
    }

    fn homes(&self, names: &[String]) -> Result<Vec<NameHome>, Failure> {
        let snapshot = self.snapshot().ok_or_else(|| failure(STILL_STARTING))?;
        let home = |name: &String| {
            let (name, slot) = self.resolve_name(name)?;
            let home = snapshot.live_runs.get(&snapshot.home(slot));
            Ok(NameHome {
                name,
                slot: slot.index() as u32,
                member: home.map(|home| MemberId(home.member).to_string()),
            })
        };
        names.iter().map(home).collect()
    }

    fn member_of(&self, run: u64) -> Option<String> {
        let members = self.store.status().ok()?.members;
        let has_run = |member: &&MemberStatus| member.run.is_some_and(|(last, _)| last.0 == run);
        Some(members.iter().find(has_run)?.member.to_string())
    }

    /// The names that send or receive the most messages between members. `others` are the rates (per second) that the other
    /// members have counted.
    fn busiest(&self, others: Vec<(String, f64)>) -> Result<Vec<Talker>, Failure> {
        let mut rates = HashMap::<String, f64>::new();
        for (name, rate) in others.into_iter().chain(self.peers.top_talkers()) {
            if let Ok((name, _)) = self.resolve_name(&name) {
                *rates.entry(name).or_default() += rate;
            }
        }
        let mut rates = Vec::from_iter(rates);
        rates.sort_by(|a, b| b.1.total_cmp(&a.1));
        let (names, rates): (Vec<_>, Vec<_>) = rates.into_iter().take(BUSIEST).unzip();
        let talker = |(home, per_second)| Talker { home, per_second };
        Ok(self
            .homes(&names)?
            .into_iter()
            .zip(rates)
            .map(talker)
            .collect())
    }

    fn save(&self) -> BoxFuture<'_, Result<PathBuf, Failure>> {
        Box::pin(async move {
            let deadline = Instant::now() + STORE_TIMEOUT;
            self.store.read_barrier(deadline).await.map_err(failure)?;
            let seconds = clock::timestamp().0 / 1_000_000;
            let name = PathBuf::from(format!("saved-{seconds}"));
            self.store.save_snapshot(&name).await.map_err(failure)?;
            Ok(eider_cluster::directory(&self.data_directory).join(name))
        })
    }
}
