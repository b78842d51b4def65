//! Members are deleted with their disks, and empty ones start in their place. The cluster must recover without a command, and
//! present the same ACME certificate.
//!
//! `Cluster::await_armed` waits until all members serve, and have logged that automatic recovery (`cluster.auto_recover`) is
//! ready. `Authority` is a local ACME server, and its `count` counts the occurrences of a text in its log.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use rustls::pki_types::{CertificateDer, ServerName};
use serde_json::json;
use tokio::net::TcpStream;
use tokio::task::block_in_place;
use tokio_rustls::TlsConnector;

use super::crowd::Crowd;
use crate::harness::{Authority, ChallengePorts, Cluster, Server, trusting};

/// The timeout for the first certificate.
const ORDER_TIMEOUT: Duration = Duration::from_secs(90);

/// Deletes all members, and then a majority. Returns the number of deletions.
pub async fn delete_members(cluster: &Cluster, crowd: &Crowd) -> Result<u32> {
    let ca = block_in_place(|| Authority::start(ChallengePorts::default(), json!({})))?;
    let original = order_certificate(cluster, &ca).await?;
    let all: Vec<_> = (0..cluster.members.len()).collect();
    let rounds = [&all[..], &all[..=all.len() / 2]];
    for deleted in rounds {
        block_in_place(|| cluster.await_armed())?;
        crowd.wait_for_answers().await?;
        let before = cluster.status(0).await?;
        let what = format!("{} members are deleted", deleted.len());
        crowd.note_event(&what);
        let began = Instant::now();
        block_in_place(|| {
            cluster
                .replace(deleted)
                .and_then(|()| cluster.await_armed())
        })?;
        crowd.wait_for_answers().await?;
        crowd.note_event("all members run");
        println!(
            "    {what}: all clients talk again after {} s",
            began.elapsed().as_secs()
        );
        let after = cluster.await_all_members().await?;
        ensure!(
            after["cluster"] != before["cluster"],
            "the cluster's ID is unchanged, so no recovery took place"
        );
        for member in &cluster.members {
            ensure!(
                certificate(member, &ca).await? == original,
                "the certificate has changed"
            );
        }
    }
    ensure!(ca.orders() == 1, "the CA got {} orders", ca.orders());
    renew_with_the_same_account(cluster, &ca).await?;
    Ok(rounds.len() as u32)
}

/// Switches ACME on, and waits until the running members present the certificate.
pub async fn order_certificate(
    cluster: &Cluster,
    ca: &Authority,
) -> Result<CertificateDer<'static>> {
    let challenge = format!(
        "challenge = 'dns-01'\ndns_command = {}",
        json!(ca.dns_command()?)
    );
    for member in &cluster.members {
        member.change_config(&(ca.config() + &challenge))?;
        if member.runs() {
            member.command(&["reload".to_owned()], "").await?;
        }
    }
    let mut presented = None;
    for member in cluster.running() {
        presented = Some(await_certificate(&cluster.members[member], ca).await?);
    }
    presented.context("no member is running")
}

async fn await_certificate(member: &Server, ca: &Authority) -> Result<CertificateDer<'static>> {
    let began = Instant::now();
    loop {
        match certificate(member, ca).await {
            Err(_) if began.elapsed() < ORDER_TIMEOUT => {
                tokio::time::sleep(Duration::from_millis(500)).await
            }
            presented => return presented.with_context(|| ca.log()),
        }
    }
}

pub async fn renew_with_the_same_account(cluster: &Cluster, ca: &Authority) -> Result<()> {
    let renew = ["certificate", "renew"].map(str::to_owned);
    cluster.members[0].command(&renew, "").await?;
    let began = Instant::now();
    while ca.orders() < 2 {
        ensure!(
            began.elapsed() < ORDER_TIMEOUT,
            "the certificate is not renewed"
        );
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    ensure!(
        ca.count("accounts in memory") == 1,
        "another ACME account was created"
    );
    Ok(())
}

/// The certificate that a member presents. It must be from this CA.
pub async fn certificate(member: &Server, ca: &Authority) -> Result<CertificateDer<'static>> {
    let connector = TlsConnector::from(trusting(vec![ca.root().await?])?);
    let socket = TcpStream::connect((member.address, member.direct_port)).await?;
    let stream = connector
        .connect(ServerName::try_from(member.domain.clone())?, socket)
        .await?;
    let leaf = stream
        .get_ref()
        .1
        .peer_certificates()
        .and_then(<[_]>::first);
    Ok(leaf.context("no certificate")?.clone().into_owned())
}
