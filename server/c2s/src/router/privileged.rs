//! XEP-0356: stanzas that privileged components send on behalf of accounts. They take the same path as the accounts' own
//! stanzas. Administrative operations act for accounts in the same way.
//!
//! Each stanza is routed from an *acting* handle, which stands in for a session of the account and captures the immediate reply.
//! `remote_domains.tell` sends the answer to the component. `request_kind` is `Some(true)` for an IQ `set`, `Some(false)` for a
//! `get`, and `None` for anything else.

use std::sync::Arc;

use eider_base::errors::{storage_error, unconfirmed};
use eider_base::tasks;
use eider_config::{Config, ExternalComponent};
use eider_core::destination::Destination;
use eider_core::gateway_permissions::{log_refusal, permits};
use eider_core::sessions::SessionHandle;
use eider_core::sessions::federation::{Outbound, OutboundRoute};
use eider_core::sessions::mailbox::Refused;
use eider_core::sessions::resends::DuplicateCheck;
use eider_core::spec::Component;
use eider_services::acting::Actor;
use eider_storage::Timestamp;
use eider_xep::request_kind;
use eider_xmpp::element::Element;
use eider_xmpp::error::{ErrorType, StanzaCondition, StanzaError};
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::payload::privilege;
use eider_xmpp::stanza::{Kind, MessageType, Stanza, error_reply, iq_result};
use futures_util::future::BoxFuture;
use parking_lot::Mutex;

use super::pending_requests::answer_or_timeout;
use super::{Router, Turn};

/// Captures the immediate reply to a stanza that a component sends on somebody's behalf.
#[derive(Default)]
struct CapturedReply(Mutex<Option<Stanza>>);

impl OutboundRoute for CapturedReply {
    fn send(&self, outbound: Outbound) -> Result<(), Refused> {
        self.0.lock().get_or_insert(outbound.stanza);
        Ok(())
    }

    fn allows(&self, _: &Jid, _: &Jid) -> bool {
        true
    }

    fn half_empty<'a>(&'a self, _: &'a str) -> BoxFuture<'a, ()> {
        Box::pin(std::future::ready(()))
    }
}

fn forbidden() -> StanzaError {
    StanzaError::new(StanzaCondition::Forbidden)
}

/// XEP-0356 §5.3: whether a stanza asks a host to send a message for one of its accounts.
pub(super) fn wraps_message(config: &Config, stanza: &Stanza) -> bool {
    let is_host = |to: &Jid| matches!(Destination::of(config, to), Destination::Server(_));
    let to = stanza.to().filter(|to| to.localpart().is_none());
    stanza.kind() == Kind::Message
        && to.is_some_and(is_host)
        && stanza.has("privilege", ns::PRIVILEGE)
}

impl Router {
    /// Handles a component's stanza if it needs a privilege. Returns false if the stanza must be routed normally instead, as a
    /// roster request without the privilege is. `permits` also logs a refusal, with the option that would grant the action.
    pub(super) async fn handle_privileged(
        &self,
        config: &Config,
        component: &ExternalComponent,
        stanza: &Stanza,
    ) -> bool {
        let Some(to) = stanza.to() else {
            return false;
        };
        let result = match (stanza.kind(), Destination::of(config, to)) {
            _ if wraps_message(config, stanza) => {
                let action = "send messages for accounts";
                let is_granted = component.privileges.messages;
                let is_allowed = permits(
                    config,
                    component,
                    to.domain(),
                    is_granted,
                    "privileges.messages",
                    action,
                );
                match privilege::message(stanza).filter(|_| is_allowed) {
                    Some(message) => self.send_message_as(to, &message).await,
                    None => Err(forbidden()),
                }
            }
            (Kind::Iq, Destination::Account(_)) if to.is_bare() => {
                let Some(set) = request_kind(stanza) else {
                    return false;
                };
                let Some(payload) = stanza.children().next().map(|payload| payload.element())
                else {
                    return false;
                };
                if payload.is("privileged_iq", ns::PRIVILEGE) {
                    let request = privilege::request(&payload);
                    let request = request.filter(|iq| {
                        request_kind(iq) == Some(set) && may_request_for(config, component, iq, to)
                    });
                    match request {
                        Some(request) => self.send_request_as(&to.bare(), stanza, &request).await,
                        None => Err(forbidden()),
                    }
                } else if payload.is("query", ns::ROSTER)
                    && may_use_roster(config, component, to, set)
                {
                    self.request_roster_as(&to.bare(), stanza, payload).await
                } else {
                    return false;
                }
            }
            (Kind::Iq, Destination::Component(Component::Upload, host))
                if request_kind(stanza).is_some() && stanza.has("request", ns::UPLOAD) =>
            {
                self.request_upload_as(component, &host.name, stanza).await
            }
            (Kind::Presence, Destination::Account(_)) if stanza.is_error() => {
                return self.answers_forwarded_presence(component, stanza, to).await;
            }
            _ => return false,
        };
        if let Err(error) = result {
            self.metrics.stanza_error(&error);
            if let Some(reply) = error_reply(stanza, &error) {
                self.remote_domains.tell(reply);
            }
        }
        true
    }

