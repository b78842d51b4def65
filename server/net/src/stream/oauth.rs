//! RFC 7628 and XEP-0493: OAUTHBEARER, the login with an access token from the host's OpenID Connect provider.

use eider_base::metrics::LoginOutcome;
use eider_config::Host;
use eider_config::sources::SourceKind;
use eider_sources::oidc::{AuthenticatedUser, Recorded, Rejected};
use eider_storage::{AccountId, LoginRecord};
use eider_xmpp::sasl::{Failure, Mechanism, OAuthBearer};
use serde_json::json;

use super::authenticate::VerifiedLogin;
use super::check::LoginCheck;
use super::negotiation::Negotiation;
use super::sasl::{Failed, Refusal};

impl Negotiation<'_> {
    /// Checks an access token. It cannot be guessed, so a failure does not count as a wrong password.
    pub(super) async fn bearer(
        &mut self,
        host: &Host,
        message: &[u8],
    ) -> Result<VerifiedLogin, Failed> {
        let OAuthBearer { authzid, token } =
            OAuthBearer::parse(message).map_err(Refusal::malformed)?;
        if host.source.kind == Some(SourceKind::Jwt) {
            return self.jwt(host, token, None, authzid.as_deref()).await;
        }
        let source = self.parts.accounts.sources().of(&host.name);
        let oidc = source.as_ref().and_then(|source| source.oidc());
        let oidc = oidc.ok_or_else(|| provider_unavailable("the source cannot be opened"))?;
        let vouched = match oidc.bearer(token).await {
            Ok(vouched) => vouched,
            Err(Rejected::Fault(reason)) => return Err(provider_unavailable(&reason).into()),
            // Report the error in a challenge (RFC 7628 §3.2.2). This is also how a client without a token finds the provider.
            Err(Rejected::Invalid(reason)) => {
                let url = oidc.discovery_url();
                let error = json!({ "status": "invalid_token", "openid-configuration": url });
                self.challenge(error.to_string().as_bytes()).await?;
                let refusal = Refusal::malformed(Failure::NotAuthorized);
                return Err(refusal.text(reason).into());
            }
        };
        let account = vouched.account.clone();
        self.check_authzid(authzid.as_deref(), &account)?;
        // This login must not clear the failures of an account that was tried before.
        self.attempt = None;
        self.check(&account).wait_for_database().await?;
        let login = self.check(&account).provider_login(&vouched).await?;
        self.admit(account, Mechanism::OAuthBearer, Some(login))
    }
}

/// The refusal if the token cannot be checked. The reason is only logged, because it may name internal addresses.
pub(super) fn provider_unavailable(reason: &str) -> Refusal {
    tracing::info!(reason, "cannot check an access token");
    Refusal::new(Failure::TemporaryAuthFailure, LoginOutcome::Unavailable)
        .text("the server cannot check the token now, try again later")
}

impl LoginCheck<'_> {
    /// Returns the account of a person whom the provider has authenticated, and creates it if necessary. Also stores the login's
    /// *evidence* in `grants`: the token data with which the server later checks that the provider still accepts this person.
    pub(super) async fn provider_login(
        &mut self,
        vouched: &AuthenticatedUser,
    ) -> Result<LoginRecord, Refusal> {
        let account = self.account;
        let refused = |text: &str| {
            let refusal = Refusal::new(Failure::AccountDisabled, LoginOutcome::Forbidden);
            refusal.text(text).account(account)
        };
        if self.source()?.is_none() {
            return Err(refused("the name belongs to a local account"));
        }
        let subject = vouched.person.id.as_deref();
        let known = self.look_up().await?;
        let existing = known.filter(|login| login.status.subject.as_deref() == subject);
        // A token is outdated if it is older than the provider's last refusal of this person. `vouched` enables a disabled
        // account, which such a token must not do. So for an existing account, record the evidence first, which rejects that
        // token.
        if let Some(login) = &existing
            && !self.record_evidence(login.id, vouched).await?
        {
            return Err(refused("the account is disabled"));
        }
        let login = self.vouched(&vouched.person).await?;
        if existing.is_none() {
            self.record_evidence(login.id, vouched).await?;
        }
        Ok(login)
    }

    /// Stores a login's evidence, and pauses the earlier logins if the provider has ended them. Returns false if the evidence is
    /// outdated.
    async fn record_evidence(
        &mut self,
        id: AccountId,
        vouched: &AuthenticatedUser,
    ) -> Result<bool, Refusal> {
        let grants = self.parts.keys.grants(&self.parts.storage);
        let recorded = grants.record(id, &vouched.evidence).await;
        match recorded.map_err(|fault| self.outage(&fault))? {
            Recorded::Outdated => return Ok(false),
            Recorded::Current => {}
            Recorded::Replaced(token) => {
                let accounts = &self.parts.accounts;
                let checked = accounts.check_earlier_logins(self.account, id, token).await;
                checked.map_err(|fault| self.outage(&fault))?;
            }
        }
        Ok(true)
    }
}
