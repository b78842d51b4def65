//! RFC 6120 §6.3: verifies the credentials for each SASL mechanism, then decides whether the account may log in.
//!
//! `self.attempt` is the current login attempt, which counts against the limits on wrong passwords and may have to wait for its
//! turn. `self.stream_attempts` records the mechanisms and wrong SCRAM proofs of this connection, so that one password tried with
//! several mechanisms counts once. After a login in which the host's account source had no part, `confirm` checks, if necessary,
//! that the source still accepts the account.

use std::time::Instant;

use eider_base::metrics::LoginOutcome;
use eider_base::random;
use eider_config::Host;
use eider_storage::{LoginRecord, Timestamp};
use eider_tls::{valid_from, xmpp_addresses};
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::sasl::scram::downgrade_hash;
use eider_xmpp::sasl::{self, ClientFirst, Failure, Mechanism, Plain, ScramError, ScramHash};

use super::attempts::{Exchange, WrongProof};
use super::check::LoginCheck;
use super::features::Offer;
use super::negotiation::Negotiation;
use super::sasl::{Failed, Profile, Refusal};
use super::source_login::KeyOwner;
use super::{Confirmation, Identity, Inline, KnownClient, device_password};
use crate::access::SessionPermit;

/// The number of random bytes in the server's half of a SCRAM nonce.
const NONCE_BYTES: usize = 18;

