//! The loss test's options and main loop, and the faults of a single server.
//!
//! A *fault point* is a named place in the server's code at which it can be made to kill itself. In the help texts, "the home"
//! is a cluster's keeper.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::Parser;
use raft_store::random::{Random as _, Seeded, SystemRandom};
use tokio::time::MissedTickBehavior;

use super::broken_promise::BrokenPromise;
use super::channel::Endpoints;
use super::crowd::{self, Crowd};
use super::database_faults::{kill_database, promote};
use super::hooks::Hooks;
use super::noisy_room;
use super::phones::Phones;
use super::powercut::PowerCut;
use super::remote::{self, Remote};
use super::verdict::Verdict;
use super::{
    Fault, cuts, delay, following, founders, groups, interrupted_moves, members, outside, points,
    rooms, subscribers, table, upgrade,
};
use crate::harness::{NAMED, temporary_directory};
use crate::load::certs;
use crate::load::postgres::Postgres;
use crate::load::scram::KeyCache;
use crate::load::server::{Archive, Engine, HOST, Kind, Plan, Rosters, Server, Site, eider_binary};

/// The most failed resumptions that are reported individually.
const NOT_RESUMED_REPORTED_MAX: usize = 20;

/// `loss --help`.
#[derive(Debug, Parser)]
#[command(
    about = "Injects faults into the server, and counts lost, duplicated and reordered messages"
)]
pub struct Options {
    /// The seed of all random choices; a random one by default. It is printed to standard error, and again on failure.
    #[arg(long, env = "EIDER_LOSS_SEED", default_value_t = SystemRandom.u64(), hide_default_value = true)]
    pub seed: u64,
    /// The storage engine.
    #[arg(long, value_enum, default_value = "sqlite")]
    pub engine: Engine,
    /// Kills at each fault point (needs a build with debug assertions). `--rooms` adds more points.
    #[arg(long, default_value_t = 20)]
    pub hits: u32,
    /// Kills at random times.
    #[arg(long, default_value_t = 20)]
    pub blind: u32,
    /// Run only this: kill the server once a second for this many seconds.
    #[arg(long, value_name = "SECONDS")]
    pub each_second: Option<u32>,
    /// Simulated power cuts (SQLite).
    #[arg(long, default_value_t = 50)]
    pub power_cuts: u32,
    /// Restarts by SIGTERM.
    #[arg(long, default_value_t = 20)]
    pub drains: u32,
    /// Kills of the database (PostgreSQL).
    #[arg(long, default_value_t = 20)]
    pub database_kills: u32,
    /// Promotions of a synchronous standby (PostgreSQL). The old primary is alternately killed and
    /// left running.
    #[arg(long, default_value_t = 0)]
    pub promotions: u32,
    /// Commit without syncing, so that a run with power cuts or database kills must fail. Needs a
    /// build with debug assertions.
    #[arg(long)]
    pub no_sync: bool,
    /// Test a cluster of this many members on one PostgreSQL. `--hits` then applies to the home and
    /// its successors, `--blind` kills the home, another member, both and all that many times each,
    /// and `--drains` counts rolling restarts.
    #[arg(long, default_value_t = 1, default_value_if("upgrade", "true", "3"))]
    pub members: u8,
    /// Run only a rolling upgrade: all members start with the binary that EIDER_OLDER names, and are replaced one at a time.
    /// Implies `--rooms`, and `--members 3` unless that is given.
    #[arg(long, conflicts_with_all = ["scale", "founders", "cuts", "minutes", "in_turn", "remote", "no_archive", "address"])]
    pub upgrade: bool,
    /// How long clients talk at each stage of `--upgrade`: before the first replacement, and after each one.
    #[arg(long, value_name = "SECONDS", default_value_t = 20)]
    pub stage_seconds: u64,
    /// How many times a cluster's home is frozen until other members have taken over its accounts.
    #[arg(long, default_value_t = 3)]
    pub freezes: u32,
    /// Run only this, TIMES times: the cluster grows to three times its size, and then shrinks
    /// until none of its original members is left.
    #[arg(long, value_name = "TIMES")]
    pub scale: Option<u32>,
    /// With `--scale`: this many members join instead, and then as many stop at once, including the leader and the keeper.
    #[arg(long, value_name = "MEMBERS", requires = "scale")]
    pub stop_together: Option<usize>,
    /// How long a new member waits before it takes over slots: `cluster.settle_seconds`.
    #[arg(long, value_name = "SECONDS")]
    pub settle: Option<u32>,
    /// Run only this, TIMES times: start `--members` new members at once, and check that they form
    /// a single cluster.
    #[arg(long, value_name = "TIMES")]
    pub founders: Option<u32>,
    /// How many times a cluster gets each kind of network cut, and a full disk. Needs root.
    #[arg(long, default_value_t = 0)]
    pub cuts: u32,
    /// Partial partitions of a cluster: two members reach the leader, but not each other. Needs root. Implies `--presence`.
    #[arg(long, default_value_t = 0, conflicts_with_all = ["remote", "address"])]
    pub partitions: u32,
    /// Outages of a cluster's database, of 3 to 6 s each. Needs root. Implies `--presence`.
    #[arg(long, default_value_t = 0, conflicts_with_all = ["remote", "address"])]
    pub outages: u32,
    /// Outages of a cluster's database during a stop, a join and a drain, this many of each. Implies `--presence`.
    #[arg(long, default_value_t = 0, conflicts_with_all = ["remote", "address", "hooks"])]
    pub interrupted_moves: u32,
    /// Run only this: kill a home KILLS times in the middle of its writes. Its clients on other members must stay connected.
    #[arg(long, value_name = "KILLS", conflicts_with = "no_archive")]
    pub following: Option<usize>,
    /// Run only this, TIMES times: 300 ms of delay each way between the members, to the database,
    /// and both, each with a kill of one member. Needs root and `--members`. Implies `--presence`.
    #[arg(long, value_name = "TIMES", conflicts_with_all = ["remote", "address", "upgrade", "scale", "cuts", "partitions", "outages"])]
    pub delays: Option<u32>,
    /// Contacts also come and go, and share a room. At the end each must see exactly who is online and in the room.
    #[arg(long, conflicts_with_all = ["remote", "address"])]
    pub presence: bool,
    /// Run only this: random cluster faults for this many minutes.
    #[arg(long, value_name = "MINUTES")]
    pub minutes: Option<u32>,
    /// Run only this: kill each member in turn for this many minutes. Every session must survive.
    #[arg(long, value_name = "MINUTES")]
    pub in_turn: Option<u32>,
    /// Run only this, for this long: small groups moderate, come and go on three members with pause points, and are compared with
    /// a model.
    #[arg(long, value_name = "SECONDS")]
    pub groups: Option<u64>,
    /// The number of groups.
    #[arg(long, default_value_t = 40, value_parser = clap::value_parser!(u32).range(4..))]
    pub group_count: u32,
    /// What happens to the cluster during `--groups`. A kind that is named twice happens twice as often.
    #[arg(
        long,
        value_delimiter = ',',
        default_value = "stop,kill,freeze,join,pin,cancelled-pin,stop,kill"
    )]
    pub disturbances: Vec<groups::Disturbance>,
    /// Report a sender's slowest message if it waited this long for its answer, with the events
    /// during the wait. The default is longer than it takes to detect a frozen member.
    #[arg(long, value_name = "SECONDS", default_value_t = 25)]
    pub long_wait: u64,
    /// Inject only the faults whose name in the result table contains this text.
    #[arg(long, value_name = "TEXT", default_value = "")]
    pub only: String,
    /// Inject all faults on one data directory, with one check at the end and one result row.
    #[arg(long)]
    pub together: bool,
    /// Messages per second, from all senders together.
    #[arg(long, default_value_t = 200)]
    pub rate: u32,
    /// A client sends nothing new while this many of its messages are unanswered. For machines that are too slow for the rate.
    #[arg(long, value_name = "MESSAGES")]
    pub window: Option<usize>,
    /// Adds this many mostly idle clients with stream management, each with its own account.
    #[arg(long, default_value_t = 0)]
    pub waiting: u32,
    /// Adds three receivers that log in with Bind 2 and FAST, and fetch all, half or none of their archive.
    #[arg(long, conflicts_with = "upgrade")]
    pub bind2: bool,
    /// Adds clients that join rooms and send messages there.
    #[arg(long, conflicts_with_all = ["no_archive", "address"], default_value_if("upgrade", "true", "true"))]
    pub rooms: bool,
    /// Adds this many occupants who all write at the same moment, every few seconds. About 80 fill a room's queue.
    #[arg(
        long,
        value_name = "OCCUPANTS",
        default_value_t = 0,
        requires = "rooms",
        conflicts_with = "upgrade"
    )]
    pub burst_writers: u32,
    /// Adds two subscribers (MUC/Sub) to the rooms. They never read an archive, and must still get every message.
    #[arg(long, requires = "rooms", conflicts_with = "upgrade")]
    pub subscribers: bool,
    /// Limits the replay for subscribers. They then reconnect late, and read the archives if they cannot resume.
    #[arg(long, value_name = "MESSAGES", requires = "subscribers")]
    pub replay: Option<u32>,
    /// Adds sleeping phones with push notifications, a second device and a noisy room. A phone that resumes may miss nothing.
    #[arg(long, conflicts_with_all = ["remote", "address", "upgrade", "hooks", "no_archive"])]
    pub phones: bool,
    /// The number of rooms.
    #[arg(long, default_value_t = rooms::ROOMS)]
    pub room_count: u32,
    /// Places most receivers and one sender on a remote server, and uses the outbox's fault points.
    /// `--blind` also sets how many times that server is killed and the link to it is cut.
    #[arg(long, conflicts_with_all = ["rooms", "cuts", "address"])]
    pub remote: bool,
    /// A webhook filters every message and is notified of it. No event may be missing or out of order.
    #[arg(long, conflicts_with_all = ["remote", "address", "upgrade", "cuts", "partitions", "outages", "delays"])]
    pub hooks: bool,
    /// A backend repeats `message-send` with its key until it succeeds. Each message must be stored once. Needs `--members`.
    #[arg(long, requires = "members", conflicts_with_all = ["remote", "address", "upgrade", "no_archive", "scale"])]
    pub backend: bool,
    /// Run only this: move this many old messages per account between archive databases while
    /// processes are killed. Needs `--members`.
    #[arg(long, value_name = "MESSAGES", requires = "members")]
    pub archives: Option<u32>,
    /// Run only this: all members are deleted with their disks, and then a majority. The cluster must recover by itself, with
    /// this `cluster.auto_recover_seconds`, and keep its ACME certificate. Needs `--members`.
    #[arg(long, value_name = "SECONDS", requires = "members", conflicts_with_all = ["upgrade", "archives", "scale"])]
    pub auto_recover: Option<u32>,
    /// Run only this: the members rotate the join secret, and a new one then joins. Needs `--members`.
    #[arg(long, requires = "members", conflicts_with_all = ["upgrade", "archives", "scale", "auto_recover"])]
    pub rotate_secret: bool,
    /// Turns archiving off, so that messages are stored only until they are delivered.
    #[arg(long)]
    pub no_archive: bool,
    /// The Eider binary. By default, the one in the same directory as this binary.
    #[arg(long)]
    pub eider: Option<PathBuf>,
    /// An external deployment to test.
    #[command(flatten)]
    pub service: Option<outside::Service>,
}

