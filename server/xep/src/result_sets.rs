//! XEP-0059: Result Set Management, for paging through lists that are in memory.

use eider_xmpp::element::Element;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::ns;
use eider_xmpp::payload::rsm;

use crate::{Answer, Request, Spec, Status, Target};

pub const SPEC: Spec = Spec {
    number: 59,
    name: "Result Set Management",
    version: "1.0",
    status: Status::Complete,
    note: "",
    features: &[(Target::Server, ns::RSM), (Target::Account, ns::RSM)],
    switch: None,
};

fn id(item: &Element) -> &str {
    item.attr("node").or(item.attr("jid")).unwrap_or_default()
}

/// The requested page of the service discovery `<item/>`s in `query`. Items are identified by their node, or else by their JID.
///
/// # Errors
/// `bad-request` for a malformed `<set/>`, and `item-not-found` if the item that it names is gone.
pub fn page(query: Element, request: &Request) -> Answer {
    let Some(set) = request.payload.child("set", ns::RSM) else {
        return Ok(Some(query));
    };
    let paging = rsm::Request::parse(set);
    let paging = paging.map_err(|_| StanzaError::new(StanzaCondition::BadRequest))?;
    let items: Vec<&Element> = query.children().collect();
    let (range, set) = paging
        .page_of(&items, usize::MAX, |item| id(item))
        .ok_or_else(|| StanzaError::new(StanzaCondition::ItemNotFound))?;
    let shown = items[range].iter().map(|item| (*item).clone());
    let page = Element::new("query", ns::DISCO_ITEMS)
        .with_attr_opt("node", query.attr("node"))
        .with_children(shown)
        .with_child(set.to_element());
    Ok(Some(page))
}
