//! Tells the built-in relay which accounts are disabled or removed, because it checks credentials without the database.
//!
//! Each member reads the database's revocations, so it does not matter who made a change, or whether this member was running.

use std::sync::Weak;
use std::time::Duration;

use eider_storage::{AccountId, Error, REVOCATION_OVERLAP, REVOCATION_POLL_INTERVAL, Storage};
use eider_turn::Relay;
use tokio::time::{Instant, sleep};

/// No credentials last longer, whatever `calls.credential_seconds` was when they were issued.
pub(super) const CREDENTIAL_AGE_MAX: Duration = Duration::from_hours(31 * 24);
/// Calls are held up while the relay takes in this many accounts.
const ACCOUNTS_PER_STEP: usize = 10_000;

/// The name for which an account gets credentials. Its address would not do: a revocation has only the id, and the next holder of
/// the address must not revive the credentials of a removed account.
pub fn relay_name(account: AccountId) -> String {
    account.0.to_string()
}

/// Applies the changes of accounts within `age`.
pub(super) async fn apply(
    relay: &Relay,
    storage: &dyn Storage,
    age: Duration,
) -> Result<(), Error> {
    let changed = storage.revocation_accounts(age).await?;
    for step in changed.chunks(ACCOUNTS_PER_STEP) {
        let named = step
            .iter()
            .map(|(id, is_revoked)| (relay_name(*id), *is_revoked));
        relay.set_revoked(&Vec::from_iter(named), CREDENTIAL_AGE_MAX);
    }
    Ok(())
}

/// Applies the changes after `read_at`, for as long as the database is open. A failed poll is covered by the next one.
pub(super) async fn follow(relay: Relay, storage: Weak<dyn Storage>, mut read_at: Instant) {
    loop {
        sleep(REVOCATION_POLL_INTERVAL).await;
        let Some(storage) = storage.upgrade() else {
            return;
        };
        let began = Instant::now();
        match apply(&relay, &*storage, read_at.elapsed() + REVOCATION_OVERLAP).await {
            Ok(()) => read_at = began,
            Err(error) => {
                tracing::debug!(%error, "cannot read the accounts that the relay must refuse")
            }
        }
    }
}
