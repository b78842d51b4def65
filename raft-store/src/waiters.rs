//! Tracks the callers that wait for the results of proposals made by this run.
//!
//! Every member applies every entry, so a proposal's result is computed locally. Callers therefore read their own writes, and a
//! lost reply does no harm. If a snapshot replaces the entry, the result is taken from the run's window in the snapshot.
//!
//! The window keeps a limited number of results. A new proposal is refused if its result would push out one that a caller still
//! waits for (`window_forecast` predicts this). An abandoned proposal is remembered until its result is delivered, or until later
//! proposals push it out of the window and it becomes `Stale`.
//!
//! A proposal is identified by its run's incarnation and by a sequence number. The window's *floor* is the lowest sequence number
//! that it holds. To *resolve* an abandoned proposal is to ask for its result later.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::oneshot;

use crate::entry::{EntryBody, InternalCommand};
use crate::error::Error;
use crate::ids::{BootNonce, Incarnation, ProposalId};
use crate::limits::{Limits, PROPOSALS_IN_FLIGHT};
use crate::notifier::Notifier;
use crate::state::{Applied, CommandResult, Event, ProposalFate, Registered, State};

mod window_forecast;

use window_forecast::WindowForecast;

/// The registry of waiting callers. Clones share their state.
#[derive(Clone)]
pub(crate) struct Waiters(Arc<Shared>);

struct Shared {
    /// A random number from this process's start, by which it recognises its own registration in the log.
    nonce: BootNonce,
    inner: Mutex<Inner>,
    /// Notified when a registration of this run is applied, the run is declared dead, or the store closes.
    changed: Notifier,
}

struct Inner {
    registered: Option<Registered>,
    /// This run was declared dead.
    dead: bool,
    /// The store is shutting down, and refuses new proposals.
    draining: bool,
    closed: bool,
    forecast: WindowForecast,
    /// The waiters of each sequence number, with their ticket numbers.
    waiting: BTreeMap<u64, Vec<(u64, oneshot::Sender<Notice>)>>,
    waiter_count: usize,
    next_ticket: u64,
    /// Proposals that their callers abandoned without a result, and may still resolve.
    unresolved: BTreeSet<u64>,
}

/// A registration for one result. Dropping it unregisters the waiter.
pub(crate) struct Ticket {
    waiters: Waiters,
    pub(crate) id: ProposalId,
    number: u64,
    receiver: oneshot::Receiver<Notice>,
}

/// The notification that a waiting caller receives.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Notice {
    Fate(ProposalFate),
    /// No leader has accepted the proposal, and none will: the leader has no quorum.
    NoQuorum,
}

impl Waiters {
    pub(crate) fn new(nonce: BootNonce, limits: &Limits) -> Self {
        let inner = Inner {
            registered: None,
            dead: false,
            draining: false,
            closed: false,
            forecast: WindowForecast::new(limits),
            waiting: BTreeMap::new(),
            waiter_count: 0,
            next_ticket: 0,
            unresolved: BTreeSet::new(),
        };
        Self(Arc::new(Shared {
            nonce,
            inner: Mutex::new(inner),
            changed: Notifier::default(),
        }))
    }

    pub(crate) fn nonce(&self) -> BootNonce {
        self.0.nonce
    }

    /// This run's incarnation, once it is registered.
    pub(crate) fn incarnation(&self) -> Option<Incarnation> {
        self.0.inner.lock().incarnation()
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.0.inner.lock().closed
    }

    /// Whether this run was declared dead, after which it cannot write.
    pub(crate) fn is_dead(&self) -> bool {
        self.0.inner.lock().dead
    }

    /// Refuses new proposals from now on.
    pub(crate) fn drain(&self) {
        self.0.inner.lock().draining = true;
    }

    /// Whether no caller is waiting for a result.
    pub(crate) fn is_idle(&self) -> bool {
        self.0.inner.lock().waiter_count == 0
    }

    /// Waits until this run is declared dead or the store closes.
    pub(crate) async fn ended(&self) {
        let ended = || (self.is_dead() || self.is_closed()).then_some(());
        self.0.changed.wait(ended).await;
    }

    /// Waits until this run is registered, and returns its incarnation.
    pub(crate) async fn run(&self) -> Incarnation {
        self.0.changed.wait(|| self.incarnation()).await
    }

