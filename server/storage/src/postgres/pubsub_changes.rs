//! Changes to pubsub nodes on PostgreSQL. Each runs in its caller's transaction.
//!
//! A node's items and events are numbered from one sequence, by the SQL function `pubsub_next_seq`. A read of the node's queue
//! can start above its floor (`pubsub_floors.rs`). A floor of 0 is always valid.
//!
//! Normally `item_seq` in the node's row is the last number used, and triggers keep the size of its items in `bytes`. But while a
//! backup's snapshot is open, each read of the row must pass all of its old versions. So a *busy* node, which has used 100
//! numbers, reserves a range of numbers by raising `item_seq` once. It then counts the numbers, and the changes of its size, in
//! its row of `pubsub_counter`. The migration `0042_pubsub_counters.sql` has the functions and triggers,
//! and `0050_large_groups.sql` has those that publish and trim.

use sqlx::AssertSqlSafe;
use sqlx::postgres::PgRow;

use super::pool::{PooledConnection, Statement};
use super::pubsub_collections::apply_moves;
use super::pubsub_events::{add_events, enqueue, enqueue_or_drop};
use super::{get, ids, scalar};
use crate::pubsub::DELETE_NODE;
use crate::{
    Error, PublishConditions, PublishOutcome, PubsubExtraChanges, PubsubItem, PubsubNotifications,
    PubsubRelation, PubsubRetention, Timestamp,
};

/// The number of a deleted node's subscriptions, or items, that one transaction removes.
const REMOVE_STEP_ROWS: i64 = 500;

/// Locks a node of the service, if it exists, to serialise changes to its data.
pub(super) async fn lock_node(
    pooled: &mut PooledConnection,
    service: &str,
    node: i64,
) -> Result<bool, Error> {
    let sql = "SELECT 1 FROM pubsub_node WHERE id = $1 AND service = $2 FOR UPDATE";
    let found = pooled.optional(sqlx::query(sql).bind(node).bind(service));
    Ok(found.await?.is_some())
}

/// Serialises the creation and moving of nodes per service or owner, so that concurrent calls cannot exceed a limit.
async fn lock_for_node_limit(pooled: &mut PooledConnection, scope: &str) -> Result<(), Error> {
    let lock = "SELECT pg_advisory_xact_lock(hashtextextended($1, 0))";
    pooled
        .execute(sqlx::query(lock).bind(scope))
        .await
        .map(drop)
}

pub(super) async fn create_bounded(
    pooled: &mut PooledConnection,
    service: &str,
    node: &str,
    config: &[u8],
    nodes_max: u32,
    now: Timestamp,
) -> Result<(), Error> {
    lock_for_node_limit(pooled, service).await?;
    let count = pooled
        .optional(sqlx::query("SELECT count(*) FROM pubsub_node WHERE service = $1").bind(service))
        .await?;
    if scalar::<i64>(count)?.unwrap_or(0) >= i64::from(nodes_max) {
        return Err(Error::Conflict("the service has too many nodes"));
    }
    create(pooled, service, node, config, now).await.map(drop)
}

/// Creates a node with `owner` as its owner. `pubsub_maker` records who created it, because `nodes_max` applies per creator.
pub(super) async fn create_for(
    pooled: &mut PooledConnection,
    service: &str,
    node: &str,
    config: &[u8],
    owner: &str,
    nodes_max: u32,
    now: Timestamp,
) -> Result<(), Error> {
    lock_for_node_limit(pooled, owner).await?;
    let sql = "SELECT count(*) FROM pubsub_maker WHERE maker = $1 AND service = $2";
    let created_count = pooled
        .optional(sqlx::query(sql).bind(owner).bind(service))
        .await?;
    if scalar::<i64>(created_count)?.unwrap_or(0) >= i64::from(nodes_max) {
        return Err(Error::Full("pubsub nodes of the account"));
    }
    let node_id = create(pooled, service, node, config, now).await?;
    let sql = "INSERT INTO pubsub_maker (node, maker, service) VALUES ($1, $2, $3)";
    let statement = sqlx::query(sql).bind(node_id).bind(owner).bind(service);
    pooled.execute(statement).await?;
    let sql =
        "INSERT INTO pubsub_affiliation (node, jid, state, options) VALUES ($1, $2, 'owner', '')";
    pooled
        .execute(sqlx::query(sql).bind(node_id).bind(owner))
        .await
        .map(drop)
}

