//! Applies a new contact policy or trust to the sessions of an account.

use eider_storage::StatusUpdate;
use eider_xmpp::jid::{BareJid, Jid};

use super::{AccountChanges, Change};
use crate::account::cache::{CachedAccount, Known};

impl AccountChanges {
    /// The account as it is now, if this change sets its contact policy.
    pub(super) async fn before_new_policy(
        &self,
        account: &str,
        change: &Change,
    ) -> Result<Known, eider_storage::Error> {
        match (change, BareJid::parse(account)) {
            (Change::Update(StatusUpdate::ContactPolicy(_)), Ok(bare)) => {
                self.cache.load(&bare).await
            }
            _ => Ok(None),
        }
    }

    /// Makes the sessions look at the account again. The cache must have been invalidated.
    pub(super) async fn recheck_sessions(&self, account: &str, before: Known) {
        for session in self.sessions.of(account) {
            session.set_may_be_restricted(true);
            session.set_may_block(true);
        }
        if let Some(before) = before
            && let Err(error) = self.follow_policy(&before).await
        {
            tracing::warn!(account, %error, "cannot update the presence of an account whose contact policy has changed");
        }
    }

    /// Withdraws the account's presence from those that its policy now excludes, which also leaves their rooms, and shows it to
    /// those that it no longer excludes.
    async fn follow_policy(&self, before: &CachedAccount) -> Result<(), eider_storage::Error> {
        let account: &BareJid = before.bare();
        let Some(now) = self.cache.load(account).await? else {
            return Ok(());
        };
        let contacts = self.presence.contacts(account).await?;
        let mut changed: Vec<Jid> = contacts.iter().map(|one| one.jid.to_jid()).collect();
        for session in self.sessions.of(account.as_str()) {
            changed.extend(session.directed());
        }
        changed.retain(|jid| before.excludes(jid) != now.excludes(jid));
        let (excluded, admitted): (Vec<Jid>, Vec<Jid>) =
            changed.into_iter().partition(|jid| now.excludes(jid));
        self.presence.blocked(account, &excluded).await?;
        self.presence.unblocked(account, &admitted).await
    }
}
