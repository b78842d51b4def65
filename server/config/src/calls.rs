//! The `[calls]` section: STUN and TURN for audio and video calls.

use std::net::{IpAddr, SocketAddr};

use ipnet::IpNet;

use crate::listeners::{addresses_conflict, socket_addresses};
use crate::schema::section;
use crate::validate::{Findings, address_fault};
use crate::{Config, Secret, address_syntax};

section! {
    /// STUN and TURN servers, which calls need to cross NAT routers and firewalls. Clients find them by XEP-0215.
    pub struct Calls {
        /// Whether the built-in STUN and TURN server runs. Open its ports in the firewall.
        #[option(restart)]
        pub enabled: bool = false,
        /// The name or IP address of a separate TURN server, such as coturn, to use instead of the built-in one. It needs
        /// `secret`.
        #[option(restart)]
        pub external_server: Option<String> = None,
        /// The secret from which TURN passwords are derived (coturn's `static-auth-secret`). If unset, the built-in server
        /// generates one and stores it in the database. Changing it ends relayed calls within minutes.
        pub secret: Option<Secret> = None,
        /// The port for STUN and TURN, by UDP and TCP.
        #[option(restart, range(1..=65_535))]
        pub port: u16 = 3478,
        /// The TCP port for TURN over TLS. 0 disables it.
        #[option(restart)]
        pub tls_port: u16 = 5349,
        /// How long the credentials that a client gets are valid. A call in progress can last 12 hours longer.
        #[option(range(60..=30 * 86_400))]
        pub credential_seconds: u32 = 86_400,
        /// The IP address to listen on, or `*` for all addresses.
        #[option(restart, member_specific)]
        pub address: String = "*".to_owned(),
        /// The DNS name by which clients reach this machine. If unset, a single server uses `public_name` or the host's name,
        /// and a cluster member uses its public address.
        #[option(member_specific)]
        pub name: Option<String> = None,
        /// The public IP addresses of this machine, at most one for IPv4 and one for IPv6. If empty, they are detected. Behind
        /// NAT, the IPv4 address of `name` is used.
        #[option(member_specific)]
        pub public_addresses: Vec<String> = Vec::new(),
        /// The first of the UDP ports that relay calls.
        #[option(range(1_024..=65_535), member_specific)]
        pub first_relay_port: u16 = 49_152,
        /// The last of the UDP ports that relay calls.
        #[option(member_specific)]
        pub last_relay_port: u16 = 65_535,
        /// Private networks that the relay may send to, although they are not on the internet. Every user can then reach their
        /// UDP ports. This machine's own ports are never reachable.
        pub allowed_networks: Vec<IpNet> = Vec::new(),
        /// The maximum number of relay ports (allocations) in use, and of TCP and TLS connections. A client allocates about
        /// ten while it sets up a call.
        #[option(counted_per_member, range(1..=65_535), member_specific)]
        pub allocations: u32 = 4_000,
        /// The maximum number of relay ports that one account uses.
        #[option(counted_per_member, range(1..=65_535))]
        pub allocations_per_account: u32 = 64,
        /// The maximum rate of relayed traffic, in both directions together. Additional packets are dropped.
        #[option(counted_per_member, at_least(10_000), member_specific)]
        pub bytes_per_second: u64 = 100 << 20,
        /// The maximum rate of relayed traffic for one account. A video call needs up to 1 MiB.
        #[option(counted_per_member, at_least(10_000))]
        pub bytes_per_second_per_account: u64 = 4 << 20,
    }
}

impl Calls {
    /// Whether a STUN or TURN server is advertised to clients.
    pub fn is_on(&self) -> bool {
        self.enabled || self.external_server.is_some()
    }

    /// The addresses to try for a listener, as for
    /// [`ListenerOptions::socket_addresses`](crate::ListenerOptions::socket_addresses).
    pub fn socket_addresses(&self, port: u16) -> Option<Vec<SocketAddr>> {
        socket_addresses(&self.address, port)
    }

    /// `address`, unless it stands for all addresses.
    pub fn local_address(&self) -> Option<IpAddr> {
        let first = self.socket_addresses(0)?.first()?.ip();
        Some(first).filter(|address| !address.is_unspecified())
    }

