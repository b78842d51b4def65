//! The account cache: what every message needs to know about an account, such as whether it exists, its block list and its
//! archive preferences.
//!
//! The cache has a size limit. Entries are invalidated only through [`AccountCache::forget`] and its variants, and a load that
//! was in progress at that time does not insert a stale entry. Code that changes an account must call it from a task that runs
//! to completion even if the requesting session ends.

mod pages;

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use eider_base::metrics::Metrics;
use eider_config::ConfigWatch;
use eider_net::access::Barriers;
use eider_storage::{
    AccountId, AccountStatus, ArchiveDefault, ArchivePreferences, ContactPolicy, DebtTotals,
    LoginRecord, Storage, Trust,
};
use eider_xmpp::jid::{BareJid, Jid};
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use parking_lot::{Mutex, RwLock};
use quick_cache::sync::Cache;
use tokio::time::Instant;

pub use self::pages::UncachedAccounts;
use crate::account::groups::exempt_server_admin;
use crate::account::privacy::CachedLists;
use crate::ban_lists::BanLists;
use crate::conversations::{NO_STATES, Snapshots, States};
use crate::messages::refusals::Refusals;
use crate::peers::{Peers, messages};
use crate::push::{Devices, Registered};
use crate::spam::Correspondents;

/// How long a full backlog's size is cached. It is then read again, because recent acknowledgements may not have been stored when
/// it was read.
const FULL_BACKLOG_TTL: Duration = Duration::from_secs(5);
/// The most accounts that [`AccountCache::preload_local`] reads with one statement.
const PRELOAD_ACCOUNTS_MAX: usize = 64;

/// The size of an account's offline backlog, which is the stored messages that no client has acknowledged. It is read from the
/// database once, and then counted in memory.
#[derive(Debug, Default)]
pub struct Owed {
    count: Mutex<BacklogSize>,
    /// Lets only one task read the total at a time. Tasks that waited use its result.
    reading: tokio::sync::Mutex<()>,
}

#[derive(Debug, Default)]
struct BacklogSize {
    /// The total in the database plus the messages stored since, and the time when it was read.
    total: Option<(DebtTotals, Instant)>,
    /// Messages that are submitted but not yet committed.
    submitted: DebtTotals,
    /// Whether a message has been refused since the account last received its messages.
    has_refused: bool,
}

/// The offline limit for either archived or unarchived messages.
#[derive(Debug, Clone, Copy)]
pub struct OfflineLimit {
    /// Whether the limit is the one for archived messages.
    pub archived: bool,
    pub rows_max: u64,
    pub bytes_max: u64,
}

impl Owed {
    /// Whether one more message fits within the limit. `None` if the total must be read first.
    pub fn has_room(&self, bytes: u64, limit: &OfflineLimit, now: Instant) -> Option<bool> {
        let mut count = self.count.lock();
        let (total, read_at) = count.total.as_ref()?;
        let (total, submitted) = (total.of(limit.archived), count.submitted.of(limit.archived));
        let has_room = total.rows + submitted.rows < limit.rows_max
            && total.bytes + submitted.bytes + bytes <= limit.bytes_max;
        // Acknowledgements are not subtracted, so the total can be too high. Only a recent one may refuse a message.
        if !has_room && now >= *read_at + FULL_BACKLOG_TTL {
            return None;
        }

        count.has_refused |= !has_room;
        Some(has_room)
    }

    fn is_fresh(&self, now: Instant) -> bool {
        let count = self.count.lock();
        count
            .total
            .is_some_and(|(_, read_at)| now < read_at + FULL_BACKLOG_TTL)
    }

    fn set_total(&self, total: DebtTotals, now: Instant) {
        self.count.lock().total = Some((total, now));
    }

    /// Resets the total to zero because everything was acknowledged, even if that is not stored yet.
    pub fn settle(&self, now: Instant) {
        self.set_total(DebtTotals::default(), now);
        self.count.lock().has_refused = false;
    }

    /// Discards the total because the account is receiving its messages, and it is unknown how many will remain.
    pub fn forget(&self) {
        let mut count = self.count.lock();
        count.total = None;
        count.has_refused = false;
    }
}

/// Counts a message towards an account's offline limit from before its commit, so that a flood of uncommitted messages cannot
/// exceed the limit. If this is dropped before the commit, the message no longer counts.
#[derive(Debug)]
pub struct Counted {
    account: Arc<CachedAccount>,
    archived: bool,
    bytes: u64,
    stored: AtomicBool,
}

