//! A private PostgreSQL server on a free port, which a test can kill, pause and restart.

use std::ffi::OsStr;
use std::fs::{File, Permissions, read_to_string};
use std::io::{self, BufRead as _, BufReader};
use std::os::unix::fs::{PermissionsExt, chown};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

// The storage crate's tests include this file by its path, and these modules with it.
#[path = "directory.rs"]
mod directory;
#[path = "port.rs"]
mod port;
#[path = "recovery.rs"]
pub mod recovery;
#[path = "template.rs"]
mod template;
#[path = "tier.rs"]
pub mod tier;
pub use directory::new_directory;
pub use port::free_port;

/// How long the server may take until it answers.
const START_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Runs the server, prints its process id and waits for the end of its own input: when the test's process exits, however
/// it exits, the server is stopped and its directory removed. The signal is repeated because a starting server misses it.
const GUARD: &str = r#"directory=$1; shift; "$@" >&2 & trap "" INT TERM HUP PIPE; echo $!; read -r keep
while kill -QUIT $! 2>/dev/null; do kill -CONT $!; sleep 0.02; done; wait
if [ -z "$keep" ]; then rm -rf "$directory"; fi"#;

/// A running server. Dropping it stops the server and removes its directory.
#[derive(Debug)]
pub struct Postgres {
    installation: Installation,
    directory: PathBuf,
    /// TCP port on 127.0.0.1.
    pub port: u16,
    settings: Vec<String>,
    /// The shell that runs [`GUARD`], and the postmaster that it has started.
    guard: Option<(Child, Pid)>,
    /// Whether `template1` is still there to become the first database.
    has_unused_template1: AtomicBool,
}

/// PostgreSQL's binaries and who runs them.
#[derive(Debug, Clone, Hash)]
struct Installation {
    programs: PathBuf,
    /// User and group, if the tests run as root, which PostgreSQL refuses.
    user: Option<(u32, u32)>,
}

impl Installation {
    /// The binaries in the directory `EIDER_TESTS_POSTGRES`, or else the newest installed version.
    fn find() -> io::Result<Self> {
        tier::refuse_in_first_tier("PostgreSQL");
        if let Some(programs) = std::env::var_os("EIDER_TESTS_POSTGRES") {
            return Ok(Self {
                programs: programs.into(),
                user: user()?,
            });
        }
        let versions = std::fs::read_dir("/usr/lib/postgresql");
        let versions = versions.into_iter().flatten().flatten();
        let programs = versions.map(|version| version.path().join("bin"));
        let newest = programs.filter(|bin| bin.join("initdb").exists()).max();
        let missing = || failure("no initdb in /usr/lib/postgresql: install postgresql");
        Ok(Self {
            programs: newest.ok_or_else(missing)?,
            user: user()?,
        })
    }

    /// One of PostgreSQL's binaries.
    fn program(&self, name: &str) -> Command {
        self.command(self.programs.join(name))
    }

    /// A command that runs as the server's user, without the caller's `PG*` variables and locale.
    fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let mut command = Command::new(program);
        command.current_dir("/").env_clear();
        command.env("PATH", "/usr/bin:/bin");
        if let Some((user, group)) = self.user {
            command.uid(user).gid(group);
        }
        command
    }

    /// A new directory in `parent` that belongs to the server's user.
    fn directory(&self, parent: &Path) -> io::Result<PathBuf> {
        let path = new_directory(parent, "eider-postgres")?;
        self.set_owner(&path).map(|()| path)
    }

    fn set_owner(&self, directory: &Path) -> io::Result<()> {
        std::fs::set_permissions(directory, Permissions::from_mode(0o700))?;
        let (user, group) = self.user.unzip();
        chown(directory, user, group)
    }
}

fn failure(text: impl Into<String>) -> io::Error {
    io::Error::other(text.into())
}

/// Runs a command that has to succeed, and returns what it printed.
fn output(command: &mut Command) -> io::Result<String> {
    let program = command.get_program().display().to_string();
    let failed = |why: &dyn std::fmt::Display| failure(format!("{program}: {why}"));
    let output = command.output().map_err(|error| failed(&error))?;
    match output.status.success() {
        true => Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned()),
        false => Err(failed(&String::from_utf8_lossy(&output.stderr))),
    }
}

