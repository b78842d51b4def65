//! Hosts that are added, changed, removed and erased while the server runs.

mod cluster;
mod erase;
mod isolation;
mod limits;
mod strangers;
mod together;

use anyhow::{Context, Result, bail, ensure};
use eider_tests::harness::{Kind, Server};
use eider_tests::scripts::client::{Client, Endpoint, Transport};
use eider_tests::scripts::run::PASSWORD;
use eider_tests::scripts::xml::Node;
use eider_tests::scripts::{parse, run};
use serde_json::{Value, json};
use tokio::net::UdpSocket;

/// Runs `eider WORDS`. A command that asks for a password gets [`PASSWORD`].
async fn eider(server: &Server, words: &str) -> Result<String> {
    let arguments: Vec<_> = words.split(' ').map(str::to_owned).collect();
    server.command(&arguments, &format!("{PASSWORD}\n")).await
}

async fn eider_json(server: &Server, words: &str) -> Result<Value> {
    Ok(serde_json::from_str(
        &eider(server, &format!("--json {words}")).await?,
    )?)
}

/// Checks that a command fails, and gives this reason.
async fn refuses(server: &Server, words: &str, reason: &str) -> Result<()> {
    match eider(server, words).await {
        Ok(printed) => bail!("eider {words} succeeded: {printed}"),
        Err(error) if error.to_string().contains(reason) => Ok(()),
        Err(error) => Err(error.context(format!("expected \"{reason}\""))),
    }
}

async fn connect(server: &Server, account: &str) -> Result<Client> {
    let (user, host) = account.split_once('@').context("not an account")?;
    let endpoint = Endpoint {
        address: server.address,
        ports: server.ports(),
        domain: host.to_owned(),
        tls: server.tls_config()?,
    };
    let mut client = Client::connect_to(Transport::Direct, &endpoint, user).await?;
    client.open().await?;
    Ok(client)
}

pub async fn log_in(server: &Server, account: &str, resource: &str) -> Result<Client> {
    let mut client = connect(server, account).await?;
    client.authenticate(PASSWORD).await?;
    client.bind(resource).await?;
    Ok(client)
}

/// Waits for an element that contains this text, unless one has come already.
async fn gets(client: &mut Client, text: &str) -> Result<Node> {
    let has = |node: &Node| node.to_string().contains(text);
    match client.queue.iter().position(has) {
        Some(at) => client.queue.remove(at).context("it was queued"),
        None => client
            .until(has)
            .await
            .with_context(|| format!("{} waits for {text}", client.jid)),
    }
}

/// Sends an IQ request, and returns the reply as text.
async fn request(client: &mut Client, kind: &str, to: &str, payload: &str) -> Result<String> {
    let iq = format!("<iq type='{kind}' id='request' to='{to}'>{payload}</iq>");
    client.send(iq.as_bytes()).await?;
    let reply = client
        .until(|node| node.attr("id") == Some("request"))
        .await?;
    Ok(reply.to_string())
}

/// Sends a request to the host's pubsub service, which must succeed.
async fn pubsub(client: &mut Client, host: &str, action: &str) -> Result<()> {
    let payload = format!("<pubsub xmlns='http://jabber.org/protocol/pubsub'>{action}</pubsub>");
    let reply = request(client, "set", &format!("pubsub.{host}"), &payload).await?;
    ensure!(!reply.contains("error"), "{reply}");
    Ok(())
}

