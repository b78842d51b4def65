//! The device passwords of somebody who has had to sign in at her OpenID Connect provider again.
//!
//! A provider refuses the refresh token after a change of the user's password, but also when the token expires. A thief may have
//! created some of the passwords, so they are paused until she resumes them on the account page. A key of `meta` lists their ids.

use eider_storage::{AccountId, Error, Storage};

/// The paused device passwords of one account.
pub struct PausedPasswords<'a> {
    storage: &'a dyn Storage,
    key: String,
}

impl<'a> PausedPasswords<'a> {
    pub fn of(storage: &'a dyn Storage, host: &str, id: AccountId) -> Self {
        let key = format!("name/{host}/paused-passwords/{}", id.0);
        PausedPasswords { storage, key }
    }

    /// Their ids. Some may have been revoked since.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn get(&self) -> Result<Vec<i64>, Error> {
        let stored = self.storage.meta_get(&self.key).await?.unwrap_or_default();
        let (ids, _) = stored.as_chunks();
        Ok(ids.iter().copied().map(i64::from_be_bytes).collect())
    }

    /// Pauses exactly these passwords.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn set(&self, ids: &[i64]) -> Result<(), Error> {
        if ids.is_empty() {
            return self.storage.meta_remove(&self.key).await.map(drop);
        }
        let bytes = Vec::from_iter(ids.iter().flat_map(|id| id.to_be_bytes()));
        self.storage.meta_set(&self.key, &bytes).await
    }

    /// Resumes one password, if it is paused.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn resume(&self, password: i64) -> Result<(), Error> {
        let mut ids = self.get().await?;
        ids.retain(|id| *id != password);
        self.set(&ids).await
    }
}
