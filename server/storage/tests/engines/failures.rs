//! PostgreSQL that crashes, hangs, turns read-only or loses a connection in the middle of a commit.
//!
//! A commit's outcome is its positions, or `None` if it was not stored. `claim` locks the database against other servers.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use crate::conformance::{ARCHIVED_DEBT, NOW, SENT, account, at_second, commit_of, row};
use crate::postgres::VERSION_5;
use crate::server::Postgres;
use crate::waiting::{OtherClient, TIMEOUT, finishes, until};
use eider_storage::{
    AccountId, ArchiveFilter, CommitError, Config, Direction, Error, PageRequest, Position,
    PostgresConfig, Storage,
};

pub async fn open(server: &Postgres) -> Arc<dyn Storage> {
    let url = server.database("eider").expect("a database can be made");
    let config = Config::Postgres(PostgresConfig::new(url));
    eider_storage::open(&config)
        .await
        .expect("PostgreSQL opens")
}

pub async fn send(
    s: &Arc<dyn Storage>,
    alice: AccountId,
    bob: AccountId,
    text: &str,
) -> Result<Vec<Position>, CommitError> {
    let rows = vec![
        row(alice, 0, "bob@example.org", SENT, NOW),
        row(bob, 0, "alice@example.org", ARCHIVED_DEBT, NOW),
    ];
    s.archive_commit(commit_of(text, rows)).await
}

/// Returns a commit's outcome. If that is unknown, looks it up until the database answers, as the server does.
pub async fn resolve(
    s: &Arc<dyn Storage>,
    result: Result<Vec<Position>, CommitError>,
) -> Option<Vec<Position>> {
    match result {
        Ok(positions) => Some(positions),
        Err(CommitError::Failed(_)) => None,
        Err(CommitError::Unknown(unknown)) => loop {
            match s.archive_resolve(&unknown).await {
                Ok(outcome) => return outcome,
                Err(Error::Unavailable(_)) => tokio::time::sleep(Duration::from_millis(20)).await,
                Err(other) => panic!("{other}"),
            }
        },
    }
}

async fn read_archive(s: &Arc<dyn Storage>, owner: AccountId) -> Vec<(i64, String)> {
    let page = PageRequest {
        direction: Direction::Forward,
        anchor: None,
        limit: 1_000_000,
        bytes_max: u64::MAX,
        count_max: 0,
    };
    let rows = s
        .archive_query(owner, &ArchiveFilter::default(), &page)
        .await
        .expect("the archive can be read")
        .rows;
    rows.into_iter()
        .map(|row| (row.pos.0, String::from_utf8_lossy(&row.bytes).into_owned()))
        .collect()
}

/// Every accepted message is there once, at its position; every refused one is not; positions have no holes that a
/// later commit could fill.
pub async fn check_outcomes(
    s: &Arc<dyn Storage>,
    bob: AccountId,
    outcomes: &[(String, Option<Vec<Position>>)],
) {
    let stored = read_archive(s, bob).await;
    let bodies: HashSet<_> = stored.iter().map(|(_, body)| body.clone()).collect();
    assert_eq!(bodies.len(), stored.len(), "stored twice");
    for (text, outcome) in outcomes {
        let body = format!("<message><body>{text}</body></message>");
        match outcome {
            Some(positions) => {
                assert!(
                    stored.contains(&(positions[1].0, body)),
                    "{text} is not at {positions:?}"
                );
            }
            None => assert!(!bodies.contains(&body), "{text} was refused and is there"),
        }
    }
    assert_eq!(
        stored.len(),
        outcomes.iter().filter(|(_, at)| at.is_some()).count()
    );
}

/// Closes the storage, and checks with new connections. The search indexer may have just used a pooled one, which is then lent
/// again without a ping although the test has killed it.
async fn check_reopened(
    server: &Postgres,
    s: &Arc<dyn Storage>,
    bob: AccountId,
    outcomes: &[(String, Option<Vec<Position>>)],
) {
    s.close().await;
    let config = Config::Postgres(PostgresConfig::new(server.url("eider")));
    let s = eider_storage::open(&config)
        .await
        .expect("PostgreSQL opens again");
    check_outcomes(&s, bob, outcomes).await;
    s.close().await;
}

