//! Account changes that use up an invitation. The change and the use are one transaction, so a token works only once, even if it
//! is presented for two names with different homes at the same time.

use std::sync::Arc;

use eider_base::tasks::run_to_completion;
use eider_config::Config;
use eider_storage::{HookEvent, Storage};
use eider_xmpp::jid::BareJid;

use super::{Account, AccountChanges, Change, Error, credentials, id, no_answer};
use crate::peers::messages;

impl AccountChanges {
    /// Creates an account or resets its password with the invitation that has this id. Returns the number of closed sessions.
    ///
    /// # Errors
    /// [`Error::Missing`] if the invitation cannot be used, and otherwise as for [`AccountChanges::change`].
    pub async fn redeem(
        &self,
        config: Arc<Config>,
        account: &BareJid,
        change: Change,
        invitation: String,
    ) -> Result<usize, Error> {
        let peers = &self.sessions.peers;
        let Some(slot) = peers.remote_slot(&account.to_jid()) else {
            return self
                .redeem_locally(config, account, change, invitation)
                .await;
        };
        let message = messages::Redeem {
            account: account.clone(),
            change,
            invitation,
        };
        let reply = peers.ask(slot, &message).get().await;
        Ok(reply.ok_or_else(no_answer)??)
    }

    /// Does the work of [`AccountChanges::redeem`] on the account's home.
    ///
    /// # Errors
    /// As for [`AccountChanges::redeem`].
    pub async fn redeem_locally(
        &self,
        config: Arc<Config>,
        account: &BareJid,
        change: Change,
        invitation: String,
    ) -> Result<usize, Error> {
        let (this, account) = (self.clone(), Account::of(account));
        run_to_completion(async move {
            let changed = this.apply_change(&config, &account, &change, None, Some(&invitation));
            changed.await
        })
        .await
    }
}

pub(super) async fn change_stored(
    storage: &dyn Storage,
    config: &Config,
    account: &Account,
    change: &Change,
    invitation: &str,
    events: &[HookEvent],
) -> Result<(), Error> {
    let iterations = config.login.iterations;
    let done = match change {
        Change::Add(password) => {
            let keys = credentials(password, iterations).await?;
            let (name, now) = (
                (&*account.host, &*account.localpart),
                eider_base::clock::timestamp(),
            );
            storage
                .invitation_register(
                    invitation,
                    name,
                    &keys,
                    now,
                    account.host_limit(config),
                    events,
                )
                .await
        }
        Change::Password(password) => {
            let id = id(storage, account).await?;
            let keys = credentials(password, iterations).await?;
            storage
                .invitation_reset(invitation, id, &keys, events)
                .await
        }
        Change::Create(_) | Change::Remove | Change::Enable(_) | Change::Update(_) => Ok(false),
    };
    match done {
        Ok(true) => Ok(()),
        Ok(false) => Err(Error::Missing(account.jid())),
        Err(eider_storage::Error::Conflict(_)) => Err(Error::Exists(account.jid())),
        Err(eider_storage::Error::Full(eider_storage::HOST_ACCOUNTS)) => Err(Error::HostFull),
        Err(error) => Err(error.into()),
    }
}
