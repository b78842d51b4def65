//! The types that messages and replies between members carry as JSON.
//!
//! The names of their fields and variants are part of the protocol. They are defined here because the declarations of the
//! messages name them; the modules that work with them re-export them.

use serde::{Deserialize, Serialize};

/// The four presence types that manage subscriptions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Request {
    /// Asks to see the other's presence.
    Subscribe,
    /// Lets the other see one's own presence.
    Subscribed,
    /// Gives up seeing the other's presence.
    Unsubscribe,
    /// Refuses or takes back the other's view of one's own presence.
    Unsubscribed,
}

/// What the contact gets to see of the account's presence because of the change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Presence {
    /// Nothing.
    Nothing,
    /// The current presence of each available resource, after the stanza.
    Current,
    /// Unavailable from each available resource: before an `unsubscribed` of the
    /// account, after an `unsubscribe` of the contact.
    Unavailable,
}

/// The effects of a subscription stanza for its sender: the automatic reply, and the presence that it is shown.
pub type Follows = (Option<Request>, Presence);

/// What an administrator does to a room.
#[derive(Serialize, Deserialize)]
pub enum Order {
    /// Destroys it: until when its name is reserved, the alternative address, and the reason.
    End(i64, Option<String>, Option<String>),
    /// Changes it: configuration fields, and affiliations.
    Set(Vec<(String, String)>, Vec<(String, String)>),
}

/// What is done to an account.
#[derive(Serialize, Deserialize)]
pub enum Change {
    /// It is made, with this password.
    Add(String),
    /// Its password becomes this.
    Password(String),
    /// It goes, with all that belongs to it.
    Remove,
    /// It may log in, or not.
    Enable(bool),
}

/// Why the home of an account did not apply a [`Change`].
#[derive(Serialize, Deserialize)]
pub enum Told {
    Exists(String),
    Missing(String),
    Password(String),
    Failed(String),
    Unavailable(String),
    Unknown(String),
}

/// One session, as shown to administrators.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionInfo {
    /// The full JID.
    pub jid: String,
    /// Address and port of the client; `None` while it is away.
    pub address: Option<String>,
    /// The listener the client came through, as `5222 starttls`.
    pub listener: Option<String>,
    /// Version and cipher suite of TLS, as `TLSv1.3 TLS13_AES_256_GCM_SHA384`.
    pub tls: Option<String>,
    /// The SASL mechanism of the login.
    pub mechanism: String,
    /// Seconds since the session was bound.
    pub age_seconds: u64,
    /// Seconds since anything was read from the client.
    pub idle_seconds: u64,
    /// `Some(seconds left)` where the session waits for its client to return (XEP-0198).
    pub waiting_seconds: Option<u64>,
    /// The presence last sent: `None` where the session is not available.
    pub priority: Option<i8>,
    /// Whether stream management is on.
    pub stream_management: bool,
    /// Whether carbons are on.
    pub carbons: bool,
    /// Whether the client said that its user looks elsewhere (XEP-0352).
    pub inactive: bool,
    /// Bytes waiting to be written or acknowledged.
    pub queue_bytes: u64,
    /// Stanzas read from the client.
    pub stanzas_in: u64,
    /// Stanzas written to the client.
    pub stanzas_out: u64,
}

/// What administrators want of streams with other servers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "wanted", rename_all = "kebab-case")]
pub enum FederationRequest {
    /// Lists them; answered with a list of [`PairInfo`].
    List,
    /// Walks the way to a domain; answered with a list of [`Step`](crate::s2s::status::Step).
    Test {
        /// Theirs.
        domain: String,
        /// Ours; `None`: the first host.
        from: Option<String>,
    },
    /// Tries at once what waits for a domain; answered with [`Count`](crate::admin::protocol::Count).
    Retry {
        /// Theirs.
        domain: String,
    },
    /// Ends the streams to a domain; answered with [`Count`](crate::admin::protocol::Count).
    Close {
        /// Theirs.
        domain: String,
    },
}

/// The result of a [`FederationRequest`].
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Done {
    /// What was listed.
    pub pairs: Vec<PairInfo>,
    /// What was tried or ended.
    pub count: usize,
}

/// How it is between one of our domains and one of theirs, as commands show it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PairInfo {
    /// Ours.
    pub from: String,
    /// Theirs.
    pub to: String,
    /// How the other server knows us, while there is a stream to it: `external`, `dialback` or `their stream`.
    pub proof: Option<String>,
    /// How we know it, while it may send by a stream: `certificate`, `dialback` or `unproven-dialback`.
    pub their_proof: Option<String>,
    /// Stanzas that wait, or that it has not confirmed.
    pub waiting: u64,
    /// For how long the oldest has waited.
    pub oldest_seconds: u64,
    /// Why it was not reached the last time.
    pub failure: Option<String>,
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
