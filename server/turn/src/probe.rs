//! A minimal TURN client, with which `eider check` tests a relay.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use stun_types::attribute::{AttributeWrite, ErrorCode, Nonce, Realm, Username};
use stun_types::message::{Message, MessageClass, Method, TransactionId};
use tokio::net::UdpSocket;
use tokio::time::timeout;
use turn_types::attribute::{
    Lifetime, RequestedAddressFamily, RequestedTransport, XorRelayedAddress,
};
use turn_types::message::{ALLOCATE, REFRESH};

use crate::MESSAGE_BYTES_MAX;
use crate::credentials::Credentials;
use crate::message::{Draft, key};

/// How often a request is sent, and how long each attempt waits.
const ATTEMPTS: usize = 3;
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(1);

/// Why a relay could not be used.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A request could not be sent, or got no valid response.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The server sent an error response with this code.
    #[error("error {0} ({reason})", reason = ErrorCode::default_reason_for_code(*.0))]
    Refused(u16),
}

/// Creates an allocation by UDP in the server's address family, and deletes it again. Returns its relayed address.
///
/// # Errors
/// If the server does not answer, or refuses.
pub async fn allocate(server: SocketAddr, credentials: Credentials) -> Result<SocketAddr, Error> {
    let mut session = Session::open(server, credentials).await?;
    let transport = RequestedTransport::new(RequestedTransport::UDP);
    let family = RequestedAddressFamily::new((&server).into());
    let id = TransactionId::generate();
    let response = session
        .request(ALLOCATE, id, &[&transport, &family])
        .await?;
    let delete = Lifetime::new(0);
    // A Refresh with the lifetime 0 deletes the allocation. If that fails, the allocation expires by itself.
    let _ = session
        .request(REFRESH, TransactionId::generate(), &[&delete])
        .await;
    Ok(relayed_address(&response)?)
}

pub(crate) fn relayed_address(response: &[u8]) -> io::Result<SocketAddr> {
    let message = Message::from_bytes(response).map_err(io::Error::other)?;
    let relayed = message.attribute::<XorRelayedAddress>();
    Ok(relayed
        .map_err(io::Error::other)?
        .addr(message.transaction_id()))
}

/// Requests from one socket to one server.
pub(crate) struct Session {
    pub socket: UdpSocket,
    pub credentials: Credentials,
    /// The realm and nonce of the server's last challenge. Once they are known, requests are signed.
    pub challenge: Option<(Realm, Nonce)>,
}

impl Session {
    pub async fn open(server: SocketAddr, credentials: Credentials) -> io::Result<Session> {
        let any: IpAddr = match server {
            SocketAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
            SocketAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
        };
        let socket = UdpSocket::bind((any, 0)).await?;
        socket.connect(server).await?;
        Ok(Session {
            socket,
            credentials,
            challenge: None,
        })
    }

    /// Sends a request, and again with credentials if the server challenges it. Returns the success response.
    pub async fn request(
        &mut self,
        method: Method,
        id: TransactionId,
        attributes: &[&dyn AttributeWrite],
    ) -> Result<Vec<u8>, Error> {
        let mut was_challenged = false;
        loop {
            // A server may repeat its response to a known transaction id, so an unauthenticated request has its own.
            let id = self
                .challenge
                .as_ref()
                .map_or_else(TransactionId::generate, |_| id);
            let response = self
                .exchange(&self.build(method, id, attributes)?, id)
                .await?;
            let message = Message::from_bytes(&response).map_err(io::Error::other)?;
            let Ok(error) = message.attribute::<ErrorCode>() else {
                return Ok(response);
            };
            let challenge =
                (message.attribute::<Realm>().ok()).zip(message.attribute::<Nonce>().ok());
            if was_challenged || challenge.is_none() {
                return Err(Error::Refused(error.code()));
            }
            (self.challenge, was_challenged) = (challenge, true);
        }
    }

    pub fn build(
        &self,
        method: Method,
        id: TransactionId,
        attributes: &[&dyn AttributeWrite],
    ) -> io::Result<Vec<u8>> {
        let request = Draft::new(MessageClass::Request, method, id);
        let request = attributes
            .iter()
            .fold(request, |request, one| request.with(*one));
        let Some((realm, nonce)) = &self.challenge else {
            return Ok(request.finish());
        };
        let Credentials { username, password } = &self.credentials;
        let request = request.with(&Username::new(username).map_err(io::Error::other)?);
        let key = key(username, realm.realm(), password);
        Ok(request.with(realm).with(nonce).signed(&key).finish())
    }

    /// Sends a request, repeats it after each timeout, and returns the response with this transaction id.
    async fn exchange(&self, request: &[u8], id: TransactionId) -> io::Result<Vec<u8>> {
        let response = async || loop {
            let mut response = Vec::with_capacity(MESSAGE_BYTES_MAX);
            self.socket.recv_buf(&mut response).await?;
            if Message::from_bytes(&response).is_ok_and(|one| one.transaction_id() == id) {
                return Ok(response);
            }
        };
        for _ in 0..ATTEMPTS {
            self.socket.send(request).await?;
            if let Ok(response) = timeout(ATTEMPT_TIMEOUT, response()).await {
                return response;
            }
        }
        Err(io::Error::new(io::ErrorKind::TimedOut, "no response"))
    }
}
