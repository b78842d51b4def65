//! Copies between engines, backups and restores.
//!
//! `copy` transfers all rows to a database without accounts, `backup` writes them to an SQLite file, and `restore` reads such a
//! file into either engine. All three return each table's row count and checksum. Their `progress` callback gets a table's name
//! and the rows done so far, or `PERMILLE` and the share of the whole work.
//!
//! `fill` creates the account alice, with 30 archived messages, the pubsub node `n`, and rows in most other tables.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::conformance::{ARCHIVED, account, at_second, commit_of, fill, row};
use crate::server::Postgres;
use crate::sqlite::Directory;
use eider_storage::{
    AccountId, ArchiveFilter, Cause, Config, ContactPolicy, Direction, Error, MetricRow,
    PageRequest, Position, PostgresConfig, SqliteConfig, StatusUpdate, Storage,
};

/// How many rows of the archive have this word.
async fn count_matches(s: &Arc<dyn Storage>, owner: AccountId, word: &str) -> usize {
    let filter = ArchiveFilter {
        text: Some(word.into()),
        ..Default::default()
    };
    let page = PageRequest {
        direction: Direction::Forward,
        anchor: None,
        limit: 10,
        bytes_max: u64::MAX,
        count_max: 0,
    };
    s.archive_query(owner, &filter, &page)
        .await
        .expect("finds")
        .rows
        .len()
}

/// Fills most tables, and gives alice 30 + `messages` archived messages. Returns her id and that of a removed account.
async fn create_filled(config: &Config, messages: i64) -> (AccountId, AccountId) {
    let s = eider_storage::open(config).await.expect("opens");
    let alice = fill(&s).await;
    let removed = account(&s, "gone").await;
    for n in 0..messages {
        let rows = vec![row(
            alice,
            0,
            "bob@example.org",
            ARCHIVED,
            at_second(100 + n),
        )];
        s.archive_commit(commit_of(&format!("bulk{n}"), rows))
            .await
            .expect("commits");
    }
    s.account_remove(removed, &[], Cause::Request)
        .await
        .expect("removes");
    s.close().await;
    (alice, removed)
}

/// Writes the rows that a server leaves behind if it was started, but never got an account.
async fn simulate_start(config: &Config) {
    let s = eider_storage::open(config).await.expect("opens");
    let history = MetricRow {
        step_seconds: 300,
        at: at_second(1),
        member: "unused".into(),
        seconds: 1,
        content: "{}".into(),
    };
    s.metric_rows_put(&[history]).await.expect("stores");
    s.meta_set("alerts", b"{}").await.expect("stores");
    s.close().await;
}

