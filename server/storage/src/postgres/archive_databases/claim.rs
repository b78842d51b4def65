//! Keeps the servers of a copy of the main database from changing an archive database while the original is in use.
//!
//! A copy and a restore have the same content, and differ only in whether the original still has servers. These keep renewing a
//! *claim* in each archive database, under a key that identifies their running main database.

use std::time::Duration;

use sqlx::AssertSqlSafe;

use super::ArchiveDatabases;
use super::database::{Database, is_read_only, unusable};
use crate::Error;
use crate::postgres::pool::Lease;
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
    /// The key with which it last succeeded. It may replace that key at once.
    key: Option<String>,
    /// The time of the claim that it was last refused by.
    refused_by_claim_at: Option<i64>,
    /// Whether it has never held the claim, and has seen other servers renew it. It then does not take over, because they may
    /// only be restarting.
    has_rival: bool,
}

impl ArchiveDatabases {
    /// Fails unless this server may change the archive database. Call it before each piece of work that does.
    pub(super) async fn claim(
        &self,
        database: &Database,
        archive: &mut Lease,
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

    async fn try_claim(&self, database: &Database, archive: &mut Lease) -> Result<bool, Error> {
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
        let mut is_held: bool = get(&row, 1)?;
        if !is_held {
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

    /// Lets the claim expire, so that a restored main database need not wait. A cluster keeps it, because a copy could take it
    /// before the remaining members renew it.
    pub(super) async fn release_claim(&self, database: &Database) {
        let Some(key) = database.claim.lock().key.clone() else {
            return;
        };
        let release = async {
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

/// Applies `additions.sql` if the database lacks them. Returns false if it has no tables yet.
async fn extend_tables(archive: &mut Lease) -> Result<bool, Error> {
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
