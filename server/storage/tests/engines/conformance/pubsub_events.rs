//! Pending pubsub notifications on either engine.
//!
//! Each change of a node queues an event. `pubsub_event_progress` records the last subscriber that was notified (the event's
//! field `progress`), or completes the event if it is given `None`.
//!
//! Where a call needs a limit that does not matter to the test, it gets 9.

use eider_storage::{Cause, Error, PubsubEvent, PubsubExtraChanges, PubsubNotifications};
use futures_util::future::join_all;

use super::pubsub::{KEEP, SERVICE, item, max_items, node_id, relation};
use super::*;

fn with_notification(message: &[u8]) -> PubsubExtraChanges<'_> {
    PubsubExtraChanges {
        notification: Some(message),
        moves: &[],
    }
}

/// The ids of the nodes with pending events.
async fn pending_nodes(bench: &Bench, after: i64, limit: u32) -> Vec<i64> {
    let nodes = bench
        .storage
        .pubsub_pending_nodes(after, limit)
        .await
        .unwrap();
    for one in &nodes {
        assert_eq!(
            one.service, SERVICE,
            "even a deleted node names its service"
        );
    }
    nodes.into_iter().map(|one| one.id).collect()
}

/// The id of the only node with pending events, and its oldest event.
async fn next_event(bench: &Bench) -> (i64, PubsubEvent) {
    let nodes = pending_nodes(bench, 0, 9).await;
    assert_eq!(nodes.len(), 1);
    let event = bench.storage.pubsub_event(nodes[0]).await.unwrap();
    (nodes[0], event.expect("the node has an event"))
}

/// Completes the oldest event, as if all subscribers had been notified, and returns its message.
async fn complete_event(bench: &Bench) -> String {
    let (node, event) = next_event(bench).await;
    bench
        .storage
        .pubsub_event_progress(node, event.seq, None)
        .await
        .unwrap();
    String::from_utf8(event.message.to_vec()).unwrap()
}

pub async fn events_wait_in_the_order_of_changes(bench: &mut Bench) {
    let s = &bench.storage;
    s.pubsub_create_for(SERVICE, "n", b"{}", "alice@x", 9, NOW)
        .await
        .unwrap();
    let events = PubsubNotifications {
        message: Bytes::from_static(b"news"),
        retraction: Some(std::sync::Arc::new(|ids: &[String]| {
            Bytes::from(format!("without {}", ids.join(" ")))
        })),
    };
    let node = node_id(s, SERVICE, "n").await;
    let publish = async |id| {
        s.pubsub_publish(SERVICE, node, &item(id, 1), max_items(1), Some(&events))
            .await
            .unwrap()
    };
    publish("a").await;
    let pending_nodes = s.pubsub_pending_nodes(0, 9).await.unwrap();
    assert!(
        pending_nodes.is_empty(),
        "no event is queued without subscribers"
    );
    let bob = relation("n", "bob@x/r", "1", "subscribed");
    s.pubsub_subscribe(SERVICE, node, &bob, 9).await.unwrap();
    publish("b").await;
    assert!(s.pubsub_notify(SERVICE, node, b"notice").await.unwrap());
    assert!(!s.pubsub_notify(SERVICE, node + 1, b"notice").await.unwrap());
    let none = s
        .pubsub_retract(SERVICE, node, &["a".into()], Some(b"nothing"))
        .await;
    assert!(none.unwrap().is_empty());
    s.pubsub_retract(SERVICE, node, &["b".into()], Some(b"retracted"))
        .await
        .unwrap();
    s.pubsub_purge(SERVICE, node, Some(b"purged"), Cause::Request)
        .await
        .unwrap();
    s.pubsub_configure(
        SERVICE,
        node,
        b"{1}",
        1,
        KEEP,
        with_notification(b"configured"),
    )
    .await
    .unwrap();
    // A deleted node is kept until its pending events have been sent.
    let deleted = s.pubsub_delete(SERVICE, node, Some(b"deleted"), Cause::Request);
    assert!(deleted.await.unwrap());
    let deleted = s.pubsub_delete(SERVICE, node, None, Cause::Request);
    assert!(!deleted.await.unwrap());
    for wanted in ["news", "without a", "notice", "retracted", "purged"] {
        assert_eq!(complete_event(bench).await, wanted);
    }
    let (_, event) = next_event(bench).await;
    assert_eq!(event.service, format!("{SERVICE}/{node}"));
    assert_eq!(&event.node.config[..], b"{1}");
    let owner = ("alice@x".to_owned(), "owner".to_owned());
    assert_eq!(event.affiliations, [owner]);
    assert_eq!(complete_event(bench).await, "configured");
    assert_eq!(complete_event(bench).await, "deleted");
    assert_eq!(s.pubsub_event(node).await.unwrap(), None);
    let gone = s.pubsub_subscribers(node, i64::MAX, "", 9).await;
    assert_eq!(gone.unwrap(), [], "the subscriptions are deleted too");
}

