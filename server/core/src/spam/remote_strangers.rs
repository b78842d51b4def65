//! Rate limits for remote users who are not in the recipient's roster. The limits keep one remote domain, or all of them
//! together, from flooding an account.

use std::collections::HashMap;
use std::hash::Hash;

use eider_config::Federation;
use eider_storage::Timestamp;
use eider_xmpp::error::{ErrorType, StanzaError};
use eider_xmpp::jid::BareJid;
use foldhash::fast::RandomState;
use parking_lot::Mutex;

const MINUTE_MICROS: i64 = 60 * 1_000_000;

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
    domains: Mutex<PerMinute<String>>,
    accounts: Mutex<PerMinute<BareJid>>,
}

impl Strangers {
    /// Counts a message or subscription request that somebody of `domain` sends to an account.
    ///
    /// # Errors
    /// Names the limit that is exceeded. A stanza over its domain's limit does not count for the account.
    pub fn count(
        &self,
        limits: &Federation,
        domain: &str,
        account: BareJid,
        now: Timestamp,
    ) -> Result<(), StanzaError> {
        let max_count = limits.strangers_per_domain;
        if !self
            .domains
            .lock()
            .count(domain.to_owned(), 1, max_count, now)
        {
            return Err(limit_error("federation.strangers_per_domain"));
        }
        let max_count = limits.strangers_per_account;
        if self.accounts.lock().count(account, 1, max_count, now) {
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
            let counted = strangers.count(&limits, domain, account, now);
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
}
