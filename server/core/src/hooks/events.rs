//! Builds the notifications, and decides which hooks get each one.
//!
//! An event's *subject* is the account or room that it concerns; events with the same subject are sent in order. An *added* hook
//! was created at run time, and its *tenant* is the host for which it was added. A hook with a `jid` gets each event as a chat
//! message, called a *copy*. `wanting` returns the hooks' shared state only if some hook wants one of the given kinds of event.

use std::collections::{BTreeMap, HashSet};
use std::net::IpAddr;
use std::sync::Arc;

use eider_base::random;
use eider_base::text::is_printable;
use eider_config::{Config, HookEventKind};
use eider_storage::{Error, HookEvent, Report, Storage, Transfer};
use eider_xmpp::element::Element;
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::payload::{retraction, visible};
use eider_xmpp::stanza::Stanza;
use eider_xmpp::{datetime, ns};
use serde_json::{Value, json};

use super::payloads::{
    AccountData, LoginData, LogoutData, MessageData, MessageFields, PresenceData, ReportData,
    RoomMessageData, TransferData,
};
use super::{Definition, Hooks, Running, added, chat_messages, event_bit};
use crate::destination::Destination;

/// The longest text from a hook that is passed on, in characters.
const TEXT_CHARS: usize = 500;
/// The deepest nesting of a message's JSON. Some parsers refuse 64 levels, and a hook that cannot read an event blocks its queue.
const DATA_DEPTH_MAX: usize = 32;

/// Creates an event with a new id. It is not assigned to a hook yet.
pub(super) fn event(kind: &str, subject: &str, data: Value) -> HookEvent {
    let id = format!("{:032x}", u128::from_be_bytes(random::bytes()));
    let at = eider_base::clock::timestamp();
    let mut body = json!({ "id": id, "type": kind, "timestamp": datetime::format(at.0) });
    body["data"] = data;
    HookEvent {
        queue: String::new(),
        id,
        subject: subject.to_owned(),
        at,
        body: body.to_string().into(),
    }
}

/// The same event for each of these hooks. It is only built if there are any.
pub(super) fn event_per_hook<'a>(
    hooks: impl Iterator<Item = &'a Definition>,
    build: impl FnOnce() -> HookEvent,
) -> Vec<HookEvent> {
    let queues: Vec<String> = hooks.map(|hook| hook.queue.clone()).collect();
    if queues.is_empty() {
        return Vec::new();
    }
    let event = build();
    let assign = |queue| HookEvent {
        queue,
        ..event.clone()
    };
    queues.into_iter().map(assign).collect()
}

/// Shortens a text from a hook, and removes the characters that XML or a terminal cannot take.
pub(super) fn printable(text: &str) -> String {
    let characters = text.chars().filter(|c| is_printable(*c));
    characters.take(TEXT_CHARS).collect()
}

/// The local hosts that these addresses belong to.
pub(super) fn hosts_of<'c>(config: &'c Config, addresses: [&Jid; 2]) -> Vec<&'c str> {
    let hosts = addresses
        .into_iter()
        .filter_map(|jid| Destination::of(config, jid).host());
    hosts.map(|host| host.name.as_str()).collect()
}

fn text_of(stanza: &Stanza, name: &str) -> Option<String> {
    stanza.find(name, ns::CLIENT).map(|child| child.text())
}

fn xml_of(stanza: &Stanza) -> String {
    let mut xml = String::new();
    stanza.write_str_with_ns(&mut xml, ns::CLIENT);
    xml
}

/// The URL of each attached file. Clients often name one file in both formats.
fn attachments(message: &Stanza) -> Vec<String> {
    let mut urls: Vec<String> = Vec::new();
    for child in message.children() {
        if child.is("x", ns::OOB) {
            urls.extend(child.element().child_text("url", ns::OOB));
        } else if child.is("file-sharing", ns::FILE_SHARING) {
            urls.extend(first_source(&child.element()));
        }
    }

    let mut seen = HashSet::new();
    urls.retain(|url| seen.insert(url.clone()));
    urls
}

