//! XEP-0445: Pre-Authenticated In-Band Registration, with which a client redeems an invitation or a password reset link.
//!
//! XEP-0379 is declared here too, because it uses the same tokens. Its code is in `core/src/presence/invited.rs`.

use std::net::SocketAddr;
use std::sync::Arc;

use eider_base::metrics::Metrics;
use eider_config::{ConfigWatch, Feature, Inviters};
use eider_core::account::invitations::{Error, Invitation, Invitations, Names};
use eider_net::stream::{BeforeLogin, Registrar, RegistrationService};
use eider_xmpp::element::Element;
use eider_xmpp::error::{ErrorType, StanzaCondition, StanzaError};
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::payload::register::{self, Request};
use eider_xmpp::stanza::{Stanza, error_reply, iq_result};
use futures_util::future::BoxFuture;

use crate::{Answer, Spec, Status, request_kind};

pub(crate) const SPEC: Spec = Spec {
    number: 445,
    name: "Pre-Authenticated In-Band Registration",
    version: "0.2.0",
    status: Status::Complete,
    note: "",
    features: &[],
    switch: Some(Feature::Registration),
};

pub(crate) const SUBSCRIPTION_SPEC: Spec = Spec {
    number: 379,
    name: "Pre-Authenticated Roster Subscription",
    version: "0.3.3",
    status: Status::Complete,
    note: "the server approves requests that carry one of its own tokens",
    features: &[],
    switch: Some(Feature::Roster),
};

/// The number of refused tokens, names and passwords after which a stream is closed.
const FAILURES_MAX: u32 = 10;
const INVITATION_ONLY: &str = "You need an invitation to create an account on this server.";

/// Handles registration with a token, and passes other requests on to open registration.
#[derive(Clone)]
pub struct TokenRegistration {
    pub config: ConfigWatch,
    pub invitations: Arc<Invitations>,
    /// Handles registration without a token.
    pub open: Arc<dyn BeforeLogin>,
    /// Counts stanza errors.
    pub metrics: Arc<Metrics>,
}

/// The registration state of one stream.
struct Stream {
    shared: TokenRegistration,
    host: String,
    peer: SocketAddr,
    /// The invitation whose token the client has presented.
    invitation: Option<Invitation>,
    failures: u32,
}

impl TokenRegistration {
    /// Whether invitations can be redeemed at this host. They cannot if its accounts come from a source such as LDAP.
    fn accepts_tokens(&self, host: &str) -> bool {
        let config = self.config.borrow();
        let host = config.host(host);
        host.is_some_and(|host| {
            host.has(Feature::Registration)
                && host.invitations != Inviters::Off
                && host.source.kind.is_none()
        })
    }
}

impl RegistrationService for TokenRegistration {
    fn features(&self, host: &str, peer: SocketAddr) -> Vec<Element> {
        // The client Conversations presents a token only if XEP-0077 is offered as well.
        let namespaces: &[&str] = if self.accepts_tokens(host) {
            &[ns::REGISTER_FEATURE, ns::REGISTER_TOKEN, ns::INVITE]
        } else if self.open.is_offered(host, peer) {
            &[ns::REGISTER_FEATURE]
        } else {
            &[]
        };
        let feature = |namespace: &&'static str| Element::new("register", *namespace);
        namespaces.iter().map(feature).collect()
    }

    fn begin(&self, host: &str, peer: SocketAddr) -> Box<dyn Registrar> {
        Box::new(Stream {
            shared: self.clone(),
            host: host.to_owned(),
            peer,
            invitation: None,
            failures: 0,
        })
    }
}

