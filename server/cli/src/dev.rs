//! `eider dev cluster`: runs a cluster and its PostgreSQL on one machine, for development and for trying Eider.

use std::fmt::Write as _;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{PermissionsExt, chown};
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::time::{Duration, Instant};

use clap::Subcommand;
use eider_admin::protocol::{Failure, FailureKind};
use raft_store::random::SystemRandom;
use raft_store::transport::JoinSecret;
use rustix::process::{Pid, Signal, kill_process};
use tokio::process::{Child, Command};
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;

use crate::{Global, output};

/// Tools for development and for trying Eider
#[derive(Debug, Subcommand)]
pub enum Dev {
    /// Run a cluster with its own PostgreSQL on this machine, until you press Ctrl-C
    Cluster {
        /// The directory for the database, configuration files and logs; the next run continues with its contents
        #[arg(long, default_value = "eider-cluster")]
        directory: PathBuf,
        /// The number of members
        #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=9))]
        members: u16,
        /// The client port of the first member; each following member adds 100
        #[arg(long, default_value_t = 5222, value_parser = clap::value_parser!(u16).range(1024..=60_000))]
        port: u16,
    },
}

/// A member's web port is its client port plus this.
const WEB_PORT_OFFSET: u16 = 21;
/// A member's cluster port is its client port plus this.
const CLUSTER_PORT_OFFSET: u16 = 58;
/// How long a member may take to shut down.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(20);
/// The delay before a member that has exited is restarted. It doubles while the member keeps failing.
const RESTART_DELAY: Duration = Duration::from_millis(250);
const RESTART_DELAY_MAX: Duration = Duration::from_secs(10);

/// Runs the subcommand.
///
/// # Errors
/// If PostgreSQL or a member cannot be started, or the directory cannot be written.
pub async fn run(_: &Global, command: Dev) -> Result<(), Failure> {
    let Dev::Cluster {
        directory,
        members,
        port,
    } = command;
    let directory = std::path::absolute(&directory).map_err(|e| failure(&directory, &e))?;
    let database = Database::start(&directory).await?;
    let files = configure(&directory, &database, members, port)?;
    print_instructions(&directory, &files, port);
    let stop = CancellationToken::new();
    let signalled = async {
        stop_signal().await?;
        stop.cancel();
        Ok(())
    };
    let outcome = tokio::try_join!(supervise(&files, &directory, &stop), signalled);
    // The database stops last, because the members need it to shut down.
    database.stop().await;
    outcome.map(drop).map_err(|e| failure(&directory, &e))
}

fn failure(path: &Path, error: &io::Error) -> Failure {
    Failure::new(FailureKind::Failed, format!("{}: {error}", path.display()))
}

async fn stop_signal() -> io::Result<()> {
    let (mut interrupt, mut terminate) = (
        signal(SignalKind::interrupt())?,
        signal(SignalKind::terminate())?,
    );
    tokio::select! {
        _ = interrupt.recv() => {}
        _ = terminate.recv() => {}
    }
    Ok(())
}

fn print_instructions(directory: &Path, files: &[PathBuf], port: u16) {
    let mut text = format!(
        "Starting {} members on this machine, in {}\n",
        files.len(),
        directory.display()
    );
    for (index, file) in files.iter().enumerate() {
        let port = usize::from(port) + 100 * index;
        let _ = writeln!(
            text,
            "  clients    127.0.0.1:{port}, configured in {}",
            file.display()
        );
    }
    let first = files
        .first()
        .map(|file| file.display().to_string())
        .unwrap_or_default();
    let _ = write!(
        text,
        "Next, in another terminal:\n  eider --config {first} user add anna@localhost\n  \
         eider --config {first} cluster status\nTo try a failover, kill any member: it is restarted. Ctrl-C stops them all."
    );
    output::line(text);
}

