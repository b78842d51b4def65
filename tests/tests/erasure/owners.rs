//! Checks what the tables declare in `server/storage/src/owners.rs` against a removal, an erasure and an export. Each table with
//! personal data must first have a row of the person in `life.script`.
//!
//! `Life::live` plays that script for one person ("she"), who has an account on each of `HOSTS`. `TABLES` declares for each table
//! which rows are an account's, when they are deleted, and whether they are exported. `META_KEYS` declares the keys of the
//! key-value table `meta`.
//!
//! A table has an `OfAccount` for each kind of row that concerns an account. A *removal* (`user remove`) deletes the rows that
//! are declared `Removed`, `Deleted` or `Swept`; these differ only in which code deletes them, and how soon. `Erased` and
//! `Expired` rows remain until an *erasure* (`user erase`), and `Kept` rows remain even then. `InCode` means that a feature's own
//! code edits the rows that mention the account, which is not checked here.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use eider_storage::owners::{BOOKKEEPING, Export, META_KEYS, OfAccount, Rows, TABLES, of_accounts};
use eider_tests::harness::postgres::Postgres;
use eider_tests::harness::{Kind, Server, repository};
use eider_tests::scripts::client::TIMEOUT;
use serde::Deserialize;

use super::search::{Database, HOSTS, Life, USER};
use crate::commands::run;

/// The content of `tables.toml`.
#[derive(Deserialize)]
struct Tables {
    /// The tables that `TABLES` need not declare: derived ones, and those of the engine or the cluster.
    not_copied: Vec<String>,
    /// SQL statements for the rows that the script cannot leave behind. `{id}` is her account's id.
    inserted: BTreeMap<String, String>,
    /// The tables that an import may write to although they are declared as not exported, with the reason.
    written_by_import: BTreeMap<String, String>,
    /// For each engine, the tables that need no row of hers, with the reason.
    without_row: BTreeMap<String, BTreeMap<String, String>>,
}

impl Tables {
    fn read() -> Result<Tables> {
        let file = repository().join("tests/tests/erasure/tables.toml");
        Ok(toml::from_str(&std::fs::read_to_string(file)?)?)
    }
}

/// One of her accounts. Both fields are SQL literals.
pub(super) struct Account {
    id: String,
    jid: String,
}

fn accounts(database: &Database) -> Result<Vec<Account>> {
    let mut all = Vec::new();
    for host in HOSTS {
        let query =
            format!("SELECT id FROM account WHERE localpart = '{USER}' AND host = '{host}'");
        let ids = database.texts(&query, "id")?;
        ensure!(ids.len() == 1, "she has no account on {host}");
        all.push(Account {
            id: ids.concat(),
            jid: format!("'{USER}@{host}'"),
        });
    }
    Ok(all)
}

/// How to select the declared rows, if the declaration says so. `Deleted` and `Swept` name the column with the account's id.
fn rows_of(declared: OfAccount) -> Option<Rows> {
    match declared {
        OfAccount::Removed(rows)
        | OfAccount::Erased(rows)
        | OfAccount::Expired(rows)
        | OfAccount::Kept(rows, _) => Some(rows),
        OfAccount::Deleted(column) | OfAccount::Swept(column) => Some(Rows::Id(column)),
        OfAccount::InCode(_) => None,
    }
}

fn exists(database: &Database, table: &str, rows: Rows, accounts: &[Account]) -> Result<bool> {
    let condition = |one: &Account| format!("({})", rows.condition(&one.id, &one.jid));
    let conditions = Vec::from_iter(accounts.iter().map(condition)).join(" OR ");
    let query = format!("SELECT 1 AS one FROM {table} WHERE {conditions} LIMIT 1");
    Ok(!database.texts(&query, "one")?.is_empty())
}

/// Checks that everything in the database is declared, and that each table with personal data has a row of hers. Returns her
/// accounts.
pub(super) fn require_rows(database: &Database) -> Result<Vec<Account>> {
    let tables = Tables::read()?;
    let mut unknown = database.tables()?;
    unknown.retain(|name| TABLES.iter().all(|table| table.name != name.as_str()));
    unknown.retain(|name| !tables.not_copied.contains(name));
    ensure!(unknown.is_empty(), "not in TABLES: {unknown:?}");
    let mut unknown = database.texts("SELECT key FROM meta", "key")?;
    unknown.retain(|key| !is_declared(key));
    ensure!(unknown.is_empty(), "not in META_KEYS: {unknown:?}");

    let accounts = accounts(database)?;
    for statement in tables.inserted.values() {
        database.execute(&statement.replace("{id}", &accounts[0].id))?;
    }
    let excused = &tables.without_row[database.engine()];
    let mut empty = Vec::new();
    for table in TABLES {
        let all = Vec::from_iter(table.account.iter().copied().filter_map(rows_of));
        let mut has_row = all.is_empty() || excused.contains_key(table.name);
        for rows in all {
            has_row |= exists(database, table.name, rows, &accounts)?;
        }
        empty.extend((!has_row).then_some(table.name));
    }
    ensure!(empty.is_empty(), "life.script leaves no row in {empty:?}");
    Ok(accounts)
}

