//! Keeps users from taking, as a nickname, the name that was assigned to somebody who belongs to the room
//! (`core/src/account/assigned_names.rs`).
//!
//! An *assigned name* is a display name that an administrator or an account source has given to an account. `holders` are the
//! accounts that have been assigned a name, whereas `Affiliations::holder` is the one that has reserved a nickname in this room.
//! A nickname is *closed* to a user who is not among its holders, if one of them belongs to the room.
//!
//! Nicknames are compared by their key (`nick::key`). A user can ask for a nickname in two ways. A presence that joins or changes
//! the nickname is checked by `Task::check_assigned_name`. A change that reserves a nickname in the user's affiliation entry is
//! checked by `Shared::check_reservations`.

use std::sync::Arc;

use eider_base::errors::storage_error;
use eider_core::account::assigned_names::{holders, holders_by_name};
use eider_core::sessions::SessionHandle;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::payload::muc::{Affiliation, Join, Role};
use eider_xmpp::stanza::{Kind, PresenceType};
use futures_util::FutureExt as _;
use tokio::time::Instant;

use crate::access::is_of_same_host;
use crate::affiliation::Entry;
use crate::change::{Change, NewRole, RankChanges};
use crate::nick_lookups::Lookup;
use crate::room::{Effect, Effects, Event, Incoming, Room};
use crate::service::Shared;
use crate::task::{Job, RoomState, Task};
use crate::{nick, refuse};

/// The highest number that is appended to a displaced nickname.
pub(crate) const NUMBER_MAX: u8 = 99;
const TAKEN: &str =
    "this nickname, or a similar one, is the name of somebody who belongs to this room";

impl Room {
    /// The new nickname that a presence asks for. There is none if the room refuses the sender anyway, because an error about a
    /// nickname would tell a stranger who belongs to the room.
    pub(crate) fn wanted_nick(&self, input: &Incoming) -> Option<String> {
        let stanza = &input.stanza;
        if stanza.kind() != Kind::Presence || stanza.presence_type() != Ok(PresenceType::Available)
        {
            return None;
        }
        let wanted = stanza.to().and_then(Jid::resource).map(str::to_owned);
        // A room that enforces reserved nicknames gives the sender its reserved one, whichever the presence asks for.
        let given = self
            .enforced_nick(input)
            .or_else(|| self.numbered_nick(input));
        let nick = given.map(|(nick, _)| nick).or(wanted)?;
        // `input.from.key` identifies the sender's session. If that has joined already, only a different nickname is a request.
        let current = self.occupants.key_of(input.from.key);
        if current.is_some() {
            return (nick::key(&nick).as_ref() != current).then_some(nick);
        }
        let join = Join::parse(&stanza.child("x", ns::MUC)?);
        self.admits(input, join.password.as_deref())
            .is_ok()
            .then_some(nick)
    }

    /// Whether a nickname is closed to a user, given the accounts that have been assigned it.
    fn is_closed(&self, user: &str, nick: &str, holders: &[BareJid]) -> bool {
        let has_reserved =
            nick::key(nick).is_some_and(|key| self.affiliations.holder(&key) == Some(user));
        let belongs = |holder: &BareJid| {
            // Another host's administrator could assign any name to somebody who has merely walked in. Such a holder therefore
            // counts only if it is at least a member by an entry for its own JID (`own`), whereas `of` below also accepts an
            // entry for its whole domain. It never counts against a user who has already reserved the nickname.
            if !is_of_same_host(&self.jid, holder) {
                return !has_reserved
                    && self.affiliations.own(holder.as_str()) >= Affiliation::Member;
            }
            // Occupants count only if the room shows real JIDs. Otherwise the refusal would reveal that the holder is present.
            self.affiliations.of(holder) >= Affiliation::Member
                || self.subscription(holder.as_str()).is_some()
                || (self.config.shows_jids
                    && self.occupants.iter().any(|(_, one)| one.account == *holder))
        };
        holders.iter().all(|holder| holder.as_str() != user) && holders.iter().any(belongs)
    }

    /// The reserved nickname and its key, if it has replaced the one that a join asks for. Bookmarks still have the old one.
    pub(crate) fn numbered_nick(&self, input: &Incoming) -> Option<(String, String)> {
        let entry = self.affiliations.get(input.from.bare.as_str())?;
        let reserved = entry.reserved_nick()?;
        let (name, number) = reserved.strip_suffix(')')?.rsplit_once(" (")?;
        let wanted = input.stanza.to().and_then(Jid::resource)?;

        let is_replacement = number.parse::<u8>().is_ok() && nick::key(name) == nick::key(wanted);
        if !is_replacement || !input.stanza.has("x", ns::MUC) {
            return None;
        }
        Some((reserved.to_owned(), nick::key(reserved)?))
    }

