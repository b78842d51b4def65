//! The sending side of a server stream. A stanza is kept until the remote server confirms it, and is otherwise sent again on the
//! next stream.
//!
//! A *pair* is a local and a remote domain with their queue. Important messages are also stored in the outbox under the number
//! `outbound.outbox_seq`, and are deleted from there once they are confirmed.

mod ack_schedule;

use std::collections::VecDeque;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use eider_base::fault;
use eider_base::fault::Point;
use eider_core::sessions::answers::Expected;
use eider_xmpp::element::Element;
use eider_xmpp::error::{StreamCondition, StreamError};
use eider_xmpp::ns;
use eider_xmpp::payload::ping;
use futures_util::FutureExt as _;
use tokio::time::Instant;

use self::ack_schedule::AckSchedule;
use crate::Shared;
use crate::channel::{StreamEnd, WRITE_HIGH_BYTES, Writer};
use crate::delivery::{Outcome, Pair};
use crate::failure::Failure;
use crate::handle::StreamHandle;
use crate::outgoing::Secure;
use crate::queue::QueuedStanza;

/// The most domain pairs that one stream sends for. Additional pairs open their own streams.
const PAIRS_MAX: usize = 16;
/// After this many bytes, an acknowledgement is requested even if one is pending. Socket buffers can hold more than a slow server
/// reads within the timeout, so it must find requests along the way.
const ACK_REQUEST_BYTES: usize = 64 * 1024;
/// The most progress pings whose answers are awaited. Together they span more bytes than socket buffers hold.
const PROGRESS_PINGS_MAX: usize = 256;

/// Whether the other server acknowledges (XEP-0198).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum AckSupport {
    No,
    /// `<enable/>` has not been answered yet.
    Asked,
    /// Enabled after this many stanzas had been sent.
    From(u64),
}

/// A pending request for an acknowledgement.
struct AckRequest {
    /// How many stanzas had been sent.
    sent: u64,
    /// The ping that replaces `<r/>` for a server without XEP-0198.
    ping: Option<Expected>,
}

/// A ping within a burst to a server without XEP-0198. Its answer confirms nothing, but shows that the server is reading.
struct ProgressPing {
    /// How many stanzas had been sent.
    sent: u64,
    expected: Expected,
}

/// Any answer counts, even an error or a closed `oneshot` channel.
fn is_answered(ping: &mut Expected, cx: &mut Context<'_>) -> bool {
    ping.answer.poll_unpin(cx).is_ready()
}

/// Takes stanzas from the queues of a stream's domain pairs, and tracks which of them the remote server has confirmed.
pub struct Sending {
    shared: Arc<Shared>,
    handle: Arc<StreamHandle>,
    /// The pairs for which this stream can send.
    pairs: Vec<Arc<Pair>>,
    ack_support: AckSupport,
    /// The sent and unconfirmed stanzas in order, each with the index of its pair in `pairs`.
    unconfirmed: VecDeque<(usize, QueuedStanza)>,
    /// How many stanzas were sent by this stream.
    sent: u64,
    ack_request: Option<AckRequest>,
    schedule: AckSchedule,
    bytes_since_request: usize,
    progress_pings: VecDeque<ProgressPing>,
    /// Since when this side has been waiting for `<enabled/>`, or for an acknowledgement that confirms more stanzas.
    awaiting_answer_since: Option<Instant>,
}

impl Sending {
    /// Starts without any pairs.
    pub fn new(shared: Arc<Shared>, handle: Arc<StreamHandle>) -> Sending {
        Sending {
            shared,
            handle,
            pairs: Vec::new(),
            ack_support: AckSupport::No,
            unconfirmed: VecDeque::new(),
            sent: 0,
            ack_request: None,
            schedule: AckSchedule::new(Instant::now()),
            bytes_since_request: 0,
            progress_pings: VecDeque::new(),
            awaiting_answer_since: None,
        }
    }

    /// Adds a domain pair, unless another cluster member serves the remote domain. `proof` is how this server authenticated, as
    /// shown to operators: `external`, `dialback`, or `their stream` if the remote server opened the stream.
    pub fn add_pair(&mut self, ours: &str, theirs: &str, proof: &'static str) {
        let is_known = |pair: &Arc<Pair>| pair.from == ours && pair.to == theirs;
        if self.pairs.len() >= PAIRS_MAX || self.pairs.iter().any(is_known) {
            return;
        }
        let shared = &self.shared;
        let mut add = |pair: &Arc<Pair>| {
            pair.add_stream(&self.handle, proof);
            self.pairs.push(pair.clone());
            Ok(())
        };
        // If the limit on pairs is reached, this pair has no queue and so nothing to send.
        let _ = match shared
            .peers
            .try_guard_slot(shared.peers.slot_of_domain(theirs))
        {
            Some(_slot_guard) => shared.with_pair(ours, theirs, add),
            // The domain is moving to or from this member, so use only an existing pair.
            None => shared
                .pairs
                .lock()
                .find(ours, theirs)
                .map_or(Ok(()), &mut add),
        };
    }

