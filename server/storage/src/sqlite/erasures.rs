//! Erased accounts on SQLite.

use async_trait::async_trait;
use rusqlite::params;

use super::{Sqlite, all, execute};
use crate::erasures::forget_statements;
use crate::{AccountId, Erasures, Error, Position};

#[async_trait]
impl Erasures for Sqlite {
    async fn erasure_add(&self, entries: &[String], is_due: bool) -> Result<u64, Error> {
        let entries = entries.to_vec();
        let sql = "INSERT INTO erasure (entry, is_due) VALUES (?1, ?2) ON CONFLICT DO NOTHING";
        self.write(move |c| {
            let mut added = 0;
            for entry in &entries {
                added += execute(c, sql, params![entry, is_due])? as u64;
            }
            Ok(added)
        })
        .await
    }

    async fn erasure_list(
        &self,
        only_due: bool,
        after: &str,
        limit: u32,
    ) -> Result<Vec<String>, Error> {
        let after = after.to_owned();
        let sql =
            "SELECT entry FROM erasure WHERE is_due >= ?1 AND entry > ?2 ORDER BY entry LIMIT ?3";
        self.read(move |c| all(c, sql, params![only_due, after, limit], |row| row.get(0)))
            .await
    }

    async fn erasure_finish(&self, entry: &str) -> Result<(), Error> {
        let entry = entry.to_owned();
        let sql = "UPDATE erasure SET is_due = 0 WHERE entry = ?1";
        self.write(move |c| execute(c, sql, [entry]).map(drop))
            .await
    }

    async fn erasure_replace_sender(
        &self,
        room: AccountId,
        sender: &str,
        instead: &str,
        up_to: Position,
    ) -> Result<(), Error> {
        let (sender, instead) = (sender.to_owned(), instead.to_owned());
        let sql = "UPDATE archive INDEXED BY archive_peer SET peer = ?3, peer_resource = NULL
                   WHERE owner = ?1 AND peer = ?2 AND pos <= ?4";
        self.write(move |c| execute(c, sql, params![room.0, sender, instead, up_to.0]).map(drop))
            .await
    }

    async fn erasure_forget(&self, account: &str) -> Result<(), Error> {
        for sql in forget_statements("?1", |text| format!("CAST({text} AS BLOB)")) {
            let account = account.to_owned();
            self.write(move |c| execute(c, &sql, [account])).await?;
        }
        Ok(())
    }
}
