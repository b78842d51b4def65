//! Erases accounts, and erases them again if restoring a backup brings them back.
//!
//! Each erasure is an entry in the [`list`], which is in the database. Every server also keeps a copy in a file in its data
//! directory, because a restored database lacks the entries that are newer than the backup. `list::merge` adds to each side what
//! only the other has. An entry that it adds to the database is due, so that the erasure is applied again. `list::read` with
//! `true` returns only the due entries.
//!
//! After a restore, `disable_restored_accounts` locks the affected accounts, and `Eraser::apply_due` erases them, before the
//! server accepts connections. `Eraser::run` repeats an attempt that has failed.
//!
//! An entry does not contain the erased address, but only a salt and the *digest* (hash) of the address with that salt. To find
//! the accounts that entries refer to, the digest of every existing account and sender in a room has to be computed.

mod files;
pub mod list;
pub(crate) mod lookup;
mod senders;
mod waiting;

use std::collections::{BTreeSet, HashMap};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use eider_config::{Config, ConfigWatch};
use eider_core::account::changes;
use eider_core::account::changes::{Account, AccountChanges, Change, Mark};
use eider_core::account::clients::log_out_for_erasure;
use eider_core::account::leftovers::{erase_kept_nodes, erase_rooms_and_nodes};
use eider_core::peers::FeatureLevel;
use eider_muc::Rooms;
use eider_storage::{AccountId, Cause, ErasedRooms, IndexSize, Storage, Timestamp};
use eider_xmpp::error::ErrorType;
use eider_xmpp::jid::BareJid;
use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};

pub use self::lookup::erased_at;
use crate::operations::components;
use crate::operations::retraction::{Retracted, Retraction};
use crate::protocol::Failure;

/// How often the version of the list and the feature level are read.
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// The accounts that are read at once in the search after a restore.
const PAGE: u32 = 1_000;

/// The rooms in which an account's messages are erased.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, utoipa::ToSchema,
)]
#[serde(rename_all = "lowercase")]
pub enum RoomScope {
    /// The rooms of the account's own host
    Host,
    /// The rooms of all hosts
    All,
}

/// The parts of the server that an erasure uses.
pub struct Eraser {
    pub storage: Arc<dyn Storage>,
    /// Removes accounts.
    pub changes: AccountChanges,
    /// The rooms, if the server is running.
    pub rooms: Option<Rooms>,
}

impl Eraser {
    /// Erases an account and adds it to the list. Returns whether it existed, and its erased room messages. Without a `scope`,
    /// its messages in rooms stay.
    pub(crate) async fn erase(
        &self,
        config: &Arc<Config>,
        account: &Account,
        scope: Option<RoomScope>,
    ) -> Result<(bool, Retracted), Failure> {
        let done = self.delete(config, account, scope).await?;
        // The entry is added after the deletion, so that no backup contains both the entry and the account.
        let jid = account.jid();
        let added = list::add(&*self.storage, config, &jid, scope).await;
        added.map_err(|failure| {
            failure.hint(
                "the account is gone, but a restore could bring it back; run the command again",
            )
        })?;
        Ok(done)
    }

    /// Deletes an account and its data without adding an entry to the list, so that it can also repeat an erasure.
    async fn delete(
        &self,
        config: &Arc<Config>,
        account: &Account,
        scope: Option<RoomScope>,
    ) -> Result<(bool, Retracted), Failure> {
        self.revoke_jwts(config, account).await?;
        let messages = self.retract(config, account, scope).await?;
        Ok((self.remove(config, account, scope).await?, messages))
    }

    /// Like [`Eraser::delete`], but removes the account even if a room fails. The due entry finds the remaining messages again.
    async fn delete_restored(
        &self,
        config: &Arc<Config>,
        account: &Account,
        scope: Option<RoomScope>,
    ) -> Result<(), Failure> {
        self.revoke_jwts(config, account).await?;
        let retracted = self.retract(config, account, scope).await;
        self.remove(config, account, scope).await?;
        tracing::warn!(
            account = account.jid(),
            "erased an account again that a restore had brought back"
        );
        retracted.map(drop)
    }

