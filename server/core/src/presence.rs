//! RFC 6121 §4: the presence of local sessions, from initial presence to the end of the session.
//!
//! A resource's presence is changed, and read for sending to others, under the lock of its account's entry in `sessions/`. A
//! recipient therefore gets a resource's presence stanzas in order.
//!
//! A session is *available* if it has a `priority()`, and *shown* if it has a `presence()`. Only on a host without presence can
//! it be available but not shown. It is *hiding* if it is invisible, appears offline, or hides through its active privacy list. A
//! contact's `state.from()` means that the contact is subscribed to the account's presence.

mod backlog;
mod blocked;
mod broadcast;
mod cross_member;
mod directed;
mod extensions;
mod inbound;
mod invited;
mod last_activity;
mod lost_requests;
mod preload;
mod privacy;
mod recent;
mod records;
mod resync;
pub(crate) mod rules;
mod shared_groups;
mod sleeping;
mod subscriptions;

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};

use backlog::Backlog;
use eider_base::errors::storage_error;
use eider_base::metrics::Metrics;
use eider_base::tasks;
use eider_config::{Config, ConfigWatch, Feature};
use eider_storage::{AccountId, LastActivity, Storage};
use eider_xmpp::element::Element;
use eider_xmpp::error::{ErrorType, StanzaCondition, StanzaError};
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::ns;
use eider_xmpp::payload::vcard;
use eider_xmpp::stanza::{Child, Fragment, PresenceType, Stanza};
pub use extensions::{
    InvitableRoom, PresenceStamp, PresenceWatcher, RoomChange, RoomOrder, RoomPresence,
};
use futures_util::future::{BoxFuture, join_all};
use last_activity::LastActivities;
use lost_requests::Repeated;
use recent::Recent;
use records::Records;
use resync::Outages;
pub use subscriptions::{Effects, roster_limits, roster_push};

use crate::account::cache::{AccountCache, CachedAccount, MaybeAccount};
use crate::account::reach::PrivacyList;
use crate::destination::Destination;
use crate::messages::federation::RemoteDomains;
use crate::peers::messages;
use crate::push::Push;
use crate::roster::Rosters;
use crate::roster::contacts::Contacts;
use crate::roster::subscription::Request;
use crate::sessions::mailbox::Delivery;
use crate::sessions::{SessionHandle, Sessions};
use crate::spec::Component;

/// How many of its rooms an unavailable session leaves concurrently.
const ROOMS_LEFT_AT_ONCE: usize = 16;

/// Handles presence and subscription stanzas, and notifies rooms and [`PresenceWatcher`]s of changes.
pub struct Presence {
    /// Sends push notifications. Other modules also reach the service through this field.
    pub push: Arc<Push>,
    pub(crate) config: ConfigWatch,
    sessions: Arc<Sessions>,
    cache: Arc<AccountCache>,
    pub(crate) rosters: Arc<Rosters>,
    storage: Arc<dyn Storage>,
    metrics: Arc<Metrics>,
    remote_domains: Arc<RemoteDomains>,
    last_activities: LastActivities,
    /// Presence that waits until a roster or a block list can be read from the database.
    backlog: Backlog,
    /// The remote servers with which presence may have been lost, and must be resynchronised.
    outages: Outages,
    /// The sessions whose presence has changed recently. It is sent again if another cluster member fails.
    recent: Recent,
    repeated: Repeated,
    /// Tracks the session records that must be written or read.
    records: Records,
    watchers: OnceLock<Vec<Arc<dyn PresenceWatcher>>>,
    /// Adds the avatar's hash to a presence.
    stamp: OnceLock<Arc<dyn PresenceStamp>>,
    rooms: OnceLock<Arc<dyn RoomPresence>>,
}

/// The data that decides who sees an account's presence: its cached block list, and its contacts.
#[derive(Default)]
struct AccountData {
    cache: MaybeAccount,
    contacts: Contacts,
}

impl AccountData {
    fn blocks(&self, jid: &Jid) -> bool {
        refuses(self.cache.as_deref(), jid)
    }
}

