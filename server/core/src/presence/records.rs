//! Stores a session record for each session that somebody outside this process sees as available.
//!
//! Remote contacts and rooms outlive a crash of this server. After the restart, the records show which of them must be sent
//! unavailable presence for the clients that do not return. In a cluster, the same applies to contacts with another home.
//!
//! In a *handover* of a slot, the previous home is alive and passes its sessions on. In a *takeover*, it has failed. Either way,
//! the new home reads the records of its new accounts. A *leftover* record is one whose session is not here. If its client has
//! not returned within `federation.reconnect_grace_seconds` of the failure, the new home sends the unavailable presence.
//!
//! Records are written in the background by `write_records`, with the session's state at that time. Only initial presence waits
//! for its record. A record lists the recipients of the session's directed presence, but not its subscribers, who are in the
//! roster.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use eider_base::retry;
use eider_base::slots::Slots;
use eider_storage::{AccountId, SessionRecord, Timestamp};
use eider_xmpp::jid::Jid;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::{Notify, mpsc, oneshot, watch};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::{AccountData, Presence, unavailable_of};
use crate::peers::messages;
use crate::sessions::privacy::Privacy;
use crate::sessions::{Entry, SessionHandle};

/// The pause between two commits.
const COMMIT_INTERVAL: Duration = Duration::from_millis(250);
/// The shorter pause while a session waits for its record.
const COMMIT_INTERVAL_MIN: Duration = Duration::from_millis(10);
/// How long initial presence waits for a database that neither answers nor fails.
const WAIT_MAX: Duration = Duration::from_secs(15);
const RETRY_DELAY: Duration = Duration::from_secs(2);
/// Slots that are handed over to this member within this time have their records read together.
const READ_DELAY: Duration = Duration::from_secs(10);
/// The shorter delay after a takeover, when the time for the failed member's clients to return may be about to expire.
const READ_DELAY_AFTER_TAKEOVER: Duration = Duration::from_secs(1);
/// Records that are read or written at once.
const PAGE: usize = 1_000;
/// Marks the entry that holds the session's privacy state in a record's list of directed presence. No address starts like this.
const PRIVACY_PREFIX: &str = "@";

/// Tracks the session records that need to be written or read.
#[derive(Default)]
pub(super) struct Records {
    changed: Mutex<HashMap<Jid, AccountId>>,
    wake_writer: Notify,
    /// Registers sessions that wait for the next commit, which wakes them by dropping their `oneshot` senders. Closed or `None`
    /// while no task writes records.
    waiters: Mutex<Option<mpsc::UnboundedSender<oneshot::Sender<()>>>>,
    /// Slots that were given to this home, whose records are not read yet.
    unread_slots: Mutex<Slots>,
    /// The number of tasks reading a dead home's records. Writes wait, because a new login would overwrite the old record.
    readers: watch::Sender<u32>,
}

impl Records {
    /// Schedules an update of the session's record, for example because its viewers or its privacy state have changed.
    pub(super) fn note(&self, session: &SessionHandle) {
        if let Some(account) = session.account {
            session.set_recorded();
            self.change(session.full.clone(), account);
        }
    }

    /// Schedules the record of a full JID to be written or removed.
    pub(super) fn change(&self, jid: Jid, account: AccountId) {
        self.changed.lock().insert(jid, account);
        self.wake_writer.notify_one();
    }

    /// Waits until the changes scheduled so far are stored, or an attempt to store them has failed.
    async fn wait_until_stored(&self) {
        let (waiter, stored) = oneshot::channel();
        match &*self.waiters.lock() {
            Some(waiters) => drop(waiters.send(waiter)),
            None => return,
        }
        self.wake_writer.notify_one();
        let _ = timeout(WAIT_MAX, stored).await;
    }
}

impl Presence {
    /// Whether a recipient of presence may outlive this home without noticing its failure. Local rooms do notice it.
    pub(super) fn may_outlive(&self, to: &Jid) -> bool {
        self.remote_domains.has(to) || (self.sessions.peers.is_member() && !self.is_room(to))
    }

    /// Stores a session's record before its initial presence is shown, if a viewer may outlive this home. Otherwise a crash
    /// between the two would leave the session online for that viewer. Returns whether the record was needed; the caller must
    /// then clear [`SessionHandle::is_arriving`] once the presence is set.
    pub(super) async fn record_arrival(&self, session: &SessionHandle, own: &AccountData) -> bool {
        let mut subscribers = own.contacts.iter().filter(|contact| contact.state.from());
        // In a cluster, the account's other sessions can resume on another member, so they outlive this home too.
        let has_siblings = || self.sessions.of(session.bare.as_str()).len() > 1;
        let is_needed = subscribers.any(|contact| self.may_outlive(&contact.jid.to_jid()))
            || (self.sessions.peers.is_member() && has_siblings());
        if is_needed {
            session.set_arriving(true);
            self.records.note(session);
            self.records.wait_until_stored().await;
        }
        is_needed
    }

