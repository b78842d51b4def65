//! Checks a password from a web form, with the same limits on failed logins and the same access rules as SASL PLAIN.

use std::net::SocketAddr;
use std::sync::Arc;

use eider_base::metrics::LoginOutcome;
use eider_config::Config;
use eider_sources::oidc::AuthenticatedUser;
use eider_storage::{DevicePassword, LoginRecord};
use eider_xmpp::jid::BareJid;
use eider_xmpp::sasl::{Mechanism, prepare_password};

use super::StreamParts;
use super::check::LoginCheck;
use super::sasl::{Failed, Refusal};
use crate::access::Attempt;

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
    Forbidden(String),
    /// The database failed, or the server is overloaded.
    #[error("{0}")]
    Unavailable(String),
}

impl From<Refusal> for WebRefusal {
    fn from(refusal: Refusal) -> WebRefusal {
        let (text, seconds) = (refusal.text, refusal.wait_seconds);
        match refusal.outcome {
            LoginOutcome::Throttled => WebRefusal::Throttled { seconds },
            LoginOutcome::Forbidden => WebRefusal::Forbidden(text.unwrap_or_default()),
            LoginOutcome::Unavailable => {
                WebRefusal::Unavailable(text.unwrap_or_else(|| "the database failed".to_owned()))
            }
            _ => WebRefusal::Wrong,
        }
    }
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
        self.count(self.attempt(password).await)
    }

    /// Admits a person for whom the host's OpenID Connect provider has vouched, and logs and counts the outcome.
    ///
    /// # Errors
    /// If the login is refused.
    pub async fn sign_in(&self, vouched: &AuthenticatedUser) -> Result<LoginRecord, WebRefusal> {
        let (config, mut attempt) = (self.config()?, None);
        let mut check = self.check(&config, &mut attempt);
        let result = check.provider_login(vouched).await.and_then(|login| {
            check.allow(Mechanism::OAuthBearer, Some(&login))?;
            Ok(login)
        });
        self.count(result.map_err(WebRefusal::from))
    }

    /// Generates a device password for a user who has logged in. Returns its text and what is to be stored.
    ///
    /// # Errors
    /// If the server is overloaded.
    pub async fn device_password(
        &self,
        login: &LoginRecord,
        name: String,
    ) -> Result<(String, DevicePassword), WebRefusal> {
        let (config, mut attempt) = (self.config()?, None);
        let mut check = self.check(&config, &mut attempt);
        Ok(check.new_device_password(login, name).await?)
    }

    fn count(&self, result: Result<LoginRecord, WebRefusal>) -> Result<LoginRecord, WebRefusal> {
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
            Ok(_) => tracing::info!(%peer, %account, "logged in on a web page"),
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
        let (config, mut attempt) = (self.config()?, None);
        let check = self.check(&config, &mut attempt);
        let mut login = check.look_up().await?.ok_or(WebRefusal::Wrong)?;
        check.confirm(&mut login).await?;
        check.allow(Mechanism::Plain, Some(&login))?;
        Ok(login)
    }

    async fn attempt(&self, password: &str) -> Result<LoginRecord, WebRefusal> {
        let (config, mut attempt) = (self.config()?, None);
        if !config.login.plain {
            return Err(WebRefusal::Forbidden(
                "logging in on a web page needs login.plain = true".to_owned(),
            ));
        }
        if password.len() > MAX_PASSWORD_BYTES {
            return Err(WebRefusal::Wrong);
        }
        let password = prepare_password(password).map_err(|_| WebRefusal::Wrong)?;
        let mut check = self.check(&config, &mut attempt);
        let mut login = match check.password(password.clone()).await {
            Ok((login, _)) => login,
            Err(Failed::Refused(refusal)) => return Err((*refusal).into()),
            // This cannot happen, because a web form has no stream that could end.
            Err(Failed::End(_)) => return Err(WebRefusal::Wrong),
        };
        check.allow(Mechanism::Plain, Some(&login))?;
        check.succeeded();
        check.complete_keys(&mut login, password).await;
        Ok(login)
    }

    /// The checks that are shared with logins on a stream. `attempt` starts as `None`, and receives the state for the limit on
    /// failed logins if a password is checked.
    fn check<'s>(&'s self, config: &'s Config, attempt: &'s mut Option<Attempt>) -> LoginCheck<'s> {
        LoginCheck {
            parts: self.parts,
            config,
            account: self.account,
            peer: self.peer,
            admission_deadline: None,
            attempt,
            stream: None,
        }
    }

    /// The configuration, if it has the account's host.
    fn config(&self) -> Result<Arc<Config>, WebRefusal> {
        let config = self.parts.config.borrow().clone();
        match config.host(self.account.domain()) {
            Some(_) => Ok(config),
            None => Err(WebRefusal::Wrong),
        }
    }
}
