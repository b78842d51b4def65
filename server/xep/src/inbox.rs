//! XEP-0430: Inbox, the list of an account's conversations.
//!
//! A conversation is a chat with a contact, or a room. Each is sent as one message, and the IQ result then has the totals. This
//! inbox is unrelated to a session's queue of that name. A list is *incomplete* if an archive database was unavailable.

mod changes;
mod groups;
mod versions;

use std::collections::HashSet;
use std::sync::Arc;

use bytes::Bytes;
use eider_config::Feature;
use eider_core::account::cache::CachedAccount;
use eider_core::conversations::{self, Change, Conversation, Conversations, Mute, Place, Reaction};
use eider_core::messages::stanza_ids::imported_time;
use eider_core::names::{self, Label};
use eider_core::push::Push;
use eider_core::sessions::SessionHandle;
use eider_core::sessions::mailbox::Delivery;
use eider_storage::{ArchivedRow, Error};
use eider_xmpp::element::Element;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::payload::delay::Delay;
use eider_xmpp::payload::{forwarding, rsm};
use eider_xmpp::stanza::{Stanza, attribute};
use eider_xmpp::{boolean, ns};
use quick_cache::sync::Cache;

use crate::archive::Archives;
use crate::bookmarks::Bookmarks;
use crate::{Access, Answer, Request, Route, Spec, Status, Target, handler, storage_error};

pub(crate) const SPEC: Spec = Spec {
    number: 430,
    name: "Inbox",
    version: "0.2.0",
    status: Status::Complete,
    note: "",
    features: &[
        (Target::Account, ns::INBOX),
        (Target::Account, ns::EIDER_CONVERSATIONS),
    ],
    switch: Some(Feature::Archive),
};

/// The most conversations in one response.
const PAGE_MAX: usize = 500;
/// The most page ends that one member remembers.
const PAGE_ENDS_MAX: usize = 20_000;

/// Answers requests for the conversation list, and those that change a conversation's state.
pub struct Inbox {
    conversations: Conversations,
    /// A request counts towards the account's concurrent archive queries.
    archives: Arc<Archives>,
    bookmarks: Arc<Bookmarks>,
    push: Arc<Push>,
    /// The sort position of the last conversation of a page, by session key and the conversation's address. A new message can
    /// move that conversation to the top, so the next page continues from this position instead.
    page_ends: Cache<(u64, String), Place>,
}

/// The parts of an `<inbox/>` request.
struct Query {
    is_unread_only: bool,
    /// Whether each entry comes with its latest message.
    has_messages: bool,
    /// If set, only archived conversations are listed, or only the others.
    archived: Option<bool>,
    /// The addresses in `<select/>`, which also requests each entry's version. An empty set selects all conversations.
    selection: Option<HashSet<String>>,
    has_all_groups: bool,
    /// Without the totals of the whole list, only the selected entries need to be computed.
    has_totals: bool,
    paging: rsm::Request,
}

/// One conversation of a response.
struct Entry<'a> {
    conversation: &'a Conversation,
    label: Option<&'a Label>,
    /// The latest message. Only a group can lack one.
    row: Option<&'a ArchivedRow>,
    reaction: Option<&'a Reaction>,
    has_version: bool,
}

fn bad_request(text: impl Into<String>) -> StanzaError {
    StanzaError::new(StanzaCondition::BadRequest).text(text.into())
}

fn parse_selection(select: &Element) -> Result<HashSet<String>, StanzaError> {
    if select.children().count() > PAGE_MAX {
        let text = format!("a request can select at most {PAGE_MAX} conversations");
        return Err(bad_request(text));
    }
    let address = |item: &Element| {
        let jid = item.attr("jid").map(str::to_owned);
        jid.ok_or_else(|| bad_request("each item needs a jid"))
    };
    select.children().map(address).collect()
}

fn flag(element: &Element, name: &str) -> Result<Option<bool>, StanzaError> {
    let invalid = || bad_request(format!("{name} must be true or false"));
    let parse = |text| boolean::parse(text).ok_or_else(invalid);
    element.attr(name).map(parse).transpose()
}

