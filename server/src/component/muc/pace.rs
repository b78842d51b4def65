//! How often one account may have others hear something but messages: entering, another nick, a subject, invitations, retractions.

use eider_storage::Timestamp;
use eider_xmpp::error::{ErrorType, StanzaError};
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::stanza::{IqType, Kind, MessageType, PresenceType};

use super::message::is_subject;
use super::nick;
use super::room::{Ask, Room};
use crate::account::strangers::PerMinute;

/// What each account has done within this minute.
#[derive(Debug, Default)]
pub struct Pace(PerMinute<BareJid>);

impl Pace {
    /// Counts so many changes.
    ///
    /// # Errors
    /// The account has made more than `max`.
    pub fn count(
        &mut self,
        account: &BareJid,
        changes: u32,
        max: u32,
        now: Timestamp,
    ) -> Result<(), StanzaError> {
        if self.0.count(account.clone(), changes, max, now) {
            return Ok(());
        }
        Err(StanzaError::over("rooms.changes_per_minute")
            .kind(ErrorType::Wait)
            .text(format!(
                "one account makes {max} changes within a minute at most"
            )))
    }
}

impl Room {
    /// Changes that a stanza asks for, as far as their number is bounded.
    pub(super) fn changes(&self, ask: &Ask) -> u32 {
        let stanza = &ask.stanza;
        match stanza.kind() {
            Kind::Presence if stanza.presence_type() == Ok(PresenceType::Available) => {
                let nick = stanza.to().and_then(Jid::resource).and_then(nick::key);
                let is_another = self.occupants.key_of(ask.from.key) != nick.as_ref();
                u32::from(is_another || stanza.has("x", ns::MUC))
            }
            Kind::Message if stanza.message_type() == MessageType::Groupchat => {
                u32::from(is_subject(stanza) || stanza.has("retract", ns::RETRACTION))
            }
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
                u32::from(registers || stanza.has("moderate", ns::MODERATION))
            }
            Kind::Presence => 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_account_has_its_own_number_each_minute() {
        let mut pace = Pace::default();
        let [anna, bert] = ["anna@x", "bert@x"].map(|jid| BareJid::parse(jid).expect("a JID"));
        let mut takes = |account, changes, seconds: i64| {
            let now = Timestamp(seconds * 1_000_000);
            pace.count(account, changes, 3, now).is_ok()
        };
        assert!(takes(&anna, 2, 0) && takes(&anna, 1, 59) && !takes(&anna, 1, 59));
        assert!(takes(&bert, 3, 59) && takes(&anna, 3, 60) && !takes(&anna, 1, 61));
    }
}
