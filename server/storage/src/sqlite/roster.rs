//! RFC 6121 §2: rosters and pending subscription requests on SQLite.

use async_trait::async_trait;
use rusqlite::{Connection, Row, params};

use super::sql::change;
use super::{Sqlite, all, blob, execute, optional};
use crate::codec::{decode_strings, decode_subscription, encode_strings, encode_subscription};
use crate::revocations::GroupChanges;
use crate::roster::{REMOVALS_MAX, changes_after, check_expectation, decode_shared, encode_shared};
use crate::sql::Dialect;
use crate::{
    AccountId, Error, Expect, PendingRequest, Roster, RosterChange, RosterItem, RosterSnapshot,
    Timestamp,
};

const COLUMNS: &str =
    "jid, name, contact_groups, subscription, ask, approved, hidden, version, shared";
const NOTE_REMOVAL: &str = "INSERT INTO roster_removed (account, jid, version) VALUES (?1, ?2, ?3)
    ON CONFLICT (account, jid) DO UPDATE SET version = excluded.version";

fn item(row: &Row<'_>) -> rusqlite::Result<Result<RosterItem, Error>> {
    let (groups, subscription) = (
        decode_strings(&row.get::<_, String>(2)?),
        decode_subscription(row.get(3)?),
    );
    let (jid, name) = (row.get(0)?, row.get(1)?);
    let (ask, approved, hidden, version) = (row.get(4)?, row.get(5)?, row.get(6)?, row.get(7)?);
    let shared = decode_shared(row.get::<_, Option<String>>(8)?.as_deref());
    Ok((|| {
        Ok(RosterItem {
            jid,
            name,
            groups: groups?,
            subscription: subscription?,
            ask,
            approved,
            hidden,
            version,
            shared: shared?,
        })
    })())
}

fn find(
    connection: &Connection,
    account: AccountId,
    jid: &str,
) -> Result<Option<RosterItem>, Error> {
    let sql = format!("SELECT {COLUMNS} FROM roster WHERE account = ?1 AND jid = ?2");
    optional(connection, &sql, params![account.0, jid], item)?.transpose()
}

/// The roster's current version, and its floor.
fn versions(connection: &Connection, account: AccountId) -> Result<(i64, i64), Error> {
    let sql = "SELECT roster_version, roster_floor FROM account WHERE id = ?1";
    Ok(optional(connection, sql, [account.0], |row| {
        Ok((row.get(0)?, row.get(1)?))
    })?
    .unwrap_or_default())
}

/// Advances the version to the current time in microseconds, or at least by one. A version that a restore has undone, or that an
/// earlier account of the same name had, is therefore not used again.
fn next_version(connection: &Connection, account: AccountId) -> Result<i64, Error> {
    let sql = "UPDATE account SET roster_version = max(roster_version + 1, CAST(unixepoch('subsec') * 1000000 AS INTEGER))
               WHERE id = ?1 RETURNING roster_version";
    optional(connection, sql, [account.0], |row| row.get(0))?
        .ok_or(Error::Conflict("the account no longer exists"))
}

#[async_trait]
impl Roster for Sqlite {
    async fn roster_items(&self, account: AccountId) -> Result<RosterSnapshot, Error> {
        self.read(move |connection| {
            let sql = format!("SELECT {COLUMNS} FROM roster WHERE account = ?1 ORDER BY jid");
            let items = all(connection, &sql, [account.0], item)?
                .into_iter()
                .collect::<Result<_, Error>>()?;
            Ok(RosterSnapshot {
                version: versions(connection, account)?.0,
                items,
            })
        })
        .await
    }

    async fn roster_item(
        &self,
        account: AccountId,
        jid: &str,
    ) -> Result<Option<RosterItem>, Error> {
        let jid = jid.to_owned();
        self.read(move |connection| find(connection, account, &jid))
            .await
    }

