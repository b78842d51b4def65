//! The messages that cluster members send each other: the number, fields, reply and route of each.
//!
//! A session's *key* identifies it within the cluster.
//!
//! Each entry has the form `number => Name { fields } -> Reply`. The reply `()` only acknowledges the message, `Json<T>` carries
//! a value, and `Verdict` says whether a stanza was accepted.
//!
//! The optional `route` does not choose the receiving member, but says how the message is ordered. `Route::by` and
//! `Route::by_name` name its *sender*: the receiver handles the messages of one sender one after the other, and a message without
//! a sender at once. A sender that is an account or a room is also the *author*. An author's messages are flushed before its slot
//! moves, so that those from its next home cannot overtake them. `without_author` is for a message that does not come from its
//! sender's home. `to` names the addressee for the traffic statistics. A sender's messages for a room, which `to` or `for_room`
//! names, are ordered only among themselves. `without_timeout` is for a message whose loss nothing else would repair.
//! `is_from_stream` gives the stanzas from remote servers and components a separate queue, which may wait for other members.
//!
//! Members of neighbouring versions talk to each other during a rolling upgrade, so the number, the fields and the reply of a
//! released message never change, and a number is never reused. `docs/develop/recipes.md` describes how to add a message.

use std::collections::BTreeMap;
use std::net::IpAddr;

use eider_base::metrics::history::{Period, Row};
use eider_base::slots::{Slot, Slots};
use eider_net::access::overload::HomeState;
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::stanza::Stanza;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::payload;
use super::protocol::{self, Route};
use super::reply::{Json, Verdict};

/// Describes a session to other homes, which represent it as a remote session.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct SessionDescriptor {
    /// Identifies the session within the cluster.
    pub key: u64,
    /// The revision of the slot table at which the session's slot opened on its home. If two homes report a session for the same
    /// client, the one with the higher epoch is current.
    pub epoch: u64,
    pub full: Jid,
    /// The account's id. `None` if the session has no account, for example that of an anonymous user.
    pub account: Option<i64>,
    /// The weight of its traffic class.
    pub weight: u32,
    /// Whether its client is connected and has not reported that it is inactive (XEP-0352).
    pub is_awake: bool,
    /// The client's IP address.
    pub peer: Option<IpAddr>,
}

/// Marks a message as a possible duplicate, which the receiver must compare with the stored messages.
///
/// A resend mark has one of three causes: a client may be resending, a stream from a remote server may be resending, or a member
/// has repeated a peer message after a failover.
///
/// `since` is the earliest time at which the original can have been sent. `failed` lists the sessions that the sender's client
/// could not resume, each as the digest of its JID and its start time. For a repeated peer message, it lists the sender with the
/// time `since`. If a remote server's stream is the cause, it is empty.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct PossibleResend {
    /// The key of the session whose client may be resending. The values 0 and 1 mean that no session is involved: 1 stands for
    /// several streams from a remote server, and 0 for one stream or a repeated peer message.
    pub by: u64,
    pub since: i64,
    pub failed: Vec<(u64, i64)>,
}

impl PossibleResend {
    /// Whether another member or a client may be resending the message. False if only an s2s stream may be.
    pub fn is_repeated(&self) -> bool {
        !self.failed.is_empty()
    }
}

/// What the sender's account does with its own copy of a private message in a room.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub struct SenderCopy {
    /// The account's id, if it archives the message.
    pub archive: Option<i64>,
    /// Whether its other clients get a carbon copy.
    pub carbons: bool,
}

/// The changes to a session since the last update of its mirror.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct MirrorUpdate {
    pub key: u64,
    /// The rarely changing state, if it has changed.
    pub state: Option<MirrorState>,
    /// Whether this update replaces everything that the mirror has.
    pub is_whole: bool,
    /// Whether the client is inactive (XEP-0352).
    pub is_inactive: bool,
    /// The number of stanzas from the client that the server has handled (XEP-0198).
    pub handled: u32,
    /// The number of stanzas to the client that it has acknowledged.
    pub acknowledged: u32,
    /// The stanzas sent to the client since the last update.
    pub sent: Vec<SentStanza>,
    /// For each room with a change: its index among the rooms in `state`, and the position of the last message received from it.
    /// A negative number is the step of the last other broadcast.
    pub heard: Vec<(u32, i64)>,
    pub paid: PaidPositions,
}

/// The rarely changing part of a mirror.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct MirrorState {
    pub slot: Slot,
    pub resumption_id: String,
    pub account: i64,
    /// The saved session without its queue.
    pub saved_json: String,
}

