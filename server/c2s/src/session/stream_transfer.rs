//! Moves a client's stream along with its session when the account moves to its next home. The stream is then *carried*: it
//! stays connected, and the client notices only a pause.
//!
//! The session is saved and restored like a disconnected one, and its stream is then attached without any exchange with the
//! client. On the previous home, the caller runs `detach_for_move`, saves the session, and runs `transfer_stream`. On the next
//! home, the restored session gets the stream in `take_carried`, with a `MovedSession` that says what the client has negotiated.
//!
//! A disconnected session needs stream management (XEP-0198) to queue the stanzas that arrive meanwhile, and a resumption id by
//! which its stream finds it. A session that lacks either gets it for the duration of the move, without the client's knowledge.
//!
//! Without stream management, a debt is paid once the message has been written to the client's socket.

use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use eider_core::sessions::control::StreamForwarder;
use eider_net::stream::client_stream::ClientStream;
use eider_net::stream::{Continuation, MovedSession};
use tokio::time::{Instant, timeout};

use super::Session;
use super::resume::{refuse, resend};
use crate::stream_management::{Sent, StreamManagement};

/// How long a stream may take to reach the next home.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(15);
/// How long a move waits for a client without stream management to read its pending output. It is short, because all sessions in
/// the move wait with it. The debts of messages that the client reads later stay unpaid, so those messages are delivered twice.
const FLUSH_TIMEOUT: Duration = Duration::from_millis(250);
/// The same for a stream that another member forwards. That member's confirmation takes a round trip.
const FORWARDED_FLUSH_TIMEOUT: Duration = Duration::from_millis(1_500);

/// A stream that is detached while its session is being saved.
pub(super) struct DetachedStream {
    pub stream: Box<ClientStream>,
    transfer: MovedSession,
    /// Takes the stream to the next home.
    onward: Arc<dyn StreamForwarder>,
}

impl Session {
    /// Whether the client can resume the session on another stream.
    pub(super) fn is_resumable(&self) -> bool {
        self.sm.as_ref().is_some_and(|sm| sm.id.is_some())
    }

    /// Whether the client can also resume on another member or after a restart. An anonymous user cannot log in again.
    pub(super) fn outlasts_stream(&self) -> bool {
        self.account().is_some() && self.is_resumable()
    }

    pub(super) fn announce_if_resumable(&self) {
        if let Some(stream) = &self.stream
            && self.outlasts_stream()
        {
            stream.announce_resumable();
        }
    }

    /// Whether the session can continue on another home, with or without its stream.
    pub(super) fn can_move(&self) -> bool {
        self.outlasts_stream() || self.onward().is_some()
    }

    /// Returns the object that forwards the stream to the next home, if the account is moving and the stream can be forwarded.
    fn onward(&self) -> Option<Arc<dyn StreamForwarder>> {
        let onward = &self.pending_move.as_ref()?.departure.onward;
        let stream = self.stream.as_ref()?;
        let can_carry = onward.can_carry(stream, self.outlasts_stream());
        can_carry.then(|| onward.clone())
    }

    /// Detaches a stream that can be carried, and prepares the session for saving.
    pub(super) async fn detach_for_move(&mut self) -> Option<DetachedStream> {
        let onward = self.onward()?;
        // `can_give_back` means that the client's socket is on another member, which forwards the stream.
        let time_limit = if self.stream.as_ref()?.can_give_back() {
            FORWARDED_FLUSH_TIMEOUT
        } else {
            FLUSH_TIMEOUT
        };
        self.flush_and_pay(time_limit).await;
        self.mark_output();
        let mut stream = self.stream.take()?;
        // The meter counts the client's traffic against its limits. Keep a copy, because its totals are saved with the session.
        self.meter = Some(Box::new(stream.meter().clone()));
        // The next home finds the session by its resumption id. A session without one gets a temporary id, and these two flags
        // tell the next home whether the client really has stream management and resumption.
        let (is_managed, is_resumable) = (self.sm.is_some(), self.is_resumable());
        let sm = (self.sm)
            .get_or_insert_with(|| Box::new(StreamManagement::new(None, TRANSFER_TIMEOUT)));
        let id = sm.id.get_or_insert_with(|| {
            sm.resume = TRANSFER_TIMEOUT;
            // If the client has earlier failed to resume other sessions, it may still resend their messages. The id names those
            // sessions too, so that the next home can recognise such duplicates.
            let (now, watch) = (eider_base::clock::timestamp(), self.handle.resends.lock());
            (self.parts.resumables).register(&self.handle, now, watch.failed())
        });
        let session = id.clone();
        let continuation = stream.login_proof().map(|login| Continuation {
            login: login.clone(),
            handled: sm.handled,
            input_stanzas: sm.handled,
            owes_answer: false,
            is_after_failure: false,
        });
        let transfer = MovedSession {
            session,
            sent: sm.sent,
            is_managed,
            is_resumable,
            is_inactive: self.client_state.is_inactive(),
            continuation: continuation.map(Box::new),
        };
        Some(DetachedStream {
            stream,
            transfer,
            onward,
        })
    }

