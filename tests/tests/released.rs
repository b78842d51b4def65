//! Tests that this version reads the data of every release on both engines, loads its configuration, and does not run beside a
//! cluster member that is too old.
//!
//! Each directory in `tests/released` has the data that one release wrote. The harness's `Server::start` creates a data directory
//! and starts a server, so the tests stop that server, put the released data in place, and `run` it again.
//! `tests/released/README.md` describes the files, and when a directory is added.
//!
//! A `Peer` plays the member that is too old. It takes part in the Raft store without an XMPP server, and publishes the *member
//! record* that the test gives it. That is the entry in which a member describes its version and capabilities. `Members` accesses
//! the cluster's tables in PostgreSQL, and a `run` identifies one process of a member.

use std::fs::File;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use bytes::Buf;
use eider_storage::{Config, Members, PostgresConfig};
use eider_tests::harness::postgres::Postgres;
use eider_tests::harness::{
    Kind, Peer, Server, WEBHOOK_SECRET, Webhook, free_port, is_long, repository,
    temporary_directory,
};
use eider_tests::load::certs;
use eider_tests::scripts::client::{Client, Transport};
use eider_tests::scripts::parse;
use eider_tests::scripts::pattern::Values;
use eider_tests::scripts::run::{Exchange, Run};
use eider_tests::scripts::steps;
use rustls::ClientConfig;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName};
use serde_json::Value;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use crate::waiting::until;

const PASSWORD: &str = "compat-pass-1";
/// The join secret of the stored clusters.
const JOIN_SECRET: &str = "00112233445566778899aabbccddeeff00112233445566778899aabbccddeeff";
/// The member record of 0.5.0, without the fields that describe the machine. The first byte is the record's format version. It
/// counts as unsupported because its feature `level` is too low.
const UNSUPPORTED_RECORD: &str = concat!(
    "\x01",
    r#"{"version":"0.5.0","part":{"spreads":true,"takes":false,"domains":true,"avoids_gaps":true,"sasl2":true,"#,
    r#""takes_vote":true,"level":5,"client_address":null},"archive_databases":[]}"#
);
const REFUSAL: &str = "is too old to run beside this version: a rolling upgrade cannot skip a release, \
    so first upgrade every member to 0.6.0, or stop all members and then start this version";
/// The port in the URL of the stored hook `crm`. `free_port` never returns it.
const HOOK_PORT: u16 = 14_911;
/// The offset of the length field in a Raft log segment.
const SEGMENT_LENGTH_OFFSET: usize = 44;
/// The host whose certificate a cluster may have ordered.
const ACME_HOST: &str = "eider.example";
/// That host's certificate, if the cluster's database has everything that a recovery needs.
const RECOVERED_CERTIFICATE: &str = "cluster/recovered.pem";

fn releases() -> Result<Vec<PathBuf>> {
    let entries = std::fs::read_dir(repository().join("tests/released"))?;
    let mut releases: Vec<_> = entries
        .map(|entry| Ok(entry?.path()))
        .collect::<Result<Vec<_>>>()?;
    // The client library's stores are tested in `tests/library`.
    releases.retain(|path| path.is_dir() && !path.to_string_lossy().ends_with("-library"));
    ensure!(!releases.is_empty(), "no released version");
    releases.sort();
    Ok(releases)
}

/// Only the last release keeps its configuration.
fn releases_with_options() -> Result<Vec<PathBuf>> {
    let mut releases = releases()?;
    releases.retain(|path| path.join("all-options.toml").exists());
    ensure!(!releases.is_empty(), "no released configuration");
    Ok(releases)
}

/// Checks all data of the release in `release`. Its SQLite file and its cluster can have different tokens and secrets, so
/// `secrets` is the directory with those of the database that the server runs on.
async fn check(server: &Server, release: &Path, secrets: &Path) -> Result<()> {
    if release.join("owner").exists() {
        let log = server.log_of_run();
        ensure!(!log.contains("another installation"), "{log}");
    }
    let values = read_values(secrets)?;
    if let Some(device) = values.get("push_device") {
        check_push(server, device).await?;
    }
    if let Some(secret) = values.get("hook_secret") {
        check_hook(server, secret).await?;
    }
    run_script(server, &release.join("people.script"), values).await?;
    check_files(server, release).await?;
    check_token(server, secrets).await
}

