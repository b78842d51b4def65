//! RFC 6120 §6.4: the SASL exchange on the stream (auth, challenge, response, abort, failure and success).
//!
//! The mechanisms themselves are in `authenticate.rs`, and what SASL2 adds is in `sasl2.rs`.

use std::sync::atomic::Ordering;

use eider_base::metrics::LoginOutcome;
use eider_config::Host;
use eider_xmpp::element::Element;
use eider_xmpp::error::{StreamCondition, StreamError};
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::sasl::{self, Failure, Mechanism};
use eider_xmpp::stanza::{IqType, Received, iq_result};

use super::authenticate::VerifiedLogin;
use super::connection::{NegotiationEnd, stream_error};
use super::features::Offer;
use super::negotiation::Negotiation;

/// The way in which SASL is carried on the stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Profile {
    /// RFC 6120 §6.
    Classic,
    /// XEP-0388.
    Sasl2,
}

impl Profile {
    fn ns(self) -> &'static str {
        match self {
            Profile::Classic => ns::SASL,
            Profile::Sasl2 => ns::SASL2,
        }
    }
}

/// A failed login attempt. The client may try again.
#[derive(Debug)]
pub struct Refusal {
    pub failure: Failure,
    /// An English text for the user, which is also logged as the reason.
    pub text: Option<String>,
    pub outcome: LoginOutcome,
    /// The account that the client named, if it named one.
    pub account: Option<BareJid>,
    /// Whether it counts against `login.attempts_per_stream`.
    pub counts_as_attempt: bool,
    /// The time until the next attempt is allowed, if a limit on attempts was reached.
    pub wait_seconds: u64,
    /// Whether the client has proved that it is a device which was logged out. It is then told so, and may delete its data.
    pub is_logged_out: bool,
}

impl Refusal {
    /// Converts a temporary failure into a stream error, for clients that would mishandle a `<failure/>`.
    fn into_stream_error(self) -> StreamError {
        let condition = match self.outcome {
            LoginOutcome::Unavailable => StreamCondition::InternalServerError,
            _ => StreamCondition::PolicyViolation,
        };
        let fallback = "the server cannot check logins now, try again later";
        StreamError::with_text(condition, self.text.unwrap_or_else(|| fallback.to_owned()))
    }

    pub fn new(failure: Failure, outcome: LoginOutcome) -> Self {
        Refusal {
            failure,
            text: None,
            outcome,
            account: None,
            counts_as_attempt: true,
            wait_seconds: 0,
            is_logged_out: false,
        }
    }

    /// A refusal for a message that the mechanism does not accept.
    pub fn malformed(failure: Failure) -> Self {
        Refusal::new(failure, LoginOutcome::Refused)
    }

    pub fn text(mut self, text: impl Into<String>) -> Self {
        self.text = Some(text.into());
        self
    }

    pub fn account(mut self, account: &BareJid) -> Self {
        self.account = Some(account.clone());
        self
    }

    fn to_element(&self, profile: Profile) -> Element {
        let condition = Element::new(self.failure.as_str(), ns::SASL);
        let failure = Element::new("failure", profile.ns()).with_child(condition);
        let text = self.text.as_ref().map(|text| {
            Element::new("text", profile.ns())
                .with_attr_opt("xml:lang", (profile == Profile::Classic).then_some("en"))
                .with_text(text)
        });
        let logged_out = self
            .is_logged_out
            .then(|| Element::new("logged-out", ns::EIDER_LOGIN));
        failure.with_children(text).with_children(logged_out)
    }
}

/// How a login attempt failed.
#[derive(Debug)]
pub enum Failed {
    /// The client gets a `<failure/>` and may continue.
    Refused(Box<Refusal>),
    /// The stream ends.
    End(NegotiationEnd),
}

impl From<Refusal> for Failed {
    fn from(refusal: Refusal) -> Self {
        Failed::Refused(Box::new(refusal))
    }
}

