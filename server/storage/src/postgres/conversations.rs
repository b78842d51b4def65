//! Conversation lists on PostgreSQL: reads the newest messages of many conversations at once, and stores each account's cached
//! list.
//!
//! A `Window` selects the newest rows of one archive between two exclusive positions, optionally only those with one peer.
//!
//! The table `archive` has a partition for each month. The months before `closed_below` are *closed*: `archive_span` has each
//! owner's range of positions in them, for each peer and, under the empty peer, in total. Older rows can also have left this
//! database: those up to the owner's `moved_up_to` (in `archive_placement`) are in an archive database.

use std::collections::HashSet;

use async_trait::async_trait;
use sqlx::postgres::PgRow;
use sqlx::{AssertSqlSafe, Row as _};

use super::archive_query::{SIZE, STANZA, archived_row};
use super::pool::Statement;
use super::pubsub::item_at;
use super::rooms::{membership, memberships_sql};
use super::{Postgres, get};
use crate::rooms::MEMBERSHIP_PAGE;
use crate::{
    AccountId, Archive as _, ArchiveHead, ArchivePage, Conversations, Error, KnownItem, Position,
    PubsubItem, RoomMembership, StampedMemberships, Window,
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
    async fn conversation_heads(&self, known: &[ArchiveHead]) -> Result<Vec<ArchiveHead>, Error> {
        let sql = format!(
            "SELECT h.* FROM unnest($1::bigint[], $2::bigint[], $3::bigint[], $4::bigint[]) k (owner, last, floor, next_imported),
             LATERAL (SELECT o.owner, {LAST_POSITION} AS last, o.pos_floor,
                      coalesce((SELECT next_pos FROM imported_owner WHERE owner = o.owner), 0) AS next_pos
                      FROM archive_owner o WHERE o.owner = k.owner LIMIT 1) h
             WHERE (h.last, h.pos_floor, h.next_pos) <> (k.last, k.floor, k.next_imported)"
        );
        let column = |value: fn(&ArchiveHead) -> i64| known.iter().map(value).collect::<Vec<_>>();
        let head = |row: &PgRow| {
            Ok(ArchiveHead {
                owner: AccountId(get(row, 0)?),
                last: Position(get(row, 1)?),
                floor: Position(get(row, 2)?),
                next_imported: Position(get(row, 3)?),
            })
        };
        let mut pooled = self.archive.acquire().await?;
        let statement = sqlx::query(AssertSqlSafe(sql))
            .bind(column(|head| head.owner.0))
            .bind(column(|head| head.last.0))
            .bind(column(|head| head.floor.0))
            .bind(column(|head| head.next_imported.0));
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

    async fn conversation_memberships(
        &self,
        jid: &str,
        known: &StampedMemberships,
        limit: u32,
    ) -> Result<StampedMemberships, Error> {
        // The result has a row for each membership that is new, has changed or has ended. An ended one has no `stamp`.
        let sql = format!(
            "SELECT m.*, k.room AS known_room FROM (SELECT p.*, hash_record_extended(p, 0) AS stamp FROM ({}) p) m
             FULL JOIN unnest($5::bigint[], $6::bigint[]) k (room, stamp) ON k.room = m.id
             WHERE m.stamp IS DISTINCT FROM k.stamp",
            memberships_sql(MEMBERSHIP_PAGE).0
        );
        let rooms: Vec<i64> = known.items.iter().map(|one| one.room.id.0).collect();
        let statement = first_page(sqlx::query(AssertSqlSafe(sql)).bind(jid), limit);
        let rows = self.all(statement.bind(rooms).bind(&known.stamps)).await?;

        let mut current = StampedMemberships::default();
        let mut outdated = HashSet::new();
        for row in &rows {
            outdated.extend(get::<Option<i64>>(row, row.len() - 1)?);
            if let Some(stamp) = get(row, row.len() - 2)? {
                current.items.push(membership(row)?);
                current.stamps.push(stamp);
            }
        }
        for (item, stamp) in known.items.iter().zip(&known.stamps) {
            if !outdated.contains(&item.room.id.0) {
                current.items.push(item.clone());
                current.stamps.push(*stamp);
            }
        }
        Ok(current)
    }

    async fn conversation_memberships_in(
        &self,
        jid: &str,
        rooms: &[String],
    ) -> Result<Vec<RoomMembership>, Error> {
        let selection = format!(
            "a.room = (SELECT id FROM room WHERE name = split_part(wanted, '@', 1) AND service = split_part(wanted, '@', 2))
             AND {MEMBERSHIP_PAGE}"
        );
        let sql = format!(
            "SELECT m.* FROM unnest($5::text[]) wanted, LATERAL ({}) m",
            memberships_sql(&selection).0
        );
        let statement = first_page(sqlx::query(AssertSqlSafe(sql)).bind(jid), 1);
        let rows = self.all(statement.bind(rooms)).await?;
        rows.iter().map(membership).collect()
    }

    async fn conversation_memberships_of(
        &self,
        jids: &[String],
        limit: u32,
    ) -> Result<Vec<RoomMembership>, Error> {
        let of_one = memberships_sql(MEMBERSHIP_PAGE).0.replace("$1", "wanted");
        let sql = format!("SELECT m.* FROM unnest($1::text[]) wanted, LATERAL ({of_one}) m");
        let statement = first_page(sqlx::query(AssertSqlSafe(sql)).bind(jids), limit);
        let rows = self.archive.acquire().await?.all(statement).await?;
        rows.iter().map(membership).collect()
    }

    async fn conversation_items(
        &self,
        node: &str,
        known: &[KnownItem],
    ) -> Result<Vec<(String, PubsubItem)>, Error> {
        let sql = "SELECT k.service, i.id, i.publisher, i.payload, i.at
                   FROM unnest($2::text[], $3::text[], $4::bigint[]) k (service, id, at)
                   JOIN pubsub_node n ON n.service = k.service AND n.node = $1
                   JOIN pubsub_item i ON i.node = n.id AND i.id = k.id WHERE i.at IS DISTINCT FROM k.at";
        let services: Vec<&str> = known.iter().map(|one| one.service.as_str()).collect();
        let ids: Vec<&str> = known.iter().map(|one| one.id.as_str()).collect();
        let times: Vec<Option<i64>> = known.iter().map(|one| one.at.map(|at| at.0)).collect();
        let statement = sqlx::query(sql).bind(node).bind(services).bind(ids);
        let rows = self.all(statement.bind(times)).await?;
        rows.iter()
            .map(|row| Ok((get(row, 0)?, item_at(row, 1)?)))
            .collect()
    }

    async fn conversation_caches_put(&self, lists: Vec<(AccountId, Vec<u8>)>) -> Result<(), Error> {
        // The join skips removed accounts. The order keeps two such statements from deadlocking.
        let sql = "INSERT INTO conversation_cache (account, list)
                   SELECT a.id, given.list FROM unnest($1::bigint[], $2::bytea[]) given (account, list)
                   JOIN account a ON a.id = given.account ORDER BY a.id
                   ON CONFLICT (account) DO UPDATE SET list = excluded.list";
        let (accounts, lists): (Vec<i64>, Vec<Vec<u8>>) =
            lists.into_iter().map(|(id, list)| (id.0, list)).unzip();
        let statement = sqlx::query(sql).bind(accounts).bind(lists);
        self.write(statement).await.map(drop)
    }
}

/// Binds `$2` to `$4` of [`MEMBERSHIP_PAGE`], for the first page of all memberships.
fn first_page(statement: Statement<'_>, limit: u32) -> Statement<'_> {
    statement.bind(false).bind("").bind(i64::from(limit))
}
