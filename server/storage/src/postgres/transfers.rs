//! Usage records and quotas of the SOCKS5 proxy on PostgreSQL.

use async_trait::async_trait;

use super::pool::PooledConnection;
use super::{Postgres, fence, get, hooks};
use crate::transfers::{
    ADD_USAGE, OwnTerms, READ_OWN_TERMS, READ_RECORD, READ_RESERVED, READ_USAGE, SPEND_CREDIT,
    Stored, StoredRecord, WRITE_RECORD, id_prefix,
};
use crate::{Allowance, Error, HookEvent, Reservation, Transfer, Transfers};

async fn read(pooled: &mut PooledConnection, new: &Transfer) -> Result<Stored, Error> {
    let mut stored = Stored::default();
    let statement = sqlx::query(READ_RECORD).bind(&new.id);
    if let Some(row) = pooled.optional(statement).await? {
        stored.record = Some(StoredRecord {
            charged: get(&row, 0)?,
            relayed: get(&row, 1)?,
            has_ended: get(&row, 2)?,
        });
    }
    let statement = sqlx::query(READ_USAGE).bind(new.month).bind(&new.account);
    for row in pooled.all(statement.bind(&new.host)).await? {
        let counter = (get(&row, 0)?, get(&row, 1)?, get(&row, 2)?);
        stored.usage.push(counter);
    }

    let statement = sqlx::query(READ_OWN_TERMS).bind(&new.host);
    let Some(row) = pooled.optional(statement.bind(new.localpart())).await? else {
        return Ok(stored);
    };
    stored.own = Some(OwnTerms {
        account: get(&row, 0)?,
        quota: get(&row, 1)?,
        credit: get(&row, 2)?,
    });
    let statement = sqlx::query(READ_RESERVED).bind(&new.account);
    for row in pooled.all(statement).await? {
        stored.reserved.push((get(&row, 0)?, get(&row, 1)?));
    }
    Ok(stored)
}

async fn store(
    pooled: &mut PooledConnection,
    new: &Transfer,
    reservation: Reservation,
    events: &[HookEvent],
) -> Result<Allowance, Error> {
    // One global lock is enough, because all transfers update the server's counter anyway.
    let lock = "SELECT pg_advisory_xact_lock(hashtextextended('transfer_usage', 2))";
    pooled.execute(sqlx::query(lock)).await?;
    let stored = read(pooled, new).await?;
    let charge = match new.charge(reservation, &stored) {
        Ok(charge) => charge,
        Err(refusal) => return Ok(refusal),
    };
    let statement = sqlx::query(WRITE_RECORD)
        .bind(&new.id)
        .bind(&new.host)
        .bind(&new.account)
        .bind(&new.peer)
        .bind(new.month)
        .bind(new.started_at.0)
        .bind(new.updated_at.0)
        .bind(new.bytes as i64)
        .bind(&new.outcome)
        .bind(charge.total);
    pooled.execute(statement).await?;
    for (name, host, bytes) in new.counters(&charge) {
        let statement = sqlx::query(ADD_USAGE).bind(new.month).bind(name).bind(host);
        let statement = statement.bind(bytes).bind(charge.added_transfers);
        pooled.execute(statement).await?;
    }
    if let Some(own) = &stored.own
        && charge.from_credit > 0
    {
        let statement = sqlx::query(SPEND_CREDIT).bind(charge.from_credit);
        pooled.execute(statement.bind(own.account)).await?;
    }
    hooks::insert(pooled, events).await?;
    Ok(Allowance::UpTo(charge.total as u64))
}

#[async_trait]
impl Transfers for Postgres {
    fn transfer_id(&self, random: u128) -> String {
        let Some(run) = self.config.run else {
            return format!("{random:032x}");
        };
        let prefix = id_prefix(run.cluster.to_vec(), fence::number(run));
        format!("{prefix}{:016x}", random as u64)
    }

    async fn transfer_store(
        &self,
        transfer: &Transfer,
        reservation: Reservation,
        events: &[HookEvent],
    ) -> Result<Allowance, Error> {
        let mut pooled = self.begin().await?;
        let result = store(&mut pooled, transfer, reservation, events).await;
        pooled.end(result).await
    }
}