    /// §7.1: whether a component's error answers presence that this server forwarded to it. Such an error is dropped, because the
    /// user never addressed the component.
    async fn answers_forwarded_presence(
        &self,
        component: &ExternalComponent,
        error: &Stanza,
        to: &Jid,
    ) -> bool {
        let from = error.from().filter(|from| from.as_str() == component.name);
        let Some(from) = from.filter(|_| component.privileges.presence) else {
            return false;
        };
        let account = to.bare();
        // `may_see` needs the contacts in memory.
        let _ = self.presence.contacts(&account).await;
        self.presence.may_see(&account, &from.bare()) != Some(true)
    }

    /// Creates a handle that acts for an account or a host.
    async fn acting_handle(
        &self,
        who: &BareJid,
        captured: &Arc<CapturedReply>,
    ) -> Result<Arc<SessionHandle>, StanzaError> {
        // A host has no account id. An account that does not exist is refused with `forbidden`.
        let account = match who.localpart() {
            None => None,
            Some(_) => {
                let cached = self.cache.load(who).await;
                let cached = cached.map_err(|error| storage_error(&error))?;
                Some(cached.ok_or_else(forbidden)?.id)
            }
        };
        let acting = SessionHandle::on_behalf_of(who, account, captured.clone());
        Ok(Arc::new(acting))
    }

    /// §5.3: sends a message on behalf of the host `to` or one of its accounts.
    async fn send_message_as(&self, to: &Jid, message: &Stanza) -> Result<(), StanzaError> {
        let from = message.from().and_then(Jid::to_bare);
        let from = from.filter(|from| from.domain() == to.domain());
        let captured = Arc::<CapturedReply>::default();
        let acting = self
            .acting_handle(&from.ok_or_else(forbidden)?, &captured)
            .await?;
        // The account's clients get a carbon copy, so wait until they have room for it.
        self.pace(&acting.full, message).await;
        self.route_and_wait(&acting, message, Turn::Now).await;
        let refused = captured.0.lock().take();
        let error = refused.and_then(|refused| refused.child("error", ns::CLIENT));
        error.map_or(Ok(()), |error| Err(StanzaError::from_element(&error)))
    }

    /// Requests an upload slot for a component. Every file needs an owner, so the request is made as its `upload_account`.
    async fn request_upload_as(
        &self,
        component: &ExternalComponent,
        host: &str,
        request: &Stanza,
    ) -> Result<(), StanzaError> {
        let refused = |action: String| {
            log_refusal(component, "upload_account", &action);
            forbidden()
        };
        let account = component.upload_account.as_deref();
        let account = account.and_then(|account| BareJid::parse(account).ok());
        let account = account.filter(|account| account.domain() == host);
        let account = account.ok_or_else(|| refused(format!("upload files on {host}")))?;
        let captured = Arc::<CapturedReply>::default();
        let acting = self.acting_handle(&account, &captured).await;
        let acting = acting.map_err(|error| match error.condition {
            StanzaCondition::Forbidden => {
                refused(format!("upload files as {account}, which does not exist"))
            }
            _ => error,
        })?;
        self.route_and_wait(&acting, request, Turn::Now).await;
        let reply = captured.0.lock().take();
        let reply = reply.ok_or_else(|| StanzaError::new(StanzaCondition::InternalServerError))?;
        self.remote_domains.tell(reply);
        Ok(())
    }

