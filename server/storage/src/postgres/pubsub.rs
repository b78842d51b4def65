//! XEP-0060: pubsub nodes, items, subscriptions and affiliations on PostgreSQL.

use async_trait::async_trait;
use sqlx::AssertSqlSafe;
use sqlx::postgres::PgRow;

use super::pubsub_changes::{
    affiliate, configure, create_bounded, create_for, delete, expire, lock_node, publication,
    publish_and_enqueue, publish_outcome, purge, resubscribe, retract, stored_bytes, subscribe,
};
use super::pubsub_events::enqueue;
use super::{Postgres, get, scalar};
use crate::tables::check_key;
use crate::{
    Cause, Error, PublishConditions, PublishOutcome, Pubsub, PubsubExtraChanges, PubsubItem,
    PubsubItemHead, PubsubNode, PubsubNotifications, PubsubRelation, PubsubRetention, PubsubStart,
    Timestamp,
};

/// The columns of the node `n` that the function `node` reads. The last two are its number of subscriptions and its collection.
pub(crate) const NODE: &str = "n.id, n.node, n.config, n.version, n.created_at,
     coalesce((SELECT size.subscriptions FROM pubsub_size size WHERE size.node = n.id), 0),
     (SELECT child.collection FROM pubsub_child child WHERE child.node = n.id)";
/// The columns of a subscription that [`relation`] reads.
const SUBSCRIPTION: &str = "n.node, s.jid, s.subid, s.state, s.options, s.ends_at";

/// The optional filter on the JID `$3`. The two cases use different SQL, so that they do not share a cached plan.
fn jid_condition(column: &str, jid: Option<&str>) -> String {
    match jid {
        Some(_) => format!("{column} = $3"),
        None => "$3::text IS NULL".to_owned(),
    }
}

pub(super) fn item_at(row: &PgRow, first: usize) -> Result<PubsubItem, Error> {
    let payload: Vec<u8> = get(row, first + 2)?;
    Ok(PubsubItem {
        id: get(row, first)?,
        publisher: get(row, first + 1)?,
        payload: payload.into(),
        at: Timestamp(get(row, first + 3)?),
    })
}

pub(super) fn node(row: &PgRow, first: usize) -> Result<PubsubNode, Error> {
    let config: Vec<u8> = get(row, first + 2)?;
    Ok(PubsubNode {
        id: get(row, first)?,
        node: get(row, first + 1)?,
        config: config.into(),
        version: get(row, first + 3)?,
        created_at: Timestamp(get(row, first + 4)?),
        subscriptions: get::<i64>(row, first + 5)?.unsigned_abs(),
        collection: get(row, first + 6)?,
    })
}

/// Reads a subscription, or an affiliation, which has an empty `subid` and no end.
pub(super) fn relation(row: &PgRow) -> Result<PubsubRelation, Error> {
    let options: Vec<u8> = get(row, 4)?;
    Ok(PubsubRelation {
        node: get(row, 0)?,
        jid: get(row, 1)?,
        subid: get(row, 2)?,
        state: get(row, 3)?,
        options: options.into(),
        ends_at: get::<Option<i64>>(row, 5)?.map(Timestamp),
    })
}

/// The query for the subscriptions of the service `$1`, and optionally the node `$2`, that meet `condition`.
fn subscriptions(condition: &str) -> AssertSqlSafe<String> {
    AssertSqlSafe(format!(
        "SELECT {SUBSCRIPTION} FROM pubsub_node n JOIN pubsub_subscription s ON s.node = n.id
         WHERE n.service = $1 AND ($2::text IS NULL OR n.node = $2) AND ({condition}) ORDER BY n.node, s.jid, s.subid"
    ))
}

#[async_trait]
impl Pubsub for Postgres {
    async fn pubsub_create(
        &self,
        service: &str,
        node: &str,
        config: &[u8],
        nodes_max: u32,
        now: Timestamp,
    ) -> Result<(), Error> {
        check_key("the name of a pubsub node", &[service, node])?;
        let mut pooled = self.begin().await?;
        let result = create_bounded(&mut pooled, service, node, config, nodes_max, now).await;
        pooled.end(result).await
    }

