//! What a phone remembers in order to continue after a lost connection, and how it reconnects.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use memchr::memmem;
use tokio::time::sleep;

use crate::load::client::Clients;
use crate::load::connection::{Connection, Management};
use crate::load::scanner::{attribute, text_after};

/// A phone gives up if no member has accepted it for this long.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(120);

pub struct Phone {
    pub account: u32,
    /// For connecting to each member.
    members: Arc<[Clients]>,
    /// The member that was tried last.
    member: usize,
    /// The last stanzas that were sent, including all that the server has not acknowledged.
    unacknowledged: VecDeque<String>,
    /// The stanza-id up to which the phone has its whole archive.
    caught_up_to: Option<String>,
    is_catching_up: bool,
}

impl Phone {
    pub fn new(account: u32, members: Arc<[Clients]>, member: usize) -> Self {
        Self {
            account,
            members,
            member,
            unacknowledged: VecDeque::new(),
            caught_up_to: None,
            is_catching_up: false,
        }
    }

    pub fn member(&self) -> &Clients {
        &self.members[self.member]
    }

    /// Sends a stanza with a request for acknowledgement, and keeps it until it is acknowledged.
    pub fn send(&mut self, connection: &mut Connection, stanza: String) {
        connection.stanzas_per_request = 1;
        connection.push_stanza(&stanza);
        self.unacknowledged.push_back(stanza);
        if let Some(counts) = &connection.management {
            self.keep_last(counts.sent.saturating_sub(counts.acknowledged));
        }
    }

    fn keep_last(&mut self, stanzas: u32) {
        let older = self.unacknowledged.len().saturating_sub(stanzas as usize);
        self.unacknowledged.drain(..older);
    }

    /// Resumes the session, or logs in and starts to catch up. Then it resends the stanzas that the server has not counted.
    pub async fn reconnect(&mut self, old: &Management) -> Result<Connection> {
        let (mut connection, is_resumed) = self.try_members(old).await?;
        let counts = connection.management.as_mut();
        let counts = counts.context("no stream management")?;
        if is_resumed {
            self.keep_last(old.sent - counts.acknowledged);
            counts.sent = counts.acknowledged;
        } else {
            self.keep_last(old.sent - old.acknowledged);
            self.unacknowledged
                .retain(|stanza| stanza.starts_with("<message"));
            self.unacknowledged.push_front(self.archive_query());
            self.is_catching_up = true;
        }
        for stanza in std::mem::take(&mut self.unacknowledged) {
            self.send(&mut connection, stanza);
        }
        Ok(connection)
    }

    async fn try_members(&mut self, old: &Management) -> Result<(Connection, bool)> {
        let deadline = Instant::now() + RECONNECT_TIMEOUT;
        loop {
            match self.member().resume(self.account, old).await {
                Err(_) if Instant::now() < deadline => {}
                outcome => return outcome,
            }
            // Like a load balancer, this divides a member's clients between the other two.
            self.member = (self.member + 1 + self.account as usize % 2) % self.members.len();
            sleep(Duration::from_millis(200 + u64::from(self.account % 800))).await;
        }
    }

    /// Records the stanza-id of a message that has arrived live.
    pub fn note_archived(&mut self, stanza_id: &str) {
        if !self.is_catching_up {
            self.caught_up_to = Some(stanza_id.to_owned());
        }
    }

    /// If this IQ ends a page of the archive, returns the query for the next page, if there is one.
    pub fn next_page(&mut self, iq: &[u8]) -> Option<String> {
        let fin = &iq[memmem::find(iq, b"<fin ")?..];
        if let Some(last) = text_after(fin, "<last") {
            self.caught_up_to = Some(last.to_owned());
        }
        self.is_catching_up = attribute(fin, "complete") != Some("true");
        self.is_catching_up.then(|| self.archive_query())
    }

    fn archive_query(&self) -> String {
        let after = self
            .caught_up_to
            .as_ref()
            .map(|id| format!("<after>{id}</after>"));
        format!(
            "<iq type='set' id='q'><query xmlns='urn:xmpp:mam:2'>\
             <set xmlns='http://jabber.org/protocol/rsm'><max>50</max>{}</set></query></iq>",
            after.unwrap_or_default()
        )
    }
}