    /// The valid entries of `public_addresses`.
    pub fn public_ips(&self) -> Vec<IpAddr> {
        let all = self.public_addresses.iter();
        all.filter_map(|text| text.trim().parse().ok()).collect()
    }

    /// The problems of this section: a key, its value, and what is wrong.
    fn faults(&self) -> Vec<(&'static str, String, String)> {
        let mut all = Vec::new();
        let mut add = |key, value: &dyn ToString, what: &str| {
            all.push((key, value.to_string(), what.to_owned()))
        };
        for (key, name) in [
            ("calls.name", &self.name),
            ("calls.external_server", &self.external_server),
        ] {
            let is_valid = |name: &&String| {
                name.parse::<IpAddr>().is_ok() || eider_xmpp::jid::prepare_domain(name).is_ok()
            };
            if let Some(name) = name.as_ref().filter(|name| !is_valid(name)) {
                add(key, name, &address_syntax::domain_fault(name));
            }
        }
        if let Some(server) = &self.external_server {
            if self.enabled {
                add(
                    "calls.external_server",
                    server,
                    "replaces the built-in server: remove it, or remove calls.enabled",
                );
            }
            if self.secret.is_none() {
                add(
                    "calls.external_server",
                    server,
                    "needs calls.secret, which is that server's static-auth-secret",
                );
            }
        }
        if self.secret.as_ref().is_some_and(Secret::is_empty) {
            add("calls.secret", &"", "must not be empty");
        }
        if self.port == self.tls_port {
            add(
                "calls.tls_port",
                &self.tls_port,
                "must differ from calls.port",
            );
        }
        let public = self.public_ips();
        let ipv4 = public.iter().filter(|address| address.is_ipv4()).count();
        if public.len() != self.public_addresses.len() || ipv4 > 1 || public.len() - ipv4 > 1 {
            let what = "must be IP addresses, at most one for IPv4 and one for IPv6";
            add(
                "calls.public_addresses",
                &self.public_addresses.join(", "),
                what,
            );
        }
        all
    }
}

/// Adds the problems of this section.
pub(crate) fn validate<P: Fn(&str) -> String>(config: &Config, found: &mut Findings<P>) {
    let calls = &config.calls;
    for (key, value, what) in calls.faults() {
        found.add(key, value, what);
    }
    if calls.socket_addresses(0).is_none() {
        found.add(
            "calls.address",
            &calls.address,
            address_fault(&calls.address),
        );
    }
    for (key, port) in [
        ("calls.port", calls.port),
        ("calls.tls_port", calls.tls_port),
    ] {
        let own = calls.socket_addresses(port).unwrap_or_default();
        let mut others = config
            .listeners
            .all()
            .into_iter()
            .filter_map(|(_, other)| other.socket_addresses());
        if calls.enabled && others.any(|other| addresses_conflict(&own, &other)) {
            found.add(
                key,
                port,
                "is already used by another listener: choose another port",
            );
        }
    }
    found.dependent_range(
        "calls.last_relay_port",
        calls.last_relay_port.into(),
        calls.first_relay_port.into()..=65_535,
    );
}

#[cfg(test)]
mod tests {
    use crate::load::from_text;

    #[test]
    fn mistakes_are_named() {
        for (text, expected) in [
            ("external_server = 'turn.example.org'", "needs calls.secret"),
            (
                "external_server = 'turn.example.org:3478'\nsecret = 'x'",
                "calls.external_server",
            ),
            (
                "enabled = true\nexternal_server = '2001:db8::1'\nsecret = 'x'",
                "replaces the built-in server",
            ),
            ("secret = ''", "calls.secret"),
            ("tls_port = 3478", "must differ"),
            (
                "enabled = true\ntls_port = 5222",
                "already used by another listener",
            ),
            (
                "public_addresses = ['turn.example.org']",
                "must be IP addresses",
            ),
            (
                "public_addresses = ['192.0.2.1', '192.0.2.2']",
                "at most one",
            ),
            (
                "first_relay_port = 60000\nlast_relay_port = 50000",
                "between 60000 and 65535",
            ),
            ("address = 'eth0'", "must be an IP address"),
        ] {
            let loaded = from_text("eider.toml".as_ref(), &format!("[calls]\n{text}"));
            let error = loaded.expect_err(text).to_string();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }
}
