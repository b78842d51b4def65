//! Steps of protocol scripts that log in with SASL2 (XEP-0388). They run the exchange, and leave its outcome for the script to
//! expect.

use super::client::{Client, SM};
use super::parse::Step;
use super::run::{PASSWORD, Run};
use super::xml::{self, Node};
use crate::load::fast;
use crate::load::scram::{Exchange, Hash, KeyCache};
use anyhow::{Context, Result, bail, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;

pub const NS: &str = "urn:xmpp:sasl:2";
const BIND2: &str = "urn:xmpp:bind:0";
const CHANNEL_BINDING: &str = "urn:xmpp:sasl-cb:0";
const SCRAM_UPGRADE: &str = "urn:xmpp:scram-upgrade:0";

/// The channel binding data of a TLS connection.
#[derive(Clone, Debug, Default)]
pub struct ChannelBindings {
    /// RFC 9266 §2.
    exporter: Vec<u8>,
    /// RFC 5929 §4.1, for a certificate that is signed with SHA-256.
    end_point: Vec<u8>,
}

impl ChannelBindings {
    pub(super) fn of(tls: &rustls::ClientConnection) -> Result<Self> {
        let certificate = tls.peer_certificates().and_then(<[_]>::first);
        Ok(Self {
            exporter: tls.export_keying_material(vec![0; 32], b"EXPORTER-Channel-Binding", None)?,
            end_point: Hash::Sha256.digest(certificate.context("no certificate")?),
        })
    }
}

impl Client {
    /// The connection's `tls-exporter` channel binding.
    pub fn exporter(&self) -> &[u8] {
        &self.bindings.exporter
    }

    /// Takes the resource and the state of stream management from a `<success/>`.
    pub(super) fn note_sasl2_success(&mut self, node: &Node) {
        if !node.is("success", NS) {
            return;
        }
        let (bound, resumed) = (node.child("bound", BIND2), node.child("resumed", SM));
        if let Some(jid) = node.child("authorization-identifier", NS) {
            self.jid = jid.text();
        }
        self.bound = bound.is_some() || resumed.is_some();
        let enabled = bound.and_then(|bound| bound.child("enabled", SM));
        if let Some(managed) = enabled.or(resumed) {
            let id = managed.attr("id").or(managed.attr("previd"));
            id.unwrap_or_default().clone_into(&mut self.management.id);
            (self.management.enabled, self.management.sends_acks) = (true, true);
        }
        if resumed.is_none() {
            self.management.h = 0;
        }
    }

    /// Sends an element, and returns the server's next one of SASL2.
    async fn exchange(&mut self, element: &str) -> Result<Node> {
        self.send(element.as_bytes()).await?;
        self.until(|node| node.ns == NS).await
    }
}

/// An `<authenticate/>` that lacks only its initial response.
struct Request<'a> {
    mechanism: &'a str,
    secret: &'a str,
    inline: &'a str,
    /// The initial response, once it is sent.
    response: String,
}

impl Request<'_> {
    async fn send(&mut self, client: &mut Client, response: String) -> Result<Node> {
        let element = format!(
            "<authenticate xmlns='{NS}' mechanism='{}'><initial-response>{response}</initial-response>{}</authenticate>",
            self.mechanism, self.inline
        );
        self.response = response;
        client.exchange(&element).await
    }

    async fn plain(&mut self, client: &mut Client) -> Result<Node> {
        let response = BASE64.encode(format!("\0{}\0{}", client.user, self.secret));
        self.send(client, response).await
    }

    async fn scram(&mut self, client: &mut Client, hash: Hash) -> Result<Node> {
        let (header, binding) = match self.mechanism.ends_with("-PLUS") {
            true => ("p=tls-exporter,,", client.bindings.exporter.clone()),
            false => ("n,,", Vec::new()),
        };
        let (exchange, first) = Exchange::begin_with(hash, header, &client.user)?;
        let challenge = self.send(client, first).await?;
        if challenge.name != "challenge" {
            return Ok(challenge);
        }
        let challenge = challenge.text();
        let offer = offer(client.features.as_ref().context("no features yet")?);
        let expected = format!("h={}", BASE64.encode(hash.digest(offer.as_bytes())));
        let fields = String::from_utf8(BASE64.decode(&challenge)?)?;
        ensure!(
            fields.split(',').any(|field| field == expected),
            "{fields} lacks {expected}, the hash of {offer:?}"
        );
        let (keys, bound) = (
            KeyCache::of(self.secret),
            [header.as_bytes(), &binding].concat(),
        );
        let response = exchange.answer_with(&challenge, &keys, &bound, str::to_owned)?;
        client
            .exchange(&format!("<response xmlns='{NS}'>{response}</response>"))
            .await
    }

    async fn token(&mut self, client: &mut Client, binding: &[u8]) -> Result<Node> {
        let response = fast::initial_response(&client.user, self.secret, binding);
        let outcome = self.send(client, response).await?;
        let proof = outcome.child("additional-data", NS).map(Node::text);
        ensure!(
            outcome.name == "failure" || proof == Some(fast::additional_data(self.secret, binding)),
            "the server has not proved that it knows the token: {outcome}"
        );
        Ok(outcome)
    }
}

