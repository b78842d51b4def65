//! Reads, writes and counts the rows of whole SQLite tables, for copies and backups.

use rusqlite::types::{Value, ValueRef};
use rusqlite::{Connection, params, params_from_iter};

use super::resend_keys::log_of;
use super::{all, error, execute, optional};
use crate::tables::{
    BATCH_BYTES, BATCH_ROWS, Cell, SEQUENCES, TABLES, Table, key_names, names, row_bytes,
    row_digest, select_list,
};
use crate::{Error, Progress, TableCount};

pub(super) fn cell(value: ValueRef<'_>) -> Result<Cell, Error> {
    Ok(match value {
        ValueRef::Null => Cell::Null,
        ValueRef::Integer(value) => Cell::Integer(value),
        ValueRef::Text(value) => Cell::Text(String::from_utf8_lossy(value).into_owned()),
        ValueRef::Blob(value) => Cell::Bytes(value.to_vec()),
        ValueRef::Real(_) => {
            return Err(Error::Corrupt(
                "a column contains a non-integer number".into(),
            ));
        }
    })
}

fn value(cell: &Cell) -> Value {
    match cell {
        Cell::Null => Value::Null,
        Cell::Integer(value) => Value::Integer(*value),
        Cell::Text(value) => Value::Text(value.clone()),
        Cell::Bytes(value) => Value::Blob(value.clone()),
    }
}

fn borrowed(cell: &Cell) -> ValueRef<'_> {
    match cell {
        Cell::Null => ValueRef::Null,
        Cell::Integer(value) => ValueRef::Integer(*value),
        Cell::Text(value) => ValueRef::Text(value.as_bytes()),
        Cell::Bytes(value) => ValueRef::Blob(value.as_slice()),
    }
}

fn placeholders(count: usize) -> String {
    (1..=count)
        .map(|n| format!("?{n}"))
        .collect::<Vec<_>>()
        .join(", ")
}

fn rows(connection: &Connection, sql: &str, values: Vec<Value>) -> Result<Vec<Vec<Cell>>, Error> {
    let mut statement = connection.prepare_cached(sql).map_err(error)?;
    let width = statement.column_count();
    let mut rows = statement.query(params_from_iter(values)).map_err(error)?;
    let (mut read, mut bytes) = (Vec::new(), 0);
    while bytes < BATCH_BYTES
        && let Some(row) = rows.next().map_err(error)?
    {
        let cells = (0..width).map(|index| cell(row.get_ref(index).map_err(error)?));
        let cells = cells.collect::<Result<Vec<_>, Error>>()?;
        bytes += row_bytes(&cells);
        read.push(cells);
    }
    Ok(read)
}

/// The next rows in key order after the row `after`, whose first `table.key` cells are its primary key. Empty at the end of the
/// table, or if an older schema lacks the table.
pub(crate) fn batch(
    connection: &Connection,
    table: &Table,
    after: Option<&[Cell]>,
) -> Result<Vec<Vec<Cell>>, Error> {
    if !connection.table_exists(None, table.name).map_err(error)? {
        return Ok(Vec::new());
    }
    let key = key_names(table);
    let values: Vec<_> = after
        .unwrap_or_default()
        .iter()
        .take(table.key)
        .map(value)
        .collect();
    let condition = if values.is_empty() {
        String::new()
    } else {
        format!("WHERE ({key}) > ({})", placeholders(table.key))
    };
    // An older schema may lack columns, for which `select_list` substitutes default values.
    let existing = "SELECT name FROM pragma_table_info(?1)";
    let existing = all(connection, existing, [table.name], |row| row.get(0))?;
    let columns = select_list(table, &existing, "BLOB");
    let select = |name: &str| format!("SELECT {columns} FROM {name} {condition}");
    // The newest rows of `resend_key` wait in a separate log table, and are read as a part of it.
    let logged = log_of(connection, table.name)?.map(|log| format!("UNION {}", select(log)));
    let sql = format!(
        "{} {} ORDER BY {key} LIMIT {BATCH_ROWS}",
        select(table.name),
        logged.unwrap_or_default()
    );
    rows(connection, &sql, values)
}

