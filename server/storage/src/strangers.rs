//! Spam limits: counts the strangers that accounts without full trust write to. The counts are in the database, so that they
//! apply to a whole cluster, survive restarts, and show an administrator whom a spammer has reached.
//!
//! An account is *new* for a configured period, and *ordinary* afterwards. In the SQL, `state = 2` is `REACHED_AS_NEW`, and a
//! roster `subscription` other than 0 means that the stranger has become a contact.

use async_trait::async_trait;

use crate::sql::{Sql, statement};
use crate::{AccountId, Error, Timestamp};

/// How long a stranger counts towards the limits. The row is kept for a week, for administrators.
const WINDOW_SECONDS: u64 = 86_400;
/// The precision of an account's `limited_at`: the time at which it last wrote to too many strangers.
const LIMITED_AT_SECONDS: u64 = 60;

/// A value of the column `state`: the limit that new accounts share has refused the stanza.
const REFUSED: i64 = 0;
/// An ordinary account has written to the stranger.
const REACHED: i64 = 1;
/// A new account has written to the stranger, which counts towards the shared limit.
const REACHED_AS_NEW: i64 = 2;

/// An account's attempt to send a stanza to a stranger, with the limits that apply. A limit of 0 means no limit.
#[derive(Debug, Clone)]
pub struct StrangerAttempt {
    pub account: AccountId,
    pub host: String,
    /// The stranger's bare JID, or the full JID of a room's occupant.
    pub stranger: String,
    /// Whether it counts towards `messages_max`. A chat state, for example, does not.
    pub is_message: bool,
    /// Whether it has text for the stranger. A plain contact request has none.
    pub has_text: bool,
    pub now: Timestamp,
    /// The strangers that this account may write to in a day.
    pub strangers_max: u32,
    /// The messages that it may send to each of them.
    pub messages_max: u32,
    /// For a new account: the strangers that all new accounts of the host may write to in a day.
    pub shared_max: Option<u32>,
}

/// The answer to a [`StrangerAttempt`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StrangerVerdict {
    /// Allowed, and counted as one more stranger.
    First,
    /// Allowed, without counting another stranger.
    Again,
    /// Refused by `strangers_max`.
    TooManyStrangers,
    /// Refused by `messages_max`.
    TooManyMessages,
    /// Refused by `shared_max`. The attempt still counts for the account, so that each account of a spam wave reaches its own
    /// limit.
    SharedLimit,
}

/// An account's part of the limit that the new accounts of its host share.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StrangerShare {
    /// `None` for all removed accounts together.
    pub localpart: Option<String>,
    pub strangers: i64,
}

#[async_trait]
pub trait Strangers: Sql {
    /// Decides whether an attempt is allowed, and counts it. An account that exceeds `strangers_max` with text gets its
    /// `limited_at` set. Recipients who have become contacts, or have sent a pending subscription request, do not count.
    async fn stranger_approach(&self, attempt: &StrangerAttempt) -> Result<StrangerVerdict, Error>;

    /// The strangers that an account has written to in the last week, in order, after `after`.
    async fn stranger_list(
        &self,
        account: AccountId,
        after: &str,
        limit: u32,
    ) -> Result<Vec<String>, Error> {
        let sql = "SELECT jid FROM stranger WHERE account = $1 AND jid > $2 ORDER BY jid LIMIT $3";
        let rows = self.select(statement!(sql, account, after, limit)).await?;
        rows.all(|row| row.get(0))
    }

    /// The accounts that count towards a host's `shared_max`, with the largest share first.
    async fn stranger_shares(
        &self,
        host: &str,
        now: Timestamp,
        limit: u32,
    ) -> Result<Vec<StrangerShare>, Error> {
        let sql = "SELECT a.localpart, count(*) FROM stranger s LEFT JOIN account a ON a.id = s.account
            WHERE s.host = $1 AND s.state = 2 AND s.at >= $2
            AND NOT EXISTS (SELECT 1 FROM roster r WHERE r.account = s.account AND r.jid = s.jid AND r.subscription <> 0)
            GROUP BY a.localpart ORDER BY 2 DESC, 1 NULLS LAST LIMIT $3";
        let query = statement!(sql, host, window_start(now), limit);
        self.select(query).await?.all(|row| {
            Ok(StrangerShare {
                localpart: row.get(0)?,
                strangers: row.get(1)?,
            })
        })
    }
}

/// Counts the strangers that meet a condition, but only if the decision needs that.
macro_rules! count {
    ($is_needed:literal, $condition:literal) => {
        concat!(
            "CASE WHEN ",
            $is_needed,
            " THEN (SELECT count(*) FROM stranger s WHERE s.at >= $4 AND ",
            $condition,
            " AND coalesce((SELECT r.subscription FROM roster r WHERE r.account = s.account AND r.jid = s.jid), 0) = 0)
             ELSE 0 END"
        )
    };
}

