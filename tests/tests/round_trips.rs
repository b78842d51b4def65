//! The statements and sequential round trips to PostgreSQL that a login and a first message need, just after a restart.

mod library;
mod lockstep;
mod proxy;

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use eider_storage::{Config, PostgresConfig};
use eider_tests::harness::postgres::Postgres;
use eider_tests::harness::{Kind, Server};
use eider_tests::load::app::{self, App, CIRCLE};
use eider_tests::load::certs;
use eider_tests::load::client::{Clients, Features};
use eider_tests::load::connection::Endpoint;
use eider_tests::load::scanner::attribute;
use eider_tests::load::server::{HOST, Plan, ROOMS, Rosters, add_accounts};
use eider_tests::load::transport::TransportKind;
use tokio::task::spawn_blocking;

use self::lockstep::{Cost, Lockstep};
use self::proxy::Proxy;

const LOGIN_STATEMENTS_MAX: usize = 28;
/// The ten room archives are read two at a time (`archive.queries_per_account`).
const LOGIN_ROUND_TRIPS_MAX: usize = 16;
const FIRST_MESSAGE_ROUND_TRIPS_MAX: usize = 4;

const DATABASE: &str = "eider";
/// Ends a test that hangs.
const TIMEOUT: Duration = Duration::from_secs(300);

/// The runtime has one thread, as [`Lockstep`] requires.
#[tokio::test]
async fn a_login_and_a_first_message_ask_the_database_little() -> Result<()> {
    let [login, chat, room] = tokio::time::timeout(TIMEOUT, Box::pin(measure())).await??;
    println!("LOGIN: {login}\nCHAT: {chat}\nROOM: {room}");

    let mut findings = Vec::new();
    for (what, count, limit) in [
        (
            "statements of a login",
            login.statements,
            LOGIN_STATEMENTS_MAX,
        ),
        (
            "round trips of a login",
            login.round_trips,
            LOGIN_ROUND_TRIPS_MAX,
        ),
        (
            "round trips in a chat",
            chat.round_trips,
            FIRST_MESSAGE_ROUND_TRIPS_MAX,
        ),
        (
            "round trips in a room",
            room.round_trips,
            FIRST_MESSAGE_ROUND_TRIPS_MAX,
        ),
    ] {
        if !(1..=limit).contains(&count) {
            findings.push(format!("{count} {what}, instead of 1 to {limit}"));
        }
    }

    ensure!(findings.is_empty(), "{}", findings.join("\n"));
    Ok(())
}

async fn measure() -> Result<[Cost; 3]> {
    let database = Postgres::start(&["fsync=off"])?;
    let dsn = database.database(DATABASE)?;
    create_accounts(&dsn).await?;

    let config = format!("[storage]\nengine = 'postgres'\ndsn = '{dsn}'");
    let server = Arc::new(Server::start(Kind::Eider, &config)?);
    let clients = clients_of(&server)?;
    app::populate(&clients, CIRCLE).await.context("the setup")?;

    play(&clients, restart_in_lockstep(&server, &database).await?).await
}

/// Starts the server again, with empty caches and with the proxy before its database.
async fn restart_in_lockstep(server: &Arc<Server>, database: &Postgres) -> Result<Lockstep> {
    server.terminate()?;

    let proxy = Proxy::start(database.port, markers(database)?).await?;
    server.change_config(&format!(
        "storage.dsn = 'postgres://postgres@127.0.0.1:{}/{DATABASE}?sslmode=disable'",
        proxy.port
    ))?;
    let starting = server.clone();
    spawn_blocking(move || starting.run()).await??;

    let process = server.process_id().context("no process")?;
    Ok(Lockstep::new(proxy, process))
}

/// The costs of a login, of a first message in a chat, and of one in a room.
async fn play(clients: &Clients, mut steps: Lockstep) -> Result<[Cost; 3]> {
    // The first occupant loads each room, with five statements that later ones do not need.
    let mut occupant = App::connect(clients, 2, 2).await?;
    occupant.join_rooms().await?;

    let mut user = steps.run("session", App::connect(clients, 0, 0)).await?;
    steps.run("roster and presence", user.come_online()).await?;
    steps.run("own archive", user.read_own_archive()).await?;
    steps.run("joins", user.join_rooms()).await?;
    steps
        .run("room archives", user.read_room_archives())
        .await?;
    let login = steps.take_cost();

    let mut contact = clients.login(1, Features::ALL).await?;
    let in_chat = async {
        user.write("chat", &clients.jid(1), "first").await?;
        contact
            .wait_for(|stanza| attribute(stanza, "id") == Some("first"))
            .await
    };
    steps.run("until it arrives", in_chat).await?;
    let chat = steps.take_cost();

    // The first user's session has already sent a message.
    let rooms = app::rooms_of(2);
    let in_room = async {
        occupant.write("groupchat", &rooms[0], "first").await?;
        occupant.read("first").await
    };
    steps.run("until it is reflected", in_room).await?;

    Ok([login, chat, steps.take_cost()])
}

async fn create_accounts(dsn: &str) -> Result<()> {
    let plan = Plan {
        rosters: Rosters::Star,
        ..Plan::accounts(CIRCLE)
    };

    let storage = eider_storage::open(&Config::Postgres(PostgresConfig::new(dsn))).await?;
    add_accounts(storage.clone(), &plan).await?;
    storage.close().await;

    Ok(())
}

fn clients_of(server: &Server) -> Result<Clients> {
    let endpoint = Endpoint {
        address: (server.address, server.direct_port).into(),
        host: HOST.to_owned(),
        transport_kind: TransportKind::DirectTls,
        tls: certs::client_config()?,
    };

    Ok(Clients {
        endpoint,
        keys: Arc::default(),
    })
}

/// The bytes by which a statement can name an account, a room or a PEP node.
fn markers(database: &Postgres) -> Result<Vec<Vec<u8>>> {
    let mut markers = vec![
        format!("@{HOST}").into_bytes(),
        format!("@{ROOMS}").into_bytes(),
        // A query by time reads this, although it names nobody.
        b"clock_steps".to_vec(),
    ];

    // These ids are derived from the time, so no other parameter looks like one.
    let ids = "SELECT id FROM account UNION SELECT id FROM room UNION SELECT id FROM pubsub_node";
    for id in database.sql(DATABASE, ids)?.lines() {
        markers.push(id.parse::<i64>()?.to_be_bytes().to_vec());
        markers.push(id.as_bytes().to_vec());
    }

    // A parameter, and each element of an array, begins with its length.
    let names = "SELECT localpart FROM account UNION ALL SELECT name FROM room";
    for name in database.sql(DATABASE, names)?.lines() {
        let length = u32::try_from(name.len())?.to_be_bytes();
        markers.push([length.as_slice(), name.as_bytes()].concat());
    }

    Ok(markers)
}
