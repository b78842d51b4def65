//! The transport and streams of one *host*, a machine in the simulated network.
//!
//! `World` is the network's shared state. A connection has two `ends`, indexed by `side`: side 0 has dialled, and side 1 has
//! accepted. Each end queues the data that it has sent as *chunks*. A chunk's `at` is its arrival time, or `None` while it is
//! lost, and an empty chunk marks the end of the stream. A *black hole* silently drops all traffic in one direction.

use std::future::Future;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep, sleep, sleep_until};

use super::NetworkEvent;
use super::world::{BUFFER_BYTES, Condition, World};
use crate::ids::MemberId;
use crate::transport::{BoxFuture, Connected, Transport};

/// Retry interval for an unanswered dial.
const DIAL_AGAIN: Duration = Duration::from_secs(1);
/// One in this many reads and writes is partial.
const CUT_SHORT: u64 = 4;

/// The transport of one host.
pub struct SimTransport {
    world: Arc<Mutex<World>>,
    host: Arc<str>,
    /// Counts the starts at this address. If it differs from the host's, a later start has replaced this transport.
    boot: u64,
}

/// The response to a dial that reached its destination.
enum Answer {
    Opened,
    Refused,
    Silence,
}

impl SimTransport {
    pub(super) fn new(world: Arc<Mutex<World>>, (host, boot): (Arc<str>, u64)) -> Self {
        Self { world, host, boot }
    }

    async fn dial(&self, address: &str) -> io::Result<Connected> {
        let unknown = || io::Error::new(io::ErrorKind::HostUnreachable, "nobody has this address");
        self.count(address).ok_or_else(unknown)?;
        loop {
            let Some((remote, arrives)) = self.send_dial(address) else {
                sleep(DIAL_AGAIN).await;
                continue;
            };
            sleep_until(arrives).await;
            let (answer, arrives) = self.answer_dial(&remote);
            let Some(arrives) = arrives else {
                sleep(DIAL_AGAIN).await;
                continue;
            };
            sleep_until(arrives).await;
            match answer {
                Answer::Silence => sleep(DIAL_AGAIN).await,
                Answer::Refused => return Err(io::ErrorKind::ConnectionRefused.into()),
                Answer::Opened => {
                    if let Some(connected) = self.open(&remote) {
                        return Ok(connected);
                    }
                    sleep(DIAL_AGAIN).await;
                }
            }
        }
    }

    /// Counts a dial and reports it to the observer. Returns `None` if no host has the address.
    fn count(&self, address: &str) -> Option<()> {
        let mut world = self.world.lock();
        let remote = world.addresses.get(address)?.clone();
        let from = world.hosts.get(&self.host)?.member;
        let to = world.hosts.get(&remote)?.member;
        *world.dials.entry((from, to)).or_default() += 1;
        world.emit(&NetworkEvent::Dialled { from, to });
        Some(())
    }

    /// The destination and arrival time of a dial, or `None` if it is lost.
    fn send_dial(&self, address: &str) -> Option<(Arc<str>, Instant)> {
        let mut world = self.world.lock();
        let remote = world.addresses.get(address)?.clone();
        let from = world.hosts.get(&self.host)?.member;
        let to = world.hosts.get(&remote)?.member;
        if world.route(from, to).is_black_hole {
            return None;
        }
        let at = world.arrival(from, to);
        Some((remote, at))
    }

    /// The host's response and its arrival time, which is `None` if it is lost.
    fn answer_dial(&self, remote: &Arc<str>) -> (Answer, Option<Instant>) {
        let mut world = self.world.lock();
        let host = &world.hosts[remote];
        let answer = match host.condition {
            Condition::Listening => Answer::Opened,
            Condition::Crashed => Answer::Refused,
            Condition::Off => Answer::Silence,
        };
        let (from, to) = (host.member, world.hosts[&self.host].member);
        if world.route(from, to).is_black_hole {
            return (answer, None);
        }
        let at = world.arrival(from, to);
        (answer, Some(at))
    }

    /// Opens a stream to `remote`. Returns `None` if either host has stopped, this one was replaced, or the backlog is full.
    fn open(&self, remote: &Arc<str>) -> Option<Connected> {
        let mut world = self.world.lock();
        let here = &world.hosts[&self.host];
        let both = here.boot == self.boot
            && here.condition == Condition::Listening
            && world.hosts[remote].condition == Condition::Listening;
        let id = both.then(|| world.open(&self.host, remote)).flatten()?;
        let member = world.hosts[remote].member;
        Some(self.connected(id, 0, member, remote))
    }

    fn connected(&self, id: u64, side: usize, member: MemberId, address: &str) -> Connected {
        let stream = SimStream {
            world: self.world.clone(),
            id,
            side,
            read_timer: None,
            write_timer: None,
        };
        Connected {
            stream: Box::new(stream),
            member,
            address: address.to_owned(),
        }
    }

    fn poll_accept(&self, context: &Context<'_>) -> Poll<io::Result<Connected>> {
        let mut world = self.world.lock();
        let Some(host) = world.hosts.get_mut(&self.host) else {
            return Poll::Pending;
        };
        if host.boot != self.boot || host.condition != Condition::Listening {
            return Poll::Pending;
        }
        let Some(id) = host.backlog.pop_front() else {
            host.acceptor = Some(context.waker().clone());
            return Poll::Pending;
        };
        let Some(connection) = world.connections.get(&id) else {
            // The stream was closed before it was accepted.
            context.waker().wake_by_ref();
            return Poll::Pending;
        };
        let (member, address) = (connection.ends[0].member, connection.ends[0].host.clone());
        drop(world);
        Poll::Ready(Ok(self.connected(id, 1, member, &address)))
    }
}

