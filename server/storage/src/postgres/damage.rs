//! Finds rows that PostgreSQL has lost without an error, and records damage in `meta`, where all members see it.
//!
//! PostgreSQL takes a table's page of zeros for a new, empty one, even with data checksums. Its rows are then missed only by
//! whatever else has counted them or refers to them.

use sqlx::AssertSqlSafe;

use super::archive_databases::snapshot::MovedRows;
use super::pool::PooledConnection;
use super::{Postgres, get, scalar};
use crate::tables::TABLES;
use crate::{Error, Maintenance, Storage};

/// The key in `meta` whose value is the reason why the database counts as damaged.
pub(crate) const DAMAGE_KEY: &str = "damage";

/// The first words of each reason that proves a loss of rows, and of no other. Version 0.6.0 has recorded losses with them too.
const LOSS_PREFIX: &str = "the table ";

const REPAIR: &str =
    "rebuild the damaged index or restore a backup, then run `eider storage verify`";
const LOSS_REPAIR: &str = "restore a backup, or repair the table and run `eider storage accept-loss` to give up its lost rows";

const FROM_INDEXES: &str = "SET LOCAL enable_seqscan = off; SET LOCAL enable_bitmapscan = off";
const FROM_TABLES: &str = "SET LOCAL enable_seqscan = on; SET LOCAL enable_indexscan = off; \
     SET LOCAL enable_indexonlyscan = off";
const AS_PLANNED: &str = "SET LOCAL enable_seqscan TO DEFAULT; SET LOCAL enable_bitmapscan TO DEFAULT; \
     SET LOCAL enable_indexscan TO DEFAULT; SET LOCAL enable_indexonlyscan TO DEFAULT";

fn is_loss(reason: &str) -> bool {
    reason.starts_with(LOSS_PREFIX)
}

/// The remedy for the recorded `reason`.
pub(super) fn repair(reason: &str) -> &'static str {
    if is_loss(reason) { LOSS_REPAIR } else { REPAIR }
}

/// Turns a record of lost rows into one of ordinary damage, which the next successful [`Maintenance::verify`] removes. Returns
/// the loss, if one was recorded.
///
/// No check can end such a record, because PostgreSQL discards the evidence, and only the older backups still have the rows.
pub async fn accept_loss(storage: &dyn Storage) -> Result<Option<String>, Error> {
    let Some(loss) = storage.damage().await?.filter(|reason| is_loss(reason)) else {
        return Ok(None);
    };
    let accepted = format!("a loss was accepted, but the repair is not verified yet ({loss})");
    let swap = storage.meta_swap(DAMAGE_KEY, loss.as_bytes(), accepted.as_bytes());
    let is_accepted = swap.await?;
    Ok(is_accepted.then_some(loss))
}

/// Fails if a loss of rows is recorded and not accepted.
pub(crate) async fn check_no_recorded_loss(pooled: &mut PooledConnection) -> Result<(), Error> {
    let statement = sqlx::query("SELECT value FROM meta WHERE key = $1").bind(DAMAGE_KEY);
    let stored: Option<Vec<u8>> = scalar(pooled.optional(statement).await?)?;
    let stored = stored.unwrap_or_default();
    let reason = String::from_utf8_lossy(&stored);
    if is_loss(&reason) {
        return Err(Error::Corrupt(format!(
            "an earlier check found lost rows ({reason}); {LOSS_REPAIR}"
        )));
    }
    Ok(())
}

/// The number of rows in each of [`TABLES`]. Fails if a table differs from its index, or lacks rows that others refer to.
/// The caller has begun a snapshot, and has not read these tables yet: a read marks the index entries of lost rows as dead.
pub(crate) async fn count_rows(pooled: &mut PooledConnection) -> Result<Vec<u64>, Error> {
    // A lost placement would leave its owner's moved rows out of a backup.
    let mut names: Vec<&str> = TABLES.iter().map(|table| table.name).collect();
    names.push("archive_placement");

    pooled
        .script(AssertSqlSafe(FROM_INDEXES.to_owned()))
        .await?;
    let indexed = count_each(pooled, &names, "indexed").await?;
    pooled.script(AssertSqlSafe(FROM_TABLES.to_owned())).await?;
    let mut stored = count_each(pooled, &names, "in_table").await?;
    pooled.script(AssertSqlSafe(AS_PLANNED.to_owned())).await?;

    // A loss comes first, because a later check may no longer find it.
    let counts = || names.iter().zip(&indexed).zip(&stored);
    for ((name, indexed), stored) in counts() {
        if stored < indexed {
            return Err(Error::Corrupt(format!(
                "{LOSS_PREFIX}{name} has {stored} rows, but its index has {indexed}"
            )));
        }
    }
    for ((name, indexed), stored) in counts() {
        if indexed < stored {
            return Err(Error::Corrupt(format!(
                "an index of {name} has only {indexed} of its {stored} rows"
            )));
        }
    }
    check_foreign_keys(pooled, &names).await?;
    check_shared_messages(pooled).await?;
    stored.truncate(TABLES.len());
    Ok(stored)
}

