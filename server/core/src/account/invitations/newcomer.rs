//! Stores an invited account's name and its right to invite. The link is used up by then, so its user cannot try again.

use eider_base::retry;
use eider_storage::Error;
use eider_xmpp::jid::BareJid;

use super::Invitations;
use crate::account::changes::{Account, Mark};

pub(super) struct Newcomer {
    pub jid: BareJid,
    pub chosen_name: Option<String>,
    /// Whether the account comes from the link that a new server prints.
    pub is_first: bool,
}

impl Invitations {
    pub(super) async fn set_up(&self, newcomer: Newcomer) {
        let has_work = newcomer.is_first || newcomer.chosen_name.is_some();
        if has_work && self.try_set_up(&newcomer).await.is_err() {
            let this = self.clone();
            retry::in_background(
                "store a new account's name or right to invite",
                async move { retry::while_transient(|| this.try_set_up(&newcomer)).await },
            );
        }
    }

    async fn try_set_up(&self, newcomer: &Newcomer) -> Result<(), Error> {
        let storage = &*self.storage;
        let account = Account::of(&newcomer.jid);
        // The mark of a removed account would benefit the next owner of its name.
        let Some(id) = storage
            .account_id(&account.host, &account.localpart)
            .await?
        else {
            return Ok(());
        };
        if newcomer.is_first {
            Mark::FirstLink(&account).set(storage).await?;
        }

        // An administrator may have assigned a name since the first attempt.
        let mut profile = storage.profile_get(id).await?;
        if profile.name.is_none() && newcomer.chosen_name.is_some() {
            profile.name.clone_from(&newcomer.chosen_name);
            profile.is_name_chosen = true;
            self.changes.set_profile(&newcomer.jid, id, profile).await?;
        }
        Ok(())
    }
}
