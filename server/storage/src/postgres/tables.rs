//! Reads, writes and counts the rows of whole PostgreSQL tables, for copies and backups.
//!
//! On PostgreSQL, `archive` and `message` are partitioned by an additional column `month` (year * 12 + month, from 0), which is
//! computed on writing. `NO_MONTH` is the partition for rows of no calendar month.

use sqlx::postgres::{PgArguments, PgRow};
use sqlx::{Arguments, AssertSqlSafe};

use super::archive_databases::snapshot::MovedRows;
use super::partitions::{self, NO_MONTH};
use super::pool::PooledConnection;
use super::statement::month_of;
use super::{get, ids, scalar};
use crate::tables::{
    BATCH_BYTES, BATCH_ROWS, Cell, ColumnType, SEQUENCES, TABLES, Table, key_names, names,
    row_digest, select_list,
};
use crate::{Error, Progress, TableCount, Timestamp};

/// The months that get partitions in a copy. Other times come from a wrong clock.
const PLAUSIBLE_MONTHS: std::ops::Range<i32> = 2000 * 12..2100 * 12;

/// The partition for a copied row of `archive` or `message`. An `archive` row either contains its stanza, or refers to a row of
/// `message`, which several archives can share. Such a pair must have the same month. A `message` row has no time from which to
/// compute one, so both get [`NO_MONTH`].
fn copied_month(row: &[Cell]) -> i32 {
    let month = match row {
        // The columns are `owner`, `pos`, `at` and `message`. A row of the table `message` never matches.
        [_, _, Cell::Integer(at), Cell::Null, ..] => month_of(Timestamp(*at)),
        _ => NO_MONTH,
    };
    if PLAUSIBLE_MONTHS.contains(&month) {
        month
    } else {
        NO_MONTH
    }
}

/// Creates the partitions for copied rows of `archive`.
pub(crate) async fn prepare_months(
    pooled: &mut PooledConnection,
    rows: &[Vec<Cell>],
) -> Result<(), Error> {
    let mut months: Vec<i32> = rows.iter().map(|row| copied_month(row)).collect();
    months.retain(|month| *month != NO_MONTH);
    months.sort_unstable();
    months.dedup();
    partitions::create(pooled, &months).await
}

pub(super) fn cells(row: &PgRow, table: &Table, count: usize) -> Result<Vec<Cell>, Error> {
    table
        .columns
        .iter()
        .take(count)
        .enumerate()
        .map(|(index, (_, kind))| {
            Ok(match kind {
                ColumnType::Integer => {
                    get::<Option<i64>>(row, index)?.map_or(Cell::Null, Cell::Integer)
                }
                ColumnType::Text => {
                    get::<Option<String>>(row, index)?.map_or(Cell::Null, Cell::Text)
                }
                ColumnType::Bytes => {
                    get::<Option<Vec<u8>>>(row, index)?.map_or(Cell::Null, Cell::Bytes)
                }
            })
        })
        .collect()
}

/// The SELECT list of the first `count` columns, with all integers cast to `bigint`.
fn selected(table: &Table, count: usize) -> String {
    let column = |(name, kind): &(&str, ColumnType)| match kind {
        ColumnType::Integer => format!("{name}::bigint"),
        _ => (*name).to_owned(),
    };
    table
        .columns
        .iter()
        .take(count)
        .map(column)
        .collect::<Vec<_>>()
        .join(", ")
}

/// The next rows in key order after the key `after`. Empty at the end of the table, or if an older schema lacks the table.
pub(crate) async fn batch(
    pooled: &mut PooledConnection,
    table: &Table,
    after: Option<&[Cell]>,
) -> Result<Vec<Vec<Cell>>, Error> {
    let existing = "SELECT attname::text FROM pg_attribute
                 WHERE attrelid = to_regclass($1) AND attnum > 0 AND NOT attisdropped";
    let existing = pooled.all(sqlx::query(existing).bind(table.name)).await?;
    let existing: Vec<String> = existing
        .iter()
        .map(|row| get(row, 0))
        .collect::<Result<_, _>>()?;
    if existing.is_empty() {
        return Ok(Vec::new());
    }
    let key = key_names(table);
    let mut arguments = PgArguments::default();
    let mut placeholders = Vec::new();
    for cell in after.unwrap_or_default().iter().take(table.key) {
        add(&mut arguments, cell)?;
        // The subquery hides the value from the planner. It estimates by the first column alone, so it would expect no rows
        // within the last owner, and sort all of them for each batch.
        placeholders.push(format!("(SELECT ${})", arguments.len()));
    }
    let condition = if placeholders.is_empty() {
        String::new()
    } else {
        format!("WHERE ({key}) > ({})", placeholders.join(", "))
    };
    let selected = selected(table, table.columns.len());
    let sizes = table
        .columns
        .iter()
        .filter(|(name, kind)| {
            *kind != ColumnType::Integer && existing.iter().any(|column| column == name)
        })
        .map(|(name, _)| format!("+ coalesce(octet_length({name}), 0)::bigint"))
        .collect::<String>();
    // The sizes are computed first, so that only the rows that fit in the batch are read.
    let sql = format!(
        "SELECT {selected} FROM (SELECT s.*, sum(batch_size) OVER (ORDER BY {key}) AS batch_total FROM
         (SELECT {}, 0::bigint {sizes} AS batch_size FROM {} {condition} ORDER BY {key} LIMIT {BATCH_ROWS}) s) w
         WHERE batch_total - batch_size < {BATCH_BYTES} ORDER BY {key}",
        select_list(table, &existing, "bytea"),
        table.name
    );
    let rows = pooled
        .all(sqlx::query_with(AssertSqlSafe(sql), arguments))
        .await?;
    rows.iter()
        .map(|row| cells(row, table, table.columns.len()))
        .collect()
}

