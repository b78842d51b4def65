//! The archive writer's queries about stored state: the newest rows, backward steps of the clock, and the outcome of a commit.
//!
//! An *owner* is an account or a room, whose archive rows are numbered by *position*. Its *head* is the position and time of its
//! newest row. A *compact* row contains its own stanza, instead of referring to the table `message`.

use std::time::{Duration, Instant};

use sqlx::postgres::PgConnection;
use sqlx::{AssertSqlSafe, Row};

use super::NOW_US;
use super::connection::error;
use crate::clock_steps::{self, ClockSteps};
use crate::heads::{BackwardStep, Head, Heads};
use crate::{AccountId, Commit, Error, Position};

/// Records a backward clock step for searches by time. This must happen before the rows are stored.
pub(super) async fn record_clock_step(
    connection: &mut PgConnection,
    step: BackwardStep,
) -> Result<(), Error> {
    let stored = sqlx::query("SELECT value FROM meta WHERE key = $1")
        .bind(clock_steps::KEY)
        .fetch_optional(&mut *connection)
        .await
        .map_err(error)?;
    let stored = stored.map(|row| row.try_get::<Vec<u8>, _>(0));
    let stored = stored.transpose().map_err(error)?;
    let mut steps = ClockSteps::decode(stored.as_deref())?;
    if steps.add(step) {
        sqlx::query(
            "INSERT INTO meta (key, value) VALUES ($1, $2) ON CONFLICT (key) DO UPDATE SET value = excluded.value",
        )
        .bind(clock_steps::KEY)
        .bind(steps.encode())
        .execute(connection)
        .await
        .map_err(error)?;
    }
    Ok(())
}

/// How often [`note_compact`] renews its record. `unpack-archive.sql` deletes it, and waits longer than this for new compact rows.
const COMPACT_NOTE_INTERVAL: Duration = Duration::from_secs(1);

/// Before compact rows are written, records that there are some, so that the old build 5b4d526 refuses to start (migration 32).
/// As in [`load_heads`], this need not wait for the disk.
pub(super) async fn note_compact(
    connection: &mut PgConnection,
    heads: &mut Heads,
    batch: &Commit,
) -> Result<(), Error> {
    let is_recent = |at: Instant| at.elapsed() < COMPACT_NOTE_INTERVAL;
    let is_noted = heads.compact_noted_at.is_some_and(is_recent);
    if batch.is_compact && !batch.rows.is_empty() && !is_noted {
        let sql =
            "INSERT INTO meta (key, value) VALUES ('compact_archive', '1') ON CONFLICT DO NOTHING
             RETURNING set_config('synchronous_commit', 'off', true)";
        let now = Instant::now();
        sqlx::query(sql).execute(connection).await.map_err(error)?;
        heads.compact_noted_at = Some(now);
    }
    Ok(())
}

