//! Silent push notifications, which show nothing to the user. They make an app connect (`Silent::Resume`), remove its
//! notification for a chat, or update its unread count. A device that `always_alerts`, such as a browser, shows something for
//! every notification, so `Wake::silent` leaves it out.
//!
//! `ShownChats` remembers the visible notifications that were sent, in order to avoid useless later ones. A device is asked to
//! remove a notification only if one is recorded as shown, or may be older than the records (`unrecorded.rs`). And the correction
//! of a room's message is not sent to a device that is known not to show the original.

use std::hash::BuildHasher as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use eider_base::{clock, retry, tasks};
use eider_xmpp::jid::Jid;
use foldhash::fast::FixedState;
use quick_cache::sync::Cache;

use super::Push;
use super::queue::DeviceKey;
use super::select::Wake;
use super::summary::{MessageDetails, Silent, Summary};
use crate::account::cache::CachedAccount;

/// The most notifications that one member remembers.
const SHOWN_MAX: usize = 200_000;

/// The last visible notification for each pair of a device and a chat. The key is a hash of that pair. Entries can be evicted, so
/// a missing entry means that nothing is known.
pub(super) struct ShownChats {
    last: Cache<u64, LastNotification>,
    /// When this member started, or last took over accounts. Earlier notifications may be missing.
    since: AtomicI64,
}

/// A device's latest notification for a chat.
#[derive(Clone, Copy)]
struct LastNotification {
    /// When it was sent.
    at: i64,
    /// A hash of the id that the message had before any correction.
    message: u64,
    /// Whether the device has removed the notification, or is being asked to.
    is_cleared: bool,
    /// A hash of what it says, once the push service has accepted it.
    wording: Option<u64>,
}

impl ShownChats {
    pub fn new() -> ShownChats {
        ShownChats {
            last: Cache::new(SHOWN_MAX),
            since: AtomicI64::new(clock::timestamp().0),
        }
    }

    /// Notes that accounts have arrived whose devices another member has notified.
    pub fn restart_records(&self) {
        self.since.store(clock::timestamp().0, Ordering::Relaxed);
    }

    fn entry(device: DeviceKey, chat: &Jid) -> u64 {
        FixedState::default().hash_one((device, chat.bare_str()))
    }

    /// Hashes a message's id. A correction uses the id that it replaces, so it gets the same hash as its original.
    fn message(summary: &Summary) -> u64 {
        let details = &summary.message;
        FixedState::default().hash_one(details.replaces.as_ref().or(details.id.as_ref()))
    }

    /// Records a notification.
    pub fn add(&self, device: DeviceKey, summary: &Summary) {
        let shown = LastNotification {
            at: clock::timestamp().0,
            message: ShownChats::message(summary),
            is_cleared: false,
            wording: None,
        };
        self.last
            .insert(ShownChats::entry(device, &summary.sender), shown);
    }

    /// `None` if the text is not known, because it is read from the archive later.
    fn wording(summary: &Summary, shows_text: bool) -> Option<u64> {
        let hasher = FixedState::default();
        if shows_text && summary.message.has_text {
            Some(hasher.hash_one(summary.text.as_ref()?))
        } else {
            Some(hasher.hash_one(summary.message.is_edit))
        }
    }

    /// Records that the push service has accepted the chat's last notification.
    pub fn confirm(&self, device: DeviceKey, summary: &Summary, shows_text: bool) {
        let entry = ShownChats::entry(device, &summary.sender);
        if let Some(old) = self.last.get(&entry) {
            let wording = ShownChats::wording(summary, shows_text);
            self.last.insert(entry, LastNotification { wording, ..old });
        }
    }

    /// Whether the device is known to show just what this correction would make it show.
    pub fn is_repeated_by(&self, device: DeviceKey, edit: &Summary, shows_text: bool) -> bool {
        let shown = self.last.get(&ShownChats::entry(device, &edit.sender));
        let wording = shown.and_then(|one| one.wording);
        wording.is_some()
            && wording == ShownChats::wording(edit, shows_text)
            && !self.lacks_original(device, edit)
    }

    /// Records whether a notification has been cleared, and returns whether one was shown until now.
    pub fn set_cleared(&self, device: DeviceKey, chat: &Jid, is_cleared: bool) -> bool {
        let entry = ShownChats::entry(device, chat);
        let Some(old) = self.last.get(&entry) else {
            return false;
        };
        self.last
            .insert(entry, LastNotification { is_cleared, ..old });
        !old.is_cleared
    }

