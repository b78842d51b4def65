//! Hooks that were added at run time. They are stored as one list in the database.
//!
//! A hook is paused while its creator, an account or an API token, lacks the right to add it. Members therefore read the
//! creators' rights again, periodically and after a change.

use eider_config::{Hook, HookEventKind, HookFallback, HookFilter, Secret};
use eider_net::access::grants::Rights;
use eider_storage::{Creator, Error, HOOKS_KEY, Storage};
use serde::{Deserialize, Serialize};

use super::{Hooks, discard};
use crate::peers::messages;

/// The most attempts to write the list while other members change it too.
const ATTEMPTS: usize = 8;

/// A stored hook. The fields without a comment are the options of a configured `Hook`. There is none for a command, so not even a
/// forged entry can start a program.
#[derive(Clone, Serialize, Deserialize)]
pub struct Added {
    pub name: String,
    /// The name under which its events are stored. It has a random suffix, so that a later hook of the same name cannot get them.
    pub queue: String,
    pub events: Vec<HookEventKind>,
    pub filters: Vec<HookFilter>,
    pub on_failure: Option<HookFallback>,
    pub hosts: Vec<String>,
    pub url: Option<String>,
    pub secret: Option<String>,
    pub jid: Option<String>,
    pub timeout_ms: u32,
    /// `None` for the default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub concurrent_calls: Option<u32>,
    /// `None` if an older version added it.
    #[serde(default)]
    pub creator: Option<Creator>,
    /// The creator's rights when this member last read them.
    #[serde(skip)]
    pub rights: Rights,
}

impl Added {
    /// Whether its creator can lose the right to it. An account or an API token can, but the operator cannot.
    pub(super) fn can_lapse(&self) -> bool {
        let creator = self.creator.as_ref();
        creator.is_some_and(|creator| creator.account.is_some() || creator.token.is_some())
    }

    /// Converts it to the form of a configured hook.
    pub fn hook(&self) -> Hook {
        let default = Hook::default();
        Hook {
            name: self.name.clone(),
            events: self.events.clone(),
            filters: self.filters.clone(),
            on_failure: self.on_failure,
            hosts: self.hosts.clone(),
            url: self.url.clone(),
            secret: self.secret.clone().map(Secret::new),
            jid: self.jid.clone(),
            timeout_ms: self.timeout_ms,
            concurrent_calls: self.concurrent_calls.unwrap_or(default.concurrent_calls),
            ..default
        }
    }
}

async fn read(storage: &dyn Storage) -> Result<Vec<Added>, Error> {
    let Some(bytes) = storage.meta_get(HOOKS_KEY).await? else {
        return Ok(Vec::new());
    };
    parse(&bytes)
}

fn parse(bytes: &[u8]) -> Result<Vec<Added>, Error> {
    serde_json::from_slice(bytes).map_err(|error| {
        Error::Corrupt(format!(
            "the stored list of hooks cannot be parsed: {error}"
        ))
    })
}

/// Reads the list. One that cannot be parsed counts as empty, so that it stops neither the server nor account changes.
pub(super) async fn read_or_none(storage: &dyn Storage) -> Result<Vec<Added>, Error> {
    match read(storage).await {
        Err(error @ Error::Corrupt(_)) => {
            tracing::error!(%error, "hooks that were added with `eider hook add` are not loaded");
            Ok(Vec::new())
        }
        read => read,
    }
}

pub(super) async fn read_rights(storage: &dyn Storage, all: &mut [Added]) -> Result<(), Error> {
    for added in all {
        added.rights = Rights::of(storage, added.creator.as_ref()).await?;
    }
    Ok(())
}

impl Hooks {
    /// Changes the stored list and applies it on this cluster member. `edit` runs again if another member was faster.
    ///
    /// # Errors
    /// If `edit` or the database fails.
    pub async fn change<T, E: From<Error>>(
        &self,
        storage: &dyn Storage,
        mut edit: impl FnMut(&mut Vec<Added>) -> Result<T, E>,
    ) -> Result<T, E> {
        let _guard = match &self.0 {
            Some(shared) => Some(shared.update_lock.lock().await),
            None => None,
        };
        for _ in 0..ATTEMPTS {
            let before = storage.meta_init(HOOKS_KEY, b"[]").await?;
            let mut added = parse(&before)?;
            let result = edit(&mut added)?;
            let bytes = serde_json::to_vec(&added).expect("texts and numbers");
            read_rights(storage, &mut added).await?;
            if !storage.meta_swap(HOOKS_KEY, &before, &bytes).await? {
                continue;
            }
            if let Some(shared) = &self.0 {
                *shared.added.lock() = added;
                shared.apply();
            }
            return Ok(result);
        }
        let why = "another member is changing the hooks at the same time; try again";
        Err(Error::Unavailable(why.into()).into())
    }

    /// Pauses or resumes the hooks that API tokens have added, after a token was revoked or adopted.
    pub async fn recheck_tokens(&self) {
        self.recheck(|one| one.creator.as_ref().is_some_and(|by| by.token.is_some()))
            .await;
    }

    /// Pauses or resumes the hooks that depend on an account, after it has changed.
    pub(crate) async fn recheck_account(&self, account: &str) {
        self.recheck(|one| match &one.rights {
            Rights::Token { origin, .. } => origin.name == account,
            _ => one.creator.as_ref().is_some_and(|by| by.name == account),
        })
        .await;
    }

    /// Makes all members read the creators' rights now, if a hook is affected by a change. Otherwise they notice within seconds.
    async fn recheck(&self, is_affected: impl Fn(&Added) -> bool) {
        let Some(shared) = &self.0 else { return };
        if !shared.added.lock().iter().any(is_affected) {
            return;
        }
        // After a failure, the next periodic reload reads them.
        let _ = shared.reload().await;
        let message = messages::HookStates { reload: true };
        shared.peers.ask_all_by_run(&message).await;
    }

    /// Deletes an erased account's address from the hooks that it added. They stay paused.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn forget_creator(&self, storage: &dyn Storage, account: &str) -> Result<(), Error> {
        let forget = |all: &mut Vec<Added>| {
            let creators = all.iter_mut().filter_map(|one| one.creator.as_mut());
            Ok::<bool, Error>(Creator::forget(creators, account))
        };
        if forget(&mut read_or_none(storage).await?)? {
            self.change(storage, forget).await?;
        }
        Ok(())
    }

    /// Removes the added hooks that send to an account, so that a later account of that name does not get their events.
    ///
    /// # Errors
    /// If the database fails.
    pub(crate) async fn remove_target(
        &self,
        storage: &dyn Storage,
        account: &str,
    ) -> Result<(), Error> {
        let targets_account = |one: &Added| one.jid.as_deref() == Some(account);
        if !read_or_none(storage).await?.iter().any(targets_account) {
            return Ok(());
        }
        let removed = self.change(storage, |all| {
            Ok::<Vec<Added>, Error>(all.extract_if(.., |one| targets_account(one)).collect())
        });
        let removed = removed.await?;
        if let Some(shared) = &self.0 {
            let message = messages::HookStates { reload: true };
            shared.peers.ask_all_by_run(&message).await;
        }
        for hook in removed {
            discard(storage, &hook.queue).await;
            tracing::warn!(
                hook = hook.name,
                account,
                "hook removed because the account that gets its events is removed"
            );
        }
        Ok(())
    }
}
