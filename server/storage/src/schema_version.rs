//! Decides whether this binary may use a database that a later version has migrated.
//!
//! A migration that is compatible with older binaries adds an entry to the table `meta`. Without it, they refuse the database.

use crate::Error;

/// Selects the entry of [`key`] on both engines.
pub(crate) const SELECT: &str = "SELECT value FROM meta WHERE key = $1";

/// The key in `meta` for the schema `version`. Its value is the oldest schema, in decimal, whose binaries can still use `version`.
pub(crate) fn key(version: i64) -> String {
    format!("schema/{version}/usable_from")
}

/// The line with which the newest of an engine's `migrations` adds its entry, unless that exists.
pub(crate) fn declaration(migrations: &[&str]) -> Option<String> {
    let key = key(migrations.len() as i64);
    let mut lines = migrations.last()?.lines();
    let line = lines.find(|line| line.starts_with("INSERT") && line.contains(&key))?;
    Some(line.trim_end_matches(';').to_owned())
}

/// Fails unless `entry` allows a binary whose newest schema is `own` to use the later schema `version`.
pub(crate) fn check(version: i64, own: i64, entry: Option<Vec<u8>>) -> Result<(), Error> {
    let oldest = entry.and_then(|digits| String::from_utf8(digits).ok()?.parse::<i64>().ok());
    if oldest.is_some_and(|oldest| oldest <= own) {
        return Ok(());
    }
    Err(Error::Other(format!(
        "the database has schema {version}, which this version of Eider (schema {own}) cannot use: install the newer version \
         again, or restore a backup from before the upgrade into an empty database"
    )))
}
