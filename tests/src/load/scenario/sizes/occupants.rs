//! One large archived room, whose home is killed. It broadcasts only the presence of moderators: otherwise the joins alone would
//! be the square of its size in stanzas.

use anyhow::{Context, Result};

use super::super::room;
use super::clients::{disconnect, each, fetch, join, message, read, resume};
use super::{Trial, add_accounts, door};
use crate::load::client::Wishes;
use crate::load::connection::Connection;
use crate::load::server::ROOMS;

/// Messages before the failover. One more follows it.
const MESSAGES: u32 = 20;

/// Fills the room, sends messages, kills the room's home, and checks that every occupant gets every message once.
pub async fn run(trial: &mut Trial<'_>, size: u32) -> Result<()> {
    let (members, room) = (trial.members, format!("r0@{ROOMS}"));
    add_accounts(members, size)?;
    let mut owner = door(members, 0).login(0, Wishes::ALL).await?;
    room::make(&mut owner, &room, &room::ROLES[..1]).await?;
    // A tenth is disconnected, so that 20,000 open files are enough for the others.
    let (away, connected) = (1..size / 10, size / 10..size);
    let visits = away.clone().map(|account| {
        let (clients, room) = (door(members, account), room.clone());
        async move {
            let mut connection = clients.login(account, Wishes::ALL).await?;
            join(&mut connection, &room, account).await?;
            disconnect(connection).await
        }
    });
    let mut states = each(visits).await?;

    let logins = connected.clone().map(|account| {
        let clients = door(members, account);
        async move { clients.login(account, Wishes::ALL).await }
    });
    let joins = connected.clone().zip(each(logins).await?);
    let joins = joins.map(|(nick, mut connection)| {
        let room = room.clone();
        async move {
            join(&mut connection, &room, nick)
                .await
                .map(|()| connection)
        }
    });
    let what = ("join", "joins; only moderators' presence is broadcast");
    let inside = trial
        .phase(what, connected.end - connected.start, each(joins))
        .await?;

    let what = (
        "delivery",
        "deliveries; a tenth of the occupants is disconnected",
    );
    let talking = talk(&mut owner, &room, inside);
    let inside = trial.phase(what, MESSAGES * size, talking).await?;
    states.extend(each(inside.into_iter().map(disconnect)).await?);
    let owner = disconnect(owner).await?;

    let homes = members.homes_of(std::slice::from_ref(&room)).await?;
    trial.kill(*homes.first().context("no home")?, size).await?;
    let fetches = (1..size).zip(states).map(|(account, old)| {
        let first = if away.contains(&account) { 0 } else { MESSAGES };
        fetch(door(members, account), account, old, first..MESSAGES + 1)
    });
    let returning = async {
        let mut owner = resume(&door(members, 0), 0, &owner).await?;
        owner.push_stanza(&message(&room, "groupchat", MESSAGES));
        read(&mut owner, MESSAGES..MESSAGES + 1).await?;
        each(fetches).await
    };
    let what = (
        "resume",
        "occupants, each still inside and with every message",
    );
    trial.phase(what, size, returning).await.map(drop)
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
    each(reads).await
}
