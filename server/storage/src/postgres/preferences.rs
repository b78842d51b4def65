//! User preferences on PostgreSQL.

use async_trait::async_trait;

use super::pool::PooledConnection;
use super::{Postgres, get};
use crate::codec::{add_sorted, decode_strings, encode_strings};
use crate::tables::check_key;
use crate::{AccountId, BlockList, Error, Preferences};

/// Locks the account and reads its block list.
async fn block_list(
    pooled: &mut PooledConnection,
    account: AccountId,
) -> Result<Option<BlockList>, Error> {
    let sql = "SELECT blocked_version, blocked FROM account WHERE id = $1 FOR UPDATE";
    let row = pooled.optional(sqlx::query(sql).bind(account.0)).await?;
    row.map(|row| {
        Ok(BlockList {
            version: get(&row, 0)?,
            jids: decode_strings(get(&row, 1)?)?,
        })
    })
    .transpose()
}

async fn set_block_list(
    pooled: &mut PooledConnection,
    account: AccountId,
    list: &mut BlockList,
) -> Result<(), Error> {
    list.version += 1;
    let sql = "UPDATE account SET blocked_version = $2, blocked = $3 WHERE id = $1";
    let statement = sqlx::query(sql)
        .bind(account.0)
        .bind(list.version)
        .bind(encode_strings(&list.jids));
    pooled.execute(statement).await.map(drop)
}

async fn block(
    pooled: &mut PooledConnection,
    account: AccountId,
    jids: &[String],
    blocked_max: u32,
) -> Result<BlockList, Error> {
    let mut list = block_list(pooled, account)
        .await?
        .ok_or(Error::Conflict("the account no longer exists"))?;
    if add_sorted(&mut list.jids, jids) {
        if list.jids.len() > blocked_max as usize {
            return Err(Error::Conflict("the block list is full"));
        }
        set_block_list(pooled, account, &mut list).await?;
    }
    Ok(list)
}

async fn unblock(
    pooled: &mut PooledConnection,
    account: AccountId,
    jids: Option<&[String]>,
) -> Result<BlockList, Error> {
    let Some(mut list) = block_list(pooled, account).await? else {
        return Ok(BlockList::default());
    };
    let before = list.jids.len();
    list.jids
        .retain(|jid| jids.is_some_and(|unblocked| !unblocked.contains(jid)));
    if list.jids.len() != before {
        set_block_list(pooled, account, &mut list).await?;
    }
    Ok(list)
}

#[async_trait]
impl Preferences for Postgres {
    async fn blocking_add(
        &self,
        account: AccountId,
        jids: &[String],
        blocked_max: u32,
    ) -> Result<BlockList, Error> {
        let mut pooled = self.begin().await?;
        let result = block(&mut pooled, account, jids, blocked_max).await;
        pooled.end(result).await
    }

    async fn blocking_remove(
        &self,
        account: AccountId,
        jids: Option<&[String]>,
    ) -> Result<BlockList, Error> {
        let mut pooled = self.begin().await?;
        let result = unblock(&mut pooled, account, jids).await;
        pooled.end(result).await
    }

    async fn private_set(
        &self,
        account: AccountId,
        namespace: &str,
        name: &str,
        xml: &str,
        bytes_max: u64,
    ) -> Result<(), Error> {
        check_key("the namespace and name of private XML", &[namespace, name])?;
        // `others` is the size of the account's other entries, and `earlier` that of the XML being replaced, or -1 if there is
        // none. XML that does not grow is accepted even above the limit.
        let sql = "INSERT INTO private_xml (account, namespace, name, xml) SELECT id, $2, $3, $4 FROM
                   (SELECT id FROM account WHERE id = $1 FOR UPDATE) a,
                   (SELECT coalesce(sum(octet_length(namespace) + octet_length(name) + octet_length(xml))
                        FILTER (WHERE NOT (namespace = $2 AND name = $3)), 0) others,
                    coalesce(sum(octet_length(xml)) FILTER (WHERE namespace = $2 AND name = $3), -1) earlier
                    FROM private_xml WHERE account = $1) stored WHERE octet_length($4) <= stored.earlier OR
                   stored.others + octet_length($2) + octet_length($3) + octet_length($4) <= $5
                   ON CONFLICT (account, namespace, name) DO UPDATE SET xml = excluded.xml RETURNING 1";
        let statement = sqlx::query(sql)
            .bind(account.0)
            .bind(namespace)
            .bind(name)
            .bind(xml)
            .bind(i64::try_from(bytes_max).unwrap_or(i64::MAX));
        if self.write(statement).await?.is_empty() {
            Err(Error::Full("private XML, or the account no longer exists"))
        } else {
            Ok(())
        }
    }
}
