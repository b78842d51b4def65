//! A removal by an administrator keeps an account's sent files. An erasure, or the user's own deletion, deletes them.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use eider_tests::scripts::client::Client;

use super::bench::{Bench, Browser, FileLocation, TIMEOUT, log_in, place, slot};
use crate::commands::{pages, run};

const REMOVE: &str = "user remove anna@localhost";

async fn upload(browser: &Browser, client: &mut Client) -> Result<String> {
    let slot = slot(client, "a.txt", 3, "").await?;
    browser.exchange(&slot, b"abc").await?;
    Ok(slot.get)
}

async fn next_holder(bench: &Bench) -> Result<Client> {
    let names = ["anna".to_owned()];
    bench.server.add_accounts(&names, "pencil").await?;
    log_in(&bench.server, "anna").await
}

#[tokio::test]
async fn sent_files_stay_until_an_erasure() -> Result<()> {
    let (bench, browser, mut anna) = Bench::start(FileLocation::Folder, "").await?;
    let server = &bench.server;
    let sent = upload(&browser, &mut anna).await?;
    run(server, REMOVE, "").await?;
    ensure!(browser.get(&sent, "").await?.status == 200);

    // The next holder of the name neither has the file, nor deletes it with her own account.
    let mut next = next_holder(&bench).await?;
    ensure!(pages(server, "upload list anna@localhost", "id", "id")?.is_empty());
    let own = upload(&browser, &mut next).await?;
    let deletion = "<iq type='set' id='d'><query xmlns='jabber:iq:register'><remove/></query></iq>";
    next.send(deletion.as_bytes()).await?;
    next.until(|node| node.attr("id") == Some("d")).await?;
    ensure!(browser.get(&own, "").await?.status == 404);
    ensure!(browser.get(&sent, "").await?.status == 200);

    run(server, "user erase anna@localhost", "").await?;
    ensure!(browser.get(&sent, "").await?.status == 404);
    Ok(())
}

#[tokio::test]
async fn a_retraction_leaves_a_kept_file_to_the_administrator() -> Result<()> {
    let (bench, browser, mut anna) = Bench::start(FileLocation::Folder, "").await?;
    let (server, room) = (&bench.server, "team@conference.localhost");
    server.add_accounts(&["bert".to_owned()], "pencil").await?;
    let mut bert = log_in(server, "bert").await?;
    let shared = upload(&browser, &mut anna).await?;
    let unused = upload(&browser, &mut bert).await?;
    let create = format!("room create {room} --owner bert@localhost --member anna@localhost");
    run(server, &create, "").await?;
    let direct =
        format!("<message type='chat' to='bert@localhost'><body>{shared}</body></message>");
    anna.send(direct.as_bytes()).await?;
    for (client, name, link) in [(&mut anna, "anna", &shared), (&mut bert, "bert", &unused)] {
        let stanzas = format!(
            "<presence to='{room}/{name}'><x xmlns='http://jabber.org/protocol/muc'/></presence>\
             <message type='groupchat' id='{name}' to='{room}'><body>{link}</body></message>"
        );
        client.send(stanzas.as_bytes()).await?;
        client.until(|node| node.attr("id") == Some(name)).await?;
    }

    // Only Bert's archive still has the direct message. His own file shows when the deletions have run.
    run(server, REMOVE, "").await?;
    run(server, "room retract anna@localhost", "").await?;
    run(server, "room retract bert@localhost", "").await?;
    bench.until_files(1).await?;
    ensure!(browser.get(&unused, "").await?.status == 404);
    ensure!(browser.get(&shared, "").await?.status == 200);

    run(server, &format!("upload delete {shared}"), "").await?;
    ensure!(browser.get(&shared, "").await?.status == 404);
    Ok(())
}

