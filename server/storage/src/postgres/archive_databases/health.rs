//! The problems of an archive database that answers a probe: settings that make it unfit for new rows, and failures of real work.
//!
//! The work is either a client's read, or done by the mover.

use std::sync::atomic::Ordering;

use futures_util::future::BoxFuture;
use sqlx::AssertSqlSafe;
use tokio::time::Instant;

use super::database::{Database, LACKS_MESSAGES, damaged, reason, unusable};
use super::placement::Placement;
use super::{ArchiveDatabases, MOVER_CONNECTIONS};
use crate::postgres::describe::describe;
use crate::postgres::{NOW_US, get, scalar};
use crate::{AccountId, Description, Error};

/// How long the other members report the mover's failure after it was last stored.
const SHARED_FAILURE_US: i64 = 10_000_000;
/// A timeout may be due to one slow query, so it is the database's problem only after this many failed reads in a row.
const FAILED_READS_MIN: u32 = 3;
/// Puts the owner `$1` first in the mover's queue.
const EXAMINE_FIRST: &str =
    "UPDATE archive_placement SET due_at = -1 WHERE owner = $1 AND database IS NOT NULL";

impl Database {
    /// Why the database must not receive new rows, if there is a reason.
    pub(super) async fn unfitness(&self) -> Result<Option<String>, Error> {
        let sql = "SELECT current_setting('transaction_read_only') = 'on', current_setting('server_encoding')";
        let row = self.mover.acquire().await?.one(sqlx::query(sql)).await?;
        if get::<bool>(&row, 0)? {
            let why = "it is read-only, for example because its disk is full";
            return Ok(Some(why.to_owned()));
        }
        let encoding: String = get(&row, 1)?;
        Ok((encoding != "UTF8").then(|| format!("its encoding is {encoding} instead of UTF8")))
    }
}

impl ArchiveDatabases {
    /// The settings of an archive database, as `eider check` reports them for the main one. `None` if it is not configured.
    pub fn describe<'a>(
        &'a self,
        name: &'a str,
    ) -> BoxFuture<'a, Result<Option<Description>, Error>> {
        Box::pin(async move {
            let Ok(database) = self.named(name) else {
                return Ok(None);
            };
            database.check_not_failed()?;
            let mut pooled = database.reads.acquire().await?;
            let began = Instant::now();
            pooled.script(AssertSqlSafe("SELECT 1".to_owned())).await?;
            let latency_us = began.elapsed().as_micros() as u64;
            // A backup needs one more connection.
            let connections = self.config.archive_connections + MOVER_CONNECTIONS + 1;
            Ok(Some(describe(&mut pooled, connections, latency_us).await?))
        })
    }

    /// Why work on a database fails although it has passed its probe.
    pub(super) async fn work_problem(&self, database: &Database) -> Option<String> {
        match database.unfitness().await {
            Ok(None) => {}
            Ok(unfitness) => return unfitness,
            Err(error) => return Some(reason(error)),
        }
        let keeps_failing = database.failed_reads.load(Ordering::Relaxed) >= FAILED_READS_MIN;
        if let Some(error) = database.reads.recent_failure()
            && (keeps_failing || !error.is_transient())
        {
            return Some(format!("reading from it fails: {}", reason(error)));
        }
        let own = database.mover.recent_failure().map(reason);
        // A failure of the main database is reported elsewhere.
        let shared = self.share_failure(&database.name, own.as_deref()).await;
        let failure = own.or(shared.unwrap_or_default())?;
        Some(format!("moving messages to it fails: {failure}"))
    }

    /// The damage that the connections to these databases have met since the last call.
    pub(in crate::postgres) fn take_damage(&self) -> Vec<Error> {
        let mut errors = Vec::new();
        for database in self.all.lock().iter() {
            let noticed = database.reads.setup.damage.take();
            errors.extend(noticed.map(|why| damaged(&database.name, &why)));
        }
        errors
    }

    /// Makes the mover compare an owner's copy with its placement, without the cached checksum.
    pub(in crate::postgres) async fn examine_copy(&self, owner: AccountId) -> Result<(), Error> {
        let placement = Placement::of(&mut self.main().await?, owner).await?;
        let Some(placement) = placement else {
            return Ok(());
        };
        let database = self.named(&placement.current.name)?;
        let mut archive = database.for_mover(&placement.current.id).await?;
        let sql = "UPDATE archive_copy SET checksum = 0, checked_after = 0, checked_up_to = 0 WHERE owner = $1";
        archive.write(sqlx::query(sql).bind(owner.0)).await?;
        self.run_on_main(sqlx::query(EXAMINE_FIRST).bind(owner.0))
            .await
            .map(drop)
    }

    pub(super) fn note_successful_read(&self, placement: &Placement) {
        if let Ok(database) = self.named(&placement.current.name) {
            database.failed_reads.store(0, Ordering::Relaxed);
        }
    }

    /// Counts the failure. If the database lacks messages of an account or room, the mover examines that archive, and reports
    /// the loss.
    pub(super) async fn note_failed_read(&self, placement: &Placement, error: &Error) {
        if let Ok(database) = self.named(&placement.current.name) {
            database.failed_reads.fetch_add(1, Ordering::Relaxed);
        }
        if !placement.is_missing
            && *error == unusable(&placement.current.name, LACKS_MESSAGES)
            && let Ok(mut main) = self.login.acquire().await
        {
            // The next read tries again.
            let _ = main
                .write(sqlx::query(EXAMINE_FIRST).bind(placement.owner.0))
                .await;
        }
    }

    /// Stores this member's failure, and returns the recent one of any member, because only the keeper runs the mover. The stored
    /// value starts with its time in eight big-endian bytes.
    async fn share_failure(&self, name: &str, own: Option<&str>) -> Result<Option<String>, Error> {
        let sql = format!(
            "WITH stored AS (INSERT INTO meta (key, value) SELECT $1, int8send({NOW_US}) || convert_to($2, 'UTF8')
             WHERE $2 IS NOT NULL ON CONFLICT (key) DO UPDATE SET value = excluded.value)
             SELECT convert_from(substr(value, 9), 'UTF8') FROM meta
             WHERE key = $1 AND value > int8send({NOW_US} - {SHARED_FAILURE_US})"
        );
        let statement = sqlx::query(AssertSqlSafe(sql))
            .bind(format!("archive_database_failure/{name}"))
            .bind(own);
        scalar(self.login.acquire().await?.write(statement).await?.pop())
    }
}
