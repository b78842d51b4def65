//! A TCP proxy that makes a server on loopback seem far away.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Builder;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep_until};

/// Reads that may be under way in one direction of a connection, and the size of each.
const CHUNKS_MAX: usize = 4_096;
const CHUNK_BYTES: usize = 16 * 1024;

/// It has its own thread, so that busy clients add no delay. It stops when dropped.
pub struct DelayProxy {
    pub port: u16,
    delay: Arc<Mutex<Duration>>,
    _stop: oneshot::Sender<()>,
}

impl DelayProxy {
    /// Forwards to this port of 127.0.0.1, at first without a delay.
    pub fn start(target: u16) -> Result<Self> {
        let listener = std::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        listener.set_nonblocking(true)?;
        let port = listener.local_addr()?.port();

        let delay = Arc::new(Mutex::new(Duration::ZERO));
        let (stop, stopped) = oneshot::channel::<()>();
        let runtime = Builder::new_current_thread().enable_all().build()?;
        runtime.spawn(accept(listener, target, delay.clone()));
        std::thread::spawn(move || runtime.block_on(stopped));

        Ok(Self {
            port,
            delay,
            _stop: stop,
        })
    }

    /// Adds this time to each round trip. The timer rounds it up by about a millisecond.
    pub fn set(&self, delay: Duration) {
        *self.delay.lock() = delay;
    }
}

async fn accept(
    listener: std::net::TcpListener,
    target: u16,
    delay: Arc<Mutex<Duration>>,
) -> Result<()> {
    let listener = TcpListener::from_std(listener)?;

    loop {
        let (client, _) = listener.accept().await?;
        tokio::spawn(forward(client, target, delay.clone()));
    }
}

async fn forward(client: TcpStream, target: u16, delay: Arc<Mutex<Duration>>) -> Result<()> {
    let server = TcpStream::connect((Ipv4Addr::LOCALHOST, target)).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;

    let (from_client, mut to_client) = client.into_split();
    let (mut from_server, to_server) = server.into_split();
    let requests = copy_delayed(from_client, to_server, move || *delay.lock());
    let responses = async move {
        let _ended = tokio::io::copy(&mut from_server, &mut to_client).await;
    };

    tokio::join!(requests, responses);
    Ok(())
}

/// Copies one direction of a connection. Reading continues while earlier chunks wait for their time, so the delay of one chunk is
/// not added to that of the next.
pub async fn copy_delayed(
    mut source: OwnedReadHalf,
    mut sink: OwnedWriteHalf,
    delay: impl Fn() -> Duration,
) {
    let (queue, mut queued) = mpsc::channel::<(Instant, Vec<u8>)>(CHUNKS_MAX);
    let read = async move {
        let mut buffer = vec![0; CHUNK_BYTES];
        while let Ok(length @ 1..) = source.read(&mut buffer).await {
            let chunk = (Instant::now() + delay(), buffer[..length].to_vec());
            if queue.send(chunk).await.is_err() {
                return;
            }
        }
    };
    let write = async move {
        while let Some((deliver_at, chunk)) = queued.recv().await {
            sleep_until(deliver_at).await;
            if sink.write_all(&chunk).await.is_err() {
                return;
            }
        }
    };
    tokio::join!(read, write);
}
