//! Archive queries on a streaming replica, whose results must never be staler than the configured limit.

use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::conformance::archive::{BOB, archive_text, forward};
use crate::conformance::{account, store_tombstone};
use crate::server::Postgres;
use crate::waiting::{TIMEOUT, until};
use eider_storage::{AccountId, ArchiveFilter, Config, PageRequest, PostgresConfig, Storage};

const STALENESS_MAX: Duration = Duration::from_millis(400);

/// Reads a page of the archive. Returns its stanzas, and whether the replica served it.
async fn page(s: &Arc<dyn Storage>, standby: &Postgres, owner: AccountId) -> (Vec<String>, bool) {
    // This is the last statement of every page.
    let last_replica_read = || {
        let sql = "SELECT max(query_start) FROM pg_stat_activity
                   WHERE application_name = 'eider' AND query LIKE '%FROM archive_placement%'";
        standby.sql("eider", sql).expect("the standby answers")
    };
    let before = last_replica_read();
    let request = PageRequest {
        count_max: 0,
        ..forward(None, 9)
    };
    let filter = ArchiveFilter::default();
    let page = s.archive_query(owner, &filter, &request);
    let rows = page.await.expect("the page is read").rows;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let texts = rows.iter().map(|row| text(&row.bytes)).collect();
    let after = last_replica_read();
    (texts, !after.is_empty() && after != before)
}