impl Registrar for Stream {
    fn answer<'a>(&'a mut self, request: &'a Stanza) -> BoxFuture<'a, Option<Stanza>> {
        Box::pin(async move {
            let is_set = request_kind(request)?;
            let preauth = request.child("preauth", ns::PREAUTH).filter(|_| is_set);
            let query = request.child("query", ns::REGISTER);
            let answer = match (preauth, query, &self.invitation) {
                (Some(preauth), ..) => {
                    self.check_token(preauth.attr("token").unwrap_or_default())
                        .await
                }
                (None, Some(query), Some(invitation)) if is_set => {
                    self.register(invitation, &query).await
                }
                (None, Some(_), Some(_)) => {
                    let config = self.shared.config.borrow();
                    Ok(Some(register::form(&config.registration.instructions)))
                }
                // XEP-0077 §5: a request for the form without a token gets instructions instead of an error. Registration is
                // among the stream features, and after an error the client library slixmpp would never log in.
                (None, Some(_), None) if !is_set && self.needs_invitation() => {
                    let instructions =
                        Element::new("instructions", ns::REGISTER).with_text(INVITATION_ONLY);
                    Ok(Some(
                        Element::new("query", ns::REGISTER).with_child(instructions),
                    ))
                }
                _ => {
                    return self
                        .shared
                        .open
                        .answer(&self.host, self.peer, request)
                        .await;
                }
            };
            match answer {
                Ok(payload) => Some(iq_result(request, payload)),
                Err(error) => {
                    self.shared.metrics.stanza_error(&error);
                    self.failures += 1;
                    // `None` closes the stream.
                    error_reply(request, &error).filter(|_| self.failures <= FAILURES_MAX)
                }
            }
        })
    }
}

impl Stream {
    fn needs_invitation(&self) -> bool {
        self.shared.accepts_tokens(&self.host)
            && !self.shared.open.is_offered(&self.host, self.peer)
    }

    /// §4: checks a token without using it up.
    async fn check_token(&mut self, token: &str) -> Answer {
        self.invitation = None;
        if !self.shared.accepts_tokens(&self.host) {
            let error = StanzaError::new(StanzaCondition::ServiceUnavailable);
            return Err(error.text("this host does not accept invitations"));
        }
        let found = self.shared.invitations.find(token).await;
        let found = found.map_err(|error| stanza_error(&error))?;
        if found.host != self.host {
            return Err(stanza_error(&Error::Invalid));
        }
        self.invitation = Some(found);
        Ok(None)
    }

    async fn register(&self, invitation: &Invitation, query: &Element) -> Answer {
        // `true` selects the error conditions for a sender who has no account yet.
        let request = Request::parse(query).map_err(|error| error.to_error(true))?;
        let Request::Set { username, password } = request else {
            return Err(StanzaError::new(StanzaCondition::UnexpectedRequest));
        };
        // A different name is refused rather than corrected, because the client will log in with the name that it has sent.
        let jid = BareJid::new(Some(&username), &self.host).ok();
        if let Some(name) = invitation.name.as_deref()
            && jid.as_ref().and_then(BareJid::localpart) != Some(name)
        {
            let text = format!("this invitation is for the user name {name}");
            return Err(StanzaError::new(StanzaCondition::NotAcceptable).text(text));
        }
        let names = Names {
            user: &username,
            display: "",
        };
        let accepted = self
            .shared
            .invitations
            .accept(invitation, names, &password, self.peer.ip());
        accepted.await.map_err(|error| stanza_error(&error))?;
        Ok(None)
    }
}

/// The error for a client whose invitation was not created or redeemed.
pub(crate) fn stanza_error(error: &Error) -> StanzaError {
    let refusal = match error {
        Error::Invalid => StanzaError::new(StanzaCondition::ItemNotFound),
        Error::NotAllowed => StanzaError::new(StanzaCondition::Forbidden),
        Error::TooMany(_) => StanzaError::over("invitations").kind(ErrorType::Wait),
        Error::NameTaken | Error::NameHasRights => StanzaError::new(StanzaCondition::Conflict),
        Error::BadName
        | Error::ShortPassword(_)
        | Error::BadPassword(_)
        | Error::BadUses(_)
        | Error::BadValidity(_) => StanzaError::new(StanzaCondition::NotAcceptable),
        Error::Filtered(error) => return error.clone(),
        Error::Account(error) => return crate::register::failure(error),
    };
    refusal.text(error.to_string())
}
