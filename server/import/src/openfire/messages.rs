//! Reads Openfire's offline messages, room logs, and the archive of its monitoring plugin.

use eider_xmpp::{Element, ns};

use super::{Failure, Outcome, Reader, non_empty, optional, parse, standalone, time};
use crate::dump::Row;
use crate::record::{Message, Owner, Record};
use crate::sink::Error;

/// A room's log and the plugin record the same message at most this many microseconds apart.
const DUPLICATE_WINDOW_US: i64 = 2_000_000;
const DAY_US: i64 = 86_400_000_000;

impl Reader<'_> {
    pub(super) fn offline(&mut self, row: &Row) -> Outcome {
        let (owner, stanza) = (self.user(row)?, parse(row.text("stanza")?)?);
        let message = Message {
            id: stanza_id(&stanza, &owner),
            at: sent_at(row, "creationdate")?,
            peer: stanza.attr("from").map(str::to_owned),
            xml: standalone(&stanza),
            ..Message::default()
        };
        self.emit(&owner, Record::Offline(message))
    }

    /// Reads a row of the plugin's archive. It becomes a message in the sender's and in the recipient's archive, or in a room's.
    pub(super) fn archived(&mut self, row: &Row) -> Outcome {
        let (from, to) = (row.text("fromjid")?, row.text("tojid")?);
        let full = |bare: &str, column| -> Result<String, String> {
            Ok(match optional(row, column)? {
                "" => bare.to_owned(),
                resource => format!("{bare}/{resource}"),
            })
        };
        let (sender, recipient) = (full(from, "fromjidresource")?, full(to, "tojidresource")?);
        if let Some((service, room)) = self.room_at(to)? {
            return self.archived_in_room(row, &service, &room, sender);
        }
        let mut stanza = stanza(row, "chat")?;
        for (name, address) in [("from", &sender), ("to", &recipient)] {
            if stanza.attr(name).is_none() {
                stanza.set_attr(name, address);
            }
        }
        // Each copy is the owner of an archive, if that is local, and the other party. A message to oneself is stored once.
        let copies = [
            (self.local(from).filter(|_| from != to), recipient),
            (self.local(to), sender),
        ];
        if copies.iter().all(|(owner, _)| owner.is_none()) {
            return Err("neither its sender nor its recipient is a local account".into());
        }
        for (owner, peer) in copies {
            let Some(owner) = owner else { continue };
            let message = Message {
                id: stanza_id(&stanza, &owner).or(non_empty(optional(row, "messageid")?)),
                at: sent_at(row, "sentdate")?,
                peer: Some(peer),
                xml: standalone(&stanza),
                ..Message::default()
            };
            self.emit(&owner, Record::Archived(message))?;
        }
        Ok(())
    }

    /// The id of the room service and the room, if this address is a local room's.
    pub(super) fn room_at(&self, jid: &str) -> Result<Option<(String, Owner)>, Failure> {
        let (name, domain) = jid.split_once('@').unwrap_or_default();
        let subdomain = domain
            .strip_suffix(&self.host)
            .and_then(|rest| rest.strip_suffix('.'));
        let Some(subdomain) = subdomain else {
            return Ok(None);
        };
        let service = self
            .held_values("ofmucservice by subdomain", subdomain)?
            .pop();
        Ok(service.map(|service| (service, Owner::room(name, domain))))
    }

    fn archived_in_room(
        &mut self,
        row: &Row,
        service: &str,
        room: &Owner,
        sender: String,
    ) -> Outcome {
        let stanza = stanza(row, "groupchat")?;
        // A private message must not reach the room's archive. The plugin also stores it as a chat.
        if !optional(row, "ispmforjid")?.is_empty() || stanza.attr("type") != Some("groupchat") {
            return Ok(
                self.warn("private messages in rooms are imported only from personal archives")?
            );
        }
        let ids = self.held_values("ofmucroom by name", &format!("{service}\n{}", room.name))?;
        let id = ids
            .first()
            .ok_or("its room was temporary or has been deleted")?;
        // The plugin stores the sender's nickname as the resource of the room's address.
        let (nick, at) = (optional(row, "tojidresource")?, sent_at(row, "sentdate")?);
        if self.is_archived_by_plugin(room) {
            let since = self.served_since.entry(room.clone()).or_insert(at);
            *since = at.min(*since);
        }

        // Skip the message if the room's log has it too. Its time there may fall into a neighbouring window.
        for near in [
            at - DUPLICATE_WINDOW_US,
            at,
            at.saturating_add(DUPLICATE_WINDOW_US),
        ] {
            let key = log_key(id, nick, near, optional(row, "body")?);
            if !self.held.with_key("logged", &key)?.is_empty() {
                return Ok(());
            }
        }
        let mut message = room_message(stanza, room, nick, at);
        message.id = message.id.or(non_empty(optional(row, "messageid")?));
        message.peer = Some(sender);
        self.emit(room, Record::Archived(message))
    }

    /// Whether the monitoring plugin archives this room. An empty list of rooms means all.
    pub(super) fn is_archived_by_plugin(&self, room: &Owner) -> bool {
        let property = |name: &str| self.properties.get(name).map_or("", |text| text.trim());
        let listed = property("conversation.roomsArchived");
        property("conversation.roomArchiving") == "true"
            && (listed.is_empty() || listed.split(',').any(|name| name.trim() == room.name))
    }

    /// Keeps from non-members the messages that they could not query. Openfire itself answers no queries for a room's log, and the
    /// plugin serves only its own archive, up to the age in `conversation.maxRetrievable`.
    pub(super) fn keep_logs_private(&mut self) -> Result<(), Error> {
        let days = self.properties.get("conversation.maxRetrievable");
        let oldest_retrievable = match days.and_then(|days| days.trim().parse::<i64>().ok()) {
            Some(days @ 1..) => self.dumped_at - days.saturating_mul(DAY_US),
            _ => 0,
        };
        for (room, since) in &self.served_since {
            // The plugin's first message is imported with its time in the log, which can be earlier.
            let until = oldest_retrievable.max(since - DUPLICATE_WINDOW_US);
            self.sink.private_past(room, until)?;
        }
        Ok(())
    }

    /// Remembers a message of a room's log in the first pass, so that the plugin's copy of it is skipped as a duplicate.
    pub(super) fn hold_logged(&mut self, row: &Row) -> Outcome {
        let (nick, body) = (optional(row, "nickname")?, optional(row, "body")?);
        let key = log_key(row.text("roomid")?, nick, sent_at(row, "logtime")?, body);
        Ok(self.held.add("logged", &key, row.line(), &[])?)
    }

    pub(super) fn logged(&mut self, row: &Row) -> Outcome {
        let room = self.room_with_id(row.text("roomid")?)?;
        let (nick, at) = (optional(row, "nickname")?, sent_at(row, "logtime")?);
        let mut message = room_message(stanza(row, "groupchat")?, &room, nick, at);
        // The sender is the room itself if Openfire did not know the real one.
        let sender = optional(row, "sender")?;
        let is_room = sender.split('/').next() == Some(&address(&room));
        message.peer = non_empty(sender).filter(|_| !is_room);
        self.emit(&room, Record::Archived(message))
    }
}

