//! Shared by the changes that the server makes by itself: the pace at which it may delete, and their entries in the audit log.

use std::collections::BTreeMap;

use eider_base::{clock, random};
use eider_config::Config;
use eider_storage::{AuditEntry, Storage, Timestamp};
use serde_json::Value;
use tokio::sync::watch;

/// The rules that delete by age or by number, named after their options. This one applies [per host](retention_of).
pub const RETENTION_DAYS: &str = "archive.retention_days";
pub const QUOTA_MESSAGES: &str = "archive.quota_messages";
pub const AUDIT_DAYS: &str = "admin.audit_days";
pub const AUDIT_ENTRIES: &str = "admin.audit_entries";
pub const CLIENT_DAYS: &str = "login.client_days";
pub const PENDING_DAYS: &str = "registration.pending_days";
pub const RECORD_DAYS: &str = "file_proxy.record_days";

pub const DAY_SECONDS: u64 = 24 * 60 * 60;

/// The name of the rule for a host's retention.
pub fn retention_of(host: &str) -> String {
    format!("{RETENTION_DAYS} of {host}")
}

/// The time and the limits by which the server deletes. They follow the clock and the configuration, but a large deletion waits;
/// see `maintenance/src/pace.rs`. The default deletes nothing.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Pace {
    /// `None` while the clock is not trusted.
    pub now: Option<Timestamp>,
    /// The rules that are in force, with their days or numbers.
    pub limits: BTreeMap<String, u32>,
    /// When an operator last confirmed the clock and the configuration.
    pub confirmed_at: Option<Timestamp>,
}

pub type PaceWatch = watch::Receiver<Pace>;

impl Pace {
    /// The pace if no large deletion waited.
    pub fn configured(config: &Config, now: Option<Timestamp>) -> Pace {
        let of_server = [
            (QUOTA_MESSAGES, config.archive.quota_messages),
            (AUDIT_DAYS, config.admin.audit_days),
            (AUDIT_ENTRIES, config.admin.audit_entries),
            (CLIENT_DAYS, config.login.client_days),
            (PENDING_DAYS, config.registration.pending_days),
            (RECORD_DAYS, config.file_proxy.record_days),
        ];
        let mut limits = BTreeMap::from(of_server.map(|(rule, limit)| (rule.to_owned(), limit)));
        for host in &config.hosts {
            let days = host
                .archive_retention_days
                .unwrap_or(config.archive.retention_days);
            limits.insert(retention_of(&host.name), days);
        }
        // In the options, 0 means no limit.
        limits.retain(|_, limit| *limit > 0);
        Pace {
            now,
            limits,
            confirmed_at: None,
        }
    }

    pub fn limit(&self, rule: &str) -> Option<u32> {
        self.limits.get(rule).copied()
    }

    /// The time before which a rule deletes, if it deletes anything now.
    pub fn cutoff(&self, rule: &str) -> Option<Timestamp> {
        let days = u64::from(self.limit(rule)?);
        Some(self.now?.minus_seconds(days * DAY_SECONDS))
    }
}

/// Waits until the pace differs from `earlier` by more than the passing of time, so that a pass need not wait for its interval.
pub async fn rules_changed(pace: &mut PaceWatch, earlier: &Pace) {
    let has_changed = |pace: &Pace| {
        pace.limits != earlier.limits
            || pace.confirmed_at != earlier.confirmed_at
            || pace.now.is_some() != earlier.now.is_some()
    };
    let is_closed = pace.wait_for(has_changed).await.is_err();
    if is_closed {
        std::future::pending::<()>().await;
    }
}

/// Records a change in the audit log, with its cause and its counts in `details`. If that fails, the entry is only logged.
pub async fn record(storage: &dyn Storage, host: Option<&str>, operation: &str, details: Value) {
    let at = clock::timestamp();
    let suffix = u32::from_ne_bytes(random::bytes());
    let entry = AuditEntry {
        id: format!("{}{suffix:08x}", AuditEntry::id_prefix(at)),
        at,
        host: host.map(str::to_owned),
        caller: "server".to_owned(),
        front_end: "server".to_owned(),
        address: None,
        operation: operation.to_owned(),
        arguments: details.to_string(),
        outcome: Some("done".to_owned()),
        detail: None,
    };
    if let Err(error) = storage.audit_put(&entry).await {
        tracing::warn!(%error, operation, details = entry.arguments, "cannot record an automatic change in the audit log");
    }
}
