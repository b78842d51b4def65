//! XEP-0198: Stream Management. Keeps the counters and the queue of unacknowledged stanzas. It does no I/O.

mod quotations;
mod retraction;

use std::collections::VecDeque;
use std::time::Duration;

use bytes::Bytes;
use eider_core::sessions::mailbox::{Delivery, Origin, STANZA_OVERHEAD_BYTES};
use eider_core::sessions::step::Step;
use eider_storage::{Position, Timestamp};
use eider_xmpp::jid::Jid;
use eider_xmpp::ns;
use eider_xmpp::payload::delay::Delay;
use eider_xmpp::stanza::{Kind, Stanza};
pub(crate) use quotations::{DeletedMessages, content};

/// The client's `h` is beyond what was sent (XEP-0198 §4).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HandledTooHigh {
    /// The count that the client has reported.
    pub h: u32,
    /// The number of stanzas sent.
    pub send_count: u32,
}

/// A stanza that the client has not acknowledged. Only its bytes are kept, because resending needs nothing else.
#[derive(Debug, Clone)]
pub struct Sent {
    /// The stanza as it was written.
    pub bytes: Bytes,
    /// The archive position of the stored message that counts as delivered once this stanza is acknowledged, if any.
    pub debt: Option<i64>,
    /// Why the stanza was sent, which decides how it is counted and whether it bounces.
    pub origin: Origin,
    /// When it was queued.
    pub at: Timestamp,
}

impl Sent {
    fn cost_bytes(&self) -> usize {
        self.bytes.len() + STANZA_OVERHEAD_BYTES
    }

    /// The stanza as it is resent, with its original time.
    pub fn delayed(&self, host: &str) -> Option<Stanza> {
        let stanza = Stanza::parse_stored(self.bytes.clone()).ok()?;
        Some(with_delay(stanza, self.at, host))
    }

    /// Parses the stanza again, for passing it on if the client never acknowledges it.
    pub(crate) fn into_delivery(self) -> Option<Delivery> {
        Some(Delivery {
            stanza: Stanza::parse_stored(self.bytes).ok()?,
            debt: self.debt.map(Position),
            origin: self.origin,
            position: 0,
            step: Step::NONE,
            held_since: None,
        })
    }
}

/// Gives a message or presence a `<delay/>` from `host` unless it has one (XEP-0198 §4), so that a phone does not ring for an old
/// call.
pub(crate) fn with_delay(stanza: Stanza, at: Timestamp, host: &str) -> Stanza {
    if stanza.kind() == Kind::Iq || stanza.is_error() || stanza.has("delay", ns::DELAY) {
        return stanza;
    }
    let delay = Delay {
        unix_micros: at.0,
        from: Jid::parse(host).ok(),
        reason: Some("Resent".to_owned()),
    };
    let delay = delay.fragment();
    stanza.rewrite().append(&delay).build()
}

impl From<Delivery> for Sent {
    fn from(delivery: Delivery) -> Sent {
        Sent {
            bytes: delivery.stanza.into_bytes(),
            debt: delivery.debt.map(|position| position.0),
            origin: delivery.origin,
            at: eider_base::clock::timestamp(),
        }
    }
}

/// The stream management state of one session.
#[derive(Debug)]
pub struct StreamManagement {
    /// The id for resumption; `None` if the client did not ask for it.
    pub id: Option<String>,
    /// How long the session waits for its client.
    pub resume: Duration,
    /// Stanzas handled from the client, modulo 2³².
    pub handled: u32,
    /// Stanzas sent to the client, modulo 2³².
    pub sent: u32,
    /// Stanzas the client has acknowledged, modulo 2³².
    pub acknowledged: u32,
    /// When the newest acknowledged stanza was queued.
    pub acknowledged_to: Timestamp,
    /// The value of `acknowledged_to` before the session was restored, if known. After a failover it can be slightly later than
    /// the true time.
    pub restored_acknowledged_to: Option<Timestamp>,
    /// When the client last resumed.
    pub resumed_at: Timestamp,
    queue: VecDeque<Sent>,
    queue_bytes: usize,
    /// The size of the queued answers to the client's own requests. `queue_bytes` counts all other stanzas, so that neither kind
    /// can crowd out the other.
    answer_bytes: usize,
    /// Sent since the last request for an acknowledgement.
    unrequested: u32,
    unrequested_bytes: usize,
    /// Whether the next request is due however little was sent.
    is_urgent: bool,
    /// Whether an `<r/>` is unanswered.
    pub is_request_pending: bool,
}

impl StreamManagement {
    /// Creates the state with all counters at zero.
    pub fn new(id: Option<String>, resume: Duration) -> StreamManagement {
        StreamManagement {
            id,
            resume,
            handled: 0,
            sent: 0,
            acknowledged: 0,
            acknowledged_to: Timestamp(0),
            restored_acknowledged_to: None,
            resumed_at: Timestamp(0),
            queue: VecDeque::new(),
            queue_bytes: 0,
            answer_bytes: 0,
            unrequested: 0,
            unrequested_bytes: 0,
            is_urgent: false,
            is_request_pending: false,
        }
    }

