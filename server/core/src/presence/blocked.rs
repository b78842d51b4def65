//! XEP-0191 §3.3 and §3.4: the presence that is sent when a JID is blocked or unblocked.

use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::payload::privacy::covers;

use super::broadcast::probe;
use super::{Own, Presence, refuses, unavailable_of};
use crate::sessions::SessionHandle;

impl Presence {
    /// The account has just blocked `jids`: each of them that saw its presence sees it as
    /// unavailable from now on. To be called once the new list is in force.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn blocked(
        &self,
        account: &BareJid,
        jids: &[Jid],
    ) -> Result<(), eider_storage::Error> {
        let own = self.own(account).await?;
        for session in self.sessions.of(account.as_str()) {
            let gone = unavailable_of(&session.full);
            for jid in jids {
                for to in self.watching(&own, &session, jid) {
                    session.remove_directed(&to);
                    self.deliver(&to, &gone).await;
                }
            }
        }
        Ok(())
    }

    /// The account does not block `jids` any more: contacts among them see its presence again,
    /// and it sees theirs.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn unblocked(
        &self,
        account: &BareJid,
        jids: &[Jid],
    ) -> Result<(), eider_storage::Error> {
        let own = self.own(account).await?;
        let named = |contact: &BareJid| jids.iter().any(|jid| covers(jid, &contact.to_jid()));
        for contact in own.contacts.iter().filter(|contact| named(&contact.jid)) {
            if own.blocks(&contact.jid.to_jid()) {
                continue;
            }
            if self.remote_domains.has(&contact.jid.to_jid()) {
                if contact.state.from() {
                    self.shown_to(account, &contact.jid, false, false).await;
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
            let theirs = self.own(&contact.jid).await?;
            if refuses(theirs.cache.as_deref(), &account.to_jid()) {
                continue;
            }
            if contact.state.from() {
                self.shown_to(account, &contact.jid, false, false).await;
            }
            if theirs.contacts.state(account.as_str()).from() {
                self.shown_to(&contact.jid, account, false, false).await;
            }
        }
        Ok(())
    }

    /// The addresses that match `jid` and see the session's presence, as contacts or through directed presence.
    fn watching(&self, own: &Own, session: &SessionHandle, jid: &Jid) -> Vec<Jid> {
        let mut watching: Vec<Jid> = session.directed();
        if session.priority().is_some() {
            let contacts = own.contacts.iter().filter(|contact| contact.state.from());
            let contacts = contacts.filter(|contact| session.shows_to(&contact.jid.to_jid()));
            for contact in contacts.filter(|contact| same_account(jid, &contact.jid)) {
                // If the entry has a resource, only that resource is notified.
                let whole = jid.resource().is_none();
                watching.push(
                    match contact.jid.with_resource(jid.resource().unwrap_or("x")) {
                        Ok(full) if !whole => full.into(),
                        _ => contact.jid.to_jid(),
                    },
                );
            }
        }
        watching.retain(|to| covers(jid, to));
        watching.sort_unstable();
        watching.dedup();
        watching
    }
}

/// Whether the entry `jid` of a block list concerns the account at all.
fn same_account(jid: &Jid, account: &BareJid) -> bool {
    jid.domain() == account.domain()
        && (jid.localpart().is_none() || jid.localpart() == account.localpart())
}