fn first_source(sharing: &Element) -> Option<String> {
    let sources = sharing.child("sources", ns::FILE_SHARING)?;
    sources
        .children()
        .find_map(|source| source.attr("target"))
        .map(str::to_owned)
}

fn depth(value: &Value) -> usize {
    let inner = match value {
        Value::Array(items) => items.iter().map(depth).max(),
        Value::Object(fields) => fields.values().map(depth).max(),
        _ => return 0,
    };
    inner.unwrap_or_default() + 1
}

/// XEP-0335. Anything but a valid object is left out.
fn data_of(message: &Stanza) -> Option<BTreeMap<String, Value>> {
    let text = message.find("json", ns::JSON)?.text();
    let data: BTreeMap<String, Value> = serde_json::from_str(&text).ok()?;
    let is_shallow = data.values().all(|value| depth(value) < DATA_DEPTH_MAX);
    is_shallow.then_some(data)
}

/// The kind of a message that is only a marker or a receipt, and the id that it names.
fn marker_of(message: &Stanza) -> Option<(&'static str, Option<String>)> {
    if !visible::is_only_marker(message) {
        return None;
    }
    let (kind, element) = [
        ("read", "displayed", ns::MARKERS),
        ("read", "acknowledged", ns::MARKERS),
        ("delivered", "received", ns::MARKERS),
        ("delivered", "received", ns::RECEIPTS),
    ]
    .into_iter()
    .find_map(|(kind, name, namespace)| Some((kind, message.child(name, namespace)?)))?;
    Some((kind, element.attr("id").map(str::to_owned)))
}

pub(super) fn describe(message: &Stanza) -> MessageFields {
    let (marker, marked) = marker_of(message).unzip();
    MessageFields {
        from: message.from().map(Jid::to_string).unwrap_or_default(),
        to: message.to().map(Jid::to_string),
        kind: message
            .type_attr()
            .as_deref()
            .unwrap_or("normal")
            .to_owned(),
        id: message.id().as_deref().map(str::to_owned),
        body: text_of(message, "body"),
        replace: message
            .child("replace", ns::CORRECTION)
            .and_then(|edit| edit.attr("id").map(str::to_owned)),
        retract: retraction::target(message),
        attachments: attachments(message),
        data: data_of(message),
        marker: marker.map(str::to_owned),
        marked: marked.flatten(),
        stanza: xml_of(message),
    }
}

/// Whether a message has content. Chat states and errors are not reported.
fn is_reported(stanza: &Stanza, is_stored: bool) -> bool {
    !stanza.is_error() && (is_stored || stanza.has("body", ns::CLIENT))
}

/// Whether one of a message's `parties` is the JID of a hook. Reporting the message to the hook `own` could then start a loop
/// with a bot that answers.
///
/// The JID of a hook that a host's administrator added is considered only for that host's added hooks. Otherwise the
/// administrator could hide any user's messages from all other hooks. For a reply to an event, which is addressed to a domain,
/// all hooks count. Otherwise a paused hook counts only for itself, so that it cannot go on hiding its former creator.
fn may_loop(own: &Definition, running: &[Arc<Running>], parties: &[&Jid]) -> bool {
    let is_reply = matches!(parties, [_, to] if to.is_domain());
    running.iter().map(|one| &one.definition).any(|other| {
        let is_trusted = match own.tenant() {
            _ if other.paused.is_some() => other.queue == own.queue,
            Some(host) => other.hook.covers(&[host]),
            None => other.tenant().is_none(),
        };
        let counts = is_reply || is_trusted;
        let jid = other.hook.jid.as_deref();
        counts && parties.iter().any(|party| jid == Some(party.bare_str()))
    })
}

