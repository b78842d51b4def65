//! Follows the changes of shared groups, and sends the resulting roster pushes and presence to this member's sessions.
//!
//! Each member keeps a copy of every host's groups (`HostGroups`) in `rosters.groups`. A change adds its host to the set `stale`
//! there, and signals `some_stale`. `all_stale` is signalled if a notification may have been lost. `follow_stored_groups` waits
//! for both, reads the affected hosts from the database, and compares the old copy with the new one. `announce` then applies the
//! differences to each account that is online.
//!
//! Cluster members learn of a change in any order, so each of two new contacts both sends its presence and requests that of the
//! other.
//!
//! A `View` has the contacts that groups give one account, and `merged_item` combines it with a stored roster item. The result is
//! *hidden* if clients do not see it. A *contact policy* limits whom an account can talk to; a group's `talks_to` is the default
//! policy of its members.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use eider_base::{clock, retry, tasks};
use eider_config::Config;
use eider_storage::{Error, RosterItem};
use eider_xmpp::jid::BareJid;
use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::broadcast::Prelude;
use super::{AccountData, Presence, unavailable_of};
use crate::account::changes::AccountChanges;
use crate::roster::contacts::{Contacts, state_of};
use crate::roster::pushes::shared_push;
use crate::roster::shared_groups::{HostGroups, View, merged_item};
use crate::roster::stored_state;
use crate::roster::subscription::State;
use crate::sessions::SessionHandle;

/// The number of pushes that are queued for a session at once.
const BATCH: usize = 500;
/// How long a client gets to read one batch of pushes before the next follows.
const READ_TIMEOUT: Duration = Duration::from_secs(2);
const ACCOUNTS_AT_ONCE: usize = 16;
const RETRY_INTERVAL: Duration = Duration::from_secs(2);
/// How often all groups are read again, in case a notification was lost.
const POLL_INTERVAL: Duration = Duration::from_secs(300);

/// A change to the groups of a host.
struct Change {
    old: Arc<HostGroups>,
    new: Arc<HostGroups>,
    /// The bare JIDs of the accounts whose name or groups have changed, or that were disabled or enabled.
    people: BTreeSet<String>,
}

impl Change {
    /// The contacts that have changed for an account.
    fn contacts_of(&self, account: &str) -> Vec<String> {
        let (old, new) = (self.old.view(account), self.new.view(account));
        // If the account itself has changed, any of its contacts may differ. Otherwise only the changed people can.
        let candidates: BTreeSet<&str> = if self.people.contains(account) {
            old.iter()
                .chain(&new)
                .flat_map(View::contacts)
                .map(|contact| contact.jid.as_str())
                .collect()
        } else {
            self.people.iter().map(String::as_str).collect()
        };
        let differs = |jid: &&str| {
            merged_item(old.as_ref(), jid, None) != merged_item(new.as_ref(), jid, None)
        };
        candidates
            .into_iter()
            .filter(differs)
            .map(str::to_owned)
            .collect()
    }

    fn affects_policy_of(&self, account: &str) -> bool {
        let has_policy = |groups: &HostGroups| {
            groups
                .groups_of(account)
                .unwrap_or_default()
                .iter()
                .any(|group| group.talks_to.is_some())
        };
        self.old.policy != self.new.policy
            || (self.people.contains(account) && (has_policy(&self.old) || has_policy(&self.new)))
    }
}

/// The subscriptions that `item` has and `other` lacks, if there are any.
fn extra_subscriptions(item: &RosterItem, other: &RosterItem) -> Option<RosterItem> {
    let (own, other) = (state_of(item, false), state_of(other, false));
    let state = State::new(
        own.to() && !other.to(),
        own.from() && !other.from(),
        false,
        false,
    );
    (state != State::None).then(|| RosterItem {
        jid: item.jid.clone(),
        subscription: stored_state(state),
        ..RosterItem::default()
    })
}

impl Presence {
    /// Keeps this member's copy of the groups and of their contact policies current, for as long as it is polled.
    pub(super) async fn follow_groups(self: &Arc<Self>) {
        tokio::join!(self.follow_stored_groups(), self.follow_server_admins());
    }

    /// Default contact policies do not apply to `admin.accounts`, so an account's policy can change with that option.
    async fn follow_server_admins(self: &Arc<Self>) {
        let admins = |config: &Config| BTreeSet::from_iter(config.admin.accounts.clone());
        let mut config = self.config.clone();
        let mut before = admins(&config.borrow_and_update());
        while config.changed().await.is_ok() {
            let after = admins(&config.borrow_and_update());
            let changes = AccountChanges::new(&self.sessions, &self.cache, self, &self.storage);
            // `^` gives the accounts that were added to the option or removed from it.
            for account in &before ^ &after {
                let cached = self.cache.cached(&account).flatten();
                self.cache.forget_locally(&account);
                changes.recheck_sessions(&account, cached).await;
            }
            before = after;
        }
    }

