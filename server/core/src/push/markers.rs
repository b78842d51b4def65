//! Writes and deletes markers, and reads them after a restart, or when an account moves to this member.
//!
//! A stored message's markers are written in the same commit as the message. The markers of other events are written here, if the
//! event is still queued at the next periodic flush.
//!
//! A marker's key is a hash, so the device's id is stored in its summary.

use std::sync::Arc;
use std::time::Duration;

use eider_base::slots::Slots;
use eider_base::{retry, tasks};
use eider_storage::{MarkerKey, PushDue, Timestamp, short_digest};
use eider_xmpp::jid::BareJid;
use eider_xmpp::payload::visible::Visible;
use futures_util::future::BoxFuture;
use serde_json::Value;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::Push;
use super::queue::{DeviceKey, PendingEvent};
use super::select::Wake;
use super::summary::{Silent, Summary};

/// The time between two flushes, and between attempts to read.
const INTERVAL: Duration = Duration::from_secs(1);
/// The most markers in one query.
const PAGE: usize = 1_000;

/// The key of an event's marker. Events that replace each other in the queue have the same key.
pub(super) fn key(device: i64, summary: &Summary) -> MarkerKey {
    let chat = summary.sender.bare_str();
    let name = match summary.silent {
        None if summary.is_between_two() => format!("{device} call {chat}"),
        None if summary.kind == Visible::Call => format!("{device} call"),
        None => format!("{device} chat {chat}"),
        Some(Silent::Clear) => format!("{device} clear {chat}"),
        Some(Silent::Resume) => format!("{device} resume"),
        Some(Silent::Badge) => format!("{device} badge"),
    };
    MarkerKey(short_digest(name).cast_signed())
}

/// The marker with the key `marker` for a device's event.
pub(super) fn build(
    DeviceKey { account, device }: DeviceKey,
    marker: MarkerKey,
    summary: &Summary,
) -> PushDue {
    let mut stored = summary.for_marker();
    stored["device"] = device.into();
    PushDue {
        account,
        key: marker,
        at: Timestamp(summary.at),
        summary: stored.to_string(),
    }
}

/// The device and the event of a marker. Its message may have been read or retracted since the marker was written, so the event
/// is flagged as `may_be_stale`.
fn parse(marker: &PushDue) -> Option<(DeviceKey, PendingEvent)> {
    let stored: Value = serde_json::from_str(&marker.summary).ok()?;
    // A marker from version 0.2 has no device in its summary, because its key is the device's id.
    let device = stored["device"].as_i64().unwrap_or(marker.key.0);
    let mut summary: Summary = serde_json::from_str(&marker.summary).ok()?;
    // A correction makes no sound, but it may have replaced the marker of a message that was never announced. Treat it as new.
    summary.message.is_edit = false;
    let event = PendingEvent {
        may_be_stale: true,
        ..PendingEvent::new(Arc::new(summary), marker.key)
    };
    Some((DeviceKey::new(marker.account, device), event))
}

impl Push {
    /// The markers that let a wake's notifications survive a crash. A `Clear` event, such as a retraction, has none, because few
    /// of the devices show a notification that it would clear.
    pub(super) fn markers(&self, wake: &Wake) -> Vec<PushDue> {
        let marker = |device: &i64| {
            let marker = key(*device, &wake.summary);
            build(DeviceKey::new(wake.id, *device), marker, &wake.summary)
        };
        let marked = wake.devices.iter().filter(|_| !wake.summary.clears());
        marked.map(marker).collect()
    }

