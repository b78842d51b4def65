//! The `[file_proxy]` section: the SOCKS5 proxy for file transfers between clients.

use std::net::IpAddr;

use ipnet::IpNet;

use crate::schema::section;
use crate::validate::{Findings, address_fault};
use crate::{Config, Feature, Host, ListenerOptions, address_syntax};

section! {
    /// The SOCKS5 proxy for file transfers (XEP-0065, "proxy65"). Each host offers it as the service `proxy.HOST`.
    pub struct FileProxy {
        /// Whether the proxy runs. Open its port in the firewall.
        #[option(restart)]
        pub enabled: bool = false,
        /// The IP address to listen on, or `*` for all addresses.
        #[option(restart, member_specific)]
        pub address: String = "*".to_owned(),
        /// The TCP port.
        #[option(restart, member_specific, range(1..=65_535))]
        pub port: u16 = 7777,
        /// The DNS name or IP address at which clients reach this machine. If unset, a single server uses `public_name` or the
        /// host's name, and a cluster member uses its public IP address.
        #[option(member_specific)]
        pub name: Option<String> = None,
        /// Load balancers in these networks must send a PROXY protocol header with the client's address.
        pub proxy_networks: Vec<IpNet> = Vec::new(),
        /// Maximum connections that wait for their transfer to be activated.
        #[option(counted_per_member, range(2..=1_000_000), member_specific)]
        pub pending_connections: u32 = 2_000,
        /// Maximum waiting connections from one IP address. 0 means no limit.
        #[option(counted_per_member)]
        pub pending_connections_per_address: u32 = 64,
        /// How long a connection may wait. Some clients connect before the recipient has accepted the file.
        #[option(range(1..=86_400))]
        pub pending_seconds: u32 = 1_800,
        /// Maximum transfers at the same time.
        #[option(counted_per_member, range(1..=100_000), member_specific)]
        pub transfers: u32 = 500,
        /// Maximum transfers of one account at the same time.
        #[option(counted_per_member, range(1..=100_000))]
        pub transfers_per_account: u32 = 16,
        /// A transfer is closed if it relays nothing for this long.
        #[option(range(1..=86_400))]
        pub idle_seconds: u32 = 300,
        /// Maximum transfers of one account per calendar month (UTC). This also limits the number of usage records.
        #[option(counted_per_cluster, range(1..=100_000_000))]
        pub monthly_transfers_per_account: u32 = 10_000,
        /// Maximum bytes relayed for one account per calendar month. 0 means no limit. `eider user quota` changes it for one
        /// account.
        #[option(counted_per_cluster)]
        pub monthly_bytes_per_account: u64 = 50 << 30,
        /// Maximum bytes relayed for all hosts together per calendar month. 0 means no limit.
        #[option(counted_per_cluster)]
        pub monthly_bytes: u64 = 0,
        /// Days after which the usage record of a transfer is deleted. This does not affect the quotas.
        #[option(range(1..=3_660))]
        pub record_days: u32 = 90,
    }
}

impl FileProxy {
    /// The settings of its listener. Only connections that wait for their activation count against these limits.
    pub fn accepting(&self) -> ListenerOptions {
        ListenerOptions {
            address: self.address.clone(),
            port: self.port,
            proxy_networks: self.proxy_networks.clone(),
            http_proxy_networks: Vec::new(),
            max_connections: self.pending_connections,
            connections_per_second: 0,
            connections_per_second_per_address: 0,
            max_connections_per_address: self.pending_connections_per_address,
        }
    }
}

impl Config {
    /// The domain of a host's proxy service, if it has one. Rooms or pubsub with the label `proxy` take precedence.
    pub fn file_proxy_domain(&self, host: &Host) -> Option<String> {
        let is_on = self.file_proxy.enabled && host.has(Feature::FileProxy);
        let domain = is_on.then(|| format!("proxy.{}", host.name));
        domain.filter(|domain| host.service_domains().all(|other| other != *domain))
    }
}

/// Adds the problems of this section.
pub(crate) fn validate<P: Fn(&str) -> String>(config: &Config, found: &mut Findings<P>) {
    let (proxy, own) = (&config.file_proxy, config.file_proxy.accepting());
    if own.socket_addresses().is_none() {
        let what = address_fault(&proxy.address);
        found.add("file_proxy.address", &proxy.address, what);
    }
    let listeners = config.listeners.all();
    if proxy.enabled && listeners.iter().any(|(_, other)| own.conflicts_with(other)) {
        let what = "is already used by another listener: choose another port";
        found.add("file_proxy.port", proxy.port, what);
    }
    if let Some(name) = &proxy.name
        && name.parse::<IpAddr>().is_err()
        && eider_xmpp::jid::prepare_domain(name).is_err()
    {
        found.add("file_proxy.name", name, address_syntax::domain_fault(name));
    }
}

#[cfg(test)]
mod tests {
    use crate::load::from_text;

    #[test]
    fn mistakes_are_named() {
        for (text, expected) in [
            ("port = 5222", "already used by another listener"),
            ("name = 'example.org:7777'", "file_proxy.name"),
            ("address = 'eth0'", "must be an IP address"),
            ("idle_seconds = 0", "between 1 and 86400"),
            (
                "[[components]]\nname = 'proxy.localhost'\nsecret = 'a long enough secret'",
                "is a service of this server",
            ),
        ] {
            let whole = format!("[file_proxy]\nenabled = true\n{text}");
            let loaded = from_text("eider.toml".as_ref(), &whole);
            let error = loaded.expect_err(text).to_string();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }
}
