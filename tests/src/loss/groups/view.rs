//! What a device shows its user, built from the stanzas that it receives. It also notes stanzas that break a rule at once.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use super::model::{OWNER, RESOURCES};
use crate::scripts::xml::Node;

/// How an occupant is shown.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Shown {
    pub role: String,
    pub status: String,
}

#[derive(Default)]
pub struct View {
    pub is_online: bool,
    /// The stanzas that the device was given, and that the server has not acknowledged.
    pub unacknowledged: usize,
    pub is_inside: bool,
    pub occupants: BTreeMap<String, Shown>,
    pub subject: String,
    /// The bodies of the room's messages and of private ones, in the order of their arrival.
    pub messages: Vec<String>,
    /// The subscription of the only contact, and its status if it is available.
    pub subscription: String,
    pub contact_status: Option<String>,
    pub has_subscription_request: bool,
    /// The ids of the answered IQs and of the received PEP items.
    pub received: BTreeSet<String>,
    /// How often each of the room's events may still arrive during this visit.
    pub expected_events: HashMap<String, u32>,
    pub violations: Vec<String>,
}

/// The first element of this name at any depth.
pub fn find<'a>(node: &'a Node, name: &str) -> Option<&'a Node> {
    let own = node.children().find(|child| child.name == name);
    own.or_else(|| node.children().find_map(|child| find(child, name)))
}

fn child_text(node: &Node, name: &str) -> Option<String> {
    let child = node.children().find(|child| child.name == name);
    child.map(Node::text)
}

pub fn joined() -> String {
    "the answer to the join".to_owned()
}

pub fn departure(nick: &str) -> String {
    format!("the departure of {nick}")
}

pub fn subject_change(subject: &str) -> String {
    format!("the change of the subject to {subject}")
}

impl View {
    /// Applies a stanza. After a crash, a request can run twice, and so repeat an event or fail the second time.
    pub fn observe(&mut self, stanza: &Node, room: &str, is_after_crash: bool) {
        let from = stanza.attr("from").unwrap_or_default();
        let (sender, nick) = from.split_once('/').unwrap_or((from, ""));
        let kind = stanza.attr("type").unwrap_or_default();
        if kind == "error" && !is_after_crash {
            self.violations.push(format!("gets an error: {stanza}"));
        }

        match (stanza.name.as_str(), kind) {
            ("iq", "result" | "error") => {
                let id = stanza.attr("id").unwrap_or_default();
                if !self.received.insert(id.to_owned()) && !is_after_crash {
                    self.violations.push(format!("gets two answers to {id}"));
                }
            }
            (_, "error") => {}
            ("iq", _) => {
                let pushed = find(stanza, "item").and_then(|item| item.attr("subscription"));
                if let Some(subscription) = pushed {
                    subscription.clone_into(&mut self.subscription);
                }
            }
            ("presence", _) if sender == room => self.room_presence(stanza, nick, is_after_crash),
            ("presence", "subscribe") => self.has_subscription_request = true,
            ("presence", "" | "unavailable") if nick.starts_with(RESOURCES[OWNER]) => {
                let status = child_text(stanza, "status").unwrap_or_default();
                self.contact_status = kind.is_empty().then_some(status);
            }
            ("message", _) => self.message(stanza, is_after_crash),
            _ => {}
        }
    }

    fn event(&mut self, event: String, is_after_crash: bool) {
        match self.expected_events.get_mut(&event) {
            None => self.violations.push(format!("wrongly gets {event}")),
            Some(0) if is_after_crash => {}
            Some(0) => self.violations.push(format!("again gets {event}")),
            Some(times) => *times -= 1,
        }
    }

    fn room_presence(&mut self, stanza: &Node, nick: &str, is_after_crash: bool) {
        let elements = stanza.children().flat_map(Node::children);
        let codes: Vec<&str> = elements.filter_map(|child| child.attr("code")).collect();
        let is_own = codes.contains(&"110");

        if stanza.attr("type") == Some("unavailable") {
            // "You are not in the room" answers each report of a seat, and tells a client that knows it nothing new. After the
            // client has asked to leave, it comes as a departure, but without the id of that request.
            let answers_report =
                codes.contains(&"333") || (codes == ["110"] && stanza.attr("id").is_none());
            if is_own && answers_report && !self.is_inside {
                return;
            }
            self.event(departure(nick), is_after_crash);
            self.occupants.remove(nick);
            if is_own && !codes.contains(&"303") {
                self.is_inside = false;
                self.occupants.clear();
            }
            return;
        }

        // Only the answer to a join says that real JIDs are visible.
        if codes.contains(&"100") {
            self.event(joined(), is_after_crash);
        }
        self.is_inside |= is_own;
        let role = find(stanza, "item").and_then(|item| item.attr("role"));
        let shown = Shown {
            role: role.unwrap_or_default().to_owned(),
            status: child_text(stanza, "status").unwrap_or_default(),
        };
        self.occupants.insert(nick.to_owned(), shown);
    }

    fn message(&mut self, stanza: &Node, is_after_crash: bool) {
        if let Some(body) = child_text(stanza, "body") {
            self.messages.push(body);
        } else if let Some(subject) = child_text(stanza, "subject") {
            if !subject.is_empty() && find(stanza, "delay").is_none() {
                self.event(subject_change(&subject), is_after_crash);
            }
            self.subject = subject;
        } else if let Some(id) = find(stanza, "item").and_then(|item| item.attr("id")) {
            self.received.insert(id.to_owned());
        }
    }
}
