//! RFC 6121 §2 and §3: reads and changes stored rosters, and builds the resulting roster pushes.
//!
//! Every change to a roster and its pushes happen under that roster's lock ([`Rosters::lock`]), so that pushes arrive in
//! version order (RFC 6121 §2.6.3). A task that holds one roster lock never waits for another.
//!
//! Shared groups add contacts that are not stored in the roster. An account's `View` lists them, and is `None` if no group
//! concerns the account. Only the user's *own part* of an item is stored: the name, roster groups and subscriptions that do not
//! come from a shared group. `merged_item` combines a stored item with a view; without a view, it returns only the own part.
//!
//! A *hidden* item is one that clients do not see, for example one that only records a pre-approval. `merged_item` also returns a
//! hidden item for a contact that is neither stored nor listed by a group. In a subscription `State`, `to` means that the account
//! sees the contact's presence, and `from` that the contact sees the account's.

pub mod contacts;
pub mod group_cache;
pub mod legacy_shared_items;
pub(crate) mod pushes;
pub mod shared_groups;
pub(crate) mod subscription;

use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;

use bytes::Bytes;
use eider_base::errors::storage_error;
use eider_base::metrics::Metrics;
use eider_storage::{
    AccountId, Expect, PendingRequest, RequestStored, RosterChange, RosterItem, Storage,
    Subscription, Timestamp,
};
use eider_xmpp::element::Element;
use eider_xmpp::error::{ErrorType, StanzaCondition, StanzaError};
use eider_xmpp::jid::{BareJid, Jid};
use eider_xmpp::payload::roster::query;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use quick_cache::Weighter;
use quick_cache::sync::Cache;
use tokio::sync::{Mutex, OwnedMutexGuard};

use crate::peers::{Peers, messages};
use crate::roster::contacts::{Contacts, state_of};
use crate::roster::group_cache::GroupCache;
use crate::roster::pushes::{interim, item_element, push, removed, shared_push};
use crate::roster::shared_groups::{View, keep_own_part, merged_item, merged_roster, union};
use crate::roster::subscription::{
    Entry, Inbound, Outbound, PendingChange, Presence, Request, State,
};

/// The number of roster locks. Accounts share them by a hash of their id.
const LOCKS: usize = 256;
/// The assumed average number of contacts, for sizing the cache.
const CONTACTS_PER_ACCOUNT: u64 = 16;
/// The number of attempts if an item is changed concurrently.
const ATTEMPTS: usize = 5;

/// Why a change of the roster is refused.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("storage: {0}")]
    Storage(#[from] eider_storage::Error),
    #[error("the contact is not in the roster")]
    NotFound,
    #[error("the roster is full: it can have at most {0} contacts; remove one first")]
    Full(u32),
    /// Every attempt conflicted with a concurrent change to the item.
    #[error("the contact is being changed concurrently; try again")]
    Busy,
    /// A shared group keeps the contact in the roster.
    #[error(
        "this contact is in a shared group with you; block the contact, or ask an administrator"
    )]
    Shared,
    #[error("too many subscription requests are pending")]
    TooManyRequests,
}

impl Error {
    /// Whether a later attempt, possibly on another member, can succeed without a repair.
    pub(crate) fn is_transient(&self) -> bool {
        match self {
            Error::Storage(eider_storage::Error::Fenced) | Error::Full(_) | Error::Busy => true,
            Error::Storage(error) => error.is_transient(),
            Error::NotFound | Error::Shared | Error::TooManyRequests => false,
        }
    }

    /// The error for the client.
    pub fn to_error(&self) -> StanzaError {
        match self {
            Error::Storage(error) => storage_error(error),
            Error::NotFound => StanzaError::new(StanzaCondition::ItemNotFound),
            Error::Shared => StanzaError::new(StanzaCondition::NotAllowed).text(self.to_string()),
            Error::Busy => {
                StanzaError::new(StanzaCondition::ResourceConstraint).text(self.to_string())
            }
            Error::Full(_) => StanzaError::over("roster_items")
                .kind(ErrorType::Cancel)
                .text(self.to_string()),
            Error::TooManyRequests => StanzaError::over("pending_requests"),
        }
    }
}

