//! Shared groups: applies their changes to the rosters, rooms and bookmarks of the accounts in them.
//!
//! Changing a group marks its old and new accounts as *due* for an update, in the same transaction. The keeper (the one server in
//! a cluster that runs maintenance) then asks each due account's home (the server that has the account) to apply its current
//! groups. An account stays due until that has succeeded, so a crash only delays the update.

pub(crate) mod directory;
pub(crate) mod rooms;

use std::sync::Arc;
use std::time::Duration;

use eider_base::text::is_printable;
use eider_config::ConfigWatch;
use eider_core::account::changes::AccountChanges;
use eider_core::account::sourced::SourcedAccounts;
use eider_core::account::user_search;
use eider_core::peers::messages;
use eider_core::roster::shared_contacts::Wanted;
use eider_storage::{AccountId, SharedGroup, Storage};
use eider_xep::bookmarks::Bookmarks;
use eider_xmpp::jid::BareJid;
use tokio::sync::{Mutex, watch};
use tokio::time::{Instant, sleep, timeout};

use crate::protocol::Failure;

/// The maximum number of members in a group.
pub(crate) const MEMBERS_MAX: usize = 500;
/// The maximum number of groups on a host.
pub(crate) const GROUPS_MAX: usize = 1_000;
/// The maximum length of a group's name.
const NAME_BYTES: usize = 200;
const GROUPS_PER_QUERY: u32 = 50;
const ACCOUNTS_PER_QUERY: u32 = 100;
/// The time between two checks for removed accounts and failed attempts.
const POLL_INTERVAL: Duration = Duration::from_secs(10);
/// How long a command waits for its change to be applied.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(20);

/// Held while a group is read and written back. Only the keeper changes groups.
pub static EDITING: Mutex<()> = Mutex::const_new(());

/// Applies shared groups to accounts.
pub struct SharedGroups {
    config: ConfigWatch,
    storage: Arc<dyn Storage>,
    changes: AccountChanges,
    bookmarks: Arc<Bookmarks>,
    /// Creates the accounts of members who have never logged in.
    pub sourced: Arc<SourcedAccounts>,
    /// Held while an account is updated, so that an update requested by a former keeper cannot undo a newer one.
    applying: Mutex<()>,
    /// A round updates all due accounts. `requested` counts the requests for one, and `finished` those that have been served.
    requested: watch::Sender<u64>,
    finished: watch::Sender<u64>,
}

/// Whether a group can have this name. `@` separates it from the host.
pub fn is_name(name: &str) -> bool {
    (1..=NAME_BYTES).contains(&name.len())
        && name.trim() == name
        && name.chars().all(|c| is_printable(c) && c != '@')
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
        sourced: Arc<SourcedAccounts>,
    ) -> SharedGroups {
        SharedGroups {
            config,
            storage,
            changes,
            bookmarks,
            sourced,
            applying: Mutex::default(),
            requested: watch::Sender::new(0),
            finished: watch::Sender::new(0),
        }
    }

    /// Applies changes and reads the directories, until it is dropped. Only the keeper runs this.
    pub async fn run(self: Arc<Self>) {
        tokio::join!(self.apply_changes(), self.follow_directories());
    }

    /// Starts updating the due accounts, and waits for that for at most `COMMAND_TIMEOUT`. A large group takes longer.
    pub async fn settle(&self) {
        self.requested.send_modify(|number| *number += 1);
        let (number, mut finished) = (*self.requested.borrow(), self.finished.subscribe());
        let _ = timeout(COMMAND_TIMEOUT, finished.wait_for(|done| *done >= number)).await;
    }

    async fn apply_changes(&self) {
        let mut requested = self.requested.subscribe();
        loop {
            let number = *requested.borrow_and_update();
            if let Err(error) = self.update_due_accounts().await {
                tracing::debug!(%error, "cannot read the changes of shared groups");
            }
            self.finished.send_replace(number);
            let _ = timeout(POLL_INTERVAL, requested.changed()).await;
        }
    }

    async fn update_due_accounts(&self) -> Result<(), Failure> {
        let storage = &*self.storage;
        for (host, name) in storage.groups_with_removed(GROUPS_PER_QUERY).await? {
            let _editing = EDITING.lock().await;
            let group = find(storage, &host, &name).await?;
            storage.group_put(&host, &name, group.as_ref()).await?;
        }
        let mut after = AccountId(0);
        loop {
            let due = storage.group_due(after, ACCOUNTS_PER_QUERY).await?;
            let Some((last, _)) = due.last() else {
                return Ok(());
            };
            after = *last;
            for account in due.iter().filter_map(|(_, jid)| BareJid::parse(jid).ok()) {
                if self.config.borrow().host(account.domain()).is_none() {
                    continue;
                }
                let started = Instant::now();
                self.apply_at_home(account).await;
                // Other writers get at least a third of the database's time.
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
    pub async fn apply(&self, account: &BareJid) {
        let _guard = self.applying.lock().await;
        if let Err(error) = self.try_apply(account).await {
            tracing::warn!(%account, %error, "cannot apply shared groups to an account yet; will retry");
        }
    }

    async fn try_apply(&self, account: &BareJid) -> Result<(), Failure> {
        let (storage, name) = (&*self.storage, account.localpart().unwrap_or_default());
        let Some(id) = storage.account_id(account.domain(), name).await? else {
            return Ok(());
        };
        // Read before the groups, so that a change in between keeps the account due.
        let Some(progress) = storage.group_progress(id).await? else {
            return Ok(());
        };
        let groups = storage.groups_of(id).await?;
        let labels_max = self.config.borrow().limits.roster_groups_per_item as usize;
        let mut wanted = Wanted::new();
        for group in &groups {
            for member in group.members.iter().filter(|member| *member != name) {
                let common = wanted
                    .entry(format!("{member}@{}", account.domain()))
                    .or_default();
                if common.len() < labels_max {
                    common.push(group.name.clone());
                }
            }
        }
        self.changes.share_contacts(account, id, &wanted).await?;
        if !groups.is_empty() && storage.search_is_listed(id).await?.is_none() {
            user_search::index(storage, account, id, None).await?;
        }
        let rooms = self.apply_rooms(account, id, &groups, &progress).await?;
        Ok(storage
            .group_progress_put(id, progress.changed, &rooms)
            .await?)
    }
}
