//! Hands an authenticated stream to the account's home. All state of the stream is transferred, but the socket stays on the
//! member that accepted it.

use std::borrow::Cow;
use std::future::poll_fn;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use bytes::{Buf, BufMut, Bytes, BytesMut};
use eider_base::byte_stream::Interrupted;
use eider_config::Config;
use eider_storage::{LoginRecord, Storage};
use eider_tls::TlsInfo;
use eider_xmpp::framing::Framer;
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::sasl::Mechanism;
use eider_xmpp::stream::StreamContext;
use futures_util::future::BoxFuture;
use rustls::crypto::aws_lc_rs::ALL_CIPHER_SUITES;
use serde::{Deserialize, Serialize};

use super::client_stream::poll_read_into;
use super::device_password::has_device_password;
use super::{
    Authenticated, Continuation, Identity, Inline, KnownClient, LoginBasis, LoginProof,
    Revocations, Transport, is_same_password, limits_after_login, password_fingerprint,
};
use crate::access::{Meter, Policy};

/// The maximum whitespace that `wait_for_input` ignores. Some clients send a newline after their stream header.
const BLANK_BYTES: usize = 16;

/// The state of an authenticated stream, as one member sends it to another.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub struct ForwardedStream {
    account: String,
    mechanism: String,
    anonymous: bool,
    /// The fingerprint of the password. The login is not valid if that has changed meanwhile.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    fingerprint: Option<i64>,
    peer: SocketAddr,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_on_web_listener: bool,
    /// The time left to bind or resume.
    left_ms: u64,
    stream_id: String,
    tls_version: u16,
    tls_suite: String,
    // The next three fields come from the stream header: its default namespace, `xml:lang`, and each prefix with its namespace.
    content_ns: String,
    lang: Option<String>,
    prefixes: Vec<(String, String)>,
    /// Set if the stream follows a session that has moved. The name is part of the format between members.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    goes_on: Option<Box<MovedSession>>,
    /// The record of a SASL2 client. The login is not valid if that has been revoked meanwhile.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    client: Option<KnownClient>,
    /// The requests to bind or resume that came with a SASL2 login, which the home must answer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    inline: Option<Box<Inline>>,
    /// The id of the device password that was used instead of the account's own. It must still exist.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    device_password: Option<i64>,
}

/// Identifies a stream's session at its next home, with the state that the client has negotiated.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MovedSession {
    /// The id that the session is saved under.
    pub session: String,
    /// The number of stanzas sent on the stream, as the session's queue counts them.
    pub sent: u32,
    /// Whether the client has enabled stream management.
    pub is_managed: bool,
    /// Whether the client knows the session's id, and so can resume it.
    pub is_resumable: bool,
    /// Whether the client has declared itself inactive (XEP-0352).
    pub is_inactive: bool,
    /// `None` for an anonymous user. The stream then cannot follow its session after a failover.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub continuation: Option<Box<Continuation>>,
}

impl MovedSession {
    /// The continuation, if the stream comes from a home that has failed.
    pub fn after_failure(&self) -> Option<&Continuation> {
        let continuation = self.continuation.as_deref();
        continuation.filter(|continuation| continuation.is_after_failure)
    }
}

/// Splits the bytes of [`Authenticated::into_handover`] into the stream's state and its input.
pub fn split_handover(mut bytes: Bytes) -> Option<(Bytes, Bytes)> {
    let length = bytes.try_get_u32().ok()? as usize;
    let state = (bytes.len() >= length).then(|| bytes.split_to(length))?;
    Some((state, bytes))
}

/// The handover for a stream whose home has failed, from the `state` that was sent to that home. The stream has `time_limit` to
/// reach its session. `None` if it cannot follow that session.
pub fn handover_after_failure(
    state: &[u8],
    interrupted: Interrupted,
    time_limit: Duration,
) -> Option<Bytes> {
    let mut state: ForwardedStream = serde_json::from_slice(state).ok()?;
    let earlier = state.goes_on.take();
    let mut moved = match interrupted.marked {
        Some((session, mark)) => {
            let login = match earlier {
                Some(earlier) => earlier.continuation?.login,
                None => LoginProof {
                    fingerprint: state.fingerprint.take()?,
                    client: state.client.take(),
                    device_password: state.device_password.take(),
                },
            };
            let continuation = Continuation {
                login,
                handled: mark.handled,
                input_stanzas: mark.input.stanzas,
                owes_answer: mark.owes_answer,
                is_after_failure: true,
            };
            Box::new(MovedSession {
                session,
                sent: mark.sent,
                is_managed: true,
                is_resumable: true,
                is_inactive: mark.is_inactive,
                continuation: Some(Box::new(continuation)),
            })
        }
        // The home has written nothing, so the stream is as it was sent there.
        None => earlier.filter(|earlier| earlier.is_resumable)?,
    };
    moved.continuation.as_mut()?.is_after_failure = true;

    state.goes_on = Some(moved);
    state.inline = None;
    state.left_ms = time_limit.as_millis() as u64;
    Some(state.encode(&interrupted.input))
}

