//! RFC 6120 §4: runs an encrypted stream with a remote server, whichever side opened it, from its first stanza until it closes.
//!
//! Stanzas flow from the side that opened the stream, and in both directions only if both sides agree (XEP-0288). The stream
//! reads while it writes, because two servers that both have much to send would otherwise deadlock.
//! A *proof* records that a remote domain (`theirs`) is authenticated for a local one (`ours`).

use std::future::pending;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use eider_base::fault;
use eider_base::fault::Point;
use eider_base::lifecycle::{STOP_CLOSE_TIMEOUT, STOP_SILENCE_TIMEOUT, close_promptly};
use eider_base::metrics::Counted;
use eider_config::{Config, Direction, ListenerKind};
use eider_core::sessions::federation::{InboundStreamEvent, Outbound};
use eider_net::stream::limits_after_login;
use eider_xmpp::element::Element;
use eider_xmpp::error::{StanzaCondition, StanzaError, StreamCondition, StreamError};
use eider_xmpp::jid::Jid;
use eider_xmpp::ns;
use eider_xmpp::stanza::{Received, Stanza, error_reply, malformed_reply};
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::channel::{Channel, Relayed, StreamEnd, WRITE_HIGH_BYTES};
use crate::dialback::Checked;
use crate::failure::Failure;
use crate::flow_control::InboundFlowControl;
use crate::handle::StreamHandle;
use crate::incoming::Login;
use crate::outgoing::Secure;
use crate::oversized::{Oversized, Refusal};
use crate::sending::Sending;
use crate::verification::{AuthMethod, Peer, Proof};
use crate::{Shared, rules};

/// The limit on concurrent dialback checks per stream. Additional keys wait.
const CHECKS_MAX: usize = 16;
/// How long a closing stream waits for the last acknowledgements, and then again for the peer's closing tag.
pub(crate) const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
/// How long sending on a stream that the peer opened waits for its `<enable/>`, so that the stanzas can be acknowledged.
const HEAD_START: Duration = Duration::from_millis(500);

/// Why the stream's loop ended.
enum Exit {
    /// The peer closed the stream or caused an error, or the connection failed.
    Ended(StreamEnd),
    /// This server closes the stream, with an error condition unless it is a normal close.
    Closing(Option<StreamCondition>),
}

/// A stream with a remote server after the TLS handshake, with its authentication, sending and receiving state.
pub struct Stream {
    pub(crate) shared: Arc<Shared>,
    pub(crate) channel: Channel<Secure>,
    pub(crate) peer: Peer,
    /// The id of the current stream, from which dialback keys are derived.
    pub(crate) id: String,
    /// The authentication state of a stream that the remote server opened. `None` means that this server opened it.
    pub(crate) login: Option<Login>,
    pub(crate) is_bidirectional: bool,
    pub(crate) checks: FuturesUnordered<BoxFuture<'static, Checked>>,
    pub(crate) sending: Sending,
    pub(crate) handle: Arc<StreamHandle>,
    /// How the remote server authenticated each domain that we send to.
    pub(crate) outgoing_proofs: Vec<Proof>,
    config: Arc<Config>,
    intake: InboundFlowControl,
    /// How many stanzas had been received when acknowledgements were enabled (XEP-0198).
    acks_from: Option<u64>,
    /// The handled count at which another `<a/>` is due, because `<r/>` arrived before all stanzas were handled.
    acknowledge_at: Option<u64>,
    /// The end of `HEAD_START`, before which no stanza is sent. Cleared early when the peer sends `<enable/>` or a stanza.
    sends_from: Option<Instant>,
    /// When to close the stream, so that the remote server reconnects to the cluster member that now serves its domain.
    close_at: Option<Instant>,
    last_used: Instant,
    /// When the write buffer was last flushed or stopped being empty, or the peer showed progress during a write.
    last_written: Instant,
    /// While closing: the deadline for the last acknowledgements, and the error condition to send.
    closing: Option<(Instant, Option<StreamCondition>)>,
    /// During a shutdown: when the peer counts as silent, unless it sends something first.
    silent_at: Option<Instant>,
    metrics_guard: Option<Counted>,
}