impl Options {
    /// The random numbers of one actor or one kind of fault. Each has its own stream, so the order in which tasks run does
    /// not change what they draw.
    pub(super) fn random(&self, name: &str) -> Seeded {
        Seeded::new(self.seed, name)
    }

    /// Whether each member needs a network namespace of its own.
    pub(super) fn needs_network(&self) -> bool {
        self.cuts + self.partitions + self.outages > 0 || self.delays.is_some()
    }

    /// Whether presence and occupant lists are checked at the end.
    pub(super) fn checks_presence(&self) -> bool {
        self.presence || self.has_lasting_faults()
    }

    /// Whether the run has faults under which the service stays up, but may refuse messages.
    pub(super) fn has_lasting_faults(&self) -> bool {
        self.partitions + self.outages + self.interrupted_moves > 0 || self.delays.is_some()
    }

    /// Whether the service may refuse messages at any time. A room does so when a burst has waited too long in its queue.
    pub(super) fn expects_refusals(&self) -> bool {
        self.has_lasting_faults() || self.burst_writers > 0
    }

    /// The faults to inject, each with its count.
    fn faults(&self) -> Vec<(Fault, u32)> {
        if self.members > 1 {
            return self.cluster_faults();
        }
        if let Some(seconds) = self.each_second {
            return vec![(Fault::KillEachSecond, seconds)];
        }
        let sqlite = self.engine == Engine::Sqlite;
        let (power_cuts, database_kills, promotions) = match sqlite {
            true => (self.power_cuts, 0, 0),
            false => (0, self.database_kills, self.promotions),
        };
        self.common_faults()
            .chain([
                (Fault::RandomKill, self.blind),
                (Fault::Drain, self.drains),
                (Fault::PowerCut, power_cuts),
                (Fault::DatabaseKilled, database_kills),
                (Fault::Promotion, promotions),
            ])
            .filter(|(_, times)| *times > 0)
            .collect()
    }

