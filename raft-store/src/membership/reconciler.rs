//! The leader's task that changes the Raft membership. It makes one change at a time, and only after a quorum has confirmed that
//! this member still leads.
//!
//! The *Raft membership* lists the voters and the learners. Separately, each member is *registered* in the replicated state: its
//! *row* there names its latest run.
//!
//! Each *pass* collects an `Observation` and turns it into a *view*, which is what the leader knows about all members. From the
//! view, `next_step` derives the one change to make, called a *step*. A member is *steady* while it responds and is caught up.
//!
//! In openraft, a voter change is two entries within one call that has no deadline. The first entry creates a *joint
//! configuration* of the old and the new voters, which remains if the leader fails before the second. Each change therefore runs
//! in its own task, which later terms do not wait for. Every pass first checks for a joint configuration, and completes it by
//! repeating the change.
//!
//! A removal has three stages. Normally the member first leaves the Raft membership. Its lease is then no longer renewed, so that
//! its run is declared dead. Finally, `Step::Remove` marks it as removed for ever.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::step::{Next, Step, may_vote, next_step};
use super::view::{Rules, View};
use super::view_builder::{Observation, ViewBuilder};
use crate::entry::InternalCommand;
use crate::ids::MemberId;
use crate::leadership_transfer::HandOver;
use crate::leases::Leases;
use crate::limits::Limits;
use crate::link::messages::{NotServed, Removing};
use crate::proposer::Queue;
use crate::raft::core::Core;
use crate::waiters::Waiters;

const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The delay after a failed change.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// A removal is abandoned unless its request is repeated within this time.
const REMOVAL_REQUEST_TTL: Duration = Duration::from_secs(10);
const MAX_PENDING_REMOVALS: usize = 64;
/// The timeout for transferring leadership before the leader leaves.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(2);

/// A handle to the membership reconciler. Clones share their state.
#[derive(Clone)]
pub(crate) struct Reconciler(Arc<Shared>);

struct Shared {
    core: Core,
    /// The queue of commands that are proposed to the log.
    queue: Queue,
    /// Transfers the leadership to another voter.
    hand_over: HandOver,
    leases: Leases,
    /// The thresholds for changes, such as how long a learner must be steady before it may vote.
    rules: Rules,
    limits: Limits,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    view_builder: ViewBuilder,
    /// The latest view of the cluster, and the term in which it was built.
    latest_view: Option<(u64, View)>,
    next_step_text: String,
    /// When the removal of each member was last requested. Times here are readings of the core's clock.
    leaving: BTreeMap<MemberId, Duration>,
    /// After a failed change, the time before which no other is started.
    paused_until: Duration,
    /// This member was the only voter and is handing that role to another. No other change may start meanwhile.
    is_passing_vote: bool,
    /// The term of the change in progress, and a receiver for its completion.
    change_in_progress: Option<(u64, oneshot::Receiver<()>)>,
}

impl Reconciler {
    pub(crate) fn new(
        core: Core,
        queue: Queue,
        hand_over: HandOver,
        leases: Leases,
        rules: Rules,
        limits: Limits,
    ) -> Self {
        Self(Arc::new(Shared {
            core,
            queue,
            hand_over,
            leases,
            rules,
            limits,
            state: Mutex::default(),
        }))
    }

    /// A description of the next step for operators. Only the leader has one.
    pub(crate) fn next_step_text(&self) -> Option<String> {
        let leads = self.0.core.is_leading();
        leads.then(|| self.0.state.lock().next_step_text.clone())
    }

    /// The latest view of the cluster, if this member is the leader.
    pub(crate) fn latest_view(&self) -> Option<View> {
        let leadership = self.0.core.leadership();
        let state = self.0.state.lock();
        let view = state.latest_view.as_ref();
        let view = view.filter(|(term, _)| leadership.leading && *term == leadership.term);
        view.map(|(_, view)| view.clone())
    }

    /// Requests the removal of `member`. The request expires unless it is repeated.
    pub(crate) fn remove(&self, member: MemberId) -> Removing {
        let core = &self.0.core;
        let rows = core.machine().members();
        if rows.is_removed(member) {
            return Removing::Removed;
        }
        if !core.is_leading() {
            return Removing::Not(NotServed::NotLeader(core.leader()));
        }
        // Until it has a view in this term, the leader treats every member as known, because a new leader may not have applied
        // the member's registration yet.
        let known = self
            .latest_view()
            .is_none_or(|view| view.members.contains_key(&member));
        if !known {
            return Removing::Unknown;
        }
        let now = core.clock().now();
        let mut state = self.0.state.lock();
        if state.leaving.len() >= MAX_PENDING_REMOVALS && !state.leaving.contains_key(&member) {
            return Removing::Not(NotServed::Busy);
        }
        state.leaving.insert(member, now);
        Removing::Wanted
    }

