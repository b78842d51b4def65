//! RFC 6120 §6.3: verifies the credentials for each SASL mechanism, then decides whether the account may log in.

use std::num::NonZeroU32;
use std::time::{Duration, Instant};

use eider_storage::LoginRecord;
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::sasl::scram::downgrade_hash;
use eider_xmpp::sasl::{
    self, ClientFirst, Failure, Mechanism, Password, Plain, ScramError, ScramHash, ScramKeys,
};

use super::attempts::{Exchange, WrongProof, made_with};
use super::features::Offer;
use super::negotiation::Negotiation;
use super::sasl::{Failed, Profile, Refusal};
use super::{Identity, Inline, KnownClient, random};
use crate::access::{Attempt, AttemptLimits, Mark, SessionPermit, Subject};
use crate::config::{Action, Host};
use crate::metrics::LoginOutcome;
use crate::tls::xmpp_addresses;

/// The number of random bytes in the server's half of a SCRAM nonce.
const NONCE_BYTES: usize = 18;
/// A PLAIN password is checked with the first of these hashes that has keys: cheapest first, but SHA-1 last.
pub const PLAIN_HASHES: [ScramHash; 3] = [ScramHash::Sha256, ScramHash::Sha512, ScramHash::Sha1];
/// The longest time that an attempt waits for its turn. Some clients time out after ten seconds.
pub const TURN_TIMEOUT: Duration = Duration::from_secs(8);
/// How often a waiting attempt checks whether its turn has come.
pub const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// A login that is authenticated and allowed.
#[derive(Debug)]
pub struct Proven {
    pub identity: Identity,
    pub login: Option<LoginRecord>,
    pub session: SessionPermit,
    /// The record of a SASL2 client that has identified itself.
    pub client: Option<KnownClient>,
    /// The requests of a SASL2 client that the account's home must answer.
    pub inline: Option<Box<Inline>>,
}

