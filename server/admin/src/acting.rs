//! Sends stanzas on behalf of an account, for operations that do what a client could do itself, such as editing a roster. Such an
//! operation runs on the account's home.

use eider_base::errors::may_have_taken_effect;
use eider_core::messages::refusals::Reason;
use eider_storage::Timestamp;
use eider_xmpp::element::Element;
use eider_xmpp::error::StanzaCondition;
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::stanza::Stanza;

use crate::operations::Context;
use crate::protocol::{Failure, FailureKind};

/// Parses any address.
///
/// # Errors
/// `Usage` if it is not valid.
pub fn address(text: &str) -> Result<Jid, Failure> {
    Jid::parse(text).map_err(|_| {
        let what = format!("\"{text}\" is not a valid address");
        Failure::new(FailureKind::Usage, what)
    })
}

/// Parses a sequence of elements, which are in `namespace` unless they declare their own.
///
/// # Errors
/// `Usage` if the XML is not well-formed.
pub fn elements(xml: &str, namespace: &str) -> Result<Vec<Element>, Failure> {
    let wrapper = Element::parse(format!("<x xmlns='{namespace}'>{xml}</x>"));
    let wrapper = wrapper.map_err(|error| {
        let what = format!("cannot parse the XML: {error}");
        Failure::new(FailureKind::Usage, what)
    })?;
    Ok(wrapper.children().cloned().collect())
}

/// Like [`elements`], for exactly one element.
///
/// # Errors
/// `Usage` if the text is anything else.
pub fn element(xml: &str, namespace: &str) -> Result<Element, Failure> {
    let mut children = elements(xml, namespace)?.into_iter();
    match (children.next(), children.next()) {
        (Some(element), None) => Ok(element),
        _ => Err(Failure::new(
            FailureKind::Usage,
            "the XML must be exactly one element",
        )),
    }
}

/// The address of an account that exists and is enabled.
///
/// # Errors
/// If there is no such account, it is disabled, or the query fails.
pub async fn account(context: &Context, text: &str) -> Result<BareJid, Failure> {
    // This is called for its side effect: it creates an account that only the host's account source knows so far.
    any_account(context, text).await?;
    context
        .commands
        .enabled_account(text, &context.config)
        .await
}

/// The address of an account that exists, even if it is disabled. If only the host's account source knows the user, the account is
/// created first.
///
/// # Errors
/// If there is no such account, or the query fails.
pub async fn any_account(context: &Context, text: &str) -> Result<BareJid, Failure> {
    let account = context.account(text)?;
    context.ensure_account(&account).await?;
    Ok(address(&account.jid())?.bare())
}

/// Sends a stanza from the account `sender`, and waits until it is stored or answered.
///
/// # Errors
/// If the stanza is too large or is refused.
pub async fn send(context: &Context, sender: &BareJid, stanza: Element) -> Result<(), Failure> {
    send_again(context, sender, stanza, None).await
}

/// Like [`send`], for a message that may be a retry. If `repeated` is set, an earlier attempt may have sent the same message at
/// or after that time. If it did, the message is not sent a second time.
///
/// # Errors
/// If the stanza is too large or is refused.
pub async fn send_again(
    context: &Context,
    sender: &BareJid,
    stanza: Element,
    repeated: Option<Timestamp>,
) -> Result<(), Failure> {
    let stanza = Stanza::from_element(&stanza.with_attr("from", sender.as_str()));
    let limit = context.config.limits.stanza_bytes as usize;
    if stanza.as_bytes().len() > limit {
        let what = format!("the stanza would be larger than limits.stanza_bytes, which is {limit}");
        return Err(Failure::new(FailureKind::Usage, what));
    }
    let live = context.live()?;
    let sent = live.actor.act(sender, &stanza, repeated).await;
    sent.map_err(|error| {
        let refusals = &live.accounts.cache.refusals;
        refusals.record(sender.as_str(), &stanza, Some(&error), Reason::Unstated);

        let kind = match error.condition {
            StanzaCondition::ItemNotFound => FailureKind::NotFound,
            _ if may_have_taken_effect(&error) => FailureKind::OutcomeUnknown,
            StanzaCondition::ResourceConstraint | StanzaCondition::InternalServerError => {
                FailureKind::Database
            }
            _ => FailureKind::Failed,
        };
        Failure::new(kind, format!("the server returned the error {error}"))
    })
}

/// Sends an IQ request of type `set`, and waits for its result.
///
/// # Errors
/// If the request is too large or is refused.
pub async fn set(
    context: &Context,
    sender: &BareJid,
    to: &BareJid,
    payload: Element,
) -> Result<(), Failure> {
    let request = Element::new("iq", ns::CLIENT)
        .with_attr("type", "set")
        .with_attr("id", "operation")
        .with_attr("to", to.as_str())
        .with_child(payload);
    send(context, sender, request).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn xml_must_be_one_element() {
        assert!(
            element(" <a/>\n", "urn:example")
                .unwrap()
                .is("a", "urn:example")
        );
        for xml in ["", "text", "<a>", "<a/><b/>"] {
            assert!(element(xml, "urn:example").is_err(), "{xml}");
        }
    }
}
