//! A session that may be resumed has a mirror at the heir of its slot, and writes to its client only what that knows: so whatever
//! the client has counted, the mirror has counted too.

use std::task::{Context, Poll};
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::time::Instant;

use super::Session;
use crate::c2s::saved::{self, Orphaned, Saved};
use crate::cluster::peers::Heir;
use crate::cluster::peers::messages::{self, MirrorNews};
use crate::cluster::slots::{NOBODY, Run, Slot};
use crate::sessions::mailbox::Missed;

/// Between two looks whether an heir is reached again.
const RETRY: Duration = Duration::from_secs(1);

/// What a session's mirror has been told.
pub(super) struct Mirrored {
    slot: Slot,
    /// Where it is; [`NOBODY`] while there is none.
    run: Run,
    /// Of the session's handle.
    version: u32,
    sent: u32,
    acknowledged: u32,
    handled: u32,
    is_inactive: bool,
    /// Whether it has said that it has all that.
    is_confirmed: bool,
    /// Its word, where the session waits for that.
    awaited: Option<BoxFuture<'static, bool>>,
}

impl Session {
    /// Has a mirror from now on, where it may be resumed and mirrors are wanted.
    pub(super) fn begin_mirror(&mut self) {
        let peers = &self.parts.sessions.peers;
        let is_resumable = self.is_resumable();
        let is_wanted = peers.is_member() && self.parts.config.borrow().cluster.mirrors;
        self.mirrored = (is_wanted && is_resumable && self.account().is_some()).then(|| {
            Box::new(Mirrored {
                slot: peers.slot(self.handle.bare.as_str()),
                run: NOBODY,
                version: 0,
                sent: 0,
                acknowledged: 0,
                handled: 0,
                is_inactive: false,
                is_confirmed: false,
                awaited: None,
            })
        });
    }

    /// It needs none any more.
    pub(super) fn end_mirror(&mut self) {
        if let Some(mirrored) = self.mirrored.take() {
            let end = messages::Unmirror {
                key: self.handle.key,
            };
            self.parts.sessions.peers.tell_run(mirrored.run, &end);
        }
    }

    /// Whether a client that has had so many stanzas has had some that its mirror knew nothing of.
    pub(super) fn has_passed_mirror(&self, h: u32) -> bool {
        self.orphaned
            .is_some_and(|orphaned| h.wrapping_sub(orphaned.sent).cast_signed() > 0)
    }

    /// Its client is back. After the death of its home that sends again what was stored and not counted, and is shown what was
    /// held back.
    pub(super) fn adopt(&mut self, id: &str) {
        let Some((orphaned, account)) = self.orphaned.take().zip(self.account()) else {
            return;
        };
        let (parts, now) = (&self.parts, crate::clock::timestamp());
        let lineage = parts.resumables.read(id);
        let mut watch = parts.resends.watch(account, lineage, Instant::now(), now);
        let uncounted = parts.config.borrow().limits.uncounted();
        if (self.sm.as_ref()).is_some_and(|sm| sm.handled as usize >= uncounted) {
            watch.narrow(uncounted);
        }
        *self.handle.resends.lock() = watch;
        let (presence, events) = (orphaned.has_missed, false);
        parts
            .presence
            .make_good(&self.handle, Missed { presence, events });
    }

    /// What the next home has to know of that: also where its client is back, and may not have sent all again yet.
    pub(super) fn orphaned_lately(&self) -> Option<Orphaned> {
        let sm = self.sm.as_ref()?;
        let own = self.parts.resumables.read(sm.id.as_ref()?).first().copied();
        let mut watch = self.handle.resends.lock();
        watch.forget_if_over(Instant::now());
        let is_watched = own.is_some_and(|own| watch.failed().contains(&own));
        let (sent, has_missed) = (sm.sent, false);
        self.orphaned
            .or(is_watched.then_some(Orphaned { sent, has_missed }))
    }

    /// Waits for the mirror's word, where that is awaited; whether it has just come.
    pub(super) fn poll_mirror(&mut self, cx: &mut Context<'_>) -> Poll<bool> {
        let Some(mirrored) = self.mirrored.as_mut() else {
            return Poll::Ready(false);
        };
        let Some(awaited) = mirrored.awaited.as_mut() else {
            return Poll::Ready(false);
        };
        let is_confirmed = std::task::ready!(awaited.as_mut().poll(cx));
        (mirrored.awaited, mirrored.is_confirmed) = (None, true);
        if !is_confirmed {
            // Its heir has no such mirror.
            self.end_mirror();
            self.begin_mirror();
        }
        Poll::Ready(true)
    }

