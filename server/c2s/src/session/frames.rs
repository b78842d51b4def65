//! Input from the client: stanzas go into the inbox, and other elements (nonzas) are handled at once.

use std::sync::atomic::Ordering;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use eider_base::fault::Point;
use eider_base::trace::{Direction, TraceEvent};
use eider_base::{clock, fault};
use eider_config::Feature;
use eider_net::access::Verdict;
use eider_net::stream::client_stream::Read;
use eider_net::stream::{Inline, SmRequest};
use eider_xmpp::element::Element;
use eider_xmpp::error::{StanzaCondition, StreamCondition, StreamError};
use eider_xmpp::framing::Frame;
use eider_xmpp::jid::Jid;
use eider_xmpp::ns;
use eider_xmpp::payload::visible::is_only_marker;
use eider_xmpp::stanza::Stanza;
use tokio::time::Instant;

use super::{Progress, Session, SessionEnd};
use crate::bind::failed;
use crate::inbox::Scope;
use crate::stream_management::{HandledTooHigh, StreamManagement};
use crate::ticks;

/// One in so many stanzas of each kind is timed. Timing all of them would make each one more expensive.
const TIMED_EVERY: u64 = 16;
/// How long the answer to `<r/>` waits for the stanzas before it to be handled.
const ACKNOWLEDGE_WITHIN: Duration = Duration::from_millis(250);

impl Session {
    /// Handles frames already read, then reads once more.
    pub(super) fn poll_read(&mut self, cx: &mut Context<'_>) -> Progress {
        let mut progressed = false;
        loop {
            // Do not read from a client that does not read, because each frame may need an answer.
            if self.is_congested() || self.is_paused() || self.holds_back_input() {
                break;
            }
            let Some(stream) = self.stream.as_mut() else {
                break;
            };
            match stream.next_frame() {
                Err(error) => return self.end_with_error(error),
                Ok(Some(frame)) => match self.on_frame(frame) {
                    Progress::End(end) => return Progress::End(end),
                    _ => progressed = true,
                },
                Ok(None) => match self.poll_stream(cx) {
                    Progress::None => break,
                    Progress::Some => progressed = true,
                    Progress::End(end) => return Progress::End(end),
                },
            }
        }

        if progressed {
            Progress::Some
        } else {
            Progress::None
        }
    }

    pub(super) fn is_inbox_full(&self) -> bool {
        self.inbox
            .is_full(self.limits.inbox_stanzas, self.limits.inbox_bytes)
    }

    fn poll_stream(&mut self, cx: &mut Context<'_>) -> Progress {
        let Some(stream) = self.stream.as_mut().filter(|stream| !stream.read_later) else {
            return Progress::None;
        };
        match stream.poll_read(cx) {
            Poll::Pending => {
                stream.read_later = true;
                Progress::None
            }
            Poll::Ready(Read::Some(bytes)) => self.on_read(bytes as u64),
            Poll::Ready(Read::End) => self.on_connection_lost("connection closed"),
            Poll::Ready(Read::Broken(_)) => self.on_connection_lost("connection broken"),
        }
    }

    /// Records that the client is alive, and counts the bytes against its traffic class.
    fn on_read(&mut self, bytes: u64) -> Progress {
        let Some(stream) = self.stream.as_mut() else {
            return Progress::None;
        };

        let now = Instant::now();
        stream.last_read = now;
        let was_probed = self.deadlines.forget_ping();
        self.parts.metrics.bytes_in.inc_by(bytes);
        let seconds = now.duration_since(self.bound_at).as_secs();
        self.handle
            .about
            .read_at_seconds
            .store(seconds, Ordering::Relaxed);

        let verdict = stream.charge(bytes, now);
        if was_probed {
            // The timer is set to the probe's timeout, which may be later than the next probe.
            self.wake_at(now);
        }
        match verdict {
            Verdict::Go => {}
            Verdict::Wait(time) => {
                self.parts.metrics.refused("traffic");
                self.deadlines.pause_reading(now + time);
                self.wake_at(now + time);
            }
            Verdict::Disconnect => {
                let violation = StreamError::new(StreamCondition::PolicyViolation);
                return self.end_with_error(violation.limit("traffic"));
            }
        }
        Progress::Some
    }

    /// Whether the server itself has stopped reading: for a rate limit, a drain, a slot move or a full inbox.
    pub(super) fn holds_back_input(&self) -> bool {
        let is_paused = self.deadlines.is_reading_paused(Instant::now);
        is_paused || self.draining || self.pending_move.is_some() || self.is_inbox_full()
    }

    /// Whether reading is paused for the traffic limit. Clears a pause that has ended.
    fn is_paused(&mut self) -> bool {
        let paused = self.deadlines.is_reading_paused(Instant::now);
        if !paused {
            self.deadlines.resume_reading();
        }
        paused
    }

