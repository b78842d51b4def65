//! Runs the protocol scripts of `tests/scripts/` in four passes: by TCP, by WebSocket, by BOSH, and against a cluster.
//! `tests/scripts/README.md` describes the command line and which scripts each pass runs. Test runners see each pass as one test.
//!
//! A script file can have *rows*: variants that share the file's first steps. Each row is a `Script` of its own, named
//! `file: label`.
//!
//! The TCP pass runs every script, and two independent rules shorten the other passes. They run only a *sample* (`is_in_sample`),
//! unless the command line names a pass or a script. They also leave out scripts that need a configuration or a server of their
//! own, because each would start another server or cluster. The *long form* (`options.long`) turns off both rules.

use anyhow::{Context, Result, ensure};
use eider_tests::harness::postgres::Postgres;
use eider_tests::harness::{Cluster, Kind, Server};
use eider_tests::scripts::client::Transport;
use eider_tests::scripts::options::{self, Options, Pass};
use eider_tests::scripts::{Script, control, parse, run};
use futures_util::{StreamExt as _, stream};
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Scripts that run at once against one server or cluster.
const SCRIPTS_AT_ONCE: usize = 6;
/// Single servers that run at once. Most have a single script, and many of those wait for a timer.
const SERVERS_AT_ONCE: usize = 5;
/// Clusters that run at once.
const CLUSTERS_AT_ONCE: usize = 3;
/// Members of a cluster.
const MEMBERS: u8 = 3;
/// How many case numbers are tried to find accounts with different homes.
const CANDIDATES: usize = 90;
/// The distance between those numbers. It exceeds the number of scripts, so two scripts never try the same number.
const CANDIDATE_STEP: usize = 10_000;
/// The time limit of one script.
const SCRIPT_TIMEOUT: Duration = Duration::from_secs(120);
/// The longest reason in the final summary.
const REASON_CHARS: usize = 600;
/// A sample has the first row of a file, and then rows at this distance.
const ROW_STEP: usize = 5;
/// Prefixes of the scripts about framing, logins and resumption, which depend on the transport.
const ABOUT_TRANSPORT: [&str; 8] = [
    "bad-input-resume",
    "bad-input-sasl",
    "bad-input-stanza",
    "session-not-bound",
    "xep-0198",
    "xep-0386-resume",
    "xep-0388",
    "xep-0478",
];
/// The files that stand for all other features by WebSocket and BOSH.
const TRANSPORT_SAMPLE: [&str; 16] = [
    "order",
    "resends",
    "rfc6120-from",
    "rfc6121-presence-end",
    "rfc6121-roster",
    "session-away",
    "session-end",
    "xep-0045-talk",
    "xep-0060-service",
    "xep-0077",
    "xep-0160",
    "xep-0280",
    "xep-0313",
    "xep-0352",
    "xep-0386",
    "xep-0484",
];

/// A script, and the number that keeps its accounts and domains apart from those of other scripts. The number does not
/// depend on filters, so a script that is run alone uses the same names.
struct Case {
    number: usize,
    script: Script,
}

/// The line about a failed script in the final summary.
fn failure(name: &str, why: &anyhow::Error) -> String {
    let why = format!("{why:#}");
    let reason = why.split(run::TRANSCRIPT_HEADING).next();
    let reason = reason.unwrap_or_default().replace('\n', " ");
    format!("{name}: {reason:.REASON_CHARS$}")
}

/// What a pass starts for each group of scripts.
#[derive(Clone)]
enum Target {
    Server(Kind),
    Cluster(Arc<Postgres>),
}

/// What scripts run against.
enum Service {
    Server(Box<Server>),
    Cluster(Cluster),
}

impl Service {
    async fn start(target: Target, config: String) -> Result<Self> {
        let start = move || match target {
            Target::Server(kind) => Ok(Self::Server(Box::new(Server::start(kind, &config)?))),
            Target::Cluster(database) => {
                Cluster::start_on(database, MEMBERS, &config).map(Self::Cluster)
            }
        };
        tokio::task::spawn_blocking(start).await?
    }

    async fn run(&self, case: &Case) -> Result<()> {
        match self {
            Self::Server(server) => run::run(&case.script, server, case.number).await,
            Self::Cluster(cluster) => {
                let mut members: Vec<&Server> = cluster.members.iter().map(|one| &**one).collect();
                if needs_own_server(&case.script) {
                    // A script that changes the configuration reloads the members in this order. The keeper must be last: it
                    // reads a new ban list at once, and members that do not have the list in their configuration yet ignore its
                    // entries.
                    members
                        .rotate_left(tokio::task::block_in_place(|| cluster.await_keeper())? + 1);
                }
                let number = with_different_homes(case, members[0]).await?;
                run::run_at(&case.script, &members, number).await
            }
        }
    }
}

