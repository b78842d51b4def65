//! Changes to pubsub nodes on SQLite. Each runs in its caller's transaction. A node's `key` is its id, and its *maker* is the
//! account that created it.

use rusqlite::{Connection, params};

use super::pubsub_events::enqueue;
use super::{all, execute, optional};
use crate::pubsub::DELETE_NODE;
use crate::{
    Error, PublishConditions, PublishOutcome, PubsubItem, PubsubNotifications, PubsubRelation,
    Timestamp,
};

/// The number of a deleted node's subscriptions, or items, that one transaction removes.
const REMOVE_STEP_ROWS: u32 = 500;

pub(super) fn node_key(
    connection: &Connection,
    service: &str,
    node: &str,
) -> Result<Option<i64>, Error> {
    let sql = "SELECT id FROM pubsub_node WHERE service = ?1 AND node = ?2";
    optional(connection, sql, [service, node], |row| row.get(0))
}

pub(super) fn node_exists(
    connection: &Connection,
    service: &str,
    node: i64,
) -> Result<bool, Error> {
    let sql = "SELECT 1 FROM pubsub_node WHERE id = ?1 AND service = ?2";
    let found: Option<i64> = optional(connection, sql, params![node, service], |row| row.get(0))?;
    Ok(found.is_some())
}

/// Deletes a node by renaming its service, which frees its name. Its data is removed once its notifications have been sent.
pub(super) fn delete(connection: &Connection, node: i64) -> Result<(), Error> {
    for sql in DELETE_NODE {
        execute(connection, sql, [node])?;
    }
    remove_node_step(connection, Some(node)).map(drop)
}

/// Deletes some rows of a deleted node (the given one, or any) whose subscribers have all been notified. Once few rows remain,
/// deletes the node too. Returns the number of rows.
pub(super) fn remove_node_step(connection: &Connection, node: Option<i64>) -> Result<u64, Error> {
    let sql = "SELECT g.node FROM pubsub_gone g WHERE (?1 IS NULL OR g.node = ?1)
               AND NOT EXISTS (SELECT 1 FROM pubsub_event e WHERE e.node = g.node) LIMIT 1";
    let found: Option<i64> = optional(connection, sql, [node], |row| row.get(0))?;
    let Some(node) = found else { return Ok(0) };
    let mut deleted = 0;
    for sql in [
        "DELETE FROM pubsub_subscription WHERE (node, jid, subid) IN
         (SELECT * FROM (SELECT node, jid, subid FROM pubsub_subscription WHERE node = ?1 LIMIT ?2) AS batch)",
        "DELETE FROM pubsub_item WHERE (node, id) IN
             (SELECT * FROM (SELECT node, id FROM pubsub_item WHERE node = ?1 LIMIT ?2) AS batch)",
    ] {
        deleted += execute(connection, sql, params![node, REMOVE_STEP_ROWS])? as u64;
        if deleted >= u64::from(REMOVE_STEP_ROWS) {
            return Ok(deleted);
        }
    }
    Ok(deleted + execute(connection, "DELETE FROM pubsub_node WHERE id = ?1", [node])? as u64)
}

/// Deletes all but the newest `items_max`; returns their ids, oldest first.
pub(super) fn trim(
    connection: &Connection,
    key: i64,
    items_max: u32,
) -> Result<Vec<String>, Error> {
    let sql =
        "SELECT id, seq FROM pubsub_item WHERE node = ?1 ORDER BY seq DESC LIMIT -1 OFFSET ?2";
    let mut evicted: Vec<(String, i64)> = all(connection, sql, params![key, items_max], |row| {
        Ok((row.get(0)?, row.get(1)?))
    })?;
    evicted.reverse();
    if let Some((_, newest)) = evicted.last() {
        execute(
            connection,
            "DELETE FROM pubsub_item WHERE node = ?1 AND seq <= ?2",
            [key, *newest],
        )?;
    }
    Ok(evicted.into_iter().map(|(id, _)| id).collect())
}

pub(super) fn create(
    connection: &Connection,
    service: &str,
    node: &str,
    config: &[u8],
    now: Timestamp,
) -> Result<i64, Error> {
    let sql = "INSERT INTO pubsub_node (service, node, config, created_at) VALUES (?1, ?2, ?3, ?4)
               ON CONFLICT DO NOTHING RETURNING id";
    let values = params![service, node, config, now.0];
    let key = optional(connection, sql, values, |row| row.get(0))?;
    key.ok_or(Error::Conflict("the pubsub node already exists"))
}

pub(super) fn count_created_by(
    connection: &Connection,
    maker: &str,
    service: &str,
) -> Result<u32, Error> {
    let sql = "SELECT count(*) FROM pubsub_maker WHERE maker = ?1 AND service = ?2";
    let made: Option<u32> = optional(connection, sql, [maker, service], |row| row.get(0))?;
    Ok(made.unwrap_or(0))
}

/// Removes an account from all nodes, unless its name has been registered again.
pub(super) fn forget(connection: &Connection, account: &str) -> Result<(), Error> {
    let (localpart, host) = account.split_once('@').unwrap_or_default();
    let sql = "SELECT 1 FROM account WHERE host = ?1 AND localpart = ?2";
    let recreated: Option<i64> = optional(connection, sql, [host, localpart], |row| row.get(0))?;
    if recreated.is_some() {
        return Ok(());
    }
    for sql in [
        "DELETE FROM pubsub_affiliation WHERE jid = ?1",
        "DELETE FROM pubsub_subscription WHERE jid = ?1",
        // The range matches all full JIDs of the account, because '0' follows '/' in ASCII.
        "DELETE FROM pubsub_subscription WHERE jid > ?1 || '/' AND jid < ?1 || '0'",
        "DELETE FROM pubsub_maker WHERE maker = ?1",
    ] {
        execute(connection, sql, [account])?;
    }
    Ok(())
}

