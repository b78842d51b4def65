//! Reports the declared accounts, groups, rooms and tokens that are not applied.

use eider_config::Config;

use super::finding::{Finding, Kind, Severity, Symptom};
use super::run::Server;
use crate::declared::members;
use crate::operations::cluster::ClusterShow;
use crate::operations::declared::{ConfigStatus, Conflict};

const CONFLICT: Kind = Kind {
    id: "declared-conflict",
    severity: Severity::Warning,
    symptom: Symptom::Start,
    what: "the declared {entry}: {conflict}",
    effect: "this part of the configuration is not applied",
    remedy: "{cure}",
};

const MEMBERS_DIFFER: Kind = Kind {
    id: "declared-members-differ",
    severity: Severity::Warning,
    symptom: Symptom::Members,
    what: "the declarations or their secrets differ between this member and {member}",
    effect: "no declared account, group, room or token is changed, and a token that was taken out still works",
    remedy: "give all members the same version, file and secrets, and run `eider reload` on each; to stop a token at once, run \
             `eider token remove NAME`",
};

pub const KINDS: &[&Kind] = &[&CONFLICT, &MEMBERS_DIFFER];

pub(super) async fn check(server: &dyn Server, config: &Config) -> Vec<Finding> {
    // Other checks report a server or a database that does not answer.
    if config.cluster.is_on()
        && let Ok(status) = server.call(ClusterShow { seen_here: true }).await
    {
        let mut others = members::differing(&status);
        others.retain(|member| member.about.is_some());
        if !others.is_empty() {
            let ids = Vec::from_iter(others.iter().map(|member| member.member.as_str()));
            return vec![MEMBERS_DIFFER.finding(&[("member", &ids.join(", "))])];
        }
    }
    if !config.has_declarations() {
        return Vec::new();
    }

    let status = server.call(ConfigStatus {}).await.unwrap_or_default();
    let finding = |Conflict { entry, what, cure }: &Conflict| {
        CONFLICT.finding(&[("entry", entry), ("conflict", what), ("cure", cure)])
    };
    status.conflicts.iter().map(finding).collect()
}
