//! Writes the rows of a damaged SQLite file that can still be read into a backup.

mod pages;

use std::collections::HashMap;
use std::path::Path;

use rusqlite::types::Value;
use rusqlite::{Connection, params_from_iter};

use self::pages::{PageFile, Record};
use super::damage::check_integrity;
use super::{ConnectionPurpose, all, connect, error, execute, migrate, optional, tables};
use crate::backup_file::BackupFile;
use crate::tables::{SEQUENCES, TABLES, Table};
use crate::{Error, SqliteConfig, Synchronous, TableCount};

/// The first page of each table, by the table's name.
type Roots = HashMap<String, u32>;

/// Statements that make the remaining rows consistent where no foreign key describes their relation. The archive of a lost
/// account or room is queued for deletion, because nobody could read or erase it.
const RECONCILE: &str = "
    DELETE FROM archive WHERE own_bytes IS NULL AND message NOT IN (SELECT id FROM message);
    UPDATE message SET owners = (SELECT count(*) FROM archive a WHERE a.message = message.id);
    DELETE FROM message WHERE owners = 0;
    DELETE FROM message_text WHERE message NOT IN (SELECT id FROM message);
    INSERT OR IGNORE INTO removed_account (id) SELECT owner FROM archive_owner UNION SELECT owner FROM archive
        EXCEPT SELECT id FROM account EXCEPT SELECT id FROM room;
    INSERT OR IGNORE INTO archive_owner (owner) SELECT id FROM account UNION SELECT id FROM room";

/// Writes a backup of all that can be read of a database, which no server may be using. Returns the backup's row counts, with a
/// description of each table's losses in `left_out`.
///
/// # Errors
/// If `target` exists or cannot be written, or if no table can be found in the database.
pub async fn salvage(database: &Path, target: &Path) -> Result<Vec<TableCount>, Error> {
    let database = database.to_owned();
    let target = target.to_owned();
    tokio::task::spawn_blocking(move || run(&database, &target))
        .await
        .map_err(|e| Error::Other(e.to_string()))?
}

fn run(database: &Path, target: &Path) -> Result<Vec<TableCount>, Error> {
    let backup = BackupFile::new(target)?;
    let is_log_merged = merge_log(database);
    let source = PageFile::open(database)
        .map_err(|e| Error::Other(format!("{}: {e}", database.display())))?;
    if source.version > Some(migrate::NEWEST) {
        let what = "the database has a newer schema; use the version of Eider that created it";
        return Err(Error::Other(what.into()));
    }
    let mut config = SqliteConfig::new(backup.path());
    config.synchronous = Synchronous::Off;
    let mut saved = connect(&config, ConnectionPurpose::Write)?;
    migrate::run(&mut saved)?;
    let roots = find_roots(&source, &saved)?;

    let script = |sql: &str| saved.execute_batch(sql).map_err(error);
    script("PRAGMA journal_mode = DELETE; PRAGMA foreign_keys = OFF; BEGIN")?;
    let mut losses = Vec::new();
    for table in TABLES {
        losses.push(save_table(&source, &roots, &saved, table)?);
    }
    let archive_rows = count_archive(&saved)?;
    script(RECONCILE)?;
    let without_message = archive_rows - count_archive(&saved)?;
    save_sequences(&source, &roots, &saved)?;
    script("COMMIT")?;
    check_integrity(&saved)?;

    let mut counts = tables::counts(&saved, &|_, _| {})?;
    for (count, lost) in counts.iter_mut().zip(losses) {
        count.left_out = lost;
        if count.table == "archive" && without_message > 0 {
            let lost = format!("archive: rows whose message is lost: {without_message}");
            count.left_out.push(lost);
        }
    }
    if !is_log_merged {
        let lost = "the latest changes, because the write-ahead log cannot be applied";
        counts[0].left_out.push(lost.to_owned());
    }
    drop(saved);
    backup.finish()?;
    Ok(counts)
}

/// Lets SQLite move the commits in the write-ahead log into the file, as it does at each shutdown. Returns whether none is left.
fn merge_log(database: &Path) -> bool {
    let mut log = database.as_os_str().to_owned();
    log.push("-wal");
    let is_empty = || !std::fs::metadata(&log).is_ok_and(|log| log.len() > 0);
    if !is_empty()
        && let Ok(connection) = Connection::open(database)
    {
        // If the schema is damaged, this fails, but closing the connection makes a checkpoint too.
        drop(connection.execute_batch("PRAGMA wal_checkpoint(TRUNCATE)"));
    }
    is_empty()
}

/// Reads the schema. If a part of it is lost, and the rest has the roots of a `new` database, the lost tables have them too.
fn find_roots(source: &PageFile, new: &Connection) -> Result<Roots, Error> {
    let mut roots = Roots::new();
    let losses = source.visit(1, |record| {
        if let [_, Value::Text(name), _, Value::Integer(root @ 1..), _] = &record.values[..] {
            roots.insert(name.clone(), *root as u32);
        }
        Ok::<(), Error>(())
    })?;
    if roots.is_empty() {
        return Err(Error::Corrupt("no table can be found in the file".into()));
    }
    if losses.pages + losses.rows == 0 {
        return Ok(roots);
    }
    let sql = "SELECT name, rootpage FROM sqlite_schema WHERE rootpage > 0";
    let usual: Vec<(String, u32)> = all(new, sql, [], |row| Ok((row.get(0)?, row.get(1)?)))?;
    let usual = Roots::from_iter(usual);
    let is_usual = roots
        .iter()
        .all(|(name, root)| usual.get(name).is_none_or(|page| page == root));
    Ok(if is_usual { usual } else { roots })
}