fn seconds(seconds: u32) -> Duration {
    Duration::from_secs(seconds.into())
}

impl Stream {
    pub(crate) fn new(shared: &Arc<Shared>, channel: Channel<Secure>, peer: Peer) -> Stream {
        let handle = Arc::<StreamHandle>::default();
        let now = Instant::now();
        Stream {
            shared: shared.clone(),
            channel,
            peer,
            id: String::new(),
            login: None,
            is_bidirectional: false,
            checks: FuturesUnordered::new(),
            sending: Sending::new(shared.clone(), handle.clone()),
            handle,
            outgoing_proofs: Vec::new(),
            config: shared.config.borrow().clone(),
            intake: InboundFlowControl::new(shared.arrivals.clone()),
            acks_from: None,
            acknowledge_at: None,
            sends_from: None,
            close_at: None,
            last_used: now,
            last_written: now,
            closing: None,
            silent_at: None,
            metrics_guard: None,
        }
    }

    /// Whether any remote domain is authenticated to send on this stream.
    pub(crate) fn is_authenticated(&self) -> bool {
        !self.handle.incoming_proofs.lock().is_empty()
    }

    /// Accepts stanzas for an authenticated domain pair if the rules allow it. The first pair lifts the limits from before login.
    /// If the remote server opened the stream (`login` is set) and asked for XEP-0288, the stream also sends for the pair.
    pub(crate) fn accept_proof(&mut self, proof: Proof) {
        let Some(terms) = self.peer.allowed(&self.shared, &proof, Direction::Incoming) else {
            return;
        };
        let (theirs, ours) = (proof.theirs.as_str(), proof.ours.as_str());
        let is_same = |known: &Proof| known.theirs == theirs && known.ours == ours;
        if self.handle.incoming_proofs.lock().iter().any(is_same) {
            return;
        }
        if !self.is_authenticated() {
            self.intake
                .set_class(self.shared.policy.named_class(&terms.class));
            self.channel
                .reader
                .set_limits(limits_after_login(&self.config));
            self.channel.reader.skips_oversized = true;
            self.shared.register_stream(&self.handle);
        }
        self.handle.incoming_proofs.lock().push(proof.clone());
        self.shared
            .arrivals
            .stream(theirs, ours, InboundStreamEvent::Began);
        if self.login.is_none() {
            return;
        }
        tracing::info!(
            domain = theirs,
            host = ours,
            how = proof.how.as_str(),
            "authenticated a remote server"
        );
        self.count("incoming", proof.how);
        self.shared.retry(theirs, ours);
        if self.has_moved_away(theirs) {
            // The remote server would count an immediate close as a failed attempt.
            self.close_at = Some(Instant::now() + CLOSE_TIMEOUT);
        }
        let outgoing = self.peer.allowed(&self.shared, &proof, Direction::Outgoing);
        if self.is_bidirectional && outgoing.is_some() {
            if self.acks_from.is_none() && self.outgoing_proofs.is_empty() {
                self.sends_from = Some(Instant::now() + HEAD_START);
            }
            self.sending.add_pair(ours, theirs, "their stream");
            self.outgoing_proofs.push(proof);
        }
    }

    /// Counts the stream in the metrics, under its first authentication method.
    pub(crate) fn count(&mut self, direction: &'static str, how: AuthMethod) {
        let metrics = &self.shared.metrics;
        let counted = || Counted::new(&metrics.server_streams(direction, how.as_str()));
        self.metrics_guard.get_or_insert_with(counted);
    }

    /// Runs the stream until it ends.
    pub async fn serve(mut self: Box<Self>) {
        let exit = self.run().await.unwrap_or_else(Exit::Ended);
        Box::pin(self.end(exit)).await;
    }

