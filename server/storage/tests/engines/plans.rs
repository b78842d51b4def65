//! PostgreSQL does not plan frequent statements again on every call.

use bytes::Bytes;
use eider_storage::{ImportMark, MarkerKey, Position, RoomOccupant, SessionRecord, Watermark};

use crate::conformance::rooms::create_room;
use crate::conformance::{ARCHIVED_DEBT, NOW, account, commit_of, row};
use crate::failures::open;
use crate::server::Postgres;

/// PostgreSQL plans the first five calls on a connection for their values.
const CALLS: usize = 40;

fn start() -> Postgres {
    let settings = [
        "fsync=off",
        "autovacuum=off",
        "shared_preload_libraries=pg_stat_statements",
        "pg_stat_statements.track_planning=on",
    ];
    Postgres::start(&settings).expect("PostgreSQL starts")
}

fn assert_plans_are_kept(server: &Postgres) {
    let sql = |sql: &str| server.sql("eider", sql).expect("runs");
    let frequent = format!("FROM pg_stat_statements WHERE calls >= {CALLS}");
    assert_eq!(sql(&format!("SELECT count(*) >= 3 {frequent}")), "t");
    let planned = format!("SELECT query {frequent} AND plans > calls / 2");
    assert_eq!(sql(&planned), "");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn first_commits_and_session_records_keep_their_plans() {
    let server = start();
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

    assert_plans_are_kept(&server);
    s.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn occupants_and_push_markers_keep_their_plans() {
    let server = start();
    let s = open(&server).await;
    let alice = account(&s, "alice").await;
    let room = create_room(&s, "coven", "alice@example.org").await;

    let fill = "INSERT INTO room (id, service, name, config, subject, public, persistent, created_at)
                SELECT -n, 's', n, '', '', 0, 1, 0 FROM generate_series(1, 2500) n;
                INSERT INTO room_occupant (room, jid, nick, role, presence, heard, live)
                SELECT -n, k, '', '', '', 0, 0 FROM generate_series(1, 2500) n, generate_series(1, 8) k;
                INSERT INTO push_due (account, device, at, summary) SELECT -n, 1, 0, '' FROM generate_series(1, 20000) n;
                ANALYZE; CREATE EXTENSION pg_stat_statements; SELECT pg_stat_statements_reset()";
    server.sql("eider", fill).expect("runs");

    let inside = [RoomOccupant {
        jid: "alice@example.org/phone".into(),
        nick: "alice".into(),
        role: "participant".into(),
        presence: Bytes::new(),
        sent_up_to: Position(0),
        knows_occupants: true,
        arrival: 0,
        known_below: 1,
    }];
    let markers = [(alice, MarkerKey(1), NOW)];
    for _ in 0..CALLS {
        s.room_occupants_set(room, &inside).await.expect("writes");
        let changed = s.room_occupants_change(room, &inside, &[]).await;
        changed.expect("writes");
        s.push_due_clear(&markers).await.expect("deletes");
    }

    assert_plans_are_kept(&server);
    s.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_import_updates_the_statistics_of_its_growing_table() {
    let server = start();
    let s = open(&server).await;
    let alice = account(&s, "alice").await;
    for batch in 0..11 {
        let mark = |number: u32| ImportMark {
            key: format!("{batch}/{number}"),
            digest: vec![1],
        };
        let marks = Vec::from_iter((0..100).map(mark));
        s.import_mark(alice, 1, &marks).await.expect("writes");
    }

    let known = "SELECT reltuples FROM pg_class WHERE relname = 'imported_mark'";
    assert_eq!(server.sql("eider", known).expect("runs"), "1100");
    s.close().await;
}
