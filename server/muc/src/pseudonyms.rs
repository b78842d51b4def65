//! What an occupant can read of the account behind a nickname, if the room hides addresses from her: only the avatar.
//!
//! Anything else would identify the account. Its OMEMO keys, for example, are the same as those that its address returns.

use eider_xmpp::element::Element;
use eider_xmpp::ns;

/// Whether a vCard or pubsub request may be for the avatar.
pub(crate) fn may_ask(query: &Element) -> bool {
    let is_for_avatar = |child: &Element| {
        let node = child.attr("node");
        child.is("items", ns::PUBSUB) && matches!(node, Some(ns::AVATAR_DATA | ns::AVATAR_METADATA))
    };
    query.ns() == ns::VCARD
        || (query.first_child().is_some() && query.children().all(is_for_avatar))
}

/// An answer without the other fields of a vCard, and without the publishers of items.
pub(crate) fn avatar_of(answer: &Element) -> Option<Element> {
    if answer.is("vCard", ns::VCARD) {
        let mut card = answer.clone();
        card.retain_children(|field| field.is("PHOTO", ns::VCARD));
        return Some(card);
    }

    let items = answer.child("items", ns::PUBSUB)?;
    let anonymous = items.children().cloned().map(|mut item| {
        item.remove_attr("publisher");
        item
    });
    let items = Element::new("items", ns::PUBSUB)
        .with_attr_opt("node", items.attr("node"))
        .with_children(anonymous);
    Some(Element::new("pubsub", ns::PUBSUB).with_child(items))
}
