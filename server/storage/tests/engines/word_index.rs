//! Compact rows on PostgreSQL: their search index and backups.
//!
//! `fill` stores 1,100 rows, of which 100 are not compact.
//!
//! The rows of a block without hashes are searched directly. `store_tombstone` retracts the row at a position, and `delete_up_to`
//! deletes rows as retention does. `check_searches` asserts that searches find only rows whose position passes its predicate.
//! `forward` and `backward` request a page, by anchor position and limit.

use eider_storage::{ArchiveFilter, Cause, Commit, Config, PostgresConfig, SqliteConfig};

use crate::conformance::archive::{BOB, backward, forward};
use crate::conformance::compact::{check_searches, delete_up_to, fill};
use crate::conformance::{ARCHIVED, account, at_second, message, row, store_tombstone};
use crate::server::Postgres;
use crate::sqlite::Directory;
use crate::waiting::{OtherClient, until};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_index_forgets_deleted_words_and_survives_a_restore() {
    let server = Postgres::start(&["fsync=off"]).expect("PostgreSQL starts");
    let config = |name| Config::Postgres(PostgresConfig::new(server.database(name).unwrap()));
    let s = eider_storage::open(&config("eider")).await.unwrap();
    let alice = account(&s, "alice").await;
    fill(&s, alice).await;
    let sql = |sql: &str| server.sql("eider", sql).expect("reads");
    assert_eq!(sql("SELECT count(*) FROM message"), "100");
    // Lists each block's last position, and whether it has hashes.
    let blocks = || {
        sql(
            "SELECT string_agg(last_pos || ':' || (hashes IS NOT NULL), ' ' ORDER BY last_pos) FROM archive_words",
        )
    };
    // An empty first block is written before the first compact row. A background task then adds one for every 256 positions.
    let indexed = "0:true 256:true 512:true 768:true 1024:true";
    until("the rows are indexed", async || blocks() == indexed).await;
    check_searches(&s, alice, |_| true).await;

    let size = || sql("SELECT length(hashes) FROM archive_words WHERE last_pos = 768");
    let before: usize = size().parse().unwrap();
    store_tombstone(&s, alice, 603).await;
    // The block shrinks by eight bytes: the row's three hashes, their count, and its distance from the previous row.
    let after = (before - 8).to_string();
    until("the block is rewritten", async || size() == after).await;
    delete_up_to(&s, alice, 330).await;
    // Blocks without remaining rows are deleted. The partly deleted one loses its hashes, because they would reveal words.
    assert_eq!(blocks(), "512:false 768:true 1024:true");
    let is_left = |pos: i64| pos > 330 && pos != 603;
    check_searches(&s, alice, is_left).await;

    let directory = Directory::new();
    let backup = directory.file("backup");
    s.backup(&backup, &|_, _| {}).await.unwrap();
    let sqlite = Config::Sqlite(SqliteConfig::new(directory.file("restored")));
    for to in [sqlite, config("restored")] {
        let restored = eider_storage::restore(&backup, &to, &|_, _| {}).await;
        restored.expect("restores");
        let restored = eider_storage::open(&to).await.unwrap();
        check_searches(&restored, alice, is_left).await;
        restored.close().await;
    }

    s.account_remove(alice, &[], Cause::Request).await.unwrap();
    while s.sweep(at_second(0)).await.unwrap() > 0 {}
    assert_eq!(blocks(), "");
    s.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_search_continues_through_more_blocks_than_one_statement_reads() {
    let settings = ["fsync=off", "shared_preload_libraries=pg_stat_statements"];
    let server = Postgres::start(&settings).expect("PostgreSQL starts");
    let config = Config::Postgres(PostgresConfig::new(server.database("eider").unwrap()));
    let s = eider_storage::open(&config).await.unwrap();
    let alice = account(&s, "alice").await;
    let commit = Commit {
        is_compact: true,
        messages: vec![message("word")],
        rows: vec![row(alice, 0, BOB, ARCHIVED, at_second(0)); 100],
        ..Commit::default()
    };
    s.archive_commit(commit).await.unwrap();
    // Give each of the first 96 rows its own block, without hashes.
    let blocks =
        "INSERT INTO archive_words SELECT owner, pos - 1, pos, NULL FROM archive WHERE pos <= 96";
    server.sql("eider", blocks).expect("writes");
    let filter = ArchiveFilter {
        text: Some("word".into()),
        ..ArchiveFilter::default()
    };
    // If the first two blocks fill the page, no others are read. `count_max = 0` turns off counting the other matches.
    let sql = |sql: &str| server.sql("eider", sql).expect("runs");
    sql("CREATE EXTENSION pg_stat_statements");
    for mut request in [forward(None, 1), backward(None, 4)] {
        request.count_max = 0;
        sql("SELECT pg_stat_statements_reset()");
        s.archive_query(alice, &filter, &request).await.unwrap();
        let read = "SELECT sum(rows) FROM pg_stat_statements WHERE query LIKE 'SELECT after_pos, last_pos, hashes FROM%'";
        assert_eq!(sql(read), "2", "{request:?}");
    }
    for (request, all) in [
        (forward(None, 200), 1..=100),
        (forward(Some(5), 70), 6..=75),
        (backward(None, 200), 1..=100),
        (backward(Some(99), 70), 29..=98),
    ] {
        let page = s.archive_query(alice, &filter, &request).await.unwrap();
        assert!(page.rows.iter().map(|row| row.pos.0).eq(all));
    }
    s.close().await;
}

/// The other client plays retention, which deletes rows and then changes their blocks. If a retraction locked a block while it
/// waits for a deleted row, the two would deadlock. `NOWAIT` makes the test fail if any block is locked.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_retraction_locks_nothing_while_it_waits_for_retention() {
    let server = Postgres::start(&["fsync=off"]).expect("PostgreSQL starts");
    let config = Config::Postgres(PostgresConfig::new(server.database("eider").unwrap()));
    let s = eider_storage::open(&config).await.unwrap();
    let alice = account(&s, "alice").await;
    fill(&s, alice).await;
    let blocks = || server.sql("eider", "SELECT count(*) FROM archive_words");
    until("the rows are indexed", async || blocks().unwrap() == "5").await;
    let mut other =
        OtherClient::holding(&server, "eider", "DELETE FROM archive WHERE pos = 603").await;
    let retention = async {
        other.until_blocking(1).await;
        other
            .run("SELECT 1 FROM archive_words FOR UPDATE NOWAIT")
            .await;
        other.commit().await;
    };
    tokio::join!(store_tombstone(&s, alice, 603), retention);
    s.close().await;
}
