//! Stored hosts on SQLite.

use async_trait::async_trait;
use rusqlite::params;

use super::{Sqlite, all, blob, execute, optional};
use crate::stored_hosts::{erase_statements, revoke_statements, services_query};
use crate::{Error, HOSTS_VERSION_KEY, StoredHost, StoredHostList, StoredHostState, StoredHosts};

#[async_trait]
impl StoredHosts for Sqlite {
    async fn host_list(&self, limit: u32) -> Result<StoredHostList, Error> {
        self.read(move |connection| {
            let sql = "SELECT value FROM meta WHERE key = ?1";
            let version = optional(connection, sql, [HOSTS_VERSION_KEY], |row| blob(row, 0))?;
            // One row with invalid UTF-8 must not make the others unreadable.
 let sql = "SELECT CAST(name AS BLOB), state, CAST(options AS BLOB) FROM stored_host ORDER BY name LIMIT ?1";
            let hosts = all(connection, sql, [limit], |row| {
                Ok(StoredHost {
                    name: String::from_utf8_lossy(&blob(row, 0)?).into_owned(),
                    state: StoredHostState::of(row.get(1)?),
                    options: String::from_utf8_lossy(&blob(row, 2)?).into_owned(),
                })
            })?;
            let version = version.unwrap_or_default();
            Ok(StoredHostList { version, hosts })
        })
        .await
    }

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

    async fn host_services(&self, host: &str, limit: u32) -> Result<Vec<String>, Error> {
        let (host, sql) = (host.to_owned(), services_query("?1", "?2", "instr"));
        self.read_page(move |c| all(c, &sql, params![host, limit], |row| row.get(0)))
            .await
    }

    async fn host_erase_step(&self, host: &str, limit: u32) -> Result<u64, Error> {
        let host = host.to_owned();
        self.write(move |connection| {
            let mut rows = 0;
            for sql in erase_statements("?1", "?2", "instr") {
                rows += execute(connection, &sql, params![host, limit])? as u64;
            }
            Ok(rows)
        })
        .await
    }

    async fn host_revoke(&self, host: &str) -> Result<(), Error> {
        for sql in revoke_statements("?1", "instr") {
            let host = host.to_owned();
            self.write(move |c| execute(c, &sql, [host])).await?;
        }
        Ok(())
    }
}
