//! One hook on this member: its definition, its tasks, and the record of its calls.
//!
//! A hook is a program outside the server, its *target*, that is notified of events or, as a *filter*, asked to allow actions. It
//! is either *configured* in the configuration file, or *added* at run time and stored in the database.
//!
//! A hook has up to two queues, each with its own send loop. Events about stored changes wait in the database, and in a cluster
//! only the keeper sends them. All other events wait in the memory of the member on which they happened.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use eider_base::metrics::Metrics;
use eider_base::tasks;
use eider_base::waiting::{self, Line};
use eider_config::{Config, Hook, HookApi, HookEventKind};
use eider_net::access::grants::{GrantProblem, Grants};
use eider_storage::HookEvent;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore, watch};
use tokio_util::sync::CancellationToken;

use super::Shared;
use super::added::Added;
use super::breaker::Breaker;
use super::clocks::Clocks;
use super::send_loop::{self, Memory, Queue};
use super::target::{CallError, Target};
use crate::peers::payload::HookState;

/// Everything that determines how a hook runs. If it changes, the hook is restarted.
#[derive(Debug, Clone, PartialEq)]
pub struct Definition {
    pub hook: Hook,
    /// The name under which its events are stored.
    pub queue: String,
    /// The restrictions on its target. Only hooks that were added at run time have any.
    pub limits: Option<HookApi>,
    /// The name of whoever added it, if that is known.
    pub created_by: Option<String>,
    /// Set while its creator lacks the right to add it. Its events then wait, and its target is not called.
    pub paused: Option<GrantProblem>,
}

impl Definition {
    /// The configured hooks, and the added ones. A configured hook replaces one of its name that was added for the whole server.
    pub(super) fn all(config: &Config, added: &[Added]) -> Vec<Definition> {
        let configured = config.hooks.iter().map(|hook| Definition {
            hook: hook.clone(),
            // A bot must not get the events that were stored for this name under another configuration.
            queue: match &hook.account {
                Some(account) => format!("{}/{account}", hook.name),
                None => hook.name.clone(),
            },
            limits: None,
            created_by: None,
            paused: None,
        });
        let grants = Grants::new(config);
        let now = eider_base::clock::timestamp();
        let added = added.iter().filter_map(|added| {
            // A name that was already taken is stored as `NAME@HOST`, or as `NAME@` for the whole server.
            let (mut hook, name) = (added.hook(), added.name.trim_end_matches('@'));
            if config.hooks.iter().any(|other| other.name == name) {
                // A configured hook has this name too, but metrics and the log need unique names. A host's hook therefore becomes
                // `NAME@HOST`. A hook for the whole server has no host, so the `?` leaves it out.
                hook.name = format!("{name}@{}", added.hosts.first()?);
            }
            let host = added.hosts.first().map(String::as_str);
            let verdict = grants.check_integration(&added.rights, "hooks:write", host, now);
            Some(Definition {
                created_by: added.creator.as_ref().map(|creator| creator.name.clone()),
                paused: verdict.err(),
                hook,
                queue: added.queue.clone(),
                limits: Some(config.hook_api.clone()),
            })
        });
        configured.chain(added).collect()
    }

    /// The host for which it was added. Configured hooks belong to the operator, whichever hosts they name.
    pub fn tenant(&self) -> Option<&str> {
        // Only added hooks have `limits`.
        self.limits.as_ref()?;
        self.hook.hosts.first().map(String::as_str)
    }

    /// Whether any of its events can be stored in the database.
    pub(super) fn has_stored_events(&self) -> bool {
        use HookEventKind::{
            Account, Message, OfflineMessage, Report, RoomMember, RoomMessage, Transfer,
        };
        let mut events = self.hook.events.iter();
        events.any(|kind| {
            matches!(
                kind,
                Message | OfflineMessage | RoomMessage | RoomMember | Account | Report | Transfer
            )
        })
    }
}

/// The result of a call or an event, for the metrics. `Allowed` and `Refused` are the answers of filters, and `Overloaded` counts
/// the actions for which a filter had no capacity. `Dropped` counts events that did not fit into the memory queue.
#[derive(Debug, Clone, Copy)]
pub(super) enum Outcome {
    Accepted,
    Allowed,
    Refused,
    Failed,
    Dropped,
    Overloaded,
}

/// The metric labels of the outcomes, in their order.
const OUTCOMES: [&str; 6] = [
    "accepted",
    "allowed",
    "refused",
    "failed",
    "dropped",
    "overloaded",
];

/// The queue and counters of a hook, which survive when it is restarted with other options.
#[derive(Default)]
pub(super) struct State {
    pub(super) memory: Mutex<Memory>,
    /// Notified when an event was added to `memory`.
    pub(super) queued: Notify,
    /// Notified when this member has stored an event.
    pub(super) stored: Notify,
    counts: [AtomicU64; OUTCOMES.len()],
}

