//! Pubsub nodes during a rolling upgrade.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::Result;
use tokio::task::JoinHandle;

use crate::harness::{Server, feed};
use crate::scripts::client::Client;
use crate::scripts::run::PASSWORD;

const PUBLISHER: &str = "feed-publisher";
const SUBSCRIBER: &str = "feed-subscriber";
/// The pause between two items of a node.
const INTERVAL: Duration = Duration::from_millis(200);

/// Nodes of both notification types, in different slots.
pub struct Nodes {
    names: Vec<String>,
    /// The number of the last item that each node has.
    last: u32,
}

/// Items that are being published and received.
pub struct Traffic {
    ends: Arc<AtomicBool>,
    task: JoinHandle<Result<u32>>,
}

impl Nodes {
    /// Creates the nodes, their publisher and their subscriber.
    pub async fn create(server: &Server) -> Result<Nodes> {
        let users = [PUBLISHER, SUBSCRIBER].map(str::to_owned);
        server.add_accounts(&users, PASSWORD).await?;
        let (mut publisher, mut subscriber) = log_in(server).await?;
        let mut names = Vec::new();
        for (number, kind) in ["headline", "normal"].repeat(3).into_iter().enumerate() {
            let name = format!("{kind}-{number}");
            feed::create(&mut publisher, &name, kind).await?;
            let jid = format!("{SUBSCRIBER}@localhost");
            feed::subscribe(&mut subscriber, &name, &jid).await?;
            names.push(name);
        }
        publisher.close().await?;
        subscriber.close().await?;
        Ok(Nodes { names, last: 0 })
    }

    /// Publishes through a member that keeps running, and checks that each item arrives once and in order.
    pub async fn begin(&self, server: &Server) -> Result<Traffic> {
        let (mut publisher, mut subscriber) = log_in(server).await?;
        let (names, mut last) = (self.names.clone(), self.last);
        let ends = Arc::new(AtomicBool::new(false));
        let ending = ends.clone();
        let task = tokio::spawn(async move {
            let mut is_last = false;
            while !is_last {
                is_last = ending.load(Ordering::Relaxed);
                last += 1;
                for name in &names {
                    feed::publish(&mut publisher, name, last, "").await?;
                }
                feed::expect(&mut subscriber, &names, (last, last)).await?;
                tokio::time::sleep(INTERVAL).await;
            }
            publisher.close().await?;
            subscriber.close().await?;
            anyhow::Ok(last)
        });
        Ok(Traffic { ends, task })
    }

    /// Ends the traffic after one more item for each node.
    pub async fn end(&mut self, traffic: Traffic) -> Result<()> {
        traffic.ends.store(true, Ordering::Relaxed);
        self.last = traffic.task.await??;
        Ok(())
    }
}

async fn log_in(server: &Server) -> Result<(Client, Client)> {
    let publisher = feed::log_in(server, PUBLISHER).await?;
    Ok((publisher, feed::log_in(server, SUBSCRIBER).await?))
}
