//! RFC 8555 §7.1.6: decides the next step for a host's certificate, from its stored record and the CA's response.
//!
//! This module does no I/O, and takes the time as a parameter (Unix time in seconds). Anything that cannot be repeated is
//! stored before it is used, so that after a crash any member continues with the same key and the same order.

use std::collections::BTreeMap;

use instant_acme::OrderStatus;
use serde::{Deserialize, Serialize};

/// The maximum names in one certificate. CAs accept at least 25.
pub const NAMES_MAX: usize = 25;
/// The maximum orders per host and day, which is below the CAs' limits. A manual renewal resets the count.
pub const ORDERS_A_DAY: usize = 10;
/// The backoff for a failed challenge or a refusal. The first retry is early, in case a restart caused the failure. Later waits
/// double, starting from `SECOND_WAIT`, which makes fewer than five attempts per hour.
const FIRST_WAIT: u64 = 20;
const SECOND_WAIT: u64 = 10 * 60;
const LONGEST_WAIT: u64 = DAY;
/// The backoff for an unreachable CA. It is shorter, because these attempts count against no rate limit.
const FIRST_WAIT_AWAY: u64 = 15;
const LONGEST_WAIT_AWAY: u64 = 60 * 60;
/// A longer `Retry-After` is treated as a mistake.
const LONGEST_RETRY_AFTER: u64 = 7 * DAY;
/// An order that is not done by then never will be.
const ORDER_LASTS: u64 = 3 * 60 * 60;
/// For this long after a certificate was issued, a failed attempt to add names is not followed by a duplicate of it.
const FRESH: u64 = DAY;
const DAY: u64 = 86_400;

/// The stored ACME state of a host.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Record {
    /// The newest first; older ones while they are valid for names that it lacks.
    pub certificates: Vec<Issued>,
    /// The order under way.
    pub order: Option<Order>,
    /// When orders were made.
    pub ordered: Vec<u64>,
    /// Names whose validation failed.
    pub unproven: BTreeMap<String, Failure>,
    /// A failure that pauses all orders for the host.
    pub refused: Option<Failure>,
    /// Whether somebody wants a new certificate now.
    pub is_wanted: bool,
    /// The CA and profile that this record is about. Older versions did not store them.
    pub issuer: Option<String>,
    /// When that CA last issued a certificate; 0 if unknown.
    pub issued_at: u64,
}

/// A certificate with its expiry and renewal time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Issued {
    /// In ASCII form.
    pub names: Vec<String>,
    /// PEM, the host's own first.
    pub chain: String,
    /// PEM.
    pub key: String,
    /// The end of its validity.
    pub ends: u64,
    /// The moment at which it is renewed.
    pub renewed_at: u64,
    /// The pause until renewal information is requested again.
    pub asked_at: Pause,
}

/// A span of time that has begun. A beginning in the future was written by a clock that was wrong.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pause {
    pub began: u64,
    pub seconds: u64,
}

/// An order. It is stored as soon as its key exists.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Order {
    pub names: Vec<String>,
    /// PEM.
    pub key: String,
    pub began: u64,
    /// Whether the CA is told which certificate it replaces.
    pub replaces: bool,
    /// The order's URL at the CA.
    pub url: Option<String>,
    /// The challenge responses.
    pub answers: Vec<Answer>,
}

/// The challenge response for one name (RFC 8555 §8.1).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Answer {
    pub name: String,
    pub token: String,
    /// The key authorization.
    pub text: String,
}

/// A failure and its backoff.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failure {
    /// The error message, which is the CA's own if it sent one.
    pub what: String,
    /// How often in a row.
    pub count: u32,
    pub pause: Pause,
    /// The seconds of the pause that the CA demanded, which an operator cannot skip.
    pub least: u64,
}

/// What to do next, before the CA is asked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Wait until this time.
    Rest(u64),
    /// Store an order for these names, with a new key.
    Begin(Vec<String>),
    /// Submit the stored order to the CA.
    Announce,
    /// Poll the order.
    Ask,
    /// Abandon an order that no longer matches the configuration.
    Forget,
    /// Ask when to renew.
    AskWhen,
}

/// An order's state at the CA.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Seen {
    pub status: OrderStatus,
    pub names: Vec<(String, Proven)>,
    /// What is wrong with the order as a whole.
    pub problem: Option<String>,
}

/// The validation status of a name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Proven {
    Yes,
    /// The CA expects this response. `is_told` is true once the challenge has been reported as ready.
    Open {
        answer: Answer,
        is_told: bool,
    },
    No(String),
}

