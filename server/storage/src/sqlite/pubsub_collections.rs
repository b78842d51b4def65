//! XEP-0248: pubsub collections on SQLite.

use async_trait::async_trait;
use rusqlite::{Connection, params};

use super::pubsub::{NODE, node};
use super::pubsub_changes::node_exists;
use super::pubsub_events::enqueue_or_drop;
use super::{Sqlite, all, execute, optional};
use crate::pubsub_collections::check_tree;
use crate::{COLLECTIONS_ABOVE_MAX, Error, PubsubCollections, PubsubMove, PubsubNode};

/// Finds a node's ancestors. It stops one level beyond the depth limit, so that a cycle terminates.
fn above(connection: &Connection, node: i64) -> Result<Vec<(i64, String)>, Error> {
    let sql = "WITH RECURSIVE up (node, steps) AS (
                   SELECT collection, 1 FROM pubsub_child WHERE node = ?1 UNION ALL
                   SELECT c.collection, up.steps + 1 FROM up CROSS JOIN pubsub_child c ON c.node = up.node WHERE up.steps <= ?2)
               SELECT n.id, n.node FROM up CROSS JOIN pubsub_node n ON n.id = up.node ORDER BY up.steps";
    let values = params![node, COLLECTIONS_ABOVE_MAX];
    all(connection, sql, values, |row| {
        Ok((row.get(0)?, row.get(1)?))
    })
}

/// Applies all moves or none.
pub(super) fn apply_moves(
    connection: &Connection,
    service: &str,
    moves: &[PubsubMove],
) -> Result<(), Error> {
    for change in moves {
        let ends = [Some(change.node), change.to.as_ref().map(|(to, _)| *to)];
        for end in ends.into_iter().flatten() {
            if !node_exists(connection, service, end)? {
                return Err(Error::Conflict("no such pubsub node"));
            }
        }
        let sql = "DELETE FROM pubsub_child WHERE node = ?1 RETURNING collection";
        let old_parent: Option<i64> = optional(connection, sql, [change.node], |row| row.get(0))?;
        if old_parent != change.from.as_ref().map(|(from, _)| *from) {
            return Err(Error::Conflict(
                "the pubsub node has been moved in the meantime",
            ));
        }
        if let Some((to, _)) = &change.to {
            let sql = "INSERT INTO pubsub_child (node, collection) VALUES (?1, ?2)";
            execute(connection, sql, [change.node, *to])?;
        }
        for (collection, notification) in change.from.iter().chain(&change.to) {
            enqueue_or_drop(connection, *collection, notification)?;
        }
    }
    for change in moves {
        let Some((to, _)) = &change.to else { continue };
        let above = above(connection, change.node)?.len() as u32;
        let sql = "WITH RECURSIVE down (node, steps) AS (
                       SELECT ?1, 0 UNION ALL
                       SELECT c.node, down.steps + 1 FROM down CROSS JOIN pubsub_child c ON c.collection = down.node
                       WHERE down.steps <= ?2)
                   SELECT max(steps) FROM down";
        let values = params![change.node, COLLECTIONS_ABOVE_MAX];
        let below: Option<u32> = optional(connection, sql, values, |row| row.get(0))?;
        let sql = "SELECT count(*) FROM pubsub_child WHERE collection = ?1";
        let children: Option<u32> = optional(connection, sql, [*to], |row| row.get(0))?;
        check_tree(
            above,
            below.unwrap_or_default(),
            children.unwrap_or_default(),
        )?;
    }
    Ok(())
}

#[async_trait]
impl PubsubCollections for Sqlite {
    async fn pubsub_above(&self, node: i64) -> Result<Vec<(i64, String)>, Error> {
        self.read(move |connection| above(connection, node)).await
    }

    async fn pubsub_children(&self, collection: i64) -> Result<Vec<PubsubNode>, Error> {
        let sql = format!(
            "SELECT {NODE} FROM pubsub_child c CROSS JOIN pubsub_node n ON n.id = c.node
             WHERE c.collection = ?1 AND instr(n.service, '/') = 0 ORDER BY n.node"
        );
        self.read(move |connection| all(connection, &sql, [collection], |row| node(row, 0)))
            .await
    }
}
