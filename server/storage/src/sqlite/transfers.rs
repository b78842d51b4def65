//! Usage records and quotas of the SOCKS5 proxy on SQLite.

use async_trait::async_trait;
use rusqlite::params;

use super::{Sqlite, all, execute, hooks, optional};
use crate::transfers::{ADD_USAGE, READ_RECORD, READ_USAGE, Stored, WRITE_RECORD};
use crate::{Allowance, Error, HookEvent, Reservation, Transfer, Transfers};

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
                let values = params![
                    new.month,
                    name,
                    host,
                    charge.added_bytes,
                    charge.added_transfers
                ];
                execute(connection, ADD_USAGE, values)?;
            }
            hooks::insert(connection, &events)?;
            Ok(Allowance::UpTo(charge.total as u64))
        })
        .await
    }
}
