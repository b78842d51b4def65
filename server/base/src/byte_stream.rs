//! Byte streams that carry a client's XML, whether its socket is on this member or on another.

use tokio::io::{AsyncRead, AsyncWrite};

/// A bidirectional byte stream.
pub trait Bytes: AsyncRead + AsyncWrite + std::fmt::Debug + Send + Sync + Unpin {}
impl<T: AsyncRead + AsyncWrite + std::fmt::Debug + Send + Sync + Unpin> Bytes for T {}

/// The stream of a client whose socket is on another member.
pub trait Relayed: Bytes {
    /// Sets whether a flush waits until the member that has the socket has written everything.
    fn confirm_writes(&self, is_wanted: bool);

    /// The written bytes that the member that has the socket has not confirmed.
    fn unconfirmed_bytes(&self) -> usize;

    /// Gives the client back to the member that has its socket. That member closes its direction, and reads everything that is
    /// sent from now on itself instead of forwarding it.
    fn give_back(&self);
}
