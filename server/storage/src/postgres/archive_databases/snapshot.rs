//! Combines a snapshot of the main database with the rows that have moved to archive databases, so that a backup or a copy looks
//! as if all rows were in one database.
//!
//! An owner's placement names its archive database and two positions. The rows up to `deleted_up_to` have expired. The later ones
//! up to `moved_up_to` are the moved rows, which only the owner's copy in the archive database has. The copy can also contain
//! rows outside that range, which are ignored here.
//!
//! The main database records each amendment, which is *pending* until the copy has it too.
//!
//! The search index, `archive_words`, moves with the rows.

use std::collections::HashMap;

use super::blocks::damage::DamageLog;
use super::copy_state::checksum;
use super::database::{LACKS_MESSAGES, NOT_CONFIGURED, damaged, identify, settings, unusable};
use super::formats::ArchiveConnection;
use super::placement::Placement;
use super::rows::{self, Row, key};
use crate::postgres::pool::PooledConnection;
use crate::postgres::{Postgres, get, tables};
use crate::tables::{BATCH_BYTES, BATCH_ROWS, Cell, Table, row_bytes};
use crate::{AccountId, Direction, Error, PostgresConfig};

/// An open snapshot of each archive database that has moved rows.
#[derive(Default)]
pub(crate) struct MovedRows {
    archives: HashMap<String, ArchiveConnection>,
    /// What has been read of each owner. The checksum that a copy caches does not change when a disk loses rows.
    tallies: HashMap<i64, Tally>,
    /// The owner whose copy has turned out to lack rows.
    incomplete: Option<AccountId>,
}

/// The checksum of the moved rows that were read, up to a position.
#[derive(Default)]
struct Tally {
    up_to: i64,
    checksum: i64,
}

impl Tally {
    /// Adds ascending rows, except those that were read before.
    fn add(&mut self, rows: &[Row]) {
        let (positions, up_to) = (rows.iter().map(|row| key(row).1), self.up_to);
        self.checksum += checksum(positions.filter(|pos| *pos > up_to));
        self.up_to = rows.last().map_or(up_to, |row| key(row).1.max(up_to));
    }
}

/// Connects to an archive database and begins a snapshot. Fails unless the database has this `id`, which detects a wrong URL.
async fn begin(
    config: PostgresConfig,
    id: &str,
    damage: DamageLog,
) -> Result<ArchiveConnection, Error> {
    let mut archive = Postgres::console(&config).await?;
    archive.begin_snapshot().await?;
    let format = identify(&mut archive, id).await?.format;
    Ok(ArchiveConnection::new(archive, format, damage))
}

impl MovedRows {
    /// Begins a snapshot of each archive database. The caller must have begun the snapshot of `main` first: a row is copied
    /// before it counts as moved, so these later snapshots have every row that has moved according to `main`.
    pub(crate) async fn open(
        main: &mut PooledConnection,
        config: &PostgresConfig,
    ) -> Result<MovedRows, Error> {
        let mut moved = MovedRows::default();
        let has_old_schema = main
            .one(sqlx::query(
                "SELECT to_regclass('archive_database') IS NULL",
            ))
            .await?;
        if get::<bool>(&has_old_schema, 0)? {
            return Ok(moved);
        }
        let sql = "SELECT name, id FROM archive_database
                   WHERE EXISTS (SELECT FROM archive_placement WHERE database = name AND moved_up_to > deleted_up_to)";
        for row in main.all(sqlx::query(sql)).await? {
            let (name, id): (String, String) = (get(&row, 0)?, get(&row, 1)?);
            let Some((_, url)) = config.archives.iter().find(|archive| archive.0 == name) else {
                return Err(unusable(&name, NOT_CONFIGURED));
            };
            // `main` is in a read-only transaction.
            let damage = DamageLog {
                database: name.clone(),
                main: Postgres::console_pool(config)?,
            };
            let archive = begin(settings(config, url), &id, damage).await;
            let archive = archive.map_err(|error| unusable(&name, &error.to_string()))?;
            moved.archives.insert(name, archive);
        }
        Ok(moved)
    }

    /// Ends the snapshots, and returns the owner whose copy lacks rows, if a read has failed for that reason.
    pub(crate) fn into_incomplete_owner(self) -> Option<AccountId> {
        self.incomplete
    }

    /// The number of rows in the archive databases, as an estimate for progress reports.
    pub(crate) async fn row_total(&mut self) -> Result<u64, Error> {
        let mut total = 0;
        for archive in self.archives.values_mut() {
            total += archive.copies().row_total().await?.unsigned_abs();
        }
        Ok(total)
    }

