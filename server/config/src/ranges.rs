//! Checks numbers against the ranges that their options declare.

use std::ops::RangeInclusive;

use serde_json::Value;

use crate::federation::Fault;
use crate::layers::join;
use crate::schema::{Field, Shape};

/// Returns an error message if the number is outside the range.
pub(crate) fn fault(number: u64, range: &RangeInclusive<u64>) -> Option<String> {
    let low = range.start();
    match *range.end() {
        _ if range.contains(&number) => None,
        u64::MAX => Some(format!("must be {low} or more")),
        high => Some(format!("must be between {low} and {high}")),
    }
}

/// The numbers that are out of range in a section and its subsections. `path` is the section's key, and `fields` its schema.
pub(crate) fn faults(path: &str, section: &impl serde::Serialize, fields: &[Field]) -> Vec<Fault> {
    let section = serde_json::to_value(section).unwrap_or_default();
    let mut found = Vec::new();
    check(path, &section, fields, &mut found);
    found
}

fn check(path: &str, section: &Value, fields: &[Field], found: &mut Vec<Fault>) {
    for field in fields {
        if field.rules.is_checked_separately {
            continue;
        }
        let key = join(path, field.name);
        let value = &section[field.name];
        match &field.shape {
            Shape::Table(below) => check(&key, value, below, found),
            Shape::Tables(below) => {
                for (index, entry) in value.as_array().into_iter().flatten().enumerate() {
                    check(&format!("{key}.{index}"), entry, below, found);
                }
            }
            _ => {
                if let Some(number) = value.as_u64()
                    && let Some(range) = &field.rules.range
                    && let Some(what) = fault(number, range)
                {
                    found.push((key, number.into(), what));
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::load::from_text;

    /// The error message for a file, or an empty text if the file is valid.
    fn error(text: &str) -> String {
        let error = from_text("a.toml".as_ref(), text).err();
        error.map(|error| error.to_string()).unwrap_or_default()
    }

    #[test]
    fn ranges_are_checked_in_sections_and_lists() {
        for (text, expected) in [
            ("[shutdown]\ngrace_seconds = 3600", ""),
            (
                "[shutdown]\ngrace_seconds = 3601",
                "a.toml:2: shutdown.grace_seconds = 3601: must be between 1 and 3600",
            ),
            ("[calls]\nbytes_per_second = '8 GiB'", ""),
            (
                "[[listeners.c2s]]\n[[listeners.c2s]]\nport = 1\nmax_connections = 0",
                "a.toml:4: listeners.c2s.1.max_connections = 0: must be 1 or more",
            ),
            (
                "[federation]\nconnect_timeout_seconds = 0",
                "a.toml:2: federation.connect_timeout_seconds = 0: must be between 1 and 600",
            ),
            (
                "[[hooks]]\ntimeout_ms = 0\nname = 'a'\nevents = ['login']\ncommand = ['x']",
                "a.toml:2: hooks.0.timeout_ms = 0: must be between 1 and 60000",
            ),
        ] {
            assert_eq!(error(text), expected, "{text}");
        }
    }

    #[test]
    fn the_cluster_is_checked_only_on_a_member() {
        let single = "[cluster]\nfailure_timeout_seconds = 7\n";
        assert_eq!(error(single), "");
        let member = format!("{single}join_secret = '00112233445566778899aabbccddeeff'");
        assert!(error(&member).contains("failure_timeout_seconds = 7: must be between 2 and 6"));
    }

    #[test]
    fn only_the_settings_of_a_sources_kind_are_checked() {
        let source = |kind: &str| {
            error(&format!(
                "[[hosts]]\nname = 'a'\n[hosts.source]\nkind = '{kind}'\ntimeout_ms = 1\ncommand.processes = 0"
            ))
        };
        let processes = "hosts.0.source.command.processes = 0: must be between 1 and 64";
        assert!(source("command").contains(processes));
        assert!(!source("ldap").contains(processes));
        assert!(source("ldap").contains("hosts.0.source.timeout_ms = 1: must be between 100 and"));
    }
}
