//! RFC 6121 §4.2 to §4.5: broadcasts a session's presence, and sends its contacts' presence to a newly available session.
//!
//! There is no database query per contact. Local contacts without sessions are skipped, and the data of the others has been in
//! memory since they came online.
//!
//! A *viewer* is a session that is sent somebody's presence. A session's `priority()` is `None` while it is unavailable. In a
//! cluster, `peers.enter` returns either a guard that keeps the account on this member, or the slot to which the work must be
//! sent.
//!
//! A contact with `state.from()` is subscribed to the account's presence. With `state.to()`, the account is subscribed to the
//! contact's. `handled` waits briefly until other members have handled the messages sent to them.
//!
//! `send_as_answer` queues a presence even if the mailbox is full, so long loops pause until the client has read. `send_as_copy`
//! drops it instead, and `resend_missed` repairs that later. `own` is the roster and the blocking rules of the session's account.
//! Contacts whose data is not cached are handled in a second pass, so that the database does not delay the others.

use std::sync::Arc;

use eider_base::retry;
use eider_base::slots::Slot;
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::payload::privacy::Traffic;
use eider_xmpp::stanza::{Kind, Stanza};

use super::{AccountData, Presence, refuses, send_as_answer, send_as_copy, unavailable_of};
use crate::account::cache::CachedAccount;
use crate::account::reach::PrivacyList;
use crate::peers::{Answer, handled, messages};
use crate::sessions::SessionHandle;
use crate::sessions::mailbox::{Delivery, Missed};
use crate::sessions::privacy::PrivacyCell;

/// The most unanswered bytes that one broadcast sends to other members, because all accounts share that queue.
const CROSS_MEMBER_BYTES: usize = 256 * 1024;

/// The number of contacts after which the task yields.
const CONTACTS_AT_ONCE: usize = 128;

/// The maximum number of attempts to load a contact's roster before its presence is deferred. One may not be enough, because the
/// cache is cleared whenever slots move to this cluster member.
const LOAD_ATTEMPTS: usize = 8;

/// What a viewer is sent before a contact's presence.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Prelude {
    Nothing,
    /// Unavailable presence, if the contact is offline.
    UnavailableIfOffline,
    /// Unavailable presence in any case, which clears all of the contact's earlier presence.
    AlwaysUnavailable,
    /// Nothing, and each available resource is shown as unavailable, because the viewer's privacy list now denies it.
    Withdrawn,
}

impl Prelude {
    /// Decodes the number that another member has sent.
    pub(super) fn from_number(number: u8) -> Prelude {
        let mut all = [
            Prelude::UnavailableIfOffline,
            Prelude::AlwaysUnavailable,
            Prelude::Withdrawn,
        ]
        .into_iter();
        all.find(|prelude| *prelude as u8 == number)
            .unwrap_or(Prelude::Nothing)
    }
}

/// Sent instead of the number of [`Prelude::Nothing`] if the viewer's account refuses nobody, so that the contact's home need not
/// read it.
pub(super) const NOTHING_WITHOUT_RULES: u8 = 4;

fn show_unavailable(from: &Jid, viewer: &SessionHandle) {
    let presence = unavailable_of(from);
    send_as_answer(viewer, presence.rewrite().to(viewer.full.clone()).build());
}

/// RFC 6121 §4.3.1: asks another server for the presence of a contact.
pub(super) fn probe(viewer: &BareJid, contact: &BareJid) -> Stanza {
    let presence = Stanza::empty(Kind::Presence);
    let probe = presence.rewrite().type_attr("probe");
    probe.from(viewer).to(contact).build()
}

impl Presence {
    /// Sends a presence to all available resources of the account (RFC 6121 §4.2.2). The sender's copy is queued as an answer, so
    /// it is never dropped.
    pub(super) fn send_to_own_resources(&self, from: &SessionHandle, stanza: &Stanza) {
        self.sessions.with(from.bare.as_str(), |entry| {
            let sessions = entry.map(|entry| entry.sessions.as_slice());
            for handle in sessions.unwrap_or_default() {
                let addressed = || stanza.rewrite().to(handle.full.clone()).build();
                if handle.priority().is_none() {
                    continue;
                }
                if handle.key == from.key {
                    send_as_answer(handle, addressed());
                } else {
                    send_as_copy(handle, addressed());
                }
            }
        });
    }

