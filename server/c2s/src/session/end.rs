//! Ends a session: notifies its contacts, passes on undelivered stanzas, and closes the stream. In a *drain* the session is
//! saved instead: the server is shutting down, or the account's slot is moving to its next home. See
//! docs/develop/invariants.md, "When a session ends".
//!
//! Stanzas that the client has not acknowledged can be in four places. The stream management queue (`sm`) has those that are
//! queued for output or already sent. `client_state` holds stanzas back while the client is inactive (XEP-0352).
//! `behind_catch_up` has those that wait until the catch-up has read the older owed messages from storage. The mailbox has
//! those that the session has not read yet. `unregister` passes the stanzas of all four to the router as undelivered, while
//! `capture` collects them in the stream management queue, which is saved with the session.

use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use eider_base::lifecycle::{STOP_CLOSE_TIMEOUT, close_promptly};
use eider_base::tasks;
use eider_core::messages::delivery::is_groupchat;
use eider_core::peers::messages::DepartedSession;
use eider_core::sessions::SessionHandle;
use eider_core::sessions::control::{Control, Departure};
use eider_core::sessions::ledger::Acknowledged;
use eider_core::sessions::mailbox::{Delivery, Gap, Mail, Queued};
use eider_net::stream::Kick;
use eider_xmpp::error::{StreamCondition, StreamError};
use futures_util::FutureExt as _;
use tokio::time::Instant;

use super::{Session, SessionParts};
use crate::bind;
use crate::inbox::Inbox;
use crate::saved::Saved;
use crate::stream_management::Sent;

/// The longest time that a moving session keeps its client waiting for the slot to reach its next home.
const MOVE_TIMEOUT: Duration = Duration::from_secs(5);

/// Why a session ended.
#[derive(Debug, Clone)]
pub enum SessionEnd {
    /// The client closed its stream.
    Closed,
    /// The connection was lost and the session was not resumable.
    Lost(&'static str),
    /// The client did not resume in time.
    ResumeTimeout,
    /// The client violated the protocol.
    Violated(StreamError),
    /// The resource was bound again.
    Replaced,
    /// The session was disconnected, and its account needed room for a new session.
    Evicted,
    /// An administrator or a change to the account closed the session.
    Kicked(Kick),
    /// The client did not keep up with the answers to its requests, or with its account's pushes.
    Overflow,
    /// Its host was removed from the configuration.
    HostGone,
    /// The server is shutting down, or the session's slot is moving to another member.
    Drained,
}

impl SessionEnd {
    /// The reason as it appears in the log and in metric labels.
    pub fn reason(&self) -> &'static str {
        match self {
            SessionEnd::Closed => "closed",
            SessionEnd::Lost(why) => why,
            SessionEnd::ResumeTimeout => "not resumed in time",
            SessionEnd::Violated(error) => error.condition.as_str(),
            SessionEnd::Replaced => "replaced",
            SessionEnd::Evicted => "gave way to a new session",
            SessionEnd::Kicked(Kick::Administrator) => "kicked",
            SessionEnd::Kicked(Kick::AccountGone) => "account gone",
            SessionEnd::Kicked(Kick::CredentialsChanged) => "password changed",
            SessionEnd::Kicked(Kick::ClientRevoked) => "client revoked",
            SessionEnd::Kicked(Kick::DatabaseFailed) => "database failed",
            SessionEnd::Overflow => "over its bound",
            SessionEnd::HostGone => "host gone",
            SessionEnd::Drained => "server stops",
        }
    }

    /// The stream error to send to the client, if any.
    fn stream_error(&self) -> Option<StreamError> {
        let condition = match self {
            SessionEnd::Closed
            | SessionEnd::Lost(_)
            | SessionEnd::ResumeTimeout
            | SessionEnd::Evicted => return None,
            SessionEnd::Violated(error) => return Some(error.clone()),
            SessionEnd::Replaced => StreamCondition::Conflict,
            SessionEnd::Kicked(Kick::Administrator) => StreamCondition::PolicyViolation,
            SessionEnd::Kicked(Kick::AccountGone | Kick::ClientRevoked) => {
                StreamCondition::NotAuthorized
            }
            SessionEnd::Kicked(Kick::CredentialsChanged) => StreamCondition::Reset,
            SessionEnd::Overflow | SessionEnd::Kicked(Kick::DatabaseFailed) => {
                StreamCondition::ResourceConstraint
            }
            SessionEnd::HostGone => StreamCondition::HostGone,
            SessionEnd::Drained => StreamCondition::SystemShutdown,
        };
        Some(StreamError::new(condition))
    }
}

