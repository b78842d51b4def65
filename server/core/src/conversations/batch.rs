//! Computes the lists of many accounts together, with about as many statements as one list takes.

use std::collections::HashMap;

use eider_config::Config;
use eider_storage::{AccountId, Error, RoomMembership};

use super::cache::Cache;
use super::state::Bookmarks;
use super::update::{self, Update};
use super::{Conversation, Conversations, WINDOWS_MAX};
use crate::account::cache::CachedAccount;

/// The most accounts in one batch.
pub(crate) const BATCH_MAX: usize = WINDOWS_MAX;
/// An account with more rooms or a larger stored list is left out, which limits a batch's memory.
const ROOMS_MAX: u32 = 200;
const STORED_BYTES_MAX: u32 = 64 * 1024;

impl Conversations {
    /// Like [`Conversations::list_with_deleted`], for at most [`BATCH_MAX`] different accounts with their bookmarks. A list that is
    /// incomplete, or too long for a batch, is missing from the result.
    pub(crate) async fn list_batch(
        &self,
        config: &Config,
        accounts: &[(&CachedAccount, &Bookmarks)],
    ) -> Result<HashMap<AccountId, Vec<Conversation>>, Error> {
        let storage = &*self.storage;
        let ids = Vec::from_iter(accounts.iter().map(|(account, _)| account.id));
        let stored = storage.conversation_caches(&ids, STORED_BYTES_MAX).await?;
        let mut stored = HashMap::<_, _>::from_iter(stored);
        let jids = Vec::from_iter(
            accounts
                .iter()
                .map(|(account, _)| account.bare().to_string()),
        );
        let mut memberships = HashMap::<String, Vec<RoomMembership>>::new();
        for one in storage
            .conversation_memberships_of(&jids, ROOMS_MAX + 1)
            .await?
        {
            memberships
                .entry(one.entry.jid.clone())
                .or_default()
                .push(one);
        }

        let mut inputs = Vec::new();
        let mut caches = Vec::new();
        for &(account, bookmarks) in accounts {
            let own = memberships
                .remove(account.bare().as_str())
                .unwrap_or_default();
            let Some(list) = stored.remove(&account.id).unwrap_or(Some(Vec::new())) else {
                continue;
            };
            if own.len() <= ROOMS_MAX as usize {
                let rooms = self.rooms(config, account, account.states(), bookmarks, &own);
                inputs.push((account, bookmarks, rooms.await?));
                caches.push(Cache::decode(&list).unwrap_or_default());
            }
        }
        let mut updates = Vec::new();
        for ((account, _, rooms), cache) in inputs.iter().zip(caches) {
            updates.push(Update::new(self, account, rooms, cache));
        }
        update::run(self, &mut updates).await?;
        self.store(&updates).await;

        let mut lists = HashMap::new();
        for (update, (account, bookmarks, _)) in updates.into_iter().zip(&inputs) {
            let listed = self.entries(config, account.states(), bookmarks, update, false);
            let listed = listed.await?;
            if !listed.is_incomplete {
                lists.insert(account.id, listed.items);
            }
        }
        Ok(lists)
    }
}
