//! A server with the accounts of one subject of `features`, and the clients that play its steps.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::task::{JoinSet, block_in_place};

use super::table::{Call, Step, Subject, Times};
use super::web;
use crate::fuzz::Random;
use crate::harness::postgres::Postgres;
use crate::harness::{Kind, Server};
use crate::load::client::{Clients, Features, hold, localpart, shown};
use crate::load::connection::Connection;
use crate::load::receivers::{Receivers, enable_push};
use crate::load::scanner::{attribute, is_error};
use crate::load::scenario::setup::{clients_of, fill, start_postgres};
use crate::load::scenario::space::traffic::{text, word};
use crate::load::server::{Engine, HOST, Plan, ROOMS};
use crate::scripts::client::Client;

/// The calls of a step with `Times::Often`, unless the subject is smaller.
const OFTEN: u32 = 20;
/// The name of the data directory and of the database into which a backup is restored.
const RESTORED: &str = "restored";
const CALL_TIMEOUT: Duration = Duration::from_secs(300);
const CONFIG: &str =
    "hosts = [{ name = 'localhost', rooms = { subscriptions = true, changes_per_minute = 100000, per_account = 10000 } }]
     archive.admin_access = true
     limits.sessions_per_address = 0";

pub struct Service {
    pub server: Server,
    pub postgres: Option<Postgres>,
    _receivers: Receivers,
    clients: Clients,
    token: String,
    cookie: String,
    /// The session of `u0`, during a step that uses XMPP.
    user: Option<Connection>,
    /// The same, by WebSocket or BOSH.
    web_user: Option<Client>,
    /// The URL of the last upload.
    file: String,
    /// The clients that stay connected until this is dropped.
    online: (watch::Sender<bool>, JoinSet<Result<Connection>>),
    size: u32,
    /// The accounts `u1` and so on, which take part in the subject.
    others: u32,
    random: Random,
}

impl Service {
    /// `binary` replaces the one under test.
    pub async fn start(
        subject: &Subject,
        size: u32,
        engine: Engine,
        seed: u64,
        binary: Option<&Path>,
    ) -> Result<Self> {
        let server = Server::plan(Kind::Eider, CONFIG)?;
        if let Some(binary) = binary {
            server.use_binary(binary);
        }
        let postgres = (engine == Engine::Postgres).then(|| block_in_place(start_postgres));
        let postgres = postgres.transpose()?;
        let others = size.min(subject.others_max);
        let plan = Plan {
            rosters: subject.rosters,
            ..Plan::accounts(1 + others + OFTEN)
        };
        fill(&server, postgres.as_ref(), &plan).await?;

        let mut receivers = Receivers::start().await?;
        server.change_config(&receivers.sections(server.address))?;
        server.change_config(&receivers.push_service())?;
        block_in_place(|| server.run())?;
        receivers.connect(server.address).await?;
        Ok(Self {
            clients: clients_of(&server)?,
            token: server
                .token("load --scope all --scope archive:read")
                .await?,
            cookie: server.console_cookie("").await?,
            server,
            postgres,
            _receivers: receivers,
            user: None,
            web_user: None,
            file: String::new(),
            online: (watch::Sender::new(false), JoinSet::new()),
            size,
            others,
            random: Random::new(seed),
        })
    }

    /// Logs `u0` in if the step needs her, and otherwise out. A restore gets its empty database.
    pub async fn prepare(&mut self, step: &Step) -> Result<()> {
        if let Some(user) = self.user.take() {
            user.close().await?;
        }
        if let Some(mut user) = self.web_user.take() {
            user.close().await?;
        }

        match (step.call, &self.postgres) {
            (Call::Iq(..) | Call::Send(_), _) => {
                self.user = Some(self.clients.login(0, Features::LOGIN).await?);
            }
            (Call::SendBy(transport, _), _) => {
                self.web_user = Some(web::log_in(&self.server, transport).await?);
            }
            (Call::Restore, Some(postgres)) => {
                block_in_place(|| postgres.database(RESTORED))?;
            }
            _ => {}
        }
        Ok(())
    }

    pub fn times(&self, step: &Step) -> u32 {
        match step.times {
            Times::Once => 1,
            Times::Often => OFTEN.min(self.size),
            Times::Each => self.size,
        }
    }

    pub async fn play(&mut self, step: &Step) -> Result<()> {
        for turn in 1..=self.times(step) {
            tokio::time::timeout(CALL_TIMEOUT, self.call(step.call, turn)).await??;
        }
        Ok(())
    }

