//! XEP-0484: FAST, the login with a token.
//!
//! Tokens are not stored. Each is an HMAC, under a key outside the database, of its client, its mechanism, its expiry and a
//! fingerprint of the account's password keys. A stolen backup therefore contains no token, and a password change ends them all.

use aws_lc_rs::hmac;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use eider_config::Host;
use eider_config::sources::SourceKind;
use eider_storage::{AccountId, ClientRecord, LoginRecord, Timestamp};
use eider_xmpp::element::Element;
use eider_xmpp::jid::BareJid;
use eider_xmpp::sasl::{BindingKind, Failure, Mechanism, TokenProof};
use eider_xmpp::{boolean, ns};

use super::authenticate::VerifiedLogin;
use super::check::unavailable;
use super::client_record::UserAgent;
use super::device_password::has_device_password;
use super::features::Offer;
use super::fingerprint::is_same_password;
use super::negotiation::Negotiation;
use super::sasl::{Failed, Refusal};

const TAG_BITS: u32 = u16::BITS;

/// Whether a stored result of [`TokenKey::password_tag`] is of another password than `tags`, which has one for each key. `None` if
/// they cannot be compared.
pub(super) fn is_other_password(stored: Option<i64>, tags: &[i64]) -> Option<bool> {
    let stored = stored?;
    let is_comparable = tags.iter().any(|tag| tag >> TAG_BITS == stored >> TAG_BITS);
    is_comparable.then_some(!tags.contains(&stored))
}

/// The key from which tokens are derived.
pub(super) struct TokenKey(hmac::Key);

impl TokenKey {
    /// Derives the key from a secret, which may have other uses.
    pub(super) fn new(secret: &[u8]) -> TokenKey {
        let key = hmac::sign(
            &hmac::Key::new(hmac::HMAC_SHA256, secret),
            b"eider FAST tokens",
        );
        TokenKey(hmac::Key::new(hmac::HMAC_SHA256, key.as_ref()))
    }

    /// Tells two passwords of an account apart, except once in 65,536 times. Too many passwords share a tag for it to reveal one.
    pub(super) fn password_tag(&self, account: &BareJid, password: &str) -> i64 {
        let bits = |text: String| {
            let mac = hmac::sign(&self.0, text.as_bytes());
            i64::from(u16::from_be_bytes([mac.as_ref()[0], mac.as_ref()[1]]))
        };
        // The upper half identifies this key, because another key changes the tag of the same password.
        (bits("password tags".to_owned()) << TAG_BITS)
            | bits(format!("password of {account} {password}"))
    }

    /// The token of a client for one mechanism.
    pub(super) fn token(
        &self,
        account: AccountId,
        client: &ClientRecord,
        mechanism: Mechanism,
        expiry: Timestamp,
    ) -> String {
        let mut mac = hmac::Context::with_key(&self.0);
        for number in [
            account.0,
            client.first_seen.0,
            client.keys_fingerprint,
            expiry.0,
        ] {
            mac.update(&number.to_be_bytes());
        }
        // The id has a fixed length, so the boundary between these two is unambiguous.
        mac.update(mechanism.as_str().as_bytes());
        mac.update(client.id.as_bytes());
        URL_SAFE_NO_PAD.encode(mac.sign())
    }
}

/// Whether a client's tokens were issued under the account's current password, or under one of its device passwords, whose id
/// then serves as the fingerprint.
pub(super) fn is_current(client: &ClientRecord, login: &LoginRecord) -> bool {
    is_same_password(login, client.keys_fingerprint)
        || has_device_password(login, client.keys_fingerprint)
}

/// The parts of a SASL2 login request that affect tokens.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct TokenOptions {
    /// The mechanism for which the client requests a new token.
    pub request: Option<Mechanism>,
    /// Whether to invalidate the token that this login uses.
    pub invalidate: bool,
    /// Whether the client also asks to resume a session.
    pub resume: bool,
}

impl TokenOptions {
    /// Reads `<authenticate/>`. A request for a mechanism that is not offered is ignored.
    pub fn of(request: &Element, offer: &Offer) -> TokenOptions {
        let attr = |child, name| request.child(child, ns::FAST)?.attr(name);
        let mechanism = attr("request-token", "mechanism").and_then(Mechanism::from_name);
        TokenOptions {
            request: mechanism.filter(|mechanism| offer.tokens.contains(mechanism)),
            invalidate: boolean::is_true(attr("fast", "invalidate")),
            resume: request.has("resume", ns::SM),
        }
    }
}

/// The token with which a client has logged in.
pub(super) struct UsedToken {
    pub client: ClientRecord,
    pub expiry: Timestamp,
    /// Whether it is derived from another secret than new tokens are.
    pub has_old_key: bool,
}

/// A token that a client's proof matches.
struct ProvedToken {
    expiry: Timestamp,
    has_old_key: bool,
    /// The server's own proof.
    answer: Vec<u8>,
}

