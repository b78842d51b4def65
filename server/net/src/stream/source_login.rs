//! Logins to accounts whose password is checked by the host's account source, and the SCRAM mechanisms that such a host offers.
//! An account source is an external system with the accounts, such as LDAP or an SQL database.

use std::sync::Arc;

use eider_base::metrics::LoginOutcome;
use eider_base::waiting::Overloaded;
use eider_config::Host;
use eider_config::sources::{OfferScram, SourceKind};
use eider_sources::oidc::ReplacedToken;
use eider_sources::{AccountSources, Checked, Fault, Found, HostSource, Person, Steps, Unchecked};
use eider_storage::{AccountId, AccountStatus, LoginRecord, OwnPassword};
use eider_xmpp::error::StreamCondition;
use eider_xmpp::jid::BareJid;
use eider_xmpp::sasl::{Failure, Mechanism, ScramHash, ScramKeys};
use futures_util::future::BoxFuture;

use super::check::{LoginCheck, throttled};
use super::connection::{NegotiationEnd, stream_error};
use super::negotiation::Negotiation;
use super::sasl::Refusal;
use crate::access::overload;

/// Manages the local accounts of users from an account source.
pub trait SourceAccounts: Send + Sync {
    /// The sources of all hosts.
    fn sources(&self) -> &AccountSources;

    /// Returns the account of a user who has just authenticated as `person`. The account is created if necessary, or enabled if
    /// its source had disabled it.
    fn vouched<'a>(
        &'a self,
        account: &'a BareJid,
        person: &'a Person,
    ) -> BoxFuture<'a, Result<LoginRecord, NoAccount>>;

    /// Asks the source about an account that the periodic check may have skipped, and updates the account and `login` accordingly.
    /// Fails if the source is too busy, because a crowd must not let in somebody whom it has disabled.
    fn confirm<'a>(
        &'a self,
        account: &'a BareJid,
        login: &'a mut LoginRecord,
    ) -> BoxFuture<'a, Result<(), Overloaded>>;

    /// Ends or pauses all logins of an account if its OpenID Connect provider refuses the refresh token that a newer login has
    /// replaced. An outage of the provider ends nothing, and is no error.
    fn check_earlier_logins<'a>(
        &'a self,
        account: &'a BareJid,
        id: AccountId,
        token: ReplacedToken,
    ) -> BoxFuture<'a, Result<(), Fault>>;

    /// When an earlier account of this name was removed, if that has revoked its client certificates.
    fn certificates_revoked_at<'a>(
        &'a self,
        account: &'a BareJid,
    ) -> BoxFuture<'a, Result<Option<eider_storage::Timestamp>, eider_storage::Error>>;
}

/// Why somebody whom the source knows gets no account.
#[derive(Debug, thiserror::Error)]
pub enum NoAccount {
    /// The host is full, or the account belongs to another person who had the same user name in the source.
    #[error("{0}")]
    Forbidden(String),
    /// The name is an alias. Contains the real user name.
    #[error("your user name is {0}")]
    Alias(String),
    /// The account's tokens were revoked, or the account was erased, and the token is not known to be newer.
    #[error("the token has been revoked; a new one must have an `iat` claim")]
    Revoked,
    /// The database or the account's home has failed.
    #[error("{0}")]
    Unavailable(String),
}

/// Who has logged in if a SCRAM proof is right.
pub enum KeyOwner {
    /// An account whose keys this server has.
    Account(Box<LoginRecord>),
    /// Somebody in the source, who may have no account yet.
    Person(Box<Person>),
}

