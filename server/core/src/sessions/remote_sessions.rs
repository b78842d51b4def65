//! Represents sessions on other cluster members that send to a room, an account or a service on this member.
//!
//! A remote session is a [`SessionHandle`] with the real session's key, whose mailbox forwards to the real session. Code that
//! answers a local session can therefore answer a remote one too. The real session accepts everything that is forwarded, and
//! reports when its mailbox is full. The remote session then refuses stanzas as the real one would.
//!
//! Every member plays both roles. As a home, it *exports* a session with `describe`, and receives stanzas for it in `take_push`.
//! As the other member, it *imports* that description with `remote_session`, which returns the remote session. The home reports
//! back through `is_full` and `is_gone`. The records of exports and imports are weak references, and keep no session alive.

use std::collections::{HashMap, HashSet};
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use eider_base::slots::{NOBODY, Run};
use eider_base::tasks;
use eider_storage::AccountId;
use eider_xmpp::jid::{BareJid, Jid};
use foldhash::fast::RandomState;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use smallvec::SmallVec;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};

use super::mailbox::{Delivery, Mailbox, Origin, Refused};
use super::outlet::Outlet;
use super::step::Step;
use super::{SessionHandle, Sessions};
use crate::peers::messages::SessionDescriptor;
use crate::peers::{Mailboxes, Push, messages};

/// The size of a map at which ended sessions are first removed.
const PRUNE_MIN: usize = 1_024;
/// How long a sender waits for room in a remote session's mailbox.
const BACKPRESSURE_TIMEOUT: Duration = Duration::from_secs(60);
/// An origin is sent to other members as its index in this array.
const ORIGINS: [Origin; 5] = [
    Origin::Direct,
    Origin::Copy,
    Origin::Room,
    Origin::Push,
    Origin::Answer,
];

pub fn origin(push: &Push) -> Option<Origin> {
    ORIGINS.get(usize::from(push.origin)).copied()
}

/// Forwards a remote session's mailbox to its home.
struct HomeForwarder {
    run: Run,
    /// Identifies the real session within the cluster.
    key: u64,
    /// Orders the homes that a session has had: the higher epoch is the more recent home (`Sessions::epoch`).
    epoch: u64,
    /// The route to the sessions of `run`. `None` if that run is dead or unknown.
    mailboxes: Option<Mailboxes>,
    /// What the home last reported about the real mailbox.
    is_full: watch::Sender<bool>,
    /// When this member learned that the session has ended or moved, or that its home is dead.
    lost_at: OnceLock<Instant>,
}

impl HomeForwarder {
    fn new(run: Run, key: u64, epoch: u64, mailboxes: Option<Mailboxes>) -> HomeForwarder {
        let outlet = HomeForwarder {
            run,
            key,
            epoch,
            mailboxes,
            is_full: watch::Sender::new(false),
            lost_at: OnceLock::new(),
        };
        if outlet.mailboxes.is_none() {
            outlet.mark_lost();
        }
        outlet
    }

    fn mark_lost(&self) {
        let _ = self.lost_at.set(Instant::now());
        // Release the senders that wait in `half_empty`.
        self.is_full.send_replace(false);
    }
}

impl Outlet for HomeForwarder {
    fn push(&self, delivery: Delivery) -> Result<(), Refused> {
        self.put(delivery).inspect(|()| self.flush())
    }

    fn flush(&self) {
        self.mailboxes.iter().for_each(Mailboxes::flush);
    }

    fn put(&self, mut delivery: Delivery) -> Result<(), Refused> {
        // A room does not resend a private message. Forward it as a copy, so that the real mailbox records a gap if it drops it.
        if delivery.origin == Origin::Room && !delivery.is_repeated_by_room() {
            delivery.origin = Origin::Copy;
        }
        let mailboxes = self.mailboxes.as_ref();
        let mailboxes = mailboxes.filter(|_| self.lost_at.get().is_none());
        let mailboxes = mailboxes.ok_or(Refused::Closed)?;
        // Copies are forwarded even to a full mailbox, which must record what it drops so that the current state can be sent
        // later.
        let may_refuse = matches!(delivery.origin, Origin::Room | Origin::Direct);
        if may_refuse && *self.is_full.borrow() {
            return Err(Refused::Full);
        }
        let origin = ORIGINS.iter().position(|origin| *origin == delivery.origin);
        let (origin, bytes) = (origin.unwrap_or_default(), delivery.stanza.as_bytes());
        // A stanza has a position or a step, never both, so a step travels as a negative position.
        let position = delivery.position + delivery.step.to_negative_position();
        // The stanza waits in a backlog until the next flush, and is refused if that is too large. The flag marks an answer to
        // the session's own request, which has a separate limit.
        let is_queued = mailboxes.put(
            self.key,
            origin as u8,
            delivery.origin == Origin::Answer,
            position,
            bytes,
        );
        is_queued.then_some(()).ok_or(Refused::Full)
    }

