//! XEP-0431: full-text search on PostgreSQL.
//!
//! An archive can mix compact and shared rows, so a search looks in both and merges the positions. A *shared* row refers to a
//! stanza in the table `message`, whose words PostgreSQL indexes in `message_text`.
//!
//! Compact rows are found through the blocks in `archive_words`, whose word hashes have 16 bits. A block's hashes are empty if
//! its rows have no words, and null if they are unknown. Hashes can collide, so a block yields only *candidates*, whose words are
//! then checked. Blocks are written in the background, so all rows above the last block are candidates too, as are those of a
//! block with unknown hashes.
//!
//! A `Scan` has the query's owner, filter, direction and limit. Its `low` and `high` are exclusive bounds for the positions. Its
//! `only`, if set, lists the positions that may be returned.

use sqlx::AssertSqlSafe;

use super::archive_query::Condition;
use super::archive_scan::{Scan, order, patterns};
use super::pool::PooledConnection;
use super::word_index::{self, Hash, LAST_BLOCK};
use super::{get, scalar};
use crate::codec::{corrupt, owner_word};
use crate::words::{MARKED, SearchTerms};
use crate::{AccountId, Direction, Error};

/// The number of blocks that the first statement returns. It is small, because for a common word these already fill the page.
const FIRST_STEP_BLOCKS: i64 = 2;
/// The same for later statements.
const STEP_BLOCKS: i64 = 32;