/// Checks that a copied database can be searched, and gives alice's next message `next_position`. Returns its row counts.
async fn check_usable(
    config: &Config,
    alice: AccountId,
    next_position: i64,
) -> Vec<eider_storage::TableCount> {
    let s = eider_storage::open(config).await.expect("opens");
    assert_eq!(count_matches(&s, alice, "bulk77").await, 1);
    let rows = vec![row(alice, 0, "bob@example.org", ARCHIVED, at_second(9999))];
    assert_eq!(
        s.archive_commit(commit_of("on", rows))
            .await
            .expect("commits"),
        [Position(next_position)]
    );
    let counts = s.counts(&|_, _| {}).await.expect("counts");
    s.close().await;
    counts
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn there_and_back() {
    let (server, directory) = (
        Postgres::start(&["fsync=off"]).expect("PostgreSQL starts"),
        Directory::new(),
    );
    let url = server.database("eider").expect("a database can be made");
    let from = Config::Sqlite(SqliteConfig::new(directory.file("first")));
    let to = Config::Postgres(PostgresConfig::new(url));
    let (alice, removed) = create_filled(&from, 2500).await;
    simulate_start(&to).await;

    let reported = AtomicU64::new(0);
    let progress = |_: &str, rows: u64| {
        reported.fetch_add(rows, Ordering::Relaxed);
    };
    let copied = eider_storage::copy(&from, &to, &progress)
        .await
        .expect("copies");
    assert!(reported.load(Ordering::Relaxed) > 2500);
    let second_copy = eider_storage::copy(&from, &to, &progress).await;
    assert!(matches!(second_copy, Err(Error::Conflict(_))));
    let s = eider_storage::open(&to).await.expect("opens");
    assert_eq!(s.counts(&|_, _| {}).await.expect("counts"), copied);
    // Ids and positions go on after what was copied.
    assert!(account(&s, "new").await > removed);
    s.close().await;
    let before = check_usable(&to, alice, 2531).await;

    let back = Config::Sqlite(SqliteConfig::new(directory.file("second")));
    simulate_start(&back).await;
    assert_eq!(
        eider_storage::copy(&to, &back, &|_, _| {})
            .await
            .expect("copies back"),
        before
    );
    check_usable(&back, alice, 2532).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_interrupted_copy_goes_on() {
    let server = Postgres::start(&["fsync=off"]).expect("PostgreSQL starts");
    let url = server.database("eider").expect("a database can be made");
    let directory = Directory::new();
    let from = Config::Sqlite(SqliteConfig::new(directory.file("source")));
    let to = Config::Postgres(PostgresConfig::new(url));
    create_filled(&from, 5000).await;
    // Interrupts the copy in the middle of the messages, by dropping its future.
    let (stop, stopped) = tokio::sync::oneshot::channel::<()>();
    let stop = parking_lot::Mutex::new(Some(stop));
    let progress = |table: &str, rows: u64| {
        if table == "message" && rows >= 2000 {
            drop(stop.lock().take());
        }
    };
    tokio::select! {
        biased;
        _ = stopped => {}
        done = eider_storage::copy(&from, &to, &progress) => panic!("not interrupted: {done:?}"),
    }
    let partial = server
        .sql("eider", "SELECT count(*) FROM message")
        .expect("reads");
    assert!(
        (2000..5030).contains(&partial.parse::<u64>().expect("a number")),
        "{partial}"
    );
    // A partial copy can neither be opened nor be continued from another source.
    let opened = eider_storage::open(&to).await.map(drop);
    assert!(matches!(opened, Err(Error::Unfinished(_))), "{opened:?}");
    let other = Config::Sqlite(SqliteConfig::new(directory.file("other")));
    let s = eider_storage::open(&other).await.expect("opens");
    s.close().await;
    assert!(matches!(
        eider_storage::copy(&other, &to, &|_, _| {}).await,
        Err(Error::Conflict(_))
    ));
    let counts = eider_storage::copy(&from, &to, &|_, _| {})
        .await
        .expect("resumes");
    assert_eq!(
        counts
            .iter()
            .find(|count| count.table == "message")
            .expect("a table")
            .rows,
        5030
    );
    let s = eider_storage::open(&to).await.expect("opens");
    s.close().await;
    // The indexes that a copy builds at its end are those of the migrations.
    let fresh = server.database("fresh").expect("a database can be made");
    let s = eider_storage::open(&Config::Postgres(PostgresConfig::new(fresh))).await;
    s.expect("opens").close().await;
    let sql =
        "SELECT indexdef FROM pg_indexes WHERE tablename IN ('archive', 'message_text') ORDER BY 1";
    let indexes = |database: &str| server.sql(database, sql).expect("reads");
    assert_eq!(indexes("eider"), indexes("fresh"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_to_sqlite_has_all_indexes_and_reports_its_progress() {
    let directory = Directory::new();
    let config = |name: &str| Config::Sqlite(SqliteConfig::new(directory.file(name)));
    create_filled(&config("source"), 100).await;
    let shares = parking_lot::Mutex::new(Vec::new());
    let progress = |what: &str, done: u64| {
        if what == eider_storage::PERMILLE {
            shares.lock().push(done);
        }
    };
    let copied = eider_storage::copy(&config("source"), &config("copy"), &progress).await;
    copied.expect("copies");
    let shares = shares.into_inner();
    assert!(shares.is_sorted() && shares[0] < 100, "{shares:?}");
    assert_eq!(shares.last(), Some(&1000));
    let indexes = |name: &str| -> String {
        let sql = "SELECT group_concat(sql) FROM (SELECT sql FROM sqlite_schema WHERE type = 'index' ORDER BY name)";
        let database = rusqlite::Connection::open(directory.file(name)).expect("opens");
        database
            .query_row(sql, [], |row| row.get(0))
            .expect("reads")
    };
    assert_eq!(indexes("copy"), indexes("source"));
}

async fn alice_of(s: &Arc<dyn Storage>) -> AccountId {
    let login = s.account_login("example.org", "alice").await;
    login.expect("reads").expect("is there").id
}

/// Archives one more message, and returns its position.
async fn archive_one_more(s: &Arc<dyn Storage>, owner: AccountId) -> Position {
    let rows = vec![row(owner, 0, "bob@example.org", ARCHIVED, at_second(9999))];
    let given = s.archive_commit(commit_of("later", rows)).await;
    given.expect("commits")[0]
}

async fn roster_version(s: &Arc<dyn Storage>, account: AccountId) -> i64 {
    s.roster_items(account).await.expect("reads").version
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backups_are_restored_on_either_engine() {
    let directory = Directory::new();
    let server = Postgres::start(&["fsync=off"]).expect("PostgreSQL starts");
    let sqlite = Config::Sqlite(SqliteConfig::new(directory.file("live")));
    let postgres = Config::Postgres(PostgresConfig::new(
        server.database("eider").expect("creates"),
    ));
    for (config, name) in [(&sqlite, "one"), (&postgres, "two")] {
        let s = eider_storage::open(config).await.expect("opens");
        fill(&s).await;
        let target = directory.file(&format!("backup-{name}"));
        // The leftover file of an interrupted backup does not block the next one.
        std::fs::write(directory.file(&format!("backup-{name}.part")), "half").expect("writes");
        let written = s.backup(&target, &|_, _| {}).await.expect("backs up");
        assert!(!directory.file(&format!("backup-{name}.part")).exists());
        // Clients see a position and a roster version after the backup. A restored database must continue above both.
        let alice = alice_of(&s).await;
        let last_position = archive_one_more(&s, alice).await;
        let version = roster_version(&s, alice).await;
        s.close().await;
        let database = server.database(name).expect("creates");
        for restored in [
            Config::Sqlite(SqliteConfig::new(
                directory.file(&format!("restored-{name}")),
            )),
            Config::Postgres(PostgresConfig::new(database)),
        ] {
            let counts = eider_storage::restore(&target, &restored, &|_, _| {})
                .await
                .expect("restores");
            assert_eq!(counts, written);
            let s = eider_storage::open(&restored).await.expect("opens");
            let alice = alice_of(&s).await;
            assert!(archive_one_more(&s, alice).await > last_position);
            assert!(roster_version(&s, alice).await > version);
            s.close().await;
        }
    }
    let missing = eider_storage::restore(&directory.file("none"), &sqlite, &|_, _| {}).await;
    assert!(missing.is_err());
}

/// A batch is limited to 8 MiB, which is eight of these messages.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn large_messages_are_copied_a_few_at_once() {
    const COUNT: u64 = 40;
    let directory = Directory::new();
    let server = Postgres::start(&["fsync=off"]).expect("PostgreSQL starts");
    let from = Config::Sqlite(SqliteConfig::new(directory.file("large")));
    let to = Config::Postgres(PostgresConfig::new(
        server.database("eider").expect("creates"),
    ));
    let s = eider_storage::open(&from).await.expect("opens");
    let alice = account(&s, "alice").await;
    let mut commit = commit_of("large", vec![]);
    commit.messages[0].bytes = vec![b'x'; 1 << 20].into();
    commit.messages = vec![commit.messages[0].clone(); COUNT as usize];
    for message in 0..COUNT as usize {
        let at = at_second(message as i64);
        commit
            .rows
            .push(row(alice, message, "bob@example.org", ARCHIVED, at));
    }
    s.archive_commit(commit).await.expect("commits");
    s.close().await;
    // The row count of the last progress report, and the largest batch so far.
    let reported = parking_lot::Mutex::new((0, 0));
    let progress = |table: &str, rows: u64| {
        if table == "message" {
            let (last, most) = *reported.lock();
            *reported.lock() = (rows, most.max(rows.saturating_sub(last)));
        }
    };
    eider_storage::copy(&from, &to, &progress)
        .await
        .expect("copies");
    let s = eider_storage::open(&to).await.expect("opens");
    let backup = directory.file("backup");
    let written = s.backup(&backup, &progress).await.expect("backs up");
    s.close().await;
    let messages = written.iter().find(|count| count.table == "message");
    assert_eq!(messages.expect("a table").rows, COUNT);
    assert_eq!(*reported.lock(), (COUNT, 8));
}

/// A backup of an older version, which did not have all tables.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_older_backup_is_restored() {
    let directory = Directory::new();
    let backup = directory.file("backup");
    let file = rusqlite::Connection::open(&backup).expect("makes a file");
    for sql in [
        include_str!("../../migrations/sqlite/0001_initial.sql"),
        include_str!("../../migrations/sqlite/0002_text_of_messages.sql"),
        "PRAGMA user_version = 2;
         INSERT INTO account (id, host, localpart, credentials, created_at)
         VALUES (1, 'example.org', 'alice', x'01000000', 1);",
    ] {
        file.execute_batch(sql).expect("fills it");
    }
    drop(file);
    let to = Config::Sqlite(SqliteConfig::new(directory.file("restored")));
    eider_storage::restore(&backup, &to, &|_, _| {})
        .await
        .expect("restores");
    let s = eider_storage::open(&to).await.expect("opens");
    assert_eq!(alice_of(&s).await, AccountId(1));
    s.close().await;
}

/// Without the entry `usable_from` of its schema, the previous release would refuse the database.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restored_older_backup_allows_a_rollback_and_a_new_backup() {
    let directory = Directory::new();
    let released = "/../../tests/released/8801b32e/backup";
    let old = directory.file("old");
    std::fs::copy(env!("CARGO_MANIFEST_DIR").to_owned() + released, &old).expect("copies");
    let migrations = std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/migrations/sqlite"));
    let key = format!("schema/{}/usable_from", migrations.unwrap().count());
    let server = Postgres::start(&["fsync=off"]).expect("PostgreSQL starts");
    let url = server.database("restored").expect("makes a database");
    let sqlite = SqliteConfig::new(directory.file("restored"));
    for (name, to) in [
        ("of-sqlite", Config::Sqlite(sqlite)),
        ("of-postgres", Config::Postgres(PostgresConfig::new(&url))),
    ] {
        let restoring = eider_storage::restore(&old, &to, &|_, _| {}).await;
        restoring.expect("restores");
        let s = eider_storage::open(&to).await.expect("opens");
        assert!(s.meta_get(&key).await.unwrap().is_some(), "{name}");
        let backup = directory.file(name);
        s.backup(&backup, &|_, _| {}).await.expect("backs up");
        s.close().await;
    }
}

/// Creates a database with the schema of version 0.6.0, and runs the statements `rows` in it.
fn create_schema_47(path: &std::path::Path, rows: &str) {
    let file = rusqlite::Connection::open(path).expect("makes a file");
    let migrations = std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/migrations/sqlite"));
    let mut migrations = Vec::from_iter(migrations.unwrap().map(|entry| entry.unwrap().path()));
    migrations.sort();
    for path in &migrations[..47] {
        let sql = std::fs::read_to_string(path).expect("reads");
        file.execute_batch(&sql).expect("migrates");
    }
    file.pragma_update(None, "user_version", 47).unwrap();
    file.execute_batch(rows).expect("fills it");
}

/// Version 0.6.0 writes its own schema into a backup of PostgreSQL, with all rows of `meta`.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_from_after_a_rollback_keeps_the_time_of_the_first_upgrade() {
    let directory = Directory::new();
    let old = directory.file("old");
    let rows = "INSERT INTO account (id, host, localpart, credentials, created_at) VALUES (7, 'h', 'a', x'00000000', 2);
        INSERT INTO meta (key, value) VALUES ('old_accounts_until', CAST('1' AS BLOB))";
    create_schema_47(&old, rows);

    let restored = Config::Sqlite(SqliteConfig::new(directory.file("restored")));
    let restoring = eider_storage::restore(&old, &restored, &|_, _| {}).await;
    restoring.expect("restores");
    for config in [restored, Config::Sqlite(SqliteConfig::new(&old))] {
        let s = eider_storage::open(&config).await.expect("opens");
        let stored = s.meta_get("old_accounts_until").await.unwrap();
        assert_eq!(stored, Some(b"1".to_vec()));
        s.close().await;
    }
}

/// Version 0.3 closed a report without deleting its copies of the reported messages, and 0.6.0 kept those from another server.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_or_a_copy_of_an_old_schema_derives_what_an_upgrade_does() {
    let directory = Directory::new();
    let old = directory.file("old");
    let rows = "
        INSERT INTO account (id, host, localpart, credentials, created_at, last_login) VALUES (7, 'h', 'a', x'00000000', 1, 2);
        INSERT INTO account (id, host, localpart, credentials, created_at) VALUES (8, 'h', 'later', x'00000000', 3);
        INSERT INTO abuse_report (id, host, at, reporter, reported, reason, content, messages, closed_at)
        VALUES ('open', 'h', 1, 'a@h', 'b@h', '', '', '', NULL), ('closed', 'h', 1, 'a@h', 'b@h', '', '', '', 2);
        INSERT INTO reported_message SELECT id, 'm', 'h', 'b@h', 1, 0, '<message/>' FROM abuse_report;
        UPDATE abuse_report SET evidence = '<forwarded/>'";
    create_schema_47(&old, rows);

    let restored = Config::Sqlite(SqliteConfig::new(directory.file("restored")));
    let restoring = eider_storage::restore(&old, &restored, &|_, _| {}).await;
    restoring.expect("restores");
    let old = Config::Sqlite(SqliteConfig::new(&old));
    let postgres = Postgres::start(&["fsync=off"]).expect("PostgreSQL starts");
    let url = postgres.database("eider").expect("a database can be made");
    let copied = Config::Postgres(PostgresConfig::new(url));
    let copying = eider_storage::copy(&old, &copied, &|_, _| {}).await;
    copying.expect("copies");
    for config in [restored, copied, old] {
        let s = eider_storage::open(&config).await.expect("opens");
        for id in [AccountId(7), AccountId(8)] {
            let named_by = s.account_named_by(&[id]).await.unwrap();
            assert_eq!(named_by[&id], eider_storage::NamedBy::Unknown);
        }
        assert_eq!(s.report_copies("open").await.unwrap().len(), 1);
        assert!(s.report_copies("closed").await.unwrap().is_empty());
        for (id, evidence) in [("open", "<forwarded/>"), ("closed", "")] {
            assert_eq!(s.report_get(id).await.unwrap().unwrap().evidence, evidence);
        }
        s.close().await;
    }
}

/// Version 0.1 cannot read an exemption in the column `contact_policy`. It is therefore stored in `policy_exempt`, and the old
/// column must stay empty.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_older_version_reads_an_exemption_as_no_policy() {
    let directory = Directory::new();
    let config = Config::Sqlite(SqliteConfig::new(directory.file("new")));
    let s = eider_storage::open(&config).await.expect("opens");
    let alice = account(&s, "alice").await;
    let exempt = StatusUpdate::ContactPolicy(ContactPolicy::Exempt);
    assert!(s.account_update(alice, &exempt, &[]).await.expect("writes"));
    s.close().await;
    let file = rusqlite::Connection::open(directory.file("new")).expect("opens");
    let stored: Option<String> = file
        .query_row("SELECT contact_policy FROM account", [], |row| row.get(0))
        .expect("reads");
    assert_eq!(stored, None);
}

