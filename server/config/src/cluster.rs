//! The `[cluster]` section: several servers that share one PostgreSQL database and act as one service.

use std::net::IpAddr;
use std::path::PathBuf;

use raft_store::transport::{JoinSecret, MAX_SECRETS};

use crate::schema::{choice, section};
use crate::secret::Secret;

section! {
    /// Several servers that share one PostgreSQL database and act as one service. All members can use the same section.
    pub struct Cluster {
        /// The cluster's shared secret. Setting it makes this server a member, and anyone who knows it can join. It needs at
        /// least 32 hexadecimal digits; generate one with `eider cluster secret`. To rotate it, list the new secret and then
        /// the old one, on separate lines. Setting or removing the option needs a restart.
        pub join_secret: Option<Secret> = None,
        /// The IP address at which other members reach this one. If unset, it is `listen_address`, or else the address from
        /// which this machine connects to the database.
        #[option(restart)]
        pub address: Option<String> = None,
        /// The local IP address on which this member listens for other members, for example on a private network. It is also
        /// the default for `address`. If unset, the member listens on all addresses, or only on `address` if that is a
        /// loopback address.
        #[option(restart)]
        pub listen_address: Option<String> = None,
        /// The TCP port for traffic between members. It must be the same on all members.
        #[option(restart)]
        pub port: u16 = 5285,
        /// This machine's availability zone, for example `eu-west-1a`. Voting members are spread across zones.
        #[option(restart)]
        pub zone: String = String::new(),
        /// Addresses (`host:port`) of members, in addition to those recorded in the database.
        #[option(restart)]
        pub members: Vec<String> = Vec::new(),
        /// A DNS name that resolves to the members' addresses.
        #[option(restart)]
        pub dns: Option<String> = None,
        /// A file with one member address per line. It is read again when it changes.
        #[option(restart)]
        pub members_file: Option<PathBuf> = None,
        /// A command that prints one member address per line: the program, then its arguments.
        #[option(restart)]
        pub members_command: Vec<String> = Vec::new(),
        /// Whether accounts and rooms are distributed over all members, once every member runs a version that supports it. If
        /// `false`, one member is the home of all slots, and the others only forward connections.
        #[option(restart)]
        pub spread: bool = true,
        /// Seconds that a member must have been ready before slots move to it, so that a member in a crash loop does not
        /// disturb users. A value below 10 also shortens the 10 seconds that a new member waits for its vote, down to 1
        /// second.
        #[option(restart)]
        pub settle_seconds: u32 = 60,
        /// Seconds (2 to 6) for which this member may be frozen or unreachable before the others take over its accounts and
        /// rooms. Messages to them wait that long, and up to a second more if this member leads. With a lower value, a shorter
        /// pause of the machine or the network restarts the member and disconnects its clients. Use 6 on a slow network.
        #[option(restart, range(2..=6))]
        pub failure_timeout_seconds: u32 = 3,
        /// Seconds after which a member that was stopped gracefully is removed from the cluster, if three others are running.
        /// One that returns later joins as a new member. Any member that is down for a day is removed.
        #[option(restart, range(1..=86_400))]
        pub remove_stopped_seconds: u32 = 300,
        /// Whether members create a new cluster by themselves after a majority of them is lost, as `eider cluster recover`
        /// does. A failed member is then also removed `remove_stopped_seconds` after a new one has joined in its place. Set it
        /// on all members.
        #[option(restart)]
        pub auto_recover: bool = false,
        /// Seconds for which the cluster must have served nobody, while the database was available, before it is recovered
        /// automatically.
        #[option(restart, range(10..=86_400))]
        pub auto_recover_seconds: u32 = 60,
        /// Whether each resumable session is copied to the member that would take it over, so that the client can resume
        /// after its home fails. This costs memory, and a round trip between members before each write to a client.
        #[option(restart)]
        pub mirrors: bool = true,
        /// The address (`host:port`) at which clients reach this member directly. Clients whose home is this member are told
        /// to resume there (XEP-0198), which avoids a hop through another member.
        #[option(restart)]
        pub client_address: Option<String> = None,
        /// Whether a client that logs in here is redirected, once, to the `client_address` of its home (`see-other-host`).
        #[option(restart)]
        pub redirect: bool = false,
        /// The cloud provider whose autoscaling group manages this instance. The member reports when it is ready, and hands
        /// its slots to other members before the instance is terminated.
        #[option(restart)]
        pub cloud_provider: Option<Cloud> = None,
        /// The name of this instance's autoscaling group. Its lifecycle hooks must be named `begins` and `ends`.
        #[option(restart)]
        pub autoscaling_group: Option<String> = None,
        /// Seconds allowed for handing slots to other members. After that, the instance is terminated anyway.
        #[option(restart)]
        pub leave_seconds: u32 = 600,
    }
}

choice! {
    /// A cloud provider with autoscaling.
    pub enum Cloud {
        /// An AWS EC2 Auto Scaling group.
        Aws = "aws",
    }
}

impl Cluster {
    /// Whether this server is a cluster member.
    pub fn is_on(&self) -> bool {
        self.join_secret.is_some()
    }

    /// `listen_address`, if it is set and valid.
    pub fn listen_ip(&self) -> Option<IpAddr> {
        self.listen_address.as_ref()?.parse().ok()
    }

    /// The address on which to listen for other members, or `None` for all addresses. `own` is this member's advertised address.
    pub fn bind_ip(&self, own: Option<IpAddr>) -> Option<IpAddr> {
        // Members that share a machine use the same port, so each must bind only its own loopback address.
        self.listen_ip().or(own.filter(IpAddr::is_loopback))
    }

