//! Archive queries on SQLite: pages of messages, time ranges and debts (messages that no client has acknowledged yet).
//!
//! Pages contain only rows with `flags & 1`; the others exist only for delivery. Rows that are not compact refer to a shared
//! message, whose words are in `message_text`, and in the full-text index `message_words` up to the id in `words_head`.

use std::collections::HashMap;

use rusqlite::types::Value;
use rusqlite::{Connection, Row, params, params_from_iter};

use super::search_steps::{ALL_MESSAGES, STEP_ROWS, Step};
use super::{all, blob, error, optional};
use crate::clock_steps::{self, ClockSteps};
use crate::codec::{decode_kind, decode_watermark, newest_row_watermark, owner_word};
use crate::packing::stanza_of;
use crate::words::{MARKED, SearchTerms};
use crate::{
    AccountId, ArchiveFilter, ArchivePage, ArchivedRow, DEBT_SCAN_ROWS_MAX, DebtPage, DebtTotals,
    Direction, Error, PageRequest, Position, RowFlags, Timestamp, Watermark, WordPage, WordRange,
};

/// The columns that `archived_row` reads. `unpacked_size` is set if the stanza is stored compressed.
const COLUMNS: &str = "a.pos, a.at, a.flags, a.kind, a.peer, a.peer_resource, coalesce(a.own_bytes, m.bytes), a.unpacked_size";

fn archived_row(row: &Row<'_>) -> rusqlite::Result<Result<ArchivedRow, Error>> {
    let kind = decode_kind(row.get(3)?);
    let stanza = stanza_of(blob(row, 6)?, row.get(7)?);
    // `kind` and `bytes` are placeholders here. Decoding them can fail with the storage's own error, which is the inner result.
    let partial = ArchivedRow {
        pos: Position(row.get(0)?),
        at: Timestamp(row.get(1)?),
        flags: RowFlags::from_bits(row.get(2)?),
        kind: crate::MessageKind::Normal,
        peer: row.get(4)?,
        peer_resource: row.get(5)?,
        bytes: bytes::Bytes::new(),
    };
    Ok(kind.and_then(|kind| {
        stanza.map(|bytes| ArchivedRow {
            kind,
            bytes,
            ..partial
        })
    }))
}

/// Reads the recorded backward steps of the clock.
pub(super) fn clock_steps(connection: &Connection) -> Result<ClockSteps, Error> {
    let sql = "SELECT value FROM meta WHERE key = ?1";
    let stored = optional(connection, sql, [clock_steps::KEY], |row| blob(row, 0))?;
    ClockSteps::decode(stored.as_deref())
}

/// Finds by binary search the first position whose row is not before `at`, or one past the end. `at` must not be within a backward
/// clock step, where times do not increase with positions.
pub(super) fn first_at_or_after(
    connection: &Connection,
    owner: AccountId,
    at: Timestamp,
) -> Result<i64, Error> {
    let ends = optional(
        connection,
        "SELECT (SELECT min(pos) FROM archive WHERE owner = ?1), (SELECT max(pos) FROM archive WHERE owner = ?1)",
        [owner.0],
        |row| Ok((row.get::<_, Option<i64>>(0)?, row.get::<_, Option<i64>>(1)?)),
    )?;
    let Some((Some(first), Some(last))) = ends else {
        return Ok(1);
    };
    let (mut low, mut high) = (first, last + 1);
    while low < high {
        let middle = low + (high - low) / 2;
        let row = optional(
            connection,
            "SELECT pos, at FROM archive WHERE owner = ?1 AND pos >= ?2 ORDER BY pos LIMIT 1",
            [owner.0, middle],
            |row| Ok((row.get::<_, i64>(0)?, row.get::<_, i64>(1)?)),
        )?;
        match row {
            Some((pos, row_time)) if row_time < at.0 => low = pos + 1,
            _ => high = middle,
        }
    }
    Ok(low)
}

