//! What homes send each other, and what they answer.
//!
//! Members of neighbouring versions read each other: a new kind goes to the end of its list, and none is ever changed.

use std::net::IpAddr;

use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::stanza::Stanza;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::slots::{Slot, Slots};

/// A session, as other homes know it: there it is a guest.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Who {
    /// Tells it from every other session of the cluster.
    pub key: u64,
    /// The revision by which its slot came to its home: of two homes that speak for one client, the later one is right.
    pub epoch: u64,
    pub full: Jid,
    pub account: Option<i64>,
    /// Of its traffic class.
    pub weight: u32,
    pub is_awake: bool,
    pub peer: Option<IpAddr>,
}

/// Why a message may have come before: the sessions that its client could not resume, each by the digest of its JID and its
/// beginning, and since when.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Doubt {
    /// The session that has it: the next one of its client has its own. No session has the keys 0 and 1.
    pub by: u64,
    pub since: i64,
    pub failed: Vec<(u64, i64)>,
}

impl Doubt {
    /// Whether a gate or a client may be repeating it, and not just a stream.
    pub fn is_repeated(&self) -> bool {
        !self.failed.is_empty()
    }
}

/// What the sender's account keeps of a private message in a room.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct Kept {
    /// The account, where it archives the message.
    pub archive: Option<i64>,
    /// Whether its other clients get a copy.
    pub carbons: bool,
}

/// What has become of a session since its mirror was told last.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct MirrorNews {
    pub key: u64,
    /// All that seldom changes, where it has: slot, id, account, and the session as it is saved but for its queue.
    pub state: Option<(Slot, String, i64, String)>,
    /// Whether what the mirror had is void.
    pub is_whole: bool,
    /// XEP-0352.
    pub is_inactive: bool,
    pub handled: u32,
    pub acknowledged: u32,
    /// Stanzas sent to the client since, each with its debt and whether it is a copy.
    pub sent: Vec<(String, Option<i64>, bool)>,
    /// How far the session has heard its rooms, by their places in `state`.
    pub heard: Vec<(u32, i64)>,
    /// What its account has acknowledged: all up to a position, and ranges above.
    pub paid: (i64, Vec<(i64, i64)>),
}

/// A session without an account whose slot is being given away.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Moving {
    pub slot: Slot,
    /// See [`Who::epoch`].
    pub epoch: u64,
    /// What its stream finds it by.
    pub id: String,
    /// As it is saved.
    pub state: String,
}

/// See the module's documentation. Those for a name go to its home, the others to one run or to all.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Parcel {
    /// A message that has passed its sender's stages. `is_behind`: it must not pass those that wait for their commit.
    Message {
        stanza: Stanza,
        weight: u32,
        is_behind: bool,
        doubt: Option<Doubt>,
    },
    /// The same for a room.
    RoomMessage(Who, Stanza, Kept, Option<Doubt>),
    /// A room has passed a private message on: its sender's account keeps it.
    Whispered(Stanza, Kept),
    /// Any other stanza of a session that is answered where its addressee is.
    Stanza(Who, Stanza),
    /// An error for a client: nobody took what it sent.
    Bounce(Stanza),
    /// A presence for the available clients of a contact.
    Presence(BareJid, Stanza),
    /// A presence with this address.
    Directed(Jid, Stanza),
    /// A session is to be shown the presence of a contact; the number says what goes before.
    Show(Who, BareJid, u8),
    /// A stanza that manages a subscription.
    Subscription(Stanza),
    /// `to` is shown the presence of `from`, or that there is none; `is_news`: because a subscription has changed.
    Shown {
        from: BareJid,
        to: BareJid,
        gone: bool,
        is_news: bool,
    },
    /// Which clients of an account are available, and which of them want to hear of this pubsub node.
    Resources(BareJid, String),
    /// A notice of a pubsub node, for who is there now. `true`: the node is an account's.
    Notice(Jid, Stanza, bool),
    /// The clients of the first account see more of the second: they get its last items.
    LastItems(BareJid, BareJid),
    /// A session is inside a room by this address and has heard it up to this position; one of the two has a new home.
    Back(Who, Jid, i64),
    /// A session has fallen asleep, or wants to hear all of a room again.
    Awake(Who, BareJid),
    /// What an administrator does to a room, as JSON.
    RoomOrder(BareJid, String),
    /// What is done to an account, as JSON.
    Change(BareJid, String),
    /// An administrator ends sessions.
    Kick(Jid),
    /// A stanza of another server or a component.
    Arrived(Stanza, Option<Doubt>),
    /// A stanza for one; `true`: it is kept until that has it.
    Outward(Stanza, bool),
    /// An error for an account whose message another server never got.
    Returned(Stanza),
    /// An answer that somebody may wait for.
    Answer(Stanza),
    /// Presence may have been lost on the way to this domain.
    Gap(String),
    /// This domain has begun a stream.
    Met(String),
    /// A presence of the first did not get to the second.
    NotTold(Jid, Jid),
    /// An account's facts have changed.
    FactsChanged(BareJid),
    /// An account's roster has.
    RosterChanged(i64),
    /// An account is no more.
    AccountGone(BareJid),
    /// The components that were added by command are others.
    ComponentsChanged,
    /// A ban list, by its reader and name, has gained and lost entries; `true`: and all that it had before.
    BanList(String, String, Vec<u8>, Vec<u8>, bool),
    /// Asks for the sessions of a run, or those of one account, as administrators see them.
    Sessions(Option<String>),
    /// A room has let a session in by this address, when its archive ended there.
    Seated(u64, Jid, i64),
    /// The session of a guest has no room, or has some again.
    Full(BareJid, u64, bool),
    /// The session of a guest is not at this run any more.
    Gone(BareJid, u64),
    /// For the mirror of a session.
    Mirror(MirrorNews),
    /// The session needs this mirror no more.
    Unmirror(u64),
    /// These slots were closed, and stay where they were.
    Reopened(Slots),
    /// What a room has told this client of another server or a component did not get there.
    Missed(BareJid, Jid),
    /// Answered once the way to this domain is half empty.
    HalfEmpty(String),
    /// For whoever gets its slot.
    Anonymous(Moving),
    /// What an administrator wants of a run's streams with other servers, as JSON.
    Federation(String),
    /// Asks who has made the run's traffic to other homes.
    Talkers,
}

