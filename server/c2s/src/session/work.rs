//! Processes the inbox. Items start in order and complete in order, and count as handled when they complete.

use std::pin::Pin;
use std::task::{Context, Poll};

use eider_xmpp::stanza::Kind;

use super::{Move, Session, SessionEnd};
use crate::inbox::{Entry, Item, State};
use crate::router::{After, Step};

impl Session {
    /// Starts the items that may start, and completes those that are finished.
    pub(super) fn poll_inbox(&mut self, cx: &mut Context<'_>) -> Move {
        let mut moved = false;
        loop {
            moved |= self.begin();
            if self.begun_over_bound > self.limits.inbox_stanzas {
                return Move::End(SessionEnd::Overflow);
            }
            match self.poll_head(cx) {
                Move::None
                    if self.parts.sessions.hooks.filters_stanzas()
                        && self.inbox.poll_filter(cx) =>
                {
                    moved = true
                }
                Move::None => break,
                Move::Some => moved = true,
                Move::End(end) => return Move::End(end),
            }
        }
        if self.inbox.is_empty() && self.pending_resume.is_some() && self.gaps.check.is_none() {
            if let Move::End(end) = self.take_over() {
                return Move::End(end);
            }
            moved = true;
        }
        let parting = self.parting.as_mut().filter(|_| self.inbox.is_empty());
        if let Some(done) = parting.and_then(|parting| parting.done.take()) {
            let _ = done.send(self.can_move());
        }
        if self.inbox.is_empty() && self.draining {
            return Move::End(SessionEnd::Drained);
        }
        if moved { Move::Some } else { Move::None }
    }

    /// Whether the client has so much unacknowledged data that it gets no more until it acknowledges.
    pub(super) fn waits_for_acknowledgement(&self) -> bool {
        self.sm.is_some()
            && (self.is_asking_too_much() || self.held_bytes() >= self.limits.queue_bytes / 2)
    }

    /// Whether the answers that the client has not taken have reached the session's queue limit.
    fn is_asking_too_much(&self) -> bool {
        self.answer_bytes() >= self.limits.queue_bytes
    }

    /// Nothing starts while the client does not take its earlier answers. If that would wait forever, the items start anyway, so
    /// that an acknowledgement behind them can be read or the inbox can empty.
    fn may_begin(&self) -> bool {
        let waits = self.is_congested() || (self.is_asking_too_much() && !self.is_inbox_full());
        self.must_finish_inbox() || !waits
    }

    /// Whether the stream is gone or about to go, so that the inbox must empty even if the client reads nothing.
    pub(super) fn must_finish_inbox(&self) -> bool {
        self.draining
            || self.parting.is_some()
            || self.pending_resume.is_some()
            || self.wire.is_none()
    }

    /// Routes every item that may start. While unread answers exceed the limit, all stanzas except messages are refused.
    fn begin(&mut self) -> bool {
        let mut begun = false;
        if !self.may_begin() {
            return begun;
        }
        let refuses = self.is_asking_too_much();
        while let Some((entry, turn)) = self.inbox.startable() {
            begun = true;
            self.begun_over_bound += usize::from(refuses);
            if refuses && entry.stanza.kind() != Kind::Message {
                self.parts.router.not_stored(&self.handle, &entry.stanza);
                entry.state = State::Finished;
                continue;
            }
            let (router, stanza) = (&self.parts.router, &entry.stanza);
            let is_new = !std::mem::replace(&mut entry.is_filtered, true);
            if is_new && let Some(filter) = router.filter(&self.handle, stanza) {
                entry.state = State::Filtering(filter);
                continue;
            }
            entry.state = match router.route(&self.handle, stanza, turn) {
                Step::Done => State::Finished,
                Step::Committing(answer) => State::Committing(answer),
                Step::Run(future) => State::Running(future),
            };
        }
        begun
    }

    fn poll_head(&mut self, cx: &mut Context<'_>) -> Move {
        match self.inbox.head() {
            None => Move::None,
            Some(Item::End(end)) => Move::End(end.clone()),
            Some(Item::Stanza(entry)) => match poll_entry(entry, cx) {
                Poll::Pending => Move::None,
                Poll::Ready(Completion::Again) => {
                    entry.state = State::Unread;
                    Move::Some
                }
                Poll::Ready(ended) => {
                    self.end_head(&ended);
                    Move::Some
                }
            },
        }
    }

    /// Completes the oldest item: reports a failure to its sender, then counts it as handled.
    fn end_head(&mut self, ended: &Completion) {
        let Some(Item::Stanza(entry)) = self.inbox.pop() else {
            return;
        };
        match ended {
            Completion::NotStored => self.parts.router.not_stored(&self.handle, &entry.stanza),
            Completion::Unconfirmed => self.parts.router.unconfirmed(&self.handle, &entry.stanza),
            Completion::Handled | Completion::Again => {}
        }
        if let Some(read_at) = entry.read_at {
            let histogram = self.parts.metrics.stanza_seconds.of(entry.stanza.kind());
            histogram.observe(read_at.elapsed().as_secs_f64());
        }
        // An IQ can make the session unavailable too (XEP-0186 §3.2).
        if entry.stanza.kind() != Kind::Message {
            self.after_presence();
        }
        if entry.counted {
            self.count_handled();
        }
    }

    fn count_handled(&mut self) {
        let Some(sm) = self.sm.as_mut() else { return };
        sm.handled = sm.handled.wrapping_add(1);
        if self.acknowledge_at == Some(sm.handled) {
            self.acknowledge_at = None;
            self.send_acknowledgement();
        }
    }
}

enum Completion {
    Handled,
    NotStored,
    Unconfirmed,
    Again,
}

fn poll_entry(entry: &mut Entry, cx: &mut Context<'_>) -> Poll<Completion> {
    match &mut entry.state {
        State::Unread => Poll::Pending,
        State::Finished => Poll::Ready(Completion::Handled),
        // Without an answer, another member may have stored the message.
        State::Committing(answer) => Pin::new(answer).poll(cx).map(|answer| match answer {
            Ok(Ok(_)) => Completion::Handled,
            Ok(Err(_)) => Completion::NotStored,
            Err(_) => Completion::Unconfirmed,
        }),
        State::Filtering(future) | State::Running(future) => {
            future.as_mut().poll(cx).map(|after| match after {
                After::Done => Completion::Handled,
                After::Reroute => Completion::Again,
            })
        }
    }
}
