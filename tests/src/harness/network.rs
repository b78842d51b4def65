//! A private test network. Each member is a host with a small disk, and any link can be cut.
//!
//! It consists of namespaces, which disappear with their last process. A guard process in each kills everything there when this
//! program exits for any reason.

use std::fs::File;
use std::io::{BufRead, BufReader, Write};
use std::net::Ipv4Addr;
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};

use anyhow::{Context, Result, ensure};
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

use super::external;

/// Where members reach the database.
pub const DATABASE: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 1);
/// The size of a host's disk.
const DISK_SIZE: &str = "512m";
/// Waits for the end of its input. It ignores signals, so that an interrupted test can still clean up.
const GUARD: &str = r#"trap "" INT TERM HUP; echo kept; read -r never; own=$(readlink /proc/$$/ns/net)
for process in /proc/[0-9]*; do
if [ "$(readlink "$process/ns/net")" = "$own" ] && [ "$process" != /proc/$$ ]; then kill -KILL "${process#/proc/}"; fi
done"#;

/// Set in the environment once this program runs in its own namespaces.
const IN_NAMESPACES: &str = "EIDER_TESTS_APART";

/// Runs a command, which has to succeed.
pub fn run(line: &str, input: &str) -> Result<()> {
    let mut words = line.split_whitespace();
    let mut command = Command::new(words.next().context("no command")?);
    command.args(words).stdin(Stdio::piped());
    let mut child = command
        .stderr(Stdio::piped())
        .spawn()
        .with_context(|| line.to_owned())?;
    let mut pipe = child.stdin.take().context("piped")?;
    pipe.write_all(input.as_bytes())?;
    drop(pipe);
    let output = child.wait_with_output()?;
    let printed = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{line}: {printed}{input}");
    Ok(())
}

/// A process that holds network and mount namespaces open until it is dropped.
struct NamespaceHolder(Child);

impl NamespaceHolder {
    fn new() -> Result<Self> {
        let mut guard = external("unshare");
        guard.args(["--net", "--mount", "sh", "-c", GUARD]);
        guard.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut holder = Self(guard.spawn().context("unshare")?);
        let output = holder.0.stdout.take().context("piped")?;
        let mut printed = String::new();
        BufReader::new(output).read_line(&mut printed)?;
        ensure!(
            printed == "kept\n",
            "creating a network namespace needs root: run as root, or skip this test"
        );
        Ok(holder)
    }

    /// The prefix that runs a command in these namespaces.
    fn command_prefix(&self) -> String {
        let id = self.0.id();
        format!("nsenter --net=/proc/{id}/ns/net --mount=/proc/{id}/ns/mnt --")
    }
}

