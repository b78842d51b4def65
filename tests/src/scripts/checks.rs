//! Script steps that check overall state: rosters, pending subscription requests, and stanzas that
//! must not arrive.
//!
//! `who` is a client's name in the script.

use std::time::{Duration, Instant};

use super::client::{Client, Received, TIMEOUT};
use super::parse::Step;
use super::pattern;
use super::run::Run;
use super::steps;
use anyhow::{Context, Result, anyhow, bail, ensure};

/// After this much silence, nothing more is expected to arrive.
const QUIET: Duration = Duration::from_millis(200);
const ROSTER: &str = "jabber:iq:roster";

/// Checks that no queued stanza matches the block.
pub async fn has_not_got(run: &mut Run<'_>, who: &str, step: &Step) -> Result<()> {
    run.barrier().await?;
    for unwanted in run.block(step)? {
        let mut values = run.values.clone();
        let client: &mut Client = run.client(who)?;
        for node in &client.queue {
            if pattern::matches(&unwanted, node, &mut values).is_ok() {
                bail!("got {node}");
            }
        }
    }
    Ok(())
}

/// Checks that the latest stream features match the block.
pub fn has_features(run: &mut Run<'_>, who: &str, step: &Step) -> Result<()> {
    let features = run
        .client(who)?
        .features
        .clone()
        .context("no features yet")?;
    let block = run.block(step)?;
    let compared = pattern::matches(&block[0], &features, &mut run.values);
    compared.map_err(|why| anyhow!("{why}: {features}"))
}

/// Checks the subscription state in the roster. A missing item counts as `none`.
pub async fn sees(run: &mut Run<'_>, who: &str, other: &str, state: &[&str]) -> Result<()> {
    let jid = run.values[other].clone();
    let query = format!("<query xmlns='{ROSTER}'/>");
    let roster = run.client(who)?.ask("get", "sees", &query).await?;
    let items = roster.child("query", ROSTER);
    let mut items = items.into_iter().flat_map(|query| query.children());
    let item = items.find(|item| item.attr("jid") == Some(&jid));
    let subscription = item
        .and_then(|item| item.attr("subscription"))
        .unwrap_or("none");
    let asked = item.is_some_and(|item| item.attr("ask") == Some("subscribe"));
    let same = state.first() == Some(&subscription) && asked == state.contains(&"asked");
    ensure!(
        same,
        "the roster says {subscription}, asked: {asked}: {roster}"
    );
    Ok(())
}

/// Checks whether a new session receives a subscription request from `other`.
pub async fn asked(run: &mut Run<'_>, who: &str, other: &str, expected: bool) -> Result<()> {
    let (name, from) = (format!("{who}/asked"), run.values[other].clone());
    steps::log_in(run, &name, &["watch"]).await?;
    run.barrier().await?;
    let mut client = run.clients.remove(&name).expect("it has just logged in");
    let request = client.queue.iter().any(|node| {
        node.name == "presence"
            && node.attr("type") == Some("subscribe")
            && node.attr("from") == Some(&from)
    });
    client.close().await?;
    run.settle().await?;
    ensure!(request == expected, "request of {from} shown: {request}");
    Ok(())
}

/// Checks that two clients together receive exactly `count` messages, each with a different `to`.
pub async fn share(run: &mut Run<'_>, names: [&str; 2], count: usize) -> Result<()> {
    let (mut got, began) = (Vec::new(), Instant::now());
    let mut is_quiet = false;
    while !is_quiet || (got.len() < count && began.elapsed() < TIMEOUT) {
        is_quiet = true;
        for name in names {
            if let Received::Node(node) = run.client(name)?.receive(QUIET).await? {
                let to = node.attr("to").unwrap_or_default().to_owned();
                ensure!(!got.contains(&to), "twice: {node}");
                got.push(to);
                is_quiet = false;
            }
        }
    }
    ensure!(got.len() == count, "they got {got:?}");
    Ok(())
}
