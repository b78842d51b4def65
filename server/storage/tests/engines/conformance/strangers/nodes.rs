//! Account isolation of the pubsub calls. Each is made on eve's service, with the name (`NODE`) or the id (`node`) of a node of
//! alice's, and must neither show nor change it.
//!
//! Where a call needs a limit that does not matter to the test, it gets 9.

use eider_storage::Cause;

use super::*;

pub(super) async fn reads(s: &Arc<dyn Storage>, node: i64, coverage: &mut Coverage) {
    let name = s.pubsub_name(EVE, node).await.unwrap();
    coverage.check("pubsub_name", name.is_none());
    coverage.check(
        "pubsub_node",
        s.pubsub_node(EVE, NODE).await.unwrap().is_none(),
    );
    coverage.check(
        "pubsub_nodes",
        s.pubsub_nodes(EVE, None, 9).await.unwrap().is_empty(),
    );
    let heads = s.pubsub_item_heads(EVE, NODE, 9).await.unwrap();
    coverage.check("pubsub_item_heads", heads.is_empty());
    let found = s
        .pubsub_subscriptions_of(EVE, None, "bob@example.org")
        .await
        .unwrap();
    coverage.check("pubsub_subscriptions_of", found.is_empty());
    coverage.check(
        "pubsub_items",
        s.pubsub_items(EVE, NODE, 9).await.unwrap().is_empty(),
    );
    let items = s
        .pubsub_items_by_id(EVE, NODE, &["i".into()])
        .await
        .unwrap();
    coverage.check("pubsub_items_by_id", items.is_empty());
    coverage.check("pubsub_bytes", s.pubsub_bytes(EVE).await.unwrap() == 0);
    let items = s.pubsub_last_items(EVE, &[NODE.into()]).await.unwrap();
    coverage.check("pubsub_last_items", items.is_empty());
    let items = s
        .pubsub_last_items_of_all(&[EVE.into()], &[NODE.into()], EVE, 0)
        .await;
    coverage.check("pubsub_last_items_of_all", items.unwrap().is_empty());
    let found = s
        .pubsub_subscriptions(EVE, None, Some("bob@example.org"))
        .await
        .unwrap();
    coverage.check("pubsub_subscriptions", found.is_empty());
    let found = s.pubsub_affiliations(EVE, Some(NODE), None).await.unwrap();
    coverage.check("pubsub_affiliations", found.is_empty());
}

/// `node` is alice's.
pub(super) async fn writes(s: &Arc<dyn Storage>, node: i64, coverage: &mut Coverage) {
    let configured = s
        .pubsub_configure(EVE, node, b"{1}", 1, KEEP, PubsubExtraChanges::default())
        .await;
    coverage.check("pubsub_configure", configured.is_err());
    let published = s
        .pubsub_publish(EVE, node, &pubsub_item("i"), CONDITIONS, None)
        .await
        .unwrap();
    coverage.check("pubsub_publish", published.is_none());
    let retracted = s
        .pubsub_retract(EVE, node, &["i".into()], None)
        .await
        .unwrap();
    coverage.check("pubsub_retract", retracted.is_empty());
    coverage.check(
        "pubsub_purge",
        s.pubsub_purge(EVE, node, None, Cause::Request)
            .await
            .unwrap()
            == 0,
    );
    coverage.check(
        "pubsub_delete",
        !s.pubsub_delete(EVE, node, None, Cause::Request)
            .await
            .unwrap(),
    );
    let new = relation("pending");
    let subscribed = s.pubsub_subscribe(EVE, node, &new, 9).await;
    coverage.check("pubsub_subscribe", subscribed.is_err());
    let changed = s.pubsub_resubscribe(EVE, node, &new, "subscribed").await;
    coverage.check("pubsub_resubscribe", !changed.unwrap());
    let gone = s
        .pubsub_unsubscribe(EVE, node, "bob@example.org", None)
        .await;
    coverage.check("pubsub_unsubscribe", !gone.unwrap());
    let affiliated = s.pubsub_affiliate(EVE, node, &[relation("owner")]).await;
    coverage.check("pubsub_affiliate", affiliated.is_err());
    let notified = s.pubsub_notify(EVE, node, b"forged").await.unwrap();
    coverage.check("pubsub_notify", !notified);
    s.pubsub_forget(EVE).await.unwrap();
    coverage.check("pubsub_forget", true);
    // A node of the same name is another node.
    let own = async || s.pubsub_node(EVE, NODE).await.unwrap().unwrap().id;
    s.pubsub_create(EVE, NODE, b"{}", 9, NOW).await.unwrap();
    coverage.check(
        "pubsub_create",
        s.pubsub_items(EVE, NODE, 9).await.unwrap().is_empty(),
    );
    s.pubsub_delete(EVE, own().await, None, Cause::Request)
        .await
        .unwrap();
    s.pubsub_create_for(EVE, NODE, b"{}", EVE, 1, NOW)
        .await
        .unwrap();
    let empty = s.pubsub_items(EVE, NODE, 9).await.unwrap().is_empty();
    coverage.check("pubsub_create_for", empty);
    s.pubsub_delete(EVE, own().await, None, Cause::Request)
        .await
        .unwrap();
}
