//! XEP-0016: Privacy Lists, requests, results and pushes

use serde::{Deserialize, Serialize};

use crate::element::Element;
use crate::error::{ErrorType, StanzaCondition, StanzaError};
use crate::jid::Jid;
use crate::ns;

/// The maximum length of a list's name.
const NAME_MAX_BYTES: usize = 256;

/// The kinds of stanzas that an item can name, with their elements.
const KINDS: [(Traffic, &str); 4] = [
    (Traffic::Iq, "iq"),
    (Traffic::Message, "message"),
    (Traffic::PresenceIn, "presence-in"),
    (Traffic::PresenceOut, "presence-out"),
];

/// A kind of stanza, from the point of view of the list's owner (§2.1).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Traffic {
    /// An incoming IQ.
    Iq,
    /// An incoming message.
    Message,
    /// Incoming available or unavailable presence.
    PresenceIn,
    /// Outgoing available or unavailable presence.
    PresenceOut,
    /// Anything else, such as subscription requests and outgoing messages. Only an item that names no kind applies to it.
    Other,
}

/// A subscription state in the roster.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Subscription {
    /// No subscription, or not in the roster.
    #[default]
    None,
    /// The owner sees the contact's presence.
    To,
    /// The contact sees the owner's presence.
    From,
    /// Each sees the other's presence.
    Both,
}

impl Subscription {
    /// Reads the value of an attribute.
    pub fn parse(text: &str) -> Option<Subscription> {
        let all = [Self::None, Self::To, Self::From, Self::Both];
        all.into_iter().find(|one| one.as_str() == text)
    }

    fn as_str(self) -> &'static str {
        match self {
            Subscription::None => "none",
            Subscription::To => "to",
            Subscription::From => "from",
            Subscription::Both => "both",
        }
    }
}

/// The addresses that an item applies to.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Subject {
    /// All addresses: the fall-through item.
    Everyone,
    /// The addresses that this one [`covers`].
    Jid(Jid),
    /// The contacts in a roster group.
    Group(String),
    /// The addresses with this subscription state.
    Subscription(Subscription),
}

/// One rule of a list. Its serialised form is stored.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Item {
    /// Its place in the list.
    pub order: u32,
    /// Whether it allows or denies.
    pub allows: bool,
    /// The addresses that it applies to.
    pub subject: Subject,
    /// The kinds of stanzas that it applies to; all if this is empty.
    pub kinds: Vec<Traffic>,
}

impl Item {
    /// Whether the item applies to this kind of stanza.
    pub fn applies_to(&self, traffic: Traffic) -> bool {
        self.kinds.is_empty() || self.kinds.contains(&traffic)
    }

    fn parse(item: &Element) -> Result<Item, StanzaError> {
        let allows = match item.attr("action") {
            Some("allow") => true,
            Some("deny") => false,
            _ => return Err(bad("the action of an item must be allow or deny")),
        };
        let order = item.attr("order").and_then(|order| order.parse().ok());
        let order = order.ok_or_else(|| bad("the order of an item must be an unsigned integer"))?;
        let subject = match (item.attr("type"), item.attr("value")) {
            (None, _) => Subject::Everyone,
            (Some("jid"), Some(jid)) => Subject::Jid(Jid::parse(jid).map_err(|_| {
                StanzaError::new(StanzaCondition::JidMalformed)
                    .text("the value of an item is not a valid address")
            })?),
            (Some("group"), Some(group)) => Subject::Group(group.to_owned()),
            (Some("subscription"), Some(state)) => Subject::Subscription(
                Subscription::parse(state)
                    .ok_or_else(|| bad("a subscription must be none, to, from or both"))?,
            ),
            (Some(_), Some(_)) => {
                return Err(bad(
                    "the type of an item must be jid, group or subscription",
                ));
            }
            (Some(_), None) => return Err(bad("an item with a type needs a value")),
        };
        // Ignoring an unknown child would make the item apply to all stanzas.
        let is_known = |child: &Element| KINDS.iter().any(|kind| child.is(kind.1, ns::PRIVACY));
        if !item.children().all(is_known) {
            return Err(bad(
                "an item can contain only iq, message, presence-in and presence-out",
            ));
        }
        let kinds = KINDS.iter().filter(|kind| item.has(kind.1, ns::PRIVACY));
        Ok(Item {
            order,
            allows,
            subject,
            kinds: kinds.map(|kind| kind.0).collect(),
        })
    }

    fn to_element(&self) -> Element {
        let (kind, value) = match &self.subject {
            Subject::Everyone => None,
            Subject::Jid(jid) => Some(("jid", jid.as_str())),
            Subject::Group(group) => Some(("group", group.as_str())),
            Subject::Subscription(state) => Some(("subscription", state.as_str())),
        }
        .unzip();
        let kinds = KINDS.iter().filter(|kind| self.kinds.contains(&kind.0));
        Element::new("item", ns::PRIVACY)
            .with_attr_opt("type", kind)
            .with_attr_opt("value", value)
            .with_attr("action", if self.allows { "allow" } else { "deny" })
            .with_attr("order", self.order.to_string())
            .with_children(kinds.map(|kind| Element::new(kind.1, ns::PRIVACY)))
    }
}