    async fn follow_stored_groups(self: &Arc<Self>) {
        let (groups, mut polled_at, mut reads_all) = (&self.rosters.groups, Instant::now(), false);
        loop {
            let started = Instant::now();
            if let Err(error) = self.refresh_stale(reads_all).await {
                retry::report_if_permanent("read the shared groups", &error);
                tracing::debug!(%error, "cannot read the shared groups");
                sleep(RETRY_INTERVAL).await;
                continue;
            }
            if reads_all {
                polled_at = started;
            }
            // The pause combines a series of changes, such as those of an import.
            sleep((started.elapsed() * 4).min(RETRY_INTERVAL)).await;
            reads_all = tokio::select! {
                () = groups.some_stale.notified() => false,
                () = groups.all_stale.notified() => true,
                () = sleep_until(polled_at + POLL_INTERVAL) => true,
            };
        }
    }

    /// Reads a host's groups again, and waits until this member's sessions have been sent the changes.
    pub fn refresh_groups(self: &Arc<Self>, host: &str) -> BoxFuture<'static, Result<(), Error>> {
        self.rosters.groups.stale.lock().insert(host.to_owned());
        let this = self.clone();
        Box::pin(tasks::run_to_completion(async move {
            let refreshed = this.refresh_stale(false).await;
            refreshed.inspect_err(|_| this.rosters.groups.some_stale.notify_one())
        }))
    }

    /// Reads the stale hosts again, or all hosts if `reads_all` is set, and announces their changes.
    async fn refresh_stale(self: &Arc<Self>, reads_all: bool) -> Result<(), Error> {
        let (groups, storage) = (&self.rosters.groups, &*self.storage);
        // The first call reads all groups without announcing anything. In later calls, `load` does nothing.
        groups.load(storage).await?;
        let _refreshing = groups.refreshing.lock().await;
        if reads_all {
            // Include the hosts that are only in memory, because their last group may have been deleted.
            let hosts = [storage.group_hosts().await?, groups.hosts()].concat();
            groups.stale.lock().extend(hosts);
        }
        let stale = groups.stale.lock().clone();
        for host in stale {
            // Clear the mark before reading, so that a change during the read sets it again. A failed read restores it.
            groups.stale.lock().remove(&host);
            let read = HostGroups::load(storage, &host).await;
            let new = read.inspect_err(|_| _ = groups.stale.lock().insert(host.clone()))?;
            let old = groups.replace(&host, &new);
            let compared = [old.clone(), new.clone()];
            let people = tasks::compute(move || compared[0].differences(&compared[1])).await;
            if !people.is_empty() || old.policy != new.policy {
                self.announce(&host, &Change { old, new, people }).await;
            }
        }
        Ok(())
    }

    /// Applies a change to the host's accounts that have sessions on this member, `ACCOUNTS_AT_ONCE` at a time.
    async fn announce(self: &Arc<Self>, host: &str, change: &Change) {
        let mut online = BTreeSet::new();
        for session in self.sessions.all() {
            if session.bare.domain() == host {
                online.insert(session.bare.clone());
            }
        }
        self.apply_policies(host, change, &online).await;
        let mut running = FuturesUnordered::new();
        for account in &online {
            if running.len() == ACCOUNTS_AT_ONCE {
                running.next().await;
            }
            running.push(self.announce_to(account, change));
        }
        while running.next().await.is_some() {}
    }

    /// Invalidates the cached contact policies and privacy lists that depend on the change.
    async fn apply_policies(
        self: &Arc<Self>,
        host: &str,
        change: &Change,
        online: &BTreeSet<BareJid>,
    ) {
        let mut affected = Vec::new();
        for account in online {
            if change.affects_policy_of(account.as_str()) {
                affected.push((
                    account.as_str(),
                    self.cache.cached(account.as_str()).flatten(),
                ));
            }
        }
        self.cache.forget_matching(|cached| {
            // Privacy lists that refer to the roster are cached with a copy of it, which includes the shared contacts.
            let has_roster = cached.privacy.as_ref().is_some_and(|all| all.has_roster());
            cached.bare().domain() == host
                && (has_roster || change.affects_policy_of(cached.bare().as_str()))
        });
        let changes = AccountChanges::new(&self.sessions, &self.cache, self, &self.storage);
        for (account, before) in affected {
            self.cache.forget(account);
            // Presence is withdrawn from those whom the policy now excludes, and sent to those whom it excluded `before`.
            changes.recheck_sessions(account, before).await;
        }
    }

    async fn announce_to(self: &Arc<Self>, account: &BareJid, change: &Change) {
        let contacts = change.contacts_of(account.as_str());
        // A change that needs no pushes would otherwise keep this thread until all accounts have been compared.
        tokio::task::yield_now().await;
        for batch in contacts.chunks(BATCH) {
            while let Err(error) = self.push_shared(account, change, batch).await {
                tracing::debug!(%account, %error, "cannot send the changes of shared groups");
                if !retry::should_retry("send the changes of shared groups", &error)
                    || self.sessions.of(account.as_str()).is_empty()
                {
                    return;
                }
                sleep(RETRY_INTERVAL).await;
            }
            if batch.len() == BATCH {
                for session in self.sessions.of(account.as_str()) {
                    let _ = timeout(READ_TIMEOUT, session.mailbox.half_empty()).await;
                }
            }
        }
    }

    /// Sends an account the roster pushes for these changed contacts, and the presence for the subscriptions that it gains or
    /// loses.
    async fn push_shared(
        self: &Arc<Self>,
        account: &BareJid,
        change: &Change,
        contacts: &[String],
    ) -> Result<(), Error> {
        let (old, new) = (
            change.old.view(account.as_str()),
            change.new.view(account.as_str()),
        );
        let Some(id) = new.as_ref().or(old.as_ref()).map(View::account) else {
            return Ok(());
        };
        let lock = self.rosters.lock(id).await;
        let stored = self.storage.roster_items(id).await?.items;
        let mut stored: HashMap<String, RosterItem> = stored
            .into_iter()
            .map(|item| (item.jid.clone(), item))
            .collect();
        // Put the account into the cache. `push_roster` must assume that an uncached account has privacy lists that refer to the
        // roster, and would invalidate it across the cluster for each push.
        self.cache.load(account).await?;
        let (mut gained, mut lost) = (Vec::new(), Vec::new());
        // No stored version changes, so numbers that count up from the current time make the pushes' versions and ids unique.
        // The letter keeps `KnownVersions` from taking them for stored versions.
        for (jid, time) in contacts.iter().zip(clock::timestamp().0..) {
            let own = stored.remove(jid);
            let before = merged_item(old.as_ref(), jid, own.clone());
            let after = merged_item(new.as_ref(), jid, own);
            if before != after && !(before.hidden && after.hidden) {
                self.push_roster(account, &shared_push(format!("t{time}"), &after));
            }
            gained.extend(extra_subscriptions(&after, &before));
            lost.extend(extra_subscriptions(&before, &after));
        }
        drop(lock);
        self.show_shared(account, Contacts::new(gained), Contacts::new(lost))
            .await;
        Ok(())
    }

    /// Sends unavailable presence to the `lost` contacts, and exchanges current presence with the `gained` ones. `broadcast`
    /// sends to the subscribers in `own.contacts`, so that field is replaced by each set in turn.
    async fn show_shared(self: &Arc<Self>, account: &BareJid, gained: Contacts, lost: Contacts) {
        for session in self.sessions.of(account.as_str()) {
            let Ok(mut own) = self.load_account(account).await else {
                // The database has failed. Broadcast the presence once it answers again.
                self.backlog.defer(&session);
                continue;
            };
            if let Some(presence) = session.presence() {
                own.contacts = lost.clone();
                self.broadcast(&own, &session.privacy, &unavailable_of(&session.full), None)
                    .await;
                own.contacts = gained.clone();
                // The last argument stops the broadcast once the session has a newer presence.
                self.broadcast(&own, &session.privacy, &presence, Some(&session))
                    .await;
            }
            // Only an available session has a priority. `probes()` is false for an invisible session that does not ask for the
            // presence of its contacts.
            if session.priority().is_some() && session.probes() && !gained.is_empty() {
                own.contacts = gained.clone();
                tasks::spawn(self.clone().show_new_contacts(session, own));
            }
        }
        // Watchers are other services that follow subscriptions. PEP is one, and sends the account each new contact's last items.
        for watcher in self.watchers() {
            for contact in gained.iter().filter(|contact| contact.state.to()) {
                watcher.subscribed(&contact.jid, account);
            }
        }
    }

    /// Sends the presence of `own.contacts` as fast as the client reads it.
    async fn show_new_contacts(self: Arc<Self>, viewer: Arc<SessionHandle>, own: AccountData) {
        let showing = async {
            for contact in own.contacts.iter().filter(|contact| contact.state.to()) {
                viewer.mailbox.wait_until_drained().await;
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
