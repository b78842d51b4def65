//! A session's timeouts and keepalives. They share one timer, which is set to the nearest deadline.
//!
//! Code that records a deadline also calls `wake_at`. Each time the timer fires, all deadlines are checked, so firing early is
//! harmless.

use std::task::{Context, Poll};
use std::time::Duration;

use eider_config::ProbeKind;
use eider_xmpp::element::Element;
use eider_xmpp::ns;
use tokio::time::Instant;

use super::deadlines::IDLE_INTERVAL;
use super::{Progress, Session, SessionEnd};

impl Session {
    /// Ensures that the session checks its deadlines no later than `at`.
    pub(super) fn wake_at(&mut self, at: Instant) {
        if self.deadlines.is_before_timer(at) {
            self.set_timer(at);
        }
    }

    fn set_timer(&mut self, at: Instant) {
        self.deadlines.on_timer_set(at);
        self.timer.as_mut().reset(at);
    }

    pub(super) fn poll_timer(&mut self, cx: &mut Context<'_>) -> Progress {
        if self.timer.as_mut().poll(cx) == Poll::Pending {
            return Progress::None;
        }
        let now = Instant::now();
        let progressed = self.handle_deadlines(now);
        self.set_timer(self.next_deadline(now));
        match progressed {
            // The timer was reset: poll it once more, so that it wakes this task.
            Progress::None => Progress::Some,
            progressed => progressed,
        }
    }

    /// Handles the deadlines that have passed at `now`.
    ///
    /// The client may leave the server's `<r/>` unanswered, which only restarts that timeout, unless so much is
    /// unacknowledged that it can get nothing more.
    fn handle_deadlines(&mut self, now: Instant) -> Progress {
        // Receipts and read markers are held until a time that all sessions have in common, so that they share a commit.
        self.inbox.release();
        // After a restart or a lost session, messages are checked for duplicates for a while. Free that state once it expires.
        self.handle.resends.lock().forget_if_over(now);
        if let Some(since) = self.detached_at {
            if now >= self.expires_at(since) && self.pending_resume.is_none() {
                return Progress::End(SessionEnd::ResumeTimeout);
            }
            if self.appears_offline_at(since).is_some_and(|at| now >= at) {
                self.parts.presence.set_appears_offline(&self.handle, true);
            }
            if self.hibernates_at(since).is_some_and(|at| now >= at) {
                self.client_state.deactivate();
                self.pause_subscriptions();
            }
            return Progress::None;
        }
        if self.acks.must_answer(now) {
            self.send_acknowledgement();
        }
        if self.acks.must_request(now) {
            self.request_ack_now();
        }
        let config = self.parts.config.borrow().clone();
        let Some(stream) = &self.stream else {
            return Progress::None;
        };
        let write_timeout = self.write_timeout();
        if stream
            .blocked_since
            .is_some_and(|since| now >= since + write_timeout)
        {
            return self.on_connection_lost("client takes nothing");
        }
        if self.acks.has_request_timed_out(now, write_timeout) {
            if self.waits_for_acknowledgement() {
                return self.on_connection_lost("client acknowledges nothing");
            }
            self.acks.start_request_timeout(now);
        }
        // Do not probe a client that has not read its pending output.
        if self.is_congested() {
            self.deadlines.forget_ping();
            return Progress::None;
        }
        // While the socket is not read, the answer to a ping would go unnoticed.
        let kind = if self.holds_back_input() {
            self.deadlines.forget_ping();
            ProbeKind::Whitespace
        } else {
            config.keepalive.kind
        };
        let probe_timeout = Duration::from_secs(config.keepalive.timeout_seconds.into());
        let ping_expires_at = self.deadlines.ping_expires_at(probe_timeout);
        if ping_expires_at.is_some_and(|at| now >= at) {
            return self.on_connection_lost("no answer to a probe");
        }
        let interval = Duration::from_secs(config.keepalive.interval_seconds.into());
        if !interval.is_zero() && ping_expires_at.is_none() && now >= stream.last_read + interval {
            self.probe(kind, now);
        }
        Progress::None
    }

    /// The time at which the timer must fire next.
    fn next_deadline(&self, now: Instant) -> Instant {
        let config = self.parts.config.borrow();
        let mut next = now + IDLE_INTERVAL;
        if let Some(since) = self.detached_at {
            next = next.min(self.waiting_deadline(since));
            return self.deadlines.next_wake(now, next);
        }
        let seconds = |seconds: u32| Duration::from_secs(seconds.into());
        if let Some(at) = self.acks.next_send_at() {
            next = next.min(at);
        }
        if let Some(stream) = &self.stream {
            let timeout = seconds(config.limits.write_timeout_seconds);
            if let Some(since) = stream.blocked_since {
                next = next.min(since + timeout);
            }
            if let Some(at) = self.acks.request_expires_at(timeout) {
                next = next.min(at);
            }
            if config.keepalive.interval_seconds > 0 {
                let probe_timeout = seconds(config.keepalive.timeout_seconds);
                next = next.min(match self.deadlines.ping_expires_at(probe_timeout) {
                    // A congested session is not probed, so only check again after one interval.
                    _ if self.is_congested() => now + seconds(config.keepalive.interval_seconds),
                    Some(at) => at,
                    None => stream.last_read + seconds(config.keepalive.interval_seconds),
                });
            }
        }

        self.deadlines.next_wake(now, next)
    }

    /// Checks whether a silent client is still connected (XEP-0199 §4.1, RFC 6120 §4.6.1).
    fn probe(&mut self, kind: ProbeKind, now: Instant) {
        let with_sm = self.sm.is_some();
        let Some(stream) = self.stream.as_mut() else {
            return;
        };
        match kind {
            // A space needs no answer. It is sent every interval, and the write fails if the connection is broken.
            ProbeKind::Whitespace => {
                stream.keep_alive();
                stream.last_read = now;
            }
            ProbeKind::Ping if with_sm => {
                stream.send(format!("<r xmlns='{}'/>", ns::SM).as_bytes());
                if let Some(sm) = self.sm.as_mut() {
                    sm.note_request();
                }
                self.acks.start_request_timeout(now);
                self.deadlines.on_ping_sent(now);
            }
            ProbeKind::Ping => {
                let ping = Element::new("iq", ns::CLIENT)
                    .with_attr("type", "get")
                    .with_attr("id", "keepalive")
                    .with_attr("from", self.handle.bare.domain())
                    .with_attr("to", self.handle.full.as_str())
                    .with_child(Element::new("ping", ns::PING))
                    .to_xml();
                stream.send(ping.as_bytes());
                self.deadlines.on_ping_sent(now);
            }
        }
    }
}
