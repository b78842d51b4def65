//! The loss test (`docs/develop/invariants.md`, "Core invariants"): every acknowledged message is
//! archived once and delivered in order, no matter when the server is killed.
//!
//! Clients exchange messages at a fixed rate while the server is killed, at named points
//! ([`Fault::Point`]) or at random times, and restarted. Afterwards every receiver collects its
//! outstanding messages, the server stops, and `verdict` compares the acknowledged messages with
//! those that were stored and received.
//!
//! All random choices derive from one seed ([`Options::seed`]). The same seed repeats the same faults, pauses and client
//! behaviour, but not the scheduling of threads and processes.
//!
//! The options and the result table call a cluster's keeper "the home", and any other member "other".

mod administrator;
mod backend;
mod broken_promise;
mod catch_up;
mod channel;
mod contacts;
mod crowd;
mod cuts;
mod database_faults;
mod delay;
mod deletion;
mod following;
mod founders;
mod groups;
mod history;
mod hooks;
mod interrupted_moves;
mod members;
mod nodes;
mod noisy_room;
mod occupant;
mod outbox;
mod outside;
mod owner;
mod phones;
mod points;
mod powercut;
mod receiver;
mod record;
mod remote;
mod rooms;
mod rotation;
mod run;
mod scale;
mod sender;
mod sleepers;
mod subscribers;
mod table;
mod upgrade;
mod verdict;

pub use broken_promise::BrokenPromise;
pub use run::{Options, run};

/// The kind of fault that is injected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Fault {
    /// The server is killed after reaching this fault point a random number of times.
    Point(&'static str),
    /// The server is killed at a random time.
    RandomKill,
    /// The server is killed once a second.
    KillEachSecond,
    /// A power cut at a random time, which loses unsynced writes.
    PowerCut,
    /// The server is restarted gracefully. Every session must resume.
    Drain,
    /// PostgreSQL is killed, and started again.
    DatabaseKilled,
    /// The standby of PostgreSQL is promoted.
    Promotion,
    /// The keeper is killed.
    KeeperKilled,
    /// A member other than the keeper is killed.
    OtherKilled,
    /// The keeper and another member are killed at once.
    KeeperAndOtherKilled,
    /// All members are killed at once.
    AllKilled,
    /// A rolling restart: each member in turn is restarted gracefully.
    RollingRestart,
    /// Each member in turn is stopped and replaced by the new version.
    Upgrade,
    /// The keeper is suspended until others have taken over its accounts, and then resumed.
    KeeperFrozen,
    /// Members join and leave until all have been replaced.
    Scaled,
    /// Some network links are cut for a time.
    Cut(cuts::Cut),
    /// Two members cannot reach each other for longer than the cluster needs to react. Both reach the leader.
    Partition {
        /// Whether the keeper is one of the two.
        of_keeper: bool,
    },
    /// No member reaches the database for a few seconds.
    DatabaseOutage,
    /// The same, while a member stops or joins.
    OutageDuring(interrupted_moves::Change),
    /// Connections are delayed by 300 ms each way.
    Delay(delay::Delayed),
    /// The disk of the keeper is full for a time.
    KeeperDiskFull,
    /// The disk of a member other than the keeper is full for a time.
    OtherDiskFull,
    /// The remote server is killed.
    RemoteServerKilled,
    /// The link to the remote server is cut briefly.
    RemoteLinkCut,
    /// Random cluster faults, for a number of minutes.
    Mixed,
    /// Each member in turn is killed, for a number of minutes.
    KilledInTurn,
    /// Members and archive databases are killed while old messages move to those databases.
    HistoryMoves,
    /// All members are deleted with their disks, and then a majority.
    MembersDeleted,
    /// The join secret is rotated, and a new member then joins.
    SecretRotated,
}

impl Fault {
    /// Whether all sessions must survive the fault, because the shutdown is graceful or another member has copies.
    fn keeps_sessions(self) -> bool {
        matches!(
            self,
            Fault::Drain
                | Fault::RollingRestart
                | Fault::Upgrade
                | Fault::Scaled
                | Fault::SecretRotated
                | Fault::KilledInTurn
                | Fault::OutageDuring(_)
        )
    }

    /// The fault's name in the result table.
    pub fn name(self) -> &'static str {
        match self {
            Fault::Point(name) => name,
            Fault::RandomKill => "blind",
            Fault::KillEachSecond => "each second",
            Fault::PowerCut => "power cut",
            Fault::Drain => "drained",
            Fault::DatabaseKilled => "database killed",
            Fault::Promotion => "standby promoted",
            Fault::KeeperKilled => "home killed",
            Fault::OtherKilled => "other killed",
            Fault::KeeperAndOtherKilled => "home, other killed",
            Fault::AllKilled => "all killed",
            Fault::RollingRestart => "all restarted in turn",
            Fault::Upgrade => "rolling upgrade",
            Fault::KeeperFrozen => "home frozen",
            Fault::Scaled => "grown, all replaced",
            Fault::Cut(cut) => cut.name(),
            Fault::Partition { of_keeper: true } => "partition with keeper",
            Fault::Partition { of_keeper: false } => "partition of others",
            Fault::DatabaseOutage => "database outage",
            Fault::OutageDuring(change) => change.name(),
            Fault::Delay(delayed) => delayed.name(),
            Fault::KeeperDiskFull => "home's disk full",
            Fault::OtherDiskFull => "other's disk full",
            Fault::RemoteServerKilled => "other server killed",
            Fault::RemoteLinkCut => "network cut",
            Fault::Mixed => "members, minutes",
            Fault::KilledInTurn => "each killed in turn",
            Fault::MembersDeleted => "members deleted",
            Fault::HistoryMoves => "history moves",
            Fault::SecretRotated => "secret rotated",
        }
    }
}
