//! Metrics for administrators: the current values of all members, and the history that charts show.

pub(crate) mod history;
pub mod host_limits;
pub mod recorder;

use std::collections::BTreeMap;

use eider_base::metrics::Values;
use eider_core::peers::{Peers, messages};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

pub use self::history::{ChartHistory, History, SeriesHistory, history};
use crate::operations::Context;
use crate::protocol::Failure;

/// The current metrics of one member.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct MemberValues {
    /// The member's id. A single server has none.
    pub member: Option<String>,
    /// Its values.
    pub values: Vec<MetricValue>,
}

/// One line of `/metrics`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct MetricValue {
    /// The metric's name, for example `eider_sessions`.
    pub name: String,
    /// Its labels.
    pub labels: BTreeMap<String, String>,
    /// Its value.
    pub value: f64,
}

/// The other members' current values, each with its run (the id of its process). `None` means that it did not answer.
pub(crate) async fn ask_members(peers: &Peers) -> Vec<(u64, Option<Values>)> {
    let outcomes = peers.ask_all_by_run(&messages::Scrape {}).await;
    let parse = |(member, text): (Option<String>, String)| Values::parse(member, &text);
    let outcomes = outcomes.into_iter();
    outcomes
        .map(|(run, outcome)| (run, outcome.map(parse)))
        .collect()
}

/// The current values of all members that answer, this one first. The caller is told which members did not answer.
///
/// # Errors
/// If the server is stopped.
pub(crate) async fn cluster_values(context: &Context) -> Result<Vec<Values>, Failure> {
    let live = context.live()?;
    let others = ask_members(&live.accounts.sessions.peers).await;
    let mut all = vec![live.metrics.values()];
    all.extend(context.answers(others).await);
    Ok(all)
}