/// Waits until the rows are gone that a removal deletes, and with `is_erased` also those that an erasure deletes.
pub(super) async fn until_deleted(
    database: &Database,
    accounts: &[Account],
    is_erased: bool,
) -> Result<()> {
    let began = Instant::now();
    loop {
        // Maintenance, which deletes archives and files, runs once a minute.
        let is_late = began.elapsed() > Duration::from_secs(60) + 4 * TIMEOUT;
        let mut left = Vec::new();
        for (table, declared) in of_accounts() {
            let must_go = match declared {
                OfAccount::Removed(_) | OfAccount::Deleted(_) | OfAccount::Swept(_) => true,
                OfAccount::Erased(_) | OfAccount::Expired(_) => is_erased,
                OfAccount::InCode(_) | OfAccount::Kept(..) => false,
            };
            if let Some(rows) = rows_of(declared).filter(|_| must_go)
                && exists(database, table.name, rows, accounts)?
            {
                left.push(format!("{}: {declared:?}", table.name));
            }
        }
        if left.is_empty() {
            return Ok(());
        }
        ensure!(!is_late, "{left:#?}");
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}

/// Exports the server, imports that into a new one, and compares her rows there with the declarations.
async fn check_export(life: &Life) -> Result<()> {
    let directory = life.server.directory.join("export");
    run(&life.server, &format!("export {}", directory.display()), "").await?;
    // With this limit, one of her contact requests has to wait on the new server too.
    let config = format!("{}\n[limits]\npending_requests = 1\n", life.script_config);
    let next = Server::start(Kind::Eider, &config)?;
    // The command fails if the import skips anything. Its result is only shown in the errors below, which name the tables.
    let said = run(&next, &format!("import {}", directory.display()), "").await;
    let file = next.directory.join("data/eider.sqlite");
    let database = Database::Sqlite(rusqlite::Connection::open(file)?);
    let accounts = accounts(&database).map_err(|error| error.context(format!("{said:?}")))?;

    let excused = Tables::read()?.written_by_import;
    let mut wrong = Vec::new();
    for table in TABLES {
        // `export` refers only to the first kind of rows that a table declares.
        let Some(rows) = table.account.first().copied().and_then(rows_of) else {
            continue;
        };
        let has_row = exists(&database, table.name, rows, &accounts)?;
        let is_as_declared = match table.export {
            Export::Yes => has_row,
            Export::No(BOOKKEEPING) => true,
            Export::No(_) => !has_row || excused.contains_key(table.name),
        };
        if !is_as_declared {
            wrong.push((table.name, table.export));
        }
    }
    ensure!(
        wrong.is_empty(),
        "the export contradicts {wrong:?}\n{said:?}"
    );
    Ok(())
}

async fn export_and_remove(postgres: Option<Postgres>) -> Result<()> {
    let life = Life::live(postgres).await?;
    let accounts = require_rows(&life.database)?;
    check_export(&life).await?;
    for host in HOSTS {
        run(&life.server, &format!("user remove {USER}@{host}"), "").await?;
    }
    until_deleted(&life.database, &accounts, false).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_export_and_a_removal_do_what_is_declared_on_sqlite() -> Result<()> {
    export_and_remove(None).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_export_and_a_removal_do_what_is_declared_on_postgresql() -> Result<()> {
    export_and_remove(Some(Postgres::start(&["fsync=off"])?)).await
}

fn is_declared(key: &str) -> bool {
    META_KEYS.iter().any(|declared| declared.matches(key))
}

/// Whether a source file writes only declared keys of `meta`. The key is the first argument of each call. If that is a constant
/// of the same file or of the storage crate, its value must be declared. Otherwise the file must at least contain a string that
/// starts with a declared key, or call a function that builds one.
fn writes_declared_keys(source: &str) -> bool {
    let calls = [".meta_init(", ".meta_set(", ".meta_swap("];
    let mut calls = calls.iter().flat_map(|call| source.split(*call).skip(1));
    calls.all(|arguments| {
        let first = arguments.split(',').next().unwrap_or_default().trim();
        match first {
            "HOOKS_KEY" => return is_declared(eider_storage::HOOKS_KEY),
            "COMPONENTS_KEY" => return is_declared(eider_storage::COMPONENTS_KEY),
            _ => {}
        }
        match source.split_once(&format!("const {first}: &str = \"")) {
            Some((_, rest)) => is_declared(rest.split('"').next().unwrap_or_default()),
            None => {
                let mut keys = META_KEYS.iter();
                keys.any(|key| source.contains(&format!("\"{}", key.name)))
                    || builds_declared_key(source)
            }
        }
    })
}

fn builds_declared_key(source: &str) -> bool {
    let builders = concat!(
        include_str!("../../../server/core/src/account/changes/names.rs"),
        include_str!("../../../server/storage/src/account_status.rs")
    );
    builders.split("fn ").any(|function| {
        let name = function.split('(').next().unwrap_or_default();
        let key = function.split("format!(\"").nth(1).unwrap_or_default();
        name.ends_with("_key") && source.contains(&format!("{name}(")) && is_declared(key)
    })
}

fn check_sources(directory: &Path) -> Result<()> {
    for entry in directory.read_dir()? {
        let path = entry?.path();
        if path.is_dir() && !path.ends_with("tests") {
            check_sources(&path)?;
        } else if path.extension().is_some_and(|ending| ending == "rs") {
            let is_fine = writes_declared_keys(&std::fs::read_to_string(&path)?);
            ensure!(
                is_fine,
                "{} writes a key that META_KEYS lacks",
                path.display()
            );
        }
    }
    Ok(())
}

#[test]
fn every_key_that_the_server_writes_is_declared() -> Result<()> {
    let undeclared = "const KEY: &str = \"new\"; storage.meta_set(KEY, value)";
    ensure!(!writes_declared_keys(undeclared));
    check_sources(&repository().join("server"))
}
