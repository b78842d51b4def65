//! Conversation lists on PostgreSQL: reads the newest messages of many conversations at once, and stores each account's cached
//! list.
//!
//! A `Window` selects the newest rows of one archive between two exclusive positions, optionally only those with one peer.
//!
//! The table `archive` has a partition for each month. The months before `closed_below` are *closed*: `archive_span` has each
//! owner's range of positions in them, for each peer and, under the empty peer, in total. Older rows can also have left this
//! database: those up to the owner's `moved_up_to` (in `archive_placement`) are in an archive database.

use async_trait::async_trait;
use sqlx::AssertSqlSafe;
use sqlx::postgres::PgRow;

use super::archive_query::{SIZE, STANZA, archived_row};
use super::{Postgres, get, scalar};
use crate::{
    AccountId, Archive as _, ArchiveHead, ArchivePage, Conversations, Error, Position, Window,
};

/// A window with a larger stanza is read by its own query, which limits the total size.
const BATCHED_STANZA_BYTES: u32 = 16 * 1024;
/// SQL for the newest position in the archive of `o.owner`, or 0. The three subqueries cover the open months, the closed months
/// and the moved rows. For many owners, this costs a tenth as much as the SQL function `archive_newest`.
pub(super) const LAST_POSITION: &str = "greatest(0,
    (SELECT max(pos) FROM archive WHERE owner = o.owner AND month >= (SELECT closed_below FROM archive_months)),
    (SELECT max(last_pos) FROM archive_span WHERE owner = o.owner AND peer = ''),
    (SELECT moved_up_to FROM archive_placement WHERE owner = o.owner))";

impl Postgres {
    /// Reads all windows in one statement. Returns `None` for a window that needs its own query: one with a large stanza, or one
    /// whose rows can only be in an archive database.
    async fn batched_rows(&self, windows: &[Window]) -> Result<Vec<Option<ArchivePage>>, Error> {
        // `w` has one row for each window, and `p` says up to which position its owner's rows have moved. `archive_scan` reads
        // the window's rows above that position, backward (`true`) and only those with the flag 1, which means visible to
        // queries. A window without such rows yields one row with nulls from `a` if it reaches into an archive database, and
        // otherwise nothing.
        //
        // Columns 0 to 7 are those that `archived_row` reads. Column 6 is the stanza, or null if it is too large or the window
        // has no row here. Column 8 is the window's number, counted from 1. Column 9 says whether the window reaches into an
        // archive database.
        let sql = format!(
            "SELECT a.pos, a.at, a.flags, a.kind, a.peer, a.peer_resource,
             CASE WHEN {SIZE} <= {BATCHED_STANZA_BYTES} THEN stanza END, a.unpacked_size, w.number,
             coalesce(p.moved_up_to > w.low, false)
             FROM unnest($1::bigint[], $2::text[], $3::bigint[], $4::bigint[], $5::bigint[])
             WITH ORDINALITY w (owner, peer, low, high, rows_max, number)
             LEFT JOIN LATERAL (SELECT moved_up_to FROM archive_placement WHERE owner = w.owner LIMIT 1) p ON true
             LEFT JOIN LATERAL (SELECT *, {STANZA} AS stanza
             FROM archive_scan(w.owner, greatest(w.low, p.moved_up_to), w.high, true, w.rows_max, 1, w.peer)
             ORDER BY pos DESC LIMIT w.rows_max) a ON true WHERE a.pos IS NOT NULL OR p.moved_up_to > w.low"
        );
        let column = |value: fn(&Window) -> i64| windows.iter().map(value).collect::<Vec<_>>();
        let peers: Vec<_> = windows.iter().map(|window| window.peer.clone()).collect();
        let statement = sqlx::query(AssertSqlSafe(sql))
            .bind(column(|window| window.owner.0))
            .bind(peers)
            .bind(column(|window| window.after.0))
            .bind(column(|window| window.before.0))
            .bind(column(|window| window.limit.into()));
        let rows = self.archive.acquire().await?.all(statement).await?;
        let empty = ArchivePage {
            complete: true,
            ..ArchivePage::default()
        };
        let mut pages = vec![Some(empty); windows.len()];
        for row in &rows {
            let page = &mut pages[get::<i64>(row, 8)? as usize - 1];
            if get::<Option<&[u8]>>(row, 6)?.is_none() {
                *page = None;
            } else if let Some(page) = page {
                page.rows.push(archived_row(row)?);
                page.complete = !get::<bool>(row, 9)?;
            }
        }
        // A page is `complete` if its window has no older rows. That is certain only if the window does not reach into an archive
        // database (checked above), and the page has fewer rows than the limit. Pages are always in ascending order.
        for (page, window) in pages.iter_mut().zip(windows) {
            if let Some(page) = page {
                page.rows.sort_by_key(|row| row.pos);
                page.complete &= page.rows.len() < window.limit as usize;
            }
        }
        Ok(pages)
    }
}

#[async_trait]
impl Conversations for Postgres {
    /// Reads three values for each owner: the newest position, the *floor* above which no row has been deleted, and the position
    /// that the next imported row will get (0 if nothing was imported).
    async fn conversation_heads(&self, owners: &[AccountId]) -> Result<Vec<ArchiveHead>, Error> {
        let sql = format!(
            "SELECT o.owner, {LAST_POSITION}, o.pos_floor, coalesce((SELECT next_pos FROM imported_owner WHERE owner = o.owner), 0)
             FROM archive_owner o WHERE o.owner = ANY($1)"
        );
        let owners: Vec<i64> = owners.iter().map(|owner| owner.0).collect();
        let head = |row: &PgRow| {
            Ok(ArchiveHead {
                owner: AccountId(get(row, 0)?),
                last: Position(get(row, 1)?),
                floor: Position(get(row, 2)?),
                next_imported: Position(get(row, 3)?),
            })
        };
        let mut pooled = self.archive.acquire().await?;
        let statement = sqlx::query(AssertSqlSafe(sql)).bind(owners);
        let rows = pooled.all(statement).await?;
        rows.iter().map(head).collect()
    }

    async fn conversation_rows(&self, windows: &[Window]) -> Result<Vec<ArchivePage>, Error> {
        let mut pages = Vec::with_capacity(windows.len());
        for (window, page) in windows.iter().zip(self.batched_rows(windows).await?) {
            if let Some(page) = page {
                pages.push(page);
            } else {
                // This query also reads the archive database, but leaves its rows out if it is unavailable.
                let (filter, request) = window.query();
                pages.push(
                    self.archive_query_available(window.owner, &filter, &request)
                        .await?,
                );
            }
        }
        Ok(pages)
    }

    async fn conversation_cache(&self, account: AccountId) -> Result<Option<Vec<u8>>, Error> {
        let sql = "SELECT list FROM conversation_cache WHERE account = $1";
        scalar(self.optional(sqlx::query(sql).bind(account.0)).await?)
    }

    async fn conversation_cache_put(&self, account: AccountId, list: &[u8]) -> Result<(), Error> {
        // Selecting from `account` makes this do nothing if the account has been removed.
        let sql = "INSERT INTO conversation_cache (account, list) SELECT id, $2 FROM account WHERE id = $1
                   ON CONFLICT (account) DO UPDATE SET list = $2";
        let statement = sqlx::query(sql).bind(account.0).bind(list);
        self.write(statement).await.map(drop)
    }
}
