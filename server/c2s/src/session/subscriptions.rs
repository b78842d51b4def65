//! A session's part in its account's subscriptions to rooms (MUC/Sub). The rest is in `muc/src/subscriptions/sessions.rs`.
//!
//! A subscriber gets a room's messages as *events*, without joining. Rooms *replay* missed ones from their archives. A *mention*
//! is a copy of a room's message that is stored for the mentioned account. It is *withdrawn* if the original has been retracted
//! or deleted.

use eider_base::tasks;
use eider_core::sessions::control::Resume;
use eider_core::sessions::mailbox::Delivery;
use eider_xmpp::ns;
use eider_xmpp::payload::muc::sub;
use eider_xmpp::stanza::Stanza;
use futures_util::future::BoxFuture;

use super::Session;

impl Session {
    fn has_subscriptions(&self) -> bool {
        self.handle
            .with_seats(|seats| seats.subscribed().next().is_some())
    }

    /// Whether this is a chat state from a subscribed room, which would only fill the queue of a disconnected session.
    pub(super) fn is_needless_event(&self, delivery: &Delivery) -> bool {
        // An event that is neither in the room's archive (`position`) nor stored for the account (`debt`), and has no content.
        self.stream.is_none()
            && delivery.position == 0
            && delivery.debt.is_none()
            && sub::is_event(&delivery.stanza)
            && delivery.gap_if_dropped().is_none()
    }

    /// Starts to check whether the subscribed rooms can still replay everything that a resuming client has missed, and whether
    /// no mention in its queue is withdrawn. A stanza cannot be taken out of that queue, so if either check fails, the client has
    /// to log in again.
    pub(super) fn check_replay(&mut self, resume: &Resume) {
        if resume.is_planned() {
            return;
        }
        let replay = self.parts.router.rooms().can_replay(&self.handle);
        let queue = self.sm.iter().flat_map(|sm| sm.unacknowledged());
        let stored = queue.filter(|sent| sent.debt.is_some());
        let stored = stored.filter_map(|sent| Stanza::parse_stored(sent.bytes.clone()).ok());
        let mentions: Vec<Stanza> = stored
            .filter(|stanza| stanza.has("mentions", ns::MENTIONS))
            .collect();
        if mentions.is_empty() {
            self.gaps.replay_check = replay;
            return;
        }
        let owed = self.parts.catch_up.clone();
        self.gaps.replay_check = Some(tasks::spawn(async move {
            for mention in &mentions {
                if owed.is_withdrawn(mention).await.unwrap_or(true) {
                    return false;
                }
            }
            match replay {
                Some(replay) => replay.await.unwrap_or_default(),
                None => true,
            }
        }));
    }

    /// Stops the events of subscribed rooms for a hibernating session, so that those rooms can be unloaded.
    pub(super) fn pause_subscriptions(&self) {
        self.parts.router.rooms().unfollow(&self.handle);
        if let Some(saving) = self.save_delivered() {
            tasks::spawn(saving);
        }
    }

    /// Returns the work that stores how far the client has received its rooms' messages, if that is known.
    pub(super) fn save_delivered(&self) -> Option<BoxFuture<'static, ()>> {
        if !self.has_subscriptions() || (self.sm.is_none() && self.held_bytes() > 0) {
            return None;
        }
        let queue = self.sm.iter().flat_map(|sm| sm.unacknowledged());
        let unacknowledged: Vec<Stanza> = queue
            .filter_map(|sent| Stanza::parse_stored(sent.bytes.clone()).ok())
            .collect();
        Some(
            self.parts
                .router
                .rooms()
                .save_delivered(&self.handle, &unacknowledged),
        )
    }
}
