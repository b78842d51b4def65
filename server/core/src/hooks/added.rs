//! Hooks that were added at run time. They are stored as one list in the database.

use eider_config::{Hook, HookEventKind, HookFallback, HookFilter, Secret};
use eider_storage::{Error, Storage};
use serde::{Deserialize, Serialize};

use super::{Hooks, discard};
use crate::peers::messages;

/// The database entry with the list.
const KEY: &str = "hooks";

/// A stored hook. It has no field for a command, so not even a forged entry can start a program.
#[derive(Clone, Serialize, Deserialize)]
pub struct Added {
    pub name: String,
    /// The name with a random suffix, so that a later hook of the same name cannot get this one's events.
    pub queue: String,
    pub events: Vec<HookEventKind>,
    pub filters: Vec<HookFilter>,
    pub on_failure: Option<HookFallback>,
    pub hosts: Vec<String>,
    pub url: Option<String>,
    pub secret: Option<String>,
    pub jid: Option<String>,
    pub timeout_ms: u32,
}

impl Added {
    /// Converts it to the form of a configured hook.
    pub fn hook(&self) -> Hook {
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
            ..Hook::default()
        }
    }
}

async fn read(storage: &dyn Storage) -> Result<Vec<Added>, Error> {
    let Some(bytes) = storage.meta_get(KEY).await? else {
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

impl Hooks {
    /// Changes the stored list and applies it on this cluster member.
    ///
    /// # Errors
    /// If `edit` or the database fails.
    pub async fn change<T, E: From<Error>>(
        &self,
        storage: &dyn Storage,
        edit: impl FnOnce(&mut Vec<Added>) -> Result<T, E>,
    ) -> Result<T, E> {
        let _guard = match &self.0 {
            Some(shared) => Some(shared.update_lock.lock().await),
            None => None,
        };
        let before = storage.meta_init(KEY, b"[]").await?;
        let mut added = parse(&before)?;
        let result = edit(&mut added)?;
        let bytes = serde_json::to_vec(&added).expect("texts and numbers");
        if !storage.meta_swap(KEY, &before, &bytes).await? {
            let why = "another member is changing the hooks at the same time; try again";
            return Err(Error::Unavailable(why.into()).into());
        }
        if let Some(shared) = &self.0 {
            *shared.added.lock() = added;
            shared.apply();
        }
        Ok(result)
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
