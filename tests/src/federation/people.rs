//! Runs the user scenarios of `tests/clients/slixmpp/people.py` between two servers, and stops and
//! starts servers when the script requests it.

use std::process::Stdio;

use anyhow::{Context, Result, bail};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::process::Command;

use super::service::Service;
use super::testbed::Testbed;
use super::{Host, PASSWORD, ServerKind, TlsMode, USERS};
use crate::harness::repository;

/// The prefix of the script's requests in its output.
const REQUEST_PREFIX: &str = "please ";

/// Runs the scenarios between a user of each server. Returns whether they passed.
pub async fn run_scenarios(
    testbed: &Testbed,
    services: &mut [Service],
    pair: [ServerKind; 2],
) -> Result<bool> {
    println!("\n== people of {} and {}", pair[0].name(), pair[1].name());
    let [romeo, juliet] =
        [0, 1].map(|at| format!("{}@{}", USERS[at], Host::primary(pair[at]).name));
    let [romeo_address, juliet_address] =
        pair.map(|server_kind| server_kind.address(TlsMode::Starttls).to_string());
    let directory = repository().join("tests/clients/slixmpp");
    let mut command = Command::new(directory.join("run"));
    command.arg("people.py").current_dir(&directory);
    command.envs([
        ("EIDER_HOST", romeo_address.as_str()),
        ("EIDER_OTHER_HOST", &juliet_address),
        ("EIDER_PORT", "5222"),
        ("EIDER_DIRECT_PORT", "5223"),
        ("EIDER_ROMEO", &romeo),
        ("EIDER_JULIET", &juliet),
        ("EIDER_PASSWORD", PASSWORD),
    ]);
    command.env("EIDER_CA", &testbed.authority);
    command.stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut people = command.kill_on_drop(true).spawn()?;
    let mut answers = people.stdin.take().context("piped")?;
    let mut lines = BufReader::new(people.stdout.take().context("piped")?).lines();
    while let Some(line) = lines.next_line().await? {
        let Some(request) = line.strip_prefix(REQUEST_PREFIX) else {
            println!("{line}");
            continue;
        };
        let (action, domain) = request
            .split_once(' ')
            .context("the request names no domain")?;
        let is_meant = |service: &&mut Service| Host::primary(service.server_kind).name == domain;
        let service = services
            .iter_mut()
            .find(is_meant)
            .context("no such server")?;
        tokio::task::block_in_place(|| match action {
            "stop" => {
                service.stop();
                Ok(())
            }
            "start" => service.run(),
            _ => bail!("unknown request: {action}"),
        })?;
        answers.write_all(b"done\n").await?;
    }
    let has_passed = people.wait().await?.success();
    if !has_passed {
        for service in services
            .iter()
            .filter(|one| pair.contains(&one.server_kind))
        {
            println!(
                "-- log of {}\n{}",
                service.server_kind.name(),
                service.log()
            );
        }
    }
    Ok(has_passed)
}
