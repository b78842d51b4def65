//! XEP-0198 §5: a disconnected session waits for its client, and is resumed on a new stream.
//!
//! `h` is the number of stanzas that one side has handled. On resumption each side reports its `h`, and the other resends the
//! rest.
//!
//! A new stream either comes from a client that `Asked` to resume, or was `Carried` along, still connected, when the session
//! moved from another cluster member or that member failed (`following.rs`). It waits in `pending_resume` until the session has
//! handled the stanzas that it has already read.
//!
//! A resumption promises the client that nothing was lost, so the session ends instead in two cases. First, the client's `h`
//! may show that it has received stanzas which the restored copy of the session lacks, as a mirror can after a failover.
//! Second, the session may have a gap.

use std::sync::atomic::Ordering;
use std::time::{Duration, UNIX_EPOCH};

use eider_base::tasks;
use eider_core::sessions::SessionHandle;
use eider_core::sessions::control::Resume;
use eider_muc::Follow;
use eider_net::stream::Inline;
use eider_net::stream::client_stream::ClientStream;
use eider_xmpp::element::Element;
use eider_xmpp::error::StreamError;
use eider_xmpp::ns;
use eider_xmpp::stanza::Stanza;
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::{Progress, Session, SessionEnd, deliver, frames};
use crate::bind;
use crate::stream_management::Sent;

impl Session {
    /// Detaches and returns the stream, while the session continues. Returns `None` if there is no stream.
    pub(super) fn detach(&mut self) -> Option<Box<ClientStream>> {
        let mut stream = self.stream.take()?;
        // The next stream continues this traffic meter, so that resuming does not reset the client's traffic limit.
        self.meter = Some(Box::new(stream.meter().clone()));
        self.parts.metrics.sessions_waiting.inc();
        // XEP-0352 §5: a resumed client is active until it reports otherwise.
        self.handle.about.inactive.store(false, Ordering::Relaxed);
        self.deadlines.forget_ping();
        self.acks.on_detached();
        // Stanzas held back by client state indication are resent with the unacknowledged ones.
        for delivery in self.client_state.activate() {
            self.queue_output(delivery);
        }
        Some(stream)
    }

    /// Starts the resumption timeout, and records it in the handle for administrators.
    pub(super) fn start_waiting(&mut self) {
        let now = Instant::now();
        self.detached_at = Some(now);
        if self.sm.is_none() {
            return;
        }
        let since = eider_base::clock::now().duration_since(UNIX_EPOCH);
        // A restored session may have been disconnected for `prior_wait` before it was restored. That time counts as waiting.
        let since = since.unwrap_or_default().saturating_sub(self.prior_wait);
        self.set_waiting(since.as_secs(), (since + self.resume_time()).as_secs());
        self.note_waiting_changed();
        self.wake_at(now);
    }

    /// Attaches the stream that is waiting to resume. Called when the inbox is empty, so that the server's `h` includes all
    /// stanzas that were read from the previous stream.
    pub(super) fn attach_pending_stream(&mut self) -> Progress {
        let Some(resume) = self.pending_resume.take() else {
            return Progress::None;
        };
        // The session could not expire while the stream waited. If the resumption fails, it can again.
        self.wake_at(Instant::now());
        self.end_hibernation();
        match *resume {
            // In these two cases the stream is put back, so that `finish` tells it that the resumption failed.
            (_, Resume::Asked { h, .. }) if self.has_passed_copy(h) => {
                self.pending_resume = Some(resume);
                return Progress::End(SessionEnd::Lost("restored behind its client"));
            }
            (_, Resume::Asked { .. }) if self.handle.mailbox.gap().is_some() => {
                self.pending_resume = Some(resume);
                return Progress::End(SessionEnd::Lost("missed stanzas"));
            }
            (
                stream,
                Resume::Asked {
                    previd,
                    h,
                    inline,
                    failed,
                },
            ) => self.resume(stream, previd, h, inline, failed),
            (stream, Resume::Carried(transfer)) if self.is_behind(&transfer) => {
                refuse(stream, None);
            }
            (stream, Resume::Carried(transfer)) if transfer.after_failure().is_some() => {
                return self.take_followed(stream, transfer);
            }
            (stream, Resume::Carried(transfer)) => _ = self.take_carried(stream, transfer),
        }
        Progress::Some
    }

    /// Whether a client with the count `h` has received stanzas that the restored copy of its session did not have. The counters
    /// wrap around, so their difference is compared as a signed number.
    pub(super) fn has_passed_copy(&self, h: u32) -> bool {
        self.reachable_count
            .is_some_and(|reachable| h.wrapping_sub(reachable).cast_signed() > 0)
    }