/// Pseudo-random letters, which PostgreSQL cannot compress to fit into an index.
fn incompressible_text(length: usize) -> String {
    let mut state = 1_u64;
    let letter = |_| {
        state = state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1);
        char::from(b'a' + (state >> 33) as u8 % 26)
    };
    (0..length).map(letter).collect()
}

/// Older versions did not limit the length of names on SQLite, but PostgreSQL limits the size of an index entry.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_postgres_cannot_take_is_named_and_left_out() {
    let server = Postgres::start(&["fsync=off"]).expect("PostgreSQL starts");
    let directory = Directory::new();
    let from = Config::Sqlite(SqliteConfig::new(directory.file("old")));
    create_filled(&from, 100).await;
    let old = rusqlite::Connection::open(directory.file("old")).expect("opens");
    let (long, compressible) = (incompressible_text(3000), "a".repeat(3000));
    let alice = "(SELECT id FROM account WHERE localpart = 'alice')";
    // PostgreSQL rejects the three rows with the long name, and the one with a NUL character. The compressible name fits. The
    // item `lost` is dropped with its node 99, and is not reported separately. Node 1 is alice's node `n`.
    let written = old.execute_batch(&format!(
        "INSERT INTO private_xml VALUES ({alice}, '{long}', 'notes', '<notes/>'),
             ({alice}, '{compressible}', 'notes', '<notes/>'), ({alice}, 'nul', 'notes', '<notes/>' || char(0));
         INSERT INTO pubsub_node (id, service, node, config, created_at)
             VALUES (99, 'alice@example.org', '{long}', x'', 0);
         INSERT INTO pubsub_item VALUES (99, 'lost', 1, 'alice@example.org', x'00', 0),
             (1, '{long}', 99, 'alice@example.org', x'00', 0);"
    ));
    written.expect("an old version stored them");
    drop(old);
    let backup = directory.file("backup");
    let s = eider_storage::open(&from).await.expect("opens");
    s.backup(&backup, &|_, _| {}).await.expect("backs up");
    s.close().await;
    for name in ["copied", "restored"] {
        let to = Config::Postgres(PostgresConfig::new(server.database(name).expect("creates")));
        let counts = match name {
            "copied" => eider_storage::copy(&from, &to, &|_, _| {}).await,
            _ => eider_storage::restore(&backup, &to, &|_, _| {}).await,
        };
        let left_out: Vec<_> = counts
            .expect("the rest is copied")
            .into_iter()
            .flat_map(|count| count.left_out)
            .collect();
        // A report starts with the table and the row's key, and shows only the first 60 characters of a long text.
        let start = &long[..60];
        let wanted = [
            format!("private_xml alice@example.org {start}"),
            "private_xml alice@example.org nul notes".to_owned(),
            format!("pubsub_node alice@example.org {start}"),
            format!("pubsub_item alice@example.org n {start}"),
        ];
        assert_eq!(left_out.len(), wanted.len(), "{left_out:#?}");
        for wanted in wanted {
            let named = left_out.iter().any(|row| row.starts_with(&wanted));
            assert!(named, "{wanted} in {left_out:#?}");
        }
        let s = eider_storage::open(&to).await.expect("opens");
        let alice = alice_of(&s).await;
        let stored = s.private_get(alice, &compressible, "notes").await;
        assert_eq!(stored.expect("reads").as_deref(), Some("<notes/>"));
        s.close().await;
    }
}

