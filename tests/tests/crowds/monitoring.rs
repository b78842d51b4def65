//! The person on call sees work that waits for the server, and no work that waits for a client.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use eider_tests::harness::Server;
use futures_util::future::try_join_all;
use serde_json::Value;

use super::stanzas::{ROOM, Site, mark_read};
use super::{Outcome, until_idle};
use crate::waiting::until;

const ALERTS: &str = "[alerts]
interval_seconds = 1
clear_seconds = 1
thresholds.work-stuck = 3
for_seconds.work-stuck = 0";

fn is_alerting(server: &Server) -> Result<bool> {
    let alerts = server.json_rows(&["alert", "list"])?;
    Ok(alerts.iter().any(|alert| alert["name"] == "work-stuck"))
}

/// The texts of the findings with this id.
async fn findings(server: &Server, id: &str) -> Result<String> {
    let all = tokio::task::block_in_place(|| server.json_rows(&["check", "--no-dns"]))?;
    let wanted = all.into_iter().filter(|finding| finding["id"] == id);
    Ok(Value::from_iter(wanted).to_string())
}

async fn metric(server: &Server, series: &str) -> Result<u64> {
    let metrics = server.metrics().await?;
    let value = metrics.lines().find_map(|line| line.strip_prefix(series));
    Ok(value
        .with_context(|| format!("no {series}"))?
        .trim()
        .parse()?)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_room_that_cannot_keep_up_refuses_the_rest_and_is_named() -> Result<()> {
    let site = Site::start(ALERTS).await?;
    let server = &site.server;
    let occupants = site.occupants(150).await?;

    site.proxy.set(Duration::from_millis(500));
    let crowd = tokio::spawn(async move { try_join_all(occupants.iter().map(mark_read)).await });
    until("the alert begins", async || is_alerting(server)).await?;
    until("a message is refused", async || {
        Ok(metric(server, "eider_overloads_total{queue=\"room\"}").await? > 0)
    })
    .await?;
    let stuck = findings(server, "work-stuck").await?;
    ensure!(
        stuck.contains(&format!("u0@localhost, with a stanza for {ROOM}")),
        "{stuck}"
    );
    site.proxy.set(Duration::ZERO);

    let outcomes = crowd.await??;
    ensure!(outcomes.contains(&Outcome::Served) && outcomes.contains(&Outcome::Refused));
    let overloaded = findings(server, "queue-overloaded").await?;
    ensure!(overloaded.contains(ROOM), "{overloaded}");
    until_idle(server).await?;
    until("the alert ends", async || Ok(!is_alerting(server)?)).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_client_that_does_not_read_is_not_stuck_work() -> Result<()> {
    let site = Site::start(ALERTS).await?;
    let (server, mut client) = (&site.server, site.sessions(1).await?.remove(0));
    let private = |kind: &str, text: &str| {
        format!(
            "<iq type='{kind}' id='p'><query xmlns='jabber:iq:private'><notes xmlns='urn:example'>{text}</notes></query></iq>"
        )
    };
    client.ask(&private("set", &"x".repeat(60_000))).await?;

    // The answers are far more than the sockets' buffers hold.
    for _ in 0..1_000 {
        client.push_stanza(&private("get", ""));
    }
    client.flush().await?;
    let mut answers = 0;
    until("the answers stop", async || {
        tokio::time::sleep(Duration::from_secs(2)).await;
        let now = metric(server, "eider_stanzas_out_total{kind=\"iq\"}").await?;
        Ok(std::mem::replace(&mut answers, now) == now)
    })
    .await?;

    let read = metric(server, "eider_stanzas_in_total{kind=\"iq\"}").await?;
    let age = metric(server, "eider_waiting_oldest_seconds{queue=\"session\"}").await?;
    ensure!(read > answers && age == 0, "{read} {answers} {age}");
    Ok(())
}
