//! Device passwords of local accounts and of accounts from a directory. `oidc/` has those of a provider's accounts.
//!
//! Users create a device password on the account page, where a ticket proves their login. A *token* is a FAST login token
//! (XEP-0484).

use anyhow::{Context, Result, ensure};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use eider_tests::harness::{Kind, Server, Slapd, WEBHOOK_SECRET, Webhook};
use eider_tests::load::fast::initial_response;
use eider_tests::load::scram::{Exchange, Hash, KeyCache};
use eider_tests::scripts::client::{Client, Received, SASL, SM, TIMEOUT, Transport};
use eider_tests::scripts::xml::{self, Node};

use crate::commands::run;
use crate::fast::one_round_trip;
use crate::pages::{act, log_in};
use crate::waiting::until;

const PASSWORD: &str = "first-password";
const BINDING: &str = "p=tls-exporter,,";
pub const REQUEST_TOKEN: &str =
    "<request-token xmlns='urn:xmpp:fast:0' mechanism='HT-SHA-256-NONE'/>";

/// Creates a device password on the account page, and returns it.
pub async fn create(server: &Server, ticket: &str, name: &str) -> Result<String> {
    let page = act(server, ticket, &format!("add_password&name={name}")).await?;
    page.expect(200, &["shown only once", "<svg"]);
    Ok(page.between("id='device-password'>", '<')?.to_owned())
}

/// Sends a SASL element with data in base64, and returns the answer or the stream error.
pub async fn exchange(client: &mut Client, head: &str, data: &str) -> Result<Node> {
    let name = head.split(' ').next().unwrap_or_default();
    let element = format!("<{head} xmlns='{SASL}'>{data}</{name}>");
    client.send(element.as_bytes()).await?;
    let is_answer = |node: &Node| node.ns == SASL || node.is("error", xml::STREAMS);
    client.until(is_answer).await
}

/// `success`, or the condition of a failure or a stream error.
pub fn outcome(answer: &Node) -> String {
    let condition = answer
        .children()
        .next()
        .filter(|_| answer.name != "success");
    condition.unwrap_or(answer).name.clone()
}

/// The outcome of anna's SCRAM login with channel binding.
pub async fn scram(server: &Server, hash: Hash, password: &str) -> Result<String> {
    let mut client = Client::connect(server, "anna", true).await?;
    client.open().await?;
    let (scram, first) = Exchange::begin_with(hash, BINDING, "anna")?;
    let head = format!("auth mechanism='{}-PLUS'", hash.mechanism());
    let challenge = exchange(&mut client, &head, &first).await?;
    ensure!(challenge.name == "challenge", "{challenge}");
    let (keys, bound) = (
        KeyCache::of(password),
        [BINDING.as_bytes(), client.exporter()].concat(),
    );
    let last = scram.answer_with(&challenge.text(), &keys, &bound, str::to_owned)?;
    Ok(outcome(&exchange(&mut client, "response", &last).await?))
}

/// Logs in as anna with SASL2. Returns her client, and the response for a login with its token.
pub async fn with_token(server: &Server, password: &str) -> Result<(Client, String)> {
    let plain = BASE64_STANDARD.encode(format!("\0anna\0{password}"));
    let (client, success) = one_round_trip(server, "PLAIN", &plain, REQUEST_TOKEN).await?;
    let token = success.child("token", "urn:xmpp:fast:0");
    let token = token.and_then(|token| token.attr("token"));
    let token = token.with_context(|| format!("no token in {success}"))?;
    Ok((client, initial_response("anna", token, b"")))
}

pub async fn by_token(server: &Server, response: &str, inline: &str) -> Result<(Client, Node)> {
    let inline = format!("<fast xmlns='urn:xmpp:fast:0'/>{inline}");
    one_round_trip(server, "HT-SHA-256-NONE", response, &inline).await
}

