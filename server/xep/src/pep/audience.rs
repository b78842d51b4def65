//! XEP-0163 §4: determines from rosters and sessions who may receive an account's PEP notifications.

use std::collections::BTreeSet;
use std::sync::Arc;

use eider_core::account::cache::{AccountCache, CachedAccount};
use eider_core::account::reach::PrivacyList;
use eider_core::messages::federation::RemoteDomains;
use eider_core::peers::messages;
use eider_core::roster::contacts::Contacts;
use eider_core::roster::{Rosters, contacts};
use eider_core::sessions::{SessionHandle, Sessions};
use eider_pubsub::{Audience, Contact};
use eider_storage::AccountId;
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::payload::privacy::Traffic;
use futures_util::future::BoxFuture;

/// Gives the pubsub engine the contacts and sessions of local accounts.
pub struct Accounts {
    /// Block lists.
    pub cache: Arc<AccountCache>,
    pub rosters: Arc<Rosters>,
    pub sessions: Arc<Sessions>,
    /// Federated contacts.
    pub remote_domains: Arc<RemoteDomains>,
}

impl Accounts {
    /// The available resources of an account that this server serves, except those that are invisible to `viewer`.
    pub fn available(&self, account: &BareJid, viewer: &Jid) -> Vec<Jid> {
        let all = self.sessions.of(account.as_str()).into_iter();
        // Only an available session has a priority.
        let shown = all.filter(|one| one.priority().is_some() && one.shows_to(viewer));
        shown.map(|one| one.full.clone()).collect()
    }

    async fn load_account(
        &self,
        account: &BareJid,
    ) -> Result<Option<Arc<CachedAccount>>, eider_storage::Error> {
        self.cache.load(account).await
    }

    async fn roster(&self, account: AccountId) -> Result<Contacts, eider_storage::Error> {
        self.rosters.contacts(account).await
    }
}

/// The available resources of `entity` that this member knows, each with whether it wants notifications from `node`.
pub(crate) fn local_resources(
    sessions: &Sessions,
    remote_domains: &RemoteDomains,
    entity: &BareJid,
    node: &str,
) -> Vec<(Jid, bool)> {
    let mut all = sessions.of(entity.as_str());
    if all.is_empty() {
        // A federated contact's clients are known from the presence that they have sent.
        all = remote_domains.present(entity);
    }
    all.retain(|session| session.priority().is_some() && session.full.resource().is_some());
    let wants = |session: &SessionHandle| session.interests().is_some_and(|all| all.include(node));
    all.iter()
        .map(|one| (one.full.clone(), wants(one)))
        .collect()
}

/// Whether the account blocks `other`, or its default privacy list denies all stanzas to it.
fn is_blocked(cached: &CachedAccount, other: &BareJid) -> bool {
    !cached.allows(&other.to_jid(), PrivacyList::Default(Traffic::Other))
}

fn contact(roster: &Contacts, found: &contacts::Contact, cached: &CachedAccount) -> Contact {
    Contact {
        jid: found.jid.clone(),
        sees_presence: found.state.from(),
        groups: roster.groups_of(found.jid.as_str()),
        blocked: is_blocked(cached, &found.jid),
    }
}

impl Audience for Accounts {
    fn contact<'a>(
        &'a self,
        account: &'a BareJid,
        other: &'a BareJid,
    ) -> BoxFuture<'a, Result<Contact, eider_storage::Error>> {
        Box::pin(async move {
            let non_contact = Contact {
                jid: other.clone(),
                sees_presence: false,
                groups: Vec::new(),
                blocked: false,
            };
            let Some(cached) = self.load_account(account).await? else {
                return Ok(non_contact);
            };
            let blocked = is_blocked(&cached, other);
            let roster = self.roster(cached.id).await?;
            let found = roster.find(other.as_str());
            Ok(found.map_or(
                Contact {
                    blocked,
                    ..non_contact
                },
                |found| contact(&roster, found, &cached),
            ))
        })
    }

    fn contacts<'a>(
        &'a self,
        account: &'a BareJid,
    ) -> BoxFuture<'a, Result<Vec<Contact>, eider_storage::Error>> {
        Box::pin(async move {
            let Some(cached) = self.load_account(account).await? else {
                return Ok(Vec::new());
            };
            let roster = self.roster(cached.id).await?;
            let subscribers = roster.iter().filter(|contact| contact.state.from());
            Ok(subscribers
                .map(|found| contact(&roster, found, &cached))
                .filter(|c| !c.blocked)
                .collect())
        })
    }

    fn owners_exclude<'a>(
        &'a self,
        owners: &'a BTreeSet<String>,
        other: &'a BareJid,
    ) -> BoxFuture<'a, Result<bool, eider_storage::Error>> {
        Box::pin(self.cache.owners_exclude(owners, other))
    }

    fn groups<'a>(
        &'a self,
        account: &'a BareJid,
    ) -> BoxFuture<'a, Result<BTreeSet<String>, eider_storage::Error>> {
        Box::pin(async move {
            let Some(cached) = self.load_account(account).await? else {
                return Ok(BTreeSet::new());
            };
            let roster = self.roster(cached.id).await?;
            Ok(roster.groups())
        })
    }

    fn resources<'a>(
        &'a self,
        entity: &'a BareJid,
        node: &'a str,
    ) -> BoxFuture<'a, Vec<(Jid, bool)>> {
        Box::pin(async move {
            let peers = &self.sessions.peers;
            // If the entity's home is another member, only that member knows its clients.
            let Some(slot) = peers.remote_slot(&entity.to_jid()) else {
                return local_resources(&self.sessions, &self.remote_domains, entity, node);
            };
            let (account, node) = (entity.clone(), node.to_owned());
            let reply = peers.ask(slot, &messages::Resources { account, node });
            reply.get().await.unwrap_or_default()
        })
    }
}
