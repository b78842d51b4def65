//! The in-memory queue of pending push notifications. It does no I/O.
//!
//! For each device, the queue keeps the newest call and the newest other event of each chat, and a few silent events. Memory
//! therefore depends on the number of chats, and not on how long a push service is down.
//!
//! Each waiting device has a task (`sender.rs`), which sees the device's `Events` through a watch channel. It handles the first
//! event, calls `settle` to remove it, and calls `finish` when none is left.
//!
//! The queue collects the markers to write, and those to delete because no event needs them any more. A periodic flush in
//! `markers.rs` takes both sets and carries them out. A marker has the time of its event, and a deletion names a time too, so
//! that it spares a marker that a newer event has written under the same key.

use std::collections::hash_map::Entry;
use std::collections::{HashMap, HashSet};
use std::hash::Hash;
use std::sync::Arc;
use std::time::Duration;

use eider_base::metrics::Metrics;
use eider_storage::{AccountId, MarkerKey, PushDue, Timestamp};
use eider_xmpp::jid::Jid;
use eider_xmpp::payload::visible::Visible;
use tokio::sync::watch;
use tokio::time::Instant;

use super::markers;
use super::summary::Summary;
use super::tallies::COMMITTED_WITHIN;

/// The most devices that wait on one member.
const DEVICES_MAX: usize = 100_000;
/// The most chats whose events wait for one device.
const CHATS_MAX: usize = 500;
/// While this many events wait on one member, a device's limit is [`CHATS_MIN`] chats instead.
const EVENTS_MAX: usize = 200_000;
const CHATS_MIN: usize = 8;
/// The delay of a notification that only clears another one or changes the badge. A conversation often continues meanwhile, which
/// makes it needless.
const SILENT_DELAY: Duration = Duration::from_secs(10);
/// How long a waiting event's own copy of the text is used.
const TEXT_LIFETIME: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct DeviceKey {
    pub account: AccountId,
    pub device: i64,
}

impl DeviceKey {
    pub const fn new(account: AccountId, device: i64) -> DeviceKey {
        DeviceKey { account, device }
    }
}

/// An event that a device has not been notified of.
#[derive(Clone)]
pub(super) struct PendingEvent {
    pub summary: Arc<Summary>,
    /// When this member learned of it.
    pub since: Instant,
    /// When it may be sent.
    pub due_at: Instant,
    pub marker: MarkerKey,
    /// Whether its message may have been read or retracted meanwhile. That is then checked before the user is alerted.
    pub may_be_stale: bool,
    /// For an edit that alerts in place of an unannounced message, the time of that message.
    pub stands_for: Option<i64>,
    /// Whether it is a call whose ringing has been announced or skipped. It is announced as missed, unless an event replaces it.
    pub has_rung: bool,
}

/// The events that wait for one device. The fields are in the order in which they are handled.
#[derive(Default)]
pub(super) struct Events {
    /// The newest event of each chat's call. The last one is the most urgent.
    calls: Vec<PendingEvent>,
    /// The newest event of each chat, oldest first.
    chats: Vec<PendingEvent>,
    /// The silent event that makes the app connect.
    resume: Option<PendingEvent>,
    /// The events that clear the notification of a chat, oldest first.
    clears: Vec<PendingEvent>,
    /// The silent event that updates the unread count on the app's icon.
    badge: Option<PendingEvent>,
    /// The calls that ring on the device, oldest first.
    rung: Vec<PendingEvent>,
}

impl Events {
    /// The event to handle first.
    pub fn first(&self) -> Option<&PendingEvent> {
        let urgent = self.calls.last().or(self.others().next());
        urgent.or(self.rung.first())
    }

    /// The events that are not calls.
    pub fn others(&self) -> impl Iterator<Item = &PendingEvent> {
        let silent = self.resume.iter().chain(&self.clears).chain(&self.badge);
        self.chats.iter().chain(silent)
    }

    fn all(&self) -> impl Iterator<Item = &PendingEvent> {
        self.calls.iter().chain(self.others()).chain(&self.rung)
    }

