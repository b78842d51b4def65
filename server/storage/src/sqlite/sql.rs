//! Runs the statements that both engines share on SQLite.

use async_trait::async_trait;
use rusqlite::types::Value as SqliteValue;
use rusqlite::{Connection, Params, params_from_iter};

use super::tables::cell;
use super::{Sqlite, error, execute, hooks};
use crate::Error;
use crate::sql::{Dialect, Row, Rows, Sql, Statement, Transaction, Value, Workload};

/// Converts the placeholders of a shared statement from `$n` to SQLite's `?n`.
pub(super) fn numbered(sql: &str) -> String {
    sql.replace('$', "?")
}

fn json(list: impl Into<serde_json::Value>) -> String {
    let list: serde_json::Value = list.into();
    list.to_string()
}

fn parameters(values: Vec<Value>) -> impl Params {
    params_from_iter(values.into_iter().map(|value| match value {
        Value::Boolean(flag) => SqliteValue::from(flag),
        Value::SmallInteger(number) => SqliteValue::from(number),
        Value::Integer(number) => SqliteValue::from(number),
        Value::Text(text) => SqliteValue::from(text),
        Value::Bytes(bytes) => SqliteValue::from(bytes),
        Value::Integers(list) => SqliteValue::from(list.map(json)),
        Value::Texts(list) => SqliteValue::from(list.map(json)),
    }))
}

/// Invalid UTF-8 in a text is replaced, so that one damaged row does not make the others unreadable.
pub(crate) fn fetch(connection: &Connection, statement: Statement) -> Result<Rows, Error> {
    let sql = numbered(&statement.text);
    let mut prepared = connection.prepare_cached(&sql).map_err(error)?;
    let width = prepared.column_count();
    let values = parameters(statement.values);
    let mut cursor = prepared.query(values).map_err(error)?;
    let mut rows = Vec::new();
    while let Some(row) = cursor.next().map_err(error)? {
        let cells = (0..width).map(|index| cell(row.get_ref(index).map_err(error)?));
        rows.push(Row(cells.collect::<Result<_, Error>>()?));
    }
    Ok(Rows(rows))
}

/// Returns the number of changed rows.
pub(super) fn change(connection: &Connection, statement: Statement) -> Result<u64, Error> {
    let sql = numbered(&statement.text);
    Ok(execute(connection, &sql, parameters(statement.values))? as u64)
}

#[async_trait]
impl Sql for Sqlite {
    fn dialect(&self) -> Dialect {
        Dialect::Sqlite
    }

    async fn select_as(&self, workload: Workload, statement: Statement) -> Result<Rows, Error> {
        let work = move |connection: &Connection| fetch(connection, statement);
        match workload {
            Workload::Short => self.read(work).await,
            Workload::Slow | Workload::Maintenance | Workload::FullScan => {
                self.read_page(work).await
            }
        }
    }

    async fn execute(&self, statement: Statement) -> Result<u64, Error> {
        self.write(move |connection| change(connection, statement))
            .await
    }

    async fn execute_returning(&self, statement: Statement) -> Result<Rows, Error> {
        self.write(move |connection| fetch(connection, statement))
            .await
    }

    async fn transact(&self, transaction: Transaction) -> Result<u64, Error> {
        self.write(move |connection| {
            let mut changed = 0;
            for statement in transaction.statements {
                changed += change(connection, statement)?;
            }
            hooks::insert_if(connection, changed > 0, &transaction.events)?;
            Ok(changed)
        })
        .await
    }
}
