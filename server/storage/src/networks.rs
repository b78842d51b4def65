//! Distinguishes public IP addresses from private ones, to which untrusted input must not make this server connect.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::LazyLock;

use ipnet::IpNet;

/// Ranges that are not on the internet, or that stand for other addresses (the special-purpose registries of RFC 6890).
static PRIVATE: LazyLock<Vec<IpNet>> = LazyLock::new(|| {
    let all = [
        "0.0.0.0/8",
        "10.0.0.0/8",
        "100.64.0.0/10",
        "127.0.0.0/8",
        "169.254.0.0/16",
        "172.16.0.0/12",
        "192.0.0.0/24",
        "192.0.2.0/24",
        "192.88.99.0/24",
        "192.168.0.0/16",
        "198.18.0.0/15",
        "198.51.100.0/24",
        "203.0.113.0/24",
        "224.0.0.0/3",
        // Tunnels that embed IPv4 addresses, and documentation ranges.
        "2001::/23",
        "2001:db8::/32",
        "2002::/16",
        "3fff::/20",
    ];
    all.map(|net| net.parse().expect("a network")).into()
});

/// Whether an address is public, or in one of the `networks` that the operator has allowed.
pub fn is_allowed(ip: IpAddr, networks: &[IpNet]) -> bool {
    let ip = ip.to_canonical();
    if networks.iter().any(|net| net.contains(&ip)) {
        return true;
    }
    let is_private = |ip: IpAddr| PRIVATE.iter().any(|net| net.contains(&ip));
    match ip {
        IpAddr::V4(_) => !is_private(ip),
        // RFC 6052: on IPv6-only networks, DNS64 embeds IPv4 addresses in this prefix.
        IpAddr::V6(ipv6) => match ipv6.segments() {
            [0x64, 0xff9b, 0, 0, 0, 0, high, low] => {
                let ipv4 = Ipv4Addr::from(u32::from(high) << 16 | u32::from(low));
                is_allowed(ipv4.into(), networks)
            }
            // The only range allocated so far.
            [0x2000..=0x3fff, ..] => !is_private(ip),
            _ => false,
        },
    }
}
