//! The records that every reader emits, whichever server the data came from.
//!
//! Readers pass names and addresses on as they find them. The command prepares the owners' names (RFC 7622), and the server
//! validates everything else. XML is a complete element that declares its own namespace; for stanzas that is `jabber:client`. Times
//! are microseconds since 1970. Records may come in any order.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

/// The account or room that a record belongs to.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Owner {
    /// The account's host, or the room's service.
    pub host: String,
    /// The localpart. Empty for what belongs to the host or the service, such as a [`Record::Group`].
    pub name: String,
    pub is_room: bool,
}

impl Owner {
    pub fn account(name: &str, host: &str) -> Owner {
        Owner {
            host: host.to_owned(),
            name: name.to_owned(),
            is_room: false,
        }
    }

    pub fn room(name: &str, service: &str) -> Owner {
        Owner {
            is_room: true,
            ..Owner::account(name, service)
        }
    }

    /// The owner of shared groups.
    pub fn host(host: &str) -> Owner {
        Owner::account("", host)
    }

    /// The owner of the names of destroyed rooms.
    pub fn service(service: &str) -> Owner {
        Owner::room("", service)
    }
}

/// One thing that an account, a room or a host has. A later record replaces an earlier one with the same [`Record::key`].
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Record {
    /// Several of these for one account are merged. Without one, the account's other records are skipped.
    Account(Account),
    Contact(Contact),
    /// A contact to which shared groups contribute, from Eider's own export. It never reaches the server: the staging area
    /// replaces it with `own` if all of `groups` are imported, and otherwise with `merged`.
    SharedContact {
        merged: Contact,
        /// `None` if only the groups list the contact.
        own: Option<Contact>,
        groups: Vec<String>,
        /// Those of `groups` that come from a directory. An export lacks them, so they count as imported if the host has one too.
        from_directory: Vec<String>,
    },
    /// A subscription request that the account has not answered, with the `presence` if it was kept.
    Request {
        from: String,
        xml: Option<String>,
    },
    /// The `vCard` element (XEP-0054) of an account or a room.
    VCard {
        xml: String,
    },
    /// One child of XEP-0049's `query`.
    Private {
        name: String,
        namespace: String,
        xml: String,
    },
    /// A PEP node. Items without such a record get a node that only the owner can read. A host's nodes and items are those of
    /// its pubsub service: see [`Sink::pubsub_service`](crate::Sink::pubsub_service).
    Node(Node),
    Item(Item),
    /// One entry of the block list (XEP-0191).
    Blocked {
        jid: String,
    },
    /// A `list` element in `jabber:iq:privacy` (XEP-0016).
    PrivacyList {
        name: String,
        is_default: bool,
        xml: String,
    },
    /// XEP-0441. `default` is `always`, `never` or `roster`.
    ArchivePreferences {
        default: String,
        always: Vec<String>,
        never: Vec<String>,
    },
    /// XEP-0012.
    LastActivity {
        at: i64,
        status: String,
    },
    /// A room's settings. Without this record, the room's other records are skipped.
    Room(Room),
    Affiliation(Affiliation),
    /// A message in the archive of an account or a room.
    Archived(Message),
    /// A message that waits for the account. It may also be in the archive, with the same id.
    Offline(Message),
    Upload(Upload),
    HeldName(HeldName),
    /// A shared group. Several of these with one name are merged. `members` are localparts.
    Group {
        name: String,
        members: Vec<String>,
        viewers: Viewers,
        /// The address of its room.
        room: Option<String>,
    },
    DirectoryGroup(DirectoryGroup),
    /// An Eider-specific setting of an account or a room, from Eider's own export. The value is JSON.
    Setting {
        name: String,
        value: String,
    },
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Account {
    /// The password never reaches the server: see [`crate::passwords::replace_with_keys`].
    pub password: Option<String>,
    pub keys: Vec<Keys>,
    pub disabled: bool,
    pub created_at: Option<i64>,
}

/// The settings of a shared group whose members come from the host's directory. Only Eider's own export has it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct DirectoryGroup {
    pub name: String,
    /// The permanent id of its entry in the directory.
    pub entry_id: Option<String>,
    pub viewers: Viewers,
    /// The address of its room.
    pub room: Option<String>,
}

