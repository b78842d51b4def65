//! Holds the shared groups of all hosts, and tracks which hosts must be read again. Every cluster member has all of them.
//!
//! A *shared group* is a list of accounts that appear in rosters without being stored there. `HostGroups` is an immutable copy of
//! one host's groups, and a `View` points into it to give the contacts of one account.
//!
//! After a change, `changed` marks the host as stale on every member. On each, a task in `presence/shared_groups.rs` waits for
//! `some_stale` and `all_stale`. It reads the stale hosts from the database, installs them with `replace`, and sends the
//! differences to clients. Until then, this cache returns the old groups.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use eider_storage::{AccountId, Error, Storage};
use parking_lot::{Mutex, RwLock};
use tokio::sync::{Notify, OnceCell};

use super::shared_groups::{HostGroups, View};
use crate::peers::{FeatureLevel, Peers, messages};

/// The current [`HostGroups`] of each host.
#[derive(Default)]
pub struct GroupCache {
    peers: Peers,
    /// Set once all hosts have been read for the first time.
    loaded: OnceCell<()>,
    hosts: Mutex<HashMap<String, Arc<HostGroups>>>,
    /// The views of all copies in `hosts`, so that an account's contacts can be found by its id alone.
    views: RwLock<foldhash::HashMap<AccountId, View>>,
    /// The hosts that must be read again.
    pub(crate) stale: Mutex<BTreeSet<String>>,
    /// Signals an addition to `stale`.
    pub(crate) some_stale: Notify,
    /// Signals that all hosts must be read again, because a notification from another member may have been lost.
    pub(crate) all_stale: Notify,
    /// Held while hosts are read again and their changes are sent to clients.
    pub(crate) refreshing: tokio::sync::Mutex<()>,
    /// Wakes the task in `admin/src/groups.rs` that updates the rooms, bookmarks and nicknames of the accounts that a change has
    /// marked as due in the database. That task runs only on the keeper.
    pub some_due: Notify,
    /// The hosts that have a channel for everybody, each with whether that task must look for accounts to add. Only the keeper
    /// knows them.
    channel_hosts: Mutex<BTreeMap<String, bool>>,
}

impl GroupCache {
    pub(super) fn new(peers: Peers) -> GroupCache {
        GroupCache {
            peers,
            ..GroupCache::default()
        }
    }

    /// Reads all groups, unless that has been done.
    pub(crate) async fn load(&self, storage: &dyn Storage) -> Result<(), Error> {
        if !self.loaded.initialized() {
            Box::pin(self.loaded.get_or_try_init(|| self.read_all(storage))).await?;
        }
        Ok(())
    }

    async fn read_all(&self, storage: &dyn Storage) -> Result<(), Error> {
        for host in storage.group_hosts().await? {
            self.replace(&host, &HostGroups::load(storage, &host).await?);
        }
        Ok(())
    }

    /// An account's shared contacts. `None` if no group concerns it.
    pub fn view(&self, account: AccountId) -> Option<View> {
        self.views.read().get(&account).cloned()
    }

    pub(crate) fn hosts(&self) -> Vec<String> {
        self.hosts.lock().keys().cloned().collect()
    }

    /// Installs a host's groups with their views, and returns the previous groups, which are empty if there were none.
    pub(crate) fn replace(&self, host: &str, new: &Arc<HostGroups>) -> Arc<HostGroups> {
        let old = self
            .hosts
            .lock()
            .insert(host.to_owned(), new.clone())
            .unwrap_or_default();
        let mut views = self.views.write();
        for (account, _) in old.views() {
            views.remove(&account);
        }
        views.extend(new.views());
        old
    }

    /// Makes all members read a host's groups again soon.
    pub fn changed(&self, host: &str) {
        self.changed_locally(host);
        self.peers.notify_all(|| {
            Some(messages::GroupsChanged {
                host: host.to_owned(),
            })
        });
    }

    /// Makes this member read a host's groups again soon.
    pub fn changed_locally(&self, host: &str) {
        self.stale.lock().insert(host.to_owned());
        self.some_stale.notify_one();
        self.some_due.notify_one();
    }

    /// Has the keeper look for accounts that the host's channels for everybody lack.
    pub fn expect_newcomers(&self, host: &str) {
        self.expect_newcomers_locally(host);
        if self.peers.all_support(FeatureLevel::V0_7) {
            self.peers.notify_all(|| {
                Some(messages::NewcomersPossible {
                    host: host.to_owned(),
                })
            });
        }
    }

    /// The part of [`GroupCache::expect_newcomers`] on this member. It does nothing unless this is the keeper.
    pub fn expect_newcomers_locally(&self, host: &str) {
        if let Some(is_expected) = self.channel_hosts.lock().get_mut(host) {
            *is_expected = true;
            self.some_due.notify_one();
        }
    }

    /// Sets the hosts that have a channel for everybody. Returns those for which newcomers were expected since the last call.
    pub fn watch_channel_hosts(&self, hosts: impl Iterator<Item = String>) -> BTreeSet<String> {
        let new = hosts.map(|host| (host, false)).collect();
        let mut old = std::mem::replace(&mut *self.channel_hosts.lock(), new);
        old.retain(|_, is_expected| *is_expected);
        old.into_keys().collect()
    }

    /// Reads everything again soon, because a notification from another member may have been lost.
    pub(super) fn all_changed(&self) {
        self.all_stale.notify_one();
        for is_expected in self.channel_hosts.lock().values_mut() {
            *is_expected = true;
        }
    }

    /// Reports that an account was created, removed, enabled, disabled or imported. Calls [`GroupCache::changed`] if the account
    /// is in a group, or if the host has a group that is shown to everybody, and therefore to this account too.
    pub fn account_changed(&self, host: &str, jid: &str) {
        self.expect_newcomers(host);
        let groups = self.hosts.lock().get(host).cloned();
        if groups.is_some_and(|all| all.groups_of(jid).is_some() || all.has_group_for_everybody()) {
            self.changed(host);
        }
    }
}
