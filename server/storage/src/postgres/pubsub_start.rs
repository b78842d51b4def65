//! Creates a pubsub node with its first item in one statement. Each new account does that for several nodes.

use sqlx::AssertSqlSafe;

use super::pubsub::node;
use super::{Postgres, ids};
use crate::tables::check_key;
use crate::{Error, PubsubNode, PubsubStart};

impl Postgres {
    pub(super) async fn start_node(
        &self,
        start: &PubsubStart,
    ) -> Result<Option<PubsubNode>, Error> {
        let item = &start.item;
        check_key("the name of a pubsub node", &[&start.service, &start.node])?;
        check_key("the id of a pubsub item", &[&item.id])?;

        // The size of a busy node is partly in `pubsub_counter`, so a service that has one takes the general path.
        let sql = format!(
            "WITH n AS (INSERT INTO pubsub_node (id, service, node, config, created_at, item_seq)
                 SELECT {}, $1, $2, $3, $4, 1 FROM
                 (SELECT coalesce(sum(bytes), 0) AS bytes, coalesce(max(item_seq), 0) AS seq FROM pubsub_node WHERE service = $1) s
                 WHERE s.seq <= 100 AND s.bytes + octet_length($7::bytea) <= $9 AND pubsub_locked_count($1) < $8
                 ON CONFLICT DO NOTHING RETURNING id, node, config, version, created_at),
             i AS (INSERT INTO pubsub_item (node, id, seq, publisher, payload, at) SELECT id, $5, 1, $6, $7, $4 FROM n)
             SELECT n.*, 0::bigint, NULL::bigint FROM n",
            ids::next("pubsub_node")
        );
        let statement = sqlx::query(AssertSqlSafe(sql))
            .bind(&start.service)
            .bind(&start.node)
            .bind(&start.config)
            .bind(item.at.0)
            .bind(&item.id)
            .bind(&item.publisher)
            .bind(&item.payload[..])
            .bind(i64::from(start.nodes_max))
            .bind(i64::try_from(start.bytes_max).unwrap_or(i64::MAX));
        let rows = self.write(statement).await?;
        rows.first().map(|row| node(row, 0)).transpose()
    }
}
