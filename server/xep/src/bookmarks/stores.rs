//! Reads and writes the three places in which an account's bookmarks are stored.
//!
//! The *native* node is the PEP node of XEP-0402. It holds the list of bookmarks, with one item for each room. Older clients
//! use one of two *legacy* stores: private XML, or the PEP node `storage:bookmarks`. Each of these has a copy of the whole list
//! in a single `storage` element (XEP-0048).

use std::collections::BTreeMap;

use eider_storage::{AccountId, Storage};
use eider_xmpp::element::Element;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::payload::bookmarks::{self, Bookmark, List};
use eider_xmpp::payload::data_forms::{Field, FieldKind, Form, FormKind};

use crate::pep::Pep;
use crate::{Request, private};

/// XEP-0048 §3.1: the id of the legacy node's only item.
pub const LEGACY_ITEM: &str = "current";

/// XEP-0402 §3.3. The legacy node needs the first two, which keep it private (XEP-0223).
pub(super) const NODE_OPTIONS: [(&str, &str); 4] = [
    ("pubsub#persist_items", "true"),
    ("pubsub#access_model", "whitelist"),
    ("pubsub#max_items", "max"),
    ("pubsub#send_last_published_item", "never"),
];

/// A store with a copy of the list.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Legacy {
    /// Private XML (XEP-0049).
    Private,
    /// The PEP node `storage:bookmarks` (XEP-0048).
    Pep,
}

/// An item of the native node.
struct Item {
    /// The item id: the room's JID as the client wrote it, without normalisation.
    id: String,
    conference: Element,
}

/// The stores of the requesting account, and what they contain.
pub struct Stores<'a> {
    storage: &'a dyn Storage,
    pep: &'a Pep,
    request: &'a Request,
    account: AccountId,
    /// The items of the native node, by the room's normalised JID.
    native: BTreeMap<String, Item>,
    /// The copy in private XML.
    pub private: Option<Element>,
    /// The copy in the legacy PEP node.
    legacy_node: Option<Element>,
}

pub(super) fn too_many(max: u32) -> StanzaError {
    StanzaError::over("pep_items").text(format!("an account can have at most {max} bookmarks"))
}

