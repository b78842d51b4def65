//! Reads the recent stanzas of many owners in one statement.

use std::collections::HashMap;

use bytes::Bytes;
use sqlx::AssertSqlSafe;

use super::archive_query::{SIZE, STANZA};
use super::get;
use super::pool::PooledConnection;
use crate::clock_steps::{self, ClockSteps};
use crate::packing::stanza_of;
use crate::{AccountId, Error, RecentRange, Timestamp};

pub(super) async fn stanzas(
    pooled: &mut PooledConnection,
    owners: &[AccountId],
    range: RecentRange,
) -> Result<HashMap<AccountId, Vec<Bytes>>, Error> {
    // `recent` has the time at which each owner's range starts. `OFFSET 0` keeps its checks lookups by key. The scan asks for one
    // row too many, so that `HAVING` notices an owner that exceeds a limit, and `FILTER` keeps that owner's array small.
    let end = i64::MAX;
    let sql = format!(
        "WITH recent AS MATERIALIZED (SELECT owner,
         least($2, (SELECT max(at) FROM archive_scan(u.owner, 0, {end}, true, 1, 1)) - $3) AS since
         FROM unnest((SELECT $1::bigint[])) u (owner) WHERE NOT EXISTS (SELECT FROM resend_key WHERE account = u.owner OFFSET 0)
         AND NOT EXISTS (SELECT FROM archive_placement p WHERE p.owner = u.owner AND newest_moved_at >= $2 OFFSET 0))
         SELECT owner, since, (SELECT value FROM meta WHERE key = $6), stanzas, sizes FROM recent o, LATERAL
         (SELECT array_agg(stanza) FILTER (WHERE total <= $5) AS stanzas, array_agg(unpacked_size) AS sizes FROM
         (SELECT *, sum({SIZE}) OVER (ROWS UNBOUNDED PRECEDING) AS total FROM (SELECT {STANZA} AS stanza, unpacked_size
         FROM archive_scan(o.owner, archive_first_at(o.owner, o.since) - 1, {end}, true, $4 + 1) OFFSET 0) s) w
         HAVING count(*) <= $4 AND coalesce(max(total), 0) <= $5) r"
    );
    let ids: Vec<i64> = owners.iter().map(|owner| owner.0).collect();
    let statement = sqlx::query(AssertSqlSafe(sql))
        .bind(ids)
        .bind(range.since.0)
        .bind(i64::from(range.last_seconds) * 1_000_000)
        .bind(i64::from(range.rows_max))
        .bind(i64::try_from(range.bytes_max).unwrap_or(i64::MAX))
        .bind(clock_steps::KEY);

    let mut recent = HashMap::new();
    for row in pooled.all(statement).await? {
        let steps: Option<Vec<u8>> = get(&row, 2)?;
        if ClockSteps::decode(steps.as_deref())?.contains(Timestamp(get(&row, 1)?)) {
            continue;
        }

        let stored: Option<Vec<Vec<u8>>> = get(&row, 3)?;
        let sizes: Option<Vec<Option<i32>>> = get(&row, 4)?;
        let pairs = std::iter::zip(stored.unwrap_or_default(), sizes.unwrap_or_default());
        let stanzas = pairs.map(|(stored, size)| stanza_of(stored, size));
        // A damaged row must not hold up the other owners. It is reported when a query needs it.
        if let Ok(stanzas) = stanzas.collect::<Result<Vec<Bytes>, Error>>() {
            recent.insert(AccountId(get(&row, 0)?), stanzas);
        }
    }
    Ok(recent)
}