/// Waits for a stream error, and returns its condition.
pub async fn ends(client: &mut Client) -> Result<String> {
    loop {
        let received = client.read(TIMEOUT * 4).await?;
        let Received::Node(node) = received else {
            anyhow::bail!("{received:?} instead of a stream error");
        };
        if node.is("error", xml::STREAMS) {
            return Ok(outcome(&node));
        }
    }
}

/// Revokes one of anna's device passwords as an administrator.
pub fn revoke(server: &Server, name: &str) -> Result<()> {
    let listed = server.json_rows(&["client", "list", "anna@localhost"])?;
    let mut passwords = listed.iter().filter(|one| one["device_password"] == true);
    let found = passwords.find(|one| one["device"] == name);
    let id = found.and_then(|one| one["id"].as_str());
    let id = id.with_context(|| format!("no {name} in {listed:?}"))?;
    let revoked = server.json_rows(&["client", "revoke", "anna@localhost", id])?;
    ensure!(revoked.len() == 1 && revoked[0]["id"] == id, "{revoked:?}");
    Ok(())
}

async fn with_anna() -> Result<(Server, String)> {
    let config = "login = { attempts_per_account = 0, attempts_per_address = 0 }\n\
                  components = [{ name = 'push.localhost', secret = 'not-used-here' }]\n\
                  hosts = [{ name = 'localhost', admins = ['anna@localhost'] }]";
    let server = Server::start(Kind::Eider, config)?;
    server.add_accounts(&["anna".to_owned()], PASSWORD).await?;
    let ticket = log_in(&server, "anna", PASSWORD)
        .await?
        .ticket()?
        .to_owned();
    Ok((server, ticket))
}

/// The id of anna's only client that is not a device password.
fn only_device(server: &Server) -> Result<String> {
    let mut listed = server.json_rows(&["client", "list", "anna@localhost"])?;
    listed.retain(|one| one["device_password"] != true);
    ensure!(listed.len() == 1, "{listed:?}");
    Ok(listed[0]["id"].as_str().context("no id")?.to_owned())
}

#[tokio::test]
async fn a_device_that_was_logged_out_cannot_return_with_what_it_has_saved() -> Result<()> {
    let (server, ticket) = with_anna().await?;
    let by_password = async |password: &str| {
        let plain = BASE64_STANDARD.encode(format!("\0anna\0{password}"));
        anyhow::Ok(outcome(
            &one_round_trip(&server, "PLAIN", &plain, "").await?.1,
        ))
    };
    let log_out = async |fields: &str| {
        act(
            &server,
            &ticket,
            &format!("revoke&client={}{fields}", only_device(&server)?),
        )
        .await
    };

    // An app that names itself is recognised.
    with_token(&server, PASSWORD).await?;
    log_out("")
        .await?
        .expect(200, &["saved password is refused"]);
    assert_eq!(by_password(PASSWORD).await?, "not-authorized");

    // A device password lets it in again, and ends with the next logout.
    let device = create(&server, &ticket, "Phone").await?;
    assert_eq!(by_password(&device).await?, "success");
    act(&server, &ticket, "none")
        .await?
        .lacks("Choose a new one");
    log_out("")
        .await?
        .expect(200, &["its device password was revoked"]);
    assert_eq!(by_password(&device).await?, "not-authorized");

    // Only a new password stops any other app, so its form asks for one.
    let mut old_app = Client::log_in(Transport::Direct, &server, ("anna", PASSWORD), "old").await?;
    act(&server, &ticket, "none")
        .await?
        .expect(200, &["Choose a new one"]);
    log_out("&password=a-typo&new_password=second-password")
        .await?
        .expect(403, &["current password is wrong"]);
    log_out(&format!(
        "&password={PASSWORD}&new_password=second-password"
    ))
    .await?
    .expect(200, &["password was changed"]);
    ends(&mut old_app).await?;
    assert_eq!(
        scram(&server, Hash::Sha256, PASSWORD).await?,
        "not-authorized"
    );
    assert_eq!(by_password("second-password").await?, "success");
    Ok(())
}

