//! Limits what somebody keeps if her account source cannot report that she has left.
//!
//! That is so for JWTs and other sources without lookups, and for a user of an OpenID Connect provider who has no refresh token.
//! Only a login that the source accepts *confirms* such an account. Once that is overdue, its device passwords are paused, and
//! its push notifications have no sender or text. Nothing is deleted, and the next such login resumes both.
//!
//! The time counts from the account's key in `meta`. Without lookups, each confirmation sets it, and the host's key says when the
//! counting began. With a provider, the periodic check sets it when the grant has lapsed, and a confirmation deletes it.

use eider_base::clock;
use eider_base::metrics::LoginOutcome;
use eider_config::sources::SourceKind;
use eider_config::{Config, Host};
use eider_storage::{AccountId, Error, Storage, Timestamp};
use eider_xmpp::jid::BareJid;
use eider_xmpp::sasl::Failure;

use super::authenticate::VerifiedLogin;
use super::check::unavailable;
use super::client_record::UNCONFIRMED_DAYS;
use super::negotiation::Negotiation;
use super::paused_passwords::PausedPasswords;
use super::sasl::Refusal;

/// A confirmation is not recorded if the last recorded one is more recent than this.
const PRECISION_SECONDS: u64 = 3_600;

fn host_key(host: &str) -> String {
    format!("name/{host}/confirming")
}

fn account_key(host: &str, id: AccountId) -> String {
    format!("name/{host}/confirmed/{}", id.0)
}

fn now() -> Vec<u8> {
    clock::timestamp().0.to_string().into_bytes()
}

fn decode(value: &[u8]) -> Option<Timestamp> {
    str::from_utf8(value).ok()?.parse().ok().map(Timestamp)
}

/// The confirmations of one account.
pub struct Confirmation<'a> {
    host: &'a Host,
    id: AccountId,
    days: u32,
}

impl<'a> Confirmation<'a> {
    /// `None` if the account needs none.
    pub fn of(config: &'a Config, account: &BareJid, id: AccountId) -> Option<Self> {
        let name = account.localpart()?;
        let host = config.host(account.domain())?;
        let days = match host.source.kind {
            _ if !host.is_from_source(name) => return None,
            Some(SourceKind::Oidc) => config.login.client_days.min(UNCONFIRMED_DAYS),
            _ if host.source.confirms_only_at_login() => config.login.client_days,
            _ => return None,
        };
        Some(Confirmation { host, id, days })
    }

    /// Starts the counting for a host whose source has no lookups, and ends it for any other.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn follow_host(storage: &dyn Storage, host: &Host) -> Result<(), Error> {
        let key = host_key(&host.name);
        if host.source.confirms_only_at_login() {
            storage.meta_init(&key, &now()).await.map(drop)
        } else {
            storage.meta_remove(&key).await.map(drop)
        }
    }

    /// Deletes the record of a removed account.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn forget(storage: &dyn Storage, host: &str, id: AccountId) -> Result<(), Error> {
        storage.meta_remove(&account_key(host, id)).await.map(drop)
    }

    /// Records that the source has just accepted the account's owner.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn record(&self, storage: &dyn Storage) -> Result<(), Error> {
        let key = account_key(&self.host.name, self.id);
        let stored = storage.meta_get(&key).await?;
        if self.host.source.confirms_only_at_login() {
            let recent = clock::timestamp().minus_seconds(PRECISION_SECONDS);
            if stored.as_deref().and_then(decode) < Some(recent) {
                storage.meta_set(&key, &now()).await?;
            }
        } else if stored.is_some() {
            storage.meta_remove(&key).await?;
        }
        Ok(())
    }

    /// Records that the provider can no longer be asked about the account.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn lapse(&self, storage: &dyn Storage) -> Result<(), Error> {
        let key = account_key(&self.host.name, self.id);
        if storage.meta_get(&key).await?.is_none() {
            storage.meta_init(&key, &now()).await?;
        }
        Ok(())
    }

    /// Whether the last confirmation is too old.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn is_overdue(&self, storage: &dyn Storage) -> Result<bool, Error> {
        let keys = [
            host_key(&self.host.name),
            account_key(&self.host.name, self.id),
        ];
        let stored = storage.meta_values(&keys).await?;
        let has_begun = stored.iter().any(|(key, _)| *key == keys[0]);
        if self.host.source.confirms_only_at_login() && !has_begun {
            return Ok(false);
        }

        let since = stored.iter().filter_map(|(_, value)| decode(value)).max();
        let limit = clock::timestamp().minus_seconds(u64::from(self.days) * 86_400);
        Ok(since.is_some_and(|since| since < limit))
    }

    async fn pauses(&self, storage: &dyn Storage, password: i64) -> Result<bool, Error> {
        if self.host.source.kind == Some(SourceKind::Oidc) {
            let paused = PausedPasswords::of(storage, &self.host.name, self.id);
            if paused.get().await?.contains(&password) {
                return Ok(true);
            }
        }
        self.is_overdue(storage).await
    }
}

impl Negotiation<'_> {
    /// Refuses a login with a paused device password, or with a token that was obtained with one.
    pub(super) async fn refuse_if_paused(&self, verified: &VerifiedLogin) -> Result<(), Refusal> {
        let account = &verified.identity.account;
        let Some((login, password)) = verified.login.as_ref().zip(verified.device_password) else {
            return Ok(());
        };
        let Some(confirmation) = Confirmation::of(&self.config, account, login.id) else {
            return Ok(());
        };
        let is_paused = confirmation.pauses(&*self.parts.storage, password).await;
        if !is_paused.map_err(|error| unavailable(&error, account))? {
            return Ok(());
        }

        let text = format!(
            "this device password is paused; to resume it, log in at https://{}/account",
            self.config.web_authority(account.domain())
        );
        let refusal = Refusal::new(Failure::AccountDisabled, LoginOutcome::Forbidden);
        Err(refusal.text(text).account(account))
    }
}
