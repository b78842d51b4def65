//! RFC 6120 §4: negotiation of client streams, from the first byte to an authenticated stream.
//!
//! [`negotiate`] returns a boxed future, which its caller drops before the session runs. A logged-in connection therefore uses
//! no memory for it.

mod attempts;
mod authenticate;
mod check;
mod client_record;
pub mod client_stream;
mod confirmation;
mod connection;
mod device_password;
mod fast;
mod features;
mod fingerprint;
mod following;
mod handover;
mod inline;
mod jwt;
mod negotiation;
mod oauth;
mod passwords;
mod paused_passwords;
mod revocation;
mod sasl;
mod sasl2;
mod scram_upgrade;
mod secret;
mod source_login;
mod transport;
mod web_login;
mod withheld;

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Instant;

use aws_lc_rs::rand::SecureRandom;
use bytes::BytesMut;
pub use client_record::{KnownClient, has_token};
pub use confirmation::Confirmation;
pub use eider_base::byte_stream::Bytes;
use eider_base::metrics::Metrics;
use eider_config::{Config, ConfigWatch};
use eider_storage::{LoginRecord, Storage};
use eider_tls::{TlsContext, TlsInfo};
use eider_xmpp::element::Element;
use eider_xmpp::framing::Framer;
use eider_xmpp::jid::BareJid;
use eider_xmpp::limits::Limits;
use eider_xmpp::sasl::{ChannelBindings, Mechanism};
use eider_xmpp::stanza::Stanza;
use eider_xmpp::stream::StreamContext;
pub use fingerprint::{is_same_password, password_fingerprint};
pub use following::{Continuation, LoginProof};
use futures_util::future::BoxFuture;
pub use handover::{Home, MovedSession, handover_after_failure, split_handover};
pub use inline::{BindRequest, Inline, SmRequest};
pub use negotiation::{handshake, negotiate};
pub use passwords::PasswordWorkers;
pub use paused_passwords::PausedPasswords;
pub use revocation::{Kick, LoginBasis, Revocations};
pub use secret::LoginKeys;
pub use source_login::{NoAccount, SourceAccounts, accepts_own_password};
use tokio::net::TcpStream;
use tokio_util::sync::CancellationToken;
pub use transport::{MayWrite, Secured, Transport};
pub use web_login::{MAX_PASSWORD_BYTES, WebLogin, WebRefusal};
pub use withheld::{MissingKeysCache, configured_hashes, hashes_in, lacking_keys, offered_hashes};

use crate::access::overload::LoginQueue;
use crate::access::{Admission, Attempts, ConnectionPermit, Meter, Policy, Subject};

/// The owner of a stream. It is fixed when SASL succeeds, and never derived again.
#[derive(Debug, Clone)]
pub struct Identity {
    /// The account's bare JID. For an anonymous user, it is generated for this stream.
    pub account: BareJid,
    /// The SASL mechanism of the login.
    pub mechanism: Mechanism,
    /// Whether the user has no account (SASL ANONYMOUS).
    pub anonymous: bool,
}

impl Identity {
    /// The subject that access rules and traffic classes match, for a connection from `address`.
    pub fn subject(&self, address: Option<IpAddr>) -> Subject<'_> {
        Subject {
            account: (!self.anonymous).then(|| self.account.as_str()),
            host: Some(self.account.domain()),
            address,
        }
    }
}

/// A stream after login, on which resource binding or resumption comes next.
#[derive(Debug)]
pub struct Authenticated {
    /// The connection. Dropping it releases its permits for all limits.
    pub transport: Transport,
    /// Has read the stream header that follows the login, and applies the limits after login.
    pub framer: Framer,
    /// Bytes received and not framed yet.
    pub buffered: BytesMut,
    /// The context from the stream header.
    pub context: StreamContext,
    /// The authenticated user.
    pub identity: Identity,
    /// The account as it was read at login; `None` for anonymous users.
    pub login: Option<LoginRecord>,
    /// The account state that the login relied on. It is checked again after a resource is bound.
    pub login_basis: LoginBasis,
    /// The client's address, also behind a proxy.
    pub peer: SocketAddr,
    /// Whether a web listener accepted the connection, so that its access rules apply too.
    pub is_on_web_listener: bool,
    /// The deadline for binding a resource or resuming a session.
    pub deadline: Instant,
    /// The id of the stream.
    pub stream_id: String,
    /// The negotiated TLS parameters.
    pub tls: TlsInfo,
    /// Counts the client's traffic against its traffic class.
    pub meter: Meter,
    /// Set if the stream already has a session, which has moved to another cluster member.
    pub moved_session: Option<Box<MovedSession>>,
    /// Set if the client asked to bind or resume with its SASL2 login. It is then still waiting for `<success/>`.
    pub inline: Option<Box<Inline>>,
}