    /// The pairs for which this stream can send.
    pub fn pairs(&self) -> &[Arc<Pair>] {
        &self.pairs
    }

    /// XEP-0198 §3: sends `<enable/>`. No stanza is sent until it is answered.
    pub fn enable(&mut self, writer: &mut Writer<Secure>) {
        writer.send(Element::new("enable", ns::SM).to_xml().as_bytes());
        self.ack_support = AckSupport::Asked;
        self.awaiting_answer_since = Some(Instant::now());
    }

    /// Whether `<enable/>` is still unanswered.
    pub fn is_enabling(&self) -> bool {
        self.ack_support == AckSupport::Asked
    }

    /// Records whether the remote server acknowledges stanzas from now on.
    pub fn set_acknowledges(&mut self, acknowledges: bool) {
        self.ack_support = if acknowledges {
            AckSupport::From(self.sent)
        } else {
            AckSupport::No
        };
        self.ack_request = None;
        self.awaiting_answer_since = None;
    }

    /// Moves queued stanzas to the writer, and requests an acknowledgement if one is due. Returns whether any were moved.
    pub fn fill(&mut self, writer: &mut Writer<Secure>, now: Instant) -> bool {
        if self.is_enabling() {
            return false;
        }
        let before = self.sent;
        let mut is_more = true;
        while is_more && writer.waiting() < WRITE_HIGH_BYTES {
            is_more = false;
            for (pair_index, pair) in self.pairs.iter().enumerate() {
                if let Some(queued) = pair.take(&self.handle) {
                    let stanza = queued.stanza_at(now);
                    writer.send(stanza.as_bytes());
                    self.bytes_since_request += stanza.as_bytes().len();
                    self.unconfirmed.push_back((pair_index, queued));
                    self.sent += 1;
                    self.schedule.on_sent(&pair.queue);
                    is_more = true;
                }
            }
        }

        let has_acks = matches!(self.ack_support, AckSupport::From(_));
        if has_acks && self.bytes_since_request >= ACK_REQUEST_BYTES {
            self.request_ack(writer, now);
        }

        if self.schedule.is_due(now) && self.ack_request.is_none() && !self.unconfirmed.is_empty() {
            self.request_ack(writer, now);
        }

        if self.bytes_since_request >= ACK_REQUEST_BYTES {
            self.send_progress_ping(writer);
        }
        self.sent > before
    }

    fn send_progress_ping(&mut self, writer: &mut Writer<Secure>) {
        let Some(pair) = self.pairs.first() else {
            return;
        };
        let expected = self.shared.answers.expect();
        writer.send(ping::request(&expected.id, &pair.from, &pair.to).as_bytes());
        self.bytes_since_request = 0;

        if self.progress_pings.len() == PROGRESS_PINGS_MAX {
            self.progress_pings.pop_front();
        }
        let sent = self.sent;
        self.progress_pings
            .push_back(ProgressPing { sent, expected });
    }

    /// XEP-0198 §4: requests an acknowledgement. Without XEP-0198, the answer to a ping shows that earlier stanzas were read.
    fn request_ack(&mut self, writer: &mut Writer<Secure>, now: Instant) {
        self.schedule.on_requested();

        let mut ping = None;
        if self.ack_support == AckSupport::No {
            let mut unconfirmed = self.unconfirmed.iter().rev();
            let Some((pair_index, _)) =
                unconfirmed.find(|(_, queued)| queued.outbound.outbox_seq.is_some())
            else {
                // None of these stanzas is in the outbox, so their loss is tolerable.
                return self.confirm(self.sent);
            };
            let (pair, expected) = (&self.pairs[*pair_index], self.shared.answers.expect());
            writer.send(ping::request(&expected.id, &pair.from, &pair.to).as_bytes());
            ping = Some(expected);
        } else {
            writer.send(Element::new("r", ns::SM).to_xml().as_bytes());
        }

        self.bytes_since_request = 0;
        let sent = self.sent;
        self.ack_request = Some(AckRequest { sent, ping });
        self.awaiting_answer_since.get_or_insert(now);
    }

    /// RFC 6120 §4.6.1: checks that the remote server is still there. Requests an acknowledgement if possible, and otherwise
    /// sends a space, because a write reveals a dead connection.
    pub fn check_liveness(&mut self, writer: &mut Writer<Secure>, now: Instant) {
        let has_acks = matches!(self.ack_support, AckSupport::From(_));
        if has_acks && self.ack_request.is_none() && !self.pairs.is_empty() {
            self.request_ack(writer, now);
        } else {
            writer.send(b" ");
        }
    }

