//! The list with all groups, which a client requests with the attribute `groups='all'`. Each room of the account then has an
//! entry that says how the account takes part, even if it has no message. XEP-0430 has no such entries.

use std::collections::HashSet;

use eider_core::account::cache::CachedAccount;
use eider_core::added_by::AddedBy;
use eider_core::conversations::{Conversation, Group, Listed};
use eider_storage::{ArchivedRow, Position};
use eider_xmpp::element::Element;
use eider_xmpp::error::StanzaError;
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::stanza::{Fragment, Stanza};

use super::Inbox;
use crate::{Request, storage_error};

pub(super) fn is_requested(element: &Element) -> bool {
    element.attr("groups") == Some("all")
}

/// Repeats the attribute in a result, which an older server does not.
pub(super) fn confirm(result: Element, has_all_groups: bool) -> Element {
    result.with_attr_opt("groups", has_all_groups.then_some("all"))
}

pub(super) fn element(conversation: &Conversation, group: &Group) -> Element {
    let membership = match group.subscribed_as {
        Some(_) => "subscriber",
        None => "member",
    };
    let added_by = group.added_by.map(|origin| match origin {
        AddedBy::Operator => "operator",
        AddedBy::User => "user",
    });
    let flag = |is_set: bool| is_set.then_some("true");
    let mut element = Element::new("group", ns::EIDER_CONVERSATIONS)
        .with_attr("membership", membership)
        .with_attr_opt("nick", group.subscribed_as.as_deref())
        .with_attr_opt("added-by", added_by)
        .with_attr_opt("open", flag(!conversation.is_members_only))
        .with_attr_opt("anonymous", flag(group.senders_after.is_none()))
        .with_attr_opt("unarchived", flag(!group.has_archive));
    if !group.data.is_empty() {
        element.push(Element::new("json", ns::JSON).with_text(&group.data));
    }
    element
}

/// Whether every member of a room may see the real sender of a row. It is false outside the list with all groups.
pub(super) fn shows_sender(conversation: &Conversation, position: Position) -> bool {
    let group = conversation.group.as_ref();
    let boundary = group.and_then(|group| group.senders_after);
    boundary.is_some_and(|boundary| position > boundary)
}

/// Adds the real sender to a room's latest message, if every member may see it, or if it is the account itself.
pub(super) fn with_sender(
    message: Stanza,
    row: &ArchivedRow,
    conversation: &Conversation,
    account: &BareJid,
) -> Stanza {
    let is_own = conversation.group.is_some() && row.peer == account.as_str();
    if !is_own && !shows_sender(conversation, conversation.latest) {
        return message;
    }

    let item = Element::new("item", ns::MUC_USER).with_attr("jid", row.peer.as_str());
    let sender = Fragment::new(&Element::new("x", ns::MUC_USER).with_child(item));
    message.rewrite().append(&sender).build()
}

impl Inbox {
    /// Computes the list that a client shows, or `only` some entries. With all groups, the session gets reports about their changes
    /// from now on.
    pub(super) async fn list(
        &self,
        request: &Request,
        account: &CachedAccount,
        only: Option<&HashSet<String>>,
        has_all_groups: bool,
    ) -> Result<Listed<Conversation>, StanzaError> {
        let service = &self.conversations;
        if has_all_groups {
            request.own_session()?.set_follows_groups();
        }
        let listing = if let Some(addresses) = only {
            service.select(&request.config, account, addresses, has_all_groups)
        } else if has_all_groups {
            service.list_with_groups(&request.config, account, account.states())
        } else {
            service.list(&request.config, account, account.states())
        };
        let mut listed = listing.await.map_err(|error| storage_error(&error))?;
        listed
            .items
            .retain(|one| one.group.is_some() || !one.state.is_deleted);
        Ok(listed)
    }
}
