//! `eider init` sets up a new server: it writes a short configuration, creates the administrator's account, and prints what the
//! operator has to do next.

mod answers;
mod settings;

use std::fs::File;
use std::io::{self, Write as _};
use std::net::{IpAddr, Ipv4Addr, TcpListener};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, PermissionsExt as _, chown};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use eider_admin::check::dns::records_for;
use eider_admin::protocol::{Failure, FailureKind};
use eider_config::{Calls, Config, Proof, load};
use serde::Serialize;

use self::answers::Answers;
pub use self::answers::Init;
use crate::backup::require_stopped;
use crate::locate::SYSTEM_FILE;
use crate::{Global, output};

/// The user of the systemd unit.
const SYSTEM_USER: &str = "eider";

/// A user id and a group id.
type Owner = (u32, u32);

/// What was done, and what is left to do.
#[derive(Serialize)]
struct Outcome {
    config: PathBuf,
    admin: String,
    /// False if the account existed already.
    admin_created: bool,
    dns_records: Vec<String>,
    tcp_ports: Vec<u16>,
    /// Single ports, and ranges such as `49152-65535`.
    udp_ports: Vec<String>,
    start: String,
    check: String,
    web_client: Option<String>,
}

/// Runs the command. The configuration file is renamed into place last, so that the command can be repeated after any failure.
pub async fn run(global: &Global, init: Init) -> Result<(), Failure> {
    let path = destination(global)?;
    let is_system = path == Path::new(SYSTEM_FILE);
    let preserved = settings::preserved(&path, init.force)?;
    let variable = || std::env::var_os("EIDER_DATA_DIRECTORY").map(PathBuf::from);
    let given_path = global.data_directory.clone().or_else(variable);
    let given_path = given_path.as_deref().map(absolute).transpose()?;
    let answers = Answers::ask(&init)?;
    let text = settings::render(&answers, preserved, given_path, is_system, &global.set)?;
    let config = load::from_text(&path, &text).map_err(|e| {
        Failure::new(
            FailureKind::Configuration,
            format!("the new configuration would be invalid: {e}"),
        )
    })?;
    require_stopped(&config, "setting it up again").await?;
    let owner = data_owner(&config.data_directory, is_system)?;
    let password = init.password.read(&answers.admin)?;
    let draft = path.with_extension("toml.new");
    let install = || {
        write(&draft, &text, owner).map_err(|e| cannot_write(&path, &e))?;
        let is_new = add_account(&draft, &answers.admin, &password.0, owner)?;
        if init.force && path.exists() {
            let old = path.with_extension("toml.old");
            std::fs::copy(&path, &old).map_err(|e| cannot_write(&old, &e))?;
        }
        std::fs::rename(&draft, &path).map_err(|e| cannot_write(&path, &e))?;
        Ok::<_, Failure>(is_new)
    };
    let admin_created = install().inspect_err(|_| drop(std::fs::remove_file(&draft)))?;
    let outcome = Outcome::new(&config, path, answers.admin, admin_created);
    warn_of_busy_ports(&outcome.tcp_ports);
    if global.json {
        output::json(&outcome);
    } else {
        outcome.print(&config);
    }
    Ok(())
}

fn destination(global: &Global) -> Result<PathBuf, Failure> {
    let system = Path::new(SYSTEM_FILE);
    absolute(match &global.config {
        Some(given_path) => given_path,
        None if system.parent().is_some_and(Path::is_dir) => system,
        None => Path::new("eider.toml"),
    })
}

fn absolute(path: &Path) -> Result<PathBuf, Failure> {
    std::path::absolute(path)
        .map_err(|e| Failure::new(FailureKind::Usage, format!("{}: {e}", path.display())))
}

fn cannot_write(path: &Path, error: &io::Error) -> Failure {
    let what = format!("cannot write {}: {error}", path.display());
    Failure::new(FailureKind::Failed, what)
        .hint("run this command with sudo, or choose another file with --config FILE")
}

