//! RFC 6120 §4.3: the steps of stream negotiation (header, features, STARTTLS and login), and closing a stream that fails in one
//! of them.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::BytesMut;
use eider_base::lifecycle::close_promptly;
use eider_base::metrics::Counted;
use eider_base::random;
use eider_config::{Config, Host, TlsMode};
use eider_tls::{ClientSocket, HandshakeError, Hello, TlsInfo, TlsKind};
use eider_xmpp::element::Element;
use eider_xmpp::error::{StanzaCondition, StreamCondition, StreamError};
use eider_xmpp::framing::{Frame, Framer};
use eider_xmpp::jid::Jid;
use eider_xmpp::ns;
use eider_xmpp::sasl::{ChannelBindings, Mechanism};
use eider_xmpp::stanza::Received;
use eider_xmpp::stream::{self, CLOSE, Open, StreamContext, StreamHeader, write_open};
use futures_util::future::BoxFuture;
use tokio::net::TcpStream;
use tokio::time::Instant;
use tokio_rustls::server::TlsStream;

use super::attempts::StreamAttempts;
use super::authenticate::VerifiedLogin;
use super::connection::{Connection, NegotiationEnd, Socket, stream_error};
use super::features::{self, Offer};
use super::sasl::Profile;
use super::{
    Accepted, Authenticated, CAPTCHA_TIME, LoginBasis, Secured, Start, StreamParts, Transport,
    limits_after_login, limits_before_login,
};
use crate::access::{Attempt, ConnectionPermit, Meter, PreLoginPermit, overload};

/// The number of random bytes in a stream id.
const STREAM_ID_BYTES: usize = 16;

/// Negotiates the header, TLS and login, and offers resource binding, all within `login.deadline_seconds`. Returns `None` if the
/// stream ended first. The connection is then closed, and the client has been sent the reason if that was possible.
pub fn negotiate(parts: &StreamParts, accepted: Accepted) -> BoxFuture<'_, Option<Authenticated>> {
    Box::pin(async move {
        let config = parts.config.borrow().clone();
        let pre_login_permit = parts
            .admission
            .check_memory(&parts.metrics, &config.limits)
            .and_then(|()| parts.admission.connect(accepted.peer.ip(), &config.limits));
        let pre_login_permit = match pre_login_permit {
            Ok(pre_login_permit) => pre_login_permit,
            Err(refusal) => {
                parts.metrics.refused(refusal.as_str());
                tracing::debug!(peer = %accepted.peer, "connection refused: over the limit {}", refusal.as_str());
                return None;
            }
        };
        let _before_login = Counted::new(&parts.metrics.connections_before_login);

        let deadline = accepted.at + Duration::from_secs(config.login.deadline_seconds.into());
        // A client that has been sent a registration form gets more time, so that its user can fill the form in.
        let has_form = AtomicBool::new(false);
        let extension = || CAPTCHA_TIME * u32::from(has_form.load(Ordering::Relaxed));
        let expired = async {
            tokio::time::sleep_until(Instant::from_std(deadline)).await;
            tokio::time::sleep(extension()).await;
        };

        let mut negotiation =
            Negotiation::new(parts, config, accepted, pre_login_permit, &has_form);
        let outcome = tokio::select! {
            outcome = negotiation.run() => outcome,
            () = expired => Err(stream_error(StreamCondition::ConnectionTimeout)),
            () = parts.stop.cancelled() => Err(stream_error(StreamCondition::SystemShutdown)),
        };

        match outcome {
            Ok(negotiated) => negotiation.finish(negotiated, deadline + extension()),
            Err(end) => {
                close_promptly(&parts.stop, Box::pin(negotiation.end(end))).await;
                None
            }
        }
    })
}

/// A connection after its TLS handshake.
type Established = (Box<TlsStream<ClientSocket>>, TlsInfo, ChannelBindings);

/// Performs the TLS handshake and counts it in the metrics. Returns `None` if it failed; the client has then been sent the
/// reason.
pub async fn handshake(
    parts: &StreamParts,
    socket: TcpStream,
    peer: SocketAddr,
    kind: TlsKind<'_>,
) -> Option<Established> {
    let outcome = eider_tls::accept(&parts.tls, socket, kind).await;
    report_handshake(parts, peer, outcome)
}

