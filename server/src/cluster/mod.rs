//! Several servers that share one PostgreSQL and serve as one.
//!
//! All accounts are served by one member, their home: it has what a single server has. The others hold sockets, do TLS
//! and logins, and pass the rest on by wires. When the home ends, another member becomes it.

mod end;
mod frame;
mod homes;
mod lease;
mod link;
mod place;
mod relay;
#[cfg(test)]
mod simulation;
mod store;

pub use end::End;
pub use homes::{Home, Homes, Version};
pub use lease::Held;
pub use link::Link;
pub use place::Place;
pub use relay::relay;
pub use store::{Error, Joined, MEMBER, Opened, Record, address, directory, open};