/// Stores the maximum age of a node's items, with the configuration version that it came from. Expiry ignores it under any other
/// version, because an older server changes a configuration without writing here.
pub(super) fn set_max_age(
    connection: &Connection,
    key: i64,
    seconds: Option<u32>,
) -> Result<(), Error> {
    let Some(seconds) = seconds else {
        let sql = "DELETE FROM pubsub_expiry WHERE node = ?1";
        return execute(connection, sql, [key]).map(drop);
    };
    let sql = "INSERT INTO pubsub_expiry (node, seconds, version)
               SELECT id, ?2, version FROM pubsub_node WHERE id = ?1
               ON CONFLICT DO UPDATE SET seconds = excluded.seconds, version = excluded.version";
    execute(connection, sql, params![key, seconds]).map(drop)
}

pub(super) fn affiliate(
    connection: &Connection,
    key: i64,
    new: &PubsubRelation,
) -> Result<(), Error> {
    if new.state == "none" {
        let sql = "DELETE FROM pubsub_affiliation WHERE node = ?1 AND jid = ?2";
        return execute(connection, sql, params![key, new.jid]).map(drop);
    }
    execute(
        connection,
        "INSERT INTO pubsub_affiliation (node, jid, state, options) VALUES (?1, ?2, ?3, ?4)
         ON CONFLICT (node, jid) DO UPDATE SET state = excluded.state, options = excluded.options",
        params![key, new.jid, new.state, &new.options[..]],
    )
    .map(drop)
}

pub(super) fn has_owner(connection: &Connection, key: i64) -> Result<bool, Error> {
    let sql = "SELECT 1 FROM pubsub_affiliation WHERE node = ?1 AND state = 'owner' LIMIT 1";
    let found: Option<i64> = optional(connection, sql, [key], |row| row.get(0))?;
    Ok(found.is_some())
}

pub(super) fn stored_bytes(connection: &Connection, service: &str) -> Result<u64, Error> {
    let sql = "SELECT coalesce(sum(bytes), 0) FROM pubsub_node WHERE service = ?1";
    let bytes: Option<i64> = optional(connection, sql, [service], |row| row.get(0))?;
    Ok(bytes.unwrap_or(0).unsigned_abs())
}

pub(super) fn publish(
    connection: &Connection,
    key: i64,
    item: &PubsubItem,
    conditions: PublishConditions,
) -> Result<PublishOutcome, Error> {
    let sql =
        "UPDATE pubsub_node SET item_seq = item_seq + 1 WHERE id = ?1 RETURNING item_seq, version";
    let row = optional(connection, sql, [key], |row| Ok((row.get(0)?, row.get(1)?)))?;
    let (seq, version): (i64, i64) =
        row.ok_or(Error::Conflict("the pubsub node no longer exists"))?;
    // Publishers are compared by their bare JIDs.
    if !conditions.replaces_others {
        let sql = "SELECT 1 FROM pubsub_item WHERE node = ?1 AND id = ?2
                   AND substr(publisher, 1, instr(publisher || '/', '/') - 1)
                       <> substr(?3, 1, instr(?3 || '/', '/') - 1)";
        let values = params![key, item.id, item.publisher];
        let others: Option<i64> = optional(connection, sql, values, |row| row.get(0))?;
        if others.is_some() {
            return Err(Error::Conflict(
                "the pubsub item belongs to another publisher",
            ));
        }
    }
    let sql = "DELETE FROM pubsub_item WHERE node = ?1 AND id = ?2";
    let replaced = execute(connection, sql, params![key, item.id])? > 0;
    execute(
        connection,
        "INSERT INTO pubsub_item (node, id, seq, publisher, payload, at) VALUES (?1, ?2, ?3, ?4, ?5, ?6)",
        params![
            key,
            item.id,
            seq,
            item.publisher,
            &item.payload[..],
            item.at.0
        ],
    )?;
    let mut trimmed = Vec::new();
    // If the configuration has changed since the caller read it, its retention limits are outdated and could delete too much.
    if version == conditions.version {
        set_max_age(connection, key, conditions.retention.seconds)?;
        trimmed = trim(connection, key, conditions.retention.items)?;
    }
    let sql = "SELECT 1 FROM pubsub_affiliation WHERE node = ?1 UNION ALL SELECT 1 FROM pubsub_subscription WHERE node = ?1 LIMIT 1";
    let has_relations = super::optional(connection, sql, [key], |_| Ok(()))?.is_some();
    Ok(PublishOutcome {
        replaced,
        trimmed,
        has_relations,
    })
}

/// Queues the notifications for a new item and for the items that it evicted.
pub(super) fn enqueue_published(
    connection: &Connection,
    key: i64,
    notification: &PubsubNotifications,
    trimmed: &[String],
) -> Result<(), Error> {
    enqueue(connection, key, &notification.message)?;
    match &notification.retraction {
        Some(retraction) if !trimmed.is_empty() => enqueue(connection, key, &retraction(trimmed)),
        _ => Ok(()),
    }
}
