//! Brings a push notification up to date just before it is sent, and adds the badge.
//!
//! A notification must agree with the conversation list: a chat that has been read causes none, any other shows its newest unread
//! message, and the badge is the list's total. Reading the list needs the database, so it is read only for an event that may be
//! out of date, or if the total is not cached.

use std::sync::Arc;
use std::time::Duration;

use eider_base::{clock, tasks};
use eider_config::push_services::PushDetail;
use eider_storage::Position;
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::payload::visible::Visible;
use eider_xmpp::stanza::Stanza;
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout};

use super::Push;
use super::devices::Device;
use super::mentions::Mentions;
use super::queue::{DeviceKey, PendingEvent};
use super::select::{RoomPushContext, Wake};
use super::summary::{Silent, Summary};
use super::tallies::Tally;
use crate::account::cache::CachedAccount;
use crate::account::reach::PrivacyList;
use crate::conversations::{self, Conversation, is_local_room, is_message};

/// After this time, a notification is sent without what is still being read from the database.
pub(super) const READ_TIMEOUT: Duration = Duration::from_secs(10);
/// The same for the wait before the read of a conversation list begins.
const READ_WAIT_MAX: Duration = Duration::from_secs(10);
/// The longest that an alert waits for its badge. It is not zero, because browsers and offline phones get no separate badge.
const BADGE_TIMEOUT: Duration = Duration::from_millis(200);
/// The same for a group's message, whose members are counted together. It is longer, so that each phone gets one notification.
const GROUP_BADGE_TIMEOUT: Duration = Duration::from_secs(5);

impl Push {
    /// Returns a badge event for a room's message that does not notify this user, but still raises the unread count. `None` if no
    /// device gets badges, or if the message does not count, for example because the room is muted or left.
    pub fn badge_for_room(
        &self,
        account: &CachedAccount,
        message: &Stanza,
        is_subscribed: bool,
    ) -> Option<Wake> {
        let sender = message.from()?;
        let wake = self.badge_wake(account, sender)?;
        let room = sender.bare_str();
        let bookmark = account.push.as_ref()?.rooms.get(room);
        let states = account.states();
        let state = states.persistent_parts(room, bookmark, is_subscribed, clock::timestamp());
        let is_counted =
            state.is_counted() && is_message(message) && account.allows(sender, PrivacyList::Skip);
        is_counted.then_some(wake)
    }

    /// The event for a change of the list's total. `None` if no device gets badges.
    pub(super) fn badge_wake(&self, account: &CachedAccount, chat: &Jid) -> Option<Wake> {
        let all = account.push.as_ref()?.all.iter();
        let with_badge = all.filter(|device| self.has_badge(account, device));
        let devices: Vec<i64> = with_badge.map(|device| device.id).collect();
        (!devices.is_empty()).then(|| Wake {
            account: account.bare().clone(),
            id: account.id,
            devices,
            undecided: Vec::new(),
            summary: Arc::new(Summary::silent(Silent::Badge, chat.bare().to_jid())),
        })
    }

    pub(super) fn has_badge(&self, account: &CachedAccount, device: &Device) -> bool {
        self.includes(account, device, PushDetail::Badge)
    }

    pub(super) fn shows_text(&self, account: &CachedAccount, device: &Device) -> bool {
        self.includes(account, device, PushDetail::Text)
    }

    fn includes(&self, account: &CachedAccount, device: &Device, detail: PushDetail) -> bool {
        let Some(target) = device.direct.as_deref().filter(|one| !one.is_for_calls()) else {
            return false;
        };
        let config = self.config.borrow();
        let service = config.push_service(account.bare().domain(), &target.service);
        service.is_some_and(|service| service.includes(detail))
    }