impl Counted {
    /// Starts counting a message of this size.
    pub fn new(account: Arc<CachedAccount>, archived: bool, bytes: u64) -> Counted {
        let mut count = account.owed.count.lock();
        let submitted = count.submitted.of_mut(archived);
        submitted.rows += 1;
        submitted.bytes += bytes;
        drop(count);
        Counted {
            account,
            archived,
            bytes,
            stored: AtomicBool::new(false),
        }
    }

    /// Moves the message into the total, because it is committed.
    pub fn stored(&self) {
        if self.stored.swap(true, Ordering::Relaxed) {
            return;
        }
        let mut count = self.account.owed.count.lock();
        self.remove_submitted(&mut count);
        if let Some((total, _)) = &mut count.total {
            let total = total.of_mut(self.archived);
            total.rows += 1;
            total.bytes += self.bytes;
        }
    }

    fn remove_submitted(&self, count: &mut BacklogSize) {
        let submitted = count.submitted.of_mut(self.archived);
        submitted.rows -= 1;
        submitted.bytes -= self.bytes;
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        if !*self.stored.get_mut() {
            self.remove_submitted(&mut self.account.owed.count.lock());
        }
    }
}

#[derive(Debug)]
pub struct CachedAccount {
    pub id: AccountId,
    /// Whether logins are refused.
    pub disabled: bool,
    /// Its source, trust and contact policy. The times in it are not kept up to date.
    pub status: AccountStatus,
    /// Subscription requests that wait for the user's answer (RFC 6121 §3.1.3).
    pub pending_requests: u32,
    /// The user's archive preferences. If `None`, the host's default applies.
    pub archive_preferences: Option<ArchivePreferences>,
    /// The size of the account's offline backlog.
    pub owed: Owed,
    /// The devices that are registered for push notifications, if there are any.
    pub push: Option<Box<Devices>>,
    pub privacy: Option<Box<CachedLists>>,
    /// The display name that an administrator or a source has assigned to it.
    pub assigned_name: Option<Box<str>>,
    states: Option<Box<States>>,
    bare: BareJid,
    pub(super) blocked: HashSet<String>,
    pub(super) barriers: Arc<Barriers>,
    pub(super) config: ConfigWatch,
}

impl CachedAccount {
    /// Keeps the parts of the account's login record that messages need.
    fn new(
        bare: BareJid,
        record: LoginRecord,
        push: Option<Box<Devices>>,
        privacy: Option<Box<CachedLists>>,
        states: Option<Box<States>>,
        cache: &AccountCache,
    ) -> CachedAccount {
        CachedAccount {
            id: record.id,
            disabled: record.disabled,
            status: record.status,
            pending_requests: record.pending_requests,
            archive_preferences: record.archive_preferences,
            owed: Owed::default(),
            push,
            privacy,
            assigned_name: record.assigned_name.map(String::into_boxed_str),
            states,
            bare,
            blocked: record.block_list.jids.into_iter().collect(),
            barriers: cache.barriers.clone(),
            config: cache.config.clone(),
        }
    }

    pub fn bare(&self) -> &BareJid {
        &self.bare
    }

    /// The user's state in her conversations.
    pub fn states(&self) -> &States {
        self.states.as_deref().unwrap_or(&NO_STATES)
    }

    /// The user's archive preference for messages with `peer` (XEP-0441 §2). If `None`, the host's default applies.
    pub(crate) fn archive_choice(&self, peer: &Jid) -> Option<ArchiveDefault> {
        let preferences = self.archive_preferences.as_ref()?;
        let lists_peer = |list: &[String]| {
            list.iter()
                .any(|jid| jid == peer.as_str() || jid == peer.bare_str())
        };
        if lists_peer(&preferences.always) {
            return Some(ArchiveDefault::Always);
        }
        if lists_peer(&preferences.never) {
            return Some(ArchiveDefault::Never);
        }
        Some(preferences.default)
    }

    /// Whether a contact policy limits the domains with which the account may exchange stanzas.
    pub fn has_policy(&self) -> bool {
        !matches!(
            self.status.contact_policy,
            ContactPolicy::Everyone | ContactPolicy::Exempt
        )
    }

