//! The hello exchange on a new stream, and admission of the peer.
//!
//! The hello names the member and, by a random nonce, its current run.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::{BufMut, BytesMut};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::runtime::Handle;
use tokio::time::timeout;

use super::connection::{Connection, ReaderContext};
use super::frame::{self, CONTROL, CROSSED, Control};
use super::manager::Shared;
use super::messages::ConnectionClass;
use super::peer::{Peer, Runs};
use super::{Hello, LinkError, Refused, encoding};
use crate::codec;
use crate::limits::HELLO_BYTES;
use crate::transport::{Connected, Stream};

/// The timeout for the peer's hello, on both outgoing and accepted connections.
pub(super) const HELLO_TIMEOUT: Duration = Duration::from_secs(5);
/// If a second process claims a connected peer's id, the first is considered dead unless it answers a ping within this time.
const RUN_PING_TIMEOUT: Duration = Duration::from_secs(1);
/// Timeout for sending the reason for a refusal.
const REFUSAL_TIMEOUT: Duration = Duration::from_secs(1);

/// Why a connection attempt failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum Failed {
    #[error("{0}")]
    Io(#[from] io::Error),
    #[error("{0}")]
    Codec(#[from] codec::Error),
    #[error("timed out waiting for the peer's hello")]
    TimedOut,
    #[error("the peer's first message was not a hello")]
    NoHello,
    #[error("a different member answered at this address")]
    WrongMember,
    #[error("both sides connected at once, and the peer's connection is kept")]
    Crossed,
    /// Refused by either side.
    #[error("refused: {0:?}")]
    Refused(Refused),
    #[error("refused for a reason that this build does not know")]
    Unknown,
}

impl Failed {
    fn from_reason(reason: u8) -> Self {
        match (reason, encoding::reason(reason)) {
            (CROSSED, _) => Self::Crossed,
            (_, Some(reason)) => Self::Refused(reason),
            (_, None) => Self::Unknown,
        }
    }
}

impl From<Failed> for LinkError {
    fn from(failed: Failed) -> Self {
        match failed {
            Failed::Refused(reason) => LinkError::Refused(reason),
            _ => LinkError::Unreachable,
        }
    }
}

/// Reads the first frame of a stream. Any further bytes stay in `buffer`.
async fn read_first_frame(
    stream: &mut Box<dyn Stream>,
    buffer: &mut BytesMut,
) -> Result<Control, Failed> {
    loop {
        if let Some((channel, body)) = frame::next(buffer, HELLO_BYTES)? {
            return match channel {
                CONTROL => Ok(Control::decode(&body)?),
                _ => Err(Failed::NoHello),
            };
        }
        let room = HELLO_BYTES - buffer.len();
        let count = stream.read_buf(&mut buffer.limit(room)).await?;
        if count == 0 {
            return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
        }
    }
}

impl Shared {
    /// Exchanges hellos on an outgoing stream to `peer`.
    pub(super) async fn introduce(
        self: &Arc<Self>,
        peer: &Arc<Peer>,
        class: ConnectionClass,
        mut stream: Box<dyn Stream>,
    ) -> Result<Hello, Failed> {
        let mut buffer = BytesMut::new();
        let exchange = async {
            peer.note_hello_sent(class, self.clock().now());
            let hello = Control::Hello(class, self.serve.hello());
            stream.write_all(&hello.frame()).await?;
            stream.flush().await?;
            read_first_frame(&mut stream, &mut buffer).await
        };
        let answer = timeout(self.clock().wait(HELLO_TIMEOUT), exchange).await;
        let hello = match answer.map_err(|_| Failed::TimedOut)?? {
            Control::Hello(their_class, hello) if their_class == class => hello,
            Control::Refused(reason) => {
                if let Some(why) = encoding::reason(reason) {
                    self.serve.refused(peer.id, why);
                }
                return Err(Failed::from_reason(reason));
            }
            _ => return Err(Failed::NoHello),
        };
        let connection = Connection::new(peer.id, hello.nonce, class);
        let verdict = self.check_hello(peer, &hello).await;
        let installed = verdict.and_then(|()| peer.install(&connection, hello.clone(), None));
        if let Err(reason) = installed {
            self.send_refusal(peer, stream, reason).await;
            return Err(Failed::from_reason(reason));
        }
        self.spawn_connection_tasks(peer, connection, &hello, stream, buffer);
        Ok(hello)
    }

    /// Exchanges hellos on an accepted stream.
    pub(super) async fn receive(self: &Arc<Self>, connected: Connected) -> Result<(), Failed> {
        let Connected {
            mut stream, member, ..
        } = connected;
        let mut buffer = BytesMut::new();
        let first = read_first_frame(&mut stream, &mut buffer);
        let first = timeout(self.clock().wait(HELLO_TIMEOUT), first).await;
        let Control::Hello(class, hello) = first.map_err(|_| Failed::TimedOut)?? else {
            return Err(Failed::NoHello);
        };
        let (peer, _guard) = self.hold(member);
        let connection = Connection::new(member, hello.nonce, class);
        // Queued now, so that it is the first frame sent.
        connection.send_control(&Control::Hello(class, self.serve.hello()));
        let verdict = self.check_hello(&peer, &hello).await;
        // With these, `install` can refuse this connection in favour of this member's own dial, if both sides dialled at once.
        let accepted = Some((self.me, self.clock().now()));
        let installed = verdict.and_then(|()| peer.install(&connection, hello.clone(), accepted));
        if let Err(reason) = installed {
            self.send_refusal(&peer, stream, reason).await;
            return Err(Failed::from_reason(reason));
        }
        self.spawn_connection_tasks(&peer, connection, &hello, stream, buffer);
        Ok(())
    }

    /// Decides whether to admit a peer's run. The error is the reason byte.
    async fn check_hello(&self, peer: &Peer, hello: &Hello) -> Result<(), u8> {
        let refuse = |reason| Err(encoding::reason_byte(reason));
        if hello.member != peer.id {
            return refuse(Refused::Certificate);
        }
        if let Err(reason) = self.serve.check_hello(hello) {
            return refuse(reason);
        }
        if hello.member == self.me {
            let own = self.serve.hello().nonce;
            // The same nonce means that this member has dialled itself. `CROSSED` closes that connection without reporting a
            // refusal. A different nonce means that another process runs from a copy of this member's disk.
            return if hello.nonce == own {
                Err(CROSSED)
            } else {
                refuse(Refused::TwoRuns)
            };
        }
        loop {
            // If another run of the peer is still connected, ping it. If it answers, both runs are alive and both are refused.
            // Otherwise the peer has restarted: close the old connections, and check again.
            let others = match peer.check_runs(hello.nonce, self.clock().now()) {
                Runs::One => return Ok(()),
                Runs::Two => return refuse(Refused::TwoRuns),
                Runs::Other(others) => others,
            };
            let clock = self.clock();
            let pings = others
                .iter()
                .map(|one| one.is_alive(clock, RUN_PING_TIMEOUT));
            let mut answers: FuturesUnordered<_> = pings.collect();
            let mut any_alive = false;
            while let Some(answer) = answers.next().await {
                any_alive |= answer;
                if any_alive {
                    break;
                }
            }
            if any_alive {
                peer.refuse_both_runs(others[0].nonce, hello.nonce, self.clock().now());
                return refuse(Refused::TwoRuns);
            }
            others.iter().for_each(|one| one.close());
        }
    }

    /// Sends the reason for a refusal, and logs it at most once a minute.
    async fn send_refusal(&self, peer: &Peer, mut stream: Box<dyn Stream>, reason: u8) {
        if reason != CROSSED && peer.refusal_log.allows(self.clock().now()) {
            let reason = encoding::reason(reason).map(Refused::as_str);
            tracing::warn!(peer = %peer.id, reason, "refused a connection from a peer");
        }
        let sending = async {
            stream.write_all(&Control::Refused(reason).frame()).await?;
            stream.shutdown().await?;
            // Wait for the peer to close. Closing first could reset the stream and lose the reason.
            let mut rest = [0; 64];
            while stream.read(&mut rest).await? > 0 {}
            Ok::<_, io::Error>(())
        };
        // The stream is dropped either way.
        let _ = timeout(self.clock().wait(REFUSAL_TIMEOUT), sending).await;
    }

    /// Spawns the reader and writer tasks of an admitted connection.
    fn spawn_connection_tasks(
        self: &Arc<Self>,
        peer: &Peer,
        connection: Arc<Connection>,
        hello: &Hello,
        stream: Box<dyn Stream>,
        buffer: BytesMut,
    ) {
        if self.is_closed() {
            // The link closed before it knew this connection. Closing it here makes its tasks exit at once.
            connection.close();
        }
        self.book.note_hello(peer.id, &hello.addresses);
        let (reading, writing) = tokio::io::split(stream);
        let context = ReaderContext {
            serve: self.serve.clone(),
            clock: self.parts.clock.clone(),
            first_tick: self.started,
            events: self.clone(),
        };
        // The traffic connection's tasks run on the application's runtime. Entering it makes `spawn` use it.
        let runtime = self.traffic_runtime.get();
        let runtime = runtime.filter(|_| connection.class == ConnectionClass::Traffic);
        let _entered = runtime.map(Handle::enter);
        let writer = connection.clone().write(writing, self.parts.clock.clone());
        self.parts.tasks.spawn(writer);
        self.parts
            .tasks
            .spawn(connection.read(reading, buffer, context));
    }
}
