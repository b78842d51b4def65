//! The queue of pending push notifications. It also tracks which *markers* (the database rows for pending notifications) must be
//! written or deleted. It does no I/O.
//!
//! For each device it keeps the newest call, the newest event of a few chats, and a few silent events. Memory therefore depends
//! on the number of devices, and not on how long an app server is down.

use std::collections::hash_map::Entry;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use eider_base::metrics::Metrics;
use eider_storage::{AccountId, PushDue, Timestamp};
use eider_xmpp::jid::Jid;
use tokio::sync::watch;
use tokio::time::Instant;

use super::summary::Summary;
use super::visible::Visible;

/// The most devices that wait on one member.
const DEVICES_MAX: usize = 100_000;
/// The most chats whose events wait for one device.
const CHATS_MAX: usize = 8;
/// How long a waiting event's own copy of the text is used.
const TEXT_KEPT: Duration = Duration::from_secs(60);

/// An account and one of its devices.
pub(super) type Key = (AccountId, i64);

/// An event that a device has not been notified of.
#[derive(Clone)]
pub(super) struct PendingEvent {
    pub summary: Arc<Summary>,
    /// When this member learned of it.
    pub since: Instant,
}

/// The events that wait for one device.
#[derive(Default)]
pub(super) struct Events {
    call: Option<PendingEvent>,
    /// Oldest first.
    chats: Vec<PendingEvent>,
    resume: Option<PendingEvent>,
    /// The events that clear the notification of a chat, oldest first.
    clears: Vec<PendingEvent>,
}

impl Events {
    /// The event to handle first.
    pub fn first(&self) -> Option<&PendingEvent> {
        self.call.as_ref().or(self.others().next())
    }

    /// The events that are not calls.
    pub fn others(&self) -> impl Iterator<Item = &PendingEvent> {
        self.chats.iter().chain(&self.resume).chain(&self.clears)
    }

    fn add(&mut self, mut event: PendingEvent) {
        let sender = event.summary.sender.clone();
        if event.summary.clears() {
            // Keep an event that is already queued. It serves the same purpose, and replacing it would restart its delay.
            if self.clears.len() < CHATS_MAX && !self.clears.iter().any(|old| old.is_in(&sender)) {
                self.clears.push(event);
            }
        } else if event.summary.silent.is_some() {
            self.resume = Some(event);
        } else if event.summary.kind == Visible::Call {
            self.call = Some(event);
        } else {
            // An edit makes no sound, unless it replaces a message that has not been announced yet.
            let is_unannounced =
                |old: &PendingEvent| old.is_in(&sender) && !old.summary.message.is_edit;
            if event.summary.message.is_edit && self.chats.iter().any(is_unannounced) {
                Arc::make_mut(&mut event.summary).message.is_edit = false;
            }
            self.clears.retain(|old| !old.is_in(&sender));
            self.chats.retain(|old| !old.is_in(&sender));
            if self.chats.len() == CHATS_MAX {
                self.chats.remove(0);
            }
            self.chats.push(event);
        }
    }

    /// Whether a call other than this event is waiting.
    pub fn has_call_besides(&self, event: &PendingEvent) -> bool {
        self.call.as_ref().is_some_and(|call| !call.is(event))
    }
}

impl PendingEvent {
    /// The summary to send at `now`. After a long wait it lacks the text, which the archive may have lost meanwhile. Direct
    /// notifications then read the text from the archive, as they do after a restart.
    pub fn summary_at(&self, now: Instant) -> Arc<Summary> {
        let mut summary = self.summary.clone();
        if now >= self.since + TEXT_KEPT {
            Arc::make_mut(&mut summary).text = None;
        }
        summary
    }

    fn is_in(&self, chat: &Jid) -> bool {
        self.summary.sender.bare_str() == chat.bare_str()
    }

    fn is(&self, other: &PendingEvent) -> bool {
        Arc::ptr_eq(&self.summary, &other.summary)
    }
}

struct Waiting {
    events: watch::Sender<Events>,
    /// The time of the newest marker that the database may have.
    marked: Timestamp,
}

/// The result of [`Queue::add`].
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
    waiting: HashMap<Key, Waiting>,
    /// Waiting devices whose marker must be written.
    unmarked: HashSet<Key>,
    /// Markers that must be removed, with their times.
    finished: HashMap<Key, Timestamp>,
}

impl Queue {
    /// The number of waiting devices.
    pub fn count(&self) -> usize {
        self.waiting.len()
    }

    /// Adds an event. `is_marked` is whether its marker is in the database.
    pub fn add(&mut self, key: Key, event: PendingEvent, is_marked: bool) -> Added {
        let is_full = self.waiting.len() >= DEVICES_MAX;
        let (waiting, is_first) = match self.waiting.entry(key) {
            Entry::Occupied(known) => (known.into_mut(), false),
            Entry::Vacant(_) if is_full => return Added::Full,
            Entry::Vacant(new) => {
                let (events, marked) = (watch::Sender::default(), Timestamp(0));
                (new.insert(Waiting { events, marked }), true)
            }
        };
        // Even without `is_marked`, the member that served the account before may have written a marker.
        waiting.marked = waiting.marked.max(Timestamp(event.summary.at));
        if !is_marked {
            self.unmarked.insert(key);
        }
        waiting.events.send_modify(|events| events.add(event));
        if is_first {
            Added::First(waiting.events.subscribe())
        } else {
            Added::Merged
        }
    }

    /// Removes an event that needs no more work, unless a newer one has replaced it.
    pub fn settle(&mut self, key: Key, event: &PendingEvent) {
        if let Some(waiting) = self.waiting.get(&key) {
            waiting.events.send_modify(|events| {
                events.call.take_if(|call| call.is(event));
                events.chats.retain(|chat| !chat.is(event));
                events.resume.take_if(|resume| resume.is(event));
                events.clears.retain(|clear| !clear.is(event));
            });
        }
    }

