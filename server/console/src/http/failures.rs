//! Limits failed attempts with tokens, links and passwords by address, and records them in the audit log.
//!
//! Tokens and links cannot be guessed, so the limit protects only the database and the audit log. It does not apply to
//! credentials that are known to be valid: behind a tunnel, a broken script shares its address with everyone else.

use std::collections::HashMap;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use eider_admin::audit;
use eider_admin::protocol::{Failure, FailureKind};
use eider_net::access::{Windows, counted_address};
use eider_net::stream::StreamParts;
use eider_storage::{AuditEntry, Timestamp};
use parking_lot::Mutex;

use super::{Internal, Peer};

/// The most entries in `valid_tokens`, to limit its memory.
const VALID_TOKENS_MAX: usize = 2_000;

struct ValidToken {
    used_at: Timestamp,
    expires_at: Timestamp,
    is_paused: bool,
}

/// The state of the limit on this member.
#[derive(Default)]
pub(super) struct Failures {
    by_address: Mutex<Windows<IpAddr>>,
    /// The ids of the tokens that were valid, or only paused, at their last use.
    valid_tokens: Mutex<HashMap<String, ValidToken>>,
}

impl Failures {
    pub(super) fn was_valid(&self, token: &str) -> bool {
        self.valid_tokens.lock().contains_key(token)
    }

    /// Records the use of a valid token. If the table is full, expired tokens are dropped, or else the least recently used one.
    pub(super) fn set_valid(&self, token: &str, expires_at: Timestamp, now: Timestamp) {
        let mut tokens = self.valid_tokens.lock();
        tokens.insert(
            token.to_owned(),
            ValidToken {
                used_at: now,
                expires_at,
                is_paused: false,
            },
        );
        if tokens.len() > VALID_TOKENS_MAX {
            tokens.retain(|_, one| one.expires_at > now);
        }
        if tokens.len() > VALID_TOKENS_MAX {
            let oldest = tokens.iter().min_by_key(|(_, one)| one.used_at);
            let oldest = oldest.map(|(id, _)| id.clone()).unwrap_or_default();
            tokens.remove(&oldest);
        }
    }

    /// Like [`Failures::set_valid`], for a paused token. Returns whether it was already paused at its last use.
    pub(super) fn set_paused(&self, token: &str, expires_at: Timestamp, now: Timestamp) -> bool {
        let was_paused = (self.valid_tokens.lock().get(token)).is_some_and(|one| one.is_paused);
        self.set_valid(token, expires_at, now);
        if let Some(one) = self.valid_tokens.lock().get_mut(token) {
            one.is_paused = true;
        }
        was_paused
    }

    pub(super) fn set_invalid(&self, token: &str) {
        self.valid_tokens.lock().remove(token);
    }
}

impl Internal {
    fn failure_limit(&self) -> (u32, Duration) {
        let login = &self.config.borrow().login;
        (
            login.attempts_per_address,
            Duration::from_secs(login.attempts_window_seconds.into()),
        )
    }

    /// Fails if the address has reached its limit.
    pub(super) fn check_failures(&self, peer: Peer) -> Result<(), Failure> {
        let ((limit, window), address) = (self.failure_limit(), counted_address(peer.address.ip()));
        let wait = self
            .failures
            .by_address
            .lock()
            .wait(&address, limit, window, Instant::now());
        wait.map_or(Ok(()), |wait| Err(throttled(wait.as_secs() + 1)))
    }

    /// Counts a failed attempt and records it in the audit log, unless the address has already reached its limit.
    pub(super) async fn count_failure(
        &self,
        parts: &StreamParts,
        peer: Peer,
        mut entry: AuditEntry,
        failure: &Failure,
    ) {
        if self.check_failures(peer).is_err() {
            return;
        }
        let ((_, window), address) = (self.failure_limit(), counted_address(peer.address.ip()));
        self.failures
            .by_address
            .lock()
            .count(address, window, Instant::now());
        tracing::info!(peer = %peer.address, caller = entry.caller, reason = failure.what, "{} refused", entry.operation);
        audit::finish(&mut entry, Some(failure));
        self.audit.record(&parts.storage, entry).await;
    }
}

pub(super) fn throttled(seconds: u64) -> Failure {
    let what = format!("too many failed attempts; try again in {seconds} seconds");
    Failure::new(FailureKind::Throttled, what)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_table_drops_expired_tokens_and_then_the_least_recently_used() {
        let failures = Failures::default();
        let (later, never) = (Timestamp(10_000), Timestamp(i64::MAX));
        failures.set_valid("used again", never, Timestamp(0));
        failures.set_valid("oldest", never, Timestamp(1));
        failures.set_valid("expired", Timestamp(9), Timestamp(2));
        for number in 3..VALID_TOKENS_MAX {
            failures.set_valid(&number.to_string(), never, Timestamp(3));
        }
        failures.set_valid("used again", never, later);
        failures.set_invalid("unknown");
        let known = || ["expired", "oldest", "used again"].map(|id| failures.was_valid(id));
        assert_eq!(known(), [true, true, true]);
        failures.set_valid("first", never, later);
        assert_eq!(known(), [false, true, true]);
        failures.set_valid("second", never, later);
        assert_eq!(known(), [false, false, true]);
        assert_eq!(failures.valid_tokens.lock().len(), VALID_TOKENS_MAX);
    }
}
