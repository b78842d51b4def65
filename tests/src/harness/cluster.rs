//! A test cluster: members on loopback addresses that share one PostgreSQL.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};

use super::network::{self, Network};
use super::postgres::Postgres;
use super::{Bucket, Kind, Server, free_port};

/// How long members may take to agree on a keeper, on a busy machine.
const AGREEMENT_TIMEOUT: Duration = Duration::from_secs(60);
/// How long the members may take to balance their slots.
const BALANCE_TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Clusters can share a secret, because each has its own ports and database.
pub const JOIN_SECRET: &str = "00112233445566778899aabbccddeeff00112233445566778899aabbccddeeff";

const DATABASE_SETTINGS: [&str; 2] = ["fsync=off", "max_connections=300"];
/// The number of voters that tolerates one failure.
const VOTERS: usize = 3;
const SLOTS: u64 = eider_base::slots::SLOTS as u64;
const DOMAIN_SLOTS: u64 = eider_base::slots::DOMAIN_SLOTS as u64;
/// In a large cluster, chance may leave one of this many members without a slot of remote domains.
const MEMBERS_PER_EMPTY_SHARE: usize = 20;
/// Digits in a member's name.
const MEMBER_DIGITS: usize = 16;

/// What a member's log says about the keeper.
const IS_KEEPER: &str = "this member is the keeper";
const OTHER_IS_KEEPER: &str = "another member is the keeper";
const NO_KEEPER: &str = "no keeper is available";

/// A running cluster. Dropping it kills the members and removes their data.
pub struct Cluster {
    /// Member 0 listens on 127.0.0.1, member 1 on 127.0.0.2 and so on, all on the same ports. With
    /// `network`, each has its own host instead.
    pub members: Vec<Arc<Server>>,
    _supervisor: Supervisor,
    /// The network between the members, if each has its own host.
    pub network: Option<Network>,
    /// The address of the database that they share.
    pub dsn: String,
    /// The PostgreSQL server with that database.
    pub database: Arc<Postgres>,
    /// The port on which members connect to each other.
    pub port: u16,
}

impl Cluster {
    /// Starts the members simultaneously on a new PostgreSQL, and waits until one is the keeper. `extra` overrides the
    /// configuration of each.
    pub fn start(members: u8, extra: &str) -> Result<Self> {
        let database = Postgres::start(&DATABASE_SETTINGS)?;
        Self::start_on(Arc::new(database), members, extra)
    }

    /// Like [`Self::start`], with each member on its own host. The thread must have
    /// [entered](network::enter) a network namespace.
    pub fn start_on_own_hosts(members: u8, extra: &str) -> Result<Self> {
        let settings = [&DATABASE_SETTINGS[..], &["listen_addresses=*"]].concat();
        let database = Arc::new(Postgres::start(&settings)?);
        Self::prepare(database, Some(Network::default()), members, extra)?.begin()
    }

    /// Like [`Self::start`], with a new database on an existing PostgreSQL server.
    pub fn start_on(database: Arc<Postgres>, members: u8, extra: &str) -> Result<Self> {
        Self::plan(database, members, extra)?.begin()
    }

    /// Like [`Self::start`], with uploads stored in a bucket.
    pub fn start_with(bucket: &Bucket, members: u8) -> Result<Self> {
        let database = Arc::new(Postgres::start(&DATABASE_SETTINGS)?);
        let cluster = Self::plan(database, members, &bucket.config())?;
        for member in &cluster.members {
            member.trust(&bucket.trusted);
        }
        cluster.begin()
    }

    fn begin(self) -> Result<Self> {
        self.run(&(0..self.members.len()).collect::<Vec<_>>())?;
        self.await_keeper()?;
        self.await_balanced()?;
        Ok(self)
    }

    /// Prepares the members without starting them. Start them with [`Cluster::run`].
    pub fn plan(database: Arc<Postgres>, members: u8, extra: &str) -> Result<Self> {
        Self::prepare(database, None, members, extra)
    }

