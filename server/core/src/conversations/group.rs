//! The details that only the list with all groups has, and the reports that keep a client's copy of that list current.
//!
//! No message shows that a user was added to a room, or that a history was cleared. The sessions that have requested the list
//! with all groups therefore get a headline from their account. Other clients would not understand it.

use eider_storage::Position;
use eider_xmpp::element::Element;
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::stanza::Stanza;

use crate::added_by::AddedBy;
use crate::peers::messages;
use crate::sessions::Sessions;
use crate::sessions::mailbox::Delivery;

const HISTORY_CHANGED: &str = "history-changed";

/// How an account takes part in a room, and what its client needs to know about that room.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Group {
    /// The nickname of the account's subscription (MUC/Sub), if one is in effect. Otherwise its sessions must join.
    pub subscribed_as: Option<String>,
    pub added_by: Option<AddedBy>,
    /// Without an archive, the room's entry never has a message.
    pub has_archive: bool,
    /// The position after which every member may see the real senders. `None` if the room is anonymous.
    pub senders_after: Option<Position>,
    /// The JSON that a backend has set, or an empty text.
    pub data: String,
}

/// The payload which says that archived messages were deleted or replaced, so that clients read them again.
pub fn history_change() -> Element {
    Element::new(HISTORY_CHANGED, ns::EIDER_CONVERSATIONS)
}

pub(super) fn is_history_change(stanza: &Stanza) -> bool {
    stanza.has(HISTORY_CHANGED, ns::EIDER_CONVERSATIONS)
}

/// Tells these accounts' sessions, on any member, that the entry of a room may have changed. A lost report is made up for when
/// the client next compares its list.
pub fn report_room(sessions: &Sessions, room: &BareJid, accounts: Vec<BareJid>) {
    let peers = &sessions.peers;
    for account in accounts {
        match peers.remote_slot(&account.to_jid()) {
            Some(slot) => {
                let room = room.clone();
                peers.tell(slot, &messages::EntryChanged { account, room });
            }
            None => report_room_locally(sessions, room, &account),
        }
    }
}

/// Like [`report_room`], for an account's sessions on this member.
pub fn report_room_locally(sessions: &Sessions, room: &BareJid, account: &BareJid) {
    let entry = Element::new("conversation", ns::EIDER_CONVERSATIONS);
    report(sessions, account, &entry.with_attr("jid", room.as_str()));
}

/// Tells an account's sessions on this member that its own archive was cleared.
pub fn report_cleared_archive(sessions: &Sessions, account: &BareJid) {
    report(sessions, account, &history_change());
}

fn report(sessions: &Sessions, account: &BareJid, payload: &Element) {
    for session in sessions.of(account.as_str()) {
        if !session.follows_groups() {
            continue;
        }
        let message = Element::new("message", ns::CLIENT)
            .with_attr("type", "headline")
            .with_attr("from", account.as_str())
            .with_attr("to", session.full.as_str())
            .with_child(payload.clone());
        let delivery = Delivery::copy(Stanza::from_element(&message));
        let _ = session.mailbox.push(delivery);
    }
}