    /// A free nickname, such as "Anna (2)", for a member or subscriber who must give up `name`. It is not derived from the
    /// account's address, which the room may hide.
    fn replacement_nick(&self, account: &BareJid, name: &str) -> Option<String> {
        if self.affiliations.of(account) < Affiliation::Member
            && self.subscription(account.as_str()).is_none()
        {
            return None;
        }

        (2..=NUMBER_MAX)
            .map(|number| format!("{name} ({number})"))
            .find(|new| {
                self.jid.with_resource(new).is_ok()
                    && nick::key(new).is_some_and(|key| self.is_nick_free(account.as_str(), &key))
            })
    }

    /// Takes a nickname from those who are not among its `holders`. They may have chosen it before its holder belonged to the
    /// room. Members and subscribers get a replacement. Others lose their reservation, and are kicked.
    fn release_nick(&mut self, key: String, holders: &[BareJid]) -> Result<Effects, StanzaError> {
        let mut ranks = RankChanges::default();
        let mut out = Effects::default();

        if let Some(occupant) = self.occupants.get(&key)
            && !holders.contains(&occupant.account)
        {
            match self.replacement_nick(&occupant.account, occupant.nick()) {
                Some(new) => self.impose_nick(&key, &new, &mut out),
                None => ranks.roles.push(NewRole {
                    key: key.clone(),
                    role: Role::None,
                    reason: Some(TAKEN.to_owned()),
                }),
            }
        }

        if let Some(jid) = self.affiliations.holder(&key)
            && let Ok(account) = BareJid::parse(jid)
            && !holders.contains(&account)
        {
            let mut entry = self.affiliations.get(jid).cloned().unwrap_or_default();
            entry.nick = entry
                .nick
                .as_deref()
                .and_then(|old| self.replacement_nick(&account, old));
            ranks.affiliations.push(entry.stored(jid));
        }

        if !ranks.affiliations.is_empty() || !ranks.roles.is_empty() {
            self.store_ranks(ranks, &mut out)?;
        }
        // Kicking the last occupant would destroy a temporary room. That must not happen while the holder is joining it.
        out.0
            .retain(|effect| !matches!(effect, Effect::Store(Change::Destroy(_), _)));
        Ok(out)
    }
}

impl Shared {
    async fn holders(&self, nick: &str) -> Result<Vec<BareJid>, StanzaError> {
        let holders = holders(&*self.storage, nick).await;
        holders.map_err(|error| storage_error(&error))
    }

    /// Refuses a change that reserves a closed nickname, whichever request has caused it. `ranks.by` is that request. A change by
    /// an operator or the server has none, and may give any nickname.
    ///
    /// Approving a membership request is an exception, whoever does it. If the nickname that the applicant asked for is closed,
    /// the approval succeeds, but without the nickname.
    pub(crate) async fn check_reservations(
        &self,
        room: &Room,
        ranks: &mut RankChanges,
    ) -> Result<(), StanzaError> {
        for row in &mut ranks.affiliations {
            let old = room.affiliations.get(&row.jid);
            let new = Entry::from(&*row);
            let Some(nick) = new
                .reserved_nick()
                .filter(|nick| old.and_then(Entry::reserved_nick) != Some(nick))
            else {
                continue;
            };
            // The old entry had this nickname without reserving it, so it was a membership request that awaited approval. Such an
            // entry starts to reserve its nickname either by the approval, or when the user subscribes to the room (MUC/Sub). A
            // subscription cannot exist without its nickname, so in that case the nickname cannot just be dropped.
            let was_requested =
                old.is_some_and(|old| old.nick == new.nick) && new.subscription.is_none();
            if (was_requested || ranks.by.is_some())
                && room.is_closed(&row.jid, nick, &self.holders(nick).await?)
            {
                if !was_requested {
                    return Err(refuse(StanzaCondition::Conflict).text(TAKEN));
                }
                row.nick = None;
            }
        }
        Ok(())
    }
}

impl Task {
    /// Looks up the nicknames of a batch of presences with one query. If the room waited for the database at each join, every
    /// occupant would get each newcomer's presence in a write of its own.
    pub(crate) fn look_up_nicks_of(&mut self, jobs: &[Job]) {
        if let RoomState::Room(room) = &self.state {
            let presences = jobs.iter().filter_map(Job::presence);
            let wanted =
                presences.filter_map(|input| Some((input.from.key, room.wanted_nick(input)?)));
            let wanted = wanted.collect();
            self.look_up_nicks(wanted);
        }
    }