/// Who sees a shared group apart from its members.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Viewers {
    /// The id by which other groups refer to this one.
    pub id: String,
    /// The ids of the groups whose members see it.
    pub groups: Vec<String>,
    pub everybody: bool,
}

/// The start of the name of a host's [`Record::Setting`] with a default contact policy, as commands write it. The rest is the
/// name of a shared group, or empty for the host's own default.
pub const DEFAULT_POLICY: &str = "default-policy ";
/// The [`Record::Setting`] with the contact policy that an account has from a group or its host.
pub const INHERITED_POLICY: &str = "inherited-contact-policy";
/// The [`Record::Setting`] with what shared groups have given an account in their rooms.
pub const GROUP_ROOMS: &str = "group-rooms";

impl Account {
    pub fn has_credentials(&self) -> bool {
        self.password.is_some() || !self.keys.is_empty()
    }
}

/// SCRAM keys (RFC 5802 §3), as raw bytes. [`crate::values::key`] decodes them from the text that servers store.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Keys {
    pub hash: Hash,
    pub salt: Vec<u8>,
    pub iterations: u32,
    pub stored_key: Vec<u8>,
    pub server_key: Vec<u8>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Hash {
    Sha1,
    Sha256,
    Sha512,
}

impl Hash {
    /// The hash whose keys have this many bytes.
    pub fn of_length(bytes: usize) -> Option<Hash> {
        match bytes {
            20 => Some(Hash::Sha1),
            32 => Some(Hash::Sha256),
            64 => Some(Hash::Sha512),
            _ => None,
        }
    }
}

/// A roster item.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Contact {
    pub jid: String,
    pub name: Option<String>,
    pub groups: Vec<String>,
    /// The account receives the contact's presence.
    pub to: bool,
    /// The contact receives the account's presence.
    pub from: bool,
    /// The account's own request is unanswered.
    pub ask: bool,
    /// RFC 6121 §3.4: the account has approved the contact's subscription in advance.
    pub approved: bool,
}

/// The values of a configuration form by field name, for example `pubsub#access_model` or `muc#roomconfig_membersonly`.
/// Booleans are `1` and `0`. Readers state the old server's defaults too, since a missing field gets Eider's default.
pub type Fields = BTreeMap<String, Vec<String>>;

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Node {
    pub node: String,
    /// XEP-0060 §16.4.4. An unknown access model is passed on; the server then lets only the owner read.
    pub config: Fields,
    /// Pairs of a JID and an affiliation as XEP-0060 spells it, without the account of a PEP node.
    pub affiliations: Vec<(String, String)>,
    /// The JIDs with an explicit subscription.
    pub subscribers: Vec<String>,
    /// The subscriptions of each JID. In a pubsub service, they replace `subscribers`. In PEP, they are only those that are
    /// pending or have options or an expiry.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub subscriptions: BTreeMap<String, Vec<Subscription>>,
    /// In a pubsub service, the bare JIDs of up to 100 publishers of its items. The staging area adds them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub posters: Vec<String>,
}

/// The field of [`Node::config`] with the parent of a pubsub service's node (XEP-0248). The parent's record comes first.
pub const NODE_PARENT: &str = "pubsub#collection";
/// The field with the owner whose roster gives access to a pubsub service's node.
pub const NODE_ROSTER: &str = "{urn:eider:export:0}roster-of";

/// A subscription to a node.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Subscription {
    pub subid: String,
    /// As XEP-0060 spells it.
    pub state: String,
    /// JSON as Eider stores it, or empty.
    pub options: String,
    pub ends_at: Option<i64>,
}

/// An item of a node.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Item {
    pub node: String,
    pub id: String,
    pub publisher: Option<String>,
    pub at: Option<i64>,
    /// The payload; empty if there is none.
    pub xml: String,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Room {
    /// XEP-0045 §16.5.3.
    pub config: Fields,
    pub subject: Option<Subject>,
    pub created_at: Option<i64>,
    #[serde(default)]
    pub past: PrivatePast,
}

