//! Usage records and quotas of the SOCKS5 proxy on SQLite.

use async_trait::async_trait;
use rusqlite::{Row, params};

use super::{Sqlite, all, execute, hooks, optional};
use crate::transfers::{ADD_USAGE, READ_RECORD, READ_USAGE, STALE, SWEEP, Stored, WRITE_RECORD};
use crate::{
    Allowance, Error, HookEvent, Reservation, Timestamp, Transfer, TransferFilter, Transfers,
};

fn read(row: &Row<'_>) -> rusqlite::Result<Transfer> {
    Ok(Transfer {
        id: row.get(0)?,
        host: row.get(1)?,
        account: row.get(2)?,
        peer: row.get(3)?,
        month: row.get(4)?,
        started_at: Timestamp(row.get(5)?),
        updated_at: Timestamp(row.get(6)?),
        bytes: row.get::<_, i64>(7)? as u64,
        outcome: row.get(8)?,
    })
}

#[async_trait]
impl Transfers for Sqlite {
    async fn transfer_store(
        &self,
        transfer: &Transfer,
        reservation: Reservation,
        events: &[HookEvent],
    ) -> Result<Allowance, Error> {
        let (new, events) = (transfer.clone(), events.to_vec());
        self.write(move |connection| {
            let names = params![new.month, new.account, new.host];
            let stored = Stored {
                record: optional(connection, READ_RECORD, params![new.id], |row| {
                    Ok((row.get(0)?, row.get(1)?))
                })?,
                usage: all(connection, READ_USAGE, names, |row| {
                    Ok((row.get(0)?, row.get(1)?, row.get(2)?))
                })?,
            };
            let charge = match new.charge(reservation, &stored) {
                Ok(charge) => charge,
                Err(refusal) => return Ok(refusal),
            };
            let values = params![
                new.id,
                new.host,
                new.account,
                new.peer,
                new.month,
                new.started_at.0,
                new.updated_at.0,
                new.bytes as i64,
                new.outcome,
                charge.total
            ];
            execute(connection, WRITE_RECORD, values)?;
            for (name, host) in new.counters() {
                let values = params![new.month, name, host, charge.more.0, charge.more.1];
                execute(connection, ADD_USAGE, values)?;
            }
            hooks::insert(connection, &events)?;
            Ok(Allowance::UpTo(charge.total as u64))
        })
        .await
    }

    async fn transfer_list(
        &self,
        filter: &TransferFilter,
        after: Option<(Timestamp, &str)>,
        limit: u32,
    ) -> Result<Vec<Transfer>, Error> {
        let (at, id) = after.unwrap_or((Timestamp(i64::MAX), ""));
        let (filter, id) = (filter.clone(), id.to_owned());
        self.read(move |connection| {
            let values = params![filter.host, filter.account, filter.month, at.0, id, limit];
            all(connection, &filter.query(), values, read)
        })
        .await
    }

    async fn transfer_stale(&self, before: Timestamp, limit: u32) -> Result<Vec<Transfer>, Error> {
        self.read(move |connection| all(connection, STALE, params![before.0, limit], read))
            .await
    }

    async fn transfer_sweep(
        &self,
        before: Timestamp,
        month: i64,
        limit: u32,
    ) -> Result<u64, Error> {
        self.write(move |connection| {
            let records = execute(connection, SWEEP[0], params![before.0, limit])?;
            let counters = execute(connection, SWEEP[1], params![month, limit])?;
            Ok((records + counters) as u64)
        })
        .await
    }
}
