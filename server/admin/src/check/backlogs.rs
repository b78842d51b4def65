//! Reports accounts that refuse messages because their offline backlog is full.

use std::collections::BTreeSet;

use super::finding::{Finding, Kind, Severity, Symptom};
use super::run::Server;
use crate::operations::check::FullBacklogs;

const FULL: Kind = Kind {
    id: "offline-backlog-full",
    severity: Severity::Warning,
    symptom: Symptom::Messages,
    what: "the offline backlog of {account} is full",
    effect: "messages to this account are refused until one of its clients connects",
    remedy: "if the account is a bot, set `account` in its hook; otherwise ask its user to log in, or raise the offline limits, such as `limits.offline_archived_messages`",
};

pub const KINDS: &[&Kind] = &[&FULL];

/// Queries this server and the other members, because only an account's home knows of its refusals.
pub(super) async fn check(server: &dyn Server, others: &[String]) -> Vec<Finding> {
    let answers = server.call_members(others, |member| FullBacklogs { member });
    let accounts: BTreeSet<String> = answers.await.into_iter().flatten().collect();
    accounts
        .iter()
        .map(|account| FULL.finding(&[("account", account)]))
        .collect()
}