/// Reads [`Counts`]; no row if the account is gone. Parameters: account, stranger, host, [`StrangerAttempt::since`], and whether
/// the account's and the host's limit on strangers apply.
pub(crate) const COUNTS: &str = concat!(
    "SELECT k.state, k.messages, ",
    count!("$5 AND k.state IS NULL", "s.account = $1"),
    ", ",
    count!("$6 AND coalesce(k.state, 0) = 0", "s.host = $3 AND s.state = 2"),
    ", (SELECT count(*) FROM pending_request p WHERE p.account = $1 AND p.sender = $2), a.limited_at
     FROM account a LEFT JOIN stranger k ON k.account = a.id AND k.jid = $2 AND k.at >= $4 WHERE a.id = $1"
);
/// Parameters: account, stranger, host, now, state, messages.
pub(crate) const PUT: &str =
    "INSERT INTO stranger (account, jid, host, at, state, messages) VALUES ($1, $2, $3, $4, $5, $6)
     ON CONFLICT (account, jid) DO UPDATE SET at = excluded.at, state = excluded.state, messages = excluded.messages";
/// Parameters: account, now.
pub(crate) const SET_LIMITED_AT: &str = "UPDATE account SET limited_at = $2 WHERE id = $1";
/// Run before an account is removed; parameter: the account. Unless it was disabled, its strangers still count for its host,
/// without their addresses and under the negated account id. Otherwise a spammer could free the shared limit by removing each
/// account after use.
pub(crate) const KEEP_COUNTING: &str =
    "INSERT INTO stranger (account, jid, host, at, state, messages)
     SELECT -s.account, CAST(row_number() OVER () AS TEXT), s.host, s.at, s.state, 0
     FROM stranger s JOIN account a ON a.id = s.account WHERE s.account = $1 AND s.state = 2 AND a.disabled = 0
     AND NOT EXISTS (SELECT 1 FROM roster r WHERE r.account = s.account AND r.jid = s.jid AND r.subscription <> 0)
     ON CONFLICT DO NOTHING";

/// The time of the oldest stranger that still counts.
fn window_start(now: Timestamp) -> i64 {
    now.minus_seconds(WINDOW_SECONDS).0
}

/// The stored counts that decide whether a [`StrangerAttempt`] is allowed.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Counts {
    /// The `state` and `messages` of this stranger's row, if it is from the last day.
    pub state: Option<i64>,
    pub messages: Option<i64>,
    /// The strangers that count towards `strangers_max` and towards `shared_max`. Each is 0 if the decision does not need it.
    pub of_account: i64,
    pub of_host: i64,
    /// The stranger's unanswered subscription requests to this account. One who has asked for contact may be written to freely.
    pub pending_requests: i64,
    pub limited_at: Option<i64>,
}

/// The database change that a decision requires.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Write {
    Nothing,
    /// [`PUT`] with these values.
    Put {
        state: i64,
        messages: i64,
    },
    AddMessage,
    SetLimitedAt,
}

impl StrangerAttempt {
    pub(crate) fn since(&self) -> i64 {
        window_start(self.now)
    }

    pub(crate) fn counts_message(&self) -> bool {
        self.is_message && self.messages_max > 0
    }

    pub(crate) fn has_shared_limit(&self) -> bool {
        self.shared_max.is_some_and(|max| max > 0)
    }

    /// Applies the limits. Engines call this first without a lock, and again under a lock if something must be written.
    pub(crate) fn decide(&self, counts: Option<Counts>) -> (StrangerVerdict, Write) {
        // Without counts, the account no longer exists.
        let Some(counts) = counts else {
            return (StrangerVerdict::TooManyStrangers, Write::Nothing);
        };
        let is_full = |count: i64, max: u32| max > 0 && count >= i64::from(max);
        if counts.pending_requests > 0 {
            return (StrangerVerdict::Again, Write::Nothing);
        }
        // The account has already reached this stranger within the last day, so only the limit on messages applies.
        if counts.state > Some(REFUSED) {
            return if !self.counts_message() {
                (StrangerVerdict::Again, Write::Nothing)
            } else if is_full(counts.messages.unwrap_or(0), self.messages_max) {
                (StrangerVerdict::TooManyMessages, Write::Nothing)
            } else {
                (StrangerVerdict::Again, Write::AddMessage)
            };
        }
        if counts.state.is_none() && is_full(counts.of_account, self.strangers_max) {
            let is_marked = counts.limited_at > Some(self.now.minus_seconds(LIMITED_AT_SECONDS).0);
            let mark = if self.has_text && !is_marked {
                Write::SetLimitedAt
            } else {
                Write::Nothing
            };
            return (StrangerVerdict::TooManyStrangers, mark);
        }
        let put = |state: i64, is_message: bool| Write::Put {
            state,
            messages: i64::from(is_message),
        };
        match self.shared_max {
            Some(max) if is_full(counts.of_host, max) => {
                // The first refusal is recorded, so that it counts towards the account's own limit.
                let write = counts.state.map_or(put(REFUSED, false), |_| Write::Nothing);
                (StrangerVerdict::SharedLimit, write)
            }
            Some(_) => (StrangerVerdict::First, put(REACHED_AS_NEW, self.is_message)),
            None => (StrangerVerdict::First, put(REACHED, self.is_message)),
        }
    }
}
