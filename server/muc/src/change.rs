//! Persistent changes to a room, such as affiliations, configuration and destruction. [`Change`] describes the database write.
//! [`Update`] is applied and announced to the occupants after that write has succeeded.
//!
//! A *rank* is an affiliation together with a role. XEP-0045's status codes for a removal are 301 (banned), 307 (kicked), 321 (no
//! longer a member) and 322 (the room became members-only).
//!
//! A room changes its own state here, but does no I/O: it adds the stanzas to send and other work to `out`, as *effects*. Besides
//! occupants, it can have *subscribers* (MUC/Sub), who get its events without joining. A presence has two *forms*, with and
//! without the occupant's real JID. `config.broadcast` lists the roles whose presence is sent to the other occupants. Section
//! numbers refer to XEP-0045.

use std::collections::{HashMap, HashSet};

use eider_core::added_by::AddedBy;
use eider_storage::{Position, RoomAffiliation, RoomGone, RoomSettings};
use eider_xmpp::element::Element;
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::payload::muc::user::{self, Destroy, Item};
use eider_xmpp::payload::muc::{Affiliation, Role};
use eider_xmpp::stanza::{Kind, Stanza};

use crate::access::{Refusal, check_affiliation};
use crate::affiliation::Entry;
use crate::config::RoomConfig;
use crate::earlier_pseudonyms::hide_jids_beside_nicks;
use crate::hats::HatChange;
use crate::imposed_nicks::AssignedNames;
use crate::occupant::{Forms, Occupant, PresenceDetails};
use crate::presence::NOT_AN_OCCUPANT;
use crate::private_past::PrivatePast;
use crate::push::Wakeable;
use crate::role;
use crate::room::{Effect, Effects, Incoming, Room};
use crate::subscriptions::report_to;

/// The status code for an occupant who is removed because the membership has ended.
pub(crate) const NO_LONGER_MEMBER: u16 = 321;

/// A write to the database.
pub enum Change {
    /// Changes the settings, affiliations, or both.
    Set(Option<RoomSettings>, Vec<RoomAffiliation>),
    /// Replaces the vCard, and the settings with its avatar hashes.
    Card(Option<String>, RoomSettings),
    /// Destroys the room, and optionally reserves its name.
    Destroy(Option<RoomGone>),
}

/// A role that an occupant is given.
pub struct NewRole {
    /// The key of the occupant's nickname.
    pub key: String,
    pub role: Role,
    pub reason: Option<String>,
}

/// Changes of affiliations and roles that are applied together.
#[derive(Default)]
pub struct RankChanges {
    /// The new affiliations, as database rows.
    pub affiliations: Vec<RoomAffiliation>,
    /// Role changes that do not follow from an affiliation.
    pub roles: Vec<NewRole>,
    /// The request that caused the change. `None` if an operator or the server itself did.
    pub by: Option<Incoming>,
    /// Effects to carry out after the change.
    pub then: Vec<Effect>,
    /// Whether `by` is a request of MUC/Sub, which an effect in `then` answers.
    pub is_subscription: bool,
    /// Whether the last owner unregisters, so that an admin has to be added as her successor.
    pub needs_successor: bool,
    /// Empty unless the same change makes the room anonymous.
    pub assigned_names: AssignedNames,
}

/// A change to apply in memory once it has been stored.
pub enum Update {
    RankChanges(RankChanges),
    /// A configuration, with the affiliations that its form names.
    Config(Box<RoomConfig>, RankChanges),
    /// The archive position up to which senders stay anonymous, because the room hid real JIDs then, and the private past.
    Boundaries(i64, PrivatePast),
    /// Changed hats or hat assignments.
    Hats(Box<HatChange>),
    /// A new subject: the message to broadcast now, a copy with a `<delay/>` for clients that join later, and the request.
    Subject(Stanza, Stanza, Incoming),
    /// The same subject, with the room as its author.
    AnonymousSubject(Stanza),
    /// The room has been destroyed.
    Destroyed {
        /// The reason and the alternative room to announce.
        destroy: Option<Destroy>,
        /// The request that caused it.
        by: Option<Incoming>,
    },
}

impl Update {
    /// The request that gets an error if the change cannot be stored.
    pub fn by(&self) -> Option<&Incoming> {
        match self {
            Update::RankChanges(ranks) | Update::Config(_, ranks) => ranks.by.as_ref(),
            Update::Boundaries(..) | Update::AnonymousSubject(_) => None,
            Update::Hats(hat_change) => Some(&hat_change.by),
            Update::Subject(.., by) => Some(by),
            Update::Destroyed { by, .. } => by.as_ref(),
        }
    }
}

