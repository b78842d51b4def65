//! RFC 7239: determines the address of a client behind HTTP proxies.

use std::net::{IpAddr, SocketAddr};

use axum::http::{HeaderMap, header};
use eider_config::ProxyHeader;
use ipnet::IpNet;

use crate::access::within;

const X_FORWARDED_FOR: &str = "x-forwarded-for";
const X_FORWARDED_PROTO: &str = "x-forwarded-proto";

/// One proxy's entry in a forwarding header.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Hop {
    /// The proxy's client, if it is disclosed.
    pub client: Option<SocketAddr>,
    /// Whether that client connected without TLS.
    pub in_the_clear: bool,
}

/// The client's address, and whether it connected without TLS. `proxy` is the address that connected to this server, `networks`
/// contains the trusted proxies, and `trusted` is the header that the operator says they write.
///
/// Each proxy appends the address of its own client to the header. Entries are therefore trusted from the right, up to the first
/// address outside `networks`; earlier ones may be forged. If a proxy discloses no client, the proxy's address is used.
pub fn client(
    headers: &HeaderMap,
    trusted: Option<ProxyHeader>,
    proxy: SocketAddr,
    networks: &[IpNet],
) -> (SocketAddr, bool) {
    let (mut address, mut in_the_clear) = (proxy, false);
    for hop in hops(headers, trusted) {
        let Some(client) = hop.client.filter(|_| within(networks, address.ip())) else {
            break;
        };
        (address, in_the_clear) = (client, hop.in_the_clear);
    }
    (address, in_the_clear)
}

/// The hops in the trusted header, nearest proxy first.
fn hops(headers: &HeaderMap, trusted: Option<ProxyHeader>) -> Vec<Hop> {
    // Only one of the two headers is read, because a proxy passes on whatever a client has put into the other. If the operator
    // has named none, `X-Forwarded-For` is preferred to the standard `Forwarded`.
    let is_standard = match trusted {
        Some(trusted) => trusted == ProxyHeader::Forwarded,
        None => !headers.contains_key(X_FORWARDED_FOR),
    };
    if is_standard {
        let elements = values(headers, header::FORWARDED.as_str());
        return elements.iter().map(|element| hop(element)).collect();
    }
    // The last value of `X-Forwarded-Proto` applies to all hops.
    let schemes = values(headers, X_FORWARDED_PROTO);
    let in_the_clear = schemes
        .first()
        .is_some_and(|scheme| scheme.eq_ignore_ascii_case("http"));
    let clients = values(headers, X_FORWARDED_FOR);
    let clients = clients.iter().map(|client| Hop {
        client: address(client),
        in_the_clear,
    });
    clients.collect()
}

/// The elements of a list header over all its lines, last element first.
fn values(headers: &HeaderMap, name: &str) -> Vec<String> {
    let lines = headers.get_all(name).iter().rev();
    let lines = lines.map(|line| String::from_utf8_lossy(line.as_bytes()));
    lines
        .flat_map(|line| split_from_right(&line, b','))
        .collect()
}

/// Splits at separators outside quotes, last part first. Proxies append to the client's text, so reading from the left would let
/// a client's unclosed quote swallow what they added.
fn split_from_right(text: &str, separator: u8) -> Vec<String> {
    let (mut parts, mut end, mut quoted) = (Vec::new(), text.len(), false);
    for (at, byte) in text.bytes().enumerate().rev() {
        if byte == b'"' {
            // From the right, a quote outside a string is always the string's closing quote, even after a backslash. Inside a
            // string, a quote after a backslash is escaped, and any other is the opening quote, which ends the quoted part.
            quoted = !quoted || text[..at].ends_with('\\');
        } else if byte == separator && !quoted {
            parts.push(text[at + 1..end].trim().to_owned());
            end = at;
        }
    }
    parts.push(text[..end].trim().to_owned());
    parts
}

/// Parses one element of a `Forwarded` header, such as `for=192.0.2.7;proto=https`.
fn hop(element: &str) -> Hop {
    let mut hop = Hop {
        client: None,
        in_the_clear: false,
    };
    for pair in split_from_right(element, b';') {
        let Some((name, value)) = pair.split_once('=') else {
            continue;
        };
        let value = value.trim_matches('"');
        if name.eq_ignore_ascii_case("for") {
            hop.client = address(value);
        } else if name.eq_ignore_ascii_case("proto") {
            hop.in_the_clear = value.eq_ignore_ascii_case("http");
        }
    }
    hop
}

