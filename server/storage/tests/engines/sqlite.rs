//! The conformance suite on SQLite, and tests that are specific to SQLite.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::conformance::archive::{BOB, archive_text, backward, forward, positions_in};
use crate::conformance::{ARCHIVED, Bench, NOW, account, commit_of, message, row};
use crate::server::new_directory;
use crate::waiting::TIMEOUT;
use eider_storage::{
    AccountId, ArchiveFilter, ArchiveRetention, Cause, Commit, Config, IndexSize, SqliteConfig,
    Storage,
};

/// A temporary directory that is removed on drop.
pub struct Directory(PathBuf);

impl Directory {
    pub fn new() -> Directory {
        let path = new_directory(&std::env::temp_dir(), "eider-sqlite");
        Directory(path.expect("a temporary directory can be made"))
    }
}

impl Directory {
    /// A file's path in it.
    pub fn file(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        drop(std::fs::remove_dir_all(&self.0));
    }
}

pub async fn start() -> (Bench, Directory) {
    let directory = Directory::new();
    let config = Config::Sqlite(SqliteConfig::new(directory.0.join("eider.db")));
    let storage = eider_storage::open(&config).await.expect("SQLite opens");
    (Bench { storage, config }, directory)
}

crate::conformance!(crate::sqlite::start);

async fn search(s: &Arc<dyn Storage>, owner: AccountId, word: &str) -> Vec<i64> {
    let filter = ArchiveFilter {
        text: Some(word.into()),
        ..Default::default()
    };
    let page = s.archive_query(owner, &filter, &forward(None, 5000)).await;
    positions_in(&page.expect("finds"))
}

/// The id of the last message that the background indexer has added to the search index.
fn indexed_up_to(path: &std::path::Path) -> i64 {
    rusqlite::Connection::open(path)
        .and_then(|file| file.query_row("SELECT up_to FROM words_head", [], |row| row.get(0)))
        .expect("reads the head")
}