impl Negotiation<'_> {
    /// Runs one mechanism. Returns the login and the additional data for `<success/>`.
    pub async fn authenticate(
        &mut self,
        host: &Host,
        offer: &Offer,
        mechanism: Mechanism,
        initial: Option<Vec<u8>>,
    ) -> Result<(Proven, Option<String>), Failed> {
        if self.walk.begins_with(mechanism) {
            self.attempt = None;
        }
        let message = match (mechanism, initial) {
            // RFC 6120 §6.4.2: the trace is optional, so a client that sends none gets no challenge.
            (Mechanism::Anonymous, initial) => initial.unwrap_or_default(),
            (_, initial) => self.initial(initial).await?,
        };
        match mechanism {
            Mechanism::Scram { hash, plus } => {
                let (proven, verifier) = self.scram(host, offer, (hash, plus), message).await?;
                Ok((proven, Some(verifier)))
            }
            Mechanism::Plain => Ok((self.plain(host, &message).await?, None)),
            Mechanism::Anonymous => Ok((self.anonymous(host, &message)?, None)),
            Mechanism::External => Ok((self.external(host, &message).await?, None)),
            // A token belongs to the client that SASL2 names, and is checked in `fast.rs`.
            Mechanism::Token(_) => Err(Refusal::malformed(Failure::InvalidMechanism).into()),
        }
    }

    async fn scram(
        &mut self,
        host: &Host,
        offer: &Offer,
        (hash, plus): (ScramHash, bool),
        client_first: Vec<u8>,
    ) -> Result<(Proven, String), Failed> {
        let plus_offered = offer.has_plus();
        let first = ClientFirst::parse(hash, plus, plus_offered, &self.bindings, &client_first)
            .map_err(|error| scram_refusal(error, None))?;
        let account = BareJid::new(Some(first.username()), &host.name)
            .map_err(|_| scram_refusal(ScramError::InvalidUsernameEncoding, None))?;
        self.check_authzid(first.authzid(), &account)?;
        self.begin_attempt(&account)?;
        self.wait_for_turn(&account).await?;
        let login = self.look_up(&account).await?;
        let keys = login.as_ref().and_then(|login| stored_keys(login, hash));
        // An account without keys for this hash fails like an account that does not exist.
        let keys = keys.unwrap_or_else(|| self.decoy(hash, &account));
        let exchange = Exchange {
            hash,
            plus,
            plus_offered,
            bindings: self.bindings.clone(),
            client_first,
            salt: keys.salt.clone(),
            iterations: keys.iterations,
            nonce: random::token::<NONCE_BYTES>(&*self.parts.random),
            downgrade: downgrade_hash(hash, &offer.mechanisms, &offer.bindings),
        };
        let (challenged, server_first) = first
            .challenge(keys, &exchange.nonce, Some(&exchange.downgrade))
            .map_err(|error| scram_refusal(error, Some(&account)))?;
        let client_final = self.challenge(server_first.as_bytes()).await?;
        match (challenged.finish(&client_final), login) {
            (Ok(verifier), Some(login)) => {
                let mechanism = Mechanism::Scram { hash, plus };
                Ok((self.admit(account, mechanism, Some(login))?, verifier))
            }
            (Err(error), _) if error != ScramError::InvalidProof => {
                Err(scram_refusal(error, Some(&account)).into())
            }
            _ => {
                let at = Instant::now();
                let pause = self.count_wrong(&account, None, at)?;
                self.walk.remember(WrongProof {
                    account: account.clone(),
                    exchange,
                    client_final,
                    at,
                });
                self.connection.pause(pause).await?;
                Err(scram_refusal(ScramError::InvalidProof, Some(&account)).into())
            }
        }
    }

    async fn plain(&mut self, host: &Host, message: &[u8]) -> Result<Proven, Failed> {
        let plain = Plain::parse(message).map_err(Refusal::malformed)?;
        let account = BareJid::new(Some(&plain.username), &host.name)
            .map_err(|_| Refusal::malformed(Failure::NotAuthorized))?;
        self.check_authzid(plain.authzid.as_deref(), &account)?;
        self.begin_attempt(&account)?;
        let login = self.look_up(&account).await?;
        let found = login.as_ref().and_then(|login| {
            PLAIN_HASHES
                .into_iter()
                .find_map(|hash| stored_keys(login, hash))
        });
        // An unknown account takes as long as a real one, so timing does not reveal which exist.
        let keys = found.unwrap_or_else(|| self.decoy(PLAIN_HASHES[0], &account));
        let password = plain.password;
        let forms: Vec<&str> = password.forms().collect();
        let mark = self.parts.attempts.mark(&keys.salt, &forms);
        let again = self
            .attempt
            .as_mut()
            .and_then(|a| a.again(mark, Instant::now()));
        match again {
            // Pause before deriving keys: the SCRAM proofs still count meanwhile, which limits the work a client can cause.
            Some(pause) => self.connection.pause(pause).await?,
            None => self.wait_for_turn(&account).await?,
        }
        let (fits, counted) = self
            .verify(&account, keys, password, again.is_some())
            .await?;
        if let Some(login) = login.filter(|_| fits) {
            return self.admit(account, Mechanism::Plain, Some(login));
        }
        if let Some(attempt) = &self.attempt {
            // One password counts as one attempt, however many mechanisms tried it.
            counted.into_iter().for_each(|at| attempt.give_back(at));
        }
        if again.is_none() {
            let pause = self.count_wrong(&account, Some(mark), Instant::now())?;
            self.connection.pause(pause).await?;
        }
        let refusal = Refusal::malformed(Failure::NotAuthorized);
        Err(refusal.account(&account).into())
    }

    /// Checks a password, unless it `is_wrong` already. Returns whether it matches, and the times at which failed SCRAM proofs of
    /// the same password were counted in this round of mechanisms.
    async fn verify(
        &mut self,
        account: &BareJid,
        keys: ScramKeys,
        password: Password,
        is_wrong: bool,
    ) -> Result<(bool, Vec<Instant>), Refusal> {
        let proofs = self.walk.take_proofs(account);
        // A right password costs the same work. Otherwise timing would reveal a result that is withheld.
        let checked = self.parts.passwords.run(move || {
            let fits = !is_wrong && keys.verify(&password);
            (fits, made_with(&proofs, &password))
        });
        checked.await.map_err(|overloaded| {
            Refusal::new(Failure::TemporaryAuthFailure, LoginOutcome::Unavailable)
                .text(overloaded.to_string())
                .account(account)
        })
    }

    fn anonymous(&mut self, host: &Host, message: &[u8]) -> Result<Proven, Failed> {
        let trace = sasl::trace(message).map_err(Refusal::malformed)?;
        let localpart = random::localpart(&*self.parts.random);
        let account = BareJid::new(Some(&localpart), &host.name)
            .map_err(|_| Refusal::new(Failure::TemporaryAuthFailure, LoginOutcome::Unavailable))?;
        tracing::info!(peer = %self.peer, %account, trace, "anonymous login");
        // An anonymous login must not clear the failures of an account that was tried before.
        self.attempt = None;
        self.admit(account, Mechanism::Anonymous, None)
    }

    /// XEP-0178 §2: selects one of the addresses in the client certificate, which the TLS handshake has already verified.
    async fn external(&mut self, host: &Host, message: &[u8]) -> Result<Proven, Failed> {
        let wished = sasl::requested_identity(message).map_err(Refusal::malformed)?;
        let invalid = || Refusal::malformed(Failure::InvalidAuthzid);
        let stated = self.certified(host);
        let account = match (&wished, &stated[..]) {
            (Some(wished), _) => {
                let wished = BareJid::parse(wished).map_err(|_| invalid())?;
                stated
                    .into_iter()
                    .find(|stated| *stated == wished)
                    .ok_or_else(invalid)?
            }
            (None, [only]) => only.clone(),
            (None, _) => return Err(invalid().into()),
        };
        self.begin_attempt(&account)?;
        match self.look_up(&account).await? {
            Some(login) => self.admit(account, Mechanism::External, Some(login)),
            None => Err(Refusal::malformed(Failure::NotAuthorized)
                .account(&account)
                .into()),
        }
    }

    /// The accounts of this host that the client certificate names.
    fn certified(&self, host: &Host) -> Vec<BareJid> {
        let certificate = self
            .tls
            .as_ref()
            .and_then(|tls| tls.client_certificate.as_ref());
        let stated = certificate.map(|certificate| xmpp_addresses(certificate));
        let mut accounts: Vec<BareJid> = stated
            .unwrap_or_default()
            .iter()
            .filter_map(|address| BareJid::parse(address).ok())
            .filter(|account| account.domain() == host.name && account.localpart().is_some())
            .collect();
        accounts.dedup();
        accounts
    }

    /// Whether EXTERNAL can succeed on this connection.
    pub fn has_certificate_for(&self, host: &Host) -> bool {
        !self.certified(host).is_empty()
    }

    /// Decides whether an authenticated user may log in now, from this address.
    pub fn admit(
        &mut self,
        account: BareJid,
        mechanism: Mechanism,
        login: Option<LoginRecord>,
    ) -> Result<Proven, Failed> {
        let refused = |failure, text: &str| {
            Refusal::new(failure, LoginOutcome::Forbidden)
                .text(text)
                .account(&account)
        };
        // Certificates and tokens cannot be guessed, so the limit on wrong passwords does not apply to them.
        if !matches!(mechanism, Mechanism::External | Mechanism::Token(_))
            && let Some(attempt) = &self.attempt
        {
            let told = attempt.may_tell(Instant::now());
            told.map_err(|wait| throttled(wait).account(&account))?;
        }
        if login.as_ref().is_some_and(|login| login.disabled) {
            return Err(refused(Failure::AccountDisabled, "the account is disabled").into());
        }
        let anonymous = mechanism == Mechanism::Anonymous;
        let subject = Subject {
            account: (!anonymous).then(|| account.as_str()),
            host: Some(account.domain()),
            address: Some(self.peer.ip()),
        };
        if !self.parts.policy.allows(Action::Login, &subject) {
            return Err(refused(
                Failure::NotAuthorized,
                "login is not allowed by the access rules",
            )
            .into());
        }
        let session = self
            .parts
            .admission
            .log_in(self.peer.ip(), &self.config.limits);
        let session = session.map_err(|refusal| {
            self.parts.metrics.refused(refusal.as_str());
            refused(
                Failure::TemporaryAuthFailure,
                "too many sessions from this address",
            )
        })?;
        if let Some(attempt) = self.attempt.take() {
            attempt.succeeded(Instant::now());
        }
        Ok(Proven {
            identity: Identity {
                account,
                mechanism,
                anonymous,
            },
            login,
            session,
            client: None,
            inline: None,
        })
    }

    /// Continues the current attempt if it is for this account, or starts a new one.
    pub fn begin_attempt(&mut self, account: &BareJid) -> Result<(), Refusal> {
        let goes_on = |attempt: &Attempt| attempt.account() == account.as_str();
        if self.attempt.as_ref().is_some_and(goes_on) {
            return Ok(());
        }
        let limits = AttemptLimits::new(&self.config.login, &self.config.limits);
        let now = Instant::now();
        // A stream has one attempt at a time, and the result of the previous one is known.
        self.attempt = None;
        let attempts = &self.parts.attempts;
        let begun = attempts.begin(account.as_str(), self.peer.ip(), &limits, now);
        self.attempt = Some(begun.map_err(|wait| throttled(wait).account(account))?);
        Ok(())
    }

    /// Waits until the password may be checked. If that would take too long, the attempt is refused with the time to wait.
    async fn wait_for_turn(&mut self, account: &BareJid) -> Result<(), Failed> {
        let deadline = Instant::now() + TURN_TIMEOUT;
        while let Some(attempt) = &mut self.attempt {
            let now = Instant::now();
            let Err(wait) = attempt.turn(now) else {
                break;
            };
            if now + wait > deadline {
                self.attempt = None;
                return Err(throttled(wait).account(account).into());
            }
            self.connection.pause(wait.min(POLL_INTERVAL)).await?;
        }
        Ok(())
    }

    /// Counts a wrong password, and returns how long to delay the failure.
    fn count_wrong(
        &mut self,
        account: &BareJid,
        password: Option<Mark>,
        now: Instant,
    ) -> Result<Duration, Refusal> {
        let Some(attempt) = &mut self.attempt else {
            return Ok(Duration::ZERO);
        };
        let counted = attempt.failed(password, now);
        counted.map_err(|wait| throttled(wait).account(account))
    }

    pub async fn look_up(&self, account: &BareJid) -> Result<Option<LoginRecord>, Refusal> {
        let localpart = account.localpart().unwrap_or_default();
        let found = self
            .parts
            .storage
            .account_login(account.domain(), localpart)
            .await;
        found.map_err(|error| unavailable(&error, account))
    }

    /// RFC 6120 §6.3.8: the authorization identity must be the account itself. With SASL2, it must also match the `from` of the
    /// stream header (XEP-0388 §4.4).
    fn check_authzid(&self, authzid: Option<&str>, account: &BareJid) -> Result<(), Refusal> {
        let Some(authzid) = authzid else {
            return Ok(());
        };
        let from = self
            .from
            .as_ref()
            .filter(|_| self.profile == Profile::Sasl2);
        let is_announced = from.is_none_or(|from| from.bare_str() == account.as_str());
        match Jid::parse(authzid) {
            Ok(jid) if is_announced && jid.as_str() == account.as_str() => Ok(()),
            _ => Err(Refusal::malformed(Failure::InvalidAuthzid).account(account)),
        }
    }

    fn decoy(&self, hash: ScramHash, account: &BareJid) -> ScramKeys {
        let iterations = NonZeroU32::new(self.config.login.iterations).unwrap_or(NonZeroU32::MIN);
        self.parts
            .keys
            .decoys
            .keys(hash, account.as_str(), iterations)
    }
}

