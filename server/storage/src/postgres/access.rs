//! API tokens and console logouts on PostgreSQL.

use async_trait::async_trait;
use sqlx::postgres::PgRow;

use super::{Postgres, get};
use crate::access::{
    NAME_TAKEN, REVOKE_INVITATIONS, REVOKE_ROOM_NAMES, REVOKE_TOKENS, TOO_MANY_TOKENS,
};
use crate::values::{joined, split};
use crate::{AdminAccess, ApiToken, Error, Timestamp};

fn token(row: &PgRow) -> Result<ApiToken, Error> {
    Ok(ApiToken {
        id: get(row, 0)?,
        name: get(row, 1)?,
        scopes: split(&get::<String>(row, 2)?),
        hosts: split(&get::<String>(row, 3)?),
        created_by: get(row, 4)?,
        created_at: Timestamp(get(row, 5)?),
        expires_at: Timestamp(get(row, 6)?),
    })
}

#[async_trait]
impl AdminAccess for Postgres {
    async fn token_add(&self, token: &ApiToken, tokens_max: u32) -> Result<(), Error> {
        // Concurrent calls can exceed the limit by their own number, which does no harm.
        let statement = sqlx::query("SELECT 1 FROM api_token OFFSET $1 - 1 LIMIT 1")
            .bind(i64::from(tokens_max));
        if self.optional(statement).await?.is_some() {
            return Err(TOO_MANY_TOKENS);
        }
        let sql =
            "INSERT INTO api_token (id, name, scopes, hosts, created_by, created_at, expires_at)
                   VALUES ($1, $2, $3, $4, $5, $6, $7) ON CONFLICT DO NOTHING RETURNING id";
        let statement = sqlx::query(sql)
            .bind(&token.id)
            .bind(&token.name)
            .bind(joined(&token.scopes))
            .bind(joined(&token.hosts))
            .bind(&token.created_by)
            .bind(token.created_at.0)
            .bind(token.expires_at.0);
        if self.write(statement).await?.is_empty() {
            Err(NAME_TAKEN)
        } else {
            Ok(())
        }
    }

    async fn token_get(&self, id: &str) -> Result<Option<ApiToken>, Error> {
        let sql = "SELECT id, name, scopes, hosts, created_by, created_at, expires_at FROM api_token WHERE id = $1";
        let row = self.optional(sqlx::query(sql).bind(id)).await?;
        row.as_ref().map(token).transpose()
    }

    async fn token_list(
        &self,
        host: Option<&str>,
        after: &str,
        limit: u32,
    ) -> Result<Vec<ApiToken>, Error> {
        let sql =
            "SELECT id, name, scopes, hosts, created_by, created_at, expires_at FROM api_token
                   WHERE ($1::text IS NULL OR hosts = $1) AND name > $2 ORDER BY name LIMIT $3";
        let statement = sqlx::query(sql)
            .bind(host)
            .bind(after)
            .bind(i64::from(limit));
        self.all(statement).await?.iter().map(token).collect()
    }

    async fn token_remove(&self, host: Option<&str>, name: &str) -> Result<bool, Error> {
        let sql = "WITH RECURSIVE family (name) AS (
                       SELECT name FROM api_token WHERE ($1::text IS NULL OR hosts = $1) AND name = $2
                       UNION SELECT t.name FROM api_token t JOIN family f ON t.created_by = 'token ' || f.name)
                   DELETE FROM api_token WHERE name IN (SELECT name FROM family) RETURNING id";
        let removed = self.write(sqlx::query(sql).bind(host).bind(name)).await?;
        Ok(!removed.is_empty())
    }

    async fn access_revoke(&self, host: &str, localpart: &str) -> Result<Vec<String>, Error> {
        let jid = format!("{localpart}@{host}");
        self.write(sqlx::query(REVOKE_INVITATIONS).bind(host).bind(localpart))
            .await?;
        self.write(sqlx::query(REVOKE_ROOM_NAMES).bind(format!(" {jid}").into_bytes()))
            .await?;
        let tokens = self.write(sqlx::query(REVOKE_TOKENS).bind(&jid)).await?;
        tokens.iter().map(|row| get(row, 0)).collect()
    }

    async fn logout_add(
        &self,
        session: &str,
        expires_at: Timestamp,
        now: Timestamp,
    ) -> Result<(), Error> {
        let sql = "WITH expired AS (DELETE FROM console_logout WHERE expires_at < $3)
                   INSERT INTO console_logout (session, expires_at) VALUES ($1, $2) ON CONFLICT DO NOTHING";
        let statement = sqlx::query(sql)
            .bind(session)
            .bind(expires_at.0)
            .bind(now.0);
        self.write(statement).await.map(drop)
    }

    async fn logout_exists(&self, session: &str) -> Result<bool, Error> {
        let statement =
            sqlx::query("SELECT 1 FROM console_logout WHERE session = $1").bind(session);
        Ok(self.optional(statement).await?.is_some())
    }
}