    async fn run(&mut self) -> Result<Exit, StreamEnd> {
        let (shared, handle) = (self.shared.clone(), self.handle.clone());
        let mut stopped = pin!(shared.stop.cancelled());
        let mut timer = pin!(sleep_until(Instant::now()));
        let mut changes = shared.config.clone();
        loop {
            let now = Instant::now();
            if let Some(exit) = self.step(now)? {
                return Ok(exit);
            }
            let wake_at = self.wake_at();
            // An early wake-up is cheaper than resetting the timer for each stanza.
            if timer.is_elapsed() || wake_at < timer.deadline() {
                timer.as_mut().reset(wake_at);
            }
            let may_read = self.may_read(now);
            let Channel { reader, writer } = &mut self.channel;
            let writes = writer.waiting() > 0;
            tokio::select! {
                biased;
                written = writer.flush(), if writes => {
                    written?;
                    self.last_written = now;
                    if !self.sending.is_all_confirmed() {
                        fault::reached(Point::OutboxWritten);
                    }
                }
                () = self.intake.lanes.next() => self.on_handled(),
                received = reader.received(), if may_read => self.on_read(received?).await?,
                () = handle.wake.notified() => {}
                () = self.sending.answered() => self.on_progress(Instant::now()),
                checked = next_checked(&mut self.checks) => self.on_checked(checked)?,
                () = &mut timer => {}
                _ = changes.changed() => {}
                () = &mut stopped, if self.closing.is_none() => {}
            }
        }
    }

    fn may_read(&mut self, now: Instant) -> bool {
        // Stop reading from a peer that does not read our answers.
        let unwritten_max = self.config.limits.stanza_bytes as usize + 4 * WRITE_HIGH_BYTES;
        self.intake.has_room(now)
            && self.checks.len() < CHECKS_MAX
            && self.channel.writer.waiting() < unwritten_max
    }

    /// Sends queued stanzas and checks the deadlines. Returns `None` to continue, `Some` to close, and an error on a timeout.
    fn step(&mut self, now: Instant) -> Result<Option<Exit>, StreamEnd> {
        if !Arc::ptr_eq(&self.config, &self.shared.config.borrow()) && !self.reconfigure() {
            return Ok(Some(Exit::Closing(Some(StreamCondition::PolicyViolation))));
        }
        let settings = &self.config.federation;
        let time_limit = seconds(settings.ping_timeout_seconds);
        let writer = &mut self.channel.writer;
        let was_flushed = writer.waiting() == 0;
        let deadline = self.login.as_ref().map(|login| login.deadline);
        let is_login_late = deadline.is_some_and(|at| at <= now);
        if (!was_flushed && self.last_written + time_limit <= now)
            || (is_login_late && self.handle.incoming_proofs.lock().is_empty())
        {
            return Err(StreamCondition::ConnectionTimeout.into());
        }
        self.sending.check_answer_timeout(time_limit, now)?;
        self.sends_from.take_if(|from| *from <= now);
        if self.sends_from.is_none() && self.sending.fill(writer, now) {
            self.last_used = now;
        }
        let is_silent = self.last_written + seconds(settings.ping_seconds) <= now;
        if (self.handle.take_probe_request() || is_silent) && writer.waiting() == 0 {
            self.sending.check_liveness(writer, now);
            self.sending.shrink();
        }
        if was_flushed && writer.waiting() > 0 {
            self.last_written = now;
        }
        if self.closing.is_none() {
            let is_idle = self.last_used + seconds(settings.idle_seconds) <= now;
            if self.shared.stop.is_cancelled() {
                self.closing = Some((now + CLOSE_TIMEOUT, Some(StreamCondition::SystemShutdown)));
                self.silent_at = Some(now + STOP_SILENCE_TIMEOUT);
            } else if is_idle
                || self.handle.must_close()
                || self.close_at.is_some_and(|at| at <= now)
            {
                self.closing = Some((now + CLOSE_TIMEOUT, None));
            }
        }
        let is_done = self.sending.is_all_confirmed() || self.silent_at.is_some_and(|at| at <= now);
        let is_over = |(until, _): &(Instant, _)| is_done || *until <= now;
        Ok(self
            .closing
            .filter(is_over)
            .map(|(_, why)| Exit::Closing(why)))
    }

