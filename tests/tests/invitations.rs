//! Invitations and password reset links from the command line, redeemed over XMPP. `pages.rs` redeems them over HTTP.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use eider_tests::harness::{Cluster, Kind, Server};
use eider_tests::scripts::client::{Client, TIMEOUT, Transport};
use futures_util::future::try_join_all;

const PASSWORD: &str = "first-password";
const NEW_PASSWORD: &str = "second-password";
const ROSTER: &str = "jabber:iq:roster";
const DONE: &str = "iq result";
const INVALID: &str = "iq error cancel item-not-found";
/// The tests read the inviter's notices from her archive.
const CONFIG: &str = "archive.admin_access = true";
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// What a command prints about a new invitation.
struct Link {
    id: String,
    uri: String,
    token: String,
}

fn create(server: &Server, command: &[&str]) -> Result<Link> {
    let printed = server.json_rows(command)?;
    let field = |name: &str| {
        let value = printed.first().and_then(|line| line[name].as_str());
        value.with_context(|| format!("{command:?} prints no {name}: {printed:?}"))
    };
    let (_, token) = field("link")?.split_once("/invite/").context("no token")?;
    Ok(Link {
        id: field("id")?.to_owned(),
        uri: field("uri")?.to_owned(),
        token: token.to_owned(),
    })
}

/// The ids that `eider invite list` shows.
fn listed(server: &Server) -> Result<Vec<String>> {
    let printed = server.json_rows(&["invite", "list"])?;
    let ids = printed.iter().filter_map(|line| line["id"].as_str());
    Ok(ids.map(str::to_owned).collect())
}

/// Runs a command that must fail with this reason.
async fn fails(server: &Server, command: &str, reason: &str) -> Result<()> {
    let arguments: Vec<String> = command.split(' ').map(str::to_owned).collect();
    let error = server.command(&arguments, "").await.err();
    let error = error.with_context(|| format!("{command} succeeds"))?;
    ensure!(error.to_string().contains(reason), "{error}");
    Ok(())
}

/// Opens a stream and presents a token (XEP-0445 §4). Returns the client and the summary of the answer.
async fn present(server: &Server, link: &Link) -> Result<(Client, String)> {
    let mut client = Client::connect(server, "invitee", true).await?;
    client.open().await?;
    let preauth = format!("<preauth xmlns='urn:xmpp:pars:0' token='{}'/>", link.token);
    let answer = client.ask("set", "preauth", &preauth).await?;
    Ok((client, answer.summary()))
}

/// A stream on which the server has accepted the token.
async fn admitted(server: &Server, link: &Link) -> Result<Client> {
    let (client, answer) = present(server, link).await?;
    ensure!(answer == DONE, "the token is refused: {answer}");
    Ok(client)
}

async fn register(client: &mut Client, name: &str, password: &str) -> Result<String> {
    let query = format!(
        "<query xmlns='jabber:iq:register'><username>{name}</username><password>{password}</password></query>"
    );
    Ok(client.ask("set", "register", &query).await?.summary())
}

/// Chooses a name on localhost with a new invitation. Returns false if the name is not available.
pub async fn register_by_invitation(server: &Server, name: &str, password: &str) -> Result<bool> {
    let link = create(server, &["invite", "--host", "localhost"])?;
    let mut invitee = admitted(server, &link).await?;
    let answer = register(&mut invitee, name, password).await?;
    ensure!(answer == DONE || answer.ends_with("conflict"), "{answer}");
    Ok(answer == DONE)
}

async fn log_in(server: &Server, name: &str, password: &str) -> Result<Client> {
    Client::log_in(Transport::Direct, server, (name, password), "phone").await
}

