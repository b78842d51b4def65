//! Builds one SQL statement for a whole archive batch: a chain of `WITH` clauses over binary arrays. It contains only the
//! clauses that the batch needs.
//!
//! The table `archive` has one row for each message and owner. The row's stanza is stored in one of three ways. A *shared* stanza
//! is a row of the table `message`, to which the rows of all its owners refer, and its search words are in `message_text`. If an
//! owner's version differs from the shared one, the row has it in `own_bytes`. A compact row also uses `own_bytes`, but for a
//! compressed copy, and has `unpacked_size` and its own search `words`. `Commit::is_compact` selects compact rows instead of
//! shared stanzas.
//!
//! `archive` and `message` are partitioned by `month`. All rows of a batch get the same month, normally that of its newest row,
//! so a row and its shared stanza are always in the same month.

use std::collections::BTreeMap;

use sqlx::Arguments;
use sqlx::postgres::PgArguments;

use super::outbox::{self, ClearedCache};
use crate::codec::{encode_flags, encode_ranges, searchable};
use crate::packing::pack;
use crate::revocations::record_tombstones;
use crate::sql::Dialect;
use crate::words::joined_words;
use crate::{Commit, Error, Position, Timestamp};

/// The positions and message ids assigned to a batch.
pub(super) struct Allocation {
    /// Each row's position and time, or `None` if its owner does not exist.
    pub rows: Vec<Option<(Position, Timestamp)>>,
    /// The first message's id; the others follow.
    pub first_message: i64,
}

pub(super) struct Builder {
    /// The clauses of the `WITH`.
    pub parts: Vec<String>,
    arguments: PgArguments,
}

impl Builder {
    /// Binds a value, and returns its placeholder, `$n`.
    pub(super) fn add<'v, T>(&mut self, value: T) -> Result<String, Error>
    where
        T: sqlx::Encode<'v, sqlx::Postgres> + sqlx::Type<sqlx::Postgres> + 'v,
    {
        self.arguments
            .add(value)
            .map_err(|e| Error::Other(e.to_string()))?;
        Ok(format!("${}", self.arguments.len()))
    }
}

/// Builds the statement and its arguments for a batch. Returns `None` if there is nothing to write.
pub(super) fn build(
    batch: &Commit,
    allocation: &Allocation,
    cleared: &ClearedCache,
) -> Result<Option<(String, PgArguments)>, Error> {
    let mut builder = Builder {
        parts: Vec::new(),
        arguments: PgArguments::default(),
    };
    add_rows(&mut builder, batch, allocation)?;
    super::imports::add(&mut builder, batch, allocation)?;
    add_owners(&mut builder, batch)?;
    add_resend_keys(&mut builder, batch)?;
    outbox::add(&mut builder, batch, cleared)?;
    let tombstones = tombstones(&mut builder, batch)?;
    super::push::add(&mut builder, &batch.push_due)?;
    super::hooks::add(&mut builder, &batch.events_at(&allocation.rows))?;
    if builder.parts.is_empty() {
        return Ok(tombstones.map(|sql| (sql, builder.arguments)));
    }
    // PostgreSQL runs every `WITH` clause that changes data, but skips a `SELECT` clause that nothing reads. The tombstones are
    // written by a function call, so they must be the main query.
    let select = tombstones.as_deref().unwrap_or("SELECT 1");
    let sql = format!("WITH {} {select}", builder.parts.join(",\n"));
    Ok(Some((sql, builder.arguments)))
}

/// The month of a time in UTC, counted from January of the year 0.
pub(super) fn month_of(at: Timestamp) -> i32 {
    // This is Howard Hinnant's `civil_from_days`. Its years begin in March, so that a leap day is the last day of its year.
    // 1970-01-01 is 719,468 days after 0000-03-01, and the calendar repeats with each era of 400 years, or 146,097 days.
    let days = at.0.div_euclid(86_400_000_000) + 719_468;
    let era = days.div_euclid(146_097);
    let day_of_era = days.rem_euclid(146_097);
    // Take out the leap days, so that every year has 365: one in 4 years, except one in 100, but again one in 400.
    let year_of_era =
        (day_of_era - day_of_era / 1460 + day_of_era / 36_524 - day_of_era / 146_096) / 365;
    let day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    // From March on, five months have 153 days. March is month 0 here, so 2 is added below to count from January.
    let march_month = (5 * day_of_year + 2) / 153;
    ((year_of_era + era * 400) * 12 + march_month + 2) as i32
}

