//! XEP-0357: sends push notifications, through app servers or directly (`direct.rs`), to wake devices that are not connected.
//!
//! An *event* is something that a device should learn of, such as a message, a call or a chat that was read elsewhere. Three
//! types carry it. A `Summary` describes what happened. A [`Wake`] is a summary plus the devices of one account that want it
//! (`select.rs`). A `PendingEvent` is a summary that waits in the queue of one of those devices (`queue.rs`).
//!
//! The account's home has the queue. There, one task per device decides whether a notification is needed and sends it
//! (`sender.rs`). A marker lets a pending notification survive a restart or a failover (`markers.rs`). A duplicate notification
//! is harmless, so one is sent whenever it might be needed. `unread.rs` makes the notification and its badge agree with the
//! conversation list.

mod app_server;
mod callers;
mod calls;
mod counting;
mod deleted;
mod departures;
mod devices;
mod direct;
mod markers;
mod mentions;
mod notification;
mod omitted_rooms;
mod queue;
mod reading;
mod registered;
mod registrations;
mod remote_rooms;
pub(crate) mod room_list;
mod select;
mod sender;
mod silent;
mod summary;
mod tallies;
mod unconfirmed;
mod unread;
mod unrecorded;

use std::sync::{Arc, OnceLock};

pub use app_server::{DeviceTestResult, Outcome};
use counting::Counting;
use deleted::DeletionChecks;
pub use devices::Devices;
use eider_base::fault::Point;
use eider_base::metrics::Metrics;
use eider_base::slots::Slot;
use eider_base::{fault, retry, tasks};
use eider_config::{ConfigWatch, Feature};
use eider_net::access::Policy;
use eider_storage::{AccountId, Position, PushDue, Storage, Timestamp};
use eider_xmpp::jid::BareJid;
use eider_xmpp::payload::visible::{is_silent, visible};
use eider_xmpp::stanza::Stanza;
pub use mentions::{MENTIONS_MAX, Mentions};
use parking_lot::Mutex;
use queue::{Added, DeviceKey, PendingEvent, Queue};
use quick_cache::sync::Cache;
pub use registered::Registered;
pub use room_list::NS;
pub use select::{RoomPushContext, Wake};
use sender::Sender;
use silent::ShownChats;
use summary::{Archived, Summary};
use tallies::Tallies;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;
use unrecorded::RetractedTimes;

use crate::account::cache::{AccountCache, CachedAccount};
use crate::conversations::{Conversations, StateWriter, is_message};
use crate::messages::delivery::Recipients;
use crate::messages::federation::RemoteDomains;
use crate::messages::message::Message;
use crate::peers::messages;
use crate::roster::Rosters;
use crate::sessions::{SessionHandle, Sessions};

/// The most events whose accounts are being loaded in the background.
const LOADING_MAX: usize = 256;
/// The most accounts that wait to be loaded together. Others are loaded one by one.
const TO_LOAD_MAX: usize = 20_000;
/// The most departures from rooms and read markers that are being recorded in the background.
const RECORDING_MAX: usize = 64;
/// The most conversation lists that are read at once for the content of alerts, and again for badges and clearing.
const LISTS_MAX: usize = 4;
/// The most alerts of one-to-one chats whose badge is being counted. Others are sent without it.
const BADGE_WAITERS_MAX: usize = 16;
/// The most devices whose badge one member remembers.
const BADGES_MAX: usize = 200_000;

/// Push registrations, and the notifications that are due on this member.
pub struct Push {
    config: ConfigWatch,
    storage: Arc<dyn Storage>,
    sessions: Arc<Sessions>,
    accounts: Arc<AccountCache>,
    rosters: Arc<Rosters>,
    remote_domains: Arc<RemoteDomains>,
    metrics: Arc<Metrics>,
    queue: Mutex<Queue>,
    /// Keeps the writes of markers in order.
    flush_lock: tokio::sync::Mutex<()>,
    load_permits: Arc<Semaphore>,
    /// Limits background writes for left rooms and read chats to `RECORDING_MAX`.
    record_permits: Arc<Semaphore>,
    alert_lists: Semaphore,
    silent_lists: Semaphore,
    badge_waiters: Arc<Semaphore>,
    counting: Mutex<Counting>,
    deletions: DeletionChecks,
    retracted: RetractedTimes,
    /// The uncached accounts of events from other members, and the turn to load them.
    to_load: Mutex<Vec<BareJid>>,
    load_turn: tokio::sync::Mutex<()>,
    /// Stores the state of a user's conversations, for example muted or left.
    states: StateWriter,
    /// Serialise the updates of an account's omitted rooms. The account's id selects the lock.
    list_locks: [tokio::sync::Mutex<()>; 16],
    /// The chats for which each device may still show a notification.
    shown: ShownChats,
    /// The badge that each device was last sent.
    badges: Cache<DeviceKey, u32>,
    /// The minute in which an account was last found to be confirmed by its source.
    confirmed: Cache<AccountId, i64>,
    /// Each account's cached unread total, so that a badge usually needs no query.
    tallies: Tallies,
    /// The push services that are contacted without an app server, such as APNs and FCM.
    services: direct::Services,
    /// Knows what is unread.
    conversations: OnceLock<Conversations>,
    policy: OnceLock<Arc<Policy>>,
    /// Cancelled when the server shuts down. The markers of waiting devices then stay in the database.
    stop: CancellationToken,
}

