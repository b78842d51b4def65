//! Keeps the servers of a copy of the main database from changing an archive database while the original is in use.
//!
//! A copy and a restore have the same content, and differ only in whether the original still has servers. These keep renewing a
//! *claim* in each archive database: the single row of `archive_claim`, with a `holder` and the time `renewed_at`. The holder is
//! a *key* that identifies the running main database, so all members of a cluster share one claim.
//!
//! The servers of a restore find that the claim expires, and take it over. The servers of a copy are refused while it is renewed.

use std::time::Duration;

use sqlx::AssertSqlSafe;

use super::ArchiveDatabases;
use super::database::{Database, is_read_only, unusable};
use crate::Error;
use crate::postgres::pool::PooledConnection;
use crate::postgres::{NOW_US, get};

/// A claim is renewed at this age.
const RENEWAL_US: i64 = 5_000_000;
/// A claim expires at this age, for example after a crash.
const EXPIRY_US: i64 = 30_000_000;
/// How long a shutdown waits for the release of a claim.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(2);

/// SQL for the key. It differs in every copy, and changes with each restart or failover of the main database.
const KEY: &str = "SELECT extract(epoch FROM pg_postmaster_start_time())::text || '/' || oid::text FROM pg_database
                   WHERE datname = current_database()";

pub(super) const CLAIMED: &str = "servers with another main database have claimed it, so this server changes nothing in it. If \
     this main database replaces the other one, stop those servers, and restart this one";

/// This process's record of the claim on one archive database.
#[derive(Default, Clone)]
pub(super) struct Claim {
    /// The key with which this process last held the claim. When a restart or failover of the main database changes the key, the
    /// process may replace this one with the new one, without waiting for the claim to expire.
    key: Option<String>,
    /// The claim's `renewed_at` when this process was last refused. If it differs at the next refusal, the holder is alive.
    refused_by_claim_at: Option<i64>,
    /// Whether this process has never held the claim, and has seen other servers renew it. It then does not take the claim over
    /// even after it has expired, because those servers may only be restarting.
    has_rival: bool,
}

impl ArchiveDatabases {
    /// Fails unless this server may change the archive database. Call it before each piece of work that does.
    pub(super) async fn claim(
        &self,
        database: &Database,
        archive: &mut PooledConnection,
    ) -> Result<(), Error> {
        if self.try_claim(database, archive).await? {
            return Ok(());
        }
        Err(unusable(&database.name, CLAIMED))
    }

    /// Renews the claim, and returns whether it was refused. Failures are left to the other checks.
    pub(super) async fn is_claimed_by_others(&self, database: &Database) -> bool {
        if database.check_not_failed().is_err() {
            return false;
        }
        let Ok(mut archive) = database.mover.acquire().await else {
            return false;
        };
        self.try_claim(database, &mut archive).await == Ok(false)
    }

    /// Takes or renews the claim. Returns false if the servers of another main database have it.
    async fn try_claim(
        &self,
        database: &Database,
        archive: &mut PooledConnection,
    ) -> Result<bool, Error> {
        // A database that is read-only, or has no tables yet, cannot store a claim and needs no protection.
        if is_read_only(archive).await? || !extend_tables(archive).await? {
            return Ok(true);
        }
        let row = self.login.acquire().await?.one(sqlx::query(KEY)).await?;
        let key: String = get(&row, 0)?;
        let sql = format!(
            "SELECT renewed_at, holder = $1 AND abs({NOW_US} - renewed_at) < {RENEWAL_US} FROM archive_claim"
        );
        let row = archive
            .one(sqlx::query(AssertSqlSafe(sql)).bind(&key))
            .await?;
        let renewed_at: i64 = get(&row, 0)?;
        // True if the claim has our key and is not yet due for renewal. Nothing is written then.
        let mut is_held: bool = get(&row, 1)?;
        if !is_held {
            // Write the claim if it has our current key (`$1`) or our previous one (`$2`), or if it has expired and we have seen
            // no rival (`$3`). With `abs`, a claim also expires if its time is far in the future, as after a clock change.
            let own_claim = database.claim.lock().clone();
            let sql = format!(
                "UPDATE archive_claim SET holder = $1, renewed_at = {NOW_US}
                 WHERE holder IN ($1, $2) OR (NOT $3 AND abs({NOW_US} - renewed_at) > {EXPIRY_US})"
            );
            let renew = sqlx::query(AssertSqlSafe(sql))
                .bind(&key)
                .bind(own_claim.key)
                .bind(own_claim.has_rival);
            is_held = archive.write_counted(renew).await? > 0;
        }
        let mut claim = database.claim.lock();
        if is_held {
            *claim = Claim {
                key: Some(key),
                ..Claim::default()
            };
        } else {
            let earlier = claim.refused_by_claim_at.replace(renewed_at);
            claim.has_rival |= claim.key.is_none() && earlier.is_some_and(|at| at != renewed_at);
        }
        Ok(is_held)
    }

    /// Lets the claim expire at shutdown, so that the servers of a restored main database need not wait. A cluster keeps its
    /// claim, because a copy could take it before the remaining members renew it.
    pub(super) async fn release_claim(&self, database: &Database) {
        let Some(key) = database.claim.lock().key.clone() else {
            return;
        };
        let release = async {
            // A cluster is recognised by a member that has not been declared dead.
            let member = sqlx::query("SELECT 1 FROM member_fence WHERE NOT dead LIMIT 1");
            let member = self.login.acquire().await?.optional(member).await?;
            if member.is_some() {
                return Ok(());
            }
            let sql = "UPDATE archive_claim SET renewed_at = 0 WHERE holder = $1";
            let mut archive = database.mover.acquire().await?;
            archive.write(sqlx::query(sql).bind(key)).await.map(drop)
        };
        drop(tokio::time::timeout(RELEASE_TIMEOUT, release).await);
    }
}

/// Applies `additions.sql`, which creates `archive_claim` among other things, if the database lacks that table. Returns false if
/// the database has no tables at all yet.
async fn extend_tables(archive: &mut PooledConnection) -> Result<bool, Error> {
    let sql =
        "SELECT to_regclass('archive_identity') IS NOT NULL, to_regclass('archive_claim') IS NULL";
    let row = archive.one(sqlx::query(sql)).await?;
    let has_tables: bool = get(&row, 0)?;
    if has_tables && get::<bool>(&row, 1)? {
        archive.begin().await?;
        let additions = include_str!("additions.sql").to_owned();
        let added = archive.script(AssertSqlSafe(additions)).await;
        archive.end(added).await?;
    }
    Ok(has_tables)
}
