//! Sessions as administrators see them.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::UNIX_EPOCH;

use serde::{Deserialize, Serialize};

use crate::clock;
use crate::peers::Parcel;
use crate::sessions::{SessionHandle, Sessions};

/// One session, as shown to administrators.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionInfo {
    /// The full JID.
    pub jid: String,
    /// Address and port of the client; `None` while it is away.
    pub address: Option<String>,
    /// The listener the client came through, as `5222 starttls`.
    pub listener: Option<String>,
    /// Version and cipher suite of TLS, as `TLSv1.3 TLS13_AES_256_GCM_SHA384`.
    pub tls: Option<String>,
    /// The SASL mechanism of the login.
    pub mechanism: String,
    /// Seconds since the session was bound.
    pub age_seconds: u64,
    /// Seconds since anything was read from the client.
    pub idle_seconds: u64,
    /// `Some(seconds left)` where the session waits for its client to return (XEP-0198).
    pub waiting_seconds: Option<u64>,
    /// The presence last sent: `None` where the session is not available.
    pub priority: Option<i8>,
    /// Whether stream management is on.
    pub stream_management: bool,
    /// Whether carbons are on.
    pub carbons: bool,
    /// Whether the client said that its user looks elsewhere (XEP-0352).
    pub inactive: bool,
    /// Bytes waiting to be written or acknowledged.
    pub queue_bytes: u64,
    /// Stanzas read from the client.
    pub stanzas_in: u64,
    /// Stanzas written to the client.
    pub stanzas_out: u64,
}

/// All sessions, or those of one account (bare JID), ordered by JID: of all homes that answer.
pub async fn list(sessions: &Sessions, account: Option<&str>) -> Vec<SessionInfo> {
    let mut infos = here(sessions, account);
    let asked = Parcel::Sessions(account.map(str::to_owned));
    for reply in sessions.peers.ask_all(&asked).await {
        infos.extend(reply.said::<Vec<SessionInfo>>().unwrap_or_default());
    }
    infos.sort_by(|a, b| a.jid.cmp(&b.jid));
    infos
}

/// Those of this home.
pub fn here(sessions: &Sessions, account: Option<&str>) -> Vec<SessionInfo> {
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