/// A message's wakes, with where it is stored and delivered. `positions` is empty before the commit.
fn completed_wakes(message: &Message, positions: &[Position]) -> Vec<Wake> {
    let mut wakes = message.wakes.clone();
    if wakes.is_empty() {
        return wakes;
    }
    let mut rows = message.rows.iter().enumerate();
    let row = rows.find(|(_, row)| !row.outgoing && row.archived);
    let archived = row.map(|(index, row)| Archived {
        owner: row.owner,
        position: positions.get(index).map_or(0, |position| position.0),
        is_message: is_message(&message.stanza),
    });
    let is_for_resource = message.recipients == Some(Recipients::Resource);
    let resource = message.to.resource().filter(|_| is_for_resource);
    for wake in &mut wakes {
        let retracted = retracted_row(message, wake);
        let details = &mut Arc::make_mut(&mut wake.summary).message;
        details.archived = archived;
        details.retracted = retracted;
        details.resource = resource.map(str::to_owned);
    }
    wakes
}

/// The oldest row that a message retracts in the archive of the room or the recipient, if that may have alerted her.
fn retracted_row(message: &Message, wake: &Wake) -> Option<Archived> {
    if !wake.summary.message.is_in_alerting_chat {
        return None;
    }
    let tombstones = message.tombstones.iter();
    let received = tombstones.filter(|one| wake.summary.is_group || one.owner == wake.id);
    let oldest = received.min_by_key(|one| one.pos)?;
    Some(Archived {
        owner: oldest.owner,
        position: oldest.pos.0,
        is_message: true,
    })
}

impl Push {
    /// Creates the service. Markers are written only while [`Push::run`] is running.
    pub fn new(
        config: &ConfigWatch,
        storage: &Arc<dyn Storage>,
        sessions: &Arc<Sessions>,
        accounts: &Arc<AccountCache>,
        rosters: &Arc<Rosters>,
        remote_domains: &Arc<RemoteDomains>,
        metrics: &Arc<Metrics>,
    ) -> Arc<Push> {
        Arc::new(Push {
            config: config.clone(),
            storage: storage.clone(),
            sessions: sessions.clone(),
            accounts: accounts.clone(),
            rosters: rosters.clone(),
            remote_domains: remote_domains.clone(),
            metrics: metrics.clone(),
            queue: Mutex::default(),
            flush_lock: tokio::sync::Mutex::default(),
            load_permits: Arc::new(Semaphore::new(LOADING_MAX)),
            record_permits: Arc::new(Semaphore::new(RECORDING_MAX)),
            alert_lists: Semaphore::new(LISTS_MAX),
            silent_lists: Semaphore::new(LISTS_MAX),
            badge_waiters: Arc::new(Semaphore::new(BADGE_WAITERS_MAX)),
            counting: Mutex::default(),
            deletions: DeletionChecks::new(),
            retracted: RetractedTimes::new(),
            to_load: Mutex::default(),
            load_turn: tokio::sync::Mutex::default(),
            states: StateWriter::new(accounts.clone(), sessions.clone()),
            list_locks: Default::default(),
            services: direct::Services::default(),
            shown: ShownChats::new(),
            badges: Cache::new(BADGES_MAX),
            confirmed: Cache::new(unconfirmed::CACHED_MAX),
            tallies: Tallies::new(),
            conversations: OnceLock::new(),
            policy: OnceLock::new(),
            stop: CancellationToken::new(),
        })
    }

    /// Sets the source of badges, which is built later than this service.
    pub fn count_badges_with(&self, conversations: Conversations) {
        let _ = self.conversations.set(conversations);
    }

