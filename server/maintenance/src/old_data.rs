//! Runs the passes that correct what releases before 0.7.0 have stored, in their order.

use eider_config::Config;
use eider_core::peers::{FeatureLevel, Peers};
use eider_storage::{Storage, Timestamp};

use super::{old_bookmarks, old_links, old_listings, old_retractions, rollback, rows_or_warn};

pub(super) async fn correct(
    storage: &dyn Storage,
    config: &Config,
    peers: &Peers,
    upgraded_at: Timestamp,
) {
    let withdrawn = old_listings::withdraw(storage, config, peers).await;
    // A member of 0.6.0 may store more of the same.
    if withdrawn.is_ok() && peers.all_support(FeatureLevel::V0_7) {
        let corrected = async {
            // The progress of the retractions also records that the links and bookmarks are done.
            let is_first = !old_retractions::has_begun(storage).await?;
            // A second pass would also close the links that were created since the first.
            if is_first {
                old_links::close(storage, upgraded_at).await?;
            }
            if is_first || rollback::is_recorded(storage).await? {
                old_bookmarks::make_private(storage).await?;
                old_retractions::restart(storage).await?;
                rollback::forget(storage).await?;
            }
            old_retractions::apply(storage, config).await
        };
        let corrected = corrected.await.map(|()| 0);
        rows_or_warn(
            "correcting earlier links, bookmarks and retractions",
            corrected,
        );
    }
    rows_or_warn("withdrawing earlier listings in the user search", withdrawn);
}
