//! Registrations that await an administrator's approval: their limit, the notification, and their expiry.
//!
//! Such an account is disabled. Enabling it approves it, and removing it rejects it.

use std::sync::Arc;
use std::time::Duration;

use eider_base::tasks;
use eider_config::{Config, Host};
use eider_core::account::changes::{Account, Change, Error};
use eider_core::automatic;
use eider_core::automatic::{PENDING_DAYS, PaceWatch};
use eider_storage::{AccountFilter, DisabledBy, Timestamp};
use eider_xmpp::element::Element;
use eider_xmpp::error::{ErrorType, StanzaError};
use eider_xmpp::jid::BareJid;
use eider_xmpp::ns;
use eider_xmpp::stanza::Stanza;
use serde_json::json;

use super::Registration;
use crate::pep::token;
use crate::storage_error;

/// Added to the instructions of the registration form.
pub(super) const NOTICE: &str = "An administrator must approve your account before you can log in.";
/// Time between two searches for expired registrations.
const EXPIRY_INTERVAL: Duration = Duration::from_secs(10 * 60);
/// The most accounts of a host that one search removes.
const EXPIRED_MAX: u32 = 1_000;

fn pending() -> AccountFilter {
    AccountFilter {
        disabled_by: Some(DisabledBy::Approval),
        ..AccountFilter::default()
    }
}

impl Registration {
    /// Refuses a registration if the host has its maximum of accounts that await approval.
    pub(super) async fn check_pending(
        &self,
        config: &Config,
        host: &Host,
    ) -> Result<(), StanzaError> {
        let (limit, filter) = (config.registration.pending_accounts, pending());
        let found = self
            .parts
            .storage
            .account_select(&host.name, None, &filter, limit)
            .await;
        if found.map_err(|error| storage_error(&error))?.len() < limit as usize {
            return Ok(());
        }
        let error = StanzaError::over("pending_accounts").kind(ErrorType::Wait);
        Err(error.text("too many accounts await approval; try again later"))
    }

    /// Sends the host's administrators a message about a new account, in the background.
    pub(super) fn notify(&self, host: &Host, account: &BareJid) {
        let Ok(from) = BareJid::parse(&host.name) else {
            return;
        };
        let text = format!(
            "The new account {account} awaits approval. Enable it to approve it, or remove it to reject it."
        );
        for admin in &host.admins {
            let message = Element::new("message", ns::CLIENT)
                .with_attr("type", "chat")
                .with_attr("id", token())
                .with_attr("from", from.as_str())
                .with_attr("to", admin.as_str())
                .with_child(Element::new("body", ns::CLIENT).with_text(&text));
            let sent = (self.parts.courier)(from.clone(), Stanza::from_element(&message));
            let admin = admin.clone();
            tasks::spawn(async move {
                if let Err(error) = sent.await {
                    tracing::warn!(
                        admin,
                        error,
                        "cannot notify an administrator of an account that awaits approval"
                    );
                }
            });
        }
    }

    /// Periodically removes the accounts that have awaited approval for `registration.pending_days`. Never returns.
    pub async fn expire_pending(self: Arc<Self>, mut pace: PaceWatch) {
        loop {
            let config = self.parts.config.borrow().clone();
            let allowed = pace.borrow().clone();
            if let Some(before) = allowed.cutoff(PENDING_DAYS) {
                for host in &config.hosts {
                    self.expire_and_record(&config, host, before).await;
                }
            }
            let changed = automatic::rules_changed(&mut pace, &allowed);
            let _ = tokio::time::timeout(EXPIRY_INTERVAL, changed).await;
        }
    }

    async fn expire_and_record(&self, config: &Arc<Config>, host: &Host, before: Timestamp) {
        let mut removed = 0;
        if let Err(error) = self.expire(config, host, before, &mut removed).await {
            tracing::warn!(host = host.name, %error, "cannot remove accounts that were not approved; will retry");
        }
        if removed > 0 {
            let details = json!({ "cause": PENDING_DAYS, "accounts": removed });
            automatic::record(
                &*self.parts.storage,
                Some(&host.name),
                "registrations-expired",
                details,
            )
            .await;
        }
    }

    async fn expire(
        &self,
        config: &Arc<Config>,
        host: &Host,
        before: Timestamp,
        removed: &mut u32,
    ) -> Result<(), Error> {
        let filter = AccountFilter {
            created_before: Some(before),
            ..pending()
        };
        for _ in 0..EXPIRED_MAX {
            // One at a time, so that an account that has been approved meanwhile stays.
            let mut found = self
                .parts
                .storage
                .account_select(&host.name, None, &filter, 1)
                .await?;
            let Some(expired) = found.pop() else { break };
            let account = Account {
                localpart: expired.localpart,
                host: host.name.clone(),
            };
            let (jid, changes) = (account.jid(), &self.parts.changes);
            changes
                .change(config.clone(), account, Change::Remove, None)
                .await?;
            *removed += 1;
            tracing::info!(
                account = jid,
                "account removed because it was not approved in time"
            );
        }
        Ok(())
    }
}
