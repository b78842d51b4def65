//! Limits how often an account can make a room notify others, apart from ordinary messages: joins, nickname changes, subject
//! changes, invitations, registrations and retractions.
//!
//! The limit is meant for abusers, so the administration of a room does not count.

use std::collections::HashSet;

use eider_core::spam::remote_strangers::PerMinute;
use eider_storage::Timestamp;
use eider_xmpp::error::{ErrorType, StanzaError};
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::payload::muc::{Affiliation, Role};
use eider_xmpp::stanza::{IqType, Kind, MessageType, PresenceType};

use crate::large_rooms::CrowdLimit;
use crate::message::is_subject;
use crate::nick;
use crate::room::{Incoming, Room};

/// Counts each account's changes in the current minute.
#[derive(Debug, Default)]
pub struct RateLimiter {
    changes: PerMinute<BareJid>,
    /// Accounts that have sent a message since they last joined. Their next join is free, so that a bot which joins for each
    /// message can send as many as one that stays.
    recent_senders: HashSet<BareJid>,
    pub crowd: CrowdLimit,
}

impl RateLimiter {
    /// Notes that the room has accepted a message from this account.
    pub fn note_message(&mut self, account: &BareJid) {
        if !self.recent_senders.contains(account) {
            self.recent_senders.insert(account.clone());
        }
    }

    /// Forgets who has sent messages, which keeps that set small.
    pub fn forget_messages(&mut self) {
        self.recent_senders = HashSet::new();
    }

    /// Adds `changes` to the account's count.
    ///
    /// # Errors
    /// The count exceeds `max`.
    pub fn count(
        &mut self,
        account: &BareJid,
        changes: u32,
        max: u32,
        now: Timestamp,
    ) -> Result<(), StanzaError> {
        if self.changes.count(account.clone(), changes, max, now) {
            return Ok(());
        }
        Err(StanzaError::over("rooms.changes_per_minute")
            .kind(ErrorType::Wait)
            .text(format!(
                "too many joins or other changes (at most {max} per minute); try again later"
            )))
    }
}

impl Room {
    pub(crate) fn is_from_admin(&self, input: &Incoming) -> bool {
        self.affiliations.of(&input.from.bare) >= Affiliation::Admin
    }

    pub(crate) fn is_from_moderator(&self, input: &Incoming) -> bool {
        let sender = self.participant(input);
        sender.is_ok_and(|sender| sender.role == Role::Moderator)
    }

    /// The number of rate-limited changes that a stanza requests.
    pub(crate) fn changes(&mut self, input: &Incoming) -> u32 {
        let stanza = &input.stanza;
        match stanza.kind() {
            Kind::Presence if stanza.presence_type() == Ok(PresenceType::Available) => {
                let nick = stanza.to().and_then(Jid::resource).and_then(nick::key);
                let current = self.occupants.key_of(input.from.key);
                if current.is_none() && self.limiter.recent_senders.remove(&input.from.bare) {
                    return 0;
                }
                u32::from(current != nick.as_ref() || stanza.has("x", ns::MUC))
            }
            Kind::Message if stanza.message_type() == MessageType::Groupchat => {
                let is_change = is_subject(stanza) || stanza.has("retract", ns::RETRACTION);
                u32::from(is_change && !self.is_from_moderator(input))
            }
            // The router has applied the spam limits to an account's invitations. It knows no such limits for remote and anonymous
            // users, so theirs count even if they own the room.
            Kind::Message if input.from.account.is_some() && self.is_from_admin(input) => 0,
            Kind::Message => {
                let x = stanza.child("x", ns::MUC_USER);
                let invitations = x.map_or(0, |x| {
                    x.children().filter(|part| part.name() == "invite").count()
                });
                u32::try_from(invitations).unwrap_or(u32::MAX)
            }
            Kind::Iq => {
                let registers =
                    stanza.has("query", ns::REGISTER) && stanza.iq_type() == Ok(IqType::Set);
                let moderates =
                    stanza.has("moderate", ns::MODERATION) || stanza.has("apply-to", ns::FASTENING);
                let subscribes = stanza.has("subscribe", ns::MUC_SUB);
                u32::from(
                    registers
                        || (moderates && !self.is_from_moderator(input))
                        || (subscribes && !self.is_from_admin(input)),
                )
            }
            Kind::Presence => 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_applies_per_account_and_minute() {
        let mut limiter = RateLimiter::default();
        let [anna, bert] = ["anna@x", "bert@x"].map(|jid| BareJid::parse(jid).expect("a JID"));
        let mut allows = |account, changes, seconds: i64| {
            let now = Timestamp(seconds * 1_000_000);
            limiter.count(account, changes, 3, now).is_ok()
        };
        assert!(allows(&anna, 2, 0) && allows(&anna, 1, 59) && !allows(&anna, 1, 59));
        assert!(allows(&bert, 3, 59) && allows(&anna, 3, 60) && !allows(&anna, 1, 61));
    }
}
