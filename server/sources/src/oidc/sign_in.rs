//! OpenID Connect Core §3.1: the authorization code flow of the web pages, with PKCE (RFC 7636).
//!
//! The browser visits the provider's login page, and returns with a one-time code, which this server redeems for tokens. The
//! signed *ID token* has *claims* about the user, such as the name and groups. The provider's *userinfo* endpoint can supply
//! more. The *refresh token* is stored as `Evidence`, with which the server later checks that the user may still log in.
//!
//! `Rejected::Fault` is a failure of the provider or its configuration. `Rejected::invalid` refuses only this sign-in.

use aws_lc_rs::digest::{SHA256, digest};
use aws_lc_rs::rand::SecureRandom;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use eider_base::random;
use serde::{Deserialize, Serialize};

use super::{AuthenticatedUser, Evidence, Logout, Oidc, Rejected, claims};
use crate::tokens::claim;

/// The secrets of one sign-in. The browser stores them, encrypted, until it returns from the provider.
#[derive(Serialize, Deserialize)]
pub struct PendingSignIn {
    /// The host whose provider is asked.
    pub host: String,
    /// The provider returns this with the code, which shows that this browser began the sign-in.
    pub state: String,
    /// The provider puts this into the ID token, so that a token from another sign-in cannot be used.
    nonce: String,
    /// The PKCE secret. The login URL has only its hash, and the code cannot be redeemed without it.
    verifier: String,
    /// The logout because of which the provider must authenticate the user again.
    pub logout: Option<Logout>,
}

/// The value of the parameter `prompt`.
fn prompt(issuer: &str, asks_consent: bool, follows_logout: bool) -> Option<&'static str> {
    // Google rejects `login`, and Microsoft Entra ID rejects a list.
    let asks_login = follows_logout && !issuer.starts_with("https://accounts.google.com");
    let accepts_list = !issuer.starts_with("https://login.microsoftonline.");
    match (asks_login, asks_consent) {
        (true, true) if accepts_list => Some("login consent"),
        (true, _) => Some("login"),
        (false, true) => Some("consent"),
        (false, false) => None,
    }
}

impl Oidc {
    /// Returns the URL of the provider's login page, which sends the browser back to `page`, and the secrets for
    /// `finish_sign_in`.
    pub async fn begin_sign_in(
        &self,
        page: &str,
        logout: Option<Logout>,
        source: &(dyn SecureRandom + Send + Sync),
    ) -> Result<(String, PendingSignIn), Rejected> {
        // The provider's published metadata has the addresses of its endpoints.
        let published = self
            .provider
            .issuer
            .published()
            .await
            .map_err(Rejected::Fault)?;
        let settings = &self.provider.settings;
        let pending = PendingSignIn {
            host: self.host.clone(),
            state: random::token::<16>(source),
            nonce: random::token::<16>(source),
            verifier: random::token::<32>(source),
            logout,
        };
        let prompt = prompt(&settings.issuer, settings.prompt_consent, logout.is_some());
        let challenge = URL_SAFE_NO_PAD.encode(digest(&SHA256, pending.verifier.as_bytes()));
        let query = form_urlencoded::Serializer::new(String::new())
            .append_pair("response_type", "code")
            .append_pair("client_id", &settings.client_id)
            .append_pair("redirect_uri", page)
            .append_pair("scope", &settings.scopes.join(" "))
            .append_pair("state", &pending.state)
            .append_pair("nonce", &pending.nonce)
            .append_pair("code_challenge", &challenge)
            .append_pair("code_challenge_method", "S256")
            // Google's replacement for the scope `offline_access`. Other providers ignore it (RFC 6749 §3.1).
            .append_pair("access_type", "offline")
            .extend_pairs(prompt.map(|value| ("prompt", value)))
            // Some providers know only one of `prompt=login` and `max_age`. The latter also requests the claim `auth_time`.
            .extend_pairs(logout.is_some().then_some(("max_age", "0")))
            .finish();
        let endpoint = published.endpoints.authorization_endpoint.as_deref();
        let endpoint = endpoint
            .ok_or_else(|| Rejected::Fault("the provider has no sign-in page".to_owned()))?;
        let separator = if endpoint.contains('?') { '&' } else { '?' };
        Ok((format!("{endpoint}{separator}{query}"), pending))
    }

    /// Redeems the code with which the browser has returned to `page`. `issuer` is the response's `iss` (RFC 9207), or empty.
    pub async fn finish_sign_in(
        &self,
        pending: &PendingSignIn,
        page: &str,
        code: &str,
        issuer: &str,
    ) -> Result<AuthenticatedUser, Rejected> {
        let (provider, settings) = (&self.provider, &self.provider.settings);
        if !issuer.is_empty() && issuer != settings.issuer {
            return Err(Rejected::invalid("the code is from another provider"));
        }
        let grant = [
            ("grant_type", "authorization_code"),
            ("code", code),
            ("redirect_uri", page),
            ("code_verifier", pending.verifier.as_str()),
        ];
        let tokens = provider.redeem(&grant).await.map_err(Rejected::Fault)?;
        let tokens = tokens.ok_or_else(|| Rejected::invalid("the provider refused the code"))?;
        let id_token = tokens.id_token.as_deref().unwrap_or_default();
        let claims = provider.verify(id_token, &settings.client_id).await?;
        // `azp` names the client to which the token was issued. Providers may leave it out.
        let party = claims["azp"].as_str().unwrap_or(&settings.client_id);
        if claims["nonce"] != pending.nonce.as_str() || party != settings.client_id {
            return Err(Rejected::invalid("the ID token is for another sign-in"));
        }
        if let Some(logout) = pending.logout {
            logout.check(&claims)?;
        }
        // Some providers put the user name (the claim that `name_claim` selects) or the groups only into the userinfo. It is
        // requested in any case, but a failure matters only if the ID token lacks something that is needed.
        let lacks_name = claim(&claims, &settings.name_claim).is_null();
        let is_needed = lacks_name || claims::lacks_groups(settings, &claims);
        let info = provider
            .user_info(&tokens, is_needed)
            .await
            .map_err(Rejected::Fault)?;
        let all = claims::merged(claims.clone(), &info)?;
        // Without a refresh token, the server could never notice that the provider has disabled the user, whose device passwords
        // would keep working. The failure is recorded, so that `eider check` can report it.
        let Some(token) = tokens.refresh_token else {
            let text =
                "the provider issued no refresh token; allow `offline_access` for this client";
            let failure = Err(Rejected::Fault(text.to_owned()));
            provider.usability.record(&failure);
            return failure;
        };
        // `userinfo_claim` notes whether the userinfo had the user name. Authelia still renews the token of a deleted user, and
        // only drops the name from the userinfo, so a later check must know whether to expect it.
        let evidence = Evidence::RefreshToken {
            token,
            userinfo_claim: claims::name_claim_in(settings, &info),
        };
        // The account's name comes from the ID token if that has one. All other details come from the merged claims.
        self.vouched(if lacks_name { &info } else { &claims }, &all, evidence)
    }
}
