//! Sends a client the last items of its own account and of its contacts (XEP-0163 §4.3.4), which are read in batches.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use eider_base::{retry, tasks};
use eider_core::peers::messages;
use eider_core::sessions::SessionHandle;
use eider_core::sessions::mailbox::Delivery;
use eider_pubsub::Problem;
use eider_storage::{Error, LAST_ITEMS_PAGE, LastItem};
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::stanza::Stanza;
use futures_util::FutureExt as _;
use tokio::time::{Instant, sleep};

use super::Pep;

/// The accounts in one statement.
const BATCH_SERVICES: usize = 64;
/// The rest of an older page is read again, because live notifications may have overtaken its items.
const PAGE_AGE_MAX: Duration = Duration::from_secs(1);
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(15);

/// Why a session gets the last items of some accounts.
#[derive(Clone, Copy)]
pub(super) enum Relation {
    /// They are its own account and its contacts.
    Contact,
    /// They share a private room with it, and the items are their device lists.
    FellowMember,
}

impl Pep {
    /// Runs in a task that ends with the session, and replaces an earlier one.
    pub(super) fn start_last_items(
        self: &Arc<Self>,
        session: &Arc<SessionHandle>,
        nodes: Vec<String>,
    ) {
        let pep = self.clone();
        let to = session.clone();
        session.last_items.start(session.ended(), async move {
            let sending = async {
                let services = retry::while_transient(|| pep.services_seen_by(&to)).await?;
                pep.last_items(services, &to, &nodes, Relation::Contact)
                    .await?;
                pep.send_members_devices(&to, &nodes).await
            };
            log_failure(sending.await, &to);
        });
    }

    /// Has the contact's home send it the account's last items.
    pub(super) fn send_last_items(self: &Arc<Self>, account: &BareJid, contact: &BareJid) {
        let peers = &self.parts.sessions.peers;
        match peers.remote_slot(&contact.to_jid()) {
            Some(slot) => {
                let request = messages::LastItems {
                    viewer: contact.clone(),
                    account: account.clone(),
                };
                peers.send(slot, &request, drop);
            }
            None => self.show_last_items(contact, account),
        }
    }

    /// Sends an account's last items to the resources of a local or remote viewer that this member serves.
    pub fn show_last_items(self: &Arc<Self>, viewer: &BareJid, account: &BareJid) {
        let pep = self.clone();
        let account = account.clone();
        let mut sessions = self.parts.sessions.of(viewer.as_str());
        if sessions.is_empty() {
            sessions = self.parts.remote_domains.present(viewer);
        }
        tasks::spawn(async move {
            for session in sessions {
                if let Some(interests) = session.interests() {
                    let sending = pep.last_items(
                        vec![account.clone()],
                        &session,
                        interests.nodes(),
                        Relation::Contact,
                    );
                    log_failure(sending.await, &session);
                }
            }
        });
    }

    async fn services_seen_by(&self, to: &SessionHandle) -> Result<Vec<BareJid>, Error> {
        // A remote user's roster is unknown here, so the accounts that got its presence stand for its contacts.
        if self.parts.remote_domains.has(&to.full) {
            return Ok(to.directed().iter().map(Jid::bare).collect());
        }
        let mut services = vec![to.bare.clone()];
        if let Some(account) = to.account {
            let contacts = self.parts.rosters.contacts(account).await?;
            let seen = contacts.iter().filter(|contact| contact.state.to());
            services.extend(seen.map(|contact| contact.jid.clone()));
        }
        Ok(services)
    }

    pub(super) async fn last_items(
        &self,
        mut services: Vec<BareJid>,
        to: &SessionHandle,
        nodes: &[String],
        relation: Relation,
    ) -> Result<(), Error> {
        if nodes.is_empty() {
            return Ok(());
        }
        services.retain(|service| self.parts.config.borrow().host(service.domain()).is_some());
        for batch in services.chunks(BATCH_SERVICES) {
            let mut after = Some(0);
            while let Some(position) = after {
                after = self.send_page(batch, to, nodes, position, relation).await?;
            }
        }
        Ok(())
    }

