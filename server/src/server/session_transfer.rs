//! Saves and restores sessions when they change process: across a restart, when their slot moves to another cluster member, and
//! after a failover, from their mirrors.
//!
//! `docs/internals/failover.md` lists the steps of a slot move.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use eider_base::fault::Pause;
use eider_base::slots::{Slot, Slots};
use eider_base::{clock, tasks};
use eider_c2s::saved::Restored;
use eider_c2s::session::{Session, SessionParts};
use eider_c2s::{bind, saved};
use eider_core::peers::messages::MovingSession;
use eider_core::sessions::SessionHandle;
use eider_core::sessions::control::{Control, MovePreparation, StreamForwarder};
use eider_core::sessions::ledger::Acknowledged;
use eider_s2s::Federation;
use eider_storage::{AccountId, Error, Position, SavedSession, TakenSession};
use futures_util::future::join_all;
use smallvec::smallvec;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep, timeout};

/// The number of saved sessions that one query reads or writes.
const PAGE_SIZE: usize = 256;
/// The number of accounts, or of rosters, that one query reads for restored sessions.
const PRELOAD_ACCOUNTS: usize = 64;
/// Most clients are back this long after a failover.
const RETURN_TIME: Duration = Duration::from_secs(30);
/// The timeout for those steps of a slot move that do not depend on a single session.
const STEP_TIMEOUT: Duration = Duration::from_secs(3);
/// A session that needs longer than this for its inbox has a backlog.
const IDLE_TIMEOUT: Duration = Duration::from_millis(50);
/// How long a slot that moves alone stays open for the backlogs of its sessions.
const BACKLOG_TIMEOUT: Duration = Duration::from_secs(5);
/// Moving a room counts as moving this many sessions: it is stored and loaded, and its occupants report their seats.
const ROOM_WORK: usize = 2;

/// Moves the saved sessions of the wanted accounts from the database into `claimed`, together with those in `mirrored`. If a
/// session is in both, the saved copy is newer and wins. Progress is kept after an error, so the caller can retry.
pub(crate) async fn take(
    parts: &SessionParts,
    is_wanted: impl Fn(&str) -> bool,
    mirrored: &mut Vec<SavedSession>,
    claimed: &mut Vec<TakenSession>,
) -> Result<(), Error> {
    let storage = &parts.storage;
    let saved = storage.sessions_saved().await?.into_iter();
    let saved = saved.filter(|(_, account)| is_wanted(account));
    let mut ids: HashSet<String> = saved.map(|(id, _)| id).collect();
    mirrored.retain(|session| !ids.contains(&session.id));
    // Mirrors go through the database, which knows whether each account still exists and what it has acknowledged.
    while !mirrored.is_empty() {
        let rest = mirrored.len().saturating_sub(PAGE_SIZE);
        storage.sessions_save(&mirrored[rest..]).await?;
        ids.extend(mirrored.drain(rest..).map(|session| session.id));
    }
    for page in ids.into_iter().collect::<Vec<_>>().chunks(PAGE_SIZE) {
        claimed.extend(storage.sessions_take(page).await?);
    }
    Ok(())
}

/// Starts the sessions, so that their clients can resume them (XEP-0198 §5). Returns the number that have not expired.
pub(crate) fn restore(parts: &Arc<SessionParts>, claimed: Vec<TakenSession>) -> usize {
    let now = clock::timestamp();
    let limit = parts.config.borrow().limits.session_queue_bytes as usize;
    let unexpired = claimed
        .iter()
        .filter(|taken| taken.session.expires_at > now)
        .count();
    // A single server restores nothing if all sessions have expired. Otherwise expired sessions are restored too, because the other
    // sessions have seen their presence. They then end like any session whose client does not return, so their unavailable presence
    // precedes that of a new login.
    if unexpired == 0 && !parts.sessions.peers.is_member() {
        return 0;
    }
    let (mut sessions, mut acknowledged) = (Vec::new(), HashMap::<AccountId, Acknowledged>::new());
    let mut may_be_owed = HashSet::new();
    for taken in claimed {
        let saved = taken.session;
        let Some(mut restored) =
            saved::restore(&saved.id, Some(saved.account), &saved.state, limit)
        else {
            tracing::error!("cannot read a saved session; its client must log in again");
            continue;
        };
        if saved.expires_at <= now {
            restored.sm.resume = Duration::ZERO;
            restored.handle.push.set_resume_seconds(0);
        }
        // Combine the account's acknowledgements from the database with those that its mirrors know.
        let known = acknowledged.entry(saved.account).or_default();
        known.add(bind::acknowledged(&taken.watermark));
        known.add(restored.mirrored.clone().unwrap_or_default());
        if !taken.is_owed_nothing {
            may_be_owed.insert(saved.account);
        }
        sessions.push((saved, restored));
    }
    // If two sessions have the same full JID, the first to register wins. The mirrored one is older, so it goes last.
    sessions.sort_by_key(|(_, restored)| restored.mirrored.is_some());
    // Register all sessions before starting any: offline delivery must know which messages are already in their queues.
    sessions.retain(|(saved, restored)| {
        register(parts, &saved.id, restored, &acknowledged[&saved.account])
    });
    if parts.sessions.peers.is_member() {
        preload_accounts(parts, &sessions);
        prepare_resend_checks(parts, &sessions);
    }
    for (saved, restored) in sessions {
        if !may_be_owed.contains(&saved.account) {
            skip_catch_up(parts, &restored.handle);
        }
        let session = Session::restored(parts.clone(), restored);
        tasks::spawn(bind::run(parts.clone(), session));
    }
    unexpired
}

