//! A session's timeouts and keepalives. They share one timer, which is set to the nearest of the deadlines that `deadlines.rs`
//! lists.
//!
//! Code that records a deadline also calls `wake_at`. Each time the timer fires, all deadlines are checked, so firing early is
//! harmless.

use std::task::{Context, Poll};
use std::time::Duration;

use eider_config::ProbeKind;
use eider_xmpp::element::Element;
use eider_xmpp::ns;
use tokio::time::Instant;

use super::deadlines::{Attached, Detached, Timer, TimerInputs};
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
        // Receipts and read markers are held until a time that all sessions have in common, so that they share a commit.
        self.inbox.release();
        // After a restart or a lost session, messages are checked for duplicates for a while. Free that state once it expires.
        self.handle.resends.lock().forget_if_over(now);

        let mut inputs = self.timer_inputs(now);
        for timer in Timer::ALL {
            if !inputs.is_due(timer) {
                continue;
            }
            if let Progress::End(end) = self.on_due(timer, now) {
                return Progress::End(end);
            }
            inputs = self.timer_inputs(now);
        }

        let next = inputs.next_wake();
        self.set_timer(next);
        // The timer was reset: poll it once more, so that it wakes this task.
        Progress::Some
    }

    fn timer_inputs(&self, now: Instant) -> TimerInputs<'_> {
        let config = self.parts.config.borrow().clone();
        let seconds = |seconds: u32| Duration::from_secs(seconds.into());
        TimerInputs {
            now,
            deadlines: &self.deadlines,
            acks: &self.acks,
            detached: self.detached_at.map(|since| Detached {
                expires_at: self.expires_at(since),
                appears_offline_at: self.appears_offline_at(since),
                hibernates_at: self.hibernates_at(since),
                is_resuming: self.pending_resume.is_some(),
            }),
            attached: self.stream.as_ref().map(|stream| Attached {
                blocked_since: stream.blocked_since,
                last_read: stream.last_read,
                write_timeout: seconds(config.limits.write_timeout_seconds),
                probe_interval: seconds(config.keepalive.interval_seconds),
                probe_timeout: seconds(config.keepalive.timeout_seconds),
                is_congested: self.is_congested(),
                holds_back_input: self.holds_back_input(),
            }),
        }
    }

    /// Handles a timer that is due. Each arm must end the timer or move its deadline into the future.
    fn on_due(&mut self, timer: Timer, now: Instant) -> Progress {
        match timer {
            Timer::Expiry => return Progress::End(SessionEnd::ResumeTimeout),
            Timer::AppearOffline => self.parts.presence.set_appears_offline(&self.handle, true),
            Timer::Hibernate => {
                self.client_state.deactivate();
                self.pause_subscriptions();
            }
            Timer::Answer => self.send_acknowledgement(),
            Timer::Request => self.request_ack_now(),
            Timer::WriteStall => return self.on_connection_lost("client takes nothing"),
            // The client may leave the server's `<r/>` unanswered, unless so much is unacknowledged that it can get nothing more.
            Timer::RequestTimeout if self.waits_for_acknowledgement() => {
                return self.on_connection_lost("client acknowledges nothing");
            }
            Timer::RequestTimeout => self.acks.start_request_timeout(now),
            Timer::ForgetPing => {
                self.deadlines.forget_ping();
            }
            Timer::ProbeTimeout => return self.on_connection_lost("no answer to a probe"),
            // While the socket is not read, the answer to a ping would go unnoticed.
            Timer::Probe if self.holds_back_input() => self.probe(ProbeKind::Whitespace, now),
            Timer::Probe => {
                let kind = self.parts.config.borrow().keepalive.kind;
                self.probe(kind, now);
            }
            Timer::ReadPause | Timer::CatchUp => {}
        }
        Progress::Some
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
