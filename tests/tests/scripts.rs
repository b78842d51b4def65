//! Runs the protocol scripts of `tests/scripts/`, all at once over a few servers; then those that need no configuration of
//! their own against a cluster, each client at another member than the one before it, each account at another home.
//!
//! `cargo test --test scripts -- NAME…` runs those whose name contains one of the words, `-- --members` all against
//! clusters.

use anyhow::{Context, Result};
use eider_tests::harness::postgres::Postgres;
use eider_tests::harness::{Cluster, Kind, Server, repository};
use eider_tests::scripts::client::Way;
use eider_tests::scripts::{Script, parse, run};
use std::collections::{BTreeMap, BTreeSet};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;

/// Scripts under way at once.
const PARALLEL: usize = 8;
/// Scripts that may fail among the others and are run once more.
const DOUBTFUL_MAX: usize = 3;
/// Where the numbers of their accounts begin.
const AGAIN: usize = 100_000;
/// Numbers that are tried for accounts at different homes, and how far apart they are.
const TRIES: usize = 90;
const STEP: usize = 1_000;
/// What no script takes.
const LONGEST: Duration = Duration::from_secs(120);
/// Members of a cluster.
const MEMBERS: u8 = 3;

/// What scripts run against.
enum Service {
    One(Server),
    Members(Cluster),
}

impl Service {
    fn servers(&self) -> Vec<&Server> {
        match self {
            Self::One(server) => vec![server],
            Self::Members(cluster) => cluster.members.iter().map(|member| &**member).collect(),
        }
    }
}

/// What alone is run.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Only {
    Members,
    Browsers,
}

type Services = BTreeMap<String, Arc<Service>>;

fn scripts() -> Result<Vec<Script>> {
    let mut paths = Vec::new();
    for entry in std::fs::read_dir(repository().join("tests/scripts"))? {
        let path = entry?.path();
        if path.extension().is_some_and(|ending| ending == "script") {
            paths.push(path);
        }
    }
    paths.sort();
    let mut scripts = Vec::new();
    for path in paths {
        scripts.extend(parse::load(&path)?);
    }
    Ok(scripts)
}

/// Whether a script does something to the process or the file of one server, which the other members have no part in.
fn is_for_one(script: &Script) -> bool {
    let begins = |words: &[String], with: &str| words.join(" ").starts_with(with);
    let mut steps = script.steps.iter().map(|step| step.words.as_slice());
    let own = [
        "the server restarts",
        "the server crashes",
        "the configuration becomes",
    ];
    steps.any(|words| own.iter().any(|step| begins(words, step)))
}

fn servers(kind: Kind, scripts: &[Script]) -> Result<Services> {
    let mut servers = BTreeMap::new();
    for script in scripts {
        if !servers.contains_key(&script.config) {
            let server = Server::start(kind, &script.config)
                .with_context(|| format!("for {}: {}", script.name, script.config))?;
            servers.insert(script.config.clone(), Arc::new(Service::One(server)));
        }
    }
    Ok(servers)
}

/// Whether it is about connections that break off or say nothing, or bind a login: a session of BOSH has none.
fn breaks_off(script: &Script) -> bool {
    let words = script.steps.iter().flat_map(|step| &step.words);
    let mut words = words.map(String::as_str);
    words.any(|word| ["drops", "resumes", "connected"].contains(&word))
        || script.name.starts_with("bad-input-sasl")
}

/// What clients see is the same, however they connect.
async fn run_as_browsers(all: &[Script]) -> Result<usize> {
    let mut failed = 0;
    for way in [Way::WebSocket, Way::Bosh] {
        let fits = |script: &&Script| !script.only_tcp && (way != Way::Bosh || !breaks_off(script));
        let scripts = all.iter().filter(fits).cloned();
        let scripts: Vec<Script> = scripts.map(|script| Script { way, ..script }).collect();
        let (total, servers) = (scripts.len(), servers(Kind::Eider, &scripts)?);
        let failed_there = run_all(scripts, servers).await?;
        tell(&format!(", by {way:?}"), total, failed_there);
        failed += failed_there;
    }
    Ok(failed)
}

/// One cluster after the other: all at once are more processes than a small machine bears.
async fn run_at_members(scripts: Vec<Script>) -> Result<usize> {
    let mut groups: BTreeMap<String, Vec<Script>> = BTreeMap::new();
    for script in scripts {
        groups
            .entry(script.config.clone())
            .or_default()
            .push(script);
    }
    let database = Arc::new(Postgres::start(&["fsync=off", "max_connections=300"])?);
    let mut failed = 0;
    for (config, scripts) in groups {
        let cluster = Cluster::start_on(database.clone(), MEMBERS, &config)
            .with_context(|| format!("a cluster with {config:?}"))?;
        let services = BTreeMap::from([(config, Arc::new(Service::Members(cluster)))]);
        failed += run_all(scripts, services).await?;
    }
    Ok(failed)
}

