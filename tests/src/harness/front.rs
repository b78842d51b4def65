//! Reverse proxies: haproxy in front of cluster members, and HTTP proxies in front of a web listener.

use std::fmt::Write as _;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use rustix::process::{Pid, Signal, kill_process};

use super::{
    Cluster, PROXY, Server, external, free_port, isolated, repository, temporary_directory,
};
use crate::load::process::listens;

/// The startup timeout.
const START_TIMEOUT: Duration = Duration::from_secs(20);

/// Idle clients do not time out, and unreachable members are skipped.
const HAPROXY: &str = "defaults
 mode tcp
 timeout connect 10s
 timeout client 1h
 timeout server 1h
 option redispatch
";

/// Makes nginx write only to its own directory.
const NGINX: &str = "daemon off;
pid nginx.pid;
error_log stderr;
events {}
http {
access_log off;
client_body_temp_path body;
proxy_temp_path proxy;
fastcgi_temp_path fastcgi;
uwsgi_temp_path uwsgi;
scgi_temp_path scgi;
";

/// The ports that stand for those in the manual's proxy examples.
#[derive(Clone, Copy)]
pub struct ProxyPorts {
    /// The proxy's port 80.
    pub http: u16,
    /// The proxy's port 443.
    pub https: u16,
    /// Eider's `listeners.web`.
    pub web: u16,
    /// Eider's `listeners.plain`.
    pub plain: u16,
}

impl ProxyPorts {
    /// Rewrites an example for `localhost` and Eider's ports.
    fn localise(self, example: &str) -> String {
        example
            .replace(":5443", &format!(":{}", self.web))
            .replace(":8080", &format!(":{}", self.plain))
            .replace("example.org", "localhost")
            .replace("example\\.org", "localhost")
    }
}

/// A code block of the manual's page on proxies: the one with this index among those in `language`.
fn example(language: &str, index: usize) -> Result<String> {
    example_on("docs/deploy/reverse-proxies.md", language, index)
}

fn example_on(page: &str, language: &str, index: usize) -> Result<String> {
    let page = std::fs::read_to_string(repository().join(page))?;
    let block = page.split(&format!("```{language}\n")).nth(index + 1);
    let block = block.and_then(|rest| rest.split_once("```"));
    Ok(block.context("the manual lacks an example")?.0.to_owned())
}

/// A running proxy or web server. It is killed when dropped.
pub struct ReverseProxy {
    directory: PathBuf,
    child: Child,
}

impl ReverseProxy {
    /// Balances connections round-robin over the members, with PROXY protocol version 2. Returns its ports in the order of
    /// [`Server::ports`](super::Server::ports).
    pub fn haproxy(cluster: &Cluster) -> Result<(ReverseProxy, [u16; 3])> {
        Self::haproxy_to([0, 1, 2].map(|index| {
            let members = cluster.members.iter();
            let listener = |member: &Arc<Server>| (member.address, member.ports()[index]).into();
            members.map(listener).collect()
        }))
    }

    /// Balances over any servers, with one port for each list of backends.
    pub fn haproxy_to<const PORTS: usize>(
        backends: [Vec<SocketAddr>; PORTS],
    ) -> Result<(ReverseProxy, [u16; PORTS])> {
        let mut ports = [0; PORTS];
        let mut config = HAPROXY.to_owned();
        for (front, servers) in ports.iter_mut().zip(backends) {
            *front = free_port()?;
            writeln!(
                config,
                "listen {front}\n bind 127.0.0.1:{front}\n source {PROXY}"
            )?;
            for server in servers {
                writeln!(config, " server {server} {server} send-proxy-v2")?;
            }
        }
        Ok((Self::run_haproxy(&config, &ports)?, ports))
    }

    /// HAProxy as the manual configures it for a cluster, on the address [`PROXY`]. It needs a network namespace, because only
    /// the client ports are replaced.
    pub fn haproxy_from_manual(cluster: &Cluster) -> Result<ReverseProxy> {
        let first = &cluster.members[0];
        let mut config = example_on("docs/cluster/from-one-server.md", "haproxy", 0)?
            .replace(":5222", &format!(":{}", first.port))
            .replace(":5223", &format!(":{}", first.direct_port))
            .replace("bind :", &format!("bind {PROXY}:"))
            .replace(",:", &format!(",{PROXY}:"))
            .replace("default-server", &format!("default-server source {PROXY}"));
        for (member, number) in cluster.members.iter().zip(1..) {
            config = config.replace(&format!("10.0.0.{number}"), &member.address.to_string());
        }
        Self::run_haproxy(&config, &[first.port, first.direct_port, 443, 80])
    }

    fn run_haproxy(config: &str, ports: &[u16]) -> Result<ReverseProxy> {
        let directory = temporary_directory()?;
        let file = directory.join("haproxy.cfg");
        std::fs::write(&file, config)?;
        let mut command = external("/usr/sbin/haproxy");
        command.arg("-db").arg("-f").arg(file);
        Self::run(command, directory, ports)
    }

    /// Starts nginx on `address` and `port`, with the given certificate and `server` block.
    pub fn nginx(
        address: Ipv4Addr,
        port: u16,
        certificate: &Path,
        server: &str,
    ) -> Result<ReverseProxy> {
        let directory = temporary_directory()?;
        let file = directory.join("nginx.conf");
        let certificate = certificate.display();
        let config = format!(
            "{NGINX}ssl_certificate {certificate};\nssl_certificate_key {certificate};\n\
             server {{\nlisten {address}:{port} ssl;\n{server}\n}}\n}}\n"
        );
        std::fs::write(&file, config)?;
        let mut command = external("/usr/sbin/nginx");
        command.arg("-p").arg(&directory).arg("-c").arg(file);
        Self::run(command, directory, &[port])
    }

    /// The manual's content for the `server` block, adapted to a web listener at this address.
    pub fn block_from_manual(address: Ipv4Addr, port: u16) -> Result<String> {
        Ok(example("nginx", 0)?.replace("127.0.0.1:5443", &format!("{address}:{port}")))
    }

    /// Caddy as the manual configures it, with the given certificate instead of one of its own, and with an access log.
    pub fn caddy(ports: ProxyPorts, certificate: &Path, log: &Path) -> Result<ReverseProxy> {
        let directory = temporary_directory()?;
        let (ProxyPorts { http, https, .. }, certificate) = (ports, certificate.display());
        let sites = ports.localise(&example("caddyfile", 0)?).replace(
            "# your website's directives go here",
            &format!(
                "tls {certificate} {certificate}\nlog {{\noutput file {}\n}}",
                log.display()
            ),
        );
        let options = format!(
            "admin off\ngrace_period 1s\nauto_https off\ndefault_bind 127.0.0.1\nhttp_port {http}\nhttps_port {https}"
        );
        let file = directory.join("Caddyfile");
        std::fs::write(&file, format!("{{\n{options}\n}}\n{sites}"))?;
        let mut command = isolated(repository().join("target/tools/caddy/bin/caddy"));
        command.envs(["XDG_DATA_HOME", "XDG_CONFIG_HOME"].map(|name| (name, &directory)));
        command.args(["run", "--config"]).arg(file);
        Self::run(command, directory, &[http, https])
    }

    /// Like [`Self::caddy`], for Traefik, which listens before it has loaded its routes.
    pub fn traefik(ports: ProxyPorts, certificate: &Path, log: &Path) -> Result<ReverseProxy> {
        let directory = temporary_directory()?;
        let (ProxyPorts { http, https, .. }, certificate) = (ports, certificate.display());
        let routes = ports.localise(&example("yaml", 1)?);
        let routes = routes.replace("certResolver: letsencrypt", "{}")
            + &format!(
                "tls:\n  certificates: [{{certFile: {certificate}, keyFile: {certificate}}}]\n"
            );
        std::fs::write(directory.join("eider.yml"), routes)?;
        let config = example("yaml", 0)?
            .replace("\":80\"", &format!("127.0.0.1:{http}"))
            .replace("\":443\"", &format!("127.0.0.1:{https}"))
            .replace("/etc/traefik", &directory.to_string_lossy());
        let file = directory.join("traefik.yml");
        let log = log.display();
        let config = format!("{config}accessLog:\n  filePath: {log}\n");
        std::fs::write(&file, config + "global:\n  checkNewVersion: false\n")?;
        let mut command = isolated(repository().join("target/tools/traefik/bin/traefik"));
        command.arg("--configFile").arg(file);
        Self::run(command, directory, &[http, https])
    }

    fn run(mut command: Command, directory: PathBuf, ports: &[u16]) -> Result<ReverseProxy> {
        let child = command.stdin(Stdio::null()).spawn();
        let child = child.with_context(|| format!("{command:?}"))?;
        let mut front = ReverseProxy { directory, child };
        let began = Instant::now();
        while !ports.iter().all(|port| listens(front.child.id(), *port)) {
            let ended = front.child.try_wait()?;
            ensure!(ended.is_none(), "{command:?} ended: {ended:?}");
            ensure!(
                began.elapsed() < START_TIMEOUT,
                "{command:?} does not listen"
            );
            std::thread::sleep(Duration::from_millis(20));
        }
        Ok(front)
    }
}

impl Drop for ReverseProxy {
    fn drop(&mut self) {
        // nginx has a child of its own, which SIGKILL would leave behind.
        let _ = kill_process(Pid::from_child(&self.child), Signal::TERM);
        let _ = self.child.wait();
        let _ = std::fs::remove_dir_all(&self.directory);
    }
}
