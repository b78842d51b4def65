//! The checks that logins on a stream and on the account page share: the limits on attempts, the password and the access rules.
//!
//! A check starts an `Attempt` (`begin`), to which the limits of `access/attempts.rs` apply. After several failures, the attempt
//! may have to wait for its turn, which slows down a client that keeps retrying. Once a limit is reached, right and wrong
//! passwords get the same response. A password that has failed recently is recognised by its mark. Such a repetition is delayed,
//! but not counted again.
//!
//! A client may try the same password with several SASL mechanisms. With SCRAM, a client sends only a *proof* that it knows the
//! password, so each failed proof counts as a wrong password of its own, and the stream keeps it. If the client then sends a
//! password with PLAIN, the proofs are tested against it. The failures of those that match are *retracted*, so that one wrong
//! password counts only once.
//!
//! This server checks device passwords itself, even if an account source checks the host's other passwords.

use std::net::SocketAddr;
use std::num::NonZeroU32;
use std::time::{Duration, Instant};

use eider_base::metrics::Counted;
use eider_base::metrics::LoginOutcome;
use eider_config::sources::SourceKind;
use eider_config::{Action, Config};
use eider_storage::{Credentials, DisabledBy, LoginRecord};
use eider_xmpp::jid::BareJid;
use eider_xmpp::sasl::{Failure, Mechanism, Password, ScramHash, ScramKeys};

use super::StreamParts;
use super::attempts::{StreamAttempts, proofs_made_with};
use super::connection::{Connection, NegotiationEnd};
use super::device_password::is_generated;
use super::sasl::{Failed, Refusal};
use crate::access::overload;
use crate::access::{Attempt, AttemptLimits, Mark, Subject};

/// A password is checked with the first of these hashes that has keys: cheapest first, but SHA-1 last.
const PLAIN_HASHES: [ScramHash; 3] = [ScramHash::Sha256, ScramHash::Sha512, ScramHash::Sha1];
/// The longest time that an attempt waits for its turn. Some clients time out after ten seconds.
const TURN_TIMEOUT: Duration = Duration::from_secs(8);
/// How often a waiting attempt checks whether its turn has come.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// A login to one account from one address.
pub struct LoginCheck<'a> {
    pub parts: &'a StreamParts,
    pub config: &'a Config,
    pub account: &'a BareJid,
    pub peer: SocketAddr,
    /// When to stop waiting for the database at the latest; `None` for a web form.
    pub admission_deadline: Option<Instant>,
    /// The attempt in progress. On a stream, it can span several mechanisms.
    pub attempt: &'a mut Option<Attempt>,
    /// The client's connection and the mechanisms that it has tried; `None` for a web form.
    pub stream: Option<(&'a mut Connection, &'a mut StreamAttempts)>,
}

