//! Limits what local accounts without full trust send to strangers (docs/users/spam.md). The limits for remote senders are in
//! `remote_strangers.rs`.
//!
//! A stranger is somebody who has neither a presence subscription with the account nor has written to it. Both need an action of
//! that person, so a spammer cannot arrange either.
//!
//! An account is trusted (no limits), *new* for a configured time after `Trust::NewSince`, or ordinary after that time. New
//! accounts have their own limits, and also share one limit per host. The counts are in the database, whose verdict `First`
//! allows a stanza and counts one more stranger, while `Again` allows it without counting one.

pub mod addressees;
mod decisions;
pub mod remote_strangers;
pub mod withdraw;

use std::hash::BuildHasher as _;
use std::time::{Duration, Instant};

use eider_base::errors::storage_error;
use eider_base::metrics::Metrics;
use eider_config::Spam;
use eider_storage::{
    AccountId, ArchiveFilter, Direction, PageRequest, Storage, StrangerAttempt, StrangerVerdict,
    Trust,
};
use eider_xmpp::error::{ErrorType, StanzaCondition, StanzaError};
use eider_xmpp::jid::Jid;
use eider_xmpp::ns;
use eider_xmpp::payload::visible::visible;
use eider_xmpp::stanza::{MessageType, Stanza};
use quick_cache::sync::Cache;

use self::addressees::Addressee;
use self::decisions::Decisions;
use crate::account::cache::CachedAccount;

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

/// The limits that apply to one account. 0 means no limit.
#[derive(Clone, Copy, Hash)]
struct Limits {
    /// Strangers per day.
    strangers: u32,
    /// Messages per stranger.
    messages: u32,
    /// The limit that the account shares with the other new accounts of its host, if it is new.
    shared: Option<u32>,
    /// Whether the recipient is one of `spam.open_accounts`, so that only the limit on messages applies.
    is_open: bool,
}

impl Limits {
    /// Returns `None` for a trusted account.
    fn of(account: &CachedAccount, spam: &Spam, to: &Addressee) -> Option<Limits> {
        let Trust::NewSince(since) = account.status.trust else {
            return None;
        };
        let is_open = spam.is_open(to.jid.as_str());
        Some(if spam.is_new(since, eider_base::clock::timestamp()) {
            Limits {
                strangers: spam.new_strangers_per_day,
                messages: spam.new_messages_per_stranger,
                shared: Some(spam.all_new_strangers_per_day),
                is_open,
            }
        } else {
            Limits {
                strangers: spam.strangers_per_day,
                messages: spam.messages_per_stranger,
                shared: None,
                is_open,
            }
        })
    }

    /// The error for the sender, if the answer is a refusal.
    fn check(self, answer: StrangerVerdict) -> Result<(), StanzaError> {
        let is_new = self.shared.is_some();
        let (limit, text) = match answer {
            StrangerVerdict::First | StrangerVerdict::Again => return Ok(()),
            StrangerVerdict::TooManyStrangers if is_new => {
                ("spam.new_strangers_per_day", TOO_MANY_STRANGERS)
            }
            StrangerVerdict::TooManyStrangers => ("spam.strangers_per_day", TOO_MANY_STRANGERS),
            StrangerVerdict::TooManyMessages if is_new => {
                ("spam.new_messages_per_stranger", TOO_MANY_MESSAGES)
            }
            StrangerVerdict::TooManyMessages => ("spam.messages_per_stranger", TOO_MANY_MESSAGES),
            StrangerVerdict::SharedLimit => ("spam.all_new_strangers_per_day", SHARED_LIMIT),
        };
        let error = StanzaError::new(StanzaCondition::PolicyViolation);
        Err(error.limit(limit).kind(ErrorType::Wait).text(text))
    }
}

/// Remembers who has written to accounts without full trust. After a restart, the accounts' archives are searched instead.
pub struct Correspondents {
    hasher: std::hash::RandomState,
    /// Hashes of an account and an address that has written to it.
    pairs: Cache<u64, ()>,
    /// The database's recent verdicts: which strangers are already counted, and which refusals can be repeated without a query.
    decisions: Decisions,
    /// When the log last reported a host's shared limit.
    warned: Cache<String, Instant>,
}

/// Whether a person wrote this message. Clients send receipts and chat states by themselves, also to spammers.
fn is_from_person(message: &Stanza) -> bool {
    let kind = message.message_type();
    !matches!(kind, MessageType::Error | MessageType::Groupchat) && visible(message).is_some()
}

