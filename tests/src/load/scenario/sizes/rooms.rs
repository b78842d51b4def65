//! Many public, persistent rooms, of which one in twenty is in use when a member is killed.

use anyhow::Result;
use tokio::task::block_in_place;

use super::super::room;
use super::clients::{disconnect, join, log_in, message, read, resume, run_all};
use super::{Trial, add_accounts, clients_of, fill};
use crate::load::client::Features;
use crate::load::connection::Connection;
use crate::load::server::{HOST, Members, ROOMS};

/// One in this many rooms is in use.
const USED_STEP: u32 = 20;
/// The rooms that one client is in.
const PER_CLIENT: u32 = 20;
/// Pages of the room list that are requested.
const PAGES: u32 = 1_000;
/// Rooms that clients create and destroy.
const CREATED: u32 = 500;

/// Stores the rooms, lists and creates some, uses others, and kills the keeper and starts it again.
pub async fn run(trial: &mut Trial<'_>, size: u32) -> Result<()> {
    let (members, clients) = (trial.members, (size / USED_STEP).div_ceil(PER_CLIENT));
    add_accounts(members, clients.max(CREATED))?;
    add_rooms(members, size).await?;
    let title = ("list", "pages of service discovery");
    trial.phase(title, PAGES, list(members, size)).await?;
    let creations = (0..CREATED).map(|account| {
        let clients = clients_of(members, account);
        async move {
            let mut connection = log_in(&clients, account, Features::LOGIN).await?;
            room::create(
                &mut connection,
                &format!("new{account}@{ROOMS}"),
                &room::ROLES,
            )
            .await?;
            connection.close().await
        }
    });
    let title = ("create", "temporary rooms, each with a login");
    trial.phase(title, CREATED, run_all(creations)).await?;

    let visits = (0..clients).map(|account| {
        let clients = clients_of(members, account);
        async move {
            let mut connection = log_in(&clients, account, Features::ALL).await?;
            for room in rooms_of(account) {
                join(&mut connection, &room, account).await?;
            }
            write_to_rooms(&mut connection, account, 0).await?;
            disconnect(connection).await
        }
    });
    let title = ("use", "rooms loaded, joined and written to");
    let used = clients * PER_CLIENT;
    let resumable = trial.phase(title, used, run_all(visits)).await?;

    let keeper = block_in_place(|| members.cluster.await_keeper())?;
    trial.kill(keeper, clients).await?;
    let returns = (0..clients).zip(resumable).map(|(account, old)| {
        let clients = clients_of(members, account);
        async move {
            let mut connection = resume(&clients, account, &old).await?;
            write_to_rooms(&mut connection, account, 1).await
        }
    });
    let title = ("resume", "rooms written to without a new join");
    trial.phase(title, used, run_all(returns)).await?;

    let restart = async {
        block_in_place(|| {
            members.cluster.run(&[keeper])?;
            members.cluster.await_balanced()
        })
    };
    let title = (
        "rebalance",
        "loaded rooms, until the restarted member has its share",
    );
    trial.phase(title, used, restart).await.map(drop)
}

/// Creates one room with the command, and copies it in the database. Each owner has ten.
async fn add_rooms(members: &Members, size: u32) -> Result<()> {
    let create = format!("room create r0@{ROOMS} membersonly=0 publicroom=1 --owner u0@{HOST}");
    let create: Vec<String> = create.split(' ').map(str::to_owned).collect();
    members.cluster.members[0].command(&create, "").await?;
    let insert = format!(
        "WITH made AS (INSERT INTO room (service, name, config, subject, public, persistent, created_at)
                       SELECT service, 'r' || n, config, subject, public, persistent, created_at
                       FROM room, generate_series(1, {size} - 1) n RETURNING id, name),
         owners AS (INSERT INTO archive_owner (owner) SELECT id FROM made)
         INSERT INTO room_affiliation (room, jid, affiliation)
         SELECT id, 'u' || substr(name, 2)::int / 10 || '@{HOST}', 'owner' FROM made"
    );
    fill(members, &insert)
}

/// Requests pages from all parts of the list.
async fn list(members: &Members, size: u32) -> Result<()> {
    let mut connection = clients_of(members, 0).login(0, Features::LOGIN).await?;
    for page in 0..PAGES {
        let after = u64::from(page) * u64::from(size) / u64::from(PAGES);
        let request = format!(
            "<iq type='get' id='list' to='{ROOMS}'><query xmlns='http://jabber.org/protocol/disco#items'>\
             <set xmlns='http://jabber.org/protocol/rsm'><after>r{after}@{ROOMS}</after></set></query></iq>"
        );
        connection.ask(&request).await?;
    }
    connection.close().await
}

fn rooms_of(account: u32) -> impl Iterator<Item = String> {
    let places = account * PER_CLIENT..(account + 1) * PER_CLIENT;
    places.map(|place| format!("r{}@{ROOMS}", place * USED_STEP))
}

/// Sends a message to each of the account's rooms, and reads it back.
async fn write_to_rooms(connection: &mut Connection, account: u32, number: u32) -> Result<()> {
    for room in rooms_of(account) {
        connection.push_stanza(&message(&room, "groupchat", number));
        read(connection, number..number + 1).await?;
    }
    Ok(())
}
