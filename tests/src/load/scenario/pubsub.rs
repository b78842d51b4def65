//! A publish-subscribe service (XEP-0060): what a notice costs for each of many subscribers, and what memory the server takes
//! while it tells ten times as many.

use std::sync::Arc;

use anyhow::{Context, Result};
use eider_storage::PubsubRelation;
use futures_util::{StreamExt, TryStreamExt, stream};

use super::fanout::{self, Talk};
use super::{Run, failed, room};
use crate::load::client::{Clients, Wishes};
use crate::load::connection::Connection;
use crate::load::measure::{Meter, Subject, Workers, window};
use crate::load::report::Row;
use crate::load::server::{Archive, Kind, PUBSUB, Plan, Server};
use crate::load::stats::per_op_us;
use crate::load::wire::contains;

/// Subscribers at every server: more take rivals too long to make.
const USUAL: u32 = 1_000;
/// How many times as many subscribers the memory of the server has to stand.
pub const MANY: u32 = 10;
/// Notices to all of them before that is looked at.
const NOTICES: u64 = 5;
/// Changes of the database under way at once.
const AT_ONCE: usize = 64;
/// The pubsub node.
const NODE: &str = "news";

/// The name of the row of a notice to each of so many who are there; `owed`: it waits for who is not.
pub fn notice(subscribers: u32, owed: bool) -> String {
    let suffix = if owed { ", owed" } else { "" };
    format!("notice to {subscribers} subscribers{suffix}")
}

/// The name of the row of the memory after so many were told.
pub fn told(subscribers: u32) -> String {
    format!("memory with {subscribers} subscribers")
}

/// One item after the other, each in the place of the last.
const TALK: Talk = Talk {
    says: publish,
    hears: is_notice,
};

fn publish(round: u64) -> String {
    format!(
        "<iq type='set' to='{PUBSUB}' id='p{round}'><pubsub xmlns='http://jabber.org/protocol/pubsub'>\
         <publish node='{NODE}'><item id='last'><entry xmlns='http://www.w3.org/2005/Atom'>\
         <title>The ferry leaves at seven, not at eight, for as long as the ice holds.</title>\
         </entry></item></publish></pubsub></iq>"
    )
}

fn is_notice(stanza: &[u8]) -> bool {
    contains(stanza, "<title")
}

/// Every chosen server with as many subscribers as rivals take in time, Eider with more, and a room beside it to compare with.
pub async fn measure(run: &mut Run<'_>) -> Result<()> {
    for kind in run.options.kinds() {
        match room::usual(run, kind).await {
            Ok(row) => run.report.add(row),
            Err(error) => failed("room", kind.name(), &error),
        }
    }
    let many = run.options.subscribers;
    for (subscribers, owed) in [(USUAL, false), (USUAL, true), (many, false)] {
        for kind in run.options.kinds() {
            if is_rival(kind) && (subscribers, owed) != (USUAL, false) {
                continue;
            }
            match notices(run, kind, subscribers, owed).await {
                Ok(row) => run.report.add(row),
                Err(error) => failed("pubsub", kind.name(), &error),
            }
        }
    }
    for subscribers in [many, many * MANY] {
        for kind in run.options.kinds() {
            if is_rival(kind) {
                let name = kind.name();
                eprintln!(
                    "{}: {name}: it takes too long to subscribe so many",
                    told(subscribers)
                );
                continue;
            }
            match memory(run, kind, subscribers).await {
                Ok(row) => run.report.add(row),
                Err(error) => failed("pubsub", kind.name(), &error),
            }
        }
    }
    Ok(())
}

fn is_rival(kind: Kind) -> bool {
    matches!(kind, Kind::Prosody | Kind::Ejabberd)
}

/// All subscribers are there.
async fn notices(run: &Run<'_>, kind: Kind, subscribers: u32, owed: bool) -> Result<Row> {
    let plan = Plan {
        archive: if owed { Archive::Owed } else { Archive::Off },
        ..Plan::accounts(subscribers + 1)
    };
    let (mut server, mut connections) = room::begin(run, kind, &plan).await?;
    make(connections.first_mut().context("nobody")?, owed).await?;
    let connections = subscribe(connections, &server.clients()).await?;
    let (meter, mut workers) = (Arc::<Meter>::default(), Workers::new());
    fanout::begin(&mut workers, &meter, connections, TALK)?;
    let row = Row::new(notice(subscribers, owed), kind.name());
    let row = row.note("latency: until the last subscriber has it");
    let mut subject = Subject::Server(&mut server);
    window(&mut subject, run.options.timing(), &meter, workers, row).await
}

