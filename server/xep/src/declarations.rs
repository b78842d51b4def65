//! Declares the specifications that have no handler here, such as those for group chats, login and sessions.

use eider_config::Feature;
use eider_core::spec::{Component, Spec, Status, Target};
use eider_xmpp::ns;

const ROOM_SERVICE: Target = Target::Component(Component::Rooms);

pub const ROOMS: Spec = Spec {
    number: 45,
    name: "Multi-User Chat",
    version: "1.35.5",
    status: Status::Partial,
    note: "subject changes are not archived",
    features: &[
        (ROOM_SERVICE, ns::DISCO_INFO),
        (ROOM_SERVICE, ns::DISCO_ITEMS),
        (ROOM_SERVICE, ns::RSM),
        (ROOM_SERVICE, ns::MUC),
        (ROOM_SERVICE, ns::MUC_STABLE_ID),
    ],
    switch: Some(Feature::Rooms),
};

pub const ADMINISTRATION: Spec = Spec {
    number: 133,
    name: "Service Administration",
    version: "1.3.1",
    status: Status::Complete,
    note: "the blacklist, whitelist and administrators of a host in the configuration file are read-only",
    features: &[],
    switch: Some(Feature::Commands),
};

pub const OFFLINE: Spec = Spec {
    number: 160,
    name: "Best Practices for Handling Offline Messages",
    version: "1.0.1",
    status: Status::Complete,
    note: "",
    features: &[(Target::Server, "msgoffline")],
    switch: None,
};

pub const STREAM_MANAGEMENT: Spec = Spec {
    number: 198,
    name: "Stream Management",
    version: "1.6.3",
    status: Status::Complete,
    note: "",
    features: &[],
    switch: Some(Feature::StreamManagement),
};

pub const ROOM_INVITATIONS: Spec = Spec {
    number: 249,
    name: "Direct MUC Invitations",
    version: "1.2",
    status: Status::Complete,
    note: "",
    features: &[],
    switch: Some(Feature::Rooms),
};

pub const HATS: Spec = Spec {
    number: 317,
    name: "Hats",
    version: "0.3.1",
    status: Status::Complete,
    note: "",
    features: &[],
    switch: Some(Feature::Rooms),
};

pub const HINTS: Spec = Spec {
    number: 334,
    name: "Message Processing Hints",
    version: "0.4.1",
    status: Status::Complete,
    note: "",
    features: &[],
    switch: None,
};

pub const CLIENT_STATE: Spec = Spec {
    number: 352,
    name: "Client State Indication",
    version: "1.0.0",
    status: Status::Complete,
    note: "",
    features: &[],
    switch: Some(Feature::ClientState),
};

pub const BIND2: Spec = Spec {
    number: 386,
    name: "Bind 2",
    version: "1.1.0",
    status: Status::Complete,
    note: "offline messages that the client does not fetch from the archive are still delivered",
    features: &[],
    switch: None,
};

pub const SASL2: Spec = Spec {
    number: 388,
    name: "Extensible SASL Profile",
    version: "1.0.4",
    status: Status::Complete,
    note: "",
    features: &[],
    switch: None,
};

pub const SELF_PING: Spec = Spec {
    number: 410,
    name: "MUC Self-Ping (Schrödinger's Chat)",
    version: "1.1.0",
    status: Status::Complete,
    note: "",
    features: &[],
    switch: Some(Feature::Rooms),
};

pub const OCCUPANT_ID: Spec = Spec {
    number: 421,
    name: "Occupant identifiers for semi-anonymous MUCs",
    version: "1.0.1",
    status: Status::Complete,
    note: "a room's occupant ids change when its anonymity setting changes",
    features: &[(ROOM_SERVICE, ns::OCCUPANT_ID)],
    switch: Some(Feature::Rooms),
};

pub const RETRACTION: Spec = Spec {
    number: 424,
    name: "Message Retraction",
    version: "0.4.2",
    status: Status::Partial,
    note: "archives replace the message with a tombstone, except a private message from a room without occupant ids",
    features: &[],
    switch: None,
};

pub const MODERATION: Spec = Spec {
    number: 425,
    name: "Moderated Message Retraction",
    version: "0.3.0",
    status: Status::Complete,
    note: "rooms also support version 0.2 (urn:xmpp:message-moderate:0)",
    features: &[],
    switch: Some(Feature::Rooms),
};

pub const CHANNEL_SEARCH: Spec = Spec {
    number: 433,
    name: "Extended Channel Search",
    version: "0.1.0",
    status: Status::Complete,
    note: "one request searches up to 10,000 public rooms",
    features: &[(ROOM_SERVICE, ns::CHANNEL_SEARCH)],
    switch: Some(Feature::Rooms),
};

pub const MENTIONS: Spec = Spec {
    number: 452,
    name: "MUC Mention Notifications",
    version: "0.2.2",
    status: Status::Complete,
    note: "a reserved nickname in the message text also counts as a mention",
    features: &[(ROOM_SERVICE, ns::MENTIONS)],
    switch: Some(Feature::Rooms),
};

pub const SASL_UPGRADE: Spec = Spec {
    number: 480,
    name: "SASL Upgrade Tasks",
    version: "0.2.0",
    status: Status::Complete,
    note: "",
    features: &[],
    switch: None,
};

pub const FAST: Spec = Spec {
    number: 484,
    name: "Fast Authentication Streamlining Tokens",
    version: "0.2.0",
    status: Status::Complete,
    note: "without TLS early data",
    features: &[],
    switch: None,
};

pub const ROOM_AVATARS: Spec = Spec {
    number: 486,
    name: "MUC Avatars",
    version: "0.1.0",
    status: Status::Complete,
    note: "",
    features: &[(ROOM_SERVICE, ns::VCARD)],
    switch: Some(Feature::Rooms),
};

pub const OAUTH: Spec = Spec {
    number: 493,
    name: "OAuth Client Login",
    version: "0.1.1",
    status: Status::Partial,
    note: "with an external OpenID Connect provider; no scopes for account-only access",
    features: &[],
    switch: None,
};

pub const SLOW_MODE: Spec = Spec {
    number: 500,
    name: "MUC Slow Mode",
    version: "0.1.1",
    status: Status::Complete,
    note: "",
    features: &[],
    switch: Some(Feature::Rooms),
};
