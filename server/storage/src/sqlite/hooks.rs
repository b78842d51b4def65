//! Events for hooks on SQLite.

use async_trait::async_trait;
use rusqlite::{Connection, params};

use super::{Sqlite, all, blob, execute};
use crate::{Error, HookBacklog, HookEvent, HookEvents, Timestamp};

/// Writes events in the caller's open transaction.
pub(super) fn insert(connection: &Connection, events: &[HookEvent]) -> Result<(), Error> {
    let sql = "INSERT INTO hook_event (queue, at, size, event, subject, body) VALUES (?1, ?2, length(?5), ?3, ?4, ?5)";
    for new in events {
        let values = params![new.queue, new.at.0, new.id, new.subject, &new.body[..]];
        execute(connection, sql, values)?;
    }
    Ok(())
}

/// Writes events if the change that they describe was made, and returns whether it was.
pub(super) fn insert_if(
    connection: &Connection,
    is_changed: bool,
    events: &[HookEvent],
) -> Result<bool, Error> {
    if is_changed {
        insert(connection, events)?;
    }
    Ok(is_changed)
}

#[async_trait]
impl HookEvents for Sqlite {
    async fn hook_events(
        &self,
        queue: &str,
        limit: u32,
        bytes_max: u64,
    ) -> Result<Vec<(i64, HookEvent)>, Error> {
        let (queue, bytes_max) = (
            queue.to_owned(),
            i64::try_from(bytes_max).unwrap_or(i64::MAX),
        );
        let sql = "SELECT e.id, e.event, e.subject, e.at, e.body FROM
                   (SELECT id, sum(size) OVER (ORDER BY id) AS total, row_number() OVER (ORDER BY id) AS number FROM
                    (SELECT id, size FROM hook_event WHERE queue = ?1 ORDER BY id LIMIT ?2)) f
                   JOIN hook_event e ON e.id = f.id WHERE f.total <= ?3 OR f.number = 1 ORDER BY e.id";
        self.read_page(move |connection| {
            all(connection, sql, params![queue, limit, bytes_max], |row| {
                let event = HookEvent {
                    queue: queue.clone(),
                    id: row.get(1)?,
                    subject: row.get(2)?,
                    at: Timestamp(row.get(3)?),
                    body: blob(row, 4)?.into(),
                };
                Ok((row.get(0)?, event))
            })
        })
        .await
    }

    async fn hook_events_remove(&self, queue: &str, numbers: &[i64]) -> Result<(), Error> {
        let (queue, numbers) = (queue.to_owned(), numbers.to_vec());
        let sql = "DELETE FROM hook_event WHERE id = ?2 AND queue = ?1";
        self.write(move |connection| {
            for number in &numbers {
                execute(connection, sql, params![queue, number])?;
            }
            Ok(())
        })
        .await
    }

    async fn hook_events_drop(&self, queue: &str, count: u32) -> Result<u64, Error> {
        let queue = queue.to_owned();
        let sql = "DELETE FROM hook_event WHERE id IN (SELECT id FROM hook_event WHERE queue = ?1 ORDER BY id LIMIT ?2)";
        self.write(move |c| Ok(execute(c, sql, params![queue, count])? as u64))
            .await
    }

    async fn hook_backlogs(&self) -> Result<Vec<HookBacklog>, Error> {
        let sql = "SELECT queue, count(*), sum(size), min(at) FROM hook_event GROUP BY queue ORDER BY queue";
        self.read_page(move |connection| {
            all(connection, sql, [], |row| {
                Ok(HookBacklog {
                    queue: row.get(0)?,
                    events: row.get::<_, i64>(1)? as u64,
                    bytes: row.get::<_, i64>(2)? as u64,
                    oldest: Timestamp(row.get(3)?),
                })
            })
        })
        .await
    }
}
