//! Selects the devices of an account that want to be notified of a stanza. It does no I/O. Whether a device has to be woken
//! is decided later, by `sender.rs`.
//!
//! A session joins a room by sending it directed presence, so `directed()` includes its addresses in rooms.

use std::sync::Arc;

use eider_storage::{AccountId, Timestamp};
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::payload::forwarding;
use eider_xmpp::payload::preview::Preview;
use eider_xmpp::payload::privacy::Traffic;
use eider_xmpp::payload::push::{Notify, RoomSetting};
use eider_xmpp::payload::visible::{
    Visible, cancelled_call, has_custom_payload, is_quiet_edit, is_retraction, is_silent,
    is_transient, visible,
};
use eider_xmpp::stanza::{Kind, MessageType, Stanza};

use super::devices::{Device, Devices};
use super::mentions::{Mentions, Verdict};
use super::summary::{MessageDetails, Silent, Summary, proposal_of};
use crate::account::cache::CachedAccount;
use crate::account::reach::PrivacyList;
use crate::sessions::{SessionHandle, Sessions};

/// An event, and the devices of one account that want to be notified of it.
#[derive(Debug, Clone)]
pub struct Wake {
    pub(super) account: BareJid,
    pub(super) id: AccountId,
    pub(super) devices: Vec<i64>,
    /// Additional devices that are only woken silently, because their app must decide whether to notify. The server cannot tell
    /// for a custom payload or an ambiguous mention.
    pub(super) undecided: Vec<i64>,
    pub(super) summary: Arc<Summary>,
}

/// The room's settings and the account's nickname, for a group chat message.
#[derive(Debug)]
pub struct RoomPushContext {
    /// Whether every message notifies by default, or only a mention (XEP-0492 §3).
    pub is_private: bool,
    /// Whether the account is subscribed to the messages (MUC/Sub), so that leaving the room does not end its notifications.
    pub is_subscribed: bool,
    /// The account's current or reserved nickname.
    pub nick: Option<String>,
    /// Whether the room has found a mention of the account.
    pub is_mentioned: bool,
    /// The message's references and text.
    pub mentions: Arc<Mentions>,
    /// The account that wrote the message, unless the room keeps that secret.
    pub author: Option<BareJid>,
}

impl RoomPushContext {
    /// The defaults for a remote room. It counts as private unless it is known to be public, because a missed message is worse than
    /// a needless notification.
    fn remote(stanza: &Stanza) -> RoomPushContext {
        RoomPushContext {
            is_private: true,
            is_subscribed: false,
            nick: None,
            is_mentioned: false,
            mentions: Mentions::remote(stanza),
            author: None,
        }
    }
}

impl Wake {
    /// Selects the devices for a message to an account. If the message is not stored, only devices that have a session can
    /// receive it.
    pub fn for_message(
        account: &CachedAccount,
        sessions: &Sessions,
        stanza: &Stanza,
        is_stored: bool,
    ) -> Option<Wake> {
        account.push.as_ref()?;
        let (to, now) = (stanza.to()?, eider_base::clock::timestamp());
        let bound = sessions.of(to.bare_str());
        // A chat message reaches the other devices through carbons or the archive.
        let is_for_all = to.is_bare() || stanza.message_type() == MessageType::Chat;
        let is_recipient = |device: &Device| {
            let resource = Some(device.resource.as_str());
            let session = bound.iter().find(|one| one.full.resource() == resource);
            (is_for_all || to.resource() == resource)
                && session.map_or(is_stored, |session| !session.denies_message(stanza))
        };
        if let Some(message) = mention_in(stanza) {
            if is_own_occupant(account, &bound, message.from()?) {
                return None;
            }
            let mut room = RoomPushContext::remote(&message);
            room.is_mentioned = true;
            return select(account, &message, Some(&room), now, is_recipient);
        }
        let (from, is_group) = (
            stanza.from()?,
            stanza.message_type() == MessageType::Groupchat,
        );
        // A room can send users their own messages, both group chat messages and private ones, which have a MUC `<x/>`.
        let is_own = if is_group {
            is_own_occupant(account, &bound, from)
        } else {
            stanza.has("x", ns::MUC_USER) && is_only_nick(&bound, from)
        };
        if is_own {
            return None;
        }
        if !is_group {
            return select(account, stanza, None, now, is_recipient);
        }
        let session = bound.iter().find(|session| session.full == *to)?;
        let joined = session.directed();
        let own = joined.iter().find(|own| own.bare_str() == from.bare_str());
        let mut room = RoomPushContext::remote(stanza);
        room.is_private = !session.push.is_in_public_room(from.bare_str());
        room.nick = own.and_then(Jid::resource).map(str::to_owned);
        select(account, stanza, Some(&room), now, is_recipient)
    }

