//! Finds the rooms that a device has muted by leaving them out of its push registration, as Siskin and Snikket for iOS do.
//!
//! A device registers with an `<enable/>` request (XEP-0357). These apps add Tigase's *filter* to it: a `<groupchat/>` element
//! that lists the rooms with their notification settings. They do not register again when they join a room, so a room that is
//! missing from the filter may simply be new. It counts as *omitted*, and causes no notifications, only if the app knew it when
//! it registered.
//!
//! That can be decided only at the time of the registration. The omitted rooms are therefore stored with the request, in two
//! additional children, `<muted/>` and `<absent/>`.

use eider_storage::{AccountId, Error};
use eider_xmpp::element::Element;
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::payload::push::Enable;

use super::devices::Device;
use super::{Push, room_list};

const MUTED: &str = "muted";
const ABSENT: &str = "absent";

/// The rooms that a device knows, but has left out of its filter. Both kinds are silent, but they are unmuted differently.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Omitted {
    /// The device was in these rooms when it omitted them, so the user has muted them.
    muted: Vec<String>,
    /// The device had listed these rooms before, but was not in them when it omitted them. Perhaps it had been removed from them
    /// or reinstalled, so they notify again after the next join.
    pub absent: Vec<String>,
}

impl Omitted {
    /// Finds the rooms that a new `<enable/>` request omits although the device knows them: it has `joined` them, or its
    /// `previous` registration listed or omitted them. `settings` is the parsed request, and `settings.rooms` is its filter.
    pub fn find(
        request: &Element,
        settings: &Enable,
        previous: Option<&Device>,
        joined: Vec<String>,
    ) -> Omitted {
        // An app may leave out a filter that has become empty. Such an app is recognised by `wants_priority`, which is another of
        // Tigase's extensions. On a device's first registration, a missing filter mutes nothing.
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

    /// Reads the omitted rooms from a stored request.
    pub fn read(request: &Element) -> Omitted {
        Omitted {
            muted: room_list::parse(request.child(MUTED, room_list::NS)),
            absent: room_list::parse(request.child(ABSENT, room_list::NS)),
        }
    }

    /// Serialises a request for storage, with these omitted rooms. Any lists that it already has in Eider's own namespace are
    /// removed first.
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
    /// Unmutes rooms on all of the account's devices, after a session has `joined` them. That is enough for an `absent` room. A
    /// `muted` room stays muted, because apps join such rooms at each login too. It is unmuted only if it is also in `returned`,
    /// the joined rooms that the user had left before.
    pub(super) async fn forget_omitted(
        &self,
        account: &BareJid,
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
                self.store(account, id, &registration).await?;
            }
        }
        Ok(())
    }
}