    /// Sets the access rules. A notification can contain a message's text, so an account whose login they deny gets none.
    pub fn obey(&self, policy: Arc<Policy>) {
        let _ = self.policy.set(policy);
    }

    fn may_log_in(&self, account: &BareJid) -> bool {
        let policy = self.policy.get();
        policy.is_none_or(|policy| policy.may_log_in(account))
    }

    /// Wakes the devices that need it, wherever the account's home is. It does not wait. `is_marked` is whether the wake's
    /// markers have been committed. If not, a later flush writes them.
    pub fn wake(self: &Arc<Self>, wake: &Wake, is_marked: bool) {
        if let Some(silent) = wake.for_undecided() {
            self.wake(&silent, false);
        }
        if wake.devices.is_empty() {
            return;
        }
        // No markers are committed for an event that only clears an earlier notification.
        let is_marked = is_marked && !wake.summary.clears();
        if !self.forward(&wake.account, &wake.devices, &wake.summary, is_marked) {
            // Crash tests can kill the process here. It does nothing in release builds.
            fault::reached(Point::PushDue);
            self.enqueue(wake, is_marked);
        }
    }

    /// Like [`Push::wake`], for a message that has just been delivered. Its rows were stored at `positions`.
    pub(crate) fn wake_for(self: &Arc<Self>, message: &Message, positions: &[Position]) {
        for wake in completed_wakes(message, positions) {
            self.wake(&wake, message.is_stored());
        }

        // A silent message wakes no device, but raises the badge.
        if message.rows.iter().any(|row| row.archived && !row.outgoing)
            && is_silent(&message.stanza)
            && let Some(account) = self.cached_with_push(message.to.bare_str())
        {
            self.note_changed(&account, &message.from);
        }
    }

    /// The markers that are committed with a message.
    pub(crate) fn markers_for(&self, message: &Message) -> Vec<PushDue> {
        let wakes = completed_wakes(message, &[]);
        wakes.iter().flat_map(|wake| self.markers(wake)).collect()
    }

    /// Wakes a device for an IQ that is about to be delivered to its session, if that starts a call or a file transfer.
    pub fn note_iq(self: &Arc<Self>, iq: &Stanza) {
        let to = iq.to().filter(|_| visible(iq).is_some());
        // An IQ is not stored (`false`), so only a device that has a session is selected.
        if let Some(account) = to.and_then(|to| self.accounts.cached(to.bare_str()).flatten())
            && let Some(wake) = Wake::for_message(&account, &self.sessions, iq, false)
        {
            self.wake(&wake, false);
        }
    }

    /// Writes the markers for a subscription request before it is stored at the time `at`, so that a crash cannot leave a stored
    /// request without a notification. Returns the wake and whether its markers were written, or `None` if no device is to be
    /// notified. The result must be passed to [`Push::end_request`].
    pub(crate) async fn begin_request(
        &self,
        account: &CachedAccount,
        stanza: &Stanza,
        at: Timestamp,
    ) -> Option<(Wake, bool)> {
        let wake = Wake::for_request(account, stanza, at)?;
        if !self.is_enabled(account.bare()) {
            return None;
        }
        let markers = self.markers(&wake);
        let is_marked = self.storage.push_due_set(&markers).await.is_ok();
        Some((wake, is_marked))
    }

    /// Wakes the devices if the request is new to the user, and otherwise removes its markers.
    pub(crate) fn end_request(self: &Arc<Self>, pending: Option<(Wake, bool)>, is_new: bool) {
        match pending {
            Some((wake, is_marked)) if is_new => self.wake(&wake, is_marked),
            Some((wake, _)) => {
                let mut queue = self.queue.lock();
                for device in &wake.devices {
                    let marker = markers::key(*device, &wake.summary);
                    queue.withdraw(
                        DeviceKey::new(wake.id, *device),
                        marker,
                        Timestamp(wake.summary.at),
                    );
                }
            }
            None => {}
        }
    }

    /// Loads accounts that are not cached in the background, and wakes the devices that each account's function selects.
    pub fn wake_after_loading<F>(self: &Arc<Self>, accounts: Vec<(BareJid, F)>)
    where
        F: FnOnce(&CachedAccount) -> Option<Wake> + Send + 'static,
    {
        let Ok(permit) = self.load_permits.clone().try_acquire_owned() else {
            return self.metrics.push("dropped");
        };
        let this = self.clone();
        let loading = async move {
            let _permit = permit;
            for (account, select) in accounts {
                let loaded = retry::while_transient(|| this.accounts.load(&account)).await;
                match loaded {
                    Ok(Some(account)) => {
                        if let Some(wake) = select(&account) {
                            this.wake(&wake, false);
                        }
                    }
                    Ok(None) => {}
                    Err(_) => this.metrics.push("dropped"),
                }
            }
        };
        tasks::spawn(self.stop.clone().run_until_cancelled_owned(loading));
    }