    /// Removes the text from the event that waits for a chat, because it may be that of a retracted message.
    pub fn forget_text(&mut self, key: Key, chat: &Jid) {
        if let Some(waiting) = self.waiting.get(&key) {
            waiting.events.send_modify(|events| {
                for event in events.chats.iter_mut().filter(|event| event.is_in(chat)) {
                    let summary = Arc::make_mut(&mut event.summary);
                    (summary.text, summary.message.has_text) = (None, false);
                }
            });
        }
    }

    /// Removes a device if no event waits for it, and returns true in that case. Its marker is removed too, unless another
    /// member has taken over.
    pub fn finish(&mut self, key: Key, keeps_marker: bool) -> bool {
        let Entry::Occupied(known) = self.waiting.entry(key) else {
            return true;
        };
        if known.get().events.borrow().first().is_some() {
            return false;
        }
        self.unmarked.remove(&key);
        let at = known.remove().marked;
        if !keeps_marker {
            self.clear_later(key, at);
        }
        true
    }

    /// Whether the event of this marker is waiting, or has been handled.
    pub fn knows(&self, marker: &PushDue) -> bool {
        let key = (marker.account, marker.device);
        let waiting = self.waiting.get(&key).map(|waiting| &waiting.marked);
        waiting.max(self.finished.get(&key)) >= Some(&marker.at)
    }

    /// Schedules the removal of a marker whose event was cancelled. If the device has other events queued, it is removed after
    /// them.
    pub fn withdraw(&mut self, key: Key, at: Timestamp) {
        match self.waiting.get_mut(&key) {
            Some(waiting) => waiting.marked = waiting.marked.max(at),
            None => self.clear_later(key, at),
        }
    }

    /// Schedules the removal of a marker.
    pub fn clear_later(&mut self, key: Key, at: Timestamp) {
        let known = self.finished.entry(key).or_insert(at);
        *known = at.max(*known);
    }

    /// Schedules writing the marker of a device that is still waiting.
    pub fn mark_later(&mut self, key: Key) {
        if self.waiting.contains_key(&key) {
            self.unmarked.insert(key);
        }
    }

    /// Takes the markers that must be written.
    pub fn take_unmarked(&mut self) -> Vec<PushDue> {
        let unmarked = std::mem::take(&mut self.unmarked);
        let marker = |key: Key| {
            let events = self.waiting.get(&key)?.events.borrow();
            let all = events.call.iter().chain(events.others());
            let newest = all
                .map(|event| &event.summary)
                .max_by_key(|one| (one.silent.is_none(), one.at))?;
            Some(PushDue {
                account: key.0,
                device: key.1,
                at: Timestamp(newest.at),
                summary: newest.encode_for_marker(),
            })
        };
        unmarked.into_iter().filter_map(marker).collect()
    }

    /// Takes the markers that must be removed.
    pub fn take_finished(&mut self) -> Vec<(AccountId, i64, Timestamp)> {
        let finished = std::mem::take(&mut self.finished).into_iter();
        finished.map(|(key, at)| (key.0, key.1, at)).collect()
    }

    pub fn measure(&self, metrics: &Metrics) {
        metrics.limit("push_queue_devices", self.count(), DEVICES_MAX);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: Key = (AccountId(1), 7);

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
        PendingEvent {
            summary: Arc::new(summary),
            since: Instant::now(),
        }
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
        let markers = queue.take_unmarked();
        assert_eq!(markers.len(), 1);
        assert!(!markers[0].summary.contains("secret"));
        for at in [1, 1_000] {
            assert!(!queue.finish(KEY, false));
            let first = events.borrow().first().cloned().expect("waiting");
            assert_eq!(first.summary.at, at);
            queue.settle(KEY, &first);
        }
        assert!(queue.finish(KEY, false));
        assert_eq!(queue.take_finished(), [(KEY.0, KEY.1, Timestamp(1_000))]);
    }

    #[test]
    fn a_withdrawn_marker_stays_while_its_device_waits() {
        let (mut queue, event) = (Queue::default(), event(Visible::Message, 1));
        queue.add(KEY, event.clone(), true);
        queue.withdraw(KEY, Timestamp(2));
        assert!(queue.take_finished().is_empty());
        queue.settle(KEY, &event);
        assert!(queue.finish(KEY, false));
        assert_eq!(queue.take_finished(), [(KEY.0, KEY.1, Timestamp(2))]);
        queue.withdraw(KEY, Timestamp(3));
        assert_eq!(queue.take_finished(), [(KEY.0, KEY.1, Timestamp(3))]);
    }

    #[test]
    fn the_number_of_waiting_devices_is_limited() {
        let (mut queue, event) = (Queue::default(), event(Visible::Message, 1));
        for device in 0..DEVICES_MAX as i64 {
            queue.add((KEY.0, device), event.clone(), true);
        }
        let refused = queue.add((KEY.0, -1), event.clone(), true);
        assert!(matches!(refused, Added::Full));
        assert!(matches!(queue.add(KEY, event, true), Added::Merged));
    }

    #[test]
    fn an_event_that_has_waited_long_is_sent_without_its_copy_of_the_text() {
        let summary = Summary {
            text: Some("hello".to_owned()),
            silent: None,
            ..Summary::silent(
                crate::push::summary::Silent::Clear,
                Jid::parse("anna@example.org").unwrap(),
            )
        };
        let event = PendingEvent {
            summary: Arc::new(summary),
            since: Instant::now(),
        };
        assert!(event.summary_at(event.since).text.is_some());
        assert!(event.summary_at(event.since + TEXT_KEPT).text.is_none());
    }
}
