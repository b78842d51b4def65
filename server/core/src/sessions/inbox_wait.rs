//! For how long the oldest stanza in a session's inbox has been waiting for the server. Whatever stops work from moving shows
//! here, because a client's stanzas complete in order.

use std::time::Duration;

use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::stanza::Stanza;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::Sessions;

/// When the oldest stanza began to wait, and its recipient. The session writes it, so it also ages if the session is stuck.
#[derive(Debug, Default)]
pub struct InboxWait(Mutex<Option<(Instant, Option<Jid>)>>);

impl InboxWait {
    /// Records the stanza that waits for the server, if any. `is_new` says that the previous one has completed.
    pub fn update(&self, oldest: Option<&Stanza>, is_new: bool) {
        let mut wait = self.0.lock();
        if is_new || wait.is_some() != oldest.is_some() {
            *wait = oldest.map(|stanza| (Instant::now(), stanza.to().cloned()));
        }
    }
}

/// A stanza that has not been handled yet.
pub struct WaitingStanza {
    pub account: BareJid,
    pub recipient: Option<Jid>,
    pub age: Duration,
}

impl Sessions {
    /// The stanza that has waited longest in any session's inbox.
    pub fn longest_inbox_wait(&self) -> Option<WaitingStanza> {
        let sessions = self.all();
        let waits = sessions.iter().filter_map(|session| {
            let (since, recipient) = session.about.inbox_wait.0.lock().clone()?;
            Some(WaitingStanza {
                account: session.bare.clone(),
                recipient,
                age: since.elapsed(),
            })
        });
        waits.max_by_key(|wait| wait.age)
    }
}
