//! The network between members: a bridge, one namespace per member, and iptables rules that drop
//! packets by source.
//!
//! With `NetworkMode::Loopback`, the fallback for systems without namespaces, members use loopback addresses and no packet
//! is dropped.

use std::collections::BTreeSet;
use std::io::Write;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU8, Ordering};

use super::cell::NetworkMode;

const BRIDGE: &str = "members";
const MEMBER_PORT: u16 = 7000;
const CLIENT_PORT: u16 = 7001;

/// The links between members, which are numbered from 1. Clients can always reach every member.
pub struct Net {
    mode: NetworkMode,
    /// An offset for loopback addresses, which keeps the networks of one process apart.
    address_offset: u8,
    members: BTreeSet<usize>,
    /// The links whose packets are dropped on arrival, as (from, to).
    cut: BTreeSet<(usize, usize)>,
    /// Each member's loss of incoming packets from other members, in percent.
    loss: std::collections::BTreeMap<usize, u32>,
}

fn run(line: &str) {
    let words: Vec<&str> = line.split_whitespace().collect();
    let output = Command::new(words[0]).args(&words[1..]).output();
    let output = output.unwrap_or_else(|error| panic!("{line}: {error}"));
    let printed = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{line}: {printed}");
}

impl Net {
    pub fn new(mode: NetworkMode) -> Self {
        if mode == NetworkMode::Namespaces {
            run(&format!("ip link add {BRIDGE} type bridge"));
            run(&format!("ip addr add 10.77.0.254/24 dev {BRIDGE}"));
            run(&format!("ip link set {BRIDGE} up"));
        }
        static NETS: AtomicU8 = AtomicU8::new(0);
        Self {
            mode,
            address_offset: NETS.fetch_add(80, Ordering::Relaxed) % 240,
            members: BTreeSet::new(),
            cut: BTreeSet::new(),
            loss: std::collections::BTreeMap::new(),
        }
    }

    pub fn mode(&self) -> NetworkMode {
        self.mode
    }

    fn address(&self, member: usize) -> IpAddr {
        let number = u8::try_from(member).expect("few members");
        // The process ID makes address collisions between two runs on one machine rare.
        let process = std::process::id().to_le_bytes();
        IpAddr::V4(match self.mode {
            NetworkMode::Namespaces => Ipv4Addr::new(10, 77, 0, number),
            NetworkMode::Loopback => Ipv4Addr::new(
                127,
                64 | (process[1] & 63),
                process[0],
                self.address_offset + number,
            ),
        })
    }

    /// Where other members reach it.
    pub fn member_address(&self, member: usize) -> SocketAddr {
        SocketAddr::new(self.address(member), MEMBER_PORT)
    }

    /// Where clients reach it.
    pub fn client_address(&self, member: usize) -> SocketAddr {
        SocketAddr::new(self.address(member), CLIENT_PORT)
    }

    /// Creates the namespace of a new member.
    pub fn add(&mut self, member: usize) {
        if !self.members.insert(member) || self.mode == NetworkMode::Loopback {
            return;
        }
        let address = self.address(member);
        for line in [
            format!("ip netns add m{member}"),
            format!("ip link add v{member} type veth peer name eth0 netns m{member}"),
            format!("ip link set v{member} master {BRIDGE}"),
            format!("ip link set v{member} up"),
            format!("ip -n m{member} addr add {address}/24 dev eth0"),
            format!("ip -n m{member} link set eth0 up"),
            format!("ip -n m{member} link set lo up"),
        ] {
            run(&line);
        }
    }

    /// The wrapper command that runs a program in the member's namespace.
    pub fn wrapper(&self, member: usize) -> Vec<String> {
        match self.mode {
            NetworkMode::Namespaces => ["ip", "netns", "exec", &format!("m{member}")]
                .map(str::to_owned)
                .to_vec(),
            NetworkMode::Loopback => Vec::new(),
        }
    }

    /// Drops all packets on the given (from, to) links, in that direction only.
    pub fn cut(&mut self, links: impl IntoIterator<Item = (usize, usize)>) {
        self.cut.extend(links);
        self.update_firewalls();
    }

    /// Loses `percent` of the packets that reach `member` from other members.
    pub fn set_packet_loss(&mut self, member: usize, percent: u32) {
        self.loss.insert(member, percent);
        self.update_firewalls();
    }

    /// Restores all links.
    pub fn heal(&mut self) {
        self.cut.clear();
        self.loss.clear();
        self.update_firewalls();
    }

    /// Whether all packets go from one to the other.
    pub fn is_link_healthy(&self, from: usize, to: usize) -> bool {
        let lossy = |member| self.loss.contains_key(&member);
        from == to || !(self.cut.contains(&(from, to)) || lossy(from) || lossy(to))
    }

    fn update_firewalls(&self) {
        if self.mode == NetworkMode::Loopback {
            return;
        }
        for to in &self.members {
            let mut rules = String::from("*filter\n:INPUT ACCEPT [0:0]\n");
            for (from, _) in self.cut.iter().filter(|(_, at)| at == to) {
                rules += &format!("-A INPUT -s {} -j DROP\n", self.address(*from));
            }
            if let Some(percent) = self.loss.get(to) {
                for from in self.members.iter().filter(|from| *from != to) {
                    let (source, share) = (self.address(*from), f64::from(*percent) / 100.0);
                    rules += &format!(
                        "-A INPUT -s {source} -m statistic --mode random --probability {share} -j DROP\n"
                    );
                }
            }
            rules += "COMMIT\n";
            self.load_iptables_rules(*to, &rules);
        }
    }

    fn load_iptables_rules(&self, member: usize, rules: &str) {
        let words = self.wrapper(member);
        let mut command = Command::new(&words[0]);
        command.args(&words[1..]).arg("iptables-restore");
        let mut process = command
            .stdin(Stdio::piped())
            .spawn()
            .expect("iptables is here");
        let mut input = process.stdin.take().expect("piped");
        input.write_all(rules.as_bytes()).expect("it reads");
        drop(input);
        let status = process.wait().expect("it ends");
        assert!(status.success(), "iptables-restore: {rules}");
    }
}
