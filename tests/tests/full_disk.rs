//! Tests that an operator can free space on the full disk of a server with SQLite.
//!
//! A deletion needs disk space too, for the write-ahead log. The server therefore keeps a *reserve*, a file of 64 MiB beside the
//! database. A command that deletes data first removes this file if the disk is almost full. The server creates it again only
//! when there is plenty of free space.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, ErrorKind};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use eider_tests::harness::{Kind, Server};
use eider_tests::scripts::client::TIMEOUT;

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
        let mut holder = Command::new("unshare")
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

    /// Waits until the server has created its reserve, and takes all other space.
    async fn fill(&self) -> Result<()> {
        let began = Instant::now();
        while !fs::metadata(self.data.join("eider.sqlite-reserve")).is_ok_and(|file| file.len() > 0)
        {
            ensure!(began.elapsed() < TIMEOUT, "the server has no reserve");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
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
