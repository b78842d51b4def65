//! The invitation page and the account page, over plain HTTP requests. `tests/clients/pages` uses them in a browser.
//!
//! The account page uses no cookie for a login. It returns a ticket in a hidden form field, and each later form sends it back.

mod resending;

use anyhow::{Context, Result, ensure};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use eider_tests::harness::{Cluster, Kind, Server};
use eider_tests::load::fast::initial_response;
use eider_tests::scripts::client::{Client, Transport};
use eider_tests::scripts::database;

use crate::fast::one_round_trip;
use crate::web::web_reply;

const PASSWORD: &str = "first-password";
const NEW_PASSWORD: &str = "second-password";
const EVERYONE_INVITES: &str = "hosts = [{ name = 'localhost', invitations = 'accounts' }]\n";

/// A whole HTTP response.
pub struct Page(String);

impl Page {
    #[track_caller]
    pub fn expect(&self, status: u16, texts: &[&str]) -> &Page {
        let status = format!("HTTP/1.0 {status} ");
        let has_all = texts.iter().all(|text| self.0.contains(text));
        assert!(
            self.0.starts_with(&status) && has_all,
            "expected {status} with {texts:?}:\n{}",
            self.0
        );
        self
    }

    #[track_caller]
    pub fn lacks(&self, text: &str) -> &Page {
        assert!(!self.0.contains(text), "unexpected {text}:\n{}", self.0);
        self
    }

    pub fn is_ok(&self) -> bool {
        self.0.starts_with("HTTP/1.0 200 ")
    }

    pub fn between(&self, start: &str, end: char) -> Result<&str> {
        let (_, rest) = self.0.split_once(start).with_context(|| self.0.clone())?;
        rest.split(end).next().context("no end")
    }

    pub fn ticket(&self) -> Result<&str> {
        self.between("name='ticket' value='", '\'')
    }
}

/// `line` is the method and the path. Each of the `headers` ends with CRLF.
async fn request(server: &Server, line: &str, headers: &str, body: &str) -> Result<Page> {
    let length = body.len();
    let request = format!("{line} HTTP/1.0\r\n{headers}Content-Length: {length}\r\n\r\n{body}");
    Ok(Page(web_reply(server, &[], &request, "").await?))
}

pub async fn get(server: &Server, path: &str, headers: &str) -> Result<Page> {
    request(server, &format!("GET {path}"), headers, "").await
}

pub async fn post(server: &Server, path: &str, form: &str) -> Result<Page> {
    request(server, &format!("POST {path}"), "", form).await
}

pub async fn log_in(server: &Server, address: &str, password: &str) -> Result<Page> {
    let form = format!("action=login&address={address}&password={password}");
    post(server, "/account", &form).await
}

/// Submits a form of the account page.
pub async fn act(server: &Server, ticket: &str, action: &str) -> Result<Page> {
    post(
        server,
        "/account",
        &format!("ticket={ticket}&action={action}"),
    )
    .await
}

fn password_fields(password: &str) -> String {
    format!("new_password={password}&repeat_password={password}")
}

/// The action that changes a password.
fn change_password_action(current: &str, new: &str) -> String {
    format!("password&password={current}&{}", password_fields(new))
}

/// The server's answer to SASL PLAIN, which must fail.
async fn failed_xmpp_login(server: &Server, user: &str, password: &str) -> Result<String> {
    let message = BASE64_STANDARD.encode(format!("\0{user}\0{password}"));
    let stream = format!(
        "<stream:stream to='localhost' version='1.0' xmlns='jabber:client' xmlns:stream='http://etherx.jabber.org/streams'>\
         <auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='PLAIN'>{message}</auth>"
    );
    web_reply(server, &[], &stream, "</failure>").await
}

