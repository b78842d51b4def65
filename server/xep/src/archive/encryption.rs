//! Tells a client that the history which it cannot read is encrypted. A new member of a group, or a new device after the user has
//! deleted a chat, would otherwise write in plain text.

use eider_core::messages::deletion::was_encrypted;
use eider_core::messages::selection;
use eider_storage::{ArchiveFilter, ArchivedRow, Direction, PageRequest, Position};
use eider_xmpp::element::Element;
use eider_xmpp::payload::mam::{EIDER_MAM, HIDDEN_ENCRYPTION};
use eider_xmpp::payload::visible::{Visible, visible};
use eider_xmpp::stanza::Stanza;

use super::{ArchiveRequest, Archives};

/// The hidden messages that are looked at. Markers, calls and membership messages do not count.
const NEWEST: PageRequest = PageRequest {
    direction: Direction::Backward,
    anchor: None,
    limit: 50,
    bytes_max: 1 << 20,
    count_max: 0,
};

/// Whether a requester learns that hidden messages are encrypted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HiddenEncryption {
    /// The room is public or anonymous, so nobody can encrypt there.
    Irrelevant,
    /// She may not write at the moment.
    Withheld,
    /// She may write.
    Told,
}

/// The element for `<fin/>`, unless the messages up to `hidden` are known to be unencrypted. `peer` is a one-to-one chat.
pub(super) async fn report(
    archives: &Archives,
    request: &ArchiveRequest<'_>,
    peer: Option<&str>,
    hidden: Position,
) -> Option<Element> {
    let element =
        |state: &str| Element::new(HIDDEN_ENCRYPTION, EIDER_MAM).with_attr("state", state);
    match request.hidden_encryption {
        HiddenEncryption::Irrelevant => return None,
        HiddenEncryption::Withheld => return Some(element("unknown")),
        HiddenEncryption::Told => {}
    }

    let is_room = request.senders.is_some();
    let filter = ArchiveFilter {
        with: (peer.filter(|_| !is_room)).map(|peer| (peer.to_owned(), None)),
        before: Some(Position(hidden.0.saturating_add(1))),
        ..ArchiveFilter::default()
    };
    let mut is_encrypted = false;
    let is_written = |row: &ArchivedRow| {
        Stanza::parse_stored(row.bytes.clone()).is_ok_and(|message| {
            is_encrypted |= was_encrypted(&message);
            is_encrypted || visible(&message) == Some(Visible::Message)
        })
    };
    let storage = &*archives.storage;
    let found = selection::query(storage, request.owner, &filter, NEWEST, is_written).await;

    if is_encrypted {
        return Some(element("encrypted"));
    }
    // The readable messages are still shown while the archive database with the hidden ones is down.
    let is_known = found.is_ok_and(|page| page.complete || !page.rows.is_empty());
    (!is_known).then(|| element("unknown"))
}
