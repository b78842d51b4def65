//! XEP-0452: MUC Mention Notifications. The implementation is in `muc/mentions.rs`.

use eider_xmpp::ns;

use crate::config::Feature;
use crate::spec::{Component, Spec, Status, Target};

/// Declares support for XEP-0452.
pub const SPEC: Spec = Spec {
    number: 452,
    name: "MUC Mention Notifications",
    version: "0.2.2",
    status: Status::Complete,
    note: "a reserved nickname in the message text also counts as a mention",
    features: &[(Target::Component(Component::Rooms), ns::MENTIONS)],
    switch: Some(Feature::Rooms),
};
