//! Checks that the hooks of a running server accept their events.

use eider_config::HookFallback;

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

pub const KINDS: &[&Kind] = &[&FAILING, &REFUSING];

/// Reports each hook whose last call failed.
pub fn check(hooks: &[HookInfo]) -> Vec<Finding> {
    let finding = |hook: &HookInfo| {
        let refuses = !hook.filters.is_empty() && hook.on_failure == Some(HookFallback::Refuse);
        let kind = if refuses { &REFUSING } else { &FAILING };
        let reason = hook.last_error.as_deref().unwrap_or_default();
        kind.found(&[("hook", &hook.name), ("reason", &reason)])
    };
    hooks
        .iter()
        .filter(|hook| hook.failing)
        .map(finding)
        .collect()
}