    /// Adds an event, or merges it with the one that it replaces. At the limit of `chats_max` chats, a new chat displaces the
    /// oldest one, whereas a new clear event is dropped.
    fn add(&mut self, mut event: PendingEvent, chats_max: usize) {
        let sender = event.summary.sender.clone();
        if event.summary.clears() {
            // Keep an event that is already queued. It serves the same purpose, and replacing it would restart its delay. Only the
            // retraction of an unrecorded message gives way to a certain event (`None`) or an older message, as it may be dropped.
            let position = event.summary.unrecorded_position();
            self.clears
                .retain(|old| !old.is_in(&sender) || old.summary.unrecorded_position() <= position);
            if self.clears.len() < chats_max && !self.clears.iter().any(|old| old.is_in(&sender)) {
                self.clears.push(event);
            }
        } else if event.summary.is_badge() {
            if let Some(old) = &self.badge {
                // Keep the queued badge's due time, so that a series of changes cannot delay it for ever. The count is read when
                // the badge is sent. A change without an archive row may not be committed yet, so the badge must also wait for
                // `COMMITTED_WITHIN`, the time that a commit usually takes at most.
                let is_committed = event.summary.message.archived.is_some();
                let earliest = (!is_committed).then(|| event.since + COMMITTED_WITHIN);
                event.due_at = earliest.map_or(old.due_at, |at| at.max(old.due_at));
            }
            self.badge = Some(event);
        } else if event.summary.silent.is_some() {
            self.resume = Some(event);
        } else if event.summary.kind == Visible::Call {
            self.add_call(event, chats_max);
        } else {
            // An edit makes no sound. But if it replaces the event of a message that has not been announced yet, the user would
            // never be alerted. It is then treated as a new message, provided that it is still unread when it is sent.
            let is_unannounced =
                |old: &&PendingEvent| old.is_in(&sender) && !old.summary.message.is_edit;
            if event.summary.message.is_edit
                && let Some(old) = self.chats.iter().find(is_unannounced)
            {
                event.stands_for = Some(old.announces());
                Arc::make_mut(&mut event.summary).message.is_edit = false;
                event.may_be_stale = true;
            }
            // A new message makes the chat's pending clear event obsolete, which would remove the new notification.
            if !event.summary.message.is_edit {
                self.clears.retain(|old| !old.is_in(&sender));
            }
            self.chats.retain(|old| !old.is_in(&sender));
            if self.chats.len() >= chats_max {
                self.chats.remove(0);
            }
            self.chats.push(event);
        }
    }

    /// Replaces the event of the chat's call. A call that rings is more urgent than the end of another one.
    fn add_call(&mut self, mut event: PendingEvent, chats_max: usize) {
        if let Some(old) = self
            .rung
            .iter()
            .find(|old| old.is_in(&event.summary.sender))
        {
            let rang_for = event.summary.at - old.summary.at;
            if let Some(answered) = &mut Arc::make_mut(&mut event.summary).message.answered {
                answered.answer = answered.answer.after_ringing(rang_for);
            }
        }
        self.calls.retain(|old| !old.is_in(&event.summary.sender));
        self.rung.retain(|old| !old.is_in(&event.summary.sender));
        if self.calls.len() >= chats_max {
            self.calls.remove(0);
        }
        if event.summary.message.is_cancelled_call {
            self.calls.insert(0, event);
        } else {
            self.calls.push(event);
        }
    }

    /// Whether a waiting event must not wait for the work on this one. A call interrupts everything else.
    pub fn interrupts(&self, event: &PendingEvent) -> bool {
        let can_wait = event.summary.is_badge() || event.summary.clears() || event.has_rung;
        self.calls.last().is_some_and(|call| !call.is(event))
            || (can_wait && (!self.chats.is_empty() || self.resume.is_some()))
    }
}

impl PendingEvent {
    pub fn new(summary: Arc<Summary>, marker: MarkerKey) -> PendingEvent {
        let since = Instant::now();
        let is_delayed = summary.clears() || summary.is_badge();
        PendingEvent {
            summary,
            since,
            due_at: if is_delayed {
                since + SILENT_DELAY
            } else {
                since
            },
            marker,
            may_be_stale: false,
            stands_for: None,
            has_rung: false,
        }
    }

    /// The summary to send at `now`. After a long wait it lacks the text, which the archive may have lost meanwhile. Direct
    /// notifications then read the text from the archive, as they do after a restart.
    pub fn summary_at(&self, now: Instant) -> Arc<Summary> {
        let mut summary = self.summary.clone();
        if now >= self.since + TEXT_LIFETIME {
            Arc::make_mut(&mut summary).text = None;
        }
        summary
    }

