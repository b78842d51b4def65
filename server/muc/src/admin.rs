//! XEP-0045 §8, §9: reading and changing the lists of roles and affiliations. A request is applied completely or not at all.
//!
//! A *rank* is a user's affiliation together with the role. Affiliations are ordered: outcast, none, member, admin, owner. Roles
//! exist only in memory, whereas the room stores an `Entry` for each account or domain with an affiliation. The entry also holds
//! the reserved nickname, the MUC/Sub subscription, and whether a request for membership is `pending`. A change to any of these
//! is therefore written as a whole new entry, in the form of a database *row* (`RoomAffiliation`).
//!
//! The handlers do no I/O. They check every item of a request, collect the changes in `RankChanges`, and add the replies and
//! database writes to `Effects`, which the caller carries out.

use std::collections::{BTreeMap, BTreeSet};

use eider_storage::RoomAffiliation;
use eider_xep::archive::Senders;
use eider_xmpp::element::Element;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::payload::muc::admin::{self, Entry as ListEntry, List};
use eider_xmpp::payload::muc::{Affiliation, Role};
use eider_xmpp::payload::rsm;

use crate::affiliation::Entry;
use crate::change::{Change, NO_LONGER_MEMBER, NewRole, RankChanges, Update};
use crate::role::Rank;
use crate::room::{Effect, Effects, Incoming, Room};
use crate::{affiliation, nick, refuse, role};

/// The most entries on one page of a list.
const PAGE_ENTRIES: usize = 1_000;

/// The reply with a whole list, or with a page of it if the query asks for one (XEP-0059). `id` returns an entry's id for paging.
fn list_reply<'a>(
    query: &Element,
    entries: impl Iterator<Item = ListEntry<'a>>,
    id: fn(&ListEntry<'a>) -> Option<&'a str>,
) -> Result<Element, StanzaError> {
    let Some(set) = query.child("set", ns::RSM) else {
        return Ok(admin::answer(entries));
    };
    let request = rsm::Request::parse(set)
        .map_err(|error| refuse(StanzaCondition::BadRequest).text(error.to_string()))?;

    let mut all: Vec<_> = entries.collect();
    all.sort_by_key(id);
    let (range, set) =
        request.page_of_sorted(&all, PAGE_ENTRIES, |entry| id(entry).unwrap_or_default());
    Ok(admin::answer(all[range].iter().copied()).with_child(set.to_element()))
}

fn malformed(error: admin::Error) -> StanzaError {
    let condition = match error {
        admin::Error::Malformed | admin::Error::TooMany => StanzaCondition::BadRequest,
        admin::Error::Jid => StanzaCondition::JidMalformed,
    };
    refuse(condition).text(error.to_string())
}

impl Room {
    /// The requester's affiliation and role. Only occupants and subscribers have a role.
    pub(crate) fn rank_of(&self, input: &Incoming) -> Rank {
        let occupant = self.participant(input).ok();
        Rank {
            affiliation: self.affiliations.of(&input.from.bare),
            role: occupant.map_or(Role::None, |occupant| occupant.role),
        }
    }

    /// The entries with an affiliation, as clients see them. A room can be its own owner, which allows shared groups to use it.
    /// That entry is omitted, because clients refuse to encrypt while a listed address has no keys.
    pub(crate) fn listed(&self, affiliation: Affiliation) -> impl Iterator<Item = (&str, &Entry)> {
        let all = self.affiliations.list(affiliation);
        all.filter(|(jid, _)| *jid != self.jid.as_str())
    }

    /// Handles a `muc#admin` get: replies with the users who have a given role or affiliation.
    pub(crate) fn show_list(
        &self,
        input: &Incoming,
        query: &Element,
        out: &mut Effects,
    ) -> Result<(), StanzaError> {
        let requester = self.rank_of(input);
        match admin::list(query).map_err(malformed)? {
            List::Role(role) => {
                if requester.role != Role::Moderator {
                    return Err(refuse(StanzaCondition::Forbidden));
                }
                let all = self.occupants.iter().map(|(_, occupant)| occupant);
                let shown = all.filter(|occupant| occupant.role == role);
                let entries = shown.map(|occupant| ListEntry {
                    jid: Some(occupant.newest().handle.full.as_str()),
                    affiliation: occupant.affiliation,
                    role: Some(role),
                    nick: Some(occupant.nick()),
                    reason: None,
                });
                out.result(input, Some(list_reply(query, entries, |entry| entry.nick)?));
            }
            List::Affiliation(affiliation) => {
                if !self.may_see(requester, affiliation) {
                    return Err(refuse(StanzaCondition::Forbidden));
                }
                // A reserved nick would tie a real JID to messages that were sent anonymously. So would a mute. Both are shown
                // only to a requester who may see the real sender of every archived message.
                let shows_nicks = self.visible_senders(input) == Senders::All;
                let shown = self.listed(affiliation);
                let entries = shown.map(|(jid, entry)| ListEntry {
                    jid: Some(jid),
                    affiliation,
                    role: (entry.is_muted && shows_nicks).then_some(Role::Visitor),
                    nick: entry.nick.as_deref().filter(|_| shows_nicks),
                    reason: entry.reason.as_deref(),
                });
                out.result(input, Some(list_reply(query, entries, |entry| entry.jid)?));
            }
        }
        Ok(())
    }