/// The parts of an opened room that outsiders do not read. Eider's own export has it; other readers call
/// [`Sink::private_past`](crate::Sink::private_past).
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct PrivatePast {
    /// The time of the last message before the room was opened.
    pub private_until: Option<i64>,
    /// The time of the last message before its public log was turned on.
    pub unlogged_until: Option<i64>,
    pub has_private_subject: bool,
    pub has_private_data: bool,
    /// Whether all that the old server has is only for members. The server remembers this for later passes.
    #[serde(default)]
    pub is_withheld: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Subject {
    pub text: String,
    /// The nick of the occupant who set it.
    pub nick: Option<String>,
    pub at: Option<i64>,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Affiliation {
    pub jid: String,
    /// `owner`, `admin`, `member` or `outcast`, or `none` for a subscriber.
    pub affiliation: String,
    /// The nodes of a subscription (MUC/Sub), separated by spaces.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nodes: Option<String>,
    /// The reserved nick.
    pub nick: Option<String>,
    pub reason: Option<String>,
    /// The time of the last message before the membership or subscription began. Only Eider's own export has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hidden_until: Option<i64>,
}

/// Messages are stored in the order of their times, and those with equal times in the order in which they were read.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Message {
    /// The stanza-id that clients know (XEP-0359).
    pub id: Option<String>,
    pub at: i64,
    /// In an account's archive, the other party. In a room's, the sender's real JID, if it is known.
    pub peer: Option<String>,
    /// Whether its room hid the sender even from moderators. `peer` then only serves to leave out erased accounts, and is not stored.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_anonymous: bool,
    /// Replaces `peer` if the room's `whois` may have changed since. It is a field of its own, because a cluster
    /// member of 0.6.0 would show a `peer` to everybody.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hidden_sender: Option<String>,
    /// The `message`. In a room's archive, its `from` is the occupant's address in the room.
    pub xml: String,
}

impl Message {
    /// Whether the old server has recorded the time. If it has not, `at` is 0.
    pub fn is_dated(&self) -> bool {
        self.at != 0
    }

    /// The real JID behind a room's message, whoever may see it.
    pub fn sender(&self) -> Option<&str> {
        self.hidden_sender.as_deref().or(self.peer.as_deref())
    }
}

/// An uploaded file (XEP-0363).
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Upload {
    /// The path of its old URL, not percent-encoded, for example `/file_share/SLOT/photo.jpg`.
    pub url_path: String,
    pub name: String,
    pub content_type: Option<String>,
    pub size: u64,
    pub at: i64,
    /// The file, as returned by [`crate::files::inside`].
    pub file: PathBuf,
    /// XEP-0363 §5: `profile`, `permanent` or `ephemeral`, unless it is for a message.
    pub purpose: Option<String>,
    /// When an ephemeral file expires.
    pub expires_at: Option<i64>,
    /// The name of the removed account that has sent it. Such a record belongs to the host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub former_owner: Option<String>,
}

/// What keeps others from taking the name of a removed account or a destroyed room.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum HeldName {
    Account {
        name: String,
        removed_at: Option<i64>,
    },
    /// `address` is that of the room that replaces it.
    Room {
        name: String,
        until: i64,
        address: Option<String>,
    },
    /// A salt in base64. Eider's own export knows the names of removed accounts only as salted hashes.
    Salt(String),
    /// The time of an event, such as the removal, in the life of the name with this hash.
    Hashed { kind: String, hash: String, at: i64 },
}

/// The kinds of records, in the order in which they are stored. Each is a row of the import report.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    Account,
    Room,
    Affiliation,
    Contact,
    Request,
    #[serde(rename = "vcard")]
    VCard,
    Private,
    Node,
    Item,
    Blocked,
    PrivacyList,
    ArchivePreferences,
    LastActivity,
    Setting,
    Archived,
    Offline,
    Upload,
    HeldName,
    Group,
    /// Data that has no record, or that could not be read far enough to tell.
    Other,
}