/// What an order needs next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Next {
    /// Store these challenge responses, so that every member serves them.
    Answer(Vec<Answer>),
    /// Ask the CA to validate the challenges.
    Tell,
    /// Ask again later.
    Wait,
    /// Send the CSR for the stored key.
    Finalise,
    /// Get the certificate.
    Fetch,
    /// Give it up: for these names, or as a whole.
    End(Vec<(String, String)>, String),
}

impl Pause {
    pub fn is_over(&self, now: u64) -> bool {
        self.end() <= now
    }

    pub fn end(&self) -> u64 {
        self.began.saturating_add(self.seconds)
    }
}

impl Failure {
    /// The failure that follows `known`. `wait` maps the number of failures to the backoff.
    fn after(known: Option<&Failure>, what: String, now: u64, wait: fn(u32) -> u64) -> Self {
        let count = known.map_or(0, |known| known.count).saturating_add(1);
        Failure {
            what,
            count,
            pause: Pause {
                began: now,
                seconds: wait(count),
            },
            least: 0,
        }
    }
}

/// The backoff in seconds after `count` consecutive failures.
fn wait(count: u32) -> u64 {
    match count {
        0 | 1 => FIRST_WAIT,
        _ => doubled(SECOND_WAIT, count - 2).min(LONGEST_WAIT),
    }
}

/// The backoff for an unreachable CA.
fn wait_away(count: u32) -> u64 {
    doubled(FIRST_WAIT_AWAY, count.saturating_sub(1)).min(LONGEST_WAIT_AWAY)
}

fn doubled(first: u64, times: u32) -> u64 {
    first << times.min(20)
}

impl Record {
    /// Moves future timestamps, written by a clock that was ahead, to `now`. Returns whether there were any.
    pub fn set_right(&mut self, now: u64) -> bool {
        let failures = self.unproven.values_mut().chain(&mut self.refused);
        let pauses = failures.map(|failure| &mut failure.pause.began);
        let asked = self
            .certificates
            .iter_mut()
            .map(|one| &mut one.asked_at.began);
        let order = self.order.iter_mut().map(|order| &mut order.began);
        let moments = pauses.chain(asked).chain(order).chain(&mut self.ordered);
        let mut is_wrong = false;
        for moment in moments.filter(|moment| **moment > now) {
            *moment = now;
            is_wrong = true;
        }
        is_wrong
    }

    /// Starts over if the configuration names another CA or profile. The old certificates are presented until new ones arrive.
    /// Returns whether the record changed.
    pub fn follow_issuer(&mut self, issuer: &str) -> bool {
        match self.issuer.as_deref() {
            Some(known) if known == issuer => return false,
            Some(_) => {
                *self = Record {
                    certificates: std::mem::take(&mut self.certificates),
                    is_wanted: true,
                    ..Record::default()
                };
            }
            None => {}
        }
        self.issuer = Some(issuer.to_owned());
        true
    }

    /// What comes next for a host that wants these names.
    pub fn next(&self, wanted: &[String], now: u64) -> Step {
        if let Some(refused) = self.refused.as_ref().filter(|one| !one.pause.is_over(now)) {
            return Step::Rest(refused.pause.end());
        }
        match &self.order {
            Some(order) if !order.names.iter().all(|name| wanted.contains(name)) => {
                return Step::Forget;
            }
            Some(Order { url: Some(_), .. }) => return Step::Ask,
            Some(_) => return self.unless_too_many(now, Step::Announce),
            None => {}
        }
        let held_back = |name: &&String| {
            let failure = self.unproven.get(*name);
            failure.is_some_and(|failure| !failure.pause.is_over(now))
        };
        let wanted = &wanted[..wanted.len().min(NAMES_MAX)];
        let names: Vec<String> = wanted.iter().filter(|n| !held_back(n)).cloned().collect();
        let newest = self.certificates.first();
        let lacks = |name: &String| newest.is_none_or(|newest| !newest.names.contains(name));
        let is_due = newest.is_none_or(|newest| newest.renewed_at <= now);
        if !names.is_empty() && (is_due || self.is_wanted || names.iter().any(lacks)) {
            return self.unless_too_many(now, Step::Begin(names));
        }
        if newest.is_some_and(|newest| newest.asked_at.is_over(now)) {
            return Step::AskWhen;
        }
        let missing = wanted.iter().filter(|name| is_due || lacks(name));
        let retries = missing.filter_map(|name| Some(self.unproven.get(name)?.pause.end()));
        let renewal = newest.filter(|_| !is_due);
        let renewal = renewal.map(|newest| newest.renewed_at.min(newest.asked_at.end()));
        Step::Rest(retries.chain(renewal).min().unwrap_or(now + DAY))
    }

    /// Enforces the daily limit on orders, as a last protection against the CA's rate limits.
    fn unless_too_many(&self, now: u64, step: Step) -> Step {
        self.limited_until(now).map_or(step, Step::Rest)
    }

