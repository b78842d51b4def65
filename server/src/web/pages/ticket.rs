//! The proof of a login to the account page. It travels in a hidden form field, because a cookie would also be sent with the
//! requests of `/chat`, which shares the origin.

use aws_lc_rs::rand::SecureRandom;
use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use eider_storage::{Credentials, Timestamp};
use eider_xmpp::jid::BareJid;
use serde::{Deserialize, Serialize};

use crate::config::Config;
use crate::random;
use crate::stream::{is_same_password, password_fingerprint};
use crate::tls::Seal;

const LIFETIME_SECONDS: u64 = 15 * 60;
const PURPOSE: &str = "eider account page";

/// The content of a ticket. All members must be able to read it, so new fields need a default.
#[derive(Serialize, Deserialize)]
pub struct Ticket {
    pub account: BareJid,
    /// The time of the login, in microseconds.
    issued: i64,
    /// The fingerprint of the password at the login.
    fingerprint: i64,
}

impl Ticket {
    /// Whether the password is still the one of the login. A new password, or a new account of that name, has other keys.
    pub fn fits(&self, credentials: &Credentials) -> bool {
        is_same_password(credentials, self.fingerprint)
    }
}

/// Encrypts and decrypts tickets. The key is not in the database, so a backup logs nobody in.
pub struct Tickets(Seal);

impl Tickets {
    /// Members derive the key from the join secret. A single server generates one at each start.
    pub fn new(config: &Config, source: &dyn SecureRandom) -> Tickets {
        Tickets(match config.cluster.is_on() {
            true => Seal::new(config.cluster.secret(), PURPOSE),
            false => Seal::new(random::token::<32>(source).as_bytes(), PURPOSE),
        })
    }

    /// The ticket for a login with these credentials.
    pub fn issue(&self, account: &BareJid, credentials: &Credentials, now: Timestamp) -> String {
        let ticket = Ticket {
            account: account.clone(),
            issued: now.0,
            fingerprint: password_fingerprint(credentials),
        };
        let json = serde_json::to_string(&ticket).expect("a ticket is valid JSON");
        BASE64_URL_SAFE_NO_PAD.encode(self.0.seal(&json))
    }

    /// Reads a ticket, unless it has expired or was not issued with this key.
    pub fn open(&self, text: &str, now: Timestamp) -> Option<Ticket> {
        let json = self.0.open(&BASE64_URL_SAFE_NO_PAD.decode(text).ok()?)?;
        let ticket: Ticket = serde_json::from_str(&json).ok()?;
        (ticket.issued > now.minus_seconds(LIFETIME_SECONDS).0).then_some(ticket)
    }
}

#[cfg(test)]
mod tests {
    use aws_lc_rs::rand::SystemRandom;

    use super::*;

    #[test]
    fn a_ticket_is_valid_for_fifteen_minutes_under_its_own_key() {
        let tickets = || Tickets::new(&Config::default(), &SystemRandom::new());
        let (ours, others) = (tickets(), tickets());
        let account = BareJid::parse("anna@example.org").unwrap();
        let minute = |minute: i64| Timestamp(minute * 60_000_000);
        let text = ours.issue(&account, &Credentials::default(), minute(100));
        assert_eq!(ours.open(&text, minute(114)).unwrap().account, account);
        assert!(ours.open(&text, minute(115)).is_none());
        assert!(others.open(&text, minute(100)).is_none());
        assert!(ours.open("", minute(100)).is_none());
    }
}
