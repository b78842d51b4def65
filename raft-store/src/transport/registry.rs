//! Transport data that all members share through the store: the encrypted CA, and the public key of each member id.

use std::io;

use bytes::Bytes;

use super::BoxFuture;
use crate::ids::{MemberId, Revision};

/// The prefix of the store's internal keys. Callers can read them, but not write them.
pub const RESERVED_PREFIX: &[u8] = b"\0raft-store\0";

/// The result of [`Registry::bind`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Bound {
    /// The id is now, or was already, bound to this key.
    Yes,
    /// The id has another key.
    OtherKey,
    /// The member was removed; its id never comes back.
    Removed,
}

/// The store's interface for its transport. Errors are temporary.
pub trait Registry: Send + Sync {
    /// This member's copy of the encrypted CA.
    fn authority(&self) -> io::Result<Option<(Bytes, Revision)>>;

    /// Stores the encrypted CA if its current revision is `replaces` (`None` if absent). Otherwise returns `false`.
    fn put_authority(
        &self,
        sealed: Bytes,
        replaces: Option<Revision>,
    ) -> BoxFuture<'_, io::Result<bool>>;

    /// Permanently binds an id to a public key. The first key wins. Also fails while too many bound ids have never become
    /// members.
    fn bind(&self, member: MemberId, key: [u8; 32]) -> BoxFuture<'_, io::Result<Bound>>;

    /// On the leader, deletes the bindings of removed members, and the oldest bindings if many ids never became members.
    fn forget_removed(&self) -> BoxFuture<'_, io::Result<()>>;

    /// Where other members can be reached.
    fn addresses(&self) -> Vec<String>;
}