    /// Updates the account's cached unread total, and queues the event on this member for each of the wake's devices.
    fn enqueue(self: &Arc<Self>, wake: &Wake, is_marked: bool) {
        self.count_event(wake);
        let summary = &wake.summary;
        if summary.clears() {
            self.recall_notified_room(wake);
        }
        for device in &wake.devices {
            let key = DeviceKey::new(wake.id, *device);
            if summary.message.is_retraction {
                self.queue.lock().forget_text(key, &summary.sender);
            }
            let Some(queued) = self.shown.event_to_queue(key, summary) else {
                continue;
            };
            let event = PendingEvent::new(queued, markers::key(*device, summary));
            self.add_event(&wake.account, key, event, is_marked);
        }
    }

    /// Queues an event for one device, and starts its task if necessary.
    fn add_event(
        self: &Arc<Self>,
        account: &BareJid,
        key: DeviceKey,
        event: PendingEvent,
        is_marked: bool,
    ) {
        let added = self.queue.lock().add(key, event, is_marked);
        match added {
            Added::First(events) => {
                let sender = Sender {
                    push: self.clone(),
                    account: account.clone(),
                    key,
                    events,
                    session: None,
                };
                tasks::spawn(self.stop.clone().run_until_cancelled_owned(sender.run()));
            }
            Added::Merged => {}
            Added::Full => self.metrics.push("dropped"),
        }
    }

    /// Handles an event that another member has sent to the account's home. Returns `None` if that failed.
    pub async fn receive(self: &Arc<Self>, message: messages::Wake) -> Option<()> {
        self.preload_with_others(&message.account).await;
        let known = self.accounts.load(&message.account).await;
        let wake = Wake {
            id: known.ok()??.id,
            summary: Arc::new(serde_json::from_str(&message.summary).ok()?),
            account: message.account,
            devices: message.devices,
            undecided: Vec::new(),
        };
        fault::reached(Point::PushDue);
        self.enqueue(&wake, message.is_marked);
        Some(())
    }

    /// Loads an uncached account together with those that arrive meanwhile. A large group's events come one for each account.
    async fn preload_with_others(&self, account: &BareJid) {
        let is_cached = || self.accounts.cached(account.as_str()).is_some();
        if is_cached() {
            return;
        }

        if self.to_load.lock().len() < TO_LOAD_MAX {
            self.to_load.lock().push(account.clone());
        }
        let _turn = self.load_turn.lock().await;
        if !is_cached() {
            let accounts = std::mem::take(&mut *self.to_load.lock());
            self.accounts.preload_local(accounts).await;
        }
    }

    /// Sends an event to the account's home, which knows its sessions. Returns false if this member has to handle it.
    fn forward(
        &self,
        account: &BareJid,
        devices: &[i64],
        summary: &Summary,
        is_marked: bool,
    ) -> bool {
        let (peers, slot) = (&self.sessions.peers, self.slot(account));
        if peers.serves(slot) {
            return false;
        }
        let message = messages::Wake {
            account: account.clone(),
            devices: devices.to_vec(),
            summary: summary.encode(),
            is_marked,
        };
        peers.send(slot, &message, drop);
        true
    }

    fn list_lock(&self, id: AccountId) -> &tokio::sync::Mutex<()> {
        &self.list_locks[id.0.unsigned_abs() as usize % self.list_locks.len()]
    }

    fn slot(&self, account: &BareJid) -> Slot {
        self.sessions.peers.slot(account.as_str())
    }

    /// Whether the account's host offers push.
    fn is_enabled(&self, account: &BareJid) -> bool {
        let config = self.config.borrow();
        let host = config.host(account.domain());
        host.is_some_and(|host| host.has(Feature::Push))
    }

    fn session(&self, account: &BareJid, resource: &str) -> Option<Arc<SessionHandle>> {
        (self.sessions).with(account.as_str(), |entry| entry?.find(resource).cloned())
    }

    pub fn measure(&self, metrics: &Metrics) {
        self.queue.lock().measure(metrics);
        let config = self.config.borrow().clone();
        self.services.measure(&config, metrics);
    }
}
