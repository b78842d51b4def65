//! XEP-0045: Multi-User Chat, and what stands beside it. Rooms themselves are in `component/muc`

use eider_xmpp::ns;

use crate::config::Feature;
use crate::spec::{Component, Spec, Status, Target};

const TARGET: Target = Target::Component(Component::Rooms);

/// See [`Spec`].
pub const SPEC: Spec = Spec {
    number: 45,
    name: "Multi-User Chat",
    version: "1.35.5",
    status: Status::Partial,
    note: "changes of the subject are not archived",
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
    note: "a room's ids change when its anonymity changes",
    features: &[(TARGET, ns::OCCUPANT_ID)],
    switch: Some(Feature::Rooms),
};
