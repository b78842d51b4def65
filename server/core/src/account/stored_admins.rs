//! Takes former administrators out of the `admins` of the hosts that are stored in the database.

use eider_base::random;
use eider_storage::{Error, Storage, StoredHost};
use serde_json::Value;

/// How often a change is tried while others change the list of hosts.
const ATTEMPTS: usize = 10;

/// Decides from a host's name and an administrator's address.
type IsFormer<'a> = &'a (dyn Fn(&str, &str) -> bool + Sync);

/// Also changes the hosts that are not served now, because they can be served again. Returns the names of the changed hosts.
/// A running server applies the change when it next reads the list, within seconds.
///
/// # Errors
/// If the database fails, or others keep changing the hosts.
pub async fn dismiss(storage: &dyn Storage, is_former: IsFormer<'_>) -> Result<Vec<String>, Error> {
    let mut changed = Vec::new();
    'attempts: for _ in 0..ATTEMPTS {
        let list = storage.host_list(u32::MAX).await?;
        let mut version = list.version;
        for row in &list.hosts {
            let Some((options, former)) = without_former(row, is_former) else {
                continue;
            };
            let new_version = random::bytes::<16>().to_vec();
            let new_row = Some((row.state, options.as_str()));
            let versions = (version.as_slice(), new_version.as_slice());
            if !storage.host_put(&row.name, new_row, versions).await? {
                continue 'attempts;
            }
            tracing::warn!(host = row.name, former, "taken out of the stored admins");
            version = new_version;
            changed.push(row.name.clone());
        }

        for row in list.hosts {
            let mut paused = row.paused_admins.clone();
            paused.retain(|admin| !is_former(&row.name, admin));
            if paused != row.paused_admins {
                let version = random::bytes::<16>();
                storage
                    .host_pause_admins(&row.name, &paused, &version)
                    .await?;
            }
        }
        return Ok(changed);
    }
    let why = "others are changing the hosts at the same time";
    Err(Error::Unavailable(why.into()))
}

/// A host's options without its former administrators, and their addresses for the log. `None` if it has none.
fn without_former(row: &StoredHost, is_former: IsFormer<'_>) -> Option<(String, String)> {
    let mut options: Value = serde_json::from_str(&row.options).ok()?;
    let admins = options.get_mut("admins")?.as_array_mut()?;
    let is_dismissed =
        |admin: &mut Value| admin.as_str().is_some_and(|jid| is_former(&row.name, jid));
    let former = Vec::from_iter(admins.extract_if(.., is_dismissed));
    let former = Vec::from_iter(former.iter().filter_map(Value::as_str)).join(", ");
    (!former.is_empty()).then(|| (options.to_string(), former))
}
