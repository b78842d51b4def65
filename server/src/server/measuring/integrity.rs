//! Reads the record of damage and the state of scheduled backups, for their alerts.

use std::sync::Arc;
use std::time::Duration;

use eider_admin::monitoring::backups::BackupState;
use eider_base::tasks;
use eider_storage::Storage;
use parking_lot::Mutex;

use crate::server::Setup;

/// What was read last. After an error, a value stays until the next read.
#[derive(Default)]
struct Readings {
    is_damaged: bool,
    backups: Option<BackupState>,
}

pub(super) fn start(setup: &Setup, storage: Arc<dyn Storage>) {
    let readings = Arc::<Mutex<Readings>>::default();
    let published = readings.clone();
    setup.metrics.on_scrape(move |metrics| {
        let readings = published.lock();
        metrics
            .database_damaged
            .set(&[], f64::from(readings.is_damaged));
        if let Some(backups) = readings.backups {
            metrics
                .backup_failed
                .set(&[], f64::from(backups.has_failed));
            metrics
                .backup_age_seconds
                .set(&[], backups.age_seconds() as f64);
        }
    });

    let config = setup.reloader.watch();
    let reading = async move {
        loop {
            let current = config.borrow().clone();
            if let Ok(damage) = storage.damage().await {
                readings.lock().is_damaged = damage.is_some();
            }
            if let Ok(backups) = BackupState::load(&*storage, &current).await {
                readings.lock().backups = backups;
            }
            tokio::time::sleep(Duration::from_secs(current.alerts.interval_seconds.into())).await;
        }
    };
    let stop = setup.lifecycle.soft_stop().clone();
    tasks::spawn(stop.run_until_cancelled_owned(reading));
}
