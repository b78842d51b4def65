//! Enforces contact policies in rooms. A contact policy limits the domains with which an account may communicate, so the
//! account must never share a room with a user whom the policy excludes.
//!
//! No policy excludes the account's own domain, so only a *mixed* room, whose occupants may have different domains, needs a
//! check.
//!
//! The room's task calls `check_policies` before it handles an event, and that makes two checks. A user who wants to join is
//! compared with each occupant, and is normally refused if either's policy excludes the other. Policies can also change while
//! their accounts are in the room, so all occupants of a mixed room are rechecked from time to time. An occupant whose own policy
//! then excludes another occupant is kicked.
//!
//! A *subscriber* (MUC/Sub) takes part in a room without being an occupant. A *nickname key* identifies an occupant in the room's
//! table of occupants.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use eider_base::errors::storage_error;
use eider_core::account::cache::CachedAccount;
use eider_core::account::reach::{PrivacyList, Refusal};
use eider_storage::Error;
use eider_xmpp::element::Element;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::jid::Jid;
use eider_xmpp::ns;
use eider_xmpp::payload::muc::{Affiliation, Join, Role};
use eider_xmpp::stanza::{Kind, PresenceType, Stanza};
use tokio::time::Instant;

use crate::change::{NO_LONGER_MEMBER, NewRole, RankChanges};
use crate::occupant::Occupant;
use crate::refuse;
use crate::room::{Effect, Effects, Event, Incoming, Room};
use crate::service::Shared;
use crate::task::{RoomState, Task};

/// The occupants are checked this often even if no account has changed, in case a change coincided with the last check.
const RECHECK_INTERVAL: Duration = Duration::from_secs(30);
/// After an account has changed, the occupants are checked before the next message, whose broadcast visits them all anyway.
/// Other stanzas cause a check at most this often, because accounts change all the time on a large server.
const RECHECK_INTERVAL_MIN: Duration = Duration::from_secs(1);
pub(crate) const REASON: &str =
    "a contact policy on this server does not allow you to share this room with one of its users";

fn is_join(stanza: &Stanza) -> bool {
    stanza.kind() == Kind::Presence
        && stanza.presence_type() == Ok(PresenceType::Available)
        && stanza.has("x", ns::MUC)
}

/// Whether an account's contact policy excludes an address. Other rules do not keep two users from sharing a room.
pub(crate) fn excludes(account: &CachedAccount, other: &Jid) -> bool {
    account.check(other, PrivacyList::Skip) == Err(Refusal::ContactPolicy)
}

/// The last check of all occupants of a room.
#[derive(Clone, Copy)]
pub struct PolicyCheck {
    /// The account cache's version at the check. A different version means that some account has changed since.
    version: u64,
    at: Instant,
    /// Whether no occupant had a policy. A join then need not visit the occupants.
    found_none: bool,
}

impl Shared {
    /// An occupant's account, if it has a contact policy. The session's flag `may_block` is set for an account with a policy, so
    /// the lookup is skipped without it. An occupant whose cluster member has failed (`lost_since`) is skipped too, and is
    /// checked when it rejoins.
    async fn with_policy(&self, occupant: &Occupant) -> Result<Option<Arc<CachedAccount>>, Error> {
        let handle = &occupant.newest().handle;
        if !handle.may_block() || handle.mailbox.lost_since().is_some() {
            return Ok(None);
        }
        let account = self.cache.load_local(&occupant.account).await?;
        Ok(account.filter(|account| account.has_policy()))
    }

