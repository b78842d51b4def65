//! Runs protocol scripts, and tracks their clients and captured values.
//!
//! A script is a list of steps in which named clients send stanzas and expect others. Its XML can contain *placeholders* in
//! braces, which stand for *values*: `{host}` is the server's domain, `{juliet}` the address of the script's account `juliet`,
//! and `{juliet.user}` its localpart. Matching a received stanza can capture more values for later steps.
//!
//! Many scripts share one server, so each script has a number that is appended to the names of its accounts. A script fails if a
//! client is left with a stanza that no step has consumed. To check that without sleeping, each client runs a *barrier*: it sends
//! a ping to its own address, which arrives behind the stanzas that were already on their way to it.

use super::client::{Client, Received, SM, TIMEOUT, Transport};
use super::compare::remote::RecordedRemote;
use super::parse::{Script, Step};
use super::pattern::{self, Values};
use super::{control, steps, xml};
use crate::harness::Server;
use crate::load::fast;
use anyhow::{Context, Result, anyhow, bail, ensure};
use aws_lc_rs::digest::{SHA256, digest};
use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use std::collections::BTreeMap;
use std::fmt::Write as _;

/// Every account's password.
pub const PASSWORD: &str = "pencil";
/// Starts each client's transcript in the message of a failure.
pub const TRANSCRIPT_HEADING: &str = "\n    -- ";

/// A summary of the sent and the matched stanzas, for reports.
#[derive(Debug, Default)]
pub struct Exchange {
    pub sent: Vec<String>,
    pub got: Vec<String>,
}

/// The state of a running script.
pub struct Run<'a> {
    /// The server, or the members of a cluster. Commands and new clients go to each in turn.
    pub servers: &'a [&'a Server],
    /// In a comparison (`tests/run --server`), the server that the user has named. Clients then connect to it, not to `servers`.
    pub remote: Option<&'a RecordedRemote<'a>>,
    /// The default transport of the script's clients.
    pub transport: Transport,
    /// Selects the next of `servers`, round-robin.
    pub server_cursor: usize,
    /// The values of the placeholders, by name.
    pub values: Values,
    pub clients: BTreeMap<String, Client>,
    pub exchange: Exchange,
}

/// Runs a script against a server; `number` keeps its accounts apart from those of other scripts.
pub async fn run(script: &Script, server: &Server, number: usize) -> Result<()> {
    run_at(script, &[server], number).await
}

/// Like [`run`], for a cluster. Clients connect to the members in turn.
pub async fn run_at(script: &Script, servers: &[&Server], number: usize) -> Result<()> {
    observe(script, servers, number, &mut Exchange::default()).await
}

/// Like [`run_at`], and records the traffic in `exchange`, also if the script fails.
pub async fn observe(
    script: &Script,
    servers: &[&Server],
    number: usize,
    exchange: &mut Exchange,
) -> Result<()> {
    let server = servers[number % servers.len()];
    let mut values = Values::new();
    values.insert("host".to_owned(), server.domain.clone());
    let mut names = Vec::new();
    for account in &script.accounts {
        let user = format!("{account}-{number}");
        values.insert(account.clone(), format!("{user}@{}", server.domain));
        values.insert(format!("{account}.user"), user.clone());
        names.push(user);
    }
    // `script.servers` are the domains of the remote servers and components that the script itself plays. Like accounts, they get
    // the script's number, unless the script's configuration names them: such a domain must stay as it is.
    for name in &script.servers {
        let (first, rest) = name.split_once('.').context("no domain")?;
        let is_named = script.config.contains(&format!("'{name}'"));
        let domain = match is_named {
            true => name.clone(),
            false => format!("{first}-{number}.{rest}"),
        };
        values.insert(name.clone(), domain);
    }
    control::add_accounts(server, &names, PASSWORD).await?;
    let clients = BTreeMap::new();
    let mut run = Run {
        servers,
        remote: None,
        transport: script.transport,
        server_cursor: number,
        values,
        clients,
        exchange: Exchange::default(),
    };
    let outcome = run_steps(script, &mut run).await;
    *exchange = run.exchange;
    outcome
}

