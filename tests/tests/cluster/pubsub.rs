//! Pubsub nodes have their homes on all members, and their subscribers miss nothing when a home moves or dies.
//!
//! A node's home notifies one *page* (batch) of subscribers at a time, and sends each other member one copy for all the
//! subscribers there. `pin` moves the home of a node or an account to a given member.
//!
//! Items are numbered. `feed::expect` reads a range of them, given as the first and the last number, and fails if one is missing,
//! repeated or out of order.

use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Context, Result, ensure};
use eider_tests::harness::feed::{self, SERVICE};
use eider_tests::harness::{Cluster, Server};
use eider_tests::scripts::client::Client;
use eider_tests::scripts::run::PASSWORD;
use tokio::task::block_in_place;

use super::command;
use super::homes::{pin, users_at};

const NOTIFICATIONS: &str = "eider_pubsub_notifications_total";
const BYTES: &str = "eider_between_homes_bytes_total";

/// Three members. All sockets are on the first, which is also the publisher's home.
struct Stage {
    cluster: Cluster,
    publisher: Client,
    /// One account of each member, with its client.
    subscribers: Vec<(String, Client)>,
    /// The number of nodes that have been created.
    nodes: usize,
}

impl Stage {
    async fn start() -> Result<Stage> {
        let cluster = Cluster::start(3, "")?;
        block_in_place(|| {
            cluster
                .wait_until_fault_tolerant()
                .and_then(|()| cluster.await_balanced())
        })?;
        let mut users = users_at(&cluster, 0, 2).await?;
        for member in [1, 2] {
            users.extend(users_at(&cluster, member, 1).await?);
        }
        let first = &cluster.members[0];
        first.add_accounts(&users, PASSWORD).await?;
        let publisher = feed::log_in(first, &users[0]).await?;
        let mut subscribers = Vec::new();
        for user in &users[1..] {
            subscribers.push((user.clone(), feed::log_in(first, user).await?));
        }
        Ok(Stage {
            cluster,
            publisher,
            subscribers,
            nodes: 0,
        })
    }

    /// Creates a node whose home is this member, and subscribes everybody. `kind` is the message type of its notifications:
    /// `normal` ones are stored in the subscribers' archives, and `headline` ones are not.
    async fn node(&mut self, home: usize, kind: &str) -> Result<String> {
        self.nodes += 1;
        // A node's home follows from a hash of its name, so this looks among 100 names for one that has the wanted home.
        let names = (0..100).map(|number| format!("{SERVICE}/n{}-{number}", self.nodes));
        let names: Vec<String> = names.collect();
        let (id, homes) = (
            self.cluster.id_of(home).await?,
            self.cluster.homes_of(&names).await?,
        );
        let at = homes.iter().position(|home| *home == id);
        let node = names[at.context("no node has its home there")?][SERVICE.len() + 1..].to_owned();
        feed::create(&mut self.publisher, &node, kind).await?;
        for (user, client) in &mut self.subscribers {
            feed::subscribe(client, &node, &format!("{user}@localhost")).await?;
        }
        Ok(node)
    }

    async fn all_get(&mut self, nodes: &[String], items: (u32, u32)) -> Result<()> {
        for (user, client) in &mut self.subscribers {
            let got = feed::expect(client, nodes, items).await;
            got.with_context(|| user.clone())?;
        }
        Ok(())
    }
}

