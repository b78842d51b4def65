//! RFC 6120 §3, §5, §6: connects to a remote server, and negotiates TLS and authentication until stanzas may be sent.

use std::sync::Arc;
use std::time::Duration;

use eider_base::clock;
use eider_config::{Config, Direction, ServerProof};
use eider_net::stream::{Bytes, limits_after_login};
use eider_xmpp::element::Element;
use eider_xmpp::error::{StanzaCondition, StanzaError};
use eider_xmpp::payload::dialback::{self, Dialback, DialbackContent};
use eider_xmpp::{ns, sasl};
use tokio::time::timeout;

use crate::channel::{Channel, StreamEnd};
use crate::dialback::serialise;
use crate::failure::{Cause, Failure, REMOTE_ERROR};
use crate::resolve::Target;
use crate::rules::Terms;
use crate::stream::Stream;
use crate::verification::{AuthMethod, Peer, Proof};
use crate::{Shared, rules};

/// A TLS connection with a remote server. The TLS session or its socket may be on another member.
pub type Secure = Box<dyn Bytes>;

/// An encrypted stream whose features have been received.
struct SecuredStream {
    channel: Channel<Secure>,
    peer: Peer,
    /// How the remote server was authenticated.
    proof: Proof,
    /// The stream id that the remote server assigned.
    id: String,
    features: Element,
}

/// A stream on which stanzas may be sent.
pub struct Opened {
    secured: SecuredStream,
    /// Whether the remote server may send stanzas on this stream too (XEP-0288).
    is_bidirectional: bool,
    /// How this server authenticated: `external` or `dialback`.
    pub own_auth: &'static str,
}

impl Opened {
    /// The raw channel, for a caller that sends one stanza and closes it.
    pub fn into_channel(self) -> Channel<Secure> {
        self.secured.channel
    }
}

/// Opens a stream from a local to a remote domain. It sends that pair's queue once it is served.
///
/// # Errors
/// The failure of the last server that was tried.
pub async fn open(shared: &Arc<Shared>, from: &str, to: &str) -> Result<Stream, Failure> {
    let opened = connect(shared, from, to, true).await?;
    let SecuredStream {
        channel,
        peer,
        proof,
        id,
        features,
    } = opened.secured;
    let mut stream = Stream::new(shared, channel, peer);
    (stream.id, stream.is_bidirectional) = (id, opened.is_bidirectional);
    // `proof` says how the remote server was authenticated. On a bidirectional stream, it also admits that server's stanzas.
    stream.count("outgoing", proof.how);
    if opened.is_bidirectional {
        stream.accept_proof(proof.clone());
    }
    stream.outgoing_proofs.push(proof);
    if features.has("sm", ns::SM) {
        stream.sending.enable(&mut stream.channel.writer);
    }
    stream.sending.add_pair(from, to, opened.own_auth);
    Ok(stream)
}

/// Connects and authenticates both sides. `allow_bidi` allows the remote server to send on this stream too (XEP-0288).
///
/// # Errors
/// The failure of the last server that was tried.
pub async fn connect(
    shared: &Shared,
    from: &str,
    to: &str,
    allow_bidi: bool,
) -> Result<Opened, Failure> {
    let config = shared.config.borrow().clone();
    let terms = rules::terms(&config, from, to, Direction::Outgoing);
    let terms = terms.filter(|_| shared.is_local_domain(from) && !shared.is_local_domain(to));
    let forbidden = || Failure::new(Cause::Rule, format!("a rule forbids federation with {to}"));
    let terms = terms.ok_or_else(forbidden)?;
    let (config, terms) = (&config, &terms);
    let attempt = |target: Target| async move {
        let secured = secure(shared, config, terms, from, to, &target).await?;
        log_in(shared, secured, allow_bidi).await
    };
    try_servers(shared, config, to, attempt).await
}

