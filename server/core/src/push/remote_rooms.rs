//! Recognises public rooms on other servers, so that only their mentions wake a device. Also wakes a device that has
//! lost its place in such a room, public or not, because only its app can join again.
//!
//! An occupant without an affiliation cannot be in a members-only room (XEP-0045 §7.2.6). The user's own presence therefore
//! shows that a room is public, and the room sends another one if that changes.

use std::sync::Arc;

use eider_xmpp::ns;
use eider_xmpp::stanza::{PresenceType, Stanza};

use super::Push;
use crate::sessions::SessionHandle;

impl Push {
    /// Examines a presence that is sent to the session of a device with push.
    pub fn note_presence(self: &Arc<Self>, session: &SessionHandle, presence: &Stanza) {
        let (Some(from), Some(x)) = (presence.from(), presence.child("x", ns::MUC_USER)) else {
            return;
        };
        let has_status = |code: &str| x.children().any(|one| one.attr("code") == Some(code));
        if !has_status("110") || !self.remote_domains.has(from) {
            return;
        }
        let is_available = presence.presence_type() == Ok(PresenceType::Available);
        // The service has shut down (332) or failed (333). One notification serves for all rooms.
        if !is_available && (has_status("332") || has_status("333")) && session.push.note_removal()
        {
            self.wake_silently(&session.full);
        }

        // The room has assigned another nickname, as gateways do. The user's own messages will come from that one.
        if is_available && has_status("210") && session.has_directed(from.bare_str()) {
            session.remove_directed_account(from.bare_str());
            session.add_directed(from.clone(), usize::MAX);
        }
        let item = x.child("item", ns::MUC_USER);
        let is_public =
            is_available && item.and_then(|item| item.attr("affiliation")) == Some("none");
        let before = session.push.public_rooms();
        let mut rooms = before.clone();
        rooms.retain(|room| room != from.bare_str());
        rooms.extend(is_public.then(|| from.bare_str().to_owned()));
        // This limits the list to the rooms that the client has joined.
        rooms.retain(|room| session.has_directed(room));
        if rooms != before {
            session.push.set_public_rooms(rooms);
            session.changed();
        }
    }
}