/// How a table's records are stored. Migrations only append columns, so the records of an older schema end early.
struct Layout {
    columns: Vec<String>,
    /// The index of the column whose value is the rowid.
    rowid_column: Option<usize>,
}

impl Layout {
    fn of(connection: &Connection, table: &str) -> Result<Layout, Error> {
        let sql = "SELECT wr FROM pragma_table_list WHERE name = ?1";
        let lacks_rowid = optional(connection, sql, [table], |row| row.get::<_, bool>(0))?;
        let lacks_rowid = lacks_rowid == Some(true);
        let sql = "SELECT name, type, pk FROM pragma_table_info(?1) ORDER BY cid";
        let mut columns: Vec<(String, String, u32)> = all(connection, sql, [table], |row| {
            Ok((row.get(0)?, row.get(1)?, row.get(2)?))
        })?;

        let mut rowid_column = None;
        if lacks_rowid {
            // The primary key comes first.
            columns.sort_by_key(|(_, _, key)| (*key == 0, *key));
        } else if columns.iter().all(|(_, _, key)| *key < 2) {
            rowid_column = columns
                .iter()
                .position(|(_, kind, key)| *key == 1 && kind == "INTEGER");
        }
        Ok(Layout {
            columns: columns.into_iter().map(|(name, ..)| name).collect(),
            rowid_column,
        })
    }

    /// Inserts the columns that a copy has; triggers compute the others. Returns false if the record is no valid row.
    fn insert(&self, into: &Connection, table: &Table, mut record: Record) -> Result<bool, Error> {
        let rowid = self.rowid_column.and_then(|at| record.values.get_mut(at));
        if let (Some(value), Some(rowid)) = (rowid, record.rowid) {
            *value = Value::Integer(rowid);
        }
        let names = self.columns.iter().map(String::as_str);
        let (names, values): (Vec<&str>, Vec<Value>) = names
            .zip(record.values)
            .filter(|(name, _)| table.columns.iter().any(|column| column.0 == *name))
            .unzip();
        let sql = format!(
            "INSERT OR REPLACE INTO {} ({}) VALUES ({})",
            table.name,
            names.join(", "),
            vec!["?"; names.len()].join(", ")
        );
        match execute(into, &sql, params_from_iter(values)) {
            Ok(_) => Ok(true),
            // A constraint has failed.
            Err(Error::Other(_)) => Ok(false),
            Err(failure) => Err(failure),
        }
    }
}

/// Saves a table's rows, and describes what was lost. The tables that it refers to have been saved.
fn save_table(
    source: &PageFile,
    roots: &Roots,
    saved: &Connection,
    table: &Table,
) -> Result<Vec<String>, Error> {
    let name = table.name;
    let Some(root) = roots.get(name) else {
        return Ok(vec![format!("{name}: the table cannot be found")]);
    };
    let layout = Layout::of(saved, name)?;
    let mut invalid = 0_u64;
    let losses = source.visit(*root, |record| {
        invalid += u64::from(!layout.insert(saved, table, record)?);
        Ok::<(), Error>(())
    })?;

    let kinds = [
        ("damaged pages", losses.pages),
        ("damaged rows", losses.rows + invalid),
        (
            "rows that belong to lost ones",
            remove_orphans(saved, name)?,
        ),
    ];
    let lost = kinds.into_iter().filter(|(_, count)| *count > 0);
    Ok(lost
        .map(|(kind, count)| format!("{name}: {kind}: {count}"))
        .collect())
}

/// Does what the table's foreign keys would have done if the lost rows had been deleted. Returns the number of deleted rows.
fn remove_orphans(saved: &Connection, table: &str) -> Result<u64, Error> {
    let sql = r#"SELECT "from", "table", "to", on_delete FROM pragma_foreign_key_list(?1)"#;
    let keys: Vec<[String; 4]> = all(saved, sql, [table], |row| {
        Ok([row.get(0)?, row.get(1)?, row.get(2)?, row.get(3)?])
    })?;
    let mut deleted = 0;
    for [column, parent, key, action] in keys {
        let is_orphan =
            format!("{column} IS NOT NULL AND {column} NOT IN (SELECT {key} FROM {parent})");
        if action == "SET NULL" {
            let sql = format!("UPDATE {table} SET {column} = NULL WHERE {is_orphan}");
            execute(saved, &sql, [])?;
        } else {
            let sql = format!("DELETE FROM {table} WHERE {is_orphan}");
            deleted += execute(saved, &sql, [])? as u64;
        }
    }
    Ok(deleted)
}

fn count_archive(saved: &Connection) -> Result<i64, Error> {
    let count = optional(saved, "SELECT count(*) FROM archive", [], |row| row.get(0))?;
    Ok(count.unwrap_or(0))
}

/// Keeps the ids of lost and removed accounts, rooms and nodes from being issued again.
fn save_sequences(source: &PageFile, roots: &Roots, saved: &Connection) -> Result<(), Error> {
    let mut greatest = [0_i64; SEQUENCES.len()];
    if let Some(root) = roots.get("sqlite_sequence") {
        source.visit(*root, |record| {
            if let [Value::Text(name), Value::Integer(id)] = &record.values[..]
                && let Some(index) = SEQUENCES.iter().position(|table| *table == name.as_str())
            {
                greatest[index] = *id;
            }
            Ok::<(), Error>(())
        })?;
    }
    tables::set_sequences(saved, &greatest)
}
