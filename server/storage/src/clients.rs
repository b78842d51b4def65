//! The clients that log in to an account with SASL2 (XEP-0388), the state of their tokens (XEP-0484), and the other
//! credentials of devices.

use async_trait::async_trait;

use crate::codec::encode_credentials;
use crate::sql::{Dialect, Row, Sql, Transaction, Workload, statement};
use crate::{
    AccountId, Cause, Credentials, DevicePassword, Error, Logout, MissingKeys, Timestamp,
    device_passwords,
};

/// One installation of a client. Texts that are not known are empty.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientRecord {
    /// Unique within the account.
    pub id: String,
    pub software: String,
    pub device: String,
    /// The resource that it bound last.
    pub resource: String,
    /// Also distinguishes this record from a revoked one with the same id.
    pub first_seen: Timestamp,
    pub last_seen: Timestamp,
    /// Identifies the password under which the tokens were issued.
    pub keys_fingerprint: i64,
    /// When the newest token expires. The token itself is derived from this time and a secret.
    pub token_expiry: Option<Timestamp>,
    /// When the previous token expires. That token stays valid until the newest one is used.
    pub previous_expiry: Option<Timestamp>,
    /// A few bits of a keyed hash of the source's password with which it last logged in.
    pub password_tag: Option<i64>,
}

impl ClientRecord {
    /// The expiry with which a token was issued. A new password in an account source negates the stored one. The token has then
    /// expired for every version, but can still be derived, so that its holder learns of a later logout.
    pub fn issued_expiry(stored: Timestamp) -> Timestamp {
        Timestamp(stored.0.saturating_abs())
    }
}

/// How many logouts are remembered for one account.
const LOGOUTS_MAX: u32 = 100;

/// A client that was logged out on purpose, or whose account was erased.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientLogout {
    pub account: AccountId,
    /// Its last record. Only the password tag, and the fields from which its tokens are derived, are stored.
    pub client: ClientRecord,
    pub at: Timestamp,
    /// Whether the password with which it had logged in is refused for it.
    pub refuses_password: bool,
}

pub(crate) async fn refusing_logouts<S: Sql + ?Sized>(
    sql: &S,
    id: AccountId,
    limit: u32,
) -> Result<Vec<Logout>, Error> {
    let text = "SELECT id, keys_fingerprint, logged_out_at FROM client_logout
                WHERE account = $1 AND refuses_password = 1 AND id NOT IN (SELECT id FROM client WHERE account = $1)
                ORDER BY logged_out_at DESC LIMIT $2";
    let rows = sql.select(statement!(text, id, limit)).await?;
    rows.all(|row| {
        Ok(Logout {
            client: row.get(0)?,
            keys_fingerprint: row.get(1)?,
            at: row.get(2)?,
        })
    })
}

#[async_trait]
pub trait Clients: Sql {
    async fn client_get(
        &self,
        account: AccountId,
        id: &str,
    ) -> Result<Option<ClientRecord>, Error> {
        let sql = format!("{SELECT} WHERE account = $1 AND id = $2");
        let rows = self.select(statement!(sql, account, id)).await?;
        rows.first(read_client)
    }

    /// All clients of an account, the most recently seen first.
    async fn client_list(&self, account: AccountId) -> Result<Vec<ClientRecord>, Error> {
        let sql = format!("{SELECT} WHERE account = $1 ORDER BY last_seen DESC, id");
        let rows = self.select(statement!(sql, account)).await?;
        rows.all(read_client)
    }

