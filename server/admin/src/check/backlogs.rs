//! Reports accounts that refuse messages because their offline backlog is full.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::timeout;

use super::finding::{Finding, Kind, Severity, Symptom};
use super::run::Server;
use crate::operations::check::FullBacklogs;

/// Other checks report a member that does not answer.
const MEMBER_TIMEOUT: Duration = Duration::from_secs(10);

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
pub(super) async fn check(server: &dyn Server, others: Vec<String>) -> Vec<Finding> {
    let members = others.into_iter().map(Some).chain([None]);
    let requests =
        members.map(|member| timeout(MEMBER_TIMEOUT, server.call(FullBacklogs { member })));

    let mut accounts = BTreeSet::<String>::new();
    for answer in join_all(requests).await.into_iter().flatten() {
        accounts.extend(answer.unwrap_or_default());
    }
    accounts
        .iter()
        .map(|account| FULL.finding(&[("account", account)]))
        .collect()
}
