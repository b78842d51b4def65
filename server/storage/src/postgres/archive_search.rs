//! XEP-0431: full-text search on PostgreSQL. Rows that refer to a shared message are found through `message_text`. Compact rows,
//! which contain their own stanza, are found through the blocks of word hashes in `archive_words` (see `word_index`).

use sqlx::AssertSqlSafe;

use super::archive_query::{Condition, order};
use super::pool::Lease;
use super::word_index::{self, Hash, LAST_BLOCK};
use super::{get, scalar};
use crate::codec::{corrupt, owner_word};
use crate::words::{MARKED, SearchTerms};
use crate::{AccountId, ArchiveFilter, Direction, Error};

/// The maximum number of blocks that one statement returns.
const STEP_BLOCKS: i64 = 32;

/// A search in one archive, between the exclusive bounds `low` and `high`.
pub(super) struct Search<'s> {
    pub owner: AccountId,
    pub filter: &'s ArchiveFilter,
    pub text: &'s str,
    pub low: i64,
    pub high: i64,
    pub direction: Direction,
    /// At least 1.
    pub limit: usize,
}

impl Search<'_> {
    /// The positions of the first matching rows in the search's direction.
    pub(super) async fn positions(&self, lease: &mut Lease) -> Result<Vec<i64>, Error> {
        let alternatives = SearchTerms::new(self.text);
        // Only the first alternative applies to compact rows. The second is for text that earlier versions indexed.
        let mut found = if alternatives[0].is_empty() {
            Vec::new()
        } else {
            self.in_compact_rows(lease, &alternatives[0]).await?
        };
        // If the page is already full, narrow the bounds, because PostgreSQL may search for a common word row by row.
        let bounds = match (found.get(self.limit - 1), self.direction) {
            (None, _) => (self.low, self.high),
            (Some(last), Direction::Forward) => (self.low, *last),
            (Some(last), Direction::Backward) => (*last, self.high),
        };
        found.extend(self.in_messages(lease, &alternatives, bounds).await?);
        found.sort_unstable();
        found.dedup();
        if self.direction == Direction::Backward {
            found.reverse();
        }
        found.truncate(self.limit);
        Ok(found)
    }

    async fn in_messages(
        &self,
        lease: &mut Lease,
        alternatives: &[SearchTerms],
        (low, high): (i64, i64),
    ) -> Result<Vec<i64>, Error> {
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
        select_positions(lease, sql, condition).await
    }

    async fn in_compact_rows(
        &self,
        lease: &mut Lease,
        terms: &SearchTerms,
    ) -> Result<Vec<i64>, Error> {
        let last_block = sqlx::query(LAST_BLOCK).bind(self.owner.0);
        let Some(indexed) = scalar::<i64>(lease.optional(last_block).await?)? else {
            return Ok(Vec::new());
        };
        let hashes: Vec<Hash> = terms
            .words
            .iter()
            .map(|word| word_index::hash(word))
            .collect();
        let (mut found, mut ranges) = (Vec::new(), Vec::new());
        let unindexed = (indexed + 1, i64::MAX);
        if self.direction == Direction::Backward {
            ranges.push(unindexed);
        }
        // Blocks that are written from now on are above `indexed`.
        let mut rest = Some((i64::MIN, indexed.min(self.high)));
        while let Some(between) = rest.filter(|_| found.len() < self.limit) {
            rest = self
                .read_blocks(lease, &hashes, between, &mut ranges)
                .await?;
            if rest.is_none() && self.direction == Direction::Forward {
                ranges.push(unindexed);
            }
            found.extend(self.in_ranges(lease, terms, &ranges).await?);
            ranges.clear();
        }
        Ok(found)
    }

    /// Reads the next blocks whose `after_pos` is between the exclusive bounds, and adds the ranges of positions that may match.
    /// Returns the bounds of the remaining blocks.
    async fn read_blocks(
        &self,
        lease: &mut Lease,
        hashes: &[Hash],
        (above, below): (i64, i64),
        ranges: &mut Vec<(i64, i64)>,
    ) -> Result<Option<(i64, i64)>, Error> {
        let sql = format!(
            "SELECT after_pos, last_pos, hashes FROM archive_words
             WHERE owner = $1 AND after_pos > $2 AND after_pos < $3 AND last_pos > $4
             AND (hashes IS NULL OR (hashes <> '' AND position($5 IN hashes) > 0 AND position($6 IN hashes) > 0))
             ORDER BY after_pos {} LIMIT {STEP_BLOCKS}",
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
        let blocks = lease.all(statement).await?;
        let mut rest = None;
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
            rest = Some(match self.direction {
                Direction::Forward => (after_pos, below),
                Direction::Backward => {
                    ranges[start..].reverse();
                    (above, after_pos)
                }
            });
        }
        Ok(rest.filter(|_| blocks.len() as i64 == STEP_BLOCKS))
    }

    /// The first matching compact rows in these inclusive ranges, which are in the search's direction.
    async fn in_ranges(
        &self,
        lease: &mut Lease,
        terms: &SearchTerms,
        ranges: &[(i64, i64)],
    ) -> Result<Vec<i64>, Error> {
        if ranges.is_empty() {
            return Ok(Vec::new());
        }
        let (first, last): (Vec<i64>, Vec<i64>) = ranges.iter().copied().unzip();
        let mut condition = Condition::new(self.owner, self.filter, self.low, self.high)?;
        let (first, last) = (condition.add(first)?, condition.add(last)?);
        let words = condition.add(terms.words.clone())?;
        let parts = condition.add(patterns(terms))?;
        let (order, limit) = (order(self.direction), self.limit);
        // `coalesce` hides the word test from the planner, which would misjudge its selectivity.
        let sql = format!(
            "SELECT a.pos FROM unnest({first}, {last}) WITH ORDINALITY r (first, last, number), LATERAL
             (SELECT a.pos FROM archive a WHERE {} AND a.pos BETWEEN r.first AND r.last
             AND coalesce(string_to_array(a.words, ' ') @> {words} AND a.words LIKE ALL ({parts}), false)
             ORDER BY a.pos {order} LIMIT {limit}) a ORDER BY r.number, a.pos {order} LIMIT {limit}",
            condition.sql
        );
        select_positions(lease, sql, condition).await
    }
}

async fn select_positions(
    lease: &mut Lease,
    sql: String,
    condition: Condition,
) -> Result<Vec<i64>, Error> {
    let statement = sqlx::query_with(AssertSqlSafe(sql), condition.arguments);
    let rows = lease.all(statement).await?;
    rows.iter().map(|row| get(row, 0)).collect()
}

/// The `LIKE` patterns for substring terms. These contain only letters, marks and digits, so they need no escaping.
fn patterns(terms: &SearchTerms) -> Vec<String> {
    let parts = terms.parts.iter();
    parts.map(|part| format!("%{part}%")).collect()
}

/// The SQL condition that a row's shared message contains all search terms. Its values are bound in `condition`.
fn message_has(
    owner: AccountId,
    terms: &SearchTerms,
    condition: &mut Condition,
) -> Result<String, Error> {
    let mut all = Vec::new();
    if !terms.words.is_empty() || terms.is_empty() {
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
    // An empty search matches nothing.
    if words.is_empty() {
        return "':none'".into();
    }
    let mut query = format!("'{}'", owner_word(owner));
    for word in words {
        query.push_str(&format!(" & '{word}'"));
    }
    query
}
