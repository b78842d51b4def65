//! The user's server: how to reach it, the throwaway accounts, and what it advertises.

use super::Options;
use crate::harness::trusting;
use crate::scripts::client::{Client, SASL, TIMEOUT};
use crate::scripts::transcript::Recorder;
use crate::scripts::xml::{self, Node};
use anyhow::{Context, Result, anyhow, ensure};
use rustls::pki_types::{CertificateDer, pem::PemObject};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;
use tokio::net::TcpStream;

const INFO: &str = "http://jabber.org/protocol/disco#info";
pub(super) const ITEMS: &str = "http://jabber.org/protocol/disco#items";
pub(super) const MUC: &str = "http://jabber.org/protocol/muc";
pub(super) const PUBSUB: &str = "http://jabber.org/protocol/pubsub";
/// The most items of the host that are examined.
const SERVICES_MAX: usize = 30;
/// The services that scripts use: Eider's subdomain for each, and its identity in service discovery.
const SERVICES: [(&str, &str); 3] = [
    ("conference", "conference/text"),
    ("pubsub", "pubsub/service"),
    ("upload", "store/file"),
];

pub struct Remote {
    pub host: String,
    address: String,
    tls: rustls::ClientConfig,
    /// Local parts and passwords.
    pub(super) accounts: Vec<(String, String)>,
    pub(super) timeout: Duration,
    /// Its name and version (XEP-0092), or else its host.
    pub(super) software: String,
    /// The domains of its services, by Eider's subdomain for them.
    pub(super) services: BTreeMap<&'static str, String>,
    /// Features and identities. Those of a service are prefixed with its key in `services`, as in `conference muc_public`.
    pub(super) features: BTreeSet<String>,
}

/// The server as the clients of one case reach it.
pub struct RecordedRemote<'a> {
    pub(super) remote: &'a Remote,
    pub(super) recorder: Recorder,
}

impl RecordedRemote<'_> {
    /// Connects as `user`, and records the exchange under the name `who`.
    pub async fn connect(&self, who: &str, user: &str) -> Result<Client> {
        let mut client = self.remote.connect(user).await?;
        client.recorder = Some(self.recorder.of(who));
        Ok(client)
    }
}

impl Remote {
    /// Logs in with the first account, and finds the server's features and services.
    pub(super) async fn discover(host: &str, accounts: &Path, options: &Options) -> Result<Self> {
        let text = std::fs::read_to_string(accounts)
            .with_context(|| format!("cannot read {}", accounts.display()))?;
        let mut remote = Self {
            host: host.to_lowercase(),
            address: options
                .address
                .clone()
                .unwrap_or_else(|| format!("{host}:5222")),
            tls: tls(options.ca_file.as_deref())?,
            accounts: parse_accounts(&text, host)
                .with_context(|| accounts.display().to_string())?,
            timeout: Duration::from_secs(options.timeout.into()),
            software: host.to_owned(),
            services: BTreeMap::new(),
            features: BTreeSet::new(),
        };
        let mut client = remote.log_in(&remote.accounts[0].0, "discovery").await?;
        let stream = client.features.iter().flat_map(Node::children);
        remote
            .features
            .extend(stream.map(|feature| feature.ns.clone()));
        for to in [remote.host.clone(), remote.jid(&client.user)] {
            remote.features.extend(features(&mut client, &to).await?);
        }
        let version = query(&mut client, &remote.host, "jabber:iq:version").await?;
        let parts = version.iter().filter(|part| part.name != "os");
        let parts: Vec<String> = parts.map(Node::text).collect();
        if !parts.is_empty() {
            remote.software = parts.join(" ");
        }
        remote.find_services(&mut client, &options.service).await?;
        remote.try_services(&mut client).await?;
        client.close().await?;
        Ok(remote)
    }

