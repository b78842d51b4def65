//! Tests HTTP upload (XEP-0363) with a directory and with a bucket: upload, download, and deletion
//! with the account.

pub(crate) mod bench;
mod bucket;
mod check;
mod commands;
mod holders;
mod removal;
mod reported;

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use eider_tests::harness::Cluster;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use bench::{
    BOTH, Bench, Browser, FileLocation, TIMEOUT, log_in, picture, place, slot, until_not_served,
};

/// Larger than the socket buffers, so that the server has to read it.
const LARGE_BODY: usize = 20 << 20;

#[tokio::test]
async fn a_file_goes_up_and_down() -> Result<()> {
    for place in BOTH {
        let (bench, browser, mut anna) = Bench::start(place, "").await?;
        let picture = picture();
        let slot = slot(&mut anna, "très cool.jpg", picture.len(), "image/jpeg").await?;
        let own = format!("https://localhost:{}/", bench.server.web_port);
        ensure!(slot.get.starts_with(&own), "{}", slot.get);
        ensure!(slot.get.ends_with("/tr%C3%A8s%20cool.jpg"), "{}", slot.get);
        ensure!((slot.put == slot.get) == (place == FileLocation::Folder));
        ensure!(
            browser.get(&slot.get, "").await?.status == 404,
            "it has not come yet"
        );
        browser.exchange(&slot, &picture).await?;
        // A bucket accepts a second upload, but that is never served.
        let again = browser.put(&slot.put, &vec![0; picture.len()]).await?;
        ensure!(place == FileLocation::Bucket || again == 409, "{again}");

        let whole = browser.get(&slot.get, "Origin: null\r\n").await?;
        ensure!(whole.status == 200 && whole.body == picture, "{place:?}");
        for (name, value) in [
            ("content-type", "image/jpeg"),
            ("content-length", "300000"),
            (
                "content-disposition",
                "inline; filename*=utf-8''tr%c3%a8s%20cool.jpg",
            ),
            ("access-control-allow-origin", "*"),
            ("accept-ranges", "bytes"),
        ] {
            let head = &whole.head;
            ensure!(
                whole.header(name) == Some(value),
                "{place:?} {name}: {head}"
            );
        }
        bench.until_files(1).await?;
        let head = browser.ask("HEAD", &slot.get, "", b"").await?;
        ensure!(head.status == 200 && head.body.is_empty(), "{}", head.head);
        for (name, value) in [
            ("content-length", "300000"),
            ("content-type", "image/jpeg"),
            ("x-content-type-options", "nosniff"),
        ] {
            ensure!(head.header(name) == Some(value), "{name}: {}", head.head);
        }
        let policy = head.header("content-security-policy").context("a policy")?;
        ensure!(policy.contains("sandbox") && policy.contains("default-src 'none'"));
    }
    Ok(())
}

#[tokio::test]
async fn parts_of_a_file_are_answered() -> Result<()> {
    for place in BOTH {
        let (_bench, browser, mut anna) = Bench::start(place, "").await?;
        let picture = picture();
        let slot = slot(&mut anna, "a.jpg", picture.len(), "image/jpeg").await?;
        browser.exchange(&slot, &picture).await?;
        for (range, status, part, content_range) in [
            ("bytes=100-199", 206, 100..200, "bytes 100-199/300000"),
            (
                "bytes=299990-",
                206,
                299_990..300_000,
                "bytes 299990-299999/300000",
            ),
            (
                "bytes=-7",
                206,
                299_993..300_000,
                "bytes 299993-299999/300000",
            ),
            ("bytes=0-999999", 206, 0..300_000, "bytes 0-299999/300000"),
            ("bytes=300000-", 416, 0..0, "bytes */300000"),
            ("bytes=1-2,5-6", 200, 0..300_000, ""),
            ("lines=1-2", 200, 0..300_000, ""),
        ] {
            // Other responses depend on the bucket's implementation.
            if place == FileLocation::Bucket && status != 206 {
                continue;
            }
            let lines = format!("Range: {range}\r\n");
            let answer = browser.get(&slot.get, &lines).await?;
            ensure!(answer.status == status, "{range}: {}", answer.head);
            ensure!(answer.body == picture[part], "{range}: {}", answer.head);
            ensure!(
                answer.header("content-range").unwrap_or_default() == content_range,
                "{range}"
            );
        }
        let known = browser.get(&slot.get, "").await?;
        let tag = known.header("etag").context("a tag")?;
        let known = format!("If-None-Match: {tag}\r\n");
        ensure!(
            browser.get(&slot.get, &known).await?.status == 304,
            "{place:?}"
        );
    }
    Ok(())
}

