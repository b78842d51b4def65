//! Requests to the provider's token and userinfo endpoints.

use std::sync::Arc;
use std::time::Duration;

use axum::http::{Request, header};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use eider_config::sources::OidcSettings;
use http_body_util::Full;
use jsonwebtoken::Algorithm;
use serde::Deserialize;
use serde_json::Value;

use super::claims;
use crate::tokens::issuer::{Endpoints, Issuer, Location};
use crate::tokens::{Rejected, Token};
use crate::usability::Usability;
use crate::{Fault, Person};

/// RFC 6749 §5.1. An error response (§5.2) has only `error` and its description.
#[derive(Deserialize)]
pub struct Tokens {
    pub access_token: Option<String>,
    pub id_token: Option<String>,
    pub refresh_token: Option<String>,
    error: Option<String>,
    error_description: Option<String>,
}

/// Dex keeps one refresh token for each user and client, so a sign-in deletes the previous one. Its refusal then has this text.
const DEX_UNKNOWN_TOKEN: &str = "has already been claimed by another client";

/// A clear answer of the token endpoint.
pub enum Redeemed {
    Tokens(Tokens),
    Refused,
    /// A refusal that may mean only that the user has signed in again.
    Superseded,
}

/// What the claims in renewed tokens say.
pub struct Renewal {
    /// `None` if the provider sent no claims.
    pub person: Option<Person>,
    /// The setting `name_claim`, if the userinfo contains that claim. The next renewal checks that it still does.
    pub userinfo_claim: Option<String>,
}

/// The client for one provider. Errors are messages for the log.
pub struct Provider {
    pub settings: OidcSettings,
    pub issuer: Arc<Issuer>,
    /// Whether any user has been able to log in, for `eider check`.
    pub(super) usability: Usability,
}

impl Provider {
    pub fn new(settings: &OidcSettings, timeout: Duration) -> Result<Provider, Fault> {
        let location = Location::Discovery(settings.issuer.clone());
        Ok(Provider {
            settings: settings.clone(),
            issuer: Issuer::new(location, settings.ca_file.as_deref(), timeout)?,
            usability: Usability::default(),
        })
    }

    pub fn algorithms(&self) -> impl Iterator<Item = Algorithm> {
        self.settings
            .algorithms
            .iter()
            .filter_map(|one| one.as_str().parse::<Algorithm>().ok())
    }

    /// Checks the algorithm, signature, issuer, audience and lifetime of a token, and returns its claims.
    pub async fn verify(&self, token: &str, audience: &str) -> Result<Value, Rejected> {
        let token = Token::parse(token)?;
        if !self.algorithms().any(|one| one == token.header.alg) {
            return Err(Rejected::invalid("the token's algorithm is not allowed"));
        }
        let published = self
            .issuer
            .published_for(&token.header)
            .await
            .map_err(Rejected::Fault)?;
        token.verify(
            published.keys.iter(),
            Some(&self.settings.issuer),
            &[audience],
        )
    }

    /// The claims from the userinfo endpoint. Null if there is none, or if it fails and is not needed.
    pub async fn user_info(&self, tokens: &Tokens, is_needed: bool) -> Result<Value, String> {
        let published = self.issuer.published().await?;
        let Some(url) = &published.endpoints.userinfo_endpoint else {
            return Ok(Value::Null);
        };
        match self
            .issuer
            .get::<Value>(url, tokens.access_token.as_deref())
            .await
        {
            Err(_) if !is_needed => Ok(Value::Null),
            info => info,
        }
    }

    /// Reads the claims of renewed tokens. `None` if they show that the person may no longer log in. `userinfo_claim` is the
    /// value from the previous sign-in or renewal.
    pub async fn renewal(
        &self,
        tokens: &Tokens,
        userinfo_claim: Option<&str>,
    ) -> Result<Option<Renewal>, Fault> {
        let settings = &self.settings;
        let mut token = Value::Null;
        if let Some(text) = &tokens.id_token {
            token = self
                .verify(text, &settings.client_id)
                .await
                .map_err(Fault::new)?;
        }
        // Authelia still renews the token of a deleted user, and only drops the name from the userinfo. So the userinfo is
        // needed if it had the name before, or if an option depends on groups that the ID token lacks.
        let had_name = userinfo_claim == Some(settings.name_claim.as_str());
        let is_needed = had_name || claims::lacks_groups(settings, &token);
        let info = self.user_info(tokens, is_needed).await.map_err(Fault)?;
        let userinfo_claim = claims::name_claim_in(settings, &info);
        if had_name && userinfo_claim.is_none() {
            return Ok(None);
        }
        let all = claims::merged(token, &info).map_err(Fault::new)?;
        // Without any claims, the renewal alone counts, unless claims are needed. The person is refused if the claims are
        // invalid, for example because they have left `login_group`.
        let person = (is_needed || !all.is_null())
            .then(|| claims::person(settings, &all))
            .transpose();
        self.usability.record(&person);
        match person {
            Ok(person) => Ok(Some(Renewal {
                person,
                userinfo_claim,
            })),
            Err(Rejected::Invalid(_)) => Ok(None),
            Err(Rejected::Fault(reason)) => Err(Fault(reason)),
        }
    }

