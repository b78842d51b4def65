//! XEP-0402 and XEP-0048: room bookmarks as pubsub items, and as the legacy `<storage/>` list.

use std::collections::BTreeMap;

use crate::element::Element;
use crate::jid::Jid;
use crate::{boolean, ns};

/// The part of a bookmark that both formats can express.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Bookmark {
    /// The display name.
    pub name: Option<String>,
    /// Whether clients join the room at login.
    pub autojoin: bool,
    /// The preferred nick.
    pub nick: Option<String>,
    /// The room's password.
    pub password: Option<String>,
}

/// Bookmarks by [`room_key`].
pub type List = BTreeMap<String, Bookmark>;

/// The normalised bare JID of a bookmarked room, or `None` if the address is invalid.
pub fn room_key(address: &str) -> Option<String> {
    Some(Jid::parse(address).ok()?.bare_str().to_owned())
}

impl Bookmark {
    /// Reads a `<conference/>` of either format.
    pub fn parse(conference: &Element) -> Bookmark {
        let filled = |text: Option<String>| text.filter(|text| !text.is_empty());
        Bookmark {
            name: filled(conference.attr("name").map(str::to_owned)),
            autojoin: boolean::is_true(conference.attr("autojoin")),
            nick: filled(conference.child_text("nick", conference.ns())),
            password: filled(conference.child_text("password", conference.ns())),
        }
    }

    /// Fills in a missing name, nick or password from another bookmark for the same room.
    pub fn complete_from(&mut self, other: Bookmark) {
        self.name = self.name.take().or(other.name);
        self.nick = self.nick.take().or(other.nick);
        self.password = self.password.take().or(other.password);
    }

    /// The `<conference/>` in `namespace`. It keeps the extensions of the `previous` element that it replaces.
    pub fn to_element(&self, namespace: &'static str, previous: Option<&Element>) -> Element {
        let text = |name: &'static str, text: Option<&str>| {
            text.map(|text| Element::new(name, namespace).with_text(text))
        };
        let is_known =
            |child: &Element| child.is("nick", namespace) || child.is("password", namespace);
        let children = previous.into_iter().flat_map(Element::children);
        Element::new("conference", namespace)
            .with_attr_opt("name", self.name.as_deref())
            .with_attr_opt("autojoin", self.autojoin.then_some("true"))
            .with_children(text("nick", self.nick.as_deref()))
            .with_children(text("password", self.password.as_deref()))
            .with_children(children.filter(|child| !is_known(child)).cloned())
    }
}

/// Whether a native bookmark has stopped joining because its room was destroyed. It says nothing about a later room at that
/// address.
pub fn is_gone(conference: &Element) -> bool {
    let extensions = conference.child("extensions", ns::BOOKMARKS);
    !boolean::is_true(conference.attr("autojoin"))
        && extensions.is_some_and(|all| all.has("gone", ns::EIDER_CLIENT))
}

/// Makes a native bookmark stop joining because its room was destroyed, or undoes that.
pub fn with_gone(mut conference: Element, is_gone: bool) -> Element {
    let known = conference.child("extensions", ns::BOOKMARKS).cloned();
    let mut extensions = known.unwrap_or_else(|| Element::new("extensions", ns::BOOKMARKS));
    extensions.retain_children(|child| !child.is("gone", ns::EIDER_CLIENT));
    if is_gone {
        extensions.push(Element::new("gone", ns::EIDER_CLIENT));
    }

    conference.retain_children(|child| !child.is("extensions", ns::BOOKMARKS));
    conference.push(extensions);
    conference.with_attr("autojoin", if is_gone { "false" } else { "true" })
}

/// The room that a child of `<storage/>` bookmarks, if it is a valid room bookmark.
fn legacy_key(child: &Element) -> Option<String> {
    let address = child
        .attr("jid")
        .filter(|_| child.is("conference", ns::BOOKMARKS_OLD));
    address.and_then(room_key)
}

/// The room bookmarks in a legacy `<storage/>`.
pub fn parse_legacy(storage: &Element) -> List {
    let entry = |child: &Element| Some((legacy_key(child)?, Bookmark::parse(child)));
    storage.children().filter_map(entry).collect()
}

/// A legacy `<storage/>` with exactly the rooms of `list`. It keeps the order of `previous`, and everything in it that XEP-0402
/// cannot express, such as URL bookmarks.
pub fn to_legacy(list: &List, previous: Option<&Element>) -> Element {
    let conference = |room: &str, bookmark: &Bookmark, previous: Option<&Element>| {
        bookmark
            .to_element(ns::BOOKMARKS_OLD, previous)
            .with_attr("jid", room)
    };
    let mut storage = Element::new("storage", ns::BOOKMARKS_OLD);
    let mut missing = list.clone();
    for child in previous.into_iter().flat_map(Element::children) {
        let Some(room) = legacy_key(child) else {
            storage.push(child.clone());
            continue;
        };
        match missing.remove(&room) {
            Some(bookmark) if bookmark == Bookmark::parse(child) => storage.push(child.clone()),
            Some(bookmark) => storage.push(conference(&room, &bookmark, Some(child))),
            None => {}
        }
    }
    storage.with_children(
        missing
            .iter()
            .map(|(room, bookmark)| conference(room, bookmark, None)),
    )
}