impl Scan<'_> {
    /// The positions of the first rows that contain all words of `text`, in the scan's direction. Its limit is at least 1.
    pub(super) async fn search(
        &self,
        pooled: &mut PooledConnection,
        text: &str,
    ) -> Result<Vec<i64>, Error> {
        let alternatives = SearchTerms::new(text);
        // Only the first alternative applies to compact rows. The second is for text that earlier versions indexed.
        let mut found = if alternatives[0].is_empty() {
            Vec::new()
        } else {
            self.in_compact_rows(pooled, &alternatives[0]).await?
        };
        // If the page is already full, narrow the bounds, because PostgreSQL may search for a common word row by row.
        let bounds = match (found.get(self.limit as usize - 1), self.direction) {
            (None, _) => (self.low, self.high),
            (Some(last), Direction::Forward) => (self.low, *last),
            (Some(last), Direction::Backward) => (*last, self.high),
        };
        found.extend(self.in_messages(pooled, &alternatives, bounds).await?);
        found.sort_unstable();
        found.dedup();
        if self.direction == Direction::Backward {
            found.reverse();
        }
        found.truncate(self.limit as usize);
        Ok(found)
    }

    /// The positions of the first shared rows between the exclusive bounds that match any of the alternatives.
    async fn in_messages(
        &self,
        pooled: &mut PooledConnection,
        alternatives: &[SearchTerms],
        (low, high): (i64, i64),
    ) -> Result<Vec<i64>, Error> {
        // The search below may read every row of the archive, and most archives have no shared rows. So the index is first asked
        // whether any of the owner's shared messages has the words.
        let indexed = |terms: &SearchTerms| format!("({})", tsquery(self.owner, &terms.words));
        let any: Vec<String> = alternatives.iter().map(indexed).collect();
        let probe = sqlx::query("SELECT message_text_has($1::tsquery)").bind(any.join(" | "));
        if !get::<bool>(&pooled.one(probe).await?, 0)? {
            return Ok(Vec::new());
        }
        let mut condition = Condition::new(self.owner, self.filter, low, high)?;
        let mut any = Vec::new();
        for terms in alternatives {
            any.push(message_has(self.owner, terms, &mut condition)?);
        }
        let sql = format!(
            "SELECT a.pos FROM archive a WHERE {} AND ({}) ORDER BY a.pos {} LIMIT {}",
            condition.sql,
            any.join(" OR "),
            order(self.direction),
            self.limit
        );
        let rows = pooled
            .all(sqlx::query_with(AssertSqlSafe(sql), condition.arguments))
            .await?;
        rows.iter().map(|row| get(row, 0)).collect()
    }

    /// Searches the candidates that the blocks yield, and all rows above the last block, until the scan's limit is reached.
    async fn in_compact_rows(
        &self,
        pooled: &mut PooledConnection,
        terms: &SearchTerms,
    ) -> Result<Vec<i64>, Error> {
        // An owner gets a block before its first compact row, so without one there is nothing to search.
        let last_block = sqlx::query(LAST_BLOCK).bind(self.owner.0);
        let Some(indexed_up_to) = scalar::<i64>(pooled.optional(last_block).await?)? else {
            return Ok(Vec::new());
        };
        let hashes: Vec<Hash> = terms
            .words
            .iter()
            .map(|word| word_index::hash(word))
            .collect();
        let (mut found, mut ranges) = (Vec::new(), Vec::new());
        // The rows above the last block are the newest, so a backward search checks them first and a forward search last.
        let unindexed = [(indexed_up_to + 1, i64::MAX)];
        if self.direction == Direction::Backward {
            self.in_ranges(pooled, terms, &unindexed, &mut found)
                .await?;
        }
        // Blocks that are written from now on cover only rows in `unindexed`, so the bounds exclude them.
        let mut remaining_bounds = Some((i64::MIN, indexed_up_to.min(self.high)));
        let mut block_limit = FIRST_STEP_BLOCKS;
        while let Some(bounds) = remaining_bounds.filter(|_| found.len() < self.limit as usize) {
            remaining_bounds = self
                .read_blocks(pooled, &hashes, bounds, block_limit, &mut ranges)
                .await?;
            block_limit = STEP_BLOCKS;
            if remaining_bounds.is_none() && self.direction == Direction::Forward {
                ranges.extend(unindexed);
            }
            self.in_ranges(pooled, terms, &ranges, &mut found).await?;
            ranges.clear();
        }
        Ok(found)
    }

    /// Reads the next `limit` blocks whose `after_pos` is between the exclusive bounds, and adds their candidates to `ranges` in
    /// the search's direction. Returns the bounds for the next call, or `None` if there are no more blocks.
    ///
    /// The query is only a rough filter: it skips blocks that lack one of the first two hashes. `word_index::candidates` then
    /// finds the rows that have all hashes. If the block's hashes are unknown, or the search has only substrings and thus no
    /// hashes, the whole block is one range.
    async fn read_blocks(
        &self,
        pooled: &mut PooledConnection,
        hashes: &[Hash],
        (above, below): (i64, i64),
        limit: i64,
        ranges: &mut Vec<(i64, i64)>,
    ) -> Result<Option<(i64, i64)>, Error> {
        let sql = format!(
            "SELECT after_pos, last_pos, hashes FROM archive_words
             WHERE owner = $1 AND after_pos > $2 AND after_pos < $3 AND last_pos > $4
             AND (hashes IS NULL OR (hashes <> '' AND position($5 IN hashes) > 0 AND position($6 IN hashes) > 0))
             ORDER BY after_pos {} LIMIT {limit}",
            order(self.direction)
        );
        let bytes = |hash: Option<&Hash>| hash.map(|hash| hash.to_vec()).unwrap_or_default();
        let statement = sqlx::query(AssertSqlSafe(sql))
            .bind(self.owner.0)
            .bind(above)
            .bind(below)
            .bind(self.low)
            .bind(bytes(hashes.first()))
            .bind(bytes(hashes.get(1)));
        let blocks = pooled.all(statement).await?;
        let mut remaining_bounds = None;
        for block in &blocks {
            let (after_pos, last_pos): (i64, i64) = (get(block, 0)?, get(block, 1)?);
            let start = ranges.len();
            match get::<Option<&[u8]>>(block, 2)?.filter(|_| !hashes.is_empty()) {
                None => ranges.push((after_pos + 1, last_pos)),
                Some(stored) => {
                    let found = word_index::candidates(after_pos, stored, hashes);
                    let found = found.ok_or_else(|| corrupt("the search index is damaged"))?;
                    ranges.extend(found.into_iter().map(|pos| (pos, pos)));
                }
            }
            remaining_bounds = Some(match self.direction {
                Direction::Forward => (after_pos, below),
                Direction::Backward => {
                    ranges[start..].reverse();
                    (above, after_pos)
                }
            });
        }
        Ok(remaining_bounds.filter(|_| blocks.len() as i64 == limit))
    }

    /// Adds matching compact rows to `found` until it is full. The ranges are inclusive, and in the search's direction.
    async fn in_ranges(
        &self,
        pooled: &mut PooledConnection,
        terms: &SearchTerms,
        ranges: &[(i64, i64)],
        found: &mut Vec<i64>,
    ) -> Result<(), Error> {
        // Each group takes one statement. It is either one longer range, or consecutive ranges of a single position each.
        let groups: Vec<&[(i64, i64)]> = ranges.chunk_by(|a, b| a.0 == a.1 && b.0 == b.1).collect();
        for group in groups {
            let mut scan = self.clone();
            (scan.terms, scan.limit) = (Some(terms), self.limit - found.len() as i64);
            let (first, last) = (group[0], group[group.len() - 1]);
            scan.low = scan.low.max(first.0.min(last.0) - 1);
            scan.high = scan.high.min(first.1.max(last.1).saturating_add(1));
            // Blocks may overlap, so continue beyond the last match in order not to find a row twice.
            match (found.last(), self.direction) {
                (Some(pos), Direction::Forward) => scan.low = scan.low.max(*pos),
                (Some(pos), Direction::Backward) => scan.high = scan.high.min(*pos),
                (None, _) => {}
            }
            // Read only the group's positions, not the rows between them. If the query itself lists positions, that list must
            // stay. The words of every row are checked in either case.
            if group.len() > 1 && scan.only.is_none() {
                scan.only = Some(group.iter().map(|range| range.0).collect());
            }
            if scan.limit > 0 {
                found.extend(scan.keys(pooled).await?.iter().map(|(pos, _)| pos.0));
            }
        }
        Ok(())
    }
}

