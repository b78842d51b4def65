//! Shared groups: applies their changes, and those of profiles, to the rooms, bookmarks and nicknames of accounts.
//!
//! Changing a group marks its old and new accounts as due for an update, in the same transaction. The keeper then asks each due
//! account's home to apply its current groups. An account stays due until that has succeeded, so a crash only delays the update.

pub(crate) mod channels;
mod destroyed;
pub(crate) mod directory;
pub(crate) mod other_rooms;
pub(crate) mod outsiders;
mod ranks;
pub(crate) mod rooms;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use eider_config::{ConfigWatch, Feature};
use eider_core::account::changes::AccountChanges;
pub use eider_core::account::groups::{GROUPS_MAX, MEMBERS_MAX, is_name};
use eider_core::account::sourced::SourcedAccounts;
use eider_core::account::{assigned_names, user_search};
use eider_core::peers::messages;
use eider_storage::{AccountId, Profile, SharedGroup, Storage};
use eider_xep::avatar::Avatars;
use eider_xep::bookmarks::Bookmarks;
use eider_xmpp::jid::BareJid;
use futures_util::future::BoxFuture;
use tokio::sync::{Mutex, OwnedMutexGuard, watch};
use tokio::time::{Instant, sleep, timeout};

use self::channels::KnownChannels;
use crate::protocol::{Failure, FailureKind};

const GROUPS_PER_QUERY: u32 = 50;
const ACCOUNTS_PER_QUERY: u32 = 100;
/// The time between two checks for removed accounts and failed attempts.
const POLL_INTERVAL: Duration = Duration::from_secs(10);
/// How long a command waits for its change to be applied.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(20);

/// The locks of [`lock_editing`] that are in use, by host.
static EDITING: parking_lot::Mutex<BTreeMap<String, Arc<Mutex<()>>>> =
    parking_lot::Mutex::new(BTreeMap::new());

/// Must be held while one of a host's groups is read and written back. A lock within this process is enough, because other
/// cluster members only add and remove single accounts.
pub(crate) async fn lock_editing(host: &str) -> OwnedMutexGuard<()> {
    let lock = {
        let mut all = EDITING.lock();
        all.retain(|_, lock| Arc::strong_count(lock) > 1);
        all.entry(host.to_owned()).or_default().clone()
    };
    lock.lock_owned().await
}

/// Applies shared groups to accounts.
pub struct SharedGroups {
    config: ConfigWatch,
    storage: Arc<dyn Storage>,
    changes: AccountChanges,
    bookmarks: Arc<Bookmarks>,
    avatars: Arc<Avatars>,
    /// Creates the accounts of members who have never logged in.
    pub sourced: Arc<SourcedAccounts>,
    /// Held while an account is updated, so that an update requested by a former keeper cannot undo a newer one.
    applying: Mutex<()>,
    /// A round updates all due accounts. `requested` counts the requests for a round, and `finished` those that have been served.
    requested: watch::Sender<u64>,
    finished: watch::Sender<u64>,
}

/// Reads one group.
///
/// # Errors
/// If the query fails.
pub async fn find(
    storage: &dyn Storage,
    host: &str,
    name: &str,
) -> Result<Option<SharedGroup>, Failure> {
    let first = storage.group_list(host, name, 1).await?.pop();
    Ok(first.filter(|group| group.name == name))
}

/// At most `limit` groups of a host whose names come after `after`.
///
/// # Errors
/// If a query fails.
pub async fn list(
    storage: &dyn Storage,
    host: &str,
    after: &str,
    limit: usize,
) -> Result<Vec<SharedGroup>, Failure> {
    let mut all: Vec<SharedGroup> = Vec::new();
    while all.len() < limit {
        let after = all.last().map_or(after, |last| &last.name);
        let mut page = storage.group_list(host, after, GROUPS_PER_QUERY).await?;
        // A page starts at the given name, not after it.
        page.retain(|group| group.name != after);
        if page.is_empty() {
            break;
        }
        all.extend(page);
    }
    all.truncate(limit);
    Ok(all)
}

