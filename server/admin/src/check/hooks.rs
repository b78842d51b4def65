//! Checks that the hooks of a running server accept their events, and that its alerts reach somebody.

use eider_config::{Config, HookEventKind, HookFallback};

use super::finding::{Finding, Kind, Severity, Symptom};
use crate::operations::hooks::registry::HookInfo;

const FAILING: Kind = Kind {
    id: "hook-failing",
    severity: Severity::Warning,
    symptom: Symptom::Messages,
    what: "the hook {hook} is failing: {reason}",
    effect: "its events wait, and the oldest are dropped when its backlog is full; its filters allow everything",
    remedy: "fix its target, then run `eider hook test {hook}`",
};

const REFUSING: Kind = Kind {
    id: "hook-refusing",
    severity: Severity::Error,
    symptom: Symptom::Messages,
    what: "the filter {hook} is failing: {reason}",
    effect: "the messages, registrations or room joins that it filters are refused",
    remedy: "fix its target, then run `eider hook test {hook}`",
};

const PAUSED: Kind = Kind {
    id: "hook-paused",
    severity: Severity::Warning,
    symptom: Symptom::Messages,
    what: "the hook {hook} is paused: {reason}",
    effect: "its events wait, and the oldest are dropped when its backlog is full; its filters allow everything",
    remedy: "if you trust its target, run `eider hook adopt {hook}`; otherwise run `eider hook remove {hook}`",
};

const PAUSED_FILTER: Kind = Kind {
    id: "hook-paused-refusing",
    severity: Severity::Error,
    what: "the filter {hook} is paused: {reason}",
    effect: REFUSING.effect,
    ..PAUSED
};

const UNUSABLE_ACCOUNT: Kind = Kind {
    id: "hook-account-unusable",
    severity: Severity::Warning,
    symptom: Symptom::Messages,
    what: "the account of the hook {hook} is unusable: {reason}",
    effect: "the bot gets no messages, or cannot answer them",
    remedy: "correct `account` in the hook, or add or enable that account",
};

const CREATOR_UNKNOWN: Kind = Kind {
    id: "hook-creator-unknown",
    severity: Severity::Note,
    what: "the hook {hook} has no known creator",
    effect: "it is not paused when the administrator who added it loses that right",
    ..PAUSED
};

const NO_ALERT_RECIPIENT: Kind = Kind {
    id: "no-alert-recipient",
    severity: Severity::Note,
    symptom: Symptom::Messages,
    what: "no account or hook receives alerts",
    effect: "a full disk or an expiring certificate goes unnoticed, unless you monitor the metrics",
    remedy: "add your account to `alerts.recipients`, then run `eider reload`",
};

pub const KINDS: &[&Kind] = &[
    &FAILING,
    &REFUSING,
    &PAUSED,
    &PAUSED_FILTER,
    &UNUSABLE_ACCOUNT,
    &CREATOR_UNKNOWN,
    &NO_ALERT_RECIPIENT,
];

/// Reports a server whose alerts reach nobody, unless it only serves `localhost`.
pub fn check_alerts(config: &Config, hooks: &[HookInfo]) -> Option<Finding> {
    let has_hook = hooks
        .iter()
        .any(|hook| hook.hosts.is_empty() && hook.events.contains(&HookEventKind::Alert));
    let has_domain = config.hosts.iter().any(|host| host.name != "localhost");
    (has_domain && !has_hook && config.alerts.recipients.is_empty())
        .then(|| NO_ALERT_RECIPIENT.finding(&[]))
}

/// Reports each hook that is paused, whose last call failed, whose account is unusable, or whose creator is unknown.
pub fn check(hooks: &[HookInfo]) -> Vec<Finding> {
    let finding = |hook: &HookInfo| {
        let refuses = !hook.filters.is_empty() && hook.on_failure == Some(HookFallback::Refuse);
        let kind = match (&hook.paused, refuses) {
            (Some(_), true) => &PAUSED_FILTER,
            (Some(_), false) => &PAUSED,
            (None, true) => &REFUSING,
            (None, false) => &FAILING,
        };
        let reason = hook.paused.as_deref().or(hook.last_error.as_deref());
        let reason = reason.unwrap_or_default();
        kind.finding(&[("hook", &hook.name), ("reason", &reason)])
    };
    let account_finding = |hook: &HookInfo| {
        let reason = hook.account_error.as_deref()?;
        Some(UNUSABLE_ACCOUNT.finding(&[("hook", &hook.name), ("reason", &reason)]))
    };
    let creator_finding = |hook: &HookInfo| {
        let is_unknown = !hook.configured && hook.created_by.is_none();
        is_unknown.then(|| CREATOR_UNKNOWN.finding(&[("hook", &hook.name)]))
    };
    let failing = hooks.iter().filter(|hook| hook.failing).map(finding);
    failing
        .chain(hooks.iter().filter_map(account_finding))
        .chain(hooks.iter().filter_map(creator_finding))
        .collect()
}
