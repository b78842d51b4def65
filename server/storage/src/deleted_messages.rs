//! What is left of the messages that users have deleted: the progress in removing a deleted chat, and the texts that a host keeps
//! for its administrators.
//!
//! The archive itself always gets a tombstone. A kept text is stored apart from it, so no query for a user can return it.

use async_trait::async_trait;
use bytes::Bytes;

use crate::revocations::record_chat;
use crate::sql::{Row, Sql, Transaction, Workload, statement};
use crate::words::{LooseTerms, SearchTerms, joined_words};
use crate::{AccountId, Cause, Direction, Error, NewMessage, Position};

/// The number of kept texts whose words one statement reads.
const COMPARED_ROWS: u32 = 200;

/// A chat whose messages up to a position are to be replaced with tombstones.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeletedChat {
    pub account: AccountId,
    /// The account's host.
    pub host: String,
    /// The bare JID of the other side.
    pub peer: String,
    pub up_to: Position,
    /// The messages up to this position have been replaced.
    pub done_up_to: Position,
}

/// The result of one step of a search in the kept texts.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DeletedMatches {
    pub positions: Vec<Position>,
    /// The last position that was compared, if more may follow.
    pub next: Option<Position>,
}

/// The test whether stored words have all terms of a search. It follows the rules of [`Search`](crate::Search).
fn matcher(text: &str) -> impl Fn(&str) -> bool {
    let loose = LooseTerms::new(text);
    let exact = SearchTerms::new(text);
    move |words| match &loose {
        Some(terms) => terms.are_in(words),
        None => exact
            .iter()
            .any(|terms| !terms.is_empty() && terms.are_in(words)),
    }
}

#[async_trait]
pub trait DeletedMessages: Sql {
    /// Keeps the content of rows that are about to become tombstones. A text that is already kept stays as it is.
    async fn deleted_text_put(
        &self,
        account: AccountId,
        texts: &[(Position, NewMessage)],
    ) -> Result<(), Error> {
        let sql = "INSERT INTO deleted_text (account, pos, bytes, words) SELECT id, $2, $3, $4 FROM account WHERE id = $1
                   ON CONFLICT DO NOTHING";
        let insert = |(pos, message): &(Position, NewMessage)| {
            let words = joined_words(message.text.as_deref().unwrap_or_default());
            statement!(sql, account, pos.0, message.bytes[..], words)
        };
        let transaction = Transaction::of(texts.iter().map(insert));
        self.transact(transaction).await.map(drop)
    }

    /// The stanza that a row had before it became a tombstone, if that is kept.
    async fn deleted_text_get(
        &self,
        account: AccountId,
        pos: Position,
    ) -> Result<Option<Bytes>, Error> {
        let sql = "SELECT bytes FROM deleted_text WHERE account = $1 AND pos = $2";
        let query = statement!(sql, account, pos.0);
        let rows = self.select_as(Workload::Slow, query).await?;
        rows.first(|row| row.get::<Vec<u8>>(0).map(Bytes::from))
    }

    /// Compares the next kept texts beyond `anchor` with the words of a search.
    async fn deleted_text_search(
        &self,
        account: AccountId,
        text: &str,
        direction: Direction,
        anchor: Option<Position>,
    ) -> Result<DeletedMatches, Error> {
        let (rest, start) = match direction {
            Direction::Forward => ("pos > $2 ORDER BY pos", 0),
            Direction::Backward => ("pos < $2 ORDER BY pos DESC", i64::MAX),
        };
        let sql =
            format!("SELECT pos, words FROM deleted_text WHERE account = $1 AND {rest} LIMIT $3");
        let anchor = anchor.map_or(start, |pos| pos.0);
        let query = statement!(sql, account, anchor, COMPARED_ROWS);
        let rows = self.select_as(Workload::Slow, query).await?;
        let rows = rows.all(|row| Ok((Position(row.get(0)?), row.get::<String>(1)?)))?;

        let is_match = matcher(text);
        let matches = rows.iter().filter(|(_, words)| is_match(words));
        Ok(DeletedMatches {
            positions: matches.map(|(pos, _)| *pos).collect(),
            next: rows.get(COMPARED_ROWS as usize - 1).map(|(pos, _)| *pos),
        })
    }

    /// The positions above `after` of the kept texts whose rows retention may have deleted, in order.
    async fn deleted_text_below_floor(
        &self,
        account: AccountId,
        after: Position,
        limit: u32,
    ) -> Result<Vec<Position>, Error> {
        let sql = "SELECT pos FROM deleted_text WHERE account = $1 AND pos > $2
                   AND pos <= (SELECT pos_floor FROM archive_owner WHERE owner = $1) ORDER BY pos LIMIT $3";
        let query = statement!(sql, account, after.0, limit);
        let rows = self.select_as(Workload::Maintenance, query).await?;
        rows.all(|row| row.get(0).map(Position))
    }

