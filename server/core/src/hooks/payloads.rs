//! The `data` of each event and filter call. The OpenAPI document has the schemas of these types.

use std::collections::BTreeMap;

use eider_storage::HookEvent;
use serde::Serialize;
use serde_json::Value;
use utoipa::ToSchema;

/// Fills in the `stanza_id` of a serialised event. Users' text cannot match, because JSON escapes its quotes. A message's own
/// `data` can, but comes earlier.
pub(crate) fn set_stanza_id(event: &mut HookEvent, id: &str) {
    let body = String::from_utf8_lossy(&event.body).into_owned();
    if let Some((before, after)) = body.rsplit_once(r#""stanza_id":null"#) {
        event.body = format!(r#"{before}"stanza_id":"{id}"{after}"#).into();
    }
}

/// The fields that all events about a message have.
#[derive(Serialize, ToSchema)]
pub struct MessageFields {
    pub from: String,
    /// Absent if a room sends the message to its occupants.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub to: Option<String>,
    /// The `type` attribute, for example `chat`.
    #[serde(rename = "type")]
    pub kind: String,
    /// The `id` attribute, which the sender chooses.
    pub id: Option<String>,
    pub body: Option<String>,
    /// The `id` of the message that this one edits (XEP-0308).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replace: Option<String>,
    /// The id of the message that this one retracts (XEP-0424).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retract: Option<String>,
    /// The URLs of attached files, as the sender gave them (XEP-0066, XEP-0447).
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub attachments: Vec<String>,
    /// The JSON object that the message carries (XEP-0335). Any user can send one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub data: Option<BTreeMap<String, Value>>,
    /// `read` if the message is only a read marker (XEP-0333), and `delivered` if it is only a receipt (XEP-0184).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub marker: Option<String>,
    /// The id of the message that this marker or receipt confirms.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub marked: Option<String>,
    /// The whole stanza as XML.
    pub stanza: String,
}

/// A message for an account, a component or a remote server was accepted.
#[derive(Serialize, ToSchema)]
pub struct MessageData {
    #[serde(flatten)]
    pub message: MessageFields,
    /// Its id in the recipient's archive (XEP-0359), or null if it is not archived there.
    pub stanza_id: Option<String>,
    /// Whether the recipient is local, and no connected client gets the message.
    pub offline: bool,
}

/// A message was sent to the occupants of a room.
#[derive(Serialize, ToSchema)]
pub struct RoomMessageData {
    #[serde(flatten)]
    pub message: MessageFields,
    /// Its id in the room's archive (XEP-0359), or null if it is not stored.
    pub stanza_id: Option<String>,
    pub room: String,
    pub nick: Option<String>,
    /// The sender's real bare JID.
    pub sender: String,
}

/// A user has become an owner, admin, member or subscriber of a room, or is none of these any more.
#[derive(Serialize, ToSchema)]
pub struct RoomMemberData {
    pub room: String,
    /// The user's real bare JID.
    pub account: String,
    /// `joined` or `left`.
    pub change: String,
    /// The affiliation after the change: `owner`, `admin`, `member`, `none` or `outcast`.
    pub affiliation: String,
}

/// A local client has broadcast its presence, or has gone offline.
#[derive(Serialize, ToSchema)]
pub struct PresenceData {
    pub from: String,
    pub available: bool,
    pub show: Option<String>,
    pub status: Option<String>,
    /// The whole stanza as XML.
    pub stanza: String,
}

/// A session has started.
#[derive(Serialize, ToSchema)]
pub struct LoginData {
    pub jid: String,
    /// The client's IP address.
    pub address: Option<String>,
    /// The SASL mechanism.
    pub mechanism: String,
}

/// A session has ended.
#[derive(Serialize, ToSchema)]
pub struct LogoutData {
    pub jid: String,
    pub reason: String,
}

/// An account has changed.
#[derive(Serialize, ToSchema)]
pub struct AccountData {
    pub account: String,
    /// `created`, `password`, `disabled`, `enabled` or `removed`.
    pub change: String,
}

/// Spam or abuse was reported.
#[derive(Serialize, ToSchema)]
pub struct ReportData {
    pub id: String,
    pub reporter: String,
    pub reported: String,
    pub reason: String,
    pub text: String,
    /// The stanza-ids of the reported messages.
    pub messages: Vec<String>,
}

/// A transfer through the file transfer proxy has ended.
#[derive(Serialize, ToSchema)]
pub struct TransferData {
    pub id: String,
    /// The account that is charged.
    pub account: String,
    pub peer: String,
    pub started: String,
    pub ended: String,
    pub bytes: u64,
    pub outcome: Option<String>,
}

/// Asks whether a message is allowed.
#[derive(Serialize, ToSchema)]
pub struct MessageFilterData {
    #[serde(flatten)]
    pub message: MessageFields,
    /// The IP address of a local client on one of the hook's hosts.
    pub address: Option<String>,
}

/// Asks whether a user may join or create a room, subscribe to it, register with it, or be added to it.
#[derive(Serialize, ToSchema)]
pub struct RoomJoinFilterData {
    /// The user who would enter.
    pub from: String,
    /// The user who invites or adds that user, if any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
    pub room: String,
    /// Null if the request names none, as in an invitation.
    pub nick: Option<String>,
    /// The IP address of the requester, if that is a local client on one of the hook's hosts.
    pub address: Option<String>,
}

/// Asks whether the proxy may relay a transfer.
#[derive(Serialize, ToSchema)]
pub struct TransferFilterData {
    /// The account that is charged.
    pub account: String,
    pub peer: String,
    pub from: String,
}

/// Asks whether an account may be registered.
#[derive(Serialize, ToSchema)]
pub struct RegistrationFilterData {
    pub account: String,
    /// The client's IP address.
    pub address: String,
    /// The id of the invitation.
    pub invitation: Option<String>,
}