    /// Updates an account's cached total for an event that has arrived at its home.
    /// Queues a separate badge event if this event will not carry the new total itself.
    pub(super) fn count_event(self: &Arc<Self>, wake: &Wake) {
        let summary = &*wake.summary;
        let row = summary.message.archived;
        // A message with an archive row is added to the total. A badge event or a visible event without a row has an unknown
        // effect, so the total is discarded. For the badge event, `of` even creates a missing tally: the change may not be
        // committed yet, and the tally then refuses the counts of a list that is read too early.
        match (row, summary.silent) {
            (Some(row), _) if row.is_message => {
                if let Some(tally) = self.tallies.existing(wake.id) {
                    tally.lock().add(summary.sender.bare_str(), row);
                }
            }
            (None, Some(Silent::Badge)) => self.tallies.of(wake.id).lock().discard(),
            (None, None) => {
                if let Some(tally) = self.tallies.existing(wake.id) {
                    tally.lock().discard();
                }
            }
            _ => {}
        }
        // Calls and requests to connect (`Resume`) are sent without waiting for the badge, so they need a separate event for it.
        // That event gets their archive row, so that it does not discard the total; the tally counts a row only once. A
        // retraction, the only clearing event with an archive row, can lower the total. `note_changed` then queues a badge event,
        // and marks the chat's queued events as possibly stale.
        let is_urgent = summary.kind == Visible::Call || summary.silent == Some(Silent::Resume);
        if row.is_some_and(|row| summary.clears() || (row.is_message && is_urgent))
            && let Some(account) = self.cached_with_push(wake.account.as_str())
        {
            if summary.clears() {
                self.note_changed(&account, &summary.sender);
            } else if let Some(mut badge) = self.badge_wake(&account, &summary.sender) {
                Arc::make_mut(&mut badge.summary).message.archived = row;
                self.wake(&badge, false);
            }
        }
    }

    /// Whether this member sees all the events that change an account's total, which only the account's home does.
    fn sees_events(&self, account: &CachedAccount) -> bool {
        self.sessions.peers.serves(self.slot(account.bare()))
    }

    /// An account's tally, if it has one that can be relied on.
    pub(super) fn tally(&self, account: &CachedAccount) -> Option<Arc<Mutex<Tally>>> {
        let tally = self.tallies.existing(account.id);
        tally.filter(|_| self.sees_events(account))
    }

    /// The tally for the counts of a list that is about to be read, if this member may keep them.
    pub(super) fn tally_to_fill(&self, account: &CachedAccount) -> Option<Arc<Mutex<Tally>>> {
        self.sees_events(account)
            .then(|| self.tallies.of(account.id))
    }

    pub(super) fn cached_total(&self, account: &CachedAccount) -> Option<u32> {
        self.tally(account)
            .and_then(|tally| tally.lock().total(account))
    }

    /// The total of an account's conversation list, unless it cannot be read.
    async fn badge(self: &Arc<Self>, account: &Arc<CachedAccount>) -> Option<u32> {
        if let Some(total) = self.cached_total(account) {
            return Some(total);
        }
        if let Some(total) = self.count_in_batch(account).await {
            return Some(total);
        }
        self.count_alone(account).await
    }

    /// Reads the total from the list of one account.
    pub(super) async fn count_alone(&self, account: &Arc<CachedAccount>) -> Option<u32> {
        let list = self.read_list(account, &self.silent_lists).await?;
        Some(conversations::total(&list))
    }

    /// Like [`Push::badge`], but gives up instead of delaying an alert, and does not wait behind a large group.
    async fn badge_for_alert(self: &Arc<Self>, account: &Arc<CachedAccount>) -> Option<u32> {
        if let Some(total) = self.cached_total(account) {
            return Some(total);
        }

        let permit = self.badge_waiters.clone().try_acquire_owned().ok()?;
        let this = self.clone();
        let account = account.clone();
        // The task outlives the timeout, so that the next notification finds the total in the tally.
        let counting = tasks::spawn(async move {
            let _permit = permit;
            this.count_alone(&account).await
        });
        timeout(BADGE_TIMEOUT, counting).await.ok()?.ok()?
    }

    /// Records the badge of a notification that the service has accepted, or queues the badge that an alert has left without.
    pub(super) fn note_badge_sent(
        self: &Arc<Self>,
        account: &CachedAccount,
        device: &Device,
        sent: &Summary,
    ) {
        let key = DeviceKey::new(account.id, device.id);
        if let Some(badge) = sent.message.badge {
            self.badges.insert(key, badge);
        } else if sent.silent.is_none()
            && let Some(wake) = self.badge_wake(account, &sent.sender)
            && wake.devices.contains(&device.id)
        {
            // The device may have missed the last badge, which the vendors do not store.
            self.badges.remove(&key);

            // The total has not changed, so this bypasses `count_event`, which would discard it.
            let marker = super::markers::key(device.id, &wake.summary);
            let event = PendingEvent::new(wake.summary, marker);
            self.add_event(account.bare(), key, event, false);
        }
    }

