//! The records of an import from another server, on PostgreSQL.
//!
//! Imported *history* (archived messages) bypasses the archive writer, so that it does not delay live messages. History has its
//! own range of positions, from `FIRST_IMPORTED` to `LAST_IMPORTED`, which is below the owner's live rows. `imported_owner` has
//! the owner's next free position in that range. `imported_id` maps the id that each message had on the old server to its
//! position, so that a later pass does not import it again.
//!
//! Every other imported value has a mark in `imported_mark`. It shows a later pass whether the value has changed.

use std::sync::atomic::{AtomicU64, Ordering};

use async_trait::async_trait;
use sqlx::AssertSqlSafe;
use sqlx::postgres::PgRow;

use super::outbox::ClearedCache;
use super::pool::PooledConnection;
use super::statement::{self, Allocation, Builder};
use super::writer::BLOCK_MESSAGES;
use super::{Postgres, get, scalar};
use crate::imports::{HISTORY_CHANGED, places};
use crate::{AccountId, Commit, Error, ImportMark, ImportPlace, Imports, Position, Timestamp};

/// The rows that this process has written to `imported_mark` and to `imported_id`.
#[derive(Default)]
pub(super) struct Written {
    marks: AtomicU64,
    ids: AtomicU64,
}

fn mark(row: &PgRow) -> Result<ImportMark, Error> {
    Ok(ImportMark {
        key: get(row, 0)?,
        digest: get(row, 1)?,
    })
}

/// Adds a clause to the statement of a batch, which stores [`Commit::imported_ids`] in `imported_id`. There is one id for each
/// row of the batch, and `places` has each row's position, or `None` if its owner no longer exists.
pub(super) fn add(builder: &mut Builder, batch: &Commit, places: &Allocation) -> Result<(), Error> {
    if batch.imported_ids.is_empty() {
        return Ok(());
    }
    let (mut owners, mut ids, mut positions) = (Vec::new(), Vec::new(), Vec::new());
    for ((id, row), place) in batch.imported_ids.iter().zip(&batch.rows).zip(&places.rows) {
        if let Some((pos, _)) = place {
            owners.push(row.owner.0);
            ids.push(id.as_str());
            positions.push(pos.0);
        }
    }
    let columns = [
        builder.add(owners)?,
        builder.add(ids)?,
        builder.add(positions)?,
    ]
    .join(", ");
    builder.parts.push(format!(
        "old_ids AS (INSERT INTO imported_id (owner, id, pos) SELECT u.* FROM unnest({columns}) u)"
    ));
    Ok(())
}

/// Stores a batch of imported history in the caller's transaction, from the position `first` on. The messages up to `acked_up_to`
/// count as acknowledged, so they are not delivered again. Fails with `HISTORY_CHANGED` if `first` is no longer the next free
/// position, or the owner is gone.
async fn store(
    pooled: &mut PooledConnection,
    owner: AccountId,
    first: Position,
    history: &Commit,
    acked_up_to: Position,
) -> Result<(), Error> {
    let count = history.rows.len() as i64;
    if history.messages.len() as i64 > BLOCK_MESSAGES {
        return Err(Error::Impossible("too many messages in one batch"));
    }
    // Take the positions if `first` is still the next one. The same statement reserves a block of `BLOCK_MESSAGES` message ids,
    // which is why a batch cannot have more messages than that.
    let sql =
        "UPDATE imported_owner SET next_pos = next_pos + $3 WHERE owner = $1 AND next_pos = $2
               RETURNING nextval('message_block')";
    let advance = sqlx::query(sql).bind(owner.0).bind(first.0).bind(count);
    let block: i64 = scalar(pooled.optional(advance).await?)?.ok_or(HISTORY_CHANGED)?;
    let places = Allocation {
        rows: places(first, history),
        first_message: block * BLOCK_MESSAGES,
    };
    // The transaction that overflows the GIN index's pending list has to merge it. A lower limit makes the import do that work,
    // instead of the archive writer, which would delay live messages.
    let sql = "SET LOCAL gin_pending_list_limit = '1MB'";
    pooled.execute(sqlx::query(sql)).await?;
    if let Some((sql, arguments)) = statement::build(history, &places, &ClearedCache::default())? {
        pooled
            .execute(sqlx::query_with(AssertSqlSafe(sql), arguments))
            .await?;
    }
    // Raise the owner's watermark. This is the last write, because it locks a row that the archive writer may then wait for.
    let sql = "UPDATE archive_owner SET acked_up_to = greatest(acked_up_to, $2) WHERE owner = $1";
    if pooled
        .execute(sqlx::query(sql).bind(owner.0).bind(acked_up_to.0))
        .await?
        == 0
    {
        return Err(HISTORY_CHANGED);
    }
    // Rows up to `reserved_up_to` may have been copied to an archive database, which would miss rows added among them. The error
    // makes the caller roll the batch back.
    let sql = "SELECT 1 FROM archive_placement WHERE owner = $1 AND reserved_up_to >= $2";
    if pooled
        .optional(sqlx::query(sql).bind(owner.0).bind(first.0))
        .await?
        .is_some()
    {
        return Err(Error::Impossible(
            "newer messages of this archive are in an archive database; drain all of them before importing older ones",
        ));
    }
    Ok(())
}