/// Gives two accounts a mutual subscription.
async fn befriend(mut pair: [&mut Client; 2]) -> Result<()> {
    for _ in 0..2 {
        for (sender, kind) in [(0, "subscribe"), (1, "subscribed")] {
            let to = format!("{}@{}", pair[1 - sender].user, pair[1 - sender].domain);
            pair[sender]
                .send(format!("<presence type='{kind}' to='{to}'/>").as_bytes())
                .await?;
            pair[sender].barrier().await?;
        }
        pair.reverse();
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_file_keeps_its_hosts_and_no_domain_is_taken_over() -> Result<()> {
    let file = "components = [{ name = 'irc.eu.localhost', secret = 's' }]\ntraffic.classes = [{ name = 'slow' }]";
    let server = Server::start(Kind::Eider, file)?;
    eider(&server, "host add Shop.test traffic_class=slow").await?;
    for (words, reason) in [
        ("host add localhost", "configuration file"),
        ("host set localhost isolated=true", "configuration file"),
        ("host remove localhost --erase", "configuration file"),
        ("host add shop.test", "already exists"),
        ("host add conference.shop.test", "in use by shop.test"),
        ("host add irc.eu.localhost", "in use by the component"),
        ("host add eu.localhost", "belongs to localhost"),
        (
            "host add b.test additional_names=shop.test",
            "in use by shop.test",
        ),
        ("host add https://b.test", "must be only the domain"),
        ("host set shop.test max_acounts=1", "did you mean"),
        ("host set b.test isolated=true", "there is no host"),
        ("host remove b.test --erase", "there is no host"),
        ("component add pubsub.shop.test", "is a service"),
    ] {
        refuses(&server, words, reason).await?;
    }

    server.change_config("traffic.classes = [{ name = 'renamed' }]")?;
    refuses(&server, "reload", "the stored host shop.test").await?;
    server.change_config(
        "hosts = [{ name = 'localhost' }, { name = 'shop.test', max_accounts = 7 }]",
    )?;
    eider(&server, "reload").await?;
    let shown = eider_json(&server, "host show shop.test").await?;
    ensure!(
        shown["info"]["source"] == "file" && shown["changed"] == json!(["max_accounts"]),
        "{shown}"
    );

    // The stored options apply again, and they name a class that is gone.
    server.terminate()?;
    server.change_config("hosts = [{ name = 'localhost' }]")?;
    eider(&server, "host add offline.test").await?;
    eider(&server, "user add anna@offline.test").await?;
    server.run()?;
    log_in(&server, "anna@offline.test", "desk").await?;
    let findings = server.json_rows(&["check", "--no-dns"])?;
    let has = |id: &str, host: &str| {
        let mut all = findings.iter();
        all.any(|one| one["id"] == id && one["what"].to_string().contains(host))
    };
    ensure!(
        has("host-invalid", "shop.test") && has("no-administrator", "offline.test"),
        "{findings:#?}"
    );
    eider(&server, "host set shop.test --unset traffic_class").await?;
    eider(&server, "user add anna@shop.test").await?;
    log_in(&server, "anna@shop.test", "desk").await.map(drop)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn admins_whom_the_file_left_out_are_paused_until_confirmed() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    let admins = "admins=anna@shop.test,bert@shop.test";
    eider(
        &server,
        &format!("host add shop.test max_accounts=7 {admins}"),
    )
    .await?;

    // The file leaves both out, then lists Bert again, and then no longer defines the host.
    for section in [
        "{ name = 'shop.test' }",
        "{ name = 'shop.test', admins = ['bert@shop.test'] }",
        "",
    ] {
        server.change_config(&format!("hosts = [{{ name = 'localhost' }}, {section}]"))?;
        eider(&server, "reload").await?;
    }
    eider(&server, "host set shop.test isolated=true").await?;
    let shown = eider_json(&server, "host show shop.test").await?;
    ensure!(
        shown["options"]["admins"] == json!(["bert@shop.test"]),
        "{shown}"
    );
    ensure!(shown["options"]["max_accounts"] == 7, "{shown}");
    let findings = server.json_rows(&["check", "--no-dns"])?;
    let names_anna = |one: &Value| {
        one["id"] == "host-admins-paused" && one["what"].to_string().contains("anna@shop.test")
    };
    ensure!(findings.iter().any(names_anna), "{findings:#?}");

    eider(&server, &format!("host set shop.test {admins}")).await?;
    let shown = eider_json(&server, "host show shop.test").await?;
    let both = json!(["anna@shop.test", "bert@shop.test"]);
    ensure!(
        shown["options"]["admins"] == both && shown["info"]["problem"].is_null(),
        "{shown}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_host_reports_what_it_lacks() -> Result<()> {
    let dns = UdpSocket::bind("127.0.0.1:0").await?;
    let config = format!("federation.name_server = '{}'", dns.local_addr()?);
    tokio::spawn(async move {
        let mut packet = [0; 1_500];
        while let Ok((length, from)) = dns.recv_from(&mut packet).await {
            // RFC 1035 §4.1.1: the query becomes a response with the code "no such name".
            packet[2..4].copy_from_slice(&[0x81, 0x83]);
            let _ = dns.send_to(&packet[..length], from).await;
        }
    });
    let server = Server::start(Kind::Eider, &config)?;
    let printed = eider(&server, "host add shop.example.org").await?;
    for lack in [
        "its certificate is from this server's local CA",
        "_xmpp-client._tcp.shop.example.org. 3600 IN SRV",
        "conference.shop.example.org has neither",
    ] {
        ensure!(printed.contains(lack), "{lack}: {printed}");
    }
    Ok(())
}

/// The commands of XEP-0133 for a stored host. `xep-0133-lists.script` has those for a host of the file.
const LISTS: &str = "
define edits $command $id $field $before $after
    admin/desk sends
        <iq type='set' id='ask' to='{host}'><command xmlns='http://jabber.org/protocol/commands' node='http://jabber.org/protocol/admin#$command' action='execute'/></iq>
    admin/desk gets
        <iq type='result' id='ask'><command xmlns='http://jabber.org/protocol/commands' status='executing' sessionid='{$id}'>...<x xmlns='jabber:x:data' type='form'>...<field var='$field'>...<value>$before</value></field></x></command></iq>
    admin/desk sends
        <iq type='set' id='fill' to='{host}'><command xmlns='http://jabber.org/protocol/commands' node='http://jabber.org/protocol/admin#$command' sessionid='{$id}'><x xmlns='jabber:x:data' type='submit'><field var='FORM_TYPE'><value>http://jabber.org/protocol/admin</value></field><field var='$field'><value>$after</value></field></x></command></iq>
    admin/desk gets
        <iq type='result' id='fill'><command xmlns='http://jabber.org/protocol/commands' status='completed'>...<note type='info'>The list has been changed.</note></command></iq>
define pings $domain
    admin/desk sends
        <iq type='get' id='ping' to='$domain'><ping xmlns='urn:xmpp:ping'/></iq>

account romeo
eider host set {host} admins={admin} blocklist=spam.example allowlist=localhost
admin/desk logs in with no presence
pings localhost
admin/desk gets
    <iq type='result' id='ping'/>
edits edit-blacklist s1 blacklistjids spam.example localhost
pings localhost
admin/desk gets error not-allowed
edits edit-blacklist s2 blacklistjids localhost spam.example
edits edit-whitelist s3 whitelistjids localhost far.example
pings localhost
admin/desk gets error not-allowed
edits edit-admin s4 adminjids {admin} {romeo}
admin/desk sends
    <iq type='set' id='ask' to='{host}'><command xmlns='http://jabber.org/protocol/commands' node='http://jabber.org/protocol/admin#edit-admin' action='execute'/></iq>
admin/desk gets error forbidden
";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn administrators_edit_the_lists_of_a_stored_host() -> Result<()> {
    let mut server = Server::start(Kind::Eider, "")?;
    eider(&server, "host add shop.test extended_admin_commands=true").await?;
    "shop.test".clone_into(&mut server.domain);
    for script in parse::parse("lists", LISTS)? {
        run::run(&script, &server, 0).await?;
    }
    Ok(())
}