    /// Only subdomains and the `named` services are examined, since any other item may be somebody else's server.
    async fn find_services(&mut self, client: &mut Client, named: &[String]) -> Result<()> {
        let items = query(client, &self.host, ITEMS).await?;
        let suffix = format!(".{}", self.host);
        let listed = items.iter().filter_map(|item| item.attr("jid"));
        let listed = listed.filter(|jid| jid.ends_with(&suffix) && !jid.contains(['@', '/']));
        let domains: Vec<&str> = named
            .iter()
            .map(String::as_str)
            .chain(listed.take(SERVICES_MAX))
            .collect();
        for domain in domains {
            let offered = features(client, domain).await?;
            let is_gateway = offered
                .iter()
                .any(|feature| feature.starts_with("gateway/"));
            for (name, identity) in SERVICES {
                if !is_gateway
                    && offered.iter().any(|feature| feature == identity)
                    && !self.services.contains_key(name)
                {
                    self.services.insert(name, domain.to_owned());
                    self.add_features(name, &offered);
                }
            }
        }
        Ok(())
    }

    /// Finds out whether the accounts may create rooms and nodes. Some features are advertised only by rooms.
    async fn try_services(&mut self, client: &mut Client) -> Result<()> {
        let name = format!("{}-{}", client.user, tag()?);
        if let Some(service) = self.services.get("conference") {
            let room = format!("{name}@{service}");
            let join = format!(
                "<presence to='{}/probe'><x xmlns='{MUC}'/></presence>",
                xml::escape(&room)
            );
            client.send(join.as_bytes()).await?;
            let is_answer = |node: &Node| {
                node.name == "presence"
                    && node
                        .attr("from")
                        .is_some_and(|from| from.starts_with(&room))
            };
            if client.until(is_answer).await?.attr("type").is_none() {
                let unlock = format!(
                    "<query xmlns='{MUC}#owner'><x xmlns='jabber:x:data' type='submit'/></query>"
                );
                request(client, "set", &room, &unlock).await?;
                let offered = features(client, &room).await?;
                destroy(client, &room).await?;
                self.add_features("conference", &offered);
                self.features.insert("conference creation".to_owned());
            }
        }
        if let Some(service) = self.services.get("pubsub") {
            let create = format!(
                "<pubsub xmlns='{PUBSUB}'><create node='{}'/></pubsub>",
                xml::escape(&name)
            );
            if request(client, "set", service, &create).await?.attr("type") == Some("result") {
                delete_node(client, service, &name).await?;
                self.features.insert("pubsub creation".to_owned());
            }
        }
        Ok(())
    }

    fn add_features(&mut self, service: &str, offered: &[String]) {
        self.features
            .extend(offered.iter().map(|feature| format!("{service} {feature}")));
    }

    pub(super) fn jid(&self, user: &str) -> String {
        format!("{user}@{}", self.host)
    }

    async fn connect(&self, user: &str) -> Result<Client> {
        let cannot_connect = || format!("cannot connect to {}", self.address);
        let connecting = tokio::time::timeout(TIMEOUT, TcpStream::connect(self.address.as_str()));
        let tcp = connecting
            .await
            .with_context(cannot_connect)?
            .with_context(cannot_connect)?;
        tcp.set_nodelay(true)?;
        let mut client = Client::new(tcp, self.tls.clone(), &self.host);
        let account = self.accounts.iter().find(|(name, _)| name == user);
        (client.user, client.password) = account.context("no such account")?.clone();
        if let Some(service) = self.services.get("conference") {
            client.room_service.clone_from(service);
        }
        Ok(client)
    }

    /// A session without presence, whose exchange is not recorded.
    pub(super) async fn log_in(&self, user: &str, resource: &str) -> Result<Client> {
        let mut client = self.connect(user).await?;
        let (host, password) = (&self.host, client.password.clone());
        client.open().await.with_context(|| {
            format!("{} does not open a client stream for {host}", self.address)
        })?;
        client.start_tls().await.with_context(|| {
            format!("STARTTLS with {host} failed; a private CA needs --ca-file")
        })?;
        let mechanisms = client
            .features
            .as_ref()
            .and_then(|all| all.child("mechanisms", SASL));
        let has_plain =
            mechanisms.is_some_and(|all| all.children().any(|one| one.text() == "PLAIN"));
        ensure!(
            has_plain,
            "{host} does not offer SASL PLAIN, which the scripts log in with"
        );
        client
            .authenticate(&password)
            .await
            .with_context(|| format!("{} cannot log in", self.jid(user)))?;
        client.bind(resource).await?;
        Ok(client)
    }
}