    /// Sends the stream to the next home once all pending output has been written. The session must already be saved.
    pub(super) fn transfer_stream(&self, detached: DetachedStream) {
        let DetachedStream {
            mut stream,
            transfer,
            onward,
        } = detached;
        let (identity, tls) = (self.identity.clone(), *self.handle.about.tls.lock());
        onward.carry(Box::pin(async move {
            let written = timeout(TRANSFER_TIMEOUT, poll_fn(|cx| stream.poll_write(cx)));
            written.await.ok()?.ok()?;
            Some(stream.into_authenticated(
                identity,
                tls,
                transfer,
                Instant::now() + TRANSFER_TIMEOUT,
            ))
        }));
    }

    /// On the next home: attaches the carried stream, sends it the stanzas that arrived during the move, and restores the
    /// settings. Closes the stream and returns false if the session has another one by now, or if the stream's count of sent
    /// stanzas does not fit the queue.
    pub(super) fn take_carried(
        &mut self,
        mut stream: ClientStream,
        transfer: MovedSession,
    ) -> bool {
        let Some(sm) = self.sm.as_mut().filter(|_| self.stream.is_none()) else {
            refuse(stream, None);
            return false;
        };
        // The queue holds the stanzas that the client has not acknowledged. The previous home has written the first
        // `already_sent` of them to this stream, so only the rest must be sent. The counters of XEP-0198 wrap around.
        let already_sent = transfer.sent.wrapping_sub(sm.acknowledged) as usize;
        if already_sent > sm.unacknowledged().len() {
            refuse(stream, None);
            return false;
        }
        let mut unmanaged = Vec::new();
        if transfer.is_managed {
            resend(
                &mut stream,
                &self.handle,
                sm.unacknowledged().range(already_sent..),
            );
            sm.new_stream();
        } else {
            // The temporary stream management ends here. Its queue is delivered below like new stanzas, once the stream is
            // attached.
            unmanaged.extend(sm.take_queue().into_iter().filter_map(Sent::into_delivery));
        }
        if !transfer.is_resumable {
            // The client does not know the temporary id and can never resume. So the session also needs no mirror, the copy on
            // another member from which a client resumes after a failover.
            self.parts.resumables.remove(&transfer.session);
            sm.id = None;
            self.end_mirror();
        }
        self.sm = self.sm.take().filter(|_| transfer.is_managed);
        let about = &self.handle.about;
        about
            .stream_management
            .store(transfer.is_managed, Ordering::Relaxed);
        about
            .resumable
            .store(transfer.is_resumable, Ordering::Relaxed);
        about
            .inactive
            .store(transfer.is_inactive, Ordering::Relaxed);
        self.reattach(stream, &transfer.session);
        unmanaged
            .into_iter()
            .for_each(|delivery| self.queue_output(delivery));
        self.request_acknowledgement();
        // Restore whether the client has declared itself inactive (XEP-0352).
        if transfer.is_inactive {
            self.client_state.deactivate();
            self.parts.presence.asleep(&self.handle);
        } else {
            self.parts.presence.awake(&self.handle);
        }
        true
    }
}
