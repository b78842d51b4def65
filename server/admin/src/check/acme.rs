//! Checks what a CA validates before it issues a certificate (RFC 8555, RFC 8659): that each name resolves to this server,
//! that the challenge port is open, and that CAA records allow the CA.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::net::IpAddr;
use std::time::Duration;

use axum::http::{Request, header};
use eider_base::dns::Dns;
use eider_config::{Config, Proof};
use eider_tls::acme;
use hickory_resolver::proto::rr::{RData, RecordType};
use tokio::net::TcpStream;
use tokio::time::timeout;
use url::{Position, Url};

use super::browser::{self, Answer};
use super::finding::{Finding, Kind, Severity, Symptom};
use super::handshake::{XMPP, handshake};
use crate::operations::certificates::CertificateInfo;

const PROBE_TIMEOUT: Duration = Duration::from_secs(5);

/// Redirects that Let's Encrypt follows.
const REDIRECTS: usize = 10;

const FAILED: Kind = Kind {
    id: "public-certificate-missing",
    severity: Severity::Warning,
    symptom: Symptom::Certificates,
    what: "no new certificate for {name} has been obtained from the CA yet: {reason}",
    effect: "none while the old certificate is valid; without one, clients warn about an unknown CA or refuse to connect",
    remedy: "remove the cause, then run `eider certificate renew {host}` or wait for the automatic retry",
};

const CA_UNREACHABLE: Kind = Kind {
    id: "authority-unreachable",
    severity: Severity::Warning,
    symptom: Symptom::Certificates,
    what: "the CA at {authority} cannot be reached: {reason}",
    effect: "none while the current certificates are valid",
    remedy: "check acme.directory_url, and test the connection with `curl {authority}`",
};

const NO_ADDRESS: Kind = Kind {
    id: "proof-no-address",
    severity: Severity::Error,
    symptom: Symptom::Certificates,
    what: "{name} has no A or AAAA record, so the CA cannot validate it and the certificate will not include it",
    effect: "clients that use this name refuse to connect",
    remedy: "remove the name from its host's additional_names if it is not needed, or else add this DNS record: {name}. 3600 IN A \
             SERVER_IP",
};

const CLOSED: Kind = Kind {
    id: "proof-port-closed",
    severity: Severity::Error,
    symptom: Symptom::Certificates,
    what: "port {port} of {name} ({address}), which the CA needs for validation, cannot be reached from this machine: {reason}",
    effect: "the CA issues no certificate for {name}",
    remedy: "open port {port} in the firewall, or choose another challenge type with acme.challenge; if you have just added the \
             `[acme]` section, run `eider reload`",
};

const WRONG_SERVER: Kind = Kind {
    id: "proof-name-elsewhere",
    severity: Severity::Error,
    symptom: Symptom::Certificates,
    what: "{name} resolves to {address}, where something other than this server answers on port {port}",
    effect: "the CA issues no certificate for {name}",
    remedy: "make the proxy or website there forward or redirect /.well-known/acme-challenge/ to this server (listeners.web or \
             listeners.plain), or set `acme.challenge = \"dns-01\"`; if {name} should point to this machine, correct its A and \
             AAAA records",
};

const FORBIDDEN: Kind = Kind {
    id: "proof-caa-forbids",
    severity: Severity::Error,
    symptom: Symptom::Certificates,
    what: "a CAA record of {domain} forbids {authority} to issue a certificate for {name}",
    effect: "the CA issues no certificate for {name}",
    remedy: "add this DNS record: {domain}. 3600 IN CAA 0 issue \"{authority}\"",
};

pub const KINDS: &[&Kind] = &[
    &FAILED,
    &CA_UNREACHABLE,
    &NO_ADDRESS,
    &CLOSED,
    &WRONG_SERVER,
    &FORBIDDEN,
];

/// Reports the running server's failed certificate orders.
pub fn check_orders(all: &[CertificateInfo]) -> Vec<Finding> {
    let failed = all.iter().filter_map(|one| {
        let reason = one.problem.as_ref()?;
        let (name, host) = (&one.name, &one.host);
        Some(FAILED.finding(&[("name", name), ("host", host), ("reason", reason)]))
    });
    failed.collect()
}

