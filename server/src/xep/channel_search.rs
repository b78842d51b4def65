//! XEP-0433: Extended Channel Search, over the public rooms of a group chat service.

use eider_xmpp::ns;

use crate::config::Feature;
use crate::spec::{Component, Spec, Status, Target};

/// Declares support for XEP-0433.
pub const SPEC: Spec = Spec {
    number: 433,
    name: "Extended Channel Search",
    version: "0.1.0",
    status: Status::Complete,
    note: "one request searches up to 10,000 public rooms",
    features: &[(Target::Component(Component::Rooms), ns::CHANNEL_SEARCH)],
    switch: Some(Feature::Rooms),
};