impl Kind {
    /// In the order of declaration, so that `kind as usize` is an index.
    pub const ALL: [Kind; 20] = [
        Kind::Account,
        Kind::Room,
        Kind::Affiliation,
        Kind::Contact,
        Kind::Request,
        Kind::VCard,
        Kind::Private,
        Kind::Node,
        Kind::Item,
        Kind::Blocked,
        Kind::PrivacyList,
        Kind::ArchivePreferences,
        Kind::LastActivity,
        Kind::Setting,
        Kind::Archived,
        Kind::Offline,
        Kind::Upload,
        Kind::HeldName,
        Kind::Group,
        Kind::Other,
    ];

    /// The plural that the report prints.
    pub fn label(self) -> &'static str {
        match self {
            Kind::Account => "accounts",
            Kind::Room => "rooms",
            Kind::Affiliation => "room affiliations",
            Kind::Contact => "contacts",
            Kind::Request => "subscription requests",
            Kind::VCard => "vCards",
            Kind::Private => "private XML",
            Kind::Node => "PEP or pubsub nodes",
            Kind::Item => "PEP or pubsub items",
            Kind::Blocked => "blocked addresses",
            Kind::PrivacyList => "privacy lists",
            Kind::ArchivePreferences => "archive preferences",
            Kind::LastActivity => "last activity",
            Kind::Setting => "settings",
            Kind::Archived => "archived messages",
            Kind::Offline => "offline messages",
            Kind::Upload => "uploads",
            Kind::HeldName => "held names",
            Kind::Group => "shared groups",
            Kind::Other => "other data",
        }
    }
}

impl Record {
    pub fn kind(&self) -> Kind {
        match self {
            Record::Account(_) => Kind::Account,
            Record::Contact(_) | Record::SharedContact { .. } => Kind::Contact,
            Record::Request { .. } => Kind::Request,
            Record::VCard { .. } => Kind::VCard,
            Record::Private { .. } => Kind::Private,
            Record::Node(_) => Kind::Node,
            Record::Item(_) => Kind::Item,
            Record::Blocked { .. } => Kind::Blocked,
            Record::PrivacyList { .. } => Kind::PrivacyList,
            Record::ArchivePreferences { .. } => Kind::ArchivePreferences,
            Record::LastActivity { .. } => Kind::LastActivity,
            Record::Room(_) => Kind::Room,
            Record::Affiliation(_) => Kind::Affiliation,
            Record::Archived(_) => Kind::Archived,
            Record::Offline(_) => Kind::Offline,
            Record::Upload(_) => Kind::Upload,
            Record::HeldName(_) => Kind::HeldName,
            Record::Group { .. } | Record::DirectoryGroup(_) => Kind::Group,
            Record::Setting { .. } => Kind::Setting,
        }
    }

    /// What identifies the record among those of its owner and kind. `None` for a message without an id.
    pub fn key(&self) -> Option<String> {
        Some(match self {
            Record::Account(_)
            | Record::Room(_)
            | Record::VCard { .. }
            | Record::ArchivePreferences { .. }
            | Record::LastActivity { .. } => String::new(),
            Record::Contact(Contact { jid: key, .. })
            | Record::Affiliation(Affiliation { jid: key, .. })
            | Record::Node(Node { node: key, .. })
            | Record::Request { from: key, .. }
            | Record::Blocked { jid: key }
            | Record::PrivacyList { name: key, .. }
            | Record::Setting { name: key, .. }
            | Record::HeldName(
                HeldName::Account { name: key, .. } | HeldName::Room { name: key, .. },
            )
            | Record::DirectoryGroup(DirectoryGroup { name: key, .. })
            | Record::Group { name: key, .. } => key.clone(),
            // No localpart contains a `/`.
            Record::HeldName(HeldName::Salt(salt)) => format!("/{salt}"),
            Record::HeldName(HeldName::Hashed { kind, hash, .. }) => format!("{kind}/{hash}"),
            Record::SharedContact { merged, .. } => merged.jid.clone(),
            Record::Private {
                name, namespace, ..
            } => format!("{name} {namespace}"),
            Record::Item(item) => format!("{}\n{}", item.node, item.id),
            Record::Archived(message) | Record::Offline(message) => return message.id.clone(),
            Record::Upload(upload) => upload.url_path.clone(),
        })
    }
}
