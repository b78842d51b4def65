//! How much of an archive a phone has, and the queries with which it catches up.

use crate::load::scanner::{attribute, text_after};

pub struct Cursor {
    /// `None` for the account's own archive.
    room: Option<String>,
    /// The stanza-id up to which the phone has the whole archive.
    caught_up_to: Option<String>,
    /// Without a stanza-id, the phone has the archive up to this time (XEP-0082).
    pub start: Option<String>,
    is_behind: bool,
}

impl Cursor {
    pub fn new(room: Option<String>) -> Self {
        Self {
            room,
            caught_up_to: None,
            start: None,
            is_behind: false,
        }
    }

    /// Records that messages may have been missed.
    pub fn fall_behind(&mut self) {
        self.is_behind = true;
    }

    /// Records the stanza-id of a message that has arrived live.
    pub fn note(&mut self, stanza_id: &str) {
        if !self.is_behind {
            self.caught_up_to = Some(stanza_id.to_owned());
        }
    }

    /// Records the end of a page, and returns the query for the next one, if there is one.
    pub fn next_page(&mut self, fin: &[u8]) -> Option<String> {
        if let Some(last) = text_after(fin, "<last") {
            self.caught_up_to = Some(last.to_owned());
        }

        self.is_behind = attribute(fin, "complete") != Some("true");
        self.query_if_behind()
    }

    pub fn query_if_behind(&self) -> Option<String> {
        self.is_behind.then(|| self.query())
    }

    pub fn query(&self) -> String {
        let to = self.room.as_ref().map(|room| format!(" to='{room}'"));
        let after = self
            .caught_up_to
            .as_ref()
            .map(|id| format!("<after>{id}</after>"));
        let form = match (&after, &self.start) {
            (None, Some(start)) => format!(
                "<x xmlns='jabber:x:data' type='submit'>\
                 <field var='FORM_TYPE' type='hidden'><value>urn:xmpp:mam:2</value></field>\
                 <field var='start'><value>{start}</value></field></x>"
            ),
            _ => String::new(),
        };

        format!(
            "<iq type='set' id='q'{}><query xmlns='urn:xmpp:mam:2'>{form}\
             <set xmlns='http://jabber.org/protocol/rsm'><max>50</max>{}</set></query></iq>",
            to.unwrap_or_default(),
            after.unwrap_or_default()
        )
    }
}