impl Session {
    /// Ends the session. In a drain it is saved if possible; otherwise it ends permanently.
    pub(super) async fn finish(mut self: Box<Self>, end: SessionEnd) {
        if self.acks.is_only_batched() {
            self.send_acknowledgement();
        }
        let is_drained = matches!(end, SessionEnd::Drained);
        let is_moving = is_drained && self.pending_move.is_some() && self.can_move();
        log_end(
            &self.parts,
            &self.handle,
            if is_moving { "moved" } else { end.reason() },
        );
        if is_drained && self.suspend().await {
            return;
        }
        // Nothing polls the inbox any more. A stanza that waits for a place in a room's queue would get one and keep it, while the
        // session waits for another to leave that room.
        self.inbox = Inbox::default();
        (self.parts.sessions.hooks).logout(&self.handle.full, end.reason());
        self.end_mirror();
        // After an unclean end, the client may resend messages, so duplicate detection must know how the session ended. A
        // resumption id decodes to a list of sessions, of which the first is this one.
        if let Some(account) = self.account() {
            let id = self.sm.as_ref().and_then(|sm| sm.id.as_deref());
            let session = id.and_then(|id| self.parts.resumables.read(id).first().copied());
            let resends = &self.parts.resends;
            match (&end, session) {
                (SessionEnd::Closed, Some(session)) => resends.closed(account, session),
                (SessionEnd::Closed, None) => {}
                _ => resends.lost(account, session, Instant::now()),
            }
        }
        if let Some(resume) = self.pending_resume.take() {
            tasks::spawn(bind::resume_failed(*resume));
        }
        let error = end.stream_error();
        if let Some(error) = &error {
            self.parts.metrics.stream_error(error);
        }
        // If another member has the client's socket, it confirms the output that it has written there. The last confirmation can
        // arrive together with the client's closing tag, so its debts may not have been paid yet.
        self.pay_confirmed();
        // Stores how far the client has received the messages of its subscribed rooms. This needs the queue, so it comes first.
        let saving = self.save_delivered();
        let stream = self.stream.take();
        self.unregister().await;
        if let Some(saving) = saving {
            saving.await;
        }
        self.handle.ended().cancel();
        if let Some(mut stream) = stream {
            stream.end(error.as_ref());
            let closing = match end {
                SessionEnd::Violated(_) => bind::close_and_drain(*stream).boxed(),
                SessionEnd::Closed => bind::close_after_client(*stream).boxed(),
                _ => bind::flush_and_close(*stream).boxed(),
            };
            close_promptly(&self.parts.draining, closing).await;
        }
    }

    /// Saves the session for the next start, or for the next home of its slot. Returns false if the session cannot continue
    /// there, so that the caller must end it.
    ///
    /// A session can continue in two ways. In a move, its open stream may be *detached* and forwarded to the next home, so that
    /// the client stays connected. Otherwise the client must be able to log in again and resume (`outlasts_stream`).
    async fn suspend(&mut self) -> bool {
        if self.parts.draining.is_cancelled() {
            // A shutdown can overtake a move, which then never ends.
            self.pending_move = None;
            return self.outlasts_stream() && self.save_for_restart().await;
        }
        // A session that was bound too late has no part in the move.
        let Some(pending) = self.pending_move.as_ref() else {
            return false;
        };
        let departure = pending.departure.clone();
        self.depart(&departure).await
    }

    /// Adds the session to a move, which needs no database and cannot fail: if the slot stays, this member restores the session.
    async fn depart(&mut self, departure: &Departure) -> bool {
        let detached = self.detach_for_move().await;
        if detached.is_none() && !self.outlasts_stream() {
            return false;
        }
        let Some((id, saved)) = self.capture() else {
            return false;
        };
        let session = DepartedSession {
            key: self.handle.key,
            id,
            account: self.account().map(|account| account.0),
            saved_json: serde_json::to_string(&saved).expect("texts and numbers"),
        };
        let slot = self.parts.sessions.peers.slot(self.handle.bare.as_str());
        departure.sessions.lock().push((slot, session));
        self.unregister_moved();

        departure.delivered.cancelled().await;
        self.end_mirror();
        if let Some(detached) = detached {
            self.transfer_stream(detached);
        }
        if self.stream.is_some() || self.pending_resume.is_some() {
            // Disconnect the client only when it can reconnect: the slot has another home, or is open here again.
            let peers = &self.parts.sessions.peers;
            let moved = peers.until(|view| peers.admits(slot) || !peers.is_own(view.home(slot)));
            let _ = tokio::time::timeout(MOVE_TIMEOUT, moved).await;
            self.send_acknowledgement();
            self.close_streams().await;
        }
        true
    }

