//! Declares XEP-0045: Multi-User Chat and related specifications. The implementation is in `muc/`.

use eider_xmpp::ns;

use crate::config::Feature;
use crate::spec::{Component, Spec, Status, Target};

const TARGET: Target = Target::Component(Component::Rooms);

/// Declares support for XEP-0045.
pub const SPEC: Spec = Spec {
    number: 45,
    name: "Multi-User Chat",
    version: "1.35.5",
    status: Status::Partial,
    note: "subject changes are not archived",
    features: &[
        (TARGET, ns::DISCO_INFO),
        (TARGET, ns::DISCO_ITEMS),
        (TARGET, ns::RSM),
        (TARGET, ns::MUC),
        (TARGET, ns::MUC_STABLE_ID),
    ],
    switch: Some(Feature::Rooms),
};

/// XEP-0249.
pub const INVITATIONS_SPEC: Spec = Spec {
    number: 249,
    name: "Direct MUC Invitations",
    version: "1.2",
    status: Status::Complete,
    note: "",
    features: &[],
    switch: Some(Feature::Rooms),
};

/// XEP-0410.
pub const SELF_PING_SPEC: Spec = Spec {
    number: 410,
    name: "MUC Self-Ping (Schrödinger's Chat)",
    version: "1.1.0",
    status: Status::Complete,
    note: "",
    features: &[],
    switch: Some(Feature::Rooms),
};

/// XEP-0421.
pub const OCCUPANT_ID_SPEC: Spec = Spec {
    number: 421,
    name: "Occupant identifiers for semi-anonymous MUCs",
    version: "1.0.1",
    status: Status::Complete,
    note: "a room's occupant ids change when its anonymity setting changes",
    features: &[(TARGET, ns::OCCUPANT_ID)],
    switch: Some(Feature::Rooms),
};
