//! Clients that connect by TCP or TLS. Their allocation ends with the connection.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use foldhash::HashMap;
use stun_types::message::MessageHeader;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::sync::mpsc;
use tokio::time::{Instant, interval_at, timeout};

use crate::allocation::{Client, ClientId, Link};
use crate::forwarding::CHANNEL_HEADER_BYTES;
use crate::rate::network;
use crate::{MESSAGE_BYTES_MAX, Refusal, Relay};

/// How long a connection may stay open without an allocation, or with a blocked write.
pub(crate) const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// Connections from one IPv4 address or IPv6 /64.
const CONNECTIONS_PER_NETWORK: usize = 256;
/// Datagrams that wait for a slow connection. Later ones are dropped.
const QUEUE_DATAGRAMS: usize = 128;

/// Counts the open TCP and TLS connections. Their total has the same limit as allocations, since each can hold only one.
#[derive(Default)]
pub(crate) struct OpenStreams {
    total: usize,
    by_network: HashMap<IpAddr, usize>,
    last_id: u64,
}

/// Counts a connection against the limits until it is dropped.
pub struct StreamPermit {
    relay: Relay,
    id: ClientId,
    address: SocketAddr,
}

impl Relay {
    /// Admits a new connection, unless there are too many. Call this before the TLS handshake.
    pub fn admit(&self, from: SocketAddr) -> Option<StreamPermit> {
        let address = SocketAddr::new(from.ip().to_canonical(), from.port());
        let state = &mut *self.0.lock();
        let (open, network) = (&mut state.streams, network(address.ip()));
        let from_network = open.by_network.get(&network).copied().unwrap_or(0);
        if open.total >= state.settings.total.allocations || from_network >= CONNECTIONS_PER_NETWORK
        {
            state.counts.refuse(Refusal::Allocations);
            return None;
        }
        open.by_network.insert(network, from_network + 1);
        open.total += 1;
        open.last_id += 1;
        Some(StreamPermit {
            relay: self.clone(),
            id: ClientId::Stream(open.last_id),
            address,
        })
    }
}

impl Drop for StreamPermit {
    fn drop(&mut self) {
        let mut state = self.relay.0.lock();
        state.remove(self.id);
        let (open, network) = (&mut state.streams, network(self.address.ip()));
        open.total -= 1;
        // A network's entry is removed with its last connection.
        if let Some(count @ 2..) = open.by_network.remove(&network) {
            open.by_network.insert(network, count - 1);
        }
    }
}

impl StreamPermit {
    /// Serves the connection until it is closed, or has no allocation for a while.
    ///
    /// # Errors
    /// If reading or writing fails, or the client does not speak TURN.
    pub async fn serve(self, mut stream: impl AsyncRead + AsyncWrite + Unpin) -> io::Result<()> {
        let (queue, mut queued) = mpsc::channel(QUEUE_DATAGRAMS);
        let client = Client {
            id: self.id,
            address: self.address,
            link: Link::Stream(queue),
        };
        let mut idle = interval_at(Instant::now() + IDLE_TIMEOUT, IDLE_TIMEOUT);
        let mut input = Vec::with_capacity(2 * MESSAGE_BYTES_MAX);
        let mut output = Vec::new();
        loop {
            let mut length = 0;
            tokio::select! {
                read = stream.read_buf(&mut input) => {
                    length = read?;
                    if length == 0 {
                        return Ok(());
                    }
                    output = self.handle_all(&client, &mut input)?;
                }
                _ = queued.recv_many(&mut output, QUEUE_DATAGRAMS) => {}
                _ = idle.tick() => {
                    if !self.relay.0.lock().allocations.contains_key(&self.id) {
                        return Ok(());
                    }
                }
            }
            for message in output.drain(..) {
                // One TLS record each, because coturn's client reads only the first message of a record.
                let write = async {
                    stream.write_all(&message).await?;
                    stream.flush().await
                };
                timeout(IDLE_TIMEOUT, write).await??;
            }
            // Yield after a large read. Tokio yields only after many reads, and each can hold hundreds of messages, so a flood
            // would delay all calls.
            if length >= MESSAGE_BYTES_MAX {
                tokio::task::yield_now().await;
            }
        }
    }

    /// Handles and removes the complete messages at the start of `input`. Returns the replies.
    fn handle_all(&self, client: &Client, input: &mut Vec<u8>) -> io::Result<Vec<Vec<u8>>> {
        let (mut replies, mut rest) = (Vec::new(), input.as_slice());
        while let Some(header) = rest.first_chunk() {
            let Some((message, after)) = rest.split_at_checked(message_length(*header)?) else {
                break;
            };
            replies.extend(self.relay.handle(client, message));
            rest = after;
        }
        let handled = input.len() - rest.len();
        input.drain(..handled);
        Ok(replies)
    }
}

/// The length of a STUN message or of padded channel data, from its first bytes.
fn message_length([first, _, high, low]: [u8; 4]) -> io::Result<usize> {
    let invalid = |what| Err(io::Error::new(io::ErrorKind::InvalidData, what));
    let content = usize::from(u16::from_be_bytes([high, low]));
    // The first byte distinguishes STUN from channel data (RFC 7983 §7), here with the channel numbers of RFC 5766.
    let length = match first {
        0x00..=0x03 => MessageHeader::LENGTH + content,
        0x40..=0x7f => CHANNEL_HEADER_BYTES + content.next_multiple_of(4),
        _ => return invalid("neither STUN nor channel data"),
    };
    if length > MESSAGE_BYTES_MAX {
        return invalid("the message is too long");
    }
    Ok(length)
}
