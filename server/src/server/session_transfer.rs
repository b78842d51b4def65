//! How sessions leave a core and come into one: with their slots, after a drain, and from mirrors after a death.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use eider_storage::{AccountId, Error, SavedSession, Watermark};
use futures_util::future::join_all;
use smallvec::smallvec;
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};

use crate::c2s::bind;
use crate::c2s::saved::{self, Restored};
use crate::c2s::session::{Session, SessionParts};
use crate::clock;
use crate::cluster::peers::messages::Moving;
use crate::cluster::slots::Slots;
use crate::s2s::Federation;
use crate::sessions::SessionHandle;
use crate::sessions::control::{Control, Onward, Parting};
use crate::sessions::ledger::Acknowledged;

/// Saved sessions read or written at once.
const PAGE: usize = 256;
/// How long the steps of giving slots away may take that no single session holds up.
const PATIENCE: Duration = Duration::from_secs(3);

/// Sessions that are taken out of the database, and have to be served from here.
pub(crate) type Taken = Vec<(SavedSession, Watermark)>;

/// Takes the saved sessions of the accounts that are wanted. `mirrored`: more of them; what a drain has saved is newer. What is
/// done stays done where storage fails.
pub(crate) async fn take(
    parts: &SessionParts,
    is_wanted: impl Fn(&str) -> bool,
    mirrored: &mut Vec<SavedSession>,
    taken: &mut Taken,
) -> Result<(), Error> {
    let storage = &parts.storage;
    let saved = storage.sessions_saved().await?.into_iter();
    let saved = saved.filter(|(_, account)| is_wanted(account));
    let mut ids: HashSet<String> = saved.map(|(id, _)| id).collect();
    mirrored.retain(|session| !ids.contains(&session.id));
    // By way of the database, which knows who has an account still, and what that has acknowledged.
    while !mirrored.is_empty() {
        let rest = mirrored.len().saturating_sub(PAGE);
        storage.sessions_save(&mirrored[rest..]).await?;
        ids.extend(mirrored.drain(rest..).map(|session| session.id));
    }
    for page in ids.into_iter().collect::<Vec<_>>().chunks(PAGE) {
        taken.extend(storage.sessions_take(page).await?);
    }
    Ok(())
}

/// Serves them, so that their clients find them (XEP-0198 §5); how many wait for theirs.
pub(crate) fn restore(parts: &Arc<SessionParts>, taken: Taken) -> usize {
    let now = clock::timestamp();
    let limit = parts.config.borrow().limits.session_queue_bytes as usize;
    let waiting = taken.iter().filter(|one| one.0.expires_at > now).count();
    // Whoever is taken up has seen the others. They end as any session does whose client does not come back, so that who logs
    // in again is seen after that.
    if waiting == 0 && !parts.sessions.peers.is_member() {
        return 0;
    }
    let (mut all, mut paid) = (Vec::new(), HashMap::<AccountId, Acknowledged>::new());
    for (saved, watermark) in taken {
        let Some(mut restored) =
            saved::restore((&saved.id, Some(saved.account)), &saved.state, limit)
        else {
            tracing::error!("a saved session cannot be read; its client will log in anew");
            continue;
        };
        if saved.expires_at <= now {
            restored.sm.resume = Duration::ZERO;
        }
        let known = paid.entry(saved.account).or_default();
        known.add(bind::acknowledged(&watermark));
        known.add(restored.mirrored.clone().unwrap_or_default());
        all.push((saved, restored));
    }
    // Where two have one name, the mirror is the older.
    all.sort_by_key(|(_, restored)| restored.mirrored.is_some());
    // All before any: each catches up from what its account's sessions hold together.
    all.retain(|(saved, restored)| enter(parts, &saved.id, restored, &paid[&saved.account]));
    for (_, restored) in all {
        let session = Session::restored(parts.clone(), restored);
        tokio::spawn(bind::run(parts.clone(), session));
    }
    waiting
}

/// The same for sessions without an account; their streams follow them.
pub(crate) fn restore_anonymous(parts: &Arc<SessionParts>, all: Vec<Moving>) {
    let limit = parts.config.borrow().limits.session_queue_bytes as usize;
    for Moving { id, state, .. } in all {
        if let Some(restored) = saved::restore((&id, None), state.as_bytes(), limit)
            && enter(parts, &id, &restored, &Acknowledged::default())
        {
            let session = Session::restored(parts.clone(), restored);
            tokio::spawn(bind::run(parts.clone(), session));
        }
    }
}