    /// §9.5, §10.5: whether the requester may read a list, which contains real JIDs. In a non-anonymous room all members may,
    /// because they need the lists for encryption.
    fn may_see(&self, requester: Rank, list: Affiliation) -> bool {
        let is_managed_by_admins = list <= Affiliation::Member;
        match requester.affiliation {
            Affiliation::Owner => true,
            Affiliation::Admin if is_managed_by_admins => true,
            Affiliation::Outcast => false,
            // Nobody else may see the outcasts, or any list of a room that hides real JIDs.
            _ if list <= Affiliation::None || !self.config.shows_jids => false,
            // For a user without an affiliation, the room's configuration names the roles that may read the lists.
            Affiliation::None => self.config.member_list.has(requester.role),
            Affiliation::Member | Affiliation::Admin => true,
        }
    }

    /// Handles a `muc#admin` set: changes roles and affiliations.
    pub(crate) fn change_list(
        &mut self,
        input: &Incoming,
        query: &Element,
        out: &mut Effects,
    ) -> Result<(), StanzaError> {
        let requester = self.rank_of(input);
        let mut ranks = RankChanges {
            by: Some(input.clone()),
            ..RankChanges::default()
        };
        let mut mutes = Vec::new();
        for change in admin::changes(query).map_err(malformed)? {
            match change {
                admin::Change::Mute { jid, is_muted } => {
                    if requester.affiliation < Affiliation::Admin {
                        return Err(refuse(StanzaCondition::Forbidden));
                    }
                    mutes.push((jid.bare_str().to_owned(), is_muted));
                }
                admin::Change::Role { nick, role, reason } => {
                    // Nicknames are compared by their key, a normalised form. An invalid one gets the empty key, which nobody
                    // has.
                    let key = nick::key(&nick).unwrap_or_default();
                    // A kick (the role `None`) also ends the user's subscription. `ended` is the row that does so, if there is a
                    // subscription and the requester may kick that user. A subscriber who has not joined has no role to change,
                    // so the row is then the only change.
                    let ended = self
                        .kicked_subscriber(requester, &key)
                        .filter(|_| role == Role::None);
                    if ended.is_none() || self.occupants.get(&key).is_some() {
                        ranks
                            .roles
                            .push(self.new_role(input, requester, &nick, role, reason)?);
                    }
                    // Of several rows for one user, the last wins. This one goes first, so that it does not undo an affiliation
                    // that the same request sets.
                    if let Some(ended) = ended {
                        ranks.affiliations.insert(0, ended);
                    }
                }
                admin::Change::Affiliation {
                    jid,
                    affiliation,
                    nick,
                    reason,
                } => {
                    let own = jid.bare_str() == input.from.bare.as_str();
                    let nick = match nick {
                        Some(nick) if own => Some(self.nick_to_reserve(input, &nick)?),
                        nick => nick,
                    };
                    let (new, account) = self.new_entry(&jid, affiliation, nick, reason)?;
                    let current = self.affiliations.get(&new.jid);
                    let current = current.map_or(Affiliation::None, |entry| entry.affiliation);
                    affiliation::may_change(requester.affiliation, own, current, affiliation)
                        .map_err(refuse)?;
                    // The notice to the affected user goes into `then`, the effects that follow once the change is applied.
                    if current != affiliation {
                        let notification = self.affiliation_notice(&account, affiliation, input);
                        let post =
                            notification.map(|notification| Effect::Post(Box::new(notification)));
                        ranks.then.extend(post);
                    }
                    ranks.affiliations.push(new);
                }
            }
        }
        self.affiliations
            .set_mutes(&mutes, &mut ranks.affiliations)?;
        self.store_ranks(ranks, out)
    }

