//! Pubsub nodes on either engine. A *relation* is a subscription or an affiliation.
//!
//! Where a call needs a limit that does not matter to the test, it gets 9.

use eider_storage::{
    Cause, Error, PublishConditions, PubsubExtraChanges, PubsubItem, PubsubRelation,
    PubsubRetention,
};

use super::*;

const PEP: &str = "alice@example.org";
pub const SERVICE: &str = "pubsub.example.org";

/// A retention that keeps more items than the tests publish.
pub const KEEP: PubsubRetention = PubsubRetention {
    items: 10,
    seconds: None,
};
/// Conditions that allow any publication to a node that still has its first configuration.
pub const CONDITIONS: PublishConditions = PublishConditions {
    retention: KEEP,
    version: 1,
    service_bytes: u64::MAX,
    replaces_others: true,
};

pub fn max_items(items: u32) -> PublishConditions {
    let retention = PubsubRetention { items, ..KEEP };
    PublishConditions {
        retention,
        ..CONDITIONS
    }
}

/// Looks up a node's id by its name.
pub async fn node_id(s: &Arc<dyn Storage>, service: &str, node: &str) -> i64 {
    let found = s.pubsub_node(service, node).await.unwrap();
    found.expect("the node exists").id
}

pub fn item(id: &str, n: i64) -> PubsubItem {
    PubsubItem {
        id: id.into(),
        publisher: "alice@example.org/phone".into(),
        payload: Bytes::from(format!("<tune>{n}</tune>")),
        at: at_second(n),
    }
}

fn ids(items: &[PubsubItem]) -> Vec<&str> {
    items.iter().map(|item| item.id.as_str()).collect()
}

pub async fn node_life(bench: &mut Bench) {
    let s = &bench.storage;
    s.pubsub_create(PEP, "urn:b", b"{\"a\":1}", 2, NOW)
        .await
        .unwrap();
    let conflict = |result: Result<(), Error>| assert!(matches!(result, Err(Error::Conflict(_))));
    conflict(s.pubsub_create(PEP, "urn:b", b"{}", 2, NOW).await);
    s.pubsub_create(PEP, "urn:a", b"{}", 2, NOW).await.unwrap();
    conflict(s.pubsub_create(PEP, "urn:c", b"{}", 2, NOW).await);
    let node = s.pubsub_node(PEP, "urn:b").await.unwrap().unwrap();
    assert_eq!(
        (&node.config[..], node.version, node.created_at),
        (&b"{\"a\":1}"[..], 1, NOW)
    );
    let names: Vec<_> = s
        .pubsub_nodes(PEP, None, 9)
        .await
        .unwrap()
        .into_iter()
        .map(|n| n.node)
        .collect();
    assert_eq!(names, ["urn:a", "urn:b"]);
    assert_eq!(
        s.pubsub_nodes(PEP, Some("urn:a"), 9).await.unwrap().len(),
        1
    );
    let name = s.pubsub_name(PEP, node.id).await.unwrap();
    assert_eq!(name.as_deref(), Some("urn:b"));
    for n in 0..5 {
        s.pubsub_publish(PEP, node.id, &item(&n.to_string(), n), CONDITIONS, None)
            .await
            .unwrap()
            .unwrap();
    }
    let three = max_items(3).retention;
    assert_eq!(
        s.pubsub_configure(PEP, node.id, b"{}", 1, three, PubsubExtraChanges::default())
            .await
            .unwrap(),
        ["0", "1"]
    );
    let stale = s
        .pubsub_configure(PEP, node.id, b"{}", 1, three, PubsubExtraChanges::default())
        .await;
    assert!(matches!(stale, Err(Error::Conflict(_))));
    assert_eq!(
        s.pubsub_node(PEP, "urn:b").await.unwrap().unwrap().version,
        2
    );
    assert!(
        s.pubsub_delete(PEP, node.id, None, Cause::Request)
            .await
            .unwrap()
    );
    assert!(
        !s.pubsub_delete(PEP, node.id, None, Cause::Request)
            .await
            .unwrap()
    );
    assert_eq!(s.pubsub_items(PEP, "urn:b", 9).await.unwrap(), []);
    // A new node with the same name has another id, so calls with the old id do not reach it.
    s.pubsub_create(PEP, "urn:b", b"{}", 2, NOW).await.unwrap();
    let with_old_id = s
        .pubsub_publish(PEP, node.id, &item("x", 1), CONDITIONS, None)
        .await;
    assert_eq!(with_old_id.unwrap(), None);
    let with_old_id =
        s.pubsub_configure(PEP, node.id, b"{}", 1, KEEP, PubsubExtraChanges::default());
    assert!(matches!(with_old_id.await, Err(Error::Conflict(_))));
}

