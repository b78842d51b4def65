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
const FIRST_WAIT_UNREACHABLE: u64 = 15;
const LONGEST_WAIT_UNREACHABLE: u64 = 60 * 60;
/// A longer `Retry-After` is treated as a mistake.
const LONGEST_RETRY_AFTER: u64 = 7 * DAY;
/// An order that is not complete after this many seconds is given up.
const ORDER_TIMEOUT: u64 = 3 * 60 * 60;
/// For this long after a certificate was issued, a failed attempt to add names is not followed by a duplicate of it.
const NO_DUPLICATE_SECONDS: u64 = DAY;
const DAY: u64 = 86_400;

/// The stored ACME state of a host.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Record {
    /// The issued certificates, newest first. An older one is kept if it is still valid and has names that the newest lacks.
    pub certificates: Vec<Issued>,
    /// The order in progress.
    pub order: Option<Order>,
    /// The times at which recent orders were submitted, for the daily limit.
    pub ordered: Vec<u64>,
    /// Names whose validation failed.
    pub unproven: BTreeMap<String, Failure>,
    /// A failure that pauses all orders for the host.
    pub refused: Option<Failure>,
    /// Whether a new certificate is to be ordered now, after a manual renewal or a change of CA.
    pub is_wanted: bool,
    /// The CA and profile that this record is about. Older versions did not store them.
    pub issuer: Option<String>,
    /// When that CA last issued a certificate; 0 if unknown.
    pub issued_at: u64,
}

/// A certificate with its expiry and renewal time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Issued {
    /// The domain names, in ASCII form.
    pub names: Vec<String>,
    /// The chain as PEM, with the leaf certificate first.
    pub chain: String,
    /// The private key as PEM.
    pub key: String,
    /// The end of its validity.
    pub ends: u64,
    /// The time at which renewal is scheduled.
    pub renewed_at: u64,
    /// The pause until renewal information is requested again.
    pub asked_at: Pause,
}

/// A waiting period, with its start and its length.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pause {
    pub began: u64,
    pub seconds: u64,
}

/// An order. It is stored as soon as its key exists.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Order {
    pub names: Vec<String>,
    /// The new certificate's private key, as PEM.
    pub key: String,
    pub began: u64,
    /// Whether the CA is told which certificate it replaces (RFC 9773 §5).
    pub replaces: bool,
    /// The order's URL at the CA, once the order has been submitted.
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
    /// The number of consecutive failures.
    pub count: u32,
    pub pause: Pause,
    /// The seconds of the pause that the CA demanded, which an operator cannot skip.
    pub least: u64,
}

/// The next step for a host, decided from its stored record alone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Wait until this time.
    Sleep(u64),
    /// Store an order for these names, with a new key.
    Begin(Vec<String>),
    /// Submit the stored order to the CA.
    Submit,
    /// Poll the order.
    Poll,
    /// Abandon an order that no longer matches the configuration.
    Abandon,
    /// Request renewal information (RFC 9773).
    FetchRenewalInfo,
}

/// An order's state at the CA.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OrderState {
    pub status: OrderStatus,
    pub names: Vec<(String, Validation)>,
    /// What is wrong with the order as a whole.
    pub problem: Option<String>,
}

/// The validation status of a name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Validation {
    Valid,
    /// The CA expects this response. `is_ready` is true once the challenge has been reported as ready.
    Open {
        answer: Answer,
        is_ready: bool,
    },
    Invalid(String),
}

