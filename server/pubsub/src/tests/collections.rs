//! XEP-0248: tests notifications to the subscribers of the collections above a node.

use bytes::Bytes;
use eider_storage::PubsubRelation;
use futures_util::future::join_all;

use super::fan_out::{DOMAIN, Recorder, notify_next_page, publish_xml, send};
use super::*;

/// Subscribes to a node. For a collection, this includes items at any depth.
async fn subscribe(service: &Service, node: &str, jid: &str, subid: &str) {
    let storage = &service.engine.storage;
    let found = storage.pubsub_node(DOMAIN, node).await;
    let number = found.expect("read").expect("a node").id;
    let subscription = PubsubRelation {
        node: node.into(),
        jid: jid.into(),
        subid: subid.into(),
        state: "subscribed".into(),
        options: Bytes::from_static(br#"{"told":"items","depth":null}"#),
        ends_at: None,
    };
    let subscribed = storage.pubsub_subscribe(DOMAIN, number, &subscription, u32::MAX);
    subscribed.await.expect("subscribed");
}

#[tokio::test]
async fn several_subscriptions_give_one_notification() {
    const SUBSCRIBERS: usize = 1_100;
    let service = Service::new(World::default()).await;
    for (node, fields) in [
        ("top", "node_type=collection"),
        ("middle", "node_type=collection collection=top"),
        ("n", "collection=middle"),
    ] {
        let create = format!("<create node='{node}'/>{}", submit("configure", fields));
        send(&service, "juliet@a/x", &create).await.expect("made");
    }
    // All subscribe to the top collection, and half also to the node. Each has more than one page of subscribers.
    let subscribers = (0..SUBSCRIBERS).map(async |number| {
        let jid = format!("s{number}@a");
        subscribe(&service, "top", &jid, "far").await;
        if number.is_multiple_of(2) {
            subscribe(&service, "n", &jid, "near").await;
        }
    });
    join_all(subscribers).await;
    send(&service, "juliet@a/x", &publish_xml("1"))
        .await
        .expect("told");
    let recorder = Recorder::default();
    for node in service.engine.pending_nodes(0, 9).await.expect("nodes") {
        while notify_next_page(&service, node.id, &recorder).await {}
    }
    let mut notified = recorder.notified();
    notified.retain(|(_, message)| message.contains("<item id='1'>"));
    let names: std::collections::HashSet<_> = notified.iter().map(|(to, _)| to).collect();
    assert_eq!((notified.len(), names.len()), (SUBSCRIBERS, SUBSCRIBERS));
    for (to, message) in notified {
        let number: usize = to[1..to.len() - 2].parse().expect("a number");
        assert!(
            message.contains("name='Collection'>top</header>"),
            "{message}"
        );
        let is_near = message.contains("name='SubID'>near</header>");
        assert_eq!(is_near, number.is_multiple_of(2), "{to}: {message}");
    }
}
