//! Enforces the storage quota of a standalone service. It keeps a running total, because such a service has too many nodes to add
//! up their sizes for each published item.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};

use eider_storage::{Storage, Timestamp};
use eider_xmpp::jid::BareJid;
use parking_lot::Mutex;

/// How long a total is trusted if it leaves no room, or if other members add to it.
const TRUSTED_SECONDS: u64 = 5;
/// A member of a cluster reads the total again once it has used this fraction of the free space.
const SHARES: u64 = 16;

/// Bytes of items by service.
#[derive(Default)]
pub(crate) struct Space {
    counts: Mutex<HashMap<BareJid, Count>>,
    /// Other members of a cluster publish too.
    is_shared: AtomicBool,
}

/// The total that was read at `at`, and the bytes published since. Removals since then are not subtracted.
struct Count {
    read: u64,
    added: u64,
    at: Timestamp,
}

impl Count {
    fn take(&mut self, bytes: u64, most: u64) -> bool {
        let fits = self.added.saturating_add(bytes) <= most.saturating_sub(self.read);
        if fits {
            self.added += bytes;
        }
        fits
    }
}

impl Space {
    pub(crate) fn share(&self) {
        self.is_shared.store(true, Ordering::Relaxed);
    }

    /// Reserves `bytes`. Returns false if that would exceed the quota.
    ///
    /// # Errors
    /// If the database fails.
    pub(crate) async fn take(
        &self,
        storage: &dyn Storage,
        service: &BareJid,
        (bytes, most): (u64, u64),
        now: Timestamp,
    ) -> Result<bool, eider_storage::Error> {
        if let Some(fits) = self.take_counted(service, (bytes, most), now) {
            return Ok(fits);
        }
        let mut count = Count {
            read: storage.pubsub_bytes(service.as_str()).await?,
            added: 0,
            at: now,
        };
        let fits = count.take(bytes, most);
        self.counts.lock().insert(service.clone(), count);
        Ok(fits)
    }

    /// Decides by the running total. `None` if the total must be read first.
    fn take_counted(
        &self,
        service: &BareJid,
        (bytes, most): (u64, u64),
        now: Timestamp,
    ) -> Option<bool> {
        let mut counts = self.counts.lock();
        let count = counts.get_mut(service)?;
        let is_fresh = count.at > now.minus_seconds(TRUSTED_SECONDS);
        if !count.take(bytes, most) {
            return is_fresh.then_some(false);
        }
        let is_within_share = is_fresh && count.added <= most.saturating_sub(count.read) / SHARES;
        (is_within_share || !self.is_shared.load(Ordering::Relaxed)).then_some(true)
    }
}
