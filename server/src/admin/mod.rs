//! Administration of a server: the control socket and its commands, health checks and the metrics endpoint, logging,
//! configuration reloads, and background maintenance.

pub mod about;
pub mod account_status;
pub mod accounts;
mod acting;
pub mod ad_hoc;
pub mod address;
pub mod alerts;
pub mod api;
pub mod audit;
pub mod calls;
pub mod check;
mod cluster;
pub mod commands;
pub mod console;
pub mod console_links;
pub(crate) mod courier;
pub mod erasure;
pub mod grant;
pub mod groups;
pub mod health;
pub mod hooks;
pub mod hosts;
pub mod http;
pub mod import;
pub mod log;
pub mod maintenance;
pub mod metrics;
mod namespace;
pub mod operations;
pub mod paging;
pub mod protocol;
pub mod reload;
pub mod sessions;
pub mod socket;

pub use self::operations::{
    certificates, components, devices as clients, devices as push, federation, invitations, pubsub,
    reports, rooms, uploads,
};
