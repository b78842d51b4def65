//! The users and administrators of another host are strangers, even without isolation.

use anyhow::{Context as _, Result, ensure};
use eider_tests::harness::{Kind, Server};
use eider_tests::scripts::client::Client;
use serde_json::json;

use super::{befriend, eider, gets, log_in, request};

const BOSS: &str = "boss@shop.test";
const ANNA: &str = "anna@localhost";
const MARK: &str = "<restricted xmlns='urn:eider:photo:0'/>";

async fn start(accounts: &[&str]) -> Result<Server> {
    let hosts = "hosts = [{ name = 'localhost' }, { name = 'shop.test' }]";
    let server = Server::start(Kind::Eider, hosts)?;
    for account in accounts {
        eider(&server, &format!("user add {account}")).await?;
    }
    Ok(server)
}

/// Who has added the client's account to a room, according to its conversation list.
async fn added_by(client: &mut Client, room: &str) -> Result<String> {
    let query = "<inbox xmlns='urn:xmpp:inbox:1'><select xmlns='urn:eider:conversations:0' groups='all'/></inbox>";
    let account = format!("{}@{}", client.user, client.domain);
    request(client, "get", &account, query).await?;
    let mut entries = client.queue.drain(..).rev().map(|node| node.to_string());
    let entry = entries.find(|entry| entry.contains(room) && entry.contains("added-by"));
    let entry = entry.with_context(|| format!("{room} is not listed"))?;
    let rest = entry.split("added-by=").nth(1).unwrap_or_default();
    Ok(rest[1..]
        .chars()
        .take_while(char::is_ascii_lowercase)
        .collect())
}