/// Writes a configuration file for each member, and returns the paths. The join secret of an earlier run is reused.
fn configure(
    directory: &Path,
    database: &Database,
    members: u16,
    port: u16,
) -> Result<Vec<PathBuf>, Failure> {
    let secret = directory.join("join-secret");
    if !secret.exists() {
        let text = JoinSecret::mint(&SystemRandom).text();
        fs::write(&secret, text).map_err(|e| failure(&secret, &e))?;
    }
    let write = |index: u16| {
        let file = directory.join(format!("member-{}.toml", index + 1));
        let text = format!(
            "data_directory = {data:?}\n\n[[hosts]]\nname = \"localhost\"\nregistration = true\n\n\
             [[listeners.c2s]]\naddress = \"127.0.0.1\"\nport = {clients}\n\n\
             [[listeners.web]]\naddress = \"127.0.0.1\"\nport = {web}\n\n[listeners.http]\nenabled = false\n\n\
             [federation]\nenabled = false\n\n\
             [storage]\nengine = \"postgres\"\ndsn = {dsn:?}\n\n\
             [uploads]\ndirectory = {files:?}\n\n\
             [cluster]\njoin_secret_file = {secret:?}\naddress = \"127.0.0.1\"\nport = {port}\n",
            data = directory.join(format!("member-{}", index + 1)),
            clients = port + 100 * index,
            web = port + 100 * index + WEB_PORT_OFFSET,
            dsn = database.dsn(),
            files = directory.join("uploads"),
            port = port + 100 * index + CLUSTER_PORT_OFFSET,
        );
        fs::write(&file, text).map_err(|e| failure(&file, &e))?;
        Ok(file)
    };
    (0..members).map(write).collect()
}

/// Starts the members and restarts any that exit, until `stop` is cancelled.
async fn supervise(
    files: &[PathBuf],
    directory: &Path,
    stop: &CancellationToken,
) -> io::Result<()> {
    let members = files.iter().map(|file| async move {
        let mut pause = RESTART_DELAY;
        loop {
            let began = Instant::now();
            let mut member = start(file, directory)?;
            let outcome = tokio::select! {
                outcome = member.wait() => outcome?,
                () = stop.cancelled() => return terminate(member).await,
            };
            if stop.is_cancelled() {
                return Ok(());
            }
            let log = file.with_extension("log");
            output::line(format_args!(
                "the member of {} exited ({outcome}) and will be restarted; see {}",
                file.display(),
                log.display()
            ));
            // Back off if the member keeps exiting soon after it starts.
            pause = if began.elapsed() > RESTART_DELAY_MAX {
                RESTART_DELAY
            } else {
                (pause * 2).min(RESTART_DELAY_MAX)
            };
            tokio::time::sleep(pause).await;
        }
    });
    futures_util::future::try_join_all(members)
        .await
        .map(|_: Vec<()>| ())
}

/// Stops a member with SIGTERM, as a service manager would.
async fn terminate(mut member: Child) -> io::Result<()> {
    let id = member.id().and_then(|id| Pid::from_raw(id.cast_signed()));
    if let Some(id) = id {
        // The process may have exited already.
        let _ = kill_process(id, Signal::TERM);
    }
    let _ = tokio::time::timeout(SHUTDOWN_TIMEOUT, member.wait()).await;
    Ok(())
}

fn start(file: &Path, directory: &Path) -> io::Result<Child> {
    let log = File::options()
        .create(true)
        .append(true)
        .open(file.with_extension("log"))?;
    Command::new(std::env::current_exe()?)
        .arg("--config")
        .arg(file)
        .current_dir(directory)
        .stdout(log.try_clone()?)
        .stderr(log)
        // A separate process group keeps Ctrl-C from reaching the member. The supervisor stops it instead.
        .process_group(0)
        .kill_on_drop(true)
        .spawn()
}

/// A PostgreSQL server that listens only on a Unix socket in its directory.
struct Database {
    directory: PathBuf,
    programs: PathBuf,
    /// The user and group ids to run PostgreSQL with. Set if this process is root, because PostgreSQL refuses to run as root.
    user: Option<(u32, u32)>,
}

