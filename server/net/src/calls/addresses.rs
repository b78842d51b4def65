//! Finds the public addresses of this machine, and decides which peers the relay may send to.

use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};

use eider_base::dns::Dns;
use eider_base::networks::is_allowed;
use eider_config::Config;
use ipnet::IpNet;

/// For IPv4 and IPv6: the wildcard address to bind, and a reserved documentation address to connect to, which selects the default
/// route.
const ROUTES: [(IpAddr, IpAddr); 2] = [
    (
        IpAddr::V4(Ipv4Addr::UNSPECIFIED),
        IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)),
    ),
    (
        IpAddr::V6(Ipv6Addr::UNSPECIFIED),
        IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1)),
    ),
];
/// Connecting a UDP socket looks up a route and sends nothing, so any port will do.
const ANY_PORT: u16 = 9;

/// The configured public addresses, or else those that this machine sends from.
pub(super) fn without_dns(config: &Config) -> Vec<IpAddr> {
    if !config.calls.public_addresses.is_empty() {
        return config.calls.public_ips();
    }
    own_public_addresses(config.calls.local_address())
}

/// The public addresses that this machine sends from, IPv4 first. If `listening` is given, only that address is considered.
pub fn own_public_addresses(listening: Option<IpAddr>) -> Vec<IpAddr> {
    let source = |(any, target): (IpAddr, IpAddr)| {
        let socket = UdpSocket::bind((any, 0)).ok()?;
        socket.connect((target, ANY_PORT)).ok()?;
        Some(socket.local_addr().ok()?.ip())
    };
    let mut own: Vec<IpAddr> = match listening {
        Some(address) => vec![address],
        None => ROUTES.into_iter().filter_map(source).collect(),
    };
    own.retain(|address| is_allowed(*address, &[]));
    own
}

/// Like [`without_dns`], but if that finds no public IPv4 address, as behind NAT, adds the one that this machine's name resolves
/// to.
///
/// # Errors
/// If the name was needed, and the DNS did not answer.
pub(super) async fn with_dns(config: &Config) -> Result<Vec<IpAddr>, String> {
    let mut own = without_dns(config);
    let is_complete = !config.calls.public_addresses.is_empty() || own.iter().any(IpAddr::is_ipv4);
    let name = config
        .hosts
        .first()
        .and_then(|host| super::own_name(config, &host.name));
    let Some(name) = name.filter(|_| !is_complete) else {
        return Ok(own);
    };
    let found = match name.parse() {
        Ok(address) => vec![address],
        Err(_) => {
            let dns = Dns::new(config.federation.name_server())?;
            if dns.can_know(&name) {
                dns.addresses(&name).await?
            } else {
                Vec::new()
            }
        }
    };
    let public = found
        .into_iter()
        .filter(|address| address.is_ipv4() && is_allowed(*address, &[]));
    own.extend(public.min());
    Ok(own)
}

/// Whether the relay may send to an address. NAT64 would hide an IPv4 address, such as ours, from these checks.
pub(super) fn allows_peer(peer: IpAddr, networks: &[IpNet]) -> bool {
    let is_nat64 = matches!(peer, IpAddr::V6(six) if six.segments()[..2] == [0x64, 0xff9b]);
    !is_nat64 && is_allowed(peer, networks) && !is_local(peer)
}

/// Whether datagrams to this address stay on this machine.
pub fn is_local(address: IpAddr) -> bool {
    let address = address.to_canonical();
    match UdpSocket::bind((address, 0)) {
        // Binding is not enough, because `ip_nonlocal_bind` allows any address. Connecting fails unless the address is local.
        Ok(socket) => socket.connect((address, ANY_PORT)).is_ok(),
        // After any other error, such as a lack of file descriptors, assume that the address is local, so the relay refuses it.
        Err(error) => error.kind() != ErrorKind::AddrNotAvailable,
    }
}
