//! Authenticates and answers requests: Binding (RFC 8489), and Allocate, Refresh, CreatePermission and ChannelBind (RFC 8656).

use std::net::{IpAddr, SocketAddr};
use std::ops::RangeInclusive;
use std::time::{Duration, UNIX_EPOCH};

use stun_types::AddressFamily;
use stun_types::attribute::{
    AttributeType, ErrorCode, Fingerprint, MappedSocketAddr, MessageIntegrity, Nonce, Realm,
    UnknownAttributes, Username, XorMappedAddress,
};
use stun_types::message::{BINDING, IntegrityKey, Message, StunParseError};
use stun_types::prelude::*;
use tokio::time::Instant;
use turn_types::attribute::{
    AdditionalAddressFamily, AddressErrorCode, ChannelNumber, EvenPort, Lifetime,
    RequestedAddressFamily, RequestedTransport, ReservationToken, XorPeerAddress,
    XorRelayedAddress,
};
use turn_types::message::{ALLOCATE, CHANNEL_BIND, CREATE_PERMISSION, REFRESH};

use crate::allocation::{AllocateRequest, Allocation, Client, ClientId, PEERS_MAX};
use crate::credentials::parse_username;
use crate::message::{Draft, error_code, key};
use crate::{Refusal, Relay, State};

/// The default and the maximum lifetime of an allocation, in seconds.
const LIFETIMES: RangeInclusive<u32> = 600..=3_600;
/// How long expired credentials still keep their allocation alive, so that a call is not cut off.
const EXPIRY_GRACE: Duration = Duration::from_secs(12 * 3_600);
/// The range of RFC 5766, which coturn's clients still use. RFC 8656 ends at 0x4FFF.
const CHANNELS: RangeInclusive<u16> = 0x4000..=0x7fff;
/// The rate limit on the requests for one account's allocations. Setting up a call takes a fifth of this.
const REQUEST_BYTES_PER_SECOND: u64 = 128 << 10;
const MAPPED_ADDRESS: AttributeType = AttributeType::new(1);
/// The comprehension-required attributes that requests may have.
const KNOWN_ATTRIBUTES: [AttributeType; 11] = [
    Username::TYPE,
    Realm::TYPE,
    Nonce::TYPE,
    MessageIntegrity::TYPE,
    RequestedTransport::TYPE,
    RequestedAddressFamily::TYPE,
    EvenPort::TYPE,
    ReservationToken::TYPE,
    Lifetime::TYPE,
    XorPeerAddress::TYPE,
    ChannelNumber::TYPE,
];

/// A response, or a STUN error code.
type Answer = Result<Draft, u16>;

/// An authenticated request.
struct Request<'a> {
    message: &'a Message<'a>,
    client: &'a Client,
    username: String,
    key: IntegrityKey,
    now: Instant,
}

impl State {
    /// The response to a request. `None` if it came by UDP, and its account or network has sent too many.
    pub fn answer(
        &mut self,
        relay: &Relay,
        client: &Client,
        message: &Message,
        now: Instant,
    ) -> Option<Vec<u8>> {
        // A signed request from a client with an allocation counts against its account, and any other against its network. The
        // signature is verified only later.
        let allocation = self.allocations.get(&client.id);
        let account = allocation.and_then(|own| self.accounts.get_mut(&own.account));
        let is_admitted = match account.filter(|_| message.has_attribute(MessageIntegrity::TYPE)) {
            Some(account) => {
                account
                    .requests
                    .take(message.as_bytes().len(), REQUEST_BYTES_PER_SECOND, now)
            }
            None => self.replies.take(client, now),
        };
        if !is_admitted {
            // A UDP client repeats a dropped request. A TCP or TLS client would not, so it gets an error.
            let is_stream = matches!(client.id, ClientId::Stream(_));
            return is_stream.then(|| Draft::error(message, ErrorCode::SERVER_ERROR).finish());
        }
        let response = if message.has_method(BINDING) {
            unknown_attributes(message).unwrap_or_else(|| {
                let mapped = XorMappedAddress::new(client.address, message.transaction_id());
                Draft::success(message).with(&mapped)
            })
        } else {
            match self.authenticate(client, message, now) {
                Ok(request) => self
                    .execute(relay, &request)
                    .unwrap_or_else(|code| Draft::error(message, code))
                    .signed(&request.key),
                Err(challenge) => challenge,
            }
        };
        Some(if message.has_attribute(Fingerprint::TYPE) {
            response.with_fingerprint().finish()
        } else {
            response.finish()
        })
    }