/// Logs in as anna with a token, and then revokes that client on the page of `web`.
async fn revoke_a_device(xmpp: &Server, web: &Server, password: &str) -> Result<()> {
    let plain = BASE64_STANDARD.encode(format!("\0anna\0{password}"));
    let request = "<request-token xmlns='urn:xmpp:fast:0' mechanism='HT-SHA-256-NONE'/>";
    let (mut client, success) = one_round_trip(xmpp, "PLAIN", &plain, request).await?;
    let token = success.child("token", "urn:xmpp:fast:0");
    let token = token.and_then(|token| token.attr("token"));
    let response = initial_response("anna", token.context("no token")?, b"");
    client.barrier().await?;

    let page = log_in(web, "anna", password).await?;
    page.expect(200, &["Chat &lt;b&gt;, Phone", "Last used: 20"]);
    let id = page.between("name='client' value='", '\'')?;
    let revoke = format!("revoke&client={id}");

    let other = log_in(web, "bert", PASSWORD).await?;
    let refused = act(web, other.ticket()?, &revoke).await?;
    refused.expect(200, &["no longer in the list", "No device"]);
    client.barrier().await?;

    let revoked = act(web, page.ticket()?, &revoke).await?;
    revoked.expect(200, &["was logged out", "No device"]);
    ensure!(client.barrier().await.is_err(), "the session is still open");
    let fast = "<fast xmlns='urn:xmpp:fast:0'/>";
    let (_, outcome) = one_round_trip(xmpp, "HT-SHA-256-NONE", &response, fast).await?;
    ensure!(outcome.name == "failure", "{outcome}");
    Ok(())
}

/// The path of the link that a command prints.
pub fn link(server: &Server, command: &[&str]) -> Result<String> {
    let printed = server.json_rows(command)?;
    let link = printed.first().and_then(|line| line["link"].as_str());
    let (_, token) = link
        .and_then(|link| link.rsplit_once('/'))
        .context("no link")?;
    Ok(format!("/invite/{token}"))
}

async fn with_anna(config: &str) -> Result<Server> {
    let server = Server::start(Kind::Eider, config)?;
    server.add_accounts(&["anna".to_owned()], PASSWORD).await?;
    Ok(server)
}

#[tokio::test]
async fn a_link_from_the_account_page_can_include_a_room() -> Result<()> {
    const ROOM: &str = "family@conference.localhost";
    const OTHER: &str = "staff@conference.localhost";
    let server = with_anna(EVERYONE_INVITES).await?;
    server.add_accounts(&["bert".to_owned()], PASSWORD).await?;
    server.json_rows(&["room", "create", OTHER, "--owner", "bert@localhost"])?;
    server.json_rows(&["room", "create", ROOM, "--owner", "anna@localhost"])?;
    server.json_rows(&["room", "set", ROOM, "membersonly=1", "roomname=<Bergs>"])?;

    let page = log_in(&server, "anna", PASSWORD).await?;
    page.expect(200, &[ROOM, "&lt;Bergs&gt;"]).lacks(OTHER);
    let refused = act(&server, page.ticket()?, &format!("invite&room={OTHER}")).await?;
    refused.expect(403, &[]).lacks("/invite/");

    let created = act(&server, page.ticket()?, &format!("invite&room={ROOM}")).await?;
    let path = format!("/invite/{}", created.between("/invite/", '<')?);
    get(&server, &path, "")
        .await?
        .expect(200, &["&lt;Bergs&gt;"]);
    let form = format!("display_name=Carla&{}", password_fields(PASSWORD));
    post(&server, &path, &form)
        .await?
        .expect(200, &["carla@localhost"]);

    let members = server.json_rows(&["room", "affiliations", ROOM])?;
    ensure!(format!("{members:?}").contains("carla@localhost"));
    let accounts = server.json_rows(&["user", "list"])?;
    ensure!(accounts.iter().any(|one| one["name"] == "Carla"));
    Ok(())
}

