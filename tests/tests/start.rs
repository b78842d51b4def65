//! Tests a slow start as PID 1 of a container. The server must handle signals, and extend systemd's
//! start timeout.

use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::path::PathBuf;
use std::process::{Child, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use eider_tests::harness::{
    eider, external, free_port, isolated, refuse_in_first_tier, temporary_directory,
};
use rustix::process::{Pid, Signal, kill_process};

/// A generous timeout for each wait.
const TIMEOUT: Duration = Duration::from_secs(60);

/// A server in its own PID namespace that waits for an unavailable database.
struct Waiting {
    directory: PathBuf,
    /// The `unshare` process, which exits with the server's exit code.
    outside: Child,
    server: Pid,
    manager: UnixDatagram,
}

impl Waiting {
    fn start() -> Result<Waiting> {
        let directory = temporary_directory()?;
        let (database, http) = (free_port()?, free_port()?);
        let config = format!(
            "data_directory = '{}'\n[listeners.http]\nport = {http}\n[logging]\nlevel = 'info'\n\
             [storage]\nengine = 'postgres'\ndsn = 'postgres://eider@127.0.0.1:{database}/eider'\n",
            directory.join("data").display(),
        );
        std::fs::write(directory.join("eider.toml"), config)?;
        // An abstract socket, as container managers use.
        let name = format!("eider-start-{http}");
        let manager = UnixDatagram::bind_addr(&SocketAddr::from_abstract_name(&name)?)?;
        manager.set_read_timeout(Some(TIMEOUT))?;
        let log = std::fs::File::create(directory.join("log"))?;
        let namespace = "--user --map-root-user --pid --fork --mount-proc --kill-child";
        refuse_in_first_tier("user namespaces");
        let outside = isolated("unshare")
            .args(namespace.split(' '))
            .arg(eider()?)
            .arg("--config")
            .arg(directory.join("eider.toml"))
            .arg("serve")
            .env("NOTIFY_SOCKET", format!("@{name}"))
            .stdin(Stdio::null())
            .stdout(log.try_clone()?)
            .stderr(log)
            .spawn()
            .context("running unshare (Debian package util-linux)")?;
        let mut waiting = Waiting {
            directory,
            server: Pid::from_child(&outside),
            outside,
            manager,
        };
        waiting.is_told("STATUS=waiting for the database: ")?;
        let id = waiting.outside.id();
        let children = std::fs::read_to_string(format!("/proc/{id}/task/{id}/children"))?;
        let server = children.trim().parse().context("it has one child")?;
        waiting.server = Pid::from_raw(server).context("a process")?;
        Ok(waiting)
    }

    /// Waits for this notification to the service manager. Fails on `READY=1`.
    fn is_told(&self, wanted: &str) -> Result<()> {
        loop {
            let mut said = [0; 1024];
            let length = self.manager.recv(&mut said).context(wanted.to_owned())?;
            let said = std::str::from_utf8(&said[..length])?;
            ensure!(!said.contains("READY=1"), "{said}");
            if said.lines().any(|line| line.starts_with(wanted)) {
                return Ok(());
            }
        }
    }

    fn is_logged(&self, wanted: &str) -> Result<()> {
        let began = std::time::Instant::now();
        while !std::fs::read_to_string(self.directory.join("log"))?.contains(wanted) {
            ensure!(began.elapsed() < TIMEOUT, "the log does not say: {wanted}");
            std::thread::sleep(Duration::from_millis(20));
        }
        Ok(())
    }
}

impl Drop for Waiting {
    fn drop(&mut self) {
        // It may be gone already.
        let _ = self.outside.kill();
        let _ = self.outside.wait();
        let _ = std::fs::remove_dir_all(&self.directory);
    }
}

#[test]
fn a_start_that_waits_hears_signals_and_has_systemd_wait() -> Result<()> {
    let mut waiting = Waiting::start()?;
    // The extension is repeated for as long as the start takes.
    waiting.is_told("EXTEND_TIMEOUT_USEC=60000000")?;
    waiting.is_told("EXTEND_TIMEOUT_USEC=60000000")?;
    kill_process(waiting.server, Signal::HUP)?;
    waiting.is_logged("configuration reloaded")?;
    kill_process(waiting.server, Signal::TERM)?;
    waiting.is_told("STOPPING=1")?;
    ensure!(waiting.outside.wait()?.success());
    Ok(())
}

/// Not `eider.service`: drop-ins of an installed Eider would be read with it.
const UNIT: &str = "eider-under-test.service";

/// The problems that `systemd-analyze` finds in this unit. It also reports on the machine's own units, which are ignored.
fn problems(unit: &str) -> Result<Vec<String>> {
    let directory = temporary_directory()?;
    let file = directory.join(UNIT);
    std::fs::write(&file, unit)?;
    // systemd warns about the modes that some umasks give.
    std::fs::set_permissions(&file, std::fs::Permissions::from_mode(0o644))?;
    let verified = external("systemd-analyze")
        .args(["verify", "--man=no", "--recursive-errors=no"])
        .arg(&file)
        .env("SYSTEMD_LOG_LEVEL", "notice")
        .env("SYSTEMD_LOG_TARGET", "console")
        .output();
    std::fs::remove_dir_all(directory)?;
    let verified = verified.context("running systemd-analyze (Debian package systemd)")?;
    let said = String::from_utf8_lossy(&verified.stderr);
    let ours = said.lines().filter(|line| line.contains(UNIT));
    let ours: Vec<String> = ours.map(str::to_owned).collect();
    ensure!(
        verified.status.success() || !ours.is_empty(),
        "systemd-analyze failed without a word about the unit: {said}"
    );
    Ok(ours)
}

/// Debian 12 has systemd 252.
#[test]
fn the_unit_is_one_for_the_systemd_that_is_here() -> Result<()> {
    let printed = isolated(eider()?).args(["config", "unit"]).output()?;
    ensure!(printed.status.success());
    // Any executable will do, and the path of the build may need quoting.
    let unit = String::from_utf8(printed.stdout)?.replace("/usr/bin/eider", "/bin/true");
    let found = problems(&unit)?;
    ensure!(found.is_empty(), "{found:#?}");
    let misspelled = problems(&unit.replace("ProtectSystem=", "ProtectSistem="))?;
    ensure!(!misspelled.is_empty(), "a misspelled setting is not found");
    Ok(())
}
