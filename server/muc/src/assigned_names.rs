//! Keeps users from taking, as a nickname, the name that was assigned to somebody who belongs to the room
//! (`core/src/account/assigned_names.rs`).

use eider_base::errors::storage_error;
use eider_core::account::assigned_names::holders;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::payload::muc::entrants::entrants;
use eider_xmpp::payload::muc::{Affiliation, Join, Role};
use eider_xmpp::stanza::{Kind, PresenceType};

use crate::access::is_of_same_host;
use crate::affiliation::Entry;
use crate::change::{Change, NewRole, RankChanges};
use crate::room::{Effect, Effects, Event, Incoming, Room};
use crate::task::{RoomState, Task};
use crate::{nick, refuse};

/// The most nicknames in a request that the room accepts. Each costs a query.
const NICKS_MAX: usize = eider_xmpp::payload::muc::admin::ITEMS_MAX;
const TAKEN: &str =
    "this nickname, or a similar one, is the name of somebody who belongs to this room";

impl Room {
    /// The new nicknames that a request asks for, each with its user. There are none if the room refuses the request anyway,
    /// because an error about a nickname would tell a stranger who belongs to the room.
    fn wanted_nicks(&self, ask: &Incoming) -> Vec<(BareJid, String)> {
        let (stanza, sender) = (&ask.stanza, &ask.from.bare);
        match stanza.kind() {
            Kind::Presence if stanza.presence_type() == Ok(PresenceType::Available) => {
                let wanted = stanza.to().and_then(Jid::resource).map(str::to_owned);
                let nick = self.enforced_nick(ask).map(|(nick, _)| nick).or(wanted);
                let current = self.occupants.key_of(ask.from.key);
                let Some(nick) = nick.filter(|nick| nick::key(nick).as_ref() != current) else {
                    return Vec::new();
                };
                let join = stanza.child("x", ns::MUC).map(|x| Join::parse(&x));
                let is_admitted = current.is_some()
                    || join.is_some_and(|join| self.admits(ask, join.password.as_deref()).is_ok());
                Vec::from_iter(is_admitted.then(|| (sender.clone(), nick)))
            }
            Kind::Iq => {
                let subscribe = stanza.child("subscribe", ns::MUC_SUB);
                let password = subscribe.as_ref().and_then(|query| query.attr("password"));
                let affiliation = self.affiliations.of(sender);
                if affiliation < Affiliation::Member && self.admits(ask, password).is_err() {
                    return Vec::new();
                }
                let all = entrants(stanza).into_iter();
                let all = all.filter_map(|one| {
                    Some((
                        one.jid.map_or_else(|| sender.clone(), |jid| jid.bare()),
                        one.nick?,
                    ))
                });
                // The room reads one nickname for the sender, and lets only admins name others.
                let mut all: Vec<_> = all
                    .filter(|(user, _)| user == sender || affiliation >= Affiliation::Admin)
                    .collect();
                all.truncate(NICKS_MAX);
                all
            }
            Kind::Presence | Kind::Message => Vec::new(),
        }
    }

    /// Whether a user belongs to the room. Occupants count only if their addresses are no secret.
    fn includes(&self, user: &BareJid) -> bool {
        self.affiliations.of(user) >= Affiliation::Member
            || self.subscription(user.as_str()).is_some()
            || (self.config.shows_jids
                && self.occupants.iter().any(|(_, one)| one.account == *user))
    }

    /// Takes a nickname from those who use it or have reserved it, unless they are among its `holders`. They may have chosen it
    /// before its holder belonged to the room.
    fn release_nick(&mut self, key: String, holders: &[BareJid]) -> Result<Effects, StanzaError> {
        let mut ranks = RankChanges::default();
        let reserved_by = self.affiliations.holder(&key);
        if let Some(jid) =
            reserved_by.filter(|jid| holders.iter().all(|holder| holder.as_str() != *jid))
        {
            let entry = Entry {
                nick: None,
                ..self.affiliations.get(jid).cloned().unwrap_or_default()
            };
            ranks.affiliations.push(entry.stored(jid));
        }
        if self
            .occupants
            .get(&key)
            .is_some_and(|one| !holders.contains(&one.account))
        {
            ranks.roles.push(NewRole {
                key,
                role: Role::None,
                reason: Some(TAKEN.to_owned()),
            });
        }
        let mut out = Effects::default();
        if !ranks.affiliations.is_empty() || !ranks.roles.is_empty() {
            self.store_ranks(ranks, &mut out)?;
        }
        // A temporary room must not be destroyed while somebody is joining it.
        out.0
            .retain(|effect| !matches!(effect, Effect::Store(Change::Destroy(_), _)));
        Ok(out)
    }
}

impl Task {
    /// Checks the nicknames that an event asks for. Returns the reply if one is refused.
    pub(crate) async fn check_assigned_names(&mut self, event: &Event) -> Option<Effects> {
        let (Event::Received(ask, _), RoomState::Room(room)) = (event, &self.state) else {
            return None;
        };
        for (user, nick) in room.wanted_nicks(ask) {
            if let Err(error) = Box::pin(self.claim_nick(&user, &nick)).await {
                let mut out = Effects::default();
                out.refuse(ask, &error.by(self.jid.to_jid()));
                return Some(out);
            }
        }
        None
    }

    async fn claim_nick(&mut self, user: &BareJid, nick: &str) -> Result<(), StanzaError> {
        let holders = holders(&*self.shared.storage, nick).await;
        let holders = holders.map_err(|error| storage_error(&error))?;
        let (Some(room), Some(key)) = (self.room(), nick::key(nick)) else {
            return Ok(());
        };
        if !holders.contains(user) {
            if holders.iter().any(|holder| room.includes(holder)) {
                return Err(refuse(StanzaCondition::Conflict).text(TAKEN));
            }
        } else if is_of_same_host(&room.jid, user)
            && room.affiliations.of(user) >= Affiliation::Member
        {
            // Only for the room's own host, or another host's administrator could take any nickname by assigning it.
            let out = room.release_nick(key, &holders)?;
            self.carry_out_all(out, &mut None).await;
        }
        Ok(())
    }
}
