//! XEP-0215: External Service Discovery. Tells clients of the STUN and TURN servers, with credentials.

use std::sync::Arc;

use eider_net::calls::{Calls, Endpoint, relay_name};
use eider_xmpp::element::Element;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::ns;
use eider_xmpp::payload::external_services::Service;

use crate::{Access, Answer, Handler, Request, Route, Spec, Status, Target};

pub(crate) const SPEC: Spec = Spec {
    number: 215,
    name: "External Service Discovery",
    version: "1.0.0",
    status: Status::Complete,
    note: "STUN and TURN, if `[calls]` is configured.",
    features: &[(Target::Server, ns::EXTERNAL_SERVICES)],
    switch: None,
};

/// The routes for listing the services and for requesting credentials.
pub fn routes(calls: &Arc<Calls>) -> Vec<Route> {
    let route = |name, answer: fn(&Calls, &Request) -> Answer| {
        let calls = calls.clone();
        Route {
            target: Target::Server,
            ns: ns::EXTERNAL_SERVICES,
            name,
            access: Access::Anyone,
            switch: None,
            handler: Handler::at_once(move |request| {
                check(&request)?;
                answer(&calls, &request)
            }),
        }
    };
    vec![
        route("services", services),
        route("credentials", credentials),
    ]
}

fn check(request: &Request) -> Result<(), StanzaError> {
    if !request.config.calls.is_on() {
        return Err(StanzaError::new(StanzaCondition::ServiceUnavailable));
    }
    if request.session.is_none() || request.from.domain() != request.host().name {
        let text = "Only users of this host can use its STUN and TURN servers";
        return Err(StanzaError::new(StanzaCondition::Forbidden).text(text));
    }
    if request.set {
        Err(StanzaError::new(StanzaCondition::NotAllowed))
    } else {
        Ok(())
    }
}

/// Adds credentials to a service. `None` for an anonymous user, whose use of the relay could not be limited.
fn with_credentials(calls: &Calls, request: &Request, service: Service<'_>) -> Option<Element> {
    let account = relay_name(request.session.as_ref()?.account?);
    let config = &request.config;
    let (issued, expiry) = calls.credentials(config, &account, config.calls.credential_seconds)?;
    Some(service.restricted(&issued.username, &issued.password, expiry))
}

/// §3.1, §3.2: lists all STUN and TURN servers, or those of the requested type.
fn services(calls: &Calls, request: &Request) -> Answer {
    let wanted = request.payload.attr("type");
    let endpoints = calls.endpoints(
        &request.config,
        &request.host().name,
        request.from.bare_str(),
    );
    let all = endpoints.iter().flat_map(services_of);
    let selected = all.filter(|service| wanted.is_none_or(|kind| kind == service.kind));
    let listed = selected.filter_map(|service| match service.kind {
        "stun" => Some(service.element()),
        _ => with_credentials(calls, request, service),
    });
    let result = Element::new("services", ns::EXTERNAL_SERVICES).with_attr_opt("type", wanted);
    Ok(Some(result.with_children(listed)))
}

/// The entries for one server, in the order of preference.
fn services_of(endpoint: &Endpoint) -> impl Iterator<Item = Service<'_>> {
    let relay_port = |port: Option<u16>| port.filter(|_| endpoint.relays);
    let all = [
        ("stun", "udp", Some(endpoint.port)),
        ("turn", "udp", relay_port(Some(endpoint.port))),
        ("turn", "tcp", relay_port(Some(endpoint.port))),
        ("turns", "tcp", relay_port(endpoint.tls_port)),
    ];
    let open = all.into_iter().filter(|(.., port)| port.is_some());
    open.map(|(kind, transport, port)| Service {
        kind,
        host: &endpoint.host,
        port,
        transport: Some(transport),
    })
}

/// §3.3: issues credentials for one service. Any host name is accepted: Monal caches the list, and its call stalls if an entry
/// gets no credentials, even the entry of a cluster member that has since been replaced.
fn credentials(calls: &Calls, request: &Request) -> Answer {
    let service = request.payload.child("service", ns::EXTERNAL_SERVICES);
    let Some(service) = service.and_then(Service::parse) else {
        let text = "The request needs a service with a host and a type";
        return Err(StanzaError::new(StanzaCondition::BadRequest).text(text));
    };
    if !["turn", "turns", "stun"].contains(&service.kind) {
        return Err(StanzaError::new(StanzaCondition::ItemNotFound));
    }
    let service = with_credentials(calls, request, service).ok_or_else(|| {
        StanzaError::new(StanzaCondition::Forbidden)
            .text("Only registered accounts can use the TURN server")
    })?;
    Ok(Some(
        Element::new("credentials", ns::EXTERNAL_SERVICES).with_child(service),
    ))
}
