//! XEP-0433: Extended Channel Search, over the public rooms of a group chat service.

use eider_xmpp::ns;

use crate::config::Feature;
use crate::spec::{Component, Spec, Status, Target};

/// Declares support for XEP-0433.
pub const SPEC: Spec = Spec {
    number: 433,
    name: "Extended Channel Search",
    version: "0.1.0",
    status: Status::Partial,
    note: "results are sorted by address and have no occupant counts",
    features: &[(Target::Component(Component::Rooms), ns::CHANNEL_SEARCH)],
    switch: Some(Feature::Rooms),
};