/// Loads the newest position and time of each owner into `heads`. If this server has `claimed` the database (it is serving),
/// positions advance at least to the current time in microseconds: a restore or a failover may have lost rows, whose positions
/// must not be reused.
///
/// This also copies the watermark from the owner's newest row (see `encode_flags`) to `archive_owner`, because later rows may lack
/// it, for example if the owner has been offline since a crash.
///
/// An owner without a search index gets an empty first block, which shows that no compact rows are below it. That write skips the
/// disk flush, because the owner's next commit flushes it. The statement must therefore remain a transaction of its own.
pub(super) async fn load_heads(
    connection: &mut PgConnection,
    heads: &mut Heads,
    owners: Vec<i64>,
    claimed: bool,
) -> Result<(), Error> {
    // `pos_floor` covers the positions of deleted rows. `flags >> 3` is a row's distance to the watermark, or 0 if unknown, and
    // `told` is that watermark if it is ahead of `archive_owner`. If `claimed`, the first block reaches at least to
    // `last_imported`, because imports can still add rows up to there, and those are never compact.
    let last_imported = Position::LAST_IMPORTED.0;
    let sql = format!(
        "WITH h AS (SELECT o.owner, greatest(o.pos_floor, o.acked_up_to, a.pos) AS pos, coalesce(a.at, 0) AS at,
         nullif(greatest(o.acked_up_to, a.pos - nullif(a.flags >> 3, 0)), o.acked_up_to) AS told
         FROM archive_owner o LEFT JOIN LATERAL archive_newest(o.owner) a ON true
         WHERE o.owner = ANY ($1)),
         w AS (INSERT INTO archive_words (owner, after_pos, last_pos, hashes)
         SELECT owner, -1, greatest(pos, CASE WHEN $2 THEN {last_imported} END), '' FROM h
         WHERE (SELECT max(after_pos) FROM archive_words w WHERE w.owner = h.owner) IS NULL
         ON CONFLICT DO NOTHING RETURNING set_config('synchronous_commit', 'off', true))
         SELECT owner, greatest(pos, CASE WHEN $2 THEN {NOW_US} END), at, told FROM h"
    );
    let rows = sqlx::query(AssertSqlSafe(sql))
        .bind(owners)
        .bind(claimed)
        .fetch_all(&mut *connection)
        .await
        .map_err(error)?;
    let (mut loaded, mut outdated, mut watermarks) = (Vec::new(), Vec::new(), Vec::new());
    for row in rows {
        let owner = row.try_get(0).map_err(error)?;
        let head = Head {
            pos: row.try_get(1).map_err(error)?,
            at: row.try_get(2).map_err(error)?,
        };
        loaded.push((AccountId(owner), head));
        if let Some(acked) = row.try_get::<Option<i64>, _>(3).map_err(error)? {
            outdated.push(owner);
            watermarks.push(acked);
        }
    }
    if !outdated.is_empty() {
        sqlx::query(
            "UPDATE archive_owner o SET acked_up_to = u.acked FROM unnest($1::bigint[], $2::bigint[]) u (owner, acked)
             WHERE o.owner = u.owner",
        )
        .bind(outdated)
        .bind(watermarks)
        .execute(connection)
        .await
        .map_err(error)?;
    }
    // Cache the heads last, because a cached owner is not loaded again.
    for (owner, head) in loaded {
        heads.insert(owner, head);
    }
    Ok(())
}

/// A row whose existence shows that its whole commit was stored.
#[derive(Debug, Clone, Copy)]
pub(super) enum Probe {
    Archive(AccountId, Position),
    Outbox(i64),
}

impl Probe {
    /// Picks a row of the batch. `None` if it adds no archive or outbox row, and so can safely be written again.
    pub(super) fn of(batch: &Commit, positions: &[Position]) -> Option<Probe> {
        // Position 0 marks a row that is not written, because its owner no longer exists.
        let archived = batch.rows.iter().zip(positions).find(|(_, pos)| pos.0 > 0);
        let archived = archived.map(|(row, pos)| Probe::Archive(row.owner, *pos));
        archived.or_else(|| Some(Probe::Outbox(batch.outbox.first()?.seq)))
    }
}

/// Whether the row exists. If so, it is as durable as a normal commit when this returns.
pub(super) async fn is_stored(connection: &mut PgConnection, probe: Probe) -> Result<bool, Error> {
    let found = match probe {
        Probe::Archive(owner, pos) => {
            sqlx::query("SELECT EXISTS (SELECT 1 FROM archive WHERE owner = $1 AND pos = $2)")
                .bind(owner.0)
                .bind(pos.0)
        }
        Probe::Outbox(seq) => {
            sqlx::query("SELECT EXISTS (SELECT 1 FROM outbox WHERE seq = $1)").bind(seq)
        }
    };
    let row = found.fetch_one(&mut *connection).await.map_err(error)?;
    let exists: bool = row.try_get(0).map_err(error)?;
    if exists {
        // The interrupted commit may not have reached the standby yet. This write follows it in the WAL, so both are replicated
        // once this one is acknowledged.
        sqlx::query(
            "INSERT INTO meta (key, value) VALUES ('writer_barrier', int8send(txid_current()))
             ON CONFLICT (key) DO UPDATE SET value = excluded.value",
        )
        .execute(connection)
        .await
        .map_err(error)?;
    }
    Ok(exists)
}