#[derive(Debug, Clone, Copy)]
pub struct Limits {
    pub items: u32,
    /// The maximum number of subscription requests that wait for the user's answer.
    pub pending: u32,
    /// The maximum size of such a request. A larger one is stored without its child elements.
    pub pending_bytes: u32,
}

/// The answer to a client's request for its roster.
#[derive(Debug, PartialEq)]
pub enum RosterReply {
    /// The whole roster: `<query/>` of the result.
    Whole(Element),
    /// The client's version is known: an empty result, then these pushes.
    Changes(Vec<Element>),
}

/// The stanzas to send after a roster item is removed.
#[derive(Debug)]
pub struct Removal {
    /// `<query/>` of the push.
    pub push: Element,
    /// The subscription stanzas for the contact, between the bare JIDs and in order.
    pub cancellations: Vec<Request>,
    /// The presence that the contact gets before those stanzas.
    pub presence: Presence,
}

/// Reads, caches and changes the rosters of all accounts.
pub struct Rosters {
    /// The shared groups, whose contacts are added to the stored ones.
    pub groups: GroupCache,
    storage: Arc<dyn Storage>,
    hasher: RandomState,
    locks: Box<[Arc<Mutex<()>>]>,
    contacts: Cache<AccountId, Contacts, ContactsWeighter>,
    peers: Peers,
}

/// Weighs a cache entry by its number of contacts. The weight is capped so that the cache never rejects an entry, because callers
/// expect to find the contacts that they have just loaded.
#[derive(Clone)]
struct ContactsWeighter {
    weight_cap: u64,
}

/// An entry's weight is capped at the cache's capacity divided by this. It must exceed the number of the cache's shards, so that
/// an entry fits into one.
const WEIGHT_CAP_DIVISOR: u64 = 1_024;

impl Weighter<AccountId, Contacts> for ContactsWeighter {
    fn weight(&self, _: &AccountId, contacts: &Contacts) -> u64 {
        (1 + contacts.len() as u64).min(self.weight_cap)
    }
}

pub(crate) fn stored_state(state: State) -> Subscription {
    match (state.to(), state.from()) {
        (false, false) => Subscription::None,
        (true, false) => Subscription::To,
        (false, true) => Subscription::From,
        (true, true) => Subscription::Both,
    }
}

impl Rosters {
    /// Reads rosters from `storage`, and caches those of about `accounts_max` accounts.
    pub fn new(storage: Arc<dyn Storage>, accounts_max: usize, peers: Peers) -> Rosters {
        let locks = (0..LOCKS).map(|_| Arc::default()).collect();
        let weight_max = accounts_max as u64 * CONTACTS_PER_ACCOUNT;
        let weight_cap = (weight_max / WEIGHT_CAP_DIVISOR).max(1);
        let by_contacts = ContactsWeighter { weight_cap };
        Rosters {
            groups: GroupCache::new(peers.clone()),
            storage,
            hasher: RandomState::new(),
            locks,
            contacts: Cache::with_weighter(accounts_max, weight_max, by_contacts),
            peers,
        }
    }

    async fn view(&self, account: AccountId) -> Result<Option<View>, eider_storage::Error> {
        self.groups.load(&*self.storage).await?;
        Ok(self.groups.view(account))
    }

    /// The subscriptions with a contact that come from shared groups.
    async fn shared_state(&self, account: AccountId, jid: &str) -> Result<State, Error> {
        Ok(self
            .view(account)
            .await?
            .map_or(State::None, |view| view.state(jid)))
    }

    /// Locks an account's roster against other changes until the guard is dropped.
    pub async fn lock(&self, account: AccountId) -> OwnedMutexGuard<()> {
        let hash = self.hasher.hash_one(account) % LOCKS as u64;
        let lock = &self.locks[usize::try_from(hash).expect("less than LOCKS")];
        lock.clone().lock_owned().await
    }