impl Query {
    fn parse(inbox: &Element) -> Result<Query, StanzaError> {
        let paging = inbox.child("set", ns::RSM).map(rsm::Request::parse);
        let paging = paging
            .transpose()
            .map_err(|error| bad_request(error.to_string()))?;
        let select = inbox.child("select", ns::EIDER_CONVERSATIONS);
        Ok(Query {
            selection: select.map(parse_selection).transpose()?,
            has_all_groups: select.is_some_and(groups::is_requested),
            has_totals: select
                .map_or(Ok(None), |select| flag(select, "totals"))?
                .unwrap_or(true),
            is_unread_only: flag(inbox, "unread-only")?.unwrap_or(false),
            has_messages: flag(inbox, "messages")?.unwrap_or(true),
            archived: flag(inbox, "archived")?,
            paging: paging.unwrap_or_default(),
        })
    }

    /// The only addresses whose entries the answer needs.
    fn only(&self) -> Option<&HashSet<String>> {
        let selected = self.selection.as_ref()?;
        (!self.has_totals && !selected.is_empty()).then_some(selected)
    }

    fn includes(&self, conversation: &Conversation) -> bool {
        let is_selected = self
            .selection
            .as_ref()
            .is_none_or(|selected| selected.is_empty() || selected.contains(&conversation.with));
        is_selected
            && (conversation.unread > 0 || !self.is_unread_only)
            && self
                .archived
                .is_none_or(|wanted| wanted == conversation.state.is_archived)
    }
}

/// The `<fin/>` element with the totals of the whole list. Muted conversations and rooms that the user left count as read.
fn totals(list: &[Conversation]) -> Element {
    let unread = list.iter().filter(|one| one.counted() > 0).count();
    Element::new("fin", ns::INBOX)
        .with_attr("total", list.len().to_string())
        .with_attr("unread", unread.to_string())
        .with_attr("all-unread", conversations::total(list).to_string())
}

/// The elements with an entry's label, state and group, or an empty string if it has none of these.
fn details(conversation: &Conversation, label: Option<&Label>) -> String {
    let state = conversation.state;
    // A `Change` from the default state has the same XML form, with an attribute only for each value that is not the default.
    let differences = Change {
        mute: Some(state.mute).filter(|mute| *mute != Mute::Off),
        mentions_only: state.is_mentions_only,
        pinned: state.is_pinned.then_some(true),
        archived: state.is_archived.then_some(true),
        read: state.is_marked_unread.then_some(false),
        deletes: state.is_deleted,
    };
    let element = differences
        .to_element()
        .with_attr_opt("mentioned", conversation.is_mentioned.then_some("true"))
        .with_attr_opt("call", conversation.call.map(|outcome| outcome.as_str()))
        .with_attr_opt("left", state.has_left.then_some("true"))
        .with_attr_opt("added-by", conversation.is_added_by_user.then_some("user"))
        .with_attr_opt("name", label.and_then(|one| one.name.as_deref()))
        .with_attr_opt("picture", label.and_then(|one| one.picture_url.as_deref()));

    let mut xml = String::new();
    if !element.attrs().is_empty() {
        xml = element.to_xml();
    }
    if let Some(group) = &conversation.group {
        xml.push_str(&groups::element(conversation, group).to_xml());
    }
    xml
}

