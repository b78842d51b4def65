//! The types that messages and replies between members carry as JSON.
//!
//! The names of their fields and variants are part of the protocol. They are defined here because the declarations of the
//! messages name them; the modules that work with them re-export them.

use std::collections::BTreeSet;

use eider_storage::{AccountOrigin, StatusUpdate};
use serde::{Deserialize, Serialize};

/// The four presence types that manage subscriptions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Request {
    /// Asks to see the contact's presence.
    Subscribe,
    /// Allows the contact to see the sender's presence.
    Subscribed,
    /// Cancels the sender's subscription to the contact's presence.
    Unsubscribe,
    /// Denies or revokes the contact's subscription to the sender's presence.
    Unsubscribed,
}

/// The presence of the account that the contact receives as a result of a subscription change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Presence {
    /// Nothing.
    Nothing,
    /// The current presence of each available resource, after the stanza.
    Current,
    /// Unavailable presence from each available resource: before the account's `unsubscribed`, or after the contact's
    /// `unsubscribe`.
    Unavailable,
}

/// The effects of a subscription stanza for its sender: the automatic reply, and the recipient's presence to send to it.
pub type SenderEffects = (Option<Request>, Presence);

/// What an administrator does to a room. Only version 0.6.0 sends `Set` and `Subscribe`, which `Mute` includes.
#[derive(Serialize, Deserialize)]
pub enum Order {
    /// Destroys it: until when its name is reserved (in Unix microseconds), the alternative address, and the reason.
    End(i64, Option<String>, Option<String>),
    /// Changes it. The first list has configuration fields, as name and value. The second has JIDs with their new affiliations.
    Set(Vec<(String, String)>, Vec<(String, String)>),
    /// Like `Set`, and also changes MUC/Sub subscriptions. Each is an account with its nickname, or `None` to unsubscribe.
    Subscribe {
        fields: Vec<(String, String)>,
        affiliations: Vec<(String, String)>,
        subscriptions: Vec<(String, Option<String>)>,
    },
    /// Makes an account a member, unless it has an affiliation.
    Admit(String),
    /// Like `Subscribe`, and also mutes (`true`) or unmutes accounts.
    Mute {
        fields: Vec<(String, String)>,
        affiliations: Vec<(String, String)>,
        subscriptions: Vec<(String, Option<String>)>,
        mutes: Vec<(String, bool)>,
    },
    /// Like `Mute`, and also replaces the room's JSON.
    Data {
        fields: Vec<(String, String)>,
        affiliations: Vec<(String, String)>,
        subscriptions: Vec<(String, Option<String>)>,
        mutes: Vec<(String, bool)>,
        data: String,
    },
    /// Like `Data`, and records the new members in `invited` as added by a user. It needs `FeatureLevel::V0_7`.
    Invite {
        fields: Vec<(String, String)>,
        affiliations: Vec<(String, String)>,
        subscriptions: Vec<(String, Option<String>)>,
        mutes: Vec<(String, bool)>,
        data: Option<String>,
        invited: BTreeSet<String>,
    },
    /// Makes accounts members, except those that have an affiliation or a ban. It needs `FeatureLevel::V0_7`.
    Include(Vec<String>),
    /// Makes those of `joined` members who have no affiliation, and removes those of `left` who are plain members. It needs
    /// `FeatureLevel::V0_7`.
    Regroup {
        joined: Vec<String>,
        left: Vec<String>,
    },
}

/// A change to an account.
#[derive(Serialize, Deserialize)]
pub enum Change {
    /// Creates it with this password.
    Add(String),
    /// Sets its password.
    Password(String),
    /// Removes it with all its data.
    Remove,
    /// Enables or disables its logins.
    Enable(bool),
    /// Creates it with a source, a trust level or a display name.
    Create(NewAccount),
    /// Changes one field of its status, such as its source or trust. `DisabledBySource` does nothing if it would disable a
    /// disabled account, or enable one that its source did not disable. `Subject` sets the account's id in its source, and fails
    /// with `Exists` if the account already has a different id.
    Update(StatusUpdate),
}

