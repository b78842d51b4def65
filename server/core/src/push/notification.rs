//! Builds the notification that an app server gets (XEP-0357).
//!
//! The app server must not learn the sender or the text. If the device has registered a key (Tigase's extension, which the app
//! Siskin uses), they are sent as encrypted JSON. Otherwise the notification is a data form that has only a placeholder.

use aws_lc_rs::aead::{AES_128_GCM, Aad, RandomizedNonceKey};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use eider_config::push_services::PushTexts;
use eider_storage::Timestamp;
use eider_xmpp::element::Element;
use eider_xmpp::ns;
use eider_xmpp::payload::data_forms::{Field, FieldKind, Form, FormKind};
use eider_xmpp::payload::push::{Enable, Encryption};
use eider_xmpp::payload::visible::Visible;
use serde::Serialize;

use super::summary::{Summary, describe};

/// Stands in for the text. App servers treat a notification without a body as unimportant, and phones may then delay it.
const PLACEHOLDER: &str = "New message";
/// The encrypted text for a subscription request.
const CONTACT_REQUEST: &str = "Contact request";

/// The JSON object of `tigase:push:encrypt:0`. `nickname` is set for a group chat. `sid` (the id of the call) and `media` are set
/// only for a call that should ring.
#[derive(Serialize)]
struct Payload<'a> {
    unread: u32,
    sender: &'a str,
    #[serde(rename = "type")]
    kind: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    message: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    nickname: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    sid: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    media: Option<&'a [String]>,
}

/// The `<notification/>` for a device (XEP-0357 §7). `settings` is the request with which the device enabled push, and `summary`
/// describes the event.
pub(super) fn build(settings: &Enable, summary: &Summary, now: Timestamp) -> Element {
    let encrypted = settings.encryption.as_ref().and_then(|encryption| {
        // A call rings only if the device has asked for that, and the caller may still be waiting. Otherwise it is announced like
        // a message.
        let rings = settings.rings && summary.is_ringing(now);
        let text = describe(
            summary.text.clone(),
            summary.message.attachment,
            &PushTexts::default(),
        );
        encrypt(encryption, payload(summary, text.as_deref(), rings))
    });
    let priority = Element::new("priority", ns::TIGASE_PRIORITY).with_text("high");
    Element::new("notification", ns::PUSH)
        .with_child(encrypted.unwrap_or_else(|| form(summary)))
        .with_children(settings.wants_priority.then_some(priority))
}

/// The unencrypted form. Its count and text are constants, so it reveals only that there is something to show.
fn form(summary: &Summary) -> Element {
    let field = |var, value| Field::new(var, FieldKind::TextSingle).value(value);
    let form = Form::typed(FormKind::Submit, ns::PUSH_SUMMARY);
    // A silent event has nothing to show, and only wakes the app, for example to resume its session. It gets no text.
    if summary.silent.is_some() {
        return form.to_element();
    }
    form.with(field("message-count", "1"))
        .with(field("last-message-body", PLACEHOLDER))
        .to_element()
}

/// The content to encrypt, which describes a chat message, a group chat message, a contact request or a ringing call.
fn payload<'a>(summary: &'a Summary, text: Option<&'a str>, rings: bool) -> Payload<'a> {
    let mut payload = Payload {
        unread: 1,
        sender: summary.sender.bare_str(),
        kind: "chat",
        message: Some(text.unwrap_or(PLACEHOLDER)),
        nickname: None,
        sid: None,
        media: None,
    };
    if summary.is_group {
        // The sender is an occupant's address, whose resource is the nickname.
        (payload.kind, payload.nickname) = ("groupchat", summary.sender.resource());
    } else if summary.kind == Visible::ContactRequest {
        // Prosody sends the type "subscribe", but Siskin's notification extension crashes on a type that it does not know.
        payload.message = Some(CONTACT_REQUEST);
    } else if let Some(proposal) = summary.proposal.as_ref().filter(|_| rings) {
        (payload.kind, payload.message) = ("call", None);
        // Use the full JID, because the phone must answer the calling resource.
        payload.sender = summary.sender.as_str();
        payload.sid = Some(proposal.id.as_str());
        payload.media = Some(proposal.media.as_slice());
    }
    payload
}

