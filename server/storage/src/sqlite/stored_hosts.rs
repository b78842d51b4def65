//! Stored hosts on SQLite.

use async_trait::async_trait;
use rusqlite::params;

use super::{Sqlite, execute};
use crate::{Error, HOSTS_VERSION_KEY, StoredHostState, StoredHosts};

#[async_trait]
impl StoredHosts for Sqlite {
    async fn host_put(
        &self,
        name: &str,
        row: Option<(StoredHostState, &str)>,
        (old, new): (&[u8], &[u8]),
    ) -> Result<bool, Error> {
        let (name, old, new) = (name.to_owned(), old.to_vec(), new.to_vec());
        let row = row.map(|(state, options)| (state as i16, options.to_owned()));
        self.write(move |connection| {
            let sql = "INSERT INTO meta (key, value) VALUES (?1, ?2)
                       ON CONFLICT (key) DO UPDATE SET value = excluded.value WHERE meta.value = ?3";
            if execute(connection, sql, params![HOSTS_VERSION_KEY, new, old])? == 0 {
                return Ok(false);
            }
            execute(connection, "DELETE FROM stored_host WHERE name = ?1", [&name])?;
            if let Some((state, options)) = row {
                let sql = "INSERT INTO stored_host (name, state, options) VALUES (?1, ?2, ?3)";
                execute(connection, sql, params![name, state, options])?;
            }
            Ok(true)
        })
        .await
    }
}