/// `label` makes the statements differ from those of the other pass, whose cached plans they would otherwise use.
async fn count_each(
    pooled: &mut PooledConnection,
    tables: &[&str],
    label: &str,
) -> Result<Vec<u64>, Error> {
    let mut counts = Vec::new();
    for table in tables {
        // An older schema may lack the table.
        let exists = sqlx::query("SELECT to_regclass($1) IS NOT NULL").bind(*table);
        let mut count = 0;
        if get::<bool>(&pooled.one(exists).await?, 0)? {
            let sql = format!("SELECT count(*) AS {label} FROM {table}");
            count = get::<i64>(&pooled.one(sqlx::query(AssertSqlSafe(sql))).await?, 0)?;
        }
        counts.push(count.unsigned_abs());
    }
    Ok(counts)
}

async fn check_foreign_keys(pooled: &mut PooledConnection, tables: &[&str]) -> Result<(), Error> {
    // For each foreign key, a description and a statement that finds a row without its parent.
    let sql = "SELECT format('%s lacks rows that %s refers to', confrelid::regclass, conrelid::regclass),
               format('SELECT 1 FROM %s c WHERE c.%I IS NOT NULL AND NOT EXISTS (SELECT FROM %s p WHERE p.%I = c.%I)',
               conrelid::regclass, c.attname, confrelid::regclass, p.attname, c.attname) FROM pg_constraint
               JOIN pg_attribute c ON (c.attrelid, c.attnum) = (conrelid, conkey[1])
               JOIN pg_attribute p ON (p.attrelid, p.attnum) = (confrelid, confkey[1])
               WHERE contype = 'f' AND convalidated AND cardinality(conkey) = 1
               AND conrelid IN (SELECT to_regclass(name) FROM unnest(string_to_array($1, ',')) name)";
    let keys = pooled.all(sqlx::query(sql).bind(tables.join(","))).await?;
    for key in keys {
        let orphans = format!("SELECT count(*) FROM ({}) o", get::<String>(&key, 1)?);
        if get::<i64>(&pooled.one(sqlx::query(AssertSqlSafe(orphans))).await?, 0)? > 0 {
            let description: String = get(&key, 0)?;
            return Err(Error::Corrupt(format!("{LOSS_PREFIX}{description}")));
        }
    }
    Ok(())
}

/// `archive.message` has no foreign key.
async fn check_shared_messages(pooled: &mut PooledConnection) -> Result<(), Error> {
    let sql = "SELECT count(*) FROM archive a WHERE a.message IS NOT NULL AND a.own_bytes IS NULL
               AND NOT EXISTS (SELECT FROM message m WHERE m.id = a.message)";
    match get::<i64>(&pooled.one(sqlx::query(sql)).await?, 0)? {
        0 => Ok(()),
        lost => Err(Error::Corrupt(format!(
            "{LOSS_PREFIX}message lacks the messages of {lost} archive rows"
        ))),
    }
}

impl Postgres {
    /// Stores the damage that this process has met in any database. After a failure, it stays in memory for the next call.
    pub(super) async fn store_damage(&self) -> Result<(), Error> {
        let noticed = &self.login.setup.damage;
        for error in self.databases.take_damage() {
            noticed.notice(&error);
        }
        if let Some(reason) = noticed.get() {
            if is_loss(&reason) {
                self.meta_set(DAMAGE_KEY, reason.as_bytes()).await?;
            } else {
                self.meta_init(DAMAGE_KEY, reason.as_bytes()).await?;
            }
            noticed.forget(&reason);
        }
        Ok(())
    }

    pub(super) async fn recorded_damage(&self) -> Result<Option<String>, Error> {
        if self.store_damage().await.is_err() {
            return Ok(self.login.setup.damage.get());
        }
        let stored = self.meta_get(DAMAGE_KEY).await?;
        Ok(stored.map(|reason| String::from_utf8_lossy(&reason).into_owned()))
    }

    /// Fails, and keeps the record, if it is about lost rows.
    pub(super) async fn remove_damage_record(&self) -> Result<(), Error> {
        self.store_damage().await?;
        let sql = "DELETE FROM meta WHERE key = $1 AND position($2 IN value) <> 1";
        let statement = sqlx::query(sql).bind(DAMAGE_KEY);
        self.write(statement.bind(LOSS_PREFIX.as_bytes())).await?;

        let mut pooled = self.console.acquire().await?;
        check_no_recorded_loss(&mut pooled).await
    }

    /// Ends a snapshot of all databases, and records the damage that reading it has met. Its connections are its own.
    pub(super) async fn end_full_snapshot<T>(
        &self,
        mut pooled: PooledConnection,
        moved: MovedRows,
        result: Result<T, Error>,
    ) -> Result<T, Error> {
        let result = pooled.end(result).await;
        let incomplete = moved.into_incomplete_owner();
        if let Err(error) = &result {
            let noticed = &self.login.setup.damage;
            if let Error::Corrupt(reason) = error
                && is_loss(reason)
            {
                noticed.replace(reason);
            } else {
                noticed.notice(error);
            }
            // The caller needs the first error, and the next call repeats either step.
            let _ = self.store_damage().await;
            if let Some(owner) = incomplete {
                let _ = self.databases.examine_copy(owner).await;
            }
        }
        result
    }
}
