//! The relay's rules, with messages passed to it directly and with real relay ports on loopback.
//!
//! Nothing here waits for a timeout in real time. That a datagram was dropped is shown by a later one arriving first.
//!
//! Errors are STUN codes: 400 Bad Request, 401 Unauthorized, 403 Forbidden, 420 Unknown Attribute, 437 Allocation Mismatch,
//! 438 Stale Nonce, 440 Address Family not Supported, 441 Wrong Credentials, 442 Unsupported Transport Protocol, 443 Peer Address
//! Family Mismatch, 486 Allocation Quota Reached and 508 Insufficient Capacity.

use std::net::{Ipv4Addr, Ipv6Addr};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::UNIX_EPOCH;

use stun_types::AddressFamily;
use stun_types::attribute::{AttributeWrite, ErrorCode, Nonce, Realm, XorMappedAddress};
use stun_types::message::{BINDING, Message, MessageClass, Method, TransactionId};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UdpSocket;
use tokio::sync::mpsc;
use tokio::time::advance;
use turn_types::attribute::{
    ChannelNumber, Data, DontFragment, EvenPort, Lifetime, RequestedAddressFamily,
    RequestedTransport, XorPeerAddress,
};
use turn_types::message::{ALLOCATE, CHANNEL_BIND, CREATE_PERMISSION, REFRESH, SEND};

use super::allocation::{Client, Link, PEERS_MAX};
use super::credentials::Credentials;
use super::message::Draft;
use super::probe::{self, Session, relayed_address};
use super::*;

const NOW: u64 = 1_800_000_000;
const PUBLIC: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);
/// An address on loopback at which peers are allowed.
const PEERS: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 2));
const FORBIDDEN: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 3));
const OTHER_RELAY: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 0, 0, 4));

fn settings() -> Settings {
    let limits = Limits {
        allocations: 100,
        bytes_per_second: 1 << 20,
    };
    Settings {
        secret: Secret::new(b"north"),
        clock: || UNIX_EPOCH + Duration::from_secs(NOW),
        public_addresses: vec![PUBLIC],
        other_relays: vec![OTHER_RELAY],
        local_address: Some(PUBLIC),
        ports: 61_000..=65_535,
        allows_peer: Arc::new(|peer| peer != FORBIDDEN && peer != PUBLIC),
        total: limits,
        per_account: limits,
    }
}

/// Credentials that expire `seconds` from now. A negative number gives expired ones.
fn credentials(account: &str, seconds: i64) -> Credentials {
    Secret::new(b"north").issue(account, NOW.saturating_add_signed(seconds))
}

fn udp() -> RequestedTransport {
    RequestedTransport::new(RequestedTransport::UDP)
}

/// A client whose messages are passed to the relay by a call.
struct TestClient {
    relay: Relay,
    client: Client,
    /// Only builds requests.
    session: Session,
    received: mpsc::Receiver<Vec<u8>>,
}

impl TestClient {
    async fn new(relay: &Relay, account: &str) -> TestClient {
        static NEXT: AtomicU64 = AtomicU64::new(1);
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let (queue, received) = mpsc::channel(1_000);
        let address = SocketAddr::new(PUBLIC, number as u16);
        let client = Client {
            id: ClientId::Stream(number),
            address,
            link: Link::Stream(queue),
        };
        let session = Session::open(address, credentials(account, 60))
            .await
            .unwrap();
        let mut user = TestClient {
            relay: relay.clone(),
            client,
            session,
            received,
        };
        // The first request is refused with a realm and a nonce, which `ask_as` keeps for signing the later ones.
        assert_eq!(user.ask(ALLOCATE, &[&udp()]), Err(401));
        user
    }