/// A login that is authenticated and allowed.
#[derive(Debug)]
pub struct VerifiedLogin {
    pub identity: Identity,
    pub login: Option<LoginRecord>,
    pub session: SessionPermit,
    /// The id of the device password that the client used, or that it got its token with.
    pub device_password: Option<i64>,
    /// If the client has sent the password of an account source, its tag under each token key.
    pub password_tags: Vec<i64>,
    /// The record of a SASL2 client that has identified itself.
    pub client: Option<KnownClient>,
    /// A SASL2 client's requests to bind or resume. The account's home (the cluster member that serves it) answers them.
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
    ) -> Result<(VerifiedLogin, Option<String>), Failed> {
        // A mechanism that was already tried means that the client starts over, possibly with another password: a new attempt.
        if self.stream_attempts.record_mechanism(mechanism) {
            self.attempt = None;
        }
        let message = match (mechanism, initial) {
            // RFC 6120 §6.4.2: the trace is optional, so a client that sends none gets no challenge.
            (Mechanism::Anonymous, initial) => initial.unwrap_or_default(),
            (_, initial) => self.initial(initial).await?,
        };
        match mechanism {
            Mechanism::Scram { hash, plus } => {
                let (verified, verifier) = self.scram(host, offer, hash, plus, message).await?;
                Ok((verified, Some(verifier)))
            }
            Mechanism::Plain => Ok((self.plain(host, &message).await?, None)),
            Mechanism::OAuthBearer => Ok((Box::pin(self.bearer(host, &message)).await?, None)),
            Mechanism::Anonymous => Ok((self.anonymous(host, &message)?, None)),
            Mechanism::External => Ok((self.external(host, &message).await?, None)),
            // A token belongs to the client that SASL2 names, and is checked in `fast.rs`.
            Mechanism::Token(_) => Err(Refusal::malformed(Failure::InvalidMechanism).into()),
        }
    }

    /// Runs a SCRAM exchange (RFC 5802) from the client's first message. Returns the login and the server's final message.
    ///
    /// The keys can include those of device passwords, so `identify` also returns the key that the proof matched. An exchange
    /// with a wrong proof is remembered, so that its count can be retracted if the client sends the same password with PLAIN.
    /// Downgrade protection (XEP-0474) can be turned off for WebSocket and BOSH, because Strophe.js 1.6 cannot log in with it.
    async fn scram(
        &mut self,
        host: &Host,
        offer: &Offer,
        hash: ScramHash,
        plus: bool,
        client_first: Vec<u8>,
    ) -> Result<(VerifiedLogin, String), Failed> {
        let plus_offered = offer.has_plus();
        let first = ClientFirst::parse(hash, plus, plus_offered, &self.bindings, &client_first)
            .map_err(|error| scram_refusal(error, None))?;
        let account = BareJid::new(Some(first.username()), &host.name)
            .map_err(|_| scram_refusal(ScramError::InvalidUsernameEncoding, None))?;
        self.check_authzid(first.authzid(), &account)?;
        let mut check = self.check(&account);
        check.wait_for_database().await?;
        check.begin()?;
        check.wait_for_turn().await?;
        let (keys, owner) = check.scram_keys(hash).await?;
        // An account without keys for this hash fails like an account that does not exist.
        let keys = keys.unwrap_or_else(|| check.decoy(hash));
        let is_protected = !self.is_web || self.config.login.web_downgrade_protection;
        let exchange = Exchange {
            hash,
            plus,
            plus_offered,
            bindings: self.bindings.clone(),
            client_first,
            salt: keys.salt.clone(),
            iterations: keys.iterations,
            nonce: random::token::<NONCE_BYTES>(&*self.parts.random),
            downgrade: is_protected
                .then(|| downgrade_hash(hash, &offer.mechanisms, &offer.bindings)),
        };
        let (challenged, server_first) = first
            .challenge(keys, &exchange.nonce, exchange.downgrade.as_deref())
            .map_err(|error| scram_refusal(error, Some(&account)))?;
        let client_final = self.challenge(server_first.as_bytes()).await?;
        match (challenged.identify(&client_final), owner) {
            (Ok((verifier, key)), Some(owner)) => {
                // A `Person` comes from an external account source. `vouched` creates its account if necessary.
                let login = match owner {
                    KeyOwner::Account(mut login) => {
                        self.check(&account).confirm(&mut login).await?;
                        *login
                    }
                    KeyOwner::Person(person) => self.check(&account).vouched(&person).await?,
                };
                let device = device_password::with_key(&login, hash, &key);
                let mut verified =
                    self.admit(account, Mechanism::Scram { hash, plus }, Some(login))?;
                verified.device_password = device;
                self.refuse_if_paused(&verified).await?;
                Ok((verified, verifier))
            }
            (Err(error), _) if error != ScramError::InvalidProof => {
                Err(scram_refusal(error, Some(&account)).into())
            }
            _ => {
                let at = Instant::now();
                let pause = self.check(&account).count_wrong(None, at)?;
                self.stream_attempts.remember(WrongProof {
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

    async fn plain(&mut self, host: &Host, message: &[u8]) -> Result<VerifiedLogin, Failed> {
        let plain = Plain::parse(message).map_err(Refusal::malformed)?;
        let account = BareJid::new(Some(&plain.username), &host.name)
            .map_err(|_| Refusal::malformed(Failure::NotAuthorized))?;
        self.check_authzid(plain.authzid.as_deref(), &account)?;
        if let Some(name) = account.localpart().filter(|name| host.needs_jwt(name)) {
            return Box::pin(self.jwt(host, plain.password.as_received(), Some(name), None)).await;
        }
        let (login, device) = self
            .check(&account)
            .password(plain.password.clone())
            .await?;
        let mut verified = self.admit(account, Mechanism::Plain, Some(login))?;
        verified.device_password = device;
        self.refuse_if_paused(&verified).await?;
        let account = &verified.identity.account;
        if device.is_none() && host.is_from_source(account.localpart().unwrap_or_default()) {
            let keys = self.parts.keys.token_keys();
            let tags = keys
                .iter()
                .map(|key| key.password_tag(account, plain.password.as_received()));
            verified.password_tags = tags.collect();
        }
        // Derive the SCRAM keys that the account lacks from its own password. This must wait until the login is admitted, because
        // the time that it takes would reveal a right password.
        if let Some(login) = verified.login.as_mut().filter(|_| device.is_none()) {
            let mut check = self.check(&verified.identity.account);
            check.complete_keys(login, plain.password).await;
        }
        Ok(verified)
    }

    fn anonymous(&mut self, host: &Host, message: &[u8]) -> Result<VerifiedLogin, Failed> {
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
    async fn external(&mut self, host: &Host, message: &[u8]) -> Result<VerifiedLogin, Failed> {
        let requested = sasl::requested_identity(message).map_err(Refusal::malformed)?;
        let invalid = || Refusal::malformed(Failure::InvalidAuthzid);
        let listed = self.certificate_accounts(host);
        let account = match (&requested, &listed[..]) {
            (Some(requested), _) => {
                let requested = BareJid::parse(requested).map_err(|_| invalid())?;
                listed
                    .into_iter()
                    .find(|listed| *listed == requested)
                    .ok_or_else(invalid)?
            }
            (None, [only]) => only.clone(),
            (None, _) => return Err(invalid().into()),
        };
        self.check(&account).wait_for_database().await?;
        self.check(&account).begin()?;
        let login = self.check(&account).look_up().await?;
        match login {
            Some(mut login) => {
                let revoked_at = self.parts.accounts.certificates_revoked_at(&account).await;
                let revoked_at =
                    revoked_at.map_err(|error| super::check::unavailable(&error, &account))?;
                if revoked_at.is_some_and(|at| self.certificate_predates(at)) {
                    tracing::warn!(%account, "login refused: the certificate is that of a removed account");
                    return Err(Refusal::malformed(Failure::NotAuthorized)
                        .account(&account)
                        .into());
                }

                self.check(&account).confirm(&mut login).await?;
                // The certificate's CA vouches for somebody who may never send her password.
                if let Some(confirmation) = Confirmation::of(&self.config, &account, login.id) {
                    let recorded = confirmation.record(&*self.parts.storage).await;
                    recorded.map_err(|error| super::check::unavailable(&error, &account))?;
                }
                self.admit(account, Mechanism::External, Some(login))
            }
            None => Err(Refusal::malformed(Failure::NotAuthorized)
                .account(&account)
                .into()),
        }
    }

    /// Whether the client certificate was valid before the second of `at`. A script may replace it within that second.
    fn certificate_predates(&self, at: Timestamp) -> bool {
        let certificate = self
            .tls
            .as_ref()
            .and_then(|tls| tls.client_certificate.as_ref());
        let start = certificate.and_then(|certificate| valid_from(certificate));
        start.is_none_or(|seconds| seconds < at.0 / 1_000_000)
    }

    /// The accounts of this host that the client certificate names.
    fn certificate_accounts(&self, host: &Host) -> Vec<BareJid> {
        let certificate = self
            .tls
            .as_ref()
            .and_then(|tls| tls.client_certificate.as_ref());
        let listed = certificate.map(|certificate| xmpp_addresses(certificate));
        let mut accounts: Vec<BareJid> = listed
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
        !self.certificate_accounts(host).is_empty()
    }

    /// Admits an authenticated user, if the access rules and the limits allow it.
    pub fn admit(
        &mut self,
        account: BareJid,
        mechanism: Mechanism,
        login: Option<LoginRecord>,
    ) -> Result<VerifiedLogin, Failed> {
        self.check(&account).allow(mechanism, login.as_ref())?;
        let session = self
            .parts
            .admission
            .log_in(self.peer.ip(), &self.config.limits);
        let session = session.map_err(|refusal| {
            self.parts.metrics.refused(refusal.as_str());
            Refusal::new(Failure::TemporaryAuthFailure, LoginOutcome::Forbidden)
                .text("too many sessions from this address")
                .account(&account)
        })?;
        self.check(&account).succeeded();
        Ok(VerifiedLogin {
            identity: Identity {
                account,
                mechanism,
                anonymous: mechanism == Mechanism::Anonymous,
            },
            login,
            session,
            device_password: None,
            password_tags: Vec::new(),
            client: None,
            inline: None,
        })
    }

    /// The checks for a login to this account on this stream.
    pub fn check<'s>(&'s mut self, account: &'s BareJid) -> LoginCheck<'s> {
        LoginCheck {
            parts: self.parts,
            config: &self.config,
            account,
            peer: self.peer,
            admission_deadline: Some(self.admission_deadline()),
            attempt: &mut self.attempt,
            stream: Some((&mut self.connection, &mut self.stream_attempts)),
        }
    }

    /// RFC 6120 §6.3.8: the authorization identity must be the account itself. With SASL2, it must also match the `from` of the
    /// stream header (XEP-0388 §4.4).
    pub fn check_authzid(&self, authzid: Option<&str>, account: &BareJid) -> Result<(), Refusal> {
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
}

/// RFC 6120 allows no additional data in a failure, so the error value of RFC 5802 is sent as its text.
fn scram_refusal(error: ScramError, account: Option<&BareJid>) -> Refusal {
    let mut refusal = Refusal::malformed(error.failure()).text(format!("e={}", error.value()));
    // Requesting an unsupported channel binding type does not count as an attempt.
    refusal.counts_as_attempt = error != ScramError::UnsupportedChannelBindingType;
    refusal.account = account.cloned();
    refusal
}
