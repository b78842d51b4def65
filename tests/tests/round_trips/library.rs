//! The statements of the requests that the client library sends for a login, a message and a read mark.
//!
//! `library.toml` has the requests and their limits. The library's own tests check that it sends no others for a message.

use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use eider_tests::harness::postgres::Postgres;
use eider_tests::harness::{Kind, Server, repository};
use eider_tests::load::client::{Clients, Features};
use eider_tests::load::connection::Connection;
use eider_tests::load::fast::Device;
use eider_tests::load::scanner::{attribute, contains, is_error};
use serde::Deserialize;
use serde_json::json;

use super::lockstep::{Cost, Lockstep};
use super::{DATABASE, TIMEOUT, clients_of, create_accounts, restart_in_lockstep};

/// A statement for each group, or for each online member, would exceed a limit.
const GROUPS: u32 = 8;
const MEMBERS: u32 = 8;
/// The first time fills the caches, and a timer can add statements to another. The cheapest one counts.
const REPEATS: usize = 3;

#[derive(Deserialize)]
struct Plan {
    /// The answer to the server's question about the library's capabilities.
    capabilities: String,
    /// What the device has published at its first login.
    first_login: Vec<String>,
    login: Action,
    actions: Vec<Action>,
}

#[derive(Deserialize)]
struct Action {
    name: String,
    /// Stanzas that are not counted.
    #[serde(default)]
    before: Vec<String>,
    stanzas: Vec<String>,
    statements_max: usize,
}

/// `u0` uses the library, and `u1` writes to her.
struct Pair<'a> {
    user: Connection,
    writer: Option<Connection>,
    capabilities: &'a str,
    /// The number of stanzas so far, which makes their ids.
    count: u32,
    /// The stanza-id of the writer's last message.
    latest: String,
}

impl<'a> Pair<'a> {
    async fn log_in(device: &mut Device, clients: &Clients, plan: &'a Plan) -> Result<Self> {
        Ok(Self {
            user: device.log_in(clients, 0, None).await?.0,
            writer: None,
            capabilities: &plan.capabilities,
            count: 0,
            latest: String::new(),
        })
    }

    async fn play(&mut self, stanzas: &[String]) -> Result<()> {
        for template in stanzas {
            self.count += 1;
            let id = format!("stanza-{}-id", self.count);
            let stanza = template
                .replace("$id", &id)
                .replace("$latest", &self.latest);

            if let Some(stanza) = stanza.strip_prefix("u1: ") {
                let writer = self.writer.as_mut().context("u1 is offline")?;
                writer.push_stanza(stanza);
                writer.flush().await?;
                let received = self.receive(&id).await?;
                let start = memchr::memmem::find(&received, b"<stanza-id ");
                let latest = start.and_then(|start| attribute(&received[start..], "id"));
                latest.context("no stanza-id")?.clone_into(&mut self.latest);
            } else {
                self.user.push_stanza(&stanza);
                if template.contains("$id") {
                    self.receive(&id).await?;
                }
            }
        }
        Ok(())
    }

    /// Waits for the result of a request, or for a message or its copy.
    async fn receive(&mut self, id: &str) -> Result<Vec<u8>> {
        let is_question =
            |stanza: &[u8]| attribute(stanza, "type") == Some("get") && contains(stanza, "disco");
        let is_row = |stanza: &[u8]| stanza.starts_with(b"<message") && contains(stanza, "queryid");
        let is_wanted = |stanza: &[u8]| contains(stanza, id) && !is_row(stanza);
        loop {
            let wanted = self
                .user
                .wait_for(|stanza| is_question(stanza) || is_wanted(stanza));
            let stanza = wanted.await?;
            if !is_question(&stanza) {
                ensure!(!is_error(&stanza), "{}", String::from_utf8_lossy(&stanza));
                return Ok(stanza);
            }

            let question = attribute(&stanza, "id").context("no id")?;
            let from = attribute(&stanza, "from").context("no sender")?;
            let answer = self.capabilities;
            self.user.push_stanza(&format!(
                "<iq type='result' id='{question}' to='{from}'>{answer}</iq>"
            ));
        }
    }