    fn ask_as(
        &mut self,
        id: TransactionId,
        method: Method,
        attributes: &[&dyn AttributeWrite],
    ) -> Result<Vec<u8>, u16> {
        let request = self.session.build(method, id, attributes).unwrap();
        let response = self.relay.handle(&self.client, &request).unwrap();
        let message = Message::from_bytes(&response).unwrap();
        if let (Ok(realm), Ok(nonce)) = (message.attribute::<Realm>(), message.attribute::<Nonce>())
        {
            self.session.challenge = Some((realm, nonce));
        }
        match message.attribute::<ErrorCode>() {
            Ok(error) => Err(error.code()),
            Err(_) => Ok(response),
        }
    }

    fn ask(&mut self, method: Method, attributes: &[&dyn AttributeWrite]) -> Result<Vec<u8>, u16> {
        self.ask_as(TransactionId::generate(), method, attributes)
    }

    fn allocate(&mut self) -> Result<SocketAddr, u16> {
        Ok(relayed_address(&self.ask(ALLOCATE, &[&udp()])?).unwrap())
    }

    fn permit(&mut self, peer: IpAddr) -> Result<(), u16> {
        let id = TransactionId::generate();
        let peer = XorPeerAddress::new(SocketAddr::new(peer, 0), id);
        self.ask_as(id, CREATE_PERMISSION, &[&peer]).map(drop)
    }

    fn bind(&mut self, number: u16, peer: SocketAddr) -> Result<(), u16> {
        let id = TransactionId::generate();
        let (number, peer) = (ChannelNumber::new(number), XorPeerAddress::new(peer, id));
        self.ask_as(id, CHANNEL_BIND, &[&number, &peer]).map(drop)
    }

    fn send(&self, peer: SocketAddr, data: &[u8]) {
        let id = TransactionId::generate();
        let send =
            Draft::new(MessageClass::Indication, SEND, id).with(&XorPeerAddress::new(peer, id));
        assert_eq!(
            self.relay
                .handle(&self.client, &send.with(&Data::new(data)).finish()),
            None
        );
    }

    /// The sender and the content of the next Data indication.
    async fn indication(&mut self) -> (SocketAddr, Vec<u8>) {
        let bytes = self.received.recv().await.unwrap();
        let message = Message::from_bytes(&bytes).unwrap();
        let peer = message.attribute::<XorPeerAddress>().unwrap();
        let data = message.attribute::<Data>().unwrap();
        (peer.addr(message.transaction_id()), data.data().to_vec())
    }
}

async fn peer(address: IpAddr) -> (UdpSocket, SocketAddr) {
    let socket = UdpSocket::bind((address, 0)).await.unwrap();
    let address = socket.local_addr().unwrap();
    (socket, address)
}

async fn receive(socket: &UdpSocket) -> (Vec<u8>, SocketAddr) {
    let mut data = Vec::with_capacity(8_000);
    let (_, from) = socket.recv_buf_from(&mut data).await.unwrap();
    (data, from)
}

#[tokio::test]
async fn datagrams_pass_only_with_a_permission() {
    let mut anna = TestClient::new(&Relay::new("test", settings()), "anna").await;
    let relayed = anna.allocate().unwrap();
    let ((socket, address), (stranger, _)) = (peer(PEERS).await, peer(FORBIDDEN).await);
    anna.send(address, b"early");
    anna.permit(PEERS).unwrap();
    anna.send(address, &[0; PAYLOAD_BYTES_MAX + 1]);
    anna.send(address, b"out");
    assert_eq!(receive(&socket).await, (b"out".to_vec(), relayed));
    stranger.send_to(b"spam", relayed).await.unwrap();
    socket
        .send_to(&[0; PAYLOAD_BYTES_MAX + 1], relayed)
        .await
        .unwrap();
    socket.send_to(b"in", relayed).await.unwrap();
    assert_eq!(anna.indication().await, (address, b"in".to_vec()));
}

