//! Several servers that share one PostgreSQL and serve as one.
//!
//! Each account and room is served by one member, the home of its slot. Its clients' sockets may be at any member, which does
//! TLS and logins and passes the rest on by wires. One member is the keeper: it has what the service has once, and the slots that
//! are not spread.

mod copies;
mod keeper;
mod keeper_record;
mod lease;
mod link;
pub(crate) mod member;
pub(crate) mod peers;
mod placement;
mod rebalancer;
mod relay;
#[cfg(test)]
mod simulation;
mod slot_table;
pub mod slots;
mod store;
mod wire;
mod wire_frame;

pub(crate) use keeper::{Home, KeeperElection, Version};
pub(crate) use keeper_record::KeeperLocation;
pub(crate) use lease::Held;
pub(crate) use link::Link;
pub(crate) use placement::{Sight, Standing};
pub(crate) use rebalancer::{Rebalancer, Serving};
pub(crate) use relay::relay;
pub(crate) use store::{Error, Joined, MEMBER, Opened, Record, address, directory, open};
pub(crate) use wire::WireEnd;
