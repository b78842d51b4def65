//! Finds out whether somebody may still log in. OpenID Connect has no query for that, so the refresh token from the last sign-in is
//! redeemed: a provider refuses it once the person is disabled. The stored state of one account is its *grant*.

mod replaced;

use std::sync::Arc;

use eider_base::tasks::run_to_completion;
use eider_storage::{AccountId, Storage};
use eider_tls::Seal;
use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};

use self::replaced::Replaced;
pub use self::replaced::ReplacedToken;
use super::provider::{Provider, Renewal};
use super::{Evidence, Oidc};
use crate::{Fault, Person};

/// The maximum attempts to update a grant that others are changing concurrently.
const ATTEMPTS: usize = 8;
/// How many grants are read at once to encrypt them again.
const RESEAL_PAGE: u32 = 100;
/// How long one cluster member has the exclusive right to redeem a token. It exceeds the timeouts of a refresh's three requests.
const CLAIM_SECONDS: i64 = 4 * 60;
/// For this long, a refusal may be an outage: Keycloak refuses all tokens while the directory behind it is down.
const OUTAGE_GRACE_SECONDS: i64 = 3_600;
/// A refused token is tried again for this long.
const RETRY_SECONDS: i64 = 7 * 86_400;

/// An account's stored refresh token, and the results of earlier checks with the provider. Times are in Unix seconds.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
struct Grant {
    refresh_token: Option<String>,
    /// Until this time, one cluster member has the exclusive right to redeem the token. A provider that rotates tokens revokes the
    /// grant if a token is used twice.
    claimed_until: i64,
    /// The latest expiry of an access token that a client has logged in with.
    bearer_until: i64,
    /// When the provider first refused the refresh token; 0 if it has vouched for the person since.
    refused_at: i64,
    /// The setting `name_claim`, if the last userinfo contained that claim. If the claim disappears, the user was deleted.
    userinfo_claim: Option<String>,
    replaced: Option<Replaced>,
    /// Access tokens that were issued before this time are from sessions that the provider has ended.
    revoked_at: i64,
}

/// What a login means for an account's grant.
pub enum Recorded {
    /// Its access token is older than a refusal of the provider, and so proves nothing.
    Outdated,
    /// It is recorded.
    Current,
    /// It is recorded, and the caller must find out with [`Grants::is_refused`] whether the earlier logins are still valid.
    Replaced(ReplacedToken),
}

impl Grant {
    fn record(&mut self, evidence: &Evidence, now: i64) -> Recorded {
        match evidence {
            Evidence::RefreshToken {
                token,
                userinfo_claim,
            } => {
                let previous = self.refresh_token.replace(token.clone());
                if let Some(previous) = previous.filter(|previous| previous != token) {
                    self.keep_replaced(previous, now);
                }
                self.userinfo_claim.clone_from(userinfo_claim);
                self.claimed_until = 0;
            }
            // A token that does not say when it was issued is accepted again after the next sign-in.
            Evidence::AccessToken { issued, .. }
                if *issued < self.refused_at || (1..self.revoked_at).contains(issued) =>
            {
                return Recorded::Outdated;
            }
            Evidence::AccessToken { expires, .. } => {
                self.bearer_until = self.bearer_until.max(*expires);
                if self.refused_at == 0 {
                    return Recorded::Current;
                }
                // Drop a refused refresh token. Another refusal would disable a user whom the provider has just authenticated.
                self.refresh_token = None;
            }
        }
        match std::mem::take(&mut self.refused_at) {
            0 => self
                .claim_replaced(now)
                .map_or(Recorded::Current, Recorded::Replaced),
            refused_at => Recorded::Replaced(self.keep_refusal(refused_at, now)),
        }
    }

    /// Records that the provider has refused the refresh token.
    fn refused(&mut self, now: i64) -> GrantStatus {
        if self.refused_at == 0 {
            self.refused_at = now;
        }
        let seconds = now - self.refused_at;
        if seconds >= RETRY_SECONDS {
            self.refresh_token = None;
        }
        if seconds < OUTAGE_GRACE_SECONDS {
            GrantStatus::Refused
        } else {
            GrantStatus::Revoked
        }
    }
}

/// Whether the provider still allows a user to log in, as far as a check can tell.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum GrantStatus {
    /// The provider has renewed the refresh token, usually with current claims.
    Renewed(Option<Box<Person>>),
    /// There is no refresh token, but an access token is still valid.
    Unexpired,
    /// The provider has begun to refuse the refresh token.
    Refused,
    /// The provider has refused it for too long to assume an outage.
    Revoked,
    /// There is no refresh token, and all access tokens have expired.
    Lapsed,
    /// There has been no login, or the encryption key has changed since.
    Unknown,
    /// Another check is under way, or the person has just signed in again.
    Undecided,
}

/// The stored OpenID Connect state (grant) of each account.
#[derive(Clone)]
pub struct Grants {
    /// The database.
    pub storage: Arc<dyn Storage>,
    /// Encrypts the grants. Its key is not in the database, so a backup contains no usable token.
    pub seal: Arc<Seal>,
}

fn now() -> i64 {
    eider_base::clock::timestamp().0 / 1_000_000
}

impl Grants {
    /// Records a login.
    pub async fn record(&self, account: AccountId, evidence: &Evidence) -> Result<Recorded, Fault> {
        self.update(account, |grant| grant.record(evidence, now()))
            .await
    }

