//! Writes to one connection of a component. The stanzas come from *lines*, which are the component's queues (`gateway.rs`). Some
//! of them are also stored in the outbox in the database, and are deleted there once they are confirmed.
//!
//! XEP-0114 has no acknowledgements, so a stanza counts as *confirmed* once the component has answered a later ping. At most one
//! ping is unanswered at a time, and its id is in `Connection::ping_id`. The reading side of the connection recognises the
//! answer, clears that id and notifies `Connection::answered`. Some components never answer pings. For those, a stanza counts as
//! confirmed as soon as it has been flushed to the socket.
//!
//! Stanzas that were unconfirmed when a connection broke are *suspects*, because one of them may crash the component. They are
//! resent one at a time, and one that has broken `BREAKS_MAX` connections is returned to its sender.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use aws_lc_rs::rand::SystemRandom;
use eider_base::lifecycle::STOP_SILENCE_TIMEOUT;
use eider_base::random;
use eider_config::Config;
use eider_s2s::channel::{StreamEnd, WRITE_HIGH_BYTES, Writer};
use eider_s2s::outbox::RETRY;
use eider_s2s::queue::{BREAKS_MAX, QueuedStanza, SUSPECTS};
use eider_xmpp::error::{StreamCondition, StreamError};
use eider_xmpp::payload::ping;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::{Instant, sleep_until, timeout};

use crate::Shared;
use crate::gateway::{Connection, Gateway, Line, Written};
use crate::privileges::{announcements, presence_for};

/// How long stanzas wait for the first sign that a new connection is ready.
const READY_TIMEOUT: Duration = Duration::from_secs(1);

/// The sending side of one component connection, with the stanzas that are not confirmed yet.
pub struct Writing<'a> {
    shared: &'a Shared,
    name: &'a str,
    gateway: &'a Gateway,
    connection: &'a Connection,
    /// Written and not confirmed, in order.
    unconfirmed: VecDeque<Written>,
    /// How many queued stanzas this stream has written, confirmed or not.
    written: u64,
    /// While a ping is unanswered: how many stanzas were written before it.
    written_before_ping: Option<u64>,
    /// Whether this connection answers pings. `None` until the first ping is answered or times out.
    answers_pings: Option<bool>,
    last_pinged: Instant,
    /// The configuration from which the component's privileges were last announced.
    announced: Option<Arc<Config>>,
}