/// A hook that has been started.
pub struct Running {
    pub definition: Definition,
    pub(super) state: Arc<State>,
    pub(super) stop: CancellationToken,
    pub(super) target: Target,
    /// One permit for each event that is being sent. No client waits for these, so the wait needs no limit.
    pub(super) event_places: Semaphore,
    /// Separate, so that no sender waits behind a backlog of events.
    pub(super) filter_places: Line,
    pub(super) clocks: Clocks,
    pub(super) breaker: watch::Sender<Breaker>,
    /// Whether the last call failed.
    pub(super) is_failing: AtomicBool,
    /// The time of the last failure, in microseconds since 1970, and its cause.
    last_error: Mutex<Option<(i64, String)>>,
}

impl Running {
    /// Starts the hook, and its send loops unless it is paused. `before` is the instance that it replaces, whose `State` it
    /// keeps.
    pub(super) fn start(
        shared: &Arc<Shared>,
        definition: Definition,
        before: Option<&Running>,
    ) -> Arc<Running> {
        let stop = shared.stop.child_token();
        let (name, places) = (&definition.hook.name, definition.hook.concurrent_calls);
        let running = Arc::new(Running {
            target: Target::start(shared, &definition, &stop),
            event_places: Semaphore::new(places as usize),
            filter_places: Line::new(
                waiting::Queue::Hook,
                name,
                places as usize,
                waiting::WAIT_MAX,
            ),
            clocks: Clocks::default(),
            breaker: watch::Sender::new(Breaker::new(places)),
            definition,
            state: before.map(|old| old.state.clone()).unwrap_or_default(),
            stop,
            is_failing: AtomicBool::new(false),
            last_error: Mutex::default(),
        });
        if let Some(problem) = running.pause_reason() {
            tracing::warn!(hook = running.definition.hook.name, "{problem}");
            return running;
        }
        let stored = running
            .definition
            .has_stored_events()
            .then_some(Queue::Database);
        for queue in stored.into_iter().chain([Queue::Memory]) {
            let work = send_loop::run(shared.clone(), running.clone(), queue);
            tasks::spawn(running.stop.clone().run_until_cancelled_owned(work));
        }
        running
    }

    pub(super) fn pause_reason(&self) -> Option<String> {
        let lapse = self.definition.paused?;
        Some(format!("the hook is paused, because {lapse}"))
    }

    /// Sends an event and returns the answer. The caller reports the result with [`Running::succeeded`] or [`Running::failed`].
    pub(super) fn call<'a>(&'a self, event: &'a HookEvent) -> BoxFuture<'a, Result<Bytes, String>> {
        Box::pin(async move {
            if let Some(problem) = self.pause_reason() {
                return Err(problem);
            }

            let clock = self.clocks.start_for_event();
            match clock.time(self.timeout(), self.target.call(event)).await {
                Some(Ok(answer)) => Ok(answer),
                Some(Err(CallError::Failed(reason) | CallError::Busy(reason))) => Err(reason),
                None => Err(self.no_answer()),
            }
        })
    }

    pub(super) fn timeout(&self) -> Duration {
        Duration::from_millis(self.definition.hook.timeout_ms.into())
    }

    pub(super) fn no_answer(&self) -> String {
        format!("no answer within {} ms", self.definition.hook.timeout_ms)
    }

    /// Makes one attempt to deliver a notification.
    pub(super) async fn notify(&self, event: &HookEvent) -> Result<(), String> {
        let answer = self.call(event).await;
        match &answer {
            Ok(_) => self.succeeded(Outcome::Accepted),
            Err(error) => self.failed(error),
        }
        answer.map(drop)
    }

    pub(super) fn count(&self, outcome: Outcome, times: u64) {
        self.state.counts[outcome as usize].fetch_add(times, Ordering::Relaxed);
    }

    pub(super) fn succeeded(&self, outcome: Outcome) {
        self.count(outcome, 1);
        self.is_failing.store(false, Ordering::Relaxed);
    }

    /// Records a failure, and logs it unless the previous call failed in the same way.
    pub(super) fn failed(&self, error: &str) {
        self.count(Outcome::Failed, 1);
        let was_failing = self.is_failing.swap(true, Ordering::Relaxed);
        let now = eider_base::clock::timestamp().0;
        let before = self.last_error.lock().replace((now, error.to_owned()));
        if !was_failing || before.is_none_or(|(_, earlier)| earlier != error) {
            tracing::warn!(
                hook = self.definition.hook.name,
                error,
                "a call to a hook failed"
            );
        }
    }

    /// Its state on this member.
    pub fn state(&self) -> HookState {
        let problem = self.pause_reason().or_else(|| self.target.problem());
        HookState {
            queue: self.definition.queue.clone(),
            waiting: self.state.memory.lock().count() as u64,
            is_failing: problem.is_some() || self.is_failing.load(Ordering::Relaxed),
            last_error: match problem {
                Some(problem) => Some((eider_base::clock::timestamp().0, problem)),
                None => self.last_error.lock().clone(),
            },
        }
    }

    pub(super) fn measure(&self, metrics: &Metrics) {
        let (name, state) = (self.definition.hook.name.as_str(), self.state());
        metrics
            .hook_failing
            .set(&[name], f64::from(u8::from(state.is_failing)));
        metrics.hook_queue_events.set(&[name], state.waiting as f64);
        for (outcome, count) in OUTCOMES.into_iter().zip(&self.state.counts) {
            let count = count.load(Ordering::Relaxed);
            metrics.hook_events.set(&[name, outcome], count as f64);
        }
    }
}
