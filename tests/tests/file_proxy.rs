//! Transfers through the SOCKS5 proxy: relaying, limits, quotas and usage records. Protocol scripts cover the requests to it.
//!
//! Both parties of a transfer (XEP-0065) connect to the proxy and name the same stream, which has the id `sid`. The requester
//! then *activates* the stream with an IQ, and the proxy starts to relay. Here the test opens both connections itself, so `PEER`
//! is only a name. A transfer *reserves* bytes from the monthly quotas before it relays them, and returns the unused rest when it
//! ends. Its *usage record* is then sent to a webhook, which the test provides.

use std::net::SocketAddr;

use anyhow::{Context, Result, ensure};
use eider_tests::harness::{BYTESTREAMS, Bytestream, Cluster, Kind, Server, Webhook};
use eider_tests::scripts::client::{Client, TIMEOUT, Transport};
use eider_tests::scripts::run::PASSWORD;
use serde_json::Value;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::commands::{refused, run};
use crate::waiting::until;

const PEER: &str = "peer@far.example/x";

/// A logged-in client, with the address of the proxy that it was given.
pub struct User {
    client: Client,
    pub proxy: SocketAddr,
}

impl User {
    pub async fn log_in(server: &Server, name: &str) -> Result<User> {
        let mut client =
            Client::log_in(Transport::Direct, server, (name, PASSWORD), "phone").await?;
        let query = format!("<query xmlns='{BYTESTREAMS}'/>");
        let iq = format!("<iq type='get' id='address' to='proxy.localhost'>{query}</iq>");
        client.send(iq.as_bytes()).await?;
        let answer = client
            .until(|node| node.attr("id") == Some("address"))
            .await?;
        let query = answer.child("query", BYTESTREAMS);
        let host = query.and_then(|query| query.child("streamhost", BYTESTREAMS));
        let address = host.and_then(|host| host.attr("host").zip(host.attr("port")));
        let (host, port) = address.with_context(|| answer.to_string())?;
        let proxy = format!("{host}:{port}").parse()?;
        Ok(User { client, proxy })
    }

    fn stream<'a>(&'a self, sid: &'a str) -> Bytestream<'a> {
        Bytestream {
            sid,
            requester: &self.client.jid,
            target: PEER,
        }
    }

    async fn connect(&self, sid: &str) -> Result<TcpStream> {
        self.stream(sid).connect(self.proxy).await
    }

    /// Asks for the activation. The error contains the server's answer.
    async fn activate(&mut self, sid: &str) -> Result<()> {
        let iq = self.stream(sid).activation("proxy.localhost");
        self.client.send(iq.as_bytes()).await?;
        let answer = self
            .client
            .until(|node| node.attr("id") == Some("activate"));
        let answer = answer.await?;
        ensure!(answer.summary() == "iq result", "{answer}");
        Ok(())
    }

    /// Connects both parties of a stream, and activates it.
    pub async fn open(&mut self, sid: &str) -> Result<[TcpStream; 2]> {
        let sockets = [self.connect(sid).await?, self.connect(sid).await?];
        self.activate(sid).await?;
        Ok(sockets)
    }
}

/// Checks that `result` is an error whose text contains `reason`.
pub fn fails<T>(result: Result<T>, reason: &str) -> Result<()> {
    let error = result.err().with_context(|| format!("no {reason}"))?;
    ensure!(error.to_string().contains(reason), "{error}");
    Ok(())
}

async fn read_to_end(socket: &mut TcpStream) -> Result<Vec<u8>> {
    let mut bytes = Vec::new();
    timeout(4 * TIMEOUT, socket.read_to_end(&mut bytes)).await??;
    Ok(bytes)
}

/// Sends bytes, half-closes, and returns what has arrived. The proxy may cut the sender off.
pub async fn send([sender, receiver]: &mut [TcpStream; 2], bytes: &[u8]) -> Result<Vec<u8>> {
    let sending = async {
        let _ = sender.write_all(bytes).await;
        let _ = sender.shutdown().await;
    };
    tokio::join!(sending, read_to_end(receiver)).1
}

