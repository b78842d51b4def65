//! RFC 6121 §2: rosters with versions, and pending inbound subscription requests (RFC 6121 §3.1.3).

use async_trait::async_trait;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::{AccountId, Error, Timestamp};

/// RFC 6121 §2.1.2.5. `remove` is not a state but [`RosterChange::Removed`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Default)]
pub enum Subscription {
    #[default]
    None,
    To,
    From,
    Both,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RosterItem {
    /// A bare or, rarely, a full JID, in its normalised form.
    pub jid: String,
    pub name: Option<String>,
    pub groups: Vec<String>,
    pub subscription: Subscription,
    /// An outbound request waits for its answer (`ask='subscribe'`).
    pub ask: bool,
    /// Pre-approved (RFC 6121 §3.4).
    pub approved: bool,
    /// Whether the item only records a pre-approval or a pending request for a contact that the user never added. Roster results
    /// and pushes omit such items.
    pub hidden: bool,
    /// The roster version in which the item last changed. Ignored on writing.
    pub version: i64,
    /// Set while shared groups keep this contact in the roster.
    pub shared: Option<SharedContact>,
}

/// The changes that shared groups have made to a roster item, recorded so that they can be undone.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct SharedContact {
    /// The shared groups that the account and the contact have in common.
    pub groups: Vec<String>,
    /// Those of `groups` in which the user had put the contact already.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub own_groups: Vec<String>,
    /// Whether the user had a subscription `to` and `from` the contact before the groups applied. `None` if the contact was not
    /// in the roster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub before: Option<(bool, bool)>,
}

/// The whole roster, hidden items included, in JID order.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RosterSnapshot {
    pub version: i64,
    pub items: Vec<RosterItem>,
}

/// A change that leads from one roster version to the next.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RosterChange {
    Set(RosterItem),
    Removed { jid: String, version: i64 },
}

impl RosterChange {
    /// The roster version that this change made.
    pub fn version(&self) -> i64 {
        match self {
            RosterChange::Set(item) => item.version,
            RosterChange::Removed { version, .. } => *version,
        }
    }
}

/// The precondition of a write. Several tasks change a roster concurrently, on behalf of sessions and of contacts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Expect {
    /// Write unconditionally.
    Any,
    /// There is no item.
    Absent,
    /// The item exists and has this [`RosterItem::version`].
    Version(i64),
}

/// An inbound subscription request that the user has not answered.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PendingRequest {
    /// Bare JID of the sender.
    pub from: String,
    /// The whole stanza (RFC 6121 §3.1.3: "including all extended content").
    pub stanza: Bytes,
    pub at: Timestamp,
}

#[async_trait]
pub trait Roster: Sync {
    /// The whole roster in one statement.
    async fn roster_items(&self, account: AccountId) -> Result<RosterSnapshot, Error>;

    /// The items of several rosters, in the order of `accounts`. A roster with more than `items_max` is `None`. On PostgreSQL, it is
    /// one statement.
    async fn roster_items_of_all(
        &self,
        accounts: &[AccountId],
        items_max: u32,
    ) -> Result<Vec<Option<Vec<RosterItem>>>, Error> {
        let mut rosters = Vec::new();
        for account in accounts {
            let items = self.roster_items(*account).await?.items;
            rosters.push((items.len() <= items_max as usize).then_some(items));
        }
        Ok(rosters)
    }

    /// One item, hidden or not.
    async fn roster_item(&self, account: AccountId, jid: &str)
    -> Result<Option<RosterItem>, Error>;

    /// The changes after the version `since`, in version order. Each item appears once, in its newest form. Returns `None` if that
    /// version is unknown or too old; the client then needs the whole roster.
    async fn roster_changes(
        &self,
        account: AccountId,
        since: i64,
    ) -> Result<Option<Vec<RosterChange>>, Error>;

    /// Writes an item; returns the new roster version, which is the item's. `Conflict` if `expect` does not hold, the roster
    /// would exceed `items_max`, or the account is gone.
    async fn roster_put(
        &self,
        account: AccountId,
        item: &RosterItem,
        expect: Expect,
        items_max: u32,
    ) -> Result<i64, Error>;

    /// Removes an item; `None` if there was none.
    async fn roster_remove(&self, account: AccountId, jid: &str) -> Result<Option<i64>, Error>;

    /// Writes and removes many items in one transaction, without checking the roster's size. Each change gets its own version,
    /// first those of `put` and then those of `remove`; returns the first. `Conflict` if the roster's version is not `version`.
    async fn roster_write(
        &self,
        account: AccountId,
        version: i64,
        put: &[RosterItem],
        remove: &[String],
    ) -> Result<i64, Error>;

    /// Stores a request, replacing any from the same sender. Returns false if `pending_max` other requests are pending.
    async fn pending_put(
        &self,
        account: AccountId,
        request: &PendingRequest,
        pending_max: u32,
    ) -> Result<bool, Error>;

    /// All requests, oldest first.
    async fn pending_list(&self, account: AccountId) -> Result<Vec<PendingRequest>, Error>;

    /// Whether a request from this sender is pending.
    async fn pending_has(&self, account: AccountId, from: &str) -> Result<bool, Error>;

    /// Drops a request; false if there was none.
    async fn pending_remove(&self, account: AccountId, from: &str) -> Result<bool, Error>;
}

/// Removals remembered per roster for [`Roster::roster_changes`].
pub(crate) const REMOVALS_MAX: u32 = 256;

pub(crate) fn encode_shared(item: &RosterItem) -> Option<String> {
    let encode = |shared| serde_json::to_string(shared).expect("it has a JSON form");
    item.shared.as_ref().map(encode)
}

pub(crate) fn decode_shared(json: Option<&str>) -> Result<Option<SharedContact>, Error> {
    let decoded = json.map(serde_json::from_str).transpose();
    decoded.map_err(|_| crate::codec::corrupt("invalid shared groups of a contact"))
}

/// Returns `Conflict` unless the stored item meets the precondition `expect`.
pub(crate) fn check_expectation(expect: Expect, current: Option<&RosterItem>) -> Result<(), Error> {
    let holds = match (expect, current) {
        (Expect::Any, _) | (Expect::Absent, None) => true,
        (Expect::Version(version), Some(item)) => item.version == version,
        (Expect::Absent, Some(_)) | (Expect::Version(_), None) => false,
    };
    if holds {
        Ok(())
    } else {
        Err(Error::Conflict("the roster item has changed"))
    }
}

/// The changes after `since` in version order. `set` and `removed` (JID and version) are the changes from `since` on, including
/// the one that made that version. `bounds` are the oldest version whose later changes are all known, and the newest version.
///
/// Returns `None` unless `since` is a recorded version. A client's version may come from changes that a restore has undone, or from
/// an earlier account of the same name. Versions are times, so such a version never matches a recorded one.
pub(crate) fn changes_after(
    since: i64,
    bounds: [i64; 2],
    set: Vec<RosterItem>,
    removed: Vec<(String, i64)>,
) -> Option<Vec<RosterChange>> {
    let removed = removed
        .into_iter()
        .map(|(jid, version)| RosterChange::Removed { jid, version });
    let mut changes: Vec<_> = set
        .into_iter()
        .map(RosterChange::Set)
        .chain(removed)
        .collect();
    changes.sort_by_key(RosterChange::version);
    if changes.first().map(RosterChange::version) == Some(since) {
        changes.remove(0);
    } else if !bounds.contains(&since) {
        return None;
    }
    Some(changes)
}

/// The text of [`Error::Conflict`] if a roster would exceed its limit.
pub const ROSTER_FULL: &str = "the roster is full";