    /// Records a stanza's header if `eider trace` is following the account.
    pub(super) fn trace(&self, direction: Direction, stanza: &Stanza) {
        if self.parts.tracer.is_active() {
            let account = self.handle.bare.as_str();
            self.parts.tracer.record(account, || {
                trace_event(&self.handle.full, direction, stanza)
            });
        }
    }

    fn on_frame(&mut self, frame: Frame) -> Progress {
        match frame {
            Frame::Stanza(bytes) => self.on_element(bytes),
            Frame::Close => {
                self.inbox.push_end(SessionEnd::Closed);
                Progress::Some
            }
            Frame::Open(_) => self.end_with_error(StreamError::new(StreamCondition::BadFormat)),
        }
    }

    fn on_element(&mut self, bytes: Bytes) -> Progress {
        if !looks_like_stanza(&bytes) {
            return self.on_nonza(bytes);
        }
        let Some(stream) = self.stream.as_ref() else {
            return Progress::None;
        };

        match Stanza::parse(bytes, &stream.context, stream.limits()) {
            Ok(stanza) => self.on_stanza(stanza),
            Err(error) => self.end_with_error(error.into()),
        }
    }

    fn on_stanza(&mut self, stanza: Stanza) -> Progress {
        self.handle.about.stanzas_in.fetch_add(1, Ordering::Relaxed);
        self.trace(Direction::In, &stanza);
        self.host_counters.stanzas_in.of(stanza.kind()).inc();
        // The number of stanzas of this kind that the server has read before this one.
        let earlier_count = self.parts.metrics.stanzas_in.of(stanza.kind()).inc();

        let is_room = |to: &Jid| self.parts.presence.is_room(to);
        let scope = Scope::of(&stanza, &self.handle.full, is_room);

        // Without stream management, a client could not tell whether a held stanza was lost in a crash.
        if self.sm.is_some()
            && is_only_marker(&stanza)
            && let Some(delay) = self.parts.ticks.delay(clock::timestamp())
        {
            self.inbox.push_held(stanza, scope);
            self.wake_at(Instant::now() + delay);
            return Progress::Some;
        }

        let read_at = earlier_count
            .is_multiple_of(TIMED_EVERY)
            .then(std::time::Instant::now);
        self.inbox.push(stanza, scope, self.sm.is_some(), read_at);
        Progress::Some
    }

    pub(super) fn on_nonza(&mut self, bytes: Bytes) -> Progress {
        // Fast path for the most frequent nonza, in the forms that nearly all clients use.
        if matches!(
            &bytes[..],
            b"<r xmlns='urn:xmpp:sm:3'/>" | b"<r xmlns=\"urn:xmpp:sm:3\"/>"
        ) {
            return self.on_ack_request();
        }
        let Some(stream) = self.stream.as_ref() else {
            return Progress::None;
        };

        let element = match Element::parse(&bytes) {
            Ok(element) => element,
            // It may use a prefix from the stream header, which only the stanza parser knows.
            Err(_) => {
                return match Stanza::parse(bytes, &stream.context, stream.limits()) {
                    Ok(stanza) => self.on_stanza(stanza),
                    Err(error) => self.end_with_error(error.into()),
                };
            }
        };

        match (element.ns(), element.name()) {
            (ns::SM, "r") => self.on_ack_request(),
            (ns::SM, "a") => self.on_acknowledgement(&element),
            (ns::SM, "enable") => {
                let answer = self.enable(SmRequest::of(&element));
                self.send(&answer.to_xml());
                Progress::Some
            }
            (ns::SM, "resume") => {
                self.send(&failed(StanzaCondition::UnexpectedRequest).to_xml());
                Progress::Some
            }
            (ns::CSI, "inactive") => {
                self.deactivate();
                Progress::Some
            }
            (ns::CSI, "active") => {
                self.activate();
                Progress::Some
            }
            // Not a known nonza. The stanza parser either accepts it or chooses the stream error.
            _ => match Stanza::parse(bytes, &stream.context, stream.limits()) {
                Ok(stanza) => self.on_stanza(stanza),
                Err(error) => self.end_with_error(error.into()),
            },
        }
    }

    pub(super) fn host_has(&self, feature: Feature) -> bool {
        let config = self.parts.config.borrow();
        let host = config.host(self.handle.bare.domain());
        host.is_some_and(|host| host.has(feature))
    }

    /// XEP-0352 §4: marks the client as inactive. Does nothing if the feature was disabled after it was offered.
    fn deactivate(&mut self) {
        if self.host_has(Feature::ClientState) {
            self.client_state.deactivate();
            self.handle.about.inactive.store(true, Ordering::Relaxed);
            // Rooms on other members cannot see that flag, so they are notified.
            self.parts.presence.asleep(&self.handle);
        }
    }

