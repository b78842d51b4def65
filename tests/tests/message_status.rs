//! `eider message status`: the person on call finds out where a message is, and a tenant learns only about her own side.

use anyhow::{Context, Result, ensure};
use eider_tests::harness::{Cluster, Kind, Server, Webhook};
use eider_tests::scripts::client::{Client, Transport};
use eider_tests::scripts::run::PASSWORD;
use serde_json::{Value, json};
use tokio::task::block_in_place;

use crate::commands::{refused, run};
use crate::waiting::until;

const HOSTS: &str = "hosts = [{ name = 'localhost' }, { name = 'other.localhost' }]\n";
const ANNA: &str = "anna@localhost";
const LI: &str = "李明@localhost";
/// A user of the second tenant.
const OLGA: &str = "olga@other.localhost";
const ROOM: &str = "team@conference.localhost";
/// The text of every message, which no answer may contain.
const TEXT: &str = "confidential";

/// A server or a cluster with the three accounts.
struct Site<'a> {
    /// Where the users connect.
    server: &'a Server,
    /// Where the questions are asked.
    asked: &'a Server,
    /// A token that may read the status for all hosts, and one for `localhost`.
    all: String,
    tenant: String,
}

impl<'a> Site<'a> {
    async fn new(server: &'a Server, asked: &'a Server) -> Result<Self> {
        let all = server.token("all --scope all").await?;
        for account in [ANNA, LI, OLGA] {
            let new = json!({ "account": account, "password": PASSWORD });
            let added = server.api(&all, "user-add", new).await?;
            ensure!(added.status == 200, "{added:?}");
        }
        let tenant = "tenant --scope messages:read --host localhost";
        let tenant = server.token(tenant).await?;
        Ok(Self {
            server,
            asked,
            all,
            tenant,
        })
    }

    async fn online(&self, account: &str) -> Result<Client> {
        let (user, host) = account.split_once('@').context("no host")?;
        let mut client = Client::connect_by(Transport::Direct, self.server, user).await?;
        client.domain = host.to_owned();
        client.open().await?;
        client.authenticate(PASSWORD).await?;
        client.bind("phone").await?;
        client.send(b"<presence/>").await?;
        client.barrier().await?;
        Ok(client)
    }

    /// The answer of the API. `query` follows `id=`.
    async fn ask(&self, token: &str, account: &str, query: &str) -> Result<Value> {
        let account: String = account.bytes().map(|byte| format!("%{byte:02x}")).collect();
        let name = format!("message-status?account={account}&id={query}");
        let answer = self.asked.api(token, &name, Value::Null).await?;
        ensure!(answer.status == 200, "{answer:?}");
        ensure!(!answer.body.contains(TEXT), "{answer:?}");
        Ok(answer.json()["result"].clone())
    }

    /// Checks the state that the administrator of all hosts gets, and returns the explanation.
    async fn expect(&self, account: &str, query: &str, state: &str) -> Result<String> {
        let report = self.ask(&self.all, account, query).await?;
        ensure!(report["state"] == state, "{account} {query}: {report}");
        Ok(report["explanation"].to_string())
    }

    async fn await_state(&self, account: &str, query: &str, state: &str) -> Result<()> {
        until(&format!("{query} is {state}"), async || {
            Ok(self.ask(&self.all, account, query).await?["state"] == state)
        })
        .await
    }

    /// Sends a message through the API, and returns its ids.
    async fn send(&self, from: &str, to: &str) -> Result<[String; 2]> {
        let message = json!({ "from": from, "to": to, "body": TEXT });
        let sent = self.server.api(&self.all, "message-send", message).await?;
        let id = |name: &str| Some(sent.json()["result"][name].as_str()?.to_owned());
        let ids = id("id").zip(id("stanza_id"));
        Ok(ids.with_context(|| format!("{sent:?}"))?.into())
    }
}

/// Sends a message whose origin-id is `origin-ID`.
async fn write(client: &mut Client, to: &str, id: &str, extra: &str) -> Result<()> {
    let kind = if to == ROOM { "groupchat" } else { "chat" };
    let message = format!(
        "<message type='{kind}' to='{to}' id='{id}'><body>{TEXT}</body>\
         <origin-id xmlns='urn:xmpp:sid:0' id='origin-{id}'/>{extra}</message>"
    );
    client.send(message.as_bytes()).await
}