    /// Sends the items of the nodes with ids above `after`, and returns where the next page begins.
    async fn send_page(
        &self,
        services: &[BareJid],
        to: &SessionHandle,
        nodes: &[String],
        after: i64,
        relation: Relation,
    ) -> Result<Option<i64>, Error> {
        let mut sent = HashSet::new();
        let mut pause = Duration::ZERO;
        'read: loop {
            // The other half of the mailbox stays free for live stanzas.
            to.mailbox.half_empty().await;
            let page =
                retry::while_transient(|| self.read_page(services, to, nodes, after)).await?;
            let read_at = Instant::now();

            for (service, found) in &page {
                if sent.contains(&found.node.id) {
                    continue;
                }
                match self.send_last_item(service, found, to, relation).await {
                    Err(error) if error.is_transient() && pause < RETRY_PAUSE_MAX => {
                        pause += Duration::from_secs(1);
                        sleep(pause).await;
                        continue 'read;
                    }
                    result => log_failure(result, to),
                }
                sent.insert(found.node.id);
                if read_at.elapsed() > PAGE_AGE_MAX
                    || to.mailbox.half_empty().now_or_never().is_none()
                {
                    continue 'read;
                }
            }

            if page.len() < LAST_ITEMS_PAGE as usize {
                return Ok(None);
            }
            return Ok(page.iter().map(|(_, found)| found.node.id).max());
        }
    }

    /// Returns the items in the order of `services` and `nodes`.
    async fn read_page<'a>(
        &self,
        services: &'a [BareJid],
        to: &SessionHandle,
        nodes: &[String],
        after: i64,
    ) -> Result<Vec<(&'a BareJid, LastItem)>, Error> {
        let names: Vec<_> = services.iter().map(BareJid::to_string).collect();
        let mut found = self
            .engine()
            .find_last_items(&names, &to.full, nodes, after)
            .await?;
        found.sort_by_cached_key(|one| nodes.iter().position(|name| *name == one.node.node));
        let mut by_service = HashMap::<_, Vec<_>>::new();
        for one in found {
            by_service.entry(one.service.clone()).or_default().push(one);
        }

        let mut page = Vec::new();
        let mut owners = BTreeMap::<_, Vec<_>>::new();
        for service in services {
            if let Some(items) = by_service.remove(service.as_str()) {
                page.extend(items.into_iter().map(|item| (service, item)));
                owners
                    .entry(service.domain())
                    .or_default()
                    .push(service.clone());
            }
        }
        for (host, accounts) in &owners {
            self.preload_owners(host, accounts).await?;
        }
        Ok(page)
    }

    /// Caches the block lists and rosters that decide who may see these accounts' items.
    async fn preload_owners(&self, host: &str, accounts: &[BareJid]) -> Result<(), Error> {
        self.parts.cache.preload(host, accounts).await?;
        let mut ids = Vec::new();
        for account in accounts {
            ids.extend(
                self.parts
                    .cache
                    .load(account)
                    .await?
                    .map(|cached| cached.id),
            );
        }
        self.parts.rosters.preload(&ids).await
    }

    async fn send_last_item(
        &self,
        service: &BareJid,
        found: &LastItem,
        to: &SessionHandle,
        relation: Relation,
    ) -> Result<(), Error> {
        if self.blocks(&to.bare, service).await? {
            return Ok(());
        }
        let message = match relation {
            Relation::Contact => {
                let call = self.call(service, &to.full, false);
                let message = self.engine().last_item_for(&call, found).await;
                message.map_err(Problem::into_storage)?
            }
            Relation::FellowMember => self.members_list_event(&to.bare, service, found).await?,
        };
        if let Some(message) = message {
            let addressed = Stanza::from_element(&message)
                .rewrite()
                .to(to.full.clone())
                .build();
            to.mailbox.push_when_room(Delivery::copy(addressed)).await;
        }
        Ok(())
    }
}

fn log_failure(result: Result<(), Error>, to: &SessionHandle) {
    if let Err(error) = result {
        tracing::warn!(jid = %to.full, %error, "cannot send the last published PEP items");
    }
}