/// XEP-0220 §2.2.2: asks a domain's server whether it generated the key for an incoming stream. If it did, returns how that
/// server itself was authenticated.
///
/// # Errors
/// If the server cannot be queried.
pub async fn verify_key(
    shared: &Shared,
    request: &Dialback,
    terms: &Terms,
) -> Result<Option<AuthMethod>, Failure> {
    let config = &shared.config.borrow().clone();
    let (from, to) = (request.from.as_str(), request.to.as_str());
    let attempt = |target: Target| async move {
        let mut secured = secure(shared, config, terms, from, to, &target).await?;
        let verdict = ask(&mut secured.channel, request).await?;
        secured.channel.writer.close().await;
        match verdict {
            DialbackContent::Valid => Ok(Some(secured.proof.how)),
            DialbackContent::Invalid | DialbackContent::Key(_) => Ok(None),
            // It does not serve that domain at all (XEP-0220 §2.5).
            DialbackContent::Error(error) if error.condition == StanzaCondition::ItemNotFound => {
                Err(Failure::new(Cause::NoDomain, refusal(&error)))
            }
            DialbackContent::Error(error) => Err(Failure::new(Cause::Stream, refusal(&error))),
        }
    };
    try_servers(shared, config, to, attempt).await
}

/// Tries the servers of a domain in order, each for `federation.connect_timeout_seconds`.
async fn try_servers<T, F: Future<Output = Result<T, Failure>>>(
    shared: &Shared,
    config: &Config,
    domain: &str,
    attempt: impl Fn(Target) -> F,
) -> Result<T, Failure> {
    let targets = shared.finder.targets(config, domain).await;
    let targets = targets.map_err(|error| Failure::not_found(&error, Cause::Dns))?;
    let seconds = config.federation.connect_timeout_seconds;
    let mut last: Option<Failure> = None;
    for target in targets {
        let failure =
            match timeout(Duration::from_secs(seconds.into()), attempt(target.clone())).await {
                Ok(Ok(done)) => return Ok(done),
                Ok(Err(failure)) => failure,
                Err(_) => Failure::new(Cause::Timeout, format!("no answer within {seconds} s")),
            };
        // A permanent failure of one server must not hide a temporary failure of another.
        if !failure.is_final() || last.as_ref().is_none_or(Failure::is_final) {
            last = Some(Failure::new(
                failure.cause,
                format!("{target}: {}", failure.text),
            ));
        }
    }
    Err(last.unwrap_or_else(|| Failure::new(Cause::Dns, format!("no server found for {domain}"))))
}

/// Connects and negotiates TLS. The certificate must be valid for `to`, unless `terms`, the requirements of the federation
/// rules, allow unproven dialback.
async fn secure(
    shared: &Shared,
    config: &Config,
    terms: &Terms,
    from: &str,
    to: &str,
    target: &Target,
) -> Result<SecuredStream, Failure> {
    let socket = shared.finder.connect(config, target).await;
    let socket = socket.map_err(|error| Failure::not_found(&error, Cause::Connection))?;
    let mut socket: Box<dyn Bytes> = Box::new(socket);
    let limits = limits_after_login(config);
    if !target.direct {
        let mut channel = Channel::new(socket, limits);
        let (_, features) = channel.begin(from, to).await?;
        if !features.has("starttls", ns::TLS) {
            return Err(Failure::new(Cause::Tls, "the server does not offer TLS"));
        }
        let starttls = Element::new("starttls", ns::TLS).to_xml();
        channel.writer.send(starttls.as_bytes());
        channel.writer.flush().await?;
        if !channel.reader.element().await?.is("proceed", ns::TLS) {
            return Err(Failure::new(Cause::Tls, "the server refuses TLS"));
        }
        socket = channel.into_connection()?;
    }
    let tls = shared
        .tls
        .connect_server(socket, from, to, target.direct, terms.min_version);
    let tls = tls.await.map_err(|error| Failure::new(Cause::Tls, error))?;
    let authorities = shared.tls.server_authorities();
    let how = match tls.peer_chain.validate_for(to, &authorities, clock::now()) {
        Ok(()) => AuthMethod::Certificate,
        Err(_) if terms.proof == ServerProof::UnprovenDialback => AuthMethod::Unproven,
        Err(error) => return Err(Failure::new(Cause::Certificate, error)),
    };
    let mut channel = Channel::new(Box::new(tls.stream) as Secure, limits);
    let (header, features) = channel.begin(from, to).await?;
    let (theirs, ours) = (to.to_owned(), from.to_owned());
    Ok(SecuredStream {
        channel,
        peer: Peer::new(tls.peer_chain, tls.version),
        proof: Proof { theirs, ours, how },
        id: header.id.unwrap_or_default(),
        features,
    })
}

