//! Two requests that do nothing on a bound session. The session request of old clients (RFC 3921 §3) gets an empty result, and
//! a second bind (RFC 6120 §7.6.2.2) is refused.

use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::ns;

use crate::{Access, Handler, Route, Target};

/// The routes for both requests, addressed to the server or without an address.
pub fn routes() -> Vec<Route> {
    let mut routes = Vec::new();
    for target in [Target::Server, Target::Account] {
        routes.push(route(target, ns::SESSION, "session", None));
        routes.push(route(
            target,
            ns::BIND,
            "bind",
            Some(StanzaCondition::NotAllowed),
        ));
    }
    routes
}

fn route(
    target: Target,
    ns: &'static str,
    name: &'static str,
    refusal: Option<StanzaCondition>,
) -> Route {
    Route {
        target,
        ns,
        name,
        access: Access::Own,
        switch: None,
        handler: match refusal {
            Some(condition) => Handler::at_once(move |_| Err(StanzaError::new(condition))),
            None => Handler::Empty,
        },
    }
}
