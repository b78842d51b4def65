//! The short form of the fault tests with real processes. For the long form, see `cargo run
//! --release -p raft-store --example histories -- --help`.
//!
//! A *cell* is a set of network, mount and PID namespaces around a test. `Launcher` holds the arguments with which this
//! binary starts itself again; the tests `again` and `again_recovering` are the entry points, and do nothing otherwise.
//! `kvctl` is the daemon's administration tool.

#[path = "../examples/support/control.rs"]
mod control;
#[path = "../examples/support/daemon/mod.rs"]
mod daemon;
#[allow(dead_code, reason = "the long form needs more of it")]
#[path = "process/mod.rs"]
mod process;

use process::cell::{self, Launcher, NetworkMode};
use process::recover;
use process::run::{Plan, run};
use std::time::Duration;

const HISTORY_LAUNCHER: Launcher = Launcher(&["--exact", "again", "--nocapture"]);
const RECOVERY_LAUNCHER: Launcher = Launcher(&["--exact", "again_recovering", "--nocapture"]);

/// The entry point when this binary is re-executed: as the daemon, as `kvctl`, or to run `script`
/// inside a cell.
fn run_as_child(script: fn(NetworkMode)) {
    if let Some(arguments) = cell::daemon_if_asked() {
        std::process::exit(i32::from(daemon::main(&arguments)));
    }
    if let Some(arguments) = cell::control_if_asked() {
        std::process::exit(i32::from(control::main(&arguments)));
    }
    if cell::inside() {
        script(NetworkMode::Namespaces);
    }
}

#[test]
fn again() {
    run_as_child(short_history);
}

#[test]
fn again_recovering() {
    run_as_child(recovering);
}

/// Runs `script` in a cell if the system allows one, and otherwise on loopback.
fn in_a_cell(launcher: Launcher, script: fn(NetworkMode)) {
    match cell::possible() {
        Ok(()) => {
            // Build the checker first, because its Go module cannot be fetched inside the cell.
            process::checker::build();
            let status = cell::command(&launcher.words(), 300).status();
            let status = status.expect("it starts");
            assert!(status.success(), "{status}");
        }
        Err(reason) => {
            let is_ci = std::env::var("CI").is_ok_and(|value| value == "true");
            assert!(!is_ci, "CI needs network namespaces: {reason}");
            eprintln!("no network namespaces here, so no link is cut: {reason}");
            script(NetworkMode::Loopback);
        }
    }
}

fn short_history(mode: NetworkMode) {
    let plan = Plan {
        members: 3,
        clients: 10,
        time: Duration::from_secs(30),
        seed: 1,
        keep: None,
    };
    let report = run(&plan, mode, HISTORY_LAUNCHER);
    report.print();
    assert_eq!(report.safety_violations(), [""; 0]);
}

fn recovering(mode: NetworkMode) {
    assert_eq!(recover::run(mode, RECOVERY_LAUNCHER), [""; 0]);
}

#[test]
fn a_short_history() {
    in_a_cell(HISTORY_LAUNCHER, short_history);
}

#[test]
fn clusters_that_cannot_help_themselves() {
    in_a_cell(RECOVERY_LAUNCHER, recovering);
}
