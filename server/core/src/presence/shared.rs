//! Applies shared groups to one account's roster, and sends the resulting roster pushes and presence. It runs on the account's
//! home: the server in a cluster that serves it.
//!
//! Each user's roster is changed separately, and every step can be repeated. The rosters of two users can therefore change in
//! either order, so each user both sends its presence and requests that of the other.

use std::sync::Arc;
use std::time::Duration;

use eider_base::tasks;
use eider_storage::{AccountId, Error, RosterItem, Subscription};
use eider_xmpp::jid::BareJid;

use super::broadcast::Prelude;
use super::{AccountData, Presence, unavailable_of};
use crate::account::changes::AccountChanges;
use crate::roster;
use crate::roster::contacts::Contacts;
use crate::roster::shared_contacts::{Plan, Wanted};
use crate::sessions::SessionHandle;

/// Roster items per transaction. Their pushes fit into a session's queue.
const BATCH: usize = 500;
/// How long a client gets to read one batch of pushes before the next follows.
const READ_TIMEOUT: Duration = Duration::from_secs(2);

impl AccountChanges {
    /// Changes a roster so that its contacts from shared groups are exactly those in `wanted`.
    ///
    /// # Errors
    /// If the database fails, or this member is not the account's home.
    pub async fn share_contacts(
        &self,
        account: &BareJid,
        id: AccountId,
        wanted: &Wanted,
    ) -> Result<(), Error> {
        let presence = &self.presence;
        loop {
            let plan = presence.write_shared(account, id, wanted).await?;
            presence.show_shared(account, &plan).await;
            if plan.len() < BATCH {
                if plan.left_out > 0 {
                    presence.metrics.refused("roster_items");
                    tracing::warn!(%account, left_out = plan.left_out, "members of shared groups are not added to a roster, because it has reached limits.roster_items");
                }
                return Ok(());
            }
            for session in self.sessions.of(account.as_str()) {
                let _ = tokio::time::timeout(READ_TIMEOUT, session.mailbox.half_empty()).await;
            }
        }
    }
}

/// These addresses as contacts with subscriptions in both directions.
fn mutual(jids: &[String]) -> Contacts {
    Contacts::new(jids.iter().map(|jid| RosterItem {
        jid: jid.clone(),
        subscription: Subscription::Both,
        ..RosterItem::default()
    }))
}

impl Presence {
    /// Stores and pushes the next batch of changes.
    async fn write_shared(
        self: &Arc<Self>,
        account: &BareJid,
        id: AccountId,
        wanted: &Wanted,
    ) -> Result<Plan, Error> {
        let peers = &self.sessions.peers;
        let stay = peers.stay(peers.slot(account.as_str()));
        let _stay = stay.ok_or(Error::Conflict("the account is moving to another member"))?;
        let items_max = self.config.borrow().limits.roster_items as usize;
        let _lock = self.rosters.lock(id).await;
        let stored = self.storage.roster_items(id).await?;
        let plan = Plan::new(stored.items, wanted, items_max, BATCH);
        if plan.is_empty() {
            return Ok(plan);
        }
        for request in self.storage.pending_list(id).await? {
            if plan.gained.contains(&request.from) {
                self.storage.pending_remove(id, &request.from).await?;
                self.cache.forget(account.as_str());
            }
        }
        // Load the account into the cache. Otherwise each push would invalidate it across the cluster, in case it has privacy
        // lists.
        self.cache.load(account).await?;
        let written = self
            .storage
            .roster_write(id, stored.version, &plan.put, &plan.remove)
            .await;
        self.rosters.forget(id);
        let put = plan.put.iter().map(roster::item_element);
        let items = put.chain(plan.remove.iter().map(|jid| roster::removed(jid)));
        for (item, version) in items.zip(written?..) {
            self.push_roster(account, &roster::push(version, item));
        }
        Ok(plan)
    }

    async fn show_shared(self: &Arc<Self>, account: &BareJid, plan: &Plan) {
        let (gained, lost) = (mutual(&plan.gained), mutual(&plan.lost));
        for session in self.sessions.of(account.as_str()) {
            let Ok(mut own) = self.load_account(account).await else {
                self.backlog.defer(&session);
                continue;
            };
            if let Some(presence) = session.presence() {
                own.contacts = lost.clone();
                self.broadcast(&own, &session.privacy, &unavailable_of(&session.full), None)
                    .await;
                own.contacts = gained.clone();
                self.broadcast(&own, &session.privacy, &presence, Some(&session))
                    .await;
            }
            if session.priority().is_some() && session.probes() && !gained.is_empty() {
                own.contacts = gained.clone();
                tasks::spawn(self.clone().show_new_contacts(session, own));
            }
        }
        for watcher in self.watchers() {
            for contact in gained.iter() {
                watcher.subscribed(account, &contact.jid);
                watcher.subscribed(&contact.jid, account);
            }
            for contact in lost.iter() {
                watcher
                    .subscription_changed(account, &contact.jid, false)
                    .await;
            }
        }
    }

    /// Sends the presence of `own.contacts` as fast as the client reads it.
    async fn show_new_contacts(self: Arc<Self>, viewer: Arc<SessionHandle>, own: AccountData) {
        let showing = async {
            for contact in own.contacts.iter() {
                viewer.mailbox.taken().await;
                self.show_contact(&contact.jid, &viewer, &own, Prelude::Nothing)
                    .await;
            }
        };
        tokio::select! {
            () = showing => {}
            () = viewer.ended().cancelled() => {}
        }
    }
}