#[tokio::test]
async fn a_logout_that_the_database_interrupts_is_reported_and_can_be_repeated() -> Result<()> {
    for step in ["INSERT ON client_logout", "DELETE ON client"] {
        let (server, ticket) = with_anna().await?;
        let database = rusqlite::Connection::open(server.directory.join("data/eider.sqlite"))?;
        let (_, token) = with_token(&server, PASSWORD).await?;
        let action = format!("revoke&client={}", only_device(&server)?);

        database.execute_batch(&format!(
            "CREATE TRIGGER failing BEFORE {step} BEGIN SELECT RAISE(ABORT, 'failing'); END"
        ))?;
        let page = act(&server, &ticket, &action).await?;
        page.expect(503, &[]).lacks("saved password is refused");
        let (_, answer) = by_token(&server, &token, "").await?;
        assert_eq!(outcome(&answer), "success");

        database.execute_batch("DROP TRIGGER failing")?;
        let page = act(&server, &ticket, &action).await?;
        page.expect(200, &["saved password is refused"]);
        let (_, refusal) = by_token(&server, &token, "").await?;
        ensure!(refusal.to_string().contains("<logged-out"), "{refusal}");
        let plain = BASE64_STANDARD.encode(format!("\0anna\0{PASSWORD}"));
        let (_, refusal) = one_round_trip(&server, "PLAIN", &plain, "").await?;
        assert_eq!(outcome(&refusal), "not-authorized");
    }
    Ok(())
}

#[tokio::test]
async fn revoking_a_device_password_logs_its_device_out() -> Result<()> {
    let (server, ticket) = with_anna().await?;
    let password = create(&server, &ticket, "Laptop").await?;
    let (mut laptop, token) = with_token(&server, &password).await?;
    revoke(&server, "Laptop")?;
    ends(&mut laptop).await?;
    let (_, refusal) = by_token(&server, &token, "").await?;
    ensure!(refusal.to_string().contains("<logged-out"), "{refusal}");
    Ok(())
}

#[tokio::test]
async fn an_expired_login_ends_the_notifications_of_a_browser_but_not_of_a_phone() -> Result<()> {
    expire_login("last_seen = last_seen - 31 * 86400000000", false).await?;
    // The token of a source without lookups ends long before its client is forgotten.
    let aged = "last_seen = last_seen - 8 * 86400000000, token_expiry = last_seen - 86400000000";
    expire_login(aged, true).await
}

async fn expire_login(change: &str, is_client_kept: bool) -> Result<()> {
    // Web Push needs no configuration on a server that federates. Nothing here causes a notification.
    let server = Server::start(Kind::Eider, "[federation]")?;
    server.add_accounts(&["anna".to_owned()], PASSWORD).await?;
    let database = || rusqlite::Connection::open(server.directory.join("data/eider.sqlite"));
    let registered = || -> Result<String> {
        let sql = "SELECT group_concat(request) FROM push_registration";
        Ok(database()?.query_row(sql, [], |row| row.get(0))?)
    };
    let field =
        |var: &str, value: &str| format!("<field var='{var}'><value>{value}</value></field>");
    let (mut client, _) = with_token(&server, PASSWORD).await?;
    // An app that uses Web Push differs from a browser only by `silent`.
    for (device, silent) in [("browser", "false"), ("phone", "true")] {
        let fields = [
            field("service", "webpush"),
            field("endpoint", &format!("https://push.example/{device}")),
            field("p256dh", &"A".repeat(87)),
            field("auth", &"A".repeat(22)),
            field("silent", silent),
        ];
        let enable = format!(
            "<enable xmlns='urn:xmpp:push:0' jid='localhost' node='{device}'><x xmlns='jabber:x:data' type='submit'>{}</x></enable>",
            fields.concat()
        );
        let answer = client.ask("set", device, &enable).await?;
        ensure!(answer.attr("type") == Some("result"), "{answer}");
    }
    ensure!(registered()?.contains("browser"));

    server.terminate()?;
    let sql = format!("UPDATE client SET {change}");
    assert_eq!(database()?.execute(&sql, [])?, 1);
    server.run()?;
    // Otherwise the clock is trusted only after an hour.
    run(&server, "storage confirm-deletions", "").await?;
    until("the login has ended", async || {
        let has_client = database()?.prepare("SELECT 1 FROM client")?.exists([])?;
        Ok(has_client == is_client_kept && !registered()?.contains("browser"))
    })
    .await?;
    ensure!(registered()?.contains("phone"));
    Ok(())
}