impl Postgres {
    /// Counts written rows, and runs `analyze` at 256 of them and each time that they have grown fourfold. Plans that were made for
    /// an empty table read all of it, and an import fills it long before autovacuum replaces them.
    async fn analyze_as_it_grows(&self, written: &AtomicU64, rows: usize, analyze: &'static str) {
        let before = written.fetch_add(rows as u64, Ordering::Relaxed);
        let magnitude = |count: u64| count.max(64).ilog(4);
        if magnitude(before) == magnitude(before + rows as u64) {
            return;
        }
        let analyzed = async {
            let mut pooled = self.maintenance_connection().await?;
            pooled.execute(sqlx::query(analyze)).await
        };
        if let Err(error) = analyzed.await {
            tracing::debug!(%error, "cannot update the statistics of an import's table");
        }
    }

    /// Where the owner's imported history continues, or `None` if its import has not begun. Times must not decrease as positions
    /// rise, so the next row must lie between the last imported row (`not_before`) and the first live row (`not_after`).
    async fn reserved_place(&self, owner: AccountId) -> Result<Option<ImportPlace>, Error> {
        let sql = "SELECT next_pos,
                   coalesce((SELECT at FROM archive WHERE owner = $1 AND pos <= $2 ORDER BY pos DESC LIMIT 1), 0),
                   (SELECT at FROM archive WHERE owner = $1 AND pos > $2 ORDER BY pos LIMIT 1)
                   FROM imported_owner WHERE owner = $1";
        let statement = sqlx::query(sql)
            .bind(owner.0)
            .bind(Position::LAST_IMPORTED.0);
        let Some(row) = self.optional(statement).await? else {
            return Ok(None);
        };
        Ok(Some(ImportPlace {
            next: Position(get(&row, 0)?),
            not_before: Timestamp(get(&row, 1)?),
            not_after: get::<Option<i64>>(&row, 2)?.map(Timestamp),
        }))
    }
}

#[async_trait]
impl Imports for Postgres {
    async fn import_marks(
        &self,
        owner: AccountId,
        keys: &[String],
    ) -> Result<Vec<ImportMark>, Error> {
        let sql = "SELECT key, digest FROM imported_mark WHERE owner = $1 AND key = ANY ($2)";
        let rows = self.all(sqlx::query(sql).bind(owner.0).bind(keys)).await?;
        rows.iter().map(mark).collect()
    }

    async fn import_stale(
        &self,
        owner: AccountId,
        pass: i64,
        after: &str,
        limit: u32,
    ) -> Result<Vec<ImportMark>, Error> {
        let sql = "SELECT key, digest FROM imported_mark WHERE owner = $1 AND pass <> $2 AND key > $3 ORDER BY key LIMIT $4";
        let statement = sqlx::query(sql).bind(owner.0).bind(pass).bind(after);
        let rows = self.all(statement.bind(i64::from(limit))).await?;
        rows.iter().map(mark).collect()
    }

