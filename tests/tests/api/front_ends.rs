//! Makes one call of `operations.toml` through each front end, and reduces the different answers to one type.

use anyhow::{Context as _, Result, bail};
use eider_admin::api::{Arguments, Endpoint, url};
use eider_admin::operations::Entry;
use eider_admin::protocol::Reply;
use eider_admin::socket::ControlClient;
use eider_tests::harness::Server;
use eider_tests::scripts::client::Client;
use eider_tests::scripts::xml::Node;
use serde::Deserialize;
use serde_json::{Value, json};

use super::{finish, remotely};

const COMMANDS: &str = "http://jabber.org/protocol/commands";

/// One call of an operation.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Case {
    pub name: String,
    #[serde(default)]
    pub arguments: Arguments,
    /// The words after `eider`.
    pub command: Option<String>,
    /// An ad-hoc command as `HOST NODE FIELD=VALUE ...`. A node without a colon is a command of XEP-0133.
    pub ad_hoc: Option<String>,
    /// The console's form fields, if they differ from `arguments`.
    pub form: Option<Arguments>,
    /// A part of the expected error, if the operation itself refuses the call.
    pub fails: Option<String>,
}

/// How a call has ended, with the whole answer if it has failed.
#[derive(Debug)]
pub enum Outcome {
    Done,
    Forbidden(String),
    Failed(String),
}

impl Outcome {
    fn of_status(status: u16, body: String) -> Self {
        match status {
            // The console can answer a successful form with a redirect.
            200 | 303 => Self::Done,
            403 => Self::Forbidden(body),
            _ => Self::Failed(body),
        }
    }
}

impl Case {
    pub async fn by_api(&self, server: &Server, token: &str) -> Result<Outcome> {
        let endpoint = Endpoint::find(&self.name).context("no endpoint")?;
        let answer = if endpoint.method == "GET" {
            let path = url(endpoint, &self.arguments).replacen("/api/v1/", "", 1);
            server.api(token, &path, Value::Null).await?
        } else {
            server.api(token, &self.name, json!(self.arguments)).await?
        };
        Ok(Outcome::of_status(answer.status, answer.body))
    }

    pub fn by_remote_command(&self, server: &Server, token: &str) -> Result<Outcome> {
        let words = format!("--json {}", self.command.as_deref().context("no command")?);
        let ended = finish(remotely(server, &server.http_url(), token)?, &words)?;
        Ok(match ended.code {
            // 8 is a check that has found something on this machine.
            Some(0 | 8) => Outcome::Done,
            Some(1) if ended.output.contains(r#""kind":"forbidden""#) => {
                Outcome::Forbidden(ended.output)
            }
            _ => Outcome::Failed(ended.output + &ended.errors),
        })
    }

    pub async fn by_console(&self, server: &Server, cookie: &str) -> Result<Outcome> {
        let fields = self.form.as_ref().unwrap_or(&self.arguments);
        let endpoint = Endpoint::find(&self.name).context("no endpoint")?;
        // A form is encoded like a query.
        let path = url(endpoint, fields);
        let form = path.split_once('?').unwrap_or_default().1;
        let headers = [("cookie", cookie)];
        if !endpoint.entry.declaration.streams {
            let path = format!("/console/run/{}", self.name);
            let answer = server.http("POST", &path, &headers, form).await?;
            return Ok(Outcome::of_status(answer.status, answer.body));
        }
        // The streaming operation is `trace`, which the console serves as an event stream. A trace that starts would not end, so
        // its case names an unknown account, and the result is never `Done`. The stream's text shows which refusal it was.
        let path = format!("/console/sessions/events?{form}");
        let events = server.http("GET", &path, &headers, "").await?.body;
        Ok(
            match events.contains("requires the scope") || events.contains("you do not administer")
            {
                true => Outcome::Forbidden(events),
                false => Outcome::Failed(events),
            },
        )
    }

    pub async fn by_control_socket(&self, server: &Server, entry: &Entry) -> Result<Outcome> {
        let request = (entry.parse)(json!(self.arguments))?;
        let socket = eider_config::control_socket(&server.directory.join("data"));
        let mut client = ControlClient::start(&socket, &request)
            .await?
            .context("no server")?;
        loop {
            match client.next().await? {
                Some(Reply::Done { .. }) => return Ok(Outcome::Done),
                Some(Reply::Failed { failure }) => return Ok(Outcome::Failed(failure.what)),
                Some(_) => {}
                None => bail!("no reply"),
            }
        }
    }

    /// `host` replaces the host that the command is sent to.
    pub async fn by_ad_hoc(&self, client: &mut Client, host: Option<&str>) -> Result<Outcome> {
        let words: Vec<_> = self
            .ad_hoc
            .as_deref()
            .context("no ad-hoc command")?
            .split(' ')
            .collect();
        let to = host.unwrap_or(words[0]);
        let node = match words[1].contains(':') {
            true => words[1].to_owned(),
            false => format!("http://jabber.org/protocol/admin#{}", words[1]),
        };
        // A command that needs input answers with the status `executing`, and a second request then submits its form.
        let mut answer = execute(client, to, &format!("node='{node}'"), "").await?;
        let command = answer
            .child("command", COMMANDS)
            .filter(|command| command.attr("status") == Some("executing"));
        if let Some(session) = command.and_then(|command| command.attr("sessionid")) {
            let fields = words[2..].iter().filter_map(|field| field.split_once('='));
            let fields = fields
                .map(|(name, value)| format!("<field var='{name}'><value>{value}</value></field>"));
            let form = format!(
                "<x xmlns='jabber:x:data' type='submit'>{}</x>",
                fields.collect::<String>()
            );
            let attributes = format!("node='{node}' sessionid='{session}'");
            answer = execute(client, to, &attributes, &form).await?;
        }
        let is_done = answer.child("command", COMMANDS).is_some_and(|command| {
            command.attr("status") == Some("completed")
                && command
                    .children()
                    .all(|note| note.attr("type") != Some("error"))
        });
        Ok(match answer.to_string() {
            _ if is_done => Outcome::Done,
            text if text.contains("<forbidden") => Outcome::Forbidden(text),
            text => Outcome::Failed(text),
        })
    }
}

async fn execute(client: &mut Client, to: &str, attributes: &str, form: &str) -> Result<Node> {
    let request = format!(
        "<iq type='set' id='c' to='{to}'><command xmlns='{COMMANDS}' {attributes}>{form}</command></iq>"
    );
    client.send(request.as_bytes()).await?;
    client
        .until(|node| node.name == "iq" && node.attr("id") == Some("c"))
        .await
}
