//! Checks of what browsers meet: the port for them by the host's own name, CORS headers that a proxy doubles, and whether the
//! domain's web site tells where this server is (XEP-0156).

use std::fmt::Display;

use axum::http::{HeaderMap, HeaderName, StatusCode, header};

use super::browser::{Answer, Browser};
use super::finding::{Finding, Kind, Severity, Symptom};
use crate::config::Config;
use crate::dns::Dns;
use crate::tls;
use crate::web::{bosh, host_meta};

const UNREACHED: Kind = Kind {
    id: "web-unreachable",
    severity: Severity::Error,
    symptom: Symptom::Web,
    what: "browsers are told to come to {address}, and that cannot be reached from here: {reason}",
    effect: "no page connects, and files can be neither sent nor seen",
    remedy: "curl -i https://{address}/.well-known/host-meta (fails from elsewhere too? Open that port in the firewall, or set \
             public_name and web.public_port to the name and port that lead here)",
};

const ELSEWHERE: Kind = Kind {
    id: "web-elsewhere",
    severity: Severity::Error,
    symptom: Symptom::Web,
    what: "browsers are told to come to {address}, and something else than this server answers there ({reason})",
    effect: "no page connects, and files can be neither sent nor seen",
    remedy: "have what has that port pass /ws, /bosh, /files, /chat and /.well-known/host-meta on to listeners.web, or set \
             public_name and web.public_port to the name and port that lead here",
};

const CORS: Kind = Kind {
    id: "cors-header-not-once",
    severity: Severity::Error,
    symptom: Symptom::Web,
    what: "answers of {address} have the header {header} {times} times instead of once: a proxy in front changes it",
    effect: "pages of other sites do not connect and send no files; the browser's console blames CORS",
    remedy: "take {header} out of the proxy's configuration (nginx: add_header, proxy_hide_header): the server sets it",
};

const CORS_REPEATED: Kind = Kind {
    id: "cors-header-repeated",
    severity: Severity::Note,
    symptom: Symptom::Web,
    what: "answers of {address} have the header {header} {times} times: a proxy in front adds its own",
    effect: "nothing: browsers take this one as a list",
    remedy: "take {header} out of the proxy's configuration (nginx: add_header): the server sets it",
};

const SITE_SILENT: Kind = Kind {
    id: "host-meta-missing",
    severity: Severity::Warning,
    symptom: Symptom::Web,
    what: "{address} does not tell browsers where this server is: {reason}",
    effect: "web clients of other sites do not find it; its own page at /chat does",
    remedy: "put a file there that says: {file}",
};

const SITE_WRONG: Kind = Kind {
    id: "host-meta-elsewhere",
    severity: Severity::Warning,
    symptom: Symptom::Web,
    what: "{address} sends browsers to {other}, and this server is at {own}",
    effect: "web clients of other sites connect to something else, or to nothing",
    remedy: "put a file there that says: {file} (unless a proxy in front of this server has the other address)",
};

const SITE_CLOSED: Kind = Kind {
    id: "host-meta-without-cors",
    severity: Severity::Warning,
    symptom: Symptom::Web,
    what: "{address} comes without the header Access-Control-Allow-Origin",
    effect: "web clients of other sites may not read it, and do not find this server",
    remedy: "have that site set the header to * there (nginx: add_header Access-Control-Allow-Origin *)",
};

/// Every kind of this area.
pub const KINDS: &[&Kind] = &[
    &UNREACHED,
    &ELSEWHERE,
    &CORS,
    &CORS_REPEATED,
    &SITE_SILENT,
    &SITE_WRONG,
    &SITE_CLOSED,
];

/// What the server says of itself to pages, and whether it has to come once for them to work; else it may also be missing.
static HEADERS: [(HeaderName, bool); 4] = [
    (header::ACCESS_CONTROL_ALLOW_ORIGIN, true),
    (header::ACCESS_CONTROL_ALLOW_METHODS, false),
    (header::ACCESS_CONTROL_ALLOW_HEADERS, false),
    (header::ACCESS_CONTROL_EXPOSE_HEADERS, false),
];

