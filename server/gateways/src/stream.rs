//! XEP-0114 §3: runs a component's stream, from its header and handshake until it closes.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use aws_lc_rs::constant_time::verify_slices_are_equal;
use aws_lc_rs::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};
use aws_lc_rs::rand::SystemRandom;
use eider_base::lifecycle::close_promptly;
use eider_base::random;
use eider_config::{Config, ExternalComponent, Secret};
use eider_net::access::ConnectionPermit;
use eider_net::stream::{Bytes, limits_after_login, limits_before_login};
use eider_s2s::channel::{Channel, StreamEnd};
use eider_s2s::outbox::bounce;
use eider_s2s::queue::BREAKS_MAX;
use eider_xmpp::element::Element;
use eider_xmpp::error::{StanzaCondition, StanzaError, StreamCondition, StreamError};
use eider_xmpp::jid::prepare_domain;
use eider_xmpp::ns;
use eider_xmpp::payload::vcard::hex;
use eider_xmpp::stanza::attribute;
use futures_util::future::BoxFuture;
use tokio::time::{Instant, timeout, timeout_at};

use crate::Shared;
use crate::reading::Reading;
use crate::writing::Writing;

/// How long a shutdown waits for a component's confirmations.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
/// The most characters of an unauthenticated component's name that are logged.
const NAME_CHARS_MAX: usize = 253;

/// A connection that a component has made.
pub struct Accepted {
    /// The socket, from which nothing has been read.
    pub socket: Box<dyn Bytes>,
    /// The component's address.
    pub peer: SocketAddr,
    /// The listener's permit, if the socket is on this member.
    pub permit: Option<ConnectionPermit>,
    /// Whether it begins with TLS.
    pub has_tls: bool,
}

/// How a connection was opened.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// By the component, to this member's listener.
    Listener,
    /// By the component, to another member, which has the socket and forwards the stream. Balancing can prefer the other kinds.
    Forwarded,
    /// By this server, so the access rules do not apply.
    Outgoing,
}

pub type ComponentChannel = Channel<Box<dyn Bytes>>;

/// Serves a connection to its end.
pub fn serve(shared: Arc<Shared>, accepted: Accepted) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let Accepted {
            socket,
            peer,
            permit,
            has_tls,
        } = accepted;
        let config = shared.parts.config.borrow().clone();
        let seconds = config.federation.connect_timeout_seconds.into();
        let deadline = Instant::now() + Duration::from_secs(seconds);
        let limits = limits_before_login(&config);
        let securing = async {
            if has_tls {
                // Direct TLS (`true`): no stream header has named a host yet (`None`).
                let tls = shared.parts.tls.accept_server(socket, None, true).await?;
                Ok::<Box<dyn Bytes>, eider_tls::HandshakeError>(Box::new(tls.stream))
            } else {
                Ok(socket)
            }
        };
        let securing = timeout_at(deadline, securing);
        let mut channel = match shared.stop.run_until_cancelled(securing).await {
            Some(Ok(Ok(socket))) => Channel::new(socket, limits),
            Some(Ok(Err(error))) => {
                return tracing::info!(%peer, "the TLS handshake with a component failed: {error}");
            }
            Some(Err(_)) | None => return,
        };
        let mut name = String::new();
        let beginning = timeout_at(deadline, begin(&config, &mut channel, &mut name));
        let begun = match shared.stop.run_until_cancelled(beginning).await {
            Some(Ok(begun)) => begun,
            Some(Err(_)) => Err(StreamCondition::ConnectionTimeout.into()),
            None => Err(StreamCondition::SystemShutdown.into()),
        };
        match begun {
            Ok(component) => {
                channel.reader.set_limits(limits_after_login(&config));
                let origin = if permit.is_some() {
                    Origin::Listener
                } else {
                    Origin::Forwarded
                };
                serve_as(&shared, &component, channel, peer, origin).await;
            }
            Err(end) => {
                // `eider check` and load balancers disconnect without sending a header.
                let is_probe = name.is_empty() && matches!(end, StreamEnd::Broken(_));
                if is_probe || shared.stop.is_cancelled() {
                    tracing::debug!(%peer, "a connection ended before its handshake: {end}");
                } else {
                    tracing::warn!(%peer, name, "rejected a component: {end}{}", advice(&end));
                }
                channel
                    .writer
                    .close_after(&end, &shared.parts.metrics)
                    .await;
            }
        }
    })
}

/// Serves an authenticated component until its stream ends.
pub async fn serve_as(
    shared: &Arc<Shared>,
    component: &ExternalComponent,
    mut channel: ComponentChannel,
    peer: SocketAddr,
    origin: Origin,
) {
    let end = run(shared, component, &mut channel, peer, origin).await;
    let closing = channel.writer.close_after(&end, &shared.parts.metrics);
    close_promptly(&shared.stop, Box::pin(closing)).await;
}

/// A hint for the log: what the operator can change if the server has ended a component's stream.
fn advice(end: &StreamEnd) -> &'static str {
    let StreamEnd::LocalError(error) = end else {
        return "";
    };
    match error.condition {
        StreamCondition::HostUnknown => {
            "; add a [[components]] section with this name, or run `eider component add`"
        }
        StreamCondition::NotAuthorized => {
            "; the component's password must equal secret in its [[components]] section, or the one given to `eider component add`, \
             and `eider component list` must not show it as paused"
        }
        StreamCondition::InvalidNamespace => {
            "; listeners.component accepts only XEP-0114 components"
        }
        StreamCondition::InvalidFrom => {
            "; list each additional domain under additional_names in its [[components]] section"
        }
        StreamCondition::Conflict => {
            "; to run several connections, set instances in its [[components]] section"
        }
        StreamCondition::PolicyViolation if error.limit == Some("traffic") => {
            "; set class in its [[components]] section to a traffic class that allows more"
        }
        StreamCondition::PolicyViolation => "; see [limits]",
        _ => "",
    }
}

