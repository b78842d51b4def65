//! Hosts that were added by command instead of in the configuration file, and the queries for erasing a host.

use async_trait::async_trait;

use crate::Error;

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

    /// Deletes a host's invitations, groups, strangers, reports and transfers, its counter if that is 0, the reserved names of
    /// its removed accounts and destroyed rooms, and the pending notifications of its deleted nodes, at most `limit` of each.
    /// Returns the number of deleted rows.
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
pub(crate) fn erase_statements(host: &str, limit: &str, find: &str) -> [String; 14] {
    let parent = |domain: &str| format!("substr({domain}, {find}({domain}, '.') + 1)");
    let (of_service, of_key) = (
        parent("service"),
        parent(&format!("substr(key, {find}(key, '@') + 1)")),
    );
    [
        format!(
            "DELETE FROM invitation WHERE id IN (SELECT id FROM invitation WHERE host = {host} LIMIT {limit})"
        ),
        format!(
            "DELETE FROM shared_group WHERE (host, name) IN (SELECT host, name FROM shared_group WHERE host = {host} LIMIT {limit})"
        ),
        format!(
            "DELETE FROM group_viewer WHERE (host, name, viewer) IN
             (SELECT host, name, viewer FROM group_viewer WHERE host = {host} LIMIT {limit})"
        ),
        format!("DELETE FROM host_policy WHERE host IN (SELECT host FROM host_policy WHERE host = {host} LIMIT {limit})"),
        format!(
            "DELETE FROM group_member WHERE (host, name, localpart) IN
             (SELECT host, name, localpart FROM group_member WHERE host = {host} LIMIT {limit})"
        ),
        format!(
            "DELETE FROM stranger WHERE (account, jid) IN (SELECT account, jid FROM stranger WHERE host = {host} LIMIT {limit})"
        ),
        format!(
            "DELETE FROM abuse_report WHERE id IN (SELECT id FROM abuse_report WHERE host = {host} LIMIT {limit})"
        ),
        format!(
            "DELETE FROM transfer WHERE id IN (SELECT id FROM transfer WHERE host = {host} LIMIT {limit})"
        ),
        format!(
            "DELETE FROM transfer_usage WHERE (month, name) IN
             (SELECT month, name FROM transfer_usage WHERE host = {host} LIMIT {limit})"
        ),
        format!(
            "DELETE FROM room_gone WHERE (service, name) IN
             (SELECT service, name FROM room_gone WHERE {of_service} = {host} LIMIT {limit})"
        ),
        format!(
            "DELETE FROM meta WHERE key IN (SELECT key FROM meta
             WHERE key > 'room_destroyed_by/' AND key < 'room_destroyed_by0' AND {of_key} = {host} LIMIT {limit})"
        ),
        format!(
            "DELETE FROM meta WHERE key IN (SELECT key FROM meta
             WHERE key > ('name/' || {host} || '/') AND key < ('name/' || {host} || '0') LIMIT {limit})"
        ),
        format!(
            "DELETE FROM host_size WHERE host IN (SELECT host FROM host_size WHERE host = {host} AND accounts = 0 LIMIT {limit})"
        ),
        // The service of a deleted node has the node's number appended.
        format!(
            "DELETE FROM pubsub_event WHERE (node, seq) IN (SELECT e.node, e.seq FROM pubsub_gone g
             JOIN pubsub_node n ON n.id = g.node JOIN pubsub_event e ON e.node = g.node
             WHERE {find}(service, '@') = 0 AND {of_service} = {host} || '/' || n.id LIMIT {limit})"
        ),
    ]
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
