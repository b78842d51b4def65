//! API tokens on SQLite.

use async_trait::async_trait;
use rusqlite::params;

use super::{Sqlite, execute, optional};
use crate::access::{NAME_TAKEN, TOO_MANY_TOKENS};
use crate::values::joined;
use crate::{AdminAccess, ApiToken, Error};

#[async_trait]
impl AdminAccess for Sqlite {
    async fn token_add(&self, token: &ApiToken, tokens_max: u32) -> Result<(), Error> {
        let new = token.clone();
        self.write(move |connection| {
            let sql = "SELECT count(*) FROM api_token";
            if optional(connection, sql, [], |row| row.get::<_, u32>(0))? >= Some(tokens_max) {
                return Err(TOO_MANY_TOKENS);
            }
            let sql = "INSERT INTO api_token (id, name, scopes, hosts, created_by, created_at, expires_at, can_pause)
                       VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, 1) ON CONFLICT DO NOTHING";
            let (scopes, hosts) = (joined(&new.scopes), joined(&new.hosts));
            let values = params![
                new.id, new.name, scopes, hosts, new.created_by, new.created_at.0, new.expires_at.0
            ];
            match execute(connection, sql, values)? {
                0 => Err(NAME_TAKEN),
                _ => Ok(()),
            }
        })
        .await
    }
}
