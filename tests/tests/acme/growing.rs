//! Grows one server on SQLite into three members behind HAProxy, by the steps of the manual.

use std::process::Command;
use std::sync::Arc;
use std::time::Instant;

use anyhow::{Result, ensure};
use eider_tests::harness::postgres::Postgres;
use eider_tests::harness::{
    Authority, ChallengePorts, Cluster, PROXY, ReverseProxy, Server, is_long, network,
    require_root, trusting,
};
use eider_tests::scripts::run::PASSWORD;
use rustls::ClientConfig;
use serde_json::json;
use tokio::task::block_in_place;

use super::{HOST, POLL_INTERVAL, TIMEOUT, TrustingClient, certificate, certificate_at, command};

/// What the manual lets the operator add to each member's file, and the CA of this test.
fn plan_cluster(authority: &Authority) -> Result<Cluster> {
    let config = format!(
        "hosts = [{{ name = '{HOST}' }}]\n[federation]\nname_server = '{}'\nnetworks = ['127.0.0.0/8']\n{}",
        authority.dns_server,
        authority.config()
    );
    let cluster = Cluster::plan(Arc::new(Postgres::start(&["fsync=off"])?), 3, &config)?;
    for member in &cluster.members {
        let address = member.address;
        member.change_config(&format!(
            "[listeners]\nweb = [{{ address = '{address}', port = 443, proxy_networks = ['{PROXY}'] }}]\n\
             plain.address = '{address}'\nhealth = {{ enabled = true, address = '{address}' }}"
        ))?;
    }
    Ok(cluster)
}

/// Leaves the file of a single server, and returns the path of the member's file.
fn make_single(server: &Server) -> Result<String> {
    let new = server.directory.join("new.toml");
    std::fs::copy(server.config_file(), &new)?;
    let mut config: toml::Table = std::fs::read_to_string(&new)?.parse()?;
    config.retain(|key, _| !["cluster", "storage", "uploads"].contains(&key));
    std::fs::write(server.config_file(), toml::to_string(&config)?)?;
    Ok(new.display().to_string())
}

async fn copy_the_data(first: &Server, new: &str) -> Result<()> {
    first.terminate()?;
    command(first, &format!("storage copy --to {new}")).await?;
    let mut copy = Command::new("cp");
    copy.args(["-a", "data/uploads", "uploads"]);
    ensure!(copy.current_dir(&first.directory).status()?.success());
    std::fs::rename(new, first.config_file())?;
    Ok(())
}

fn count_in_logs(cluster: &Cluster, text: &str) -> usize {
    let logs = cluster.members.iter().map(|member| member.log_of_run());
    logs.map(|log| log.matches(text).count()).sum()
}