/// The parts of the server that the receiving member needs to rebuild a stream.
pub struct Home<'a> {
    /// The current configuration.
    pub config: &'a Config,
    /// Accounts.
    pub storage: &'a dyn Storage,
    /// Traffic classes.
    pub policy: &'a Policy,
    /// The account changes that close sessions.
    pub revocations: &'a Revocations,
}

impl Authenticated {
    /// The credentials of its login, also if that was at an earlier home. `None` if they are not known.
    pub fn login_proof(&self) -> Option<LoginProof> {
        match &self.moved_session {
            Some(moved) => Some(moved.continuation.as_ref()?.login.clone()),
            None => self.login_basis.proof(),
        }
    }

    /// Waits until the client has sent something or disconnected. The home is chosen only then, because the account's slot may
    /// move while the client is silent.
    pub async fn wait_for_input(&mut self) {
        while self.buffered.iter().all(u8::is_ascii_whitespace) && self.buffered.len() < BLANK_BYTES
        {
            let read = poll_fn(|cx| poll_read_into(&mut self.transport, &mut self.buffered, cx));
            if !matches!(read.await, Ok(1..)) {
                return;
            }
        }
    }

    /// Returns the bytes for the home, and the connection. The bytes are the length of the state (32 bits), the state as JSON,
    /// and the buffered input.
    pub fn into_handover(self) -> (Bytes, Transport) {
        let left = self.deadline.saturating_duration_since(Instant::now());
        let prefixes = self.context.prefixes.iter();
        let state = ForwardedStream {
            account: self.identity.account.as_str().to_owned(),
            mechanism: self.identity.mechanism.as_str().to_owned(),
            anonymous: self.identity.anonymous,
            fingerprint: self.login.as_ref().map(password_fingerprint),
            peer: self.peer,
            is_on_web_listener: self.is_on_web_listener,
            left_ms: left.as_millis() as u64,
            stream_id: self.stream_id,
            tls_version: self.tls.version.into(),
            tls_suite: self.tls.suite.to_owned(),
            content_ns: self.context.content_ns.into_owned(),
            lang: self.context.lang.map(Into::into),
            prefixes: prefixes
                .map(|(prefix, ns)| (prefix.to_string(), ns.to_string()))
                .collect(),
            goes_on: self.moved_session,
            device_password: self.login_basis.device_password,
            client: self.login_basis.client,
            inline: self.inline,
        };
        (state.encode(&self.buffered), self.transport)
    }

    /// Rebuilds the stream at its home, and rereads the account. Returns `None` if the login is no longer valid or cannot be
    /// checked. The client then logs in again.
    pub fn from_handover<'a>(
        bytes: Bytes,
        transport: Transport,
        home: &'a Home<'a>,
    ) -> BoxFuture<'a, Option<Authenticated>> {
        Box::pin(async move {
            let (state, input) = split_handover(bytes)?;
            let mut state: ForwardedStream = serde_json::from_slice(&state).ok()?;
            let identity = Identity {
                account: BareJid::parse(&state.account).ok()?,
                mechanism: Mechanism::from_name(&state.mechanism)?,
                anonymous: state.anonymous,
            };
            // Note the count of revocations before reading the account, so that a later one is noticed when a resource is bound.
            let basis = LoginBasis::before(home.revocations);
            let login = state.login(&identity, home.storage).await?;
            let mut basis = basis.on(login.as_ref(), state.client.take());
            basis.device_password = state.device_password;
            if basis.client_revoked(home.storage).await.is_some() {
                return None;
            }
            let class = home.policy.class(&identity.subject(Some(state.peer.ip())));
            let meter = Meter::new(class, Instant::now());
            Some(Authenticated {
                transport,
                framer: Framer::within(limits_after_login(home.config)),
                buffered: BytesMut::from(input),
                login_basis: basis,
                login,
                peer: state.peer,
                is_on_web_listener: state.is_on_web_listener,
                deadline: Instant::now() + Duration::from_millis(state.left_ms),
                tls: state.tls(),
                context: state.context(),
                stream_id: state.stream_id,
                moved_session: state.goes_on,
                inline: state.inline,
                identity,
                meter,
            })
        })
    }
}

impl ForwardedStream {
    fn encode(&self, input: &[u8]) -> Bytes {
        let state = serde_json::to_vec(self).expect("texts and numbers");
        let mut bytes = BytesMut::with_capacity(4 + state.len() + input.len());
        bytes.put_u32(state.len() as u32);
        bytes.put_slice(&state);
        bytes.put_slice(input);
        bytes.freeze()
    }

