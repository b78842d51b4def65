//! Searches every row of every table for a person who has used the server in every role (`life.script`), and was then erased.
//! Only the rows in `remains.toml` may match.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use eider_tests::harness::postgres::Postgres;
use eider_tests::harness::{Kind, Server, Slapd, Webhook, repository};
use eider_tests::scripts::client::{Client, TIMEOUT, Transport};
use eider_tests::scripts::run::PASSWORD;
use eider_tests::scripts::{self, parse};
use rusqlite::types::ValueRef;
use serde::Deserialize;
use serde_json::Value;

use super::owners;
use crate::commands::run;
use crate::file_proxy;
use crate::uploads::bench::{Browser, slot};

pub(super) const USER: &str = "philomela-0";
/// She has a registered account, an imported one, and one from a directory.
pub(super) const HOSTS: [&str; 3] = ["localhost", "other.localhost", "school.localhost"];
/// Her user name, nickname, resource and text.
const TRACES: [&str; 4] = ["philomela", "nightingale", "tapestry", "unmistakable"];

/// The content of `remains.toml`.
#[derive(Deserialize)]
struct Expected {
    /// Prefixes of `table.column` that must have a trace before the erasure.
    used: Vec<String>,
    remains: Vec<Remains>,
}

#[derive(Deserialize)]
struct Remains {
    /// The words with which the manual lists these rows under "What remains".
    manual: String,
    /// An SQL condition for each `table` or `table.column`.
    rows: BTreeMap<String, String>,
}

type Row = BTreeMap<String, Vec<u8>>;

pub(super) enum Database {
    Sqlite(rusqlite::Connection),
    Postgres(Box<Postgres>),
}

fn sqlite_rows(connection: &rusqlite::Connection, query: &str) -> Result<Vec<Row>> {
    let mut statement = connection.prepare(query)?;
    let names = Vec::from_iter(statement.column_names().map(str::to_owned));
    let (mut found, mut all) = (statement.query([])?, Vec::new());
    while let Some(values) = found.next()? {
        let mut row = Row::new();
        for (index, name) in names.iter().enumerate() {
            let bytes = match values.get_ref(index)? {
                ValueRef::Text(bytes) | ValueRef::Blob(bytes) => bytes.to_vec(),
                ValueRef::Integer(number) => number.to_string().into_bytes(),
                ValueRef::Null | ValueRef::Real(_) => continue,
            };
            row.insert(name.clone(), bytes);
        }
        all.push(row);
    }
    Ok(all)
}

fn postgres_row(json: &str) -> Result<Row> {
    let mut row = Row::new();
    for (name, value) in serde_json::from_str::<BTreeMap<String, Value>>(json)? {
        let bytes: Vec<u8> = match value {
            Value::Null => continue,
            Value::String(text) if text.starts_with("\\x") => (2..text.len())
                .step_by(2)
                .map(|at| u8::from_str_radix(&text[at..at + 2], 16))
                .collect::<Result<Vec<u8>, _>>()?,
            Value::String(text) => text.into_bytes(),
            other => other.to_string().into_bytes(),
        };
        row.insert(name, bytes);
    }
    Ok(row)
}

impl Database {
    fn rows(&self, query: &str) -> Result<Vec<Row>> {
        match self {
            Self::Sqlite(connection) => sqlite_rows(connection, query),
            Self::Postgres(server) => {
                let json = server.sql("eider", &format!("SELECT to_jsonb(t) FROM ({query}) t"))?;
                json.lines().map(postgres_row).collect()
            }
        }
    }

    /// The values of one column of a query.
    pub(super) fn texts(&self, query: &str, column: &str) -> Result<Vec<String>> {
        let text = |row: &Row| String::from_utf8_lossy(&row[column]).into_owned();
        Ok(self.rows(query)?.iter().map(text).collect())
    }

    pub(super) fn execute(&self, statement: &str) -> Result<()> {
        match self {
            Self::Sqlite(connection) => connection.execute_batch(statement)?,
            Self::Postgres(server) => drop(server.sql("eider", statement)?),
        }
        Ok(())
    }

    pub(super) fn engine(&self) -> &'static str {
        match self {
            Self::Sqlite(_) => "sqlite",
            Self::Postgres(_) => "postgres",
        }
    }

    pub(super) fn tables(&self) -> Result<Vec<String>> {
        let query = match self {
            Self::Sqlite(_) => "SELECT name FROM sqlite_schema WHERE type = 'table'",
            Self::Postgres(_) => {
                "SELECT relname AS name FROM pg_class
                 WHERE relkind IN ('r', 'p') AND NOT relispartition AND relnamespace = 'public'::regnamespace"
            }
        };
        self.texts(query, "name")
    }

    /// The values with a trace that `remains` does not cover, as `table.column: value`.
    fn search(&self, remains: &[Remains]) -> Result<BTreeSet<String>> {
        let mut found = BTreeSet::new();
        for table in self.tables()? {
            let mut columns = "*".to_owned();
            for (place, condition) in remains.iter().flat_map(|one| &one.rows) {
                if place.split('.').next() == Some(table.as_str()) {
                    columns += &format!(", CASE WHEN {condition} THEN 1 END AS \"keep {place}\"");
                }
            }
            for mut row in self.rows(&format!("SELECT {columns} FROM {table}"))? {
                if row.contains_key("unpacked_size") {
                    let packed = row.remove("own_bytes").context("no packed stanza")?;
                    let stanza = eider_storage::stanza_of(packed, Some(0))?;
                    row.insert("unpacked".to_owned(), stanza.to_vec());
                }
                for (column, bytes) in &row {
                    let text = String::from_utf8_lossy(bytes).to_lowercase();
                    if TRACES.iter().any(|trace| text.contains(*trace))
                        && !row.contains_key(&format!("keep {table}"))
                        && !row.contains_key(&format!("keep {table}.{column}"))
                    {
                        found.insert(format!("{table}.{column}: {text}"));
                    }
                }
            }
        }
        Ok(found)
    }
}

