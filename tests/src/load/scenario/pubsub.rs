//! A publish-subscribe service (XEP-0060): the cost of a notification per subscriber, and the time and memory needed to notify
//! ten times as many.

mod million;
mod nodes;

use std::sync::Arc;
use std::time::Instant;

use anyhow::{Context, Result};
use eider_storage::PubsubRelation;
use futures_util::{StreamExt, TryStreamExt, stream};

use super::fanout::{self, Broadcast};
use super::{Run, failed, room, sizes};
use crate::harness::require_root;
use crate::load::client::{Clients, Features};
use crate::load::connection::Connection;
use crate::load::measure::{Meter, Subject, Workers, window};
use crate::load::report::Row;
use crate::load::scanner::contains;
use crate::load::server::{Archive, HOST, Kind, PUBSUB, Plan, Server};
use crate::load::stats::per_op_us;

/// The number of subscribers for all servers. Rivals take too long to subscribe more.
const USUAL_SIZE: u32 = 1_000;
/// The most subscribers that are all connected.
const CONNECTED_MAX: u32 = 10_000;
/// The memory measurement uses this many times as many subscribers.
const SCALE: u32 = 10;
/// Items published before memory is read.
const PUBLICATIONS: u64 = 5;
/// The number of concurrent database writes.
const AT_ONCE: usize = 64;
const NODE: &str = "news";

/// The name of the row for notifying online subscribers.
fn notify_row_name(subscribers: u32, is_stored: bool) -> String {
    let suffix = if is_stored { ", owed" } else { "" };
    format!("notice to {subscribers} subscribers{suffix}")
}

fn memory_row_name(subscribers: u32) -> String {
    format!("memory with {subscribers} subscribers")
}

/// Publishes items, each of which replaces the previous one.
const BROADCAST: Broadcast = Broadcast {
    stanza_for: |round| publication(NODE, round),
    is_delivery: is_notification,
    window: 1,
};

/// The request that publishes the item of a round.
fn publication(node: &str, round: u64) -> String {
    format!(
        "<iq type='set' to='{PUBSUB}' id='p{round}'><pubsub xmlns='http://jabber.org/protocol/pubsub'>\
         <publish node='{node}'><item id='last'><entry xmlns='http://www.w3.org/2005/Atom'>\
         <title>The ferry leaves at seven, not at eight, for as long as the ice holds.</title>\
         </entry></item></publish></pubsub></iq>"
    )
}

/// The request that subscribes an address.
fn subscription(node: &str, jid: &str) -> String {
    format!(
        "<iq type='set' to='{PUBSUB}' id='s'><pubsub xmlns='http://jabber.org/protocol/pubsub'>\
         <subscribe node='{node}' jid='{jid}'/></pubsub></iq>"
    )
}

/// Whether a stanza announces a published item.
fn is_notification(stanza: &[u8]) -> bool {
    contains(stanza, "<title")
}

/// Measures each server with the usual number of subscribers and Eider with more, and a room for
/// comparison.
pub async fn measure(run: &mut Run<'_>) -> Result<()> {
    let many = run.options.subscribers;
    if many > CONNECTED_MAX {
        for engine in run.options.engine.clone() {
            for row in million::measure(run, engine, many).await? {
                run.report.add(row);
            }
        }
        return Ok(());
    }
    for kind in run.options.kinds() {
        match room::usual(run, kind).await {
            Ok(row) => run.report.add(row),
            Err(error) => failed("room", kind.name(), &error),
        }
    }
    for (subscribers, is_stored) in [(USUAL_SIZE, false), (USUAL_SIZE, true), (many, false)] {
        for kind in run.options.kinds() {
            if kind.is_rival() && (subscribers, is_stored) != (USUAL_SIZE, false) {
                continue;
            }
            match notify_row(run, kind, subscribers, is_stored).await {
                Ok(row) => run.report.add(row),
                Err(error) => failed("pubsub", kind.name(), &error),
            }
        }
    }
    if run.options.kinds().contains(&Kind::Eider) {
        if let Err(error) = growth(run, many * SCALE).await {
            failed("pubsub", "eider", &error);
        }
        let throughput = match require_root("control groups") {
            Ok(()) => nodes::measure(run).await,
            refused => refused,
        };
        if let Err(error) = throughput {
            failed("pubsub on limited members", "eider", &error);
        }
    }
    Ok(())
}

/// Adds the rows of a node with a tenth of these subscribers and with all of them, and their ratio.
async fn growth(run: &mut Run<'_>, subscribers: u32) -> Result<()> {
    let tenth = memory(run, subscribers / SCALE).await?;
    let all = memory(run, subscribers).await?;
    let ratio = |of: fn(&Row) -> Option<f64>| of(&all).zip(of(&tenth)).map(|(a, b)| a / b);
    let cpu = ratio(Row::cpu_us).context("no CPU time")?;
    let resident = ratio(|row| row.value).context("no memory")?;
    let name = format!("{subscribers} subscribers, sqlite: {}", sizes::RATIO);
    let compared = Row::new(name, "eider").value(cpu, "times");
    let compared = compared.note(format!("{resident:.2}x the memory"));
    for row in [tenth, all, compared] {
        run.report.add(row);
    }
    Ok(())
}

