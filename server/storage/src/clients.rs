//! The clients that log in to an account with SASL2 (XEP-0388), the state of their tokens (XEP-0484), and the other
//! credentials of devices.

use async_trait::async_trait;

use crate::{AccountId, Credentials, DevicePassword, Error, Timestamp};

/// One installation of a client. Texts that are not known are empty.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientRecord {
    /// Unique within the account.
    pub id: String,
    pub software: String,
    pub device: String,
    /// The resource that it bound last.
    pub resource: String,
    /// Also distinguishes this record from a revoked one with the same id.
    pub first_seen: Timestamp,
    pub last_seen: Timestamp,
    /// Identifies the password under which the tokens were issued.
    pub keys_fingerprint: i64,
    /// When the newest token expires. The token itself is derived from this time and a secret.
    pub token_expiry: Option<Timestamp>,
    /// When the previous token expires. That token stays valid until the newest one is used.
    pub previous_expiry: Option<Timestamp>,
}

#[async_trait]
pub trait Clients {
    async fn client_get(&self, account: AccountId, id: &str)
    -> Result<Option<ClientRecord>, Error>;

    /// All clients of an account, the most recently seen first.
    async fn client_list(&self, account: AccountId) -> Result<Vec<ClientRecord>, Error>;

    /// Adds a client, or replaces all its fields except the resource. Keeps only the account's `clients_max` most recently seen
    /// clients.
    async fn client_add(
        &self,
        account: AccountId,
        client: &ClientRecord,
        clients_max: u32,
    ) -> Result<(), Error>;

    /// Updates all fields except the resource. Returns false if there is no client with this `id` and `first_seen`.
    async fn client_update(&self, account: AccountId, client: &ClientRecord)
    -> Result<bool, Error>;

    /// Records the resource that a client has bound, and returns its previous resource. `None` if there is no such client.
    async fn client_set_resource(
        &self,
        account: AccountId,
        id: &str,
        resource: &str,
    ) -> Result<Option<String>, Error>;

    /// Deletes a client, and returns its resource.
    async fn client_remove(&self, account: AccountId, id: &str) -> Result<Option<String>, Error>;

    /// Deletes at most `limit` clients that were last seen before this time. Returns their number.
    async fn clients_forget(&self, before: Timestamp, limit: u32) -> Result<u64, Error>;

    /// Replaces an account's keys after a SCRAM upgrade (XEP-0480). Returns false if they are no longer `old`.
    async fn account_upgrade_keys(
        &self,
        account: AccountId,
        old: &Credentials,
        new: &Credentials,
    ) -> Result<bool, Error>;

    /// Replaces an account's device passwords. Returns false if they are no longer `old`.
    async fn device_passwords_swap(
        &self,
        account: AccountId,
        old: &[DevicePassword],
        new: &[DevicePassword],
    ) -> Result<bool, Error>;

    /// The encrypted state of an account's sign-in at its OpenID Connect provider. It is empty if there is none.
    async fn oidc_grant_get(&self, account: AccountId) -> Result<Vec<u8>, Error>;

    /// Replaces that state. Returns false if it is no longer `old`.
    async fn oidc_grant_swap(
        &self,
        account: AccountId,
        old: &[u8],
        new: &[u8],
    ) -> Result<bool, Error>;
}
