//! Selects the devices of an account that want to be notified of a stanza. It does no I/O. Whether a device has to be woken
//! is decided later, by `sender.rs`.

use std::sync::Arc;

use eider_storage::{AccountId, PushDue, Timestamp};
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::payload::privacy::Traffic;
use eider_xmpp::payload::push::Notify;
use eider_xmpp::payload::{forwarding, hints, references};
use eider_xmpp::stanza::{Kind, MessageType, Stanza};

use super::devices::{Device, Devices};
use super::summary::{MessageDetails, Silent, Summary, proposal_of, text_of};
use super::visible::{Visible, is_retraction, visible};
use crate::account::cache::CachedAccount;
use crate::account::reach::PrivacyList;
use crate::sessions::{SessionHandle, Sessions};

/// The most references of one message that are compared with an account.
const REFERENCES_MAX: usize = 50;
/// The most characters of one message that are searched for nicknames.
const SEARCHED_MAX: usize = 4_000;

/// An event, and the devices of one account that want to be notified of it.
#[derive(Debug)]
pub struct Wake {
    pub(super) account: BareJid,
    pub(super) id: AccountId,
    pub(super) devices: Vec<i64>,
    pub(super) summary: Arc<Summary>,
}

/// The room's settings and the account's nickname, for a group chat message.
#[derive(Debug)]
pub struct InRoom {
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
}

impl InRoom {
    /// The defaults for a remote room. It counts as private unless it is known to be public, because a missed message is worse than
    /// a needless notification.
    fn remote(stanza: &Stanza) -> InRoom {
        InRoom {
            is_private: true,
            is_subscribed: false,
            nick: None,
            is_mentioned: false,
            mentions: Mentions::of(stanza),
        }
    }
}

/// The parts of a message that can mention somebody. They are extracted once for all recipients.
#[derive(Debug)]
pub struct Mentions {
    references: Vec<Jid>,
    /// In lower case.
    text: String,
}

impl Mentions {
    /// Reads a message's references (XEP-0372) and the start of its text.
    pub fn of(stanza: &Stanza) -> Arc<Mentions> {
        let text = hints::body_text(stanza).unwrap_or_default();
        let text: String = text.chars().take(SEARCHED_MAX).collect();
        Arc::new(Mentions {
            references: references::mentioned(stanza).take(REFERENCES_MAX).collect(),
            text: text.to_lowercase(),
        })
    }

    /// Whether the message refers to the account or one of its nicknames, or has such a nickname in its text.
    fn include(&self, account: &BareJid, room: &str, nicks: &[&str]) -> bool {
        let is_match = |jid: &Jid| match jid.resource() {
            Some(nick) if jid.bare_str() == room => nicks.contains(&nick),
            _ => jid.bare_str() == account.as_str(),
        };
        let mut words = nicks.iter().map(|nick| nick.to_lowercase());
        self.references.iter().any(is_match) || words.any(|nick| has_word(&self.text, &nick))
    }
}

impl Wake {
    /// The database rows that let the notifications survive a crash. A retraction has none, because few of the devices show a
    /// notification that it would clear.
    pub fn markers(&self) -> impl Iterator<Item = PushDue> {
        let summary = self.summary.encode_for_marker();
        let marked = self.devices.iter().filter(|_| !self.summary.clears());
        marked.map(move |device| PushDue {
            account: self.id,
            device: *device,
            at: Timestamp(self.summary.at),
            summary: summary.clone(),
        })
    }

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
                && session.map_or(is_stored, |one| !one.denies_message(stanza))
        };
        if let Some(message) = mention_in(stanza) {
            if is_own_occupant(account, &bound, message.from()?) {
                return None;
            }
            let mut room = InRoom::remote(&message);
            room.is_mentioned = true;
            return select(account, &message, Some(&room), now, is_recipient);
        }
        let (from, is_group) = (
            stanza.from()?,
            stanza.message_type() == MessageType::Groupchat,
        );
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
        let session = bound.iter().find(|one| one.full == *to)?;
        let joined = session.directed();
        let own = joined.iter().find(|own| own.bare_str() == from.bare_str());
        let mut room = InRoom::remote(stanza);
        room.is_private = !session.push.is_in_public(from.bare_str());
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
        let (room, now) = (InRoom::remote(stanza), eider_base::clock::timestamp());
        let is_recipient = |device: &Device| knows_room(devices, device, from);
        select(account, stanza, Some(&room), now, is_recipient)
    }

    /// Selects the devices for a message that a local room broadcasts after the time `at`.
    pub fn for_room(
        account: &CachedAccount,
        stanza: &Stanza,
        room: &InRoom,
        at: Timestamp,
    ) -> Option<Wake> {
        select(account, stanza, Some(room), at, |_| true)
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
    if sessions.iter().any(|one| one.has_directed(room)) {
        return sessions.iter().any(|one| one.directed().contains(occupant));
    }
    let rules = devices
        .all
        .iter()
        .filter_map(|one| one.settings.rooms.get(room));
    let mut settings = rules.chain(devices.rooms.get(room).map(|one| &one.setting));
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
    (message.from()?.bare_str() == stanza.from()?.as_str()).then_some(message)
}

