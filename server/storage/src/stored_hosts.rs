//! Hosts that were added by command instead of in the configuration file, and the queries for erasing a host.

use async_trait::async_trait;

use crate::revocations::record_host_erasure;
use crate::sql::{Row, Sql, Transaction, Workload, statement};
use crate::{Cause, Error, owners};

/// The entry in `meta` with the version of the list.
pub const HOSTS_VERSION_KEY: &str = "hosts_version";
/// The most entries in a host's `blocklist` or `allowlist`. The configuration refuses more, so a restore must not store more.
pub const HOST_LIST_ENTRIES_MAX: usize = 1_000;

/// The start of the entry in `meta` with a host's paused administrators, one per line. The host's name follows. They are not in
/// its options, because 0.6.0 refuses unknown keys there.
const PAUSED_ADMINS_PREFIX: &str = "paused_admins/";

/// Whether a stored host is to be served.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StoredHostState {
    Served = 0,
    /// Its data is kept.
    Removed = 1,
    /// Part of its data may be gone.
    Erasing = 2,
}

impl StoredHostState {
    /// An unknown number counts as `Removed`, which neither serves nor deletes anything.
    fn of(number: i64) -> Self {
        match number {
            0 => Self::Served,
            2 => Self::Erasing,
            _ => Self::Removed,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredHost {
    pub name: String,
    pub state: StoredHostState,
    /// A JSON object.
    pub options: String,
    /// Those of its `admins` whom the configuration file left out while it defined the host. They have no rights.
    pub paused_admins: Vec<String>,
}

/// All stored hosts.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StoredHostList {
    /// An opaque value that each change replaces; empty before the first. The hosts are at least as new as this version.
    pub version: Vec<u8>,
    /// In the order of their names.
    pub hosts: Vec<StoredHost>,
}

#[async_trait]
pub trait StoredHosts: Sql {
    /// The first `limit` hosts.
    async fn host_list(&self, limit: u32) -> Result<StoredHostList, Error> {
        let version = statement!("SELECT value FROM meta WHERE key = $1", HOSTS_VERSION_KEY);
        let version: Option<Vec<u8>> = self.select(version).await?.first(|row| row.get(0))?;
        let sql = "SELECT name, state, options FROM stored_host ORDER BY name LIMIT $1";
        let mut hosts = self.select(statement!(sql, limit)).await?.all(read_host)?;

        if !hosts.is_empty() {
            let sql = "SELECT key, value FROM meta WHERE key > $1 AND key < 'paused_admins0'";
            let rows = self.select(statement!(sql, PAUSED_ADMINS_PREFIX)).await?;
            let paused: Vec<(String, Vec<u8>)> = rows.all(|row| Ok((row.get(0)?, row.get(1)?)))?;
            for (key, lines) in paused {
                let name = key.strip_prefix(PAUSED_ADMINS_PREFIX);
                let host = hosts
                    .iter_mut()
                    .find(|host| name == Some(host.name.as_str()));
                if let Some(host) = host.filter(|host| host.state != StoredHostState::Erasing) {
                    let lines = String::from_utf8_lossy(&lines);
                    host.paused_admins = lines.lines().map(str::to_owned).collect();
                }
            }
        }
        Ok(StoredHostList {
            version: version.unwrap_or_default(),
            hosts,
        })
    }

    /// The first `limit` hosts that have accounts, whether or not they are served, in the order of their names.
    async fn hosts_with_accounts(&self, limit: u32) -> Result<Vec<String>, Error> {
        let sql = "SELECT host FROM host_size WHERE accounts > 0 ORDER BY host LIMIT $1";
        let rows = self.select(statement!(sql, limit)).await?;
        rows.all(|row| row.get(0))
    }

    /// Stores the empty version if there is none. A revocation records only updates of the version, so it would miss the first.
    async fn host_list_init(&self) -> Result<(), Error> {
        let sql = "INSERT INTO meta (key, value) VALUES ($1, $2) ON CONFLICT DO NOTHING";
        let insert = statement!(sql, HOSTS_VERSION_KEY, Vec::<u8>::new());
        self.execute(insert).await.map(drop)
    }

    /// Replaces a host's state and options, or deletes its row, and changes the list's version from the first of `versions` to
    /// the second. Returns false, and changes nothing, if the list has another version.
    async fn host_put(
        &self,
        name: &str,
        row: Option<(StoredHostState, &str)>,
        versions: (&[u8], &[u8]),
    ) -> Result<bool, Error>;

    /// Replaces a host's paused administrators, and the list's version, so that all members read the list again.
    async fn host_pause_admins(
        &self,
        host: &str,
        admins: &[String],
        version: &[u8],
    ) -> Result<(), Error> {
        let key = format!("{PAUSED_ADMINS_PREFIX}{host}");
        let record = if admins.is_empty() {
            statement!("DELETE FROM meta WHERE key = $1", key.as_str())
        } else {
            let sql = "INSERT INTO meta (key, value) VALUES ($1, $2) ON CONFLICT (key) DO UPDATE SET value = excluded.value";
            statement!(sql, key.as_str(), admins.join("\n").into_bytes())
        };
        let sql = "UPDATE meta SET value = $1 WHERE key = $2";
        let announce = statement!(sql, version.to_vec(), HOSTS_VERSION_KEY);
        let transaction = Transaction::of([announce, record]);
        self.transact(transaction).await.map(drop)
    }

    /// Records that the erasure of a host has begun, so that it is repeated after a restore. One that is only resumed keeps its
    /// time, because a later time would also cover a host of this name that a later backup has.
    async fn host_record_erasure(&self, host: &str, is_new: bool) -> Result<(), Error> {
        let record = record_host_erasure(self.dialect(), host, is_new);
        self.execute(record).await.map(drop)
    }

    /// Domains directly below a host that have rooms or pubsub nodes, at most `limit`. This reads both tables in full.
    async fn host_services(&self, host: &str, limit: u32) -> Result<Vec<String>, Error> {
        let find = self.dialect().find();
        // Services with an `@` are the PEP services of accounts.
        let is_below =
            format!("{find}(service, '@') = 0 AND substr(service, {find}(service, '.') + 1) = $1");
        let sql = format!(
            "SELECT service FROM room WHERE {is_below} AND service <> $1
             UNION SELECT service FROM pubsub_node WHERE {is_below} AND service <> $1 LIMIT $2"
        );
        let query = statement!(sql, host, limit);
        let rows = self.select_as(Workload::FullScan, query).await?;
        rows.all(|row| row.get(0))
    }

    /// Deletes a host's rows that do not go with its accounts, rooms and nodes, as the tables declare them, and its counter if that
    /// is 0. It deletes at most `limit` rows of each kind, and returns their number.
    async fn host_erase_step(&self, host: &str, limit: u32, _cause: Cause) -> Result<u64, Error> {
        let mut texts = owners::on_host_erasure("$1", "$2", self.dialect().find());
        // Triggers derive this table from the accounts, so it is not among the declared ones.
        let counter = "DELETE FROM host_size WHERE host IN (SELECT host FROM host_size WHERE host = $1 AND accounts = 0 LIMIT $2)";
        texts.push(counter.to_owned());
        let kept = "SELECT id FROM upload WHERE host = $1 AND former_owner IS NOT NULL LIMIT $2";
        texts.push(format!("{} id IN ({kept})", crate::uploads::END_KEPT));
        let transaction =
            Transaction::of(texts.into_iter().map(|sql| statement!(sql, host, limit)));
        self.transact(transaction.for_maintenance()).await
    }

    /// Deletes the room and pubsub affiliations and the pubsub subscriptions of a domain and of all its addresses, except bans.
    /// This scans their tables, so it is not part of each step of an erasure.
    async fn host_revoke(&self, host: &str) -> Result<(), Error> {
        let find = self.dialect().find();
        let bare = format!("substr(jid, 1, {find}(jid || '/', '/') - 1)");
        let is_of_host = format!("substr({bare}, {find}({bare}, '@') + 1) = $1");
        let texts = [
            format!("DELETE FROM room_affiliation WHERE {is_of_host} AND affiliation <> 'outcast'"),
            format!("DELETE FROM pubsub_affiliation WHERE {is_of_host} AND state <> 'outcast'"),
            format!("DELETE FROM pubsub_subscription WHERE {is_of_host}"),
        ];
        for sql in texts {
            let transaction = Transaction::of([statement!(sql, host)]);
            self.transact(transaction.for_maintenance()).await?;
        }
        Ok(())
    }
}

fn read_host(row: &Row) -> Result<StoredHost, Error> {
    Ok(StoredHost {
        name: row.get(0)?,
        state: StoredHostState::of(row.get(1)?),
        options: row.get(2)?,
        paused_admins: Vec::new(),
    })
}
