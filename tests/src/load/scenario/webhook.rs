//! The events a second that reach a slow webhook, from many accounts and rooms, and each one's in order.

use std::collections::HashMap;
use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use futures_util::future::try_join_all;
use serde_json::json;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio::task::{JoinSet, block_in_place};

use super::Run;
use super::features::{exchange, ping};
use super::setup::{clients_of, fill, start_postgres};
use crate::harness::{Kind, Server, WEBHOOK_SECRET, free_port};
use crate::load::client::Features;
use crate::load::connection::Connection;
use crate::load::report::Row;
use crate::load::server::{Engine, Plan, ROOMS};

const ANSWER_TIME: Duration = Duration::from_millis(100);
const CONCURRENT_CALLS: u32 = 256;
/// Each sender writes to its own room and its own recipients, in turn.
const SENDERS: u32 = 25;
const RECIPIENTS_EACH: u32 = 39;
const ROUNDS: u32 = 20;
const EVENTS: u32 = SENDERS * (RECIPIENTS_EACH + 1) * ROUNDS;
const SILENCE_MAX: Duration = Duration::from_secs(60);

pub async fn measure(run: &mut Run<'_>) -> Result<()> {
    for engine in &run.options.engine {
        let rate = Box::pin(rate(*engine)).await?;
        let title = format!("webhook that takes 100 ms, {}", engine.name());
        let note = format!("{EVENTS} events in order, concurrent_calls = {CONCURRENT_CALLS}");
        run.report
            .add(Row::new(title, "Eider").value(rate, "events/s").note(note));
    }
    Ok(())
}

async fn rate(engine: Engine) -> Result<f64> {
    let port = free_port()?;
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port)).await?;
    let (accepted, mut events) = mpsc::unbounded_channel();
    let router = axum::Router::new().fallback(move |body: String| {
        let accepted = accepted.clone();
        async move {
            tokio::time::sleep(ANSWER_TIME).await;
            let _ = accepted.send(body);
        }
    });
    let mut receiver = JoinSet::new();
    receiver.spawn(async move { axum::serve(listener, router).await });

    let config = format!(
        "limits.sessions_per_address = 0
         [[hooks]]\nname = 'slow'\nevents = ['message', 'room_message']\nurl = 'http://127.0.0.1:{port}/'
         secret = '{WEBHOOK_SECRET}'\nconcurrent_calls = {CONCURRENT_CALLS}"
    );
    let server = Server::plan(Kind::Eider, &config)?;
    let postgres = (engine == Engine::Postgres).then(|| block_in_place(start_postgres));
    let postgres = postgres.transpose()?;
    let plan = Plan::accounts(SENDERS * (RECIPIENTS_EACH + 1));
    fill(&server, postgres.as_ref(), &plan).await?;
    block_in_place(|| server.run())?;
    let mut senders = log_in(&server).await?;

    let began = Instant::now();
    let sending = senders
        .iter_mut()
        .map(|(client, targets)| send(client, targets));
    tokio::try_join!(try_join_all(sending), receive(&mut events))?;
    Ok(f64::from(EVENTS) / began.elapsed().as_secs_f64())
}

/// The senders, each with the attributes of its messages: one for its room, and one for each recipient.
async fn log_in(server: &Server) -> Result<Vec<(Connection, Vec<String>)>> {
    let clients = clients_of(server)?;
    let token = server.token("load --scope all").await?;

    let mut senders = Vec::new();
    for index in 0..SENDERS {
        let room = format!("room{index}@{ROOMS}");
        let arguments = json!({ "room": room, "owner": clients.jid(index) });
        let created = server.api(&token, "room-create", arguments).await?;
        ensure!(created.status == 200, "{}", created.body);
        let mut client = clients.login(index, Features::LOGIN).await?;
        let join = format!(
            "<presence to='{room}/owner'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
        );
        client.push(&join);
        client
            .wait_for(|stanza| String::from_utf8_lossy(stanza).contains("<subject"))
            .await?;

        let first = SENDERS + index * RECIPIENTS_EACH;
        let chats = (first..first + RECIPIENTS_EACH)
            .map(|to| format!("type='chat' to='{}'", clients.jid(to)));
        let targets = chats.chain([format!("type='groupchat' to='{room}'")]);
        senders.push((client, targets.collect()));
    }
    Ok(senders)
}

async fn send(client: &mut Connection, targets: &[String]) -> Result<()> {
    for round in 0..ROUNDS {
        let mut stanzas = String::new();
        for target in targets {
            let subject = target.rsplit('\'').nth(1).unwrap_or_default();
            stanzas += &format!("<message {target}><body>~{subject}~{round}~</body></message>");
        }
        exchange(client, &(stanzas + &ping())).await?;
    }
    Ok(())
}

/// Waits until the webhook has accepted all events, and checks their order.
async fn receive(events: &mut mpsc::UnboundedReceiver<String>) -> Result<()> {
    let mut next_rounds = HashMap::<String, u32>::new();
    let mut count = 0;
    while count < EVENTS {
        let body = tokio::time::timeout(SILENCE_MAX, events.recv()).await;
        let body = body
            .ok()
            .flatten()
            .with_context(|| format!("only {count} events have arrived"))?;
        let mut parts = body.split('~').skip(1);
        // Creating a room causes other events.
        let Some((subject, round)) = parts.next().zip(parts.next()) else {
            continue;
        };
        let next = next_rounds.entry(subject.to_owned()).or_default();
        ensure!(
            round.parse() == Ok(*next),
            "{subject} got event {round} instead of {next}"
        );
        *next += 1;
        count += 1;
    }
    Ok(())
}
