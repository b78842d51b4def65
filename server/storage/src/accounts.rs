//! Accounts and their SCRAM keys (RFC 5802, RFC 7677), last activity (XEP-0012).

use std::collections::{HashMap, HashSet};

use async_trait::async_trait;

use crate::account_status::IS_IN_USE;
use crate::sql::{Sql, statement};
use crate::{
    AccountFilter, AccountId, AccountOrigin, AccountStatus, ArchivePreferences, BlockList, Cause,
    DebtTotals, Error, HookEvent, MissingKeyCount, StatusUpdate, Timestamp, Watermark,
};

/// The text of [`Error::Full`] if a host has its maximum number of accounts.
pub const HOST_ACCOUNTS: &str = "accounts of the host";

/// Keys of one SCRAM mechanism (RFC 5802 §3). The password itself is never stored.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct ScramKeys {
    pub salt: Vec<u8>,
    pub iterations: u32,
    pub stored_key: Vec<u8>,
    pub server_key: Vec<u8>,
}

/// An account's SCRAM keys for each hash function. If all are `None`, the account has no password.
#[derive(Debug, Clone, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Credentials {
    pub sha1: Option<ScramKeys>,
    pub sha256: Option<ScramKeys>,
    pub sha512: Option<ScramKeys>,
}

impl Credentials {
    /// Replaces the keys with random ones, which no password matches. No client can tell them from those of an unknown password, and
    /// they cost no hashing. The hashes stay, because a host withholds the mechanisms for which an account has no keys.
    #[must_use]
    pub fn unusable(mut self) -> Credentials {
        let all = [&mut self.sha1, &mut self.sha256, &mut self.sha512];
        for keys in all.into_iter().flatten() {
            aws_lc_rs::rand::fill(&mut keys.stored_key).expect("the system has randomness");
            keys.server_key.clone_from(&keys.stored_key);
        }
        self
    }

    /// Whether these keys come from [`Credentials::unusable`]. The two keys of a password are never equal.
    pub fn is_unusable(&self) -> bool {
        let mut all = [&self.sha1, &self.sha256, &self.sha512]
            .into_iter()
            .flatten();
        all.any(|keys| keys.stored_key == keys.server_key)
    }
}

/// Everything a session's start needs from the account, read in one statement.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LoginRecord {
    pub id: AccountId,
    pub disabled: bool,
    pub credentials: Credentials,
    pub device_passwords: Vec<crate::DevicePassword>,
    /// The version of the newest roster change, or 0 if the roster has never changed.
    pub roster_version: i64,
    /// `None` if the user has never set any. The host's default then applies.
    pub archive_preferences: Option<ArchivePreferences>,
    pub block_list: BlockList,
    /// The privacy lists (XEP-0016) as the server has encoded them, if there are any.
    pub privacy_lists: Option<String>,
    /// The last watermark that was stored separately. Each archive row also records one, so after a crash the newest row may have
    /// a higher watermark. Reading that row would cost more than all other fields, so only `archive_watermark` does it.
    pub watermark: Watermark,
    /// Pending inbound subscription requests.
    pub pending_requests: u32,
    /// Whether any device is registered for push notifications.
    pub has_push: bool,
    /// Whether its private XML (XEP-0049) has settings for single conversations, such as muted rooms.
    pub has_conversation_states: bool,
    /// The display name that an administrator or a source has assigned to it.
    pub assigned_name: Option<String>,
    pub last_activity: Option<LastActivity>,
    pub status: AccountStatus,
}

/// When the last session ended, and the status text of its unavailable presence (XEP-0012 §4).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LastActivity {
    pub at: Timestamp,
    pub status: String,
}

/// An account as the console shows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AccountSummary {
    pub id: AccountId,
    pub host: String,
    pub localpart: String,
    pub disabled: bool,
    pub created_at: Timestamp,
    pub last_activity: Option<LastActivity>,
    pub status: AccountStatus,
}

/// Storage of accounts. If a method takes `events` and makes its change, it queues them for hooks in the same transaction.
#[async_trait]
pub trait Accounts: Sql {
    /// Creates an account. Returns `Conflict` if it exists.
    async fn account_create(
        &self,
        host: &str,
        localpart: &str,
        credentials: &Credentials,
        now: Timestamp,
        events: &[HookEvent],
    ) -> Result<AccountId, Error> {
        let origin = AccountOrigin::default();
        self.account_create_within((host, localpart), credentials, &origin, now, None, events)
            .await
    }

    /// Creates an account with the given origin. `name` is its host and its localpart. Returns `Full` if the host already has
    /// `accounts_max` accounts.
    async fn account_create_within(
        &self,
        name: (&str, &str),
        credentials: &Credentials,
        origin: &AccountOrigin,
        now: Timestamp,
        accounts_max: Option<u32>,
        events: &[HookEvent],
    ) -> Result<AccountId, Error>;

    /// Reads the data needed to start a session, in one statement. Also returns disabled accounts.
    async fn account_login(
        &self,
        host: &str,
        localpart: &str,
    ) -> Result<Option<LoginRecord>, Error>;

