//! Checks a password from a web form, with the same limits on failed logins and the same access rules as SASL PLAIN.

use std::net::SocketAddr;
use std::num::NonZeroU32;
use std::sync::Arc;
use std::time::{Duration, Instant};

use eider_storage::LoginRecord;
use eider_xmpp::jid::BareJid;
use eider_xmpp::sasl::prepare_password;
use tokio::time::sleep;

use super::StreamParts;
use super::authenticate::{PLAIN_HASHES, POLL_INTERVAL, TURN_TIMEOUT, stored_keys};
use crate::access::{Attempt, AttemptLimits, Subject};
use crate::config::{Action, Config};
use crate::metrics::LoginOutcome;

/// The longest password that SASL PLAIN accepts.
pub const MAX_PASSWORD_BYTES: usize = 1024;
/// Stands in for the SASL mechanism in metrics.
const MECHANISM: &str = "web";

/// Why a login on a web page was refused.
#[derive(Debug, thiserror::Error)]
pub enum WebRefusal {
    /// The password is wrong, or the account does not exist.
    #[error("wrong address or password")]
    Wrong,
    /// A limit on attempts was reached. This does not reveal whether the password was right.
    #[error("too many login attempts, wait {seconds} seconds")]
    Throttled {
        /// The time until the next attempt.
        seconds: u64,
    },
    /// The account may not log in, for this reason.
    #[error("{0}")]
    Forbidden(&'static str),
    /// The database failed, or the server is overloaded.
    #[error("{0}")]
    Unavailable(String),
}

fn throttled(wait: Duration) -> WebRefusal {
    let seconds = wait.as_secs() + 1;
    WebRefusal::Throttled { seconds }
}

/// A login to one account from one address.
pub struct WebLogin<'a> {
    /// The database, the access rules and the counters.
    pub parts: &'a StreamParts,
    /// The account that the user named.
    pub account: &'a BareJid,
    /// The browser's address.
    pub peer: SocketAddr,
}

impl WebLogin<'_> {
    /// Checks the password, and logs and counts the outcome.
    ///
    /// # Errors
    /// If the login is refused.
    pub async fn verify(&self, password: &str) -> Result<LoginRecord, WebRefusal> {
        let result = self.attempt(password).await;
        let outcome = match &result {
            Ok(_) => LoginOutcome::Success,
            Err(WebRefusal::Wrong) => LoginOutcome::Refused,
            Err(WebRefusal::Throttled { .. }) => LoginOutcome::Throttled,
            Err(WebRefusal::Forbidden(_)) => LoginOutcome::Forbidden,
            Err(WebRefusal::Unavailable(_)) => LoginOutcome::Unavailable,
        };
        self.parts.metrics.login(MECHANISM, outcome);
        let (peer, account) = (self.peer, self.account);
        match &result {
            Ok(_) => tracing::info!(%peer, %account, "logged in to the account page"),
            Err(refusal) => {
                tracing::info!(%peer, %account, reason = refusal.to_string(), "login refused")
            }
        }
        result
    }

    /// Reads the account of a user who has already logged in, and checks that the login would still be allowed.
    ///
    /// # Errors
    /// If it would be refused.
    pub async fn recheck(&self) -> Result<LoginRecord, WebRefusal> {
        self.config()?;
        let login = self.look_up().await?.ok_or(WebRefusal::Wrong)?;
        self.admit(login)
    }

    async fn attempt(&self, password: &str) -> Result<LoginRecord, WebRefusal> {
        let (parts, account, config) = (self.parts, self.account.as_str(), self.config()?);
        if password.len() > MAX_PASSWORD_BYTES {
            return Err(WebRefusal::Wrong);
        }
        let password = prepare_password(password).map_err(|_| WebRefusal::Wrong)?;
        let limits = AttemptLimits::new(&config.login, &config.limits);
        let begun = parts
            .attempts
            .begin(account, self.peer.ip(), &limits, Instant::now());
        let mut attempt = begun.map_err(throttled)?;
        let login = self.look_up().await?;
        let found = login.as_ref().and_then(|login| {
            let mut hashes = PLAIN_HASHES.into_iter();
            hashes.find_map(|hash| stored_keys(login, hash))
        });
        // An unknown account takes as long as a real one, so timing does not reveal which exist.
        let iterations = NonZeroU32::new(config.login.iterations).unwrap_or(NonZeroU32::MIN);
        let keys =
            found.unwrap_or_else(|| parts.keys.decoys.keys(PLAIN_HASHES[0], account, iterations));
        let forms: Vec<&str> = password.forms().collect();
        let mark = parts.attempts.mark(&keys.salt, &forms);
        if let Some(pause) = attempt.again(mark, Instant::now()) {
            sleep(pause).await;
            return Err(WebRefusal::Wrong);
        }
        wait_for_turn(&mut attempt).await?;
        let fits = parts.passwords.run(move || keys.verify(&password)).await;
        let fits = fits.map_err(|overloaded| WebRefusal::Unavailable(overloaded.to_string()))?;
        let Some(login) = login.filter(|_| fits) else {
            let counted = attempt.failed(Some(mark), Instant::now());
            sleep(counted.map_err(throttled)?).await;
            return Err(WebRefusal::Wrong);
        };
        attempt.may_tell(Instant::now()).map_err(throttled)?;
        let login = self.admit(login)?;
        attempt.succeeded(Instant::now());
        Ok(login)
    }

    /// The configuration, if it lets accounts of this host send their password to the server.
    fn config(&self) -> Result<Arc<Config>, WebRefusal> {
        let config = self.parts.config.borrow().clone();
        if !config.login.plain {
            return Err(WebRefusal::Forbidden(
                "the account page needs login.plain = true",
            ));
        }
        match config.host(self.account.domain()) {
            Some(_) => Ok(config),
            None => Err(WebRefusal::Wrong),
        }
    }

    async fn look_up(&self) -> Result<Option<LoginRecord>, WebRefusal> {
        let (host, localpart) = (self.account.domain(), self.account.localpart());
        let found = self
            .parts
            .storage
            .account_login(host, localpart.unwrap_or_default());
        found
            .await
            .map_err(|error| WebRefusal::Unavailable(error.to_string()))
    }

    fn admit(&self, login: LoginRecord) -> Result<LoginRecord, WebRefusal> {
        let subject = Subject {
            account: Some(self.account.as_str()),
            host: Some(self.account.domain()),
            address: Some(self.peer.ip()),
        };
        if login.disabled {
            return Err(WebRefusal::Forbidden("the account is disabled"));
        }
        match self.parts.policy.allows(Action::Login, &subject) {
            true => Ok(login),
            false => Err(WebRefusal::Forbidden(
                "login is not allowed by the access rules",
            )),
        }
    }
}

/// Waits until the password may be checked. If that would take too long, the attempt is refused with the time to wait.
async fn wait_for_turn(attempt: &mut Attempt) -> Result<(), WebRefusal> {
    let deadline = Instant::now() + TURN_TIMEOUT;
    while let Err(wait) = attempt.turn(Instant::now()) {
        if Instant::now() + wait > deadline {
            return Err(throttled(wait));
        }
        sleep(wait.min(POLL_INTERVAL)).await;
    }
    Ok(())
}
