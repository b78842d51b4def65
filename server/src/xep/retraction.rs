//! XEP-0424: Message Retraction, and XEP-0425: Moderated Message Retraction. Both are implemented in `muc/`.

use crate::config::Feature;
use crate::spec::{Spec, Status};

/// Declares support for XEP-0424.
pub const SPEC: Spec = Spec {
    number: 424,
    name: "Message Retraction",
    version: "0.4.2",
    status: Status::Partial,
    note: "room archives replace the message with a tombstone; account archives keep both the message and its retraction",
    features: &[],
    switch: None,
};

/// XEP-0425.
pub const MODERATION_SPEC: Spec = Spec {
    number: 425,
    name: "Moderated Message Retraction",
    version: "0.3.0",
    status: Status::Complete,
    note: "rooms also support version 0.2 (urn:xmpp:message-moderate:0)",
    features: &[],
    switch: Some(Feature::Rooms),
};
