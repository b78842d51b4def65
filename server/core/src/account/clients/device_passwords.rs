//! Adds device passwords to an account, and lists and revokes them along with its clients.
//!
//! An account's device passwords are stored as one list in its `LoginRecord`. Users see each of them as an entry (`Client`) in
//! the list of their clients, and revoke it by that entry's id.

use eider_config::Config;
use eider_config::sources::SourceKind;
use eider_net::stream::Kick;
use eider_storage::{AccountId, Cause, DevicePassword, Error, LoginRecord, Storage};
use eider_xmpp::jid::BareJid;

use super::{Client, Clients};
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

    /// Deletes a device password, and ends the sessions, tokens and push registrations of the clients that use it.
    pub(super) async fn end_password(
        &self,
        account: &BareJid,
        login: &LoginRecord,
        id: i64,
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
        for record in storage.client_list(login.id).await? {
            // The fingerprint identifies the password under which a client got its login tokens. For a device password, it is the
            // id. Removing the client deletes its tokens, and returns its resource.
            if record.keys_fingerprint == id {
                resources.extend(
                    storage
                        .client_remove(login.id, &record.id, Cause::Request)
                        .await?,
                );
                self.0.presence.client_revoked(account, &record.id).await;
            }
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