/// Puts a session in its place; false where another has that.
fn enter(parts: &SessionParts, id: &str, restored: &Restored, paid: &Acknowledged) -> bool {
    let (handle, sessions) = (&restored.handle, &parts.sessions);
    let is_young = (restored.sm.handled as usize) < parts.config.borrow().limits.uncounted();
    if let Some(account) = handle.account.filter(|_| is_young) {
        let (lineage, now) = (parts.resumables.read(id), clock::timestamp());
        *handle.resends.lock() =
            (parts.resends).watch_saved(account, &lineage, Instant::now(), now);
    }
    if sessions.insert(handle, paid.clone(), usize::MAX).is_err() {
        return false;
    }
    sessions.with(handle.bare.as_str(), |entry| {
        if let Some(entry) = entry {
            let debts = restored.debts.iter();
            debts.for_each(|position| entry.ledger.add(*position, smallvec![handle.key]));
            entry.ledger.leave_again(&restored.left, handle.key);
        }
    });
    if let Some(account) = handle.account.filter(|_| restored.mirrored.is_some()) {
        parts.writer.paid(account, paid.clone());
    }
    parts.resumables.restore(id.to_owned(), handle);
    parts.presence.taken_up(handle);
    parts.metrics.sessions.inc();
    parts.metrics.sessions_waiting.inc();
    tracing::info!(jid = %handle.full, "session restored");
    true
}

/// Has sessions end because their home does.
pub(crate) async fn ended_all(sessions: &[Arc<SessionHandle>]) {
    for handle in sessions {
        let _ = handle.mailbox.control(Control::Drain);
    }
    for handle in sessions {
        handle.ended().cancelled().await;
    }
}

/// Has a session read no more, and end where it cannot move; done once it has handled what it had read.
async fn at_rest(handle: &Arc<SessionHandle>, onward: Arc<dyn Onward>) {
    let (done, can_move) = oneshot::channel();
    let done = Some(done);
    let _ = (handle.mailbox).control(Control::Part(Box::new(Parting { done, onward })));
    if can_move.await != Ok(true) {
        ended_all(std::slice::from_ref(handle)).await;
    }
}

/// Ends serving these slots, and saves their sessions for the next home; which that is done for. The others have sessions or
/// work that did not come to rest with `patience`, and go on.
pub(crate) async fn give_away(
    parts: &SessionParts,
    mut slots: Slots,
    patience: Duration,
    onward: Arc<dyn Onward>,
) -> Slots {
    let peers = &parts.sessions.peers;
    let slot = |handle: &SessionHandle| peers.slot(handle.bare.as_str());
    peers.leave(&slots);
    // While the slots are open: what these sessions still do may be for each other.
    let sessions = sessions_of(parts, &slots);
    let quiet = sessions
        .iter()
        .map(|one| timeout(patience, at_rest(one, onward.clone())));
    for (handle, quiet) in sessions.iter().zip(join_all(quiet).await) {
        if quiet.is_err() {
            slots.remove(&slot(handle));
        }
    }
    let stay_but = |slots: &Slots| {
        for handle in sessions.iter().filter(|one| !slots.contains(&slot(one))) {
            let _ = handle.mailbox.control(Control::Stay);
        }
    };
    stay_but(&slots);
    slots = &slots - &peers.flush_slots(&slots, patience).await;
    stay_but(&slots);
    // Work in one of them may wait for a slot that is closed, here or at another member: that one stays, and the others go.
    slots = peers.close(&slots, patience).await;
    if !slots.is_empty() && parts.writer.settled().await {
        leave_closed(parts, &slots).await;
    } else {
        slots.clear();
    }
    stay_but(&slots);
    slots
}

fn sessions_of(parts: &SessionParts, slots: &Slots) -> Vec<Arc<SessionHandle>> {
    let mut all = parts.sessions.all();
    all.retain(|handle| slots.contains(&parts.sessions.peers.slot(handle.bare.as_str())));
    all
}

/// Stores the rooms and saves the sessions of slots in which nobody is at work.
async fn leave_closed(parts: &SessionParts, slots: &Slots) {
    let peers = &parts.sessions.peers;
    parts.router.rooms().close_slots(slots).await;
    // Those that wait are saved with what the others have paid to the last.
    let (connected, waiting): (Vec<_>, Vec<_>) =
        (sessions_of(parts, slots).into_iter()).partition(|one| one.has_stream());
    ended_all(&connected).await;
    ended_all(&waiting).await;
    parts
        .sessions
        .forget_left(|name| slots.contains(&peers.slot(name)));
    // Nothing of these slots may be written once they have another home.
    while !parts.writer.settled().await {}
    if !peers.flush_slots(slots, PATIENCE).await.is_empty() {
        tracing::warn!("slots are given away before other homes have taken all that they sent");
    }
}

/// The same for slots of domains, which have no sessions. Those that are about to have a stream stay, where there is any
/// `patience`.
pub(crate) async fn give_domains(
    parts: &SessionParts,
    servers: &Federation,
    mut slots: Slots,
    patience: Duration,
) -> Slots {
    if !patience.is_zero() {
        slots = &slots - &servers.connecting();
    }
    slots = parts.sessions.peers.close(&slots, PATIENCE).await;
    if !parts.writer.settled().await {
        return Slots::new();
    }
    servers.give_away(&slots).await;
    slots
}
