//! DNS lookups, through the system's resolver or a name server that the operator specifies.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use futures_util::future::BoxFuture;
use hickory_resolver::TokioResolver;
use hickory_resolver::config::{ConnectionConfig, NameServerConfig, ResolveHosts, ResolverConfig};
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use hickory_resolver::proto::rr::{RData, RecordType};

const QUERY_TIMEOUT: Duration = Duration::from_secs(5);
/// CNAME records followed for one SRV name.
const MAX_ALIASES: usize = 8;

/// A DNS resolver. Each query has a timeout, and a missing record is an empty result, not an error.
pub struct Dns {
    resolver: TokioResolver,
    /// Whether a name server was configured, instead of the system's resolver.
    has_custom_server: bool,
}

impl Dns {
    /// Finds what other machines find in the DNS. It queries `server`, or the system's name servers if that is `None`.
    ///
    /// It ignores `/etc/hosts`, in which many systems map their own name to a loopback address.
    ///
    /// # Errors
    /// If the resolver cannot be configured.
    pub fn new(server: Option<SocketAddr>) -> Result<Self, String> {
        Self::build(server, ResolveHosts::Never)
    }

    /// Finds the addresses that this machine connects to. Unless `server` is given, `/etc/hosts` overrides the DNS.
    ///
    /// # Errors
    /// If the resolver cannot be configured.
    pub fn for_connecting(server: Option<SocketAddr>) -> Result<Self, String> {
        match server {
            None => Self::build(None, ResolveHosts::Always),
            Some(_) => Self::new(server),
        }
    }

    fn build(server: Option<SocketAddr>, hosts_file: ResolveHosts) -> Result<Self, String> {
        let mut builder = match server {
            None => TokioResolver::builder_tokio().map_err(|error| error.to_string())?,
            Some(server) => {
                let transports = [ConnectionConfig::udp(), ConnectionConfig::tcp()];
                let transports = transports.map(|mut transport| {
                    transport.port = server.port();
                    transport
                });
                // `true` trusts this server's negative responses.
                let server = NameServerConfig::new(server.ip(), true, transports.into());
                let config = ResolverConfig::from_parts(None, Vec::new(), vec![server]);
                let provider = TokioRuntimeProvider::default();
                TokioResolver::builder_with_config(config, provider)
            }
        };
        builder.options_mut().use_hosts_file = hosts_file;
        let resolver = builder.build().map_err(|error| error.to_string())?;
        let has_custom_server = server.is_some();
        Ok(Dns {
            resolver,
            has_custom_server,
        })
    }

    /// Whether the resolver may know a domain. Only a configured server can know private ones.
    pub fn can_know(&self, domain: &str) -> bool {
        if self.has_custom_server {
            domain.contains('.') && domain.parse::<IpAddr>().is_err()
        } else {
            is_public(domain)
        }
    }

    /// The records of a name, which ends with a dot.
    ///
    /// # Errors
    /// If the query fails or times out. A name without records is not an error.
    pub async fn lookup(&self, name: &str, kind: RecordType) -> Result<Vec<RData>, String> {
        let mut name = name.to_owned();
        for _ in 0..MAX_ALIASES {
            let found = self.query(&name, kind).await?;
            // hickory follows a CNAME for other types, but for SRV it goes on to the record's target and finds nothing there.
            if kind != RecordType::SRV || !found.is_empty() {
                return Ok(found);
            }
            let aliases = self.query(&name, RecordType::CNAME).await?;
            let alias = aliases.into_iter().find_map(|data| match data {
                RData::CNAME(alias) => Some(alias.0.to_ascii()),
                _ => None,
            });
            let Some(alias) = alias else { return Ok(found) };
            name = alias;
        }
        Err(format!("more than {MAX_ALIASES} CNAME records in a row"))
    }

    fn query<'a>(
        &'a self,
        name: &'a str,
        kind: RecordType,
    ) -> BoxFuture<'a, Result<Vec<RData>, String>> {
        Box::pin(async move {
            match tokio::time::timeout(QUERY_TIMEOUT, self.resolver.lookup(name, kind)).await {
                Ok(Ok(found)) => Ok(found
                    .answers()
                    .iter()
                    .map(|record| record.data.clone())
                    .collect()),
                Ok(Err(e)) if e.is_no_records_found() || e.is_nx_domain() => Ok(Vec::new()),
                Ok(Err(e)) => Err(e.to_string()),
                Err(_) => Err("timeout".to_owned()),
            }
        })
    }

    /// All addresses of a name.
    ///
    /// # Errors
    /// As [`Dns::lookup`].
    pub async fn addresses(&self, name: &str) -> Result<Vec<IpAddr>, String> {
        let mut all = Vec::new();
        for kind in [RecordType::A, RecordType::AAAA] {
            let found = self.lookup(&format!("{name}."), kind).await?;
            all.extend(found.into_iter().filter_map(|data| match data {
                RData::A(a) => Some(IpAddr::V4(a.0)),
                RData::AAAA(aaaa) => Some(IpAddr::V6(aaaa.0)),
                _ => None,
            }));
        }
        Ok(all)
    }
}

/// Whether a domain is one that the public DNS can know (RFC 6761, RFC 6762).
pub fn is_public(domain: &str) -> bool {
    let last = domain.rsplit('.').next().unwrap_or_default();
    let private = [
        "localhost",
        "local",
        "test",
        "example",
        "invalid",
        "internal",
        "lan",
        "home",
        "arpa",
    ];
    domain.contains('.') && !private.contains(&last) && domain.parse::<IpAddr>().is_err()
}
