//! Runs real processes under faults, checks that the clients' history is linearizable, and measures recovery times.
//! Without root or user namespaces members run on loopback and no link is cut. The checker needs Go.

#[path = "support/control.rs"]
mod control;
#[path = "support/daemon/mod.rs"]
mod daemon;
#[allow(dead_code, reason = "the tests need more of it")]
#[path = "../tests/process/mod.rs"]
mod process;

use process::cell::{self, Launcher};
use process::run::{Plan, Report, run};
use process::{founders, killed, recover, scale};
use std::process::ExitCode;
use std::time::Duration;

const USAGE: &str = "usage: histories [WHAT] [--members N] [--seed S] [--rounds N]
  faults         random faults under load, judged by the checker (default) [--clients N] [--minutes M] [--keep FILE]
  scale          3 members become 9 and 3 others, under load, judged
  founders       empty members started at once (10), --rounds times (50)
  all-killed     all killed at once and started again, --rounds times (50)
  leader-killed  --rounds times (100): time until the next commit, leases lost
  hand-over      --rounds times (100): time that it takes
  recover        a majority lost for good, a snapshot restored, a founder's lost disk: by kvctl
Exits with 1 if something was found that must not be.";

struct Options {
    scenario: String,
    plan: Plan,
    members: Option<usize>,
    rounds: Option<usize>,
}

fn parse_options(words: &[String]) -> Option<Options> {
    let mut options = Options {
        scenario: "faults".into(),
        plan: Plan {
            members: 5,
            clients: 12,
            time: Duration::from_secs(60),
            seed: 1,
            keep: None,
        },
        members: None,
        rounds: None,
    };
    let mut words = words.iter();
    while let Some(word) = words.next() {
        if !word.starts_with("--") {
            options.scenario.clone_from(word);
            continue;
        }
        let (value, plan) = (words.next()?, &mut options.plan);
        match word.as_str() {
            "--members" => options.members = Some(value.parse().ok()?),
            "--rounds" => options.rounds = Some(value.parse().ok()?),
            "--clients" => plan.clients = value.parse().ok()?,
            "--minutes" => plan.time = Duration::from_secs_f64(60.0 * value.parse::<f64>().ok()?),
            "--seed" => plan.seed = value.parse().ok()?,
            "--keep" => plan.keep = Some(value.into()),
            _ => return None,
        }
    }
    options.plan.members = options.members.unwrap_or(options.plan.members);
    Some(options)
}

fn print_findings(report: &Report) -> Vec<String> {
    report.print();
    report.findings()
}

fn main() -> ExitCode {
    // The scenarios start this same binary as each member (`kvd`) and as `kvctl`, selected by an environment variable.
    if let Some(arguments) = cell::daemon_if_asked() {
        return ExitCode::from(daemon::main(&arguments));
    }
    if let Some(arguments) = cell::control_if_asked() {
        return ExitCode::from(control::main(&arguments));
    }
    let words: Vec<String> = std::env::args().collect();
    let Some(options) = parse_options(&words[1..]) else {
        eprintln!("{USAGE}");
        return ExitCode::from(2);
    };
    let launcher = Launcher(&[]);
    let (members, rounds) = (options.members, options.rounds);
    process::checker::build();
    // Re-executes this binary in its own Linux namespaces (a cell), if possible. The number is a time limit in seconds.
    let mode = cell::enter(&words, options.plan.time.as_secs() * 2 + 3600);
    let findings = match options.scenario.as_str() {
        "faults" => print_findings(&run(&options.plan, mode, launcher)),
        "scale" => {
            let (report, mut findings) = scale::run(options.plan.seed, mode, launcher);
            findings.extend(print_findings(&report));
            findings
        }
        "founders" => founders::run(members.unwrap_or(10), rounds.unwrap_or(50), mode, launcher),
        "all-killed" => killed::all(members.unwrap_or(3), rounds.unwrap_or(50), mode, launcher),
        "leader-killed" => {
            killed::leader(members.unwrap_or(3), rounds.unwrap_or(100), mode, launcher)
        }
        "hand-over" => {
            killed::hand_over(members.unwrap_or(3), rounds.unwrap_or(100), mode, launcher)
        }
        "recover" => recover::run(mode, launcher),
        _ => {
            eprintln!("{USAGE}");
            return ExitCode::from(2);
        }
    };
    findings
        .iter()
        .for_each(|finding| println!("FOUND: {finding}"));
    println!("{}: {} found", options.scenario, findings.len());
    ExitCode::from(u8::from(!findings.is_empty()))
}
