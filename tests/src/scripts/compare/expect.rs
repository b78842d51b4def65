//! The steps that expect stanzas, in a form that is fair to other servers: harmless additions are accepted, and only the order
//! of messages matters.
//!
//! `gets` expects the next stanzas, `gets in any order` a set of them, and `finds` skips others before them. An *unsolicited*
//! stanza is one that a server may send at any time; the `Rules` have the patterns for those.

use super::rules::Rules;
use crate::scripts::client::{Received, SM};
use crate::scripts::parse::Step;
use crate::scripts::pattern::{self, Values};
use crate::scripts::run::Run;
use crate::scripts::steps;
use crate::scripts::xml::{CLIENT, Node};
use anyhow::{Context, Result, anyhow, bail};
use std::time::Instant;

/// How a received stanza relates to the expected one.
enum Verdict {
    Fits,
    Unrelated,
    /// It differs, but the expected one can still come.
    Similar(String),
    /// It came in place of the expected one.
    Wrong(String),
}

/// Runs any step.
pub async fn step(run: &mut Run<'_>, step: &Step, rules: &Rules) -> Result<()> {
    let words: Vec<&str> = step.words.iter().map(String::as_str).collect();
    match words.as_slice() {
        [who, "gets" | "finds"] | [who, "gets", "in", "any", "order"] => {
            let (is_next, skips) = (words[1..] == ["gets"], words[1] == "finds");
            for expected in run.block(step)? {
                let judge = |node: &Node, values: &mut Values| {
                    stanza(&expected, node, values, rules, is_next)
                };
                let at = find(run, who, &expected.to_string(), rules, judge).await?;
                let client = run.clients.get_mut(*who).context("not connected")?;
                client.queue.remove(at);
                // Unsolicited stanzas are not skipped, because the script can expect them later.
                for earlier in (0..at).rev().filter(|_| skips) {
                    if !is_unsolicited(&client.queue[earlier], &client.jid, &run.values, rules) {
                        client.queue.remove(earlier);
                    }
                }
            }
            Ok(())
        }
        // RFC 6120 §8.3.3 only recommends the type of each error.
        [who, "gets", "error", .., condition] => {
            let judge = |node: &Node, _: &mut Values| error(condition, node);
            let at = find(run, who, &format!("the error {condition}"), rules, judge).await?;
            run.client(who)?.queue.remove(at);
            Ok(())
        }
        [who, "gets", "nothing"] => nothing(run, &[(*who).to_owned()], rules).await,
        [who, "has", "features"] => {
            let (expected, got) = (run.block(step)?, run.client(who)?.features.clone());
            let got = got.context("no features yet")?;
            pattern::matches_within(&rules.tolerance, &expected[0], &got, &mut run.values)
                .map_err(|why| anyhow!("{why}\ngot {got}"))
        }
        _ => steps::step(run, step).await,
    }
}

/// These clients have received nothing that the script did not expect, apart from what may arrive at any time.
pub async fn nothing(run: &mut Run<'_>, names: &[String], rules: &Rules) -> Result<()> {
    run.barrier().await?;
    for who in names {
        let client = run.clients.get(who).context("not connected")?;
        let mut left = client.queue.iter();
        if let Some(node) = left.find(|node| !is_unsolicited(node, &client.jid, &run.values, rules))
        {
            bail!("{who} got more than expected\ngot {node}");
        }
    }
    Ok(())
}

/// Reads until a stanza fits, and returns its place in the client's queue.
async fn find(
    run: &mut Run<'_>,
    who: &str,
    wanted: &str,
    rules: &Rules,
    judge: impl Fn(&Node, &mut Values) -> Verdict,
) -> Result<usize> {
    let deadline = Instant::now() + run.remote.context("no server")?.remote.timeout;
    let client = run.clients.get_mut(who).context("not connected")?;
    let (mut at, mut similar) = (0, None);
    let (why, got) = loop {
        let Some(node) = client.queue.get(at) else {
            let why = match client
                .read(deadline.saturating_duration_since(Instant::now()))
                .await?
            {
                Received::Node(node) => {
                    client.queue.push_back(node);
                    continue;
                }
                Received::Silence => "it did not arrive",
                _ => "the stream ended",
            };
            break similar.unwrap_or((why.to_owned(), String::new()));
        };
        match judge(node, &mut run.values) {
            Verdict::Fits => return Ok(at),
            _ if is_unsolicited(node, &client.jid, &run.values, rules) => {}
            Verdict::Unrelated => {}
            Verdict::Similar(why) => similar = Some((why, format!("\ngot {node}"))),
            Verdict::Wrong(why) => break (why, format!("\ngot {node}")),
        }
        at += 1;
    };
    bail!(
        "{why}\nexpected {}{got}",
        pattern::resolved(wanted, &run.values)
    )
}

fn stanza(
    expected: &Node,
    got: &Node,
    values: &mut Values,
    rules: &Rules,
    is_next: bool,
) -> Verdict {
    let Err(why) = pattern::matches_within(&rules.tolerance, expected, got, values) else {
        return Verdict::Fits;
    };
    let same = |key: &str| expected.attr(key) == got.attr(key);
    let is_answer =
        got.name == "iq" && matches!(got.attr("type"), Some("result" | "error")) && same("id");
    if expected.name != got.name {
        Verdict::Unrelated
    } else if is_next && (is_answer || (got.name == "message" && same("type"))) {
        Verdict::Wrong(why)
    } else {
        Verdict::Similar(why)
    }
}

fn error(condition: &str, got: &Node) -> Verdict {
    let error = got.child("error", CLIENT);
    let conditions: Vec<&str> = error
        .into_iter()
        .flat_map(Node::children)
        .map(|one| one.name.as_str())
        .collect();
    if got.attr("type") != Some("error") {
        Verdict::Similar("no error arrived".to_owned())
    } else if conditions.contains(&condition) {
        Verdict::Fits
    } else {
        Verdict::Wrong("another error condition".to_owned())
    }
}

/// In the patterns, `{me}` is the account of the client that received the stanza.
fn is_unsolicited(node: &Node, jid: &str, values: &Values, rules: &Rules) -> bool {
    let account = jid.split('/').next().unwrap_or_default();
    let mut values = values.clone();
    values.insert("me".to_owned(), account.to_owned());
    let mut patterns = rules.unsolicited_stanzas.iter();
    node.ns == SM || patterns.any(|one| pattern::matches(one, node, &mut values).is_ok())
}
