//! The end of a session: contacts told, what was not taken passed on, last bytes written: docs/invariants.md, "When a session ends".

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use eider_xmpp::error::{StreamCondition, StreamError};
use tokio::time::Instant;

use super::{Session, SessionParts};
use crate::c2s::bind;
use crate::c2s::saved::Saved;
use crate::cluster::peers::messages::{self, Moving};
use crate::sessions::SessionHandle;
use crate::sessions::control::Control;
use crate::sessions::ledger::Acknowledged;
use crate::sessions::mailbox::{Delivery, Mail, Queued};
use crate::stream::Kick;
use crate::xep::stream_management::Sent;

/// How long the client of a session that moves is kept waiting for that at most.
const MOVE: Duration = Duration::from_secs(5);

/// How long such a session waits for a database that is away. Its slot cannot go meanwhile either.
const SAVING: Duration = Duration::from_secs(60);

/// Why a session ended.
#[derive(Debug, Clone)]
pub enum SessionEnd {
    /// The client closed its stream.
    Closed,
    /// The connection went away and the session was not resumable.
    Lost(&'static str),
    /// The client did not come back in time.
    ResumeTimeout,
    /// The client broke the protocol.
    Violated(StreamError),
    /// The resource was bound again.
    Replaced,
    /// The client was away, and its account had no place left for a new session.
    GaveWay,
    /// Ended from outside.
    Kicked(Kick),
    /// The client took too little of what it asked for, or of what its account changed.
    Overflow,
    /// Its host is not served any more.
    HostGone,
    /// The server stops, or its slot goes to another.
    Drained,
}

impl SessionEnd {
    /// For the log and the metrics.
    pub fn reason(&self) -> &'static str {
        match self {
            SessionEnd::Closed => "closed",
            SessionEnd::Lost(why) => why,
            SessionEnd::ResumeTimeout => "not resumed in time",
            SessionEnd::Violated(error) => error.condition.as_str(),
            SessionEnd::Replaced => "replaced",
            SessionEnd::GaveWay => "gave way to a new session",
            SessionEnd::Kicked(Kick::Administrator) => "kicked",
            SessionEnd::Kicked(Kick::AccountGone) => "account gone",
            SessionEnd::Kicked(Kick::CredentialsChanged) => "password changed",
            SessionEnd::Overflow => "over its bound",
            SessionEnd::HostGone => "host gone",
            SessionEnd::Drained => "server stops",
        }
    }

    /// The stream error the client is told, if any.
    fn stream_error(&self) -> Option<StreamError> {
        let condition = match self {
            SessionEnd::Closed
            | SessionEnd::Lost(_)
            | SessionEnd::ResumeTimeout
            | SessionEnd::GaveWay => return None,
            SessionEnd::Violated(error) => return Some(error.clone()),
            SessionEnd::Replaced => StreamCondition::Conflict,
            SessionEnd::Kicked(Kick::Administrator) => StreamCondition::PolicyViolation,
            SessionEnd::Kicked(Kick::AccountGone) => StreamCondition::NotAuthorized,
            SessionEnd::Kicked(Kick::CredentialsChanged) => StreamCondition::Reset,
            SessionEnd::Overflow => StreamCondition::ResourceConstraint,
            SessionEnd::HostGone => StreamCondition::HostGone,
            SessionEnd::Drained => StreamCondition::SystemShutdown,
        };
        Some(StreamError::new(condition))
    }
}