/// The user that the server will run as, if root is setting it up for another user. Creates that user's data directory.
fn data_owner(directory: &Path, is_system: bool) -> Result<Option<Owner>, Failure> {
    if !rustix::process::geteuid().is_root() {
        return Ok(None);
    }
    if let Ok(existing) = directory.metadata()
        && existing.uid() != 0
    {
        return Ok(Some((existing.uid(), existing.gid())));
    }
    if !is_system || directory.exists() {
        return Ok(None);
    }
    let users = std::fs::read_to_string("/etc/passwd").unwrap_or_default();
    let (uid, gid) = find_user(&users, SYSTEM_USER).ok_or_else(|| {
        let what = format!("the user {SYSTEM_USER}, as which the server runs, does not exist");
        let hint = format!("create it: useradd --system {SYSTEM_USER}");
        Failure::new(FailureKind::NotFound, what).hint(hint)
    })?;
    let created = std::fs::DirBuilder::new().mode(0o700).create(directory);
    let owned = created.and_then(|()| chown(directory, Some(uid), Some(gid)));
    owned.map_err(|e| {
        let what = format!("cannot create {}: {e}", directory.display());
        Failure::new(FailureKind::Failed, what)
    })?;
    Ok(Some((uid, gid)))
}

fn find_user(passwd: &str, name: &str) -> Option<Owner> {
    let entry = passwd
        .lines()
        .find(|line| line.split(':').next() == Some(name))?;
    let mut ids = entry.split(':').skip(2).map(|id| id.parse().ok());
    ids.next()?.zip(ids.next()?)
}

/// Writes the configuration file so that the server's user can read it, but not change it.
fn write(path: &Path, text: &str, owner: Option<Owner>) -> io::Result<()> {
    let _ = std::fs::remove_file(path);
    let mut file = File::create_new(path)?;
    file.write_all(text.as_bytes())?;
    if let Some((_, gid)) = owner {
        chown(path, None, Some(gid))?;
        file.set_permissions(std::fs::Permissions::from_mode(0o640))?;
    }
    file.sync_all()
}

/// Runs `eider user add` as the server's user, who must own the database. Returns false if the account exists.
fn add_account(
    config: &Path,
    account: &str,
    password: &str,
    owner: Option<Owner>,
) -> Result<bool, Failure> {
    // Unlike the binary's real path, this link works for a user who may not enter the binary's directory.
    let mut command = Command::new("/proc/self/exe");
    command.arg("--config").arg(config);
    command.args(["--json", "user", "add", "--", account]);
    if let Some((uid, gid)) = owner {
        command.uid(uid).gid(gid).current_dir("/");
    }
    let mut run = || {
        let mut child = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()?;
        if let Some(mut input) = child.stdin.take() {
            writeln!(input, "{password}")?;
        }
        child.wait_with_output()
    };
    let failed = |why: &dyn std::fmt::Display| {
        Failure::new(
            FailureKind::Failed,
            format!("cannot create {account}: {why}"),
        )
    };
    let output = run().map_err(|e| failed(&e))?;
    if output.status.success() {
        return Ok(true);
    }
    let reply: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
    match serde_json::from_value::<Failure>(reply["failure"].clone()) {
        Ok(failure) if failure.kind == FailureKind::Exists => Ok(false),
        Ok(failure) => Err(failure),
        Err(_) => Err(failed(&output.status)),
    }
}

/// The ports that clients, remote servers and the CA connect to.
fn public_ports(config: &Config) -> Vec<u16> {
    let listeners = &config.listeners;
    let s2s = listeners.s2s.iter().filter(|_| config.federation.enabled);
    let plain = config.listens_plain().then_some(&listeners.plain);
    let calls = &config.calls;
    let turn = [calls.port, calls.tls_port]
        .into_iter()
        .filter(|port| calls.enabled && *port != 0);
    let all = (listeners.c2s.iter().map(|one| (&one.address, one.port)))
        .chain(listeners.web.iter().map(|one| (&one.address, one.port)))
        .chain(s2s.map(|one| (&one.address, one.port)))
        .chain(plain.map(|one| (&one.address, one.port)))
        .chain(turn.map(|port| (&calls.address, port)));
    let is_local = |address: &str| address.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
    let public = all.filter(|(address, _)| !is_local(address));
    let mut ports: Vec<u16> = public.map(|(_, port)| port).collect();
    ports.sort_unstable();
    ports.dedup();
    ports
}

