//! Handles a failover for sessions in rooms on remote servers. The messages of those rooms are not stored here, so there is no
//! way to check whether the failed cluster member lost any.

use eider_core::sessions::SessionHandle;
use eider_core::sessions::mailbox::Gap;
use eider_xmpp::jid::Jid;

use crate::session::SessionParts;

/// Marks a session as having missed stanzas if its device has push notifications and it is in a remote room whose domain
/// `is_affected`. The session can then not be resumed, so its client logs in again and reads the archives.
pub fn assume_missed(
    parts: &SessionParts,
    session: &SessionHandle,
    is_affected: impl Fn(&str) -> bool,
) {
    // Joining a room sends directed presence to `room@service/nick`, so each remote full JID that got one counts as a room.
    let is_remote_occupant = |address: &Jid| {
        let is_host = parts.config.borrow().host(address.domain()).is_some();
        !(is_host || address.is_bare() || parts.presence.is_room(address))
            && is_affected(address.domain())
    };
    if session.can_hibernate() && session.directed().iter().any(is_remote_occupant) {
        session.mailbox.add_gap(Gap::State);
    }
}