    /// Acknowledges all messages, so that the next login has none to deliver.
    async fn log_out(mut self) -> Result<()> {
        let management = self.user.management.as_ref();
        let received = management.context("no stream management")?.received;
        self.user
            .push(&format!("<a xmlns='urn:xmpp:sm:3' h='{received}'/>"));
        self.user.close().await
    }
}

/// The runtime has one thread, as [`Lockstep`] requires.
#[tokio::test]
async fn the_requests_of_the_library_take_few_statements() -> Result<()> {
    let file = repository().join("tests/tests/round_trips/library.toml");
    let plan: Plan = toml::from_str(&std::fs::read_to_string(file)?)?;
    let costs = tokio::time::timeout(TIMEOUT, Box::pin(measure(&plan))).await??;

    let actions = std::iter::once(&plan.login).chain(&plan.actions);
    let mut findings = Vec::new();
    for (action, repeats) in actions.zip(costs.chunks(REPEATS)) {
        let least = repeats.iter().min_by_key(|cost| cost.statements);
        let least = least.context("not measured")?;
        let (name, limit) = (&action.name, action.statements_max);
        let counts = Vec::from_iter(repeats.iter().map(|cost| cost.statements));
        println!("{name}, the least of {counts:?}: {least}");
        if !(1..=limit).contains(&least.statements) {
            findings.push(format!("{name}: {counts:?}, instead of 1 to {limit}"));
        }
    }
    ensure!(findings.is_empty(), "{}", findings.join("\n"));
    Ok(())
}

/// The cost of each repeat of the login, and then of each action.
async fn measure(plan: &Plan) -> Result<Vec<Cost>> {
    let database = Postgres::start(&["fsync=off"])?;
    let dsn = database.database(DATABASE)?;
    create_accounts(&dsn).await?;
    let config = format!(
        "hosts = [{{ name = 'localhost', rooms.subscriptions = true }}]
         storage = {{ engine = 'postgres', dsn = '{dsn}' }}"
    );
    let server = Arc::new(Server::start(Kind::Eider, &config)?);
    let clients = clients_of(&server)?;
    create_groups(&server, &clients).await?;

    let mut device = Device::new(0);
    let mut first = Pair::log_in(&mut device, &clients, plan).await?;
    first.play(&plan.first_login).await?;
    first.log_out().await?;
    let mut steps = restart_in_lockstep(&server, &database).await?;

    let mut costs = Vec::new();
    for _ in 0..REPEATS {
        let login = async {
            let mut pair = Pair::log_in(&mut device, &clients, plan).await?;
            pair.play(&plan.login.stanzas).await?;
            anyhow::Ok(pair)
        };
        let pair = steps.run(&plan.login.name, login).await?;
        costs.push(steps.take_cost());
        pair.log_out().await?;
    }

    let mut pair = Pair::log_in(&mut device, &clients, plan).await?;
    pair.play(&plan.login.stanzas).await?;
    let mut members = Vec::new();
    for member in 1..MEMBERS {
        members.push(clients.login(member, Features::LOGIN).await?);
    }
    pair.writer = Some(members.remove(0));
    for action in &plan.actions {
        costs.extend(repeat(action, &mut pair, &mut steps).await?);
    }
    Ok(costs)
}

async fn repeat(action: &Action, pair: &mut Pair<'_>, steps: &mut Lockstep) -> Result<Vec<Cost>> {
    let mut costs = Vec::new();
    for _ in 0..REPEATS {
        pair.play(&action.before).await?;
        steps.run(&action.name, pair.play(&action.stanzas)).await?;
        costs.push(steps.take_cost());
    }
    Ok(costs)
}

/// Everybody subscribes to `g0`, but only `u0` and `u1` to the others.
async fn create_groups(server: &Server, clients: &Clients) -> Result<()> {
    let token = server.token("app --scope all").await?;
    for number in 0..GROUPS {
        let size = if number == 0 { MEMBERS } else { 2 };
        let members = (0..size).filter(|member| *member != 1);
        let rows = Vec::from_iter(members.map(|member| json!([clients.jid(member), "member"])));
        let room = json!({
            "room": format!("g{number}@conference.localhost"),
            "owner": clients.jid(1),
            "fields": [["whois", "anyone"]],
            "affiliations": rows,
            "subscribe": true,
        });
        let answer = server.api(&token, "room-create", room).await?;
        ensure!(answer.status == 200, "{answer:?}");
    }
    Ok(())
}