/// The refusal for every token that is not valid. It does not reveal whether the account exists.
pub(super) fn expired(account: &BareJid) -> Refusal {
    let refusal = Refusal::malformed(Failure::CredentialsExpired);
    refusal
        .text("the token is no longer valid; log in with the password")
        .account(account)
}

impl Negotiation<'_> {
    /// Checks a token, and returns the login, the token and the server's proof. A token cannot be guessed, so a failure does not
    /// count as a wrong password.
    pub(super) async fn token(
        &mut self,
        host: &Host,
        binding: Option<BindingKind>,
        agent: Option<&UserAgent>,
        message: &[u8],
    ) -> Result<(VerifiedLogin, UsedToken, Vec<u8>), Failed> {
        let proof = TokenProof::parse(message).map_err(Refusal::malformed)?;
        let account = BareJid::new(Some(proof.username), &host.name)
            .map_err(|_| Refusal::malformed(Failure::NotAuthorized))?;
        let agent = agent.ok_or_else(|| {
            Refusal::malformed(Failure::MalformedRequest)
                .text("a login with a token needs a <user-agent/> with an id")
        })?;
        self.check(&account).wait_for_database().await?;
        let login = self.check(&account).look_up().await?;
        // Query the client for an unknown account too, so that timing does not reveal which accounts exist.
        let owner = login.as_ref().map_or(AccountId(0), |login| login.id);
        let (storage, id) = (&self.parts.storage, agent.client_id(&account));
        let client = storage.client_get(owner, &id).await;
        let client = client.map_err(|error| unavailable(&error, &account))?;
        if client.is_none() {
            let logout = storage.client_logout_get(&id).await;
            let logout = logout.map_err(|error| unavailable(&error, &account))?;
            // Only a token that was current at the logout counts, because the device may have logged in again since.
            let mut refusal = expired(&account);
            refusal.is_logged_out = logout.is_some_and(|logout| {
                let proved = self.proved_tokens(logout.account, &logout.client, binding, &proof);
                !proved.is_empty()
            });
            return Err(refusal.into());
        }
        let found = login.zip(client);
        let found = found.filter(|(login, client)| is_current(client, login));
        let (mut login, client) = found.ok_or_else(|| expired(&account))?;
        let device = Some(client.keys_fingerprint).filter(|id| has_device_password(&login, *id));
        // Refuse a token that was issued before the host switched to OpenID Connect, because it would bypass the provider.
        if device.is_none()
            && host.source.kind == Some(SourceKind::Oidc)
            && host.is_from_source(account.localpart().unwrap_or_default())
        {
            return Err(expired(&account).into());
        }
        let (mechanism, now) = (Mechanism::Token(binding), eider_base::clock::timestamp());
        let matching = self
            .proved_tokens(login.id, &client, binding, &proof)
            .into_iter()
            .find(|token| now < token.expiry);
        let proved = matching.ok_or_else(|| expired(&account))?;
        // The limit on logins per minute applies to tokens too. `confirm` checks that the account source, if there is one, still
        // accepts the account.
        self.check(&account).begin()?;
        self.check(&account).confirm(&mut login).await?;
        let mut verified = self.admit(account, mechanism, Some(login))?;
        verified.device_password = device;
        self.refuse_if_paused(&verified).await?;
        let used = UsedToken {
            client,
            expiry: proved.expiry,
            has_old_key: proved.has_old_key,
        };
        Ok((verified, used, proved.answer))
    }

    /// The client's tokens that the proof matches. A client has at most two tokens, the newest and the one before it. Each is
    /// derived again from its expiry, with each key.
    fn proved_tokens(
        &self,
        account: AccountId,
        client: &ClientRecord,
        binding: Option<BindingKind>,
        proof: &TokenProof<'_>,
    ) -> Vec<ProvedToken> {
        // The channel binding data that the proof covers. `None` if this connection lacks that type, so that no token matches.
        let channel = match binding {
            Some(kind) => self.bindings.of(kind),
            None => Some(&[][..]),
        };
        let expiries = [client.token_expiry, client.previous_expiry];
        let mut proved = Vec::new();
        for (position, key) in self.parts.keys.token_keys().iter().enumerate() {
            proved.extend(expiries.into_iter().flatten().filter_map(|expiry| {
                let issued = ClientRecord::issued_expiry(expiry);
                let token = key.token(account, client, Mechanism::Token(binding), issued);
                let answer = proof.verify(&token, channel?)?;
                Some(ProvedToken {
                    expiry,
                    has_old_key: position > 0,
                    answer,
                })
            }));
        }
        proved
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_password_is_recognised_while_its_key_is_valid() {
        let account = BareJid::parse("anna@example.org").unwrap();
        let tag = |key: &[u8], password| TokenKey::new(key).password_tag(&account, password);
        let stored = Some(tag(b"old", "first"));
        let both = |password| [tag(b"new", password), tag(b"old", password)];
        assert_eq!(is_other_password(stored, &both("first")), Some(false));
        assert_eq!(is_other_password(stored, &both("second")), Some(true));
        assert_eq!(is_other_password(stored, &[tag(b"new", "first")]), None);
    }
}