impl<'a> Writing<'a> {
    pub fn new(
        shared: &'a Shared,
        name: &'a str,
        gateway: &'a Arc<Gateway>,
        connection: &'a Connection,
    ) -> Writing<'a> {
        Writing {
            shared,
            name,
            gateway,
            connection,
            unconfirmed: VecDeque::new(),
            written: 0,
            written_before_ping: None,
            answers_pings: None,
            last_pinged: Instant::now(),
            announced: None,
        }
    }

    /// Writes queued stanzas until the stream ends.
    pub async fn run<T: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        writer: &mut Writer<T>,
    ) -> StreamEnd {
        if let Err(end) = self.introduce(writer).await {
            return end;
        }
        let mut changes = self.shared.parts.config.clone();
        loop {
            let config = changes.borrow_and_update().clone();
            self.announce(&config, writer);
            if let Err(end) = self.write(&config, writer).await {
                return end;
            }
            let wake_at = self.wake_at(&config);
            tokio::select! {
                () = self.connection.wake.notified() => {}
                Ok(()) = changes.changed() => {}
                () = self.connection.answered.notified() => self.on_pong(),
                () = sleep_until(wake_at) => {
                    if let Err(end) = self.check_answer_timeout(&config) {
                        return end;
                    }
                }
            }
        }
    }

    /// Sends the privileges, a ping, and the presence of existing clients. Later presence changes follow in the queue.
    async fn introduce<T: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        writer: &mut Writer<T>,
    ) -> Result<(), StreamEnd> {
        let config = self.shared.parts.config.borrow().clone();
        self.announce(&config, writer);
        // Ping at once, to learn whether the component answers pings. Only then does a missing answer show a failure.
        self.probe(&config, writer);
        writer.flush().await?;
        // Some libraries (xmpp.js) fail on a stanza that they read together with the handshake.
        let _ = timeout(READY_TIMEOUT, self.connection.first_stanza.notified()).await;
        let component = config.component(self.name);
        let Some(component) = component.filter(|one| one.privileges.presence) else {
            return Ok(());
        };
        for client in self.shared.parts.sessions.all() {
            if let Some(presence) = presence_for(&config, component, &client) {
                writer.send(presence.as_bytes());
            }
            if writer.waiting() >= WRITE_HIGH_BYTES {
                writer.flush().await?;
            }
        }
        Ok(())
    }

    /// Announces the component's privileges if they have changed.
    fn announce<T: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        config: &Arc<Config>,
        writer: &mut Writer<T>,
    ) {
        if self
            .announced
            .as_ref()
            .is_some_and(|last| Arc::ptr_eq(last, config))
        {
            return;
        }
        let messages_for = |config: &Arc<Config>| {
            let component = config.component(self.name);
            component
                .map(|component| announcements(config, component))
                .unwrap_or_default()
        };
        let current = messages_for(config);
        if self
            .announced
            .as_ref()
            .is_none_or(|before| messages_for(before) != current)
        {
            current
                .iter()
                .for_each(|message| writer.send(message.as_bytes()));
        }
        self.announced = Some(config.clone());
    }

    /// Writes the remaining stanzas, and waits for their confirmation as long as the component keeps answering.
    pub async fn finish<T: AsyncRead + AsyncWrite + Unpin>(&mut self, writer: &mut Writer<T>) {
        let config = self.shared.parts.config.borrow().clone();
        loop {
            let written = timeout(STOP_SILENCE_TIMEOUT, self.write(&config, writer)).await;
            if !matches!(written, Ok(Ok(()))) || self.unconfirmed.is_empty() {
                return;
            }

            let answered = self.connection.answered.notified();
            if timeout(STOP_SILENCE_TIMEOUT, answered).await.is_err() {
                return;
            }
            self.on_pong();
        }
    }

    /// Unregisters the connection. Returns the stanzas that have broken too many connections, which the caller must bounce.
    pub fn leave(mut self, end: &StreamEnd) -> Vec<QueuedStanza> {
        if self.written_before_ping.is_some() && self.connection.ping_id.lock().is_none() {
            // The answer arrived just before the stream ended, and `run` has not processed it yet.
            self.on_pong();
        }
        // RFC 6120 §4.4: an entity that closes its stream still handles what is on its way. A gateway that is exiting may not,
        // so this is relied on only if there is no better confirmation.
        if matches!(end, StreamEnd::Closed) && !self.is_known_to_answer() {
            self.confirm(self.written);
        }
        // A stanza with `breaks` above 0 is a suspect. Only the oldest are marked, because resending singly is slow.
        for written in self.unconfirmed.iter_mut().take(SUSPECTS) {
            written.queued.breaks += 1;
        }
        // Give up a stanza that has broken too many connections. A suspect is written alone, so only the first stanza can qualify.
        let is_cause = |written: &mut Written| written.queued.breaks >= BREAKS_MAX;
        let cause = self.unconfirmed.pop_front_if(is_cause);
        // `Gateway::confirm` only frees the stanza's place in its line. Its row in the outbox is deleted when it is bounced.
        if let Some(cause) = &cause {
            self.gateway.confirm(cause);
        }
        self.gateway
            .remove_connection(self.connection, self.unconfirmed.into_iter());
        cause.into_iter().map(|cause| cause.queued).collect()
    }

    /// Writes the queued stanzas, and a ping if one is needed.
    async fn write<T: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        config: &Config,
        writer: &mut Writer<T>,
    ) -> Result<(), StreamEnd> {
        loop {
            self.fill(config, writer).await;
            // Go round again if the buffer filled up, or after a suspect if the component never answers pings: the flush below
            // then confirms the suspect, and no answer will wake this task.
            let is_more = writer.waiting() >= WRITE_HIGH_BYTES
                || (self.answers_pings == Some(false) && self.awaits_suspect());
            self.request_confirmation(writer);
            let interval = seconds(config.federation.ping_seconds);
            if self.written_before_ping.is_none() && self.last_pinged.elapsed() >= interval {
                self.probe(config, writer);
            }
            if writer.waiting() > 0 {
                let time_limit = seconds(config.federation.ping_timeout_seconds);
                let written = timeout(time_limit, writer.flush()).await;
                written.unwrap_or_else(|_| {
                    Err(timeout_error(
                        "timed out waiting for the component to read its stream",
                    ))
                })?;
                if self.answers_pings == Some(false) {
                    self.confirm(self.written);
                }
            }
            if !is_more {
                return Ok(());
            }
        }
    }

    /// Moves queued stanzas into the writer's buffer until it is full. While a line starts with a suspect, writes nothing else.
    async fn fill<T: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        config: &Config,
        writer: &mut Writer<T>,
    ) {
        let Some(component) = config.component(self.name) else {
            return;
        };
        if self.awaits_suspect() {
            return;
        }
        let lines = self.gateway.lines_of(component, self.connection);
        if let Some(line) = lines.iter().find(|line| line.queue.next_is_suspect()) {
            self.request_confirmation(writer);
            // Send a suspect alone, and only after the last ping was answered, so that another failure has only one cause.
            if self.unconfirmed.is_empty()
                && (self.written_before_ping.is_none() || self.answers_pings == Some(false))
            {
                self.write_next(line, writer);
            }
            return;
        }
        for line in lines {
            self.shared.read_outbox(config, component, &line).await;
            while writer.waiting() < WRITE_HIGH_BYTES
                && !line.queue.next_is_suspect()
                && self.write_next(&line, writer)
            {}
        }
    }

    /// Writes the line's next stanza. Returns false if the line has nothing for this connection now.
    fn write_next<T: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        line: &Arc<Line>,
        writer: &mut Writer<T>,
    ) -> bool {
        let Some(queued) = line.take(self.connection.key()) else {
            return false;
        };
        writer.send(queued.stanza_at(Instant::now()).as_bytes());
        self.written += 1;
        let line = line.clone();
        self.unconfirmed.push_back(Written { line, queued });
        true
    }

    /// Whether a stanza that may have broken an earlier connection is written and not confirmed.
    fn awaits_suspect(&self) -> bool {
        let first = self.unconfirmed.front();
        first.is_some_and(|first| first.queued.breaks > 0)
    }

    /// Sends a ping to get the written stanzas confirmed, unless one is already unanswered or the component never answers pings.
    /// Only suspects and stanzas from the outbox are worth a ping. If there are none, all stanzas are confirmed at once.
    fn request_confirmation<T: AsyncRead + AsyncWrite + Unpin>(&mut self, writer: &mut Writer<T>) {
        let skips_ping = self.written_before_ping.is_some() || self.answers_pings == Some(false);
        let Some(first) = self.unconfirmed.front().filter(|_| !skips_ping) else {
            return;
        };
        let mut unconfirmed = self.unconfirmed.iter();
        if !self.awaits_suspect()
            && !unconfirmed.any(|written| written.queued.outbound.outbox_seq.is_some())
        {
            // None of these stanzas is in the outbox, so losing them is acceptable.
            return self.confirm(self.written);
        }
        // The ping travels between the same two domains as the oldest unconfirmed stanza.
        let line = first.line.clone();
        self.ping(writer, &line.from, &line.to);
    }

    /// Sends a ping to check that the component is still running. A socket that accepts bytes does not show that.
    fn probe<T: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        config: &Config,
        writer: &mut Writer<T>,
    ) {
        let from = config.hosts.first().map_or(self.name, |host| &host.name);
        self.ping(writer, from, self.name);
    }

    fn ping<T: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        writer: &mut Writer<T>,
        from: &str,
        to: &str,
    ) {
        let id = random::token::<12>(&SystemRandom::new());
        let ping = ping::request(&id, from, to);
        writer.send(ping.as_bytes());
        *self.connection.ping_id.lock() = Some(id);
        self.written_before_ping = Some(self.written);
        self.last_pinged = Instant::now();
    }

    /// Checks whether the unanswered ping, if any, has timed out. That ends the stream if the component is known to answer pings,
    /// on this connection or on another one, because this connection must then be hung.
    fn check_answer_timeout(&mut self, config: &Config) -> Result<(), StreamEnd> {
        let time_limit = seconds(config.federation.ping_timeout_seconds);
        let is_answered = self.connection.ping_id.lock().is_none();
        if is_answered || self.last_pinged.elapsed() < time_limit {
            return Ok(());
        }
        if self.is_known_to_answer() {
            return Err(timeout_error(
                "a ping was not answered within federation.ping_timeout_seconds",
            ));
        }
        // The component has answered no ping so far, so assume that it never does. Written stanzas then count as confirmed.
        self.answers_pings = Some(false);
        *self.connection.ping_id.lock() = None;
        self.confirm_up_to_ping();
        Ok(())
    }

    /// Whether the component has answered a ping, on this connection or on another one.
    fn is_known_to_answer(&self) -> bool {
        self.answers_pings == Some(true) || self.gateway.answers_pings()
    }

    fn on_pong(&mut self) {
        // After this connection's first answer, record for all connections that the component answers pings.
        if self.answers_pings.replace(true) != Some(true) {
            self.gateway.note_pong();
        }
        self.confirm_up_to_ping();
    }

    fn confirm_up_to_ping(&mut self) {
        if let Some(written_before_ping) = self.written_before_ping.take() {
            self.confirm(written_before_ping);
        }
    }

    /// Confirms the first `up_to` stanzas of this stream: frees their places in their lines, and has them deleted from the
    /// outbox.
    fn confirm(&mut self, up_to: u64) {
        // The difference is the number of stanzas that are already confirmed.
        while self.written - (self.unconfirmed.len() as u64) < up_to
            && let Some(confirmed) = self.unconfirmed.pop_front()
        {
            self.gateway.confirm(&confirmed);
            if let Some(number) = confirmed.queued.outbound.outbox_seq {
                self.shared.pending_deletes.add(number);
            }
        }
    }

    /// When the writer must wake up next: for a ping, for the timeout of a ping, or to read the outbox again.
    fn wake_at(&self, config: &Config) -> Instant {
        let now = Instant::now();
        let mut wake_at = self.last_pinged
            + seconds(match self.written_before_ping {
                Some(_) => config.federation.ping_timeout_seconds,
                None => config.federation.ping_seconds,
            });
        if self.has_stored(config) {
            wake_at = wake_at.min(now + RETRY);
        }
        // Prevent a busy loop.
        wake_at.max(now + Duration::from_millis(10))
    }

    /// Whether there is more in the outbox than in memory.
    fn has_stored(&self, config: &Config) -> bool {
        let component = config.component(self.name);
        let lines = component.map(|component| self.gateway.lines_of(component, self.connection));
        let mut lines = lines.into_iter().flatten();
        lines.any(|line| line.queue.has_stored())
    }
}

fn seconds(seconds: u32) -> Duration {
    Duration::from_secs(seconds.into())
}

fn timeout_error(text: &'static str) -> StreamEnd {
    StreamError::with_text(StreamCondition::ConnectionTimeout, text).into()
}