    /// The join secrets, from which all members derive their keys: one, or during a rotation the new and then the old one.
    pub fn secrets(&self) -> impl Iterator<Item = &str> {
        let text = self.join_secret.as_ref().map_or("", Secret::reveal);
        text.split_whitespace()
    }

    /// The join secrets for the cluster port.
    ///
    /// # Errors
    /// What is wrong with the option, without its name.
    pub fn parsed_secrets(&self) -> Result<Vec<JoinSecret>, String> {
        let texts: Vec<_> = self.secrets().collect();
        let parse = |text: &&str| {
            JoinSecret::parse(text).map_err(|error| {
                format!("is invalid: {error}; generate one with `eider cluster secret`")
            })
        };
        let parsed = texts.iter().map(parse).collect::<Result<Vec<_>, _>>()?;
        match texts[..] {
            [] => parse(&"").map(|secret| vec![secret]),
            [new, old] if new.eq_ignore_ascii_case(old) => Err(
                "has the same secret twice; generate a new one with `eider cluster secret`"
                    .to_owned(),
            ),
            _ if texts.len() > MAX_SECRETS => Err(
                "has more than two secrets; finish one rotation before you begin the next"
                    .to_owned(),
            ),
            _ => Ok(parsed),
        }
    }
}

/// The port of a `cluster.client_address`, or why no client could connect to it.
pub(crate) fn client_port(address: &str) -> Result<u16, &'static str> {
    let (host, port) = match address.rsplit_once(':') {
        Some((host, port)) if !address.ends_with(']') => (host, port.parse().ok()),
        _ => (address, Some(5222)),
    };
    let ip = match host
        .strip_prefix('[')
        .and_then(|host| host.strip_suffix(']'))
    {
        Some(bracketed) => bracketed.parse().ok().map(IpAddr::V6),
        None => host.parse().ok().map(IpAddr::V4),
    };
    let is_label = |label: &str| {
        !label.is_empty()
            && label
                .chars()
                .all(|c| c.is_alphanumeric() || "-_".contains(c))
    };
    let is_name = host
        .strip_suffix('.')
        .unwrap_or(host)
        .split('.')
        .all(is_label);
    match port {
        _ if ip.is_some_and(|ip| ip.is_unspecified() || ip.is_multicast()) => Err(
            "must be an address that clients can connect to, not a wildcard or multicast address",
        ),
        Some(port @ 1..) if ip.is_some() || is_name => Ok(port),
        _ => Err(
            "must be a host and a port, for example xmpp1.example.org:5222 or [2001:db8::1]:5222",
        ),
    }
}

impl crate::Listeners {
    /// Whether clients use STARTTLS at a member's `client_address`. This assumes that all members have the same listeners, and
    /// that a port without a listener is forwarded to a STARTTLS listener.
    pub fn expect_starttls(&self, client_address: &str) -> bool {
        let port = client_port(client_address).ok();
        let direct = self
            .c2s
            .iter()
            .filter(|one| one.tls == crate::TlsMode::Direct);
        let mut ports = direct
            .map(|one| one.port)
            .chain(self.web.iter().map(|one| one.port));
        !ports.any(|direct| Some(direct) == port)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn client_addresses_must_be_usable() {
        for good in [
            "a.example",
            "a.example.:5222",
            "192.0.2.1:5222",
            "[::1]:5222",
            "[::1]",
        ] {
            assert_eq!(client_port(good), Ok(5222), "{good}");
        }
        for bad in [
            "",
            ":5222",
            "*:5222",
            "0.0.0.0:5222",
            "[::]:5222",
            "2001:db8::1",
            "a:0",
            "a:70000",
            "a:",
            "a b:1",
            "xmpp://a:1",
        ] {
            assert!(client_port(bad).is_err(), "{bad}");
        }
        // The default listeners are 5222 (STARTTLS), 5223 (direct TLS) and 5443 (web).
        let listeners = crate::Listeners::default();
        let starttls = ["a:5222", "a:5223", "a:5443", "a:15222"]
            .map(|address| listeners.expect_starttls(address));
        assert_eq!(starttls, [true, false, false, true]);
    }

    #[test]
    fn the_join_secret_is_one_secret_or_two_different_ones() {
        let count = |text: String| {
            let cluster = Cluster {
                join_secret: Some(Secret::new(text)),
                ..Cluster::default()
            };
            cluster.parsed_secrets().ok().map(|secrets| secrets.len())
        };
        let [a, b, c] = ["a", "b", "c"].map(|digit| digit.repeat(32));
        assert_eq!(count(format!(" {a}\n")), Some(1));
        assert_eq!(count(format!("{a}\r\n{b}\r\n")), Some(2));
        for invalid in [
            " ".to_owned(),
            format!("{a} short"),
            format!("{a} {}", a.to_uppercase()),
            format!("{a} {b} {c}"),
        ] {
            assert_eq!(count(invalid), None);
        }
    }

    #[test]
    fn the_cluster_port_binds_all_addresses_by_default() {
        let ip = |text: &str| text.parse::<IpAddr>().ok();
        let mut cluster = Cluster::default();
        assert_eq!(cluster.bind_ip(ip("192.0.2.1")), None);
        assert_eq!(cluster.bind_ip(ip("127.0.0.2")), ip("127.0.0.2"));
        cluster.listen_address = Some("192.0.2.9".to_owned());
        assert_eq!(cluster.bind_ip(ip("192.0.2.1")), ip("192.0.2.9"));
    }
}
