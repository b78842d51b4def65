//! Enforces the storage quota of a standalone service. It keeps a running total, because such a service has too many nodes to add
//! up their sizes for each published item.

use std::collections::HashMap;

use eider_storage::{Storage, Timestamp};
use eider_xmpp::jid::BareJid;
use parking_lot::Mutex;

/// A sum that leaves no room is believed for so long: items may have gone since.
const FULL_BELIEVED_SECONDS: u64 = 5;

/// Bytes of items by service.
#[derive(Default)]
pub(super) struct Space(Mutex<HashMap<BareJid, Count>>);

/// Added up at this time, and what was published since. What was removed since still counts.
struct Count {
    bytes: u64,
    at: Timestamp,
}

impl Space {
    /// Takes room for so many bytes; false where the service has none.
    ///
    /// # Errors
    /// Storage's.
    pub(super) async fn take(
        &self,
        storage: &dyn Storage,
        service: &BareJid,
        (bytes, most): (u64, u64),
        now: Timestamp,
    ) -> Result<bool, eider_storage::Error> {
        let count = |counts: &mut HashMap<BareJid, Count>| {
            let count = counts.get_mut(service)?;
            let fits = count.bytes.saturating_add(bytes) <= most;
            if fits {
                count.bytes += bytes;
            }
            let is_fresh = count.at > now.minus_seconds(FULL_BELIEVED_SECONDS);
            (fits || is_fresh).then_some(fits)
        };
        if let Some(fits) = count(&mut self.0.lock()) {
            return Ok(fits);
        }
        let bytes = storage.pubsub_bytes(service.as_str()).await?;
        let mut counts = self.0.lock();
        counts.insert(service.clone(), Count { bytes, at: now });
        Ok(count(&mut counts).unwrap_or_default())
    }
}
