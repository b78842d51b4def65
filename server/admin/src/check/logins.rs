//! Reports IP addresses that repeatedly try wrong passwords, and accounts that lack SCRAM keys.

use super::finding::{Finding, Kind, Severity, Symptom};
use crate::operations::mechanisms::HostMechanisms;
use crate::protocol::Status;

const WRONG_PASSWORDS: Kind = Kind {
    id: "wrong-passwords",
    severity: Severity::Warning,
    symptom: Symptom::Authentication,
    what: "{address} tried wrong passwords for {account} {tries} times within an hour",
    effect: "logins as {account} may be delayed by a few seconds",
    remedy: "if a device still has an old password, update it; to block an attacker, add an `[[access.rules]]` entry with \
             `actions = [\"connect\"]`, `allow = false` and `networks = [\"{address}\"]`, then run `eider reload`",
};

const KEYS_MISSING: Kind = Kind {
    id: "scram-keys-missing",
    severity: Severity::Note,
    symptom: Symptom::Authentication,
    what: "enabled accounts of {host} that lack newer SCRAM keys: {count}",
    effect: "the host offers only the mechanisms that all its accounts can use: {mechanisms}",
    remedy: "an account gains the keys with a new password, a login with PLAIN or on the account page, or a client that supports \
             XEP-0480; disable accounts that are no longer used",
};

const NO_COMMON_MECHANISM: Kind = Kind {
    id: "scram-keys-disjoint",
    severity: Severity::Warning,
    symptom: Symptom::Authentication,
    what: "no configured SCRAM mechanism works for all enabled accounts of {host}; accounts that lack keys: {count}",
    effect: "the host offers only PLAIN; if PLAIN is off, some of these accounts cannot log in",
    remedy: "keep SCRAM-SHA-1 in `login.mechanisms`, and `login.plain = true` until these users have logged in",
};

pub const KINDS: &[&Kind] = &[&WRONG_PASSWORDS, &KEYS_MISSING, &NO_COMMON_MECHANISM];

/// Reports a host whose accounts lack keys.
pub fn check_keys(host: &HostMechanisms) -> Option<Finding> {
    let kind = if host.has_common_mechanism {
        &KEYS_MISSING
    } else {
        &NO_COMMON_MECHANISM
    };
    (host.lacking_accounts > 0).then(|| {
        kind.finding(&[
            ("host", &host.host),
            ("count", &host.lacking_accounts),
            ("mechanisms", &host.offered.join(", ")),
        ])
    })
}

/// Checks the failed logins that the running server reports.
pub fn check(running: &Status) -> Vec<Finding> {
    let findings = running.wrong_passwords.iter().map(|wrong| {
        WRONG_PASSWORDS.finding(&[
            ("account", &wrong.account),
            ("address", &wrong.address),
            ("tries", &wrong.tries),
        ])
    });
    findings.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::WrongPasswords;

    #[test]
    fn a_forgotten_device_is_a_finding_with_account_and_address() {
        let wrong = WrongPasswords {
            account: "anna@example.org".to_owned(),
            address: "192.0.2.7".to_owned(),
            tries: 40,
        };
        let status = Status {
            wrong_passwords: vec![wrong],
            ..Status::default()
        };
        let found = check(&status);
        assert_eq!(found.len(), 1);
        let what = "192.0.2.7 tried wrong passwords for anna@example.org 40 times within an hour";
        assert_eq!(found[0].what, what);
    }
}
