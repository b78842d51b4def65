//! The proof of a login to the account page. It travels in a hidden form field, because a cookie would also be sent with the
//! requests of `/chat`, which shares the origin.

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use eider_net::stream::{is_same_password, password_fingerprint};
use eider_storage::{LoginRecord, Timestamp};
use eider_tls::{KeyRing, Seal};
use eider_xmpp::jid::BareJid;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

const LIFETIME_SECONDS: u64 = 15 * 60;
const PURPOSE: &str = "eider account page";

/// The content of a ticket. All members must be able to read it, so new fields need a default.
#[derive(Serialize, Deserialize)]
pub struct Ticket {
    pub account: BareJid,
    /// The account's database id, which distinguishes it from a later account of the same name.
    pub id: i64,
    /// The fingerprint of the password at the login.
    fingerprint: i64,
    /// When the account had last been disabled before the login, in microseconds.
    #[serde(default)]
    disabled_at: Option<i64>,
    /// The account's last logout before the login, or zero.
    #[serde(default)]
    pub logged_out_at: Timestamp,
    /// When the login form was shown, or zero.
    #[serde(default)]
    pub login_shown_at: Timestamp,
}

impl Ticket {
    pub fn new(
        account: &BareJid,
        login: &LoginRecord,
        disabled_at: Option<Timestamp>,
        logged_out_at: Timestamp,
        login_shown_at: Timestamp,
    ) -> Ticket {
        Ticket {
            account: account.clone(),
            id: login.id.0,
            fingerprint: password_fingerprint(login),
            disabled_at: disabled_at.map(|at| at.0),
            logged_out_at,
            login_shown_at,
        }
    }

    /// Whether the account and its password are still those of the login, and the account has not been disabled since.
    pub fn is_valid_for(&self, login: &LoginRecord, disabled_at: Option<Timestamp>) -> bool {
        login.id.0 == self.id
            && is_same_password(login, self.fingerprint)
            && disabled_at <= self.disabled_at.map(Timestamp)
    }
}

/// Encrypts and decrypts tickets. The key is not in the database, so a stolen backup cannot be used to forge one.
pub struct Tickets(Seal);

impl Tickets {
    pub fn new(secrets: &KeyRing) -> Tickets {
        Tickets(Seal::of(secrets, PURPOSE))
    }

    /// Encrypts a ticket, or the state of a sign-in, with the time.
    pub fn seal(&self, content: &impl Serialize, now: Timestamp) -> String {
        let json = serde_json::to_string(&(now.0, content)).expect("texts and numbers");
        BASE64_URL_SAFE_NO_PAD.encode(self.0.seal(&json))
    }

    /// Decrypts the result of [`Tickets::seal`]. Returns `None` if it has expired or was encrypted with another key.
    pub fn unseal<T: DeserializeOwned>(&self, text: &str, now: Timestamp) -> Option<T> {
        let json = self.0.open(&BASE64_URL_SAFE_NO_PAD.decode(text).ok()?)?;
        let (issued, content): (i64, T) = serde_json::from_str(&json).ok()?;
        (issued > now.minus_seconds(LIFETIME_SECONDS).0).then_some(content)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ticket_is_valid_for_fifteen_minutes_under_its_own_key() {
        let [ours, others] = [b"a", b"b"].map(|secret| Tickets::new(&KeyRing::new(secret)));
        let minute = |minute: i64| Timestamp(minute * 60_000_000);
        let text = ours.seal(&7, minute(100));
        assert_eq!(ours.unseal::<u8>(&text, minute(114)), Some(7));
        assert_eq!(ours.unseal::<u8>(&text, minute(115)), None);
        assert_eq!(others.unseal::<u8>(&text, minute(100)), None);
        assert_eq!(ours.unseal::<u8>("", minute(100)), None);
    }
}