#[tokio::test]
async fn a_channel_belongs_to_one_peer() {
    let mut anna = TestClient::new(&Relay::new("test", settings()), "anna").await;
    let relayed = anna.allocate().unwrap();
    let (socket, address) = peer(PEERS).await;
    anna.bind(0x4001, address).unwrap();
    anna.bind(0x4001, address).unwrap();
    assert_eq!(anna.bind(0x4002, address), Err(400));
    assert_eq!(anna.bind(0x4001, SocketAddr::new(PEERS, 9)), Err(400));
    assert_eq!(anna.bind(0x8000, SocketAddr::new(PEERS, 9)), Err(400));
    // Channel data is a channel number and a length, of two bytes each, followed by the padded data. Channel 0x4002 is unbound.
    anna.relay.handle(&anna.client, b"\x40\x02\x00\x02no");
    anna.relay.handle(&anna.client, b"\x40\x01\x00\x03out\0");
    assert_eq!(receive(&socket).await.0, b"out");
    socket.send_to(b"in", relayed).await.unwrap();
    assert_eq!(
        anna.received.recv().await.unwrap(),
        b"\x40\x01\x00\x02in\0\0"
    );
}

#[tokio::test]
async fn the_own_address_leads_only_to_allocations() {
    let relay = Relay::new("test", settings());
    let (mut anna, mut ben) = (
        TestClient::new(&relay, "anna").await,
        TestClient::new(&relay, "ben").await,
    );
    let (of_anna, of_ben) = (anna.allocate().unwrap(), ben.allocate().unwrap());
    assert_eq!(anna.permit(FORBIDDEN), Err(403));
    assert_eq!(anna.bind(0x4000, SocketAddr::new(FORBIDDEN, 53)), Err(403));
    assert_eq!(anna.bind(0x4000, SocketAddr::new(PUBLIC, 53)), Err(403));
    assert_eq!(anna.permit(Ipv6Addr::LOCALHOST.into()), Err(443));
    // A relay's address may be permitted, so that two allocations can reach each other. That must not expose other services
    // there. The sockets below stand for such services: on this relay inside and outside its port range, and on another relay
    // outside that range. Each sends a datagram to itself, which must be the first that it receives.
    anna.permit(PUBLIC).unwrap();
    anna.permit(OTHER_RELAY).unwrap();
    let bind = |address, mut ports: RangeInclusive<u16>| {
        ports.find_map(|port| std::net::UdpSocket::bind((address, port)).ok())
    };
    for service in [
        bind(PUBLIC, 61_000..=65_535),
        bind(PUBLIC, 20_000..=30_000),
        bind(OTHER_RELAY, 20_000..=30_000),
    ] {
        let service = service.unwrap();
        let address = service.local_addr().unwrap();
        anna.send(address, b"attack");
        service.send_to(b"nothing came", address).unwrap();
        assert_eq!(service.recv(&mut [0; 99]).unwrap(), b"nothing came".len());
    }
    anna.send(of_ben, b"early");
    ben.permit(PUBLIC).unwrap();
    anna.send(of_ben, b"hello");
    assert_eq!(ben.indication().await, (of_anna, b"hello".to_vec()));
    // Three requests got 403, and three datagrams to the other services were dropped.
    assert_eq!(relay.take_counts().refusals[&Refusal::Peer], 6);
}

#[tokio::test]
async fn credentials_must_be_current_and_the_same() {
    let mut anna = TestClient::new(&Relay::new("test", settings()), "anna").await;
    let valid = anna.session.credentials.clone();
    let forged = Secret::new(b"south").issue("anna", u64::MAX);
    for wrong in [forged, credentials("anna", -1)] {
        anna.session.credentials = wrong;
        assert_eq!(anna.allocate(), Err(401));
    }
    anna.session.credentials = valid;
    anna.allocate().unwrap();
    anna.session.credentials = credentials("ben", 60);
    assert_eq!(anna.permit(PEERS), Err(441));
    // As if the allocation had been created with credentials that have since expired. They keep it alive for 12 more hours.
    for (age, answer) in [(3_600, Ok(())), (13 * 3_600, Err(401))] {
        anna.session.credentials = credentials("anna", -age);
        let username = anna.session.credentials.username.clone();
        anna.relay
            .0
            .lock()
            .allocations
            .get_mut(&anna.client.id)
            .unwrap()
            .username = username;
        assert_eq!(anna.permit(PEERS), answer);
    }
}