fn user() -> io::Result<Option<(u32, u32)>> {
    if !rustix::process::geteuid().is_root() {
        return Ok(None);
    }
    let users = read_to_string("/etc/passwd")?;
    let line = users.lines().find(|line| line.starts_with("postgres:"));
    let mut fields = line
        .ok_or_else(|| failure("no user postgres"))?
        .split(':')
        .skip(2);
    let mut id = || {
        fields
            .next()
            .and_then(|field| field.parse().ok())
            .ok_or_else(|| failure("/etc/passwd"))
    };
    Ok(Some((id()?, id()?)))
}

impl Postgres {
    /// Initializes a data directory, and starts a server with these settings (`name=value`).
    pub fn start(settings: &[&str]) -> io::Result<Postgres> {
        Self::start_in(&std::env::temp_dir(), settings)
    }

    /// Like [`Self::start`], with the files below `parent`.
    pub fn start_in(parent: &Path, settings: &[&str]) -> io::Result<Postgres> {
        let settings = settings.iter().map(ToString::to_string).collect();
        let mut postgres = Self::empty(Installation::find()?, parent, free_port()?, settings)?;
        let data = postgres.data();
        template::initialize(&postgres.installation, &std::env::temp_dir(), &data)?;
        postgres.has_unused_template1 = AtomicBool::new(true);
        // Trust is safe here: the server listens only on loopback or in a test's network namespace.
        let mut access = File::options()
            .append(true)
            .open(data.join("pg_hba.conf"))?;
        io::Write::write_all(&mut access, b"host all all samenet trust\n")?;
        postgres.run()?;
        Ok(postgres)
    }

    /// Like [`Self::start`], for a server that will be [upgraded](Self::upgrade). `pg_upgrade` needs the original `template1`.
    pub fn start_upgradable(settings: &[&str]) -> io::Result<Postgres> {
        let postgres = Self::start(settings)?;
        postgres
            .has_unused_template1
            .store(false, Ordering::Relaxed);
        Ok(postgres)
    }

    /// A server that does not run yet, with an empty data directory.
    fn empty(
        installation: Installation,
        parent: &Path,
        port: u16,
        settings: Vec<String>,
    ) -> io::Result<Postgres> {
        let postgres = Postgres {
            directory: installation.directory(parent)?,
            installation,
            port,
            settings,
            guard: None,
            has_unused_template1: AtomicBool::new(false),
        };
        std::fs::create_dir(postgres.data())?;
        postgres.installation.set_owner(&postgres.data())?;
        Ok(postgres)
    }

    /// Starts a hot standby of this server, streaming from it.
    pub fn standby(&self) -> io::Result<Postgres> {
        self.standby_on(free_port()?)
    }

