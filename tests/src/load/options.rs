//! The command line of the load generator.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Parser, Subcommand, ValueEnum};

use super::scenario::churn::ChurnOptions;
use super::scenario::cluster::ClusterOptions;
use super::scenario::crowd::CrowdOptions;
use super::scenario::day::DayOptions;
use super::scenario::features::FeatureOptions;
use super::scenario::library::LibraryOptions;
use super::scenario::talk::TalkOptions;
use super::scenario::town::TownOptions;
use super::server::{Engine, Kind};

/// Measures Eider, and beside it Debian's prosody and ejabberd, on this machine.
#[derive(Debug, Parser)]
#[command(name = "load")]
pub struct Options {
    /// A helper process, whose CPU time is measured separately.
    #[command(subcommand)]
    pub part: Option<Part>,
    /// The options of a run.
    #[command(flatten)]
    pub run: RunOptions,
}

/// A helper process of a run.
#[derive(Debug, Subcommand)]
pub enum Part {
    /// A bare echo server over TLS.
    #[command(hide = true)]
    Echo {
        /// Port on 127.0.0.1.
        port: u16,
        /// Directory with the run's certificate.
        directory: PathBuf,
        /// Relay within groups of so many clients instead.
        #[arg(long)]
        relay: Option<usize>,
    },
    /// Direct inserts of archive rows into PostgreSQL.
    #[command(hide = true)]
    Insert {
        /// The database.
        url: String,
        /// Messages in one commit.
        batch: u32,
        /// Seconds.
        seconds: u32,
        /// Messages per second; 0: as fast as it goes.
        rate: u32,
    },
    /// The phones of a part of the town.
    #[command(hide = true)]
    District {
        /// Its people and the servers' addresses, as JSON.
        setup: String,
    },
}

/// What is measured.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Scenario {
    /// Logins: rate and CPU of each.
    Login,
    /// Reconnects by FAST with inline resumption, beside SCRAM logins.
    Reconnect,
    /// Chat without archive: closed loop and fixed rate.
    Chat,
    /// Memory of idle connections.
    Idle,
    /// Memory of disconnected sessions whose devices have enabled push.
    Hibernate,
    /// Deliveries in rooms, entering them, the memory of occupants.
    Room,
    /// Notices of a publish-subscribe service, its memory with many subscribers and, as root, what three members carry.
    Pubsub,
    /// Archived chat and a room on three members behind a load balancer, beside a bare TLS relay and bare inserts.
    Cluster,
    /// Conversations as phones have them: CPU per written message and capacity, just after a start and later.
    Talk,
    /// Chats, groups and logins with the client library, beside plain clients: statements and CPU time. Needs Node.js.
    Library,
    /// Many people with contacts, groups and history, who write rarely, while members are added, stopped and killed.
    Town,
    /// The actions of an ordinary day, on a new database and on one with five years of uneven history.
    Day,
    /// Each feature through each interface, at a usual size and at ten times that.
    Features,
    /// The events a second that reach a webhook which takes 100 ms, from 1,000 accounts and rooms.
    Webhook,
    /// Ten times as many clients return as can log in, while PostgreSQL is slow.
    Crowd,
    /// The heap and the tasks while logins, rooms and accounts come and go.
    Churn,
    /// Chat and rooms within many small hosts on three members, with and without `keep_together`.
    Tenants,
    /// A member is frozen: an ordinary one, the Raft leader and the keeper.
    Frozen,
    /// 200,000 sessions on three members, one of which is killed and returns; beside a tenth of that size.
    ManySessions,
    /// A room of 20,000 on three members, whose home is killed; beside a tenth of that size.
    LargeRoom,
    /// A million rooms on three members, one of which is killed; beside a tenth of that size.
    ManyRooms,
    /// Database bytes per plain and OMEMO message on three members, messages per PostgreSQL core, and archive queries.
    Space,
    /// The time and memory of an import, and chat beside it.
    Import,
    /// The rate, memory and disk load of moving history to an archive database, and chat beside it.
    ArchiveMove,
}

