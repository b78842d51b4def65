//! Mirrors of sessions of other homes, kept by the heir of each one's slot: when that home dies, its sessions go on here.

use std::collections::{HashMap, VecDeque};

use eider_storage::{AccountId, SavedSession};
use foldhash::fast::RandomState;
use parking_lot::Mutex;

use super::saved::{Saved, SavedDelivery};
use crate::cluster::peers::messages::MirrorNews;
use crate::cluster::slots::{Run, Slot, Slots};

/// One session, as its client knows it.
#[derive(Default)]
struct Mirror {
    slot: Option<Slot>,
    is_inactive: bool,
    id: Box<str>,
    account: i64,
    /// See [`MirrorNews::state`].
    state: Box<str>,
    handled: u32,
    acknowledged: u32,
    queue: VecDeque<SavedDelivery>,
    heard: Vec<(u32, i64)>,
    paid: (i64, Vec<(i64, i64)>),
}

impl Mirror {
    fn take(&mut self, news: MirrorNews) {
        if let Some((slot, id, account, state)) = news.state {
            self.slot = Some(slot);
            (self.id, self.account, self.state) = (id.into(), account, state.into());
            self.heard = Vec::new();
        }
        let newly = news.acknowledged.wrapping_sub(self.acknowledged) as usize;
        self.queue.drain(..newly.min(self.queue.len()));
        let sent = news.sent.into_iter();
        let sent = sent.map(|(stanza, debt, copy)| SavedDelivery { stanza, debt, copy });
        self.queue.extend(sent);
        if self.queue.is_empty() {
            self.queue = VecDeque::new();
        }
        for (seat, position) in news.heard {
            match self.heard.iter_mut().find(|known| known.0 == seat) {
                Some(known) => known.1 = position,
                None => self.heard.push((seat, position)),
            }
        }
        (self.handled, self.acknowledged, self.paid) = (news.handled, news.acknowledged, news.paid);
        self.is_inactive = news.is_inactive;
    }

    /// As a drain would have saved it.
    fn saved(self) -> Option<SavedSession> {
        let mut saved: Saved = serde_json::from_str(&self.state).ok()?;
        (saved.handled, saved.acknowledged) = (self.handled, self.acknowledged);
        saved.queue = self.queue.into();
        for (seat, position) in &self.heard {
            saved.seats.0.get_mut(*seat as usize)?.heard = *position;
        }
        saved.mirrored = Some(self.paid);
        (saved.is_unsure, saved.has_missed) = (true, saved.has_missed || self.is_inactive);
        saved.stored(self.id.into(), AccountId(self.account))
    }
}

/// Those of one run, by the keys of their sessions.
type OfRun = HashMap<u64, Box<Mirror>, RandomState>;

/// See the module's documentation.
#[derive(Default)]
pub struct Mirrors(Mutex<HashMap<Run, OfRun>>);

impl Mirrors {
    /// Takes news of a session of that run; false where they are for a mirror that is not here.
    pub fn take(&self, run: Run, news: MirrorNews) -> bool {
        let mut all = self.0.lock();
        let mirrors = all.entry(run).or_default();
        if news.is_whole {
            mirrors.insert(news.key, Box::default());
        }
        let mirror = mirrors.get_mut(&news.key);
        mirror.map(|mirror| mirror.take(news)).is_some()
    }

    /// A session has ended, or has its mirror elsewhere.
    pub fn remove(&self, run: Run, key: u64) {
        if let Some(mirrors) = self.0.lock().get_mut(&run) {
            mirrors.remove(&key);
        }
    }

    /// Nobody takes the slots of this dead run here any more.
    pub fn forget(&self, run: Run) {
        self.0.lock().remove(&run);
    }

    /// Takes out the sessions that dead runs had in these slots.
    pub fn inherit(
        &self,
        is_dead: impl Fn(Run) -> bool,
        slots: &Slots,
    ) -> impl Iterator<Item = SavedSession> {
        let (mut all, mut taken) = (self.0.lock(), Vec::new());
        let is_wanted =
            |_: &u64, one: &mut Box<Mirror>| one.slot.is_some_and(|slot| slots.contains(&slot));
        for (_, mirrors) in all.iter_mut().filter(|(run, _)| is_dead(**run)) {
            taken.extend(mirrors.extract_if(is_wanted));
        }
        // Not under the lock: living sessions wait for their mirrors.
        taken.into_iter().filter_map(|(_, mirror)| mirror.saved())
    }

    /// How many there are.
    pub fn count(&self) -> usize {
        self.0.lock().values().map(HashMap::len).sum()
    }
}
