//! Limits on login attempts per account and per address, and the time that a refused client must wait.
//!
//! A wrong password counts against both its account and its address. The recent failures of one account or address are called its
//! *history* (`history.rs`). An attempt that a limit refuses does not learn whether its password is right.
//! `cluster_sync.rs` shares the results with other cluster members.
//!
//! Many clients try each SASL mechanism in turn with the same password, which is one *round*. One `Attempt` covers the whole
//! round. A repeated wrong password is recognised by its `Mark`. SCRAM does not reveal the password, so such a failure is marked
//! by its time instead.
//!
//! A forgotten device that keeps retrying an old password would use up the limit and lock the account's owner out. Its retries
//! are therefore *paced*. After the first few failures, each additional one yields a period, `expected_for`, that grows with the
//! account's failures. The attempt adds up these periods in the deadline `expected_until`. The response to the failure is delayed
//! for only a few seconds of that time, because clients time out. The rest is imposed on the retry: when the attempt is dropped,
//! the account's history records that one client is *expected back* until the deadline.
//!
//! A new attempt for that account may be the retry, so it gets a *ticket* and waits for its *turn* before its password is
//! checked. Its turn comes when all deadlines have passed, or when somebody logs in. It also comes when the attempts outnumber
//! the clients that are expected back. One of them must then be from another client, perhaps the owner's, so all of them proceed.

mod cluster_sync;
mod history;
#[cfg(test)]
mod simulation;
#[cfg(test)]
mod tests;
mod windows;

use std::collections::HashMap;
use std::hash::{Hash, RandomState};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use eider_config::{Limits, Login};
use parking_lot::Mutex;

use self::cluster_sync::{AttemptReport, Outcome};
pub use self::history::Mark;
use self::history::{FailedAttempt, FailureHistory, Rate, Ticket};
pub use self::windows::Windows;
use self::windows::{MAX_ENTRIES, median};
use super::counted_address;

const MINUTE: Duration = Duration::from_secs(60);
/// The maximum concurrent attempts for one account (or its session limit, if higher) and from one address (IPv6: one /64). All
/// clients of a network must be able to reconnect at once after an outage.
const MAX_CONCURRENT_PER_ACCOUNT: u32 = 1_000;
const MAX_CONCURRENT_PER_ADDRESS: u32 = 4_000;
/// The retry delay if too many attempts are in progress, or if an attempt must wait for its turn.
const RETRY_DELAY: Duration = Duration::from_millis(500);
/// How long an address from which an account has logged in is remembered.
const KNOWN_ADDRESS_TTL: Duration = Duration::from_secs(30 * 24 * 3_600);
/// While an address is at its limit, an account that is known there may still fail once per window. It may use the failures of this
/// many windows at once, so that its user can correct a typing error, and a guesser gains nothing over time.
const TYPOS: u32 = 3;
/// More failures than `TYPOS` are remembered, because those of a round of mechanisms can be retracted.
const TYPOS_REMEMBERED: u32 = 16;
/// The maximum delay of a failure response. Some clients time out after five seconds.
const MAX_FAILURE_DELAY: Duration = Duration::from_secs(4);
/// This many failures for one account from one address within this time suggest an outdated password or guessing. They are logged
/// once.
const REPORT_THRESHOLD: u32 = 10;
const REPORT_WINDOW: Duration = Duration::from_secs(3_600);
/// The maximum number of entries that [`Attempts::repeated_failures`] returns.
const MAX_REPORTED: usize = 10;

/// The current limits. 0 means no limit.
#[derive(Clone, Copy, Debug)]
pub struct AttemptLimits {
    /// Failed attempts for one account in a window.
    pub per_account: u32,
    /// Failed attempts from one address in a window.
    pub per_address: u32,
    pub window: Duration,
    /// Successful logins of one account in a minute.
    pub logins_per_minute: u32,
    /// Concurrent attempts for one account. It applies only if `per_account` is not 0.
    pub concurrent_per_account: u32,
}

impl AttemptLimits {
    pub fn new(login: &Login, limits: &Limits) -> Self {
        AttemptLimits {
            per_account: login.attempts_per_account,
            per_address: login.attempts_per_address,
            window: Duration::from_secs(u64::from(login.attempts_window_seconds.max(1))),
            logins_per_minute: login.logins_per_account_per_minute,
            concurrent_per_account: limits.sessions_per_account.max(MAX_CONCURRENT_PER_ACCOUNT),
        }
    }