/// Errors never quote a line, since it may hold a password.
fn parse_accounts(text: &str, host: &str) -> Result<Vec<(String, String)>> {
    let mut accounts: Vec<(String, String)> = Vec::new();
    let suffix = format!("@{host}");
    for (number, line) in (1..).zip(text.lines().map(str::trim)) {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let (name, password) = line
            .split_once(char::is_whitespace)
            .with_context(|| format!("line {number} is not `NAME PASSWORD`"))?;
        let name = name
            .strip_suffix(suffix.as_str())
            .unwrap_or(name)
            .to_lowercase();
        let is_plain = !name.is_empty()
            && name
                .chars()
                .all(|c| c.is_alphanumeric() || "-_.".contains(c));
        ensure!(
            is_plain,
            "line {number}: the name must be of {host}, and consist of letters, digits, `-`, `_` and `.`"
        );
        ensure!(
            accounts.iter().all(|(other, _)| *other != name),
            "line {number} repeats an account"
        );
        accounts.push((name, password.trim().to_owned()));
    }
    ensure!(!accounts.is_empty(), "the file lists no account");
    Ok(accounts)
}

fn tls(ca_file: Option<&Path>) -> Result<rustls::ClientConfig> {
    let authorities = match ca_file {
        Some(path) => CertificateDer::pem_file_iter(path)
            .and_then(|all| all.collect::<Result<Vec<_>, _>>())
            .with_context(|| format!("cannot read {}", path.display()))?,
        None => rustls_native_certs::load_native_certs().certs,
    };
    ensure!(
        !authorities.is_empty(),
        "no CA certificate was found; name a PEM file with --ca-file"
    );
    Ok(std::sync::Arc::unwrap_or_clone(trusting(authorities)?))
}

/// A random part for names that nobody else may have.
pub(super) fn tag() -> Result<String> {
    let mut bytes = [0; 4];
    aws_lc_rs::rand::fill(&mut bytes).map_err(|_| anyhow!("no random bytes"))?;
    Ok(format!("{:08x}", u32::from_be_bytes(bytes)))
}

/// Sends an iq, and returns its result or error.
pub(super) async fn request(
    client: &mut Client,
    kind: &str,
    to: &str,
    payload: &str,
) -> Result<Node> {
    let iq = format!(
        "<iq type='{kind}' id='compare' to='{}'>{payload}</iq>",
        xml::escape(to)
    );
    client.send(iq.as_bytes()).await?;
    let answer = client.until(|node| node.name == "iq" && node.attr("id") == Some("compare"));
    answer.await.with_context(|| format!("no answer to {iq}"))
}

/// The children of the `<query/>` that `to` returns. An error has none.
pub(super) async fn query(client: &mut Client, to: &str, ns: &str) -> Result<Vec<Node>> {
    let answer = request(client, "get", to, &format!("<query xmlns='{ns}'/>")).await?;
    let query = answer.child("query", ns).into_iter();
    Ok(query.flat_map(Node::children).cloned().collect())
}

/// The features of an entity, and its identities as `category/type`.
async fn features(client: &mut Client, to: &str) -> Result<Vec<String>> {
    let describe = |node: &Node| match node.attr("category") {
        Some(category) => Some(format!("{category}/{}", node.attr("type")?)),
        None => node.attr("var").map(str::to_owned),
    };
    Ok(query(client, to, INFO)
        .await?
        .iter()
        .filter_map(describe)
        .collect())
}

pub(super) async fn destroy(client: &mut Client, room: &str) -> Result<()> {
    let payload = format!("<query xmlns='{MUC}#owner'><destroy/></query>");
    request(client, "set", room, &payload).await.map(drop)
}

pub(super) async fn delete_node(client: &mut Client, service: &str, node: &str) -> Result<()> {
    let payload = format!(
        "<pubsub xmlns='{PUBSUB}#owner'><delete node='{}'/></pubsub>",
        xml::escape(node)
    );
    request(client, "set", service, &payload).await.map(drop)
}