/// Whether the recipient may exist. A stanza to a missing account counts towards its sender's limit, but not towards the limit that
/// all new accounts share.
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
            decisions: Decisions::new(pairs_max),
            warned: Cache::new(WARNED_HOSTS_MAX),
        }
    }

    /// Remembers the sender of a message to an account without full trust, so that the account may reply freely.
    pub fn note(&self, account: &CachedAccount, from: &Jid, message: &Stanza) {
        if account.status.trust == Trust::Trusted || !is_from_person(message) {
            return;
        }
        // The bare JID of a room's private message is the room, so remember only the occupant who wrote.
        let is_occupant = message.has("x", ns::MUC_USER);
        let from = if is_occupant {
            from.as_str()
        } else {
            from.bare_str()
        };
        if !self.has_written(account.id, from) {
            self.add(account.id, from);
        }
    }

    /// Whether a stanza to a non-contact can pass without a query: the person has written to the account, the account is trusted,
    /// or the stranger is already counted and no limit on messages applies.
    pub fn is_free(&self, spam: &Spam, account: &CachedAccount, to: &Addressee) -> bool {
        self.has_written(account.id, to.jid.as_str())
            || Limits::of(account, spam, to).is_none_or(|limits| {
                (!to.is_message || limits.messages == 0)
                    && self.decisions.is_counted((account.id, limits), to)
            })
    }

    fn has_written(&self, account: AccountId, jid: &str) -> bool {
        self.pairs
            .get(&self.hasher.hash_one((account, jid)))
            .is_some()
    }

    fn add(&self, account: AccountId, jid: &str) {
        self.pairs.insert(self.hasher.hash_one((account, jid)), ());
    }

    /// Like [`Correspondents::has_written`], but also searches the account's archive.
    async fn search_archive(
        &self,
        storage: &dyn Storage,
        account: AccountId,
        jid: &Jid,
    ) -> Result<bool, StanzaError> {
        let filter = ArchiveFilter {
            with: Some((jid.bare_str().to_owned(), jid.resource().map(str::to_owned))),
            ..ArchiveFilter::default()
        };
        let rows = storage
            .archive_query_available(account, &filter, &RECENT_MESSAGES)
            .await
            .map_err(|error| storage_error(&error))?
            .rows;
        let mut received = rows.into_iter().filter(|row| !row.flags.outgoing);
        let is_found = received.any(|row| {
            Stanza::parse_stored(row.bytes).is_ok_and(|message| is_from_person(&message))
        });
        if is_found {
            self.add(account, jid.as_str());
        }
        Ok(is_found)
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
    pub async fn count_stranger_attempt(
        &self,
        storage: &dyn Storage,
        metrics: &Metrics,
        spam: &Spam,
        account: &CachedAccount,
        to: &Addressee,
    ) -> Result<(), StanzaError> {
        let Some(limits) = Limits::of(account, spam, to) else {
            return Ok(());
        };
        let sender = (account.id, limits);
        if let Some(refusal) = self.decisions.refusal(sender, to) {
            return limits.check(refusal);
        }
        let is_counted = self.decisions.is_counted(sender, to);
        if !is_counted && self.search_archive(storage, account.id, &to.jid).await? {
            return Ok(());
        }
        let exists = is_counted || may_exist(storage, to).await?;
        let attempt = StrangerAttempt {
            account: account.id,
            host: account.bare().domain().to_owned(),
            stranger: to.jid.as_str().to_owned(),
            is_message: to.is_message,
            has_text: to.has_text,
            now: eider_base::clock::timestamp(),
            strangers_max: if limits.is_open { 0 } else { limits.strangers },
            // Allow a contact request even at the limit, because becoming a contact is how a user gets past it.
            messages_max: limits
                .messages
                .saturating_add(u32::from(to.is_request && limits.messages > 0)),
            shared_max: limits.shared.filter(|_| exists && !limits.is_open),
        };
        let answer = storage.stranger_approach(&attempt).await;
        let answer = answer.map_err(|error| storage_error(&error))?;
        let verdict = limits.check(answer);
        // The archive was not searched above for a counted stranger. Do it before refusing, because `pairs` lacks a reply that
        // arrived while another member served the account.
        if verdict.is_err()
            && is_counted
            && self.search_archive(storage, account.id, &to.jid).await?
        {
            return Ok(());
        }
        if exists || verdict.is_err() {
            self.decisions.note(sender, to, answer);
        }
        if answer == StrangerVerdict::First && exists {
            metrics.strangers_reached.inc();
        } else if answer == StrangerVerdict::SharedLimit {
            self.warn_of_shared_limit(&attempt.host);
        }
        verdict
    }
}

const TOO_MANY_STRANGERS: &str = "you have written to too many people who are not your contacts; try again tomorrow, or ask this person to write first";
const TOO_MANY_MESSAGES: &str =
    "you can send more messages when this person has replied or has accepted you as a contact";
const SHARED_LIMIT: &str = "new accounts can only write to their contacts at the moment; try again later, or ask this person to write first";
