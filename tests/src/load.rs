//! The load generator. It runs its own clients, servers and databases, and measures the servers' CPU time and memory.
//!
//! Each row starts a fresh server with its accounts already created, applies load for a warm-up and a measured window, and
//! reads the resource usage of the server's processes. Rivals get the same clients, SCRAM keys, certificate and PostgreSQL.

pub mod app;
pub mod baseline;
pub mod certs;
pub mod client;
pub mod connection;
pub mod fast;
pub mod measure;
pub mod options;
pub mod pacer;
pub mod postgres;
pub mod process;
pub mod receivers;
pub mod report;
pub mod rounds;
pub mod run;
pub mod scanner;
pub mod scenario;
pub mod scram;
pub mod server;
mod shares;
pub mod stats;
pub mod transport;
