//! Time-limited credentials in the format of coturn's `use-auth-secret`, and nonces that need no state.
//!
//! The user name is `EXPIRY:ACCOUNT`, with the expiry in Unix seconds. The password is the Base64 of its HMAC-SHA1.

use std::net::SocketAddr;
use std::time::Duration;

use aws_lc_rs::{constant_time, hmac};
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use tokio::time::Instant;

/// RFC 8656 §5: a nonce should expire at least once an hour.
const NONCE_LIFETIME: Duration = Duration::from_secs(3_600);

/// The secret that the issuer of credentials shares with the TURN server.
#[derive(Clone)]
pub struct Secret(hmac::Key);

/// A user name and its password.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Credentials {
    /// The user name.
    pub username: String,
    /// The password.
    pub password: String,
}

impl Secret {
    /// Takes a secret of any length.
    pub fn new(secret: &[u8]) -> Secret {
        Secret(hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, secret))
    }

    /// Credentials that expire at this Unix time. User names travel unencrypted, so they contain a pseudonym of the account.
    pub fn issue(&self, account: &str, expiry: u64) -> Credentials {
        let username = format!("{expiry}:{}", self.pseudonym(account));
        let password = self.password(&username);
        Credentials { username, password }
    }

    pub(crate) fn pseudonym(&self, account: &str) -> String {
        short_tag(&self.0, &format!("account {account}"))
    }

    pub(crate) fn password(&self, username: &str) -> String {
        STANDARD.encode(hmac::sign(&self.0, username.as_bytes()))
    }
}

/// Splits a user name into its expiry and its account.
pub(crate) fn parse_username(username: &str) -> Option<(u64, &str)> {
    let (expiry, account) = username.split_once(':')?;
    Some((expiry.parse().ok()?, account))
}

fn short_tag(key: &hmac::Key, text: &str) -> String {
    URL_SAFE_NO_PAD.encode(&hmac::sign(key, text.as_bytes()).as_ref()[..12])
}

/// Issues and checks nonces. A nonce is valid for one client address, so a request cannot be replayed from another.
pub(crate) struct Nonces {
    key: hmac::Key,
    started: Instant,
}

impl Nonces {
    pub fn new() -> Nonces {
        Nonces {
            key: hmac::Key::new(hmac::HMAC_SHA256, &random::<32>()),
            started: Instant::now(),
        }
    }

    pub fn issue(&self, client: SocketAddr) -> String {
        self.nonce(client, self.started.elapsed().as_secs())
    }

    pub fn is_valid(&self, nonce: &str, client: SocketAddr) -> bool {
        let issued = nonce.split_once('.').and_then(|(at, _)| at.parse().ok());
        issued.is_some_and(|issued: u64| {
            let age = self.started.elapsed().as_secs().saturating_sub(issued);
            let expected = self.nonce(client, issued);
            age < NONCE_LIFETIME.as_secs()
                && constant_time::verify_slices_are_equal(expected.as_bytes(), nonce.as_bytes())
                    .is_ok()
        })
    }

    fn nonce(&self, client: SocketAddr, issued: u64) -> String {
        let tag = short_tag(&self.key, &format!("{issued} {client}"));
        format!("{issued}.{tag}")
    }
}

pub(crate) fn random<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    aws_lc_rs::rand::fill(&mut bytes).expect("the system has randomness");
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_are_those_of_coturn() {
        // printf 1800000000:anna | openssl dgst -sha1 -hmac north -binary | base64
        let password = Secret::new(b"north").password("1800000000:anna");
        assert_eq!(password, "hcODHAE/R+P6eKoXy+CURRRDzsg=");
    }

    #[test]
    fn user_names_hide_the_account_but_tell_accounts_apart() {
        let secret = Secret::new(b"north");
        let issue = |account, expiry| secret.issue(account, expiry).username;
        let (first, later, other) = (issue("anna@x", 7), issue("anna@x", 8), issue("ben@x", 7));
        assert!(!first.contains("anna"));
        let account = |name| parse_username(name).unwrap().1;
        assert_eq!(account(&first), account(&later));
        assert_ne!(account(&first), account(&other));
    }

    #[tokio::test(start_paused = true)]
    async fn a_nonce_is_valid_for_one_address_and_one_hour() {
        let (nonces, client) = (Nonces::new(), "192.0.2.1:7".parse().unwrap());
        let nonce = nonces.issue(client);
        assert!(nonces.is_valid(&nonce, client));
        assert!(!nonces.is_valid(&nonce, "192.0.2.1:8".parse().unwrap()));
        tokio::time::advance(NONCE_LIFETIME).await;
        assert!(!nonces.is_valid(&nonce, client));
        assert!(!nonces.is_valid(&nonce.replacen('0', "3600", 1), client));
    }
}
