//! A test client's unacknowledged messages. This is unrelated to the server's outbox for remote servers.

use std::collections::VecDeque;

use super::record::{Message, Record, SendOutcome};
use crate::load::connection::Connection;

/// The unacknowledged messages, oldest first, each with its stanza number (XEP-0198).
pub struct Outbox {
    unanswered: VecDeque<(Message, u32)>,
    record: Record,
}

impl Outbox {
    /// An empty outbox that reports acknowledgements to `record`.
    pub fn new(record: Record) -> Outbox {
        Outbox {
            unanswered: VecDeque::new(),
            record,
        }
    }

    /// Whether the server has acknowledged everything.
    pub fn is_empty(&self) -> bool {
        self.unanswered.is_empty()
    }

    /// Whether a new message may be sent, if at most `window` may be unanswered.
    pub fn has_capacity(&self, window: Option<usize>) -> bool {
        let is_full = window.is_some_and(|window| self.unanswered.len() >= window);
        self.is_empty() || !(is_full || self.record.is_throttled())
    }

    /// Sends a message and, if stream management is enabled, requests an acknowledgement.
    pub fn send(&mut self, connection: &mut Connection, message: Message, stanza: &str) {
        connection.push(stanza);
        if let Some(management) = &mut connection.management {
            management.sent = management.sent.wrapping_add(1);
            self.unanswered.push_back((message, management.sent));
            connection.push("<r xmlns='urn:xmpp:sm:3'/>");
        }
    }

    /// Takes the unacknowledged messages, to resend them on a resumed or new stream (XEP-0198 §5).
    pub fn take(&mut self, connection: &mut Connection) -> Vec<Message> {
        if let Some(management) = &mut connection.management {
            // Counting continues from the last stanza that the server has handled.
            management.sent = management.acknowledged;
        }
        let unanswered = self.unanswered.drain(..).map(|(message, _)| message);
        let to_resend = unanswered.filter(|message| self.record.error(*message).is_none());
        to_resend.collect()
    }

    /// Marks all messages up to the server's `h` as acknowledged, unless they were returned with an error.
    pub fn note_acknowledgements(&mut self, connection: &Connection) {
        let Some(management) = &connection.management else {
            return;
        };
        while let Some((message, stanza_number)) = self.unanswered.front().copied() {
            // The counters wrap around, so a huge difference means that this stanza is not acknowledged yet.
            if management.acknowledged.wrapping_sub(stanza_number) > u32::MAX / 2 {
                return;
            }
            self.unanswered.pop_front();
            if self.record.error(message).is_none() {
                self.record.set_outcome(message, SendOutcome::Acknowledged);
            }
        }
    }
}