    fn prepare(
        database: Arc<Postgres>,
        mut network: Option<Network>,
        members: u8,
        extra: &str,
    ) -> Result<Self> {
        let ports = [free_port()?, free_port()?, free_port()?, free_port()?];
        let port = free_port()?;
        let mut dsn = database.database(&format!("eider_{port}"))?;
        if network.is_some() {
            dsn = dsn.replace("127.0.0.1", &network::DATABASE.to_string());
        }
        let mut uploads = None;
        let prepare = |number: u8| {
            let address = match &network {
                Some(_) => Network::address(number),
                None => Ipv4Addr::new(127, 0, 0, number + 1),
            };
            let mut member = Server::prepare(Kind::Eider, address, ports, extra)?;
            if let Some(network) = &mut network {
                member.nsenter = network.add(&member.directory.join("data"))?;
                member.authority = network.inside(number.into(), &member.authority)?;
            }
            let uploads = uploads.get_or_insert_with(|| member.directory.join("uploads"));
            member.change_config(&format!(
                "[cluster]\njoin_secret = '{JOIN_SECRET}'\naddress = '{address}'\nport = {port}\n\
                 [storage]\nengine = 'postgres'\ndsn = '{dsn}'\n"
            ))?;
            // A cluster with a bucket needs no directory.
            if !extra.contains("[uploads.bucket]") {
                let uploads = uploads.display();
                member.change_config(&format!("[uploads]\ndirectory = '{uploads}'\n"))?;
            }
            // Members take their share at once, and get their vote after one second instead of ten.
            if !extra.contains("settle_seconds") {
                member.change_config("[cluster]\nsettle_seconds = 0\n")?;
            }
            // In mixed-version tests, every second member starts with the older binary. Otherwise this does nothing.
            if number % 2 == 1 {
                member.change_version();
            }
            Ok(Arc::new(member))
        };
        let members = (0..members).map(prepare).collect::<Result<Vec<_>>>()?;
        Ok(Self {
            _supervisor: Supervisor::start(members.clone()),
            members,
            network,
            dsn,
            database,
            port,
        })
    }

    /// The members that run.
    pub fn running(&self) -> Vec<usize> {
        let all = 0..self.members.len();
        all.filter(|member| self.members[*member].runs()).collect()
    }

    /// Starts these members (again) at the same moment, and waits until they accept connections.
    pub fn run(&self, members: &[usize]) -> Result<()> {
        std::thread::scope(|scope| {
            let start = |member: &usize| {
                let member = self.members[*member].clone();
                scope.spawn(move || member.run())
            };
            let starts: Vec<_> = members.iter().map(start).collect();
            let mut ends = starts.into_iter().map(|start| start.join());
            ends.try_for_each(|end| end.expect("starts do not panic"))
        })
    }

    /// Sends SIGTERM to these members at the same moment, and checks that the others keep running and agree on a keeper.
    pub fn stop_together(&self, members: &[usize]) -> Result<()> {
        let exits = || {
            self.members
                .iter()
                .map(|member| member.restart_exits())
                .sum::<u32>()
        };
        let exits_before = exits();
        std::thread::scope(|scope| {
            let stop = |&member: &usize| scope.spawn(move || self.members[member].terminate());
            for stopping in members.iter().map(stop).collect::<Vec<_>>() {
                let code = stopping.join().expect("stopping a member does not panic")?;
                ensure!(code == Some(0), "a member exited with {code:?}");
            }
            Ok(())
        })?;
        self.await_keeper()?;
        ensure!(exits() == exits_before, "a remaining member has exited");
        Ok(())
    }

    /// The members that say that they are the keeper.
    pub fn keepers(&self) -> Vec<usize> {
        let all = 0..self.members.len();
        all.filter(|member| keeper_view(&self.members[*member]) == Some(IS_KEEPER))
            .collect()
    }