    async fn revoke_jwts(&self, config: &Config, account: &Account) -> Result<(), Failure> {
        // An account that logs in with JWTs has the tokens issued so far revoked. This comes first, because its apps log in again
        // as soon as their sessions are closed.
        if config
            .host(&account.host)
            .is_some_and(|host| host.needs_jwt(&account.localpart))
        {
            Mark::TokensRevoked(account).set(&*self.storage).await?;
        }
        Ok(())
    }

    /// Erases the account's room messages.
    async fn retract(
        &self,
        config: &Arc<Config>,
        account: &Account,
        scope: Option<RoomScope>,
    ) -> Result<Retracted, Failure> {
        let mut messages = Retracted::default();
        if let Some(scope) = scope {
            let rooms = self
                .rooms
                .as_ref()
                .ok_or_else(crate::commands::not_running)?;
            let sender = BareJid::parse(&account.jid())
                .map_err(|error| Failure::usage(error.to_string()))?;
            log_out_for_erasure(&*self.storage, account).await?;
            // Disable the account first, so that it sends nothing more. It still exists, so an interrupted erasure can find it
            // again.
            self.change(config, account, Change::Enable(false)).await?;
            let retraction = Retraction {
                rooms,
                storage: &*self.storage,
                config,
                sender: &sender,
                host: (scope == RoomScope::Host).then_some(account.host.as_str()),
                until: None,
            };
            // Retract the messages without a reason, and also remove the sender from their tombstones.
            messages = retraction.run(None, true).await?;
        }
        Ok(messages)
    }

    /// Deletes the account and all data that the rooms do not hold. Returns whether it existed.
    async fn remove(
        &self,
        config: &Arc<Config>,
        account: &Account,
        scope: Option<RoomScope>,
    ) -> Result<bool, Failure> {
        // This comes before the sessions are closed, so that each device learns of the erasure when it reconnects.
        log_out_for_erasure(&*self.storage, account).await?;
        erase_rooms_and_nodes(&self.changes, &*self.storage, config, account).await?;
        let jid = account.jid();
        erase_kept_nodes(&*self.storage, config, &|author, _| author == jid).await?;
        // Leftovers are deleted before the account as well as after it, because removing the account is what purges deleted words
        // from SQLite's search index.
        self.delete_leftovers(account).await?;
        let existed = self.change(config, account, Change::Remove).await?;
        self.delete_leftovers(account).await?;
        if let Some(databases) = self.storage.archive_databases() {
            let rooms = match scope {
                None => ErasedRooms::None,
                Some(RoomScope::Host) => ErasedRooms::Of(&account.host),
                Some(RoomScope::All) => ErasedRooms::All,
            };
            databases.erase(&account.jid(), rooms).await?;
        }
        // The hooks and components that the account has added still record its address as their creator.
        let hooks = &self.changes.sessions.hooks;
        hooks.forget_creator(&*self.storage, &account.jid()).await?;
        components::forget_creator(&*self.storage, &account.jid()).await?;
        Mark::Erased(account).set(&*self.storage).await?;
        Ok(existed)
    }

    /// Deletes the rows that still refer to the account. The sweep deletes the data of all removed accounts and rooms. It runs to
    /// its end, because the archive of any destroyed room may contain the account's messages. Its cutoff time is 0, so that it
    /// keeps room name reservations and the keys that detect resent messages.
    async fn delete_leftovers(&self, account: &Account) -> Result<(), Failure> {
        self.storage
            .erasure_forget(&account.jid(), Cause::Request)
            .await?;
        self.storage.revocation_drop_lists(&account.jid()).await?;
        self.storage
            .upload_end_kept(&account.jid(), Timestamp(i64::MAX), Cause::Request)
            .await?;
        while self.storage.sweep(Timestamp::default()).await? > 0 {}
        self.forget_deleted_words().await;
        Ok(())
    }

    async fn forget_deleted_words(&self) {
        if let Err(error) = self.storage.forget_deleted_words(IndexSize::Small).await {
            tracing::warn!(%error, "the search index keeps an erased account's words until maintenance rebuilds it");
        }
    }

