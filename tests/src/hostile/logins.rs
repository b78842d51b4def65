//! SCRAM logins (RFC 5802) with a valid proof, but another field forged.
//!
//! The *GS2 header* begins the client's first message: `n,,` means no channel binding, `y,,` that the client saw none offered,
//! and `p=TYPE,,` binds the login to the TLS connection. The final message must repeat the header, followed by any binding data.

use anyhow::{Context, Result, bail, ensure};

use super::bench::{Bench, Finding, WATCHER};
use crate::harness::Server;
use crate::load::scram::{Exchange, Hash, KeyCache};
use crate::scripts::client::{Client, Received, SASL, TIMEOUT};

const GROUP: &str = "SCRAM";
/// A GS2 header with another user's authorization identity.
const OTHER: &str = "n,a=other@localhost,";

/// A login with one forged field.
struct ForgedLogin {
    case: &'static str,
    mechanism: &'static str,
    /// The GS2 header of the client's first message.
    gs2: &'static str,
    /// The channel binding in the client's final message.
    binding: Vec<u8>,
    /// Derives the final message's nonce from the server's.
    nonce: fn(&str) -> String,
    /// The expected response.
    expected: &'static str,
}

fn channel_binding(header: &str, data: &[u8]) -> Vec<u8> {
    [header.as_bytes(), data].concat()
}

fn honest() -> ForgedLogin {
    ForgedLogin {
        case: "the truth, for comparison",
        mechanism: "SCRAM-SHA-256",
        gs2: "n,,",
        binding: b"n,,".to_vec(),
        nonce: str::to_owned,
        expected: "success",
    }
}

/// Cases in which the final message contradicts the earlier ones.
fn forged_final_messages() -> Vec<ForgedLogin> {
    // With a different nonce, the message belongs to another exchange.
    let nonce = |case, nonce| ForgedLogin {
        case,
        nonce,
        expected: "failure malformed-request",
        ..honest()
    };
    let forgery = |case, binding: &[u8]| ForgedLogin {
        case,
        binding: binding.to_vec(),
        expected: "failure not-authorized",
        ..honest()
    };
    vec![
        nonce("half of the nonce", |nonce| {
            nonce[..nonce.len() / 2].to_owned()
        }),
        nonce("the client's part of the nonce alone", |nonce| {
            // The test client's nonce has 24 characters.
            nonce[..24].to_owned()
        }),
        nonce("a longer nonce", |nonce| format!("{nonce}x")),
        nonce("another nonce", |_| "rOprNGfwEbeRWgbNEkqO".to_owned()),
        forgery("a header other than at first", b"y,,"),
        forgery("someone else only in the last message", OTHER.as_bytes()),
    ]
}

/// Cases with a wrong channel binding.
fn forged_channel_bindings() -> Vec<ForgedLogin> {
    let binds = |case, gs2, binding| ForgedLogin {
        case,
        mechanism: "SCRAM-SHA-256-PLUS",
        gs2,
        binding,
        expected: "failure not-authorized",
        ..honest()
    };
    let exporter = "p=tls-exporter,,";
    let end_point = "p=tls-server-end-point,,";
    vec![
        binds("bound to nothing", exporter, channel_binding(exporter, b"")),
        binds(
            "bound to another channel",
            exporter,
            channel_binding(exporter, &[7; 32]),
        ),
        binds(
            "bound to another certificate",
            end_point,
            channel_binding(end_point, &[7; 32]),
        ),
        binds(
            "bound by another kind at last",
            exporter,
            channel_binding(end_point, &[7; 32]),
        ),
        ForgedLogin {
            expected: "failure malformed-request",
            ..binds("-PLUS without a binding", "n,,", b"n,,".to_vec())
        },
    ]
}