    /// Whether the spam limits for messages to non-contacts apply to the account, or it has a contact policy.
    pub fn is_restricted(&self) -> bool {
        self.status.trust != Trust::Trusted || self.has_policy()
    }
}

/// A cached account, or `None` if the account does not exist.
pub type MaybeAccount = Option<Arc<CachedAccount>>;

/// Caches accounts, and the absence of accounts, so that routing a message usually needs no query.
pub struct AccountCache {
    pub(crate) storage: Arc<dyn Storage>,
    config: ConfigWatch,
    cache: Cache<BareJid, MaybeAccount>,
    version: AtomicU64,
    /// When any account was last invalidated. It is set before the entry is removed.
    invalidated_at: Mutex<Instant>,
    /// Counts the invalidations by a predicate. `Cache::retain` skips the loads in progress, so each load compares this instead.
    purges: RwLock<u64>,
    peers: Peers,
    /// The accounts that may have push registrations, whether they are cached or not.
    pub registered: Registered,
    /// The configured barriers, which stop all stanzas between certain domains.
    pub barriers: Arc<Barriers>,
    /// The ban lists, which keep users out of rooms and other servers out of federation.
    pub ban_lists: Arc<BanLists>,
    /// The addresses that have written to accounts that are subject to spam limits.
    pub correspondents: Correspondents,
    /// The recently refused messages from and to accounts.
    pub refusals: Refusals,
    /// What was last read for long conversation lists.
    pub(crate) lists: Snapshots,
}

impl AccountCache {
    /// An empty cache of at most `limits.account_cache_entries`.
    pub fn new(storage: Arc<dyn Storage>, config: ConfigWatch, peers: Peers) -> AccountCache {
        let entries = config.borrow().limits.account_cache_entries as usize;
        AccountCache {
            storage,
            config,
            cache: Cache::new(entries),
            version: AtomicU64::new(0),
            invalidated_at: Mutex::new(Instant::now()),
            purges: RwLock::new(0),
            peers,
            registered: Registered::default(),
            correspondents: Correspondents::new(entries),
            refusals: Refusals::default(),
            lists: Snapshots::new(),
            ban_lists: Arc::default(),
            barriers: Arc::default(),
        }
    }

    pub fn with_barriers(self, barriers: Arc<Barriers>) -> AccountCache {
        AccountCache { barriers, ..self }
    }

    pub fn storage(&self) -> &dyn Storage {
        &*self.storage
    }

    pub fn config(&self) -> &ConfigWatch {
        &self.config
    }

    /// A number that changes whenever an account does. Rooms compare it to decide when to check contact policies again.
    pub fn version(&self) -> u64 {
        self.version.load(Ordering::Acquire)
    }

    /// Looks an account up in memory only. `None` if it is not cached.
    pub fn cached(&self, account: &str) -> Option<MaybeAccount> {
        self.cache.get(account)
    }

    /// Returns an account from the cache, or loads it from the database.
    ///
    /// # Errors
    /// Fails if the query fails.
    pub async fn load(&self, account: &BareJid) -> Result<MaybeAccount, eider_storage::Error> {
        match self.cache.get(account) {
            Some(cached) => Ok(cached),
            None => self.load_missing(account).await,
        }
    }