pub async fn items_are_trimmed(bench: &mut Bench) {
    let s = &bench.storage;
    s.pubsub_create(PEP, "n", b"{}", 9, NOW).await.unwrap();
    let node = node_id(s, PEP, "n").await;
    for (n, id) in ["a", "b", "c"].iter().enumerate() {
        let outcome = s
            .pubsub_publish(PEP, node, &item(id, n as i64), max_items(3), None)
            .await
            .unwrap()
            .unwrap();
        assert_eq!((outcome.replaced, outcome.trimmed.len()), (false, 0));
    }
    let outcome = s
        .pubsub_publish(PEP, node, &item("a", 7), max_items(3), None)
        .await
        .unwrap()
        .unwrap();
    assert!(outcome.replaced && outcome.trimmed.is_empty());
    let outcome = s
        .pubsub_publish(PEP, node, &item("d", 8), max_items(3), None)
        .await
        .unwrap()
        .unwrap();
    assert_eq!(outcome.trimmed, ["b"]);
    let items = s.pubsub_items(PEP, "n", 9).await.unwrap();
    assert_eq!(items, [item("c", 2), item("a", 7), item("d", 8)]);
    assert_eq!(ids(&s.pubsub_items(PEP, "n", 1).await.unwrap()), ["d"]);
    let counted = s.pubsub_node(PEP, "n").await.unwrap().unwrap();
    assert_eq!(s.pubsub_item_count(counted.id).await.unwrap(), 3);
    let heads = s.pubsub_item_heads(PEP, "n", 2).await.unwrap();
    let shown: Vec<_> = heads
        .iter()
        .map(|head| (head.id.as_str(), head.bytes, head.at))
        .collect();
    let expected = [item("a", 7), item("d", 8)];
    let expected: Vec<_> = expected
        .iter()
        .map(|item| (item.id.as_str(), item.payload.len() as u64, item.at))
        .collect();
    assert_eq!(shown, expected);
    let asked = ["d", "zz", "c"].map(String::from);
    assert_eq!(
        ids(&s.pubsub_items_by_id(PEP, "n", &asked).await.unwrap()),
        ["d", "c"]
    );
    let last = s
        .pubsub_last_items(PEP, &["none".into(), "n".into()])
        .await
        .unwrap();
    assert_eq!(last, [("n".to_owned(), item("d", 8))]);
    assert_eq!(
        s.pubsub_retract(PEP, node, &asked, None).await.unwrap(),
        ["d", "c"]
    );
    assert_eq!(
        s.pubsub_purge(PEP, node, None, Cause::Request)
            .await
            .unwrap(),
        1
    );
    let outcome = s
        .pubsub_publish(PEP, node, &item("gone", 9), max_items(0), None)
        .await
        .unwrap()
        .unwrap();
    assert_eq!(outcome.trimmed, ["gone"]);
}

pub async fn items_of_a_service_are_bounded_in_bytes(bench: &mut Bench) {
    let s = &bench.storage;
    for node in ["n", "m"] {
        s.pubsub_create(PEP, node, b"{}", 9, NOW).await.unwrap();
    }
    let size = item("a", 1).payload.len() as u64;
    let (n, m) = (node_id(s, PEP, "n").await, node_id(s, PEP, "m").await);
    let publish = async |node, id, service_bytes| {
        let conditions = PublishConditions {
            service_bytes,
            ..CONDITIONS
        };
        s.pubsub_publish(PEP, node, &item(id, 1), conditions, None)
            .await
    };
    assert!(publish(n, "a", size).await.unwrap().is_some());
    let over_limit = publish(m, "b", 2 * size - 1).await;
    assert!(matches!(over_limit, Err(Error::Full(_))), "{over_limit:?}");
    assert_eq!(s.pubsub_items(PEP, "m", 9).await.unwrap(), []);
    assert!(publish(m, "b", 2 * size).await.unwrap().is_some());
    // A replacement that is no larger is accepted even above the limit.
    assert!(publish(m, "b", 1).await.unwrap().is_some());
    assert!(s.pubsub_delete(PEP, m, None, Cause::Request).await.unwrap());
    assert!(publish(n, "c", 2 * size).await.unwrap().is_some());
    s.pubsub_retract(PEP, n, &["a".into()], None).await.unwrap();
    assert!(publish(n, "d", 2 * size).await.unwrap().is_some());
}

