//! Hosts that were added by command instead of in the configuration file, and the queries for erasing a host.

use async_trait::async_trait;

use crate::{Error, owners};

/// The entry in `meta` with the version of the list.
pub const HOSTS_VERSION_KEY: &str = "hosts_version";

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
    pub(crate) fn of(number: i64) -> Self {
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
pub trait StoredHosts {
    /// The first `limit` hosts.
    async fn host_list(&self, limit: u32) -> Result<StoredHostList, Error>;

    /// Replaces a host's state and options, or deletes its row, and changes the list's version from the first of `versions` to
    /// the second. Returns false, and changes nothing, if the list has another version.
    async fn host_put(
        &self,
        name: &str,
        row: Option<(StoredHostState, &str)>,
        versions: (&[u8], &[u8]),
    ) -> Result<bool, Error>;

    /// Domains directly below a host that have rooms or pubsub nodes, at most `limit`. This reads both tables in full.
    async fn host_services(&self, host: &str, limit: u32) -> Result<Vec<String>, Error>;

    /// Deletes a host's rows that do not go with its accounts, rooms and nodes, as the tables declare them, and its counter if that
    /// is 0. It deletes at most `limit` rows of each kind, and returns their number.
    async fn host_erase_step(&self, host: &str, limit: u32) -> Result<u64, Error>;

    /// Deletes the room and pubsub affiliations and the pubsub subscriptions of a domain and of all its addresses, except bans.
    async fn host_revoke(&self, host: &str) -> Result<(), Error>;
}

/// The statements of [`StoredHosts::host_revoke`]. They scan their tables, so they are not part of each step of an erasure.
pub(crate) fn revoke_statements(host: &str, find: &str) -> [String; 3] {
    let bare = format!("substr(jid, 1, {find}(jid || '/', '/') - 1)");
    let is_of_host = format!("substr({bare}, {find}({bare}, '@') + 1) = {host}");
    [
        format!("DELETE FROM room_affiliation WHERE {is_of_host} AND affiliation <> 'outcast'"),
        format!("DELETE FROM pubsub_affiliation WHERE {is_of_host} AND state <> 'outcast'"),
        format!("DELETE FROM pubsub_subscription WHERE {is_of_host}"),
    ]
}

/// The statements of [`StoredHosts::host_erase_step`]. `host` and `limit` are the engine's placeholders, and `find` names its SQL
/// function that locates a substring.
pub(crate) fn erase_statements(host: &str, limit: &str, find: &str) -> Vec<String> {
    let mut statements = owners::on_host_erasure(host, limit, find);
    // Triggers derive this table from the accounts, so it is not among the declared ones.
    statements.push(format!(
        "DELETE FROM host_size WHERE host IN (SELECT host FROM host_size WHERE host = {host} AND accounts = 0 LIMIT {limit})"
    ));
    statements
}

/// The query of [`StoredHosts::host_services`], with the arguments of [`erase_statements`]. Services with an `@` are the PEP
/// services of accounts.
pub(crate) fn services_query(host: &str, limit: &str, find: &str) -> String {
    let is_below =
        format!("{find}(service, '@') = 0 AND substr(service, {find}(service, '.') + 1) = {host}");
    format!(
        "SELECT service FROM room WHERE {is_below} AND service <> {host}
         UNION SELECT service FROM pubsub_node WHERE {is_below} AND service <> {host} LIMIT {limit}"
    )
}
