//! XEP-0357 on SQLite: push registrations and markers.

use async_trait::async_trait;
use rusqlite::{Connection, params};

use super::{Sqlite, all, execute};
use crate::{AccountId, Error, MarkerKey, Push, PushDue, PushRegistration, Timestamp};

/// Writes markers in the caller's open transaction. A marker replaces only an older one.
pub(super) fn mark(connection: &Connection, markers: &[PushDue]) -> Result<(), Error> {
    let sql = "INSERT INTO push_due (account, device, at, summary) VALUES (?1, ?2, ?3, ?4)
               ON CONFLICT (account, device) DO UPDATE SET at = excluded.at, summary = excluded.summary
               WHERE push_due.at < excluded.at";
    for due in markers {
        let values = params![due.account.0, due.key.0, due.at.0, due.summary];
        execute(connection, sql, values)?;
    }
    Ok(())
}

#[async_trait]
impl Push for Sqlite {
    async fn push_register(
        &self,
        account: AccountId,
        registration: &PushRegistration,
        max: u32,
    ) -> Result<(), Error> {
        let new = registration.clone();
        self.write(move |connection| {
            let sql = "INSERT OR REPLACE INTO push_registration (account, device, resource, request, enabled_at, refusals)
                       SELECT id, ?2, ?3, ?4, ?5, ?6 FROM account WHERE id = ?1";
            let values = params![account.0, new.device, new.resource, new.request, new.enabled_at.0, new.refusals];
            execute(connection, sql, values)?;
            // Keep `max` devices: this one, then those with the fewest refused notifications, then the newest.
            let sql = "DELETE FROM push_registration WHERE account = ?1 AND device IN
                       (SELECT device FROM push_registration WHERE account = ?1
                        ORDER BY device <> ?2, refusals, enabled_at DESC LIMIT -1 OFFSET ?3)";
            execute(connection, sql, params![account.0, new.device, max]).map(drop)
        })
        .await
    }

    async fn push_registrations(&self, account: AccountId) -> Result<Vec<PushRegistration>, Error> {
        let sql = "SELECT device, resource, request, enabled_at, refusals FROM push_registration
                   WHERE account = ?1 ORDER BY enabled_at, device";
        self.read(move |connection| {
            all(connection, sql, [account.0], |row| {
                Ok(PushRegistration {
                    device: row.get(0)?,
                    resource: row.get(1)?,
                    request: row.get(2)?,
                    enabled_at: Timestamp(row.get(3)?),
                    refusals: row.get(4)?,
                })
            })
        })
        .await
    }

    async fn push_accounts(
        &self,
        after: AccountId,
        limit: u32,
    ) -> Result<Vec<(AccountId, String)>, Error> {
        let sql = "SELECT id, localpart || '@' || host FROM account WHERE id IN
                   (SELECT DISTINCT r.account FROM push_registration r WHERE r.account > ?1 ORDER BY r.account LIMIT ?2)
                   ORDER BY id";
        self.read(move |connection| {
            all(connection, sql, params![after.0, limit], |row| {
                Ok((AccountId(row.get(0)?), row.get(1)?))
            })
        })
        .await
    }

    async fn push_owners(
        &self,
        host: &str,
        device: i64,
        limit: u32,
    ) -> Result<Vec<(AccountId, String)>, Error> {
        let sql = "SELECT a.id, a.localpart || '@' || a.host FROM push_registration r CROSS JOIN account a
                   WHERE r.device = ?2 AND a.id = r.account AND a.host = ?1 LIMIT ?3";
        let host = host.to_owned();
        self.read(move |connection| {
            all(connection, sql, params![host, device, limit], |row| {
                Ok((AccountId(row.get(0)?), row.get(1)?))
            })
        })
        .await
    }

    async fn push_unregister(&self, account: AccountId, devices: &[i64]) -> Result<(), Error> {
        let devices = devices.to_vec();
        let sql = "DELETE FROM push_registration WHERE account = ?1 AND device = ?2";
        self.write(move |connection| {
            for device in &devices {
                execute(connection, sql, [account.0, *device])?;
            }
            Ok(())
        })
        .await
    }

    async fn push_set_refusals(
        &self,
        account: AccountId,
        device: i64,
        refusals: u32,
    ) -> Result<(), Error> {
        let sql = "UPDATE push_registration SET refusals = ?3 WHERE account = ?1 AND device = ?2";
        self.write(move |c| execute(c, sql, params![account.0, device, refusals]).map(drop))
            .await
    }

    async fn push_due_set(&self, markers: &[PushDue]) -> Result<(), Error> {
        let markers = markers.to_vec();
        self.write(move |connection| mark(connection, &markers))
            .await
    }

    async fn push_due_clear(
        &self,
        markers: &[(AccountId, MarkerKey, Timestamp)],
    ) -> Result<(), Error> {
        let markers = markers.to_vec();
        let sql = "DELETE FROM push_due WHERE account = ?1 AND device = ?2 AND at <= ?3";
        self.write(move |connection| {
            for (account, key, at) in &markers {
                execute(connection, sql, [account.0, key.0, at.0])?;
            }
            Ok(())
        })
        .await
    }

    async fn push_due_list(
        &self,
        after: Option<&PushDue>,
        limit: u32,
    ) -> Result<Vec<(PushDue, Option<String>)>, Error> {
        let (account, key) = PushDue::page_start(after);
        let sql = "SELECT d.account, d.device, d.at, d.summary, a.localpart || '@' || a.host
                   FROM push_due d LEFT JOIN account a ON a.id = d.account
                   WHERE (d.account, d.device) > (?1, ?2) ORDER BY d.account, d.device LIMIT ?3";
        self.read(move |connection| {
            all(connection, sql, params![account, key, limit], |row| {
                let due = PushDue {
                    account: AccountId(row.get(0)?),
                    key: MarkerKey(row.get(1)?),
                    at: Timestamp(row.get(2)?),
                    summary: row.get(3)?,
                };
                Ok((due, row.get(4)?))
            })
        })
        .await
    }
}
