//! Creates a pubsub node with its first item in one transaction.

use rusqlite::Connection;

use super::optional;
use super::pubsub_changes::{create, publish, stored_bytes};
use crate::tables::check_key;
use crate::{Error, PublishConditions, PubsubNode, PubsubRetention, PubsubStart};

pub(super) fn start_node(
    connection: &Connection,
    start: PubsubStart,
) -> Result<Option<PubsubNode>, Error> {
    let (service, item) = (&start.service, &start.item);
    check_key("the name of a pubsub node", &[service, &start.node])?;
    check_key("the id of a pubsub item", &[&item.id])?;
    let sql = "SELECT count(*) FROM pubsub_node WHERE service = ?1";
    let count: Option<u32> = optional(connection, sql, [service], |row| row.get(0))?;
    let bytes = stored_bytes(connection, service)? + item.payload.len() as u64;
    if count.unwrap_or(0) >= start.nodes_max || bytes > start.bytes_max {
        return Ok(None);
    }

    let id = match create(connection, service, &start.node, &start.config, item.at) {
        Err(Error::Conflict(_)) => return Ok(None),
        created => created?,
    };
    let sql = "SELECT version FROM pubsub_node WHERE id = ?1";
    let version = optional(connection, sql, [id], |row| row.get(0))?.unwrap_or_default();
    let conditions = PublishConditions {
        retention: PubsubRetention {
            items: 1,
            seconds: None,
        },
        version,
        service_bytes: u64::MAX,
        replaces_others: true,
    };
    publish(connection, id, item, conditions)?;
    Ok(Some(PubsubNode {
        id,
        created_at: item.at,
        node: start.node,
        config: start.config.into(),
        version,
        subscriptions: 0,
        collection: None,
    }))
}