impl Session {
    /// Ends the session: saved for the next start where the server drains, else for good.
    pub(super) async fn finish(mut self: Box<Self>, end: SessionEnd) {
        let is_drained = matches!(end, SessionEnd::Drained);
        let moves = is_drained && self.parting.is_some() && self.can_move();
        note_end(
            &self.parts,
            &self.handle,
            if moves { "moved" } else { end.reason() },
        );
        if is_drained && self.go_elsewhere().await {
            return;
        }
        self.end_mirror();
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
            tokio::spawn(bind::resume_failed(*resume));
        }
        let error = end.stream_error();
        if let Some(error) = &error {
            self.parts.metrics.stream_error(error);
        }
        let wire = self.wire.take();
        self.leave().await;
        self.handle.ended().cancel();
        if let Some(mut wire) = wire {
            wire.end(error.as_ref());
            match end {
                SessionEnd::Violated(_) => bind::close_and_drain(*wire).await,
                SessionEnd::Closed => bind::close_in_turn(*wire).await,
                _ => bind::flush_and_close(*wire).await,
            }
        }
    }

    /// Saves the session for the next run, or for the next home of its slot; false where it cannot go on.
    async fn go_elsewhere(&mut self) -> bool {
        let aside = self.set_stream_aside().await;
        let goes_on = aside.is_some() || self.outlasts_stream();
        if !(goes_on && self.save().await) {
            self.wire = self.wire.take().or(aside.map(|aside| aside.wire));
            return false;
        }
        self.end_mirror();
        if let Some(aside) = aside {
            self.send_after(aside);
        }
        if !self.parts.draining.is_cancelled() {
            self.move_away().await;
        }
        self.close_unfinished().await;
        self.handle.ended().cancel();
        true
    }

    /// Takes the session out of the account and passes on what its client never acknowledged.
    async fn leave(&mut self) {
        if let Some(id) = self.sm.as_ref().and_then(|sm| sm.id.as_deref()) {
            self.parts.resumables.remove(id);
        }
        let mut untaken: Vec<Delivery> = Vec::new();
        if let Some(sm) = self.sm.as_mut() {
            let queue = sm.take_queue().into_iter();
            untaken.extend(queue.filter_map(Sent::into_delivery));
        }
        untaken.extend(self.client_state.release());
        let behind_owed = std::mem::take(&mut self.behind_owed);
        untaken.extend(behind_owed.into_iter().filter_map(Queued::into_stanza));
        leave(&self.parts, &self.handle, untaken).await;
    }

    /// Writes the session down for the next start. False where storage failed.
    async fn save(&mut self) -> bool {
        for delivery in self.client_state.release() {
            self.put(delivery);
        }
        let behind_owed = std::mem::take(&mut self.behind_owed);
        let mail = self.handle.mailbox.close();
        self.obey_all(mail.controls);
        // Behind owed messages that were not read yet, a debt stays one: the next run reads all in order.
        let mut catching_up = self.catch_up.is_some();
        for queued in behind_owed.into_iter().chain(mail.stanzas) {
            match queued {
                Queued::Owed(_) => catching_up = true,
                Queued::Stanza(delivery) if catching_up && self.leave_owed(&delivery) => {}
                Queued::Stanza(delivery) => self.put(delivery),
            }
        }
        let Some(sm) = &self.sm else { return false };
        let on_stream = self.wire.as_mut().map(|wire| wire.meter().totals());
        let sent = on_stream.or(self.meter.as_ref().map(|meter| meter.totals()));
        let mechanism = self.identity.mechanism.as_str();
        let left = self
            .parts
            .sessions
            .with(self.handle.bare.as_str(), |entry| {
                entry.map(|entry| entry.ledger.left_by(self.handle.key))
            });
        let (sent, left) = (sent.unwrap_or_default(), left.unwrap_or_default());
        let orphaned = self.orphaned_lately();
        let saved = Saved::whole(&self.handle, sm, mechanism, sent, left, orphaned);
        let id = sm.id.clone().unwrap_or_default();
        self.put_away(id, &saved).await
    }

    /// Into the database; a session without an account has no place there, and goes to all members.
    async fn put_away(&mut self, id: String, saved: &Saved) -> bool {
        let (parts, peers) = (&self.parts, &self.parts.sessions.peers);
        let Some(account) = self.account() else {
            let Ok(state) = serde_json::to_string(saved) else {
                return false;
            };
            let name = self.handle.bare.as_str();
            let (slot, epoch) = (peers.slot(name), peers.epoch(name));
            let moving = Moving {
                slot,
                epoch,
                id,
                state,
            };
            return peers
                .give_all(&messages::Anonymous { session: moving })
                .await;
        };
        let (moves, until) = (self.parting.is_some(), Instant::now() + SAVING);
        while let Some(stored) = saved.stored(id.clone(), account) {
            if parts.saver.save(stored).await {
                return true;
            }
            if !moves || parts.draining.is_cancelled() || until < Instant::now() {
                break;
            }
        }
        false
    }

    /// It is saved for the next home of its slot. A client whose stream stays here is cut off once that home is known, so that it
    /// comes back there.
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
        let peers = &parts.sessions.peers;
        let slot = peers.slot(handle.bare.as_str());
        let moved = peers.until(|view| peers.admits(slot) || !peers.is_own(view.home(slot)));
        let _ = tokio::time::timeout(MOVE, moved).await;
    }

    /// A last `<a/>`, then close_notify and FIN without a closing tag: clients keep their session.
    async fn close_unfinished(&mut self) {
        self.send_acknowledgement();
        let late = self.pending_resume.take().map(|resume| resume.0);
        for wire in self.wire.take().map(|wire| *wire).into_iter().chain(late) {
            bind::flush_and_close(wire).await;
        }
    }
}

/// One line, and the metrics.
fn note_end(parts: &SessionParts, handle: &SessionHandle, reason: &'static str) {
    parts.metrics.session_ended(reason);
    parts.metrics.sessions.dec();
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

/// Cleans up after a session whose task panicked: it costs that session, nothing else.
pub async fn after_panic(parts: &SessionParts, handle: &Arc<SessionHandle>) {
    parts.metrics.panics.inc();
    note_end(parts, handle, "panic");
    let session = parts.resumables.remove_session(handle.key);
    if let Some(account) = handle.account {
        parts.resends.lost(account, session, Instant::now());
    }
    leave(parts, handle, Vec::new()).await;
    handle.ended().cancel();
}

/// What writes the paid debts of a session's account when that is taken out.
fn write_paid(parts: &SessionParts, handle: &SessionHandle) -> impl FnOnce(Acknowledged) {
    move |acknowledged| {
        if let Some(account) = handle.account {
            parts.writer.paid(account, acknowledged);
        }
    }
}

/// Unavailable to everyone who saw it, out of the account, then what becomes of each untaken stanza.
async fn leave(parts: &SessionParts, handle: &Arc<SessionHandle>, mut untaken: Vec<Delivery>) {
    if !handle.has_stream() {
        parts.metrics.sessions_waiting.dec();
    }
    parts.presence.ended(handle).await;
    let Mail {
        stanzas,
        controls,
        refused,
        ..
    } = handle.mailbox.close();
    let metrics = &parts.metrics;
    metrics.refused_times("session_queue_bytes", refused);
    untaken.extend(stanzas.into_iter().filter_map(Queued::into_stanza));
    // What was not paid is owed again; without stream management that is what did not leave.
    if parts.sessions.remove(handle, write_paid(parts, handle)) {
        parts.catch_up.settled(handle.bare.as_str());
    }
    for delivery in &untaken {
        parts.router.undelivered(delivery);
    }
    for control in controls {
        if let Control::Resume(resume) = control {
            tokio::spawn(bind::resume_failed(*resume));
        }
    }
}