/// Content that a browser could execute is served as an attachment.
#[tokio::test]
async fn documents_are_not_shown_in_place() -> Result<()> {
    for place in BOTH {
        let (_bench, browser, mut anna) = Bench::start(place, "").await?;
        for (name, kind, prefix) in [
            ("a.html", "text/html", "attachment"),
            ("a.svg", "image/svg+xml", "attachment"),
            ("a.pdf", "application/pdf", "attachment"),
            ("a", "", "attachment"),
            ("a.png", "", "inline"),
            ("a.webm", "video/webm", "inline"),
            ("a.ogg", "audio/ogg; codecs=opus", "inline"),
        ] {
            let slot = slot(&mut anna, name, 3, kind).await?;
            browser.exchange(&slot, b"abc").await?;
            let answer = browser.get(&slot.get, "").await?;
            let disposition = answer.header("content-disposition").context("one")?;
            ensure!(disposition.starts_with(prefix), "{name}: {disposition}");
            let expected = match (name, kind) {
                ("a.png", "") => "image/png",
                (_, "") => "application/octet-stream",
                _ => kind,
            };
            ensure!(answer.header("content-type") == Some(expected), "{name}");
        }
    }
    Ok(())
}

#[tokio::test]
async fn what_was_not_announced_is_refused() -> Result<()> {
    let (bench, browser, mut anna) = Bench::start(FileLocation::Folder, "").await?;
    let url = slot(&mut anna, "a.txt", 3, "text/plain").await?.put;
    // A browser reads the response only after it has sent the whole body.
    let long = vec![b'x'; LARGE_BODY];
    let length = format!("Origin: https://chat.example.org\r\nContent-Length: {LARGE_BODY}\r\n");
    let answer = browser.ask("PUT", &url, &length, &long).await?;
    ensure!(answer.status == 413, "{}", answer.head);
    ensure!(answer.header("access-control-allow-origin").is_some());
    ensure!(browser.put(&url, b"ab").await? == 400);
    let chunked = "Transfer-Encoding: chunked\r\n";
    let answer = browser
        .ask("PUT", &url, chunked, b"3\r\nabc\r\n0\r\n\r\n")
        .await?;
    ensure!(answer.status == 411, "{}", answer.head);
    let other = "Content-Type: text/html\r\nContent-Length: 3\r\n";
    ensure!(browser.ask("PUT", &url, other, b"abc").await?.status == 415);
    for path in [
        "/files/..%2F..%2Feider.sqlite/a",
        "/files/%00/a",
        "/files/../eider.sqlite",
    ] {
        let url = format!("https://localhost:{}{path}", bench.server.web_port);
        ensure!(browser.get(&url, "").await?.status == 404, "{path}");
    }
    ensure!(bench.files().is_empty());
    ensure!(
        browser.put(&url, b"abc").await? == 201,
        "the address is still good"
    );
    Ok(())
}

