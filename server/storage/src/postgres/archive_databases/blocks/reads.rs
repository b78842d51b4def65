//! Reads rows from blocks. PostgreSQL selects the blocks that may match, and their rows are filtered here.

use std::ops::ControlFlow;

use async_trait::async_trait;
use sqlx::AssertSqlSafe;
use sqlx::postgres::PgRow;

use super::codec::Entry;
use super::{Block, Blocks, COLUMNS, overlapping, peer_hash};
use crate::postgres::archive_databases::copy_state::checksum;
use crate::postgres::archive_query::evaluate;
use crate::postgres::archive_reader::ArchiveReader;
use crate::postgres::archive_scan::{Scan, order};
use crate::postgres::pool::{PooledConnection, Statement};
use crate::postgres::word_index::{self, Hash};
use crate::postgres::{get, scalar};
use crate::words::SearchTerms;
use crate::{
    AccountId, ArchiveFilter, ArchivePage, Direction, Error, PageRequest, Position, Timestamp,
    WordPage, WordRange,
};

/// The limits of what one statement returns. Its last block may exceed the bytes.
const STEP_BLOCKS_MAX: i64 = 256;
const STEP_BYTES_MAX: i64 = 1 << 20;
/// The matches per block that the first statement of a scan expects.
const EXPECTED_MATCHES: i64 = 20;

/// The part of a scan that is still to be read. It advances by position, so blocks may be rewritten between its statements.
struct Cursor<'s> {
    scan: Scan<'s>,
    terms: Option<SearchTerms>,
    hashes: Vec<Hash>,
}

impl<'s> Cursor<'s> {
    fn new(scan: &Scan<'s>) -> Cursor<'s> {
        let mut scan = scan.clone();
        scan.narrow_to_listed();
        // Only the first alternative applies to compact rows.
        let text = scan.filter.text.as_deref();
        let terms = text.map(|text| SearchTerms::new(text).swap_remove(0));
        let words = terms.iter().flat_map(|terms| &terms.words);
        Cursor {
            hashes: words.map(|word| word_index::hash(word)).collect(),
            scan,
            terms,
        }
    }

    fn is_exhausted(&self) -> bool {
        self.scan.limit <= 0
            || self.scan.low >= self.scan.high.saturating_sub(1)
            || self.terms.as_ref().is_some_and(SearchTerms::is_empty)
    }

    /// Selects the next blocks that may match. `data` is null beyond `STEP_BYTES_MAX`.
    fn statement(&self, blocks: i64) -> Statement<'static> {
        const PEER: &str = "FROM archive_block_peer WHERE owner = $1 AND peer = $5";
        let scan = &self.scan;
        let peer = scan.filter.with.as_ref().map(|(peer, _)| peer.as_str());
        let mut condition = if peer.is_some() {
            let after = format!("(SELECT greatest($2, first_pos - 1) {PEER})");
            let up_to = format!("(SELECT least($3, last_pos) {PEER})");
            overlapping(&after, &up_to) + " AND $6 = ANY (peer_hashes)"
        } else {
            overlapping("$2", "$3")
        };
        if scan.only.is_some() {
            condition += " AND width_bucket(after_pos, $7) < width_bucket(last_pos, $7)";
        }
        if self.terms.is_some() {
            condition += " AND position($8 IN word_hashes) > 0 AND position($9 IN word_hashes) > 0 AND word_hashes <> ''";
        }

        let sql = format!(
            "SELECT after_pos, last_pos, CASE WHEN sum(octet_length(data)) OVER seen - octet_length(data) < {STEP_BYTES_MAX}
             THEN data END, CASE WHEN $9 <> '' THEN word_hashes END
             FROM (SELECT {COLUMNS}, word_hashes FROM archive_block WHERE {condition} ORDER BY after_pos {order} LIMIT $4) b
             WINDOW seen AS (ORDER BY after_pos {order} ROWS UNBOUNDED PRECEDING) ORDER BY after_pos {order}",
            order = order(scan.direction)
        );
        let hash = |index: usize| {
            self.hashes
                .get(index)
                .map_or(Vec::new(), |hash| hash.to_vec())
        };
        sqlx::query(AssertSqlSafe(sql))
            .bind(scan.owner.0)
            .bind(scan.low)
            .bind(scan.high - 1)
            .bind(blocks)
            .bind(peer.map(str::to_owned))
            .bind(peer.map(peer_hash))
            .bind(scan.only.clone())
            .bind(hash(0))
            .bind(hash(1))
    }

    /// False if the block has several searched words only in different rows.
    fn may_match(&self, block: &PgRow) -> Result<bool, Error> {
        let Some(stored) = get::<Option<&[u8]>>(block, 3)? else {
            return Ok(true);
        };
        let candidates = word_index::candidates(get(block, 0)?, stored, &self.hashes);
        Ok(candidates.is_none_or(|positions| !positions.is_empty()))
    }

