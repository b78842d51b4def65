//! Plays one case against the user's server, with its accounts and services in place of those that the script names.
//!
//! A *case* is a protocol script, or one row of it. In its steps, `{host}` is the domain, `{a}` the bare JID of the account `a`,
//! and `{a.user}` its localpart. Scripts name rooms `{a.user}@conference.{host}`, and accounts that do not exist `nobody`. The
//! random `tag` is added to both, so that they cannot be somebody else's.

use super::page::{Case, Outcome};
use super::remote::{RecordedRemote, Remote, request, tag};
use super::rules::{Rules, is_sending};
use super::{expect, reset};
use crate::scripts::client::Transport;
use crate::scripts::parse::{Script, Step};
use crate::scripts::pattern::Values;
use crate::scripts::run::{Exchange, Run};
use crate::scripts::transcript::Recorder;
use anyhow::{Context, Result};
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

const CASE_TIMEOUT: Duration = Duration::from_secs(120);
const ARCHIVE_QUERY: &str = "<query xmlns='urn:xmpp:mam:2'";
const ROOM_FORM: &str = "muc#owner'><x xmlns='jabber:x:data' type='submit'>";
const ROOM_FORM_TYPE: &str =
    "<field var='FORM_TYPE'><value>http://jabber.org/protocol/muc#roomconfig</value></field>";
const TIME: &str = "urn:xmpp:time";

/// Plays a case, and resets its accounts. Also returns whether the reset succeeded.
pub async fn case(script: &Script, remote: &Remote, rules: &Rules) -> (Case, Result<()>) {
    let mut case = Case::new(&script.name, Outcome::Passed, String::new());
    let ended = play_and_reset(script, remote, rules, &mut case).await;
    if ended.is_err() && case.exchange.is_empty() {
        case = Case::new(
            &script.name,
            Outcome::NotApplicable,
            "The run stopped here.".to_owned(),
        );
    }
    (case, ended)
}

async fn play_and_reset(
    script: &Script,
    remote: &Remote,
    rules: &Rules,
    case: &mut Case,
) -> Result<()> {
    let tag = tag()?;
    let mut values = Values::from([("host".to_owned(), remote.host.clone())]);
    let (mut users, mut rooms) = (Vec::new(), Vec::new());
    for (account, (user, _)) in script.accounts.iter().zip(&remote.accounts) {
        values.insert(account.clone(), remote.jid(user));
        values.insert(format!("{account}.user"), user.clone());
        users.push(user.as_str());
        let room = format!("{{{account}.user}}@conference.");
        if script.steps.iter().any(|step| step.body.contains(&room)) {
            let service = remote.services.get("conference");
            rooms.extend(service.map(|service| format!("{user}-{tag}@{service}")));
        }
    }
    let mut steps = script.steps.clone();
    for step in &mut steps {
        step.body = adapt(step, remote, &tag);
    }
    if steps.iter().any(|step| step.body.contains("{case.began}")) {
        values.insert("case.began".to_owned(), next_second(remote).await?);
    }
    let passwords = remote.accounts.iter().map(|(_, password)| password.clone());
    let recorder = Recorder::new(passwords.collect());
    let recorded = RecordedRemote { remote, recorder };
    let mut run = Run {
        servers: &[],
        remote: Some(&recorded),
        transport: Transport::Starttls,
        server_cursor: 0,
        values,
        clients: BTreeMap::new(),
        exchange: Exchange::default(),
    };
    let began = Instant::now();
    let played = tokio::time::timeout(CASE_TIMEOUT, play(&mut run, &steps, &recorded, rules)).await;
    case.milliseconds = began.elapsed().as_millis() as u64;
    case.exchange = recorded.recorder.take();
    if let Err(why) = played
        .context("the case took too long")
        .and_then(|played| played)
    {
        let difference = recorded.recorder.redact(&format!("{why:#}"));
        (case.outcome, case.reason) = match rules.excuses(&script.name, &difference) {
            Some(reason) => (Outcome::NotApplicable, format!("{reason}\n{difference}")),
            None => (Outcome::Failed, difference),
        };
    }
    end_sessions(&mut run, &steps, remote).await?;
    reset::accounts(remote, rules, &users, &rooms).await
}