/// Makes the pubsub node.
async fn make(owner: &mut Connection, owed: bool) -> Result<()> {
    let kind = if owed { "normal" } else { "headline" };
    let make = format!(
        "<iq type='set' to='{PUBSUB}' id='make'><pubsub xmlns='http://jabber.org/protocol/pubsub'>\
         <create node='{NODE}'/><configure><x xmlns='jabber:x:data' type='submit'>\
         <field var='FORM_TYPE' type='hidden'><value>http://jabber.org/protocol/pubsub#node_config</value></field>\
         <field var='pubsub#notification_type'><value>{kind}</value></field></x></configure></pubsub></iq>"
    );
    owner.ask(&make).await
}

/// All but the first, the owner, subscribe.
async fn subscribe(connections: Vec<Connection>, clients: &Clients) -> Result<Vec<Connection>> {
    let subscribing = (0..).zip(connections).map(|(index, mut connection)| async move {
        if index > 0 {
            let jid = clients.jid(index);
            let subscribe = format!(
                "<iq type='set' to='{PUBSUB}' id='s'><pubsub xmlns='http://jabber.org/protocol/pubsub'>\
                 <subscribe node='{NODE}' jid='{jid}'/></pubsub></iq>"
            );
            connection.ask(&subscribe).await?;
        }
        Ok(connection)
    });
    // Of thousands at once the service tells some to wait.
    stream::iter(subscribing)
        .buffered(AT_ONCE)
        .try_collect()
        .await
}

/// All subscribers but the one who is told last are away.
async fn memory(run: &Run<'_>, kind: Kind, subscribers: u32) -> Result<Row> {
    let plan = Plan::accounts(2);
    let mut server = Server::start(kind, run.site, &plan).await?;
    let clients = server.clients();
    let mut owner = clients.login(0, Wishes::ALL).await?;
    make(&mut owner, false).await?;
    owner.close().await?;
    // So many logins would take long.
    server.kill();
    let last = clients.jid(1);
    fill(run, &server, &plan, subscribers, &last).await?;
    server.launch().await?;
    let mut connections = clients
        .login_all(0..2, 2, Wishes::ALL, room::PATIENCE)
        .await?;
    let mut subscriber = connections.pop().context("nobody")?;
    let mut owner = connections.pop().context("nobody")?;
    let cpu = server.cpu().0;
    for round in 0..NOTICES {
        owner.ask(&publish(round)).await?;
        subscriber.wait_for(is_notice).await?;
    }
    server.check()?;
    let took = server.cpu().0.saturating_sub(cpu);
    let mib = server.resident_kib() as f64 / 1024.0;
    let row = Row::new(told(subscribers), kind.name()).value(mib, "MiB");
    Ok(Row {
        server_us: Some(per_op_us(took, NOTICES * u64::from(subscribers))),
        ..row.note("all but one are away; CPU for each of them")
    })
}

/// Subscribes many who are away, and one who comes behind all of them in the order of JIDs, in which they are told.
async fn fill(run: &Run<'_>, server: &Server, plan: &Plan, count: u32, last: &str) -> Result<()> {
    let storage = server.storage(run.site, plan).await?;
    let node = storage.pubsub_node(PUBSUB, NODE).await?;
    let node = node.context("no pubsub node")?.id;
    let away = (1..count).map(|index| format!("away{index}@{}", crate::load::server::HOST));
    let storage = &storage;
    stream::iter(away.chain([last.to_owned()]))
        .map(|jid| async move {
            let subscription = PubsubRelation {
                node: NODE.to_owned(),
                jid,
                subid: "1".to_owned(),
                state: "subscribed".to_owned(),
                options: bytes::Bytes::new(),
                ends_at: None,
            };
            let subscribed = storage.pubsub_subscribe(PUBSUB, node, &subscription, u32::MAX);
            subscribed.await
        })
        .buffer_unordered(AT_ONCE)
        .try_collect::<()>()
        .await?;
    Ok(())
}