    /// The conditions of the SQL function `archive_scan`.
    fn matches(&self, entry: &Entry<'_>) -> bool {
        let scan = &self.scan;
        let is_with = |(peer, resource): &(String, Option<String>)| {
            entry.peer == peer && (resource.is_none() || entry.peer_resource == resource.as_deref())
        };
        let has_terms = |terms: &SearchTerms| entry.words.is_some_and(|words| terms.are_in(words));

        entry.pos > scan.low
            && entry.pos < scan.high
            && entry.flags & scan.mask == scan.mask
            && scan.filter.with.as_ref().is_none_or(is_with)
            && self.terms.as_ref().is_none_or(has_terms)
            && scan.filter.start.is_none_or(|start| entry.at >= start.0)
            && scan.filter.end.is_none_or(|end| entry.at <= end.0)
            && scan
                .only
                .as_ref()
                .is_none_or(|only| only.binary_search(&entry.pos).is_ok())
    }

    fn pass(&mut self, block: &PgRow) -> Result<(), Error> {
        match self.scan.direction {
            Direction::Forward => self.scan.low = get(block, 1)?,
            Direction::Backward => self.scan.high = get::<i64>(block, 0)? + 1,
        }
        Ok(())
    }
}

/// Sums over a range of rows.
#[derive(Default)]
pub(super) struct Totals {
    pub rows: i64,
    pub checksum: i64,
}

impl Blocks {
    /// Passes the scan's rows to `visitor` in order. The filter's text applies too.
    pub(super) async fn visit(
        &mut self,
        scan: &Scan<'_>,
        visitor: &mut (dyn FnMut(Entry<'_>) -> ControlFlow<()> + Send),
    ) -> Result<(), Error> {
        let mut cursor = Cursor::new(scan);
        let mut expected_blocks = scan.limit / EXPECTED_MATCHES;
        let mut passed_blocks = 0;
        while !cursor.is_exhausted() {
            let step = expected_blocks.min(STEP_BLOCKS_MAX - 1) + 1;
            let blocks = self.fetch(scan.owner, cursor.statement(step)).await?;
            let mut is_last_step = (blocks.len() as i64) < step;
            for stored in &blocks {
                if get::<Option<&[u8]>>(stored, 2)?.is_none() {
                    is_last_step = false;
                    break;
                }
                if cursor.may_match(stored)? {
                    let block = Block::read(scan.owner, stored)?;
                    let mut entries = block.entries(&self.damage).await?;
                    entries.retain(|entry| cursor.matches(entry));
                    if scan.direction == Direction::Backward {
                        entries.reverse();
                    }
                    for entry in entries {
                        cursor.scan.limit -= 1;
                        if visitor(entry).is_break() || cursor.scan.limit == 0 {
                            return Ok(());
                        }
                    }
                }
                cursor.pass(stored)?;
                passed_blocks += 1;
            }
            if is_last_step {
                break;
            }

            let found = scan.limit - cursor.scan.limit;
            expected_blocks = cursor.scan.limit.saturating_mul(passed_blocks) / found.max(1);
        }
        Ok(())
    }

    /// Sums the rows above `after` and up to `up_to`, but may stop once it has `limit`. Only the blocks that cross those bounds
    /// are decoded.
    pub(super) async fn totals(
        &mut self,
        owner: AccountId,
        after: i64,
        up_to: i64,
        limit: i64,
    ) -> Result<Totals, Error> {
        let sql = format!(
            "SELECT {COLUMNS}, 0::bigint, 0::bigint FROM archive_block WHERE {}
             UNION ALL SELECT {COLUMNS}, 0, 0 FROM archive_block WHERE {} AND after_pos >= $2
             UNION ALL SELECT 0, 0, NULL, coalesce(sum(row_count), 0), coalesce(sum(position_sum), 0)::bigint
             FROM (SELECT * FROM archive_block WHERE owner = $1 AND after_pos >= $2 AND after_pos < $3 AND last_pos <= $3
             LIMIT $4) whole",
            overlapping("$2", "$2"),
            overlapping("$3", "$3")
        );
        let statement = sqlx::query(AssertSqlSafe(sql))
            .bind(owner.0)
            .bind(after)
            .bind(up_to)
            .bind(limit);

        let mut totals = Totals::default();
        for row in self.fetch(owner, statement).await? {
            totals.rows += get::<i64>(&row, 3)?;
            totals.checksum += get::<i64>(&row, 4)?;
            if get::<Option<&[u8]>>(&row, 2)?.is_some() {
                let block = Block::read(owner, &row)?;
                let mut entries = block.entries(&self.damage).await?;
                entries.retain(|entry| entry.pos > after && entry.pos <= up_to);
                totals.rows += entries.len() as i64;
                totals.checksum += checksum(entries.iter().map(|entry| entry.pos));
            }
        }
        Ok(totals)
    }

    /// The time of the newest row with `peer` within the scan's bounds.
    async fn newest_with(
        &mut self,
        scan: &Scan<'_>,
        peer: &str,
    ) -> Result<Option<Timestamp>, Error> {
        let filter = ArchiveFilter {
            with: Some((peer.to_owned(), None)),
            after: Some(Position(scan.low)),
            before: Some(Position(scan.high)),
            ..ArchiveFilter::default()
        };
        let newest = Scan::new(scan.owner, &filter, Direction::Backward, 1);
        Ok(self.keys(&newest).await?.pop().map(|(_, at)| at))
    }
}

#[async_trait]
impl ArchiveReader for Blocks {
    fn pooled(&mut self) -> &mut PooledConnection {
        &mut self.pooled
    }

    async fn first_at_or_after(&mut self, owner: AccountId, at: Timestamp) -> Result<i64, Error> {
        let sql = "SELECT after_pos FROM archive_block WHERE owner = $1 AND first_at < $2
                   ORDER BY first_at DESC, after_pos DESC LIMIT 1";
        let earlier = self
            .pooled
            .optional(sqlx::query(sql).bind(owner.0).bind(at.0))
            .await?;
        let Some(after) = scalar(earlier)? else {
            return Ok(1);
        };

        let later = ArchiveFilter {
            after: Some(Position(after)),
            start: Some(at),
            ..ArchiveFilter::default()
        };
        let first = self
            .keys(&Scan::new(owner, &later, Direction::Forward, 1))
            .await?
            .pop();
        Ok(first.map_or(i64::MAX, |(pos, _)| pos.0))
    }

    async fn keys(&mut self, scan: &Scan<'_>) -> Result<Vec<(Position, Timestamp)>, Error> {
        let mut keys = Vec::new();
        let mut collect = |entry: Entry<'_>| {
            keys.push((Position(entry.pos), Timestamp(entry.at)));
            ControlFlow::Continue(())
        };
        self.visit(scan, &mut collect).await?;
        Ok(keys)
    }

    async fn words(&mut self, scan: &Scan<'_>, range: &WordRange) -> Result<WordPage, Error> {
        let mut page = WordPage::default();
        let mut collect = |entry: Entry<'_>| {
            page.push(range, entry.pos, entry.words.map(str::to_owned));
            if page.is_partial {
                return ControlFlow::Break(());
            }
            ControlFlow::Continue(())
        };
        self.visit(scan, &mut collect).await?;
        Ok(page)
    }

