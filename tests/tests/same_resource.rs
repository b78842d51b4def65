//! Programs such as Home Assistant log in once for each notification, always with the same resource.

use std::sync::Arc;

use anyhow::{Result, ensure};
use eider_tests::harness::{Cluster, Kind, Server};
use eider_tests::scripts::client::{Client, Transport};
use eider_tests::scripts::run::PASSWORD;
use futures_util::future::try_join_all;

const NOTIFICATIONS: usize = 5;

async fn authenticated(server: &Server) -> Result<Client> {
    let mut client = Client::connect(server, "house", true).await?;
    client.open().await?;
    client.authenticate(PASSWORD).await?;
    Ok(client)
}

async fn notify(mut client: Client) -> Result<()> {
    client.bind("home-assistant").await?;
    // This round trip gives the other logins time to ask for the resource.
    client.barrier().await?;
    let message = "<message to='anna@localhost/phone' type='chat'><body>Smoke</body></message>";
    client.send(message.as_bytes()).await?;
    client.close().await
}

/// Sends the notifications at once, through each of the servers in turn.
async fn all_arrive(servers: &[Arc<Server>]) -> Result<()> {
    let users = ["anna", "house"].map(str::to_owned);
    servers[0].add_accounts(&users, PASSWORD).await?;
    let login = ("anna", PASSWORD);
    let mut anna = Client::log_in(Transport::Direct, &servers[0], login, "phone").await?;

    let logins = servers.iter().cycle().take(NOTIFICATIONS);
    let senders = try_join_all(logins.map(|server| authenticated(server))).await?;
    try_join_all(senders.into_iter().map(notify)).await?;

    for _ in 0..NOTIFICATIONS {
        let message = anna.until(|node| node.name == "message").await?;
        ensure!(message.to_string().contains("Smoke"), "{message}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn simultaneous_notifications_all_arrive() -> Result<()> {
    all_arrive(&[Arc::new(Server::start(Kind::Eider, "")?)]).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn simultaneous_notifications_all_arrive_in_a_cluster() -> Result<()> {
    let cluster = Cluster::start(2, "")?;
    all_arrive(&cluster.members).await
}