/// A batch's archive rows, as one array per column.
#[derive(Default)]
struct Columns<'b> {
    owner: Vec<i64>,
    pos: Vec<i64>,
    at: Vec<i64>,
    message: Vec<Option<i64>>,
    flags: Vec<i16>,
    kind: Vec<i16>,
    peer: Vec<&'b str>,
    resource: Vec<Option<&'b str>>,
    own_bytes: Vec<Option<&'b [u8]>>,
    unpacked_size: Vec<Option<i32>>,
    words: Vec<Option<&'b str>>,
    /// The number of rows that refer to each message.
    reference_counts: Vec<i16>,
}

/// A message in the form for compact rows, which contain their own compressed stanza and search words.
struct PackedMessage {
    bytes: Vec<u8>,
    unpacked_size: i32,
    words: Option<String>,
}

/// Compresses each message once. The result is indexed like `batch.messages`, and is `None` for a message that no row needs.
fn pack_messages(batch: &Commit) -> Vec<Option<PackedMessage>> {
    let mut packed: Vec<Option<PackedMessage>> = batch.messages.iter().map(|_| None).collect();
    for row in batch.rows.iter().filter(|row| row.own_bytes.is_none()) {
        if let Some(entry) = packed.get_mut(row.message).filter(|entry| entry.is_none()) {
            let message = &batch.messages[row.message];
            let text = message.text.as_deref().map(joined_words);
            *entry = Some(PackedMessage {
                bytes: pack(&message.bytes),
                unpacked_size: i32::try_from(message.bytes.len()).unwrap_or(i32::MAX),
                words: text.filter(|text| !text.is_empty()),
            });
        }
    }
    packed
}

/// Converts a batch's rows to arrays, skipping those whose owner does not exist. `packed` is empty unless the rows are compact.
fn columns<'b>(
    batch: &'b Commit,
    allocation: &Allocation,
    packed: &'b [Option<PackedMessage>],
) -> Result<Columns<'b>, Error> {
    let mut columns = Columns {
        reference_counts: vec![0; batch.messages.len()],
        ..Default::default()
    };
    for (row, assigned) in batch.rows.iter().zip(&allocation.rows) {
        let count = columns.reference_counts.get_mut(row.message);
        let count = count.ok_or_else(|| Error::Other("row without a message".into()))?;
        let Some((pos, at)) = assigned else { continue };
        let packed = packed.get(row.message).and_then(Option::as_ref);
        // An owner's own version takes precedence over the compact form. A row with neither refers to the shared stanza.
        let packed = packed.filter(|_| row.own_bytes.is_none());
        let shared = row.own_bytes.is_none() && packed.is_none();
        *count += i16::from(shared);
        columns
            .message
            .push(shared.then(|| allocation.first_message + row.message as i64));
        columns.owner.push(row.owner.0);
        columns.pos.push(pos.0);
        columns.at.push(at.0);
        columns.flags.push(encode_flags(row, *pos));
        columns.kind.push(row.kind as i16);
        columns.peer.push(&row.peer);
        columns.resource.push(row.peer_resource.as_deref());
        let bytes = packed.map(|packed| &packed.bytes[..]);
        columns.own_bytes.push(bytes.or(row.own_bytes.as_deref()));
        let size = packed.map(|packed| packed.unpacked_size);
        columns.unpacked_size.push(size);
        let text = packed.and_then(|packed| packed.words.as_deref());
        columns.words.push(text.filter(|_| row.flags.archived));
    }
    Ok(columns)
}