/// Like [`write`], and waits until the message is handled.
async fn say(client: &mut Client, to: &str, id: &str, extra: &str) -> Result<()> {
    write(client, to, id, extra).await?;
    client.barrier().await
}

async fn receive(client: &mut Client, id: &str) -> Result<()> {
    client.until(|node| node.attr("id") == Some(id)).await?;
    Ok(())
}

async fn block(client: &mut Client, address: &str) -> Result<()> {
    let block = format!("<block xmlns='urn:xmpp:blocking'><item jid='{address}'/></block>");
    client.ask("set", "block", &block).await.map(drop)
}

/// Messages wait for a user who is offline, and are delivered when she returns.
async fn follow_direct_messages(site: &Site<'_>, anna: &mut Client) -> Result<()> {
    say(anna, LI, "first", "").await?;
    let unarchived = "<no-permanent-store xmlns='urn:xmpp:hints'/>";
    say(anna, LI, "unarchived", unarchived).await?;
    let [id, stanza_id] = site.send(ANNA, LI).await?;
    let ids = ["first", "origin-first", id.as_str(), stanza_id.as_str()];
    for id in ids {
        site.expect(ANNA, id, "waiting-for-recipient").await?;
        site.expect(LI, id, "waiting-for-recipient").await?;
    }
    site.expect(LI, "unarchived", "waiting-for-recipient")
        .await?;
    site.expect(ANNA, "never-sent", "unknown").await?;
    site.expect(OLGA, &stanza_id, "unknown").await?;

    let mut li = site.online(LI).await?;
    ensure!(li.queue.iter().any(|node| node.attr("id") == Some(&id)));
    for id in ids {
        site.await_state(ANNA, id, "delivered").await?;
        site.expect(LI, id, "delivered").await?;
    }
    site.expect(LI, "unarchived", "unknown").await?;
    let printed = run(site.asked, &format!("message status {LI} first"), "").await?;
    let start = format!("state  delivered\nfrom   {ANNA}\nto     {LI}\n");
    ensure!(printed.starts_with(&start), "{printed}");

    block(&mut li, ANNA).await?;
    say(anna, LI, "blocked", "").await?;
    for (account, id) in [(ANNA, "blocked"), (LI, "origin-blocked")] {
        let why = site.expect(account, id, "refused").await?;
        ensure!(why.contains("recipient has blocked the sender"), "{why}");
    }
    site.expect(ANNA, "first", "delivered").await.map(drop)
}

/// The first tenant gets the same answer whatever the second tenant's user does.
async fn keep_tenants_apart(site: &Site<'_>, anna: &mut Client) -> Result<()> {
    let [id, stanza_id] = site.send(ANNA, OLGA).await?;
    let with = format!("{id}&with={OLGA}");
    let before = site.ask(&site.tenant, ANNA, &id).await?;
    ensure!(before["state"] == "stored", "{before}");
    let mut olga = site.online(OLGA).await?;
    site.await_state(ANNA, &id, "delivered").await?;
    for query in [&id, &stanza_id, &with] {
        let after = site.ask(&site.tenant, ANNA, query).await?;
        ensure!(after == before, "{after}");
    }

    block(&mut olga, ANNA).await?;
    say(anna, OLGA, "unwanted", "").await?;
    say(anna, "nobody@other.localhost", "mistyped", "").await?;
    for prefix in ["", "origin-"] {
        let ask = async |id| site.ask(&site.tenant, ANNA, &format!("{prefix}{id}")).await;
        let (unwanted, mistyped) = (ask("unwanted").await?, ask("mistyped").await?);
        ensure!(unwanted["condition"] == "service-unavailable", "{unwanted}");
        ensure!(
            unwanted["explanation"] == mistyped["explanation"],
            "{unwanted}"
        );
    }
    let why = site.expect(OLGA, "unwanted", "refused").await?;
    ensure!(why.contains("blocked"), "{why}");

    // Olga's own list refuses this one, which is no business of the recipient's host.
    say(&mut olga, ANNA, "kept-back", "").await?;
    site.expect(ANNA, "kept-back", "refused").await?;
    ensure!(site.ask(&site.tenant, ANNA, "kept-back").await?["state"] == "unknown");
    let foreign = format!("message-status?account={OLGA}&id=unwanted");
    ensure!(
        site.asked
            .api(&site.tenant, &foreign, Value::Null)
            .await?
            .status
            == 403
    );

    run(site.server, &format!("user erase {OLGA}"), "").await?;
    site.expect(ANNA, "unwanted", "unknown").await.map(drop)
}

