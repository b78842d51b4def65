//! Reads the revocations of an SQLite database that a restore is about to replace. It is neither migrated nor written to.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use async_trait::async_trait;
use rusqlite::Connection;
use tokio::sync::Mutex;

use super::{COMPONENTS_KEY, HOOKS_KEY, Revocation, Revocations as _, meta};
use crate::sql::{Dialect, Rows, Sql, Statement, Transaction, Workload, statement};
use crate::sqlite::error;
use crate::sqlite::maintenance::open_to_read;
use crate::sqlite::sql::fetch;
use crate::{Error, HOSTS_VERSION_KEY, Timestamp, identity};

/// The subjects of a database, in the form of the triggers.
const SUBJECTS: &str = "SELECT 'account ' || id || ' ' || created_at FROM account
                        UNION ALL SELECT 'token ' || id FROM api_token
                        UNION ALL SELECT 'link ' || id FROM invitation WHERE account IS NULL AND state = 0
                        UNION ALL SELECT 'links ' || id || ' ' || created_at FROM account
                            WHERE id IN (SELECT account FROM invitation WHERE state = 0)
                        UNION ALL SELECT 'groups ' || id || ' ' || created_at FROM account
                            WHERE id IN (SELECT account FROM group_member)
                        UNION ALL SELECT 'blocks ' || id || ' ' || created_at FROM account
                            WHERE id IN (SELECT account FROM search_entry WHERE is_listed = 1
                                UNION SELECT account FROM roster WHERE contact_groups <> '[]')
                        UNION ALL SELECT 'room ' || id || ' ' || created_at FROM room";
/// The subjects that are found in the newer database: revoked JWTs, disabled accounts of sources, the links that may have been
/// used, blocks and contacts.
const LATER_SUBJECTS: &str = "SELECT 'meta ' || key FROM meta WHERE key LIKE 'name/%/tokens/%'
                              UNION ALL SELECT 'account ' || id || ' ' || created_at FROM account WHERE disabled = 1 AND source <> 0
                              UNION ALL SELECT 'link ' || id FROM invitation WHERE id NOT LIKE '%/%'
                              UNION ALL SELECT 'blocks ' || id || ' ' || created_at FROM account
                                  WHERE blocked_version > 0 OR archive_preferences IS NOT NULL
                              UNION ALL SELECT 'contacts ' || id || ' ' || created_at FROM account
                                  WHERE id IN (SELECT account FROM roster UNION SELECT account FROM roster_removed)";
/// The subjects of the contact policies, of limited trust, and of the nodes that were configured after their creation.
const POLICY_SUBJECTS: &str = "SELECT 'policy ' || id || ' ' || created_at FROM account
                               UNION ALL SELECT 'trust ' || id || ' ' || created_at FROM account WHERE new_since IS NOT NULL
                               UNION ALL SELECT 'default ' || host FROM host_policy
                               UNION ALL SELECT 'default ' || host || ' ' || name FROM shared_group
                               UNION ALL SELECT 'access ' || id || ' ' || created_at FROM pubsub_node WHERE version > 1";
/// The subjects of the groups that others see. A group of 0.6.0 has its name as its id.
const VIEWER_SUBJECTS: &str = "SELECT 'viewers ' || host || ' ' || name FROM group_viewer";
/// The subjects of the pubsub affiliations, and of the subscriptions that need approval.
const NODE_SUBJECTS: &str = r#"SELECT 'node ' || n.id || ' ' || n.created_at || ' '
    || coalesce(a.id || ' ' || a.created_at, m.jid) FROM (SELECT node, jid FROM pubsub_affiliation
        UNION SELECT node, substr(jid, 1, instr(jid || '/', '/') - 1) FROM pubsub_subscription
        WHERE node IN (SELECT id FROM pubsub_node WHERE instr(CAST(config AS TEXT), '"access_model":"authorize"'))) m
    JOIN pubsub_node n ON n.id = m.node LEFT JOIN account a
    ON a.host = substr(m.jid, instr(m.jid, '@') + 1) AND a.localpart = substr(m.jid, 1, instr(m.jid, '@') - 1)"#;