    /// Flushes markers periodically, and keeps the set of accounts with push registrations loaded, so that rooms can skip all
    /// others. When the server starts to shut down, it stops all sending.
    pub fn run(self: Arc<Self>, draining: CancellationToken) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let (accounts, storage) = (self.accounts.clone(), self.storage.clone());
            let reading = async move { accounts.registered.keep_complete(&*storage).await };
            tasks::spawn(self.stop.clone().run_until_cancelled_owned(reading));
            while draining
                .run_until_cancelled(sleep(INTERVAL))
                .await
                .is_some()
            {
                self.flush().await;
            }
            self.stop.cancel();
        })
    }

    /// Writes the pending changes to markers. Those that fail stay pending.
    pub async fn flush(&self) {
        let _guard = self.flush_lock.lock().await;
        let (to_write, to_delete) = {
            let mut queue = self.queue.lock();
            self.metrics.push_waiting.set(queue.count() as i64);
            (queue.take_to_write(), queue.take_to_delete())
        };
        // After the first failure, the remaining pages are not attempted. They go back to the queue for the next flush.
        let mut is_storage_up = true;
        for page in to_write.chunks(PAGE) {
            let markers: Vec<PushDue> = page.iter().map(|(_, marker)| marker.clone()).collect();
            is_storage_up = is_storage_up && self.storage.push_due_set(&markers).await.is_ok();
            if !is_storage_up {
                let mut queue = self.queue.lock();
                for (key, marker) in page {
                    queue.mark_later(*key, marker.key);
                }
            }
        }
        for page in to_delete.chunks(PAGE) {
            is_storage_up = is_storage_up && self.storage.push_due_clear(page).await.is_ok();
            if !is_storage_up {
                let mut queue = self.queue.lock();
                // A deletion carries a time, so that it spares a newer marker with the same key.
                for (account, marker, at) in page {
                    queue.clear_later(*account, *marker, *at);
                }
            }
        }
    }

    /// Queues the pending notifications of the accounts in these newly acquired slots, in the background. It also checks the
    /// slots that this member already had, because a room's member may have stored a marker and failed before sending the event
    /// here.
    pub fn recover(self: &Arc<Self>, slots: Slots) {
        // The cached unread totals may lack events that were lost meanwhile.
        self.tallies.clear();
        if !slots.is_empty() {
            self.shown.restart_records();
        }
        let this = self.clone();
        let reading = async move {
            let mut after = None;
            loop {
                // The first pause also lets the streams of moved sessions arrive, so that their devices are not woken.
                sleep(INTERVAL).await;
                match this.read_markers(&slots, &mut after).await {
                    Ok(()) => return,
                    Err(error) => {
                        retry::report_if_permanent(
                            "read the push notifications that are due",
                            &error,
                        );
                        tracing::warn!(%error, "cannot read the push notifications that are due; retrying")
                    }
                }
            }
        };
        tasks::spawn(self.stop.clone().run_until_cancelled_owned(reading));
    }

    /// Whether this member serves the account, or is acquiring its slot.
    fn is_home(&self, account: &BareJid, arriving: &Slots) -> bool {
        let slot = self.slot(account);
        arriving.contains(&slot) || self.sessions.peers.serves(slot)
    }

    /// Reads the markers of all accounts, and queues the events that belong on this member and that the queue does not know.
    /// `after` is the last marker that was handled, so that a retry continues there.
    async fn read_markers(
        self: &Arc<Self>,
        slots: &Slots,
        after: &mut Option<PushDue>,
    ) -> Result<(), eider_storage::Error> {
        loop {
            // Lock out flushes, so that a marker that is being deleted is not mistaken for a new one.
            let _guard = self.flush_lock.lock().await;
            let page = self.storage.push_due_list(after.as_ref(), PAGE as u32);
            let page = page.await?;
            let is_last = page.len() < PAGE;
            for (marker, account) in page {
                let account = account.and_then(|account| BareJid::parse(&account).ok());
                match account.zip(parse(&marker)) {
                    Some((account, (key, event))) => {
                        let is_known = self.queue.lock().knows(key, &marker);
                        if !is_known && self.is_home(&account, slots) {
                            // `true` says that the event's marker is already in the database.
                            self.add_event(&account, key, event, true);
                        }
                    }
                    // The account has been removed, or the marker cannot be parsed, so the marker is deleted.
                    None => (self.queue.lock()).clear_later(marker.account, marker.key, marker.at),
                }
                *after = Some(marker);
            }
            if is_last {
                return Ok(());
            }
        }
    }
}
