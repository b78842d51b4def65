//! One large room with the default settings. Its owner writes once a second, and the room's home is killed meanwhile.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures_util::future::try_join_all;
use tokio::sync::{Semaphore, watch};
use tokio::task::{JoinHandle, block_in_place};
use tokio::time::{Instant, sleep_until};

use super::super::room;
use super::clients::{
    AT_ONCE, disconnect, fetch, is_failure, join, log_in, message, resume, run_all,
};
use super::{Trial, add_accounts, clients_at, clients_of, settled};
use crate::load::client::{Clients, Features, hold, shown};
use crate::load::connection::Connection;
use crate::load::report::Row;
use crate::load::scanner::{attribute, contains, text_after};
use crate::load::server::ROOMS;
use crate::load::stats::Latencies;

/// The numbers of the messages before the kill, and of those from the kill on.
const STEADY: Range<u32> = 0..30;
const FAILOVER: Range<u32> = 30..50;
/// Additional occupants are disconnected, so that 20,000 open files are enough.
const CONNECTED_MAX: u32 = 19_000;

/// A connected occupant.
struct Listener {
    account: u32,
    connection: Connection,
    /// Set while the loss of a connection is expected.
    fallback: Option<Arc<Fallback>>,
    /// When each message of the last series arrived.
    arrivals: Vec<Instant>,
}

/// Where clients resume after the kill.
struct Fallback {
    survivors: Vec<Clients>,
    turns: Semaphore,
}

type Listening = JoinHandle<Result<Listener>>;

impl Listener {
    fn new(account: u32, connection: Connection) -> Self {
        Self {
            account,
            connection,
            fallback: None,
            arrivals: Vec::new(),
        }
    }

    /// Reads exactly these messages in the background.
    fn listen(mut self, numbers: Range<u32>) -> Listening {
        tokio::spawn(async move {
            self.arrivals.clear();
            for number in numbers {
                let read = self.read(number, None).await;
                read.with_context(|| format!("occupant {}", self.account))?;
            }
            Ok(self)
        })
    }

    /// Reads the next message, which must have this number. `sent` is that message, if this client has just sent it.
    async fn read(&mut self, number: u32, sent: Option<&str>) -> Result<()> {
        let is_next = |stanza: &[u8]| contains(stanza, "<body") || is_failure(stanza);
        let next = loop {
            match self.connection.wait_for(is_next).await {
                Ok(next) => break next,
                Err(error) => self.resume(error, sent).await?,
            }
        };
        let is_expected = text_after(&next, "<body") == Some(number.to_string().as_str());
        ensure!(
            is_expected && !is_failure(&next),
            "expected message {number}: {}",
            shown(&next)
        );
        self.arrivals.push(Instant::now());
        Ok(())
    }

    async fn resume(&mut self, error: anyhow::Error, sent: Option<&str>) -> Result<()> {
        let Some(fallback) = self.fallback.clone() else {
            return Err(error);
        };
        let _turn = fallback.turns.acquire().await?;
        let clients = &fallback.survivors[self.account as usize % fallback.survivors.len()];
        let old = self
            .connection
            .management
            .clone()
            .context("no stream management")?;
        self.connection = resume(clients, self.account, &old).await?;

        if let (Some(sent), Some(management)) = (sent, &mut self.connection.management)
            && management.acknowledged != management.sent
        {
            management.sent = management.acknowledged;
            self.connection.push_stanza(sent);
        }
        Ok(())
    }
}

/// Fills the room, measures its deliveries before and after a kill, and checks that every occupant gets every message once.
pub async fn run(trial: &mut Trial<'_>, size: u32) -> Result<()> {
    let (members, room) = (trial.members, format!("r0@{ROOMS}"));
    add_accounts(members, size)?;
    let mut owner = clients_of(members, 0).login(0, Features::ALL).await?;
    join(&mut owner, &room, 0).await?;
    room::configure(&mut owner, &room, "").await?;
    // As a moderator, the owner gets everybody's presence.
    let (release, released) = watch::channel(false);
    let owner = tokio::spawn(hold(owner, released));

    let connected = size.min(CONNECTED_MAX);
    let listening = fill(trial, &room, connected).await?;
    let visits = (connected..size).map(|account| {
        let (clients, room) = (clients_of(members, account), room.clone());
        async move {
            let mut connection = log_in(&clients, account, Features::ALL).await?;
            join(&mut connection, &room, account).await?;
            disconnect(connection).await
        }
    });
    let away = run_all(visits).await?;
    settled(members, size).await?;
    release.send_replace(true);
    let mut owner = Listener::new(0, owner.await??);

    let title = ("delivery", "deliveries, at one message a second");
    let deliveries = STEADY.len() as u32 * (connected - 1);
    let talking = talk(&room, &mut owner, listening, STEADY);
    let (mut listeners, delays) = trial.phase(title, deliveries, talking).await?;
    report(trial, "delay", delays);

    settled(members, size).await?;
    let homes = members.homes_of(std::slice::from_ref(&room)).await?;
    let home = *homes.first().context("no home")?;
    let survivors = (0..members.cluster.members.len()).filter(|member| *member != home);
    let fallback = Arc::new(Fallback {
        survivors: survivors
            .map(|member| clients_at(members, member))
            .collect(),
        turns: Semaphore::new(AT_ONCE),
    });
    for listener in listeners.iter_mut().chain([&mut owner]) {
        listener.fallback = Some(fallback.clone());
    }
    let listening = listeners
        .into_iter()
        .map(|one| one.listen(FAILOVER))
        .collect();
    let kill = async {
        // The first message is then on its way to the occupants.
        tokio::time::sleep(Duration::from_millis(10)).await;
        block_in_place(|| members.cluster.members[home].kill());
        anyhow::Ok(())
    };
    let ((listeners, delays), ()) =
        tokio::try_join!(talk(&room, &mut owner, listening, FAILOVER), kill)?;
    report(trial, "delay after a kill, none lost", delays);

    let fetches = (connected..size).zip(away).map(|(account, old)| {
        fetch(
            clients_of(members, account),
            account,
            old,
            STEADY.start..FAILOVER.end,
        )
    });
    run_all(fetches).await?;
    empty(trial, &room, listeners, owner.connection).await
}

