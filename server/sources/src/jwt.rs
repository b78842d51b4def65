//! Accounts from a product's own JSON Web Tokens. A valid token is the only proof of a user, so nothing is looked up or polled.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use eider_config::Host;
use eider_config::sources::{AnyOf, JwtSettings};
use eider_xmpp::jid::BareJid;
use jsonwebtoken::dangerous::insecure_decode_claims;
use jsonwebtoken::{AlgorithmFamily, get_current_timestamp};
use serde_json::Value;

use crate::tokens::issuer::{Issuer, Location};
use crate::tokens::keys::Key;
use crate::tokens::{self, Rejected, Token};
use crate::usability::Usability;
use crate::{Checked, Fault, Found, Person, Source, Steps, unix_seconds};

/// The result of checking a token.
pub enum Verdict {
    /// The token logs this person in to this account.
    Valid(BareJid, Box<Person>),
    /// The client must get a new token.
    Expired,
    /// The reason, which the client may see.
    Invalid(String),
}

/// The keys and rules for the tokens of one host.
pub struct Jwt {
    host: String,
    settings: JwtSettings,
    /// The keys from the options `secret` and `keys`.
    listed: Vec<Key>,
    /// Fetches the keys that the issuer publishes, if `jwks_url` is set.
    issuer: Option<Arc<Issuer>>,
    /// Lets `eider check` report that no verified token so far has named a valid account.
    usability: Usability,
}

impl Jwt {
    pub(crate) fn open(host: &Host) -> Result<Jwt, Fault> {
        let (settings, mut listed) = (&host.source.jwt, Vec::new());
        if let Some(secret) = &settings.secret {
            listed.push(Key::from_secret(secret.reveal())?);
        }
        if let Some(keys) = &settings.keys {
            listed.extend(Key::listed(keys.reveal())?);
        }
        let timeout = Duration::from_millis(host.source.timeout_ms.into());
        let location = settings.jwks_url.clone().map(Location::KeySet);
        let issuer =
            location.map(|location| Issuer::new(location, settings.ca_file.as_deref(), timeout));
        Ok(Jwt {
            host: host.name.clone(),
            settings: settings.clone(),
            listed,
            issuer: issuer.transpose()?,
            usability: Usability::default(),
        })
    }

    /// Checks a token. `name` is the user name that the client sent with it, if any.
    pub async fn verify(&self, token: &str, name: Option<&str>) -> Result<Verdict, Fault> {
        let rejected = match self
            .claims(token)
            .await
            .and_then(|claims| self.admit(&claims, name))
        {
            Ok(verdict) => return Ok(verdict),
            Err(rejected) => rejected,
        };
        // The token is rejected either way, so its unverified claims can safely select the error. An expired token's key may have
        // been withdrawn, and another issuer's key is unknown. Neither case should look like an outage.
        let claims: Value = insecure_decode_claims(token).unwrap_or_default();
        let is_expired = claims["exp"]
            .as_f64()
            .is_some_and(|end| unix_seconds(end) <= get_current_timestamp() as f64);
        match rejected {
            _ if is_expired => Ok(Verdict::Expired),
            Rejected::Invalid(reason) => Ok(Verdict::Invalid(reason)),
            Rejected::Fault(_) if claims["iss"].as_str() != self.settings.issuer.as_deref() => {
                Ok(Verdict::Invalid("the token has another issuer".to_owned()))
            }
            Rejected::Fault(reason) => Err(Fault(reason)),
        }
    }

    /// Verifies a token with the configured keys or the issuer's published keys, and returns its claims.
    async fn claims(&self, token: &str) -> Result<Value, Rejected> {
        let token = Token::parse(token)?;
        // An HMAC key is a shared secret, so it is never looked for among the published keys.
        let published = match &self.issuer {
            Some(issuer) if token.header.alg.family() != AlgorithmFamily::Hmac => Some(
                issuer
                    .published_for(&token.header)
                    .await
                    .map_err(Rejected::Fault)?,
            ),
            _ => None,
        };
        let keys = published
            .as_ref()
            .map_or(&self.listed, |published| &published.keys);
        let keys = keys.iter().filter(|key| key.allows(token.header.alg));
        let audiences = self.settings.audience.iter().flat_map(AnyOf::values);
        let audiences = Vec::from_iter(audiences.map(String::as_str));
        token.verify(keys, self.settings.issuer.as_deref(), &audiences)
    }

    /// Checks the required claims of a verified token, and finds its account. If the client sent a `name`, it must match.
    fn admit(&self, claims: &Value, name: Option<&str>) -> Result<Verdict, Rejected> {
        let settings = &self.settings;
        for (claim, accepted) in &settings.required_claims {
            let values = tokens::values(tokens::claim(claims, claim));
            if !values.iter().any(|value| accepted.values().contains(value)) {
                return Err(Rejected::Invalid(format!(
                    "the claim `{claim}` lacks the required value"
                )));
            }
        }
        let account = tokens::identify(
            claims,
            &settings.name_claim,
            settings.name_domain.as_deref(),
            &self.host,
            settings.escape_names,
        );
        self.usability.record(&account);
        let account = account?;
        if name.is_some() && name != account.localpart() {
            return Err(Rejected::Invalid(format!("the token is for {account}")));
        }
        let person = Person {
            issued_at: claims["iat"].as_f64().map(|time| unix_seconds(time) as i64),
            id: claims
                .get("sub")
                .map(|_| tokens::subject(claims))
                .transpose()?,
            ..Person::named(tokens::claim(claims, &settings.display_name_claim).as_str())
        };
        Ok(Verdict::Valid(account, Box::new(person)))
    }
}

#[async_trait]
impl Source for Jwt {
    async fn check(&self, name: &str, token: &str, steps: &Steps) -> Result<Checked, Fault> {
        Ok(match self.verify(token, Some(name)).await? {
            Verdict::Valid(_, person) => Checked::Right(*person),
            Verdict::Expired => Checked::Expired,
            Verdict::Invalid(reason) => {
                steps.note(|| reason);
                Checked::Wrong
            }
        })
    }

    async fn look_up(&self, _: &str, _: &Steps) -> Result<Found, Fault> {
        Ok(Found::CannotTell)
    }

    async fn probe(&self, _: &Steps) -> Result<(), Fault> {
        match &self.issuer {
            Some(issuer) => issuer.published().await.map(drop).map_err(Fault),
            None => Ok(()),
        }
    }

    fn unusable(&self) -> Option<Fault> {
        self.usability.problem()
    }

    fn jwt(&self) -> Option<&Jwt> {
        Some(self)
    }
}