/// Runs `occupants.script`, if the release has one.
async fn check_occupants(server: &Server, release: &Path, secrets: &Path) -> Result<()> {
    let file = release.join("occupants.script");
    if !file.exists() {
        return Ok(());
    }
    run_script(server, &file, read_values(secrets)?).await
}

fn read_values(secrets: &Path) -> Result<Values> {
    let text = read_optional(&secrets.join("values.toml"))?;
    Ok(toml::from_str(&text)?)
}

/// Runs a script whose users log in with their stored passwords and check their data.
async fn run_script(server: &Server, file: &Path, mut values: Values) -> Result<()> {
    values.insert("host".to_owned(), server.domain.clone());
    let text = std::fs::read_to_string(file)?;
    let mut run = Run {
        servers: &[server],
        remote: None,
        transport: Transport::default(),
        server_cursor: 0,
        values,
        clients: Default::default(),
        exchange: Exchange::default(),
    };
    for script in parse::parse("people", &text)? {
        let domains = script.servers.iter();
        run.values
            .extend(domains.map(|name| (name.clone(), name.clone())));
        for user in &script.accounts {
            run.values.insert(format!("{user}.user"), user.clone());
            let mut client = Client::connect(server, user, true).await?;
            client.open().await?;
            client.authenticate(PASSWORD).await?;
            client.bind("new").await?;
            run.clients.insert(format!("{user}/new"), client);
        }
        for step in &script.steps {
            let what = || format!("{}, line {}", file.display(), step.line);
            steps::step(&mut run, step).await.with_context(what)?;
        }
    }
    Ok(())
}

/// Checks that the release's uploaded files are still served.
async fn check_files(server: &Server, release: &Path) -> Result<()> {
    for file in files_below(&release.join("files"))? {
        let path = file.strip_prefix(release)?.display().to_string();
        let response = download(server, &path).await?;
        let is_served = response.ends_with(&std::fs::read(&file)?);
        ensure!(
            is_served,
            "{}: {}",
            file.display(),
            String::from_utf8_lossy(&response)
        );
    }
    Ok(())
}

/// If the release left an API token in `directory`, it can still read the accounts of its host, and no others.
async fn check_token(server: &Server, directory: &Path) -> Result<()> {
    let file = directory.join("token");
    if !file.exists() {
        return Ok(());
    }
    let token = std::fs::read_to_string(file)?;
    for (account, status) in [("erik@tenant.localhost", 200), ("anna@localhost", 403)] {
        let request = format!("user-show?account={account}");
        let answer = server.api(token.trim(), &request, Value::Null).await?;
        ensure!(answer.status == status, "{account}: {}", answer.body);
    }
    Ok(())
}

/// The device that Paul registered with the service `backend` still gets notifications.
async fn check_push(server: &Server, device: &str) -> Result<()> {
    let mut service = Webhook::start().await?;
    let url = &service.url;
    server.change_config(&format!(
        "[[push.services]]\nkind = 'webhook'\nname = 'backend'\nurl = '{url}'\nkey = '{WEBHOOK_SECRET}'"
    ))?;
    server.command(&["reload".to_owned()], "").await?;
    let test = ["push", "test", "paul@localhost"].map(str::to_owned);
    let receive = async { anyhow::Ok(service.call().await?.answer(200, "")) };
    let (_, notification) = tokio::try_join!(server.command(&test, ""), receive)?;
    ensure!(notification["device_id"] == device, "{notification}");
    Ok(())
}

