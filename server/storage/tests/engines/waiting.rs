//! Waiting for events instead of for fixed times, so that the outcome of a test does not depend on the machine's load.

use std::time::{Duration, Instant};

use sqlx::{AssertSqlSafe, Connection as _, PgConnection};

use crate::server::Postgres;

/// Ends a test that hangs. It says nothing about how fast anything has to be.
pub const TIMEOUT: Duration = Duration::from_secs(60);

/// Polls until a condition holds.
pub async fn until(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let began = Instant::now();
    while !holds().await {
        assert!(began.elapsed() < TIMEOUT, "timed out waiting until {what}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

/// Awaits something that would hang if it were broken.
pub async fn finishes<T>(what: &str, future: impl Future<Output = T>) -> T {
    let finished = tokio::time::timeout(TIMEOUT, future).await;
    finished.unwrap_or_else(|_| panic!("{what} does not finish"))
}

/// Another client of the database, which holds its locks until the test releases them.
pub struct OtherClient(PgConnection);

impl OtherClient {
    pub async fn connect(server: &Postgres, database: &str) -> OtherClient {
        let connection = PgConnection::connect(&server.url(database)).await;
        OtherClient(connection.expect("connects"))
    }

    /// Connects, and runs these statements in a transaction that stays open.
    pub async fn holding(server: &Postgres, database: &str, sql: &str) -> OtherClient {
        let mut other = Self::connect(server, database).await;
        other.run(&format!("BEGIN; {sql}")).await;
        other
    }

    pub async fn run(&mut self, sql: &str) {
        let done = sqlx::raw_sql(AssertSqlSafe(sql)).execute(&mut self.0).await;
        done.unwrap_or_else(|error| panic!("{sql}: {error}"));
    }

    /// The result of a query that counts.
    pub async fn count(&mut self, sql: &'static str) -> i64 {
        let count = sqlx::query_scalar(sql).fetch_one(&mut self.0).await;
        count.unwrap_or_else(|error| panic!("{sql}: {error}"))
    }

    /// Waits until at least this many connections wait for its locks.
    pub async fn until_blocking(&mut self, connections: i64) {
        let sql = "SELECT count(DISTINCT pid) FROM pg_locks
                   WHERE NOT granted AND pg_backend_pid() = ANY (pg_blocking_pids(pid))";
        let are_blocked = async || self.count(sql).await >= connections;
        until("connections wait for the lock", are_blocked).await;
    }

    pub async fn commit(mut self) {
        self.run("COMMIT").await;
    }
}
