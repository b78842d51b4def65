//! Routes the incoming streams of remote servers and external components.
//!
//! Any cluster member accepts them. A server's stream is forwarded to its domain's home, and a component's stream to the keeper.
//! The wire that carries it is opened with a *kind*, one of the constants below, and a *state* that describes the connection to
//! the other member.
//!
//! There are two ways to forward. A connection for the keeper is *relayed* untouched, including its TLS. A server's stream is
//! normally *handed* on instead, because its domain is known only from the stream header: the accepting member terminates TLS and
//! reads the header, and then passes the decrypted stream to the home. The state carries the server's certificates and the bytes
//! that were already read, so that the home can answer the header and authenticate the server.

use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use eider_admin::operations::federation::FederationRequest;
use eider_base::slots::Run;
use eider_cluster::{KeeperLocation, Link, WireEnd};
use eider_config::{TlsMode, WebTls};
use eider_core::peers::messages;
use eider_gateways::Components;
use eider_net::access::ConnectionPermit;
use eider_net::listener::Admitted;
use eider_net::stream;
use eider_s2s::{Federation, StreamToForward};
use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::{Member, requests};
use crate::server::listeners::StreamKind;

/// Wire kind (the first byte of a wire): a component, whose TLS terminates at the keeper.
pub(crate) const COMPONENT: u8 = b'k';
/// Wire kind: a remote server whose TLS terminates at the keeper. It is a fallback, which `Member::accept_stream` explains.
pub(crate) const SERVER: u8 = b's';
/// Wire kind: a remote server's stream that is handed to its domain's home. Its TLS terminates at the forwarding member.
pub(crate) const SERVER_HANDED: u8 = b'S';
/// The delay between attempts to reach a domain's home.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long a stopping member waits for the home to close a stream that it relays.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(3);

/// Describes a forwarded connection to the keeper.
#[derive(Serialize, Deserialize)]
struct RelayedConnection {
    peer: SocketAddr,
    /// Whether it begins with TLS.
    direct: bool,
}

/// The handlers for streams of remote servers and components.
#[derive(Clone)]
pub(crate) struct StreamHandlers {
    pub servers: Arc<Federation>,
    pub components: Arc<Components>,
}

impl StreamHandlers {
    /// The connection handler for a single server.
    pub(crate) fn accept_stream(
        self,
    ) -> impl Fn(Admitted, StreamKind) -> BoxFuture<'static, ()> + Clone + use<> {
        move |connection, stream_kind| {
            let handlers = self.clone();
            let (servers, components) = (handlers.servers, Some(handlers.components));
            Box::pin(async move {
                drop(serve(&servers, components, connection.into(), stream_kind).await)
            })
        }
    }
}

/// A connection that a listener has admitted, on this member or on another.
struct Connection {
    socket: Box<dyn stream::Bytes>,
    peer: SocketAddr,
    /// Counts the connection against the listener's limits until it is dropped. Only the member that admitted it has one.
    permit: Option<ConnectionPermit>,
}

impl From<Admitted> for Connection {
    fn from(admitted: Admitted) -> Connection {
        Connection {
            socket: Box::new(admitted.socket),
            peer: admitted.peer,
            permit: Some(admitted.permit),
        }
    }
}

/// Serves a connection until it ends. Returns it instead if it is from a server whose domain has another home.
async fn serve(
    servers: &Federation,
    components: Option<Arc<Components>>,
    connection: Connection,
    stream_kind: StreamKind,
) -> Option<StreamToForward> {
    let Connection {
        socket,
        peer,
        permit,
    } = connection;
    match stream_kind {
        StreamKind::Server(mode) => {
            let accepted = eider_s2s::Accepted {
                socket,
                peer,
                permit,
                mode,
            };
            servers.accept(accepted).await
        }
        StreamKind::Component(tls) => {
            let accepted = eider_gateways::Accepted {
                socket,
                peer,
                permit,
                has_tls: tls == WebTls::Direct,
            };
            components?.accept(accepted).await;
            None
        }
    }
}

impl Member {
    /// Serves or forwards a connection from a local listener. Here and below, the `Option` only lets `?` give up the connection.
    pub async fn accept_stream(&self, connection: Admitted, stream_kind: StreamKind) -> Option<()> {
        let (location, views) = (
            self.election.get()?.wait_for_keeper().await,
            self.peers.views()?,
        );
        // A server's stream normally starts here, because its domain is not known yet. The exception is a keeper whose run
        // (process) is missing from `runs`. Each run publishes whether it is ready to take slots, and is listed there only from
        // then on. Until then, the keeper gets no requests for slots from this member, and servers' connections are relayed to it
        // whole.
        let goes_to_keeper = |keeper: &Link| match stream_kind {
            StreamKind::Server(_) => !views.borrow().runs.contains(&keeper.peer.0),
            StreamKind::Component(_) => true,
        };
        match location {
            KeeperLocation::There(keeper) if goes_to_keeper(&keeper) => {
                self.relay(connection, stream_kind, &keeper).await
            }
            KeeperLocation::Here | KeeperLocation::There(_) => {
                self.serve_connection(connection.into(), stream_kind).await
            }
            KeeperLocation::Nowhere => None,
        }
    }

