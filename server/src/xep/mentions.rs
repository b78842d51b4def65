//! XEP-0452: MUC Mention Notifications. Rooms write them: `muc/mentions.rs`

use eider_xmpp::ns;

use crate::config::Feature;
use crate::spec::{Component, Spec, Status, Target};

/// See [`Spec`].
pub const SPEC: Spec = Spec {
    number: 452,
    name: "MUC Mention Notifications",
    version: "0.2.2",
    status: Status::Complete,
    note: "also for a nick in the text, where its account has reserved it",
    features: &[(Target::Component(Component::Rooms), ns::MENTIONS)],
    switch: Some(Feature::Rooms),
};