/// Waits until the client's roster has this contact with this subscription.
async fn until_contact(client: &mut Client, name: &str, subscription: &str) -> Result<()> {
    let (jid, began) = (format!("{name}@localhost"), Instant::now());
    let request = format!("<query xmlns='{ROSTER}'/>");
    loop {
        let answer = client.ask("get", "roster", &request).await?;
        let query = answer.child("query", ROSTER).context("no roster")?;
        let item = query
            .children()
            .find(|item| item.attr("jid") == Some(jid.as_str()));
        if item.and_then(|item| item.attr("subscription")) == Some(subscription) {
            return Ok(());
        }
        ensure!(
            began.elapsed() < TIMEOUT,
            "{jid} is not {subscription}: {answer}"
        );
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Waits until the inviter's archive has the notice of a new account.
async fn until_told(server: &Server, inviter: &str, invitee: &str) -> Result<()> {
    let (account, began) = (format!("{inviter}@localhost"), Instant::now());
    let notice = format!("{invitee}@localhost has accepted your invitation.");
    loop {
        let rows = server.json_rows(&["archive", "messages", &account, "--reason", "test"])?;
        let archived = format!("{rows:?}");
        if archived.contains(&notice) {
            return Ok(());
        }
        ensure!(began.elapsed() < TIMEOUT, "{archived}");
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

async fn with_anna() -> Result<Server> {
    let server = Server::start(Kind::Eider, CONFIG)?;
    server.add_accounts(&["anna".to_owned()], PASSWORD).await?;
    Ok(server)
}

#[tokio::test]
async fn invitations_are_listed_until_they_are_used_revoked_or_expired() -> Result<()> {
    let server = with_anna().await?;
    let brief = create(&server, &["invite", "--valid-for", "1s"])?;
    let named = create(&server, &["invite", "--name", "Bert"])?;
    let open = create(&server, &["invite"])?;
    let query = |link: &Link| format!("register;preauth={}", link.token);
    assert_eq!(named.uri, format!("xmpp:bert@localhost?{}", query(&named)));
    assert_eq!(open.uri, format!("xmpp:localhost?{}", query(&open)));
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!(present(&server, &brief).await?.1, INVALID);
    assert_eq!(listed(&server)?, [open.id.as_str(), named.id.as_str()]);

    // Revoking also stops a client that has already presented the token.
    let mut client = admitted(&server, &open).await?;
    server.json_rows(&["invite", "revoke", &open.id])?;
    assert_eq!(register(&mut client, "carl", PASSWORD).await?, INVALID);
    assert_eq!(present(&server, &open).await?.1, INVALID);
    assert_eq!(listed(&server)?, [named.id.as_str()]);

    let mut client = admitted(&server, &named).await?;
    assert_eq!(register(&mut client, "bert", PASSWORD).await?, DONE);
    log_in(&server, "bert", PASSWORD).await?;
    assert_eq!(listed(&server)?.len(), 0);
    let revoke = format!("invite revoke {}", named.id);
    fails(&server, &revoke, "no unused invitation").await
}

#[tokio::test]
async fn an_import_gives_nothing_to_an_invitee_who_has_chosen_an_old_name() -> Result<()> {
    use crate::import_command::{document, user};

    let server = Server::start(Kind::Eider, CONFIG)?;
    let mut invitee = admitted(&server, &create(&server, &["invite"])?).await?;
    assert_eq!(register(&mut invitee, "anna", PASSWORD).await?, DONE);
    let old = server.directory.join("old.xml");
    std::fs::write(&old, document(&[user("anna", &["zoe"], 1)]))?;
    let import = |flags: &[&str]| {
        let mut command = server.command_line()?;
        anyhow::Ok(
            command
                .args(["--json", "import"])
                .arg(&old)
                .args(flags)
                .output()?,
        )
    };
    let contacts = || server.json_rows(&["roster", "list", "anna@localhost"]);

    let refused = import(&[])?;
    ensure!(String::from_utf8(refused.stdout)?.contains("has chosen that name"));
    ensure!(contacts()?.is_empty());
    // Her own password stays, which is reported as a skipped record.
    assert_eq!(import(&["--recreate"])?.status.code(), Some(8));
    assert_eq!(contacts()?.len(), 1);
    Ok(())
}

#[tokio::test]
async fn commands_name_the_reason_for_a_refusal() -> Result<()> {
    let server = with_anna().await?;
    server.json_rows(&["user", "disable", "anna@localhost"])?;
    for (command, reason) in [
        ("invite --name anna", "already exists"),
        ("invite --name bert@localhost", "not a valid user name"),
        ("invite --host far.example", "not a host of this server"),
        ("invite --valid-for 366d", "at most 365 days"),
        ("invite --from anna@localhost", "is disabled"),
        ("invite --name bert --uses 2", "cannot have a user name"),
        ("invite --room a@conference.localhost", "needs an inviter"),
        ("invite --name bert list", "only to new invitations"),
        ("user reset anna@localhost", "is disabled"),
    ] {
        fails(&server, command, reason).await?;
    }
    assert_eq!(listed(&server)?.len(), 0);
    Ok(())
}

#[tokio::test]
async fn the_newest_reset_link_sets_the_password_and_closes_sessions() -> Result<()> {
    let server = with_anna().await?;
    let replaced = create(&server, &["user", "reset", "anna@localhost"])?;
    let link = create(&server, &["user", "reset", "anna@localhost"])?;
    assert_eq!(present(&server, &replaced).await?.1, INVALID);
    let mut session = log_in(&server, "anna", PASSWORD).await?;

    let mut client = admitted(&server, &link).await?;
    let other_name = register(&mut client, "bert", NEW_PASSWORD).await?;
    assert_eq!(other_name, "iq error modify not-acceptable");
    assert_eq!(register(&mut client, "anna", NEW_PASSWORD).await?, DONE);
    assert_eq!(register(&mut client, "anna", PASSWORD).await?, INVALID);
    let end = session.until(|node| node.name == "error").await?;
    assert_eq!(end.summary(), "stream error reset");
    log_in(&server, "anna", NEW_PASSWORD).await?;
    assert!(log_in(&server, "anna", PASSWORD).await.is_err());
    Ok(())
}

#[tokio::test]
async fn a_crash_after_the_registration_still_makes_contacts() -> Result<()> {
    let server = with_anna().await?;
    server.terminate()?;
    // The command also works while the server is stopped.
    let link = create(&server, &["invite", "--from", "anna@localhost"])?;
    server.kill_at("invitation-redeemed:1");
    server.run()?;
    let mut client = admitted(&server, &link).await?;
    let answer = register(&mut client, "bert", PASSWORD).await;
    ensure!(answer.is_err(), "the server has not crashed: {answer:?}");
    server.await_exit()?;
    server.kill_at("");
    server.run()?;
    assert_eq!(present(&server, &link).await?.1, INVALID);
    for (name, contact) in [("anna", "bert"), ("bert", "anna")] {
        let mut client = log_in(&server, name, PASSWORD).await?;
        until_contact(&mut client, contact, "both").await?;
    }
    until_told(&server, "anna", "bert").await
}

#[tokio::test]
async fn a_link_into_a_room_keeps_its_other_uses_after_a_crash() -> Result<()> {
    const ROOM: &str = "trip@conference.localhost";
    let server = with_anna().await?;
    let command = format!("invite --from anna@localhost --room {ROOM} --uses 2");
    fails(&server, &command, "may not invite into").await?;
    server.json_rows(&["room", "create", ROOM, "--owner", "anna@localhost"])?;
    server.json_rows(&["room", "set", ROOM, "membersonly=1"])?;
    let token = server.token("inviter --scope invitations:write").await?;
    let arguments = serde_json::json!({ "from": "anna@localhost", "room": ROOM });
    let refused = server.api(&token, "invitation-create", arguments).await?;
    ensure!(refused.body.contains("rooms:write"), "{}", refused.body);
    let link = create(&server, &Vec::from_iter(command.split(' ')))?;

    server.terminate()?;
    server.kill_at("invitation-redeemed:1");
    server.run()?;
    let mut client = admitted(&server, &link).await?;
    let answer = register(&mut client, "bert", PASSWORD).await;
    ensure!(answer.is_err(), "the server has not crashed: {answer:?}");
    server.await_exit()?;
    server.kill_at("");
    server.run()?;
    until_told(&server, "anna", "bert").await?;
    let open = server.json_rows(&["invite", "list"])?;
    ensure!(open.len() == 1, "{open:?}");
    ensure!(open[0]["room"] == ROOM && open[0]["uses"] == 1, "{open:?}");

    let mut client = admitted(&server, &link).await?;
    assert_eq!(register(&mut client, "carl", PASSWORD).await?, DONE);
    assert_eq!(present(&server, &link).await?.1, INVALID);
    let members = format!("{:?}", server.json_rows(&["room", "affiliations", ROOM])?);
    ensure!(
        members.contains("bert@") && members.contains("carl@"),
        "{members}"
    );
    Ok(())
}

/// Each invitee uses the same link at the same time, on its own server. The link admits all but one, who become contacts of the
/// inviter.
async fn race(inviter: &str, invitees: &[(&Server, &str)]) -> Result<()> {
    let (server, from) = (invitees[0].0, format!("{inviter}@localhost"));
    let uses = invitees.len() - 1;
    let link = create(
        server,
        &["invite", "--from", &from, "--uses", &uses.to_string()],
    )?;
    let mut clients = Vec::new();
    for (server, _) in invitees {
        clients.push(admitted(server, &link).await?);
    }
    let attempts = clients.iter_mut().zip(invitees);
    let attempts = attempts.map(|(client, (_, name))| register(client, name, PASSWORD));
    let answers = try_join_all(attempts).await?;
    let accepted = answers.iter().filter(|answer| *answer == DONE).count();
    ensure!(accepted == uses, "{answers:?}");

    let mut host = log_in(server, inviter, PASSWORD).await?;
    for (answer, (server, name)) in answers.iter().zip(invitees) {
        if answer == DONE {
            let mut invitee = log_in(server, name, PASSWORD).await?;
            until_contact(&mut invitee, inviter, "both").await?;
            until_contact(&mut host, name, "both").await?;
            until_told(server, inviter, name).await?;
        } else {
            assert_eq!(answer, INVALID);
            let shown = server.json_rows(&["user", "show", &format!("{name}@localhost")])?;
            let exists = shown.iter().any(|line| line["account"].is_string());
            ensure!(!exists, "{name} exists: {shown:?}");
        }
    }
    Ok(())
}

#[tokio::test]
async fn a_link_used_twice_at_once_creates_one_account() -> Result<()> {
    let server = with_anna().await?;
    race("anna", &[(&server, "bert"), (&server, "carl")]).await
}

/// Three user names that start with the prefix and have different homes.
async fn on_different_homes(cluster: &Cluster, prefix: &str) -> Result<[String; 3]> {
    let names: Vec<String> = (0..60).map(|n| format!("{prefix}{n}")).collect();
    let jids: Vec<String> = names.iter().map(|n| format!("{n}@localhost")).collect();
    let homes = cluster.homes_of(&jids).await?;
    let by_home: BTreeMap<String, String> = homes.into_iter().zip(names).collect();
    let names: Vec<String> = by_home.into_values().collect();
    names.try_into().ok().context("not three homes")
}

#[tokio::test]
async fn links_work_across_three_members() -> Result<()> {
    let cluster = Cluster::start(3, CONFIG)?;
    let member = |turn: usize| &*cluster.members[turn % 3];
    let users = on_different_homes(&cluster, "user").await?;
    member(0).add_accounts(&users, PASSWORD).await?;

    // Three invitees with different homes compete for two uses.
    let guests = on_different_homes(&cluster, "guest").await?;
    let invitees = [0, 1, 2].map(|turn| (member(turn), guests[turn].as_str()));
    race(&users[0], &invitees).await?;

    // XEP-0379: an existing account uses a link.
    let from = format!("{}@localhost", users[1]);
    let link = create(member(0), &["invite", "--from", &from])?;
    let mut invitee = log_in(member(1), &users[2], PASSWORD).await?;
    let request = format!(
        "<presence type='subscribe' to='{from}'><preauth xmlns='urn:xmpp:pars:0' token='{}'/></presence>",
        link.token
    );
    invitee.send(request.as_bytes()).await?;
    until_contact(&mut invitee, &users[1], "to").await?;
    assert_eq!(present(member(2), &link).await?.1, INVALID);

    // The reset runs once on every member, so it runs both on and off the account's home.
    let account = format!("{}@localhost", users[0]);
    for turn in 0..3 {
        let link = create(member(turn), &["user", "reset", &account])?;
        let mut client = admitted(member(turn + 1), &link).await?;
        let password = format!("{NEW_PASSWORD}-{turn}");
        assert_eq!(register(&mut client, &users[0], &password).await?, DONE);
        log_in(member(turn + 2), &users[0], &password).await?;
    }

    a_takeover_finishes_the_invitation(&cluster, &users[1]).await
}

/// The keeper stays, because a new one finishes all invitations when it starts.
async fn a_takeover_finishes_the_invitation(cluster: &Cluster, inviter: &str) -> Result<()> {
    let keeper = cluster.await_keeper()?;
    let (staying, crashing) = (
        &cluster.members[keeper],
        &cluster.members[cluster.other_than(keeper)],
    );
    cluster.wait_until_fault_tolerant()?;
    crashing.terminate()?;
    crashing.kill_at("invitation-redeemed:1");
    crashing.run()?;
    cluster.wait_until_fault_tolerant()?;
    cluster.await_balanced()?;

    let link = create(
        staying,
        &["invite", "--from", &format!("{inviter}@localhost")],
    )?;
    let mut client = admitted(crashing, &link).await?;
    let answer = register(&mut client, "late", PASSWORD).await;
    ensure!(answer.is_err(), "the member has not crashed: {answer:?}");
    crashing.await_exit()?;
    cluster.await_balanced()?;
    until_told(staying, inviter, "late").await
}