impl LoginCheck<'_> {
    /// The source that decides about this account. `None` for a local account.
    pub fn source(&self) -> Result<Option<Arc<HostSource>>, Refusal> {
        let host = self.config.host(self.account.domain());
        let Some(host) = host.filter(|host| host.is_from_source(self.name())) else {
            return Ok(None);
        };
        let source = self.parts.accounts.sources().of(&host.name);
        let removed = || self.outage(&Fault::new("a reload has removed the source"));
        source.map(Some).ok_or_else(removed)
    }

    /// Asks the source about a password. `None` if it is wrong.
    pub async fn ask_source(
        &mut self,
        source: &HostSource,
        password: &str,
        is_repeat: bool,
    ) -> Result<Option<LoginRecord>, Refusal> {
        // `is_repeat` tells the source that this password has failed before, possibly on another member. A single server's source
        // remembers that itself.
        let is_repeat = is_repeat && self.config.cluster.is_on();
        let checked = source.check_login(self.name(), password, is_repeat).await;
        let checked = checked.map_err(|unchecked| match unchecked {
            Unchecked::Fault(fault) => self.outage(&fault),
            Unchecked::Wait(wait) => throttled(wait, self.account),
        })?;
        let (failure, text) = match checked {
            Checked::Right(person) => return self.vouched(&person).await.map(Some),
            Checked::Wrong => return Ok(None),
            Checked::Expired => (Failure::CredentialsExpired, "the password has expired"),
            Checked::Disabled => (Failure::AccountDisabled, "the account is disabled"),
        };
        // These refusals reveal that the password is right, so apply the limit on attempts and the access rules first.
        self.allow(Mechanism::Plain, None)?;
        let refusal = Refusal::new(failure, LoginOutcome::Forbidden);
        Err(refusal.text(text).account(self.account))
    }

    /// The keys against which a SCRAM proof is checked, and their owner. They come from the source if it has SCRAM keys, and
    /// otherwise from this server. There is no owner if the user is unknown.
    pub async fn scram_keys(
        &mut self,
        hash: ScramHash,
    ) -> Result<(Option<ScramKeys>, Option<KeyOwner>), Refusal> {
        // A JWT source has no keys, but is treated as if it had, so that SCRAM always fails. Otherwise a device password from
        // before the host used JWT would allow a login without a token.
        let with_keys = self
            .source()?
            .filter(|source| source.kind == SourceKind::Jwt || !source.scram_hashes().is_empty());
        let Some(source) = with_keys else {
            let login = self.look_up().await?;
            let keys = Some(self.all_keys(login.as_ref(), hash));
            return Ok((keys, login.map(|login| KeyOwner::Account(Box::new(login)))));
        };
        let steps = Steps::default();
        let found = source.look_up(self.name(), &steps).await;
        let Found::Exists(person) = found.map_err(|fault| self.outage(&fault))? else {
            return Ok((None, None));
        };
        let keys = person.keys.iter().find(|keys| keys.hash == hash).cloned();
        Ok((keys, Some(KeyOwner::Person(Box::new(person)))))
    }

    /// [`SourceAccounts::vouched`], unless the limits or the access rules refuse the login anyway.
    pub async fn vouched(&mut self, person: &Person) -> Result<LoginRecord, Refusal> {
        self.allow(Mechanism::Plain, None)?;
        let (accounts, account) = (&self.parts.accounts, self.account);
        let found = accounts.vouched(account, person).await;
        found.map_err(|error| match error {
            NoAccount::Forbidden(text) => {
                let refusal = Refusal::new(Failure::AccountDisabled, LoginOutcome::Forbidden);
                refusal.text(text).account(account)
            }
            NoAccount::Alias(_) => {
                let refusal = Refusal::new(Failure::NotAuthorized, LoginOutcome::Forbidden);
                refusal.text(error.to_string()).account(account)
            }
            NoAccount::Revoked => {
                let refusal = Refusal::new(Failure::CredentialsExpired, LoginOutcome::Forbidden);
                refusal.text(error.to_string()).account(account)
            }
            NoAccount::Unavailable(error) => {
                tracing::warn!(%account, error, "login refused: cannot create or update the account");
                let failure = Failure::TemporaryAuthFailure;
                Refusal::new(failure, LoginOutcome::Unavailable).account(account)
            }
        })
    }

    /// Checks with the source that the account is still valid, after a login in which the source had no part, such as one with a
    /// device password. Only an HTTP source needs this: it is polled only for accounts with a session or a push registration.
    pub async fn confirm(&self, login: &mut LoginRecord) -> Result<(), Refusal> {
        let is_partly_polled = |host: &Host| {
            host.source.kind == Some(SourceKind::Http) && host.source.recheck_seconds > 0
        };
        if self
            .config
            .host(self.account.domain())
            .is_some_and(is_partly_polled)
            && !login.has_push
        {
            let logins_ended_at = login.status.logins_ended_at;
            let confirmed = self.parts.accounts.confirm(self.account, login).await;
            confirmed.map_err(|overloaded| self.outage(&overloaded.into()))?;
            if login.status.logins_ended_at != logins_ended_at {
                let refusal = Refusal::malformed(Failure::CredentialsExpired);
                let text = "the account's password has changed; log in with the new one";
                return Err(refusal.text(text).account(self.account));
            }
        }
        Ok(())
    }

    /// The refusal if the source cannot answer. The reason is only logged, because it may name internal addresses.
    pub fn outage(&self, fault: &Fault) -> Refusal {
        let text = if fault.is_overload() {
            overload::REFUSAL_TEXT
        } else {
            tracing::info!(account = %self.account, %fault, "the account source gave no answer for a login");
            "the server cannot check passwords now, try again later"
        };
        Refusal::new(Failure::TemporaryAuthFailure, LoginOutcome::Unavailable)
            .text(text)
            .account(self.account)
    }

    /// [`accepts_own_password`] for this account.
    pub fn accepts_own_password(&self, login: &LoginRecord) -> bool {
        let host = self.config.host(self.account.domain());
        accepts_own_password(host, self.name(), &login.status)
    }

    fn name(&self) -> &str {
        self.account.localpart().unwrap_or_default()
    }
}