/// The options of a run.
#[derive(Debug, Clone, Args)]
pub struct RunOptions {
    /// The scenarios to measure; all by default.
    #[arg(value_enum)]
    pub scenarios: Vec<Scenario>,
    /// Rivals measured in the same run: `apt-get install prosody ejabberd`; their archives need `lua-dbi-postgresql` and
    /// `erlang-p1-pgsql`.
    #[arg(long, value_enum, value_delimiter = ',')]
    pub against: Vec<Kind>,
    /// Run the ejabberd of this Debian tree instead of the installed one. Needs root. `tests/install sid-servers` puts Debian
    /// sid's into `target/tools/move/tree`.
    #[arg(long)]
    pub ejabberd_tree: Option<PathBuf>,
    /// The same for Prosody.
    #[arg(long)]
    pub prosody_tree: Option<PathBuf>,
    /// Leave Eider out.
    #[arg(long)]
    pub without_eider: bool,
    /// Eider's engines in `room`, `pubsub`, `import` and `features`.
    #[arg(long, value_enum, value_delimiter = ',', default_values_t = [Engine::Sqlite, Engine::Postgres])]
    pub engine: Vec<Engine>,
    /// Eider's binary; by default the one beside this program.
    #[arg(long)]
    pub eider: Option<PathBuf>,
    /// Another binary of Eider, measured as a rival is.
    #[arg(long)]
    pub other: Option<PathBuf>,
    /// The number of repetitions. Each row shows the median and the range.
    #[arg(long, default_value_t = 1)]
    pub rounds: u32,
    /// Seconds of each timed window.
    #[arg(long, default_value_t = 10)]
    pub seconds: u32,
    /// Seconds of load before each window.
    #[arg(long, default_value_t = 3)]
    pub warmup: u32,
    /// Pairs that chat.
    #[arg(long, default_value_t = 50)]
    pub pairs: u32,
    /// Messages in flight per pair in the closed loop, and in the room of `cluster`.
    #[arg(long, default_value_t = 1)]
    pub window: u32,
    /// Messages per second in the rows of fixed rate, in all.
    #[arg(long, value_delimiter = ',', default_values_t = [1000])]
    pub rate: Vec<u32>,
    /// Clients that log in at once.
    #[arg(long, default_value_t = 32)]
    pub at_once: u32,
    /// Idle connections.
    #[arg(long, default_value_t = 2000)]
    pub idle_clients: u32,
    /// Seconds of idleness before memory is read.
    #[arg(long, default_value_t = 60)]
    pub idle_seconds: u32,
    /// Hibernating sessions.
    #[arg(long, default_value_t = 2000)]
    pub sessions: u32,
    /// Another size for many-sessions, large-room or many-rooms.
    #[arg(long, value_parser = clap::value_parser!(u32).range(1000..))]
    pub size: Option<u32>,
    /// Seconds after which one size of those scenarios fails.
    #[arg(long, default_value_t = 3_600)]
    pub size_seconds: u32,
    /// Hosts of 50 users in the scenario `tenants`.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=1000))]
    pub tenants: u32,
    /// In `tenants` and `cluster`, clients connect to their home, as with `cluster.redirect`, instead of each member in turn.
    #[arg(long)]
    pub at_home: bool,
    /// Occupants of the large room.
    #[arg(long, default_value_t = 5_000)]
    pub occupants: u32,
    /// Subscribers of a pubsub node. Above 10,000, `pubsub` only measures one item, with one subscriber in a hundred online.
    #[arg(long, default_value_t = 10_000)]
    pub subscribers: u32,
    /// Messages of each kind whose database space is measured.
    #[arg(long, default_value_t = 30_000)]
    pub space_messages: u32,
    /// Messages that are imported.
    #[arg(long, default_value_t = 1_000_000)]
    pub import_messages: u32,
    /// Rows that move to an archive database.
    #[arg(long, default_value_t = 1_000_000)]
    pub moved_rows: u32,
    /// In `cluster` and `talk`, leave out the bare relay and the bare inserts.
    #[arg(long)]
    pub without_baseline: bool,
    /// Print rows as JSON. The table then goes to standard error.
    #[arg(long)]
    pub json: bool,
    /// The options of the scenario `cluster`.
    #[command(flatten)]
    pub cluster: ClusterOptions,
    /// The options of the scenario `day`.
    #[command(flatten)]
    pub day: DayOptions,
    /// The options of the scenario `features`.
    #[command(flatten)]
    pub features: FeatureOptions,
    /// The options of the scenario `talk`.
    #[command(flatten)]
    pub talk: TalkOptions,
    /// The options of the scenario `library`.
    #[command(flatten)]
    pub library: LibraryOptions,
    /// The options of the scenario `town`.
    #[command(flatten)]
    pub town: TownOptions,
    /// The options of the scenario `crowd`.
    #[command(flatten)]
    pub crowd: CrowdOptions,
    /// The options of the scenario `churn`.
    #[command(flatten)]
    pub churn: ChurnOptions,
}

impl RunOptions {
    /// The servers measured, Eider first.
    pub fn kinds(&self) -> Vec<Kind> {
        let eider = (!self.without_eider).then_some(Kind::Eider);
        let other = self.other.is_some().then_some(Kind::Other);
        let rivals = self.against.iter().copied().filter(|k| *k != Kind::Eider);
        eider.into_iter().chain(other).chain(rivals).collect()
    }

    /// The scenarios that the command line names, or else all.
    pub fn chosen(&self) -> Vec<Scenario> {
        if self.scenarios.is_empty() {
            return Scenario::value_variants().to_vec();
        }
        self.scenarios.clone()
    }

    pub fn warm_up_time(&self) -> Duration {
        Duration::from_secs(self.warmup.into())
    }

    /// The length of the warm-up, and that of the measured window.
    pub fn timing(&self) -> (Duration, Duration) {
        (
            self.warm_up_time(),
            Duration::from_secs(self.seconds.into()),
        )
    }
}
