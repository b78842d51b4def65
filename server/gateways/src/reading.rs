//! Reads a component's stream. Its stanzas must come from its own domains, and are then routed like those of a remote server.

use eider_config::{COMPONENTS, Config, ExternalComponent, ListenerKind};
use eider_core::sessions::federation::Outbound;
use eider_s2s::channel::{Reader, Relayed, StreamEnd};
use eider_s2s::flow_control::InboundFlowControl;
use eider_s2s::oversized::{Oversized, Refusal};
use eider_xmpp::error::{StanzaCondition, StanzaError, StreamCondition, StreamError};
use eider_xmpp::jid::Jid;
use eider_xmpp::stanza::{IqType, Kind, Received, Stanza, error_reply, malformed_reply};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::{Instant, sleep_until};

use crate::Shared;
use crate::gateway::{Connection, Gateway};
use crate::stream::Origin;

/// The receiving side of one component connection.
pub struct Reading<'a> {
    shared: &'a Shared,
    /// The component's current configuration.
    component: ExternalComponent,
    gateway: &'a Gateway,
    connection: &'a Connection,
    origin: Origin,
    has_sent_stanza: bool,
    /// The stanzas that were read and are not handled yet.
    pub intake: InboundFlowControl,
}

impl<'a> Reading<'a> {
    pub fn new(
        shared: &'a Shared,
        component: &ExternalComponent,
        gateway: &'a Gateway,
        connection: &'a Connection,
        origin: Origin,
    ) -> Reading<'a> {
        Reading {
            shared,
            component: component.clone(),
            gateway,
            connection,
            origin,
            has_sent_stanza: false,
            intake: InboundFlowControl::new(shared.parts.arrivals.clone()),
        }
    }

    /// Applies reloaded names, secret, access rules and traffic class to the open stream.
    fn reconfigure(&mut self, config: &Config) -> Result<(), StreamEnd> {
        let component = config.component(&self.component.name);
        let component = component.filter(|component| component.name == self.component.name);
        let component = component.ok_or(StreamCondition::HostGone)?;
        if component.secret != self.component.secret {
            let text = "the component's secret has changed";
            return Err(StreamError::with_text(StreamCondition::NotAuthorized, text).into());
        }
        let (policy, address) = (&self.shared.parts.policy, self.connection.peer.ip());
        if self.origin != Origin::Outgoing
            && policy.denial(ListenerKind::Component, address).is_some()
        {
            let text = "the connection is not allowed by the access rules";
            return Err(StreamError::with_text(StreamCondition::NotAuthorized, text).into());
        }
        let class = component.class.as_deref().unwrap_or(COMPONENTS);
        self.intake
            .set_class(self.shared.parts.policy.named_class(class));
        self.component = component.clone();
        Ok(())
    }

    /// Reads until the stream ends.
    pub async fn run<T: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        reader: &mut Reader<T>,
    ) -> StreamEnd {
        let mut config = self.shared.parts.config.clone();
        // Make the loop start with `reconfigure`, which sets the traffic class.
        config.mark_changed();
        reader.skips_oversized = true;
        loop {
            let now = Instant::now();
            let (may_read, paused_until) = (self.intake.has_room(now), self.intake.paused_until());
            tokio::select! {
                biased;
                Ok(()) = config.changed() => {
                    let reloaded = config.borrow_and_update().clone();
                    if let Err(end) = self.reconfigure(&reloaded) {
                        return end;
                    }
                }
                // Drives the routing of the stanzas that were read earlier.
                () = self.intake.lanes.next() => {}
                received = reader.received(), if may_read => {
                    let bytes = std::mem::take(&mut reader.bytes);
                    if let Err(end) = received.and_then(|received| self.on_read(received, bytes)) {
                        return end;
                    }
                }
                () = sleep_until(paused_until.unwrap_or(now)), if paused_until.is_some() => {}
            }
        }
    }

    fn on_read(&mut self, received: Relayed, bytes: u64) -> Result<(), StreamEnd> {
        match received {
            Relayed::Whole(Received::Stanza(stanza)) => self.on_stanza(stanza)?,
            Relayed::Whole(Received::Other(_)) => {
                return Err(StreamCondition::UnsupportedStanzaType.into());
            }
            Relayed::Oversized(stanza) => self.on_oversized(&stanza)?,
        }
        if !std::mem::replace(&mut self.has_sent_stanza, true) {
            self.connection.first_stanza.notify_one();
        }
        let now = Instant::now();
        *self.connection.last_read.lock() = now;
        // Count the stanza against the traffic class, which may pause reading or end the stream.
        self.intake.charge(bytes, now, &self.shared.parts.metrics)
    }

    /// XEP-0114 §3: accepts a stanza if it has both addresses, and the sender is in one of the component's domains.
    fn on_stanza(&mut self, stanza: Stanza) -> Result<(), StreamEnd> {
        let is_own_domain = |from: &Jid| self.component.names().any(|name| name == from.domain());
        if stanza.bad_from() {
            // Keep the stream open, because any user of the gateway's network can cause this by choosing a name.
            tracing::debug!(stanza = %stanza.start_tag(), "refused a stanza with a malformed sender");
            let reply =
                malformed_reply(&stanza).filter(|reply| reply.to().is_some_and(is_own_domain));
            if let Some(reply) = reply {
                let _ = self.shared.send(Outbound::best_effort(reply));
            }
            return Ok(());
        }
        let Some(from) = stanza.from().filter(|from| is_own_domain(from)) else {
            let text = match stanza.from() {
                Some(from) => format!("{} is not a domain of this component", from.domain()),
                None => "a stanza has no sender: the from attribute is missing".to_owned(),
            };
            return Err(StreamError::with_text(StreamCondition::InvalidFrom, text).into());
        };
        if stanza.to().is_none() {
            self.refuse(from, &stanza);
        } else if !self.take_pong(&stanza) {
            // With several connections (0 means any number), the answer to a request must return to this one.
            if self.component.instances() != 1 {
                self.gateway.note_request(self.connection, &stanza);
            }
            self.intake.lanes.push(stanza);
        }
        Ok(())
    }

    /// Handles a stanza that was skipped for exceeding a limit. If it was an answer, its recipient gets an error in its place.
    /// Otherwise the component may get the error.
    fn on_oversized(&mut self, stanza: &Oversized) -> Result<(), StreamEnd> {
        let is_own_domain = |to: &Jid| self.component.names().any(|name| name == to.domain());
        match stanza.refuse(&self.shared.parts.metrics) {
            Refusal::Deliver(error) => return self.on_stanza(error),
            Refusal::Reply(reply) if reply.to().is_some_and(is_own_domain) => {
                let _ = self.shared.send(Outbound::best_effort(reply));
            }
            Refusal::Reply(_) | Refusal::Silent => {}
        }
        Ok(())
    }

    /// Rejects a stanza without a valid recipient. The stream stays open, because some components occasionally omit the address.
    fn refuse(&self, from: &Jid, stanza: &Stanza) {
        let condition = if stanza.bad_to() {
            StanzaCondition::JidMalformed
        } else {
            StanzaCondition::BadRequest
        };
        let config = self.shared.parts.config.borrow().clone();
        let host = config.hosts.first().map(|host| Jid::parse(&host.name));
        let Some(Ok(host)) = host else { return };
        // An error needs a sender. With no valid recipient to reply as, use the first host.
        let addressed = stanza.addressed(from, &host);
        let reply = error_reply(&addressed, &StanzaError::new(condition));
        if let Some(reply) = reply {
            // The error may be dropped if the queue is full.
            let _ = self.shared.send(Outbound::best_effort(reply));
        }
    }

    /// Whether this stanza answers the ping of [`Writing`](crate::writing::Writing). If so, wakes the writer.
    fn take_pong(&self, stanza: &Stanza) -> bool {
        let is_answer = stanza.kind() == Kind::Iq
            && matches!(stanza.iq_type(), Ok(IqType::Result | IqType::Error));
        if !is_answer {
            return false;
        }
        let mut ping_id = self.connection.ping_id.lock();
        let is_pong = ping_id.is_some() && ping_id.as_deref() == stanza.id().as_deref();
        if is_pong {
            *ping_id = None;
            self.connection.answered.notify_one();
        }
        is_pong
    }
}
