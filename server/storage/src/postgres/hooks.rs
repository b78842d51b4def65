//! Events for hooks on PostgreSQL.

use async_trait::async_trait;
use sqlx::postgres::PgRow;

use super::pool::{Lease, Statement};
use super::statement::Builder;
use super::{Postgres, get};
use crate::{Error, HookBacklog, HookEvent, HookEvents, Timestamp};

/// The statement that writes events from five arrays. Their ids follow the order of the arrays.
macro_rules! insert {
    ($columns:literal) => {
        concat!(
            "INSERT INTO hook_event (queue, at, size, event, subject, body)
             SELECT u.queue, u.at, octet_length(u.body), u.event, u.subject, u.body FROM unnest(",
            $columns,
            ") WITH ORDINALITY u (queue, at, event, subject, body, number) ORDER BY u.number"
        )
    };
}

/// Queues, times, ids, subjects and bodies.
type Columns<'a> = (
    Vec<&'a str>,
    Vec<i64>,
    Vec<&'a str>,
    Vec<&'a str>,
    Vec<&'a [u8]>,
);

fn columns(events: &[HookEvent]) -> Columns<'_> {
    let rows = events.iter();
    rows.map(|e| (&*e.queue, e.at.0, &*e.id, &*e.subject, &e.body[..]))
        .collect()
}

/// Adds events to the statement of a commit.
pub(super) fn add(builder: &mut Builder, events: &[HookEvent]) -> Result<(), Error> {
    if events.is_empty() {
        return Ok(());
    }
    let (queues, times, ids, subjects, bodies) = columns(events);
    let placeholders = [
        builder.add(queues)?,
        builder.add(times)?,
        builder.add(ids)?,
        builder.add(subjects)?,
        builder.add(bodies)?,
    ];
    let sql = format!(insert!("{}"), placeholders.join(", "));
    builder.parts.push(format!("hooked AS ({sql})"));
    Ok(())
}

/// Writes events if the change that they describe was made, and ends its transaction.
pub(super) async fn end_with(
    lease: &mut Lease,
    mut changed: Result<bool, Error>,
    events: &[HookEvent],
) -> Result<bool, Error> {
    if matches!(changed, Ok(true)) {
        changed = insert(lease, events).await.map(|()| true);
    }
    lease.end(changed).await
}

pub(super) async fn insert(lease: &mut Lease, events: &[HookEvent]) -> Result<(), Error> {
    if events.is_empty() {
        return Ok(());
    }
    let (queues, times, ids, subjects, bodies) = columns(events);
    let statement = sqlx::query(insert!("$1, $2, $3, $4, $5"))
        .bind(queues)
        .bind(times)
        .bind(ids)
        .bind(subjects)
        .bind(bodies);
    lease.execute(statement).await.map(drop)
}

impl Postgres {
    /// Runs one statement that writes, and writes the events with it if it returns a row.
    pub(super) async fn write_with(
        &self,
        statement: Statement<'_>,
        events: &[HookEvent],
    ) -> Result<Option<PgRow>, Error> {
        if events.is_empty() {
            return Ok(self.write(statement).await?.pop());
        }
        let mut lease = self.begin().await?;
        let (row, changed) = match lease.optional(statement).await {
            Ok(Some(row)) => (Some(row), Ok(true)),
            other => (None, other.map(|_| false)),
        };
        end_with(&mut lease, changed, events).await?;
        Ok(row)
    }
}

#[async_trait]
impl HookEvents for Postgres {
    async fn hook_events(
        &self,
        queue: &str,
        limit: u32,
        bytes_max: u64,
    ) -> Result<Vec<(i64, HookEvent)>, Error> {
        let sql = "SELECT e.id, e.event, e.subject, e.at, e.body FROM
                   (SELECT id, sum(size) OVER (ORDER BY id) AS total, row_number() OVER (ORDER BY id) AS number FROM
                    (SELECT id, size FROM hook_event WHERE queue = $1 ORDER BY id LIMIT $2) s) f
                   JOIN hook_event e ON e.id = f.id WHERE f.total <= $3 OR f.number = 1 ORDER BY e.id";
        let statement = sqlx::query(sql)
            .bind(queue)
            .bind(i64::from(limit))
            .bind(i64::try_from(bytes_max).unwrap_or(i64::MAX));
        let rows = self.all(statement).await?;
        let read = |row| {
            let event = HookEvent {
                queue: queue.to_owned(),
                id: get(row, 1)?,
                subject: get(row, 2)?,
                at: Timestamp(get(row, 3)?),
                body: get::<Vec<u8>>(row, 4)?.into(),
            };
            Ok((get::<i64>(row, 0)?, event))
        };
        rows.iter().map(read).collect()
    }

    async fn hook_events_remove(&self, queue: &str, numbers: &[i64]) -> Result<(), Error> {
        let sql = "DELETE FROM hook_event WHERE id = ANY ($2) AND queue = $1";
        let statement = sqlx::query(sql).bind(queue).bind(numbers);
        self.write(statement).await.map(drop)
    }

    async fn hook_events_drop(&self, queue: &str, count: u32) -> Result<u64, Error> {
        let sql = "DELETE FROM hook_event WHERE id IN (SELECT id FROM hook_event WHERE queue = $1 ORDER BY id LIMIT $2)
                   RETURNING id";
        let statement = sqlx::query(sql).bind(queue).bind(i64::from(count));
        Ok(self.write(statement).await?.len() as u64)
    }

    async fn hook_backlogs(&self) -> Result<Vec<HookBacklog>, Error> {
        let sql = "SELECT queue, count(*), sum(size)::bigint, min(at) FROM hook_event GROUP BY queue ORDER BY queue";
        let rows = self.archive.acquire().await?.all(sqlx::query(sql)).await?;
        let read = |row| {
            Ok(HookBacklog {
                queue: get(row, 0)?,
                events: get::<i64>(row, 1)? as u64,
                bytes: get::<i64>(row, 2)? as u64,
                oldest: Timestamp(get(row, 3)?),
            })
        };
        rows.iter().map(read).collect()
    }
}