/// A removed occupant, with the status code and the reason to announce.
struct Removal {
    occupant: Occupant,
    code: u16,
    reason: Option<String>,
}

impl Room {
    /// Completes a change before it is stored: ends the subscriptions and reserved nicknames of unaffiliated users who could no
    /// longer join, and records mutes, who has begun new memberships, and at which archive position these begin or the room
    /// is opened.
    pub(crate) fn complete(&self, change: &mut Change, update: &mut Update) {
        let last = Position(self.live_position().position);
        let (config, ranks) = match update {
            Update::RankChanges(ranks) => (&self.config, ranks),
            Update::Config(config, ranks) => {
                config.keep_past_private(&self.config, last);
                if let Change::Set(Some(settings), _) = change {
                    *settings = config.stored(self.subject.as_ref());
                }
                self.end_revealing_reservations(config, ranks);
                (&**config, ranks)
            }
            _ => return,
        };
        self.affiliations
            .end_lapsed(config, &mut ranks.affiliations);
        self.add_mutes(ranks);
        if ranks.by.is_some() {
            self.affiliations
                .record_new_members(&mut ranks.affiliations, AddedBy::User);
        }
        for new in &mut ranks.affiliations {
            let before = self.affiliations.row(&new.jid);
            new.set_positions(before.as_ref(), last);
        }
        if let Change::Set(_, rows) = change {
            // The database must get the same completed rows that will be applied in memory.
            rows.clone_from(&ranks.affiliations);
        }
    }

    /// Applies and announces a change that has been stored.
    pub(crate) fn apply_update(&mut self, update: Update, out: &mut Effects) {
        let messages = self.membership_messages(&update);
        match update {
            Update::RankChanges(ranks) => self.apply_ranks(ranks, NO_LONGER_MEMBER, out),
            Update::Config(config, ranks) => self.apply_config(*config, ranks, out),
            Update::Boundaries(anonymous_up_to, past) => {
                self.config.anonymous_up_to = anonymous_up_to;
                self.config.past = past;
            }
            Update::Hats(hat_change) => {
                let before = self.apply_hat_change(*hat_change, out);
                self.announce_config(&before, out);
            }
            Update::Subject(reflected, delayed, _) => {
                self.subject = Some(delayed);
                self.config.past.has_private_subject = false;
                out.broadcast(reflected);
            }
            Update::AnonymousSubject(subject) => self.subject = Some(subject),
            Update::Destroyed { destroy, by } => {
                self.announce_destruction(destroy.as_ref(), by.as_ref(), out)
            }
        }
        out.0.extend(messages);
    }

    fn apply_config(&mut self, config: RoomConfig, ranks: RankChanges, out: &mut Effects) {
        let before = std::mem::replace(&mut self.config, config);
        if self.config.opens(&before) {
            self.history.note_start();
        }
        // If the room was already members-only, a removed occupant has lost the membership (321). Otherwise, the cause is that the
        // room has just become members-only (322).
        let mut of_ranks = Effects::default();
        let code = if before.members_only { 321 } else { 322 };
        let names = ranks.assigned_names.clone();
        self.apply_ranks(ranks, code, &mut of_ranks);
        if self.exposes_authors(&before, &self.config) {
            hide_jids_beside_nicks(&mut of_ranks);
        }
        out.0.append(&mut of_ranks.0);

        let renamed = self.rename_revealing_occupants(&before, &names, out);
        // Occupant ids change whenever an unlocked room starts or stops showing real JIDs.
        let has_new_ids = before.anonymity_changes != self.config.anonymity_changes;
        if has_new_ids {
            self.renew_occupant_ids();
        }
        for key in renamed {
            if let Some(occupant) = self.occupants.get(&key) {
                self.announce_presence(&key, occupant.role, None, out);
            }
        }
        self.follow_channel(&before, out);
        self.announce_config(&before, out);
        if has_new_ids {
            self.send_own_ids(out);
        }
    }