    fn load_missing<'a>(
        &'a self,
        account: &'a BareJid,
    ) -> BoxFuture<'a, Result<MaybeAccount, eider_storage::Error>> {
        Box::pin(async move {
            let guard = match self.cache.get_value_or_guard_async(account).await {
                Ok(cached) => return Ok(cached),
                Err(guard) => guard,
            };
            let purges = self.purges();
            let record = match account.localpart() {
                Some(localpart) => {
                    self.storage
                        .account_login(account.domain(), localpart)
                        .await?
                }
                None => None,
            };
            let loaded = self.complete(account, record).await?;
            // The insert fails if `forget` was called in the meantime. The next reader then queries the database again.
            self.unless_purged(purges, || drop(guard.insert(loaded.clone())));
            Ok(loaded)
        })
    }

    /// Caches the record that a login has read after `read_after`, unless any account has changed since then.
    pub async fn adopt(&self, account: &BareJid, record: LoginRecord, read_after: Instant) {
        let Some(Err(guard)) = self.cache.get_value_or_guard_async(account).now_or_never() else {
            return;
        };
        let purges = self.purges();
        // A later invalidation cancels the guard, or counts as a purge.
        if *self.invalidated_at.lock() >= read_after {
            return;
        }

        if let Ok(loaded) = self.complete(account, Some(record)).await {
            self.unless_purged(purges, || drop(guard.insert(loaded)));
        }
    }

    /// Loads those of a host's accounts that are not cached, with a few statements for all.
    ///
    /// # Errors
    /// Fails if a query fails.
    pub async fn preload(
        &self,
        host: &str,
        accounts: &[BareJid],
    ) -> Result<(), eider_storage::Error> {
        let mut missing = Vec::new();
        let mut names = Vec::new();
        for account in accounts {
            // Waiting for an account that another task is loading could deadlock with that task's own batch.
            if let Some(name) = account.localpart()
                && let Some(Err(guard)) =
                    self.cache.get_value_or_guard_async(account).now_or_never()
            {
                missing.push((account, guard));
                names.push(name.to_owned());
            }
        }
        if missing.is_empty() {
            return Ok(());
        }

        let purges = self.purges();
        let records = self.storage.account_logins(host, &names).await?;
        let accounts = missing.iter().map(|(account, _)| *account);
        let loaded = self.complete_all(accounts.zip(records).collect()).await?;
        for ((_, guard), loaded) in missing.into_iter().zip(loaded) {
            self.unless_purged(purges, move || drop(guard.insert(loaded)));
        }
        Ok(())
    }

    /// Like [`AccountCache::preload`], for any number of accounts on any hosts. Addresses on other servers are skipped. It stops
    /// at the first error, which is left to the later read of each account.
    pub fn preload_local(&self, accounts: Vec<BareJid>) -> BoxFuture<'_, ()> {
        let mut by_host = HashMap::<String, Vec<BareJid>>::new();
        for account in accounts {
            if self.config.borrow().host(account.domain()).is_some() {
                let host = account.domain().to_owned();
                by_host.entry(host).or_default().push(account);
            }
        }

        Box::pin(async move {
            for (host, accounts) in &by_host {
                for batch in accounts.chunks(PRELOAD_ACCOUNTS_MAX) {
                    if self.preload(host, batch).await.is_err() {
                        return;
                    }
                }
            }
        })
    }

    /// Reads the parts of an account that its record only mentions.
    async fn complete(
        &self,
        account: &BareJid,
        record: Option<LoginRecord>,
    ) -> Result<MaybeAccount, eider_storage::Error> {
        let mut loaded = self.complete_all(vec![(account, record)]).await?;
        Ok(loaded.pop().flatten())
    }

    /// Like [`AccountCache::complete`], for several accounts. Only privacy lists, which few have, take statements for each.
    async fn complete_all(
        &self,
        records: Vec<(&BareJid, Option<LoginRecord>)>,
    ) -> Result<Vec<MaybeAccount>, eider_storage::Error> {
        let mut with_push = Vec::new();
        let mut with_states = Vec::new();
        for (account, record) in &records {
            if let Some(record) = record {
                with_push.extend(record.has_push.then_some((record.id, *account)));
                with_states.extend(record.has_conversation_states.then_some(record.id));
            }
        }
        let mut devices = Devices::load(&*self.storage, &with_push).await?;
        let mut states = States::read_many(&*self.storage, &with_states).await?;

        let mut loaded = Vec::with_capacity(records.len());
        for (account, record) in records {
            let Some(mut record) = record else {
                loaded.push(None);
                continue;
            };
            let mut privacy = None;
            if record.privacy_lists.is_some() {
                let lists = CachedLists::load(&*self.storage, &self.config, account, &record);
                privacy = Some(Box::pin(lists).await?);
            }
            exempt_server_admin(&self.config.borrow(), account.as_str(), &mut record.status);
            let push = devices.remove(&record.id).map(Box::new);
            let states = states.remove(&record.id).map(Box::new);
            let known = CachedAccount::new(account.clone(), record, push, privacy, states, self);
            loaded.push(Some(Arc::new(known)));
        }
        Ok(loaded)
    }

    /// Like [`AccountCache::load`], but an address that is not on a host of this server costs no query.
    ///
    /// # Errors
    /// Fails if the query fails.
    pub async fn load_local(
        &self,
        account: &BareJid,
    ) -> Result<MaybeAccount, eider_storage::Error> {
        if self.config.borrow().host(account.domain()).is_none() {
            return Ok(None);
        }
        self.load(account).await
    }

    /// Reads the size of an account's offline backlog into [`Owed`]. A recent total is not read again, however many tasks ask.
    ///
    /// # Errors
    /// Fails if a query fails.
    pub async fn load_owed(&self, account: &BareJid) -> Result<(), eider_storage::Error> {
        if let Some(cached) = self.load(account).await? {
            let _guard = cached.owed.reading.lock().await;
            if cached.owed.is_fresh(Instant::now()) {
                return Ok(());
            }
            // Counting can stop once the two offline limits together are exceeded.
            let rows_max = {
                let limits = &self.config.borrow().limits;
                let both = limits
                    .offline_messages
                    .saturating_add(limits.offline_archived_messages);
                both.saturating_add(1)
            };
            let total = self.storage.archive_debt_total(cached.id, rows_max).await?;
            cached.owed.set_total(total, Instant::now());
        }
        Ok(())
    }

    /// Up to `limit` cached accounts whose offline backlog has refused a message on this member.
    pub fn full_backlogs(&self, limit: usize) -> Vec<String> {
        let accounts = self.cache.iter().filter_map(|(_, account)| account);
        let full = accounts.filter(|account| account.owed.count.lock().has_refused);
        full.take(limit)
            .map(|account| account.bare.to_string())
            .collect()
    }

    /// Invalidates an account that has changed. Other members do so too, because their rooms and services also read it.
    pub fn forget(&self, account: &str) {
        self.forget_locally(account);
        let changed = || {
            let account = BareJid::parse(account).ok()?;
            Some(messages::FactsChanged { account })
        };
        self.peers.notify_all(changed);
    }

    /// Invalidates an account whose bookmarks have changed. They are cached only for accounts with push.
    pub fn forget_bookmarks(&self, account: &str) {
        let cached = self.cached(account).flatten();
        if cached.is_none_or(|cached| cached.push.is_some()) {
            self.forget(account);
        }
    }

    /// Invalidates an account on this member only, for example because another member reported a change.
    pub fn forget_locally(&self, account: &str) {
        self.note_invalidation();
        self.cache.remove(account);
        self.version.fetch_add(1, Ordering::Release);
        // The change may have been a new push registration.
        self.registered.add(account);
    }

    /// Invalidates all accounts on this member for which `is_stale` returns true.
    pub fn forget_where(&self, is_stale: impl Fn(&str) -> bool) {
        self.purge(|account, _| is_stale(account.as_str()));
        // Changes may have been missed, so the set of accounts with push must be read again too.
        self.registered.invalidate();
    }

    /// Invalidates accounts that a live member has handed over. Unlike after a failover, none of its changes were missed.
    pub fn forget_moved(&self, has_moved: impl Fn(&str) -> bool) {
        self.purge(|account, _| has_moved(account.as_str()));
    }

    /// Invalidates the cached accounts on this member for which `is_stale` returns true.
    pub(crate) fn forget_matching(&self, is_stale: impl Fn(&CachedAccount) -> bool) {
        self.purge(|_, known| known.as_deref().is_some_and(&is_stale));
        self.version.fetch_add(1, Ordering::Release);
    }

    /// Removes the stale entries, and keeps all loads in progress from inserting theirs.
    fn purge(&self, is_stale: impl Fn(&BareJid, &MaybeAccount) -> bool) {
        self.note_invalidation();
        *self.purges.write() += 1;
        self.cache
            .retain(|account, known| !is_stale(account, known));
    }

    fn purges(&self) -> u64 {
        *self.purges.read()
    }

    /// Runs `insert` if the count of purges is still `before`. The lock makes a later purge see the new entry.
    fn unless_purged(&self, before: u64, insert: impl FnOnce()) {
        let purges = self.purges.read();
        if *purges == before {
            insert();
        }
    }

    fn note_invalidation(&self) {
        let mut invalidated_at = self.invalidated_at.lock();
        *invalidated_at = Instant::now();
    }

    pub fn measure(&self, metrics: &Metrics) {
        metrics.cache("accounts", self.cache.weight(), self.cache.capacity());
    }
}

impl std::fmt::Debug for AccountCache {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("AccountCache")
            .field("entries", &self.cache.len())
            .finish()
    }
}

#[cfg(test)]
mod tests;