    /// Stores the session in the database. If that fails in a cluster, the session is left to its mirror, as in a crash.
    async fn save_for_restart(&mut self) -> bool {
        let Some(((id, saved), account)) = self.capture().zip(self.account()) else {
            return false;
        };
        let is_saved = match saved.stored(id, account) {
            Some(stored) => self.parts.saver.save(stored).await,
            None => false,
        };

        if is_saved {
            self.leave_saved().await;
        } else if self.mirrored.is_some() {
            self.send_mirror_update();
            // The pending output is not written, because the mirror has not confirmed it.
            if let Some(stream) = self.stream.take() {
                stream.abandon();
            }
        } else {
            return false;
        }
        self.handle.ended().cancel();
        true
    }

    /// Lets go of the mirror and the client of a session that is in the database. A stream that can follow its session stays open
    /// at the member that has its socket.
    async fn leave_saved(&mut self) {
        self.send_acknowledgement();
        let can_follow = self.mark_output();
        self.end_mirror();
        if let Some(mut stream) = self.stream.take_if(|_| can_follow) {
            let _ =
                tokio::time::timeout(STOP_CLOSE_TIMEOUT, poll_fn(|cx| stream.poll_write(cx))).await;
            stream.abandon();
        }
        self.close_streams().await;
    }

    /// Removes the session from its account, and passes on the stanzas that its client never acknowledged.
    async fn unregister(&mut self) {
        if let Some(id) = self.sm.as_ref().and_then(|sm| sm.id.as_deref()) {
            self.parts.resumables.remove(id);
        }
        let mut undelivered: Vec<Delivery> = Vec::new();
        if let Some(sm) = self.sm.as_mut() {
            let queue = sm.take_queue().into_iter();
            undelivered.extend(queue.filter_map(Sent::into_delivery));
        }
        undelivered.extend(self.client_state.release());
        let behind_catch_up = std::mem::take(&mut self.behind_catch_up);
        undelivered.extend(behind_catch_up.into_iter().filter_map(Queued::into_stanza));
        unregister_handle(&self.parts, &self.handle, undelivered).await;
    }

    /// Closes the mailbox, and returns the resumption id and the session with all its queued stanzas.
    fn capture(&mut self) -> Option<(String, Saved)> {
        for delivery in self.client_state.release() {
            self.queue_output(delivery);
        }
        let behind_catch_up = std::mem::take(&mut self.behind_catch_up);
        // The check for messages lost in a failover has not finished. A gap is recorded, so that the session is not resumed.
        if self.gaps.check.is_some() {
            self.handle.mailbox.add_gap(Gap::State);
        }
        let mail = if self.parts.draining.is_cancelled() {
            self.handle.mailbox.close_for_restart()
        } else {
            self.handle.mailbox.close()
        };
        self.handle_controls(mail.controls);
        // While older owed messages are still unread in storage, a newer stored message is left there too, so that the restored
        // session reads all of them in order. That is so during a catch-up, and after a `Queued::Owed`, which marks the place
        // where messages were left in storage.
        let mut catching_up = self.catch_up.is_some();
        for queued in behind_catch_up.into_iter().chain(mail.stanzas) {
            match queued {
                Queued::Owed(_) => catching_up = true,
                Queued::Stanza(delivery) if catching_up && self.leave_in_storage(&delivery) => {}
                Queued::Stanza(delivery) => self.queue_output(delivery),
            }
        }
        let sm = self.sm.as_ref()?;
        // `sent` is the bytes and stanzas that the client has sent. A session without a stream keeps its last stream's meter.
        let on_stream = self.stream.as_mut().map(|stream| stream.meter().totals());
        let sent = on_stream.or(self.meter.as_ref().map(|meter| meter.totals()));
        let mechanism = self.identity.mechanism.as_str();
        // `left` lists the debts that this session has left in storage. The ledger is only in memory, so they are saved too.
        let left = self
            .parts
            .sessions
            .with(self.handle.bare.as_str(), |entry| {
                entry.map(|entry| entry.ledger.left_by(self.handle.key))
            });
        let (sent, left) = (sent.unwrap_or_default(), left.unwrap_or_default());
        // If the previous home failed recently, the client may still resend messages, which the restored session must know.
        let orphaned = self.recent_failover();
        let mut saved = Saved::whole(&self.handle, sm, mechanism, sent, left, orphaned);
        saved.reachable_count = self.reachable_count;
        Some((sm.id.clone()?, saved))
    }

