//! The checks behind `eider check`, which finds problems before users notice them. There is one file per area.
//!
//! Each kind of finding is declared once, and docs/reference/findings.md is generated from the same declarations.

pub(crate) mod acme;
mod backlogs;
pub mod backups;
mod browser;
pub(crate) mod calls;
pub(crate) mod certificates;
pub(crate) mod cluster;
pub mod configuration;
pub(crate) mod database;
mod decisions;
mod declared;
mod disk;
pub mod dns;
mod file_proxy;
pub(crate) mod finding;
mod handshake;
mod health;
mod hooks;
pub(crate) mod hosts;
mod join_secret;
pub(crate) mod listeners;
pub(crate) mod logins;
pub mod page;
mod permissions;
pub(crate) mod push;
mod queues;
pub mod run;
mod same_config;
pub(crate) mod services;
mod sources;
mod spam;
mod stores;
pub(crate) mod system;
mod tokens;
pub(crate) mod uploads;
pub(crate) mod web;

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
        backlogs::KINDS,
        queues::KINDS,
        dns::KINDS,
        services::KINDS,
        web::KINDS,
        uploads::KINDS,
        stores::KINDS,
        backups::KINDS,
        decisions::KINDS,
        declared::KINDS,
        calls::KINDS,
        file_proxy::KINDS,
        push::KINDS,
        hooks::KINDS,
        tokens::KINDS,
        database::KINDS,
        health::KINDS,
        cluster::KINDS,
        same_config::KINDS,
        join_secret::KINDS,
        disk::KINDS,
        system::KINDS,
    ]
    .concat()
}