/// Waits for the next usage record, and checks its size and outcome.
async fn expect_usage_record(hook: &mut Webhook, bytes: usize, outcome: &str) -> Result<Value> {
    let event = hook.call().await?.answer(204, "");
    let data = &event["data"];
    let fits = event["type"] == "transfer" && data["bytes"] == bytes && data["outcome"] == outcome;
    ensure!(fits, "{event}");
    Ok(data.clone())
}

async fn start(options: &str) -> Result<(Server, Webhook, User)> {
    let hook = Webhook::start().await?;
    let billing = hook.section("billing", "events = ['transfer']");
    let config = format!("[file_proxy]\nenabled = true\n{options}{billing}");
    let server = Server::start(Kind::Eider, &config)?;
    server.add_accounts(&["anna".to_owned()], PASSWORD).await?;
    let anna = User::log_in(&server, "anna").await?;
    Ok((server, hook, anna))
}

async fn reconfigure(server: &Server, config: &str) -> Result<()> {
    server.change_config(config)?;
    run(server, "reload", "").await.map(drop)
}

#[tokio::test]
async fn a_transfer_is_relayed_in_both_directions_and_recorded() -> Result<()> {
    let (server, mut hook, mut anna) = start("").await?;
    let mut target = anna.connect("one").await?;
    target.write_all(b"early, ").await?;
    // A stream cannot be activated while only one party is connected.
    fails(anna.activate("one").await, "not-allowed")?;
    let requester = anna.connect("one").await?;
    // A third connection is refused. The reply's first bytes are the SOCKS version, 5, and the code 2 for "not allowed".
    fails(anna.connect("one").await, "refused with 0502")?;
    anna.activate("one").await?;
    // After the activation, no connections wait under this id, so the stream is unknown.
    fails(anna.activate("one").await, "not-authorized")?;
    // The file is larger than the first reservation of 16 MiB, so the transfer must reserve again.
    let file: Vec<u8> = (0..=250).collect::<Vec<u8>>().repeat(70_000);
    let mut sockets = [requester, target];
    ensure!(send(&mut sockets, &file).await? == file);
    // The other direction is still open. It also delivers the bytes that the target wrote before the activation.
    ensure!(server.json_rows(&["transfer", "list"])?[0]["outcome"] == "running");
    sockets.reverse();
    ensure!(send(&mut sockets, b"late").await? == b"early, late");

    // Both directions count, and "early, late" has 11 bytes.
    let event = expect_usage_record(&mut hook, file.len() + 11, "closed").await?;
    ensure!(event["account"] == "anna@localhost" && event["peer"] == "peer@far.example");
    let month = &event["started"].as_str().context("no start")?[..7];
    let listed = server.json_rows(&["transfer", "list", "Anna@localhost", "--month", month])?;
    for field in [
        "id", "account", "peer", "started", "ended", "bytes", "outcome",
    ] {
        ensure!(listed[0][field] == event[field], "{listed:?}");
    }
    let of_bert = run(&server, "--json transfer list bert@localhost", "").await?;
    ensure!(of_bert.trim().is_empty(), "{of_bert}");
    refused(&server, "transfer list --month March", "not a month").await?;
    let counter = format!("eider_file_proxy_bytes_total {}", file.len() + 11);
    ensure!(server.metrics().await?.contains(&counter));
    Ok(())
}