    /// When the next order may be made, if the day's orders are used up.
    pub fn limited_until(&self, now: u64) -> Option<u64> {
        let recent = self.recent(now);
        Some(recent[recent.len().checked_sub(ORDERS_A_DAY)?] + DAY)
    }

    fn recent(&self, now: u64) -> Vec<u64> {
        let all = self.ordered.iter().copied();
        all.filter(|at| at.saturating_add(DAY) > now).collect()
    }

    /// Counts an order. Call it before the order is submitted.
    pub fn count(&mut self, now: u64) {
        self.ordered = self.recent(now);
        self.ordered.push(now);
    }

    /// Forgets the waits and the count of orders: the operator has fixed something and wants a certificate now. Only a wait that
    /// the CA demanded stays.
    pub fn hurry(&mut self) {
        self.ordered.clear();
        self.is_wanted = true;
        let failures = self.unproven.values_mut().chain(&mut self.refused);
        failures.for_each(|failure| failure.pause.seconds = failure.least);
    }

    /// Takes the certificate of the order under way.
    pub fn issue(&mut self, issued: Issued, now: u64) {
        self.order = None;
        self.refused = None;
        self.is_wanted = false;
        self.issued_at = now;
        self.unproven.retain(|name, _| !issued.names.contains(name));
        let is_useful = |old: &Issued| {
            old.ends > now && old.names.iter().any(|name| !issued.names.contains(name))
        };
        self.certificates.retain(is_useful);
        // One older certificate is enough: the newest has all names that could be validated at its time.
        self.certificates.truncate(1);
        self.certificates.insert(0, issued);
    }

    /// Gives up the order under way, because of these names or as a whole.
    pub fn give_up(&mut self, names: Vec<(String, String)>, what: String, now: u64) {
        self.order = None;
        if names.is_empty() {
            return self.refuse(what, now, None);
        }
        // CAs issue only a few certificates a week for the same names.
        self.is_wanted &= self.issued_at.saturating_add(FRESH) <= now;
        for (name, what) in names {
            let known = self.unproven.get(&name);
            let failure = Failure::after(known, what, now, wait);
            self.unproven.insert(name, failure);
        }
    }

    /// Backs off after a refusal, for at least the CA's `Retry-After`.
    pub fn refuse(&mut self, what: String, now: u64, retry_after: Option<u64>) {
        let known = self.refused.as_ref();
        let mut failure = Failure::after(known, what, now, wait);
        failure.least = retry_after.unwrap_or_default().min(LONGEST_RETRY_AFTER);
        failure.pause.seconds = failure.pause.seconds.max(failure.least);
        self.refused = Some(failure);
    }

    /// Backs off because the CA is unreachable.
    pub fn miss(&mut self, what: String, now: u64) {
        let known = self.refused.as_ref();
        self.refused = Some(Failure::after(known, what, now, wait_away));
    }
}

impl Order {
    /// The next step, given the order's state at the CA.
    pub fn next(&self, seen: &Seen, now: u64) -> Next {
        let failed = seen.names.iter().filter_map(|(name, proven)| match proven {
            Proven::No(what) => Some((name.clone(), what.clone())),
            _ => None,
        });
        let open = seen.names.iter().filter_map(|(_, proven)| match proven {
            Proven::Open { answer, is_told } => Some((answer, *is_told)),
            _ => None,
        });
        let problem = || seen.problem.clone();
        let is_over = self.began.saturating_add(ORDER_LASTS) <= now;
        match seen.status {
            OrderStatus::Valid => Next::Fetch,
            OrderStatus::Ready => Next::Finalise,
            OrderStatus::Invalid => Next::End(
                failed.collect(),
                problem().unwrap_or_else(|| "the CA marked the order as invalid".to_owned()),
            ),
            _ if is_over => {
                let what = "the CA has not completed the order after several hours";
                Next::End(failed.collect(), what.to_owned())
            }
            OrderStatus::Processing => Next::Wait,
            OrderStatus::Pending => {
                let open: Vec<_> = open.collect();
                let failed: Vec<_> = failed.collect();
                if open
                    .iter()
                    .any(|(answer, _)| !self.answers.contains(answer))
                {
                    Next::Answer(open.into_iter().map(|(answer, _)| answer.clone()).collect())
                } else if open.iter().any(|(_, is_told)| !is_told) {
                    Next::Tell
                } else if open.is_empty() && !failed.is_empty() {
                    // All validations have finished.
                    Next::End(failed, String::new())
                } else {
                    Next::Wait
                }
            }
        }
    }
}

#[cfg(test)]
mod tests;
