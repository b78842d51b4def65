//! Several servers that share one PostgreSQL and serve as one.
//!
//! Each account and room is served by one member, the home of its slot. Its clients' sockets may be at any member, which does
//! TLS and logins and passes the rest on by wires. One member is the keeper: it has what the service has once, and the slots that
//! are not spread.

mod copies;
mod end;
mod frame;
mod homes;
mod lease;
mod link;
mod place;
mod relay;
mod shares;
#[cfg(test)]
mod simulation;
mod spread;
mod store;
mod table;

pub use end::End;
pub use homes::{Home, Homes, Version};
pub use lease::Held;
pub use link::Link;
pub use place::Place;
pub use relay::relay;
pub use shares::{Sight, Standing};
pub use spread::{Serving, Spread};
pub use store::{Error, Joined, MEMBER, Opened, Record, address, directory, open};
