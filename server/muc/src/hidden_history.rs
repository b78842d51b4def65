//! Applies `Access::history` to what a loaded room sends: its archive, the history on joining, and the subject. In a members-only
//! room, it also keeps corrections and replies from repeating a hidden text.

use eider_base::errors::storage_error;
use eider_core::messages::recent::RecentMessages;
use eider_core::messages::versions;
use eider_storage::{Position, Timestamp};
use eider_xep::archive::HiddenEncryption;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::payload::muc::{Affiliation, HistoryWanted, Join, Role};
use eider_xmpp::payload::quotation;
use eider_xmpp::stanza::Stanza;

use crate::access::History;
use crate::history::Place;
use crate::room::{Effect, Effects, Incoming, Room};
use crate::task::{RoomState, Task};
use crate::{refuse, role};

/// A correction (XEP-0308) in a room that hides some messages from a member. Every member would get its whole text.
pub struct Correction {
    input: Incoming,
    /// The message as the room reflects it.
    message: Stanza,
    /// The id that the sender gave the corrected version.
    id: String,
    hidden_up_to: Position,
}

impl Room {
    /// The position up to which the archive is hidden from the newest member. An open room has none, because any stranger
    /// could then stop all edits by subscribing.
    fn hidden_from_newest_member(&self) -> Option<Position> {
        if !self.config.hides_history || !self.config.members_only {
            return None;
        }
        self.affiliations.latest_start()
    }

    /// Removes a reply's quotation, unless every member can read the quoted message.
    pub(crate) fn without_hidden_quotation(&self, message: Stanza) -> Stanza {
        if let Some(id) = quotation::quoted_id(&message)
            && let Some(hidden) = self.hidden_from_newest_member()
            && self
                .ids
                .messages
                .decode(self.id, &id)
                .is_none_or(|quoted| quoted <= hidden.0)
        {
            return quotation::removed(&message);
        }
        message
    }

    /// Returns the message as a correction, if it is one and its original may be hidden from a member.
    pub(crate) fn correction(&self, input: &Incoming, message: &Stanza) -> Option<Correction> {
        let replace = message.find("replace", ns::CORRECTION)?;
        let id = replace.attr("id")?.into_owned();
        let hidden_up_to = self.hidden_from_newest_member()?;
        Some(Correction {
            input: input.clone(),
            message: message.clone(),
            id,
            hidden_up_to,
        })
    }

    /// The position up to which the archive is hidden from an account. `is_inside` is true for occupants and subscribers.
    pub(crate) fn hidden_up_to(&self, account: &BareJid, is_inside: bool) -> Option<Position> {
        match self.access().history(account, is_inside) {
            History::All => None,
            History::After(start) => Some(start),
            History::Hidden => Some(Position(self.live_position().position)),
        }
    }

    /// Whether the sender of an archive query learns that the hidden messages are encrypted. A member can ask before she joins.
    pub(crate) fn hidden_encryption(&self, input: &Incoming) -> HiddenEncryption {
        if !self.config.members_only || !self.config.shows_jids {
            return HiddenEncryption::Irrelevant;
        }
        let account = &input.from.bare;
        let role = match self.participant(input) {
            Ok(participant) => participant.role,
            Err(_) if self.affiliations.is_muted(account) => Role::Visitor,
            Err(_) => role::initial(self.affiliations.of(account), &self.config),
        };
        if role >= Role::Participant {
            HiddenEncryption::Told
        } else {
            HiddenEncryption::Withheld
        }
    }

    /// The history that an account gets on joining.
    pub(crate) fn visible_history(
        &self,
        account: &BareJid,
        wanted: &HistoryWanted,
        now: Timestamp,
    ) -> Vec<Stanza> {
        let readable = self.access().history(account, true);
        // The history is trimmed only when a message is added, so it can be longer than a limit that was just lowered.
        let max_stanzas = wanted.max_stanzas.unwrap_or(usize::MAX);
        let wanted = HistoryWanted {
            max_stanzas: Some(max_stanzas.min(self.history_max())),
            ..*wanted
        };
        self.history
            .wanted(&wanted, now, |place| match (&readable, place) {
                (_, Place::Archived(position)) if Some(position) <= self.deleted_by_joiner => false,
                (History::All, _) | (History::After(_), Place::AfterEveryStart) => true,
                (History::After(start), Place::Archived(position)) => position > *start,
                (History::After(_), Place::Unknown) | (History::Hidden, _) => false,
            })
    }

    /// Whether an occupant gets the stored subject.
    pub(crate) fn shows_subject_to(&self, account: &BareJid) -> bool {
        !self.config.past.has_private_subject
            || self.affiliations.of(account) >= Affiliation::Member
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
                is_archived: true,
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
        // A version that awaits its commit is later than every start, and the search would miss it.
        let id = correction.id.as_str();
        if self
            .committing
            .iter()
            .any(|one| one.stanza.id().as_deref() == Some(id))
        {
            return Ok(());
        }

        let sender = correction.input.from.bare.as_str();
        let recent = RecentMessages::archived(&*self.shared.storage, room.id(), sender, false);
        let found = versions::by_sender_id(recent, id).await;
        let found = found.map_err(|error| storage_error(&error))?;
        let hidden = correction.hidden_up_to;
        if found.is_ok_and(|all| all.iter().all(|one| one.position > hidden)) {
            return Ok(());
        }
        let text = "this message is too old to be edited: members who were added later would see it; send a new message instead";
        Err(refuse(StanzaCondition::NotAllowed).text(text))
    }

    /// Prepares the room for the join of a user who may have deleted her conversation with it. A failure does not stop the join.
    pub(crate) async fn look_up_deletion(&mut self, input: &Incoming) {
        let RoomState::Room(room) = &mut self.state else {
            return;
        };
        room.deleted_by_joiner = None;
        let join = input.stanza.child("x", ns::MUC).map(|x| Join::parse(&x));
        let wants_history = join.is_some_and(|join| join.history.max_stanzas != Some(0));
        if wants_history && room.history.rows() > 0 {
            let deleted = Box::pin(self.shared.deleted_up_to(room, &input.from)).await;
            room.deleted_by_joiner = deleted.unwrap_or_default();
        }
    }
}