/// What an order needs next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OrderAction {
    /// Store these challenge responses, so that every member serves them.
    Answer(Vec<Answer>),
    /// Ask the CA to validate the challenges.
    ReportReady,
    /// Poll the order again later.
    Wait,
    /// Send the CSR for the stored key.
    Finalise,
    /// Get the certificate.
    Fetch,
    /// Give up the order. Contains the names that failed, with their errors, and the error of the whole order.
    GiveUp(Vec<(String, String)>, String),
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
    /// The failure that follows `previous`. `wait` maps the number of failures to the backoff.
    fn after(previous: Option<&Failure>, what: String, now: u64, wait: fn(u32) -> u64) -> Self {
        let count = previous
            .map_or(0, |previous| previous.count)
            .saturating_add(1);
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
fn wait_unreachable(count: u32) -> u64 {
    doubled(FIRST_WAIT_UNREACHABLE, count.saturating_sub(1)).min(LONGEST_WAIT_UNREACHABLE)
}

fn doubled(first: u64, times: u32) -> u64 {
    first << times.min(20)
}

impl Record {
    /// Moves future timestamps, written by a clock that was ahead, to `now`. Returns whether there were any.
    pub fn clamp_future_times(&mut self, now: u64) -> bool {
        let failures = self.unproven.values_mut().chain(&mut self.refused);
        let pauses = failures.map(|failure| &mut failure.pause.began);
        let queries = self
            .certificates
            .iter_mut()
            .map(|issued| &mut issued.asked_at.began);
        let order = self.order.iter_mut().map(|order| &mut order.began);
        let times = pauses.chain(queries).chain(order).chain(&mut self.ordered);
        let mut has_changed = false;
        for time in times.filter(|time| **time > now) {
            *time = now;
            has_changed = true;
        }
        has_changed
    }

    /// Starts over if the configuration names another CA or profile. The old certificates are presented until new ones arrive.
    /// Returns whether the record changed.
    pub fn follow_issuer(&mut self, issuer: &str) -> bool {
        match self.issuer.as_deref() {
            Some(previous) if previous == issuer => return false,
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

    /// The next step for a host whose certificate must cover the `wanted` names.
    pub fn next(&self, wanted: &[String], now: u64) -> Step {
        if let Some(refused) = self
            .refused
            .as_ref()
            .filter(|last| !last.pause.is_over(now))
        {
            return Step::Sleep(refused.pause.end());
        }
        match &self.order {
            Some(order) if !order.names.iter().all(|name| wanted.contains(name)) => {
                return Step::Abandon;
            }
            Some(Order { url: Some(_), .. }) => return Step::Poll,
            Some(_) => return self.unless_daily_limit(now, Step::Submit),
            None => {}
        }
        let is_backing_off = |name: &&String| {
            let failure = self.unproven.get(*name);
            failure.is_some_and(|failure| !failure.pause.is_over(now))
        };
        let wanted = &wanted[..wanted.len().min(NAMES_MAX)];
        let names: Vec<String> = wanted
            .iter()
            .filter(|n| !is_backing_off(n))
            .cloned()
            .collect();
        let newest = self.certificates.first();
        let lacks = |name: &String| newest.is_none_or(|newest| !newest.names.contains(name));
        let is_renewal_due = newest.is_none_or(|newest| newest.renewed_at <= now);
        if !names.is_empty() && (is_renewal_due || self.is_wanted || names.iter().any(lacks)) {
            return self.unless_daily_limit(now, Step::Begin(names));
        }
        if newest.is_some_and(|newest| newest.asked_at.is_over(now)) {
            return Step::FetchRenewalInfo;
        }
        // Sleep until the backoff of a needed name ends, the renewal is due, or renewal information is to be requested again.
        let missing = wanted.iter().filter(|name| is_renewal_due || lacks(name));
        let retries = missing.filter_map(|name| Some(self.unproven.get(name)?.pause.end()));
        let renewal = newest.filter(|_| !is_renewal_due);
        let renewal = renewal.map(|newest| newest.renewed_at.min(newest.asked_at.end()));
        Step::Sleep(retries.chain(renewal).min().unwrap_or(now + DAY))
    }

    /// Enforces the daily limit on orders, as a last protection against the CA's rate limits.
    fn unless_daily_limit(&self, now: u64, step: Step) -> Step {
        self.limited_until(now).map_or(step, Step::Sleep)
    }

    /// When the next order may be made, if the day's orders are used up.
    pub fn limited_until(&self, now: u64) -> Option<u64> {
        let recent_orders = self.recent_orders(now);
        Some(recent_orders[recent_orders.len().checked_sub(ORDERS_A_DAY)?] + DAY)
    }

    fn recent_orders(&self, now: u64) -> Vec<u64> {
        let all = self.ordered.iter().copied();
        all.filter(|at| at.saturating_add(DAY) > now).collect()
    }

    /// Counts an order. Call it before the order is submitted.
    pub fn count(&mut self, now: u64) {
        self.ordered = self.recent_orders(now);
        self.ordered.push(now);
    }

    /// Clears the backoffs and the count of orders, because the operator has fixed something and wants a certificate now. Only a
    /// wait that the CA demanded stays.
    pub fn request_renewal_now(&mut self) {
        self.ordered.clear();
        self.is_wanted = true;
        let failures = self.unproven.values_mut().chain(&mut self.refused);
        failures.for_each(|failure| failure.pause.seconds = failure.least);
    }

    /// Stores the issued certificate, and completes the order.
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

    /// Gives up the current order. Starts a backoff for each of the failed `names`, or for the whole host if there are none.
    pub fn give_up(&mut self, names: Vec<(String, String)>, what: String, now: u64) {
        self.order = None;
        if names.is_empty() {
            return self.refuse(what, now, None);
        }
        // Drop a request for a new certificate if one was issued recently. The next order, without the failed names, would
        // duplicate that certificate, and CAs issue only a few certificates a week for the same names.
        self.is_wanted &= self.issued_at.saturating_add(NO_DUPLICATE_SECONDS) <= now;
        for (name, what) in names {
            let previous = self.unproven.get(&name);
            let failure = Failure::after(previous, what, now, wait);
            self.unproven.insert(name, failure);
        }
    }

    /// Backs off after a refusal, for at least the CA's `Retry-After`.
    pub fn refuse(&mut self, what: String, now: u64, retry_after: Option<u64>) {
        let previous = self.refused.as_ref();
        let mut failure = Failure::after(previous, what, now, wait);
        failure.least = retry_after.unwrap_or_default().min(LONGEST_RETRY_AFTER);
        failure.pause.seconds = failure.pause.seconds.max(failure.least);
        self.refused = Some(failure);
        self.drop_overdue_order(now);
    }

    /// Backs off because the CA is unreachable.
    pub fn back_off_unreachable(&mut self, what: String, now: u64) {
        let previous = self.refused.as_ref();
        self.refused = Some(Failure::after(previous, what, now, wait_unreachable));
        self.drop_overdue_order(now);
    }

    /// Times out an order whose requests keep failing, because `Order::next` then never sees it.
    fn drop_overdue_order(&mut self, now: u64) {
        self.order
            .take_if(|order| order.url.is_some() && order.has_timed_out(now));
    }

    /// Whether a submission that failed with this ACME error type may have failed because it named the old certificate. Some
    /// CAs report an unknown certificate as a server error, so such errors count once they persist.
    pub fn suspects_replaces(&self, kind: Option<&str>, now: u64) -> bool {
        match kind {
            None => self
                .order
                .as_ref()
                .is_some_and(|order| order.has_timed_out(now)),
            Some("rateLimited" | "badNonce") => false,
            Some("serverInternal") => self.refused.is_some(),
            Some(_) => true,
        }
    }
}

impl Order {
    fn has_timed_out(&self, now: u64) -> bool {
        self.began.saturating_add(ORDER_TIMEOUT) <= now
    }

    /// The next step, given the order's state at the CA.
    pub fn next(&self, ca_state: &OrderState, now: u64) -> OrderAction {
        let failed = ca_state
            .names
            .iter()
            .filter_map(|(name, validation)| match validation {
                Validation::Invalid(what) => Some((name.clone(), what.clone())),
                _ => None,
            });
        let open = ca_state
            .names
            .iter()
            .filter_map(|(_, validation)| match validation {
                Validation::Open { answer, is_ready } => Some((answer, *is_ready)),
                _ => None,
            });
        let problem = || ca_state.problem.clone();
        match ca_state.status {
            OrderStatus::Valid => OrderAction::Fetch,
            OrderStatus::Ready => OrderAction::Finalise,
            OrderStatus::Invalid => OrderAction::GiveUp(
                failed.collect(),
                problem().unwrap_or_else(|| "the CA marked the order as invalid".to_owned()),
            ),
            _ if self.has_timed_out(now) => {
                let what = "the CA has not completed the order after several hours";
                OrderAction::GiveUp(failed.collect(), what.to_owned())
            }
            OrderStatus::Processing => OrderAction::Wait,
            OrderStatus::Pending => {
                // Store the responses first, and then report them as ready. Give up only after all validations have finished, so
                // that every failed name is known.
                let open: Vec<_> = open.collect();
                let failed: Vec<_> = failed.collect();
                if open
                    .iter()
                    .any(|(answer, _)| !self.answers.contains(answer))
                {
                    OrderAction::Answer(
                        open.into_iter().map(|(answer, _)| answer.clone()).collect(),
                    )
                } else if open.iter().any(|(_, is_ready)| !is_ready) {
                    OrderAction::ReportReady
                } else if open.is_empty() && !failed.is_empty() {
                    OrderAction::GiveUp(failed, String::new())
                } else {
                    OrderAction::Wait
                }
            }
        }
    }
}

#[cfg(test)]
mod tests;