pub async fn items_belong_to_their_publishers(bench: &mut Bench) {
    let s = &bench.storage;
    s.pubsub_create(PEP, "n", b"{}", 9, NOW).await.unwrap();
    let node = node_id(s, PEP, "n").await;
    let publish = async |publisher: &str, replaces_others| {
        let conditions = PublishConditions {
            replaces_others,
            ..CONDITIONS
        };
        let item = PubsubItem {
            publisher: publisher.into(),
            ..item("a", 1)
        };
        s.pubsub_publish(PEP, node, &item, conditions, None).await
    };
    publish("bob@x/phone", false).await.unwrap();
    publish("bob@x/laptop", false).await.unwrap();
    for other in ["eve@x/phone", "bob@x.y/phone", "bob@"] {
        let refused = publish(other, false).await;
        assert!(matches!(refused, Err(Error::Conflict(_))), "{refused:?}");
    }
    let items = s.pubsub_items(PEP, "n", 9).await.unwrap();
    assert_eq!(items[0].publisher, "bob@x/laptop");
    publish("alice@x", true).await.unwrap();
    let items = s.pubsub_items(PEP, "n", 9).await.unwrap();
    assert_eq!(items[0].publisher, "alice@x");
}

pub fn relation(node: &str, jid: &str, subid: &str, state: &str) -> PubsubRelation {
    PubsubRelation {
        node: node.into(),
        jid: jid.into(),
        subid: subid.into(),
        state: state.into(),
        options: Bytes::from("{}"),
        ends_at: None,
    }
}

pub async fn subscriptions(bench: &mut Bench) {
    let s = &bench.storage;
    for node in ["n", "m"] {
        s.pubsub_create(PEP, node, b"{}", 9, NOW).await.unwrap();
    }
    let (n, m) = (node_id(s, PEP, "n").await, node_id(s, PEP, "m").await);
    let subscribe = async |node, jid, subid, state| {
        let new = relation("", jid, subid, state);
        s.pubsub_subscribe(PEP, node, &new, 2).await
    };
    subscribe(n, "bob@x", "1", "pending").await.unwrap();
    let duplicate = subscribe(n, "bob@x", "1", "subscribed").await;
    assert!(
        matches!(duplicate, Err(Error::Conflict(_))),
        "{duplicate:?}"
    );
    subscribe(n, "bob@x", "2", "subscribed").await.unwrap();
    let over_limit = subscribe(n, "carol@x", "", "subscribed").await;
    assert!(matches!(over_limit, Err(Error::Full(_))), "{over_limit:?}");
    let unknown_node = subscribe(m + 99, "carol@x", "", "subscribed").await;
    assert!(
        matches!(unknown_node, Err(Error::Conflict(_))),
        "{unknown_node:?}"
    );
    subscribe(m, "carol@x", "", "subscribed").await.unwrap();
    assert_eq!(
        s.pubsub_subscriptions(PEP, None, None).await.unwrap().len(),
        3
    );
    assert_eq!(
        s.pubsub_subscriptions(PEP, Some("n"), Some("carol@x"))
            .await
            .unwrap()
            .len(),
        0
    );
    // A change names the state that it expects, and has no effect if the subscription was approved or removed meanwhile.
    let approved = relation("n", "bob@x", "1", "subscribed");
    let approve = async || {
        s.pubsub_resubscribe(PEP, n, &approved, "pending")
            .await
            .unwrap()
    };
    assert!(approve().await && !approve().await);
    let bobs = s.pubsub_subscriptions(PEP, None, Some("bob@x")).await;
    assert_eq!(bobs.unwrap()[0], approved);
    assert!(
        s.pubsub_unsubscribe(PEP, n, "bob@x", Some("1"))
            .await
            .unwrap()
    );
    let revived = s.pubsub_resubscribe(PEP, n, &approved, "subscribed").await;
    assert!(!revived.unwrap());
    assert!(s.pubsub_unsubscribe(PEP, n, "bob@x", None).await.unwrap());
    assert!(!s.pubsub_unsubscribe(PEP, n, "bob@x", None).await.unwrap());
}

