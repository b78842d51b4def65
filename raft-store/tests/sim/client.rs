//! Clients that write, read and resolve at every member, and check each answer against the model.
//!
//! To *resolve* is to ask for the outcome of a write that timed out.
//!
//! Each put has a value that no other has, so the model can tell whether it was applied. A value whose write was reported as
//! failed must never appear. The *floor* of a call is the highest revision that any client had been told by a quorum when the
//! call began. Linearizability requires that the call sees no older state. A put can name a run as its key's owner, and is then
//! refused if that run is dead.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use raft_store::ids::{Incarnation, ProposalId, Revision};
use raft_store::random::{Random, Seeded};
use raft_store::state::Event;
use raft_store::tasks::Tasks;
use raft_store::{Action, Error, Expect, Refusal, Resolution, Store, Write, WriteOutcome};
use tokio::time::{Instant, sleep, timeout};

use super::model::{MemberIndex, Model};
use super::world::{Running, World};

/// Keys that all clients write.
pub const KEYS: u64 = 5;
/// The time by which a call may overrun its deadline while its process is running.
const GRACE: Duration = Duration::from_millis(1500);

/// The observations of all clients.
#[derive(Default)]
pub struct History {
    /// The highest revision in any answer that needed a quorum. Every later call must see it.
    floor: Revision,
    /// Calls whose outcome is unknown, as (member, start number of its process, writes).
    unknown: BTreeMap<ProposalId, (MemberIndex, u64, Vec<Put>)>,
    pub counts: Counts,
    stopped: bool,
}

/// Call counts by outcome.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct Counts {
    pub written: u64,
    pub conflicts: u64,
    pub unknown: u64,
    pub resolved: u64,
    pub refused: u64,
    pub linearizable: u64,
    pub local: u64,
    pub watched: u64,
    pub resyncs: u64,
    /// Frames received on channels. `channels_closed` counts the reports of a closed channel.
    pub frames: u64,
    pub channels_closed: u64,
}

/// One write of a call.
#[derive(Debug, Clone)]
struct Put {
    key: Bytes,
    /// `None`: a delete.
    value: Option<Bytes>,
    owner: Option<Incarnation>,
    expect: Expect,
}

impl Put {
    fn write(&self) -> Write {
        let action = match self.value.clone() {
            Some(value) => Action::Put {
                value,
                owner: self.owner,
            },
            None => Action::Delete,
        };
        Write {
            key: self.key.clone(),
            expect: self.expect,
            action,
        }
    }
}

/// One of many callers.
pub struct Client {
    world: World,
    number: u64,
    random: Seeded,
    calls: u64,
    /// The mean pause between two calls.
    pause_ms: u64,
}

/// The result of a call made inside a member's process.
enum Reply<T> {
    Answer(T),
    /// The process was killed or is paused, so there is no answer.
    Gone,
}

impl World {
    /// Stops the clients from making new calls.
    pub fn stop_clients(&self) {
        self.history.lock().stopped = true;
    }

    fn report(&self, checked: Result<(), String>) {
        if let Err(violation) = checked {
            self.trace.violated(violation);
        }
    }
}

impl Client {
    pub fn new(world: &World, number: u64, pause_ms: u64) -> Self {
        Self {
            world: world.clone(),
            number,
            random: Seeded::new(world.seed, &format!("client/{number}")),
            calls: 0,
            pause_ms,
        }
    }

    /// Makes calls until the clients are stopped.
    pub async fn run(mut self) {
        while !self.world.history.lock().stopped && self.world.trace.violation().is_none() {
            let pause = self.random.below(2 * self.pause_ms + 1);
            sleep(Duration::from_millis(pause)).await;
            let member = self.random.below(self.world.count() as u64) as usize;
            let Some(process) = self.world.active_process(member) else {
                continue;
            };
            self.calls += 1;
            match self.random.below(20) {
                0..=8 => self.write(member, &process, 1).await,
                9..=10 => self.write(member, &process, 3).await,
                11..=14 => self.read(member, &process).await,
                15..=17 => self.read_locally(member, &process).await,
                _ => self.resolve(member, &process).await,
            }
        }
    }

    fn draw_key(&self) -> Bytes {
        format!("key/{}", self.random.below(KEYS)).into()
    }

    /// Draws a random put or delete. Each put has a unique value.
    fn draw_write(&self, process: &Running, part: u64) -> Put {
        let key = self.draw_key();
        let value = format!("{}.{}.{part}", self.number, self.calls);
        let value = (self.random.below(5) != 0).then(|| value.into());
        let expect = match self.random.below(4) {
            0 => Expect::Absent,
            1 | 2 => match process.store.get(&key) {
                Ok((Some(stored), _)) => Expect::Revision(stored.revision),
                Ok((None, _)) | Err(_) => Expect::Absent,
            },
            _ => Expect::Any,
        };
        let owner = match value {
            Some(_) if self.random.below(4) == 0 => process.store.incarnation(),
            _ => None,
        };
        Put {
            key,
            value,
            owner,
            expect,
        }
    }

