//! Writes and deletes *markers*: the database rows that record which devices still need a push notification. They are read after
//! a restart, or when an account moves to this cluster member.
//!
//! A stored message's markers are written in the same commit as the message. The markers of other events are written here, if the
//! event is still queued at the next periodic flush.

use std::sync::Arc;
use std::time::Duration;

use eider_base::slots::Slots;
use eider_base::tasks;
use eider_storage::PushDue;
use eider_xmpp::jid::BareJid;
use futures_util::future::BoxFuture;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::Push;
use super::select::Wake;
use super::summary::Summary;

/// The time between two flushes, and between attempts to read.
const INTERVAL: Duration = Duration::from_secs(1);
/// The most markers in one query.
const PAGE: usize = 1_000;

impl Push {
    /// Reads the accounts with push and writes changes to markers. When the server starts to shut down, it stops all sending.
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
        let _guard = self.flushing.lock().await;
        let (unmarked, finished) = {
            let mut queue = self.queue.lock();
            self.metrics.push_waiting.set(queue.count() as i64);
            (queue.take_unmarked(), queue.take_finished())
        };
        let mut is_storage_up = true;
        for page in unmarked.chunks(PAGE) {
            is_storage_up = is_storage_up && self.storage.push_due_set(page).await.is_ok();
            if !is_storage_up {
                let mut queue = self.queue.lock();
                for marker in page {
                    queue.mark_later((marker.account, marker.device));
                }
            }
        }
        for page in finished.chunks(PAGE) {
            is_storage_up = is_storage_up && self.storage.push_due_clear(page).await.is_ok();
            if !is_storage_up {
                let mut queue = self.queue.lock();
                for (account, device, at) in page {
                    queue.clear_later((*account, *device), *at);
                }
            }
        }
    }

    /// Queues the pending notifications of the accounts in these newly acquired slots, in the background. It also checks the
    /// slots that this member already had, because a room's member may have stored a marker and failed before sending the event
    /// here.
    pub fn recover(self: &Arc<Self>, slots: Slots) {
        let this = self.clone();
        let reading = async move {
            let mut after = None;
            loop {
                // The first pause also lets the streams of moved sessions arrive, so that their devices are not woken.
                sleep(INTERVAL).await;
                match this.read_markers(&slots, &mut after).await {
                    Ok(()) => return,
                    Err(error) => {
                        tracing::warn!(%error, "cannot read the push notifications that are due; retrying")
                    }
                }
            }
        };
        tasks::spawn(self.stop.clone().run_until_cancelled_owned(reading));
    }

    fn is_home(&self, account: &BareJid, arriving: &Slots) -> bool {
        let slot = self.slot(account);
        arriving.contains(&slot) || self.sessions.peers.serves(slot)
    }

    async fn read_markers(
        self: &Arc<Self>,
        slots: &Slots,
        after: &mut Option<PushDue>,
    ) -> Result<(), eider_storage::Error> {
        loop {
            // Lock out flushes, so that a marker that is being deleted is not mistaken for a new one.
            let _guard = self.flushing.lock().await;
            let page = self.storage.push_due_list(after.as_ref(), PAGE as u32);
            let page = page.await?;
            let is_last = page.len() < PAGE;
            for (marker, account) in page {
                let account = account.and_then(|account| BareJid::parse(&account).ok());
                let is_known = self.queue.lock().knows(&marker);
                match account.zip(serde_json::from_str::<Summary>(&marker.summary).ok()) {
                    Some((account, _)) if is_known || !self.is_home(&account, slots) => {}
                    Some((account, summary)) => {
                        let wake = Wake {
                            account,
                            id: marker.account,
                            devices: vec![marker.device],
                            summary: Arc::new(summary),
                        };
                        self.enqueue(&wake, true);
                    }
                    None => {
                        (self.queue.lock()).clear_later((marker.account, marker.device), marker.at)
                    }
                }
                *after = Some(marker);
            }
            if is_last {
                return Ok(());
            }
        }
    }
}
