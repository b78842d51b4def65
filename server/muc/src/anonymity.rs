//! Hides a room's members. The senders of earlier messages stay anonymous when it starts to show real JIDs.

use std::sync::Arc;

use eider_storage::{Position, RoomAffiliation};
use eider_xep::archive::{KeptSenders, Senders};
use eider_xmpp::jid::BareJid;
use eider_xmpp::payload::muc::{Affiliation, Role};
use eider_xmpp::stanza::Stanza;

use crate::access::is_of_same_host;
use crate::affiliation::Entry;
use crate::change::{Change, Update};
use crate::config::{RoomConfig, UNTIL_NEXT_MESSAGE};
use crate::imposed_nicks::AssignedNames;
use crate::moderation::has_occupant_id;
use crate::nick;
use crate::occupant::PresenceDetails;
use crate::room::{Effect, Effects, Incoming, Room, occupant_id};

/// Encrypted messages keep their sender if they are from one of this many most recent periods in which the room showed real JIDs.
const PUBLIC_PERIODS_MAX: usize = 16;

impl RoomConfig {
    /// Whether the room shows neither the addresses nor the presence of its ordinary people, as a channel for everybody does.
    /// They must not learn the nicknames of those who only read.
    pub(crate) fn hides_members(&self) -> bool {
        let shows_presence =
            self.broadcast.has(Role::Participant) || self.broadcast.has(Role::Visitor);
        !self.shows_jids && !shows_presence
    }
}

impl Room {
    /// Whether a stanza is from somebody whom the room hides, and from whom it hides the others.
    pub(crate) fn is_from_hidden_member(&self, input: &Incoming) -> bool {
        self.config.hides_members() && !self.is_from_moderator(input) && !self.is_from_admin(input)
    }

    /// The archived messages whose real sender the requester may see.
    pub(crate) fn visible_senders(&self, input: &Incoming) -> Senders {
        let occupant = self.occupants.of(input.from.key);
        let is_moderator = occupant.is_some_and(|one| one.role == Role::Moderator)
            || self.affiliations.of(&input.from.bare) >= Affiliation::Admin;
        let boundary = self
            .config
            .anonymous_up_to
            .min(self.live_position().position);
        match (is_moderator, self.config.shows_jids) {
            (false, false) => Senders::Hidden,
            (false, true) if boundary > 0 => Senders::After(Position(boundary)),
            _ => Senders::All,
        }
    }

    /// The archived messages whose real sender an account still sees after a change of `whois`.
    pub(crate) fn kept_senders(&self, account: &BareJid) -> KeptSenders {
        let changes = self.config.anonymity_changes;
        if changes == 0 {
            return KeptSenders::None;
        }
        // The entry of a domain does not tell since when this account has belonged to the room.
        let row = self.affiliations.row(account.as_str());
        let Some(row) = row.filter(RoomAffiliation::takes_part) else {
            return KeptSenders::Own;
        };
        if self.affiliations.of(account) < Affiliation::Member {
            return KeptSenders::Own;
        }

        // Public and anonymous periods alternate, and the occupant id of a message shows in which one it was sent.
        let last_public = changes - u32::from(!self.config.shows_jids);
        let ids = Arc::clone(&self.ids);
        let room = self.id;
        let was_public = move |author: &BareJid, message: &Stanza| {
            let periods = (0..=last_public).rev().step_by(2);
            periods
                .take(PUBLIC_PERIODS_MAX)
                .map(|period| occupant_id(&ids.occupants, room, period, author))
                .any(|id| has_occupant_id(message, &id))
        };
        KeptSenders::OwnAndEncrypted {
            since: row.since,
            was_public: Box::new(was_public),
        }
    }

    /// The account that wrote a message, if that is no secret: the room shows real JIDs, or the author is subscribed under her
    /// own user name, as the members that an operator adds are.
    pub(crate) fn public_author(&self, message: &Stanza) -> Option<BareJid> {
        let author = self.real_sender(message)?.bare();
        let is_named = author.localpart() == message.from()?.resource()
            && is_of_same_host(&self.jid, &author)
            && self.subscription(author.as_str()).is_some();
        (self.config.shows_jids || is_named).then_some(author)
    }

    /// Moves occupants to their reserved nicknames, if an anonymous room enforces those. A sleeping app would keep its old one.
    pub(crate) fn impose_reserved_nicks(&mut self, names: &AssignedNames, out: &mut Effects) {
        if !self.config.reserved_nicks || self.config.shows_jids {
            return;
        }
        let mut moves = Vec::new();
        for (key, occupant) in self.occupants.iter() {
            let account = occupant.account.as_str();
            // The room is just becoming anonymous. `rename_revealing_occupants` moves her without naming both nicknames.
            if names.is_imposed(occupant.nick(), account)
                && occupant.id != self.occupant_id(&occupant.account)
            {
                continue;
            }

            let entry = self.affiliations.get(account);
            if let Some(reserved) = entry.and_then(Entry::reserved_nick)
                && let Some(new_key) = nick::key(reserved)
                && new_key != *key
                && self.is_nick_free(account, &new_key)
            {
                moves.push((key.clone(), reserved.to_owned()));
            }
        }
        for (key, nick) in moves {
            self.impose_nick(&key, &nick, out);
        }
    }

    /// Gives every occupant the id that [`Room::occupant_id`] now computes.
    pub(crate) fn renew_occupant_ids(&mut self) {
        let occupants = self.occupants.iter();
        let ids: Vec<_> = occupants
            .map(|(key, occupant)| (key.clone(), self.occupant_id(&occupant.account)))
            .collect();
        for (key, id) in ids {
            if let Some(occupant) = self.occupants.get_mut(&key) {
                occupant.id = id;
                occupant.clear_cached_presence();
            }
        }
    }

    /// Sends each occupant its own presence, from which clients learn the id of their own messages.
    pub(crate) fn send_own_ids(&self, out: &mut Effects) {
        for (_, occupant) in self.occupants.iter() {
            self.send_self_presence(occupant, None, &PresenceDetails::default(), out);
        }
    }

    /// Stores where the anonymous part of the archive ends, and what a new history limit of the host must not show, before the
    /// first message that follows the change. If that fails, the message counts as an earlier one.
    pub(crate) fn store_boundaries(&self, out: &mut Effects) {
        let last = self.live_position().position;
        let past = self.config.past_under(self.limits.history, Position(last));
        let ends_anonymity =
            self.config.shows_jids && self.config.anonymous_up_to == UNTIL_NEXT_MESSAGE;
        if !ends_anonymity && past == self.config.past {
            return;
        }

        let anonymous_up_to = if ends_anonymity {
            last
        } else {
            self.config.anonymous_up_to
        };
        let config = RoomConfig {
            anonymous_up_to,
            past,
            ..self.config.clone()
        };
        let change = Change::Set(Some(config.stored(self.subject.as_ref())), Vec::new());
        let update = Box::new(Update::Boundaries(anonymous_up_to, past));
        out.0.push(Effect::Store(change, update));
    }
}
