//! XEP-0191 §3.3 and §3.4: the presence that is sent when a JID is blocked or unblocked.
//!
//! `state.from()` means that the contact sees the account's presence, and `state.to()` the reverse.
//! `share_presence(a, b, false, false)` sends the current presence of `a` to `b`. The two flags, if set, would send unavailable
//! presence instead, and report a changed subscription.

use std::sync::Arc;

use eider_base::retry;
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::payload::privacy::covers;

use super::broadcast::probe;
use super::{AccountData, Presence, refuses, unavailable_of};
use crate::sessions::SessionHandle;
use crate::sessions::mailbox::Missed;

impl Presence {
    /// Sends unavailable presence to each of the newly blocked `jids` that could see the account's presence. Call it once the new
    /// block list is in force.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn blocked(
        &self,
        account: &BareJid,
        jids: &[Jid],
    ) -> Result<(), eider_storage::Error> {
        let own = self.load_account(account).await?;
        self.hide_from(account, &own, jids).await;
        Ok(())
    }

    /// Like [`Presence::blocked`], in the background and until the database answers.
    pub fn blocked_later(self: &Arc<Self>, account: BareJid, mut jids: Vec<Jid>) {
        let this = self.clone();
        retry::in_background("hide presence from blocked contacts", async move {
            let own = retry::while_transient(|| this.load_account(&account)).await?;
            // Some may have been unblocked meanwhile.
            jids.retain(|jid| own.blocks(jid));
            this.hide_from(&account, &own, &jids).await;
            Ok(())
        });
    }

    async fn hide_from(&self, account: &BareJid, own: &AccountData, jids: &[Jid]) {
        for session in self.sessions.of(account.as_str()) {
            let unavailable = unavailable_of(&session.full);
            for jid in jids {
                for to in self.viewers(own, &session, jid) {
                    session.remove_directed(&to);
                    self.deliver(&to, &unavailable).await;
                }
            }
        }
    }

    /// Exchanges current presence between the account and those of the newly unblocked `jids` that are its contacts.
    ///
    /// # Errors
    /// If the database fails permanently. After a temporary error, presence is exchanged with all contacts in the background.
    pub async fn unblocked(
        self: &Arc<Self>,
        account: &BareJid,
        jids: &[Jid],
    ) -> Result<(), eider_storage::Error> {
        match self.exchange_presence(account, jids).await {
            Err(error) if error.is_transient() => {}
            result => return result,
        }
        if jids.is_empty() {
            return Ok(());
        }

        self.defer_account(account.as_str());
        let missed = Missed {
            presence: true,
            events: false,
        };
        for session in self.sessions.of(account.as_str()) {
            if session.priority().is_some() {
                self.resend_missed(&session, missed);
            }
        }
        Ok(())
    }

    async fn exchange_presence(
        &self,
        account: &BareJid,
        jids: &[Jid],
    ) -> Result<(), eider_storage::Error> {
        let own = self.load_account(account).await?;
        let is_unblocked =
            |contact: &BareJid| jids.iter().any(|jid| covers(jid, &contact.to_jid()));
        for contact in own
            .contacts
            .iter()
            .filter(|contact| is_unblocked(&contact.jid))
        {
            // Another entry of the block list, such as one for the whole domain, may still apply.
            if own.blocks(&contact.jid.to_jid()) {
                continue;
            }
            // A remote contact's presence is not known here, so it is requested with a probe. That is skipped if no session of
            // the account asks for its contacts' presence.
            if self.remote_domains.has(&contact.jid.to_jid()) {
                if contact.state.from() {
                    self.share_presence(account, &contact.jid, false, false)
                        .await;
                }
                if contact.state.to()
                    && self
                        .sessions
                        .of(account.as_str())
                        .iter()
                        .any(|one| one.probes())
                {
                    self.remote_domains.tell(probe(account, &contact.jid));
                }
                continue;
            }
            // A local contact may refuse the account in turn, for example by blocking it.
            let theirs = self.load_account(&contact.jid).await?;
            if refuses(theirs.cache.as_deref(), &account.to_jid()) {
                continue;
            }
            if contact.state.from() {
                self.share_presence(account, &contact.jid, false, false)
                    .await;
            }
            if theirs.contacts.state(account.as_str()).from() {
                self.share_presence(&contact.jid, account, false, false)
                    .await;
            }
        }
        Ok(())
    }

    /// The addresses that match the block list entry `jid` and see the session's presence, as contacts or through directed
    /// presence.
    fn viewers(&self, own: &AccountData, session: &SessionHandle, jid: &Jid) -> Vec<Jid> {
        let mut viewers: Vec<Jid> = session.directed();
        // Contacts see only an available session, which is one with a priority. `shows_to` applies its privacy settings.
        if session.priority().is_some() {
            let contacts = own.contacts.iter().filter(|contact| contact.state.from());
            let contacts = contacts.filter(|contact| session.shows_to(&contact.jid.to_jid()));
            for contact in contacts.filter(|contact| same_account(jid, &contact.jid)) {
                // If the entry has a resource, only that resource is notified. Otherwise the contact's bare JID is, and the
                // address with the placeholder "x" is discarded.
                let is_bare = jid.resource().is_none();
                viewers.push(
                    match contact.jid.with_resource(jid.resource().unwrap_or("x")) {
                        Ok(full) if !is_bare => full.into(),
                        _ => contact.jid.to_jid(),
                    },
                );
            }
        }
        viewers.retain(|to| covers(jid, to));
        viewers.sort_unstable();
        viewers.dedup();
        viewers
    }
}

/// Whether the entry `jid` of a block list concerns the account at all.
fn same_account(jid: &Jid, account: &BareJid) -> bool {
    jid.domain() == account.domain()
        && (jid.localpart().is_none() || jid.localpart() == account.localpart())
}
