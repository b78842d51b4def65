//! Ensures that a session cannot be resumed if it has missed stanzas, which is called a [`Gap`]. The client then has to log in
//! again, and so fetches its state and its archives anew.
//!
//! `Gap::State` means that the client's state may be stale, for example a room's occupant list; a connected client can continue.
//! `Gap::Messages` is worse: a message, a contact request or the user's removal from a room was missed. The session's mailbox
//! records the worst gap so far. This file adds the gaps that two background checks find, and reacts to new ones.
//!
//! It also tracks whether a failover would cause a gap. The session's mirror has only the stanzas that are in the queue of
//! stream management (XEP-0198). Stanzas can wait in two places before they get there. Client state indication (XEP-0352) holds
//! unimportant ones back while the client is inactive. And `behind_catch_up` keeps new ones while the catch-up reads older
//! undelivered messages from storage. While a stanza that cannot be recovered waits in either place, the mirror is marked as
//! having a gap.
//!
//! A session *can hibernate* if it is resumable and its device has push notifications, which typically means a phone.

use std::collections::HashSet;
use std::pin::Pin;
use std::task::{Context, Poll};

use eider_core::sessions::mailbox::{Delivery, Gap, Queued};
use eider_xmpp::ns;
use tokio_util::task::AbortOnDropHandle;

use super::{Progress, Session};
use crate::archive_check::ArchiveCheck;
use crate::remote_rooms;

/// The session's state for detecting gaps.
#[derive(Default)]
pub(super) struct Gaps {
    /// A copy of the mailbox's gap, which can be read without a lock.
    pub known: Option<Gap>,
    /// After a failover, searches the account's archive for messages that never reached the mirror. A resumption waits for it.
    pub check: Option<Box<ArchiveCheck>>,
    /// Started when a client asks to resume, and the resumption waits for it. It returns true if the rooms that the account
    /// subscribes to (MUC/Sub) can resend all that the session has missed, and if no queued notification of a mention in a room
    /// has been withdrawn since. It also returns the stanza-ids of the queued messages that have been deleted.
    pub replay_check: Option<AbortOnDropHandle<(bool, HashSet<String>)>>,
    /// Whether the stanzas that client state indication holds back include one that a failover would lose. It is not cleared when
    /// they are released, so it counts only while `held_bytes` is above 0.
    holds_back: bool,
    /// The last result of `has_unmirrored`. While it is true, the state that is sent to the mirror includes `Gap::State`.
    pub is_mirror_incomplete: bool,
}

impl Session {
    /// Collects the results of the checks for gaps, and disconnects a device with push notifications that has missed messages.
    ///
    /// This runs before each write: a device that received a later message would query its archives from that message on, and never
    /// see the missed ones.
    pub(super) fn poll_gaps(&mut self, cx: &mut Context<'_>) -> Progress {
        if let Some(check) = self.gaps.check.as_mut() {
            // Only a few checks run at once. A client is waiting for this one, so let it skip the queue: cancelling `urgent` ends
            // the wait for its turn, not the check.
            if self.pending_resume.is_some() {
                check.urgent.cancel();
            }
            if let Poll::Ready(is_complete) = Pin::new(&mut check.task).poll(cx) {
                // Here and below, a task that has failed counts as having found a gap.
                if !is_complete.unwrap_or_default() {
                    self.handle.mailbox.add_gap(Gap::Messages);
                }
                self.gaps.check = None;
                return Progress::Some;
            }
        }
        if let Some(check) = self.gaps.replay_check.as_mut()
            && let Poll::Ready(checked) = Pin::new(check).poll(cx)
        {
            let (can_replay, deleted) = checked.unwrap_or_default();
            self.empty_deleted(&deleted);
            if !can_replay {
                self.handle.mailbox.add_gap(Gap::State);
            }
            self.gaps.replay_check = None;
            return Progress::Some;
        }
        // `changed` marks the session's saved state as outdated, so that the mirror gets the new gap too.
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
        // If the session is hibernating, a new gap is one of the reasons for waking its device with a silent push notification.
        self.watch_sleep();
        if self.mirrored.is_some() && self.has_unmirrored() != self.gaps.is_mirror_incomplete {
            self.gaps.is_mirror_incomplete = !self.gaps.is_mirror_incomplete;
            self.handle.changed();
        }
        Progress::None
    }

    /// Starts to look for messages that the failed home accepted, but did not send to the mirror.
    pub(super) fn check_failover(&mut self) {
        // Messages of rooms on other servers cannot be checked. If a session that can hibernate is in such a room, on any domain,
        // this gives it a gap. A session with a gap cannot be resumed anyway, so it needs no check.
        remote_rooms::assume_missed(&self.parts, &self.handle, |_| true);
        if self.handle.mailbox.gap().is_some() {
            return;
        }
        let sm = self.sm.as_deref();
        self.gaps.check = sm.and_then(|sm| ArchiveCheck::start(&self.parts, &self.handle, sm));
    }

    /// Passes a stanza through client state indication, and returns those that must be sent now.
    pub(super) fn hold_or_release(&mut self, mut delivery: Delivery) -> Vec<Delivery> {
        // Record the time, so that the stanza can get a delay stamp if it is sent late.
        delivery
            .held_since
            .get_or_insert_with(eider_base::clock::timestamp);
        // `pass` consumes the stanza, so keep a copy to examine. Without a mirror, there is nothing to track.
        let copy = self.mirrored.is_some().then(|| delivery.clone());
        // Clear the flag if the stanzas that it was set for have been released.
        self.gaps.holds_back &= self.client_state.held_bytes() > 0;
        let released = self.client_state.pass(delivery);
        // If `pass` returns nothing, it has held this stanza back, or discarded it as unimportant.
        self.gaps.holds_back |=
            released.is_empty() && copy.is_some_and(|held| is_lost_in_failover(&held));
        released
    }

    /// Whether a failover now could lose stanzas. That is also so while the check after the previous failover is still running,
    /// because the session may have missed some already.
    fn has_unmirrored(&self) -> bool {
        let is_lost = |queued: &Queued| match queued {
            Queued::Stanza(delivery) if delivery.debt.is_none() => is_lost_in_failover(delivery),
            // This is a delivery debt, or the marker for debts that were left in storage. A debt survives a failover, but only
            // until any client of the account acknowledges it. Another device would do that long before a sleeping phone reads
            // it.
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
    // A room's message for a subscriber (MUC/Sub) is a pubsub event too, but the room can resend it if it is archived. `position`
    // is the stanza's place in a room's archive, or 0 if it has none.
    delivery.gap_if_dropped().is_some()
        || (delivery.position == 0 && delivery.stanza.has("event", ns::PUBSUB_EVENT))
}
