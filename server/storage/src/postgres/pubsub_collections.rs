//! XEP-0248: pubsub collections on PostgreSQL.

use async_trait::async_trait;
use sqlx::AssertSqlSafe;

use super::pool::Lease;
use super::pubsub::{NODE, node};
use super::pubsub_events::enqueue_or_drop;
use super::{Postgres, get, scalar};
use crate::pubsub_collections::check_tree;
use crate::{COLLECTIONS_ABOVE_MAX, Error, PubsubCollections, PubsubMove, PubsubNode};

/// Finds a node's ancestors. It stops one level beyond the depth limit, so that a cycle terminates.
const ABOVE: &str = "WITH RECURSIVE up (node, steps) AS (
        SELECT collection, 1 FROM pubsub_child WHERE node = $1 UNION ALL
        SELECT c.collection, up.steps + 1 FROM up JOIN pubsub_child c ON c.node = up.node WHERE up.steps <= $2)
    SELECT n.id, n.node FROM up JOIN pubsub_node n ON n.id = up.node ORDER BY up.steps";

/// Applies all moves or none. Calls are serialised, because concurrent moves could create a cycle.
pub(super) async fn apply_moves(
    lease: &mut Lease,
    service: &str,
    moves: &[PubsubMove],
) -> Result<(), Error> {
    for change in moves {
        let mut ids = vec![change.node];
        ids.extend(change.to.as_ref().map(|(to, _)| *to));
        ids.dedup();
        let sql = "SELECT count(*) FROM pubsub_node WHERE service = $1 AND id = ANY ($2)";
        let count = lease.optional(sqlx::query(sql).bind(service).bind(&ids));
        if scalar::<i64>(count.await?)? != Some(ids.len() as i64) {
            return Err(Error::Conflict("no such pubsub node"));
        }
        let sql = "DELETE FROM pubsub_child WHERE node = $1 RETURNING collection";
        let old_parent: Option<i64> =
            scalar(lease.optional(sqlx::query(sql).bind(change.node)).await?)?;
        if old_parent != change.from.as_ref().map(|(from, _)| *from) {
            return Err(Error::Conflict(
                "the pubsub node has been moved in the meantime",
            ));
        }
        if let Some((to, _)) = &change.to {
            let sql = "INSERT INTO pubsub_child (node, collection) VALUES ($1, $2)";
            let statement = sqlx::query(sql).bind(change.node).bind(*to);
            lease.execute(statement).await?;
        }
        for (collection, news) in change.from.iter().chain(&change.to) {
            enqueue_or_drop(lease, *collection, news).await?;
        }
    }
    for change in moves {
        let Some((to, _)) = &change.to else { continue };
        let depth_max = i64::from(COLLECTIONS_ABOVE_MAX);
        let above = lease.all(sqlx::query(ABOVE).bind(change.node).bind(depth_max));
        let above = above.await?.len() as u32;
        let sql = "WITH RECURSIVE down (node, steps) AS (
                       SELECT $1::bigint, 0::bigint UNION ALL
                       SELECT c.node, down.steps + 1 FROM down JOIN pubsub_child c ON c.collection = down.node
                       WHERE down.steps <= $2)
                   SELECT max(steps), (SELECT count(*) FROM pubsub_child WHERE collection = $3) FROM down";
        let statement = sqlx::query(sql).bind(change.node).bind(depth_max).bind(*to);
        if let Some(row) = lease.optional(statement).await? {
            let (below, children): (i64, i64) = (get(&row, 0)?, get(&row, 1)?);
            check_tree((above, below as u32), children as u32)?;
        }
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
        let sql = format!(
            "SELECT {NODE} FROM pubsub_child c JOIN pubsub_node n ON n.id = c.node
             WHERE c.collection = $1 AND strpos(n.service, '/') = 0 ORDER BY n.node"
        );
        let statement = sqlx::query(AssertSqlSafe(sql)).bind(collection);
        let rows = self.all(statement).await?;
        rows.iter().map(|row| node(row, 0)).collect()
    }
}