    fn rate(&self, limit: u32) -> Rate {
        Rate {
            limit,
            window: self.window,
        }
    }

    fn typo_rate(&self, limit: u32) -> Rate {
        Rate {
            limit,
            window: self.window * TYPOS,
        }
    }
}

/// Counts attempts over all streams.
#[derive(Debug, Default)]
pub struct Attempts {
    state: Mutex<State>,
    /// Hashes the time of an attempt whose password is unknown into a [`Mark`]. The key is random, so the marks of two members
    /// differ.
    time_hasher: RandomState,
}

/// An account, with the client's address if the account has recently logged in from it. Such attempts are counted separately, so
/// that guessing from other addresses cannot lock the owner out.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct AccountKey {
    jid: String,
    known_address: Option<IpAddr>,
}
/// An address, and whether the account has recently logged in from it. Such accounts have a separate limit, which other users of
/// the same address cannot exhaust.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct AddressKey {
    ip: IpAddr,
    is_known: bool,
}

#[derive(Debug, Default)]
struct State {
    accounts: Histories<AccountKey>,
    addresses: Histories<AddressKey>,
    /// The failures of accounts at their known addresses. A login does not clear them.
    typos: Histories<AccountKey>,
    logins: Windows<String>,
    /// The addresses from which each account has recently logged in, signed up or reset its password.
    known_addresses: Windows<(String, IpAddr)>,
    /// The number of failures by account and address, for reporting repeated ones to the operator.
    failure_counts: Windows<(String, IpAddr)>,
    /// Results to send to the other members; `None` on a single server.
    unsent_reports: Option<Vec<AttemptReport>>,
}

/// An account that repeatedly gets wrong passwords from one address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RepeatedFailures {
    /// The bare JID that was tried; there need not be such an account.
    pub account: String,
    /// The client's address, or its /64 network for IPv6.
    pub address: IpAddr,
    /// Wrong attempts within the last hour.
    pub tries: u32,
}

/// One client's attempt to log in to one account, possibly with several mechanisms. Success or failure is revealed only if the
/// limit allows it at that moment, so concurrent attempts learn no more than sequential ones.
#[derive(Debug)]
pub struct Attempt {
    attempts: Arc<Attempts>,
    account: AccountKey,
    address: AddressKey,
    limits: AttemptLimits,
    /// Set while the attempt waits for its turn.
    ticket: Option<Ticket>,
    /// Set once the attempt has had its turn, so that the other mechanisms of its round do not wait again.
    has_turn: bool,
    /// The time until which this client's retry must wait, if a failure has been paced. `Drop` passes it to the account's
    /// history.
    expected_until: Option<Instant>,
    /// Whether it was counted in `State::failure_counts`. One round of mechanisms counts once.
    is_counted_for_report: bool,
}

impl Attempts {
    /// Starts an attempt when a client names an account.
    ///
    /// # Errors
    /// How long to wait before the next attempt.
    pub fn begin(
        self: &Arc<Self>,
        account: &str,
        address: IpAddr,
        limits: &AttemptLimits,
        now: Instant,
    ) -> Result<Attempt, Duration> {
        let address = counted_address(address);
        let mut state = self.state.lock();
        let logins = limits.logins_per_minute;
        if let Some(wait) = state.logins.wait(account, logins, MINUTE, now) {
            return Err(wait);
        }
        // With a limit of 1, `wait` returns `Some` exactly if the account has logged in from this address within the TTL.
        let known_key = (account.to_owned(), address);
        let is_known = state
            .known_addresses
            .wait(&known_key, 1, KNOWN_ADDRESS_TTL, now)
            .is_some();
        let account = AccountKey {
            jid: known_key.0,
            known_address: is_known.then_some(address),
        };
        let address = AddressKey {
            ip: address,
            is_known,
        };

        let is_account_busy = limits.per_account != 0
            && state.accounts.in_progress(&account) >= limits.concurrent_per_account;
        let is_address_busy = limits.per_address != 0
            && state.addresses.in_progress(&address) >= MAX_CONCURRENT_PER_ADDRESS;
        if is_account_busy || is_address_busy {
            return Err(RETRY_DELAY);
        }

        state.accounts.begin(&account, limits.window, now);
        state.addresses.begin(&address, limits.window, now);
        drop(state);
        Ok(Attempt {
            attempts: self.clone(),
            account,
            address,
            limits: *limits,
            ticket: None,
            has_turn: false,
            expected_until: None,
            is_counted_for_report: false,
        })
    }

