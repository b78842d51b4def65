//! Remembers recently refused messages in memory, for `eider message status`. A refusal leaves no row in the database, and an
//! accepted message costs nothing here.
//!
//! A session records each error that it sends its client for a message, so every refusal of a local client is seen, whatever its
//! source. An error repeats only the `id` of its message, and must not reveal a recipient's reason. The places that know the
//! origin-id or the reason therefore add a record of their own.

use std::collections::VecDeque;
use std::hash::BuildHasher;

use eider_base::clock;
use eider_base::errors::may_have_taken_effect;
use eider_xmpp::error::{ErrorType, StanzaCondition, StanzaError};
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::payload::{stanza_id, visible};
use eider_xmpp::stanza::{Kind, MessageType, Stanza};
use foldhash::fast::RandomState;
use parking_lot::Mutex;

use crate::peers::payload::RefusedMessage;
use crate::peers::{FeatureLevel, Peers, messages};

/// Senders are spread over this many lists, so that one sender's flood displaces the records of few others.
const LISTS: usize = 64;
const RECORDS_PER_LIST: usize = 256;
/// A record with longer addresses and ids is not kept.
const NAME_BYTES_MAX: usize = 512;
const TEXT_CHARACTERS_MAX: usize = 200;
const KEEP_SECONDS: u64 = 24 * 3_600;

/// Whose rule has refused a message, and a description of it. Only the administrators of that side may see the description.
#[derive(Debug, Clone, Copy)]
pub enum Reason {
    Sender(&'static str),
    Recipient(&'static str),
    /// The error says all that is known.
    Unstated,
}

/// The recent refusals on this member.
pub struct Refusals {
    hasher: RandomState,
    /// Each has its oldest record first.
    lists: [Mutex<VecDeque<RefusedMessage>>; LISTS],
}

impl Default for Refusals {
    fn default() -> Self {
        Self {
            hasher: RandomState::default(),
            lists: std::array::from_fn(|_| Mutex::default()),
        }
    }
}

impl Refusals {
    /// Records that a message from `from` was refused. `error` is what its sender gets, if anything. Typing notifications and
    /// headlines are left out, because they are refused in the normal course of things.
    pub fn record(&self, from: &str, message: &Stanza, error: Option<&StanzaError>, why: Reason) {
        let is_routine = message.kind() != Kind::Message
            || matches!(
                message.message_type(),
                MessageType::Headline | MessageType::Error
            )
            || visible::is_transient(message);
        if is_routine {
            return;
        }

        let (reason, is_by_recipient) = match why {
            Reason::Sender(reason) => (Some(reason.to_owned()), false),
            Reason::Recipient(reason) => (Some(reason.to_owned()), true),
            Reason::Unstated => (None, false),
        };
        let to = message.to().map_or(from, |to| to.bare_str());
        self.add(RefusedMessage {
            origin_id: stanza_id::origin_id(message),
            reason,
            is_by_recipient,
            ..refused(from, to, message, error)
        });
    }

    /// Records an error that a client of `account` gets for a message. Its text is kept only if this server has written it,
    /// because that of another user or server could quote the message.
    pub fn record_reply(&self, account: &str, reply: &Stanza, is_by_server: bool) {
        if reply.kind() != Kind::Message {
            return;
        }
        let Some(element) = reply.child("error", ns::CLIENT) else {
            return;
        };

        let mut error = StanzaError::from_element(&element);
        if !is_by_server {
            error.text = None;
        }
        let to = reply.from().map_or(account, |to| to.bare_str());
        self.add(refused(account, to, reply, Some(&error)));
    }

    fn add(&self, record: RefusedMessage) {
        let ids = record.id.iter().chain(&record.origin_id);
        let id_bytes: usize = ids.map(String::len).sum();
        if id_bytes == 0 || id_bytes + record.from.len() + record.to.len() > NAME_BYTES_MAX {
            return;
        }

        let index = self.hasher.hash_one(&record.from) % LISTS as u64;
        let mut list = self.lists[index as usize].lock();
        if list.len() >= RECORDS_PER_LIST {
            list.pop_front();
        }
        list.push_back(record);
    }

    /// The records of messages from or to `address` that have this `id` or origin-id.
    pub fn find(&self, address: &str, id: &str) -> Vec<RefusedMessage> {
        let oldest = clock::timestamp().minus_seconds(KEEP_SECONDS).0;
        let has_id = |record: &RefusedMessage| {
            record.id.as_deref() == Some(id) || record.origin_id.as_deref() == Some(id)
        };
        let mut found = Vec::new();
        for list in &self.lists {
            let mut list = list.lock();
            list.retain(|record| record.at >= oldest);
            let wanted = list
                .iter()
                .filter(|record| has_id(record) && concerns(record, address));
            found.extend(wanted.cloned());
        }
        found
    }

    /// Deletes the records that name a removed account, on all members.
    pub async fn forget(&self, peers: &Peers, account: &str) {
        self.forget_locally(account);
        if peers.all_support(FeatureLevel::V0_7)
            && let Ok(account) = BareJid::parse(account)
        {
            peers.ask_all(&messages::ForgetRefusals { account }).await;
        }
    }

    pub fn forget_locally(&self, account: &str) {
        for list in &self.lists {
            list.lock().retain(|record| !concerns(record, account));
        }
    }
}

fn concerns(record: &RefusedMessage, address: &str) -> bool {
    record.from == address || record.to == address
}

/// Whether an error has the form of a filter's refusal, whose text the filter has written and which can quote the message.
fn may_be_verdict(error: &StanzaError) -> bool {
    error.condition == StanzaCondition::PolicyViolation && error.kind != ErrorType::Wait
}

/// A record without a reason. `stanza` is the message or the error for it, which have the same `id`.
fn refused(from: &str, to: &str, stanza: &Stanza, error: Option<&StanzaError>) -> RefusedMessage {
    let text = error
        .filter(|error| !may_be_verdict(error))
        .and_then(|error| error.text.as_deref());
    RefusedMessage {
        at: clock::timestamp().0,
        from: from.to_owned(),
        to: to.to_owned(),
        id: stanza.id().map(String::from),
        origin_id: None,
        condition: error.map(|error| error.condition.as_str().to_owned()),
        text: text.map(|text| text.chars().take(TEXT_CHARACTERS_MAX).collect()),
        may_have_arrived: error.is_some_and(may_have_taken_effect),
        reason: None,
        is_by_recipient: false,
    }
}
