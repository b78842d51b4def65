//! XEP-0430: Inbox, the list of an account's conversations.

use std::sync::Arc;

use bytes::Bytes;
use eider_config::Feature;
use eider_core::conversations::{Conversation, Conversations};
use eider_core::messages::stanza_ids::imported_time;
use eider_core::sessions::SessionHandle;
use eider_core::sessions::mailbox::Delivery;
use eider_storage::{ArchivedRow, Error};
use eider_xmpp::element::Element;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::ns;
use eider_xmpp::payload::delay::Delay;
use eider_xmpp::payload::{forwarding, rsm};
use eider_xmpp::stanza::{Stanza, attribute};

use crate::archive::Archives;
use crate::{Access, Answer, Request, Route, Spec, Status, Target, handler, storage_error};

pub(crate) const SPEC: Spec = Spec {
    number: 430,
    name: "Inbox",
    version: "0.2.0",
    status: Status::Complete,
    note: "",
    features: &[(Target::Account, ns::INBOX)],
    switch: Some(Feature::Archive),
};

/// The most conversations in one response.
const PAGE_MAX: usize = 500;

/// Answers requests for the conversation list.
pub struct Inbox {
    /// Computes the list.
    pub conversations: Conversations,
    /// A request counts towards the account's concurrent archive queries.
    pub archives: Arc<Archives>,
}

fn bad_request(text: impl Into<String>) -> StanzaError {
    StanzaError::new(StanzaCondition::BadRequest).text(text.into())
}

fn flag(inbox: &Element, name: &str, default: bool) -> Result<bool, StanzaError> {
    match inbox.attr(name) {
        None => Ok(default),
        Some("true" | "1") => Ok(true),
        Some("false" | "0") => Ok(false),
        Some(_) => Err(bad_request(format!("{name} must be true or false"))),
    }
}

/// The `<fin/>` element with the totals of the whole list.
fn totals(list: &[Conversation]) -> Element {
    let unread = list.iter().map(|one| one.unread).filter(|count| *count > 0);
    Element::new("fin", ns::INBOX)
        .with_attr("total", list.len().to_string())
        .with_attr("unread", unread.clone().count().to_string())
        .with_attr("all-unread", unread.sum::<u32>().to_string())
}

/// The error for an address that is not in the list. An incomplete list may have it later.
fn unknown_anchor(is_incomplete: bool) -> StanzaError {
    if is_incomplete {
        storage_error(&Error::Unavailable("the list is incomplete".into()))
    } else {
        StanzaError::new(StanzaCondition::ItemNotFound)
    }
}

impl Inbox {
    /// The route for `<inbox/>`.
    pub fn route(self) -> Route {
        Route {
            target: Target::Account,
            ns: ns::INBOX,
            name: "inbox",
            access: Access::Own,
            switch: Some(Feature::Archive),
            handler: handler(&Arc::new(self), |this, request| async move {
                this.answer(request).await
            }),
        }
    }

    async fn answer(&self, request: Request) -> Answer {
        let session = request.own_session()?;
        let account = session
            .account
            .ok_or_else(|| StanzaError::new(StanzaCondition::ServiceUnavailable))?;
        if request.set {
            return Err(bad_request("the request must have the type get"));
        }
        let is_unread_only = flag(&request.payload, "unread-only", false)?;
        let id = request.stanza.id().unwrap_or_default();
        let query_id = flag(&request.payload, "messages", true)?.then_some(&*id);
        let paging = request
            .payload
            .child("set", ns::RSM)
            .map(rsm::Request::parse)
            .transpose();
        let paging = paging
            .map_err(|error| bad_request(error.to_string()))?
            .unwrap_or_default();

        let limiter = self
            .archives
            .limiter(account, request.config.archive.queries_per_account);
        let _turn = limiter.acquire().await;
        let list = self
            .conversations
            .list(&request.config, account, session.bare.as_str());
        let listed = list.await.map_err(|error| storage_error(&error))?;
        let mut list = listed.items;
        let mut fin = totals(&list);
        list.retain(|one| one.unread > 0 || !is_unread_only);
        let cut = paging.page_of(&list, PAGE_MAX, |one| &one.with);
        let (range, _) = cut.ok_or_else(|| unknown_anchor(listed.is_incomplete))?;

        // A page that is too large must keep the entries next to its anchor.
        let mut page = list[range].to_vec();
        if paging.is_backwards() {
            page.reverse();
        }
        let rows = self.conversations.latest_messages(&page).await;
        let rows = rows.map_err(|error| storage_error(&error))?;
        let mut page: Vec<_> = page.iter().zip(rows.items).collect();
        if paging.is_backwards() {
            page.reverse();
        }
        for (conversation, row) in &page {
            let entry = row
                .as_ref()
                .and_then(|row| self.entry(session, conversation, row, query_id));
            if let Some(entry) = entry {
                let _ = session.mailbox.push(Delivery::answer(entry));
            }
        }
        let ends = page.first().zip(page.last());
        let mut set = rsm::Page {
            ends: ends.map(|(first, last)| (first.0.with.as_str(), last.0.with.as_str())),
            index: ends.and_then(|(first, _)| list.iter().position(|one| one == first.0)),
            count: Some(list.len()),
        };
        if listed.is_incomplete || rows.is_incomplete {
            // The specification has no way to say this. The totals are left out, and the attribute is that of XEP-0313.
            fin = Element::new("fin", ns::INBOX).with_attr("complete", "false");
            set.index = None;
            set.count = None;
        }
        Ok(Some(fin.with_child(set.to_element())))
    }

    /// §3.1: the message for one conversation. It includes the latest message if there is a `query_id`.
    fn entry(
        &self,
        session: &SessionHandle,
        conversation: &Conversation,
        row: &ArchivedRow,
        query_id: Option<&str>,
    ) -> Option<Stanza> {
        let Conversation {
            with,
            owner,
            unread,
            ..
        } = conversation;
        let archive = if session.account == Some(*owner) {
            session.bare.as_str()
        } else {
            with.as_str()
        };
        let stored = Stanza::parse_stored(row.bytes.clone()).ok()?;
        let stanza_id = self.conversations.ids.of(*owner, archive, row.pos, &stored);
        let id = attribute("id", &stanza_id);
        let mut xml = format!(
            "<message{}{}><entry xmlns='{}' unread='{unread}'{}{id}/>",
            attribute("from", session.bare.as_str()),
            attribute("to", session.full.as_str()),
            ns::INBOX,
            attribute("jid", with),
        );
        if let Some(query_id) = query_id {
            let imported = row
                .pos
                .is_imported()
                .then(|| imported_time(&stored, archive));
            let delay = Delay::new(imported.flatten().unwrap_or(row.at.0), session.bare.clone());
            xml.extend([
                "<result xmlns='",
                ns::MAM,
                "'",
                &attribute("queryid", query_id),
                &id,
                ">",
            ]);
            forwarding::write(&mut xml, &stored, Some(&delay));
            xml.push_str("</result>");
        }
        xml.push_str("</message>");
        Stanza::parse_stored(Bytes::from(xml)).ok()
    }
}