impl LoginCheck<'_> {
    /// Checks a password that the client has sent in plain text. Returns the account, which must still pass [`LoginCheck::allow`].
    /// If the password is a device password, also returns its id.
    ///
    /// The password is tried as a device password first. The source has no part in such a login, so `confirm` checks that it
    /// still accepts the account. Any other password is checked by the source or, if there is none, against the account's stored
    /// keys. A JWT source allows no passwords at all. A password's *forms* are its Unicode normalizations.
    ///
    /// A password that has failed before, or that the source has not accepted, is known to be wrong. It still goes through
    /// `verify`, which finds the failed SCRAM proofs that were made with it. Their failures are retracted, and the password is
    /// counted instead, unless it was counted when it first failed.
    pub async fn password(
        &mut self,
        password: Password,
    ) -> Result<(LoginRecord, Option<i64>), Failed> {
        self.wait_for_database().await?;
        self.begin()?;
        let source = self.source()?;
        if source
            .as_ref()
            .is_some_and(|source| source.kind == SourceKind::Jwt)
        {
            let refusal = Refusal::new(Failure::NotAuthorized, LoginOutcome::Forbidden);
            return Err(refusal
                .text("this account logs in only through its app")
                .into());
        }
        let mut login = self.look_up().await?;
        let account_keys = login
            .as_ref()
            .filter(|login| self.accepts_own_password(login))
            .and_then(|login| {
                PLAIN_HASHES
                    .into_iter()
                    .find_map(|hash| stored_keys(login, hash))
            });
        // An unknown account takes as long as a real one, so timing does not reveal which exist.
        let keys = account_keys.unwrap_or_else(|| self.decoy(PLAIN_HASHES[0]));
        let forms: Vec<&str> = password.forms().collect();
        let mark = self.parts.attempts.mark(&keys.salt, &forms);
        let repeat_delay = self
            .attempt
            .as_mut()
            .and_then(|attempt| attempt.repeat_delay(mark, Instant::now()));
        match repeat_delay {
            // This password has failed before. Pause now, so that the failed SCRAM proofs count towards the limit meanwhile.
            Some(pause) => self.pause(pause).await?,
            None => self.wait_for_turn().await?,
        }
        let device_password_id = self.device_password(login.as_ref(), &password).await?;
        if let Some(mut login) = login.take_if(|_| device_password_id.is_some()) {
            self.confirm(&mut login).await?;
            return Ok((login, device_password_id));
        }
        // Never send a device password to the source, where a revoked one would count towards the account's lockout.
        let is_for_device = password.forms().any(is_generated);
        if let Some(source) = source.as_ref().filter(|_| !is_for_device)
            && let Some(login) = self
                .ask_source(source, password.as_received(), repeat_delay.is_some())
                .await?
        {
            return Ok((login, None));
        }
        let is_known_wrong = repeat_delay.is_some() || source.is_some();
        let (is_correct, counted_proof_times) = self.verify(keys, password, is_known_wrong).await?;
        if let Some(login) = login.filter(|_| is_correct) {
            return Ok((login, None));
        }
        if let Some(attempt) = self.attempt.as_ref() {
            // Each SCRAM proof of this password was counted as a failure, which is identified by its time.
            counted_proof_times
                .into_iter()
                .for_each(|at| attempt.retract_failure(at));
        }
        if repeat_delay.is_none() {
            let pause = self.count_wrong(Some(mark), Instant::now())?;
            self.pause(pause).await?;
        }
        let refusal = Refusal::malformed(Failure::NotAuthorized);
        Err(refusal.account(self.account).into())
    }

    /// Checks a password against `keys`, unless it `is_wrong` already. Returns whether it matches, and the times at which this
    /// round's failed SCRAM proofs of the same password were counted. Deriving keys is slow, so this runs in the queue for
    /// password checks, which can be overloaded.
    async fn verify(
        &mut self,
        keys: ScramKeys,
        password: Password,
        is_wrong: bool,
    ) -> Result<(bool, Vec<Instant>), Refusal> {
        let account = self.account;
        let proofs = match &mut self.stream {
            Some((_, stream_attempts)) => stream_attempts.take_proofs(account),
            None => Vec::new(),
        };
        // The proofs are tested even if the password is right, so that both cases take the same time. Otherwise timing would
        // reveal the result to a client that has reached the limit on attempts.
        let checked = self.parts.passwords.run(move || {
            let is_correct = !is_wrong && keys.verify(&password);
            (is_correct, proofs_made_with(&proofs, &password))
        });
        checked.await.map_err(|overloaded| {
            Refusal::new(Failure::TemporaryAuthFailure, LoginOutcome::Unavailable)
                .text(overloaded.to_string())
                .account(account)
        })
    }

    /// Decides whether an authenticated user may log in now, from this address.
    pub fn allow(&self, mechanism: Mechanism, login: Option<&LoginRecord>) -> Result<(), Refusal> {
        let account = self.account;
        let refused = |failure, text: &str| {
            Refusal::new(failure, LoginOutcome::Forbidden)
                .text(text)
                .account(account)
        };
        // Once the limit on attempts is reached, a right password is refused too, or an attacker could simply continue to guess.
        // This comes first, because the refusals below reveal that the password was right. Certificates and tokens cannot be
        // guessed, so the limit does not apply to them.
        if !matches!(mechanism, Mechanism::External | Mechanism::Token(_))
            && let Some(attempt) = self.attempt.as_ref()
        {
            let allowed = attempt.may_reveal_result(Instant::now());
            allowed.map_err(|wait| throttled(wait, account))?;
        }
        if let Some(login) = login.filter(|login| login.disabled) {
            return Err(refused(Failure::AccountDisabled, &self.why_disabled(login)));
        }
        let subject = Subject {
            account: (mechanism != Mechanism::Anonymous).then(|| account.as_str()),
            host: Some(account.domain()),
            address: Some(self.peer.ip()),
        };
        if !self.parts.policy.allows(Action::Login, &subject) {
            let text = "login is not allowed by the access rules";
            return Err(refused(Failure::NotAuthorized, text));
        }
        Ok(())
    }

    fn why_disabled(&self, login: &LoginRecord) -> String {
        let host = self.account.domain();
        let kind = self.config.host(host).and_then(|host| host.source.kind);
        match login.status.disabled_by {
            Some(DisabledBy::Approval) => {
                "the account awaits an administrator's approval".to_owned()
            }
            Some(DisabledBy::Source) if kind == Some(SourceKind::Oidc) => format!(
                "the account is disabled; sign in again at https://{}/account",
                self.config.web_authority(host)
            ),
            _ => "the account is disabled".to_owned(),
        }
    }

    /// Waits until the database has room for another login. Call it before a login's first statement.
    pub async fn wait_for_database(&mut self) -> Result<(), Refusal> {
        let parts = self.parts;
        let pools = || parts.storage.pools();
        if parts.logins.try_enter(&pools()) {
            return Ok(());
        }
        let _waiting = Counted::new(&parts.metrics.logins_waiting);
        let time_left = self.admission_deadline.map_or(Duration::MAX, |deadline| {
            deadline.saturating_duration_since(Instant::now())
        });
        let address = self.peer.ip();
        let waiting = parts.logins.wait(self.account.as_str(), address, &pools);
        if tokio::time::timeout(time_left, waiting).await == Ok(true) {
            return Ok(());
        }

        parts.metrics.refused(overload::LIMIT_NAME);
        tracing::warn!(
            error = "the database or the CPU is overloaded",
            "refusing new logins; see storage.login_connections"
        );
        let refusal = Refusal::new(Failure::TemporaryAuthFailure, LoginOutcome::Unavailable);
        Err(refusal.text(overload::REFUSAL_TEXT).account(self.account))
    }

    /// Continues the current attempt if it is for this account, or starts a new one.
    pub fn begin(&mut self) -> Result<(), Refusal> {
        let account = self.account;
        let is_same_account = |attempt: &Attempt| attempt.account() == account.as_str();
        if self.attempt.as_ref().is_some_and(is_same_account) {
            return Ok(());
        }
        let limits = AttemptLimits::new(&self.config.login, &self.config.limits);
        let now = Instant::now();
        // Drop the previous attempt first. A stream has one attempt at a time, and the previous result is already known.
        *self.attempt = None;
        let attempts = &self.parts.attempts;
        let begun = attempts.begin(account.as_str(), self.peer.ip(), &limits, now);
        *self.attempt = Some(begun.map_err(|wait| throttled(wait, account))?);
        Ok(())
    }

    /// Waits until the password may be checked. If that would take too long, the attempt is refused with the time to wait.
    pub async fn wait_for_turn(&mut self) -> Result<(), Failed> {
        let deadline = Instant::now() + TURN_TIMEOUT;
        while let Some(attempt) = self.attempt.as_mut() {
            let now = Instant::now();
            let Err(wait) = attempt.try_take_turn(now) else {
                break;
            };
            if now + wait > deadline {
                *self.attempt = None;
                return Err(throttled(wait, self.account).into());
            }
            self.pause(wait.min(POLL_INTERVAL)).await?;
        }
        Ok(())
    }

    /// Counts a wrong password, and returns how long to delay the response. `password` is its mark, or `None` if the mechanism
    /// has not revealed it. Fails if a limit has been reached.
    pub fn count_wrong(
        &mut self,
        password: Option<Mark>,
        now: Instant,
    ) -> Result<Duration, Refusal> {
        let Some(attempt) = self.attempt.as_mut() else {
            return Ok(Duration::ZERO);
        };
        let counted = attempt.failed(password, now);
        counted.map_err(|wait| throttled(wait, self.account))
    }

    /// Records a successful login, which clears the account's wrong passwords.
    pub fn succeeded(&mut self) {
        if let Some(attempt) = self.attempt.take() {
            attempt.succeeded(Instant::now());
        }
    }

    pub async fn look_up(&self) -> Result<Option<LoginRecord>, Refusal> {
        let (host, localpart) = (self.account.domain(), self.account.localpart());
        let storage = &self.parts.storage;
        let found = storage.account_login(host, localpart.unwrap_or_default());
        found
            .await
            .map_err(|error| unavailable(&error, self.account))
    }

    /// Fake keys for an account that does not exist, so that a login to it fails like a wrong password.
    pub fn decoy(&self, hash: ScramHash) -> ScramKeys {
        let iterations = NonZeroU32::new(self.config.login.iterations).unwrap_or(NonZeroU32::MIN);
        let decoys = &self.parts.keys.decoys;
        decoys.keys(hash, self.account.as_str(), iterations)
    }

    /// Waits, but not beyond the end of the client's stream.
    async fn pause(&mut self, time: Duration) -> Result<(), NegotiationEnd> {
        match &mut self.stream {
            Some((connection, _)) => connection.pause(time).await?,
            None => tokio::time::sleep(time).await,
        }
        Ok(())
    }
}