    fn wake_at(&self) -> Instant {
        let settings = &self.config.federation;
        let time_limit = seconds(settings.ping_timeout_seconds);
        let write_due = match self.channel.writer.waiting() {
            0 => self.last_written + seconds(settings.ping_seconds),
            _ => self.last_written + time_limit,
        };
        let idle_at = self.last_used + seconds(settings.idle_seconds);
        let login = self.login.as_ref().filter(|_| !self.is_authenticated());
        let others = [
            Some(self.closing.map_or(idle_at, |(until, _)| until)),
            login.map(|login| login.deadline),
            self.sends_from,
            self.silent_at,
            self.close_at.filter(|_| self.closing.is_none()),
            self.sending.wake_at(time_limit),
            self.intake.paused_until(),
        ];
        others.into_iter().flatten().fold(write_due, Instant::min)
    }

    /// Applies a reloaded configuration. Returns false if it forbids this stream.
    fn reconfigure(&mut self) -> bool {
        self.config = self.shared.config.borrow().clone();
        if let Some(login) = &self.login
            && let Some(error) = self
                .shared
                .policy
                .denial(ListenerKind::S2s, login.address.ip())
        {
            tracing::info!(peer = %login.address, %error, "closing the stream of a remote server");
            return false;
        }

        let allowed = |proof, direction| self.peer.allowed(&self.shared, proof, direction);
        let proven = self.handle.incoming_proofs.lock().clone();
        let incoming = proven.iter().map(|p| allowed(p, Direction::Incoming));
        let Some(terms) = incoming.collect::<Option<Vec<_>>>() else {
            return false;
        };
        if let Some(terms) = terms.first() {
            self.intake
                .set_class(self.shared.policy.named_class(&terms.class));
        }
        let mut outgoing = self.outgoing_proofs.iter();
        outgoing.all(|p| allowed(p, Direction::Outgoing).is_some())
    }

    /// Handles a received element, and the others that are already buffered.
    async fn on_read(&mut self, first: Relayed) -> Result<(), StreamEnd> {
        let now = Instant::now();
        if self.silent_at.is_some() {
            self.silent_at = Some(now + STOP_SILENCE_TIMEOUT);
        }

        let mut next = Some(first);
        while let Some(received) = next.take() {
            match received {
                Relayed::Whole(Received::Stanza(stanza)) => self.on_stanza(stanza, now)?,
                Relayed::Oversized(stanza) => self.on_oversized(&stanza, now)?,
                Relayed::Whole(Received::Other(element)) if element.is("auth", ns::SASL) => {
                    Box::pin(self.on_auth(&element)).await?;
                }
                Relayed::Whole(Received::Other(element)) => self.on_element(&element, now)?,
            }
            let bytes = std::mem::take(&mut self.channel.reader.bytes);
            self.intake.charge(bytes, now, &self.shared.metrics)?;
            if self.may_read(now) {
                next = self.channel.reader.buffered()?;
            }
        }
        Ok(())
    }

    /// RFC 6120 §8.1: accepts a stanza if it has both addresses, and its sender's domain is authenticated for the recipient's.
    fn on_stanza(&mut self, stanza: Stanza, now: Instant) -> Result<(), StreamEnd> {
        if self.login.is_none() && !self.is_bidirectional {
            // Some servers send errors back on a one-way stream. Ignore them, because their sender is not authenticated.
            self.intake.lanes.count_as_handled();
            return Ok(());
        }
        let (Some(from), Some(to)) = (stanza.from(), stanza.to()) else {
            return self.on_malformed(&stanza);
        };
        self.check_domains(from, to)?;
        self.last_used = now;
        self.sends_from = None;
        let lists = &self.shared.ban_lists;
        // An answer to one of this server's own requests, such as a ping, goes straight to the task that waits for it.
        if self.shared.answers.take(&stanza) {
            self.intake.lanes.count_as_handled();
        } else if rules::allows_stanza(
            &self.config,
            lists,
            to.bare_str(),
            from,
            Direction::Incoming,
        ) {
            self.intake.lanes.push(stanza);
        } else {
            tracing::debug!(%from, %to, "a rule keeps this out");
            let error = StanzaError::new(StanzaCondition::NotAllowed);
            if let Some(reply) = error_reply(&stanza, &error) {
                let _ = self.shared.outbound.send(Outbound::best_effort(reply));
            }
            self.intake.lanes.count_as_handled();
        }
        Ok(())
    }

