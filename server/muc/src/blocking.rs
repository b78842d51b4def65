//! Applies contact policies, block lists and privacy lists to the real JIDs behind the stanzas that a room passes from one
//! person to another. Messages to the whole room are not affected.
//!
//! A list applies to a real JID only if the list's owner may know that JID. Otherwise the owner could identify an anonymous
//! occupant by blocking one candidate after another.

use eider_base::errors::storage_error;
use eider_core::account::cache::CachedAccount;
use eider_core::account::reach::{PrivacyList, Refusal};
use eider_core::push::{Mentions, RoomPushContext, Wake};
use eider_core::sessions::Sessions;
use eider_storage::{Error, Timestamp};
use eider_xep::request_kind;
use eider_xmpp::error::{ErrorType, StanzaCondition, StanzaError};
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::payload::muc::Affiliation;
use eider_xmpp::payload::privacy::Traffic;
use eider_xmpp::stanza::{Kind, Stanza};
use futures_util::future::try_join_all;

use crate::change::RankChanges;
use crate::contact_policies::excludes;
use crate::occupant::Occupant;
use crate::room::{Incoming, Room};
use crate::service::{Rooms, Shared};
use crate::{nick, refuse};

const LOADS_AT_ONCE: usize = 16;

/// The sender or the recipient of a stanza that a room passes on.
pub struct Party {
    real: Jid,
    /// The occupant JID (`room@service/nick`), if the party is in the room.
    alias: Option<Jid>,
    /// Whether the real JID is hidden from the other party.
    pub(crate) is_anonymous: bool,
}

/// The two people between whom a room passes a stanza.
pub struct Parties {
    pub(crate) sender: Party,
    pub(crate) recipient: Party,
}

impl Party {
    /// A party whom the other knows only by the real JID.
    pub(crate) fn named(real: Jid) -> Party {
        Party {
            real,
            alias: None,
            is_anonymous: false,
        }
    }

    /// The addresses by which the other party's lists can match this one.
    fn addresses(&self) -> impl Iterator<Item = &Jid> {
        let real = (!self.is_anonymous).then_some(&self.real);
        self.alias.iter().chain(real)
    }
}

impl Room {
    fn occupant_at(&self, address: Option<&Jid>) -> Option<&Occupant> {
        self.occupants.get(&nick::key(address?.resource()?)?)
    }

    /// The parties of a stanza for a real JID, such as an invitation. The recipient's lists apply even to an anonymous sender,
    /// who could otherwise avoid any block by creating a room.
    pub(crate) fn parties_by_jid(&self, input: &Incoming, to: Jid) -> Parties {
        let sender = Party {
            alias: self
                .occupants
                .of(input.from.key)
                .map(|one| one.jid.to_jid()),
            ..Party::named(input.from.full.clone())
        };
        let recipient = Party::named(to);
        Parties { sender, recipient }
    }

    /// The parties of a stanza for the client `to` of an occupant. A sender who is not in the room is not anonymous.
    pub(crate) fn parties_by_nick(&self, input: &Incoming, target: &Occupant, to: Jid) -> Parties {
        let role = self.occupants.of(input.from.key).map(|one| one.role);
        let sees_target = role.is_some_and(|role| self.sees_jids(role));
        let mut parties = self.parties_by_jid(input, to);
        parties.sender.is_anonymous = role.is_some() && !self.sees_jids(target.role);
        parties.recipient.is_anonymous = !sees_target;
        parties.recipient.alias = Some(target.jid.to_jid());
        parties
    }

    /// The real JID of the occupant or subscriber whose nickname a message is from.
    pub(crate) fn real_sender(&self, message: &Stanza) -> Option<Jid> {
        let key = nick::key(message.from()?.resource()?)?;
        let holder = self.affiliations.holder(&key);
        let subscriber = holder.filter(|holder| self.subscription(holder).is_some());
        // An operator can give a subscriber the nickname of another occupant. The occupant is then the sender only if the message
        // contains that occupant's `occupant-id` element.
        let is_sender = |one: &&Occupant| {
            subscriber.is_none()
                || message
                    .children()
                    .any(|child| child.bytes == one.id.as_str().as_bytes())
        };
        match self.occupants.get(&key).filter(is_sender) {
            Some(occupant) => Some(occupant.newest().handle.full.clone()),
            None => Jid::parse(subscriber?).ok(),
        }
    }

    /// The parties of a notification about a groupchat message. `None` if an operator sent the message. Admins and owners may
    /// always know the sender's real JID.
    pub(crate) fn parties_of_mention(&self, message: &Stanza, to: &BareJid) -> Option<Parties> {
        let is_anonymous = !self.config.shows_jids;
        let sender = Party {
            real: self.real_sender(message)?,
            alias: message.from().cloned(),
            is_anonymous: is_anonymous && self.affiliations.of(to) < Affiliation::Admin,
        };
        let recipient = Party {
            is_anonymous,
            ..Party::named(to.to_jid())
        };
        Some(Parties { sender, recipient })
    }

