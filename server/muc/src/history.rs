//! XEP-0045 §7.2.13 to §7.2.15: the recent messages and the subject that a client gets when it joins.

use std::collections::VecDeque;

use eider_storage::{Position, Timestamp};
use eider_xmpp::element::Element;
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::payload::muc::HistoryWanted;
use eider_xmpp::payload::{delay, quotation, stanza_id};
use eider_xmpp::stanza::Stanza;

use crate::slow_mode::SlowMode;

/// Maximum total size of a room's history.
const BYTES_MAX: usize = 1 << 20;

/// Where a message of the history is, compared with the positions at which people's histories start.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Place {
    Archived(Position),
    /// It has no position, but nobody has begun to take part since, and the room has not been opened.
    AfterEveryStart,
    Unknown,
}

struct Entry {
    at: Timestamp,
    place: Place,
    /// Includes the `<delay/>`.
    stanza: Stanza,
    /// The number of archive rows from this message up to the next one in the history, such as receipts and reactions.
    rows: u64,
}

/// The limit on `rows` of an entry. A room whose archive is disabled keeps the sum of all `rows` in the database, so read markers
/// and reactions could otherwise pile up.
const ROWS_PER_MESSAGE_MAX: u64 = 100;

/// The latest messages of a room.
#[derive(Default)]
pub struct History {
    entries: VecDeque<Entry>,
    bytes: usize,
    /// The time of each account's last message, for slow mode, which enforces a pause between an account's messages.
    pub slow_mode: SlowMode,
}

/// Adds a `<delay/>`, unless the message has one because it was imported from a one-to-one chat (§7.9).
pub fn delayed(stanza: &Stanza, room: &BareJid, at: Timestamp) -> Stanza {
    if stanza.has("delay", ns::DELAY) {
        return stanza.clone();
    }
    let delay = delay::fragment(room.as_str(), at.0);
    stanza.rewrite().append(&delay).build()
}

/// Whether an archived message belongs in the history. Read markers, receipts and reactions would crowd out the conversation.
pub fn belongs(stanza: &Stanza) -> bool {
    stanza.children().any(|child| {
        matches!(
            (child.ns.as_ref(), child.name),
            (ns::CLIENT, "body") | (ns::EME, "encryption") | (ns::RETRACTION, _)
        )
    })
}

impl History {
    /// The number of newest archive rows from which the history can be rebuilt.
    pub fn rows(&self) -> u64 {
        self.entries.iter().map(|entry| entry.rows).sum()
    }

    /// Adds an archived message, and forgets the oldest beyond `max`.
    pub fn push(
        &mut self,
        stanza: &Stanza,
        position: Option<Position>,
        room: &BareJid,
        at: Timestamp,
        max: usize,
    ) {
        if !belongs(stanza) {
            if let Some(newest) = self.entries.back_mut() {
                newest.rows = (newest.rows + 1).min(ROWS_PER_MESSAGE_MAX);
            }
        } else if max > 0 {
            let mut stanza = delayed(stanza, room, at);
            let quoted = quotation::quoted_id(&stanza).and_then(|id| self.find(room, &id));
            if quoted.is_some_and(|quoted| quoted.has("retracted", ns::RETRACTION)) {
                stanza = quotation::removed(&stanza);
            }
            self.bytes += stanza.as_bytes().len();
            self.entries.push_back(Entry {
                at,
                place: position.map_or(Place::AfterEveryStart, Place::Archived),
                stanza,
                rows: 1,
            });
        }
        while self.entries.len() > max || self.bytes > BYTES_MAX {
            let Some(oldest) = self.entries.pop_front() else {
                break;
            };
            self.bytes -= oldest.stanza.as_bytes().len();
        }
    }

    /// Records that somebody's history starts now, after all messages so far.
    pub fn note_start(&mut self) {
        for entry in &mut self.entries {
            if entry.place == Place::AfterEveryStart {
                entry.place = Place::Unknown;
            }
        }
    }

    /// The message with this stanza-id.
    pub fn find(&self, room: &BareJid, id: &str) -> Option<&Stanza> {
        let mut all = self.entries.iter().map(|entry| &entry.stanza);
        all.find(|stanza| stanza_id::id_by(stanza, room.as_str()).as_deref() == Some(id))
    }

    /// Replaces the message with this stanza-id.
    pub fn replace(&mut self, room: &BareJid, id: &str, with: impl FnOnce(&Stanza) -> Stanza) {
        let room = room.as_str();
        let has_id =
            |entry: &&mut Entry| stanza_id::id_by(&entry.stanza, room).as_deref() == Some(id);
        if let Some(entry) = self.entries.iter_mut().find(has_id) {
            self.bytes -= entry.stanza.as_bytes().len();
            entry.stanza = with(&entry.stanza);
            self.bytes += entry.stanza.as_bytes().len();
        }
    }

