//! Answered CAPTCHAs on SQLite.

use async_trait::async_trait;
use rusqlite::params;

use super::{Sqlite, execute};
use crate::{Captchas, Error, Timestamp};

#[async_trait]
impl Captchas for Sqlite {
    async fn captcha_attempt(
        &self,
        id: &str,
        expires_at: Timestamp,
        before: Timestamp,
    ) -> Result<bool, Error> {
        let id = id.to_owned();
        self.write(move |connection| {
            let sql = "DELETE FROM captcha_attempt WHERE expires_at < ?1";
            execute(connection, sql, [before.0])?;
            let sql = "INSERT INTO captcha_attempt (id, expires_at) VALUES (?1, ?2) ON CONFLICT DO NOTHING";
            Ok(execute(connection, sql, params![id, expires_at.0])? > 0)
        })
        .await
    }
}