    async fn call(&mut self, call: Call, turn: u32) -> Result<()> {
        match call {
            Call::Get(path) => {
                let path = self.expand(path, turn);
                self.api(&path, Value::Null).await.map(drop)
            }
            Call::Post(name, arguments) => {
                let arguments = serde_json::from_str(&self.expand(arguments, turn))?;
                self.api(name, arguments).await.map(drop)
            }
            Call::Command(words) => {
                let words = self.expand(words, turn);
                self.command(&words).await
            }
            Call::Console(path) => {
                let path = self.expand(path, turn);
                let headers = [("cookie", self.cookie.as_str())];
                let page = self.server.http("GET", &path, &headers, "").await?;
                ensure!(page.status == 200, "status {}", page.status);
                Ok(())
            }
            Call::Iq(kind, to, payload) => {
                let iq = format!("<iq type='{kind}' id='done' to='{to}'>{payload}</iq>");
                let iq = self.expand(&iq, turn);
                exchange(self.user.as_mut().context("not logged in")?, &iq).await
            }
            Call::Send(stanzas) => {
                let stanzas = self.expand(stanzas, turn) + &ping();
                exchange(self.user.as_mut().context("not logged in")?, &stanzas).await
            }
            Call::LogIn => self.clients.login(0, Features::ALL).await?.close().await,
            Call::Stay(stanzas) => {
                let mut client = self.clients.login(turn, Features::LOGIN).await?;
                exchange(&mut client, &(self.expand(stanzas, turn) + &ping())).await?;
                let (release, tasks) = &mut self.online;
                tasks.spawn(hold(client, release.subscribe()));
                Ok(())
            }
            Call::EnablePush => self.visit(turn, &enable_push()).await,
            Call::Visit(iq) => {
                let iq = self.expand(iq, turn);
                self.visit(turn, &iq).await
            }
            Call::LogInBy(transport) => web::log_in(&self.server, transport).await?.close().await,
            Call::SendBy(_, stanzas) => {
                let stanzas = self.expand(stanzas, turn);
                web::send(self.web_user.as_mut().context("not logged in")?, &stanzas).await
            }
            Call::Upload => self.upload().await,
            Call::Download => self.download().await,
            Call::Restore => self.restore().await,
        }
    }

    async fn api(&self, name: &str, arguments: Value) -> Result<Value> {
        let answer = self.server.api(&self.token, name, arguments).await?;
        ensure!(answer.status == 200, "{}", answer.body);
        Ok(answer.json()["result"].take())
    }

    async fn visit(&self, account: u32, iq: &str) -> Result<()> {
        let mut phone = self.clients.login(account, Features::LOGIN).await?;
        phone.ask(iq).await?;
        phone.close().await
    }

    fn file_bytes(&self) -> usize {
        self.size as usize * 1024
    }

    async fn upload(&mut self) -> Result<()> {
        let bytes = self.file_bytes();
        let file = json!({ "account": self.clients.jid(0), "name": "file.bin", "bytes": bytes });
        let slot = self.api("upload-create", file).await?;
        let url = |name: &str| slot[name].as_str().context("no URL");
        web::transfer(&self.server, "PUT", url("put")?, vec![1; bytes]).await?;
        url("get")?.clone_into(&mut self.file);
        Ok(())
    }

    async fn download(&self) -> Result<()> {
        let bytes = web::transfer(&self.server, "GET", &self.file, Vec::new()).await?;
        ensure!(bytes == self.file_bytes(), "the file has {bytes} bytes");
        Ok(())
    }

    /// The server keeps running, because the later steps need it.
    async fn restore(&self) -> Result<()> {
        let directory = self.server.directory.display();
        let mut words = format!("--set data_directory={directory}/{RESTORED}");
        if let Some(postgres) = &self.postgres {
            words += &format!(" --set storage.dsn={}", postgres.url(RESTORED));
        }
        self.command(&format!("{words} restore {directory}/backup"))
            .await
    }

    async fn command(&self, words: &str) -> Result<()> {
        let words: Vec<_> = words.split(' ').map(str::to_owned).collect();
        self.server.command(&words, "").await.map(drop)
    }

    /// Replaces the placeholders that the table's header lists.
    fn expand(&mut self, template: &str, turn: u32) -> String {
        let mut parts = template.split('$');
        let mut expanded = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            let end = part.find(|c: char| !c.is_ascii_lowercase());
            let (name, rest) = part.split_at(end.unwrap_or(part.len()));
            expanded += &self.placeholder(name, turn);
            expanded += rest;
        }
        expanded
    }

    fn placeholder(&mut self, name: &str, turn: u32) -> String {
        let others = (1..=self.others).map(|index| self.clients.jid(index));
        match name {
            "n" => turn.to_string(),
            "any" => (1 + self.random.below(self.size as usize)).to_string(),
            "me" => self.clients.jid(0),
            "other" => {
                let index = 1 + self.random.below(self.others as usize);
                self.clients.jid(index as u32)
            }
            "newcomer" => self.clients.jid(self.others + turn),
            "others" => others.collect::<Value>().to_string(),
            "members" => {
                let rows = others.map(|jid| json!([jid, "member"]));
                rows.collect::<Value>().to_string()
            }
            "sheet" => {
                let row = |n: u32| format!("\nnew{},Class {}", localpart(n), n / 30);
                let rows: String = (0..self.size).map(row).collect();
                json!(format!("username,groups{rows}")).to_string()
            }
            "rooms" => ROOMS.to_owned(),
            "text" => text(&mut self.random),
            "word" => word(1 + self.random.below(10)),
            "directory" => self.server.directory.display().to_string(),
            _ => panic!("the table has the unknown placeholder ${name}"),
        }
    }
}

pub fn ping() -> String {
    format!("<iq type='get' id='done' to='{HOST}'><ping xmlns='urn:xmpp:ping'/></iq>")
}

/// Sends stanzas that end with the request `done`, and waits for its result. Any error before that fails.
pub async fn exchange(client: &mut Connection, stanzas: &str) -> Result<()> {
    client.push(stanzas);
    let is_last = |stanza: &[u8]| is_error(stanza) || attribute(stanza, "id") == Some("done");
    let last = client.wait_for(is_last).await?;
    ensure!(!is_error(&last), "{}", shown(&last));
    Ok(())
}