/// Reports obstacles to validation, for each public name that has no public certificate yet. `presented` lists the certificates
/// that the running server presents.
pub async fn check(dns: &Dns, config: &Config, presented: &[CertificateInfo]) -> Vec<Finding> {
    // A name that is served with a certificate from this server's local CA still needs a public one.
    let is_wanted = |one: &&CertificateInfo| one.from.as_deref() == Some("local");
    let names = presented.iter().filter(is_wanted);
    let names: Vec<_> = names.filter(|one| dns.can_know(&one.name)).collect();
    if names.is_empty() || !config.acme.agree_terms {
        return Vec::new();
    }
    // The domains that identify the CA in CAA records. Fetching them also shows whether the CA is reachable.
    let authority = acme::identities(&config.acme).await;
    let mut findings = Vec::new();
    if let Err(reason) = &authority {
        let values: [(&str, &dyn Display); 2] = [
            ("authority", &config.acme.directory_url),
            ("reason", reason),
        ];
        findings.push(CA_UNREACHABLE.finding(&values));
    }
    for one in names {
        let found = check_reachable(dns, config, one).await;
        findings.extend(found);
        let records = caa(dns, &one.name).await;
        let allowed = authority.as_deref().unwrap_or_default();
        findings.extend(check_caa(&one.name, &records, allowed));
    }
    findings
}

/// Tries to reach a name as the CA would.
async fn check_reachable(dns: &Dns, config: &Config, one: &CertificateInfo) -> Option<Finding> {
    let port = match config.acme.challenge() {
        Proof::Dns01 => return None,
        Proof::Http01 => 80,
        Proof::TlsAlpn01 => 443,
    };
    // The DNS checks report failed lookups.
    let addresses = dns.addresses(&one.name).await.ok()?;
    if addresses.is_empty() {
        return Some(NO_ADDRESS.finding(&[("name", &one.name)]));
    }
    probe(dns, one, &addresses, port).await
}

/// Connects to a name's challenge port, and checks that this server answers: on port 80 by a known response, and on port 443 by the
/// expiry time of the certificate.
async fn probe(
    dns: &Dns,
    one: &CertificateInfo,
    addresses: &[IpAddr],
    port: u16,
) -> Option<Finding> {
    let name = &one.name;
    let (address, connected) = connect(addresses, port).await?;
    let values: [(&str, &dyn Display); 3] =
        [("name", name), ("address", &address), ("port", &port)];
    let socket = match connected {
        Ok(socket) => socket,
        Err(reason) => {
            return Some(CLOSED.finding(&[&values[..], &[("reason", &reason)]].concat()));
        }
    };
    let is_ours = async {
        if port != 80 {
            let (_, presented) = handshake(socket, name, Some(XMPP)).await.ok()?;
            return Some(one.ends_at(presented.not_after));
        }
        // The path has an unknown challenge token, which Eider answers with the fixed text `NO_PROOF`.
        let url = format!("http://{name}{}", acme::NO_PROOF_PATH);
        let answer = follow(dns, socket, url.parse().ok()?).await?;
        Some(answer.ends_with(acme::NO_PROOF))
    };
    match timeout(PROBE_TIMEOUT, is_ours).await {
        Ok(Some(true)) => None,
        _ => Some(WRONG_SERVER.finding(&values)),
    }
}

/// Connects as Let's Encrypt does: by IPv6, and by IPv4 only if that fails. Returns the last attempt.
async fn connect(addresses: &[IpAddr], port: u16) -> Option<(IpAddr, Result<TcpStream, String>)> {
    let first = |is_ipv6| addresses.iter().find(|one| one.is_ipv6() == is_ipv6);
    let mut last = None;
    for &address in [first(true), first(false)].into_iter().flatten() {
        let reason = match timeout(PROBE_TIMEOUT, TcpStream::connect((address, port))).await {
            Ok(Ok(socket)) => return Some((address, Ok(socket))),
            Ok(Err(error)) => error.to_string(),
            Err(_) => "timeout".to_owned(),
        };
        last = Some((address, Err(reason)));
    }
    last
}

/// Requests `url` over `socket`, follows redirects, and returns the last body. Like Let's Encrypt, it follows redirects to
/// ports 80 and 443 only, and accepts any certificate.
async fn follow(dns: &Dns, mut socket: TcpStream, mut url: Url) -> Option<String> {
    for _ in 0..=REDIRECTS {
        let host = url.host_str()?;
        let request = Request::get(&url[Position::BeforePath..Position::AfterQuery]);
        let request = request
            .header(header::HOST, host)
            .body(String::new())
            .ok()?;
        let answer = if url.scheme() == "https" {
            let (socket, _) = handshake(socket, host, Some("http/1.1")).await.ok()?;
            browser::send(socket, request).await.ok()?
        } else {
            browser::send(socket, request).await.ok()?
        };
        let Some(next) = redirect(&answer, &url) else {
            return Some(answer.body);
        };

        let ("http" | "https", Some(port @ (80 | 443))) =
            (next.scheme(), next.port_or_known_default())
        else {
            return None;
        };
        let addresses = dns.addresses(next.host_str()?).await.ok()?;
        socket = connect(&addresses, port).await?.1.ok()?;
        url = next;
    }
    None
}

