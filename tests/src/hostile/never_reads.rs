//! Sends 20 MB to a client that does not read. The server must neither buffer the messages in
//! memory nor lose them.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};

use super::bench::{Bench, Finding, log_in, resident_kib};
use crate::harness::Server;
use crate::load::scram::PASSWORD;
use crate::scripts::client::{Client, Received, TIMEOUT};

const GROUP: &str = "never reads";
const MESSAGES: usize = 1_250;
const BODY_BYTES: usize = 16 * 1024;
/// The allowed growth of resident memory. The session should need at most 1 MiB, but the
/// measurement also includes what the allocator keeps from handling the sender.
const KIB_MAX: u64 = 2 * 1024;
/// The number of attempts, each with a new recipient. A slow disk can cause larger write batches,
/// whose memory the allocator keeps. That happens once, whereas a session's real cost shows in
/// every attempt.
const ATTEMPTS: usize = 3;
/// The most messages that may arrive on both connections, with the same stanza-id. They were being
/// written when the session ended, so `session_queue_bytes` limits them.
const DUPLICATES_MAX: usize = 32;
/// The allowed memory growth while the client reads slowly, including the database's page caches.
const SLOW_KIB_MAX: u64 = 4 * 1024;
const SLOW_READ_PAUSE: Duration = Duration::from_millis(50);
/// The number of messages between two memory readings.
const MESSAGES_PER_SAMPLE: usize = 25;

/// Logs in and sends presence. With `management`, enables stream management but never acknowledges.
async fn online(server: &Server, user: &str, management: bool) -> Result<Client> {
    let mut client = log_in(server, user).await?;
    if management {
        client.enable_sm(true, false).await?;
    }
    client.send(b"<presence/>").await?;
    let own = client.jid.clone();
    client
        .until(|node| node.name == "presence" && node.attr("from") == Some(&own))
        .await?;
    Ok(client)
}

/// Sends all messages to an account, and returns the peak resident memory in KiB.
async fn write_all(server: &Server, writer: &mut Client, to: &str) -> Result<u64> {
    let body = "x".repeat(BODY_BYTES);
    let mut peak_kib = 0;
    for number in 0..MESSAGES {
        let message = format!(
            "<message type='chat' id='{number}' to='{to}@{}'><body>{body}</body></message>",
            server.domain
        );
        writer.send(message.as_bytes()).await?;
        if number.is_multiple_of(MESSAGES_PER_SAMPLE) {
            peak_kib = peak_kib.max(resident_kib(server)?);
        }
    }
    writer.barrier().await.context("after the last message")?;
    Ok(peak_kib.max(resident_kib(server)?))
}

/// A received message's number and stanza-id. Clients detect duplicates by the stanza-id.
type ReceivedMessage = (usize, String);

/// Reads until the last message or the end of the stream. Calls `sample` periodically, and pauses for
/// the time that it returns.
async fn read(
    client: &mut Client,
    mut sample: impl FnMut() -> Duration,
) -> Result<Vec<ReceivedMessage>> {
    let mut numbers: Vec<ReceivedMessage> = Vec::new();
    while numbers
        .last()
        .is_none_or(|(number, _)| *number + 1 < MESSAGES)
    {
        match client.receive(TIMEOUT).await? {
            Received::Node(node) if node.name == "message" => {
                let number = node.attr("id").context("no id")?.parse()?;
                let id = node.child("stanza-id", "urn:xmpp:sid:0");
                let id = id.and_then(|id| id.attr("id")).context("no stanza-id")?;
                numbers.push((number, id.to_owned()));
                if numbers.len().is_multiple_of(MESSAGES_PER_SAMPLE) {
                    tokio::time::sleep(sample()).await;
                }
                // The transcript is not needed.
                client.log.clear();
            }
            Received::Silence => bail!("nothing more after {} messages", numbers.len()),
            Received::End | Received::Cut => break,
            Received::Node(_) | Received::Header(_) => {}
        }
    }
    Ok(numbers)
}

fn no_pause() -> Duration {
    Duration::ZERO
}

/// Checks that all messages arrived, in order on each connection. Returns the number that arrived
/// on both.
fn check(first: &[ReceivedMessage], second: &[ReceivedMessage]) -> Result<usize> {
    ensure!(first.is_sorted() && second.is_sorted(), "out of order");
    let distinct: BTreeSet<&ReceivedMessage> = first.iter().chain(second).collect();
    ensure!(
        distinct.len() == MESSAGES,
        "{} of {MESSAGES} messages arrived",
        distinct.len()
    );
    let duplicates = first.len() + second.len() - distinct.len();
    ensure!(
        duplicates <= DUPLICATES_MAX,
        "{duplicates} messages arrived twice"
    );
    Ok(duplicates)
}

