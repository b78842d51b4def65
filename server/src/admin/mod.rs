//! Administration of a server: the control socket and its commands, health checks and the metrics endpoint, logging,
//! configuration reloads, and background maintenance.

pub mod about;
pub mod accounts;
mod acting;
pub mod ad_hoc;
pub mod alerts;
pub mod api;
pub mod audit;
pub mod calls;
pub mod certificates;
pub mod check;
pub mod clients;
mod cluster;
pub mod commands;
pub mod components;
pub mod console_links;
pub(crate) mod courier;
pub mod federation;
pub mod grant;
pub mod health;
pub mod hosts;
pub mod http;
pub mod invitations;
pub mod log;
pub mod maintenance;
pub mod metrics;
pub mod operations;
pub mod paging;
pub mod protocol;
pub mod pubsub;
pub mod push;
pub mod reload;
pub mod reports;
pub mod rooms;
pub mod sessions;
pub mod socket;
pub mod uploads;
