//! Finds the API tokens that expire soon, for the alert `token-expiring`.

use std::sync::Arc;
use std::time::Duration;

use eider_base::{clock, tasks};
use eider_storage::{Storage, Timestamp};
use parking_lot::Mutex;

use crate::server::Setup;

const DAY_MICROS: i64 = 86_400_000_000;
const NOTICE_MICROS_MAX: i64 = 14 * DAY_MICROS;
/// The tokens are read once for so many evaluations of the alerts.
const EVALUATIONS_PER_READ: u32 = 10;

pub(super) fn start(setup: &Setup, storage: Arc<dyn Storage>) {
    let expiring = Arc::<Mutex<Vec<String>>>::default();
    let published = expiring.clone();
    setup.metrics.on_scrape(move |metrics| {
        for name in published.lock().iter() {
            metrics.token_expiring.set(&[name], 1.0);
        }
    });

    let config = setup.reloader.watch();
    let reading = async move {
        loop {
            // After an error, the previous list stays until the next read.
            if let Ok(mut tokens) = storage.token_list(None, "", u32::MAX).await {
                let now = clock::timestamp();
                tokens.retain(|token| expires_soon(token.created_at, token.expires_at, now));
                *expiring.lock() = tokens.into_iter().map(|token| token.name).collect();
            }
            let interval = Duration::from_secs(config.borrow().alerts.interval_seconds.into());
            tokio::time::sleep(interval * EVALUATIONS_PER_READ).await;
        }
    };
    let stop = setup.lifecycle.soft_stop().clone();
    tasks::spawn(stop.run_until_cancelled_owned(reading));
}

/// A token for a day or less is meant to expire.
fn expires_soon(created: Timestamp, expires: Timestamp, now: Timestamp) -> bool {
    let lifetime = expires.0 - created.0;
    let notice = (lifetime / 10).min(NOTICE_MICROS_MAX);
    lifetime > DAY_MICROS && (0..=notice).contains(&(expires.0 - now.0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_notice_depends_on_the_lifetime() {
        let day = |number| Timestamp(number * DAY_MICROS);
        let is_reported = |lifetime, today| expires_soon(day(0), day(lifetime), day(today));
        assert!(!is_reported(365, 350) && is_reported(365, 351));
        assert!(!is_reported(30, 26) && is_reported(30, 27) && !is_reported(30, 31));
        assert!(!is_reported(1, 1));
    }
}
