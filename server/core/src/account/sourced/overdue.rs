//! Closes the sessions of accounts whose [`Confirmation`] is overdue. A JWT or a source without lookups never reports that
//! somebody has left, so her open connection would otherwise last forever. Everybody else's app logs in again.

use eider_net::stream::Confirmation;
use eider_sources::{Fault, HostSource};
use eider_xmpp::jid::BareJid;

use super::SourcedAccounts;
use super::recheck::passes_test;

impl SourcedAccounts {
    /// Closes nothing while the source fails, because nobody could log in again.
    pub(super) async fn reset_overdue_sessions(&self, source: &HostSource) -> Result<(), Fault> {
        let config = self.config.borrow().clone();
        let storage = &*self.changes.storage;
        let mut is_tested = false;
        for name in self.session_names(&source.host).await {
            let account = storage.account_show(&source.host, &name).await;
            let Some(account) = account.map_err(Fault::new)? else {
                continue;
            };
            let jid = BareJid::new(Some(&account.localpart), &account.host).map_err(Fault::new)?;
            let Some(confirmation) = Confirmation::of(&config, &jid, account.id) else {
                continue;
            };
            if !confirmation.is_overdue(storage).await.map_err(Fault::new)? {
                continue;
            }

            if !is_tested && !passes_test(source).await? {
                return Err(Fault::new(
                    "the source fails the test of `eider check`, so overdue sessions stay open",
                ));
            }
            is_tested = true;
            tracing::info!(account = %jid, "closing the sessions, because the source has not accepted a login for login.client_days");
            self.reset_sessions(&account).await;
        }
        Ok(())
    }
}