    /// Puts a query into `nick_holders` for each session's nickname. Those that no other room is looking up share a new one.
    fn look_up_nicks(&mut self, wanted: Vec<(u64, String)>) {
        let now = Instant::now();
        let mut lookups = self.shared.nick_lookups.lock();
        let mut missing = Vec::new();
        for (session, nick) in wanted {
            if let Some(query) = lookups.find(session, &self.jid, &nick, now) {
                self.nick_holders.insert(nick, query);
            } else {
                missing.push((session, nick));
            }
        }
        if missing.is_empty() {
            return;
        }

        let storage = self.shared.storage.clone();
        let nicks: Vec<String> = missing.iter().map(|(_, nick)| nick.clone()).collect();
        let query = async move { holders_by_name(&*storage, &nicks).await.map(Arc::new) };
        let query = query.boxed().shared();
        for (session, nick) in missing {
            self.nick_holders.insert(nick.clone(), query.clone());
            let lookup = Lookup {
                room: self.jid.clone(),
                nick,
                query: query.clone(),
            };
            lookups.insert(session, lookup, now);
        }
    }

    /// Checks the nickname of a join or a nickname change. Returns the reply if it is refused.
    pub(crate) async fn check_assigned_name(&mut self, event: &Event) -> Option<Effects> {
        let Event::Received(input, _) = event else {
            return None;
        };
        let prepared = match self.recall_pseudonyms(input).await {
            Ok(()) => self.hold_to_assigned_name(input).await,
            failed => failed,
        };
        let error = match prepared {
            Ok(()) => self.check_wanted_nick(input).await?,
            Err(error) => error,
        };

        let mut out = Effects::default();
        out.refuse(input, &error.by(self.jid.to_jid()));
        Some(out)
    }

    /// The error for a presence that asks for a closed nickname. One that the room has chosen itself needs no check.
    async fn check_wanted_nick(&mut self, input: &Incoming) -> Option<StanzaError> {
        let room = self.room()?;
        if room.given_nick(input).is_some() {
            return None;
        }
        let nick = room.wanted_nick(input)?;
        let error = Box::pin(self.claim_nick(&input.from, &nick)).await.err()?;

        // If the sender had reserved the nickname, the join continues with its replacement.
        let Some((replacement, _)) = self.room().and_then(|room| room.numbered_nick(input)) else {
            return Some(error);
        };
        Box::pin(self.claim_nick(&input.from, &replacement))
            .await
            .err()
    }

    async fn holders_for(
        &mut self,
        session: &SessionHandle,
        nick: &str,
    ) -> Result<Vec<BareJid>, StanzaError> {
        if !self.nick_holders.contains_key(nick) {
            self.look_up_nicks(vec![(session.key, nick.to_owned())]);
        }
        if let Some(query) = self.nick_holders.remove(nick) {
            let found = query.await.map_err(|error| storage_error(&error))?;
            if let Some(holders) = found.get(nick) {
                return Ok(holders.clone());
            }
        }
        // The nickname is invisible, or the names have too many holders for one query.
        self.shared.holders(nick).await
    }

    /// Refuses a nickname that is closed to the user. If it is the user's own assigned name, and she is a member from the room's
    /// host, it is taken from anybody else who has it.
    pub(crate) async fn claim_nick(
        &mut self,
        session: &SessionHandle,
        nick: &str,
    ) -> Result<(), StanzaError> {
        let user = &session.bare;
        let holders = self.holders_for(session, nick).await?;
        if holders.is_empty() {
            return Ok(());
        }
        let (Some(room), Some(key)) = (self.room(), nick::key(nick)) else {
            return Ok(());
        };

        let is_closed = room.is_closed(user.as_str(), nick, &holders);
        let must_release = if is_closed {
            room.affiliations.holder(&key) == Some(user.as_str())
                && room.replacement_nick(user, nick).is_some()
        } else {
            holders.contains(user)
                && is_of_same_host(&room.jid, user)
                && room.affiliations.of(user) >= Affiliation::Member
        };
        if must_release {
            let out = room.release_nick(key, &holders)?;
            self.run_all_effects(out, &mut None).await;
        }

        if is_closed {
            return Err(refuse(StanzaCondition::Conflict).text(TAKEN));
        }
        Ok(())
    }
}