#[tokio::test]
async fn a_user_limits_and_revokes_her_link_for_several_people() -> Result<()> {
    let server = with_anna(&format!("{EVERYONE_INVITES}invitations.per_account = 5")).await?;
    server.add_accounts(&["bert".to_owned()], PASSWORD).await?;
    let page = log_in(&server, "anna", PASSWORD).await?;
    page.expect(200, &["max='5'"]).lacks("open invitations");
    let ticket = page.ticket()?;
    for (fields, status) in [("uses=6", 429), ("uses=0", 422), ("hours=169", 422)] {
        let refused = act(&server, ticket, &format!("invite&{fields}")).await?;
        refused.expect(status, &[]).lacks("/invite/");
    }

    let created = act(&server, ticket, "invite&uses=3&hours=2").await?;
    created.expect(200, &["Uses left: 3", "max='2'"]);
    let path = format!("/invite/{}", created.between("/invite/", '<')?);
    let picture = format!("{path}/qr");
    let shown = get(&server, &picture, "").await?;
    shown.expect(200, &["image/svg+xml", "<svg xmlns"]);
    let landing = get(&server, &path, "").await?;
    landing.expect(200, &["../chat/#invitation=xmpp%3Aanna%40localhost"]);
    let form = format!("display_name=Carla&{}", password_fields(PASSWORD));
    post(&server, &path, &form).await?.expect(200, &[]);

    let id = created.between("name='invitation' value='", '\'')?;
    let revoke = format!("revoke_invitation&invitation={id}");
    let other = log_in(&server, "bert", PASSWORD).await?;
    act(&server, other.ticket()?, &revoke).await?;
    get(&server, &path, "").await?.expect(200, &[]);

    // Carla's account still counts.
    let revoked = act(&server, ticket, &revoke).await?;
    revoked.expect(200, &["max='4'"]).lacks("open invitations");
    get(&server, &path, "").await?.expect(404, &[]);
    get(&server, &picture, "").await?.expect(404, &[]);
    Ok(())
}

