//! Reads one user's row from an organisation's own database, with a query that the operator wrote.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use rusqlite::types::ValueRef;
use rusqlite::{Connection, OpenFlags};
use serde_json::{Map, Value};
use sqlx::{AssertSqlSafe, Row as _};

use crate::postgres::connection::{RIGHTS_ADVICE, Setup};
use crate::postgres::pool::Pool;
use crate::{Error, PostgresConfig};

/// How many steps of SQLite's virtual machine run between two checks of the deadline.
const STEPS_PER_CHECK: i32 = 1_000;

/// The values of a row, by the names of their columns.
pub type AccountRow = Map<String, Value>;

/// A query with the parameters `$1` (the user name) and, optionally, `$2` (the host).
pub struct AccountTable {
    engine: Engine,
    /// The operator's query, limited to two rows, which are enough to detect an ambiguous name.
    query: String,
}

enum Engine {
    Postgres(Arc<Pool>),
    /// The file, and the timeout of each query.
    Sqlite(PathBuf, Duration),
}

impl AccountTable {
    /// A query on PostgreSQL. It connects when it is first used, and also accepts a standby.
    ///
    /// # Errors
    /// If the URL is invalid.
    pub fn postgres(
        url: &str,
        query: &str,
        connections: u32,
        timeout: Duration,
    ) -> Result<AccountTable, Error> {
        let mut config = PostgresConfig::new(url);
        config.deadline = timeout;
        // `false`: the server need not be a primary.
        let setup = Setup::new(&config, url, timeout, false)?;
        Ok(AccountTable {
            engine: Engine::Postgres(Pool::new("source", setup, connections, timeout)),
            query: limit_to_two_rows("to_jsonb(eider_row)::text", query),
        })
    }

    /// A query on an SQLite file. The file is opened read-only for each query, so it may be replaced at any time.
    pub fn sqlite(path: &Path, query: &str, timeout: Duration) -> AccountTable {
        AccountTable {
            engine: Engine::Sqlite(path.to_owned(), timeout),
            query: limit_to_two_rows("*", query),
        }
    }

    /// The first two rows for a user.
    ///
    /// # Errors
    /// Why the query failed.
    pub async fn rows(&self, name: &str, host: &str) -> Result<Vec<AccountRow>, String> {
        let (query, values) = (self.query.clone(), [name, host].map(str::to_owned));
        match &self.engine {
            Engine::Postgres(pool) => {
                let rows = from_postgres(pool, query, values).await;
                rows.map_err(|error| match error {
                    // The hint about ownership applies only to Eider's own database.
                    Error::Other(text) => text.replace(RIGHTS_ADVICE, ""),
                    other => other.to_string(),
                })
            }
            Engine::Sqlite(path, timeout) => {
                let (path, timeout) = (path.clone(), *timeout);
                let read = move || {
                    let rows = from_sqlite(&path, timeout, &query, values);
                    rows.map_err(|error| format!("{}: {error}", path.display()))
                };
                let rows = tokio::task::spawn_blocking(read).await;
                rows.map_err(|error| error.to_string())?
            }
        }
    }
}

fn limit_to_two_rows(columns: &str, query: &str) -> String {
    let query = query.trim_end().trim_end_matches(';');
    format!("SELECT {columns} FROM (\n{query}\n) AS eider_row LIMIT 2")
}

async fn from_postgres(
    pool: &Arc<Pool>,
    query: String,
    [name, host]: [String; 2],
) -> Result<Vec<AccountRow>, Error> {
    let statement = sqlx::query(AssertSqlSafe(query)).bind(name).bind(host);
    let mut pooled = pool.acquire().await?;
    let mut rows = Vec::new();
    for row in pooled.all(statement).await? {
        let json = row.try_get::<String, _>(0).ok();
        let row = json.and_then(|json| serde_json::from_str::<AccountRow>(&json).ok());
        rows.push(row.ok_or_else(|| Error::Other("a row cannot be read".into()))?);
    }
    Ok(rows)
}

fn from_sqlite(
    path: &Path,
    timeout: Duration,
    query: &str,
    values: [String; 2],
) -> rusqlite::Result<Vec<AccountRow>> {
    let deadline = Instant::now() + timeout;
    let mut connection = Connection::open_with_flags(path, OpenFlags::SQLITE_OPEN_READ_ONLY)?;
    connection.busy_timeout(timeout)?;
    connection.progress_handler(STEPS_PER_CHECK, Some(move || Instant::now() > deadline))?;
    let mut statement = connection.prepare(query)?;
    for (parameter, value) in ["$1", "$2"].into_iter().zip(values) {
        if let Some(index) = statement.parameter_index(parameter)? {
            statement.raw_bind_parameter(index, value)?;
        }
    }
    let columns = Vec::from_iter(statement.column_names().map(str::to_owned));
    let (mut found, mut rows) = (statement.raw_query(), Vec::new());
    while let Some(row) = found.next()? {
        let mut values = AccountRow::new();
        for (index, column) in columns.iter().enumerate() {
            let value = match row.get_ref(index)? {
                ValueRef::Null => Value::Null,
                ValueRef::Integer(number) => Value::from(number),
                ValueRef::Real(number) => Value::from(number),
                ValueRef::Text(bytes) | ValueRef::Blob(bytes) => {
                    Value::String(String::from_utf8_lossy(bytes).into_owned())
                }
            };
            values.insert(column.clone(), value);
        }
        rows.push(values);
    }
    Ok(rows)
}
