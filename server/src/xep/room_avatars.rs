//! XEP-0486: MUC Avatars

use eider_xmpp::ns;

use crate::config::Feature;
use crate::spec::{Component, Spec, Status, Target};

/// Declares support for XEP-0486.
pub const SPEC: Spec = Spec {
    number: 486,
    name: "MUC Avatars",
    version: "0.1.0",
    status: Status::Complete,
    note: "",
    features: &[(Target::Component(Component::Rooms), ns::VCARD)],
    switch: Some(Feature::Rooms),
};