fn forgeries() -> Vec<ForgedLogin> {
    let other = ForgedLogin {
        case: "for someone else, with a right proof",
        gs2: OTHER,
        expected: "failure invalid-authzid",
        ..honest()
    };
    let mut forgeries = vec![honest(), other];
    forgeries.extend(forged_final_messages());
    forgeries.extend(forged_channel_bindings());
    forgeries
}

/// The server's reply to `<auth/>` or `<response/>`.
enum Answer {
    Challenge(String),
    Other(String),
}

async fn ask(client: &mut Client, element: &str) -> Result<Answer> {
    client.send(element.as_bytes()).await?;
    match client.read(TIMEOUT).await? {
        Received::Node(node) if node.is("challenge", SASL) => Ok(Answer::Challenge(node.text())),
        Received::Node(node) => Ok(Answer::Other(node.summary())),
        other => bail!("got {other:?}"),
    }
}

fn auth(mechanism: &str, first: &str) -> String {
    format!("<auth xmlns='{SASL}' mechanism='{mechanism}'>{first}</auth>")
}

fn response(text: &str) -> String {
    format!("<response xmlns='{SASL}'>{text}</response>")
}

async fn secured(server: &Server) -> Result<Client> {
    let mut client = Client::connect(server, WATCHER, false).await?;
    client.open().await?;
    client.start_tls().await?;
    Ok(client)
}

async fn attempt_login(forgery: &ForgedLogin, server: &Server) -> Result<String> {
    let mut client = secured(server).await?;
    let (exchange, first) = Exchange::begin_with(Hash::Sha256, forgery.gs2, WATCHER)?;
    let mut answer = ask(&mut client, &auth(forgery.mechanism, &first)).await?;
    if let Answer::Challenge(challenge) = &answer {
        let keys = KeyCache::default();
        let last = exchange.answer_with(challenge, &keys, &forgery.binding, forgery.nonce)?;
        answer = ask(&mut client, &response(&last)).await?;
    }
    match answer {
        Answer::Other(got) if got == forgery.expected => Ok(got),
        Answer::Other(got) => bail!("{got}, not {}", forgery.expected),
        Answer::Challenge(_) => bail!("a second challenge"),
    }
}

/// Replays the final message of a successful login in another exchange.
async fn replay(server: &Server) -> Result<String> {
    let keys = KeyCache::default();
    let mut last = String::new();
    let mut got = Vec::new();
    for _ in 0..2 {
        let mut client = secured(server).await?;
        let (exchange, first) = Exchange::begin(Hash::Sha256, WATCHER)?;
        let answer = ask(&mut client, &auth("SCRAM-SHA-256", &first)).await?;
        let Answer::Challenge(challenge) = answer else {
            bail!("no challenge");
        };
        if last.is_empty() {
            last = exchange.answer(&challenge, &keys)?;
        }
        if let Answer::Other(answer) = ask(&mut client, &response(&last)).await? {
            got.push(answer);
        }
    }
    ensure!(
        got == ["success", "failure malformed-request"],
        "{}",
        got.join("; ")
    );
    Ok(got.join("; "))
}

/// Runs the cases.
pub async fn cases(bench: &mut Bench<'_>) -> Result<()> {
    let server = bench.server("").await?;
    for forgery in forgeries() {
        if bench.wants(GROUP, forgery.case) {
            let binding = String::from_utf8_lossy(&forgery.binding);
            let binding = binding.replace(|c: char| c.is_control(), "·");
            let sent = format!("{} {} … c={binding}", forgery.mechanism, forgery.gs2);
            let outcome = async { Finding::of(sent, attempt_login(&forgery, &server).await) };
            bench.judge(GROUP, forgery.case, &server, outcome).await?;
        }
    }
    let case = "a last message sent again";
    if bench.wants(GROUP, case) {
        let sent = "the last message of a login before";
        let outcome = async { Finding::of(sent, replay(&server).await.context("replay")) };
        bench.judge(GROUP, case, &server, outcome).await?;
    }
    Ok(())
}
