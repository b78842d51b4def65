//! Output to the client: applies client state indication and stream management, and writes all pending stanzas at once.
//!
//! Without stream management, a debt is paid once its message is written to the socket.

use std::future::poll_fn;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll};
use std::time::Duration;

use eider_base::fault;
use eider_base::fault::Point;
use eider_base::trace::Direction;
use eider_core::sessions::SessionHandle;
use eider_core::sessions::ledger::Acknowledged;
use eider_core::sessions::mailbox::{Delivery, Origin, Queued};
use eider_net::stream::client_stream::{ClientStream, WRITE_HIGH_BYTES};
use eider_storage::{Position, Timestamp};
use eider_xep::error_codes;
use eider_xmpp::ns;
use eider_xmpp::payload::muc::{sub, user};
use eider_xmpp::stanza::{Kind, Stanza};
use tokio::time::{Instant, timeout};

use super::{Progress, Session};
use crate::stream_management::with_delay;
use crate::ticks;

/// The delay before an acknowledgement is requested, if too few stanzas were sent to request one at once.
const REQUEST_AFTER: Duration = Duration::from_secs(2);
/// For this long after the login, that delay does not apply to owed messages.
const SHORT_VISIT: Duration = Duration::from_secs(10);
/// A stanza that was held back for this long gets a `<delay/>`, even if its client stayed connected.
pub(super) const LATE_SECONDS: u64 = 10;

/// The answer to a client's departure, if `stanza` reports that departure as a removal.
fn as_requested_departure(session: &SessionHandle, stanza: &Stanza) -> Option<Stanza> {
    if stanza.kind() != Kind::Presence {
        return None;
    }
    let from = stanza.from()?;
    if !session.with_departures(|departures| departures.has(from)) {
        return None;
    }
    user::without_removal_by_error(stanza)
}

impl Session {
    /// Whether so much output is pending that new stanzas must stay in their queues.
    pub(super) fn is_congested(&self) -> bool {
        self.unwritten() >= WRITE_HIGH_BYTES
    }

    /// Sends a stanza from the mailbox to the client, or queues it behind the owed messages. It is dropped if the session's
    /// privacy list denies it, or if it is a subscribed room's chat state for a disconnected client.
    pub(super) fn deliver(&mut self, delivery: Delivery) {
        if self.handle.drops(&delivery) || self.is_needless_event(&delivery) {
            return;
        }
        if delivery.origin == Origin::Answer {
            // A Bind 2 client is fetching its owed messages from the archive, so the catch-up gives it more time (`fetch.rs`).
            if delivery.debt.is_some() {
                self.note_fetch();
            }
        } else if delivery.origin == Origin::Direct || delivery.debt.is_some() {
            // The stanza may be a reaction to initial presence that is still being broadcast. Owed messages must go first.
            self.after_presence();
        }
        if self.catch_up.is_some() && self.must_wait_for_catch_up(&delivery) {
            self.queue_behind_catch_up(delivery);
        } else {
            self.send_or_hold(delivery);
        }
    }

    /// Whether a stanza must wait until the owed messages are sent (RFC 6120 §10.1). A direct stanza or a copy of an owed message
    /// must, because its sender may also have sent owed messages. Other stanzas wait only behind one from the same sender.
    fn must_wait_for_catch_up(&self, delivery: &Delivery) -> bool {
        let Some(sender) = delivery.stanza.from() else {
            return false;
        };
        let has_same_sender = |ahead: &Queued| match ahead {
            Queued::Stanza(ahead) => {
                let from = ahead.stanza.from();
                from.is_some_and(|from| from.bare_str() == sender.bare_str())
            }
            Queued::Owed(_) => false,
        };
        match delivery.origin {
            Origin::Direct => true,
            // The catch-up may be waiting for the client's archive query.
            Origin::Answer if self.waits_for_fetch() => false,
            Origin::Answer => self.behind_catch_up.iter().any(has_same_sender),
            _ => delivery.debt.is_some() || self.behind_catch_up.iter().any(has_same_sender),
        }
    }

