//! Builds the child elements of a message from the arguments of `message-send`.

use eider_xmpp::element::Element;
use eider_xmpp::ns;
use eider_xmpp::payload::visible::{is_only_chat_state, notification_hint};
use eider_xmpp::stanza::Stanza;

use super::MessageSend;
use crate::acting;
use crate::protocol::{Failure, FailureKind};

const ID_BYTES_MAX: usize = 256;

fn invalid(what: String) -> Failure {
    Failure::new(FailureKind::Usage, what)
}

/// Whether clients rely on this element coming from the server or a room. The message is sent from a bare JID, as the server's
/// own are, so clients could not recognise a forged carbon copy, archive result or notification.
fn is_reserved(child: &Element) -> bool {
    match child.ns() {
        ns::DELAY
        | ns::DELAY_OLD
        | ns::INBOX
        | ns::MAM
        | ns::PUBSUB_EVENT
        | ns::PRIVILEGE
        | ns::EIDER_HOOK => true,
        ns::MUC
        | ns::MUC_USER
        | ns::OCCUPANT_ID
        | ns::HATS
        | ns::MENTIONS
        | ns::MODERATION
        | ns::MODERATION_0 => true,
        ns::CLIENT => !matches!(child.name(), "body" | "subject" | "thread"),
        ns::STANZA_ID => child.name() == "stanza-id",
        ns::CARBONS => child.name() != "private",
        ns::RETRACTION => child.name() != "retract" || child.has("moderated", ns::MODERATION),
        ns::FASTENING => child.has("moderated", ns::MODERATION_0),
        _ => false,
    }
}

impl MessageSend {
    pub(super) fn content(&self) -> Result<Vec<Element>, Failure> {
        let mut ids = [&self.id, &self.replace, &self.retract]
            .into_iter()
            .flatten();
        if ids.any(|id| id.is_empty() || id.len() > ID_BYTES_MAX) {
            return Err(invalid(format!(
                "a message id must have 1 to {ID_BYTES_MAX} bytes"
            )));
        }
        let custom = acting::elements(self.xml.as_deref().unwrap_or_default(), ns::CLIENT)?;
        if let Some(child) = custom.iter().find(|child| is_reserved(child)) {
            let what = format!(
                "<{} xmlns='{}'/> is reserved for the server",
                child.name(),
                child.ns()
            );
            return Err(invalid(what).hint("give your elements a namespace of your own"));
        }
        let mut content = Vec::new();
        if let Some(text) = Some(&self.body)
            .filter(|text| !text.is_empty())
            .or(self.attachment.as_ref())
        {
            content.push(Element::new("body", ns::CLIENT).with_text(text));
        }
        if let Some(url) = &self.attachment {
            content.push(
                Element::new("x", ns::OOB).with_child(Element::new("url", ns::OOB).with_text(url)),
            );
        }
        if let Some(id) = &self.retract {
            content.push(Element::new("retract", ns::RETRACTION).with_attr("id", id.as_str()));
        }
        content.extend(custom);
        if content.is_empty() {
            return Err(invalid("the message is empty".to_owned()));
        }
        if let Some(id) = &self.replace {
            content.push(Element::new("replace", ns::CORRECTION).with_attr("id", id.as_str()));
        }

        let message = Element::new("message", ns::CLIENT).with_children(content.clone());
        if is_only_chat_state(&Stanza::from_element(&message)) {
            return Ok(content);
        }

        // Archives skip a message that has only unknown elements, unless it asks to be stored.
        if !content
            .iter()
            .any(|child| child.is("body", ns::CLIENT) || child.ns() == ns::HINTS)
        {
            content.push(Element::new("store", ns::HINTS));
        }
        content.extend(self.notify.map(notification_hint));
        Ok(content)
    }
}