/// Like [`handshake`], but waits for a turn while CPU time is short. Only a whole ClientHello gets one, and only while its client
/// is connected, because connections that cost no handshake would otherwise keep the others out.
async fn handshake_in_turn(
    parts: &StreamParts,
    socket: TcpStream,
    peer: SocketAddr,
    kind: TlsKind<'_>,
) -> Option<Established> {
    let mut hello = match Hello::read(socket).await {
        Ok(hello) => hello,
        Err(error) => return report_handshake(parts, peer, Err(error)),
    };

    let has_turn = tokio::select! {
        biased;
        has_turn = parts.logins.wait_for_handshake() => has_turn,
        () = hello.abandoned() => return None,
    };
    if !has_turn {
        parts.metrics.refused(overload::LIMIT_NAME);
        tracing::warn!(
            error = "CPU time is short",
            "refusing new connections before TLS"
        );
        hello.reset();
        return None;
    }

    let outcome = eider_tls::answer(&parts.tls, hello, kind).await;
    report_handshake(parts, peer, outcome)
}

fn report_handshake(
    parts: &StreamParts,
    peer: SocketAddr,
    outcome: Result<Established, HandshakeError>,
) -> Option<Established> {
    let error = match outcome {
        Ok(done) => {
            parts.metrics.tls_handshakes.inc();
            if let Some(error) = &done.1.client_certificate_error {
                tracing::info!(%peer, %error, "client certificate rejected; the client can still log in with a password");
            }
            return Some(done);
        }
        // The peer was a CA that validated an ACME challenge, so this does not count as a failure.
        Err(error @ HandshakeError::ChallengeAnswered(_)) => {
            tracing::info!(%peer, "{error}");
            return None;
        }
        Err(error) => error,
    };

    parts.metrics.tls_failures.inc();
    match error {
        HandshakeError::Io(error) => tracing::debug!(%peer, %error, "TLS handshake failed"),
        error => tracing::info!(%peer, %error, "TLS handshake refused"),
    }
    None
}

/// The result of a successful negotiation.
struct Negotiated {
    verified: VerifiedLogin,
    /// The account state that the login relied on, kept to detect a revocation during the login.
    basis: LoginBasis,
    context: StreamContext,
}

/// The state of one client connection from its acceptance until its login.
pub(super) struct Negotiation<'a> {
    pub parts: &'a StreamParts,
    pub config: Arc<Config>,
    pub connection: Connection,
    pub peer: SocketAddr,
    /// The values with which SASL can bind a login to this TLS connection. Empty if channel binding is not offered.
    pub bindings: ChannelBindings,
    pub tls: Option<TlsInfo>,
    /// Whether the client uses WebSocket or BOSH.
    pub is_web: bool,
    /// Unlike `is_web`, this includes direct TLS on the port of a web listener.
    is_on_web_listener: bool,
    /// The context from the current stream header.
    pub context: StreamContext,
    /// The mechanisms that were tried on this connection.
    pub stream_attempts: StreamAttempts,
    /// The login attempt in progress.
    pub attempt: Option<Attempt>,
    /// The SASL profile of that attempt: classic (RFC 6120), which restarts the stream after the login, or SASL2 (XEP-0388).
    pub profile: Profile,
    /// The `from` of the current stream header, if it is a valid address.
    pub from: Option<Jid>,
    /// Handles in-band registration, once the client has sent a request.
    pub registrar: Option<Box<dyn super::Registrar>>,
    /// Whether the client has been sent a registration form, which extends its deadline.
    pub has_form: &'a AtomicBool,
    /// When the connection was accepted.
    accepted_at: std::time::Instant,
    /// How TLS is to be started; `None` if the connection arrived with TLS established.
    tls_mode: Option<TlsMode>,
    /// Counts the connection against its listener's limits for as long as it is open.
    permit: ConnectionPermit,
    /// The domain that the server answers as. It is set when a stream header names a local host.
    host: Option<String>,
    stream_id: String,
    /// Whether the current stream's header has been answered.
    is_header_sent: bool,
}

