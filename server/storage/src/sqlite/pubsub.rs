//! XEP-0060: pubsub nodes, items, subscriptions and affiliations on SQLite.

use async_trait::async_trait;
use rusqlite::{Row, params};

use super::pubsub_changes::{
    affiliate, count_created_by, create, delete, enqueue_published, forget, has_owner, node_exists,
    node_key, publish, set_max_age, stored_bytes, trim,
};
use super::pubsub_collections::apply_moves;
use super::pubsub_events::{add_event, enqueue, enqueue_or_drop};
use super::{Sqlite, all, blob, execute, optional};
use crate::tables::check_key;
use crate::{
    Cause, Error, PublishConditions, PublishOutcome, Pubsub, PubsubExtraChanges, PubsubItem,
    PubsubItemHead, PubsubNode, PubsubNotifications, PubsubRelation, PubsubRetention, PubsubStart,
    Timestamp,
};

pub(crate) const NODE: &str = "n.id, n.node, n.config, n.version, n.created_at, n.subscriptions,
     (SELECT child.collection FROM pubsub_child child WHERE child.node = n.id)";
/// The columns of a subscription that [`relation`] reads.
const SUBSCRIPTION: &str = "n.node, s.jid, s.subid, s.state, s.options, s.ends_at";
const ITEM: &str = "i.id, i.publisher, i.payload, i.at";

fn item_at(row: &Row<'_>, first: usize) -> rusqlite::Result<PubsubItem> {
    Ok(PubsubItem {
        id: row.get(first)?,
        publisher: row.get(first + 1)?,
        payload: blob(row, first + 2)?.into(),
        at: Timestamp(row.get(first + 3)?),
    })
}

pub(super) fn node(row: &Row<'_>, first: usize) -> rusqlite::Result<PubsubNode> {
    Ok(PubsubNode {
        id: row.get(first)?,
        node: row.get(first + 1)?,
        config: blob(row, first + 2)?.into(),
        version: row.get(first + 3)?,
        created_at: Timestamp(row.get(first + 4)?),
        subscriptions: row.get::<_, i64>(first + 5)?.unsigned_abs(),
        collection: row.get(first + 6)?,
    })
}

pub(super) fn relation(row: &Row<'_>) -> rusqlite::Result<PubsubRelation> {
    Ok(PubsubRelation {
        node: row.get(0)?,
        jid: row.get(1)?,
        subid: row.get(2)?,
        state: row.get(3)?,
        options: blob(row, 4)?.into(),
        ends_at: row.get::<_, Option<i64>>(5)?.map(Timestamp),
    })
}

/// Joins nodes (`n`) with a dependent table, starting from the smaller side: the rows of one JID, or of one node.
fn joined(table: &str, alias: &str, by_jid: bool) -> String {
    if by_jid {
        format!("{table} CROSS JOIN pubsub_node n ON n.id = {alias}.node")
    } else {
        format!("pubsub_node n CROSS JOIN {table} ON {alias}.node = n.id")
    }
}

/// The condition that a column equals a parameter if that is given. With `?3 IS NULL OR`, SQLite would not use an index.
fn equals(column: &str, parameter: &str, value: Option<&str>) -> String {
    match value {
        Some(_) => format!("{column} = {parameter}"),
        None => format!("{parameter} IS NULL"),
    }
}

#[async_trait]
impl Pubsub for Sqlite {
    async fn pubsub_create(
        &self,
        service: &str,
        node: &str,
        config: &[u8],
        nodes_max: u32,
        now: Timestamp,
    ) -> Result<(), Error> {
        check_key("the name of a pubsub node", &[service, node])?;
        let (service, node, config) = (service.to_owned(), node.to_owned(), config.to_vec());
        self.write(move |connection| {
            let sql = "SELECT count(*) FROM pubsub_node WHERE service = ?1";
            let count: Option<u32> = optional(connection, sql, [&service], |row| row.get(0))?;
            if count.unwrap_or(0) >= nodes_max {
                return Err(Error::Conflict("the service has too many nodes"));
            }
            create(connection, &service, &node, &config, now).map(drop)
        })
        .await
    }

