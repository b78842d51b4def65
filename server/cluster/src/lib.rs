//! Clustering: several Eider servers, the members, share one PostgreSQL database and act as one server.
//!
//! Each account, room and remote domain is served by exactly one member, its home. A client can connect to any member, which
//! handles TLS and login and then forwards the stream to the home. `docs/reference/glossary.md` defines the terms.
//!
//! The layers, from the bottom up:
//!
//! 1. **Slots** (`eider_base::slots`). Names are hashed into slots, each with one home. Only whole slots move between members.
//! 2. **Raft store and lease** (`store.rs`, `clone_detection.rs`, `lease.rs`). Members agree on membership and on a few small
//!    records in the Raft store. A run may serve only while it holds its lease there. `recovery.rs` replaces a cluster that
//!    has lost its majority.
//! 3. **Keeper election** (`keeper.rs`, `keeper_record.rs`). One run, the keeper, runs what a cluster has only once, and has all
//!    slots that are not spread. This layer also detects failed runs and fences them in the database.
//! 4. **Placement and rebalancer** (`slot_table.rs`, `placement.rs`, `rebalancer.rs`). The slot table records the home of each
//!    slot, placement computes where each slot should be, and the rebalancer moves slots and takes over those of failed runs.
//! 5. **Wires and links** (`wire.rs`, `wire_frame.rs`, `link.rs`, `relay.rs`). A link connects two runs and carries many wires. A
//!    wire is one byte stream with flow control, for example a forwarded client stream.
//! 6. **Peers** (`eider_core::peers`). Typed, ordered messages between homes, sent over wires. The server uses this layer to
//!    find out whether a name is served locally, and to send work to its home if it is not.
//! 7. **Member** (`eider::member`). Connects these layers to the rest of the server: startup, forwarded streams, the
//!    handlers of peer messages, and the `eider cluster` commands.
//!
//! In `docs/internals`, `cluster.md` describes normal operation, `moves.md` slot moves, and `failover.md` failures.

mod clone_detection;
mod keeper;
mod keeper_record;
mod lease;
mod link;
mod placement;
mod rebalancer;
pub mod recovery;
mod relay;
#[cfg(test)]
mod simulation;
mod slot_table;
mod store;
mod trail;
mod wire;
mod wire_frame;

pub use keeper::{KeeperDuties, KeeperElection, Version};
pub use keeper_record::KeeperLocation;
pub use lease::LeaseCheck;
pub use link::Link;
pub use placement::{ClusterSnapshot, SlotReadiness};
pub use rebalancer::{ClosedSlots, Destination, Moves, Rebalancer, Serving, SlotWork};
pub use relay::{RelayEnd, relay, relay_client};
pub use store::{
    Error, Joined, LocalStateProbe, MEMBER, Opened, Record, address, directory, open, set_aside,
};
pub use wire::WireEnd;