    /// Adds a client, or replaces all its fields except the resource. Keeps only `clients_max` of the account's clients: this
    /// one, then those with a push registration, which only their record can end with their login, then the most recently seen.
    async fn client_add(
        &self,
        account: AccountId,
        client: &ClientRecord,
        clients_max: u32,
    ) -> Result<(), Error> {
        let sql = "INSERT INTO client
                   (account, id, software, device, resource, first_seen, last_seen, keys_fingerprint, token_expiry, previous_expiry,
                    password_tag)
                   VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11)
                   ON CONFLICT (account, id) DO UPDATE SET software = $3, device = $4, first_seen = $6, last_seen = $7,
                   keys_fingerprint = $8, token_expiry = $9, previous_expiry = $10, password_tag = $11";
        let insert = statement!(
            sql,
            account,
            client.id,
            client.software,
            client.device,
            client.resource,
            client.first_seen,
            client.last_seen,
            client.keys_fingerprint,
            client.token_expiry,
            client.previous_expiry,
            client.password_tag
        );
        let offset = self.dialect().offset();
        let registered = without_tab(self.dialect(), "p.resource");
        let bound = without_tab(self.dialect(), "c.resource");
        let sql = format!(
            "DELETE FROM client WHERE account = $1 AND id IN
             (SELECT c.id FROM client c WHERE c.account = $1 ORDER BY c.id = $2 DESC,
              EXISTS (SELECT 1 FROM push_registration p WHERE p.account = $1 AND {registered} = {bound}) DESC,
              c.last_seen DESC {offset} $3)"
        );
        let trim = statement!(sql, account, client.id, clients_max);
        self.transact(Transaction::of([insert, trim]))
            .await
            .map(drop)
    }

    /// Updates all fields except the resource. Returns false if there is no client with this `id` and `first_seen`.
    async fn client_update(
        &self,
        account: AccountId,
        client: &ClientRecord,
    ) -> Result<bool, Error> {
        let sql = "UPDATE client SET software = $4, device = $5, last_seen = $6, keys_fingerprint = $7, token_expiry = $8,
                   previous_expiry = $9, password_tag = $10 WHERE account = $1 AND id = $2 AND first_seen = $3";
        let update = statement!(
            sql,
            account,
            client.id,
            client.first_seen,
            client.software,
            client.device,
            client.last_seen,
            client.keys_fingerprint,
            client.token_expiry,
            client.previous_expiry,
            client.password_tag
        );
        Ok(self.execute(update).await? > 0)
    }

    /// Records the resource that a client has bound, and returns its previous resource. `None` if there is no such client.
    async fn client_set_resource(
        &self,
        account: AccountId,
        id: &str,
        resource: &str,
    ) -> Result<Option<String>, Error>;

    /// Deletes a client, and returns its resource.
    async fn client_remove(
        &self,
        account: AccountId,
        id: &str,
        _cause: Cause,
    ) -> Result<Option<String>, Error> {
        let sql = "DELETE FROM client WHERE account = $1 AND id = $2 RETURNING resource";
        let rows = self.execute_returning(statement!(sql, account, id)).await?;
        rows.first(|row| row.get(0))
    }

    /// Remembers a logout instead of an earlier one of that client. If the account then has too many, its oldest other one is
    /// forgotten, and one that refuses a password only if all do.
    async fn client_logout_add(&self, logout: &ClientLogout) -> Result<(), Error> {
        let (account, client) = (logout.account, &logout.client);
        let sql = "INSERT INTO client_logout
                   (id, account, first_seen, keys_fingerprint, token_expiry, previous_expiry, logged_out_at, refuses_password,
                    password_tag)
                   VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9)
                   ON CONFLICT (id) DO UPDATE SET account = $2, first_seen = $3, keys_fingerprint = $4, token_expiry = $5,
                   previous_expiry = $6, logged_out_at = $7, refuses_password = $8, password_tag = $9, name_hash = NULL";
        let insert = statement!(
            sql,
            client.id,
            account,
            client.first_seen,
            client.keys_fingerprint,
            client.token_expiry,
            client.previous_expiry,
            logout.at,
            i16::from(logout.refuses_password),
            client.password_tag
        );
        let offset = self.dialect().offset();
        let sql = format!(
            "DELETE FROM client_logout WHERE id IN
             (SELECT id FROM client_logout WHERE account = $1
              ORDER BY id = $2 DESC, refuses_password DESC, logged_out_at DESC {offset} $3)"
        );
        let trim = statement!(sql, account, client.id, LOGOUTS_MAX);
        self.transact(Transaction::of([insert, trim]))
            .await
            .map(drop)
    }

    /// Prepares logouts for the clients with a token whose records are about to be deleted. They have no effect before
    /// [`Clients::client_logouts_activate`]. Those of the name's earlier holder are deleted, so that only its last one is meant.
    async fn client_logouts_prepare(
        &self,
        account: AccountId,
        name_hash: &str,
        at: Timestamp,
    ) -> Result<(), Error> {
        let sql = "DELETE FROM client_logout WHERE name_hash = $1 AND account <> $2";
        let forget = statement!(sql, name_hash, account);
        let sql = "INSERT INTO client_logout
                   (id, account, first_seen, keys_fingerprint, token_expiry, previous_expiry, logged_out_at, refuses_password,
                    name_hash)
                   SELECT id, account, first_seen, keys_fingerprint, token_expiry, previous_expiry, $2, 0, $3
                   FROM client WHERE account = $1 AND token_expiry IS NOT NULL
                   ON CONFLICT (id) DO UPDATE SET account = excluded.account, first_seen = excluded.first_seen,
                   keys_fingerprint = excluded.keys_fingerprint, token_expiry = excluded.token_expiry,
                   previous_expiry = excluded.previous_expiry, logged_out_at = excluded.logged_out_at, refuses_password = 0,
                   password_tag = NULL, name_hash = excluded.name_hash";
        let insert = statement!(sql, account, at, name_hash);
        self.transact(Transaction::of([forget, insert]))
            .await
            .map(drop)
    }

    /// Makes the prepared logouts take effect: those of `account`, or else of the removed account that last had this name.
    async fn client_logouts_activate(
        &self,
        name_hash: &str,
        account: Option<AccountId>,
        at: Timestamp,
    ) -> Result<(), Error> {
        let sql = "UPDATE client_logout SET name_hash = NULL, logged_out_at = $2
                   WHERE name_hash = $1 AND account = coalesce($3, account)";
        self.execute(statement!(sql, name_hash, at, account))
            .await
            .map(drop)
    }

    /// Deletes at most `limit` logouts from before this time, except those that keep a device out of an existing account. Returns
    /// their number.
    async fn client_logouts_sweep(&self, before: Timestamp, limit: u32) -> Result<u64, Error> {
        let sql = "DELETE FROM client_logout WHERE logged_out_at < $1
                   AND id IN (SELECT id FROM client_logout AS logout WHERE logged_out_at < $1
                   AND (refuses_password = 0 OR NOT EXISTS (SELECT 1 FROM account WHERE account.id = logout.account)) LIMIT $2)";
        self.execute(statement!(sql, before, limit)).await
    }

    /// The last logout of the client with this id. Its account may no longer exist.
    async fn client_logout_get(&self, id: &str) -> Result<Option<ClientLogout>, Error> {
        // The first columns are those of `SELECT`.
        let sql = "SELECT id, '', '', '', first_seen, logged_out_at, keys_fingerprint, token_expiry, previous_expiry,
                   password_tag, account, refuses_password FROM client_logout WHERE id = $1 AND name_hash IS NULL";
        let rows = self.select(statement!(sql, id)).await?;
        rows.first(|row| {
            Ok(ClientLogout {
                account: row.get(10)?,
                client: read_client(row)?,
                at: row.get(5)?,
                refuses_password: row.get(11)?,
            })
        })
    }

    /// An account's logouts that refuse a saved password, newest first. Clients that have logged in again are left out.
    async fn client_logouts_refusing(&self, account: AccountId) -> Result<Vec<Logout>, Error> {
        refusing_logouts(self, account, LOGOUTS_MAX).await
    }

    /// At most `limit` accounts after `after`, with their bare JIDs, that have a push registration, and a client with a login
    /// token that was last seen before `before`, or whose token has expired at `now`.
    async fn clients_expired_with_push(
        &self,
        before: Timestamp,
        now: Timestamp,
        after: AccountId,
        limit: u32,
    ) -> Result<Vec<(AccountId, String)>, Error> {
        let sql = "SELECT a.id, a.localpart || '@' || a.host FROM account a WHERE a.id > $2
                   AND a.id IN (SELECT account FROM client WHERE (last_seen < $1 AND token_expiry IS NOT NULL) OR token_expiry < $4)
                   AND EXISTS (SELECT 1 FROM push_registration p WHERE p.account = a.id) ORDER BY a.id LIMIT $3";
        let query = statement!(sql, before, after, limit, now);
        let rows = self.select_as(Workload::Slow, query).await?;
        rows.all(|row| Ok((row.get(0)?, row.get(1)?)))
    }

    /// Deletes at most `limit` clients that were last seen before this time. Returns their number.
    async fn clients_forget(
        &self,
        before: Timestamp,
        limit: u32,
        _cause: Cause,
    ) -> Result<u64, Error> {
        // On PostgreSQL, a client can log in between the subquery and the deletion.
        let recheck = match self.dialect() {
            Dialect::Sqlite => "",
            Dialect::Postgres => "last_seen < $1 AND",
        };
        let sql = format!(
            "DELETE FROM client WHERE {recheck} (account, id) IN
                 (SELECT * FROM (SELECT account, id FROM client WHERE last_seen < $1 LIMIT $2) AS batch)"
        );
        self.execute(statement!(sql, before, limit)).await
    }

    /// Replaces an account's keys after a SCRAM upgrade (XEP-0480). Returns false if they are no longer `old`.
    async fn account_upgrade_keys(
        &self,
        account: AccountId,
        old: &Credentials,
        new: &Credentials,
    ) -> Result<bool, Error> {
        // `missing_keys` has a bit for each hash without keys. An upgrade only adds keys, so it can only clear bits.
        let sql = "UPDATE account SET credentials = $3, missing_keys = missing_keys & $4 WHERE id = $1 AND credentials = $2";
        let update = statement!(
            sql,
            account,
            encode_credentials(old),
            encode_credentials(new),
            MissingKeys::of(new).bits()
        );
        Ok(self.execute(update).await? > 0)
    }

    /// Replaces an account's device passwords. Returns false if they are no longer `old`.
    async fn device_passwords_swap(
        &self,
        account: AccountId,
        old: &[DevicePassword],
        new: &[DevicePassword],
    ) -> Result<bool, Error> {
        let sql =
            "UPDATE account SET device_passwords = $3 WHERE id = $1 AND device_passwords = $2";
        let old = device_passwords::encode(old);
        let new = device_passwords::encode(new);
        Ok(self.execute(statement!(sql, account, old, new)).await? > 0)
    }

    /// The encrypted state of an account's sign-in at its OpenID Connect provider. It is empty if there is none.
    async fn oidc_grant_get(&self, account: AccountId) -> Result<Vec<u8>, Error> {
        let sql = "SELECT oidc_grant FROM account WHERE id = $1";
        let rows = self.select(statement!(sql, account)).await?;
        let grant: Option<Vec<u8>> = rows.first(|row| row.get(0))?;
        Ok(grant.unwrap_or_default())
    }

    /// Replaces that state. Returns false if it is no longer `old`.
    async fn oidc_grant_swap(
        &self,
        account: AccountId,
        old: &[u8],
        new: &[u8],
    ) -> Result<bool, Error> {
        let sql = "UPDATE account SET oidc_grant = $3 WHERE id = $1 AND oidc_grant = $2";
        Ok(self.execute(statement!(sql, account, old, new)).await? > 0)
    }

    /// That state for the first `limit` accounts after `after` that have one, in the order of their ids.
    async fn oidc_grants_after(
        &self,
        after: AccountId,
        limit: u32,
    ) -> Result<Vec<(AccountId, Vec<u8>)>, Error> {
        let sql = "SELECT id, oidc_grant FROM account WHERE id > $1 AND length(oidc_grant) > 0 ORDER BY id LIMIT $2";
        let rows = self.select(statement!(sql, after, limit)).await?;
        rows.all(|row| Ok((row.get(0)?, row.get(1)?)))
    }

    /// The latest expiry of any client's token.
    async fn client_tokens_end(&self) -> Result<Option<Timestamp>, Error> {
        let sql = "SELECT max(token_expiry), max(previous_expiry) FROM client";
        let rows = self.select(statement!(sql)).await?;
        let ends: Option<[Option<Timestamp>; 2]> =
            rows.first(|row| Ok([row.get(0)?, row.get(1)?]))?;
        Ok(ends.into_iter().flatten().flatten().max())
    }

    /// The number of clients with a token that expires after `after`, but not after `until`.
    async fn client_tokens_count(&self, after: Timestamp, until: Timestamp) -> Result<u64, Error> {
        let sql = "SELECT count(*) FROM client
                   WHERE (token_expiry > $1 AND token_expiry <= $2) OR (previous_expiry > $1 AND previous_expiry <= $2)";
        let rows = self.select(statement!(sql, after, until)).await?;
        let count: Option<i64> = rows.first(|row| row.get(0))?;
        Ok(count.unwrap_or(0).cast_unsigned())
    }
}

const SELECT: &str =
    "SELECT id, software, device, resource, first_seen, last_seen, keys_fingerprint, token_expiry,
                      previous_expiry, password_tag FROM client";

/// SQL for the part of a resource that the tabs of a browser share.
fn without_tab(dialect: Dialect, resource: &str) -> String {
    match dialect {
        Dialect::Sqlite => {
            format!("substr({resource}, 1, instr({resource} || '#tab', '#tab') - 1)")
        }
        Dialect::Postgres => format!("split_part({resource}, '#tab', 1)"),
    }
}

fn read_client(row: &Row) -> Result<ClientRecord, Error> {
    Ok(ClientRecord {
        id: row.get(0)?,
        software: row.get(1)?,
        device: row.get(2)?,
        resource: row.get(3)?,
        first_seen: row.get(4)?,
        last_seen: row.get(5)?,
        keys_fingerprint: row.get(6)?,
        token_expiry: row.get(7)?,
        previous_expiry: row.get(8)?,
        password_tag: row.get(9)?,
    })
}
