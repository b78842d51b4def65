//! Silent notifications, which only make an app connect and have nothing to show.

use std::sync::Arc;

use super::Push;
use super::select::Wake;
use super::summary::{Silent, Summary};
use crate::account::cache::CachedAccount;
use crate::sessions::SessionHandle;

impl Wake {
    /// For those devices of an account that accept silent notifications and whose resource `is_meant`.
    pub(super) fn silent(
        account: &CachedAccount,
        summary: Summary,
        is_meant: impl Fn(&str) -> bool,
    ) -> Option<Wake> {
        let all = account.push.as_ref()?.all.iter();
        let meant = all.filter(|device| is_meant(&device.resource) && !device.always_alerts());
        let devices: Vec<i64> = meant.map(|device| device.id).collect();
        (!devices.is_empty()).then(|| Wake {
            account: account.bare().clone(),
            id: account.id,
            devices,
            summary: Arc::new(summary),
        })
    }
}

impl Push {
    /// Asks the device of a disconnected session to resume it. It does not wait. Each call can cause a notification, unless the
    /// device would alert its user for it.
    pub fn wake_silently(self: &Arc<Self>, session: &SessionHandle) {
        let (this, full) = (self.clone(), session.full.clone());
        let waking = async move {
            let Ok(known) = this.accounts.load(&full.bare()).await else {
                return this.metrics.push("dropped");
            };
            let summary = Summary::silent(Silent::Resume, full.clone());
            let is_own = |resource: &str| full.resource() == Some(resource);
            if let Some(wake) = known.and_then(|known| Wake::silent(&known, summary, is_own)) {
                this.wake(&wake, false);
            }
        };
        tokio::spawn(self.stop.clone().run_until_cancelled_owned(waking));
    }
}
