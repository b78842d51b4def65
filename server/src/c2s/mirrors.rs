//! Mirrors of sessions of other homes, kept by the heir of each one's slot: when that home dies, its sessions go on here.

use std::collections::{HashMap, VecDeque};

use eider_storage::{AccountId, SavedSession};
use foldhash::fast::RandomState;
use parking_lot::Mutex;

use super::saved::{Saved, SavedDelivery};
use crate::peers::parcel::MirrorNews;
use crate::slots::Run;

/// One session, as its client knows it.
#[derive(Default)]
struct Mirror {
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
        if let Some((id, account, state)) = news.state {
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
    }

    /// As a drain would have saved it.
    fn saved(&self) -> Option<(String, SavedSession)> {
        let mut saved: Saved = serde_json::from_str(&self.state).ok()?;
        (saved.handled, saved.acknowledged) = (self.handled, self.acknowledged);
        saved.queue = self.queue.iter().cloned().collect();
        for (seat, position) in &self.heard {
            saved.seats.0.get_mut(*seat as usize)?.heard = *position;
        }
        saved.mirrored = Some(self.paid.clone());
        let session = saved.stored(self.id.to_string(), AccountId(self.account))?;
        Some((saved.jid, session))
    }
}

/// See the module's documentation.
#[derive(Default)]
pub struct Mirrors(Mutex<HashMap<Run, HashMap<u64, Box<Mirror>, RandomState>>>);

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

    /// Takes out the sessions of dead runs whose full JIDs are wanted.
    pub fn inherit(
        &self,
        is_dead: impl Fn(Run) -> bool,
        is_wanted: impl Fn(&str) -> bool,
    ) -> Vec<SavedSession> {
        let (mut all, mut sessions) = (self.0.lock(), Vec::new());
        for (_, mirrors) in all.iter_mut().filter(|(run, _)| is_dead(**run)) {
            mirrors.retain(|_, mirror| {
                let saved = mirror.saved().filter(|(jid, _)| is_wanted(jid));
                saved.map(|(_, saved)| sessions.push(saved)).is_none()
            });
        }
        sessions
    }

    /// How many there are.
    pub fn count(&self) -> usize {
        self.0.lock().values().map(HashMap::len).sum()
    }
}
