//! What others may know and do about one bound resource.

use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, AtomicI16, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, LazyLock, OnceLock};
use std::time::SystemTime;

use eider_storage::AccountId;
use eider_xmpp::jid::{BareJid, FullJid, Jid};
use eider_xmpp::payload::caps::Interests;
use eider_xmpp::stanza::{self, Stanza};
use parking_lot::Mutex;
use rustls::ProtocolVersion;
use tokio_util::sync::CancellationToken;

use crate::sessions::federation::{OutboundRoute, ToServer};
use crate::sessions::joined_rooms::Seats;
use crate::sessions::mailbox::Mailbox;
use crate::sessions::resends::Watch;
use crate::tasks::BackgroundTask;

/// Stored in place of a priority while a resource is not available.
const UNAVAILABLE: i16 = i16::MIN;

/// What administrators are shown of a session; counted by the session, read by whoever asks.
#[derive(Debug, Default)]
pub struct About {
    /// The SASL mechanism of the login.
    pub mechanism: Mutex<&'static str>,
    /// Version and cipher suite of TLS.
    pub tls: Mutex<Option<(ProtocolVersion, &'static str)>>,
    /// Stanzas read from the client.
    pub stanzas_in: AtomicU64,
    /// Stanzas written to the client.
    pub stanzas_out: AtomicU64,
    /// When anything was last read, in seconds after the session's start.
    pub read_at_seconds: AtomicU64,
    /// Unix seconds at which a session without a stream ends; 0 with one.
    pub waits_until: AtomicU64,
    /// Unix seconds at which it lost its last stream.
    pub waits_since: AtomicU64,
    /// Whether stream management is on.
    pub stream_management: AtomicBool,
    /// Whether its client may resume it.
    pub resumable: AtomicBool,
    /// Whether the client says it is inactive.
    pub inactive: AtomicBool,
}

/// What others may know and do about one bound resource.
pub struct SessionHandle {
    /// The bound full JID; of a visitor the address it speaks by, which may have no resource.
    pub full: Jid,
    /// Its account, as JIDs are compared.
    pub bare: BareJid,
    /// The account's number in storage; `None` for anonymous users.
    pub account: Option<AccountId>,
    /// Tells it from all other sessions, also those of other homes.
    pub key: u64,
    /// The way in.
    pub mailbox: Mailbox,
    /// When the resource was bound.
    pub since: SystemTime,
    /// The attribute by which stanzas are addressed to it. Made for the first that many get.
    to: OnceLock<Box<str>>,
    ended: OnceLock<CancellationToken>,
    /// For administrators.
    pub about: About,
    peer: Mutex<Option<IpAddr>>,
    weight: AtomicU32,
    priority: AtomicI16,
    carbons: AtomicBool,
    interested: AtomicBool,
    blocking_interest: AtomicBool,
    may_block: AtomicBool,
    is_recorded: AtomicBool,
    hides_avatar: AtomicBool,
    presence: Mutex<Option<Stanza>>,
    /// In order, each once. Most have none or a few.
    directed: Mutex<Vec<Jid>>,
    seats: Mutex<Seats>,
    bookmarks_seen: Mutex<Box<[(u64, u64)]>>,
    /// Counts changes of what is saved with it.
    version: AtomicU32,
    /// What its messages are compared with, because its client may send some again.
    pub resends: Mutex<Watch>,
    interests: Mutex<Option<Arc<Interests>>>,
    /// Shows presence again that there was no room for.
    pub shows_again: BackgroundTask,
    /// Sends the last items of what its client wants to hear of.
    pub last_items: BackgroundTask,
}

impl SessionHandle {
    /// A handle of a resource that is not available yet.
    pub fn new(
        full: FullJid,
        account: Option<AccountId>,
        peer: Option<IpAddr>,
        since: SystemTime,
        limit_bytes: usize,
    ) -> SessionHandle {
        SessionHandle::with(full.into(), account, peer, since, Mailbox::new(limit_bytes))
    }

    pub(super) fn with(
        full: Jid,
        account: Option<AccountId>,
        peer: Option<IpAddr>,
        since: SystemTime,
        mailbox: Mailbox,
    ) -> SessionHandle {
        // Each process counts from a place of its own, which is never 0.
        static NEXT_KEY: LazyLock<AtomicU64> = LazyLock::new(|| {
            let random = std::hash::BuildHasher::hash_one(&std::hash::RandomState::new(), 0);
            AtomicU64::new((random >> 1) + 1)
        });
        SessionHandle {
            bare: full.bare(),
            full,
            account,
            key: NEXT_KEY.fetch_add(1, Ordering::Relaxed),
            mailbox,
            since,
            to: OnceLock::new(),
            ended: OnceLock::new(),
            about: About::default(),
            peer: Mutex::new(peer),
            weight: AtomicU32::new(0),
            priority: AtomicI16::new(UNAVAILABLE),
            carbons: AtomicBool::new(false),
            interested: AtomicBool::new(false),
            blocking_interest: AtomicBool::new(false),
            may_block: AtomicBool::new(true),
            is_recorded: AtomicBool::new(false),
            hides_avatar: AtomicBool::new(false),
            presence: Mutex::new(None),
            directed: Mutex::default(),
            seats: Mutex::default(),
            bookmarks_seen: Mutex::default(),
            version: AtomicU32::new(0),
            interests: Mutex::new(None),
            resends: Mutex::default(),
            shows_again: BackgroundTask::default(),
            last_items: BackgroundTask::default(),
        }
    }

