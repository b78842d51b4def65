//! The short form of `load talk`: all messages, receipts and read markers arrive. No time is checked.

use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

/// Runs the scenario, and checks that each of these servers has delivered everything.
fn talk(arguments: &[&str], servers: &[&str]) -> Result<()> {
    let output = Command::new(env!("CARGO_BIN_EXE_load"))
        .args(["talk", "--json", "--young-only", "--without-capacity"])
        .args(["--people=10", "--talk-rate=20", "--warmup=0", "--seconds=3"])
        .arg("--eider")
        .arg(eider_tests::harness::eider()?)
        .args(arguments)
        .output()?;
    let log = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{log}");
    let report: Value = serde_json::from_slice(&output.stdout)?;
    let rows = report["rows"].as_array().context("no rows")?;
    for &server in servers {
        let row = rows.iter().find(|row| row["server"] == server);
        let row = row.with_context(|| format!("{server} has no row: {log}"))?;
        ensure!(row["value"] == 0.0, "stanzas are missing: {log}");
    }
    Ok(())
}

#[test]
fn everything_arrives_on_one_server_and_through_the_relay() -> Result<()> {
    talk(&["--talk-setups=sqlite"], &["eider, young", "bare relay"])
}

#[test]
fn everything_arrives_in_a_cluster_with_groups_and_sleeping_phones() -> Result<()> {
    let arguments = ["--talk-setups=cluster", "--talk-groups"];
    talk(&arguments, &["eider, young"])
}