    async fn pubsub_start(&self, start: PubsubStart) -> Result<Option<PubsubNode>, Error> {
        self.start_node(&start).await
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
        let mut pooled = self.begin().await?;
        let result = create_for(&mut pooled, service, node, config, owner, nodes_max, now).await;
        pooled.end(result).await
    }

    async fn pubsub_node(&self, service: &str, name: &str) -> Result<Option<PubsubNode>, Error> {
        let sql = format!("SELECT {NODE} FROM pubsub_node n WHERE service = $1 AND node = $2");
        let statement = sqlx::query(AssertSqlSafe(sql)).bind(service).bind(name);
        let row = self.optional(statement).await?;
        row.map(|row| node(&row, 0)).transpose()
    }

    async fn pubsub_nodes(
        &self,
        service: &str,
        after: Option<&str>,
        limit: u32,
    ) -> Result<Vec<PubsubNode>, Error> {
        let sql = format!(
            "SELECT {NODE} FROM pubsub_node n WHERE service = $1 AND node > $2 ORDER BY node LIMIT $3"
        );
        let statement = sqlx::query(AssertSqlSafe(sql)).bind(service);
        let statement = statement.bind(after.unwrap_or_default());
        let rows = self.all(statement.bind(i64::from(limit))).await?;
        rows.iter().map(|row| node(row, 0)).collect()
    }

    async fn pubsub_name(&self, service: &str, node: i64) -> Result<Option<String>, Error> {
        let sql = "SELECT node FROM pubsub_node WHERE id = $1 AND service = $2";
        scalar(
            self.optional(sqlx::query(sql).bind(node).bind(service))
                .await?,
        )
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
        let mut pooled = self.begin().await?;
        let result = configure(
            &mut pooled,
            service,
            node,
            config,
            version,
            retention,
            extra,
        )
        .await;
        pooled.end(result).await
    }

    async fn pubsub_delete(
        &self,
        service: &str,
        node: i64,
        notification: Option<&[u8]>,
        _cause: Cause,
    ) -> Result<bool, Error> {
        let mut pooled = self.begin().await?;
        let result = delete(&mut pooled, service, node, notification).await;
        pooled.end(result).await
    }

    async fn pubsub_publish(
        &self,
        service: &str,
        node: i64,
        item: &PubsubItem,
        conditions: PublishConditions,
        events: Option<&PubsubNotifications>,
    ) -> Result<Option<PublishOutcome>, Error> {
        check_key("the id of a pubsub item", &[&item.id])?;
        let publication = publication(service, node, item, conditions);
        let Some(events) = events else {
            return publish_outcome(self.write(publication).await?.pop());
        };

        let mut pooled = self.begin().await?;
        // The node has no queued notifications up to the number `floor`, so the check of its queue's limit starts there.
        let floor = self.pubsub_floors.current().of(node);
        let result = publish_and_enqueue(&mut pooled, publication, node, events, floor).await;
        pooled.end(result).await
    }

    async fn pubsub_notify(&self, service: &str, node: i64, event: &[u8]) -> Result<bool, Error> {
        let mut pooled = self.begin().await?;
        let floor = self.pubsub_floors.current().of(node);
        let result = match lock_node(&mut pooled, service, node).await {
            Ok(true) => enqueue(&mut pooled, node, floor, event)
                .await
                .map(|()| true),
            other => other,
        };
        pooled.end(result).await
    }

    async fn pubsub_bytes(&self, service: &str) -> Result<u64, Error> {
        stored_bytes(&mut self.login.acquire().await?, service).await
    }

    async fn pubsub_expiring(&self, after: i64, limit: u32) -> Result<Vec<i64>, Error> {
        let sql = "SELECT node FROM pubsub_expiry WHERE node > $1 ORDER BY node LIMIT $2";
        let statement = sqlx::query(sql).bind(after).bind(i64::from(limit));
        let rows = self.all(statement).await?;
        rows.iter().map(|row| get(row, 0)).collect()
    }

    async fn pubsub_expire(
        &self,
        node: i64,
        limit: u32,
        now: Timestamp,
        _cause: Cause,
    ) -> Result<u64, Error> {
        let mut pooled = self.begin_upkeep().await?;
        let result = expire(&mut pooled, node, limit, now).await;
        pooled.end(result).await
    }

