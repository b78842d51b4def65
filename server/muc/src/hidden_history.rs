//! Applies `Access::history` to what a loaded room sends: its archive, the history on joining, and the subject.

use eider_storage::{Position, Timestamp};
use eider_xep::archive::HiddenEncryption;
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::payload::muc::{Affiliation, HistoryWanted, Join, Role};
use eider_xmpp::stanza::Stanza;

use crate::access::History;
use crate::history::Place;
use crate::role;
use crate::room::{Incoming, Room};
use crate::task::{RoomState, Task};

impl Room {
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
