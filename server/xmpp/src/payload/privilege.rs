//! XEP-0356: Privileged Entity

use crate::element::Element;
use crate::ns;
use crate::payload::forwarding;
use crate::stanza::Stanza;

/// The permissions announced to an entity. Types are `get`, `set` or `both`.
#[derive(Debug, Default)]
pub struct Permissions<'a> {
    /// The type of access to rosters, and whether roster changes are pushed.
    pub roster: Option<(&'a str, bool)>,
    /// Whether the entity may send messages on behalf of users.
    pub message: bool,
    /// Whether it receives presence.
    pub presence: bool,
    /// Namespaces of requests, each with its type.
    pub iq: Vec<(&'a str, &'a str)>,
}

impl Permissions<'_> {
    /// `<privilege/>`, or `None` if there are no permissions.
    pub fn to_element(&self) -> Option<Element> {
        let perm =
            |access: &'static str| Element::new("perm", ns::PRIVILEGE).with_attr("access", access);
        let mut perms = Vec::new();
        if let Some((kind, push)) = self.roster {
            let push = if push { "true" } else { "false" };
            perms.push(
                perm("roster")
                    .with_attr("type", kind)
                    .with_attr("push", push),
            );
        }
        if self.message {
            perms.push(perm("message").with_attr("type", "outgoing"));
        }
        if !self.iq.is_empty() {
            let namespaces = self.iq.iter().map(|(namespace, kind)| {
                Element::new("namespace", ns::PRIVILEGE)
                    .with_attr("ns", *namespace)
                    .with_attr("type", *kind)
            });
            perms.push(perm("iq").with_children(namespaces));
        }
        if self.presence {
            perms.push(perm("presence").with_attr("type", "managed_entity"));
        }
        let privilege = Element::new("privilege", ns::PRIVILEGE);
        (!perms.is_empty()).then(|| privilege.with_children(perms))
    }
}

/// §5.3: unwraps the message that the entity wants to send on behalf of a user.
pub fn message(of: &Stanza) -> Option<Stanza> {
    let privilege = of.child("privilege", ns::PRIVILEGE)?;
    let (message, _) = forwarding::read(privilege.child("forwarded", ns::FORWARD)?)?;
    (message.name() == "message").then(|| Stanza::from_element(message))
}

/// §6.3: unwraps the request in `<privileged_iq/>`, which the entity wants to send on behalf of a user.
pub fn request(privileged: &Element) -> Option<Stanza> {
    let mut children = privileged.children();
    let iq = children.next().filter(|iq| iq.is("iq", ns::CLIENT))?;
    children.next().is_none().then(|| Stanza::from_element(iq))
}

/// §6.3: wraps the response to a privileged request for the entity.
pub fn answer(reply: &Stanza) -> Element {
    let forwarded = Element::new("forwarded", ns::FORWARD).with_child(reply.element());
    Element::new("privilege", ns::PRIVILEGE).with_child(forwarded)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn permissions_are_those_of_the_specification() {
        assert!(Permissions::default().to_element().is_none());
        let all = Permissions {
            roster: Some(("both", true)),
            message: true,
            presence: true,
            iq: vec![("http://jabber.org/protocol/pubsub", "set")],
        };
        let expected = "<privilege xmlns='urn:xmpp:privilege:2'><perm access='roster' type='both' push='true'/>\
                        <perm access='message' type='outgoing'/>\
                        <perm access='iq'><namespace ns='http://jabber.org/protocol/pubsub' type='set'/></perm>\
                        <perm access='presence' type='managed_entity'/></privilege>";
        let found = all.to_element().expect("some");
        assert_eq!(found, Element::parse(expected).expect("well-formed"));
    }

    #[test]
    fn only_one_stanza_of_the_right_kind_counts() {
        let of = |inner: &str| {
            let xml = format!(
                "<message><privilege xmlns='urn:xmpp:privilege:2'><forwarded xmlns='urn:xmpp:forward:0'>{inner}\
                 </forwarded></privilege></message>"
            );
            message(&Stanza::parse_stored(xml.into()).expect("well-formed"))
        };
        assert!(of("<message xmlns='jabber:client' id='1'/>").is_some());
        assert!(of("<message id='1'/>").is_none());
        assert!(of("<presence xmlns='jabber:client'/>").is_none());
        let wrapped = |inner: &str| {
            let xml =
                format!("<privileged_iq xmlns='urn:xmpp:privilege:2'>{inner}</privileged_iq>");
            request(&Element::parse(&xml).expect("well-formed"))
        };
        let iq = "<iq xmlns='jabber:client' id='1'/>";
        assert!(wrapped(iq).is_some());
        assert!(wrapped(&iq.repeat(2)).is_none());
        assert!(wrapped("<iq id='1'/>").is_none());
        assert!(wrapped("").is_none());
    }
}