pub async fn events_of_a_reused_name_stay_in_order(bench: &mut Bench) {
    let s = &bench.storage;
    let create = async |nodes_max| {
        s.pubsub_create_for(SERVICE, "n", b"{}", "alice@x", nodes_max, NOW)
            .await
    };
    create(1).await.unwrap();
    for (notice, deletion_notice) in [("first", "gone"), ("second", "gone too")] {
        let node = node_id(s, SERVICE, "n").await;
        let bob = relation("n", "bob@x", "", "subscribed");
        s.pubsub_subscribe(SERVICE, node, &bob, 9).await.unwrap();
        s.pubsub_notify(SERVICE, node, notice.as_bytes())
            .await
            .unwrap();
        s.pubsub_delete(
            SERVICE,
            node,
            Some(deletion_notice.as_bytes()),
            Cause::Request,
        )
        .await
        .unwrap();
        // The deleted node counts against its creator's limit until its events have been sent.
        let over_limit = create(1).await;
        assert!(matches!(over_limit, Err(Error::Full(_))), "{over_limit:?}");
        create(9).await.unwrap();
    }
    for wanted in ["first", "gone", "second", "gone too"] {
        assert_eq!(complete_event(bench).await, wanted);
    }
    assert!(s.pubsub_pending_nodes(0, 9).await.unwrap().is_empty());
}

/// Deleting a node and completing its last event stay short transactions. `sweep` deletes the remaining subscriptions later.
pub async fn a_large_node_is_deleted_in_steps(bench: &mut Bench) {
    const SUBSCRIBERS: usize = 1_200;
    let s = &bench.storage;
    let create = async || {
        s.pubsub_create_for(SERVICE, "n", b"{}", "alice@x", 9, NOW)
            .await
            .unwrap();
        node_id(s, SERVICE, "n").await
    };
    let subscribe = async |node, subscriber: usize| {
        let new = relation("n", &format!("s{subscriber}@x"), "", "subscribed");
        s.pubsub_subscribe(SERVICE, node, &new, u32::MAX)
            .await
            .unwrap();
    };
    let left = async |node| {
        let found = s.pubsub_subscribers(node, i64::MAX, "", u32::MAX).await;
        found.unwrap().len()
    };
    let first = create().await;
    for subscribers in (0..SUBSCRIBERS).collect::<Vec<_>>().chunks(50) {
        join_all(subscribers.iter().map(|one| subscribe(first, *one))).await;
    }
    s.pubsub_delete(SERVICE, first, Some(b"deleted"), Cause::Request)
        .await
        .unwrap();
    assert_eq!(left(first).await, SUBSCRIBERS, "kept until notified");
    assert_eq!(complete_event(bench).await, "deleted");
    assert!((1..SUBSCRIBERS).contains(&left(first).await));
    // A new node with the same name does not wait for that cleanup.
    let second = create().await;
    subscribe(second, 1).await;
    s.pubsub_notify(SERVICE, second, b"notice").await.unwrap();
    assert_eq!(pending_nodes(bench, 0, 9).await, [second]);
    while s.sweep(NOW).await.unwrap() > 0 {}
    assert_eq!((left(first).await, left(second).await), (0, 1));
    let counts = s.counts(&|_, _| {}).await.unwrap();
    let nodes = counts.iter().find(|count| count.table == "pubsub_node");
    assert_eq!(nodes.unwrap().rows, 1);
}

