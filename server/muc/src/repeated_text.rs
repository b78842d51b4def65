//! Keeps an edit or a reply from showing an earlier message, or its author, to people from whom the room hides it.

use eider_base::errors::storage_error;
use eider_core::messages::recent::RecentMessages;
use eider_core::messages::versions::{self, Version};
use eider_storage::Position;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::payload::quotation;
use eider_xmpp::stanza::Stanza;

use crate::moderation::has_occupant_id;
use crate::refuse;
use crate::room::{Effect, Effects, Incoming, Room};
use crate::task::{RoomState, Task};

/// A correction (XEP-0308) whose original must be looked up. Everybody in the room would get its whole text, from its sender.
pub struct Correction {
    input: Incoming,
    /// The message as the room reflects it.
    message: Stanza,
    /// The id that the sender gave the corrected version.
    id: String,
    is_archived: bool,
    hidden_up_to: Option<Position>,
    /// Whether the original may be from before a change of `whois`.
    may_predate_whois: bool,
}

/// The forms in which [`Room::without_hidden_quotation`] may have left a reply.
pub(crate) fn reduced_forms(message: &Stanza) -> Vec<Stanza> {
    let unquoted = quotation::quoted_id(message).map(|_| quotation::removed(message));
    let anonymous = quotation::without_author(unquoted.as_ref().unwrap_or(message));
    unquoted.into_iter().chain(anonymous).collect()
}

impl Room {
    /// The end of the private past, if outsiders can enter.
    fn hidden_from_outsiders(&self) -> Option<Position> {
        if self.config.members_only {
            return None;
        }
        let end = self.config.past.private_up_to;
        end.filter(|end| *end > 0).map(Position)
    }

    /// The position up to which the archive is hidden from somebody who gets new messages. Starts count only in a members-only
    /// room, because any stranger could otherwise stop all edits by subscribing.
    fn hidden_from_somebody(&self) -> Option<Position> {
        if self.config.members_only && self.config.hides_history {
            return self.affiliations.latest_start();
        }
        self.hidden_from_outsiders()
    }

    /// Whether a message is from before a change of `whois`. Its author's present identity must not be tied to it.
    pub(crate) fn predates_whois(
        &self,
        author: &BareJid,
        position: Position,
        message: &Stanza,
    ) -> bool {
        let was_anonymous = self.config.shows_jids && position.0 <= self.config.anonymous_up_to;
        let has_earlier_id = self.config.anonymity_changes > 0
            && !has_occupant_id(message, &self.occupant_id(author));
        was_anonymous || has_earlier_id
    }

    /// Removes a reply's quotation, unless everybody can read the quoted message. A reply to the private past also loses the
    /// author's nickname, which opening the room may have replaced.
    pub(crate) fn without_hidden_quotation(&self, mut message: Stanza) -> Stanza {
        let Some(id) = quotation::replied_id(&message) else {
            return message;
        };
        let Some(hidden) = self.hidden_from_somebody() else {
            return message;
        };
        let position = self.ids.messages.decode(self.id, &id);
        if position.is_some_and(|position| position > hidden.0) {
            return message;
        }

        if quotation::quoted_id(&message).is_some() {
            message = quotation::removed(&message);
        }
        // The age of an unstored message is unknown, and a reply without an author notifies nobody.
        let is_unstored = position.is_some_and(|position| position < 0);
        if self.hidden_from_outsiders().is_some() && !is_unstored {
            return quotation::without_author(&message).unwrap_or(message);
        }
        message
    }

    /// Returns the message as a correction, if it is one and may reveal something.
    pub(crate) fn correction(
        &self,
        input: &Incoming,
        message: &Stanza,
        is_archived: bool,
    ) -> Option<Correction> {
        let replace = message.find("replace", ns::CORRECTION)?;
        let id = replace.attr("id")?.into_owned();

        // A bot streams many unarchived edits, so they must not cost a query each.
        let hidden_up_to = if is_archived {
            self.hidden_from_somebody()
        } else {
            None
        };
        let may_predate_whois = self.config.anonymity_changes > 0
            && !self
                .recent_ids
                .contains(&self.occupant_id(&input.from.bare), &id);
        (hidden_up_to.is_some() || may_predate_whois).then(|| Correction {
            input: input.clone(),
            message: message.clone(),
            id,
            is_archived,
            hidden_up_to,
            may_predate_whois,
        })
    }
}

impl Task {
    /// Commits a correction, or refuses it.
    pub(crate) async fn correct(&mut self, correction: Correction) -> Effects {
        let mut out = Effects::default();
        match self.check_original(&correction).await {
            Ok(()) => out.0.push(Effect::Commit {
                stanza: correction.message,
                sender: correction.input.from.full.clone(),
                is_archived: correction.is_archived,
            }),
            Err(error) => {
                if let Some(room) = self.room() {
                    room.reset_slow_mode(&correction.message);
                }
                out.refuse(&correction.input, &error);
            }
        }
        out
    }

    async fn check_original(&self, correction: &Correction) -> Result<(), StanzaError> {
        let RoomState::Room(room) = &self.state else {
            return Ok(());
        };
        // A version that awaits its commit is later than every boundary, and the search would miss it.
        let id = correction.id.as_str();
        if self
            .committing
            .iter()
            .any(|one| one.stanza.id().as_deref() == Some(id))
        {
            return Ok(());
        }

        let sender = &correction.input.from.bare;
        let storage = &*self.shared.storage;
        let recent = RecentMessages::archived(storage, room.id(), sender.as_str(), false);
        let found = versions::by_sender_id(recent, id).await;
        let found = found.map_err(|error| storage_error(&error))?;

        let is_hidden = |one: &Version| Some(one.position) <= correction.hidden_up_to;
        let predates_whois = |one: &Version| room.predates_whois(sender, one.position, &one.stanza);
        let reason = match found {
            Err(_) => "the room cannot find it",
            Ok(all) if all.iter().any(is_hidden) => "people who came later would see it",
            Ok(all)
                if correction.may_predate_whois
                    && (all.is_empty() || all.iter().any(predates_whois)) =>
            {
                "that could reveal an anonymous author"
            }
            Ok(_) => return Ok(()),
        };
        let text =
            format!("this message is too old to be edited: {reason}; send a new message instead");
        Err(refuse(StanzaCondition::NotAllowed).text(text))
    }
}
