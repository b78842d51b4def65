//! Tests each combination of initiating server, TLS mode and certificate. Either a chat message and
//! its reply arrive, or the expected error does.
//!
//! In each pair of servers, the first is the *verifier*, which always has a valid certificate and checks the other's. A `Server`
//! certificate is valid only for server authentication, and `Both` for client authentication too. With `On`, a domain has
//! dialback, but its peers still require a trusted certificate. `ServerKind::Second` is a second Eider.

use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};

use super::Dialback::{self, Alone, Off, On};
use super::certificates::Certificate::{self, Both, Expired, OtherName, SelfSigned, Server};
use super::service::log_in;
use super::{Host, ServerKind, TlsMode};
use crate::scripts::client::{Client, Received};
use crate::scripts::xml::{CLIENT, Node};

/// A domain's certificate and dialback setting. With `Alone`, its peers accept dialback without a trusted certificate.
type Credentials = (Certificate, Dialback);

/// How two domains authenticate to each other.
struct Case {
    label: &'static str,
    /// The credentials of the verifying server.
    verifier: Credentials,
    other: Credentials,
    /// Whether federation must succeed.
    must_succeed: bool,
}

impl Case {
    fn hosts(&self, pair: [ServerKind; 2], tls_mode: TlsMode) -> [Host; 2] {
        [
            Host::new(pair[0], tls_mode, self.verifier),
            Host::new(pair[1], tls_mode, self.other),
        ]
    }

    /// Whether the server can present this certificate. Eider does not use an expired or mismatched
    /// one.
    fn can_be_presented(&self, server_kind: ServerKind) -> bool {
        let useless = matches!(self.other.0, Expired | OtherName);
        !(server_kind == ServerKind::Second && useless)
    }
}

const fn case(
    label: &'static str,
    verifier: Credentials,
    other: Credentials,
    must_succeed: bool,
) -> Case {
    Case {
        label,
        verifier,
        other,
        must_succeed,
    }
}

/// Without dialback, the verifying server presents a certificate for both server and client use,
/// the only kind that every peer accepts.
const CASES: [Case; 8] = [
    case("both uses", (Both, Off), (Both, Off), true),
    case("server use", (Both, Off), (Server, Off), true),
    case("and dialback", (Server, On), (Server, On), true),
    case("dialback", (Server, On), (SelfSigned, Alone), true),
    case("not taken", (Server, On), (SelfSigned, On), false),
    case("expired", (Both, Off), (Expired, Off), false),
    case("other name", (Both, Off), (OtherName, Off), false),
    case("self-signed", (Both, Off), (SelfSigned, Off), false),
];

const TLS_MODES: [TlsMode; 2] = [TlsMode::Starttls, TlsMode::Direct];
const STANZAS: &str = "urn:ietf:params:xml:ns:xmpp-stanzas";
/// Width of the first column, and of the others.
const LEFT: usize = 30;
const WIDTH: usize = 14;
/// How long an answer or an error may take.
const TIMEOUT: Duration = Duration::from_secs(60);

/// The hosts that the table needs.
pub fn hosts(pairs: &[[ServerKind; 2]]) -> Vec<Host> {
    let mut hosts = Vec::new();
    for pair in pairs {
        for (tls_mode, case) in TLS_MODES
            .iter()
            .flat_map(|tls_mode| CASES.iter().map(move |p| (*tls_mode, p)))
        {
            for host in case.hosts(*pair, tls_mode) {
                if !hosts.contains(&host) {
                    hosts.push(host);
                }
            }
        }
    }
    hosts
}

/// Waits for a message.
async fn message(client: &mut Client) -> Result<Node> {
    loop {
        match client.receive(TIMEOUT).await? {
            Received::Node(node) if node.name == "message" => return Ok(node),
            Received::Node(_) => {}
            other => bail!("{} waits for a message: {other:?}", client.jid),
        }
    }
}

