//! Push notifications (XEP-0357) that are due when a single server or an account's home crashes, and `eider push test`.
//!
//! `kill_at("push-due:N")` makes a server kill itself at the Nth event that wakes a device, after the commit and before the
//! notification is queued. The *app server* is the component `push.localhost`, which receives the notifications.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use axum::Router;
use axum::routing::post;
use eider_tests::harness::postgres::Postgres;
use eider_tests::harness::{Cluster, Kind, Server, WEBHOOK_SECRET};
use eider_tests::scripts::client::{Client, Received};
use eider_tests::scripts::run::{Exchange, PASSWORD, Run};
use eider_tests::scripts::{parse, steps};
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio::task::block_in_place;

use super::homes::users_at;

const CONFIG: &str = "federation.networks = ['127.0.0.0/8']\n[[components]]\nname = 'push.localhost'\nsecret = 'pencil'\n";
const PUBSUB: &str = "http://jabber.org/protocol/pubsub";
/// The time for a failover and the notification after it.
const TIMEOUT: Duration = Duration::from_secs(60);
/// Each account is named after the event that it gets, and so is its node.
const ACCOUNTS: [&str; 6] = [
    "call",
    "group",
    "invitation",
    "mention",
    "request",
    "message",
];

const REGISTER: &str = "
romeo/x logs in
define creates $name $private
    romeo/x sends
        <presence to='$name@conference.{host}/Romeo'><x xmlns='http://jabber.org/protocol/muc'/></presence>
    romeo/x finds
        <message type='groupchat'>...<subject/></message>
    romeo/x sends
        <iq type='set' id='c' to='$name@conference.{host}'><query xmlns='http://jabber.org/protocol/muc#owner'>
            <x xmlns='jabber:x:data' type='submit'>
                <field var='FORM_TYPE'><value>http://jabber.org/protocol/muc#roomconfig</value></field>
                <field var='muc#roomconfig_membersonly'><value>$private</value></field>
                <field var='muc#roomconfig_persistentroom'><value>1</value></field>
            </x>
        </query></iq>
        <iq type='set' id='a' to='$name@conference.{host}'>
            <query xmlns='http://jabber.org/protocol/muc#admin'><item affiliation='member' jid='{$name}' nick='Juliet'/></query>
        </iq>
    romeo/x finds
        <iq type='result' id='a'>...</iq>
creates group 1
creates mention 0
define registers $name
    $name/phone logs in with sm
    $name/phone sends
        <iq type='set' id='e'><enable xmlns='urn:xmpp:push:0' jid='push.localhost' node='$name'/></iq>
    $name/phone finds
        <iq type='result' id='e'/>
    $name/phone drops
registers call
registers group
registers invitation
registers mention
registers request
registers message
everyone settles
";

/// After a crash, Romeo needs a new session in both rooms.
const REJOIN: &str = "
romeo/x drops
romeo/x logs in
define enters $name
    romeo/x sends
        <presence to='$name@conference.{host}/Romeo'><x xmlns='http://jabber.org/protocol/muc'/></presence>
    romeo/x finds
        <message type='groupchat'>...<subject/></message>
enters group
enters mention
";

const SAME_TOKEN: &str = "
define switches $name
    $name/tablet logs in with sm
    $name/tablet sends
        <iq type='set' id='d'><disable xmlns='urn:xmpp:push:0' jid='push.localhost'/></iq>
        <iq type='set' id='e'><enable xmlns='urn:xmpp:push:0' jid='{host}'><x xmlns='jabber:x:data' type='submit'>
            <field var='service'><value>webhook</value></field><field var='device_id'><value>tablet</value></field>
        </x></enable></iq>
    $name/tablet finds
        <iq type='result' id='e'/>
    $name/tablet drops
switches call
switches message
";