    /// Whether the account has bookmarked this room, or one of its devices has named it in its Tigase filter.
    pub fn is_room_named(account: &CachedAccount, room: &Jid) -> bool {
        let devices = account.push.as_deref();
        devices.is_some_and(|devices| devices.all.iter().any(|one| knows_room(devices, one, room)))
    }

    /// Selects the devices for a group chat message that a remote room sends to an offline user's bare JID, as Tigase and Snikket
    /// do. Only devices that know this room are selected.
    pub fn for_absent_member(
        account: &CachedAccount,
        sessions: &Sessions,
        stanza: &Stanza,
    ) -> Option<Wake> {
        let (from, devices) = (stanza.from()?, account.push.as_deref()?);
        if is_own_occupant(account, &sessions.of(account.bare().as_str()), from) {
            return None;
        }
        let (room, now) = (
            RoomPushContext::remote(stanza),
            eider_base::clock::timestamp(),
        );
        let is_recipient = |device: &Device| knows_room(devices, device, from);
        select(account, stanza, Some(&room), now, is_recipient)
    }

    /// Selects the devices for a message that a local room broadcasts after the time `at`.
    pub fn for_room(
        account: &CachedAccount,
        stanza: &Stanza,
        room: &RoomPushContext,
        at: Timestamp,
    ) -> Option<Wake> {
        select(account, stanza, Some(room), at, |_| true)
    }

    /// Selects the devices for a message that was archived at the time `at`.
    pub(super) fn for_archived(
        account: &CachedAccount,
        stanza: &Stanza,
        room: Option<&RoomPushContext>,
        at: Timestamp,
    ) -> Option<Wake> {
        select(account, stanza, room, at, |_| true)
    }

    /// Selects the devices for a subscription request.
    pub fn for_request(account: &CachedAccount, stanza: &Stanza, at: Timestamp) -> Option<Wake> {
        select(account, stanza, None, at, |_| true)
    }
}

fn knows_room(devices: &Devices, device: &Device, room: &Jid) -> bool {
    let room = room.bare_str();
    device.settings.rooms.contains_key(room) || devices.rooms.contains_key(room)
}

/// Whether an address in a room is the user's own. If no session is in the room, the user's stored nicknames decide.
fn is_own_occupant(
    account: &CachedAccount,
    sessions: &[Arc<SessionHandle>],
    occupant: &Jid,
) -> bool {
    let (Some(nick), Some(devices)) = (occupant.resource(), account.push.as_deref()) else {
        return false;
    };
    let room = occupant.bare_str();
    if sessions.iter().any(|session| session.has_directed(room)) {
        return sessions
            .iter()
            .any(|session| session.directed().contains(occupant));
    }
    let rules = devices
        .all
        .iter()
        .filter_map(|device| device.settings.rooms.get(room));
    let mut settings = rules.chain(devices.rooms.get(room).map(|bookmark| &bookmark.setting));
    settings.any(|setting| setting.nick.as_deref() == Some(nick))
}

/// Whether this is the only nickname that the user's sessions have requested in the room. If they requested several, the room may
/// have refused this one, so it could be somebody else's.
fn is_only_nick(sessions: &[Arc<SessionHandle>], occupant: &Jid) -> bool {
    let mut requested: Vec<Jid> = sessions.iter().flat_map(|one| one.directed()).collect();
    requested.retain(|to| !to.is_bare() && to.bare_str() == occupant.bare_str());
    !requested.is_empty() && requested.iter().all(|to| to == occupant)
}

/// The room's message inside a mention notification (XEP-0452 §3.2).
fn mention_in(stanza: &Stanza) -> Option<Stanza> {
    let mentions = stanza.child("mentions", ns::MENTIONS)?;
    let (message, _) = forwarding::read(mentions.child("forwarded", ns::FORWARD)?)?;
    if !message.is("message", ns::CLIENT) {
        return None;
    }
    let message = Stanza::parse_stored(message.to_xml().into()).ok()?;
    // Only the room itself may report a mention in it.
    (message.from()?.bare_str() == stanza.from()?.as_str()).then_some(message)
}