    /// The time of the message for which it alerts the user.
    fn announces(&self) -> i64 {
        self.stands_for.unwrap_or(self.summary.at)
    }

    fn is_in(&self, chat: &Jid) -> bool {
        self.summary.sender.bare_str() == chat.bare_str()
    }

    /// Whether both are the same event. A device's task works on a clone, which shares the summary with the queued event.
    fn is(&self, other: &PendingEvent) -> bool {
        Arc::ptr_eq(&self.summary, &other.summary)
    }
}

struct WaitingDevice {
    events: watch::Sender<Events>,
    /// The device's markers that may be in the database, by marker key, each with the time of its newest event. When no event
    /// needs a marker any more, its entry moves to `Queue::markers_to_delete`.
    stored_markers: HashMap<MarkerKey, Timestamp>,
}

fn keep_newest<K: Eq + Hash>(times: &mut HashMap<K, Timestamp>, key: K, at: Timestamp) {
    let known = times.entry(key).or_insert(at);
    *known = at.max(*known);
}

pub(super) enum Added {
    /// The device was not waiting, so the caller must start a task for it.
    First(watch::Receiver<Events>),
    /// The event was passed to the device's running task.
    Merged,
    /// Too many devices are waiting.
    Full,
}

/// The waiting devices of one member.
#[derive(Default)]
pub(super) struct Queue {
    waiting: HashMap<DeviceKey, WaitingDevice>,
    event_count: usize,
    /// The markers that must be written, each as its device and the marker's key.
    markers_to_write: HashSet<(DeviceKey, MarkerKey)>,
    /// The markers that must be deleted, by account and marker key, each with a time. A stored marker that is newer stays.
    markers_to_delete: HashMap<(AccountId, MarkerKey), Timestamp>,
}

impl Queue {
    pub fn count(&self) -> usize {
        self.waiting.len()
    }

    /// Adds an event. `is_marked` is whether its marker is already in the database. If not, it is scheduled to be written.
    pub fn add(&mut self, key: DeviceKey, event: PendingEvent, is_marked: bool) -> Added {
        let is_full = self.waiting.len() >= DEVICES_MAX;
        let (waiting, added) = match self.waiting.entry(key) {
            Entry::Occupied(known) => (known.into_mut(), Added::Merged),
            Entry::Vacant(_) if is_full => return Added::Full,
            Entry::Vacant(new) => {
                let (events, receiver) = watch::channel(Events::default());
                let device = WaitingDevice {
                    events,
                    stored_markers: HashMap::new(),
                };
                (new.insert(device), Added::First(receiver))
            }
        };
        // Record the marker for later deletion even without `is_marked`, because the member that served the account before may
        // have written it.
        keep_newest(
            &mut waiting.stored_markers,
            event.marker,
            Timestamp(event.summary.at),
        );
        if !is_marked {
            self.markers_to_write.insert((key, event.marker));
        }
        let chats_max = self.chats_max();
        self.modify(key, |events| events.add(event, chats_max));
        added
    }

    fn chats_max(&self) -> usize {
        if self.event_count < EVENTS_MAX {
            CHATS_MAX
        } else {
            CHATS_MIN
        }
    }

    /// Keeps a call whose ringing has been announced, unless a newer event has replaced it.
    pub fn keep_rung(&mut self, key: DeviceKey, event: &PendingEvent) {
        let chats_max = self.chats_max();
        self.modify(key, |events| {
            let Some(index) = events.calls.iter().position(|call| call.is(event)) else {
                return;
            };
            let mut call = events.calls.remove(index);
            call.has_rung = true;
            if events.rung.len() < chats_max {
                events.rung.push(call);
            }
        });
    }

    /// Changes a device's events, and schedules the removal of the markers that none of them needs any more.
    fn modify(&mut self, key: DeviceKey, change: impl FnOnce(&mut Events)) {
        let Some(waiting) = self.waiting.get_mut(&key) else {
            return;
        };
        self.event_count -= waiting.events.borrow().all().count();
        waiting.events.send_modify(change);
        let events = waiting.events.borrow();
        self.event_count += events.all().count();
        let needed: HashSet<MarkerKey> = events.all().map(|event| event.marker).collect();
        for (marker, at) in waiting
            .stored_markers
            .extract_if(|marker, _| !needed.contains(marker))
        {
            keep_newest(&mut self.markers_to_delete, (key.account, marker), at);
        }
    }