    /// §8.2, §9.1: applies affiliations and roles. Removed occupants are notified first, then the requester, then the others.
    /// `non_member_code` is the status code for those whom a members-only room removes. The events for subscribers are prepared
    /// first, because they depend on the old affiliations, but are sent after the announcements to the occupants.
    pub(crate) fn apply_ranks(
        &mut self,
        ranks: RankChanges,
        non_member_code: u16,
        out: &mut Effects,
    ) {
        let by = ranks.by.as_ref();
        let actor = by.and_then(|input| self.occupants.of(input.from.key));
        let actor = actor.map(|occupant| occupant.nick().to_owned());
        let published = self.subscription_effects(&ranks);
        let unannounced = self.set_affiliations(&ranks.affiliations);
        self.remember_muted_nicks(&ranks.affiliations);
        let mut removed = Vec::new();
        let mut to_announce: Vec<(String, Role, Option<String>)> = Vec::new();
        self.follow_affiliations(
            &ranks.affiliations,
            non_member_code,
            &mut removed,
            &mut to_announce,
        );
        for new in ranks.roles {
            if new.role == Role::None {
                removed.extend(self.occupants.remove(&new.key).map(|occupant| Removal {
                    occupant,
                    code: 307,
                    reason: new.reason,
                }));
            } else if let Some(occupant) = self.occupants.get_mut(&new.key) {
                let was = occupant.set_role(new.role, &self.affiliations);
                to_announce.push((new.key, was, new.reason));
            }
        }
        self.occupants.reindex(&self.config);
        for removal in &removed {
            let codes = [removal.code];
            let details = removal.details(&codes, actor.as_deref());
            let unavailable = removal.occupant.unavailable_presence();
            for client in &removal.occupant.clients {
                let own =
                    removal
                        .occupant
                        .self_presence(&unavailable, &client.handle.full, &details);
                out.send(&client.handle, own);
            }
        }
        if let Some(input) =
            by.filter(|input| input.stanza.kind() == Kind::Iq && !ranks.is_subscription)
        {
            out.result(input, None);
        }
        for removal in &removed {
            let codes = [removal.code];
            let details = removal.details(&codes, actor.as_deref());
            self.announce_departure(
                &removal.occupant,
                &removal.occupant.unavailable_presence(),
                &details,
                out,
            );
        }
        for (key, was, reason) in to_announce {
            self.announce_presence(&key, was, reason.as_deref(), out);
        }
        for (jid, affiliation) in unannounced {
            self.announce_affiliation(jid, affiliation, out);
        }
        self.impose_reserved_nicks(&ranks.assigned_names, out);
        out.0.extend(published.into_iter().chain(ranks.then));
        self.destroy_if_abandoned(out);
    }

