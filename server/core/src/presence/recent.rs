//! Resends recent presence after a failover.
//!
//! The recipient's cluster member (its home) accepts a presence before copying it to the session's backup on another member (its
//! mirror). If the home fails in between, the recipient resumes its session without that presence. So each member remembers which
//! of its sessions have recently changed their presence, and sends their current state again to the contacts on a failed member.
//!
//! A session's `Privacy` says to whom it shows its presence; `None` hides it from nobody.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use eider_base::metrics::Metrics;
use eider_base::slots::Slots;
use eider_storage::AccountId;
use eider_xmpp::jid::Jid;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::preload::ACCOUNTS_AT_ONCE;
use super::{Presence, unavailable_of};
use crate::peers::messages;
use crate::sessions::SessionHandle;
use crate::sessions::privacy::Privacy;

/// How long a change is remembered: longer than it takes to detect a failure and to take over the slots.
const RETENTION: Duration = Duration::from_secs(30);
/// After this time a presence has reached the mirrors of its recipients on this member.
const MIRRORED_AFTER: Duration = Duration::from_secs(3);
/// The maximum number of remembered sessions. Changes of any others are not resent.
const SESSIONS_MAX: usize = 100_000;

/// The sessions whose presence has recently changed, with the time of the last change.
#[derive(Default)]
pub(super) struct Recent(Mutex<Changes>);

#[derive(Default)]
struct Changes {
    /// For each session: its account, the time of the change, and the privacy state that says who could see the session then. If
    /// the change was to that state itself, this is the state from before.
    by_session: HashMap<Jid, (AccountId, Instant, Option<Arc<Privacy>>)>,
    swept_at: Option<Instant>,
}

impl Recent {
    fn add(&self, session: Jid, account: AccountId, privacy: Option<Arc<Privacy>>) {
        let (mut changes, now) = (self.0.lock(), Instant::now());
        if changes.swept_at.is_none_or(|at| at + RETENTION <= now) {
            changes.swept_at = Some(now);
            changes
                .by_session
                .retain(|_, (_, at, _)| *at + RETENTION > now);
        }
        if changes.by_session.len() < SESSIONS_MAX {
            changes.by_session.insert(session, (account, now, privacy));
        }
    }

    /// Whether the session's last change could still be lost together with this member.
    pub(super) fn is_unmirrored(&self, session: &Jid) -> bool {
        let changed = self.0.lock().by_session.get(session).map(|(_, at, _)| *at);
        changed.is_some_and(|at| at.elapsed() < MIRRORED_AFTER)
    }

    pub(super) fn measure(&self, metrics: &Metrics) {
        let sessions = self.0.lock().by_session.len();
        metrics.cache("presence_changes", sessions as u64, SESSIONS_MAX as u64);
    }
}

impl Presence {
    /// Remembers that a session has broadcast its presence.
    pub(super) fn note_change(&self, session: &SessionHandle) {
        self.note_change_from(session, session.privacy.get());
    }

    /// Remembers that the session's presence has changed for the contacts to which `privacy` shows it.
    pub(super) fn note_change_from(&self, session: &SessionHandle, privacy: Option<Arc<Privacy>>) {
        if let Some(account) = session.account.filter(|_| self.sessions.peers.is_member()) {
            self.recent.add(session.full.clone(), account, privacy);
        }
    }

    /// Sends recently changed presence again to the contacts in these slots, whose home has failed.
    pub async fn repeat_recent(self: Arc<Self>, slots: Slots) {
        let mut changes = self.recent.0.lock().by_session.clone();
        changes.retain(|_, (_, at, _)| at.elapsed() < RETENTION);
        let peers = &self.sessions.peers;
        let accounts: Vec<_> = changes
            .iter()
            .map(|(jid, (id, ..))| (jid.bare(), *id))
            .collect();
        for batch in accounts.chunks(ACCOUNTS_AT_ONCE) {
            self.preload(batch.to_vec()).await;
        }

        for (jid, (account, _, privacy)) in changes {
            let own = self.load_account_retrying(&jid.bare()).await;
            // The account may have been removed, and its name registered again.
            if own.cache.as_ref().is_none_or(|cached| cached.id != account) {
                continue;
            }
            // Only the contacts that are subscribed to the account's presence (`from`) get it.
            for contact in own.contacts.iter().filter(|contact| contact.state.from()) {
                let slot = peers.slot(contact.jid.as_str());
                let address = contact.jid.to_jid();
                // Skip contacts whose home has not failed, those on remote servers or components, and blocked ones.
                if !slots.contains(&slot)
                    || self.remote_domains.has(&address)
                    || own.blocks(&address)
                {
                    continue;
                }
                // While many messages between members are unanswered, send at a limited rate.
                if peers.is_busy() {
                    self.outages.pace().await;
                }
                // Read and send the presence under the account's lock, so that it cannot arrive after a newer one.
                self.sessions.with(jid.bare_str(), |entry| {
                    let session = entry.and_then(|entry| entry.find(jid.resource()?));
                    let current = session.filter(|session| session.shows_to(&address));
                    let current = current.and_then(|session| session.presence());
                    let was_shown = privacy
                        .as_ref()
                        .is_none_or(|privacy| privacy.shows(&jid, &address));
                    // A contact who can see the session now gets its presence. One who could see it only before gets unavailable
                    // presence, and any other must learn nothing. If the account has moved to another member, this one no longer
                    // knows the session's state, and sends nothing.
                    if (was_shown || current.is_some()) && self.is_served(&jid) {
                        let stanza = current.unwrap_or_else(|| unavailable_of(&jid));
                        let to = contact.jid.clone();
                        peers.send(slot, &messages::Presence { to, stanza }, drop);
                    }
                });
            }
        }
    }
}
