//! During an overload, a session gives priority only to logins from its own address. Otherwise a stranger's waiting time would
//! show that the session exists.

use std::net::Ipv4Addr;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use eider_tests::harness::postgres::Postgres;
use eider_tests::harness::{Cluster, DelayProxy, Server};
use eider_tests::scripts::client::{Client, Endpoint, SASL, SM, Transport};
use eider_tests::scripts::run::PASSWORD;
use eider_tests::scripts::xml;
use sqlx::{Connection, PgConnection};
use tokio::net::{TcpListener, TcpSocket};
use tokio::task::block_in_place;

use super::{log_in, start};
use crate::cluster::homes::{until_taken_over, users_at};
use crate::waiting::until;

const USUAL_ADDRESS: Ipv4Addr = Ipv4Addr::LOCALHOST;
const OTHER_ADDRESS: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 77);
const ROUND_TRIP: Duration = Duration::from_millis(150);
/// Enough logins to fill the queue of one connection, and few enough that none is refused.
const CROWD: usize = 8;

/// Opens a stream that reaches the server from this loopback address.
async fn open_from(address: Ipv4Addr, server: &Server, user: &str) -> Result<Client> {
    let relay = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
    let endpoint = Endpoint {
        address: Ipv4Addr::LOCALHOST,
        ports: [relay.local_addr()?.port(); 3],
        domain: server.domain.clone(),
        tls: server.tls_config()?,
    };
    let socket = TcpSocket::new_v4()?;
    socket.bind((address, 0).into())?;
    let direct_tls = (server.address, server.ports()[1]);
    let mut outgoing = socket.connect(direct_tls.into()).await?;
    tokio::spawn(async move {
        let (mut incoming, _) = relay.accept().await?;
        tokio::io::copy_bidirectional(&mut incoming, &mut outgoing).await
    });

    let mut client = Client::connect_to(Transport::Direct, &endpoint, user).await?;
    client.open().await?;
    Ok(client)
}

/// Sends the first message of SCRAM, which the server answers after the login queue and one statement.
async fn begin_login(client: &mut Client) -> Result<()> {
    let first = BASE64.encode(format!("n,,n={},r=nonce", client.user));
    let auth = format!("<auth xmlns='{SASL}' mechanism='SCRAM-SHA-256'>{first}</auth>");
    client.send(auth.as_bytes()).await
}

async fn until_admitted(client: &mut Client) -> Result<()> {
    let answer = client.until(|node| node.ns == SASL).await?;
    ensure!(answer.name == "challenge", "{answer}");
    Ok(())
}

async fn logins_waiting(server: &Server) -> Result<u32> {
    let metrics = server.metrics().await?;
    let mut lines = metrics.lines();
    let value = lines.find_map(|line| line.strip_prefix("eider_logins_waiting "));
    Ok(value.context("no such metric")?.parse()?)
}

/// A server's way to its database.
struct Database {
    dsn: String,
    proxy: DelayProxy,
}

