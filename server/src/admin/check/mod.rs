//! The checks behind `eider check`, which finds problems before users notice them. There is one file per area.
//!
//! Each kind of finding is declared once, and docs/reference/findings.md is generated from the same declarations.

pub mod acme;
mod browser;
pub mod calls;
pub mod certificates;
pub mod cluster;
pub mod configuration;
pub mod database;
pub mod dns;
mod file_proxy;
pub mod finding;
mod handshake;
mod hooks;
pub mod hosts;
pub mod listeners;
pub mod logins;
pub mod page;
mod permissions;
pub mod push;
pub(crate) mod run;
mod same_config;
pub mod services;
mod sources;
mod spam;
pub mod system;
pub mod uploads;
pub mod web;

pub use finding::{Finding, FindingInfo, Kind, Severity, Symptom};

/// Every kind of finding, area by area.
pub fn kinds() -> Vec<&'static Kind> {
    [
        configuration::KINDS,
        hosts::KINDS,
        listeners::KINDS,
        certificates::KINDS,
        acme::KINDS,
        logins::KINDS,
        sources::KINDS,
        spam::KINDS,
        dns::KINDS,
        services::KINDS,
        web::KINDS,
        uploads::KINDS,
        calls::KINDS,
        file_proxy::KINDS,
        push::KINDS,
        hooks::KINDS,
        database::KINDS,
        cluster::KINDS,
        same_config::KINDS,
        system::KINDS,
    ]
    .concat()
}