    /// The next rows of a table in key order, from all databases. Empty at its end.
    pub(crate) async fn batch(
        &mut self,
        main: &mut PooledConnection,
        table: &Table,
        after: Option<&[Cell]>,
    ) -> Result<Vec<Vec<Cell>>, Error> {
        let mut rows = tables::batch(main, table, after).await?;
        if self.archives.is_empty() || !matches!(table.name, "archive" | "archive_words") {
            return Ok(rows);
        }
        // Merge in the moved rows. A key is (owner, position), where a block's position is its `after_pos`. The batch may include
        // only keys up to which both sides have been read, because the next batch continues after its last key. `end` is that
        // limit: at first the last key from the main database, or no limit if that has no more rows. `cursor` is the key up to
        // which the moved rows have been read. With the position -1, it is before all moved rows of its owner.
        let mut end = rows.last().map_or((i64::MAX, 0), |row| key(row));
        let (mut cursor, mut count, mut bytes) = (after.map_or((0, -1), key), 0, 0);
        while cursor < end {
            // Skip to the first owner, from the cursor's on, that has moved rows.
            let Some(placement) = Placement::first_moved(main, cursor.0).await? else {
                break;
            };
            cursor = cursor.max((placement.owner.0, -1));
            let moved = self.read_checked(main, table, &placement, cursor.1).await?;
            // Continue after the last row, or with the next owner if this one has no more.
            cursor = moved.last().map_or((cursor.0 + 1, -1), |row| key(row));
            count += moved.len();
            bytes += moved.iter().map(|row| row_bytes(row)).sum::<usize>();
            rows.extend(moved);
            // The batch is full. Lowering `end` to the cursor also ends the loop.
            if count >= BATCH_ROWS || bytes >= BATCH_BYTES {
                end = end.min(cursor);
            }
        }
        // The next batch reads the dropped rows again. The sort is stable, so if both sides have a key, the main row is kept.
        rows.retain(|row| key(row) <= end);
        rows.sort_by_key(|row| key(row));
        rows.dedup_by_key(|row| key(row));
        Ok(rows)
    }

    /// Like `read`. After an owner's last row, it fails unless the rows that were read are those that the placement expects.
    async fn read_checked(
        &mut self,
        main: &mut PooledConnection,
        table: &Table,
        placement: &Placement,
        after: i64,
    ) -> Result<Vec<Row>, Error> {
        let (owner, name) = (placement.owner, &placement.current.name);
        let rows = match self.read(main, table, placement, after).await {
            Ok(rows) => rows,
            Err(Error::Corrupt(why)) => return Err(damaged(name, &why)),
            Err(error) => {
                if error == unusable(name, LACKS_MESSAGES) {
                    self.incomplete = Some(owner);
                }
                return Err(error);
            }
        };
        if table.name == "archive" {
            let tally = self.tallies.entry(owner.0).or_default();
            tally.add(&rows);
            if rows.is_empty() && placement.checksum.is_some_and(|sum| sum != tally.checksum) {
                self.incomplete = Some(owner);
                return Err(damaged(name, "it has lost messages that were moved to it"));
            }
        }
        Ok(rows)
    }

    /// Reads an owner's next moved rows after the position `after`, with pending amendments applied in memory. For the table
    /// `archive_words`, reads the blocks of the search index instead, and omits the hashes of those that may be outdated.
    async fn read(
        &mut self,
        main: &mut PooledConnection,
        table: &Table,
        placement: &Placement,
        after: i64,
    ) -> Result<Vec<Row>, Error> {
        let (owner, name) = (placement.owner, &placement.current.name);
        let archive = self
            .archives
            .get_mut(name)
            .ok_or_else(|| unusable(name, NOT_CONFIGURED))?;
        // Amendments are numbered per owner. Some are pending if the copy's last number differs from the placement's.
        let applied = placement.verified_state(archive).await?.amended;
        if table.name == "archive_words" {
            // Select the blocks that overlap the moved rows (above `$3`, up to `$4`), and cut them off at `$4`. A block keeps its
            // hashes only if it is entirely within that range, and no amendment is pending (`$5`). Omitting hashes is safe,
            // because a search then reads the block's rows.
            let sql = "SELECT owner, after_pos, least(last_pos, $4),
                       CASE WHEN after_pos >= $3 AND last_pos <= $4 AND $5 THEN hashes END FROM archive_words
                       WHERE owner = $1 AND after_pos > $2 AND last_pos > $3 AND after_pos < $4 ORDER BY after_pos LIMIT 50";
            let statement = sqlx::query(sql)
                .bind(owner.0)
                .bind(after)
                .bind(placement.deleted_up_to);
            let blocks = archive
                .all(
                    statement
                        .bind(placement.moved_up_to)
                        .bind(applied == placement.amended),
                )
                .await?;
            return blocks
                .iter()
                .map(|row| tables::cells(row, table, table.columns.len()))
                .collect();
        }
        let mut moved = archive
            .copies()
            .read_batch(
                owner,
                after.max(placement.deleted_up_to),
                placement.moved_up_to,
                Direction::Forward,
            )
            .await?;
        if applied != placement.amended {
            let positions: Vec<i64> = moved.iter().map(|row| key(row).1).collect();
            let sql = "SELECT pos, bytes, peer FROM archive_amendment WHERE owner = $1 AND pos = ANY ($2)";
            for row in main
                .all(sqlx::query(sql).bind(owner.0).bind(positions.clone()))
                .await?
            {
                if let Ok(index) = positions.binary_search(&get::<i64>(&row, 0)?) {
                    rows::amend(&mut moved[index], get(&row, 1)?, get(&row, 2)?);
                }
            }
        }
        Ok(moved)
    }
}
