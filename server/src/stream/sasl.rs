//! RFC 6120 §6.4: the SASL exchange on the stream (auth, challenge, response, abort, failure and success).
//!
//! The mechanisms themselves are in `authenticate.rs`.

use eider_xmpp::element::Element;
use eider_xmpp::error::StreamCondition;
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::sasl::{self, Failure, Mechanism};
use eider_xmpp::stanza::Received;

use super::authenticate::Proven;
use super::connection::{NegotiationEnd, stream_error};
use super::features::Offer;
use super::negotiation::Negotiation;
use crate::config::Host;
use crate::metrics::LoginOutcome;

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
    pub is_try: bool,
}

impl Refusal {
    pub fn new(failure: Failure, outcome: LoginOutcome) -> Self {
        Refusal {
            failure,
            text: None,
            outcome,
            account: None,
            is_try: true,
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

    fn to_element(&self) -> Element {
        let condition = Element::new(self.failure.as_str(), ns::SASL);
        let failure = Element::new("failure", ns::SASL).with_child(condition);
        match &self.text {
            Some(text) => {
                let text = Element::new("text", ns::SASL)
                    .with_attr("xml:lang", "en")
                    .with_text(text);
                failure.with_child(text)
            }
            None => failure,
        }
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
    /// Handles login attempts until one succeeds, then sends `<success/>`.
    pub async fn log_in(&mut self, host: &Host, offer: &Offer) -> Result<Proven, NegotiationEnd> {
        loop {
            let element = match self.received().await? {
                Received::Other(element) => element,
                Received::Stanza(stanza) => {
                    self.answer_before_login(host, &stanza).await?;
                    continue;
                }
            };
            let name = element.attr("mechanism").unwrap_or_default();
            let mechanism = Mechanism::from_name(name).filter(|m| offer.mechanisms.contains(m));
            let tried = if element.is("auth", ns::SASL) {
                let message = element.text();
                self.try_once(host, offer, mechanism, &message).await
            } else if element.is("abort", ns::SASL) {
                Err(Refusal::new(Failure::Aborted, LoginOutcome::Aborted).into())
            } else {
                return Err(stream_error(StreamCondition::NotAuthorized));
            };
            match tried {
                Ok((proven, success)) => {
                    let mut element = Element::new("success", ns::SASL);
                    if let Some(message) = success {
                        element.push_text(&sasl::encode(message.as_bytes()));
                    }
                    self.connection.send(&element.to_xml());
                    return Ok(proven);
                }
                Err(Failed::Refused(refusal)) => {
                    self.refuse(&refusal);
                    if refusal.is_try {
                        self.count_failure(mechanism)?;
                    }
                }
                Err(Failed::End(end)) => return Err(end),
            }
        }
    }

    /// Runs the exchange that one `<auth/>` starts. Returns the login and the additional data for `<success/>`.
    async fn try_once(
        &mut self,
        host: &Host,
        offer: &Offer,
        mechanism: Option<Mechanism>,
        message: &str,
    ) -> Result<(Proven, Option<String>), Failed> {
        let Some(mechanism) = mechanism else {
            return Err(Refusal::malformed(Failure::InvalidMechanism).into());
        };
        let outcome = match sasl::decode(message) {
            Ok(initial) => self.authenticate(host, offer, mechanism, initial).await,
            Err(failure) => Err(Refusal::malformed(failure).into()),
        };
        let result = match &outcome {
            Ok(_) => LoginOutcome::Success,
            Err(Failed::Refused(refusal)) => refusal.outcome,
            Err(Failed::End(_)) => LoginOutcome::Aborted,
        };
        self.parts.metrics.login(mechanism.as_str(), result);
        outcome
    }

    /// Sends a challenge and waits for the response.
    pub async fn challenge(&mut self, message: &[u8]) -> Result<Vec<u8>, Failed> {
        let mut challenge = Element::new("challenge", ns::SASL);
        if !message.is_empty() {
            challenge.push_text(&sasl::encode(message));
        }
        self.connection.send(&challenge.to_xml());
        let Received::Other(element) = self.received().await? else {
            return Err(stream_error(StreamCondition::NotAuthorized).into());
        };
        if element.is("response", ns::SASL) {
            let message = sasl::decode(&element.text()).map_err(Refusal::malformed)?;
            Ok(message.unwrap_or_default())
        } else if element.is("abort", ns::SASL) {
            Err(Refusal::new(Failure::Aborted, LoginOutcome::Aborted).into())
        } else {
            Err(stream_error(StreamCondition::NotAuthorized).into())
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
        let account = refusal.account.as_ref();
        tracing::info!(
            peer = %self.peer,
            account = account.map(tracing::field::display),
            condition = refusal.failure.as_str(),
            reason = refusal.text.as_deref(),
            "login refused"
        );
        self.connection.send(&refusal.to_element().to_xml());
    }

    /// Whether the stream features advertise in-band registration for this host.
    pub fn offers_registration(&self, host: &Host) -> bool {
        let hook = self.parts.before_login.as_ref();
        hook.is_some_and(|hook| hook.is_offered(&host.name, self.peer))
    }

    /// Answers a stanza before login. Only registration is allowed (RFC 6120 §4.9.3.12).
    async fn answer_before_login(
        &mut self,
        host: &Host,
        stanza: &eider_xmpp::stanza::Stanza,
    ) -> Result<(), NegotiationEnd> {
        let answer = match self.parts.before_login.clone() {
            Some(hook) => hook.answer(&host.name, self.peer, stanza).await,
            None => None,
        };
        let answer = answer.ok_or_else(|| stream_error(StreamCondition::NotAuthorized))?;
        let text = String::from_utf8_lossy(answer.as_bytes()).into_owned();
        self.connection.send(&text);
        Ok(())
    }
}