    /// Waits until the store closes.
    pub(crate) async fn closed(&self) {
        self.0.changed.wait(|| self.is_closed().then_some(())).await;
    }

    /// Waits for the outcome of this run's registration. Returns `None` if the store has closed.
    pub(crate) async fn registered(&self) -> Option<Registered> {
        let ready = || {
            let inner = self.0.inner.lock();
            match inner.registered {
                Some(outcome) => Some(Some(outcome)),
                None => inner.closed.then_some(None),
            }
        };
        self.0.changed.wait(ready).await
    }

    /// Clears the outcome of a failed registration before the next attempt.
    pub(crate) fn register_again(&self) {
        self.0.inner.lock().registered = None;
    }

    /// Issues a ticket for a new proposal with `writes` writes, which also count against the window. Fails with `Busy` if there
    /// are too many waiters, or if the window would drop a result that is still awaited.
    pub(crate) fn begin(&self, writes: usize) -> Result<Ticket, Error> {
        let mut inner = self.0.inner.lock();
        if inner.closed {
            return Err(Error::Closed);
        }
        let incarnation = inner.incarnation().ok_or(Error::NotReady)?;
        if inner.dead {
            return Err(Error::Dead);
        }
        if inner.draining {
            return Err(Error::Draining);
        }
        // Results below the floor may be gone already, so waiting for them does not block new proposals.
        let lowest = inner.waiting.range(inner.forecast.floor()..).next();
        let lowest = lowest.map_or(inner.forecast.next(), |(lowest, _)| *lowest);
        if inner.waiter_count >= PROPOSALS_IN_FLIGHT || !inner.forecast.has_room(lowest, writes) {
            return Err(Error::Busy);
        }
        let sequence = inner.forecast.add(writes);
        let id = ProposalId {
            incarnation,
            sequence,
        };
        Ok(self.issue_ticket(&mut inner, id))
    }

    /// Issues another ticket for an earlier proposal.
    pub(crate) fn wait_again(&self, id: ProposalId) -> Result<Ticket, Error> {
        let mut inner = self.0.inner.lock();
        if inner.closed {
            return Err(Error::Closed);
        }
        if inner.incarnation() != Some(id.incarnation) || id.sequence >= inner.forecast.next() {
            return Err(Error::Foreign(id));
        }
        if inner.waiter_count >= PROPOSALS_IN_FLIGHT {
            return Err(Error::Busy);
        }
        Ok(self.issue_ticket(&mut inner, id))
    }

    fn issue_ticket(&self, inner: &mut Inner, id: ProposalId) -> Ticket {
        let (sender, receiver) = oneshot::channel();
        let number = inner.next_ticket;
        inner.next_ticket += 1;
        inner.waiter_count += 1;
        inner
            .waiting
            .entry(id.sequence)
            .or_default()
            .push((number, sender));
        Ticket {
            waiters: self.clone(),
            id,
            number,
            receiver,
        }
    }

    /// The lowest sequence number whose result a caller may still request. The state can drop the results below it.
    pub(crate) fn lowest_unanswered(&self) -> u64 {
        let mut inner = self.0.inner.lock();
        // The window has dropped the results below its floor.
        let floor = inner.forecast.floor();
        inner.unresolved = inner.unresolved.split_off(&floor);
        let waiting = inner.waiting.first_key_value().map(|(lowest, _)| *lowest);
        let unresolved = inner.unresolved.first().copied();
        let lowest = [waiting, unresolved].into_iter().flatten().min();
        lowest.unwrap_or(inner.forecast.next())
    }

    /// Delivers the results of an applied entry.
    pub(crate) fn applied(&self, body: &EntryBody, applied: Applied) {
        let mut inner = self.0.inner.lock();
        let own_registration = match &body.command {
            Some(InternalCommand::Register(request)) if request.nonce == self.0.nonce => {
                applied.command_result
            }
            _ => None,
        };
        if let Some(CommandResult::Registered { outcome, .. }) = own_registration
            && inner.incarnation().is_none()
        {
            // Once the run is registered, a repeated registration is ignored.
            inner.registered = Some(outcome);
        }
        let own = inner.incarnation();
        for answer in applied.answers {
            if Some(answer.id.incarnation) == own {
                inner.answer(answer.id.sequence, &answer.fate);
            }
        }
        // Only an entry's internal command can declare a run dead, which yields an `Orphaned` event.
        let died = applied.command_result.is_some()
            && own.is_some_and(|own| declares_dead(&applied.events, own));
        if died {
            inner.mark_dead();
        }
        drop(inner);
        if own_registration.is_some() || died {
            self.0.changed.notify_all();
        }
    }

