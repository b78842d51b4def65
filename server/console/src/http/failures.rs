//! Limits failed attempts with tokens, links and passwords by address, and records them in the audit log.
//!
//! Tokens and links cannot be guessed, so the limit protects only the database and the audit log. It does not apply to
//! credentials that are known to be valid: behind a tunnel, a broken script shares its address with everyone else.

use std::collections::HashSet;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use eider_admin::audit;
use eider_admin::protocol::{Failure, FailureKind};
use eider_net::access::{Windows, counted_address};
use eider_net::stream::StreamParts;
use eider_storage::AuditEntry;
use parking_lot::Mutex;

use super::{Internal, Peer};

/// The size at which `valid_tokens` is cleared, to limit its memory.
const VALID_TOKENS_MAX: usize = 2_000;

/// The state of the limit on this member.
#[derive(Default)]
pub(super) struct Failures {
    by_address: Mutex<Windows<IpAddr>>,
    /// The ids of the tokens that were valid at their last use.
    valid_tokens: Mutex<HashSet<String>>,
}

impl Failures {
    pub(super) fn was_valid(&self, token: &str) -> bool {
        self.valid_tokens.lock().contains(token)
    }

    pub(super) fn set_valid(&self, token: &str, is_valid: bool) {
        let mut tokens = self.valid_tokens.lock();
        if tokens.len() >= VALID_TOKENS_MAX {
            tokens.clear();
        }
        if is_valid {
            tokens.insert(token.to_owned())
        } else {
            tokens.remove(token)
        };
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
