//! Kills a home in the middle of its writes, while its clients are connected to other members over TCP and WebSocket.
//!
//! Pairs of clients exchange numbered messages without a pause. Each must keep its connection, get every message once and in
//! order, and have exactly its own counted. Only a client whose output needs several frames between the members may have to
//! resume, because the kill can leave it with half a stanza.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use futures_util::future::try_join_all;
use raft_store::random::{Random as _, Seeded};
use tokio::task::block_in_place;
use tokio::time::{Instant, sleep};

use super::members;
use super::run::Options;
use crate::harness::{Cluster, Server};
use crate::scripts::client::{Client, Received, SM, Transport};
use crate::scripts::run::PASSWORD;
use crate::scripts::xml::{self, Node};

/// The kill points of the rounds. `None` is a kill at a random time. It comes first, because a point is set when a member starts.
const POINTS: [Option<&str>; 8] = [
    None,
    Some("written"),
    Some("routed"),
    Some("committed"),
    Some("queued"),
    Some("acknowledgement-sent"),
    Some("acknowledgement-read"),
    Some("debt-cleared"),
];
/// The member that is killed.
const HOME: usize = 0;
/// The length of a text, and the number of messages that a client sends at once.
const SMALL: (usize, u32) = (10, 8);
/// These do not fit into the window of a wire.
const LARGE: (usize, u32) = (20_000, 3);
/// For each transport: the homes of a pair's accounts, and the size of its messages.
const PAIRS: [([usize; 2], (usize, u32)); 3] = [
    ([HOME, 1], SMALL),
    ([HOME, HOME], SMALL),
    ([HOME, 2], LARGE),
];
/// The timeout of each step, on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(90);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

struct Talker {
    client: Client,
    transport: Transport,
    /// The member that has its socket.
    member: Arc<Server>,
    partner: String,
    size: (usize, u32),
    /// The number of messages that each side of the pair has after the current exchange.
    total: u32,
    sent: u32,
    acknowledged: u32,
    received: u32,
    resumptions: u32,
}

impl Talker {
    /// Sends the next messages, and reads as many.
    async fn exchange(&mut self) -> Result<()> {
        self.total += self.size.1;
        loop {
            match self.try_exchange().await {
                Ok(()) => return Ok(()),
                Err(error) if error.is::<io::Error>() && self.size == LARGE => {
                    self.resume().await?;
                }
                Err(error) => {
                    return Err(error.context(format!("{} by {:?}", self.jid(), self.transport)));
                }
            }
        }
    }

    fn jid(&self) -> String {
        format!("{}@{}", self.client.user, self.client.domain)
    }

    /// Fails with an [`io::Error`] if the connection breaks.
    async fn try_exchange(&mut self) -> Result<()> {
        self.client.log.clear();
        let (to, text) = (&self.partner, "x".repeat(self.size.0));
        let mut output = String::new();
        for id in self.sent..self.total {
            output +=
                &format!("<message type='chat' to='{to}' id='{id}'><body>{text}</body></message>");
        }
        output += &format!("<r xmlns='{SM}'/>");
        self.sent = self.total;
        // The home then often has half a stanza.
        for part in output.as_bytes().chunks(output.len().div_ceil(3)) {
            self.client.send(part).await?;
        }

        while self.received < self.total || self.acknowledged < self.total {
            match self.client.read(TIMEOUT).await? {
                Received::Node(node) => self.check(&node)?,
                Received::Cut => return Err(io::Error::other("the connection is cut").into()),
                other => bail!(
                    "{other:?} with {} of {} messages received, and {} acknowledged",
                    self.received,
                    self.total,
                    self.acknowledged
                ),
            }
        }
        let answer = format!("<a xmlns='{SM}' h='{}'/>", self.client.management.h);
        self.client.send(answer.as_bytes()).await
    }

    fn check(&mut self, node: &Node) -> Result<()> {
        ensure!(!node.is("error", xml::STREAMS), "{node}");
        if node.name == "message" {
            let (id, kind, next) = (node.attr("id"), node.attr("type"), self.received);
            ensure!(
                kind == Some("chat") && id == Some(&next.to_string()),
                "message {id:?} of type {kind:?} instead of message {next}"
            );
            self.received += 1;
        } else if node.is("a", SM) || node.is("resumed", SM) {
            let h: u32 = node.attr("h").context("no count")?.parse()?;
            let possible = self.acknowledged..=self.sent;
            ensure!(possible.contains(&h), "{node} instead of {possible:?}");
            self.acknowledged = h;
        }
        Ok(())
    }

    async fn resume(&mut self) -> Result<()> {
        let began = Instant::now();
        // The member closes new streams too until it has noticed the crash.
        let (mut client, answer) = loop {
            match self.ask_to_resume().await {
                Ok(answered) => break answered,
                Err(error) if began.elapsed() > TIMEOUT => return Err(error),
                Err(_) => sleep(POLL_INTERVAL).await,
            }
        };
        ensure!(answer.name == "resumed", "{}: {answer}", self.jid());

        client.management = self.client.management.clone();
        self.client = client;
        self.check(&answer)?;
        self.sent = self.acknowledged;
        self.resumptions += 1;
        Ok(())
    }

    async fn ask_to_resume(&self) -> Result<(Client, Node)> {
        let (user, old) = (&self.client.user, &self.client.management);
        let mut client = Client::connect_by(self.transport, &self.member, user).await?;
        client.open().await?;
        if !client.is_secure() {
            client.start_tls().await?;
        }
        client.authenticate(PASSWORD).await?;

        let (id, h) = (xml::escape(&old.id), old.h);
        let resume = format!("<resume xmlns='{SM}' previd='{id}' h='{h}'/>");
        client.send(resume.as_bytes()).await?;
        let answer = client.until(|node| node.ns == SM).await?;
        Ok((client, answer))
    }
}