/// Reads the sessions' accounts and rosters in batches, before their first stanzas read them one by one. The move does not wait for it.
fn preload_accounts(parts: &SessionParts, sessions: &[(SavedSession, Restored)]) {
    let mut accounts = Vec::new();
    for (saved, restored) in sessions {
        accounts.push((restored.handle.bare.clone(), saved.account));
    }
    let presence = parts.presence.clone();
    let reading = async move {
        for batch in accounts.chunks(PRELOAD_ACCOUNTS) {
            presence.preload(batch.to_vec()).await;
        }
    };
    tasks::spawn(parts.draining.clone().run_until_cancelled_owned(reading));
}

/// After a failover, messages are compared with the stored ones until their account's origin-ids are known. Reading those in batches
/// costs less, but must not compete with the returning clients.
fn prepare_resend_checks(parts: &SessionParts, sessions: &[(SavedSession, Restored)]) {
    let mut orphans = Vec::new();
    for (saved, restored) in sessions {
        if restored.mirrored.is_some() {
            orphans.push((saved.account, restored.handle.clone()));
        }
    }
    if orphans.is_empty() {
        return;
    }

    let origin_ids = parts.writer.origin_ids().clone();
    let preparing = async move {
        sleep(RETURN_TIME).await;
        for (account, handle) in orphans {
            if !handle.ended().is_cancelled() {
                origin_ids.prepare(account, handle.bare.as_str());
            }
        }
    };
    tasks::spawn(parts.draining.clone().run_until_cancelled_owned(preparing));
}

/// Spares a restored session the catch-up, because its account was owed nothing when the session was taken. That still holds only
/// if its slot has been closed since then, which is never so on a single server.
fn skip_catch_up(parts: &SessionParts, handle: &SessionHandle) {
    let (peers, account) = (&parts.sessions.peers, handle.bare.as_str());
    if peers.keeps(peers.slot(account)) {
        return;
    }
    parts.sessions.with(account, |entry| {
        if let Some(entry) = entry {
            entry.ledger.found_no_debts();
        }
    });
}

/// Starts anonymous sessions that moved here with their slots. Their streams are forwarded afterwards.
pub(crate) fn restore_anonymous(parts: &Arc<SessionParts>, all: Vec<MovingSession>) {
    let limit = parts.config.borrow().limits.session_queue_bytes as usize;
    for MovingSession { id, state, .. } in all {
        if let Some(restored) = saved::restore(&id, None, state.as_bytes(), limit)
            && register(parts, &id, &restored, &Acknowledged::default())
        {
            let session = Session::restored(parts.clone(), restored);
            tasks::spawn(bind::run(parts.clone(), session));
        }
    }
}