    fn half_empty(&self) -> BoxFuture<'_, ()> {
        let mut is_full = self.is_full.subscribe();
        Box::pin(
            async move { drop(timeout(BACKPRESSURE_TIMEOUT, is_full.wait_for(|is| !is)).await) },
        )
    }

    fn lost_since(&self) -> Option<Instant> {
        self.lost_at.get().copied()
    }

    fn home(&self) -> Option<Run> {
        Some(self.run)
    }

    fn epoch(&self) -> u64 {
        self.epoch
    }
}

type RemoteSession = (Weak<SessionHandle>, Weak<HomeForwarder>);

/// A map that removes ended sessions whenever its size has doubled.
struct PrunedMap<K, V> {
    entries: HashMap<K, V, RandomState>,
    prune_at: usize,
}

impl<K, V> Default for PrunedMap<K, V> {
    fn default() -> Self {
        PrunedMap {
            entries: HashMap::default(),
            prune_at: PRUNE_MIN,
        }
    }
}

impl<K, V> PrunedMap<K, V> {
    fn prune(&mut self, is_alive: impl Fn(&V) -> bool) {
        if self.entries.len() >= self.prune_at {
            self.entries.retain(|_, value| is_alive(value));
            self.prune_at = (self.entries.len() * 2).max(PRUNE_MIN);
        }
    }
}

/// The handles of other members' sessions on this member, and the local sessions that other members have handles for.
#[derive(Default)]
pub struct RemoteSessions {
    /// The sessions of other members, for as long as they are referenced here.
    imported: Mutex<PrunedMap<BareJid, SmallVec<RemoteSession, 1>>>,
    /// Local sessions that other members have handles for, by key. The account is needed to report their end.
    exported: Mutex<PrunedMap<u64, (Weak<SessionHandle>, BareJid)>>,
    /// Each run that has been told that a local mailbox is full, with the key of that session.
    reported_full: Arc<Mutex<HashSet<(Run, u64), RandomState>>>,
}

impl RemoteSessions {
    fn for_each_imported(
        &self,
        account: &BareJid,
        mut visit: impl FnMut(&Arc<SessionHandle>, &HomeForwarder),
    ) {
        let imported = self.imported.lock();
        for (handle, outlet) in imported.entries.get(account).into_iter().flatten() {
            if let Some((handle, outlet)) = handle.upgrade().zip(outlet.upgrade()) {
                visit(&handle, &outlet);
            }
        }
    }

    /// Records whether a remote session's mailbox is full.
    pub fn is_full(&self, account: &BareJid, key: u64, is_full: bool) {
        self.for_each_imported(account, |handle, outlet| {
            if handle.key == key {
                outlet.is_full.send_replace(is_full);
            }
        });
    }

    /// Records that a remote session has ended or moved to another home.
    pub fn is_gone(&self, account: &BareJid, key: u64) {
        self.for_each_imported(account, |handle, outlet| {
            if handle.key == key {
                outlet.mark_lost();
            }
        });
    }

    /// Records that an account's block list may now have entries.
    pub fn may_block(&self, account: &BareJid) {
        self.for_each_imported(account, |handle, _| handle.set_may_block(true));
    }

    /// Marks the sessions of these dead runs as gone.
    pub fn are_dead(&self, runs: &[Run]) {
        let imported = self.imported.lock();
        let all = imported.entries.values().flatten();
        let outlets = all.filter_map(|(_, outlet)| outlet.upgrade());
        for outlet in outlets.filter(|outlet| runs.contains(&outlet.run)) {
            outlet.mark_lost();
        }
    }

    /// The local session with this key, if it was described to another member.
    pub fn described_session(&self, key: u64) -> Option<Arc<SessionHandle>> {
        self.exported.lock().entries.get(&key)?.0.upgrade()
    }
}

/// A placeholder for a session whose home is not known yet, and that may have ended.
pub fn placeholder_session(full: Jid) -> SessionHandle {
    let mailbox = Mailbox::forwarding(Arc::new(HomeForwarder::new(NOBODY, 0, 0, None)));
    SessionHandle::with(full, None, None, eider_base::clock::now(), mailbox)
}

impl Sessions {
    /// Describes a session for another member, and registers it so that the member's stanzas reach it.
    pub fn describe(&self, session: &Arc<SessionHandle>) -> SessionDescriptor {
        let mut exported = self.remote_sessions.exported.lock();
        exported.prune(|(handle, _)| handle.strong_count() > 0);
        let new_entry = || (Arc::downgrade(session), session.bare.clone());
        exported
            .entries
            .entry(session.key)
            .or_insert_with(new_entry);
        SessionDescriptor {
            key: session.key,
            epoch: self.epoch(session),
            full: session.full.clone(),
            account: session.account.map(|account| account.0),
            weight: session.weight(),
            is_awake: session.is_awake(),
            peer: session.peer(),
        }
    }

    /// The epoch ([`SessionDescriptor::epoch`]) of a remote or local session: the revision of the slot table at which its home
    /// opened its slot. If two homes report a session for the same client, the higher epoch is current.
    pub fn epoch(&self, session: &SessionHandle) -> u64 {
        let own = || self.peers.epoch(session.bare.as_str());
        session.mailbox.epoch().unwrap_or_else(own)
    }

