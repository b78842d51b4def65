//! Usage records and quotas of the SOCKS5 proxy on PostgreSQL.

use async_trait::async_trait;
use sqlx::AssertSqlSafe;
use sqlx::postgres::PgRow;

use super::pool::Lease;
use super::{Postgres, get, hooks};
use crate::transfers::{ADD_USAGE, READ_RECORD, READ_USAGE, STALE, SWEEP, Stored, WRITE_RECORD};
use crate::{
    Allowance, Error, HookEvent, Reservation, Timestamp, Transfer, TransferFilter, Transfers,
};

fn read(row: &PgRow) -> Result<Transfer, Error> {
    Ok(Transfer {
        id: get(row, 0)?,
        host: get(row, 1)?,
        account: get(row, 2)?,
        peer: get(row, 3)?,
        month: get(row, 4)?,
        started_at: Timestamp(get(row, 5)?),
        updated_at: Timestamp(get(row, 6)?),
        bytes: get::<i64>(row, 7)? as u64,
        outcome: get(row, 8)?,
    })
}

async fn store(
    lease: &mut Lease,
    new: &Transfer,
    reservation: Reservation,
    events: &[HookEvent],
) -> Result<Allowance, Error> {
    // One global lock is enough, because all transfers update the server's counter anyway.
    let lock = "SELECT pg_advisory_xact_lock(hashtextextended('transfer_usage', 2))";
    lease.execute(sqlx::query(lock)).await?;
    let mut stored = Stored {
        record: None,
        usage: Vec::new(),
    };
    if let Some(row) = lease
        .optional(sqlx::query(READ_RECORD).bind(&new.id))
        .await?
    {
        stored.record = Some((get(&row, 0)?, get(&row, 1)?));
    }
    let statement = sqlx::query(READ_USAGE).bind(new.month).bind(&new.account);
    for row in lease.all(statement.bind(&new.host)).await? {
        let counter = (get(&row, 0)?, get(&row, 1)?, get(&row, 2)?);
        stored.usage.push(counter);
    }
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
    lease.execute(statement).await?;
    for (name, host) in new.counters() {
        let statement = sqlx::query(ADD_USAGE).bind(new.month).bind(name).bind(host);
        let statement = statement.bind(charge.more.0).bind(charge.more.1);
        lease.execute(statement).await?;
    }
    hooks::insert(lease, events).await?;
    Ok(Allowance::UpTo(charge.total as u64))
}

async fn sweep(lease: &mut Lease, before: Timestamp, month: i64, limit: i64) -> Result<u64, Error> {
    let records = sqlx::query(SWEEP[0]).bind(before.0).bind(limit);
    let counters = sqlx::query(SWEEP[1]).bind(month).bind(limit);
    let records = lease.execute(records).await?;
    Ok(records + lease.execute(counters).await?)
}

#[async_trait]
impl Transfers for Postgres {
    async fn transfer_store(
        &self,
        transfer: &Transfer,
        reservation: Reservation,
        events: &[HookEvent],
    ) -> Result<Allowance, Error> {
        let mut lease = self.begin().await?;
        let result = store(&mut lease, transfer, reservation, events).await;
        lease.end(result).await
    }

    async fn transfer_list(
        &self,
        filter: &TransferFilter,
        after: Option<(Timestamp, &str)>,
        limit: u32,
    ) -> Result<Vec<Transfer>, Error> {
        let (at, id) = after.unwrap_or((Timestamp(i64::MAX), ""));
        let statement = sqlx::query(AssertSqlSafe(filter.query()))
            .bind(&filter.host)
            .bind(&filter.account)
            .bind(filter.month)
            .bind(at.0)
            .bind(id)
            .bind(i64::from(limit));
        self.all(statement).await?.iter().map(read).collect()
    }

    async fn transfer_stale(&self, before: Timestamp, limit: u32) -> Result<Vec<Transfer>, Error> {
        let statement = sqlx::query(STALE).bind(before.0).bind(i64::from(limit));
        self.all(statement).await?.iter().map(read).collect()
    }

    async fn transfer_sweep(
        &self,
        before: Timestamp,
        month: i64,
        limit: u32,
    ) -> Result<u64, Error> {
        let mut lease = self.begin_upkeep().await?;
        let result = sweep(&mut lease, before, month, limit.into()).await;
        lease.end(result).await
    }
}