/// Reads the header and the handshake, and returns the component. `requested_name` receives the name in the header.
async fn begin(
    config: &Config,
    channel: &mut ComponentChannel,
    requested_name: &mut String,
) -> Result<ExternalComponent, StreamEnd> {
    let header = channel.reader.any_header().await?;
    let id = random::token::<16>(&SystemRandom::new());
    let to = header.to.as_deref().unwrap_or_default();
    requested_name.extend(to.chars().take(NAME_CHARS_MAX));
    // The header has no version, so no stream features are sent and the handshake is the only way to log in.
    let open = format!(
        "<?xml version='1.0'?><stream:stream xmlns:stream='{}' xmlns='{}'{}{}>",
        ns::STREAM,
        ns::COMPONENT_ACCEPT,
        attribute("from", to),
        attribute("id", &id)
    );
    channel.writer.send(open.as_bytes());
    if header.content_ns != ns::COMPONENT_ACCEPT {
        return Err(StreamCondition::InvalidNamespace.into());
    }
    let name = prepare_domain(to).unwrap_or_default();
    let component = config.component(&name);
    let component = component.ok_or(StreamCondition::HostUnknown)?;
    channel.writer.flush().await?;
    let proof = channel.reader.element().await?;
    let is_right = |secret: &Secret| {
        let own = handshake(&id, secret.reveal());
        verify_slices_are_equal(own.as_bytes(), proof.text().trim().as_bytes()).is_ok()
    };
    if proof.name() != "handshake" || !component.secret.as_ref().is_some_and(is_right) {
        let text = "the secret does not match the server's";
        return Err(StreamError::with_text(StreamCondition::NotAuthorized, text).into());
    }
    let welcome = Element::new("handshake", ns::CLIENT).to_xml();
    // Flushed only after registration. Otherwise an earlier connection could register later and replace this one.
    channel.writer.send(welcome.as_bytes());
    Ok(component.clone())
}

/// The expected content of `<handshake/>` for this stream id and secret.
pub fn handshake(id: &str, secret: &str) -> String {
    let text = format!("{id}{secret}");
    let hash = digest(&SHA1_FOR_LEGACY_USE_ONLY, text.as_bytes());
    hex(hash.as_ref())
}

/// Registers an authenticated connection, and reads and writes its stream until it ends.
async fn run(
    shared: &Arc<Shared>,
    component: &ExternalComponent,
    channel: &mut ComponentChannel,
    peer: SocketAddr,
    origin: Origin,
) -> StreamEnd {
    let name = component.name.as_str();
    let gateway = shared.gateway(component);
    let text = "replaced by a new connection for this component";
    let replaced = StreamError::with_text(StreamCondition::Conflict, text);
    let is_local = origin != Origin::Forwarded;
    let connection = gateway.add_connection(component, peer, is_local, replaced);
    tracing::info!(%peer, name, "a component is connected");
    let mut reading = Reading::new(shared, component, &gateway, &connection, origin);
    let mut writing = Writing::new(shared, name, &gateway, &connection);
    let (reader, writer) = (&mut channel.reader, &mut channel.writer);
    let end = tokio::select! {
        end = reading.run(reader) => end,
        end = async {
            match writer.flush().await {
                Ok(()) => writing.run(writer).await,
                Err(end) => end,
            }
        } => end,
        why = connection.ended() => why.into(),
        () = shared.stop.cancelled() => {
            // Wait for the last confirmations, so that those stanzas are not sent again after the restart.
            let last = async {
                tokio::select! {
                    end = reading.run(reader) => end,
                    () = writing.finish(writer) => StreamCondition::SystemShutdown.into(),
                }
            };
            let last = timeout(CLOSE_TIMEOUT, last).await;
            last.unwrap_or_else(|_| StreamCondition::SystemShutdown.into())
        }
    };
    match advice(&end) {
        "" => tracing::info!(%peer, name, "a component disconnected: {end}"),
        advice => tracing::warn!(%peer, name, "a component disconnected: {end}{advice}"),
    }
    let undeliverable = writing.leave(&end);
    // Route the stanzas that were already read. Those still waiting after a timeout are answered with an error.
    reading.intake.handle_all().await;
    reading.intake.abandon_waiting();
    for queued in &undeliverable {
        let stanza = &queued.outbound.stanza;
        tracing::warn!(
            name,
            stanza = %stanza.start_tag(),
            "the component's connection broke {BREAKS_MAX} times at this stanza; it is returned to its sender"
        );
    }
    let error = StanzaError::new(StanzaCondition::InternalServerError)
        .text("the component lost its connection each time it received this stanza");
    bounce(
        &*shared.parts.arrivals,
        &shared.pending_deletes,
        undeliverable,
        &error,
    )
    .await;
    end
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_handshake_is_that_of_the_specification() {
        // XEP-0114 §3 names no secret: this is `printf 3BF96D32test | sha1sum`.
        let expected = "aaee83c26aeeafcbabeabfcbcd50df997e0a2a1e";
        assert_eq!(handshake("3BF96D32", "test"), expected);
    }
}
