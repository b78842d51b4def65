//! Holds mirrors: backup copies of the resumable sessions on other cluster members.
//!
//! If the member that serves a session fails, the session is restored here, and its client can resume. A planned move works in
//! the same way: the old home replaces the mirror with a last, complete copy (`handovers.rs`).

mod handovers;
#[cfg(test)]
mod tests;

use std::collections::{HashMap, VecDeque};

use eider_base::slots::{Run, Slot, Slots, View};
use eider_core::peers::Repeats;
use eider_core::peers::messages::{Handover, MirrorShared, MirrorUpdate, PaidPositions};
use eider_core::sessions::step::Step;
use eider_storage::{AccountId, SavedSession};
use foldhash::fast::RandomState;
use parking_lot::Mutex;

use self::handovers::{Handovers, HeldSlot};
use crate::saved::{Saved, SavedDelivery};

/// A copy of one session, which covers everything that its client has received.
#[derive(Default)]
struct Mirror {
    /// The account's slot. `None` until an update has brought the state.
    slot: Option<Slot>,
    /// Whether the client is inactive (XEP-0352).
    is_inactive: bool,
    /// The id with which the client resumes the session.
    id: Box<str>,
    account: i64,
    /// The saved session as JSON, without its queue ([`MirrorUpdate::state`]).
    state: Box<str>,
    /// The counters of stream management: the stanzas handled from the client, and those that the client has acknowledged.
    handled: u32,
    acknowledged: u32,
    /// When the newest acknowledged stanza arrived here, in Unix microseconds. It is restored only for a device with push.
    acknowledged_to: i64,
    /// The stanzas that the client has not acknowledged, oldest first.
    queue: VecDeque<SavedDelivery>,
    /// For each joined room, by its index in `state`: the position of the last message that the session received.
    heard: Vec<(u32, i64)>,
    paid: PaidPositions,
}

impl Mirror {
    /// Applies an update: drops the acknowledged stanzas, appends the new ones, and replaces the counters.
    fn take(&mut self, news: MirrorUpdate) {
        if let Some(state) = news.state {
            self.slot = Some(state.slot);
            self.id = state.resumption_id.into();
            self.account = state.account;
            self.state = state.saved_json.into();
            self.heard = Vec::new();
        }
        let newly_acknowledged = news.acknowledged.wrapping_sub(self.acknowledged) as usize;
        let newest = self
            .queue
            .drain(..newly_acknowledged.min(self.queue.len()))
            .next_back();
        self.acknowledged_to = newest
            .and_then(|one| one.at)
            .unwrap_or(self.acknowledged_to);
        let sent = news.sent.into_iter();
        let at = Some(eider_base::clock::timestamp().0);
        let sent = sent.map(|sent| SavedDelivery {
            stanza: sent.xml,
            debt: sent.debt,
            copy: sent.is_generated,
            at,
        });
        self.queue.extend(sent);
        if self.queue.is_empty() {
            self.queue = VecDeque::new();
        }
        for (seat, position) in news.heard {
            let is_same_kind = |known: i64| known.is_negative() == position.is_negative();
            let mut known = self.heard.iter_mut();
            match known.find(|known| known.0 == seat && is_same_kind(known.1)) {
                Some(known) => known.1 = position,
                None => self.heard.push((seat, position)),
            }
        }
        (self.handled, self.acknowledged, self.paid) = (news.handled, news.acknowledged, news.paid);
        self.is_inactive = news.is_inactive;
    }

    /// Converts the mirror to the form in which a graceful shutdown would have saved the session.
    fn inherit(self) -> Option<Inherited> {
        let mut saved = Saved::parse(self.state.as_bytes())?;
        (saved.handled, saved.acknowledged) = (self.handled, self.acknowledged);
        saved.acknowledged_to = saved.acknowledged_to.map(|at| at.max(self.acknowledged_to));
        saved.queue = self.queue.into();
        for (seat, position) in &self.heard {
            let seat = saved.seats.0.get_mut(*seat as usize)?;
            if position.is_negative() {
                seat.step = Step::from_negative_position(*position);
            } else {
                seat.heard = *position;
            }
        }
        saved.orphan(self.paid, self.is_inactive);
        Some(Inherited {
            id: self.id.into(),
            account: Some(AccountId(self.account)),
            saved,
        })
    }
}