    /// The faults that a single server and a cluster share: fault points, and those of the remote server.
    fn common_faults(&self) -> impl Iterator<Item = (Fault, u32)> {
        let of_rooms = points::OF_ROOMS.into_iter().filter(|_| self.rooms);
        let points: &[&str] = if self.remote {
            &points::OF_OUTBOX
        } else {
            &points::ALL
        };
        let points = points.iter().copied().chain(of_rooms);
        let remote_faults = remote::FAULTS.into_iter().filter(|_| self.remote);
        let point_faults = points.map(|point| (Fault::Point(point), self.hits));
        point_faults.chain(remote_faults.map(|fault| (fault, self.blind)))
    }

    fn cluster_faults(&self) -> Vec<(Fault, u32)> {
        if self.upgrade {
            return vec![(Fault::Upgrade, self.members.into())];
        }
        if self.auto_recover.is_some() {
            return vec![(Fault::MembersDeleted, 2)];
        }
        if self.rotate_secret {
            return vec![(Fault::SecretRotated, 1)];
        }
        if self.archives.is_some() {
            return vec![(Fault::HistoryMoves, 1)];
        }
        if let Some(minutes) = self.minutes {
            return vec![(Fault::Mixed, minutes)];
        }
        if let Some(minutes) = self.in_turn {
            return vec![(Fault::KilledInTurn, minutes)];
        }
        if let Some(times) = self.scale {
            return vec![(Fault::Scaled, times)];
        }
        if let Some(times) = self.delays {
            return delay::ROWS.map(|fault| (fault, times)).into();
        }
        let times = |fault| match fault {
            Fault::Partition { .. } => self.partitions,
            Fault::DatabaseOutage => self.outages,
            Fault::OutageDuring(_) => self.interrupted_moves,
            Fault::RollingRestart => self.drains,
            Fault::KeeperFrozen => self.freezes,
            Fault::Cut(_) | Fault::KeeperDiskFull | Fault::OtherDiskFull => self.cuts,
            _ => self.blind,
        };
        let all = members::FAULTS.into_iter().chain(cuts::FAULTS);
        let all = all.chain(interrupted_moves::FAULTS);
        let all = all.map(|fault| (fault, times(fault)));
        self.common_faults()
            .chain(all)
            .filter(|(_, times)| *times > 0)
            .collect()
    }
}

