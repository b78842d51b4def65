//! The queue of pubsub events on PostgreSQL, which keeps deleted rows while a backup runs.
//!
//! A node numbers its events, and a busy node *reserves* numbers in advance to update its row less often. To skip deleted rows,
//! a read starts above the node's *floor*: a cached number up to which no event exists.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use eider_storage::{PubsubNotifications, Storage};
use sqlx::{Connection as _, PgConnection};

use crate::conformance::NOW;
use crate::conformance::pubsub::{SERVICE, item, max_items, node_id};
use crate::failures::open;
use crate::server::Postgres;
use crate::waiting::TIMEOUT;

const PUBLICATIONS: i64 = 300;

/// Creates a node that has a subscriber.
async fn create(server: &Postgres, s: &Arc<dyn Storage>, name: &str) -> i64 {
    let created = s.pubsub_create_for(SERVICE, name, b"{}", "alice@x", 9, NOW);
    created.await.expect("creates");
    let node = node_id(s, SERVICE, name).await;
    let subscribe = format!(
        "INSERT INTO pubsub_subscription (node, jid, subid, state, options) VALUES ({node}, 'bob@x', '', 'subscribed', '')"
    );
    server.sql("eider", &subscribe).expect("subscribes");
    node
}

async fn publish(s: &Arc<dyn Storage>, node: i64, n: i64) {
    let notification = PubsubNotifications {
        message: Bytes::from(n.to_string()),
        retraction: None,
    };
    let item = item(&n.to_string(), n);
    let published = s.pubsub_publish(SERVICE, node, &item, max_items(2), Some(&notification));
    published.await.expect("publishes");
}

/// Completes all events as the notifier does, and returns their messages.
async fn notify(s: &Arc<dyn Storage>) -> Vec<Bytes> {
    let mut messages = Vec::new();
    for node in s.pubsub_pending_nodes(0, 9).await.expect("searches") {
        while let Some(event) = s.pubsub_event(node.id).await.expect("reads") {
            let completed = s.pubsub_event_progress(node.id, event.seq, None);
            completed.await.expect("completes");
            messages.push(event.message);
        }
    }
    messages
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn publications_during_a_backup_skip_the_deleted_events() {
    let server = Postgres::start(&["fsync=off", "autovacuum=off"]).expect("PostgreSQL starts");
    let s = open(&server).await;
    let node = create(&server, &s, "news").await;
    let url = server.url("eider");
    let mut backup = PgConnection::connect(&url).await.expect("connects");
    for sql in ["BEGIN ISOLATION LEVEL REPEATABLE READ", "SELECT 1"] {
        sqlx::query(sql).execute(&mut backup).await.expect("runs");
    }
    for n in 0..PUBLICATIONS {
        publish(&s, node, n).await;
        assert_eq!(notify(&s).await, [n.to_string()]);
    }
    let bytes = s.pubsub_bytes(SERVICE).await.expect("reads");
    assert_eq!(bytes, 2 * "<tune>299</tune>".len() as u64);
    // A connection reports its statistics when it ends, at the latest.
    s.close().await;
    let number_of = |sql: &str| -> i64 {
        let text = server.sql("eider", sql).expect("runs");
        text.parse().expect("a number")
    };
    let changes =
        "SELECT n_tup_ins + n_tup_del FROM pg_stat_user_tables WHERE relname = 'pubsub_event'";
    let began = Instant::now();
    while number_of(changes) < 2 * PUBLICATIONS {
        assert!(began.elapsed() < TIMEOUT, "the statistics are incomplete");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let versions =
        number_of("SELECT n_tup_upd FROM pg_stat_user_tables WHERE relname = 'pubsub_node'");
    // Only the first 50 publications update it, because they reserve no numbers yet.
    assert!(versions < PUBLICATIONS, "{versions} updates");
    let read =
        number_of("SELECT idx_tup_read FROM pg_stat_user_indexes WHERE relname = 'pubsub_event'");
    let one_scan_each = PUBLICATIONS * PUBLICATIONS / 2;
    assert!((PUBLICATIONS..one_scan_each).contains(&read), "{read}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reserved_numbers_work_beside_an_older_member() {
    let server = Postgres::start(&["fsync=off"]).expect("PostgreSQL starts");
    let s = open(&server).await;
    let node = create(&server, &s, "news").await;
    let sql = |sql: &str| server.sql("eider", sql).expect("runs");
    sql("UPDATE pubsub_node SET item_seq = 500");
    publish(&s, node, 1).await;
    // These are the statements with which version 0.2.0 subscribes and publishes.
    sql(
        "INSERT INTO pubsub_subscription (node, jid, subid, state, options, since)
         SELECT id, 'cat@x', '', 'subscribed', '', item_seq FROM pubsub_node",
    );
    publish(&s, node, 2).await;
    sql("UPDATE pubsub_node SET item_seq = item_seq + 1;
         INSERT INTO pubsub_item SELECT id, 'old', item_seq, 'alice@x', 'payload', 0 FROM pubsub_node");
    publish(&s, node, 3).await;
    let items = "SELECT string_agg(id, ' ' ORDER BY seq) FROM pubsub_item";
    assert_eq!(sql(items), "old 3");
    let bytes = s.pubsub_bytes(SERVICE).await.expect("reads");
    assert_eq!(bytes, "payload<tune>3</tune>".len() as u64);
    let for_cat =
        "SELECT string_agg(convert_from(message, 'UTF8'), ' ' ORDER BY seq) FROM pubsub_event
                   WHERE seq > (SELECT since FROM pubsub_subscription WHERE jid = 'cat@x')";
    assert_eq!(sql(for_cat), "2 3");
    s.close().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn floors_hide_neither_other_nodes_nor_reused_numbers() {
    let server = Postgres::start(&["fsync=off"]).expect("PostgreSQL starts");
    let s = open(&server).await;
    let mut nodes = Vec::new();
    for name in ["a", "b", "c"] {
        nodes.push(create(&server, &s, name).await);
    }
    nodes.sort_unstable();
    publish(&s, nodes[1], 0).await;
    assert_eq!(notify(&s).await, ["0"]);
    for (node, n) in nodes.iter().zip(1..) {
        publish(&s, *node, n).await;
    }
    assert_eq!(notify(&s).await, ["1", "2", "3"]);

    let set_back = "TRUNCATE pubsub_item; UPDATE pubsub_node SET item_seq = 0";
    server.sql("eider", set_back).expect("runs");
    publish(&s, nodes[1], 4).await;
    let began = Instant::now();
    while notify(&s).await != ["4"] {
        assert!(began.elapsed() < TIMEOUT, "the event stays hidden");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    s.close().await;
}
