//! RFC 6120 §3.2, XEP-0368: finds a domain's servers in DNS, and connects to them with Happy Eyeballs (RFC 8305).
//!
//! Anyone can publish DNS records. They may therefore lead only to public addresses and to `federation.networks`, so that nobody
//! can make this server connect to an internal service such as its own database.

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use eider_base::dns::Dns;
use eider_base::networks::is_allowed;
use eider_base::random::random_fraction;
use eider_config::{Config, TlsMode};
use eider_tls::ascii;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use hickory_resolver::proto::rr::rdata::SRV;
use hickory_resolver::proto::rr::{Name, RData, RecordType};
use parking_lot::Mutex;
use tokio::net::TcpStream;
use tokio::time::timeout;

/// The system's resolver configuration.
const RESOLV_CONF: &str = "/etc/resolv.conf";
/// The SRV services, whose records are merged, and whether each uses direct TLS.
const SERVICES: [(&str, bool); 2] = [("_xmpps-server._tcp", true), ("_xmpp-server._tcp", false)];
/// Port of a domain without records.
const PORT: u16 = 5269;
/// The most servers that are tried for one domain. Some list hundreds.
const MAX_TARGETS: usize = 16;
/// The most addresses that are tried for one server.
const MAX_ADDRESSES: usize = 8;
/// RFC 8305 §3: how long the addresses of one family wait for those of the other.
const RESOLUTION_DELAY: Duration = Duration::from_millis(50);
/// RFC 8305 §5: the delay before the next address is tried in parallel.
const ATTEMPT_DELAY: Duration = Duration::from_millis(250);
/// The TCP connect timeout for one server. The domain's other servers are tried only afterwards.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// Follows the address in the error for a server in a private network.
pub const NOT_PUBLIC: &str = "is not a public address, and is not in federation.networks";

/// A server to try.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target {
    /// Its name in ASCII form, or its address.
    pub host: String,
    /// The TCP port.
    pub port: u16,
    /// Whether TLS begins with the first byte.
    pub direct: bool,
    /// Whether the operator configured the address, which may then be in any network.
    is_configured: bool,
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}, port {}", self.host, self.port)
    }
}

/// Why a server cannot be reached, with a human-readable text.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotFound {
    /// DNS reports that no server exists, so a retry is pointless.
    #[error("{0}")]
    Nothing(String),
    /// Any other failure, which may be temporary.
    #[error("{0}")]
    Unknown(String),
}

/// Finds the servers of domains.
#[derive(Default)]
pub struct Finder {
    /// A name server to use instead of the system's.
    server: Option<SocketAddr>,
    /// The resolver, and the modification time of the system configuration from which it was built.
    dns: Mutex<Option<(Option<SystemTime>, Arc<Dns>)>>,
}

impl fmt::Debug for Finder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Finder").finish_non_exhaustive()
    }
}

impl Finder {
    /// Asks this name server, or those of the system.
    pub fn new(server: Option<SocketAddr>) -> Finder {
        Finder {
            server,
            ..Finder::default()
        }
    }

    /// The resolver. It is rebuilt when the system's name servers change, or are first configured.
    fn dns(&self) -> Result<Arc<Dns>, NotFound> {
        let modified = std::fs::metadata(RESOLV_CONF).and_then(|file| file.modified());
        let modified = modified.ok().filter(|_| self.server.is_none());
        let mut cached = self.dns.lock();
        if let Some((built_from, dns)) = &*cached
            && *built_from == modified
        {
            return Ok(dns.clone());
        }
        let dns = Dns::for_connecting(self.server);
        let dns = Arc::new(dns.map_err(|reason| lookup_failed(RESOLV_CONF, &reason))?);
        *cached = Some((modified, dns.clone()));
        Ok(dns)
    }

