//! XEP-0045 §7.1, §7.2, §7.6, §7.7, §7.14: joining, leaving, nickname changes and presence updates.
//!
//! An occupant is a nickname with one or more clients of the same account. A nickname's `key` is its normalized form, which
//! look-alike nicknames share. The `key` of a session (`input.from.key`) is its numeric id. `occupants.get` takes the former, and
//! `occupants.of` and `occupants.key_of` the latter.
//!
//! An occupant's presence has two *forms*, with and without its real JID, because not everybody may see that. `shown(true)` is
//! the one with it. The occupant's own clients are left out of its broadcasts, and get a *self-presence* with status 110 instead.
//! `config.broadcast` has the roles whose presence is broadcast at all. Nothing is sent here: the methods append effects to
//! `out`, which the room's task carries out in order.
//!
//! Status codes: 100 (real JIDs are visible), 110 (the client's own presence), 170 (publicly logged), 201 (room created), 210
//! (the room changed the nickname), 303 (new nickname), 307 (kicked) and 333 (removed because of an error).

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use eider_core::sessions::SessionHandle;
use eider_core::sessions::step::Step;
use eider_storage::{RoomOccupant, Timestamp};
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::{BareJid, FullJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::payload::muc::user::{self, Item};
use eider_xmpp::payload::muc::{Affiliation, Join, Role};
use eider_xmpp::stanza::{Child, Kind, PresenceType, Stanza};
use smallvec::SmallVec;

use crate::change::{Change, RankChanges, Update};
use crate::config::RoomConfig;
use crate::history::no_subject;
use crate::imposed_nicks::AssignedNames;
use crate::large_rooms::{Acquaintance, Audience};
use crate::occupant::{Client, LeaveOutcome, Occupant, PresenceDetails};
use crate::read_position::DeliveryState;
use crate::room::{Effect, Effects, Incoming, Room};
use crate::{mutes, nick, role};

/// A room that is still locked after this time is unlocked with its default configuration.
const CONFIGURATION_SECONDS: u64 = 10 * 60;

/// Whether an element must be stripped from a client's stanza: only the room may add it (§17.3, rule 6) or read it.
pub(crate) fn is_reserved_element(child: &Child<'_>) -> bool {
    matches!(
        (child.ns.as_ref(), child.name),
        (ns::MUC | ns::MUC_USER, "x") | (ns::OCCUPANT_ID, "occupant-id") | (ns::HATS, "hats")
    )
}

fn malformed(text: &'static str) -> StanzaError {
    StanzaError::new(StanzaCondition::JidMalformed).text(text)
}

impl Room {
    /// Handles a presence that a client sends to the room.
    pub(crate) fn presence(
        &mut self,
        input: &Incoming,
        now: Timestamp,
        out: &mut Effects,
    ) -> Result<(), StanzaError> {
        let stanza = &input.stanza;
        let is_occupant = self.occupants.key_of(input.from.key).is_some();
        match stanza.presence_type() {
            Ok(PresenceType::Available) => {
                let nick = stanza.to().and_then(Jid::resource);
                let nick = nick.ok_or_else(|| malformed("the nickname is missing"))?;
                let key = nick::key(nick)
                    .ok_or_else(|| malformed("the nickname has no visible characters"))?;
                match stanza.child("x", ns::MUC) {
                    Some(x) => self.enter(input, &Join::parse(&x), nick, key, now, out),
                    None if is_occupant => match self.given_nick(input) {
                        Some((given, key)) => self.update_presence(input, &given, key, out),
                        None => self.update_presence(input, nick, key, out),
                    },
                    None => {
                        out.send(&input.from, not_joined_presence(stanza.to()));
                        Ok(())
                    }
                }
            }
            Ok(PresenceType::Unavailable) => {
                // A session that has ended reports no seat, so after a move the room may know it only by its full JID.
                let known = self.occupants.with_jid(&input.from.full);
                if known.is_some_and(|(_, client)| client.handle.mailbox.lost_since().is_some()) {
                    self.occupants.reattach(&input.from);
                }
                let presence = self.sanitized(input);
                self.leave(&input.from, Some(&presence), &[], out);
                Ok(())
            }
            Ok(PresenceType::Error) if is_unreachable(stanza) => {
                self.remove_unreachable(&input.from, out);
                Ok(())
            }
            _ => Ok(()),
        }
    }

    /// A client's presence without its `to`, the elements that are reserved for the room, and a muted user's status.
    fn sanitized(&self, input: &Incoming) -> Stanza {
        let is_muted = self.affiliations.is_muted(&input.from.bare);
        let is_dropped =
            |child: &Child<'_>| is_reserved_element(child) || (is_muted && mutes::is_status(child));
        input.stanza.rewrite().no_to().strip(&is_dropped).build()
    }

    /// §7.2: handles a join. A client that has already joined gets the room's state again (§17.3, rule 3).
    fn enter(
        &mut self,
        input: &Incoming,
        join: &Join,
        wanted: &str,
        mut key: String,
        now: Timestamp,
        out: &mut Effects,
    ) -> Result<(), StanzaError> {
        let affiliation = self.admits(input, join.password.as_deref())?;
        let mut nick = wanted.to_owned();
        let enforced = self
            .enforced_nick(input)
            .or_else(|| self.numbered_nick(input));
        let may_change = self.config.nick_changes || enforced.is_some();
        if let Some((own, own_key)) = enforced.filter(|(own, _)| own != wanted) {
            (nick, key) = (own, own_key);
        }
        // The occupant that this client already belongs to, if any.
        let before = self.occupants.of(input.from.key).cloned();
        // Some clients mark every presence as a join, so only a new nickname is checked.
        let is_new_nick = self.occupants.key_of(input.from.key) != Some(&key);
        if is_new_nick && before.is_some() && !may_change {
            return Err(nick_is_fixed());
        }
        if is_new_nick {
            self.check_nick(input, &key)?;
        }
        if before.is_none() && self.occupants.get(&key).is_none() {
            self.check_capacity(affiliation)?;
        }
        self.end_earlier_visit(&input.from, &key, out);
        // An occupant keeps its role. A user who returns after a crash of the server gets back a role that was granted before.
        let role = before.as_ref().map(|before| before.role);
        let role = role.or_else(|| self.take_granted(&input.from.bare));
        let before = before.filter(|_| is_new_nick);
        let had = self.occupants.acquaintance(input.from.key);
        let old_key = before.and_then(|before| self.rename(input, &before, &nick, out));
        // The nickname's presence before this join. The others are notified only if it changes.
        let old_presence = self
            .occupants
            .get(&key)
            .map(|existing| existing.shown(true));
        self.add_client(input, &nick, &key, role);
        if let Some(had) = had {
            self.occupants.restore_acquaintance(input.from.key, had);
        }
        let Some(occupant) = self.occupants.get(&key) else {
            return Ok(());
        };
        let is_renamed = occupant.nick() != wanted;
        self.show_occupants(&input.from, had.is_none(), out);
        self.show_room(occupant, input, now, join, is_renamed, out);
        let has_changed = old_presence.is_none_or(|old| old != occupant.shown(true));
        if has_changed {
            let details = PresenceDetails::default();
            // This is for the occupant's other clients. `show_room` has already told the joining one.
            self.send_self_presence(occupant, Some(input.from.key), &details, out);
            self.announce_status(occupant, had.is_some() && is_new_nick, out);
        }
        // An admin who joins is sent the membership requests that await approval.
        self.show_requests(occupant, out);
        self.announce_old_nick(old_key, out);
        self.is_new = false;
        Ok(())
    }

    /// Removes the client's earlier session, which it could not resume, unless that has the nickname with this key.
    fn end_earlier_visit(&mut self, session: &SessionHandle, key: &str, out: &mut Effects) {
        let Some((_, earlier)) = self.occupants.with_jid(&session.full) else {
            return;
        };
        let earlier = earlier.handle.clone();
        let has_nick = self
            .occupants
            .key_of(earlier.key)
            .is_some_and(|old| old == key);
        if earlier.key == session.key || has_nick {
            return;
        }

        self.remove_client(&earlier, None, &[], out);
        // The new session is in the room by the time that the departure is broadcast.
        for effect in &mut out.0 {
            if let Effect::Broadcast(frame) = effect {
                frame.except.push(session.key);
            }
        }
    }

    /// Adds a client to the room, or replaces it if it is there already. `role` applies only if it becomes a new occupant.
    pub(crate) fn add_client(
        &mut self,
        input: &Incoming,
        nick: &str,
        key: &str,
        role: Option<Role>,
    ) {
        let (account, config) = (input.from.bare.clone(), &self.config);
        let Ok(jid) = self.jid.with_resource(nick) else {
            return;
        };
        let affiliation = self.affiliations.of(&account);
        let role = if self.affiliations.is_muted(&account) {
            self.muted_nicks.remember(account.as_str(), nick);
            Role::Visitor
        } else {
            role.unwrap_or_else(|| role::initial(affiliation, config))
        };
        let (id, shows_jid) = (self.occupant_id(&account), config.shows_jids);
        let presence = self.with_hats(&self.sanitized(input), &account);
        // All clients of an occupant share one occupant JID.
        let existing = self.occupants.get(key).map(|existing| existing.jid.clone());
        let from: FullJid = existing.unwrap_or_else(|| jid.clone());
        let client = Client {
            handle: input.from.clone(),
            // Copied, because a rewritten stanza keeps spare capacity for the stripped elements.
            presence: Bytes::copy_from_slice(presence.rewrite().from(from).build().as_bytes()),
            delivery_state: DeliveryState::Live,
            has_rejoined: false,
            arrival: 0,
        };
        self.occupants
            .enter(key, client, config, |client| Occupant {
                jid,
                account,
                affiliation,
                role,
                id,
                cached_presence: OnceLock::new(),
                shows_jid,
                clients: SmallVec::from_iter([client]),
                joined_step: Step::NONE,
                presence_step: Step::NONE,
                public_step: Step::NONE,
                known_below: 0,
            });
    }

    /// §7.1: sends a joining client its own presence, the history and the subject. A full mailbox refuses none of them.
    /// An `Effect::Show` is left out if the client blocks its sender, and an `Effect::Answer` never is.
    fn show_room(
        &self,
        occupant: &Occupant,
        input: &Incoming,
        now: Timestamp,
        join: &Join,
        is_renamed: bool,
        out: &mut Effects,
    ) {
        let to = &input.from;
        let mut codes: SmallVec<u16, 4> = SmallVec::new();
        for (applies, code) in [
            (self.config.shows_jids, 100),
            (
                self.limits.archives && self.config.is_publicly_logged(),
                170,
            ),
            (self.is_new, 201),
            (is_renamed, 210),
        ] {
            codes.extend(applies.then_some(code));
        }
        let details = PresenceDetails {
            codes: &codes,
            ..PresenceDetails::default()
        };
        let presence = occupant.newest().last_presence();
        let own = occupant.self_presence(&presence, &to.full, &details);
        out.0.push(Effect::Answer(to.clone(), own));
        let mut wanted = join.history;
        if self.config.retention_days > 0 {
            let retained = self.config.retention_days.saturating_mul(86_400);
            wanted.seconds = Some(wanted.seconds.unwrap_or(u32::MAX).min(retained));
        }
        let history = self.visible_history(&to.bare, &wanted, now).into_iter();
        out.0
            .extend(history.map(|stanza| Effect::Show(to.clone(), stanza)));
        // Sent even if the client blocks its author, because clients wait for the subject.
        let subject = match &self.subject {
            Some(subject) if self.shows_subject_to(&to.bare) => subject.clone(),
            _ => no_subject(&self.jid),
        };
        out.0.push(Effect::Answer(to.clone(), subject));
    }

    /// §7.10: the account's reserved nickname and its key, if the room enforces reserved nicknames. Otherwise, the one that a
    /// muted user is held to. An assigned name comes before both.
    pub(crate) fn enforced_nick(&self, input: &Incoming) -> Option<(String, String)> {
        if let Some(given) = self.given_nick(input) {
            return Some(given);
        }
        let entry = self.affiliations.get(input.from.bare.as_str());
        let entry = entry.filter(|entry| self.config.reserved_nicks && !entry.pending);
        let Some(nick) = entry.and_then(|entry| entry.nick.clone()) else {
            return self.muted_nick(input);
        };
        let key = nick::key(&nick)?;
        Some((nick, key))
    }

    /// Whether no other account uses or has reserved the nickname with this key.
    pub(crate) fn is_nick_free(&self, account: &str, key: &str) -> bool {
        let holder = self.affiliations.holder(key);
        let existing = self
            .occupants
            .get(key)
            .map(|existing| existing.account.as_str());
        holder
            .into_iter()
            .chain(existing)
            .all(|other| other == account)
    }

    /// §7.2.8: refuses a nickname that is not free.
    pub(crate) fn check_nick(&self, input: &Incoming, key: &str) -> Result<(), StanzaError> {
        if self.is_nick_free(input.from.bare.as_str(), key) {
            return Ok(());
        }
        let text = "another user has this nickname or a similar one; choose a different one";
        Err(StanzaError::new(StanzaCondition::Conflict).text(text))
    }

    /// §7.6, §7.7: handles an occupant's presence update or nickname change.
    fn update_presence(
        &mut self,
        input: &Incoming,
        nick: &str,
        key: String,
        out: &mut Effects,
    ) -> Result<(), StanzaError> {
        let Some(before) = self.occupants.of(input.from.key).cloned() else {
            return Ok(());
        };
        // `add_client` below replaces the client with one that counts as up to date, so its state is restored afterwards.
        let delivery_state = self.delivery_state(input.from.key).unwrap_or_default();
        let had = self.occupants.acquaintance(input.from.key);
        let (mut role, mut codes, mut old_key) = (None, &[][..], None);
        if self.given_nick(input).is_some() {
            codes = &[210];
        }
        let is_shared = before.clients.len() > 1;
        if before.nick() != nick && is_shared && self.occupants.key_of(input.from.key) == Some(&key)
        {
            // Other clients share the look-alike nickname, so it keeps its spelling.
            codes = &[210];
        } else if before.nick() != nick {
            self.check_not_muted(&input.from.bare)?;
            if !self.config.nick_changes || self.enforced_nick(input).is_some() {
                return Err(nick_is_fixed());
            }
            self.check_nick(input, &key)?;
            role = Some(before.role);
            old_key = self.rename(input, &before, nick, out);
        }
        self.add_client(input, nick, &key, role);
        self.set_delivery_state(input.from.key, delivery_state);
        if let Some(had) = had {
            self.occupants.restore_acquaintance(input.from.key, had);
        }
        if let Some(occupant) = self.occupants.get(&key) {
            let details = PresenceDetails {
                codes,
                ..PresenceDetails::default()
            };
            self.send_self_presence(occupant, None, &details, out);
            // Only a new nickname passes on the role.
            self.announce_status(occupant, role.is_some(), out);
        }
        self.announce_old_nick(old_key, out);
        Ok(())
    }

    /// §7.6: moves all clients of an occupant to a free nickname, although they have not asked for it.
    pub(crate) fn impose_nick(&mut self, old_key: &str, nick: &str, out: &mut Effects) {
        let (Some(before), Some(key)) = (self.occupants.get(old_key).cloned(), nick::key(nick))
        else {
            return;
        };
        self.move_clients(&before, nick, out);
        self.announce_presence(&key, before.role, None, out);
    }

    /// Like [`Room::impose_nick`], but does not announce the new nickname.
    pub(crate) fn move_clients(&mut self, before: &Occupant, nick: &str, out: &mut Effects) {
        let Some(key) = nick::key(nick) else {
            return;
        };
        for client in &before.clients {
            let input = Incoming {
                from: client.handle.clone(),
                stanza: client.last_presence(),
            };
            self.rename(&input, before, nick, out);
            self.add_client(&input, nick, &key, Some(before.role));
            self.set_delivery_state(input.from.key, client.delivery_state);
            let had = Acquaintance {
                arrival: client.arrival,
                known_below: before.known_below,
            };
            self.occupants.restore_acquaintance(input.from.key, had);
        }
    }

    /// Takes a client out of its old nickname. If it was the last, the change is broadcast (status 303). Otherwise returns the
    /// old nickname's key.
    fn rename(
        &mut self,
        input: &Incoming,
        before: &Occupant,
        nick: &str,
        out: &mut Effects,
    ) -> Option<String> {
        let details = PresenceDetails {
            codes: &[303],
            nick: Some(nick),
            ..PresenceDetails::default()
        };
        let unavailable = before.unavailable_presence();
        out.send(
            &input.from,
            before.self_presence(&unavailable, &input.from.full, &details),
        );
        match self.occupants.leave(input.from.key) {
            Some(LeaveOutcome::Occupant(gone, _)) if self.config.broadcast.has(gone.role) => {
                let forms = before.forms(&unavailable, &input.from.full, &details);
                out.broadcast_presence(forms, before);
                None
            }
            Some(LeaveOutcome::Client(key)) => Some(key),
            _ => None,
        }
    }

    /// Broadcasts the presence of an occupant after one of its clients has changed nickname. That client needs it too, because it
    /// was told that the old nickname had left.
    fn announce_old_nick(&self, key: Option<String>, out: &mut Effects) {
        let occupant = key.and_then(|key| Some((self.occupants.get(&key)?.role, key)));
        if let Some((role, key)) = occupant {
            self.announce_presence(&key, role, None, out);
        }
    }

    /// §7.14: removes a client, and the occupant if it has no other. `presence` is the client's unavailable presence.
    pub(crate) fn leave(
        &mut self,
        handle: &Arc<SessionHandle>,
        presence: Option<&Stanza>,
        codes: &[u16],
        out: &mut Effects,
    ) {
        // §17.3, rule 5: unavailable presence from a non-occupant is ignored.
        if self.occupants.key_of(handle.key).is_some() {
            self.remove_client(handle, presence, codes, out);
            self.destroy_if_abandoned(out);
        }
    }

    fn remove_client(
        &mut self,
        handle: &Arc<SessionHandle>,
        presence: Option<&Stanza>,
        codes: &[u16],
        out: &mut Effects,
    ) {
        let Some(outcome) = self.occupants.leave(handle.key) else {
            return;
        };
        let details = PresenceDetails {
            codes,
            is_gone: true,
            ..PresenceDetails::default()
        };
        let unavailable = |occupant: &Occupant| match presence {
            Some(presence) => presence.rewrite().from(occupant.jid.clone()).build(),
            None => occupant.unavailable_presence(),
        };
        match outcome {
            LeaveOutcome::Occupant(mut occupant, client) => {
                let unavailable = unavailable(&occupant);
                out.send(
                    handle,
                    occupant.self_presence(&unavailable, &handle.full, &details),
                );
                // The announcement needs the client's real JID, and the occupant has no client left.
                occupant.clients.push(client);
                self.announce_departure(&occupant, &unavailable, &details, out);
            }
            LeaveOutcome::Client(key) => {
                if let Some(occupant) = self.occupants.get(&key) {
                    let own =
                        occupant.self_presence(&unavailable(occupant), &handle.full, &details);
                    out.send(handle, own);
                    self.announce_presence(&key, occupant.role, None, out);
                }
            }
        }
    }

    /// §11.1: removes a client that is unreachable or has missed a stanza (status 333).
    pub(crate) fn remove_unreachable(&mut self, handle: &Arc<SessionHandle>, out: &mut Effects) {
        self.leave(handle, None, &[333], out);
    }

    /// Broadcasts the departure of an occupant who was stored with the room, but was not readmitted when it was loaded again.
    pub(crate) fn announce_not_readmitted(
        &self,
        stored: &RoomOccupant,
        names: &AssignedNames,
        out: &mut Effects,
    ) {
        let is_hidden =
            Role::from_name(&stored.role).is_some_and(|role| !self.config.broadcast.has(role));
        let real = FullJid::parse(&stored.jid).map(|real| real.bare());
        // Her occupant id has changed, and the new one will be shown with her address.
        let real = real
            .ok()
            .filter(|real| !self.may_be_exposed(stored, real, names));
        if !is_hidden && let Some(gone) = self.departure(&stored.nick, real.as_ref()) {
            out.reflect_to(Audience::below(stored.known_below), gone, None);
        }
    }

    /// The departure of a former occupant. The affiliation and the occupant id need its account.
    pub(crate) fn departure(&self, nick: &str, account: Option<&BareJid>) -> Option<Stanza> {
        let item = Item {
            affiliation: account.map_or(Affiliation::None, |account| self.affiliations.of(account)),
            ..NOT_AN_OCCUPANT
        };
        let x = user::x(Some(&item), &[], None);
        let id = account.map(|account| self.occupant_id(account));

        let gone = Stanza::empty(Kind::Presence);
        let gone = gone.rewrite().type_attr("unavailable");
        let mut gone = gone.from(self.jid.with_resource(nick).ok()?).append(&x);
        if let Some(id) = &id {
            gone = gone.append(id);
        }
        Some(gone.build())
    }

    /// Periodic work: unlocks a room that was never configured, and destroys an empty temporary one.
    pub(crate) fn tick(&mut self, now: Timestamp, out: &mut Effects) {
        let is_late = self.created_at <= now.minus_seconds(CONFIGURATION_SECONDS);
        if !self.config.is_open && is_late && !self.occupants.is_empty() {
            let config = RoomConfig {
                is_open: true,
                ..self.config.clone()
            };
            let settings = config.stored(self.subject.as_ref());
            let update = Update::Config(Box::new(config), RankChanges::default());
            let change = Change::Set(Some(settings), Vec::new());
            out.0.push(Effect::Store(change, Box::new(update)));
        }
        self.destroy_if_abandoned(out);
    }
}

/// Whether an error means that the client is unreachable: the conditions of §18.1.2, and `service-unavailable`, which servers
/// return for an offline resource (RFC 6121 §8.5.3.2.1).
pub(crate) fn is_unreachable(stanza: &Stanza) -> bool {
    let error = stanza.child("error", ns::CLIENT);
    let condition = error.map(|error| StanzaError::from_element(&error).condition);
    matches!(
        condition,
        Some(
            StanzaCondition::Gone
                | StanzaCondition::ItemNotFound
                | StanzaCondition::RecipientUnavailable
                | StanzaCondition::Redirect
                | StanzaCondition::RemoteServerNotFound
                | StanzaCondition::RemoteServerTimeout
                | StanzaCondition::ServiceUnavailable
        )
    )
}

pub(crate) fn nick_is_fixed() -> StanzaError {
    let text = "you cannot change your nickname in this room";
    StanzaError::new(StanzaCondition::NotAcceptable).text(text)
}

/// The item for a user who is not in the room.
pub(crate) const NOT_AN_OCCUPANT: Item<'static> = Item {
    affiliation: Affiliation::None,
    role: Role::None,
    jid: None,
    nick: None,
    actor: None,
    reason: None,
};

/// §7.2.18: the presence that tells a client that it is not in the room under this address.
pub(crate) fn not_joined_presence(address: Option<&Jid>) -> Stanza {
    let item = Item {
        reason: Some("You are not in the room."),
        ..NOT_AN_OCCUPANT
    };
    let x = user::x(Some(&item), &[110, 307, 333], None);
    let gone = Stanza::empty(Kind::Presence);
    let gone = gone.rewrite().type_attr("unavailable").append(&x);
    match address {
        Some(from) => gone.from(from.clone()).build(),
        None => gone.build(),
    }
}
