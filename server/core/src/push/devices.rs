//! The cached push data of one account: its devices, and its notification settings for group chats.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::AtomicU32;

use eider_storage::{AccountId, Error, PushRegistration, Storage, Timestamp, short_digest};
use eider_xmpp::element::Element;
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::payload::push::Enable;

use super::direct::Target;
use super::omitted_rooms::Omitted;
use crate::conversations::Bookmarked;
use crate::sessions::SessionHandle;

/// The attribute of a stored request with the id of the device password that its session used.
pub(super) const PASSWORD_ATTRIBUTE: &str = "eider-device-password";

/// A registered device.
#[derive(Debug)]
pub struct Device {
    pub(super) id: i64,
    /// The resource of the session that registered it, by which its later sessions are recognised.
    pub(super) resource: String,
    /// The id of the device password with which it registered. Revoking that removes the registration.
    pub(super) password: Option<i64>,
    /// The parsed `<enable/>` request with which it registered (XEP-0357).
    pub(super) settings: Enable,
    /// Set if its notifications do not go through an app server.
    pub(super) direct: Option<Box<Target>>,
    /// The rooms that its app has muted by leaving them out of its registration.
    pub(super) omitted: Omitted,
    pub(super) enabled_at: Timestamp,
    /// How many notifications in a row its app server has refused.
    pub(super) refusals: AtomicU32,
}

impl Device {
    /// Whether each notification is about one chat. Otherwise it only makes the app connect.
    pub(super) fn names_chat(&self) -> bool {
        self.direct.is_some() || self.settings.encryption.is_some()
    }

    /// Whether it may only be notified of calls that are ringing, because its token is one of Apple's PushKit.
    pub(super) fn is_for_calls(&self) -> bool {
        self.direct.as_deref().is_some_and(Target::is_for_calls)
    }

    /// Whether the notification of a call can be replaced by another, when the call stops ringing.
    pub(super) fn replaces_calls(&self) -> bool {
        self.direct.is_some() && !self.is_for_calls()
    }

    /// Whether it must not ring for a stranger (`callers.rs`).
    pub(super) fn wants_known_callers(&self) -> bool {
        let target = self.direct.as_deref();
        target.is_some_and(|target| target.wants_known_callers)
    }

    /// Whether a retraction can remove or replace a notification.
    pub(super) fn accepts_retractions(&self) -> bool {
        self.direct.is_some() || !self.always_alerts()
    }

    /// The name of its push service, or the address of its app server.
    pub(super) fn service(&self) -> &str {
        match &self.direct {
            Some(target) => target.service.as_str(),
            None => self.settings.service.as_str(),
        }
    }

    /// Whether every notification alerts the user. That is so in the apps that use any of Tigase's extensions (encryption,
    /// priority, ringing, and rules for rooms or muted chats), and in browsers, which are recognised by a Web Push subscription
    /// (RFC 8291) in their publish options.
    pub(super) fn always_alerts(&self) -> bool {
        if let Some(target) = &self.direct {
            return target.always_alerts();
        }
        let settings = &self.settings;
        let is_web_push = |field: &Element| {
            matches!(field.attr("var"), Some("endpoint" | "p256dh"))
                || field.child_text("value", ns::DATA_FORMS).as_deref() == Some("webpush")
        };
        let mut fields = settings.options.iter().flat_map(Element::children);
        settings.encryption.is_some()
            || settings.wants_priority
            || settings.rings
            || !settings.rooms.is_empty()
            || !settings.muted.is_empty()
            || fields.any(is_web_push)
    }
}

/// The devices of an account that has at least one.
#[derive(Debug)]
pub struct Devices {
    pub(super) all: Vec<Arc<Device>>,
    /// The account's bookmarks, by room.
    pub(super) rooms: HashMap<BareJid, Bookmarked>,
}

/// Identifies a registration within its account. XEP-0357 §5 allows one for each app server and node. With direct push, a token
/// has the same id in all accounts of its host.
pub(super) fn device_id(settings: &Enable, direct: Option<&Target>) -> i64 {
    let node = match direct {
        Some(target) => format!("{}\0{}", target.service, target.token),
        None => settings.node.clone().unwrap_or_default(),
    };
    short_digest(format!("{}\0{node}", settings.service)).cast_signed()
}

impl Devices {
    /// Reads the registrations and the bookmarks of several accounts, with one statement for each kind.
    pub(crate) async fn load(
        storage: &dyn Storage,
        accounts: &[(AccountId, &BareJid)],
    ) -> Result<HashMap<AccountId, Devices>, Error> {
        let mut loaded = HashMap::new();
        if accounts.is_empty() {
            return Ok(loaded);
        }

        let ids = Vec::from_iter(accounts.iter().map(|(id, _)| *id));
        let mut registrations = HashMap::<AccountId, Vec<PushRegistration>>::new();
        for (id, stored) in storage.batch_push_registrations(&ids).await? {
            registrations.entry(id).or_default().push(stored);
        }
        let jids = Vec::from_iter(accounts.iter().map(|(_, account)| account.to_string()));
        let mut bookmarks = Bookmarked::read_many(storage, &jids).await?;

        for (id, account) in accounts {
            let mut all = Vec::new();
            for stored in registrations.remove(id).unwrap_or_default() {
                all.extend(device(account.domain(), stored));
            }
            let rooms = bookmarks.remove(account.as_str()).unwrap_or_default();
            loaded.insert(*id, Devices { all, rooms });
        }
        Ok(loaded)
    }

    /// Whether a device has omitted this room while it was not in it (`absent`). Such a room is muted only until the user joins
    /// it, so the caller must record a join.
    pub(super) fn awaits_join(&self, room: &str) -> bool {
        let mut absent = self.all.iter().flat_map(|one| &one.omitted.absent);
        absent.any(|one| one == room)
    }

    /// Whether a session belongs to one of the devices.
    pub(super) fn has(&self, session: &SessionHandle) -> bool {
        let resource = session.full.resource();
        self.all
            .iter()
            .any(|one| resource == Some(one.resource.as_str()))
    }

    pub(super) fn find(&self, id: i64) -> Option<&Arc<Device>> {
        self.all.iter().find(|device| device.id == id)
    }
}

fn device(host: &str, stored: PushRegistration) -> Option<Arc<Device>> {
    let request = Element::parse_stored(&stored.request).ok()?;
    let settings = Enable::parse(&request).ok()?;
    Some(Arc::new(Device {
        id: stored.device,
        resource: stored.resource,
        password: request
            .attr(PASSWORD_ATTRIBUTE)
            .and_then(|id| id.parse().ok()),
        direct: Target::of(host, &settings).map(Box::new),
        settings,
        omitted: Omitted::read(&request),
        enabled_at: stored.enabled_at,
        refusals: stored.refusals.into(),
    }))
}
