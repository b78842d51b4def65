//! Answered CAPTCHAs on PostgreSQL.

use async_trait::async_trait;

use super::Postgres;
use crate::{Captchas, Error, Timestamp};

#[async_trait]
impl Captchas for Postgres {
    async fn captcha_attempt(
        &self,
        id: &str,
        expires_at: Timestamp,
        before: Timestamp,
    ) -> Result<bool, Error> {
        let sql = "WITH expired AS (DELETE FROM captcha_attempt WHERE id IN
                                    (SELECT id FROM captcha_attempt WHERE expires_at < $3 FOR UPDATE SKIP LOCKED))
                   INSERT INTO captcha_attempt (id, expires_at) VALUES ($1, $2) ON CONFLICT DO NOTHING RETURNING id";
        let statement = sqlx::query(sql).bind(id).bind(expires_at.0).bind(before.0);
        Ok(!self.write(statement).await?.is_empty())
    }
}