pub async fn event_queues_are_listed_and_limited(bench: &mut Bench) {
    let s = &bench.storage;
    let mut nodes = Vec::new();
    for name in ["a", "b", "c"] {
        s.pubsub_create_for(SERVICE, name, b"{}", "alice@x", 9, NOW)
            .await
            .unwrap();
        let node = node_id(s, SERVICE, name).await;
        let bob = relation(name, "bob@x", "", "subscribed");
        s.pubsub_subscribe(SERVICE, node, &bob, 9).await.unwrap();
        s.pubsub_notify(SERVICE, node, b"one").await.unwrap();
        s.pubsub_notify(SERVICE, node, b"two").await.unwrap();
        nodes.push(node);
    }
    assert_eq!(pending_nodes(bench, 0, 2).await, nodes[..2]);
    assert_eq!(pending_nodes(bench, nodes[0], 9).await, nodes[1..]);
    assert!(
        s.pubsub_pending_nodes(nodes[2], 9)
            .await
            .unwrap()
            .is_empty()
    );
    // This event fills the node's queue.
    let huge = vec![b'x'; 8 * 1024 * 1024];
    s.pubsub_notify(SERVICE, nodes[0], &huge).await.unwrap();
    let over_limit = s.pubsub_notify(SERVICE, nodes[0], b"more").await;
    assert!(matches!(over_limit, Err(Error::Full(_))), "{over_limit:?}");
    let over_limit = s
        .pubsub_purge(SERVICE, nodes[0], Some(b"purged"), Cause::Request)
        .await;
    assert!(matches!(over_limit, Err(Error::Full(_))), "{over_limit:?}");
    s.pubsub_notify(SERVICE, nodes[1], b"more").await.unwrap();
    // A node with a full queue can still be configured and deleted.
    s.pubsub_configure(
        SERVICE,
        nodes[0],
        b"{1}",
        1,
        KEEP,
        with_notification(b"shut"),
    )
    .await
    .unwrap();
    assert!(
        s.pubsub_delete(SERVICE, nodes[0], Some(b"deleted"), Cause::Request)
            .await
            .unwrap()
    );
}

pub async fn subscribers_are_notified_in_pages(bench: &mut Bench) {
    let s = &bench.storage;
    s.pubsub_create_for(SERVICE, "n", b"{}", "alice@x", 9, NOW)
        .await
        .unwrap();
    let node = node_id(s, SERVICE, "n").await;
    let subscribe = async |jid: &str, subid| {
        let new = relation("n", jid, subid, "subscribed");
        s.pubsub_subscribe(SERVICE, node, &new, 4).await
    };
    for (jid, subid) in [("bob@x/r", "1"), ("bob@x/r", "2"), ("carol@x", "")] {
        subscribe(jid, subid).await.unwrap();
    }
    let banned = [relation("n", "bob@x", "", "outcast")];
    s.pubsub_affiliate(SERVICE, node, &banned).await.unwrap();
    s.pubsub_notify(SERVICE, node, b"notice").await.unwrap();
    subscribe("dave@x", "").await.unwrap();
    let over_limit = subscribe("eve@x", "").await;
    assert!(matches!(over_limit, Err(Error::Full(_))), "{over_limit:?}");
    let found = s.pubsub_node(SERVICE, "n").await.unwrap().unwrap();
    assert_eq!(found.subscriptions, 4);
    let (_, event) = next_event(bench).await;
    let page = async |after: &str, limit| {
        let found = s.pubsub_subscribers(node, event.seq, after, limit).await;
        found.unwrap()
    };
    let outcast = ("bob@x".to_owned(), "outcast".to_owned());
    assert_eq!(event.affiliations[1..], [outcast]);
    let bob = ["1", "2"].map(|subid| relation("n", "bob@x/r", subid, "subscribed"));
    assert_eq!(page("", 2).await, bob);
    let carol = relation("n", "carol@x", "", "subscribed");
    assert_eq!(page("bob@x/r", 9).await, [carol], "dave came later");
    s.pubsub_event_progress(node, event.seq, Some("bob@x/r"))
        .await
        .unwrap();
    bench.reopen().await;
    assert_eq!(next_event(bench).await.1.progress, "bob@x/r");
}
