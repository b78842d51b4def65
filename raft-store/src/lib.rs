//! A small replicated store for what a cluster must agree on: versioned keys, watches, leases,
//! members, and channels between them. It knows nothing of XMPP.
//!
//! `raft-store/DESIGN.md` has the guarantees, the paths of a write and a read, a member's life cycle and a code map.
//!
//! - A *run* is one process of a member. Its *incarnation* is the index of the log entry that registered it.
//! - A *proposal* is one caller's write or batch. The state keeps each run's recent results in a *window* to detect resends.
//! - A key may be *owned* by a run. When that run is declared dead, the key is *orphaned*, and is then deleted.
//! - A member is *barred* if its disk lost acknowledged data. A removed member's id is kept as a *tombstone*.
//! - A snapshot is *published* once it is durable under its final name.

pub mod clock;
mod config;
pub mod discovery;
mod elections;
mod error;
pub mod founding;
#[cfg(test)]
mod fuzz;
mod identity;
mod leadership_transfer;
mod log_throttle;
mod notifier;
#[doc(hidden)]
pub mod observe;
mod peers;
mod poll;
mod proposer;
mod read_barrier;
mod serve;
mod store;
#[cfg(test)]
mod test_cluster;
mod waiters;

// Hidden modules are not a stable API. They are public only for this crate's tests and fuzz targets.
#[doc(hidden)]
pub mod codec;
pub mod disk;
#[doc(hidden)]
pub mod entry;
pub mod ids;
mod leases;
pub mod limits;
mod link;
#[doc(hidden)]
pub mod log;
mod membership;
pub mod offline;
mod raft;
pub mod random;
#[doc(hidden)]
pub mod simulation;
#[doc(hidden)]
pub mod snapshot;
pub mod spawner;
#[doc(hidden)]
pub mod state;
pub mod tasks;
pub mod transport;
pub mod watch;

pub use config::{Parts, Settings};
pub use entry::{Action, Expect, MemberInfo, Write};
pub use error::{Error, Fatal, OpenError, Refusal};
pub use identity::mint;
pub use leadership_transfer::HandOverError;
pub use leases::{Lease, LeaseWatch};
pub use link::{Channel, ChannelError, ChannelReceiver, ChannelSender, Gone, SendError};
pub use membership::Rules as MembershipRules;
pub use peers::{Peer, PeerWatch};
pub use snapshot::save::Saved;
pub use state::{Item, Versioned};
pub use store::{
    BatchOutcome, FatalWatch, Inspection, MemberStatus, Prefix, Resolution, Role, SeenByLeader,
    Status, Store, WriteOutcome, open,
};