    /// Reads an account's conversation list, and caches its counts in the tally. `None` if it cannot be read completely in time.
    async fn read_list(
        &self,
        account: &Arc<CachedAccount>,
        permits: &Semaphore,
    ) -> Option<Vec<Conversation>> {
        let _permit = timeout(READ_WAIT_MAX, permits.acquire()).await.ok()?;
        let reading = async {
            let tally = self.tally_to_fill(account);
            let began = Instant::now();
            let config = self.config.borrow().clone();
            let conversations = self.conversations.get()?;
            let listed = conversations.list_with_deleted(&config, account, account.states());
            let listed = listed.await.ok().filter(|listed| !listed.is_incomplete)?;
            if let Some(tally) = tally {
                tally.lock().set(account, &listed.items, began);
            }
            Some(listed.items)
        };
        timeout(READ_TIMEOUT, reading).await.ok().flatten()
    }

    /// The summary to send to a device now for a queued event, with the badge if the device gets one. `None` if the event has
    /// become needless: for example, its chat has been muted or read, or the device already has this badge.
    pub(super) async fn up_to_date(
        self: &Arc<Self>,
        account: &Arc<CachedAccount>,
        device: &Device,
        pending: &PendingEvent,
    ) -> Option<Arc<Summary>> {
        let mut summary = pending.summary_at(Instant::now());
        let is_alert = summary.silent.is_none() && summary.kind == Visible::Message;
        let states = account.states();
        if is_alert && states.is_muted(summary.sender.bare_str(), clock::timestamp()) {
            return None;
        }
        let key = DeviceKey::new(account.id, device.id);
        // A correction in a room can go to thousands of devices, and reading a list for each would cost too much. `shown` decides
        // instead: a device is skipped if it is known not to show the message that is being corrected.
        let is_room_edit = summary.message.is_edit && summary.is_group;
        if is_room_edit && self.shown.lacks_original(key, &summary) {
            return None;
        }
        // An app server cannot update a notification without a sound, so the app must do that.
        if is_alert && summary.message.is_edit && device.direct.is_none() {
            let wake_up = Summary::silent(Silent::Resume, summary.sender.clone());
            return (!device.always_alerts()).then(|| Arc::new(wake_up));
        }
        // The list is needed in two cases. After a read marker, a retraction or a correction, a direct device must show what is
        // still unread. And a message that may have been read or retracted while it was queued must be checked before it alerts
        // the user.
        let is_update = summary.clears() || (summary.message.is_edit && !is_room_edit);
        let needs_list =
            (is_update && device.direct.is_some()) || (is_alert && pending.may_be_stale);
        let permits = if is_alert {
            &self.alert_lists
        } else {
            &self.silent_lists
        };
        let mut badge = None;
        if needs_list && let Some(list) = self.read_list(account, permits).await {
            summary = self
                .correct_by_list(account, device, summary, &list)
                .await?;
            badge = Some(conversations::total(&list));
        }
        let shows_text = self.shows_text(account, device);
        if is_alert
            && summary.message.is_edit
            && self.shown.is_repeated_by(key, &summary, shows_text)
        {
            return None;
        }
        // A ringing call or a request to connect must not wait for the count, so it is sent without a badge.
        let is_urgent =
            summary.is_ringing(clock::timestamp()) || summary.silent == Some(Silent::Resume);
        if is_urgent || !self.has_badge(account, device) {
            return (!summary.is_badge()).then_some(summary);
        }
        if !needs_list {
            badge = match summary.silent {
                None if summary.is_group => timeout(GROUP_BADGE_TIMEOUT, self.badge(account))
                    .await
                    .ok()
                    .flatten(),
                None => self.badge_for_alert(account).await,
                Some(_) => self.badge(account).await,
            };
        }
        if summary.is_badge() && badge.is_some() && badge == self.badges.get(&key) {
            return None;
        }
        Arc::make_mut(&mut summary).message.badge = badge;
        Some(summary)
    }