    /// Waits until all running members agree on the keeper, and returns its index.
    pub fn await_keeper(&self) -> Result<usize> {
        let began = Instant::now();
        loop {
            let views: Vec<_> = self
                .members
                .iter()
                .map(|member| keeper_view(member))
                .collect();
            let mut keepers = (0..views.len()).filter(|member| views[*member] == Some(IS_KEEPER));
            let settled = views.iter().flatten().all(|view| *view != NO_KEEPER);
            if let (Some(keeper), None, true) = (keepers.next(), keepers.next(), settled) {
                return Ok(keeper);
            }
            ensure!(
                began.elapsed() < AGREEMENT_TIMEOUT,
                "the members do not agree on a keeper: {views:?}"
            );
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Waits until the slots are balanced, if they are spread at all. Returns each running member's slot count.
    pub fn await_balanced(&self) -> Result<Vec<u64>> {
        let waiting = async {
            let (began, mut last) = (Instant::now(), None);
            loop {
                let shares = self.balanced_slot_counts().await.ok().flatten();
                // Two equal readings mean that no slot is still moving.
                if let Some(shares) = shares.clone().filter(|_| shares == last) {
                    return Ok(shares);
                }
                ensure!(
                    began.elapsed() < BALANCE_TIMEOUT,
                    "slots are not spread: {shares:?}"
                );
                // Each query starts a process, which takes CPU time from the members that are moving slots.
                let pause = if shares.is_some() {
                    10 * POLL_INTERVAL
                } else {
                    25 * POLL_INTERVAL
                };
                last = shares;
                tokio::time::sleep(pause).await;
            }
        };
        let runtime = || {
            tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()
        };
        let waited =
            std::thread::scope(|scope| scope.spawn(|| runtime()?.block_on(waiting)).join());
        waited.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }

    /// The slot counts of the running members, or `None` while they are still being balanced.
    async fn balanced_slot_counts(&self) -> Result<Option<Vec<u64>>> {
        let running = self.running();
        let status = self
            .status(*running.first().context("no member is running")?)
            .await?;
        let members = status["members"].as_array().context("no members")?.iter();
        let up: Vec<_> = members.filter(|member| member["up"] == true).collect();
        let shares = up
            .iter()
            .map(|member| member["slots"].as_u64().unwrap_or(0));
        let shares: Vec<u64> = shares.collect();
        // With `cluster.spread` off on a member, there is no balance to wait for. The status reports that option as `spreads`.
        let does_not_spread = |member: &&serde_json::Value| {
            member["configuration"].is_object() && member["part"]["spreads"] != true
        };
        // The slots of remote domains move last, and are too few to be spread as evenly.
        let domains = up.iter().map(|member| member["domain_slots"].as_u64());
        let without_domains = domains.clone().filter(|share| *share <= Some(0)).count();
        let has_domains = without_domains <= running.len() / MEMBERS_PER_EMPTY_SHARE
            && domains.flatten().sum::<u64>() == DOMAIN_SLOTS;
        let even = SLOTS / running.len() as u64;
        let is_even = shares.len() == running.len()
            && has_domains
            && shares.iter().sum::<u64>() == SLOTS
            && shares
                .iter()
                .all(|share| share.abs_diff(even) <= share_tolerance(even));
        Ok((is_even || up.iter().any(does_not_spread)).then_some(shares))
    }

    /// The ids of the members that are the homes of these accounts, rooms or other servers.
    pub async fn homes_of(&self, names: &[String]) -> Result<Vec<String>> {
        let asked = ["--json", "cluster", "home"].map(str::to_owned);
        let member = &self.members[*self.running().first().context("no member is running")?];
        let output = member.command(&[&asked, names].concat(), "").await?;
        let homes: Vec<serde_json::Value> = serde_json::from_str(&output)?;
        let id = |home: &serde_json::Value| home["member"].as_str().unwrap_or_default().to_owned();
        Ok(homes.iter().map(id).collect())
    }

    /// Waits until the cluster tolerates the failure of any member. A new member has no vote yet, and declaring a member dead
    /// needs a majority of the votes.
    pub fn wait_until_fault_tolerant(&self) -> Result<()> {
        let began = Instant::now();
        while self.voters() < self.running().len().min(VOTERS) {
            ensure!(
                began.elapsed() < AGREEMENT_TIMEOUT,
                "only {} members are voters",
                self.voters()
            );
            std::thread::sleep(5 * POLL_INTERVAL);
        }
        Ok(())
    }

    /// The number of voters, according to the latest membership change in any member's log.
    fn voters(&self) -> usize {
        let files = self.members.iter().map(|member| member.log_file());
        let logs: Vec<String> = files
            .map(|file| String::from_utf8_lossy(&std::fs::read(file).unwrap_or_default()).into())
            .collect();
        let lines = logs.iter().flat_map(|log| log.lines());
        // Such a line begins with its time, and has `change to the voters ID ID ID`. The IDs are counted by their digits.
        let changes = lines.filter_map(|line| {
            let (time, _) = line.split_once(' ')?;
            let (_, voters) = line
                .split_once("the membership has changed step=")?
                .1
                .split_once("the voters")?;
            Some((
                time,
                voters.matches(char::is_alphanumeric).count() / MEMBER_DIGITS,
            ))
        });
        changes.max().map_or(1, |(_, voters)| voters)
    }

    /// The cluster status that a member reports, as JSON.
    pub async fn status(&self, member: usize) -> Result<serde_json::Value> {
        let status = ["--json", "cluster", "status"].map(str::to_owned);
        let output = self.members[member].command(&status, "").await?;
        Ok(serde_json::from_str(&output)?)
    }

    /// The ID of a member.
    pub async fn id_of(&self, member: usize) -> Result<String> {
        let status = self.status(member).await?;
        Ok(status["member"].as_str().context("no id")?.to_owned())
    }

    /// A running member other than `index`.
    pub fn other_than(&self, index: usize) -> usize {
        let all = self.members.len();
        let mut others = (index + 1..index + all).map(|member| member % all);
        let running = others.find(|member| self.members[*member].runs());
        running.expect("another one runs")
    }
}

/// How far a member's share of the slots may differ from an even one: by 15 %, or by 4.5 standard deviations if that is more.
/// Slots are placed by a hash, so the standard deviation is about the square root of the share.
fn share_tolerance(even: u64) -> u64 {
    (even * 15 / 100).max(even.isqrt() * 9 / 2)
}

/// The member's view of the keeper, from its log; `None` if it is not running.
fn keeper_view(member: &Server) -> Option<&'static str> {
    if !member.runs() {
        return None;
    }
    let log = member.log_of_run();
    let last_occurrence = |text: &'static str| log.rfind(text).map(|at| (at, text));
    let last = [IS_KEEPER, OTHER_IS_KEEPER, NO_KEEPER]
        .into_iter()
        .filter_map(last_occurrence)
        .max();
    Some(last.map_or(NO_KEEPER, |(_, text)| text))
}

/// Restarts members that exit to request a restart.
struct Supervisor {
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<Result<()>>>,
}

impl Supervisor {
    fn start(members: Vec<Arc<Server>>) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let stopped = stop.clone();
        let supervise = move || {
            while !stopped.load(Ordering::Relaxed) {
                for member in &members {
                    member.supervise().context("starting a member again")?;
                }
                std::thread::sleep(POLL_INTERVAL);
            }
            Ok(())
        };
        Self {
            stop,
            thread: Some(std::thread::spawn(supervise)),
        }
    }
}

impl Drop for Supervisor {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        if let Some(Ok(Err(error))) = self.thread.take().map(JoinHandle::join) {
            eprintln!("{error:#}");
        }
    }
}