    /// Starts a standby on this port, and returns once this server's commits wait for it.
    pub fn synchronous_standby(&self, port: u16) -> io::Result<Postgres> {
        let standby = self.standby_on(port)?;
        let synchronous = "ALTER SYSTEM SET synchronous_standby_names = '*'";
        self.sql("postgres", synchronous)?;
        self.sql("postgres", "SELECT pg_reload_conf()")?;
        let waits = "SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'sync'";
        let began = Instant::now();
        while self.sql("postgres", waits)? != "1" {
            if began.elapsed() > START_TIMEOUT {
                return Err(failure("the standby does not become synchronous"));
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        // Commits wait only once the checkpointer has read the new setting too.
        self.sql("postgres", "CHECKPOINT")?;
        Ok(standby)
    }

    fn standby_on(&self, port: u16) -> io::Result<Postgres> {
        let parent = self.directory.parent().expect("it was created in one");
        let (installation, settings) = (self.installation.clone(), self.settings.clone());
        let mut standby = Self::empty(installation, parent, port, settings)?;
        let mut copy = self.client("pg_basebackup");
        copy.args(["-R", "-c", "fast", "--no-sync", "-D"]);
        output(copy.arg(standby.data()))?;
        // Once promoted it has no standby to wait for, even if this server had one.
        let mut settings = File::options()
            .append(true)
            .open(standby.data().join("postgresql.auto.conf"))?;
        io::Write::write_all(&mut settings, b"synchronous_standby_names = ''\n")?;
        standby.run()?;
        Ok(standby)
    }

    /// Stops the server, upgrades it with `pg_upgrade` to the binaries in `programs` or else to its own, and starts it again.
    pub fn upgrade(&mut self, programs: Option<PathBuf>) -> io::Result<()> {
        let (old, data, new) = (
            self.installation.clone(),
            self.data(),
            self.directory.join("new"),
        );
        let postmaster = self
            .postmaster()
            .ok_or_else(|| failure("PostgreSQL is not running"))?;
        kill_process(postmaster, Signal::INT)?;
        while self.postmaster().is_some() {
            std::thread::sleep(POLL_INTERVAL);
        }
        self.end_guard();
        self.installation.programs = programs.unwrap_or_else(|| old.programs.clone());
        std::fs::create_dir(&new)?;
        self.installation.set_owner(&new)?;
        // A copy of the shared template would have the system identifier of the old server.
        template::initialize(&self.installation, &self.directory, &new)?;
        let mut upgrade = self.installation.program("pg_upgrade");
        upgrade
            .current_dir(&self.directory)
            .args(["--link", "--no-sync", "-U", "postgres"]);
        output(
            upgrade
                .arg("-b")
                .arg(&old.programs)
                .arg("-d")
                .arg(&data)
                .arg("-D")
                .arg(&new),
        )?;
        std::fs::remove_dir_all(&data)?;
        std::fs::rename(new, data)?;
        self.run()
    }

    fn data(&self) -> PathBuf {
        self.directory.join("data")
    }

    /// One of PostgreSQL's clients, with the arguments that connect it to this server.
    fn client(&self, program: &str) -> Command {
        let mut client = self.installation.program(program);
        client.args(["-h", "127.0.0.1", "-U", "postgres", "-p"]);
        client.arg(self.port.to_string());
        client
    }

    /// Starts the server (again) and waits until it accepts connections.
    pub fn run(&mut self) -> io::Result<()> {
        let log = self.directory.join("log");
        let (is_restart, began) = (log.exists(), Instant::now());
        self.spawn(&log)?;
        while !self.is_ready() {
            let has_exited = self.postmaster().is_none();
            if began.elapsed() > START_TIMEOUT || has_exited && !is_restart {
                let log = read_to_string(log)?;
                return Err(failure(format!("PostgreSQL does not start: {log}")));
            }
            // After a kill it refuses to start until the last of the old processes has exited.
            if has_exited {
                self.end_guard();
                std::thread::sleep(10 * POLL_INTERVAL);
                self.spawn(&log)?;
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }

    fn spawn(&mut self, log: &Path) -> io::Result<()> {
        let mut shell = self.installation.command("/bin/sh");
        shell.args(["-c", GUARD, "guard"]).arg(&self.directory);
        shell.arg(self.installation.programs.join("postgres"));
        shell.arg("-D").arg(self.data());
        shell.args(["-p", &self.port.to_string()]);
        let own = self.settings.iter().map(String::as_str);
        let common = ["listen_addresses=127.0.0.1", "unix_socket_directories="];
        for setting in common.into_iter().chain(own) {
            shell.args(["-c", setting]);
        }
        shell.stdin(Stdio::piped()).stdout(Stdio::piped());
        shell.stderr(File::options().create(true).append(true).open(log)?);
        let mut guard = shell.spawn()?;
        let mut id = String::new();
        BufReader::new(guard.stdout.take().expect("it is piped")).read_line(&mut id)?;
        let postmaster = id.trim().parse().ok().and_then(Pid::from_raw);
        let postmaster = postmaster.ok_or_else(|| failure("the shell has started no server"))?;
        self.guard = Some((guard, postmaster));
        Ok(())
    }

    /// Reads the status in `postmaster.pid`, as `pg_ctl --wait` does. The file may be a leftover of a killed server.
    fn is_ready(&self) -> bool {
        let file = read_to_string(self.data().join("postmaster.pid")).unwrap_or_default();
        let mut lines = file.lines().map(str::trim);
        let writer = lines.next().and_then(|id| id.parse().ok());
        writer.is_some() && writer == self.process_id() && lines.next_back() == Some("ready")
    }

    /// Ends the shell that watches the server, keeping the directory.
    fn end_guard(&mut self) {
        if let Some((mut guard, _)) = self.guard.take() {
            if let Some(mut input) = guard.stdin.take() {
                // It may be gone already.
                let _gone = io::Write::write_all(&mut input, b"keep\n");
            }
            let _status = guard.wait();
        }
    }

    /// The process id of the server, while it runs.
    pub fn process_id(&self) -> Option<u32> {
        self.postmaster()
            .map(|pid| pid.as_raw_nonzero().get().unsigned_abs())
    }

    /// The postmaster's process, while it runs. After that it is a zombie until the guard waits for it.
    fn postmaster(&self) -> Option<Pid> {
        let (_, pid) = self.guard.as_ref()?;
        let stat = read_to_string(format!("/proc/{}/stat", pid.as_raw_nonzero())).ok()?;
        let (_, state) = stat.rsplit_once(") ")?;
        (!state.starts_with('Z')).then_some(*pid)
    }

    /// The postmaster and everything it started.
    fn processes(&self) -> Vec<Pid> {
        let Some(postmaster) = self.postmaster() else {
            return Vec::new();
        };
        let id = postmaster.as_raw_nonzero();
        let children = read_to_string(format!("/proc/{id}/task/{id}/children")).unwrap_or_default();
        let children = children
            .split_whitespace()
            .filter_map(|pid| Pid::from_raw(pid.parse().ok()?));
        std::iter::once(postmaster).chain(children).collect()
    }

    fn signal(&self, signal: Signal) {
        // A running postmaster could start a child after they have been listed.
        if let Some(postmaster) = self.postmaster() {
            let _gone = kill_process(postmaster, Signal::STOP);
        }
        for process in self.processes() {
            // A child may have ended since it was listed.
            let _gone = kill_process(process, signal);
        }
    }

    /// Simulates a crash by sending SIGKILL to all server processes.
    pub fn kill(&mut self) {
        self.signal(Signal::KILL);
        self.end_guard();
    }

    /// Simulates a hang by sending SIGSTOP to all server processes.
    pub fn pause(&self) {
        self.signal(Signal::STOP);
    }

    /// Resumes a paused server.
    pub fn resume(&self) {
        self.signal(Signal::CONT);
    }

    /// Runs a statement with psql.
    pub fn sql(&self, database: &str, sql: &str) -> io::Result<String> {
        self.psql(database, &["-c", sql], Stdio::null())
    }

    /// Dumps a database to a file.
    pub fn dump(&self, database: &str, file: &Path) -> io::Result<()> {
        let mut dump = self.client("pg_dump");
        output(dump.arg(database).stdout(File::create(file)?)).map(drop)
    }

    /// Loads a dump.
    pub fn load(&self, database: &str, dump: File) -> io::Result<()> {
        self.psql(database, &[], dump.into()).map(drop)
    }

    fn psql(&self, database: &str, arguments: &[&str], input: Stdio) -> io::Result<String> {
        let mut psql = self.client("psql");
        psql.args(["-XAtq", "-v", "ON_ERROR_STOP=1", "-d", database]);
        output(psql.args(arguments).stdin(input))
    }

    /// Creates an empty database, and returns its URL.
    ///
    /// Most tests need only one, and `CREATE DATABASE` copies 300 files, so the first is `template1` under a new name.
    pub fn database(&self, name: &str) -> io::Result<String> {
        let sql = match self.has_unused_template1.swap(false, Ordering::Relaxed) {
            true => format!(
                "ALTER DATABASE template1 RENAME TO {name}; ALTER DATABASE {name} IS_TEMPLATE false;
                 GRANT TEMPORARY ON DATABASE {name} TO PUBLIC"
            ),
            false => format!("CREATE DATABASE {name} TEMPLATE template0"),
        };
        self.sql("postgres", &sql)?;
        Ok(self.url(name))
    }

    /// Copies a database that has no connections, and returns the copy's URL.
    pub fn copy_database(&self, original: &str, name: &str) -> io::Result<String> {
        let sql = format!("CREATE DATABASE {name} TEMPLATE {original}");
        self.sql("postgres", &sql)?;
        Ok(self.url(name))
    }

    /// Creates a role that, unlike the others, must authenticate with a password.
    pub fn add_role(&self, name: &str, password: &str) -> io::Result<()> {
        let file = self.data().join("pg_hba.conf");
        let access = read_to_string(&file)?;
        std::fs::write(
            &file,
            format!("host all {name} all scram-sha-256\n{access}"),
        )?;
        let role = format!("CREATE ROLE {name} SUPERUSER LOGIN PASSWORD '{password}'");
        self.sql("postgres", &role)?;
        self.sql("postgres", "SELECT pg_reload_conf()").map(drop)
    }

    /// The URL of a database.
    pub fn url(&self, name: &str) -> String {
        format!("postgres://postgres@127.0.0.1:{}/{name}", self.port)
    }
}

impl Drop for Postgres {
    fn drop(&mut self) {
        self.resume();
        if let Some((mut guard, _)) = self.guard.take() {
            drop(guard.stdin.take());
            let _status = guard.wait();
        } else {
            // Killed and not started again.
            let _left = std::fs::remove_dir_all(&self.directory);
        }
    }
}
