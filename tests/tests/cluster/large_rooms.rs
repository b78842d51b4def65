//! A room above 500 occupants, through a move and back below that size. Most occupants are visitors, whose presence this room
//! does not broadcast, so that filling it is cheap.

use anyhow::{Context, Result, ensure};
use eider_tests::harness::{Cluster, Server};
use eider_tests::load::certs;
use eider_tests::load::client::{Clients, Features};
use eider_tests::load::connection::{Connection, Endpoint};
use eider_tests::load::scenario::room::{is_subject, join_presence};
use eider_tests::load::scram::PASSWORD;
use eider_tests::load::transport::TransportKind;
use eider_tests::scripts::client::Client;
use eider_tests::scripts::xml::Node;
use futures_util::{StreamExt, TryStreamExt, stream};

use super::homes::{pin, users_at};
use super::{command, log_in};

const HALL: &str = "hall@conference.localhost";
const OPTIONS: &str = "login = { attempts_per_account = 0, attempts_per_address = 0, logins_per_account_per_minute = 0 }
    limits = { sessions_per_account = 1000, sessions_per_address = 0 }
    hosts = [{ name = 'localhost', rooms.changes_per_minute = 1000 }]";

/// 500 sessions of `u0`, each with its own nickname.
async fn fill(server: &Server) -> Result<Vec<Connection>> {
    let endpoint = Endpoint {
        address: (server.address, server.direct_port).into(),
        host: server.domain.clone(),
        transport_kind: TransportKind::DirectTls,
        tls: certs::client_config()?,
    };
    let keys = Default::default();
    let clients = &Clients { endpoint, keys };
    let visit = |nick: u32| async move {
        let (mut connection, features) = clients.authenticate(0).await?;
        let resource = nick.to_string();
        clients
            .start_session(&mut connection, &features, &resource, Features::LOGIN)
            .await?;
        connection.push_stanza(&join_presence(HALL, nick));
        connection.wait_for(is_subject).await?;
        Ok(connection)
    };
    stream::iter(0..500)
        .map(visit)
        .buffered(4)
        .try_collect()
        .await
}

async fn join(server: &Server, user: &str, nick: &str) -> Result<Client> {
    let mut client = log_in(server, user, PASSWORD).await?;
    let join = format!(
        "<presence to='{HALL}/{nick}'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
    );
    client.send(join.as_bytes()).await?;
    client
        .until(|node| node.children().any(|child| child.name == "subject"))
        .await?;
    Ok(client)
}

async fn say(client: &mut Client, id: &str, content: &str) -> Result<Node> {
    let message = format!("<message type='groupchat' to='{HALL}' id='{id}'>{content}</message>");
    client.send(message.as_bytes()).await?;
    let echo = client.until(|node| node.attr("id") == Some(id)).await?;
    ensure!(echo.attr("type") == Some("groupchat"), "{echo}");
    Ok(echo)
}

async fn leave(mut client: Client, nick: &str) -> Result<()> {
    let address = format!("{HALL}/{nick}");
    client
        .send(format!("<presence to='{address}' type='unavailable'/>").as_bytes())
        .await?;
    let is_gone = |node: &Node| {
        node.attr("from") == Some(&address) && node.attr("type") == Some("unavailable")
    };
    client.until(is_gone).await.map(drop)
}

/// The others' presence that `reader` has got before the message with this id, as `+nick` and `-nick`.
async fn presence_before(reader: &mut Client, id: &str) -> Result<Vec<String>> {
    reader.until(|node| node.attr("id") == Some(id)).await?;
    let presences = reader
        .queue
        .drain(..)
        .filter(|node| node.name == "presence");
    let describe = |node: Node| {
        let nick = node.attr("from")?.strip_prefix(HALL)?.strip_prefix('/')?;
        let sign = if node.attr("type").is_some() {
            '-'
        } else {
            '+'
        };
        (nick != "reader").then(|| format!("{sign}{nick}"))
    };
    Ok(presences.filter_map(describe).collect())
}

async fn unread(client: &mut Client) -> Result<String> {
    let request = "<inbox xmlns='urn:xmpp:inbox:1' messages='false'/>";
    let result = client.ask("get", "list", request).await?;
    let count = result.children().find_map(|fin| fin.attr("all-unread"));
    Ok(count.with_context(|| result.to_string())?.to_owned())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_large_room_announces_only_moderators_and_writers() -> Result<()> {
    let cluster = Cluster::start(2, OPTIONS)?;
    let server = &cluster.members[0];
    pin(&cluster, HALL, 0).await?;
    // Their home is not the room's, so a read marker must travel between the members.
    let users = users_at(&cluster, 1, 2).await?;
    let (owner, member) = (users[0].as_str(), users[1].as_str());
    server
        .add_accounts(&[owner, member, "u0", "other"].map(str::to_owned), PASSWORD)
        .await?;
    let creation = format!(
        "room create {HALL} membersonly=0 moderatedroom=1 whois=anyone presencebroadcast=moderator \
         presencebroadcast=participant --owner {owner}@localhost --member {member}@localhost --member other@localhost"
    );
    command(server, &creation, "").await?;

    let mut owner = join(server, owner, "owner").await?;
    let early = join(server, "other", "early").await?;
    let mut crowd = fill(server).await?;
    let mut reader = join(server, member, "reader").await?;
    leave(early, "early").await?;
    let mut writer = join(server, "other", "writer").await?;
    let news = say(&mut writer, "1", "<body>news</body>").await?;
    assert_eq!(
        presence_before(&mut reader, "1").await?,
        ["+owner", "+writer"]
    );
    let seen = presence_before(&mut owner, "1").await?;
    assert_eq!(seen[..4], ["+owner", "+early", "-early", "+writer"]);

    let id = news.children().find(|child| child.name == "stanza-id");
    let id = id.and_then(|id| id.attr("id")).context("no stanza-id")?;
    assert_eq!(unread(&mut reader).await?, "1");
    say(
        &mut reader,
        "read",
        &format!("<displayed xmlns='urn:xmpp:chat-markers:0' id='{id}'/>"),
    )
    .await?;
    assert_eq!(unread(&mut reader).await?, "0");

    pin(&cluster, HALL, 1).await?;
    leave(writer, "writer").await?;
    let _quiet = join(server, "other", "quiet").await?;
    say(&mut owner, "2", "<body>moved</body>").await?;
    ensure!(
        owner
            .queue
            .iter()
            .all(|node| node.attr("id") != Some("read"))
    );
    assert_eq!(presence_before(&mut reader, "2").await?, ["-writer"]);

    crowd.truncate(440);
    let quiet = format!("{HALL}/quiet");
    reader
        .until(|node| node.attr("from") == Some(&quiet))
        .await
        .map(drop)
}
