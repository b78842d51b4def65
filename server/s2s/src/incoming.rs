//! RFC 6120 §4 to §6: negotiates streams that remote servers open to this one (header, TLS and SASL EXTERNAL).

use std::future::ready;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use aws_lc_rs::rand::SystemRandom;
use eider_base::random;
use eider_config::{Config, Direction, TlsMode};
use eider_core::destination::is_served;
use eider_net::access::ConnectionPermit;
use eider_net::stream::{Bytes, limits_before_login};
use eider_xmpp::element::Element;
use eider_xmpp::error::{StreamCondition, StreamError};
use eider_xmpp::jid::Jid;
use eider_xmpp::payload::dialback;
use eider_xmpp::stream::StreamHeader;
use eider_xmpp::{ns, sasl};
use futures_util::future::BoxFuture;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::{Instant, timeout, timeout_at};

use crate::Shared;
use crate::channel::{Channel, StreamEnd};
use crate::handover::{Secured, StreamToForward};
use crate::outgoing::Secure;
use crate::stream::Stream;
use crate::verification::{AuthMethod, Peer, Proof, too_many};

/// The timeout for the stream restart after authentication.
const RESTART_TIMEOUT: Duration = Duration::from_secs(10);
/// The limit on failed authentication attempts per stream.
const FAILURES_MAX: u32 = 5;

/// A connection that another server has made.
pub struct Accepted {
    /// The socket, from which nothing has been read.
    pub socket: Box<dyn Bytes>,
    /// The remote address.
    pub peer: SocketAddr,
    /// Counts the connection against the listener's limits until it is dropped. Set if this member accepted the connection.
    pub permit: Option<ConnectionPermit>,
    /// STARTTLS or direct TLS.
    pub mode: TlsMode,
}

/// The authentication state of an incoming stream.
pub struct Login {
    /// The remote address, to which the access rules apply.
    pub address: SocketAddr,
    /// The deadline for authenticating the first domain.
    pub deadline: Instant,
    /// The `from` domain of the current stream header.
    claimed: Option<String>,
    /// The local domain that the header addresses.
    to: Option<String>,
    /// The number of failed SASL attempts.
    failures: u32,
}

/// Serves a connection until it ends. Returns it for forwarding instead if another cluster member serves its domain.
pub async fn serve(shared: Arc<Shared>, accepted: Accepted) -> Option<StreamToForward> {
    let (peer, permit) = (accepted.peer, accepted.permit);
    let secured = Box::pin(secure(&shared, accepted.socket, peer, accepted.mode));
    let to_forward = serve_after_tls(&shared, peer, secured).await?;
    Some(StreamToForward {
        permit,
        ..to_forward
    })
}

/// Like [`serve`], for a connection that another member has forwarded.
pub async fn serve_forwarded(
    shared: Arc<Shared>,
    secured: Secured,
    connection: Secure,
) -> Option<StreamToForward> {
    let peer = secured.address;
    serve_after_tls(&shared, peer, Box::pin(ready(Ok((secured, connection))))).await
}

/// Waits for TLS, and then serves the stream or returns it for forwarding.
async fn serve_after_tls(
    shared: &Arc<Shared>,
    peer: SocketAddr,
    secured: BoxFuture<'_, Result<(Secured, Secure), StreamEnd>>,
) -> Option<StreamToForward> {
    let seconds = shared.config.borrow().federation.connect_timeout_seconds;
    let deadline = Instant::now() + Duration::from_secs(seconds.into());
    // Boxed, so that an idle stream does not keep the memory that negotiation needs.
    let negotiation = Box::pin(async {
        let (secured, connection) = secured.await?;
        match secured.serve_or_forward(shared, connection).await {
            Ok((channel, server)) => begin(shared, channel, server, peer, deadline).await.map(Ok),
            Err(to_forward) => Ok(Err(to_forward)),
        }
    });
    let negotiation = timeout_at(deadline, negotiation);
    // From the outside in, the three results are: the timeout, the negotiation, and whether the stream is served here.
    match shared.stop.run_until_cancelled(negotiation).await? {
        Ok(Ok(Ok(stream))) => stream.serve().await,
        Ok(Ok(Err(to_forward))) => return Some(*to_forward),
        Ok(Err(end)) => {
            tracing::info!(%peer, "stream negotiation with a remote server failed: {end}")
        }
        Err(_) => tracing::info!(%peer, "stream negotiation with a remote server timed out"),
    }
    None
}

