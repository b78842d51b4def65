//! XEP-0092: Software Version

use eider_config::Feature;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::ns;
use eider_xmpp::payload::version;

use crate::{Access, Handler, Route, Spec, Status, Target};

pub(crate) const SPEC: Spec = Spec {
    number: 92,
    name: "Software Version",
    version: "1.1",
    status: Status::Complete,
    note: "the operating system is not disclosed",
    features: &[(Target::Server, ns::VERSION)],
    switch: Some(Feature::Version),
};

pub const NAME: &str = "Eider";

/// The route that answers with the server's name and version.
pub fn routes() -> Vec<Route> {
    vec![Route {
        target: Target::Server,
        ns: ns::VERSION,
        name: "query",
        access: Access::Anyone,
        switch: Some(Feature::Version),
        handler: Handler::at_once(|request| {
            if request.set {
                return Err(StanzaError::new(StanzaCondition::NotAllowed));
            }
            Ok(Some(version::result(NAME, env!("CARGO_PKG_VERSION"), None)))
        }),
    }]
}
