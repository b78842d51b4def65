//! Pending pubsub notifications on PostgreSQL.
//!
//! Each node has a queue of events in `pubsub_event`, whose key is the node's id and the event's number, `seq`. An event is sent
//! to the subscribers page by page, and then deleted. The column `told` records how far that has got, in the pubsub engine's
//! format. A subscription gets only the events with numbers above its `since`, and so none that were queued before it existed.
//!
//! PostgreSQL keeps deleted rows while an older snapshot is open, which during a backup can be hours. To skip them, reads start
//! above a node's floor. 0 is always a valid floor. `pubsub_pending_nodes` learns higher ones, and `pubsub_floors` caches them
//! briefly for a limited number of nodes.
//!
//! A deleted node stays until its queue is empty. Its service is changed to `SERVICE/ID`, which frees its name for a new node.

use async_trait::async_trait;
use sqlx::AssertSqlSafe;

use super::pool::PooledConnection;
use super::pubsub::{NODE, node, relation};
use super::pubsub_changes::remove_node_step;
use super::{Postgres, get};
use crate::pubsub_events::check_pending_limits;
use crate::{Error, PubsubEvent, PubsubEvents, PubsubPendingNode, PubsubRelation};

/// The number and total size of a node's queued notifications, which are all above `floor`.
async fn pending(
    pooled: &mut PooledConnection,
    node: i64,
    floor: i64,
) -> Result<(i64, i64), Error> {
    let sql = "SELECT count(*), coalesce(sum(octet_length(message)), 0)::bigint FROM pubsub_event WHERE node = $1 AND seq > $2";
    let row = pooled.one(sqlx::query(sql).bind(node).bind(floor)).await?;
    Ok((get(&row, 0)?, get(&row, 1)?))
}

/// Queues a notification for the node's subscribers. Returns `Full` if the queue is full.
pub(super) async fn enqueue(
    pooled: &mut PooledConnection,
    node: i64,
    floor: i64,
    message: &[u8],
) -> Result<(), Error> {
    check_pending_limits(pending(pooled, node, floor).await?)?;
    add_events(pooled, node, &[message]).await
}

/// Like [`enqueue`], but drops the notifications that do not fit: a change matters more than its notification.
pub(super) async fn enqueue_or_drop(
    pooled: &mut PooledConnection,
    node: i64,
    messages: &[&[u8]],
) -> Result<(), Error> {
    let (count, mut bytes) = pending(pooled, node, 0).await?;
    let mut fitting = 0_usize;
    while fitting < messages.len() && check_pending_limits((count + fitting as i64, bytes)).is_ok()
    {
        bytes += messages[fitting].len() as i64;
        fitting += 1;
    }
    add_events(pooled, node, &messages[..fitting]).await
}

/// Queues notifications regardless of the limit, if the node has subscribers or is in a collection.
pub(super) async fn add_events(
    pooled: &mut PooledConnection,
    node: i64,
    messages: &[&[u8]],
) -> Result<(), Error> {
    // `pubsub_size` has a row for each node with subscriptions, and `pubsub_child` for each node in a collection.
    let sql = "INSERT INTO pubsub_event (node, seq, message, told)
               SELECT $1, pubsub_next_seq($1), message, '' FROM unnest($2::bytea[]) message
               WHERE EXISTS (SELECT 1 FROM pubsub_size WHERE node = $1) OR EXISTS (SELECT 1 FROM pubsub_child WHERE node = $1)";
    let statement = sqlx::query(sql).bind(node).bind(messages.to_vec());
    pooled.execute(statement).await.map(drop)
}

/// Deletes an event that has been sent. If it was the last one of a deleted node, this also starts to remove that node.
async fn complete_event(pooled: &mut PooledConnection, node: i64, seq: i64) -> Result<(), Error> {
    let sql = "DELETE FROM pubsub_event WHERE node = $1 AND seq = $2";
    pooled
        .execute(sqlx::query(sql).bind(node).bind(seq))
        .await?;
    remove_node_step(pooled, Some(node)).await.map(drop)
}

