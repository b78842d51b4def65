//! The server's own secrets and settings, health and consistency checks, backups and copies.

use std::collections::HashSet;
use std::path::Path;
use std::time::Duration;

use async_trait::async_trait;

use crate::sql::{Dialect, Sql, statement};
use crate::{AccountId, Error, Location, Timestamp};

/// The maximum number of steps in one transaction of a sweep. Each step deletes a batch of a removed account's or room's archive,
/// and a last one deletes the record of the removal, so a small archive takes two.
pub(crate) const SWEEP_REMOVAL_STEPS: u32 = 32;

/// Statements for both engines that delete some expired room name reservations, CAPTCHAs and spam counters (`stranger`). `$1` is
/// the time a day ago; spam counters are kept six days longer. They run last in a sweep, as reservations have no index by time.
pub(crate) const SWEEP_EXPIRED: [&str; 4] = [
    "DELETE FROM meta WHERE key IN
     (SELECT 'room_destroyed_by/' || name || '@' || service FROM room_gone WHERE until < $1 ORDER BY service, name LIMIT 500)",
    "DELETE FROM room_gone WHERE until < $1 AND (service, name) IN
     (SELECT * FROM (SELECT service, name FROM room_gone WHERE until < $1 ORDER BY service, name LIMIT 500) AS batch)",
    "DELETE FROM captcha_attempt WHERE id IN (SELECT id FROM captcha_attempt WHERE expires_at < $1 LIMIT 500)",
    "DELETE FROM stranger WHERE at < $1 - 6 * 86400000000 AND (account, jid) IN
     (SELECT * FROM (SELECT account, jid FROM stranger WHERE at < $1 - 6 * 86400000000 LIMIT 500) AS batch)",
];

/// The details of a database that `eider check` reports.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Description {
    /// `sqlite` or `postgres`.
    pub engine: &'static str,
    /// The version string that the engine reports.
    pub version: String,
    pub encoding: String,
    /// The newest migration that has run.
    pub schema_version: i64,
    /// The newest migration that this binary has.
    pub schema_expected: i64,
    /// Durability settings by name (`synchronous`, `journal_mode`; `fsync`, `synchronous_commit`,
    /// `full_page_writes`, `synchronous_standby_names`).
    pub durability: Vec<(String, String)>,
    /// Whether acknowledged writes survive a crash of the machine.
    pub durable: bool,
    /// Whether acknowledged writes survive the loss of the primary, because there is a synchronous standby.
    pub survives_primary: bool,
    pub read_only: bool,
    /// The server's limit on connections; `None` if there is none.
    pub connections_max: Option<u32>,
    /// The number of connections that other clients have open now.
    pub connections_others: u32,
    /// The number of connections that all pools of this process may open.
    pub connections_wanted: u32,
    /// The database role of this process; empty if the engine has no roles.
    pub role: String,
    /// Bytes on disk.
    pub size_bytes: u64,
    /// One round trip, in microseconds.
    pub latency_us: u64,
    /// Why the configured read replica cannot be used.
    pub replica_problem: Option<String>,
    pub findings: Vec<Finding>,
    /// Problems with rights that do not keep the server from working.
    pub warnings: Vec<Finding>,
}

/// A problem with the database, described for the operator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    pub problem: String,
    /// What users would notice.
    pub effect: String,
    /// How to fix it.
    pub remedy: String,
}

/// The state of a connection pool, for metrics.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PoolState {
    pub name: &'static str,
    pub connections_max: u32,
    pub connections_open: u32,
    pub in_use: u32,
    /// Calls that wait for a connection.
    pub waiting: u32,
    /// For how long a call has kept its connection lately, on average. It is zero for the writer.
    pub turn_time: Duration,
    /// Why the pool is unusable, if [`Maintenance::ping`] does not detect that. For the login pool, a recent timeout or outage.
    pub problem: Option<String>,
}

/// The reason why a database that is running completes no work.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Obstacle {
    /// Commits wait for a synchronous standby.
    MissingStandby,
    /// Statements wait for a lock. The text describes its holder.
    Lock(String),
}

/// The number of rows in a table, and a checksum of them that does not depend on their order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TableCount {
    pub table: String,
    pub rows: u64,
    pub checksum: u64,
    /// The rows that the target of a copy rejected, each described with the reason.
    pub left_out: Vec<String>,
}

