//! Applies the revocations that a server has been serving without: those in the backups' destination, or those that its database
//! has lost meanwhile.
//!
//! Usually the newest revocation of a subject stands for all earlier ones. That does not hold for one that such a server has
//! recorded meanwhile: if it has logged out a device, its revocation of the account still allows the replaced password.

use std::collections::{HashMap, HashSet};
use std::path::Path;

use eider_base::lifecycle::Lifecycle;
use eider_config::Config;
use eider_storage::{Access, Revocation, Storage, Timestamp, identity};

use super::{
    BeforeCommand, Entries, Error, apply_entries, can_be_given_back, log_applied, with_file,
};

/// A member records this as a revocation to restart the others, whose polls then need no additional query. `meta` has no such
/// key, so the file gets no line.
pub(super) const RESTART_KEY: &str = "restart_members";

/// The time of this database's newest revocation, in the database or in the data directory.
pub(crate) async fn newest_known(
    storage: &dyn Storage,
    directory: &Path,
) -> Result<Timestamp, eider_storage::Error> {
    let times = storage.revocation_times(None).await?;
    let mut newest = times.last().map(|(_, at)| *at);
    // A file that cannot be read is not applied either.
    let entries = with_file(directory, Entries::read).await;
    let ids = identity::ids(storage).await?;
    for ((database, _), history) in entries.unwrap_or_default().all {
        if ids.contains(&database) {
            newest = newest.max(Some(history.newest.at));
        }
    }
    Ok(newest.unwrap_or_default())
}

/// Whether any later revocation of the subject includes this one, as a later purge of a node does. A room's does not, because it
/// may be a change of settings.
fn is_covered_by_later(revocation: &Revocation) -> bool {
    match revocation.access {
        Access::Destroyed => revocation.destroyed_history().is_none(),
        _ => !can_be_given_back(&revocation.access),
    }
}

pub(crate) fn restart(lifecycle: &Lifecycle) {
    tracing::warn!("restarting, because the server has been serving with revoked access");
    lifecycle.restart();
}

/// Restarts the running members of a cluster. They cannot notice a loss that this member has already repaired.
pub(crate) async fn restart_members(
    storage: &dyn Storage,
    config: &Config,
) -> Result<(), eider_storage::Error> {
    if config.cluster.is_on() {
        storage.revocation_of_meta_key(RESTART_KEY).await?;
    }
    Ok(())
}

/// Applies the revocations in the directory `fetched`, and returns whether the server has missed any. It knew none after
/// `known_until`.
pub(crate) async fn apply(
    storage: &dyn Storage,
    config: &Config,
    fetched: &Path,
    known_until: Timestamp,
) -> Result<bool, Error> {
    let mut entries = with_file(fetched, Entries::read).await?;
    let times: HashMap<_, _> = storage.revocation_times(None).await?.into_iter().collect();
    entries.all.retain(|(_, subject), history| {
        let at = history.newest.at;
        at > known_until || Some(&at) > times.get(subject)
    });
    if entries.all.is_empty() {
        return Ok(false);
    }

    let mut superseded = HashSet::new();
    for history in entries.all.values() {
        let missed = &history.newest;
        if times.get(&missed.subject) > Some(&missed.at) && !is_covered_by_later(missed) {
            superseded.insert(missed.subject.clone());
        }
    }

    let before = BeforeCommand::read(storage).await;
    log_applied(apply_entries(storage, config, entries, None, &superseded).await)?;
    // The file is sent to the destination next, and must then have the result of both revocations.
    before
        .copy_later_ones(storage, &config.data_directory)
        .await;
    Ok(true)
}