    /// Deletes the kept texts at these positions.
    async fn deleted_text_remove(
        &self,
        account: AccountId,
        positions: &[Position],
        _cause: Cause,
    ) -> Result<(), Error> {
        let sql = "DELETE FROM deleted_text WHERE account = $1 AND pos = $2";
        let deletes = positions.iter().map(|pos| statement!(sql, account, pos.0));
        let transaction = Transaction::of(deletes).for_maintenance();
        self.transact(transaction).await.map(drop)
    }

    /// Records that a chat is deleted up to a position. Returns the position up to which its messages have been replaced, or
    /// `None` if this deletion is already recorded.
    async fn deleted_chat_add(
        &self,
        account: AccountId,
        peer: &str,
        up_to: Position,
    ) -> Result<Option<Position>, Error> {
        let sql = "INSERT INTO deleted_chat (account, peer, up_to, done_up_to) SELECT id, $2, $3, 0 FROM account WHERE id = $1
                   ON CONFLICT (account, peer) DO UPDATE SET up_to = excluded.up_to WHERE deleted_chat.up_to < excluded.up_to
                   RETURNING done_up_to";
        let rows = self.execute_returning(statement!(sql, account, peer, up_to.0));
        let done_up_to = rows.await?.first(|row| row.get(0).map(Position))?;
        if done_up_to.is_some() {
            self.execute(record_chat(self.dialect(), account, up_to))
                .await?;
        }
        Ok(done_up_to)
    }

    /// The position up to which each of an account's chats is recorded as deleted. Its private XML limits their number.
    async fn deleted_chat_list(
        &self,
        account: AccountId,
    ) -> Result<Vec<(String, Position)>, Error> {
        let query = statement!(
            "SELECT peer, up_to FROM deleted_chat WHERE account = $1",
            account
        );
        let rows = self.select_as(Workload::Maintenance, query).await?;
        rows.all(|row| Ok((row.get(0)?, Position(row.get(1)?))))
    }

    /// Stores a chat's `done_up_to`.
    async fn deleted_chat_advance(&self, chat: &DeletedChat) -> Result<(), Error> {
        let sql = "UPDATE deleted_chat SET done_up_to = $3 WHERE account = $1 AND peer = $2 AND done_up_to < $3";
        let update = statement!(sql, chat.account, chat.peer, chat.done_up_to.0);
        self.execute(update).await.map(drop)
    }

    /// The deleted chats that still have messages, in order, starting after the chat `after`.
    async fn deleted_chat_due(
        &self,
        after: Option<&DeletedChat>,
        limit: u32,
    ) -> Result<Vec<DeletedChat>, Error> {
        let sql = "SELECT c.account, a.host, c.peer, c.up_to, c.done_up_to FROM deleted_chat c JOIN account a ON a.id = c.account
                   WHERE c.done_up_to < c.up_to AND (c.account, c.peer) > ($1, $2) ORDER BY c.account, c.peer LIMIT $3";
        let (account, peer) = after.map_or((AccountId(0), ""), |chat| (chat.account, &chat.peer));
        let chat = |row: &Row| {
            Ok(DeletedChat {
                account: row.get(0)?,
                host: row.get(1)?,
                peer: row.get(2)?,
                up_to: Position(row.get(3)?),
                done_up_to: Position(row.get(4)?),
            })
        };
        let query = statement!(sql, account, peer, limit);
        self.select_as(Workload::Maintenance, query)
            .await?
            .all(chat)
    }

    /// The id and the host of the first account whose id is at least `first`.
    async fn account_from_id(
        &self,
        first: AccountId,
    ) -> Result<Option<(AccountId, String)>, Error> {
        let sql = "SELECT id, host FROM account WHERE id >= $1 ORDER BY id LIMIT 1";
        let query = statement!(sql, first);
        let rows = self.select_as(Workload::Maintenance, query).await?;
        rows.first(|row| Ok((row.get(0)?, row.get(1)?)))
    }

    /// The accounts above `after` whose private XML in this namespace has an attribute `deleted`, in order.
    async fn deleted_chat_accounts(
        &self,
        namespace: &str,
        after: AccountId,
        limit: u32,
    ) -> Result<Vec<AccountId>, Error> {
        let sql = "SELECT account FROM private_xml WHERE account > $2 AND namespace = $1 AND xml LIKE '% deleted=%'
                   ORDER BY account LIMIT $3";
        let query = statement!(sql, namespace, after, limit);
        let rows = self.select_as(Workload::FullScan, query).await?;
        rows.all(|row| row.get(0))
    }
}

impl<T: Sql> DeletedMessages for T {}
