//! Resend keys on SQLite: digests of sent messages, which detect duplicates from accounts that have no archive.
//!
//! `resend_key` is ordered by account, so each sender in a commit would change a page of its own, and SQLite writes whole pages.
//! A commit therefore appends its keys to the short table `resend_key_log`, from which they move in bulk. Reads, deletions and
//! copies cover both tables.

use rusqlite::{Connection, params};

use super::{all, error, execute};
use crate::{AccountId, Error, ResendKey, Timestamp};

/// The log's keys move to `resend_key` once there are this many. Each read scans the log, and a move can write a page per key.
const LOG_KEYS: i64 = 512;

/// The log table that holds the newest rows of `table`, if it has one.
pub(super) fn log_of(connection: &Connection, table: &str) -> Result<Option<&'static str>, Error> {
    let log = "resend_key_log";
    // An older backup has no log.
    let exists = table == "resend_key" && connection.table_exists(None, log).map_err(error)?;
    Ok(exists.then_some(log))
}

/// Stores a batch's keys, inside the batch's transaction.
pub(super) fn write(connection: &Connection, keys: &[ResendKey]) -> Result<(), Error> {
    if keys.is_empty() {
        return Ok(());
    }
    let sql = "INSERT INTO resend_key_log (account, at, key) VALUES (?1, ?2, ?3)";
    let mut insert = connection.prepare_cached(sql).map_err(error)?;
    for key in keys {
        let values = params![key.account.0, key.at.0, key.key];
        insert.execute(values).map_err(error)?;
    }
    // Row ids start again at 1 in an empty table, so the last one is the size of the log.
    if connection.last_insert_rowid() >= LOG_KEYS {
        let sql = "INSERT OR IGNORE INTO resend_key (account, at, key) SELECT account, at, key FROM resend_key_log";
        execute(connection, sql, [])?;
        execute(connection, "DELETE FROM resend_key_log", [])?;
    }
    Ok(())
}

/// An account's newest keys, newest first.
pub(super) fn read(
    connection: &Connection,
    account: AccountId,
    limit: u32,
    not_before: Timestamp,
) -> Result<Vec<ResendKey>, Error> {
    let sql = "SELECT at, key FROM resend_key WHERE account = ?1 AND at >= ?2
               UNION SELECT at, key FROM resend_key_log WHERE account = ?1 AND at >= ?2
               ORDER BY at DESC, key DESC LIMIT ?3";
    let values = params![account.0, not_before.0, limit];
    all(connection, sql, values, |row| {
        Ok(ResendKey {
            account,
            at: Timestamp(row.get(0)?),
            key: row.get(1)?,
        })
    })
}

/// Deletes the keys of a removed account.
pub(super) fn remove(connection: &Connection, account: AccountId) -> Result<(), Error> {
    for sql in [
        "DELETE FROM resend_key WHERE account = ?1",
        "DELETE FROM resend_key_log WHERE account = ?1",
    ] {
        execute(connection, sql, [account.0])?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sqlite::{migrate, optional, tables};
    use crate::tables::{BATCH_ROWS, TABLES};

    #[test]
    fn keys_are_read_copied_and_removed_in_both_tables() {
        let mut connection = Connection::open_in_memory().unwrap();
        migrate::run(&mut connection).unwrap();
        let key = |number: i64| ResendKey {
            account: AccountId(number % 2),
            key: number.to_be_bytes().to_vec(),
            at: Timestamp(number),
        };
        let count = BATCH_ROWS as i64 + LOG_KEYS;
        for number in 0..count {
            write(&connection, &[key(number)]).unwrap();
        }
        let sql = "SELECT count(*) FROM resend_key_log";
        let logged: Option<i64> = optional(&connection, sql, [], |row| row.get(0)).unwrap();
        assert_eq!(logged, Some(count % LOG_KEYS));
        // This key is now in both tables.
        write(&connection, &[key(1)]).unwrap();

        let keys_of = |account| read(&connection, AccountId(account), u32::MAX, Timestamp(0));
        let odd: Vec<_> = (0..count).rev().filter(|n| n % 2 == 1).map(key).collect();
        assert_eq!(keys_of(1).unwrap(), odd);

        let table = TABLES.iter().find(|one| one.name == "resend_key").unwrap();
        let first = tables::batch(&connection, table, None).unwrap();
        let rest = tables::batch(&connection, table, first.last().map(Vec::as_slice)).unwrap();
        let copied = [first, rest].concat();
        assert!(copied.is_sorted_by(|one, next| one < next));
        assert_eq!(copied.len() as i64, count);

        remove(&connection, AccountId(0)).unwrap();
        assert!(keys_of(0).unwrap().is_empty());
        assert_eq!(keys_of(1).unwrap(), odd);
    }
}
