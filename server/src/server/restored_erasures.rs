//! Keeps the listeners closed until the erasures that a restore has undone are repeated, so that nobody reads their data.

use std::time::Duration;

use eider_admin::erasure::{self, Eraser};
use eider_base::lifecycle;
use eider_storage::Storage;

use super::Setup;
use super::core::Core;

/// One erasure that keeps failing must not lock everybody out.
const TIMEOUT: Duration = Duration::from_mins(5);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

pub(super) fn eraser(core: &Core) -> Eraser {
    Eraser {
        storage: core.parts.storage.clone(),
        changes: core.extensions.changes.clone(),
        rooms: Some(core.parts.router.rooms().clone()),
    }
}

/// Makes one attempt on a single server. Maintenance repeats it if it fails.
pub(super) async fn finish(setup: &Setup, core: &Core) {
    let erasing = async {
        let (eraser, config) = (eraser(core), setup.reloader.current());
        eraser.apply_due(&config).await.is_ok()
    };
    hold_start(setup, &*core.parts.storage, Box::pin(erasing)).await;
}

/// Waits on a cluster member until the keeper has finished.
pub(crate) async fn wait(setup: &Setup, storage: &dyn Storage) {
    let waiting = async {
        while erasure::may_be_due(storage).await {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        true
    };
    hold_start(setup, storage, waiting).await;
}

/// `work` returns whether the erasures are done.
async fn hold_start(setup: &Setup, storage: &dyn Storage, work: impl Future<Output = bool>) {
    let holding = async {
        if !erasure::may_be_due(storage).await {
            return true;
        }
        let phase = "repeating the erasures that a restore has undone";
        setup.lifecycle.begin(phase.to_owned());
        work.await
    };
    let limited = lifecycle::with_extended_timeout(tokio::time::timeout(TIMEOUT, holding));
    let stop = setup.lifecycle.soft_stop();
    if let Some(Ok(false) | Err(_)) = stop.run_until_cancelled(limited).await {
        tracing::warn!(
            "accepting connections although erasures are unfinished; their profiles and room messages can still be read"
        );
    }
}