impl Presence {
    pub fn new(
        config: ConfigWatch,
        sessions: Arc<Sessions>,
        cache: Arc<AccountCache>,
        rosters: Arc<Rosters>,
        storage: Arc<dyn Storage>,
        metrics: Arc<Metrics>,
        remote_domains: Arc<RemoteDomains>,
    ) -> Presence {
        Presence {
            push: Push::new(
                &config,
                &storage,
                &sessions,
                &cache,
                &rosters,
                &remote_domains,
                &metrics,
            ),
            config,
            sessions,
            cache,
            rosters,
            last_activities: LastActivities::new(storage.clone()),
            storage,
            metrics,
            remote_domains,
            backlog: Backlog::default(),
            outages: Outages::default(),
            recent: Recent::default(),
            repeated: Repeated::default(),
            records: Records::default(),
            watchers: OnceLock::new(),
            stamp: OnceLock::new(),
            rooms: OnceLock::new(),
        }
    }

    /// Registers the extensions and the handler of presence for rooms. Call it once, before any session is served.
    pub fn extend(
        &self,
        watchers: Vec<Arc<dyn PresenceWatcher>>,
        stamp: Arc<dyn PresenceStamp>,
        rooms: Arc<dyn RoomPresence>,
    ) {
        let set = self.watchers.set(watchers).is_ok() && self.stamp.set(stamp).is_ok();
        assert!(set && self.rooms.set(rooms).is_ok(), "set once");
    }

