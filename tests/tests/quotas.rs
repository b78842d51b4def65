//! An account's own upload and transfer quotas, and its prepaid transfer credit, through the commands, the API and the console.
//!
//! Each scenario takes all servers of an installation, and spreads its requests over them.

use std::net::IpAddr;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use eider_tests::harness::{Bytestream, Cluster, Kind, Server};
use eider_tests::scripts::client::{Client, TIMEOUT};
use eider_tests::scripts::run::PASSWORD;
use futures_util::future::try_join_all;
use serde_json::{Value, json};

use crate::commands::{refused, run};
use crate::file_proxy::{User, fails, send};
use crate::uploads::bench::{Browser, log_in, slot};

const CONFIG: &str = "
    file_proxy = { enabled = true, monthly_bytes_per_account = 1000 }
    uploads = { quota_bytes = 100, evict_oldest = true }
";
const ANNA: &str = "anna@localhost";

fn three<'a>(servers: &[&'a Server]) -> [&'a Server; 3] {
    [0, 1, 2].map(|n| servers[n % servers.len()])
}

async fn shown(server: &Server) -> Result<Value> {
    let printed = run(server, "--json user quota anna@localhost", "").await?;
    Ok(serde_json::from_str(&printed)?)
}

/// Waits until a command prints something with the text, or without it.
async fn until(server: &Server, command: &str, text: &str, is_wanted: bool) -> Result<()> {
    let began = Instant::now();
    loop {
        let printed = run(server, command, "").await;
        if matches!(&printed, Ok(printed) if printed.contains(text) == is_wanted) {
            return Ok(());
        }
        ensure!(began.elapsed() < TIMEOUT, "{command}: {printed:?}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

async fn until_transfers_end(server: &Server) -> Result<()> {
    until(server, "--json transfer list", "running", false).await
}

async fn uploads(servers: &[&Server]) -> Result<()> {
    let [first, second, third] = three(servers);
    let users = ["anna", "bert"].map(str::to_owned);
    first.add_accounts(&users, PASSWORD).await?;
    let mut anna = log_in(first, "anna").await?;
    let mut bert = log_in(first, "bert").await?;
    ensure!(slot(&mut anna, "a.txt", 150, "").await.is_err());
    // Each member of a new cluster refuses this until it has learned the versions of the others.
    let command = "user quota anna@localhost --upload 300";
    for server in servers {
        until(server, command, "of 300 B", true).await?;
    }

    let browser = Browser::new(third, None)?;
    let mut urls = Vec::new();
    for _ in 0..3 {
        let slot = slot(&mut anna, "a.txt", 150, "").await?;
        browser.exchange(&slot, &[b'x'; 150]).await?;
        urls.push(slot.get);
    }
    // Files are evicted by her own quota, which holds two.
    ensure!(browser.get(&urls[0], "").await?.status == 404);
    ensure!(browser.get(&urls[1], "").await?.status == 200);
    ensure!(slot(&mut bert, "b.txt", 150, "").await.is_err());

    run(second, "user quota anna@localhost --upload default", "").await?;
    ensure!(slot(&mut anna, "a.txt", 150, "").await.is_err());
    // She is now above her quota, so the check must not evict her files with its test file.
    first.json_rows(&["check", "--no-dns"])?;
    let info = shown(third).await?;
    ensure!(info["upload_used_bytes"] == 300, "{info}");
    ensure!(info["upload_quota_is_default"] == true, "{info}");
    let unclear = "user quota anna@localhost --upload 5G";
    refused(first, unclear, "16 MiB").await
}

/// A billing system sends one payment to all servers at once.
async fn payments(servers: &[&Server]) -> Result<()> {
    let all = three(servers);
    let token = all[0].token("billing --scope quotas:write").await?;
    let payment = json!({ "account": ANNA, "bytes": 500, "reference": "invoice-1" });
    let calls = all.map(|server| server.api(&token, "credit-add", payment.clone()));
    let mut first_ones = 0;
    for answer in try_join_all(calls).await? {
        ensure!(answer.status == 200, "{answer:?}");
        first_ones += usize::from(answer.json()["result"]["is_repeat"] == false);
    }
    ensure!(first_ones == 1);
    let other_size = "user credit anna@localhost --add 9 --reference invoice-1";
    refused(all[1], other_size, "already changed this credit by 500").await?;

    let tenant = all[0].token("tenant --scope all --host localhost").await?;
    let gift = json!({ "account": ANNA, "bytes": 500, "reference": "gift" });
    ensure!(all[0].api(&tenant, "credit-add", gift).await?.status == 403);
    ensure!(shown(all[2]).await?["credit_bytes"] == 500);
    Ok(())
}

async fn transfers(servers: &[&Server]) -> Result<()> {
    let [first, second, third] = three(servers);
    run(first, "user quota anna@localhost --transfer 200", "").await?;
    let mut anna = User::log_in(second, "anna").await?;
    ensure!(send(&mut anna.open("one").await?, &[1; 300]).await?.len() == 300);
    until_transfers_end(third).await?;
    let info = shown(third).await?;
    ensure!(info["transfer_used_bytes"] == 200, "{info}");
    ensure!(info["credit_bytes"] == 400, "{info}");
    ensure!(send(&mut anna.open("two").await?, &[1; 401]).await?.len() == 400);
    until_transfers_end(third).await?;
    fails(anna.open("three").await, "monthly_bytes_per_account")?;

    // A transfer reserves half of what is left. With one byte more, it reserves again, and that stores its record.
    let payment = "user credit anna@localhost --add 200000 --reference invoice-2";
    run(first, payment, "").await?;
    let mut sockets = anna.open("four").await?;
    ensure!(send(&mut sockets, &vec![1; 100_001]).await?.len() == 100_001);
    let is_relay = |server: &&Server| IpAddr::from(server.address) == anna.proxy.ip();
    let relay = servers.iter().position(is_relay).context("no relay")?;
    servers[relay].kill();
    let survivor = servers[(relay + 1) % servers.len()];
    if servers.len() == 1 {
        survivor.run()?;
        until_transfers_end(survivor).await?;
    }
    let repeated = run(survivor, payment, "").await?;
    ensure!(repeated.contains("already changed"), "{repeated}");
    let info = shown(survivor).await?;
    ensure!(info["credit_bytes"] == 100_000, "{info}");
    Ok(())
}

async fn everything(servers: &[&Server]) -> Result<()> {
    uploads(servers).await?;
    payments(servers).await?;
    transfers(servers).await
}

#[tokio::test]
async fn own_quotas_and_credit_apply_on_one_server() -> Result<()> {
    let server = Server::start(Kind::Eider, CONFIG)?;
    everything(&[&server]).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn own_quotas_and_credit_apply_on_three_members() -> Result<()> {
    let cluster = Cluster::start(3, CONFIG)?;
    let members = Vec::from_iter(cluster.members.iter().map(|member| &**member));
    everything(&members).await
}

#[tokio::test]
async fn a_contact_cannot_spend_a_credit() -> Result<()> {
    let hosts = "hosts = [{ name = 'localhost' }, { name = 'other.test' }]";
    let server = Server::start(Kind::Eider, &format!("{hosts}{CONFIG}"))?;
    let password = format!("{PASSWORD}\n");
    run(&server, "user add anna@localhost", &password).await?;
    run(&server, "user add eve@other.test", &password).await?;
    for command in [
        "roster set anna@localhost eve@other.test --mutual",
        "user credit anna@localhost --add 500 --reference invoice-1",
    ] {
        run(&server, command, "").await?;
    }
    let mut anna = User::log_in(&server, "anna").await?;
    let mut eve = Client::connect(&server, "eve", false).await?;
    "other.test".clone_into(&mut eve.domain);
    eve.open().await?;
    eve.start_tls().await?;
    eve.authenticate(PASSWORD).await?;
    eve.bind("phone").await?;

    // Eve opens both connections herself, so Anna never learns of the transfer.
    let stream = Bytestream {
        sid: "drain",
        requester: "eve@other.test/phone",
        target: "anna@localhost/phone",
    };
    let first = stream.connect(anna.proxy).await?;
    let mut sockets = [first, stream.connect(anna.proxy).await?];
    let activation = stream.activation("proxy.localhost");
    eve.send(activation.as_bytes()).await?;
    ensure!(send(&mut sockets, &[1; 1500]).await?.len() == 1000);
    until_transfers_end(&server).await?;
    ensure!(send(&mut anna.open("own").await?, &[1; 501]).await?.len() == 500);
    Ok(())
}

#[tokio::test]
async fn the_console_sets_them_and_an_export_keeps_them() -> Result<()> {
    let server = Server::start(Kind::Eider, CONFIG)?;
    server.add_accounts(&["anna".to_owned()], PASSWORD).await?;
    let cookie = server.console_cookie("").await?;
    let headers = [("cookie", cookie.as_str())];
    for (task, form) in [
        ("edit-quotas", "upload=5+GiB&transfer=unlimited"),
        ("add-credit", "size=3+MiB&reference=invoice-1"),
        ("add-credit", "size=-1+MiB&reference=refund-1"),
    ] {
        let path = format!("/console/do/{task}?account={ANNA}");
        let answer = server.http("POST", &path, &headers, form).await?;
        ensure!(answer.status == 303, "{answer:?}");
    }
    let path = format!("/console/accounts/show?account={ANNA}&tab=quotas");
    let page = server.http("GET", &path, &headers, "").await?.body;
    for text in ["5\u{a0}GiB", "Unlimited", "2\u{a0}MiB"] {
        ensure!(page.contains(text), "{text}: {page}");
    }

    let directory = server.directory.join("export");
    run(&server, &format!("export {}", directory.display()), "").await?;
    let next = Server::start(Kind::Eider, CONFIG)?;
    run(&next, &format!("import {}", directory.display()), "").await?;
    let payment = "user credit anna@localhost --add 3MiB --reference invoice-1";
    ensure!(run(&next, payment, "").await?.contains("already changed"));
    ensure!(shown(&next).await? == shown(&server).await?);
    Ok(())
}