    /// The servers of a domain, in the order in which they are to be tried.
    ///
    /// # Errors
    /// [`NotFound`]
    pub async fn targets(&self, config: &Config, domain: &str) -> Result<Vec<Target>, NotFound> {
        if let Some(named) = config.federation.domain(domain) {
            return Ok(vec![Target {
                host: ascii(named.address.as_ref().unwrap_or(&named.name)),
                port: named.port(),
                direct: named.tls == TlsMode::Direct,
                is_configured: named.address.is_some(),
            }]);
        }
        let fallback = Target {
            host: ascii(domain),
            port: PORT,
            direct: false,
            is_configured: false,
        };
        if address_of(&fallback.host).is_some() {
            return Ok(vec![fallback]);
        }
        // Do not look up a name that is invalid in DNS.
        let name = Name::from_ascii(format!("{}.{}.", SERVICES[0].0, fallback.host));
        name.map_err(|error| {
            NotFound::Nothing(format!("{domain} is not a valid domain: {error}"))
        })?;
        let dns = self.dns()?;
        let [direct, starttls] = SERVICES.map(|(service, direct)| {
            let name = format!("{service}.{}.", fallback.host);
            let dns = dns.clone();
            async move {
                let found = dns.lookup(&name, RecordType::SRV).await;
                found.map(|found| services(found, direct))
            }
        });
        let (direct, starttls) = tokio::join!(direct, starttls);
        let failed = [&direct, &starttls]
            .into_iter()
            .find_map(|answer| answer.as_ref().err());
        let failed = failed.map(|reason| lookup_failed(domain, reason));
        let records = [direct, starttls].into_iter().flatten().flatten();
        let records: Vec<_> = records.collect();
        let has_records = !records.is_empty();
        let targets = in_order(records, random_fraction);
        // Records without a usable target all have the target ".", which means that the service is not offered. That is final
        // only if neither lookup failed. Without any record, the domain's own address is used (RFC 6120 §3.2.2).
        match (targets.is_empty(), failed, has_records) {
            (false, ..) => Ok(targets),
            (true, Some(failed), true) => Err(failed),
            // RFC 6120 §3.2.1, step 9. If the domain has no address, report the failed lookup, which is temporary, because
            // the SRV records may exist.
            (true, Some(failed), false) => {
                let found = addresses(&dns, &fallback.host, RESOLUTION_DELAY).await;
                found.map(|_| vec![fallback]).map_err(|_| failed)
            }
            (true, None, true) => {
                let what = format!("{domain} does not offer federation (its SRV target is \".\")");
                Err(NotFound::Nothing(what))
            }
            (true, None, false) => {
                addresses(&dns, &fallback.host, RESOLUTION_DELAY).await?;
                Ok(vec![fallback])
            }
        }
    }

    /// Connects to a server. Its IPv6 and IPv4 addresses race.
    ///
    /// # Errors
    /// [`NotFound`]; [`NotFound::Nothing`] says that this server has no address: others of its domain may have some.
    pub async fn connect(&self, config: &Config, target: &Target) -> Result<TcpStream, NotFound> {
        if let Some(address) = address_of(&target.host) {
            return self.connect_to(config, target, vec![address]).await;
        }
        let dns = self.dns()?;
        let first = addresses(&dns, &target.host, RESOLUTION_DELAY).await?;
        let failure = match self.connect_to(config, target, first.clone()).await {
            Ok(connected) => return Ok(connected),
            Err(failure) => failure,
        };
        // The only address family that works on this machine may be the one whose answer came late.
        let mut late = addresses(&dns, &target.host, CONNECT_TIMEOUT)
            .await
            .unwrap_or_default();
        late.retain(|ip| !first.contains(ip));
        if late.is_empty() {
            Err(failure)
        } else {
            self.connect_to(config, target, late).await
        }
    }

    /// Connects to one of these addresses. Those outside the allowed networks are skipped, unless the operator set the address.
    async fn connect_to(
        &self,
        config: &Config,
        target: &Target,
        addresses: Vec<IpAddr>,
    ) -> Result<TcpStream, NotFound> {
        let networks = &config.federation.networks;
        let is_permitted = |ip: &IpAddr| target.is_configured || is_allowed(*ip, networks);
        let allowed: Vec<_> = addresses.iter().copied().filter(is_permitted).collect();
        if let (true, Some(first)) = (allowed.is_empty(), addresses.first()) {
            return Err(NotFound::Unknown(format!("{first} {NOT_PUBLIC}")));
        }
        let connected = timeout(
            CONNECT_TIMEOUT,
            race(interleave_families(allowed, target.port)),
        )
        .await;
        let connected = connected.unwrap_or_else(|_| Err("no answer".to_owned()));
        connected.map_err(NotFound::Unknown)
    }
}

fn lookup_failed(name: &str, reason: &str) -> NotFound {
    NotFound::Unknown(format!("the DNS lookup failed for {name}: {reason}"))
}

/// Parses a host that is an IP literal.
fn address_of(host: &str) -> Option<IpAddr> {
    host.trim_matches(['[', ']']).parse().ok()
}

/// The SRV records of an answer, each with whether it uses direct TLS.
fn services(found: Vec<RData>, direct: bool) -> Vec<(SRV, bool)> {
    let found = found.into_iter().filter_map(|data| match data {
        RData::SRV(srv) => Some((srv, direct)),
        _ => None,
    });
    found.collect()
}

