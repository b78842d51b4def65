//! One large archived room, whose home is killed. It broadcasts only the presence of moderators: otherwise the joins alone would
//! be the square of its size in stanzas.

use anyhow::{Context, Result};

use super::super::room;
use super::clients::{disconnect, fetch, join, log_in, message, read, resume, run_all};
use super::{Trial, add_accounts, clients_of};
use crate::load::client::Features;
use crate::load::connection::Connection;
use crate::load::server::ROOMS;

/// Messages before the failover. One more follows it.
const MESSAGES: u32 = 20;

/// Fills the room, sends messages, kills the room's home, and checks that every occupant gets every message once.
pub async fn run(trial: &mut Trial<'_>, size: u32) -> Result<()> {
    let (members, room) = (trial.members, format!("r0@{ROOMS}"));
    add_accounts(members, size)?;
    let mut owner = clients_of(members, 0).login(0, Features::ALL).await?;
    room::create(&mut owner, &room, &room::ROLES[..1]).await?;
    // A tenth is disconnected, so that 20,000 open files are enough for the others.
    let (away, connected) = (1..size / 10, size / 10..size);
    let visits = away.clone().map(|account| {
        let (clients, room) = (clients_of(members, account), room.clone());
        async move {
            let mut connection = log_in(&clients, account, Features::ALL).await?;
            join(&mut connection, &room, account).await?;
            disconnect(connection).await
        }
    });
    let mut resumable = run_all(visits).await?;

    let logins = connected.clone().map(|account| {
        let clients = clients_of(members, account);
        async move { log_in(&clients, account, Features::ALL).await }
    });
    let joins = connected.clone().zip(run_all(logins).await?);
    let joins = joins.map(|(nick, mut connection)| {
        let room = room.clone();
        async move {
            join(&mut connection, &room, nick)
                .await
                .map(|()| connection)
        }
    });
    let title = ("join", "joins; only moderators' presence is broadcast");
    let occupants = trial
        .phase(title, connected.end - connected.start, run_all(joins))
        .await?;

    let title = (
        "delivery",
        "deliveries; a tenth of the occupants is disconnected",
    );
    let talking = talk(&mut owner, &room, occupants);
    let occupants = trial.phase(title, MESSAGES * size, talking).await?;
    resumable.extend(run_all(occupants.into_iter().map(disconnect)).await?);
    let owner = disconnect(owner).await?;

    let homes = members.homes_of(std::slice::from_ref(&room)).await?;
    trial.kill(*homes.first().context("no home")?, size).await?;
    let fetches = (1..size).zip(resumable).map(|(account, old)| {
        let first = if away.contains(&account) { 0 } else { MESSAGES };
        let missed = first..MESSAGES + 1;
        fetch(clients_of(members, account), account, old, missed)
    });
    let returning = async {
        let mut owner = resume(&clients_of(members, 0), 0, &owner).await?;
        owner.push_stanza(&message(&room, "groupchat", MESSAGES));
        read(&mut owner, MESSAGES..MESSAGES + 1).await?;
        run_all(fetches).await
    };
    let title = (
        "resume",
        "occupants, each still inside and with every message",
    );
    trial.phase(title, size, returning).await.map(drop)
}

/// The owner sends the messages one after the other, and the others read them.
async fn talk(
    owner: &mut Connection,
    room: &str,
    others: Vec<Connection>,
) -> Result<Vec<Connection>> {
    for number in 0..MESSAGES {
        owner.push_stanza(&message(room, "groupchat", number));
        read(owner, number..number + 1).await?;
    }
    let reads = others.into_iter().map(|mut connection| async move {
        read(&mut connection, 0..MESSAGES)
            .await
            .map(|()| connection)
    });
    run_all(reads).await
}
