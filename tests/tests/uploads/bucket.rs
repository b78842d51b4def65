//! Tests cases specific to buckets: refused requests, the wrong bucket, and outages.
//!
//! With a bucket, the client uploads straight to a temporary key, so the server does not see the upload. It *finalises* the
//! upload slot later, for example at the first download: it moves the file to its permanent key, and sets `stored_at` in the
//! slot's row. Downloads are redirected to the bucket.
//!
//! `browser.exchange` uploads a file and downloads it, so the slot is finalised afterwards. `bench.files` lists the uploaded
//! files in the bucket, and `until_files` waits until there are that many.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use eider_tests::harness::{Bucket, Cluster, Kind, Server};
use eider_tests::scripts::client::Client;

use crate::uploads::bench::{
    Bench, Browser, FileLocation, Slot, TIMEOUT, log_in, slot, until_not_served,
};

/// Requests slots until the server grants one if `is_taken`, or else until it refuses.
async fn until_taken(client: &mut Client, is_taken: bool) -> Result<Option<Slot>> {
    let began = Instant::now();
    loop {
        let slot = slot(client, "a.txt", 3, "").await;
        if slot.is_ok() == is_taken {
            return Ok(slot.ok());
        }
        ensure!(began.elapsed() < TIMEOUT, "{:?}", slot.err());
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

#[tokio::test]
async fn a_bucket_takes_the_length_that_was_announced() -> Result<()> {
    let (bench, browser, mut anna) = Bench::start(FileLocation::Bucket, "").await?;
    let slot = slot(&mut anna, "a.txt", 3, "text/plain").await?;
    for wrong in ["ab", "abcd"] {
        let status = browser.put(&slot.put, wrong.as_bytes()).await?;
        ensure!(status == 403, "{wrong}: {status}");
    }
    ensure!(bench.files().is_empty());
    // Any content type is accepted, because some clients request a slot without one.
    let lines = "Content-Type: image/png\r\nContent-Length: 3\r\n";
    let answer = browser.ask("PUT", &slot.put, lines, b"abc").await?;
    ensure!(answer.status == 200, "{}", answer.head);

    let sent = browser.ask("GET", &slot.get, "", b"").await?;
    ensure!(sent.status == 302, "{}", sent.head);
    ensure!(sent.header("access-control-allow-origin") == Some("*"));
    let there = sent.header("location").context("where it is")?;
    let bucket = bench.bucket.as_ref().context("a bucket")?;
    ensure!(there.starts_with(&bucket.endpoint), "{there}");
    ensure!(there.contains("X-Amz-Expires=900"), "{there}");
    let answer = browser.get(&slot.get, "").await?;
    ensure!(answer.header("content-type") == Some("text/plain"));
    // The bucket has no leftover copy under another name.
    bench.until_files(1).await
}

/// The database is restored to a time between the upload and its first download. The slot then looks unfinalised, although the
/// file has already left its temporary key.
#[tokio::test]
async fn a_file_outlasts_a_restore_of_its_slot() -> Result<()> {
    let (bench, browser, mut anna) = Bench::start(FileLocation::Bucket, "").await?;
    let slot = slot(&mut anna, "a.txt", 3, "").await?;
    browser.exchange(&slot, b"abc").await?;
    bench.until_files(1).await?;
    let restore = "UPDATE upload SET stored_at = NULL";
    ensure!(bench.database()?.execute(restore, [])? == 1);
    ensure!(browser.get(&slot.get, "").await?.body == b"abc");
    Ok(())
}

/// The restored database has no row for one file, and another is uploaded after its account was erased.
#[tokio::test]
async fn a_file_of_an_unknown_slot_is_kept_but_a_late_one_is_not() -> Result<()> {
    let (bench, browser, mut anna) = Bench::start(FileLocation::Bucket, "").await?;
    let unknown = slot(&mut anna, "unknown.txt", 3, "").await?;
    let database = bench.database()?;
    database.busy_timeout(TIMEOUT)?;
    // Without the trigger, the row goes as in a restore, and leaves no trace.
    database.set_db_config(
        rusqlite::config::DbConfig::SQLITE_DBCONFIG_ENABLE_TRIGGER,
        false,
    )?;
    ensure!(database.execute("DELETE FROM upload", [])? == 1);
    let late = slot(&mut anna, "late.txt", 4, "").await?;
    crate::commands::run(&bench.server, "user erase anna@localhost", "").await?;
    ensure!(browser.put(&unknown.put, b"abc").await? == 200);
    ensure!(browser.put(&late.put, b"late").await? == 200);

    let began = Instant::now();
    let is_waiting = |path: &std::path::PathBuf| path.to_string_lossy().contains("arrivals");
    while bench.files().iter().any(is_waiting) {
        ensure!(began.elapsed() < 2 * TIMEOUT, "{:?}", bench.files());
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    let files = bench.files();
    ensure!(
        files.len() == 1 && std::fs::read(&files[0])? == b"abc",
        "{files:?}"
    );
    let prune = ["upload", "prune", "--unknown", "--dry-run"];
    assert_eq!(bench.server.json_rows(&prune)?[0]["unknown"], 1);
    Ok(())
}

/// The restored slot looks unused and is two days old, so its row is due for deletion. Nobody downloads the file, so the server
/// must find it by itself, and finalise the slot instead of deleting it.
#[tokio::test]
async fn a_restored_slot_is_finalised_without_a_download() -> Result<()> {
    let (bench, browser, mut anna) = Bench::start(FileLocation::Bucket, "").await?;
    let slot = slot(&mut anna, "a.txt", 3, "").await?;
    browser.exchange(&slot, b"abc").await?;
    bench.until_files(1).await?;
    bench.server.terminate()?;
    let database = bench.database()?;
    let restore = "UPDATE upload SET stored_at = NULL, made_at = made_at - 2 * 86400 * 1000000";
    ensure!(database.execute(restore, [])? == 1);
    bench.server.run()?;
    let stored = "SELECT count(stored_at) FROM upload";
    let began = Instant::now();
    while database.query_row(stored, [], |row| row.get::<_, i64>(0))? == 0 {
        ensure!(began.elapsed() < TIMEOUT, "the slot is not finalised");
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    ensure!(browser.get(&slot.get, "").await?.body == b"abc");
    Ok(())
}

#[tokio::test]
async fn a_bucket_that_refuses_is_named_with_its_reason() -> Result<()> {
    let bucket = Bucket::start("*")?;
    let server = Server::plan(Kind::Eider, &bucket.config())?;
    server.trust(&bucket.trusted);
    for (wrong, reason) in [
        ("secret_key = 'of another'", "SignatureDoesNotMatch"),
        ("access_key = 'nobody'", "InvalidAccessKeyId"),
        ("name = 'absent'", "NoSuchBucket"),
    ] {
        server.change_config(&format!("[uploads.bucket]\n{wrong}"))?;
        server.run()?;
        // The account is created in the first round.
        if wrong.contains("secret") {
            server.add_accounts(&["anna".to_owned()], "pencil").await?;
        }
        let mut anna = log_in(&server, "anna").await?;
        let refused = slot(&mut anna, "a.txt", 3, "").await.err();
        let refused = refused.context("an address")?.to_string();
        ensure!(refused.contains("resource-constraint"), "{refused}");
        let log = server.log_of_run();
        let line = log.lines().find(|line| line.contains("not served"));
        ensure!(line.is_some_and(|line| line.contains(reason)), "{log}");
        server.terminate()?;
        server.change_config(&bucket.config())?;
    }
    server.run()?;
    let mut anna = log_in(&server, "anna").await?;
    let slot = slot(&mut anna, "a.txt", 3, "").await?;
    let browser = Browser::new(&server, Some(&bucket))?;
    browser.exchange(&slot, b"abc").await
}

#[tokio::test]
async fn a_bucket_may_go_and_come_back() -> Result<()> {
    let (mut bench, browser, mut anna) = Bench::start(FileLocation::Bucket, "").await?;
    let kept = slot(&mut anna, "a.txt", 3, "").await?;
    browser.exchange(&kept, b"abc").await?;
    // This file is uploaded but not downloaded, so the server does not know yet that it exists.
    let unknown = slot(&mut anna, "a.txt", 3, "").await?;
    ensure!(browser.put(&unknown.put, b"def").await? == 200);

    let bucket = bench.bucket.as_mut().context("a bucket")?;
    bucket.stop();
    let answer = browser.ask("GET", &unknown.get, "", b"").await?;
    ensure!(answer.status == 503, "{}", answer.head);
    until_taken(&mut anna, false).await?;
    // Now that the server has noticed the outage, it does not redirect even for a file that it knows.
    let answer = browser.ask("GET", &kept.get, "", b"").await?;
    ensure!(answer.status == 503, "{}", answer.head);
    ensure!(bench.server.log_of_run().contains("Connection refused"));

    let bucket = bench.bucket.as_mut().context("a bucket")?;
    bucket.run()?;
    let new = until_taken(&mut anna, true).await?.context("an address")?;
    browser.exchange(&new, b"ghi").await?;
    for (slot, content) in [(kept, b"abc"), (unknown, b"def")] {
        ensure!(browser.get(&slot.get, "").await?.body == content);
    }
    Ok(())
}

#[tokio::test]
async fn new_keys_need_no_restart() -> Result<()> {
    let (mut bench, browser, mut anna) = Bench::start(FileLocation::Bucket, "").await?;
    let bucket = bench.bucket.as_mut().context("a bucket")?;
    let before = slot(&mut anna, "a.txt", 3, "").await?;
    ensure!(browser.put(&before.put, b"abc").await? == 200);
    bucket.replace_key("the second key")?;
    bench.server.change_config(&bucket.config())?;
    // The first download makes the server ask the bucket, which refuses the old key.
    until_taken(&mut anna, true).await?;
    ensure!(browser.get(&before.get, "").await?.body == b"abc");
    let export = bench.server.directory.join("export");
    let arguments = ["export".to_owned(), export.display().to_string()];
    bench.server.command(&arguments, "").await?;
    let mut copies = std::fs::read_dir(export.join("uploads"))?;
    ensure!(std::fs::read(copies.next().context("no file")??.path())? == b"abc");

    // After a reload, even the first URL is signed with the new key.
    bucket.replace_key("the third key")?;
    bench.server.change_config(&bucket.config())?;
    let output = bench.server.command(&["reload".to_owned()], "").await?;
    ensure!(!output.contains("after a restart"), "{output}");
    let after = until_taken(&mut anna, true).await?.context("an address")?;
    browser.exchange(&after, b"def").await
}

/// Members that share a bucket need no shared directory.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_share_a_bucket() -> Result<()> {
    let mut bucket = Bucket::start("*")?;
    let cluster = Cluster::start_with(&bucket, 2)?;
    let [first, second] = &cluster.members[..] else {
        anyhow::bail!("two members");
    };
    first.add_accounts(&["anna".to_owned()], "pencil").await?;
    let mut anna = log_in(second, "anna").await?;
    let slot = slot(&mut anna, "a.txt", 3, "").await?;
    for member in [first, second] {
        let browser = Browser::new(member, Some(&bucket))?;
        browser.exchange(&slot, b"abc").await?;
    }
    let export = |name: &str| {
        [
            "export".to_owned(),
            first.directory.join(name).display().to_string(),
        ]
    };
    first.command(&export("whole"), "").await?;
    let mut copies = first.directory.join("whole/uploads").read_dir()?;
    ensure!(std::fs::read(copies.next().context("no copy")??.path())? == b"abc");

    bucket.stop();
    until_taken(&mut anna, false).await?;
    // The export must fail, and blame the outage instead of saying that the store "lacks" the file.
    let refused = first.command(&export("partial"), "").await.err();
    let refused = refused
        .context("an export without the file succeeded")?
        .to_string();
    ensure!(
        refused.contains("cannot copy a file of anna@localhost") && !refused.contains("lacks it"),
        "{refused}"
    );
    // The member stays ready, because the outage affects all members, and clients would otherwise find none.
    let said = second.fetch("/readyz").await?;
    ensure!(said.contains(" 200 "), "clients find no member: {said}");
    bucket.run()?;

    // A member with the wrong bucket is not ready, however. The test's S3 server keeps each bucket in a directory, so this
    // creates an empty one, which lacks the marker file that identifies the right store.
    second.terminate()?;
    std::fs::create_dir(bucket.files().with_file_name("others"))?;
    second.change_config("[uploads.bucket]\nname = 'others'")?;
    second.run()?;
    until_not_served(second).await
}
