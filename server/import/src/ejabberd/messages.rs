//! Reads ejabberd's archives, archive preferences and offline messages.

use eider_xmpp::{Element, datetime, ns};

use super::{Outcome, Reader, address, compressed, non_empty, optional, parse_xml, standalone};
use crate::dump::Row;
use crate::erlang;
use crate::record::{Message, Owner, Record};

impl Reader<'_> {
    pub(super) fn archived(&mut self, row: &Row) -> Outcome {
        let user = row.text("username")?;
        let owner = match user.split_once('@') {
            Some((name, service)) => Owner::room(name, service),
            None => self.owner(row)?,
        };
        let owner_jid = format!("{}@{}", owner.name, owner.host);
        let (stored, peer) = (row.bytes("xml")?, row.text("peer")?);
        let mut stanza = if compressed::is_compressed(stored) {
            let xml = compressed::expand(stored, &owner_jid, peer);
            message(xml.ok_or("its compressed XML is damaged")?.as_bytes())?
        } else {
            message(row.text("xml")?.as_bytes())?
        };
        if owner.is_room {
            // ejabberd stores the message as it was sent, with the sender's real address.
            let nick = optional(row, "nick")?;
            let slash = if nick.is_empty() { "" } else { "/" };
            stanza.set_attr("from", [&owner_jid, slash, nick].concat());
            stanza.remove_attr("to");
        }
        let at = row.integer("timestamp")?;
        let message = Message {
            id: Some(at.to_string()),
            at,
            peer: non_empty(peer),
            xml: standalone(&stanza),
            ..Message::default()
        };
        self.emit(&owner, Record::Archived(message))
    }

    /// Reads an offline message. Its time is in the `delay` that ejabberd has added, and its id in its stanza-id, if any.
    pub(super) fn offline(&mut self, row: &Row) -> Outcome {
        let owner = self.owner(row)?;
        let owner_jid = format!("{}@{}", owner.name, owner.host);
        let mut stanza = message(row.text("xml")?.as_bytes())?;
        let is_servers_delay = |child: &Element| {
            child.is("delay", ns::DELAY) && child.attr("from") == Some(&owner.host)
        };
        let delays = || stanza.children().filter(|c| c.is("delay", ns::DELAY));
        let delay = delays().find(|child| is_servers_delay(child));
        let stamp = delay.or(delays().next()).and_then(|d| d.attr("stamp"));
        let at = stamp.and_then(|stamp| datetime::parse(stamp).ok());
        let id = stanza
            .children()
            .find(|child| {
                child.is("stanza-id", ns::STANZA_ID) && child.attr("by") == Some(&owner_jid)
            })
            .and_then(|child| non_empty(child.attr("id")?));
        stanza.retain_children(|child| !is_servers_delay(child));
        let message = Message {
            id,
            at: at.ok_or("it has no delay element with its time")?,
            peer: stanza.attr("from").map(str::to_owned),
            xml: standalone(&stanza),
            ..Message::default()
        };
        self.emit(&owner, Record::Offline(message))
    }

    pub(super) fn preferences(&mut self, row: &Row) -> Outcome {
        let addresses = |column: &str| -> Result<Vec<String>, String> {
            let list = erlang::parse(row.text(column)?.as_bytes())?;
            list.elements().iter().map(address).collect()
        };
        let record = Record::ArchivePreferences {
            default: row.text("def")?.to_owned(),
            always: addresses("always")?,
            never: addresses("never")?,
        };
        self.emit(&self.owner(row)?, record)
    }
}

fn message(xml: &[u8]) -> Result<Element, String> {
    let mut stanza = parse_xml(xml)?;
    if !stanza.is("message", ns::CLIENT) {
        return Err("it is not a message".to_owned());
    }
    // An obsolete copy of the stanza-id.
    stanza.retain_children(|child| !child.is("archived", "urn:xmpp:mam:tmp"));
    Ok(stanza)
}