    /// Resumes the session on `stream`: applies the client's count `h`, sends `<resumed/>`, and resends the unacknowledged
    /// stanzas. `inline` is set if the request is part of a SASL2 login. `failed` returns the stream to the login, which can then
    /// bind a resource instead.
    fn resume(
        &mut self,
        mut stream: ClientStream,
        previd: String,
        h: u32,
        inline: Option<Box<Inline>>,
        failed: oneshot::Sender<ClientStream>,
    ) {
        // The server may not have noticed yet that the previous stream is broken. That stream is closed now.
        if let Some(earlier) = self.detach() {
            tasks::spawn(bind::superseded(*earlier));
        }
        let Some(sm) = self.sm.as_mut() else {
            return drop(failed.send(stream));
        };
        let paid = match sm.acknowledge(h) {
            Ok(paid) => paid,
            Err(error) => {
                // If the session had a stream until just now, its resumption timeout has not been started yet.
                if self.detached_at.is_none() {
                    self.start_waiting();
                }
                // A SASL2 login gets its stream back, and goes on to bind a resource. Any other stream is closed with an error.
                if inline.is_some() {
                    return drop(failed.send(stream));
                }
                self.parts.metrics.resumption_failures.inc();
                let error = frames::handled_too_high(error.h, error.send_count);
                return refuse(stream, Some(error));
            }
        };
        sm.new_stream();
        sm.apply_queued_retractions();
        sm.resumed_at = eider_base::clock::timestamp();
        let resumed = Element::new("resumed", ns::SM)
            .with_attr("previd", previd.as_str())
            .with_attr("h", sm.handled.to_string());
        let answer = match inline {
            Some(inline) => inline.success(self.handle.full.as_str(), Some(&resumed)),
            None => resumed.to_xml(),
        };
        stream.send(answer.as_bytes());
        // Resent messages and presence get a `<delay/>` with their original time. Bytes that cannot be parsed are sent as they
        // are.
        for sent in sm.unacknowledged() {
            match sent.delayed(self.handle.bare.domain()) {
                Some(stanza) => deliver::write(&mut stream, &self.handle, &stanza),
                None => stream.send(&sent.bytes),
            }
        }
        self.parts.metrics.resumptions.inc();
        self.pay(paid.into_iter());
        self.reattach(stream, &previd);
        self.request_ack_now();
        // Rooms now send what they held back while the client was away.
        self.parts.presence.awake(&self.handle);
        tracing::info!(jid = %self.handle.full, "session resumed");
    }

    /// Attaches a new stream to the session with this resumption id, and ends its waiting state.
    pub(super) fn reattach(&mut self, mut stream: ClientStream, id: &str) {
        self.reachable_count = None;
        self.recover_after_failover(id);
        let peer = Some(stream.peer.ip());
        if self.handle.peer() != peer {
            self.handle.set_peer(peer);
            // The mirror has the address too.
            self.handle.changed();
        }
        if let Some(earlier) = self.meter.take() {
            stream.meter().continue_from(&earlier);
        }
        self.handle.set_weight(stream.weight());
        self.attach(stream);
        self.announce_if_resumable();
        self.acks.on_new_stream();
        self.note_handled_input();

        self.parts.metrics.sessions_waiting.dec();
        self.prior_wait = Duration::ZERO;
        self.watch_sleep();
        self.set_waiting(0, 0);
        self.note_waiting_changed();
        self.note_progress();

        // A restored session must rediscover its client's pubsub interests, and reconnect to its subscribed rooms.
        self.parts.presence.resumed(&self.handle);
        self.parts
            .router
            .rooms()
            .follow(&self.handle, Follow::Resumed);
        self.parts.presence.set_appears_offline(&self.handle, false);
        self.wake_at(Instant::now());
    }
}

/// Writes queued stanzas to a stream that has not received them. Those that have waited long get a `<delay/>`.
pub(super) fn resend<'a>(
    stream: &mut ClientStream,
    to: &SessionHandle,
    queue: impl IntoIterator<Item = &'a Sent>,
) {
    let late_before = eider_base::clock::timestamp().minus_seconds(deliver::LATE_SECONDS);
    for sent in queue {
        let stanza = if sent.at <= late_before {
            sent.delayed(to.bare.domain())
        } else {
            Stanza::parse_stored(sent.bytes.clone()).ok()
        };
        match stanza {
            Some(stanza) => deliver::write(stream, to, &stanza),
            None => stream.send(&sent.bytes),
        }
    }
}

/// Closes a stream that could not resume the session. The session keeps waiting.
pub(super) fn refuse(mut stream: ClientStream, error: Option<StreamError>) {
    if error.is_some() {
        stream.end(error.as_ref());
    }
    tasks::spawn(bind::flush_and_close(stream));
}
