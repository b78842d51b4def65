//! Reads the archives of accounts, their preferences, and offline messages.

use eider_xmpp::ns;

use super::{Entry, ReadLocation, Reader, stanzas};
use crate::lua::Value;
use crate::record::Message;
use crate::{Error, Record};

impl Reader<'_> {
    pub(super) fn archived(&mut self, at: ReadLocation<'_>, entry: Entry) -> Result<(), Error> {
        let message = Message {
            id: entry.key,
            at: entry.at,
            peer: entry.with,
            xml: stanzas::xml(&entry.element),
            ..Message::default()
        };
        (self.sink).record(at.place, &at.account(), Record::Archived(message))
    }

    /// Reads an offline message. Its id is its stanza-id in the archive, if any, because clients never saw the entry's key.
    pub(super) fn offline(&mut self, at: ReadLocation<'_>, entry: Entry) -> Result<(), Error> {
        let account = format!("{}@{}", at.user, at.host);
        let mut children = entry.element.children();
        let id = children.rfind(|child| {
            child.is("stanza-id", ns::STANZA_ID) && child.attr("by") == Some(&account)
        });
        let message = Message {
            id: id.and_then(|id| id.attr("id")).map(str::to_owned),
            at: entry.at,
            peer: entry.element.attr("from").map(str::to_owned),
            xml: stanzas::xml(&entry.element),
            ..Message::default()
        };
        (self.sink).record(at.place, &at.account(), Record::Offline(message))
    }

    /// Emits archive preferences. `exceptions` maps each address to `true` (always archive) or `false` (never).
    pub(super) fn preferences(
        &mut self,
        at: ReadLocation<'_>,
        default: &Value,
        exceptions: &Value,
    ) -> Result<(), Error> {
        let with = |choice| {
            let chosen = exceptions.named().filter(|e| *e.1 == Value::Bool(choice));
            let mut jids: Vec<_> = chosen.map(|(jid, _)| jid.into_owned()).collect();
            jids.sort();
            jids
        };
        let default = match default {
            Value::Bool(false) => "never",
            _ => default.text().unwrap_or("always"),
        };
        let record = Record::ArchivePreferences {
            default: default.to_owned(),
            always: with(true),
            never: with(false),
        };
        self.sink.record(at.place, &at.account(), record)
    }
}