    /// Whether a member is being removed and has already left the Raft membership. It may not register a new run.
    pub(crate) fn is_removing(&self, member: MemberId) -> bool {
        let rules = &self.0.rules;
        let view = self.latest_view();
        view.is_some_and(|view| !view.is_in_membership(member) && view.is_departing(member, rules))
    }

    /// If this member is the only voter, returns the first of `candidates` that could take over its vote: a learner that may vote
    /// and is steady now. `steady` is the time for which it has been so.
    pub(crate) fn successor(&self, candidates: &[MemberId]) -> Option<MemberId> {
        let view = self.latest_view()?;
        let is_alone = self.0.core.membership().all_voters().len() == 1;
        let is_eligible = |id: &MemberId| {
            may_vote(&view, &self.0.rules, *id) && !view.members[id].steady.is_zero()
        };
        candidates
            .iter()
            .copied()
            .filter(|_| is_alone)
            .find(is_eligible)
    }

    /// Makes `to` a second voter and then the leader. The new leader then demotes this member to a learner.
    pub(crate) async fn pass_vote(&self, to: MemberId, deadline: Instant) {
        let core = &self.0.core;
        self.0.state.lock().is_passing_vote = true;
        let passing = async {
            while core.is_leading() {
                let voters = BTreeSet::from([core.member(), to]);
                // `voters` of the membership is a list of sets, with two during a joint configuration. This is therefore true
                // only if an earlier attempt has completed the change.
                let is_voter = core.membership().voters == [voters.clone()];
                if (is_voter || core.replace_voters(voters).await.is_ok())
                    && self.0.hand_over.run(Some(to), deadline).await.is_ok()
                {
                    break;
                }
                self.sleep().await;
            }
        };
        // A joint configuration that is left behind is finished by the next leader.
        let _ = tokio::time::timeout_at(deadline, passing).await;
        self.0.state.lock().is_passing_vote = false;
    }

    /// Reconciles the membership whenever this member is the leader, until the store closes.
    pub(crate) async fn run(self, waiters: Waiters) {
        let work = async {
            loop {
                if self.0.core.wait_leading(&waiters).await {
                    self.reconcile_once().await;
                }
                self.sleep().await;
            }
        };
        tokio::select! {
            biased;
            () = pin!(waiters.closed()) => {}
            () = work => {}
        }
    }

    async fn sleep(&self) {
        tokio::time::sleep(self.0.core.clock().wait(POLL_INTERVAL)).await;
    }

    /// Runs one reconciliation pass, which starts at most one step.
    async fn reconcile_once(&self) {
        let Some((term, next)) = self.plan() else {
            return;
        };
        let Next::Do(step, reason) = next else {
            return;
        };
        if self.is_busy(term) {
            return;
        }
        // The view may be stale, because another leader may have changed the membership. `read_index` has a quorum confirm that
        // this member still leads. Once the log is applied up to that index, the step is planned again, and it is taken only if
        // it is the same.
        let core = &self.0.core;
        let Ok(index) = core.read_index().await else {
            return;
        };
        if !core.machine().wait_applied(index).await {
            return;
        }
        if self.plan() != Some((term, Next::Do(step.clone(), reason))) || self.is_busy(term) {
            return;
        }
        tracing::info!(%step, reason, "changing the membership");
        let (done, finished) = oneshot::channel();
        self.0.state.lock().change_in_progress = Some((term, finished));
        let this = self.clone();
        // The task is not cancelled on loss of leadership, because that could interrupt a change between its two entries.
        core.tasks().spawn(async move {
            this.execute(&step, term).await;
            // The receiver may have been dropped.
            let _ = done.send(());
        });
    }

    /// Whether a change in this term is still running or has just failed, or a leadership transfer is in progress.
    fn is_busy(&self, term: u64) -> bool {
        let mut state = self.0.state.lock();
        let is_running = match &mut state.change_in_progress {
            Some((started_in, finished)) if *started_in == term => {
                matches!(
                    finished.try_recv(),
                    Err(oneshot::error::TryRecvError::Empty)
                )
            }
            _ => false,
        };
        if !is_running {
            state.change_in_progress = None;
        }
        let is_paused = self.0.core.clock().now() < state.paused_until;
        is_running || is_paused || state.is_passing_vote || self.0.hand_over.is_under_way()
    }

