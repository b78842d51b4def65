//! Reports what Eider leaves to the operator: the next owner of a room, and the accounts of a removed account source.

use super::finding::{Finding, Kind, Severity, Symptom};
use super::run::Server;
use crate::operations::deletions::DecisionList;

const OWNERLESS: Kind = Kind {
    id: "room-ownerless",
    severity: Severity::Warning,
    symptom: Symptom::Messages,
    what: "the room {room} has no owner",
    effect: "only administrators can change its settings or delete it",
    remedy: "run `eider room set {room} --owner ACCOUNT`, or `eider room destroy {room}`",
};

const SOURCE_REMOVED: Kind = Kind {
    id: "source-removed",
    severity: Severity::Warning,
    symptom: Symptom::Authentication,
    what: "{host} has accounts of an account source, but no source",
    effect: "passwords from before the source work again, also for people who have left since",
    remedy: "set the host's `source.kind` again, or list the accounts that should stay in `source.local_accounts`",
};

pub const KINDS: &[&Kind] = &[&OWNERLESS, &SOURCE_REMOVED];

pub(super) async fn check(server: &dyn Server) -> Vec<Finding> {
    // Another check reports a database that does not answer.
    let open = server.call(DecisionList {}).await.unwrap_or_default();
    let mut findings = Vec::new();
    for room in &open.ownerless_rooms {
        findings.push(OWNERLESS.finding(&[("room", room)]));
    }
    for host in &open.hosts_without_source {
        findings.push(SOURCE_REMOVED.finding(&[("host", host)]));
    }
    findings
}