    /// §4.3: makes a roster request on behalf of the account.
    async fn request_roster_as(
        &self,
        account: &BareJid,
        original: &Stanza,
        payload: Element,
    ) -> Result<(), StanzaError> {
        let payload = match request_kind(original) {
            // Drop the version, which would cause separate pushes. A component keeps no copy, and needs the whole roster.
            Some(false) => Element::new("query", ns::ROSTER),
            _ => payload,
        };
        let request = Element::new("iq", ns::CLIENT)
            .with_attr("type", original.type_attr().unwrap_or_default())
            .with_attr("id", "roster")
            .with_child(payload);
        let captured = Arc::<CapturedReply>::default();
        let acting = self.acting_handle(account, &captured).await?;
        self.route_and_wait(&acting, &Stanza::from_element(&request), Turn::Now)
            .await;
        let reply = captured.0.lock().take();
        let reply = reply.ok_or_else(|| StanzaError::new(StanzaCondition::InternalServerError))?;
        if let Some(error) = reply.child("error", ns::CLIENT) {
            return Err(StanzaError::from_element(&error));
        }
        let payload = reply.children().next().map(|payload| payload.element());
        self.remote_domains.tell(iq_result(original, payload));
        Ok(())
    }

    /// §6.3: sends a request on behalf of an account. The answer may come from a remote server, so it is awaited in the
    /// background.
    async fn send_request_as(
        &self,
        account: &BareJid,
        original: &Stanza,
        request: &Stanza,
    ) -> Result<(), StanzaError> {
        let captured = Arc::<CapturedReply>::default();
        let acting = self.acting_handle(account, &captured).await?;
        let component = original.from().map(Jid::bare).ok_or_else(forbidden)?;
        let too_many = || StanzaError::over("privileged_requests").kind(ErrorType::Wait);
        let (id, answered) = self
            .pending_requests
            .expect(&component)
            .ok_or_else(too_many)?;
        // The request gets an id by which its response is recognised. The component's own id is restored in the answer.
        let sent = request.rewrite().id(&id).build();
        self.route_and_wait(&acting, &sent, Turn::Now).await;
        let immediate_reply = captured.0.lock().take();
        let (original, request) = (original.clone(), request.clone());
        let (account, remote_domains) = (account.to_jid(), self.remote_domains.clone());
        let answering = async move {
            let reply = match immediate_reply {
                Some(reply) => Some(reply),
                None => answer_or_timeout(answered).await,
            };
            let answer = match reply {
                Some(reply) => {
                    let reply = reply.rewrite().to(account);
                    let id = request.id().unwrap_or_default();
                    let payload = privilege::answer(&reply.id(&id).build());
                    Some(iq_result(&original, Some(payload)))
                }
                None => {
                    let error = StanzaError::new(StanzaCondition::RemoteServerTimeout);
                    error_reply(&original, &error)
                }
            };
            if let Some(answer) = answer {
                remote_domains.tell(answer);
            }
        };
        tasks::spawn(answering);
        Ok(())
    }
}

impl Actor for Router {
    fn send_notice<'a>(&'a self, stanza: &'a Stanza) -> BoxFuture<'a, Result<(), StanzaError>> {
        Box::pin(async move {
            let to = stanza.to().ok_or_else(forbidden)?;
            self.post.send_notice(stanza, to).await
        })
    }

