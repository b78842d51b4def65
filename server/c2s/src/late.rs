//! Adds late stanzas to the saved sessions at the end of a shutdown. Other sessions, remote servers and components still send to a
//! session after it has been saved.

use std::collections::HashMap;

use eider_core::sessions::SessionHandle;
use eider_core::sessions::mailbox::{Mail, Queued};
use eider_storage::{Error, SavedSession, TakenSession};

use crate::saved;
use crate::saved::Saved;
use crate::session::SessionParts;
use crate::stream_management::Sent;

/// The number of saved sessions that one query reads or writes.
const PAGE: usize = 256;

/// Appends the stanzas that arrived late to their saved sessions. Call it when no more can arrive.
///
/// # Errors
/// The database failed.
pub async fn save_late_stanzas(parts: &SessionParts) -> Result<(), Error> {
    let sessions = parts.resumables.all();
    if !sessions.is_empty() {
        parts.writer.settled().await;
    }
    let mut late = HashMap::new();
    for (id, handle) in sessions {
        if handle.ended().is_cancelled() {
            let mail = handle.mailbox.close();
            if !mail.stanzas.is_empty() || mail.refused > 0 {
                late.insert(id, (handle, mail));
            }
        }
    }
    let ids: Vec<String> = late.keys().cloned().collect();
    for page in ids.chunks(PAGE) {
        let mut completed = Vec::new();
        for TakenSession { session, .. } in parts.storage.sessions_take(page).await? {
            if let Some((handle, mail)) = late.remove(&session.id) {
                completed.extend(append(parts, session, &handle, mail));
            }
        }
        parts.storage.sessions_save(&completed).await?;
    }
    Ok(())
}

fn append(
    parts: &SessionParts,
    session: SavedSession,
    handle: &SessionHandle,
    mail: Mail,
) -> Option<SavedSession> {
    let mut state: Saved = serde_json::from_slice(&session.state).ok()?;
    for delivery in mail.stanzas.into_iter().filter_map(Queued::into_stanza) {
        if !handle.drops(&delivery) {
            state.queue.push(saved::delivery(&Sent::from(delivery)));
        }
    }
    state.left = parts.sessions.with(handle.bare.as_str(), |entry| {
        Some(entry?.ledger.left_by(handle.key))
    })?;
    state.add_gap(handle.mailbox.gap_if_restored());
    state.stored(session.id, session.account)
}