async fn run_steps(script: &Script, run: &mut Run<'_>) -> Result<()> {
    for step in &script.steps {
        if let Err(why) = steps::step(run, step).await {
            return Err(anyhow!(
                "line {}: {}: {why:#}{}",
                step.line,
                step.words.join(" "),
                run.transcripts()
            ));
        }
    }
    run.expect_no_more_stanzas()
        .await
        .map_err(|why| anyhow!("at the end: {why:#}{}", run.transcripts()))
}

impl<'a> Run<'a> {
    /// The next server in turn.
    pub fn server(&mut self) -> &'a Server {
        self.server_cursor += 1;
        self.servers[self.server_cursor % self.servers.len()]
    }

    /// Connects as `user`. `who` is the client's name in the script.
    pub async fn connect(&mut self, transport: Transport, who: &str, user: &str) -> Result<Client> {
        match self.remote {
            Some(recorded) => recorded.connect(who, user).await,
            None => Client::connect_by(transport, self.server(), user).await,
        }
    }

    pub fn client(&mut self, name: &str) -> Result<&mut Client> {
        self.clients
            .get_mut(name)
            .with_context(|| format!("{name} is not connected"))
    }

    /// Waits until every logged-in client has received its pending stanzas.
    pub async fn barrier(&mut self) -> Result<()> {
        // Two rounds, because the effects of one client's stanza can cause more stanzas. In the second, each client also pings
        // the rooms that it is in, because a room may answer one occupant before it has notified the others.
        for is_last in [false, true] {
            for (name, client) in &mut self.clients {
                let context = || format!("{name} at the barrier");
                if is_last {
                    client.room_barrier().await.with_context(context)?;
                }
                client.barrier().await.with_context(context)?;
            }
        }
        Ok(())
    }

    /// Waits for pending stanzas, and discards all that the script has not consumed.
    pub async fn settle(&mut self) -> Result<()> {
        self.barrier().await?;
        for client in self.clients.values_mut() {
            client.queue.clear();
        }
        Ok(())
    }

    async fn expect_no_more_stanzas(&mut self) -> Result<()> {
        self.barrier().await?;
        for (name, client) in &self.clients {
            if let Some(node) = client.queue.iter().find(|node| node.ns != SM) {
                bail!("{name} got more than the script says: {node}");
            }
        }
        Ok(())
    }

    /// Matches the next stanza of the client `name`. With `may_skip`, stanzas that do not match are discarded until one does.
    /// Stream management elements (the namespace `SM`) are skipped unless one is expected.
    pub async fn expect(&mut self, name: &str, expected: &xml::Node, may_skip: bool) -> Result<()> {
        let mut last_mismatch = String::new();
        loop {
            let client = self.clients.get_mut(name).context("not connected")?;
            let node = match client.receive(TIMEOUT).await? {
                Received::Node(node) => node,
                other => bail!("expected {expected}, got {other:?}{last_mismatch}"),
            };
            if node.ns == SM && expected.ns != SM {
                continue;
            }
            match pattern::matches(expected, &node, &mut self.values) {
                Ok(()) => {
                    self.exchange.got.push(node.summary());
                    return Ok(());
                }
                Err(why) if may_skip => last_mismatch = format!("\n  {why}\n  {node}"),
                Err(why) => bail!("{why}\n  expected {expected}\n  got      {node}"),
            }
        }
    }

    /// Compares the next stanzas in whatever order they come.
    pub async fn expect_set(&mut self, name: &str, mut wanted: Vec<xml::Node>) -> Result<()> {
        while !wanted.is_empty() {
            let client = self.clients.get_mut(name).context("not connected")?;
            let node = match client.receive(TIMEOUT).await? {
                Received::Node(node) if node.ns == SM => continue,
                Received::Node(node) => node,
                other => bail!("expected {}, got {other:?}", wanted[0]),
            };
            let mut reasons = String::new();
            let mut found = None;
            for (at, expected) in wanted.iter().enumerate() {
                match pattern::matches(expected, &node, &mut self.values) {
                    Ok(()) => {
                        found = Some(at);
                        break;
                    }
                    Err(why) => write!(reasons, "\n  {why}")?,
                }
            }
            let at = found.with_context(|| format!("none fits{reasons}\n  got {node}"))?;
            self.exchange.got.push(node.summary());
            wanted.remove(at);
        }
        Ok(())
    }

    /// Fills placeholders in a block that is to be sent.
    pub fn fill(&self, body: &str) -> Result<Vec<u8>> {
        let mut out = Vec::new();
        let mut rest = body;
        while let Some((before, name, after)) = pattern::placeholder(rest) {
            out.extend_from_slice(before.as_bytes());
            match self.values.get(name) {
                Some(value) => out.extend_from_slice(xml::escape(value).as_bytes()),
                None => out.extend(self.computed(name)?),
            }
            rest = after;
        }
        out.extend_from_slice(rest.as_bytes());
        Ok(out)
    }

    /// Computes a placeholder that is not the name of a value.
    ///
    /// `{repeat N text}` is the text N times, and `{hex 00ff}` is raw bytes. `{open}` and `{close}` are the braces themselves.
    /// `{base64 text}` encodes the text, in which `[name]` stands for a value and `\0` for a zero byte. `{sha256 name}` is the
    /// hash of a value, in hexadecimal.
    ///
    /// The other two are a client's first SASL message, in base64: `{plain account}` for PLAIN, and `{ht account token}` for a
    /// login with a FAST token (XEP-0484), where `token` is the name of a value.
    fn computed(&self, name: &str) -> Result<Vec<u8>> {
        let (function, argument) = name.split_once(' ').unwrap_or((name, ""));
        match function {
            "repeat" => {
                let (times, text) = argument
                    .split_once(' ')
                    .context("expected a count and a text after `repeat`")?;
                Ok(text.repeat(times.parse()?).into_bytes())
            }
            "hex" => {
                ensure!(argument.len().is_multiple_of(2), "odd number of digits");
                let digits = (0..argument.len()).step_by(2);
                digits
                    .map(|at| Ok(u8::from_str_radix(&argument[at..at + 2], 16)?))
                    .collect()
            }
            "open" => Ok(b"{".to_vec()),
            "close" => Ok(b"}".to_vec()),
            "base64" => {
                let mut text = argument.replace("\\0", "\0");
                for (key, value) in &self.values {
                    text = text.replace(&format!("[{key}]"), value);
                }
                Ok(BASE64.encode(text).into_bytes())
            }
            "sha256" => {
                let value = self.values.get(argument).context("no such value")?;
                let hash = digest(&SHA256, value.as_bytes());
                let digits = hash.as_ref().iter().map(|byte| format!("{byte:02x}"));
                Ok(digits.collect::<String>().into_bytes())
            }
            "plain" => {
                let key = format!("{argument}.user");
                let user = self.values.get(&key).context("no such account")?;
                Ok(BASE64.encode(format!("\0{user}\0{PASSWORD}")).into_bytes())
            }
            "ht" => {
                let (account, token) = argument
                    .split_once(' ')
                    .context("expected an account and a token after `ht`")?;
                let user = self.values.get(&format!("{account}.user"));
                let user = user.context("no such account")?;
                let token = self.values.get(token).context("no such value")?;
                Ok(fast::initial_response(user, token, b"").into_bytes())
            }
            _ => bail!("unknown placeholder {{{name}}}"),
        }
    }

    /// The end of each client's transcript, for failure messages.
    fn transcripts(&self) -> String {
        let mut transcripts = String::new();
        for (name, client) in &self.clients {
            let _ = write!(transcripts, "{TRANSCRIPT_HEADING}{name}");
            let lines = client
                .log
                .iter()
                .filter(|line| !line.contains(" id='barrier'"));
            let lines: Vec<&String> = lines.collect();
            for line in &lines[lines.len().saturating_sub(12)..] {
                let _ = write!(transcripts, "\n    {line}");
            }
        }
        transcripts
    }

    /// Parses the XML that is indented below a step.
    pub fn block(&self, step: &Step) -> Result<Vec<xml::Node>> {
        let nodes = xml::parse_all(&step.body)?;
        ensure!(!nodes.is_empty(), "nothing below this step");
        Ok(nodes)
    }
}