    async fn import_mark(
        &self,
        owner: AccountId,
        pass: i64,
        marks: &[ImportMark],
    ) -> Result<(), Error> {
        // An empty digest removes its mark. Other marks are written only if the owner still exists, or is 0. That is `NO_OWNER`,
        // which has the marks that must outlast the account or room that they describe.
        let sql = "WITH u AS (SELECT * FROM unnest($3::text[], $4::bytea[]) u (key, digest)),
                   gone AS (DELETE FROM imported_mark m USING u WHERE m.owner = $1 AND m.key = u.key AND u.digest = '')
                   INSERT INTO imported_mark (owner, key, digest, pass) SELECT $1, key, digest, $2 FROM u
                   WHERE digest <> '' AND ($1 = 0 OR EXISTS (SELECT 1 FROM archive_owner WHERE owner = $1))
                   ON CONFLICT (owner, key) DO UPDATE SET digest = excluded.digest, pass = excluded.pass";
        let keys: Vec<&str> = marks.iter().map(|mark| mark.key.as_str()).collect();
        let digests: Vec<&[u8]> = marks.iter().map(|mark| &mark.digest[..]).collect();
        let statement = sqlx::query(sql).bind(owner.0).bind(pass);
        self.write(statement.bind(keys).bind(digests)).await?;
        let analyze = "ANALYZE (SKIP_LOCKED) imported_mark";
        self.analyze_as_it_grows(&self.imported.marks, marks.len(), analyze)
            .await;
        Ok(())
    }

    async fn import_place(&self, owner: AccountId) -> Result<ImportPlace, Error> {
        if let Some(found) = self.reserved_place(owner).await? {
            return Ok(found);
        }
        // The import of this owner's history begins. Raising `pos_floor` puts future live rows above the imported range. The
        // archive writer has cached the owner's last position, and must forget it in order to see the new floor.
        let sql = "WITH o AS (UPDATE archive_owner SET pos_floor = greatest(pos_floor, $3) WHERE owner = $1 RETURNING owner)
                   INSERT INTO imported_owner (owner, next_pos) SELECT owner, $2 FROM o ON CONFLICT DO NOTHING";
        let statement = sqlx::query(sql)
            .bind(owner.0)
            .bind(Position::FIRST_IMPORTED.0)
            .bind(Position::LAST_IMPORTED.0);
        self.write(statement).await?;
        self.writer.forget(owner).await?;
        self.reserved_place(owner).await?.ok_or(HISTORY_CHANGED)
    }

    async fn import_history(
        &self,
        owner: AccountId,
        first: Position,
        history: Commit,
        acked_up_to: Position,
    ) -> Result<(), Error> {
        let mut pooled = self.begin_on(&self.archive).await?;
        let result = store(&mut pooled, owner, first, &history, acked_up_to).await;
        pooled.end(result).await?;
        let analyze = "ANALYZE (SKIP_LOCKED) imported_id";
        self.analyze_as_it_grows(&self.imported.ids, history.imported_ids.len(), analyze)
            .await;
        Ok(())
    }

    async fn import_positions(
        &self,
        owner: AccountId,
        ids: &[String],
    ) -> Result<Vec<(String, Position)>, Error> {
        let sql = "SELECT id, pos FROM imported_id WHERE owner = $1 AND id = ANY ($2)";
        let mut pooled = self.archive.acquire().await?;
        let rows = pooled.all(sqlx::query(sql).bind(owner.0).bind(ids)).await?;
        let found = |row| Ok((get(row, 0)?, Position(get(row, 1)?)));
        rows.iter().map(found).collect()
    }

    async fn import_withdraw(&self, owner: AccountId, id: &str) -> Result<(), Error> {
        // Deletes the message's old id, so that a later pass can import it again. Its archive row stays, but loses the flag 2,
        // which marks a delivery debt, so the message is no longer delivered.
        let sql = "WITH gone AS (DELETE FROM imported_id WHERE owner = $1 AND id = $2 RETURNING pos)
                   UPDATE archive SET flags = flags & ~2 WHERE owner = $1 AND pos = (SELECT pos FROM gone)";
        self.write(sqlx::query(sql).bind(owner.0).bind(id))
            .await
            .map(drop)
    }
}