    /// Redeems a code or a refresh token. Returns `None` only for the provider's clear refusal.
    pub async fn redeem(&self, grant: &[(&str, &str)]) -> Result<Option<Tokens>, String> {
        Ok(match self.request_tokens(grant).await? {
            Redeemed::Tokens(tokens) => Some(tokens),
            Redeemed::Refused | Redeemed::Superseded => None,
        })
    }

    /// Like [`Provider::redeem`], with the kind of a refusal.
    pub async fn request_tokens(&self, grant: &[(&str, &str)]) -> Result<Redeemed, String> {
        let published = self.issuer.published().await?;
        let request = self.token_request(&published.endpoints, grant)?;
        let response = self.issuer.client.ask(request).await?;
        let status = response.status();
        let tokens = serde_json::from_slice::<Tokens>(response.body()).ok();
        let error = tokens.as_ref().and_then(|tokens| tokens.error.clone());
        let description = tokens.as_ref().and_then(|t| t.error_description.as_deref());
        let refusal = if description.is_some_and(|text| text.contains(DEX_UNKNOWN_TOKEN)) {
            Redeemed::Superseded
        } else {
            Redeemed::Refused
        };
        match (tokens, error.as_deref()) {
            (Some(tokens), None) if status.is_success() && tokens.access_token.is_some() => {
                Ok(Redeemed::Tokens(tokens))
            }
            // RFC 6749 §5.2 prescribes 400, but some providers answer 401 or 403.
            (_, Some("invalid_grant")) if matches!(status.as_u16(), 400 | 401 | 403) => Ok(refusal),
            // Dex and Kanidm refuse a refresh token in this way.
            (_, Some("invalid_request"))
                if status.as_u16() == 400 && grant.contains(&("grant_type", "refresh_token")) =>
            {
                Ok(refusal)
            }
            (_, error) => Err(format!(
                "the token endpoint answered {status} with {:?}",
                error.unwrap_or("no token")
            )),
        }
    }

    /// RFC 6749 §2.3.1: the secret goes in the `Authorization` header, unless the provider does not support that.
    fn token_request(
        &self,
        endpoints: &Endpoints,
        grant: &[(&str, &str)],
    ) -> Result<Request<Full<Bytes>>, String> {
        let mut form = form_urlencoded::Serializer::new(String::new());
        form.extend_pairs(grant);
        let url = endpoints.token_endpoint.as_deref();
        let mut request = Request::post(url.ok_or("the provider has no token endpoint")?)
            .header(header::ACCEPT, "application/json")
            .header(header::CONTENT_TYPE, "application/x-www-form-urlencoded")
            .header(header::USER_AGENT, "Eider");
        let methods = &endpoints.token_endpoint_auth_methods_supported;
        let has_basic = methods.is_empty() || methods.iter().any(|m| m == "client_secret_basic");
        let id = self.settings.client_id.as_str();
        match self.settings.client_secret.as_ref().map(|s| s.reveal()) {
            Some(secret) if has_basic => {
                let encode =
                    |text: &str| form_urlencoded::byte_serialize(text.as_bytes()).collect();
                let pair: [String; 2] = [encode(id), encode(secret)];
                let value = format!("Basic {}", STANDARD.encode(pair.join(":")));
                request = request.header(header::AUTHORIZATION, value);
            }
            secret => {
                form.append_pair("client_id", id);
                form.extend_pairs(secret.map(|secret| ("client_secret", secret)));
            }
        }
        let body = Full::new(Bytes::from(form.finish()));
        request.body(body).map_err(|error| error.to_string())
    }
}