    /// Fails unless the sender's domain has been authenticated for the recipient's.
    fn check_domains(&self, from: &Jid, to: &Jid) -> Result<(), StreamCondition> {
        let proven = self.handle.incoming_proofs.lock();
        let mut proofs = proven.iter().filter(|proof| proof.theirs == from.domain());
        if proofs.clone().next().is_none() {
            return Err(StreamCondition::InvalidFrom);
        }
        if proofs.any(|proof| proof.ours == to.domain()) {
            Ok(())
        } else {
            Err(StreamCondition::HostUnknown)
        }
    }

    /// Any user of the remote server can cause a malformed address, so only the stanza is refused. A missing address is the
    /// server's own fault, and closes the stream.
    fn on_malformed(&mut self, stanza: &Stanza) -> Result<(), StreamEnd> {
        if !(self.is_authenticated() && (stanza.bad_from() || stanza.bad_to())) {
            return Err(StreamCondition::ImproperAddressing.into());
        }
        tracing::debug!(stanza = %stanza.start_tag(), "refused a stanza with a malformed address");
        if let Some((from, to)) = stanza.nearest_addresses()
            && self.check_domains(&from, &to).is_ok()
            && let Some(reply) = malformed_reply(stanza)
        {
            let _ = self.shared.outbound.send(Outbound::best_effort(reply));
        }
        self.intake.lanes.count_as_handled();
        Ok(())
    }

    fn on_oversized(&mut self, stanza: &Oversized, now: Instant) -> Result<(), StreamEnd> {
        match stanza.refuse(&self.shared.metrics) {
            Refusal::Deliver(error) => return self.on_stanza(error, now),
            Refusal::Reply(reply) => {
                let addresses = reply.to().zip(reply.from());
                if addresses.is_some_and(|(theirs, ours)| self.check_domains(theirs, ours).is_ok())
                {
                    let _ = self.shared.outbound.send(Outbound::best_effort(reply));
                }
            }
            Refusal::Silent => {}
        }
        self.intake.lanes.count_as_handled();
        Ok(())
    }

    fn on_element(&mut self, element: &Element, now: Instant) -> Result<(), StreamEnd> {
        let is_incoming = self.login.is_some();
        match (element.ns(), element.name()) {
            (ns::DIALBACK, _) if is_incoming || self.is_bidirectional => {
                self.on_dialback(element)?
            }
            (ns::BIDI, "bidi") if is_incoming => self.is_bidirectional = true,
            (ns::SM, "enable")
                if is_incoming && self.is_authenticated() && self.acks_from.is_none() =>
            {
                self.send(&Element::new("enabled", ns::SM));
                self.enable_acks();
            }
            (ns::SM, "enable" | "resume") => {
                let why = Element::new("unexpected-request", ns::STANZA_ERRORS);
                self.send(&Element::new("failed", ns::SM).with_child(why));
            }
            (ns::SM, "enabled") if self.sending.is_enabling() => self.enable_acks(),
            (ns::SM, "failed") if self.sending.is_enabling() => {
                self.sending.set_acknowledges(false)
            }
            (ns::SM, "r") if self.acks_from.is_some() => {
                let lanes = &self.intake.lanes;
                self.acknowledge_at = Some(lanes.received()).filter(|last| *last > lanes.handled());
                self.acknowledge();
            }
            (ns::SM, "a") => self.on_acknowledged(element, now)?,
            _ if is_incoming => return Err(StreamCondition::UnsupportedStanzaType.into()),
            // Some servers repeat their features.
            _ => {}
        }
        Ok(())
    }