impl<'a> Negotiation<'a> {
    fn new(
        parts: &'a StreamParts,
        config: Arc<Config>,
        accepted: Accepted,
        pre_login_permit: PreLoginPermit,
        has_form: &'a AtomicBool,
    ) -> Self {
        let framing = limits_before_login(&config);
        // WebSocket and BOSH get no channel binding by default, because browsers cannot use it.
        let is_web = matches!(accepted.start, Start::Secured(Secured::Carried(_), ..));
        let allows_channel_binding = !is_web || config.login.websocket_channel_binding;
        let is_on_web_listener = matches!(accepted.start, Start::Secured(..));

        let mut tls = None;
        let mut bindings = ChannelBindings::default();
        let (socket, tls_mode) = match accepted.start {
            Start::Clear(socket) => (Socket::Plain(socket), Some(TlsMode::Starttls)),
            Start::Tls(socket) => (Socket::Plain(socket), Some(TlsMode::Direct)),
            Start::Secured(socket, info, available) => {
                tls = Some(info);
                if allows_channel_binding {
                    bindings = available;
                }
                (Socket::Secured(socket), None)
            }
        };

        Negotiation {
            connection: Connection::new(socket, framing, pre_login_permit, config.limits.clone()),
            parts,
            config,
            peer: accepted.peer,
            bindings,
            tls,
            is_web,
            is_on_web_listener,
            context: StreamContext::default(),
            stream_attempts: StreamAttempts::default(),
            attempt: None,
            profile: Profile::Classic,
            from: None,
            registrar: None,
            has_form,
            accepted_at: accepted.at,
            tls_mode,
            permit: accepted.connection,
            host: None,
            stream_id: String::new(),
            is_header_sent: false,
        }
    }

    /// Runs the steps in order: TLS, the stream header and features, the login, and the features after login.
    async fn run(&mut self) -> Result<Negotiated, NegotiationEnd> {
        let config = self.config.clone();
        match self.tls_mode {
            Some(TlsMode::Direct) => self.handshake(TlsKind::Direct).await?,
            Some(TlsMode::Starttls) => self.starttls(&config).await?,
            None => {}
        }

        let host = self.open(&config).await?;
        let hashes = self.scram_hashes(host).await?;
        let mut offer = Offer::new(
            &config,
            host,
            &hashes,
            &self.bindings,
            self.has_certificate_for(host),
        );
        // Do not offer SCRAM hashes for which some accounts have no keys: most clients try only the strongest mechanism.
        let missing_keys = self.parts.withheld.of(&host.name);
        if !missing_keys.is_empty() {
            offer.keep_scram(&super::offered_hashes(&config, missing_keys));
        }
        let offers_registration = self.offers_registration(host);
        self.connection.send(&features::before_login(
            &offer,
            &config,
            host,
            offers_registration,
        ));

        // Note the number of revocations before the login reads the account, then add the credentials that the login used. With
        // these, the session can detect that they were revoked before it was bound.
        let basis = LoginBasis::before(&self.parts.revocations);
        let mut verified = self.log_in(host, &offer).await?;
        let mut basis = basis.on(verified.login.as_ref(), verified.client.take());
        basis.device_password = verified.device_password;
        if let Some((login, id)) = verified.login.as_ref().zip(verified.device_password) {
            super::device_password::record_use(self.parts, login, id).await;
        }

        if self.profile == Profile::Classic {
            self.restart();
            self.open_after_login(&config, host, &verified).await?;
        }
        // A SASL2 login that includes a request to bind or resume (`inline`) is answered later, by the session.
        if verified.inline.is_none() {
            let extra_features = (self.parts.features)(&host.name);
            self.connection
                .send(&features::after_login(&config, host, &extra_features));
        }
        self.connection.flush().await?;

        Ok(Negotiated {
            verified,
            basis,
            context: std::mem::take(&mut self.context),
        })
    }

    /// When a login stops waiting for the database: with a sixth of its time left, so that an admitted one can finish. A refused
    /// one then learns that it should try again, instead of timing out.
    pub fn admission_deadline(&self) -> std::time::Instant {
        let allowed = Duration::from_secs(self.config.login.deadline_seconds.into());
        let extension = CAPTCHA_TIME * u32::from(self.has_form.load(Ordering::Relaxed));
        self.accepted_at + allowed * 5 / 6 + extension
    }

