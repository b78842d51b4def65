//! The server's part in the web client's end-to-end encryption. `tests/clients` runs the encryption itself.

use anyhow::{Context, Result, ensure};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use eider_tests::harness::{Cluster, Kind, Server};
use eider_tests::scripts::client::{Client, Transport};

use crate::fast::one_round_trip;
use crate::pages::{act, get, link, log_in, post};

const PASSWORD: &str = "first-password";
const OMEMO: &str = "eu.siacs.conversations.axolotl";
const PUBSUB: &str = "http://jabber.org/protocol/pubsub";
/// The device of an app that stays.
const APP: u32 = 7;
const OLD_APP: u32 = 8;

async fn pubsub(client: &mut Client, kind: &str, request: &str) -> Result<String> {
    let request = format!("<pubsub xmlns='{PUBSUB}'>{request}</pubsub>");
    Ok(client.ask(kind, "p", &request).await?.to_string())
}

async fn publish(client: &mut Client, node: &str, payload: &str) -> Result<()> {
    let request =
        format!("<publish node='{OMEMO}.{node}'><item id='current'>{payload}</item></publish>");
    let answer = pubsub(client, "set", &request).await?;
    ensure!(!answer.contains("error"), "{answer}");
    Ok(())
}

/// Each identity key has the bytes 0 to 31.
async fn publish_devices(client: &mut Client, devices: &[u32]) -> Result<()> {
    let key = BASE64_STANDARD.encode(Vec::from_iter([5_u8].into_iter().chain(0..32)));
    let bundle = format!("<bundle xmlns='{OMEMO}'><identityKey>{key}</identityKey></bundle>");
    let mut entries = Vec::new();
    for id in devices {
        publish(client, &format!("bundles:{id}"), &bundle).await?;
        entries.push(format!("<device id='{id}'/>"));
    }
    let list = format!("<list xmlns='{OMEMO}'>{}</list>", entries.concat());
    publish(client, "devicelist", &list).await
}

async fn has_bundle(client: &mut Client, device: u32) -> Result<bool> {
    let request = format!("<items node='{OMEMO}.bundles:{device}'/>");
    Ok(pubsub(client, "get", &request)
        .await?
        .contains("identityKey"))
}

/// The devices in the next notification that has fewer than `before`.
async fn shorter_list(client: &mut Client, before: usize) -> Result<Vec<u32>> {
    loop {
        let message = client.until(|node| node.name == "message").await?;
        // `<event/>`, `<items/>`, `<item/>` and `<list/>`
        let list = (0..4).try_fold(&message, |node, _| node.children().next());
        let Some(list) = list.filter(|list| list.is("list", OMEMO)) else {
            continue;
        };
        let ids = list
            .children()
            .filter_map(|one| one.attr("id")?.parse::<u32>().ok());
        let ids = Vec::from_iter(ids);
        if ids.len() < before {
            return Ok(ids);
        }
    }
}

/// Anna's browser and apps connect to `xmpp`, and she uses the account page of `web`.
async fn remove_keys(xmpp: &Server, web: &Server) -> Result<()> {
    let plain = BASE64_STANDARD.encode(format!("\0anna\0{PASSWORD}"));
    let (mut browser, _) = one_round_trip(xmpp, "PLAIN", &plain, "").await?;
    browser.barrier().await?;
    let listed = xmpp.json_rows(&["client", "list", "anna@localhost"])?;
    let login = listed.iter().find(|one| one["device"] == "Phone");
    let login = login
        .and_then(|one| one["id"].as_str())
        .context("no client")?;
    // The browser has lost its first keys, but not its login.
    let lost = (u32::from_str_radix(&login[..8], 16)? >> 9).max(1) << 8;
    let current = lost + 200;

    let mut app = Client::log_in(Transport::Direct, xmpp, ("anna", PASSWORD), "app").await?;
    app.send(b"<presence/>").await?;
    publish_devices(&mut app, &[APP, lost, OLD_APP, current]).await?;
    let subscribe = format!("<subscribe node='{OMEMO}.devicelist' jid='anna@localhost/app'/>");
    pubsub(&mut app, "set", &subscribe).await?;

    let page = log_in(web, "anna", PASSWORD).await?;
    let named = format!("value='{current}'><p><b>Chat &lt;b&gt;, Phone</b>");
    page.expect(200, &["Device 8", "<code>00010203 04050607 ", &named]);

    let revoked = act(web, page.ticket()?, &format!("revoke&client={login}")).await?;
    revoked
        .expect(200, &["Device 8"])
        .lacks(&current.to_string());
    assert_eq!(shorter_list(&mut app, 4).await?, [APP, OLD_APP]);

    let deleted = act(web, page.ticket()?, &format!("delete_key&device={OLD_APP}")).await?;
    deleted
        .expect(200, &["key was deleted", "Device 7"])
        .lacks("Device 8");
    assert_eq!(shorter_list(&mut app, 2).await?, [APP]);

    for device in [APP, lost, OLD_APP, current] {
        assert_eq!(
            has_bundle(&mut app, device).await?,
            device == APP,
            "{device}"
        );
    }
    pubsub(
        &mut app,
        "set",
        &subscribe.replace("<subscribe", "<unsubscribe"),
    )
    .await?;
    app.close().await
}

#[tokio::test]
async fn a_revocation_and_the_account_page_remove_keys() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    server.add_accounts(&["anna".to_owned()], PASSWORD).await?;
    remove_keys(&server, &server).await
}

#[tokio::test]
async fn every_member_can_remove_keys() -> Result<()> {
    let cluster = Cluster::start(3, "")?;
    let member = |turn: usize| &*cluster.members[turn % 3];
    member(0)
        .add_accounts(&["anna".to_owned()], PASSWORD)
        .await?;
    for turn in 0..3 {
        remove_keys(member(turn), member(turn + 1)).await?;
        // The device that was logged out can return only once the password has been set again.
        crate::commands::run(member(0), "user passwd anna@localhost", PASSWORD).await?;
    }
    Ok(())
}

#[tokio::test]
async fn app_users_are_told_if_the_web_client_cannot_decrypt() -> Result<()> {
    const NOTE: &str = "turn encryption (OMEMO) off";
    for (config, encrypts, has_note) in [
        ("", true, false),
        (
            "hosts = [{ name = 'localhost', chat_encryption = false }]",
            false,
            true,
        ),
        ("web.omemo_directory = '/'", false, false),
    ] {
        let server = Server::start(Kind::Eider, config)?;
        let settings = get(&server, "/chat/server.json", "Host: localhost\r\n").await?;
        settings.expect(200, &[&format!("\"encryption\":{encrypts}")]);

        let path = link(&server, &["invite"])?;
        let form = format!("display_name=Anna&new_password={PASSWORD}");
        for page in [
            get(&server, &path, "User-Agent: Android\r\n").await?,
            get(&server, &path, "User-Agent: Linux\r\n").await?,
            post(&server, &path, &form).await?,
        ] {
            if has_note {
                page.expect(200, &[NOTE]);
            } else {
                page.expect(200, &[]).lacks(NOTE);
            }
        }
    }
    Ok(())
}
