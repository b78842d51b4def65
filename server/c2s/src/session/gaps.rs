//! Ensures that a session cannot be resumed if it has missed stanzas, which is called a [`Gap`]. Also tracks whether the
//! session's mirror, its backup on another cluster member, would have a gap after a failover.
//!
//! `Gap::State` means that the client's state may be stale, for example a room's occupant list; a connected client can continue.
//! `Gap::Messages` is worse: a message, a contact request or the user's removal from a room was missed.

use std::pin::Pin;
use std::task::{Context, Poll};

use eider_core::sessions::mailbox::{Delivery, Gap, Queued};
use eider_xmpp::ns;
use tokio::task::JoinHandle;

use super::{Progress, Session};
use crate::archive_check::ArchiveCheck;
use crate::remote_rooms;

/// The session's state for detecting gaps.
#[derive(Default)]
pub(super) struct Gaps {
    /// A copy of the mailbox's gap, which can be read without a lock.
    pub known: Option<Gap>,
    /// Runs after a failover. A resumption waits for it.
    pub check: Option<Box<ArchiveCheck>>,
    /// Returns whether the account's subscribed rooms can replay all that the session has missed, and no room has withdrawn a
    /// queued mention. A resumption waits for it.
    pub replay_check: Option<JoinHandle<bool>>,
    /// Whether client state indication is holding back a stanza that a failover would lose.
    holds_back: bool,
    /// Whether the mirror lacks something, so that it must not be resumed.
    pub is_mirror_incomplete: bool,
}

impl Session {
    /// Collects the results of the checks for gaps, and disconnects a device with push notifications that has missed messages.
    ///
    /// This runs before each write: a device that received a later message would query its archives from that message on, and never
    /// see the missed ones.
    pub(super) fn poll_gaps(&mut self, cx: &mut Context<'_>) -> Progress {
        if let Some(check) = self.gaps.check.as_mut() {
            if self.pending_resume.is_some() {
                check.urgent.cancel();
            }
            if let Poll::Ready(is_complete) = Pin::new(&mut check.task).poll(cx) {
                if !is_complete.unwrap_or_default() {
                    self.handle.mailbox.add_gap(Gap::Messages);
                }
                self.gaps.check = None;
                return Progress::Some;
            }
        }
        if let Some(check) = self.gaps.replay_check.as_mut()
            && let Poll::Ready(can_replay) = Pin::new(check).poll(cx)
        {
            if !can_replay.unwrap_or_default() {
                self.handle.mailbox.add_gap(Gap::State);
            }
            self.gaps.replay_check = None;
            return Progress::Some;
        }
        if self.handle.mailbox.take_new_gap() {
            self.gaps.known = self.handle.mailbox.gap();
            self.handle.changed();
        }
        if self.gaps.known == Some(Gap::Messages)
            && self.stream.is_some()
            && self.handle.can_hibernate()
        {
            return self.on_connection_lost("missed stanzas");
        }
        self.watch_sleep();
        if self.mirrored.is_some() && self.has_unmirrored() != self.gaps.is_mirror_incomplete {
            self.gaps.is_mirror_incomplete = !self.gaps.is_mirror_incomplete;
            self.handle.changed();
        }
        Progress::None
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

    /// Whether a failover now would lose stanzas. A mirror has only those that stream management has counted.
    fn has_unmirrored(&self) -> bool {
        let is_lost = |queued: &Queued| match queued {
            Queued::Stanza(delivery) if delivery.debt.is_none() => is_lost_in_failover(delivery),
            // The message stays in storage, but another device would acknowledge it long before a sleeping phone reads it.
            Queued::Stanza(_) | Queued::Owed(_) => self.handle.can_hibernate(),
        };
        self.gaps.check.is_some()
            || (self.gaps.holds_back && self.client_state.held_bytes() > 0)
            || self.behind_catch_up.iter().any(is_lost)
    }
}

/// Whether a held stanza could not be recovered after a failover. That includes pubsub events: the next member does not know that
/// one is missing, so it does not resend the node's last item.
fn is_lost_in_failover(delivery: &Delivery) -> bool {
    // `position` is 0 unless the stanza is in a room's archive.
    delivery.gap_if_dropped().is_some()
        || (delivery.position == 0 && delivery.stanza.has("event", ns::PUBSUB_EVENT))
}