    /// RFC 6121 §2.1.3 and §2.6: the roster, or what changed since the client's version.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn get(
        &self,
        account: AccountId,
        known: Option<&str>,
        items_max: u32,
    ) -> Result<RosterReply, Error> {
        let view = self.view(account).await?;
        // With shared contacts, the version ends with a hash of the view, so the client's version no longer matches once the
        // groups change. Shared contacts have no history of changes, so such a roster is either unchanged or sent whole.
        let suffix = view
            .as_ref()
            .map(|view| format!("-{:x}", view.digest()))
            .unwrap_or_default();
        if let Some(since) =
            known.and_then(|version| version.strip_suffix(suffix.as_str())?.parse::<i64>().ok())
            && let Some(changes) = self.storage.roster_changes(account, since).await?
            && (view.is_none() || changes.is_empty())
        {
            return Ok(RosterReply::Changes(
                changes.iter().filter_map(interim).collect(),
            ));
        }
        let roster = self.storage.roster_items(account).await?;
        self.contacts
            .insert(account, Contacts::new(roster.items.clone()));
        let version = format!("{}{suffix}", roster.version);
        let items = merged_roster(view.as_ref(), roster.items, items_max);
        Ok(RosterReply::Whole(query(
            Some(&version),
            items.iter().map(item_element),
        )))
    }

    /// The `<query/>` of a push for each item that has changed after the version `known`. Unlike a client's version, that one is
    /// trusted. `floor` is the roster's floor, and not above `known`. Returns `None` if the floor has risen since.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn pushes_after(
        &self,
        account: AccountId,
        floor: i64,
        known: i64,
    ) -> Result<Option<Vec<Element>>, eider_storage::Error> {
        let view = self.view(account).await?;
        let Some(mut changes) = self.storage.roster_changes(account, floor).await? else {
            return Ok(None);
        };
        changes.retain(|change| change.version() > known);

        let to_push = |change: RosterChange| {
            let Some(view) = &view else {
                return interim(&change);
            };
            let version = change.version();
            let (jid, stored) = match change {
                RosterChange::Set(item) => (item.jid.clone(), Some(item)),
                RosterChange::Removed { jid, .. } => (jid, None),
            };
            Some(shared_push(version, &merged_item(Some(view), &jid, stored)))
        };
        Ok(Some(changes.into_iter().filter_map(to_push).collect()))
    }

    /// RFC 6121 §2.3 and §2.4: adds or updates an item, and returns the `<query/>` of the push. Callers that also act for the
    /// contact can set the `subscription`.
    ///
    /// # Errors
    /// [`Error::Full`], or if the database fails.
    pub async fn put(
        &self,
        account: AccountId,
        jid: &Jid,
        name: Option<&str>,
        groups: &[String],
        subscription: Option<Subscription>,
        limits: Limits,
    ) -> Result<Element, Error> {
        for _ in 0..ATTEMPTS {
            let before = self.storage.roster_item(account, jid.as_str()).await?;
            let mut item = RosterItem {
                jid: jid.as_str().to_owned(),
                name: name.map(str::to_owned),
                groups: groups.to_vec(),
                hidden: false,
                ..before.clone().unwrap_or_default()
            };
            if let Some(subscription) = subscription {
                item.subscription = subscription;
                item.ask = false;
            }
            // Do not store the name and groups that the client only repeats from a shared group. The exception is an item with
            // `shared` set: version 0.1 stored the groups' part in the item itself, and that field records which part it is.
            if let Some(view) = self.view(account).await?.filter(|_| item.shared.is_none()) {
                keep_own_part(&view, before.clone(), &mut item);
            }
            if let Some(pushed) = self.write(account, before.as_ref(), &item, limits).await? {
                return Ok(pushed);
            }
        }
        Err(Error::Busy)
    }

    /// Replaces the item `before`, and returns the `<query/>` of the push. Returns `None` if the item has changed since it was
    /// read.
    async fn write(
        &self,
        account: AccountId,
        before: Option<&RosterItem>,
        item: &RosterItem,
        limits: Limits,
    ) -> Result<Option<Element>, Error> {
        let expect = before.map_or(Expect::Absent, |before| Expect::Version(before.version));
        let put = self.storage.roster_put(account, item, expect, limits.items);
        match put.await {
            Ok(version) => {
                let merged = |view: Option<&View>| merged_item(view, &item.jid, Some(item.clone()));
                self.update_cache(account, |contacts| contacts.with(&merged(None)));
                // `shared_push` gives the push a version that `get` never accepts, so the client's next request gets the whole
                // roster.
                Ok(Some(match self.groups.view(account) {
                    Some(view) => shared_push(version, &merged(Some(&view))),
                    None => push(version, item_element(item)),
                }))
            }
            Err(eider_storage::Error::Conflict(eider_storage::ROSTER_FULL)) => {
                Err(Error::Full(limits.items))
            }
            Err(eider_storage::Error::Conflict(_)) => Ok(None),
            Err(error) => {
                // The write may have succeeded anyway, so the roster must be read again.
                self.forget(account);
                Err(error.into())
            }
        }
    }

    /// RFC 6121 §2.5: removes an item and its subscriptions.
    ///
    /// # Errors
    /// [`Error::NotFound`], [`Error::Shared`], or if the database fails.
    pub async fn remove(&self, account: AccountId, jid: &Jid) -> Result<Removal, Error> {
        let item = self.storage.roster_item(account, jid.as_str()).await?;
        let shared = self.shared_state(account, jid.as_str()).await?;
        if shared.to() {
            return Err(Error::Shared);
        }
        let item = item.filter(|item| !item.hidden).ok_or(Error::NotFound)?;
        let pending = self.is_pending(account, jid.bare_str()).await?;
        let version = self
            .storage
            .roster_remove(account, &item.jid)
            .await
            .inspect_err(|_| self.forget(account))?;
        self.update_cache(account, |contacts| contacts.without(&item.jid));
        let version = version.ok_or(Error::NotFound)?;
        let mut removal = Removal {
            push: match self.groups.view(account) {
                // An absent item is hidden, which `shared_push` sends as a removal.
                Some(_) => shared_push(version, &merged_item(None, &item.jid, None)),
                None => push(version, removed(&item.jid)),
            },
            cancellations: Vec::new(),
            presence: Presence::Nothing,
        };
        if jid.is_bare() {
            let state = state_of(&item, pending);
            let entry = Entry {
                state,
                listed: true,
                approved: item.approved,
            };
            (removal.cancellations, removal.presence) = subscription::removal(entry);
            // A shared group still lets the contact see the account's presence.
            if shared.from() {
                removal.presence = Presence::Nothing;
            }
            if pending {
                self.storage.pending_remove(account, jid.bare_str()).await?;
            }
        }
        Ok(removal)
    }

    async fn is_pending(&self, account: AccountId, contact: &str) -> Result<bool, Error> {
        Ok(self.storage.pending_has(account, contact).await?)
    }

    /// Returns the contact's stored item, and the `Entry` on which the subscription rules work. The entry includes a pending
    /// request and the subscriptions from shared groups. It is `listed` if the contact is in the roster that clients see.
    async fn read(
        &self,
        account: AccountId,
        contact: &BareJid,
    ) -> Result<(Option<RosterItem>, Entry), Error> {
        let item = self.storage.roster_item(account, contact.as_str()).await?;
        let pending = self.is_pending(account, contact.as_str()).await?;
        let shared = self.shared_state(account, contact.as_str()).await?;
        let own = merged_item(None, contact.as_str(), item.clone());
        let entry = Entry {
            state: union(state_of(&own, pending), shared),
            listed: !own.hidden || shared.to(),
            approved: own.approved,
        };
        Ok((item, entry))
    }

    /// The subscription state between the account and a contact.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn entry(&self, account: AccountId, contact: &BareJid) -> Result<Entry, Error> {
        Ok(self.read(account, contact).await?.1)
    }

    /// RFC 6121 §A.2: applies and stores the account's subscription stanza. Returns its effects and the push's `<query/>`.
    ///
    /// # Errors
    /// [`Error::Full`], [`Error::Shared`], or if the database fails.
    pub async fn outbound(
        &self,
        account: AccountId,
        contact: &BareJid,
        request: Request,
        limits: Limits,
    ) -> Result<(Outbound, Option<Element>), Error> {
        for _ in 0..ATTEMPTS {
            let (item, before) = self.read(account, contact).await?;
            let shared = self.shared_state(account, contact.as_str()).await?;
            if (shared.to() && request == Request::Unsubscribe)
                || (shared.from() && request == Request::Unsubscribed)
            {
                return Err(Error::Shared);
            }
            let decision = subscription::outbound(before, request);
            let Some(pushed) = self
                .store_change(account, contact, item, before, decision.next, limits)
                .await?
            else {
                continue;
            };
            if decision.pending == PendingChange::Drop {
                self.storage
                    .pending_remove(account, contact.as_str())
                    .await?;
            }
            return Ok((decision, pushed.filter(|_| decision.push)));
        }
        Err(Error::Busy)
    }

    /// RFC 6121 §A.3: applies and stores a contact's subscription stanza. Returns its effects and the push's `<query/>`.
    ///
    /// # Errors
    /// [`Error::Full`], [`Error::TooManyRequests`], or if the database fails.
    pub async fn inbound(
        &self,
        account: AccountId,
        contact: &BareJid,
        request: Request,
        stanza_bytes: Bytes,
        now: Timestamp,
        limits: Limits,
    ) -> Result<(Inbound, Option<Element>), Error> {
        if request == Request::Unsubscribe {
            self.drop_waiting(account, contact).await?;
        }

        for _ in 0..ATTEMPTS {
            let (item, before) = self.read(account, contact).await?;
            let decision = subscription::inbound(before, request);
            let Some(pushed) = self
                .store_change(account, contact, item, before, decision.next, limits)
                .await?
            else {
                continue;
            };
            match decision.pending {
                PendingChange::Unchanged => {}
                PendingChange::Drop => {
                    self.storage
                        .pending_remove(account, contact.as_str())
                        .await?;
                }
                PendingChange::Store => {
                    let from = contact.as_str().to_owned();
                    let request = PendingRequest {
                        from,
                        stanza: stanza_bytes,
                        at: now,
                    };
                    let put = self.storage.request_put(account, &request, limits.pending);
                    if put.await? != RequestStored::Pending {
                        return Err(Error::TooManyRequests);
                    }
                }
            }
            // The request is stored by now, so an error must not keep it from the user's sessions.
            if request == Request::Subscribe
                && let Err(error) = self.drop_waiting(account, contact).await
            {
                tracing::warn!(%contact, %error, "a subscription request may be delivered twice");
            }
            return Ok((decision, pushed.filter(|_| decision.push)));
        }
        Err(Error::Busy)
    }

    /// Deletes the contact's request if it waits for a place among the pending ones.
    pub(crate) async fn drop_waiting(
        &self,
        account: AccountId,
        contact: &BareJid,
    ) -> Result<(), eider_storage::Error> {
        self.storage
            .waiting_request_remove(account, contact.as_str())
            .await
    }

    /// Stores the change from `before` to `next`, and returns its roster push if the item changed. The outer `None` means that a
    /// concurrent change conflicted.
    async fn store_change(
        &self,
        account: AccountId,
        contact: &BareJid,
        item: Option<RosterItem>,
        before: Entry,
        next: Entry,
        limits: Limits,
    ) -> Result<Option<Option<Element>>, Error> {
        // The parts of an entry that are stored in the roster item. A request from the contact is stored separately.
        let item_fields = |e: Entry| {
            (
                e.listed,
                e.approved,
                e.state.as_str(),
                e.state.pending_out(),
            )
        };
        if !next.listed || item_fields(before) == item_fields(next) {
            return Ok(Some(None));
        }
        // A subscription that only a group gives is not stored, because it must end with the group.
        let shared = self.shared_state(account, contact.as_str()).await?;
        let own = merged_item(None, contact.as_str(), item.clone());
        let stored_before = state_of(&own, false);
        let to = next.state.to() && (stored_before.to() || !shared.to());
        let from = next.state.from() && (stored_before.from() || !shared.from());
        let state = State::new(to, from, next.state.pending_out(), false);
        if shared != State::None && (state, next.approved) == (stored_before, own.approved) {
            return Ok(Some(None));
        }
        let written = RosterItem {
            subscription: stored_state(state),
            ask: next.state.pending_out(),
            approved: next.approved,
            hidden: false,
            ..own
        };
        Ok(self
            .write(account, item.as_ref(), &written, limits)
            .await?
            .map(Some))
    }

    /// An account's contacts, if they are cached.
    pub fn cached_contacts(&self, account: AccountId) -> Option<Contacts> {
        Some(
            self.contacts
                .get(&account)?
                .with_view(self.groups.view(account)),
        )
    }

    /// An account's contacts, from the cache or the database. Items with full JIDs are left out.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn contacts(&self, account: AccountId) -> Result<Contacts, eider_storage::Error> {
        self.groups.load(&*self.storage).await?;
        let contacts = match self.contacts.get(&account) {
            Some(cached) => cached,
            None => self.load_contacts(account).await?,
        };
        Ok(contacts.with_view(self.groups.view(account)))
    }

    fn load_contacts(
        &self,
        account: AccountId,
    ) -> BoxFuture<'_, Result<Contacts, eider_storage::Error>> {
        Box::pin(async move {
            let guard = match self.contacts.get_value_or_guard_async(&account).await {
                Ok(contacts) => return Ok(contacts),
                Err(guard) => guard,
            };
            let roster = self.storage.roster_items(account).await?;
            let contacts = Contacts::new(roster.items);
            // The insert fails if the roster was written meanwhile. The next reader then queries the database again.
            let _ = guard.insert(contacts.clone());
            Ok(contacts)
        })
    }

    /// Loads those of the rosters that are not cached, with one statement for all. Large ones are left to [`Rosters::contacts`].
    ///
    /// # Errors
    /// Fails if the query fails.
    pub async fn preload(&self, accounts: &[AccountId]) -> Result<(), eider_storage::Error> {
        const ITEMS_MAX: u32 = 250;
        let mut missing = Vec::new();
        let mut guards = Vec::new();
        for account in accounts {
            if let Some(Err(guard)) = self
                .contacts
                .get_value_or_guard_async(account)
                .now_or_never()
            {
                missing.push(*account);
                guards.push(guard);
            }
        }
        if missing.is_empty() {
            return Ok(());
        }

        let rosters = self
            .storage
            .roster_items_of_all(&missing, ITEMS_MAX)
            .await?;
        for (guard, items) in guards.into_iter().zip(rosters) {
            if let Some(items) = items {
                let _ = guard.insert(Contacts::new(items));
            }
        }
        Ok(())
    }

    /// Applies a stored change to the cache. `remove` also cancels the guard of a load that is in progress in `contacts`, so that
    /// the load cannot insert the roster as it was before the change.
    fn update_cache(&self, account: AccountId, change: impl FnOnce(&Contacts) -> Contacts) {
        if let Some((_, contacts)) = self.contacts.remove(&account) {
            self.contacts.insert(account, change(&contacts));
        }
        self.notify_other_members(account);
    }

    /// Invalidates the roster on other members, which read it for PEP's last items and access checks.
    fn notify_other_members(&self, account: AccountId) {
        self.peers
            .notify_all(|| Some(messages::RosterChanged { account: account.0 }));
    }

    /// Invalidates the cached contacts of a removed or changed account on all members.
    pub fn forget(&self, account: AccountId) {
        self.forget_locally(account);
        self.notify_other_members(account);
    }

    /// Invalidates an account's cached contacts on this member only.
    pub fn forget_locally(&self, account: AccountId) {
        self.contacts.remove(&account);
    }

    /// Invalidates the cached contacts on this member, except for the accounts for which `is_current` returns true.
    pub fn forget_except(&self, is_current: impl Fn(AccountId) -> bool) {
        self.contacts.retain(|account, _| is_current(*account));
    }

    /// Invalidates all cached contacts on this member.
    pub fn forget_all(&self) {
        self.contacts.clear();
        self.groups.all_changed();
    }

    /// RFC 6121 §3.1.3: the requests that wait for the user's answer, oldest first.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn requests(
        &self,
        account: AccountId,
    ) -> Result<Vec<PendingRequest>, eider_storage::Error> {
        let mut all = self.storage.pending_list(account).await?;
        if let Some(view) = self.view(account).await? {
            // A contact who sees the account's presence through a shared group needs no answer.
            all.retain(|request| !view.state(&request.from).from());
        }
        Ok(all)
    }

    pub fn measure(&self, metrics: &Metrics) {
        metrics.cache(
            "roster_contacts",
            self.contacts.weight(),
            self.contacts.capacity(),
        );
    }
}

#[cfg(test)]
mod tests;