/// The mirrors from one run of another member.
#[derive(Default)]
struct RunMirrors {
    /// By the key that identifies a session within its run.
    by_key: HashMap<u64, Box<Mirror>, RandomState>,
    /// The stanzas that this run has sent last. An update can refer to one by its number instead of repeating it.
    repeats: Repeats,
}

/// A session that has arrived with its slot.
pub struct Inherited {
    /// Its resumption id.
    pub id: String,
    /// `None` for an anonymous user.
    pub account: Option<AccountId>,
    pub saved: Saved,
}

/// The sessions that this member has for slots that it is about to open.
pub struct Inheritance {
    /// If two have the same full JID, the earlier one in this list is newer.
    pub sessions: Vec<Inherited>,
    /// Whether live homes have handed over all these slots, so that none of their sessions is in the database.
    pub is_complete: bool,
}

/// The state of a slot's previous home.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RunState {
    Alive,
    /// It has finished all its writes and exited.
    Left,
    Failed,
}

#[derive(Default)]
struct Copies {
    /// Grouped by the run that has the real sessions.
    mirrors: HashMap<Run, RunMirrors>,
    handovers: Handovers,
}

impl Copies {
    fn update(&mut self, run: Run, news: MirrorUpdate) -> bool {
        let mirrors = &mut self.mirrors.entry(run).or_default().by_key;
        // A whole update starts a new mirror. Any other needs an existing one.
        if news.is_whole {
            mirrors.insert(news.key, Box::default());
            if let Some(state) = &news.state {
                self.handovers.on_mirrored(state.slot, &state.resumption_id);
            }
        }
        let mirror = mirrors.get_mut(&news.key);
        mirror.map(|mirror| mirror.take(news)).is_some()
    }

    fn remove(&mut self, run: Run, key: u64) {
        if let Some(mirrors) = self.mirrors.get_mut(&run) {
            mirrors.by_key.remove(&key);
        }
    }

    /// Removes and returns the mirrors that dead runs had in these slots.
    fn take_orphans(&mut self, is_dead: impl Fn(Run) -> bool, slots: &Slots) -> Vec<Mirror> {
        let mut taken = Vec::new();
        let is_wanted =
            |_: &u64, one: &mut Box<Mirror>| one.slot.is_some_and(|slot| slots.contains(&slot));
        for (_, mirrors) in self.mirrors.iter_mut().filter(|(run, _)| is_dead(**run)) {
            let orphans = mirrors.by_key.extract_if(is_wanted);
            taken.extend(orphans.map(|(_, mirror)| *mirror));
        }
        taken
    }
}

/// All copies of other members' sessions on this member.
#[derive(Default)]
pub struct Mirrors(Mutex<Copies>);

impl Mirrors {
    /// Applies an update to a session of that run. Returns false if it is a partial update for an unknown mirror.
    pub fn take(&self, run: Run, news: MirrorUpdate) -> bool {
        self.0.lock().update(run, news)
    }

    /// Like [`Mirrors::take`], for an update that may refer to stanzas of earlier updates. If such a stanza is unknown, the
    /// mirror would be incomplete and is removed.
    pub fn take_shared(&self, run: Run, shared: MirrorShared) -> bool {
        let (mut all, key) = (self.0.lock(), shared.news.key);
        let unpacked = all.mirrors.entry(run).or_default().repeats.unpack(shared);
        let Some(news) = unpacked else {
            all.remove(run, key);
            return false;
        };
        all.update(run, news)
    }

    /// Keeps the last copies of sessions whose slot `run` has closed. They replace the sessions' mirrors.
    pub fn hold(&self, run: Run, handover: Handover) {
        let mut all = self.0.lock();
        for session in handover.sessions.iter().filter(|one| one.account.is_some()) {
            all.remove(run, session.key);
        }
        all.handovers.hold(run, handover);
    }