    /// Writes session records, follows shared groups, and resends lost or deferred presence, for as long as it is polled.
    pub fn run_background_work(self: Arc<Self>) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            tokio::join!(
                self.write_records(),
                self.resync_after_outages(),
                self.follow_groups(),
                self.retry_backlog()
            );
        })
    }

    /// Makes the loaded rooms of all members drop the affiliations of a removed account, or of an erased host's domain.
    pub(crate) async fn end_affiliations(&self, removed: &BareJid) {
        if let Some(rooms) = self.rooms.get() {
            rooms.account_gone(removed).await;
        }
    }

    /// Destroys or changes a room, if the room service is running.
    pub(crate) async fn order_room(&self, room: &BareJid, order: RoomOrder) {
        if let Some(rooms) = self.rooms.get() {
            rooms.order(room, order).await;
        }
    }

    fn room_of(&self, to: &Jid) -> Option<&Arc<dyn RoomPresence>> {
        self.rooms.get().filter(|_| self.is_room(to))
    }

    pub fn is_room(&self, jid: &Jid) -> bool {
        let config = self.config.borrow();
        let destination = Destination::of(&config, jid);
        matches!(destination, Destination::Component(Component::Rooms, _))
    }

    fn watchers(&self) -> &[Arc<dyn PresenceWatcher>] {
        self.watchers.get().map_or(&[], Vec::as_slice)
    }

    /// Handles a presence from a local session, and strips elements that only a host may set. `destination` classifies its `to`.
    ///
    /// # Errors
    /// Returns the error for the stanza's sender.
    pub async fn sent(
        self: &Arc<Self>,
        config: &Arc<Config>,
        from: &Arc<SessionHandle>,
        stanza: &Stanza,
        destination: Option<Destination<'_>>,
    ) -> Result<(), StanzaError> {
        let kind = stanza.presence_type();
        let kind = kind.map_err(|_| StanzaError::new(StanzaCondition::BadRequest))?;
        if stanza.bad_to() {
            return Err(StanzaError::new(StanzaCondition::JidMalformed));
        }
        let host = config.host(from.bare.domain());
        if !host.is_some_and(|host| host.has(Feature::Presence)) {
            return Err(StanzaError::new(StanzaCondition::ServiceUnavailable));
        }
        if !from.privacy.is_loaded() && kind != PresenceType::Unavailable {
            let loaded = Box::pin(self.load_privacy(from)).await;
            loaded.map_err(|error| storage_error(&error))?;
        }
        // A failed lookup must not keep a client from leaving a room.
        let sender = if stanza.has("nick", ns::NICK) {
            self.cache.load(&from.bare).await.ok().flatten()
        } else {
            None
        };
        let forged = |child: &Child<'_>| {
            forged_delay(config, child)
                || sender.as_ref().is_some_and(|own| own.is_other_nick(child))
        };
        let stanza = &stanza.rewrite().strip(&forged).build();
        match (stanza.to().zip(destination), request_of(kind)) {
            (Some((to, destination)), Some(request)) => {
                let to = to.bare();
                self.request(config, from, stanza, request, to, destination)
                    .await
            }
            (Some((to, destination)), None) => {
                self.directed(config, from, stanza, kind, to, destination)
                    .await
            }
            (None, Some(_)) => Err(StanzaError::new(StanzaCondition::BadRequest)),
            (None, None) if kind == PresenceType::Available => {
                self.handle_available(config, from, stanza).await
            }
            (None, None) => {
                if kind == PresenceType::Unavailable {
                    self.handle_unavailable(from, stanza).await;
                }
                Ok(())
            }
        }
    }

    /// RFC 6121 §4.2.2 and §4.4.2: broadcasts available presence.
    async fn handle_available(
        self: &Arc<Self>,
        config: &Config,
        from: &Arc<SessionHandle>,
        stanza: &Stanza,
    ) -> Result<(), StanzaError> {
        let priority = priority(stanza)?;
        // Initial presence needs the roster at once. It is read first, so that a failure leaves nothing half done.
        let preloaded = match from.priority() {
            None => self
                .load_account(&from.bare)
                .await
                .map_err(|e| storage_error(&e))?,
            Some(_) => AccountData::default(),
        };
        // Remember if the client says that it has no avatar, so that `announce_again` does not announce one for it.
        let update = stanza.child("x", ns::VCARD_UPDATE);
        from.set_hides_avatar(vcard::parse_update(update.as_ref()) == vcard::Update::NoPhoto);
        let stamped = self.stamped(config, from, stanza).await;
        let stamped = with_caps(from, stamped.rewrite().no_to().build());
        // Initial presence waits until its session record is stored, if it needs one. `record_arrival` then marks the session as
        // arriving, so that the record is written although the presence is not set yet. The mark is cleared once it is set.
        let has_record = from.priority().is_none() && self.record_arrival(from, &preloaded).await;
        let is_initial = self.sessions.with(from.bare.as_str(), |_| {
            let is_initial = from.priority().is_none();
            from.set_presence(Some((stamped.clone(), priority)));
            is_initial
        });
        from.set_arriving(false);
        self.sessions.hooks.presence(&from.full, &stamped);
        // Remember the change, to send it again if a contact's cluster member fails.
        self.note_change(from);
        // Read the roster again. A contact that was approved meanwhile has either been sent the new presence, or is in this copy.
        let own = self.load_account(&from.bare).await;
        self.send_to_own_resources(from, &stamped);
        match &own {
            Ok(own) => self.broadcast(own, &from.privacy, &stamped, None).await,
            Err(_) => self.backlog.defer(from),
        }
        if is_initial {
            let own = own.unwrap_or(preloaded);
            let mut subscribers = own.contacts.iter().filter(|contact| contact.state.from());
            // If no record was stored above, write one in the background if a contact could still see the session as available
            // after a crash of this process. That is a subscriber on a remote domain, or in a cluster any contact.
            let may_be_seen = self.sessions.peers.is_member()
                || subscribers.any(|contact| config.host(contact.jid.domain()).is_none());
            if may_be_seen && !has_record {
                self.records.note(from);
            }
            self.send_initial_presences(from, &own).await;
            self.send_requests(from, own.cache.as_deref()).await;
            self.repeat_at_login(from, &own);
        }
        for watcher in self.watchers() {
            watcher.available(from, &stamped, is_initial);
        }
        Ok(())
    }

    /// Prepares an available presence for others, by setting `from` and adding the avatar's hash. A presence with a `to` is
    /// for a stranger, who gets only the hash of a public avatar.
    async fn stamped(&self, config: &Config, from: &SessionHandle, stanza: &Stanza) -> Stanza {
        let stanza = stanza.rewrite().from(from.full.clone()).build();
        let host = config.host(from.bare.domain());
        match (from.account, self.stamp.get()) {
            (Some(account), Some(stamp)) if host.is_some_and(|h| h.has(Feature::Vcard)) => {
                stamp.stamp(account, &stanza).await
            }
            _ => stanza,
        }
    }

    /// Resends the presence of an account's sessions with the hash of its new avatar.
    pub async fn announce_again(&self, account: &BareJid) {
        let config = self.config.borrow().clone();
        for session in self.sessions.of(account.as_str()) {
            let Some((previous, priority)) = session.presence().zip(session.priority()) else {
                continue;
            };
            if session.hides_avatar() {
                continue;
            }
            let without_hash = previous
                .rewrite()
                .strip(&|child| child.is("x", ns::VCARD_UPDATE))
                .build();
            let stamped = self.stamped(&config, &session, &without_hash).await;
            let has_changed = self.sessions.with(account.as_str(), |_| {
                let has_changed =
                    session.presence().as_ref() == Some(&previous) && stamped != previous;
                if has_changed {
                    session.set_presence(Some((stamped.clone(), priority)));
                }
                has_changed
            });
            if has_changed {
                self.send_to_own_resources(&session, &stamped);
                match self.load_account(account).await {
                    Ok(own) => {
                        // With `Some(&session)`, the broadcast stops as soon as the client has sent a newer presence.
                        self.broadcast(&own, &session.privacy, &stamped, Some(&session))
                            .await
                    }
                    Err(_) => self.backlog.defer(&session),
                }
            }
        }
    }

    /// RFC 6121 §4.5.2: handles unavailable presence that the client has sent.
    async fn handle_unavailable(&self, from: &Arc<SessionHandle>, stanza: &Stanza) {
        let stamped = stanza.rewrite().from(from.full.clone()).no_to().build();
        let addressed = stamped.rewrite().to(from.full.clone()).build();
        send_as_answer(from, addressed);
        self.set_unavailable(from, &stamped).await;
    }

    /// Sends unavailable presence to everyone who saw a session that has ended (RFC 6121 §4.5.2).
    pub async fn ended(&self, handle: &Arc<SessionHandle>) {
        self.set_unavailable(handle, &unavailable_of(&handle.full.clone()))
            .await;
    }

    /// Marks a session as unavailable, and notifies everyone who saw it. `stanza` is the unavailable presence, without `to`. If
    /// no other session is visible, this is also recorded as the account's last activity (XEP-0012).
    async fn set_unavailable(&self, from: &Arc<SessionHandle>, stanza: &Stanza) {
        let (was_shown, was_available, is_last) = self.sessions.with(from.bare.as_str(), |entry| {
            let was_available = from.priority().is_some();
            let was_shown = from.presence().is_some();
            from.set_presence(None);
            let has_other_visible = entry.is_some_and(|entry| {
                let mut sessions = entry.sessions.iter();
                sessions.any(|other| {
                    other.key != from.key && other.priority().is_some() && !other.is_hiding()
                })
            });
            (was_shown, was_available, !has_other_visible)
        });
        let status = stanza.child("status", ns::CLIENT);
        let status = status.map(|status| status.text()).unwrap_or_default();
        // A status text is recorded even if the client was already unavailable, for example when it disconnects.
        if is_last
            && !from.is_hiding()
            && (was_available || !status.is_empty())
            && let Some(account) = from.account
        {
            self.last_activities.note(account, status);
        }
        if was_shown || from.has_any_directed() {
            self.send_unavailable(from, stanza, was_shown).await;
        }
        if from.is_recorded() {
            self.records.note(from);
        }
    }

    /// Rediscovers the client's pubsub interests (XEP-0163 §4.3) after it resumes a session from before a restart or failover.
    pub fn resumed(&self, handle: &Arc<SessionHandle>) {
        if let Some(presence) = handle.presence().filter(|_| handle.interests().is_none()) {
            for watcher in self.watchers() {
                watcher.available(handle, &presence, false);
            }
        }
    }

    /// Notifies rooms on other members, which cannot see the session, that its client is inactive (XEP-0352) or disconnected.
    pub fn asleep(&self, client: &Arc<SessionHandle>) {
        let seats = client.with_seats(|seats| seats.0.clone());
        for seat in seats.iter().filter(|seat| seat.subscription.is_none()) {
            // `Awake` reports both changes. The session's description says which one it is.
            let asleep = || messages::Awake {
                who: self.sessions.describe(client),
                room: seat.address.bare(),
            };
            self.ask_remote_home(&seat.address, asleep);
        }
    }

    /// Makes rooms send what they held back, because a client is active (XEP-0352) or connected again.
    pub fn awake(&self, client: &Arc<SessionHandle>) {
        let directed = client.directed();
        let rooms = directed.iter().filter(|to| self.room_of(to).is_some());
        let rooms: BTreeSet<BareJid> = rooms.map(Jid::bare).collect();
        if let Some(service) = self.rooms.get().filter(|_| !rooms.is_empty()) {
            let (service, client) = (service.clone(), client.clone());
            tasks::spawn(async move {
                for room in &rooms {
                    service.awake(&client, room).await;
                }
            });
        }
    }

    async fn send_unavailable(&self, from: &Arc<SessionHandle>, stanza: &Stanza, was_shown: bool) {
        // Ignore the current configuration: everyone who saw the session must learn that it is unavailable.
        let own = self.load_stored_account(&from.bare).await;
        if own.is_err() && was_shown {
            self.backlog.defer(from);
        }
        let own = own.unwrap_or_default();
        if was_shown {
            self.note_change(from);
            self.sessions.hooks.presence(&from.full, stanza);
            self.send_to_own_resources(from, stanza);
            self.broadcast(&own, &from.privacy, stanza, None).await;
        }
        let mut rooms = Vec::new();
        for to in from.take_directed() {
            // Recipients of directed presence are notified too, unless the broadcast has covered them or they are blocked. A room
            // is notified even if it is blocked, so that the session leaves it.
            let got_broadcast =
                was_shown && own.contacts.state(to.bare_str()).from() && from.shows_to(&to);
            if !got_broadcast && self.is_room(&to) {
                rooms.push(to);
            } else if !got_broadcast && !own.blocks(&to) {
                self.deliver(&to, stanza).await;
            }
        }
        // A room answers only when it has stored its occupants, and rooms that do so together share a statement.
        for batch in rooms.chunks(ROOMS_LEFT_AT_ONCE) {
            let mut leaving = Vec::new();
            for room in batch {
                leaving.push(Box::pin(self.deliver(room, stanza)));
            }
            join_all(leaving).await;
        }
        for watcher in self.watchers() {
            watcher.unavailable(from);
        }
    }

    /// Loads an account and its contacts. Anonymous users and hosts without rosters have no contacts.
    async fn load_account(&self, account: &BareJid) -> Result<AccountData, eider_storage::Error> {
        let cache = self.cache.load(account).await?;
        let contacts = match &cache {
            Some(cache) if self.has_rosters(account) => self.rosters.contacts(cache.id).await?,
            _ => Contacts::default(),
        };
        Ok(AccountData { cache, contacts })
    }

    /// Like [`Presence::load_account`], but loads the contacts even if the host has disabled rosters or was removed.
    async fn load_stored_account(
        &self,
        account: &BareJid,
    ) -> Result<AccountData, eider_storage::Error> {
        let cache = self.cache.load(account).await?;
        let contacts = match &cache {
            Some(cache) => self.rosters.contacts(cache.id).await?,
            None => Contacts::default(),
        };
        Ok(AccountData { cache, contacts })
    }

    fn has_rosters(&self, account: &BareJid) -> bool {
        let config = self.config.borrow();
        let host = config.host(account.domain());
        host.is_some_and(|host| host.has(Feature::Roster))
    }

    /// The contacts of a local account. Empty if the account does not exist.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn contacts(&self, account: &BareJid) -> Result<Contacts, eider_storage::Error> {
        Ok(self.load_account(account).await?.contacts)
    }

    /// XEP-0012: when an account was last available, and its last status text.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn last_activity(
        &self,
        account: AccountId,
    ) -> Result<Option<LastActivity>, eider_storage::Error> {
        if let Some(last) = self.last_activities.waiting(account) {
            return Ok(Some(last));
        }
        let record = self.storage.account_by_id(account).await?;
        Ok(record.and_then(|record| record.last_activity))
    }

    /// Whether `viewer` may see the presence of `owner`: it is the same account, is subscribed, or was sent directed presence.
    /// `None` if the roster is not in memory; [`Presence::contacts`] loads it.
    pub fn may_see(&self, owner: &BareJid, viewer: &BareJid) -> Option<bool> {
        if owner == viewer {
            return Some(true);
        }
        let has_directed = self.sessions.with(owner.as_str(), |entry| {
            entry.is_some_and(|entry| {
                let mut sessions = entry.sessions.iter();
                sessions.any(|handle| handle.has_directed(viewer.as_str()))
            })
        });
        if has_directed {
            return Some(true);
        }
        let Some(cache) = self.cache.cached(owner.as_str())? else {
            return Some(false);
        };
        let contacts = self.rosters.cached_contacts(cache.id)?;
        Some(contacts.state(viewer.as_str()).from())
    }
}