/// Exclusive bounds of the positions a filter allows.
fn bounds(
    connection: &Connection,
    owner: AccountId,
    filter: &ArchiveFilter,
) -> Result<(i64, i64), Error> {
    let mut low = filter.after.map_or(0, |pos| pos.0);
    let mut high = filter.before.map_or(i64::MAX, |pos| pos.0);
    if filter.start.is_none() && filter.end.is_none() {
        return Ok((low, high));
    }
    // If the clock was set back across a time, `around` widens it to the ends of that period, where the binary search is valid.
    let steps = clock_steps(connection)?;
    if let Some(start) = filter.start {
        let (start, _) = steps.around(start);
        low = low.max(first_at_or_after(connection, owner, start)? - 1);
    }
    if let Some(end) = filter.end {
        let (_, end) = steps.around(Timestamp(end.0.saturating_add(1)));
        high = high.min(first_at_or_after(connection, owner, end)?);
    }
    Ok((low, high))
}

/// The parameters before those of the conditions: the owner (?1), the bounds of positions (?2, ?3), and the bounds of the message
/// ids that a search asks the word index for (?4, ?5).
const FIXED_PARAMETERS: usize = 5;

/// Appends a condition's value to `values`, and returns its placeholder.
fn placeholder(values: &mut Vec<Value>, value: Value) -> String {
    values.push(value);
    format!("?{}", FIXED_PARAMETERS + values.len())
}

/// The fixed parameters, followed by the values of the conditions.
fn parameter_values(
    owner: AccountId,
    (low, high): (i64, i64),
    (first, last): (i64, i64),
    values: &[Value],
) -> Vec<Value> {
    let mut parameters = Vec::from([owner.0, low, high].map(Value::Integer));
    // A statement takes parameters up to the highest number in it, which is ?3 if there are no conditions.
    if !values.is_empty() {
        parameters.extend([first, last].map(Value::Integer));
        parameters.extend_from_slice(values);
    }
    parameters
}

/// The SQL for a filter's conditions other than its position bounds, and their values.
fn conditions(
    owner: AccountId,
    filter: &ArchiveFilter,
    has_compact_rows: bool,
) -> (String, Vec<Value>) {
    let mut sql = String::new();
    let mut values = Vec::new();
    let mut add = |text: &str, value: Value| {
        sql.push_str(&text.replace("?N", &placeholder(&mut values, value)));
    };
    // The position bounds suffice, except within a backward clock step.
    if let Some(start) = filter.start {
        add(" AND a.at >= ?N", start.0.into());
    }
    if let Some(end) = filter.end {
        add(" AND a.at <= ?N", end.0.into());
    }
    if let Some((peer, resource)) = &filter.with {
        add(" AND a.peer = ?N", peer.clone().into());
        if let Some(resource) = resource {
            add(" AND a.peer_resource = ?N", resource.clone().into());
        }
    }
    if let Some(ids) = &filter.ids {
        let list: Vec<i64> = ids.iter().map(|pos| pos.0).collect();
        let json = serde_json::to_string(&list).expect("integers have a JSON form");
        add(
            " AND a.pos IN (SELECT value FROM json_each(?N))",
            json.into(),
        );
    }
    if let Some(text) = &filter.text {
        // The first alternative splits the text as this version indexes it. A second one, if any, splits it as older versions
        // did.
        let alternatives = SearchTerms::new(text);
        let mut any = Vec::new();
        if has_compact_rows && !alternatives[0].is_empty() {
            let mut parts = alternatives[0].parts.clone();
            parts.extend(alternatives[0].words.iter().map(|word| format!(" {word} ")));
            let parts = serde_json::to_string(&parts).expect("strings have a JSON form");
            any.push(format!(
                "a.words IS NOT NULL AND NOT EXISTS
                 (SELECT 1 FROM json_each({}) p WHERE instr(' ' || a.words || ' ', p.value) = 0)",
                placeholder(&mut values, parts.into())
            ));
        }
        for terms in alternatives {
            any.push(has_words(owner, terms, &mut values));
        }
        sql.push_str(&format!(" AND ({})", any.join(" OR ")));
    }
    (sql, values)
}

