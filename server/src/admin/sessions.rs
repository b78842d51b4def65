//! Lists sessions for `eider session list` and `eider user show`. In a cluster, the list is collected from all members.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::UNIX_EPOCH;

use super::operations::Context;
use crate::clock;
use crate::cluster::peers::messages;
pub use crate::cluster::peers::payload::SessionInfo;
use crate::sessions::{SessionHandle, Sessions};

/// Labels the progress reply that names the members missing from a result. Older versions would reject a new kind of reply.
pub const SILENT_MEMBERS: &str = "cluster members that did not answer";

/// All sessions, or those of one account (bare JID), ordered by JID: of all homes that answer.
pub async fn list(
    context: &Context,
    sessions: &Sessions,
    account: Option<&str>,
) -> Vec<SessionInfo> {
    let mut infos = local(sessions, account);
    let request = messages::Sessions {
        account: account.map(str::to_owned),
    };
    let outcomes = sessions.peers.ask_all_by_run(&request).await;
    infos.extend(context.answers(outcomes).await.into_iter().flatten());
    infos.sort_by(|a, b| a.jid.cmp(&b.jid));
    infos
}

/// The sessions on this member.
pub fn local(sessions: &Sessions, account: Option<&str>) -> Vec<SessionInfo> {
    let handles = match account {
        Some(account) => sessions.of(account),
        None => sessions.all(),
    };
    handles.iter().map(|handle| info(handle)).collect()
}

fn info(handle: &SessionHandle) -> SessionInfo {
    let about = &handle.about;
    let age_seconds = handle.since.elapsed().unwrap_or_default().as_secs();
    let count = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
    let now = clock::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default()
        .as_secs();
    let waits_until = count(&about.waits_until);
    let waiting = waits_until > 0;
    let (queued, held) = handle.mailbox.waiting_bytes();
    SessionInfo {
        jid: handle.full.as_str().to_owned(),
        address: handle
            .peer()
            .filter(|_| !waiting)
            .map(|address| address.to_string()),
        listener: None,
        tls: about
            .tls
            .lock()
            .map(|(version, suite)| format!("{version:?} {suite}")),
        mechanism: (*about.mechanism.lock()).to_owned(),
        age_seconds,
        idle_seconds: age_seconds.saturating_sub(count(&about.read_at_seconds)),
        waiting_seconds: waiting.then(|| waits_until.saturating_sub(now)),
        priority: handle.priority(),
        stream_management: about.stream_management.load(Ordering::Relaxed),
        carbons: handle.carbons(),
        inactive: about.inactive.load(Ordering::Relaxed),
        queue_bytes: (queued + held) as u64,
        stanzas_in: count(&about.stanzas_in),
        stanzas_out: count(&about.stanzas_out),
    }
}
