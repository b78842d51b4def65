//! Helpers for the tests of somebody whose source cannot report that she has left.

use anyhow::{Result, ensure};
use eider_tests::harness::{Server, WEBHOOK_SECRET, Webhook};
use eider_tests::scripts::client::{Client, TIMEOUT};

use crate::commands::run;
use crate::waiting::until;

/// Waits for a record of the confirmations at `localhost`, and sets its age.
pub async fn backdate(server: &Server, key: &str, days: u32) -> Result<()> {
    let sql = format!(
        "UPDATE meta SET value = CAST(CAST((unixepoch() - {days} * 86400) * 1000000 AS TEXT) AS BLOB)
         WHERE key LIKE 'name/localhost/{key}'"
    );
    until("the record exists", async || {
        let database = rusqlite::Connection::open(server.directory.join("data/eider.sqlite"))?;
        database.busy_timeout(TIMEOUT)?;
        Ok(database.execute(&sql, [])? > 0)
    })
    .await
}

/// Receives anna's notifications.
pub struct Phone(Webhook);

impl Phone {
    pub async fn start() -> Result<Phone> {
        Webhook::start().await.map(Phone)
    }

    pub fn service(&self) -> String {
        format!(
            "[[push.services]]\nkind = 'webhook'\nurl = '{}'\nkey = '{WEBHOOK_SECRET}'\ninclude = ['sender', 'text']\n",
            self.0.url
        )
    }

    /// Enables notifications, and logs out.
    pub async fn register(mut app: Client) -> Result<()> {
        let enable = "<enable xmlns='urn:xmpp:push:0' jid='localhost' node='n'><x xmlns='jabber:x:data' type='submit'>\
            <field var='service'><value>webhook</value></field><field var='device_id'><value>phone</value></field></x></enable>";
        app.ask("set", "push", enable).await?;
        app.close().await
    }

    /// Sends anna a message. Its notification must have both the sender and the text, or neither.
    pub async fn shows_content(&mut self, server: &Server) -> Result<bool> {
        run(server, "send anna@localhost confidential", "").await?;
        let call = self.0.call().await?.answer(200, "");
        let has_text = call.to_string().contains("confidential");
        ensure!(
            call["notification"]["title"].is_string() == has_text,
            "{call}"
        );
        Ok(has_text)
    }
}
