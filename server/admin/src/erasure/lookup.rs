//! Looks addresses up in the list of erased accounts.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use eider_storage::Storage;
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
    /// The widest scope in which an account's room messages were erased, by the digest of its address.
    scopes: HashMap<String, Option<RoomScope>>,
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
            let scope = erased.scopes.entry(entry.digest.to_owned()).or_default();
            *scope = entry.rooms.max(*scope);
        }
        let erased = Arc::new(erased);
        *LATEST.lock() = Some(erased.clone());
        Ok(erased)
    }

    fn entries(&self, account: &str) -> impl Iterator<Item = Option<RoomScope>> {
        let salts = self.salts.iter();
        salts.filter_map(move |salt| self.scopes.get(&list::digest(salt, account)).copied())
    }

    /// Whether an account with this bare JID was erased.
    pub fn has(&self, account: &str) -> bool {
        self.entries(account).next().is_some()
    }

    /// Whether the messages of this bare JID were erased in the rooms of `host`.
    pub fn has_messages(&self, account: &str, host: &str) -> bool {
        self.entries(account)
            .flatten()
            .any(|scope| scope == RoomScope::All || account.rsplit('@').next() == Some(host))
    }
}