pub async fn metric(member: &Server, name: &str) -> Result<f64> {
    let metrics = member.metrics().await?;
    let value = metrics.lines().find_map(|line| line.strip_prefix(name));
    Ok(value
        .with_context(|| format!("no {name}"))?
        .trim()
        .parse()?)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nodes_are_served_by_all_members() -> Result<()> {
    let mut stage = Stage::start().await?;
    for home in 0..3 {
        let sent = a_page_is_sent_once_per_member(&mut stage, home).await;
        sent.with_context(|| format!("a node on member {home}"))?;
    }
    moves_keep_the_order(&mut stage).await.context("moves")?;
    let moved = a_move_during_retries_repeats_nothing(&mut stage).await;
    moved.context("a move during retries")?;
    a_failover_loses_nothing(stage).await.context("failover")
}

async fn a_page_is_sent_once_per_member(stage: &mut Stage, home: usize) -> Result<()> {
    const RESOURCES: usize = 5;
    let node = stage.node(home, "headline").await?;
    for (user, client) in &mut stage.subscribers {
        for resource in 0..RESOURCES {
            feed::subscribe(client, &node, &format!("{user}@localhost/{resource}")).await?;
        }
    }
    let text = "x".repeat(50_000);
    let notified = metric(&stage.cluster.members[home], NOTIFICATIONS).await?;
    let sent = metric(&stage.cluster.members[home], BYTES).await?;
    feed::publish(&mut stage.publisher, &node, 1, &text).await?;
    stage.all_get(std::slice::from_ref(&node), (1, 1)).await?;
    let notified = metric(&stage.cluster.members[home], NOTIFICATIONS).await? - notified;
    // Each of the three accounts has subscribed its bare JID and `RESOURCES` full JIDs.
    let wanted = 3 * (1 + RESOURCES);
    ensure!(notified as usize == wanted, "it has notified {notified}");
    let sent = metric(&stage.cluster.members[home], BYTES).await? - sent;
    // Only one copy may go to each of the two other members, however many subscriptions they serve.
    ensure!((sent as usize) < 3 * text.len(), "it has sent {sent} bytes");

    let delete = format!("pubsub delete {SERVICE} {node}");
    command(&stage.cluster.members[0], &delete, "").await?;
    for (_, client) in &mut stage.subscribers {
        let is_farewell = |text: String| text.contains("<delete") && text.contains(&node);
        client.until(|one| is_farewell(one.to_string())).await?;
    }
    Ok(())
}

/// The nodes and a subscriber move from member to member while items are published.
async fn moves_keep_the_order(stage: &mut Stage) -> Result<()> {
    let nodes = [
        stage.node(1, "headline").await?,
        stage.node(1, "normal").await?,
    ];
    let mut names = vec![format!("{}@localhost", stage.subscribers[1].0)];
    names.extend(nodes.iter().map(|node| format!("{SERVICE}/{node}")));
    let has_moved = AtomicBool::new(false);
    let moving = async {
        for member in [2, 0, 1] {
            for name in &names {
                pin(&stage.cluster, name, member).await?;
            }
        }
        has_moved.store(true, Ordering::Relaxed);
        anyhow::Ok(())
    };
    let publishing = async {
        // The flag is read before each round, so that one whole round follows the last move.
        let (mut number, mut is_last) = (0, false);
        while !is_last {
            is_last = has_moved.load(Ordering::Relaxed);
            for item in number + 1..=number + 3 {
                for node in &nodes {
                    feed::publish(&mut stage.publisher, node, item, "").await?;
                }
            }
            for (_, client) in &mut stage.subscribers {
                feed::expect(client, &nodes, (number + 1, number + 3)).await?;
            }
            number += 3;
        }
        anyhow::Ok(())
    };
    tokio::try_join!(moving, publishing).map(drop)
}

/// The database refuses the copy for the first subscriber of a page until the node has moved. The later subscribers have been
/// notified by then, and the new home must not notify them again.
async fn a_move_during_retries_repeats_nothing(stage: &mut Stage) -> Result<()> {
    let nodes = [stage.node(1, "normal").await?];
    let cluster = &stage.cluster;
    let database = cluster.dsn.rsplit('/').next().context("no database")?;
    let sql = |sql: &str| block_in_place(|| cluster.database.sql(database, sql));
    let mut subscribers: Vec<_> = stage.subscribers.iter_mut().collect();
    // A page is ordered by JID. The `@` makes the names sort as their JIDs do, even if one name is a prefix of another.
    subscribers.sort_by_key(|(user, _)| format!("{user}@"));
    let (user, refused) = subscribers.remove(0);
    sql(&format!(
        "CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
         IF NEW.owner = (SELECT id FROM account WHERE localpart = '{user}') THEN RAISE disk_full; END IF; RETURN NEW; END $$;
         CREATE TRIGGER refuse BEFORE INSERT ON archive FOR EACH ROW EXECUTE FUNCTION refuse()"
    ))?;
    feed::publish(&mut stage.publisher, &nodes[0], 1, "").await?;
    for (_, client) in subscribers {
        feed::expect(client, &nodes, (1, 1)).await?;
    }
    pin(cluster, &format!("{SERVICE}/{}", nodes[0]), 2).await?;
    sql(
        "CREATE OR REPLACE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END'",
    )?;
    feed::expect(refused, &nodes, (1, 1)).await?;
    // A duplicate would come before this item.
    feed::publish(&mut stage.publisher, &nodes[0], 2, "").await?;
    stage.all_get(&nodes, (2, 2)).await
}

/// Member 2 fails. It is the home of one of the two nodes, and of one subscriber of both, who is offline meanwhile. It is frozen
/// before the items are published, so that their notifications are still pending when it is killed.
async fn a_failover_loses_nothing(mut stage: Stage) -> Result<()> {
    let nodes = [
        stage.node(2, "normal").await?,
        stage.node(1, "normal").await?,
    ];
    let (user, mut away) = stage.subscribers.pop().context("nobody")?;
    away.close().await?;
    stage.cluster.members[2].freeze(true)?;
    for number in 1..=5 {
        for node in &nodes {
            feed::publish(&mut stage.publisher, node, number, "").await?;
        }
    }
    stage.cluster.members[2].kill();
    stage.all_get(&nodes, (1, 5)).await?;
    let back = feed::log_in(&stage.cluster.members[0], &user).await?;
    stage.subscribers.push((user.clone(), back));
    let (_, back) = stage.subscribers.last_mut().context("nobody")?;
    feed::expect(back, &nodes, (1, 5)).await.context(user)?;
    // A duplicate would come before these.
    for node in &nodes {
        feed::publish(&mut stage.publisher, node, 6, "").await?;
    }
    stage.all_get(&nodes, (6, 6)).await
}