    /// The handle for a session that a run has described. The same handle is returned for as long as it is referenced. If the run
    /// is this process, it is the real handle, or a placeholder if the session has ended.
    pub fn remote_session(&self, run: Run, who: SessionDescriptor) -> Arc<SessionHandle> {
        if let Some(own) = self
            .peers
            .is_own(run)
            .then(|| self.remote_sessions.described_session(who.key))
        {
            return own
                .unwrap_or_else(|| Arc::new(placeholder_session(who.full).with_key(who.key)));
        }
        let mut imported = self.remote_sessions.imported.lock();
        imported.prune(|sessions| sessions.iter().any(|(handle, _)| handle.strong_count() > 0));
        let known = imported.entries.entry(who.full.bare()).or_default();
        known.retain(|(handle, _)| handle.strong_count() > 0);
        let mut handles = known.iter().filter_map(|(handle, _)| handle.upgrade());
        let remote = handles.find(|handle| handle.key == who.key);
        let remote = remote.unwrap_or_else(|| {
            let outlet = Arc::new(HomeForwarder::new(
                run,
                who.key,
                who.epoch,
                self.peers.mailboxes(run),
            ));
            let (account, now) = (who.account.map(AccountId), eider_base::clock::now());
            let mailbox = Mailbox::forwarding(outlet.clone());
            let handle = SessionHandle::with(who.full, account, who.peer, now, mailbox);
            let handle = Arc::new(handle.with_key(who.key));
            known.push((Arc::downgrade(&handle), Arc::downgrade(&outlet)));
            handle
        });
        remote.set_weight(who.weight);
        remote
            .about
            .inactive
            .store(!who.is_awake, Ordering::Relaxed);
        remote
    }

    /// Records at a session's home that it has joined a room as `address`, when the room's archive ended at `position`. This seat
    /// lets the session rejoin the room after a failover. A single server needs no seat, and records only the directed presence,
    /// without a limit.
    pub fn seat(&self, session: &SessionHandle, address: &Jid, position: i64) {
        match session.mailbox.home() {
            Some(run) => {
                let seated = messages::Seated {
                    key: session.key,
                    address: address.clone(),
                    position,
                };
                self.peers.notify_run(run, &seated);
            }
            None if self.peers.is_member() => session.seat(address, position),
            None => _ = session.add_directed(address.clone(), usize::MAX),
        }
    }

    /// Delivers a stanza that `run` has forwarded to a local session. Returns the session if it still exists.
    pub fn take_push(&self, run: Run, key: u64, push: &Push) -> Option<Arc<SessionHandle>> {
        let Some(session) = self.remote_sessions.described_session(key) else {
            // The session has ended. If its entry has not been pruned yet, it still has the account that the report needs.
            let account = self
                .remote_sessions
                .exported
                .lock()
                .entries
                .get(&key)?
                .1
                .clone();
            self.peers.notify_run(run, &messages::Gone { account, key });
            return None;
        };
        let delivery = Delivery {
            origin: origin(push)?,
            position: push.position.max(0),
            step: Step::from_negative_position(push.position),
            ..Delivery::copy(push.stanza.clone())
        };
        // The sender already counts the stanza as queued, so the limit does not apply to it, unless it is a copy. `Full` tells
        // the sender to stop.
        match session.mailbox.push_over_limit(delivery) {
            Ok(()) => {}
            Err(Refused::Closed) => {
                let gone = messages::Gone {
                    account: session.bare.clone(),
                    key,
                };
                self.peers.notify_run(run, &gone);
            }
            Err(Refused::Full | Refused::Owed) => self.report_full(run, &session),
        }
        Some(session)
    }

    /// Tells `run` that the session's mailbox is full, and later that it has room again.
    fn report_full(&self, run: Run, session: &Arc<SessionHandle>) {
        let full = self.remote_sessions.reported_full.clone();
        let peers = self.peers.clone();
        if !full.lock().insert((run, session.key)) {
            return;
        }
        let session = session.clone();
        let mut report = messages::Full {
            account: session.bare.clone(),
            key: session.key,
            is_full: true,
        };
        peers.notify_run(run, &report);
        tasks::spawn(async move {
            // Wait until the session has taken nearly everything out of its mailbox, and then until half of the limit is free.
            // Stanzas that were taken out count against the limit until they are written or acknowledged.
            session.mailbox.wait_until_drained().await;
            session.mailbox.half_empty().await;
            report.is_full = false;
            peers.notify_run(run, &report);
            full.lock().remove(&(run, session.key));
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The position in [`ORIGINS`] is sent to other members, which may run another version.
    #[test]
    fn origins_keep_their_numbers() {
        use Origin::{Answer, Copy, Direct, Push, Room};
        assert_eq!(ORIGINS[..5], [Direct, Copy, Room, Push, Answer]);
    }
}
