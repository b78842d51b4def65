//! Administrators are told once when an alert begins, and once when it ends.

mod monitoring;

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use eider_tests::harness::postgres::Postgres;
use eider_tests::harness::{Kind, Server, external};
use eider_tests::scripts::client::{Client, Received, Transport};
use eider_tests::scripts::component;
use eider_tests::scripts::run::PASSWORD;
use eider_tests::scripts::xml::{CLIENT, Node};
use serde_json::Value;

use crate::waiting::until_within;

/// Ends a test that hangs.
const TIMEOUT: Duration = Duration::from_secs(120);
const BEGUN: &str = "an alert has begun";
const ENDED: &str = "an alert has ended";

async fn command(server: &Server, line: &str) -> Result<String> {
    let arguments: Vec<_> = line.split(' ').map(str::to_owned).collect();
    server.command(&arguments, "").await
}

/// The number of log lines, from all runs of the server, that say `what` of this alert.
fn logged(server: &Server, what: &str, alert: &str) -> Result<usize> {
    let log = std::fs::read_to_string(server.log_file())?;
    let field = format!("alert={alert}");
    let is_about = |line: &&str| line.contains(what) && line.contains(&field);
    Ok(log.lines().filter(is_about).count())
}

async fn online(server: &Server, user: &str) -> Result<Client> {
    let mut client = Client::log_in(Transport::Starttls, server, (user, PASSWORD), "desk").await?;
    client.send(b"<presence/>").await?;
    client.barrier().await?;
    Ok(client)
}

fn body(node: &Node) -> Option<String> {
    node.child("body", CLIENT).map(Node::text)
}

/// The type and text of the next message.
async fn next_message(client: &mut Client) -> Result<(String, String)> {
    loop {
        match client.receive(TIMEOUT).await? {
            Received::Node(node) => {
                if let Some(text) = body(&node) {
                    return Ok((node.attr("type").unwrap_or_default().to_owned(), text));
                }
            }
            other => bail!("waited for a message, got {other:?}"),
        }
    }
}

async fn connect_gateway(server: &Server) -> Result<Client> {
    let port = server.component_port.context("no component port")?;
    let tls = server.tls_config()?;
    component::connect((server.address, port), "gateway.localhost", tls).await
}

fn gateway() -> String {
    format!("components = [{{ name = 'gateway.localhost', secret = '{PASSWORD}' }}]")
}

/// The dashboard's queries, with its variables replaced as Grafana would.
async fn dashboard_queries(server: &Server) -> Result<Vec<String>> {
    let dashboard = command(server, "config grafana-dashboard").await?;
    let dashboard: Value = serde_json::from_str(&dashboard)?;
    let panels = dashboard["panels"].as_array().context("no panels")?.iter();
    let targets = panels.filter_map(|panel| panel["targets"].as_array());
    let queries = targets.flatten().filter_map(|one| one["expr"].as_str());
    let fill = |query: &str| {
        let query = query.replace("$job", "eider").replace("$instance", ".*");
        query.replace("$__rate_interval", "30s")
    };
    Ok(queries.map(fill).collect())
}

fn check_rules(server: &Server, rules: &str) -> Result<()> {
    let file = server.directory.join("rules.yml");
    std::fs::write(&file, rules)?;
    let mut promtool = external("promtool");
    let output = promtool.args(["check", "rules"]).arg(file).output();
    let output = output.context("promtool: run `tests/install prometheus`")?;
    ensure!(output.status.success(), "{output:?}\n{rules}");
    Ok(())
}

