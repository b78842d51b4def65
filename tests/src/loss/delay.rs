//! Network delay between members, and between them and the database.
//!
//! Their connections are redirected through proxies, because not every kernel has netem.
//!
//! Each member runs in its own network namespace. Its traffic passes through the namespace of this process, which has the address
//! `DATABASE`. The proxies listen on that address too, and an iptables rule sends the members' connections to them.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{JoinSet, block_in_place};
use tokio::time::{Instant, sleep};

use super::crowd::Crowd;
use super::{Fault, members};
use crate::harness::network::{self, DATABASE};
use crate::harness::{Cluster, copy_delayed};

/// In each direction.
const DELAY: Duration = Duration::from_millis(300);
/// How long clients talk under the delay before a member is killed: more than three leases.
const DURATION: Duration = Duration::from_secs(20);
/// A start needs about eighty round trips to the database, which is close to what the harness normally waits.
const START_TIMEOUT: Duration = Duration::from_secs(180);

/// At this delay a connection runs fewer than two statements a second, and the default pools cannot keep up with the test's
/// logins.
pub const CONFIG: &str = "\n[storage]\nlogin_connections = 24\narchive_connections = 8\n";

/// Which connections are delayed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Delayed {
    /// Those between members.
    Members,
    /// Those to the database.
    Database,
    /// Both kinds.
    Both,
}

/// The rows of `--delays`.
pub const ROWS: [Fault; 3] = [
    Fault::Delay(Delayed::Members),
    Fault::Delay(Delayed::Database),
    Fault::Delay(Delayed::Both),
];

impl Delayed {
    /// Its name in the table.
    pub fn name(self) -> &'static str {
        match self {
            Delayed::Members => "members 300 ms apart",
            Delayed::Database => "database 300 ms away",
            Delayed::Both => "300 ms everywhere",
        }
    }
}

/// The proxies of one cluster. They stop when this is dropped.
#[derive(Default)]
pub struct Proxies {
    delays_members: Arc<AtomicBool>,
    delays_database: Arc<AtomicBool>,
    tasks: JoinSet<()>,
}

impl Proxies {
    /// Starts them without a delay, and restarts all members so that every connection passes through one.
    pub async fn start(cluster: &Cluster) -> Result<Proxies> {
        let mut proxies = Proxies::default();
        let status = cluster.status(0).await?;
        for member in status["members"].as_array().context("no members")? {
            let address = member["address"].as_str().context("no address")?.parse()?;
            let is_on = proxies.delays_members.clone();
            proxies.redirect(address, address, is_on).await?;
        }
        let (port, is_on) = (cluster.database.port, proxies.delays_database.clone());
        let (dialled, target) = ((DATABASE, port), (Ipv4Addr::LOCALHOST, port));
        proxies
            .redirect(dialled.into(), target.into(), is_on)
            .await?;
        block_in_place(|| {
            members::kill_and_restart(cluster, &cluster.running())?;
            cluster.await_balanced()
        })?;
        Ok(proxies)
    }

    /// Starts a proxy that takes the members' connections to `dialled`, and connects each to `target`. The two may be equal: the
    /// chain PREROUTING sees only incoming packets, so the proxy's own connections are not redirected.
    async fn redirect(
        &mut self,
        dialled: SocketAddr,
        target: SocketAddr,
        is_on: Arc<AtomicBool>,
    ) -> Result<()> {
        let listener = TcpListener::bind((DATABASE, 0)).await?;
        let (ip, port, proxy) = (dialled.ip(), dialled.port(), listener.local_addr()?);
        let rule = format!("-p tcp -d {ip} --dport {port} -j DNAT --to {proxy}");
        network::run(&format!("iptables -t nat -A PREROUTING {rule}"), "")?;
        self.tasks.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((from, _)) = listener.accept().await {
                connections.spawn(proxy_connection(from, target, is_on.clone()));
                while connections.try_join_next().is_some() {}
            }
        });
        Ok(())
    }

    fn set(&self, members: bool, database: bool) {
        self.delays_members.store(members, Ordering::Relaxed);
        self.delays_database.store(database, Ordering::Relaxed);
    }

    /// Turns the delay on and off `times` times. While it is on, no member may exit by itself. One member is then killed: the
    /// others must take over, and it must start again. Returns `times`.
    pub async fn delay(
        &self,
        cluster: &Cluster,
        crowd: &Crowd,
        delayed: Delayed,
        times: u32,
    ) -> Result<u32> {
        let exits = || -> u32 { cluster.members.iter().map(|one| one.restart_exits()).sum() };
        for time in 0..times as usize {
            let (before, killed) = (exits(), time % cluster.members.len());
            crowd.note_event(delayed.name());
            self.set(delayed != Delayed::Database, delayed != Delayed::Members);
            sleep(DURATION).await;
            ensure!(
                exits() == before,
                "{}: a member exited: {}",
                delayed.name(),
                exit_reasons(cluster)
            );
            crowd.wait_for_answers().await.context(delayed.name())?;
            crowd.note_event(&format!("member {killed} is killed"));
            block_in_place(|| restart(cluster, killed)).context(delayed.name())?;
            crowd
                .wait_for_answers()
                .await
                .context("after a kill under delay")?;
            let name = delayed.name();
            ensure!(
                exits() == before,
                "{name}: a member exited after a kill: {}",
                exit_reasons(cluster)
            );
            self.set(false, false);
            crowd.note_event("the delay ends");
        }
        Ok(times)
    }
}

/// The log lines in which members say why they exit.
fn exit_reasons(cluster: &Cluster) -> String {
    let logs = cluster
        .members
        .iter()
        .map(|one| std::fs::read_to_string(one.log_file()));
    let logs: String = logs.flatten().collect();
    let lines = logs.lines().filter(|line| line.contains("is exiting"));
    lines.collect::<Vec<_>>().join("\n")
}

fn restart(cluster: &Cluster, number: usize) -> Result<()> {
    let member = &cluster.members[number];
    member.kill();
    cluster.await_keeper()?;
    member.begin()?;
    let began = Instant::now();
    while !member.listens() {
        let is_starting = member.runs() && began.elapsed() < START_TIMEOUT;
        ensure!(is_starting, "no start: {}", member.log_of_run());
        std::thread::sleep(Duration::from_millis(100));
    }
    let ms = began.elapsed().as_millis();
    println!("    member {number} has started again after {ms} ms");
    cluster.await_keeper().map(drop)
}

fn current_delay(is_on: &AtomicBool) -> Duration {
    DELAY * u32::from(is_on.load(Ordering::Relaxed))
}

async fn proxy_connection(from: TcpStream, target: SocketAddr, is_on: Arc<AtomicBool>) {
    // The round trip of the TCP handshake.
    sleep(2 * current_delay(&is_on)).await;
    let Ok(to) = TcpStream::connect(target).await else {
        return;
    };
    let _ = (from.set_nodelay(true), to.set_nodelay(true));
    let (from, to) = (from.into_split(), to.into_split());
    let delay = || current_delay(&is_on);
    tokio::join!(
        copy_delayed(from.0, to.1, delay),
        copy_delayed(to.0, from.1, delay)
    );
}
