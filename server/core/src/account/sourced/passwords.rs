//! Ends an account's logins when its source shows a new password, and retires the password that it had before the source.

use std::sync::Arc;
use std::time::Duration;

use eider_base::tasks::run_to_completion;
use eider_config::{Config, Host};
use eider_net::stream::{Confirmation, Kick};
use eider_sources::Person;
use eider_storage::{AccountFilter, AccountId, AccountStatus, OwnPassword, Timestamp};
use eider_xmpp::jid::BareJid;
use futures_util::future::BoxFuture;
use serde_json::json;

use super::{SourcedAccounts, stored_kind};
use crate::account::changes::{self, Account, AccountChanges, Error};
use crate::automatic;
use crate::hooks::account_events;
use crate::peers::{FeatureLevel, messages};

const PAGE_SIZE: u32 = 1_000;
/// How often a host is looked at while its old passwords cannot be retired yet.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

impl SourcedAccounts {
    /// Applies what the source shows of the password of an account's owner. Returns whether the account's logins were ended.
    pub(super) async fn follow_password(
        &self,
        account: &BareJid,
        id: AccountId,
        status: &AccountStatus,
        person: &Person,
    ) -> Result<bool, Error> {
        let (storage, peers) = (&self.changes.storage, &self.changes.sessions.peers);
        if status.own_password == OwnPassword::Current {
            storage.account_retire_password(id, true).await?;
        }

        // A missing or older time is no change: an attribute may be unreadable, and a replica may lag.
        let Some(at) = person.password_changed_at else {
            return Ok(false);
        };
        let Some(stored) = status.source_password_at else {
            storage.account_first_password_time(id, at).await?;
            return Ok(false);
        };
        // An older member would compute another fingerprint, and refuse the new logins. The change waits until it is upgraded.
        if at <= stored || !peers.all_support(FeatureLevel::V0_7) {
            return Ok(false);
        }

        let account = account.clone();
        match peers.remote_slot(&account.to_jid()) {
            Some(slot) => {
                let message = messages::SourcePasswordChanged { account, at: at.0 };
                let reply = peers.ask(slot, &message).get().await;
                reply.ok_or_else(changes::no_answer)??;
            }
            None => self.changes.end_logins_locally(account, at).await?,
        }
        Ok(true)
    }

    /// Retires the old passwords of each host with a source, also for the accounts that the source is never asked about.
    pub(super) async fn retire_passwords(self: Arc<Self>) {
        let mut watch = self.config.clone();
        loop {
            let config = watch.borrow_and_update().clone();
            tokio::select! {
                _ = self.retire_on_all_hosts(&config) => {}
                changed = watch.changed() => if changed.is_err() { return },
            }
        }
    }

    /// It never returns, because only a new configuration brings new work.
    async fn retire_on_all_hosts(&self, config: &Config) {
        let mut hosts = Vec::from_iter(&config.hosts);
        while !hosts.is_empty() {
            for host in std::mem::take(&mut hosts) {
                match self.retire_on_host(host).await {
                    Ok(true) => continue,
                    Ok(false) => {}
                    Err(error) => {
                        tracing::warn!(host = host.name, %error, "cannot retire old passwords; will retry");
                    }
                }
                hosts.push(host);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        std::future::pending().await
    }

    /// Returns false if it must wait, because the source has recognised nobody yet. Removing a source that never worked must not
    /// lock the host's users out.
    async fn retire_on_host(&self, host: &Host) -> Result<bool, Error> {
        let (storage, local) = (&self.changes.storage, &host.source.local_accounts);
        for name in local {
            if let Some(account) = storage.account_show(&host.name, name).await?
                && account.status.own_password == OwnPassword::Retired
            {
                storage.account_retire_password(account.id, false).await?;
            }
        }
        let Some(kind) = host.source.kind else {
            return Ok(true);
        };
        // Like the passwords, this follows the configuration even if the periodic check is off.
        Confirmation::follow_host(&**storage, host).await?;

        let of_source = AccountFilter {
            source: Some(stored_kind(kind)),
            ..AccountFilter::default()
        };
        let with_password = AccountFilter {
            own_password: Some(OwnPassword::Current),
            ..AccountFilter::default()
        };
        let mut after = None;
        loop {
            let page =
                storage.account_select(&host.name, after.as_deref(), &with_password, PAGE_SIZE);
            let mut page = page.await?;
            let Some(last) = page.last() else {
                return Ok(true);
            };
            after = Some(last.localpart.clone());
            page.retain(|account| !local.contains(&account.localpart));
            let recognised = storage.account_select(&host.name, None, &of_source, 1);
            if !page.is_empty() && recognised.await?.is_empty() {
                return Ok(false);
            }
            for account in page {
                storage.account_retire_password(account.id, true).await?;
            }
        }
    }
}

impl AccountChanges {
    /// Ends what was obtained with an account's earlier password, as a change on this server does, unless that was done for this
    /// change. It must run on the account's home, and runs to completion even if the caller is cancelled.
    ///
    /// # Errors
    /// If the account is missing, or the database fails.
    pub fn end_logins_locally(
        &self,
        account: BareJid,
        changed_at: Timestamp,
    ) -> BoxFuture<'static, Result<(), Error>> {
        let this = self.clone();
        Box::pin(run_to_completion(async move {
            this.end_logins(&account, changed_at).await
        }))
    }

    async fn end_logins(&self, account: &BareJid, changed_at: Timestamp) -> Result<(), Error> {
        let (storage, jid) = (&*self.storage, account.as_str());
        let Account { localpart, host } = Account::of(account);
        let found = storage.account_show(&host, &localpart).await?;
        let found = found.ok_or_else(|| Error::Missing(jid.to_owned()))?;
        if found.status.source_password_at >= Some(changed_at) {
            return Ok(());
        }

        // The stored time keeps the next check from trying again, so everything that can fail comes before it.
        let config = self.presence.config.borrow().clone();
        let events = account_events(storage, &config, &host, jid, "password").await?;
        storage.invitation_revoke_resets(found.id).await?;
        storage.invitation_revoke_created_resets(found.id).await?;
        self.push().remove_others(jid, None).await?;
        let stored = storage
            .account_end_logins(found.id, changed_at, &events)
            .await;
        if matches!(stored, Ok(false)) {
            return Ok(());
        }

        // The write may have succeeded despite an error, so the sessions are closed in either case.
        self.cache.forget(jid);
        self.sessions.revocations.note();
        self.kick_locally(&account.to_jid(), Kick::CredentialsChanged)
            .await;
        stored?;
        tracing::info!(%account, "logins ended, because the account source shows a new password");
        let details = json!({ "cause": "a new password in the account source", "account": jid });
        automatic::record(storage, Some(host.as_str()), "logins-ended", details).await;
        // One of those sessions may have registered meanwhile.
        Ok(self.push().remove_others(jid, None).await?)
    }
}
