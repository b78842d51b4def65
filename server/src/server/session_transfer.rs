//! Stops the sessions and rooms of slots that move to another cluster member. `session_restore.rs` starts the sessions again.
//!
//! `docs/internals/moves.md` lists the steps of a slot move.

mod delivery;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use eider_base::fault::Pause;
use eider_base::slots::{Slot, Slots};
use eider_c2s::mirrors::Mirrors;
use eider_c2s::session::SessionParts;
use eider_cluster::{ClosedSlots, Moves};
use eider_core::sessions::SessionHandle;
use eider_core::sessions::control::{Control, Departure, MovePreparation, StreamForwarder};
use eider_s2s::Federation;
use futures_util::future::join_all;
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

/// The timeout for those steps of a slot move that do not depend on a single session.
const STEP_TIMEOUT: Duration = Duration::from_secs(3);
/// A session that needs longer than this for its inbox has a backlog.
const IDLE_TIMEOUT: Duration = Duration::from_millis(50);
/// How long a slot that moves alone stays open for the backlogs of its sessions.
const BACKLOG_TIMEOUT: Duration = Duration::from_secs(5);
/// Moving a room counts as moving this many sessions: it is closed and loaded, and its occupants report their seats.
const ROOM_WORK: usize = 2;

/// Tells the sessions to end as in a shutdown, and waits until they have.
pub(crate) async fn drain_sessions(sessions: &[Arc<SessionHandle>]) {
    for handle in sessions {
        let _ = handle.mailbox.control(Control::Drain);
    }
    for handle in sessions {
        handle.ended().cancelled().await;
    }
}

/// Tells a session to stop reading, and waits until it has finished its inbox. Returns whether the session can move.
async fn stop_reading(handle: &SessionHandle, departure: &Arc<Departure>) -> bool {
    let (done, can_move) = oneshot::channel();
    let done = Some(done);
    let _ = (handle.mailbox).control(Control::PrepareMove(Box::new(MovePreparation {
        done,
        departure: departure.clone(),
    })));
    can_move.await == Ok(true)
}

/// Like [`stop_reading`], but ends a session that cannot move.
async fn quiesce(handle: &Arc<SessionHandle>, departure: &Arc<Departure>) {
    if !stop_reading(handle, departure).await {
        drain_sessions(std::slice::from_ref(handle)).await;
    }
}

/// Waits for a session's backlog, if it has one, and returns whether it had. The session then still reads nothing. That costs its
/// client little, because new stanzas would wait behind the backlog anyway.
async fn finish_backlog(handle: &SessionHandle, departure: &Arc<Departure>) -> bool {
    let mut finished = std::pin::pin!(stop_reading(handle, departure));
    if timeout(IDLE_TIMEOUT, finished.as_mut()).await.is_ok() {
        let _ = handle.mailbox.control(Control::CancelMove);
        return false;
    }
    let _ = timeout(BACKLOG_TIMEOUT, finished).await;
    true
}

/// The work of moving each slot that has sessions or rooms here, in which a session counts as 1.
pub(crate) fn work_by_slot(parts: &SessionParts) -> BTreeMap<Slot, usize> {
    let peers = &parts.sessions.peers;
    let mut work = BTreeMap::<Slot, usize>::new();
    for session in parts.sessions.all() {
        *work.entry(peers.slot(session.bare.as_str())).or_default() += 1;
    }
    for room in parts.router.rooms().running() {
        *work.entry(peers.slot(room.as_str())).or_default() += ROOM_WORK;
    }
    work
}

/// Stops serving these slots, and sends their sessions to the next homes. A slot stays if its sessions or other work do not
/// finish within `time_limit`.
///
/// A single slot first stays open until its sessions have worked off their backlogs. In a batch, those would wait for each other.
pub(crate) async fn give_away(
    parts: &SessionParts,
    mirrors: &Mirrors,
    mut moves: Moves,
    time_limit: Duration,
    forwarder: Arc<dyn StreamForwarder>,
) -> ClosedSlots {
    let departure = Arc::new(Departure {
        onward: forwarder,
        sessions: Mutex::default(),
        delivered: CancellationToken::new(),
    });
    // A session that was bound too late stops by itself, and must not wait forever if no slot closes.
    let _delivered = departure.delivered.clone().drop_guard();
    let slots: Slots = moves.keys().copied().collect();
    let mut backlogged = Vec::new();
    if slots.len() == 1 {
        let sessions = sessions_of(parts, &slots);
        let finishing = sessions
            .iter()
            .map(|handle| finish_backlog(handle, &departure));
        let had_backlog = join_all(finishing).await;
        for (handle, had_backlog) in sessions.into_iter().zip(had_backlog) {
            backlogged.extend(had_backlog.then_some(handle));
        }
    }

    let closed = close(parts, slots, time_limit, &departure).await;
    if closed.is_empty() {
        for handle in backlogged {
            let _ = handle.mailbox.control(Control::CancelMove);
        }
        return ClosedSlots::default();
    }

    stop_closed_slots(parts, &closed).await;
    moves.retain(|slot, _| closed.contains(slot));
    let (undelivered, ()) = tokio::join!(
        delivery::deliver(&parts.sessions.peers, mirrors, &moves, &departure),
        finish_writes(parts, &closed)
    );
    Pause::SessionsSaved.sleep().await;
    ClosedSlots {
        all: closed,
        undelivered,
    }
}