    /// Delivers the results of entries that an installed snapshot has replaced.
    pub(crate) fn installed(&self, state: &State) {
        let mut inner = self.0.inner.lock();
        let Some(own) = inner.incarnation() else {
            return;
        };
        // Only live runs have a window.
        let Some(window) = state.window(own) else {
            inner.mark_dead();
            drop(inner);
            return self.0.changed.notify_all();
        };
        let sequences: Vec<_> = inner.waiting.keys().copied().collect();
        for sequence in sequences {
            let fate = if sequence < window.floor() {
                Some(ProposalFate::Stale)
            } else {
                window.result(sequence).cloned().map(ProposalFate::Known)
            };
            if let Some(fate) = fate {
                inner.answer(sequence, &fate);
            }
        }
    }

    /// Answers the waiters of these proposals with `NoQuorum`.
    pub(crate) fn refuse(&self, sequences: &[u64]) {
        let mut inner = self.0.inner.lock();
        for sequence in sequences {
            inner.notify(*sequence, &Notice::NoQuorum);
        }
    }

    /// Releases all waiters without a result, because the store has stopped.
    pub(crate) fn close(&self) {
        let mut inner = self.0.inner.lock();
        inner.closed = true;
        inner.waiting.clear();
        inner.waiter_count = 0;
        drop(inner);
        self.0.changed.notify_all();
    }
}

fn declares_dead(events: &[Event], run: Incarnation) -> bool {
    let is_death = |event: &Event| matches!(event, Event::Orphaned { owner, .. } if *owner == run);
    events.iter().any(is_death)
}

impl Inner {
    fn incarnation(&self) -> Option<Incarnation> {
        match self.registered {
            Some(Registered::As(incarnation)) => Some(incarnation),
            _ => None,
        }
    }

    /// Fails all remaining waiters. Applied proposals have been answered, and no more can be applied.
    fn mark_dead(&mut self) {
        self.dead = true;
        let sequences: Vec<_> = self.waiting.keys().copied().collect();
        for sequence in sequences {
            self.answer(sequence, &ProposalFate::Dead);
        }
    }

    fn answer(&mut self, sequence: u64, fate: &ProposalFate) {
        self.notify(sequence, &Notice::Fate(fate.clone()));
    }

    fn notify(&mut self, sequence: u64, notice: &Notice) {
        // Without a waiter the proposal stays unresolved, so that the window keeps its result for a later `resolve`.
        let Some(waiting) = self.waiting.remove(&sequence) else {
            return;
        };
        // Only a fate resolves the proposal. `NoQuorum` for a retry says nothing about the outcome of the original.
        if let Notice::Fate(_) = notice {
            self.unresolved.remove(&sequence);
        }
        self.waiter_count -= waiting.len();
        for (_, sender) in waiting {
            // The caller may just have been cancelled.
            let _ = sender.send(notice.clone());
        }
    }
}

impl Ticket {
    /// Waits for the outcome. Returns `None` if the store has stopped.
    pub(crate) async fn fate(&mut self) -> Option<Notice> {
        (&mut self.receiver).await.ok()
    }

    /// Drops the ticket without marking it unresolved, because nothing was proposed.
    pub(crate) fn forget(self) {
        let (waiters, sequence) = (self.waiters.clone(), self.id.sequence);
        drop(self);
        waiters.0.inner.lock().unresolved.remove(&sequence);
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        let mut inner = self.waiters.0.inner.lock();
        // The result arrived just as the caller gave up, so the caller has not seen it.
        if self.receiver.try_recv().is_ok() {
            inner.unresolved.insert(self.id.sequence);
        }
        let Some(waiting) = inner.waiting.get_mut(&self.id.sequence) else {
            return;
        };
        let before = waiting.len();
        waiting.retain(|(number, _)| *number != self.number);
        let removed = before - waiting.len();
        let empty = waiting.is_empty();
        inner.waiter_count -= removed;
        if empty {
            inner.waiting.remove(&self.id.sequence);
        }
        if removed > 0 {
            inner.unresolved.insert(self.id.sequence);
        }
    }
}

#[cfg(test)]
mod tests;