#[tokio::test]
async fn a_browser_whose_login_is_forgotten_is_notified_without_the_text() -> Result<()> {
    const ENABLE: &str = "<enable xmlns='urn:xmpp:push:0' jid='localhost' node='n'><x xmlns='jabber:x:data' type='submit'>\
        <field var='service'><value>webhook</value></field><field var='device_id'><value>USER</value></field>\
        <field var='browser'><value>true</value></field></x></enable>";
    let mut push = Webhook::start().await?;
    let config = format!(
        "[[push.services]]\nkind = 'webhook'\nurl = '{}'\nkey = '{WEBHOOK_SECRET}'\ninclude = ['text']\n",
        push.url
    );
    let server = Server::start(Kind::Eider, &config)?;
    let users = ["anna", "bert"].map(str::to_owned);
    server.add_accounts(&users, PASSWORD).await?;
    for user in ["anna", "bert"] {
        let login = (user, PASSWORD);
        let mut page = Client::log_in(Transport::Direct, &server, login, "eider-a#tab1").await?;
        page.ask("set", "push", &ENABLE.replace("USER", user))
            .await?;
        page.close().await?;
    }

    // Both have registered long ago, and only bert's browser has logged in since.
    server.terminate()?;
    rusqlite::Connection::open(server.directory.join("data/eider.sqlite"))?.execute_batch(
        "INSERT INTO client (account, id, software, device, resource, first_seen, last_seen, keys_fingerprint)
         SELECT account, 'b', '', '', 'eider-a#tab2', enabled_at, enabled_at, 0 FROM push_registration
         WHERE account = (SELECT id FROM account WHERE localpart = 'bert');
         UPDATE push_registration SET enabled_at = enabled_at - 31 * 86400000000",
    )?;
    server.run()?;
    for (to, from, has_text) in [("anna", "bert", false), ("bert", "anna", true)] {
        let send = format!("send {to}@localhost secret --from {from}@localhost");
        run(&server, &send, "").await?;
        let sent = push.call().await?.answer(200, "");
        assert_eq!(sent["notification"]["body"] == "secret", has_text, "{sent}");
    }
    Ok(())
}

#[tokio::test]
async fn an_erasure_leaves_only_the_devices_with_a_token_and_only_for_a_year() -> Result<()> {
    let (server, _) = with_anna().await?;
    let database = || rusqlite::Connection::open(server.directory.join("data/eider.sqlite"));
    let count = || -> Result<i64> {
        Ok(database()?.query_row("SELECT count(*) FROM client_logout", [], |row| row.get(0))?)
    };
    let plain = BASE64_STANDARD.encode(format!("\0anna\0{PASSWORD}"));
    one_round_trip(&server, "PLAIN", &plain, "").await?;
    only_device(&server)?;
    run(&server, "user erase anna@localhost", "").await?;
    assert_eq!(count()?, 0);

    run(&server, "user release anna@localhost --with-rights", "").await?;
    server.add_accounts(&["anna".to_owned()], PASSWORD).await?;
    with_token(&server, PASSWORD).await?;
    run(&server, "user erase anna@localhost", "").await?;
    assert_eq!(count()?, 1);
    server.terminate()?;
    let sql = "UPDATE client_logout SET logged_out_at = logged_out_at - 366 * 86400000000";
    assert_eq!(database()?.execute(sql, [])?, 1);
    server.run()?;
    // Otherwise the clock is trusted only after an hour.
    run(&server, "storage confirm-deletions", "").await?;
    until("the logout is forgotten", async || Ok(count()? == 0)).await
}

