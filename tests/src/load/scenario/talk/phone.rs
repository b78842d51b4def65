//! What a phone remembers in order to continue after a lost connection, and how it reconnects.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use memchr::memmem;
use tokio::time::sleep;

use super::cursor::Cursor;
use super::schedule::Population;
use crate::load::client::Clients;
use crate::load::connection::{Connection, Management};
use crate::load::scanner::attribute;
use crate::load::scenario::room::join_presence;
use crate::load::server::ROOMS;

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
    pub room: String,
    pub nick: u32,
    is_in_group: bool,
    pub own_archive: Cursor,
    pub group_archive: Cursor,
}

impl Phone {
    pub fn new(
        account: u32,
        population: Population,
        members: Arc<[Clients]>,
        member: usize,
    ) -> Self {
        Self {
            account,
            members,
            member,
            unacknowledged: VecDeque::new(),
            room: population.room(account),
            nick: population.nick(account),
            is_in_group: population.has_groups(),
            own_archive: Cursor::new(None),
            group_archive: Cursor::new(Some(population.room(account))),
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

    /// The presence with which it joins its group.
    pub fn join(&self) -> String {
        join_presence(&self.room, self.nick)
    }

    /// Resumes the session or logs in, and continues on the new connection.
    pub async fn reconnect(&mut self, old: &Management) -> Result<Connection> {
        let (connection, is_resumed) = self.try_members(old).await?;
        self.continue_on(connection, is_resumed, old)
    }

    /// With a new session, joins the group and starts to catch up. Then it resends the stanzas that the server has not counted.
    pub fn continue_on(
        &mut self,
        mut connection: Connection,
        is_resumed: bool,
        old: &Management,
    ) -> Result<Connection> {
        let counts = connection.management.as_mut();
        let counts = counts.context("no stream management")?;
        if is_resumed {
            self.keep_last(old.sent - counts.acknowledged);
            counts.sent = counts.acknowledged;
        } else {
            self.keep_last(old.sent - old.acknowledged);
            self.unacknowledged
                .retain(|stanza| stanza.starts_with("<message"));

            self.own_archive.fall_behind();
            self.unacknowledged.push_front(self.own_archive.query());
            if self.is_in_group {
                self.group_archive.fall_behind();
                let join = self.join();
                self.unacknowledged.push_front(join);
            }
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

    /// If this IQ ends a page of an archive, returns the query for the next page, if there is one.
    pub fn next_page(&mut self, iq: &[u8]) -> Option<String> {
        let fin = &iq[memmem::find(iq, b"<fin ")?..];

        if attribute(iq, "from").is_some_and(|from| from.ends_with(ROOMS)) {
            self.group_archive.next_page(fin)
        } else {
            self.own_archive.next_page(fin)
        }
    }
}