    /// Removes the quotations of the messages with these stanza-ids.
    pub fn remove_quotations(&mut self, ids: &[String]) {
        if ids.is_empty() {
            return;
        }
        for entry in &mut self.entries {
            if quotation::quoted_id(&entry.stanza).is_some_and(|id| ids.contains(&id)) {
                self.bytes -= entry.stanza.as_bytes().len();
                entry.stanza = quotation::removed(&entry.stanza);
                self.bytes += entry.stanza.as_bytes().len();
            }
        }
    }

    /// Removes the message with this stanza-id.
    pub fn remove(&mut self, room: &BareJid, id: &str) {
        let has_id =
            |entry: &Entry| stanza_id::id_by(&entry.stanza, room.as_str()).as_deref() == Some(id);
        let Some(place) = self.entries.iter().position(has_id) else {
            return;
        };
        if let Some(gone) = self.entries.remove(place) {
            self.bytes -= gone.stanza.as_bytes().len();
            // Its rows are still in the archive.
            if let Some(earlier) = place.checked_sub(1).and_then(|at| self.entries.get_mut(at)) {
                earlier.rows += gone.rows;
            }
        }
    }

    /// The newest readable messages within all of the requested limits, oldest first.
    pub fn wanted(
        &self,
        wanted: &HistoryWanted,
        now: Timestamp,
        is_readable: impl Fn(Place) -> bool,
    ) -> Vec<Stanza> {
        let since = wanted.since.unwrap_or(i64::MIN);
        let recent = wanted
            .seconds
            .map(|seconds| now.minus_seconds(seconds.into()));
        let since = since.max(recent.map_or(i64::MIN, |recent| recent.0));
        let mut chars_left = wanted.max_chars.unwrap_or(usize::MAX);
        let newest = self.entries.iter().rev();
        let newest = newest.take(wanted.max_stanzas.unwrap_or(usize::MAX));
        let mut found: Vec<Stanza> = newest
            .take_while(|entry| entry.at.0 >= since && is_readable(entry.place))
            .map_while(|entry| {
                let text = String::from_utf8_lossy(entry.stanza.as_bytes());
                chars_left = chars_left.checked_sub(text.chars().count())?;
                Some(entry.stanza.clone())
            })
            .collect();
        found.reverse();
        found
    }
}

/// §7.2.15: the empty subject that is sent if none was ever set.
pub fn no_subject(room: &BareJid) -> Stanza {
    let message = Element::new("message", ns::CLIENT)
        .with_attr("from", room.as_str())
        .with_attr("type", "groupchat")
        .with_child(Element::new("subject", ns::CLIENT));
    Stanza::from_element(&message)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: i64 = 1_000_000;

    fn history_of(count: i64) -> History {
        let room = BareJid::parse("coven@x").expect("a JID");
        let mut history = History::default();
        for n in 0..count {
            let message = format!("<message id='{n}' type='groupchat'><body>{n}</body></message>");
            let stanza = Stanza::parse_stored(message.into()).expect("well-formed");
            history.push(&stanza, None, &room, Timestamp(n * SECOND), 5);
        }
        history
    }

    #[test]
    fn history_respects_every_requested_limit() {
        let history = history_of(9);
        let shown = |wanted: HistoryWanted| {
            let stanzas = history.wanted(&wanted, Timestamp(9 * SECOND), |_| true);
            let ids = stanzas.iter().filter_map(Stanza::id);
            ids.map(|id| id.into_owned()).collect::<String>()
        };
        let all = HistoryWanted::default();
        assert_eq!(shown(all), "45678");
        let most = |max_stanzas| HistoryWanted {
            max_stanzas: Some(max_stanzas),
            ..all
        };
        assert_eq!((shown(most(2)), shown(most(0))), ("78".into(), "".into()));
        assert_eq!(
            shown(HistoryWanted {
                seconds: Some(2),
                ..all
            }),
            "78"
        );
        let since = HistoryWanted {
            since: Some(6 * SECOND),
            ..most(9)
        };
        assert_eq!(shown(since), "678");
        let one = history.entries[4].stanza.as_bytes().len();
        let chars = |max_chars| HistoryWanted {
            max_chars: Some(max_chars),
            ..all
        };
        assert_eq!(shown(chars(2 * one)), "78");
        assert_eq!(
            (shown(chars(one - 1)), shown(chars(0))),
            ("".into(), "".into())
        );
    }
}