#[tokio::test]
async fn a_client_may_ask_before_it_sends() -> Result<()> {
    let (_bench, browser, mut anna) = Bench::start(FileLocation::Folder, "").await?;
    let url = slot(&mut anna, "a.txt", 3, "").await?.put;
    let (port, path) = place(&url)?;
    for (length, first) in [(4, "HTTP/1.1 413"), (3, "HTTP/1.1 100 Continue\r\n\r\n")] {
        let mut socket = browser.connect(port).await?;
        let head = format!(
            "PUT {path} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {length}\r\nExpect: 100-continue\r\n\
             Connection: close\r\n\r\n"
        );
        socket.write_all(head.as_bytes()).await?;
        let mut response = vec![0; first.len()];
        tokio::time::timeout(TIMEOUT, socket.read_exact(&mut response)).await??;
        ensure!(
            response == first.as_bytes(),
            "{}",
            String::from_utf8_lossy(&response)
        );
        if length == 3 {
            socket.write_all(b"abc").await?;
            ensure!(bench::answer(socket).await?.status == 201);
        }
    }
    ensure!(browser.get(&url, "").await?.body == b"abc");
    Ok(())
}

/// Sends half of a file of 100,000 bytes, and closes the connection.
async fn interrupt(bench: &Bench, browser: &Browser, store: FileLocation, url: &str) -> Result<()> {
    let (port, path) = place(url)?;
    let mut socket = browser.connect(port).await?;
    let head =
        format!("PUT {path} HTTP/1.1\r\nHost: localhost:{port}\r\nContent-Length: 100000\r\n\r\n");
    socket.write_all(head.as_bytes()).await?;
    socket.write_all(&[b'x'; 50_000]).await?;
    socket.flush().await?;
    if store == FileLocation::Folder {
        bench.until_files(1).await?;
    } else {
        // The bucket could otherwise handle this request after the next attempt. It may answer, or cut the connection.
        socket.shutdown().await?;
        let _ended = tokio::time::timeout(TIMEOUT, socket.read(&mut [0])).await?;
    }
    drop(socket);
    bench.until_files(0).await
}