/// A client that has read none of its messages, and the memory that this cost.
struct StalledClient {
    user: String,
    client: Client,
    /// Resident memory before, KiB.
    before_kib: u64,
    cost_kib: u64,
}

/// Sends all messages to a client that does not read. Repeats with another client if the memory
/// limit is exceeded.
async fn write_to_stalled(
    server: &Server,
    writer: &mut Client,
    number: usize,
    management: bool,
) -> Result<StalledClient> {
    let mut costs = Vec::new();
    for attempt in 0..ATTEMPTS {
        let user = format!("deaf-{number}-{attempt}");
        server
            .add_accounts(std::slice::from_ref(&user), PASSWORD)
            .await?;
        let before_kib = resident_kib(server)?;
        let client = online(server, &user, management).await?;
        let peak_kib = write_all(server, writer, &user).await?;
        let cost_kib = peak_kib.saturating_sub(before_kib);
        if cost_kib <= KIB_MAX {
            return Ok(StalledClient {
                user,
                client,
                before_kib,
                cost_kib,
            });
        }
        costs.push(cost_kib);
    }
    bail!("cost {costs:?} KiB of memory");
}

async fn run_case(server: &Server, number: usize, management: bool) -> Result<Finding> {
    let [reader, writer] = ["reader", "writer"].map(|role| format!("{role}-{number}"));
    let users = [reader.clone(), writer.clone()];
    server.add_accounts(&users, PASSWORD).await?;
    let mut writer = log_in(server, &writer).await?;
    // Warm up with a client that does read, so that only the cost of not reading is measured.
    for _ in 0..2 {
        write_all(server, &mut writer, &reader).await?;
        read(&mut online(server, &reader, false).await?, no_pause).await?;
    }

    let stalled = write_to_stalled(server, &mut writer, number, management).await?;
    let (before_kib, cost, mut old) = (stalled.before_kib, stalled.cost_kib, stalled.client);
    // Read slowly, so that the server always has a backlog.
    let mut slow_peak_kib = 0;
    let mut slowly = || {
        slow_peak_kib = slow_peak_kib.max(resident_kib(server).unwrap_or(u64::MAX));
        SLOW_READ_PAUSE
    };
    let first = if management {
        // The client acknowledged nothing, so the data in its socket does not count as delivered.
        old.cut();
        Vec::new()
    } else {
        // The session is still open. Messages over its queue limit wait in the database, and follow
        // as it reads.
        read(&mut old, &mut slowly).await?
    };
    let mut new_session = online(server, &stalled.user, false).await?;
    let second = if first.len() < MESSAGES {
        read(&mut new_session, &mut slowly).await?
    } else {
        Vec::new()
    };
    let slow_cost = slow_peak_kib.saturating_sub(before_kib);
    ensure!(
        slow_cost <= SLOW_KIB_MAX,
        "read slowly it cost {slow_cost} KiB"
    );
    new_session.barrier().await?;
    let more = new_session
        .queue
        .iter()
        .filter(|node| node.name == "message");
    ensure!(more.count() == 0, "more messages arrived than were sent");
    let duplicates = check(&first, &second)?;
    Ok(Finding {
        got: format!(
            "+{cost} KiB meanwhile; {} in the socket, {} at the next login ({duplicates} again), read slowly +{slow_cost} KiB",
            first.len(),
            second.len()
        ),
        before_kib: Some(before_kib),
        ..Finding::default()
    })
}

/// Runs the cases, with and without stream management.
pub async fn cases(bench: &mut Bench<'_>) -> Result<()> {
    for (case, management) in [
        ("20 MB, never acknowledged", true),
        ("20 MB, without stream management", false),
    ] {
        if bench.wants(GROUP, case) {
            let number = bench.number();
            let server = bench.server("").await?;
            let sent = format!("{MESSAGES} messages of {BODY_BYTES} bytes");
            let finding = async {
                let outcome = run_case(&server, number, management).await;
                let finding = outcome.unwrap_or_else(|error| Finding::of("", Err(error)));
                Finding { sent, ..finding }
            };
            bench.judge(GROUP, case, &server, finding).await?;
        }
    }
    Ok(())
}
