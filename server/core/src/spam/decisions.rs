//! Remembers the database's recent decisions on spam limits, so that it is asked only if a stanza must be counted.
//!
//! Somebody who has written to an account is not a stranger to it. The database counts an account's strangers and its messages to
//! each, and gives a verdict on a stanza. `First` and `Again` allow it, and the stranger is then *counted*. `TooManyStrangers`
//! refuses it because of the account's number of strangers, and `TooManyMessages` because of its messages to this one.
//! `SharedLimit` refuses it because of the limit that a host's new accounts share.
//!
//! Many things can lift a refusal, on any member of a cluster. Refusals are therefore repeated from memory only for a short time,
//! and only for a sender who keeps trying. They are counted in *series*, each of which lasts `REFUSAL_TIME` from its first
//! refusal. Once a series is long enough, its latest verdict is repeated for the rest of that time.

use std::hash::{BuildHasher as _, RandomState};
use std::time::{Duration, Instant};

use eider_storage::{AccountId, StrangerVerdict};
use quick_cache::sync::Cache;

use super::Limits;
use super::addressees::Addressee;

/// How long after an allowed stanza its recipient is assumed to be still counted in the database.
const COUNTED_TIME: Duration = Duration::from_secs(3_600);
/// How long a series of refusals lasts.
const REFUSAL_TIME: Duration = Duration::from_secs(60);
/// The lengths of a series from which the database is no longer asked: about one recipient, and about any uncounted stranger.
const REFUSALS_PER_RECIPIENT: u32 = 5;
const REFUSALS_PER_ACCOUNT: u32 = 20;
/// The most series of refusals that are remembered.
const REFUSALS_MAX: usize = 16_384;

/// An account with its current limits. If those change, earlier decisions no longer apply.
pub(super) type Sender = (AccountId, Limits);

/// A series of refusals: the latest verdict, the time of the first one, and their number.
#[derive(Clone, Copy)]
struct Refusals {
    answer: StrangerVerdict,
    since: Instant,
    count: u32,
}

pub(super) struct Decisions {
    hasher: RandomState,
    /// When a stanza to a stranger was last allowed, by `pair_key`.
    counted: Cache<u64, Instant>,
    /// The series of refusals, by `recipient_key` or `account_key`.
    refusals: Cache<u64, Refusals>,
}

impl Decisions {
    pub(super) fn new(pairs_max: usize) -> Decisions {
        Decisions {
            hasher: RandomState::new(),
            counted: Cache::new(pairs_max),
            refusals: Cache::new(REFUSALS_MAX),
        }
    }

    fn pair_key(&self, sender: Sender, to: &Addressee) -> u64 {
        self.hasher.hash_one((sender, to.jid.as_str()))
    }

    /// The key for the refusals that concern one recipient. Messages, contact requests and other stanzas have separate series,
    /// because different limits apply to them.
    fn recipient_key(&self, sender: Sender, to: &Addressee) -> u64 {
        self.hasher
            .hash_one((sender, to.jid.as_str(), to.is_message, to.is_request))
    }

    /// The key for a sender's `TooManyStrangers` refusals, whoever the recipient is. Stanzas with text have their own series:
    /// only their refusal makes the database mark the account as limited, so they must reach it even after other stanzas were
    /// refused.
    fn account_key(&self, sender: Sender, to: &Addressee) -> u64 {
        self.hasher.hash_one((sender, to.has_text))
    }

    fn recent(&self, key: u64) -> Option<Refusals> {
        self.refusals
            .get(&key)
            .filter(|found| found.since.elapsed() < REFUSAL_TIME)
    }

    /// Whether this stranger already counts towards the sender's limit on strangers.
    pub(super) fn is_counted(&self, sender: Sender, to: &Addressee) -> bool {
        let at = self.counted.get(&self.pair_key(sender, to));
        at.is_some_and(|at| at.elapsed() < COUNTED_TIME)
    }

    /// The refusal to repeat without asking the database, if there is one. The account's series does not apply to a stranger who
    /// is already counted, because a stanza to that person does not raise the number of strangers.
    pub(super) fn refusal(&self, sender: Sender, to: &Addressee) -> Option<StrangerVerdict> {
        let repeated = |key: u64, times: u32| self.recent(key).filter(|found| found.count >= times);
        let found =
            repeated(self.recipient_key(sender, to), REFUSALS_PER_RECIPIENT).or_else(|| {
                repeated(self.account_key(sender, to), REFUSALS_PER_ACCOUNT)
                    .filter(|_| !self.is_counted(sender, to))
            });
        found.map(|found| found.answer)
    }

    /// Records a verdict of the database. A refusal extends its current series, or starts a new one.
    pub(super) fn note(&self, sender: Sender, to: &Addressee, answer: StrangerVerdict) {
        let key = match answer {
            StrangerVerdict::First | StrangerVerdict::Again => {
                self.counted
                    .insert(self.pair_key(sender, to), Instant::now());
                return;
            }
            StrangerVerdict::TooManyStrangers => {
                // This verdict shows that the database does not count this stranger, whatever was assumed here.
                self.counted.remove(&self.pair_key(sender, to));
                self.account_key(sender, to)
            }
            StrangerVerdict::TooManyMessages | StrangerVerdict::SharedLimit => {
                self.recipient_key(sender, to)
            }
        };
        let (since, count) = self
            .recent(key)
            .map_or((Instant::now(), 1), |found| (found.since, found.count + 1));
        self.refusals.insert(
            key,
            Refusals {
                answer,
                since,
                count,
            },
        );
    }
}