impl Hooks {
    /// The events for a message that has passed the recipient's rules. Commit them with the message if it is stored, and then
    /// pass them to [`Hooks::delivered`].
    pub fn message(
        &self,
        stanza: &Stanza,
        is_stored: bool,
        is_offline: impl FnOnce() -> bool,
    ) -> Vec<HookEvent> {
        use HookEventKind::{Message, OfflineMessage};
        let Some(shared) = self.wanting(event_bit(Message) | event_bit(OfflineMessage)) else {
            return Vec::new();
        };
        let (config, is_copy) = (
            shared.config.borrow().clone(),
            chat_messages::is_copy(stanza),
        );
        // The copies that this server sends are reported to no hook.
        let addresses = stanza.from().zip(stanza.to()).filter(|(from, _)| {
            is_reported(stanza, is_stored) && !(is_copy && config.host(from.domain()).is_some())
        });
        let Some((from, to)) = addresses else {
            return Vec::new();
        };
        let (hosts, is_offline) = (hosts_of(&config, [from, to]), is_offline());
        let running = shared.running.read();
        let all = running.iter().map(|running| &running.definition);
        let wanting = all.filter(|own| {
            let hook = &own.hook;
            if let Some(bot) = &hook.account {
                // A bot that answered its own message, or the copy of an event, would never stop.
                return bot == to.bare_str() && bot != from.bare_str() && !is_copy;
            }

            let is_wanted = hook.events.contains(&Message)
                || (is_offline && hook.events.contains(&OfflineMessage));
            // To prevent loops, a hook with a `jid` gets neither another server's copies nor the messages of a hook's JID.
            is_wanted
                && hook.covers(&hosts)
                && (hook.jid.is_none() || !(is_copy || may_loop(own, &running, &[from, to])))
        });
        let wanting: Vec<&Definition> = wanting.collect();

        let mut events = event_per_hook(wanting.iter().copied(), || {
            let data = MessageData {
                message: describe(stanza),
                stanza_id: None,
                offline: is_offline,
            };
            event(Message.as_str(), to.bare_str(), json!(data))
        });
        for (event, own) in events.iter_mut().zip(wanting) {
            if own.hook.account.is_some() {
                from.bare_str().clone_into(&mut event.subject);
            }
        }
        events
    }

    /// Like [`Hooks::message`], for a message that `sender` has sent to the occupants of a room.
    pub fn room_message(
        &self,
        room: &BareJid,
        sender: &Jid,
        stanza: &Stanza,
        is_stored: bool,
    ) -> Vec<HookEvent> {
        let kind = HookEventKind::RoomMessage;
        let shared = self.wanting(event_bit(kind));
        let Some(shared) = shared.filter(|_| is_reported(stanza, is_stored)) else {
            return Vec::new();
        };
        let (config, address) = (shared.config.borrow().clone(), room.to_jid());
        // Only hooks of the room's host get the event. The sender's host must not see the messages of another host's room.
        let hosts = hosts_of(&config, [&address, &address]);
        let running = shared.running.read();
        let all = running.iter().map(|running| &running.definition);
        let wanting = all.filter(|own| {
            let hook = &own.hook;
            hook.events.contains(&kind)
                && hook.covers(&hosts)
                && (hook.jid.is_none() || !may_loop(own, &running, &[sender]))
        });
        event_per_hook(wanting, || {
            let data = RoomMessageData {
                message: describe(stanza),
                stanza_id: None,
                room: room.to_string(),
                nick: stanza.from().and_then(Jid::resource).map(str::to_owned),
                sender: sender.bare_str().to_owned(),
            };
            event(kind.as_str(), room.as_str(), json!(data))
        })
    }

    /// Starts sending the events of a message that has been delivered. `is_stored` is whether they were committed with it.
    pub fn delivered(&self, events: &[HookEvent], is_stored: bool) {
        let Some(shared) = self.0.as_ref().filter(|_| !events.is_empty()) else {
            return;
        };
        let running = shared.running.read();
        for event in events {
            match running
                .iter()
                .find(|hook| hook.definition.queue == event.queue)
            {
                // The event is in the database, so only wake the task that sends stored events.
                Some(hook) if is_stored => hook.state.stored.notify_one(),
                Some(hook) => hook.enqueue(event.clone()),
                None => {}
            }
        }
    }