    /// Returns false if there is no such account.
    async fn change(
        &self,
        config: &Arc<Config>,
        account: &Account,
        change: Change,
    ) -> Result<bool, Failure> {
        let changed = self
            .changes
            .change(config.clone(), account.clone(), change, None);
        match changed.await {
            Ok(_) => Ok(true),
            Err(changes::Error::Missing(_)) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    /// Whether all members can retract messages up to a time.
    fn is_upgraded(&self) -> bool {
        self.changes.sessions.peers.all_support(FeatureLevel::V0_7)
    }

    async fn level_changes(&self, was_upgraded: bool) {
        while self.is_upgraded() == was_upgraded {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Applies the entries that are due, whenever the list, the hosts or the feature level may have changed. In a cluster, the
    /// keeper runs this.
    pub fn run(self, mut config: ConfigWatch) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            let mut changes = ListWatcher::default();
            let mut was_upgraded = self.is_upgraded();
            loop {
                tokio::select! {
                    () = changes.next(&*self.storage) => {}
                    () = self.level_changes(was_upgraded) => {}
                    Ok(()) = config.changed() => {
                        if waiting::read(&*self.storage).await.is_ok_and(|entries| entries.is_empty()) {
                            continue;
                        }
                    }
                }
                was_upgraded = self.is_upgraded();
                let current = config.borrow().clone();
                if let Err(failure) = self.apply_due(&current).await {
                    tracing::warn!(
                        "cannot yet erase the accounts that a restore has brought back: {failure}"
                    );
                    changes.retry().await;
                }
            }
        })
    }

    /// Erases the restored accounts, and only then clears the entries' due marks, so that a failed attempt is repeated.
    ///
    /// # Errors
    /// If the database fails, or a room cannot be reached. The other erasures are still applied.
    pub async fn apply_due(&self, config: &Arc<Config>) -> Result<(), Failure> {
        let due = list::read(&*self.storage, true).await?;
        let mut outcome = Ok(());
        for (account, _, scope) in restored_accounts(&*self.storage, &due).await? {
            let deleted = self.delete_restored(config, &account, scope).await;
            outcome = outcome.and(deleted);
        }
        let in_rooms = self.erase_room_messages(config, &due).await;
        files::end_kept_of_erased(&*self.storage).await?;
        if !due.is_empty() {
            // The backup may be from between an account's removal and its erasure. Newer posts are a later holder's of the name.
            let erased = lookup::ErasedAccounts::load(&*self.storage).await?;
            let is_erased = |author: &str, at: Timestamp| erased.last_at(author) >= Some(at);
            erase_kept_nodes(&*self.storage, config, &is_erased).await?;
        }
        outcome.and(in_rooms)?;

        for entry in &due {
            self.storage.erasure_finish(entry).await?;
        }
        Ok(())
    }

    /// Erases the room messages of the due and the waiting entries, and stores those that have to wait for a room to be served
    /// or for an upgrade to end.
    async fn erase_room_messages(
        &self,
        config: &Arc<Config>,
        due: &[String],
    ) -> Result<(), Failure> {
        let mut entries = Vec::from_iter(waiting::read(&*self.storage).await?);
        entries.extend_from_slice(due);
        let erasures = DueErasures::parse(&entries);
        if !erasures.include_rooms() {
            return Ok(());
        }

        // The pass reads every room, so it is repeated only if it can have another result.
        let is_upgraded = self.is_upgraded();
        if due.is_empty() && entries.contains(&waiting::pass_line(config, is_upgraded, &entries)) {
            return Ok(());
        }

        let restored = DueErasures::parse(due);
        let mut digests = BTreeSet::new();
        let mut outcome = Ok(());
        for (jid, mut sender) in senders::find(&*self.storage, config, &erasures).await? {
            let Ok(address) = BareJid::parse(&jid) else {
                continue;
            };
            let restored_scope = restored.widest_since(&jid, sender.wrote_at).flatten();
            let mut own = erasures.of(&jid);
            if !is_upgraded {
                sender.is_waiting |= own.iter().any(|(_, scope)| scope.is_some());
                own.clear();
            }
            let erased = self
                .erase_sender(config, &address, restored_scope, own)
                .await;
            outcome = outcome.and(erased);
            if sender.is_waiting {
                digests.extend(erasures.salts.iter().map(|salt| list::digest(salt, &jid)));
            }
        }
        outcome?;

        let (mut unfinished, finished): (Vec<String>, Vec<String>) =
            entries.iter().cloned().partition(|text| {
                list::Entry::parse(text).is_some_and(|entry| digests.contains(entry.digest))
            });
        if !unfinished.is_empty() {
            let line = waiting::pass_line(config, is_upgraded, &unfinished);
            unfinished.push(line);
        }
        waiting::update(&*self.storage, &unfinished, &finished).await
    }

    /// Erases the room messages of a removed account. `restored_scope` is that of a due erasure after its newest message.
    async fn erase_sender(
        &self,
        config: &Arc<Config>,
        address: &BareJid,
        restored_scope: Option<RoomScope>,
        erasures: Vec<(Timestamp, Option<RoomScope>)>,
    ) -> Result<(), Failure> {
        let account = Account::of(address);
        let mut messages = 0;
        // A restore also brings back the other leftovers of a removed account. They are found by the address alone, so they are
        // deleted only if the name has had no later holder.
        if restored_scope.is_some() {
            let holder = self
                .storage
                .account_login(&account.host, &account.localpart);
            if holder.await?.is_none() {
                messages += self
                    .delete(config, &account, restored_scope)
                    .await?
                    .1
                    .messages;
            }
        }
        for (at, scope) in erasures {
            let Some(scope) = scope else { continue };
            messages += self.retract_until(config, address, scope, at).await?;
        }
        if messages > 0 {
            self.forget_deleted_words().await;
            tracing::warn!(
                account = address.as_str(),
                messages,
                "erased the room messages of a removed account"
            );
        }
        Ok(())
    }

    /// Erases a sender's messages in the served rooms up to the time of its erasure, and returns their number.
    async fn retract_until(
        &self,
        config: &Config,
        sender: &BareJid,
        scope: RoomScope,
        until: Timestamp,
    ) -> Result<u64, Failure> {
        let retraction = Retraction {
            rooms: self
                .rooms
                .as_ref()
                .ok_or_else(crate::commands::not_running)?,
            storage: &*self.storage,
            config,
            sender,
            host: (scope == RoomScope::Host).then_some(sender.domain()),
            until: Some(until),
        };
        Ok(retraction.run(None, true).await?.messages)
    }
}

/// The entries of the list that are due.
#[derive(Default)]
struct DueErasures<'a> {
    /// Entries normally share one salt, so a search usually computes only one digest per address.
    salts: BTreeSet<&'a str>,
    by_digest: HashMap<&'a str, Vec<(Timestamp, Option<RoomScope>)>>,
}