    fn draw_deadline(&self) -> (Instant, Duration) {
        let time_limit = Duration::from_millis(500 + self.random.below(3000));
        (Instant::now() + time_limit, time_limit)
    }

    /// Runs a call in a member's process. A late answer is a violation, unless the process was paused or restarted meanwhile.
    /// The client then gives up 20 seconds after the time limit.
    async fn call_in_process<T: Send + 'static>(
        &self,
        member: MemberIndex,
        process: &Running,
        time_limit: Duration,
        call: impl Future<Output = T> + Send + 'static,
    ) -> Reply<T> {
        let began = Instant::now();
        let mut call = Tasks::gated(process.gate.clone()).spawn(call);
        let mut was_interrupted = false;
        loop {
            match timeout(Duration::from_millis(100), &mut call).await {
                Ok(Ok(answer)) => return Reply::Answer(answer),
                Ok(Err(_)) => return Reply::Gone,
                Err(_) => {}
            }
            let same_run = self
                .world
                .active_process(member)
                .filter(|current| current.start_number == process.start_number);
            was_interrupted |= same_run.is_none();
            if !was_interrupted && began.elapsed() > time_limit + GRACE {
                self.world
                    .trace
                    .violated(format!("member {member}: a call hangs"));
                return Reply::Gone;
            }
            if was_interrupted && began.elapsed() > time_limit + Duration::from_secs(20) {
                call.abort();
                return Reply::Gone;
            }
        }
    }

    async fn write(&mut self, member: MemberIndex, process: &Running, parts: u64) {
        let puts: Vec<_> = (0..parts)
            .map(|part| self.draw_write(process, part))
            .collect();
        let (deadline, time_limit) = self.draw_deadline();
        let floor = self.revision_floor();
        let writes = puts.iter().map(Put::write).collect();
        let call = send_writes(process.store.clone(), writes, deadline);
        let reply = self
            .call_in_process(member, process, time_limit, call)
            .await;
        let mut history = self.world.history.lock();
        let Reply::Answer(outcome) = reply else {
            history.counts.unknown += 1;
            return self.trace_write(member, &puts, &"gone");
        };
        self.trace_write(member, &puts, &outcome);
        let mut model = self.world.model.lock();
        let checked = match outcome {
            Ok(outcomes) => self.check_outcomes(&mut history, &mut model, &puts, &outcomes, floor),
            Err(Error::Unknown(id)) => {
                history.counts.unknown += 1;
                history
                    .unknown
                    .insert(id, (member, process.start_number, puts));
                Ok(())
            }
            // The result is too old to be remembered, or this run was declared dead. The write may or may not have been
            // applied, and it cannot be resolved either.
            Err(Error::Stale | Error::Dead) => Ok(()),
            Err(error) => {
                history.counts.refused += 1;
                check_refused(&mut model, &puts, &error)
            }
        };
        drop(model);
        drop(history);
        self.world.report(checked);
    }

    /// Checks the outcome of each write in a call, and records that rejected values must never
    /// appear.
    fn check_outcomes(
        &self,
        history: &mut History,
        model: &mut Model,
        puts: &[Put],
        outcomes: &[Result<WriteOutcome, Refusal>],
        floor: Revision,
    ) -> Result<(), String> {
        let mut pairs = puts.iter().zip(outcomes);
        let counts = &mut history.counts;
        let checked =
            pairs.try_for_each(|(put, outcome)| check_outcome(counts, model, put, outcome, floor));
        let mut pairs = puts.iter().zip(outcomes);
        let rejections_checked =
            pairs.try_for_each(|(put, outcome)| match (outcome, put.value.clone()) {
                (Ok(WriteOutcome::Conflict(_)) | Err(_), Some(value)) => {
                    model.record_not_applied(value)
                }
                _ => Ok(()),
            });
        self.world.report(rejections_checked);
        if let ([put], [Ok(WriteOutcome::Conflict(_))]) = (puts, outcomes) {
            self.world.report(check_conflict(model, put, floor));
        }
        let revisions = outcomes.iter().filter_map(|outcome| match outcome {
            Ok(WriteOutcome::Written(revision)) => Some(*revision),
            _ => None,
        });
        history.floor = revisions.fold(history.floor, Revision::max);
        checked
    }

    /// The lowest revision that a call starting now may see.
    fn revision_floor(&self) -> Revision {
        self.world.history.lock().floor
    }

    fn trace_write(&self, member: MemberIndex, puts: &[Put], outcome: &dyn std::fmt::Debug) {
        let number = self.number;
        let keys: Vec<_> = puts.iter().map(|put| (&put.key, &put.value)).collect();
        self.world.trace.note(format_args!(
            "client {number} at {member} writes {keys:?}: {outcome:?}"
        ));
    }

    async fn read(&self, member: MemberIndex, process: &Running) {
        let (deadline, time_limit) = self.draw_deadline();
        let floor = self.revision_floor();
        let (store, key) = (process.store.clone(), self.draw_key());
        let call_key = key.clone();
        let call = async move { store.get_linearizable(&call_key, deadline).await };
        let Reply::Answer(outcome) = self
            .call_in_process(member, process, time_limit, call)
            .await
        else {
            return;
        };
        let number = self.number;
        self.world.trace.note(format_args!(
            "client {number} at {member} reads {key:?}: {outcome:?}"
        ));
        let mut history = self.world.history.lock();
        let Ok((found, revision)) = outcome else {
            history.counts.refused += 1;
            return;
        };
        history.counts.linearizable += 1;
        history.floor = history.floor.max(revision);
        let model = self.world.model.lock();
        let mut checked = check_read(&model, &key, found.as_ref(), revision);
        if revision < floor {
            checked = Err(format!(
                "a linearizable read at {member} gave {revision} after {floor}"
            ));
        }
        self.world.report(checked);
    }

    async fn read_locally(&self, member: MemberIndex, process: &Running) {
        let (store, key) = (process.store.clone(), self.draw_key());
        let call_key = key.clone();
        let highest_read = self.world.members.lock()[member].highest_local_read.clone();
        let call = async move {
            let outcome = store.get(&call_key);
            // There is no await here, so no other read can interleave.
            let mut highest_read = highest_read.lock();
            let before = *highest_read;
            if let Ok((_, revision)) = &outcome {
                *highest_read = before.max(*revision);
            }
            (outcome, before)
        };
        let reply = self
            .call_in_process(member, process, Duration::ZERO, call)
            .await;
        let Reply::Answer((Ok((found, revision)), before)) = reply else {
            return;
        };
        self.world.history.lock().counts.local += 1;
        let mut checked = check_read(&self.world.model.lock(), &key, found.as_ref(), revision);
        if revision < before {
            checked = Err(format!(
                "local reads at {member} went back to {revision} from {before}"
            ));
        }
        self.world.report(checked);
    }

    /// Resolves a call with unknown outcome from the member's current run.
    async fn resolve(&self, member: MemberIndex, process: &Running) {
        let unresolved = {
            let mut history = self.world.history.lock();
            let mut all = history.unknown.iter();
            let id = all.find(|(_, (at, start_number, _))| {
                (*at, *start_number) == (member, process.start_number)
            });
            let id = id.map(|(id, _)| *id);
            id.and_then(|id| history.unknown.remove_entry(&id))
        };
        let Some((id, (_, start_number, puts))) = unresolved else {
            return;
        };
        let (deadline, time_limit) = self.draw_deadline();
        let store = process.store.clone();
        let call = async move { store.resolve(id, deadline).await };
        let Reply::Answer(outcome) = self
            .call_in_process(member, process, time_limit, call)
            .await
        else {
            return;
        };
        self.trace_write(member, &puts, &outcome);
        let mut history = self.world.history.lock();
        let mut model = self.world.model.lock();
        let checked = match outcome {
            Ok(Resolution::Never) => {
                history.counts.resolved += 1;
                let mut values = puts.iter().filter_map(|put| put.value.clone());
                values.try_for_each(|value| model.record_not_applied(value))
            }
            Ok(Resolution::Applied(outcomes)) => {
                history.counts.resolved += 1;
                let pairs = puts.iter().zip(&outcomes);
                let mut check = pairs.map(|(put, outcome)| match outcome {
                    Ok(WriteOutcome::Written(revision)) => {
                        // The floor of the original call was not kept, and today's may be above this write. So none applies.
                        check_written(&model, put, *revision, Revision(0))
                    }
                    _ => Ok(()),
                });
                check.find(Result::is_err).unwrap_or(Ok(()))
            }
            // The store no longer knows the outcome, so there is nothing to check.
            Ok(Resolution::Dead | Resolution::Stale) => Ok(()),
            Err(_) => {
                history.unknown.insert(id, (member, start_number, puts));
                Ok(())
            }
        };
        drop(model);
        drop(history);
        self.world.report(checked);
    }
}