    async fn pubsub_start(&self, start: PubsubStart) -> Result<Option<PubsubNode>, Error> {
        self.write(move |c| super::pubsub_start::start_node(c, start))
            .await
    }

    async fn pubsub_create_for(
        &self,
        service: &str,
        node: &str,
        config: &[u8],
        owner: &str,
        nodes_max: u32,
        now: Timestamp,
    ) -> Result<(), Error> {
        check_key("the name of a pubsub node", &[service, node])?;
        let (service, node, config) = (service.to_owned(), node.to_owned(), config.to_vec());
        let owner = PubsubRelation {
            node: node.clone(),
            jid: owner.to_owned(),
            subid: String::new(),
            state: "owner".to_owned(),
            options: Default::default(),
            ends_at: None,
        };
        self.write(move |connection| {
            if count_created_by(connection, &owner.jid, &service)? >= nodes_max {
                return Err(Error::Full("pubsub nodes of the account"));
            }
            let node_id = create(connection, service.as_str(), node.as_str(), &config, now)?;
            let sql = "INSERT INTO pubsub_maker (node, maker, service) VALUES (?1, ?2, ?3)";
            execute(connection, sql, params![node_id, owner.jid, service])?;
            affiliate(connection, node_id, &owner)
        })
        .await
    }

    async fn pubsub_node(&self, service: &str, name: &str) -> Result<Option<PubsubNode>, Error> {
        let (service, name) = (service.to_owned(), name.to_owned());
        let sql = format!("SELECT {NODE} FROM pubsub_node n WHERE service = ?1 AND node = ?2");
        self.read(move |c| optional(c, &sql, [service, name], |row| node(row, 0)))
            .await
    }

    async fn pubsub_nodes(
        &self,
        service: &str,
        after: Option<&str>,
        limit: u32,
    ) -> Result<Vec<PubsubNode>, Error> {
        let (service, after) = (service.to_owned(), after.map(str::to_owned));
        let after = after.unwrap_or_default();
        let sql = format!(
            "SELECT {NODE} FROM pubsub_node n WHERE service = ?1 AND node > ?2 ORDER BY node LIMIT ?3"
        );
        self.read(move |c| all(c, &sql, params![service, after, limit], |row| node(row, 0)))
            .await
    }

    async fn pubsub_name(&self, service: &str, node: i64) -> Result<Option<String>, Error> {
        let service = service.to_owned();
        let sql = "SELECT node FROM pubsub_node WHERE id = ?1 AND service = ?2";
        self.read(move |c| optional(c, sql, params![node, service], |row| row.get(0)))
            .await
    }

    async fn pubsub_configure(
        &self,
        service: &str,
        node: i64,
        config: &[u8],
        version: i64,
        retention: PubsubRetention,
        extra: PubsubExtraChanges<'_>,
    ) -> Result<Vec<String>, Error> {
        let (service, config) = (service.to_owned(), config.to_vec());
        let (notification, moves) = (extra.notification.map(<[u8]>::to_vec), extra.moves.to_vec());
        self.write(move |connection| {
            let sql = "UPDATE pubsub_node SET config = ?3, version = version + 1
                       WHERE id = ?1 AND service = ?2 AND version = ?4";
            if execute(connection, sql, params![node, service, config, version])? == 0 {
                return Err(Error::Conflict("the pubsub node has changed"));
            }
            if let Some(notification) = notification {
                enqueue_or_drop(connection, node, &notification)?;
            }
            apply_moves(connection, &service, &moves)?;
            set_max_age(connection, node, retention.seconds)?;
            trim(connection, node, retention.items)
        })
        .await
    }