/// A number for the script that gives each of its first accounts a different home, so that their stanzas cross members. The
/// number is part of the account names, whose hashes decide the homes.
async fn with_different_homes(case: &Case, member: &Server) -> Result<usize> {
    let accounts: Vec<_> = case.script.accounts.iter().take(MEMBERS.into()).collect();
    if accounts.len() < 2 {
        return Ok(case.number);
    }
    for number in (case.number..).step_by(CANDIDATE_STEP).take(CANDIDATES) {
        let name = |account| format!("{account}-{number}@{}", member.domain);
        let homes = control::homes(member, accounts.iter().map(name).collect()).await?;
        if homes.iter().flatten().collect::<BTreeSet<_>>().len() == accounts.len() {
            return Ok(number);
        }
    }
    anyhow::bail!("no accounts with different homes were found")
}

fn has_step(script: &Script, steps: &[&str]) -> bool {
    let mut lines = script.steps.iter().map(|step| step.words.join(" "));
    lines.any(|line| steps.iter().any(|step| line.starts_with(step)))
}

fn restarts(script: &Script) -> bool {
    has_step(script, &["the server restarts", "the server crashes"])
}

/// Whether the script would disturb other scripts on the same server.
fn needs_own_server(script: &Script) -> bool {
    restarts(script) || has_step(script, &["the configuration becomes"])
}

/// Whether the script is about connections that break or stay silent, or about channel binding. BOSH has neither.
fn needs_connection(script: &Script) -> bool {
    let mut words = script.steps.iter().flat_map(|step| &step.words);
    words.any(|word| ["drops", "resumes", "connected"].contains(&word.as_str()))
        || script.name.starts_with("bad-input-sasl")
}

/// Whether the default run has the script in this pass.
fn is_in_sample(pass: Pass, script: &Script) -> bool {
    let file = script.name.split(':').next().unwrap_or_default();
    let is_sampled_row = script.row.is_multiple_of(ROW_STEP);
    match pass {
        Pass::Tcp => true,
        Pass::Cluster => is_sampled_row,
        Pass::WebSocket | Pass::Bosh => {
            ABOUT_TRANSPORT.iter().any(|start| file.starts_with(start))
                || (is_sampled_row && TRANSPORT_SAMPLE.contains(&file))
        }
    }
}

/// The cases of a pass.
fn select(pass: Pass, scripts: &[Script], options: &Options) -> Vec<Case> {
    let mut cases = Vec::new();
    for (number, script) in scripts.iter().enumerate() {
        if options.samples() && !is_in_sample(pass, script) {
            continue;
        }
        let (transport, applies) = match pass {
            Pass::Tcp => (Transport::Starttls, true),
            Pass::Cluster => (Transport::Starttls, !restarts(script)),
            Pass::WebSocket => (Transport::WebSocket, !script.only_tcp),
            Pass::Bosh => (
                Transport::Bosh,
                !script.only_tcp && !needs_connection(script),
            ),
        };
        // Whether the case runs without the long form.
        let is_short = pass == Pass::Tcp || (script.config.is_empty() && !needs_own_server(script));
        if applies && (is_short || options.long) && options.selects(&script.name) {
            let mut script = script.clone();
            script.transport = transport;
            if options.against_prosody {
                script.config.clear();
            }
            cases.push(Case { number, script });
        }
    }
    cases
}

/// Groups the cases that can share a server. The largest groups come first, so that the small ones run beside them.
fn groups(cases: Vec<Case>) -> Vec<Vec<Case>> {
    let mut groups: Vec<Vec<Case>> = Vec::new();
    for case in cases {
        let can_share = |other: &Script| {
            other.config == case.script.config
                && !needs_own_server(other)
                && !needs_own_server(&case.script)
        };
        match groups.iter_mut().find(|group| can_share(&group[0].script)) {
            Some(group) => group.push(case),
            None => groups.push(vec![case]),
        }
    }
    groups.sort_by_key(|group| Reverse(group.len()));
    groups
}