    /// Sends a stanza as `sender`, and returns the error that the sender would get. `repeated` is set if the same message may
    /// already have been sent since that time, and turns on duplicate detection.
    fn act<'a>(
        &'a self,
        sender: &'a BareJid,
        stanza: &'a Stanza,
        repeated: Option<Timestamp>,
    ) -> BoxFuture<'a, Result<(), StanzaError>> {
        Box::pin(async move {
            if stanza.kind() == Kind::Message && stanza.message_type() == MessageType::Groupchat {
                let captured = Arc::<CapturedReply>::default();
                let acting = self.acting_handle(sender, &captured).await?;
                self.rooms.post(&acting, stanza.clone()).await?;
                if let Some(to) = stanza.to() {
                    self.presence.push.note_sent(&acting, to, stanza);
                }
                let refusal = captured.0.lock().take();
                let error = refusal.and_then(|refusal| refusal.child("error", ns::CLIENT));
                return error.map_or(Ok(()), |error| Err(StanzaError::from_element(&error)));
            }
            // A host has no account, so only the recipient's rules apply.
            if sender.localpart().is_none() {
                return self
                    .post
                    .send(stanza, stanza.to().ok_or_else(forbidden)?)
                    .await;
            }
            let busy = |text: &str| {
                let error = StanzaError::new(StanzaCondition::ResourceConstraint);
                error.kind(ErrorType::Wait).text(text)
            };
            let slot_guard = self.sessions.peers.enter(&sender.to_jid());
            let slot_guard =
                slot_guard.map_err(|_| busy("the account is moving to another member"))?;
            let captured = Arc::<CapturedReply>::default();
            let acting = self.acting_handle(sender, &captured).await?;
            if let Some(since) = repeated {
                *acting.resends.lock() = DuplicateCheck::for_repeated_request(sender, since);
            }
            let answered = if stanza.kind() == Kind::Iq {
                let expected = self.pending_requests.expect(sender);
                let (id, answered) =
                    expected.ok_or_else(|| busy("too many requests are waiting"))?;
                let request = stanza.rewrite().id(&id).build();
                self.route_and_wait(&acting, &request, Turn::Now).await;
                Some(answered)
            } else {
                self.route_and_wait(&acting, stanza, Turn::Now).await;
                None
            };
            drop(slot_guard);
            let immediate_reply = captured.0.lock().take();
            let reply = match (immediate_reply, answered) {
                (None, Some(answered)) => {
                    Some(answer_or_timeout(answered).await.ok_or_else(unconfirmed)?)
                }
                (reply, _) => reply,
            };
            let error = reply.and_then(|reply| reply.child("error", ns::CLIENT));
            error.map_or(Ok(()), |error| Err(StanzaError::from_element(&error)))
        })
    }
}

/// §4.3: whether the component may read, or change, the roster of the account `to`.
fn may_use_roster(config: &Config, component: &ExternalComponent, to: &Jid, set: bool) -> bool {
    let is_granted = component.privileges.roster.allows(set);
    let action = if set {
        "change rosters"
    } else {
        "read rosters"
    };
    permits(
        config,
        component,
        to.domain(),
        is_granted,
        "privileges.roster",
        action,
    )
}

/// §6.3: whether the component may make this request in the name of the account `to`.
fn may_request_for(
    config: &Config,
    component: &ExternalComponent,
    request: &Stanza,
    to: &Jid,
) -> bool {
    let Some(payload) = request.children().next() else {
        return false;
    };
    let set = request_kind(request) == Some(true);
    let mut allowed = component.privileges.requests.iter();
    let is_by_account = !request.bad_from() && request.from().is_none_or(|from| from == to);
    let is_granted = allowed.any(|one| one.namespace == payload.ns && one.allow.allows(set));
    let kind = if set { "set" } else { "get" };
    let action = format!("send {kind} requests in {:?} for accounts", payload.ns);
    is_by_account
        && permits(
            config,
            component,
            to.domain(),
            is_granted,
            "privileges.requests",
            &action,
        )
}