/// Adds the archive rows, with the shared stanzas and search words that they need.
fn add_rows(builder: &mut Builder, batch: &Commit, allocation: &Allocation) -> Result<(), Error> {
    // Imported history goes to month 0, the partition for rows of no calendar month, because past months may have no partition.
    // It is not compact, because its positions can be lower than those of rows that the search index already covers.
    let first = allocation.rows.iter().flatten().next();
    let is_history = first.is_some_and(|(pos, _)| pos.is_imported());
    let packed = if batch.is_compact && !is_history {
        pack_messages(batch)
    } else {
        Vec::new()
    };
    let rows = columns(batch, allocation, &packed)?;
    if rows.owner.is_empty() {
        return Ok(());
    }
    let newest = batch
        .rows
        .iter()
        .map(|row| row.at)
        .max()
        .unwrap_or_default();
    let month = builder.add(if is_history { 0 } else { month_of(newest) })?;
    add_messages(
        builder,
        batch,
        allocation.first_message,
        &rows.reference_counts,
        &month,
    )?;
    let mut names = "owner, pos, at, message, flags, kind, peer, peer_resource".to_owned();
    let mut source = vec![
        builder.add(rows.owner)?,
        builder.add(rows.pos)?,
        builder.add(rows.at)?,
        builder.add(rows.message)?,
        builder.add(rows.flags)?,
        builder.add(rows.kind)?,
        builder.add(rows.peer)?,
        builder.add(rows.resource)?,
    ];
    if rows.own_bytes.iter().any(Option::is_some) {
        names.push_str(", own_bytes, unpacked_size, words");
        source.push(builder.add(rows.own_bytes)?);
        source.push(builder.add(rows.unpacked_size)?);
        source.push(builder.add(rows.words)?);
    }
    // Call `unnest` in the select list. In `FROM`, each array would first be copied into a temporary table.
    let source = source.join("), unnest(");
    builder.parts.push(format!(
        "a AS (INSERT INTO archive ({names}, month) SELECT unnest({source}), {month})"
    ));
    if packed.is_empty() {
        add_texts(builder, batch, allocation)
    } else {
        Ok(())
    }
}

/// Adds the shared messages: stanzas that are stored once for all rows that refer to them. The column `owners` counts those rows.
fn add_messages(
    builder: &mut Builder,
    batch: &Commit,
    first: i64,
    reference_counts: &[i16],
    month: &str,
) -> Result<(), Error> {
    let (mut ids, mut owners, mut bytes) = (Vec::new(), Vec::new(), Vec::new());
    for (index, (message, count)) in batch.messages.iter().zip(reference_counts).enumerate() {
        if *count > 0 {
            ids.push(first + index as i64);
            owners.push(*count);
            bytes.push(&message.bytes[..]);
        }
    }
    if ids.is_empty() {
        return Ok(());
    }
    let columns = [builder.add(ids)?, builder.add(owners)?, builder.add(bytes)?].join(", ");
    builder.parts.push(format!(
        "m AS (INSERT INTO message (month, id, owners, bytes)
         SELECT {month}, u.* FROM unnest({columns}) u)"
    ));
    Ok(())
}

/// Adds the words of the shared messages to the full-text index.
fn add_texts(builder: &mut Builder, batch: &Commit, allocation: &Allocation) -> Result<(), Error> {
    let contents = searchable(batch, &allocation.rows);
    let (message, content): (Vec<_>, Vec<_>) = (allocation.first_message..)
        .zip(contents)
        .filter_map(|(message, content)| Some((message, content?)))
        .unzip();
    if message.is_empty() {
        return Ok(());
    }
    let columns = [builder.add(message)?, builder.add(content)?].join(", ");
    builder.parts.push(format!(
        "t AS (INSERT INTO message_text (message, content) SELECT u.* FROM unnest({columns}) u)"
    ));
    Ok(())
}

