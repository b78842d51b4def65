//! XEP-0494: Client Access Management. Users list and revoke the clients of their account.

use eider_core::account::clients::{Client, Clients};
use eider_xmpp::element::Element;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::{datetime, ns};

use crate::{Access, Answer, Request, Route, Spec, Status, Target, handler, storage_error};

pub(crate) const SPEC: Spec = Spec {
    number: 494,
    name: "Client Access Management",
    version: "0.1.0",
    status: Status::Partial,
    note: "`password-reset-required` is returned only for a client without a token",
    features: &[(Target::Account, ns::CLIENT_ACCESS)],
    switch: None,
};

/// The routes for `<list/>` and `<revoke/>`.
pub fn routes(clients: &Clients) -> Vec<Route> {
    let route = |name| Route {
        target: Target::Account,
        ns: ns::CLIENT_ACCESS,
        name,
        access: Access::Own,
        switch: None,
        handler: handler(clients, answer),
    };
    vec![route("list"), route("revoke")]
}

async fn answer(clients: Clients, request: Request) -> Answer {
    let account = &request.own_session()?.bare;
    match (
        request.payload.name(),
        request.set,
        request.payload.attr("id"),
    ) {
        ("list", false, _) => {
            let all = clients
                .list(account)
                .await
                .map_err(|error| storage_error(&error))?;
            Ok(Some(
                element("clients").with_children(all.iter().map(client)),
            ))
        }
        ("revoke", true, Some(id)) => match clients
            .revoke(account, id)
            .await
            .map_err(|error| storage_error(&error))?
        {
            // Its credential is revoked: a FAST token (XEP-0484), or a device password, generated for one app.
            Some(client) if client.has_token || !client.may_have_password() => Ok(None),
            // XEP-0494 §3.2: the client was disconnected, but it still knows the account's password.
            Some(_) => Err(StanzaError {
                application: Some(Box::new(element("password-reset-required"))),
                ..StanzaError::new(StanzaCondition::ServiceUnavailable)
            }),
            None => Err(StanzaError::new(StanzaCondition::ItemNotFound)),
        },
        _ => Err(StanzaError::new(StanzaCondition::BadRequest)),
    }
}

fn element(name: &'static str) -> Element {
    Element::new(name, ns::CLIENT_ACCESS)
}

/// XEP-0494 §3.1: the `<client/>` element that describes one client.
fn client(client: &Client) -> Element {
    let time = |name, micros| element(name).with_text(datetime::format_seconds(micros));
    let text = |name, text: Option<&String>| text.map(|text| element(name).with_text(text));
    let auth = element("auth")
        .with_child(element("password"))
        .with_children(client.has_token.then(|| element("fast")));
    // Without SASL2, the resource is the only hint at the software.
    let software = client.software.as_ref().or(client.resource.as_ref());
    let agent = element("user-agent")
        .with_children(text("software", software))
        .with_children(text("device", client.device.as_ref()));
    element("client")
        .with_attr("connected", client.connected.to_string())
        .with_attr("id", client.id.as_str())
        .with_attr(
            "type",
            if client.is_password {
                "access"
            } else {
                "session"
            },
        )
        .with_child(time("first-seen", client.first_seen))
        .with_child(time("last-seen", client.last_seen))
        .with_child(auth)
        .with_child(element("permission").with_attr("status", "unrestricted"))
        .with_child(agent)
}
