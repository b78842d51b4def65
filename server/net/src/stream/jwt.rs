//! Logins to a host whose source is `jwt`, with the token as the PLAIN password or by OAUTHBEARER.
//!
//! A token cannot be guessed, so the limits on wrong passwords neither count nor delay these logins.

use eider_base::metrics::LoginOutcome;
use eider_config::Host;
use eider_sources::jwt::Verdict;
use eider_xmpp::sasl::{Failure, Mechanism};

use super::authenticate::VerifiedLogin;
use super::negotiation::Negotiation;
use super::oauth::provider_unavailable;
use super::sasl::{Failed, Refusal};

impl Negotiation<'_> {
    /// Checks a token. `name` is the user name of PLAIN; OAUTHBEARER has none.
    pub(super) async fn jwt(
        &mut self,
        host: &Host,
        token: &str,
        name: Option<&str>,
        authzid: Option<&str>,
    ) -> Result<VerifiedLogin, Failed> {
        let mechanism = name.map_or(Mechanism::OAuthBearer, |_| Mechanism::Plain);
        let source = self.parts.accounts.sources().of(&host.name);
        let source =
            source.ok_or_else(|| provider_unavailable("a reload has removed the source"))?;
        let jwt = source
            .jwt()
            .map_err(|fault| provider_unavailable(&fault.0))?;
        let verdict = jwt.verify(token, name).await;
        let refusal = match verdict.map_err(|fault| provider_unavailable(&fault.0))? {
            Verdict::Valid(account, person)
                if host.is_from_source(account.localpart().unwrap_or_default()) =>
            {
                self.check_authzid(authzid, &account)?;
                // This login must not clear the failures of an account that was tried before.
                self.attempt = None;
                self.check(&account).wait_for_database().await?;
                let login = self.check(&account).vouched(&person).await?;
                return self.admit(account, mechanism, Some(login));
            }
            Verdict::Valid(..) => Refusal::malformed(Failure::NotAuthorized)
                .text("the name belongs to a local account"),
            Verdict::Expired => Refusal::new(Failure::CredentialsExpired, LoginOutcome::Forbidden)
                .text("the token has expired"),
            Verdict::Invalid(reason) => Refusal::malformed(Failure::NotAuthorized).text(reason),
        };
        if mechanism == Mechanism::OAuthBearer {
            // OAUTHBEARER reports an error in a challenge before it fails (RFC 7628 §3.2.2).
            self.challenge(br#"{"status":"invalid_token"}"#).await?;
        }
        Err(refusal.into())
    }
}