/// Answers the first header after the TLS handshake, and sends the features.
async fn begin(
    shared: &Arc<Shared>,
    channel: Channel<Secure>,
    peer: Peer,
    address: SocketAddr,
    deadline: Instant,
) -> Result<Box<Stream>, StreamEnd> {
    let mut stream = Box::new(Stream::new(shared, channel, peer));
    stream.login = Some(Login {
        address,
        deadline,
        claimed: None,
        to: None,
        failures: 0,
    });
    if let Err(end) = stream.answer().await {
        stream
            .channel
            .writer
            .close_after(&end, &shared.metrics)
            .await;
        return Err(end);
    }
    Ok(stream)
}

/// Negotiates direct TLS or STARTTLS. Returns what the handshake showed about the peer, and the encrypted connection.
async fn secure(
    shared: &Shared,
    mut socket: Box<dyn Bytes>,
    address: SocketAddr,
    mode: TlsMode,
) -> Result<(Secured, Secure), StreamEnd> {
    let config = &shared.config.borrow().clone();
    let mut host = None;
    if mode == TlsMode::Starttls {
        let mut channel = Channel::new(socket, limits_before_login(config));
        match starttls(config, &mut channel).await {
            Ok(to) => host = to,
            Err(end) => {
                if matches!(end, StreamEnd::LocalError(_)) {
                    channel.writer.close_after(&end, &shared.metrics).await;
                }
                return Err(end);
            }
        }
        socket = channel.into_connection()?;
    }
    let direct = mode == TlsMode::Direct;
    let tls = shared.tls.accept_server(socket, host.as_deref(), direct);
    let tls = tls
        .await
        .map_err(|error| StreamEnd::Broken(std::io::Error::other(error)))?;
    Ok((Secured::new(address, &tls), Box::new(tls.stream)))
}

/// RFC 6120 §5: runs the unencrypted stream, which offers only STARTTLS. Returns the host that it addresses.
async fn starttls(
    config: &Config,
    channel: &mut Channel<Box<dyn Bytes>>,
) -> Result<Option<String>, StreamEnd> {
    let (_, to) = answer_header(config, channel, &new_id()).await?;
    let starttls = Element::new("starttls", ns::TLS).with_child(Element::new("required", ns::TLS));
    features(channel, [starttls]);
    channel.writer.flush().await?;
    if !channel.reader.element().await?.is("starttls", ns::TLS) {
        let text = "STARTTLS is required";
        return Err(StreamError::with_text(StreamCondition::PolicyViolation, text).into());
    }
    let proceed = Element::new("proceed", ns::TLS).to_xml();
    channel.writer.send(proceed.as_bytes());
    channel.writer.flush().await?;
    Ok(to)
}

/// The domain that an attribute of a header names.
pub fn domain_in(attribute: Option<&str>) -> Option<String> {
    let jid = Jid::parse(attribute?).ok().filter(Jid::is_domain)?;
    Some(jid.domain().to_owned())
}

fn new_id() -> String {
    random::token::<16>(&SystemRandom::new())
}

/// Reads the peer's header and sends ours. Also returns the local domain in its `to`, or `None` if it has no `to`, which some
/// servers send only later. A `to` that is not served here is refused.
async fn answer_header<T: AsyncRead + AsyncWrite + Unpin>(
    config: &Config,
    channel: &mut Channel<T>,
    id: &str,
) -> Result<(StreamHeader, Option<String>), StreamEnd> {
    let header = channel.reader.header().await?;
    let to = header.to.as_deref().map(Jid::parse);
    let to = to.and_then(Result::ok).filter(Jid::is_domain);
    let served = to
        .filter(|to| is_served(config, to))
        .map(|to| to.domain().to_owned());
    let from = served.as_deref().or(header.to.as_deref());
    channel.open(from, header.from.as_deref(), Some(id));
    match served {
        None if header.to.is_some() => Err(StreamCondition::HostUnknown.into()),
        served => Ok((header, served)),
    }
}