    /// Rereads the account. Returns `None` if the login is no longer valid, and `Some(None)` if the stream needs no account.
    async fn login(
        &self,
        identity: &Identity,
        storage: &dyn Storage,
    ) -> Option<Option<LoginRecord>> {
        // A moved session needs no check, because a revocation closes it like any bound session. After a failover, the next home
        // checks its `Continuation`.
        if self.anonymous || self.goes_on.is_some() {
            return Some(None);
        }
        let localpart = identity.account.localpart().unwrap_or_default();
        let login = match storage
            .account_login(identity.account.domain(), localpart)
            .await
        {
            Ok(login) => login?,
            Err(error) => {
                tracing::warn!(account = %identity.account, %error, "cannot read the account of a client that logged in on another member; the client must log in again");
                return None;
            }
        };
        let is_same = is_same_password(&login, self.fingerprint?);
        let is_device_valid = self
            .device_password
            .is_none_or(|id| has_device_password(&login, id));
        (!login.disabled && is_same && is_device_valid).then_some(Some(login))
    }

    fn context(&self) -> StreamContext {
        let content_ns = match self.content_ns.as_str() {
            ns::CLIENT => Cow::Borrowed(ns::CLIENT),
            other => Cow::Owned(other.to_owned()),
        };
        let boxed = |text: &String| text.clone().into_boxed_str();
        StreamContext {
            content_ns,
            lang: self.lang.as_ref().map(boxed),
            prefixes: self
                .prefixes
                .iter()
                .map(|(prefix, ns)| (boxed(prefix), boxed(ns)))
                .collect(),
            sender: None,
        }
    }

    fn tls(&self) -> TlsInfo {
        let mut suites = ALL_CIPHER_SUITES
            .iter()
            .filter_map(|suite| suite.suite().as_str());
        let suite = suites.find(|name| *name == self.tls_suite);
        TlsInfo::of_handover(self.tls_version.into(), suite.unwrap_or("unknown"))
    }
}

#[cfg(test)]
mod tests {
    use eider_base::byte_stream::{InputPosition, Mark};
    use rustls::ProtocolVersion;

    use super::*;

    const AFTER_LOGIN: &str = r#"{"account":"anna@localhost","mechanism":"PLAIN","anonymous":false,"fingerprint":7,
        "peer":"192.0.2.7:4711","left_ms":30000,"stream_id":"x","tls_version":772,"tls_suite":"","content_ns":"jabber:client",
        "lang":null,"prefixes":[],"device_password":8}"#;

    /// The state and the input for the next home.
    fn after_failure(state: &[u8], mark: Option<Mark>) -> Option<(Bytes, Bytes)> {
        let interrupted = Interrupted {
            marked: mark.map(|mark| ("id".to_owned(), mark)),
            input: b"<r/>".to_vec(),
        };
        split_handover(handover_after_failure(state, interrupted, Duration::ZERO)?)
    }

    #[test]
    fn a_stream_follows_from_its_last_mark_and_keeps_its_login_through_further_failures() {
        assert_eq!(after_failure(AFTER_LOGIN.as_bytes(), None), None);

        let mark = Mark {
            sent: 1,
            handled: 3,
            input: InputPosition {
                offset: 99,
                stanzas: 2,
            },
            is_inactive: true,
            owes_answer: true,
        };
        let first = after_failure(AFTER_LOGIN.as_bytes(), Some(mark)).expect("it follows");
        let pinned = concat!(
            r#""goes_on":{"session":"id","sent":1,"is_managed":true,"is_resumable":true,"is_inactive":true,"#,
            r#""continuation":{"login":{"fingerprint":7,"client":null,"device_password":8},"#,
            r#""handled":3,"input_stanzas":2,"owes_answer":true,"is_after_failure":true}}"#,
        );
        let state = String::from_utf8_lossy(&first.0);
        assert!(state.contains(pinned), "{state}");
        assert_eq!(&first.1[..], b"<r/>");

        for mark in [None, Some(mark)] {
            assert_eq!(after_failure(&first.0, mark).as_ref(), Some(&first));
        }
    }

    /// During a rolling upgrade, members of two versions hand streams to each other, and the newer one may send additional
    /// fields.
    #[test]
    fn the_state_format_of_the_first_release_is_parsed() {
        let state = r#"{"account":"anna@localhost","mechanism":"SCRAM-SHA-256-PLUS","anonymous":false,
            "credentials":[1,2],"peer":"192.0.2.7:4711","left_ms":30000,"stream_id":"x","tls_version":772,
            "tls_suite":"TLS13_AES_256_GCM_SHA384","content_ns":"jabber:client","lang":"de",
            "prefixes":[["a","urn:a"]],"said_by_a_newer_version":true}"#;
        let state: ForwardedStream = serde_json::from_str(state).expect("what was released");
        assert_eq!(state.tls().version, ProtocolVersion::TLSv1_3);
        assert_eq!(state.tls().suite, "TLS13_AES_256_GCM_SHA384");
        let context = state.context();
        assert_eq!(context.content_ns, ns::CLIENT);
        assert_eq!(context.lang.as_deref(), Some("de"));
        assert_eq!(context.prefixes.len(), 1);
        assert!(Mechanism::from_name(&state.mechanism).is_some());
    }
}
