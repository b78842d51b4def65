//! Limits what local accounts without full trust send to strangers (docs/spam.md). The limits for remote senders are in
//! `strangers.rs`.
//!
//! A stranger is somebody who has neither a presence subscription with the account nor has written to it. Both need an action of
//! that person, so a spammer cannot arrange either.

pub mod addressees;
pub mod withdraw;

use std::hash::BuildHasher as _;

use eider_storage::{
    AccountId, Approach, Approached, ArchiveFilter, Direction, PageRequest, Storage, Trust,
};
use eider_xmpp::error::{ErrorType, StanzaCondition, StanzaError};
use eider_xmpp::jid::Jid;
use eider_xmpp::ns;
use eider_xmpp::stanza::{MessageType, Stanza};
use quick_cache::sync::Cache;

use self::addressees::Addressee;
use super::cache::CachedAccount;
use crate::config::Spam;
use crate::errors::storage_error;
use crate::metrics::Metrics;

/// The part of a conversation that is searched for a message from the other side.
const NEWEST: PageRequest = PageRequest {
    direction: Direction::Backward,
    anchor: None,
    limit: 20,
    bytes_max: 64 * 1_024,
    count_max: 0,
};

/// Remembers who has written to accounts without full trust. After a restart, the accounts' archives take its place.
pub struct Correspondents {
    hasher: std::hash::RandomState,
    pairs: Cache<u64, ()>,
}

/// Whether a person wrote this message. Clients send receipts and chat states by themselves, also to spammers.
fn is_written(message: &Stanza) -> bool {
    let kind = message.message_type();
    !matches!(kind, MessageType::Error | MessageType::Groupchat)
        && (message.has("body", ns::CLIENT) || message.has("propose", ns::JINGLE_MESSAGE))
}

impl Correspondents {
    /// Remembers at most this many pairs of addresses.
    pub fn new(pairs_max: usize) -> Correspondents {
        Correspondents {
            hasher: std::hash::RandomState::new(),
            pairs: Cache::new(pairs_max),
        }
    }

    /// Notes a message to an account.
    pub fn note(&self, account: &CachedAccount, from: &Jid, message: &Stanza) {
        if account.status.trust == Trust::Trusted || !is_written(message) {
            return;
        }
        let is_occupant = message.has("x", ns::MUC_USER);
        let from = if is_occupant {
            from.as_str()
        } else {
            from.bare_str()
        };
        if !self.contains(account.id, from) {
            self.add(account.id, from);
        }
    }

    /// Whether `jid` is known to have written to the account.
    pub fn contains(&self, account: AccountId, jid: &str) -> bool {
        self.pairs
            .get(&self.hasher.hash_one((account, jid)))
            .is_some()
    }

    fn add(&self, account: AccountId, jid: &str) {
        self.pairs.insert(self.hasher.hash_one((account, jid)), ());
    }

    /// Like [`Correspondents::contains`], but also searches the account's archive.
    async fn find(
        &self,
        storage: &dyn Storage,
        account: AccountId,
        jid: &Jid,
    ) -> Result<bool, eider_storage::Error> {
        let filter = ArchiveFilter {
            with: Some((jid.bare_str().to_owned(), jid.resource().map(str::to_owned))),
            ..ArchiveFilter::default()
        };
        let rows = storage.archive_query(account, &filter, &NEWEST).await?.rows;
        let mut received = rows.into_iter().filter(|row| !row.flags.outgoing);
        let has_written =
            received.any(|row| Stanza::parse_stored(row.bytes).is_ok_and(|one| is_written(&one)));
        if has_written {
            self.add(account, jid.as_str());
        }
        Ok(has_written)
    }

    /// Counts a stanza to somebody who is not a contact of the account, unless that person has written to it.
    ///
    /// # Errors
    /// The answer for the sender, if a limit is reached or the database fails.
    pub async fn approach(
        &self,
        (storage, metrics): (&dyn Storage, &Metrics),
        limits: &Spam,
        account: &CachedAccount,
        to: &Addressee,
    ) -> Result<(), StanzaError> {
        let Trust::NewSince(since) = account.status.trust else {
            return Ok(());
        };
        let has_written = self.find(storage, account.id, &to.jid).await;
        if has_written.map_err(|error| storage_error(&error))? {
            return Ok(());
        }
        let now = crate::clock::timestamp();
        let is_new = limits.is_new(since, now);
        let (strangers, messages) = match is_new {
            true => (
                (limits.new_strangers_per_day, "spam.new_strangers_per_day"),
                (
                    limits.new_messages_per_stranger,
                    "spam.new_messages_per_stranger",
                ),
            ),
            false => (
                (limits.strangers_per_day, "spam.strangers_per_day"),
                (limits.messages_per_stranger, "spam.messages_per_stranger"),
            ),
        };
        let approach = Approach {
            account: account.id,
            host: account.bare().domain().to_owned(),
            stranger: to.jid.as_str().to_owned(),
            is_message: to.is_message,
            now,
            strangers_max: strangers.0,
            messages_max: messages.0,
            shared_max: is_new.then_some(limits.all_new_strangers_per_day),
        };
        let answer = storage.stranger_approach(&approach).await;
        let (limit, text) = match answer.map_err(|error| storage_error(&error))? {
            Approached::First => {
                metrics.strangers_reached.inc();
                return Ok(());
            }
            Approached::Again => return Ok(()),
            Approached::TooManyStrangers => (strangers.1, TOO_MANY_STRANGERS),
            Approached::TooManyMessages => (messages.1, TOO_MANY_MESSAGES),
            Approached::SharedLimit => ("spam.all_new_strangers_per_day", SHARED_LIMIT),
        };
        let error = StanzaError::new(StanzaCondition::PolicyViolation);
        Err(error.limit(limit).kind(ErrorType::Wait).text(text))
    }
}

const TOO_MANY_STRANGERS: &str = "you have written to too many people who are not your contacts; try again tomorrow, or ask this person to write first";
const TOO_MANY_MESSAGES: &str =
    "you can send more messages when this person has replied or has accepted you as a contact";
const SHARED_LIMIT: &str = "new accounts can only write to their contacts at the moment; try again later, or ask this person to write first";