    /// Sends a presence to all subscribed contacts. If `while_current` is set, the broadcast stops once that session has a newer
    /// presence, which must not be overtaken.
    pub(super) async fn broadcast(
        &self,
        own: &AccountData,
        privacy: &PrivacyCell,
        stanza: &Stanza,
        while_current: Option<&SessionHandle>,
    ) {
        let Some(from) = stanza.from() else { return };
        let (mut uncached, mut answers) = (Vec::new(), Vec::new());
        let is_current = |session: &SessionHandle| session.presence().as_ref() == Some(stanza);
        let peers = &self.sessions.peers;
        let presence = |to: &BareJid| messages::Presence {
            to: to.clone(),
            stanza: stanza.clone(),
        };
        let subscribers = own.contacts.iter().filter(|contact| contact.state.from());
        for (number, contact) in subscribers.enumerate() {
            if number % CONTACTS_AT_ONCE == CONTACTS_AT_ONCE - 1 {
                tokio::task::yield_now().await;
            }
            if answers.len() * stanza.as_bytes().len() > CROSS_MEMBER_BYTES {
                handled(answers.drain(..)).await;
            }
            let to = contact.jid.to_jid();
            if own.blocks(&to) || !privacy.shows(from, &to) || !while_current.is_none_or(is_current)
            {
                continue;
            }
            match peers.enter(&to) {
                Ok(_guard) if self.send_to_contact(&contact.jid, from, stanza, while_current) => {}
                Ok(_) => uncached.push(&contact.jid),
                Err(slot) => answers.push(peers.ask(slot, &presence(&contact.jid))),
            }
        }
        for contact in uncached {
            // The contact may have moved to another member by now, and must not move while the database is read.
            match peers.enter(&contact.to_jid()) {
                Ok(_guard) => {
                    self.load_and_send(contact, from, stanza, while_current)
                        .await
                }
                Err(slot) if while_current.is_none_or(is_current) => {
                    answers.push(peers.ask(slot, &presence(contact)));
                }
                Err(_) => {}
            }
        }
        handled(answers).await;
    }

    /// Loads the recipient's block list, and then calls [`Presence::send_to_contact`]. If that fails, the presence waits in
    /// `backlog` until the block list can be read.
    pub(super) async fn load_and_send(
        &self,
        to: &BareJid,
        from: &Jid,
        stanza: &Stanza,
        while_current: Option<&SessionHandle>,
    ) {
        if self.cache.load(to).await.is_ok()
            && self.send_to_contact(to, from, stanza, while_current)
        {
            return;
        }
        if while_current.is_none_or(|session| session.presence().as_ref() == Some(stanza)) {
            let addressed = stanza.rewrite().to(to.clone()).build();
            self.backlog.hold(to.clone(), Delivery::copy(addressed));
        }
    }

    /// Sends a presence to a remote contact, or to a local account's available resources unless it blocks the sender. Returns
    /// false if the account has sessions but is not cached.
    pub(super) fn send_to_contact(
        &self,
        to: &BareJid,
        from: &Jid,
        stanza: &Stanza,
        while_current: Option<&SessionHandle>,
    ) -> bool {
        let is_current = |session: &SessionHandle| session.presence().as_ref() == Some(stanza);
        // `None` if `to` has no sessions here, so it is offline or remote. Otherwise this is the return value.
        let is_handled = self.sessions.with(to.as_str(), |entry| {
            let entry = entry?;
            let Some(cached) = self.cache.cached(to.as_str()) else {
                return Some(false);
            };
            // Older presence that has waited for the block list goes first.
            self.backlog
                .release(to.as_str(), Some(entry), cached.as_deref());
            if refuses(cached.as_deref(), from) || !while_current.is_none_or(is_current) {
                return Some(true);
            }
            let mut addressed: Option<Stanza> = None;
            for handle in entry.sessions.iter().filter(|h| h.priority().is_some()) {
                let stanza =
                    addressed.get_or_insert_with(|| stanza.rewrite().to(to.clone()).build());
                send_as_copy(handle, stanza.clone());
            }
            Some(true)
        });
        is_handled.unwrap_or_else(|| {
            let to = to.to_jid();
            if self.remote_domains.has(&to) && while_current.is_none_or(is_current) {
                self.remote_domains.tell(stanza.rewrite().to(to).build());
            }
            true
        })
    }