/// Sends a message and its reply or, unless `must_succeed`, expects a bounce.
async fn talk(from: &Host, to: &Host, must_succeed: bool) -> Result<()> {
    // Some hosts talk with several others at once.
    let mut sender = log_in(from.server_kind, &from.name, &to.name).await?;
    let mut recipient = log_in(to.server_kind, &to.name, &from.name).await?;
    let (sender_jid, recipient_jid) = (sender.jid.clone(), recipient.jid.clone());
    let say = |to: &str, id: &str| {
        format!("<message type='chat' id='{id}' to='{to}'><body>{id}</body></message>")
    };
    sender
        .send(say(&recipient_jid, "question").as_bytes())
        .await?;
    if !must_succeed {
        let refused = message(&mut sender).await?;
        let error = refused.child("error", CLIENT).context("no error")?;
        // Any other error would mean that the remote server was not even found.
        let reached = error.child("remote-server-timeout", STANZAS).is_some();
        ensure!(reached, "unexpected error: {refused}");
        ensure!(
            refused.attr("id") == Some("question"),
            "the error has the wrong id: {refused}"
        );
        // Waits until everything that was pending for the recipient is in its `queue`.
        recipient.barrier().await?;
        let got = recipient.queue.iter().find(|node| node.name == "message");
        ensure!(got.is_none(), "the bounced message was delivered: {got:?}");
        return Ok(());
    }
    tokio::select! {
        arrived = message(&mut recipient) => {
            let arrived = arrived?;
            ensure!(arrived.attr("from") == Some(&sender_jid), "wrong sender: {arrived}");
        }
        returned = message(&mut sender) => bail!("returned: {}", returned?),
    }
    recipient
        .send(say(&sender_jid, "answer").as_bytes())
        .await?;
    tokio::select! {
        arrived = message(&mut sender) => {
            let arrived = arrived?;
            ensure!(arrived.attr("id") == Some("answer"), "no answer: {arrived}");
            ensure!(arrived.attr("from") == Some(&recipient_jid), "wrong sender: {arrived}");
        }
        returned = message(&mut recipient) => bail!("the answer is returned: {}", returned?),
    }
    Ok(())
}

/// The first line of the table.
pub fn heading() -> String {
    let labels = CASES.iter().map(|case| format!("{:WIDTH$}", case.label));
    format!("\n{:LEFT$}{}", "who begins", labels.collect::<String>())
}

/// Tests all pairs in one direction, prints their rows, and returns the failures.
pub async fn round(pairs: &[[ServerKind; 2]], verifier_begins: bool) -> Vec<String> {
    let mut failures = Vec::new();
    for tls_mode in TLS_MODES {
        let rows = pairs
            .iter()
            .map(|pair| row(*pair, tls_mode, verifier_begins));
        for (line, why) in futures_util::future::join_all(rows).await {
            println!("{line}");
            failures.extend(why);
        }
    }
    failures
}

async fn row(
    pair: [ServerKind; 2],
    tls_mode: TlsMode,
    verifier_begins: bool,
) -> (String, Vec<String>) {
    let (mut line, mut failures) = (String::new(), Vec::new());
    let initiator_first = |[verifier, other]: [Host; 2]| match verifier_begins {
        true => [verifier, other],
        false => [other, verifier],
    };
    let cells = CASES.iter().map(|case| async move {
        if !case.can_be_presented(pair[1]) {
            return ("-", None);
        }
        let [from, to] = initiator_first(case.hosts(pair, tls_mode));
        match talk(&from, &to, case.must_succeed).await {
            Ok(()) if case.must_succeed => ("ok", None),
            Ok(()) => ("refused", None),
            Err(why) => (
                "WRONG",
                Some(format!("{} to {}: {why:#}", from.name, to.name)),
            ),
        }
    });
    for (cell, why) in futures_util::future::join_all(cells).await {
        line += &format!("{cell:WIDTH$}");
        failures.extend(why);
    }
    let [from, to] =
        initiator_first(CASES[0].hosts(pair, tls_mode)).map(|host| host.server_kind.name());
    let who = format!("{from} to {to}, {}", tls_mode.name());
    (format!("{who:LEFT$}{}", line.trim_end()), failures)
}