#[tokio::test]
async fn allocate_requests_are_checked() {
    let mut anna = TestClient::new(&Relay::new("test", settings()), "anna").await;
    let tcp = RequestedTransport::new(RequestedTransport::TCP);
    let ipv6 = RequestedAddressFamily::new(AddressFamily::IPV6);
    assert_eq!(anna.ask(REFRESH, &[]), Err(437));
    assert_eq!(anna.ask(ALLOCATE, &[]), Err(400));
    assert_eq!(anna.ask(ALLOCATE, &[&tcp]), Err(442));
    assert_eq!(anna.ask(ALLOCATE, &[&udp(), &ipv6]), Err(440));
    assert_eq!(
        anna.ask(ALLOCATE, &[&udp(), &DontFragment::new()]),
        Err(420)
    );
    assert_eq!(
        anna.ask(ALLOCATE, &[&udp(), &EvenPort::new(true)]),
        Err(508)
    );
    let id = TransactionId::generate();
    let mut even = || {
        relayed_address(
            &anna
                .ask_as(id, ALLOCATE, &[&udp(), &EvenPort::new(false)])
                .unwrap(),
        )
        .unwrap()
    };
    let (first, retransmitted) = (even(), even());
    assert_eq!((first, first.port() % 2), (retransmitted, 0));
    assert_eq!(anna.allocate(), Err(437));
    assert_eq!(anna.ask(CREATE_PERMISSION, &[]), Err(400));
}

#[tokio::test(start_paused = true)]
async fn limits_hold_per_account_and_in_total() {
    let mut limited = settings();
    limited.total = Limits {
        allocations: 3,
        bytes_per_second: 3_000,
    };
    limited.per_account = Limits {
        allocations: 2,
        bytes_per_second: 2_000,
    };
    let relay = Relay::new("test", limited);
    let mut clients = Vec::new();
    for (account, answer) in [
        ("anna", Ok(())),
        ("anna", Ok(())),
        ("anna", Err(486)),
        ("ben", Ok(())),
        ("carl", Err(508)),
    ] {
        let mut user = TestClient::new(&relay, account).await;
        assert_eq!(user.allocate().and_then(|_| user.permit(PEERS)), answer);
        clients.push(user);
    }
    let (_socket, address) = peer(PEERS).await;
    // Each datagram counts as about 1,000 bytes. Anna's first client uses up her limit, and Ben gets the rest of the total.
    for (user, passed) in [(0, 2), (1, 0), (3, 1)] {
        (0..5).for_each(|_| clients[user].send(address, &[0; 970]));
        assert_eq!(relay.take_counts().packets, passed);
    }
    clients[0].ask(REFRESH, &[&Lifetime::new(0)]).unwrap();
    clients[2].allocate().unwrap();
    advance(Duration::from_secs(1)).await;
    let mut permit = |last| clients[2].permit(Ipv4Addr::new(127, 0, 1, last).into());
    assert_eq!(
        (0..100).filter(|last| permit(*last).is_ok()).count(),
        PEERS_MAX
    );
}

#[tokio::test(start_paused = true)]
async fn permissions_nonces_and_allocations_expire() {
    let relay = Relay::new("test", settings());
    tokio::spawn(relay.clone().sweep());
    let mut anna = TestClient::new(&relay, "anna").await;
    anna.allocate().unwrap();
    let (_socket, address) = peer(PEERS).await;
    anna.permit(PEERS).unwrap();
    // A permission lasts 300 seconds. A nonce lasts an hour, and so does an allocation after the longest refresh.
    for (seconds, passed) in [(299, 1), (2, 0)] {
        advance(Duration::from_secs(seconds)).await;
        anna.send(address, b"x");
        assert_eq!(relay.take_counts().packets, passed);
    }
    anna.ask(REFRESH, &[&Lifetime::new(u32::MAX)]).unwrap();
    advance(Duration::from_secs(3_500)).await;
    // The nonce is now stale. The error carries a new one, so the retry succeeds. 102 seconds later, the allocation has expired.
    assert_eq!(anna.permit(PEERS), Err(438));
    anna.permit(PEERS).unwrap();
    tokio::time::sleep(Duration::from_secs(102)).await;
    assert_eq!(anna.permit(PEERS), Err(437));
    assert!(relay.0.lock().accounts.is_empty() && relay.0.lock().owners.is_empty());
}