    /// RFC 6121 §4.3: a resource that has come online is shown the presence of the account's
    /// other resources and of the contacts the account is subscribed to.
    pub(super) async fn send_initial_presences(
        &self,
        viewer: &Arc<SessionHandle>,
        own: &AccountData,
    ) {
        self.show_other_resources(viewer);
        // An invisible session can choose not to request its contacts' presence (XEP-0186).
        if !viewer.probes() {
            return;
        }
        let (mut uncached, mut answers) = (Vec::new(), Vec::new());
        let subscribed_to = own.contacts.iter().filter(|contact| contact.state.to());
        for (number, contact) in subscribed_to.enumerate() {
            if number % CONTACTS_AT_ONCE == CONTACTS_AT_ONCE - 1 {
                handled(answers.drain(..)).await;
                tokio::task::yield_now().await;
            }
            match self.sessions.peers.enter(&contact.jid.to_jid()) {
                Ok(_guard)
                    if self.try_show_contact(&contact.jid, viewer, own, Prelude::Nothing) => {}
                Ok(_) => uncached.push(&contact.jid),
                Err(slot) => answers.push(self.show_cross_member(
                    slot,
                    &contact.jid,
                    viewer,
                    own,
                    Prelude::Nothing,
                )),
            }
            viewer.mailbox.wait_until_drained().await;
        }
        handled(answers).await;
        for contact in uncached {
            self.show_contact(contact, viewer, own, Prelude::Nothing)
                .await;
            viewer.mailbox.wait_until_drained().await;
        }
    }

    /// Sends a contact's presence to `viewer`, or asks the member that serves the contact to do so. A local contact cannot move
    /// to another member while the database is read.
    pub(super) async fn show_contact(
        &self,
        contact: &BareJid,
        viewer: &Arc<SessionHandle>,
        own: &AccountData,
        prelude: Prelude,
    ) {
        match self.sessions.peers.enter(&contact.to_jid()) {
            Ok(_guard) if self.try_show_contact(contact, viewer, own, prelude) => {}
            Ok(_guard) => self.load_and_show(contact, viewer, own, prelude).await,
            Err(slot) => {
                handled([self.show_cross_member(slot, contact, viewer, own, prelude)]).await
            }
        }
    }

    /// Asks the home of a contact's slot to show its presence.
    fn show_cross_member(
        &self,
        slot: Slot,
        contact: &BareJid,
        viewer: &Arc<SessionHandle>,
        own: &AccountData,
        prelude: Prelude,
    ) -> Answer {
        let has_rules = own.cache.as_ref().is_none_or(|cached| cached.has_rules());
        let before = match prelude {
            Prelude::Nothing if !has_rules => NOTHING_WITHOUT_RULES,
            _ => prelude as u8,
        };
        let show = messages::Show {
            viewer: self.sessions.describe(viewer),
            contact: contact.clone(),
            before,
        };
        self.sessions.peers.ask(slot, &show)
    }

    /// Sends `viewer` the presence of its account's other resources.
    fn show_other_resources(&self, viewer: &SessionHandle) {
        self.show_own_resources(viewer, |other| other.key != viewer.key);
    }