async fn create(
    pooled: &mut PooledConnection,
    service: &str,
    node: &str,
    config: &[u8],
    now: Timestamp,
) -> Result<i64, Error> {
    let id = ids::next("pubsub_node");
    let sql = format!(
        "INSERT INTO pubsub_node (id, service, node, config, created_at) VALUES ({id}, $1, $2, $3, $4)
         ON CONFLICT DO NOTHING RETURNING id"
    );
    let statement = sqlx::query(AssertSqlSafe(sql))
        .bind(service)
        .bind(node)
        .bind(config)
        .bind(now.0);
    let node_id = scalar(pooled.optional(statement).await?)?;
    node_id.ok_or(Error::Conflict("the pubsub node already exists"))
}

/// Replaces a node's configuration if it still has this `version`, and applies the new retention limits. `extra` has a
/// notification and moves between collections for the same transaction. Returns the ids of the items that no longer fit.
pub(super) async fn configure(
    pooled: &mut PooledConnection,
    service: &str,
    node: i64,
    config: &[u8],
    version: i64,
    retention: PubsubRetention,
    extra: PubsubExtraChanges<'_>,
) -> Result<Vec<String>, Error> {
    if !extra.moves.is_empty() {
        lock_for_node_limit(pooled, service).await?;
    }
    let sql = "UPDATE pubsub_node SET config = $3, version = version + 1
               WHERE id = $1 AND service = $2 AND version = $4";
    let statement = sqlx::query(sql)
        .bind(node)
        .bind(service)
        .bind(config)
        .bind(version);
    if pooled.execute(statement).await? == 0 {
        return Err(Error::Conflict("the pubsub node has changed"));
    }
    if let Some(notification) = extra.notification {
        enqueue_or_drop(pooled, node, &[notification]).await?;
    }
    apply_moves(pooled, service, extra.moves).await?;
    let statement = sqlx::query("SELECT pubsub_retain($1, $2, $3)")
        .bind(node)
        .bind(i64::from(retention.items))
        .bind(retention.seconds.map(i64::from));
    Ok(scalar(pooled.optional(statement).await?)?.unwrap_or_default())
}

/// The size of a service's items.
pub(super) async fn stored_bytes(
    pooled: &mut PooledConnection,
    service: &str,
) -> Result<u64, Error> {
    let sql = "SELECT pubsub_service_bytes($1)";
    let row = pooled.optional(sqlx::query(sql).bind(service)).await?;
    Ok(scalar::<i64>(row)?.unwrap_or(0).unsigned_abs())
}

pub(super) async fn delete(
    pooled: &mut PooledConnection,
    service: &str,
    node: i64,
    notification: Option<&[u8]>,
) -> Result<bool, Error> {
    if !lock_node(pooled, service, node).await? {
        return Ok(false);
    }
    if let Some(notification) = notification {
        // The queue limit does not apply to a node's last event.
        add_events(pooled, node, &[notification]).await?;
    }
    for sql in DELETE_NODE {
        pooled.execute(sqlx::query(sql).bind(node)).await?;
    }
    remove_node_step(pooled, Some(node)).await?;
    Ok(true)
}

/// Deletes some rows of a deleted node (the given one, or any) whose subscribers have all been notified. Once few rows remain,
/// deletes the node too. Returns the number of rows.
pub(super) async fn remove_node_step(
    pooled: &mut PooledConnection,
    node: Option<i64>,
) -> Result<u64, Error> {
    let sql = "SELECT g.node FROM pubsub_gone g WHERE ($1::bigint IS NULL OR g.node = $1)
               AND NOT EXISTS (SELECT 1 FROM pubsub_event e WHERE e.node = g.node) LIMIT 1";
    let found = pooled.optional(sqlx::query(sql).bind(node)).await?;
    let Some(node) = scalar::<i64>(found)? else {
        return Ok(0);
    };
    let mut deleted = 0;
    for sql in [
        "DELETE FROM pubsub_subscription WHERE (node, jid, subid) IN
         (SELECT node, jid, subid FROM pubsub_subscription WHERE node = $1 LIMIT $2)",
        "DELETE FROM pubsub_item WHERE (node, id) IN (SELECT node, id FROM pubsub_item WHERE node = $1 LIMIT $2)",
    ] {
        let step = sqlx::query(sql).bind(node).bind(REMOVE_STEP_ROWS);
        deleted += pooled.execute(step).await?;
        if deleted >= REMOVE_STEP_ROWS.unsigned_abs() {
            return Ok(deleted);
        }
    }
    let sql = "DELETE FROM pubsub_node WHERE id = $1";
    Ok(deleted + pooled.execute(sqlx::query(sql).bind(node)).await?)
}

