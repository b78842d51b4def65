//! Keeps a connected client from missing a message unawares when its mailbox is full.
//!
//! A client catches up from the last message that it has, so it never fetches one that was dropped before a later one. A device
//! with push notifications is disconnected before that later one. Any other client stays connected, because a stranger can fill
//! its mailbox. These functions repair its loss instead.

use eider_storage::Position;
use eider_xmpp::stanza::Stanza;

use super::is_groupchat;
use crate::sessions::SessionHandle;
use crate::sessions::mailbox::{Delivery, Gap, Refused};

fn stays_connected(session: &SessionHandle) -> bool {
    session.has_stream() && !session.can_hibernate()
}

/// Whether a remote room's message that did not fit counts as accepted, because the client will read the room's archive. An error
/// could make the room remove the occupant.
pub(super) fn reads_from_room(session: &SessionHandle, message: &Stanza) -> bool {
    if !is_groupchat(message) {
        return false;
    }
    let is_missed = || Delivery::direct(message.clone()).gap_if_dropped() == Some(Gap::Messages);
    if !stays_connected(session) || !is_missed() {
        return true;
    }

    // Joining a room sends directed presence to `room@service/nick`.
    let room = message.from();
    room.is_some_and(|room| session.mailbox.remove_from_room(room, &session.directed()))
}

/// Gives a session the original of a debt whose carbon copy did not fit, because an original can wait in storage.
///
/// # Errors
/// [`Refused::Owed`] if the session will read it from storage.
pub(super) fn deliver_original(
    session: &SessionHandle,
    message: &Stanza,
    debt: Option<Position>,
) -> Result<(), Refused> {
    if debt.is_none() || !stays_connected(session) {
        return Err(Refused::Full);
    }
    session.mailbox.push(Delivery {
        debt,
        ..Delivery::direct(message.clone())
    })
}

/// Queues the copy of an archived message that the user has sent as a push, which others cannot crowd out. If that does not fit
/// either, the session ends, and its client reads the archive.
pub(super) fn push_sent_copy(session: &SessionHandle, copy: Stanza) {
    if stays_connected(session) {
        let _ = session.mailbox.push(Delivery::push(copy));
    }
}
