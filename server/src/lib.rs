//! Eider, an XMPP server.
//!
//! Only the modules that `main.rs` and the workspace's tests use are public, so that the compiler reports dead code in the
//! others.

pub mod access;
mod account;
pub mod admin;
mod aws;
mod ban_lists;
mod byte_stream;
mod c2s;
mod calls;
pub mod cli;
mod clock;
pub mod cluster;
pub mod config;
mod destination;
mod dns;
mod errors;
mod export;
pub mod fault;
mod file_proxy;
mod gateways;
mod hooks;
mod https;
pub mod lifecycle;
pub mod listener;
pub mod metrics;
mod muc;
mod networks;
mod pipeline;
mod programs;
mod pubsub;
mod random;
mod router;
mod s2s;
mod sealed_ids;
pub mod serve;
pub mod server;
mod services;
mod sessions;
mod sources;
pub mod spec;
mod stream;
mod tasks;
mod text;
mod tls;
pub mod trace;
mod uploads;
pub mod web;
mod xep;