    /// XEP-0198 §4: handles `<a/>`.
    ///
    /// # Errors
    /// If the count is malformed or too high.
    pub fn on_acknowledged(&mut self, element: &Element, now: Instant) -> Result<(), StreamEnd> {
        let AckSupport::From(from) = self.ack_support else {
            return Ok(());
        };
        let handled = element.attr("h").and_then(|h| h.parse::<u32>().ok());
        let handled = handled.ok_or(StreamCondition::BadFormat)?;
        let before = self.confirmed().max(from);
        // `h` counts from when acknowledgements were enabled, and wraps around at 32 bits. Its distance from the previous count
        // is the number of newly confirmed stanzas.
        let up_to = before + u64::from(handled.wrapping_sub((before - from) as u32));
        if up_to > self.sent {
            let text = "more stanzas were acknowledged than were sent";
            return Err(StreamError::with_text(StreamCondition::UndefinedCondition, text).into());
        }
        let is_behind = self
            .ack_request
            .take()
            .is_some_and(|request| request.sent > up_to);
        self.confirm(up_to);
        self.schedule.on_answered(is_behind, now);
        Ok(())
    }

    /// Waits for the answer to a ping. If that replaces `<r/>`, confirms the stanzas that were sent before it.
    pub async fn answered(&mut self) {
        poll_fn(|cx| self.poll_answered(cx)).await;
    }

    fn poll_answered(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        if let Some(AckRequest {
            ping: Some(ping), ..
        }) = &mut self.ack_request
            && is_answered(ping, cx)
        {
            self.confirm_requested();
            return Poll::Ready(());
        }

        let mut pings = self.progress_pings.iter_mut();
        let Some(index) = pings.position(|ping| is_answered(&mut ping.expected, cx)) else {
            return Poll::Pending;
        };
        let read = self.progress_pings[index].sent;
        self.progress_pings.drain(..=index);

        // A server that has not reached the request yet is not ignoring it.
        if self
            .ack_request
            .as_ref()
            .is_some_and(|request| read <= request.sent)
        {
            self.awaiting_answer_since = Some(Instant::now());
        }
        Poll::Ready(())
    }

    fn confirm_requested(&mut self) {
        if let Some(ack_request) = self.ack_request.take() {
            self.confirm(ack_request.sent);
            self.schedule.on_answered(false, Instant::now());
        }
    }

    /// How many stanzas of this stream are confirmed.
    pub fn confirmed(&self) -> u64 {
        self.sent - self.unconfirmed.len() as u64
    }

    /// Confirms the first `up_to` stanzas of this stream.
    fn confirm(&mut self, up_to: u64) {
        if self.confirmed() < up_to || self.unconfirmed.is_empty() {
            self.awaiting_answer_since = None;
        }
        while self.confirmed() < up_to
            && let Some((pair_index, confirmed)) = self.unconfirmed.pop_front()
        {
            self.pairs[pair_index].queue.done(&confirmed);
            if let Some(number) = confirmed.outbound.outbox_seq {
                fault::reached(Point::OutboxConfirmed);
                self.shared.pending_deletes.add(number);
            }
        }
    }

    /// Checks whether the pending answer has timed out.
    ///
    /// # Errors
    /// `connection-timeout` if `<enabled/>` or an acknowledgement is overdue. An unanswered ping is not an error.
    pub fn check_answer_timeout(
        &mut self,
        time_limit: Duration,
        now: Instant,
    ) -> Result<(), StreamEnd> {
        if self
            .awaiting_answer_since
            .is_none_or(|since| now < since + time_limit)
        {
            return Ok(());
        }
        if self.ack_support != AckSupport::No {
            let text = "timed out waiting for an acknowledgement";
            return Err(StreamError::with_text(StreamCondition::ConnectionTimeout, text).into());
        }
        // Some servers ignore pings. Then it must suffice that everything was written and the stream is still open.
        self.confirm_requested();
        self.awaiting_answer_since = None;
        Ok(())
    }

    /// The next deadline.
    pub fn wake_at(&self, time_limit: Duration) -> Option<Instant> {
        let will_request = self.ack_request.is_none() && !self.unconfirmed.is_empty();
        let timeout_at = self.awaiting_answer_since.map(|since| since + time_limit);
        let request_at = will_request.then_some(self.schedule.pause_ends_at());
        timeout_at.into_iter().chain(request_at).min()
    }

    /// Whether all sent stanzas are confirmed.
    pub fn is_all_confirmed(&self) -> bool {
        self.unconfirmed.is_empty()
    }

    /// Frees the memory left over from a burst.
    pub fn shrink(&mut self) {
        self.unconfirmed.shrink_to_fit();
        self.progress_pings.shrink_to_fit();
    }

    /// Requeues the unconfirmed stanzas when the stream ends. `why` is reported to its pairs if the stream made no progress.
    pub fn leave(&mut self, why: Option<Failure>) {
        let made_progress =
            self.confirmed() > 0 || (self.is_all_confirmed() && !self.is_enabling());
        for (pair_index, queued) in self.unconfirmed.drain(..).rev() {
            self.pairs[pair_index]
                .queue
                .put_back(std::iter::once(queued));
        }
        for pair in self.pairs.drain(..) {
            let outcome = match &why {
                _ if made_progress => Some(Outcome::Progress),
                why => why.clone().map(Outcome::Stalled),
            };
            pair.remove_stream(&self.handle, outcome);
        }
        self.ack_request = None;
    }
}

impl Drop for Sending {
    /// Requeues the stanzas even if the task is cancelled or panics.
    fn drop(&mut self) {
        self.leave(None);
    }
}
