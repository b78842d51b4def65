//! Keeps the database's "push due" markers in step with the queue, and reads them after a restart or a change of home.
//!
//! A stored message brings its markers along in its own commit. The markers of other events are written here, if the event is
//! still waiting at the next round.

use std::sync::Arc;
use std::time::Duration;

use eider_base::slots::Slots;
use eider_base::tasks;
use eider_storage::PushDue;
use eider_xmpp::jid::BareJid;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::Push;
use super::select::Wake;
use super::summary::Summary;

/// The time between two rounds of writing, and between attempts to read.
const INTERVAL: Duration = Duration::from_secs(1);
/// The most markers in one query.
const PAGE: usize = 1_000;

impl Push {
    /// Reads the accounts with push and writes changes to markers. When the server starts to shut down, it stops all sending.
    pub async fn run(self: Arc<Self>, draining: CancellationToken) {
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
    }

    /// Writes the pending changes to markers. Those that fail stay pending.
    pub async fn flush(&self) {
        let _turn = self.flushing.lock().await;
        let (unmarked, finished) = {
            let mut queue = self.queue.lock();
            self.metrics.push_waiting.set(queue.count() as i64);
            (queue.take_unmarked(), queue.take_finished())
        };
        let mut works = true;
        for page in unmarked.chunks(PAGE) {
            works = works && self.storage.push_due_set(page).await.is_ok();
            if !works {
                let mut queue = self.queue.lock();
                for due in page {
                    queue.mark_later((due.account, due.device));
                }
            }
        }
        for page in finished.chunks(PAGE) {
            works = works && self.storage.push_due_clear(page).await.is_ok();
            if !works {
                let mut queue = self.queue.lock();
                for (account, device, at) in page {
                    queue.clear_later((*account, *device), *at);
                }
            }
        }
    }

    /// Takes over the notifications that were due for the accounts of these slots, in the background. It also checks the slots
    /// that this member had before, because a room's home may have failed before it told the account's home.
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
            // A marker that is being removed must not be taken for a new one.
            let _turn = self.flushing.lock().await;
            let page = self.storage.push_due_list(after.as_ref(), PAGE as u32);
            let page = page.await?;
            let is_last = page.len() < PAGE;
            for (due, account) in page {
                let account = account.and_then(|account| BareJid::parse(&account).ok());
                let is_known = self.queue.lock().knows(&due);
                match account.zip(serde_json::from_str::<Summary>(&due.summary).ok()) {
                    Some((account, _)) if is_known || !self.is_home(&account, slots) => {}
                    Some((account, summary)) => {
                        let wake = Wake {
                            account,
                            id: due.account,
                            devices: vec![due.device],
                            summary: Arc::new(summary),
                        };
                        self.enqueue(&wake, true);
                    }
                    None => (self.queue.lock()).clear_later((due.account, due.device), due.at),
                }
                *after = Some(due);
            }
            if is_last {
                return Ok(());
            }
        }
    }
}
