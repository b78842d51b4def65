//! Names the room, account or hook for which work is stuck, or which has refused requests because of an overload.

use std::collections::BTreeMap;

use eider_base::metrics::conditions::WORK_STUCK;
use eider_config::Config;

use super::finding::{Finding, Kind, Severity, Symptom};
use super::run::Server;
use crate::operations::queues::{QueueInfo, QueueList};

/// For how long an overload is reported after its last refusal.
const OVERLOAD_SECONDS: u64 = 900;

const STUCK: Kind = Kind {
    id: "work-stuck",
    severity: Severity::Error,
    symptom: Symptom::Messages,
    what: "work has been waiting for {seconds} seconds in the queue of {queue}",
    effect: "the requests in this queue are neither answered nor refused",
    remedy: "look for other findings, and at the server's CPU use; if the wait keeps growing, restart the server and report a bug",
};

const OVERLOADED: Kind = Kind {
    id: "queue-overloaded",
    severity: Severity::Warning,
    symptom: Symptom::Messages,
    what: "the queue of {queue} refused a request {seconds} seconds ago",
    effect: "while more requests arrive than can be served, some get a temporary error",
    remedy: "if this recurs, make the hook or account source faster, or turn on slow mode in the room",
};

pub const KINDS: &[&Kind] = &[&STUCK, &OVERLOADED];

pub(super) async fn check(server: &dyn Server, config: &Config, others: &[String]) -> Vec<Finding> {
    let threshold = u64::from(config.alerts.threshold(&WORK_STUCK));
    let answers = server.call_members(others, |member| QueueList { member });

    // Several members can report the same room or hook.
    let mut findings = BTreeMap::new();
    for queue in answers.await.into_iter().flatten() {
        let QueueInfo { oldest, refused } = queue;
        let stuck = oldest.filter(|wait| wait.seconds > threshold);
        let refused = refused.filter(|refusal| refusal.seconds < OVERLOAD_SECONDS);
        for (kind, event) in [(&STUCK, stuck), (&OVERLOADED, refused)] {
            let Some(event) = event else { continue };
            let finding = kind.finding(&[("seconds", &event.seconds), ("queue", &event.owner)]);
            findings.insert((kind.id, event.owner), finding);
        }
    }
    findings.into_values().collect()
}