/// Selects the devices that satisfy `is_recipient` and have not muted the stanza, and summarises the stanza for them.
fn select(
    account: &CachedAccount,
    stanza: &Stanza,
    room: Option<&RoomPushContext>,
    at: Timestamp,
    is_recipient: impl Fn(&Device) -> bool,
) -> Option<Wake> {
    let devices = account.push.as_deref()?;
    if account.disabled || is_transient(stanza) || is_silent(stanza) {
        return None;
    }

    let (sender, clears) = (stanza.from()?, is_retraction(stanza));
    // `shown` is `None` if the server sees nothing to show. The app must then decide, if there is a custom payload.
    let shown = shown_as(stanza);
    let kind = shown.or_else(|| has_custom_payload(stanza).then_some(Visible::Message))?;
    let is_own = sender.bare_str() == account.bare().as_str()
        || (kind == Visible::Invitation && is_invited_by(stanza, account.bare()));
    let (states, chat) = (account.states(), sender.bare_str());
    // The user's own stanzas notify nobody, except for a call from one device to another. A room that the user has left notifies
    // only subscribers.
    if (is_own && kind != Visible::Call)
        || (room.is_some_and(|room| !room.is_subscribed)
            && states.has_left(chat, devices.rooms.get(chat)))
    {
        return None;
    }
    let (mut notified, mut undecided) = (Vec::new(), Vec::new());
    for device in devices.all.iter().filter(|device| is_recipient(device)) {
        // Mutes do not stop a retraction. A call ignores the mute of its conversation, but does not ring on the calling device.
        let is_excluded = if clears {
            // Even a device that is never told of the retraction may have the text in a waiting notification.
            !device.accepts_retractions() && !device.names_chat()
        } else {
            (kind != Visible::Call && states.is_muted(chat, at))
                || (is_own && sender.resource() == Some(device.resource.as_str()))
                || device.settings.muted.contains(sender.bare_str())
        };
        if is_excluded || !can_show(device, kind, stanza) {
            continue;
        }
        let verdict = room.filter(|_| !clears).map_or(Verdict::Notify, |room| {
            room_verdict(account, devices, device, stanza, room)
        });
        if verdict == Verdict::Notify && shown.is_some() {
            notified.push(device);
        } else if verdict != Verdict::Skip && !device.always_alerts() {
            undecided.push(device.id);
        }
    }
    let traffic = match stanza.kind() {
        Kind::Message => Traffic::Message,
        Kind::Presence | Kind::Iq => Traffic::Other,
    };
    let is_wanted = !notified.is_empty() || !undecided.is_empty();
    // `allows` applies the account's rules, such as its block list and its default privacy list.
    if !is_wanted || !account.allows(sender, PrivacyList::Default(traffic)) {
        return None;
    }
    let mut summary = summarise(stanza, kind, room, at, &notified)?;
    if clears {
        let is_room_wanted = wants_room(account, &notified, stanza, room);
        let silenced_since = room_silenced_since(devices, &notified, chat);
        note_mutes(&mut summary, account, is_room_wanted, silenced_since);
    }
    Some(Wake {
        account: account.bare().clone(),
        id: account.id,
        devices: notified.iter().map(|device| device.id).collect(),
        undecided,
        summary: Arc::new(summary),
    })
}

/// Whether the room's settings let a stanza notify one of these devices, if it is from a room.
fn wants_room(
    account: &CachedAccount,
    selected: &[&Arc<Device>],
    stanza: &Stanza,
    room: Option<&RoomPushContext>,
) -> bool {
    let (Some(devices), Some(room)) = (account.push.as_deref(), room) else {
        return true;
    };
    let mut selected = selected.iter();
    selected.any(|device| room_verdict(account, devices, device, stanza, room) == Verdict::Notify)
}

/// Records in a retraction's summary whether its message may have alerted the user, and up to which time.
fn note_mutes(
    summary: &mut Summary,
    account: &CachedAccount,
    is_room_wanted: bool,
    silenced_since: Option<Timestamp>,
) {
    let (states, chat) = (account.states(), summary.sender.bare_str());
    let at = Timestamp(summary.at);
    let muted_since = states.muted_since(chat, at);
    let was_unmuted = muted_since.is_some() || !states.is_muted(chat, at);
    let silenced_since = if is_room_wanted { None } else { silenced_since };

    let earliest = muted_since.into_iter().chain(silenced_since).min();
    summary.message.muted_since = earliest.map(|since| since.0);
    summary.message.is_in_alerting_chat =
        was_unmuted && (is_room_wanted || silenced_since.is_some());
}

