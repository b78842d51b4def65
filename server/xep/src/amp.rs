//! XEP-0079: Advanced Message Processing. The rules are applied in `core/src/messages/pipeline/amp.rs`.

use eider_xmpp::ns;
use eider_xmpp::payload::disco::{Identity, Info};

use crate::{Spec, Status, Target};

pub const SPEC: Spec = Spec {
    number: 79,
    name: "Advanced Message Processing",
    version: "1.2",
    status: Status::Partial,
    note: "rules are passed to a remote server without asking whether it supports them; rooms ignore them",
    // The specification lists actions and conditions on a node only, but Smack looks for them on the host itself.
    features: &[
        (Target::Server, ns::AMP),
        (
            Target::Server,
            "http://jabber.org/protocol/amp?action=alert",
        ),
        (Target::Server, "http://jabber.org/protocol/amp?action=drop"),
        (
            Target::Server,
            "http://jabber.org/protocol/amp?action=error",
        ),
        (
            Target::Server,
            "http://jabber.org/protocol/amp?action=notify",
        ),
        (
            Target::Server,
            "http://jabber.org/protocol/amp?condition=deliver",
        ),
        (
            Target::Server,
            "http://jabber.org/protocol/amp?condition=expire-at",
        ),
        (
            Target::Server,
            "http://jabber.org/protocol/amp?condition=match-resource",
        ),
    ],
    switch: None,
};

/// The service discovery node that lists the supported actions and conditions (§2.1.1).
pub fn info() -> Info {
    let features = SPEC.features.iter().map(|(_, feature)| (*feature).into());
    Info {
        node: Some(ns::AMP.to_owned()),
        identities: vec![Identity::new("server", "im")],
        features: features.collect(),
        forms: Vec::new(),
    }
}
