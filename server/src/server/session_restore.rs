//! Restores sessions in their next process: from the database after a restart, and in a cluster from the copies that their last
//! home has sent, whether it has moved them or failed.

use std::cmp::Reverse;
use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use eider_base::{clock, tasks};
use eider_c2s::lost_pushes::LostPushes;
use eider_c2s::mirrors::Inherited;
use eider_c2s::saved::{Restored, Saved};
use eider_c2s::session::{Session, SessionParts};
use eider_c2s::{bind, saved};
use eider_core::sessions::SessionHandle;
use eider_core::sessions::ledger::Acknowledged;
use eider_storage::{AccountId, DeliveryProgress, Error, Position, TakenSession};
use futures_util::future::try_join_all;
use smallvec::SmallVec;
use tokio::time::{Instant, sleep};

/// The number of sessions that one query is about.
const PAGE_SIZE: usize = 256;
/// In a takeover, each query waits behind the logins of returning clients, so several wait together.
const PAGES_AT_ONCE: usize = 4;
/// The number of accounts, or of rosters, that one query reads for restored sessions.
const PRELOAD_ACCOUNTS: usize = 64;
/// Most clients are back this long after a failover.
const RETURN_TIME: Duration = Duration::from_secs(30);
const UNREADABLE: &str = "cannot read a saved session; its client must log in again";

/// A session that is about to be restored, with what the database knows of its account.
pub(crate) struct Arrival {
    session: Inherited,
    is_expired: bool,
    progress: DeliveryProgress,
    lost_pushes: Option<LostPushes>,
}

/// Moves the saved sessions of the wanted accounts from the database into `arrivals`. Progress is kept after an error, so the
/// caller can retry.
pub(crate) async fn take_saved(
    parts: &SessionParts,
    is_wanted: impl Fn(&str) -> bool,
    arrivals: &mut Vec<Arrival>,
) -> Result<(), Error> {
    let mut all = parts.storage.sessions_saved().await?;
    all.retain(|(_, account)| is_wanted(account));
    let ids: Vec<String> = all.into_iter().map(|(id, _)| id).collect();
    for page in ids.chunks(PAGE_SIZE) {
        for TakenSession { session, progress } in parts.storage.sessions_take(page).await? {
            let Some(saved) = Saved::parse(&session.state) else {
                tracing::error!("{UNREADABLE}");
                continue;
            };
            arrivals.push(Arrival {
                is_expired: session.expires_at <= clock::timestamp(),
                session: Inherited {
                    id: session.id,
                    account: Some(session.account),
                    saved,
                },
                progress,
                lost_pushes: None,
            });
        }
    }
    Ok(())
}

/// Reads what the accounts of these sessions have acknowledged. Accounts that no longer exist are left out.
pub(crate) async fn read_progress(
    parts: &SessionParts,
    sessions: &[Inherited],
) -> Result<HashMap<AccountId, DeliveryProgress>, Error> {
    let accounts: BTreeSet<AccountId> = sessions.iter().filter_map(|one| one.account).collect();
    let accounts = Vec::from_iter(accounts);
    let mut progress = HashMap::new();
    for round in accounts.chunks(PAGE_SIZE * PAGES_AT_ONCE) {
        let mut reads = Vec::new();
        for page in round.chunks(PAGE_SIZE) {
            reads.push(parts.storage.sessions_progress(page));
        }
        progress.extend(try_join_all(reads).await?.into_iter().flatten());
    }
    Ok(progress)
}

/// Combines inherited sessions with the results of [`read_progress`] and [`LostPushes::find`], and drops those whose
/// account is gone.
pub(crate) fn with_progress(
    sessions: Vec<Inherited>,
    progress: &HashMap<AccountId, DeliveryProgress>,
    mut lost_pushes: HashMap<String, LostPushes>,
) -> Vec<Arrival> {
    let arrival = |session: Inherited| {
        let progress = match session.account {
            Some(account) => progress.get(&account)?.clone(),
            None => DeliveryProgress::default(),
        };
        Some(Arrival {
            is_expired: session.saved.time_left().is_zero(),
            lost_pushes: lost_pushes.remove(&session.id),
            session,
            progress,
        })
    };
    sessions.into_iter().filter_map(arrival).collect()
}