    /// Restores the counters and the queue of a saved session.
    pub fn restored(
        id: String,
        resume: Duration,
        handled: u32,
        acknowledged: u32,
        queue: VecDeque<Sent>,
    ) -> StreamManagement {
        let sent = acknowledged.wrapping_add(u32::try_from(queue.len()).unwrap_or(u32::MAX));
        let queue_bytes = queue.iter().map(Sent::cost_bytes).sum();
        StreamManagement {
            handled,
            sent,
            acknowledged,
            queue,
            queue_bytes,
            ..StreamManagement::new(Some(id), resume)
        }
    }

    /// Notes a stanza that is written now.
    pub fn push(&mut self, delivery: Delivery) {
        let sent = Sent::from(delivery);
        self.sent = self.sent.wrapping_add(1);
        self.unrequested += 1;
        self.unrequested_bytes += sent.cost_bytes();
        *self.bytes_of(&sent) += sent.cost_bytes();
        self.queue.push_back(sent);
    }

    /// The counter that includes this stanza's bytes.
    fn bytes_of(&mut self, sent: &Sent) -> &mut usize {
        match sent.origin {
            Origin::Answer => &mut self.answer_bytes,
            Origin::Direct | Origin::Copy | Origin::Room | Origin::Push => &mut self.queue_bytes,
        }
    }

    /// Removes the stanzas that the client's count `h` newly acknowledges, and returns their [`Sent::debt`] positions.
    ///
    /// # Errors
    /// [`HandledTooHigh`] if `h` exceeds the stanzas sent. Counters wrap, so a smaller `h` than before is too high as well.
    pub fn acknowledge(&mut self, h: u32) -> Result<Vec<i64>, HandledTooHigh> {
        let newly = h.wrapping_sub(self.acknowledged);
        if newly as usize > self.queue.len() {
            return Err(HandledTooHigh {
                h,
                send_count: self.sent,
            });
        }
        self.acknowledged = h;
        let mut paid = Vec::new();
        for _ in 0..newly {
            let Some(sent) = self.queue.pop_front() else {
                break;
            };
            *self.bytes_of(&sent) -= sent.cost_bytes();
            self.acknowledged_to = sent.at;
            paid.extend(sent.debt);
        }
        if self.queue.is_empty() {
            // Free the buffer, so that an idle session holds no memory for it.
            self.queue = VecDeque::new();
        }
        Ok(paid)
    }

    /// Stanzas sent and not acknowledged, oldest first.
    pub fn unacknowledged(&self) -> &VecDeque<Sent> {
        &self.queue
    }

    /// The size of the unacknowledged stanzas, excluding answers.
    pub fn queue_bytes(&self) -> usize {
        self.queue_bytes
    }

    /// The size of the unacknowledged answers.
    pub(crate) fn answer_bytes(&self) -> usize {
        self.answer_bytes
    }

    /// Takes the queue, when the session ends.
    pub(crate) fn take_queue(&mut self) -> VecDeque<Sent> {
        self.queue_bytes = 0;
        self.answer_bytes = 0;
        std::mem::take(&mut self.queue)
    }

    /// Makes the next `<r/>` due as soon as none is pending.
    pub(crate) fn request_urgently(&mut self) {
        self.is_urgent = true;
    }

    /// Whether to send `<r/>` now. None may be pending. Also, the request must be urgent, or at least this many stanzas or bytes
    /// must have been sent since the last one.
    pub(crate) fn request_due(&self, stanzas: u32, bytes: usize) -> bool {
        !self.is_request_pending
            && (self.is_urgent || self.unrequested >= stanzas || self.unrequested_bytes >= bytes)
    }

    /// Whether no `<r/>` is pending, and stanzas were sent since the last one.
    pub(crate) fn has_unrequested(&self) -> bool {
        !self.is_request_pending && self.unrequested > 0
    }

    /// Records that `<r/>` was sent.
    pub(crate) fn note_request(&mut self) {
        self.is_request_pending = true;
        self.is_urgent = false;
        self.unrequested = 0;
        self.unrequested_bytes = 0;
    }

    /// Forgets a pending `<r/>`, because the session has a new stream.
    pub(crate) fn new_stream(&mut self) {
        self.is_request_pending = false;
        self.unrequested = u32::try_from(self.queue.len()).unwrap_or(u32::MAX);
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use eider_xmpp::stanza::Stanza;

    use super::*;

    fn delivery(debt: i64) -> Delivery {
        let bytes = Bytes::from_static(b"<message to='a@b/c'><body>x</body></message>");
        Delivery {
            debt: Some(Position(debt)),
            ..Delivery::direct(Stanza::parse_stored(bytes).expect("well-formed"))
        }
    }

    #[test]
    fn counters_wrap_and_acknowledgements_are_checked() {
        let mut sm = StreamManagement::new(None, Duration::from_secs(1));
        sm.acknowledged = u32::MAX;
        sm.sent = u32::MAX;
        sm.push(delivery(7));
        sm.push(delivery(8));
        assert_eq!(sm.sent, 1);
        assert_eq!(sm.acknowledge(0), Ok(vec![7]));
        assert_eq!(
            sm.acknowledge(2).err(),
            Some(HandledTooHigh {
                h: 2,
                send_count: 1
            })
        );
        assert_eq!(sm.acknowledge(1), Ok(vec![8]));
        assert_eq!(sm.queue_bytes(), 0);
        assert!(sm.acknowledge(0).is_err());
    }
}