/// Adds the update of the owners' watermarks. `acked_up_to` is the position up to which all messages are acknowledged, and
/// `acked_above` has the acknowledged ranges beyond it. The `WHERE` condition keeps a watermark from moving back.
fn add_owners(builder: &mut Builder, batch: &Commit) -> Result<(), Error> {
    // A statement can update a row only once, so keep only the highest watermark of each owner.
    let mut newest = BTreeMap::<i64, (i64, Vec<u8>)>::new();
    for (owner, watermark) in &batch.watermarks {
        let up_to = watermark.acked_up_to.0;
        let earlier = newest.get(&owner.0);
        if earlier.is_none_or(|(earlier, _)| *earlier <= up_to) {
            newest.insert(owner.0, (up_to, encode_ranges(&watermark.acked_above)));
        }
    }
    if newest.is_empty() {
        return Ok(());
    }
    let (mut owner, mut acked, mut above) = (Vec::new(), Vec::new(), Vec::new());
    for (key, (up_to, ranges)) in newest {
        owner.push(key);
        acked.push(up_to);
        above.push(ranges);
    }
    // The subquery hides the array's length from the planner, which would otherwise plan each commit with watermarks again.
    let columns = [
        format!("(SELECT {})", builder.add(owner)?),
        builder.add(acked)?,
        builder.add(above)?,
    ]
    .join(", ");
    builder.parts.push(format!(
        "o AS (UPDATE archive_owner o SET acked_up_to = u.acked, acked_above = u.above
         FROM unnest({columns}) u (owner, acked, above)
         WHERE o.owner = u.owner AND o.acked_up_to <= u.acked)"
    ));
    Ok(())
}

/// Adds the short records by which a resent message is recognised if its sender has no archive.
fn add_resend_keys(builder: &mut Builder, batch: &Commit) -> Result<(), Error> {
    if batch.resend_keys.is_empty() {
        return Ok(());
    }
    let account: Vec<_> = batch.resend_keys.iter().map(|key| key.account.0).collect();
    let at: Vec<_> = batch.resend_keys.iter().map(|key| key.at.0).collect();
    let key: Vec<_> = batch.resend_keys.iter().map(|key| &key.key[..]).collect();
    let columns = [builder.add(account)?, builder.add(at)?, builder.add(key)?].join(", ");
    builder.parts.push(format!(
        "k AS (INSERT INTO resend_key (account, at, key) SELECT u.* FROM unnest({columns}) u
         ON CONFLICT DO NOTHING)"
    ));
    Ok(())
}

/// The `SELECT` that writes the batch's tombstones, if it has any. A tombstone replaces the stanza of a retracted message.
fn tombstones(builder: &mut Builder, batch: &Commit) -> Result<Option<String>, Error> {
    if batch.tombstones.is_empty() {
        return Ok(None);
    }
    let all = &batch.tombstones;
    let owner: Vec<_> = all.iter().map(|tombstone| tombstone.owner.0).collect();
    let pos: Vec<_> = all.iter().map(|tombstone| tombstone.pos.0).collect();
    let bytes: Vec<_> = all.iter().map(|tombstone| &tombstone.bytes[..]).collect();
    let keys = [builder.add(owner)?, builder.add(pos)?].join(", ");
    let bytes = builder.add(bytes)?;
    if !batch.has_revocation {
        let record =
            record_tombstones(Dialect::Postgres, &format!("unnest({keys}) t (owner, pos)"));
        builder.parts.push(format!("revoked AS ({record})"));
    }
    Ok(Some(format!("SELECT archive_tombstones({keys}, {bytes})")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn months_follow_the_calendar() {
        let month = |seconds: i64| month_of(Timestamp(seconds * 1_000_000));
        assert_eq!(month(0), 1970 * 12);
        assert_eq!(month(-1), 1970 * 12 - 1);
        assert_eq!(month(951_782_400), 2000 * 12 + 1, "29 February 2000");
        assert_eq!(month(951_868_800), 2000 * 12 + 2);
        assert_eq!(month(1_798_761_599), 2026 * 12 + 11);
        assert_eq!(month(1_798_761_600), 2027 * 12);
    }
}