#[tokio::test]
async fn a_udp_client_learns_its_address_and_allocates() {
    let relay = Relay::new("test", settings());
    let socket = bind_udp(SocketAddr::new(PUBLIC, 0), false).unwrap();
    let server = socket.local_addr().unwrap();
    tokio::spawn(relay.clone().serve_udp(socket));
    let mut session = Session::open(server, credentials("anna", 60))
        .await
        .unwrap();
    let response = session
        .request(BINDING, TransactionId::generate(), &[])
        .await
        .unwrap();
    let message = Message::from_bytes(&response).unwrap();
    let mapped = message
        .attribute::<XorMappedAddress>()
        .unwrap()
        .addr(message.transaction_id());
    assert_eq!(mapped, session.socket.local_addr().unwrap());
    let relayed = probe::allocate(server, credentials("anna", 60))
        .await
        .unwrap();
    assert_eq!((relayed.ip(), relay.allocations()), (PUBLIC, 0));
    let refused = probe::allocate(server, credentials("anna", -1))
        .await
        .unwrap_err();
    assert_eq!(refused.to_string(), "error 401 (Unauthorized)");
}

#[tokio::test(start_paused = true)]
async fn requests_are_limited_per_network_or_account() {
    let mut anna = TestClient::new(&Relay::new("test", settings()), "anna").await;
    anna.allocate().unwrap();
    let binding = Draft::new(MessageClass::Request, BINDING, TransactionId::generate()).finish();
    let from = |last| {
        let address = SocketAddr::new(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, last).into(), 7);
        Client {
            address,
            id: ClientId::Udp(address),
            link: anna.client.link.clone(),
        }
    };
    let refresh = anna
        .session
        .build(REFRESH, TransactionId::generate(), &[])
        .unwrap();
    // Both limits start again each second. The senders of the binding requests are all in one IPv6 network, and share its limit
    // on replies. Anna's requests count against her account's limit of 128 KiB per second.
    for _ in 0..2 {
        advance(Duration::from_secs(1)).await;
        let replies = (0..300).filter_map(|last| anna.relay.handle(&from(last), &binding));
        assert_eq!(replies.count(), usize::from(rate::REPLIES_PER_SECOND));
        let replies = (0..3_000).filter_map(|_| anna.relay.handle(&anna.client, &refresh));
        let is_success = |reply: &Vec<u8>| {
            Message::from_bytes(reply)
                .unwrap()
                .has_class(MessageClass::Success)
        };
        assert_eq!(
            replies.filter(is_success).count(),
            (128 << 10) / refresh.len()
        );
    }
}

#[tokio::test]
async fn a_binding_request_without_cookie_gets_the_plain_address() {
    let mut anna = TestClient::new(&Relay::new("test", settings()), "anna").await;
    // A request of the old STUN (RFC 3489) has a 16-byte id, without the magic cookie. The response has the type 0x0101, the
    // length 12, the same id, and one MAPPED-ADDRESS attribute (type 1, length 8): IPv4, port 0x0102 and the address.
    anna.client.address = "192.0.2.1:258".parse().unwrap();
    let response = anna
        .relay
        .handle(&anna.client, b"\0\x01\0\0sixteen id bytes")
        .unwrap();
    assert_eq!(
        response,
        b"\x01\x01\0\x0csixteen id bytes\0\x01\0\x08\0\x01\x01\x02\xc0\0\x02\x01"
    );
}

