//! The shared state of a session: what other tasks can read about a bound resource, and the mailbox through which they reach it.

use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, AtomicI16, AtomicI64, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, LazyLock, OnceLock};
use std::time::SystemTime;

use eider_base::tasks::BackgroundTask;
use eider_storage::{AccountId, Tombstone};
use eider_xmpp::jid::{BareJid, FullJid, Jid};
use eider_xmpp::payload::caps::Interests;
use eider_xmpp::stanza::{self, Stanza};
use parking_lot::Mutex;
use rustls::ProtocolVersion;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::sessions::federation::{OutboundRoute, ToServer};
use crate::sessions::inbox_wait::InboxWait;
use crate::sessions::joined_rooms::{Departures, Seat, Seats};
use crate::sessions::known_versions::KnownVersions;
use crate::sessions::mailbox::Mailbox;
use crate::sessions::privacy::PrivacyCell;
use crate::sessions::push_state::PushState;
use crate::sessions::resends::DuplicateCheck;

/// Stored in place of a priority while a resource is not available.
const UNAVAILABLE: i16 = i16::MIN;

/// Session details for administrators. The session updates them, and any task can read them.
#[derive(Debug, Default)]
pub struct SessionDetails {
    /// The SASL mechanism of the login.
    pub mechanism: Mutex<&'static str>,
    /// The id of the device password that the login used; 0 if it used none.
    pub device_password: AtomicI64,
    /// The TLS version and cipher suite.
    pub tls: Mutex<Option<(ProtocolVersion, &'static str)>>,
    /// Stanzas read from the client.
    pub stanzas_in: AtomicU64,
    /// Stanzas written to the client.
    pub stanzas_out: AtomicU64,
    /// When anything was last read, in seconds after the session's start.
    pub read_at_seconds: AtomicU64,
    /// When a disconnected session expires, in Unix seconds; 0 while it is connected.
    pub waits_until: AtomicU64,
    /// When the session was disconnected, in Unix seconds.
    pub waits_since: AtomicU64,
    pub stream_management: AtomicBool,
    pub resumable: AtomicBool,
    /// Whether the client has reported that it is inactive (XEP-0352).
    pub inactive: AtomicBool,
    pub inbox_wait: InboxWait,
}

/// A retraction (XEP-0424), and the tombstones that replace the retracted messages in the archives. `None` if the search for them
/// ended at its limit.
pub type Retracting = (Stanza, Option<Vec<Tombstone>>);

/// The part of a session that is shared with other tasks.
pub struct SessionHandle {
    /// The bound full JID. For a federated user it is the sender's address, which may have no resource.
    pub full: Jid,
    /// The account's normalised bare JID.
    pub bare: BareJid,
    /// The account's id in storage; `None` for anonymous users.
    pub account: Option<AccountId>,
    /// Identifies the session uniquely, also across members.
    pub key: u64,
    pub mailbox: Mailbox,
    /// When the resource was bound.
    pub since: SystemTime,
    /// The same by the monotonic clock. It is not set for a session that was restored, or has come from another member.
    pub bound_at: OnceLock<Instant>,
    /// The serialised `to` attribute, created for the first stanza that is shared by many recipients.
    to: OnceLock<Box<str>>,
    ended: OnceLock<CancellationToken>,
    pub about: SessionDetails,
    /// What push notifications need to know about the session.
    pub push: PushState,
    pub privacy: PrivacyCell,
    peer: Mutex<Option<IpAddr>>,
    weight: AtomicU32,
    priority: AtomicI16,
    carbons: AtomicBool,
    own_carbons: AtomicBool,
    follows_groups: AtomicBool,
    wants_roster_pushes: AtomicBool,
    wants_block_list_pushes: AtomicBool,
    may_block: AtomicBool,
    may_be_restricted: AtomicBool,
    is_recorded: AtomicBool,
    is_arriving: AtomicBool,
    hides_avatar: AtomicBool,
    fetches_owed: AtomicBool,
    presence: Mutex<Option<Stanza>>,
    /// The recipients of directed presence, sorted and unique. Most sessions have few or none.
    directed: Mutex<Vec<Jid>>,
    seats: Mutex<Seats>,
    departures: Mutex<Departures>,
    subscriptions_lock: OnceLock<Box<tokio::sync::Mutex<()>>>,
    bookmarks_seen: Mutex<Box<[(u64, u64)]>>,
    known_versions: Mutex<KnownVersions>,
    /// Counts changes to the state that is saved with the session.
    version: AtomicU32,
    /// The state of duplicate detection, for a client that may resend messages.
    pub resends: Mutex<DuplicateCheck>,
    /// The retraction that this session is sending, with its tombstones. The stanza waits while they are read from the database,
    /// and finds them here when it is routed again.
    pub retracting: Mutex<Option<Box<Retracting>>>,
    interests: Mutex<Option<Arc<Interests>>>,
    /// Resends presence that was dropped because the mailbox was full.
    pub presence_resend: BackgroundTask,
    /// Sends the last items of the pubsub nodes that the client is interested in.
    pub last_items: BackgroundTask,
    /// Resends the last items of the pubsub service after missed notifications.
    pub pubsub_resend: BackgroundTask,
}

impl SessionHandle {
    /// Creates the handle of a resource that is not available yet.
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
        // Each process starts at a random key, which is never 0.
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
            bound_at: OnceLock::new(),
            to: OnceLock::new(),
            ended: OnceLock::new(),
            about: SessionDetails::default(),
            push: PushState::default(),
            privacy: PrivacyCell::default(),
            peer: Mutex::new(peer),
            weight: AtomicU32::new(0),
            priority: AtomicI16::new(UNAVAILABLE),
            carbons: AtomicBool::new(false),
            own_carbons: AtomicBool::new(false),
            follows_groups: AtomicBool::new(false),
            wants_roster_pushes: AtomicBool::new(false),
            wants_block_list_pushes: AtomicBool::new(false),
            may_block: AtomicBool::new(true),
            may_be_restricted: AtomicBool::new(true),
            is_recorded: AtomicBool::new(false),
            is_arriving: AtomicBool::new(false),
            hides_avatar: AtomicBool::new(false),
            fetches_owed: AtomicBool::new(false),
            presence: Mutex::new(None),
            directed: Mutex::default(),
            seats: Mutex::default(),
            departures: Mutex::default(),
            subscriptions_lock: OnceLock::new(),
            bookmarks_seen: Mutex::default(),
            known_versions: Mutex::default(),
            version: AtomicU32::new(0),
            interests: Mutex::new(None),
            resends: Mutex::default(),
            retracting: Mutex::default(),
            presence_resend: BackgroundTask::default(),
            last_items: BackgroundTask::default(),
            pubsub_resend: BackgroundTask::default(),
        }
    }

    /// Creates a handle for a federated user. Stanzas for it are sent through `route`.
    pub fn visitor(jid: Jid, route: Arc<dyn OutboundRoute>) -> SessionHandle {
        let mailbox = Mailbox::forwarding(Arc::new(ToServer {
            route,
            to: jid.clone(),
        }));
        SessionHandle::with(jid, None, None, eider_base::clock::now(), mailbox)
    }

    /// Creates a handle without a resource for something that acts on behalf of an account or a host, but is not its client.
    /// Stanzas for it are sent through `route`.
    pub fn on_behalf_of(
        bare: &BareJid,
        account: Option<AccountId>,
        route: Arc<dyn OutboundRoute>,
    ) -> SessionHandle {
        let jid = bare.to_jid();
        let mailbox = Mailbox::forwarding(Arc::new(ToServer {
            route,
            to: jid.clone(),
        }));
        SessionHandle::with(jid, account, None, eider_base::clock::now(), mailbox)
    }

    /// Sets the key, for a handle that represents a session on another member.
    pub(super) fn with_key(self, key: u64) -> SessionHandle {
        SessionHandle { key, ..self }
    }

    /// A counter that changes with the session's presence, flags, rooms and directed presence.
    pub fn version(&self) -> u32 {
        self.version.load(Ordering::Acquire)
    }

    /// The id of the device password that the session's client has logged in with.
    pub fn device_password(&self) -> Option<i64> {
        Some(self.about.device_password.load(Ordering::SeqCst)).filter(|id| *id != 0)
    }

    /// Records which device password a new or resumed session has logged in with.
    pub fn set_device_password(&self, id: Option<i64>) {
        let (stored, id) = (&self.about.device_password, id.unwrap_or_default());
        if stored.swap(id, Ordering::SeqCst) != id {
            self.changed();
        }
    }

    /// Records that the state that is saved with the session has changed.
    pub fn changed(&self) {
        self.version.fetch_add(1, Ordering::AcqRel);
    }

    /// Calls `visit` with the rooms that the session has joined. They are recorded only in a cluster.
    pub fn with_seats<R>(&self, visit: impl FnOnce(&mut Seats) -> R) -> R {
        visit(&mut self.seats.lock())
    }

    /// Calls `visit` with the rooms that the client has asked to leave. They are recorded only in a cluster.
    pub fn with_departures<R>(&self, visit: impl FnOnce(&mut Departures) -> R) -> R {
        visit(&mut self.departures.lock())
    }

    /// Whether the room of this [`Seat`] should send its traffic to the session. A joined room always should. A subscribed room
    /// (MUC/Sub) should only if the session receives messages, and is connected or cannot catch up from the room's archive later.
    pub fn needs(&self, seat: &Seat) -> bool {
        seat.subscription.is_none_or(|subscribed| {
            self.takes_messages() && (self.has_stream() || !subscribed.is_replayable)
        })
    }

    /// The lock under which the session's room subscriptions are updated and reported, so that rooms get the reports in order.
    pub fn subscriptions_lock(&self) -> &tokio::sync::Mutex<()> {
        self.subscriptions_lock.get_or_init(Box::default).as_ref()
    }

    /// Whether the session has joined this room.
    pub fn is_seated(&self, room: &str) -> bool {
        self.seats.lock().has(room)
    }

    /// Records that the session has joined a room as `address`, when the room's archive ended at `position`.
    pub fn seat(&self, address: &Jid, position: i64) {
        self.add_directed(address.clone(), usize::MAX);
        let mut seats = self.seats.lock();
        if seats.take(address, position) {
            self.changed();
        }
    }

    /// The serialised attribute ` to="…"` with the session's full JID.
    pub fn to(&self) -> &str {
        self.to
            .get_or_init(|| stanza::attribute("to", self.full.as_str()).into())
    }

    /// Cancelled when the session has ended and its contacts have been notified. The token is created on first use, because few
    /// sessions are ever waited for.
    pub fn ended(&self) -> &CancellationToken {
        self.ended.get_or_init(CancellationToken::new)
    }

    /// The priority of the last presence, or `None` while unavailable.
    pub fn priority(&self) -> Option<i8> {
        i8::try_from(self.priority.load(Ordering::Acquire)).ok()
    }

    /// Whether the resource receives messages for its account: it is available and its priority is not negative.
    pub fn takes_messages(&self) -> bool {
        self.priority().is_some_and(|priority| priority >= 0)
    }

    /// The last broadcast presence.
    pub fn presence(&self) -> Option<Stanza> {
        self.presence.lock().clone()
    }

    /// Records a broadcast presence and its priority; `None` means unavailable.
    pub fn set_presence(&self, presence: Option<(Stanza, i8)>) {
        let priority = presence
            .as_ref()
            .map_or(UNAVAILABLE, |(_, priority)| i16::from(*priority));
        *self.presence.lock() = presence.map(|(stanza, _)| stanza);
        self.priority.store(priority, Ordering::Release);
        self.changed();
    }

    /// Makes the resource available without any presence, for a host on which presence is disabled.
    pub fn set_available(&self) {
        self.priority.store(0, Ordering::Release);
    }

    /// Whether the client is connected. If not, the session is waiting to be resumed.
    pub fn has_stream(&self) -> bool {
        self.about.waits_until.load(Ordering::Relaxed) == 0
    }

    /// Whether the session is resumable and its device has push notifications. When disconnected, such a session *hibernates*: it
    /// waits much longer for its client.
    pub fn can_hibernate(&self) -> bool {
        self.push.resume_seconds() > 0 && self.about.resumable.load(Ordering::Relaxed)
    }

    /// Whether the client is connected and has not reported that it is inactive (XEP-0352).
    pub fn is_awake(&self) -> bool {
        self.has_stream() && !self.about.inactive.load(Ordering::Relaxed)
    }

    /// The weight of the session's traffic class. Under overload, messages with a higher weight are stored first.
    pub fn weight(&self) -> u32 {
        self.weight.load(Ordering::Relaxed)
    }

    /// Sets the weight, when the session gets a stream or its traffic class changes.
    pub fn set_weight(&self, weight: u32) {
        self.weight.store(weight, Ordering::Relaxed);
    }

    /// XEP-0280: whether the client has enabled carbons.
    pub fn carbons(&self) -> bool {
        self.carbons.load(Ordering::Acquire)
    }

    /// Whether its carbons include the archived messages that it sends itself.
    pub fn own_carbons(&self) -> bool {
        self.own_carbons.load(Ordering::Acquire)
    }

    /// This is not saved with the session. A client without the copy finds the stanza-id in the archive.
    pub fn set_own_carbons(&self, wanted: bool) {
        self.own_carbons.store(wanted, Ordering::Release);
    }

    /// Whether the client has requested the conversation list with all groups, and so gets reports about its changes.
    pub fn follows_groups(&self) -> bool {
        self.follows_groups.load(Ordering::Acquire)
    }

    /// This is not saved with the session. Each request for that list sets it again.
    pub fn set_follows_groups(&self) {
        self.follows_groups.store(true, Ordering::Release);
    }

    /// Enables or disables carbons (XEP-0280 §4, §5).
    pub fn set_carbons(&self, wanted: bool) {
        self.carbons.store(wanted, Ordering::Release);
        self.changed();
    }

    /// RFC 6121 §2.2: whether the resource asked for the roster and so gets pushes.
    pub fn interested(&self) -> bool {
        self.wants_roster_pushes.load(Ordering::Acquire)
    }

    pub fn set_interested(&self) {
        self.wants_roster_pushes.store(true, Ordering::Release);
        self.changed();
    }

    /// XEP-0191 §3.2: whether the resource asked for the block list and so gets pushes.
    pub fn blocking_interest(&self) -> bool {
        self.wants_block_list_pushes.load(Ordering::Acquire)
    }

    pub fn set_blocking_interest(&self) {
        self.wants_block_list_pushes.store(true, Ordering::Release);
        self.changed();
    }

    /// The rooms without an archive here for which the session's device shows a notification, each after the device's id.
    pub fn notified_rooms(&self) -> Vec<(i64, String)> {
        self.push.notified_rooms.lock().clone()
    }

    pub fn change_notified_rooms(&self, change: impl FnOnce(&mut Vec<(i64, String)>)) {
        let mut rooms = self.push.notified_rooms.lock();
        let before = rooms.clone();
        change(&mut rooms);
        if *rooms != before {
            self.changed();
        }
    }

    pub fn known_versions(&self) -> KnownVersions {
        *self.known_versions.lock()
    }

    pub fn change_known_versions(&self, change: impl FnOnce(&mut KnownVersions)) {
        change(&mut self.known_versions.lock());
        self.changed();
    }

    /// Whether the client itself put an empty `<photo/>` into its presence, which the server must not replace (XEP-0398 §4).
    pub fn hides_avatar(&self) -> bool {
        self.hides_avatar.load(Ordering::Acquire)
    }

    pub fn set_hides_avatar(&self, hides: bool) {
        self.hides_avatar.store(hides, Ordering::Release);
    }

    /// Whether the client used Bind 2, and is therefore expected to fetch its offline messages from the archive (XEP-0386 §3.2).
    pub fn fetches_owed(&self) -> bool {
        self.fetches_owed.load(Ordering::Acquire)
    }

    pub fn set_fetches_owed(&self, fetches: bool) {
        self.fetches_owed.store(fetches, Ordering::Release);
    }

    /// Fingerprints of the legacy bookmarks that the client last read or wrote: for each, a hash of its room and one of its
    /// content. A client writes its whole list, so they show which bookmarks it has changed (`xep/src/bookmarks.rs`).
    pub fn bookmarks_seen(&self) -> Vec<(u64, u64)> {
        self.bookmarks_seen.lock().to_vec()
    }

    /// Records the fingerprints of the legacy bookmarks that the client has just read or written.
    pub fn set_bookmarks_seen(&self, fingerprints: Vec<(u64, u64)>) {
        *self.bookmarks_seen.lock() = fingerprints.into();
        self.changed();
    }

    /// Whether the account's block list may have entries. Rooms check this, because their messages bypass the recipient's rules
    /// in the pipeline.
    pub fn may_block(&self) -> bool {
        self.may_block.load(Ordering::Acquire)
    }

    pub fn set_may_block(&self, may_block: bool) {
        self.may_block.store(may_block, Ordering::Release);
    }

    /// False only if the account is known to be trusted, which exempts it from the spam limits on non-contacts, and to have no
    /// contact policy that limits whom it can talk to. Those checks can then be skipped.
    pub fn may_be_restricted(&self) -> bool {
        self.may_be_restricted.load(Ordering::Acquire)
    }

    pub fn set_may_be_restricted(&self, may_be: bool) {
        self.may_be_restricted.store(may_be, Ordering::Release);
    }

    /// Whether storage may have a session record for this session (`presence/records.rs`).
    pub fn is_recorded(&self) -> bool {
        self.is_recorded.load(Ordering::Acquire)
    }

    pub fn set_recorded(&self) {
        self.is_recorded.store(true, Ordering::Release);
    }

    /// Whether the session's initial presence is waiting until its session record is stored.
    pub fn is_arriving(&self) -> bool {
        self.is_arriving.load(Ordering::Acquire)
    }

    pub fn set_arriving(&self, is_arriving: bool) {
        self.is_arriving.store(is_arriving, Ordering::Release);
    }

    /// RFC 6121 §4.6: the recipients of this resource's directed presence.
    pub fn directed(&self) -> Vec<Jid> {
        self.directed.lock().clone()
    }

    /// Records a recipient of directed presence. Returns false if there are already `max` others.
    pub fn add_directed(&self, to: Jid, max: usize) -> bool {
        let mut directed = self.directed.lock();
        let Err(index) = directed.binary_search(&to) else {
            return true;
        };
        if directed.len() >= max {
            return false;
        }
        if directed.is_empty() {
            directed.reserve_exact(1);
        }
        directed.insert(index, to);
        self.changed();
        true
    }

    /// Removes a recipient of directed presence, and leaves the room if it is one.
    pub fn remove_directed(&self, to: &Jid) {
        let mut directed = self.directed.lock();
        if let Ok(index) = directed.binary_search(to) {
            directed.remove(index);
        }
        let mut seats = self.seats.lock();
        seats.leave(to);
        self.changed();
    }

    pub fn has_any_directed(&self) -> bool {
        !self.directed.lock().is_empty()
    }

    /// Whether directed presence was sent to this bare JID or one of its resources.
    pub fn has_directed(&self, bare: &str) -> bool {
        self.directed.lock().iter().any(|to| to.bare_str() == bare)
    }

    /// Removes all recipients with this bare JID, because they learn of the session's end in another way.
    pub fn remove_directed_account(&self, bare: &str) {
        self.directed.lock().retain(|to| to.bare_str() != bare);
        self.changed();
    }

    /// Removes and returns all recipients of directed presence, and forgets the joined rooms. Subscriptions to rooms (MUC/Sub)
    /// stay.
    pub fn take_directed(&self) -> Vec<Jid> {
        self.with_seats(|seats| {
            seats.0.retain(|seat| seat.subscription.is_some());
            self.changed();
        });
        std::mem::take(&mut *self.directed.lock())
    }

    /// XEP-0115: the pubsub nodes for which the client wants notifications, if they are known.
    pub fn interests(&self) -> Option<Arc<Interests>> {
        self.interests.lock().clone()
    }

    /// Replaces the client's pubsub interests, and returns the previous ones.
    pub fn set_interests(&self, interests: Option<Arc<Interests>>) -> Option<Arc<Interests>> {
        std::mem::replace(&mut self.interests.lock(), interests)
    }

    /// The address of the current stream's client, or of the last one.
    pub fn peer(&self) -> Option<IpAddr> {
        *self.peer.lock()
    }

    /// Records the client's address after a resumption.
    pub fn set_peer(&self, peer: Option<IpAddr>) {
        *self.peer.lock() = peer;
    }
}