/// In the order of [`ACCOUNTS`].
const EVENTS: [&str; 6] = [
    "<message type='chat' to='{call}'><propose xmlns='urn:xmpp:jingle-message:0' id='c'/></message>",
    "<message type='groupchat' to='group@conference.{host}'><body>Dinner is ready</body></message>",
    "<message to='{invitation}'><x xmlns='jabber:x:conference' jid='ball@conference.{host}'/></message>",
    "<message type='groupchat' to='mention@conference.{host}'><body>Juliet, look</body></message>",
    "<presence type='subscribe' to='{request}'/>",
    "<message type='chat' to='{message}'><body>Good night</body></message>",
];

pub(super) async fn play(run: &mut Run<'_>, text: &str) -> Result<()> {
    for step in &parse::parse("push", text)?[0].steps {
        let done = steps::step(run, step).await;
        done.with_context(|| step.words.join(" "))?;
    }
    Ok(())
}

async fn send(run: &mut Run<'_>, event: &str) -> Result<()> {
    play(run, &format!("romeo/x sends\n    {event}\n")).await
}

/// Creates these users for [`ACCOUNTS`], with their devices and rooms.
async fn register<'a>(servers: &'a [&'a Server], mut users: Vec<String>) -> Result<Run<'a>> {
    users.push("romeo".to_owned());
    servers[0].add_accounts(&users, PASSWORD).await?;
    let known = [("host", "localhost"), ("push.localhost", "push.localhost")];
    let mut run = Run {
        servers,
        remote: None,
        transport: Default::default(),
        server_cursor: 0,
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
    Ok(run)
}

async fn connect_app_server(run: &mut Run<'_>) -> Result<Client> {
    play(run, "push.localhost/a connects as component\n").await?;
    let app_server = run.clients.remove("push.localhost/a");
    app_server.context("no app server")
}

pub(super) async fn until_killed(server: &Server) -> Result<()> {
    let began = Instant::now();
    while !server.is_killed()? {
        ensure!(began.elapsed() < TIMEOUT, "the kill point was not reached");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    Ok(())
}

/// The node and the id of the next notification.
async fn next_notification(app_server: &mut Client) -> Result<(String, String)> {
    let iq = match app_server.receive(TIMEOUT).await? {
        Received::Node(iq) => iq,
        other => bail!("expected a notification, got {other:?}"),
    };
    let pubsub = iq.child("pubsub", PUBSUB);
    let node = pubsub.and_then(|pubsub| pubsub.child("publish", PUBSUB)?.attr("node"));
    let (node, id) =
        (node.zip(iq.attr("id"))).with_context(|| format!("not a notification: {iq}"))?;
    Ok((node.to_owned(), id.to_owned()))
}

/// Waits for a notification for each of these accounts, and answers none of them.
async fn expect_notifications(app_server: &mut Client, accounts: &[&str]) -> Result<()> {
    let mut missing: BTreeSet<&str> = accounts.iter().copied().collect();
    let began = Instant::now();
    while !missing.is_empty() {
        ensure!(began.elapsed() < TIMEOUT, "not woken: {missing:?}");
        let next = next_notification(app_server).await;
        let (node, _) = next.with_context(|| format!("not woken: {missing:?}"))?;
        missing.remove(node.as_str());
    }
    Ok(())
}

async fn check_push_test_command(
    member: &Server,
    account: &str,
    app_server: &mut Client,
) -> Result<()> {
    let arguments = ["--json", "push", "test", account].map(str::to_owned);
    let accepting = async {
        let (_, id) = next_notification(app_server).await?;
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

/// The server dies at each event in turn. Its cache is therefore empty for all but the first.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_crash_right_after_the_commit_loses_no_notification() -> Result<()> {
    let server = Server::plan(Kind::Eider, CONFIG)?;
    server.kill_at("push-due:1");
    block_in_place(|| server.run())?;
    let servers = [&server];
    let mut run = register(&servers, ACCOUNTS.map(str::to_owned).into()).await?;
    for event in EVENTS {
        send(&mut run, event).await?;
        until_killed(&server).await.context(event)?;
        server.kill();
        block_in_place(|| server.run())?;
        play(&mut run, REJOIN).await?;
    }
    expect_notifications(&mut connect_app_server(&mut run).await?, &ACCOUNTS).await
}

/// The home dies right after the commit of the last event. The notifications for the others have not been answered.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_next_home_sends_the_notifications_that_were_due() -> Result<()> {
    let database = Postgres::start(&["fsync=off", "max_connections=300"])?;
    let cluster = Cluster::plan(database.into(), 3, CONFIG)?;
    for member in &cluster.members {
        member.kill_at(&format!("push-due:{}", EVENTS.len()));
    }
    block_in_place(|| {
        cluster
            .run(&[0, 1, 2])
            .and_then(|()| cluster.await_keeper())
    })?;
    block_in_place(|| {
        cluster
            .await_balanced()
            .and_then(|_| cluster.wait_until_fault_tolerant())
    })?;
    let keeper = cluster.await_keeper()?;
    let home = cluster.other_than(keeper);
    let servers = [&*cluster.members[keeper]];
    let mut run = register(&servers, users_at(&cluster, home, ACCOUNTS.len()).await?).await?;
    let mut app_server = connect_app_server(&mut run).await?;
    check_push_test_command(servers[0], &run.values["message"], &mut app_server).await?;
    let last = EVENTS.len() - 1;
    for event in &EVENTS[..last] {
        send(&mut run, event).await?;
    }
    expect_notifications(&mut app_server, &ACCOUNTS[..last]).await?;
    send(&mut run, EVENTS[last]).await?;
    until_killed(&cluster.members[home]).await?;
    expect_notifications(&mut app_server, &ACCOUNTS).await
}

/// Two accounts with different homes register the same token. The second one's home dies right after it has stored a message.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_direct_notification_keeps_its_text_and_its_owner_in_a_failover() -> Result<()> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let config = format!(
        "{CONFIG}[[push.services]]\nkind = 'webhook'\nurl = 'http://{}/'\nkey = '{WEBHOOK_SECRET}'\ninclude = ['text']\n",
        listener.local_addr()?
    );
    let (sender, mut requests) = mpsc::channel::<String>(16);
    let record = move |body: String| {
        let _ = sender.try_send(body);
        std::future::ready(())
    };
    let router: Router = Router::new().route("/", post(record));
    tokio::spawn(async move { axum::serve(listener, router).await });
    let database = Postgres::start(&["fsync=off", "max_connections=300"])?;
    let cluster = Cluster::plan(database.into(), 3, &config)?;
    // Only the home has the kill point, because its successor can reach it too. It joins last, so that it is not the keeper.
    let home = 2;
    cluster.members[home].kill_at("push-due:1");
    block_in_place(|| cluster.run(&[0, 1]).and_then(|()| cluster.await_keeper()))?;
    block_in_place(|| cluster.run(&[home]).and_then(|()| cluster.await_keeper()))?;
    block_in_place(|| {
        cluster
            .await_balanced()
            .and_then(|_| cluster.wait_until_fault_tolerant())
    })?;
    let keeper = cluster.await_keeper()?;
    ensure!(keeper != home, "the last member to join became the keeper");
    let servers = [&*cluster.members[keeper]];
    let mut users = users_at(&cluster, keeper, ACCOUNTS.len() - 1).await?;
    users.extend(users_at(&cluster, home, 1).await?);
    let mut run = register(&servers, users).await?;
    play(&mut run, SAME_TOKEN).await?;
    let test = ["--json", "push", "test", run.values["call"].as_str()].map(str::to_owned);
    let devices = servers[0].command(&test, "").await?;
    ensure!(
        devices.trim().is_empty(),
        "the first account kept {devices}"
    );

    send(&mut run, EVENTS[EVENTS.len() - 1]).await?;
    until_killed(&cluster.members[home]).await?;
    let request = tokio::time::timeout(TIMEOUT, requests.recv()).await?;
    let request: serde_json::Value = serde_json::from_str(&request.context("no request")?)?;
    ensure!(request["notification"]["body"] == "Good night", "{request}");
    Ok(())
}