    async fn pubsub_delete(
        &self,
        service: &str,
        node: i64,
        notification: Option<&[u8]>,
        _cause: Cause,
    ) -> Result<bool, Error> {
        let (service, notification) = (service.to_owned(), notification.map(<[u8]>::to_vec));
        self.write(move |connection| {
            if !node_exists(connection, &service, node)? {
                return Ok(false);
            }
            if let Some(notification) = notification {
                // The queue limit does not apply to a node's last event.
                add_event(connection, node, &notification)?;
            }
            delete(connection, node)?;
            Ok(true)
        })
        .await
    }

    async fn pubsub_publish(
        &self,
        service: &str,
        node: i64,
        item: &PubsubItem,
        conditions: PublishConditions,
        notification: Option<&PubsubNotifications>,
    ) -> Result<Option<PublishOutcome>, Error> {
        check_key("the id of a pubsub item", &[&item.id])?;
        let (service, item, notification) =
            (service.to_owned(), item.clone(), notification.cloned());
        self.write(move |connection| {
            if !node_exists(connection, &service, node)? {
                return Ok(None);
            }
            let stored = || {
                if conditions.service_bytes < u64::MAX {
                    stored_bytes(connection, &service)
                } else {
                    Ok(0)
                }
            };
            let before = stored()?;
            let outcome = publish(connection, node, &item, conditions)?;
            let after = stored()?;
            // The error rolls the item back. A replacement that needs no more space is allowed even above the limit.
            if after > before && after > conditions.service_bytes {
                return Err(Error::Full("the items of a pubsub service"));
            }
            if let Some(notification) = notification {
                enqueue_published(connection, node, &notification, &outcome.trimmed)?;
            }
            Ok(Some(outcome))
        })
        .await
    }

    async fn pubsub_notify(&self, service: &str, node: i64, event: &[u8]) -> Result<bool, Error> {
        let (service, event) = (service.to_owned(), event.to_vec());
        self.write(move |connection| {
            let node_exists = node_exists(connection, &service, node)?;
            if node_exists {
                enqueue(connection, node, &event)?;
            }
            Ok(node_exists)
        })
        .await
    }

    async fn pubsub_bytes(&self, service: &str) -> Result<u64, Error> {
        let service = service.to_owned();
        self.read(move |c| stored_bytes(c, &service)).await
    }

    async fn pubsub_expiring(&self, after: i64, limit: u32) -> Result<Vec<i64>, Error> {
        let sql = "SELECT node FROM pubsub_expiry WHERE node > ?1 ORDER BY node LIMIT ?2";
        self.read(move |c| all(c, sql, params![after, limit], |row| row.get(0)))
            .await
    }

    async fn pubsub_expire(
        &self,
        node: i64,
        limit: u32,
        now: Timestamp,
        _cause: Cause,
    ) -> Result<u64, Error> {
        self.write(move |connection| {
            // An older server changes a configuration without updating `pubsub_expiry`, so a row of another version is ignored.
            let sql = "SELECT e.seconds FROM pubsub_node n JOIN pubsub_expiry e ON e.node = n.id AND e.version = n.version
                       WHERE n.id = ?1";
            let seconds: Option<i64> = optional(connection, sql, [node], |row| row.get(0))?;
            let Some(seconds) = seconds else { return Ok(0) };
            let sql = "DELETE FROM pubsub_item WHERE node = ?1 AND seq IN
                       (SELECT seq FROM pubsub_item WHERE node = ?1 AND at < ?2 ORDER BY seq LIMIT ?3)";
            let before = now.minus_seconds(seconds.unsigned_abs());
            Ok(execute(connection, sql, params![node, before.0, limit])? as u64)
        })
        .await
    }

    async fn pubsub_items(
        &self,
        service: &str,
        node: &str,
        limit: u32,
    ) -> Result<Vec<PubsubItem>, Error> {
        let (service, node) = (service.to_owned(), node.to_owned());
        let sql = format!(
            "SELECT {ITEM} FROM pubsub_item i JOIN pubsub_node n ON n.id = i.node
             WHERE n.service = ?1 AND n.node = ?2 ORDER BY i.seq DESC LIMIT ?3"
        );
        self.read(move |c| {
            let mut items = all(c, &sql, params![service, node, limit], |row| {
                item_at(row, 0)
            })?;
            items.reverse();
            Ok(items)
        })
        .await
    }