    /// Makes an address known for an account whose password a client there has just chosen, as a login would.
    pub fn password_chosen(&self, account: &str, address: IpAddr, now: Instant) {
        let address = counted_address(address);
        let key = (account.to_owned(), address);
        let mut state = self.state.lock();
        state.known_addresses.restart(key, KNOWN_ADDRESS_TTL, now);
        state.share(AttemptReport::known(account, address, now));
    }

    /// The accounts that have recently had repeated failures from one address, most failures first.
    pub fn repeated_failures(&self, now: Instant) -> Vec<RepeatedFailures> {
        let state = self.state.lock();
        let failures = state
            .failure_counts
            .at_least(REPORT_THRESHOLD, REPORT_WINDOW, now);
        let mut failures: Vec<RepeatedFailures> = failures
            .map(|((account, address), tries)| RepeatedFailures {
                account: account.clone(),
                address: *address,
                tries,
            })
            .collect();
        failures.sort_by(|a, b| (b.tries, &a.account).cmp(&(a.tries, &b.account)));
        failures.truncate(MAX_REPORTED);
        failures
    }
}

impl State {
    /// The time until the limits of the account and the address allow another failure; `None` if they do now.
    fn wait(&mut self, attempt: &Attempt, now: Instant) -> Option<Duration> {
        let limits = &attempt.limits;
        let account = self.accounts.histories.get_mut(&attempt.account)?;
        let of_account = account.wait(limits.rate(limits.per_account), now);
        let address = self.addresses.histories.get_mut(&attempt.address)?;
        let mut of_address = address.wait(limits.rate(limits.per_address), now);
        if attempt.address.is_known {
            // The address's limit applies only once the account has used up its own typing errors.
            let typos = self.typos.histories.get_mut(&attempt.account);
            let of_typos = typos.and_then(|typos| typos.wait(limits.typo_rate(TYPOS), now));
            of_address = of_address.min(of_typos);
        }
        of_account.max(of_address)
    }

    /// Changes the history of an account's typing errors, if the key has a known address.
    fn change_typos(
        &mut self,
        account: &AccountKey,
        limits: &AttemptLimits,
        now: Instant,
        change: impl FnOnce(&mut FailureHistory, Rate),
    ) {
        if account.known_address.is_some() {
            let rate = limits.typo_rate(TYPOS_REMEMBERED);
            let change = |history: &mut FailureHistory| change(history, rate);
            self.typos.change(account, rate.window, now, change);
        }
    }

    /// Counts a failure by account and address, and logs a warning when the count reaches `REPORT_THRESHOLD`.
    fn count_for_report(&mut self, attempt: &mut Attempt, now: Instant) {
        if std::mem::replace(&mut attempt.is_counted_for_report, true) {
            return;
        }

        let account = &attempt.account.jid;
        let address = attempt.address.ip;
        let key = (account.clone(), address);
        if self.failure_counts.count(key, REPORT_WINDOW, now) == REPORT_THRESHOLD {
            tracing::warn!(
                account,
                %address,
                "repeated failed logins: a device may have an old password, or someone is guessing passwords"
            );
        }
    }
}

impl Attempt {
    /// The bare JID that is tried.
    pub fn account(&self) -> &str {
        &self.account.jid
    }