/// Encrypts a payload, and shortens its text until the result fits the device's limit.
fn encrypt(encryption: &Encryption, mut payload: Payload<'_>) -> Option<Element> {
    let mut bytes = serde_json::to_vec(&payload).ok()?;
    // The limit applies to the Base64 form of the ciphertext, which includes the authentication tag.
    let encoded_size = |bytes: &[u8]| (bytes.len() + AES_128_GCM.tag_len()).div_ceil(3) * 4;
    while let Some(max) = encryption.max_bytes
        && encoded_size(&bytes) > max
        && let Some(text) = payload.message.filter(|text| !text.is_empty())
    {
        payload.message = Some(&text[..text.floor_char_boundary(text.len() * 3 / 4)]);
        bytes = serde_json::to_vec(&payload).ok()?;
    }
    let key = RandomizedNonceKey::new(&AES_128_GCM, &encryption.key).ok()?;
    let nonce = key
        .seal_in_place_append_tag(Aad::empty(), &mut bytes)
        .ok()?;
    let encrypted = Element::new("encrypted", ns::TIGASE_ENCRYPT)
        .with_attr("iv", BASE64.encode(nonce.as_ref()))
        .with_attr_opt("type", payload.sid.map(|_| "voip"));
    Some(encrypted.with_text(BASE64.encode(bytes)))
}

#[cfg(test)]
mod tests {
    use aws_lc_rs::aead::Nonce;
    use eider_xmpp::jid::Jid;
    use serde_json::{Value, json};

    use super::super::summary::Proposal;
    use super::*;

    const KEY: [u8; 16] = [7; 16];

    /// Builds a notification, and returns its encrypted size and its decrypted payload.
    fn read(summary: &Summary, now: Timestamp) -> (usize, Value) {
        let request = format!(
            "<enable xmlns='urn:xmpp:push:0' jid='push.example'><jingle xmlns='tigase:push:jingle:0'/>\
             <encrypt xmlns='tigase:push:encrypt:0' alg='aes-128-gcm' max-size='200'>{}</encrypt></enable>",
            BASE64.encode(KEY)
        );
        let settings = Enable::parse(&Element::parse(request).unwrap()).unwrap();
        let notification = build(&settings, summary, now);
        assert_eq!(notification.children().count(), 1);
        let encrypted = notification.child("encrypted", ns::TIGASE_ENCRYPT).unwrap();
        let iv = BASE64.decode(encrypted.attr("iv").unwrap()).unwrap();
        let nonce = Nonce::try_assume_unique_for_key(&iv).unwrap();
        let mut bytes = BASE64.decode(encrypted.text()).unwrap();
        let key = RandomizedNonceKey::new(&AES_128_GCM, &KEY).unwrap();
        let plain = key.open_in_place(nonce, Aad::empty(), &mut bytes).unwrap();
        (
            encrypted.text().len(),
            serde_json::from_slice(plain).unwrap(),
        )
    }

    fn summary(kind: Visible) -> Summary {
        Summary {
            at: 0,
            kind,
            sender: Jid::parse("a@b/c").unwrap(),
            is_group: false,
            text: None,
            proposal: None,
            silent: None,
            message: Default::default(),
        }
    }

    #[test]
    fn a_text_is_shortened_to_the_limit_of_the_device() {
        let mut message = summary(Visible::Message);
        message.text = Some("\u{e4}".repeat(255));
        let (size, payload) = read(&message, Timestamp(0));
        assert!(size <= 200, "{size}");
        assert_eq!(payload["sender"], "a@b");
        assert!(payload["message"].as_str().unwrap().starts_with('\u{e4}'));
    }

    #[test]
    fn a_contact_request_has_a_type_that_siskin_knows() {
        let expected =
            json!({"unread": 1, "sender": "a@b", "type": "chat", "message": "Contact request"});
        let request = summary(Visible::ContactRequest);
        assert_eq!(read(&request, Timestamp(0)).1, expected);
    }

    #[test]
    fn a_call_rings_only_while_it_is_recent() {
        let mut call = summary(Visible::Call);
        call.proposal = Some(Proposal {
            id: "1".to_owned(),
            media: vec!["audio".to_owned()],
        });
        let ringing =
            json!({"unread": 1, "sender": "a@b/c", "type": "call", "sid": "1", "media": ["audio"]});
        assert_eq!(read(&call, Timestamp(0)).1, ringing);
        assert_eq!(read(&call, Timestamp(61_000_000)).1["type"], "chat");
    }
}
