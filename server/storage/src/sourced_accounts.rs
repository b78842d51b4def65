//! The state that an account source has reported for an account: its subject, changes of its password, and its absence.

use async_trait::async_trait;

use crate::sql::{Sql, Transaction, statement};
use crate::{AccountId, Error, HookEvent, Timestamp};

#[async_trait]
pub trait SourceHistory: Sql {
    /// The names of a host's OpenID Connect accounts with this subject, each with whether an administrator has disabled it.
    async fn account_with_subject(
        &self,
        host: &str,
        subject: &str,
    ) -> Result<Vec<(String, bool)>, Error> {
        // The collation and the literal `source` let the query use the partial index.
        let sql = format!(
            "SELECT localpart, disabled = 1 FROM account WHERE host = $1 AND subject COLLATE {} = $2 AND source = 5",
            self.dialect().bytewise()
        );
        let rows = self.select(statement!(sql, host, subject)).await?;
        rows.all(|row| Ok((row.get(0)?, row.get(1)?)))
    }

    /// Stores the time of the last password change in the account's source, unless one is stored.
    async fn account_first_password_time(
        &self,
        account: AccountId,
        at: Timestamp,
    ) -> Result<(), Error> {
        let sql = "UPDATE account SET source_password_at = $2 WHERE id = $1 AND source_password_at IS NULL";
        self.execute(statement!(sql, account, at)).await.map(drop)
    }

    /// Stores a password change in the account's source, which ends its logins, and deletes its device passwords. Returns false,
    /// and changes nothing, unless `at` is later than a stored time.
    async fn account_end_logins(
        &self,
        account: AccountId,
        at: Timestamp,
        events: &[HookEvent],
    ) -> Result<bool, Error> {
        // Version 0.6.0 ignores `logins_ended_at`. See `ClientRecord::issued_expiry`.
        let sql = "UPDATE client SET token_expiry = -token_expiry, previous_expiry = -abs(previous_expiry)
                   WHERE account = $1 AND token_expiry > 0
                   AND EXISTS (SELECT 1 FROM account a WHERE a.id = $1 AND a.source_password_at < $2)";
        let end_tokens = statement!(sql, account, at);
        let sql = "UPDATE account SET source_password_at = $2, logins_ended_at = $2, device_passwords = $3
                   WHERE id = $1 AND source_password_at < $2";
        let update = statement!(sql, account, at, crate::device_passwords::encode(&[]));
        Ok(self
            .transact(Transaction::of([end_tokens, update]).with_events(events))
            .await?
            > 0)
    }

    /// Makes the account's own password [`crate::OwnPassword::Retired`], or current again. Its keys stay.
    async fn account_retire_password(
        &self,
        account: AccountId,
        is_retired: bool,
    ) -> Result<(), Error> {
        let sql = "UPDATE account SET retired_credentials = CASE WHEN $2 THEN credentials END WHERE id = $1";
        self.execute(statement!(sql, account, is_retired))
            .await
            .map(drop)
    }

    /// Sets or clears [`crate::AccountStatus::absent_since`].
    async fn account_set_absent(
        &self,
        account: AccountId,
        since: Option<Timestamp>,
    ) -> Result<(), Error> {
        let sql = "UPDATE account SET absent_since = $2 WHERE id = $1";
        self.execute(statement!(sql, account, since))
            .await
            .map(drop)
    }
}

impl<S: Sql> SourceHistory for S {}