    /// Somebody of another server, who is reached by `way`.
    pub fn visitor(jid: Jid, way: Arc<dyn OutboundRoute>) -> SessionHandle {
        let mailbox = Mailbox::leading(Arc::new(ToServer {
            way,
            to: jid.clone(),
        }));
        SessionHandle::with(jid, None, None, crate::clock::now(), mailbox)
    }

    /// Who acts for an account or a host without being its client, and has no resource; what it is told goes that `way`.
    pub fn acting(
        who: &BareJid,
        account: Option<AccountId>,
        way: Arc<dyn OutboundRoute>,
    ) -> SessionHandle {
        let jid = who.to_jid();
        let mailbox = Mailbox::leading(Arc::new(ToServer {
            way,
            to: jid.clone(),
        }));
        SessionHandle::with(jid, account, None, crate::clock::now(), mailbox)
    }

    /// As a session of another home.
    pub(super) fn with_key(self, key: u64) -> SessionHandle {
        SessionHandle { key, ..self }
    }

    /// Another one whenever its presence, its flags, its rooms or whom it has shown itself to are.
    pub fn version(&self) -> u32 {
        self.version.load(Ordering::Acquire)
    }

    fn changed(&self) {
        self.version.fetch_add(1, Ordering::AcqRel);
    }

    /// Looks at the rooms that it is in; only sessions of a cluster note them.
    pub fn with_seats<R>(&self, look: impl FnOnce(&mut Seats) -> R) -> R {
        look(&mut self.seats.lock())
    }

    /// Whether this room is among them.
    pub fn is_seated(&self, room: &str) -> bool {
        self.seats.lock().has(room)
    }

    /// A room has let it in by this address, when its archive ended there.
    pub fn seat(&self, address: &Jid, position: i64) {
        self.add_directed(address.clone(), usize::MAX);
        let mut seats = self.seats.lock();
        if seats.take(address, position) {
            self.changed();
        }
    }

    /// ` to="…"` with its full JID.
    pub fn to(&self) -> &str {
        self.to
            .get_or_init(|| stanza::attribute("to", self.full.as_str()).into())
    }

    /// Cancelled once the session has ended and told its contacts. Made for the first who asks: few
    /// sessions ever have anyone wait for their end.
    pub fn ended(&self) -> &CancellationToken {
        self.ended.get_or_init(CancellationToken::new)
    }

    /// The priority of the last presence, or `None` while unavailable.
    pub fn priority(&self) -> Option<i8> {
        i8::try_from(self.priority.load(Ordering::Acquire)).ok()
    }

    /// Whether the resource takes messages for its account: available and not of negative priority.
    pub fn takes_messages(&self) -> bool {
        self.priority().is_some_and(|priority| priority >= 0)
    }

    /// The last broadcast presence.
    pub fn presence(&self) -> Option<Stanza> {
        self.presence.lock().clone()
    }

    /// Notes a broadcast presence; `None` for unavailable.
    pub fn set_presence(&self, presence: Option<(Stanza, i8)>) {
        let priority = presence
            .as_ref()
            .map_or(UNAVAILABLE, |(_, priority)| i16::from(*priority));
        *self.presence.lock() = presence.map(|(stanza, _)| stanza);
        self.priority.store(priority, Ordering::Release);
        self.changed();
    }

    /// Available from bind on, without any presence: on a host that has none.
    pub fn set_available(&self) {
        self.priority.store(0, Ordering::Release);
    }

    /// Whether its client is connected; else it waits for it.
    pub fn has_stream(&self) -> bool {
        self.about.waits_until.load(Ordering::Relaxed) == 0
    }

    /// Whether somebody may be looking at its client: it is connected, and does not say otherwise (XEP-0352).
    pub fn is_awake(&self) -> bool {
        self.has_stream() && !self.about.inactive.load(Ordering::Relaxed)
    }

    /// The weight of the traffic class that its stream is in.
    pub fn weight(&self) -> u32 {
        self.weight.load(Ordering::Relaxed)
    }

    /// It has a stream, of this weight.
    pub fn set_weight(&self, weight: u32) {
        self.weight.store(weight, Ordering::Relaxed);
    }

    /// XEP-0280: whether copies are wanted.
    pub fn carbons(&self) -> bool {
        self.carbons.load(Ordering::Acquire)
    }

    /// XEP-0280 §4, §5.
    pub fn set_carbons(&self, wanted: bool) {
        self.carbons.store(wanted, Ordering::Release);
        self.changed();
    }

