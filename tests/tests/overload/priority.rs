//! During an overload, a session gives priority only to logins from its last address. It must therefore keep that address.

use std::net::Ipv4Addr;

use anyhow::Result;
use eider_tests::harness::postgres::Postgres;
use eider_tests::harness::{Cluster, Kind, Server};
use eider_tests::scripts::client::{Client, Endpoint, SM, Transport};
use eider_tests::scripts::run::PASSWORD;
use eider_tests::scripts::xml;
use tokio::net::{TcpListener, TcpSocket};
use tokio::task::block_in_place;

use super::log_in;
use crate::cluster::homes::{until_taken_over, users_at};
use crate::waiting::until;

const OTHER_ADDRESS: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 77);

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

/// Leaves a disconnected session that was last resumed from `OTHER_ADDRESS`.
async fn change_networks(server: &Server, user: &str) -> Result<()> {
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
    Ok(())
}

/// A disconnected session does not list its address, but an access rule for that address ends it.
async fn expect_last_address(servers: &[&Server]) -> Result<()> {
    let has_session = async || {
        let words = ["session", "list", "--json"].map(str::to_owned);
        let list = servers[0].command(&words, "").await?;
        anyhow::Ok(list.contains("@localhost/"))
    };
    until("the session is back", has_session).await?;

    for server in servers {
        server.change_config(&format!(
            "[[access.rules]]\nactions = ['login']\nallow = false\nnetworks = ['{OTHER_ADDRESS}']"
        ))?;
        server.command(&["reload".to_owned()], "").await?;
    }
    until("the rule ends it", async || Ok(!has_session().await?)).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_session_keeps_its_last_address_after_a_restart() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    server.add_accounts(&["anna".to_owned()], PASSWORD).await?;
    change_networks(&server, "anna").await?;

    block_in_place(|| server.terminate().and_then(|_| server.run()))?;
    expect_last_address(&[&server]).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_session_keeps_its_last_address_after_a_failover() -> Result<()> {
    let postgres = Postgres::start(&["fsync=off", "max_connections=300"])?;
    let cluster = Cluster::plan(postgres.into(), 3, "")?;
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
    change_networks(server, user).await?;

    cluster.members[home].kill();
    until_taken_over(&cluster, &format!("{user}@localhost")).await?;
    expect_last_address(&[server, &cluster.members[3 - home - keeper]]).await
}
