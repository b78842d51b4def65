//! Checks the machine: the open file limit and the clock.

use std::path::Path;
use std::time::{Duration, SystemTime};

use eider_config::Config;
use rustix::process::{Resource, getrlimit};

use super::finding::{Finding, Kind, Severity, Symptom};
use crate::protocol::Status;

/// File descriptors that the server needs in addition to one per connection.
const EXTRA_DESCRIPTORS: u64 = 256;

const FILES: Kind = Kind {
    id: "file-limit",
    severity: Severity::Warning,
    symptom: Symptom::Ports,
    what: "the open file limit is {limit}, but the listeners allow {connections} connections",
    effect: "new clients cannot connect once the limit is reached",
    remedy: "run `systemctl edit eider` and set `LimitNOFILE={wanted}` under `[Service]`; without systemd, use `ulimit -Hn \
             {wanted}`",
};

const CLOCK_UNSYNCHRONISED: Kind = Kind {
    id: "clock-unsynchronised",
    severity: Severity::Warning,
    symptom: Symptom::Certificates,
    what: "the clock of this machine is not synchronised",
    effect: "messages may get wrong timestamps, and certificates may appear expired or not yet valid",
    remedy: "run `timedatectl set-ntp true`",
};

const CLOCK_BACK: Kind = Kind {
    id: "clock-went-back",
    severity: Severity::Error,
    symptom: Symptom::Certificates,
    what: "the clock is wrong: the modification time of {file} is {seconds} s in the future",
    effect: "messages get wrong timestamps, and certificates may appear not yet valid",
    remedy: "check the clock with `timedatectl status`, and run `timedatectl set-ntp true`",
};

pub const KINDS: &[&Kind] = &[&FILES, &CLOCK_UNSYNCHRONISED, &CLOCK_BACK];

/// Checks the machine. If the server is running, the file limit comes from its status.
pub fn check(config: &Config, now: SystemTime, running: Option<&Status>) -> Vec<Finding> {
    let connections: u64 = config
        .listeners
        .c2s
        .iter()
        .map(|l| u64::from(l.max_connections))
        .max()
        .unwrap_or(0);
    // The server raises its soft limit to its hard limit, which may differ from this shell's.
    let limit = match running {
        Some(status) => status.files_max,
        None => getrlimit(Resource::Nofile).maximum,
    };
    let mut findings = Vec::new();
    findings.extend(check_file_limit(limit, connections));
    findings.extend(check_future_mtime(&config.data_directory, now));
    if synchronised() == Some(false) {
        findings.push(CLOCK_UNSYNCHRONISED.finding(&[]));
    }
    findings
}

fn check_file_limit(limit: Option<u64>, connections: u64) -> Option<Finding> {
    let limit = limit?;
    let wanted = connections + EXTRA_DESCRIPTORS;
    // The default connection limit is more than most servers need, so only a low file limit is reported.
    if limit >= wanted.min(65_536) {
        return None;
    }
    Some(FILES.finding(&[
        ("limit", &limit),
        ("connections", &connections),
        ("wanted", &wanted),
    ]))
}

/// Reports a data file whose modification time is in the future, which shows that the clock was set back.
fn check_future_mtime(directory: &Path, now: SystemTime) -> Option<Finding> {
    let entries = std::fs::read_dir(directory).ok()?;
    let newest = entries
        .filter_map(|entry| {
            let entry = entry.ok()?;
            Some((entry.metadata().ok()?.modified().ok()?, entry.path()))
        })
        .max()?;
    let ahead = newest
        .0
        .duration_since(now)
        .unwrap_or(Duration::ZERO)
        .as_secs();
    let finding = || CLOCK_BACK.finding(&[("file", &newest.1.display()), ("seconds", &ahead)]);
    (ahead > 60).then(finding)
}

/// Whether systemd reports the clock as synchronised; `None` without systemd.
fn synchronised() -> Option<bool> {
    let queried = std::process::Command::new("timedatectl")
        .args(["show", "-p", "NTPSynchronized", "--value"])
        .output()
        .ok()?;
    match String::from_utf8_lossy(&queried.stdout).trim() {
        "yes" => Some(true),
        "no" => Some(false),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn few_files_are_a_finding() {
        assert!(check_file_limit(Some(1_024), 100_000).is_some());
        assert!(check_file_limit(Some(1_048_576), 100_000).is_none());
        assert!(check_file_limit(Some(1_024), 500).is_none());
        assert!(check_file_limit(None, 100_000).is_none());
    }

    #[test]
    fn the_limit_is_that_of_the_server() {
        let status = |files_max| Status {
            files_max,
            ..Status::default()
        };
        let found = |status: &Status| {
            let findings = check(&Config::default(), eider_base::clock::now(), Some(status));
            findings.iter().any(|found| found.id == FILES.id)
        };
        assert!(found(&status(Some(64))));
        assert!(!found(&status(Some(1 << 40))) && !found(&status(None)));
    }

    #[test]
    fn a_file_from_the_future_is_a_finding() {
        let folder = std::env::temp_dir().join(format!("eider-clock-{}", std::process::id()));
        std::fs::create_dir_all(&folder).unwrap();
        std::fs::write(folder.join("a"), b"").unwrap();
        let now = eider_base::clock::now();
        assert!(check_future_mtime(&folder, now).is_none());
        let found = check_future_mtime(&folder, now - Duration::from_secs(3_600)).unwrap();
        assert_eq!(found.id, "clock-went-back");
        std::fs::remove_dir_all(folder).unwrap();
    }
}
