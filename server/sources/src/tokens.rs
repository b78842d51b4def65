//! RFC 8725: checks a signed JSON Web Token, and finds the account that its claims name. The OpenID Connect and JWT sources
//! share this.

pub(crate) mod issuer;
pub(crate) mod keys;

use eider_xmpp::jid::BareJid;
use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::{Header, Validation, get_current_timestamp};
use serde_json::Value;

use self::keys::Key;

/// How far the issuer's clock may differ from this server's.
const LEEWAY_SECONDS: u64 = 30;
/// OpenID Connect Core §2.
const SUBJECT_BYTES_MAX: usize = 255;

/// Why a token or a sign-in was not accepted.
#[derive(Debug, thiserror::Error)]
pub enum Rejected {
    /// The token or sign-in is certainly not valid.
    #[error("{0}")]
    Invalid(String),
    /// The token or sign-in could not be checked.
    #[error("{0}")]
    Fault(String),
}

impl Rejected {
    pub(crate) fn invalid(reason: &str) -> Rejected {
        Rejected::Invalid(reason.to_owned())
    }
}

/// A token that has not been verified. Keys and URLs in its header are never used.
pub struct Token<'a> {
    text: &'a str,
    pub header: Header,
}

impl Token<'_> {
    /// Reads the header. Accepts only plain JWTs and access tokens (`at+jwt`, RFC 9068). A token with `crit` is refused, because
    /// it requires header extensions, and none is supported.
    pub fn parse(text: &str) -> Result<Token<'_>, Rejected> {
        let header = jsonwebtoken::decode_header(text)
            .map_err(|_| Rejected::invalid("the token is not a signed JWT"))?;
        let kind = header.typ.as_deref().unwrap_or("jwt").to_ascii_lowercase();
        match (kind.trim_start_matches("application/"), &header.crit) {
            ("jwt" | "at+jwt", None) => Ok(Token { text, header }),
            _ => Err(Rejected::invalid("the token's type is not supported")),
        }
    }

    /// Checks the signature, issuer, audience and lifetime, and returns the claims. The token must have one of the `audiences`,
    /// or no audience if that list is empty.
    pub fn verify<'k>(
        &self,
        keys: impl Iterator<Item = &'k Key>,
        issuer: Option<&str>,
        audiences: &[&str],
    ) -> Result<Value, Rejected> {
        let (mut rules, mut required) = (Validation::new(self.header.alg), vec!["exp"]);
        if let Some(issuer) = issuer {
            rules.set_issuer(&[issuer]);
            required.push("iss");
        }
        if !audiences.is_empty() {
            rules.set_audience(audiences);
            required.push("aud");
        }
        rules.set_required_spec_claims(&required);
        (rules.leeway, rules.validate_nbf) = (LEEWAY_SECONDS, true);
        let mut reason = "no key has the token's key id and algorithm";
        let family = self.header.alg.family();
        for key in
            keys.filter(|key| key.is_named_by(&self.header) && key.material.family() == family)
        {
            match jsonwebtoken::decode::<Value>(self.text, &key.material, &rules) {
                // A token with `cnf` is bound to a key (RFC 7800), and must not be accepted as a bearer token.
                Ok(data) if !data.claims["cnf"].is_null() => {
                    return Err(Rejected::invalid("the token is bound to a key"));
                }
                // The library reads every `exp` as seconds.
                Ok(data) if has_expired(&data.claims) => {
                    return Err(Rejected::Invalid(explain(&ErrorKind::ExpiredSignature)));
                }
                Ok(data) => return Ok(data.claims),
                Err(error) if matches!(error.kind(), ErrorKind::InvalidSignature) => {
                    reason = "the token's signature is wrong"
                }
                Err(error) => return Err(Rejected::Invalid(explain(error.kind()))),
            }
        }
        Err(Rejected::invalid(reason))
    }
}

fn has_expired(claims: &Value) -> bool {
    let earliest = get_current_timestamp().saturating_sub(LEEWAY_SECONDS) as f64;
    claims["exp"]
        .as_f64()
        .is_some_and(|end| crate::unix_seconds(end) < earliest)
}

fn explain(error: &ErrorKind) -> String {
    match error {
        ErrorKind::ExpiredSignature => "the token has expired".to_owned(),
        ErrorKind::ImmatureSignature => "the token is not valid yet".to_owned(),
        ErrorKind::InvalidIssuer => "the token has another issuer".to_owned(),
        ErrorKind::InvalidAudience => "the token has another audience".to_owned(),
        ErrorKind::MissingRequiredClaim(name) => format!("the token has no `{name}` claim"),
        _ => "the token is malformed".to_owned(),
    }
}

