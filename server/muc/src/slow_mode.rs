//! XEP-0500: slow mode, which enforces a minimum time between two messages from the same account.

use std::collections::HashMap;

use eider_storage::Timestamp;
use eider_xmpp::error::{ErrorType, StanzaCondition, StanzaError};
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::payload::muc::Affiliation;
use eider_xmpp::payload::retraction;
use eider_xmpp::stanza::Stanza;
use foldhash::fast::RandomState;

use crate::room::{Incoming, Room};

/// The field in the configuration form.
pub const FIELD: &str = "muc#roomconfig_slow_mode_duration";

/// Expired entries are dropped whenever the number of accounts is a multiple of this.
const PRUNE_EVERY: usize = 1_000;

/// The time of each account's last message.
#[derive(Default)]
pub struct SlowMode {
    last_message_at: HashMap<BareJid, Timestamp, RandomState>,
}

impl SlowMode {
    /// Records a message. Returns false if the account's previous one is less than `seconds` old.
    fn allows(&mut self, account: &BareJid, seconds: u32, now: Timestamp) -> bool {
        let since = now.minus_seconds(seconds.into());
        // Setting the clock back must not extend the wait.
        let is_recent = |last: &Timestamp| *last > since && *last <= now;
        if self.last_message_at.get(account).is_some_and(is_recent) {
            return false;
        }
        if self.last_message_at.len().is_multiple_of(PRUNE_EVERY) {
            self.last_message_at.retain(|_, last| is_recent(last));
        }
        self.last_message_at.insert(account.clone(), now);
        true
    }
}

impl Room {
    /// §6: refuses a message that comes too soon after the account's last one. Admins and owners are exempt.
    pub(crate) fn check_slow_mode(
        &mut self,
        input: &Incoming,
        now: Timestamp,
    ) -> Result<(), StanzaError> {
        let seconds = self.config.slow_mode_seconds;
        let account = &input.from.bare;
        let is_limited = seconds > 0
            && input.stanza.has("body", ns::CLIENT)
            && self.affiliations.of(account) < Affiliation::Admin;
        if !is_limited || self.history.slow_mode.allows(account, seconds, now) {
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
        if let Some(speaker) = self.real_sender(message) {
            self.history
                .slow_mode
                .last_message_at
                .remove(&speaker.bare());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_account_has_its_own_interval() {
        let jid = |name: String| BareJid::parse(&name).expect("a JID");
        let (anna, bert) = (jid("anna@x".into()), jid("bert@x".into()));
        let at = |seconds: i64| Timestamp(seconds * 1_000_000);
        let mut slow_mode = SlowMode::default();
        assert!(slow_mode.allows(&anna, 10, at(100)) && slow_mode.allows(&bert, 10, at(101)));
        assert!(!slow_mode.allows(&anna, 10, at(109)));
        assert!(slow_mode.allows(&anna, 10, at(110)));
        assert!(!slow_mode.allows(&anna, 10, at(119)));
        assert!(
            slow_mode.allows(&anna, 10, at(50)),
            "the clock was set back"
        );
        for n in 0..3 * PRUNE_EVERY as i64 {
            assert!(slow_mode.allows(&jid(format!("{n}@x")), 10, at(200 + n)));
        }
        assert!(slow_mode.last_message_at.len() <= PRUNE_EVERY + 10);
    }
}
