//! Snapshots of the state: written and read back by jobs, at a pace that leaves disk and processors
//! to commits.

pub mod file;
pub(crate) mod paced;
pub mod publish;
pub(crate) mod receive;
pub mod save;
pub(crate) mod send;
