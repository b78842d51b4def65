//! A *cell* is a set of network, mount and PID namespaces around the whole test. However the test
//! exits, its processes and interfaces disappear with it. If the system allows no namespaces,
//! members run on loopback addresses.

use std::os::unix::process::CommandExt;
use std::process::Command;
use std::sync::OnceLock;

/// Set inside a cell, to the time limit in seconds.
const INSIDE: &str = "RAFT_STORE_CELL";
/// Makes this binary run as the daemon. The value has one argument per line.
const DAEMON: &str = "RAFT_STORE_KVD";
/// Like [`DAEMON`], for `kvctl`.
const CONTROL: &str = "RAFT_STORE_KVCTL";

/// Where members run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NetworkMode {
    /// Each in a network namespace of its own, so that links can be cut.
    Namespaces,
    /// All on loopback: they can be killed and stopped only.
    Loopback,
}

/// Re-executes this binary, with the arguments that it needs to reach [`daemon_if_asked`].
#[derive(Debug, Clone, Copy)]
pub struct Launcher(pub &'static [&'static str]);

impl Launcher {
    /// The whole command line.
    pub fn words(self) -> Vec<String> {
        let program = std::env::current_exe().expect("it runs");
        let mut words = vec![program.display().to_string()];
        words.extend(self.0.iter().map(|word| (*word).to_owned()));
        words
    }

    /// The daemon's command. `wrapper` is an optional wrapper command.
    pub fn daemon(self, wrapper: &[String], arguments: &[String]) -> Command {
        let words = [wrapper, &self.words()].concat();
        let mut command = Command::new(&words[0]);
        command.args(&words[1..]);
        command.env_remove(INSIDE).env(DAEMON, arguments.join("\n"));
        command
    }

    /// Runs `kvctl`, and returns its exit code and output.
    pub fn control(self, arguments: &[&str]) -> (Option<i32>, String) {
        let words = self.words();
        let mut command = Command::new(&words[0]);
        command.args(&words[1..]);
        command
            .env_remove(INSIDE)
            .env(CONTROL, arguments.join("\n"));
        let output = command.output().expect("it starts");
        let text = [&output.stdout[..], &output.stderr].concat();
        let text = String::from_utf8_lossy(&text).into_owned();
        (output.status.code(), text)
    }
}

fn arguments_from(name: &str) -> Option<Vec<String>> {
    let arguments = std::env::var(name).ok()?;
    Some(arguments.lines().map(str::to_owned).collect())
}

/// The arguments, if this process was started as the daemon.
pub fn daemon_if_asked() -> Option<Vec<String>> {
    arguments_from(DAEMON)
}

/// The arguments, if this process was started as `kvctl`.
pub fn control_if_asked() -> Option<Vec<String>> {
    arguments_from(CONTROL)
}

fn unshare() -> Command {
    let mut command = Command::new("unshare");
    command.args([
        "--net",
        "--mount",
        "--pid",
        "--fork",
        "--kill-child",
        "--mount-proc",
    ]);
    if !rustix::process::getuid().is_root() {
        command.args(["--user", "--map-root-user"]);
    }
    command
}

/// A probe for the system features that a cell needs.
const PROBE: &str = "mount -t tmpfs none /run && ip link set lo up && ip link add probe type bridge \
    && ip netns add probe && ip netns exec probe iptables -L -n && ip link add one type veth peer name two netns probe";

/// Checks that a cell can be created.
pub fn possible() -> Result<(), String> {
    let probe = unshare().args(["sh", "-c", PROBE]).output();
    match probe {
        Ok(probe) if probe.status.success() => Ok(()),
        Ok(probe) => Err(String::from_utf8_lossy(&probe.stderr).trim().to_owned()),
        Err(error) => Err(format!("unshare: {error}")),
    }
}

/// A wrapper command that advances `CLOCK_MONOTONIC` by `seconds` and `CLOCK_BOOTTIME` by twice as
/// much. Empty if the system allows no time namespace.
pub fn clock_offset_wrapper(seconds: u64) -> Vec<String> {
    static POSSIBLE: OnceLock<bool> = OnceLock::new();
    let words = |seconds: u64| -> Vec<String> {
        let boottime = 2 * seconds;
        let line = format!("unshare --time --monotonic {seconds} --boottime {boottime}");
        line.split(' ').map(str::to_owned).collect()
    };
    let possible = POSSIBLE.get_or_init(|| {
        let probe = words(1);
        let probe = Command::new(&probe[0])
            .args(&probe[1..])
            .arg("true")
            .output();
        probe.is_ok_and(|probe| probe.status.success())
    });
    if *possible {
        words(seconds)
    } else {
        Vec::new()
    }
}

/// A command that runs `words` in a new cell, which the child detects with [`inside`].
pub fn command(words: &[String], seconds: u64) -> Command {
    let mut command = unshare();
    command.args([
        "sh",
        "-c",
        "mount -t tmpfs none /run && ip link set lo up && exec \"$0\" \"$@\"",
    ]);
    command.args(words).env(INSIDE, seconds.to_string());
    command
}

/// Re-executes the program in a cell, with a time limit of `seconds`. Returns only inside the cell,
/// or if none can be created.
pub fn enter(words: &[String], seconds: u64) -> NetworkMode {
    if inside() {
        return NetworkMode::Namespaces;
    }
    match possible() {
        Ok(()) => {
            let error = command(words, seconds).exec();
            eprintln!("no cell: {error}");
        }
        Err(reason) => eprintln!("no network namespaces here, so no link is cut: {reason}"),
    }
    exit_after(seconds);
    NetworkMode::Loopback
}

/// Whether this process runs in a cell. If so, starts the cell's time limit.
pub fn inside() -> bool {
    let seconds = std::env::var(INSIDE)
        .ok()
        .and_then(|text| text.parse().ok());
    if let Some(seconds) = seconds {
        exit_after(seconds);
    }
    seconds.is_some()
}

/// Exits the process after `seconds`.
fn exit_after(seconds: u64) {
    std::thread::spawn(move || {
        std::thread::sleep(std::time::Duration::from_secs(seconds));
        eprintln!("still not done after {seconds} s: given up");
        std::process::exit(3);
    });
}
