//! Registration with a CAPTCHA across members, and with an administrator's approval.

use anyhow::{Context, Result, ensure};
use aws_lc_rs::hmac;
use eider_tests::harness::{Cluster, Kind, Server};
use eider_tests::scripts::client::{Client, Transport};
use eider_tests::scripts::xml::Node;
use sqlx::Connection as _;

use crate::commands::{logged, run};

const REGISTER: &str = "jabber:iq:register";
const FORMS: &str = "jabber:x:data";
const PASSWORD: &str = "long-enough";
/// The characters of CAPTCHAs, in the server's order.
const ALPHABET: &[u8] = b"ACEFHKLMNPRTUWXYJ347";

async fn connect(server: &Server) -> Result<Client> {
    let mut client = Client::connect(server, "newcomer", true).await?;
    client.open().await?;
    Ok(client)
}

/// Sends a registration request on a new connection.
async fn ask(server: &Server, kind: &str, content: &str) -> Result<Node> {
    let query = format!("<query xmlns='{REGISTER}'>{content}</query>");
    connect(server).await?.ask(kind, "r", &query).await
}

/// The id of the challenge in an answer's form.
fn challenge(answer: &Node) -> Result<String> {
    let form = answer
        .child("query", REGISTER)
        .and_then(|query| query.child("x", FORMS));
    let mut fields = form
        .with_context(|| format!("no form in {answer}"))?
        .children();
    let field = fields.find(|field| field.attr("var") == Some("challenge"));
    let value = field.and_then(|field| field.child("value", FORMS));
    Ok(value.context("no challenge")?.text())
}

/// Derives the text in a challenge's image from the server's key.
fn solve(key: &[u8], challenge: &str) -> Result<String> {
    let (signed, _) = challenge.rsplit_once('.').context("no signature")?;
    let key = hmac::Key::new(hmac::HMAC_SHA256, key);
    let tag = hmac::sign(&key, format!("localhost {signed}").as_bytes());
    let letter = |byte: &u8| char::from(ALPHABET[usize::from(*byte) % ALPHABET.len()]);
    Ok(tag.as_ref()[16..22].iter().map(letter).collect())
}

fn submission(name: &str, challenge: &str, text: &str) -> String {
    let fields = [
        ("username", name),
        ("password", PASSWORD),
        ("challenge", challenge),
        ("ocr", text),
    ];
    let fields =
        fields.map(|(var, value)| format!("<field var='{var}'><value>{value}</value></field>"));
    format!("<x xmlns='{FORMS}' type='submit'>{}</x>", fields.concat())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_captcha_has_one_attempt_on_any_member() -> Result<()> {
    let config =
        "hosts = [{ name = 'localhost', registration = true, registration_captcha = true }]";
    let cluster = Cluster::start(2, config)?;
    let (first, second) = (&*cluster.members[0], &*cluster.members[1]);
    let wasted = challenge(&ask(first, "get", "").await?)?;
    let mut database = sqlx::PgConnection::connect(&cluster.dsn).await?;
    let query = sqlx::query_scalar("SELECT value FROM meta WHERE key = 'captcha_key'");
    let key: Vec<u8> = query.fetch_one(&mut database).await?;

    let wrong = ask(first, "set", &submission("anna", &wasted, "wrong")).await?;
    let late = submission("anna", &wasted, &solve(&key, &wasted)?);
    let late = ask(second, "set", &late).await?;
    ensure!(late.to_string().contains("already been answered"), "{late}");

    // The refusal has brought a new challenge.
    let fresh = challenge(&wrong)?;
    let text = solve(&key, &fresh)?.to_lowercase();
    let done = ask(second, "set", &submission("anna", &fresh, &text)).await?;
    ensure!(done.summary() == "iq result", "{done}");
    Client::log_in(Transport::Direct, first, ("anna", PASSWORD), "phone").await?;
    let again = ask(first, "set", &submission("bert", &fresh, &text)).await?;
    ensure!(
        again.to_string().contains("already been answered"),
        "{again}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invitations_need_no_captcha_or_approval() -> Result<()> {
    let config = "hosts = [{ name = 'localhost', registration = true, registration_captcha = true, registration_approval = true }]";
    let server = Server::start(Kind::Eider, config)?;
    let created = server.json_rows(&["invite"])?;
    let link = created.first().and_then(|one| one["link"].as_str());
    let (_, token) = link
        .and_then(|link| link.split_once("/invite/"))
        .context("no link")?;
    let mut client = connect(&server).await?;
    let preauth = format!("<preauth xmlns='urn:xmpp:pars:0' token='{token}'/>");
    client.ask("set", "p", &preauth).await?;
    let fields = format!("<username>anna</username><password>{PASSWORD}</password>");
    let query = format!("<query xmlns='{REGISTER}'>{fields}</query>");
    let done = client.ask("set", "r", &query).await?;
    ensure!(done.summary() == "iq result", "{done}");
    Client::log_in(Transport::Direct, &server, ("anna", PASSWORD), "phone").await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn accounts_that_are_not_approved_expire() -> Result<()> {
    let config =
        "hosts = [{ name = 'localhost', registration = true, registration_approval = true }]";
    let server = Server::start(Kind::Eider, config)?;
    for name in ["approved", "disabled", "fresh", "stale"] {
        let fields = format!("<username>{name}</username><password>{PASSWORD}</password>");
        let done = ask(&server, "set", &fields).await?;
        ensure!(done.summary() == "iq result", "{done}");
    }
    run(&server, "user enable approved@localhost", "").await?;
    run(&server, "user disable disabled@localhost", "").await?;
    server.terminate()?;
    let database = rusqlite::Connection::open(server.directory.join("data/eider.sqlite"))?;
    database.execute_batch("UPDATE account SET created_at = 1 WHERE localpart <> 'fresh'")?;
    drop(database);
    server.run()?;
    // Otherwise the clock is trusted only after an hour.
    run(&server, "storage confirm-deletions", "").await?;
    // Accounts expire in the order of their names, so the others have had their turn.
    logged(&server, "not approved in time", 1).await?;
    let left = run(&server, "user list --names", "").await?;
    ensure!(
        left == "approved@localhost\ndisabled@localhost\nfresh@localhost\n",
        "{left}"
    );
    Ok(())
}
