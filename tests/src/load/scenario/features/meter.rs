//! Measures a step of `features`, with the background work that follows it.

use std::time::Duration;

use anyhow::{Context, Result};

use super::service::Service;
use crate::load::postgres::query_number;
use crate::load::process::{cpu_of_ended_children, cpu_of_running, peak_kib, reset_peak};

/// A server is idle if it and its database use less than `IDLE_CPU` in this time.
const IDLE_TIME: Duration = Duration::from_millis(300);
const IDLE_CPU: Duration = Duration::from_millis(6);
const IDLE_CHECKS_MAX: u32 = 200;

/// The cost of one call.
pub struct Cost {
    /// The CPU time of the server and of the `eider` command.
    pub server_ms: f64,
    /// How far the server's resident memory has risen during all calls.
    pub grown_mib: f64,
    pub database: Option<DatabaseCost>,
}

#[derive(Clone, Copy)]
pub struct DatabaseCost {
    pub ms: f64,
    pub statements: f64,
    /// The rows that the statements have returned or changed.
    pub rows: f64,
}

impl Cost {
    pub fn cpu_ms(&self) -> f64 {
        self.server_ms + self.database.map_or(0.0, |database| database.ms)
    }
}

pub struct Meter {
    server: u32,
    /// PostgreSQL's process, and the URL of a database that the server does not use.
    database: Option<(u32, String)>,
    cpu_before: (Duration, Duration),
    resident_kib: f64,
}

impl Meter {
    pub async fn start(service: &Service) -> Result<Self> {
        let database = service.postgres.as_ref();
        let mut meter = Self {
            server: service.server.process_id().context("no server")?,
            database: database.and_then(|one| Some((one.process_id()?, one.url("postgres")))),
            cpu_before: Default::default(),
            resident_kib: 0.0,
        };
        meter.wait_until_idle().await;
        if let Some((_, url)) = &meter.database {
            query_number(url, "SELECT pg_stat_statements_reset()").await?;
        }
        reset_peak(meter.server)?;
        meter.resident_kib = peak_kib(meter.server).context("no server")?;
        meter.cpu_before = meter.cpu();
        Ok(meter)
    }

    pub async fn stop(self, calls: u32) -> Result<Cost> {
        let (server, database) = self.wait_until_idle().await;
        let calls = f64::from(calls);
        let ms = |now: Duration, before| now.saturating_sub(before).as_secs_f64() * 1e3 / calls;
        let database = match &self.database {
            None => None,
            Some((_, url)) => Some(DatabaseCost {
                ms: ms(database, self.cpu_before.1),
                statements: total(url, "calls").await? / calls,
                rows: total(url, "rows").await? / calls,
            }),
        };
        Ok(Cost {
            server_ms: ms(server, self.cpu_before.0),
            grown_mib: (peak_kib(self.server).context("no server")? - self.resident_kib) / 1024.0,
            database,
        })
    }

    fn cpu(&self) -> (Duration, Duration) {
        let database = self.database.as_ref().map(|(id, _)| cpu_of_running(*id));
        let server = cpu_of_running(self.server) + cpu_of_ended_children();
        (server, database.unwrap_or_default())
    }

    /// Returns the CPU times at which the idle period began.
    async fn wait_until_idle(&self) -> (Duration, Duration) {
        let mut before = self.cpu();
        for _ in 0..IDLE_CHECKS_MAX {
            tokio::time::sleep(IDLE_TIME).await;
            let now = self.cpu();
            if now.0 + now.1 < before.0 + before.1 + IDLE_CPU {
                break;
            }
            before = now;
        }
        before
    }
}

async fn total(url: &str, column: &str) -> Result<f64> {
    let sql = format!(
        "SELECT coalesce(sum({column}), 0)::bigint FROM pg_stat_statements
         WHERE dbid <> (SELECT oid FROM pg_database WHERE datname = current_database())"
    );
    Ok(query_number(url, &sql).await? as f64)
}