impl Drop for NamespaceHolder {
    fn drop(&mut self) {
        // These fail only if the process has already exited.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Runs this program again in new network and mount namespaces, and returns its exit status. Returns `None` in that inner run. No
/// process outlives the namespaces, even if this program is killed.
pub fn rerun_in_namespaces() -> Result<Option<ExitStatus>> {
    if std::env::var_os(IN_NAMESPACES).is_some() {
        run("ip link set lo up", "")?;
        return Ok(None);
    }
    let mut holder = NamespaceHolder::new()?;
    let prefix = holder.command_prefix();
    let mut words = prefix.split(' ');
    let mut command = Command::new(words.next().context("no command")?);
    command.args(words).arg(std::env::current_exe()?);
    command
        .args(std::env::args_os().skip(1))
        .env(IN_NAMESPACES, "1");
    let status = command.status()?;
    // Waiting closes the guard's input, which makes it kill all remaining processes.
    holder.0.wait()?;
    Ok(Some(status))
}

/// Moves this thread, and everything that it starts later, into a new network namespace.
pub fn enter() -> Result<()> {
    let holder = NamespaceHolder::new()?;
    let file = File::open(format!("/proc/{}/ns/net", holder.0.id()))?;
    move_into_link_name_space(file.as_fd(), Some(LinkNameSpaceType::Network))?;
    run("ip link set lo up", "")?;
    run(&format!("ip addr add {DATABASE}/32 dev lo"), "")?;
    std::fs::write("/proc/sys/net/ipv4/ip_forward", "1")?;
    Ok(())
}

/// A private network with one host per member, whose links a test can cut. The test process runs between the hosts.
#[derive(Default)]
pub struct Network {
    hosts: Vec<Host>,
}

struct Host {
    holder: NamespaceHolder,
    disk: PathBuf,
}

impl Network {
    /// The address of a host, by its number.
    pub fn address(host: u8) -> Ipv4Addr {
        Ipv4Addr::new(10, 77, host + 1, 1)
    }

    /// Adds a host with its disk at `disk`. Returns the prefix that runs a command there.
    pub fn add(&mut self, disk: &Path) -> Result<Vec<String>> {
        std::fs::create_dir_all(disk)?;
        let host = u8::try_from(self.hosts.len())?;
        let (holder, address) = (NamespaceHolder::new()?, Self::address(host));
        let (id, prefix, gateway) = (
            holder.0.id(),
            holder.command_prefix(),
            Ipv4Addr::new(10, 77, host + 1, 254),
        );
        for line in [
            format!("ip link add host{host} type veth peer name eth0 netns {id}"),
            format!("ip addr add {gateway}/24 dev host{host}"),
            format!("ip link set host{host} up"),
            format!("{prefix} ip link set lo up"),
            format!("{prefix} ip addr add {address}/24 dev eth0"),
            format!("{prefix} ip link set eth0 up"),
            format!("{prefix} ip route add default via {gateway}"),
            format!(
                "{prefix} mount -t tmpfs -o size={DISK_SIZE} disk {}",
                disk.display()
            ),
        ] {
            run(&line, "")?;
        }
        let disk = disk.to_owned();
        self.hosts.push(Host { holder, disk });
        Ok(prefix.split(' ').map(str::to_owned).collect())
    }

    /// Drops all packets from the first to the second address of each pair, and restores all other links.
    pub fn cut(&self, links: &[(Ipv4Addr, Ipv4Addr)]) -> Result<()> {
        let mut rules = String::from("*filter\n");
        for chain in ["INPUT", "FORWARD", "OUTPUT"] {
            for (from, to) in links {
                rules += &format!("-A {chain} -s {from} -d {to} -j DROP\n");
            }
        }
        run("iptables-restore", &(rules + "COMMIT\n"))
    }

    /// Resets the connections between these two addresses, and refuses new ones.
    pub fn reset(&self, one: Ipv4Addr, other: Ipv4Addr) -> Result<()> {
        let rule = |from, to| {
            format!("-A FORWARD -p tcp -s {from} -d {to} -j REJECT --reject-with tcp-reset\n")
        };
        run(
            "iptables-restore",
            &format!("*filter\n{}{}COMMIT\n", rule(one, other), rule(other, one)),
        )
    }

    /// Resets the hosts' connections to this port of [`DATABASE`], and refuses new ones.
    pub fn refuse(&self, port: u16) -> Result<()> {
        let rule = format!("-A INPUT -p tcp -d {DATABASE} --dport {port} -j REJECT");
        let rules = format!("*filter\n{rule} --reject-with tcp-reset\nCOMMIT\n");
        run("iptables-restore", &rules)
    }

    /// The path at which the test can access a file on a host.
    pub fn inside(&self, host: usize, file: &Path) -> Result<PathBuf> {
        let root = format!("/proc/{}/root", self.hosts[host].holder.0.id());
        Ok(Path::new(&root).join(file.strip_prefix("/")?))
    }

    /// Fills the disk of a host, or empties it again.
    pub fn fill(&self, host: usize, full: bool) -> Result<()> {
        let file = self.inside(host, &self.hosts[host].disk.join("filling"))?;
        if !full {
            return Ok(std::fs::remove_file(file)?);
        }
        let mut file = File::create(file)?;
        // Write one page at a time, so that no free page remains.
        while file.write_all(&[0; 4096]).is_ok() {}
        Ok(())
    }
}