impl Database {
    /// Overloads the server, and expects a login from `session_address` to overtake an earlier one to the same account.
    async fn expect_priority(
        &self,
        server: &Server,
        user: &str,
        session_address: Ipv4Addr,
    ) -> Result<()> {
        let mut owner = open_from(session_address, server, user).await?;
        let mut stranger = open_from(Ipv4Addr::new(127, 0, 0, 78), server, user).await?;

        // The server learns from these how long a statement takes.
        self.proxy.set(ROUND_TRIP);
        for _ in 0..16 {
            let mut client = open_from(USUAL_ADDRESS, server, "nobody").await?;
            begin_login(&mut client).await?;
            until_admitted(&mut client).await?;
        }
        let mut crowd = Vec::new();
        for number in 0..CROWD {
            crowd.push(open_from(USUAL_ADDRESS, server, &format!("nobody-{number}")).await?);
        }

        let mut lock = PgConnection::connect(&self.dsn).await?;
        let locking = sqlx::raw_sql("BEGIN; LOCK TABLE account");
        locking.execute(&mut lock).await?;
        for client in &mut crowd {
            begin_login(client).await?;
        }
        until(
            "logins wait",
            async || Ok(logins_waiting(server).await? > 0),
        )
        .await?;
        for client in [&mut stranger, &mut owner] {
            let before = logins_waiting(server).await?;
            begin_login(client).await?;
            let is_waiting = async || Ok(logins_waiting(server).await? > before);
            until("the login waits", is_waiting).await?;
        }
        lock.close().await?;

        let is_owner_first = tokio::select! {
            biased;
            admitted = until_admitted(&mut owner) => admitted.map(|()| true)?,
            admitted = until_admitted(&mut stranger) => admitted.map(|()| false)?,
        };
        ensure!(is_owner_first, "the stranger was admitted first");

        self.proxy.set(Duration::ZERO);
        let has_drained = async || Ok(logins_waiting(server).await? == 0);
        until("no login waits", has_drained).await
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_the_address_of_a_session_goes_first_also_after_a_restart() -> Result<()> {
    let postgres = Postgres::start(&["fsync=off"])?;
    let database = Database {
        dsn: postgres.database("eider")?,
        proxy: DelayProxy::start(postgres.port)?,
    };
    let port = database.proxy.port;
    let dsn = format!("postgres://postgres@127.0.0.1:{port}/eider");
    let server = start(&dsn, ", login_connections = 1").await?;
    let mut anna = log_in(&server, "anna").await?;
    anna.enable_sm(true, true).await?;
    database
        .expect_priority(&server, "anna", USUAL_ADDRESS)
        .await?;

    block_in_place(|| server.terminate().and_then(|_| server.run()))?;
    database
        .expect_priority(&server, "anna", USUAL_ADDRESS)
        .await
}

/// The session's address changes with a resumption. The logins reach a member that is not the account's home.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_the_last_address_of_a_session_goes_first_after_a_failover() -> Result<()> {
    let postgres = Postgres::start(&["fsync=off", "max_connections=300"])?;
    let (port, proxy) = (postgres.port, DelayProxy::start(postgres.port)?);
    let options =
        "login = { attempts_per_account = 0, attempts_per_address = 0, iterations = 4096 }";
    let cluster = Cluster::plan(postgres.into(), 3, options)?;
    let dsn = cluster.dsn.clone();
    let delayed = dsn.replace(&format!(":{port}/"), &format!(":{}/", proxy.port));
    for member in &cluster.members {
        member.change_config(&format!(
            "[storage]\ndsn = '{delayed}'\nlogin_connections = 1"
        ))?;
    }
    let keeper = block_in_place(|| {
        cluster.run(&[0, 1, 2])?;
        cluster.await_balanced()?;
        cluster.wait_until_fault_tolerant()?;
        cluster.await_keeper()
    })?;
    let home = cluster.other_than(keeper);
    let users = users_at(&cluster, home, 1).await?;
    let (server, user) = (&cluster.members[keeper], &users[0]);
    server.add_accounts(&users, PASSWORD).await?;

    let mut first = log_in(server, user).await?;
    first.enable_sm(true, true).await?;
    first.barrier().await?;
    let mut second = open_from(OTHER_ADDRESS, server, user).await?;
    second.authenticate(PASSWORD).await?;
    let (id, h) = (xml::escape(&first.management.id), first.management.h);
    let resume = format!("<resume xmlns='{SM}' previd='{id}' h='{h}'/>");
    second.send(resume.as_bytes()).await?;
    second.until(|node| node.name == "resumed").await?;
    second
        .ask("get", "roster", "<query xmlns='jabber:iq:roster'/>")
        .await?;
    second.cut();

    cluster.members[home].kill();
    let jid = format!("{user}@localhost");
    until_taken_over(&cluster, &jid).await?;
    let new_home = cluster.homes_of(&[jid]).await?.remove(0);
    let is_at_keeper = new_home == cluster.id_of(keeper).await?;
    let other = if is_at_keeper {
        3 - home - keeper
    } else {
        keeper
    };

    let database = Database { dsn, proxy };
    database
        .expect_priority(&cluster.members[other], user, OTHER_ADDRESS)
        .await
}
