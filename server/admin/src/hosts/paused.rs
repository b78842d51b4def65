//! Pauses the stored administrators whom the configuration file leaves out while it defines their host. Otherwise, deleting the
//! host from the file would give them their rights back. They stay in the row, and setting `admins` ends the pause.

use std::sync::Arc;

use eider_config::HostOptions;
use eider_storage::{Error, Storage, StoredHost, StoredHostState};
use eider_xep::pep::token;
use serde_json::Value;

use super::{HOSTS_MAX, refresh};
use crate::runtime::reload::Reloader;

/// Records whom the running configuration leaves out, and returns whether that has succeeded.
pub(crate) async fn pause_omitted_admins(storage: &dyn Storage, reloader: &Arc<Reloader>) -> bool {
    if reloader.overriding_admins().is_empty() {
        return true;
    }
    if let Err(error) = record(storage, reloader).await {
        tracing::warn!(%error, "cannot yet pause the stored admins whom the file leaves out");
        return false;
    }
    refresh(storage, reloader).await;
    true
}

async fn record(storage: &dyn Storage, reloader: &Reloader) -> Result<(), Error> {
    // With the lock, the record of an older file cannot replace that of a newer one.
    let _loading = reloader.loading_hosts.lock().await;
    let overriding = reloader.overriding_admins();
    let rows = storage.host_list(HOSTS_MAX).await?.hosts;
    for row in rows {
        let Some(listed) = overriding.get(&row.name) else {
            continue;
        };
        let mut omitted = stored_admins(&row);
        omitted.retain(|admin| !listed.contains(admin));
        if row.state == StoredHostState::Served && omitted != row.paused_admins {
            let version = token();
            storage
                .host_pause_admins(&row.name, &omitted, version.as_bytes())
                .await?;
        }
    }
    Ok(())
}

/// Includes the paused ones, and also works if another option of the row is invalid.
fn stored_admins(row: &StoredHost) -> Vec<String> {
    let options: HostOptions = serde_json::from_str(&row.options).unwrap_or_default();
    let admins = options.get("admins").and_then(Value::as_array);
    let admins = admins.into_iter().flatten().filter_map(Value::as_str);
    admins.map(str::to_owned).collect()
}

/// Names a host's paused administrators, if it has any.
pub(super) fn describe(row: &StoredHost) -> Option<String> {
    if row.paused_admins.is_empty() {
        return None;
    }
    let names = row.paused_admins.join(", ");
    Some(format!(
        "the configuration file had left {names} out of admins, and the list is not confirmed yet"
    ))
}