    async fn roster_changes(
        &self,
        account: AccountId,
        since: i64,
    ) -> Result<Option<Vec<RosterChange>>, Error> {
        self.read(move |connection| {
            let (version, floor) = versions(connection, account)?;
            if since < floor || since > version {
                return Ok(None);
            }
            // The change that made `since` is read too, because `changes_after` checks that this version really existed.
            let sql = format!("SELECT {COLUMNS} FROM roster WHERE account = ?1 AND version >= ?2");
            let set = all(connection, &sql, [account.0, since], item)?
                .into_iter()
                .collect::<Result<Vec<_>, Error>>()?;
            let sql =
                "SELECT jid, version FROM roster_removed WHERE account = ?1 AND version >= ?2";
            let removed = all(connection, sql, [account.0, since], |row| {
                Ok((row.get(0)?, row.get(1)?))
            })?;
            Ok(changes_after(since, [floor, version], set, removed))
        })
        .await
    }

    async fn roster_put(
        &self,
        account: AccountId,
        item: &RosterItem,
        expect: Expect,
        items_max: u32,
    ) -> Result<i64, Error> {
        let item = item.clone();
        self.write(move |connection| {
            let version = next_version(connection, account)?;
            let current = find(connection, account, &item.jid)?;
            check_expectation(expect, current.as_ref())?;
            if current.is_none() {
                let sql = "SELECT count(*) FROM roster WHERE account = ?1";
                let count: Option<u32> = optional(connection, sql, [account.0], |row| row.get(0))?;
                if count.unwrap_or(0) >= items_max {
                    return Err(Error::Conflict(crate::ROSTER_FULL));
                }
            }
            let was_removed = put(connection, account, &item, version)?;
            let mut changes = GroupChanges::default();
            changes.add(
                &current.unwrap_or_default().groups,
                &item.groups,
                was_removed,
            );
            record(connection, account, &changes)?;
            Ok(version)
        })
        .await
    }

    async fn roster_remove(&self, account: AccountId, jid: &str) -> Result<Option<i64>, Error> {
        let jid = jid.to_owned();
        self.write(move |connection| {
            let sql = "DELETE FROM roster WHERE account = ?1 AND jid = ?2";
            if execute(connection, sql, params![account.0, jid])? == 0 {
                return Ok(None);
            }
            let version = next_version(connection, account)?;
            execute(connection, NOTE_REMOVAL, params![account.0, jid, version])?;
            forget_removals(connection, account)?;
            Ok(Some(version))
        })
        .await
    }

    async fn roster_write(
        &self,
        account: AccountId,
        version: i64,
        items: &[RosterItem],
        remove: &[String],
    ) -> Result<i64, Error> {
        let (items, remove) = (items.to_vec(), remove.to_vec());
        self.write(move |connection| {
            if versions(connection, account)?.0 != version {
                return Err(Error::Conflict("the roster has changed"));
            }
            let first = next_version(connection, account)?;
            let mut changes = GroupChanges::default();
            for (item, version) in items.iter().zip(first..) {
                let before = find(connection, account, &item.jid)?.unwrap_or_default();
                let was_removed = put(connection, account, item, version)?;
                changes.add(&before.groups, &item.groups, was_removed);
            }
            record(connection, account, &changes)?;
            for (jid, version) in remove.iter().zip(first + items.len() as i64..) {
                let sql = "DELETE FROM roster WHERE account = ?1 AND jid = ?2";
                execute(connection, sql, params![account.0, jid])?;
                execute(connection, NOTE_REMOVAL, params![account.0, jid, version])?;
            }
            let last = first + (items.len() + remove.len()).saturating_sub(1) as i64;
            let sql = "UPDATE account SET roster_version = ?2 WHERE id = ?1";
            execute(connection, sql, [account.0, last])?;
            forget_removals(connection, account)?;
            Ok(first)
        })
        .await
    }

