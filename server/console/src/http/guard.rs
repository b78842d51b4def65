//! The checks before any request for the API or the console, and the security headers of every response.
//!
//! Cookies ignore ports, so a browser sends the console's cookie even with requests that `/chat` on the same name makes. Only the
//! origin, which includes the port, tells those requests apart. The check of `Host` defeats DNS rebinding.

use std::net::IpAddr;

use axum::http::uri::Authority;
use axum::http::{HeaderMap, HeaderValue, Method, Request, StatusCode};
use axum::response::{IntoResponse as _, Response};
use eider_admin::api;
use eider_admin::protocol::{Failure, FailureKind};
use eider_config::Config;

use super::{Peer, login};

/// Pages that need scripts or styles set their own content security policy.
const HEADERS: [(&str, &str); 7] = [
    (
        "content-security-policy",
        "default-src 'none'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
    ),
    ("cache-control", "no-store"),
    ("cross-origin-opener-policy", "same-origin"),
    ("cross-origin-resource-policy", "same-origin"),
    // With `no-referrer`, browsers would send forms with `Origin: null`.
    ("referrer-policy", "same-origin"),
    ("x-content-type-options", "nosniff"),
    ("x-frame-options", "DENY"),
];

/// Returns the reason if the request must be refused.
pub(super) fn check<B>(
    request: &Request<B>,
    peer: Peer,
    config: &Config,
) -> Result<(), &'static str> {
    if !peer.has_tls && !peer.address.ip().is_loopback() {
        return Err(
            "TLS is required for the API and the console from another machine: use https:// with the same port, or an SSH tunnel",
        );
    }
    let header = |name: &str| {
        request
            .headers()
            .get(name)
            .map(|value| value.to_str().unwrap_or("?"))
    };
    let host = header("host").unwrap_or_default().to_ascii_lowercase();
    if !is_own_name(&host, config) {
        return Err(
            "the name in the Host header is not one of this server's; if it is yours, add it to admin.host_names",
        );
    }
    // Refuse the web listener's origin. A reverse proxy could otherwise put both listeners behind one origin.
    let mut web_origins = config
        .hosts
        .iter()
        .map(|served| config.web_authority(&served.name));
    if !config.listeners.web.is_empty()
        && web_origins.any(|web| web == host.trim_end_matches(":443"))
    {
        return Err(
            "the API and the console cannot share their name and port with the web client and uploads",
        );
    }
    // An `https://` origin is accepted without TLS too, because a local reverse proxy may have terminated TLS.
    let is_own_origin = |origin: &str| {
        let plain = origin.strip_prefix("http://").filter(|_| !peer.has_tls);
        plain
            .or(origin.strip_prefix("https://"))
            .is_some_and(|rest| rest.eq_ignore_ascii_case(&host))
    };
    // Allow navigation to the login page from another site, where a login link may be clicked. That page carries no rights, and
    // cannot be framed.
    let is_link = request.method() == Method::GET
        && request.uri().path() == login::PATH
        && header("sec-fetch-mode") == Some("navigate");
    let is_own_site = |site: &str| matches!(site, "same-origin" | "none") || is_link;
    if header("origin").is_none_or(is_own_origin)
        && header("sec-fetch-site").is_none_or(is_own_site)
    {
        Ok(())
    } else {
        Err(
            "requests from another site are refused; enter the address in your browser's address bar",
        )
    }
}

/// Whether a `Host` header names this server. The port is ignored, because a tunnel may use another. IP addresses are accepted,
/// because DNS rebinding needs a name.
fn is_own_name(host: &str, config: &Config) -> bool {
    let Some(authority) = host
        .parse::<Authority>()
        .ok()
        .filter(|_| !host.contains('@'))
    else {
        return false;
    };
    let name = authority.host();
    let hosts = config.hosts.iter().map(|served| &served.name);
    let mut own = hosts
        .chain(&config.public_name)
        .chain(&config.admin.host_names);
    name == "localhost"
        || name.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
        || own.any(|own| eider_tls::ascii(own) == name)
}

/// The response to a request that [`check`] has refused.
pub(super) fn refusal(path: &str, reason: &'static str) -> Response {
    if path.starts_with("/api/") {
        api::problem(&Failure::new(FailureKind::Forbidden, reason))
    } else {
        (StatusCode::FORBIDDEN, format!("Refused: {reason}.\n")).into_response()
    }
}

/// Adds the security headers that the handler has not set.
pub(super) fn add_headers(headers: &mut HeaderMap) {
    for (name, value) in HEADERS {
        headers
            .entry(name)
            .or_insert(HeaderValue::from_static(value));
    }
}

#[cfg(test)]
mod tests {
    use eider_config::Host;

    use super::*;

    fn is_allowed(from: &str, has_tls: bool, path: &str, headers: &[(&str, &str)]) -> bool {
        let mut config = Config {
            hosts: vec![Host::named("example.org")],
            ..Config::default()
        };
        config.admin.host_names = vec!["Admin.example.net".to_owned()];
        let mut request = Request::get(path);
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let address = (from.parse::<IpAddr>().unwrap(), 1).into();
        check(
            &request.body(()).unwrap(),
            Peer { address, has_tls },
            &config,
        )
        .is_ok()
    }

    #[test]
    fn only_loopback_connections_may_be_plain() {
        let allowed =
            |from, has_tls| is_allowed(from, has_tls, "/console", &[("host", "localhost:5280")]);
        assert!(allowed("127.0.0.1", false) && allowed("::1", false) && allowed("192.0.2.1", true));
        assert!(!allowed("192.0.2.1", false));
    }

    #[test]
    fn only_own_names_are_accepted_on_any_port_but_the_web_clients() {
        let allowed = |host| is_allowed("::1", false, "/console", &[("host", host)]);
        for host in [
            "localhost:9",
            "[::1]:9",
            "192.0.2.1",
            "EXAMPLE.org:5280",
            "admin.example.net",
        ] {
            assert!(allowed(host), "{host}");
        }
        for host in [
            "",
            "evil.example",
            "localhost.evil.example",
            "a@localhost",
            "example.org:5443",
        ] {
            assert!(!allowed(host), "{host}");
        }
    }

    #[test]
    fn other_origins_can_only_open_the_login_page() {
        let allowed = |path, header| {
            let headers = [
                ("host", "localhost:5280"),
                ("sec-fetch-mode", "navigate"),
                header,
            ];
            is_allowed("::1", true, path, &headers)
        };
        assert!(allowed("/console", ("origin", "https://localhost:5280")));
        for origin in ["https://localhost:5443", "http://localhost:5280", "null"] {
            assert!(!allowed("/console", ("origin", origin)), "{origin}");
        }
        assert!(allowed("/console", ("sec-fetch-site", "none")));
        assert!(!allowed("/console", ("sec-fetch-site", "same-site")));
        assert!(allowed("/console/login", ("sec-fetch-site", "cross-site")));
    }
}
