//! XEP-0248: tests notifications to the subscribers of the collections above a node.

use bytes::Bytes;
use eider_storage::PubsubRelation;
use futures_util::future::join_all;

use super::fan_out::{DOMAIN, Heard, ask, item, tell};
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
async fn who_hears_by_several_subscriptions_hears_once() {
    const SUBSCRIBERS: usize = 1_100;
    let service = Service::new(World::default()).await;
    for (node, fields) in [
        ("top", "node_type=collection"),
        ("middle", "node_type=collection collection=top"),
        ("n", "collection=middle"),
    ] {
        let create = format!("<create node='{node}'/>{}", submit("configure", fields));
        ask(&service, "juliet@a/x", &create).await.expect("made");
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
    ask(&service, "juliet@a/x", &item("1")).await.expect("told");
    let heard = Heard::default();
    for node in service.engine.pending_nodes(0, 9).await.expect("nodes") {
        while tell(&service, node.id, &heard).await {}
    }
    let mut told = heard.told();
    told.retain(|(_, message)| message.contains("<item id='1'>"));
    let names: std::collections::HashSet<_> = told.iter().map(|(to, _)| to).collect();
    assert_eq!((told.len(), names.len()), (SUBSCRIBERS, SUBSCRIBERS));
    for (to, message) in told {
        let number: usize = to[1..to.len() - 2].parse().expect("a number");
        assert!(
            message.contains("name='Collection'>top</header>"),
            "{message}"
        );
        let is_near = message.contains("name='SubID'>near</header>");
        assert_eq!(is_near, number.is_multiple_of(2), "{to}: {message}");
    }
}