async fn play(
    run: &mut Run<'_>,
    steps: &[Step],
    recorded: &RecordedRemote<'_>,
    rules: &Rules,
) -> Result<()> {
    for step in steps {
        let heading = format!("line {}: {}", step.line, step.words.join(" "));
        recorded.recorder.step(&heading);
        expect::step(run, step, rules).await.context(heading)?;
    }
    recorded.recorder.step("at the end");
    let names: Vec<String> = run.clients.keys().cloned().collect();
    expect::nothing(run, &names, rules)
        .await
        .context("at the end")
}

/// The step's block with the server's own services, and with names for rooms and missing accounts that nobody has.
fn adapt(step: &Step, remote: &Remote, tag: &str) -> String {
    let mut body = step.body.clone();
    if is_sending(step) {
        let lines: Vec<String> = body.lines().map(from_case_began).collect();
        body = lines.join("\n");
        // Eider accepts a room's configuration without a FORM_TYPE, but other servers need not.
        if !body.contains("FORM_TYPE") {
            body = body.replace(ROOM_FORM, &format!("{ROOM_FORM}{ROOM_FORM_TYPE}"));
        }
    }
    body = body.replace(".user}@conference.", &format!(".user}}-{tag}@conference."));
    for before in ["'", ">"] {
        body = body.replace(
            &format!("{before}nobody-"),
            &format!("{before}nobody-{tag}-"),
        );
        body = body.replace(
            &format!("{before}nobody@"),
            &format!("{before}nobody-{tag}@"),
        );
    }
    for (name, domain) in &remote.services {
        body = body.replace(&format!("{name}.{{host}}"), domain);
    }
    body
}

/// No request empties an account's archive, so a query of it is limited to the messages of this case.
fn from_case_began(line: &str) -> String {
    const START: &str = "<field var='start'><value>{case.began}</value></field>";
    let is_own_archive = line.contains("type='set'")
        && !line.contains("@conference.")
        && !line.contains("var='start'");
    let parts = line.split_once(ARCHIVE_QUERY).filter(|_| is_own_archive);
    let Some((before, (attributes, rest))) =
        parts.and_then(|(before, after)| Some((before, after.split_once('>')?)))
    else {
        return line.to_owned();
    };
    if rest.contains("</x>") {
        return line.replacen("</x>", &format!("{START}</x>"), 1);
    }
    let form = format!(
        "<x xmlns='jabber:x:data' type='submit'><field var='FORM_TYPE' type='hidden'><value>urn:xmpp:mam:2</value></field>{START}</x>"
    );
    match attributes.strip_suffix('/') {
        Some(attributes) => format!("{before}{ARCHIVE_QUERY}{attributes}>{form}</query>{rest}"),
        None => format!("{before}{ARCHIVE_QUERY}{attributes}>{form}{rest}"),
    }
}

/// The server's time (XEP-0202), in a later second than any earlier message, since some archives store whole seconds.
async fn next_second(remote: &Remote) -> Result<String> {
    tokio::time::sleep(Duration::from_millis(1100)).await;
    let mut client = remote.log_in(&remote.accounts[0].0, "time").await?;
    let answer = request(
        &mut client,
        "get",
        &remote.host,
        &format!("<time xmlns='{TIME}'/>"),
    )
    .await?;
    client.close().await?;
    let utc = answer
        .child("time", TIME)
        .and_then(|time| time.child("utc", TIME));
    Ok(utc.with_context(|| format!("no time in {answer}"))?.text())
}

/// Ends the sessions of a case, including those that wait to be resumed.
async fn end_sessions(run: &mut Run<'_>, steps: &[Step], remote: &Remote) -> Result<()> {
    for mut client in std::mem::take(&mut run.clients).into_values() {
        // The script or the server may have ended it already.
        let _ = client.close().await;
    }
    let is_managed = |step: &&Step| {
        step.words
            .iter()
            .any(|word| word.trim_end_matches(',') == "sm")
    };
    let managed: BTreeSet<&str> = steps
        .iter()
        .filter(is_managed)
        .map(|step| step.words[0].as_str())
        .collect();
    for who in managed {
        let (account, resource) = who.split_once('/').context("no resource")?;
        // A new session with the same resource replaces the waiting one.
        let user = &run.values[&format!("{account}.user")];
        remote.log_in(user, resource).await?.close().await?;
    }
    Ok(())
}