/// The refusal after too many attempts. It does not reveal whether the password was right.
pub fn throttled(wait: Duration) -> Refusal {
    let seconds = wait.as_secs() + 1;
    Refusal::new(Failure::TemporaryAuthFailure, LoginOutcome::Throttled)
        .text(format!("too many login attempts, wait {seconds} seconds"))
}

/// The refusal of a login that failed because of the database.
pub fn unavailable(error: &eider_storage::Error, account: &BareJid) -> Refusal {
    tracing::warn!(%error, "login refused: cannot read the account from the database");
    Refusal::new(Failure::TemporaryAuthFailure, LoginOutcome::Unavailable).account(account)
}

pub fn stored_keys(login: &LoginRecord, hash: ScramHash) -> Option<ScramKeys> {
    let credentials = &login.credentials;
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

/// RFC 6120 allows no additional data in a failure, so the error value of RFC 5802 is sent as its text.
fn scram_refusal(error: ScramError, account: Option<&BareJid>) -> Refusal {
    let mut refusal = Refusal::malformed(error.failure()).text(format!("e={}", error.value()));
    // Requesting an unsupported channel binding type does not count as an attempt.
    refusal.is_try = error != ScramError::UnsupportedChannelBindingType;
    refusal.account = account.cloned();
    refusal
}
