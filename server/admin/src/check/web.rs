//! Checks what web clients depend on: that the advertised web address reaches this server, that no proxy duplicates the CORS
//! headers, and that the domain's website points to this server (XEP-0156).

use std::fmt::Display;

use axum::http::{HeaderMap, HeaderName, StatusCode, header};
use eider_base::dns::Dns;
use eider_config::Config;
use eider_net::web::{bosh, host_meta};

use super::browser::{Answer, Browser};
use super::finding::{Finding, Kind, Severity, Symptom};

const UNREACHABLE: Kind = Kind {
    id: "web-unreachable",
    severity: Severity::Error,
    symptom: Symptom::Web,
    what: "the web address {address}, which the server advertises to clients, cannot be reached from this machine: {reason}",
    effect: "web clients cannot connect, and uploads and downloads fail",
    remedy: "run `curl -i https://{address}/.well-known/host-meta` on another machine; if that fails too, open the port in the \
             firewall, or set public_name and web.public_port to the name and port that reach this server",
};

const WRONG_SERVER: Kind = Kind {
    id: "web-elsewhere",
    severity: Severity::Error,
    symptom: Symptom::Web,
    what: "something other than this server answers at the web address {address}, which the server advertises to clients (HTTP \
           status {reason})",
    effect: "web clients cannot connect, and uploads and downloads fail",
    remedy: "make the proxy on that port forward /ws, /bosh, /files, /chat, /invite, /account and /.well-known/host-meta to \
             listeners.web, or set public_name and web.public_port to the name and port that reach this server",
};

const CORS: Kind = Kind {
    id: "cors-header-not-once",
    severity: Severity::Error,
    symptom: Symptom::Web,
    what: "responses from {address} contain the header {header} {times} times instead of once, because a reverse proxy changes \
           it",
    effect: "web clients on other sites cannot connect or upload files, and the browser's console shows a CORS error",
    remedy: "remove {header} from the proxy's configuration (in nginx, add_header and proxy_hide_header), because the server \
             sets it",
};

const CORS_REPEATED: Kind = Kind {
    id: "cors-header-repeated",
    severity: Severity::Note,
    symptom: Symptom::Web,
    what: "responses from {address} contain the header {header} {times} times, because a reverse proxy adds its own",
    effect: "none, because browsers merge the values of this header",
    remedy: "remove {header} from the proxy's configuration (in nginx, add_header), because the server sets it",
};

const HOST_META_MISSING: Kind = Kind {
    id: "host-meta-missing",
    severity: Severity::Warning,
    symptom: Symptom::Web,
    what: "{address} does not point web clients to this server: {reason}",
    effect: "web clients on other sites cannot find this server; the built-in client at /chat still works",
    remedy: "publish a file at that URL with this content: {file}",
};

const HOST_META_WRONG: Kind = Kind {
    id: "host-meta-elsewhere",
    severity: Severity::Warning,
    symptom: Symptom::Web,
    what: "{address} points web clients to {other}, but this server is at {own}",
    effect: "web clients on other sites connect to the wrong server, or fail to connect",
    remedy: "unless that address is a reverse proxy for this server, replace the file with this content: {file}",
};

const HOST_META_NO_CORS: Kind = Kind {
    id: "host-meta-without-cors",
    severity: Severity::Warning,
    symptom: Symptom::Web,
    what: "{address} is served without the header Access-Control-Allow-Origin",
    effect: "web clients on other sites cannot read the file, so they cannot find this server",
    remedy: "make the website send this header for the file (in nginx, `add_header Access-Control-Allow-Origin *`)",
};

pub const KINDS: &[&Kind] = &[
    &UNREACHABLE,
    &WRONG_SERVER,
    &CORS,
    &CORS_REPEATED,
    &HOST_META_MISSING,
    &HOST_META_WRONG,
    &HOST_META_NO_CORS,
];

/// The server's CORS headers, and whether each is required. None may appear twice.
static HEADERS: [(HeaderName, bool); 4] = [
    (header::ACCESS_CONTROL_ALLOW_ORIGIN, true),
    (header::ACCESS_CONTROL_ALLOW_METHODS, false),
    (header::ACCESS_CONTROL_ALLOW_HEADERS, false),
    (header::ACCESS_CONTROL_EXPOSE_HEADERS, false),
];

