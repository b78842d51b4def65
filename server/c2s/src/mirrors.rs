//! Holds mirrors: backup copies of the resumable sessions on other cluster members.
//!
//! If the member that serves a session fails, the session is restored here, and its client can resume.

use std::collections::{HashMap, VecDeque};

use eider_base::slots::{Run, Slot, Slots};
use eider_core::peers::Repeats;
use eider_core::peers::messages::{MirrorShared, MirrorUpdate, PaidPositions};
use eider_core::sessions::step::Step;
use eider_storage::{AccountId, SavedSession};
use foldhash::fast::RandomState;
use parking_lot::Mutex;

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

    /// Converts the mirror to the record that a graceful shutdown would have saved.
    fn saved(self) -> Option<SavedSession> {
        let mut saved: Saved = serde_json::from_str(&self.state).ok()?;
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
        saved.mirrored = Some((self.paid.up_to, self.paid.above));
        // `is_unsure`: the client may resend messages that the failed member stored but did not count. `has_missed`: presence
        // that was held back for an inactive client is lost.
        (saved.is_unsure, saved.has_missed) = (true, saved.has_missed || self.is_inactive);
        saved.stored(self.id.into(), AccountId(self.account))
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

impl RunMirrors {
    fn take(&mut self, news: MirrorUpdate) -> bool {
        // A whole update starts a new mirror. Any other needs an existing one.
        if news.is_whole {
            self.by_key.insert(news.key, Box::default());
        }
        let mirror = self.by_key.get_mut(&news.key);
        mirror.map(|mirror| mirror.take(news)).is_some()
    }
}

/// All mirrors on this member, grouped by the run that has the real sessions.
#[derive(Default)]
pub struct Mirrors(Mutex<HashMap<Run, RunMirrors>>);

impl Mirrors {
    /// Applies an update to a session of that run. Returns false if it is a partial update for an unknown mirror.
    pub fn take(&self, run: Run, news: MirrorUpdate) -> bool {
        self.0.lock().entry(run).or_default().take(news)
    }

    /// Like [`Mirrors::take`], for an update that may refer to stanzas of earlier updates. If such a stanza is unknown, the
    /// mirror would be incomplete and is removed.
    pub fn take_shared(&self, run: Run, shared: MirrorShared) -> bool {
        let (mut all, key) = (self.0.lock(), shared.news.key);
        let mirrors = all.entry(run).or_default();
        let Some(news) = mirrors.repeats.unpack(shared) else {
            mirrors.by_key.remove(&key);
            return false;
        };
        mirrors.take(news)
    }

    /// Removes a mirror, because its session has ended or is now mirrored on another member.
    pub fn remove(&self, run: Run, key: u64) {
        if let Some(mirrors) = self.0.lock().get_mut(&run) {
            mirrors.by_key.remove(&key);
        }
    }

    /// Drops the mirrors of a dead run, when this member will take over no more of its slots.
    pub fn forget(&self, run: Run) {
        self.0.lock().remove(&run);
    }

    /// Removes and returns the sessions that dead runs had in these slots.
    pub fn inherit(
        &self,
        is_dead: impl Fn(Run) -> bool,
        slots: &Slots,
    ) -> impl Iterator<Item = SavedSession> {
        let (mut all, mut taken) = (self.0.lock(), Vec::new());
        let is_wanted =
            |_: &u64, one: &mut Box<Mirror>| one.slot.is_some_and(|slot| slots.contains(&slot));
        for (_, mirrors) in all.iter_mut().filter(|(run, _)| is_dead(**run)) {
            taken.extend(mirrors.by_key.extract_if(is_wanted));
        }
        // Convert them outside the lock, because live sessions are waiting for their mirror updates.
        taken.into_iter().filter_map(|(_, mirror)| mirror.saved())
    }

    /// The number of mirrors.
    pub fn count(&self) -> usize {
        self.0.lock().values().map(|run| run.by_key.len()).sum()
    }
}