/// A row that may be too long for an index is inserted separately. A copy that fails between it and its neighbours can be
/// resumed.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_interrupted_beside_a_long_row_resumes() {
    let server = Postgres::start(&["fsync=off"]).expect("PostgreSQL starts");
    let directory = Directory::new();
    let from = Config::Sqlite(SqliteConfig::new(directory.file("old")));
    create_filled(&from, 100).await;
    let old = rusqlite::Connection::open(directory.file("old")).expect("opens");
    // This name fits into an index, because it can be compressed.
    let compressible = "b".repeat(3000);
    old.execute_batch(&format!(
        "INSERT INTO private_xml SELECT id, value, 'notes', '<notes/>' FROM account, (SELECT 'a' AS value UNION SELECT '{compressible}')
         WHERE localpart = 'alice'"
    ))
    .expect("an old version stored them");
    drop(old);
    let to = Config::Postgres(PostgresConfig::new(
        server.database("eider").expect("creates"),
    ));
    eider_storage::open(&to)
        .await
        .expect("makes tables")
        .close()
        .await;
    // A constraint simulates a full disk. It fails the short row `a`, which is next to the long one.
    let fill_disk = "ALTER TABLE private_xml ADD CONSTRAINT room CHECK (namespace <> 'a')";
    server.sql("eider", fill_disk).expect("adds the constraint");
    let failed = eider_storage::copy(&from, &to, &|_, _| {}).await;
    assert!(matches!(failed, Err(Error::Other(_))), "{failed:?}");
    let free_disk = "ALTER TABLE private_xml DROP CONSTRAINT room";
    server
        .sql("eider", free_disk)
        .expect("drops the constraint");
    let copied = eider_storage::copy(&from, &to, &|_, _| {}).await;
    let left_out = copied
        .expect("resumes")
        .into_iter()
        .flat_map(|count| count.left_out);
    assert_eq!(left_out.count(), 0);
    let s = eider_storage::open(&to).await.expect("opens");
    let alice = alice_of(&s).await;
    for namespace in ["a", &compressible] {
        let stored = s.private_get(alice, namespace, "notes").await;
        assert_eq!(stored.expect("reads").as_deref(), Some("<notes/>"));
    }
    s.close().await;
}