/// The SQL condition that a row's message contains all search terms. Its parameters are appended to `values`.
///
/// `parts` are terms in scripts without spaces, which match as substrings. Older versions dropped combining marks from such text.
/// Terms split that way (`is_unmarked`) skip the texts that kept their marks, which have the pseudo-word `MARKED`. All owners
/// share the index, so `words` are searched together with the pseudo-word that marks the owner's messages.
fn has_words(owner: AccountId, terms: SearchTerms, values: &mut Vec<Value>) -> String {
    let json = |texts: &[String]| serde_json::to_string(texts).expect("strings have a JSON form");
    let mut all = Vec::new();
    if !terms.parts.is_empty() {
        all.push(format!(
            "EXISTS (SELECT 1 FROM message_text t WHERE t.message = a.message
             AND NOT ({} AND instr(t.content, '{MARKED}') > 0)
             AND NOT EXISTS (SELECT 1 FROM json_each({}) p WHERE instr(t.content, p.value) = 0))",
            terms.is_unmarked,
            placeholder(values, json(&terms.parts).into())
        ));
    }
    if !terms.words.is_empty() || terms.is_empty() {
        let mut words = terms.words;
        // An empty search matches nothing, because no owner has this word.
        words.push(if words.is_empty() {
            ":".into()
        } else {
            owner_word(owner)
        });
        // Quoting keeps FTS5 from reading a word as query syntax.
        let matching = format!("\"{}\"", words.join("\" AND \""));
        // The second SELECT scans the texts that are not indexed yet.
        all.push(format!(
            "a.message IN (SELECT rowid FROM message_words WHERE message_words MATCH {} AND rowid BETWEEN ?4 AND ?5
             UNION ALL SELECT t.message FROM message_text t WHERE t.message BETWEEN max(?4, (SELECT up_to + 1 FROM words_head)) AND ?5
             AND NOT EXISTS (SELECT 1 FROM json_each({}) w WHERE instr(' ' || t.content || ' ', ' ' || w.value || ' ') = 0))",
            placeholder(values, matching.into()),
            placeholder(values, json(&words).into())
        ));
    }
    all.join(" AND ")
}

/// Whether the owner has compact rows, which only an archive that was copied from PostgreSQL has. `archive_words` is
/// PostgreSQL's search index for such rows, and is copied with them. Here it only shows that they exist: a search reads all of
/// them.
fn has_compact_rows(connection: &Connection, owner: AccountId) -> Result<bool, Error> {
    let sql = "SELECT 1 FROM archive_words WHERE owner = ?1";
    Ok(optional(connection, sql, [owner.0], |_| Ok(()))?.is_some())
}

/// Reads one page, and one more row to learn whether the page is the last. A text search reads the archive in growing steps, and
/// asks the word index only for the message ids of each step, so that a common word stays cheap. Other queries take one step.
pub(super) fn page(
    connection: &Connection,
    owner: AccountId,
    filter: &ArchiveFilter,
    request: &PageRequest,
) -> Result<ArchivePage, Error> {
    let (low, high) = bounds(connection, owner, filter)?;
    let has_compact_rows = filter.text.is_some() && has_compact_rows(connection, owner)?;
    let (conditions, values) = conditions(owner, filter, has_compact_rows);
    let from = format!(
        "FROM archive a LEFT JOIN message m ON m.id = a.message
         WHERE a.owner = ?1 AND a.pos > ?2 AND a.pos < ?3 AND a.flags & 1 = 1{conditions}"
    );
    let bind = |positions: (i64, i64), messages: (i64, i64)| {
        params_from_iter(parameter_values(owner, positions, messages, &values))
    };
    let anchor = request.anchor.map(|pos| pos.0);
    let (range, order) = match request.direction {
        Direction::Forward => ((low.max(anchor.unwrap_or(0)), high), "ASC"),
        Direction::Backward => ((low, high.min(anchor.unwrap_or(i64::MAX))), "DESC"),
    };
    let limit = i64::from(request.limit) + 1;
    let sql = format!("SELECT {COLUMNS} {from} ORDER BY a.pos {order} LIMIT {limit}");
    let mut statement = connection.prepare_cached(&sql).map_err(error)?;
    let mut step_rows = STEP_ROWS.into_iter().filter(|_| filter.text.is_some());
    let (mut rows, mut size, mut complete, mut remaining) = (Vec::new(), 0, true, Some(range));
    while let Some(range) = remaining.filter(|_| complete) {
        let step_size = step_rows.next();
        let step = Step::first_of(connection, owner, range, request.direction, step_size)?;
        remaining = step.rest;
        let parameters = bind(step.positions, step.messages);
        let mut cursor = statement.query(parameters).map_err(error)?;
        while let Some(row) = cursor.next().map_err(error)? {
            let row = archived_row(row).map_err(error)??;
            size += row.bytes.len() as u64;
            if rows.len() >= request.limit as usize
                || (size > request.bytes_max && !rows.is_empty())
            {
                complete = false;
                break;
            }
            rows.push(row);
        }
    }
    if request.direction == Direction::Backward {
        rows.reverse();
    }
    let mut count = None;
    if request.count_max > 0 {
        let max = i64::from(request.count_max);
        let sql = format!("SELECT count(*) FROM (SELECT 1 {from} LIMIT {})", max + 1);
        let counted: Option<i64> =
            optional(connection, &sql, bind((low, high), ALL_MESSAGES), |row| {
                row.get(0)
            })?;
        count = counted.filter(|n| *n <= max).map(|n| n as u64);
    }
    Ok(ArchivePage {
        rows,
        complete,
        is_cut_short: false,
        count,
    })
}

