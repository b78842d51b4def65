//! XEP-0198 §5: a session waits for its client, and a new stream takes it over.

use std::sync::atomic::Ordering;
use std::time::UNIX_EPOCH;

use eider_xmpp::element::Element;
use eider_xmpp::error::StreamError;
use eider_xmpp::ns;
use eider_xmpp::stanza::Stanza;
use tokio::time::Instant;

use super::{Move, Session, SessionEnd, deliver, frames};
use crate::c2s::bind;
use crate::sessions::SessionHandle;
use crate::sessions::control::Resume;
use crate::stream::wire::Wire;
use crate::xep::stream_management::Sent;

impl Session {
    /// The stream goes, the session stays, for another stream or to wait; `None` where it was gone already.
    pub(super) fn detach(&mut self) -> Option<Box<Wire>> {
        let mut wire = self.wire.take()?;
        self.meter = Some(Box::new(wire.meter().clone()));
        self.parts.metrics.sessions_waiting.inc();
        // XEP-0352 §5: it is active again until it says otherwise.
        self.handle.about.inactive.store(false, Ordering::Relaxed);
        self.probed_at = None;
        self.request_at = None;
        self.requested_at = None;
        // What client state held back will be resent with the rest.
        for delivery in self.client_state.activate() {
            self.put(delivery);
        }
        Some(wire)
    }

    /// Waits for the client from now on, as administrators are shown.
    pub(super) fn wait(&mut self) {
        let now = Instant::now();
        self.detached_at = Some(now);
        let Some(sm) = &self.sm else { return };
        let since = crate::clock::now();
        let since = since.duration_since(UNIX_EPOCH).unwrap_or_default();
        let resume = sm.resume;
        self.set_waiting(since.as_secs(), (since + resume).as_secs());
        self.wake_at(now + resume);
    }

    /// The new stream becomes this session's. Called once everything read before is handled, so
    /// that `h` is exact.
    pub(super) fn take_over(&mut self) -> Move {
        let Some(resume) = self.pending_resume.take() else {
            return Move::None;
        };
        match *resume {
            (_, Resume::Asked { h, .. }) if self.has_passed_mirror(h) => {
                self.pending_resume = Some(resume);
                return Move::End(SessionEnd::Lost("mirror behind its client"));
            }
            (wire, Resume::Asked { previd, h }) => self.resume(wire, previd, h),
            (wire, Resume::Carried(how)) => self.take_carried(wire, how),
        }
        Move::Some
    }

    fn resume(&mut self, mut wire: Wire, previd: String, h: u32) {
        if let Some(earlier) = self.detach() {
            tokio::spawn(bind::superseded(*earlier));
        }
        let Some(sm) = self.sm.as_mut() else {
            return refuse(wire, None);
        };
        let paid = match sm.acknowledge(h) {
            Ok(paid) => paid,
            Err(error) => {
                self.parts.metrics.resumption_failures.inc();
                if self.detached_at.is_none() {
                    self.wait();
                }
                return refuse(
                    wire,
                    Some(frames::handled_too_high(error.h, error.send_count)),
                );
            }
        };
        sm.new_stream();
        let resumed = Element::new("resumed", ns::SM)
            .with_attr("previd", previd.as_str())
            .with_attr("h", sm.handled.to_string());
        wire.send(resumed.to_xml().as_bytes());
        write_again(&mut wire, &self.handle, sm.unacknowledged());
        wire.acknowledged();
        self.parts.metrics.resumptions.inc();
        self.pay(paid.into_iter());
        self.has_stream_again(wire, &previd);
        self.request_now();
        self.parts.presence.awake(&self.handle);
        tracing::info!(jid = %self.handle.full, "session resumed");
    }

    /// It waits no more under this id.
    pub(super) fn has_stream_again(&mut self, mut wire: Wire, id: &str) {
        self.adopt(id);
        self.handle.set_peer(Some(wire.peer.ip()));
        if let Some(earlier) = self.meter.take() {
            wire.meter().go_on_from(&earlier);
        }
        self.handle.set_weight(wire.weight());
        self.attach(wire);
        self.acknowledge_at = None;
        self.parts.metrics.sessions_waiting.dec();
        self.set_waiting(0, 0);
        self.parts.presence.resumed(&self.handle);
        self.wake_at(Instant::now());
    }
}

/// Writes stanzas of a queue to a stream that has not had them.
pub(super) fn write_again<'a>(
    wire: &mut Wire,
    to: &SessionHandle,
    queue: impl IntoIterator<Item = &'a Sent>,
) {
    for sent in queue {
        match Stanza::parse_stored(sent.bytes.clone()) {
            Ok(stanza) => deliver::write(wire, to, &stanza),
            Err(_) => wire.send(&sent.bytes),
        }
    }
}

/// Ends a stream that could not take the session over; the session goes on waiting.
pub(super) fn refuse(mut wire: Wire, error: Option<StreamError>) {
    if error.is_some() {
        wire.end(error.as_ref());
    }
    tokio::spawn(bind::flush_and_close(wire));
}
