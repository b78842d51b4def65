//! Reports what the running server knows about its own health, so that `eider check` agrees with the alerts and the console.

use eider_maintenance::health::Cause;

use super::database::UNREACHABLE;
use super::{Finding, Kind, Severity, Symptom};
use crate::monitoring::alerts::Alert;
use crate::protocol::Status;

const LOCKED: Kind = Kind {
    id: "database-locked",
    severity: Severity::Error,
    symptom: Symptom::Messages,
    what: "a lock blocks the server: {reason}",
    effect: "messages wait or bounce with resource-constraint, and logins can fail",
    remedy: "let that process finish, or end it with `select pg_terminate_backend(PROCESS)`",
};

const STANDBY_MISSING: Kind = Kind {
    id: "standby-missing",
    severity: Severity::Error,
    symptom: Symptom::Messages,
    what: "the database is running, but its commits wait for a synchronous standby",
    effect: "messages wait or bounce with resource-constraint, and logins can fail",
    remedy: "start the standby; to go on without one, empty `synchronous_standby_names` on the primary",
};

const OVERLOADED: Kind = Kind {
    id: "database-overloaded",
    severity: Severity::Warning,
    symptom: Symptom::Authentication,
    what: "the database is running, but all connections of a pool are busy",
    effect: "logins wait, or are refused with a temporary error",
    remedy: "run `eider limit list`; if the database has CPU to spare, raise storage.login_connections or \
             storage.archive_connections, and otherwise enlarge the database; if no pool is full, give Eider more CPU",
};

const RECOVERY_BLOCKED: Kind = Kind {
    id: "cluster-recovery-blocked",
    severity: Severity::Warning,
    symptom: Symptom::Members,
    what: "automatic recovery could not work now: {reason}",
    effect: "if most members are lost, the cluster stays down until you run `eider cluster recover`",
    remedy: "start each host in storage.dsn or remove it there, and check the members' versions with `eider cluster status`",
};

const ALERT: Kind = Kind {
    id: "alert-active",
    severity: Severity::Warning,
    symptom: Symptom::Messages,
    what: "the alert {name} has been active since {since}",
    effect: "{summary}",
    remedy: "see `eider alert list`. {remedy}",
};

pub const KINDS: &[&Kind] = &[
    &LOCKED,
    &STANDBY_MISSING,
    &OVERLOADED,
    &RECOVERY_BLOCKED,
    &ALERT,
];

/// Adds the server's own diagnosis to the findings of the other checks.
pub fn add(findings: &mut Vec<Finding>, status: &Status, alerts: &[Alert]) {
    if let Some(cause) = status.database_problem {
        let kind = match cause {
            Cause::DatabaseDown => &UNREACHABLE,
            Cause::DatabaseLocked => &LOCKED,
            Cause::StandbyMissing => &STANDBY_MISSING,
            Cause::DatabaseOverloaded => &OVERLOADED,
        };
        // The other checks have seen only that their queries failed.
        findings.retain(|one| one.id != UNREACHABLE.id);
        findings
            .push(kind.finding(&[("reason", &status.reason.as_deref().unwrap_or("see the log"))]));
    }
    if let Some(reason) = &status.recovery_problem {
        findings.push(RECOVERY_BLOCKED.finding(&[("reason", reason)]));
    }

    for alert in alerts {
        if !findings.iter().any(|one| one.id == alert.name) {
            findings.push(ALERT.finding(&[
                ("name", &alert.name),
                ("since", &alert.since),
                ("summary", &alert.summary.trim_end_matches('.')),
                ("remedy", &alert.remedy),
            ]));
        }
    }
}
