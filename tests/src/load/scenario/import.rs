//! Measures `eider import` with a generated export file.
//!
//! With the server stopped, the import's time is compared with that of `eider storage copy` for the same data. Its peak memory
//! is compared with that for a tenth of the messages, which shows whether memory grows with the input. With the server running,
//! the 99th percentile (p99) of chat latency is measured in *windows* of a few seconds, before and during the import.

use std::fs::File;
use std::io::{BufWriter, Write as _};
use std::path::Path;
use std::process::{Child, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::time::{Instant, sleep};

use super::chat::{Chat, Pace};
use super::{Run, failed};
use crate::harness;
use crate::load::client::Features;
use crate::load::measure::Subject;
use crate::load::process;
use crate::load::report::Row;
use crate::load::server::{Archive, Engine, HOST, Kind, Plan, Server};

/// Ends the name of the row that compares the two times.
const TIME_RATIO: &str = "import against storage copy";
/// Ends the name of the row that compares the memory with that for a tenth of the messages.
const MEMORY_RATIO: &str = "memory against a tenth";
/// Ends the name of the row that compares the p99 of chat during an import with that before it. Each is a median of windows.
const LATENCY_RATIO: &str = "p99 with import against without";

const MESSAGES_PER_ACCOUNT: u32 = 1_000;
/// Chat messages per second, before and during the import.
const CHAT_RATE: u32 = 1_000;
const WINDOW: Duration = Duration::from_secs(5);
/// The number of windows that are measured before the import.
pub(super) const BASELINE_WINDOWS: usize = 5;
pub(super) const LOGIN_TIMEOUT: Duration = Duration::from_secs(120);
const SOURCE: &str = "export.xml";
/// The imported accounts have only SCRAM-SHA-1 keys. The flag lets the import go on although the host must then stop offering
/// the other SCRAM mechanisms.
const IMPORT: [&str; 3] = ["import", SOURCE, "--withdraw-mechanisms"];
/// SCRAM-SHA-1 keys, as most old servers have them. Nobody logs in with them.
const KEYS: &str =
    "scram:6dlGYMOdZcOPutkcNY8U2g7vK9Y=,D+CSWLOshSulAsxiupA+qs2/fTE=,QSXCR+Q6sek8bf92,4096";

/// Imports into a stopped and into a running server, on each engine.
pub async fn measure(run: &mut Run<'_>) -> Result<()> {
    let options = run.options;
    for engine in &options.engine {
        if let Err(error) = into_stopped_server(run, *engine).await {
            failed("import", engine.name(), &error);
        }
        if let Err(error) = into_running_server(run, *engine).await {
            failed("chat beside an import", engine.name(), &error);
        }
    }
    Ok(())
}

fn report(run: &mut Run<'_>, engine: Engine, name: &str, value: f64, unit: &'static str) {
    let name = format!(
        "{} messages, {}: {name}",
        run.options.import_messages,
        engine.name()
    );
    run.report.add(Row::new(name, "eider").value(value, unit));
}

async fn into_stopped_server(run: &mut Run<'_>, engine: Engine) -> Result<()> {
    let plan = Plan {
        engine,
        ..Plan::accounts(1)
    };
    let messages = run.options.import_messages;
    let mut small = Server::start(Kind::Eider, run.site, &plan).await?;
    small.stop().await?;
    write_source(small.directory(), messages / 10)?;
    let (_, tenth) = wait_timed(spawn_eider(run, &small, &IMPORT)?).await?;
    drop(small);

    let mut server = Server::start(Kind::Eider, run.site, &plan).await?;
    server.stop().await?;
    write_source(server.directory(), messages)?;
    let (import, memory) = wait_timed(spawn_eider(run, &server, &IMPORT)?).await?;
    let storage = match engine {
        Engine::Sqlite => "engine = 'sqlite'".to_owned(),
        Engine::Postgres => format!(
            "engine = 'postgres'\ndsn = '{}'",
            run.site.postgres()?.database("copy").await?
        ),
    };
    let target =
        format!("data_directory = 'copy'\n[[hosts]]\nname = '{HOST}'\n[storage]\n{storage}\n");
    std::fs::write(server.directory().join("copy.toml"), target)?;
    let (copy, _) = wait_timed(spawn_eider(
        run,
        &server,
        &["storage", "copy", "--to", "copy.toml"],
    )?)
    .await?;
    report(run, engine, "import", import, "s");
    report(run, engine, "storage copy", copy, "s");
    report(run, engine, TIME_RATIO, import / copy, "times");
    report(
        run,
        engine,
        "peak memory of the import",
        memory / 1024.0,
        "MiB",
    );
    report(run, engine, MEMORY_RATIO, memory / tenth, "times");
    Ok(())
}

async fn into_running_server(run: &mut Run<'_>, engine: Engine) -> Result<()> {
    let plan = Plan {
        engine,
        archive: Archive::On,
        ..Plan::accounts(2 * run.options.pairs)
    };
    let mut server = Server::start(Kind::Eider, run.site, &plan).await?;
    write_source(server.directory(), run.options.import_messages)?;
    let clients = server.clients();
    let connections = clients.login_all(0..plan.accounts, 8, Features::ALL, LOGIN_TIMEOUT);
    let mut chat = Chat::begin(&clients, connections.await?, Pace::Rate(CHAT_RATE))?;
    sleep(run.options.warm_up_time()).await;
    // Measure the baseline before the import, because the database is busy with maintenance after it.
    let (mut without, mut with) = (Vec::new(), Vec::new());
    for _ in 0..BASELINE_WINDOWS {
        without.push(window_p99(&mut chat, &mut server).await?);
    }
    let mut import = spawn_eider(run, &server, &IMPORT)?;
    while with.is_empty() || import.try_wait()?.is_none() {
        with.push(window_p99(&mut chat, &mut server).await?);
    }
    wait_timed(import).await?;
    let [without, with] = [("without", without), ("with", with)].map(|(name, mut all)| {
        all.sort_by(f64::total_cmp);
        let (median, highest) = (all[all.len() / 2], all[all.len() - 1]);
        report(run, engine, &format!("p99 {name} import"), median, "ms");
        let name = format!("highest p99 {name} import");
        report(run, engine, &name, highest, "ms");
        median
    });
    report(run, engine, LATENCY_RATIO, with / without, "times");
    Ok(())
}

pub(super) async fn window_p99(chat: &mut Chat, server: &mut Server) -> Result<f64> {
    let row = chat
        .measure_for(&mut Subject::Server(server), WINDOW, Row::default())
        .await?;
    row.p99_ms.context("no message has arrived")
}

pub(super) fn spawn_eider(run: &Run<'_>, server: &Server, arguments: &[&str]) -> Result<Child> {
    let mut command = harness::isolated(&run.site.eider);
    command.args(["--config", "eider.toml"]).args(arguments);
    Ok(command
        .current_dir(server.directory())
        .stdout(Stdio::null())
        .spawn()?)
}

/// Waits for a command that must succeed. Returns its seconds and its peak resident memory in KiB.
pub(super) async fn wait_timed(mut child: Child) -> Result<(f64, f64)> {
    let (began, mut peak) = (Instant::now(), 0.0);
    loop {
        if let Some(status) = child.try_wait()? {
            ensure!(status.success(), "the command has failed: {status}");
            return Ok((began.elapsed().as_secs_f64(), peak));
        }
        peak = process::peak_kib(child.id()).unwrap_or(peak);
        sleep(Duration::from_millis(20)).await;
    }
}

/// Writes a XEP-0227 file with accounts that have searchable messages in their archives.
fn write_source(directory: &Path, messages: u32) -> Result<()> {
    let mut out = BufWriter::new(File::create(directory.join(SOURCE))?);
    writeln!(
        out,
        "<server-data xmlns='urn:xmpp:pie:0'><host jid='{HOST}'>"
    )?;
    for account in 0..messages.div_ceil(MESSAGES_PER_ACCOUNT) {
        writeln!(
            out,
            "<user name='old{account}' password='{KEYS}'><archive xmlns='urn:xmpp:pie:0#mam'>"
        )?;
        let first = account * MESSAGES_PER_ACCOUNT;
        for number in first..messages.min(first + MESSAGES_PER_ACCOUNT) {
            // `mixed` is a multiplicative hash of the number. It makes the ids unordered, and picks one of 10 senders and two
            // words from vocabularies of 20,011 and 1,009, so that the search index gets varied text. Messages are one second
            // apart.
            let (mixed, second) = (number.wrapping_mul(2_654_435_761), number - first);
            writeln!(
                out,
                "<result xmlns='urn:xmpp:mam:2' id='{mixed:08x}-{number}'><forwarded xmlns='urn:xmpp:forward:0'>\
                 <delay xmlns='urn:xmpp:delay' stamp='2024-01-01T00:{:02}:{:02}Z'/>\
                 <message xmlns='jabber:client' type='chat' id='m{number}' from='friend{}@example.net/phone' to='old{account}@{HOST}'>\
                 <body>shall we meet at place{} with friend{} later today</body><origin-id xmlns='urn:xmpp:sid:0' id='m{number}'/>\
                 <request xmlns='urn:xmpp:receipts'/></message></forwarded></result>",
                second / 60,
                second % 60,
                mixed % 10,
                mixed % 20_011,
                mixed % 1_009,
            )?;
        }
        writeln!(out, "</archive></user>")?;
    }
    writeln!(out, "</host></server-data>")?;
    // Sync the file now. Otherwise the kernel would write it to disk during the measurement.
    Ok(out.into_inner()?.sync_all()?)
}