#[tokio::test]
async fn an_interrupted_upload_gives_its_quota_to_the_next() -> Result<()> {
    let (bench, browser, mut anna) =
        Bench::start(FileLocation::Folder, "quota_bytes = 100_000").await?;
    let stopped = slot(&mut anna, "a.txt", 100_000, "").await?;
    let Err(refusal) = slot(&mut anna, "b.txt", 1, "").await else {
        anyhow::bail!("an open slot holds no quota");
    };
    ensure!(
        refusal.to_string().contains("resource-constraint"),
        "{refusal}"
    );

    interrupt(&bench, &browser, FileLocation::Folder, &stopped.put).await?;
    let began = Instant::now();
    while let Err(refusal) = slot(&mut anna, "a.txt", 100_000, "").await {
        ensure!(began.elapsed() < TIMEOUT, "{refusal}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    ensure!(browser.put(&stopped.put, &[b'x'; 100_000]).await? == 404);
    Ok(())
}

#[tokio::test]
async fn a_slot_can_be_given_back_until_its_file_arrives() -> Result<()> {
    for store in BOTH {
        // Without an archive, a file that has arrived cannot be deleted.
        let (bench, browser, _) = Bench::start(store, "quota_bytes = 100").await?;
        bench
            .server
            .change_config("hosts = [{ name = 'localhost', features_off = ['archive'] }]")?;
        bench.server.terminate()?;
        bench.server.run()?;
        let mut anna = log_in(&bench.server, "anna").await?;
        for (is_sent, expected) in [(false, "result"), (true, "error")] {
            let slot = slot(&mut anna, "a.txt", 100, "").await?;
            if is_sent {
                ensure!(browser.put(&slot.put, &[b'x'; 100]).await? < 300);
            }
            let request = format!(
                "<iq type='set' id='back' to='upload.localhost'><delete xmlns='urn:eider:upload:0' url='{}'/></iq>",
                slot.get
            );
            anna.send(request.as_bytes()).await?;
            let answer = anna.until(|node| node.attr("id") == Some("back")).await?;
            ensure!(
                answer.attr("type") == Some(expected),
                "{}",
                answer.summary()
            );
        }
    }
    Ok(())
}

#[tokio::test]
async fn a_retracted_file_is_deleted_without_the_search_index() -> Result<()> {
    let config = "[archive]\nfull_text = false";
    let (_bench, browser, mut anna) = Bench::start(FileLocation::Folder, config).await?;
    let slot = slot(&mut anna, "a.txt", 3, "").await?;
    browser.exchange(&slot, b"abc").await?;

    let url = &slot.get;
    let link = format!("<body>{url}</body>");
    let retraction = "<retract xmlns='urn:xmpp:message-retract:1' id='m'/><body>Deleted</body>";
    for (id, content, status) in [("m", link.as_str(), 200), ("r", retraction, 404)] {
        let to = &anna.jid;
        let note = format!("<message type='chat' to='{to}' id='{id}'>{content}</message>");
        anna.send(note.as_bytes()).await?;
        anna.until(|node| node.attr("id") == Some(id)).await?;

        let request = format!(
            "<iq type='set' id='d' to='upload.localhost'><delete xmlns='urn:eider:upload:0' url='{url}'/></iq>"
        );
        anna.send(request.as_bytes()).await?;
        let answer = anna.until(|node| node.attr("id") == Some("d")).await?;
        ensure!(browser.get(url, "").await?.status == status, "{answer}");
    }
    Ok(())
}

#[tokio::test]
async fn a_client_that_stops_half_way_leaves_nothing() -> Result<()> {
    for store in BOTH {
        let (bench, browser, mut anna) = Bench::start(store, "quota_bytes = 100_000").await?;
        let stopped = slot(&mut anna, "a.txt", 100_000, "").await?;
        interrupt(&bench, &browser, store, &stopped.put).await?;
        browser.exchange(&stopped, &[b'y'; 100_000]).await?;

        // If the failed upload is not retried, its quota is released after five minutes.
        let database = bench.database()?;
        database.execute("DELETE FROM upload", [])?;
        slot(&mut anna, "c.txt", 100_000, "").await?;
        ensure!(slot(&mut anna, "d.txt", 1, "").await.is_err());
        database.execute("UPDATE upload SET made_at = made_at - 301000000", [])?;
        slot(&mut anna, "d.txt", 1, "").await?;
    }
    Ok(())
}

#[tokio::test]
async fn a_full_quota_refuses_until_the_user_deletes_a_file() -> Result<()> {
    let (bench, browser, mut anna) =
        Bench::start(FileLocation::Folder, "quota_bytes = 3000").await?;
    let photo = slot(&mut anna, "photo.jpg", 2_000, "").await?;
    browser.exchange(&photo, &[b'x'; 2_000]).await?;
    ensure!(slot(&mut anna, "film.mp4", 2_000, "").await.is_err());

    let page = crate::pages::log_in(&bench.server, "anna", "pencil").await?;
    page.expect(200, &["photo.jpg", "2 KiB / 2.9 KiB"]);
    let delete = format!(
        "delete_file&file={}",
        page.between("name='file' value='", '\'')?
    );
    page.expect(200, &[&photo.get, "Delete “photo.jpg”?"]);
    let deleted = crate::pages::act(&bench.server, page.ticket()?, &delete).await?;
    deleted.expect(200, &["“photo.jpg” was deleted"]);
    ensure!(browser.get(&photo.get, "").await?.status == 404);
    let film = slot(&mut anna, "film.mp4", 2_000, "").await?;
    browser.exchange(&film, &[b'y'; 2_000]).await?;

    // The same holds for a database of version 0.5, which has no such key.
    bench
        .database()?
        .execute("DELETE FROM meta WHERE key = 'owner'", [])?;
    ensure!(slot(&mut anna, "next.mp4", 2_000, "").await.is_err());
    ensure!(browser.get(&film.get, "").await?.status == 200);
    Ok(())
}

#[tokio::test]
async fn old_files_make_room_and_all_go_with_their_account() -> Result<()> {
    for place in BOTH {
        let (bench, browser, mut anna) =
            Bench::start(place, "quota_bytes = 100\nevict_oldest = true").await?;
        let mut urls = Vec::new();
        for content in ["one", "two", "three"] {
            let file = content.repeat(10);
            let slot = slot(&mut anna, "a.txt", file.len(), "").await?;
            browser.exchange(&slot, file.as_bytes()).await?;
            urls.push(slot.get);
        }
        let last = slot(&mut anna, "a.txt", 20, "").await?;
        browser.exchange(&last, &[b'x'; 20]).await?;
        ensure!(
            browser.get(&urls[0], "").await?.status == 404,
            "it made room"
        );
        ensure!(browser.get(&urls[1], "").await?.status == 200);
        bench.until_files(3).await?;

        // This file has never been downloaded when the account is erased.
        let unknown = slot(&mut anna, "a.txt", 1, "").await?;
        ensure!(browser.put(&unknown.put, b"x").await? / 100 == 2);
        let erase = ["user", "erase", "anna@localhost"].map(str::to_owned);
        bench.server.command(&erase, "").await?;
        ensure!(browser.get(&last.get, "").await?.status == 404);
        bench.until_files(0).await?;
        let database = bench.database()?;
        let began = Instant::now();
        while database.query_row("SELECT count(*) FROM upload", [], |row| {
            row.get::<_, i64>(0)
        })? > 0
        {
            ensure!(began.elapsed() < TIMEOUT, "rows are left");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
    Ok(())
}

/// Each member serves files uploaded to another. A member without access to them is not ready.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_share_their_files() -> Result<()> {
    let cluster = Cluster::start(2, "")?;
    let [first, second] = &cluster.members[..] else {
        anyhow::bail!("two members");
    };
    first.add_accounts(&["anna".to_owned()], "pencil").await?;
    let mut anna = log_in(second, "anna").await?;
    let url = slot(&mut anna, "a.txt", 3, "").await?.get;
    ensure!(Browser::new(second, None)?.put(&url, b"abc").await? == 201);
    ensure!(Browser::new(first, None)?.get(&url, "").await?.body == b"abc");

    second.terminate()?;
    let other = second.directory.join("other");
    second.change_config(&format!("[uploads]\ndirectory = '{}'", other.display()))?;
    second.run()?;
    until_not_served(second).await
}

#[tokio::test]
async fn a_moderated_message_takes_only_its_writers_file_with_it() -> Result<()> {
    let (bench, browser, mut anna) = Bench::start(FileLocation::Folder, "").await?;
    let (server, room) = (&bench.server, "team@conference.localhost");
    server.add_accounts(&["bert".to_owned()], "pencil").await?;
    let mut bert = bench::log_in(server, "bert").await?;
    let other = slot(&mut bert, "b.txt", 3, "").await?;
    browser.exchange(&other, b"abc").await?;
    // More files than one page of a retraction has.
    let mut own = Vec::new();
    for _ in 0..39 {
        let url = slot(&mut anna, "a.txt", 3, "").await?.get;
        ensure!(browser.put(&url, b"abc").await? == 201);
        own.push(url);
    }
    crate::commands::run(
        server,
        &format!("room create {room} membersonly=0 --owner bert@localhost"),
        "",
    )
    .await?;

    let join = format!(
        "<presence to='{room}/anna'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
    );
    anna.send(join.as_bytes()).await?;
    anna.until(|node| node.children().any(|child| child.name == "subject"))
        .await?;
    for (number, links) in own.chunks(13).enumerate() {
        let id = format!("m{number}");
        let body = format!("<body>{} {}</body>", other.get, links.join(" "));
        let message = format!("<message type='groupchat' id='{id}' to='{room}'>{body}</message>");
        anna.send(message.as_bytes()).await?;
        anna.until(|node| node.attr("id") == Some(id.as_str()))
            .await?;
    }

    // The removal would keep the files that the retraction has not yet deleted.
    crate::commands::run(server, "user remove --retract anna@localhost", "").await?;
    bench.until_files(1).await?;
    ensure!(browser.get(&other.get, "").await?.status == 200);
    Ok(())
}
