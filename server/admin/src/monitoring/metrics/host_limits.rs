//! Measures how much of their `max_accounts` and `upload_quota_bytes` the hosts use. A scrape cannot wait for the database, so
//! the values are read in the background, in a cluster by the keeper.

use std::sync::Arc;
use std::time::Duration;

use eider_base::clock;
use eider_base::metrics::Metrics;
use eider_config::{Config, ConfigWatch};
use eider_storage::{Error, Storage};
use parking_lot::Mutex;

const REFRESH_INTERVAL: Duration = Duration::from_secs(60);

/// The name of a limit, the amount in use, and the maximum.
type Usage = (String, u64, u64);

async fn read(storage: &dyn Storage, config: &Config) -> Result<Vec<Usage>, Error> {
    let mut all = Vec::new();
    for host in &config.hosts {
        let name = &host.name;
        if let Some(max) = host.max_accounts {
            let used = storage.account_count(name).await?;
            all.push((format!("max_accounts of {name}"), used, max.into()));
        }
        if let Some(max) = host.upload_quota_bytes {
            let used = storage.upload_host_bytes(name, clock::timestamp()).await?;
            all.push((format!("upload_quota_bytes of {name}"), used, max));
        }
    }
    Ok(all)
}

/// Reads the values periodically and after each change of the configuration, until it is dropped.
pub async fn run(metrics: Arc<Metrics>, storage: Arc<dyn Storage>, mut config: ConfigWatch) {
    let latest = Arc::new(Mutex::new(Vec::<Usage>::new()));
    let shown = latest.clone();
    metrics.on_scrape(move |metrics| {
        for (name, used, max) in shown.lock().iter() {
            metrics.limit(name, *used, *max);
        }
    });
    loop {
        let current = config.borrow_and_update().clone();
        // The last values stay during a database outage, in which they cannot change.
        if let Ok(all) = read(&*storage, &current).await {
            *latest.lock() = all;
        }
        if let Ok(Err(_)) = tokio::time::timeout(REFRESH_INTERVAL, config.changed()).await {
            return;
        }
    }
}