    async fn pubsub_item_heads(
        &self,
        service: &str,
        node: &str,
        limit: u32,
    ) -> Result<Vec<PubsubItemHead>, Error> {
        let (service, node) = (service.to_owned(), node.to_owned());
        // The length of a blob is known without reading it.
        let sql = "SELECT i.id, length(i.payload), i.at FROM pubsub_item i JOIN pubsub_node n ON n.id = i.node
                   WHERE n.service = ?1 AND n.node = ?2 ORDER BY i.seq DESC LIMIT ?3";
        self.read(move |c| {
            let mut heads = all(c, sql, params![service, node, limit], |row| {
                Ok(PubsubItemHead {
                    id: row.get(0)?,
                    bytes: row.get::<_, i64>(1)?.unsigned_abs(),
                    at: Timestamp(row.get(2)?),
                })
            })?;
            heads.reverse();
            Ok(heads)
        })
        .await
    }

    async fn pubsub_item_count(&self, node: i64) -> Result<u64, Error> {
        let sql = "SELECT count(*) FROM pubsub_item WHERE node = ?1";
        let count = self.read(move |c| optional(c, sql, [node], |row| row.get::<_, i64>(0)));
        Ok(count.await?.map_or(0, i64::unsigned_abs))
    }

    async fn pubsub_has_items_of_others(&self, node: i64, account: &str) -> Result<bool, Error> {
        // With a slash appended, the bare JID and all full JIDs of the account start with this.
        let prefix = format!("{account}/");
        let sql = "SELECT 1 FROM pubsub_item WHERE node = ?1 AND instr(publisher || '/', ?2) <> 1 LIMIT 1";
        let found = self.read(move |c| optional(c, sql, params![node, prefix], |_| Ok(())));
        Ok(found.await?.is_some())
    }

    async fn pubsub_items_by_id(
        &self,
        service: &str,
        node: &str,
        ids: &[String],
    ) -> Result<Vec<PubsubItem>, Error> {
        let (service, node, ids) = (service.to_owned(), node.to_owned(), ids.to_vec());
        self.read(move |connection| {
            let Some(node_id) = node_key(connection, &service, &node)? else {
                return Ok(Vec::new());
            };
            let sql = format!("SELECT {ITEM} FROM pubsub_item i WHERE i.node = ?1 AND i.id = ?2");
            let mut items = Vec::new();
            for id in &ids {
                items.extend(optional(connection, &sql, params![node_id, id], |row| {
                    item_at(row, 0)
                })?);
            }
            Ok(items)
        })
        .await
    }

    async fn pubsub_last_items(
        &self,
        service: &str,
        nodes: &[String],
    ) -> Result<Vec<(String, PubsubItem)>, Error> {
        let (service, nodes) = (service.to_owned(), nodes.to_vec());
        let sql = format!(
            "SELECT n.node, {ITEM} FROM pubsub_node n JOIN pubsub_item i ON i.node = n.id
             WHERE n.service = ?1 AND n.node = ?2 ORDER BY i.seq DESC LIMIT 1"
        );
        self.read(move |connection| {
            let mut items = Vec::new();
            for name in &nodes {
                items.extend(optional(connection, &sql, [&service, name], |row| {
                    Ok((row.get(0)?, item_at(row, 1)?))
                })?);
            }
            Ok(items)
        })
        .await
    }

