//! Tests that files leave room for messages, and that an operator can free space on the full disk of a server with SQLite.
//!
//! A deletion needs disk space too, for the write-ahead log. The server therefore keeps a *reserve*, a file of 64 MiB beside the
//! database. A command that deletes data first removes this file if the disk is almost full. The server creates it again only
//! when there is plenty of free space.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, ErrorKind, Read as _};
use std::path::PathBuf;
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use eider_tests::harness::{Kind, Server, external, repository};
use eider_tests::scripts::client::TIMEOUT;
use futures_util::future::try_join_all;

use crate::commands::refused;
use crate::uploads::bench::{Browser, log_in, slot};
use crate::waiting::until;

const MIB: usize = 1 << 20;
/// What the server keeps for messages on this disk.
const KEPT_BYTES: u64 = 40 << 20;

/// A shell script that mounts a file system at `$0`, and writes a wrapper script to `$1`, which runs the program `$2` in this
/// mount namespace. It then waits for input, which keeps the namespace alive.
const HOLDER: &str = r#"set -e
mkdir -p "$0"
mount -t tmpfs -o size=160m,mode=700 disk "$0"
printf '#!/bin/sh\nexec nsenter --target %s --user --mount --preserve-credentials "%s" "$@"\n' $$ "$2" > "$1"
chmod +x "$1"
echo mounted
read -r _"#;

/// A small file system on a server's data directory, in a mount namespace that needs no root.
struct Disk {
    /// The process that holds the namespace until its input is closed.
    _holder: Child,
    /// The data directory, as seen from outside the namespace.
    data: PathBuf,
}

impl Disk {
    /// Mounts the file system, and makes the server and its commands run in the namespace.
    fn mount(server: &Server) -> Result<Disk> {
        let eider = PathBuf::from(server.command_line()?.get_program());
        let wrapper = server.directory.join("eider-on-disk");
        let data = server.directory.join("data");
        let mut holder = external("unshare")
            .args(["--user", "--map-root-user", "--mount", "sh", "-c", HOLDER])
            .args([&data, &wrapper, &eider])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .context("running unshare (Debian package util-linux)")?;
        let mut said = String::new();
        BufReader::new(holder.stdout.take().context("piped")?).read_line(&mut said)?;
        ensure!(said == "mounted\n", "cannot mount a tmpfs");
        let id = holder.id();
        server.use_binary(&wrapper);
        Ok(Disk {
            _holder: holder,
            data: format!("/proc/{id}/root{}", data.display()).into(),
        })
    }

    fn free_bytes(&self) -> Result<u64> {
        let stat = rustix::fs::statvfs(&self.data)?;
        Ok(stat.f_bavail * stat.f_frsize)
    }

