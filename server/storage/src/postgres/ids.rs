//! Ids of accounts, rooms and pubsub nodes on PostgreSQL.
//!
//! A restore or a failover can set a sequence back while sessions still hold its ids. So an id is the database's time in
//! microseconds, with the low 16 bits taken from the sequence: the time separates ids from before and after a restore, and
//! the sequence separates those of one moment. The small ids that older versions take from the sequence are never reached.

use super::NOW_US;

/// Room ids start here, because they must differ from account ids, which stay below this until the year 2112.
const FIRST_ROOM: i64 = 1 << 52;
const SEQUENCE_BITS: i64 = 0xffff;

/// SQL for an upper bound of the time-based ids that have been issued for `table` so far.
pub(super) fn newest(table: &str) -> String {
    let first = if table == "room" { FIRST_ROOM } else { 0 };
    format!("({first} + ({NOW_US} | {SEQUENCE_BITS}))")
}

/// SQL for the id of a new row of `table`. A copy from another database moves the sequence past that database's ids, which
/// can be ahead of the time.
pub(super) fn next(table: &str) -> String {
    let newest = newest(table);
    format!(
        "(SELECT greatest(n, {newest} - {SEQUENCE_BITS} + (n & {SEQUENCE_BITS})) FROM nextval('{table}_id_seq') n)"
    )
}