/// Measures notifications with all subscribers online.
async fn notify_row(run: &Run<'_>, kind: Kind, subscribers: u32, is_stored: bool) -> Result<Row> {
    let plan = Plan {
        archive: if is_stored {
            Archive::DebtsOnly
        } else {
            Archive::Off
        },
        ..Plan::accounts(subscribers + 1)
    };
    let (mut server, mut connections) = room::start_all(run, kind, &plan).await?;
    create_node(
        connections.first_mut().context("no client")?,
        NODE,
        is_stored,
    )
    .await?;
    let connections = subscribe(connections, &server.clients()).await?;
    let (meter, mut workers) = (Arc::<Meter>::default(), Workers::new());
    fanout::begin(&mut workers, &meter, connections, BROADCAST)?;
    let row = Row::new(notify_row_name(subscribers, is_stored), kind.name());
    let row = row.note("latency: until the last subscriber has it");
    let mut subject = Subject::Server(&mut server);
    window(&mut subject, run.options.timing(), &meter, workers, row).await
}

/// Creates a pubsub node. Its notifications are `normal` messages if they are to be stored, and otherwise headlines.
async fn create_node(owner: &mut Connection, node: &str, is_stored: bool) -> Result<()> {
    let kind = if is_stored { "normal" } else { "headline" };
    let request = format!(
        "<iq type='set' to='{PUBSUB}' id='make'><pubsub xmlns='http://jabber.org/protocol/pubsub'>\
         <create node='{node}'/><configure><x xmlns='jabber:x:data' type='submit'>\
         <field var='FORM_TYPE' type='hidden'><value>http://jabber.org/protocol/pubsub#node_config</value></field>\
         <field var='pubsub#notification_type'><value>{kind}</value></field></x></configure></pubsub></iq>"
    );
    owner.ask(&request).await
}

/// All but the first, the owner, subscribe.
async fn subscribe(connections: Vec<Connection>, clients: &Clients) -> Result<Vec<Connection>> {
    let subscribing = (0..)
        .zip(connections)
        .map(|(index, mut connection)| async move {
            if index > 0 {
                let subscribe = subscription(NODE, &clients.jid(index));
                connection.ask(&subscribe).await?;
            }
            Ok(connection)
        });
    // With thousands of concurrent requests, the service would refuse some.
    stream::iter(subscribing)
        .buffered(AT_ONCE)
        .try_collect()
        .await
}

/// All subscribers are offline, except the one that is notified last.
async fn memory(run: &Run<'_>, subscribers: u32) -> Result<Row> {
    let plan = Plan::accounts(2);
    let mut server = Server::start(Kind::Eider, run.site, &plan).await?;
    let clients = server.clients();
    let mut owner = clients.login(0, Features::ALL).await?;
    create_node(&mut owner, NODE, false).await?;
    owner.close().await?;
    // Insert the subscribers directly, because logging them in would take too long.
    server.kill();
    let last = clients.jid(1);
    fill(run, &server, &plan, subscribers, &last).await?;
    server.launch().await?;
    let mut connections = clients
        .login_all(0..2, 2, Features::ALL, room::SETUP_TIMEOUT)
        .await?;
    let mut subscriber = connections.pop().context("no client")?;
    let mut owner = connections.pop().context("no client")?;
    let (before, begun) = (server.cpu(), Instant::now());
    for round in 0..PUBLICATIONS {
        owner.ask(&publication(NODE, round)).await?;
        subscriber.wait_for(is_notification).await?;
    }
    server.check()?;
    let after = server.cpu();
    let seconds = begun.elapsed().as_secs_f64() / PUBLICATIONS as f64;
    let mib = server.resident_kib() as f64 / 1024.0;
    let count = PUBLICATIONS * u64::from(subscribers);
    let name = memory_row_name(subscribers);
    let note =
        format!("{seconds:.2} s until the last has an item; all others are away; CPU for each");
    Ok(Row {
        server_us: Some(per_op_us(after.server.saturating_sub(before.server), count)),
        ..Row::new(name, "eider").value(mib, "MiB").note(note)
    })
}

/// Subscribes many offline JIDs, and one that sorts after them and is therefore notified last.
async fn fill(run: &Run<'_>, server: &Server, plan: &Plan, count: u32, last: &str) -> Result<()> {
    let storage = server.storage(run.site, plan).await?;
    let node = storage.pubsub_node(PUBSUB, NODE).await?;
    let node = node.context("no pubsub node")?.id;
    let offline = (1..count).map(|index| format!("away{index}@{HOST}"));
    let storage = &storage;
    stream::iter(offline.chain([last.to_owned()]))
        .map(|jid| async move {
            let relation = PubsubRelation {
                node: NODE.to_owned(),
                jid,
                subid: "1".to_owned(),
                state: "subscribed".to_owned(),
                options: bytes::Bytes::new(),
                ends_at: None,
            };
            let subscribed = storage.pubsub_subscribe(PUBSUB, node, &relation, u32::MAX);
            subscribed.await
        })
        .buffer_unordered(AT_ONCE)
        .try_collect::<()>()
        .await?;
    Ok(())
}