    /// The peer is reading, even if the socket has no room yet, so the write timeout starts again.
    fn on_progress(&mut self, now: Instant) {
        if self.channel.writer.waiting() > 0 {
            self.last_written = now;
        }
    }

    fn on_acknowledged(&mut self, element: &Element, now: Instant) -> Result<(), StreamEnd> {
        let before = self.sending.confirmed();
        self.sending.on_acknowledged(element, now)?;

        if self.sending.confirmed() > before {
            self.on_progress(now);
        }
        Ok(())
    }

    /// XEP-0198 §4: starts counting stanzas for acknowledgements, in both directions.
    fn enable_acks(&mut self) {
        self.acks_from = Some(self.intake.lanes.received());
        self.sending.set_acknowledges(true);
        self.sends_from = None;
    }

    fn on_handled(&mut self) {
        let lanes = &mut self.intake.lanes;
        while lanes.next().now_or_never().is_some() {}
        let handled = lanes.handled();
        if self.acknowledge_at.take_if(|at| *at <= handled).is_some() {
            self.acknowledge();
        }
    }

    fn acknowledge(&mut self) {
        // Even `h='0'` would confirm the stanzas that preceded `<enable/>`. `h` is a 32-bit counter that wraps around.
        let handled = self.intake.lanes.handled();
        if let Some(handled) = self.acks_from.and_then(|from| handled.checked_sub(from)) {
            let handled = handled as u32;
            self.send(&Element::new("a", ns::SM).with_attr("h", handled.to_string()));
        }
    }

    pub(crate) fn send(&mut self, element: &Element) {
        self.channel.writer.send(element.to_xml().as_bytes());
    }

    /// Closes the stream. Tells `arrivals` whether the remote server may resend stanzas (`Broke`), and if presence may have been
    /// lost. The end counts as a failed delivery attempt only if this server opened the stream, and did not choose to close it.
    async fn end(&mut self, exit: Exit) {
        let was_confirmed = self.sending.is_all_confirmed();
        let mut domains: Vec<String> = self.sending.pairs().iter().map(|p| p.to.clone()).collect();
        let failure = match &exit {
            Exit::Ended(end) => {
                log_end(end, &domains);
                self.login.is_none().then(|| Failure::from(end))
            }
            Exit::Closing(_) => None,
        };
        self.sending.leave(failure);
        // Finish the received stanzas, so that they can be acknowledged. `handle_all` has a timeout, so some may remain.
        self.intake.handle_all().await;
        self.acknowledge();
        let acknowledged = self.intake.lanes.handled();
        // Closing an idle stream loses nothing. Some servers close the same way at shutdown, so assume that a plain close was
        // for idleness only after 90% of our own idle timeout. ejabberd closes an idle stream with `connection-timeout`.
        let is_idle =
            self.last_used.elapsed() >= seconds(self.config.federation.idle_seconds) / 10 * 9;
        let may_have_missed = !was_confirmed
            || match &exit {
                Exit::Closing(_) => false,
                Exit::Ended(StreamEnd::Closed) => !is_idle,
                Exit::Ended(end) => !end.is_peer_error(StreamCondition::ConnectionTimeout),
            };
        let (pending_deletes, storage) = (&self.shared.pending_deletes, &*self.shared.storage);
        let is_clean = match exit {
            // If a sent stanza is unconfirmed or cannot be deleted from the outbox, an error tells the peer to expect resends.
            Exit::Closing(None)
                if !(was_confirmed
                    && (domains.is_empty() || pending_deletes.write(storage).await)) =>
            {
                self.close(Some(StreamCondition::ConnectionTimeout)).await
            }
            Exit::Closing(why) => self.close(why).await && why.is_none(),
            Exit::Ended(end) => {
                self.channel
                    .writer
                    .close_after(&end, &self.shared.metrics)
                    .await;
                matches!(end, StreamEnd::Closed)
            }
        };
        let event = if is_clean && was_confirmed && acknowledged == self.intake.lanes.received() {
            InboundStreamEvent::Closed
        } else {
            InboundStreamEvent::Broke
        };
        // Bounce the stanzas that are still waiting. With XEP-0198 they stay unacknowledged instead, so the peer can resend them.
        if self.acks_from.is_none() {
            self.intake.abandon_waiting();
        }
        // Report the end only after this, because the next stream may repeat stanzas that are not stored yet.
        let handled = self.intake.lanes.end();
        self.shared.stop.run_until_cancelled(handled).await;
        for proof in std::mem::take(&mut *self.handle.incoming_proofs.lock()) {
            self.shared
                .arrivals
                .stream(&proof.theirs, &proof.ours, event);
            domains.push(proof.theirs);
        }
        if may_have_missed {
            domains
                .iter()
                .for_each(|domain| self.shared.arrivals.on_outage(domain));
        }
    }