/// The SQL condition that a row's shared message contains all search terms. Its values are bound in `condition`. `terms.parts`
/// are in scripts without spaces, and match as substrings. With `is_unmarked`, the terms are in the older index format, so texts
/// in the current one, which contain the pseudo-word `MARKED`, are excluded.
fn message_has(
    owner: AccountId,
    terms: &SearchTerms,
    condition: &mut Condition,
) -> Result<String, Error> {
    if terms.is_empty() {
        return Ok("false".into());
    }
    let mut all = Vec::new();
    if !terms.words.is_empty() {
        all.push(format!(
            "a.message IN (SELECT t.message FROM message_text t WHERE t.words @@ {}::tsquery)",
            condition.add(tsquery(owner, &terms.words))?
        ));
    }
    if !terms.parts.is_empty() {
        // A scalar subquery cannot become a join, so only this owner's texts are examined.
        all.push(format!(
            "a.message IS NOT NULL AND coalesce((SELECT t.content LIKE ALL ({}::text[])
             AND NOT ({} AND t.content LIKE '%{MARKED}%') FROM message_text t WHERE t.message = a.message), false)",
            condition.add(patterns(terms))?,
            terms.is_unmarked
        ));
    }
    Ok(all.join(" AND "))
}

/// The `tsquery` for all the words, plus the pseudo-word that restricts it to the owner's messages. Words contain only letters
/// and digits, so they need no escaping.
fn tsquery(owner: AccountId, words: &[String]) -> String {
    let mut query = format!("'{}'", owner_word(owner));
    for word in words {
        query.push_str(&format!(" & '{word}'"));
    }
    query
}