/// Checks that the hook `crm` still signs its requests with its stored secret. The stored URL has a fixed port, so concurrent
/// tests take turns listening on it. No script triggers the hook, so a server connects only for `eider hook test`, while its own
/// test has the port.
async fn check_hook(server: &Server, secret: &str) -> Result<()> {
    let mut receiver = None;
    let listens = async || {
        receiver = Webhook::start_on(HOOK_PORT).await.ok();
        Ok(receiver.is_some())
    };
    until("the hook's port is free", listens).await?;
    let mut receiver = receiver.context("no receiver")?;
    let test = ["hook", "test", "crm"].map(str::to_owned);
    let receive = async {
        let call = receiver.call().await?;
        call.verify(secret)?;
        anyhow::Ok(call.answer(200, ""))
    };
    tokio::try_join!(server.command(&test, ""), receive)?;
    Ok(())
}

/// The configuration that a release's data depends on.
fn options(release: &Path) -> Result<String> {
    read_optional(&release.join("server.toml"))
}

/// The text of a file, which is empty if there is no such file.
fn read_optional(file: &Path) -> Result<String> {
    Ok(if file.exists() {
        std::fs::read_to_string(file)?
    } else {
        String::new()
    })
}

/// Lists a directory's files recursively. Empty if it does not exist.
fn files_below(directory: &Path) -> Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    if !directory.exists() {
        return Ok(files);
    }
    for entry in std::fs::read_dir(directory)? {
        match entry?.path() {
            path if path.is_dir() => files.extend(files_below(&path)?),
            path => files.push(path),
        }
    }
    Ok(files)
}

/// Opens a TLS connection to a port of the server, with this server name.
async fn tls(
    server: &Server,
    port: u16,
    name: &str,
    trust: ClientConfig,
) -> Result<TlsStream<TcpStream>> {
    let socket = TcpStream::connect((server.address, port)).await?;
    let name = ServerName::try_from(name.to_owned())?;
    Ok(TlsConnector::from(Arc::new(trust))
        .connect(name, socket)
        .await?)
}

/// Requests a path from the web listener, and returns the response.
async fn download(server: &Server, path: &str) -> Result<Vec<u8>> {
    let trust = server.tls_config()?;
    let mut socket = tls(server, server.web_port, &server.domain, trust).await?;
    let request = format!("GET /{path} HTTP/1.0\r\nHost: localhost\r\n\r\n");
    socket.write_all(request.as_bytes()).await?;
    let mut answer = Vec::new();
    // The server may close the connection abruptly.
    let _ = socket.read_to_end(&mut answer).await;
    Ok(answer)
}

#[tokio::test]
async fn databases_open_on_sqlite() -> Result<()> {
    for release in releases()? {
        let server = Server::start(Kind::Eider, &options(&release)?)?;
        server.terminate()?;
        let file = server.directory.join("data/eider.sqlite");
        std::fs::copy(release.join("eider.sqlite"), file)?;
        // A log that the first run has left would be applied to the release's file.
        let _ = std::fs::remove_file(server.directory.join("data/eider.sqlite-wal"));
        copy_uploads(&release, &server)?;
        server.run()?;
        let failed = || {
            format!(
                "{}, with this log:\n{}",
                release.display(),
                server.log_of_run()
            )
        };
        check(&server, &release, &release)
            .await
            .with_context(failed)?;
        check_occupants(&server, &release, &release)
            .await
            .with_context(failed)?;
    }
    Ok(())
}

#[tokio::test]
async fn backups_are_restored_into_postgres() -> Result<()> {
    let database = Postgres::start(&["fsync=off"])?;
    for (number, release) in releases()?.iter().enumerate() {
        let server = Server::start(Kind::Eider, &options(release)?)?;
        server.terminate()?;
        let url = database.database(&format!("release{number}"))?;
        server.change_config(&format!("[storage]\nengine = 'postgres'\ndsn = '{url}'"))?;
        let backup = release.join("backup").display().to_string();
        server.command(&["restore".to_owned(), backup], "").await?;
        copy_uploads(release, &server)?;
        server.run()?;
        check(&server, release, &release.join("cluster")).await?;
        check_occupants(&server, release, &release.join("cluster")).await?;
    }
    Ok(())
}

