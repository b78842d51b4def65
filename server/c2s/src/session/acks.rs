//! Decides when a session answers its client's `<r/>`, and when it sends its own (XEP-0198 §4).
//!
//! Clients send `<r/>` right behind a message, so the answer waits until the stanzas before it are
//! handled, a deadline passes, or the next request arrives. It is then due until it is written.

use std::time::Duration;

use tokio::time::Instant;

/// The pending acknowledgements of one session, in both directions.
#[derive(Default)]
pub(super) struct Acks {
    /// The count of handled stanzas that covers all those before the client's last `<r/>`.
    awaited_count: u32,
    /// Separate from the count, because an `Option` would make every session larger.
    is_count_awaited: bool,
    answer_at: Option<Instant>,
    is_urgent: bool,
    answers_due: u8,
    has_unwritten_answer: bool,
    next_request_at: Option<Instant>,
    /// When the server's unanswered `<r/>` was sent.
    requested_at: Option<Instant>,
}

impl Acks {
    /// Records an `<r/>` that arrived behind `pending` stanzas which are not handled yet.
    pub fn on_request(&mut self, handled: u32, pending: u32) {
        self.awaited_count = handled.wrapping_add(pending);
        self.is_count_awaited = pending > 0;
    }

    /// Returns true, once, when all stanzas before the client's `<r/>` are handled.
    pub fn on_handled(&mut self, handled: u32) -> bool {
        let is_reached = self.is_count_awaited && self.awaited_count == handled;
        if is_reached {
            self.is_count_awaited = false;
        }
        is_reached
    }

    /// Keeps the next answer from being batched with other work.
    pub fn mark_urgent(&mut self) {
        self.is_urgent = true;
    }

    pub fn is_urgent(&self) -> bool {
        self.is_urgent
    }

    pub fn delay_answer(&mut self, until: Instant) {
        self.answer_at = Some(until);
    }

    pub fn has_delayed_answer(&self) -> bool {
        self.answer_at.is_some()
    }

    /// Whether an answer is delayed although it waits for no stanza.
    pub fn is_only_batched(&self) -> bool {
        self.has_delayed_answer() && !self.is_count_awaited
    }

    pub fn answer_at(&self) -> Option<Instant> {
        self.answer_at
    }

    /// Makes one more answer due. A count that is still awaited gets another answer later.
    pub fn queue_answer(&mut self) {
        self.answer_at = None;
        self.is_urgent = false;
        self.answers_due = self.answers_due.saturating_add(1);
    }

    pub fn has_due_answers(&self) -> bool {
        self.answers_due > 0
    }

    pub fn take_due_answers(&mut self) -> u8 {
        std::mem::take(&mut self.answers_due)
    }

    pub fn on_answer_buffered(&mut self) {
        self.has_unwritten_answer = true;
    }

    /// Returns whether the flushed output held an answer. Crash tests kill the server then.
    pub fn on_flushed(&mut self) -> bool {
        std::mem::take(&mut self.has_unwritten_answer)
    }

    /// Returns the time of the server's next `<r/>`. A scheduled request is never postponed.
    pub fn schedule_request(&mut self, at: impl FnOnce() -> Instant) -> Instant {
        *self.next_request_at.get_or_insert_with(at)
    }

    pub fn unschedule_request(&mut self) {
        self.next_request_at = None;
    }

    pub fn next_request_at(&self) -> Option<Instant> {
        self.next_request_at
    }

    pub fn start_request_timeout(&mut self, now: Instant) {
        self.requested_at = Some(now);
    }

    pub fn request_expires_at(&self, timeout: Duration) -> Option<Instant> {
        self.requested_at.map(|at| at + timeout)
    }

    pub fn on_request_answered(&mut self) {
        self.requested_at = None;
    }

    /// Forgets the server's requests, which the client can no longer answer.
    pub fn on_detached(&mut self) {
        self.next_request_at = None;
        self.requested_at = None;
    }

    /// Forgets the requests that the client sent on its previous stream.
    pub fn on_new_stream(&mut self) {
        self.is_count_awaited = false;
        self.answer_at = None;
        self.answers_due = 0;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn an_answer_waits_for_earlier_stanzas_while_the_count_wraps() {
        let mut acks = Acks::default();
        acks.on_request(u32::MAX, 2);
        acks.delay_answer(Instant::now());
        assert!(!acks.on_handled(0));
        assert!(!acks.is_only_batched());

        assert!(acks.on_handled(1));
        assert!(acks.is_only_batched());
        assert!(!acks.on_handled(1));
    }

    #[test]
    fn an_answer_at_the_deadline_is_followed_by_another() {
        let now = Instant::now();
        let mut acks = Acks::default();
        acks.on_request(0, 1);
        acks.delay_answer(now + SECOND);
        assert_eq!(acks.answer_at(), Some(now + SECOND));

        acks.queue_answer();
        assert_eq!(acks.answer_at(), None);
        assert_eq!(acks.take_due_answers(), 1);
        assert!(acks.on_handled(1));
    }

    #[test]
    fn more_output_does_not_postpone_a_request() {
        let now = Instant::now();
        let mut acks = Acks::default();
        acks.schedule_request(|| now);
        assert_eq!(acks.schedule_request(|| now + SECOND), now);
        assert_eq!(acks.next_request_at(), Some(now));
    }

    #[test]
    fn a_new_stream_inherits_no_request() {
        let now = Instant::now();
        let mut acks = Acks::default();
        acks.queue_answer();
        acks.on_request(0, 1);
        acks.delay_answer(now);
        acks.schedule_request(|| now);
        acks.start_request_timeout(now);
        assert_eq!(acks.request_expires_at(SECOND), Some(now + SECOND));

        acks.on_detached();
        acks.on_new_stream();
        assert_eq!(acks.answer_at(), None);
        assert_eq!(acks.next_request_at(), None);
        assert_eq!(acks.request_expires_at(SECOND), None);
        assert!(!acks.has_due_answers());
        assert!(!acks.on_handled(1));
    }

    #[test]
    fn the_counts_and_flags_fit_in_eight_bytes() {
        assert_eq!(size_of::<Acks>(), 3 * size_of::<Option<Instant>>() + 8);
    }
}
