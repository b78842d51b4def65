//! Eider, an XMPP server. Public is what `main.rs` and the tests of the workspace use; in all else the compiler finds
//! what nothing needs any more.

pub mod access;
mod account;
pub mod admin;
mod aws;
mod ban_lists;
mod blob;
mod c2s;
pub mod cli;
mod clock;
mod cluster;
mod component;
pub mod config;
mod destination;
mod dns;
mod errors;
pub mod fault;
mod https;
pub mod lifecycle;
pub mod listener;
pub mod metrics;
mod pipeline;
mod pubsub;
mod router;
mod s2s;
mod sealed_ids;
pub mod server;
mod sessions;
pub mod spec;
mod stream;
mod tasks;
mod text;
mod tls;
pub mod trace;
pub mod web;
mod xep;
