//! The loss test (`docs/develop/invariants.md`, "Core invariants"): what was acknowledged is archived once, delivered in order,
//! whatever moment the server is killed at.
//!
//! Senders and receivers of every kind talk at a fixed rate while the server is killed at named
//! points ([`Moment::Point`]) or blindly, and started again. Afterwards every receiver collects what is
//! owed, the server stops, and `verdict` compares what senders saw acknowledged with what the
//! database holds and what receivers got.
//!
//! All random choices derive from one seed ([`Options::seed`]). The same seed repeats the same faults, pauses and client
//! behaviour, but not the scheduling of threads and processes.

mod administrator;
mod catch_up;
mod channel;
mod contacts;
mod crowd;
mod cuts;
mod delay;
mod founders;
mod hooks;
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
mod run;
mod scale;
mod sender;
mod table;
mod upgrade;
mod verdict;

pub use run::{BrokenPromise, Options, run};

/// When the server is killed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Moment {
    /// When it reaches this point for a random time.
    Point(&'static str),
    /// At a random time.
    Blind,
    /// Once a second.
    EachSecond,
    /// At a random time, with the power: what was not synced is gone.
    PowerCut,
    /// The server is told to stop and started again: every session resumes.
    Drain,
    /// PostgreSQL is killed, and started again.
    Database,
    /// The standby of PostgreSQL is promoted.
    Promotion,
    /// The keeper is killed.
    Home,
    /// A member that only holds sockets is killed.
    Other,
    /// One of each at once.
    HomeAndOther,
    /// All members are killed at once.
    All,
    /// Each member in turn is told to stop and started again.
    Rolling,
    /// Each member in turn is stopped and replaced by the new version.
    Upgrade,
    /// The home sleeps until others have taken its accounts, and wakes.
    Frozen,
    /// Members join, and as many go, until all are others.
    Scaled,
    /// Something does not get through for a time.
    Cut(cuts::Cut),
    /// Two members cannot reach each other for longer than the cluster needs to react. Both reach the leader.
    Partition {
        /// Whether the keeper is one of the two.
        of_keeper: bool,
    },
    /// No member reaches the database for a few seconds.
    Outage,
    /// Connections are delayed by 300 ms each way.
    Delay(delay::Delayed),
    /// The disk of the home is full for a time.
    FullHome,
    /// The disk of a member that only holds sockets is.
    FullOther,
    /// The other server is killed.
    OtherServer,
    /// Nothing gets there or back for a moment.
    NoWay,
    /// At random one of those that members meet, for so many minutes.
    Mixed,
    /// Each member in turn is killed, for so many minutes.
    InTurn,
}

impl Moment {
    /// Whether it costs no client its session: the server ends as it is told to, or mirrors live.
    fn keeps_sessions(self) -> bool {
        matches!(
            self,
            Moment::Drain | Moment::Rolling | Moment::Upgrade | Moment::Scaled | Moment::InTurn
        )
    }

    /// Its name in the table.
    pub fn name(self) -> &'static str {
        match self {
            Moment::Point(name) => name,
            Moment::Blind => "blind",
            Moment::EachSecond => "each second",
            Moment::PowerCut => "power cut",
            Moment::Drain => "drained",
            Moment::Database => "database killed",
            Moment::Promotion => "standby promoted",
            Moment::Home => "home killed",
            Moment::Other => "other killed",
            Moment::HomeAndOther => "home, other killed",
            Moment::All => "all killed",
            Moment::Rolling => "all restarted in turn",
            Moment::Upgrade => "rolling upgrade",
            Moment::Frozen => "home frozen",
            Moment::Scaled => "grown, all replaced",
            Moment::Cut(cut) => cut.name(),
            Moment::Partition { of_keeper: true } => "partition with keeper",
            Moment::Partition { of_keeper: false } => "partition of others",
            Moment::Outage => "database outage",
            Moment::Delay(delayed) => delayed.name(),
            Moment::FullHome => "home's disk full",
            Moment::FullOther => "other's disk full",
            Moment::OtherServer => "other server killed",
            Moment::NoWay => "network cut",
            Moment::Mixed => "members, minutes",
            Moment::InTurn => "each killed in turn",
        }
    }
}