/// The element for somebody's reaction to one of the user's messages. `id` is the reaction's stanza-id.
fn reaction_element(reaction: &Reaction, id: String) -> Element {
    let mut element = Element::new("reaction", ns::EIDER_CONVERSATIONS)
        .with_attr("id", id)
        .with_attr("from", reaction.from.as_str());
    for emoji in &reaction.emojis {
        element.push(Element::new("emoji", ns::EIDER_CONVERSATIONS).with_text(emoji));
    }
    element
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
    pub fn new(
        conversations: Conversations,
        archives: Arc<Archives>,
        bookmarks: Arc<Bookmarks>,
        push: Arc<Push>,
    ) -> Inbox {
        Inbox {
            conversations,
            archives,
            bookmarks,
            push,
            page_ends: Cache::new(PAGE_ENDS_MAX),
        }
    }

    /// The routes for `<inbox/>`, `<compare/>` and `<conversation/>`.
    pub fn routes(self) -> Vec<Route> {
        let this = Arc::new(self);
        let list = Route {
            target: Target::Account,
            ns: ns::INBOX,
            name: "inbox",
            access: Access::Own,
            switch: Some(Feature::Archive),
            handler: handler(
                &this,
                |this, request| async move { this.answer(request).await },
            ),
        };
        let change = Route {
            target: Target::Account,
            ns: ns::EIDER_CONVERSATIONS,
            name: "conversation",
            access: Access::Own,
            switch: None,
            handler: handler(
                &this,
                |this, request| async move { this.change(request).await },
            ),
        };
        let compare = Route {
            target: Target::Account,
            ns: ns::EIDER_CONVERSATIONS,
            name: "compare",
            access: Access::Own,
            switch: Some(Feature::Archive),
            handler: handler(
                &this,
                |this, request| async move { this.compare(request).await },
            ),
        };
        vec![list, compare, change]
    }

    async fn account(&self, request: &Request) -> Result<Arc<CachedAccount>, StanzaError> {
        let session = request.own_session()?;
        let known = self.conversations.accounts.load(&session.bare).await;
        let known = known.map_err(|error| storage_error(&error))?;
        known.ok_or_else(|| StanzaError::new(StanzaCondition::ServiceUnavailable))
    }

    /// Makes a request for the next page continue where the previous one ended.
    fn continue_page(
        &self,
        session: &SessionHandle,
        list: &[Conversation],
        paging: &mut rsm::Request,
    ) {
        if let rsm::Position::After(with) = &paging.position
            && let Some(place) = self.page_ends.get(&(session.key, with.clone()))
        {
            let index = conversations::index_after(list, with, place);
            paging.position = rsm::Position::Index(index as u32);
        }
    }

    async fn answer(&self, request: Request) -> Answer {
        let session = request.own_session()?;
        let account = self.account(&request).await?;
        if request.set {
            return Err(bad_request("the request must have the type get"));
        }
        let mut query = Query::parse(&request.payload)?;
        let id = request.stanza.id().unwrap_or_default();
        let query_id = query.has_messages.then_some(&*id);

        let turn = self
            .archives
            .turn(&request.config, account.id, request.to.as_str());
        let _turn = turn.await?;
        let listed = self
            .list(&request, &account, query.only(), query.has_all_groups)
            .await?;
        let mut list = listed.items;
        let mut fin = if query.has_totals {
            totals(&list)
        } else {
            Element::new("fin", ns::INBOX)
        };
        list.retain(|one| query.includes(one));
        self.continue_page(session, &list, &mut query.paging);
        let paging = &query.paging;
        let cut = paging.page_of(&list, PAGE_MAX, |one| &one.with);
        let (range, _) = cut.ok_or_else(|| unknown_anchor(listed.is_incomplete))?;

        // `latest_messages` drops the last entries if the messages are too large for one response. A backward page must lose its
        // first entries instead, so that no gap remains before the conversation that the client named. It is reversed meanwhile.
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
        let has_versions = query.selection.is_some();
        self.send_entries(session, &account, &page, query_id, has_versions)
            .await?;
        let ends = page.first().zip(page.last());
        if let Some((_, (last, _))) = ends {
            self.page_ends
                .insert((session.key, last.with.clone()), last.place());
        }
        let mut set = rsm::Page {
            ends: ends.map(|(first, last)| (first.0.with.as_str(), last.0.with.as_str())),
            index: ends.and_then(|(first, _)| list.iter().position(|one| one == first.0)),
            count: Some(list.len()),
        };
        if listed.is_incomplete || rows.is_incomplete {
            // XEP-0430 cannot mark a list as incomplete. The totals are left out, and the attribute is that of XEP-0313.
            fin = Element::new("fin", ns::INBOX).with_attr("complete", "false");
            set.index = None;
            set.count = None;
        }
        if listed.is_truncated {
            fin.push(Element::new("truncated", ns::EIDER_CONVERSATIONS));
        }
        if has_versions {
            let select = Element::new("select", ns::EIDER_CONVERSATIONS);
            fin.push(groups::confirm(select, query.has_all_groups));
        }
        Ok(Some(fin.with_child(set.to_element())))
    }

    async fn send_entries(
        &self,
        session: &SessionHandle,
        account: &CachedAccount,
        page: &[(&Conversation, Option<ArchivedRow>)],
        query_id: Option<&str>,
        has_versions: bool,
    ) -> Result<(), StanzaError> {
        let addresses: Vec<String> = page.iter().map(|(one, _)| one.with.clone()).collect();
        let names = names::visible(&self.conversations, account, &addresses).await;
        let names = names.map_err(|error| storage_error(&error))?;
        let conversations: Vec<&Conversation> = page.iter().map(|(one, _)| *one).collect();
        let reactions = self.conversations.reactions(&conversations).await;
        let reactions = reactions.map_err(|error| storage_error(&error))?;
        for (conversation, row) in page {
            if row.is_none() && conversation.has_message() {
                continue;
            }
            let entry = Entry {
                conversation,
                label: names.get(&conversation.with),
                row: row.as_ref(),
                reaction: reactions.get(&conversation.with),
                has_version: has_versions,
            };
            if let Some(message) = self.message(session, &entry, query_id) {
                let _ = session.mailbox.push(Delivery::answer(message));
            }
        }
        Ok(())
    }

    /// §3.1: the message for one conversation. It includes the latest message if there is a `query_id`.
    fn message(
        &self,
        session: &SessionHandle,
        entry: &Entry<'_>,
        query_id: Option<&str>,
    ) -> Option<Stanza> {
        let Conversation {
            with,
            owner,
            unread,
            latest,
            at,
            ..
        } = entry.conversation;
        // `owner` owns the archive that has the messages: the account itself for a chat, and otherwise the room.
        let archive = if session.account == Some(*owner) {
            session.bare.as_str()
        } else {
            with.as_str()
        };
        let (mut shown, mut id) = (None, String::new());
        if let Some(row) = entry.row {
            let stored = Stanza::parse_stored(row.bytes.clone()).ok()?;
            let stanza_id = self.conversations.ids.of(*owner, archive, *latest, &stored);
            id = attribute("id", &stanza_id);
            shown = Some((row, stored));
        }
        let mut content = details(entry.conversation, entry.label);
        if entry.has_version {
            let version = self.version(entry.conversation, &content).to_string();
            let element = Element::new("version", ns::EIDER_CONVERSATIONS)
                .with_attr_opt("archive", self.archive_version(entry.conversation))
                .with_text(version);
            content.push_str(&element.to_xml());
        }
        if let Some((reaction, position)) = entry.reaction.zip(entry.conversation.reaction) {
            let id = self.conversations.ids.encode(*owner, position.0);
            let is_shown = groups::shows_sender(entry.conversation, position);
            let sender = is_shown.then_some(reaction.sender.as_str());
            let element = reaction_element(reaction, id).with_attr_opt("jid", sender);
            content.push_str(&element.to_xml());
        }
        let mut xml = format!(
            "<message{}{}><entry xmlns='{}' unread='{unread}'{}{id}>{content}</entry>",
            attribute("from", session.bare.as_str()),
            attribute("to", session.full.as_str()),
            ns::INBOX,
            attribute("jid", with),
        );
        if let Some(query_id) = query_id {
            // The result of a group without a message is empty, and only names the request.
            let query_id = attribute("queryid", query_id);
            xml.extend(["<result xmlns='", ns::MAM, "'", &query_id, &id, ">"]);
            if let Some((row, stored)) = shown {
                // An imported message keeps the time that it had on the old server.
                let imported = row
                    .pos
                    .is_imported()
                    .then(|| imported_time(&stored, archive));
                let delay = Delay::new(imported.flatten().unwrap_or(at.0), session.bare.clone());
                let stored = groups::with_sender(stored, row, entry.conversation, &session.bare);
                forwarding::write(&mut xml, &stored, Some(&delay));
            }
            xml.push_str("</result>");
        }
        xml.push_str("</message>");
        Stanza::parse_stored(Bytes::from(xml)).ok()
    }
}
