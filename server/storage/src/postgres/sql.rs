//! Runs the statements that both engines share on PostgreSQL.

use async_trait::async_trait;
use sqlx::postgres::PgRow;
use sqlx::{AssertSqlSafe, Column, Row as _, TypeInfo};
use tokio::time::Instant;

use super::maintenance::CONSOLE_DEADLINE;
use super::pool::{self, PooledConnection};
use super::{Postgres, get, hooks};
use crate::Error;
use crate::sql::{Dialect, Row, Rows, Sql, Statement, Transaction, Value, Workload};
use crate::tables::Cell;

pub(super) fn bind(statement: Statement) -> pool::Statement<'static> {
    let mut query: pool::Statement<'static> = sqlx::query(AssertSqlSafe(statement.text));
    for value in statement.values {
        query = match value {
            Value::Boolean(flag) => query.bind(flag),
            Value::SmallInteger(number) => query.bind(number),
            Value::Integer(number) => query.bind(number),
            Value::Text(text) => query.bind(text),
            Value::Bytes(bytes) => query.bind(bytes),
            Value::Integers(list) => query.bind(list),
            Value::Texts(list) => query.bind(list),
        };
    }
    query
}

fn cell(row: &PgRow, index: usize) -> Result<Cell, Error> {
    let cell = match row.columns()[index].type_info().name() {
        "BOOL" => get::<Option<bool>>(row, index)?.map(|flag| Cell::Integer(flag.into())),
        "INT2" => get::<Option<i16>>(row, index)?.map(|number| Cell::Integer(number.into())),
        "INT4" => get::<Option<i32>>(row, index)?.map(|number| Cell::Integer(number.into())),
        "INT8" => get::<Option<i64>>(row, index)?.map(Cell::Integer),
        "BYTEA" => get::<Option<Vec<u8>>>(row, index)?.map(Cell::Bytes),
        _ => get::<Option<String>>(row, index)?.map(Cell::Text),
    };
    Ok(cell.unwrap_or(Cell::Null))
}

fn decode(found: Vec<PgRow>) -> Result<Rows, Error> {
    let mut rows = Vec::with_capacity(found.len());
    for row in found {
        let cells = (0..row.len()).map(|index| cell(&row, index));
        rows.push(Row(cells.collect::<Result<_, Error>>()?));
    }
    Ok(Rows(rows))
}

/// Runs the statements of a transaction that has begun, and writes its events.
async fn run(pooled: &mut PooledConnection, transaction: Transaction) -> Result<u64, Error> {
    let mut changed = 0;
    for statement in transaction.statements {
        changed += pooled.execute(bind(statement)).await?;
    }
    if changed > 0 {
        hooks::insert(pooled, &transaction.events).await?;
    }
    Ok(changed)
}

#[async_trait]
impl Sql for Postgres {
    fn dialect(&self) -> Dialect {
        Dialect::Postgres
    }

    async fn select_as(&self, workload: Workload, statement: Statement) -> Result<Rows, Error> {
        let query = bind(statement);
        let found = match workload {
            Workload::Short => self.all(query).await?,
            Workload::Slow => self.archive.acquire().await?.all(query).await?,
            Workload::Maintenance => {
                let mut pooled = self.begin_upkeep().await?;
                let result = pooled.all(query).await;
                pooled.end(result).await?
            }
            Workload::FullScan => {
                let deadline = Instant::now() + CONSOLE_DEADLINE;
                let mut pooled = self.console.acquire_until(deadline).await?;
                pooled.all(query).await?
            }
        };
        decode(found)
    }

    async fn execute(&self, statement: Statement) -> Result<u64, Error> {
        self.check_not_taken_over()?;
        let mut pooled = self.login.acquire().await?;
        pooled.write_counted(bind(statement)).await
    }

    async fn execute_returning(&self, statement: Statement) -> Result<Rows, Error> {
        decode(self.write(bind(statement)).await?)
    }

    async fn transact(&self, transaction: Transaction) -> Result<u64, Error> {
        let mut pooled = if transaction.is_maintenance {
            self.begin_upkeep().await?
        } else {
            self.begin().await?
        };
        let result = run(&mut pooled, transaction).await;
        pooled.end(result).await
    }
}
