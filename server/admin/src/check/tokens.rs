//! Reports API tokens that work although their creator is disabled.

use eider_base::clock;

use super::finding::{Finding, Kind, Severity, Symptom};
use super::run::Server;
use crate::accounts::date;
use crate::operations::tokens::TokenList;

const CREATOR_DISABLED: Kind = Kind {
    id: "token-creator-disabled",
    severity: Severity::Warning,
    symptom: Symptom::Authentication,
    what: "the API token {token} still works, although its creator {account} is disabled",
    effect: "that person may still have access, because tokens from version 0.3 or older are not paused",
    remedy: "give the programs that use it a new token, then run `eider token remove {token}`",
};

pub const KINDS: &[&Kind] = &[&CREATOR_DISABLED];

pub(super) async fn check(server: &dyn Server) -> Vec<Finding> {
    let request = TokenList {
        host: None,
        after: None,
        limit: None,
    };
    let now = date(clock::timestamp());

    let mut findings = Vec::new();
    // Another check reports a database that does not answer.
    for token in server.call(request).await.unwrap_or_default() {
        if let Some(account) = &token.disabled_creator
            && !token.paused
            && token.expires > now
        {
            findings
                .push(CREATOR_DISABLED.finding(&[("token", &token.name), ("account", account)]));
        }
    }
    findings
}