/// Whether the table has a row with the same primary key.
pub(crate) async fn has(
    pooled: &mut PooledConnection,
    table: &Table,
    row: &[Cell],
) -> Result<bool, Error> {
    let mut arguments = PgArguments::default();
    let mut placeholders = Vec::new();
    for cell in &row[..table.key] {
        // PostgreSQL cannot store NUL in text, so no such row exists.
        if matches!(cell, Cell::Text(text) if text.contains('\0')) {
            return Ok(false);
        }
        add(&mut arguments, cell)?;
        placeholders.push(format!("${}", arguments.len()));
    }
    let sql = format!(
        "SELECT EXISTS (SELECT 1 FROM {} WHERE ({}) = ({}))",
        table.name,
        key_names(table),
        placeholders.join(", ")
    );
    let row = pooled.optional(sqlx::query_with(AssertSqlSafe(sql), arguments));
    Ok(scalar(row.await?)?.unwrap_or(false))
}

/// The greatest primary key in the table.
pub(crate) async fn last_key(
    pooled: &mut PooledConnection,
    table: &Table,
) -> Result<Option<Vec<Cell>>, Error> {
    let order = key_names(table)
        .split(", ")
        .map(|name| format!("{name} DESC"))
        .collect::<Vec<_>>()
        .join(", ");
    let sql = format!(
        "SELECT {} FROM {} ORDER BY {order} LIMIT 1",
        selected(table, table.key),
        table.name
    );
    let row = pooled.optional(sqlx::query(AssertSqlSafe(sql))).await?;
    row.map(|row| cells(&row, table, table.key)).transpose()
}

fn add(arguments: &mut PgArguments, cell: &Cell) -> Result<(), Error> {
    match cell {
        Cell::Null => arguments.add(None::<i64>),
        Cell::Integer(value) => arguments.add(*value),
        Cell::Text(value) => arguments.add(value),
        Cell::Bytes(value) => arguments.add(value),
    }
    .map_err(|e| Error::Other(e.to_string()))
}

/// Binds the rows as one array per column.
fn arrays(table: &Table, rows: &[Vec<Cell>]) -> Result<PgArguments, Error> {
    let mut arguments = PgArguments::default();
    for (index, (_, kind)) in table.columns.iter().enumerate() {
        let wrong = || Error::Corrupt(format!("{}: a value of the wrong type", table.name));
        match kind {
            ColumnType::Integer => {
                let column = rows.iter().map(|row| match &row[index] {
                    Cell::Null => Ok(None),
                    Cell::Integer(value) => Ok(Some(*value)),
                    _ => Err(wrong()),
                });
                arguments.add(column.collect::<Result<Vec<Option<i64>>, Error>>()?)
            }
            ColumnType::Text => {
                let column = rows.iter().map(|row| match &row[index] {
                    Cell::Null => Ok(None),
                    Cell::Text(value) => Ok(Some(value.as_str())),
                    _ => Err(wrong()),
                });
                arguments.add(column.collect::<Result<Vec<Option<&str>>, Error>>()?)
            }
            ColumnType::Bytes => {
                let column = rows.iter().map(|row| match &row[index] {
                    Cell::Null => Ok(None),
                    Cell::Bytes(value) => Ok(Some(value.as_slice())),
                    _ => Err(wrong()),
                });
                arguments.add(column.collect::<Result<Vec<Option<&[u8]>>, Error>>()?)
            }
        }
        .map_err(|e| Error::Other(e.to_string()))?;
    }
    Ok(arguments)
}

/// Writes rows in one transaction.
pub(crate) async fn write(
    pooled: &mut PooledConnection,
    table: &Table,
    rows: &[Vec<Cell>],
) -> Result<(), Error> {
    // Only `meta` can have rows before a copy, and those are overwritten.
    let conflict = if table.name == "meta" {
        "ON CONFLICT (key) DO UPDATE SET value = excluded.value"
    } else {
        ""
    };
    insert(pooled, table, rows, conflict).await.map(drop)
}

