//! Stores the TLS data that all members share under reserved store keys: the encrypted CA, and each member id's public key.
//!
//! An id never gets a certificate for a second key. Keys of removed members are deleted, because their ids are refused anyway. So
//! are the keys of ids that never became members, except the newest. The join secret therefore cannot be used to fill the store,
//! and a daemon that loses its directory at every start cannot block joins permanently. No quorum has ever depended on such an id,
//! and its key is stored again when it next requests a certificate.

use std::io;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use tokio::time::Instant;

use super::{Inner, Store, WriteOutcome};
use crate::entry::{Action, Expect, Write};
use crate::error::Error;
use crate::ids::{MemberId, Revision};
use crate::limits::{UNCLAIMED_IDS, UNCLAIMED_IDS_KEPT};
use crate::state::Versioned;
use crate::transport::BoxFuture;
use crate::transport::registry::{Bound, RESERVED_PREFIX, Registry};

const WRITE_TIMEOUT: Duration = Duration::from_secs(4);
/// The prefix of the store keys that hold members' public keys.
const KEY: &[u8] = b"key/";

/// A member id with a registered public key, and the revision at which that was stored.
type Binding = (MemberId, Revision);

/// Implements [`Registry`] without keeping the store alive.
pub(super) struct Trust(Weak<Inner>);

fn reserved(name: &[u8]) -> Vec<u8> {
    [RESERVED_PREFIX, name].concat()
}

fn authority_key() -> Vec<u8> {
    reserved(b"authority")
}

fn member_key(member: MemberId) -> Vec<u8> {
    [reserved(KEY), member.to_string().into_bytes()].concat()
}

/// Parses the member id from the name of its key.
fn member_of(key: &[u8]) -> Option<MemberId> {
    let digits = key.strip_prefix(RESERVED_PREFIX)?.strip_prefix(KEY)?;
    let digits = std::str::from_utf8(digits).ok()?;
    u64::from_str_radix(digits, 16).ok().map(MemberId)
}

/// Reports any error of the store as temporary, so that the caller tries again later.
fn would_block(error: Error) -> io::Error {
    io::Error::new(io::ErrorKind::WouldBlock, error)
}

impl Trust {
    pub(super) fn new(store: &Store) -> Arc<Self> {
        Arc::new(Self(Arc::downgrade(&store.0)))
    }

    fn store(&self) -> io::Result<Store> {
        let inner = self.0.upgrade().ok_or(Error::Closed);
        inner.map(Store).map_err(would_block)
    }

    fn get(&self, key: &[u8]) -> io::Result<Option<Versioned>> {
        Ok(self.store()?.get(key).map_err(would_block)?.0)
    }

    async fn put(&self, key: &[u8], value: Bytes, expect: Expect) -> io::Result<WriteOutcome> {
        let action = Action::Put { value, owner: None };
        self.write(key, expect, action).await
    }

    async fn write(&self, key: &[u8], expect: Expect, action: Action) -> io::Result<WriteOutcome> {
        let write = Write {
            key: Bytes::copy_from_slice(key),
            expect,
            action,
        };
        let store = self.store()?;
        let put = store.write_unchecked(write, Instant::now() + WRITE_TIMEOUT);
        put.await.map_err(would_block)
    }

    /// Returns the bindings of removed members, and those of ids that never became members (oldest first).
    fn unused_bindings(&self) -> io::Result<(Vec<Binding>, Vec<Binding>)> {
        let store = self.store()?;
        let state = store.state().map_err(would_block)?;
        let keys = state.scan(&reserved(KEY), None, usize::MAX).into_iter();
        let bindings =
            keys.filter_map(|item| Some((member_of(&item.key)?, item.versioned.revision)));
        let (removed, others): (Vec<_>, Vec<_>) =
            bindings.partition(|(id, _)| state.members().is_removed(*id));
        let mut unclaimed = others;
        unclaimed.retain(|(id, _)| state.members().get(*id).is_none());
        unclaimed.sort_by_key(|(_, revision)| *revision);
        Ok((removed, unclaimed))
    }

    /// On the leader, deletes the keys of removed members, and the oldest keys of ids that never became members.
    async fn delete_unused_bindings(&self) -> io::Result<()> {
        if !self.store()?.0.core.is_leading() {
            return Ok(());
        }
        let (removed, unclaimed) = self.unused_bindings()?;
        let too_many = unclaimed.len().saturating_sub(UNCLAIMED_IDS_KEPT);
        for (id, revision) in removed.iter().chain(&unclaimed[..too_many]) {
            // The id may have become a member meanwhile, and a member's key is never deleted.
            if self.store()?.0.core.machine().members().get(*id).is_some() {
                continue;
            }
            let expect = Expect::Revision(*revision);
            self.write(&member_key(*id), expect, Action::Delete).await?;
        }
        Ok(())
    }

    fn is_removed(&self, member: MemberId) -> io::Result<bool> {
        let store = self.store()?;
        let state = store.state().map_err(would_block)?;
        Ok(state.members().is_removed(member))
    }
}

impl Registry for Trust {
    fn authority(&self) -> io::Result<Option<(Bytes, Revision)>> {
        let found = self.get(&authority_key())?;
        Ok(found.map(|found| (found.value, found.revision)))
    }

    fn put_authority(
        &self,
        sealed: Bytes,
        replaces: Option<Revision>,
    ) -> BoxFuture<'_, io::Result<bool>> {
        let expect = replaces.map_or(Expect::Absent, Expect::Revision);
        Box::pin(async move {
            let put = self.put(&authority_key(), sealed, expect).await?;
            Ok(matches!(put, WriteOutcome::Written(_)))
        })
    }

    fn bind(&self, member: MemberId, key: [u8; 32]) -> BoxFuture<'_, io::Result<Bound>> {
        Box::pin(async move {
            let name = member_key(member);
            let compare = |found: &Versioned| {
                if found.value[..] == key {
                    Bound::Yes
                } else {
                    Bound::OtherKey
                }
            };
            if self.is_removed(member)? {
                return Ok(Bound::Removed);
            }
            if let Some(found) = self.get(&name)? {
                return Ok(compare(&found));
            }
            // Counts the ids that have a key but never became members.
            if self.unused_bindings()?.1.len() >= UNCLAIMED_IDS {
                // The leader's next cleanup makes room. Knowing the join secret must not allow filling the store.
                tracing::warn!(%member, "refused a join request: too many keys are registered for ids that never became members");
                return Err(io::ErrorKind::WouldBlock.into());
            }
            let value = Bytes::copy_from_slice(&key);
            match self.put(&name, value, Expect::Absent).await? {
                WriteOutcome::Written(_) => Ok(Bound::Yes),
                WriteOutcome::Conflict(Some(found)) => Ok(compare(&found)),
                // The conflicting key has been deleted since, so another attempt can succeed.
                WriteOutcome::Conflict(None) => Err(io::ErrorKind::WouldBlock.into()),
            }
        })
    }

    fn forget_removed(&self) -> BoxFuture<'_, io::Result<()>> {
        Box::pin(self.delete_unused_bindings())
    }

    fn addresses(&self) -> Vec<String> {
        let Ok(store) = self.store() else {
            return Vec::new();
        };
        // This must work before local reads do, because they need a leader, and electing one needs connections.
        let members = store.0.core.machine().members();
        let others = members.iter();
        let others = others.filter(|(id, row)| *id != store.0.member && row.live);
        others
            .flat_map(|(_, row)| row.info.addresses.clone())
            .collect()
    }
}
