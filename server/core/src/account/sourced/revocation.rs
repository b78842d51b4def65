//! Revokes an account's JWTs. The server does not know the tokens, so it stores the time, and compares it with their `iat`.

use std::time::Duration;

use eider_base::clock;
use eider_config::Config;
use eider_net::stream::Kick;
use eider_sources::Person;
use eider_storage::{Storage, Timestamp};
use eider_xmpp::jid::BareJid;
use futures_util::future::BoxFuture;
use tokio::time::Instant;

use super::SourcedAccounts;
use crate::account::changes::{Account, AccountChanges, Error, Mark};

/// The pause between storing a revocation and closing the sessions. An `iat` has whole seconds, so only a token that is issued
/// after this pause is certainly newer.
const PAUSE: Duration = Duration::from_secs(1);

/// Looks up when an account was last erased, in the list of erased accounts.
pub type ErasedAt =
    for<'a> fn(&'a dyn Storage, &'a str) -> BoxFuture<'a, Result<Option<Timestamp>, Error>>;

fn uses_tokens(config: &Config, account: &BareJid) -> bool {
    let host = config.host(account.domain());
    host.is_some_and(|host| host.needs_jwt(account.localpart().unwrap_or_default()))
}

impl SourcedAccounts {
    /// Whether `person` has logged in with a revoked JWT.
    pub(super) async fn is_revoked(
        &self,
        account: &BareJid,
        person: &Person,
        exists: bool,
    ) -> Result<bool, Error> {
        if !uses_tokens(&self.config.borrow(), account) {
            return Ok(false);
        }
        let storage = &*self.changes.storage;
        let mut revoked = Mark::TokensRevoked(&Account::of(account))
            .get(storage)
            .await?;
        // An erasure has no mark if version 0.2 made it, or if an older backup has been restored.
        if !exists {
            revoked = revoked.max((self.erased_at)(storage, account.as_str()).await?);
        }
        let issued = person.issued_at.unwrap_or(i64::MIN);
        Ok(revoked.is_some_and(|revoked| issued <= revoked.0 / 1_000_000))
    }
}

impl AccountChanges {
    /// Revokes the JWTs that were issued until now, and removes the account's sessions and push registrations. It must run on the
    /// account's home. Returns the number of closed sessions.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn revoke_tokens(&self, account: &BareJid) -> Result<usize, Error> {
        Mark::TokensRevoked(&Account::of(account))
            .set(&*self.storage)
            .await?;
        tokio::time::sleep(PAUSE).await;
        let closed = self
            .kick_locally(&account.to_jid(), Kick::CredentialsChanged)
            .await;
        self.push().remove_others(account.as_str(), None).await?;
        Ok(closed)
    }
}

/// Checks a stream that has just bound a resource. If it was opened before a revocation, it may have logged in with a revoked
/// token, and the revocation may have missed its session. `deadline` is the end of its time for logging in.
pub async fn check_new_session(
    storage: &dyn Storage,
    config: &Config,
    account: &BareJid,
    deadline: Instant,
) -> Option<Kick> {
    let left = deadline.saturating_duration_since(Instant::now());
    let age = Duration::from_secs(config.login.deadline_seconds.into()).saturating_sub(left);
    if age < PAUSE {
        return None;
    }
    let opened = Timestamp(clock::timestamp().0 - age.as_micros() as i64);
    check_tokens_since(storage, config, account, opened).await
}

/// Returns why a stream that was opened at this time must not go on, if the account's tokens have been revoked since.
pub async fn check_tokens_since(
    storage: &dyn Storage,
    config: &Config,
    account: &BareJid,
    opened: Timestamp,
) -> Option<Kick> {
    if !uses_tokens(config, account) {
        return None;
    }
    let revoked = Mark::TokensRevoked(&Account::of(account))
        .get(storage)
        .await;
    match revoked {
        Ok(revoked) => (revoked >= Some(opened)).then_some(Kick::CredentialsChanged),
        Err(_) => Some(Kick::DatabaseFailed),
    }
}