#[tokio::test]
async fn a_device_learns_that_its_user_has_deleted_the_account_or_that_its_host_was_erased()
-> Result<()> {
    let server = Server::start(Kind::Eider, "hosts = [{ name = 'other.test' }]")?;
    let run =
        async |line: &str| crate::commands::run(&server, line, &format!("{PASSWORD}\n")).await;
    let is_told = async |token: &str| {
        let (_, refusal) = by_token(&server, token, "").await?;
        anyhow::Ok(refusal.to_string().contains("<logged-out"))
    };
    run("host add localhost").await?;

    run("user add anna@localhost").await?;
    let (mut anna, token) = with_token(&server, PASSWORD).await?;
    let removal = "<iq type='set' id='r'><query xmlns='jabber:iq:register'><remove/></query></iq>";
    anna.send(removal.as_bytes()).await?;
    ends(&mut anna).await?;
    ensure!(is_told(&token).await?);

    run("user add anna@localhost").await?;
    let (_, token) = with_token(&server, PASSWORD).await?;
    run("host remove localhost --erase").await?;
    run("host add localhost").await?;
    ensure!(is_told(&token).await?);
    Ok(())
}

#[tokio::test]
async fn erasing_a_removed_account_tells_its_devices_and_none_of_an_earlier_holder() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    let user = async |verb: &str| run(&server, &format!("user {verb} anna@localhost"), "").await;
    let add = async || server.add_accounts(&["anna".to_owned()], PASSWORD).await;
    let is_told = async |token: &str| {
        let (_, refusal) = by_token(&server, token, "").await?;
        anyhow::Ok(refusal.to_string().contains("<logged-out"))
    };

    add().await?;
    let (_, earlier) = with_token(&server, PASSWORD).await?;
    user("remove").await?;
    add().await?;
    // The first erasure finds the next holder, and the second one no account.
    user("erase").await?;
    user("erase").await?;
    ensure!(!is_told(&earlier).await?);

    add().await?;
    let (_, token) = with_token(&server, PASSWORD).await?;
    user("remove").await?;
    ensure!(!is_told(&token).await?);
    user("erase").await?;
    ensure!(is_told(&token).await?);
    Ok(())
}

#[tokio::test]
async fn revoking_one_ends_the_push_registration_of_a_device_that_is_offline() -> Result<()> {
    let (server, ticket) = with_anna().await?;
    let browser = create(&server, &ticket, "Browser").await?;
    for (password, resource) in [(browser.as_str(), "browser"), (PASSWORD, "phone")] {
        let mut client =
            Client::log_in(Transport::Direct, &server, ("anna", password), resource).await?;
        let enable =
            format!("<enable xmlns='urn:xmpp:push:0' jid='push.localhost' node='{resource}'/>");
        let answer = client.ask("set", "enable", &enable).await?;
        ensure!(answer.summary() == "iq result", "{answer}");
    }
    server.terminate()?;
    server.run()?;
    revoke(&server, "Browser")?;
    let listed = server.json_rows(&["client", "list", "anna@localhost"])?;
    ensure!(
        listed.len() == 1 && listed[0]["resource"] == "phone",
        "{listed:?}"
    );
    Ok(())
}