/// The refusal after too many attempts. It does not reveal whether the password was right.
pub(super) fn throttled(wait: Duration, account: &BareJid) -> Refusal {
    let seconds = wait.as_secs() + 1;
    let mut refusal = Refusal::new(Failure::TemporaryAuthFailure, LoginOutcome::Throttled);
    refusal.wait_seconds = seconds;
    let text = format!("too many login attempts, wait {seconds} seconds");
    refusal.text(text).account(account)
}

/// The refusal of a login that failed because of the database.
pub fn unavailable(error: &eider_storage::Error, account: &BareJid) -> Refusal {
    tracing::warn!(%error, "login refused: cannot read the account from the database");
    Refusal::new(Failure::TemporaryAuthFailure, LoginOutcome::Unavailable).account(account)
}

pub fn stored_keys(login: &LoginRecord, hash: ScramHash) -> Option<ScramKeys> {
    keys_of(&login.credentials, hash)
}

/// The SCRAM keys for one hash, or `None` if none are stored or their iteration count is invalid.
pub fn keys_of(credentials: &Credentials, hash: ScramHash) -> Option<ScramKeys> {
    let keys = match hash {
        ScramHash::Sha1 => &credentials.sha1,
        ScramHash::Sha256 => &credentials.sha256,
        ScramHash::Sha512 => &credentials.sha512,
    };
    let keys = keys.as_ref()?;
    Some(ScramKeys {
        hash,
        salt: keys.salt.clone(),
        iterations: NonZeroU32::new(keys.iterations)?,
        stored_key: keys.stored_key.clone(),
        server_key: keys.server_key.clone(),
    })
}