async fn until_indexed(path: &std::path::Path, up_to: i64) {
    let began = Instant::now();
    while indexed_up_to(path) < up_to {
        assert!(began.elapsed() < TIMEOUT, "{}", indexed_up_to(path));
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn words_are_found_before_and_after_they_are_indexed() {
    let directory = Directory::new();
    let path = directory.file("eider.db");
    let config = Config::Sqlite(SqliteConfig::new(&path));
    let s = eider_storage::open(&config).await.expect("opens");
    let alice = account(&s, "alice").await;
    let expected: Vec<i64> = (1..=1300).collect();
    for n in &expected {
        archive_text(&s, alice, BOB, &format!("word n{n}"), *n).await;
        if n % 97 == 0 {
            assert_eq!(search(&s, alice, "WORD").await, expected[..*n as usize]);
            assert_eq!(search(&s, alice, &format!("n{n}")).await, [*n]);
        }
    }
    until_indexed(&path, 1300).await;
    assert_eq!(search(&s, alice, "word").await, expected);

    // Deleted messages are not found, whether indexed or not. A new message is found even if it reuses the id of a deleted one.
    archive_text(&s, alice, BOB, "word unindexed", 1301).await;
    let keep = ArchiveRetention {
        rows_max: Some(0),
        ..Default::default()
    };
    s.archive_retain(alice, keep, 5000, Cause::Request)
        .await
        .expect("deletes");
    assert!(search(&s, alice, "word").await.is_empty());
    s.close().await;
    let s = eider_storage::open(&config).await.expect("opens");
    archive_text(&s, alice, BOB, "word again", 1302).await;
    assert_eq!(search(&s, alice, "word").await, [1302]);
    until_indexed(&path, 1301).await;
    assert_eq!(search(&s, alice, "word").await, [1302]);
    s.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn maintenance_removes_deleted_text_from_the_log_unless_a_backup_reads_it() {
    let (bench, directory) = start().await;
    let s = &bench.storage;
    let is_readable = || {
        ["eider.db", "eider.db-wal"].into_iter().any(|name| {
            // Closing the file in this process would release SQLite's locks.
            let mut grep = std::process::Command::new("grep");
            grep.args(["-q", "xylophone"]).arg(directory.file(name));
            grep.status().expect("runs").success()
        })
    };
    s.meta_set("secret", b"xylophone").await.expect("writes");
    let backup = rusqlite::Connection::open(directory.file("eider.db")).expect("opens");
    let begun = backup.execute_batch("BEGIN; SELECT count(*) FROM meta");
    begun.expect("reads");
    s.meta_remove("secret").await.expect("deletes");
    s.reclaim_space().await.expect("does not wait");
    assert!(is_readable());

    backup.execute_batch("COMMIT").expect("ends");
    s.reclaim_space().await.expect("runs");
    assert!(!is_readable());
}

/// Any change of the index can start a merge, whose work FTS5 does not limit if most of its rows are deleted.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deletion_leaves_the_search_index_to_a_rebuild() {
    let (bench, directory) = start().await;
    let (s, path) = (&bench.storage, directory.file("eider.db"));
    let (alice, carol) = (account(s, "alice").await, account(s, "carol").await);
    let owner = |n: usize| if n < 1100 { alice } else { carol };
    let text = |n: usize| if n < 1100 { "xylophone" } else { "kept" };
    let commit = Commit {
        messages: (0..2200).map(|n| message(text(n))).collect(),
        rows: (0..2200)
            .map(|n| row(owner(n), n, BOB, ARCHIVED, NOW))
            .collect(),
        ..Commit::default()
    };
    s.archive_commit(commit).await.expect("commits");
    until_indexed(&path, 2200).await;
    let file = rusqlite::Connection::open(&path).expect("opens");
    let number = |sql: &str| -> i64 { file.query_row(sql, [], |row| row.get(0)).expect("reads") };
    let index_bytes = "SELECT sum(length(block)) FROM message_words_data";
    let with_word =
        "SELECT count(*) FROM message_words_data WHERE instr(block, CAST('ylophone' AS BLOB))";

    let before = number(index_bytes);
    let keep = ArchiveRetention {
        rows_max: Some(0),
        ..Default::default()
    };
    let deleted = s.archive_retain(alice, keep, 5000, Cause::Request).await;
    deleted.expect("deletes");
    assert_eq!(number(index_bytes), before);
    assert!(number(with_word) > 0);
    assert!(search(s, alice, "xylophone").await.is_empty());

    // Messages arrive and are found during the rebuild.
    let writing = async {
        for n in 1101..=1120 {
            archive_text(s, carol, BOB, "kept", n).await;
            assert_eq!(search(s, carol, "kept").await.len() as i64, n);
        }
    };
    let (rebuilt, ()) = tokio::join!(s.forget_deleted_words(IndexSize::Any), writing);
    rebuilt.expect("rebuilds");
    assert_eq!(number(with_word), 0);
    assert_eq!(search(s, carol, "kept").await.len(), 1120);
    let tables = "SELECT count(*) FROM sqlite_schema WHERE name LIKE 'message_words%'";
    assert_eq!(number(tables), 5);
    s.verify(&|_, _| {}).await.expect("is intact");

    // Without another deletion, nothing is rebuilt.
    let version = number("PRAGMA schema_version");
    let again = s.forget_deleted_words(IndexSize::Any).await;
    again.expect("runs");
    assert_eq!(number("PRAGMA schema_version"), version);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_search_continues_through_all_its_steps() {
    let (bench, directory) = start().await;
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    let text = |n: u32| if n.is_multiple_of(3) { "some" } else { "other" };
    let commit = Commit {
        messages: (1..=3000).map(|n| message(text(n))).collect(),
        rows: (0..3000)
            .map(|n| row(alice, n, BOB, ARCHIVED, NOW))
            .collect(),
        ..Commit::default()
    };
    s.archive_commit(commit).await.expect("commits");
    until_indexed(&directory.file("eider.db"), 2000).await;
    let filter = ArchiveFilter {
        text: Some("some".into()),
        ..Default::default()
    };
    // Steps end after 256 and 2,304 rows. Of any three anchors in a row, one puts a match at each side of those ends.
    for skipped in 0..3 {
        for (request, expected) in [
            (forward(Some(2 + skipped), 2000), 3 + skipped..=3000),
            (backward(Some(2998 + skipped), 2000), 1..=2997 + skipped),
            (backward(Some(3001), 100), 2701..=3000),
        ] {
            let page = s.archive_query(alice, &filter, &request).await.unwrap();
            let expected: Vec<i64> = expected.filter(|n| n % 3 == 0).collect();
            assert_eq!(positions_in(&page), expected, "{request:?}");
            assert_eq!(page.complete, request.limit == 2000);
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_table_that_was_small_at_shutdown_is_not_scanned() {
    let (bench, directory) = start().await;
    account(&bench.storage, "alice").await;
    bench.storage.close().await;
    let file = rusqlite::Connection::open(directory.file("eider.db")).expect("opens");
    let sql = "EXPLAIN QUERY PLAN SELECT localpart FROM account WHERE id IN (SELECT value FROM json_each('[1]'))";
    let plan: String = file.query_row(sql, [], |row| row.get(3)).expect("plans");
    assert!(plan.starts_with("SEARCH account"), "{plan}");
}

/// Messages in a file with schema version 1 can still be searched after its migration.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn words_of_the_first_version_are_kept() {
    let directory = Directory::new();
    let path = directory.file("eider.db");
    let config = Config::Sqlite(SqliteConfig::new(&path));
    let file = rusqlite::Connection::open(&path).expect("makes a file");
    file.execute_batch(include_str!("../../migrations/sqlite/0001_initial.sql"))
        .and_then(|()| {
            file.execute_batch(
                "PRAGMA user_version = 1;
                 INSERT INTO account (id, host, localpart, credentials, created_at)
                 VALUES (1, 'example.org', 'alice', x'01000000', 1), (2, 'example.org', 'bob', x'01000000', 1);
                 INSERT INTO archive_owner (owner) VALUES (1), (2);
                 INSERT INTO message (id, owners, bytes) VALUES (7, 2, x'');
                 INSERT INTO archive (owner, pos, at, message, flags, kind, peer)
                 VALUES (1, 3, 1, 7, 1, 1, 'bob@example.org'), (2, 5, 1, 7, 1, 1, 'alice@example.org');
                 INSERT INTO archive_text (owner, pos, content) VALUES (1, 3, 'fox quick'), (2, 5, 'fox quick');",
            )
        })
        .expect("fills it");
    drop(file);
    let s = eider_storage::open(&config).await.expect("opens");
    for _ in 0..2 {
        assert_eq!(search(&s, AccountId(1), "quick").await, [3]);
        assert_eq!(search(&s, AccountId(2), "fox").await, [5]);
        until_indexed(&path, 7).await;
    }
    s.close().await;
}

/// Where the child process of the test below finds its database.
const DATABASE: &str = "EIDER_TEST_DATABASE";

/// The child process: commits until the disk fails, and prints each result.
async fn commit_until_the_disk_fails(path: std::ffi::OsString) {
    let config = Config::Sqlite(SqliteConfig::new(path));
    let s = eider_storage::open(&config).await.expect("opens");
    let alice = account(&s, "alice").await;
    let text = "x".repeat(10_000);
    for n in 1..10_000 {
        let rows = vec![row(alice, 0, BOB, ARCHIVED, NOW)];
        match s.archive_commit(commit_of(&text, rows)).await {
            Ok(_) => println!("\nstored {n}"),
            Err(error) => return println!("\ntold {error}"),
        }
    }
}

/// After a disk error, the commit may be stored or not. So the process exits with code 74 instead of reporting a failure.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_commit_that_the_disk_fails_is_not_called_failed() {
    if let Some(path) = std::env::var_os(DATABASE) {
        return commit_until_the_disk_fails(path).await;
    }
    let directory = Directory::new();
    let path = directory.file("eider.db");
    let child = std::process::Command::new("sh")
        .arg("-c")
        .arg("trap '' XFSZ; ulimit -f 8000; exec \"$0\" --exact sqlite::a_commit_that_the_disk_fails_is_not_called_failed --nocapture")
        .arg(std::env::current_exe().expect("this program has a path"))
        .env(DATABASE, &path)
        .output()
        .expect("runs");
    let output = String::from_utf8_lossy(&child.stdout);
    let stored = output
        .lines()
        .filter(|line| line.starts_with("stored "))
        .count();
    assert!(stored > 10 && !output.contains("told"), "{output}");
    assert_eq!(child.status.code(), Some(74), "{child:?}");
    let config = Config::Sqlite(SqliteConfig::new(&path));
    let s = eider_storage::open(&config).await.expect("opens again");
    let found = s.account_id("example.org", "alice").await;
    let alice = found.expect("reads").expect("alice is there");
    let last = s.archive_last_position(alice).await.expect("reads");
    assert!(last.0 as usize >= stored, "{last:?} of {stored}");
    s.close().await;
}

/// The error must be permanent, or startup would retry for ever instead of printing it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_file_that_cannot_be_opened_is_not_waited_for() {
    let directory = Directory::new();
    let path = directory.file("eider.db");
    std::fs::create_dir(&path).expect("makes something else of that name");
    let opened = eider_storage::open(&Config::Sqlite(SqliteConfig::new(&path))).await;
    let refusal = opened.map(drop).expect_err("it is no file");
    assert!(!refusal.is_transient(), "{refusal}");
}
