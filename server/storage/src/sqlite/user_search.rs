//! XEP-0055: the user search on SQLite.

use async_trait::async_trait;
use rusqlite::params;

use super::sql::numbered;
use super::{Sqlite, all, execute, optional};
use crate::codec::{decode_strings, encode_strings};
use crate::user_search::{IS_LISTED, PUT, find_query};
use crate::{AccountId, Error, SearchEntry, UserSearch};

#[async_trait]
impl UserSearch for Sqlite {
    async fn search_put(
        &self,
        account: AccountId,
        entry: &SearchEntry,
        is_listed: Option<bool>,
    ) -> Result<(), Error> {
        let (card, words) = (encode_strings(&entry.card), entry.words.clone());
        self.write(move |c| {
            execute(
                c,
                &numbered(PUT),
                params![account.0, is_listed, card, words],
            )
            .map(drop)
        })
        .await
    }

    async fn search_is_listed(&self, account: AccountId) -> Result<Option<bool>, Error> {
        self.read(move |c| optional(c, &numbered(IS_LISTED), [account.0], |row| row.get(0)))
            .await
    }

    async fn search_find(
        &self,
        searcher: AccountId,
        terms: &[String],
        limit: u32,
    ) -> Result<Vec<(String, Vec<String>)>, Error> {
        let missing = "SELECT 1 FROM json_each($2) t WHERE instr(e.words, t.value) = 0";
        let (sql, terms) = (numbered(&find_query(missing)), encode_strings(terms));
        self.read_page(move |c| {
            let rows: Vec<(String, String)> =
                all(c, &sql, params![searcher.0, terms, limit], |row| {
                    Ok((row.get(0)?, row.get(1)?))
                })?;
            rows.into_iter()
                .map(|(name, card)| Ok((name, decode_strings(&card)?)))
                .collect()
        })
        .await
    }
}
