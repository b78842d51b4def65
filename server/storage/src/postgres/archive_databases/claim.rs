//! Keeps the servers of a copy of the main database from changing an archive database.
//!
//! The single row of `archive_holder` has the [`Location`] of the main database. Servers with another one are refused until the
//! operator adopts the archive database.
//!
//! A physical clone has the same location as a restore, and differs only in that the original still has servers. These renew a
//! *claim* in each archive database: the single row of `archive_claim`, with a `holder` and the time `renewed_at`. The holder is
//! a *key* that identifies the running main database, so all members of a cluster share one claim.
//!
//! The servers of a restore find that the claim expires, and take it over. The servers of a copy are refused while it is renewed.

use std::time::Duration;

use futures_util::future::BoxFuture;
use sqlx::AssertSqlSafe;

use super::ArchiveDatabases;
use super::database::{
    Database, begin_creating, has_tables, identify, is_read_only, reason, unusable,
};
use crate::postgres::pool::PooledConnection;
use crate::postgres::{NOW_US, get, location, rights, scalar};
use crate::{Error, Location};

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
     this main database replaces the other one, stop those servers, and run `eider storage adopt`";

/// The location is empty until a server has had the claim.
const HOLDER_TABLE: &str = "CREATE TABLE IF NOT EXISTS archive_holder (
                            id boolean PRIMARY KEY DEFAULT true CHECK (id), location text NOT NULL DEFAULT '');
                            INSERT INTO archive_holder DEFAULT VALUES ON CONFLICT DO NOTHING";

/// This process's record of the claim on one archive database.
#[derive(Default, Clone)]
pub(super) struct Claim {
    /// The key with which this process last held the claim. When a restart or failover of the main database changes the key, the
    /// process may replace this one with the new one, without waiting for the claim to expire.
    key: Option<String>,
    /// The location with which this process last held the claim. It follows its main database to a new one, as after
    /// `pg_upgrade`.
    location: Option<Location>,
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
        let key = self.claim_key().await?;
        let sql = format!(
            "SELECT renewed_at, holder = $1 AND abs({NOW_US} - renewed_at) < {RENEWAL_US} FROM archive_claim"
        );
        let row = archive
            .one(sqlx::query(AssertSqlSafe(sql)).bind(&key))
            .await?;
        let renewed_at: i64 = get(&row, 0)?;
        // True if the claim has our key and is not yet due for renewal. Nothing is written then.
        let mut is_held: bool = get(&row, 1)?;
        let own_claim = database.claim.lock().clone();
        let mut held_as = own_claim.location.clone();
        if !is_held {
            let here = self.main_location().await?;
            let recorded = recorded_holder(archive).await?;
            let is_foreign =
                |holder: &Location| !here.matches(holder) && held_as.as_ref() != Some(holder);
            if recorded.as_ref().is_some_and(is_foreign) {
                return Ok(false);
            }

            // Write the claim if it has our current key (`$1`) or our previous one (`$2`), or if it has expired and we have seen
            // no rival (`$3`). With `abs`, a claim also expires if its time is far in the future, as after a clock change.
            let sql = format!(
                "UPDATE archive_claim SET holder = $1, renewed_at = {NOW_US}
                 WHERE holder IN ($1, $2) OR (NOT $3 AND abs({NOW_US} - renewed_at) > {EXPIRY_US})"
            );
            let renew = sqlx::query(AssertSqlSafe(sql))
                .bind(&key)
                .bind(own_claim.key)
                .bind(own_claim.has_rival);
            is_held = archive.write_counted(renew).await? > 0;
            if is_held && recorded.as_ref() != Some(&here) {
                record_holder(archive, &here).await?;
            }
            held_as = Some(here);
        } else if held_as.is_none() || own_claim.key.as_ref() != Some(&key) {
            // Another member renews the claim. This one must be able to follow the main database without it.
            held_as = Some(self.main_location().await?);
        }
        let mut claim = database.claim.lock();
        if is_held {
            *claim = Claim {
                key: Some(key),
                location: held_as,
                ..Claim::default()
            };
        } else {
            let earlier = claim.refused_by_claim_at.replace(renewed_at);
            claim.has_rival |= claim.key.is_none() && earlier.is_some_and(|at| at != renewed_at);
        }
        Ok(is_held)
    }

    async fn claim_key(&self) -> Result<String, Error> {
        let row = self.login.acquire().await?.one(sqlx::query(KEY)).await?;
        get(&row, 0)
    }

    async fn main_location(&self) -> Result<Location, Error> {
        let mut main = self.login.acquire().await?;
        location::read(&mut main).await
    }

    /// Makes this main database the holder of its archive databases, and returns their names. It fails at one that belongs to
    /// another installation.
    pub fn adopt(&self) -> BoxFuture<'_, Result<Vec<String>, Error>> {
        Box::pin(async move {
            let mut adopted = Vec::new();
            for registration in self.registrations().await? {
                let Ok(database) = self.named(&registration.name) else {
                    continue;
                };
                let mut archive = database.mover.acquire().await?;
                if !has_tables(&mut archive).await? {
                    continue;
                }
                identify(&mut archive, &registration.id)
                    .await
                    .map_err(|error| unusable(&database.name, &reason(error)))?;
                extend_tables(&mut archive).await?;

                let here = self.main_location().await?;
                record_holder(&mut archive, &here).await?;
                let key = self.claim_key().await?;
                let sql = format!("UPDATE archive_claim SET holder = $1, renewed_at = {NOW_US}");
                let take = sqlx::query(AssertSqlSafe(sql)).bind(key.clone());
                archive.write_counted(take).await?;
                *database.claim.lock() = Claim {
                    key: Some(key),
                    ..Claim::default()
                };
                adopted.push(registration.name);
            }
            Ok(adopted)
        })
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