    async fn await_reserve(&self) -> Result<()> {
        let began = Instant::now();
        while !fs::metadata(self.data.join("eider.sqlite-reserve")).is_ok_and(|file| file.len() > 0)
        {
            ensure!(began.elapsed() < TIMEOUT, "the server has no reserve");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        Ok(())
    }

    /// Waits until the server has created its reserve, and takes all other space.
    async fn fill(&self) -> Result<()> {
        self.await_reserve().await?;
        let mut filler = File::options()
            .create(true)
            .append(true)
            .open(self.data.join("filler"))?;
        let filled = io::copy(&mut io::repeat(0), &mut filler);
        ensure!(filled.is_err_and(|error| error.kind() == ErrorKind::StorageFull));
        Ok(())
    }
}

/// Runs an `eider` command. Its input is a password, for the commands that ask for one.
async fn eider(server: &Server, line: &str) -> Result<String> {
    let arguments: Vec<String> = line.split(' ').map(str::to_owned).collect();
    server.command(&arguments, "long-enough\n").await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn histories_and_accounts_can_be_deleted() -> Result<()> {
    // `plan` prepares the server without starting it, because the disk must be mounted first.
    let server = Server::plan(Kind::Eider, "")?;
    let disk = Disk::mount(&server)?;
    let history = server.directory.join("history.xml");
    let anna = crate::import_command::user("anna", &[], 2_000);
    fs::write(&history, crate::import_command::document(&[anna]))?;
    eider(&server, &format!("import {}", history.display())).await?;

    server.run()?;
    disk.fill().await?;
    ensure!(
        eider(&server, "user add bert@localhost").await.is_err(),
        "the disk is not full"
    );
    let cleared = eider(&server, "--json user clear-history anna@localhost").await?;
    ensure!(cleared.contains("2000"), "{cleared}");
    eider(&server, "user add bert@localhost").await?;

    // That deletion has used up the reserve. Restart with free space, so that the server creates a new one for the next command.
    server.terminate()?;
    fs::remove_file(disk.data.join("filler"))?;
    server.run()?;
    disk.fill().await?;
    eider(&server, "user erase anna@localhost").await?;

    // The last command runs while the server is stopped. SQLite deletes its write-ahead log when the server stops, so the disk
    // has to be filled a second time.
    server.terminate()?;
    fs::remove_file(disk.data.join("filler"))?;
    server.run()?;
    disk.fill().await?;
    server.terminate()?;
    disk.fill().await?;
    eider(&server, "user remove bert@localhost").await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_migration_goes_on_without_room_for_its_backup() -> Result<()> {
    let server = Server::plan(Kind::Eider, "")?;
    let disk = Disk::mount(&server)?;
    let old = fs::read(repository().join("tests/released/29d7d762/eider.sqlite"))?;
    fs::write(disk.data.join("eider.sqlite"), old)?;
    let mut filler = io::repeat(0).take(disk.free_bytes()? - KEPT_BYTES);
    io::copy(&mut filler, &mut File::create(disk.data.join("filler"))?)?;

    server.run()?;
    ensure!(server.log_of_run().contains("migrating without a backup"));
    ensure!(fs::read_dir(disk.data.join("backups"))?.next().is_none());
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn uploads_leave_room_for_messages_and_can_be_pruned() -> Result<()> {
    let mut server = Server::plan(Kind::Eider, "[alerts]\ninterval_seconds = 1")?;
    let disk = Disk::mount(&server)?;
    server.run()?;
    disk.await_reserve().await?;
    if let Ok(inside) = server.authority.strip_prefix(server.directory.join("data")) {
        server.authority = disk.data.join(inside);
    }
    server.add_accounts(&["anna".to_owned()], "pencil").await?;
    let mut anna = log_in(&server, "anna").await?;
    let browser = Browser::new(&server, None)?;

    // Each of these fits when its slot is requested, but only two fit together.
    let (video, mut slots) = (vec![0; 20 * MIB], Vec::new());
    for _ in 0..4 {
        slots.push(slot(&mut anna, "a.mp4", video.len(), "video/mp4").await?);
    }
    ensure!(browser.put(&slots[0].put, &video).await? == 201);
    let puts = slots[1..].iter().map(|one| browser.put(&one.put, &video));
    let mut statuses = try_join_all(puts).await?;
    statuses.sort_unstable();
    ensure!(statuses[1..] == [507, 507], "{statuses:?}");

    let refusal = loop {
        match slot(&mut anna, "a.jpg", 4 * MIB, "image/jpeg").await {
            Ok(photo) => browser.put(&photo.put, &video[..4 * MIB]).await?,
            Err(refusal) => break format!("{refusal:#}"),
        };
    };
    ensure!(refusal.contains("resource-constraint"), "{refusal}");
    // The database has written a little since the last file.
    ensure!(disk.free_bytes()? > KEPT_BYTES - MIB as u64);
    eider(&server, "user add bert@localhost").await?;

    until("the alert", async || {
        Ok(server.log_of_run().contains("disk-filling"))
    })
    .await?;
    let findings = server.json_rows(&["check"])?;
    let is_advice = |text: &str| text.contains("MiB by uploads") && text.contains("upload prune");
    ensure!(
        findings.iter().any(|one| is_advice(&one.to_string())),
        "{findings:?}"
    );

    eider(&server, "upload prune --mib 1 --dry-run").await?;
    ensure!(browser.ask("HEAD", &slots[0].get, "", b"").await?.status == 200);
    eider(&server, "upload prune --mib 1").await?;
    ensure!(browser.get(&slots[0].get, "").await?.status == 404);
    let photo = slot(&mut anna, "a.jpg", 8 * MIB, "image/jpeg").await?;
    ensure!(browser.put(&photo.put, &video[..8 * MIB]).await? == 201);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backups_leave_room_for_messages_and_use_their_target() -> Result<()> {
    let server = Server::plan(Kind::Eider, "")?;
    let disk = Disk::mount(&server)?;
    server.run()?;
    disk.await_reserve().await?;
    eider(&server, "user add anna@localhost").await?;
    let mut zeros = io::repeat(0).take(disk.free_bytes()? - KEPT_BYTES / 2);
    io::copy(&mut zeros, &mut File::create(disk.data.join("filler"))?)?;

    let beside = server.directory.join("data/first.backup");
    let command = format!("backup {}", beside.display());
    refused(&server, &command, "kept for messages").await?;

    for (name, flags) in [("plain", "--keep 1"), ("archives", "--keep 1 --uploads")] {
        let target = server.directory.join(name);
        fs::create_dir(&target)?;
        eider(&server, &format!("backup {flags} {}", target.display())).await?;
        let entries = fs::read_dir(&target)?.flatten();
        let files = entries.filter(|entry| entry.path().is_file());
        ensure!(files.count() == 1, "{name}");
    }
    Ok(())
}
