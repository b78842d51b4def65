//! The adapter for openraft, which is not used outside this directory.
//!
//! Its version is pinned, since this directory relies on its internals. To upgrade it, see raft-store/DESIGN.md, "openraft is
//! pinned". Comments refer to its source as `file:line`, relative to `src/` in version 0.9.26.
//!
//! # The core waits for its disk
//!
//! openraft's core is one task. It waits for each append, vote, truncation, purge and commit index that it passes to the log
//! (`core/raft_core.rs:728`), and serves no message, heartbeat or vote meanwhile. Its commands run strictly in order, and one that
//! waits for a condition blocks all later ones (`core/raft_core.rs:1610`, `:1620`). The consequences are:
//!
//! - No reply is sent before the sync that it depends on.
//! - A leader sends an entry only after its own sync, so a commit takes two syncs, one after the other.
//! - `purge` and `save_committed` must not do I/O, and `install_snapshot` only swaps the state.
//!
//! # Hazards and their mitigations
//!
//! - A leader that restarts keeps leading without an election, and may answer a read from before acknowledged writes
//!   (`engine/engine_impl.rs:158`, `engine/handler/leader_handler/mod.rs:119`). `types::from_vote` prevents this by reading the
//!   stored vote as uncommitted.
//! - A leader that can send but not receive keeps its followers forever. `network` stops its appends (it goes mute).
//! - The log is purged before the snapshot that covers it is installed
//!   (`engine/handler/following_handler/mod.rs:325`). `crate::log` defers the deletion.
//! - openraft silently skips installing a snapshot that it already knows about (`update_snapshot` in the same file).
//!   `Machine::reportable_snapshot` hides a received snapshot until it is installed.
//! - The queues to the core, to each stream and to the state machine are unbounded. This crate allows two entries in flight
//!   (`crate::proposer`), one heartbeat (`leadership`) and one append per sender (`inbox`). Appends also wait while apply is far
//!   behind (`backpressure`).
//! - The core panics, in release builds too, on a reply to any request but the latest, on a vote from a non-voter
//!   (`proposer/candidate.rs:91`), and on a missing stream (`core/raft_core.rs:1706`). Each peer is sent one request at a time, a
//!   leadership transfer waits until its target has the newest membership, and the process exits if the core stops.
//! - `PayloadTooLarge` as the answer to a snapshot unwraps a `None` (`replication/mod.rs:301`). `Unreachable` begins a back-off
//!   with a random `select!` (`replication/mod.rs:610`). Neither is ever returned.
//! - It is fatal if a needed snapshot is missing (`replication/mod.rs:746`), or if building a snapshot fails. `compaction`
//!   therefore builds the snapshot and makes it durable (*publishes* it) first, and purges only entries that it covers.
//! - A purge of an index that the log lacks unwraps a `None` (`engine/engine_impl.rs:643`).
//!   `Core::purge_behind_snapshot` asks only for what an applied snapshot covers.
//! - openraft keeps purging while it sends a snapshot, so the peer would need another one at once. `Core::needed` delays those
//!   purges.
//! - A stream that has panicked goes unnoticed (`core/raft_core.rs:1710`): its member would fall behind without any error.
//!   `Peers::count_heartbeat` detects this.
//! - A replication stream outlives its leader's term until this member leads again (`core/raft_core.rs:861`). `log_store` returns
//!   no entries to such a stream.
//! - Responders of entries that a snapshot replaces are never called (`core/raft_core.rs:504`). Results come from apply, and every
//!   call has a deadline.
//! - Holding a borrow of the metrics blocks the core. They are copied immediately, and `Raft::wait` is not used.
//! - The result of a snapshot's build may lower the number of the last finished command (`core/raft_core.rs:1398`). That does no
//!   harm: conditions that wait for a command are checked after each result.
//! - A dropped responder makes its caller wait a second for the core's end
//!   (`raft/raft_inner.rs:35`). No caller of the store waits for one.
//! - Each lost request is logged as an error. A daemon should enable the log target `raft_store`, but not `openraft`.

mod backpressure;
mod budget;
pub(crate) mod compaction;
pub(crate) mod core;
pub(crate) mod inbox;
pub(crate) mod leadership;
mod log_store;
pub(crate) mod machine;
pub(crate) mod members;
mod network;
pub(crate) mod offline;
mod peers;
mod promises;
mod recovered;
mod runtime;
mod snapshot_receiver;
mod snapshot_sender;
#[cfg(test)]
mod suite;
#[cfg(test)]
mod tests;
mod types;

pub(crate) use types::Command;
