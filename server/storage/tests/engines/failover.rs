//! Failover: the connection URL lists a primary and its synchronous standby, and the standby is promoted.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use crate::conformance::account;
use crate::failures::{check_outcomes, send, spawn_writer, wait_for_messages};
use crate::members::is_fenced;
use crate::server::{Postgres, free_port};
use crate::waiting::{TIMEOUT, until};
use eider_storage::{Config, Error, Members, PostgresConfig, Run, Storage};

/// A primary, its standby, and the address of both, the standby first.
pub fn start_pair() -> (Postgres, Postgres, PostgresConfig) {
    let primary = Postgres::start(&["fsync=off"]).expect("PostgreSQL starts");
    primary.database("eider").expect("creates");
    let standby = primary.synchronous_standby(free_port().expect("a port"));
    let standby = standby.expect("a standby starts");
    let url = format!(
        "postgres://postgres@127.0.0.1:{},127.0.0.1:{}/eider?target_session_attrs=read-write",
        standby.port, primary.port
    );
    (primary, standby, PostgresConfig::new(url))
}

pub async fn open(config: &PostgresConfig) -> Arc<dyn Storage> {
    let config = Config::Postgres(config.clone());
    eider_storage::open(&config).await.expect("opens")
}

/// Retries a call until it succeeds. Only transient errors are allowed.
async fn until_done<T, F: Future<Output = Result<T, Error>>>(call: impl Fn() -> F) -> T {
    let began = Instant::now();
    loop {
        match call().await {
            Ok(value) => return value,
            Err(failure) => assert!(
                failure.is_transient() && began.elapsed() < TIMEOUT,
                "{failure}"
            ),
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// The old primary keeps running and reports that it is writable, as it would after a network partition.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_old_primary_is_abandoned_while_it_runs() {
    let (primary, standby, config) = start_pair();
    let s = open(&config).await;
    s.claim().await.expect("claims");
    let (alice, bob) = (account(&s, "alice").await, account(&s, "bob").await);
    let stop = Arc::new(AtomicBool::new(false));
    let writers: Vec<_> = (0..4)
        .map(|name| spawn_writer(&s, alice, bob, name, &stop))
        .collect();
    wait_for_messages(&primary, 50).await;
    standby
        .sql("postgres", "SELECT pg_promote()")
        .expect("is promoted");
    until_done(|| s.meta_set("key", b"after")).await;
    wait_for_messages(&standby, 50).await;
    stop.store(true, Ordering::Relaxed);
    let mut outcomes = Vec::new();
    for writer in writers {
        outcomes.extend(writer.await.expect("a writer does not panic"));
    }
    check_outcomes(&s, bob, &outcomes).await;
    let newest = "SELECT convert_from(value, 'UTF8') FROM meta WHERE key = 'key'";
    assert_eq!(standby.sql("eider", newest).expect("reads"), "after");

    // Ignores short-lived probes, and backends that wait for the standby and so do not notice that their client has left.
    let lingering = "SELECT count(*) FROM pg_stat_activity WHERE application_name = 'eider'
                 AND wait_event IS DISTINCT FROM 'SyncRep' AND backend_start < now() - interval '4 s'";
    let have_left = async || primary.sql("postgres", lingering).expect("reads") == "0";
    until("no connection stays at the old primary", have_left).await;
    s.close().await;

    // A server that starts now chooses the new primary, even if its URL lists the old one first.
    let url = format!(
        "postgres://postgres@127.0.0.1:{},127.0.0.1:{}/eider",
        primary.port, standby.port
    );
    let s = open(&PostgresConfig::new(url)).await;
    s.meta_set("key", b"anew").await.expect("writes");
    assert_eq!(standby.sql("eider", newest).expect("reads"), "anew");
    s.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_promotion_is_remembered_until_a_restore_is_accepted() {
    let (primary, mut standby, mut config) = start_pair();
    let directory = crate::sqlite::Directory::new();
    let data = directory.file(".");
    config.primaries_directory = Some(data.clone());
    config.records_primaries = true;
    standby
        .sql("postgres", "SELECT pg_promote()")
        .expect("is promoted");
    open(&config).await.close().await;
    let file = directory.file(&format!("primary-127.0.0.1-{}-eider", primary.port));
    // The file ends with PostgreSQL's timeline, which the promotion has raised to 2.
    let is_recorded =
        async || std::fs::read_to_string(&file).is_ok_and(|text| text.ends_with(" 2\n"));
    until("the promotion is recorded", is_recorded).await;
    standby.kill();

    let config = Config::Postgres(config);
    let refusal = eider_storage::exists(&config).await.unwrap_err();
    assert!(refusal.is_transient(), "{refusal}");
    assert!(refusal.to_string().contains("accept-restore"), "{refusal}");
    assert!(eider_storage::forget_primaries(&data).expect("forgets"));
    assert_eq!(eider_storage::exists(&config).await, Ok(false));
}

/// A run that was declared dead before a promotion is still fenced afterwards.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_follow_a_promotion() {
    let (mut primary, standby, mut config) = start_pair();
    let members = Members::open(&config).await.expect("opens");
    let run = |incarnation| Run {
        cluster: [1; 16],
        incarnation,
    };
    let (first, second) = (run(1), run(2));
    let mut homes = Vec::new();
    for run in [first, second] {
        members.register(run).await.expect("registers");
        config.run = Some(run);
        homes.push(open(&config).await);
    }
    homes[0].claim().await.expect("claims");
    let alice = account(&homes[0], "alice").await;
    send(&homes[0], alice, alice, "one").await.expect("commits");
    members.kill(first).await.expect("fences");

    primary.kill();
    standby
        .sql("postgres", "SELECT pg_promote()")
        .expect("is promoted");
    until_done(|| homes[1].claim()).await;
    send(&homes[1], alice, alice, "two").await.expect("commits");
    assert_eq!(until_done(|| members.runs()).await, [second]);
    assert!(is_fenced(&homes[0]).await);
    assert!(until_done(|| members.silence(second)).await.is_some());
    for s in homes {
        s.close().await;
    }
    while until_done(|| members.silence(second)).await.is_some() {}
    members.close().await;
}

/// An error about an unusable URL names only its servers.
#[tokio::test]
async fn failures_name_servers_and_no_password() {
    let ports = [(); 2].map(|()| free_port().expect("a port"));
    let open = async |dsn: String| {
        let config = Config::Postgres(PostgresConfig::new(dsn));
        eider_storage::open(&config).await.map(drop).unwrap_err()
    };
    let [a, b] = ports;
    let unreachable = open(format!(
        "postgres://u:hunter2@127.0.0.1:{a},localhost:{b}/db"
    ))
    .await;
    let text = unreachable.to_string();
    assert!(
        unreachable.is_transient() && !text.contains("hunter2"),
        "{text}"
    );
    for server in [format!("127.0.0.1:{a}: "), format!("localhost:{b}: ")] {
        assert!(text.contains(&server), "{text}");
    }
    let wrong = open("postgres://u:hunter2@a,b/db?port=1,2,3".to_owned()).await;
    let text = wrong.to_string();
    assert!(
        !wrong.is_transient() && text.contains("numbers of hosts and ports"),
        "{text}"
    );
    assert!(!text.contains("hunter2"), "{text}");
}
