//! The scenarios, one per file. Each starts and stops its own servers.

pub mod archive_move;
pub mod chat;
pub mod churn;
pub mod cluster;
pub mod crowd;
pub mod day;
pub mod fanout;
pub mod features;
pub mod frozen;
pub mod hibernate;
pub mod idle;
pub mod import;
pub mod library;
pub mod login;
pub mod pubsub;
pub mod reconnect;
pub mod room;
mod setup;
pub mod sizes;
pub mod space;
pub mod talk;
pub mod tenants;
pub mod town;
pub mod webhook;

use anyhow::Result;

use super::options::{RunOptions, Scenario};
use super::report::Report;
use super::server::{Kind, Site};

/// The context of a scenario.
pub struct Run<'a> {
    /// What all servers share.
    pub site: &'a Site,
    pub options: &'a RunOptions,
    pub report: &'a mut Report,
}

/// Measures one scenario on all chosen servers. If a server fails, its rows are omitted and the run
/// continues.
pub async fn measure(run: &mut Run<'_>, scenario: Scenario) -> Result<()> {
    match scenario {
        Scenario::Login => login::measure(run).await,
        Scenario::Chat => chat::measure(run).await,
        Scenario::Idle => idle::measure(run).await,
        Scenario::Room => room::measure(run).await,
        Scenario::Pubsub => pubsub::measure(run).await,
        Scenario::Cluster => cluster::measure(run).await,
        Scenario::Talk => talk::measure(run).await,
        Scenario::Town => Box::pin(town::measure(run)).await,
        Scenario::Crowd => Box::pin(crowd::measure(run)).await,
        Scenario::Churn => Box::pin(churn::measure(run)).await,
        _ if !run.options.kinds().contains(&Kind::Eider) => Ok(()),
        Scenario::Reconnect => reconnect::measure(run).await,
        Scenario::Hibernate => hibernate::measure(run).await,
        Scenario::Tenants => tenants::measure(run).await,
        Scenario::Features => features::measure(run).await,
        Scenario::Library => Box::pin(library::measure(run)).await,
        Scenario::Day => day::measure(run).await,
        Scenario::Frozen => frozen::measure(run).await,
        Scenario::ManySessions => sizes::measure(run, sizes::Subject::Sessions).await,
        Scenario::LargeRoom => sizes::measure(run, sizes::Subject::Occupants).await,
        Scenario::ManyRooms => sizes::measure(run, sizes::Subject::Rooms).await,
        Scenario::Import => import::measure(run).await,
        Scenario::ArchiveMove => archive_move::measure(run).await,
        Scenario::Space => space::measure(run).await,
        Scenario::Webhook => webhook::measure(run).await,
    }
}

/// Reports why a server's row is missing.
fn failed(what: &str, server: &str, error: &anyhow::Error) {
    eprintln!("{what}: {server}: {error:#}");
}