    /// Removes an event that needs no more work, unless a newer one has replaced it.
    pub fn settle(&mut self, key: DeviceKey, event: &PendingEvent) {
        self.modify(key, |events| {
            events.calls.retain(|call| !call.is(event));
            events.rung.retain(|call| !call.is(event));
            events.chats.retain(|chat| !chat.is(event));
            events.resume.take_if(|resume| resume.is(event));
            events.clears.retain(|clear| !clear.is(event));
            events.badge.take_if(|badge| badge.is(event));

            // An edit that arrived while its message was being announced must not alert again.
            for edit in &mut events.chats {
                if edit.stands_for == Some(event.announces()) && edit.is_in(&event.summary.sender) {
                    edit.stands_for = None;
                    Arc::make_mut(&mut edit.summary).message.is_edit = true;
                }
            }
        });
    }

    /// Removes an event that another member has taken over. Its marker is not deleted, because that member still needs it.
    pub fn hand_over(&mut self, key: DeviceKey, event: &PendingEvent) {
        if let Some(waiting) = self.waiting.get_mut(&key) {
            waiting.stored_markers.remove(&event.marker);
        }
        self.settle(key, event);
    }

    /// Records that the message of the event that waits for a chat may have been read or retracted.
    pub fn mark_stale(&mut self, key: DeviceKey, chat: &Jid) {
        if let Some(waiting) = self.waiting.get(&key) {
            // The device's task is not woken, because that would end its pause after a failure.
            waiting.events.send_if_modified(|events| {
                for event in events.chats.iter_mut().filter(|event| event.is_in(chat)) {
                    event.may_be_stale = true;
                }
                false
            });
        }
    }

    /// Removes the text from the event that waits for a chat, because it may be that of a retracted message.
    pub fn forget_text(&mut self, key: DeviceKey, chat: &Jid) {
        if let Some(waiting) = self.waiting.get(&key) {
            waiting.events.send_modify(|events| {
                for event in events.chats.iter_mut().filter(|event| event.is_in(chat)) {
                    Arc::make_mut(&mut event.summary).forget_content();
                }
            });
        }
    }

    /// Removes a device if no event waits for it, and returns true in that case.
    pub fn finish(&mut self, key: DeviceKey) -> bool {
        let waiting = self.waiting.get(&key);
        if waiting.is_some_and(|device| device.events.borrow().first().is_some()) {
            return false;
        }
        self.waiting.remove(&key);
        true
    }

    /// Whether the event of a marker that was read from the database must not be queued again. That is so if it, or a newer event
    /// with the same marker key, is waiting here, or has been handled and its marker is about to be deleted.
    pub fn knows(&self, key: DeviceKey, marker: &PushDue) -> bool {
        let waiting = self.waiting.get(&key);
        let waiting = waiting.and_then(|waiting| waiting.stored_markers.get(&marker.key));
        // `None` sorts before any time, so an unknown key yields false.
        waiting.max(self.markers_to_delete.get(&(key.account, marker.key))) >= Some(&marker.at)
    }

    /// Schedules the deletion of a marker that was written in advance, for an event at the time `at` that is not queued after
    /// all. If a queued event has the same marker key, the marker is deleted only once that event no longer needs it.
    pub fn withdraw(&mut self, key: DeviceKey, marker: MarkerKey, at: Timestamp) {
        let waiting = self.waiting.get_mut(&key);
        match waiting.filter(|waiting| waiting.stored_markers.contains_key(&marker)) {
            Some(waiting) => keep_newest(&mut waiting.stored_markers, marker, at),
            None => self.clear_later(key.account, marker, at),
        }
    }

    /// Schedules the removal of a marker.
    pub fn clear_later(&mut self, account: AccountId, marker: MarkerKey, at: Timestamp) {
        keep_newest(&mut self.markers_to_delete, (account, marker), at);
    }

