//! Finishes the uploads whose server has crashed after it recorded the file, and before it gave the file its final name. Such a
//! file counts towards its account's quota, and cannot be uploaded again.
//!
//! An upload that was interrupted earlier keeps its slot, because its client can repeat it through any member.

use std::sync::Arc;
use std::time::Duration;

use eider_core::peers::Takeovers;
use eider_storage::Storage;
use eider_uploads::store::{Backend, Files};
use futures_util::future::BoxFuture;

use super::files::Error;

/// The files that are examined. Other members go on storing files until the takeover.
const NEWEST_FILES: u32 = 1_000;
const RETRY_DELAY: Duration = Duration::from_secs(30);

/// Looks for such uploads now, and after each takeover. It runs until it is dropped.
pub fn run(
    storage: Arc<dyn Storage>,
    files: Arc<Files>,
    mut takeovers: Takeovers,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        loop {
            let _ = files.problem().wait_for(Option::is_none).await;
            match publish(&*storage, &files).await {
                Ok(()) => takeovers.completed().await,
                Err(error) => {
                    // The health checks report a database or a store that fails.
                    tracing::debug!(%error, "cannot look for interrupted uploads");
                    tokio::time::sleep(RETRY_DELAY).await;
                }
            }
        }
    })
}

async fn publish(storage: &dyn Storage, files: &Files) -> Result<(), Error> {
    // A direct upload to a bucket depends on no server.
    let Backend::Directory(folder) = files.checked_store(storage).await?.backend() else {
        return Ok(());
    };
    for (id, size) in storage.upload_newest(NEWEST_FILES).await? {
        if folder.publish_interrupted(&id, size).await? {
            tracing::info!("finished an upload that a crash had interrupted");
        }
    }
    Ok(())
}
