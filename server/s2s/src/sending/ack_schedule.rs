//! Decides when a server stream requests its next acknowledgement, or sends the ping that replaces the request.

use std::time::Duration;

use tokio::time::Instant;

use crate::queue::Queue;

/// The pause between an acknowledgement and the next request. Each costs both servers about as much as a message.
const ACK_REQUEST_PAUSE: Duration = Duration::from_millis(100);
/// The pause if the remote server has not handled all stanzas yet.
const ACK_RETRY_PAUSE: Duration = Duration::from_secs(1);
/// After this many stanzas, an acknowledgement is requested without a pause.
const ACK_REQUEST_STANZAS: u64 = 200;

/// Spaces out the requests, so that one covers many stanzas. A *suspect*, which is sent singly, does not wait, because its queue
/// sends nothing else until it is confirmed.
pub(super) struct AckSchedule {
    pause_ends_at: Instant,
    stanzas_until_request: u64,
    has_unrequested_suspect: bool,
    was_last_request_for_suspect: bool,
}

impl AckSchedule {
    /// The first request is due at once.
    pub(super) fn new(now: Instant) -> AckSchedule {
        AckSchedule {
            pause_ends_at: now,
            stanzas_until_request: 0,
            has_unrequested_suspect: false,
            was_last_request_for_suspect: false,
        }
    }

    pub(super) fn pause_ends_at(&self) -> Instant {
        self.pause_ends_at
    }

    pub(super) fn is_due(&self, now: Instant) -> bool {
        self.has_unrequested_suspect || self.stanzas_until_request == 0 || self.pause_ends_at <= now
    }

    /// Counts a stanza that was just taken from `queue`.
    pub(super) fn on_sent(&mut self, queue: &Queue) {
        self.stanzas_until_request = self.stanzas_until_request.saturating_sub(1);
        self.has_unrequested_suspect |= queue.is_sending_singly();
    }

    pub(super) fn on_requested(&mut self) {
        self.was_last_request_for_suspect = std::mem::take(&mut self.has_unrequested_suspect);
    }

    /// Starts the pause. `is_behind` means that the answer does not cover all stanzas that were sent before the request.
    pub(super) fn on_answered(&mut self, is_behind: bool, now: Instant) {
        // A request right behind a suspect leaves no time to handle it, so that answer does not show a slow server.
        let pause = if is_behind && !self.was_last_request_for_suspect {
            ACK_RETRY_PAUSE
        } else {
            ACK_REQUEST_PAUSE
        };
        self.pause_ends_at = now + pause;
        self.stanzas_until_request = ACK_REQUEST_STANZAS;
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use bytes::Bytes;
    use eider_core::sessions::federation::Outbound;
    use eider_xmpp::stanza::Stanza;

    use super::*;
    use crate::queue::{QueueLimits, QueuedStanza, SUSPECTS};

    /// A queue with `suspects` stanzas that are sent singly, and an ordinary one behind them.
    fn queue_with(suspects: usize) -> Queue {
        let limits = QueueLimits {
            stanzas: usize::MAX,
            bytes: usize::MAX,
            all_bytes: usize::MAX,
        };
        let queue = Queue::new(Arc::default());
        for _ in 0..=suspects {
            let xml = Bytes::from_static(b"<message from='a@h' to='b@x'/>");
            let stanza = Stanza::parse_stored(xml).expect("well-formed");
            assert!(queue.push(Outbound::best_effort(stanza), limits).is_ok());
        }
        queue.send_singly(suspects);
        queue
    }

    fn send(queue: &Queue, schedule: &mut AckSchedule) -> QueuedStanza {
        let queued = queue.take().expect("the previous one is confirmed");
        schedule.on_sent(queue);
        queued
    }

    #[test]
    fn only_suspects_skip_the_pause() {
        let now = Instant::now();
        let queue = queue_with(SUSPECTS);
        let mut schedule = AckSchedule::new(now);
        for _ in 0..SUSPECTS {
            let suspect = send(&queue, &mut schedule);
            assert!(schedule.is_due(now));
            schedule.on_requested();
            queue.done(&suspect);
            schedule.on_answered(false, now);
        }

        send(&queue, &mut schedule);
        assert!(!schedule.is_due(now));
        assert!(schedule.is_due(now + ACK_REQUEST_PAUSE));
    }

    #[test]
    fn the_answer_to_an_earlier_request_does_not_delay_a_suspect() {
        let now = Instant::now();
        let mut schedule = AckSchedule::new(now);
        schedule.on_requested();
        send(&queue_with(1), &mut schedule);
        schedule.on_answered(false, now);
        assert!(schedule.is_due(now));
    }

    #[test]
    fn an_unhandled_suspect_is_requested_again_after_growing_pauses() {
        let now = Instant::now();
        let mut schedule = AckSchedule::new(now);
        send(&queue_with(1), &mut schedule);
        for pause in [ACK_REQUEST_PAUSE, ACK_RETRY_PAUSE, ACK_RETRY_PAUSE] {
            schedule.on_requested();
            schedule.on_answered(true, now);
            assert!(!schedule.is_due(now));
            assert_eq!(schedule.pause_ends_at(), now + pause);
        }
    }
}