    /// Redeems an account's refresh token. This continues even if the caller is cancelled, because the response may contain the
    /// only valid refresh token.
    pub fn check<'a>(
        &'a self,
        oidc: &'a Oidc,
        account: AccountId,
    ) -> BoxFuture<'a, Result<GrantStatus, Fault>> {
        Box::pin(async move {
            let (this, provider) = (self.clone(), oidc.provider.clone());
            run_to_completion(async move { this.refresh(&provider, account).await }).await
        })
    }

    /// Checks an account in three updates of its grant: takes the exclusive right to redeem the refresh token, stores the rotated
    /// token, and records the result.
    async fn refresh(
        &self,
        provider: &Arc<Provider>,
        account: AccountId,
    ) -> Result<GrantStatus, Fault> {
        let claim = |grant: &mut Grant| match &grant.refresh_token {
            // A renewal would enable the account before its earlier logins are paused.
            _ if grant.has_pending_refusal() => Err(GrantStatus::Undecided),
            None if grant.refused_at != 0 => Err(GrantStatus::Revoked),
            None if now() < grant.bearer_until => Err(GrantStatus::Unexpired),
            None if grant.bearer_until == 0 => Err(GrantStatus::Unknown),
            None => Err(GrantStatus::Lapsed),
            Some(_) if now() < grant.claimed_until => Err(GrantStatus::Undecided),
            Some(token) => {
                grant.claimed_until = now() + CLAIM_SECONDS;
                Ok((token.clone(), grant.userinfo_claim.clone()))
            }
        };
        let (token, userinfo_claim) = match self.update(account, claim).await? {
            Ok(claimed) => claimed,
            Err(status) => return Ok(status),
        };
        let request = [
            ("grant_type", "refresh_token"),
            ("refresh_token", token.as_str()),
        ];
        let answer = provider.redeem(&request).await;
        // Store a rotated token before any other request can fail. A login may have replaced or dropped the token meanwhile.
        let rotated = answer
            .as_ref()
            .ok()
            .and_then(|tokens| tokens.as_ref()?.refresh_token.clone());
        let current = rotated.unwrap_or_else(|| token.clone());
        let release = |grant: &mut Grant| {
            if grant.refresh_token.as_ref() == Some(&token) {
                (grant.refresh_token, grant.claimed_until) = (Some(current.clone()), 0);
            }
            grant.release_replaced(&token, &current);
        };
        self.update(account, release).await?;
        let renewal = match answer.map_err(Fault)? {
            Some(tokens) => provider.renewal(&tokens, userinfo_claim.as_deref()).await?,
            None => None,
        };
        let conclude = |grant: &mut Grant| match &renewal {
            _ if grant.refresh_token.as_ref() != Some(&current) => GrantStatus::Undecided,
            Some(Renewal {
                person,
                userinfo_claim,
            }) => {
                (grant.refused_at, grant.userinfo_claim) = (0, userinfo_claim.clone());
                GrantStatus::Renewed(person.clone().map(Box::new))
            }
            None => grant.refused(now()),
        };
        self.update(account, conclude).await
    }

    /// Encrypts the grants again that an older secret has encrypted, and returns whether there were any. A grant that changes
    /// meanwhile is skipped, so repeat this until there are none.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn reseal(&self) -> Result<bool, eider_storage::Error> {
        let (mut after, mut has_found) = (AccountId(0), false);
        loop {
            let page = self.storage.oidc_grants_after(after, RESEAL_PAGE).await?;
            if page.is_empty() {
                return Ok(has_found);
            }
            for (account, stored) in page {
                if let Some(sealed) = self.seal.reseal(&stored) {
                    self.storage
                        .oidc_grant_swap(account, &stored, &sealed)
                        .await?;
                    has_found = true;
                }
                after = account;
            }
        }
    }

    /// Changes a grant atomically. A grant that was encrypted with another key is treated as missing.
    async fn update<T>(
        &self,
        account: AccountId,
        change: impl Fn(&mut Grant) -> T,
    ) -> Result<T, Fault> {
        for _ in 0..ATTEMPTS {
            let stored = self.storage.oidc_grant_get(account).await;
            let stored = stored.map_err(Fault::new)?;
            let text = self.seal.open(&stored).unwrap_or_default();
            let old: Grant = serde_json::from_str(&text).unwrap_or_default();
            let mut new = old.clone();
            let result = change(&mut new);
            if new == old {
                return Ok(result);
            }
            let text = serde_json::to_string(&new).map_err(Fault::new)?;
            let sealed = self.seal.seal(&text);
            let swapped = self.storage.oidc_grant_swap(account, &stored, &sealed);
            if swapped.await.map_err(Fault::new)? {
                return Ok(result);
            }
        }
        Err(Fault::new(
            "cannot store the grant: the account keeps changing, or was removed",
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_is_final_after_an_hour_and_retried_for_a_week() {
        let mut grant = Grant {
            refresh_token: Some("token".to_owned()),
            ..Grant::default()
        };
        assert_eq!(grant.refused(1), GrantStatus::Refused);
        assert_eq!(grant.refused(OUTAGE_GRACE_SECONDS), GrantStatus::Refused);
        assert_eq!(
            grant.refused(1 + OUTAGE_GRACE_SECONDS),
            GrantStatus::Revoked
        );
        assert!(grant.refresh_token.is_some());
        assert_eq!(grant.refused(1 + RETRY_SECONDS), GrantStatus::Revoked);
        assert!(grant.refresh_token.is_none());
    }
}
