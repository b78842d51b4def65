//! The one query with which an idle server follows the revocations.

use std::time::Duration;

use super::now;
use crate::sql::{Sql, statement};
use crate::{Error, Timestamp};

/// The result of [`super::Revocations::revocation_poll`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RevocationPoll {
    Unchanged,
    Changed,
    /// The database has lost a revocation that it had.
    SetBack,
}

pub(super) async fn run<S: Sql + ?Sized>(
    sql: &S,
    age: Duration,
    known: &[Timestamp],
    witness: &(String, Timestamp),
) -> Result<RevocationPoll, Error> {
    // A subject's time only rises, so each change raises the count or the sum. The order and the limit keep
    // PostgreSQL from scanning the whole table.
    let text = format!(
        "WITH since AS MATERIALIZED (SELECT {} - $1 AS at)
         SELECT (SELECT at FROM since), count(*), CAST(coalesce(sum(r.at - (SELECT at FROM since)), 0) AS bigint),
             coalesce((SELECT w.at FROM revocation w WHERE w.subject = $3), 0)
         FROM (SELECT at FROM revocation WHERE at > (SELECT at FROM since) ORDER BY at LIMIT $2) r",
        now(sql.dialect())
    );
    let (micros, limit) = (age.as_micros() as i64, known.len() as i64 + 1);
    let subject = witness.0.as_str();
    let rows = sql.select(statement!(text, micros, limit, subject)).await?;
    let totals = rows.first(|row| Ok((row.get(0)?, row.get(1)?, row.get(2)?, row.get(3)?)))?;
    let (since, count, sum, witness_at): (i64, i64, i64, i64) = totals.unwrap_or_default();
    if Timestamp(witness_at) < witness.1 {
        return Ok(RevocationPoll::SetBack);
    }

    let offsets = known
        .iter()
        .map(|at| at.0 - since)
        .filter(|offset| *offset > 0);
    let is_same = offsets.clone().count() as i64 == count && offsets.sum::<i64>() == sum;
    // Once all known times are too old, the caller can drop them.
    Ok(if is_same && (count > 0 || known.is_empty()) {
        RevocationPoll::Unchanged
    } else {
        RevocationPoll::Changed
    })
}
