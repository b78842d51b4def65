//! Looks addresses up in the list of erased accounts.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use eider_core::account::changes;
use eider_storage::{Storage, Timestamp};
use futures_util::future::BoxFuture;
use parking_lot::Mutex;

use super::{RoomScope, list};
use crate::protocol::Failure;

/// The cached list. An import needs it for each batch, so it is read again only when its version changes.
static LATEST: Mutex<Option<Arc<ErasedAccounts>>> = Mutex::new(None);

/// One version of the list.
#[derive(Default)]
pub struct ErasedAccounts {
    version: Option<Vec<u8>>,
    salts: BTreeSet<String>,
    /// By the digest of an account's address.
    erasures: HashMap<String, Erased>,
}

/// All erasures of one account.
#[derive(Default)]
struct Erased {
    /// The widest scope in which its room messages were erased.
    rooms: Option<RoomScope>,
    last_at: Timestamp,
}

/// When an account with this bare JID was last erased.
pub fn erased_at<'a>(
    storage: &'a dyn Storage,
    account: &'a str,
) -> BoxFuture<'a, Result<Option<Timestamp>, changes::Error>> {
    Box::pin(async move {
        let erased = ErasedAccounts::load(storage).await;
        let erased = erased.map_err(|failure| changes::Error::Failed(failure.what))?;
        Ok(erased.last_at(account))
    })
}

impl ErasedAccounts {
    /// The current list.
    ///
    /// # Errors
    /// If a query fails.
    pub async fn load(storage: &dyn Storage) -> Result<Arc<ErasedAccounts>, Failure> {
        let version = storage.meta_get(list::VERSION_KEY).await?;
        let latest = LATEST.lock().clone();
        if let Some(latest) = latest.filter(|latest| latest.version == version) {
            return Ok(latest);
        }
        let entries = list::read(storage, false).await?;
        let mut erased = ErasedAccounts {
            version,
            ..ErasedAccounts::default()
        };
        for entry in entries.iter().filter_map(|text| list::Entry::parse(text)) {
            erased.salts.insert(entry.salt.to_owned());
            let known = erased.erasures.entry(entry.digest.to_owned()).or_default();
            known.rooms = entry.rooms.max(known.rooms);
            known.last_at = entry.at.max(known.last_at);
        }
        let erased = Arc::new(erased);
        *LATEST.lock() = Some(erased.clone());
        Ok(erased)
    }

    fn entries(&self, account: &str) -> impl Iterator<Item = &Erased> {
        let salts = self.salts.iter();
        salts.filter_map(move |salt| self.erasures.get(&list::digest(salt, account)))
    }

    /// When an account with this bare JID was last erased.
    pub(super) fn last_at(&self, account: &str) -> Option<Timestamp> {
        self.entries(account).map(|one| one.last_at).max()
    }

    /// Whether an account with this bare JID was erased.
    pub fn has(&self, account: &str) -> bool {
        self.entries(account).next().is_some()
    }

    /// Whether the messages of this bare JID were erased in the rooms of `host`.
    pub fn has_messages(&self, account: &str, host: &str) -> bool {
        self.entries(account)
            .filter_map(|one| one.rooms)
            .any(|scope| scope == RoomScope::All || account.rsplit('@').next() == Some(host))
    }
}
