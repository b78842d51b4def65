//! The results of login attempts that cluster members exchange, so that all count the same failures. Each is one line of JSON.
//!
//! A failure counts in two *histories* (lists of recent failures): that of its account, and that of its address. If the account
//! has recently logged in from the address, the address is *known*. Such attempts have separate histories, so that guessing from
//! other addresses cannot lock the owner out.
//!
//! A mark identifies a failure within a history, so that a report that arrives twice counts once. It is a hash of the wrong
//! password, or of the attempt's time if the password is unknown, as with SCRAM.

use std::collections::hash_map::DefaultHasher;
use std::hash::{BuildHasher as _, Hash, Hasher as _};
use std::net::IpAddr;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use super::history::{FailedAttempt, FailureHistory, Mark, Rate};
use super::windows::MAX_ENTRIES;
use super::{AccountKey, AddressKey, Attempt, AttemptLimits, Attempts, KNOWN_ADDRESS_TTL, State};

/// The result of a login attempt. It is sent with its age in milliseconds, because members' clocks differ.
#[derive(Debug, Serialize, Deserialize)]
pub struct AttemptReport {
    #[serde(skip, default = "Instant::now")]
    at: Instant,
    account: String,
    address: IpAddr,
    /// Whether the account had logged in from this address before.
    known: bool,
    what: Outcome,
}

impl AttemptReport {
    /// The report that makes an address known for an account.
    pub(super) fn known(account: &str, address: IpAddr, at: Instant) -> AttemptReport {
        AttemptReport {
            at,
            account: account.to_owned(),
            address,
            known: true,
            what: Outcome::LoggedIn,
        }
    }
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    /// The password was wrong. `again` is 0 for its first use, and otherwise the number of repetitions since then.
    Wrong { mark: Mark, again: u32 },
    /// The failure with this mark turned out to have the same password as another failure, so it no longer counts.
    GivenBack { mark: Mark },
    /// The password was right. This clears the account's earlier failures, and makes the address known.
    LoggedIn,
}

impl Attempts {
    /// A hash by which any member recognises a repeated wrong password for an account with this salt. The hash needs no secret
    /// key: a password whose mark collides with that of a wrong one is just treated as wrong too, which reveals nothing.
    pub fn mark(&self, salt: &[u8], password: &impl Hash) -> Mark {
        let mut hasher = DefaultHasher::new();
        (salt, password).hash(&mut hasher);
        hasher.finish()
    }

    /// The mark of a failed attempt whose password is unknown, derived from its time.
    pub(super) fn mark_of_attempt(&self, at: Instant) -> Mark {
        self.time_hasher.hash_one(at)
    }

    /// This member's own results since the last call. The first call starts their collection, so a single server collects none.
    pub fn take_new_reports(&self, now: Instant) -> String {
        let reports = self.state.lock().unsent_reports.replace(Vec::new());
        json_lines(&reports.unwrap_or_default(), now)
    }

    /// All results that this member remembers, for a new member.
    pub fn all(&self, now: Instant) -> String {
        let state = self.state.lock();
        let logins = state
            .known_addresses
            .starts()
            .map(|((account, address), at)| AttemptReport::known(account, *address, at));
        let histories = state.accounts.histories.iter();
        let failures = histories.flat_map(|(account, history)| {
            history.failures().map(|failure| AttemptReport {
                at: failure.at,
                account: account.jid.clone(),
                address: failure.address,
                known: account.known_address.is_some(),
                what: Outcome::Wrong {
                    mark: failure.mark,
                    again: failure.repetitions,
                },
            })
        });
        let all: Vec<AttemptReport> = logins.chain(failures.take(MAX_ENTRIES)).collect();
        drop(state);
        json_lines(&all, now)
    }

    /// Applies one line from another member. Lines that only a newer version understands are ignored.
    pub fn learn(&self, line: &str, limits: &AttemptLimits, now: Instant) {
        let Ok((age, report)) = serde_json::from_str::<(u64, AttemptReport)>(line) else {
            return;
        };
        let age = Duration::from_millis(age);
        if age >= KNOWN_ADDRESS_TTL {
            return;
        }
        let Some(at) = now.checked_sub(age) else {
            return;
        };

        let AttemptReport {
            address,
            known,
            what,
            ..
        } = report;
        // Applies the outcome to one history. It is used for the account's history, and below for the address's.
        let change = |history: &mut FailureHistory, rate: Rate| match what {
            Outcome::Wrong { mark, again } => {
                let wrong = FailedAttempt {
                    at,
                    mark,
                    repetitions: again,
                    address,
                };
                history.learn(wrong, rate, now);
            }
            Outcome::GivenBack { mark } => history.retract_failure(mark),
            Outcome::LoggedIn => history.clear_failures(at),
        };
        let account = AccountKey {
            jid: report.account,
            known_address: known.then_some(address),
        };
        let window = limits.window;
        let mut state = self.state.lock();
        let of_account =
            |history: &mut FailureHistory| change(history, limits.rate(limits.per_account));
        state.accounts.change(&account, window, now, of_account);
        match what {
            // A login does not clear the address's failures, which may concern other accounts.
            Outcome::LoggedIn => {
                state
                    .known_addresses
                    .restart((account.jid, address), KNOWN_ADDRESS_TTL, at)
            }
            // A repeated password does not count against the address again.
            Outcome::Wrong { again: 1.., .. } => {}
            _ => {
                let of_address =
                    |history: &mut FailureHistory| change(history, limits.rate(limits.per_address));
                let key = AddressKey {
                    ip: address,
                    is_known: known,
                };
                state.addresses.change(&key, window, now, of_address);
                state.change_typos(&account, limits, now, change);
            }
        }
    }
}

impl State {
    /// Queues an attempt's result for the other members, if there are any.
    pub(super) fn share_result(&mut self, attempt: &Attempt, at: Instant, what: Outcome) {
        self.share(AttemptReport {
            at,
            account: attempt.account.jid.clone(),
            address: attempt.address.ip,
            known: attempt.address.is_known,
            what,
        });
    }

    pub(super) fn share(&mut self, report: AttemptReport) {
        if let Some(reports) = &mut self.unsent_reports
            && reports.len() < MAX_ENTRIES
        {
            reports.push(report);
        }
    }
}

fn json_lines(reports: &[AttemptReport], now: Instant) -> String {
    let line = |report: &AttemptReport| {
        let age = now.saturating_duration_since(report.at).as_millis() as u64;
        serde_json::to_string(&(age, report)).expect("texts and numbers") + "\n"
    };
    reports.iter().map(line).collect()
}

#[cfg(test)]
mod tests;