/// A member starts on the Raft store and the database that a stopped member of each release has left.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stopped_clusters_are_upgraded() -> Result<()> {
    let database = Postgres::start(&["fsync=off"])?;
    let clusters = releases()?
        .into_iter()
        .map(|release| release.join("cluster"));
    let clusters: Vec<PathBuf> = clusters.filter(|cluster| cluster.exists()).collect();
    ensure!(!clusters.is_empty(), "no released version has a cluster");
    for (number, cluster) in clusters.iter().enumerate() {
        let name = format!("cluster{number}");
        let (url, port) = (database.database(&name)?, free_port()?);
        database.load(&name, File::open(cluster.join("database.sql"))?)?;
        let certificate = cluster.join(format!("{ACME_HOST}.pem"));
        let release = cluster.parent().context("a release")?;
        let config = format!("{}\n{}", hosts(certificate.exists()), options(release)?);
        let server = Server::start(Kind::Eider, &config)?;
        server.terminate()?;
        server.change_config(&member_options(&url, port))?;
        load_archive(cluster, &database, &format!("archive{number}"), &server)?;
        copy(
            &cluster.join("files"),
            &server.directory.join("data/cluster"),
        )?;
        copy_uploads(release, &server)?;
        server.change_config(&format!(
            "[uploads]\ndirectory = '{}'",
            server.directory.join("data/uploads").display()
        ))?;
        server.run()?;
        check(&server, release, cluster).await?;
        check_occupants(&server, release, cluster).await?;
        check_certificate(&server, &certificate).await?;
    }
    Ok(())
}

/// A member without the Raft store reads the heartbeat in a released database. The long form also recovers the certificate and
/// the pin, because `eider cluster recover` waits for 30 seconds.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_clusters_are_read_from_the_database() -> Result<()> {
    let database = Postgres::start(&["fsync=off"])?;
    let mut recoverable = releases()?;
    recoverable.retain(|release| release.join(RECOVERED_CERTIFICATE).exists());
    ensure!(!recoverable.is_empty(), "no cluster can be recovered");

    for (number, release) in recoverable.iter().enumerate() {
        let cluster = release.join("cluster");
        let name = format!("lost{number}");
        let url = database.database(&name)?;
        database.load(&name, File::open(cluster.join("database.sql"))?)?;

        let server = Server::plan(Kind::Eider, &options(release)?)?;
        server.change_config(&member_options(&url, free_port()?))?;
        server.change_config("[cluster]\nauto_recover = true\nauto_recover_seconds = 10")?;
        load_archive(&cluster, &database, &format!("archive{number}"), &server)?;
        server.begin()?;

        // Only the heartbeat records which database the cluster used.
        let is_logged = async || Ok(server.log_of_run().contains("the database may be a copy"));
        until("the member notices the copy", is_logged).await?;
        if is_long() {
            check_recovery(&server, release).await?;
        }
    }
    Ok(())
}

/// Recovers the cluster that `server` waits for, which must get its certificate and Anna's pin back.
async fn check_recovery(server: &Server, release: &Path) -> Result<()> {
    let recover = ["cluster", "recover"].map(str::to_owned);
    server.command(&recover, "").await?;
    server.await_readiness()?;
    check_certificate(server, &release.join(RECOVERED_CERTIFICATE)).await?;

    let status = ["--json", "cluster", "status"].map(str::to_owned);
    let is_pinned = async || {
        let output = server.command(&status, "").await?;
        Ok(output.contains("anna@localhost"))
    };
    until("the pin is restored", is_pinned).await
}

/// The `hosts` option of a released cluster. If it had ordered a certificate, it also needs that certificate's host. Otherwise
/// the harness's default applies.
fn hosts(has_ordered: bool) -> String {
    match has_ordered {
        true => format!("hosts = [{{ name = 'localhost' }}, {{ name = '{ACME_HOST}' }}]"),
        false => String::new(),
    }
}

