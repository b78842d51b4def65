//! The operations that store and stop declared tokens. Only the configuration runs them, so they are not in the table.

use eider_base::clock;
use eider_storage::{ApiToken, Creator, Error, Timestamp};

use super::{TOTAL_MAX, missing, name_taken, too_many};
use crate::operations::archive::time;
use crate::operations::{Context, Declaration, Operation};
use crate::protocol::Failure;

/// The expiry of a token that does not expire: the last second of the year 9999.
pub const NEVER: Timestamp = Timestamp(253_402_300_799_000_000);

/// The key of `meta` which says that a declared token with this id has existed.
pub(crate) fn record_key(id: &str) -> String {
    format!("declared_token/{id}")
}

inputs! {
    /// Stores a token as it is declared.
    pub struct TokenDeclare {
        /// The hash of its value.
        pub id: String,
        /// The name under which it is stored.
        pub name: String,
        /// Its scopes.
        pub scopes: Vec<String>,
        /// Its hosts; empty for the whole server.
        pub hosts: Vec<String>,
        /// When it expires.
        pub expires: String,
        /// Whether it is created. Otherwise a token that was just revoked stays so.
        pub is_new: bool,
    }

    /// Makes a token expire that is no longer declared.
    pub struct TokenStop {
        /// The hash of its value.
        pub id: String,
        /// The name that it has afterwards.
        pub name: String,
        /// Its hosts, whose administrators see the entry in the audit log.
        pub hosts: Vec<String>,
        /// Whether a new value has its place, so that its hooks and invitations go on.
        pub is_replaced: bool,
    }
}

impl Operation for TokenDeclare {
    type Output = ();
    const DECLARATION: Declaration = Declaration::changes("tokens", "token-declare");
    concerns!(hosts);
    audit!(name, scopes, hosts, expires);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let storage = context.storage();
        let token = ApiToken {
            id: self.id,
            name: self.name,
            scopes: self.scopes,
            hosts: self.hosts,
            created_by: Creator::CONFIGURATION.to_owned(),
            created_at: clock::timestamp(),
            expires_at: time(&self.expires)?,
        };
        let stored = if self.is_new {
            storage.token_add(&token, TOTAL_MAX).await
        } else {
            storage.token_rewrite(&token).await
        };
        match stored {
            Err(Error::Conflict(_)) => return Err(name_taken(&token.name)),
            Err(Error::Full(_)) => return Err(too_many(TOTAL_MAX as usize)),
            other => other?,
        }
        storage.meta_set(&record_key(&token.id), &[1]).await?;
        context.accounts().sessions.hooks.recheck_tokens().await;
        Ok(())
    }
}

impl Operation for TokenStop {
    type Output = ();
    const DECLARATION: Declaration = Declaration::changes("tokens", "token-stop");
    concerns!(hosts);
    audit!(name, is_replaced);

    async fn run(self, context: &Context) -> Result<Self::Output, Failure> {
        let storage = context.storage();
        let found = storage.token_get(&self.id).await?;
        let mut token = found.ok_or_else(|| missing(&self.name))?;
        let creator = if self.is_replaced {
            Creator::REPLACED
        } else {
            Creator::TAKEN_OUT
        };
        creator.clone_into(&mut token.created_by);
        // Version 0.6.0 knows only this reason to refuse it.
        token.expires_at = token.expires_at.min(clock::timestamp());
        storage.token_rewrite(&token).await?;
        context.accounts().sessions.hooks.recheck_tokens().await;

        // This is a second write, so that the token stops even if its new name is taken.
        if token.name != self.name {
            let all = storage.token_list(None, "", u32::MAX).await?;
            if all.iter().any(|other| other.name == self.name) {
                return Err(name_taken(&self.name));
            }
            token.name = self.name;
            storage.token_rewrite(&token).await?;
        }
        Ok(())
    }
}