impl From<NegotiationEnd> for Failed {
    fn from(end: NegotiationEnd) -> Self {
        Failed::End(end)
    }
}

impl Negotiation<'_> {
    /// Handles login attempts until one succeeds. Sends `<success/>`, unless that must wait for [`VerifiedLogin::inline`].
    pub async fn log_in(
        &mut self,
        host: &Host,
        offer: &Offer,
    ) -> Result<VerifiedLogin, NegotiationEnd> {
        loop {
            let element = match self.received().await? {
                Received::Other(element) => element,
                Received::Stanza(stanza) => {
                    self.answer_before_login(host, &stanza).await?;
                    continue;
                }
            };
            self.profile = match element.ns() {
                ns::SASL => Profile::Classic,
                ns::SASL2 if offer.sasl2 => Profile::Sasl2,
                _ => return Err(stream_error(StreamCondition::NotAuthorized)),
            };
            let is_sasl2 = self.profile == Profile::Sasl2;
            let is_offered = |m: &Mechanism| {
                offer.mechanisms.contains(m) || (is_sasl2 && offer.tokens.contains(m))
            };
            let mechanism = element
                .attr("mechanism")
                .and_then(Mechanism::from_name)
                .filter(is_offered);
            let tried = match (element.name(), is_sasl2) {
                ("auth", false) | ("authenticate", true) => {
                    self.try_once(host, offer, mechanism, &element).await
                }
                ("abort", _) => Err(Refusal::new(Failure::Aborted, LoginOutcome::Aborted).into()),
                _ => return Err(stream_error(StreamCondition::NotAuthorized)),
            };
            match tried {
                Ok(verified) => return Ok(verified),
                // Report a temporary failure as a stream error. After a SASL2 failure, Monal disables the account and Conversations
                // discards its token; after a stream error, both try again. Hosts with an external account source do the same for
                // classic SASL, because sources have outages more often.
                Err(Failed::Refused(refusal))
                    if (is_sasl2 || host.source.kind.is_some())
                        && refusal.failure == Failure::TemporaryAuthFailure =>
                {
                    self.log_refusal(&refusal);
                    return Err(refusal.into_stream_error().into());
                }
                Err(Failed::Refused(refusal)) => {
                    self.refuse(&refusal);
                    if refusal.counts_as_attempt {
                        self.count_failure(mechanism)?;
                    }
                }
                Err(Failed::End(end)) => return Err(end),
            }
        }
    }

    /// Runs the exchange that one `<auth/>` or `<authenticate/>` starts, and counts its result.
    async fn try_once(
        &mut self,
        host: &Host,
        offer: &Offer,
        mechanism: Option<Mechanism>,
        request: &Element,
    ) -> Result<VerifiedLogin, Failed> {
        let Some(mechanism) = mechanism else {
            return Err(Refusal::malformed(Failure::InvalidMechanism).into());
        };
        let outcome = match self.profile {
            Profile::Classic => self.classic(host, offer, mechanism, request).await,
            Profile::Sasl2 => Box::pin(self.sasl2(host, offer, mechanism, request)).await,
        };
        let result = match &outcome {
            Ok(_) => LoginOutcome::Success,
            Err(Failed::Refused(refusal)) => refusal.outcome,
            Err(Failed::End(_)) => LoginOutcome::Aborted,
        };
        self.parts.metrics.login(mechanism.as_str(), result);
        outcome
    }

    async fn classic(
        &mut self,
        host: &Host,
        offer: &Offer,
        mechanism: Mechanism,
        auth: &Element,
    ) -> Result<VerifiedLogin, Failed> {
        let initial = sasl::decode(&auth.text()).map_err(Refusal::malformed)?;
        let (verified, data) = self.authenticate(host, offer, mechanism, initial).await?;
        let mut success = Element::new("success", ns::SASL);
        if let Some(message) = data {
            success.push_text(&sasl::encode(message.as_bytes()));
        }
        self.connection.send(&success.to_xml());
        Ok(verified)
    }

    /// Sends a challenge and waits for the response.
    pub async fn challenge(&mut self, message: &[u8]) -> Result<Vec<u8>, Failed> {
        let mut challenge = Element::new("challenge", self.profile.ns());
        if !message.is_empty() {
            challenge.push_text(&sasl::encode(message));
        }
        let response = self.exchange(&challenge, "response").await?.text();
        let response = match self.profile {
            Profile::Classic => response.as_str(),
            // Accept surrounding whitespace, which XEP-0388 §2.2 only discourages.
            Profile::Sasl2 => response.trim_ascii(),
        };
        let message = sasl::decode(response).map_err(Refusal::malformed)?;
        Ok(message.unwrap_or_default())
    }

    /// Sends one element of the exchange, and waits for the client's element with this name, or for `<abort/>`.
    pub async fn exchange(&mut self, own: &Element, expected: &str) -> Result<Element, Failed> {
        self.connection.send(&own.to_xml());
        let ns = self.profile.ns();
        match self.received().await? {
            Received::Other(element) if element.is(expected, ns) => Ok(element),
            Received::Other(element) if element.is("abort", ns) => {
                Err(Refusal::new(Failure::Aborted, LoginOutcome::Aborted).into())
            }
            _ => Err(stream_error(StreamCondition::NotAuthorized).into()),
        }
    }

    /// Returns the initial response. If the client sent none, an empty challenge requests it.
    pub async fn initial(&mut self, initial: Option<Vec<u8>>) -> Result<Vec<u8>, Failed> {
        match initial {
            Some(message) => Ok(message),
            None => self.challenge(b"").await,
        }
    }

    fn refuse(&mut self, refusal: &Refusal) {
        self.log_refusal(refusal);
        self.connection
            .send(&refusal.to_element(self.profile).to_xml());
    }

    fn log_refusal(&self, refusal: &Refusal) {
        let account = refusal.account.as_ref();
        tracing::info!(
            peer = %self.peer,
            account = account.map(tracing::field::display),
            condition = refusal.failure.as_str(),
            reason = refusal.text.as_deref(),
            "login refused"
        );
    }

    /// The stream features that advertise in-band registration for this host.
    pub fn offers_registration(&self, host: &Host) -> Vec<Element> {
        let hook = self.parts.before_login.as_ref();
        hook.map_or_else(Vec::new, |hook| hook.features(&host.name, self.peer))
    }

    /// Answers a stanza before login. Only registration is allowed (RFC 6120 §4.9.3.12).
    async fn answer_before_login(
        &mut self,
        host: &Host,
        stanza: &eider_xmpp::stanza::Stanza,
    ) -> Result<(), NegotiationEnd> {
        let is_ping = stanza.iq_type() == Ok(IqType::Get) && stanza.has("ping", ns::PING);
        let answer = match &self.parts.before_login {
            // Answer a ping once a registration form was sent, because Gajim pings while its user fills in the form.
            _ if is_ping && self.has_form.load(Ordering::Relaxed) => Some(iq_result(stanza, None)),
            Some(hook) => {
                let begin = || hook.begin(&host.name, self.peer);
                self.registrar
                    .get_or_insert_with(begin)
                    .answer(stanza)
                    .await
            }
            None => None,
        };
        let answer = answer.ok_or_else(|| stream_error(StreamCondition::NotAuthorized))?;
        // The error for a wrong CAPTCHA contains a form too. Instructions alone leave nothing to fill in.
        let query = answer.child("query", ns::REGISTER);
        if query.is_some_and(|query| query.children().any(|part| part.name() != "instructions")) {
            self.has_form.store(true, Ordering::Relaxed);
        }
        let text = String::from_utf8_lossy(answer.as_bytes()).into_owned();
        self.connection.send(&text);
        Ok(())
    }
}