/// Reads the words of compact rows and of shared messages.
pub(super) fn words(
    connection: &Connection,
    owner: AccountId,
    range: &WordRange,
) -> Result<WordPage, Error> {
    let positions = bounds(connection, owner, &range.filter)?;
    let (conditions, values) = conditions(owner, &range.filter, false);
    let order = match range.direction {
        Direction::Forward => "ASC",
        Direction::Backward => "DESC",
    };
    // The planner prefers the primary key, and would then pass any number of rows of other conversations.
    let index = match range.filter.with {
        Some(_) => "INDEXED BY archive_peer",
        None => "",
    };
    let sql = format!(
        "SELECT a.pos, coalesce(a.words, t.content) FROM archive a {index} LEFT JOIN message_text t ON t.message = a.message
         WHERE a.owner = ?1 AND a.pos > ?2 AND a.pos < ?3 AND a.flags & 1 = 1{conditions} ORDER BY a.pos {order}"
    );
    let mut statement = connection.prepare_cached(&sql).map_err(error)?;
    let parameters = params_from_iter(parameter_values(owner, positions, ALL_MESSAGES, &values));
    let mut cursor = statement.query(parameters).map_err(error)?;

    let mut page = WordPage::default();
    while !page.is_partial
        && let Some(row) = cursor.next().map_err(error)?
    {
        let pos: i64 = row.get(0).map_err(error)?;
        let words: Option<String> = row.get(1).map_err(error)?;
        page.push(range, pos, words);
    }
    Ok(page)
}

/// Reads the owner's watermark (`acked_up_to`), and the acknowledged ranges above that (`acked_above`).
///
/// The position is stored in two places, and the higher one counts. Besides `archive_owner`, each new row can record it in the
/// upper bits of its `flags`, which saves a write for each message. `newest_row_watermark!` reads it from the newest row.
pub(super) fn watermark(connection: &Connection, owner: AccountId) -> Result<Watermark, Error> {
    let stored = optional(
        connection,
        concat!(
            "SELECT max(o.acked_up_to, coalesce(",
            newest_row_watermark!(),
            ", 0)), o.acked_above FROM archive_owner o WHERE o.owner = ?1"
        ),
        [owner.0],
        |row| Ok((row.get(0)?, blob(row, 1)?)),
    )?;
    stored.map_or(Ok(Watermark::default()), |(up_to, above)| {
        decode_watermark(up_to, &above)
    })
}

/// The result of scanning an archive for debts.
pub(super) struct DebtScan {
    pub positions: Vec<Position>,
    /// The last scanned position, or the start of the scan if there were no rows.
    pub up_to: Position,
    /// Whether the scan reached the end of the archive.
    pub complete: bool,
}

/// The debts among the next `scan_rows` rows after `after`.
pub(super) fn debt_scan(
    connection: &Connection,
    owner: AccountId,
    after: Position,
    scan_rows: u32,
) -> Result<DebtScan, Error> {
    let watermark = watermark(connection, owner)?;
    let after = after.max(watermark.acked_up_to);
    let scanned = all(
        connection,
        "SELECT pos, flags FROM archive WHERE owner = ?1 AND pos > ?2 ORDER BY pos LIMIT ?3",
        params![owner.0, after.0, scan_rows],
        |row| Ok((Position(row.get(0)?), RowFlags::from_bits(row.get(1)?))),
    )?;
    Ok(DebtScan {
        up_to: scanned.last().map_or(after, |(pos, _)| *pos),
        complete: scanned.len() < scan_rows as usize,
        positions: scanned
            .into_iter()
            .filter(|(pos, flags)| flags.debt && !watermark.covers(*pos))
            .map(|(pos, _)| pos)
            .collect(),
    })
}

