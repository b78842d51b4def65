//! Tests the queue of pubsub events on PostgreSQL. While a backup holds a snapshot, PostgreSQL keeps all deleted rows and old row
//! versions. Two mechanisms keep a busy node from getting ever slower during that time.
//!
//! A node numbers its items and events from one counter, `item_seq` in its row. Once it has used 100 numbers, it *reserves*
//! 10,000 at a time: it advances `item_seq` that far, and counts in another table. That table also takes the changes of the
//! node's size, so that the node's own row is rarely updated.
//!
//! To skip deleted events, a read starts above the node's cached floor. The search for pending nodes sets the floors, and they
//! expire after a second.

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

/// Publishes item `n` to a node that keeps two items, and queues an event whose message is `n`.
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
    // An open snapshot stands in for the backup.
    let mut backup = PgConnection::connect(&url).await.expect("connects");
    for sql in ["BEGIN ISOLATION LEVEL REPEATABLE READ", "SELECT 1"] {
        sqlx::query(sql).execute(&mut backup).await.expect("runs");
    }
    for n in 0..PUBLICATIONS {
        publish(&s, node, n).await;
        assert_eq!(notify(&s).await, [n.to_string()]);
    }
    // The node's size must be right although it is counted in two places. Two items are left.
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
    // Each publication uses two numbers, so only about the first 50 come before the reservation and update the node's row.
    assert!(versions < PUBLICATIONS, "{versions} updates");
    let read =
        number_of("SELECT idx_tup_read FROM pg_stat_user_indexes WHERE relname = 'pubsub_event'");
    // Without floors, a single read for each publication would already visit this many index entries of deleted events.
    let one_scan_each = PUBLICATIONS * PUBLICATIONS / 2;
    assert!((PUBLICATIONS..one_scan_each).contains(&read), "{read}");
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
    // Give only the middle node a floor. The search must still find the nodes before and after it.
    publish(&s, nodes[1], 0).await;
    assert_eq!(notify(&s).await, ["0"]);
    for (node, n) in nodes.iter().zip(1..) {
        publish(&s, *node, n).await;
    }
    assert_eq!(notify(&s).await, ["1", "2", "3"]);

    // A failover or a restore can set the numbers back. The next event is then below the floor, until that expires.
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
