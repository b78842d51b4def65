//! The checker: a small Go program around porcupine, built when it is first needed.
//!
//! Porcupine decides whether a *history*, the record of all client operations, is linearizable. Each line of a history
//! has: client, key, operation, expected revision, value, start time, end time (-1 if unknown), result and revision.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

/// The checker's result for a history.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    Linearizable(String),
    NotLinearizable(String),
    /// The checker could not decide.
    Undecided(String),
}

/// Builds the checker once per process, and returns its path. Needs Go 1.27 or later and the
/// porcupine module, which `tests/run install` or a call from outside the test's namespaces fetches.
pub fn build() -> &'static Path {
    static BUILT: OnceLock<PathBuf> = OnceLock::new();
    BUILT.get_or_init(|| {
        let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/process/checker");
        let program = std::env::current_exe().expect("the test's own path");
        let program = program.with_file_name("raft-store-checker");
        let ours = program.with_extension(std::process::id().to_string());
        let mut build = Command::new("go");
        build.args(["build", "-o"]).arg(&ours).arg(".");
        let output = build.current_dir(source).output();
        let output = output.expect("the checker needs Go: tests/install golang-go go");
        let printed = String::from_utf8_lossy(&output.stderr);
        assert!(
            output.status.success(),
            "go build: {printed}\n`tests/run install` fetches what it needs"
        );
        // Another process may be building it too. The last rename wins.
        std::fs::rename(&ours, &program).expect("the same directory");
        program
    })
}

/// Checks a history file, with a time limit per key.
pub fn judge(history: &Path, seconds_per_key: u64) -> Verdict {
    let mut check = Command::new(build());
    let output = check.arg(history).arg(seconds_per_key.to_string()).output();
    let output = output.expect("it was built");
    let printed = String::from_utf8_lossy(&output.stdout).trim().to_owned();
    match output.status.code() {
        Some(0) => Verdict::Linearizable(printed),
        Some(1) if printed.starts_with("not linearizable") => Verdict::NotLinearizable(printed),
        _ => {
            let reason = String::from_utf8_lossy(&output.stderr);
            Verdict::Undecided(format!("{printed} {reason}"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::process::Directory;

    /// Checks a history whose fields are separated by spaces instead of tabs.
    fn verdict(name: &str, lines: &[&str]) -> Verdict {
        let directory = Directory::new(name);
        let file = directory.0.join("history");
        let lines: Vec<String> = lines
            .iter()
            .map(|line| line.replace(' ', "\t") + "\n")
            .collect();
        std::fs::write(&file, lines.concat()).expect("there is space");
        judge(&file, 10)
    }

    #[test]
    fn what_a_store_may_do_is_let_pass() {
        let passed = verdict(
            "checker-good",
            &[
                "1 k put 0 a 10 20 written 1",
                "2 k put-if 1 b 30 40 written 2",
                "3 k put-if 1 c 31 50 conflict 0",
                // The outcome is unknown. The write took effect once, much later.
                "4 k put 0 late 32 -1 unknown 0",
                "1 k get 0 b 60 70 value 2",
                "2 k get 0 late 80 90 value 5",
                "3 k get 0 late 91 99 value 5",
                // Never took effect, or last of all.
                "5 k put-if 1 never 33 -1 unknown 0",
                "6 k delete-if 5 - 100 110 written 6",
                // Of two reads concurrent with a write, the one that ends later may see the older
                // value.
                "1 k put 0 d 120 200 written 7",
                "2 k get 0 d 130 140 value 7",
                "3 k get 0 - 121 150 none 0",
            ],
        );
        assert!(matches!(passed, Verdict::Linearizable(_)), "{passed:?}");
    }

    #[test]
    fn what_a_store_must_not_do_is_found() {
        let first = "1 k put 0 a 10 20 written 1";
        let second = "1 k put 0 b 30 40 written 2";
        let wrong: [(&str, &[&str]); 9] = [
            ("stale-read", &[first, second, "2 k get 0 a 50 60 value 1"]),
            ("lost-write", &[first, "2 k get 0 - 50 60 none 0"]),
            (
                "back-and-forth",
                &[
                    first,
                    "2 k put 0 b 30 -1 unknown 0",
                    "3 k get 0 b 40 50 value 2",
                    "3 k get 0 a 60 70 value 1",
                ],
            ),
            // One put, two revisions.
            (
                "applied-twice",
                &[
                    first,
                    "2 k get 0 a 30 40 value 1",
                    "2 k get 0 a 50 60 value 2",
                ],
            ),
            (
                "applied-twice-unknown",
                &[
                    "1 k put 0 a 10 -1 unknown 0",
                    "2 k get 0 a 30 40 value 1",
                    second,
                    "2 k get 0 a 50 60 value 3",
                ],
            ),
            // Two writes succeeded with the same expected revision.
            (
                "condition-ignored",
                &[
                    first,
                    "2 k put-if 1 b 30 40 written 2",
                    "3 k put-if 1 c 31 41 written 3",
                ],
            ),
            (
                "conflict-without-cause",
                &[first, "2 k put-if 1 b 30 40 conflict 0"],
            ),
            (
                "refused-but-done",
                &[first, "2 k get 0 never 30 40 value 2"],
            ),
            // Revisions also order writes to different keys.
            (
                "order-across-keys",
                &["1 k put 0 a 10 20 written 5", "2 l put 0 b 30 40 written 4"],
            ),
        ];
        for (name, lines) in wrong {
            let found = verdict(&format!("checker-{name}"), lines);
            assert!(
                matches!(found, Verdict::NotLinearizable(_)),
                "{name}: {found:?}"
            );
        }
    }
}
