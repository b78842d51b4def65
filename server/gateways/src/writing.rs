//! Writes to a component's stream. XEP-0114 has no acknowledgements, so a stanza counts as confirmed once the component has
//! answered a later ping.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use aws_lc_rs::rand::SystemRandom;
use eider_base::random;
use eider_config::Config;
use eider_s2s::channel::{StreamEnd, WRITE_HIGH_BYTES, Writer};
use eider_s2s::outbox::RETRY;
use eider_s2s::queue::{BREAKS_MAX, SUSPECTS, Waiting};
use eider_xmpp::error::{StreamCondition, StreamError};
use eider_xmpp::payload::ping;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::{Instant, sleep_until, timeout};

use crate::Shared;
use crate::gateway::{Gateway, Line, Place, Written};
use crate::privileges::{announcements, presence_for};

/// How long stanzas wait for the first sign that a new connection is ready.
const READY_TIMEOUT: Duration = Duration::from_secs(1);

/// The sending side of one component connection, with the stanzas that are not confirmed yet.
pub struct Writing<'a> {
    shared: &'a Shared,
    name: &'a str,
    gateway: &'a Gateway,
    place: &'a Place,
    /// Written and not confirmed, in order.
    unconfirmed: VecDeque<Written>,
    written: u64,
    /// While a ping is unanswered: how many stanzas were written before it.
    asked: Option<u64>,
    /// Whether it answers requests. Unset: it has not been asked yet.
    answers: Option<bool>,
    last_pinged: Instant,
    /// The configuration from which the component's privileges were last announced.
    announced: Option<Arc<Config>>,
}

impl<'a> Writing<'a> {
    pub fn new(
        shared: &'a Shared,
        name: &'a str,
        gateway: &'a Arc<Gateway>,
        place: &'a Place,
    ) -> Writing<'a> {
        Writing {
            shared,
            name,
            gateway,
            place,
            unconfirmed: VecDeque::new(),
            written: 0,
            asked: None,
            answers: None,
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
                () = self.place.news.notified() => {}
                Ok(()) = changes.changed() => {}
                () = self.place.answered.notified() => {
                    if self.answers.replace(true) != Some(true) {
                        self.gateway.note_pong();
                    }
                    self.confirm_asked();
                }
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
        // A missing answer shows a failure only if the component is known to answer pings.
        self.probe(&config, writer);
        writer.flush().await?;
        // Some libraries (xmpp.js) fail on a stanza that they read together with the handshake.
        let _ = timeout(READY_TIMEOUT, self.place.spoke.notified()).await;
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
            .is_some_and(|of| Arc::ptr_eq(of, config))
        {
            return;
        }
        let of = |config: &Arc<Config>| {
            let component = config.component(self.name);
            component
                .map(|one| announcements(config, one))
                .unwrap_or_default()
        };
        let now = of(config);
        if self
            .announced
            .as_ref()
            .is_none_or(|before| of(before) != now)
        {
            now.iter()
                .for_each(|message| writer.send(message.as_bytes()));
        }
        self.announced = Some(config.clone());
    }

    /// Writes the remaining stanzas, and waits for their confirmation.
    pub async fn finish<T: AsyncRead + AsyncWrite + Unpin>(&mut self, writer: &mut Writer<T>) {
        let config = self.shared.parts.config.borrow().clone();
        while self.write(&config, writer).await.is_ok() && !self.unconfirmed.is_empty() {
            self.place.answered.notified().await;
            self.confirm_asked();
        }
    }

    /// Gives up the connection's place. Returns the stanzas that have broken too many connections, for their senders.
    pub fn leave(mut self, end: &StreamEnd) -> Vec<Waiting> {
        if matches!(end, StreamEnd::Closed) {
            // RFC 6120 §4.4: an entity that closes its stream still handles what is on its way.
            self.confirm(self.written);
        } else if self.place.asked.lock().is_none() {
            // The answer came together with the end.
            self.confirm_asked();
        }
        for written in self.unconfirmed.iter_mut().take(SUSPECTS) {
            written.waiting.breaks += 1;
        }
        // A suspect is written alone, so there is one at most.
        let is_cause = |written: &mut Written| written.waiting.breaks >= BREAKS_MAX;
        let cause = self.unconfirmed.pop_front_if(is_cause);
        if let Some(cause) = &cause {
            self.gateway.confirm(cause);
        }
        self.gateway.leave(self.place, self.unconfirmed.into_iter());
        cause.into_iter().map(|cause| cause.waiting).collect()
    }

