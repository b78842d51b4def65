//! Hands an incoming server stream over to the home of its remote domain.
//!
//! Any member can accept the stream, and learns the domain from the header that follows the TLS handshake. Only the domain's home
//! can send answers on the same stream (XEP-0288).

use std::net::SocketAddr;

use eider_core::peers::messages;
use eider_net::access::ConnectionPermit;
use eider_net::stream::limits_before_login;
use eider_tls::{PeerChain, ServerTls};
use serde::{Deserialize, Serialize};

use crate::Shared;
use crate::channel::Channel;
use crate::incoming::domain_in;
use crate::outgoing::Secure;
use crate::verification::Peer;

/// The state of a connection after its TLS handshake.
#[derive(Serialize, Deserialize)]
pub struct Secured {
    /// The remote address.
    pub address: SocketAddr,
    chain: Vec<Vec<u8>>,
    version: u16,
    /// The bytes received since the handshake.
    read: Vec<u8>,
}

/// A stream whose domain has its home on another member. Its header has not been answered.
pub struct StreamToForward {
    /// The remote domain.
    pub domain: String,
    /// The encoded state for [`Federation::accept_handed`](crate::Federation::accept_handed) at the domain's home.
    pub state: Vec<u8>,
    /// The decrypted connection.
    pub connection: Secure,
    /// The listener's permit, if this member accepted the connection.
    pub permit: Option<ConnectionPermit>,
}

impl Secured {
    /// Captures the state immediately after the handshake.
    pub fn new<T>(address: SocketAddr, tls: &ServerTls<T>) -> Secured {
        Secured {
            address,
            chain: tls.peer_chain.chain(),
            version: tls.version.into(),
            read: Vec::new(),
        }
    }

    /// Returns the channel and the peer if this member serves the stream. Any member serves one that names no domain.
    ///
    /// # Errors
    /// The stream must be forwarded to its domain's home.
    pub(crate) async fn serve_or_forward(
        mut self,
        shared: &Shared,
        connection: Secure,
    ) -> Result<(Channel<Secure>, Peer), Box<StreamToForward>> {
        let limits = limits_before_login(&shared.config.borrow());
        let mut channel = Channel::new(connection, limits);
        channel.reader.unread(&self.read);
        if shared.peers.is_member()
            && let Some(header) = channel.reader.peek_header().await
            && let Some(domain) = domain_in(header.from.as_deref())
            && !shared.serves(&domain)
        {
            let (connection, read) = channel.into_parts();
            self.read = read.into();
            return Err(Box::new(StreamToForward {
                domain,
                state: messages::encode(&self),
                connection,
                permit: None,
            }));
        }
        let peer_chain = PeerChain::of_chain(self.chain);
        Ok((channel, Peer::new(peer_chain, self.version.into())))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// It is read by another member, which may run another version.
    #[test]
    fn a_handed_stream_keeps_its_bytes() {
        let secured = Secured {
            address: ([192, 0, 2, 1], 300).into(),
            chain: vec![vec![1, 2]],
            version: 0x0304,
            read: b"<s".to_vec(),
        };
        let pinned = b"\0\xc0\0\x02\x01\xac\x02\x01\x02\x01\x02\x84\x06\x02<s";
        assert_eq!(messages::encode(&secured), pinned);
    }
}