    async fn pubsub_retract(
        &self,
        service: &str,
        node: i64,
        ids: &[String],
        notification: Option<&[u8]>,
    ) -> Result<Vec<String>, Error> {
        let (service, ids) = (service.to_owned(), ids.to_vec());
        let notification = notification.map(<[u8]>::to_vec);
        self.write(move |connection| {
            if !node_exists(connection, &service, node)? {
                return Ok(Vec::new());
            }
            let mut deleted = Vec::new();
            for id in ids {
                let sql = "DELETE FROM pubsub_item WHERE node = ?1 AND id = ?2";
                if execute(connection, sql, params![node, id])? > 0 {
                    deleted.push(id);
                }
            }
            if let Some(notification) = notification.filter(|_| !deleted.is_empty()) {
                enqueue(connection, node, &notification)?;
            }
            Ok(deleted)
        })
        .await
    }

    async fn pubsub_purge(
        &self,
        service: &str,
        node: i64,
        notification: Option<&[u8]>,
        _cause: Cause,
    ) -> Result<u64, Error> {
        let (service, notification) = (service.to_owned(), notification.map(<[u8]>::to_vec));
        self.write(move |connection| {
            if !node_exists(connection, &service, node)? {
                return Ok(0);
            }
            if let Some(notification) = notification {
                enqueue(connection, node, &notification)?;
            }
            let sql = "DELETE FROM pubsub_item WHERE node = ?1";
            Ok(execute(connection, sql, [node])? as u64)
        })
        .await
    }

    async fn pubsub_subscribe(
        &self,
        service: &str,
        node: i64,
        subscription: &PubsubRelation,
        subscriptions_max: u32,
    ) -> Result<(), Error> {
        check_key(
            "the address of a subscriber",
            &[&subscription.jid, &subscription.subid],
        )?;
        let (service, new) = (service.to_owned(), subscription.clone());
        self.write(move |connection| {
            let sql = "SELECT subscriptions FROM pubsub_node WHERE id = ?1 AND service = ?2";
            let count: Option<u32> =
                optional(connection, sql, params![node, service], |row| row.get(0))?;
            if count.ok_or(Error::Conflict("no such pubsub node"))? >= subscriptions_max {
                return Err(Error::Full("subscriptions of the pubsub node"));
            }
            // `since` gets the node's counter of items and events, so that the subscriber is notified only of later ones.
            let sql =
                "INSERT INTO pubsub_subscription (node, jid, subid, state, options, ends_at, since)
                 SELECT id, ?2, ?3, ?4, ?5, ?6, item_seq FROM pubsub_node WHERE id = ?1 ON CONFLICT DO NOTHING";
            let options = &new.options[..];
            let ends_at = new.ends_at.map(|end| end.0);
            let values = params![node, new.jid, new.subid, new.state, options, ends_at];
            match execute(connection, sql, values)? {
                0 => Err(Error::Conflict("the pubsub subscription already exists")),
                _ => Ok(()),
            }
        })
        .await
    }

    async fn pubsub_resubscribe(
        &self,
        service: &str,
        node: i64,
        subscription: &PubsubRelation,
        state: &str,
    ) -> Result<bool, Error> {
        let (service, new) = (service.to_owned(), subscription.clone());
        let state = state.to_owned();
        self.write(move |connection| {
            let sql = "UPDATE pubsub_subscription SET state = ?4, options = ?5, ends_at = ?6
                       WHERE node = ?1 AND jid = ?2 AND subid = ?3 AND state = ?7";
            let options = &new.options[..];
            let ends_at = new.ends_at.map(|end| end.0);
            let values = params![node, new.jid, new.subid, new.state, options, ends_at, state];
            Ok(node_exists(connection, &service, node)? && execute(connection, sql, values)? > 0)
        })
        .await
    }

    async fn pubsub_end_subscriptions(&self, now: Timestamp, limit: u32) -> Result<u64, Error> {
        let sql = "DELETE FROM pubsub_subscription WHERE (node, jid, subid) IN
                   (SELECT * FROM (SELECT node, jid, subid FROM pubsub_subscription WHERE ends_at <= ?1 LIMIT ?2) AS batch)";
        self.write(move |c| Ok(execute(c, sql, params![now.0, limit])? as u64))
            .await
    }