    fn show_own_resources(&self, viewer: &SessionHandle, wanted: impl Fn(&SessionHandle) -> bool) {
        self.sessions.with(viewer.bare.as_str(), |entry| {
            let sessions = entry.map(|entry| entry.sessions.as_slice());
            for handle in sessions.unwrap_or_default() {
                if wanted(handle)
                    && let Some(presence) = handle.presence()
                {
                    send_as_answer(viewer, presence.rewrite().to(viewer.full.clone()).build());
                }
            }
        });
    }

    /// Sends the current state to a resource whose full mailbox has dropped presence or notifications.
    pub fn resend_missed(self: &Arc<Self>, viewer: &Arc<SessionHandle>, missed: Missed) {
        if missed.presence {
            self.resend_all_presence(viewer);
        }
        if missed.events {
            // Watchers are the features that follow presence, such as PEP. They resend their own notifications.
            for watcher in self.watchers() {
                watcher.missed_events(viewer);
            }
        }
    }

    /// Repairs a client's view after its mailbox has dropped presence. Sends the dropped unavailable presence, and then the current
    /// presence of the account's other resources and of all contacts, as fast as the client reads. If more was dropped than is
    /// remembered, each account's presence is preceded by unavailable presence from its bare JID.
    fn resend_all_presence(self: &Arc<Self>, viewer: &Arc<SessionHandle>) {
        let (this, to) = (self.clone(), viewer.clone());
        viewer.presence_resend.start(viewer.ended(), async move {
            to.mailbox.half_empty().await;
            // `from` lists the senders whose unavailable presence was dropped. `unlisted` counts those that did not fit.
            let departed = to.mailbox.take_departed();
            for jid in &departed.from {
                show_unavailable(jid, &to);
            }
            let own = this.load_account_retrying(&to.bare).await;
            if to.priority().is_some() && departed.unlisted > 0 {
                show_unavailable(&to.bare.to_jid(), &to);
                this.show_own_resources(&to, |_| true);
            } else if to.priority().is_some() {
                this.show_other_resources(&to);
            }
            let prelude = match departed.unlisted {
                0 => Prelude::UnavailableIfOffline,
                _ => Prelude::AlwaysUnavailable,
            };
            for contact in own.contacts.iter().filter(|contact| contact.state.to()) {
                to.mailbox.half_empty().await;
                if to.priority().is_none() {
                    break;
                }
                this.show_contact(&contact.jid, &to, &own, prelude).await;
            }
            // Subtract only the count that this pass has repaired, because more may have been dropped since it began.
            to.mailbox.clear_unlisted_departed(departed.unlisted);
        });
    }

    /// Loads the contact's account and roster, and then sends its presence to `viewer`. If that fails, the contact's presence is
    /// broadcast again later.
    pub(super) async fn load_and_show(
        &self,
        contact: &BareJid,
        viewer: &SessionHandle,
        own: &AccountData,
        mut prelude: Prelude,
    ) {
        for _ in 0..LOAD_ATTEMPTS {
            if self.load_account(contact).await.is_err() {
                break;
            }
            if self.try_show_contact(contact, viewer, own, prelude) {
                return;
            }
            // The failed attempt has already sent the unavailable presence that comes first.
            if prelude != Prelude::Withdrawn {
                prelude = Prelude::Nothing;
            }
        }
        self.defer_account(contact.as_str());
    }