    /// Checks a stanza from a user who is not in the room. Returns the nickname keys of the occupants who must leave for this
    /// user to join, or `None` if the user is refused. Only occupants without an affiliation make way, and only for a user
    /// who has one.
    async fn admit(&self, room: &Room, input: &Incoming) -> Result<Option<Vec<String>>, Error> {
        let (user, stanza) = (&input.from, &input.stanza);
        // `x` is the `<x/>` element of the join that is to be checked, or `None` if there is nothing to check.
        let x = stanza.child("x", ns::MUC).filter(|_| is_join(stanza));
        let mut leaving = Vec::new();
        // A subscriber may write only while it could join, so its message is checked like a join with an empty `<x/>`. The sender
        // is not an occupant, so `is_inside` means that it is a subscriber, which needs no password.
        let is_writing = stanza.kind() == Kind::Message && room.is_inside(input);
        let x = x.or_else(|| is_writing.then(|| Element::new("x", ns::MUC)));
        let x = x.filter(|_| room.occupants.may_differ_from(user.bare.domain()));
        // No policy is checked if all occupants are of the sender's domain, or if the room's own rules refuse the user, which the
        // room reports itself. Otherwise `rank` is the user's affiliation.
        let Some(Ok(rank)) = x.map(|x| room.admits(input, Join::parse(&x).password.as_deref()))
        else {
            return Ok(Some(leaving));
        };
        let own = self.cache.load_local(&user.bare).await?;
        let own = own.filter(|own| own.has_policy());
        // No conflict is possible if neither the user nor, at the last check, any occupant has a policy. Only mixed rooms are
        // rechecked, so the last check of any other room may be outdated.
        if own.is_none()
            && room.occupants.is_mixed()
            && room
                .policies_checked
                .is_some_and(|last| last.found_none && last.version == self.cache.version())
        {
            return Ok(Some(leaving));
        }
        for (key, occupant) in room.occupants.iter() {
            let (theirs, jid) = (
                self.with_policy(occupant).await?,
                &occupant.newest().handle.full,
            );
            if own.as_ref().is_some_and(|own| excludes(own, jid))
                || theirs.is_some_and(|theirs| excludes(&theirs, &user.full))
            {
                if rank < Affiliation::Member || occupant.affiliation >= Affiliation::Member {
                    return Ok(None);
                }
                leaving.push(key.clone());
            }
        }
        Ok(Some(leaving))
    }