/// The TLS state in which a stream starts.
#[derive(Debug)]
pub enum Start {
    /// Clear text, followed by STARTTLS (RFC 6120 §5).
    Clear(TcpStream),
    /// Direct TLS (XEP-0368).
    Tls(TcpStream),
    /// TLS is already established, with these parameters and channel bindings.
    Secured(Secured, TlsInfo, ChannelBindings),
}

/// An accepted connection that is ready for negotiation.
#[derive(Debug)]
pub struct Accepted {
    /// How the stream begins.
    pub start: Start,
    /// The client's address, also behind a proxy.
    pub peer: SocketAddr,
    /// When it was accepted; the deadline for login counts from here.
    pub at: Instant,
    /// Counts the connection against the listener's limits.
    pub connection: ConnectionPermit,
}

/// How long a CAPTCHA is valid. A stream that has been sent a registration form gets this much longer to log in, because Gajim
/// keeps its connection open while its user fills in the form.
pub const CAPTCHA_TIME: std::time::Duration = std::time::Duration::from_secs(5 * 60);

/// Handles in-band registration without an invitation (XEP-0077).
pub trait BeforeLogin: Send + Sync {
    /// Whether this host offers registration to this client. If so, the stream features advertise it.
    fn is_offered(&self, host: &str, peer: SocketAddr) -> bool;

    /// Answers a request. `None` closes the stream with `not-authorized`.
    fn answer<'a>(
        &'a self,
        host: &'a str,
        peer: SocketAddr,
        request: &'a Stanza,
    ) -> BoxFuture<'a, Option<Stanza>>;
}

/// In-band registration with or without an invitation (XEP-0445).
pub trait RegistrationService: Send + Sync {
    /// The stream features that advertise registration to this client.
    fn features(&self, host: &str, peer: SocketAddr) -> Vec<Element>;

    /// Creates the handler for one stream, which remembers the client's invitation.
    fn begin(&self, host: &str, peer: SocketAddr) -> Box<dyn Registrar>;
}

/// Handles the registration requests of one stream.
pub trait Registrar: Send + Sync {
    /// Answers a request. `None` closes the stream with `not-authorized`.
    fn answer<'a>(&'a mut self, request: &'a Stanza) -> BoxFuture<'a, Option<Stanza>>;
}

/// The parts of the server that negotiation uses.
pub struct StreamParts {
    /// The current configuration.
    pub config: ConfigWatch,
    /// Certificates.
    pub tls: Arc<TlsContext>,
    /// Access rules and traffic classes.
    pub policy: Arc<Policy>,
    /// Limits on connections before login, and on sessions after it.
    pub admission: Arc<Admission>,
    /// Limits on login attempts.
    pub attempts: Arc<Attempts>,
    pub logins: LoginQueue,
    /// The database, for reading accounts.
    pub storage: Arc<dyn Storage>,
    /// The hosts' account sources, and the accounts that come from them.
    pub accounts: Arc<dyn SourceAccounts>,
    /// Counts the account changes that close sessions.
    pub revocations: Arc<Revocations>,
    /// The server's metrics.
    pub metrics: Arc<Metrics>,
    /// Derives keys from passwords, off the runtime's worker threads.
    pub passwords: PasswordWorkers,
    /// The secrets for FAST tokens, and for the decoy keys that hide whether an account exists.
    pub keys: LoginKeys,
    /// The SCRAM keys that the accounts of each host lack.
    pub withheld: Arc<MissingKeysCache>,
    /// Generates nonces, stream ids and anonymous names.
    pub random: Arc<dyn SecureRandom + Send + Sync>,
    /// Returns a host's additional stream features after login, as XML in `jabber:client`: its entity capabilities (XEP-0115).
    pub features: Arc<dyn Fn(&str) -> String + Send + Sync>,
    /// In-band registration.
    pub before_login: Option<Arc<dyn RegistrationService>>,
    /// Whether this process may still write to logged-in clients. `None` means always.
    pub may_write: Option<MayWrite>,
    /// Cancelled to close all streams that are still negotiating with `system-shutdown`.
    pub stop: CancellationToken,
}

/// The stanza limits before login.
pub fn limits_before_login(config: &Config) -> Limits {
    Limits {
        stanza_bytes: config.limits.stanza_bytes_before_login as usize,
        ..Limits::BEFORE_LOGIN
    }
}

/// The stanza limits after login.
pub fn limits_after_login(config: &Config) -> Limits {
    Limits {
        stanza_bytes: config.limits.stanza_bytes as usize,
        depth: config.limits.element_depth as usize,
        attributes_per_element: config.limits.attributes_per_element as usize,
        elements_per_stanza: config.limits.elements_per_stanza as usize,
        ..Limits::AFTER_LOGIN
    }
}