    async fn pubsub_items(
        &self,
        service: &str,
        node: &str,
        limit: u32,
    ) -> Result<Vec<PubsubItem>, Error> {
        let sql = "SELECT i.id, i.publisher, i.payload, i.at FROM pubsub_item i JOIN pubsub_node n ON n.id = i.node
                   WHERE n.service = $1 AND n.node = $2 ORDER BY i.seq DESC LIMIT $3";
        let rows = self
            .all(
                sqlx::query(sql)
                    .bind(service)
                    .bind(node)
                    .bind(i64::from(limit)),
            )
            .await?;
        rows.iter().rev().map(|row| item_at(row, 0)).collect()
    }

    async fn pubsub_item_heads(
        &self,
        service: &str,
        node: &str,
        limit: u32,
    ) -> Result<Vec<PubsubItemHead>, Error> {
        // The length of a payload is known without reading it.
        let sql = "SELECT i.id, octet_length(i.payload)::bigint, i.at
                   FROM pubsub_item i JOIN pubsub_node n ON n.id = i.node
                   WHERE n.service = $1 AND n.node = $2 ORDER BY i.seq DESC LIMIT $3";
        let statement = sqlx::query(sql).bind(service).bind(node);
        let rows = self.all(statement.bind(i64::from(limit))).await?;
        let head = |row| {
            Ok(PubsubItemHead {
                id: get(row, 0)?,
                bytes: get::<i64>(row, 1)?.unsigned_abs(),
                at: Timestamp(get(row, 2)?),
            })
        };
        rows.iter().rev().map(head).collect()
    }

    async fn pubsub_item_count(&self, node: i64) -> Result<u64, Error> {
        let sql = "SELECT count(*) FROM pubsub_item WHERE node = $1";
        let row = self.optional(sqlx::query(sql).bind(node)).await?;
        let count: Option<i64> = row.as_ref().map(|row| get(row, 0)).transpose()?;
        Ok(count.map_or(0, i64::unsigned_abs))
    }

    async fn pubsub_has_items_of_others(&self, node: i64, account: &str) -> Result<bool, Error> {
        let sql = "SELECT 1 FROM pubsub_item WHERE node = $1 AND split_part(publisher, '/', 1) <> $2 LIMIT 1";
        let found = self.optional(sqlx::query(sql).bind(node).bind(account));
        Ok(found.await?.is_some())
    }

    async fn pubsub_items_by_id(
        &self,
        service: &str,
        node: &str,
        ids: &[String],
    ) -> Result<Vec<PubsubItem>, Error> {
        let sql = "SELECT i.id, i.publisher, i.payload, i.at FROM unnest($3::text[]) WITH ORDINALITY w (id, place)
                   JOIN pubsub_node n ON n.service = $1 AND n.node = $2
                   JOIN pubsub_item i ON i.node = n.id AND i.id = w.id ORDER BY w.place";
        let rows = self
            .all(sqlx::query(sql).bind(service).bind(node).bind(ids))
            .await?;
        rows.iter().map(|row| item_at(row, 0)).collect()
    }

    async fn pubsub_last_items(
        &self,
        service: &str,
        nodes: &[String],
    ) -> Result<Vec<(String, PubsubItem)>, Error> {
        let sql = "SELECT n.node, i.id, i.publisher, i.payload, i.at
                   FROM unnest($2::text[]) WITH ORDINALITY w (node, place)
                   JOIN pubsub_node n ON n.service = $1 AND n.node = w.node
                   JOIN LATERAL (SELECT * FROM pubsub_item WHERE node = n.id ORDER BY seq DESC LIMIT 1) i ON true
                   ORDER BY w.place";
        let rows = self.all(sqlx::query(sql).bind(service).bind(nodes)).await?;
        rows.iter()
            .map(|row| Ok((get(row, 0)?, item_at(row, 1)?)))
            .collect()
    }

    async fn pubsub_retract(
        &self,
        service: &str,
        node: i64,
        ids: &[String],
        notification: Option<&[u8]>,
    ) -> Result<Vec<String>, Error> {
        let mut pooled = self.begin().await?;
        let result = retract(&mut pooled, service, node, ids, notification).await;
        pooled.end(result).await
    }