/// Whether an entry of a privacy list or a block list matches an address (§2.1, the four forms of a JID).
pub fn covers(entry: &Jid, other: &Jid) -> bool {
    entry.domain() == other.domain()
        && (entry.localpart().is_none() || entry.localpart() == other.localpart())
        && (entry.resource().is_none() || entry.resource() == other.resource())
}

/// A request of type `set`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Change {
    /// §2.4: sets or declines the session's active list.
    Active(Option<String>),
    /// §2.5: sets or declines the account's default list.
    Default(Option<String>),
    /// §2.6 and §2.7: replaces or creates a list. The items are sorted by their order.
    Put(String, Vec<Item>),
    /// §2.8: removes a list.
    Remove(String),
}

impl Change {
    /// Reads `<query/>`.
    pub fn parse(query: &Element) -> Result<Change, StanzaError> {
        let mut children = query.children();
        let child = children.next().filter(|child| child.ns() == ns::PRIVACY);
        let (Some(child), None) = (child, children.next()) else {
            return Err(bad("the request must contain one active, default or list"));
        };
        let name = child.attr("name").filter(|name| !name.is_empty());
        if name.is_some_and(|name| name.len() > NAME_MAX_BYTES) {
            return Err(bad("the name of a list can have at most 256 bytes"));
        }
        match (child.name(), name.map(str::to_owned)) {
            ("active", name) => Ok(Change::Active(name)),
            ("default", name) => Ok(Change::Default(name)),
            ("list", Some(name)) if child.first_child().is_none() => Ok(Change::Remove(name)),
            ("list", Some(name)) => Ok(Change::Put(name, items(child)?)),
            ("list", None) => Err(bad("a list needs a name")),
            _ => Err(bad("the request must contain one active, default or list")),
        }
    }
}

fn items(list: &Element) -> Result<Vec<Item>, StanzaError> {
    if !list.children().all(|child| child.is("item", ns::PRIVACY)) {
        return Err(bad("a list can contain only items"));
    }
    let items: Result<Vec<Item>, StanzaError> = list.children().map(Item::parse).collect();
    let mut items = items?;
    items.sort_by_key(|item| item.order);
    if !items.is_sorted_by(|one, next| one.order < next.order) {
        return Err(bad("two items have the same order"));
    }
    Ok(items)
}

/// §2.3: the name of the list that a `get` asks for, or `None` if it asks for the names of all lists.
pub fn requested(query: &Element) -> Result<Option<&str>, StanzaError> {
    let mut lists = query.children().filter(|one| one.is("list", ns::PRIVACY));
    match (lists.next().map(|list| list.attr("name")), lists.next()) {
        (None, _) => Ok(None),
        (Some(Some(name)), None) => Ok(Some(name)),
        _ => Err(bad("request one list at a time, by its name")),
    }
}

/// §2.3: the names of the active list, the default list and all lists.
pub fn names<'a>(
    active: Option<&str>,
    default: Option<&str>,
    all: impl Iterator<Item = &'a str>,
) -> Element {
    Element::new("query", ns::PRIVACY)
        .with_children(active.map(|name| named("active", name)))
        .with_children(default.map(|name| named("default", name)))
        .with_children(all.map(|name| named("list", name)))
}

/// §2.3: one list. Without items, it is the payload of a push (§2.6).
pub fn list(name: &str, items: &[Item]) -> Element {
    let list = named("list", name).with_children(items.iter().map(Item::to_element));
    Element::new("query", ns::PRIVACY).with_child(list)
}

/// §2.14: the error for an outgoing stanza that the sender's own list denies.
pub fn denied() -> StanzaError {
    StanzaError::new(StanzaCondition::NotAcceptable)
        .kind(ErrorType::Cancel)
        .text("your privacy list denies this stanza")
}

fn named(element: &'static str, name: &str) -> Element {
    Element::new(element, ns::PRIVACY).with_attr("name", name)
}

fn bad(text: &str) -> StanzaError {
    StanzaError::new(StanzaCondition::BadRequest).text(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_form_covers_what_it_names() {
        let jid = |text: &str| Jid::parse(text).expect("test input");
        for (entry, other, covered) in [
            ("a@x", "a@x", true),
            ("a@x", "a@x/r", true),
            ("a@x", "b@x", false),
            ("x", "a@x/r", true),
            ("x", "a@y", false),
            ("a@x/r", "a@x/r", true),
            ("a@x/r", "a@x", false),
            ("x/r", "a@x/r", true),
            ("x/r", "a@x/s", false),
        ] {
            assert_eq!(covers(&jid(entry), &jid(other)), covered, "{entry} {other}");
        }
    }
}
