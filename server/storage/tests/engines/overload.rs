//! A server that is slow or blocked: the pools keep their connections, stay within their sizes, and name the obstacle.

use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Duration;

use eider_storage::{Error, Obstacle, PostgresConfig, Storage};
use futures_util::future::join_all;
use tokio::net::{TcpListener, TcpStream};

use crate::failover::{open, start_pair};
use crate::server::Postgres;
use crate::waiting::{OtherClient, until};

const CONNECTIONS: u32 = 2;

async fn open_small(mut config: PostgresConfig) -> Arc<dyn Storage> {
    config.login_connections = CONNECTIONS;
    config.deadline = Duration::from_secs(2);
    open(&config).await
}

/// Starts a write for each connection of the login pool, and waits until all have failed.
async fn abandon_all(storage: &dyn Storage, round: u32) {
    let write = async |number| storage.meta_set(&format!("{round}-{number}"), b"x").await;
    for result in join_all((0..CONNECTIONS).map(write)).await {
        assert!(
            result.as_ref().is_err_and(Error::is_transient),
            "{result:?}"
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_queue_that_outlasts_the_deadline_fails_nothing() {
    let server = Postgres::start(&["fsync=off"]).unwrap();
    let storage = open_small(PostgresConfig::new(server.database("eider").unwrap())).await;
    let mut other = OtherClient::connect(&server, "eider").await;
    let slow_writes = "CREATE TABLE writer (pid int);
        CREATE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql AS
        'BEGIN INSERT INTO writer VALUES (pg_backend_pid()); PERFORM pg_sleep(0.2); RETURN NEW; END';
        CREATE TRIGGER slow BEFORE INSERT ON meta FOR EACH ROW EXECUTE FUNCTION slow()";
    other.run(slow_writes).await;

    let write = async |number: u32| storage.meta_set(&number.to_string(), b"x").await;
    for result in join_all((0..40).map(write)).await {
        result.unwrap();
    }
    let backends = other.count("SELECT count(DISTINCT pid) FROM writer").await;
    assert_eq!(backends, i64::from(CONNECTIONS));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commits_that_wait_for_a_standby_keep_their_places() {
    let (primary, mut standby, config) = start_pair();
    let storage = open_small(config).await;
    assert_eq!(storage.obstacle().await, Ok(None));

    standby.kill();
    for round in 0..3 {
        abandon_all(&*storage, round).await;
    }
    let mut other = OtherClient::connect(&primary, "eider").await;
    let waiting = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND query LIKE 'INSERT INTO meta%'";
    assert_eq!(other.count(waiting).await, i64::from(CONNECTIONS));
    assert_eq!(storage.obstacle().await, Ok(Some(Obstacle::MissingStandby)));

    standby.run().unwrap();
    until("writes work", async || {
        storage.meta_set("after", b"x").await.is_ok()
    })
    .await;
}

/// A virtual address: new connections go to the port in `target`, and old ones stay where they are.
async fn virtual_address(target: Arc<AtomicU16>) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            let port = target.load(Ordering::Relaxed);
            tokio::spawn(async move {
                let mut server = TcpStream::connect(("127.0.0.1", port)).await?;
                tokio::io::copy_bidirectional(&mut client, &mut server).await
            });
        }
    });
    format!("postgres://postgres@{address}/eider")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failover_frees_a_pool_whose_connections_are_all_abandoned() {
    let (primary, mut standby, config) = start_pair();
    let target = Arc::new(AtomicU16::new(primary.port));
    let by_host_list = open_small(config).await;
    let by_one_address =
        open_small(PostgresConfig::new(virtual_address(target.clone()).await)).await;

    standby.kill();
    tokio::join!(
        abandon_all(&*by_host_list, 0),
        abandon_all(&*by_one_address, 1)
    );

    // A frozen server neither answers nor closes its connections.
    primary.pause();
    standby.run().unwrap();
    standby.sql("postgres", "SELECT pg_promote()").unwrap();
    target.store(standby.port, Ordering::Relaxed);
    for storage in [by_host_list, by_one_address] {
        until("writes work", async || {
            storage.meta_set("after", b"x").await.is_ok()
        })
        .await;
    }
    primary.resume();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_holder_of_a_lock_is_named() {
    let server = Postgres::start(&["fsync=off"]).unwrap();
    let storage = open(&PostgresConfig::new(server.database("eider").unwrap())).await;
    let mut other = OtherClient::holding(&server, "eider", "LOCK TABLE archive").await;
    let process = format!(
        "process {} ",
        other.count("SELECT pg_backend_pid()::bigint").await
    );

    let obstacle = storage.obstacle().await.unwrap();
    assert!(
        matches!(&obstacle, Some(Obstacle::Lock(holder)) if holder.starts_with(&process)),
        "{obstacle:?}"
    );

    other.commit().await;
    assert_eq!(storage.obstacle().await, Ok(None));
}
