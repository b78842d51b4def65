//! Collections of pubsub nodes on either engine.

use eider_storage::{
    COLLECTION_NODES_MAX, COLLECTIONS_ABOVE_MAX, Cause, Error, PubsubExtraChanges, PubsubMove,
};

use super::pubsub::{KEEP, SERVICE, node_id, relation};
use super::*;

async fn create(s: &Arc<dyn Storage>, name: &str) -> i64 {
    s.pubsub_create_for(SERVICE, name, b"{}", "alice@x", 999, NOW)
        .await
        .unwrap();
    node_id(s, SERVICE, name).await
}

/// A move of a node between collections, with a notification for the subscribers of each.
fn moved(node: i64, from: Option<i64>, to: Option<i64>) -> PubsubMove {
    let notification = |what: &str| format!("{what} {node}").into_bytes();
    PubsubMove {
        node,
        from: from.map(|from| (from, notification("without"))),
        to: to.map(|to| (to, notification("with"))),
    }
}

/// Applies the moves as part of a configuration change of the first moved node.
async fn rearrange(s: &Arc<dyn Storage>, moves: &[PubsubMove]) -> Result<(), Error> {
    let first = moves[0].node;
    let name = s
        .pubsub_name(SERVICE, first)
        .await?
        .expect("the node exists");
    let version = s.pubsub_node(SERVICE, &name).await?.unwrap().version;
    let extra = PubsubExtraChanges {
        notification: None,
        moves,
    };
    s.pubsub_configure(SERVICE, first, b"{}", version, KEEP, extra)
        .await
        .map(drop)
}

async fn names(s: &Arc<dyn Storage>, collection: i64) -> Vec<String> {
    let found = s.pubsub_children(collection).await.unwrap();
    assert!(found.iter().all(|node| node.collection == Some(collection)));
    found.into_iter().map(|node| node.node).collect()
}

pub async fn nodes_move_between_collections(bench: &mut Bench) {
    let s = &bench.storage;
    let (blogs, news) = (create(s, "blogs").await, create(s, "news").await);
    let (a, b) = (create(s, "a").await, create(s, "b").await);
    rearrange(
        s,
        &[moved(b, None, Some(blogs)), moved(a, None, Some(blogs))],
    )
    .await
    .unwrap();
    rearrange(s, &[moved(blogs, None, Some(news))])
        .await
        .unwrap();
    assert_eq!(names(s, blogs).await, ["a", "b"]);
    let above = s.pubsub_above(a).await.unwrap();
    assert_eq!(above, [(blogs, "blogs".into()), (news, "news".into())]);
    // The second move is outdated, because it assumes that `a` is in no collection.
    let outdated = [moved(b, Some(blogs), None), moved(a, None, Some(news))];
    assert!(matches!(
        rearrange(s, &outdated).await,
        Err(Error::Conflict(_))
    ));
    assert_eq!(names(s, blogs).await, ["a", "b"], "neither move is applied");
    // A collection's subscribers get the events of its nodes, and a notification when a node leaves it.
    let bob = relation("blogs", "bob@x", "1", "subscribed");
    s.pubsub_subscribe(SERVICE, blogs, &bob, 9).await.unwrap();
    s.pubsub_notify(SERVICE, b, b"notice").await.unwrap();
    rearrange(s, &[moved(a, Some(blogs), Some(news))])
        .await
        .unwrap();
    for (node, wanted) in [(b, "notice".to_owned()), (blogs, format!("without {a}"))] {
        let event = s.pubsub_event(node).await.unwrap().expect("an event");
        assert_eq!(event.message, wanted.as_bytes());
        s.pubsub_event_progress(node, event.seq, None)
            .await
            .unwrap();
    }
    // Deleting a collection keeps its nodes.
    assert!(
        s.pubsub_delete(SERVICE, blogs, None, Cause::Request)
            .await
            .unwrap()
    );
    assert_eq!(s.pubsub_above(b).await.unwrap(), []);
    assert_eq!(
        s.pubsub_node(SERVICE, "b")
            .await
            .unwrap()
            .unwrap()
            .collection,
        None
    );
    assert_eq!(names(s, news).await, ["a"]);
}

pub async fn the_tree_of_collections_is_bounded(bench: &mut Bench) {
    let s = &bench.storage;
    let mut chain = vec![create(s, "0").await];
    for depth in 1..=COLLECTIONS_ABOVE_MAX {
        let node = create(s, &depth.to_string()).await;
        let above = chain.last().copied();
        rearrange(s, &[moved(node, None, above)]).await.unwrap();
        chain.push(node);
    }
    let (top, last) = (chain[0], *chain.last().unwrap());
    let refused = async |moves: &[PubsubMove]| {
        let refused = rearrange(s, moves).await;
        assert!(matches!(refused, Err(Error::Impossible(_))), "{refused:?}");
    };
    // The first two moves would form a cycle, and the next two would make the tree too deep.
    refused(&[moved(top, None, Some(top))]).await;
    refused(&[moved(top, None, Some(last))]).await;
    let other = create(s, "other").await;
    refused(&[moved(other, None, Some(last))]).await;
    refused(&[moved(top, None, Some(other))]).await;
    // The same node fits higher up in the tree.
    rearrange(s, &[moved(other, None, Some(top))])
        .await
        .unwrap();

    let mut moves = Vec::new();
    for number in 0..COLLECTION_NODES_MAX {
        let node = create(s, &format!("child{number}")).await;
        moves.push(moved(node, None, Some(top)));
    }
    let over_limit = rearrange(s, &moves).await;
    assert!(matches!(over_limit, Err(Error::Full(_))), "{over_limit:?}");
    // `top` has two children already.
    moves.truncate(COLLECTION_NODES_MAX as usize - 2);
    rearrange(s, &moves).await.unwrap();
}
