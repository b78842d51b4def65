//! Holds a user of the room's host to her assigned name (`core/src/account/assigned_names.rs`), if the room shows real
//! addresses. In an anonymous room, the name would expose her, and through her occupant id also her earlier messages.
//!
//! Her requests are not refused for their nickname, because many apps would then not join at all. The room gives her one that she
//! may show instead. A nickname from before the name was assigned is replaced when she next sends something to the room.

use std::sync::Arc;

use eider_base::errors::storage_error;
use eider_core::account::cache::CachedAccount;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::ns;
use eider_xmpp::stanza::{Kind, PresenceType, Stanza};

use crate::access::is_of_same_host;
use crate::affiliation::Entry;
use crate::assigned_names::NUMBER_MAX;
use crate::change::RankChanges;
use crate::room::{Effects, Incoming, Room};
use crate::task::{RoomState, Task};
use crate::{nick, refuse};

/// The sender of the stanza that the room is handling, if she has an assigned name. The room cannot read accounts itself.
pub(crate) struct NamedSender {
    session: u64,
    account: Arc<CachedAccount>,
    /// The nickname that her presence gets, whichever it asks for.
    given_nick: Option<String>,
}

/// Whether a stanza can choose or use a nickname.
pub(crate) fn involves_nick(stanza: &Stanza) -> bool {
    match stanza.kind() {
        Kind::Presence => stanza.presence_type() == Ok(PresenceType::Available),
        Kind::Message => !stanza.is_error(),
        Kind::Iq => {
            stanza.has("subscribe", ns::MUC_SUB)
                || stanza.has("query", ns::REGISTER)
                || reserves_nick(stanza)
        }
    }
}

/// Whether an admin reserves a nickname with an affiliation, which can be her own.
fn reserves_nick(stanza: &Stanza) -> bool {
    stanza.child("query", ns::MUC_ADMIN).is_some_and(|query| {
        query
            .children()
            .any(|item| item.attr("affiliation").is_some() && item.attr("nick").is_some())
    })
}

impl Room {
    fn named(&self, input: &Incoming) -> Option<&NamedSender> {
        let sender = self.named_sender.as_ref();
        sender.filter(|sender| sender.session == input.from.key)
    }

    /// The nickname that the room has chosen for a presence, and its key.
    pub(crate) fn given_nick(&self, input: &Incoming) -> Option<(String, String)> {
        let assigned = self.named(input).and_then(|one| one.given_nick.clone());
        let given = assigned
            .or_else(|| self.instead_of_pseudonym(input, input.stanza.to()?.resource()?))?;
        let key = nick::key(&given)?;
        Some((given, key))
    }

    /// The nickname that the sender's own registration, subscription or affiliation gets if it asks for `wanted`.
    pub(crate) fn nick_to_reserve(
        &self,
        input: &Incoming,
        wanted: &str,
    ) -> Result<String, StanzaError> {
        match self.named(input) {
            Some(sender) if !sender.account.may_show(wanted) => {
                self.own_nick(&sender.account, None)
            }
            Some(_) => Ok(wanted.to_owned()),
            None => Ok(self
                .instead_of_pseudonym(input, wanted)
                .unwrap_or_else(|| wanted.to_owned())),
        }
    }

    fn reserved_by(&self, account: &CachedAccount) -> Option<&str> {
        let entry = self.affiliations.get(account.bare().as_str());
        entry.and_then(Entry::reserved_nick)
    }

    /// A free nickname that the account may show. If a namesake has it, a number is added.
    fn own_nick(
        &self,
        account: &CachedAccount,
        wanted: Option<&str>,
    ) -> Result<String, StanzaError> {
        let jid = account.bare();
        let names = [
            wanted,
            self.reserved_by(account),
            account.assigned_name.as_deref(),
            jid.localpart(),
        ];
        for name in names.into_iter().flatten() {
            // An assigned name can have characters that an address cannot.
            if !account.may_show(name) || self.jid.with_resource(name).is_err() {
                continue;
            }
            for number in 1..=NUMBER_MAX {
                let nick = match number {
                    1 => name.to_owned(),
                    _ => format!("{name} ({number})"),
                };
                if account.may_show(&nick)
                    && self.jid.with_resource(&nick).is_ok()
                    && nick::key(&nick).is_some_and(|key| self.is_nick_free(jid.as_str(), &key))
                {
                    return Ok(nick);
                }
            }
        }
        Err(refuse(StanzaCondition::Conflict).text("other users have all forms of your name"))
    }

    /// The key of the nickname under which the sender has joined, if she may not show it.
    fn other_joined_nick(&self, input: &Incoming, account: &CachedAccount) -> Option<String> {
        let occupant = self.occupants.of(input.from.key)?;
        if account.may_show(occupant.nick()) {
            return None;
        }
        self.occupants.key_of(input.from.key).cloned()
    }

