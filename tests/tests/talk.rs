//! The short forms of `load talk` and `load town`: all messages, receipts and read markers arrive, with few operations.
//! No time is checked.

use std::process::Command;

use anyhow::{Context, Result, ensure};
use eider_tests::load::server::TOWN_GROUP_SIZE;
use serde_json::Value;

const BRIEFLY: &str = "--people=10 --talk-rate=20 --warmup=0 --seconds=3";
/// The name of Eider in the report. Sessions are *young* in their first five minutes.
const EIDER: &str = "eider, young";

fn talk(arguments: &[&str]) -> Result<Vec<Value>> {
    load(&[&["talk --young-only --without-capacity"][..], arguments].concat())
}

/// Runs a scenario, and returns its rows.
fn load(arguments: &[&str]) -> Result<Vec<Value>> {
    let output = Command::new(env!("CARGO_BIN_EXE_load"))
        .arg("--json")
        .arg("--eider")
        .arg(eider_tests::harness::eider()?)
        .args(arguments.iter().flat_map(|some| some.split(' ')))
        .output()?;
    eprintln!("{}", String::from_utf8_lossy(&output.stderr));
    ensure!(output.status.success(), "load has failed");
    let report: Value = serde_json::from_slice(&output.stdout)?;
    report["rows"].as_array().cloned().context("no rows")
}

/// The value in this server's row whose scenario has this ending.
fn value(rows: &[Value], server: &str, ending: &str) -> Result<f64> {
    let has_ending = |row: &Value| {
        row["scenario"]
            .as_str()
            .is_some_and(|name| name.ends_with(ending))
    };
    let row = rows
        .iter()
        .find(|row| row["server"] == server && has_ending(row));
    let value = row.and_then(|row| row["value"].as_f64());
    value.with_context(|| format!("{server} has no row for {ending}"))
}

/// The value of the row that is named after the message rate is the number of missing or duplicate stanzas.
fn check_arrivals(rows: &[Value], server: &str) -> Result<()> {
    let faults = value(rows, server, "msg/s")?;
    ensure!(faults == 0.0, "{server} lost or doubled {faults} stanzas");
    Ok(())
}

#[test]
fn everything_arrives_on_one_server_and_through_the_relay() -> Result<()> {
    let rows = talk(&[BRIEFLY, "--talk-setups=sqlite"])?;
    check_arrivals(&rows, EIDER)?;
    check_arrivals(&rows, "bare relay")
}

#[test]
fn everything_arrives_in_a_cluster_with_groups_and_sleeping_phones() -> Result<()> {
    check_arrivals(
        &talk(&[BRIEFLY, "--talk-setups=cluster --talk-groups"])?,
        EIDER,
    )
}

/// The limits leave room for the random placement of so few people. On a busy machine, more work is shared, and the counts fall.
#[test]
fn a_written_message_costs_a_cluster_a_limited_number_of_operations() -> Result<()> {
    let traffic = "--people=30 --talk-rate=60 --warmup=5 --seconds=6";
    let rows = talk(&[traffic, "--talk-setups=cluster --without-baseline"])?;
    check_arrivals(&rows, EIDER)?;
    for (counter, limit) in [
        ("wake-ups", 70.0),
        ("member writes", 30.0),
        ("statements", 5.5),
        ("client bytes", 10_000.0),
    ] {
        let count = value(&rows, EIDER, counter)?;
        ensure!(
            count > 0.0 && count <= limit,
            "{count:.1} {counter} per message"
        );
    }
    Ok(())
}

#[test]
fn a_town_loses_nothing_while_members_are_added_stopped_and_killed() -> Result<()> {
    let rows = load(&[
        "town --town-people=64 --town-rate=10 --town-churn=2 --town-seconds=3 --warmup=1",
        "--town-steps=add,stop,kill",
    ])?;

    for ending in [
        "msg/s, missing or doubled",
        "msg/s, others disconnected",
        "add, missing or doubled",
        "add, others disconnected",
        "stop, missing or doubled",
        "outside their groups",
        "members that exited",
    ] {
        let count = value(&rows, "eider", ending)?;
        ensure!(count == 0.0, "{ending}: {count}");
    }

    // A stanza that is between two members at a crash may be refused, and a whole group can then miss it.
    let missing = value(&rows, "eider", "kill, missing or doubled")?;
    let refused = value(&rows, "eider", "kill, refused")?;
    ensure!(
        missing <= f64::from(TOWN_GROUP_SIZE) * refused,
        "{missing} missing or doubled after {refused} refusals"
    );

    for ending in ["10 msg/s", "commits", "kill, all back"] {
        ensure!(
            value(&rows, "eider", ending)? > 0.0,
            "{ending} was not measured"
        );
    }
    Ok(())
}