    /// Schedules writing a marker, if an event still needs it then.
    pub fn mark_later(&mut self, key: DeviceKey, marker: MarkerKey) {
        self.markers_to_write.insert((key, marker));
    }

    /// Takes the markers that must be written, each with its device. Those whose events have left the queue are dropped.
    pub fn take_to_write(&mut self) -> Vec<(DeviceKey, PushDue)> {
        let to_write = std::mem::take(&mut self.markers_to_write);
        let build = |(key, marker): (DeviceKey, MarkerKey)| {
            let events = self.waiting.get(&key)?.events.borrow();
            // If several events have this marker key, the marker describes a visible one, and of those the newest.
            let all = events.all().filter(|event| event.marker == marker);
            let newest = all
                .map(|event| &event.summary)
                .max_by_key(|summary| (summary.silent.is_none(), summary.at))?;
            Some((key, markers::build(key, marker, newest)))
        };
        to_write.into_iter().filter_map(build).collect()
    }

    pub fn take_to_delete(&mut self) -> Vec<(AccountId, MarkerKey, Timestamp)> {
        let to_delete = std::mem::take(&mut self.markers_to_delete).into_iter();
        to_delete
            .map(|((account, marker), at)| (account, marker, at))
            .collect()
    }

    pub fn measure(&self, metrics: &Metrics) {
        metrics.limit("push_queue_devices", self.count(), DEVICES_MAX);
    }
}

#[cfg(test)]
mod tests {
    use eider_xmpp::payload::calls::CallAnswer;

    use super::*;
    use crate::push::summary::{Answered, Silent};

    const KEY: DeviceKey = DeviceKey::new(AccountId(1), 7);
    const MARKER: MarkerKey = MarkerKey(7);

    fn event(kind: Visible, at: i64) -> PendingEvent {
        let summary = Summary {
            at,
            kind,
            sender: Jid::parse("a@b").expect("valid"),
            is_group: false,
            text: Some("secret".to_owned()),
            proposal: None,
            silent: None,
            message: Default::default(),
        };
        PendingEvent::new(Arc::new(summary), MARKER)
    }

    #[test]
    fn each_chat_keeps_its_marker_until_it_is_settled() {
        let mut queue = Queue::default();
        let chat = |number: i64| {
            let mut event = event(Visible::Message, number);
            Arc::make_mut(&mut event.summary).sender = Jid::parse(&format!("{number}@b")).unwrap();
            event.marker = MarkerKey(number);
            event
        };
        let chats: Vec<_> = (1..=20).map(chat).collect();
        for event in &chats {
            queue.add(KEY, event.clone(), false);
        }
        assert_eq!(queue.take_to_write().len(), 20);
        queue.settle(KEY, &chats[0]);
        queue.hand_over(KEY, &chats[1]);
        assert_eq!(
            queue.take_to_delete(),
            [(KEY.account, MarkerKey(1), Timestamp(1))]
        );
        assert_eq!(queue.event_count, 18);
    }

    #[test]
    fn a_device_keeps_its_call_and_its_newest_message() {
        let mut queue = Queue::default();
        let Added::First(events) = queue.add(KEY, event(Visible::Call, 1), true) else {
            panic!("no task was asked for");
        };
        for at in 2..=1_000 {
            let added = queue.add(KEY, event(Visible::Message, at), false);
            assert!(matches!(added, Added::Merged));
        }
        let markers = queue.take_to_write();
        assert_eq!(markers.len(), 1);
        assert!(!markers[0].1.summary.contains("secret"));
        for at in [1, 1_000] {
            assert!(!queue.finish(KEY));
            let first = events.borrow().first().cloned().expect("waiting");
            assert_eq!(first.summary.at, at);
            queue.settle(KEY, &first);
        }
        assert!(queue.finish(KEY));
        assert_eq!(
            queue.take_to_delete(),
            [(KEY.account, MARKER, Timestamp(1_000))]
        );
    }

