//! Reads the recipients of a message that goes to very many accounts. Most of them will not be needed again soon, so they stay
//! out of the cache, where they would push out the active ones.

use std::collections::HashMap;
use std::sync::Arc;

use eider_storage::Error;
use eider_xmpp::jid::BareJid;
use tokio::time::Instant;

use super::{AccountCache, CachedAccount, FULL_BACKLOG_TTL, MaybeAccount};

/// The accounts that were not cached. They are never invalidated, so they serve only for the message at hand.
pub type UncachedAccounts = HashMap<BareJid, MaybeAccount>;

impl AccountCache {
    /// Reads what storing a message for these local accounts needs, with one statement for each host and one for their backlogs.
    ///
    /// # Errors
    /// Fails if a query fails.
    pub async fn read_recipients(&self, accounts: Vec<BareJid>) -> Result<UncachedAccounts, Error> {
        let mut recipients = Vec::new();
        let mut by_host = HashMap::<String, Vec<BareJid>>::new();
        for account in accounts {
            match self.cached(account.as_str()) {
                Some(cached) => recipients.extend(cached),
                None => by_host
                    .entry(account.domain().to_owned())
                    .or_default()
                    .push(account),
            }
        }

        let mut uncached = UncachedAccounts::new();
        let mut with_push = Vec::new();
        for (host, accounts) in by_host {
            let name = |account: &BareJid| account.localpart().unwrap_or_default().to_owned();
            let names = Vec::from_iter(accounts.iter().map(name));
            let records = self.storage.account_logins(&host, &names).await?;
            for (account, mut record) in accounts.into_iter().zip(records) {
                match &mut record {
                    // Sending its push notification needs the cached account.
                    Some(record) if record.has_push => {
                        with_push.push(account);
                        continue;
                    }
                    // On a message's path, only push notifications depend on them.
                    Some(record) => record.has_conversation_states = false,
                    None => {}
                }
                let loaded = self.complete(&account, record).await?;
                recipients.extend(loaded.clone());
                uncached.insert(account, loaded);
            }
        }

        self.preload_local(with_push.clone()).await;
        let cached = with_push.iter().filter_map(|one| self.cached(one.as_str()));
        recipients.extend(cached.flatten());
        self.estimate_backlogs(recipients).await?;
        Ok(uncached)
    }

    /// Gives the accounts whose backlog is unknown an upper bound of it.
    async fn estimate_backlogs(&self, mut accounts: Vec<Arc<CachedAccount>>) -> Result<(), Error> {
        accounts.retain(|account| account.owed.count.lock().total.is_none());
        // A total that counts as old is read exactly before it refuses a message.
        let long_ago = Instant::now().checked_sub(FULL_BACKLOG_TTL);
        let Some(long_ago) = long_ago.filter(|_| !accounts.is_empty()) else {
            return Ok(());
        };

        let ids = Vec::from_iter(accounts.iter().map(|account| account.id));
        let bounds = self.storage.account_debt_bounds(&ids).await?;
        for account in accounts {
            if let Some(bound) = bounds.get(&account.id) {
                let mut count = account.owed.count.lock();
                count.total.get_or_insert((*bound, long_ago));
            }
        }
        Ok(())
    }
}