pub async fn subscriptions_end_by_themselves(bench: &mut Bench) {
    let s = &bench.storage;
    s.pubsub_create(PEP, "n", b"{}", 9, NOW).await.unwrap();
    let node = node_id(s, PEP, "n").await;
    for (jid, ends_at) in [
        ("a@x", Some(at_second(5))),
        ("b@x", Some(at_second(9))),
        ("c@x", None),
    ] {
        let new = PubsubRelation {
            ends_at,
            ..relation("n", jid, "", "subscribed")
        };
        s.pubsub_subscribe(PEP, node, &new, 9).await.unwrap();
        let found = s.pubsub_subscriptions(PEP, None, Some(jid)).await;
        assert_eq!(found.unwrap(), [new]);
    }
    let end = async |now, limit| {
        s.pubsub_end_subscriptions(at_second(now), limit)
            .await
            .unwrap()
    };
    assert_eq!((end(4, 9).await, end(5, 9).await), (0, 1));
    assert_eq!((end(99, 1).await, end(99, 1).await), (1, 0));
    let left = s.pubsub_node(PEP, "n").await.unwrap().unwrap();
    assert_eq!(left.subscriptions, 1);
}

pub async fn subscriptions_of_all_resources(bench: &mut Bench) {
    let s = &bench.storage;
    for (node, jid, subid) in [
        ("n", "bob@x", "1"),
        ("n", "bob@x", "2"),
        ("m", "carol@x", ""),
        ("m", "bob@x/r", ""),
    ] {
        // This fails harmlessly if the node exists already.
        let _ = s.pubsub_create(PEP, node, b"{}", 9, NOW).await;
        let new = relation(node, jid, subid, "subscribed");
        let node = node_id(s, PEP, node).await;
        s.pubsub_subscribe(PEP, node, &new, 2).await.unwrap();
    }
    let bobs = s.pubsub_subscriptions_of(PEP, None, "bob@x").await.unwrap();
    let jids: Vec<&str> = bobs.iter().map(|found| found.jid.as_str()).collect();
    assert_eq!(jids, ["bob@x/r", "bob@x", "bob@x"]);
    let bobs = s.pubsub_subscriptions_of(PEP, Some("m"), "bob@x").await;
    assert_eq!(bobs.unwrap().len(), 1);
    let none = s.pubsub_subscriptions_of(PEP, None, "bob@").await.unwrap();
    assert_eq!(none, []);
}

pub async fn affiliations(bench: &mut Bench) {
    let s = &bench.storage;
    s.pubsub_create(PEP, "n", b"{}", 9, NOW).await.unwrap();
    let node = node_id(s, PEP, "n").await;
    let affiliate = async |changes: &[(&str, &str)]| {
        let changes = changes
            .iter()
            .map(|(jid, state)| relation("n", jid, "", state));
        s.pubsub_affiliate(PEP, node, &changes.collect::<Vec<_>>())
            .await
    };
    affiliate(&[("bob@x", "publisher"), ("bob@x", "member")])
        .await
        .unwrap();
    let found = s.pubsub_affiliations(PEP, Some("n"), None).await.unwrap();
    assert_eq!(found, [relation("n", "bob@x", "", "member")]);
    affiliate(&[("bob@x", "none"), ("carol@x", "owner")])
        .await
        .unwrap();
    // All or nothing, and never without an owner.
    let refused = affiliate(&[("bob@x", "member"), ("carol@x", "member")]).await;
    assert!(matches!(refused, Err(Error::Conflict(_))), "{refused:?}");
    let found = s.pubsub_affiliations(PEP, None, None).await.unwrap();
    assert_eq!(found, [relation("n", "carol@x", "", "owner")]);
    affiliate(&[("carol@x", "none"), ("dave@x", "owner")])
        .await
        .unwrap();
    let found = s.pubsub_affiliations(PEP, None, Some("dave@x")).await;
    assert_eq!(found.unwrap().len(), 1);
}