    /// Checks whether the password may be verified now. Call it until it succeeds.
    ///
    /// # Errors
    /// How long to wait before calling again. The attempt's turn may come earlier.
    pub fn try_take_turn(&mut self, now: Instant) -> Result<(), Duration> {
        if self.has_turn {
            return Ok(());
        }
        let attempts = self.attempts.clone();
        let mut state = attempts.state.lock();
        if let Some(wait) = state.wait(self, now) {
            return Err(wait);
        }
        let Some(history) = state.accounts.histories.get_mut(&self.account) else {
            return Ok(());
        };
        // The first call gets a ticket if the attempt may be the retry of a client that failed. Later calls hand the ticket back
        // if the turn has come, and keep it otherwise. In both cases, an attempt without a ticket may proceed.
        match self.ticket.take() {
            None => self.ticket = history.arrive(now),
            Some(ticket) if history.may_proceed(&ticket, now) => history.leave(ticket),
            still_waiting => self.ticket = still_waiting,
        }
        self.has_turn = self.ticket.is_none();
        if self.has_turn {
            Ok(())
        } else {
            Err(RETRY_DELAY)
        }
    }

    /// Checks the limits. Call it before any response that depends on whether the password is right.
    ///
    /// # Errors
    /// How long to wait before the next attempt. The response must reveal nothing else.
    pub fn may_reveal_result(&self, now: Instant) -> Result<(), Duration> {
        let mut state = self.attempts.state.lock();
        let logins = self.limits.logins_per_minute;
        let of_logins = state.logins.wait(&self.account.jid, logins, MINUTE, now);
        state.wait(self, now).max(of_logins).map_or(Ok(()), Err)
    }

    /// Counts a wrong password, and returns how long to delay the response. It counts immediately, because the delay itself
    /// reveals the failure. `password` is `None` if the mechanism has not revealed the password.
    ///
    /// # Errors
    /// How long to wait before the next attempt. The response must reveal nothing else.
    pub fn failed(&mut self, password: Option<Mark>, now: Instant) -> Result<Duration, Duration> {
        let attempts = self.attempts.clone();
        let mut state = attempts.state.lock();
        if let Some(wait) = state.wait(self, now) {
            return Err(wait);
        }
        state.count_for_report(self, now);
        let limits = self.limits;
        let failure = FailedAttempt {
            at: now,
            mark: password.unwrap_or_else(|| attempts.mark_of_attempt(now)),
            repetitions: 0,
            address: self.address.ip,
        };
        // The time that this failure adds to the wait before the client's retry. It is zero for the first few failures. Only the
        // account's history paces attempts, so the period that the address's history returns is ignored.
        let mut expected_for = Duration::ZERO;
        if let Some(history) = state.accounts.histories.get_mut(&self.account) {
            expected_for = history.count(failure, limits.rate(limits.per_account));
        }
        if let Some(history) = state.addresses.histories.get_mut(&self.address) {
            history.count(failure, limits.rate(limits.per_address));
        }
        state.change_typos(&self.account, &limits, now, |history, rate| {
            history.learn(failure, rate, now);
        });
        let outcome = Outcome::Wrong {
            mark: failure.mark,
            again: failure.repetitions,
        };
        state.share_result(self, now, outcome);
        drop(state);

        // Only the first paced failure of a round delays its response, so that a client with several mechanisms does not time
        // out. Every paced failure extends the deadline for the retry. The response's delay is part of that wait, not added to
        // it.
        let is_first_failure = self.expected_until.is_none();
        if !expected_for.is_zero() {
            let from = self.expected_until.unwrap_or(now).max(now);
            self.expected_until = Some(from + expected_for);
        }
        Ok(if is_first_failure {
            expected_for.min(MAX_FAILURE_DELAY)
        } else {
            Duration::ZERO
        })
    }

    /// If this password has failed recently, returns how long to delay the response. A repetition does not count against the
    /// limit, and need not wait for its turn.
    pub fn repeat_delay(&mut self, password: Mark, now: Instant) -> Option<Duration> {
        let attempts = self.attempts.clone();
        let mut state = attempts.state.lock();
        let history = state.accounts.histories.get_mut(&self.account)?;
        let repetitions = history.count_repetition(password, self.limits.window, now)?;
        state.count_for_report(self, now);
        let outcome = Outcome::Wrong {
            mark: password,
            again: repetitions,
        };
        state.share_result(self, now, outcome);
        drop(state);

        // This client reveals its password, so its retries are recognised and delayed here. It need not be expected back, which
        // would also make the account's other clients wait.
        self.expected_until = None;
        // The first repetition may be manual, and is not delayed. Each additional one waits a second longer.
        Some(Duration::from_secs(u64::from(repetitions) - 1).min(MAX_FAILURE_DELAY))
    }

