//! Applies a new contact policy or trust to the sessions of an account.
//!
//! A contact policy limits the domains with which an account may exchange stanzas. Its trust level selects its spam limits.

use eider_base::retry;
use eider_storage::StatusUpdate;
use eider_xmpp::jid::{BareJid, Jid};

use super::{AccountChanges, Change};
use crate::account::cache::{CachedAccount, MaybeAccount};
use crate::account::reach::{PrivacyList, Refusal};

impl AccountChanges {
    /// Loads the account's state before the change, for later comparison. `None` unless the change sets its contact policy.
    pub(super) async fn before_new_policy(
        &self,
        account: &str,
        change: &Change,
    ) -> Result<MaybeAccount, eider_storage::Error> {
        match (change, BareJid::parse(account)) {
            (Change::Update(StatusUpdate::ContactPolicy(_)), Ok(bare)) => {
                self.cache.load(&bare).await
            }
            _ => Ok(None),
        }
    }

    /// Makes the sessions check the account's restrictions again. The cache must have been invalidated.
    pub(crate) async fn recheck_sessions(&self, account: &str, before: MaybeAccount) {
        for session in self.sessions.of(account) {
            // While these flags are false, checks of the account's rules are skipped. True only turns the checks back on.
            session.set_may_be_restricted(true);
            session.set_may_block(true);
        }
        if let Some(before) = before
            && self.update_presence_for_policy(&before).await.is_err()
        {
            let this = self.clone();
            retry::in_background("apply a new contact policy to presence", async move {
                retry::while_transient(|| this.update_presence_for_policy(&before)).await
            });
        }
    }

    /// Sends unavailable presence to the contacts and rooms that the account's policy now excludes, and current presence to the
    /// contacts that it no longer excludes.
    async fn update_presence_for_policy(
        &self,
        before: &CachedAccount,
    ) -> Result<(), eider_storage::Error> {
        let account: &BareJid = before.bare();
        let Some(now) = self.cache.load(account).await? else {
            return Ok(());
        };
        let contacts = self.presence.contacts(account).await?;
        let mut changed: Vec<Jid> = contacts.iter().map(|one| one.jid.to_jid()).collect();
        for session in self.sessions.of(account.as_str()) {
            changed.extend(session.directed());
        }
        let excludes = |account: &CachedAccount, jid: &Jid| {
            account.check(jid, PrivacyList::Skip) == Err(Refusal::ContactPolicy)
        };
        changed.retain(|jid| excludes(before, jid) != excludes(&now, jid));
        let (excluded, admitted): (Vec<Jid>, Vec<Jid>) =
            changed.into_iter().partition(|jid| excludes(&now, jid));
        self.presence.blocked(account, &excluded).await?;
        self.presence.unblocked(account, &admitted).await
    }
}