    /// Corrects the event of a message, a correction, a retraction or a read marker by what the list says about its chat. Returns
    /// the summary to send, or `None` if nothing should be sent.
    async fn correct_by_list(
        &self,
        account: &CachedAccount,
        device: &Device,
        summary: Arc<Summary>,
        list: &[Conversation],
    ) -> Option<Arc<Summary>> {
        let chat = summary.sender.bare_str();
        // Find the chat's entry in the list. An entry's `owner` tells which archive it was computed from: the account's or a
        // room's. A clearing event needs only the same address. Any other event must also be in that archive. An event that
        // version 0.2 stored names no archive row, so it is taken to be there if the entry's latest message is not older than the
        // event.
        let row = summary.message.archived;
        let has_event = |entry: &&Conversation| {
            let is_room = entry.owner != account.id;
            let is_archived = row.map_or(entry.at.0 >= summary.at, |row| row.owner == entry.owner);
            entry.with == chat && (summary.clears() || (is_archived && is_room == summary.is_group))
        };
        let Some(conversation) = list.iter().find(has_event) else {
            // A one-to-one chat with an archived message is missing from the list only if that message has been retracted, so
            // nothing is sent. For other events, such as those from rooms, a missing entry proves nothing, so they are sent.
            let is_retracted = row.is_some_and(|row| row.is_message)
                && !summary.is_group
                && !is_local_room(&self.config.borrow(), chat, account.bare().as_str());
            return (!is_retracted).then_some(summary);
        };
        // If the chat has nothing unread, only an event that removes its notification is still useful.
        let Some(position) = conversation.newest_unread else {
            return summary.clears().then_some(summary);
        };
        if summary.clears() && !summary.message.is_retraction {
            // The read marker covers only a part of the chat, so the notification stays. It was recorded as cleared when this
            // event was queued, which is undone here.
            self.shown.set_cleared(
                DeviceKey::new(account.id, device.id),
                &summary.sender,
                false,
            );
            return None;
        }
        // This device's notifications only make the app connect, so it does not matter which message they are about.
        if !device.names_chat() {
            return Some(summary);
        }
        // Show the chat's newest unread message instead. If it cannot be read, or would not notify this device, send the event.
        let reading = self.unread_event(account, conversation, position, &summary);
        let wake = timeout(READ_TIMEOUT, reading).await.ok().flatten();
        let wake = wake.filter(|wake| wake.devices.contains(&device.id));
        let Some(mut newest) = wake.map(|wake| wake.summary) else {
            return Some(summary);
        };
        // After a correction or a retraction, the message only replaces an earlier notification. `is_edit` makes it soundless.
        let message = &mut Arc::make_mut(&mut newest).message;
        message.is_edit = summary.message.is_edit || summary.clears();
        message.replaces_retracted = summary.message.is_retraction;
        Some(newest)
    }

    /// Selects the devices for an unread message in the archive, as if it had just arrived. It is to be shown instead of `event`.
    async fn unread_event(
        &self,
        account: &CachedAccount,
        conversation: &Conversation,
        position: Position,
        event: &Summary,
    ) -> Option<Wake> {
        let reading = self.conversations.get()?.row(conversation.owner, position);
        let row = reading.await.ok()??;
        let stanza = Stanza::parse_stored(row.bytes).ok()?;
        let is_room = conversation.owner != account.id;
        // The sender may be blocked. The stanza names only a nickname, so only the room can apply the account's block rules.
        if is_room && account.blocks_anybody() {
            return None;
        }
        let mut author = public_author(event, &stanza, &row.peer);
        if is_room && author.is_none() {
            author = self.subscribed_author(&stanza, &row.peer).await;
        }
        let room = is_room.then(|| RoomPushContext {
            is_private: conversation.is_members_only || conversation.is_subscribed,
            is_subscribed: conversation.is_subscribed,
            nick: None,
            is_mentioned: false,
            mentions: Mentions::of(&stanza),
            author,
        });
        let wake = Wake::for_archived(account, &stanza, room.as_ref(), row.at)?;
        (wake.summary.kind == Visible::Message).then_some(wake)
    }

    /// The author of an archived room message, if she is subscribed under her own user name, which no room keeps secret. A
    /// moderator's retraction comes from the room itself, so [`public_author`] has nothing to go by.
    async fn subscribed_author(&self, message: &Stanza, peer: &str) -> Option<BareJid> {
        let author = BareJid::parse(peer).ok()?;
        let from = message.from()?;
        let (_, host) = from.domain().split_once('.')?;
        if author.localpart()? != from.resource()? || author.domain() != host {
            return None;
        }

        let row = self
            .storage
            .room_affiliation_of(from.domain(), from.localpart()?, peer)
            .await
            .ok()??;
        row.subscription.is_some().then_some(author)
    }
}

/// The account that wrote an archived room message, if a notification may reveal it. `peer` is that account's address, from the
/// archive row.
///
/// A room can keep its occupants' addresses secret, and only the room knows whom it may name. So `event`, which came from the
/// room, must name its own author. The archived message must then be from the same account under the same nickname, or from an
/// occupant whose nickname is the account's user name.
fn public_author(event: &Summary, message: &Stanza, peer: &str) -> Option<BareJid> {
    let named = event.message.author.as_ref()?;
    let author = BareJid::parse(peer).ok()?;
    let from = message.from()?;
    let is_same = author == *named && *from == event.sender;
    (is_same || author.localpart() == from.resource()).then_some(author)
}