/// If the cluster had an archive database, loads it into the new database `name`, and configures it.
fn load_archive(cluster: &Path, postgres: &Postgres, name: &str, server: &Server) -> Result<()> {
    let dump = cluster.join("archive.sql");
    if !dump.exists() {
        return Ok(());
    }
    let url = postgres.database(name)?;
    postgres.load(name, File::open(dump)?)?;
    server.change_config(&format!(
        "[[storage.archives]]\nname = 'one'\ndsn = '{url}'"
    ))
}

/// Copies the release's uploaded files, and the file that names its database, into the server's data directory.
fn copy_uploads(release: &Path, server: &Server) -> Result<()> {
    let owner = release.join("owner");
    if owner.exists() {
        std::fs::copy(owner, server.directory.join("data/owner"))?;
    }
    let uploads = release.join("uploads");
    match uploads.exists() {
        true => copy(&uploads, &server.directory.join("data/uploads")),
        false => Ok(()),
    }
}

/// If the cluster had ordered a certificate, checks that the server presents it.
async fn check_certificate(server: &Server, ordered: &Path) -> Result<()> {
    if !ordered.exists() {
        return Ok(());
    }
    let ordered = CertificateDer::from_pem_file(ordered)?;
    // Skip verification, because the issuing CA no longer exists.
    let trust = Arc::unwrap_or_clone(certs::client_config()?);
    let shown = tls(server, server.direct_port, ACME_HOST, trust).await?;
    let shown = shown.get_ref().1.peer_certificates().unwrap_or_default();
    ensure!(shown.first() == Some(&ordered), "another certificate");
    Ok(())
}

fn member_options(url: &str, port: u16) -> String {
    format!(
        "[cluster]\njoin_secret = '{JOIN_SECRET}'\naddress = '127.0.0.1'\nport = {port}\n\
         [storage]\nengine = 'postgres'\ndsn = '{url}'"
    )
}

/// The database is already migrated, as after an unfinished upgrade, so only the record reveals the old member.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_refuses_to_start_beside_an_unsupported_one() -> Result<()> {
    let database = Postgres::start(&["fsync=off"])?;
    let url = &database.database("unsupported")?;
    let old = Peer::start(None, JOIN_SECRET).await?;
    old.publish(UNSUPPORTED_RECORD).await?;
    let mut config = PostgresConfig::new(url);
    let members = Members::open(&config).await?;
    // Record the peer's cluster and address in the database, so that the new member joins it instead of founding its own.
    members.found(old.run.cluster, old.id).await?;
    members
        .announce(old.id, &old.address.to_string(), Some(old.run.cluster))
        .await?;
    // The new member refuses only if the old one has a connection to the database. Otherwise it assumes that the old one has
    // stopped, and waits for its lease to expire. So keep a connection open in the name of the peer's run.
    config.run = Some(old.run);
    let connected = eider_storage::open(&Config::Postgres(config)).await?;

    let started = Server::start(Kind::Eider, &member_options(url, free_port()?));
    let refusal = format!("{:#}", started.err().context("the member has started")?);
    ensure!(refusal.contains(REFUSAL), "{refusal}");
    connected.close().await;
    old.end().await;
    Ok(())
}

/// The record of a stopped member lasts until its lease expires, which can be after the others have started with this version.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unsupported_member_that_has_stopped_keeps_nobody_from_starting() -> Result<()> {
    let database = Postgres::start(&["fsync=off"])?;
    let url = database.database("stopped")?;
    let port = free_port()?;
    let first = Server::start(Kind::Eider, &member_options(&url, port))?;
    let old = Peer::start(Some((Ipv4Addr::LOCALHOST, port).into()), JOIN_SECRET).await?;
    old.publish(UNSUPPORTED_RECORD).await?;
    old.end().await;

    let second = Server::start(Kind::Eider, &member_options(&url, free_port()?))?;
    ensure!(!first.has_ended()? && !second.has_ended()?);
    Ok(())
}

