//! What a revocation leaves to its subject, and what applying it has taken away.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::addresses::RoomAddress;
use super::hosts::HostsAccess;
use super::policies::Policy;
use crate::Timestamp;

/// The access that a subject still gives. It contains no readable name and no secret.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Access {
    /// The API token, console session or link has ended, the file is deleted, the block list's account is erased, or the room
    /// has become temporary.
    Nothing,
    /// How often a link can be used after its next use.
    ExtraUses(u32),
    /// A digest of each entry that a list still has.
    Only(Vec<i64>),
    Account(AccountAccess),
    Hosts(HostsAccess),
    /// The values in `meta` of the subject's key, and of [`super::NAME_SALT_KEY`].
    Jwts {
        until: Vec<u8>,
        salt: Vec<u8>,
    },
    Room {
        /// The switches of its configuration that have their stricter value.
        limits: Vec<String>,
        /// The values of the settings that have more than two.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        levels: BTreeMap<String, Value>,
        /// A digest of its password.
        password: Option<i64>,
    },
    RoomAddress(RoomAddress),
    /// The room, the host, the pubsub content or the detail no longer exists.
    Destroyed,
    Member {
        affiliation: String,
        is_subscribed: bool,
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        is_muted: bool,
    },
    /// The block list, privacy lists, roster groups, archive preferences and the listing in the user search, encrypted.
    Blocks(String),
    /// The account of those lists is removed, so a restore applies their last state from before.
    Removed,
    Contacts(FormerContacts),
    Policy(Policy),
    Retracted {
        /// Whether the text was kept for administrators.
        is_kept: bool,
    },
    /// A digest of the other side of each deleted chat.
    Chats(Vec<i64>),
}

/// Digests of the latest contacts who have lost their access to an account's presence.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FormerContacts {
    pub removed: Vec<i64>,
    /// Those who are still in the roster.
    pub unsubscribed: Vec<i64>,
}

/// A removed account counts as disabled by an administrator, and its other fields are unknown.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccountAccess {
    /// 0, or the number of a [`DisabledBy`](crate::DisabledBy).
    pub disabled: i16,
    /// A digest of each of the password's keys. A login can add keys, so one match means the same password.
    pub password: Option<Vec<i64>>,
    pub devices: Option<Devices>,
    /// The [`super::Revocations::revocation_disabled_key`] of a source's account that an administrator has disabled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disabled_key: Option<String>,
    /// Whether its user has deleted it, which deletes its files too.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_deleted_files: bool,
}

/// The devices that can log in or are notified, and those that are kept out.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Devices {
    /// The ids of the device passwords.
    pub passwords: Vec<i64>,
    /// `first_seen` of the clients that have a login token.
    pub tokens: Vec<i64>,
    /// `device` of the push registrations.
    pub push: Vec<i64>,
    /// The latest clients that were logged out and have not returned.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub logouts: Vec<Logout>,
}

/// The part of a [`crate::ClientLogout`] that refuses a saved password.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Logout {
    pub client: String,
    pub keys_fingerprint: i64,
    pub at: Timestamp,
}

/// What [`super::Revocations::revocation_apply`] has taken away. A text is the address or the name of what it concerns.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Revoked {
    ApiToken(String),
    Account(String),
    /// The host of a disabled account that the database lacks, and that its source would create again.
    LaterAccount(String),
    Password(String),
    Devices(String),
    /// `of` is the account or the host that it is for.
    Link {
        id: String,
        of: String,
    },
    /// The link has fewer uses left.
    LinkUses {
        id: String,
        of: String,
    },
    Hook(String),
    Component(String),
    Host(String),
    /// A host, and the keys of its options that were made stricter.
    HostOptions(String, Vec<String>),
    Group {
        account: String,
        group: String,
    },
    /// A shared group was hidden from some who saw it.
    Viewers(String),
    /// The account, or else the host, of files that were deleted again.
    Files(String),
    /// A destroyed room was closed.
    Room(String),
    /// The address of a room that the database lacks was reserved.
    LostRoom(String),
    RoomSettings {
        room: String,
        has_new_password: bool,
    },
    RoomSubject(String),
    /// `before` and `now` are affiliations.
    Member {
        room: String,
        jid: String,
        before: String,
        now: String,
    },
    Muted {
        room: String,
        jid: String,
    },
    /// A pubsub affiliation was lowered, or a subscription was ended.
    Affiliate {
        service: String,
        node: String,
        jid: String,
    },
    Blocks(String),
    Contacts(String),
    /// An account whose bookmarks of rooms that it has left no longer join.
    Bookmarks(String),
    /// The arguments of `eider user` that name whose contact policy was made stricter.
    Policy(String),
    /// An account whose trust was lowered.
    Trust(String),
    /// The service and the name of a pubsub node whose access rules were made stricter.
    Node(String, String),
    /// The service and the name of a pubsub node that was deleted again.
    DeletedNode(String, String),
    /// The same for a node whose items were deleted again.
    DeletedItems(String, String),
    /// An account, and the field of its profile that was cleared again.
    Profile(String, &'static str),
    /// The id of a report that was closed again.
    Report(String),
    Admin {
        account: String,
        host: String,
    },
}
