//! RFC 8725: checks a token that the provider has signed, and finds the account that its claims name.

use std::sync::Arc;
use std::time::Instant;

use eider_config::sources::OidcSettings;
use eider_xmpp::jid::BareJid;
use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::jwk::{Jwk, PublicKeyUse};
use jsonwebtoken::{DecodingKey, Header, Validation};
use serde_json::Value;

use super::Rejected;
use super::provider::{Provider, Published};

/// How far the provider's clock may differ from this server's.
const LEEWAY_SECONDS: u64 = 30;
/// OpenID Connect Core §2.
const SUBJECT_BYTES_MAX: usize = 255;

/// Checks the algorithm, signature, issuer, audience and lifetime of a token, and returns its claims.
pub async fn verify(
    provider: &Arc<Provider>,
    token: &str,
    audience: &str,
) -> Result<Value, Rejected> {
    let header = header(&provider.settings, token)?;
    let start = Instant::now();
    let mut published = provider.published().await.map_err(Rejected::Fault)?;
    if keys(&published, &header).is_empty() && published.fetched < start {
        // If the rate limit prevents a fetch, report a fault and not an invalid token, because the key may be new.
        let newer = provider.newer_than(Some(published.fetched)).await;
        published = newer.map_err(Rejected::Fault)?;
    }
    let mut rules = Validation::new(header.alg);
    rules.set_required_spec_claims(&["iss", "aud", "exp", "sub"]);
    rules.set_issuer(&[&provider.settings.issuer]);
    rules.set_audience(&[audience]);
    (rules.leeway, rules.validate_nbf) = (LEEWAY_SECONDS, true);
    let mut reason = "the provider has no such key".to_owned();
    for key in keys(&published, &header) {
        reason = match jsonwebtoken::decode::<Value>(token, &key, &rules) {
            Ok(data) => return Ok(data.claims),
            Err(error) => explain(error.kind()),
        };
    }
    Err(Rejected::Invalid(reason))
}

/// Reads the header. Keys and URLs in it are never used.
fn header(settings: &OidcSettings, token: &str) -> Result<Header, Rejected> {
    let header = jsonwebtoken::decode_header(token)
        .map_err(|_| Rejected::invalid("the token is not a signed JWT"))?;
    let mut allowed = settings.algorithms.iter();
    if !allowed.any(|one| one.as_str().parse().ok() == Some(header.alg)) {
        return Err(Rejected::invalid("the token's algorithm is not allowed"));
    }
    let kind = header.typ.as_deref().unwrap_or("jwt").to_ascii_lowercase();
    match (kind.trim_start_matches("application/"), &header.crit) {
        ("jwt" | "at+jwt", None) => Ok(header),
        _ => Err(Rejected::invalid("the token's type is not supported")),
    }
}

/// The published keys that may have signed a token with this header.
fn keys(published: &Published, header: &Header) -> Vec<DecodingKey> {
    let is_candidate = |key: &&Jwk| {
        let parameters = &key.common;
        (header.kid.is_none() || parameters.key_id == header.kid)
            && matches!(
                parameters.public_key_use,
                None | Some(PublicKeyUse::Signature)
            )
    };
    let candidates = published.keys.iter().filter(is_candidate);
    let usable = candidates.filter_map(|key| DecodingKey::from_jwk(key).ok());
    usable
        .filter(|key| key.family() == header.alg.family())
        .collect()
}

fn explain(error: &ErrorKind) -> String {
    match error {
        ErrorKind::ExpiredSignature => "the token has expired".to_owned(),
        ErrorKind::ImmatureSignature => "the token is not valid yet".to_owned(),
        ErrorKind::InvalidIssuer => "the token has another issuer".to_owned(),
        ErrorKind::InvalidAudience => "the token has another audience".to_owned(),
        ErrorKind::InvalidSignature => "the token's signature is wrong".to_owned(),
        ErrorKind::MissingRequiredClaim(name) => format!("the token has no `{name}` claim"),
        _ => "the token is malformed".to_owned(),
    }
}

/// The account that the claims name, and its subject.
pub fn identify(
    settings: &OidcSettings,
    host: &str,
    claims: &Value,
) -> Result<(BareJid, String), Rejected> {
    let claim = settings.name_claim.as_str();
    let refused = |problem: &str| Rejected::Invalid(format!("the claim `{claim}` {problem}"));
    let value = claims[claim].as_str();
    let value = value.ok_or_else(|| refused("is missing"))?;
    // Amazon Cognito sends this claim as a string instead of a boolean.
    let verified = &claims["email_verified"];
    if claim == "email" && *verified != true && *verified != "true" {
        return Err(refused("is not verified"));
    }
    let expected_domain = settings.name_domain.as_deref().unwrap_or(host);
    let name = match value.split_once('@') {
        Some((name, domain)) if domain.eq_ignore_ascii_case(expected_domain) => name,
        None if claim != "email" => value,
        _ => return Err(refused(&format!("is not an address at {expected_domain}"))),
    };
    let account =
        BareJid::new(Some(name), host).map_err(|_| refused("is not a valid user name"))?;
    // JID normalisation maps fullwidth letters and the like to ASCII, so two different users of the provider could get the same
    // account.
    if !name.is_ascii() && account.localpart().is_some_and(str::is_ascii) {
        return Err(refused("imitates another user name"));
    }
    let subject = claims["sub"].as_str().unwrap_or_default();
    if !(1..=SUBJECT_BYTES_MAX).contains(&subject.len()) || subject.contains('\0') {
        return Err(Rejected::invalid("the claim `sub` is not valid"));
    }
    Ok((account, subject.to_owned()))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn account(claim: &str, domain: Option<&str>, value: &str, verified: bool) -> Option<String> {
        let settings = OidcSettings {
            name_claim: claim.to_owned(),
            name_domain: domain.map(str::to_owned),
            ..OidcSettings::default()
        };
        let claims = json!({ "sub": "1", claim: value, "email_verified": verified });
        let (account, _) = identify(&settings, "chat.example", &claims).ok()?;
        Some(account.as_str().to_owned())
    }

    #[test]
    fn only_names_and_verified_addresses_of_the_own_domain_count() {
        let anna = Some("anna@chat.example".to_owned());
        assert_eq!(account("upn", None, "Anna", false), anna);
        assert_eq!(account("upn", None, "anna@Chat.example", false), anna);
        let mail = Some("mail.example");
        assert_eq!(account("email", mail, "anna@mail.example", true), anna);
        assert_eq!(account("email", mail, "anna@mail.example", false), None);
        for bad in ["anna", "anna@chat.example", "anna@x@mail.example"] {
            assert_eq!(account("email", mail, bad, true), None, "{bad}");
        }
        for bad in ["", "anna@other.example", "an na", "anna/x"] {
            assert_eq!(account("upn", None, bad, true), None, "{bad}");
        }
        assert_eq!(account("upn", None, "\u{ff41}nna", true), None);
        assert!(account("upn", None, "J\u{fc}rgen", true).is_some());
    }
}