/// Publishes an item and queues its notifications.
pub(super) async fn publish_and_enqueue(
    pooled: &mut PooledConnection,
    publication: Statement<'_>,
    node: i64,
    notification: &PubsubNotifications,
    floor: i64,
) -> Result<Option<PublishOutcome>, Error> {
    let Some(outcome) = publish_outcome(pooled.optional(publication).await?)? else {
        return Ok(None);
    };
    enqueue(pooled, node, floor, &notification.message).await?;
    // `retraction` builds the notification about the old items that have made room for this one.
    if let Some(retraction) = &notification.retraction
        && !outcome.trimmed.is_empty()
    {
        enqueue(pooled, node, floor, &retraction(&outcome.trimmed)).await?;
    }
    Ok(Some(outcome))
}

/// The statement that stores an item, replacing any with the same id, and applies the retention limits. It needs no transaction,
/// because it changes nothing if it refuses the item.
pub(super) fn publication<'a>(
    service: &'a str,
    node: i64,
    item: &'a PubsubItem,
    conditions: PublishConditions,
) -> Statement<'a> {
    let sql = "SELECT * FROM pubsub_publish($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11)";
    sqlx::query(sql)
        .bind(service)
        .bind(node)
        .bind(&item.id)
        .bind(&item.publisher)
        .bind(&item.payload[..])
        .bind(item.at.0)
        .bind(conditions.version)
        .bind(i64::from(conditions.retention.items))
        .bind(conditions.retention.seconds.map(i64::from))
        .bind(i64::try_from(conditions.service_bytes).ok())
        .bind(conditions.replaces_others)
}

/// Reads the result of a [`publication`]. `None` if the node does not exist.
pub(super) fn publish_outcome(row: Option<PgRow>) -> Result<Option<PublishOutcome>, Error> {
    let Some(row) = row else {
        return Ok(None);
    };
    match get::<Option<&str>>(&row, 0)? {
        None => Ok(Some(PublishOutcome {
            replaced: get(&row, 1)?,
            trimmed: get(&row, 2)?,
            has_relations: get(&row, 3)?,
        })),
        Some("full") => Err(Error::Full("the items of a pubsub service")),
        Some(_) => Err(Error::Conflict(
            "the pubsub item belongs to another publisher",
        )),
    }
}

/// Deletes up to `limit` items that are older than the node's maximum age, and returns their number. An age that was recorded for
/// an earlier version of the configuration is ignored.
pub(super) async fn expire(
    pooled: &mut PooledConnection,
    node: i64,
    limit: u32,
    now: Timestamp,
) -> Result<u64, Error> {
    // Lock the node before its items, as `publish` does, so that the two cannot deadlock.
    let sql = "SELECT e.seconds FROM pubsub_node n JOIN pubsub_expiry e ON e.node = n.id AND e.version = n.version
               WHERE n.id = $1 FOR UPDATE OF n";
    let seconds: Option<i64> = scalar(pooled.optional(sqlx::query(sql).bind(node)).await?)?;
    let Some(seconds) = seconds else {
        return Ok(0);
    };
    let sql = "DELETE FROM pubsub_item WHERE node = $1 AND seq IN
               (SELECT seq FROM pubsub_item WHERE node = $1 AND at < $2 ORDER BY seq LIMIT $3)";
    let before = now.minus_seconds(seconds.unsigned_abs());
    let statement = sqlx::query(sql).bind(node).bind(before.0);
    pooled.execute(statement.bind(i64::from(limit))).await
}

/// Deletes these items, and returns the ids of those that existed, in the order of `ids`.
pub(super) async fn retract(
    pooled: &mut PooledConnection,
    service: &str,
    node: i64,
    ids: &[String],
    notification: Option<&[u8]>,
) -> Result<Vec<String>, Error> {
    if !lock_node(pooled, service, node).await? {
        return Ok(Vec::new());
    }
    let sql = "WITH d AS (DELETE FROM pubsub_item WHERE node = $1 AND id = ANY ($2) RETURNING id)
               SELECT d.id FROM unnest($2::text[]) WITH ORDINALITY w (id, place) JOIN d ON d.id = w.id
               ORDER BY w.place";
    let rows = pooled.all(sqlx::query(sql).bind(node).bind(ids)).await?;
    if let Some(notification) = notification.filter(|_| !rows.is_empty()) {
        enqueue(pooled, node, 0, notification).await?;
    }
    rows.iter().map(|row| get(row, 0)).collect()
}