    /// RFC 6120 §4.4: sends the closing tag, and still accepts stanzas in flight. Returns whether the peer closed its stream too.
    async fn close(&mut self, why: Option<StreamCondition>) -> bool {
        self.channel.writer.end(why.map(StreamError::new).as_ref());
        // A peer that may not send on this stream has no stanzas in flight for which a shutdown must wait.
        if self.shared.stop.is_cancelled() && !self.is_authenticated() && self.login.is_some() {
            self.channel.writer.shut_down().await;
            return false;
        }

        // A peer that was already silent when asked for acknowledgements is not given the same time again.
        let mut silence = match self.silent_at {
            Some(at) if at <= Instant::now() => STOP_CLOSE_TIMEOUT,
            Some(_) => STOP_SILENCE_TIMEOUT,
            None => CLOSE_TIMEOUT,
        };
        let rest = async {
            let mut is_flushed = false;
            loop {
                while !self.intake.has_room(Instant::now()) {
                    self.intake.lanes.next().await;
                }

                let Channel { reader, writer } = &mut self.channel;
                let received = tokio::select! {
                    biased;
                    written = writer.flush(), if !is_flushed => {
                        written?;
                        is_flushed = true;
                        continue;
                    }
                    received = reader.received() => received?,
                    () = sleep(silence) => return Ok(()),
                };
                silence = silence.max(STOP_SILENCE_TIMEOUT);
                match received {
                    Relayed::Whole(Received::Stanza(stanza)) => {
                        self.on_stanza(stanza, Instant::now())?
                    }
                    Relayed::Oversized(stanza) => self.on_oversized(&stanza, Instant::now())?,
                    Relayed::Whole(Received::Other(_)) => {}
                }
            }
        };
        let end: Result<Result<(), StreamEnd>, _> = timeout(CLOSE_TIMEOUT, rest).await;
        self.intake.handle_all().await;
        close_promptly(&self.shared.stop, self.channel.writer.shut_down().boxed()).await;
        matches!(end, Ok(Err(StreamEnd::Closed)))
    }
}

impl Drop for Stream {
    /// Unregisters the stream even if its task is cancelled or panics.
    fn drop(&mut self) {
        let key = Arc::as_ptr(&self.handle).addr();
        self.shared.streams.lock().remove(&key);
        for proof in std::mem::take(&mut *self.handle.incoming_proofs.lock()) {
            self.shared
                .arrivals
                .stream(&proof.theirs, &proof.ours, InboundStreamEvent::Broke);
        }
        self.handle.set_over();
    }
}

/// `domains` are those to which the stream was sending.
fn log_end(end: &StreamEnd, domains: &[String]) {
    let is_timeout = matches!(end, StreamEnd::LocalError(error) if error.condition == StreamCondition::ConnectionTimeout);
    match domains.first() {
        Some(to) if is_timeout => tracing::info!(
            to,
            "closing a stream: the remote server made no progress within federation.ping_timeout_seconds"
        ),
        _ => tracing::debug!("a stream with another server ended: {end}"),
    }
}

async fn next_checked(checks: &mut FuturesUnordered<BoxFuture<'static, Checked>>) -> Checked {
    match checks.next().await {
        Some(checked) => checked,
        None => pending().await,
    }
}