/// The claim with this name. If there is none, the name is read as a dotted path to a nested claim, as in `realm_access.roles`.
pub fn claim<'c>(claims: &'c Value, name: &str) -> &'c Value {
    claims
        .get(name)
        .unwrap_or_else(|| name.split('.').fold(claims, |outer, part| &outer[part]))
}

/// The values of a claim that is a list or a single value.
pub fn values(claim: &Value) -> Vec<String> {
    match claim {
        Value::Array(all) => all.iter().filter_map(text).collect(),
        Value::Bool(switch) => vec![switch.to_string()],
        one => Vec::from_iter(text(one)),
    }
}

/// A string or number claim as text. Many products have numbers as user ids.
fn text(claim: &Value) -> Option<String> {
    match claim {
        Value::String(text) => Some(text.clone()),
        Value::Number(number) => Some(number.to_string()),
        _ => None,
    }
}

/// The person's permanent id at the issuer.
pub fn subject(claims: &Value) -> Result<String, Rejected> {
    let is_valid = |id: &String| (1..=SUBJECT_BYTES_MAX).contains(&id.len()) && !id.contains('\0');
    text(&claims["sub"])
        .filter(is_valid)
        .ok_or_else(|| Rejected::invalid("the claim `sub` is missing or not valid"))
}

/// XEP-0106 §4.2: escapes the characters that a user name cannot contain. Every backslash is escaped too, so that two different
/// texts never get the same name.
fn escape(text: &str) -> String {
    let escaped = text.chars().map(|c| match c {
        ' ' | '"' | '&' | '\'' | '/' | ':' | '<' | '>' | '@' | '\\' => {
            format!("\\{:02x}", c as u32)
        }
        _ => c.to_string(),
    });
    escaped.collect()
}

/// The account of `host` that the claims name. With `escapes`, a value that is neither a user name nor an address at the expected
/// domain is escaped instead of refused.
pub fn identify(
    claims: &Value,
    name_claim: &str,
    name_domain: Option<&str>,
    host: &str,
    escapes: bool,
) -> Result<BareJid, Rejected> {
    let refused = |problem: &str| Rejected::Invalid(format!("the claim `{name_claim}` {problem}"));
    let value = text(claim(claims, name_claim)).ok_or_else(|| refused("is missing"))?;
    // Amazon Cognito sends this claim as a string instead of a boolean.
    let verified = &claims["email_verified"];
    if name_claim == "email" && *verified != true && *verified != "true" {
        return Err(refused("is not verified"));
    }
    let expected_domain = name_domain.unwrap_or(host);
    let name = match value.split_once('@') {
        Some((name, domain)) if domain.eq_ignore_ascii_case(expected_domain) => name,
        None if name_claim != "email" => value.as_str(),
        Some(_) if escapes => value.as_str(),
        _ => return Err(refused(&format!("is not an address at {expected_domain}"))),
    };
    let name = if escapes {
        escape(name)
    } else {
        name.to_owned()
    };
    let account =
        BareJid::new(Some(&name), host).map_err(|_| refused("is not a valid user name"))?;
    // JID normalisation maps fullwidth letters and the like to ASCII, so two different users of the provider could get the same
    // account.
    if !name.is_ascii() && account.localpart().is_some_and(str::is_ascii) {
        return Err(refused("imitates another user name"));
    }
    Ok(account)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn account(claim: &str, domain: Option<&str>, value: &str, verified: bool) -> Option<String> {
        let claims = json!({ "sub": "1", claim: value, "email_verified": verified });
        let account = identify(&claims, claim, domain, "chat.example", false).ok()?;
        Some(account.as_str().to_owned())
    }

    #[test]
    fn escaped_names_stay_distinct() {
        for (sub, name) in [
            ("anna", "anna"),
            ("anna@chat.example", "anna"),
            ("eu-west-1:42", r"eu-west-1\3a42"),
            ("anna@mail.example", r"anna\40mail.example"),
            (r"anna\40mail.example", r"anna\5c40mail.example"),
        ] {
            let account = identify(&json!({ "sub": sub }), "sub", None, "chat.example", true);
            assert_eq!(account.unwrap().localpart(), Some(name));
        }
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
