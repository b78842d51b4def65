//! Rate limits for remote users who are not in the recipient's roster. The limits keep one remote domain, or all of them
//! together, from flooding an account. An account that the operator has opened to all has only a limit for each sender.

use std::collections::HashMap;
use std::hash::{BuildHasher as _, Hash};

use eider_config::Federation;
use eider_storage::Timestamp;
use eider_xmpp::error::{ErrorType, StanzaError};
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::payload::visible::{
    is_edit, is_only_chat_state, is_only_marker, is_transient, visible,
};
use eider_xmpp::stanza::{Kind, MessageType, Stanza};
use foldhash::fast::RandomState;
use parking_lot::Mutex;

const MINUTE_MICROS: i64 = 60 * 1_000_000;
/// A client typically sends a receipt, a read marker and three chat states for each message.
const SIGNALS_PER_MESSAGE: u32 = 5;
/// Receipts are stored, so a larger one counts as a message.
const SIGNAL_BYTES_MAX: usize = 2_048;
/// The senders who write to open accounts share this many counters, because a remote server can make up any number of them.
const SENDER_COUNTERS: u64 = 65_536;

/// The kinds of stanzas that are counted separately.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Allowance {
    /// Messages and subscription requests.
    Messages,
    /// Chat states, receipts and read markers.
    Signals,
    /// The steps of a streamed answer. They are never stored, and must leave room for the edit that is.
    Steps,
}

impl Allowance {
    /// The allowance that a stanza uses, or `None` if it is not limited.
    pub fn of(stanza: &Stanza) -> Option<Allowance> {
        let if_visible = || visible(stanza).map(|_| Allowance::Messages);
        match stanza.kind() {
            Kind::Iq => return None,
            Kind::Presence => return if_visible(),
            Kind::Message => {}
        }

        let is_archive_result =
            stanza.to().is_some_and(|to| !to.is_bare()) && stanza.has("result", ns::MAM);
        let is_signal = is_only_chat_state(stanza) || is_only_marker(stanza);
        match stanza.message_type() {
            MessageType::Groupchat | MessageType::Error => None,
            // Pubsub headlines and archive results answer the account's own requests.
            MessageType::Headline => if_visible(),
            _ if is_archive_result => if_visible(),
            _ if is_edit(stanza) && is_transient(stanza) => Some(Allowance::Steps),
            _ if is_signal && stanza.as_bytes().len() <= SIGNAL_BYTES_MAX => {
                Some(Allowance::Signals)
            }
            _ => Some(Allowance::Messages),
        }
    }

    fn limit(self, messages_max: u32) -> u32 {
        match self {
            Allowance::Messages => messages_max,
            Allowance::Signals | Allowance::Steps => {
                messages_max.saturating_mul(SIGNALS_PER_MESSAGE)
            }
        }
    }
}

/// Counts events by key within the current minute.
#[derive(Debug)]
pub struct PerMinute<K> {
    minute: i64,
    counts: HashMap<K, u32, RandomState>,
}

impl<K> Default for PerMinute<K> {
    fn default() -> Self {
        PerMinute {
            minute: 0,
            counts: HashMap::default(),
        }
    }
}

impl<K: Hash + Eq> PerMinute<K> {
    /// Adds `times` to a key's count. Returns false if the count exceeds `max`.
    pub fn count(&mut self, key: K, times: u32, max: u32, now: Timestamp) -> bool {
        let minute = now.0 / MINUTE_MICROS;
        if minute != self.minute {
            self.minute = minute;
            self.counts = HashMap::default();
        }
        let total = self.counts.entry(key).or_default();
        *total = total.saturating_add(times);
        *total <= max
    }
}

/// Counts the stanzas from strangers per minute, for each remote domain and each local account.
#[derive(Default)]
pub struct Strangers {
    domains: Mutex<PerMinute<(Allowance, String)>>,
    accounts: Mutex<PerMinute<(Allowance, BareJid)>>,
    senders: Mutex<PerMinute<(Allowance, u64)>>,
    hasher: std::hash::RandomState,
}

