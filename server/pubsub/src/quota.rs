//! Enforces the storage quota of a standalone service. It keeps a running total, because such a service has too many nodes to add
//! up their sizes for each published item.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};

use eider_storage::{Storage, Timestamp};
use eider_xmpp::jid::BareJid;
use parking_lot::Mutex;

/// After this time, the total is read from the database again if the quota seems used up, or if other cluster members publish
/// too.
const MAX_AGE_SECONDS: u64 = 5;
/// A cluster member also reads the total again once it has used the free space divided by this number.
const REREAD_DIVISOR: u64 = 16;

/// The running total of item bytes of each service.
#[derive(Default)]
pub(crate) struct Quotas {
    usages: Mutex<HashMap<BareJid, Usage>>,
    /// Other members of a cluster publish too.
    is_shared: AtomicBool,
}

/// The total that was read from the database, and the bytes published since. Removals since then are not subtracted.
struct Usage {
    stored: u64,
    added: u64,
    read_at: Timestamp,
}

impl Usage {
    fn take(&mut self, bytes: u64, quota: u64) -> bool {
        let fits = self.added.saturating_add(bytes) <= quota.saturating_sub(self.stored);
        if fits {
            self.added += bytes;
        }
        fits
    }
}

impl Quotas {
    pub(crate) fn share(&self) {
        self.is_shared.store(true, Ordering::Relaxed);
    }

    /// Reserves `bytes`. Returns false if that would exceed the quota.
    pub(crate) async fn take(
        &self,
        storage: &dyn Storage,
        service: &BareJid,
        bytes: u64,
        quota: u64,
        now: Timestamp,
    ) -> Result<bool, eider_storage::Error> {
        if let Some(fits) = self.take_counted(service, bytes, quota, now) {
            return Ok(fits);
        }
        let mut usage = Usage {
            stored: storage.pubsub_bytes(service.as_str()).await?,
            added: 0,
            read_at: now,
        };
        let fits = usage.take(bytes, quota);
        self.usages.lock().insert(service.clone(), usage);
        Ok(fits)
    }

    /// Decides by the running total. `None` if the total must be read first.
    fn take_counted(
        &self,
        service: &BareJid,
        bytes: u64,
        quota: u64,
        now: Timestamp,
    ) -> Option<bool> {
        let mut usages = self.usages.lock();
        let usage = usages.get_mut(service)?;
        let is_fresh = usage.read_at > now.minus_seconds(MAX_AGE_SECONDS);
        if !usage.take(bytes, quota) {
            return is_fresh.then_some(false);
        }
        let is_within_share =
            is_fresh && usage.added <= quota.saturating_sub(usage.stored) / REREAD_DIVISOR;
        (is_within_share || !self.is_shared.load(Ordering::Relaxed)).then_some(true)
    }
}
