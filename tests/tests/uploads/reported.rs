//! A deleted file that an open report keeps is served only at the link that the report shows.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use eider_tests::scripts::client::Client;
use serde_json::Value;

use super::bench::{Bench, Browser, FileLocation, TIMEOUT, log_in, picture, slot};
use crate::commands::run;

const ROOM: &str = "class@conference.localhost";

/// Anna posts a photo in the room, and Bert reports it. Returns its link.
async fn post_and_report(
    browser: &Browser,
    anna: &mut Client,
    bert: &mut Client,
) -> Result<String> {
    let photo = slot(anna, "照片.png", picture().len(), "image/png").await?;
    browser.exchange(&photo, &picture()).await?;
    let link = photo.get;
    let stanzas = format!(
        "<presence to='{ROOM}/anna'><x xmlns='http://jabber.org/protocol/muc'/></presence>\
         <message type='groupchat' id='m' to='{ROOM}'><body>{link}</body></message>"
    );
    anna.send(stanzas.as_bytes()).await?;
    let posted = anna.until(|node| node.attr("id") == Some("m")).await?;
    let id = posted.child("stanza-id", "urn:xmpp:sid:0");
    let id = id.and_then(|id| id.attr("id")).context("no stanza-id")?;

    let report = format!(
        "<iq type='set' id='r'><block xmlns='urn:xmpp:blocking'><item jid='{ROOM}/anna'>\
         <report xmlns='urn:xmpp:reporting:1' reason='urn:xmpp:reporting:abuse'>\
         <stanza-id xmlns='urn:xmpp:sid:0' by='{ROOM}' id='{id}'/></report></item></block></iq>"
    );
    bert.send(report.as_bytes()).await?;
    bert.until(|node| node.attr("id") == Some("r")).await?;
    Ok(link)
}

async fn json(bench: &Bench, command: &str) -> Result<Value> {
    let output = run(&bench.server, &format!("{command} --json"), "").await?;
    Ok(serde_json::from_str(&output)?)
}

#[tokio::test]
async fn a_deleted_photo_is_gone_except_for_those_who_read_its_report() -> Result<()> {
    let (bench, browser, mut anna) = Bench::start(FileLocation::Folder, "").await?;
    let server = &bench.server;
    server.add_accounts(&["bert".to_owned()], "pencil").await?;
    let create = format!("room create {ROOM} --owner bert@localhost --member anna@localhost");
    run(server, &create, "").await?;
    let mut bert = log_in(server, "bert").await?;
    let link = post_and_report(&browser, &mut anna, &mut bert).await?;
    let listed = json(&bench, "report list").await?;
    let id = listed["id"].as_str().context("no report")?;

    // The file is deleted in the background.
    run(server, &format!("report retract {id}"), "").await?;
    let began = Instant::now();
    while browser.get(&link, "").await?.status != 404 {
        let is_late = began.elapsed() > TIMEOUT;
        ensure!(!is_late, "the deleted photo is still public");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let guessed = format!("{link}?evidence={}", "A".repeat(22));
    ensure!(browser.get(&guessed, "").await?.status == 404);

    let shown = json(&bench, &format!("report show {id}")).await?;
    let file = &shown["messages"][0]["deleted_files"][0];
    ensure!(file["name"] == "照片.png", "{shown}");
    let evidence = file["url"].as_str().context("no link")?;
    let got = browser.get(evidence, "").await?;
    ensure!(got.status == 200 && got.body == picture(), "{}", got.head);
    ensure!(browser.get(&link, "").await?.status == 404);
    let printed = run(server, &format!("report show {id}"), "").await?;
    ensure!(printed.contains(&format!("{link}?evidence=")), "{printed}");

    run(server, &format!("report close {id}"), "").await?;
    ensure!(browser.get(evidence, "").await?.status == 404);
    Ok(())
}