    /// The event to queue for a device. `None` if it would clear a notification that the device does not show.
    pub fn event_to_queue(&self, device: DeviceKey, event: &Arc<Summary>) -> Option<Arc<Summary>> {
        let mut event = event.clone();
        if !event.clears() {
            return Some(event);
        }
        if self.set_cleared(device, &event.sender, true) {
            // It may have been forwarded by a member that had no record.
            if event.message.recorded_since.is_some() {
                Arc::make_mut(&mut event).message.recorded_since = None;
            }
            return Some(event);
        }

        let since = self.since.load(Ordering::Relaxed);
        let last = self.last.get(&ShownChats::entry(device, &event.sender));
        if event.message.retracted.is_none() || last.is_some_and(|last| last.at >= since) {
            return None;
        }
        let details = &mut Arc::make_mut(&mut event).message;
        details.recorded_since = details.recorded_since.or(Some(since));
        Some(event)
    }

    /// Whether a correction is known to concern a message that the device does not show.
    pub fn lacks_original(&self, device: DeviceKey, edit: &Summary) -> bool {
        let shown = self.last.get(&ShownChats::entry(device, &edit.sender));
        shown.is_some_and(|one| one.is_cleared || one.message != ShownChats::message(edit))
    }
}

impl Wake {
    /// Selects the devices of an account that accept silent notifications and whose resource satisfies `is_match`.
    pub(super) fn silent(
        account: &CachedAccount,
        summary: Summary,
        is_match: impl Fn(&str) -> bool,
    ) -> Option<Wake> {
        let all = account.push.as_ref()?.all.iter();
        let matching = all.filter(|device| is_match(&device.resource) && !device.always_alerts());
        let devices: Vec<i64> = matching.map(|device| device.id).collect();
        (!devices.is_empty()).then(|| Wake {
            account: account.bare().clone(),
            id: account.id,
            devices,
            undecided: Vec::new(),
            summary: Arc::new(summary),
        })
    }

    /// The silent notification for the devices whose app must decide whether to alert the user, because the server cannot tell.
    /// `None` if there are no such devices.
    pub(super) fn for_undecided(&self) -> Option<Wake> {
        (!self.undecided.is_empty()).then(|| Wake {
            account: self.account.clone(),
            id: self.id,
            devices: self.undecided.clone(),
            undecided: Vec::new(),
            summary: Arc::new(Summary {
                at: self.summary.at,
                is_group: self.summary.is_group,
                message: MessageDetails {
                    archived: self.summary.message.archived,
                    ..MessageDetails::default()
                },
                ..Summary::silent(Silent::Resume, self.summary.sender.clone())
            }),
        })
    }
}

impl Push {
    /// Asks the device of a disconnected or lost session to connect, unless that device would alert its user. The work is done in
    /// the background. Each call can cause another notification, so the caller must limit how often it calls.
    pub fn wake_silently(self: &Arc<Self>, session: &Jid) {
        let (this, full) = (self.clone(), session.clone());
        let waking = async move {
            let account = full.bare();
            let Ok(known) = retry::while_transient(|| this.accounts.load(&account)).await else {
                return this.metrics.push("dropped");
            };
            let summary = Summary::silent(Silent::Resume, full.clone());
            // A device is registered with the resource of its session.
            let is_own = |resource: &str| full.resource() == Some(resource);
            if let Some(wake) = known.and_then(|known| Wake::silent(&known, summary, is_own)) {
                this.wake(&wake, false);
            }
        };
        tasks::spawn(self.stop.clone().run_until_cancelled_owned(waking));
    }
}

#[cfg(test)]
mod tests {
    use eider_storage::AccountId;

    use super::*;

    const KEY: DeviceKey = DeviceKey::new(AccountId(1), 7);

    fn version(text: &str) -> Summary {
        Summary {
            text: Some(text.to_owned()),
            silent: None,
            message: MessageDetails {
                has_text: true,
                ..MessageDetails::default()
            },
            ..Summary::silent(Silent::Clear, Jid::parse("a@b").unwrap())
        }
    }

    #[test]
    fn an_edit_is_a_repeat_only_of_an_accepted_notification_with_its_text() {
        let shown = ShownChats::new();
        shown.add(KEY, &version("one"));
        assert!(!shown.is_repeated_by(KEY, &version("one"), true));

        shown.confirm(KEY, &version("one"), true);
        assert!(shown.is_repeated_by(KEY, &version("one"), true));
        assert!(!shown.is_repeated_by(KEY, &version("two"), true));
    }
}
