//! Processes the inbox, the queue of stanzas read from the client.
//!
//! To *start* a stanza is to pass it to the external filters, if there are any, and then to the router. To *complete* it is to
//! remove it from the inbox once its work is done. Only then does it count as handled for stream management (`sm`, XEP-0198).
//! Items complete in order. The inbox decides which of them may be in progress together.
//!
//! Requests cause output, so a client that does not take its *answers* is slowed down in three stages. Once the answers that it
//! has not read or acknowledged reach `queue_bytes`, nothing starts. If the inbox then fills up, the session stops reading and
//! would never see an acknowledgement, so items start again, but all except messages are refused. If more than `inbox_stanzas`
//! items start in this way without an acknowledgement, the session ends.
//!
//! Receipts and read markers can be held in the inbox until the next tick, so that they share a commit.

use std::task::Context;

use eider_base::clock;
use eider_xmpp::payload::visible::is_only_chat_state;
use eider_xmpp::stanza::Kind;

use super::{Progress, Session, SessionEnd};
use crate::inbox::{Completion, State};
use crate::router::Step;

impl Session {
    /// Starts the items that may start, and completes those that are finished.
    pub(super) fn poll_inbox(&mut self, cx: &mut Context<'_>) -> Progress {
        // Held stanzas must not delay the emptying of the inbox, or fill it so far that the session stops reading.
        if self.must_finish_inbox() || self.is_inbox_half_full() {
            self.inbox.release();
        }

        let mut progressed = false;
        let mut has_completed = false;
        loop {
            progressed |= self.start_items();
            // The client keeps sending although it does not take its answers. An acknowledgement would have reset this count.
            if self.started_over_limit > self.limits.inbox_stanzas {
                return Progress::End(SessionEnd::Overflow);
            }

            // While a message waits for its commit, a later one may be waiting for the external filters. Polling them here lets
            // that message be routed without waiting for the commit.
            let has_advanced = self.finish_next(cx)
                || (self.parts.sessions.hooks.filters_stanzas() && self.inbox.poll_filter(cx));
            has_completed |= self.complete_handled();
            if let Some(end) = self.inbox.reached_end() {
                return Progress::End(end.clone());
            }
            if !has_advanced {
                break;
            }
            progressed = true;
        }

        self.publish_wait(has_completed);

        // A new stream that wants to resume this session waits until the inbox is empty, and until the background checks for
        // gaps have finished.
        let is_checked = self.gaps.check.is_none() && self.gaps.replay_check.is_none();
        if self.inbox.is_empty() && self.pending_resume.is_some() && is_checked {
            if let Progress::End(end) = self.attach_pending_stream() {
                return Progress::End(end);
            }
            progressed = true;
        }

        // A move to another cluster member also waits for an empty inbox, and takes a new stream along.
        if self.inbox.is_empty()
            && self.pending_resume.is_none()
            && let Some(pending) = self.pending_move.as_mut()
            && let Some(done) = pending.done.take()
        {
            let _ = done.send(self.can_move());
        }
        if self.inbox.is_empty() && self.draining {
            return Progress::End(SessionEnd::Drained);
        }

        if progressed {
            Progress::Some
        } else {
            Progress::None
        }
    }

    /// Shows for how long the inbox has not moved. The time in which the client does not take its output is left out, because
    /// stanzas do not start then, and handlers with long answers pause.
    fn publish_wait(&self, has_completed: bool) {
        let oldest = match self.inbox.waiting_for_server() {
            Some(_) if self.is_congested() || self.waits_for_acknowledgement() => None,
            oldest => oldest,
        };
        self.handle.about.inbox_wait.update(oldest, has_completed);
    }

    fn is_inbox_half_full(&self) -> bool {
        let limits = self.limits;
        self.inbox
            .is_full(limits.inbox_stanzas / 2, limits.inbox_bytes / 2)
    }

    /// Whether the client has left so much data unacknowledged that it gets no more until it acknowledges. Answers and other
    /// stanzas are counted separately.
    pub(super) fn waits_for_acknowledgement(&self) -> bool {
        self.sm.is_some()
            && (self.is_answer_queue_full() || self.held_bytes() >= self.limits.queue_bytes / 2)
    }

    /// Whether the answers to the client's requests that it has not read or acknowledged have reached the session's queue limit.
    fn is_answer_queue_full(&self) -> bool {
        self.answer_bytes() >= self.limits.queue_bytes
    }