async fn until(cluster: &Cluster, mut is_done: impl AsyncFnMut() -> bool) -> Result<()> {
    let began = Instant::now();
    while !is_done().await {
        let logs = || String::from_iter(cluster.members.iter().map(|member| member.log_of_run()));
        ensure!(began.elapsed() < TIMEOUT, "{}", logs());
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

#[test]
fn a_server_keeps_its_certificate_when_it_becomes_a_cluster_as_root() -> Result<()> {
    require_root("a network namespace")?;
    network::enter()?;
    tokio::runtime::Runtime::new()?.block_on(grow())
}

async fn grow() -> Result<()> {
    let ports = ChallengePorts {
        tls_port: 443,
        http_port: 80,
    };
    let authority = Authority::start(ports, json!({}))?;
    let public = trusting(vec![authority.root().await?])?;
    let cluster = plan_cluster(&authority)?;
    let first = &cluster.members[0];
    let new = make_single(first)?;
    first.run()?;
    first.add_accounts(&["anna".to_owned()], PASSWORD).await?;
    let probe = TrustingClient::new(first, &authority).await?;
    probe.await_public(first, HOST).await?;
    let original = certificate(first, HOST, &public).await?;

    copy_the_data(first, &new).await?;

    // A new machine is the first to start, as can happen if a tool starts them all.
    let early = &cluster.members[1];
    early.begin()?;
    until(&cluster, async || {
        early
            .log_of_run()
            .contains("waiting for the former single server")
    })
    .await?;
    ensure!(
        !early.listens(),
        "it would present the local CA's certificate"
    );
    block_in_place(|| cluster.run(&[0]))?;
    early.await_readiness()?;
    block_in_place(|| cluster.run(&[2]))?;
    for member in &cluster.members {
        ensure!(certificate(member, HOST, &public).await? == original);
    }
    block_in_place(|| cluster.await_keeper())?;
    command(early, &format!("user show anna@{HOST}")).await?;
    ensure!(authority.orders() == 1, "{}", authority.log());

    for name in ["", "conference.", "pubsub."] {
        let record = json!({ "host": format!("{name}{HOST}."), "addresses": [PROXY] });
        authority.dns("add-a", record).await?;
    }
    for challenge in ["http-01", "tls-alpn-01"] {
        renew_before_the_proxy_runs(&cluster, challenge, &public).await?;
    }
    let (orders, accounts) = (authority.orders(), authority.count("accounts in memory"));
    ensure!((orders, accounts) == (3, 1), "{}", authority.log());

    let status = early.json_rows(&["status"])?;
    ensure!(status[0]["state"] == "ready", "{status:?}");
    let findings = format!("{:?}", early.json_rows(&["check", "--no-dns"])?);
    for id in [
        "member-configuration",
        "member-certificate",
        "members-take-no-files",
    ] {
        ensure!(!findings.contains(id), "{findings}");
    }
    Ok(())
}

/// The order must wait for the load balancer, instead of failing its validation.
async fn renew_before_the_proxy_runs(
    cluster: &Cluster,
    challenge: &str,
    public: &Arc<ClientConfig>,
) -> Result<()> {
    const WAITING: &str = "waiting until the challenge can be reached";

    let first = &cluster.members[0];
    for member in &cluster.members {
        member.change_config(&format!("acme.challenge = '{challenge}'"))?;
    }
    command(first, "reload --all").await?;
    let (old, waits) = (
        certificate(first, HOST, public).await?,
        count_in_logs(cluster, WAITING),
    );
    command(first, "certificate renew").await?;
    until(cluster, async || count_in_logs(cluster, WAITING) > waits).await?;

    let _proxy = ReverseProxy::haproxy_from_manual(cluster)?;
    for port in [first.direct_port, 443] {
        until(cluster, async || {
            let presented = certificate_at((PROXY, port), HOST, public).await;
            presented.is_ok_and(|presented| presented != old)
        })
        .await?;
    }
    ensure!(
        count_in_logs(cluster, "validation of") == 0,
        "{challenge} has failed"
    );
    Ok(())
}

/// Both waits run out: the CA reaches the server by a port mapping that does not work from inside, and the key is lost.
#[test]
fn no_wait_prevents_a_certificate_as_root() -> Result<()> {
    if !is_long() {
        return Ok(());
    }
    require_root("a network namespace")?;
    network::enter()?;
    tokio::runtime::Runtime::new()?.block_on(async {
        let ports = ChallengePorts {
            tls_port: 443,
            http_port: 8080,
        };
        let authority = Authority::start(ports, json!({}))?;
        let cluster = plan_cluster(&authority)?;
        let first = &cluster.members[0];
        first.change_config("listeners.plain.port = 8080")?;
        let new = make_single(first)?;
        first.run()?;
        let probe = TrustingClient::new(first, &authority).await?;
        probe.await_public(first, HOST).await?;
        ensure!(
            first
                .log_of_run()
                .contains("asking the CA to validate anyway")
        );

        copy_the_data(first, &new).await?;
        std::fs::remove_file(first.directory.join("data/acme.key"))?;
        first.run()?;
        ensure!(
            first
                .log_of_run()
                .contains("no member has the file acme.key")
        );
        probe.await_public(first, HOST).await?;
        ensure!(authority.issued() == 2, "{}", authority.log());
        Ok(())
    })
}