/// The search indexes that [`Maintenance::forget_deleted_words`] rebuilds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum IndexSize {
    /// Only one that is small enough for a command to wait.
    Small,
    Any,
}

/// The exclusive right to run maintenance. Dropping it releases the lock.
#[must_use = "dropping this value ends the maintenance round"]
pub struct MaintenanceLock {
    /// In a cluster, the connection that holds the lock.
    pub(crate) _lock: Option<Box<dyn Send>>,
}

/// A progress callback: (table, rows done so far in it). Backups, restores and copies also report [`crate::PERMILLE`].
pub type Progress<'a> = &'a (dyn Fn(&str, u64) + Send + Sync);

/// Server-wide values and operations on the whole database.
#[async_trait]
pub trait Maintenance: Sql {
    /// Changes the access model of PEP nodes with these names from `presence` to `whitelist`, among the next `limit` nodes with
    /// ids above `after`. Returns the last of those ids, or `None` if there are no more nodes.
    async fn pubsub_hide_from_contacts(
        &self,
        names: &[String],
        after: i64,
        limit: u32,
    ) -> Result<Option<i64>, Error> {
        let sql = "SELECT id FROM (SELECT id FROM pubsub_node WHERE id > $1 ORDER BY id LIMIT $2) n ORDER BY id DESC LIMIT 1";
        let rows = self.select(statement!(sql, after, limit)).await?;
        let Some(last) = rows.first(|row| row.get::<i64>(0))? else {
            return Ok(None);
        };

        let models = r#"'"access_model":"presence"', '"access_model":"whitelist"'"#;
        let dialect = self.dialect();
        let hidden = match dialect {
            Dialect::Sqlite => format!("CAST(replace(CAST(config AS TEXT), {models}) AS BLOB)"),
            Dialect::Postgres => {
                format!("convert_to(replace(convert_from(config, 'UTF8'), {models}), 'UTF8')")
            }
        };
        let sql = format!(
            "UPDATE pubsub_node SET config = {hidden}, version = version + 1
             WHERE id > $1 AND id <= $2 AND node {} AND service LIKE '%@%' AND config <> {hidden}",
            dialect.is_among("$3")
        );
        self.execute(statement!(sql, after, last, names)).await?;
        Ok(Some(last))
    }

    /// Reads a server-wide value from the key-value table `meta`.
    async fn meta_get(&self, key: &str) -> Result<Option<Vec<u8>>, Error>;

    /// Those of these keys that have a value in the table `meta`, with their values.
    async fn meta_values(&self, keys: &[String]) -> Result<Vec<(String, Vec<u8>)>, Error> {
        let is_listed = self.dialect().is_among("$1");
        let sql = format!("SELECT key, value FROM meta WHERE key {is_listed}");
        let rows = self.select(statement!(sql, keys)).await?;
        rows.all(|row| Ok((row.get(0)?, row.get(1)?)))
    }

    /// The first `limit` keys between `after` and `before`, in order and with their values.
    async fn meta_between(
        &self,
        after: &str,
        before: &str,
        limit: u32,
    ) -> Result<Vec<(String, Vec<u8>)>, Error> {
        let sql = "SELECT key, value FROM meta WHERE key > $1 AND key < $2 ORDER BY key LIMIT $3";
        let rows = self.select(statement!(sql, after, before, limit)).await?;
        rows.all(|row| Ok((row.get(0)?, row.get(1)?)))
    }

    /// Stores `value` unless the key exists, and returns the stored value. So all members agree on a secret that one creates.
    async fn meta_init(&self, key: &str, value: &[u8]) -> Result<Vec<u8>, Error>;

    /// Replaces a value.
    async fn meta_set(&self, key: &str, value: &[u8]) -> Result<(), Error>;

    /// Replaces a value if it is still `old`, and returns whether it was.
    async fn meta_swap(&self, key: &str, old: &[u8], new: &[u8]) -> Result<bool, Error>;

    /// Deletes a value, and returns whether it existed.
    async fn meta_remove(&self, key: &str) -> Result<bool, Error>;

