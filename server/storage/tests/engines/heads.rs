//! The PostgreSQL writer loads the heads of many archives ahead of their first commits.

use std::collections::HashSet;

use eider_storage::{AccountId, Position};

use crate::conformance::archive::{BOB, archive_text};
use crate::conformance::{ARCHIVED_DEBT, NOW, account, commit_of, row};
use crate::failures::open;
use crate::server::Postgres;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_prepared_commit_needs_no_read() {
    let settings = ["fsync=off", "shared_preload_libraries=pg_stat_statements"];
    let server = Postgres::start(&settings).expect("PostgreSQL starts");
    let s = open(&server).await;
    let mut owners: Vec<AccountId> = Vec::new();
    for number in 0..16 {
        owners.push(account(&s, &format!("user{number}")).await);
    }

    // Only the newest row has this watermark, so the next row would hide it.
    let alice = owners[0];
    let paid = Position(archive_text(&s, alice, BOB, "paid", 0).await);
    let mut newest = row(alice, 0, BOB, ARCHIVED_DEBT, NOW);
    newest.acked_up_to = paid;
    let committed = s.archive_commit(commit_of("owed", vec![newest])).await;
    committed.expect("commits");

    let sql = |sql: &str| server.sql("eider", sql).expect("runs");
    let reads = "SELECT sum(calls) FROM pg_stat_statements WHERE query LIKE 'WITH h AS %'";
    s.claim().await.expect("claims");
    sql("CREATE EXTENSION pg_stat_statements; SELECT pg_stat_statements_reset()");
    s.archive_prepare_commits(&owners).await;
    assert_eq!(sql(reads), "2");

    for owner in &owners {
        let position = archive_text(&s, *owner, BOB, "first", 1).await;
        assert!(position > Position::LAST_IMPORTED.0);
    }
    s.archive_prepare_commits(&owners).await;
    assert_eq!(sql(reads), "2");
    assert_eq!(s.archive_watermark(alice).await.unwrap().acked_up_to, paid);

    // A member claims the database when it gets slots, whose earlier home may have added rows.
    let unchanged = HashSet::from([owners[1]]);
    s.claim_keeping(&unchanged).await.expect("claims");
    archive_text(&s, owners[1], BOB, "later", 2).await;
    assert_eq!(sql(reads), "2");
    archive_text(&s, alice, BOB, "later", 2).await;
    assert_eq!(sql(reads), "3");

    s.claim().await.expect("claims");
    archive_text(&s, owners[1], BOB, "last", 3).await;
    assert_eq!(sql(reads), "4");
    s.close().await;
}