/// Does what a script cannot: an upload, a transfer through the proxy, and creating a token, a link and a hook in the console.
async fn use_other_protocols(server: &Server) -> Result<Client> {
    let mut client =
        Client::log_in(Transport::Direct, server, (USER, PASSWORD), "tapestry2").await?;
    let upload = slot(&mut client, "unmistakable.jpg", 3, "image/jpeg").await?;
    Browser::new(server, None)?
        .exchange(&upload, b"jpg")
        .await?;
    let mut sender = file_proxy::User::log_in(server, USER).await?;
    sender.open("unmistakable").await?;

    let login = format!("account={USER}@localhost&password={PASSWORD}");
    let answer = server.http("POST", "/console/login", &[], &login).await?;
    let cookie = answer.cookie()?;
    let headers = [("cookie", cookie.as_str())];
    for (operation, form) in [
        ("token-add", "name=unmistakable&scopes=all&hosts=localhost"),
        ("invitation-reset", "account=bert-0@localhost"),
        (
            "hook-add",
            "name=own&host=localhost&events=report&jid=bert-0@localhost",
        ),
    ] {
        let path = format!("/console/run/{operation}");
        let answer = server.http("POST", &path, &headers, form).await?;
        ensure!(answer.status == 200, "{answer:?}");
    }
    Ok(client)
}

/// A server on which she has done everything, and is still online.
pub(super) struct Life {
    _online: Client,
    pub server: Server,
    pub database: Database,
    /// The part of the configuration that `life.script` sets.
    pub script_config: String,
    _slapd: Slapd,
    _hook: Webhook,
}

impl Life {
    pub(super) async fn live(postgres: Option<Postgres>) -> Result<Life> {
        let directory = repository().join("tests/tests/erasure");
        let slapd = Slapd::start("")?;
        slapd.add_user(USER, PASSWORD)?;
        // It never answers, so its events stay queued.
        let hook = Webhook::start().await?;
        let text = std::fs::read_to_string(directory.join("life.script"))?
            .replace("{ldap}", &slapd.options().trim().replace('\n', ", "))
            .replace("{files}", &directory.to_string_lossy());
        let script = parse::parse("life", &text)?.remove(0);
        let mut config = script.config.clone();
        config += &hook.section("crm", "events = ['message', 'room_message', 'account']");
        if let Some(postgres) = &postgres {
            let url = postgres.database("eider")?;
            config += &format!("\n[storage]\nengine = 'postgres'\ndsn = '{url}'");
        }
        let server = Server::start(Kind::Eider, &config)?;
        let file = server.directory.join("data/eider.sqlite");
        let database = match postgres {
            Some(postgres) => Database::Postgres(Box::new(postgres)),
            None => Database::Sqlite(rusqlite::Connection::open(file)?),
        };
        scripts::run::run(&script, &server, 0).await?;
        let online = use_other_protocols(&server).await?;
        Ok(Life {
            _online: online,
            server,
            database,
            script_config: script.config.clone(),
            _slapd: slapd,
            _hook: hook,
        })
    }
}

async fn erase_and_search(postgres: Option<Postgres>) -> Result<()> {
    let file = repository().join("tests/tests/erasure/remains.toml");
    let mut expected: Expected = toml::from_str(&std::fs::read_to_string(file)?)?;
    let manual = std::fs::read_to_string(repository().join("docs/users/erasure.md"))?;
    let (_, listed) = manual.split_once("## What remains").context("no list")?;
    for one in &expected.remains {
        ensure!(listed.contains(&one.manual), "not listed: {}", one.manual);
    }
    if postgres.is_some() {
        expected.used.push("archive.unpacked".to_owned());
    }
    let life = Life::live(postgres).await?;
    let database = &life.database;
    let accounts = owners::require_rows(database)?;

    let before = database.search(&[])?;
    let mut unused = expected.used;
    unused.retain(|place| !before.iter().any(|one| one.starts_with(place.as_str())));
    ensure!(unused.is_empty(), "nothing to erase in {unused:?}");
    for host in HOSTS {
        let erase = format!("user erase {USER}@{host} --room-messages");
        run(&life.server, &erase, "").await?;
    }
    let erased = Instant::now();
    loop {
        let is_late = erased.elapsed() > 2 * TIMEOUT;
        let left = database.search(&expected.remains)?;
        if left.is_empty() {
            return owners::until_deleted(database, &accounts, true).await;
        }
        // Files are deleted in the background.
        let only_files = left.iter().all(|one| one.starts_with("upload."));
        ensure!(only_files && !is_late, "{left:#?}");
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_listed_data_remains_on_sqlite() -> Result<()> {
    erase_and_search(None).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_listed_data_remains_on_postgresql() -> Result<()> {
    erase_and_search(Some(Postgres::start(&["fsync=off"])?)).await
}