    /// Carries out a step as the leader of `term`. A failure pauses further changes for `RETRY_DELAY`.
    async fn execute(&self, step: &Step, term: u64) {
        let core = &self.0.core;
        let result = match step {
            Step::Finish(voters) | Step::Voters(voters) => {
                core.replace_voters(voters.clone()).await.map_err(text)
            }
            Step::AddLearner(id) => core.add_learner(*id).await.map_err(text),
            Step::RemoveLearner(id) => core.remove_learner(*id).await.map_err(text),
            Step::HandOver(to) => {
                let deadline = Instant::now() + core.clock().wait(TRANSFER_TIMEOUT);
                let done = self.0.hand_over.run(Some(*to), deadline).await;
                done.map(|_| ()).map_err(text)
            }
            Step::Remove(id) => self.command(term, InternalCommand::Remove(*id)),
            Step::Format(to) => self.command(term, InternalCommand::Format(*to)),
        };
        match result {
            Ok(()) => tracing::info!(%step, "the membership has changed"),
            Err(error) => {
                tracing::warn!(%step, error, "the membership change failed");
                self.0.state.lock().paused_until = core.clock().now() + RETRY_DELAY;
            }
        }
    }

    /// Queues a command that is proposed only in `term`. Does not wait for it: if it is lost, a later pass plans it again.
    fn command(&self, term: u64, command: InternalCommand) -> Result<(), String> {
        self.0.queue.command_of(term, command).map_err(text)
    }

    /// Updates the view, and returns the current term and the next step. Returns `None` if this member is not the leader.
    fn plan(&self) -> Option<(u64, Next)> {
        let core = &self.0.core;
        let leadership = core.leadership();
        let term = leadership.leading.then_some(leadership.term)?;
        let now = core.clock().now();
        let mut state = self.0.state.lock();
        let (members, rows) = (core.membership().members(), core.machine().members());
        // A request for removal expires unless it is repeated. But if the member has left the Raft membership and is still
        // registered, the request stays, so that a removal that is half done gets finished.
        let has_left = |id: &MemberId| !members.contains(id) && rows.get(*id).is_some();
        let is_recent = |at: &Duration| now.saturating_sub(*at) <= REMOVAL_REQUEST_TTL;
        state.leaving.retain(|id, at| is_recent(at) || has_left(id));
        let leaving = state.leaving.keys().copied().collect();
        let sample = self.observe(term, now, leaving);
        let view = state.view_builder.view(&sample, &self.0.rules);
        let next = next_step(&view, &self.0.rules);
        // `runs_to_end` lists the members that are being removed and have left the Raft membership, but whose run is still live.
        // `condemn` refuses that run's lease renewals, so that it is declared dead when its lease expires.
        for member in view.runs_to_end(&self.0.rules) {
            if let Some(row) = sample.rows.get(member) {
                self.0.leases.condemn(term, row.incarnation);
            }
        }
        state.next_step_text = next.to_string();
        state.latest_view = Some((term, view));
        Some((term, next))
    }

    /// Collects the facts from which a view is built.
    fn observe(&self, term: u64, now: Duration, leaving: BTreeSet<MemberId>) -> Observation {
        let core = &self.0.core;
        let membership = core.membership();
        let machine = core.machine();
        let members = membership.members();
        let answered = members
            .iter()
            .filter_map(|id| Some((*id, core.last_answer(*id)?)));
        Observation {
            now,
            term,
            leader: core.member(),
            // The latest membership is known to be committed if the state machine has applied its entry.
            committed: machine.membership_id() == membership.id,
            answered: answered.collect(),
            membership,
            rows: machine.members(),
            // The index up to which each member's log matches the leader's.
            matched: core.progress(),
            connected: core.link().peers().iter().map(|peer| peer.member).collect(),
            barred: core.barred(),
            leaving,
            // The members that have announced a planned stop.
            stopping: super::stopping::announced(core),
            last: core.last().map_or(0, |last| last.index),
            // Lets the view measure a member's lag in bytes as well as in entries.
            written_bytes: core.log().counters().bytes,
            // The cluster's data format, and the highest one that this build reads. `Step::Format` raises the first when all
            // members support a higher one.
            format: machine.cluster_format(),
            format_known: self.0.limits.format_known,
        }
    }
}

fn text(error: impl std::fmt::Display) -> String {
    error.to_string()
}
