//! Finds the rooms that a device has muted by leaving them out of its Tigase filter, as Siskin and Snikket for iOS do.
//!
//! These apps do not register again when they join a room, so a missing room is muted only if the app knew it when it registered.
//! Such rooms are listed in additional children of the stored `<enable/>` request.

use eider_storage::{AccountId, Error};
use eider_xmpp::element::Element;
use eider_xmpp::ns;
use eider_xmpp::payload::push::Enable;

use super::devices::Device;
use super::{Push, room_list};
use crate::sessions::SessionHandle;

const MUTED: &str = "muted";
const ABSENT: &str = "absent";

/// The rooms that a device knows, but has left out of its filter.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Omitted {
    /// The device was in these rooms when it omitted them.
    muted: Vec<String>,
    /// The device was not in these rooms, perhaps because it had been removed from them or reinstalled. They notify again after a
    /// join.
    pub absent: Vec<String>,
}

impl Omitted {
    /// Finds the rooms that a new `<enable/>` request omits although the device knows them: it has joined them, or its previous
    /// registration had them.
    pub fn find(
        request: &Element,
        settings: &Enable,
        previous: Option<&Device>,
        joined: Vec<String>,
    ) -> Omitted {
        // An app may leave out a filter that has become empty.
        let has_filter = request.has("groupchat", ns::TIGASE_GROUPCHAT)
            || (settings.wants_priority && previous.is_some());
        if !has_filter {
            return Omitted::default();
        }
        let (mut muted, mut absent) = (joined, Vec::new());
        if let Some(previous) = previous {
            let listed = previous.settings.rooms.keys();
            absent.extend(listed.map(|room| room.as_str().to_owned()));
            absent.extend_from_slice(&previous.omitted.absent);
            muted.extend_from_slice(&previous.omitted.muted);
        }
        for rooms in [&mut muted, &mut absent] {
            rooms.retain(|room| !settings.rooms.contains_key(room.as_str()));
            rooms.sort_unstable();
            rooms.dedup();
        }
        absent.retain(|room| muted.binary_search(room).is_err());
        Omitted { muted, absent }
    }

    /// The omitted rooms of a stored request.
    pub fn read(request: &Element) -> Omitted {
        Omitted {
            muted: room_list::parse(request.child(MUTED, room_list::NS)),
            absent: room_list::parse(request.child(ABSENT, room_list::NS)),
        }
    }

    /// A request in its stored form, with these omitted rooms.
    pub fn write(&self, mut request: Element) -> String {
        request.retain_children(|child| child.ns() != room_list::NS);
        for (name, rooms) in [(MUTED, &self.muted), (ABSENT, &self.absent)] {
            if !rooms.is_empty() {
                request.push(room_list::build(name, rooms));
            }
        }
        request.to_xml()
    }

    pub fn contains(&self, room: &str) -> bool {
        self.muted.iter().chain(&self.absent).any(|one| one == room)
    }
}

impl Push {
    /// Lets the rooms that a session has `joined` notify again. Apps also join muted rooms at each login, so those stay
    /// muted unless the user had left them and has now `returned`.
    pub(super) async fn forget_omitted(
        &self,
        session: &SessionHandle,
        id: AccountId,
        joined: &[String],
        returned: &[String],
    ) -> Result<(), Error> {
        for mut registration in self.storage.push_registrations(id).await? {
            let Ok(request) = Element::parse_stored(&registration.request) else {
                continue;
            };
            let mut omitted = Omitted::read(&request);
            omitted.muted.retain(|room| !returned.contains(room));
            omitted.absent.retain(|room| !joined.contains(room));
            if omitted != Omitted::read(&request) {
                registration.request = omitted.write(request);
                self.store(&session.bare, id, &registration).await?;
            }
        }
        Ok(())
    }
}