fn request_of(kind: PresenceType) -> Option<Request> {
    match kind {
        PresenceType::Subscribe => Some(Request::Subscribe),
        PresenceType::Subscribed => Some(Request::Subscribed),
        PresenceType::Unsubscribe => Some(Request::Unsubscribe),
        PresenceType::Unsubscribed => Some(Request::Unsubscribed),
        _ => None,
    }
}

/// Whether the account exists and exchanges no presence with `jid`. Sessions apply their privacy lists themselves.
fn refuses(cache: Option<&CachedAccount>, jid: &Jid) -> bool {
    cache.is_some_and(|cached| !cached.allows(jid, PrivacyList::Skip))
}

/// XEP-0115 §8.4: a client may leave out capabilities that have not changed. They are added again, because the first presence
/// that a contact gets must have them.
fn with_caps(from: &SessionHandle, presence: Stanza) -> Stanza {
    let previous = from.presence().filter(|_| !presence.has("c", ns::CAPS));
    let Some(caps) = previous.and_then(|previous| previous.child("c", ns::CAPS)) else {
        return presence;
    };
    let caps = Fragment::new(&caps);
    presence.rewrite().append(&caps).build()
}

/// Parses the priority: -128 to 127, and 0 by default (RFC 6121 §4.7.2.3).
fn priority(stanza: &Stanza) -> Result<i8, StanzaError> {
    match stanza.child("priority", ns::CLIENT) {
        None => Ok(0),
        Some(element) => element.text().trim().parse().map_err(|_| {
            StanzaError::new(StanzaCondition::BadRequest)
                .kind(ErrorType::Modify)
                .text("the priority must be an integer from -128 to 127")
        }),
    }
}

pub fn unavailable_of(from: &Jid) -> Stanza {
    let presence = Element::new("presence", ns::CLIENT)
        .with_attr("from", from.as_str())
        .with_attr("type", "unavailable");
    Stanza::from_element(&presence)
}

/// Sends a presence that the session has requested, by its own presence or a probe. It is queued even if the mailbox is full.
fn send_as_answer(to: &SessionHandle, stanza: Stanza) {
    let _ = to.mailbox.push(Delivery::answer(stanza));
}

/// Sends a presence, or drops it if the mailbox is full. [`Presence::resend_missed`] then sends the current state later.
fn send_as_copy(to: &SessionHandle, stanza: Stanza) {
    let _ = to.mailbox.push(Delivery::copy(stanza));
}

/// Whether this is a `<delay/>` in the name of a local host, which only that host may add.
pub(crate) fn forged_delay(config: &Config, child: &Child<'_>) -> bool {
    let is_from_local_host = |child: &Child<'_>| {
        let element = child.element();
        let from = element.attr("from").map(Jid::parse);
        from.is_some_and(|from| from.is_ok_and(|from| config.host(from.domain()).is_some()))
    };
    child.is("delay", ns::DELAY) && is_from_local_host(child)
}
