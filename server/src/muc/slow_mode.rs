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

use super::nick;
use super::room::{Ask, Room};

/// The field of the configuration.
pub const FIELD: &str = "muc#roomconfig_slow_mode_duration";

/// Each time that so many more accounts are known, those that have waited long enough are forgotten.
const ACCOUNTS: usize = 1_000;

/// When accounts have spoken last.
#[derive(Default)]
pub struct Waits {
    spoke: HashMap<BareJid, Timestamp, RandomState>,
}

impl Waits {
    /// Notes that an account speaks; false where it has to wait until so many seconds have passed.
    fn allows(&mut self, account: &BareJid, seconds: u32, now: Timestamp) -> bool {
        let since = now.minus_seconds(seconds.into());
        // A clock that is set back lets nobody wait for longer.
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
    /// §6: whether this message comes soon enough after the account's last one. Admins and owners wait for nothing.
    pub(super) fn check_pace(&mut self, ask: &Ask, now: Timestamp) -> Result<(), StanzaError> {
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

    /// A message was not stored: who wanted to say it has said nothing, and need not wait to try again.
    pub(super) fn unsaid(&mut self, message: &Stanza) {
        // A retraction has counted for nothing, whatever words it brings for clients that do not know it.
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
