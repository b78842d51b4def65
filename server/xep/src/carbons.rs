//! XEP-0280: Message Carbons

use eider_config::Feature;
use eider_xmpp::ns;

use crate::{Access, Handler, Route, Spec, Status, Target};

pub(crate) const SPEC: Spec = Spec {
    number: 280,
    name: "Message Carbons",
    version: "1.0.1",
    status: Status::Complete,
    note: "including urn:xmpp:carbons:rules:0",
    features: &[
        (Target::Server, ns::CARBONS),
        (Target::Server, ns::CARBONS_RULES),
        (Target::Server, ns::EIDER_CARBONS),
    ],
    switch: Some(Feature::Carbons),
};

/// The routes for enabling and disabling carbons (XEP-0280 §4, §5).
pub fn routes() -> Vec<Route> {
    let route = |name, wanted: bool| Route {
        target: Target::Account,
        ns: ns::CARBONS,
        name,
        access: Access::Own,
        switch: Some(Feature::Carbons),
        handler: Handler::at_once(move |request| {
            let session = request.own_session()?;
            session.set_own_carbons(request.payload.has("own", ns::EIDER_CARBONS));
            session.set_carbons(wanted);
            Ok(None)
        }),
    };
    vec![route("enable", true), route("disable", false)]
}
