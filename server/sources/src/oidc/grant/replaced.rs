//! Finds out whether the provider had ended a user's sessions before her latest login.
//!
//! A login replaces the stored refresh token, and with it the only sign that, for example, a stolen password was reset. The
//! grant therefore keeps the replaced token until the provider has answered for it. The login itself asks first. After an outage
//! or a crash, the periodic check does.

use eider_base::tasks::run_to_completion;
use eider_storage::AccountId;
use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};

use super::{CLAIM_SECONDS, Grant, Grants, RETRY_SECONDS, now};
use crate::Fault;
use crate::oidc::Oidc;
use crate::oidc::provider::{Provider, Redeemed};

/// The refresh token that a login has replaced. Times are in Unix seconds.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Replaced {
    /// `None` once the provider has refused it.
    token: Option<String>,
    at: i64,
    claimed_until: i64,
}

/// The exclusive right to check an account's replaced refresh token.
pub struct ReplacedToken(Option<String>);

impl Grant {
    /// Keeps a token that a sign-in replaces. One that is kept already stays, because it is older and so tells about more.
    pub(super) fn keep_replaced(&mut self, token: String, now: i64) {
        self.replaced.get_or_insert(Replaced {
            token: Some(token),
            at: now,
            // A check may be redeeming it at this moment.
            claimed_until: self.claimed_until,
        });
    }

    /// Records that the provider had ended the user's sessions at this time, and that her earlier logins have yet to be paused.
    pub(super) fn keep_refusal(&mut self, at: i64, now: i64) -> ReplacedToken {
        self.revoked_at = self.revoked_at.max(at);
        self.replaced = Some(Replaced {
            token: None,
            at,
            claimed_until: now + CLAIM_SECONDS,
        });
        ReplacedToken(None)
    }

    pub(super) fn has_pending_refusal(&self) -> bool {
        let replaced = self.replaced.as_ref();
        replaced.is_some_and(|replaced| replaced.token.is_none())
    }

    pub(super) fn claim_replaced(&mut self, now: i64) -> Option<ReplacedToken> {
        let replaced = self.replaced.as_mut()?;
        if now < replaced.claimed_until {
            return None;
        }
        replaced.claimed_until = now + CLAIM_SECONDS;
        Some(ReplacedToken(replaced.token.clone()))
    }

    /// Ends the claim on `token`, if it is the replaced one. `current` is what the provider has rotated it to.
    pub(super) fn release_replaced(&mut self, token: &str, current: &str) {
        if let Some(replaced) = &mut self.replaced
            && replaced.token.as_deref() == Some(token)
        {
            (replaced.token, replaced.claimed_until) = (Some(current.to_owned()), 0);
        }
    }

    /// Records the provider's answer for the replaced token, and returns whether it was a refusal. `None` is an outage.
    fn conclude_replaced(&mut self, token: &str, answer: Option<&Redeemed>, now: i64) -> bool {
        let at = match &self.replaced {
            Some(replaced) if replaced.token.as_deref() == Some(token) => replaced.at,
            _ => return false,
        };
        match answer {
            Some(Redeemed::Refused) => _ = self.keep_refusal(at, now),
            None if now - at < RETRY_SECONDS => self.release_replaced(token, token),
            Some(Redeemed::Tokens(_) | Redeemed::Superseded) | None => self.replaced = None,
        }
        self.has_pending_refusal()
    }
}

impl Grants {
    /// Takes over the check of a replaced token that no login has completed.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn claim_replaced(&self, account: AccountId) -> Result<Option<ReplacedToken>, Fault> {
        self.update(account, |grant| grant.claim_replaced(now()))
            .await
    }

    /// Whether the provider refuses the replaced token; false during an outage. If it does, pause the earlier logins, and then
    /// call [`Grants::forget_refusal`]. This continues even if the caller is cancelled, because a provider may accept a token
    /// only once.
    ///
    /// # Errors
    /// If the database fails.
    pub fn is_refused<'a>(
        &'a self,
        oidc: &'a Oidc,
        account: AccountId,
        replaced: ReplacedToken,
    ) -> BoxFuture<'a, Result<bool, Fault>> {
        Box::pin(async move {
            let ReplacedToken(Some(token)) = replaced else {
                return Ok(true);
            };
            let (this, provider) = (self.clone(), oidc.provider.clone());
            run_to_completion(async move { this.redeem_replaced(&provider, account, &token).await })
                .await
        })
    }

    async fn redeem_replaced(
        &self,
        provider: &Provider,
        account: AccountId,
        token: &str,
    ) -> Result<bool, Fault> {
        let request = [("grant_type", "refresh_token"), ("refresh_token", token)];
        let answer = provider.request_tokens(&request).await;
        if let Err(reason) = &answer {
            tracing::info!(reason, "cannot check a replaced refresh token; will retry");
        }
        let answer = answer.ok();
        let conclude = |grant: &mut Grant| grant.conclude_replaced(token, answer.as_ref(), now());
        self.update(account, conclude).await
    }

    /// Records that the logins from before a refusal are paused.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn forget_refusal(&self, account: AccountId) -> Result<(), Fault> {
        let forget = |grant: &mut Grant| {
            grant.replaced.take_if(|replaced| replaced.token.is_none());
        };
        self.update(account, forget).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn claimed(grant: &mut Grant, now: i64) -> Option<Option<String>> {
        grant.claim_replaced(now).map(|claim| claim.0)
    }

    #[test]
    fn a_token_that_a_check_is_redeeming_is_not_used_twice() {
        let mut grant = Grant {
            claimed_until: 100,
            ..Grant::default()
        };
        grant.keep_replaced("first".to_owned(), 1);
        assert_eq!(claimed(&mut grant, 2), None);
        grant.release_replaced("first", "rotated");
        assert_eq!(claimed(&mut grant, 3), Some(Some("rotated".to_owned())));
        assert_eq!(claimed(&mut grant, 4), None);
    }

    #[test]
    fn an_outage_is_retried_for_a_week_and_a_refusal_outlasts_a_crash() {
        let mut grant = Grant::default();
        grant.keep_replaced("token".to_owned(), 1);
        assert!(!grant.conclude_replaced("token", None, RETRY_SECONDS));

        let mut refused = grant.clone();
        assert!(refused.conclude_replaced("token", Some(&Redeemed::Refused), 2));
        assert_eq!(claimed(&mut refused, 2 + CLAIM_SECONDS), Some(None));

        assert!(!grant.conclude_replaced("token", None, 1 + RETRY_SECONDS));
        assert!(grant.replaced.is_none());
    }
}
