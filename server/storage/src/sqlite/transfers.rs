//! Usage records and quotas of the SOCKS5 proxy on SQLite.

use async_trait::async_trait;
use rusqlite::{Connection, params};

use super::{Sqlite, all, execute, hooks, optional};
use crate::transfers::{
    ADD_USAGE, OwnTerms, READ_OWN_TERMS, READ_RECORD, READ_RESERVED, READ_USAGE, SPEND_CREDIT,
    Stored, StoredRecord, WRITE_RECORD,
};
use crate::{Allowance, Error, HookEvent, Reservation, Transfer, Transfers};

fn read(connection: &Connection, new: &Transfer) -> Result<Stored, Error> {
    let record = optional(connection, READ_RECORD, params![new.id], |row| {
        Ok(StoredRecord {
            charged: row.get(0)?,
            relayed: row.get(1)?,
            has_ended: row.get(2)?,
        })
    })?;
    let names = params![new.month, new.account, new.host];
    let usage = all(connection, READ_USAGE, names, |row| {
        Ok((row.get(0)?, row.get(1)?, row.get(2)?))
    })?;

    let name = [new.host.as_str(), new.localpart()];
    let own = optional(connection, READ_OWN_TERMS, name, |row| {
        Ok(OwnTerms {
            account: row.get(0)?,
            quota: row.get(1)?,
            credit: row.get(2)?,
        })
    })?;
    let reserved = match own {
        Some(_) => all(connection, READ_RESERVED, params![new.account], |row| {
            Ok((row.get(0)?, row.get(1)?))
        })?,
        None => Vec::new(),
    };
    Ok(Stored {
        record,
        usage,
        own,
        reserved,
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
            let stored = read(connection, &new)?;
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
            for (name, host, bytes) in new.counters(&charge) {
                let values = params![new.month, name, host, bytes, charge.added_transfers];
                execute(connection, ADD_USAGE, values)?;
            }
            if let Some(own) = &stored.own
                && charge.from_credit > 0
            {
                execute(connection, SPEND_CREDIT, [charge.from_credit, own.account])?;
            }
            hooks::insert(connection, &events)?;
            Ok(Allowance::UpTo(charge.total as u64))
        })
        .await
    }
}