/// The subjects of the affiliations in the room `$1` that was created at `$2`.
const MEMBER_SUBJECTS: &str = "SELECT 'member ' || r.id || ' ' || r.created_at || ' '
    || coalesce(a.id || ' ' || a.created_at, m.jid) FROM room r JOIN room_affiliation m ON m.room = r.id LEFT JOIN account a
    ON a.host = substr(m.jid, instr(m.jid, '@') + 1) AND a.localpart = substr(m.jid, 1, instr(m.jid, '@') - 1)
    WHERE r.id = $1 AND r.created_at = $2";
/// Stands in for a table that 0.6.0 lacks.
const NO_LOGOUTS: &str = "CREATE TEMP VIEW client_logout (id, account, keys_fingerprint, logged_out_at, refuses_password)
                          AS SELECT '', 0, 0, 0, 0";
/// Stands in for the table that 0.6.0 lacks, in which a removed account's files are marked.
const NO_REVOCATIONS: &str = "CREATE TEMP VIEW revocation (subject, at) AS SELECT '', 0";
/// Stands in for a column that 0.6.0 lacks.
const NO_GROUP_IDS: &str =
    "CREATE TEMP VIEW shared_group AS SELECT *, NULL AS permanent_id FROM main.shared_group";
const READ_ONLY: Error = Error::Impossible("the database is open only for reading");

/// What a replaced database knows.
#[derive(Debug, Default)]
pub struct Replaced {
    /// Its [id](identity), or an empty text.
    pub id: String,
    pub revocations: Vec<Revocation>,
    /// Whether these are all that it has seen since the backup.
    pub is_complete: bool,
}

/// Reads the revocations of `database`. Version 0.6.0 recorded none, so for a backup that is as old, they also include all
/// differences between the two, with the time `now`. This blocks the thread.
///
/// # Errors
/// If one of the files cannot be read.
pub async fn read_replaced(
    database: &Path,
    backup: &Path,
    now: Timestamp,
) -> Result<Replaced, Error> {
    let (database, backup) = (File::open(database)?, File::open(backup)?);
    let mut replaced = Replaced::default();
    for key in identity::KEYS.into_iter().rev() {
        if let Some(value) = meta(&database, key).await? {
            replaced.id = identity::id_in(&value);
        }
    }

    let mut times = BTreeMap::new();
    if database.has_revocations().await? {
        times.extend(database.revocation_times(None).await?);
    }
    replaced.is_complete = backup.has_revocations().await?;
    if !replaced.is_complete && database.continues(&backup).await? {
        for subject in database.subjects_since(&backup).await? {
            let before = backup.revocation_access(&subject).await?;
            if before != database.revocation_access(&subject).await? {
                times.entry(subject).or_insert(now);
            }
        }
        replaced.is_complete = true;
    }

    for (subject, at) in times {
        if let Some(access) = database.revocation_access(&subject).await? {
            replaced.revocations.push(Revocation {
                subject,
                at,
                access,
            });
        }
    }
    Ok(replaced)
}

/// An SQLite file of any schema that is open for reading.
struct File(Mutex<Connection>);

impl File {
    fn open(path: &Path) -> Result<File, Error> {
        let connection = open_to_read(path)?;
        if connection.prepare("SELECT 1 FROM client_logout").is_err() {
            for sql in [NO_LOGOUTS, NO_GROUP_IDS] {
                connection.execute_batch(sql).map_err(error)?;
            }
        }
        if connection.prepare("SELECT 1 FROM revocation").is_err() {
            connection.execute_batch(NO_REVOCATIONS).map_err(error)?;
        }
        Ok(File(Mutex::new(connection)))
    }