    /// XEP-0352 §4: marks the client as active, and sends the stanzas that this session and its rooms have held back.
    pub(super) fn activate(&mut self) {
        if self.handle.about.inactive.swap(false, Ordering::Relaxed) {
            self.parts.presence.awake(&self.handle);
        }
        for delivery in self.client_state.activate() {
            self.queue_output(delivery);
        }
    }

    /// XEP-0198 §4: answers `<r/>`.
    fn on_ack_request(&mut self) -> Progress {
        let Some(sm) = &self.sm else {
            return self.unsupported();
        };

        let pending = self.inbox.counted();
        self.acks.on_request(sm.handled, pending);

        // An earlier `<r/>` is still waiting. Each request gets its own answer, so send that one now.
        if self.acks.has_delayed_answer() {
            self.send_acknowledgement();
        }
        if pending == 0 {
            self.send_acknowledgement();
        } else {
            self.acknowledge_within(ticks::round_up(ACKNOWLEDGE_WITHIN));
        }
        Progress::Some
    }

    /// Answers the pending `<r/>` after this delay, or at the next request.
    pub(super) fn acknowledge_within(&mut self, delay: Duration) {
        let deadline = Instant::now() + delay;
        self.acks.delay_answer(deadline);
        self.wake_at(deadline);
    }

    fn unsupported(&self) -> Progress {
        self.end_with_error(StreamError::new(StreamCondition::UnsupportedStanzaType))
    }

    /// Sends `<a/>`, but only after any error for a message that it counts. Otherwise, a client that disconnects right after the
    /// `<a/>` would believe that the failed message was stored.
    pub(super) fn send_acknowledgement(&mut self) {
        self.acks.queue_answer();
        self.write_acknowledgements();
    }

    /// Writes the acknowledgements that are due, unless an error is still in the mailbox.
    pub(super) fn write_acknowledgements(&mut self) -> Progress {
        if !self.acks.has_due_answers() || self.handle.mailbox.has_message_error() {
            return Progress::None;
        }

        let due = self.acks.take_due_answers();
        if let (Some(sm), Some(stream)) = (&self.sm, self.stream.as_mut()) {
            let acknowledgement = format!("<a xmlns='{}' h='{}'/>", ns::SM, sm.handled);
            for _ in 0..due {
                stream.send(acknowledgement.as_bytes());
            }
            self.acks.on_answer_buffered();
        }
        Progress::Some
    }

    /// Handles the client's `<a/>`.
    fn on_acknowledgement(&mut self, element: &Element) -> Progress {
        let Some(sm) = self.sm.as_mut() else {
            return self.unsupported();
        };
        let Some(h) = element.attr("h").and_then(|h| h.parse::<u32>().ok()) else {
            return self.end_with_error(StreamError::new(StreamCondition::BadFormat));
        };

        // A stream that has followed its session repeats acknowledgements that the session may have passed.
        if h.wrapping_sub(sm.acknowledged).cast_signed() < 0
            && (self.stream.as_ref()).is_some_and(|stream| stream.may_repeat_input())
        {
            return Progress::Some;
        }

        fault::reached(Point::AcknowledgementRead);
        sm.is_request_pending = false;
        self.acks.on_request_answered();

        match sm.acknowledge(h) {
            Ok(paid) => {
                // The acknowledgement shows that the client is reading.
                self.started_over_limit = 0;
                // Push notifications depend on how far the client has acknowledged.
                self.note_progress();
                self.pay(paid.into_iter());
                // Stanzas that were sent after the server's last `<r/>` may need another one.
                self.request_acknowledgement();
                Progress::Some
            }
            Err(HandledTooHigh { h, send_count }) => {
                self.end_with_error(handled_too_high(h, send_count))
            }
        }
    }

    /// Enables stream management (XEP-0198 §3), and returns `<enabled/>` or `<failed/>`.
    fn enable(&mut self, request: SmRequest) -> Element {
        let config = self.parts.config.borrow().clone();
        if !self.host_has(Feature::StreamManagement) {
            return failed(StanzaCondition::ServiceUnavailable);
        }
        if self.sm.is_some() {
            return failed(StanzaCondition::UnexpectedRequest);
        }

        let resume = config.stream_management.resume(request.max);
        let id = request.resume.then(|| {
            let now = clock::timestamp();
            // The new id names the sessions that this client failed to resume, so that resends of their messages are still
            // detected if this session is lost too.
            let watch = self.handle.resends.lock();
            let resumables = &self.parts.resumables;
            resumables.register(&self.handle, now, watch.failed())
        });
        if id.is_some() {
            // If the device has push notifications, its session waits longer for a resumption.
            self.parts
                .presence
                .push
                .extend_resumption_soon(&self.handle);
        }

        let about = &self.handle.about;
        about.stream_management.store(true, Ordering::Relaxed);
        about.resumable.store(id.is_some(), Ordering::Relaxed);
        self.sm = Some(Box::new(StreamManagement::new(id.clone(), resume)));
        self.begin_mirror();
        self.announce_if_resumable();
        self.note_handled_input();
        self.enabled(id.as_deref(), self.resume_time())
    }