/// Lets the work in these slots finish, and returns those that are closed and idle. Each step drops the slots that are not ready
/// within `time_limit`.
async fn close(
    parts: &SessionParts,
    mut slots: Slots,
    time_limit: Duration,
    departure: &Arc<Departure>,
) -> Slots {
    let peers = &parts.sessions.peers;
    let slot = |handle: &SessionHandle| peers.slot(handle.bare.as_str());
    // Stop accepting new sessions in these slots.
    slots = peers.leave(&slots, time_limit).await;
    Pause::SlotsLeaving.sleep().await;
    // Let pubsub finish its current pages of notifications first, because they may have subscribers in these slots. A slot whose
    // page does not finish in time stays.
    let notifying = parts.router.pubsub().finish_pages(&slots, time_limit).await;
    slots = &slots - &notifying;
    // Let the sessions finish their inboxes. The slots must still be open, because these sessions may still send to each other.
    let sessions = sessions_of(parts, &slots);
    let quiescing = sessions
        .iter()
        .map(|handle| timeout(time_limit, quiesce(handle, departure)));
    for (handle, result) in sessions.iter().zip(join_all(quiescing).await) {
        if result.is_err() {
            slots.remove(&slot(handle));
        }
    }
    let resume_all_except = |slots: &Slots| {
        for handle in sessions
            .iter()
            .filter(|handle| !slots.contains(&slot(handle)))
        {
            let _ = handle.mailbox.control(Control::CancelMove);
        }
    };
    resume_all_except(&slots);
    Pause::SessionsPaused.sleep().await;
    // A slot also stays if other members have not accepted its peer messages in time.
    slots = &slots - &peers.flush_slots(&slots, time_limit).await;
    resume_all_except(&slots);
    // Work in a slot may be waiting for a closed slot, here or on another member. Such a slot stays, and the others move.
    slots = peers.close(&slots, time_limit).await;
    Pause::SlotsClosed.sleep().await;
    // `settled` waits until the archive writer has finished all earlier messages, and returns false after a timeout.
    if !slots.is_empty() && !parts.writer.settled().await {
        slots.clear();
    }
    resume_all_except(&slots);
    slots
}

fn sessions_of(parts: &SessionParts, slots: &Slots) -> Vec<Arc<SessionHandle>> {
    let mut all = parts.sessions.all();
    all.retain(|handle| slots.contains(&parts.sessions.peers.slot(handle.bare.as_str())));
    all
}

/// Stops the rooms and the sessions of slots that are closed and idle.
async fn stop_closed_slots(parts: &SessionParts, slots: &Slots) {
    let peers = &parts.sessions.peers;
    parts.router.rooms().close_slots(slots).await;
    Pause::RoomsClosed.sleep().await;
    // Save disconnected sessions last, so that their state includes the final acknowledgements of the connected ones.
    let (connected, waiting): (Vec<_>, Vec<_>) =
        (sessions_of(parts, slots).into_iter()).partition(|handle| handle.has_stream());
    drain_sessions(&connected).await;
    drain_sessions(&waiting).await;
    // A ledger outlives its account's sessions until its acknowledgements are written. Here it would become stale after the move.
    parts
        .sessions
        .forget_retained_ledgers(|name| slots.contains(&peers.slot(name)));
}

/// Nothing may be written for these slots once they have another home.
async fn finish_writes(parts: &SessionParts, slots: &Slots) {
    let peers = &parts.sessions.peers;
    while !parts.writer.settled().await {}
    if !peers.flush_slots(slots, STEP_TIMEOUT).await.is_empty() {
        tracing::warn!(
            "moving slots although other members have not accepted all their messages yet"
        );
    }
}

/// Like [`give_away`], for slots of remote domains, which have no sessions. Unless `time_limit` is zero, a slot stays while one
/// of its streams is being opened.
pub(crate) async fn give_domains(
    parts: &SessionParts,
    servers: &Federation,
    mut slots: Slots,
    time_limit: Duration,
) -> Slots {
    if !time_limit.is_zero() {
        slots = &slots - &servers.connecting();
    }
    slots = parts.sessions.peers.close(&slots, STEP_TIMEOUT).await;
    if !parts.writer.settled().await {
        return Slots::new();
    }
    servers.give_away(&slots).await;
    slots
}