fn udp_ports(calls: &Calls) -> Vec<String> {
    let range = format!("{}-{}", calls.first_relay_port, calls.last_relay_port);
    if calls.enabled {
        vec![calls.port.to_string(), range]
    } else {
        Vec::new()
    }
}

fn warn_of_busy_ports(ports: &[u16]) {
    for port in ports {
        let bound = TcpListener::bind((Ipv4Addr::UNSPECIFIED, *port));
        if bound.is_err_and(|e| e.kind() == io::ErrorKind::AddrInUse) {
            let advice = match port {
                80 | 443 => {
                    "to run Eider behind a web server, see \"Reverse proxies\" in the manual"
                }
                _ => "stop it, or change the listener's port in the configuration",
            };
            output::warn(format_args!(
                "another program is using port {port}; {advice}"
            ));
        }
    }
}

impl Outcome {
    fn new(config: &Config, path: PathBuf, admin: String, admin_created: bool) -> Outcome {
        let program = std::env::args().next().unwrap_or_default();
        let (start, check) = if path == Path::new(SYSTEM_FILE) {
            let start = "systemctl enable --now eider".to_owned();
            (start, format!("sudo -u {SYSTEM_USER} eider check"))
        } else {
            let program = format!("{program} --config {}", path.display());
            (format!("{program} serve"), format!("{program} check"))
        };
        let hosts = config.hosts.iter();
        let first = config
            .hosts
            .first()
            .filter(|_| !config.listeners.web.is_empty());
        Outcome {
            config: path,
            admin,
            admin_created,
            dns_records: hosts.flat_map(|host| records_for(config, host)).collect(),
            tcp_ports: public_ports(config),
            udp_ports: udp_ports(&config.calls),
            start,
            check,
            web_client: first
                .map(|host| format!("https://{}/chat", config.web_authority(&host.name))),
        }
    }

    fn print(&self, config: &Config) {
        let (path, admin) = (self.config.display(), &self.admin);
        output::line(if self.admin_created {
            format!("Wrote {path} and created the administrator {admin}.")
        } else {
            format!(
                "Wrote {path}. The administrator {admin} exists already, and keeps its password."
            )
        });
        output::line(
            "\n1. Add these DNS records, with this machine's address for SERVER_IP. If it has IPv6, add AAAA records too.\n",
        );
        for record in &self.dns_records {
            output::line(format_args!("     {record}"));
        }
        let uses_http = config.acme.agree_terms && config.acme.challenge() == Proof::Http01;
        if let (true, Some(name), Some(host)) =
            (uses_http, &config.public_name, config.hosts.first())
        {
            let domain = &host.name;
            output::line(format_args!(
                "\n   The certificate must also cover {domain}. Make its website redirect /.well-known/acme-challenge/\n   \
                 to the same path at http://{name}."
            ));
        }
        let ports: Vec<_> = self.tcp_ports.iter().map(u16::to_string).collect();
        output::line(if ports.is_empty() {
            "\n2. All listeners are on the loopback interface, so no port needs to be opened."
                .to_owned()
        } else {
            format!(
                "\n2. Open these TCP ports in the firewall: {}",
                ports.join(", ")
            )
        });
        if !self.udp_ports.is_empty() {
            output::line(format_args!(
                "   For calls, also open these UDP ports: {}",
                self.udp_ports.join(", ")
            ));
        }
        output::line(format_args!(
            "\n3. Start the server, and then check it:\n\n     {}\n     {}",
            self.start, self.check
        ));
        if let Some(url) = &self.web_client {
            output::line(format_args!(
                "\nThen log in as {admin} with an XMPP client, or at {url}"
            ));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_user_is_found_by_its_whole_name() {
        let passwd = "eider2:x:7:8::/:/bin/false\neider:x:996:995::/:/bin/false\nbroken:x\n";
        assert_eq!(find_user(passwd, "eider"), Some((996, 995)));
        assert_eq!(find_user(passwd, "broken"), None);
        assert_eq!(find_user(passwd, "eide"), None);
    }
}
