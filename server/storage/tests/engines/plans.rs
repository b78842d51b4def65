//! PostgreSQL does not plan frequent statements again on every call.

use eider_storage::{Position, SessionRecord, Watermark};

use crate::conformance::{ARCHIVED_DEBT, NOW, account, commit_of, row};
use crate::failures::open;
use crate::server::Postgres;

/// PostgreSQL plans the first five calls on a connection for their values.
const CALLS: usize = 40;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn first_commits_and_session_records_keep_their_plans() {
    let settings = [
        "fsync=off",
        "autovacuum=off",
        "shared_preload_libraries=pg_stat_statements",
        "pg_stat_statements.track_planning=on",
    ];
    let server = Postgres::start(&settings).expect("PostgreSQL starts");
    let s = open(&server).await;
    let mut owners = Vec::new();
    for number in 0..CALLS {
        owners.push(account(&s, &format!("user{number}")).await);
    }

    // With small tables, all plans cost the same.
    let sql = |sql: &str| server.sql("eider", sql).expect("runs");
    sql("INSERT INTO archive_owner (owner) SELECT -n FROM generate_series(1, 20000) n;
         INSERT INTO session_record (account, resource, bare, directed) SELECT -n, 'r', '', '' FROM generate_series(1, 20000) n;
         ANALYZE; CREATE EXTENSION pg_stat_statements; SELECT pg_stat_statements_reset()");

    for owner in owners {
        let rows = vec![row(owner, 0, "bob@example.org", ARCHIVED_DEBT, NOW)];
        let mut commit = commit_of("first", rows);
        let watermark = Watermark {
            acked_up_to: Position(1),
            acked_above: Vec::new(),
        };
        commit.watermarks.push((owner, watermark));
        s.archive_commit(commit).await.expect("commits");

        let record = SessionRecord {
            account: owner,
            resource: "phone".into(),
            bare: "user@example.org".into(),
            directed: Vec::new(),
        };
        s.session_records_set(&[record], &[]).await.expect("writes");
    }

    let frequent = format!("FROM pg_stat_statements WHERE calls >= {CALLS}");
    assert_eq!(sql(&format!("SELECT count(*) >= 3 {frequent}")), "t");
    let planned = format!("SELECT query {frequent} AND plans > calls / 2");
    assert_eq!(sql(&planned), "");
    s.close().await;
}
