//! Measures rooms (XEP-0045): the cost of a delivery in a small and a large room, the time for many
//! joins, and the memory per occupant.

use std::collections::HashSet;
use std::future::poll_fn;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use futures_util::future::try_join_all;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::fanout::{self, Broadcast};
use super::idle::pump;
use super::{Run, failed};
use crate::load::client::{Features, hold};
use crate::load::connection::Connection;
use crate::load::measure::{Meter, Subject, Workers, window};
use crate::load::report::Row;
use crate::load::scanner::{attribute, contains};
use crate::load::server::{Archive, Engine, Kind, Plan, ROOMS, Server};
use crate::load::stats::per_op_us;

/// The number of occupants in a room of the usual size.
const USUAL_SIZE: u32 = 200;
/// How often joining is measured, each time in a new room. The median is reported.
const ROUNDS: usize = 3;
/// The timeout for logins and joins.
pub const SETUP_TIMEOUT: Duration = Duration::from_secs(600);

fn delivery_row_name(occupants: u32, suffix: &str) -> String {
    format!("delivery in a room of {occupants}{suffix}")
}
/// The row for the time until all have joined.
const JOINS_ROW: &str = "200 enter a room";
/// The row for the memory of an occupant.
const OCCUPANT_ROW: &str = "memory per occupant";
/// The row for the memory of the same session before it joined.
const SESSION_ROW: &str = "memory per session outside";

/// Sends one groupchat message per round.
pub const BROADCAST: Broadcast = Broadcast {
    stanza_for: |round| {
        format!(
            "<message to='r0@{ROOMS}' type='groupchat' id='m{round}'>\
             <body>Shall we meet at the harbour at seven, or is that too late for you?</body></message>"
        )
    },
    is_delivery: |stanza| contains(stanza, "<body"),
    window: 1,
};

/// Measures each server in a room of the usual size with the same archiving, and Eider also in a large room.
pub async fn measure(run: &mut Run<'_>) -> Result<()> {
    let mut variants = vec![("", Archive::Off, Engine::Sqlite)];
    for engine in &run.options.engine {
        variants.push(match engine {
            Engine::Sqlite => (", archived, sqlite", Archive::On, Engine::Sqlite),
            Engine::Postgres => (", archived, postgres", Archive::On, Engine::Postgres),
        });
    }
    for occupants in [USUAL_SIZE, run.options.occupants] {
        for (suffix, archive, engine) in &variants {
            for kind in run.options.kinds() {
                let is_comparable = *archive == Archive::Off || *engine == Engine::Postgres;
                if kind.is_rival() && (occupants != USUAL_SIZE || !is_comparable) {
                    continue;
                }
                let plan = Plan {
                    archive: *archive,
                    engine: *engine,
                    ..Plan::accounts(occupants)
                };
                let row = Row::new(delivery_row_name(occupants, suffix), kind.name());
                match deliveries(run, kind, &plan, row).await {
                    Ok(row) => run.report.add(row),
                    Err(error) => failed("room", kind.name(), &error),
                }
            }
        }
    }
    for kind in run.options.kinds() {
        match joins_row(run, kind).await {
            Ok(row) => run.report.add(row),
            Err(error) => failed(JOINS_ROW, kind.name(), &error),
        }
        match memory(run, kind).await {
            Ok(rows) => rows.into_iter().for_each(|row| run.report.add(row)),
            Err(error) => failed(OCCUPANT_ROW, kind.name(), &error),
        }
    }
    Ok(())
}

/// Measures deliveries in a room of the usual size without an archive, as a baseline for other
/// scenarios.
pub async fn usual(run: &Run<'_>, kind: Kind) -> Result<Row> {
    let row = Row::new(delivery_row_name(USUAL_SIZE, ""), kind.name());
    deliveries(run, kind, &Plan::accounts(USUAL_SIZE), row).await
}

async fn deliveries(run: &Run<'_>, kind: Kind, plan: &Plan, row: Row) -> Result<Row> {
    let (mut server, connections) = start_all(run, kind, plan).await?;
    // In a large room, broadcasting every join would take long without affecting the measurement.
    let (roles, visible) = match plan.accounts {
        USUAL_SIZE => (&ROLES[..], USUAL_SIZE),
        _ => (&ROLES[..1], 1),
    };
    let (connections, _) = enter(connections, 0, roles, visible).await?;
    let (meter, mut workers) = (Arc::<Meter>::default(), Workers::new());
    fanout::begin(&mut workers, &meter, connections, BROADCAST)?;
    let row = row.note("latency: until the last occupant has it");
    let mut subject = Subject::Server(&mut server);
    window(&mut subject, run.options.timing(), &meter, workers, row).await
}