#[tokio::test]
async fn an_invitee_learns_the_inviters_name_and_her_own_user_name() -> Result<()> {
    let server = with_anna("").await?;
    server.json_rows(&["user", "profile", "anna@localhost", "--name", "Anna <Berg>"])?;
    let path = link(&server, &["invite", "--from", "anna@localhost"])?;
    let page = get(&server, &path, "").await?;
    page.expect(200, &["Anna &lt;Berg&gt; (anna@localhost) invites you"]);

    let form = format!("display_name=Bert+Olsen&{}", password_fields(PASSWORD));
    let page = post(&server, &path, &form).await?;
    page.expect(200, &["Your username is “bert.olsen”"]);

    // The web client opens the chat with the inviter.
    let sealed = page.between("name='login' value='", '\'')?;
    let opened = post(&server, "/chat/open", &format!("login={sealed}")).await?;
    let cookie = format!("Cookie: {}\r\n", opened.between("set-cookie: ", ';')?);
    let fragment = opened.between("location: ./#", '\r')?;
    let login = request(&server, "POST /chat/login", &cookie, fragment).await?;
    login.expect(200, &[r#""chat":"anna@localhost""#]);

    // A web server on another port gets the cookie too, but not the fragment.
    let stolen = request(&server, "POST /chat/login", &cookie, "").await?;
    stolen.expect(204, &[]);

    // The client learns whether the device is trusted. Browsers do not send a cleared box.
    page.expect(200, &["name='trusted' checked", "shared computer"]);
    opened.expect(303, &["&trusted=false\r"]);
    let ticked = post(&server, "/chat/open", &format!("trusted=on&login={sealed}")).await?;
    ticked.expect(303, &["&trusted=true\r"]);
    Ok(())
}

#[tokio::test]
async fn a_link_survives_previews_and_mistakes_and_creates_one_account() -> Result<()> {
    let server = with_anna("logging.level = 'debug'").await?;
    let path = link(&server, &["invite", "--from", "anna@localhost"])?;
    let token = path.trim_start_matches("/invite/");
    let uri = format!("link: <xmpp:anna@localhost?roster;preauth={token};ibr=y>");
    let headers = [
        &uri,
        "cache-control: no-store",
        "referrer-policy: no-referrer",
        "content-security-policy: default-src 'none'",
    ];
    let head = request(&server, &format!("HEAD {path}"), "", "").await?;
    head.expect(200, &headers).lacks("<html");
    let page = get(&server, &path, "").await?;
    page.expect(200, &["anna@localhost invites you", "<svg"]);

    let good = password_fields(PASSWORD);
    for (form, problem) in [
        (
            format!("name=anna&{}", password_fields(NEW_PASSWORD)),
            "name is taken",
        ),
        (
            format!("name=%27%3E%3Ci%3E&{good}"),
            "value='&apos;&gt;&lt;i&gt;'",
        ),
        (format!("name=&{good}"), "name is not valid"),
        (
            format!("name=bert&{}", password_fields("short")),
            "needs at least 8",
        ),
        (
            format!("name=bert&{}", password_fields(&"x".repeat(1025))),
            "too long",
        ),
        (format!("name=bert&{good}x"), "not the same"),
    ] {
        let page = post(&server, &path, &form).await?;
        page.expect(422, &[problem]).lacks(PASSWORD);
    }
    let page = post(&server, &path, &format!("name=Bert+&{good}")).await?;
    page.expect(200, &["account is ready", "bert@localhost"]);
    log_in(&server, "bert", PASSWORD).await?.expect(200, &[]);

    let page = post(&server, &path, &format!("name=carl&{good}")).await?;
    page.expect(404, &["already used", "cache-control: no-store"]);
    get(&server, &path, "")
        .await?
        .expect(404, &[])
        .lacks("xmpp:");
    let log = server.log_of_run();
    ensure!(log.contains("/invite/"), "requests are not logged:\n{log}");
    ensure!(!log.contains(token) && !log.contains(PASSWORD), "{log}");
    Ok(())
}

#[tokio::test]
async fn one_link_puts_several_people_into_a_group_by_name() -> Result<()> {
    let server = with_anna("").await?;
    let add = "group add Family@localhost anna@localhost --room family@conference.localhost";
    crate::commands::run(&server, add, "").await?;
    let path = link(&server, &["invite", "--group", "Family", "--uses", "2"])?;
    let form = format!("display_name=Zo%C3%AB+Berg&new_password={PASSWORD}");
    // The first form is submitted twice. The last is that of a namesake with another password.
    for (suffix, address) in [("x", "zoe.berg@"), ("x", "zoe.berg@"), ("", "zoe.berg2@")] {
        let form = format!("{form}{suffix}");
        post(&server, &path, &form)
            .await?
            .expect(200, &[address, "chat/open"])
            .lacks(PASSWORD);
    }
    let third = format!("{form}y");
    post(&server, &path, &third).await?.expect(404, &[]);
    crate::commands::run(&server, "group set Family@localhost", "").await?;
    let mut client =
        Client::log_in(Transport::Direct, &server, ("zoe.berg2", PASSWORD), "phone").await?;
    let roster = client
        .ask("get", "r", "<query xmlns='jabber:iq:roster'/>")
        .await?
        .to_string();
    ensure!(
        roster.contains("Zoë Berg") && roster.contains("anna@"),
        "{roster}"
    );
    let query = "<query xmlns='jabber:iq:private'><storage xmlns='storage:bookmarks'/></query>";
    let bookmarks = client.ask("get", "b", query).await?.to_string();
    ensure!(bookmarks.contains("Zoë Berg (zoe.berg2)"), "{bookmarks}");
    Ok(())
}

#[tokio::test]
async fn the_page_follows_the_language_and_the_device() -> Result<()> {
    let server = Server::start(Kind::Eider, "")?;
    let path = link(&server, &["invite", "--name", "bert"])?;
    let headers = "Accept-Language: sv, de-AT;q=0.8, en;q=0.5\r\nUser-Agent: Mozilla/5.0 (Linux; Android 10; K)\r\n";
    let page = get(&server, &path, headers).await?;
    page.expect(
        200,
        &[
            "lang='de'",
            "Konto erstellen",
            "Conversations",
            "value='bert'",
        ],
    );
    page.lacks("Monal").lacks("Dino");
    let headers = "User-Agent: Mozilla/5.0 (iPhone; CPU iPhone OS 18_0 like Mac OS X)\r\n";
    let page = get(&server, &path, headers).await?;
    page.expect(200, &["lang='en'", "Monal"])
        .lacks("Conversations");
    let page = get(&server, &path, "User-Agent: Mozilla/5.0 (X11; Linux)\r\n").await?;
    page.expect(200, &["Gajim and Dino cannot open invitations"])
        .lacks("Open in the app");
    Ok(())
}

#[tokio::test]
async fn a_reset_link_sets_the_password_once() -> Result<()> {
    let server = with_anna("").await?;
    let path = link(&server, &["user", "reset", "anna@localhost"])?;
    let page = get(&server, &path, "").await?;
    page.expect(200, &["Welcome! Choose your password"]);
    let mut client =
        Client::log_in(Transport::Direct, &server, ("anna", PASSWORD), "phone").await?;
    client.barrier().await?;
    // A login is recorded in the background.
    let recorded = async {
        while !get(&server, &path, "").await?.0.contains("Choose a new") {
            tokio::task::yield_now().await;
        }
        get(&server, &path, "").await
    };
    let page = tokio::time::timeout(eider_tests::scripts::client::TIMEOUT, recorded).await??;
    page.expect(200, &["Choose a new password", "value='anna'"]);
    log_in(&server, "anna", PASSWORD).await?.expect(200, &[]);
    let page = post(&server, &path, &password_fields(NEW_PASSWORD)).await?;
    page.expect(200, &["password was changed"]);
    post(&server, &path, &password_fields(PASSWORD))
        .await?
        .expect(404, &[]);
    log_in(&server, "anna", NEW_PASSWORD)
        .await?
        .expect(200, &[]);
    log_in(&server, "anna", PASSWORD).await?.expect(403, &[]);
    Ok(())
}

#[tokio::test]
async fn the_page_and_xmpp_share_the_limit_on_failed_logins() -> Result<()> {
    let server = with_anna("login.attempts_per_account = 2").await?;
    let page = log_in(&server, "nobody", PASSWORD).await?;
    page.expect(403, &["password is wrong"]);
    let page = log_in(&server, "anna@localhost", "one-typo").await?;
    page.expect(403, &["password is wrong"]);
    let answer = failed_xmpp_login(&server, "anna", "another-typo").await?;
    ensure!(answer.contains("not-authorized"), "{answer}");

    let page = log_in(&server, "anna", PASSWORD).await?;
    page.expect(429, &["Too many login attempts"])
        .lacks("ticket");
    let answer = failed_xmpp_login(&server, "anna", PASSWORD).await?;
    ensure!(answer.contains("too many login attempts"), "{answer}");
    Ok(())
}

#[tokio::test]
async fn the_account_page_allows_only_what_the_configuration_allows() -> Result<()> {
    let server =
        with_anna("hosts = [{ name = 'localhost', features_off = ['registration'] }]").await?;
    let page = log_in(&server, "anna", PASSWORD).await?;
    page.expect(200, &[]).lacks("set-cookie");
    page.lacks("Create an invitation").lacks("Change password");

    let reload = async |config: &str| {
        server.change_config(config)?;
        server.command(&["reload".to_owned()], "").await
    };
    reload(EVERYONE_INVITES).await?;
    let page = log_in(&server, "anna", PASSWORD).await?;
    page.expect(200, &["Create an invitation", "Change password"]);
    let ticket = page.ticket()?;
    reload("hosts = [{ name = 'localhost', features_off = ['registration'] }]").await?;
    for action in ["invite", &change_password_action(PASSWORD, NEW_PASSWORD)] {
        act(&server, ticket, action)
            .await?
            .expect(403, &["does not allow"]);
    }

    server.json_rows(&["user", "disable", "anna@localhost"])?;
    act(&server, ticket, "").await?.expect(403, &["disabled"]);
    log_in(&server, "anna", PASSWORD)
        .await?
        .expect(403, &["disabled"]);
    server.json_rows(&["user", "enable", "anna@localhost"])?;
    act(&server, ticket, "").await?.expect(403, &["expired"]);
    let page = log_in(&server, "anna", PASSWORD).await?;
    act(&server, page.ticket()?, "").await?.expect(200, &[]);
    reload("login.plain = false").await?;
    let page = log_in(&server, "anna", PASSWORD).await?;
    page.expect(403, &["may not log in here"]);
    Ok(())
}

#[tokio::test]
async fn users_see_and_revoke_only_their_own_devices() -> Result<()> {
    let server = with_anna("").await?;
    server.add_accounts(&["bert".to_owned()], PASSWORD).await?;
    revoke_a_device(&server, &server, PASSWORD).await
}

#[tokio::test]
async fn a_scram_upgrade_does_not_end_a_login_to_the_account_page() -> Result<()> {
    let server = with_anna("").await?;
    let page = log_in(&server, "anna", PASSWORD).await?;
    // Only now, because a login on the page adds missing keys. So does one with PLAIN, with other salts than they had.
    database::keep_only_sha1(&server, "anna").await?;
    Client::log_in(Transport::Direct, &server, ("anna", PASSWORD), "phone").await?;
    act(&server, page.ticket()?, "").await?.expect(200, &[]);
    Ok(())
}

#[tokio::test]
async fn users_choose_whether_a_search_finds_them() -> Result<()> {
    let server = with_anna("").await?;
    let mut client =
        Client::log_in(Transport::Direct, &server, ("anna", PASSWORD), "phone").await?;
    let page = log_in(&server, "anna", PASSWORD).await?;
    page.expect(200, &["Let others find me"]);
    for (listed, button) in [(true, "Hide me"), (false, "Let others find me")] {
        let changed = act(&server, page.ticket()?, &format!("search&listed={listed}")).await?;
        changed.expect(200, &[button]);
        let search = "<iq type='set' id='s' to='localhost'><query xmlns='jabber:iq:search'/></iq>";
        client.send(search.as_bytes()).await?;
        let found = client.until(|node| node.attr("id") == Some("s")).await?;
        let query = found
            .child("query", "jabber:iq:search")
            .context("no result")?;
        ensure!(query.children().count() == usize::from(listed), "{found}");
    }
    Ok(())
}

#[tokio::test]
async fn unusable_forms_are_refused() -> Result<()> {
    let server = with_anna("").await?;
    let form = format!("action=login&address=anna&password={PASSWORD}");
    let page = request(
        &server,
        "POST /account",
        "Sec-Fetch-Site: cross-site\r\n",
        &form,
    )
    .await?;
    page.expect(403, &["another site"]);
    let page = post(&server, "/account", &"x".repeat(17 * 1024)).await?;
    page.expect(413, &["16 KiB"]);
    act(&server, "", "invite")
        .await?
        .expect(403, &["has expired"]);
    get(&server, "/invite/x", "")
        .await?
        .expect(404, &["incomplete"]);
    Ok(())
}

#[tokio::test]
async fn each_request_can_go_to_another_member() -> Result<()> {
    let cluster = Cluster::start(3, EVERYONE_INVITES)?;
    let member = |turn: usize| &*cluster.members[turn % 3];
    let users = ["anna".to_owned(), "bert".to_owned()];
    member(0).add_accounts(&users, PASSWORD).await?;
    let mut current = PASSWORD.to_owned();
    // Each step runs once on every member, so it runs both on and off the account's home.
    for turn in 0..3 {
        let (one, next) = (member(turn), member(turn + 1));
        let page = log_in(one, "anna", &current).await?;
        let ticket = page.ticket()?;
        let invited = act(next, ticket, "invite").await?;
        let path = format!("/invite/{}", invited.between("/invite/", '<')?);
        let form = format!("name=guest{turn}&{}", password_fields(PASSWORD));
        post(one, &path, &form)
            .await?
            .expect(200, &["account is ready"]);

        revoke_a_device(one, next, &current).await?;

        let new = format!("{NEW_PASSWORD}-{turn}");
        let page = act(next, ticket, &change_password_action("a-typo", &new)).await?;
        page.expect(403, &["current password is wrong"]);
        let page = act(next, ticket, &change_password_action(&current, "short")).await?;
        page.expect(422, &["needs at least 8"]);
        let page = act(next, ticket, &change_password_action(&current, &new)).await?;
        page.expect(200, &["password was changed"]);
        act(one, ticket, "invite")
            .await?
            .expect(403, &["has expired"]);
        current = new;
    }
    Ok(())
}
