//! The leader alone decides which members are learners and voters, one change at a time. From a member's side:
//! raft-store/DESIGN.md, "The life of a member".
//!
//! `view_builder` collects the leader's observations, `step` computes the next change from them, and `reconciler` applies it.

pub(crate) mod hashes;
mod reconciler;
mod removed;
mod step;
pub(crate) mod stopping;
mod view;
mod view_builder;

pub(crate) use hashes::Hashes;
pub(crate) use reconciler::Reconciler;
pub(crate) use removed::Removed;
pub use view::Rules;