pub async fn nodes_per_creator_are_limited(bench: &mut Bench) {
    let s = &bench.storage;
    let create = async |service, node, owner| {
        s.pubsub_create_for(service, node, b"{}", owner, 2, NOW)
            .await
    };
    create(SERVICE, "a", "alice@x").await.unwrap();
    create(SERVICE, "b", "alice@x").await.unwrap();
    let over_limit = create(SERVICE, "c", "alice@x").await;
    assert!(matches!(over_limit, Err(Error::Full(_))), "{over_limit:?}");
    let taken = create(SERVICE, "a", "bob@x").await;
    assert!(matches!(taken, Err(Error::Conflict(_))), "{taken:?}");
    create(SERVICE, "c", "bob@x").await.unwrap();
    create("pubsub.example.com", "c", "alice@x").await.unwrap();
    let mine = s.pubsub_affiliations(SERVICE, None, Some("alice@x")).await;
    assert_eq!(
        mine.unwrap(),
        ["a", "b"].map(|node| PubsubRelation {
            options: Bytes::new(),
            ..relation(node, "alice@x", "", "owner")
        })
    );
    // A transferred node counts against the limit of its creator, not of its new owner.
    let transfer = [
        relation("a", "alice@x", "", "none"),
        relation("a", "bob@x", "", "owner"),
    ];
    let a = node_id(s, SERVICE, "a").await;
    s.pubsub_affiliate(SERVICE, a, &transfer).await.unwrap();
    assert!(matches!(
        create(SERVICE, "d", "alice@x").await,
        Err(Error::Full(_))
    ));
    create(SERVICE, "d", "bob@x").await.unwrap();
    s.pubsub_delete(SERVICE, a, None, Cause::Request)
        .await
        .unwrap();
    create(SERVICE, "e", "alice@x").await.unwrap();
}

pub async fn items_go_when_their_time_is_over(bench: &mut Bench) {
    let s = &bench.storage;
    for (name, seconds) in [("a", Some(60)), ("b", None), ("c", Some(5))] {
        s.pubsub_create(PEP, name, b"{}", 9, NOW).await.unwrap();
        let node = node_id(s, PEP, name).await;
        let retention = PubsubRetention { seconds, ..KEEP };
        let conditions = PublishConditions {
            retention,
            ..CONDITIONS
        };
        for n in [0, 10] {
            s.pubsub_publish(PEP, node, &item(&n.to_string(), n), conditions, None)
                .await
                .unwrap();
        }
    }
    let (a, c) = (node_id(s, PEP, "a").await, node_id(s, PEP, "c").await);
    assert_eq!(s.pubsub_expiring(0, 9).await.unwrap(), [a, c]);
    assert_eq!(s.pubsub_expiring(0, 1).await.unwrap(), [a]);
    assert_eq!(s.pubsub_expiring(a, 9).await.unwrap(), [c]);
    let expire = async |node, limit, now| {
        s.pubsub_expire(node, limit, at_second(now), Cause::Request)
            .await
            .unwrap()
    };
    assert_eq!((expire(a, 9, 12).await, expire(c, 9, 12).await), (0, 1));
    let left = async |node| s.pubsub_items(PEP, node, 9).await.unwrap().len();
    assert_eq!(
        (left("a").await, left("b").await, left("c").await),
        (2, 2, 1)
    );
    assert_eq!((expire(a, 1, 99).await, expire(a, 9, 99).await), (1, 1));
    assert_eq!(expire(c, 9, 99).await, 1);
    let b = node_id(s, PEP, "b").await;
    assert_eq!(expire(b, 9, 99).await, 0);
    let left = [item("0", 0), item("10", 10)];
    let bytes: usize = left.iter().map(|item| item.payload.len()).sum();
    assert_eq!(s.pubsub_bytes(PEP).await.unwrap(), bytes as u64);
}

