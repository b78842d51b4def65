//! XEP-0357: the devices that accounts have registered for push notifications. A marker ([`PushDue`]) keeps a crash from losing a
//! notification.

use async_trait::async_trait;

use crate::{AccountId, Error, Timestamp};

/// One device's registration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PushRegistration {
    /// Identifies the app server and its node, or the token of a device with direct push.
    pub device: i64,
    /// The resource that enabled push.
    pub resource: String,
    /// The client's `<enable/>` element.
    pub request: String,
    pub enabled_at: Timestamp,
    /// How many notifications in a row the app server has refused.
    pub refusals: u32,
}

/// Identifies a marker within its account: a hash of a device's id and a chat or a kind of event, or just the id in the form of
/// version 0.2. Its column is called `device`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct MarkerKey(pub i64);

/// A marker for a device that may still have to be woken. It describes the newest event with its key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PushDue {
    pub account: AccountId,
    pub key: MarkerKey,
    /// The time of the event.
    pub at: Timestamp,
    /// The server's own description of the event.
    pub summary: String,
}

impl PushDue {
    /// The key after which a page starts.
    pub(crate) fn page_start(after: Option<&PushDue>) -> (i64, i64) {
        after.map_or((i64::MIN, i64::MIN), |due| (due.account.0, due.key.0))
    }
}

#[async_trait]
pub trait Push {
    /// Adds a registration, or replaces that of the same device. If the account then has more than `max`, others are removed:
    /// first those with the most refusals, then the oldest. Does nothing if the account does not exist.
    async fn push_register(
        &self,
        account: AccountId,
        registration: &PushRegistration,
        max: u32,
    ) -> Result<(), Error>;

    /// An account's registrations, oldest first.
    async fn push_registrations(&self, account: AccountId) -> Result<Vec<PushRegistration>, Error>;

    /// At most `limit` accounts after `after` that have a registration, with their bare JIDs, in the order of their ids.
    async fn push_accounts(
        &self,
        after: AccountId,
        limit: u32,
    ) -> Result<Vec<(AccountId, String)>, Error>;

    /// At most `limit` accounts of a host that have registered this device, with their bare JIDs.
    async fn push_owners(
        &self,
        host: &str,
        device: i64,
        limit: u32,
    ) -> Result<Vec<(AccountId, String)>, Error>;

    /// Removes these registrations.
    async fn push_unregister(&self, account: AccountId, devices: &[i64]) -> Result<(), Error>;

    /// Sets a registration's count of refusals.
    async fn push_set_refusals(
        &self,
        account: AccountId,
        device: i64,
        refusals: u32,
    ) -> Result<(), Error>;

    /// Writes markers, as [`Commit::push_due`](crate::Commit::push_due) does. An older marker never replaces a newer one.
    async fn push_due_set(&self, markers: &[PushDue]) -> Result<(), Error>;

    /// Removes the markers of these accounts and keys, unless they are newer than the given time.
    async fn push_due_clear(
        &self,
        markers: &[(AccountId, MarkerKey, Timestamp)],
    ) -> Result<(), Error>;

    /// At most `limit` markers after `after`, each with its account's bare JID, or `None` if the account has been removed.
    async fn push_due_list(
        &self,
        after: Option<&PushDue>,
        limit: u32,
    ) -> Result<Vec<(PushDue, Option<String>)>, Error>;
}
