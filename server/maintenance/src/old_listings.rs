//! Withdraws the listings in the user search that 0.6.0 has stored for `list_users`, when an operator turns that option off.
//!
//! That release stored them as each user's own agreement, so they cannot be told from real ones. Therefore only the hosts that
//! had the option on at the upgrade are changed, and only once. Repeating a step does no harm.

use std::collections::BTreeSet;

use eider_config::Config;
use eider_core::peers::{FeatureLevel, Peers};
use eider_storage::{Error, Storage};

use super::{ROWS_PER_STEP, old_retractions, until_done};

/// Its value names the hosts that may still have such listings, one on each line.
const HOSTS_KEY: &str = "old_listings";

/// Returns the number of withdrawn listings. This must have succeeded before [`old_retractions::apply`] runs, because only the
/// state of that work tells a new database from an upgraded one.
pub(super) async fn withdraw(
    storage: &dyn Storage,
    config: &Config,
    peers: &Peers,
) -> Result<u64, Error> {
    let stored = storage.meta_get(HOSTS_KEY).await?;
    let text = String::from_utf8_lossy(stored.as_deref().unwrap_or_default());
    let mut names = BTreeSet::from_iter(text.lines());
    let is_upgraded = peers.all_support(FeatureLevel::V0_7);
    // A member that has just started does not know yet that the others are upgraded.
    let is_upgrading =
        (stored.is_none() || !is_upgraded) && !old_retractions::is_done(storage).await?;

    let mut withdrawn = 0;
    for host in &config.hosts {
        let name = host.name.as_str();
        if host.source.list_users {
            if is_upgrading {
                names.insert(name);
            }
        } else if is_upgraded && names.remove(name) {
            withdrawn += until_done(|| storage.search_unlist_sourced(name, ROWS_PER_STEP)).await?;
        }
    }

    let left = Vec::from_iter(names).join("\n");
    if stored.is_none() || left != text {
        storage.meta_set(HOSTS_KEY, left.as_bytes()).await?;
    }
    Ok(withdrawn)
}