#[tokio::test]
async fn limits_timeouts_and_filters_refuse_transfers() -> Result<()> {
    let (server, mut hook, mut anna) = start("transfers_per_account = 1").await?;
    let running = anna.open("one").await?;
    fails(anna.open("two").await, "file_proxy.transfers_per_account")?;
    reconfigure(&server, "file_proxy.transfers = 1").await?;
    fails(anna.open("three").await, "file_proxy.transfers is")?;
    drop(running);
    expect_usage_record(&mut hook, 0, "closed").await?;

    reconfigure(&server, "file_proxy.idle_seconds = 1").await?;
    let [mut idle, _other] = anna.open("four").await?;
    ensure!(read_to_end(&mut idle).await?.is_empty());
    expect_usage_record(&mut hook, 0, "idle").await?;

    let options = "filters = ['transfer']\non_failure = 'refuse'";
    reconfigure(&server, &hook.section("billing", options)).await?;
    let filter = async {
        loop {
            // The changed hook may repeat the last event.
            let event = hook
                .call()
                .await?
                .answer(200, r#"{"allow": false, "reason": "unpaid"}"#);
            if event["type"] == "filter.transfer" {
                return anyhow::Ok(event);
            }
        }
    };
    let (opened, event) = tokio::join!(anna.open("five"), filter);
    fails(opened, "unpaid")?;
    ensure!(event?["data"]["from"] == "anna@localhost/phone");

    // A connection that is not activated is closed after this time. It is not shorter, because the handshake must fit into it
    // too.
    reconfigure(&server, "file_proxy.pending_seconds = 5").await?;
    ensure!(
        read_to_end(&mut anna.connect("six").await?)
            .await?
            .is_empty()
    );
    reconfigure(&server, "file_proxy.pending_seconds = 600").await?;
    let _waiting = [anna.connect("seven").await?, anna.connect("eight").await?];
    for (limit, value) in [
        ("pending_connections_per_address", 2),
        ("pending_connections", 2),
    ] {
        reconfigure(&server, &format!("file_proxy.{limit} = {value}")).await?;
        ensure!(anna.connect("nine").await.is_err());
        let counter = format!("_total{{limit=\"file_proxy.{limit}\"}} 1");
        ensure!(server.metrics().await?.contains(&counter), "{limit}");
    }
    Ok(())
}

#[tokio::test]
async fn a_transfer_ends_when_its_account_is_disabled() -> Result<()> {
    let (server, _hook, mut anna) = start("").await?;
    // The account is checked whenever a reservation is used up, and the first one has 16 MiB.
    let file = vec![1; (16 << 20) + 1];
    ensure!(send(&mut anna.open("before").await?, &file).await?.len() == file.len());

    let mut sockets = anna.open("during").await?;
    run(&server, "user disable anna@localhost", "").await?;
    ensure!(send(&mut sockets, &file).await?.len() < file.len());
    Ok(())
}

#[tokio::test]
async fn quotas_and_records_survive_a_shutdown_and_a_crash() -> Result<()> {
    let options = "monthly_bytes_per_account = 1000\n[shutdown]\ngrace_seconds = 2";
    let (server, _hook, mut anna) = start(options).await?;
    // Only one direction of this transfer is closed, so it is still running at the shutdown.
    let mut sockets = anna.open("stopped").await?;
    ensure!(send(&mut sockets, &[1; 300]).await?.len() == 300);
    ensure!(server.terminate()? == Some(0));
    server.run()?;
    anna = User::log_in(&server, "anna").await?;
    let _crashed = anna.open("crashed").await?;
    server.kill();
    let mut hook = Webhook::start().await?;
    // The new webhook has another name, so it gets none of the events that were queued for the old one.
    server.change_config(&hook.section("accounting", "events = ['transfer']"))?;
    server.run()?;
    // The crashed transfer had reserved the rest of the quota, which is now returned.
    expect_usage_record(&mut hook, 0, "interrupted").await?;
    // The list starts with the newest transfer. The stopped one has used 300 bytes of the quota, which leaves 700.
    let stopped = &server.json_rows(&["transfer", "list"])?[1];
    ensure!(
        stopped["bytes"] == 300 && stopped["outcome"] == "interrupted",
        "{stopped}"
    );
    anna = User::log_in(&server, "anna").await?;
    ensure!(send(&mut anna.open("cut").await?, &[1; 701]).await?.len() == 700);
    expect_usage_record(&mut hook, 700, "quota").await?;
    fails(anna.open("more").await, "monthly_bytes_per_account")
}

#[tokio::test]
async fn the_check_knows_the_port() -> Result<()> {
    let (server, _hook, anna) = start("").await?;
    let finds = |id: &str| -> Result<bool> {
        let findings = server.json_rows(&["check", "--no-dns"])?;
        Ok(findings.iter().any(|one| one.to_string().contains(id)))
    };
    // This finding means that the proxy does not answer on the configured port. It appears below, because the running server
    // still listens on the old one.
    ensure!(!finds("file-proxy-mute")?);
    let port = eider_tests::harness::free_port()?;
    server.change_config(&format!("file_proxy.port = {port}"))?;
    ensure!(finds("file-proxy-mute")?);
    server.kill();
    let _taken = std::net::TcpListener::bind((anna.proxy.ip(), port))?;
    ensure!(finds("port-taken")?);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn any_member_activates_and_all_share_the_quotas() -> Result<()> {
    let mut hook = Webhook::start().await?;
    let config = format!(
        "hosts = [{{ name = 'localhost', file_proxy_monthly_bytes = 250 }}]\nfile_proxy.enabled = true{}",
        hook.section("billing", "events = ['transfer']")
    );
    let cluster = Cluster::start(3, &config)?;
    let names: Vec<_> = (0..40).map(|n| format!("user{n}@localhost")).collect();
    let homes = cluster.homes_of(&names).await?;
    let other = homes.iter().position(|home| *home != homes[0]);
    let names = [
        "user0".to_owned(),
        format!("user{}", other.context("one home")?),
    ];
    let member = &cluster.members[0];
    member.add_accounts(&names, PASSWORD).await?;
    let mut anna = User::log_in(member, &names[0]).await?;
    let mut bert = User::log_in(member, &names[1]).await?;
    ensure!(
        anna.proxy.ip() != bert.proxy.ip(),
        "each home names its own address"
    );
    fails(anna.activate("none").await, "not-authorized")?;
    ensure!(send(&mut anna.open("home").await?, &[1; 100]).await?.len() == 100);
    expect_usage_record(&mut hook, 100, "closed").await?;
    // Each now connects to the other's member, as if their accounts had moved since they asked for the address. The member that
    // gets the activation must then find the connections at another.
    std::mem::swap(&mut anna.proxy, &mut bert.proxy);
    let _alone = anna.connect("alone").await?;
    fails(anna.activate("alone").await, "not-allowed")?;
    ensure!(send(&mut anna.open("away").await?, &[1; 100]).await?.len() == 100);
    expect_usage_record(&mut hook, 100, "closed").await?;
    ensure!(send(&mut bert.open("cut").await?, &[1; 100]).await?.len() == 50);
    expect_usage_record(&mut hook, 50, "quota").await?;
    fails(anna.open("more").await, "file_proxy_monthly_bytes")?;
    ensure!(cluster.members[2].json_rows(&["transfer", "list"])?.len() == 3);

    a_takeover_ends_only_the_dead_members_transfer(&cluster, [anna, bert]).await
}

/// Ending a record returns its reservation.
async fn a_takeover_ends_only_the_dead_members_transfer(
    cluster: &Cluster,
    mut users: [User; 2],
) -> Result<()> {
    cluster.wait_until_fault_tolerant()?;
    for member in &cluster.members {
        reconfigure(member, "hosts = [{ name = 'localhost' }]").await?;
    }
    let keeper = &cluster.members[cluster.await_keeper()?];
    users.sort_by_key(|user| user.proxy.ip() == keeper.address);
    let [unlucky, lucky] = &mut users;
    let _lost = unlucky.open("lost").await?;
    let mut running = lucky.open("running").await?;

    let crashing = cluster
        .members
        .iter()
        .find(|member| unlucky.proxy.ip() == member.address);
    crashing.context("no member has the proxy")?.kill();
    // The list starts with the newest transfer.
    let outcome = |index: usize| {
        anyhow::Ok(keeper.json_rows(&["transfer", "list"])?[index]["outcome"].clone())
    };
    until("the record is ended", async || {
        Ok(outcome(1)? == "interrupted")
    })
    .await?;
    ensure!(send(&mut running, &[1; 100]).await?.len() == 100);
    drop(running);
    until("the other transfer ends", async || {
        Ok(outcome(0)? == "closed")
    })
    .await
}
