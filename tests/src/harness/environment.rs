//! Keeps the caller's environment away from the servers under test.
//!
//! `server/tests/cli.rs` includes this file by its path, so it depends on the standard library only.

use std::ffi::OsStr;
use std::process::Command;

/// Variables of AWS, Eider and PostgreSQL clients, in upper case.
const PREFIXES: [&str; 3] = ["AWS_", "EIDER_", "PG"];
/// Set by systemd where it runs the tests. The server would read that service's credentials and report in its name.
const SYSTEMD: [&str; 4] = [
    "CREDENTIALS_DIRECTORY",
    "NOTIFY_SOCKET",
    "WATCHDOG_PID",
    "WATCHDOG_USEC",
];
/// Nothing can listen on port 0, so connections fail at once.
const NOWHERE: &str = "http://127.0.0.1:0";

/// A command for `eider`, or for a program that starts it, that inherits no AWS, Eider, PostgreSQL or proxy settings, reads
/// nothing in `~/.aws`, and reaches neither AWS nor the instance metadata service.
///
/// Variables that are set on the returned command take precedence: this is how a test supplies its own mock of AWS.
pub fn isolated(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new(program);
    for (name, _) in std::env::vars_os() {
        if is_ambient(&name.to_string_lossy().to_ascii_uppercase()) {
            command.env_remove(name);
        }
    }
    command.envs([
        ("AWS_CONFIG_FILE", "/dev/null"),
        ("AWS_SHARED_CREDENTIALS_FILE", "/dev/null"),
        ("AWS_EC2_METADATA_DISABLED", "true"),
        // The switch above covers credentials only: `cluster.cloud_provider = "aws"` queries the service regardless.
        ("AWS_EC2_METADATA_SERVICE_ENDPOINT", NOWHERE),
        ("AWS_ENDPOINT_URL", NOWHERE),
    ]);
    command
}

fn is_ambient(name: &str) -> bool {
    PREFIXES.iter().any(|prefix| name.starts_with(prefix))
        || name.ends_with("_PROXY")
        || SYSTEMD.contains(&name)
}