/// Inserts rows with the given `ON CONFLICT` clause, and returns how many were written.
pub(super) async fn insert(
    pooled: &mut PooledConnection,
    table: &Table,
    rows: &[Vec<Cell>],
    conflict: &str,
) -> Result<u64, Error> {
    let (mut arguments, mut columns) = (arrays(table, rows)?, names(table));
    if matches!(table.name, "message" | "archive") {
        let months: Vec<i32> = rows.iter().map(|row| copied_month(row)).collect();
        arguments
            .add(months)
            .map_err(|e| Error::Other(e.to_string()))?;
        columns.push_str(", month");
    }
    let placeholders: Vec<_> = (1..=arguments.len()).map(|n| format!("${n}")).collect();
    let sql = format!(
        "INSERT INTO {} ({columns}) SELECT * FROM unnest({}) {conflict}",
        table.name,
        placeholders.join(", ")
    );
    pooled
        .execute(sqlx::query_with(AssertSqlSafe(sql), arguments))
        .await
}

/// For each table in [`SEQUENCES`], an upper bound of the ids that were ever issued.
pub(crate) async fn sequences(pooled: &mut PooledConnection) -> Result<Vec<i64>, Error> {
    let mut greatest = Vec::new();
    for table in SEQUENCES {
        // An older schema may lack the table.
        let existing = sqlx::query("SELECT to_regclass($1) IS NOT NULL").bind(table);
        if scalar::<bool>(pooled.optional(existing).await?)? != Some(true) {
            greatest.push(0);
            continue;
        }
        // Ids are derived from the database's clock (see `ids.rs`), so they can exceed the sequence's `last_value`. `newest` is
        // the highest id that the clock allows so far. If `is_called` is false, the sequence is unused and no id was ever issued.
        let newest = ids::newest(table);
        let sql = format!(
            "SELECT CASE WHEN is_called THEN greatest(last_value, {newest}, (SELECT max(id) FROM {table})) ELSE 0 END
             FROM {table}_id_seq"
        );
        greatest
            .push(scalar(pooled.optional(sqlx::query(AssertSqlSafe(sql))).await?)?.unwrap_or(0));
    }
    Ok(greatest)
}

/// Advances the id sequences past `greatest`, and past the ids of the stored messages and hook events.
pub(crate) async fn set_sequences(
    pooled: &mut PooledConnection,
    greatest: &[i64],
) -> Result<(), Error> {
    for (table, greatest) in SEQUENCES.iter().zip(greatest) {
        // A sequence is never lowered, because that of rooms starts high to stay clear of account ids. The third argument marks
        // the new value as used, so that the next one is higher. It is false only for an unused sequence that starts above
        // `greatest`.
        let sql = format!(
            "SELECT setval('{table}_id_seq', greatest(last_value, $1), is_called OR $1 >= last_value) FROM {table}_id_seq"
        );
        let statement = sqlx::query(AssertSqlSafe(sql)).bind(*greatest);
        pooled.optional(statement).await?;
    }
    let sql = "SELECT setval('hook_event_id_seq', greatest((SELECT max(id) FROM hook_event), last_value)) FROM hook_event_id_seq";
    pooled.optional(sqlx::query(sql)).await?;
    // This sequence numbers blocks of `BLOCK_MESSAGES` message ids, so it must pass the block of the highest stored id.
    let sql = "SELECT setval('message_block', greatest((SELECT coalesce(max(id), 0) / $1 + 1 FROM message),
               (SELECT last_value FROM message_block)))";
    pooled
        .optional(sqlx::query(sql).bind(super::writer::BLOCK_MESSAGES))
        .await
        .map(drop)
}

/// The row count and checksum of each table. They include the rows that have `moved` to archive databases.
pub(crate) async fn counts(
    pooled: &mut PooledConnection,
    moved: &mut MovedRows,
    progress: Progress<'_>,
) -> Result<Vec<TableCount>, Error> {
    let mut counts = Vec::new();
    for table in TABLES {
        let (mut rows, mut checksum) = (0, 0_u64);
        let mut last: Option<Vec<Cell>> = None;
        loop {
            let batch = moved.batch(pooled, table, last.as_deref()).await?;
            if batch.is_empty() {
                break;
            }
            rows += batch.len() as u64;
            checksum = batch
                .iter()
                .fold(checksum, |sum, row| sum.wrapping_add(row_digest(row)));
            progress(table.name, rows);
            last = batch.into_iter().next_back();
        }
        counts.push(TableCount {
            table: table.name.into(),
            rows,
            checksum,
            left_out: Vec::new(),
        });
    }
    Ok(counts)
}