    async fn pubsub_unsubscribe(
        &self,
        service: &str,
        node: i64,
        jid: &str,
        subid: Option<&str>,
    ) -> Result<bool, Error> {
        let (service, jid) = (service.to_owned(), jid.to_owned());
        let subid = subid.map(str::to_owned);
        let sql = "DELETE FROM pubsub_subscription WHERE jid = ?3 AND (?4 IS NULL OR subid = ?4) AND node =
                   (SELECT id FROM pubsub_node WHERE service = ?1 AND id = ?2)";
        self.write(move |c| Ok(execute(c, sql, params![service, node, jid, subid])? > 0))
            .await
    }

    async fn pubsub_subscriptions(
        &self,
        service: &str,
        node: Option<&str>,
        jid: Option<&str>,
    ) -> Result<Vec<PubsubRelation>, Error> {
        let (service, node, jid) = (
            service.to_owned(),
            node.map(str::to_owned),
            jid.map(str::to_owned),
        );
        let sql = format!(
            "SELECT {SUBSCRIPTION} FROM {}
             WHERE n.service = ?1 AND {} AND {} ORDER BY n.node, s.jid, s.subid",
            joined("pubsub_subscription s", "s", jid.is_some()),
            equals("n.node", "?2", node.as_deref()),
            equals("s.jid", "?3", jid.as_deref())
        );
        self.read(move |c| all(c, &sql, params![service, node, jid], relation))
            .await
    }

    async fn pubsub_subscriptions_of(
        &self,
        service: &str,
        node: Option<&str>,
        bare: &str,
    ) -> Result<Vec<PubsubRelation>, Error> {
        let (service, node) = (service.to_owned(), node.map(str::to_owned));
        let bare = bare.to_owned();
        // The range matches all full JIDs of the account, because '0' follows '/' in ASCII.
        let sql = format!(
            "SELECT {SUBSCRIPTION} FROM {}
             WHERE n.service = ?1 AND (?2 IS NULL OR n.node = ?2)
             AND (s.jid = ?3 OR (s.jid > ?3 || '/' AND s.jid < ?3 || '0')) ORDER BY n.node, s.jid, s.subid",
            joined("pubsub_subscription s", "s", true)
        );
        self.read(move |c| all(c, &sql, params![service, node, bare], relation))
            .await
    }

    async fn pubsub_affiliate(
        &self,
        service: &str,
        node: i64,
        affiliations: &[PubsubRelation],
    ) -> Result<(), Error> {
        let (service, affiliations) = (service.to_owned(), affiliations.to_vec());
        self.write(move |connection| {
            if !node_exists(connection, &service, node)? {
                return Err(Error::Conflict("no such pubsub node"));
            }
            let was_owned = has_owner(connection, node)?;
            for new in &affiliations {
                affiliate(connection, node, new)?;
            }
            if was_owned && !has_owner(connection, node)? {
                return Err(Error::Conflict("the pubsub node needs an owner"));
            }
            Ok(())
        })
        .await
    }

    async fn pubsub_forget(&self, account: &str) -> Result<(), Error> {
        let account = account.to_owned();
        self.write(move |c| forget(c, &account)).await
    }

    async fn pubsub_affiliations(
        &self,
        service: &str,
        node: Option<&str>,
        jid: Option<&str>,
    ) -> Result<Vec<PubsubRelation>, Error> {
        let (service, node, jid) = (
            service.to_owned(),
            node.map(str::to_owned),
            jid.map(str::to_owned),
        );
        let sql = format!(
            "SELECT n.node, a.jid, '', a.state, a.options, NULL FROM {}
             WHERE n.service = ?1 AND {} AND {} ORDER BY n.node, a.jid",
            joined("pubsub_affiliation a", "a", jid.is_some()),
            equals("n.node", "?2", node.as_deref()),
            equals("a.jid", "?3", jid.as_deref())
        );
        self.read(move |c| all(c, &sql, params![service, node, jid], relation))
            .await
    }
}
