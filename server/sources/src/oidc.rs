//! An OpenID Connect provider as the source of a host's accounts.
//!
//! Eider never sends the provider a password. The provider authenticates ("vouches for") a user with a signed token, which
//! arrives on the account page (`sign_in.rs`) or from a client that logs in with OAUTHBEARER. All other clients use device
//! passwords, which the user generates on the account page.

mod claims;
mod grant;
mod logout;
mod provider;
mod sign_in;

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use eider_config::Host;
use eider_xmpp::jid::BareJid;
pub use grant::{GrantStatus, Grants, Recorded, ReplacedToken};
pub use logout::Logout;
use serde_json::Value;
pub use sign_in::PendingSignIn;

use self::provider::Provider;
pub use crate::tokens::Rejected;
use crate::{Checked, Fault, Found, Person, Source, Steps, tokens};

/// XEP-0493 §3: the scope for full access.
const FULL_ACCESS: &str = "xmpp:client:normal";

/// The token data from a login, which is stored to check later that the user is still allowed to log in.
pub enum Evidence {
    /// From a sign-in on the account page.
    RefreshToken {
        token: String,
        /// The setting `name_claim`, if the userinfo contained that claim. If the claim disappears later, the user was deleted.
        userinfo_claim: Option<String>,
    },
    /// From OAUTHBEARER.
    AccessToken {
        /// In Unix seconds; 0 if the token does not say.
        issued: i64,
        /// In Unix seconds.
        expires: i64,
    },
}

/// A user whom the provider has authenticated.
pub struct AuthenticatedUser {
    /// The account that the claims name.
    pub account: BareJid,
    /// The user's details. The `id` is the subject at the provider.
    pub person: Person,
    /// The token data to store, for checking later that the user may still log in.
    pub evidence: Evidence,
}

/// The provider of one host.
pub struct Oidc {
    host: String,
    provider: Arc<Provider>,
}

impl Oidc {
    /// Creates the source without contacting the provider.
    pub fn new(host: &Host) -> Result<Oidc, Fault> {
        let timeout = Duration::from_millis(host.source.timeout_ms.into());
        Ok(Oidc {
            host: host.name.clone(),
            provider: Arc::new(Provider::new(&host.source.oidc, timeout)?),
        })
    }

    /// The URL at which clients find out how to get a token.
    pub fn discovery_url(&self) -> String {
        self.provider.issuer.location.url()
    }

    /// Checks an access token (RFC 9068 §4).
    pub async fn bearer(&self, token: &str) -> Result<AuthenticatedUser, Rejected> {
        let audience = self.provider.settings.audience.as_deref();
        let audience = audience.ok_or_else(|| Rejected::invalid("no audience is configured"))?;
        let claims = self.provider.verify(token, audience).await?;
        // The narrower scopes of XEP-0493 §3.1 are not implemented, and must not give full access.
        let mut scopes = claims["scope"].as_str().unwrap_or_default().split(' ');
        if scopes
            .clone()
            .any(|scope| scope.starts_with("xmpp:account:"))
            && !scopes.any(|scope| scope == FULL_ACCESS)
        {
            return Err(Rejected::Invalid(format!(
                "the token lacks the scope {FULL_ACCESS}"
            )));
        }
        let time = |name: &str| claims[name].as_f64().map_or(0.0, crate::unix_seconds) as i64;
        let (issued, expires) = (time("iat"), time("exp"));
        let mut vouched =
            self.vouched(&claims, &claims, Evidence::AccessToken { issued, expires })?;
        // Leave the stored profile details unchanged, because access tokens usually omit them.
        vouched.person.details = None;
        Ok(vouched)
    }

    /// Builds the authenticated user. The account's name comes from the claims in `naming`, and the other details from `all`.
    fn vouched(
        &self,
        naming: &Value,
        all: &Value,
        evidence: Evidence,
    ) -> Result<AuthenticatedUser, Rejected> {
        let settings = &self.provider.settings;
        // With `false`, a claim that is not a valid user name is refused instead of escaped.
        let account = tokens::identify(
            naming,
            &settings.name_claim,
            settings.name_domain.as_deref(),
            &self.host,
            false,
        );
        let vouched = account.and_then(|account| {
            Ok(AuthenticatedUser {
                account,
                person: claims::person(settings, all)?,
                evidence,
            })
        });
        // Remember the outcome, so that `eider check` can report a provider none of whose users can log in.
        self.provider.usability.record(&vouched);
        vouched
    }
}

#[async_trait]
impl Source for Oidc {
    async fn check(&self, _: &str, _: &str, steps: &Steps) -> Result<Checked, Fault> {
        steps.note(|| "an OpenID Connect provider does not check passwords".to_owned());
        Ok(Checked::Wrong)
    }

    /// OpenID Connect has no lookup by name. For `eider user test`, which records steps, this probes the provider instead.
    async fn look_up(&self, _: &str, steps: &Steps) -> Result<Found, Fault> {
        if steps.is_recording() {
            self.probe(steps).await?;
        }
        Ok(Found::CannotTell)
    }

    /// Checks that the provider answers and accepts the client's secret. It must refuse a made-up refresh token.
    async fn probe(&self, steps: &Steps) -> Result<(), Fault> {
        steps.note(|| format!("reading {}", self.discovery_url()));
        let published = self.provider.issuer.published().await.map_err(Fault)?;
        steps.note(|| format!("the provider publishes {} keys", published.keys.len()));
        if !published.keys.iter().any(|key| {
            self.provider
                .algorithms()
                .any(|one| one.family() == key.material.family())
        }) {
            return Err(Fault::new(
                "none of the provider's keys is for one of `algorithms`",
            ));
        }
        // OAUTHBEARER needs only the keys.
        if published.endpoints.token_endpoint.is_none() && self.provider.settings.audience.is_some()
        {
            return Ok(());
        }
        let grant = [
            ("grant_type", "refresh_token"),
            ("refresh_token", "eider-probe"),
        ];
        if self.provider.redeem(&grant).await.map_err(Fault)?.is_some() {
            return Err(Fault::new("the provider accepts a made-up refresh token"));
        }
        steps.note(|| "it accepts the client, and refuses a made-up refresh token".to_owned());
        Ok(())
    }

    fn unusable(&self) -> Option<Fault> {
        self.provider.usability.problem()
    }

    fn oidc(&self) -> Option<&Oidc> {
        Some(self)
    }
}