/// The database's lock must prevent the copy, because the server may run on another machine, out of reach of its control
/// socket.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_a_server_uses_is_not_copied() {
    let server = Postgres::start(&["fsync=off"]).expect("PostgreSQL starts");
    let directory = Directory::new();
    let used = Config::Postgres(PostgresConfig::new(
        server.database("eider").expect("creates"),
    ));
    let file = |name: &str| Config::Sqlite(SqliteConfig::new(directory.file(name)));
    let s = eider_storage::open(&used).await.expect("opens");
    s.claim().await.expect("claims");
    for (from, to) in [(&used, &file("copy")), (&file("empty"), &used)] {
        if let Config::Sqlite(_) = from {
            eider_storage::open(from)
                .await
                .expect("makes it")
                .close()
                .await;
        }
        let refused = eider_storage::copy(from, to, &|_, _| {}).await;
        assert!(matches!(refused, Err(Error::InUse(_))), "{refused:?}");
    }
    s.close().await;
    let copied = eider_storage::copy(&used, &file("copy"), &|_, _| {}).await;
    copied.expect("copies");
}

/// Versions up to 547ae08 split words at Unicode combining marks. A search for a word with such a mark must still find the
/// messages that they have indexed, on both engines.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn words_of_earlier_versions_are_found_with_their_marks() {
    let server = Postgres::start(&["fsync=off"]).expect("PostgreSQL starts");
    let directory = Directory::new();
    let from = Config::Sqlite(SqliteConfig::new(directory.file("old")));
    let s = eider_storage::open(&from).await.expect("opens");
    let alice = account(&s, "alice").await;
    for text in ["ฉันชอบกินข้าวผัด", "Vi\u{ea}\u{323}t"] {
        let rows = vec![row(alice, 0, "bob@example.org", ARCHIVED, at_second(0))];
        s.archive_commit(commit_of(text, rows))
            .await
            .expect("commits");
    }
    s.close().await;
    let old = rusqlite::Connection::open(directory.file("old")).expect("opens");
    // Store the words as those versions did: the pseudo-word `:ID` names the archive, and a mark has become a word break. The
    // last line empties SQLite's full-text index, so that it is rebuilt from these rows.
    old.execute_batch(&format!(
        "UPDATE message_text SET content = ':{alice} ฉันชอบกินข าวผัด' WHERE message = 1;
         UPDATE message_text SET content = ':{alice} t vi\u{ea}' WHERE message = 2;
         DELETE FROM message_words; UPDATE words_head SET up_to = 0;"
    ))
    .expect("writes the old format");
    drop(old);
    let to = Config::Postgres(PostgresConfig::new(
        server.database("eider").expect("creates"),
    ));
    eider_storage::copy(&from, &to, &|_, _| {})
        .await
        .expect("copies");
    for config in [&from, &to] {
        let s = eider_storage::open(config).await.expect("opens");
        for word in ["ข้าว", "Vi\u{ea}\u{323}t"] {
            assert_eq!(count_matches(&s, alice, word).await, 1, "{word}");
        }
        s.close().await;
    }
}