    fn enabled(&self, id: Option<&str>, resume: Duration) -> Element {
        let mut enabled = Element::new("enabled", ns::SM);
        if let Some(id) = id {
            enabled = enabled.with_attr("id", id).with_attr("resume", "true");
            enabled = enabled.with_attr("max", resume.as_secs().to_string());
            // XEP-0198 §5: a client that reconnects to this address reaches its home directly.
            let location = self.parts.config.borrow().cluster.client_address.clone();
            enabled = enabled.with_attr_opt("location", location);
        }
        enabled
    }

    /// XEP-0386 §3.2: enables what the client requested with Bind 2, and sends `<success/>` and the stream features. `inline`
    /// holds the requests that came with the SASL2 login, and `bound` is the `<bound/>` element of the answer.
    pub fn complete_login(&mut self, inline: &Inline, mut bound: Element) {
        let request = inline.bind.as_ref();
        if let Some(sm) = request.and_then(|request| request.sm) {
            bound.push(self.enable(sm));
        }
        if request.is_some_and(|request| request.inactive) {
            self.deactivate();
        }

        self.send(&inline.success(self.handle.full.as_str(), Some(&bound)));
        let config = self.parts.config.borrow().clone();
        if let Some(host) = config.host(self.handle.bare.domain()) {
            self.send(&inline.features_bound(&config, host, self.sm.is_some()));
        }
    }

    /// Sends an element that is not a stanza.
    fn send(&mut self, xml: &str) {
        if let Some(stream) = self.stream.as_mut() {
            stream.send(xml.as_bytes());
        }
    }

    /// Handles a lost connection. A resumable session waits for its client. Any other ends once its inbox is empty.
    pub(super) fn on_connection_lost(&mut self, why: &'static str) -> Progress {
        if self.is_resumable() {
            tracing::debug!(jid = %self.handle.full, why, "waiting for the client to return");
            self.detach();
            self.start_waiting();
            // As for an inactive client, rooms on other members are notified that they can hold stanzas back.
            self.parts.presence.asleep(&self.handle);
            return Progress::Some;
        }

        // Without stream management, a stored message counts as delivered once it is written to the client's socket. If that
        // socket is on another cluster member, that member confirms the writes, and the stream can end before the session has
        // processed the last confirmation. Those messages are paid now, so that they are not delivered again.
        self.pay_confirmed();
        self.stream = None;
        if self.inbox.is_empty() {
            return Progress::End(SessionEnd::Lost(why));
        }
        self.inbox.push_end(SessionEnd::Lost(why));
        Progress::Some
    }
}

/// A cheap check of the first bytes. Only the parser decides whether it is a stanza.
pub(super) fn looks_like_stanza(bytes: &[u8]) -> bool {
    [&b"<message"[..], b"<presence", b"<iq"]
        .iter()
        .any(|name| bytes.starts_with(name))
}

/// The `handled-count-too-high` stream error, as in the example in XEP-0198 §4.
pub(super) fn handled_too_high(h: u32, send_count: u32) -> StreamError {
    let detail = Element::new("handled-count-too-high", ns::SM)
        .with_attr("h", h.to_string())
        .with_attr("send-count", send_count.to_string());
    StreamError {
        application: Some(Box::new(detail)),
        ..StreamError::new(StreamCondition::UndefinedCondition)
    }
}

fn trace_event(session: &Jid, direction: Direction, stanza: &Stanza) -> TraceEvent {
    let payloads = stanza
        .children()
        .map(|child| format!("{} {}", child.name, child.ns));
    TraceEvent {
        at_us: clock::timestamp().0,
        direction,
        session: session.as_str().to_owned(),
        kind: stanza.kind().as_str().to_owned(),
        stanza_type: stanza.type_attr().map(|kind| kind.into_owned()),
        id: stanza.id().map(|id| id.into_owned()),
        from: stanza.from().map(|jid| jid.as_str().to_owned()),
        to: stanza.to().map(|jid| jid.as_str().to_owned()),
        payloads: payloads.collect(),
        bytes: stanza.as_bytes().len(),
    }
}
