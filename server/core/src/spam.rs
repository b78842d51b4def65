//! Limits what local accounts without full trust send to strangers (docs/users/spam.md). The limits for remote senders are in
//! `strangers.rs`.
//!
//! A stranger is somebody who has neither a presence subscription with the account nor has written to it. Both need an action of
//! that person, so a spammer cannot arrange either.

pub mod addressees;
pub mod strangers;
pub mod withdraw;

use std::hash::BuildHasher as _;
use std::time::{Duration, Instant};

use eider_base::errors::storage_error;
use eider_base::metrics::Metrics;
use eider_config::Spam;
use eider_storage::{
    AccountId, Approach, Approached, ArchiveFilter, Direction, PageRequest, Storage, Trust,
};
use eider_xmpp::error::{ErrorType, StanzaCondition, StanzaError};
use eider_xmpp::jid::Jid;
use eider_xmpp::ns;
use eider_xmpp::stanza::{MessageType, Stanza};
use quick_cache::sync::Cache;

use self::addressees::Addressee;
use crate::account::cache::CachedAccount;
use crate::push::visible;

/// The part of a conversation that is searched for a message from the other side.
const RECENT_MESSAGES: PageRequest = PageRequest {
    direction: Direction::Backward,
    anchor: None,
    limit: 20,
    bytes_max: 64 * 1_024,
    count_max: 0,
};

/// How often the log reports that a host's shared limit is used up.
const WARNING_INTERVAL: Duration = Duration::from_secs(3_600);
const WARNED_HOSTS_MAX: usize = 256;

/// Remembers who has written to accounts without full trust. After a restart, the accounts' archives are searched instead.
pub struct Correspondents {
    hasher: std::hash::RandomState,
    pairs: Cache<u64, ()>,
    /// When the log last reported a host's shared limit.
    warned: Cache<String, Instant>,
}

/// Whether a person wrote this message. Clients send receipts and chat states by themselves, also to spammers.
fn is_from_person(message: &Stanza) -> bool {
    let kind = message.message_type();
    !matches!(kind, MessageType::Error | MessageType::Groupchat) && visible(message).is_some()
}

/// False if the recipient certainly does not exist. The stanza then counts towards its sender's limit, but not towards the limit
/// that all new accounts share.
async fn may_exist(storage: &dyn Storage, to: &Addressee) -> Result<bool, StanzaError> {
    let Some(name) = to.jid.localpart().filter(|_| to.needs_account) else {
        return Ok(true);
    };
    let id = storage.account_id(to.jid.domain(), name).await;
    Ok(id.map_err(|error| storage_error(&error))?.is_some())
}

impl Correspondents {
    /// Remembers at most this many pairs of addresses.
    pub fn new(pairs_max: usize) -> Correspondents {
        Correspondents {
            hasher: std::hash::RandomState::new(),
            pairs: Cache::new(pairs_max),
            warned: Cache::new(WARNED_HOSTS_MAX),
        }
    }

    /// Notes a message to an account.
    pub fn note(&self, account: &CachedAccount, from: &Jid, message: &Stanza) {
        if account.status.trust == Trust::Trusted || !is_from_person(message) {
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
        let rows = storage
            .archive_query(account, &filter, &RECENT_MESSAGES)
            .await?
            .rows;
        let mut received = rows.into_iter().filter(|row| !row.flags.outgoing);
        let has_written = received
            .any(|row| Stanza::parse_stored(row.bytes).is_ok_and(|one| is_from_person(&one)));
        if has_written {
            self.add(account, jid.as_str());
        }
        Ok(has_written)
    }

    fn warn_of_shared_limit(&self, host: &str) {
        let last = self.warned.get(host);
        if last.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
            self.warned.insert(host.to_owned(), Instant::now());
            tracing::warn!(
                host,
                "new accounts have used up spam.all_new_strangers_per_day; `eider user strangers` lists them"
            );
        }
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
        let now = eider_base::clock::timestamp();
        let is_new = limits.is_new(since, now);
        let (strangers, messages) = if is_new {
            (
                (limits.new_strangers_per_day, "spam.new_strangers_per_day"),
                (
                    limits.new_messages_per_stranger,
                    "spam.new_messages_per_stranger",
                ),
            )
        } else {
            (
                (limits.strangers_per_day, "spam.strangers_per_day"),
                (limits.messages_per_stranger, "spam.messages_per_stranger"),
            )
        };
        let exists = may_exist(storage, to).await?;
        let approach = Approach {
            account: account.id,
            host: account.bare().domain().to_owned(),
            stranger: to.jid.as_str().to_owned(),
            is_message: to.is_message,
            has_text: to.has_text,
            now,
            strangers_max: strangers.0,
            // Allow a contact request even at the limit, because becoming a contact is how a user gets past it.
            messages_max: messages
                .0
                .saturating_add(u32::from(to.is_request && messages.0 > 0)),
            shared_max: (is_new && exists).then_some(limits.all_new_strangers_per_day),
        };
        let answer = storage.stranger_approach(&approach).await;
        let (limit, text) = match answer.map_err(|error| storage_error(&error))? {
            Approached::First if exists => {
                metrics.strangers_reached.inc();
                return Ok(());
            }
            Approached::First | Approached::Again => return Ok(()),
            Approached::TooManyStrangers => (strangers.1, TOO_MANY_STRANGERS),
            Approached::TooManyMessages => (messages.1, TOO_MANY_MESSAGES),
            Approached::SharedLimit => {
                self.warn_of_shared_limit(&approach.host);
                ("spam.all_new_strangers_per_day", SHARED_LIMIT)
            }
        };
        let error = StanzaError::new(StanzaCondition::PolicyViolation);
        Err(error.limit(limit).kind(ErrorType::Wait).text(text))
    }
}

const TOO_MANY_STRANGERS: &str = "you have written to too many people who are not your contacts; try again tomorrow, or ask this person to write first";
const TOO_MANY_MESSAGES: &str =
    "you can send more messages when this person has replied or has accepted you as a contact";
const SHARED_LIMIT: &str = "new accounts can only write to their contacts at the moment; try again later, or ask this person to write first";