impl Database {
    async fn start(parent: &Path) -> Result<Database, Failure> {
        let directory = parent.join("postgres");
        fs::create_dir_all(&directory).map_err(|e| failure(&directory, &e))?;
        let user = rustix::process::geteuid().is_root().then(unprivileged_ids);
        if let Some((user, group)) = user {
            // PostgreSQL's user must be able to traverse the parent directory. The other files in it stay private.
            let passable = fs::Permissions::from_mode(0o711);
            fs::set_permissions(parent, passable).map_err(|e| failure(parent, &e))?;
            chown(&directory, Some(user), Some(group)).map_err(|e| failure(&directory, &e))?;
        }
        let programs = programs().ok_or_else(|| {
            Failure::new(
                FailureKind::Failed,
                "a cluster needs PostgreSQL, but `initdb` was not found on this machine",
            )
            .hint("install it with `sudo apt install postgresql` or `brew install postgresql`")
        })?;
        let database = Database {
            directory,
            programs,
            user,
        };
        let data = database.data();
        if !Path::new(&data).join("PG_VERSION").exists() {
            database
                .run(
                    "initdb",
                    &[
                        "-D",
                        &data,
                        "-U",
                        "eider",
                        "-A",
                        "trust",
                        "-E",
                        "UTF8",
                        "--locale=C",
                    ],
                )
                .await?;
        }
        let socket = format!(
            "-c listen_addresses= -c unix_socket_directories={}",
            database.directory.display()
        );
        let log = database.directory.join("log").display().to_string();
        database
            .run(
                "pg_ctl",
                &["-D", &data, "-l", &log, "-o", &socket, "-w", "start"],
            )
            .await?;
        Ok(database)
    }

    fn data(&self) -> String {
        self.directory.join("data").display().to_string()
    }

    fn dsn(&self) -> String {
        format!(
            "postgres://eider@localhost/postgres?host={}",
            self.directory.display()
        )
    }

    async fn run(&self, program: &str, arguments: &[&str]) -> Result<(), Failure> {
        let mut command = Command::new(self.programs.join(program));
        command.args(arguments).current_dir(&self.directory);
        if let Some((user, group)) = self.user {
            command.uid(user).gid(group);
        }
        // The output goes to a file, because the database server outlives `pg_ctl` and would keep an inherited pipe open.
        let output = self.directory.join("commands.log");
        let log = File::options().create(true).append(true).open(&output);
        let log = log.map_err(|e| failure(&output, &e))?;
        let copy = log.try_clone().map_err(|e| failure(&output, &e))?;
        let outcome = command.stdout(copy).stderr(log).status().await;
        match outcome.as_ref().map(ExitStatus::success) {
            Ok(true) => Ok(()),
            _ => Err(Failure::new(
                FailureKind::Database,
                format!("PostgreSQL's {program} failed"),
            )
            .hint(format!("its output is in {}", output.display()))),
        }
    }

    async fn stop(&self) {
        let data = self.data();
        if let Err(failure) = self
            .run("pg_ctl", &["-D", &data, "-m", "fast", "-w", "stop"])
            .await
        {
            output::line(failure);
        }
    }
}

/// Finds the directory of PostgreSQL's binaries, on `PATH` or in Debian's location.
fn programs() -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let on_path = std::env::split_paths(&path).find(|folder| folder.join("initdb").exists());
    on_path.or_else(|| {
        let versions = fs::read_dir("/usr/lib/postgresql").ok()?.flatten();
        let folders = versions.map(|version| version.path().join("bin"));
        folders
            .filter(|folder| folder.join("initdb").exists())
            .max()
    })
}

/// The user and group ids of `postgres`, or of `nobody` if that user does not exist.
fn unprivileged_ids() -> (u32, u32) {
    let users = fs::read_to_string("/etc/passwd").unwrap_or_default();
    let parse_ids = |line: &str| {
        let mut fields = line.strip_prefix("postgres:")?.split(':').skip(1);
        Some((fields.next()?.parse().ok()?, fields.next()?.parse().ok()?))
    };
    users
        .lines()
        .find_map(parse_ids)
        .unwrap_or((65_534, 65_534))
}