async fn run_all(scripts: Vec<Script>, servers: Services) -> Result<usize> {
    let permits = Arc::new(Semaphore::new(PARALLEL));
    let mut running = Vec::new();
    for (number, script) in scripts.into_iter().enumerate() {
        let (permits, server) = (permits.clone(), servers[&script.config].clone());
        let name = script.name.clone();
        let task = tokio::spawn(async move {
            let _permit = permits.acquire_owned().await?;
            let done = once(&script, &server, number).await;
            anyhow::Ok((script, server, done))
        });
        running.push((name, task));
    }
    let mut doubtful = Vec::new();
    for (name, task) in running {
        match task.await?? {
            (_, _, Ok(())) => println!("ok      {name}"),
            (script, server, Err(why)) => {
                println!("again   {name}\n    {why:#}");
                doubtful.push((script, server));
            }
        }
    }
    again(doubtful).await
}

async fn once(script: &Script, service: &Service, number: usize) -> Result<()> {
    let number = match service {
        Service::One(_) => number,
        Service::Members(cluster) => apart(script, cluster, number).await?,
    };
    tokio::time::timeout(LONGEST, run::run_at(script, &service.servers(), number))
        .await
        .context("takes too long")?
}

/// A number by which the first accounts of a script have a home each; no other script has it.
async fn apart(script: &Script, cluster: &Cluster, number: usize) -> Result<usize> {
    let accounts: Vec<_> = script.accounts.iter().take(MEMBERS.into()).collect();
    if accounts.len() < 2 {
        return Ok(number);
    }
    let (numbers, host) = (
        (0..TRIES).map(|try_| number + try_ * STEP),
        &cluster.members[0].domain,
    );
    let names = |number| {
        accounts
            .iter()
            .map(move |one| format!("{one}-{number}@{host}"))
    };
    let names: Vec<String> = numbers.clone().flat_map(names).collect();
    let homes = cluster.homes_of(&names).await?;
    let are_apart = |homes: &[String]| homes.iter().collect::<BTreeSet<_>>().len() == homes.len();
    let mut tried = numbers.zip(homes.chunks(accounts.len()));
    let found = tried.find(|(_, homes)| are_apart(homes));
    Ok(found.context("all accounts have one home")?.0)
}

/// Runs once more, alone and with accounts of their own, what failed among all the others: where a script orders what two
/// clients see, a busy machine may show it otherwise. More than a few are no accident.
async fn again(doubtful: Vec<(Script, Arc<Service>)>) -> Result<usize> {
    if doubtful.len() > DOUBTFUL_MAX {
        return Ok(doubtful.len());
    }
    let mut failed = 0;
    for (number, (script, server)) in doubtful.into_iter().enumerate() {
        match once(&script, &server, AGAIN + number).await {
            Ok(()) => println!("ok      {} (again)", script.name),
            Err(why) => {
                failed += 1;
                println!("FAILED  {}\n    {why:#}", script.name);
            }
        }
    }
    Ok(failed)
}

fn tell(what: &str, total: usize, failed: usize) {
    println!(
        "\nprotocol scripts{what}: {} passed, {failed} failed\n",
        total - failed
    );
}

#[tokio::main]
async fn main() -> Result<ExitCode> {
    let (mut kind, mut only) = (Kind::Eider, None);
    let mut words = Vec::new();
    for argument in std::env::args().skip(1) {
        match argument.as_str() {
            "--against-prosody" => kind = Kind::Prosody,
            "--members" => only = Some(Only::Members),
            "--browsers" => only = Some(Only::Browsers),
            other if other.starts_with("--") => {}
            other => words.push(other.to_owned()),
        }
    }
    let mut all = scripts()?;
    if !words.is_empty() {
        all.retain(|script| words.iter().any(|word| script.name.contains(word)));
    }
    if kind == Kind::Prosody {
        all.iter_mut().for_each(|script| script.config.clear());
    }
    let mut failed = 0;
    if only.is_none() {
        let servers = servers(kind, &all)?;
        failed += run_all(all.clone(), servers).await?;
        tell("", all.len(), failed);
        all.retain(|script| script.config.is_empty());
    }
    if kind == Kind::Eider && only != Some(Only::Members) {
        failed += run_as_browsers(&all).await?;
    }
    all.retain(|script| !is_for_one(script));
    if kind == Kind::Eider && only != Some(Only::Browsers) && !all.is_empty() {
        let total = all.len();
        let failed_there = run_at_members(all).await?;
        tell(", each account at another home", total, failed_there);
        failed += failed_there;
    }
    Ok(if failed == 0 {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}
