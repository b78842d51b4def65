//! The list of erased accounts, and the removal of a sender's address from a room's archive.

use async_trait::async_trait;

use crate::{AccountId, Error, Position};

/// The server encodes the entries of the list. They contain no names.
#[async_trait]
pub trait Erasures {
    /// Adds the entries that are not listed yet, and returns their number. `is_due` means that their accounts may still exist.
    async fn erasure_add(&self, entries: &[String], is_due: bool) -> Result<u64, Error>;

    /// At most `limit` entries after `after`, in order: all of them, or only those that are due.
    async fn erasure_list(
        &self,
        only_due: bool,
        after: &str,
        limit: u32,
    ) -> Result<Vec<String>, Error>;

    /// Records that an entry is no longer due.
    async fn erasure_finish(&self, entry: &str) -> Result<(), Error>;

    /// Replaces the address `sender` with `instead` in the rows of a room's archive up to a position.
    async fn erasure_replace_sender(
        &self,
        room: AccountId,
        sender: &str,
        instead: &str,
        up_to: Position,
    ) -> Result<(), Error>;
}
