//! XEP-0355: Namespace Delegation

use crate::element::Element;
use crate::error::StanzaError;
use crate::ns;
use crate::payload::forwarding;
use crate::stanza::{IqType, Stanza};

/// Announces the namespaces delegated to an entity, each with the attributes that a payload must have.
pub fn announcement<'a>(delegated: impl Iterator<Item = (&'a str, &'a [String])>) -> Element {
    let delegated = delegated.map(|(namespace, attributes)| {
        let attributes = attributes.iter();
        let attributes = attributes
            .map(|name| Element::new("attribute", ns::DELEGATION).with_attr("name", name.as_str()));
        Element::new("delegated", ns::DELEGATION)
            .with_attr("namespace", namespace)
            .with_children(attributes)
    });
    Element::new("delegation", ns::DELEGATION).with_children(delegated)
}

/// §4.3: wraps a request for the entity to which its namespace is delegated.
pub fn forward(request: &Stanza) -> Element {
    let forwarded = Element::new("forwarded", ns::FORWARD).with_child(request.element());
    Element::new("delegation", ns::DELEGATION).with_child(forwarded)
}

/// §4.3: unwraps the payload or error in the entity's `reply`. Returns `None` if it does not contain a response to `request`.
///
/// A wrapped error, such as `item-not-found`, is a valid response. An unwrapped error means that the entity itself failed.
pub fn answer(request: &Stanza, reply: &Stanza) -> Option<Result<Option<Element>, StanzaError>> {
    let delegation = reply.child("delegation", ns::DELEGATION)?;
    let forwarded = delegation.child("forwarded", ns::FORWARD)?;
    let (iq, _) = forwarding::read(forwarded)?;
    let is_absent_or = |name, jid: Option<&str>| iq.attr(name).is_none() || iq.attr(name) == jid;
    let matches_request = reply.iq_type() == Ok(IqType::Result)
        && iq.name() == "iq"
        && iq.attr("id") == request.id().as_deref()
        && iq.attr("to") == request.from().map(|from| from.as_str())
        && is_absent_or("from", request.to().map(|to| to.as_str()));
    match iq.attr("type").filter(|_| matches_request)? {
        "result" => Some(Ok(iq.first_child().cloned())),
        "error" => Some(Err(StanzaError {
            // `by` would reveal the entity to which the request was delegated.
            by: None,
            ..StanzaError::from_element(iq.child("error", ns::CLIENT)?)
        })),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stanza(xml: &str) -> Stanza {
        Stanza::parse_stored(xml.to_owned().into()).expect("well-formed")
    }

    #[test]
    fn a_response_must_match_its_request() {
        let request = stanza("<iq type='get' id='1' from='a@b/c' to='a@b'><query xmlns='x'/></iq>");
        let forwarded = forward(&request).to_xml();
        assert!(
            forwarded.contains("<iq xmlns='jabber:client'"),
            "{forwarded}"
        );
        let reply = |iq: &str| {
            stanza(&format!(
                "<iq type='result' id='2'><delegation xmlns='urn:xmpp:delegation:2'>\
                 <forwarded xmlns='urn:xmpp:forward:0'>{iq}</forwarded></delegation></iq>"
            ))
        };
        let iq = "<iq xmlns='jabber:client' type='result' id='1' from='a@b' to='a@b/c'><query xmlns='x'/></iq>";
        let payload = answer(&request, &reply(iq)).expect("its answer");
        assert!(
            payload
                .expect("a result")
                .is_some_and(|payload| payload.is("query", "x"))
        );
        let without_from = iq.replace(" from='a@b'", "");
        assert!(answer(&request, &reply(&without_from)).is_some());
        for (is, other) in [
            ("id='1'", "id='2'"),
            ("to='a@b/c'", "to='a@b/d'"),
            (" to='a@b/c'", ""),
            ("from='a@b'", "from='d@b'"),
            ("'result'", "'error'"),
            ("jabber:client", "jabber:server"),
        ] {
            let wrong = iq.replace(is, other);
            assert!(answer(&request, &reply(&wrong)).is_none(), "{wrong}");
        }
    }
}