/// An account to create.
#[derive(Serialize, Deserialize)]
pub struct NewAccount {
    /// `None` for an account whose source checks its password, or whose user has yet to set one with a reset link.
    pub password: Option<String>,
    /// Its source and trust, and whether it awaits approval.
    pub origin: AccountOrigin,
    /// The full name for its vCard.
    pub display_name: Option<String>,
}

/// The error of a [`Change`], in the form that is sent between members.
#[derive(Serialize, Deserialize)]
pub enum ChangeError {
    /// The account with this JID already exists.
    Exists(String),
    /// There is no account with this JID.
    Missing(String),
    /// Why the password is refused: it is invalid, or is not managed by this server.
    Password(String),
    /// The text of any other error, including that the host has reached `max_accounts`.
    Failed(String),
    /// Why the database is unavailable.
    Unavailable(String),
    /// Why the outcome is unknown. The change may have taken effect.
    Unknown(String),
}

/// One session, as shown to administrators.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct SessionInfo {
    /// The full JID.
    pub jid: String,
    /// The client's address and port. `None` while it is disconnected.
    pub address: Option<String>,
    /// The listener that the client connected to, for example `5222 starttls`.
    pub listener: Option<String>,
    /// The TLS version and cipher suite, for example `TLSv1_3 TLS13_AES_256_GCM_SHA384`, or `HTTPS` if they are unknown.
    pub tls: Option<String>,
    /// The SASL mechanism of the login.
    pub mechanism: String,
    /// Seconds since the session was bound.
    pub age_seconds: u64,
    /// Seconds since anything was read from the client.
    pub idle_seconds: u64,
    /// The seconds left for the client to resume, if the session is waiting for that (XEP-0198).
    pub waiting_seconds: Option<u64>,
    /// The priority of the last presence. `None` if the session is unavailable.
    pub priority: Option<i8>,
    /// Whether stream management is on.
    pub stream_management: bool,
    /// Whether carbons are on.
    pub carbons: bool,
    /// Whether the client has reported that it is inactive (XEP-0352).
    pub inactive: bool,
    /// Bytes waiting to be written or acknowledged.
    pub queue_bytes: u64,
    /// Stanzas read from the client.
    pub stanzas_in: u64,
    /// Stanzas written to the client.
    pub stanzas_out: u64,
}

/// An administrator's request about the streams with remote servers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "wanted", rename_all = "kebab-case")]
pub enum FederationRequest {
    /// Lists the streams; answered with a list of [`PairInfo`].
    List,
    /// A test of the connection to a domain. This version does not send it, and answers it with an empty reply.
    Test {
        /// The remote domain.
        domain: String,
        /// The local domain; the first host by default.
        from: Option<String>,
    },
    /// Retries the queued stanzas for a domain now; answered with a `count`.
    Retry {
        /// The remote domain.
        domain: String,
    },
    /// Closes the streams to a domain; answered with a `count`.
    Close {
        /// The remote domain.
        domain: String,
    },
}

/// The result of a [`FederationRequest`].
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct FederationReply {
    /// The listed pairs of domains.
    pub pairs: Vec<PairInfo>,
    /// The number of retried or closed items.
    pub count: usize,
}

/// The state of federation between a local and a remote domain, as commands show it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, utoipa::ToSchema)]
pub struct PairInfo {
    /// The local domain.
    pub from: String,
    /// The remote domain.
    pub to: String,
    /// How this server is authenticated, while there is an outgoing stream: `external`, `dialback` or `their stream`.
    pub proof: Option<String>,
    /// How the remote server is authenticated, while it may send on a stream: `certificate`, `dialback` or `unproven-dialback`.
    pub their_proof: Option<String>,
    /// The number of queued or unconfirmed stanzas.
    pub waiting: u64,
    /// How long the oldest of them has waited.
    pub oldest_seconds: u64,
    /// Why the last connection attempt failed.
    pub failure: Option<String>,
    /// The value of `after` that continues a list after this item. Only a list with `after` or `limit` has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cursor: Option<String>,
}

