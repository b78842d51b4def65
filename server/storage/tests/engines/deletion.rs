//! The cost of deleting an archive in steps on PostgreSQL.

use eider_storage::{ArchiveRetention, Cause};

use crate::conformance::account;
use crate::failures::open;
use crate::server::Postgres;
use crate::waiting::OtherClient;

/// While a backup holds a snapshot, the search for the oldest rows has to pass the deleted ones. The deletion itself must not.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_step_passes_the_rows_of_earlier_steps_only_once() {
    let settings = [
        "fsync=off",
        "autovacuum=off",
        "shared_preload_libraries=pg_stat_statements",
    ];
    let server = Postgres::start(&settings).expect("PostgreSQL starts");
    let s = open(&server).await;
    let alice = account(&s, "alice").await;
    let sql = |sql: &str| server.sql("eider", sql).expect("runs");
    // The month 99999 has no partition, so all rows go to `archive_default`.
    sql(&format!(
        "CREATE EXTENSION pg_stat_statements; INSERT INTO archive (owner, pos, month, at, flags, kind, peer, own_bytes)
         SELECT {}, n, 99999, n, 1, 1, 'bob@example.org', repeat('x', 1000)::bytea FROM generate_series(1, 7020) n",
        alice.0
    ));
    let snapshot = "SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; SELECT FROM meta";
    let backup = OtherClient::holding(&server, "eider", snapshot).await;
    sql("DELETE FROM archive WHERE pos <= 7000");
    let keep = ArchiveRetention {
        not_before: None,
        rows_max: Some(1),
    };
    let retained = s
        .archive_retain(alice, keep, 10, Cause::Request)
        .await
        .unwrap();
    assert_eq!(retained.rows_deleted, 10);
    let number = |query: &str| sql(query).parse::<i64>().expect("a number");
    let pages = number("SELECT pg_relation_size('archive_default') / 8192");
    let read = number(
        "SELECT sum(shared_blks_hit + shared_blks_read) FROM pg_stat_statements
         WHERE query LIKE 'WITH %DELETE FROM archive WHERE owner%'",
    );
    // One pass reads about `pages` buffers, and two would read twice as many.
    assert!(
        read < pages * 7 / 4,
        "{read} buffers read, of {pages} pages"
    );
    backup.commit().await;
    s.close().await;
}
