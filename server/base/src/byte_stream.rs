//! Byte streams that carry a client's XML. In a cluster, the client's socket may be on another member than its session.

use tokio::io::{AsyncRead, AsyncWrite};

/// A bidirectional byte stream.
pub trait Bytes: AsyncRead + AsyncWrite + std::fmt::Debug + Send + Sync + Unpin {}
impl<T: AsyncRead + AsyncWrite + std::fmt::Debug + Send + Sync + Unpin> Bytes for T {}

/// A place between two elements of a client's input.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct InputPosition {
    /// The bytes before it. They count from the first byte of input that was forwarded to this home.
    pub offset: u64,
    /// The stanzas before it, as stream management counts them.
    pub stanzas: u32,
}

/// The state of a resumable stream at the end of a write. If its home fails, the stream can continue from there.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Mark {
    /// Stream management's count of the stanzas that have been written to the client.
    pub sent: u32,
    /// Its count of the client's stanzas that have been handled. No `<a/>` has reported more.
    pub handled: u32,
    /// All input before this position has been handled.
    pub input: InputPosition,
    /// Whether the client has declared itself inactive (XEP-0352).
    pub is_inactive: bool,
    /// Whether an `<r/>` of the client has not been answered yet.
    pub owes_answer: bool,
}

/// The state of a stream whose home has failed between two writes, as the member with the socket knows it.
#[derive(Debug, PartialEq, Eq)]
pub struct Interrupted {
    /// The session's resumption id and its last mark. `None` if the home has written nothing.
    pub marked: Option<(String, Mark)>,
    /// The client's input from the mark's position on, or all of it if there is no mark.
    pub input: Vec<u8>,
}

/// The stream of a client whose socket is on another member.
pub trait Relayed: Bytes {
    /// Allows the member that has the socket to close it when its memory is full.
    fn announce_resumable(&self);

    /// Reports the resumption id of the session that later marks belong to.
    fn name_session(&self, id: &str);

    /// Sends a mark together with the last of the next `bytes` bytes. It replaces a mark that has not been sent.
    fn mark_after(&self, bytes: usize, mark: Mark);

    /// Keeps the other member from noticing when this end is dropped. It then treats this process's exit like a crash, and the
    /// stream can follow its session.
    fn abandon(&self);

    /// Sets whether a flush waits until the member that has the socket has written everything.
    fn confirm_writes(&self, is_wanted: bool);

    /// The number of written bytes that the other member has not yet confirmed as written to the socket.
    fn unconfirmed_bytes(&self) -> usize;

    /// Returns the client to the member that has its socket, because the session is moving. That member stops forwarding the
    /// client's input, and reads all further output itself instead of passing it to the client.
    fn give_back(&self);
}