/// Connects to the running server as a browser would, for every host that the resolver can know. `now` is Unix time.
pub async fn check(dns: &Dns, config: &Config, now: i64) -> Vec<Finding> {
    let mut findings = Vec::new();
    if config.listeners.web.is_empty() {
        return findings;
    }
    for host in config.hosts.iter().map(|host| eider_tls::ascii(&host.name)) {
        if !dns.can_know(&host) {
            continue;
        }
        let allowed = config.web.allowed_origins.first();
        let origin = allowed.map_or_else(|| format!("https://{host}"), String::clone);
        let browser = Browser { dns, origin, now };
        // With `public_name`, all hosts share one web address, so report each finding only once.
        let mut found = check_web_address(&browser, config, &host).await;
        found.retain(|one| !findings.contains(one));
        findings.extend(found);
        // If the web address is the host's domain itself, this server is the domain's website, and was checked above.
        if config.web_authority(&host) != host {
            for path in [host_meta::XML, host_meta::JSON] {
                findings.extend(check_website(&browser, config, &host, path).await);
            }
        }
    }
    findings
}

/// Checks the web address that is advertised to browsers.
async fn check_web_address(browser: &Browser<'_>, config: &Config, host: &str) -> Vec<Finding> {
    let address = config.web_authority(host);
    let found = |kind: &Kind, reason: &dyn Display| {
        vec![kind.finding(&[("address", &address), ("reason", reason)])]
    };
    let url = format!("https://{address}{}", host_meta::XML);
    let answers = match browser.get(&url).await {
        Ok(answers) => answers,
        Err(reason) => return found(&UNREACHABLE, &reason),
    };
    // Only the first response counts, because this server would not redirect.
    let answer = &answers[0];
    if !lists_this_server(config, host, &answer.body) {
        return found(&WRONG_SERVER, &answer.status);
    }
    let url = format!("https://{address}{}", bosh::PATH);
    let preflight = match browser.preflight_post(&url).await {
        Ok(answer) => answer,
        Err(reason) => return found(&UNREACHABLE, &reason),
    };
    HEADERS
        .iter()
        .filter_map(|(name, once)| {
            let times = count(&answer.headers, name).max(count(&preflight.headers, name));
            let kind = if *once && times != 1 {
                &CORS
            } else if !*once && times > 1 {
                &CORS_REPEATED
            } else {
                return None;
            };
            Some(kind.finding(&[("address", &address), ("header", name), ("times", &times)]))
        })
        .collect()
}

/// Counts a header's values. Some proxies join two in one line.
fn count(headers: &HeaderMap, name: &HeaderName) -> usize {
    let lines = headers.get_all(name).iter();
    if *name == header::ACCESS_CONTROL_ALLOW_ORIGIN {
        lines
            .map(|line| line.as_bytes().split(|byte| *byte == b',').count())
            .sum()
    } else {
        lines.count()
    }
}

/// Checks a host-meta file on the domain's website, which another server hosts.
async fn check_website(
    browser: &Browser<'_>,
    config: &Config,
    host: &str,
    path: &str,
) -> Option<Finding> {
    let address = format!("https://{host}{path}");
    let has_cors = |one: &Answer| count(&one.headers, &header::ACCESS_CONTROL_ALLOW_ORIGIN) > 0;
    let (kind, detail) = match browser.get(&address).await {
        Err(reason) => (&HOST_META_MISSING, reason),
        Ok(answers) => {
            // `answers` has any redirects first, and each of them needs the CORS header too.
            let last = answers.last()?;
            // Some JSON encoders escape slashes.
            let body = last.body.replace("\\/", "/");
            match first_websocket_url(&body) {
                _ if last.status != StatusCode::OK => (&HOST_META_MISSING, last.status.to_string()),
                _ if lists_this_server(config, host, &body) && answers.iter().all(has_cors) => {
                    return None;
                }
                _ if lists_this_server(config, host, &body) => (&HOST_META_NO_CORS, String::new()),
                Some(other) => (&HOST_META_WRONG, other.to_owned()),
                None => (&HOST_META_MISSING, "it lists no WebSocket URL".to_owned()),
            }
        }
    };
    let file = host_meta::file(config, host, path);
    let values: [(&str, &dyn Display); 5] = [
        ("address", &address),
        ("reason", &detail),
        ("other", &detail),
        ("own", &config.web_authority(host)),
        ("file", &file.trim_end()),
    ];
    Some(kind.finding(&values))
}

/// Whether a host-meta file contains one of this server's endpoints.
fn lists_this_server(config: &Config, host: &str, file: &str) -> bool {
    let mut endpoints = host_meta::endpoint_links(config, host).into_iter();
    endpoints.any(|(_, endpoint)| file.contains(&endpoint))
}

/// The first WebSocket URL in a host-meta file.
fn first_websocket_url(file: &str) -> Option<&str> {
    let begins = file.find("wss://")?;
    file[begins..].split(['"', '\'', '<', ' ']).next()
}
