//! The server's own backups: by default, before a migration, to a directory, to a bucket, and in a cluster.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use eider_tests::harness::{Bucket, Cluster, Kind, Server, eider, isolated, repository};
use eider_tests::scripts::client::Client;
use rusqlite::Connection;
use serde_json::Value;

use crate::commands::{logged, refused, run};
use crate::import_batches::history;
use crate::uploads::bench::{Browser, log_in, slot};
use crate::waiting::until;

const WRITTEN: &str = "backup written";
const FAILED: &str = "a scheduled backup has failed";

/// The shell block of the manual's page on backups that contains `text`.
pub fn from_manual(text: &str) -> Result<String> {
    let page = fs::read_to_string(repository().join("docs/operate/backup-and-restore.md"))?;
    let mut blocks = page
        .split("```sh\n")
        .skip(1)
        .filter_map(|rest| rest.split("```").next());
    let block = blocks.find(|block| block.contains(text));
    Ok(block.context("the manual has no such block")?.to_owned())
}

/// Runs commands in the server's directory, which stands for the manual's paths.
pub fn shell(server: &Server, bucket: Option<&Bucket>, script: &str) -> Result<String> {
    let here = server.directory.display();
    let command = format!("{} --config {here}/eider.toml", eider()?.display());
    let script = script
        .replace(
            "sudo -u eider eider --config /etc/eider/eider.toml",
            &command,
        )
        .replace("/var/lib/eider", &format!("{here}/data"))
        .replace("/etc/eider", &format!("{here}/etc"));
    let mut shell = isolated("sh");
    shell
        .arg("-ec")
        .arg(format!("systemctl() {{ :; }}\n{script}"));
    if let Some(bucket) = bucket {
        shell.env("SSL_CERT_FILE", &bucket.trusted);
    }
    let output = shell.current_dir(&server.directory).output()?;
    let error = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{script}: {error}");
    Ok(String::from_utf8(output.stdout)?)
}

/// The kinds of the backups in the destination, the oldest first.
fn kinds(server: &Server) -> Result<String> {
    let all = server.json_rows(&["restore", "--list"])?;
    Ok(Vec::from_iter(all.iter().filter_map(|one| one["kind"].as_str())).join(" "))
}

/// The ids of the findings about backups and the upload store.
fn findings(server: &Server) -> Result<String> {
    let all = server.json_rows(&["check", "--no-dns"])?;
    let ids = all.iter().filter_map(|one| one["id"].as_str());
    let is_wanted = |id: &&str| {
        ["backup-", "upload", "files-"]
            .iter()
            .any(|of| id.starts_with(of))
    };
    Ok(Vec::from_iter(ids.filter(is_wanted)).join(" "))
}

/// Writes a backup now, and returns the number of uploads that it has copied.
async fn back_up(server: &Server) -> Result<Value> {
    let written: Value = serde_json::from_str(&run(server, "--json backup", "").await?)?;
    Ok(written["copied_uploads"].clone())
}

/// Uploads a file, and sends its link to bert.
async fn share(browser: &Browser, client: &mut Client, content: &[u8]) -> Result<String> {
    let slot = slot(client, "报告.bin", content.len(), "").await?;
    browser.exchange(&slot, content).await?;
    let message = format!(
        "<message type='chat' to='bert@localhost'><body>{}</body></message>",
        slot.get
    );
    client.send(message.as_bytes()).await?;
    // The archive's answer follows the message.
    history(client, "anna@localhost", "").await?;
    Ok(slot.get)
}

async fn add(server: &Server, users: &[&str]) -> Result<()> {
    let users = Vec::from_iter(users.iter().map(|user| (*user).to_owned()));
    server.add_accounts(&users, "pencil").await
}

fn backup_bucket(bucket: &Bucket) -> String {
    let options = bucket.config().replace("uploads.bucket", "backup.bucket");
    format!("{options}prefix = 'backups/'")
}

fn plan(bucket: &Bucket, options: &str) -> Result<Server> {
    let server = Server::plan(Kind::Eider, options)?;
    server.trust(&bucket.trusted);
    Ok(server)
}

