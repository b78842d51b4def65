//! Builds the child elements of a message from the arguments of `message-send`.

use eider_xmpp::element::Element;
use eider_xmpp::ns;
use eider_xmpp::payload::visible::{is_only_chat_state, notification_hint};
use eider_xmpp::stanza::Stanza;

use super::MessageSend;
use crate::acting;
use crate::operations::data;
use crate::protocol::{Failure, FailureKind};

const ID_BYTES_MAX: usize = 256;
/// The longest name or media type of a file.
const DETAIL_CHARACTERS_MAX: usize = 255;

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
    fn describes_attachment(&self) -> bool {
        self.attachment_name.is_some()
            || self.attachment_type.is_some()
            || self.attachment_size.is_some()
    }

    /// XEP-0385: the details of the attached file, if there are any. With XEP-0447, Dino 0.5 would ignore the file's link.
    fn attachment_details(&self) -> Result<Option<Element>, Failure> {
        if !self.describes_attachment() {
            return Ok(None);
        }
        let Some(url) = &self.attachment else {
            let what = "attachment_name, attachment_type and attachment_size need an attachment";
            return Err(invalid(what.to_owned()));
        };

        let size = self.attachment_size.map(|bytes| bytes.to_string());
        let mut file = Element::new("file", ns::JINGLE_FILE);
        for (name, value) in [
            ("name", &self.attachment_name),
            ("media-type", &self.attachment_type),
            ("size", &size),
        ] {
            let Some(value) = value else { continue };
            if value.chars().count() > DETAIL_CHARACTERS_MAX {
                return Err(invalid(format!(
                    "the name or type of an attachment can have at most {DETAIL_CHARACTERS_MAX} characters"
                )));
            }
            file.push(Element::new(name, ns::JINGLE_FILE).with_text(value));
        }

        let reference = || Element::new("reference", ns::REFERENCE).with_attr("type", "data");
        let source = reference().with_attr("uri", url.as_str());
        let sharing = Element::new("media-sharing", ns::MEDIA_SHARING)
            .with_child(file)
            .with_child(Element::new("sources", ns::MEDIA_SHARING).with_child(source));
        Ok(Some(reference().with_child(sharing)))
    }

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
        content.extend(self.attachment_details()?);
        if let Some(object) = &self.data {
            content.push(Element::new("json", ns::JSON).with_text(data::to_text(object)));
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
