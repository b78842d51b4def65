//! XEP-0248: pubsub collections on PostgreSQL.
//!
//! A *collection* is a pubsub node that contains other nodes. Each node is in at most one, so they form trees. A row of
//! `pubsub_child` links a `node` to its parent `collection`, and a node without such a row is at the top.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use async_trait::async_trait;
use sqlx::AssertSqlSafe;

use super::pool::PooledConnection;
use super::pubsub::{NODE, node};
use super::pubsub_events::enqueue_or_drop;
use super::{Postgres, get, scalar};
use crate::pubsub_collections::check_tree;
use crate::{COLLECTIONS_ABOVE_MAX, Error, PubsubCollections, PubsubMove, PubsubNode};

/// Finds the ancestors of the node `$1`, the nearest first. It stops one level beyond the depth limit `$2`, so that it ends
/// even if there is a cycle.
const ABOVE: &str = "WITH RECURSIVE up (node, steps) AS (
        SELECT collection, 1 FROM pubsub_child WHERE node = $1 UNION ALL
        SELECT c.collection, up.steps + 1 FROM up JOIN pubsub_child c ON c.node = up.node WHERE up.steps <= $2)
    SELECT n.id, n.node FROM up JOIN pubsub_node n ON n.id = up.node ORDER BY up.steps";

/// For each of the nodes `$1` that is in a collection: the number of levels above it, the number of levels below it, and the
/// number of nodes in its collection. Both walks stop just beyond the depth limit `$2`, so a cycle shows as a tree that is too
/// deep. The upward walk ends with a NULL, which `count` ignores.
const SHAPES: &str = "SELECT
    (WITH RECURSIVE up (node, steps) AS (
        SELECT m.collection, 1 UNION ALL
        SELECT (SELECT collection FROM pubsub_child WHERE node = up.node), steps + 1 FROM up
        WHERE up.node IS NOT NULL AND steps <= $2)
     SELECT count(node) FROM up),
    (WITH RECURSIVE down (node, steps) AS (
        SELECT m.node, 0::bigint UNION ALL
        SELECT unnest(ARRAY (SELECT node FROM pubsub_child WHERE collection = down.node)), steps + 1 FROM down WHERE steps <= $2)
     SELECT max(steps) FROM down),
    (SELECT count(*) FROM pubsub_child WHERE collection = m.collection)
    FROM pubsub_child m WHERE m.node = ANY ($1) ORDER BY array_position($1, m.node)";

/// Moves nodes between collections. One configuration form can move hundreds of nodes, so all are moved first, and the
/// resulting trees are checked together. This runs in the caller's transaction, so an error undoes all moves. The caller must
/// have locked the service, because concurrent moves could create a cycle that neither of them sees.
///
/// A move's `from` and `to` each hold a collection's id and the notification for that collection's subscribers. They are `None`
/// if the node was, or will be, in no collection.
pub(super) async fn apply_moves(
    pooled: &mut PooledConnection,
    service: &str,
    moves: &[PubsubMove],
) -> Result<(), Error> {
    if moves.is_empty() {
        return Ok(());
    }
    let nodes: Vec<i64> = moves.iter().map(|change| change.node).collect();
    let mut ids: BTreeSet<i64> = moves
        .iter()
        .filter_map(|change| Some(change.to.as_ref()?.0))
        .collect();
    ids.extend(&nodes);
    let ids = Vec::from_iter(ids);
    // All moved nodes and their new parents must exist on this service.
    let sql = "SELECT count(*) FILTER (WHERE service = $1) FROM pubsub_node WHERE id = ANY ($2)";
    let count = pooled.optional(sqlx::query(sql).bind(service).bind(&ids));
    if scalar::<i64>(count.await?)? != Some(ids.len() as i64) {
        return Err(Error::Conflict("no such pubsub node"));
    }
    // Remove the old links, and apply the moves to them in memory. Each move must start from the parent that it expects.
    let sql = "DELETE FROM pubsub_child WHERE node = ANY ($1) RETURNING node, collection";
    let mut parents = HashMap::<i64, i64>::new();
    for row in &pooled.all(sqlx::query(sql).bind(&nodes)).await? {
        parents.insert(get(row, 0)?, get(row, 1)?);
    }
    for change in moves {
        if parents.remove(&change.node) != change.from.as_ref().map(|(from, _)| *from) {
            return Err(Error::Conflict(
                "the pubsub node has been moved in the meantime",
            ));
        }
        parents.extend(change.to.as_ref().map(|(to, _)| (change.node, *to)));
    }
    let (children, collections): (Vec<i64>, Vec<i64>) = parents.into_iter().unzip();
    let sql = "INSERT INTO pubsub_child (node, collection) SELECT * FROM unnest($1::bigint[], $2::bigint[])";
    pooled
        .execute(sqlx::query(sql).bind(children).bind(collections))
        .await?;
    let shapes = sqlx::query(SHAPES)
        .bind(&nodes)
        .bind(i64::from(COLLECTIONS_ABOVE_MAX));
    for row in &pooled.all(shapes).await? {
        let (above, below, size): (i64, i64, i64) = (get(row, 0)?, get(row, 1)?, get(row, 2)?);
        check_tree(above as u32, below as u32, size as u32)?;
    }
    // Queue the notifications of the old and new parents. Those that do not fit into a collection's queue are dropped, because
    // they must not make the change fail.
    let mut notifications = BTreeMap::<i64, Vec<&[u8]>>::new();
    for change in moves {
        for (collection, notification) in change.from.iter().chain(&change.to) {
            notifications
                .entry(*collection)
                .or_default()
                .push(notification.as_slice());
        }
    }
    for (collection, messages) in notifications {
        enqueue_or_drop(pooled, collection, &messages).await?;
    }
    Ok(())
}

#[async_trait]
impl PubsubCollections for Postgres {
    async fn pubsub_above(&self, node: i64) -> Result<Vec<(i64, String)>, Error> {
        let statement = sqlx::query(ABOVE).bind(node);
        let statement = statement.bind(i64::from(COLLECTIONS_ABOVE_MAX));
        let rows = self.all(statement).await?;
        rows.iter()
            .map(|row| Ok((get(row, 0)?, get(row, 1)?)))
            .collect()
    }

    async fn pubsub_children(&self, collection: i64) -> Result<Vec<PubsubNode>, Error> {
        // A deleted node keeps its row until its last events are sent, with its service changed to `SERVICE/ID`. The test for a
        // slash leaves such nodes out.
        let sql = format!(
            "SELECT {NODE} FROM pubsub_child c JOIN pubsub_node n ON n.id = c.node
             WHERE c.collection = $1 AND strpos(n.service, '/') = 0 ORDER BY n.node"
        );
        let statement = sqlx::query(AssertSqlSafe(sql)).bind(collection);
        let rows = self.all(statement).await?;
        rows.iter().map(|row| node(row, 0)).collect()
    }
}