    async fn count(&mut self, scan: &Scan<'_>) -> Result<u64, Error> {
        let only_bounds = ArchiveFilter {
            after: scan.filter.after,
            before: scan.filter.before,
            ..ArchiveFilter::default()
        };
        if *scan.filter != only_bounds {
            return Ok(self.keys(scan).await?.len() as u64);
        }
        let totals = self
            .totals(
                scan.owner,
                scan.low,
                scan.high.saturating_sub(1),
                scan.limit,
            )
            .await?;
        Ok(totals.rows.min(scan.limit) as u64)
    }

    async fn read_page(
        &mut self,
        scan: Scan<'_>,
        request: &PageRequest,
        test: Option<&str>,
    ) -> Result<(ArchivePage, bool), Error> {
        let mut rows = Vec::new();
        let mut bytes = 0;
        let mut complete = true;
        let mut collect = |entry: Entry<'_>| {
            bytes += entry
                .unpacked_size
                .map_or(entry.stanza.len() as u64, |size| size as u64);
            if rows.len() == request.limit as usize
                || (bytes > request.bytes_max && !rows.is_empty())
            {
                complete = false;
                return ControlFlow::Break(());
            }
            rows.push(entry.to_archived_row());
            ControlFlow::Continue(())
        };
        self.visit(&scan, &mut collect).await?;
        if scan.direction == Direction::Backward {
            rows.reverse();
        }

        let page = ArchivePage {
            rows: rows.into_iter().collect::<Result<_, Error>>()?,
            complete,
            ..ArchivePage::default()
        };
        match test {
            Some(test) => Ok((page, evaluate(&mut self.pooled, scan.owner, test).await?)),
            None => Ok((page, true)),
        }
    }

    async fn peers(
        &mut self,
        scan: &Scan<'_>,
        after: &str,
    ) -> Result<Vec<(String, Timestamp)>, Error> {
        let sql = "SELECT peer, CASE WHEN last_pos < $3 THEN last_at END FROM archive_block_peer
                   WHERE owner = $1 AND last_pos > $2 AND first_pos < $3 AND peer > $4 ORDER BY peer LIMIT $5";
        let mut peers = Vec::new();
        let mut peer = after.to_owned();
        loop {
            let wanted = scan.limit - peers.len() as i64;
            let statement = sqlx::query(sql)
                .bind(scan.owner.0)
                .bind(scan.low)
                .bind(scan.high);
            let candidates = self.pooled.all(statement.bind(&peer).bind(wanted)).await?;
            for candidate in &candidates {
                peer = get(candidate, 0)?;
                let newest = match get(candidate, 1)? {
                    Some(at) => Some(Timestamp(at)),
                    None => self.newest_with(scan, &peer).await?,
                };
                peers.extend(newest.map(|at| (peer.clone(), at)));
            }
            if (candidates.len() as i64) < wanted || peers.len() as i64 == scan.limit {
                return Ok(peers);
            }
        }
    }
}