/// Reads the debts after `after`, within `limit` and `bytes_max`, but at least one even if it is larger. The page's `up_to` is
/// where the next page starts. An incomplete page can be empty, because only a limited number of rows is scanned.
pub(super) fn debts(
    connection: &Connection,
    owner: AccountId,
    after: Position,
    limit: u32,
    bytes_max: u64,
) -> Result<DebtPage, Error> {
    let debt_scan = debt_scan(connection, owner, after, DEBT_SCAN_ROWS_MAX)?;
    let sql = format!(
        "SELECT {COLUMNS} FROM archive a LEFT JOIN message m ON m.id = a.message WHERE a.owner = ?1 AND a.pos = ?2"
    );
    let mut page = DebtPage {
        rows: Vec::new(),
        up_to: debt_scan.up_to,
        complete: debt_scan.complete,
    };
    let mut size = 0;
    for pos in debt_scan.positions {
        let row = optional(connection, &sql, params![owner.0, pos.0], archived_row)?;
        let row = row.ok_or_else(|| Error::Corrupt("a row vanished from a snapshot".into()))??;
        size += row.bytes.len() as u64;
        if page.rows.len() >= limit as usize || (size > bytes_max && !page.rows.is_empty()) {
            page.up_to = page.rows.last().map_or(after, |row| row.pos);
            page.complete = false;
            break;
        }
        page.rows.push(row);
    }
    Ok(page)
}

/// Adds up the debts after each owner's stored watermark, including those that a newer row or a range marks as acknowledged.
pub(super) fn debt_bounds(
    connection: &Connection,
    owners: &[AccountId],
) -> Result<HashMap<AccountId, DebtTotals>, Error> {
    let sql = "SELECT coalesce(a.unpacked_size, length(coalesce(a.own_bytes, m.bytes))), a.flags
               FROM archive a LEFT JOIN message m ON m.id = a.message
               WHERE a.owner = ?1 AND a.pos > (SELECT acked_up_to FROM archive_owner WHERE owner = ?1) LIMIT ?2";
    let mut bounds = HashMap::new();
    for owner in owners {
        let rows = all(
            connection,
            sql,
            params![owner.0, DEBT_SCAN_ROWS_MAX],
            |row| {
                Ok((
                    row.get::<_, Option<i64>>(0)?,
                    RowFlags::from_bits(row.get(1)?),
                ))
            },
        )?;
        if rows.len() == DEBT_SCAN_ROWS_MAX as usize {
            continue;
        }
        let bound: &mut DebtTotals = bounds.entry(*owner).or_default();
        for (size, flags) in rows.into_iter().filter(|(_, flags)| flags.debt) {
            let kind = bound.of_mut(flags.archived);
            kind.rows += 1;
            kind.bytes += size.unwrap_or(0) as u64;
        }
    }
    Ok(bounds)
}

/// The number and size of the owner's first `rows_max` debts, separately for archived rows and the others.
pub(super) fn debt_total(
    connection: &Connection,
    owner: AccountId,
    rows_max: u32,
) -> Result<DebtTotals, Error> {
    // Scan more rows than are counted, because other rows, such as sent messages, are mixed in with the debts.
    let scan_rows = rows_max.saturating_add(DEBT_SCAN_ROWS_MAX);
    let debt_scan = debt_scan(connection, owner, Position(0), scan_rows)?;
    let sql = "SELECT coalesce(a.unpacked_size, length(coalesce(a.own_bytes, m.bytes))), a.flags
               FROM archive a LEFT JOIN message m ON m.id = a.message
               WHERE a.owner = ?1 AND a.pos = ?2";
    let mut total = DebtTotals::default();
    for pos in debt_scan.positions.iter().take(rows_max as usize) {
        let found = optional(connection, sql, params![owner.0, pos.0], |row| {
            Ok((row.get::<_, Option<i64>>(0)?, row.get(1)?))
        })?;
        if let Some((size, flags)) = found {
            let kind = total.of_mut(RowFlags::from_bits(flags).archived);
            kind.rows += 1;
            kind.bytes += size.unwrap_or(0) as u64;
        }
    }
    Ok(total)
}