/// Runs the test and prints the result table. Fails if a guarantee was violated.
///
/// # Errors
/// A [`BrokenPromise`], or a server that does not start. The error names the seed.
pub async fn run(options: Options) -> Result<()> {
    let seed = options.seed;
    // Not on standard output, whose first line callers of `--outside` wait for.
    eprintln!("seed {seed}");
    let outcome = run_seeded(&options).await;
    outcome.with_context(|| {
        format!("the loss test failed; repeat it with --seed {seed} or EIDER_LOSS_SEED={seed}")
    })
}

async fn run_seeded(options: &Options) -> Result<()> {
    if let Some(binary) = &options.eider {
        // Cluster members and the remote server are started by the harness.
        NAMED.get_or_init(|| binary.clone());
    }
    ensure!(
        options.members > 1 || !options.has_lasting_faults(),
        "--partitions, --outages, --interrupted-moves and --delays need a cluster: add --members 3"
    );
    if options.upgrade {
        upgrade::check_preconditions(options)?;
    }
    if let Some(times) = options.founders {
        return founders::run(options.members, times).await;
    }
    if let Some(kills) = options.following {
        return following::run(options, kills).await;
    }
    if let Some(seconds) = options.groups {
        return groups::run(options, Duration::from_secs(seconds)).await;
    }
    if let Some(service) = &options.service {
        return outside::run(options, service).await;
    }
    let directory = temporary_directory()?;
    let outcome = run_in(options, directory.clone()).await;
    let _ = std::fs::remove_dir_all(&directory);
    outcome
}