    async fn texts(&self, sql: &'static str) -> Result<Vec<String>, Error> {
        self.select(statement!(sql)).await?.all(|row| row.get(0))
    }

    /// The subjects that can have changed since a backup. The members of a destroyed room are left out, as by the triggers.
    async fn subjects_since(&self, backup: &File) -> Result<BTreeSet<String>, Error> {
        let mut all = BTreeSet::from(
            [HOOKS_KEY, COMPONENTS_KEY, HOSTS_VERSION_KEY].map(|key| format!("list {key}")),
        );
        all.extend(backup.texts(SUBJECTS).await?);
        all.extend(self.texts(LATER_SUBJECTS).await?);
        let has_viewers = "SELECT name FROM sqlite_schema WHERE name = 'group_viewer'";
        if !backup.texts(has_viewers).await?.is_empty() {
            all.extend(backup.texts(VIEWER_SUBJECTS).await?);
        }
        let has_policies = "SELECT name FROM sqlite_schema WHERE name = 'host_policy'";
        if !backup.texts(has_policies).await?.is_empty() {
            all.extend(self.texts(POLICY_SUBJECTS).await?);
        }
        for file in [backup, self] {
            all.extend(file.texts(NODE_SUBJECTS).await?);
        }

        let rooms = self
            .select(statement!("SELECT id, created_at FROM room"))
            .await?;
        let rooms: Vec<(i64, i64)> = rooms.all(|row| Ok((row.get(0)?, row.get(1)?)))?;
        for (id, created_at) in rooms {
            for file in [backup, self] {
                let rows = file
                    .select(statement!(MEMBER_SUBJECTS, id, created_at))
                    .await?;
                all.extend(rows.all(|row| row.get::<String>(0))?);
            }
        }
        Ok(all)
    }

    async fn has_revocations(&self) -> Result<bool, Error> {
        let sql = "SELECT name FROM sqlite_schema WHERE name = 'revocation'";
        Ok(!self.texts(sql).await?.is_empty())
    }

    /// Whether this is a later state of the backup's database. Otherwise, for example after the restore of an older backup, the
    /// accounts that it lacks were never removed. Administrators' changes are audited, and those of users follow a login.
    async fn continues(&self, backup: &File) -> Result<bool, Error> {
        let newest = "SELECT id FROM audit_entry ORDER BY id DESC LIMIT 1";
        let Some(entry) = backup.texts(newest).await?.pop() else {
            return Ok(false);
        };
        let query = statement!("SELECT 1 FROM audit_entry WHERE id = $1", entry);
        let has_entry = !self.select(query).await?.is_empty();

        // If the account that logged in last has been removed since, the audit log has grown instead.
        let has_grown = self.texts(newest).await?.pop() > Some(entry);
        let is_later = has_grown || self.last_login().await? >= backup.last_login().await?;
        let is_unfinished = meta(self, crate::copy::UNFINISHED_KEY).await?.is_some();
        Ok(has_entry && is_later && !is_unfinished)
    }

    async fn last_login(&self) -> Result<Option<i64>, Error> {
        let query = statement!("SELECT coalesce(max(last_login), 0) FROM account");
        self.select(query).await?.first(|row| row.get(0))
    }
}

#[async_trait]
impl Sql for File {
    fn dialect(&self) -> Dialect {
        Dialect::Sqlite
    }

    async fn select_as(&self, _: Workload, statement: Statement) -> Result<Rows, Error> {
        let connection = self.0.lock().await;
        fetch(&connection, statement)
    }

    async fn execute(&self, _: Statement) -> Result<u64, Error> {
        Err(READ_ONLY)
    }

    async fn execute_returning(&self, _: Statement) -> Result<Rows, Error> {
        Err(READ_ONLY)
    }

    async fn transact(&self, _: Transaction) -> Result<u64, Error> {
        Err(READ_ONLY)
    }
}