async fn follow_room_messages(site: &Site<'_>, anna: &mut Client) -> Result<()> {
    let create = format!("room create {ROOM} --owner {ANNA}");
    run(site.server, &create, "").await?;
    say(anna, ROOM, "outside", "").await?;
    let why = site.expect(ANNA, "outside", "refused").await?;
    ensure!(why.contains("not-acceptable"), "{why}");

    let join = format!(
        "<presence to='{ROOM}/Anna'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
    );
    anna.send(join.as_bytes()).await?;
    say(anna, ROOM, "inside", "").await?;
    let [id, stanza_id] = site.send(ANNA, ROOM).await?;
    let with = format!("inside&with={ROOM}");
    for query in ["inside", "origin-inside", &id, &stanza_id] {
        site.expect(ROOM, query, "stored").await?;
        let report = site.ask(&site.tenant, ANNA, query).await?;
        ensure!(report["from"] == ANNA && report["to"] == ROOM, "{report}");
    }
    site.expect(ANNA, &with, "stored").await.map(drop)
}

async fn whole_task(server: &Server, asked: &Server) -> Result<()> {
    let site = Site::new(server, asked).await?;
    let mut anna = site.online(ANNA).await?;
    follow_direct_messages(&site, &mut anna).await?;
    keep_tenants_apart(&site, &mut anna).await?;
    follow_room_messages(&site, &mut anna).await?;

    let newest = &asked.json_rows(&["audit", "--limit=1"])?[0];
    let arguments = json!({ "account": ANNA, "id": "inside", "with": ROOM });
    ensure!(newest["arguments"] == arguments, "{newest}");
    refused(
        asked,
        "message status nobody@localhost 1",
        "nobody@localhost",
    )
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_message_is_found_on_one_server() -> Result<()> {
    let server = Server::start(Kind::Eider, HOSTS)?;
    whole_task(&server, &server).await
}

/// The member that is asked is nobody's home.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_message_is_found_by_any_member() -> Result<()> {
    let cluster = Cluster::start(3, HOSTS)?;
    cluster.await_balanced()?;
    for (name, member) in [(ANNA, 0), (LI, 1), (OLGA, 1), (ROOM, 1)] {
        let id = cluster.id_of(member).await?;
        run(&cluster.members[0], &format!("cluster pin {name} {id}"), "").await?;
        until("the name has moved", async || {
            Ok(cluster.homes_of(&[name.to_owned()]).await?[0] == id)
        })
        .await?;
    }
    whole_task(&cluster.members[0], &cluster.members[2]).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_filtered_message_is_refused_until_its_resend_passes() -> Result<()> {
    let mut hook = Webhook::start().await?;
    let filter = hook.section("gate", "filters = ['message']\non_failure = 'refuse'");
    let server = Server::start(Kind::Eider, &format!("{HOSTS}{filter}"))?;
    let site = Site::new(&server, &server).await?;
    let mut anna = site.online(ANNA).await?;

    write(&mut anna, LI, "doubtful", "").await?;
    let verdict = json!({ "allow": false, "reason": format!("do not write {TEXT}") });
    hook.call().await?.answer(200, &verdict.to_string());
    receive(&mut anna, "doubtful").await?;
    for (account, id) in [(ANNA, "doubtful"), (LI, "origin-doubtful")] {
        let why = site.expect(account, id, "refused").await?;
        ensure!(
            why.contains("filter") && why.contains("policy-violation"),
            "{why}"
        );
    }
    let cookie = server.console_cookie("--host localhost").await?;
    let path = "/console/messages?account=anna&id=doubtful";
    let page = server.http("GET", path, &[("cookie", &cookie)], "").await?;
    ensure!(page.body.contains("policy-violation"), "{page:?}");
    ensure!(!page.body.contains(TEXT), "{page:?}");

    write(&mut anna, LI, "doubtful", "").await?;
    hook.call().await?.answer(200, r#"{"allow": true}"#);
    site.await_state(ANNA, "doubtful", "waiting-for-recipient")
        .await
}

/// The debt of a discarded message is paid like that of a delivered one.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_discarded_message_is_never_reported_as_delivered() -> Result<()> {
    let server = Server::start(Kind::Eider, HOSTS)?;
    let site = Site::new(&server, &server).await?;
    let [denied, _] = site.send(ANNA, LI).await?;
    let [allowed, _] = site.send(OLGA, LI).await?;

    let mut li = Client::log_in(Transport::Direct, &server, ("李明", PASSWORD), "desk").await?;
    let list = format!(
        "<list name='quiet'><item type='jid' value='{ANNA}' action='deny' order='1'><message/></item></list>"
    );
    for change in [list.as_str(), "<default name='quiet'/>"] {
        let query = format!("<query xmlns='jabber:iq:privacy'>{change}</query>");
        li.ask("set", "privacy", &query).await?;
    }
    li.send(b"<presence/>").await?;
    receive(&mut li, &allowed).await?;
    let why = site.expect(ANNA, &denied, "refused").await?;
    ensure!(why.contains("privacy list"), "{why}");

    li.close().await?;
    block_in_place(|| server.terminate().and_then(|_| server.run()))?;
    let why = site.expect(ANNA, &denied, "stored").await?;
    ensure!(why.contains("delivered or discarded"), "{why}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_search_says_that_it_has_reached_its_limit() -> Result<()> {
    let server = Server::start(Kind::Eider, HOSTS)?;
    let site = Site::new(&server, &server).await?;
    let [id, stanza_id] = site.send(ANNA, LI).await?;
    // Together, these are larger than the pages of one search.
    for _ in 0..70 {
        let message = json!({ "from": ANNA, "to": OLGA, "body": "x".repeat(200_000) });
        let sent = server.api(&site.all, "message-send", message).await?;
        ensure!(sent.status == 200, "{sent:?}");
    }

    let report = site.ask(&site.all, ANNA, &id).await?;
    let place = report["not_searched"][0].as_str().unwrap_or_default();
    ensure!(report["state"] == "unknown", "{report}");
    ensure!(place.starts_with("older messages of anna"), "{report}");
    for query in [format!("{id}&with=%E6%9D%8E%E6%98%8E@localhost"), stanza_id] {
        site.expect(ANNA, &query, "waiting-for-recipient").await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rooms_of_another_host_do_not_change_a_tenants_answer() -> Result<()> {
    let server = Server::start(Kind::Eider, HOSTS)?;
    let site = Site::new(&server, &server).await?;
    let before = site.ask(&site.tenant, ANNA, "never-sent").await?;
    // One more than a search covers.
    for number in 0..21 {
        let create = format!("room create r{number}@conference.other.localhost --owner {ANNA}");
        run(&server, &create, "").await?;
    }

    let whole = site.ask(&site.all, ANNA, "never-sent").await?;
    ensure!(whole["not_searched"][0].is_string(), "{whole}");
    let after = site.ask(&site.tenant, ANNA, "never-sent").await?;
    ensure!(after == before, "{after}");
    Ok(())
}

/// The options for reaching another server, whose certificate is not trusted.
fn federation(domain: &str, other: &Server) -> Result<String> {
    let address = other.server_address().context("it takes no servers")?;
    let (ip, port) = (address.ip(), address.port());
    Ok(format!(
        "[federation]\nretry_seconds = 1\nretry_max_seconds = 1\nrules = [{{ authentication = 'unproven-dialback' }}]\n\
         domains = [{{ name = '{domain}', address = '{ip}', port = {port} }}]\n"
    ))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_message_to_a_remote_contact_is_followed_to_its_server() -> Result<()> {
    let host = "hosts = [{ name = 'far.example' }]\n[federation]";
    let remote = Server::plan(Kind::Eider, host)?;
    let config = format!("{HOSTS}{}", federation("far.example", &remote)?);
    let server = Server::start(Kind::Eider, &config)?;
    remote.change_config(&federation("localhost", &server)?)?;
    block_in_place(|| remote.run())?;
    remote.add_accounts(&["juliet".into()], PASSWORD).await?;
    block_in_place(|| remote.terminate())?;

    let site = Site::new(&server, &server).await?;
    let mut anna = site.online(ANNA).await?;
    let unarchived = "<no-permanent-store xmlns='urn:xmpp:hints'/>";
    say(&mut anna, "juliet@far.example", "far", "").await?;
    say(&mut anna, "juliet@far.example", "unarchived", unarchived).await?;
    say(&mut anna, "nobody@far.example", "mistyped", "").await?;
    for id in ["far", "origin-far", "unarchived", "mistyped"] {
        site.expect(ANNA, id, "waiting-for-remote-server").await?;
    }

    block_in_place(|| remote.run())?;
    site.await_state(ANNA, "origin-mistyped", "refused").await?;
    site.await_state(ANNA, "far", "stored").await
}