async fn joins_row(run: &Run<'_>, kind: Kind) -> Result<Row> {
    let (mut server, mut connections) = start_all(run, kind, &Plan::accounts(USUAL_SIZE)).await?;
    let cpu = server.cpu().server;
    let mut times = Vec::new();
    for room in 0..ROUNDS {
        let (joined, time) = enter(connections, room, &ROLES, USUAL_SIZE).await?;
        connections = joined;
        times.push(time);
    }
    server.check()?;
    times.sort();
    let joins = u64::from(USUAL_SIZE) * ROUNDS as u64;
    let row = Row::new(JOINS_ROW, kind.name())
        .value(times[ROUNDS / 2].as_secs_f64(), "s")
        .note("until everybody sees everybody; CPU of one that enters");
    Ok(Row {
        server_us: Some(per_op_us(server.cpu().server.saturating_sub(cpu), joins)),
        ..row
    })
}

/// Measures the memory of sessions, and then of the same sessions in rooms. A burst of joins allocates memory that later joins
/// reuse, so the sessions join in two halves and only the second counts.
async fn memory(run: &Run<'_>, kind: Kind) -> Result<[Row; 2]> {
    let half = run.options.idle_clients / USUAL_SIZE / 2;
    ensure!(half > 0, "fewer idle clients than two rooms have occupants");
    let count = 2 * half * USUAL_SIZE;
    let idle = Duration::from_secs(run.options.idle_seconds.into());
    let server = Server::start(kind, run.site, &Plan::accounts(count)).await?;
    let clients = server.clients();
    // The first login causes one-time allocations, and is not counted.
    clients.login(0, Features::ALL).await?.close().await?;
    let before = server.resident_kib();
    let connections = clients.login_all(0..count, 16, Features::ALL, SETUP_TIMEOUT);
    let mut outside = keep_reading(connections.await?, idle).await?.into_iter();
    let sessions = server.resident_kib();
    // The resident memory before any join, and after each half.
    let (mut inside, mut kib_at) = (JoinSet::new(), vec![sessions]);
    for rooms in [0..half, half..2 * half] {
        for room in rooms {
            let group = outside.by_ref().take(USUAL_SIZE as usize).collect();
            for connection in enter(group, room as usize, &ROLES, USUAL_SIZE).await?.0 {
                // Keep reading and acknowledging while other rooms fill, as real clients do.
                inside.spawn(pump(connection));
            }
        }
        tokio::time::sleep(idle).await;
        ensure!(inside.try_join_next().is_none(), "a client was cut off");
        kib_at.push(server.resident_kib());
    }
    let each = |from: u64, to: u64, of: u32| to.saturating_sub(from) as f64 / f64::from(of);
    let row = |name, kib| Row::new(name, kind.name()).value(kib, "KiB");
    let first_half_kib = each(kib_at[0], kib_at[1], count / 2);
    let note = format!(
        "in rooms of {USUAL_SIZE}; each of the first {} took {first_half_kib:.1}",
        count / 2
    );
    Ok([
        row(SESSION_ROW, each(before, sessions, count)).note(format!("{count} sessions")),
        row(OCCUPANT_ROW, each(kib_at[1], kib_at[2], count / 2)).note(note),
    ])
}

/// A server with all accounts logged in.
pub async fn start_all(
    run: &Run<'_>,
    kind: Kind,
    plan: &Plan,
) -> Result<(Server, Vec<Connection>)> {
    let server = Server::start(kind, run.site, plan).await?;
    let clients = server.clients();
    let connections = clients.login_all(0..plan.accounts, 16, Features::ALL, SETUP_TIMEOUT);
    let connections = connections.await?;
    Ok((server, connections))
}

