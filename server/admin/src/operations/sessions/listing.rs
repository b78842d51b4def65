//! Lists sessions for `eider session list` and `eider user show`. In a cluster, the list is collected from all members.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::UNIX_EPOCH;

use eider_base::clock;
use eider_core::peers::messages;
use eider_core::peers::messages::SessionPage;
pub use eider_core::peers::payload::SessionInfo;
use eider_core::sessions::{SessionHandle, Sessions};

use crate::operations::Context;

/// Labels the progress reply that names the members missing from a result. Version 0.6.0 would reject a new kind of reply.
pub const SILENT_MEMBERS: &str = "cluster members that did not answer";

/// The sessions of one account (bare JID) on all members that answer, ordered by JID.
pub(crate) async fn of_account(
    context: &Context,
    sessions: &Sessions,
    account: &str,
) -> Vec<SessionInfo> {
    let request = messages::Sessions {
        account: Some(account.to_owned()),
    };
    let outcomes = sessions.peers.ask_all_by_run(&request).await;
    let mut infos = local(sessions, Some(account));
    infos.extend(context.answers(outcomes).await.into_iter().flatten());
    infos.sort_by(|a, b| a.jid.cmp(&b.jid));
    infos
}

/// One page of the sessions on all members that answer, ordered by JID.
pub async fn page(context: &Context, sessions: &Sessions, page: &SessionPage) -> Vec<SessionInfo> {
    let outcomes = sessions.peers.ask_all_by_run(page).await;
    let mut infos = local_page(sessions, page);
    infos.extend(context.answers(outcomes).await.into_iter().flatten());
    infos.sort_by(|a, b| a.jid.cmp(&b.jid));
    // A session that is moving can be on two members.
    infos.dedup_by(|a, b| a.jid == b.jid);
    infos.truncate(page.limit as usize);
    infos
}

/// This member's part of a page, in any order.
pub fn local_page(sessions: &Sessions, page: &SessionPage) -> Vec<SessionInfo> {
    let (mut handles, limit) = (sessions.all(), page.limit as usize);
    handles.retain(|handle| includes(page, handle.full.as_str()));
    if handles.len() > limit {
        handles.select_nth_unstable_by(limit, |a, b| a.full.as_str().cmp(b.full.as_str()));
        handles.truncate(limit);
    }
    handles.iter().map(|handle| info(handle)).collect()
}

fn includes(page: &SessionPage, jid: &str) -> bool {
    let bare = jid.split('/').next().unwrap_or_default();
    let domain = bare.rsplit('@').next().unwrap_or_default();
    page.host.as_deref().is_none_or(|host| host == domain)
        && page.after.as_deref().is_none_or(|after| jid > after)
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
            .map(|(version, suite)| match version.as_str() {
                Some(version) => format!("{version} {suite}"),
                // BOSH uses many connections, and a proxy does not report its client's TLS version.
                None => "HTTPS".to_owned(),
            }),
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