#[tokio::test]
async fn kept_files_survive_an_export_and_import() -> Result<()> {
    let (old, browser, mut anna) = Bench::start(FileLocation::Folder, "").await?;
    let sent = upload(&browser, &mut anna).await?;
    run(&old.server, REMOVE, "").await?;
    let export = old.server.directory.join("export").display().to_string();
    run(&old.server, &format!("export {export}"), "").await?;

    // This server has another anna.
    let (new, browser, mut next) = Bench::start(FileLocation::Folder, "").await?;
    let own = upload(&browser, &mut next).await?;
    let moved = own.replace(place(&own)?.1, place(&sent)?.1);
    let import = format!("import {export}");
    for _ in 0..2 {
        run(&new.server, &import, "").await?;
    }
    ensure!(browser.get(&moved, "").await?.body == b"abc");
    ensure!(pages(&new.server, "upload list anna@localhost", "id", "id")?.len() == 1);

    run(&new.server, "user erase anna@localhost", "").await?;
    ensure!(browser.get(&moved, "").await?.status == 404);
    let refusal = run(&new.server, &import, "").await.err();
    ensure!(refusal.is_some(), "the import has not reported the file");
    ensure!(browser.get(&moved, "").await?.status == 404);
    Ok(())
}

#[tokio::test]
async fn a_start_repeats_the_erasure_of_kept_files() -> Result<()> {
    let (bench, browser, mut anna) = Bench::start(FileLocation::Folder, "").await?;
    let erased = upload(&browser, &mut anna).await?;
    run(&bench.server, REMOVE, "").await?;
    // The previous release leaves the row as it is, and a restore brings it back.
    let set_owner = |bench: &Bench, owner: &str| -> Result<usize> {
        let sql = "UPDATE upload SET former_owner = ?1";
        Ok(bench.database()?.execute(sql, [owner])?)
    };
    bench.server.terminate()?;
    set_owner(&bench, "unknown@localhost")?;
    run(&bench.server, "user erase anna@localhost", "").await?;
    bench.server.run()?;
    let later = upload(&browser, &mut next_holder(&bench).await?).await?;
    run(&bench.server, REMOVE, "").await?;
    ensure!(browser.get(&erased, "").await?.status == 200);

    bench.server.terminate()?;
    set_owner(&bench, "anna@localhost")?;
    bench.server.run()?;
    let began = Instant::now();
    while browser.get(&erased, "").await?.status != 404 {
        ensure!(began.elapsed() < TIMEOUT, "the file is still served");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    ensure!(browser.get(&later, "").await?.status == 200);
    Ok(())
}

#[tokio::test]
async fn a_restore_serves_no_deleted_file() -> Result<()> {
    let (bench, browser, mut anna) = Bench::start(FileLocation::Folder, "").await?;
    let server = &bench.server;
    let others = ["bert", "carl"].map(str::to_owned);
    server.add_accounts(&others, "pencil").await?;
    let mut bert = log_in(server, "bert").await?;
    let kept = [
        upload(&browser, &mut anna).await?,
        upload(&browser, &mut log_in(server, "carl").await?).await?,
    ];
    let deleted = [
        upload(&browser, &mut anna).await?,
        upload(&browser, &mut anna).await?,
        upload(&browser, &mut bert).await?,
    ];
    let backup = server.directory.join("backup").display().to_string();
    run(server, &format!("backup --uploads {backup}"), "").await?;

    let [by_user, by_administrator, _] = &deleted;
    let request = format!(
        "<iq type='set' id='d' to='upload.localhost'><delete xmlns='urn:eider:upload:0' url='{by_user}'/></iq>"
    );
    anna.send(request.as_bytes()).await?;
    anna.until(|node| node.attr("id") == Some("d")).await?;
    run(server, &format!("upload delete {by_administrator}"), "").await?;
    let deletion = "<iq type='set' id='d'><query xmlns='jabber:iq:register'><remove/></query></iq>";
    bert.send(deletion.as_bytes()).await?;
    bert.until(|node| node.attr("id") == Some("d")).await?;
    run(server, "user remove carl@localhost", "").await?;

    for (undo, status) in [("", 404), (" --undo-since 2020-01-01T00:00:00Z", 200)] {
        server.terminate()?;
        run(
            server,
            &format!("restore {backup} --adopt --replace{undo}"),
            "",
        )
        .await?;
        server.run()?;
        for url in &kept {
            ensure!(browser.get(url, "").await?.status == 200, "{url}");
        }
        for url in &deleted {
            ensure!(browser.get(url, "").await?.status == status, "{url}{undo}");
        }
    }
    let record = std::fs::read_to_string(server.directory.join("data/revocations"))?;
    let id = by_user.rsplit('/').nth(1).unwrap_or_default();
    ensure!(record.contains("purged-file ") && !record.contains(id));
    Ok(())
}