/// Commits messages until `stop` is set, and returns each text with its outcome.
pub fn spawn_writer(
    s: &Arc<dyn Storage>,
    alice: AccountId,
    bob: AccountId,
    name: usize,
    stop: &Arc<std::sync::atomic::AtomicBool>,
) -> tokio::task::JoinHandle<Vec<(String, Option<Vec<Position>>)>> {
    let (s, stop) = (s.clone(), stop.clone());
    tokio::spawn(async move {
        let mut outcomes = Vec::new();
        while !stop.load(std::sync::atomic::Ordering::Relaxed) {
            let text = format!("{name}-{}", outcomes.len());
            let result = finishes("a commit", send(&s, alice, bob, &text)).await;
            let failed = result.is_err();
            outcomes.push((text, resolve(&s, result).await));
            if failed {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        }
        outcomes
    })
}

/// Waits until writers have stored this many more messages.
pub async fn wait_for_messages(server: &Postgres, more: i64) {
    let mut other = OtherClient::connect(server, "eider").await;
    let messages = "SELECT count(*) FROM message";
    let wanted = other.count(messages).await + more;
    let are_stored = async || other.count(messages).await >= wanted;
    until("messages are stored", are_stored).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn crashes_during_commits() {
    let mut server = Postgres::start(&[]).expect("PostgreSQL starts");
    let s = open(&server).await;
    let (alice, bob) = (account(&s, "alice").await, account(&s, "bob").await);
    let stop = Arc::new(std::sync::atomic::AtomicBool::new(false));
    let writers: Vec<_> = (0..4)
        .map(|name| spawn_writer(&s, alice, bob, name, &stop))
        .collect();
    for _ in 0..5 {
        wait_for_messages(&server, 50).await;
        server.kill();
        server.run().expect("PostgreSQL starts again");
    }
    // The storage reconnects by itself.
    let is_back = async || send(&s, alice, alice, "back").await.is_ok();
    until("commits succeed again", is_back).await;
    stop.store(true, std::sync::atomic::Ordering::Relaxed);
    let mut outcomes = Vec::new();
    for writer in writers {
        outcomes.extend(writer.await.expect("a writer does not panic"));
    }
    assert!(outcomes.len() > 100, "{} commits", outcomes.len());
    check_reopened(&server, &s, bob, &outcomes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn connections_lost_during_commits() {
    let server = Postgres::start(&[]).expect("PostgreSQL starts");
    let s = open(&server).await;
    let (alice, bob) = (account(&s, "alice").await, account(&s, "bob").await);
    let stop = Arc::new(std::sync::atomic::AtomicBool::new(false));
    let writers: Vec<_> = (0..4)
        .map(|name| spawn_writer(&s, alice, bob, name, &stop))
        .collect();
    for _ in 0..25 {
        wait_for_messages(&server, 4).await;
        let kill = "SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity WHERE application_name = 'eider'";
        server.sql("postgres", kill).expect("backends can be ended");
    }
    wait_for_messages(&server, 4).await;
    stop.store(true, std::sync::atomic::Ordering::Relaxed);
    let mut outcomes = Vec::new();
    for writer in writers {
        outcomes.extend(writer.await.expect("a writer does not panic"));
    }
    check_reopened(&server, &s, bob, &outcomes).await;
}

/// The default deadline of a call is four seconds.
async fn within_deadline<T>(call: impl Future<Output = T>) -> T {
    let answer = tokio::time::timeout(Duration::from_secs(5), call).await;
    answer.expect("an answer by the deadline")
}

/// While the server hangs the runtime's clock is paused: it advances only from timer to timer, so the limit of five seconds
/// is checked exactly, whatever the machine's load.
#[tokio::test]
async fn a_hanging_server() {
    let server = Postgres::start(&[]).expect("PostgreSQL starts");
    let s = open(&server).await;
    let (alice, bob) = (account(&s, "alice").await, account(&s, "bob").await);
    let mut outcomes = Vec::new();
    let before = send(&s, alice, bob, "before").await;
    outcomes.push(("before".to_owned(), resolve(&s, before).await));
    server.pause();
    tokio::time::pause();
    let login = within_deadline(s.account_login("example.org", "alice")).await;
    assert!(matches!(login, Err(Error::Unavailable(_))), "{login:?}");
    let hung = within_deadline(send(&s, alice, bob, "hung")).await;
    assert!(matches!(hung, Err(CommitError::Unknown(_))), "{hung:?}");
    // No later commit may overtake one whose outcome is unknown.
    let next = within_deadline(send(&s, alice, bob, "next")).await;
    assert!(
        matches!(next, Err(CommitError::Failed(Error::Unavailable(_)))),
        "{next:?}"
    );
    outcomes.push(("next".into(), None));
    let Err(CommitError::Unknown(unknown)) = &hung else {
        unreachable!("checked above")
    };
    assert!(matches!(
        s.archive_resolve(unknown).await,
        Err(Error::Unavailable(_))
    ));
    assert!(within_deadline(s.meta_set("k", b"v")).await.is_err());
    tokio::time::resume();
    server.resume();
    let outcome = finishes("looking up the commit", resolve(&s, hung)).await;
    outcomes.push(("hung".into(), outcome));
    let after = send(&s, alice, bob, "after").await;
    let after = resolve(&s, after).await;
    assert!(after.is_some());
    outcomes.push(("after".into(), after));
    assert!(
        s.account_login("example.org", "alice")
            .await
            .expect("it is back")
            .is_some()
    );
    check_outcomes(&s, bob, &outcomes).await;
    // The calls that timed out must not take effect later.
    tokio::time::sleep(Duration::from_secs(1)).await;
    check_outcomes(&s, bob, &outcomes).await;
    s.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_read_only_server() {
    let server = Postgres::start(&[]).expect("PostgreSQL starts");
    let s = open(&server).await;
    let (alice, bob) = (account(&s, "alice").await, account(&s, "bob").await);
    send(&s, alice, bob, "before").await.expect("commits");
    let set = |value: &str| {
        server
            .sql(
                "postgres",
                &format!("ALTER SYSTEM SET default_transaction_read_only = {value}"),
            )
            .expect("sets");
        server
            .sql("postgres", "SELECT pg_reload_conf()")
            .expect("reloads");
    };
    set("on");
    // The postmaster signals its backends before it starts one with the new setting.
    let shown = || server.sql("postgres", "SHOW default_transaction_read_only");
    until("it is read-only", async || shown().expect("reads") == "on").await;
    let refused = send(&s, alice, bob, "refused").await;
    assert!(
        matches!(refused, Err(CommitError::Failed(Error::Unavailable(_)))),
        "{refused:?}"
    );
    assert!(matches!(
        s.meta_set("k", b"v").await,
        Err(Error::Unavailable(_))
    ));
    assert!(
        s.account_login("example.org", "alice")
            .await
            .expect("reading goes on")
            .is_some()
    );
    assert!(s.describe().await.expect("describes").read_only);
    set("off");
    let is_back = async || send(&s, alice, bob, "after").await.is_ok();
    until("commits succeed again", is_back).await;
    s.meta_set("k", b"v").await.expect("writes again");
    assert_eq!(read_archive(&s, bob).await.len(), 2);
    s.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_archive_pool_blocks_no_login() {
    let server = Postgres::start(&["fsync=off"]).expect("PostgreSQL starts");
    let url = server.database("eider").expect("a database can be made");
    let mut config = PostgresConfig::new(&url);
    config.login_connections = 2;
    config.archive_connections = 2;
    config.deadline = 2 * TIMEOUT;
    let s = eider_storage::open(&Config::Postgres(config))
        .await
        .expect("PostgreSQL opens");
    let (alice, bob) = (account(&s, "alice").await, account(&s, "bob").await);
    send(&s, alice, bob, "x").await.expect("commits");
    // Six archive queries wait for a table lock: two use up the archive pool, and four queue for it.
    let mut other = OtherClient::holding(&server, "eider", "LOCK TABLE message").await;
    let page = PageRequest {
        direction: Direction::Forward,
        anchor: None,
        limit: 10,
        bytes_max: u64::MAX,
        count_max: 0,
    };
    let pages = [(); 6].map(|()| {
        let s = s.clone();
        tokio::spawn(async move { s.archive_query(bob, &ArchiveFilter::default(), &page).await })
    });
    other.until_blocking(2).await;
    let are_queued = async || s.pools().iter().any(|pool| pool.waiting == 4);
    until("the other pages wait for a connection", are_queued).await;
    let cancelled = tokio::time::timeout(Duration::ZERO, s.archive_metadata(bob)).await;
    assert!(cancelled.is_err());
    assert!(s.pools().iter().any(|pool| pool.waiting == 4));
    let login = finishes("a login", s.account_login("example.org", "alice")).await;
    login.expect("logins go on").expect("alice");
    other.commit().await;
    for page in pages {
        page.await
            .expect("no panic")
            .expect("a page after the lock");
    }
    s.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pools_leak_nothing() {
    let mut server = Postgres::start(&["fsync=off"]).expect("PostgreSQL starts");
    let url = server.database("eider").expect("a database can be made");
    let mut config = PostgresConfig::new(&url);
    config.login_connections = 2;
    let s = eider_storage::open(&Config::Postgres(config))
        .await
        .expect("PostgreSQL opens");
    account(&s, "alice").await;
    // Connections die under their pools again and again; none of the permits is lost.
    for _ in 0..6 {
        server.kill();
        let failing: Vec<_> = (0..8)
            .map(|_| s.account_login("example.org", "alice"))
            .collect();
        for login in futures_util::future::join_all(failing).await {
            assert!(login.is_err());
        }
        server.run().expect("PostgreSQL starts again");
    }
    let logins: Vec<_> = (0..8)
        .map(|_| s.account_login("example.org", "alice"))
        .collect();
    for login in futures_util::future::join_all(logins).await {
        login.expect("logins go on");
    }
    for pool in s.pools() {
        assert_eq!((pool.in_use, pool.waiting), (0, 0), "{pool:?}");
        assert!(pool.connections_open <= pool.connections_max, "{pool:?}");
    }
    s.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn durability_is_raised() {
    let server = Postgres::start(&["synchronous_commit=off"]).expect("PostgreSQL starts");
    let s = open(&server).await;
    let description = s.describe().await.expect("describes");
    assert!(description.durable, "{description:?}");
    s.close().await;
    let mut config = PostgresConfig::new(server.url("eider"));
    config.synchronous_commit = Some("off".into());
    let s = eider_storage::open(&Config::Postgres(config))
        .await
        .expect("PostgreSQL opens");
    let description = s.describe().await.expect("describes");
    assert!(!description.durable, "{description:?}");
    s.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn partitions_by_month() {
    let server = Postgres::start(&["fsync=off"]).expect("PostgreSQL starts");
    let s = open(&server).await;
    let alice = account(&s, "alice").await;
    s.prepare_ahead(NOW).await.expect("makes partitions");
    let month = 31 * 24 * 3600;
    for n in 0..6 {
        let rows = vec![row(
            alice,
            0,
            "bob@example.org",
            ARCHIVED_DEBT,
            at_second(n * month),
        )];
        s.archive_commit(commit_of(&n.to_string(), rows))
            .await
            .expect("commits");
    }
    let partitions = "SELECT string_agg(tableoid::regclass::text, ' ' ORDER BY pos) FROM archive";
    let tables = server.sql("eider", partitions).expect("reads");
    let tables: Vec<_> = tables.split(' ').collect();
    assert_eq!(
        tables[..3],
        ["archive_2026_09", "archive_2026_10", "archive_default"]
    );
    assert_eq!(read_archive(&s, alice).await.len(), 6);
    assert_eq!(
        s.archive_debts(alice, Position(2), 9, u64::MAX)
            .await
            .expect("reads")
            .rows
            .len(),
        4
    );
    // A month that began without a partition stays in the default one; the next gets its own.
    s.prepare_ahead(at_second(5 * month))
        .await
        .expect("makes partitions");
    let rows = vec![row(
        alice,
        0,
        "bob@example.org",
        ARCHIVED_DEBT,
        at_second(6 * month),
    )];
    assert_eq!(
        s.archive_commit(commit_of("6", rows))
            .await
            .expect("commits"),
        [Position(7)]
    );
    s.close().await;
}

/// A second server on the same database is refused until the first has gone.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_server_has_the_database() {
    let server = Postgres::start(&["fsync=off"]).expect("PostgreSQL starts");
    let sql = |sql: &str| server.sql("eider", sql).expect("runs");
    let url = server.database("eider").expect("creates");
    sql("CREATE ROLE one SUPERUSER LOGIN");
    let config = PostgresConfig::new(url.replace("postgres@", "one@"));
    let first = eider_storage::open(&Config::Postgres(config)).await;
    let first = first.expect("opens");
    first.claim().await.expect("claims");
    let (alice, bob) = (account(&first, "alice").await, account(&first, "bob").await);
    let second = open_again(&server).await;
    let refused = second.claim().await;
    assert!(
        matches!(&refused, Err(Error::InUse(holder)) if holder.contains("process")),
        "{refused:?}"
    );
    send(&first, alice, bob, "undisturbed")
        .await
        .expect("commits");
    // Simulates a crash of the first server: closes its connection, and keeps it from reconnecting to take the lock again.
    sql("ALTER ROLE one NOLOGIN");
    sql("SELECT pg_terminate_backend(pid) FROM pg_locks WHERE locktype = 'advisory'");
    second.claim().await.expect("the first is gone");
    sql("ALTER ROLE one LOGIN");
    send(&second, alice, bob, "on").await.expect("commits");
    // The first server notices the lost lock without committing a message, and then refuses all writes.
    let notices = async || matches!(first.ping().await, Err(Error::InUse(_)));
    until("the first notices", notices).await;
    let set = first.meta_set("key", b"late").await;
    assert!(matches!(set, Err(Error::Unavailable(_))), "{set:?}");
    let swept = first.sweep(NOW).await;
    assert!(matches!(swept, Err(Error::Unavailable(_))), "{swept:?}");
    assert!(send(&first, alice, bob, "late").await.is_err());
    second.close().await;
    first.claim().await.expect("the second has closed");
    let set = first.meta_set("key", b"in time").await;
    set.expect("the database is its own again");
    first.close().await;
}

/// A newer server started beside the one that serves changes nothing.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tables_in_use_are_not_migrated() {
    let server = Postgres::start(&["fsync=off"]).expect("PostgreSQL starts");
    let first = open(&server).await;
    first.claim().await.expect("claims");
    server.sql("eider", VERSION_5).expect("downgrades");
    let config = || Config::Postgres(PostgresConfig::new(server.url("eider")));
    let refused = eider_storage::open(&config()).await.err();
    assert!(matches!(refused, Some(Error::InUse(_))), "{refused:?}");
    let has_new_table = "SELECT count(to_regclass('member_address'))";
    assert_eq!(server.sql("eider", has_new_table).expect("counts"), "0");
    first.close().await;
    let second = eider_storage::open(&config())
        .await
        .expect("it has the database now");
    assert_eq!(server.sql("eider", has_new_table).expect("counts"), "1");
    second.claim().await.expect("it keeps it");
    second.close().await;
}

/// A slow backup holds no connection that maintenance and checks need.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_keeps_nobody_waiting() {
    let server = Postgres::start(&["fsync=off"]).expect("PostgreSQL starts");
    let mut config = PostgresConfig::new(server.database("eider").expect("creates"));
    config.console_connections = 1;
    let s = eider_storage::open(&Config::Postgres(config)).await;
    let s = s.expect("opens");
    let folder = crate::sqlite::Directory::new();
    let mut other = OtherClient::holding(&server, "eider", "LOCK TABLE private_xml").await;
    let backup = tokio::spawn({
        let (s, file) = (s.clone(), folder.file("backup"));
        async move { s.backup(&file, &|_, _| {}).await }
    });
    other.until_blocking(1).await;
    finishes("a sweep", s.sweep(NOW)).await.expect("sweeps");
    finishes("a check", s.describe()).await.expect("describes");
    assert!(!backup.is_finished());
    other.commit().await;
    backup.await.expect("no panic").expect("is written");
    s.close().await;
}

/// A server waits for another one's migration as long as that takes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_migration_may_take_longer_than_a_request() {
    let server = Postgres::start(&["fsync=off"]).expect("PostgreSQL starts");
    let mut config = PostgresConfig::new(server.database("eider").expect("creates"));
    let deadline = Duration::from_secs(2);
    config.deadline = deadline;
    // This is the lock that migrations take.
    let lock = "SELECT pg_advisory_xact_lock(x'6569646572000001'::bigint)";
    let mut other = OtherClient::holding(&server, "eider", lock).await;
    let opening = tokio::spawn(async move { eider_storage::open(&Config::Postgres(config)).await });
    other.until_blocking(1).await;
    tokio::time::sleep(deadline + deadline / 4).await;
    assert!(!opening.is_finished(), "it does not wait");
    other.commit().await;
    let s = opening.await.expect("no panic");
    s.expect("opens in the end").close().await;
}

/// Migrates schema version 2, with a restored message (month 0) and one of a month without a partition (24312).
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn copied_messages_leave_the_default_partition() {
    let server = Postgres::start(&["fsync=off"]).expect("PostgreSQL starts");
    server.database("eider").expect("creates");
    let old_schema = [
        include_str!("../../migrations/postgres/0001_initial.sql"),
        include_str!("../../migrations/postgres/0002_text_of_messages.sql"),
        "CREATE TABLE schema_migration (version bigint PRIMARY KEY, at timestamptz DEFAULT now());
         INSERT INTO schema_migration VALUES (1), (2);
         INSERT INTO archive_owner (owner) VALUES (1);
         INSERT INTO message (month, id, owners, bytes) VALUES (0, 7, 1, 'seven'), (24312, 8, 1, 'eight');
         INSERT INTO archive (owner, pos, month, at, message, flags, kind, peer)
         VALUES (1, 1, 0, 1, 7, 3, 1, 'bob@example.org'), (1, 2, 24312, 1, 8, 3, 1, 'bob@example.org');",
    ];
    for sql in old_schema {
        server.sql("eider", sql).expect("creates");
    }
    let s = open_again(&server).await;
    let alice = AccountId(1);
    let expected = [(1, "seven".to_owned()), (2, "eight".to_owned())];
    assert_eq!(read_archive(&s, alice).await, expected);
    let partitions =
        "SELECT string_agg(a.tableoid::regclass || ' ' || m.tableoid::regclass, ' ' ORDER BY pos)
                  FROM archive a JOIN message m ON m.id = a.message";
    assert_eq!(
        server.sql("eider", partitions).expect("reads").trim(),
        "archive_copied message_copied archive_default message_default"
    );
    let page = s.archive_debts(alice, Position(0), 9, u64::MAX).await;
    assert_eq!(page.expect("reads").rows.len(), 2);
    s.close().await;
}

async fn open_again(server: &Postgres) -> Arc<dyn Storage> {
    let config = Config::Postgres(PostgresConfig::new(server.url("eider")));
    eider_storage::open(&config).await.expect("opens")
}