    /// Updates the privacy lists, record and remote presence of a session that has moved here from another member.
    pub fn session_moved_here(self: &Arc<Self>, session: &Arc<SessionHandle>) {
        // Its copy of the lists or the roster may be older than the stored ones.
        if session.privacy.get().is_some() {
            self.apply_lists_later(&session.bare);
        }
        if self.sessions.peers.is_member() {
            self.records.note(session);
            self.on_session_moved(session);
        }
    }

    /// Recovers the sessions that were lost when `slots` moved here. The returned future sends their unavailable presence;
    /// clients need not wait for it. `takeover` is when any member last took over the slots of a failed one. The time for clients
    /// to return counts from then, so a move does not restart it.
    ///
    /// After a takeover, the records are read at once, and writes wait until that is done. A handover can bring leftover records
    /// too, if the previous home was still waiting for the clients of an earlier failure. Each read scans all records, so the
    /// slots of handovers are collected in `unread_slots`, and the first future that wakes up reads them all.
    pub fn recover_lost_sessions(
        self: &Arc<Self>,
        slots: &Slots,
        is_handover: bool,
        takeover: Timestamp,
    ) -> impl Future<Output = ()> + use<> {
        let (this, mut slots) = (self.clone(), slots.clone());
        if is_handover {
            self.records.unread_slots.lock().append(&mut slots);
        } else {
            self.records.readers.send_modify(|readers| *readers += 1);
        }
        let micros = eider_base::clock::timestamp().0.saturating_sub(takeover.0);
        let elapsed = Duration::from_micros(micros.try_into().unwrap_or_default());
        let deadline = Instant::now() + self.return_time().saturating_sub(elapsed);
        let is_recent = elapsed < self.return_time() + READ_DELAY;
        async move {
            if is_handover {
                sleep(if is_recent {
                    READ_DELAY_AFTER_TAKEOVER
                } else {
                    READ_DELAY
                })
                .await;
                slots = std::mem::take(&mut *this.records.unread_slots.lock());
            }
            let mut leftover = Vec::new();
            let (taken, taken_at) = (slots.clone(), eider_base::clock::timestamp());
            while !slots.is_empty() {
                let is_wanted = |name: &str| slots.contains(&this.sessions.peers.slot(name));
                match this.leftover_records(is_wanted).await {
                    Ok(read) => (leftover, slots) = (read, Slots::new()),
                    // No record is written while this reads, so it must end.
                    Err(error) if !retry::should_retry("read session records", &error) => break,
                    Err(_) => sleep(RETRY_DELAY).await,
                }
            }
            if !is_handover {
                this.records.readers.send_modify(|readers| *readers -= 1);
            }
            let lost_accounts: Vec<String> =
                leftover.iter().map(|record| record.bare.clone()).collect();
            this.announce_lost_sessions(leftover, deadline).await;
            if !is_handover {
                // Subscription requests may have been lost with the failed member.
                this.repeat_requests(&taken, &lost_accounts, taken_at).await;
            }
        }
    }