/// Authenticates this server, by certificate or else by dialback on the same stream (XEP-0178 §4).
async fn log_in(
    shared: &Shared,
    mut secured: SecuredStream,
    allow_bidi: bool,
) -> Result<Opened, Failure> {
    let (channel, proof) = (&mut secured.channel, &secured.proof);
    // Request a bidirectional stream only if the remote server's authentication also satisfies the rules for incoming stanzas.
    let is_bidirectional = allow_bidi
        && secured.features.has("bidi", ns::BIDI_FEATURE)
        && (secured.peer.allowed(shared, proof, Direction::Incoming)).is_some();
    if is_bidirectional {
        let bidi = Element::new("bidi", ns::BIDI).to_xml();
        channel.writer.send(bidi.as_bytes());
    }
    let mut own_auth = "dialback";
    if offers_external(&secured.features) {
        let auth = Element::new("auth", ns::SASL)
            .with_attr("mechanism", "EXTERNAL")
            .with_text(sasl::encode(proof.ours.as_bytes()));
        channel.writer.send(auth.to_xml().as_bytes());
        channel.writer.flush().await?;
        if channel.reader.element().await?.is("success", ns::SASL) {
            let (header, features) = channel.begin(&proof.ours, &proof.theirs).await?;
            (secured.id, secured.features) = (header.id.unwrap_or_default(), features);
            own_auth = "external";
        }
    }
    if own_auth == "dialback" {
        prove_by_key(shared, channel, &secured.id, proof).await?;
    }
    Ok(Opened {
        secured,
        is_bidirectional,
        own_auth,
    })
}

fn offers_external(features: &Element) -> bool {
    let mechanisms = features.child("mechanisms", ns::SASL);
    let mut mechanisms = mechanisms.into_iter().flat_map(Element::children);
    mechanisms.any(|mechanism| mechanism.text().trim() == "EXTERNAL")
}

/// XEP-0220 §2.1.1: authenticates this server with a dialback key.
async fn prove_by_key(
    shared: &Shared,
    channel: &mut Channel<Secure>,
    id: &str,
    Proof { theirs, ours, .. }: &Proof,
) -> Result<(), Failure> {
    // The first secret is the one for new keys. The second is only accepted in verification.
    let [secret, _] = shared.secrets.both();
    let request = Dialback {
        id: None,
        from: ours.clone(),
        to: theirs.clone(),
        says: DialbackContent::Key(dialback::key(&secret, theirs, ours, id)),
    };
    let why = match ask(channel, &request).await? {
        DialbackContent::Valid => return Ok(()),
        DialbackContent::Invalid | DialbackContent::Key(_) => {
            format!("the remote server rejected the dialback key for {ours}")
        }
        DialbackContent::Error(error) => refusal(&error),
    };
    Err(Failure::new(Cause::AuthRejected, why))
}

fn refusal(error: &StanzaError) -> String {
    let text = error.text.as_deref().unwrap_or("dialback failed");
    format!("{REMOTE_ERROR}: {}, {text}", error.condition.as_str())
}

/// Sends a dialback request and waits for its answer, ignoring other elements.
async fn ask(
    channel: &mut Channel<Secure>,
    request: &Dialback,
) -> Result<DialbackContent, StreamEnd> {
    channel.writer.send(serialise(request).as_bytes());
    channel.writer.flush().await?;
    loop {
        let element = channel.reader.element().await?;
        if element.ns() != ns::DIALBACK {
            continue;
        }
        let answer = Dialback::parse(&element)?;
        let is_response =
            answer.id == request.id && answer.from == request.to && answer.to == request.from;
        if is_response && !matches!(answer.says, DialbackContent::Key(_)) {
            return Ok(answer.says);
        }
    }
}
