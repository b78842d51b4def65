//! The queues of events for hooks on PostgreSQL. The column `id` is an event's *number*, and the column `event` is its own id.

use async_trait::async_trait;
use sqlx::postgres::PgRow;

use super::hook_bounds::Bounds;
use super::pool::{PooledConnection, Statement};
use super::statement::Builder;
use super::{Postgres, get};
use crate::{Error, HookBacklog, HookCursor, HookEvent, HookEventHead, HookEvents, Timestamp};

/// The statement that writes events from five arrays. Their numbers follow the order of the arrays.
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

/// Selects the events of the queue `$1` with the numbers `$2`. Each is looked up by its full key. Otherwise the planner might scan
/// a whole index, because it treats a table with only deleted rows as empty.
macro_rules! numbered {
    () => {
        "unnest($2::bigint[]) n, LATERAL (SELECT ctid, * FROM hook_event WHERE queue = $1 AND id = n OFFSET 0) e"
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

/// Ends a transaction. If `changed` is `Ok(true)`, first writes the events that describe the change.
pub(super) async fn end_with(
    pooled: &mut PooledConnection,
    mut changed: Result<bool, Error>,
    events: &[HookEvent],
) -> Result<bool, Error> {
    if matches!(changed, Ok(true)) {
        changed = insert(pooled, events).await.map(|()| true);
    }
    pooled.end(changed).await
}

pub(super) async fn insert(
    pooled: &mut PooledConnection,
    events: &[HookEvent],
) -> Result<(), Error> {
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
    pooled.execute(statement).await.map(drop)
}

impl Postgres {
    /// The numbers that limit reads of the queues. All events up to `floor` are deleted, so reads skip their dead rows. No
    /// further event can appear up to `settled`. Above it one can, because transactions commit out of order.
    async fn current_hook_bounds(&self, pooled: &mut PooledConnection) -> Result<Bounds, Error> {
        self.hook_bounds.lock().await.current(pooled).await
    }

    /// Runs a statement that writes. If it returns a row, the events are written in the same transaction.
    pub(super) async fn write_with(
        &self,
        statement: Statement<'_>,
        events: &[HookEvent],
    ) -> Result<Option<PgRow>, Error> {
        if events.is_empty() {
            return Ok(self.write(statement).await?.pop());
        }
        let mut pooled = self.begin().await?;
        let (row, changed) = match pooled.optional(statement).await {
            Ok(Some(row)) => (Some(row), Ok(true)),
            other => (None, other.map(|_| false)),
        };
        end_with(&mut pooled, changed, events).await?;
        Ok(row)
    }
}

#[async_trait]
impl HookEvents for Postgres {
    async fn hook_event_heads(
        &self,
        queue: &str,
        cursor: &mut HookCursor,
        limit: u32,
    ) -> Result<Vec<HookEventHead>, Error> {
        let mut pooled = self.login.acquire().await?;
        let Bounds {
            floor,
            settled,
            since,
        } = self.current_hook_bounds(&mut pooled).await?;
        // `since` changes when numbers may be issued again, for example after a failover. An older cursor is then invalid.
        let after = if cursor.since == since {
            cursor.after.max(floor)
        } else {
            floor
        };
        let sql = "SELECT id, subject, size FROM hook_event WHERE queue = $1 AND id > $2 ORDER BY id LIMIT $3";
        let statement = sqlx::query(sql)
            .bind(queue)
            .bind(after)
            .bind(i64::from(limit));
        let mut heads = Vec::new();
        for row in &pooled.all(statement).await? {
            heads.push(HookEventHead {
                number: get(row, 0)?,
                subject: get(row, 1)?,
                bytes: get::<i64>(row, 2)? as u64,
            });
        }
        // The cursor never passes `settled`, so that a late commit is not skipped. Events above it are listed again.
        let cut_at = heads.last().filter(|_| heads.len() == limit as usize);
        let after = cut_at.map_or(settled, |last| last.number.min(settled));
        *cursor = HookCursor { after, since };
        Ok(heads)
    }

    async fn hook_events(
        &self,
        queue: &str,
        numbers: &[i64],
    ) -> Result<Vec<(i64, HookEvent)>, Error> {
        let sql = concat!(
            "SELECT id, event, subject, at, body FROM ",
            numbered!(),
            " ORDER BY id"
        );
        let rows = self.all(sqlx::query(sql).bind(queue).bind(numbers)).await?;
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
        let sql = concat!(
            "DELETE FROM hook_event WHERE ctid = ANY (ARRAY (SELECT e.ctid FROM ",
            numbered!(),
            "))"
        );
        let statement = sqlx::query(sql).bind(queue).bind(numbers);
        self.write(statement).await.map(drop)
    }

    async fn hook_events_drop(&self, queue: &str, count: u32) -> Result<u64, Error> {
        let bounds = self
            .current_hook_bounds(&mut self.login.acquire().await?)
            .await?;
        let sql = "DELETE FROM hook_event WHERE ctid = ANY
                   (ARRAY (SELECT ctid FROM hook_event WHERE queue = $1 AND id > $2 ORDER BY id LIMIT $3)) RETURNING id";
        let statement = sqlx::query(sql)
            .bind(queue)
            .bind(bounds.floor)
            .bind(i64::from(count));
        Ok(self.write(statement).await?.len() as u64)
    }

    async fn hook_backlogs(&self) -> Result<Vec<HookBacklog>, Error> {
        let mut pooled = self.archive.acquire().await?;
        let bounds = self.current_hook_bounds(&mut pooled).await?;
        // The subquery's order selects the primary key. The other index would be read from its start.
        let sql = "SELECT queue, count(*), sum(size)::bigint, min(at)
                   FROM (SELECT queue, size, at FROM hook_event WHERE id > $1 ORDER BY id) e GROUP BY queue ORDER BY queue";
        let rows = pooled.all(sqlx::query(sql).bind(bounds.floor)).await?;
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