#[tokio::test(start_paused = true)]
async fn a_stream_is_framed_and_its_allocation_ends_with_it() {
    let relay = Relay::new("test", settings());
    let anna = TestClient::new(&relay, "anna").await;
    let connect = || {
        let (near, far) = tokio::io::duplex(1_000);
        (
            near,
            tokio::spawn(relay.admit(anna.client.address).unwrap().serve(far)),
        )
    };
    let ((mut stream, served), (_idle, unused)) = (connect(), connect());
    for byte in anna
        .session
        .build(ALLOCATE, TransactionId::generate(), &[&udp()])
        .unwrap()
    {
        stream.write_u8(byte).await.unwrap();
        tokio::task::yield_now().await;
    }
    let mut response = Vec::with_capacity(1_000);
    stream.read_buf(&mut response).await.unwrap();
    relayed_address(&response).unwrap();
    // The connection without an allocation is closed after the idle timeout. The one with an allocation stays open.
    unused.await.unwrap().unwrap();
    tokio::time::sleep(streams::IDLE_TIMEOUT).await;
    assert_eq!(relay.allocations(), 1);
    // This announces 65,535 bytes of channel data.
    stream.write_all(b"\x40\x00\xff\xff").await.unwrap();
    assert_eq!(
        served.await.unwrap().unwrap_err().to_string(),
        "the message is too long"
    );
    assert_eq!(relay.allocations(), 0);
    // The limit on allocations also limits connections. The two closed ones no longer count towards it.
    let permits: Vec<_> = (0..200)
        .filter_map(|_| relay.admit(anna.client.address))
        .collect();
    assert_eq!(permits.len(), settings().total.allocations);
}

/// Every value of every byte, and every truncation, of a signed request.
#[tokio::test]
async fn damaged_messages_cause_no_panic() {
    let mut anna = TestClient::new(&Relay::new("test", settings()), "anna").await;
    anna.allocate().unwrap();
    let id = TransactionId::generate();
    let (number, peer) = (
        ChannelNumber::new(0x4000),
        XorPeerAddress::new(SocketAddr::new(PEERS, 9), id),
    );
    let attributes: [&dyn AttributeWrite; 5] = [
        &number,
        &peer,
        &udp(),
        &Lifetime::new(700),
        &EvenPort::new(false),
    ];
    let original = anna.session.build(CHANNEL_BIND, id, &attributes).unwrap();
    let mut answered = 0;
    for at in 0..original.len() {
        anna.relay.handle(&anna.client, &original[..at]);
        for value in 0..=u8::MAX {
            let mut damaged = original.clone();
            damaged[at] = value;
            // Reset the rate limits, so that they do not drop the message before it is handled.
            anna.relay.0.lock().replies = ReplyLimit::new();
            anna.relay
                .0
                .lock()
                .accounts
                .values_mut()
                .for_each(|one| one.requests = Bandwidth::default());
            answered += usize::from(anna.relay.handle(&anna.client, &damaged).is_some());
        }
    }
    assert!(answered > original.len());
    anna.permit(PEERS).unwrap();
}

#[tokio::test]
async fn a_revoked_account_loses_its_allocations_and_gets_no_new_ones() {
    let relay = Relay::new("eider", settings());
    let set_revoked = |is_revoked| {
        relay.set_revoked(&[("anna".to_owned(), is_revoked)], Duration::from_secs(60));
    };
    let mut anna = TestClient::new(&relay, "anna").await;
    let mut ben = TestClient::new(&relay, "ben").await;
    anna.allocate().unwrap();
    ben.allocate().unwrap();

    set_revoked(true);
    assert_eq!(relay.allocations(), 1);
    assert_eq!(anna.ask(REFRESH, &[]), Err(401));
    assert_eq!(anna.allocate(), Err(401));
    ben.ask(REFRESH, &[]).unwrap();

    set_revoked(false);
    anna.allocate().unwrap();
}
