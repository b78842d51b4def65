//! Makes an inviter and an invitee contacts, after a registration (XEP-0401 §5.5) or a subscription request with a token
//! (XEP-0379).
//!
//! The two rosters can be on different cluster members, so the invitation stays pending in the database until both have changed,
//! and every step here can be repeated.
//!
//! After a registration, both subscriptions are granted at once (`is_mutual`). After a request with a token, the inviter approves
//! it and sends a request in return. `share_presence(a, b, false, true)` sends the current presence of `a` to `b`, as a
//! new subscriber.

use std::sync::Arc;

use eider_base::{clock, tasks};
use eider_config::Config;
use eider_storage::{AccountId, PendingContact, Subscription};
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::stanza::Stanza;
use futures_util::future::BoxFuture;

use super::subscriptions::subscription_stanza;
use super::{AccountData, Presence, roster_limits};
use crate::account::changes::AccountChanges;
use crate::account::invitations::{token, usable};
use crate::peers::messages;
use crate::roster::Error;
use crate::roster::subscription::{PendingChange, Request};

fn has_room_for(config: &Config, own: &AccountData, contact: &BareJid) -> bool {
    own.contacts.find(contact.as_str()).is_some()
        || own.contacts.len() < config.limits.roster_items as usize
}

impl AccountChanges {
    /// Subscribes two local accounts to each other's presence. Returns false if one of them cannot have this contact, and `None`
    /// if the attempt should be repeated.
    pub fn make_contacts<'a>(
        &'a self,
        one: &'a BareJid,
        other: &'a BareJid,
    ) -> BoxFuture<'a, Option<bool>> {
        Box::pin(self.presence.make_contacts(one, other))
    }
}

impl Presence {
    /// Uses up the token in a subscription request, and starts to approve the request. Returns false if there is no valid token
    /// from the recipient; the request is then an ordinary one (XEP-0379 §4.1).
    pub(super) async fn use_token(
        self: &Arc<Self>,
        config: &Config,
        from: &BareJid,
        to: &BareJid,
        inviter: AccountId,
        stanza: &Stanza,
    ) -> Result<bool, Error> {
        let preauth = stanza.child("preauth", ns::PREAUTH);
        let Some(id) = preauth.and_then(|preauth| token::id_of(preauth.attr("token")?)) else {
            return Ok(false);
        };
        let found = usable(&*self.storage, config, &id).await?;
        let room = found.as_ref().and_then(|found| found.terms.room);
        let is_valid = found.is_some_and(|found| found.expires_at > clock::timestamp());
        let (storage, invitee) = (&self.storage, from.as_str());
        if !is_valid || !storage.invitation_subscribe(&id, inviter, invitee).await? {
            return Ok(false);
        }
        tracing::info!(id, inviter = %to, invitee, "subscription approved by an invitation");
        self.finish_later(PendingContact {
            id,
            inviter: to.as_str().to_owned(),
            invitee: invitee.to_owned(),
            has_registered: false,
            room,
        });
        Ok(true)
    }

    /// Finishes the invitation in the background. The caller may be handling a peer message, and must then not wait for other
    /// members.
    fn finish_later(self: &Arc<Self>, pending: PendingContact) {
        let this = self.clone();
        tasks::spawn(async move {
            let nothing = Box::pin(std::future::ready(Some(())));
            this.finish_invitation(&pending, nothing).await;
        });
    }

    /// Changes the rosters for a used invitation, and then runs `last_step`. If either fails, the invitation stays pending.
    pub(crate) async fn finish_invitation(
        self: &Arc<Self>,
        pending: &PendingContact,
        last_step: BoxFuture<'_, Option<()>>,
    ) {
        let is_done = self.connect(pending, last_step).await.is_some()
            && self.storage.invitation_finish(pending).await.is_ok();
        if !is_done {
            let (inviter, invitee) = (&pending.inviter, &pending.invitee);
            tracing::warn!(
                inviter,
                invitee,
                "cannot make an inviter and an invitee contacts yet; will retry"
            );
        }
    }

    /// Makes the inviter and the invitee contacts, and invites into the link's room. Returns `None` if the database or another
    /// member has failed.
    async fn connect(
        self: &Arc<Self>,
        pending: &PendingContact,
        last_step: BoxFuture<'_, Option<()>>,
    ) -> Option<()> {
        let inviter = BareJid::parse(&pending.inviter).ok()?;
        let invitee = BareJid::parse(&pending.invitee).ok()?;
        if pending.has_registered {
            // A subscription for a removed account would benefit the next owner of its name.
            let name = invitee.localpart().unwrap_or_default();
            let account = self.storage.account_id(invitee.domain(), name).await.ok()?;
            if account.is_none() {
                return Some(());
            }
            self.make_contacts(&inviter, &invitee).await?;
        } else {
            self.add_contact(&inviter, &invitee, false).await?;
        }

        if let Some(room) = pending.room {
            let rooms = self.room_service()?;
            rooms.invite_by_link(room, &inviter, &invitee).await?;
        } else if let Some(rooms) = self.room_service() {
            rooms.explain_closed_link(pending).await?;
        }
        last_step.await
    }