/// Where a response to a request for `url` redirects to, if it does.
fn redirect(answer: &Answer, url: &Url) -> Option<Url> {
    if !answer.status.is_redirection() {
        return None;
    }
    url.join(answer.headers.get(header::LOCATION)?.to_str().ok()?)
        .ok()
}

/// The issuers that the closest CAA records of a name allow (RFC 8659 §3). The only key is the domain of those records, and the
/// map is empty if there are none. An empty list means that no record has the `issue` tag, which allows every CA.
async fn caa(dns: &Dns, name: &str) -> BTreeMap<String, Vec<String>> {
    let mut domain = name;
    loop {
        let found = dns.lookup(&format!("{domain}."), RecordType::CAA).await;
        let records: Vec<_> = found.unwrap_or_default();
        let issue = records.iter().filter_map(|data| match data {
            RData::CAA(caa) if caa.tag.eq_ignore_ascii_case("issue") => {
                let value = String::from_utf8_lossy(&caa.value);
                Some(
                    value
                        .split(';')
                        .next()
                        .unwrap_or_default()
                        .trim()
                        .to_lowercase(),
                )
            }
            _ => None,
        });
        if records.iter().any(|data| matches!(data, RData::CAA(_))) {
            return BTreeMap::from([(domain.to_owned(), issue.collect())]);
        }
        match domain.split_once('.') {
            Some((_, parent)) => domain = parent,
            None => return BTreeMap::new(),
        }
    }
}

/// Reports CAA records that forbid the CA to issue for `name`. `authority` lists the domains that identify the CA.
fn check_caa(
    name: &str,
    records: &BTreeMap<String, Vec<String>>,
    authority: &[String],
) -> Option<Finding> {
    let (domain, issue) = records.first_key_value()?;
    let own = authority.first()?;
    let is_allowed = issue.is_empty() || issue.iter().any(|one| authority.contains(one));
    (!is_allowed)
        .then(|| FORBIDDEN.finding(&[("name", &name), ("domain", domain), ("authority", own)]))
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt as _;
    use tokio::net::TcpListener;

    use super::*;

    fn records(domain: &str, issue: &[&str]) -> BTreeMap<String, Vec<String>> {
        let issue = issue.iter().map(|one| (*one).to_owned()).collect();
        BTreeMap::from([(domain.to_owned(), issue)])
    }

    #[test]
    fn a_caa_record_forbids_all_that_it_does_not_name() {
        let own = ["letsencrypt.org".to_owned()];
        let judge = |records| check_caa("a.example.org", &records, &own);
        assert_eq!(judge(BTreeMap::new()), None);
        // There are only records with other tags, such as `iodef`.
        assert_eq!(judge(records("example.org", &[])), None);
        assert_eq!(
            judge(records("example.org", &["x.test", "letsencrypt.org"])),
            None
        );
        for forbids in ["x.test", ""] {
            let found = judge(records("example.org", &[forbids])).unwrap();
            let line = "example.org. 3600 IN CAA 0 issue \"letsencrypt.org\"";
            assert!(found.remedy.ends_with(line), "{found:?}");
        }
    }

    #[tokio::test]
    async fn reports_a_closed_port_and_a_foreign_server() {
        let one = CertificateInfo {
            name: "a.example.org".to_owned(),
            ..CertificateInfo::default()
        };
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let answers = async {
            let (mut socket, _) = listener.accept().await.unwrap();
            socket
                .write_all(b"HTTP/1.0 200 OK\r\n\r\nhello")
                .await
                .unwrap();
        };
        // It is never queried: nothing redirects.
        let dns = Dns::new(Some(address)).unwrap();
        let addresses = [address.ip()];
        let (found, ()) = tokio::join!(probe(&dns, &one, &addresses, address.port()), answers);
        assert_eq!(found.unwrap().id, "proof-name-elsewhere");
        drop(listener);
        let found = probe(&dns, &one, &addresses, address.port()).await;
        assert_eq!(found.unwrap().id, "proof-port-closed");
    }

    #[test]
    fn redirects_are_read() {
        let url: Url = "http://a.example/x/x".parse().unwrap();
        for (status, location, expected) in [
            (301_u16, "https://b.example/y", Some("https://b.example/y")),
            (302, "/y", Some("http://a.example/y")),
            (302, "y", Some("http://a.example/x/y")),
            (200, "/y", None),
        ] {
            let answer = Answer {
                status: status.try_into().unwrap(),
                headers: [(header::LOCATION, location.parse().unwrap())]
                    .into_iter()
                    .collect(),
                body: String::new(),
            };
            assert_eq!(redirect(&answer, &url).as_ref().map(Url::as_str), expected);
        }
    }
}
