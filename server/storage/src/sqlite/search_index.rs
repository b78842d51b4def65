//! Removes the words of deleted messages from the full-text index, by building a new index beside it.
//!
//! FTS5's own deletion only marks a row, and leaves the work to its merges. Those limit the pages that they write, but not the
//! pages that they read, so a merge of mostly deleted rows holds the writer for seconds. Nothing is therefore deleted from the
//! index. Its stale rows match no archive row, because the ids of indexed messages are never reused.
//!
//! The state of a rebuild is in the database, so a later call continues it, also after a crash.

use std::time::Duration;

use rusqlite::{Connection, params};

use super::archive_commit::WORDS_STEP_TEXTS;
use super::{Sqlite, error, execute, optional};
use crate::{Error, IndexSize};

/// An index of at most this many texts is rebuilt within a fraction of a second.
const SMALL_TEXTS: u32 = 10_000;
/// The pause between two steps, which leaves the writer thread to other writes.
const PAUSE: Duration = Duration::from_millis(5);
/// FTS5's large tables, each with its key and the rows of it that one step deletes.
const PARTS: [(&str, &str, u32); 3] = [
    ("data", "id", 100),
    ("docsize", "id", 5_000),
    ("idx", "segid, term", 2_000),
];

impl Sqlite {
    pub(super) async fn rebuild_search_index(&self, size: IndexSize) -> Result<(), Error> {
        if size == IndexSize::Small && !self.read(is_small).await? {
            return Ok(());
        }

        // An interrupted rebuild may have copied texts that have been deleted since.
        self.finish_rebuild().await?;
        if self.write(begin).await? {
            self.finish_rebuild().await?;
        }
        Ok(())
    }

    async fn finish_rebuild(&self) -> Result<(), Error> {
        while self.write(step).await? {
            tokio::time::sleep(PAUSE).await;
        }
        Ok(())
    }
}

/// Adds the first texts above the id `after`, but none above `up_to`, to an index. Returns their number and the last id.
pub(super) fn index_next_texts(
    connection: &Connection,
    index: &str,
    after: i64,
    up_to: i64,
) -> Result<Option<(u32, i64)>, Error> {
    let next = "SELECT count(*), max(message) FROM (SELECT message FROM message_text
                WHERE message > ?1 AND message <= ?2 ORDER BY message LIMIT ?3)";
    let next = optional(
        connection,
        next,
        params![after, up_to, WORDS_STEP_TEXTS],
        |row| Ok((row.get::<_, u32>(0)?, row.get::<_, Option<i64>>(1)?)),
    )?;
    let Some((count, Some(last))) = next else {
        return Ok(None);
    };
    let sql = format!(
        "INSERT INTO {index} (rowid, content) SELECT message, content FROM message_text
         WHERE message > ?1 AND message <= ?2 ORDER BY message"
    );
    execute(connection, &sql, [after, last])?;
    Ok(Some((count, last)))
}

fn is_small(connection: &Connection) -> Result<bool, Error> {
    let sql = "SELECT 1 FROM message_text LIMIT 1 OFFSET ?1";
    Ok(optional(connection, sql, [SMALL_TEXTS], |_| Ok(()))?.is_none())
}

fn definition(connection: &Connection, table: &str) -> Result<Option<String>, Error> {
    let sql = "SELECT sql FROM sqlite_schema WHERE type = 'table' AND name = ?1";
    optional(connection, sql, [table], |row| row.get(0))
}

/// Creates the new index, and returns whether one is needed.
fn begin(connection: &Connection) -> Result<bool, Error> {
    let sql = "UPDATE words_head SET is_stale = 0, rebuilt_up_to = 0 WHERE is_stale = 1 AND rebuilt_up_to IS NULL";
    if execute(connection, sql, [])? == 0 {
        return Ok(false);
    }

    let current = definition(connection, "message_words")?;
    let current = current.ok_or_else(|| Error::Corrupt("the search index is missing".into()))?;
    let create = current.replacen("message_words", "message_words_next", 1);
    connection.execute_batch(&create).map_err(error)?;
    Ok(true)
}

/// Does the next part of a rebuild, and returns whether there was one.
fn step(connection: &Connection) -> Result<bool, Error> {
    if delete_replaced(connection)? {
        return Ok(true);
    }
    let sql = "SELECT rebuilt_up_to, up_to FROM words_head WHERE rebuilt_up_to IS NOT NULL";
    let range = optional(connection, sql, [], |row| Ok((row.get(0)?, row.get(1)?)))?;
    let Some((after, up_to)) = range else {
        return Ok(false);
    };

    match index_next_texts(connection, "message_words_next", after, up_to)? {
        Some((_, last)) => {
            execute(
                connection,
                "UPDATE words_head SET rebuilt_up_to = ?1",
                [last],
            )?;
        }
        None => replace(connection)?,
    }
    Ok(true)
}

/// Puts the new index in use. The old one's large tables are detached first, because dropping them would overwrite all their
/// pages in this transaction.
fn replace(connection: &Connection) -> Result<(), Error> {
    for (part, ..) in PARTS {
        let detach = format!("ALTER TABLE message_words_{part} RENAME TO message_words_old_{part}");
        connection.execute_batch(&detach).map_err(error)?;
    }
    let sql = "DROP TABLE message_words;
               ALTER TABLE message_words_next RENAME TO message_words;
               UPDATE words_head SET rebuilt_up_to = NULL";
    connection.execute_batch(sql).map_err(error)
}

/// Deletes a part of a replaced index, and returns whether anything was left of it.
fn delete_replaced(connection: &Connection) -> Result<bool, Error> {
    for (part, key, rows) in PARTS {
        let table = format!("message_words_old_{part}");
        if definition(connection, &table)?.is_none() {
            continue;
        }
        let sql = format!(
            "DELETE FROM {table} WHERE ({key}) IN
                 (SELECT * FROM (SELECT {key} FROM {table} LIMIT {rows}) AS batch)"
        );
        if connection.execute(&sql, []).map_err(error)? < rows as usize {
            let drop = format!("DROP TABLE {table}");
            connection.execute_batch(&drop).map_err(error)?;
        }
        return Ok(true);
    }
    Ok(false)
}