/// The owner's host adds the guest to its rooms, through each of the servers. In a cluster, at most one of them is the keeper or
/// the home of a room.
pub(super) async fn check_invitations(
    servers: &[&Server],
    [owner, guest]: [&str; 2],
) -> Result<()> {
    let limited = servers[0]
        .token("shop --scope rooms:write --host shop.test")
        .await?;
    let unlimited = servers[0].token("all --scope rooms:write").await?;
    let mut client = log_in(servers[0], guest, "invited").await?;
    client.send(b"<presence/>").await?;
    let (member, none) = (json!([[guest, "member"]]), json!([[guest, "none"]]));

    let room = "offer@conference.shop.test";
    let create = json!({ "room": room, "owner": owner, "affiliations": member });
    let answer = servers[0].api(&limited, "room-create", create).await?;
    ensure!(answer.status == 200, "{answer:?}");
    gets(&mut client, &format!("{room}/(anonymous)")).await?;
    ensure!(added_by(&mut client, room).await? == "user");

    let [add, remove] = [member, none].map(|to| json!({ "room": room, "affiliations": to }));
    for server in servers {
        for (token, origin) in [(&limited, "user"), (&unlimited, "operator")] {
            for change in [&remove, &add] {
                let answer = server.api(token, "room-set", change.clone()).await?;
                ensure!(answer.status == 200, "{answer:?}");
            }
            ensure!(added_by(&mut client, room).await? == origin, "not {origin}");
        }
    }

    let block = format!("<block xmlns='urn:xmpp:blocking'><item jid='{owner}'/></block>");
    request(&mut client, "set", guest, &block).await?;
    for (change, status) in [(remove, 200), (add, 403)] {
        let answer = servers[0].api(&limited, "room-set", change).await?;
        ensure!(answer.status == status, "{answer:?}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_administrator_only_invites_the_accounts_of_other_hosts() -> Result<()> {
    let server = start(&[BOSS, ANNA]).await?;
    check_invitations(&[&server], [BOSS, ANNA]).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_user_creates_rooms_only_on_her_own_host() -> Result<()> {
    let server = start(&[BOSS]).await?;
    let mut boss = log_in(&server, BOSS, "desk").await?;
    for (host, expected) in [("localhost", "not-allowed"), ("shop.test", "201")] {
        let room = format!("order@conference.{host}");
        let join = format!(
            "<presence to='{room}/boss'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
        );
        boss.send(join.as_bytes()).await?;
        let answer = gets(&mut boss, &room).await?.to_string();
        ensure!(answer.contains(expected), "{answer}");
    }
    Ok(())
}

async fn set_photo(anna: &mut Client, bytes: &str, mark: &str) -> Result<()> {
    let card = format!(
        "<vCard xmlns='vcard-temp'><PHOTO><TYPE>image/png</TYPE><BINVAL>{bytes}</BINVAL>{mark}</PHOTO></vCard>"
    );
    let reply = request(anna, "set", ANNA, &card).await?;
    ensure!(!reply.contains("error"), "{reply}");
    Ok(())
}

/// Whether a client gets Anna's photo from her vCard, and from her avatar.
async fn reads(client: &mut Client, bytes: &str) -> Result<[bool; 2]> {
    let card = request(client, "get", ANNA, "<vCard xmlns='vcard-temp'/>").await?;
    ensure!(!card.contains("restricted"), "{card}");
    let items = "<pubsub xmlns='http://jabber.org/protocol/pubsub'><items node='urn:xmpp:avatar:data'/></pubsub>";
    let avatar = request(client, "get", ANNA, items).await?;
    Ok([card.contains(bytes), avatar.contains(bytes)])
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restricted_photo_is_for_the_host_for_contacts_and_for_fellow_members() -> Result<()> {
    let server = start(&[ANNA, BOSS, "bert@localhost", "carla@shop.test"]).await?;
    let mut anna = log_in(&server, ANNA, "desk").await?;
    let mut boss = log_in(&server, BOSS, "desk").await?;
    let mut neighbour = log_in(&server, "bert@localhost", "desk").await?;
    let mut contact = log_in(&server, "carla@shop.test", "desk").await?;
    befriend([&mut anna, &mut contact]).await?;
    set_photo(&mut anna, "YWJj", "").await?;
    ensure!(reads(&mut boss, "YWJj").await? == [true, true]);

    // Another app then replaces the photo, and knows nothing of the mark.
    for (bytes, mark) in [("YWJj", MARK), ("ZGVm", "")] {
        set_photo(&mut anna, bytes, mark).await?;
        ensure!(reads(&mut boss, bytes).await? == [false, false]);
        ensure!(reads(&mut neighbour, bytes).await? == [true, false]);
        ensure!(reads(&mut contact, bytes).await? == [true, true]);
    }

    let room = "team@conference.shop.test";
    eider(
        &server,
        &format!("room create {room} whois=anyone --owner {BOSS}"),
    )
    .await?;
    let add = format!(
        "<query xmlns='http://jabber.org/protocol/muc#admin'><item jid='{ANNA}' affiliation='member'/></query>"
    );
    let reply = request(&mut boss, "set", room, &add).await?;
    ensure!(!reply.contains("error"), "{reply}");
    ensure!(
        reads(&mut boss, "ZGVm").await? == [false, false],
        "she has not accepted"
    );

    let bookmark = format!(
        "<pubsub xmlns='http://jabber.org/protocol/pubsub'><publish node='urn:xmpp:bookmarks:1'><item id='{room}'>\
         <conference xmlns='urn:xmpp:bookmarks:1' autojoin='true'/></item></publish></pubsub>"
    );
    request(&mut anna, "set", ANNA, &bookmark).await?;
    ensure!(reads(&mut boss, "ZGVm").await? == [true, false]);
    eider(&server, &format!("room set {room} whois=moderators")).await?;
    ensure!(
        reads(&mut boss, "ZGVm").await? == [false, false],
        "an anonymous room"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_outdated_vcard_shows_strangers_no_earlier_profile() -> Result<()> {
    let server = start(&[ANNA, BOSS]).await?;
    let profile = "--name Newname --email new@example.org --phone 222";
    eider(&server, &format!("user profile {ANNA} {profile}")).await?;
    let mut anna = log_in(&server, ANNA, "desk").await?;
    let mut boss = log_in(&server, BOSS, "desk").await?;
    let outdated = "<vCard xmlns='vcard-temp'><FN>Earlier</FN><N><FAMILY>Earlier</FAMILY></N><NICKNAME>Earlier</NICKNAME>\
        <EMAIL><USERID>Earlier@example.org</USERID></EMAIL><TEL><NUMBER>+49 111</NUMBER></TEL><DESC>Gardener</DESC></vCard>";
    request(&mut anna, "set", ANNA, outdated).await?;

    let get = "<vCard xmlns='vcard-temp'/>";
    let card = request(&mut boss, "get", ANNA, get).await?;
    ensure!(card.contains("Gardener"), "{card}");
    for hidden in ["Earlier", "+49 111", "Newname"] {
        ensure!(!card.contains(hidden), "{card}");
    }
    let query = format!("<names xmlns='urn:eider:names:0'><item jid='{ANNA}'/></names>");
    let names = request(&mut boss, "get", BOSS, &query).await?;
    ensure!(!names.contains("error"), "{names}");
    ensure!(!names.contains("Earlier"), "{names}");

    befriend([&mut anna, &mut boss]).await?;
    let card = request(&mut boss, "get", ANNA, get).await?;
    for shown in ["Earlier@example.org", "+49 111", "Newname"] {
        ensure!(card.contains(shown), "{card}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_outdated_vcard_does_not_publish_a_cleared_profile() -> Result<()> {
    let server = start(&[ANNA, BOSS]).await?;
    let mut anna = log_in(&server, ANNA, "desk").await?;
    let mut boss = log_in(&server, BOSS, "desk").await?;
    let email = "<EMAIL><USERID>own@example.org</USERID></EMAIL>";
    let own = format!("<vCard xmlns='vcard-temp'>{email}</vCard>");
    request(&mut anna, "set", ANNA, &own).await?;
    for profile in [
        "--name Assigned --email own@example.org --phone (030)111",
        "--phone (030)222",
        "--name= --email= --phone=",
    ] {
        eider(&server, &format!("user profile {ANNA} {profile}")).await?;
    }

    let outdated = format!(
        "<vCard xmlns='vcard-temp'><FN>Assigned</FN>{email}<TEL><NUMBER>(030)111</NUMBER></TEL>\
         <TEL><NUMBER>(030)222</NUMBER></TEL><TEL><NUMBER>(040)333</NUMBER></TEL></vCard>"
    );
    request(&mut anna, "set", ANNA, &outdated).await?;
    let card = request(&mut boss, "get", ANNA, "<vCard xmlns='vcard-temp'/>").await?;
    for hidden in ["Assigned", "(030)"] {
        ensure!(!card.contains(hidden), "{card}");
    }
    for shown in ["own@example.org", "(040)333"] {
        ensure!(card.contains(shown), "{card}");
    }
    Ok(())
}