impl Strangers {
    /// Counts a stanza that somebody of `domain` sends to an account.
    ///
    /// # Errors
    /// Names the limit that is exceeded. A stanza over its domain's limit does not count for the account.
    pub fn count(
        &self,
        limits: &Federation,
        allowance: Allowance,
        domain: &str,
        account: BareJid,
        now: Timestamp,
    ) -> Result<(), StanzaError> {
        let max_count = allowance.limit(limits.strangers_per_domain);
        if !self
            .domains
            .lock()
            .count((allowance, domain.to_owned()), 1, max_count, now)
        {
            return Err(limit_error("federation.strangers_per_domain"));
        }
        let max_count = allowance.limit(limits.strangers_per_account);
        if self
            .accounts
            .lock()
            .count((allowance, account), 1, max_count, now)
        {
            Ok(())
        } else {
            Err(limit_error("federation.strangers_per_account"))
        }
    }

    /// Counts a stanza to one of `spam.open_accounts`. Each sender may send as much as all of them together may send to another
    /// account. It does not count for the sender's domain.
    ///
    /// # Errors
    /// If the sender exceeds the limit.
    pub fn count_to_open(
        &self,
        limits: &Federation,
        allowance: Allowance,
        sender: &str,
        now: Timestamp,
    ) -> Result<(), StanzaError> {
        let key = (allowance, self.hasher.hash_one(sender) % SENDER_COUNTERS);
        let max_count = allowance.limit(limits.strangers_per_account);
        if self.senders.lock().count(key, 1, max_count, now) {
            Ok(())
        } else {
            Err(limit_error("federation.strangers_per_account"))
        }
    }
}

fn limit_error(limit: &'static str) -> StanzaError {
    StanzaError::over(limit)
        .kind(ErrorType::Wait)
        .text("too many stanzas from senders who are not in the recipient's roster; try again in a minute")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn domains_and_accounts_have_limits_of_their_own() {
        let strangers = Strangers::default();
        let limits = Federation {
            strangers_per_domain: 3,
            strangers_per_account: 2,
            ..Federation::default()
        };
        let refuses = |domain: &str, account: &str, seconds: i64| {
            let account = BareJid::parse(account).expect("a JID");
            let now = Timestamp(seconds * 1_000_000);
            let counted = strangers.count(&limits, Allowance::Messages, domain, account, now);
            counted.err().and_then(|error| error.limit)
        };
        assert_eq!(refuses("x", "anna@here", 0), None);
        assert_eq!(refuses("x", "bert@here", 0), None);
        assert_eq!(refuses("x", "bert@here", 0), None);
        let domain = Some("federation.strangers_per_domain");
        assert_eq!(refuses("x", "anna@here", 59), domain);
        assert_eq!(refuses("y", "anna@here", 59), None);
        let account = Some("federation.strangers_per_account");
        assert_eq!(refuses("y", "anna@here", 59), account);
        assert_eq!(refuses("x", "anna@here", 60), None);
    }

    #[test]
    fn typing_and_receipts_do_not_use_up_the_limit_on_messages() {
        let strangers = Strangers::default();
        let limits = Federation {
            strangers_per_account: 1,
            ..Federation::default()
        };
        let accepts = |children: &str| {
            let xml = format!("<message type='chat'>{children}</message>");
            let allowance = Allowance::of(&Stanza::parse_stored(xml.into()).unwrap()).unwrap();
            let anna = BareJid::parse("anna@here").unwrap();
            strangers
                .count(&limits, allowance, "x", anna, Timestamp(0))
                .is_ok()
        };
        let typing = "<composing xmlns='http://jabber.org/protocol/chatstates'/>";

        assert!(accepts("<received xmlns='urn:xmpp:receipts' id='1'/>"));
        assert!((1..SIGNALS_PER_MESSAGE).all(|_| accepts(typing)));
        assert!(!accepts(typing));
        assert!(accepts(&format!("{typing}<body>Hello</body>")));
        assert!(!accepts("<body>Hello</body>"));
    }
}
