//! Push notifications (XEP-0357) in a cluster: `eider push test`, and notifications that are due when their home fails.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use eider_tests::harness::{Cluster, Server};
use eider_tests::scripts::client::{Client, Received};
use eider_tests::scripts::run::{Exchange, PASSWORD, Run};
use eider_tests::scripts::{parse, steps};
use tokio::task::block_in_place;

use super::homes::at_home;

const CONFIG: &str = "federation.networks = ['127.0.0.0/8']\n[[components]]\nname = 'push.localhost'\nsecret = 'pencil'\n";
const PUBSUB: &str = "http://jabber.org/protocol/pubsub";
/// The time for a failover and the notification after it.
const FAILOVER: Duration = Duration::from_secs(60);
/// Each account is named after the event that it gets, and so is its node.
const ACCOUNTS: [&str; 4] = ["call", "group", "message", "request"];

const REGISTER: &str = "
push.localhost/a connects as component
romeo/x logs in
romeo/x sends
    <presence to='family@conference.{host}/Romeo'><x xmlns='http://jabber.org/protocol/muc'/></presence>
romeo/x finds
    <message type='groupchat'>...<subject/></message>
romeo/x sends
    <iq type='set' id='c' to='family@conference.{host}'><query xmlns='http://jabber.org/protocol/muc#owner'>
        <x xmlns='jabber:x:data' type='submit'>
            <field var='FORM_TYPE'><value>http://jabber.org/protocol/muc#roomconfig</value></field>
            <field var='muc#roomconfig_membersonly'><value>1</value></field>
        </x>
    </query></iq>
    <iq type='set' id='a' to='family@conference.{host}'>
        <query xmlns='http://jabber.org/protocol/muc#admin'><item affiliation='member' jid='{group}'/></query>
    </iq>
romeo/x finds
    <iq type='result' id='a'>...</iq>
define registers $name
    $name/phone logs in with sm
    $name/phone sends
        <iq type='set' id='e'><enable xmlns='urn:xmpp:push:0' jid='push.localhost' node='$name'/></iq>
    $name/phone finds
        <iq type='result' id='e'/>
    $name/phone drops
registers call
registers group
registers message
registers request
";

const EVENTS: &str = "
romeo/x sends
    <message type='chat' to='{call}'><propose xmlns='urn:xmpp:jingle-message:0' id='c'/></message>
    <message type='groupchat' to='family@conference.{host}'><body>Dinner is ready</body></message>
    <message type='chat' to='{message}'><body>Good night</body></message>
    <presence type='subscribe' to='{request}'/>
";

async fn play(run: &mut Run<'_>, text: &str) -> Result<()> {
    for step in &parse::parse("push", text)?[0].steps {
        let done = steps::step(run, step).await;
        done.with_context(|| step.words.join(" "))?;
    }
    Ok(())
}

/// The node and the id of the next notification.
async fn notification(app_server: &mut Client) -> Result<(String, String)> {
    let iq = match app_server.receive(FAILOVER).await? {
        Received::Node(iq) => iq,
        other => bail!("expected a notification, got {other:?}"),
    };
    let pubsub = iq.child("pubsub", PUBSUB);
    let node = pubsub.and_then(|pubsub| pubsub.child("publish", PUBSUB)?.attr("node"));
    let (node, id) =
        (node.zip(iq.attr("id"))).with_context(|| format!("not a notification: {iq}"))?;
    Ok((node.to_owned(), id.to_owned()))
}

/// Waits for one notification for each account, and answers none of them.
async fn all_are_woken(app_server: &mut Client) -> Result<()> {
    let mut nodes = BTreeSet::new();
    for _ in ACCOUNTS {
        nodes.insert(notification(app_server).await?.0);
    }
    ensure!(
        Vec::from_iter(nodes.clone()) == ACCOUNTS,
        "woken: {nodes:?}"
    );
    Ok(())
}

async fn the_command_shows_the_answer(
    member: &Server,
    account: &str,
    app_server: &mut Client,
) -> Result<()> {
    let arguments = ["--json", "push", "test", account].map(str::to_owned);
    let accepting = async {
        let (_, id) = notification(app_server).await?;
        let result = format!("<iq type='result' id='{id}' from='push.localhost' to='localhost'/>");
        app_server.send(result.as_bytes()).await
    };
    let (output, ()) = tokio::try_join!(member.command(&arguments, ""), accepting)?;
    let device: serde_json::Value = serde_json::from_str(&output)?;
    ensure!(
        device["resource"] == "phone" && device["outcome"] == "accepted",
        "{device}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_next_home_sends_the_notifications_that_were_due() -> Result<()> {
    let cluster = Cluster::start(3, CONFIG)?;
    block_in_place(|| cluster.stands_a_death())?;
    let keeper = cluster.agreed()?;
    let home = cluster.other_than(keeper);
    let mut users = at_home(&cluster, home, ACCOUNTS.len()).await?;
    users.push("romeo".to_owned());
    let servers = [&*cluster.members[keeper]];
    servers[0].add_accounts(&users, PASSWORD).await?;
    let known = [("host", "localhost"), ("push.localhost", "push.localhost")];
    let mut run = Run {
        servers: &servers,
        way: Default::default(),
        turns: 0,
        values: known
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .into(),
        clients: BTreeMap::new(),
        exchange: Exchange::default(),
    };
    for (name, user) in ACCOUNTS.into_iter().chain(["romeo"]).zip(users) {
        run.values
            .insert(name.to_owned(), format!("{user}@localhost"));
        run.values.insert(format!("{name}.user"), user);
    }
    play(&mut run, REGISTER).await?;
    let mut app_server = run
        .clients
        .remove("push.localhost/a")
        .context("no app server")?;
    the_command_shows_the_answer(servers[0], &run.values["message"], &mut app_server).await?;
    play(&mut run, EVENTS).await?;
    all_are_woken(&mut app_server).await?;
    // The marker of a room's message is written in the background if the room's home had not cached the account.
    tokio::time::sleep(Duration::from_secs(2)).await;
    cluster.members[home].kill();
    all_are_woken(&mut app_server).await
}