    #[test]
    fn a_call_that_has_rung_waits_behind_messages_until_it_is_replaced() {
        let mut queue = Queue::default();
        let call = event(Visible::Call, 1);
        let Added::First(events) = queue.add(KEY, call.clone(), true) else {
            panic!("no task was asked for");
        };
        let first = || events.borrow().first().cloned().expect("waiting");
        queue.keep_rung(KEY, &call);
        assert!(first().has_rung);
        assert!(queue.take_to_delete().is_empty());

        let message = event(Visible::Message, 2);
        queue.add(KEY, message.clone(), true);
        assert_eq!(first().summary.at, 2);
        queue.settle(KEY, &message);

        let mut end = event(Visible::Call, 3);
        Arc::make_mut(&mut end.summary).message.is_cancelled_call = true;
        queue.add(KEY, end, true);
        assert_eq!(first().summary.at, 3);
        queue.settle(KEY, &first());
        assert!(queue.finish(KEY));
    }

    #[test]
    fn a_late_rejection_without_a_reason_is_a_missed_call() {
        for (seconds, expected) in [(5, CallAnswer::Unexplained), (30, CallAnswer::Busy)] {
            let mut events = Events::default();
            events.rung.push(event(Visible::Call, 0));
            let mut end = event(Visible::Call, seconds * 1_000_000);
            Arc::make_mut(&mut end.summary).message.answered = Some(Answered {
                answer: CallAnswer::Unexplained,
                resource: None,
            });
            events.add(end, CHATS_MAX);
            let answered = events.calls[0].summary.message.answered.as_ref();
            assert_eq!(answered.map(|one| one.answer), Some(expected));
        }
    }

    #[test]
    fn a_withdrawn_marker_stays_while_its_device_waits() {
        let (mut queue, event) = (Queue::default(), event(Visible::Message, 1));
        queue.add(KEY, event.clone(), true);
        queue.withdraw(KEY, MARKER, Timestamp(2));
        assert!(queue.take_to_delete().is_empty());
        queue.settle(KEY, &event);
        assert!(queue.finish(KEY));
        assert_eq!(
            queue.take_to_delete(),
            [(KEY.account, MARKER, Timestamp(2))]
        );
        queue.withdraw(KEY, MARKER, Timestamp(3));
        assert_eq!(
            queue.take_to_delete(),
            [(KEY.account, MARKER, Timestamp(3))]
        );
    }

    #[test]
    fn the_number_of_waiting_devices_is_limited() {
        let (mut queue, event) = (Queue::default(), event(Visible::Message, 1));
        for device in 0..DEVICES_MAX as i64 {
            queue.add(DeviceKey::new(KEY.account, device), event.clone(), true);
        }
        let refused = queue.add(DeviceKey::new(KEY.account, -1), event.clone(), true);
        assert!(matches!(refused, Added::Full));
        assert!(matches!(queue.add(KEY, event, true), Added::Merged));
    }

    #[test]
    fn an_event_that_has_waited_long_is_sent_without_its_copy_of_the_text() {
        let summary = Summary {
            text: Some("hello".to_owned()),
            silent: None,
            ..Summary::silent(Silent::Clear, Jid::parse("anna@example.org").unwrap())
        };
        let event = PendingEvent::new(Arc::new(summary), MARKER);
        assert!(event.summary_at(event.since).text.is_some());
        assert!(event.summary_at(event.since + TEXT_LIFETIME).text.is_none());
    }

    #[test]
    fn a_message_interrupts_a_badge_but_not_another_message() {
        let mut badge = event(Visible::Message, 1);
        Arc::make_mut(&mut badge.summary).silent = Some(Silent::Badge);
        let mut events = Events::default();
        events.add(badge.clone(), CHATS_MAX);
        assert!(!events.interrupts(&badge));

        events.add(event(Visible::Message, 2), CHATS_MAX);
        assert!(events.interrupts(&badge));
        assert!(!events.interrupts(&event(Visible::Message, 1)));
    }

    #[test]
    fn an_edit_alerts_only_until_its_message_has_been_announced() {
        let mut queue = Queue::default();
        let message = event(Visible::Message, 1);
        let Added::First(events) = queue.add(KEY, message.clone(), true) else {
            panic!("no task was asked for");
        };
        let is_quiet = || events.borrow().first().unwrap().summary.message.is_edit;

        for at in [2, 3] {
            let mut edit = event(Visible::Message, at);
            Arc::make_mut(&mut edit.summary).message.is_edit = true;
            queue.add(KEY, edit, true);
            assert!(!is_quiet());
        }

        queue.settle(KEY, &message);
        assert!(is_quiet());
    }
}
