//! Reports IP addresses that repeatedly try wrong passwords.

use super::finding::{Finding, Kind, Severity, Symptom};
use crate::admin::protocol::Status;

const WRONG_PASSWORDS: Kind = Kind {
    id: "wrong-passwords",
    severity: Severity::Warning,
    symptom: Symptom::Authentication,
    what: "{address} tried wrong passwords for {account} {tries} times within an hour",
    effect: "logins as {account} may be delayed by a few seconds",
    remedy: "if a device still has an old password, update it; to block an attacker, add an `[[access.rules]]` entry with \
             `actions = [\"connect\"]`, `allow = false` and `networks = [\"{address}\"]`, then run `eider reload`",
};

/// The kinds of finding that this module reports.
pub const KINDS: &[&Kind] = &[&WRONG_PASSWORDS];

/// Checks what the running server says of logins.
pub fn check(running: &Status) -> Vec<Finding> {
    let findings = running.wrong_passwords.iter().map(|wrong| {
        WRONG_PASSWORDS.found(&[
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
    use crate::admin::protocol::WrongPasswords;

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
