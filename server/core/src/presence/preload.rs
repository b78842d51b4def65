//! Reads many accounts and rosters together, for the sessions that arrive in a move or a failover.

use eider_storage::AccountId;
use eider_xmpp::jid::BareJid;
use futures_util::future::BoxFuture;

use super::Presence;

/// The accounts in one statement.
pub(super) const ACCOUNTS_AT_ONCE: usize = 64;

impl Presence {
    /// Caches accounts and their rosters. Errors are left to the caller's own read of each account, which then follows.
    pub fn preload(&self, accounts: Vec<(BareJid, AccountId)>) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let mut names = Vec::new();
            let mut with_roster = Vec::new();
            for (account, id) in accounts {
                if self.has_rosters(&account) {
                    with_roster.push(id);
                }
                names.push(account);
            }

            self.cache.preload_local(names).await;
            let _ = self.rosters.preload(&with_roster).await;
        })
    }
}