    /// Writes all that waits.
    async fn write<T: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        config: &Config,
        writer: &mut Writer<T>,
    ) -> Result<(), StreamEnd> {
        loop {
            self.fill(config, writer).await;
            // A component that answers no pings is not waited for after a suspect.
            let is_more = writer.waiting() >= WRITE_HIGH_BYTES
                || (self.answers == Some(false) && self.awaits_suspect());
            self.ask(writer);
            let interval = seconds(config.federation.ping_seconds);
            if self.asked.is_none() && self.last_pinged.elapsed() >= interval {
                self.probe(config, writer);
            }
            if writer.waiting() > 0 {
                let time_limit = seconds(config.federation.answer_seconds);
                let written = timeout(time_limit, writer.flush()).await;
                written.unwrap_or_else(|_| {
                    Err(too_slow(
                        "timed out waiting for the component to read its stream",
                    ))
                })?;
                if self.answers == Some(false) {
                    self.confirm(self.written);
                }
            }
            if !is_more {
                return Ok(());
            }
        }
    }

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
        let lines = self.gateway.lines_of(component, self.place);
        if let Some(line) = lines.iter().find(|line| line.queue.next_is_suspect()) {
            self.ask(writer);
            // Alone, so that another break has one cause; and only to a component that has shown that it runs.
            if self.unconfirmed.is_empty() && (self.asked.is_none() || self.answers == Some(false))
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

    /// False if the line has nothing for this connection now.
    fn write_next<T: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        line: &Arc<Line>,
        writer: &mut Writer<T>,
    ) -> bool {
        let Some(waiting) = line.take(self.place.key()) else {
            return false;
        };
        writer.send(waiting.outbound.stanza.as_bytes());
        self.written += 1;
        let line = line.clone();
        self.unconfirmed.push_back(Written { line, waiting });
        true
    }

    /// Whether a stanza that may have broken an earlier connection is written and not confirmed.
    fn awaits_suspect(&self) -> bool {
        let first = self.unconfirmed.front();
        first.is_some_and(|first| first.waiting.breaks > 0)
    }

    /// Sends a ping if stanzas need confirmation. XEP-0114 has no acknowledgements, but the answer shows that the component has
    /// read everything before it.
    fn ask<T: AsyncRead + AsyncWrite + Unpin>(&mut self, writer: &mut Writer<T>) {
        let is_asked = self.asked.is_some() || self.answers == Some(false);
        let Some(first) = self.unconfirmed.front().filter(|_| !is_asked) else {
            return;
        };
        let mut unconfirmed = self.unconfirmed.iter();
        if !self.awaits_suspect() && !unconfirmed.any(|one| one.waiting.outbound.kept.is_some()) {
            // None of these stanzas is in the outbox, so losing them is acceptable.
            return self.confirm(self.written);
        }
        let line = first.line.clone();
        self.ping(writer, &line.from, &line.to);
    }

    /// Checks that the component still runs. A socket that accepts bytes does not show that.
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
        *self.place.asked.lock() = Some(id);
        self.asked = Some(self.written);
        self.last_pinged = Instant::now();
    }

    /// Handles a ping that has timed out.
    fn check_answer_timeout(&mut self, config: &Config) -> Result<(), StreamEnd> {
        let time_limit = seconds(config.federation.answer_seconds);
        let is_answered = self.place.asked.lock().is_none();
        if is_answered || self.last_pinged.elapsed() < time_limit {
            return Ok(());
        }
        if self.answers == Some(true) || self.gateway.answers_pings() {
            return Err(too_slow(
                "a ping was not answered within federation.ping_timeout_seconds",
            ));
        }
        // The component may never answer pings. Written stanzas then count as confirmed.
        self.answers = Some(false);
        *self.place.asked.lock() = None;
        self.confirm_asked();
        Ok(())
    }

    fn confirm_asked(&mut self) {
        if let Some(asked) = self.asked.take() {
            self.confirm(asked);
        }
    }

    /// Confirms the first `up_to` stanzas of this stream.
    fn confirm(&mut self, up_to: u64) {
        while self.written - (self.unconfirmed.len() as u64) < up_to
            && let Some(confirmed) = self.unconfirmed.pop_front()
        {
            self.gateway.confirm(&confirmed);
            if let Some(number) = confirmed.waiting.outbound.kept {
                self.shared.cleared.add(number);
            }
        }
    }

    fn wake_at(&self, config: &Config) -> Instant {
        let now = Instant::now();
        let mut wake_at = self.last_pinged
            + seconds(match self.asked {
                Some(_) => config.federation.answer_seconds,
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
        let lines = component.map(|component| self.gateway.lines_of(component, self.place));
        let mut lines = lines.into_iter().flatten();
        lines.any(|line| line.queue.has_stored())
    }
}

fn seconds(seconds: u32) -> Duration {
    Duration::from_secs(seconds.into())
}

fn too_slow(text: &'static str) -> StreamEnd {
    StreamError::with_text(StreamCondition::ConnectionTimeout, text).into()
}