impl<'a> Stores<'a> {
    /// Nothing is read until [`Stores::merge`].
    pub fn new(
        storage: &'a dyn Storage,
        pep: &'a Pep,
        request: &'a Request,
        account: AccountId,
    ) -> Stores<'a> {
        Stores {
            storage,
            pep,
            request,
            account,
            native: BTreeMap::new(),
            private: None,
            legacy_node: None,
        }
    }

    /// The bookmarks in the native node.
    pub fn list(&self) -> List {
        let items = self.native.iter();
        items
            .map(|(room, item)| (room.clone(), Bookmark::parse(&item.conference)))
            .collect()
    }

    /// Reads the stores, and makes each contain the bookmarks of all. A copy can have additional ones if an older version of
    /// the server stored it. Returns what the legacy node contained before, which is what its clients were last notified of.
    pub async fn merge(&mut self) -> Result<List, StanzaError> {
        self.read_nodes().await?;
        self.private =
            private::get(self.storage, self.account, ns::BOOKMARKS_OLD, "storage").await?;
        let parse = |copy: Option<&Element>| copy.map(bookmarks::parse_legacy).unwrap_or_default();
        let (published, private) = (
            parse(self.legacy_node.as_ref()),
            parse(self.private.as_ref()),
        );
        let mut list = self.list();
        // If a room is in several stores, the native bookmark wins. The copies only supply a missing name, nick or password.
        for (room, bookmark) in published.clone().into_iter().chain(private) {
            let known = list.entry(room).or_insert_with(|| bookmark.clone());
            known.complete_from(bookmark);
        }
        self.write(&list, None).await?;
        Ok(published)
    }

    /// Updates the copies after a client has changed one of the nodes.
    pub async fn refresh(&mut self) -> Result<(), StanzaError> {
        self.read_nodes().await?;
        self.write(&self.list(), None).await
    }

    async fn read_nodes(&mut self) -> Result<(), StanzaError> {
        let native = |item: Element| {
            let id = item.attr("id")?.to_owned();
            let conference = item.child("conference", ns::BOOKMARKS)?.clone();
            Some((bookmarks::room_key(&id)?, Item { id, conference }))
        };
        let items = self.items(ns::BOOKMARKS, None).await?;
        self.native = items.into_iter().filter_map(native).collect();
        let newest = self.items(ns::BOOKMARKS_OLD, Some("1")).await?.pop();
        self.legacy_node =
            newest.and_then(|item| item.child("storage", ns::BOOKMARKS_OLD).cloned());
        Ok(())
    }

    /// Reads the items of one of the account's PEP nodes: all of them, or the newest `max_items`.
    async fn items(
        &self,
        node: &str,
        max_items: Option<&str>,
    ) -> Result<Vec<Element>, StanzaError> {
        use StanzaCondition::{FeatureNotImplemented, ItemNotFound};
        let items = verb("items", node).with_attr_opt("max_items", max_items);
        let answer = match self.pep.items(&self.request.to, &pubsub(items)).await {
            // The node does not exist, or stores no items.
            Err(error) if matches!(error.condition, ItemNotFound | FeatureNotImplemented) => None,
            other => other?,
        };
        let Some(answer) = answer else {
            return Ok(Vec::new());
        };
        if max_items.is_none() && answer.has("set", ns::RSM) {
            // The paging element shows that the answer is incomplete. A list that does not fit into one answer would not fit
            // into one legacy item either.
            return Err(StanzaError::over("pep_item_bytes"));
        }
        let items = answer.child("items", ns::PUBSUB).into_iter();
        Ok(items.flat_map(Element::children).cloned().collect())
    }

    /// Writes `list` to each store that differs from it. `submitted` is a legacy list that a client has just sent, with the store
    /// that it was sent to. That store also keeps its order and its other content, such as URL bookmarks.
    pub async fn write(
        &mut self,
        list: &List,
        submitted: Option<(Legacy, &Element)>,
    ) -> Result<(), StanzaError> {
        // Refuse a list that is too long, because the native node would otherwise make room by dropping its oldest bookmarks.
        let max = self.request.config.limits.pep_items;
        if list.len() > max as usize {
            return Err(too_many(max));
        }
        self.write_native(list).await?;
        // The new content of a legacy store, or `None` if it needs no write. No copy is created for an empty list.
        let updated = |store: Legacy, stored: Option<&Element>| {
            let submitted = submitted.filter(|(to, _)| *to == store);
            let previous = submitted.map(|(_, storage)| storage).or(stored);
            let copy = bookmarks::to_legacy(list, previous);
            let is_needed = previous.is_some() || !list.is_empty();
            (is_needed && stored != Some(&copy)).then_some(copy)
        };
        if let Some(copy) = updated(Legacy::Private, self.private.as_ref()) {
            private::set(self.storage, self.request, self.account, &copy).await?;
            self.private = Some(copy);
        }
        if let Some(copy) = updated(Legacy::Pep, self.legacy_node.as_ref()) {
            self.publish(ns::BOOKMARKS_OLD, LEGACY_ITEM, &copy, &NODE_OPTIONS[..2])
                .await?;
            self.legacy_node = Some(copy);
        }
        Ok(())
    }

    /// Makes the native node contain `list`. It writes only the items that differ, so that only those cause notifications
    /// (XEP-0402 §5.3.2).
    async fn write_native(&mut self, list: &List) -> Result<(), StanzaError> {
        let removed = self
            .native
            .extract_if(.., |room, _| !list.contains_key(room));
        let removed: Vec<Item> = removed.map(|(_, item)| item).collect();
        // One at a time: clients expect one item in each notification.
        for item in removed {
            let retract = verb("retract", ns::BOOKMARKS).with_attr("notify", "true");
            let retract = pubsub(retract.with_child(item_element(&item.id)));
            self.pep.publish(&self.request.to, &retract).await?;
        }
        for (room, bookmark) in list {
            let known = self.native.get(room);
            let previous = known.map(|item| &item.conference);
            if previous.is_some_and(|previous| Bookmark::parse(previous) == *bookmark) {
                continue;
            }
            let id = known.map_or(room, |item| &item.id).clone();
            let conference = bookmark.to_element(ns::BOOKMARKS, previous);
            self.publish(ns::BOOKMARKS, &id, &conference, &NODE_OPTIONS)
                .await?;
            self.native.insert(room.clone(), Item { id, conference });
        }
        Ok(())
    }

    async fn publish(
        &self,
        node: &str,
        id: &str,
        payload: &Element,
        options: &[(&'static str, &str)],
    ) -> Result<(), StanzaError> {
        publish(self.pep, &self.request.to, node, id, payload, options).await
    }
}

/// Publishes an item. A node with other options is reconfigured first, because contacts may be able to read it.
pub(super) async fn publish(
    pep: &Pep,
    account: &BareJid,
    node: &str,
    id: &str,
    payload: &Element,
    options: &[(&'static str, &str)],
) -> Result<(), StanzaError> {
    let publish = publication(node, id, payload, options);
    match pep.publish(account, &publish).await {
        // The node exists with other options (XEP-0060 §7.1.5).
        Err(error) if error.condition == StanzaCondition::Conflict => {}
        other => return other,
    }
    let configure = Element::new("configure", ns::PUBSUB_OWNER)
        .with_attr("node", node)
        .with_child(options_form(ns::PUBSUB_NODE_CONFIG, options));
    let configure = Element::new("pubsub", ns::PUBSUB_OWNER).with_child(configure);
    pep.publish(account, &configure).await?;
    pep.publish(account, &publish).await
}

/// The request that publishes an item, provided that its node has these options.
pub(super) fn publication(
    node: &str,
    id: &str,
    payload: &Element,
    options: &[(&'static str, &str)],
) -> Element {
    let item = item_element(id).with_child(payload.clone());
    let required = options_form(ns::PUBSUB_PUBLISH_OPTIONS, options);
    let required = Element::new("publish-options", ns::PUBSUB).with_child(required);
    pubsub(verb("publish", node).with_child(item)).with_child(required)
}

fn options_form(form_type: &'static str, options: &[(&'static str, &str)]) -> Element {
    let mut form = Form::typed(FormKind::Submit, form_type);
    for (var, value) in options {
        form = form.with(Field::new(*var, FieldKind::TextSingle).value(*value));
    }
    form.to_element()
}

fn pubsub(verb: Element) -> Element {
    Element::new("pubsub", ns::PUBSUB).with_child(verb)
}

fn verb(name: &'static str, node: &str) -> Element {
    Element::new(name, ns::PUBSUB).with_attr("node", node)
}

fn item_element(id: &str) -> Element {
    Element::new("item", ns::PUBSUB).with_attr("id", id)
}
