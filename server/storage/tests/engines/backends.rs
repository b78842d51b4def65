//! PostgreSQL backends under adverse conditions: a disk that cannot store the WAL, timeouts, lost locks and connection limits.
//!
//! `claim` takes the advisory lock that keeps other Eider servers from using the database.

use std::time::Duration;

use crate::conformance::{ARCHIVED_DEBT, account, at_second, commit_of, row};
use crate::server::Postgres;
use crate::waiting::{OtherClient, TIMEOUT, until};
use eider_storage::{AccountTable, CommitError, Config, Error, PostgresConfig};

/// From now on no backend of ours can write to a file: the next commit ends in a PANIC of the whole server.
fn stop_writes(server: &Postgres) {
    // PostgreSQL runs `prlimit` itself, because its system user may limit its own processes.
    let limit = "DO $$ DECLARE backend int; BEGIN
        FOR backend IN SELECT pid FROM pg_stat_activity WHERE application_name = 'eider' LOOP
            EXECUTE format('COPY (SELECT 1) TO PROGRAM %L', 'cat >/dev/null; prlimit --fsize=0: --pid ' || backend);
        END LOOP; END $$";
    server.sql("eider", limit).expect("limits");
}

/// The commit may have reached the WAL before the crash, so it must not be reported as a definite failure.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_commit_that_ends_in_a_panic_may_have_happened() {
    let server = Postgres::start(&[]).expect("PostgreSQL starts");
    let url = server.database("eider").expect("creates");
    let s = eider_storage::open(&Config::Postgres(PostgresConfig::new(url)))
        .await
        .expect("opens");
    let alice = account(&s, "alice").await;
    let commit = async |text: &str| {
        let rows = vec![row(
            alice,
            0,
            "bob@example.org",
            ARCHIVED_DEBT,
            at_second(0),
        )];
        s.archive_commit(commit_of(text, rows)).await
    };
    commit("before").await.expect("commits");
    stop_writes(&server);
    let written = commit("panic").await;
    let is_definite_failure = matches!(written, Err(CommitError::Failed(Error::Other(_))));
    assert!(!is_definite_failure, "{written:?}");

    let is_back = async || s.meta_set("key", b"before").await.is_ok();
    until("the server has recovered", is_back).await;
    stop_writes(&server);
    let set = s.meta_set("key", b"panic").await;
    assert!(matches!(set, Err(Error::Unknown(_))), "{set:?}");
    s.close().await;
}

/// If a timeout closed the writer's connection, its lock would be released, and another server could take the database.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn database_timeouts_do_not_apply_to_eider() {
    let server = Postgres::start(&["fsync=off"]).expect("PostgreSQL starts");
    let url = server.database("eider").expect("creates");
    // It connects before the timeouts are set, so they do not apply to it.
    let mut other = OtherClient::connect(&server, "eider").await;
    for name in [
        "idle_session_timeout",
        "idle_in_transaction_session_timeout",
        "lock_timeout",
        "statement_timeout",
    ] {
        let sql = format!("ALTER DATABASE eider SET {name} = '300ms'");
        server.sql("postgres", &sql).expect("sets");
    }
    let s = eider_storage::open(&Config::Postgres(PostgresConfig::new(url)))
        .await
        .expect("opens");
    s.claim().await.expect("claims");
    let holder = || {
        let sql = "SELECT pid FROM pg_locks WHERE locktype = 'advisory' AND granted";
        server.sql("postgres", sql).expect("reads")
    };
    let before = holder();
    assert!(!before.is_empty());
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!(holder(), before);

    // A write also survives waiting for a lock for longer than `lock_timeout`.
    other.run("BEGIN; LOCK TABLE meta").await;
    let release = async {
        other.until_blocking(1).await;
        tokio::time::sleep(Duration::from_millis(600)).await;
        other.commit().await;
    };
    let (set, ()) = tokio::join!(s.meta_set("key", b"value"), release);
    set.expect("waits for the lock");
    s.close().await;
}

/// The lock is taken again even if no write reveals its loss.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lock_that_was_lost_is_taken_again() {
    let server = Postgres::start(&["fsync=off"]).expect("PostgreSQL starts");
    let url = server.database("eider").expect("creates");
    let s = eider_storage::open(&Config::Postgres(PostgresConfig::new(url)))
        .await
        .expect("opens");
    s.claim().await.expect("claims");
    let holder = "SELECT pid FROM pg_locks WHERE locktype = 'advisory' AND granted";
    let holder = server.sql("postgres", holder).expect("reads");
    let end = format!("SELECT pg_terminate_backend({holder})");
    assert_eq!(server.sql("postgres", &end).expect("ends it"), "t");
    let others = format!(
        "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND granted AND pid <> {holder}"
    );
    let is_taken = async || server.sql("postgres", &others).expect("reads") == "1";
    until("another connection has the lock", is_taken).await;
    s.close().await;
}

