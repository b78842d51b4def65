//! Outgoing connections, including joins and certificate renewals.

use std::io;
use std::sync::Arc;

use rustls::CertificateError;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use super::socket::Socket;
use super::{Error, Shared};
use crate::ids::MemberId;
use crate::limits::{ACCEPT_MS, DIAL_MS};
use crate::transport::credentials::Granted;
use crate::transport::join::{self, Refusal};
use crate::transport::tls::{self, Purpose};
use crate::transport::{Connected, certificate};

impl From<join::Error> for Error {
    fn from(error: join::Error) -> Self {
        let kind = match error {
            join::Error::Io(error) => return Error::Io(error),
            join::Error::Refused(Refusal::NoCluster) => io::ErrorKind::NotConnected,
            join::Error::Refused(Refusal::NotNow) => io::ErrorKind::WouldBlock,
            join::Error::Refused(_) | join::Error::Unproven => io::ErrorKind::PermissionDenied,
            _ => io::ErrorKind::InvalidData,
        };
        Error::Io(io::Error::new(kind, error))
    }
}

/// Converts the TLS error for an unknown issuer to [`certificate::Error::Foreign`].
fn foreign(error: Error) -> Error {
    let Error::Io(error) = error else {
        return error;
    };
    let tls = error.get_ref().and_then(|error| error.downcast_ref());
    match tls {
        Some(rustls::Error::InvalidCertificate(CertificateError::UnknownIssuer)) => {
            certificate::Error::Foreign.into()
        }
        _ => error.into(),
    }
}

impl Shared {
    /// Opens a stream to a member. Joins first if this member has no usable certificate.
    pub(super) async fn connect(&self, address: &str) -> io::Result<Connected> {
        let dial = async {
            if !self.is_certified() {
                let joined = self.join(address).await;
                joined.inspect_err(|error| self.log_refused(address, error))?;
            }
            let result = self.connect_as_member(address).await.map_err(foreign);
            result.inspect_err(|error| self.log_foreign(address, error))
        };
        let connected = timeout(self.limit(DIAL_MS), dial).await;
        Ok(connected.map_err(|_| io::ErrorKind::TimedOut)??)
    }

    /// Whether this member has a certificate whose dates peers would accept.
    fn is_certified(&self) -> bool {
        let info = self.setup().info;
        info.is_some_and(|info| info.check_dates(self.now()).is_ok())
    }

    async fn connect_as_member(&self, address: &str) -> Result<Connected, Error> {
        let mut stream = self.open(address, Purpose::Peer).await?;
        let setup = self.setup();
        let authority = setup
            .authority
            .as_ref()
            .ok_or(certificate::Error::Foreign)?;
        let presented = stream.get_ref().1.peer_certificates().unwrap_or_default();
        let presented = presented.first().ok_or(certificate::Error::Foreign)?;
        let info = authority.check(presented)?;
        let address = stream.get_mut().0.stream()?.peer_addr()?;
        // Incoming connections from this address now take precedence over those from unknown addresses.
        self.unauthenticated.add_member_address(address.ip());
        Ok(Connected {
            stream: Box::new(stream),
            member: info.member,
            address: address.to_string(),
        })
    }

    /// Opens a TLS connection, and negotiates `purpose` with ALPN.
    async fn open(&self, address: &str, purpose: Purpose) -> Result<TlsStream<Socket>, Error> {
        let config = self.setup().client(purpose);
        let config = config.ok_or_else(|| io::Error::from(io::ErrorKind::NotConnected))?;
        let accepted = timeout(self.limit(ACCEPT_MS), TcpStream::connect(address)).await;
        let stream = accepted.map_err(io::Error::from)??;
        stream.set_nodelay(true)?;
        let connector = TlsConnector::from(Arc::new(config));
        let stream = connector
            .connect(tls::placeholder_name(), Socket::new(stream))
            .await?;
        let agreed = stream.get_ref().1.alpn_protocol().and_then(Purpose::of);
        if agreed != Some(purpose) {
            let error = io::Error::new(io::ErrorKind::InvalidData, "another protocol");
            return Err(error.into());
        }
        Ok(stream)
    }