/// An address as proxies write it, with or without port and brackets.
fn address(text: &str) -> Option<SocketAddr> {
    let bare = || text.trim_matches(['[', ']']).parse::<IpAddr>().ok();
    let address = text.parse().ok();
    let address = address.or_else(|| Some(SocketAddr::new(bare()?, 0)))?;
    Some(SocketAddr::new(address.ip().to_canonical(), address.port()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const PROXY: &str = "10.0.0.1:4000";

    fn client_of(lines: &[(&'static str, &str)]) -> (String, bool) {
        client_trusting(None, lines)
    }

    fn client_trusting(
        trusted: Option<ProxyHeader>,
        lines: &[(&'static str, &str)],
    ) -> (String, bool) {
        let mut headers = HeaderMap::new();
        for (name, value) in lines {
            headers.append(*name, value.parse().expect("a header"));
        }
        let networks = ["10.0.0.0/8".parse().expect("a network")];
        let proxy = PROXY.parse().expect("an address");
        let (client, in_the_clear) = client(&headers, trusted, proxy, &networks);
        (client.to_string(), in_the_clear)
    }

    #[test]
    fn the_nearest_untrusted_address_is_the_client() {
        for (value, client) in [
            ("192.0.2.7", "192.0.2.7:0"),
            ("198.51.100.1, 192.0.2.7", "192.0.2.7:0"),
            ("198.51.100.1, 192.0.2.7, 10.0.0.2", "192.0.2.7:0"),
            ("192.0.2.7:4711", "192.0.2.7:4711"),
            ("2001:db8::1", "[2001:db8::1]:0"),
            ("[2001:db8::1]:7", "[2001:db8::1]:7"),
            ("::ffff:192.0.2.7", "192.0.2.7:0"),
            ("192.0.2.7, unknown", PROXY),
            ("192.0.2.7, ", PROXY),
            ("198.51.100.1, \", 192.0.2.7", "192.0.2.7:0"),
            ("10.0.0.3", "10.0.0.3:0"),
        ] {
            assert_eq!(client_of(&[(X_FORWARDED_FOR, value)]).0, client, "{value}");
        }
        let lines = [(X_FORWARDED_FOR, "1.1.1.1"), (X_FORWARDED_FOR, "192.0.2.7")];
        assert_eq!(client_of(&lines).0, "192.0.2.7:0");
        assert_eq!(client_of(&[]).0, PROXY);
    }

    #[test]
    fn the_standard_header() {
        for (value, client, in_the_clear) in [
            ("for=192.0.2.7;proto=https", "192.0.2.7:0", false),
            (
                "For=\"[2001:db8::1]:47\" ; Proto=HTTP",
                "[2001:db8::1]:47",
                true,
            ),
            (
                "for=1.1.1.1;proto=http, for=192.0.2.7",
                "192.0.2.7:0",
                false,
            ),
            (
                "for=\"1.1.1.1, for=2.2.2.2\", for=192.0.2.7",
                "192.0.2.7:0",
                false,
            ),
            ("for=1.1.1.1;x=\", for=192.0.2.7", "192.0.2.7:0", false),
            (
                r#"for=192.0.2.7;host="a\",for=1.1.1.1;b=\\""#,
                "192.0.2.7:0",
                false,
            ),
            ("for=_hidden;proto=http", PROXY, false),
            ("by=192.0.2.7", PROXY, false),
        ] {
            let lines = [("forwarded", value), (X_FORWARDED_FOR, "9.9.9.9")];
            let found = client_trusting(Some(ProxyHeader::Forwarded), &lines);
            assert_eq!(found, (client.to_owned(), in_the_clear), "{value}");
        }
    }

    #[test]
    fn only_one_header_is_trusted() {
        let (old, new) = (
            (X_FORWARDED_FOR, "192.0.2.7"),
            ("forwarded", "for=192.0.2.8"),
        );
        assert_eq!(client_of(&[old, new]).0, "192.0.2.7:0");
        assert_eq!(client_of(&[new]).0, "192.0.2.8:0");
        assert_eq!(
            client_trusting(Some(ProxyHeader::XForwardedFor), &[new]).0,
            PROXY
        );
        assert_eq!(
            client_trusting(Some(ProxyHeader::Forwarded), &[old]).0,
            PROXY
        );
    }

    #[test]
    fn the_scheme_of_older_proxies() {
        let from = (X_FORWARDED_FOR, "192.0.2.7");
        assert!(client_of(&[from, (X_FORWARDED_PROTO, "http")]).1);
        assert!(!client_of(&[from, (X_FORWARDED_PROTO, "https")]).1);
    }
}