/// Creates two accounts that have these homes.
async fn add_accounts(cluster: &Cluster, prefix: &str, homes: [usize; 2]) -> Result<Vec<String>> {
    let domain = &cluster.members[HOME].domain;
    let mut users = Vec::new();
    for (side, home) in homes.into_iter().enumerate() {
        let name = |number| format!("{prefix}-{side}-{number}");
        let jids: Vec<String> = (0..200).map(|n| format!("{}@{domain}", name(n))).collect();
        let (id, found) = (cluster.id_of(home).await?, cluster.homes_of(&jids).await?);
        let number = found.iter().position(|found| *found == id);
        users.push(name(number.context("no account has that home")?));
    }
    cluster.members[HOME].add_accounts(&users, PASSWORD).await?;
    Ok(users)
}

/// Logs all pairs in, at members other than [`HOME`]. Also returns the accounts of that member.
async fn log_in(cluster: &Cluster) -> Result<(Vec<Talker>, Vec<String>)> {
    let (mut talkers, mut at_home) = (Vec::new(), Vec::new());
    for transport in [Transport::Starttls, Transport::WebSocket] {
        for (homes, size) in PAIRS {
            let users = add_accounts(cluster, &format!("pair{}", talkers.len()), homes).await?;
            for side in 0..2 {
                let member = cluster.members[1 + side].clone();
                let login = (users[side].as_str(), PASSWORD);
                let mut client = Client::log_in(transport, &member, login, "phone").await?;
                client.send(b"<presence/>").await?;
                client.barrier().await?;
                client.enable_sm(true, true).await?;

                let talker = Talker {
                    partner: format!("{}@{}", users[1 - side], member.domain),
                    client,
                    transport,
                    member,
                    size,
                    total: 0,
                    sent: 0,
                    acknowledged: 0,
                    received: 0,
                    resumptions: 0,
                };
                if homes[side] == HOME {
                    at_home.push(talker.jid());
                }
                talkers.push(talker);
            }
        }
    }
    Ok((talkers, at_home))
}

/// Starts the killed member with a kill point, and waits until it has these accounts again.
async fn bring_back(cluster: &Cluster, trigger: &str, accounts: &[String]) -> Result<()> {
    cluster.members[HOME].kill_at(trigger);
    block_in_place(|| {
        cluster.run(&[HOME])?;
        cluster.await_keeper()?;
        cluster.await_balanced()?;
        cluster.wait_until_fault_tolerant()
    })?;
    let (id, began) = (cluster.id_of(HOME).await?, Instant::now());
    while cluster.homes_of(accounts).await? != vec![id.clone(); accounts.len()] {
        ensure!(began.elapsed() < TIMEOUT, "the accounts do not move back");
        sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

async fn kill(home: &Server, has_point: bool, random: &Seeded) -> Result<()> {
    let began = Instant::now();
    if !has_point {
        sleep(Duration::from_millis(200 + random.below(500))).await;
    }
    while has_point && !home.is_killed()? {
        ensure!(began.elapsed() < TIMEOUT, "the point is not reached");
        sleep(POLL_INTERVAL).await;
    }
    home.kill();
    Ok(())
}

/// Lets a pair talk until it has finished an exchange that began after the kill.
async fn talk(pair: &mut [Talker], is_killed: &AtomicBool) -> Result<()> {
    loop {
        let is_last = is_killed.load(Ordering::Relaxed);
        try_join_all(pair.iter_mut().map(Talker::exchange)).await?;
        if is_last {
            return Ok(());
        }
    }
}

/// Kills the home this many times.
pub async fn run(options: &Options, kills: usize) -> Result<()> {
    let config = members::config(options, "localhost");
    let cluster = block_in_place(|| Cluster::start(options.members.max(3), &config))?;
    block_in_place(|| cluster.wait_until_fault_tolerant())?;
    let (mut talkers, at_home) = log_in(&cluster).await?;
    let random = options.random("following");

    for point in POINTS.into_iter().cycle().take(kills) {
        if !cluster.members[HOME].runs() {
            let trigger = point.map(|point| format!("{point}:{}", 40 + random.below(100)));
            bring_back(&cluster, &trigger.unwrap_or_default(), &at_home).await?;
        }
        let is_killed = AtomicBool::new(false);
        let killing = async {
            kill(&cluster.members[HOME], point.is_some(), &random).await?;
            is_killed.store(true, Ordering::Relaxed);
            anyhow::Ok(())
        };
        let talking = try_join_all(talkers.chunks_mut(2).map(|pair| talk(pair, &is_killed)));
        let moment = point.unwrap_or("a random time");
        tokio::try_join!(killing, talking).with_context(|| format!("killed at {moment}"))?;
    }

    let messages: u32 = talkers.iter().map(|talker| talker.total).sum();
    let resumptions: u32 = talkers.iter().map(|talker| talker.resumptions).sum();
    println!("{kills} kills, {messages} messages, {resumptions} resumptions after large writes");
    let database = cluster.dsn.rsplit('/').next().context("no database")?;
    let rows = block_in_place(|| {
        cluster
            .database
            .sql(database, "SELECT count(*) FROM archive")
    })?;
    let rows: u32 = rows.trim().parse()?;
    ensure!(rows == 2 * messages, "the archives have {rows} messages");
    Ok(())
}