    /// Logs join failures that need an operator. An unreachable peer, or one without a cluster, is normal.
    fn log_refused(&self, address: &str, error: &Error) {
        let wrong = match error {
            Error::Io(error) => {
                // These kinds mean a refusal or a protocol violation, unless the operating system reported them.
                let kinds = [io::ErrorKind::PermissionDenied, io::ErrorKind::InvalidData];
                error.raw_os_error().is_none() && kinds.contains(&error.kind())
            }
            _ => true,
        };
        if wrong
            && self
                .stats
                .log_limits
                .no_certificate
                .allows(self.parts.clock.now())
        {
            tracing::warn!(address, %error, "this member has no certificate and cannot get one from this address");
        }
    }

    /// Warns if the peer belongs to another cluster. Otherwise this member would retry silently forever.
    fn log_foreign(&self, address: &str, error: &Error) {
        let foreign = matches!(error, Error::Certificate(certificate::Error::Foreign));
        if foreign
            && self
                .stats
                .log_limits
                .other_cluster
                .allows(self.parts.clock.now())
        {
            tracing::warn!(
                address,
                member = %self.member,
                "the member at this address belongs to another cluster; to join that cluster, start with an empty \
                 directory"
            );
        }
    }

    /// Returns a signing request, with this member's id and public key.
    async fn request(&self) -> Result<(Vec<u8>, (MemberId, [u8; 32])), Error> {
        let credentials = self.credentials.lock().await;
        let owner = (self.member, credentials.public_key());
        Ok((certificate::request(self.member, &credentials.key)?, owner))
    }

    /// Requests a certificate from the member at `address`. Joins may run concurrently, so that an unresponsive peer does not
    /// block the others.
    async fn join(&self, address: &str) -> Result<(), Error> {
        let secrets = self.secrets();
        if secrets.is_empty() {
            return Err(crate::transport::authority::Error::NoSecret.into());
        }
        let mut stream = self.open(address, Purpose::Join).await?;
        // Both ends prove that they know a join secret, with an HMAC over the TLS exporter value. That value is unique to this
        // connection, so a proof cannot be relayed.
        let connection = stream.get_ref().1;
        let exporter = connection.export_keying_material([0; 32], join::EXPORTER, None)?;
        join::prove(&mut stream, &exporter, &secrets).await?;
        let (request, owner) = self.request().await?;
        let granted = join::ask(&mut stream, &request, owner).await?;
        let _ = stream.shutdown().await;
        let mut credentials = self.credentials.lock().await;
        // A concurrent join has finished first.
        if self.is_certified() {
            return Ok(());
        }
        self.check_granted(&granted)?;
        self.install_certificate(&mut credentials, granted)?;
        tracing::info!(member = %self.member, address, "this member has received its certificate");
        Ok(())
    }

    /// Requests a renewed certificate from the member at `address`.
    pub(super) async fn renew(&self, address: &str) -> Result<(), Error> {
        let mut stream = self.open(address, Purpose::Renew).await?;
        let (request, owner) = self.request().await?;
        let granted = join::ask(&mut stream, &request, owner).await?;
        let _ = stream.shutdown().await;
        let mut credentials = self.credentials.lock().await;
        self.check_granted(&granted)?;
        self.install_certificate(&mut credentials, granted)
    }

    /// Rejects a certificate from a different CA, or one that this member would not accept from a peer.
    fn check_granted(&self, granted: &Granted) -> Result<(), certificate::Error> {
        let setup = self.setup();
        let ours = setup.authority.as_ref();
        if ours.is_some_and(|authority| *authority != granted.authority) {
            return Err(certificate::Error::Foreign);
        }
        granted.info.check_dates(self.now())
    }
}