    /// Where this database is, which tells it from its copies.
    async fn location(&self) -> Result<Location, Error>;

    /// One write-free round trip, in microseconds.
    ///
    /// # Errors
    /// [`Error::InUse`] if another server has taken the database from this one.
    async fn ping(&self) -> Result<u64, Error>;

    /// The database server that answered the last [`Maintenance::ping`], identified by the time of its start. `None` if the login
    /// pool has had no answer `within` this time, and for SQLite. This makes no query.
    fn answering_server(&self, within: Duration) -> Option<Timestamp>;

    /// Asks the database what this server's statements wait for. It uses no pool, so it also works while the pools are full.
    ///
    /// # Errors
    /// If the database cannot be reached.
    async fn obstacle(&self) -> Result<Option<Obstacle>, Error>;

    /// The database as `eider check` reports it.
    async fn describe(&self) -> Result<Description, Error>;

    /// The current state of the connection pools, for metrics.
    fn pools(&self) -> Vec<PoolState>;

    /// Takes the archive writer's lock, at startup and when a cluster member becomes the keeper, and reloads cached archive
    /// state. The members of a cluster share the database, and each writes the archives of its own slots. A single server needs
    /// the database exclusively.
    ///
    /// # Errors
    /// [`Error::InUse`] if another server does not release the database.
    async fn claim(&self) -> Result<(), Error>;

    /// Like [`Maintenance::claim`], for a member that gains slots. It keeps the cached state of the `unchanged` archives, none of
    /// which may belong to those slots.
    async fn claim_keeping(&self, unchanged: &HashSet<AccountId>) -> Result<(), Error>;

    /// Takes the cluster's maintenance lock. Returns `None` if another member holds it.
    async fn try_maintenance_lock(&self) -> Result<Option<MaintenanceLock>, Error>;

    /// On PostgreSQL, creates the archive's partitions for this month and the next. It also closes past months: it records which
    /// positions each of them has, so that reads can skip the others. Call it at startup and daily.
    async fn prepare_ahead(&self, now: Timestamp) -> Result<(), Error>;

    /// Rebuilds SQLite's search index if it has words of deleted messages. It works in short steps, and reads all texts.
    /// It then empties the write-ahead log, unless a backup is reading that.
    async fn forget_deleted_words(&self, size: IndexSize) -> Result<(), Error>;

    /// Returns the space of deleted messages to the file system. It works in short steps, but can take a long time in total.
    /// It empties SQLite's write-ahead log too.
    async fn reclaim_space(&self) -> Result<(), Error>;

    /// Deletes a batch of obsolete rows: the data of removed accounts, rooms and nodes, resend keys and room name reservations
    /// older than `resend_keys_before`, and expired CAPTCHAs and records about non-contacts. Returns their number, which is 0
    /// only if none are left.
    async fn sweep(&self, resend_keys_before: Timestamp) -> Result<u64, Error>;

    /// Up to `limit` account ids after `after`, for iterating over all accounts in batches.
    async fn account_ids(&self, after: AccountId, limit: u32) -> Result<Vec<AccountId>, Error>;

    /// Writes a consistent copy while the server runs: on SQLite a database file, on PostgreSQL a logical dump. The file must not
    /// exist. Returns the row counts and checksums, read back from the file.
    async fn backup(&self, target: &Path, progress: Progress<'_>)
    -> Result<Vec<TableCount>, Error>;

    /// Reads all data as a backup does, without writing one, and returns the row counts. Success removes the record of damage.
    ///
    /// # Errors
    /// [`Error::Corrupt`] if the database is damaged, or if a recorded loss of rows was not [accepted](crate::accept_loss).
    async fn verify(&self, progress: Progress<'_>) -> Result<Vec<TableCount>, Error>;

    /// The first damage that any work has met since the last successful [`Maintenance::verify`], or a later loss of rows. A
    /// server calls this regularly, which also shares what it has met with the other members.
    async fn damage(&self) -> Result<Option<String>, Error>;

    /// Counts and checksums of all tables, comparable between engines.
    async fn counts(&self, progress: Progress<'_>) -> Result<Vec<TableCount>, Error>;

    /// Stops the writer and closes all connections. Later calls return `Unavailable`.
    async fn close(&self);
}