/// `uploads` are the options of the upload store.
async fn lose_the_disk(bucket: &Bucket, uploads: &str) -> Result<()> {
    let server = plan(bucket, &format!("{uploads}{}", backup_bucket(bucket)))?;
    server.run()?;
    add(&server, &["anna", "bert", "carl"]).await?;
    logged(&server, WRITTEN, 1).await?;
    let browser = Browser::new(&server, Some(bucket))?;
    let mut anna = log_in(&server, "anna").await?;
    // The second needs a multipart upload.
    let contents = [
        b"abc".to_vec(),
        Vec::from_iter((0..17 << 20).map(|n| (n % 251) as u8)),
    ];
    let mut links = Vec::new();
    for content in &contents {
        links.push(share(&browser, &mut anna, content).await?);
        ensure!(back_up(&server).await? == 1, "each file is copied once");
    }
    ensure!(findings(&server)?.is_empty(), "{}", findings(&server)?);
    shell(&server, Some(bucket), &from_manual("tar -cPf")?)?;

    // No backup and no clean stop follow these changes. A test restore shows when the bucket has them.
    run(&server, "user erase carl@localhost", "").await?;
    run(&server, "user disable bert@localhost", "").await?;
    let scratch = plan(bucket, &backup_bucket(bucket))?;
    let is_disabled = |server: &Server| {
        let all = server.json_rows(&["user", "list"])?;
        anyhow::Ok(
            all.iter()
                .any(|one| one["account"] == "bert@localhost" && one["enabled"] == false),
        )
    };
    until("the bucket has both lists", async || {
        run(&scratch, "restore --replace --latest", "").await?;
        Ok(is_disabled(&scratch)? && scratch.directory.join("data/erased-accounts").exists())
    })
    .await?;
    server.kill();
    fs::remove_dir_all(server.directory.join("data"))?;

    server.change_config("backup.keep = 1")?;
    server.run()?;
    logged(&server, FAILED, 1).await?;
    add(&server, &["dora"]).await?;
    logged(&server, "only the backups of another database", 1).await?;
    ensure!(kinds(&server)? == "good good good doubtful doubtful");
    server.terminate()?;
    for block in ["tar -xPf", "restore --adopt --replace --latest"] {
        shell(&server, Some(bucket), &from_manual(block)?)?;
    }

    server.run()?;
    let names = run(&server, "user list --names", "").await?;
    ensure!(
        names == "anna@localhost\nbert@localhost\n" && is_disabled(&server)?,
        "{names}"
    );
    let (_, messages) = history(&mut log_in(&server, "anna").await?, "anna@localhost", "").await?;
    for (link, content) in links.iter().zip(&contents) {
        ensure!(messages.contains(link), "{messages}");
        // This browser trusts only the CA from before the loss.
        ensure!(browser.get(link, "").await?.body == *content, "{link}");
    }
    ensure!(back_up(&server).await? == 0);
    ensure!(kinds(&server)? == "doubtful doubtful good");
    ensure!(findings(&server)?.is_empty(), "{}", findings(&server)?);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_disk_is_restored_from_a_bucket() -> Result<()> {
    lose_the_disk(&Bucket::start("*")?, "").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_disk_is_restored_from_the_bucket_of_the_uploads() -> Result<()> {
    let bucket = Bucket::start("*")?;
    lose_the_disk(&bucket, &bucket.config()).await
}

/// Whether a file below `directory` has these bytes.
fn has(directory: &Path, text: &str) -> Result<bool> {
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        let is_found = match path.is_dir() {
            true => has(&path, text)?,
            false => String::from_utf8_lossy(&fs::read(path)?).contains(text),
        };
        if is_found {
            return Ok(true);
        }
    }
    Ok(false)
}

fn destination(server: &Server) -> (PathBuf, String) {
    let directory = server.directory.join("destination");
    let options = format!(
        "backup = {{ directory = '{}', keep = 2 }}",
        directory.display()
    );
    (directory, options)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_directory_keeps_files_while_they_are_needed() -> Result<()> {
    let server = Server::plan(Kind::Eider, "")?;
    let (directory, options) = destination(&server);
    server.change_config(&options)?;
    server.run()?;
    add(&server, &["anna", "bert"]).await?;
    logged(&server, FAILED, 1).await?;
    refused(&server, "restore --list", "cannot use backup.directory").await?;
    refused(&server, "backup", "cannot use backup.directory").await?;
    ensure!(!directory.exists() && findings(&server)?.contains("backup-missing"));
    ensure!(findings(&server)?.contains("backup-revocations-unread"));
    fs::create_dir(&directory)?;
    let browser = Browser::new(&server, None)?;
    share(
        &browser,
        &mut log_in(&server, "anna").await?,
        b"unmistakable",
    )
    .await?;
    ensure!(back_up(&server).await? == 1);
    server.terminate()?;

    // A copy of the data directory erases an account. That must reach neither the backups nor the original.
    let copy = Server::plan(Kind::Eider, &options)?;
    let copying = format!("cp -a data {}", copy.directory.display());
    shell(&server, None, &copying)?;
    run(&copy, "user erase bert@localhost", "").await?;
    refused(&copy, "backup", "may be a copy").await?;
    ensure!(kinds(&server)? == "good doubtful");

    // An old snapshot of the original gets the erasure that was made while it was stopped.
    shell(&server, None, "cp -a data snapshot")?;
    run(&server, "user erase anna@localhost", "").await?;
    let rolling_back =
        "rm -f data/eider.sqlite* data/erased-accounts; cp snapshot/eider.sqlite* data";
    shell(&server, None, rolling_back)?;
    server.run()?;
    ensure!(run(&server, "user list --names", "").await? == "bert@localhost\n");

    // The file stays with the last good backup that has it, and then with the doubtful one.
    for expected in ["good doubtful good", "doubtful good good"] {
        back_up(&server).await?;
        assert_eq!(kinds(&server)?, expected);
        ensure!(has(&directory, "unmistakable")?);
    }
    // For a day, a list without its backup may be that of one which another member is still writing.
    let deleting = "cd destination; time=$(basename doubtful-* .backup); rm doubtful-*; cd */
                    mv ${time#doubtful-}.files 2020-01-01T030000Z.files";
    shell(&server, None, deleting)?;
    // A backup that fails has made room before. This one fails because the upload store has lost its marker.
    share(&browser, &mut log_in(&server, "bert").await?, b"other").await?;
    let leftover = "destination/eider-backup.tmp-killed";
    shell(
        &server,
        None,
        &format!("touch -t 202001010000 {leftover}; mv data/uploads away"),
    )?;
    refused(&server, "backup", "cannot copy the uploads").await?;
    ensure!(!has(&directory, "unmistakable")? && !server.directory.join(leftover).exists());
    Ok(())
}

/// A server with accounts and one backup in a directory, which is returned with its options.
async fn with_backup() -> Result<(Server, PathBuf, String)> {
    let server = Server::plan(Kind::Eider, "")?;
    let (directory, options) = destination(&server);
    fs::create_dir(&directory)?;
    server.change_config(&options)?;
    server.run()?;
    ensure!(!findings(&server)?.contains("backup-"), "none is due yet");
    add(&server, &["anna", "bert", "carl"]).await?;
    logged(&server, WRITTEN, 1).await?;
    Ok((server, directory, options))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_interrupted_first_copy_is_continued_unless_no_backup_can_begin() -> Result<()> {
    let (server, directory, _) = with_backup().await?;
    let browser = Browser::new(&server, None)?;
    let mut anna = log_in(&server, "anna").await?;
    share(&browser, &mut anna, b"unmistakable").await?;
    ensure!(back_up(&server).await? == 1);

    // That backup began long ago, and no backup was ever finished.
    let interrupting = "cd destination; rm *.backup; cd */
                        mv $(ls *.files | tail -n 1) list; rm -f *.files; mv list 2020-01-01T030000Z.files";
    shell(&server, None, interrupting)?;
    ensure!(back_up(&server).await? == 0);

    // The next one cannot write its list, as in a full destination.
    shell(&server, None, interrupting)?;
    fs::create_dir(server.directory.join("data/eider-backup.tmp-file"))?;
    refused(&server, "backup", "cannot copy the uploads").await?;
    ensure!(!has(&directory, "unmistakable")?);
    Ok(())
}

async fn names(server: &Server) -> Result<String> {
    let lines = run(server, "user list --names", "").await?;
    Ok(lines.replace("@localhost\n", " "))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn snapshots_and_replaced_originals_delete_nothing() -> Result<()> {
    let (server, directory, options) = with_backup().await?;
    // A hard link has the same inode, as the file in a snapshot of the disk has.
    let snapshot = || {
        let clone = Server::plan(Kind::Eider, &options)?;
        let to = clone.directory.display();
        shell(
            &server,
            None,
            &format!("cp -a data {to}; ln -f data/location {to}/data"),
        )?;
        anyhow::Ok(clone)
    };
    server.terminate()?;
    let old = snapshot()?;
    back_up(&server).await?;
    let recent = snapshot()?;

    // The recent clone cannot be told from its original, which was running and so ignores its erasure.
    server.run()?;
    run(&recent, "user erase bert@localhost", "").await?;
    server.terminate()?;
    server.run()?;
    assert_eq!(names(&server).await?, "anna bert carl ");
    server.terminate()?;

    // The old one sends no erasure, and only a few backups.
    run(&old, "user erase carl@localhost", "").await?;
    let erased = shell(&server, None, "cat destination/*/erased-accounts")?;
    assert_eq!(erased.lines().count(), 1);
    for _ in 0..3 {
        refused(&old, "backup", "old snapshot").await?;
    }
    refused(&old, "backup", "no backup is written").await?;
    assert_eq!(kinds(&server)?, "good good doubtful doubtful doubtful");
    shell(&server, None, "rm destination/doubtful-*")?;
    run(&old, "storage adopt", "").await?;
    refused(&server, "backup", "has replaced it").await?;
    back_up(&old).await?;

    // A restore replaces that one at once. A job's backups in the same directory raise no doubt.
    let successor = Server::plan(Kind::Eider, &options)?;
    run(&successor, "restore --adopt --latest", "").await?;
    refused(&old, "backup", "has replaced it").await?;
    run(
        &successor,
        &format!("backup --keep 2 {}", directory.display()),
        "",
    )
    .await?;
    back_up(&successor).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_damaged_list_is_survived_and_a_missing_disk_is_noticed() -> Result<()> {
    let (server, directory, options) = with_backup().await?;
    let file = server.directory.join("by-hand.backup");
    run(&server, &format!("backup {}", file.display()), "").await?;
    server.terminate()?;
    run(&server, "user erase bert@localhost", "").await?;
    shell(
        &server,
        None,
        "echo garbled >> $(echo destination/*/erased-accounts)",
    )?;

    // A restore from a file gets the destination's records too.
    let restored = Server::plan(Kind::Eider, &options)?;
    let restoring = format!(
        "sudo -u eider eider --config /etc/eider/eider.toml restore - < {} 2>&1",
        file.display()
    );
    let said = shell(&restored, None, &restoring)?;
    ensure!(
        said.contains("erasures since this backup: 1") && said.contains("damaged lines: 1"),
        "{said}"
    );
    back_up(&server).await?;
    ensure!(!has(&directory, "garbled")?);

    shell(&server, None, "mv destination unmounted; mkdir destination")?;
    run(&server, "user erase carl@localhost", "").await?;
    refused(&server, "backup", "may not be mounted").await?;
    ensure!(fs::read_dir(&directory)?.next().is_none());
    run(&server, "storage adopt", "").await?;
    back_up(&server).await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn local_backups_expire_on_postgresql_with_a_provider() -> Result<()> {
    let cluster = Cluster::start(1, "backup.by_provider = true")?;
    let member = &cluster.members[0];
    add(member, &["anna"]).await?;
    fs::create_dir_all(member.directory.join("data/backups"))?;
    let old = member
        .directory
        .join("data/backups/2020-01-01T030000Z.backup");
    run(member, &format!("backup {}", old.display()), "").await?;
    member.terminate()?;
    member.run()?;
    cluster.await_keeper()?;
    run(member, "storage confirm-deletions", "").await?;
    until("the backup is gone", async || Ok(!old.exists())).await
}

/// Restarts a server as if its last daily backup were long ago.
fn next_day(server: &Server) -> Result<()> {
    server.terminate()?;
    let sql = r#"UPDATE meta SET value = CAST('{"at":0,"is_unfinished":false}' AS BLOB) WHERE key = 'backup_attempt'"#;
    let database = Connection::open(server.directory.join("data/eider.sqlite"))?;
    ensure!(database.execute(sql, [])? == 1);
    drop(database);
    server.run()
}

/// Waits until the schedule has recorded an attempt, and is done with it.
async fn until_idle(server: &Server) -> Result<()> {
    let database = Connection::open(server.directory.join("data/eider.sqlite"))?;
    let sql = "SELECT 1 FROM meta WHERE key = 'backup_attempt' AND CAST(value AS TEXT) ->> 'at' > 0
               AND NOT CAST(value AS TEXT) ->> 'is_unfinished'";
    until("the schedule is idle", async || {
        Ok(database.prepare(sql)?.exists([])?)
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sqlite_is_backed_up_by_default() -> Result<()> {
    let server = Server::plan(Kind::Eider, "")?;
    let (data, old) = (
        server.directory.join("data"),
        repository().join("tests/released/29d7d762"),
    );
    fs::create_dir(&data)?;
    fs::write(
        data.join("eider.sqlite"),
        fs::read(old.join("eider.sqlite"))?,
    )?;
    shell(
        &server,
        None,
        &format!("cp -R {}/uploads data", old.display()),
    )?;
    server.run()?;
    until_idle(&server).await?;
    ensure!(kinds(&server)? == "before-upgrade");
    let before = fs::read_dir(data.join("backups"))?
        .next()
        .context("none")??
        .path();
    let schema = |file: &Path| {
        let version = Connection::open(file)?
            .pragma_query_value(None, "user_version", |row| row.get::<_, i64>(0));
        anyhow::Ok(version?)
    };
    ensure!(schema(&before)? < schema(&data.join("eider.sqlite"))?);
    let restored = Server::plan(Kind::Eider, "")?;
    run(&restored, &format!("restore {}", before.display()), "").await?;

    // A week after the upgrade, its backup goes if there is a good one, and the clock is trusted.
    fs::rename(
        &before,
        data.join("backups/before-upgrade-1-2020-01-01T030000Z.backup"),
    )?;
    for _ in 0..3 {
        ensure!(back_up(&server).await?.is_null());
    }
    next_day(&server)?;
    until_idle(&server).await?;
    ensure!(server.log_of_run().contains(WRITTEN));
    run(&server, "storage confirm-deletions", "").await?;
    until("three are left", async || {
        Ok(kinds(&server)? == "good good good")
    })
    .await?;
    ensure!(findings(&server)?.contains("backup-same-disk"));

    let job = server.directory.join("job");
    fs::create_dir(&job)?;
    run(&server, &format!("backup --keep 2 {}", job.display()), "").await?;
    next_day(&server)?;
    until_idle(&server).await?;
    ensure!(!server.log_of_run().contains(WRITTEN), "the job is doubled");
    ensure!(!findings(&server)?.contains("backup-"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn postgresql_is_backed_up_once_in_a_cluster_when_asked() -> Result<()> {
    let cluster = Cluster::start(3, "")?;
    let keeper = cluster.await_keeper()?;
    let member = &cluster.members[cluster.other_than(keeper)];
    add(member, &["anna"]).await?;
    let cookie = member.console_cookie("").await?;
    let is_warned = async || {
        let page = member
            .http("GET", "/console", &[("cookie", &cookie)], "")
            .await?;
        let in_check = findings(member)?.contains("backup-missing");
        ensure!(page.status == 200 && page.body.contains("no recent backup") == in_check);
        Ok(in_check)
    };
    ensure!(is_warned().await?);
    refused(member, "backup", "no destination").await?;
    member.change_config("backup.by_provider = true")?;
    run(member, "reload", "").await?;
    ensure!(!is_warned().await?);

    let (directory, options) = destination(member);
    fs::create_dir(&directory)?;
    member.change_config("backup.by_provider = false")?;
    for one in &cluster.members {
        one.change_config(&options)?;
        run(one, "reload", "").await?;
    }
    logged(&cluster.members[keeper], WRITTEN, 1).await?;
    until("the warning ends", async || {
        Ok(!findings(member)?.contains("backup-"))
    })
    .await?;
    ensure!(!is_warned().await? && kinds(member)? == "good");
    Ok(())
}

#[tokio::test]
async fn a_replaced_database_is_reported_after_eight_days() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    let now = std::time::UNIX_EPOCH.elapsed()?.as_micros();
    for (days, is_reported) in [(7, false), (9, true)] {
        let name = format!("data/replaced-{}", now - days * 86_400_000_000);
        fs::create_dir(server.directory.join(name))?;
        assert_eq!(
            findings(&server)?.contains("backup-replaced-database"),
            is_reported
        );
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replaced_database_is_reported_after_a_move_to_postgresql() -> Result<()> {
    let cluster = Cluster::start(1, "")?;
    let member = &cluster.members[0];
    let left = fs::File::create(member.directory.join("data/eider.sqlite"))?;
    ensure!(!findings(member)?.contains("backup-replaced-database"));

    left.set_modified(std::time::UNIX_EPOCH)?;
    ensure!(findings(member)?.contains("backup-replaced-database"));
    Ok(())
}