/// Reads until the replica gives the page.
async fn page_from_replica(
    s: &Arc<dyn Storage>,
    standby: &Postgres,
    owner: AccountId,
) -> Vec<String> {
    let began = Instant::now();
    loop {
        let (texts, is_from_replica) = page(s, standby, owner).await;
        if is_from_replica {
            return texts;
        }
        assert!(began.elapsed() < TIMEOUT);
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pages_come_from_a_fresh_replica() {
    let primary = Postgres::start(&["fsync=off"]).expect("PostgreSQL starts");
    let mut config = PostgresConfig::new(primary.database("eider").expect("creates"));
    let mut standby = primary.standby().expect("a standby starts");
    config.reader_url = Some(standby.url("eider"));
    config.reader_staleness_max = STALENESS_MAX;
    let s = eider_storage::open(&Config::Postgres(config))
        .await
        .expect("opens");
    let alice = account(&s, "alice").await;
    archive_text(&s, alice, BOB, "one", 0).await;
    assert_eq!(page_from_replica(&s, &standby, alice).await.len(), 1);
    // Nothing is written: however long ago the last commit was, the replica has it.
    tokio::time::sleep(STALENESS_MAX * 2).await;
    assert_eq!(page_from_replica(&s, &standby, alice).await.len(), 1);

    // While the replica lags, the primary serves a new row at once, and a tombstone within the staleness limit.
    let pause = "SELECT pg_wal_replay_pause()";
    standby.sql("eider", pause).expect("replay pauses");
    while standby
        .sql("eider", "SELECT pg_get_wal_replay_pause_state()")
        .expect("answers")
        != "paused"
    {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    store_tombstone(&s, alice, 1).await;
    tokio::time::sleep(STALENESS_MAX * 2).await;
    assert_eq!(
        page(&s, &standby, alice).await,
        (vec!["<tombstone/>".into()], false)
    );
    archive_text(&s, alice, BOB, "two", 1).await;
    let (texts, is_from_replica) = page(&s, &standby, alice).await;
    assert!(texts.len() == 2 && !is_from_replica, "{texts:?}");

    // The replica is used again once it has caught up. If it fails, the primary is used.
    let resume = "SELECT pg_wal_replay_resume()";
    standby.sql("eider", resume).expect("replay goes on");
    let texts = page_from_replica(&s, &standby, alice).await;
    assert!(texts.len() == 2 && texts[0] == "<tombstone/>", "{texts:?}");
    standby.kill();
    let (filter, request) = (ArchiveFilter::default(), forward(None, 9));
    let page = s.archive_query(alice, &filter, &request).await;
    assert_eq!(page.expect("the primary answers").rows.len(), 2);
    s.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unusable_replica_is_reported_and_fails_no_query() {
    let primary = Postgres::start(&["fsync=off"]).expect("PostgreSQL starts");
    let mut config = PostgresConfig::new(primary.database("eider").expect("creates"));
    let standby = primary.standby().expect("a standby starts");
    // This role passes the test for freshness, and may not read the messages.
    let limited = standby.url("eider").replace("postgres@", "limited@");
    let replicas = [
        (limited, "permission denied"),
        (standby.url("nowhere"), "nowhere"),
        (primary.url("eider"), "not a standby"),
    ];
    for (number, (url, reason)) in replicas.into_iter().enumerate() {
        config.reader_url = Some(url);
        let s = eider_storage::open(&Config::Postgres(config.clone()))
            .await
            .expect("opens");
        let owner = account(&s, &format!("user{number}")).await;
        archive_text(&s, owner, BOB, "one", 0).await;
        if number == 0 {
            let grant =
                "CREATE ROLE limited LOGIN; GRANT SELECT ON archive, archive_owner TO limited";
            primary.sql("eider", grant).expect("grants");
            let sql = "SELECT count(*) FROM pg_roles WHERE rolname = 'limited'";
            until("the standby has the role", async || {
                standby.sql("eider", sql).expect("reads") == "1"
            })
            .await;
        }
        assert_eq!(page(&s, &standby, owner).await.0.len(), 1, "{reason}");
        let problem = s.describe().await.expect("describes").replica_problem;
        assert!(
            problem.as_ref().is_some_and(|text| text.contains(reason)),
            "{problem:?}"
        );
        s.claim().await.expect("claims");
        until("it is reported", async || {
            s.pools()
                .iter()
                .any(|pool| pool.name == "reader" && pool.problem.is_some())
        })
        .await;
        s.close().await;
    }
}

/// A standby cancels queries that conflict with its replay. The caller must not notice.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_page_that_the_replica_cancels_comes_from_the_primary() {
    let settings = ["fsync=off", "max_standby_streaming_delay=0"];
    let primary = Postgres::start(&settings).expect("PostgreSQL starts");
    let mut config = PostgresConfig::new(primary.database("eider").expect("creates"));
    let standby = primary.standby().expect("a standby starts");
    config.reader_url = Some(standby.url("eider"));
    let s = eider_storage::open(&Config::Postgres(config))
        .await
        .expect("opens");
    let alice = account(&s, "alice").await;
    for n in 0..2000 {
        archive_text(&s, alice, BOB, "one of many", n).await;
    }
    page_from_replica(&s, &standby, alice).await;
    let cancelled = || {
        let sql = "SELECT confl_lock FROM pg_stat_database_conflicts WHERE datname = 'eider'";
        let count = standby.sql("eider", sql).expect("reads");
        count.parse::<u64>().expect("a number")
    };
    let request = forward(None, 2000);
    let began = Instant::now();
    while cancelled() < 3 {
        assert!(began.elapsed() < TIMEOUT, "nothing is cancelled");
        let pages: Vec<_> = (0..4)
            .map(|_| {
                let (s, filter) = (s.clone(), ArchiveFilter::default());
                tokio::spawn(async move { s.archive_query(alice, &filter, &request).await })
            })
            .collect();
        let lock = "BEGIN; LOCK TABLE message IN ACCESS EXCLUSIVE MODE; COMMIT";
        tokio::task::block_in_place(|| primary.sql("eider", lock)).expect("locks");
        for page in pages {
            let page = page.await.expect("no panic").expect("is read");
            assert_eq!(page.rows.len(), 2000);
        }
    }
    s.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_primary_that_hides_its_wal_position_is_usable() {
    let primary = Postgres::start(&["fsync=off"]).expect("PostgreSQL starts");
    let url = primary.database("eider").expect("creates");
    let restrict = "CREATE ROLE eider LOGIN; ALTER DATABASE eider OWNER TO eider;
                    REVOKE EXECUTE ON FUNCTION pg_current_wal_lsn() FROM PUBLIC";
    primary.sql("eider", restrict).expect("revokes");
    let standby = primary.standby().expect("a standby starts");
    let mut config = PostgresConfig::new(url.replace("postgres@", "eider@"));
    config.reader_url = Some(standby.url("eider"));
    let opened = eider_storage::open(&Config::Postgres(config)).await;
    let s = opened.expect("opens");
    let alice = account(&s, "alice").await;
    archive_text(&s, alice, BOB, "one", 0).await;
    assert_eq!(page(&s, &standby, alice).await.0.len(), 1);
    let described = s.describe().await.expect("describes");
    let problem = described.replica_problem.expect("the replica is unused");
    assert!(problem.contains("pg_current_wal_lsn"), "{problem}");
    assert!(!problem.contains("GRANT"), "{problem}");
    s.close().await;
}