    /// Serves a connection that another member has forwarded.
    pub async fn accept_relayed(&self, kind: u8, state: &Bytes, wire: WireEnd) -> Option<()> {
        let socket = Box::new(wire);
        if kind == SERVER_HANDED {
            let servers = self.core()?.dispatcher.servers.clone();
            // If the domain's home is not here, the wire is dropped and the sender tries again.
            return servers.accept_handed(state, socket).await.map(drop);
        }
        let RelayedConnection { peer, direct } = serde_json::from_slice(state).ok()?;
        let stream_kind = match (kind, direct) {
            (COMPONENT, true) => StreamKind::Component(WebTls::Direct),
            (COMPONENT, false) => StreamKind::Component(WebTls::None),
            (_, true) => StreamKind::Server(TlsMode::Direct),
            (_, false) => StreamKind::Server(TlsMode::Starttls),
        };
        let connection = Connection {
            socket,
            peer,
            permit: None,
        };
        self.serve_connection(connection, stream_kind).await
    }

    /// Serves a connection here. If it turns out to be from a server whose domain has another home, forwards it there.
    async fn serve_connection(
        &self,
        connection: Connection,
        stream_kind: StreamKind,
    ) -> Option<()> {
        let core = self.core()?;
        let servers = core.dispatcher.servers.clone();
        let components = core.stream_handlers().map(|handlers| handlers.components);
        // Do not hold the core while the stream runs: the archive writer stops only when its last handle is dropped.
        drop(core);
        let forwarded = serve(&servers, components, connection, stream_kind).await?;
        self.hand_on(&servers, forwarded).await
    }

    /// Forwards the raw bytes to the keeper. If forwarding ends for any reason, both sides see a broken stream and open a new one.
    async fn relay(
        &self,
        mut connection: Admitted,
        stream_kind: StreamKind,
        keeper: &Link,
    ) -> Option<()> {
        let (kind, direct) = match stream_kind {
            StreamKind::Server(mode) => (SERVER, mode == TlsMode::Direct),
            StreamKind::Component(tls) => (COMPONENT, tls == WebTls::Direct),
        };
        let peer = connection.peer;
        let state = serde_json::to_vec(&RelayedConnection { peer, direct }).ok()?;
        let mut wire = keeper.open(requests::purpose(kind, &state));
        let relaying = tokio::io::copy_bidirectional(&mut connection.socket, &mut wire);
        let stop = self.setup.lifecycle.soft_stop();
        stop.run_until_cancelled(relaying).await.map(drop)
    }

    /// Forwards a stream to its domain's home. Retries while the domain is moving between members. The stream's header is still
    /// unanswered, so the remote server notices only a delay.
    async fn hand_on(&self, servers: &Federation, mut forwarded: StreamToForward) -> Option<()> {
        let seconds = self
            .setup
            .reloader
            .current()
            .federation
            .connect_timeout_seconds;
        let deadline = Instant::now() + Duration::from_secs(seconds.into());
        // The permit is kept here, so that the connection counts against this member's limits for as long as it is open.
        let (slot, _permit) = (
            self.peers.slot_of_domain(&forwarded.domain),
            forwarded.permit.take(),
        );
        let stop = self.setup.lifecycle.soft_stop();
        while Instant::now() < deadline && !stop.is_cancelled() {
            // The domain has moved here. `accept_handed` serves the stream, and returns it only if it must be forwarded again.
            if self.peers.serves(slot) {
                forwarded = servers
                    .accept_handed(&forwarded.state, forwarded.connection)
                    .await?;
                continue;
            }
            let home = self.peers.views()?.borrow().home(slot);
            if let Some(link) = self.election.get()?.link(home) {
                let mut wire = link.open(requests::purpose(SERVER_HANDED, &forwarded.state));
                // The first byte of the home's stream header shows that the home has accepted the stream. A member that is no
                // longer the home drops the wire instead, and the loop tries again.
                if let Ok(first_byte) = timeout_at(deadline, wire.read_u8()).await.ok()? {
                    forwarded.connection.write_u8(first_byte).await.ok()?;
                    return self.relay_handed(forwarded, home, wire).await;
                }
            }
            sleep(POLL_INTERVAL).await;
        }
        None
    }

    /// Relays a stream to its domain's home. When this member stops, it asks the home to close the stream cleanly.
    async fn relay_handed(
        &self,
        forwarded: StreamToForward,
        home: Run,
        wire: WireEnd,
    ) -> Option<()> {
        // The home has the state now, so its memory is freed for the lifetime of the stream.
        drop(forwarded.state);
        let mut relaying = pin!(eider_cluster::relay(forwarded.connection, wire));
        let stop = self.setup.lifecycle.soft_stop();
        if stop.run_until_cancelled(&mut relaying).await.is_none() {
            let domain = forwarded.domain;
            let request = FederationRequest::Close { domain };
            self.peers
                .notify_run(home, &messages::Federation { request });
            timeout(CLOSE_TIMEOUT, relaying).await.ok()?;
        }
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// It is read by another member, which may run another version.
    #[test]
    fn a_relayed_connection_keeps_its_json() {
        let pinned = r#"{"peer":"192.0.2.1:4711","direct":true}"#;
        let state: RelayedConnection = serde_json::from_str(pinned).expect("it is read");
        assert_eq!(serde_json::to_string(&state).expect("JSON"), pinned);
    }
}
