//! The archive writer's queries other than the commit itself. Before a commit, `load_heads` finds out where each archive
//! continues, and `record_clock_step` stores what readers must know about the new rows. After a commit whose outcome is unknown,
//! `is_stored` finds out whether it succeeded.
//!
//! An owner's watermark is stored in `acked_up_to`, and the blocks of its search index in `archive_words`.
//!
//! `load_heads` calls `set_config('synchronous_commit', 'off', true)`, so that it does not wait for the disk. That is safe,
//! because the commit of the rows that depend on it comes later in the WAL, and flushes it too. The setting lasts until the end of
//! the transaction, so that statement must never share a transaction with that commit.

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

/// From this many owners on, `archive_newest_of` finds their newest rows. It is faster for each owner, but slower to start.
const MANY_OWNERS: usize = 32;

/// Loads the head of each owner into `heads`. If this server has `claimed` the database (it is serving), positions advance at
/// least to the current time in microseconds: a restore or a failover may have lost rows, whose positions must not be reused.
///
/// This also brings the watermark in `archive_owner` up to date. To save a write, each archive row carries the watermark in its
/// flags (see `encode_flags`), and only the newest row is consulted. The rows that are about to be written may lack it, for
/// example if the owner has been offline since a crash, so it is copied before they hide it.
///
/// Finally, an owner without a search index gets an empty first block. It covers the existing positions, none of which
/// has a compact row, and the indexer continues from its end.
pub(super) async fn load_heads(
    connection: &mut PgConnection,
    heads: &mut Heads,
    owners: Vec<i64>,
    claimed: bool,
) -> Result<(), Error> {
    // `h` computes each owner's head. `pos_floor` covers the positions of deleted rows. `flags >> 3` is the distance from a row's
    // position back to the watermark, or 0 if that is unknown. `told` is the watermark in the newest row if it is ahead of the
    // one in `archive_owner`, and NULL otherwise.
    //
    // `w` inserts the first block. If `claimed`, the block reaches at least to `last_imported`, because imports can still add
    // rows up to there, and those are never compact.
    //
    // The subquery around an array hides its length from the planner, which would otherwise plan each call again.
    let last_imported = Position::LAST_IMPORTED.0;
    let owners_and_newest = if owners.len() < MANY_OWNERS {
        "unnest((SELECT $1::bigint[])) u (owner), LATERAL (SELECT * FROM archive_owner WHERE owner = u.owner OFFSET 0) o
         LEFT JOIN LATERAL archive_newest(o.owner) a ON true"
    } else {
        "archive_newest_of($1::bigint[]) a, LATERAL (SELECT * FROM archive_owner WHERE owner = a.owner OFFSET 0) o"
    };
    let sql = format!(
        "WITH h AS (SELECT o.owner, greatest(o.pos_floor, o.acked_up_to, a.pos) AS pos, coalesce(a.at, 0) AS at,
         nullif(greatest(o.acked_up_to, a.pos - nullif(a.flags >> 3, 0)), o.acked_up_to) AS told
         FROM {owners_and_newest}),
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
            "UPDATE archive_owner o SET acked_up_to = u.acked
             FROM unnest((SELECT $1::bigint[]), $2::bigint[]) u (owner, acked)
             WHERE o.owner = u.owner AND o.acked_up_to < u.acked",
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