    /// Answers a Binding request of RFC 3489, which has no magic cookie (RFC 5389 §12.2). libnice sends those before 0.1.23.
    pub fn answer_classic(
        &mut self,
        client: &Client,
        request: &[u8],
        now: Instant,
    ) -> Option<Vec<u8>> {
        // The type of a Binding request (1), the length 0, and a transaction id of 16 bytes.
        let id = request
            .strip_prefix(b"\x00\x01\x00\x00")
            .filter(|id| id.len() == 16)?;
        let mapped = MappedSocketAddr::new(client.address)
            .to_raw(MAPPED_ADDRESS)
            .to_bytes();
        // The type of a Binding response (0x0101), the length, the transaction id, and the client's address.
        let response = || [&[0x01, 0x01, 0x00, mapped.len() as u8], id, &mapped].concat();
        self.replies.take(client, now).then(response)
    }

    /// The checks of RFC 8489 §9.2.4. The error is the response to send.
    fn authenticate<'a>(
        &self,
        client: &'a Client,
        message: &'a Message<'a>,
        now: Instant,
    ) -> Result<Request<'a>, Draft> {
        let challenge = |code| {
            let realm = Realm::new(&self.realm).expect("the realm is short");
            let nonce = Nonce::new(&self.nonces.issue(client.address)).expect("nonces are short");
            Draft::error(message, code).with(&realm).with(&nonce)
        };
        if !message.has_attribute(MessageIntegrity::TYPE) {
            return Err(challenge(ErrorCode::UNAUTHORIZED));
        }
        let (Ok(username), Ok(nonce), true) = (
            message.attribute::<Username>(),
            message.attribute::<Nonce>(),
            message.has_attribute(Realm::TYPE),
        ) else {
            return Err(Draft::error(message, ErrorCode::BAD_REQUEST));
        };
        let username = username.username().to_owned();
        let key = key(
            &username,
            &self.realm,
            &self.settings.secret.password(&username),
        );
        let mut unix_time = (self.settings.clock)()
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default();
        if self.allocations.contains_key(&client.id) {
            unix_time = unix_time.saturating_sub(EXPIRY_GRACE);
        }
        let is_current = parse_username(&username).is_some_and(|(expiry, account)| {
            expiry > unix_time.as_secs() && !self.revoked.contains_key(account)
        });
        if !is_current || message.validate_integrity_with_key(&key).is_err() {
            return Err(challenge(ErrorCode::UNAUTHORIZED));
        }
        if !self.nonces.is_valid(nonce.nonce(), client.address) {
            return Err(challenge(ErrorCode::STALE_NONCE));
        }
        Ok(Request {
            message,
            client,
            username,
            key,
            now,
        })
    }

    fn execute(&mut self, relay: &Relay, request: &Request) -> Answer {
        if let Some(refusal) = unknown_attributes(request.message) {
            return Ok(refusal);
        }
        match request.message.method() {
            ALLOCATE => self.allocate(relay, request),
            REFRESH => self.refresh(request),
            CREATE_PERMISSION => {
                let peers = self.peers(request)?;
                let peers: Vec<IpAddr> = peers.iter().map(SocketAddr::ip).collect();
                self.allocation(request)?.permit(&peers, request.now)?;
                Ok(Draft::success(request.message))
            }
            CHANNEL_BIND => self.bind_channel(request),
            _ => Err(ErrorCode::BAD_REQUEST),
        }
    }

    /// RFC 8656 §7.2.
    fn allocate(&mut self, relay: &Relay, request: &Request) -> Answer {
        let (message, client, id) = (
            request.message,
            request.client,
            request.message.transaction_id(),
        );
        match self.allocations.get(&client.id) {
            // A retransmitted request gets a success response again.
            Some(existing) if existing.created_by == id => {}
            Some(_) => return Err(ErrorCode::ALLOCATION_MISMATCH),
            None => {
                let wanted = self.parse_allocate(request)?;
                self.add(relay, client, &wanted).map_err(|refusal| {
                    self.counts.refuse(refusal);
                    match refusal {
                        Refusal::AccountAllocations => ErrorCode::ALLOCATION_QUOTA_REACHED,
                        _ => ErrorCode::INSUFFICIENT_CAPACITY,
                    }
                })?;
            }
        }
        let allocation = self.allocation(request)?;
        let lifetime = allocation.expires.duration_since(request.now).as_secs();
        let response = Draft::success(message)
            .with(&XorRelayedAddress::new(allocation.relayed, id))
            .with(&Lifetime::new(lifetime as u32))
            .with(&XorMappedAddress::new(client.address, id));
        if !message.has_attribute(AdditionalAddressFamily::TYPE) {
            return Ok(response);
        }
        // The client asked for an IPv6 address as well. It gets only the IPv4 one, with an error for the other.
        let unsupported = error_code(ErrorCode::ADDRESS_FAMILY_NOT_SUPPORTED);
        Ok(response.with(&AddressErrorCode::new(AddressFamily::IPV6, unsupported)))
    }

    fn parse_allocate<'a>(&self, request: &'a Request) -> Result<AllocateRequest<'a>, u16> {
        let message = request.message;
        let transport = optional::<RequestedTransport>(message)?.ok_or(ErrorCode::BAD_REQUEST)?;
        if transport.protocol() != RequestedTransport::UDP {
            return Err(ErrorCode::UNSUPPORTED_TRANSPORT_PROTOCOL);
        }
        let family = optional::<RequestedAddressFamily>(message)?.map(|attr| attr.family());
        if family.is_some() && message.has_attribute(AdditionalAddressFamily::TYPE) {
            return Err(ErrorCode::BAD_REQUEST);
        }
        let even_port = optional::<EvenPort>(message)?;
        // `requested` is the R bit, which asks to reserve the next port too. Reservations are not supported.
        let reserves = even_port.as_ref().is_some_and(EvenPort::requested);
        if reserves || message.has_attribute(ReservationToken::TYPE) {
            return Err(ErrorCode::INSUFFICIENT_CAPACITY);
        }
        let family = family.unwrap_or(AddressFamily::IPV4);
        let mut public = self.settings.public_addresses.iter();
        let public = public.find(|address| AddressFamily::from(*address) == family);
        let (_, account) = parse_username(&request.username).ok_or(ErrorCode::UNAUTHORIZED)?;
        let seconds = granted_lifetime(optional::<Lifetime>(message)?.map(|attr| attr.seconds()));
        Ok(AllocateRequest {
            id: message.transaction_id(),
            username: &request.username,
            account,
            public_address: *public.ok_or(ErrorCode::ADDRESS_FAMILY_NOT_SUPPORTED)?,
            needs_even_port: even_port.is_some(),
            expires: request.now + Duration::from_secs(seconds.into()),
        })
    }

    /// RFC 8656 §8.2.
    fn refresh(&mut self, request: &Request) -> Answer {
        let allocation = self.allocation(request)?;
        let family = optional::<RequestedAddressFamily>(request.message)?;
        if family.is_some_and(|attr| attr.family() != AddressFamily::from(&allocation.relayed)) {
            return Err(ErrorCode::PEER_ADDRESS_FAMILY_MISMATCH);
        }
        let seconds = match optional::<Lifetime>(request.message)?.map(|attr| attr.seconds()) {
            Some(0) => 0,
            wanted => granted_lifetime(wanted),
        };
        match seconds {
            0 => self.remove(request.client.id),
            _ => allocation.expires = request.now + Duration::from_secs(seconds.into()),
        }
        Ok(Draft::success(request.message).with(&Lifetime::new(seconds)))
    }

    /// RFC 8656 §12.2.
    fn bind_channel(&mut self, request: &Request) -> Answer {
        let peer = self.peers(request)?[0];
        let number = optional::<ChannelNumber>(request.message)?.map(|attr| attr.channel());
        let number = number.filter(|number| CHANNELS.contains(number));
        let number = number.ok_or(ErrorCode::BAD_REQUEST)?;
        if self.settings.is_service_port(peer) {
            self.counts.refuse(Refusal::Peer);
            return Err(ErrorCode::FORBIDDEN);
        }
        self.allocation(request)?.bind(number, peer, request.now)?;
        Ok(Draft::success(request.message))
    }

    /// The requesting client's allocation (RFC 8656 §5).
    fn allocation(&mut self, request: &Request) -> Result<&mut Allocation, u16> {
        match self.allocations.get_mut(&request.client.id) {
            None => Err(ErrorCode::ALLOCATION_MISMATCH),
            Some(own) if own.username != request.username => Err(ErrorCode::WRONG_CREDENTIALS),
            Some(own) => Ok(own),
        }
    }

    /// The peers that a request names: at least one, and all of them allowed.
    fn peers(&mut self, request: &Request) -> Result<Vec<SocketAddr>, u16> {
        let (message, own) = (request.message, self.allocation(request)?.relayed);
        let mut peers = Vec::new();
        for (_, raw) in message.iter_attributes() {
            if raw.get_type() != XorPeerAddress::TYPE {
                continue;
            }
            let peer = XorPeerAddress::from_raw(raw).map_err(|_| ErrorCode::BAD_REQUEST)?;
            let peer = peer.addr(message.transaction_id());
            if peer.is_ipv4() != own.is_ipv4() {
                return Err(ErrorCode::PEER_ADDRESS_FAMILY_MISMATCH);
            }
            if peers.len() == PEERS_MAX {
                return Err(ErrorCode::INSUFFICIENT_CAPACITY);
            }
            // The relay's own address is always allowed, so that two of its clients can call each other. Forwarding then admits
            // only the ports of allocations there.
            if peer.ip() != own.ip() && !(self.settings.allows_peer)(peer.ip()) {
                self.counts.refuse(Refusal::Peer);
                return Err(ErrorCode::FORBIDDEN);
            }
            peers.push(peer);
        }
        if peers.is_empty() {
            return Err(ErrorCode::BAD_REQUEST);
        }
        Ok(peers)
    }
}