#[tokio::test]
async fn promtool_accepts_the_rules_and_the_dashboard_queries() -> Result<()> {
    let options = "alerts = { disabled = ['disk-filling'], thresholds.commits-slow = 777 }";
    let server = Server::plan(Kind::Eider, options)?;
    let mut rules = command(&server, "config prometheus-rules").await?;
    ensure!(
        rules.contains(" > 777\"") && !rules.contains("EiderDisk"),
        "{rules}"
    );
    let queries = dashboard_queries(&server).await?;
    ensure!(!queries.is_empty());
    for (number, query) in queries.into_iter().enumerate() {
        let query = Value::from(query);
        rules += &format!("      - record: query{number}\n        expr: {query}\n");
    }
    check_rules(&server, &rules)?;

    server.change_config("alerts.disabled = ['disk-full']")?;
    let refusal = command(&server, "config check").await.unwrap_err();
    ensure!(refusal.to_string().contains("disk-filling"), "{refusal}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_permanent_error_is_a_finding_and_holds_up_nothing_else() -> Result<()> {
    let options = format!("{}\nalerts.interval_seconds = 1\n[federation]", gateway());
    let server = Server::start(Kind::Eider, &options)?;
    let users = ["anna", "bert"].map(str::to_owned);
    server.add_accounts(&users, PASSWORD).await?;
    let database = rusqlite::Connection::open(server.directory.join("data/eider.sqlite"))?;
    database.execute_batch(
        "CREATE TRIGGER refuse BEFORE INSERT ON session_record
         WHEN NEW.account = (SELECT id FROM account WHERE localpart = 'anna')
         BEGIN SELECT RAISE(ABORT, 'refused'); END",
    )?;

    // A session gets a record once a gateway sees its presence.
    let _gateway = connect_gateway(&server).await?;
    let directed = b"<presence to='somebody@gateway.localhost'/>";
    let mut anna = online(&server, "anna").await?;
    anna.send(directed).await?;
    until_within(TIMEOUT, "`eider check` reports the error", async || {
        let findings = Value::from(server.json_rows(&["check"])?).to_string();
        Ok(findings.contains("could not write session records"))
    })
    .await?;

    let mut bert = online(&server, "bert").await?;
    bert.send(directed).await?;
    let records = "SELECT count(*) FROM session_record";
    until_within(TIMEOUT, "the next record is written", async || {
        Ok(database.query_row(records, [], |row| row.get::<_, i64>(0))? == 1)
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_alert_waits_for_an_offline_recipient_and_outlasts_a_restart() -> Result<()> {
    const ALERT: &str = "component-disconnected";
    let options = "hosts = [{ name = 'localhost', max_accounts = 2, admins = ['anna@localhost', 'bert@localhost'] }]\n\
                   [federation]\n\
                   [alerts]\nrecipients = ['anna@localhost']\ninterval_seconds = 1\nclear_seconds = 1\n\
                   for_seconds.component-disconnected = 1";
    let server = Server::start(Kind::Eider, options)?;
    let users = ["anna", "bert"].map(str::to_owned);
    server.add_accounts(&users, PASSWORD).await?;
    server.change_config(&gateway())?;
    command(&server, "reload").await?;
    let database = rusqlite::Connection::open(server.directory.join("data/eider.sqlite"))?;
    let saved = "SELECT count(*) FROM meta WHERE key = 'alerts'";
    until_within(TIMEOUT, "the alert is saved", async || {
        Ok(database.query_row(saved, [], |row| row.get::<_, i64>(0))? == 1)
    })
    .await?;
    drop(database);

    server.terminate()?;
    server.run()?;
    until_within(TIMEOUT, "the alert is listed again", async || {
        let listed = command(&server, "alert list").await?;
        Ok(listed.contains("gateway.localhost is not connected"))
    })
    .await?;
    let mut anna = online(&server, "anna").await?;
    let (kind, text) = next_message(&mut anna).await?;
    ensure!(
        kind == "chat" && text.starts_with("Alert component-disconnected (warning)"),
        "{text}"
    );

    let _gateway = connect_gateway(&server).await?;
    let (_, text) = next_message(&mut anna).await?;
    ensure!(
        text.starts_with("Alert component-disconnected has ended"),
        "{text}"
    );
    ensure!(
        (
            logged(&server, BEGUN, ALERT)?,
            logged(&server, ENDED, ALERT)?
        ) == (1, 1)
    );
    ensure!(command(&server, "alert list").await? == "no alerts\n");
    let bert = online(&server, "bert").await?;
    ensure!(bert.queue.iter().all(|node| body(node).is_none()));
    let limits = server.json_rows(&["limit", "list", "--limit", "2"])?;
    ensure!(
        limits.len() == 2 && limits[0]["limit"] == "max_accounts of localhost",
        "{limits:?}"
    );
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_database_outage_is_announced_without_the_database() -> Result<()> {
    let mut database = Postgres::start(&["fsync=off"])?;
    let url = database.database("eider")?;
    let options = format!(
        "[storage]\nengine = 'postgres'\ndsn = '{url}'\n\
         [alerts]\nrecipients = ['bert@localhost', 'anna@localhost']\ninterval_seconds = 1\nclear_seconds = 1\n\
         for_seconds.database-down = 1\ndisabled = ['messages-refused']"
    );
    let server = Server::start(Kind::Eider, &options)?;
    let users = ["anna", "bert"].map(str::to_owned);
    server.add_accounts(&users, PASSWORD).await?;
    let mut anna = online(&server, "anna").await?;
    database.kill();
    let (kind, begun) = next_message(&mut anna).await?;
    ensure!(
        kind == "headline" && begun.starts_with("Alert database-down (critical)"),
        "{begun}"
    );
    ensure!(server.json_rows(&["alert", "list"])?[0]["name"] == "database-down");

    database.run()?;
    let (_, ended) = next_message(&mut anna).await?;
    ensure!(
        ended.starts_with("Alert database-down has ended"),
        "{ended}"
    );
    let mut bert = online(&server, "bert").await?;
    ensure!(next_message(&mut bert).await?.1 == begun);
    ensure!(next_message(&mut bert).await?.1 == ended);
    Ok(())
}