async fn recorded_holder(archive: &mut PooledConnection) -> Result<Option<Location>, Error> {
    let select = sqlx::query("SELECT location FROM archive_holder WHERE location <> ''");
    Ok(scalar::<String>(archive.optional(select).await?)?.map(Location))
}

async fn record_holder(archive: &mut PooledConnection, holder: &Location) -> Result<(), Error> {
    let update = sqlx::query("UPDATE archive_holder SET location = $1").bind(holder.0.clone());
    archive.write_counted(update).await.map(drop)
}

/// Creates `archive_holder`, and applies `additions.sql`, which creates `archive_claim` among other things, if the database lacks
/// those tables. Returns false if the database has no tables at all yet.
async fn extend_tables(archive: &mut PooledConnection) -> Result<bool, Error> {
    let sql =
        "SELECT to_regclass('archive_identity') IS NOT NULL, to_regclass('archive_claim') IS NULL,
               to_regclass('archive_holder') IS NULL, obj_description(to_regclass('archive_identity'), 'pg_class') IS NULL
               AND EXISTS (SELECT FROM pg_roles WHERE rolname IN ('anon', 'authenticated'))";
    let row = archive.one(sqlx::query(sql)).await?;
    if !get::<bool>(&row, 0)? {
        return Ok(false);
    }

    for (column, table, script) in [
        (1, "archive_claim", include_str!("additions.sql")),
        (2, "archive_holder", HOLDER_TABLE),
    ] {
        if get::<bool>(&row, column)? && begin_creating(archive, table).await? {
            let added = archive.script(rights::with_private_tables(script)).await;
            archive.end(added).await?;
        }
    }
    if get::<bool>(&row, 3)? {
        unpublish(archive).await?;
    }
    Ok(true)
}

/// Revokes the rights that 0.6.0 has left to Supabase's public roles. A comment records that, so that later grants stay.
async fn unpublish(archive: &mut PooledConnection) -> Result<(), Error> {
    let scripts = [
        include_str!("schema.sql"),
        include_str!("rows.sql"),
        include_str!("blocks/schema.sql"),
        include_str!("additions.sql"),
        HOLDER_TABLE,
    ];
    let revoke = rights::unpublish_tables_of(&scripts);
    archive.script(revoke).await?;

    let record = "DO $$ BEGIN COMMENT ON TABLE archive_identity IS 'Eider has revoked the rights of anon and authenticated.';
                  EXCEPTION WHEN OTHERS THEN NULL; END $$";
    archive.script(AssertSqlSafe(record.to_owned())).await?;
    Ok(())
}
