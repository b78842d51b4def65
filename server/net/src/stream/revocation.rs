//! Checks that a login is still valid when its stream binds a resource.
//!
//! A change to an account closes only sessions that are already bound, so it would miss a stream between login and binding.

use std::sync::atomic::{AtomicU64, Ordering};

use eider_storage::{AccountId, LoginRecord, Storage};
use eider_xmpp::jid::BareJid;
use tokio::time::Instant;

use super::device_password::has_device_password;
use super::{KnownClient, LoginProof, PausedPasswords, is_same_password, password_fingerprint};

/// Why the server closes a session.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kick {
    /// An administrator ended it (`policy-violation`).
    Administrator,
    /// The account is gone or disabled (`not-authorized`).
    AccountGone,
    /// Its password changed elsewhere (`reset`).
    CredentialsChanged,
    /// Its client was revoked (`not-authorized`).
    ClientRevoked,
    /// The database failed while its login was being checked or recorded (`resource-constraint`).
    DatabaseFailed,
}

/// Counts the changes of accounts that end their sessions.
#[derive(Debug, Default)]
pub struct Revocations(AtomicU64);

impl Revocations {
    /// Counts a stored change. Call it before listing the account's sessions, so that a stream that binds later notices it.
    pub fn note(&self) {
        self.0.fetch_add(1, Ordering::SeqCst);
    }

    fn count(&self) -> u64 {
        self.0.load(Ordering::SeqCst)
    }
}

/// The account state that a login relied on.
#[derive(Debug, Default)]
pub struct LoginBasis {
    /// The revocation count before the account was read.
    revocations: u64,
    /// A time before the account was read.
    pub read_after: Option<Instant>,
    /// The account and the fingerprint of its password; `None` for anonymous users.
    account: Option<(AccountId, i64)>,
    /// The record of a SASL2 client.
    pub client: Option<KnownClient>,
    /// The id of the device password that was used.
    pub device_password: Option<i64>,
}

impl LoginBasis {
    /// Records the revocation count. Call it before reading the account.
    pub fn before(revocations: &Revocations) -> LoginBasis {
        LoginBasis {
            revocations: revocations.count(),
            read_after: Some(Instant::now()),
            account: None,
            client: None,
            device_password: None,
        }
    }

    /// Adds the account and the client record that were read.
    pub fn on(mut self, login: Option<&LoginRecord>, client: Option<KnownClient>) -> LoginBasis {
        self.client = client;
        self.account = login.map(|login| (login.id, password_fingerprint(login)));
        self
    }

    /// `None` for an anonymous user, and for a stream that did not log in but has moved with its session.
    pub(super) fn proof(&self) -> Option<LoginProof> {
        let (_, fingerprint) = self.account?;
        Some(LoginProof {
            fingerprint,
            client: self.client.clone(),
            device_password: self.device_password,
        })
    }

    /// Returns why a session that has just been bound must be closed, or `None` if its login is still valid. The account is
    /// reread only if some account has changed since the login.
    pub async fn revoked(
        &self,
        account: &BareJid,
        revocations: &Revocations,
        storage: &dyn Storage,
    ) -> Option<Kick> {
        let (id, fingerprint) = self.account.as_ref()?;
        if self.revocations == revocations.count() {
            return None;
        }
        let localpart = account.localpart().unwrap_or_default();
        match storage.account_login(account.domain(), localpart).await {
            Ok(Some(current)) if current.id == *id && !current.disabled => {
                if self
                    .device_password
                    .is_some_and(|id| !has_device_password(&current, id))
                {
                    return Some(Kick::ClientRevoked);
                }
                if let Some(kick) = self.password_paused(account, storage).await {
                    return Some(kick);
                }
                if is_same_password(&current, *fingerprint) {
                    self.client_revoked(storage).await
                } else {
                    Some(Kick::CredentialsChanged)
                }
            }
            Ok(_) => Some(Kick::AccountGone),
            Err(error) => {
                tracing::warn!(%account, %error, "cannot check whether a login is still valid; the client must log in again");
                Some(Kick::DatabaseFailed)
            }
        }
    }

    /// Checks that the login's device password, if it had one, has not been paused. If it has, returns why the session must end.
    async fn password_paused(&self, account: &BareJid, storage: &dyn Storage) -> Option<Kick> {
        let ((id, _), password) = self.account.zip(self.device_password)?;
        let paused = PausedPasswords::of(storage, account.domain(), id);
        match paused.get().await {
            Ok(ids) => ids.contains(&password).then_some(Kick::CredentialsChanged),
            Err(error) => {
                tracing::warn!(%account, %error, "cannot check whether a device password is paused; the client must log in again");
                Some(Kick::DatabaseFailed)
            }
        }
    }

    /// Checks that the client's record, if the login had one, still exists. If not, returns why the session must end.
    pub(super) async fn client_revoked(&self, storage: &dyn Storage) -> Option<Kick> {
        let ((account, _), client) = self.account.as_ref().zip(self.client.as_ref())?;
        match storage.client_get(*account, &client.id).await {
            Ok(Some(current)) if current.first_seen.0 == client.first_seen => None,
            Ok(_) => Some(Kick::ClientRevoked),
            Err(error) => {
                tracing::warn!(%error, "cannot check whether a client was revoked; it must log in again");
                Some(Kick::DatabaseFailed)
            }
        }
    }
}
