//! A session that resumes has missed nothing. This reacts to a [`Gap`], and keeps track of the gap that a failover would leave.

use std::pin::Pin;
use std::task::{Context, Poll};

use eider_core::sessions::mailbox::{Delivery, Gap, Queued};
use eider_xmpp::ns;

use super::{Move, Session};
use crate::archive_check::ArchiveCheck;
use crate::remote_rooms;

/// The session's own knowledge of its gaps.
#[derive(Default)]
pub(super) struct Gaps {
    /// A copy of the mailbox's gap, which can be read without a lock.
    pub known: Option<Gap>,
    /// Runs after a failover. A resumption waits for it.
    pub check: Option<Box<ArchiveCheck>>,
    /// Whether client state indication holds back a stanza that a failover would lose.
    holds_back: bool,
    /// Whether the mirror lacks something, so that it must not be resumed.
    pub is_mirror_incomplete: bool,
}

impl Session {
    /// Runs before each write, so that a phone receives nothing that follows a gap. It would query its archives from there.
    pub(super) fn poll_gaps(&mut self, cx: &mut Context<'_>) -> Move {
        if let Some(check) = self.gaps.check.as_mut() {
            if self.pending_resume.is_some() {
                check.urgent.cancel();
            }
            if let Poll::Ready(is_complete) = Pin::new(&mut check.task).poll(cx) {
                if !is_complete.unwrap_or_default() {
                    self.handle.mailbox.add_gap(Gap::Messages);
                }
                self.gaps.check = None;
                return Move::Some;
            }
        }
        if self.handle.mailbox.take_new_gap() {
            self.gaps.known = self.handle.mailbox.gap();
            self.handle.changed();
        }
        if self.gaps.known == Some(Gap::Messages)
            && self.wire.is_some()
            && self.handle.can_hibernate()
        {
            return self.lost("missed stanzas");
        }
        self.watch_sleep();
        if self.mirrored.is_some() && self.has_unmirrored() != self.gaps.is_mirror_incomplete {
            self.gaps.is_mirror_incomplete = !self.gaps.is_mirror_incomplete;
            self.handle.changed();
        }
        Move::None
    }

    /// Starts to look for messages that the failed home accepted, but did not send to the mirror.
    pub(super) fn check_failover(&mut self) {
        remote_rooms::assume_missed(&self.parts, &self.handle, |_| true);
        if self.handle.mailbox.gap().is_some() {
            return;
        }
        let sm = self.sm.as_deref();
        self.gaps.check = sm.and_then(|sm| ArchiveCheck::start(&self.parts, &self.handle, sm));
    }

    /// Passes a stanza through client state indication, and returns those that must be sent now.
    pub(super) fn hold_or_release(&mut self, mut delivery: Delivery) -> Vec<Delivery> {
        delivery
            .held_since
            .get_or_insert_with(eider_base::clock::timestamp);
        let copy = self.mirrored.is_some().then(|| delivery.clone());
        self.gaps.holds_back &= self.client_state.held_bytes() > 0;
        let released = self.client_state.pass(delivery);
        self.gaps.holds_back |=
            released.is_empty() && copy.is_some_and(|held| is_lost_in_failover(&held));
        released
    }

    /// A mirror has only the stanzas that stream management has counted.
    fn has_unmirrored(&self) -> bool {
        let is_lost = |queued: &Queued| match queued {
            Queued::Stanza(delivery) if delivery.debt.is_none() => is_lost_in_failover(delivery),
            // It stays owed to the account, but another device would take it long before a sleeping phone.
            Queued::Stanza(_) | Queued::Owed(_) => self.handle.can_hibernate(),
        };
        self.gaps.check.is_some()
            || (self.gaps.holds_back && self.client_state.held_bytes() > 0)
            || self.behind_owed.iter().any(is_lost)
    }
}

/// The next home does not know that a notification is missing, so it sends no last item in its place.
fn is_lost_in_failover(delivery: &Delivery) -> bool {
    delivery.gap_if_dropped().is_some() || delivery.stanza.has("event", ns::PUBSUB_EVENT)
}
