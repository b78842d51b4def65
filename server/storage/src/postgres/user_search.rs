//! XEP-0055: the user search on PostgreSQL.

use async_trait::async_trait;
use sqlx::AssertSqlSafe;

use super::{Postgres, flag, get};
use crate::codec::{decode_strings, encode_strings};
use crate::user_search::{IS_LISTED, PUT, find_query};
use crate::{AccountId, Error, SearchEntry, UserSearch};

#[async_trait]
impl UserSearch for Postgres {
    async fn search_put(
        &self,
        account: AccountId,
        entry: &SearchEntry,
        is_listed: Option<bool>,
    ) -> Result<(), Error> {
        let statement = sqlx::query(PUT)
            .bind(account.0)
            .bind(is_listed.map(i16::from))
            .bind(encode_strings(&entry.card))
            .bind(&entry.words);
        self.write(statement).await.map(drop)
    }

    async fn search_is_listed(&self, account: AccountId) -> Result<Option<bool>, Error> {
        let row = self
            .optional(sqlx::query(IS_LISTED).bind(account.0))
            .await?;
        row.map(|row| flag(&row, 0)).transpose()
    }

    async fn search_find(
        &self,
        searcher: AccountId,
        terms: &[String],
        limit: u32,
    ) -> Result<Vec<(String, Vec<String>)>, Error> {
        let missing = "SELECT 1 FROM unnest($2::text[]) t WHERE strpos(e.words, t) = 0";
        let statement = sqlx::query(AssertSqlSafe(find_query(missing)))
            .bind(searcher.0)
            .bind(terms)
            .bind(i64::from(limit));
        let rows = self.archive.acquire().await?.all(statement).await?;
        rows.iter()
            .map(|row| Ok((get(row, 0)?, decode_strings(get(row, 1)?)?)))
            .collect()
    }
}