    /// Whether new items may start. They wait while too much output has not been written to the socket (`is_congested`). They
    /// also wait while the answers are at their limit, unless the inbox is full: the session could then not read the client's
    /// acknowledgement. They never wait if the inbox must be emptied.
    fn may_start_items(&self) -> bool {
        let waits = self.is_congested() || (self.is_answer_queue_full() && !self.is_inbox_full());
        self.must_finish_inbox() || !waits
    }

    /// Whether the stream is gone or about to go, so that the inbox must empty even if the client reads nothing.
    pub(super) fn must_finish_inbox(&self) -> bool {
        self.draining
            || self.pending_move.is_some()
            || self.pending_resume.is_some()
            || self.stream.is_none()
    }

    /// Routes every item that may start, and returns whether there was one. While unread answers exceed the limit, all stanzas
    /// except messages are refused with `resource-constraint`.
    fn start_items(&mut self) -> bool {
        if !self.may_start_items() {
            return false;
        }

        let mut has_started = false;
        let is_over_limit = self.is_answer_queue_full();
        while let Some((entry, turn)) = self.inbox.startable() {
            has_started = true;
            self.started_over_limit += usize::from(is_over_limit);
            if is_over_limit && entry.stanza.kind() != Kind::Message {
                // `resource-constraint` suits any kind of stanza.
                self.parts.router.not_stored(&self.handle, &entry.stanza);
                entry.state = State::Finished;
                continue;
            }

            let router = &self.parts.router;
            let stanza = &entry.stanza;
            // A stanza can be routed several times, but the external filters see it only once.
            let is_new = !std::mem::replace(&mut entry.is_filtered, true);
            if is_new && let Some(filter) = router.filter(&self.handle, stanza) {
                entry.state = State::Filtering(filter);
                continue;
            }

            entry.state = match router.route(&self.handle, stanza, turn) {
                Step::Done => State::Finished,
                Step::Committing(answer) => State::Committing(answer),
                Step::Queueing(wait) => State::Queueing(wait),
                Step::Run(future) => {
                    let metrics = &self.parts.metrics;
                    State::Running(self.catching_up.count(metrics, self.handle.since, future))
                }
            };
        }
        has_started
    }

    /// Polls the stanzas in progress, and returns whether the work on one has ended. Its sender is told of a failure.
    fn finish_next(&mut self, cx: &mut Context<'_>) -> bool {
        let Some((entry, completion)) = self.inbox.poll_lanes(cx) else {
            return false;
        };

        match completion {
            Completion::Reroute | Completion::Queued => return true,
            Completion::NotStored => self.parts.router.not_stored(&self.handle, &entry.stanza),
            Completion::Unconfirmed => self.parts.router.unconfirmed(&self.handle, &entry.stanza),
            Completion::Handled => {}
        }

        if let Some(read_at) = entry.read_at {
            let histogram = self.parts.metrics.stanza_seconds.of(entry.stanza.kind());
            histogram.observe(read_at.elapsed().as_secs_f64());
        }
        // The stanza may have changed the session's availability. Besides a presence, an IQ can do that (XEP-0186 §3.2).
        if entry.stanza.kind() != Kind::Message {
            self.after_presence();
        }
        true
    }

    /// Completes the handled stanzas that have no other before them, and returns whether there was one.
    fn complete_handled(&mut self) -> bool {
        let mut has_completed = false;
        while let Some(entry) = self.inbox.pop_handled() {
            has_completed = true;
            // Stream management counts only the stanzas that were read after it was enabled.
            if entry.counted {
                if !is_only_chat_state(&entry.stanza) {
                    self.acks.mark_urgent();
                }
                self.count_handled();
            }
        }
        has_completed
    }

    /// Counts a stanza as handled, and answers an `<r/>` that waited for it.
    fn count_handled(&mut self) {
        let Some(sm) = self.sm.as_mut() else { return };
        sm.handled = sm.handled.wrapping_add(1);
        if !self.acks.on_handled(sm.handled) {
            return;
        }

        // In a cluster, an acknowledgement costs a round trip to the session's mirror. One that covers only chat states can
        // therefore wait for a tick.
        let can_wait = self.mirrored.is_some() && !self.acks.is_urgent();
        if can_wait && let Some(delay) = self.parts.ticks.delay(clock::timestamp()) {
            self.acknowledge_within(delay);
        } else {
            self.send_acknowledgement();
        }
    }
}
