//! Eider, an XMPP server. This crate builds the server from the other crates, and runs it alone or as a cluster member.

mod member;
pub mod serve;
pub mod server;
#[cfg(test)]
mod tests;