    /// RFC 6120 §5.4: runs the clear-text stream, on which only STARTTLS is allowed.
    async fn starttls(&mut self, config: &Config) -> Result<(), NegotiationEnd> {
        let host = self.open(config).await?;
        self.connection.send(&features::before_tls());

        loop {
            let element = match self.received().await? {
                Received::Other(element) => element,
                Received::Stanza(_) => return Err(stream_error(StreamCondition::NotAuthorized)),
            };
            if element.is("starttls", ns::TLS) {
                break;
            }
            if !element.is("auth", ns::SASL) {
                return Err(stream_error(StreamCondition::NotAuthorized));
            }

            // Answer a login before TLS with `encryption-required` (RFC 6120 §6.5.4).
            let required = Element::new("encryption-required", ns::SASL);
            let failure = Element::new("failure", ns::SASL).with_child(required);
            self.connection.send(&failure.to_xml());
            self.count_failure(None)?;
        }

        if !self.connection.buffered.trim_ascii().is_empty() {
            // An attacker could have injected clear text after the request (RFC 6120 §5.4.3.3).
            let text = "unexpected data after the STARTTLS request";
            return Err(StreamError::with_text(StreamCondition::PolicyViolation, text).into());
        }

        let certificates = self.parts.tls.current();
        if certificates
            .for_domain(&host.name)
            .or(certificates.default_certificate())
            .is_none()
        {
            self.connection
                .send(&Element::new("failure", ns::TLS).to_xml());
            return Err(NegotiationEnd::Closed);
        }

        self.connection
            .send(&Element::new("proceed", ns::TLS).to_xml());
        self.connection.flush().await?;
        self.connection.buffered = BytesMut::new();
        self.restart();
        self.handshake(TlsKind::Starttls { host: &host.name }).await
    }

    async fn handshake(&mut self, kind: TlsKind<'_>) -> Result<(), NegotiationEnd> {
        let Socket::Plain(socket) = std::mem::replace(&mut self.connection.socket, Socket::Taken)
        else {
            return Err(NegotiationEnd::Gone);
        };

        let by_starttls = matches!(kind, TlsKind::Starttls { .. });
        let done = handshake_in_turn(self.parts, socket, self.peer, kind).await;
        let (stream, info, bindings) = done.ok_or(NegotiationEnd::Gone)?;

        self.connection.socket = Socket::Secured(Secured::Tls(stream));
        self.bindings = bindings;
        self.tls = Some(TlsInfo {
            by_starttls,
            ..info
        });
        Ok(())
    }

