//! Accounts that are absent from their source, or expired there. They keep their devices for seven days, because a moved unit, a
//! narrower filter or a wrong clock looks the same as users who have left.

use std::collections::BTreeMap;
use std::sync::Arc;

use eider_base::clock;
use eider_base::metrics::Metrics;
use eider_storage::{AccountSummary, Error, Storage, Timestamp};
use parking_lot::Mutex;

use crate::account::changes::{Account, Mark};
use crate::automatic::DAY_SECONDS;

const KEEP_DEVICES_SECONDS: u64 = 7 * DAY_SECONDS;

/// How far a suspension has got.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Suspension {
    Recent,
    /// The time is over, and the account still has devices.
    Overdue,
    /// There is nothing to do, at least until the clock is trusted.
    Old,
}

/// Looks at an account that its source has disabled. `now` is the time of the pace.
pub(super) async fn of(
    storage: &dyn Storage,
    summary: &AccountSummary,
    now: Option<Timestamp>,
) -> Result<Suspension, Error> {
    let account = Account {
        localpart: summary.localpart.clone(),
        host: summary.host.clone(),
    };
    let Some(since) = Mark::Disabled(&account).get(storage).await? else {
        // Early versions did not record the time.
        Mark::Disabled(&account).set(storage).await?;
        return Ok(Suspension::Old);
    };
    let time = now.unwrap_or_else(clock::timestamp);
    if since > time.minus_seconds(KEEP_DEVICES_SECONDS) {
        return Ok(Suspension::Recent);
    }
    if now.is_none() {
        return Ok(Suspension::Old);
    }

    let login = storage.account_by_id(summary.id).await?;
    let has_devices = login
        .is_some_and(|login| login.has_push || !login.device_passwords.is_empty())
        || !storage.client_list(summary.id).await?.is_empty();
    Ok(if has_devices {
        Suspension::Overdue
    } else {
        Suspension::Old
    })
}

/// For each host that has recent suspensions, their number and that of all its accounts.
pub(super) type Shares = Arc<Mutex<BTreeMap<String, (u64, u64)>>>;

/// Returns the numbers that the alert `accounts-suspended` watches.
pub(super) fn measure(metrics: &Metrics) -> Shares {
    let shares = Shares::default();
    let measured = shares.clone();
    metrics.on_scrape(move |metrics| {
        for (host, (suspended, all)) in measured.lock().iter() {
            metrics
                .source_suspended_accounts
                .set(&[host.as_str()], *suspended as f64);
            metrics
                .source_host_accounts
                .set(&[host.as_str()], *all as f64);
        }
    });
    shares
}
