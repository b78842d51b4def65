//! Resends the subscription requests that a failed cluster member may have lost.
//!
//! The sender's roster records a request before the recipient's member gets it, and that member stores it before any client gets
//! it. Both steps can therefore be repeated from the database. A duplicate request is ignored (RFC 6121 §3.1.3).

use std::collections::BTreeSet;
use std::sync::Arc;

use eider_base::retry;
use eider_base::slots::Slots;
use eider_storage::{Error, Timestamp};
use eider_xmpp::jid::BareJid;
use eider_xmpp::stanza::Stanza;

use super::{Presence, send_as_copy};
use crate::account::reach::PrivacyList;
use crate::roster::subscription::Request;

/// A request that was stored this long before a takeover may not have reached the recipient's clients.
const UNDELIVERED_SECONDS: u64 = 60;

impl Presence {
    /// Repeats the unanswered requests from and to the accounts in slots that this member took over at `taken_at`: those
    /// with a session, and those in `lost_accounts`, whose sessions were lost.
    pub(super) async fn repeat_requests(
        self: &Arc<Self>,
        slots: &Slots,
        lost_accounts: &[String],
        taken_at: Timestamp,
    ) {
        let mut accounts: BTreeSet<BareJid> = lost_accounts
            .iter()
            .filter_map(|jid| BareJid::parse(jid).ok())
            .collect();
        accounts.extend(self.sessions.all().iter().map(|one| one.bare.clone()));
        accounts.retain(|account| slots.contains(&self.sessions.peers.slot(account.as_str())));
        for account in accounts {
            let repeated = retry::while_transient(|| self.repeat_requests_of(&account, taken_at));
            if let Err(error) = repeated.await {
                tracing::warn!(%account, %error, "cannot repeat subscription requests after a failover");
            }
        }
    }

    async fn repeat_requests_of(
        self: &Arc<Self>,
        account: &BareJid,
        taken_at: Timestamp,
    ) -> Result<(), Error> {
        if !self.is_served(&account.to_jid()) {
            return Ok(());
        }

        let own = self.load_account_retrying(account).await;
        let config = self.config.borrow().clone();
        for contact in own.contacts.iter() {
            let to = &contact.jid;
            // Requests to remote servers are skipped, because the outbox resends them. The roster is read again, in case the user
            // has cancelled meanwhile.
            if contact.state.pending_out()
                && config.host(to.domain()).is_some()
                && !own.blocks(&to.to_jid())
                && self.awaits_approval(account, to).await?
            {
                self.run_effects(&config, self.send_effects(account, to, Request::Subscribe))
                    .await;
            }
        }
        let Some(cache) = own
            .cache
            .as_ref()
            .filter(|cached| cached.pending_requests > 0)
        else {
            return Ok(());
        };
        let _lock = self.rosters.lock(cache.id).await;
        for request in self.rosters.requests(cache.id).await? {
            if (taken_at.minus_seconds(UNDELIVERED_SECONDS)..=taken_at).contains(&request.at)
                && let Ok(stanza) = Stanza::parse_stored(request.stanza)
                && stanza
                    .from()
                    .is_some_and(|from| cache.allows(from, PrivacyList::Skip))
            {
                for session in self.sessions.of(account.as_str()) {
                    if session.priority().is_some() {
                        send_as_copy(&session, stanza.clone());
                    }
                }
            }
        }
        Ok(())
    }

    /// Whether a local account's roster shows its request to `contact` as unanswered.
    pub(super) async fn awaits_approval(
        &self,
        account: &BareJid,
        contact: &BareJid,
    ) -> Result<bool, Error> {
        let contacts = self.contacts(account).await?;
        Ok(contacts.state(contact.as_str()).pending_out())
    }
}