/// Runs a group and returns a line for each failed script. Its server starts only now: a server that connects to
/// a component does so at once, and gives up if the script does not answer in time.
async fn run_group(target: Target, group: Vec<Case>) -> Vec<String> {
    let service = match Service::start(target, group[0].script.config.clone()).await {
        Ok(service) => Arc::new(service),
        Err(why) => {
            println!("FAILED  {}\n    no server: {why:#}", group[0].script.name);
            let names = group.iter().map(|case| &case.script.name);
            return names.map(|name| failure(name, &why)).collect();
        }
    };
    let start = |case| tokio::spawn(run_case(service.clone(), case));
    let running = stream::iter(group).map(start);
    let ended: Vec<_> = running.buffer_unordered(SCRIPTS_AT_ONCE).collect().await;
    tokio::task::block_in_place(|| drop(service));
    let failed = ended.into_iter();
    failed
        .filter_map(|end| end.unwrap_or_else(|panic| Some(panic.to_string())))
        .collect()
}

/// Runs a script and returns its name and the reason if it failed.
async fn run_case(service: Arc<Service>, case: Case) -> Option<String> {
    let began = Instant::now();
    let outcome = tokio::time::timeout(SCRIPT_TIMEOUT, service.run(&case)).await;
    let (name, seconds) = (case.script.name, began.elapsed().as_secs_f64());
    match outcome.context("timed out").and_then(|outcome| outcome) {
        Ok(()) => {
            println!("ok      {name} ({seconds:.1} s)");
            None
        }
        Err(why) => {
            println!("FAILED  {name} ({seconds:.1} s)\n    {why:#}");
            Some(failure(&name, &why))
        }
    }
}

/// Runs a pass and returns a line for each failed script.
async fn run_pass(pass: Pass, cases: Vec<Case>, options: &Options) -> Result<Vec<String>> {
    let (began, total) = (Instant::now(), cases.len());
    let (target, at_once) = match pass {
        Pass::Cluster => {
            let database = Postgres::start(&["fsync=off", "max_connections=300"])?;
            (Target::Cluster(Arc::new(database)), CLUSTERS_AT_ONCE)
        }
        _ if options.against_prosody => (Target::Server(Kind::Prosody), 1),
        _ => (Target::Server(Kind::Eider), SERVERS_AT_ONCE),
    };
    let start = |group| tokio::spawn(run_group(target.clone(), group));
    let mut running = stream::iter(groups(cases))
        .map(start)
        .buffer_unordered(at_once);
    let mut failed = Vec::new();
    while let Some(lines) = running.next().await {
        failed.extend(lines?);
    }
    println!(
        "\nprotocol scripts, {}: {} passed, {} failed ({} s)\n",
        pass.name(),
        total - failed.len(),
        failed.len(),
        began.elapsed().as_secs()
    );
    Ok(failed)
}

/// The passes that have scripts to run. A selection that would test nothing is an error.
fn plan(scripts: &[Script], options: &Options) -> Result<Vec<(Pass, Vec<Case>)>> {
    let is_filtered = !options.filters.is_empty();
    let mut passes = Vec::new();
    for &pass in &options.passes {
        let cases = select(pass, scripts, options);
        if cases.is_empty() {
            ensure!(is_filtered, "the {} pass has no scripts", pass.name());
        } else {
            passes.push((pass, cases));
        }
    }
    // With `cargo test --workspace FILTER`, every test binary gets the filter. It may be meant for another one, so it need not
    // match a script.
    if is_filtered && options::filter_is_shared() {
        return Ok(passes);
    }
    for filter in &options.filters {
        let mut names = scripts.iter().map(|script| &script.name);
        let is_known = names.any(|name| options.matches(filter, name));
        ensure!(is_known, "no script or pass matches {filter:?}");
    }
    ensure!(
        !passes.is_empty(),
        "none of the selected scripts runs in the selected passes"
    );
    Ok(passes)
}

#[tokio::main]
async fn main() -> Result<ExitCode> {
    let mut options = Options::parse(std::env::args().skip(1))?;
    options.long |= std::env::var_os("EIDER_TESTS_LONG").is_some_and(|value| value == "1");
    // `--ignored` requests only the ignored tests, and there are none.
    if options.only_ignored {
        return Ok(ExitCode::SUCCESS);
    }
    let mut failures = Vec::new();
    for (pass, cases) in plan(&parse::load_all()?, &options)? {
        if options.list {
            // libtest's format for `--list`, from which test runners learn the names of the tests.
            println!("{}: test", pass.name());
        } else {
            let outcome = run_pass(pass, cases, &options).await;
            for line in outcome.unwrap_or_else(|why| vec![failure("all scripts", &why)]) {
                failures.push(format!("FAILED  {} {line}", pass.name()));
            }
        }
    }
    if failures.is_empty() {
        return Ok(ExitCode::SUCCESS);
    }
    // Last, because CI may keep only the end of the output.
    println!("{}", failures.join("\n"));
    Ok(ExitCode::FAILURE)
}
