//! Byte streams that carry a client's XML. In a cluster, the client's socket may be on another member than its session.

use tokio::io::{AsyncRead, AsyncWrite};

/// A bidirectional byte stream.
pub trait Bytes: AsyncRead + AsyncWrite + std::fmt::Debug + Send + Sync + Unpin {}
impl<T: AsyncRead + AsyncWrite + std::fmt::Debug + Send + Sync + Unpin> Bytes for T {}

/// The stream of a client whose socket is on another member.
pub trait Relayed: Bytes {
    /// Allows the member that has the socket to close it when its memory is full.
    fn announce_resumable(&self);

    /// Sets whether a flush waits until the member that has the socket has written everything.
    fn confirm_writes(&self, is_wanted: bool);

    /// The number of written bytes that the other member has not yet confirmed as written to the socket.
    fn unconfirmed_bytes(&self) -> usize;

    /// Returns the client to the member that has its socket, because the session is moving. That member stops forwarding the
    /// client's input, and reads all further output itself instead of passing it to the client.
    fn give_back(&self);
}