    /// Drops the last copies from before these slots were opened at `revision`.
    pub fn finish_handover(&self, slots: &Slots, revision: u64) {
        self.0.lock().handovers.on_done(slots, revision);
    }

    /// Removes a mirror, because its session has ended or is now mirrored on another member.
    pub fn remove(&self, run: Run, key: u64) {
        self.0.lock().remove(run, key);
    }

    /// Drops the mirrors of a dead run, when this member will take over no more of its slots.
    pub fn forget(&self, run: Run) {
        self.0.lock().mirrors.remove(&run);
    }

    /// Drops the mirrors that dead runs had in these slots.
    pub fn forget_orphans(&self, is_dead: impl Fn(Run) -> bool, slots: &Slots) {
        self.0.lock().take_orphans(is_dead, slots);
    }

    /// Removes and returns the sessions of slots that `own`, this run, is about to open. `previous` has their homes until now.
    pub fn inherit(
        &self,
        own: Run,
        slots: &Slots,
        previous: &View,
        state_of: impl Fn(Run) -> RunState,
    ) -> Inheritance {
        let mut all = self.0.lock();
        let orphans = all.take_orphans(|run| state_of(run) != RunState::Alive, slots);
        let held = slots.iter().map(|slot| (*slot, all.handovers.take(*slot)));
        let held: Vec<_> = held.collect();
        // Convert them outside the lock, because live sessions are waiting for their mirror updates.
        drop(all);

        // A mirror is newer than a last copy, because the copy has replaced the mirror of its own time.
        let mut sessions: Vec<_> = orphans.into_iter().filter_map(Mirror::inherit).collect();
        let mut is_complete = true;
        for (slot, held) in held {
            let Some(held) = held else {
                is_complete = false;
                continue;
            };
            let home = previous.home(slot);
            let is_for_this_run = [held.from, held.next_home].contains(&own);
            is_complete &=
                held.from == home && is_for_this_run && state_of(home) == RunState::Alive;
            let is_last = held.from == home && state_of(home) != RunState::Failed;
            let is_exact = is_last && is_for_this_run;
            sessions.extend(inherit_held(held, is_last, is_exact));
        }
        Inheritance {
            sessions,
            is_complete,
        }
    }

    /// Removes and returns the sessions of moves that a shutdown has cut short: `own` is their home in `view`, but has not opened
    /// their slot since they stopped. `opened_at` is the revision at which it last did.
    pub fn take_stranded(
        &self,
        own: Run,
        view: &View,
        opened_at: impl Fn(Slot) -> u64,
    ) -> Vec<SavedSession> {
        let stranded = self.0.lock().handovers.take_where(|slot, held| {
            view.home(slot) == own
                && [held.from, held.next_home].contains(&own)
                && held.epoch >= opened_at(slot)
        });
        let sessions = stranded
            .into_iter()
            .flat_map(|held| inherit_held(held, true, true));
        sessions
            .filter_map(|session| session.saved.stored(session.id, session.account?))
            .collect()
    }

    /// The number of mirrors.
    pub fn count(&self) -> usize {
        let all = self.0.lock();
        all.mirrors.values().map(|run| run.by_key.len()).sum()
    }
}

/// The sessions of a handover. `is_last` says that it comes from the slot's last home, which has not failed, and `is_exact` that
/// it was also meant for this run. Otherwise a home that has failed may have served the sessions since.
fn inherit_held(held: HeldSlot, is_last: bool, is_exact: bool) -> impl Iterator<Item = Inherited> {
    held.sessions.into_values().filter_map(move |session| {
        let mut saved = Saved::parse(session.saved_json.as_bytes())?;
        match session.account {
            // An anonymous user's stream does not survive a failure, and the user cannot log in again.
            None if !is_last => return None,
            Some(_) if !is_exact => saved.orphan(PaidPositions::default(), true),
            _ => {}
        }
        Some(Inherited {
            id: session.id,
            account: session.account.map(AccountId),
            saved,
        })
    })
}