/// A stanza that the client has yet to acknowledge.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SentStanza {
    pub xml: String,
    /// Its position, if it is a delivery debt.
    pub debt: Option<i64>,
    /// Whether the server generated it.
    pub is_generated: bool,
}

/// The positions that an account has acknowledged.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct PaidPositions {
    pub up_to: i64,
    /// The first and last position of each range above `up_to`.
    pub above: Vec<(i64, i64)>,
}

/// The last copy of a session whose slot is moving to another member.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct DepartedSession {
    /// The key of the mirror that this copy replaces.
    pub key: u64,
    /// The id by which its stream finds it at the next home.
    pub id: String,
    /// `None` for an anonymous user.
    pub account: Option<i64>,
    /// The saved session, with its queue.
    pub saved_json: String,
}

protocol::messages! {
    /// A message stanza that has passed the sender's stages of the pipeline.
    0 => Message {
        stanza: Stanza,
        /// The weight of the sender's traffic class.
        weight: u32,
        /// Whether earlier messages of the sender are still waiting for their commit. This message must not overtake them.
        is_behind: bool,
        resend_mark: Option<PossibleResend>,
    } -> Verdict, route: |m| Route::by(m.stanza.from()).to(m.stanza.to());

    /// A message stanza for a room that has passed the sender's stages of the pipeline.
    1 => RoomMessage { who: SessionDescriptor, stanza: Stanza, kept: SenderCopy, resend_mark: Option<PossibleResend> } -> (),
        route: |m| Route::by_name(m.who.full.bare_str()).to(m.stanza.to());

    /// A room has passed a private message on, and its sender's account stores it.
    2 => Whispered { stanza: Stanza, kept: SenderCopy } -> (), route: |m| Route::by(m.stanza.from());

    /// Any other stanza of a session that is handled at the home of its addressee.
    3 => SessionStanza { who: SessionDescriptor, stanza: Stanza } -> (),
        route: |m| Route::by_name(m.who.full.bare_str()).to(m.stanza.to()).without_timeout_if_presence(&m.stanza);

    /// An error for a client whose stanza could not be delivered.
    4 => Bounce { error: Stanza } -> (), route: |m| Route::by(m.error.from()).without_author();

    /// A presence for the available clients of a contact.
    5 => Presence { to: BareJid, stanza: Stanza } -> (),
        route: |m| Route { addressee: Some(m.to.as_str()), ..Route::by(m.stanza.from()).without_timeout() };

    /// A directed presence.
    6 => Directed { to: Jid, stanza: Stanza } -> (),
        route: |m| Route::by(m.stanza.from()).to(Some(&m.to)).without_timeout();

    /// Shows the presence of a contact to a session.
    7 => Show {
        viewer: SessionDescriptor,
        contact: BareJid,
        /// Whether an unavailable presence is sent first: 0 never, 1 if the contact is offline, 2 always. With 3, each available
        /// resource is shown as unavailable instead. 4 is like 0, for a viewer whose account refuses nobody.
        before: u8,
    } -> (), route: |m| Route { author: Some(m.viewer.full.bare_str()), ..Route::default().without_timeout() };

    /// A stanza that manages a subscription. The reply is `None` if the recipient ignores it.
    8 => Subscription { stanza: Stanza } -> Json<Option<payload::SenderEffects>>,
        route: |m| Route::by(m.stanza.from()).to(m.stanza.to()).without_timeout();

    /// Shows the presence of one account to another.
    9 => ShowAccount {
        from: BareJid,
        to: BareJid,
        /// The clients of `from` are shown as unavailable.
        gone: bool,
        /// A change of the subscription caused this message. Before it shows presence, the receiver then checks that `to` is
        /// still subscribed, because a cancellation can overtake a delayed approval.
        is_news: bool,
    } -> ();

    /// Lists the available clients of an account, and whether each wants notifications from a pubsub node.
    10 => Resources { account: BareJid, node: String } -> Json<Vec<(Jid, bool)>>;

    /// A pubsub notification for the clients that are online now.
    11 => Notice {
        to: Jid,
        stanza: Stanza,
        /// The node belongs to an account, not to a pubsub service.
        is_pep: bool,
    } -> (), route: |m| Route::by(m.stanza.from()).to(Some(&m.to));

    /// The viewer may now see more of an account's PEP nodes, so the viewer's clients get the last published items.
    12 => LastItems { viewer: BareJid, account: BareJid } -> ();

    /// Asks a room to continue after the session or the room has moved to another home. The session is the occupant `address`, and
    /// has received the room's archive up to `position`.
    13 => Back { who: SessionDescriptor, address: Jid, position: i64 } -> (),
        route: |m| Route::by_name(m.who.full.bare_str()).for_room(m.address.bare_str()).without_timeout();

