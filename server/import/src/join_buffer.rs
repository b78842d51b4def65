//! Temporary storage for rows that must be joined with rows of another table, which may come earlier or later in the dump.
//!
//! These rows are in an SQLite database that disappears with the process, so memory use does not grow with the dump.

use rusqlite::{Connection, params};

use crate::sink::Error;

pub(crate) struct JoinBuffer(Connection);

pub(crate) struct HeldRow {
    /// The key that joins this row to rows of other tables.
    pub key: String,
    pub line: u64,
    values: Vec<String>,
}

impl HeldRow {
    /// The values, in the order in which they were given.
    pub fn values<const N: usize>(&self) -> [&str; N] {
        std::array::from_fn(|index| self.values.get(index).map_or("", String::as_str))
    }
}

fn failed(error: impl ToString) -> Error {
    Error::Sink(error.to_string())
}

impl JoinBuffer {
    pub fn new() -> Result<JoinBuffer, Error> {
        let connection = Connection::open("").map_err(failed)?;
        let schema = "PRAGMA journal_mode = OFF;
            CREATE TABLE held (source TEXT, key TEXT, line INTEGER, content TEXT);
            CREATE INDEX held_by_key ON held (source, key);
            BEGIN";
        connection.execute_batch(schema).map_err(failed)?;
        Ok(JoinBuffer(connection))
    }

    pub fn add(&self, table: &str, key: &str, line: u64, values: &[&str]) -> Result<(), Error> {
        crate::temporary::check_space()?;
        let content = serde_json::to_string(values).map_err(failed)?;
        let sql = "INSERT INTO held (source, key, line, content) VALUES (?, ?, ?, ?)";
        let mut insert = self.0.prepare_cached(sql).map_err(failed)?;
        let inserted = insert.execute(params![table, key, line.cast_signed(), content]);
        inserted.map(drop).map_err(failed)
    }

    /// Visits the rows of a table, or those with one key, in the order in which they were added.
    pub fn each(
        &self,
        table: &str,
        key: Option<&str>,
        visit: &mut dyn FnMut(HeldRow) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let sql = match key {
            Some(_) => {
                "SELECT key, line, content FROM held WHERE source = ?1 AND key = ?2 ORDER BY rowid"
            }
            None => {
                "SELECT key, line, content FROM held NOT INDEXED WHERE source = ?1 AND ?2 IS NULL"
            }
        };
        let mut select = self.0.prepare_cached(sql).map_err(failed)?;
        let mut rows = select.query(params![table, key]).map_err(failed)?;
        while let Some(row) = rows.next().map_err(failed)? {
            let (key, line, content): (String, i64, String) = row.try_into().map_err(failed)?;
            visit(HeldRow {
                key,
                line: line.cast_unsigned(),
                values: serde_json::from_str(&content).map_err(failed)?,
            })?;
        }
        Ok(())
    }

    pub fn with_key(&self, table: &str, key: &str) -> Result<Vec<HeldRow>, Error> {
        let mut rows = Vec::new();
        self.each(table, Some(key), &mut |row| {
            rows.push(row);
            Ok(())
        })?;
        Ok(rows)
    }
}