    /// Sends a stanza, unless client state indication holds it back. An urgent stanza first releases all that were held.
    pub(super) fn send_or_hold(&mut self, delivery: Delivery) {
        if self.client_state.is_urgent(&delivery.stanza, &self.handle) {
            for held in self.client_state.release() {
                self.queue_output(held);
            }
            return self.queue_output(delivery);
        }
        if !self.client_state.is_inactive() {
            return self.queue_output(delivery);
        }
        for delivery in self.hold_or_release(delivery) {
            self.queue_output(delivery);
        }
    }

    /// Adds a stanza to the write buffer and to the queue of unacknowledged stanzas. A room's duplicate is dropped.
    pub(super) fn queue_output(&mut self, mut delivery: Delivery) {
        // `position` is 0 unless the stanza is in a room's archive. The session's seat in that room records the last position
        // received, which reveals the duplicates that a room can send after moving to another member.
        if let Some(room) = delivery.stanza.from().filter(|_| delivery.position > 0)
            && !(self.handle).with_seats(|seats| {
                seats.record_received(
                    room.bare_str(),
                    delivery.position,
                    sub::is_event(&delivery.stanza),
                )
            })
        {
            return;
        }
        // The same for the room's other broadcasts. An answer only moves the seat on, because the client has asked for it.
        if !delivery.step.is_none()
            && let Some(room) = delivery.stanza.from()
            && !(self.handle).with_seats(|seats| seats.record_step(room.bare_str(), delivery.step))
            && delivery.origin != Origin::Answer
        {
            return;
        }
        if let Some(departure) = as_requested_departure(&self.handle, &delivery.stanza) {
            delivery.stanza = departure;
        }
        if let Some(since) = delivery.held_since.filter(|since| self.is_late(*since)) {
            delivery.stanza = with_delay(delivery.stanza, since, self.handle.bare.domain());
        }
        // Only now may the mirror learn the new version, because it gets the push in the same update.
        if delivery.origin == Origin::Push
            && delivery.stanza.kind() == Kind::Iq
            && let Some(id) = delivery.stanza.id()
        {
            (self.handle).change_known_versions(|known| known.note_push(&id));
        }
        if delivery.stanza.is_error() {
            self.prepare_error(&mut delivery);
        }
        self.handle
            .about
            .stanzas_out
            .fetch_add(1, Ordering::Relaxed);
        self.trace(Direction::Out, &delivery.stanza);
        // For a device with push notifications, track the remote rooms in which only mentions wake it.
        if delivery.stanza.kind() == Kind::Presence && self.handle.push.resume_seconds() > 0 {
            let push = &self.parts.presence.push;
            push.note_presence(&self.handle, &delivery.stanza);
        }
        let counters = &self.parts.metrics.stanzas_out;
        match delivery.stanza.kind() {
            Kind::Message => counters.message.inc(),
            Kind::Presence => counters.presence.inc(),
            Kind::Iq => counters.iq.inc(),
        };
        if let Some(stream) = self.stream.as_mut() {
            write(stream, &self.handle, &delivery.stanza);
        } else if let Some(sm) = self.sm.as_mut() {
            sm.apply_retraction(&delivery.stanza);
        }
        if self.is_recent_login && delivery.debt.is_some() {
            self.request_ack_early();
        }
        match (self.sm.as_mut(), delivery.debt) {
            (Some(sm), _) => sm.push(delivery),
            (None, Some(debt)) => self.pay_when_written(debt.0),
            (None, None) => {}
        }
        self.note_progress();
    }

    /// Records the error for a message as a refusal, and adds the code that old clients need to any error.
    fn prepare_error(&self, delivery: &mut Delivery) {
        let (refusals, account) = (&self.parts.accounts.refusals, self.handle.bare.as_str());
        refusals.record_reply(account, &delivery.stanza, delivery.origin == Origin::Answer);

        if self.parts.config.borrow().compatibility.legacy_error_codes
            && let Some(with_code) = error_codes::with_code(&delivery.stanza)
        {
            delivery.stanza = with_code;
        }
    }

