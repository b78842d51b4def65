//! Tests who owns and who holds an upload store: an empty database is refused, a copy deletes nothing until it has adopted the
//! store, and differences between the store and the database are only reported.

use anyhow::{Context, Result, ensure};
use eider_tests::harness::postgres::Postgres;
use eider_tests::harness::{Bucket, Kind, Server};

use crate::commands::{logged, refused, run};
use crate::uploads::bench::{Bench, Browser, FileLocation, log_in, slot};
use crate::waiting::until;

fn has_finding(server: &Server, id: &str) -> Result<bool> {
    let findings = server.json_rows(&["check", "--no-dns"])?;
    Ok(findings.iter().any(|one| one["id"] == id))
}

async fn until_held(server: &Server, value: u8) -> Result<()> {
    // The metric's help text begins with a 1 too.
    let line = format!("\neider_upload_store_held {value}");
    until(&line, async || Ok(server.metrics().await?.contains(&line))).await
}

/// Starts the server, and uploads one file of anna's. Returns its URL.
async fn with_a_file(server: &Server, bucket: Option<&Bucket>) -> Result<String> {
    server.run()?;
    server.add_accounts(&["anna".to_owned()], "pencil").await?;
    let mut anna = log_in(server, "anna").await?;
    let slot = slot(&mut anna, "a.txt", 3, "").await?;
    let browser = Browser::new(server, bucket)?;
    browser.exchange(&slot, b"abc").await?;
    until_held(server, 1).await?;
    Ok(slot.get)
}

fn id_in(url: &str) -> Result<&str> {
    url.rsplit('/').nth(1).context("no id")
}

/// The original is stopped, so that only its location protects the store.
async fn check_copy(original: &Server, copy: &Server, bucket: &Bucket) -> Result<()> {
    for server in [original, copy] {
        server.change_config(&bucket.config())?;
        server.trust(&bucket.trusted);
    }
    let url = with_a_file(original, Some(bucket)).await?;
    let id = id_in(&url)?;
    let file = bucket.files().join(&id[..2]).join(id);
    original.terminate()?;
    let backup = original.directory.join("backup");
    run(original, &format!("backup {}", backup.display()), "").await?;

    run(copy, &format!("restore {}", backup.display()), "").await?;
    run(copy, "user erase anna@localhost", "").await?;
    copy.run()?;
    until_held(copy, 0).await?;
    refused(copy, "upload prune --unknown", "another location").await?;
    ensure!(has_finding(copy, "uploads-not-adopted")?);
    ensure!(file.exists(), "the copy has deleted the original's file");

    run(copy, "storage adopt", "").await?;
    until("the erasure is completed", async || Ok(!file.exists())).await?;
    ensure!(run(copy, "audit", "").await?.contains("uploads-claimed"));
    refused(original, "upload prune --unknown", "another location").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_on_sqlite_deletes_only_after_an_adoption() -> Result<()> {
    let original = Server::plan(Kind::Eider, "")?;
    let copy = Server::plan(Kind::Eider, "")?;
    check_copy(&original, &copy, &Bucket::start("*")?).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_on_postgresql_deletes_only_after_an_adoption() -> Result<()> {
    let database = Postgres::start(&["fsync=off"])?;
    let plan = |name: &str| {
        let dsn = database.database(name)?;
        let options = format!("storage = {{ engine = 'postgres', dsn = '{dsn}' }}");
        Server::plan(Kind::Eider, &options)
    };
    check_copy(&plan("original")?, &plan("drill")?, &Bucket::start("*")?).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_move_to_postgresql_needs_no_adoption_and_an_empty_database_is_refused() -> Result<()> {
    let database = Postgres::start(&["fsync=off"])?;
    let server = Server::plan(Kind::Eider, "")?;
    with_a_file(&server, None).await?;
    server.terminate()?;

    let dsn = database.database("moved")?;
    let options = format!("storage = {{ engine = 'postgres', dsn = '{dsn}' }}");
    let target = server.directory.join("target.toml");
    let data = server.directory.join("data");
    let text = format!("data_directory = '{}'\n{options}", data.display());
    std::fs::write(&target, text)?;
    let copy = format!("storage copy --to {}", target.display());
    run(&server, &copy, "").await?;
    server.change_config(&options)?;
    server.run()?;
    until_held(&server, 1).await?;
    server.terminate()?;

    let empty = database.database("mistyped")?;
    server.change_config(&format!("storage.dsn = '{empty}'"))?;
    let refusal = server.run().err().context("it has started")?.to_string();
    ensure!(refusal.contains("missing or empty"), "{refusal}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_store_of_another_installation_is_taken_only_by_a_command() -> Result<()> {
    let first = Server::plan(Kind::Eider, "")?;
    let url = with_a_file(&first, None).await?;
    first.terminate()?;
    let (uploads, id) = (first.directory.join("data/uploads"), id_in(&url)?);
    let file = uploads.join(&id[..2]).join(id);

    let options = format!("uploads.directory = '{}'", uploads.display());
    let second = Server::start(Kind::Eider, &options)?;
    refused(&second, "upload prune --unknown", "another database").await?;
    refused(&second, "storage adopt", "another database").await?;
    run(&second, "storage adopt --new", "").await?;
    ensure!(has_finding(&second, "files-unknown")?);
    run(&second, "upload prune --unknown --dry-run", "").await?;
    ensure!(file.exists());
    run(&second, "upload prune --unknown", "").await?;
    ensure!(!file.exists());

    // The database lacks the claim's newest token, as after the promotion of a lagging standby.
    second.terminate()?;
    for entry in std::fs::read_dir(uploads.join("ma"))? {
        let path = entry?.path();
        if path.extension().is_some_and(|end| end == "holder") {
            let note = std::fs::read_to_string(&path)?;
            std::fs::write(path, format!("newer-{note}"))?;
        }
    }
    second.run()?;
    logged(&second, "the wait ends by itself", 1).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_missing_file_is_reported_and_served_when_it_returns() -> Result<()> {
    let (bench, browser, mut anna) = Bench::start(FileLocation::Folder, "").await?;
    let slot = slot(&mut anna, "a.txt", 3, "").await?;
    browser.exchange(&slot, b"abc").await?;
    let file = bench.files().pop().context("no file")?;

    std::fs::remove_file(&file)?;
    ensure!(has_finding(&bench.server, "files-missing")?);
    let mut verify = bench.server.command_line()?;
    let said = verify.args(["storage", "verify"]).output()?.stderr;
    ensure!(String::from_utf8(said)?.contains("lacks files that the database lists: 1"));
    std::fs::write(&file, "abc")?;
    ensure!(browser.get(&slot.get, "").await?.body == b"abc");

    // A crash has left the recorded file under its temporary name, beside an incomplete attempt.
    bench.server.kill();
    std::fs::write(file.with_extension("0.part"), "a")?;
    std::fs::rename(&file, file.with_extension("1.part"))?;
    bench.server.run()?;
    until("the upload is finished", async || Ok(file.exists())).await?;
    ensure!(browser.get(&slot.get, "").await?.body == b"abc");

    std::fs::remove_file(&file)?;
    run(&bench.server, "upload prune --missing", "").await?;
    ensure!(!has_finding(&bench.server, "files-missing")?);
    Ok(())
}