impl Parcel {
    /// Whose parcels this one must not pass.
    pub fn sender(&self) -> Option<&str> {
        match self {
            Parcel::Message { stanza, .. }
            | Parcel::Whispered(stanza, _)
            | Parcel::Bounce(stanza)
            | Parcel::Presence(_, stanza)
            | Parcel::Directed(_, stanza)
            | Parcel::Subscription(stanza)
            | Parcel::Notice(_, stanza, _)
            | Parcel::Arrived(stanza, _)
            | Parcel::Outward(stanza, _)
            | Parcel::Returned(stanza) => stanza.from().map(Jid::bare_str),
            Parcel::RoomMessage(who, ..)
            | Parcel::Stanza(who, _)
            | Parcel::Back(who, ..)
            | Parcel::Awake(who, _) => Some(who.full.bare_str()),
            Parcel::BanList(reader, ..) => Some(reader),
            _ => None,
        }
    }

    /// The account or room whose home sends it, where a later home of that must not come first.
    pub fn author(&self) -> Option<&str> {
        match self {
            Parcel::Arrived(..) | Parcel::Bounce(_) | Parcel::Returned(_) => None,
            Parcel::Show(who, ..) => Some(who.full.bare_str()),
            _ => self.sender().filter(|name| name.contains('@')),
        }
    }

    /// Whom the stanza in it is for.
    pub fn addressee(&self) -> Option<&str> {
        match self {
            Parcel::Message { stanza, .. }
            | Parcel::RoomMessage(_, stanza, ..)
            | Parcel::Stanza(_, stanza)
            | Parcel::Subscription(stanza)
            | Parcel::Arrived(stanza, _)
            | Parcel::Outward(stanza, _) => stanza.to().map(Jid::bare_str),
            Parcel::Directed(to, _) | Parcel::Notice(to, ..) => Some(to.bare_str()),
            Parcel::Presence(to, _) => Some(to.as_str()),
            _ => None,
        }
    }
}

/// What became of a parcel.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Reply {
    /// It is handled.
    Done,
    /// It is not, or nobody knows.
    Failed,
    /// Nobody takes it; with what its sender is told.
    Refused(Option<Stanza>),
    /// What was asked for, as JSON.
    Said(String),
}

impl Reply {
    /// With this in it.
    pub fn saying(what: &impl Serialize) -> Reply {
        serde_json::to_string(what).map_or(Reply::Failed, Reply::Said)
    }

    /// What is in it.
    pub fn said<T: DeserializeOwned>(&self) -> Option<T> {
        match self {
            Reply::Said(json) => serde_json::from_str(json).ok(),
            Reply::Done | Reply::Failed | Reply::Refused(_) => None,
        }
    }
}

/// As it travels.
pub fn encode(what: &impl Serialize) -> Vec<u8> {
    let bytes = Vec::with_capacity(256);
    postcard::to_extend(what, bytes).expect("lists know their lengths")
}

/// `None`: of a newer version.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    postcard::from_bytes(bytes).ok()
}