/// Joins the accounts from 1 on, and measures the second half. The first 500 are sent each other's presence.
async fn fill(trial: &mut Trial<'_>, room: &str, end: u32) -> Result<Vec<Listening>> {
    let logins = (1..end).map(|account| {
        let clients = clients_of(trial.members, account);
        async move { Ok((account, log_in(&clients, account, Features::ALL).await?)) }
    });
    let mut first = run_all(logins).await?;
    let second = first.split_off(first.len() / 2);
    let join_all = |clients: Vec<(u32, Connection)>| {
        run_all(clients.into_iter().map(|(account, mut connection)| {
            let room = room.to_owned();
            async move {
                join(&mut connection, &room, account).await?;
                Ok(Listener::new(account, connection).listen(STEADY))
            }
        }))
    };

    let mut listening = join_all(first).await?;
    let (title, count) = (("join", "joins of the second half"), second.len() as u32);
    listening.extend(trial.phase(title, count, join_all(second)).await?);
    Ok(listening)
}

/// The owner sends these messages, one a second. Also returns how long their deliveries took, from the time at which each was due.
async fn talk(
    room: &str,
    owner: &mut Listener,
    listening: Vec<Listening>,
    numbers: Range<u32>,
) -> Result<(Vec<Listener>, Latencies)> {
    let begun = Instant::now();
    let due = |index: u64| begun + Duration::from_secs(index);
    let writing = async {
        for (index, number) in (0..).zip(numbers) {
            sleep_until(due(index)).await;
            let stanza = message(room, "groupchat", number);
            owner.connection.push_stanza(&stanza);
            owner
                .read(number, Some(&stanza))
                .await
                .context("the owner")?;
        }
        anyhow::Ok(())
    };
    let reading = try_join_all(listening.into_iter().map(|task| async { task.await? }));
    let ((), listeners) = tokio::try_join!(writing, reading)?;

    let mut latencies = Latencies::default();
    for listener in &listeners {
        for (index, arrival) in (0..).zip(&listener.arrivals) {
            latencies.add(arrival.duration_since(due(index)).as_nanos() as u64);
        }
    }
    Ok((listeners, latencies))
}

fn report(trial: &mut Trial<'_>, name: &str, mut latencies: Latencies) {
    let row = Row::new(format!("{}, {name}", trial.label), "eider");
    let slowest = latencies.percentile_ms(100.0).unwrap_or_default();
    trial.report.add(Row {
        p50_ms: latencies.percentile_ms(50.0),
        p99_ms: latencies.percentile_ms(99.0),
        ..row.note(format!(
            "of all deliveries; the slowest took {slowest:.0} ms"
        ))
    });
}

/// The half of the occupants that joined last leaves again.
async fn empty(
    trial: &mut Trial<'_>,
    room: &str,
    mut all: Vec<Listener>,
    owner: Connection,
) -> Result<()> {
    let (_release, released) = watch::channel(false);
    let owner = tokio::spawn(hold(owner, released));
    let leaving = all.split_off(all.len() / 2);
    let (title, count) = (
        ("leave", "departures of the second half"),
        leaving.len() as u32,
    );
    let departures = leaving.into_iter().map(|mut one| {
        let presence = format!("<presence to='{room}/{}' type='unavailable'/>", one.account);
        async move {
            one.connection.push_stanza(&presence);
            let is_last = |stanza: &[u8]| {
                let is_own = contains(stanza, "code='110'");
                contains(stanza, "<body")
                    || (is_own && attribute(stanza, "type") == Some("unavailable"))
            };
            let last = one.connection.wait_for(is_last).await?;
            let has_left = last.starts_with(b"<presence") && !is_failure(&last);
            ensure!(has_left, "unexpected {}", shown(&last));
            Ok(())
        }
    });
    let outcome = trial.phase(title, count, run_all(departures)).await;
    owner.abort();
    outcome.map(drop)
}