/// Sends a single write directly, and several as a batch.
async fn send_writes(
    store: Store,
    writes: Vec<Write>,
    deadline: Instant,
) -> Result<Vec<Result<WriteOutcome, Refusal>>, Error> {
    let [write] = match <[Write; 1]>::try_from(writes) {
        Ok(one) => one,
        Err(several) => return store.batch(several, deadline).await,
    };
    let (key, expect) = (write.key, write.expect);
    let outcome = match write.action {
        Action::Put { value, owner } => store.put_if(&key, value, expect, owner, deadline).await?,
        Action::Delete => store.delete_if(&key, expect, deadline).await?,
    };
    Ok(vec![Ok(outcome)])
}

fn check_outcome(
    counts: &mut Counts,
    model: &Model,
    put: &Put,
    outcome: &Result<WriteOutcome, Refusal>,
    floor: Revision,
) -> Result<(), String> {
    match outcome {
        Ok(WriteOutcome::Written(revision)) => {
            counts.written += 1;
            check_written(model, put, *revision, floor)
        }
        Ok(WriteOutcome::Conflict(_)) => {
            counts.conflicts += 1;
            Ok(())
        }
        Err(Refusal::OwnerDead) if put.owner.is_some() => Ok(()),
        Err(refusal) => Err(format!("{put:?} was refused: {refusal:?}")),
    }
}

