//! Ends a session: notifies its contacts, passes on undelivered stanzas, and closes the stream. In a *drain* the session is
//! saved instead: the server is shutting down, or the account's slot is moving to its next home. See
//! docs/develop/invariants.md, "When a session ends".
//!
//! Stanzas that the client has not acknowledged can be in four places. The stream management queue (`sm`) has those that are
//! queued for output or already sent. `client_state` holds stanzas back while the client is inactive (XEP-0352).
//! `behind_catch_up` has those that wait until the catch-up has read the older owed messages from storage. The mailbox has
//! those that the session has not read yet. `unregister` passes the stanzas of all four to the router as undelivered, while
//! `save` collects them in the stream management queue, which is saved with the session.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use eider_base::lifecycle::close_promptly;
use eider_base::tasks;
use eider_core::messages::delivery::is_groupchat;
use eider_core::peers::messages;
use eider_core::peers::messages::MovingSession;
use eider_core::sessions::SessionHandle;
use eider_core::sessions::control::Control;
use eider_core::sessions::ledger::Acknowledged;
use eider_core::sessions::mailbox::{Delivery, Gap, Mail, Queued};
use eider_net::stream::Kick;
use eider_xmpp::error::{StreamCondition, StreamError};
use futures_util::FutureExt as _;
use tokio::time::Instant;

use super::{Session, SessionParts};
use crate::bind;
use crate::saved::Saved;
use crate::stream_management::Sent;

/// The longest time that a moving session keeps its client waiting for the slot to reach its next home.
const MOVE_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a moving session retries saving while the database is unavailable. Its slot cannot move meanwhile.
const SAVE_TIMEOUT: Duration = Duration::from_secs(60);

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

    /// Saves the session for the next start, or for the next home of its slot. Returns false if the session cannot continue there
    /// or was not saved, so that the caller must end it.
    ///
    /// A session can continue in two ways. In a move, its open stream may be *detached* and forwarded to the next home, so that
    /// the client stays connected. Otherwise the client must be able to log in again and resume (`outlasts_stream`).
    async fn suspend(&mut self) -> bool {
        let detached = self.detach_for_move().await;
        let can_continue = detached.is_some() || self.outlasts_stream();
        if !(can_continue && self.save().await) {
            // Put a detached stream back, so that the caller can send the stream error on it.
            self.stream = self
                .stream
                .take()
                .or(detached.map(|detached| detached.stream));
            return false;
        }
        self.end_mirror();
        if let Some(detached) = detached {
            self.transfer_stream(detached);
        }
        // The server is not shutting down, so this is a slot move.
        if !self.parts.draining.is_cancelled() {
            self.move_away().await;
        }
        self.close_unfinished().await;
        self.handle.ended().cancel();
        true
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

    /// Saves the session with all its queued stanzas. Returns false if that failed.
    async fn save(&mut self) -> bool {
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
        let Some(sm) = &self.sm else { return false };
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
        let saved = Saved::whole(&self.handle, sm, mechanism, sent, left, orphaned);
        let id = sm.id.clone().unwrap_or_default();
        self.store(id, &saved).await
    }

    /// Stores the session in the database. An anonymous session has no account row, so it is sent to all members instead.
    async fn store(&mut self, id: String, saved: &Saved) -> bool {
        let (parts, peers) = (&self.parts, &self.parts.sessions.peers);
        let Some(account) = self.account() else {
            let Ok(state) = serde_json::to_string(saved) else {
                return false;
            };
            let name = self.handle.bare.as_str();
            // If two homes report the same session, the one with the higher epoch is current.
            let (slot, epoch) = (peers.slot(name), peers.epoch(name));
            let moving = MovingSession {
                slot,
                epoch,
                id,
                state,
            };
            return peers
                .send_to_all_confirmed(&messages::Anonymous { session: moving })
                .await;
        };
        let (is_moving, deadline) = (self.pending_move.is_some(), Instant::now() + SAVE_TIMEOUT);
        // Only a moving session retries, because a shutdown must not wait for the database. `stored` builds the database record,
        // and is `None` only if the session cannot be serialized.
        while let Some(stored) = saved.stored(id.clone(), account) {
            if parts.saver.save(stored).await {
                return true;
            }
            if !is_moving || parts.draining.is_cancelled() || deadline < Instant::now() {
                break;
            }
        }
        false
    }

    /// Unregisters a session that was saved for its next home, and waits until that home is known. If the stream does not move with
    /// the session, the client is disconnected only then, so that it reconnects to the new home.
    async fn move_away(&mut self) {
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
        let peers = &parts.sessions.peers;
        let slot = peers.slot(handle.bare.as_str());
        // Wait until the slot has another home, or is open here again because it did not move.
        let moved = peers.until(|view| peers.admits(slot) || !peers.is_own(view.home(slot)));
        let _ = tokio::time::timeout(MOVE_TIMEOUT, moved).await;
    }

    /// Sends a last `<a/>`, then close_notify and FIN. There is no closing tag, so that the client keeps its session. A new
    /// stream that was waiting to resume the session is closed in the same way.
    async fn close_unfinished(&mut self) {
        self.send_acknowledgement();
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