    /// Removes a SCRAM failure that was counted at `at`, and is therefore marked by that time. Call it when a later mechanism of
    /// the round reveals the password, and the failed SCRAM proof turns out to have been made with it. The password then counts
    /// once, under its own mark, however many mechanisms have tried it.
    pub fn retract_failure(&self, at: Instant) {
        let mark = self.attempts.mark_of_attempt(at);
        let mut state = self.attempts.state.lock();
        if let Some(history) = state.accounts.histories.get_mut(&self.account) {
            history.retract_failure(mark);
        }
        if let Some(history) = state.addresses.histories.get_mut(&self.address) {
            history.retract_failure(mark);
        }
        if let Some(history) = state.typos.histories.get_mut(&self.account) {
            history.retract_failure(mark);
        }
        state.share_result(self, at, Outcome::GivenBack { mark });
    }

    /// Counts a login, forgets the account's failed attempts, and remembers the address as known for the account. The failures of
    /// the address stay.
    pub fn succeeded(mut self, now: Instant) {
        self.expected_until = None;
        let account = &self.account.jid;
        let address = self.address.ip;

        let mut state = self.attempts.state.lock();
        if let Some(history) = state.accounts.histories.get_mut(&self.account) {
            history.clear_failures(now);
        }
        if self.limits.logins_per_minute != 0 {
            state.logins.count(account.clone(), MINUTE, now);
        }
        let known_key = (account.clone(), address);
        state
            .known_addresses
            .restart(known_key, KNOWN_ADDRESS_TTL, now);
        state.share_result(&self, now, Outcome::LoggedIn);
    }
}

impl Drop for Attempt {
    fn drop(&mut self) {
        let mut state = self.attempts.state.lock();
        if let Some(history) = state.accounts.histories.get_mut(&self.account) {
            if let Some(ticket) = self.ticket.take() {
                history.leave(ticket);
            }
            if let Some(until) = self.expected_until {
                // The client has failed and left, so the account's next attempt may be its retry.
                history.expect_back(until);
            }
        }
        state.accounts.end(&self.account);
        state.addresses.end(&self.address);
    }
}

/// The histories of all accounts, or of all addresses.
#[derive(Debug)]
struct Histories<K> {
    histories: HashMap<K, FailureHistory>,
}

impl<K> Default for Histories<K> {
    fn default() -> Self {
        Histories {
            histories: HashMap::new(),
        }
    }
}

impl<K: Eq + Hash + Clone> Histories<K> {
    fn in_progress(&self, key: &K) -> u32 {
        self.histories
            .get(key)
            .map_or(0, |history| history.in_progress)
    }

    /// Counts an attempt in progress. The key's history is kept until the attempt ends.
    fn begin(&mut self, key: &K, window: Duration, now: Instant) {
        if self.histories.len() >= MAX_ENTRIES && !self.histories.contains_key(key) {
            self.evict(window, now);
        }
        self.histories.entry(key.clone()).or_default().in_progress += 1;
    }

    /// Changes a history outside an attempt.
    fn change(
        &mut self,
        key: &K,
        window: Duration,
        now: Instant,
        change: impl FnOnce(&mut FailureHistory),
    ) {
        self.begin(key, window, now);
        self.histories.get_mut(key).map(change);
        self.end(key);
    }

    fn end(&mut self, key: &K) {
        if let Some(history) = self.histories.get_mut(key) {
            history.in_progress -= 1;
            if history.is_idle() {
                self.histories.remove(key);
            }
        }
    }

    /// Drops expired histories, and the older half if that frees too few. Histories with attempts in progress stay.
    fn evict(&mut self, window: Duration, now: Instant) {
        let is_unexpired = |at: Instant| now.saturating_duration_since(at) < window;
        self.histories.retain(|_, history| {
            history.in_progress > 0 || history.last().is_some_and(is_unexpired)
        });
        let times: Vec<Instant> = self
            .histories
            .values()
            .filter_map(FailureHistory::last)
            .collect();
        if times.len() > MAX_ENTRIES / 2 {
            let median = median(times);
            self.histories
                .retain(|_, history| history.in_progress > 0 || history.last() > Some(median));
        }
    }
}