/// Goes the way of browsers to every host that the DNS can know, of a server that runs, at a time in seconds since 1970.
pub async fn check(dns: &Dns, config: &Config, now: i64) -> Vec<Finding> {
    let mut findings = Vec::new();
    if config.listeners.web.is_empty() {
        return findings;
    }
    for host in config.hosts.iter().map(|host| tls::ascii(&host.name)) {
        if !dns.can_know(&host) {
            continue;
        }
        let allowed = config.web.allowed_origins.first();
        let origin = allowed.map_or_else(|| format!("https://{host}"), String::clone);
        let browser = Browser { dns, origin, now };
        // With a public name, all hosts have the same findings here.
        let mut found = port(&browser, config, &host).await;
        found.retain(|one| !findings.contains(one));
        findings.extend(found);
        // Else the site is this server.
        if config.web_authority(&host) != host {
            for path in [host_meta::XML, host_meta::JSON] {
                findings.extend(site(&browser, config, &host, path).await);
            }
        }
    }
    findings
}

/// The server as browsers are told to reach it.
async fn port(browser: &Browser<'_>, config: &Config, host: &str) -> Vec<Finding> {
    let address = config.web_authority(host);
    let found = |kind: &Kind, reason: &dyn Display| {
        vec![kind.found(&[("address", &address), ("reason", reason)])]
    };
    let place = format!("https://{address}{}", host_meta::XML);
    let answers = match browser.get(&place).await {
        Ok(answers) => answers,
        Err(reason) => return found(&UNREACHED, &reason),
    };
    // Who sends browsers on is not this server.
    let answer = &answers[0];
    if !names_us(config, host, &answer.body) {
        return found(&ELSEWHERE, &answer.status);
    }
    let place = format!("https://{address}{}", bosh::PATH);
    let allowing = match browser.may_post(&place).await {
        Ok(answer) => answer,
        Err(reason) => return found(&UNREACHED, &reason),
    };
    HEADERS
        .iter()
        .filter_map(|(name, once)| {
            let times = count(&answer.headers, name).max(count(&allowing.headers, name));
            let kind = match once {
                true if times != 1 => &CORS,
                false if times > 1 => &CORS_REPEATED,
                _ => return None,
            };
            Some(kind.found(&[("address", &address), ("header", name), ("times", &times)]))
        })
        .collect()
}

/// How often a header is there; some proxies put two into one line.
fn count(headers: &HeaderMap, name: &HeaderName) -> usize {
    let lines = headers.get_all(name).iter();
    match *name == header::ACCESS_CONTROL_ALLOW_ORIGIN {
        true => lines
            .map(|line| line.as_bytes().split(|byte| *byte == b',').count())
            .sum(),
        false => lines.count(),
    }
}

/// What the domain's web site says, where that is none of this server's.
async fn site(browser: &Browser<'_>, config: &Config, host: &str, path: &str) -> Option<Finding> {
    let address = format!("https://{host}{path}");
    let is_open = |one: &Answer| count(&one.headers, &header::ACCESS_CONTROL_ALLOW_ORIGIN) > 0;
    let (kind, said) = match browser.get(&address).await {
        Err(reason) => (&SITE_SILENT, reason),
        Ok(answers) => {
            // As some programs write JSON.
            let last = answers.last()?;
            let body = last.body.replace("\\/", "/");
            match other_way(&body) {
                _ if last.status != StatusCode::OK => (&SITE_SILENT, last.status.to_string()),
                _ if names_us(config, host, &body) && answers.iter().all(is_open) => return None,
                _ if names_us(config, host, &body) => (&SITE_CLOSED, String::new()),
                Some(other) => (&SITE_WRONG, other.to_owned()),
                None => (&SITE_SILENT, "it names no way to connect".to_owned()),
            }
        }
    };
    let file = host_meta::file(config, host, path);
    let values: [(&str, &dyn Display); 5] = [
        ("address", &address),
        ("reason", &said),
        ("other", &said),
        ("own", &config.web_authority(host)),
        ("file", &file.trim_end()),
    ];
    Some(kind.found(&values))
}

/// Whether a file names a way to this server.
fn names_us(config: &Config, host: &str, file: &str) -> bool {
    let mut ways = host_meta::ways(config, host).into_iter();
    ways.any(|(_, way)| file.contains(&way))
}

/// The first address of a WebSocket in a file.
fn other_way(file: &str) -> Option<&str> {
    let begins = file.find("wss://")?;
    file[begins..].split(['"', '\'', '<', ' ']).next()
}
