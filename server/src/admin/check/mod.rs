//! `eider check`: everything that can be wrong before users notice, one file per area. Each kind of finding
//! is declared once; the troubleshooting page is made from the same declarations.

mod alike;
mod browser;
pub mod certificates;
pub mod cluster;
pub mod configuration;
pub mod database;
pub mod dns;
pub mod finding;
mod handshake;
pub mod listeners;
pub mod logins;
pub mod page;
pub mod proofs;
mod rights;
pub mod services;
pub mod system;
pub mod uploads;
pub mod web;

pub use finding::{Finding, Kind, Severity, Symptom};

/// Every kind of finding, area by area.
pub fn kinds() -> Vec<&'static Kind> {
    [
        configuration::KINDS,
        listeners::KINDS,
        certificates::KINDS,
        proofs::KINDS,
        logins::KINDS,
        dns::KINDS,
        services::KINDS,
        web::KINDS,
        uploads::KINDS,
        database::KINDS,
        cluster::KINDS,
        alike::KINDS,
        system::KINDS,
    ]
    .concat()
}
