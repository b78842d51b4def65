//! Copies the bytes of an activated transfer in both directions, until both parties have closed or a limit ends it.

use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::Duration;

use eider_base::lifecycle::STOP_SILENCE_TIMEOUT;
use rustix::net::{Shutdown, shutdown};
use tokio::net::TcpStream;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::Running;
use super::usage::{Meter, Outcome, UPDATE_INTERVAL};

/// Large reads and writes keep the number of system calls low.
const BUFFER_BYTES: usize = 256 * 1024;
/// A direction that is silent for this long frees its buffer.
const BUFFER_IDLE: Duration = Duration::from_secs(1);
/// The longest that a transfer may delay a shutdown. A single server accepts no clients meanwhile.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);

/// Writes as much as the socket takes, but at least one byte.
pub(super) async fn write(socket: &TcpStream, bytes: &[u8]) -> io::Result<usize> {
    loop {
        socket.writable().await?;
        match socket.try_write(bytes) {
            Err(error) if error.kind() == ErrorKind::WouldBlock => {}
            written => return written,
        }
    }
}

/// Replaces the content of the buffer with what the socket has. It is empty at the end of the stream.
async fn read(socket: &TcpStream, buffer: &mut Vec<u8>) -> io::Result<()> {
    buffer.clear();
    loop {
        if timeout(BUFFER_IDLE, socket.readable()).await.is_err() {
            *buffer = Vec::new();
            socket.readable().await?;
        }
        buffer.reserve_exact(BUFFER_BYTES);
        match socket.try_read_buf(buffer) {
            Err(error) if error.kind() == ErrorKind::WouldBlock => {}
            read => return read.map(drop),
        }
    }
}

/// Copies one direction, and passes its end on as a half-close. An error ends both directions. A failed write returns false
/// instead, because the bytes that this recipient sent before it closed must still be delivered.
async fn copy(from: &TcpStream, to: &TcpStream, meter: &Mutex<Meter>) -> Result<bool, Outcome> {
    let mut buffer = Vec::new();
    loop {
        read(from, &mut buffer).await.map_err(|_| Outcome::Broken)?;
        if buffer.is_empty() {
            // This fails only if the recipient is gone, which the other direction notices.
            let _ = shutdown(to, Shutdown::Write);
            return Ok(true);
        }
        let mut rest = buffer.as_slice();
        while !rest.is_empty() {
            to.writable().await.map_err(|_| Outcome::Broken)?;
            let mut meter = meter.lock().await;
            let allowed = meter.allowed(rest.len()).await?;
            match to.try_write(&rest[..allowed]) {
                Ok(written) => {
                    meter.count(written);
                    rest = &rest[written..];
                }
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                Err(_) => return Ok(false),
            }
        }
        // Yield, so that a fast transfer does not starve the client sessions on this thread.
        tokio::task::yield_now().await;
    }
}

/// Stores the transfer's usage record periodically. Completes when the transfer is idle or no longer allowed.
async fn supervise(meter: &Mutex<Meter>, idle: Duration) -> Outcome {
    let (mut bytes, mut changed) = (0, Instant::now());
    loop {
        sleep(idle.min(UPDATE_INTERVAL)).await;
        let mut meter = meter.lock().await;
        if meter.bytes() != bytes {
            (bytes, changed) = (meter.bytes(), Instant::now());
        } else if changed.elapsed() >= idle {
            return Outcome::Idle;
        }
        if let Err(outcome) = meter.update().await {
            return outcome;
        }
    }
}

/// Completes when no byte has been relayed for `STOP_SILENCE_TIMEOUT`.
async fn stalled(meter: &Mutex<Meter>) {
    loop {
        let before = meter.lock().await.bytes();
        sleep(STOP_SILENCE_TIMEOUT).await;
        if meter.lock().await.bytes() == before {
            return;
        }
    }
}

/// Runs a transfer to its end, and stores its record.
pub(super) async fn run(
    running: Running,
    sockets: [Arc<TcpStream>; 2],
    meter: Meter,
    stop: CancellationToken,
) {
    let config = running.proxy.config.borrow().clone();
    let idle = Duration::from_secs(config.file_proxy.idle_seconds.into());
    let grace = config.grace_time();
    let (meter, [one, other]) = (Mutex::new(meter), sockets);
    let both = async { tokio::try_join!(copy(&one, &other, &meter), copy(&other, &one, &meter)) };
    let drained = async {
        stop.cancelled().await;
        let _ = timeout(DRAIN_TIMEOUT.min(grace / 2), stalled(&meter)).await;
    };
    let outcome = tokio::select! {
        copied = both => match copied {
            Ok((true, true)) => Outcome::Closed,
            Ok(_) => Outcome::Broken,
            Err(outcome) => outcome,
        },
        outcome = supervise(&meter, idle) => outcome,
        () = drained => Outcome::Interrupted,
    };
    drop((running, one, other));
    meter.into_inner().end(outcome).await;
}