    /// Queues an event in memory. It does not wait, and needs no database.
    fn queue_in_memory(
        &self,
        kind: HookEventKind,
        hosts: &[&str],
        subject: &str,
        data: impl FnOnce() -> Value,
    ) {
        let Some(shared) = self.wanting(event_bit(kind)) else {
            return;
        };
        let running = shared.running.read().clone();
        let all = running.iter().map(|running| &running.definition);
        let wanting =
            all.filter(|Definition { hook, .. }| hook.events.contains(&kind) && hook.covers(hosts));
        let events = event_per_hook(wanting, || event(kind.as_str(), subject, data()));
        self.delivered(&events, false);
    }

    /// Reports the presence that a local client broadcasts.
    pub fn presence(&self, from: &Jid, stanza: &Stanza) {
        self.queue_in_memory(
            HookEventKind::Presence,
            &[from.domain()],
            from.bare_str(),
            || {
                json!(PresenceData {
                    from: from.to_string(),
                    available: stanza.type_attr().is_none(),
                    show: text_of(stanza, "show"),
                    status: text_of(stanza, "status"),
                    stanza: xml_of(stanza)
                })
            },
        );
    }

    /// Reports that a session has started.
    pub fn login(&self, jid: &Jid, address: Option<IpAddr>, mechanism: &str) {
        let data = || {
            json!(LoginData {
                jid: jid.to_string(),
                address: address.map(|address| address.to_string()),
                mechanism: mechanism.to_owned()
            })
        };
        self.queue_in_memory(HookEventKind::Login, &[jid.domain()], jid.bare_str(), data);
    }

    /// Reports that a session has ended.
    pub fn logout(&self, jid: &Jid, reason: &str) {
        let data = || {
            json!(LogoutData {
                jid: jid.to_string(),
                reason: reason.to_owned()
            })
        };
        self.queue_in_memory(HookEventKind::Logout, &[jid.domain()], jid.bare_str(), data);
    }

    /// Reports that an alert has begun or ended. Without a host, only hooks for the whole server get it. It has no subject.
    pub fn alert(&self, host: Option<&str>, data: Value) {
        self.queue_in_memory(HookEventKind::Alert, host.as_slice(), "", || data);
    }
}

impl Running {
    /// Sends the event `test`, once.
    ///
    /// # Errors
    /// Why the hook did not accept it.
    pub async fn test(&self) -> Result<(), String> {
        // Only the caller learns of a failure. If it were recorded, an idle hook would count as failing until its next event.
        self.call(&event("test", "", json!({}))).await?;
        self.succeeded(super::running::Outcome::Accepted);
        Ok(())
    }
}

/// The events for a change that is about to be stored. The hooks are read from the database, so this needs no running server.
async fn stored(
    storage: &dyn Storage,
    config: &Config,
    kind: HookEventKind,
    host: &str,
    subject: &str,
    data: Value,
) -> Result<Vec<HookEvent>, Error> {
    let all = Definition::all(config, &added::read_or_none(storage).await?);
    let wanting = all
        .iter()
        .filter(|Definition { hook, .. }| hook.events.contains(&kind) && hook.covers(&[host]));
    Ok(event_per_hook(wanting, || {
        event(kind.as_str(), subject, data)
    }))
}

/// The events to store with a change to an account.
///
/// # Errors
/// If the added hooks cannot be read.
pub async fn account_events(
    storage: &dyn Storage,
    config: &Config,
    host: &str,
    account: &str,
    change: &str,
) -> Result<Vec<HookEvent>, Error> {
    let data = json!(AccountData {
        account: account.to_owned(),
        change: change.to_owned()
    });
    stored(storage, config, HookEventKind::Account, host, account, data).await
}