    async fn pubsub_purge(
        &self,
        service: &str,
        node: i64,
        notification: Option<&[u8]>,
        _cause: Cause,
    ) -> Result<u64, Error> {
        let mut pooled = self.begin().await?;
        let result = purge(&mut pooled, service, node, notification).await;
        pooled.end(result).await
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
        let mut pooled = self.begin().await?;
        let result = subscribe(&mut pooled, service, node, subscription, subscriptions_max).await;
        pooled.end(result).await
    }

    async fn pubsub_resubscribe(
        &self,
        service: &str,
        node: i64,
        subscription: &PubsubRelation,
        state: &str,
    ) -> Result<bool, Error> {
        let mut pooled = self.begin().await?;
        let result = resubscribe(&mut pooled, service, node, subscription, state).await;
        pooled.end(result).await
    }

    async fn pubsub_end_subscriptions(&self, now: Timestamp, limit: u32) -> Result<u64, Error> {
        // PostgreSQL rechecks only the outer condition for a concurrently updated row.
        let sql = "DELETE FROM pubsub_subscription WHERE (node, jid, subid) IN
                   (SELECT node, jid, subid FROM pubsub_subscription WHERE ends_at <= $1 LIMIT $2)
                   AND ends_at <= $1";
        let mut pooled = self.begin_upkeep().await?;
        let statement = sqlx::query(sql).bind(now.0).bind(i64::from(limit));
        let result = pooled.execute(statement).await;
        pooled.end(result).await
    }

    async fn pubsub_unsubscribe(
        &self,
        service: &str,
        node: i64,
        jid: &str,
        subid: Option<&str>,
    ) -> Result<bool, Error> {
        let sql = "DELETE FROM pubsub_subscription WHERE jid = $3 AND ($4::text IS NULL OR subid = $4) AND node =
                   (SELECT id FROM pubsub_node WHERE service = $1 AND id = $2) RETURNING 1";
        let statement = sqlx::query(sql)
            .bind(service)
            .bind(node)
            .bind(jid)
            .bind(subid);
        Ok(!self.write(statement).await?.is_empty())
    }

    async fn pubsub_subscriptions(
        &self,
        service: &str,
        node: Option<&str>,
        jid: Option<&str>,
    ) -> Result<Vec<PubsubRelation>, Error> {
        let statement = sqlx::query(subscriptions(&jid_condition("s.jid", jid))).bind(service);
        let rows = self
            .all_to_completion(statement.bind(node).bind(jid))
            .await?;
        rows.iter().map(relation).collect()
    }

    async fn pubsub_subscriptions_of(
        &self,
        service: &str,
        node: Option<&str>,
        bare: &str,
    ) -> Result<Vec<PubsubRelation>, Error> {
        // The range matches all full JIDs of the account, because '0' follows '/' in ASCII.
        let of_account = "s.jid = $3 OR (s.jid > $3 || '/' AND s.jid < $3 || '0')";
        let statement = sqlx::query(subscriptions(of_account)).bind(service);
        let rows = self
            .all_to_completion(statement.bind(node).bind(bare))
            .await?;
        rows.iter().map(relation).collect()
    }

    async fn pubsub_affiliate(
        &self,
        service: &str,
        node: i64,
        affiliations: &[PubsubRelation],
    ) -> Result<(), Error> {
        let mut pooled = self.begin().await?;
        let result = affiliate(&mut pooled, service, node, affiliations).await;
        pooled.end(result).await
    }

    async fn pubsub_forget(&self, account: &str) -> Result<(), Error> {
        // Deletes the address's affiliations, subscriptions and records of created nodes, unless an account has this address.
        let statement = sqlx::query("SELECT 1 FROM pubsub_forget($1)").bind(account);
        self.write(statement).await.map(drop)
    }

    async fn pubsub_affiliations(
        &self,
        service: &str,
        node: Option<&str>,
        jid: Option<&str>,
    ) -> Result<Vec<PubsubRelation>, Error> {
        let sql = format!(
            "SELECT n.node, a.jid, '', a.state, a.options, NULL::bigint
             FROM pubsub_node n JOIN pubsub_affiliation a ON a.node = n.id
             WHERE n.service = $1 AND ($2::text IS NULL OR n.node = $2) AND {} ORDER BY n.node, a.jid",
            jid_condition("a.jid", jid)
        );
        let statement = sqlx::query(AssertSqlSafe(sql)).bind(service);
        let rows = self.all(statement.bind(node).bind(jid)).await?;
        rows.iter().map(relation).collect()
    }
}
