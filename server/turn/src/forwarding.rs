//! Relays datagrams between clients and peers (RFC 8656 §11, §12).
//!
//! Between client and relay, a datagram is wrapped either in channel data, which names the peer by a number, or in a Send or Data
//! indication, which has the peer's address.

use std::net::SocketAddr;
use std::sync::Arc;

use stun_types::message::{Message, MessageClass, TransactionId};
use stun_types::prelude::*;
use tokio::time::Instant;
use turn_types::attribute::{Data, DontFragment, XorPeerAddress};
use turn_types::channel::ChannelData;
use turn_types::message::{DATA, SEND};

use crate::allocation::{Client, ClientId};
use crate::datagrams::{Socket, receive};
use crate::message::Draft;
use crate::{PAYLOAD_BYTES_MAX, Refusal, Relay, State};

pub(crate) const CHANNEL_HEADER_BYTES: usize = 4;
/// Counted against the bandwidth for each datagram's IP and UDP headers, so that empty datagrams are limited too.
const HEADER_BYTES: usize = 28;

impl Relay {
    /// Handles one message from a client, and returns the reply, if there is one.
    pub(crate) fn handle(&self, client: &Client, bytes: &[u8]) -> Option<Vec<u8>> {
        let (mut state, now) = (self.0.lock(), Instant::now());
        if let Ok(data) = ChannelData::parse(bytes) {
            let peer = state.allocations.get(&client.id)?.peer_of(data.id(), now)?;
            state.send_to_peer(client.id, peer, data.data(), now);
            return None;
        }
        let Ok(message) = Message::from_bytes(bytes) else {
            // This may be a Binding request in the older format of RFC 3489.
            return state.answer_classic(client, bytes, now);
        };
        match message.class() {
            MessageClass::Request => state.answer(self, client, &message, now),
            // `DONT-FRAGMENT` is not supported, so an indication that demands it is dropped.
            MessageClass::Indication
                if message.has_method(SEND) && !message.has_attribute(DontFragment::TYPE) =>
            {
                let peer = message.attribute::<XorPeerAddress>().ok()?;
                let peer = peer.addr(message.transaction_id());
                let data = message.attribute::<Data>().ok()?;
                state.send_to_peer(client.id, peer, data.data(), now);
                None
            }
            _ => None,
        }
    }

    /// Reads the relay port of a client's allocation, until the allocation aborts this task.
    pub(crate) async fn read_peers(self, client: ClientId, socket: Arc<Socket>) {
        // The extra byte lets `receive` recognise and drop a datagram that is too long.
        let mut buffer = vec![0; PAYLOAD_BYTES_MAX + 1];
        loop {
            let (length, peer) = receive(&socket, &mut buffer).await;
            let mut state = self.0.lock();
            state.send_to_client(client, peer, &buffer[..length], Instant::now());
        }
    }
}

impl State {
    fn send_to_peer(&mut self, client: ClientId, peer: SocketAddr, data: &[u8], now: Instant) {
        let Some(relayed) = self.allocations.get(&client).map(|own| own.relayed) else {
            return;
        };
        // On this machine, only the port of another allocation can be a peer: other programs may use the relay range too.
        let is_local =
            peer.ip() == relayed.ip() || self.settings.public_addresses.contains(&peer.ip());
        // `None` for a peer on another machine, and `Some(None)` for a local port that is no client's allocation.
        let owner = is_local.then(|| self.owners.get(&peer).copied());
        if owner == Some(None) || self.settings.is_service_port(peer) {
            return self.counts.refuse(Refusal::Peer);
        }
        if data.len() > PAYLOAD_BYTES_MAX || !self.admit_datagram(client, peer, data, now) {
            return;
        }
        match owner.flatten() {
            // Deliver directly to the other allocation's client. A datagram sent to this machine's public address would not come
            // back through many NAT routers.
            Some(owner) => self.send_to_client(owner, relayed, data, now),
            None => drop(
                self.allocations[&client]
                    .socket
                    .get_ref()
                    .send_to(data, peer),
            ),
        }
    }

    fn send_to_client(&mut self, client: ClientId, peer: SocketAddr, data: &[u8], now: Instant) {
        if !self.admit_datagram(client, peer, data, now) {
            return;
        }
        let allocation = &self.allocations[&client];
        let message = match allocation.channel_of(peer, now) {
            Some(number) => {
                let mut message = vec![0; CHANNEL_HEADER_BYTES + data.len()];
                ChannelData::new(number, data).write_into_unchecked(&mut message);
                message
            }
            None => {
                let id = TransactionId::generate();
                let indication = Draft::new(MessageClass::Indication, DATA, id);
                let indication = indication.with(&XorPeerAddress::new(peer, id));
                indication.with(&Data::new(data)).finish()
            }
        };
        allocation.link.send(&message);
    }

    /// Counts a datagram between a client and a peer. Returns false if there is no permission or no bandwidth for it.
    fn admit_datagram(
        &mut self,
        client: ClientId,
        peer: SocketAddr,
        data: &[u8],
        now: Instant,
    ) -> bool {
        let allocation = self.allocations.get(&client);
        let permitted = allocation.filter(|allocation| allocation.permits(peer.ip(), now));
        let Some(account) = permitted.and_then(|own| self.accounts.get_mut(&own.account)) else {
            return false;
        };
        let (bytes, settings) = (HEADER_BYTES + data.len(), &self.settings);
        if !account
            .bandwidth
            .take(bytes, settings.per_account.bytes_per_second, now)
        {
            self.counts.refuse(Refusal::AccountBandwidth);
            return false;
        }
        if !self
            .bandwidth
            .take(bytes, settings.total.bytes_per_second, now)
        {
            self.counts.refuse(Refusal::Bandwidth);
            return false;
        }
        self.counts.packets += 1;
        self.counts.bytes += data.len() as u64;
        true
    }
}