    /// Unregisters a session that continues at the next home of its slot.
    fn unregister_moved(&self) {
        let (parts, handle) = (&self.parts, &self.handle);
        if let Some(id) = self.sm.as_ref().and_then(|sm| sm.id.as_deref()) {
            parts.resumables.remove(id);
        }
        if !handle.has_stream() {
            parts.metrics.sessions_waiting.dec();
        }
        (parts.sessions).remove_moved(handle, write_paid(parts, handle));
        handle.ended().cancel();
        // Stop the events of its subscribed rooms (MUC/Sub).
        parts.router.rooms().unfollow(handle);
    }

    /// Sends close_notify and FIN. There is no closing tag, so that the client keeps its session. A new stream that was waiting
    /// to resume the session is closed in the same way.
    async fn close_streams(&mut self) {
        let resuming = self.pending_resume.take().map(|resume| resume.0);
        for stream in self
            .stream
            .take()
            .map(|stream| *stream)
            .into_iter()
            .chain(resuming)
        {
            close_promptly(&self.parts.draining, bind::flush_and_close(stream).boxed()).await;
        }
    }
}

/// Logs the end of a session and updates the metrics.
fn log_end(parts: &SessionParts, handle: &SessionHandle, reason: &'static str) {
    parts.metrics.session_ended(reason);
    parts.metrics.sessions.dec();
    parts.metrics.host(handle.bare.domain()).sessions.dec();
    let seconds = handle.since.elapsed().unwrap_or_default().as_secs();
    tracing::info!(
        jid = %handle.full,
        reason,
        seconds,
        stanzas_in = handle.about.stanzas_in.load(Ordering::Relaxed),
        stanzas_out = handle.about.stanzas_out.load(Ordering::Relaxed),
        "session ended"
    );
}

/// Cleans up after a session whose task panicked. Other sessions are not affected.
pub async fn after_panic(parts: &SessionParts, handle: &Arc<SessionHandle>) {
    parts.metrics.panics.inc();
    log_end(parts, handle, "panic");
    parts.sessions.hooks.logout(&handle.full, "panic");
    let session = parts.resumables.remove_session(handle.key);
    if let Some(account) = handle.account {
        parts.resends.lost(account, session, Instant::now());
    }
    unregister_handle(parts, handle, Vec::new()).await;
    handle.ended().cancel();
}

/// Returns the callback that stores which messages the account has acknowledged, for when the session is removed.
fn write_paid(parts: &SessionParts, handle: &SessionHandle) -> impl FnOnce(Acknowledged) {
    move |acknowledged| {
        if let Some(account) = handle.account {
            parts.writer.paid(account, acknowledged);
        }
    }
}

/// Sends unavailable presence, removes the session from its account, and then handles each undelivered stanza.
async fn unregister_handle(
    parts: &SessionParts,
    handle: &Arc<SessionHandle>,
    mut undelivered: Vec<Delivery>,
) {
    if !handle.has_stream() {
        parts.metrics.sessions_waiting.dec();
    }
    parts.presence.ended(handle).await;
    parts.router.rooms().unfollow(handle);
    let Mail {
        stanzas,
        controls,
        refused,
        ..
    } = handle.mailbox.close();
    let metrics = &parts.metrics;
    metrics.refused_times("session_queue_bytes", refused);
    undelivered.extend(stanzas.into_iter().filter_map(Queued::into_stanza));
    // Unacknowledged messages become offline messages again. Without stream management, these are the unwritten ones. If `remove`
    // returns true, this was the account's last session and nothing is owed, which `settled` caches.
    if parts.sessions.remove(handle, write_paid(parts, handle)) {
        parts.catch_up.settled(handle.bare.as_str());
    }
    if handle.mailbox.gap().is_some() {
        // The client is about to join its rooms again, and an error from its address could make a room remove it.
        undelivered.retain(|delivery| !is_groupchat(&delivery.stanza));
    }
    for delivery in &undelivered {
        parts.router.undelivered(delivery);
    }
    for control in controls {
        if let Control::Resume(resume) = control {
            tasks::spawn(bind::resume_failed(*resume));
        }
    }
}