    /// Sends a contact's presence if the contact's roster allows it. Returns false if that roster is not cached.
    pub(super) fn try_show_contact(
        &self,
        contact: &BareJid,
        viewer: &SessionHandle,
        own: &AccountData,
        prelude: Prelude,
    ) -> bool {
        let viewer_jid = viewer.full.clone();
        if self.remote_domains.has(&contact.to_jid()) {
            self.show_remote(contact, viewer, own, prelude);
            return true;
        }
        self.sessions.with(contact.as_str(), |entry| {
            let is_offline = entry
                .as_ref()
                .is_none_or(|entry| !entry.is_available_to(&viewer_jid));
            if prelude == Prelude::AlwaysUnavailable
                || (is_offline && prelude == Prelude::UnavailableIfOffline)
            {
                show_unavailable(&contact.to_jid(), viewer);
            }
            let Some(entry) = entry else { return true };
            // The contact must exist, must not block the viewer, and must have the viewer as a subscriber in its own roster.
            let Some(known) = self.cache.cached(contact.as_str()) else {
                return false;
            };
            let Some(cache) = known.filter(|cached| cached.allows(&viewer_jid, PrivacyList::Skip))
            else {
                return true;
            };
            let Some(contacts) = self.rosters.cached_contacts(cache.id) else {
                return false;
            };
            if !contacts.state(viewer.bare.as_str()).from() {
                return true;
            }
            for handle in &entry.sessions {
                if let Some(presence) = handle.presence()
                    && !own.blocks(&handle.full.clone())
                    && handle.shows_to(&viewer_jid)
                {
                    match prelude {
                        Prelude::Withdrawn => show_unavailable(&handle.full, viewer),
                        _ => send_as_answer(
                            viewer,
                            presence.rewrite().to(viewer.full.clone()).build(),
                        ),
                    }
                }
            }
            true
        })
    }

    /// Asks a remote contact's server for its presence.
    fn show_remote(
        &self,
        contact: &BareJid,
        viewer: &SessionHandle,
        own: &AccountData,
        prelude: Prelude,
    ) {
        let address = contact.to_jid();
        if prelude == Prelude::Withdrawn {
            let resources = self.remote_domains.present(contact);
            for resource in &resources {
                show_unavailable(&resource.full, viewer);
            }
            if resources.is_empty() {
                show_unavailable(&address, viewer);
            }
            return;
        }
        if prelude == Prelude::AlwaysUnavailable {
            show_unavailable(&address, viewer);
        }
        // A probe tells that server that the account is online.
        let is_wanted = viewer.probes() && !viewer.denies(&address, Traffic::PresenceIn);
        if is_wanted && !own.blocks(&address) {
            self.remote_domains.tell(probe(&viewer.bare, contact));
        }
    }

    /// RFC 6121 §3.1.3: sends the pending subscription requests to a resource that has come online.
    pub(super) async fn send_requests(
        self: &Arc<Self>,
        to: &Arc<SessionHandle>,
        cache: Option<&CachedAccount>,
    ) {
        let has_requests = cache.is_some_and(|cached| cached.pending_requests > 0);
        if !has_requests {
            return;
        }
        if self.try_send_requests(to).await.is_ok() {
            // A place can be free after a crash, or because the limit was raised.
            self.repeat_overflow(&to.bare);
            return;
        }

        let this = self.clone();
        let to = to.clone();
        retry::in_background("send pending subscription requests", async move {
            let sending = retry::while_transient(|| this.try_send_requests(&to));
            to.ended()
                .run_until_cancelled(sending)
                .await
                .unwrap_or(Ok(()))
        });
    }

    async fn try_send_requests(&self, to: &SessionHandle) -> Result<(), eider_storage::Error> {
        let Some(cache) = self.cache.load(&to.bare).await? else {
            return Ok(());
        };

        for request in self.rosters.requests(cache.id).await? {
            let Ok(stanza) = Stanza::parse_stored(request.stanza) else {
                continue;
            };
            // The request may be older than the block or the contact policy.
            if stanza
                .from()
                .is_none_or(|from| cache.allows(from, PrivacyList::Skip))
            {
                send_as_answer(to, stanza);
                to.mailbox.wait_until_drained().await;
            }
        }
        Ok(())
    }

    /// Sends the presence of each available resource of `from` to the available resources of `to`, or unavailable presence if
    /// `gone` is set. `is_change` means that a subscription has changed.
    pub(super) async fn share_presence(
        &self,
        from: &BareJid,
        to: &BareJid,
        gone: bool,
        is_change: bool,
    ) {
        let shown = || messages::ShowAccount {
            from: from.clone(),
            to: to.clone(),
            gone,
            is_news: is_change,
        };
        match self.ask_remote_home(&from.to_jid(), shown) {
            Some(answer) => _ = answer.get().await,
            None => self.send_presence_locally(from, to, gone, is_change).await,
        }
    }

