//! The clients of accounts on SQLite.

use async_trait::async_trait;
use rusqlite::params;

use super::{Sqlite, all, blob, execute, optional};
use crate::codec::encode_credentials;
use crate::{
    AccountId, ClientRecord, Clients, Credentials, DevicePassword, Error, Timestamp,
    device_passwords,
};

macro_rules! select {
    ($rest:literal) => {
        concat!(
            "SELECT id, software, device, resource, first_seen, last_seen, keys_fingerprint, token_expiry, previous_expiry
             FROM client WHERE account = ?1 ",
            $rest
        )
    };
}

fn client(row: &rusqlite::Row<'_>) -> rusqlite::Result<ClientRecord> {
    Ok(ClientRecord {
        id: row.get(0)?,
        software: row.get(1)?,
        device: row.get(2)?,
        resource: row.get(3)?,
        first_seen: Timestamp(row.get(4)?),
        last_seen: Timestamp(row.get(5)?),
        keys_fingerprint: row.get(6)?,
        token_expiry: row.get::<_, Option<i64>>(7)?.map(Timestamp),
        previous_expiry: row.get::<_, Option<i64>>(8)?.map(Timestamp),
    })
}

/// Runs a statement whose parameters are the account and the columns of `select!`.
fn execute_for(
    connection: &rusqlite::Connection,
    sql: &str,
    account: AccountId,
    client: &ClientRecord,
) -> Result<usize, Error> {
    let values = params![
        account.0,
        client.id,
        client.software,
        client.device,
        client.resource,
        client.first_seen.0,
        client.last_seen.0,
        client.keys_fingerprint,
        client.token_expiry.map(|at| at.0),
        client.previous_expiry.map(|at| at.0)
    ];
    execute(connection, sql, values)
}

#[async_trait]
impl Clients for Sqlite {
    async fn client_get(
        &self,
        account: AccountId,
        id: &str,
    ) -> Result<Option<ClientRecord>, Error> {
        let (sql, id) = (select!("AND id = ?2"), id.to_owned());
        self.read(move |c| optional(c, sql, params![account.0, id], client))
            .await
    }

    async fn client_list(&self, account: AccountId) -> Result<Vec<ClientRecord>, Error> {
        let sql = select!("ORDER BY last_seen DESC, id");
        self.read(move |c| all(c, sql, params![account.0], client))
            .await
    }

    async fn client_add(
        &self,
        account: AccountId,
        client: &ClientRecord,
        clients_max: u32,
    ) -> Result<(), Error> {
        let client = client.clone();
        self.write(move |connection| {
            let sql = "INSERT INTO client
                       (account, id, software, device, resource, first_seen, last_seen, keys_fingerprint, token_expiry, previous_expiry)
                       VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10)
                       ON CONFLICT (account, id) DO UPDATE SET software = ?3, device = ?4, first_seen = ?6, last_seen = ?7,
                       keys_fingerprint = ?8, token_expiry = ?9, previous_expiry = ?10";
            execute_for(connection, sql, account, &client)?;
            let sql = "DELETE FROM client WHERE account = ?1 AND id IN
                       (SELECT id FROM client WHERE account = ?1 ORDER BY last_seen DESC LIMIT -1 OFFSET ?2)";
            execute(connection, sql, params![account.0, clients_max]).map(drop)
        })
        .await
    }

    async fn client_update(
        &self,
        account: AccountId,
        client: &ClientRecord,
    ) -> Result<bool, Error> {
        let client = client.clone();
        let sql = "UPDATE client SET software = ?3, device = ?4, last_seen = ?7, keys_fingerprint = ?8, token_expiry = ?9,
                   previous_expiry = ?10 WHERE account = ?1 AND id = ?2 AND first_seen = ?6";
        self.write(move |c| Ok(execute_for(c, sql, account, &client)? > 0))
            .await
    }

    async fn client_set_resource(
        &self,
        account: AccountId,
        id: &str,
        resource: &str,
    ) -> Result<Option<String>, Error> {
        let (id, resource) = (id.to_owned(), resource.to_owned());
        self.write(move |connection| {
            let sql = select!("AND id = ?2");
            let earlier = optional(connection, sql, params![account.0, id], client)?;
            let sql = "UPDATE client SET resource = ?3 WHERE account = ?1 AND id = ?2";
            execute(connection, sql, params![account.0, id, resource])?;
            Ok(earlier.map(|earlier| earlier.resource))
        })
        .await
    }

    async fn client_remove(&self, account: AccountId, id: &str) -> Result<Option<String>, Error> {
        let id = id.to_owned();
        let sql = "DELETE FROM client WHERE account = ?1 AND id = ?2 RETURNING resource";
        self.write(move |c| Ok(all(c, sql, params![account.0, id], |row| row.get(0))?.pop()))
            .await
    }

    async fn clients_forget(&self, before: Timestamp, limit: u32) -> Result<u64, Error> {
        let sql = "DELETE FROM client WHERE (account, id) IN (SELECT account, id FROM client WHERE last_seen < ?1 LIMIT ?2)";
        self.write(move |c| Ok(execute(c, sql, params![before.0, limit])? as u64))
            .await
    }

    async fn account_upgrade_keys(
        &self,
        account: AccountId,
        old: &Credentials,
        new: &Credentials,
    ) -> Result<bool, Error> {
        let missing = crate::MissingKeys::of(new).bits();
        let (old, new) = (encode_credentials(old), encode_credentials(new));
        let sql = "UPDATE account SET credentials = ?3, missing_keys = missing_keys & ?4 WHERE id = ?1 AND credentials = ?2";
        self.write(move |c| Ok(execute(c, sql, params![account.0, old, new, missing])? > 0))
            .await
    }

    async fn device_passwords_swap(
        &self,
        account: AccountId,
        old: &[DevicePassword],
        new: &[DevicePassword],
    ) -> Result<bool, Error> {
        let (old, new) = (device_passwords::encode(old), device_passwords::encode(new));
        let sql =
            "UPDATE account SET device_passwords = ?3 WHERE id = ?1 AND device_passwords = ?2";
        self.write(move |c| Ok(execute(c, sql, params![account.0, old, new])? > 0))
            .await
    }

    async fn oidc_grant_get(&self, account: AccountId) -> Result<Vec<u8>, Error> {
        let sql = "SELECT oidc_grant FROM account WHERE id = ?1";
        let found = self.read(move |c| optional(c, sql, [account.0], |row| blob(row, 0)));
        Ok(found.await?.unwrap_or_default())
    }

    async fn oidc_grant_swap(
        &self,
        account: AccountId,
        old: &[u8],
        new: &[u8],
    ) -> Result<bool, Error> {
        let (old, new) = (old.to_vec(), new.to_vec());
        let sql = "UPDATE account SET oidc_grant = ?3 WHERE id = ?1 AND oidc_grant = ?2";
        self.write(move |c| Ok(execute(c, sql, params![account.0, old, new])? > 0))
            .await
    }
}
