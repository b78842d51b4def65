//! API tokens on PostgreSQL.

use async_trait::async_trait;

use super::Postgres;
use crate::access::{NAME_TAKEN, TOO_MANY_TOKENS};
use crate::values::joined;
use crate::{AdminAccess, ApiToken, Error};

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
            "INSERT INTO api_token (id, name, scopes, hosts, created_by, created_at, expires_at, can_pause)
                   VALUES ($1, $2, $3, $4, $5, $6, $7, 1) ON CONFLICT DO NOTHING RETURNING id";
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
}