/// The greatest primary key in the table.
pub(crate) fn last_key(connection: &Connection, table: &Table) -> Result<Option<Vec<Cell>>, Error> {
    let key = key_names(table);
    let order = key
        .split(", ")
        .map(|name| format!("{name} DESC"))
        .collect::<Vec<_>>()
        .join(", ");
    let sql = format!("SELECT {key} FROM {} ORDER BY {order} LIMIT 1", table.name);
    Ok(rows(connection, &sql, Vec::new())?.pop())
}

/// Writes rows in one transaction. The full-text index is built later, when a server opens the database.
pub(crate) fn write(
    connection: &Connection,
    table: &Table,
    rows: &[Vec<Cell>],
) -> Result<(), Error> {
    connection.execute_batch("BEGIN IMMEDIATE").map_err(error)?;
    let result = write_rows(connection, table, rows);
    let end = if result.is_ok() { "COMMIT" } else { "ROLLBACK" };
    connection.execute_batch(end).map_err(error).and(result)
}

fn write_rows(connection: &Connection, table: &Table, rows: &[Vec<Cell>]) -> Result<(), Error> {
    let sql = format!(
        "INSERT OR REPLACE INTO {} ({}) VALUES ({})",
        table.name,
        names(table),
        placeholders(table.columns.len())
    );
    let mut statement = connection.prepare_cached(&sql).map_err(error)?;
    for row in rows {
        statement
            .execute(params_from_iter(row.iter().map(borrowed)))
            .map_err(error)?;
    }
    Ok(())
}

/// For each table in [`SEQUENCES`], the greatest id that was ever issued.
pub(crate) fn sequences(connection: &Connection) -> Result<Vec<i64>, Error> {
    let sql = "SELECT seq FROM sqlite_sequence WHERE name = ?1";
    SEQUENCES
        .iter()
        .map(|table| Ok(optional(connection, sql, [table], |row| row.get(0))?.unwrap_or(0)))
        .collect()
}

/// Advances the id sequences past `greatest`.
pub(crate) fn set_sequences(connection: &Connection, greatest: &[i64]) -> Result<(), Error> {
    for (table, greatest) in SEQUENCES.iter().zip(greatest) {
        let sql = "UPDATE sqlite_sequence SET seq = max(seq, ?2) WHERE name = ?1";
        if execute(connection, sql, params![table, greatest])? == 0 {
            execute(
                connection,
                "INSERT INTO sqlite_sequence (name, seq) VALUES (?1, ?2)",
                params![table, greatest],
            )?;
        }
    }
    Ok(())
}

/// The number of rows in each of [`TABLES`] without its log. SQLite counts them in an index if there is one.
pub(crate) fn count_rows(connection: &Connection) -> Result<Vec<u64>, Error> {
    let mut counts = Vec::new();
    for table in TABLES {
        let mut rows: Option<i64> = None;
        if connection.table_exists(None, table.name).map_err(error)? {
            let sql = format!("SELECT count(*) FROM {}", table.name);
            rows = optional(connection, &sql, [], |row| row.get(0))?;
        }
        counts.push(rows.unwrap_or(0).unsigned_abs());
    }
    Ok(counts)
}

/// Each table's row count and checksum. The checksum is a sum of row digests, so it does not depend on their order.
pub(crate) fn counts(
    connection: &Connection,
    progress: Progress<'_>,
) -> Result<Vec<TableCount>, Error> {
    let mut counts = Vec::new();
    for table in TABLES {
        let (mut rows, mut checksum) = (0, 0_u64);
        let mut last: Option<Vec<Cell>> = None;
        loop {
            let batch = batch(connection, table, last.as_deref())?;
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
