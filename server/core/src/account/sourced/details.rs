//! Copies a person's name, details, groups and rights from the source to their account, at each login and periodic check.

use eider_sources::{HostSource, Person};
use eider_storage::{AccountId, Error};
use eider_xmpp::jid::BareJid;

use super::{SourcedAccounts, admins};
use crate::account::user_search;
use crate::peers::FeatureLevel;

impl SourcedAccounts {
    /// Copies the details that have changed. A failure is only logged and prevents no login, because the next check tries again.
    pub(super) async fn copy_details(
        &self,
        source: &HostSource,
        account: &BareJid,
        id: AccountId,
        person: &Person,
    ) {
        if let Err(error) = Box::pin(self.try_copy_details(source, account, id, person)).await {
            tracing::warn!(%account, %error, "cannot copy a user's details from the account source");
        }
    }

    async fn try_copy_details(
        &self,
        source: &HostSource,
        account: &BareJid,
        id: AccountId,
        person: &Person,
    ) -> Result<(), Error> {
        let storage = &*self.changes.storage;
        if source.settings.has_admins()
            && let Some(is_admin) = person.is_admin
        {
            admins::store(storage, account, id, is_admin).await?;
        }
        if person.display_name.is_some() || person.details.is_some() {
            let old = storage.profile_get(id).await?;
            let mut new = old.clone();
            // An administrator may name those for whom the source has no name.
            new.is_name_chosen &= person.display_name.is_none();
            new.name = person.display_name.clone().or(new.name);
            if let Some(details) = person.details.as_deref() {
                self.changes
                    .set_profile_with_details(account, id, &old, new, details)
                    .await?;
            } else if new != old {
                self.changes.set_profile(account, id, new).await?;
            }
        }
        if source.settings.list_users && storage.search_is_listed(id).await?.is_none() {
            // The search itself applies `list_users`, so that turning it off takes effect at once. Version 0.6.0 stored it as
            // each user's own agreement instead, and its members still search by that.
            let is_upgraded = self.changes.sessions.peers.all_support(FeatureLevel::V0_7);
            user_search::index(storage, account, id, (!is_upgraded).then_some(true)).await?;
        }
        if let Some(groups) = &person.groups {
            self.changes.set_source_groups(account, id, groups).await?;
        }
        Ok(())
    }
}