    async fn pending_put(
        &self,
        account: AccountId,
        request: &PendingRequest,
        pending_max: u32,
    ) -> Result<bool, Error> {
        let request = request.clone();
        self.write(move |connection| {
            let sql = "SELECT count(*) FROM pending_request WHERE account = ?1 AND sender <> ?2";
            let others: Option<u32> = optional(connection, sql, params![account.0, request.from], |row| row.get(0))?;
            if others.unwrap_or(0) >= pending_max {
                return Ok(false);
            }
            execute(
                connection,
                "INSERT INTO pending_request (account, sender, stanza, at) SELECT id, ?2, ?3, ?4 FROM account WHERE id = ?1
                 ON CONFLICT (account, sender) DO UPDATE SET stanza = excluded.stanza, at = excluded.at",
                params![account.0, request.from, &request.stanza[..], request.at.0],
            )
            .map(|rows| rows > 0)
        })
        .await
    }

    async fn pending_list(&self, account: AccountId) -> Result<Vec<PendingRequest>, Error> {
        let sql =
            "SELECT sender, stanza, at FROM pending_request WHERE account = ?1 ORDER BY at, sender";
        self.read(move |connection| {
            all(connection, sql, [account.0], |row| {
                Ok(PendingRequest {
                    from: row.get(0)?,
                    stanza: blob(row, 1)?.into(),
                    at: Timestamp(row.get(2)?),
                })
            })
        })
        .await
    }

    async fn pending_has(&self, account: AccountId, from: &str) -> Result<bool, Error> {
        let from = from.to_owned();
        let sql = "SELECT 1 FROM pending_request WHERE account = ?1 AND sender = ?2";
        self.read(move |c| {
            let found: Option<i64> = optional(c, sql, params![account.0, from], |row| row.get(0))?;
            Ok(found.is_some())
        })
        .await
    }

    async fn pending_remove(&self, account: AccountId, from: &str) -> Result<bool, Error> {
        let from = from.to_owned();
        let sql = "DELETE FROM pending_request WHERE account = ?1 AND sender = ?2";
        self.write(move |c| Ok(execute(c, sql, params![account.0, from])? > 0))
            .await
    }
}

/// Returns whether the contact had been removed before.
fn put(
    connection: &Connection,
    account: AccountId,
    item: &RosterItem,
    version: i64,
) -> Result<bool, Error> {
    execute(
        connection,
        "INSERT INTO roster (account, jid, name, contact_groups, subscription, ask, approved, hidden, version, shared)
         VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10)
         ON CONFLICT (account, jid) DO UPDATE SET name = excluded.name, contact_groups = excluded.contact_groups,
         subscription = excluded.subscription, ask = excluded.ask, approved = excluded.approved,
         hidden = excluded.hidden, version = excluded.version, shared = excluded.shared",
        params![
            account.0,
            item.jid,
            item.name,
            encode_strings(&item.groups),
            encode_subscription(item.subscription),
            item.ask,
            item.approved,
            item.hidden,
            version,
            encode_shared(item),
        ],
    )?;
    let sql = "DELETE FROM roster_removed WHERE account = ?1 AND jid = ?2";
    Ok(execute(connection, sql, params![account.0, item.jid])? > 0)
}

fn record(
    connection: &Connection,
    account: AccountId,
    changes: &GroupChanges,
) -> Result<(), Error> {
    if let Some(record) = changes.record(Dialect::Sqlite, account) {
        change(connection, record)?;
    }
    Ok(())
}

/// Keeps only the newest removals. A client with a version before a dropped one needs the whole roster.
fn forget_removals(connection: &Connection, account: AccountId) -> Result<(), Error> {
    let sql = "SELECT version FROM roster_removed WHERE account = ?1 ORDER BY version DESC LIMIT 1 OFFSET ?2";
    let newest_forgotten: Option<i64> =
        optional(connection, sql, params![account.0, REMOVALS_MAX], |row| {
            row.get(0)
        })?;
    if let Some(version) = newest_forgotten {
        execute(
            connection,
            "DELETE FROM roster_removed WHERE account = ?1 AND version <= ?2",
            [account.0, version],
        )?;
        execute(
            connection,
            "UPDATE account SET roster_floor = ?2 WHERE id = ?1",
            [account.0, version],
        )?;
    }
    Ok(())
}
