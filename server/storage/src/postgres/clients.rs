//! The clients of accounts on PostgreSQL.

use async_trait::async_trait;
use sqlx::postgres::PgRow;

use super::pool::Lease;
use super::{Postgres, get};
use crate::codec::encode_credentials;
use crate::{
    AccountId, ClientRecord, Clients, Credentials, DevicePassword, Error, Timestamp,
    device_passwords,
};

macro_rules! select {
    ($rest:literal) => {
        concat!(
            "SELECT id, software, device, resource, first_seen, last_seen, keys_fingerprint, token_expiry, previous_expiry
             FROM client WHERE account = $1 ",
            $rest
        )
    };
}

fn client(row: &PgRow) -> Result<ClientRecord, Error> {
    Ok(ClientRecord {
        id: get(row, 0)?,
        software: get(row, 1)?,
        device: get(row, 2)?,
        resource: get(row, 3)?,
        first_seen: Timestamp(get(row, 4)?),
        last_seen: Timestamp(get(row, 5)?),
        keys_fingerprint: get(row, 6)?,
        token_expiry: get::<Option<i64>>(row, 7)?.map(Timestamp),
        previous_expiry: get::<Option<i64>>(row, 8)?.map(Timestamp),
    })
}

async fn add(
    lease: &mut Lease,
    account: AccountId,
    client: &ClientRecord,
    clients_max: u32,
) -> Result<(), Error> {
    let sql = "INSERT INTO client
               (account, id, software, device, resource, first_seen, last_seen, keys_fingerprint, token_expiry, previous_expiry)
               VALUES ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10)
               ON CONFLICT (account, id) DO UPDATE SET software = $3, device = $4, first_seen = $6, last_seen = $7,
               keys_fingerprint = $8, token_expiry = $9, previous_expiry = $10";
    let statement = sqlx::query(sql)
        .bind(account.0)
        .bind(&client.id)
        .bind(&client.software)
        .bind(&client.device)
        .bind(&client.resource)
        .bind(client.first_seen.0)
        .bind(client.last_seen.0)
        .bind(client.keys_fingerprint)
        .bind(client.token_expiry.map(|at| at.0))
        .bind(client.previous_expiry.map(|at| at.0));
    lease.execute(statement).await?;
    let sql = "DELETE FROM client WHERE account = $1 AND id IN
               (SELECT id FROM client WHERE account = $1 ORDER BY last_seen DESC OFFSET $2)";
    let statement = sqlx::query(sql)
        .bind(account.0)
        .bind(i64::from(clients_max));
    lease.execute(statement).await.map(drop)
}

#[async_trait]
impl Clients for Postgres {
    async fn client_get(
        &self,
        account: AccountId,
        id: &str,
    ) -> Result<Option<ClientRecord>, Error> {
        let statement = sqlx::query(select!("AND id = $2")).bind(account.0).bind(id);
        self.optional(statement)
            .await?
            .as_ref()
            .map(client)
            .transpose()
    }

    async fn client_list(&self, account: AccountId) -> Result<Vec<ClientRecord>, Error> {
        let statement = sqlx::query(select!("ORDER BY last_seen DESC, id")).bind(account.0);
        self.all(statement).await?.iter().map(client).collect()
    }

    async fn client_add(
        &self,
        account: AccountId,
        client: &ClientRecord,
        clients_max: u32,
    ) -> Result<(), Error> {
        let mut lease = self.begin().await?;
        let result = add(&mut lease, account, client, clients_max).await;
        lease.end(result).await
    }

    async fn client_update(
        &self,
        account: AccountId,
        client: &ClientRecord,
    ) -> Result<bool, Error> {
        let sql = "UPDATE client SET software = $4, device = $5, last_seen = $6, keys_fingerprint = $7, token_expiry = $8,
                   previous_expiry = $9 WHERE account = $1 AND id = $2 AND first_seen = $3 RETURNING id";
        let statement = sqlx::query(sql)
            .bind(account.0)
            .bind(&client.id)
            .bind(client.first_seen.0)
            .bind(&client.software)
            .bind(&client.device)
            .bind(client.last_seen.0)
            .bind(client.keys_fingerprint)
            .bind(client.token_expiry.map(|at| at.0))
            .bind(client.previous_expiry.map(|at| at.0));
        Ok(!self.write(statement).await?.is_empty())
    }

    async fn client_set_resource(
        &self,
        account: AccountId,
        id: &str,
        resource: &str,
    ) -> Result<Option<String>, Error> {
        // The lock makes the subquery see the result of a concurrent call.
        let sql = "UPDATE client SET resource = $3
                   FROM (SELECT resource FROM client WHERE account = $1 AND id = $2 FOR UPDATE) AS earlier
                   WHERE client.account = $1 AND client.id = $2 RETURNING earlier.resource";
        let statement = sqlx::query(sql).bind(account.0).bind(id).bind(resource);
        let rows = self.write(statement).await?;
        rows.first().map(|row| get(row, 0)).transpose()
    }

    async fn client_remove(&self, account: AccountId, id: &str) -> Result<Option<String>, Error> {
        let sql = "DELETE FROM client WHERE account = $1 AND id = $2 RETURNING resource";
        let rows = self
            .write(sqlx::query(sql).bind(account.0).bind(id))
            .await?;
        rows.first().map(|row| get(row, 0)).transpose()
    }

    async fn clients_forget(&self, before: Timestamp, limit: u32) -> Result<u64, Error> {
        let sql = "DELETE FROM client WHERE last_seen < $1 AND (account, id) IN
                   (SELECT account, id FROM client WHERE last_seen < $1 LIMIT $2) RETURNING account";
        let statement = sqlx::query(sql).bind(before.0).bind(i64::from(limit));
        Ok(self.write(statement).await?.len() as u64)
    }

    async fn account_upgrade_keys(
        &self,
        account: AccountId,
        old: &Credentials,
        new: &Credentials,
    ) -> Result<bool, Error> {
        let sql = "UPDATE account SET credentials = $3, missing_keys = missing_keys & $4 WHERE id = $1 AND credentials = $2 RETURNING id";
        let statement = sqlx::query(sql)
            .bind(account.0)
            .bind(encode_credentials(old))
            .bind(encode_credentials(new))
            .bind(crate::MissingKeys::of(new).bits());
        Ok(!self.write(statement).await?.is_empty())
    }

    async fn device_passwords_swap(
        &self,
        account: AccountId,
        old: &[DevicePassword],
        new: &[DevicePassword],
    ) -> Result<bool, Error> {
        let sql = "UPDATE account SET device_passwords = $3 WHERE id = $1 AND device_passwords = $2 RETURNING id";
        let statement = sqlx::query(sql)
            .bind(account.0)
            .bind(device_passwords::encode(old))
            .bind(device_passwords::encode(new));
        Ok(!self.write(statement).await?.is_empty())
    }

    async fn oidc_grant_get(&self, account: AccountId) -> Result<Vec<u8>, Error> {
        let statement = sqlx::query("SELECT oidc_grant FROM account WHERE id = $1").bind(account.0);
        match self.optional(statement).await? {
            Some(row) => get(&row, 0),
            None => Ok(Vec::new()),
        }
    }

    async fn oidc_grant_swap(
        &self,
        account: AccountId,
        old: &[u8],
        new: &[u8],
    ) -> Result<bool, Error> {
        let sql =
            "UPDATE account SET oidc_grant = $3 WHERE id = $1 AND oidc_grant = $2 RETURNING id";
        let statement = sqlx::query(sql).bind(account.0).bind(old).bind(new);
        Ok(!self.write(statement).await?.is_empty())
    }
}