/// Registers a restored session with the session table, its account's ledger of undelivered messages, resumption and presence.
/// Returns false if another session has the same full JID.
fn register(
    parts: &SessionParts,
    id: &str,
    restored: &Restored,
    acknowledged: &Acknowledged,
) -> bool {
    let (handle, sessions) = (&restored.handle, &parts.sessions);
    // A session that had only just begun may still get resends of its client's earlier messages, so turn on duplicate detection.
    // `uncounted` is the most stanzas that a client resends. The `lineage` in the id names this session and its predecessors.
    let has_handled_few = (restored.sm.handled as usize) < parts.config.borrow().limits.uncounted();
    let may_resend = has_handled_few && !restored.expects_no_resends;
    if let Some(account) = handle.account.filter(|_| may_resend) {
        let (lineage, now) = (parts.resumables.read(id), clock::timestamp());
        *handle.resends.lock() =
            (parts.resends).check_for_restored(account, &lineage, Instant::now(), now);
    }
    // `usize::MAX` lifts the limit on an account's sessions, because this session has already been admitted.
    if sessions
        .insert(handle, acknowledged.clone(), usize::MAX)
        .is_err()
    {
        return false;
    }
    // `debts` are the delivery debts in the session's queue, and `left` those that stayed in storage because it was full.
    sessions.with(handle.bare.as_str(), |entry| {
        if let Some(entry) = entry {
            let debts = restored.debts.iter();
            debts.for_each(|position| entry.ledger.add(Position(*position), smallvec![handle.key]));
            entry.ledger.restore_left_debts(&restored.left, handle.key);
        }
    });
    // A mirror may know acknowledgements that the failed home had not written. `paid` queues them for the next commit.
    if let Some(account) = handle.account.filter(|_| restored.mirrored.is_some()) {
        parts.writer.paid(account, acknowledged.clone());
    }
    parts.resumables.restore(id.to_owned(), handle);
    parts.presence.session_moved_here(handle);
    parts.metrics.session_added(handle.bare.domain());
    parts.metrics.sessions_waiting.inc();
    tracing::info!(jid = %handle.full, "session restored");
    true
}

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
async fn stop_reading(handle: &SessionHandle, forwarder: Arc<dyn StreamForwarder>) -> bool {
    let (done, can_move) = oneshot::channel();
    let done = Some(done);
    let _ = (handle.mailbox).control(Control::PrepareMove(Box::new(MovePreparation {
        done,
        onward: forwarder,
    })));
    can_move.await == Ok(true)
}

/// Like [`stop_reading`], but ends a session that cannot move.
async fn quiesce(handle: &Arc<SessionHandle>, forwarder: Arc<dyn StreamForwarder>) {
    if !stop_reading(handle, forwarder).await {
        drain_sessions(std::slice::from_ref(handle)).await;
    }
}

/// Waits for a session's backlog, if it has one, and returns whether it had. The session then still reads nothing. That costs its
/// client little, because new stanzas would wait behind the backlog anyway.
async fn finish_backlog(handle: &SessionHandle, forwarder: Arc<dyn StreamForwarder>) -> bool {
    let mut finished = std::pin::pin!(stop_reading(handle, forwarder));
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

/// Stops serving these slots, and saves their sessions for the next home. Returns the slots that were released. A slot stays if
/// its sessions or other work do not finish within `time_limit`.
///
/// A single slot first stays open until its sessions have worked off their backlogs. In a batch, those would wait for each other.
pub(crate) async fn give_away(
    parts: &SessionParts,
    slots: Slots,
    time_limit: Duration,
    forwarder: Arc<dyn StreamForwarder>,
) -> Slots {
    if slots.len() > 1 {
        return close_and_save(parts, slots, time_limit, forwarder).await;
    }

    let sessions = sessions_of(parts, &slots);
    let finishing = sessions
        .iter()
        .map(|handle| finish_backlog(handle, forwarder.clone()));
    let had_backlog = join_all(finishing).await;
    let released = close_and_save(parts, slots, time_limit, forwarder).await;
    for (handle, had_backlog) in sessions.iter().zip(had_backlog) {
        if had_backlog && released.is_empty() {
            let _ = handle.mailbox.control(Control::CancelMove);
        }
    }
    released
}

/// Takes slots through the steps of a move. Each step drops the slots that are not ready within `time_limit`.
async fn close_and_save(
    parts: &SessionParts,
    mut slots: Slots,
    time_limit: Duration,
    forwarder: Arc<dyn StreamForwarder>,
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
        .map(|handle| timeout(time_limit, quiesce(handle, forwarder.clone())));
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
    if !slots.is_empty() && parts.writer.settled().await {
        save_closed_slots(parts, &slots).await;
        Pause::SessionsSaved.sleep().await;
    } else {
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

/// Stores the rooms and saves the sessions of slots that are closed and idle.
async fn save_closed_slots(parts: &SessionParts, slots: &Slots) {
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
    // Nothing may be written for these slots once they have another home.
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
