//! RFC 6121 §2.1.6: builds roster items and pushes.

use std::fmt::Display;

use eider_storage::{RosterChange, RosterItem};
use eider_xmpp::element::Element;
use eider_xmpp::payload::roster::{ItemView, query};

use super::contacts::state_of;

pub(crate) fn item_element(item: &RosterItem) -> Element {
    let view = ItemView {
        jid: &item.jid,
        name: item.name.as_deref(),
        subscription: state_of(item, false).as_str(),
        ask: item.ask,
        approved: item.approved,
        groups: &item.groups,
    };
    view.to_element()
}

pub(crate) fn removed(jid: &str) -> Element {
    let view = ItemView {
        jid,
        name: None,
        subscription: "remove",
        ask: false,
        approved: false,
        groups: &[],
    };
    view.to_element()
}

pub(super) fn push(version: i64, item: Element) -> Element {
    query(Some(&version.to_string()), [item])
}

/// A push for a roster with shared contacts. These have no history, so a client with this version gets the whole roster.
pub(crate) fn shared_push(version: impl Display, item: &RosterItem) -> Element {
    let element = if item.hidden {
        removed(&item.jid)
    } else {
        item_element(item)
    };
    query(Some(&format!("push-{version}")), [element])
}

/// One interim push (RFC 6121 §2.6.3).
pub(super) fn interim(change: &RosterChange) -> Option<Element> {
    match change {
        RosterChange::Set(item) if item.hidden => None,
        RosterChange::Set(item) => Some(push(item.version, item_element(item))),
        RosterChange::Removed { jid, version } => Some(push(*version, removed(jid))),
    }
}
