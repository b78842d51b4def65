//! XEP-0500: slow mode, which enforces a minimum time between two messages from the same account.

use std::collections::HashMap;

use eider_storage::Timestamp;
use eider_xmpp::error::{ErrorType, StanzaCondition, StanzaError};
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::payload::muc::Affiliation;
use eider_xmpp::payload::retraction;
use eider_xmpp::stanza::Stanza;
use foldhash::fast::RandomState;

use crate::nick;
use crate::room::{Ask, Room};

/// The field in the configuration form.
pub const FIELD: &str = "muc#roomconfig_slow_mode_duration";

/// Expired entries are dropped whenever the number of accounts is a multiple of this.
const ACCOUNTS: usize = 1_000;

/// The time of each account's last message.
#[derive(Default)]
pub struct Waits {
    spoke: HashMap<BareJid, Timestamp, RandomState>,
}

impl Waits {
    /// Records a message. Returns false if the account's previous one is less than `seconds` old.
    fn allows(&mut self, account: &BareJid, seconds: u32, now: Timestamp) -> bool {
        let since = now.minus_seconds(seconds.into());
        // Setting the clock back must not extend the wait.
        let is_recent = |last: &Timestamp| *last > since && *last <= now;
        if self.spoke.get(account).is_some_and(is_recent) {
            return false;
        }
        if self.spoke.len().is_multiple_of(ACCOUNTS) {
            self.spoke.retain(|_, last| is_recent(last));
        }
        self.spoke.insert(account.clone(), now);
        true
    }
}

impl Room {
    /// §6: refuses a message that comes too soon after the account's last one. Admins and owners are exempt.
    pub(crate) fn check_slow_mode(&mut self, ask: &Ask, now: Timestamp) -> Result<(), StanzaError> {
        let seconds = self.config.slow_mode_seconds;
        let account = &ask.from.bare;
        let is_limited = seconds > 0
            && ask.stanza.has("body", ns::CLIENT)
            && self.affiliations.of(account) < Affiliation::Admin;
        if !is_limited || self.history.waits.allows(account, seconds, now) {
            return Ok(());
        }
        let text = format!("slow mode is on: wait {seconds} seconds between messages");
        let error = StanzaError::new(StanzaCondition::PolicyViolation);
        Err(error.kind(ErrorType::Wait).text(text))
    }

    /// Lets the sender of a message that could not be stored retry at once.
    pub(crate) fn reset_slow_mode(&mut self, message: &Stanza) {
        // A retraction was not counted, even if it has a fallback body.
        if !message.has("body", ns::CLIENT) || retraction::target(message).is_some() {
            return;
        }
        let nick = message.from().and_then(Jid::resource).and_then(nick::key);
        let speaker = nick.and_then(|key| self.occupants.get(&key));
        if let Some(speaker) = speaker {
            self.history.waits.spoke.remove(&speaker.account);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_account_waits_for_itself() {
        let jid = |name: String| BareJid::parse(&name).expect("a JID");
        let (anna, bert) = (jid("anna@x".into()), jid("bert@x".into()));
        let at = |seconds: i64| Timestamp(seconds * 1_000_000);
        let mut waits = Waits::default();
        assert!(waits.allows(&anna, 10, at(100)) && waits.allows(&bert, 10, at(101)));
        assert!(!waits.allows(&anna, 10, at(109)));
        assert!(waits.allows(&anna, 10, at(110)));
        assert!(!waits.allows(&anna, 10, at(119)));
        assert!(waits.allows(&anna, 10, at(50)), "the clock was set back");
        for n in 0..3 * ACCOUNTS as i64 {
            assert!(waits.allows(&jid(format!("{n}@x")), 10, at(200 + n)));
        }
        assert!(waits.spoke.len() <= ACCOUNTS + 10);
    }
}