    /// Whether the policy of either user excludes the other. Subscribers get no messages from such a sender.
    pub(crate) async fn are_separated(&self, one: &Jid, other: &Jid) -> Result<bool, Error> {
        for (own, other) in [(one, other), (other, one)] {
            if own.domain() != other.domain()
                && self
                    .cache
                    .load_local(&own.bare())
                    .await?
                    .is_some_and(|own| excludes(&own, other))
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The nickname keys of the occupants whose policy excludes another occupant, or `None` if nobody has a policy.
    async fn in_conflict(&self, room: &Room) -> Result<Option<Vec<String>>, Error> {
        let (mut keys, mut domains) = (Vec::new(), BTreeMap::<&str, &Jid>::new());
        for (key, occupant) in room.occupants.iter() {
            let Some(account) = self.with_policy(occupant).await? else {
                continue;
            };
            // Policies exclude whole domains, so one address per domain is enough. Filled when the first policy is found.
            if domains.is_empty() {
                for (one, client) in room.occupants.clients() {
                    domains.insert(one.account.domain(), &client.handle.full);
                }
            }
            if domains.values().any(|jid| excludes(&account, jid)) {
                keys.push(key.clone());
            }
        }
        Ok((!domains.is_empty()).then_some(keys))
    }
}

impl Task {
    /// Applies contact policies, block lists and privacy lists before the room handles an event. Returns the error reply if they
    /// stop it.
    pub(crate) async fn check_policies(&mut self, event: &Event) -> Option<Effects> {
        if self.is_recheck_due(event) {
            Box::pin(self.recheck_policies()).await;
        }
        let (Event::Received(input, _), RoomState::Room(room)) = (event, &self.state) else {
            return None;
        };
        let error = if room.occupants.key_of(input.from.key).is_none() {
            Box::pin(self.check_admission(input)).await.err()?
        } else {
            // Of an occupant's stanzas, only those that the room relays straight to another occupant's client are checked here:
            // IQ requests, and errors in reply to private messages.
            let (parties, traffic) = room.parties_of_relayed(input)?;
            let accepted = Box::pin(self.shared.is_accepted(&parties, traffic)).await;
            match accepted {
                Ok(true) => return None,
                Ok(false) => refuse(StanzaCondition::ServiceUnavailable),
                Err(error) => error,
            }
        };
        let mut out = Effects::default();
        out.refuse(input, &error.by(self.jid.to_jid()));
        Some(out)
    }

    /// Checks a stanza from a non-occupant against the ban lists and the owners' contact policies (the "outer rules"), and then
    /// against the policies of the user and the occupants. Removes the occupants who must make way for this user.
    async fn check_admission(&mut self, input: &Incoming) -> Result<(), StanzaError> {
        let RoomState::Room(room) = &mut self.state else {
            return Ok(());
        };
        // Presence other than a join is exempt from the outer rules.
        if input.stanza.kind() != Kind::Presence || is_join(&input.stanza) {
            let config = self.shared.config.borrow().clone();
            room.check_outer_rules(&self.shared.cache, &config, &input.from.bare)
                .await?;
        }
        let leaving = self.shared.admit(room, input).await;
        let leaving = leaving.map_err(|error| storage_error(&error))?;
        let leaving = leaving.ok_or_else(|| refuse(StanzaCondition::NotAllowed).text(REASON))?;
        let own = self.shared.cache.cached(input.from.bare.as_str()).flatten();
        // The last check becomes outdated if this user may make the room mixed, or has a policy.
        if !room.occupants.is_mixed() || own.is_some_and(|own| own.has_policy()) {
            room.policies_checked = None;
        }
        self.remove_for_policy(leaving).await;
        Ok(())
    }

    /// Whether all occupants must be checked before this event. Only a stanza or the room's timer (`Tick`) causes a check.
    fn is_recheck_due(&self, event: &Event) -> bool {
        let room = match &self.state {
            RoomState::Room(room) if room.occupants.is_mixed() => room,
            _ => return false,
        };
        let is_message = match event {
            Event::Received(input, _) => input.stanza.kind() == Kind::Message,
            Event::Tick => false,
            _ => return false,
        };
        room.policies_checked.is_none_or(|last| {
            if last.version == self.shared.cache.version() {
                last.at.elapsed() >= RECHECK_INTERVAL
            } else {
                is_message || last.at.elapsed() >= RECHECK_INTERVAL_MIN
            }
        })
    }

    async fn recheck_policies(&mut self) {
        let RoomState::Room(room) = &mut self.state else {
            return;
        };
        let version = self.shared.cache.version();
        let keys = self.shared.in_conflict(room).await;
        room.policies_checked = Some(PolicyCheck {
            version,
            at: Instant::now(),
            found_none: matches!(keys, Ok(None)),
        });
        if let Ok(Some(keys)) = keys {
            self.remove_for_policy(keys).await;
        }
    }

    async fn remove_for_policy(&mut self, keys: Vec<String>) {
        let Some(room) = self.room().filter(|_| !keys.is_empty()) else {
            return;
        };
        let (mut ranks, mut out) = (RankChanges::default(), Effects::default());
        ranks.roles.extend(keys.into_iter().map(|key| NewRole {
            key,
            role: Role::None,
            reason: Some(REASON.to_owned()),
        }));
        // `Role::None` kicks them (status 307). `NO_LONGER_MEMBER` is the status for changes of affiliation, and is unused here.
        room.apply_ranks(ranks, NO_LONGER_MEMBER, &mut out);
        room.fail_orphaned_requests(&mut out);
        // If that has emptied a temporary room, `out` has a `Store` effect that destroys it. The effect is dropped, because
        // somebody may be joining the room. If it stays empty, the next tick destroys it.
        out.0.retain(|effect| !matches!(effect, Effect::Store(..)));
        self.run_all_effects(out, &mut None).await;
    }
}
