//! Creates and removes the accounts of a run with ad-hoc commands (XEP-0133).

use anyhow::{Context as _, Result, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;

use super::channel::{self, LoginOptions};
use crate::load::connection::{Connection, Endpoint, connect};
use crate::load::scanner::{attribute, contains};
use crate::load::scram::PASSWORD;

const COMMANDS: &str = "http://jabber.org/protocol/commands";
const ADMIN: &str = "http://jabber.org/protocol/admin";
/// The number of accounts that one command removes.
const REMOVAL_BATCH: usize = 50;

/// An administrator who is logged in.
pub struct Administrator {
    connection: Connection,
    host: String,
}

impl Administrator {
    /// Logs in as `jid`, which must be on the endpoint's host.
    pub async fn login(endpoint: &Endpoint, jid: &str, password: &str) -> Result<Administrator> {
        let host = endpoint.host.clone();
        let name = jid.strip_suffix(&format!("@{host}"));
        let name = name.with_context(|| format!("{jid} is not an account of {host}"))?;
        let mut connection = connect(endpoint, 0).await?;
        connection.open(&host).await?;
        let credentials = BASE64.encode(format!("\0{name}\0{password}"));
        connection.push(&format!(
            "<auth xmlns='urn:ietf:params:xml:ns:xmpp-sasl' mechanism='PLAIN'>{credentials}</auth>"
        ));
        let outcome = connection.answer().await?;
        let is_logged_in = outcome.starts_with(b"<success");
        ensure!(is_logged_in, "{jid} cannot log in: {}", as_text(&outcome));
        connection.open(&host).await?;
        let login_options = LoginOptions {
            resource: "accounts",
            management: false,
            carbons: false,
            priority: None,
        };
        channel::bind(&mut connection, &login_options).await?;
        Ok(Administrator { connection, host })
    }

    /// Creates accounts, all with [`PASSWORD`].
    pub async fn add(&mut self, jids: &[String]) -> Result<()> {
        for jid in jids {
            let fields = [
                field("accountjid", std::slice::from_ref(jid)),
                field("password", &[PASSWORD.to_owned()]),
                field("password-verify", &[PASSWORD.to_owned()]),
            ];
            self.command("add-user", &fields.concat())
                .await
                .with_context(|| format!("creating {jid}"))?;
        }
        Ok(())
    }

    /// Removes accounts and their data.
    pub async fn remove(&mut self, jids: &[String]) -> Result<()> {
        for batch in jids.chunks(REMOVAL_BATCH) {
            self.command("delete-user", &field("accountjids", batch))
                .await
                .context("removing the accounts")?;
        }
        Ok(())
    }

    /// Requests a command's form, and submits it with these fields.
    async fn command(&mut self, name: &str, fields: &str) -> Result<()> {
        let command = format!("<command xmlns='{COMMANDS}' node='{ADMIN}#{name}'");
        let form = self.ask(&format!("{command} action='execute'/>")).await?;
        let session = attribute(&form, "sessionid").with_context(|| as_text(&form))?;
        let filled = format!(
            "{command} sessionid='{session}'><x xmlns='jabber:x:data' type='submit'>{}{fields}</x></command>",
            field("FORM_TYPE", &[ADMIN.to_owned()])
        );
        let done = self.ask(&filled).await?;
        // A failed command also has the status `completed`, but carries an error note.
        let failed = !contains(&done, "completed") || contains(&done, "<note type='error'");
        ensure!(!failed, "{}", as_text(&done));
        Ok(())
    }

    async fn ask(&mut self, payload: &str) -> Result<Vec<u8>> {
        let host = &self.host;
        self.connection.push(&format!(
            "<iq type='set' id='command' to='{host}'>{payload}</iq>"
        ));
        let answer = self.connection.answer().await?;
        let is_result = attribute(&answer, "type") == Some("result");
        ensure!(is_result, "{}", as_text(&answer));
        Ok(answer)
    }
}

fn field(name: &str, values: &[String]) -> String {
    let values = values.iter().map(|value| format!("<value>{value}</value>"));
    let values: String = values.collect();
    format!("<field var='{name}'>{values}</field>")
}

fn as_text(element: &[u8]) -> String {
    String::from_utf8_lossy(element).into_owned()
}
