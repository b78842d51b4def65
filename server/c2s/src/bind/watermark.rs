//! Reads an account's watermark for its first session, and caches the account.

use eider_core::sessions::ledger::Acknowledged;

use super::Binding;

impl Binding {
    /// Passes the login's record to the account cache, so that the new session need not read it again, and reads the watermark.
    pub(super) async fn prepare_account(&mut self) {
        let accounts = self.parts.accounts.clone();
        let account = self.identity.account.clone();
        let login = self.login.take().zip(self.login_basis.read_after);
        let caching = Box::pin(async move {
            if let Some((record, read_after)) = login {
                accounts.adopt(&account, record, read_after).await;
            }
        });

        tokio::join!(caching, self.refresh_watermark());
    }

    /// Brings the login's watermark up to date. It can lag after a crash, and the database would then ignore the session's first
    /// acknowledgements. That can only cause duplicates, so the binding continues if this read fails.
    async fn refresh_watermark(&mut self) {
        let sessions = self.parts.sessions.of(self.identity.account.as_str());
        if let Some(account) = self.account.filter(|_| sessions.is_empty())
            && let Ok(watermark) = self.parts.storage.archive_watermark(account).await
        {
            self.watermark.add(acknowledged(&watermark));
        }
    }
}

/// Converts the stored record of which messages an account has acknowledged to its in-memory form.
pub fn acknowledged(watermark: &eider_storage::Watermark) -> Acknowledged {
    Acknowledged {
        up_to: watermark.acked_up_to,
        above: watermark.acked_above.clone(),
    }
}
