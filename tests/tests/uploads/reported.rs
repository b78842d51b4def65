//! A deleted file that an open report keeps is served only at the link that the report shows.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use eider_tests::scripts::client::Client;
use eider_tests::scripts::run::PASSWORD;
use eider_tests::scripts::xml::Node;
use serde_json::Value;

use super::bench::{Bench, Browser, FileLocation, TIMEOUT, log_in, picture, slot};
use crate::commands::run;

const ROOM: &str = "class@conference.localhost";

async fn upload(browser: &Browser, client: &mut Client) -> Result<String> {
    let photo = slot(client, "照片.png", picture().len(), "image/png").await?;
    browser.exchange(&photo, &picture()).await?;
    Ok(photo.get)
}

async fn report(reporter: &mut Client, sender: &str, message: &Node) -> Result<()> {
    let id = message.child("stanza-id", "urn:xmpp:sid:0");
    let id = id.context("no stanza-id")?;
    let report = format!(
        "<iq type='set' id='r'><block xmlns='urn:xmpp:blocking'><item jid='{sender}'>\
         <report xmlns='urn:xmpp:reporting:1' reason='urn:xmpp:reporting:abuse'>{id}</report></item></block></iq>"
    );
    reporter.send(report.as_bytes()).await?;
    reporter.until(|node| node.attr("id") == Some("r")).await?;
    Ok(())
}

/// Anna posts a link in the room, and Bert reports it. Returns the report's id.
async fn post_and_report(bench: &Bench, anna: &mut Client, link: &str) -> Result<String> {
    let server = &bench.server;
    server.add_accounts(&["bert".to_owned()], "pencil").await?;
    let create = format!("room create {ROOM} --owner bert@localhost --member anna@localhost");
    run(server, &create, "").await?;
    let stanzas = format!(
        "<presence to='{ROOM}/anna'><x xmlns='http://jabber.org/protocol/muc'/></presence>\
         <message type='groupchat' id='m' to='{ROOM}'><body>{link}</body></message>"
    );
    anna.send(stanzas.as_bytes()).await?;
    let posted = anna.until(|node| node.attr("id") == Some("m")).await?;

    let mut bert = log_in(server, "bert").await?;
    report(&mut bert, &format!("{ROOM}/anna"), &posted).await?;
    let listed = json(bench, "report list").await?;
    Ok(listed["id"].as_str().context("no report")?.to_owned())
}

/// Retracts the reported message, and waits for its file, which is deleted in the background.
async fn retract(bench: &Bench, browser: &Browser, id: &str, link: &str) -> Result<()> {
    run(&bench.server, &format!("report retract {id}"), "").await?;
    let began = Instant::now();
    while browser.get(link, "").await?.status != 404 {
        ensure!(began.elapsed() < TIMEOUT, "the photo is still public");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    Ok(())
}

async fn json(bench: &Bench, command: &str) -> Result<Value> {
    let output = run(&bench.server, &format!("{command} --json"), "").await?;
    Ok(serde_json::from_str(&output)?)
}

#[tokio::test]
async fn a_deleted_photo_is_gone_except_for_those_who_read_its_report() -> Result<()> {
    let (bench, browser, mut anna) = Bench::start(FileLocation::Folder, "").await?;
    let server = &bench.server;
    let link = upload(&browser, &mut anna).await?;
    let id = post_and_report(&bench, &mut anna, &link).await?;
    retract(&bench, &browser, &id, &link).await?;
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

    let cookie = server.console_cookie("--host localhost").await?;
    let path = format!("/console/reports/show?id={id}&host=localhost");
    let headers = [("cookie", cookie.as_str())];
    let page = server.http("GET", &path, &headers, "").await?.body;
    let mut targets = page.split('"');
    let linked = targets.find(|target| target.starts_with(&link) && target.contains("?evidence="));
    let got = browser.get(linked.context(page.clone())?, "").await?;
    ensure!(got.body == picture(), "{}", got.head);

    run(server, &format!("report close {id}"), "").await?;
    ensure!(browser.get(evidence, "").await?.status == 404);
    Ok(())
}

#[tokio::test]
async fn another_tenant_opens_a_deleted_file_only_if_its_host_has_sent_it() -> Result<()> {
    let (bench, browser, mut anna) = Bench::start(FileLocation::Folder, "").await?;
    let server = &bench.server;
    run(server, "host add shop.test --no-dns", "").await?;
    let tenant = server.token("shop --scope all --host shop.test").await?;
    let connect = async |account: &str| {
        run(
            server,
            &format!("user add {account}"),
            &format!("{PASSWORD}\n"),
        )
        .await?;
        crate::hosts::log_in(server, account, "phone").await
    };
    let mut carl = connect("carl@shop.test").await?;
    let mut dave = connect("dave@shop.test").await?;
    let link = upload(&browser, &mut anna).await?;
    let id = post_and_report(&bench, &mut anna, &link).await?;
    retract(&bench, &browser, &id, &link).await?;

    for (sender, client, count) in [
        ("dave@shop.test", &mut dave, 0),
        ("anna@localhost", &mut anna, 1),
    ] {
        let to = &carl.jid;
        let message =
            format!("<message type='chat' id='{sender}' to='{to}'><body>{link}</body></message>");
        client.send(message.as_bytes()).await?;
        let received = carl.until(|node| node.attr("id") == Some(sender)).await?;
        report(&mut carl, sender, &received).await?;

        let newest = json(&bench, "report list --limit 1").await?;
        ensure!(newest["reported"] == sender, "{newest}");
        let id = newest["id"].as_str().context("no report")?;
        let show = format!("report-show?id={id}&host=shop.test");
        let shown = server.api(&tenant, &show, Value::Null).await?.json();
        let files = shown["result"]["messages"][0]["deleted_files"].as_array();
        ensure!(files.map(Vec::len) == Some(count), "{sender}: {shown}");
    }
    Ok(())
}