/// The lifetime in seconds that a client gets for the one it asks for.
fn granted_lifetime(wanted: Option<u32>) -> u32 {
    wanted
        .unwrap_or(0)
        .clamp(*LIFETIMES.start(), *LIFETIMES.end())
}

/// An attribute that may be missing, but not malformed.
fn optional<'a, A: AttributeFromRaw<'a> + AttributeStaticType>(
    message: &'a Message<'a>,
) -> Result<Option<A>, u16> {
    match message.attribute::<A>() {
        Ok(attribute) => Ok(Some(attribute)),
        Err(StunParseError::MissingAttribute(_)) => Ok(None),
        Err(_) => Err(ErrorCode::BAD_REQUEST),
    }
}

/// The error response of RFC 8489 §6.3.1, if the request has attributes that must be understood and are not.
fn unknown_attributes(message: &Message) -> Option<Draft> {
    let kinds = message.iter_attributes().map(|(_, raw)| raw.get_type());
    let unknown: Vec<_> = kinds
        .filter(|kind| kind.comprehension_required() && !KNOWN_ATTRIBUTES.contains(kind))
        .collect();
    let error = || {
        Draft::error(message, ErrorCode::UNKNOWN_ATTRIBUTE).with(&UnknownAttributes::new(&unknown))
    };
    (!unknown.is_empty()).then(error)
}