/// The events to store with an abuse report.
///
/// # Errors
/// If the added hooks cannot be read.
pub async fn report_events(
    storage: &dyn Storage,
    config: &Config,
    report: &Report,
) -> Result<Vec<HookEvent>, Error> {
    let data = json!(ReportData {
        id: report.id.clone(),
        reporter: report.reporter.clone(),
        reported: report.reported.clone(),
        reason: report.reason.clone(),
        text: report.text.clone(),
        messages: report.messages.clone()
    });
    stored(
        storage,
        config,
        HookEventKind::Report,
        report.host.as_str(),
        &report.reporter,
        data,
    )
    .await
}

/// The events to store with the final usage record of a transfer.
///
/// # Errors
/// If the added hooks cannot be read.
pub async fn transfer_events(
    storage: &dyn Storage,
    config: &Config,
    transfer: &Transfer,
) -> Result<Vec<HookEvent>, Error> {
    let data = json!(TransferData {
        id: transfer.id.clone(),
        account: transfer.account.clone(),
        peer: transfer.peer.clone(),
        started: datetime::format_seconds(transfer.started_at.0),
        ended: datetime::format_seconds(transfer.updated_at.0),
        bytes: transfer.bytes,
        outcome: transfer.outcome.clone()
    });
    stored(
        storage,
        config,
        HookEventKind::Transfer,
        transfer.host.as_str(),
        &transfer.account,
        data,
    )
    .await
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fields(children: &str) -> Value {
        let message = Stanza::parse_stored(format!("<message>{children}</message>").into());
        json!(describe(&message.unwrap()))
    }

    #[test]
    fn only_a_message_without_content_is_a_marker() {
        let displayed = "<displayed xmlns='urn:xmpp:chat-markers:0' id='1'/>";
        let read = fields(displayed);
        assert_eq!(read["marker"], "read");
        assert_eq!(read["marked"], "1");
        let receipt = fields("<received xmlns='urn:xmpp:receipts' id='2'/>");
        assert_eq!(receipt["marker"], "delivered");
        let text = fields(&format!("<body>a</body>{displayed}"));
        assert!(text.get("marker").is_none());
    }

    #[test]
    fn only_a_shallow_object_is_passed_on_as_data() {
        let data = |text: &str| fields(&format!("<json xmlns='urn:xmpp:json:0'>{text}</json>"));
        assert_eq!(data(r#"{"a":["&lt;"]}"#)["data"], json!({ "a": ["<"] }));

        let (open, close) = ("[".repeat(DATA_DEPTH_MAX), "]".repeat(DATA_DEPTH_MAX));
        let deep = format!(r#"{{"a":{open}{close}}}"#);
        for text in ["{", "[1]", deep.as_str()] {
            assert!(data(text).get("data").is_none(), "{text}");
        }
    }

    #[test]
    fn the_data_of_a_message_cannot_take_its_stanza_id() {
        let data = json!({ "data": { "stanza_id": null }, "stanza_id": null });
        let mut stored = event("message", "", data);
        crate::hooks::payloads::set_stanza_id(&mut stored, "1");

        let body: Value = serde_json::from_slice(&stored.body).unwrap();
        let expected = json!({ "data": { "stanza_id": null }, "stanza_id": "1" });
        assert_eq!(body["data"], expected);
    }

    #[test]
    fn edits_retractions_and_files_are_named() {
        let edit = fields("<replace xmlns='urn:xmpp:message-correct:0' id='1'/>");
        assert_eq!(edit["replace"], "1");
        let retraction = fields("<retract xmlns='urn:xmpp:message-retract:1' id='2'/>");
        assert_eq!(retraction["retract"], "2");

        let shared = "<file-sharing xmlns='urn:xmpp:sfs:0'><sources>\
            <url-data xmlns='http://jabber.org/protocol/url-data' target='https://a.example/1'/></sources></file-sharing>";
        let linked = "<x xmlns='jabber:x:oob'><url>https://a.example/1</url></x>";
        for children in [shared, linked, format!("{shared}{linked}").as_str()] {
            assert_eq!(
                fields(children)["attachments"],
                json!(["https://a.example/1"])
            );
        }
    }
}