/// Whether the keys in an account's row are those of its password. They are not while its host has a source, nor after that,
/// until the account gets a new password or is listed in `local_accounts`.
pub fn accepts_own_password(host: Option<&Host>, name: &str, status: &AccountStatus) -> bool {
    let is_listed =
        host.is_some_and(|host| host.source.local_accounts.iter().any(|one| one == name));
    let has_source = host.is_some_and(|host| host.source.kind.is_some());
    is_listed || !(has_source || status.own_password == OwnPassword::Retired)
}

/// Whether an account from a source can use SCRAM with keys that this server has.
fn has_local_keys(login: &LoginRecord) -> bool {
    !login.device_passwords.is_empty()
}

impl Negotiation<'_> {
    /// The hashes with which SCRAM is offered on this stream.
    ///
    /// Most clients try only the strongest mechanism, and a directory cannot check a SCRAM proof. So SCRAM is offered only to a
    /// client that is known to be able to use it.
    pub async fn scram_hashes(&mut self, host: &Host) -> Result<Vec<ScramHash>, NegotiationEnd> {
        let Some(kind) = host.source.kind else {
            return Ok(ScramHash::ALL.to_vec());
        };
        let source = self.parts.accounts.sources().of(&host.name);
        let of_source = source.map_or_else(Vec::new, |source| source.scram_hashes());
        let is_offered = match host.source.offer_scram {
            OfferScram::Never => false,
            _ if !of_source.is_empty() => return Ok(of_source),
            OfferScram::Always => true,
            OfferScram::Auto => {
                // An OpenID Connect provider checks no passwords, so every password on such a host has its keys on this server.
                kind == SourceKind::Oidc || self.sender_has_local_keys(host).await?
            }
        };
        Ok(ScramHash::ALL.into_iter().filter(|_| is_offered).collect())
    }

    /// Whether the `from` of the stream header is an account whose keys this server has.
    async fn sender_has_local_keys(&mut self, host: &Host) -> Result<bool, NegotiationEnd> {
        let from = self.from.as_ref().filter(|from| from.domain() == host.name);
        let Some(name) = from.and_then(|from| from.localpart()) else {
            return Ok(false);
        };
        if !host.is_from_source(name) {
            return Ok(true);
        }
        if host.needs_jwt(name) {
            return Ok(false);
        }
        // If the query fails, close the stream instead of guessing: clients that have used SCRAM report its absence as an attack.
        let login = self.parts.storage.account_login(&host.name, name).await;
        let failed = |_| stream_error(StreamCondition::InternalServerError);
        Ok(login.map_err(failed)?.as_ref().is_some_and(has_local_keys))
    }
}