impl Transport for SimTransport {
    fn connect<'a>(&'a self, address: &'a str) -> BoxFuture<'a, io::Result<Connected>> {
        Box::pin(self.dial(address))
    }

    fn accept(&self) -> BoxFuture<'_, io::Result<Connected>> {
        Box::pin(std::future::poll_fn(|context| self.poll_accept(context)))
    }
}

/// One end of a stream.
struct SimStream {
    world: Arc<Mutex<World>>,
    id: u64,
    side: usize,
    /// Wake-up timers of the reader and the writer.
    read_timer: Option<Pin<Box<Sleep>>>,
    write_timer: Option<Pin<Box<Sleep>>>,
}

/// Polls a timer for `at`, reusing the one in `timer`.
fn wait(timer: &mut Option<Pin<Box<Sleep>>>, at: Instant, context: &mut Context<'_>) -> Poll<()> {
    let sleep = timer.get_or_insert_with(|| Box::pin(sleep_until(at)));
    if sleep.deadline() != at {
        sleep.as_mut().reset(at);
    }
    sleep.as_mut().poll(context)
}

impl SimStream {
    /// Fails if this end is reset or released. Otherwise returns the time of a pending reset, if any.
    fn check(&self, world: &mut World) -> io::Result<Option<Instant>> {
        let end = world
            .connections
            .get(&self.id)
            .map(|connection| &connection.ends[self.side]);
        let Some(end) = end.filter(|end| end.is_open) else {
            return Err(io::ErrorKind::ConnectionReset.into());
        };
        let (at, member) = (end.reset_at, end.member);
        if at.is_some_and(|at| at <= Instant::now()) {
            let stream = self.id;
            world.emit(&NetworkEvent::Reset { at: member, stream });
            return Err(io::ErrorKind::ConnectionReset.into());
        }
        Ok(at)
    }

    /// Reads the bytes that have arrived. The inner `Err` means that there are none, and holds the time to retry, if known.
    fn read(
        &self,
        context: &Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> io::Result<Result<(), Option<Instant>>> {
        let mut world = self.world.lock();
        let reset_at = self.check(&mut world)?;
        // Some reads are cut to a random length, to exercise the handling of partial data.
        let cut = world.random.below(CUT_SHORT) == 0;
        let cut = cut.then(|| world.random.below(4096) as usize + 1);
        let connection = world.connections.get_mut(&self.id).expect("checked");
        let [to, from] = [self.side, 1 - self.side].map(|side| connection.ends[side].member);
        let pipe = &mut connection.ends[1 - self.side].sent;
        let Some(chunk) = pipe.queue.front_mut() else {
            connection.ends[self.side].reader = Some(context.waker().clone());
            return Ok(Err(reset_at));
        };
        if chunk.at.is_none_or(|at| at > Instant::now()) {
            let retry_at = chunk.at.into_iter().chain(reset_at).min();
            connection.ends[self.side].reader = Some(context.waker().clone());
            return Ok(Err(retry_at));
        }
        if chunk.bytes.is_empty() {
            return Ok(Ok(()));
        }
        let most = chunk.bytes.len().min(into.remaining());
        let bytes = chunk.bytes.split_to(cut.map_or(most, |cut| cut.min(most)));
        if chunk.bytes.is_empty() {
            pipe.queue.pop_front();
        }
        pipe.bytes -= bytes.len();
        into.put_slice(&bytes);
        connection.ends[1 - self.side].wake();
        let (stream, bytes) = (self.id, &*bytes);
        world.emit(&NetworkEvent::Delivered {
            from,
            to,
            stream,
            bytes,
        });
        Ok(Ok(()))
    }

    /// Sends some of `bytes`. The inner `Err` means that the buffer is full, and holds the time of any pending reset.
    fn write(
        &self,
        context: &Context<'_>,
        bytes: &[u8],
    ) -> io::Result<Result<usize, Option<Instant>>> {
        let mut world = self.world.lock();
        let reset_at = self.check(&mut world)?;
        if bytes.is_empty() {
            return Ok(Ok(0));
        }
        let connection = world.connections.get_mut(&self.id).expect("checked");
        let end = &mut connection.ends[self.side];
        let room = BUFFER_BYTES.saturating_sub(end.sent.bytes);
        if room == 0 {
            end.writer = Some(context.waker().clone());
            return Ok(Err(reset_at));
        }
        let mut length = bytes.len().min(room);
        if length > 1 && world.random.below(CUT_SHORT) == 0 {
            length = world.random.below(length as u64) as usize + 1;
        }
        let chunk = bytes::Bytes::copy_from_slice(&bytes[..length]);
        world.send(self.id, self.side, chunk);
        Ok(Ok(length))
    }
}

impl AsyncRead for SimStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        loop {
            match self.read(context, into)? {
                Ok(()) => return Poll::Ready(Ok(())),
                Err(None) => return Poll::Pending,
                Err(Some(at)) => ready!(wait(&mut self.read_timer, at, context)),
            }
        }
    }
}

impl AsyncWrite for SimStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        loop {
            match self.write(context, bytes)? {
                Ok(length) => return Poll::Ready(Ok(length)),
                Err(None) => return Poll::Pending,
                Err(Some(at)) => ready!(wait(&mut self.write_timer, at, context)),
            }
        }
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut world = self.world.lock();
        self.check(&mut world)?;
        world.send(self.id, self.side, bytes::Bytes::new());
        Poll::Ready(Ok(()))
    }
}

impl Drop for SimStream {
    fn drop(&mut self) {
        self.world.lock().release(self.id, self.side);
    }
}