    /// Stores changed affiliations and mutes before applying them. Other roles apply at once. `NO_LONGER_MEMBER` is only the
    /// status code for occupants whom a change removes because their membership has ended.
    pub(crate) fn store_ranks(
        &mut self,
        ranks: RankChanges,
        out: &mut Effects,
    ) -> Result<(), StanzaError> {
        if ranks.affiliations.is_empty() && self.changed_mutes(&ranks.roles).is_empty() {
            self.apply_ranks(ranks, NO_LONGER_MEMBER, out);
            return Ok(());
        }
        if self.affiliations.would_lose_last_owner(&ranks.affiliations) {
            return Err(
                refuse(StanzaCondition::Conflict).text("a room must keep at least one owner")
            );
        }
        // `None` leaves the room's settings as they are. `update` is applied in memory once `change` has been stored.
        let change = Change::Set(None, ranks.affiliations.clone());
        let update = Box::new(Update::RankChanges(ranks));
        out.0.push(Effect::Store(change, update));
        Ok(())
    }

    /// Checks that the requester may give an occupant this role.
    fn new_role(
        &self,
        input: &Incoming,
        requester: Rank,
        nick: &str,
        role: Role,
        reason: Option<String>,
    ) -> Result<NewRole, StanzaError> {
        if requester.role != Role::Moderator {
            return Err(refuse(StanzaCondition::Forbidden));
        }
        let key = nick::key(nick).unwrap_or_default();
        let target = self.occupants.get(&key);
        let target = target.ok_or_else(|| refuse(StanzaCondition::ItemNotFound))?;
        // §8.2: one may kick oneself.
        let leaves = role == Role::None && target.account == input.from.bare;
        if !leaves {
            role::may_change(requester, target.rank(), role).map_err(refuse)?;
        }
        Ok(NewRole { key, role, reason })
    }

    /// Builds the new row for an account or a domain, and returns it with the bare JID. Without `nick`, the reserved nickname is
    /// kept, and an empty one releases it.
    fn new_entry(
        &self,
        jid: &Jid,
        affiliation: Affiliation,
        nick: Option<String>,
        reason: Option<String>,
    ) -> Result<(RoomAffiliation, BareJid), StanzaError> {
        let account = jid.bare();
        affiliation::check_holder(&account, affiliation)?;
        let old = self.affiliations.get(account.as_str());
        let nick = match nick {
            Some(nick) => Some(nick).filter(|nick| !nick.is_empty()),
            None => self.affiliations.nick_as_member(account.as_str()),
        };
        // §9.1: a user who is banned or loses the affiliation also loses the reserved nickname.
        let nick = nick.filter(|_| affiliation > Affiliation::None);
        if nick
            .as_deref()
            .is_some_and(|nick| self.jid.with_resource(nick).is_err())
        {
            return Err(
                refuse(StanzaCondition::NotAcceptable).text("the nickname is invalid or too long")
            );
        }
        let holder = nick.as_deref().and_then(nick::key);
        let holder = holder.and_then(|key| self.affiliations.holder(&key));
        if holder.is_some_and(|holder| holder != account.as_str()) {
            return Err(
                refuse(StanzaCondition::Conflict).text("this nickname is reserved by another user")
            );
        }
        // The old entry contributes only its hats, its mute and its subscription. `stored` drops the subscription if no nickname
        // is left.
        let entry = Entry {
            affiliation,
            nick,
            reason,
            ..Entry::unaffiliated(old)
        };
        Ok((entry.stored(account.as_str()), account))
    }

    /// §10.5, §10.8: turns a configuration form's complete list of admins or of owners into rows, and adds them to `changes`.
    ///
    /// Users who are no longer listed get the affiliation `demoted_to`, unless `changes` already has a row for them from the
    /// form's other list. A user can thus move from one list to the other, whichever list is handled first.
    pub(crate) fn changes_from_list(
        &self,
        affiliation: Affiliation,
        demoted_to: Affiliation,
        wanted: &[BareJid],
        changes: &mut Vec<RoomAffiliation>,
    ) {
        let wanted: BTreeSet<&str> = wanted.iter().map(BareJid::as_str).collect();
        let mut by_jid: BTreeMap<String, RoomAffiliation> = changes
            .drain(..)
            .map(|row| (row.jid.clone(), row))
            .collect();
        for (jid, entry) in self
            .listed(affiliation)
            .filter(|(jid, _)| !wanted.contains(jid))
        {
            let demoted = Entry {
                affiliation: demoted_to,
                ..entry.clone()
            };
            by_jid
                .entry(jid.to_owned())
                .or_insert_with(|| demoted.stored(jid));
        }
        // Listed users get a row unless they already have the affiliation themselves: `own` ignores that of their domain. The new
        // affiliation also settles a pending request for membership.
        for jid in wanted
            .into_iter()
            .filter(|jid| self.affiliations.own(jid) != affiliation)
        {
            let entry = Entry {
                affiliation,
                pending: false,
                nick: self.affiliations.nick_as_member(jid),
                ..self.affiliations.get(jid).cloned().unwrap_or_default()
            };
            by_jid.insert(jid.to_owned(), entry.stored(jid));
        }
        changes.extend(by_jid.into_values());
    }
}