#[tokio::test]
async fn one_is_revoked_with_its_session_and_token_and_the_others_stay() -> Result<()> {
    let (server, ticket) = with_anna().await?;
    let phone = create(&server, &ticket, "Phone").await?;
    let laptop = create(&server, &ticket, "%3Ci%3ELaptop%00").await?;
    let page = act(&server, &ticket, "show").await?;
    page.expect(200, &["&lt;i&gt;Laptop<"]).lacks(&laptop);
    for hash in [Hash::Sha1, Hash::Sha256, Hash::Sha512] {
        for password in [PASSWORD, phone.as_str(), laptop.as_str()] {
            assert_eq!(scram(&server, hash, password).await?, "success");
        }
    }

    // The same client had the account's password before, and must not get that one's token.
    drop(with_token(&server, PASSWORD).await?);
    let (client, token) = with_token(&server, &phone).await?;
    let resume = format!(
        "<resume xmlns='{SM}' previd='{}' h='0'/>",
        client.management.id
    );
    server.terminate()?;
    server.run()?;
    let (mut client, success) = by_token(&server, &token, &resume).await?;
    ensure!(success.child("resumed", SM).is_some(), "{success}");
    let mut other = Client::log_in(Transport::Direct, &server, ("anna", &laptop), "laptop").await?;

    revoke(&server, "Phone")?;
    assert_eq!(ends(&mut client).await?, "not-authorized");
    let (_, refusal) = by_token(&server, &token, "").await?;
    assert_eq!(outcome(&refusal), "credentials-expired");
    assert_eq!(scram(&server, Hash::Sha1, &phone).await?, "not-authorized");
    other.barrier().await?;

    let passwd = ["user", "passwd", "anna@localhost"].map(str::to_owned);
    server.command(&passwd, "second-password\n").await?;
    assert_eq!(scram(&server, Hash::Sha1, &laptop).await?, "not-authorized");
    let page = log_in(&server, "anna", "second-password").await?;
    page.expect(200, &["Device passwords"]).lacks("Laptop");
    Ok(())
}

#[tokio::test]
async fn they_are_limited_and_lead_to_no_other_credentials() -> Result<()> {
    let (server, ticket) = with_anna().await?;
    let unnamed = act(&server, &ticket, "add_password&name=+%0a").await?;
    unnamed.expect(422, &["Enter a name"]);
    let mut password = String::new();
    for _ in 0..20 {
        password = create(&server, &ticket, "Phone").await?;
    }
    let full = act(&server, &ticket, "add_password&name=Phone").await?;
    full.expect(422, &["limit of 20"]);

    let page = log_in(&server, "anna", &password).await?;
    page.expect(403, &["password is wrong"]);
    let (_first, token) = with_token(&server, &password).await?;
    let (mut device, _) = by_token(&server, &token, "").await?;
    let mut owner = Client::log_in(Transport::Direct, &server, ("anna", PASSWORD), "desk").await?;
    for request in [
        "<command xmlns='http://jabber.org/protocol/commands' node='http://jabber.org/protocol/admin#change-user-password'/>",
        "<command xmlns='http://jabber.org/protocol/commands' node='http://jabber.org/protocol/admin#delete-user'/>",
        "<query xmlns='jabber:iq:register'><username>anna</username><password>second-password</password></query>",
    ] {
        for (client, expected) in [(&mut device, "error"), (&mut owner, "result")] {
            let iq = format!("<iq type='set' id='q' to='localhost'>{request}</iq>");
            client.send(iq.as_bytes()).await?;
            let answer = client.until(|node| node.attr("id") == Some("q")).await?;
            assert_eq!(answer.attr("type"), Some(expected), "{answer}");
        }
    }
    Ok(())
}

#[tokio::test]
async fn they_work_while_a_directory_is_down_and_end_when_it_disables_the_user() -> Result<()> {
    let mut slapd = Slapd::start("")?;
    slapd.add_user("anna", PASSWORD)?;
    let config = format!(
        "[[hosts]]\nname = 'localhost'\n[hosts.source]\nkind = 'ldap'\noffer_scram = 'always'\nrecheck_seconds = 1\n\
         timeout_ms = 20000\n[hosts.source.ldap]\n{}",
        slapd.options()
    );
    let server = Server::start(Kind::Eider, &config)?;
    let page = log_in(&server, "anna", PASSWORD).await?;
    let password = create(&server, page.ticket()?, "Phone").await?;
    slapd.kill();
    assert_eq!(scram(&server, Hash::Sha256, &password).await?, "success");
    let (mut client, _) = with_token(&server, &password).await?;

    slapd.run()?;
    slapd.disable("anna", true)?;
    assert_eq!(ends(&mut client).await?, "not-authorized");
    assert_eq!(
        scram(&server, Hash::Sha256, &password).await?,
        "not-authorized"
    );
    Ok(())
}
