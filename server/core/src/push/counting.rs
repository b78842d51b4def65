//! Counts the badges of many accounts in batches, so that a message to a large group does not read a list for each member.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

use eider_base::tasks;
use eider_storage::AccountId;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};

use super::Push;
use super::unread::READ_TIMEOUT;
use crate::account::cache::CachedAccount;
use crate::conversations::{self, BATCH_MAX};

/// The most devices that wait for a batch.
const WAITING_MAX: usize = 100_000;
/// The most batches that are counted at once.
const WORKERS_MAX: usize = 2;

struct Request {
    account: Arc<CachedAccount>,
    /// It is dropped if the batch has no total for the account.
    total: oneshot::Sender<u32>,
}

/// The badges that wait for a batch. Those that arrive while one batch is counted form the next.
#[derive(Default)]
pub(super) struct Counting {
    waiting: VecDeque<Request>,
    workers: usize,
}

/// Counts a worker until it is dropped, so that one that has panicked is replaced.
struct Worker {
    push: Arc<Push>,
    has_finished: bool,
}

impl Worker {
    fn next_batch(&mut self) -> Option<Vec<Request>> {
        let mut counting = self.push.counting.lock();
        let count = counting.waiting.len().min(BATCH_MAX);
        if count == 0 {
            // This happens under the same lock as the check, so that a new request starts another worker.
            counting.workers -= 1;
            self.has_finished = true;
            return None;
        }
        Some(counting.waiting.drain(..count).collect())
    }

    async fn run(mut self) {
        while let Some(mut batch) = self.next_batch() {
            batch.retain(|request| !request.total.is_closed());
            let totals = timeout(READ_TIMEOUT, self.push.count_batch(&batch)).await;
            let totals = totals.ok().flatten().unwrap_or_default();
            for request in batch {
                if let Some(total) = totals.get(&request.account.id) {
                    let _ = request.total.send(*total);
                }
            }
        }
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        if !self.has_finished {
            self.push.counting.lock().workers -= 1;
        }
    }
}

impl Push {
    /// The total of an account's list. `None` if the list is too long for a batch, or cannot be read.
    pub(super) async fn count_in_batch(
        self: &Arc<Self>,
        account: &Arc<CachedAccount>,
    ) -> Option<u32> {
        let (total, counted) = oneshot::channel();
        let needs_worker = {
            let mut counting = self.counting.lock();
            if counting.waiting.len() >= WAITING_MAX {
                return None;
            }
            let account = account.clone();
            counting.waiting.push_back(Request { account, total });
            let is_behind = counting.waiting.len() > counting.workers * BATCH_MAX;
            let needs_worker = is_behind && counting.workers < WORKERS_MAX;
            counting.workers += usize::from(needs_worker);
            needs_worker
        };
        if needs_worker {
            let worker = Worker {
                push: self.clone(),
                has_finished: false,
            };
            tasks::spawn(self.stop.clone().run_until_cancelled_owned(worker.run()));
        }
        counted.await.ok()
    }

    /// Returns the accounts' totals, and caches their counts in the tallies.
    async fn count_batch(&self, batch: &[Request]) -> Option<HashMap<AccountId, u32>> {
        let mut totals = HashMap::new();
        // Several devices can wait for the same account. The last has its newest cache entry.
        let mut accounts = HashMap::new();
        for Request { account, .. } in batch {
            accounts.insert(account.id, account);
        }
        let mut inputs = Vec::new();
        let mut tallies = Vec::new();
        for account in accounts.into_values() {
            if let Some(total) = self.cached_total(account) {
                totals.insert(account.id, total);
            } else if let Some(devices) = &account.push {
                inputs.push((&**account, &devices.rooms));
                tallies.push((account, self.tally_to_fill(account)));
            }
        }
        if inputs.is_empty() {
            return Some(totals);
        }

        let began = Instant::now();
        let config = self.config.borrow().clone();
        let lists = self.conversations.get()?.list_batch(&config, &inputs);
        let lists = lists.await.ok()?;
        for (account, tally) in tallies {
            let Some(list) = lists.get(&account.id) else {
                continue;
            };
            if let Some(tally) = tally {
                tally.lock().set(account, list, began);
            }
            totals.insert(account.id, conversations::total(list));
        }
        Some(totals)
    }
}
