//! Finds the rooms that a device has muted by leaving them out of its Tigase filter, as Siskin and Snikket for iOS do.
//!
//! These apps do not register again when they join a room, so a missing room is muted only if the app knew it when it registered.
//! Such rooms are listed in an additional child of the stored `<enable/>` request.

use eider_storage::{AccountId, Error};
use eider_xmpp::element::Element;
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::payload::push::Enable;

use super::devices::Device;
use super::{Push, room_list};

const OMITTED: &str = "omitted";

/// The rooms that a new request omits, of those that the device has joined or that its previous registration knew.
pub(super) fn find(
    request: &Element,
    settings: &Enable,
    previous: Option<&Device>,
    joined: Vec<String>,
) -> Vec<String> {
    // An app may leave out a filter that has become empty.
    let has_filter = request.has("groupchat", ns::TIGASE_GROUPCHAT)
        || (settings.wants_priority && previous.is_some());
    if !has_filter {
        return Vec::new();
    }
    let mut rooms = joined;
    if let Some(previous) = previous {
        let listed = previous.settings.rooms.keys();
        rooms.extend(listed.map(|room| room.as_str().to_owned()));
        rooms.extend_from_slice(&previous.omitted);
    }
    rooms.retain(|room| !settings.rooms.contains_key(room.as_str()));
    rooms.sort_unstable();
    rooms.dedup();
    rooms
}

/// The omitted rooms of a stored request.
pub(super) fn read(request: &Element) -> Vec<String> {
    room_list::parse(request.child(OMITTED, room_list::NS))
}

/// A request in its stored form, with these omitted rooms.
pub(super) fn write(mut request: Element, rooms: &[String]) -> String {
    request.retain_children(|child| child.ns() != room_list::NS);
    let list = (!rooms.is_empty()).then(|| room_list::build(OMITTED, rooms));
    request.with_children(list).to_xml()
}

impl Push {
    /// Unmutes rooms that the user has left and joined again. They were missing from the filter because the user had left.
    pub(super) async fn forget_omitted(
        &self,
        account: &BareJid,
        id: AccountId,
        rejoined: &[String],
    ) -> Result<(), Error> {
        for mut registration in self.storage.push_registrations(id).await? {
            let Ok(request) = Element::parse_stored(&registration.request) else {
                continue;
            };
            let mut rooms = read(&request);
            if rooms.iter().any(|room| rejoined.contains(room)) {
                rooms.retain(|room| !rejoined.contains(room));
                registration.request = write(request, &rooms);
                self.store(account, id, &registration).await?;
            }
        }
        Ok(())
    }
}