async fn prepare_site(options: &Options, directory: PathBuf) -> Result<Site> {
    let mut postgres = match options.engine {
        Engine::Sqlite => None,
        Engine::Postgres => Some(Postgres::start(&directory).await?),
    };
    if let Some(postgres) = postgres.as_mut().filter(|_| options.promotions > 0) {
        postgres.expect_standby()?;
    }
    Ok(Site {
        certificate: certs::Certificate::make(&directory, "localhost")?,
        directory,
        postgres,
        eider: eider_binary(options.eider.clone())?,
        other: PathBuf::new(),
        ejabberd_tree: None,
        prosody_tree: None,
        tls: certs::client_config()?,
        keys: Arc::new(KeyCache::default()),
    })
}

async fn run_in(options: &Options, directory: PathBuf) -> Result<()> {
    let mut site = match options.members {
        ..=1 => Some(prepare_site(options, directory).await?),
        _ => None,
    };
    let mut faults = options.faults();
    faults.retain(|(fault, _)| fault.name().contains(&options.only));
    ensure!(
        !faults.is_empty(),
        "these options select no fault, so there is nothing to test"
    );
    println!("{}", table::HEAD);
    let mut broken = BrokenPromise::default();
    let rows: Vec<&[(Fault, u32)]> = match options.together {
        true => vec![&faults],
        false => faults.chunks(1).collect(),
    };
    for row in rows {
        let (injected, verdict) = match &mut site {
            Some(site) => run_row(options, site, row).await?,
            None => members::run_row(options, row).await?,
        };
        let planned: u32 = row.iter().map(|(_, times)| times).sum();
        let name = match row {
            [(fault, _)] => fault.name(),
            _ => "together",
        };
        table::print_row(options, name, injected, &verdict);
        let lost_sessions = match row.iter().all(|(fault, _)| fault.keeps_sessions()) {
            true => &verdict.not_resumed[..],
            false => &[],
        };
        for ((account, resource), away) in lost_sessions.iter().take(NOT_RESUMED_REPORTED_MAX) {
            let away = away.as_millis();
            println!(
                "    account {account}, resource {resource}, could not resume after {away} ms"
            );
        }
        ensure!(
            verdict.acknowledged > 0,
            "{name}: no message was acknowledged, so nothing was tested"
        );
        broken.runs +=
            usize::from(!verdict.holds() || !lost_sessions.is_empty() || injected < planned);
        broken.missing += verdict.missing;
        broken.findings.extend(verdict.findings.first().cloned());
    }
    ensure!(broken.runs == 0, broken);
    Ok(())
}

/// Starts a server, without syncs if the run is meant to demonstrate loss.
async fn start_server(options: &Options, site: &mut Site, plan: &Plan) -> Result<Server> {
    let mut server = Server::start(Kind::Eider, site, plan).await?;
    if options.no_sync {
        server.kill();
        server.environment("EIDER_UNSAFE_NO_SYNC", "yes");
        server.launch().await?;
    }
    Ok(server)
}