impl<'a> DueErasures<'a> {
    fn parse(due: &'a [String]) -> DueErasures<'a> {
        let mut all = DueErasures::default();
        for entry in due.iter().filter_map(|text| list::Entry::parse(text)) {
            all.salts.insert(entry.salt);
            let erasures = all.by_digest.entry(entry.digest).or_default();
            erasures.push((entry.at, entry.rooms));
        }
        all
    }

    fn include_rooms(&self) -> bool {
        let mut all = self.by_digest.values().flatten();
        all.any(|(_, scope)| scope.is_some())
    }

    /// The time and the scope of each erasure of a bare JID.
    fn of(&self, jid: &str) -> Vec<(Timestamp, Option<RoomScope>)> {
        let digests = self.salts.iter().map(|salt| list::digest(salt, jid));
        let found = digests.filter_map(|digest| self.by_digest.get(digest.as_str()));
        found.flatten().copied().collect()
    }

    /// The widest scope among a bare JID's erasures from `since` on, if there are any. The order is `None`, `Host`, `All`.
    fn widest_since(&self, jid: &str, since: Timestamp) -> Option<Option<RoomScope>> {
        let later = self.of(jid).into_iter().filter(|(at, _)| *at >= since);
        later.map(|(_, scope)| scope).max()
    }
}

/// The accounts that a restore has brought back although the `due` entries erased them. Each comes with the widest room scope of
/// its erasures. An account that was created after the erasure is a new one, and is left out.
async fn restored_accounts(
    storage: &dyn Storage,
    due: &[String],
) -> Result<Vec<(Account, AccountId, Option<RoomScope>)>, Failure> {
    let mut all = Vec::new();
    if due.is_empty() {
        return Ok(all);
    }
    let erasures = DueErasures::parse(due);
    // A host that is not served can be added again with its accounts.
    for host in &storage.erasure_hosts().await? {
        let mut after = String::new();
        loop {
            let page = storage.account_list(host, Some(&after), None, PAGE);
            let page = page.await?;
            let Some(last) = page.last() else { break };
            after = last.localpart.clone();
            for found in page {
                let account = Account {
                    localpart: found.localpart,
                    host: found.host,
                };
                if let Some(widest) = erasures.widest_since(&account.jid(), found.created_at) {
                    all.push((account, found.id, widest));
                }
            }
        }
    }
    Ok(all)
}

/// Whether a restore has brought back accounts that have not been erased again yet.
pub(crate) async fn has_restored_accounts(storage: &dyn Storage) -> Result<bool, Failure> {
    let due = list::read(storage, true).await?;
    Ok(!restored_accounts(storage, &due).await?.is_empty())
}

/// Whether an erasure has yet to be repeated, or the database does not answer.
pub async fn may_be_due(storage: &dyn Storage) -> bool {
    match storage.erasure_list(true, "", 1).await {
        Ok(due) => !due.is_empty(),
        Err(error) => error.is_transient(),
    }
}

/// Disables the accounts that a restore has brought back. A server calls this first, because erasing them needs the keeper and
/// the rooms, and can fail.
///
/// # Errors
/// If the database fails temporarily. Other failures are only logged, because they would stop every start.
pub async fn disable_restored_accounts(
    storage: &dyn Storage,
    config: &Config,
) -> Result<(), eider_storage::Error> {
    // If the file is damaged, `sync_list` reports that, and the database's entries still apply.
    let _ = list::merge(storage, &config.data_directory).await;
    if let Err(failure) = disable_due(storage).await {
        let why = format!("cannot disable the accounts that a restore has brought back: {failure}");
        if failure
            .stanza_error
            .is_some_and(|error| error.kind == ErrorType::Wait)
        {
            return Err(eider_storage::Error::Unavailable(why));
        }
        tracing::warn!("{why}");
    }
    Ok(())
}

async fn disable_due(storage: &dyn Storage) -> Result<(), Failure> {
    let due = list::read(storage, true).await?;
    for (_, id, _) in restored_accounts(storage, &due).await? {
        storage.account_set_disabled(id, true, &[]).await?;
    }
    Ok(())
}

/// Keeps the list in the data directory and the list in the database in sync, until this future is dropped.
pub async fn sync_list(storage: Arc<dyn Storage>, directory: PathBuf) {
    let (mut changes, mut has_failed) = (ListWatcher::default(), false);
    loop {
        changes.next(&*storage).await;
        match list::merge(&*storage, &directory).await {
            Ok(_) => has_failed = false,
            Err(failure) => {
                if !std::mem::replace(&mut has_failed, true) {
                    tracing::warn!("{failure}");
                }
                changes.retry().await;
            }
        }
    }
}

/// Polls the list for changes. It holds the version that was handled last.
#[derive(Default)]
struct ListWatcher(Option<Vec<u8>>);

impl ListWatcher {
    /// Waits until the list has another version. The first call returns as soon as the database answers.
    async fn next(&mut self, storage: &dyn Storage) {
        loop {
            if let Ok(version) = storage.meta_get(list::VERSION_KEY).await {
                let version = Some(version.unwrap_or_default());
                if self.0 != version {
                    self.0 = version;
                    return;
                }
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Pauses, and makes the next call of `next` report the current version again.
    async fn retry(&mut self) {
        self.0 = None;
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