/// Keeps the clients reading for `time`.
async fn keep_reading(connections: Vec<Connection>, time: Duration) -> Result<Vec<Connection>> {
    let (release, released) = watch::channel(false);
    let held = connections.into_iter();
    let held = try_join_all(held.map(|connection| hold(connection, released.clone())));
    let timer = async {
        tokio::time::sleep(time).await;
        release.send_replace(true);
    };
    tokio::join!(held, timer).0
}

/// Roles whose presence a room may show, the highest first.
pub const ROLES: [&str; 3] = ["moderator", "participant", "visitor"];

/// The first client creates a room that broadcasts the presence of `roles`, and the others join at once. Also returns the
/// time until each has seen `visible` occupants.
pub async fn enter(
    mut connections: Vec<Connection>,
    room: usize,
    roles: &[&str],
    visible: u32,
) -> Result<(Vec<Connection>, Duration)> {
    let room = format!("r{room}@{ROOMS}");
    create(connections.first_mut().context("no client")?, &room, roles).await?;
    join_all(connections, &room, visible).await
}

/// Joins all clients to the first one's room. Also returns the time until each has seen `visible` occupants.
pub async fn join_all(
    connections: Vec<Connection>,
    room: &str,
    visible: u32,
) -> Result<(Vec<Connection>, Duration)> {
    let begun = Instant::now();
    let entering = (0..).zip(connections).map(|(nick, connection)| {
        let inside = become_occupant(connection, room.to_owned(), nick, visible as usize);
        async move { tokio::spawn(inside).await? }
    });
    let entering = tokio::time::timeout(SETUP_TIMEOUT, try_join_all(entering));
    let connections = entering.await.context("not all joined")??;
    Ok((connections, begun.elapsed()))
}

/// Creates a room that shows the presence of these roles, and leaves its owner inside.
pub async fn create(owner: &mut Connection, room: &str, roles: &[&str]) -> Result<()> {
    owner.push_stanza(&join_presence(room, 0));
    owner.wait_for(is_subject).await?;
    let roles: String = roles
        .iter()
        .map(|role| format!("<value>{role}</value>"))
        .collect();
    let field = format!("<field var='muc#roomconfig_presencebroadcast'>{roles}</field>");
    configure(owner, room, &field).await
}

/// Submits these fields of a room's configuration form.
pub async fn configure(owner: &mut Connection, room: &str, fields: &str) -> Result<()> {
    let request = format!(
        "<iq type='set' id='make' to='{room}'><query xmlns='http://jabber.org/protocol/muc#owner'>\
         <x xmlns='jabber:x:data' type='submit'>\
         <field var='FORM_TYPE'><value>http://jabber.org/protocol/muc#roomconfig</value></field>\
         {fields}</x></query></iq>"
    );
    owner.ask(&request).await
}

/// The presence with which a client enters, without asking for history.
pub fn join_presence(room: &str, nick: u32) -> String {
    format!(
        "<presence to='{room}/{nick}'><x xmlns='http://jabber.org/protocol/muc'><history maxstanzas='0'/></x></presence>"
    )
}

/// Whether this is the room's subject, the last stanza of a join.
pub fn is_subject(stanza: &[u8]) -> bool {
    contains(stanza, "<subject") && !contains(stanza, "<body")
}

/// Joins, and waits for the subject and the expected occupants, including itself. The owner, nick 0, has already joined.
async fn become_occupant(
    mut connection: Connection,
    room: String,
    nick: u32,
    visible: usize,
) -> Result<Connection> {
    let mut is_inside = nick == 0;
    if !is_inside {
        connection.push_stanza(&join_presence(&room, nick));
    }
    let (mut seen, mut refused) = (HashSet::from([nick.to_string()]), None);
    while !is_inside || seen.len() < visible {
        poll_fn(|context| connection.poll_progress(context)).await?;
        connection.drain(|stanza| {
            let from = attribute(stanza, "from").and_then(|from| from.strip_prefix(&room));
            match from {
                Some(_) if attribute(stanza, "type") == Some("error") => {
                    refused = Some(String::from_utf8_lossy(stanza).into_owned());
                }
                Some(nick) if stanza.starts_with(b"<presence") => {
                    seen.insert(nick.trim_start_matches('/').to_owned());
                }
                from => is_inside |= from.is_some() && is_subject(stanza),
            }
        })?;
        ensure!(refused.is_none(), "{refused:?}");
    }
    Ok(connection)
}
