//! Memory of hibernating sessions: each device has enabled push (XEP-0357) and lost its connection, and can resume (XEP-0198).

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use tokio::task::JoinSet;

use super::Run;
use crate::load::client::{Clients, Features, shown};
use crate::load::connection::Management;
use crate::load::report::Row;
use crate::load::scanner::attribute;
use crate::load::server::{Kind, Plan, Server};
use crate::load::transport::TransportKind;

/// The resumption time of sessions without push. It is short, so that the measured sessions have outlasted it.
const ORDINARY_SECONDS: u32 = 1;
/// About this many sessions are resumed at the end.
const SAMPLE: u32 = 100;
/// Progress is printed for every account whose number is a multiple of this.
const PROGRESS_STEP: u32 = 10_000;

/// An account, and the state with which its session can be resumed.
type Sleeper = (u32, Management);

/// Fills a server with hibernating sessions, reads its memory, and resumes a sample.
pub async fn measure(run: &mut Run<'_>) -> Result<()> {
    let count = run.options.sessions;
    ensure!(count > 0, "--sessions must be at least 1");
    let mut server = Server::start(Kind::Eider, run.site, &Plan::accounts(count)).await?;
    let ordinary = ORDINARY_SECONDS.to_string();
    server.environment("EIDER_STREAM_MANAGEMENT__RESUME_SECONDS", &ordinary);
    server.restart().await?;
    let clients = server.clients_by(TransportKind::DirectTls);
    // The first login allocates what all sessions share.
    clients.login(0, Features::ALL).await?.close().await?;
    let before = server.resident_kib();

    let sample = fill(&clients, count, run.options.at_once.max(1)).await?;
    let idle = run.options.idle_seconds.max(3 * ORDINARY_SECONDS);
    tokio::time::sleep(Duration::from_secs(idle.into())).await;
    server.check()?;
    let after = server.resident_kib();
    let waiting = server.gauge("eider_sessions_waiting").await?;
    ensure!(
        waiting == u64::from(count),
        "{waiting} of {count} sessions are waiting to be resumed"
    );
    for (account, management) in &sample {
        let (_, resumed) = clients.resume(*account, management).await?;
        ensure!(resumed, "account {account} could not resume");
    }

    let kib = after.saturating_sub(before) as f64 / f64::from(count);
    let note = format!(
        "{count} sessions, from {} to {} MiB resident; a sample of {} resumed",
        before / 1024,
        after / 1024,
        sample.len()
    );
    let row = Row::new("memory per hibernating session", Kind::Eider.name());
    run.report.add(row.value(kib, "KiB").note(note));
    Ok(())
}

/// Gives each account a hibernating session, and returns a sample. At most `at_once` connections are open at any time.
async fn fill(clients: &Clients, count: u32, at_once: u32) -> Result<Vec<Sleeper>> {
    let (begun, sample_step) = (Instant::now(), count.div_ceil(SAMPLE));
    let (mut logins, mut sample) = (JoinSet::new(), Vec::new());
    let mut accounts = 0..count;
    loop {
        for account in accounts.by_ref().take(at_once as usize - logins.len()) {
            let clients = clients.clone();
            logins.spawn(async move {
                let management = hibernate(&clients, account).await;
                let sleeper = management.map(|management| (account, management));
                sleeper.with_context(|| format!("account {account}"))
            });
        }
        let Some(done) = logins.join_next().await else {
            return Ok(sample);
        };
        let (account, management) = done??;
        if account.is_multiple_of(sample_step) {
            sample.push((account, management));
        }
        if account > 0 && account.is_multiple_of(PROGRESS_STEP) {
            eprintln!(
                "hibernate: {account} sessions after {:.0?}",
                begun.elapsed()
            );
        }
    }
}

/// Logs in, enables push, acknowledges everything, and drops the connection.
async fn hibernate(clients: &Clients, account: u32) -> Result<Management> {
    let mut connection = clients.login(account, Features::ALL).await?;
    // No message is sent, so the server never contacts the app server. The node has the length of an Apple device token.
    connection.push_stanza(&format!(
        "<iq type='set' id='push'><enable xmlns='urn:xmpp:push:0' jid='push.invalid' node='{account:064x}'>\
         <x xmlns='jabber:x:data' type='submit'>\
         <field var='FORM_TYPE'><value>http://jabber.org/protocol/pubsub#publish-options</value></field>\
         <field var='secret'><value>{account:024x}</value></field></x></enable></iq>"
    ));
    let is_answer = |element: &[u8]| attribute(element, "id") == Some("push");
    let answer = connection.wait_for(is_answer).await?;
    let is_enabled = attribute(&answer, "type") == Some("result");
    ensure!(is_enabled, "push: {}", shown(&answer));
    let management = connection.management.clone();
    let management = management.context("no stream management")?;
    // The answer to the request shows that the server has read the acknowledgement.
    connection.push(&format!(
        "<a xmlns='urn:xmpp:sm:3' h='{}'/><r xmlns='urn:xmpp:sm:3'/>",
        management.received
    ));
    connection
        .wait_for(|element| element.starts_with(b"<a "))
        .await?;
    Ok(management)
}