    /// Whether a stanza that has been held back since this time needs a `<delay/>`: it predates the last resumption, or has
    /// waited for `LATE_SECONDS`. If the client is disconnected, one second is enough.
    fn is_late(&self, since: Timestamp) -> bool {
        // A session that is moving to another member has no stream for a moment, but its client is still connected.
        let is_disconnected = self.stream.is_none() && self.pending_move.is_none();
        let seconds = if is_disconnected { 1 } else { LATE_SECONDS };
        self.sm.as_ref().is_some_and(|sm| since < sm.resumed_at)
            || since <= eider_base::clock::timestamp().minus_seconds(seconds)
    }

    /// Pays a debt as soon as the output that is queued now has reached the client's socket.
    fn pay_when_written(&mut self, debt: i64) {
        // Without a stream, the offset is never reached and the message stays owed.
        let mut end = u64::MAX;
        if let Some(stream) = &self.stream {
            // If the socket is on another member, that member must now confirm each write.
            stream.confirm_writes(true);
            end = stream.sent();
        }
        self.paid_when_written.push_back((end, debt));
    }

    /// Skips the delay of the next `<r/>` during a short visit. Some clients acknowledge only on request, so if they logged out
    /// before it, they would get the same messages at each login.
    fn request_ack_early(&mut self) {
        self.is_recent_login = self.bound_at.elapsed() < SHORT_VISIT;
        if self.is_recent_login
            && let Some(sm) = self.sm.as_mut()
        {
            sm.request_urgently();
        }
    }

    /// Requests an acknowledgement if one is due, or schedules the request.
    pub(super) fn request_acknowledgement(&mut self) {
        let Some(sm) = self.sm.as_ref().filter(|_| self.stream.is_some()) else {
            return;
        };
        if sm.request_due(self.limits.request_stanzas, self.limits.request_bytes) {
            self.request_ack_now();
        } else if sm.has_unrequested() {
            let at = self
                .acks
                .schedule_request(|| Instant::now() + ticks::round_up(REQUEST_AFTER));
            self.wake_at(at);
        }
    }

    /// Sends `<r/>` now, if there are stanzas that no request covers yet.
    pub(super) fn request_ack_now(&mut self) {
        self.acks.unschedule_request();
        let (Some(sm), Some(stream)) = (self.sm.as_mut(), self.stream.as_mut()) else {
            return;
        };
        if sm.has_unrequested() {
            stream.send(format!("<r xmlns='{}'/>", ns::SM).as_bytes());
            sm.note_request();
            let now = Instant::now();
            self.acks.start_request_timeout(now);
            self.wake_at(now + self.write_timeout());
        }
    }

    /// How long a client may go without reading or acknowledging anything.
    pub(super) fn write_timeout(&self) -> Duration {
        let seconds = self.parts.config.borrow().limits.write_timeout_seconds;
        Duration::from_secs(seconds.into())
    }

    /// Marks these debts as paid in the ledger, the account's in-memory record of its owed messages.
    pub(super) fn pay(&self, debts: impl Iterator<Item = i64>) {
        let mut debts = debts.peekable();
        if debts.peek().is_none() {
            return;
        }
        let paid = self
            .parts
            .sessions
            .with(self.handle.bare.as_str(), |entry| {
                let entry = entry?;
                let cleared = debts
                    .inspect(|position| entry.ledger.pay(Position(*position)))
                    .count();
                self.parts.metrics.debts_cleared.inc_by(cleared as u64);
                fault::reached(Point::DebtCleared);
                // Payments are normally stored with the account's next archive row. That of the last offline message is stored
                // now.
                entry.ledger.take_paid_backlog()
            });
        self.write_paid(paid);
    }

    /// Sends paid debts to the archive writer now, if there are any to store.
    pub(super) fn write_paid(&self, paid: Option<Acknowledged>) {
        if let (Some(account), Some(paid)) = (self.account(), paid) {
            self.parts.writer.paid(account, paid);
        }
    }