    /// Applies stored affiliations. Returns the changes that no occupant's presence will show, including the mutes of members.
    fn set_affiliations<'a>(
        &mut self,
        changes: &'a [RoomAffiliation],
    ) -> Vec<(&'a str, Affiliation)> {
        if changes.is_empty() {
            return Vec::new();
        }
        // Clear the cache of who gets push notifications.
        self.wakeable = Wakeable::default();
        let occupants = self.occupants.iter().map(|(_, occupant)| occupant);
        let visible = occupants.filter(|occupant| {
            self.config.broadcast.has(occupant.role)
                && (occupant.is_moderator() || !self.occupants.is_large())
        });
        let visible: HashSet<&str> = visible.map(|occupant| occupant.account.as_str()).collect();
        let mut unannounced = Vec::new();
        for new in changes {
            let took_part = (self.affiliations.row(&new.jid)).is_some_and(|old| old.takes_part());
            if new.takes_part() && !took_part {
                self.history.note_start();
            }
            let before = self.affiliations.own(&new.jid);
            let was_muted = self
                .affiliations
                .get(&new.jid)
                .is_some_and(|old| old.is_muted);
            self.affiliations.set(new);
            let after = self.affiliations.own(&new.jid);
            let changes_mute =
                after == Affiliation::Member && was_muted != Entry::from(new).is_muted;
            // A room can be its own owner, which allows shared groups to use it. That entry is never announced, because clients
            // refuse to encrypt while a listed address has no keys.
            let is_routine = self.is_everybodys(after) && before == Affiliation::None;
            if ((before != after && !is_routine) || changes_mute)
                && !visible.contains(new.jid.as_str())
                && new.jid != self.jid.as_str()
            {
                unannounced.push((new.jid.as_str(), after));
            }
        }
        unannounced
    }

    /// The message that announces a new affiliation.
    pub(crate) fn affiliation_message(&self, jid: &str, affiliation: Affiliation) -> Stanza {
        let item = Item {
            affiliation,
            jid: Some(jid),
            ..NOT_AN_OCCUPANT
        };
        let x = user::x(Some(&item), &[], None);
        let message = Stanza::empty(Kind::Message);
        message.rewrite().from(self.jid.clone()).append(&x).build()
    }

    /// §10.3: announces the affiliation of an absent user to the occupants who see real JIDs. Their clients decide from it
    /// whom to encrypt for.
    fn announce_affiliation(&self, jid: &str, affiliation: Affiliation, out: &mut Effects) {
        let message = self.affiliation_message(jid, affiliation);
        if self.config.shows_jids {
            return out.broadcast(message);
        }
        let clients = self.occupants.clients();
        for (_, client) in clients.filter(|(occupant, _)| self.sees_jids(occupant.role)) {
            out.send(&client.handle, message.clone());
        }
    }

    /// Updates the occupants' roles after a change of affiliations, and removes those who may no longer stay. `to_announce`
    /// gets the occupants whose presence must be broadcast, each as its nickname's key, its previous role and the reason.
    fn follow_affiliations(
        &mut self,
        changes: &[RoomAffiliation],
        non_member_code: u16,
        removed: &mut Vec<Removal>,
        to_announce: &mut Vec<(String, Role, Option<String>)>,
    ) {
        let mut to_remove = Vec::new();
        let changes: HashMap<&str, _> = changes.iter().map(|new| (new.jid.as_str(), new)).collect();
        let keys: Vec<String> = self.occupants.iter().map(|(key, _)| key.clone()).collect();
        for key in keys {
            let Some(occupant) = self.occupants.get_mut(&key) else {
                continue;
            };
            let affiliation = self.affiliations.of(&occupant.account);
            let of = |jid: &str| changes.get(jid).copied();
            let reason = of(occupant.account.as_str()).or_else(|| of(occupant.account.domain()));
            let reason = reason.and_then(|new| new.reason.clone());
            let was = std::mem::replace(&mut occupant.affiliation, affiliation);
            if let Err(refusal) = check_affiliation(affiliation, &self.config) {
                let code = if refusal == Refusal::Banned {
                    301
                } else {
                    non_member_code
                };
                to_remove.push((key, code, reason));
            } else if was != affiliation {
                let role = if self.affiliations.is_muted(&occupant.account) {
                    Role::Visitor
                } else {
                    role::after(occupant.role, was, affiliation, &self.config)
                };
                let before = std::mem::replace(&mut occupant.role, role);
                occupant.clear_cached_presence();
                to_announce.push((key, before, reason));
            }
        }
        for (key, code, reason) in to_remove {
            removed.extend(self.occupants.remove(&key).map(|occupant| Removal {
                occupant,
                code,
                reason,
            }));
        }
    }

    /// Broadcasts an occupant's departure.
    pub(crate) fn announce_departure(
        &self,
        occupant: &Occupant,
        presence: &Stanza,
        details: &PresenceDetails<'_>,
        out: &mut Effects,
    ) {
        if !self.config.broadcast.has(occupant.role) {
            return;
        }
        let details = PresenceDetails {
            is_gone: true,
            ..*details
        };
        let Some(client) = occupant.clients.last() else {
            return;
        };
        out.broadcast_presence(
            occupant.forms(presence, &client.handle.full, &details),
            occupant,
        );
    }

    /// Broadcasts an occupant's current presence.
    pub(crate) fn announce_presence(
        &self,
        key: &str,
        previous_role: Role,
        reason: Option<&str>,
        out: &mut Effects,
    ) {
        let Some(occupant) = self.occupants.get(key) else {
            return;
        };
        let details = PresenceDetails {
            reason,
            ..PresenceDetails::default()
        };
        self.follow_role(occupant, previous_role, out);
        self.send_self_presence(occupant, None, &details, out);
        let newest = occupant.newest();
        if self.config.broadcast.has(occupant.role) {
            // The presence without a reason is the occupant's ordinary one. With a reason, it must be built for this change.
            let forms = match reason {
                None => occupant.both_forms(),
                Some(_) => occupant.forms(&newest.last_presence(), &newest.handle.full, &details),
            };
            out.broadcast_presence(forms, occupant);
        } else if self.config.broadcast.has(previous_role) {
            // The presence of the new role is not broadcast, so the occupant appears to leave.
            let unavailable = occupant.unavailable_presence();
            out.broadcast_presence(
                occupant.forms(&unavailable, &newest.handle.full, &details),
                occupant,
            );
        }
    }

    /// Sends the self-presence to all of an occupant's clients, except the session with the key `except`.
    pub(crate) fn send_self_presence(
        &self,
        occupant: &Occupant,
        except: Option<u64>,
        details: &PresenceDetails<'_>,
        out: &mut Effects,
    ) {
        let presence = occupant.newest().last_presence();
        let others = occupant.clients.iter();
        for client in others.filter(|client| Some(client.handle.key) != except) {
            let own = occupant.self_presence(&presence, &client.handle.full, details);
            out.send(&client.handle, own);
        }
    }

    /// §10.2.1: notifies the occupants of a configuration change, unless it only unlocks the room (`is_open`). The status codes
    /// are 104 (any change), 170 and 171 (public logging on and off), and 172 and 173 (real JIDs shown and hidden).
    fn announce_config(&self, before: &RoomConfig, out: &mut Effects) {
        let after = &self.config;
        let unlocked = RoomConfig {
            is_open: after.is_open,
            ..before.clone()
        };
        if unlocked == *after {
            return;
        }
        // Status 104 is sent in addition to the specific codes, because many clients reload the room's features only on 104.
        let mut codes: Vec<u16> = vec![104];
        // A new room is locked until its owner has configured it. If that first configuration keeps an archive that is not
        // public, 171 is left out: the locked room had no public log to disable, and clients show 171 as "messages are not
        // stored". Neither 170 nor 171 is sent if the host allows no archives (`limits.archives`).
        let starts_private = !before.is_open && after.archived && !after.is_publicly_logged();
        if before.is_publicly_logged() != after.is_publicly_logged()
            && self.limits.archives
            && !starts_private
        {
            codes.push(if after.is_publicly_logged() { 170 } else { 171 });
        }
        if before.shows_jids != after.shows_jids {
            codes.push(if after.shows_jids { 172 } else { 173 });
        }
        let message = Element::new("message", ns::CLIENT)
            .with_attr("from", self.jid.as_str())
            .with_attr("type", "groupchat");
        let message = Stanza::from_element(&message);
        let x = user::x(None, &codes, None);
        out.broadcast(message.rewrite().append(&x).build());
    }

    /// Removes all occupants because the service was disabled (status 332). The stored room is unchanged.
    pub(crate) fn switched_off(&mut self, out: &mut Effects) {
        // Turn subscriptions off, and have the rights of the followers checked before the next event. That check then stops their
        // events too.
        self.limits.subscriptions = false;
        self.followers_checked = false;
        let details = PresenceDetails {
            codes: &[332],
            is_gone: true,
            ..PresenceDetails::default()
        };
        for occupant in self.occupants.take() {
            let unavailable = occupant.unavailable_presence();
            for client in &occupant.clients {
                let own = occupant.self_presence(&unavailable, &client.handle.full, &details);
                out.send(&client.handle, own);
            }
        }
    }

    /// §10.9: announces the room's destruction to each client, and then answers the request.
    fn announce_destruction(
        &mut self,
        destroy: Option<&Destroy>,
        by: Option<&Incoming>,
        out: &mut Effects,
    ) {
        self.is_destroyed = true;
        // Tell the subscribers' accounts that their subscriptions have ended.
        out.0
            .extend(report_to(self.affiliations.subscribers.iter()));
        let nothing = Destroy::default();
        let details = PresenceDetails {
            destroy: Some(destroy.unwrap_or(&nothing)),
            is_gone: true,
            ..PresenceDetails::default()
        };
        for mut occupant in self.occupants.take() {
            occupant.affiliation = Affiliation::None;
            let unavailable = occupant.unavailable_presence();
            for client in &occupant.clients {
                let own = occupant.self_presence(&unavailable, &client.handle.full, &details);
                out.send(&client.handle, own);
            }
        }
        if let Some(input) = by {
            out.result(input, None);
        }
    }

    /// Drops the affiliations of a removed account or an erased host. The caller deletes the stored ones.
    pub(crate) fn account_gone(&mut self, account: &BareJid, out: &mut Effects) {
        let ending = self.affiliations.entries_removed_with(account).into_iter();
        // Storing an empty entry for a JID removes its affiliation.
        let affiliations = Vec::from_iter(ending.map(|jid| Entry::default().stored(jid)));
        if !affiliations.is_empty() {
            let ranks = RankChanges {
                affiliations,
                ..RankChanges::default()
            };
            self.apply_ranks(ranks, NO_LONGER_MEMBER, out);
        }
    }
}

impl Removal {
    fn details<'a>(&'a self, codes: &'a [u16], actor: Option<&'a str>) -> PresenceDetails<'a> {
        PresenceDetails {
            codes,
            actor,
            reason: self.reason.as_deref(),
            is_gone: true,
            ..PresenceDetails::default()
        }
    }
}

impl Forms {
    /// Selects the form with or without real JIDs.
    pub fn of(&self, sees_jids: bool) -> &Stanza {
        if sees_jids {
            &self.with_jid
        } else {
            &self.without_jid
        }
    }
}
