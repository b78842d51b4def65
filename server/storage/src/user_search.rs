//! XEP-0055: the index of the accounts that a user search can find.

use async_trait::async_trait;

use crate::codec::{decode_strings, encode_strings};
use crate::sql::{Sql, Workload, statement};
use crate::{AccountId, Error};

/// An account's entry in the search index.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SearchEntry {
    /// The values that a result shows.
    pub card: Vec<String>,
    /// The text in which terms are looked for.
    pub words: String,
}

#[async_trait]
pub trait UserSearch: Sql {
    /// Writes an account's entry. `is_listed` is whether the user agrees to be found. `None` keeps that setting, initially false.
    async fn search_put(
        &self,
        account: AccountId,
        entry: &SearchEntry,
        is_listed: Option<bool>,
    ) -> Result<(), Error> {
        let sql = "INSERT INTO search_entry (account, is_listed, card, words)
                   SELECT id, coalesce(CAST($2 AS smallint), 0), $3, $4 FROM account WHERE id = $1
                   ON CONFLICT (account) DO UPDATE SET is_listed = coalesce(CAST($2 AS smallint), search_entry.is_listed),
                   card = excluded.card, words = excluded.words";
        let card = encode_strings(&entry.card);
        let put = statement!(sql, account, is_listed.map(i16::from), card, entry.words);
        self.execute(put).await.map(drop)
    }

    /// Whether the user agrees to be found. `None` if the account has no entry.
    async fn search_is_listed(&self, account: AccountId) -> Result<Option<bool>, Error> {
        let sql = "SELECT is_listed FROM search_entry WHERE account = $1";
        let rows = self.select(statement!(sql, account)).await?;
        rows.first(|row| row.get(0))
    }

    /// Withdraws the agreement to be found for at most `limit` accounts of a host that come from a source. Returns their number.
    async fn search_unlist_sourced(&self, host: &str, limit: u32) -> Result<u64, Error> {
        let sql = "UPDATE search_entry SET is_listed = 0 WHERE account IN (SELECT e.account FROM search_entry e
                   JOIN account a ON a.id = e.account WHERE e.is_listed = 1 AND a.host = $1 AND a.source <> 0 LIMIT $2)";
        self.execute(statement!(sql, host, limit)).await
    }

    /// The localparts and cards of the enabled accounts whose words contain all `terms`. Only accounts of the searcher's host
    /// are found, and only if they are listed or in a group that the searcher sees. With `lists_sourced`, the accounts from a
    /// source count as listed.
    async fn search_find(
        &self,
        searcher: AccountId,
        terms: &[String],
        lists_sourced: bool,
        limit: u32,
    ) -> Result<Vec<(String, Vec<String>)>, Error> {
        let items = self.dialect().items("$2");
        let find = self.dialect().find();
        let sql = format!(
            "SELECT a.localpart, e.card FROM search_entry e CROSS JOIN account a
             WHERE a.id = e.account AND a.disabled = 0 AND a.host = (SELECT host FROM account WHERE id = $1)
             AND NOT EXISTS (SELECT 1 FROM {items} WHERE {find}(e.words, item.value) = 0)
             AND (e.is_listed = 1 OR (CAST($4 AS smallint) = 1 AND a.source <> 0) OR e.account IN (SELECT m.account FROM group_member o
             JOIN group_member m ON m.host = o.host AND m.name = o.name WHERE o.account = $1
             UNION SELECT m.account FROM group_viewer v JOIN group_member m ON m.host = v.host AND m.name = v.name
             WHERE v.host = (SELECT host FROM account WHERE id = $1)
             AND (v.viewer = '' OR v.viewer IN (SELECT name FROM group_member WHERE account = $1))))
             ORDER BY a.localpart LIMIT $3"
        );
        let query = statement!(sql, searcher, terms, limit, i16::from(lists_sourced));
        let rows = self.select_as(Workload::Slow, query).await?;
        rows.all(|row| Ok((row.get(0)?, decode_strings(&row.get::<String>(1)?)?)))
    }
}

impl<T: Sql> UserSearch for T {}