    /// Reads a stream's header, checks it and answers it.
    async fn open<'c>(&mut self, config: &'c Config) -> Result<&'c Host, NegotiationEnd> {
        let header = self.header().await?;
        let host = addressed_host(&header, config);
        if let Ok(host) = &host {
            self.host = Some(host.name.clone());
        }
        header.check(ns::CLIENT)?;
        let host = host?;

        self.context = header.context();
        // RFC 6120 §4.7.2: the response is addressed to the client's `from`, if there is one.
        let from = header
            .from
            .as_deref()
            .and_then(|from| Jid::parse(from).ok());
        self.answer_header(from.as_ref().map(Jid::as_str));
        self.from = from;
        Ok(host)
    }

    /// Reads and answers the stream header after login. It must name the same host as the login.
    async fn open_after_login(
        &mut self,
        config: &Config,
        host: &Host,
        verified: &VerifiedLogin,
    ) -> Result<(), NegotiationEnd> {
        let header = self.header().await?;
        header.check(ns::CLIENT)?;
        if addressed_host(&header, config)?.name != host.name {
            let text = "the stream header names a different host than the login";
            return Err(StreamError::with_text(StreamCondition::NotAuthorized, text).into());
        }
        // The header's `from` is ignored, because some clients put their machine's name there.
        self.context = header.context();
        self.answer_header(Some(verified.identity.account.as_str()));
        Ok(())
    }

    async fn header(&mut self) -> Result<StreamHeader, NegotiationEnd> {
        match self.connection.frame().await? {
            Frame::Open(header) => Ok(header),
            Frame::Close => Err(NegotiationEnd::Closed),
            Frame::Stanza(_) => Err(stream_error(StreamCondition::BadFormat)),
        }
    }

    fn answer_header(&mut self, to: Option<&str>) {
        self.is_header_sent = true;
        let header = self.response_header(to);
        self.connection.send(&header);
    }

    fn response_header(&mut self, to: Option<&str>) -> String {
        self.stream_id = random::token::<STREAM_ID_BYTES>(&*self.parts.random);
        let default = self.config.hosts.first().map(|host| host.name.as_str());
        let open = Open {
            content_ns: ns::CLIENT,
            from: self.host.as_deref().or(default),
            to,
            id: Some(&self.stream_id),
            lang: Some("en"),
        };

        let mut out = String::new();
        write_open(&mut out, &open);
        out
    }

    /// Reads and validates the next element. Stream management is only allowed after login, so a request for it gets `<failed/>`
    /// and the login continues (XEP-0198 §3).
    pub async fn received(&mut self) -> Result<Received, NegotiationEnd> {
        loop {
            let bytes = match self.connection.frame().await? {
                Frame::Stanza(bytes) => bytes,
                Frame::Close => return Err(NegotiationEnd::Closed),
                Frame::Open(_) => return Err(stream_error(StreamCondition::BadFormat)),
            };

            let limits = limits_before_login(&self.config);
            let received = Received::parse(bytes, &self.context, &limits)?;
            let Received::Other(element) = &received else {
                return Ok(received);
            };
            if !element.is("enable", ns::SM) && !element.is("resume", ns::SM) {
                return Ok(received);
            }

            let condition = StanzaCondition::UnexpectedRequest.as_str();
            let condition = Element::new(condition, ns::STANZA_ERRORS);
            let failed = Element::new("failed", ns::SM).with_child(condition);
            self.connection.send(&failed.to_xml());
        }
    }

    /// Counts a failed attempt. Too many failures with one mechanism close the stream (RFC 6120 §6.4.5).
    pub fn count_failure(&mut self, mechanism: Option<Mechanism>) -> Result<(), NegotiationEnd> {
        if self.stream_attempts.failed(mechanism) >= self.config.login.attempts_per_stream {
            let text = "too many failed logins";
            return Err(StreamError::with_text(StreamCondition::PolicyViolation, text).into());
        }
        Ok(())
    }

    fn restart(&mut self) {
        self.connection.restart(limits_before_login(&self.config));
        self.is_header_sent = false;
    }

    /// Closes the stream with the reason. A stream header is sent first if there was none yet (RFC 6120 §4.9.1.2).
    async fn end(&mut self, end: NegotiationEnd) {
        let mut output = String::new();
        if !self.is_header_sent && !matches!(end, NegotiationEnd::Gone) {
            output.push_str(&self.response_header(None));
        }

        let error = match end {
            NegotiationEnd::Gone => return,
            NegotiationEnd::Closed => {
                output.push_str(CLOSE);
                return self.connection.close_after_client(&output).await;
            }
            NegotiationEnd::Error(error) => error,
            NegotiationEnd::Limit(refusal) => {
                let text = format!("the limit {} was exceeded", refusal.as_str());
                StreamError::with_text(StreamCondition::PolicyViolation, text)
                    .limit(refusal.as_str())
            }
        };

        self.parts.metrics.stream_error(&error);
        tracing::debug!(peer = %self.peer, %error, "stream ended before login");
        output.push_str(&stream::stream_error(&error));
        self.connection.close(&output).await;
    }

    /// Turns the connection into an authenticated stream, with the limits that apply after login.
    fn finish(self, negotiated: Negotiated, deadline: std::time::Instant) -> Option<Authenticated> {
        let Negotiated {
            verified,
            basis,
            context,
        } = negotiated;
        let Socket::Secured(socket) = self.connection.socket else {
            return None;
        };
        let VerifiedLogin {
            identity,
            login,
            session,
            inline,
            ..
        } = verified;

        let subject = identity.subject(Some(self.peer.ip()));
        let class = self.parts.policy.class(&subject);
        let mut framer: Framer = self.connection.framer;
        framer.set_limits(limits_after_login(&self.config));

        Some(Authenticated {
            transport: Transport::new(socket, (self.permit, session), self.parts.may_write.clone()),
            framer,
            buffered: self.connection.buffered,
            context,
            identity,
            login,
            login_basis: basis,
            peer: self.peer,
            is_on_web_listener: self.is_on_web_listener,
            deadline,
            stream_id: self.stream_id,
            tls: self.tls?,
            meter: Meter::new(class, std::time::Instant::now()),
            moved_session: None,
            inline,
        })
    }
}

/// The local host that a stream header is addressed to.
fn addressed_host<'c>(
    header: &StreamHeader,
    config: &'c Config,
) -> Result<&'c Host, NegotiationEnd> {
    let to = header.to.as_deref().and_then(|to| Jid::parse(to).ok());
    to.filter(Jid::is_domain)
        .and_then(|to| config.host(to.domain()))
        .ok_or_else(|| stream_error(StreamCondition::HostUnknown))
}