    /// Tells the mirror what is new; whether the session has to wait for its word before it writes.
    pub(super) fn tell_mirror(&mut self) -> bool {
        let (Some(mirrored), Some(sm)) = (self.mirrored.as_mut(), self.sm.as_ref()) else {
            return false;
        };
        let peers = &self.parts.sessions.peers;
        let named = peers.heir(mirrored.slot);
        let heir = match named {
            Heir::Prompt(run) | Heir::Slow(run) => run,
            Heir::Nobody | Heir::Unreached => NOBODY,
        };
        let is_whole = heir != mirrored.run;
        if is_whole {
            let before = std::mem::replace(&mut mirrored.run, heir);
            let key = self.handle.key;
            peers.tell_run(before, &messages::Unmirror { key });
        }
        let writes = self.wire.as_ref().is_some_and(|wire| wire.unwritten() > 0);
        let is_news = is_whole
            || mirrored.is_inactive != self.client_state.is_inactive()
            || (mirrored.sent, mirrored.acknowledged) != (sm.sent, sm.acknowledged)
            || sm.handled.wrapping_sub(mirrored.handled) as usize >= self.limits.inbox_stanzas
            || mirrored.version != self.handle.version();
        // Its client does not wait for a member that hangs: that catches up, unless this home dies first.
        let waits = writes && named == Heir::Prompt(heir);
        let is_due =
            writes && ((waits && !mirrored.is_confirmed) || mirrored.handled != sm.handled);
        if named == Heir::Unreached {
            self.wake_at(Instant::now() + RETRY);
        }
        if heir == NOBODY || !(is_news || is_due) {
            return false;
        }
        let Some(news) = self.mirror_news(is_whole) else {
            return false;
        };
        let news = messages::Mirror { news };
        let peers = &self.parts.sessions.peers;
        if !waits {
            peers.tell_run(heir, &news);
        } else if let Some(mirrored) = self.mirrored.as_mut() {
            mirrored.awaited = Some(Box::pin(peers.ask_promptly(heir, &news)));
        }
        waits
    }

    fn mirror_news(&mut self, is_whole: bool) -> Option<MirrorNews> {
        let (mirrored, sm, handle) = (self.mirrored.as_mut()?, self.sm.as_ref()?, &self.handle);
        let queue = sm.unacknowledged();
        let new = match is_whole {
            true => queue.len(),
            false => queue
                .len()
                .min(sm.sent.wrapping_sub(mirrored.sent) as usize),
        };
        let sent = queue.iter().skip(queue.len() - new).map(saved::delivery);
        let mut heard = Vec::new();
        // Under their lock: seats are told by their places in the state.
        let version = handle.with_seats(|seats| {
            for (seat, place) in seats.0.iter_mut().zip(0..) {
                if !std::mem::replace(&mut seat.is_mirrored, true) {
                    heard.push((place, seat.heard));
                }
            }
            handle.version()
        });
        let mut state = None;
        if is_whole || version != mirrored.version {
            let mut saved = Saved::of(handle, sm, self.identity.mechanism.as_str());
            saved.has_missed = self.orphaned.is_some_and(|orphaned| orphaned.has_missed);
            let json = serde_json::to_string(&saved).ok()?;
            state = Some((mirrored.slot, sm.id.clone()?, handle.account?.0, json));
            heard.clear();
        }
        let sessions = &self.parts.sessions;
        let paid = sessions.with(handle.bare.as_str(), |entry| Some(entry?.ledger.paid()));
        let paid = paid.unwrap_or_default();
        (mirrored.sent, mirrored.acknowledged) = (sm.sent, sm.acknowledged);
        (mirrored.handled, mirrored.version) = (sm.handled, version);
        (mirrored.is_confirmed, mirrored.is_inactive) = (false, self.client_state.is_inactive());
        Some(MirrorNews {
            key: handle.key,
            state,
            is_whole,
            is_inactive: mirrored.is_inactive,
            handled: sm.handled,
            acknowledged: sm.acknowledged,
            sent: sent.map(|one| (one.stanza, one.debt, one.copy)).collect(),
            heard,
            paid: (paid.up_to, paid.above),
        })
    }
}