/// RFC 2782: orders the records of both services by priority, and then randomly by weight. The target `.` is skipped. `random`
/// returns numbers from 0 up to 1.
fn in_order(found: Vec<(SRV, bool)>, mut random: impl FnMut() -> f64) -> Vec<Target> {
    let usable = found.into_iter().filter(|(srv, _)| !srv.target.is_root());
    let mut records: Vec<_> = usable
        .map(|(srv, direct)| {
            // Sorting by an exponentially distributed wait is a weighted shuffle. Weight 0 keeps a very small chance.
            let weight = f64::from(srv.weight).max(0.01);
            let wait = -(1.0 - random()).ln() / weight;
            (srv.priority, wait, srv, direct)
        })
        .collect();
    records.sort_by(|one, other| one.0.cmp(&other.0).then(one.1.total_cmp(&other.1)));
    let mut targets: Vec<Target> = Vec::new();
    for (_, _, srv, direct) in records {
        let host = srv.target.to_ascii();
        let target = Target {
            host: host.trim_end_matches('.').to_ascii_lowercase(),
            port: srv.port,
            direct,
            is_configured: false,
        };
        if targets.len() < MAX_TARGETS && !targets.contains(&target) {
            targets.push(target);
        }
    }
    targets
}

/// Resolves a name. Once one address family has a result, the other is awaited for at most `time_limit`.
async fn addresses(dns: &Dns, name: &str, time_limit: Duration) -> Result<Vec<IpAddr>, NotFound> {
    let full = format!("{name}.");
    let lookups = [RecordType::AAAA, RecordType::A].map(|kind| dns.lookup(&full, kind));
    let mut lookups: FuturesUnordered<_> = lookups.into_iter().collect();
    let (mut found, mut failed) = (Vec::new(), None);
    loop {
        let answer = if found.is_empty() {
            lookups.next().await
        } else {
            timeout(time_limit, lookups.next()).await.ok().flatten()
        };
        match answer {
            Some(Ok(data)) => found.extend(data.into_iter().filter_map(|data| match data {
                RData::A(four) => Some(IpAddr::V4(four.0)),
                RData::AAAA(six) => Some(IpAddr::V6(six.0)),
                _ => None,
            })),
            Some(Err(reason)) => failed = Some(reason),
            None => break,
        }
    }
    match (found.is_empty(), failed) {
        (false, _) => Ok(found),
        (true, Some(reason)) => Err(lookup_failed(name, &reason)),
        (true, None) => Err(NotFound::Nothing(format!("{name} has no address in DNS"))),
    }
}

/// Interleaves the address families, starting with IPv6.
fn interleave_families(found: Vec<IpAddr>, port: u16) -> Vec<SocketAddr> {
    let (six, four): (Vec<_>, Vec<_>) = found.into_iter().partition(IpAddr::is_ipv6);
    let ranked = |all: Vec<IpAddr>| all.into_iter().enumerate();
    let mut all: Vec<_> = ranked(six).chain(ranked(four)).collect();
    // The sort is stable, so IPv6 stays before IPv4 at the same index.
    all.sort_by_key(|(index, _)| *index);
    all.truncate(MAX_ADDRESSES);
    let all = all.into_iter().map(|(_, ip)| SocketAddr::new(ip, port));
    all.collect()
}

/// Returns the first connection to succeed. Each attempt starts shortly after the previous one, or when that fails.
async fn race(addresses: Vec<SocketAddr>) -> Result<TcpStream, String> {
    let mut left = addresses.into_iter();
    let mut trying = FuturesUnordered::new();
    let mut reason = "no address".to_owned();
    loop {
        trying.extend(left.next().map(connect_at));
        let next = match left.len() {
            0 => trying.next().await,
            _ => match timeout(ATTEMPT_DELAY, trying.next()).await {
                Ok(next) => next,
                Err(_) => continue,
            },
        };
        match next {
            Some(Ok(stream)) => return Ok(stream),
            Some(Err(error)) => reason = error.to_string(),
            None => return Err(reason),
        }
    }
}

async fn connect_at(address: SocketAddr) -> std::io::Result<TcpStream> {
    let socket = TcpStream::connect(address).await?;
    // Otherwise a stanza waits for the TCP ACK of the previous one, which the peer delays by 40 ms.
    socket.set_nodelay(true)?;
    Ok(socket)
}

#[cfg(test)]
mod tests;