    fn has_other_reserved_nick(&self, account: &CachedAccount) -> bool {
        let reserved = self.reserved_by(account);
        reserved.is_some_and(|reserved| !account.may_show(reserved))
    }

    /// Replaces the nicknames that the sender has, but may not show.
    fn replace_other_nicks(
        &mut self,
        input: &Incoming,
        account: &CachedAccount,
    ) -> Result<Effects, StanzaError> {
        let new = self.own_nick(account, None)?;
        let mut out = Effects::default();
        if let Some(key) = self.other_joined_nick(input, account) {
            self.impose_nick(&key, &new, &mut out);
        }

        if self.has_other_reserved_nick(account) {
            let jid = account.bare().as_str();
            let mut entry = self.affiliations.get(jid).cloned().unwrap_or_default();
            entry.nick = Some(new);
            let ranks = RankChanges {
                affiliations: vec![entry.stored(jid)],
                ..RankChanges::default()
            };
            self.store_ranks(ranks, &mut out)?;
        }
        Ok(out)
    }
}

impl Task {
    /// Prepares the room for a stanza whose sender may have an assigned name.
    pub(crate) async fn hold_to_assigned_name(
        &mut self,
        input: &Incoming,
    ) -> Result<(), StanzaError> {
        if let Some(room) = self.room() {
            room.named_sender = None;
        }
        let account = self.local_sender(input).await?;
        let Some(account) = account.filter(|account| account.assigned_name.is_some()) else {
            return Ok(());
        };

        let has_other_nick = self.room().is_some_and(|room| {
            room.other_joined_nick(input, &account).is_some()
                || room.has_other_reserved_nick(&account)
        });
        if has_other_nick {
            Box::pin(self.rename_sender(input, &account)).await?;
        }

        let wanted = self.room().and_then(|room| room.wanted_nick(input));
        let given_nick = match wanted {
            Some(wanted) => Box::pin(self.choose_nick(input, &account, &wanted)).await?,
            None => None,
        };
        if let Some(room) = self.room() {
            room.named_sender = Some(NamedSender {
                session: input.from.key,
                account,
                given_nick,
            });
        }
        Ok(())
    }

    /// The sender's account, if it is on the room's host and its name matters. Only a stanza that needs the database anyway waits
    /// for it.
    async fn local_sender(
        &mut self,
        input: &Incoming,
    ) -> Result<Option<Arc<CachedAccount>>, StanzaError> {
        let (stanza, user) = (&input.stanza, &input.from.bare);
        let RoomState::Room(room) = &self.state else {
            return Ok(None);
        };
        if !room.config.shows_jids
            || input.from.account.is_none()
            || !is_of_same_host(&self.jid, user)
            || !involves_nick(stanza)
        {
            return Ok(None);
        }
        let cache = &self.shared.cache;
        if let Some(cached) = cache.cached(user.as_str()) {
            return Ok(cached);
        }

        if stanza.kind() == Kind::Iq || room.wanted_nick(input).is_some() {
            return cache
                .load(user)
                .await
                .map_err(|error| storage_error(&error));
        }
        if stanza.has("body", ns::CLIENT) || stanza.has("subject", ns::CLIENT) {
            return Ok(cache.load(user).await.ok().flatten());
        }
        Ok(None)
    }

    /// Takes the account's assigned name from anybody else who has it as a nickname, if the room protects it.
    async fn claim_assigned_name(
        &mut self,
        input: &Incoming,
        account: &CachedAccount,
    ) -> Result<(), StanzaError> {
        let name = account.assigned_name.as_deref().unwrap_or_default();
        self.claim_nick(&input.from, name).await
    }

    async fn rename_sender(
        &mut self,
        input: &Incoming,
        account: &CachedAccount,
    ) -> Result<(), StanzaError> {
        self.claim_assigned_name(input, account).await?;
        if let Some(room) = self.room() {
            let out = room.replace_other_nicks(input, account)?;
            self.run_all_effects(out, &mut None).await;
        }
        Ok(())
    }

    /// The nickname for a presence that asks for a new one. `None` if the usual rules decide.
    async fn choose_nick(
        &mut self,
        input: &Incoming,
        account: &CachedAccount,
        wanted: &str,
    ) -> Result<Option<String>, StanzaError> {
        let mut is_usable = account.may_show(wanted);
        if let RoomState::Room(room) = &self.state
            && let Some(occupant) = room.occupants.of(input.from.key)
        {
            return Ok((!is_usable).then(|| occupant.nick().to_owned()));
        }

        if is_usable {
            match self.claim_nick(&input.from, wanted).await {
                Ok(()) => {}
                // Her user name can be somebody else's assigned name.
                Err(error) if error.condition == StanzaCondition::Conflict => is_usable = false,
                Err(error) => return Err(error),
            }
        }
        if !is_usable {
            self.claim_assigned_name(input, account).await?;
        }
        let Some(room) = self.room() else {
            return Ok(None);
        };
        room.own_nick(account, is_usable.then_some(wanted))
            .map(Some)
    }
}