/// The latest configuration applies even if nothing is published afterwards, or a publisher still uses an older one.
pub async fn items_stay_for_as_long_as_was_configured_last(bench: &mut Bench) {
    let s = &bench.storage;
    s.pubsub_create(PEP, "n", b"{}", 9, NOW).await.unwrap();
    let node = node_id(s, PEP, "n").await;
    let keep = |seconds| PubsubRetention { seconds, ..KEEP };
    let short = PublishConditions {
        retention: keep(Some(5)),
        ..CONDITIONS
    };
    let publish = async |id, n| {
        s.pubsub_publish(PEP, node, &item(id, n), short, None)
            .await
            .unwrap()
            .unwrap();
    };
    let expire = async |now| {
        s.pubsub_expire(node, 9, at_second(now), Cause::Request)
            .await
            .unwrap()
    };
    let configure = async |version, seconds| {
        s.pubsub_configure(
            PEP,
            node,
            b"{}",
            version,
            keep(seconds),
            PubsubExtraChanges::default(),
        )
        .await
        .unwrap();
    };
    publish("a", 0).await;
    configure(1, Some(60)).await;
    publish("b", 1).await;
    assert_eq!(expire(50).await, 0);
    configure(2, None).await;
    assert_eq!(expire(999).await, 0);
    configure(3, Some(5)).await;
    assert_eq!(expire(50).await, 2);
}

/// A new account with a removed account's name inherits none of its subscriptions and affiliations.
pub async fn relations_go_with_their_account(bench: &mut Bench) {
    let s = &bench.storage;
    let alice = account(s, "alice").await;
    s.pubsub_create_for(SERVICE, "n", b"{}", "alice@example.org", 9, NOW)
        .await
        .unwrap();
    let node = node_id(s, SERVICE, "n").await;
    let subscribe = async |jid| {
        let new = relation("n", jid, "", "subscribed");
        s.pubsub_subscribe(SERVICE, node, &new, 9).await.unwrap();
    };
    for jid in [
        "alice@example.org",
        "alice@example.org/r",
        "alice@example.org.uk",
    ] {
        subscribe(jid).await;
    }
    s.account_remove(alice, &[], Cause::Request).await.unwrap();
    // `pubsub_forget` also removes subscriptions that the account's last sessions added after its removal.
    subscribe("alice@example.org/r").await;
    s.pubsub_forget("alice@example.org").await.unwrap();
    s.pubsub_create_for(SERVICE, "m", b"{}", "alice@example.org", 1, NOW)
        .await
        .expect("the removed account's node no longer counts");
    let m = node_id(s, SERVICE, "m").await;
    s.pubsub_delete(SERVICE, m, None, Cause::Request)
        .await
        .unwrap();
    let left = s.pubsub_subscriptions(SERVICE, None, None).await.unwrap();
    assert_eq!(
        left,
        [relation("n", "alice@example.org.uk", "", "subscribed")]
    );
    assert_eq!(
        s.pubsub_affiliations(SERVICE, None, None).await.unwrap(),
        []
    );
    let found = s.pubsub_node(SERVICE, "n").await.unwrap().unwrap();
    assert_eq!(found.subscriptions, 1);
    // It removes nothing once the name has been registered again.
    account(s, "alice").await;
    subscribe("alice@example.org").await;
    s.pubsub_forget("alice@example.org").await.unwrap();
    let hers = s.pubsub_subscriptions(SERVICE, None, Some("alice@example.org"));
    assert_eq!(hers.await.unwrap().len(), 1);
}

pub async fn services_are_isolated(bench: &mut Bench) {
    let s = &bench.storage;
    for service in [PEP, "bob@example.org"] {
        s.pubsub_create(service, "n", service.as_bytes(), 9, NOW)
            .await
            .unwrap();
        let node = node_id(s, service, "n").await;
        s.pubsub_publish(service, node, &item(service, 1), CONDITIONS, None)
            .await
            .unwrap();
    }
    let node = node_id(s, PEP, "n").await;
    s.pubsub_purge(PEP, node, None, Cause::Request)
        .await
        .unwrap();
    assert_eq!(
        ids(&s.pubsub_items("bob@example.org", "n", 9).await.unwrap()),
        ["bob@example.org"]
    );
    let asked = [PEP.to_owned()];
    assert_eq!(
        s.pubsub_items_by_id("bob@example.org", "n", &asked)
            .await
            .unwrap(),
        []
    );
    s.pubsub_delete(PEP, node, None, Cause::Request)
        .await
        .unwrap();
    assert!(
        s.pubsub_node("bob@example.org", "n")
            .await
            .unwrap()
            .is_some()
    );
}