/// Checks that `error` is an allowed refusal, and records that the call's values must never appear.
fn check_refused(model: &mut Model, puts: &[Put], error: &Error) -> Result<(), String> {
    let had_no_effect = matches!(
        error,
        Error::Busy
            | Error::NoQuorum
            | Error::NotReady
            | Error::DiskFull
            | Error::Closed
            | Error::Withdrawn
            | Error::Refused(Refusal::OwnerDead)
    );
    let mut not_applied = puts.iter().filter_map(|put| put.value.clone());
    match had_no_effect {
        true => not_applied.try_for_each(|value| model.record_not_applied(value)),
        false => Err(format!("{puts:?}: {error}")),
    }
}

/// Checks that an acknowledged write matches the model at its revision, and is newer than
/// everything acknowledged before it began.
fn check_written(
    model: &Model,
    put: &Put,
    revision: Revision,
    floor: Revision,
) -> Result<(), String> {
    let describe = || format!("{put:?} was written at {revision}");
    let stored = model.value_at(&put.key, revision);
    let matches_model = match (&put.value, model.event_at(revision)) {
        (Some(value), Some(Event::Put(record))) => {
            record.key() == put.key && record.value() == value
        }
        (Some(_), _) => false,
        (None, _) => stored.is_none(),
    };
    if !matches_model {
        return Err(format!("{}, but the model has {stored:?}", describe()));
    }
    // A delete that changed nothing returns the store's current revision, which belongs to another write. The condition can be
    // checked against the preceding revision only if this write has certainly created `revision`. That is so for a put, and for
    // a delete that required the key to exist.
    let changed = put.value.is_some() || matches!(put.expect, Expect::Revision(_));
    if changed {
        let before = model.value_at(&put.key, Revision(revision.0 - 1));
        let before = before.map(|(revision, _)| revision);
        let condition_held = match put.expect {
            Expect::Any => true,
            Expect::Absent => before.is_none(),
            Expect::Revision(expected) => before == Some(expected),
        };
        if !condition_held {
            return Err(format!(
                "{}, but its condition does not match {before:?}",
                describe()
            ));
        }
    }
    // A put must be above the floor. A delete may be at the floor, because deleting an absent key creates no revision.
    let min_revision = floor.0 + u64::from(put.value.is_some());
    if revision.0 < min_revision {
        return Err(format!(
            "{}, but {floor} was acknowledged earlier",
            describe()
        ));
    }
    Ok(())
}

/// Checks that a conflicting write's condition was false at some point since the call began.
fn check_conflict(model: &Model, put: &Put, floor: Revision) -> Result<(), String> {
    let latest = model.state().revision();
    let was_false_at = |at: u64| {
        let stored = model
            .value_at(&put.key, Revision(at))
            .map(|(revision, _)| revision);
        match put.expect {
            Expect::Any => false,
            Expect::Absent => stored.is_some(),
            Expect::Revision(revision) => stored != Some(revision),
        }
    };
    if (floor.0..=latest.0).any(was_false_at) {
        return Ok(());
    }
    Err(format!(
        "{put:?} got a conflict although its condition held"
    ))
}

/// Checks that a read at `revision` returned the model's value.
fn check_read(
    model: &Model,
    key: &[u8],
    found: Option<&raft_store::Versioned>,
    revision: Revision,
) -> Result<(), String> {
    let stored = model.value_at(key, revision);
    let found = found.map(|found| (found.revision, found.value.clone()));
    if revision > model.state().revision() {
        return Err(format!("a read at {revision}, which is not committed"));
    }
    // A log entry can make several changes, each with its own revision. Readers must see all of them or none.
    if !model.is_entry_boundary(revision) {
        return Err(format!("a read at {revision}, in the middle of an entry"));
    }
    if stored != found {
        return Err(format!(
            "a read of {key:?} at {revision} gave {found:?} and not {stored:?}"
        ));
    }
    Ok(())
}
