//! Reports hosts whose new accounts have used up their shared daily limit on writing to strangers.

use eider_config::Config;

use super::finding::{Finding, Kind, Severity, Symptom};
use super::run::Server;
use crate::operations::strangers::UserStrangers;

const SHARED_LIMIT: Kind = Kind {
    id: "spam-shared-limit",
    severity: Severity::Warning,
    symptom: Symptom::Messages,
    what: "the new accounts of {host} have used up `spam.all_new_strangers_per_day`",
    effect: "new users can only answer others and write to their contacts",
    remedy: "`eider user strangers {host}` lists who has used it; remove the spammers among them, or raise the limit",
};

pub const KINDS: &[&Kind] = &[&SHARED_LIMIT];

/// Checks the hosts with open registration, which is where new accounts come from.
pub(super) async fn check(server: &dyn Server, config: &Config) -> Vec<Finding> {
    let limit = u64::from(config.spam.all_new_strangers_per_day);
    let mut findings = Vec::new();
    for host in &config.hosts {
        if !host.registration || limit == 0 {
            continue;
        }
        let request = UserStrangers {
            host: host.name.clone(),
        };
        // Without an answer, the server has just stopped.
        let counts = server.call(request).await.unwrap_or_default();
        if counts.iter().map(|one| one.strangers).sum::<u64>() >= limit {
            findings.push(SHARED_LIMIT.finding(&[("host", &host.name)]));
        }
    }
    findings
}