/// Selects the devices that satisfy `is_recipient` and have not muted the stanza, and summarises the stanza for them.
fn select(
    account: &CachedAccount,
    stanza: &Stanza,
    room: Option<&InRoom>,
    at: Timestamp,
    is_recipient: impl Fn(&Device) -> bool,
) -> Option<Wake> {
    let devices = account.push.as_deref().filter(|_| !account.disabled)?;
    let (sender, clears) = (stanza.from()?, is_retraction(stanza));
    let kind = if clears {
        Visible::Message
    } else {
        visible(stanza)?
    };
    let is_own = sender.bare_str() == account.bare().as_str();
    // A user can still call one device from another.
    if (is_own && kind != Visible::Call)
        || (room.is_some_and(|room| !room.is_subscribed) && devices.has_left(sender.bare_str()))
    {
        return None;
    }
    let wants = |device: &&Arc<Device>| {
        if device.is_for_calls() && kind != Visible::Call {
            return false;
        }
        if clears {
            return is_recipient(device) && device.accepts_retractions();
        }
        is_recipient(device)
            && (kind == Visible::Call || !devices.muted.contains(sender.bare_str(), at))
            && !(is_own && sender.resource() == Some(device.resource.as_str()))
            && !device.settings.muted.contains(sender.bare_str())
            && room.is_none_or(|room| {
                wants_room_message(account.bare(), devices, device, stanza, room)
            })
    };
    let wanting: Vec<_> = devices.all.iter().filter(wants).collect();
    let traffic = match stanza.kind() {
        Kind::Message => Traffic::Message,
        Kind::Presence | Kind::Iq => Traffic::Other,
    };
    if wanting.is_empty() || !account.allows(sender, PrivacyList::Default(traffic)) {
        return None;
    }
    let names_chat = wanting.iter().any(|one| one.names_chat());
    let text = names_chat.then(|| text_of(stanza)).flatten();
    let is_direct = wanting.iter().any(|one| one.direct.is_some());
    let message = is_direct.then(|| MessageDetails::of(stanza, text.is_some()));
    let summary = Summary {
        at: at.0,
        kind,
        sender: sender.clone(),
        is_group: room.is_some(),
        text,
        message: message.unwrap_or_default(),
        proposal: (kind == Visible::Call)
            .then(|| proposal_of(stanza))
            .flatten(),
        silent: clears.then_some(Silent::Clear),
    };
    Some(Wake {
        account: account.bare().clone(),
        id: account.id,
        devices: wanting.iter().map(|device| device.id).collect(),
        summary: Arc::new(summary),
    })
}

/// Whether a device wants this group chat message. Its own rule for the room comes first, then the account's bookmark.
fn wants_room_message(
    account: &BareJid,
    devices: &Devices,
    device: &Device,
    stanza: &Stanza,
    room: &InRoom,
) -> bool {
    let address = stanza.from().map(Jid::bare_str).unwrap_or_default();
    if device.omitted.contains(address) {
        return false;
    }
    let bookmarked = devices.rooms.get(address).map(|one| &one.setting);
    let settings = [device.settings.rooms.get(address), bookmarked];
    let settings = settings.into_iter().flatten();
    match settings.clone().find_map(|setting| setting.notify) {
        Some(Notify::Always) => true,
        Some(Notify::Never) => false,
        None if room.is_private => true,
        Some(Notify::OnMention) | None => {
            let nicks = settings.filter_map(|setting| setting.nick.as_deref());
            let nicks: Vec<&str> = nicks.chain(room.nick.as_deref()).collect();
            room.is_mentioned || room.mentions.include(account, address, &nicks)
        }
    }
}

/// Whether a character belongs to a script without spaces between words: Thai, Lao, Burmese, Khmer, Japanese or Chinese.
pub fn is_unspaced(c: char) -> bool {
    matches!(
        u32::from(c),
        0xE00..=0xEFF | 0x1000..=0x109F | 0x1780..=0x17FF | 0x3040..=0x30FF | 0x3400..=0x9FFF | 0x20000..=0x3FFFF
    )
}

fn has_word(text: &str, word: &str) -> bool {
    let continues = |c: char| c.is_alphanumeric() && !is_unspaced(c);
    let stands_alone = |(at, _): (usize, &str)| {
        (word.starts_with(is_unspaced) || !text[..at].ends_with(continues))
            && (word.ends_with(is_unspaced) || !text[at + word.len()..].starts_with(continues))
    };
    !word.is_empty() && text.match_indices(word).any(stands_alone)
}
