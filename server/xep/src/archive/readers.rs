//! Replaces the read markers (XEP-0333) in a page of a room's archive with one short entry for each reader.
//!
//! A marker covers all earlier messages, so only a reader's furthest one matters. Each marker is newer than its message. A client
//! that pages back from the end therefore learns the readers of all the messages that it has.

use std::cmp::Reverse;
use std::collections::HashMap;

use eider_core::messages::stanza_ids::StanzaIds;
use eider_core::messages::{selection, without_markers};
use eider_storage::{
    AccountId, ArchiveFilter, ArchivePage, ArchivedRow, Error, PageRequest, Position,
};
use eider_xmpp::element::Element;
use eider_xmpp::ns;
use eider_xmpp::payload::mam::{EIDER_MAM, Query};
use eider_xmpp::stanza::Stanza;

use super::{ArchiveRequest, Archives};

/// The most readers in one page. Those who have read furthest are listed.
const READERS_MAX: usize = 64;
/// A longer text is not a stanza-id, and would let one reader make a response of any size.
const ID_BYTES_MAX: usize = 256;

/// A reader, as far as the requester may know her. If markers were merged by their real senders, a missing entry would reveal who
/// was behind a nickname while the room was anonymous.
#[derive(PartialEq, Eq, Hash)]
struct Reader {
    /// The occupant id, or else the nickname.
    alias: Option<String>,
    jid: Option<String>,
}

struct Marker {
    /// The position of the message that it names, or 0 if that is an id of another server.
    target: i64,
    position: Position,
    /// The stanza-id that it names.
    id: String,
    nick: Option<String>,
    occupant_id: Option<String>,
}

impl Marker {
    fn of(row: &ArchivedRow, ids: &StanzaIds, room: AccountId) -> Option<Marker> {
        let stanza = Stanza::parse_stored(row.bytes.clone()).ok()?;
        let displayed = stanza.child("displayed", ns::MARKERS)?;
        let id = displayed.attr("id").filter(|id| id.len() <= ID_BYTES_MAX)?;
        let nick = stanza.from().and_then(|from| from.resource());
        let occupant = stanza.child("occupant-id", ns::OCCUPANT_ID);
        let occupant_id = occupant.as_ref().and_then(|one| one.attr("id"));
        Some(Marker {
            target: ids.decode(room, id).unwrap_or_default(),
            position: row.pos,
            id: id.to_owned(),
            nick: nick.map(str::to_owned),
            occupant_id: occupant_id.map(str::to_owned),
        })
    }

    fn rank(&self) -> (i64, Position) {
        (self.target, self.position)
    }

    fn to_element(&self, reader: &Reader) -> Element {
        Element::new("reader", EIDER_MAM)
            .with_attr("id", self.id.as_str())
            .with_attr_opt("nick", self.nick.as_deref())
            .with_attr_opt("occupant-id", self.occupant_id.as_deref())
            .with_attr_opt("jid", reader.jid.as_deref())
    }
}

/// Whether the request is for a room's archive, and selects rows in no other way by their content.
pub(super) fn is_requested(request: &ArchiveRequest<'_>, query: &Query) -> bool {
    query.wants_readers
        && request.senders.is_some()
        && query.changes_of.is_none()
        && query.text.is_none()
        && !query.is_only_files
}

/// One page without markers, and the `<readers/>` for the markers that were passed over.
pub(super) async fn query(
    archives: &Archives,
    request: &ArchiveRequest<'_>,
    filter: &ArchiveFilter,
    page: PageRequest,
) -> Result<(ArchivePage, Element), Error> {
    let (ids, room) = (&*archives.ids, request.owner);
    let mut furthest: HashMap<Reader, Marker> = HashMap::new();
    let is_wanted = |row: &ArchivedRow| {
        if !without_markers::is_marker(row) {
            return true;
        }
        let Some(marker) = Marker::of(row, ids, room) else {
            return false;
        };
        let reader = Reader {
            alias: marker
                .occupant_id
                .as_ref()
                .or(marker.nick.as_ref())
                .cloned(),
            jid: request.shows_sender(row.pos).then(|| row.peer.clone()),
        };
        if Some(marker.rank()) > furthest.get(&reader).map(Marker::rank) {
            furthest.insert(reader, marker);
        }
        false
    };
    let found = selection::query(&*archives.storage, room, filter, page, is_wanted).await?;

    let mut markers = Vec::from_iter(furthest);
    markers.sort_unstable_by_key(|(_, marker)| Reverse(marker.rank()));
    let mut readers = Element::new("readers", EIDER_MAM);
    for (reader, marker) in markers.iter().take(READERS_MAX) {
        readers.push(marker.to_element(reader));
    }
    Ok((found, readers))
}