/// The key under which a room's log and the plugin's archive are compared. `room` is the room's id, and the time is rounded down
/// to a window of `DUPLICATE_WINDOW_US`.
fn log_key(room: &str, nick: &str, at: i64, body: &str) -> String {
    let start: String = body.chars().take(100).collect();
    format!("{room}\n{nick}\n{}\n{start}", at / DUPLICATE_WINDOW_US)
}

fn sent_at(row: &Row, column: &str) -> Result<i64, String> {
    time(row, column)?.ok_or_else(|| "it has no time".to_owned())
}

fn address(owner: &Owner) -> String {
    format!("{}@{}", owner.name, owner.host)
}

fn stanza_id(stanza: &Element, owner: &Owner) -> Option<String> {
    let address = address(owner);
    let mut ids = stanza
        .children()
        .filter(|child| child.is("stanza-id", ns::STANZA_ID));
    non_empty(ids.find(|id| id.attr("by") == Some(&address))?.attr("id")?)
}

fn room_message(mut stanza: Element, room: &Owner, nick: &str, at: i64) -> Message {
    let separator = if nick.is_empty() { "" } else { "/" };
    stanza.set_attr("from", format!("{}{separator}{nick}", address(room)));
    stanza.remove_attr("to");
    Message {
        id: stanza_id(&stanza, room),
        at,
        peer: None,
        xml: standalone(&stanza),
        ..Message::default()
    }
}

/// The stored stanza, or one made of the columns `body` and `subject` if the row has none.
fn stanza(row: &Row, kind: &'static str) -> Result<Element, String> {
    let text = |name, text: &str| Element::new(name, ns::CLIENT).with_text(text);
    let body = optional(row, "body")?;
    let stored = optional(row, "stanza")?;
    if stored.is_empty() {
        let mut stanza = Element::new("message", ns::CLIENT).with_attr("type", kind);
        for name in ["subject", "body"] {
            if let Some(content) = row.optional_text(name)? {
                stanza.push(text(name, content));
            }
        }
        return Ok(stanza);
    }
    let mut stanza = parse(stored)?;
    // Before 4.4, Openfire stored the stanza reformatted, which changed the body's white space.
    let stored_body = stanza.child_text("body", ns::CLIENT).unwrap_or_default();
    if stored_body != body && stored_body.split_whitespace().eq(body.split_whitespace()) {
        stanza.retain_children(|child| !child.is("body", ns::CLIENT));
        stanza.push(text("body", body));
    }
    Ok(stanza)
}
