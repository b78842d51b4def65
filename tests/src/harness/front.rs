//! What stands in front of servers: haproxy before the members of a cluster, nginx before a port for browsers.

use std::fmt::Write as _;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use rustix::process::{Pid, Signal, kill_process};

use super::{Cluster, PROXY, Server, free_port, repository, temporary_directory};
use crate::load::process::listens;

/// How long it may take until it listens.
const START: Duration = Duration::from_secs(20);

/// A client may be silent for as long as it likes; a member that is away is passed over.
const HAPROXY: &str = "defaults
 mode tcp
 timeout connect 10s
 timeout client 1h
 timeout server 1h
 option redispatch
";

/// All that nginx writes stays in its folder.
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

/// A running proxy or web server. It is killed when this value goes.
pub struct Front {
    directory: PathBuf,
    child: Child,
}

impl Front {
    /// Gives each connection to the next member, and tells that whose it is (PROXY protocol, version 2). Its ports, in the
    /// order of [`Server::ports`](super::Server::ports).
    pub fn haproxy(cluster: &Cluster) -> Result<(Front, [u16; 3])> {
        Self::haproxy_to([0, 1, 2].map(|place| {
            let members = cluster.members.iter();
            let listener = |member: &Arc<Server>| (member.address, member.ports()[place]).into();
            members.map(listener).collect()
        }))
    }

    /// The same for any servers: a port before each of these lists.
    pub fn haproxy_to<const PORTS: usize>(
        behind: [Vec<SocketAddr>; PORTS],
    ) -> Result<(Front, [u16; PORTS])> {
        let mut ports = [0; PORTS];
        let mut config = HAPROXY.to_owned();
        for (front, servers) in ports.iter_mut().zip(behind) {
            *front = free_port()?;
            writeln!(
                config,
                "listen {front}\n bind 127.0.0.1:{front}\n source {PROXY}"
            )?;
            for server in servers {
                writeln!(config, " server {server} {server} send-proxy-v2")?;
            }
        }
        let directory = temporary_directory()?;
        let file = directory.join("haproxy.cfg");
        std::fs::write(&file, config)?;
        let mut command = Command::new("/usr/sbin/haproxy");
        command.arg("-db").arg("-f").arg(file);
        Ok((Self::run(command, directory, &ports)?, ports))
    }

    /// A web server with this `server` block, which listens on `port` of `address`, and shows the certificate of this file.
    pub fn nginx(address: Ipv4Addr, port: u16, certificate: &Path, server: &str) -> Result<Front> {
        let directory = temporary_directory()?;
        let file = directory.join("nginx.conf");
        let certificate = certificate.display();
        let config = format!(
            "{NGINX}ssl_certificate {certificate};\nssl_certificate_key {certificate};\n\
             server {{\nlisten {address}:{port} ssl;\n{server}\n}}\n}}\n"
        );
        std::fs::write(&file, config)?;
        let mut command = Command::new("/usr/sbin/nginx");
        command.arg("-p").arg(&directory).arg("-c").arg(file);
        Self::run(command, directory, &[port])
    }

    /// What the manual tells users to write into that block, for a server whose port for browsers is there.
    pub fn documented((address, port): (Ipv4Addr, u16)) -> Result<String> {
        let text = std::fs::read_to_string(repository().join("docs/reverse-proxies.md"))?;
        let (_, block) = text.split_once("```nginx\n").context("no nginx there")?;
        let (block, _) = block.split_once("```").context("no end")?;
        Ok(block.replace("127.0.0.1:5443", &format!("{address}:{port}")))
    }

    fn run(mut command: Command, directory: PathBuf, ports: &[u16]) -> Result<Front> {
        let child = command.stdin(Stdio::null()).spawn();
        let child = child.with_context(|| format!("{command:?}"))?;
        let mut front = Front { directory, child };
        let began = Instant::now();
        while !ports.iter().all(|port| listens(front.child.id(), *port)) {
            let ended = front.child.try_wait()?;
            ensure!(ended.is_none(), "{command:?} ended: {ended:?}");
            ensure!(began.elapsed() < START, "{command:?} does not listen");
            std::thread::sleep(Duration::from_millis(20));
        }
        Ok(front)
    }
}

impl Drop for Front {
    fn drop(&mut self) {
        // nginx has a child of its own, which SIGKILL would leave behind.
        let _ = kill_process(Pid::from_child(&self.child), Signal::TERM);
        let _ = self.child.wait();
        let _ = std::fs::remove_dir_all(&self.directory);
    }
}