/// Injects the faults one after another while clients talk, and then checks the result. Also returns the number of faults.
async fn run_row(
    options: &Options,
    site: &mut Site,
    faults: &[(Fault, u32)],
) -> Result<(u32, Verdict)> {
    let plan = Plan {
        accounts: crowd::accounts(options),
        rosters: Rosters::Empty,
        archive: if options.no_archive {
            Archive::DebtsOnly
        } else {
            Archive::On
        },
        engine: options.engine,
        host: HOST,
    };
    let mut server = start_server(options, site, &plan).await?;
    subscribers::configure(options, &mut server).await?;
    let hooks = Hooks::start(options).await?;
    if let Some(hooks) = &hooks {
        server.configure(&hooks.section).await?;
    }
    let mut components = Vec::new();
    if options.phones {
        components.push(noisy_room::configure(&mut server).await?);
    }
    let clients = server.clients();
    let address = clients.endpoint.address;
    let mut endpoints = Endpoints::new(clients, vec![address]);
    let mut remote = Remote::start(options).await?;
    if let Some(remote) = &mut remote {
        let port = server.federate(&remote.config()).await?;
        endpoints = remote
            .connect(vec![(address.ip(), port).into()], endpoints)
            .await?;
    }
    let phones = Phones::begin(options, &endpoints, components).await?;
    let crowd = Crowd::begin(options, &endpoints).await?;
    let mut injected = 0;
    for (fault, times) in faults.iter().copied() {
        let random = &options.random(fault.name());
        crowd.note_event(&format!("the fault '{}' begins", fault.name()));
        injected += match fault {
            Fault::Drain => drain(&mut server, times, random).await?,
            Fault::PowerCut => cut_power(&mut server, site, &crowd, times, random).await?,
            Fault::DatabaseKilled => kill_database(site, &crowd, times, random).await?,
            Fault::Promotion => promote(site, &crowd, times, random).await?,
            Fault::KillEachSecond => kill_each_second(&mut server, times).await?,
            Fault::Point(point) => points::hit(&mut server, point, times, random).await?,
            Fault::RemoteServerKilled | Fault::RemoteLinkCut => {
                remote
                    .as_ref()
                    .context("no other server")?
                    .inject(fault, times, random)
                    .await?
            }
            _ => kill_at_random_times(&mut server, times, random).await?,
        };
    }
    let phones = Phones::end(phones).await?;
    let mut observations = crowd.end().await?;
    observations.phones = phones;
    if let Some(hooks) = &hooks {
        hooks.wait(&observations).await;
    }
    server.kill();
    let storage = server.storage(site, &plan).await?;
    let verdict = remote::judge(&observations, storage, remote, hooks, None).await?;
    Ok((injected, verdict))
}

/// Kills the server at random times, and restarts it each time.
async fn kill_at_random_times(server: &mut Server, kills: u32, random: &Seeded) -> Result<u32> {
    for kill in 0..kills {
        server.kill();
        server
            .launch()
            .await
            .context("starting again after a kill")?;
        // Every second kill hits just after clients have reconnected and resent their messages.
        let pause = match kill % 2 {
            0 => 300 + random.below(1_200),
            _ => 20 + random.below(180),
        };
        tokio::time::sleep(Duration::from_millis(pause)).await;
    }
    server.kill();
    server.launch().await?;
    Ok(kills)
}

/// Kills the server once a second, whatever it is doing.
async fn kill_each_second(server: &mut Server, seconds: u32) -> Result<u32> {
    let mut second = tokio::time::interval(Duration::from_secs(1));
    second.set_missed_tick_behavior(MissedTickBehavior::Delay);
    second.tick().await;
    for _ in 0..seconds {
        second.tick().await;
        server.kill();
        server.launch().await.context("starting after a kill")?;
    }
    Ok(seconds)
}

/// Simulates power cuts: kills the server, undoes its unsynced writes, and restarts it.
async fn cut_power(
    server: &mut Server,
    site: &Site,
    crowd: &Crowd,
    cuts: u32,
    random: &Seeded,
) -> Result<u32> {
    server.kill();
    let power = PowerCut::new(&site.directory, server.directory())?;
    for (key, value) in power.environment() {
        server.environment(key, &value);
    }
    for cut in 0..cuts {
        server
            .launch()
            .await
            .context("starting again after a power cut")?;
        // A cut that discards all unsynced writes needs acknowledged messages to lose, however slow the machine is.
        // Without syncs, keeping only some of the writes can corrupt the database, and the server would not start.
        let discards_all = cut % 2 == 0 || crowd.expects_loss;
        if discards_all {
            crowd.wait_for_answers().await?;
        }
        tokio::time::sleep(Duration::from_millis(300 + random.below(1_200))).await;
        server.kill();
        power.cut(discards_all, &Seeded::new(random.u64(), "writes"))?;
    }
    server.environment("LD_PRELOAD", "");
    server.launch().await?;
    Ok(cuts)
}

/// Stops the server with SIGTERM and restarts it, `drains` times.
async fn drain(server: &mut Server, drains: u32, random: &Seeded) -> Result<u32> {
    for _ in 0..drains {
        tokio::time::sleep(Duration::from_millis(300 + random.below(1_200))).await;
        server.restart().await?;
    }
    Ok(drains)
}