/// For `#[serde(with = "payload::json")]`: sends a field of a message as a string that contains JSON.
pub(super) mod json {
    use serde::de::{self, DeserializeOwned};
    use serde::{Deserialize, Deserializer, Serialize, Serializer, ser};

    pub fn serialize<S: Serializer>(value: &impl Serialize, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(&serde_json::to_string(value).map_err(ser::Error::custom)?)
    }

    pub fn deserialize<'de, T: DeserializeOwned, D: Deserializer<'de>>(
        from: D,
    ) -> Result<T, D::Error> {
        serde_json::from_str(&String::deserialize(from)?).map_err(de::Error::custom)
    }
}

/// An entry in the list of an account's clients. A client that has logged in with SASL2 has a stored record. Any other is listed
/// while it has a session or a push registration. Each device password has an entry too.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Client {
    /// Identifies it within the account.
    pub id: String,
    /// The name of its software, as it reports it.
    pub software: Option<String>,
    /// The name of its device, as it reports it.
    pub device: Option<String>,
    /// The resource that it bound last.
    pub resource: Option<String>,
    /// When it first logged in, in Unix microseconds.
    pub first_seen: i64,
    /// When it was last used, in Unix microseconds.
    pub last_seen: i64,
    /// Whether it has a session, which may be waiting to be resumed.
    pub connected: bool,
    /// Whether it has a valid FAST token. Otherwise it logs in with the password each time.
    pub has_token: bool,
    /// Whether the entry is a device password, whose name is in `device`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_password: bool,
    /// The id of the device password that it uses, or that the entry is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password_id: Option<i64>,
    /// Whether it has a stored record, so that its next login can be recognised.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_record: bool,
}

/// A transfer through the SOCKS5 proxy that is allowed to start.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bytestream {
    /// The hash that both of its connections have named (XEP-0065 §6.3.2).
    pub hash: String,
    /// The host of `account`.
    pub host: String,
    /// The bare JID of the account that is charged.
    pub account: String,
    /// The bare JID of the other party.
    pub peer: String,
    /// Whether `peer` has activated it, possibly without the account's knowledge.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_by_peer: bool,
}

/// A member's answer to the activation of a [`Bytestream`]. The greatest answer of all members counts.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Activation {
    /// It has neither of the connections.
    Unknown,
    /// It or its database did not answer.
    Failed,
    /// It has only one of the connections.
    OneParty,
    /// The limit with this name is reached.
    Over(String),
    /// It is relaying the bytes.
    Started,
}

/// The state of one hook on one member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HookState {
    /// The name under which its events are stored.
    pub queue: String,
    /// The number of events that wait in memory.
    pub waiting: u64,
    /// Whether the last call failed, or its program is not running.
    pub is_failing: bool,
    /// The time, in microseconds, and the cause of the last failure.
    pub last_error: Option<(i64, String)>,
}

/// What one host sends between members, per second.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
pub struct HostRates {
    /// All its stanzas.
    pub stanzas: f64,
    /// Those whose sender and recipient both belong to the host.
    pub internal: f64,
    /// The bytes of all its stanzas.
    pub bytes: f64,
}

impl HostRates {
    /// Adds the rates of another flow or member.
    pub fn merge(&mut self, other: HostRates) {
        self.stanzas += other.stanzas;
        self.internal += other.internal;
        self.bytes += other.bytes;
    }
}

/// A message that was refused or discarded, without its content.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RefusedMessage {
    /// In microseconds since 1970.
    pub at: i64,
    /// The bare JIDs of its sender and its recipient.
    pub from: String,
    pub to: String,
    pub id: Option<String>,
    pub origin_id: Option<String>,
    /// The condition and the text of the error that its sender has got, if any.
    pub condition: Option<String>,
    pub text: Option<String>,
    /// Whether that error leaves open if the message was stored.
    pub may_have_arrived: bool,
    /// The rule that has refused it, which only the side that has decided may learn.
    pub reason: Option<String>,
    /// Whether the recipient's side has decided.
    pub is_by_recipient: bool,
}
