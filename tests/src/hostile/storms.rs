//! Floods of presence, IQs and reconnections. All must be answered, and other clients must still be
//! able to log in.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::bench::{Bench, Finding, healthy, log_in};
use crate::harness::Server;
use crate::load::scram::PASSWORD;
use crate::scripts::client::{Client, Received, TIMEOUT, Transport};

const GROUP: &str = "storms";
/// Clients of a storm.
const CLIENTS: usize = 8;
/// Stanzas a client sends before it reads.
const BATCH: usize = 100;
/// The heap that may stay allocated after eight busy sessions.
const KIB_MAX: u64 = 12 * 1024;
/// Requests whose answers nobody reads.
const UNREAD: usize = 40_000;

#[derive(Clone, Copy)]
enum Storm {
    Presences,
    Requests,
    Reconnections,
    Connections,
}

/// Sends a batch of presence updates, and waits until the last is reflected.
async fn presences(client: &mut Client, round: u64) -> Result<usize> {
    let mut text = String::new();
    for number in 0..BATCH {
        text.push_str(&format!(
            "<presence><status>{round}-{number}</status></presence>"
        ));
    }
    client.send(text.as_bytes()).await?;
    let (own, last) = (client.jid.clone(), format!("{round}-{}", BATCH - 1));
    client
        .until(|node| {
            let status = node.children().find(|child| child.name == "status");
            node.attr("from") == Some(&own) && status.is_some_and(|status| status.text() == last)
        })
        .await?;
    client.queue.clear();
    client.log.clear();
    Ok(BATCH)
}

async fn requests(client: &mut Client, round: u64, domain: &str) -> Result<usize> {
    let mut text = String::new();
    for number in 0..BATCH {
        text.push_str(&format!(
            "<iq type='get' id='{round}-{number}' to='{domain}'><ping xmlns='urn:xmpp:ping'/></iq>"
        ));
    }
    client.send(text.as_bytes()).await?;
    for number in 0..BATCH {
        let id = format!("{round}-{number}");
        let node = client.until(|node| node.name == "iq").await?;
        ensure!(node.attr("id") == Some(&id), "not in order: {node}");
    }
    client.log.clear();
    Ok(BATCH)
}

/// Runs one client until `end`, and returns its number of operations.
async fn run_client(
    storm: Storm,
    server: Arc<Server>,
    (number, user): (usize, String),
    end: Instant,
) -> Result<usize> {
    let mut done = 0;
    let mut client = match storm {
        Storm::Presences | Storm::Requests => {
            let resource = format!("r{number}");
            Some(Client::log_in(Transport::Starttls, &server, (&user, PASSWORD), &resource).await?)
        }
        Storm::Reconnections | Storm::Connections => None,
    };
    let mut round = 0;
    while Instant::now() < end {
        round += 1;
        done += match (&mut client, storm) {
            (Some(client), Storm::Presences) => presences(client, round).await?,
            (Some(client), _) => requests(client, round, &server.domain).await?,
            (None, Storm::Reconnections) => {
                // Drop the connection without closing the stream.
                drop(log_in(&server, &user).await?);
                1
            }
            (None, _) => {
                drop(TcpStream::connect(("127.0.0.1", server.port)).await?);
                1
            }
        };
    }
    Ok(done)
}

async fn run_storm(
    storm: Storm,
    server: &Arc<Server>,
    number: usize,
    length: Duration,
) -> Result<String> {
    // Presences go to the other resources of the same account.
    let one_account = matches!(storm, Storm::Presences);
    let users: Vec<String> = (0..CLIENTS)
        .map(|client| match one_account {
            true => format!("storm-{number}"),
            false => format!("storm-{number}-{client}"),
        })
        .collect();
    let mut accounts = users.clone();
    accounts.dedup();
    server.add_accounts(&accounts, PASSWORD).await?;
    let end = Instant::now() + length;
    let mut clients = JoinSet::new();
    for client in users.into_iter().enumerate() {
        clients.spawn(run_client(storm, server.clone(), client, end));
    }
    let mut slowest = Duration::ZERO;
    while Instant::now() < end {
        let began = Instant::now();
        healthy(server).await.context("a login during the storm")?;
        slowest = slowest.max(began.elapsed());
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    let mut done = 0;
    while let Some(client) = clients.join_next().await {
        done += client??;
    }
    Ok(format!(
        "{done} in {} s, all answered; others' logins took {} ms at most",
        length.as_secs(),
        slowest.as_millis()
    ))
}

/// Keeps sending requests without reading the responses. Once the client reads again, each must be answered.
async fn unread(server: &Server, number: usize) -> Result<String> {
    let user = format!("unread-{number}");
    server
        .add_accounts(std::slice::from_ref(&user), PASSWORD)
        .await?;
    let mut client = log_in(server, &user).await?;
    let mut text = String::new();
    for number in 0..BATCH {
        text.push_str(&format!(
            "<iq type='get' id='{number}' to='{}'><query xmlns='http://jabber.org/protocol/disco#info'/></iq>",
            server.domain
        ));
    }
    let mut sent = 0;
    while sent < UNREAD {
        // The server stops reading when its answers pile up.
        let sending = tokio::time::timeout(Duration::from_secs(2), client.send(text.as_bytes()));
        let Ok(written) = sending.await else {
            break;
        };
        written.with_context(|| format!("after {sent} requests"))?;
        client.log.clear();
        sent += BATCH;
    }
    healthy(server).await.context("a login meanwhile")?;

    for answers in 0..sent {
        match client.read(TIMEOUT).await? {
            Received::Node(node) if node.attr("type") == Some("result") => {}
            other => bail!("after {answers} of {sent} answers: {other:?}"),
        }
        client.log.clear();
    }

    Ok(format!("{sent} taken, all answered"))
}

/// Runs the cases.
pub async fn cases(bench: &mut Bench<'_>, all: bool) -> Result<()> {
    let length = Duration::from_secs(if all { 20 } else { 2 });
    for (case, storm) in [
        ("presences, 8 resources of an account", Storm::Presences),
        ("iqs, 8 clients", Storm::Requests),
        ("reconnections, 8 clients", Storm::Reconnections),
        ("connections without a word, 8 clients", Storm::Connections),
    ] {
        if bench.wants(GROUP, case) {
            let number = bench.number();
            let server = bench.server("").await?;
            let finding = async {
                let outcome = run_storm(storm, &server, number, length).await;
                Finding {
                    kib_max: Some(KIB_MAX),
                    ..Finding::of("as fast as they are answered", outcome)
                }
            };
            bench.judge(GROUP, case, &server, finding).await?;
        }
    }
    let case = "iqs whose answers nobody reads";
    if bench.wants(GROUP, case) {
        let number = bench.number();
        let server = bench.server("").await?;
        let sent = format!("up to {UNREAD} times disco#info");
        let finding = async { Finding::of(sent, unread(&server, number).await) };
        bench.judge(GROUP, case, &server, finding).await?;
    }
    Ok(())
}