    /// Updates the session's mirror, and writes the pending output unless it must wait for the mirror's confirmation.
    pub(super) fn poll_write(&mut self, cx: &mut Context<'_>) -> Progress {
        if self.send_mirror_update() {
            Progress::Some
        } else {
            self.write(cx)
        }
    }

    /// Writes the pending output. The session's mirror must already have been updated with it.
    pub(super) fn write(&mut self, cx: &mut Context<'_>) -> Progress {
        if (self.stream.as_ref()).is_none_or(|stream| stream.is_flushed()) {
            return Progress::None;
        }
        self.mark_output();
        let Some(stream) = self.stream.as_mut() else {
            return Progress::None;
        };
        if self.paid_when_written.is_empty() {
            stream.confirm_writes(false);
        }
        let before = stream.bytes_written();
        let outcome = stream.poll_write(cx);
        self.parts
            .metrics
            .bytes_out
            .inc_by(stream.bytes_written() - before);
        match outcome {
            Poll::Pending => {
                self.pay_confirmed();
                self.wake_at(Instant::now() + self.write_timeout());
                Progress::None
            }
            Poll::Ready(Ok(())) => {
                fault::reached(Point::Written);
                if self.acks.on_flushed() {
                    fault::reached(Point::AcknowledgementSent);
                }
                self.pay_all_written();
                Progress::Some
            }
            Poll::Ready(Err(_)) => self.on_connection_lost("connection broken"),
        }
    }

    /// If debts wait for the pending output, writes it and pays them. After `time_limit` they stay owed.
    pub(super) async fn flush_and_pay(&mut self, time_limit: Duration) {
        if !self.paid_when_written.is_empty()
            && let Some(stream) = self.stream.as_mut()
            && let Ok(Ok(())) = timeout(time_limit, poll_fn(|cx| stream.poll_write(cx))).await
        {
            self.pay_all_written();
        }
    }

    /// Pays all debts that waited for the pending output to be written.
    fn pay_all_written(&mut self) {
        let paid = std::mem::take(&mut self.paid_when_written);
        self.pay(paid.into_iter().map(|(_, debt)| debt));
    }

    /// Pays the debts whose messages are known to have reached the client's socket.
    pub(super) fn pay_confirmed(&mut self) {
        let Some(confirmed_offset) = self.stream.as_ref().map(|stream| stream.confirmed()) else {
            return;
        };
        let unpaid = &mut self.paid_when_written;
        let paid = unpaid.partition_point(|(end, _)| *end <= confirmed_offset);
        let paid: Vec<i64> = unpaid.drain(..paid).map(|(_, debt)| debt).collect();
        self.pay(paid.into_iter());
    }

    /// All bytes that the session holds for its client. They count against the mailbox's limit too.
    pub(super) fn all_held_bytes(&self) -> usize {
        let behind: usize = self.behind_catch_up.iter().map(Queued::cost_bytes).sum();
        self.held_bytes() + behind + self.client_state.held_bytes()
    }

    /// The bytes that the client has not read or not acknowledged. With stream management, answers to its own requests are
    /// excluded.
    pub(super) fn held_bytes(&self) -> usize {
        match &self.sm {
            Some(sm) => sm.queue_bytes(),
            None => self.unwritten(),
        }
    }

    /// The bytes of answers to the client's own requests that it has not read or not acknowledged.
    pub(super) fn answer_bytes(&self) -> usize {
        match &self.sm {
            Some(sm) => sm.answer_bytes(),
            None => self.unwritten(),
        }
    }

    fn unwritten(&self) -> usize {
        self.stream.as_ref().map_or(0, |stream| stream.unwritten())
    }
}

/// Writes a stanza to a client. A stanza that is shared by many recipients has no `to`, which is added here.
pub(super) fn write(stream: &mut ClientStream, to: &SessionHandle, stanza: &Stanza) {
    if stanza.lacks_to() {
        stream.send_with(stanza.as_bytes(), to.to());
    } else {
        stream.send(stanza.as_bytes());
    }
}