/// The string that XEP-0474 §6.1 hashes: the offered mechanisms and channel binding types.
fn offer(features: &Node) -> String {
    let mechanisms = features.child("authentication", NS).map(|offer| {
        let mechanisms = offer.children().filter(|child| child.is("mechanism", NS));
        mechanisms.map(Node::text).collect::<Vec<_>>()
    });
    let types = features
        .child("sasl-channel-binding", CHANNEL_BINDING)
        .map(|offer| {
            let types = offer.children().filter_map(|child| child.attr("type"));
            types.map(str::to_owned).collect()
        });
    let lists = mechanisms.into_iter().chain(types).map(|mut list| {
        list.sort();
        list.join("\x1e")
    });
    lists.collect::<Vec<_>>().join("\x1f")
}

/// `a/r authenticates with MECHANISM [SECRET]`.
pub async fn authenticates(run: &mut Run<'_>, who: &str, how: &[&str], step: &Step) -> Result<()> {
    let (mechanism, secret) = match how {
        [mechanism] => (*mechanism, PASSWORD.to_owned()),
        [mechanism, secret] => (*mechanism, String::from_utf8(run.fill(secret)?)?),
        _ => bail!("no such step"),
    };
    let inline = String::from_utf8(run.fill(&step.body)?)?;
    let client = run.client(who)?;
    let resume = xml::parse_all(&inline)?
        .into_iter()
        .find(|node| node.is("resume", SM));
    let h = resume.and_then(|resume| resume.attr("h")?.parse().ok());
    client.management.h = h.unwrap_or_default();
    let mut request = Request {
        mechanism,
        secret: &secret,
        inline: &inline,
        response: String::new(),
    };
    let bindings = client.bindings.clone();
    let outcome = match (mechanism, Hash::of_mechanism(mechanism)) {
        (_, Some(hash)) => request.scram(client, hash).await?,
        ("PLAIN", _) => request.plain(client).await?,
        ("HT-SHA-256-NONE", _) => request.token(client, b"").await?,
        ("HT-SHA-256-ENDP", _) => request.token(client, &bindings.end_point).await?,
        ("HT-SHA-256-EXPR", _) => request.token(client, &bindings.exporter).await?,
        _ => bail!("the scripts do not know the mechanism {mechanism}"),
    };
    run.values
        .insert(format!("{who}.response"), request.response);
    record_outcome(run, who, outcome)
}

/// `a/r upgrades to MECHANISM` (XEP-0480 §3).
pub async fn upgrades(run: &mut Run<'_>, who: &str, mechanism: &str) -> Result<()> {
    let hash = Hash::of_mechanism(mechanism).context("not a SCRAM mechanism")?;
    let client = run.client(who)?;
    let next = format!("<next xmlns='{NS}' task='UPGR-{mechanism}'/>");
    let data = client.exchange(&next).await?;
    let salt = data.child("salt", SCRAM_UPGRADE);
    let salt = salt.with_context(|| format!("no salt in {data}"))?;
    let iterations = salt.attr("iterations").context("no iterations")?.parse()?;
    let salted = BASE64.encode(hash.salted(PASSWORD, &BASE64.decode(salt.text())?, iterations));
    let data = format!(
        "<task-data xmlns='{NS}'><hash xmlns='{SCRAM_UPGRADE}'>{salted}</hash></task-data>"
    );
    let outcome = client.exchange(&data).await?;
    record_outcome(run, who, outcome)
}

/// Queues the outcome of an exchange, and notes the client's JID and stream management ID.
fn record_outcome(run: &mut Run<'_>, who: &str, outcome: Node) -> Result<()> {
    let client = run.client(who)?;
    client.queue.push_back(outcome);
    let (jid, id) = (client.jid.clone(), client.management.id.clone());
    run.values.insert(who.to_owned(), jid);
    run.values.insert(format!("{who}.sm"), id);
    Ok(())
}