/// A running member locks the old one out of the database, and keeps running itself. `register` shows the effect, because the
/// database accepts a run only until it is fenced.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unsupported_member_that_starts_later_is_fenced() -> Result<()> {
    let database = Postgres::start(&["fsync=off"])?;
    let url = &database.database("unsupported")?;
    let port = free_port()?;
    let server = Server::start(Kind::Eider, &member_options(url, port))?;
    let members = Members::open(&PostgresConfig::new(url)).await?;
    let old = Peer::start(Some((Ipv4Addr::LOCALHOST, port).into()), JOIN_SECRET).await?;
    members.register(old.run).await?;

    old.publish(UNSUPPORTED_RECORD).await?;
    let is_logged = async || Ok(server.log_of_run().contains("too old to run beside"));
    until("the old member is fenced", is_logged).await?;
    ensure!(members.register(old.run).await == Err(eider_storage::Error::Fenced));
    ensure!(!server.has_ended()?, "the new member has exited");
    old.end().await;
    Ok(())
}

/// Copies a directory recursively. The repository stores Raft log segments without their trailing zeros, so each is extended to
/// the length that its header records.
fn copy(from: &Path, to: &Path) -> Result<()> {
    std::fs::create_dir_all(to)?;
    for entry in std::fs::read_dir(from)? {
        let entry = entry?;
        let (from, to) = (entry.path(), to.join(entry.file_name()));
        if from.is_dir() {
            copy(&from, &to)?;
            continue;
        }
        std::fs::copy(&from, &to)?;
        if from.extension().is_some_and(|kind| kind == "segment") {
            let segment = std::fs::read(&from)?;
            let length = (&segment[SEGMENT_LENGTH_OFFSET..]).get_u64_le();
            File::options().write(true).open(to)?.set_len(length)?;
        }
    }
    Ok(())
}

/// The code spans in the first column of the "Removed" tables in the changelog's first section.
fn removed_names(changelog: &str) -> Vec<&str> {
    let section = changelog.split("\n## ").nth(1).unwrap_or_default();
    let mut parts = section.split("\n### ");
    let removed = parts.find(|part| part.starts_with("Removed\n"));
    let rows = removed.unwrap_or_default().lines();
    rows.filter_map(|row| row.strip_prefix('|')?.split('|').next())
        .flat_map(|cell| cell.split('`').skip(1).step_by(2))
        .collect()
}

/// Removes an option such as `hosts.rooms.creators`, from every table of an array on its path.
fn remove_option(value: &mut toml::Value, path: &str) {
    match (value, path.split_once('.')) {
        (toml::Value::Array(items), _) => {
            for item in items {
                remove_option(item, path);
            }
        }
        (toml::Value::Table(table), None) => drop(table.remove(path)),
        (toml::Value::Table(table), Some((key, rest))) => {
            if let Some(inner) = table.get_mut(key) {
                remove_option(inner, rest);
            }
        }
        _ => {}
    }
}

#[test]
fn only_the_first_column_of_the_current_section_counts_as_removed() {
    let changelog = "# Changelog\n## 2\n### New\n| `a` |\n### Removed\n`b`\n| `c`, `d.e` | `f` |\n### Fixed\n| `g` |\n\
                     ## 1\n### Removed\n| `h` |\n";
    assert_eq!(removed_names(changelog), ["c", "d.e"]);
}

#[test]
fn configurations_load() -> Result<()> {
    let directory = temporary_directory()?;
    let file = directory.join("all-options.toml");
    let changelog = std::fs::read_to_string(repository().join("CHANGELOG.md"))?;
    for release in releases_with_options()? {
        let text = std::fs::read_to_string(release.join("all-options.toml"))?;
        let mut options = toml::Value::Table(toml::from_str(&text)?);
        for name in removed_names(&changelog) {
            remove_option(&mut options, name);
        }
        std::fs::write(&file, toml::to_string(&options)?)?;

        let checked = eider_tests::harness::isolated(eider_tests::harness::eider()?)
            .current_dir(&directory)
            .arg("--config")
            .arg(&file)
            .args(["config", "check"])
            .output()?;
        let errors = String::from_utf8_lossy(&checked.stderr);
        ensure!(checked.status.success(), "{}: {errors}", release.display());
    }
    std::fs::remove_file(file)?;
    Ok(std::fs::remove_dir(directory)?)
}