    /// RFC 6121 §2.2: whether the resource asked for the roster and so gets pushes.
    pub fn interested(&self) -> bool {
        self.interested.load(Ordering::Acquire)
    }

    /// See [`SessionHandle::interested`].
    pub fn set_interested(&self) {
        self.interested.store(true, Ordering::Release);
        self.changed();
    }

    /// XEP-0191 §3.2: whether the resource asked for the block list and so gets pushes.
    pub fn blocking_interest(&self) -> bool {
        self.blocking_interest.load(Ordering::Acquire)
    }

    /// See [`SessionHandle::blocking_interest`].
    pub fn set_blocking_interest(&self) {
        self.blocking_interest.store(true, Ordering::Release);
        self.changed();
    }

    /// Whether the client itself put an empty `<photo/>` into its presence, which the server must not replace (XEP-0398 §4).
    pub fn hides_avatar(&self) -> bool {
        self.hides_avatar.load(Ordering::Acquire)
    }

    /// See [`SessionHandle::hides_avatar`].
    pub fn set_hides_avatar(&self, hides: bool) {
        self.hides_avatar.store(hides, Ordering::Release);
    }

    /// Fingerprints of the legacy bookmarks that the client last read or wrote (`xep/bookmarks.rs`).
    pub fn bookmarks_seen(&self) -> Vec<(u64, u64)> {
        self.bookmarks_seen.lock().to_vec()
    }

    /// See [`SessionHandle::bookmarks_seen`].
    pub fn set_bookmarks_seen(&self, fingerprints: Vec<(u64, u64)>) {
        *self.bookmarks_seen.lock() = fingerprints.into();
        self.changed();
    }

    /// Whether its account may have somebody on its block list: for rooms, whose messages pass no stages of recipients.
    pub fn may_block(&self) -> bool {
        self.may_block.load(Ordering::Acquire)
    }

    /// See [`SessionHandle::may_block`].
    pub fn set_may_block(&self, may_block: bool) {
        self.may_block.store(may_block, Ordering::Release);
    }

    /// Whether storage may have a record of it, because somebody elsewhere has seen it.
    pub fn is_recorded(&self) -> bool {
        self.is_recorded.load(Ordering::Acquire)
    }

    /// See [`SessionHandle::is_recorded`].
    pub fn set_recorded(&self) {
        self.is_recorded.store(true, Ordering::Release);
    }

    /// RFC 6121 §4.6: whom this resource has sent its presence to, beside its contacts.
    pub fn directed(&self) -> Vec<Jid> {
        self.directed.lock().clone()
    }

    /// Notes a directed presence; false where `max` others are noted already.
    pub fn add_directed(&self, to: Jid, max: usize) -> bool {
        let mut directed = self.directed.lock();
        let Err(place) = directed.binary_search(&to) else {
            return true;
        };
        if directed.len() >= max {
            return false;
        }
        if directed.is_empty() {
            directed.reserve_exact(1);
        }
        directed.insert(place, to);
        self.changed();
        true
    }

    /// A directed presence was taken back.
    pub fn remove_directed(&self, to: &Jid) {
        let mut directed = self.directed.lock();
        if let Ok(place) = directed.binary_search(to) {
            directed.remove(place);
        }
        let mut seats = self.seats.lock();
        seats.leave(to);
        self.changed();
    }

    /// Whether presence was sent to anyone beside the contacts.
    pub fn has_any_directed(&self) -> bool {
        !self.directed.lock().is_empty()
    }

    /// Whether the account of that bare JID, or a resource of it, was sent presence.
    pub fn has_directed(&self, bare: &str) -> bool {
        self.directed.lock().iter().any(|to| to.bare_str() == bare)
    }

    /// The account of that bare JID learns of the end in another way.
    pub fn remove_directed_account(&self, bare: &str) {
        self.directed.lock().retain(|to| to.bare_str() != bare);
        self.changed();
    }

    /// All of them are taken back.
    pub fn take_directed(&self) -> Vec<Jid> {
        self.with_seats(|seats| {
            *seats = Seats::default();
            self.changed();
        });
        std::mem::take(&mut *self.directed.lock())
    }

    /// XEP-0115: pubsub nodes that the client wants to hear of, as far as it is known.
    pub fn interests(&self) -> Option<Arc<Interests>> {
        self.interests.lock().clone()
    }

    /// Notes what the client wants to hear of; what it was before.
    pub fn set_interests(&self, interests: Option<Arc<Interests>>) -> Option<Arc<Interests>> {
        std::mem::replace(&mut self.interests.lock(), interests)
    }

    /// The address of the current stream's client, or of the last one.
    pub fn peer(&self) -> Option<IpAddr> {
        *self.peer.lock()
    }

    /// A resumed session has a new stream.
    pub fn set_peer(&self, peer: Option<IpAddr>) {
        *self.peer.lock() = peer;
    }
}
