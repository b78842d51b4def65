//! Pending pubsub notifications on SQLite.
//!
//! A change to a node queues an event in `pubsub_event`. The pubsub service sends a node's events in order, each to one page of
//! subscribers at a time. After a page it stores its progress in the column `told`, so that it can continue after a crash. The
//! row is deleted when all subscribers have been notified.
//!
//! A node's counter `item_seq` numbers its items and events. A new subscription stores the counter's value in `since`, and gets
//! only the events with a higher number.
//!
//! A deleted node must stay until its events are sent. Deleting therefore only changes its `service` from `SERVICE` to
//! `SERVICE/ID`, where ID is the node's id, so that no request finds it and its name is free. The events of a new node with the
//! same name wait for those of the deleted one, so that subscribers learn of the changes in order.
//!
//! The column `node` is the node's name in `pubsub_node`, and the node's id in all other tables.

use async_trait::async_trait;
use rusqlite::{Connection, params};

use super::pubsub::{NODE, node, relation};
use super::pubsub_changes::remove_node_step;
use super::{Sqlite, all, blob, execute, optional};
use crate::pubsub_events::check_pending_limits;
use crate::{Error, PubsubEvent, PubsubEvents, PubsubPendingNode, PubsubRelation};

/// Queues a notification for the node's subscribers. Returns `Full` if the queue is full.
pub(super) fn enqueue(connection: &Connection, node: i64, message: &[u8]) -> Result<(), Error> {
    let sql =
        "SELECT count(*), coalesce(sum(length(message)), 0) FROM pubsub_event WHERE node = ?1";
    let waiting = optional(connection, sql, [node], |row| {
        Ok((row.get(0)?, row.get(1)?))
    })?;
    check_pending_limits(waiting.unwrap_or_default())?;
    add_event(connection, node, message)
}

/// Like [`enqueue`], but drops the notification if the queue is full: the change matters more than its notification.
pub(super) fn enqueue_or_drop(
    connection: &Connection,
    node: i64,
    message: &[u8],
) -> Result<(), Error> {
    match enqueue(connection, node, message) {
        Err(Error::Full(_)) => Ok(()),
        other => other,
    }
}

/// Queues a notification regardless of the limit, unless nobody could receive it: the node must have subscribers, or be in a
/// collection (`pubsub_child`), whose subscribers are notified too.
pub(super) fn add_event(connection: &Connection, node: i64, message: &[u8]) -> Result<(), Error> {
    let sql = "UPDATE pubsub_node SET item_seq = item_seq + 1 WHERE id = ?1
               AND (subscriptions > 0 OR EXISTS (SELECT 1 FROM pubsub_child WHERE node = ?1)) RETURNING item_seq";
    let seq: Option<i64> = optional(connection, sql, [node], |row| row.get(0))?;
    if let Some(seq) = seq {
        let sql = "INSERT INTO pubsub_event (node, seq, message, told) VALUES (?1, ?2, ?3, '')";
        execute(connection, sql, params![node, seq, message])?;
    }
    Ok(())
}

#[async_trait]
impl PubsubEvents for Sqlite {
    async fn pubsub_pending_nodes(
        &self,
        after: i64,
        limit: u32,
    ) -> Result<Vec<PubsubPendingNode>, Error> {
        // `untold` lists the ids of the nodes that have events. It jumps from one id to the next in the index, so it does not
        // read every event as `SELECT DISTINCT` might. `CROSS JOIN` makes SQLite keep that list as the outer loop.
        //
        // The `substr` expression is the node's service without the `/ID` of a deleted node. `NOT EXISTS` leaves a node out while
        // an older, deleted node of the same name and service still has events. The range from `SERVICE/` to `SERVICE0` matches
        // exactly the deleted nodes of the service, because '0' follows '/' in ASCII.
        let sql = "WITH RECURSIVE untold (node) AS (
                       SELECT min(node) FROM pubsub_event WHERE node > ?1 UNION ALL
                       SELECT (SELECT min(e.node) FROM pubsub_event e WHERE e.node > u.node)
                       FROM untold u WHERE u.node IS NOT NULL)
                   SELECT n.id, substr(n.service, 1, instr(n.service || '/', '/') - 1), n.node
                   FROM untold u CROSS JOIN pubsub_node n ON n.id = u.node
                   WHERE NOT EXISTS (SELECT 1 FROM pubsub_node old WHERE old.node = n.node AND old.id < n.id
                       AND old.service > substr(n.service, 1, instr(n.service || '/', '/') - 1) || '/'
                       AND old.service < substr(n.service, 1, instr(n.service || '/', '/') - 1) || '0'
                       AND EXISTS (SELECT 1 FROM pubsub_event e WHERE e.node = old.id))
                   ORDER BY n.id LIMIT ?2";
        self.read(move |connection| {
            all(connection, sql, params![after, limit], |row| {
                Ok(PubsubPendingNode {
                    id: row.get(0)?,
                    service: row.get(1)?,
                    node: row.get(2)?,
                })
            })
        })
        .await
    }

    async fn pubsub_event(&self, key: i64) -> Result<Option<PubsubEvent>, Error> {
        // `key` is the node's id. `NODE` lists the columns of `n` that the function `node` reads.
        let sql = format!(
            "SELECT e.seq, e.message, e.told, n.service, {NODE}
             FROM pubsub_event e JOIN pubsub_node n ON n.id = e.node WHERE e.node = ?1 ORDER BY e.seq LIMIT 1"
        );
        self.read(move |connection| {
            let states = "SELECT jid, state FROM pubsub_affiliation WHERE node = ?1 ORDER BY jid";
            let affiliations = all(connection, states, [key], |row| {
                Ok((row.get(0)?, row.get(1)?))
            })?;
            optional(connection, &sql, [key], |row| {
                Ok(PubsubEvent {
                    seq: row.get(0)?,
                    message: blob(row, 1)?.into(),
                    progress: row.get(2)?,
                    service: row.get(3)?,
                    node: node(row, 4)?,
                    affiliations,
                })
            })
        })
        .await
    }

    async fn pubsub_subscribers(
        &self,
        node: i64,
        seq: i64,
        after: &str,
        limit: u32,
    ) -> Result<Vec<PubsubRelation>, Error> {
        let after = after.to_owned();
        // A subquery reads the node's name, because with a join SQLite may sort all remaining subscriptions for each page.
        let sql = "SELECT (SELECT node FROM pubsub_node WHERE id = ?1), jid, subid, state, options, ends_at
                   FROM pubsub_subscription WHERE node = ?1 AND since < ?2 AND jid > ?3 ORDER BY jid, subid LIMIT ?4";
        self.read(move |c| all(c, sql, params![node, seq, after, limit], relation))
            .await
    }

    async fn pubsub_event_progress(
        &self,
        node: i64,
        seq: i64,
        up_to: Option<&str>,
    ) -> Result<(), Error> {
        let up_to = up_to.map(str::to_owned);
        self.write(move |connection| {
            // `up_to` is the progress after a page. `None` means that the event has been sent to all subscribers.
            if let Some(jid) = up_to {
                let sql = "UPDATE pubsub_event SET told = ?3 WHERE node = ?1 AND seq = ?2";
                return execute(connection, sql, params![node, seq, jid]).map(drop);
            }
            let sql = "DELETE FROM pubsub_event WHERE node = ?1 AND seq = ?2";
            execute(connection, sql, [node, seq])?;
            // If this was the last event of a deleted node, begin to remove that node's rows. Otherwise this does nothing.
            remove_node_step(connection, Some(node)).map(drop)
        })
        .await
    }
}
