//! The records of an import from another server, on SQLite.
//!
//! Imported messages keep their original ids, and get archive positions in a reserved range, below those of later messages. The
//! *place* of an owner is its next position in that range, with the times that a message there may have.
//!
//! For any other imported value, a mark stores a digest; the owner 0 has those that outlast their account or room.

use async_trait::async_trait;
use rusqlite::{Connection, Row, params};

use super::archive_commit::{insert, raise_floor};
use super::{Sqlite, all, execute, optional};
use crate::codec::encode_strings;
use crate::imports::{HISTORY_CHANGED, places};
use crate::{AccountId, Commit, Error, ImportMark, ImportPlace, Imports, Position, Timestamp};

fn mark(row: &Row<'_>) -> rusqlite::Result<ImportMark> {
    Ok(ImportMark {
        key: row.get(0)?,
        digest: row.get(1)?,
    })
}

fn place(connection: &Connection, owner: AccountId) -> Result<Option<ImportPlace>, Error> {
    let sql = "SELECT next_pos,
               coalesce((SELECT at FROM archive WHERE owner = ?1 AND pos <= ?2 ORDER BY pos DESC LIMIT 1), 0),
               (SELECT at FROM archive WHERE owner = ?1 AND pos > ?2 ORDER BY pos LIMIT 1)
               FROM imported_owner WHERE owner = ?1";
    optional(
        connection,
        sql,
        [owner.0, Position::LAST_IMPORTED.0],
        |row| {
            Ok(ImportPlace {
                next: Position(row.get(0)?),
                not_before: Timestamp(row.get(1)?),
                not_after: row.get::<_, Option<i64>>(2)?.map(Timestamp),
            })
        },
    )
}

#[async_trait]
impl Imports for Sqlite {
    async fn import_marks(
        &self,
        owner: AccountId,
        keys: &[String],
    ) -> Result<Vec<ImportMark>, Error> {
        let sql = "SELECT key, digest FROM imported_mark WHERE owner = ?1 AND key IN (SELECT value FROM json_each(?2))";
        let keys = encode_strings(keys);
        self.read_page(move |connection| all(connection, sql, params![owner.0, keys], mark))
            .await
    }

    async fn import_stale(
        &self,
        owner: AccountId,
        pass: i64,
        after: &str,
        limit: u32,
    ) -> Result<Vec<ImportMark>, Error> {
        let sql = "SELECT key, digest FROM imported_mark WHERE owner = ?1 AND pass <> ?2 AND key > ?3 ORDER BY key LIMIT ?4";
        let after = after.to_owned();
        self.read_page(move |connection| {
            all(connection, sql, params![owner.0, pass, after, limit], mark)
        })
        .await
    }

    async fn import_mark(
        &self,
        owner: AccountId,
        pass: i64,
        marks: &[ImportMark],
    ) -> Result<(), Error> {
        let put =
            "INSERT OR REPLACE INTO imported_mark (owner, key, digest, pass) SELECT ?1, ?2, ?3, ?4
                   WHERE ?1 = 0 OR EXISTS (SELECT 1 FROM archive_owner WHERE owner = ?1)";
        let remove = "DELETE FROM imported_mark WHERE owner = ?1 AND key = ?2";
        let marks = marks.to_vec();
        self.write(move |connection| {
            for ImportMark { key, digest } in marks {
                // An empty digest asks for the removal of the mark.
                if digest.is_empty() {
                    execute(connection, remove, params![owner.0, key])?;
                } else {
                    execute(connection, put, params![owner.0, key, digest, pass])?;
                }
            }
            Ok(())
        })
        .await
    }

    async fn import_place(&self, owner: AccountId) -> Result<ImportPlace, Error> {
        if let Some(found) = self.read_page(move |c| place(c, owner)).await? {
            return Ok(found);
        }
        // The first call reserves the range. The writer's cached position is dropped, so that new messages go above the range.
        let sql = "INSERT OR IGNORE INTO imported_owner (owner, next_pos) SELECT owner, ?2 FROM archive_owner WHERE owner = ?1";
        let reserved = self.writer.run(move |connection, state| {
            execute(connection, sql, [owner.0, Position::FIRST_IMPORTED.0])?;
            raise_floor(connection, owner, Position::LAST_IMPORTED)?;
            state.heads.forget(owner);
            place(connection, owner)?.ok_or(HISTORY_CHANGED)
        });
        reserved.await
    }

    async fn import_history(
        &self,
        owner: AccountId,
        first: Position,
        history: Commit,
        acked_up_to: Position,
    ) -> Result<(), Error> {
        let advance =
            "UPDATE imported_owner SET next_pos = next_pos + ?3 WHERE owner = ?1 AND next_pos = ?2";
        let acknowledge =
            "UPDATE archive_owner SET acked_up_to = max(acked_up_to, ?2) WHERE owner = ?1";
        let stored = self.writer.run(move |connection, state| {
            // Both updates must find their row: the batch starts at the next position, and the owner still exists.
            let count = history.rows.len() as i64;
            if execute(connection, advance, [owner.0, first.0, count])? == 0
                || execute(connection, acknowledge, [owner.0, acked_up_to.0])? == 0
            {
                return Err(HISTORY_CHANGED);
            }
            insert(connection, state, &history, &places(first, &history))
        });
        stored.await
    }

    async fn import_positions(
        &self,
        owner: AccountId,
        ids: &[String],
    ) -> Result<Vec<(String, Position)>, Error> {
        let sql = "SELECT id, pos FROM imported_id WHERE owner = ?1 AND id IN (SELECT value FROM json_each(?2))";
        let ids = encode_strings(ids);
        self.read_page(move |connection| {
            all(connection, sql, params![owner.0, ids], |row| {
                Ok((row.get(0)?, Position(row.get(1)?)))
            })
        })
        .await
    }

    async fn import_withdraw(&self, owner: AccountId, id: &str) -> Result<(), Error> {
        // The flag 2 is the delivery debt.
        let sql = "UPDATE archive SET flags = flags & ~2
                   WHERE owner = ?1 AND pos = (SELECT pos FROM imported_id WHERE owner = ?1 AND id = ?2)";
        let id = id.to_owned();
        let forget = "DELETE FROM imported_id WHERE owner = ?1 AND id = ?2";
        self.write(move |connection| {
            execute(connection, sql, params![owner.0, id])?;
            execute(connection, forget, params![owner.0, id]).map(drop)
        })
        .await
    }
}