#[async_trait]
impl PubsubEvents for Postgres {
    async fn pubsub_pending_nodes(
        &self,
        after: i64,
        limit: u32,
    ) -> Result<Vec<PubsubPendingNode>, Error> {
        // `untold` finds the oldest event of each node without reading the others. The three arrays describe ranges of the key,
        // each of which starts after (`node`, `seq`) and ends before the node `high`. The first starts behind the node `after`,
        // and each node with a known floor starts another at that floor. The first half of `untold` finds the first event of each
        // range, and the recursive half repeatedly jumps to the next node's first event in that range.
        //
        // `NOT EXISTS` holds a node back while a deleted node of the same name still has events, so that subscribers get them in
        // order. Its range on `service` matches all values that start with `SERVICE/`, because '0' follows '/'.
        //
        // `LATERAL` and `OFFSET 0` force lookups by key. A join might scan a table, including all the deleted rows that a backup
        // keeps. The subqueries around the parameters hide them from the planner, which would otherwise plan each execution
        // again.
        let sql = "WITH RECURSIVE untold (node, seq, high) AS (
                       SELECT e.node, e.seq, r.high FROM
                       unnest((SELECT $1::bigint[]), (SELECT $2::bigint[]), (SELECT $3::bigint[])) r (node, seq, high),
                       LATERAL (SELECT node, seq FROM pubsub_event WHERE (node, seq) > (r.node, r.seq) AND node < r.high
                                ORDER BY node, seq LIMIT 1) e
                       UNION ALL SELECT e.node, e.seq, u.high FROM untold u,
                       LATERAL (SELECT node, seq FROM pubsub_event WHERE node > u.node AND node < u.high
                                ORDER BY node, seq LIMIT 1) e)
                   SELECT n.id, split_part(n.service, '/', 1), n.node, u.seq FROM untold u,
                   LATERAL (SELECT id, service, node FROM pubsub_node WHERE id = u.node OFFSET 0) n
                   WHERE NOT EXISTS (SELECT 1 FROM pubsub_node old WHERE old.node = n.node AND old.id < n.id
                       AND old.service > split_part(n.service, '/', 1) || '/'
                       AND old.service < split_part(n.service, '/', 1) || '0'
                       AND EXISTS (SELECT 1 FROM pubsub_event e WHERE e.node = old.id OFFSET 0) OFFSET 0)
                   ORDER BY n.id LIMIT (SELECT $4::bigint)";
        let floors = self.pubsub_floors.current();
        let ranges = floors.ranges(after);
        let statement = sqlx::query(sql)
            .bind(ranges.after_nodes)
            .bind(ranges.after_events)
            .bind(ranges.before_nodes)
            .bind(i64::from(limit));
        let rows = self.all(statement).await?;
        // The number before a node's oldest event is a floor for the next reads.
        for row in &rows {
            floors.note_oldest(get(row, 0)?, get(row, 3)?);
        }
        let pending_node = |row| {
            Ok(PubsubPendingNode {
                id: get(row, 0)?,
                service: get(row, 1)?,
                node: get(row, 2)?,
            })
        };
        rows.iter().map(pending_node).collect()
    }

    async fn pubsub_event(&self, node_id: i64) -> Result<Option<PubsubEvent>, Error> {
        let sql = format!(
            "SELECT e.seq, e.message, e.told, n.service,
             ARRAY (SELECT jid FROM pubsub_affiliation WHERE node = n.id ORDER BY jid),
             ARRAY (SELECT state FROM pubsub_affiliation WHERE node = n.id ORDER BY jid), {NODE}
             FROM (SELECT * FROM pubsub_event WHERE node = $1 AND seq > $2 ORDER BY seq LIMIT 1) e
             JOIN pubsub_node n ON n.id = $1"
        );
        let floor = self.pubsub_floors.current().of(node_id);
        let statement = sqlx::query(AssertSqlSafe(sql)).bind(node_id).bind(floor);
        let Some(row) = self.optional(statement).await? else {
            return Ok(None);
        };
        let message: Vec<u8> = get(&row, 1)?;
        let (jids, states): (Vec<String>, Vec<String>) = (get(&row, 4)?, get(&row, 5)?);
        Ok(Some(PubsubEvent {
            seq: get(&row, 0)?,
            message: message.into(),
            progress: get(&row, 2)?,
            service: get(&row, 3)?,
            affiliations: jids.into_iter().zip(states).collect(),
            node: node(&row, 6)?,
        }))
    }

    async fn pubsub_subscribers(
        &self,
        node: i64,
        seq: i64,
        after: &str,
        limit: u32,
    ) -> Result<Vec<PubsubRelation>, Error> {
        // The subquery hides the limit from the planner. With statistics from when the node was small, it would otherwise expect
        // fewer rows than the limit, and sort all remaining subscriptions for each page.
        let sql = "SELECT (SELECT node FROM pubsub_node WHERE id = $1), jid, subid, state, options, ends_at
                   FROM pubsub_subscription WHERE node = $1 AND since < $2 AND jid > $3
                   ORDER BY jid, subid LIMIT (SELECT $4::bigint)";
        let statement = sqlx::query(sql).bind(node).bind(seq).bind(after);
        let rows = self.all(statement.bind(i64::from(limit))).await?;
        rows.iter().map(relation).collect()
    }

    async fn pubsub_event_progress(
        &self,
        node: i64,
        seq: i64,
        up_to: Option<&str>,
    ) -> Result<(), Error> {
        let Some(jid) = up_to else {
            let mut pooled = self.begin().await?;
            let result = complete_event(&mut pooled, node, seq).await;
            return pooled.end(result).await;
        };
        let sql = "UPDATE pubsub_event SET told = $3 WHERE node = $1 AND seq = $2 RETURNING 1";
        let statement = sqlx::query(sql).bind(node).bind(seq).bind(jid);
        self.write(statement).await.map(drop)
    }
}