fn features<T: AsyncRead + AsyncWrite + Unpin>(
    channel: &mut Channel<T>,
    all: impl IntoIterator<Item = Element>,
) {
    let mut text = String::new();
    let all: Vec<Element> = all.into_iter().collect();
    eider_xmpp::stream::write_features(&mut text, &all);
    channel.writer.send(text.as_bytes());
}

impl Stream {
    /// Answers a stream header with the features that fit the peer's authentication state.
    async fn answer(&mut self) -> Result<(), StreamEnd> {
        self.id = new_id();
        let config = self.shared.config.borrow().clone();
        let (header, to) = answer_header(&config, &mut self.channel, &self.id).await?;
        let claimed = domain_in(header.from.as_deref());
        let mut offered = Vec::new();
        if !self.is_authenticated() {
            if let Some(claimed) = &claimed
                && self.peer.is_certified(&self.shared, claimed)?
            {
                let external = Element::new("mechanism", ns::SASL).with_text("EXTERNAL");
                offered.push(Element::new("mechanisms", ns::SASL).with_child(external));
            }
            // XEP-0288: this server can send its own stanzas back on this stream.
            offered.push(Element::new("bidi", ns::BIDI_FEATURE));
        }
        offered.push(dialback::feature());
        offered.push(Element::new("sm", ns::SM));
        if let Some(login) = &mut self.login {
            (login.claimed, login.to) = (claimed, to);
        }
        features(&mut self.channel, offered);
        self.channel.writer.flush().await
    }

    /// Whether the stream was opened for this domain, and the domain moved to another member during authentication.
    pub(crate) fn has_moved_away(&self, theirs: &str) -> bool {
        let claimed = self
            .login
            .as_ref()
            .and_then(|login| login.claimed.as_deref());
        claimed == Some(theirs) && !self.shared.serves(theirs)
    }

    /// XEP-0178 §3: handles SASL EXTERNAL, which authenticates the remote server by its TLS certificate.
    pub(crate) async fn on_auth(&mut self, auth: &Element) -> Result<(), StreamEnd> {
        let Some(proof) = self.proof_by(auth)? else {
            let why = Element::new("not-authorized", ns::SASL);
            self.send(&Element::new("failure", ns::SASL).with_child(why));
            return Ok(());
        };
        self.send(&Element::new("success", ns::SASL));
        self.accept_proof(proof);
        self.channel.restart();
        // The peer must restart the stream promptly.
        let restart = async {
            self.channel.writer.flush().await?;
            self.answer().await
        };
        let restarted = timeout(RESTART_TIMEOUT, restart).await;
        restarted.unwrap_or_else(|_| Err(StreamCondition::ConnectionTimeout.into()))
    }

    /// The domain pair that an `<auth/>` authenticates, if any. SASL can authenticate only the first domain of a stream, and only
    /// if the certificate is valid for it and the rules allow the pair. Too many failures close the stream, as does an `<auth/>`
    /// on a stream that this server opened.
    fn proof_by(&mut self, auth: &Element) -> Result<Option<Proof>, StreamEnd> {
        let is_first = !self.is_authenticated();
        let login = self.login.as_mut();
        let login = login.ok_or(StreamCondition::UnsupportedStanzaType)?;
        // The authorization identity names the remote domain. If it is empty, the `from` of the stream header does.
        let identity = sasl::decode(&auth.text()).ok().flatten();
        let identity = String::from_utf8(identity.unwrap_or_default()).unwrap_or_default();
        let theirs = match identity.as_str() {
            "" => login.claimed.clone(),
            named => Jid::parse(named).ok().map(|jid| jid.domain().to_owned()),
        };
        if let Some((theirs, ours)) = theirs.zip(login.to.clone())
            && is_first
            && auth.attr("mechanism") == Some("EXTERNAL")
            && self.peer.is_certified(&self.shared, &theirs)?
        {
            let how = AuthMethod::Certificate;
            let proof = Proof { theirs, ours, how };
            if self
                .peer
                .allowed(&self.shared, &proof, Direction::Incoming)
                .is_some()
            {
                return Ok(Some(proof));
            }
        }
        login.failures += 1;
        if login.failures < FAILURES_MAX {
            Ok(None)
        } else {
            Err(too_many())
        }
    }
}
