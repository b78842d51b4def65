//! Snapshots of the state. Background jobs write and read them at a limited rate, so that commits are not starved.

pub mod file;
pub(crate) mod paced;
pub mod publish;
pub(crate) mod receive;
pub mod save;
pub(crate) mod send;