/// Starts the sessions, so that their clients can resume them (XEP-0198 §5). Of two with the same full JID, the more recent
/// wins, or else the earlier in the list. Returns the number that have not expired.
pub(crate) fn restore(parts: &Arc<SessionParts>, mut arrivals: Vec<Arrival>) -> usize {
    let limit = parts.config.borrow().limits.session_queue_bytes as usize;
    let unexpired = arrivals.iter().filter(|one| !one.is_expired).count();
    // A single server restores nothing if all sessions have expired. Otherwise expired sessions are restored too, because the
    // other sessions have seen their presence. They then end like any session whose client does not return, so their unavailable
    // presence precedes that of a new login.
    if unexpired == 0 && !parts.sessions.peers.is_member() {
        return 0;
    }

    // A member that stops in the middle of a move saves sessions that may have continued elsewhere.
    arrivals.sort_by_key(|one| (one.is_expired, Reverse(one.session.saved.recency())));
    let mut sessions = Vec::new();
    let mut acknowledged = HashMap::<Option<AccountId>, Acknowledged>::new();
    let mut may_be_owed = HashSet::new();
    for arrival in arrivals {
        let Inherited { id, account, saved } = arrival.session;
        let Some(mut restored) = saved::restore(&id, account, saved, limit) else {
            tracing::error!("{UNREADABLE}");
            continue;
        };
        if arrival.is_expired {
            restored.sm.resume = Duration::ZERO;
            restored.handle.push.set_resume_seconds(0);
        }
        if let Some(lost) = arrival.lost_pushes {
            lost.send(&restored.handle);
        }
        let known = acknowledged.entry(account).or_default();
        known.add(bind::acknowledged(&arrival.progress.watermark));
        add_mirrored(parts, known, &restored);
        if !arrival.progress.is_owed_nothing {
            may_be_owed.insert(account);
        }
        sessions.push(restored);
    }

    // Register all sessions before starting any: offline delivery must know which messages are already in their queues.
    sessions.retain(|restored| {
        let acknowledged = acknowledged[&restored.handle.account].clone();
        register(parts, restored, acknowledged)
    });
    if parts.sessions.peers.is_member() {
        preload_accounts(parts, &sessions);
        prepare_resend_checks(parts, &sessions);
    }
    for restored in sessions {
        if !may_be_owed.contains(&restored.handle.account) {
            skip_catch_up(parts, &restored.handle);
        }
        let session = Session::restored(parts.clone(), restored);
        tasks::spawn(bind::run(parts.clone(), session));
    }
    unexpired
}

/// A mirror may know acknowledgements that the failed home had not written. They are queued for the next commit.
fn add_mirrored(parts: &SessionParts, known: &mut Acknowledged, restored: &Restored) {
    let Some((account, mirrored)) = restored.handle.account.zip(restored.mirrored.clone()) else {
        return;
    };
    let stored = known.clone();
    known.add(mirrored);
    if *known != stored {
        parts.writer.paid(account, known.clone());
    }
}

/// Reads the sessions' accounts and rosters in batches, before their first stanzas read them one by one. The move does not wait
/// for it.
fn preload_accounts(parts: &SessionParts, sessions: &[Restored]) {
    let mut accounts = Vec::new();
    for Restored { handle, .. } in sessions {
        accounts.extend(handle.account.map(|id| (handle.bare.clone(), id)));
    }
    let presence = parts.presence.clone();
    let reading = async move {
        for batch in accounts.chunks(PRELOAD_ACCOUNTS) {
            presence.preload(batch.to_vec()).await;
        }
    };
    tasks::spawn(parts.draining.clone().run_until_cancelled_owned(reading));
}

/// After a failover, messages are compared with the stored ones until their account's origin-ids are known. Reading those in
/// batches costs less, but must not compete with the returning clients.
fn prepare_resend_checks(parts: &SessionParts, sessions: &[Restored]) {
    let mut orphans = Vec::new();
    for restored in sessions {
        if let Some(account) = restored.handle.account
            && restored.mirrored.is_some()
        {
            orphans.push((account, restored.handle.clone()));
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

/// Registers a restored session with the session table, its account's ledger of undelivered messages, resumption and presence.
/// Returns false if another session has the same full JID.
fn register(parts: &SessionParts, restored: &Restored, acknowledged: Acknowledged) -> bool {
    let (handle, sessions) = (&restored.handle, &parts.sessions);
    let id = restored.sm.id.as_deref().unwrap_or_default();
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
    if sessions.insert(handle, acknowledged, usize::MAX).is_err() {
        return false;
    }
    // `debts` are the delivery debts in the session's queue, and `left` those that stayed in storage because it was full.
    sessions.with(handle.bare.as_str(), |entry| {
        if let Some(entry) = entry {
            for position in &restored.debts {
                let holders = SmallVec::from([handle.key]);
                entry.ledger.add(Position(*position), holders);
            }
            entry.ledger.restore_left_debts(&restored.left, handle.key);
        }
    });
    parts.resumables.restore(id.to_owned(), handle);
    parts.presence.session_moved_here(handle);
    parts.metrics.session_added(handle.bare.domain());
    parts.metrics.sessions_waiting.inc();
    tracing::info!(jid = %handle.full, "session restored");
    true
}