    /// Sends the presence of `from` to `to`. This member must be the home of `from`.
    pub async fn send_presence_locally(
        &self,
        from: &BareJid,
        to: &BareJid,
        gone: bool,
        is_change: bool,
    ) {
        // An approval that was delayed by an outage can be overtaken by the cancellation that followed it.
        if is_change && !gone && self.is_subscriber(from, to).await == Some(false) {
            return;
        }
        handled(self.send_account_presence(from, to, gone)).await;
        for watcher in self.watchers().iter().filter(|_| is_change) {
            watcher.subscription_changed(from, to, !gone).await;
        }
    }

    /// Whether `contact` is subscribed to the presence of `account`. `None` if the roster cannot be read.
    async fn is_subscriber(&self, account: &BareJid, contact: &BareJid) -> Option<bool> {
        let id = self.cache.load(account).await.ok()??.id;
        let entry = self.rosters.entry(id, contact).await.ok()?;
        Some(entry.state.from())
    }

    /// Sends the presence of each resource of `from` to `to`, or unavailable presence if `gone` is set. Returns the pending answers
    /// if `to` is on another member.
    fn send_account_presence(&self, from: &BareJid, to: &BareJid, gone: bool) -> Vec<Answer> {
        let (peers, mut answers) = (&self.sessions.peers, Vec::new());
        let remote_slot = peers.remote_slot(&to.to_jid());
        // `to` has sessions here (`viewers`), is served by another member (`remote_slot`), or is on a remote server
        // (`is_remote`). Collect the viewers first, so that two accounts are never locked at once.
        let mut viewers: Vec<Arc<SessionHandle>> = self.sessions.of(to.as_str());
        viewers.retain(|_| remote_slot.is_none());
        let is_remote = viewers.is_empty() && self.remote_domains.has(&to.to_jid());
        if viewers.is_empty() && !is_remote && remote_slot.is_none() {
            return answers;
        }
        self.sessions.with(from.as_str(), |entry| {
            let sessions = entry.map(|entry| entry.sessions.as_slice());
            for handle in sessions.unwrap_or_default() {
                // A session that hides from `to` may still have sent it directed presence (RFC 6121 §4.6). `gone` withdraws that
                // too, so it need not be withdrawn again when the session ends.
                let is_seen =
                    handle.shows_to(&to.to_jid()) || (gone && handle.has_directed(to.as_str()));
                let Some(mut presence) = handle.presence().filter(|_| is_seen) else {
                    continue;
                };
                if gone {
                    handle.remove_directed_account(to.as_str());
                    presence = unavailable_of(&handle.full.clone());
                }
                let presence = presence.rewrite().to(to.clone()).build();
                if is_remote {
                    // Store that a remote server has seen this session, so that it gets unavailable presence even after a crash.
                    self.records.note(handle);
                    self.remote_domains.tell(presence.clone());
                }
                for viewer in viewers.iter().filter(|v| v.priority().is_some()) {
                    send_as_copy(viewer, presence.clone());
                }
                if let Some(slot) = remote_slot {
                    let (to, stanza) = (to.clone(), presence);
                    answers.push(peers.ask(slot, &messages::Presence { to, stanza }));
                }
            }
        });
        answers
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The number is sent to other members, which may run another version.
    #[test]
    fn prelude_keeps_its_numbers() {
        for (prelude, number) in [
            (Prelude::Nothing, 0),
            (Prelude::UnavailableIfOffline, 1),
            (Prelude::AlwaysUnavailable, 2),
            (Prelude::Withdrawn, 3),
        ] {
            assert_eq!(prelude as u8, number);
            assert!(Prelude::from_number(number) == prelude);
        }
        assert!(Prelude::from_number(NOTHING_WITHOUT_RULES) == Prelude::Nothing);
    }
}