    async fn make_contacts(self: &Arc<Self>, one: &BareJid, other: &BareJid) -> Option<bool> {
        // Checked first, so that these refusals leave both rosters unchanged.
        let known = self.load_account(other).await.ok()?;
        let config = self.config.borrow().clone();
        let is_done = !known.blocks(&one.to_jid())
            && has_room_for(&config, &known, one)
            && self.has_rosters(other)
            && self.add_contact(one, other, true).await?
            && self.add_contact(other, one, true).await?;
        if is_done {
            self.share_presence(one, other, false, true).await;
            self.share_presence(other, one, false, true).await;
        }
        Some(is_done)
    }

    /// Runs `add_contact_locally` on the cluster member that serves the account. `None` if the attempt should be repeated.
    async fn add_contact(
        self: &Arc<Self>,
        account: &BareJid,
        contact: &BareJid,
        is_mutual: bool,
    ) -> Option<bool> {
        let message = || messages::AddContact {
            account: account.clone(),
            contact: contact.clone(),
            is_mutual,
        };
        match self.ask_remote_home(&account.to_jid(), message) {
            Some(answer) => answer.get().await,
            None => self.add_contact_locally(account, contact, is_mutual).await,
        }
    }

    /// Handles [`messages::AddContact`] at the account's home. Returns false if the account cannot have this contact, and `None`
    /// if the attempt should be repeated.
    pub async fn add_contact_locally(
        self: &Arc<Self>,
        account: &BareJid,
        contact: &BareJid,
        is_mutual: bool,
    ) -> Option<bool> {
        let config = self.config.borrow().clone();
        let own = self.load_account(account).await.ok()?;
        let is_allowed = self.has_rosters(account) && !own.blocks(&contact.to_jid());
        let Some(cache) = own.cache.as_ref().filter(|_| is_allowed) else {
            return Some(false);
        };
        if !has_room_for(&config, &own, contact) {
            tracing::info!(%account, %contact, "an invitation adds no contact, because the roster is full");
            if !is_mutual {
                // XEP-0379 §5.2: the request then waits for manual approval.
                let request = subscription_stanza(contact, account, Request::Subscribe);
                self.arrived_request(&config, contact, account, Request::Subscribe, &request)
                    .await
                    .ok()?;
            }
            return Some(false);
        }
        let is_new = self
            .grant(&config, cache.id, account, contact, is_mutual)
            .await
            .ok()?;
        if !is_mutual {
            self.approve_and_ask(&config, cache.id, account, contact, is_new)
                .await?;
        }
        Some(true)
    }

    /// Subscribes the contact to the account, and with `is_mutual` also the reverse. Returns false if that was already so.
    ///
    /// It writes the roster item directly. A pre-approval (RFC 6121 §3.4) would also let the contact subscribe again later.
    async fn grant(
        self: &Arc<Self>,
        config: &Config,
        id: AccountId,
        account: &BareJid,
        contact: &BareJid,
        is_mutual: bool,
    ) -> Result<bool, Error> {
        let _lock = self.rosters.lock(id).await;
        let state = self.rosters.entry(id, contact).await?.state;
        if state.from() && (state.to() || !is_mutual) {
            return Ok(false);
        }
        let subscription = if is_mutual || state.to() {
            Subscription::Both
        } else {
            Subscription::From
        };
        self.storage.pending_remove(id, contact.as_str()).await?;
        self.requests_changed(account, PendingChange::Drop);
        let item = self.storage.roster_item(id, contact.as_str()).await?;
        let (item, jid) = (item.unwrap_or_default(), contact.to_jid());
        let name = item.name.as_deref();
        let limits = roster_limits(config);
        let push = self
            .rosters
            .put(id, &jid, name, &item.groups, Some(subscription), limits);
        self.push_roster(account, &push.await?);
        Ok(true)
    }

    /// XEP-0379 §3.5: tells the contact that its request is approved, and sends one in return. A new subscriber also gets the
    /// account's presence.
    async fn approve_and_ask(
        self: &Arc<Self>,
        config: &Arc<Config>,
        id: AccountId,
        account: &BareJid,
        contact: &BareJid,
        is_new: bool,
    ) -> Option<()> {
        let approval = self.send_effects(account, contact, Request::Subscribed);
        let is_sent = self.run_effects(config, approval).await;
        if is_new {
            self.share_presence(account, contact, false, true).await;
        }
        if !is_sent {
            return None;
        }
        let request = subscription_stanza(account, contact, Request::Subscribe);
        let (from, to) = (account.clone(), contact.clone());
        let sent = self.send(config, id, from, to, Request::Subscribe, request);
        sent.await.ok().map(drop)
    }
}