    /// Reads the records that earlier homes left for the wanted accounts, except those of sessions that are now here.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn leftover_records(
        &self,
        is_wanted: impl Fn(&str) -> bool,
    ) -> Result<Vec<SessionRecord>, eider_storage::Error> {
        let (mut records, mut last, started_at) = (Vec::new(), None, eider_base::clock::now());
        // A session that was bound before this read began maintains its own record. A later one with the same resource may be a
        // new login, so the record still counts as leftover.
        let is_here = |record: &SessionRecord| {
            let since = |entry: Option<&mut Entry>| Some(entry?.find(&record.resource)?.since);
            self.sessions.peers.is_member()
                && self
                    .sessions
                    .with(&record.bare, since)
                    .is_some_and(|since| since < started_at)
        };
        loop {
            let page = self.storage.session_records(last.as_ref(), PAGE as u32);
            let page = page.await?;
            if page.is_empty() {
                return Ok(records);
            }
            last = page.last().cloned();
            records.extend(
                page.into_iter()
                    .filter(|record| is_wanted(&record.bare) && !is_here(record)),
            );
        }
    }

    /// Writes the scheduled changes to session records in batches, for as long as it is polled.
    pub(super) async fn write_records(&self) {
        let (waiters, mut new_waiters) = mpsc::unbounded_channel();
        *self.records.waiters.lock() = Some(waiters);
        let mut batch_waiters = Vec::new();
        loop {
            self.records.wake_writer.notified().await;
            // Waiters are taken before the changes, so that this round includes the records of all of them.
            batch_waiters.extend(std::iter::from_fn(|| new_waiters.try_recv().ok()));
            let changed: Vec<_> = self.records.changed.lock().drain().collect();
            for page in changed.chunks(PAGE) {
                let mut readers = self.records.readers.subscribe();
                let _ = readers.wait_for(|readers| *readers == 0).await;
                let (mut updated, mut removed) = (Vec::new(), Vec::new());
                let peers = &self.sessions.peers;
                let slot = |jid: &Jid| peers.slot(jid.bare_str());
                let slots = page.iter().map(|(jid, _)| slot(jid)).collect();
                // With a timeout of zero, this does not wait. It returns the slots that have sent peer messages which other
                // members have not accepted yet.
                let unflushed_slots = peers.flush_slots(&slots, Duration::ZERO).await;
                for (jid, account) in page.iter().filter(|(jid, _)| self.is_served(jid)) {
                    match self.record_of(jid, *account) {
                        (record, true) => updated.push(record),
                        // Nobody sees the session any more. Its record stays until the unavailable presence has arrived, so that
                        // the next home sends it if this process dies. That presence may still be on its way to another member,
                        // wait for the database, or be too recent to have reached the recipients' mirrors (their sessions' copies
                        // on other members). If so, the next round checks again.
                        _ if unflushed_slots.contains(&slot(jid))
                            || self.backlog.is_deferred(jid)
                            || self.recent.is_unmirrored(jid) =>
                        {
                            self.records.change(jid.clone(), *account);
                        }
                        (record, false) => removed.push(record),
                    }
                }
                if updated.is_empty() && removed.is_empty() {
                    continue;
                }
                while let Err(error) = self.storage.session_records_set(&updated, &removed).await
                    && retry::should_retry("write session records", &error)
                {
                    tracing::warn!(%error, "cannot write session records; retrying");
                    // A failing database must not hold up initial presence, so release all waiters, including those that arrive
                    // before the retry.
                    batch_waiters.clear();
                    let release = async { while new_waiters.recv().await.is_some() {} };
                    let _ = timeout(RETRY_DELAY, release).await;
                }
            }
            batch_waiters.clear();
            // Pause, so that changes accumulate. A waiting session shortens the pause to the minimum.
            sleep(COMMIT_INTERVAL_MIN).await;
            let first = timeout(COMMIT_INTERVAL - COMMIT_INTERVAL_MIN, new_waiters.recv()).await;
            batch_waiters.extend(first.ok().flatten());
        }
    }

    /// Whether the session's slot is served here. Otherwise its next home maintains its record.
    pub(super) fn is_served(&self, session: &Jid) -> bool {
        let peers = &self.sessions.peers;
        peers.serves(peers.slot(session.bare_str()))
    }

    /// Builds the current record of a full JID, and returns whether anybody may see the session as available.
    fn record_of(&self, jid: &Jid, account: AccountId) -> (SessionRecord, bool) {
        let session = jid.to_full().and_then(|full| self.sessions.find(&full));
        let session = session.filter(|session| session.account == Some(account));
        let directed = session.iter().flat_map(|session| session.directed());
        let directed = directed.filter(|to| self.may_outlive(to));
        let mut record = SessionRecord {
            account,
            resource: jid.resource().unwrap_or_default().to_owned(),
            bare: jid.bare_str().to_owned(),
            directed: directed.map(|to| to.as_str().to_owned()).collect(),
        };
        // Check the flag first, because it is cleared after the presence is set.
        let is_available = (session.as_ref())
            .is_some_and(|session| session.is_arriving() || session.presence().is_some());
        let is_seen = is_available || !record.directed.is_empty();
        if let Some(session) = session.filter(|_| is_seen) {
            session.set_recorded();
            let privacy = session.privacy.get();
            let privacy = privacy.and_then(|state| serde_json::to_string(&*state).ok());
            (record.directed).extend(privacy.map(|json| format!("{PRIVACY_PREFIX}{json}")));
        }
        (record, is_seen)
    }

    /// How long clients have to come back after a crash.
    pub fn return_time(&self) -> Duration {
        Duration::from_secs(
            self.config
                .borrow()
                .federation
                .reconnect_grace_seconds
                .into(),
        )
    }

    /// At `deadline`, sends unavailable presence for those of these sessions that have not come back, and wakes the devices that
    /// have thereby left a remote room.
    pub fn announce_lost_sessions(
        &self,
        leftover: Vec<SessionRecord>,
        deadline: Instant,
    ) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            sleep_until(deadline).await;
            for record in leftover {
                let Ok(jid) = Jid::parse(&format!("{}/{}", record.bare, record.resource)) else {
                    continue;
                };
                if !self.is_served(&jid) {
                    continue;
                }
                let Some(own) = self.load_lost_account(&jid).await else {
                    continue;
                };
                // A new account with the same name has other contacts.
                let is_same_account = own
                    .cache
                    .as_ref()
                    .is_some_and(|cached| cached.id == record.account);
                let contacts = own
                    .contacts
                    .iter()
                    .filter(|contact| is_same_account && contact.state.from());
                let contacts = contacts.map(|contact| (contact.jid.to_jid(), true));
                let privacy = privacy_of(&record);
                let contacts = contacts.filter(|(to, _)| privacy.shows(&jid, to));
                let directed = record.directed.iter().filter_map(|to| Jid::parse(to).ok());
                let contacts = contacts.chain([(jid.bare().to_jid(), true)]);
                // The flag is true for those who got its broadcasts: subscribers and its own account. It is false for directed
                // presence.
                for (to, is_contact) in contacts.chain(directed.map(|to| (to, false))) {
                    if self.may_outlive(&to) && !own.blocks(&to) {
                        if self.remote_domains.has(&to) || self.sessions.peers.is_busy() {
                            // Limit the rate, so that the queues to remote servers and other members do not overflow.
                            self.outages.pace().await;
                        }
                        self.send_unavailable_if_gone(&jid, to, is_contact);
                    }
                }
                if is_same_account {
                    self.wake_to_rejoin(&jid, &record);
                }
                // This removes the record, or updates it if the client has come back.
                self.records.change(jid, record.account);
            }
        })
    }

    /// Wakes the device of a lost session that was in a remote room. Only its app can join again, and a sleeping one does not
    /// know that it must.
    fn wake_to_rejoin(&self, session: &Jid, record: &SessionRecord) {
        let mut directed = record.directed.iter().filter_map(|to| Jid::parse(to).ok());
        // An occupant's address has a resource, which is its nickname.
        let was_in_room =
            directed.any(|to| to.resource().is_some() && self.remote_domains.has(&to));
        let returned = session.to_full().and_then(|full| self.sessions.find(&full));
        if was_in_room && returned.is_none() && self.is_served(session) {
            self.push.wake_silently(session);
        }
    }

    /// Waits while the database is unavailable. Returns `None` after a permanent error.
    async fn load_lost_account(&self, session: &Jid) -> Option<AccountData> {
        loop {
            match self.load_stored_account(&session.bare()).await {
                Ok(own) => return Some(own),
                Err(error) if !retry::should_retry("announce a lost session", &error) => {
                    return None;
                }
                Err(_) => sleep(RETRY_DELAY).await,
            }
        }
    }

    /// Sends unavailable presence under the account's lock, so that it overtakes no presence of a new session with this JID.
    fn send_unavailable_if_gone(&self, jid: &Jid, to: Jid, is_contact: bool) {
        self.sessions.with(jid.bare_str(), |entry| {
            let session = entry.and_then(|entry| entry.find(jid.resource()?));
            let is_seen = session.is_some_and(|session| {
                session.has_directed(to.bare_str())
                    || (is_contact && session.presence().is_some() && session.shows_to(&to))
            });
            // If the account has moved to another member since the caller checked, the session continues there.
            let is_seen = is_seen || !self.is_served(jid);
            let (peers, gone) = (&self.sessions.peers, unavailable_of(jid));
            if !is_seen && self.remote_domains.has(&to) {
                self.remote_domains.tell(gone.rewrite().to(to).build());
            } else if !is_seen {
                // Use a peer message even for a local slot, so that two accounts are never locked at once.
                let slot = peers.slot(to.bare_str());
                peers.send(slot, &messages::Directed { to, stanza: gone }, drop);
            }
        });
    }
}

/// The privacy state that a session had when its record was written.
fn privacy_of(record: &SessionRecord) -> Privacy {
    let json = (record.directed.iter()).find_map(|entry| entry.strip_prefix(PRIVACY_PREFIX));
    let privacy = json.and_then(|json| serde_json::from_str(json).ok());
    privacy.unwrap_or_default()
}