    /// The parties of an IQ request to an occupant, or of an error in reply to a private message. The room sends these to the
    /// client itself, so they do not pass the recipient's pipeline.
    pub(crate) fn parties_of_relayed(&self, input: &Incoming) -> Option<(Parties, Traffic)> {
        let stanza = &input.stanza;
        let traffic = match stanza.kind() {
            Kind::Iq if request_kind(stanza).is_some() => Traffic::Iq,
            Kind::Message
                if stanza.is_error() && self.recent_private.has(input.from.key, stanza) =>
            {
                Traffic::Message
            }
            _ => return None,
        };
        let target = self.occupant_at(stanza.to())?;
        // The sender must be an occupant too.
        self.occupants.key_of(input.from.key)?;
        let mut parties = self.parties_by_nick(input, target, target.newest().handle.full.clone());
        // An IQ must be answered, and a refusal would show which anonymous occupant blocks the sender's real JID. Only the
        // sender's occupant JID is therefore matched in that case.
        parties.sender.is_anonymous |= traffic == Traffic::Iq && parties.recipient.is_anonymous;
        Some((parties, traffic))
    }
}

/// Checks a stanza between `own`, whose account this is, and `other`. A contact policy applies even to an anonymous party.
fn check(
    account: &CachedAccount,
    sessions: &Sessions,
    own: &Party,
    other: &Party,
    traffic: Traffic,
) -> Result<(), Refusal> {
    if excludes(account, &other.real) {
        return Err(Refusal::ContactPolicy);
    }
    let list = PrivacyList::At(sessions, &own.real, traffic);
    other
        .addresses()
        .try_for_each(|jid| account.check(jid, list))
}

/// The push notification that an account gets for a groupchat message. There is none if its contact policy excludes the sender.
/// If another rule stops the sender, mentions in the message are ignored.
pub(crate) fn wake(
    account: &CachedAccount,
    sessions: &Sessions,
    parties: Option<&Parties>,
    message: &Stanza,
    mut context: RoomPushContext,
    at: Timestamp,
) -> Option<Wake> {
    match parties.map(|parties| {
        check(
            account,
            sessions,
            &parties.recipient,
            &parties.sender,
            Traffic::Message,
        )
    }) {
        None | Some(Ok(())) => {}
        Some(Err(Refusal::ContactPolicy)) => return None,
        Some(Err(_)) => {
            context.is_mentioned = false;
            context.mentions = Mentions::of(&Stanza::empty(Kind::Message));
        }
    }
    Wake::for_room(account, message, &context, at)
}

impl Rooms {
    /// Whether the two users' block lists, privacy lists and contact policies let one of them invite the other.
    ///
    /// # Errors
    /// If an account cannot be read.
    pub async fn may_invite(&self, inviter: &BareJid, invitee: &BareJid) -> Result<bool, Error> {
        let parties = Parties {
            sender: Party::named(inviter.to_jid()),
            recipient: Party::named(invitee.to_jid()),
        };
        match self.0.is_accepted(&parties, Traffic::Message).await {
            Err(error) if error.kind == ErrorType::Wait => {
                Err(Error::Unavailable(error.to_string()))
            }
            result => Ok(result.unwrap_or(false)),
        }
    }
}

impl Shared {
    /// Whether the recipient accepts the sender's stanza.
    ///
    /// # Errors
    /// The sender's own policy or lists stop the stanza, or an account cannot be read.
    pub(crate) async fn is_accepted(
        &self,
        parties: &Parties,
        traffic: Traffic,
    ) -> Result<bool, StanzaError> {
        let Parties { sender, recipient } = parties;
        let (from, to) = (sender.real.bare(), recipient.real.bare());
        if from == to {
            return Ok(true);
        }
        let failed = |error: Error| storage_error(&error);
        if let Some(account) = self.cache.load_local(&from).await.map_err(failed)? {
            // For the sender's privacy list, all outgoing messages and IQs are `Traffic::Other`.
            check(&account, &self.sessions, sender, recipient, Traffic::Other)
                .map_err(Refusal::own_error)?;
        }
        let account = self.cache.load_local(&to).await.map_err(failed)?;
        Ok(account.is_none_or(|account| {
            check(&account, &self.sessions, recipient, sender, traffic).is_ok()
        }))
    }

    /// Checks that a user adds only people whom they could invite, because members get mention and push notifications. An
    /// operator's change, which has no `by`, and the approval of a membership request are not checked.
    pub(crate) async fn check_new_members(
        &self,
        room: &Room,
        ranks: &RankChanges,
    ) -> Result<(), StanzaError> {
        let Some(by) = &ranks.by else {
            return Ok(());
        };
        for changes in ranks.affiliations.chunks(LOADS_AT_ONCE) {
            let mut checks = Vec::new();
            for new in changes {
                let has_applied = room
                    .affiliations
                    .get(&new.jid)
                    .is_some_and(|old| old.pending);
                if Affiliation::from_name(&new.affiliation) >= Some(Affiliation::Member)
                    && room.affiliations.own(&new.jid) < Affiliation::Member
                    && !has_applied
                    && let Ok(account) = BareJid::parse(&new.jid)
                {
                    checks.push(self.check_new_member(room, by, account));
                }
            }
            try_join_all(checks).await?;
        }
        Ok(())
    }

    pub(crate) async fn check_new_member(
        &self,
        room: &Room,
        by: &Incoming,
        account: BareJid,
    ) -> Result<(), StanzaError> {
        let parties = room.parties_by_jid(by, account.to_jid());
        let accepted = self.is_accepted(&parties, Traffic::Message).await;
        // A user who has joined the room voluntarily can always be made a member.
        let is_occupant = || room.occupants.iter().any(|(_, one)| one.account == account);
        if matches!(accepted, Ok(true))
            || is_occupant()
            || room.subscription(account.as_str()).is_some()
        {
            return Ok(());
        }
        accepted?;
        let text = format!("you cannot add {account} to this room");
        Err(refuse(StanzaCondition::ItemNotFound).text(text))
    }
}
