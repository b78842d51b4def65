//! Adds device passwords to an account, and lists and revokes them along with its clients.
//!
//! An account's device passwords are stored as one list in its `LoginRecord`. Users see each of them as an entry (`Client`) in
//! the list of their clients, and revoke it by that entry's id.

use eider_config::Config;
use eider_config::sources::SourceKind;
use eider_net::stream::Kick;
use eider_storage::{AccountId, Cause, ClientRecord, DevicePassword, Error, LoginRecord, Storage};
use eider_xmpp::jid::BareJid;

use super::{Client, Clients, log_out};
use crate::account::changes::{self, Account};
use crate::sessions::SessionHandle;

/// The most device passwords that an account can have.
pub const DEVICE_PASSWORDS_MAX: usize = 20;
/// The maximum number of attempts to write the list when concurrent changes conflict.
const ATTEMPTS: usize = 8;

/// The id under which a device password appears in the list of clients.
fn client_id(password: i64) -> String {
    format!("password-{password:016x}")
}

fn uses(session: &SessionHandle, id: i64) -> bool {
    session.device_password() == Some(id)
}

impl Clients {
    /// Stores a new device password. Returns false if the account has too many.
    ///
    /// # Errors
    /// If the database fails.
    pub async fn add_password(
        &self,
        account: AccountId,
        password: &DevicePassword,
    ) -> Result<bool, Error> {
        change_passwords(&*self.0.storage, account, |all| {
            let has_room = all.len() < DEVICE_PASSWORDS_MAX;
            all.extend(has_room.then(|| password.clone()));
        })
        .await
    }

    /// The entries for an account's device passwords.
    pub(super) fn passwords(&self, account: &BareJid, login: &LoginRecord) -> Vec<Client> {
        let sessions = self.0.sessions.of(account.as_str());
        let entry = |password: &DevicePassword| {
            let session = sessions.iter().find(|one| uses(one, password.id));
            let now = eider_base::clock::timestamp();
            Client {
                id: client_id(password.id),
                software: None,
                device: Some(password.name.clone()),
                resource: None,
                first_seen: password.created.0,
                last_seen: session.map_or(password.last_used.0, |one| super::last_used(one, now)),
                connected: session.is_some(),
                has_token: false,
                is_password: true,
                password_id: Some(password.id),
                has_record: false,
            }
        };
        login.device_passwords.iter().map(entry).collect()
    }

    /// Revokes the entry of a device password to make room for another. Nobody has asked to log its devices out, so they keep their
    /// data and keys, as after an expired login.
    ///
    /// # Errors
    /// If the database or the account's home fails.
    pub async fn evict_password(
        &self,
        account: &BareJid,
        id: AccountId,
        entry: &Client,
    ) -> Result<(), Error> {
        let Some(password) = entry.password_id else {
            return Ok(());
        };
        // The revocation logs out only the clients that still have a record.
        let storage = &self.0.storage;
        for record in self.users_of(id, password).await? {
            storage
                .client_remove(id, &record.id, Cause::Consequence)
                .await?;
        }
        self.revoke(account, &entry.id).await.map(drop)
    }

    /// The clients that have logged in with a device password. The fingerprint in their records is its id.
    async fn users_of(
        &self,
        account: AccountId,
        password: i64,
    ) -> Result<Vec<ClientRecord>, Error> {
        let mut records = self.0.storage.client_list(account).await?;
        records.retain(|record| record.keys_fingerprint == password);
        Ok(records)
    }

    /// Logs out the clients that use a device password, and ends it.
    pub(super) async fn revoke_password(
        &self,
        account: &BareJid,
        login: &LoginRecord,
        id: i64,
    ) -> Result<(), Error> {
        // The logouts come first, because a client that is refused without one discards the token that would prove it.
        let users = self.users_of(login.id, id).await?;
        for record in &users {
            log_out(&*self.0.storage, login.id, record.clone(), false).await?;
        }
        self.end_password(account, login, id, users).await
    }

    /// Deletes a device password, and ends the sessions, tokens and push registrations of the clients that use it. `logged_out`
    /// are those of them whose records have already been deleted.
    pub(super) async fn end_password(
        &self,
        account: &BareJid,
        login: &LoginRecord,
        id: i64,
        logged_out: Vec<ClientRecord>,
    ) -> Result<(), Error> {
        let (sessions, storage) = (&self.0.sessions, &self.0.storage);
        let without = |all: &mut Vec<DevicePassword>| all.retain(|one| one.id != id);
        let removed = change_passwords(&*self.0.storage, login.id, without).await;
        // Close the sessions even if the write returned an error, because it may still have deleted the password. A login in
        // progress has no session to close yet; noting a revocation makes it check the account again when it binds a resource.
        sessions.revocations.note();
        let mut handles = sessions.of(account.as_str());
        handles.retain(|handle| uses(handle, id));
        changes::end(&handles, Kick::ClientRevoked).await;
        removed?;
        // Push registrations are removed in two ways: first those that were made with this password, and then those of each
        // resource that belonged to a closed session or to a client whose tokens are deleted.
        self.0.push().remove_password(account, id).await?;
        let resources = handles.iter().filter_map(|handle| handle.full.resource());
        let mut resources: Vec<String> = resources.map(str::to_owned).collect();
        for record in logged_out {
            self.0.presence.client_revoked(account, &record.id).await;
            resources.push(record.resource);
        }
        for record in self.users_of(login.id, id).await? {
            // Removing the client deletes its tokens, and returns its resource.
            let removed = storage.client_remove(login.id, &record.id, Cause::Request);
            resources.extend(removed.await?);
            self.0.presence.client_revoked(account, &record.id).await;
        }
        for resource in resources {
            self.0.push().remove_resource(account, &resource).await?;
        }
        tracing::info!(%account, client = client_id(id), "device password revoked");
        Ok(())
    }
}

/// Deletes the device passwords of an account that its source has disabled, so that they do not work again when it is enabled.
/// OpenID Connect accounts keep theirs, because an expired refresh token looks the same as a disabled user.
pub async fn forget_device_passwords(
    storage: &dyn Storage,
    config: &Config,
    account: &Account,
    id: AccountId,
) -> Result<(), Error> {
    let kind = config.host(&account.host).and_then(|host| host.source.kind);
    if kind != Some(SourceKind::Oidc) {
        change_passwords(storage, id, |all| all.clear()).await?;
    }
    Ok(())
}

/// Changes the list atomically, and returns whether it differs now. The write succeeds only if the stored list is still the one
/// that was read. Otherwise `change` is applied again, to the newer list.
async fn change_passwords(
    storage: &dyn Storage,
    account: AccountId,
    change: impl Fn(&mut Vec<DevicePassword>),
) -> Result<bool, Error> {
    for _ in 0..ATTEMPTS {
        let Some(login) = storage.account_by_id(account).await? else {
            break;
        };
        let (mut new, old) = (login.device_passwords.clone(), login.device_passwords);
        change(&mut new);
        if new == old || storage.device_passwords_swap(account, &old, &new).await? {
            return Ok(new != old);
        }
    }
    let why = "the account's device passwords keep changing, or it was removed";
    Err(Error::Unavailable(why.into()))
}