/// When the bookmark or the rules that restrict a room's notifications on these devices were last stored. Earlier messages may
/// have notified. `None` if there is no such restriction.
fn room_silenced_since(
    devices: &Devices,
    selected: &[&Arc<Device>],
    room: &str,
) -> Option<Timestamp> {
    let restricts = |setting: &RoomSetting| setting.notify.is_some_and(|one| one != Notify::Always);
    let bookmark = devices.rooms.get(room);
    let bookmark = bookmark.filter(|bookmark| restricts(&bookmark.setting));
    let with_rule = selected.iter().filter(|device| {
        device.omitted.contains(room) || device.settings.rooms.get(room).is_some_and(restricts)
    });

    let times = with_rule.map(|device| device.enabled_at);
    times.chain(bookmark.map(|one| one.published_at)).max()
}

/// The kind of notification that a stanza causes or replaces.
fn shown_as(stanza: &Stanza) -> Option<Visible> {
    if is_retraction(stanza) {
        Some(Visible::Message)
    } else {
        visible(stanza).or_else(|| cancelled_call(stanza).map(|_| Visible::Call))
    }
}

/// A PushKit token must ring for every notification, and only a direct one can replace that of a cancelled call.
fn can_show(device: &Device, kind: Visible, stanza: &Stanza) -> bool {
    match kind {
        Visible::Call if cancelled_call(stanza).is_some() => device.replaces_calls(),
        Visible::Call => true,
        _ => !device.is_for_calls(),
    }
}

/// Whether a room has sent this invitation in the name of `account`.
fn is_invited_by(stanza: &Stanza, account: &BareJid) -> bool {
    stanza.child("x", ns::MUC_USER).is_some_and(|x| {
        let invite = x.child("invite", ns::MUC_USER);
        invite.and_then(|invite| invite.attr("from")) == Some(account.as_str())
    })
}

/// Describes a stanza, with only the details that these devices need.
fn summarise(
    stanza: &Stanza,
    kind: Visible,
    room: Option<&RoomPushContext>,
    at: Timestamp,
    devices: &[&Arc<Device>],
) -> Option<Summary> {
    let names_chat = devices.iter().any(|device| device.names_chat());
    let Preview { text, attachment } = if names_chat {
        Preview::of(stanza)
    } else {
        Preview::default()
    };
    let is_direct = devices.iter().any(|device| device.direct.is_some());
    let message = is_direct.then(|| MessageDetails {
        author: room.and_then(|room| room.author.clone()),
        ..MessageDetails::of(stanza, text.is_some())
    });
    Some(Summary {
        at: at.0,
        kind,
        sender: stanza.from()?.clone(),
        is_group: room.is_some(),
        text,
        message: MessageDetails {
            attachment,
            is_edit: is_quiet_edit(stanza),
            is_retraction: is_retraction(stanza),
            ..message.unwrap_or_default()
        },
        proposal: (kind == Visible::Call)
            .then(|| proposal_of(stanza))
            .flatten(),
        silent: is_retraction(stanza).then_some(Silent::Clear),
    })
}

/// Whether a device wants this group chat message. "Never" always wins. Otherwise the device's own rule for the room comes first,
/// then the account's bookmark, and then the conversation's state.
fn room_verdict(
    account: &CachedAccount,
    devices: &Devices,
    device: &Device,
    stanza: &Stanza,
    room: &RoomPushContext,
) -> Verdict {
    let address = stanza.from().map(Jid::bare_str).unwrap_or_default();
    let bookmarked = devices.rooms.get(address).map(|bookmark| &bookmark.setting);
    let settings = [device.settings.rooms.get(address), bookmarked];
    let settings = settings.into_iter().flatten();
    let mut choices = settings.clone().filter_map(|setting| setting.notify);
    // Some apps mute a room by omitting it from the room list in their push registration.
    if device.omitted.contains(address) || choices.clone().any(|choice| choice == Notify::Never) {
        return Verdict::Skip;
    }
    let is_mentions_only = account.states().is_mentions_only(address);
    let wants_all = match choices.next() {
        Some(choice) => choice == Notify::Always,
        None => is_mentions_only.map_or(room.is_private, |is_only| !is_only),
    };
    if wants_all || room.is_mentioned {
        return Verdict::Notify;
    }
    let nicks = settings.filter_map(|setting| setting.nick.as_deref());
    let nicks: Vec<&str> = nicks.chain(room.nick.as_deref()).collect();
    room.mentions
        .verdict(account.bare().as_str(), address, &nicks)
}