/// Tests what `eider check` reports if other roles use the same server, or own the database.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn other_roles_are_seen() {
    let server = Postgres::start(&["fsync=off"]).expect("PostgreSQL starts");
    server.database("eider").expect("creates");
    let create_roles = "CREATE ROLE eider LOGIN CONNECTION LIMIT 10; CREATE ROLE other LOGIN";
    server.sql("postgres", create_roles).expect("makes roles");
    let url = format!("postgres://eider@127.0.0.1:{}/eider", server.port);
    let config = Config::Postgres(PostgresConfig::new(&url));
    let refused = eider_storage::open(&config).await.map(drop);
    let refusal = refused.expect_err("the database belongs to another role");
    assert!(
        !refusal.is_transient() && refusal.to_string().contains("ON SCHEMA public TO eider"),
        "{refusal}"
    );
    server
        .sql("postgres", "ALTER DATABASE eider OWNER TO eider")
        .expect("changes the owner");
    let s = eider_storage::open(&config).await.expect("opens");
    let before = s.describe().await.expect("describes");
    assert_eq!(before.role, "eider");
    let limited = |finding: &eider_storage::Finding| finding.remedy.contains("connection limit -1");
    assert!(before.findings.iter().any(limited), "{before:?}");

    let other = eider_storage::PostgresConfig::new(format!(
        "postgres://other@127.0.0.1:{}/postgres",
        server.port
    ));
    server
        .sql("postgres", "ALTER DATABASE postgres OWNER TO other")
        .expect("changes the owner");
    let other = eider_storage::open(&Config::Postgres(other))
        .await
        .expect("opens");
    other.ping().await.expect("connects");
    let after = s.describe().await.expect("describes");
    assert!(
        after.connections_others > before.connections_others,
        "{after:?}"
    );
    other.close().await;
    s.close().await;
}

/// Neon runs without `fsync`, because each commit waits for its storage servers.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_settings_of_neon_are_durable() {
    let server =
        Postgres::start(&["fsync=off", "full_page_writes=off"]).expect("PostgreSQL starts");
    let s = crate::failures::open(&server).await;
    let described = s.describe().await.expect("describes");
    assert!(
        !described.durable && described.findings.len() == 1,
        "{described:?}"
    );

    let standby = "ALTER SYSTEM SET synchronous_standby_names = 'walproposer'";
    server.sql("postgres", standby).expect("sets");
    server
        .sql("postgres", "SELECT pg_reload_conf()")
        .expect("reloads");
    let is_durable = async || s.describe().await.is_ok_and(|described| described.durable);
    until("the settings count as durable", is_durable).await;
    assert_eq!(s.describe().await.expect("describes").findings, []);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requests_share_the_open_connections_of_a_full_server() {
    let server = Postgres::start(&["fsync=off"]).expect("PostgreSQL starts");
    let role = "CREATE ROLE eider LOGIN CONNECTION LIMIT 1";
    server.sql("postgres", role).expect("creates");
    let url = format!("postgres://eider@127.0.0.1:{}/postgres", server.port);
    let query = "SELECT pg_sleep(0.05)::text AS slept WHERE $1 <> $2";
    let pool = || AccountTable::postgres(&url, query, 4, TIMEOUT).expect("is valid");
    let first = pool();
    first.rows("alice", "example.org").await.expect("connects");
    let requests = (0..12).map(|_| first.rows("alice", "example.org"));
    for rows in futures_util::future::join_all(requests).await {
        assert_eq!(rows.expect("waits for its turn").len(), 1);
    }
    let refused = pool().rows("alice", "example.org").await;
    let refusal = refused.expect_err("has no connection to wait for");
    assert!(refusal.contains("no free connection"), "{refusal}");
}

/// Startup must time out and retry: the database may come back on another host, which a waiting connection would not notice.
#[tokio::test]
async fn a_start_does_not_wait_for_ever_for_one_answer() {
    let server = Postgres::start(&["fsync=off"]).expect("PostgreSQL starts");
    let url = server.database("eider").expect("creates");
    let s = eider_storage::open(&Config::Postgres(PostgresConfig::new(url)))
        .await
        .expect("opens");
    server.pause();
    // The paused clock jumps from timer to timer, so the limit is checked exactly and without waiting.
    tokio::time::pause();
    let claimed = tokio::time::timeout(Duration::from_secs(30), s.claim()).await;
    tokio::time::resume();
    server.resume();
    let claimed = claimed.expect("an answer");
    assert!(matches!(claimed, Err(Error::Unavailable(_))), "{claimed:?}");
    s.close().await;
}