impl SharedGroups {
    /// Does nothing until [`SharedGroups::run`] is called or the keeper asks.
    pub fn new(
        config: ConfigWatch,
        storage: Arc<dyn Storage>,
        changes: AccountChanges,
        bookmarks: Arc<Bookmarks>,
        avatars: Arc<Avatars>,
        sourced: Arc<SourcedAccounts>,
    ) -> SharedGroups {
        SharedGroups {
            config,
            storage,
            changes,
            bookmarks,
            avatars,
            sourced,
            applying: Mutex::default(),
            requested: watch::Sender::new(0),
            finished: watch::Sender::new(0),
        }
    }

    /// Applies changes, reads the LDAP directories, and marks the display names that version 0.2 has stored as assigned or
    /// chosen. It runs until it is dropped, and only on the keeper.
    pub fn run(self: Arc<Self>) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let names = assigned_names::classify_old_names(&*self.storage);
            tokio::join!(
                self.apply_changes(),
                self.follow_directories(),
                self.follow_destroyed_rooms(),
                names
            );
        })
    }

    /// Starts updating the due accounts, and waits for that for at most `COMMAND_TIMEOUT`. A large group takes longer.
    pub async fn wait_until_applied(&self) {
        self.requested.send_modify(|number| *number += 1);
        let (number, mut finished) = (*self.requested.borrow(), self.finished.subscribe());
        let _ = timeout(COMMAND_TIMEOUT, finished.wait_for(|done| *done >= number)).await;
    }

    /// Runs a round whenever one is requested, an account becomes due, or `POLL_INTERVAL` has passed.
    async fn apply_changes(&self) {
        let mut requested = self.requested.subscribe();
        let mut has_marked_outdated = false;
        let mut channels = KnownChannels::default();
        loop {
            // Accounts that an older version has left with stored shared contacts or an unpublished profile become due, once.
            if !has_marked_outdated {
                has_marked_outdated = self.storage.group_mark_outdated().await.is_ok();
            }
            let number = *requested.borrow_and_update();
            self.follow_channels(&mut channels).await;
            if let Err(error) = self.update_due_accounts(&mut channels).await {
                tracing::debug!(%error, "cannot read the changes of shared groups");
            }
            self.finished.send_replace(number);
            tokio::select! {
                _ = timeout(POLL_INTERVAL, requested.changed()) => {}
                () = self.changes.groups().some_due.notified() => {}
            }
        }
    }

    /// One round: drops removed accounts from their groups, then has each due account's home apply its groups.
    async fn update_due_accounts(&self, channels: &mut KnownChannels) -> Result<(), Failure> {
        let storage = &*self.storage;
        for (host, name) in storage.groups_with_removed(GROUPS_PER_QUERY).await? {
            let _editing = lock_editing(&host).await;
            // A removed account leaves a membership row behind. Saving the group unchanged deletes it.
            match find(storage, &host, &name).await? {
                Some(group) => self.changes.save_group(&host, Some(&group), &group).await?,
                None => storage.group_put(&host, &name, None).await?,
            }
        }
        let mut after = AccountId(0);
        loop {
            // The bookmarks of a large host take minutes, and a new account must not miss its channels for that long.
            if channels.is_outdated() {
                self.follow_channels(channels).await;
            }
            let due = storage.group_due(after, ACCOUNTS_PER_QUERY).await?;
            let Some((last, _)) = due.last() else {
                return Ok(());
            };
            after = *last;
            let mut accounts = Vec::from_iter(
                due.iter()
                    .filter_map(|(id, jid)| Some((*id, BareJid::parse(jid).ok()?))),
            );
            accounts.retain(|(_, account)| self.config.borrow().host(account.domain()).is_some());
            let hosts = BTreeSet::from_iter(
                accounts
                    .iter()
                    .map(|(_, account)| account.domain().to_owned()),
            );
            // Rosters and nicknames come from each cluster member's cached copy of the groups, so those are reloaded first.
            for host in hosts {
                self.changes.refresh_groups(&host).await?;
            }
            if let Err(error) = self.prepare_rooms(&accounts).await {
                tracing::warn!(%error, "cannot update the rooms of shared groups for several accounts at once");
            }
            for (_, account) in accounts {
                let started = Instant::now();
                self.apply_at_home(account).await;
                // Pause for half as long as the update took, so that other writers get about a third of the database's time.
                sleep((started.elapsed() / 2).min(Duration::from_secs(1))).await;
            }
        }
    }

    async fn apply_at_home(&self, account: BareJid) {
        let peers = &self.changes.sessions.peers;
        match peers.remote_slot(&account.to_jid()) {
            Some(slot) => {
                let answer = peers.ask(slot, &messages::ApplyGroups { account });
                answer.get().await;
            }
            None => self.apply(&account).await,
        }
    }

    /// Applies an account's current groups to it, on the account's home. If that fails, the account stays due.
    pub fn apply<'a>(&'a self, account: &'a BareJid) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let _guard = self.applying.lock().await;
            if let Err(error) = self.try_apply(account).await {
                tracing::warn!(%account, %error, "cannot apply shared groups to an account yet; will retry");
            }
        })
    }

    async fn try_apply(&self, account: &BareJid) -> Result<(), Failure> {
        let (storage, name) = (&*self.storage, account.localpart().unwrap_or_default());
        let Some(id) = self.changes.cache.load(account).await?.map(|one| one.id) else {
            return Ok(());
        };
        // Read before the profile, so that a change in between keeps the account due.
        let Some(state) = storage.group_states(&[id]).await?.pop() else {
            return Ok(());
        };
        if state.has_destroyed_rooms {
            self.mark_gone(account, id).await?;
        }
        let progress = &state.progress;
        let groups = self.groups_of(account, &state).await?;
        let has_group = groups.iter().any(|group| !channels::is_channel(group));
        let profile = storage.profile_get(id).await?;
        // Version 0.1 stored shared contacts in the roster. They are now added when it is read, so stored ones are removed.
        if state.has_stored_shared_contacts {
            self.changes.remove_stored_shared_contacts(id).await?;
        }
        // A profile that is empty now counts too, because its published name and photo may have to be removed.
        let has_profile = profile != Profile::default() || progress.published.is_some();
        // A group's members need an entry in the user search. `None` keeps the user's choice of whether everybody may find them.
        if has_profile || (!state.is_indexed && has_group) {
            user_search::index_with(storage, account, id, &profile, None).await?;
            // Without a name in the profile, rosters show the one in the search index.
            if profile.name.is_none() && (has_profile || storage.vcard_get(id).await?.is_some()) {
                self.changes.groups().changed(account.domain());
            }
        }
        if has_profile {
            self.publish(
                account,
                id,
                &profile,
                progress.published.as_deref().unwrap_or_default(),
            )
            .await?;
        }
        // The nickname for the groups' rooms is the display name. Two occupants cannot have the same nickname, so the user name is
        // appended if an older account has the same display name.
        let nick = profile
            .name
            .map(|display_name| match self.changes.groups().view(id) {
                Some(view) if view.has_older_namesake() => format!("{display_name} ({name})"),
                _ => display_name,
            });
        // A channel for everybody would show a restricted name to the whole host. Without a nickname, clients would choose that name.
        let is_restricted = profile.is_name_restricted;
        let nick_in = |group: &SharedGroup| {
            if is_restricted && channels::is_channel(group) {
                Some(name.to_string())
            } else {
                nick.clone()
            }
        };
        let rooms = self.apply_rooms(account, &state, &groups, &nick_in).await?;
        Ok(storage
            .group_progress_put(id, progress.changed, &rooms)
            .await?)
    }

    fn has_pep(&self, account: &BareJid) -> bool {
        let config = self.config.borrow();
        config
            .host(account.domain())
            .is_some_and(|host| host.has(Feature::Pep))
    }

    /// Publishes a profile's name and photo through PEP, and records them as `PHOTO_HASH/NAME`. `before` is the previous record,
    /// or empty.
    async fn publish(
        &self,
        account: &BareJid,
        id: AccountId,
        profile: &Profile,
        before: &str,
    ) -> Result<(), Failure> {
        if !self.has_pep(account) {
            return Ok(self.storage.profile_published(id, before).await?);
        }
        let published = self
            .avatars
            .publish_profile(account, id, profile, before)
            .await;
        let published =
            published.map_err(|error| Failure::new(FailureKind::Failed, error.to_string()))?;
        if published != before {
            self.storage.profile_published(id, &published).await?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn editing_the_groups_of_one_host_holds_up_only_that_host() {
        let _editing = lock_editing("one.example").await;
        assert!(lock_editing("one.example").now_or_never().is_none());
        assert!(lock_editing("two.example").now_or_never().is_some());
    }
}
