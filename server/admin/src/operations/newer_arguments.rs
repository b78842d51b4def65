//! Refuses arguments that an older cluster member would ignore. It would, for example, create a private room as a public one.

use eider_core::peers::FeatureLevel;
use serde_json::Value;

use super::Request;
use crate::commands::Commands;
use crate::protocol::{Failure, FailureKind};

/// Operations that can run on another member, with the arguments that need [`FeatureLevel::V0_2`].
const NEWER_ARGUMENTS: &[(&str, &[&str])] = &[
    ("group-add", &["shown_to", "everybody"]),
    ("group-set", &["rename", "shown_to", "everybody"]),
    (
        "message-send",
        &["id", "attachment", "replace", "retract", "xml"],
    ),
    ("room-create", &["fields", "affiliations", "subscribe"]),
    ("room-set", &["subscribe"]),
    ("roster-set", &["mutual"]),
];

/// Refuses a request that sets one of the newer arguments, unless all members have been upgraded.
pub(crate) fn check(commands: &Commands, request: &Request) -> Result<(), Failure> {
    let name = request.declaration().name;
    let Some((_, newer)) = NEWER_ARGUMENTS.iter().find(|entry| entry.0 == name) else {
        return Ok(());
    };
    if is_upgraded(commands) {
        return Ok(());
    }
    let arguments = request.0.arguments().unwrap_or_default();
    let is_set = |value: &Value| {
        !value.is_null()
            && value.as_bool() != Some(false)
            && !value.as_array().is_some_and(Vec::is_empty)
    };
    let used = newer.iter().copied().find(|key| is_set(&arguments[*key]));
    used.map_or(Ok(()), |key| Err(not_upgraded(key)))
}

pub(super) fn is_upgraded(commands: &Commands) -> bool {
    let live = commands.live.as_ref();
    live.is_none_or(|live| live.accounts.sessions.peers.all_support(FeatureLevel::V0_2))
}

pub(super) fn not_upgraded(argument: &str) -> Failure {
    let what = format!("{argument} can be used once all cluster members have been upgraded");
    Failure::new(FailureKind::Failed, what).hint("eider cluster status")
}