    /// Tells a room that a session has become inactive, or wants all of its traffic again. `who.is_awake` says which.
    14 => Awake { who: SessionDescriptor, room: BareJid } -> (),
        route: |m| Route::by_name(m.who.full.bare_str()).for_room(m.room.as_str()).without_timeout();

    /// An administrator changes or destroys a room.
    15 => RoomOrder { room: BareJid, #[serde(with = "payload::json")] order: payload::Order } -> ();

    /// Creates, changes or removes an account. The reply is the number of sessions that were closed.
    16 => Change { account: BareJid, #[serde(with = "payload::json")] change: payload::Change }
        -> Json<Result<usize, payload::ChangeError>>;

    /// An administrator closes one session, or all of an account. The reply is their number.
    17 => Kick { jid: Jid } -> Json<usize>;

    /// A stanza from a remote server or a component.
    18 => Arrived { stanza: Stanza, resend_mark: Option<PossibleResend> } -> (), route: |m| Route {
        is_from_stream: true,
        ..Route::by(m.stanza.from()).to(m.stanza.to()).without_author().without_timeout_if_presence(&m.stanza)
    };

    /// A stanza for a remote server or a component.
    19 => Outward {
        stanza: Stanza,
        /// It is stored in the outbox until it is delivered.
        is_kept: bool,
    } -> (), route: |m| Route::by(m.stanza.from()).to(m.stanza.to()).without_timeout_if_presence(&m.stanza);

    /// An error for an account whose message never reached a remote server. The reply is whether the account exists, or
    /// `None` if the database failed.
    20 => Returned { error: Stanza } -> Json<Option<bool>>,
        route: |m| Route::by(m.error.from()).without_author();

    /// An IQ response to a host or a service, which any member may be waiting for.
    21 => Answer { stanza: Stanza } -> ();

    /// Presence may have been lost on the way to this domain.
    22 => Outage { domain: String } -> ();

    /// This remote domain has opened a stream to the sending member.
    23 => StreamOpened { domain: String } -> ();

    /// A presence was not delivered.
    24 => UndeliveredPresence { from: Jid, to: Jid } -> (), route: |_m| Route::default().without_timeout();

    /// The account cache's entry for an account is out of date.
    25 => FactsChanged { account: BareJid } -> ();

    /// The cached roster of an account is out of date.
    26 => RosterChanged { account: i64 } -> ();

    /// An account was removed.
    27 => AccountGone { account: BareJid } -> ();

    /// A command has added or removed components.
    28 => ComponentsChanged {} -> ();

    /// A ban list has gained and lost entries. `added` and `gone` are their hashes, concatenated.
    29 => BanList {
        /// The address that subscribes to the list.
        reader: String,
        list: String,
        added: Vec<u8>,
        gone: Vec<u8>,
        /// All earlier entries are removed.
        is_purged: bool,
    } -> (), route: |m| Route::by_name(&m.reader);

    /// Lists the sessions of a run, or those of one account.
    30 => Sessions { account: Option<String> } -> Json<Vec<payload::SessionInfo>>;

    /// A room has admitted the session `key` as the occupant `address`, when its archive ended at `position`.
    31 => Seated { key: u64, address: Jid, position: i64 } -> ();

    /// The mailbox of the session behind a remote session is full, or has room again.
    32 => Full { account: BareJid, key: u64, is_full: bool } -> ();

    /// The session behind a remote session is no longer at the sending run.
    33 => Gone { account: BareJid, key: u64 } -> ();

    /// Updates the mirror of a session.
    34 => Mirror { news: MirrorUpdate } -> ();

    /// The session no longer needs this mirror.
    35 => Unmirror { key: u64 } -> ();

    /// These slots were closed for a move that did not take place. They are open again at the same home.
    36 => Reopened { slots: Slots } -> ();

    /// A stanza from a room did not reach an occupant on a remote server or a component.
    37 => Missed { room: BareJid, visitor: Jid } -> (), route: |_m| Route::default().without_timeout();

    /// The receiver delays its reply until its queue to this remote domain is half empty, which slows down a busy sender.
    38 => HalfEmpty { domain: String } -> ();

    // Number 39 is retired.

    /// An administrator lists, retries or closes a run's streams with remote servers.
    40 => Federation { #[serde(with = "payload::json")] request: payload::FederationRequest }
        -> Json<payload::FederationReply>;

    /// Lists the names that cause most of a run's traffic to other members, with their messages per second.
    41 => Talkers {} -> Json<Vec<(String, f64)>>;

    // Number 42 is retired.

    /// Lists an account's clients. With `revoke`, revokes the client with that id, and lists only that one.
    43 => Clients { account: BareJid, revoke: Option<String> } -> Json<Vec<payload::Client>>;

    /// Like [`Change`], but uses up the invitation with this id. The reply is `Missing` if it cannot be used.
    44 => Redeem { account: BareJid, #[serde(with = "payload::json")] change: payload::Change, invitation: String }
        -> Json<Result<usize, payload::ChangeError>>;

    /// Adds a contact to a roster because of an invitation. The reply is false if the account cannot have this contact.
    45 => AddContact {
        account: BareJid,
        contact: BareJid,
        /// The subscription becomes `both` at once. Otherwise the account approves the contact's request and sends its own.
        is_mutual: bool,
    } -> Json<bool>;

    /// These devices of an account want a push notification, unless they have a live stream.
    46 => Wake {
        account: BareJid,
        devices: Vec<i64>,
        /// The event, as JSON.
        summary: String,
        /// Whether the notification is already recorded as pending in the database (see `push/markers.rs`).
        is_marked: bool,
    } -> ();

    /// A command has changed a message of the day or a welcome message.
    47 => NoticesChanged {} -> ();

    /// Sends a text to a host's available sessions on a run. The reply is their number.
    48 => Announce { host: String, text: String } -> Json<u64>;

    /// Asks for a run's alerts, limits and measured values. The reply is a `Report` of `admin/src/monitoring/alerts/`.
    49 => AlertReport {} -> Json<serde_json::Value>;

    /// Sends a text to an account's available sessions on a run, without the database. The reply is whether it reached one.
    50 => Headline { account: String, text: String } -> Json<bool>;

    /// Asks for a run's member id and the text of its `/metrics`.
    51 => Scrape {} -> Json<(Option<String>, String)>;

    /// Asks for a run's member id and the history of these series that it has in memory.
    52 => RecentMetrics { keys: Vec<String>, period: Period } -> Json<(Option<String>, Vec<Row>)>;

    /// Lists the first `limit` sessions of a run in the order of their JIDs, after the JID `after`, and only those of `host`.
    53 => SessionPage { host: Option<String>, after: Option<String>, limit: u32 } -> Json<Vec<payload::SessionInfo>>;

    /// A command has changed a stored host. The reply is whether the run serves this host after loading the change.
    54 => HostsChanged { host: String } -> Json<bool>;

    /// Asks for the state of each hook on a run. With `reload`, a command has changed the added hooks.
    55 => HookStates { reload: bool } -> Json<Vec<payload::HookState>>;

    /// Starts a transfer through the SOCKS5 proxy, if the run has its connections.
    56 => ActivateBytestream { #[serde(with = "payload::json")] stream: payload::Bytestream } -> Json<payload::Activation>;

    /// Brings an account in line with its shared groups. The database records whether that has succeeded.
    57 => ApplyGroups { account: BareJid } -> ();

    /// Lists the names of a service's occupied public rooms on a run, with their numbers of occupants.
    58 => OccupantCounts { service: String } -> Json<Vec<(String, u32)>>;

    /// An administrator retracts the next messages of `sender` after a position of a room's archive. The reply is their number,
    /// and the position to continue after, unless the archive has ended. With `erase`, the sender is removed from them instead.
    59 => RetractPage { room: BareJid, sender: BareJid, reason: Option<String>, after: i64, erase: bool }
        -> Json<(u32, Option<i64>)>;

    /// The access tokens of an account have expired, so its clients must log in again. The reply is their number.
    60 => ResetSessions { jid: Jid } -> Json<usize>;

    /// Asks for the recent traffic between members that a run has counted, by host.
    61 => HostTraffic {} -> Json<BTreeMap<String, payload::HostRates>>;

    /// A notification of a pubsub service, for the subscribers whose home is the receiving run. The reply lists the indices of
    /// those whose copy cannot be accepted now.
    62 => Notices {
        stanza: Stanza,
        /// Each address, with the subscription ids and the collections for the headers of its copy.
        to: Vec<(Jid, Vec<String>, Vec<String>)>,
        /// It is not stored for subscribers who are offline, whatever its type.
        only_online: bool,
    } -> Json<Vec<usize>>, route: |m| Route::by(m.stanza.from());

    /// A pubsub node whose home is the receiving run may have new notifications in the database.
    63 => NoticesPending {} -> ();

    /// Like [`Mirror`], but a stanza that many sessions get, for example from a room, is transferred only once. `serials` has one
    /// entry for each stanza in `news.sent`. If that is a number, the receiver remembers the stanza under it. If the stanza is
    /// empty, the receiver instead uses the one that it remembers under that number.
    64 => MirrorShared { news: MirrorUpdate, serials: Vec<Option<u64>> } -> ();

    /// A host's shared groups, or the names of their members, have changed in the database.
    74 => GroupsChanged { host: String } -> ();

    /// Like [`GroupsChanged`], but acknowledged only when the receiving run has applied the change to its sessions.
    75 => RefreshGroups { host: String } -> ();

    /// A host's channels for everybody may lack an account, for example a new one. It needs `FeatureLevel::V0_7`.
    92 => NewcomersPossible { host: String } -> ();

    /// An administrator retracts the message at a position of a room's archive. The reply is as for [`RetractPage`].
    76 => RetractMessage { room: BareJid, position: i64, reason: Option<String> } -> Json<(u32, Option<i64>)>;

    /// An account's subscription to a room has changed. `by` is the key of the session that requested it, or 0.
    70 => SubscriptionChanged { account: BareJid, room: BareJid, by: u64 } -> ();

    /// A subscriber's session wants no more events of a room. It asks for them with [`Back`] and the room's bare address.
    71 => Unfollow { account: BareJid, room: BareJid, key: u64 } -> (),
        route: |m| Route::by_name(m.account.as_str()).for_room(m.room.as_str()).without_timeout();

    /// A subscriber's session has missed messages that their room no longer has.
    72 => ReplayFailed { key: u64 } -> ();

    /// Asks an account's home before a waiting login is admitted.
    77 => LoginState { account: String } -> Json<HomeState>;

    /// Like [`LoginState`], but only the sessions from the login's address count. It needs `FeatureLevel::V0_7`.
    93 => LoginStateFrom { account: String, address: IpAddr } -> Json<HomeState>;

    /// Like [`Back`], from a session that also has the room's other broadcasts up to `step`.
    78 => BackAtStep { who: SessionDescriptor, address: Jid, position: i64, step: u64 } -> (),
        route: |m| Route::by_name(m.who.full.bare_str()).for_room(m.address.bare_str()).without_timeout();

    /// An IQ request that a room forwards to a client. The reply is whether its session has accepted it.
    79 => Relayed { stanza: Stanza } -> Json<bool>, route: |m| Route::by(m.stanza.from()).without_author();

    /// A room's entry in an account's conversation list may have changed.
    80 => EntryChanged { account: BareJid, room: BareJid } -> ();

    /// The sessions of a slot that the sender has closed, or some of them. It goes to `next_home`, and to the runs that take over
    /// if that run or the sender fails. `epoch` is described at [`SessionDescriptor::epoch`].
    81 => Handover { slot: Slot, epoch: u64, next_home: u64, sessions: Vec<DepartedSession> } -> ();

    /// The sender has opened these slots at this revision and mirrored their sessions, so earlier [`Handover`]s are outdated.
    82 => HandoverDone { slots: Slots, revision: u64 } -> ();

    /// The sender has finished all its writes and is about to exit. It has sent every notification of a change before this one.
    83 => CleanExit {} -> ();

    /// Lists a run's recent refusals of messages from or to `address` with this id. It needs `FeatureLevel::V0_7`.
    84 => RecentRefusals { address: BareJid, id: String } -> Json<Vec<payload::RefusedMessage>>;

    /// An account has been removed, so no record of a refusal may name it. It needs `FeatureLevel::V0_7`.
    85 => ForgetRefusals { account: BareJid } -> ();

    /// An account's source shows a new password, set at this time in Unix microseconds. It needs `FeatureLevel::V0_7`.
    86 => SourcePasswordChanged { account: BareJid, at: i64 } -> Json<Result<(), payload::ChangeError>>;

    /// A client has read a large room up to the message with this stanza-id. The reply is false if it should say so again. It
    /// needs `FeatureLevel::V0_7`.
    87 => MarkRead { client: Jid, room: BareJid, id: String } -> Json<bool>;

    /// Like [`RetractPage`], but stops at the first message after `until`, in Unix microseconds. It needs `FeatureLevel::V0_7`.
    94 => RetractPageUntil { room: BareJid, sender: BareJid, reason: Option<String>, after: i64, erase: bool, until: i64 }
        -> Json<(u32, Option<i64>)>;
}

/// Encodes a message or a reply with postcard.
pub fn encode(value: &impl Serialize) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(256);
    postcard::to_extend(value, &mut bytes).expect("lists know their lengths");
    bytes
}

/// Decodes a message or a reply. `None` if the bytes do not fit the type, for example because a newer version sent them.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    postcard::from_bytes(bytes).ok()
}