    /// [`Accounts::account_login`] for several accounts, in the order of `localparts`. On PostgreSQL, it is one statement.
    async fn account_logins(
        &self,
        host: &str,
        localparts: &[String],
    ) -> Result<Vec<Option<LoginRecord>>, Error>;

    /// Those of these localparts that have an account on the host.
    async fn account_existing(
        &self,
        host: &str,
        localparts: &[String],
    ) -> Result<Vec<String>, Error> {
        let is_listed = self.dialect().is_among("$2");
        let sql =
            format!("SELECT localpart FROM account WHERE host = $1 AND localpart {is_listed}");
        let rows = self.select(statement!(sql, host, localparts)).await?;
        rows.all(|row| row.get(0))
    }

    /// Those of these bare JIDs whose account on the host is *in use*: it has logged in, or was imported from another server.
    async fn account_in_use(&self, host: &str, jids: &[&str]) -> Result<HashSet<String>, Error> {
        let is_listed = self.dialect().is_among("$2");
        let sql = format!(
            "SELECT localpart || '@' || host FROM account a WHERE host = $1 AND localpart {is_listed} AND ({IS_IN_USE})"
        );
        let names = jids.iter().filter_map(|jid| jid.split_once('@'));
        let localparts = Vec::from_iter(names.map(|(localpart, _)| localpart.to_owned()));
        let rows = self
            .select(statement!(sql, host, localparts.as_slice()))
            .await?;
        let found: Vec<String> = rows.all(|row| row.get(0))?;
        Ok(HashSet::from_iter(found))
    }

    /// Totals that are at least as high as these accounts' delivery debts, read together. An account with
    /// [`DEBT_SCAN_ROWS_MAX`](crate::DEBT_SCAN_ROWS_MAX) rows or more after its watermark is left out.
    async fn account_debt_bounds(
        &self,
        owners: &[AccountId],
    ) -> Result<HashMap<AccountId, DebtTotals>, Error>;

    /// Like `account_login`, but finds the account by its id.
    async fn account_by_id(&self, id: AccountId) -> Result<Option<LoginRecord>, Error>;

    /// Reads only the id, for delivery to an offline account.
    async fn account_id(&self, host: &str, localpart: &str) -> Result<Option<AccountId>, Error>;

    /// Replaces all keys for a password change, deletes the device passwords, and records the account as a local one. Returns
    /// false if there is no such account.
    async fn account_set_keys(
        &self,
        id: AccountId,
        credentials: &Credentials,
        events: &[HookEvent],
    ) -> Result<bool, Error>;

    /// Disables or enables an account. Returns false if there is no such account.
    async fn account_set_disabled(
        &self,
        id: AccountId,
        disabled: bool,
        events: &[HookEvent],
    ) -> Result<bool, Error>;

    /// Changes an account's status. Returns false if there is no such account, or if the update's condition does not hold.
    async fn account_update(
        &self,
        id: AccountId,
        update: &StatusUpdate,
        events: &[HookEvent],
    ) -> Result<bool, Error>;

    /// Records a login of each account. On PostgreSQL, it is one statement unless some of them are locked or gone.
    async fn account_set_last_logins(&self, ids: &[AccountId], at: Timestamp) -> Result<(), Error> {
        let update = StatusUpdate::LastLogin(at);
        for id in ids {
            self.account_update(*id, &update, &[]).await?;
        }
        Ok(())
    }

    /// Removes the account with its roster, archive, debts, preferences, PEP nodes and saved sessions. Returns false if it does not
    /// exist. The archive is deleted last, in steps; [`crate::Maintenance::sweep`] finishes an interrupted deletion.
    async fn account_remove(
        &self,
        id: AccountId,
        events: &[HookEvent],
        cause: Cause,
    ) -> Result<bool, Error>;

    /// Lists at most `limit` accounts of a host in localpart order, starting after `after`. With `search`, the localpart must
    /// contain that text.
    async fn account_list(
        &self,
        host: &str,
        after: Option<&str>,
        search: Option<&str>,
        limit: u32,
    ) -> Result<Vec<AccountSummary>, Error> {
        let filter = AccountFilter {
            search: search.map(str::to_owned),
            ..AccountFilter::default()
        };
        self.account_select(host, after, &filter, limit).await
    }

    /// Like `account_list`, with any filter.
    async fn account_select(
        &self,
        host: &str,
        after: Option<&str>,
        filter: &AccountFilter,
        limit: u32,
    ) -> Result<Vec<AccountSummary>, Error>;

    async fn account_show(
        &self,
        host: &str,
        localpart: &str,
    ) -> Result<Option<AccountSummary>, Error>;

    /// The number of accounts of a host. It is read from a counter.
    async fn account_count(&self, host: &str) -> Result<u64, Error>;

    /// Counts the enabled accounts that lack SCRAM keys, for each host and each set of missing hashes. This reads only counters.
    async fn missing_key_counts(&self) -> Result<Vec<MissingKeyCount>, Error>;

    /// Writes when the account's last session ended and its status text.
    async fn account_set_last_activity(
        &self,
        id: AccountId,
        last: &LastActivity,
    ) -> Result<(), Error>;
}
