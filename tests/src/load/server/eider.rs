//! Eider: its configuration, and accounts and rosters put into its storage before it starts.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use anyhow::{Context, Result, bail, ensure};
use eider_storage::{
    Config, Credentials, Expect, PostgresConfig, RosterItem, ScramKeys, SqliteConfig, Storage,
    Subscription, Synchronous, Timestamp,
};
use tokio::task::JoinSet;

use super::{Archive, Engine, Kind, Plan, Ports, Prepared, Site};
use crate::harness::{self, PROXY};
use crate::load::client::localpart;
use crate::load::scram::{Hash, ITERATIONS, Keys, SALT};

/// The number of accounts that are created concurrently.
const AT_ONCE: u32 = 16;
/// A roster size limit above the needs of every scenario.
const ROSTER_ITEMS_MAX: u32 = 100_000;

/// The Eider binary: `named`, or else the one in the same directory as this binary.
pub fn binary(named: Option<PathBuf>) -> Result<PathBuf> {
    let beside = std::env::current_exe()?.with_file_name("eider");
    let path = named.unwrap_or(beside);
    ensure!(
        path.exists(),
        "{} is not there: cargo build --profile dist --workspace",
        path.display()
    );
    // Servers are started in their own directories, and the members of a cluster by the harness.
    let path = std::path::absolute(path)?;
    Ok(harness::NAMED.get_or_init(|| path).clone())
}

/// The host's configuration, with its archive and offline settings.
pub(super) fn host(plan: &Plan) -> String {
    let host = plan.host;
    let (archive, force, offline) = match plan.archive {
        Archive::Off => ("never", "off", false),
        Archive::DebtsOnly => ("never", "off", true),
        Archive::On => ("always", "none", true),
    };
    format!(
        "[[hosts]]\nname = \"{host}\"\narchive = \"{archive}\"\narchive_force = \"{force}\"\n\
         offline_messages = {offline}\n"
    )
}

/// The default configuration, without the limits that would throttle the load generator.
fn configuration(site: &Site, plan: &Plan, directory: &Path, ports: Ports) -> Result<String> {
    let storage = match plan.engine {
        Engine::Sqlite => "engine = \"sqlite\"".to_owned(),
        Engine::Postgres => format!(
            "engine = \"postgres\"\ndsn = \"{}\"",
            site.postgres()?.addresses(Kind::Eider.name())
        ),
    };
    let listener = |kind: &str, port: u16, tls: &str| {
        format!(
            "[[listeners.{kind}]]\naddress = \"127.0.0.1\"\nport = {port}\ntls = \"{tls}\"\n\
             connections_per_second = 100000\nconnections_per_second_per_address = 0\n\
             max_connections_per_address = 0\nproxy_networks = [\"{PROXY}\"]\n"
        )
    };
    Ok(format!(
        "data_directory = \"{}\"\n{}\
         [listeners.http]\nport = {}\n{}{}{}\
         [login]\niterations = {ITERATIONS}\nlogins_per_account_per_minute = 0\n\
         [limits]\nsessions_per_address = 0\n\
         [uploads]\nquota_bytes = 1000000000000\nfiles_per_day = 1000000\n\
         [logging]\nlevel = \"warn\"\n\
         [storage]\n{storage}\n",
        directory.display(),
        host(plan),
        ports.http,
        listener("c2s", ports.starttls, "starttls"),
        listener("c2s", ports.direct, "direct"),
        listener("web", ports.web, "direct"),
    ))
}

/// Creates the database with non-durable commits, so that accounts are created quickly. The server
/// reopens it with its own settings.
async fn create(site: &Site, plan: &Plan, directory: &Path) -> Result<Arc<dyn Storage>> {
    if plan.engine == Engine::Postgres {
        site.postgres()?.database(Kind::Eider.name()).await?;
    }
    open(site, plan, directory).await
}

/// Opens the existing database.
pub(super) async fn open(site: &Site, plan: &Plan, directory: &Path) -> Result<Arc<dyn Storage>> {
    let config = match plan.engine {
        Engine::Sqlite => {
            let mut config = SqliteConfig::new(directory.join("eider.sqlite"));
            config.synchronous = Synchronous::Off;
            Config::Sqlite(config)
        }
        Engine::Postgres => {
            let mut config = PostgresConfig::new(site.postgres()?.addresses(Kind::Eider.name()));
            config.synchronous_commit = Some("off".to_owned());
            Config::Postgres(config)
        }
    };
    Ok(eider_storage::open(&config).await?)
}

fn credentials() -> Credentials {
    let keys = |hash| {
        let keys = Keys::of_run(hash);
        Some(ScramKeys {
            salt: SALT.to_vec(),
            iterations: ITERATIONS,
            stored_key: keys.stored_key,
            server_key: keys.server_key,
        })
    };
    Credentials {
        sha1: keys(Hash::Sha1),
        sha256: keys(Hash::Sha256),
        sha512: keys(Hash::Sha512),
    }
}

#[expect(clippy::disallowed_methods, reason = "the accounts are made now")]
async fn create_account(
    storage: Arc<dyn Storage>,
    credentials: Arc<Credentials>,
    plan: Plan,
    index: u32,
) -> Result<()> {
    let now = Timestamp::from_system(SystemTime::now());
    let id = storage
        .account_create(plan.host, &localpart(index), &credentials, now, &[])
        .await?;
    for contact in plan.rosters.contacts(index, plan.accounts) {
        let jid = format!("{}@{}", localpart(contact), plan.host);
        let item = RosterItem {
            jid,
            subscription: Subscription::Both,
            ..RosterItem::default()
        };
        storage
            .roster_put(id, &item, Expect::Any, ROSTER_ITEMS_MAX)
            .await?;
    }
    Ok(())
}

/// Creates the accounts and rosters of a plan.
pub async fn fill(storage: Arc<dyn Storage>, plan: &Plan) -> Result<()> {
    let credentials = Arc::new(credentials());
    let mut pending = JoinSet::new();
    for index in 0..plan.accounts {
        if pending.len() >= AT_ONCE as usize
            && let Some(done) = pending.join_next().await
        {
            done??;
        }
        pending.spawn(create_account(
            storage.clone(),
            credentials.clone(),
            *plan,
            index,
        ));
    }
    while let Some(done) = pending.join_next().await {
        done??;
    }
    Ok(())
}

pub(super) async fn prepare(
    site: &Site,
    binary: &Path,
    plan: &Plan,
    directory: &Path,
    ports: Ports,
) -> Result<Prepared> {
    let config = directory.join("eider.toml");
    std::fs::write(&config, configuration(site, plan, directory, ports)?)?;
    let storage = create(site, plan, directory)
        .await
        .context("opening the database")?;
    if let Err(error) = fill(storage, plan).await {
        bail!("making accounts: {error:#}");
    }
    let database_pid = match plan.engine {
        Engine::Sqlite => None,
        Engine::Postgres => Some(site.postgres()?.pid()?),
    };
    let mut command = harness::isolated(binary);
    command
        .arg("--config")
        .arg(&config)
        .arg("serve")
        .current_dir(directory);
    Ok(Prepared {
        command,
        database_pid,
        ready_marker: None,
    })
}