pub(super) async fn purge(
    pooled: &mut PooledConnection,
    service: &str,
    node: i64,
    notification: Option<&[u8]>,
) -> Result<u64, Error> {
    if !lock_node(pooled, service, node).await? {
        return Ok(0);
    }
    if let Some(notification) = notification {
        enqueue(pooled, node, 0, notification).await?;
    }
    let sql = "DELETE FROM pubsub_item WHERE node = $1";
    pooled.execute(sqlx::query(sql).bind(node)).await
}

/// Binds a subscription's key ($1 to $3) and its other columns ($4 to $6).
fn bind_subscription<'q>(sql: &'static str, node: i64, new: &'q PubsubRelation) -> Statement<'q> {
    sqlx::query(sql)
        .bind(node)
        .bind(&new.jid)
        .bind(&new.subid)
        .bind(&new.state)
        .bind(&new.options[..])
        .bind(new.ends_at.map(|end| end.0))
}

pub(super) async fn subscribe(
    pooled: &mut PooledConnection,
    service: &str,
    node: i64,
    new: &PubsubRelation,
    subscriptions_max: u32,
) -> Result<(), Error> {
    if !lock_node(pooled, service, node).await? {
        return Err(Error::Conflict("no such pubsub node"));
    }
    let sql = "SELECT subscriptions FROM pubsub_size WHERE node = $1";
    let count: Option<i64> = scalar(pooled.optional(sqlx::query(sql).bind(node)).await?)?;
    if count.unwrap_or(0) >= i64::from(subscriptions_max) {
        return Err(Error::Full("subscriptions of the pubsub node"));
    }
    // The subscriber gets only the events with numbers above `since`, and so none that are already queued. A busy node's
    // `item_seq` is the end of its reserved range, so a trigger on this insert ends the reservation, and the next event gets a
    // higher number.
    let sql = "INSERT INTO pubsub_subscription (node, jid, subid, state, options, ends_at, since)
               SELECT id, $2, $3, $4, $5, $6, item_seq FROM pubsub_node WHERE id = $1 ON CONFLICT DO NOTHING";
    match pooled.execute(bind_subscription(sql, node, new)).await? {
        0 => Err(Error::Conflict("the pubsub subscription already exists")),
        _ => Ok(()),
    }
}

/// Replaces a subscription with `new` if its stored state is still `state`, and returns whether it did.
pub(super) async fn resubscribe(
    pooled: &mut PooledConnection,
    service: &str,
    node: i64,
    new: &PubsubRelation,
    state: &str,
) -> Result<bool, Error> {
    let sql = "UPDATE pubsub_subscription SET state = $4, options = $5, ends_at = $6
               WHERE node = $1 AND jid = $2 AND subid = $3 AND state = $7";
    Ok(lock_node(pooled, service, node).await?
        && pooled
            .execute(bind_subscription(sql, node, new).bind(state))
            .await?
            > 0)
}

pub(super) async fn affiliate(
    pooled: &mut PooledConnection,
    service: &str,
    node: i64,
    affiliations: &[PubsubRelation],
) -> Result<(), Error> {
    if !lock_node(pooled, service, node).await? {
        return Err(Error::Conflict("no such pubsub node"));
    }
    let was_owned = has_owner(pooled, node).await?;
    for new in affiliations {
        let statement = match new.state.as_str() {
            "none" => {
                let sql = "DELETE FROM pubsub_affiliation WHERE node = $1 AND jid = $2";
                sqlx::query(sql).bind(node).bind(&new.jid)
            }
            state => {
                let sql = "INSERT INTO pubsub_affiliation (node, jid, state, options) VALUES ($1, $2, $3, $4)
                           ON CONFLICT (node, jid) DO UPDATE SET state = excluded.state, options = excluded.options";
                sqlx::query(sql)
                    .bind(node)
                    .bind(&new.jid)
                    .bind(state)
                    .bind(&new.options[..])
            }
        };
        pooled.execute(statement).await?;
    }
    if was_owned && !has_owner(pooled, node).await? {
        return Err(Error::Conflict("the pubsub node needs an owner"));
    }
    Ok(())
}

async fn has_owner(pooled: &mut PooledConnection, node: i64) -> Result<bool, Error> {
    let sql = "SELECT 1 FROM pubsub_affiliation WHERE node = $1 AND state = 'owner' LIMIT 1";
    Ok(pooled
        .optional(sqlx::query(sql).bind(node))
        .await?
        .is_some())
}
